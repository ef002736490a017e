/* volume.check: whether what this node knows of a volume fits together. The map is read as a whole and
 * compared with what the log's head says of it; the log is read commit by commit, and lists of changes that
 * are missing are fetched again. The bytes of files are fs.verify's. */
#include "services/api/methods.h"
#include "services/api/rescue.h"

#include "replica/delta.h"
#include "replica/volume.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define COMMITS_A_TURN 100 /* read from the log before others have the loop */
#define YIELD_MS       1
#define MAPS_MAX       5  /* times that the map is read while commits go on */
#define LISTS_MAX      64 /* missing ones that are fetched by one call */

struct check {
    struct replica_id volume;
    struct replica_contents *contents;
    /* the map, as of apply_seq */
    struct replica_map map;
    struct replica_totals totals;
    uint64_t apply_seq;
    uint8_t hash[REPLICA_HASH_SIZE];
    int code;
    unsigned maps;
    /* the log */
    uint64_t commits, before;
    size_t turn_n;
    struct replica_content_id lists[LISTS_MAX];
    size_t lists_n, fetched;
};

static void reply_check(struct api_call *call)
{
    const struct check *check = call->state;
    struct replica_buffer reply;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 5);
    api_pack_uint(&reply, "inodes", check->totals.inodes);
    api_pack_uint(&reply, "commits", check->commits);
    api_pack_bool(&reply, "fits", memcmp(check->hash, check->totals.state_hash, sizeof check->hash) == 0);
    api_pack_uint(&reply, "fetched", check->fetched);
    api_pack_key(&reply, "rescued");
    api_rescue_pack_names(call, &check->volume, &reply);
    api_call_reply(call, &reply);
}

static void fetch_lists(struct api_call *call);

static void on_list(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct check *check = call->state;
    (void)context;
    if (code != 0) {
        api_call_fail_answer(call, "the changes of a commit are missing in the log of this node", code,
                             result, n);
        return;
    }
    check->fetched++;
    api_call_step(call);
    fetch_lists(call);
}

static void fetch_lists(struct api_call *call)
{
    const struct check *check = call->state;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH, .volume = check->volume};
    assert(check->fetched <= check->lists_n);
    if (check->fetched == check->lists_n) {
        reply_check(call);
        return;
    }
    request.content = check->lists[check->fetched];
    api_request(call, &request, on_list, NULL);
}

static int visit_commit(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    struct check *check = context;
    if (!committed)
        return 0;
    check->before = apply_seq;
    check->commits++;
    check->turn_n++;
    if (delta->ops == NULL && check->lists_n < LISTS_MAX &&
        replica_contents_state(check->contents, &delta->ops_content) < REPLICA_CONTENTS_FILLED)
        check->lists[check->lists_n++] = delta->ops_content;
    return 0;
}

static void read_log(struct api_call *call)
{
    struct check *check = call->state;
    struct replica_volume *volume = gossip_peer_volume(api_peer(call), &check->volume);
    int code;
    check->turn_n = 0;
    code = volume == NULL
               ? REPLICA_E_DELETED
               : replica_volume_commits(volume, check->before, COMMITS_A_TURN, visit_commit, check);
    if (code < 0) {
        api_call_fail(call, code, "the log of this node cannot be read: %s", replica_error_text(code));
    } else if (check->turn_n > 0 && check->before > 1) {
        api_call_step(call);
        api_call_later(call, YIELD_MS, read_log);
    } else {
        fetch_lists(call);
    }
}

static void run_map(struct api_call *call)
{
    struct check *check = call->state;
    check->code = replica_map_state_hash(&check->map, check->apply_seq, check->hash);
}

static void read_map(struct api_call *call);

/* Commits that came meanwhile do not touch what is read, unless it is old enough to be forgotten: then once
 * more. */
static void on_map(struct api_call *call)
{
    struct check *check = call->state;
    const struct replica_volume *volume = gossip_peer_volume(api_peer(call), &check->volume);
    if (check->code != 0)
        api_call_fail(
            call, check->code, "the map of this node cannot be read: %s%s", replica_error_text(check->code),
            check->code == REPLICA_E_CORRUPT ? "; the node rebuilds it from its log; try again later" : "");
    else if (memcmp(check->hash, check->totals.state_hash, sizeof check->hash) != 0 && volume != NULL &&
             replica_volume_state(volume)->applied_seq != check->apply_seq && check->maps < MAPS_MAX)
        read_map(call);
    else
        read_log(call);
}

static void read_map(struct api_call *call)
{
    struct check *check = call->state;
    const struct replica_volume *volume = gossip_peer_volume(api_peer(call), &check->volume);
    assert(check->maps < MAPS_MAX);
    if (volume == NULL) {
        api_call_fail(call, REPLICA_E_DELETED, NULL);
        return;
    }
    check->map = *replica_volume_map(volume);
    check->totals = replica_volume_state(volume)->totals;
    check->apply_seq = replica_volume_state(volume)->applied_seq;
    check->maps++;
    api_job(call, run_map, on_map);
}

static void begin_check(struct api_call *call, int code)
{
    struct replica_id volume = *api_volume_refresh_of(call);
    struct check *check;
    if (code != 0 || gossip_peer_volume(api_peer(call), &volume) == NULL) {
        api_volume_refresh_fail(call, code);
        return;
    }
    if (api_need_map(call, &volume) != 0)
        return;
    check = api_call_new_state(call, sizeof *check, free); /* in the place of the refresh's */
    if (check == NULL)
        return;
    check->volume = volume;
    check->contents = api_contents(call);
    read_map(call);
}

void api_volume_check(struct api_call *call)
{
    api_volume_refresh_newest(call, begin_check);
}
