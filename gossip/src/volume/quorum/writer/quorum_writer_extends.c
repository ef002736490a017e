/* Marks the ops of a commit that append to a file. The contents are compared, so it does not matter how they were written. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/append.h"
#include "replica/error.h"

static bool has_content(bool is_removed, const struct replica_entry *entry)
{
    return !is_removed && entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT;
}

static int mark_op(const struct gossip_quorum *quorum, const struct replica_volume *replica,
                   struct replica_op *op, size_t *reads)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct replica_version base;
    if (!has_content(op->tombstone, &op->entry) || replica_stamp_is_zero(&op->base))
        return 0;
    replica_version_init(&base);
    ++*reads;
    const int rv = replica_map_get(replica_volume_map(replica), &name,
                                   replica_volume_state(replica)->applied_seq, &base);
    op->extends = rv == 0 && has_content(base.tombstone, &base.entry) &&
                  replica_stamp_compare(&base.stamp, &op->base) == 0 &&
                  replica_append_extends(quorum->table->contents, &op->entry.blob.content,
                                         &base.entry.blob.content, reads);
    replica_version_close(&base);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int quorum_writer_extends_mark(const struct gossip_quorum *quorum, struct commit *commit,
                               const struct replica_volume *replica, struct gossip_update *update)
{
    struct commit_marking *marking = &commit->marking;
    struct replica_pack_reader reader = {
        .data = commit->ops.data, .size = commit->ops.size, .offset = marking->offset};
    size_t reads = 0;
    int rv = 0;
    for (size_t n = 0; rv == 0 && reader.offset < reader.size && n / 8 + reads < GOSSIP_STEP_READS_MAX / 4;
         n++) {
        struct replica_op op;
        rv = replica_op_read(&reader, &op);
        if (rv == 0)
            rv = mark_op(quorum, replica, &op, &reads);
        if (rv == 0 && op.extends) {
            (void)replica_buffer_append(&marking->ops, reader.data + marking->copied,
                                        marking->offset - marking->copied);
            replica_op_pack(&marking->ops, &op);
            marking->copied = reader.offset;
        }
        marking->offset = reader.offset;
    }
    update->reads += reads;
    if (rv == REPLICA_E_MALFORMED) /* The voters refuse the list, and the caller gets their reason. */
        return 0;
    if (rv != 0 || reader.offset < reader.size)
        return rv != 0 ? rv : REPLICA_E_AGAIN;
    if (marking->copied == 0)
        return 0;
    (void)replica_buffer_append(&marking->ops, reader.data + marking->copied, reader.size - marking->copied);
    replica_buffer_close(&commit->ops);
    commit->ops = marking->ops;
    *marking = (struct commit_marking){.offset = 0};
    return commit->ops.failed ? REPLICA_E_NOMEM : 0;
}
