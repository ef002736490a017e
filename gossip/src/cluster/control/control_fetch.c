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

void control_fetch_from(struct gossip_control *control, const struct replica_id *member,
                        struct gossip_update *update)
{
    const struct control_snapshot *in = &control->in;
    bool begun = replica_id_equal(&in->from, member);
    struct replica_buffer payload;
    assert(control->keeps_log); /* others copy the registry */
    control_message_begin(control, &payload, 3);
    replica_pack_uint(&payload, control->registry.index);
    replica_pack_uint(&payload, begun ? in->index : 0);
    replica_pack_uint(&payload, begun ? in->bytes.size : 0);
    control_send(member, CONTROL_FETCH, &payload, false, update);
}

static int on_fetch(struct gossip_control *control, const struct gossip_message *message,
                    struct gossip_update *update)
{
    struct control_input input;
    uint64_t index, snapshot, offset;
    if (control_open(message, 3, &input) != 0)
        return REPLICA_E_MALFORMED;
    replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &index);
    replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &snapshot);
    replica_pack_read_uint(&input.reader, CONTROL_SNAPSHOT_MAX, &offset);
    if (control_close(&input) != 0)
        return REPLICA_E_MALFORMED;
    if (!control->keeps_log || index >= control->registry.index)
        return 0;
    if (index >= control->log.base_index)
        control_replicate_tell(control, &message->from->store, index, update);
    else
        control_snapshot_tell(control, &message->from->store, snapshot, offset, update);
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
