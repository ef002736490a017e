/* The registry for those who copy it: what changed since their index, in the order of the entries that
 * changed it. */
#include "cluster/control/control.h"
#include "gossip/scope.h"

#include <assert.h>
#include <stdlib.h>

static int compare_index(const void *a, const void *b)
{
    uint64_t x = (*(const struct gossip_volume *const *)a)->index,
             y = (*(const struct gossip_volume *const *)b)->index;
    return (x > y) - (x < y);
}

/* Those changed after cursor, in order; *ret_list is the caller's. Errors: NOMEM. */
static int list_changed(const struct control_registry *registry, uint64_t cursor,
                        const struct gossip_volume ***ret_list, size_t *ret_n)
{
    const struct gossip_volume **list = calloc(registry->n + 1, sizeof list[0]);
    size_t n = 0;
    if (list == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < registry->n; i++)
        if (registry->by_id[i]->index > cursor)
            list[n++] = registry->by_id[i];
    qsort(list, n, sizeof list[0], compare_index);
    *ret_list = list;
    *ret_n = n;
    return 0;
}

static int pack_changed(const struct control_registry *registry, const struct gossip_principal *to,
                        uint64_t cursor, struct replica_buffer *items, size_t *ret_n, uint64_t *ret_next)
{
    const struct gossip_volume **list;
    struct gossip_volume scratch;
    size_t n, taken = 0;
    if (list_changed(registry, cursor, &list, &n) != 0)
        return REPLICA_E_NOMEM;
    while (taken < n && items->size < CONTROL_PIECE_MAX)
        control_record_pack_volume(items, gossip_scope_mask(to, list[taken++], &scratch));
    *ret_n = taken;
    *ret_next = taken == n ? registry->index : list[taken - 1]->index;
    free(list);
    return items->failed ? REPLICA_E_NOMEM : 0;
}

/* Who is no member of the log names those that are, for one who begins or has lost sight of them, and no
 * volumes. */
static void serve(struct gossip_control *control, const struct gossip_principal *to, uint64_t cursor,
                  uint64_t since, struct gossip_update *update)
{
    struct replica_buffer payload, items;
    bool member = control_is_member(control) && control->keeps_log;
    uint64_t next = cursor;
    size_t n = 0;
    assert(control->visible);
    replica_buffer_init(&items);
    if (member && cursor < control->registry.index &&
        pack_changed(&control->registry, to, cursor, &items, &n, &next) != 0)
        update->failed = true;
    control_message_begin(control, &payload, CONTROL_STATE_FIELDS + 1 + CONTROL_OUTCOMES_FIELDS);
    control_record_pack_members(&payload, &control->registry.members);
    replica_pack_id(&payload, member ? &control->leader : &control->hint);
    replica_pack_uint(&payload, member ? control->term : control->hint_term);
    replica_pack_uint(&payload, member ? control->registry.index : cursor);
    replica_pack_uint(&payload, member ? control->registry.n : 0);
    replica_pack_uint(&payload, cursor);
    replica_pack_uint(&payload, next);
    replica_pack_array(&payload, n);
    replica_buffer_append(&payload, items.data, items.size);
    replica_pack_uint(&payload, member && cursor == control->registry.index
                                    ? control_audit_fingerprint(&control->registry, to)
                                    : 0);
    control_verdict_pack(&control->registry,
                         member && next == control->registry.index ? since : CONTROL_SINCE_NONE, &payload);
    replica_buffer_close(&items);
    control_send(&to->store, CONTROL_STATE, &payload, true, update);
}

void control_serve_all(struct gossip_control *control, const struct replica_id *to,
                       struct gossip_update *update)
{
    serve(control, &(struct gossip_principal){.store = *to, .role = GOSSIP_ROLE_VOTER}, 0, 0, update);
}

int control_serve_message(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update)
{
    struct control_input input;
    struct replica_id promised;
    uint64_t cursor, expect, since = CONTROL_SINCE_NONE;
    if (control_open(message, 3, &input) != 0)
        return REPLICA_E_MALFORMED;
    replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &cursor);
    replica_pack_read_uint(&input.reader, GOSSIP_CONTROL_MEMBERS_MAX, &expect);
    replica_pack_read_id(&input.reader, &promised);
    if (input.rest > 0 &&
        replica_pack_peek(&input.reader) == REPLICA_PACK_INT) { /* earlier versions end before it */
        replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &since);
        input.rest--;
    }
    if (control_close(&input) != 0)
        return REPLICA_E_MALFORMED;
    if (!replica_id_is_zero(&input.cluster) && !replica_id_equal(&input.cluster, &control->cluster))
        return control->visible ? REPLICA_E_DENIED : 0; /* others may know our cluster before we do */
    if (control->visible)
        serve(control, message->from, cursor, since, update);
    else if (expect > 0)
        control_begin_heard(control, message, (uint32_t)expect, &promised, true, update);
    return 0;
}
