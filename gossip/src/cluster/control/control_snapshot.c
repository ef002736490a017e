/* The whole registry for a follower that is behind the beginning of the log, in pieces. The registry on disk
 * is what a snapshot is, so one is only packed when somebody needs it. */
#include "cluster/control/control.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void control_snapshot_drop(struct control_snapshot *snapshot)
{
    replica_buffer_close(&snapshot->bytes);
    memset(snapshot, 0, sizeof *snapshot);
}

/* The leader's side */

struct piece {
    uint64_t term, index, index_term, offset, total;
    const uint8_t *bytes;
    size_t n;
};

static void code_piece(struct replica_codec *c, struct piece *piece)
{
    replica_codec_uint(c, &piece->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &piece->index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &piece->index_term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &piece->offset, CONTROL_SNAPSHOT_MAX);
    replica_codec_uint(c, &piece->total, CONTROL_SNAPSHOT_MAX);
    replica_codec_bin(c, &piece->bytes, &piece->n, CONTROL_PIECE_MAX);
    replica_codec_require(c, piece->index > 0 && piece->n > 0 && piece->offset + piece->n <= piece->total &&
                                 piece->index_term <= piece->term);
}

struct receipt {
    uint64_t term, index, next;
};

static void code_receipt(struct replica_codec *c, struct receipt *receipt)
{
    replica_codec_uint(c, &receipt->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &receipt->index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &receipt->next, CONTROL_SNAPSHOT_MAX);
}

static bool fits_registry(const struct control_registry *registry, const struct gossip_volume *volume)
{
    return volume->index <= registry->index && control_registry_find(registry, &volume->id) == NULL &&
           (volume->deleted || control_registry_find_name(registry, volume->name) == NULL);
}

/* Decoding needs an empty registry with room for all outcomes. Errors: NOMEM, only while decoding. */
static int code_snapshot(struct replica_codec *c, struct control_registry *registry)
{
    size_t volumes_n = registry->n;
    int rv = 0;
    replica_codec_begin(c);
    replica_codec_uint(c, &registry->index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &registry->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &registry->forgotten, CONTROL_NUMBER_MAX);
    control_record_code_members(c, &registry->members);
    replica_codec_uint(c, &registry->outcomes_next, CONTROL_OUTCOMES_MAX - 1);
    REPLICA_CODEC_EACH (c, i, &registry->outcomes_n, CONTROL_OUTCOMES_MAX) {
        struct control_outcome *outcome = &registry->outcomes[i];
        control_record_code_outcome(c, outcome);
        replica_codec_require(c,
                              control_record_code_valid(outcome->code) && outcome->index <= registry->index);
    }
    replica_codec_require(c, registry->outcomes_n == CONTROL_OUTCOMES_MAX ||
                                 registry->outcomes_next == registry->outcomes_n);
    REPLICA_CODEC_EACH (c, i, &volumes_n, GOSSIP_VOLUMES_MAX) {
        struct gossip_volume volume;
        control_record_code_volume(c, replica_codec_is_decoding(c) ? &volume : registry->by_id[i]);
        if (rv == 0 && replica_codec_is_decoding(c) &&
            replica_codec_require(c, fits_registry(registry, &volume)))
            rv = control_registry_put(registry, &volume);
    }
    replica_codec_end_exact(c);
    return rv;
}

/* Packed anew when the log does not continue the last one. */
static void prepare(struct gossip_control *control, struct gossip_update *update)
{
    struct control_snapshot *out = &control->out;
    assert(control->keeps_log); /* a copy does not know the term of its index */
    if (out->index != 0 && out->index >= control->log.base_index)
        return;
    control_snapshot_drop(out);
    REPLICA_ENCODE(&out->bytes, code_snapshot, &control->registry);
    out->index = control->registry.index;
    out->term = control->registry.term;
    if (out->bytes.failed)
        update->failed = true;
}

static void send_piece(struct gossip_control *control, const struct replica_id *to, enum control_message type,
                       size_t offset, struct gossip_update *update)
{
    const struct control_snapshot *out = &control->out;
    size_t n = out->bytes.size - offset;
    assert(offset < out->bytes.size);
    const struct piece piece = {.term = control->term,
                                .index = out->index,
                                .index_term = out->term,
                                .offset = offset,
                                .total = out->bytes.size,
                                .bytes = out->bytes.data + offset,
                                .n = n < CONTROL_PIECE_MAX ? n : CONTROL_PIECE_MAX};
    CONTROL_SEND(control, to, type, code_piece, &piece, true, update);
}

void control_snapshot_send(struct gossip_control *control, size_t peer, struct gossip_update *update)
{
    struct control_peer *to = &control->peers[peer];
    prepare(control, update);
    if (update->failed)
        return;
    if (to->snapshot_index != control->out.index || to->snapshot_offset >= control->out.bytes.size) {
        to->snapshot_index = control->out.index;
        to->snapshot_offset = 0;
    }
    send_piece(control, &to->store, CONTROL_SNAPSHOT, to->snapshot_offset, update);
    to->waiting = true;
    to->sent_ms = control->now_ms;
}

void control_snapshot_tell(struct gossip_control *control, const struct replica_id *to, uint64_t index,
                           size_t offset, struct gossip_update *update)
{
    prepare(control, update);
    if (update->failed)
        return;
    if (index != control->out.index || offset >= control->out.bytes.size)
        offset = 0;
    send_piece(control, to, CONTROL_REGISTRY, offset, update);
    if (control->role != CONTROL_LEADING && control->out.bytes.size - offset <= CONTROL_PIECE_MAX)
        control_snapshot_drop(&control->out);
}

static int on_snapshotted(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update)
{
    size_t from = (size_t)control_peer_index(control, &message->from->store);
    struct control_peer *peer = &control->peers[from];
    struct receipt receipt;
    if (CONTROL_READ(message, code_receipt, &receipt) != 0)
        return REPLICA_E_MALFORMED;
    if (!control_raft_leads_in(control, receipt.term, update))
        return 0;
    peer->heard_ms = control->now_ms;
    if (receipt.index > peer->snapshot_index) /* a copy that knows more already: another is packed */
        control_snapshot_drop(&control->out);
    if (receipt.index == 0 || receipt.index != peer->snapshot_index ||
        receipt.next >= control->out.bytes.size)
        return 0;
    peer->snapshot_offset = receipt.next;
    peer->waiting = false;
    control_replicate_to(control, from, update);
    return 0;
}

/* The follower's side */

static int unpack(const struct control_snapshot *in, struct control_registry *ret_registry)
{
    struct replica_pack_reader reader = {.data = in->bytes.data, .size = in->bytes.size};
    if (control_registry_reserve(ret_registry, CONTROL_OUTCOMES_MAX) != 0 ||
        code_snapshot(&(struct replica_codec){.reader = &reader}, ret_registry) != 0)
        return REPLICA_E_NOMEM;
    if (ret_registry->index != in->index || ret_registry->term != in->term)
        return REPLICA_E_MALFORMED;
    return replica_pack_reader_finish(&reader);
}

/* Writes the new registry over the old one, and tells of every volume that is not as it was. */
static void replace(struct gossip_control *control, struct control_registry *registry,
                    struct gossip_update *update)
{
    struct control_registry *old = &control->registry;
    for (size_t i = 0; i < old->n; i++)
        if (control_registry_find(registry, &old->by_id[i]->id) == NULL)
            control_registry_erase_volume(&old->by_id[i]->id, update);
    for (size_t i = 0; i < registry->n; i++) {
        const struct gossip_volume *volume = registry->by_id[i],
                                   *known = control_registry_find(old, &volume->id);
        if (known != NULL && known->index == volume->index && volume->index <= old->complete)
            continue;
        control_registry_write_volume(volume, update);
        gossip_update_note(update, GOSSIP_NOTE_VOLUME, &volume->id, NULL, NULL);
    }
    for (size_t i = 0; i < registry->outcomes_n; i++)
        control_registry_write_outcome(registry, i, update);
    registry->complete = registry->index;
    control_registry_write_state(registry, update);
    control_verdict_announce(update);
    registry->changes = old->changes;
    control_registry_change_all(registry);
    control_registry_close(old);
    *old = *registry;
}

static int install(struct gossip_control *control, struct gossip_update *update)
{
    struct control_registry *registry = calloc(1, sizeof *registry);
    int rv = registry == NULL ? REPLICA_E_NOMEM : unpack(&control->in, registry);
    if (rv == 0) {
        replace(control, registry, update);
        control_log_reset(control, registry->index, registry->term, update);
        control->commit = registry->index;
        control->keeps_log = true;
        control_members_refresh(control);
        for (size_t i = 0; i < registry->outcomes_n; i++)
            control_request_outcome(control, &registry->outcomes[i], update);
    } else if (registry != NULL)
        control_registry_close(registry);
    free(registry);
    control_snapshot_drop(&control->in);
    if (rv == REPLICA_E_NOMEM)
        update->failed = true;
    return rv;
}

static void acknowledge(struct gossip_control *control, const struct replica_id *to, uint64_t index,
                        uint64_t next, struct gossip_update *update)
{
    const struct receipt receipt = {control->term, index, next};
    CONTROL_SEND(control, to, CONTROL_SNAPSHOTTED, code_receipt, &receipt, true, update);
}

/* Adds a piece to what is staged; true: it is whole. */
static bool stage(struct gossip_control *control, const struct replica_id *from, const struct piece *piece,
                  struct gossip_update *update)
{
    struct control_snapshot *in = &control->in;
    if (in->index != piece->index || in->term != piece->index_term || !replica_id_equal(&in->from, from)) {
        control_snapshot_drop(in);
        in->index = piece->index;
        in->term = piece->index_term;
        in->from = *from;
    }
    if (piece->offset == in->bytes.size && replica_buffer_append(&in->bytes, piece->bytes, piece->n) != 0)
        update->failed = true;
    return in->bytes.size == piece->total;
}

/* *ret_whole: what was committed at that index is in the registry here. */
static int take_piece(struct gossip_control *control, const struct replica_id *from,
                      const struct piece *piece, struct gossip_update *update, bool *ret_whole)
{
    uint64_t term = 0;
    if (control->keeps_log && piece->index > control->commit &&
        control_log_term(&control->log, piece->index, &term) && term == piece->index_term) {
        control->commit =
            piece->index; /* our own log has all of it, and perhaps more that was acknowledged */
        control_replicate_apply(control, update);
    }
    *ret_whole =
        (piece->index <= control->commit && control->keeps_log) || stage(control, from, piece, update);
    return *ret_whole && (piece->index > control->commit || !control->keeps_log) ? install(control, update)
                                                                                 : 0;
}

static int on_snapshot(struct gossip_control *control, const struct gossip_message *message,
                       struct gossip_update *update)
{
    const struct replica_id *from = &message->from->store;
    struct piece piece;
    bool whole;
    int rv;
    if (CONTROL_READ(message, code_piece, &piece) != 0)
        return REPLICA_E_MALFORMED;
    if (piece.term == control->term && control->role == CONTROL_LEADING)
        return REPLICA_E_MALFORMED;
    if (piece.term < control->term) {
        acknowledge(control, from, piece.index, 0, update);
        return 0;
    }
    control_raft_follow(control, piece.term, from, update);
    if (control->is_checking)
        return 0;
    control_raft_heard(control);
    if (!control->keeps_log && piece.index < control->registry.index) { /* a copy never goes back */
        acknowledge(control, from, control->registry.index, 0, update);
        return 0;
    }
    rv = take_piece(control, from, &piece, update, &whole);
    if (rv == 0 && whole)
        control_replicate_reply(control, from, piece.index, 0, update);
    else if (rv == 0)
        acknowledge(control, from, piece.index, control->in.bytes.size, update);
    return rv;
}

int control_snapshot_told(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update, bool *ret_behind)
{
    struct piece piece;
    bool whole;
    int rv;
    if (CONTROL_READ(message, code_piece, &piece) != 0)
        return REPLICA_E_MALFORMED;
    if (piece.index <= control->commit || control->role == CONTROL_LEADING)
        return 0;
    rv = take_piece(control, &message->from->store, &piece, update, &whole);
    if (rv == 0 && piece.term > control->term) /* nothing in a log is of a later term than it */
        control_raft_follow(control, piece.term, NULL, update);
    *ret_behind = rv == 0; /* a snapshot is older than the newest entries */
    return rv;
}

int control_snapshot_message(struct gossip_control *control, const struct gossip_message *message,
                             struct gossip_update *update)
{
    if (message->type == CONTROL_SNAPSHOT)
        return control_from_member(control, message) ? on_snapshot(control, message, update)
                                                     : REPLICA_E_DENIED;
    return control_from_peer(control, message) ? on_snapshotted(control, message, update) : REPLICA_E_DENIED;
}
