/* A voter decides only after it has applied all deltas that it held when the proposal came. A commit that has returned
 * is held by a majority, and a proposal needs a majority. So at least one voter of that majority counts every commit
 * that returned before the proposal was sent.
 *
 * Commits that are in flight together do not see each other, and can overshoot the quota by their growth. Excluding that
 * would take a sequencer. */
#include "volume/quorum/voter/quorum_quota.h"

#include "cluster/control/control.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/quota.h"
#include "volume/quorum/quorum_limits.h"

#include <assert.h>
#include <stdlib.h>

struct quota_wait {
    struct replica_vector awaited;
    struct replica_quota_check check;
};

static bool is_exempt(const struct quorum_prepare *asked)
{
    /* It has passed the check once, and may have a dot. After a refusal its writer could neither finish nor thaw it. */
    if (asked->has_stamp)
        return !REPLICA_MUTANT(QUOTA_REFUSES_STAMPED);

    /* One rank may remove what another one replaces, so only the merged commit is checked. */
    if (asked->role == COMMIT_PART)
        return !REPLICA_MUTANT(QUOTA_REFUSES_PARTS);
    return REPLICA_MUTANT(QUOTA_IGNORED);
}

int quorum_quota_begin(const struct attached_volume *attached, const struct gossip_volume *volume,
                       const struct quorum_prepare *asked, struct prepare *prepare)
{
    assert(prepare->quota == NULL);
    if (quorum_limits_of(volume).quota == 0 || is_exempt(asked))
        return 0;

    prepare->quota = calloc(1, sizeof *prepare->quota);
    if (prepare->quota == NULL)
        return REPLICA_E_NOMEM;

    /* The writer may have freed space by a commit that has not reached this voter. If the join is too large, the other
     * voters count that commit. */
    prepare->quota->awaited = replica_volume_state(attached->volume)->held;
    (void)replica_vector_join(&prepare->quota->awaited, &prepare->closure.delta.deps);
    return 0;
}

static int check_list(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                      uint64_t quota, struct prepare *prepare, struct gossip_update *update)
{
    struct quota_wait *wait = prepare->quota;
    const bool is_current =
        replica_vector_covers(&replica_volume_state(attached->volume)->applied, &wait->awaited) ||
        REPLICA_MUTANT(QUOTA_ON_STALE_STATE);
    const uint8_t *list;
    size_t n;

    const int rv = replica_closure_list(&prepare->closure, quorum->table->contents, &list, &n);
    if (rv != 0)
        return rv;
    return replica_quota_check(&wait->check, attached->volume, quota, is_current, list, n, SCAN_OPS_MAX,
                               &update->reads);
}

int quorum_quota_continue(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                          const struct gossip_volume *volume, struct prepare *prepare,
                          struct gossip_update *update)
{
    if (prepare->quota == NULL)
        return 0;

    /* The quota may have been removed since the proposal came. */
    const int rv = volume->quota == 0 ? 0 : check_list(quorum, attached, volume->quota, prepare, update);
    if (rv == REPLICA_E_ABSENT)
        return 0;
    if (rv != 0)
        return rv;

    free(prepare->quota);
    prepare->quota = NULL;
    return 0;
}
