/* Finds the deltas and proposals that have purged versions. They are removed whole and never edited, because a dot must
 * mean the same ops on every node. */
#include "versions/purge/purge.h"

#include "replica/mutant.h"

#define STEP_DELTAS 8 /* Each has up to PURGE_STEP_RECORDS ops examined. */

enum { OPS_PURGED = 1 };

static void end_ops(struct purge_ops *ops)
{
    replica_buffer_clear(&ops->record);
    replica_buffer_close(&ops->list);
    ops->offset = 0;
}

/* Returns OPS_PURGED or 0. Errors: CORRUPT, IO, NOMEM. */
static int examine_op(const struct replica_purge_pass *pass, const struct replica_op *op, uint64_t hlc)
{
    const struct replica_target_name name = {op->target, op->path, op->object};
    bool is_late_tag;

    if (!pass->is_among_late)
        return purge_digest_matches(&pass->digests, &name, &op->entry, hlc) ? OPS_PURGED : 0;
    if (purge_pass_has_data(pass, &op->entry))
        return OPS_PURGED;

    const int rv = purge_pass_check_late_tag(pass, &name, &op->entry, &is_late_tag);
    return rv == 0 && is_late_tag ? OPS_PURGED : rv;
}

/* Returns OPS_PURGED, 0 or AGAIN. Errors: ABSENT (the op list is not here), CORRUPT, IO, NOMEM. */
static int examine_ops(struct replica_purge_pass *pass, uint64_t hlc)
{
    struct purge_ops *ops = &pass->ops;
    struct replica_pack_reader reader = {
        .data = ops->list.data, .size = ops->list.size, .offset = ops->offset};
    struct replica_op op;
    int rv = 0;
    if (hlc > pass->next.hlc && !pass->is_among_late)
        return 0;
    if (ops->delta.ops != NULL || ops->list.size < ops->delta.ops_content.length)
        rv = replica_delta_ops_some(&ops->delta, pass->volume->contents, &ops->list, &reader.data,
                                    &reader.size);
    for (size_t i = 1; rv == 0 && reader.offset < reader.size && replica_op_read(&reader, &op) == 0; i++) {
        rv = examine_op(pass, &op, hlc);
        if (rv == 0 && i == PURGE_STEP_RECORDS)
            rv = REPLICA_E_AGAIN;
    }
    ops->offset = reader.offset;
    if (rv == OPS_PURGED && !pass->is_among_late && ops->delta.ops == NULL &&
        purge_pass_add_content(pass, &ops->delta.ops_content) != 0)
        return REPLICA_E_NOMEM;
    return rv;
}

static int examine_place(struct replica_purge_pass *pass)
{
    struct purge_ops *ops = &pass->ops;
    int rv =
        ops->record.size > 0 ? 0 : volume_places_read(pass->volume, pass->log_seq, &ops->record, &ops->delta);
    if (rv == 0)
        rv = examine_ops(pass, ops->delta.stamp_hlc);
    if (rv != REPLICA_E_AGAIN)
        end_ops(ops);
    /* A missing op list could be fetched again later. */
    if (rv == REPLICA_E_ABSENT)
        return pass->is_among_late ? 0 : OPS_PURGED;
    return rv == REPLICA_E_EXPIRED ? REPLICA_E_CORRUPT : rv;
}

int replica_purge_pass_search_log(struct replica_purge_pass *pass, struct replica_kv_batch *log,
                                  uint64_t *ret_seq)
{
    for (size_t i = 0; pass->log_seq > pass->volume->state.base_seq; i++, pass->log_seq--) {
        const int rv = i == STEP_DELTAS ? REPLICA_E_AGAIN : examine_place(pass);
        if (rv < 0)
            return rv;
        if (rv == OPS_PURGED) {
            replica_purge_pass_note_found(pass, log);
            *ret_seq = pass->log_seq;
            return 0;
        }
    }
    end_ops(&pass->ops);
    *ret_seq = 0;
    return 0;
}

/* Errors: NOTFOUND (there is no further one), CORRUPT, IO, NOMEM. */
static int read_next_proposal(struct replica_purge_pass *pass)
{
    struct replica_log_key last = replica_log_key_proposal(&pass->volume->state.id, &pass->proposal);
    const size_t prefix = last.size - REPLICA_ID_SIZE;
    struct purge_ops *ops = &pass->ops;
    last.bytes[last.size++] = 0;
    struct replica_scan scan = MAP_SCAN_FROM(pass->volume->log, last, prefix, REPLICA_ID_SIZE);
    if (!replica_scan_next(&scan))
        return replica_scan_end(&scan) != 0 ? scan.rv : REPLICA_E_NOTFOUND;
    scan.rv = replica_buffer_append(&ops->record, scan.value, scan.value_n);
    if (scan.rv == 0 && replica_delta_decode(ops->record.data, scan.value_n, &ops->delta) != 0)
        scan.rv = REPLICA_E_CORRUPT;
    return replica_scan_end(&scan);
}

/* A proposal has no stamp, and its writer's clock may be wrong, so each counts as older than any purge. A later write to a
 * purged path only delays the pass until it is committed, and so does a proposal whose op list is still to arrive. */
int replica_purge_pass_search_proposals(struct replica_purge_pass *pass, struct replica_kv_batch *log,
                                        struct replica_id *ret_commit, struct replica_id *ret_writer)
{
    struct purge_ops *ops = &pass->ops;
    int rv = ops->record.size > 0 ? 0 : read_next_proposal(pass);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    rv = examine_ops(pass, 0);
    if (rv < 0 && rv != REPLICA_E_ABSENT)
        return rv;
    end_ops(ops);
    pass->proposal = ops->delta.commit;
    if (rv == 0)
        return REPLICA_E_AGAIN;
    *ret_commit = ops->delta.commit;
    *ret_writer = ops->delta.node;
    if (rv == OPS_PURGED)
        replica_purge_pass_note_found(pass, log);
    return REPLICA_E_BUSY;
}

/* One copy is enough to withhold the confirmation. */
int replica_purge_pass_search_late(struct replica_purge_pass *pass)
{
    const struct replica_volume_state *state = &pass->volume->state;
    if (!pass->is_among_late)
        pass->log_seq = REPLICA_MUTANT(PURGE_MISSES_LATE_COPY) ? 0 : state->applied_seq;
    pass->is_among_late = true;
    for (size_t i = 0;
         pass->next.copies_n == 0 && pass->log_seq > pass->seq && pass->log_seq > state->base_seq;
         i++, pass->log_seq--) {
        const int rv = i == STEP_DELTAS ? REPLICA_E_AGAIN : examine_place(pass);
        if (rv < 0)
            return rv;
        pass->next.copies_n += rv == OPS_PURGED;
    }
    return 0;
}
