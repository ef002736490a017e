/* What is committed, for a member of the log that hears no leader while others do: a link may be cut, in one
 * direction or both.
 *
 * It campaigns in vain, and would know nothing new for as long as that lasts. What is committed is in the log
 * of every later leader, so that any member may tell it, and who is told appends it without asking the
 * leader. That acknowledges nothing: the leader counts only those that it hears. Its questions are those of a
 * copy (control_copy.c); whoever is ahead is asked for the entries, or, where its log begins later, for the
 * registry, piece by piece. */
#include "cluster/control/control.h"
#include "replica/mutant.h"

#include <assert.h>

bool control_fetch_is_fed(const struct gossip_control *control)
{
    return control->keeps_log && (!control_members_is_lost(control) || REPLICA_MUTANT(HEAR_LEADERS_ONLY));
}

struct fetch_request {
    uint64_t index, snapshot, offset;
};

static void code_fetch(struct replica_codec *c, struct fetch_request *fetch)
{
    replica_codec_uint(c, &fetch->index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &fetch->snapshot, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &fetch->offset, CONTROL_SNAPSHOT_MAX);
}

void control_fetch_from(struct gossip_control *control, const struct replica_id *member,
                        struct gossip_update *update)
{
    const struct control_snapshot *in = &control->in;
    bool begun = replica_id_equal(&in->from, member);
    assert(control->keeps_log); /* others copy the registry */
    const struct fetch_request fetch = {control->registry.index, begun ? in->index : 0,
                                        begun ? in->bytes.size : 0};
    CONTROL_SEND(control, member, CONTROL_FETCH, code_fetch, &fetch, false, update);
}

static int on_fetch(struct gossip_control *control, const struct gossip_message *message,
                    struct gossip_update *update)
{
    struct fetch_request fetch;
    if (CONTROL_READ(message, code_fetch, &fetch) != 0)
        return REPLICA_E_MALFORMED;
    if (!control->keeps_log || fetch.index >= control->registry.index)
        return 0;
    if (fetch.index >= control->log.base_index)
        control_replicate_tell(control, &message->from->store, fetch.index, update);
    else
        control_snapshot_tell(control, &message->from->store, fetch.snapshot, fetch.offset, update);
    return 0;
}

int control_fetch_message(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update)
{
    bool behind = false;
    int rv;
    /* Who asks may be a member only by an entry that was never committed, and learns that from the answer. */
    if (message->type == CONTROL_FETCH)
        return message->from->role == GOSSIP_ROLE_VOTER ? on_fetch(control, message, update)
                                                        : REPLICA_E_DENIED;
    if (!control->keeps_log || !control_from_member(control, message))
        return REPLICA_E_DENIED;
    rv = message->type == CONTROL_ENTRIES ? control_replicate_told(control, message, update, &behind)
                                          : control_snapshot_told(control, message, update, &behind);
    if (behind)
        control_fetch_from(control, &message->from->store, update);
    return rv;
}
