/* Refusing the nodes of releases that this one does not work with.
 *
 * All releases speak protocol 1, so only the features in a description tell them apart. Any member can invent a description
 * of another, so a node counts as outdated only by its own message. An outdated description from another node is ignored,
 * and its store stays unknown.
 *
 * Invariant: every description in the table has the required features. So other modules never see an outdated node as
 * alive, and treat it like any store that is offline. */
#include "cluster/member/member.h"

#include "replica/buffer.h"
#include "replica/error.h"
#include "replica/mutant.h"

#include <stdio.h>

#define OUTDATED_MAX 64     /* With more, the one that was silent longest counts as unknown again. */
#define OUTDATED_MS  300000 /* A node that is refused tries again about once a minute. */

bool member_outdated_is(const struct gossip_member *member, const struct description *about)
{
    return (member->options.required_features & ~about->features) != 0;
}

static struct gossip_outdated *find_outdated(const struct gossip_member *member,
                                             const struct replica_id *store)
{
    for (size_t i = 0; i < member->outdated_n; i++)
        if (replica_id_equal(&member->outdated[i].store, store))
            return &member->outdated[i];
    return NULL;
}

/* NULL: there is no memory. */
static struct gossip_outdated *add_outdated(struct gossip_member *member)
{
    if (member->outdated_n < OUTDATED_MAX)
        return replica_grow(&member->outdated, member->outdated_n, &member->outdated_capacity,
                            sizeof *member->outdated) == 0
                   ? &member->outdated[member->outdated_n++]
                   : NULL;
    struct gossip_outdated *oldest = member->outdated;
    for (size_t i = 1; i < member->outdated_n; i++)
        if (member->outdated[i].heard_ms < oldest->heard_ms)
            oldest = &member->outdated[i];
    return oldest;
}

/* Errors: VERSION (done), NOMEM. */
static int refuse_sender(struct gossip_member *member, const struct description *about, uint64_t now_ms,
                         struct gossip_update *update)
{
    const struct member_entry *entry = member_table_find(member, &about->store);
    if (entry != NULL && member_is_up(entry)) {
        /* The message was delayed, or comes from an old copy of a member's disk. */
        if (about->slot == member->self || about->generation <= entry->about->generation)
            return REPLICA_E_VERSION;
        member_merge_set_state(member, about->slot, GOSSIP_MEMBER_DEAD, now_ms, update);
    }
    struct gossip_outdated *outdated = find_outdated(member, &about->store);
    if (outdated == NULL && (outdated = add_outdated(member)) == NULL)
        return REPLICA_E_NOMEM;
    *outdated =
        (struct gossip_outdated){.store = about->store, .generation = about->generation, .heard_ms = now_ms};
    snprintf(outdated->name, sizeof outdated->name, "%s", about->name);
    snprintf(outdated->version, sizeof outdated->version, "%s", about->version);
    snprintf(outdated->endpoint, sizeof outdated->endpoint, "%s", about->endpoint);
    gossip_update_blame(update, &about->store, REPLICA_E_VERSION,
                        "runs a release older than " GOSSIP_OLDEST_RELEASE);
    return REPLICA_E_VERSION;
}

int member_outdated_check(struct gossip_member *member, const struct member_claim *own, uint64_t now_ms,
                          struct gossip_update *update)
{
    const struct description *about;
    int rv = directory_take(member->directory, &own->store, own->description, own->description_size, &about);
    if (rv != 0)
        return rv;
    if (member_outdated_is(member, about) && !REPLICA_MUTANT(SERVE_OUTDATED))
        rv = refuse_sender(member, about, now_ms, update);
    else
        member_outdated_forget(member, &own->store);
    directory_release(member->directory, about);
    return rv;
}

void member_outdated_forget(struct gossip_member *member, const struct replica_id *store)
{
    struct gossip_outdated *outdated = find_outdated(member, store);
    if (outdated != NULL)
        *outdated = member->outdated[--member->outdated_n];
}

void member_outdated_expire(struct gossip_member *member, uint64_t now_ms)
{
    for (size_t i = member->outdated_n; i > 0; i--)
        if (now_ms >= member->outdated[i - 1].heard_ms + OUTDATED_MS)
            member->outdated[i - 1] = member->outdated[--member->outdated_n];
}

const struct gossip_outdated *gossip_member_outdated_find(const struct gossip_member *member,
                                                          const struct replica_id *store)
{
    return find_outdated(member, store);
}

const struct gossip_outdated *gossip_member_outdated_at(const struct gossip_member *member, size_t i)
{
    return i < member->outdated_n ? &member->outdated[i] : NULL;
}
