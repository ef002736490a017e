/* The registry for those who copy it: what changed since their index, in the order of the entries that
 * changed it. */
#include "cluster/control/control.h"
#include "gossip/scope.h"

#include <assert.h>
#include <stdlib.h>

void control_serve_code_pull(struct replica_codec *c, struct control_pull *pull)
{
    replica_codec_uint(c, &pull->cursor, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &pull->expect, GOSSIP_CONTROL_MEMBERS_MAX);
    replica_codec_id(c, &pull->promised);
    if (record_has_field_of(c, REPLICA_PACK_INT, pull->since != CONTROL_SINCE_NONE))
        replica_codec_uint(c, &pull->since, CONTROL_NUMBER_MAX);
}

void control_serve_code_state(struct replica_codec *c, struct control_state *state)
{
    if (replica_codec_is_decoding(c))
        *state = (struct control_state){.outcomes.since = CONTROL_SINCE_NONE};
    control_record_code_members(c, &state->members);
    replica_codec_id(c, &state->leader);
    replica_codec_uint(c, &state->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &state->index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &state->count, GOSSIP_VOLUMES_MAX);
    replica_codec_uint(c, &state->cursor, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &state->next, CONTROL_NUMBER_MAX);
    record_code_items(c, &state->volumes, GOSSIP_VOLUMES_MAX);
    if (record_has_field_of(c, REPLICA_PACK_INT, true))
        replica_codec_uint(c, &state->fingerprint, UINT64_MAX);
    if (record_has_fields(c, 3, true)) {
        replica_codec_uint(c, &state->outcomes.since, CONTROL_NUMBER_MAX);
        replica_codec_uint(c, &state->outcomes.forgotten, state->index);
        record_code_items(c, &state->outcomes.items, CONTROL_OUTCOMES_MAX);
    }
}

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

static int pack_changed(const struct gossip_control *control, const struct gossip_principal *to,
                        uint64_t cursor, struct replica_buffer *items, size_t *ret_n, uint64_t *ret_next)
{
    const struct control_registry *registry = &control->registry;
    const struct gossip_volume **list;
    struct gossip_volume scratch;
    size_t n, taken = 0;
    if (list_changed(registry, cursor, &list, &n) != 0)
        return REPLICA_E_NOMEM;
    while (taken < n && items->size < CONTROL_PIECE_MAX)
        REPLICA_ENCODE(items, control_record_code_volume, gossip_scope_mask(to, list[taken++], &scratch));
    *ret_n = taken;
    *ret_next = taken == n ? registry->index : list[taken - 1]->index;
    free(list);
    return items->failed ? REPLICA_E_NOMEM : 0;
}

/* The leader that a member names to a copy with that index. If the member is behind the copy, naming a leader says that
 * the copy's history may be lost (control_audit.c). So it first applies all that it knows to be committed, and an
 * entry of this term, which commits whatever earlier leaders have left. */
static struct replica_id leader_to_name(const struct gossip_control *control, uint64_t cursor)
{
    const uint64_t index = control->registry.index;
    uint64_t term = 0;
    assert(control->keeps_log);

    const bool is_current =
        index == control->commit && control_log_term(&control->log, index, &term) && term == control->term;
    return cursor <= index || is_current ? control->leader : (struct replica_id){{0}};
}

/* Who is no member of the log names those that are, for one who begins or has lost sight of them, and no
 * volumes. */
static void serve(struct gossip_control *control, const struct gossip_principal *to, uint64_t cursor,
                  uint64_t since, struct gossip_update *update)
{
    struct replica_buffer items = {0}, outcomes = {0};
    bool member = control_is_member(control) && control->keeps_log;
    uint64_t next = cursor;
    size_t n = 0;
    assert(control->visible);
    if (member && cursor < control->registry.index &&
        pack_changed(control, to, cursor, &items, &n, &next) != 0)
        update->failed = true;
    const struct control_state state = {
        .members = control->registry.members,
        .leader = member ? leader_to_name(control, cursor) : control->hint,
        .term = member ? control->term : control->hint_term,
        .index = member ? control->registry.index : cursor,
        .count = member ? control->registry.n : 0,
        .cursor = cursor,
        .next = next,
        .volumes = record_items_of(&items, n),
        .fingerprint = member && cursor == control->registry.index
                           ? control_audit_fingerprint(&control->registry, to)
                           : 0,
        .outcomes = control_verdict_list(
            &control->registry, member && next == control->registry.index ? since : CONTROL_SINCE_NONE,
            &outcomes),
    };
    CONTROL_SEND(control, &to->store, CONTROL_STATE, control_serve_code_state, &state, true, update);
    replica_buffer_close(&items);
    replica_buffer_close(&outcomes);
}

void control_serve_all(struct gossip_control *control, const struct replica_id *to,
                       struct gossip_update *update)
{
    serve(control, &(struct gossip_principal){.store = *to, .role = GOSSIP_ROLE_VOTER}, 0, 0, update);
}

int control_serve_message(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update)
{
    struct control_pull pull = {.since = CONTROL_SINCE_NONE};
    struct replica_id cluster;
    if (control_read_cluster(message, &cluster) != 0 ||
        CONTROL_READ(message, control_serve_code_pull, &pull) != 0)
        return REPLICA_E_MALFORMED;
    if (!replica_id_is_zero(&cluster) && !replica_id_equal(&cluster, &control->cluster))
        return control->visible ? REPLICA_E_DENIED : 0; /* others may know our cluster before we do */
    if (control->visible)
        serve(control, message->from, pull.cursor, pull.since, update);
    else if (pull.expect > 0)
        control_begin_heard(control, message, pull.expect, &pull.promised, true, update);
    return 0;
}
