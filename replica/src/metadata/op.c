/* One change of a commit, and lists of them.
 *
 * Op: array [target, path or object, base, entry or nil, last directory entry or nil]. */
#include "replica/delta.h"

#include "replica/error.h"

#include <string.h>

#define OP_ITEMS 5

void replica_op_pack(struct replica_buffer *out, const struct replica_op *op)
{
    replica_pack_array(out, OP_ITEMS);
    replica_pack_uint(out, op->target);
    if (op->target == REPLICA_TARGET_OBJECT)
        replica_pack_id(out, &op->object);
    else
        replica_pack_str(out, op->path.text, op->path.size);
    replica_pack_stamp(out, &op->base);
    if (op->tombstone) {
        replica_pack_nil(out);
        if (op->entry.kind == REPLICA_KIND_DIRECTORY)
            replica_entry_pack(out, &op->entry);
        else
            replica_pack_nil(out);
    } else {
        replica_entry_pack(out, &op->entry);
        replica_pack_nil(out);
    }
}

static int read_optional_entry(struct replica_pack_reader *reader, bool *ret_present,
                               struct replica_entry *ret_entry)
{
    *ret_present = replica_pack_peek(reader) != REPLICA_PACK_NIL;
    return *ret_present ? replica_entry_read(reader, ret_entry) : replica_pack_skip(reader);
}

bool replica_op_is_sound(const struct replica_op *op)
{
    enum replica_kind kind = op->entry.kind;
    if (op->target == REPLICA_TARGET_PATH && !replica_path_is_canonical(op->path.text, op->path.size))
        return false;
    if (op->tombstone)
        return kind == 0 || kind == REPLICA_KIND_DIRECTORY;
    if (op->target == REPLICA_TARGET_OBJECT && (kind == REPLICA_KIND_LINK || kind == REPLICA_KIND_DIRECTORY))
        return false;
    return kind != 0 && (kind != REPLICA_KIND_FILE || op->entry.blob.kind != REPLICA_BLOB_DRAFT);
}

int replica_op_read(struct replica_pack_reader *reader, struct replica_op *ret_op)
{
    struct replica_op op;
    struct replica_entry entry, last;
    bool live, has_last;
    uint64_t target;
    size_t n;
    memset(&op, 0, sizeof op);
    memset(&entry, 0, sizeof entry);
    memset(&last, 0, sizeof last);
    replica_pack_read_array(reader, 32, &n);
    replica_pack_read_uint(reader, REPLICA_TARGET_OBJECT, &target);
    op.target = (enum replica_target)target;
    if (op.target == REPLICA_TARGET_OBJECT)
        replica_pack_read_id(reader, &op.object);
    else
        replica_pack_read_str(reader, REPLICA_PATH_MAX, &op.path.text, &op.path.size);
    replica_pack_read_stamp(reader, &op.base);
    read_optional_entry(reader, &live, &entry);
    read_optional_entry(reader, &has_last, &last);
    for (size_t i = OP_ITEMS; i < n && !reader->failed; i++)
        replica_pack_skip(reader);
    op.tombstone = !live;
    op.entry = live ? entry : last;
    if (n < OP_ITEMS || (live && has_last) || !replica_op_is_sound(&op))
        reader->failed = true;
    if (reader->failed)
        return REPLICA_E_MALFORMED;
    *ret_op = op;
    return 0;
}

int replica_op_compare(const struct replica_op *a, const struct replica_op *b)
{
    struct replica_path parent_a, parent_b, name_a, name_b;
    int rv;
    if (a->target != b->target)
        return a->target == REPLICA_TARGET_OBJECT ? -1 : 1;
    if (a->target == REPLICA_TARGET_OBJECT)
        return replica_id_compare(&a->object, &b->object);
    replica_path_split(a->path, &parent_a, &name_a);
    replica_path_split(b->path, &parent_b, &name_b);
    rv = replica_bytes_compare(parent_a.text, parent_a.size, parent_b.text, parent_b.size);
    return rv != 0 ? rv : replica_bytes_compare(name_a.text, name_a.size, name_b.text, name_b.size);
}

int replica_ops_each(const uint8_t *ops, size_t n, int (*visit)(void *context, const struct replica_op *op),
                     void *context)
{
    struct replica_pack_reader reader;
    struct replica_op op, before;
    bool first = true;
    replica_pack_reader_init(&reader, ops, n);
    while (reader.offset < reader.size) {
        int rv = replica_op_read(&reader, &op);
        if (rv == 0 && !first && replica_op_compare(&before, &op) >= 0)
            rv = REPLICA_E_MALFORMED;
        if (rv == 0)
            rv = visit(context, &op);
        if (rv != 0)
            return rv;
        before = op;
        first = false;
    }
    return 0;
}

bool replica_ops_meet(const uint8_t *a, size_t a_n, const uint8_t *b, size_t b_n)
{
    struct replica_pack_reader one, other;
    struct replica_op op, other_op;
    int order = 0;
    replica_pack_reader_init(&one, a, a_n);
    replica_pack_reader_init(&other, b, b_n);
    if (replica_op_read(&one, &op) != 0 || replica_op_read(&other, &other_op) != 0)
        return false;
    while ((order = replica_op_compare(&op, &other_op)) != 0)
        if (order < 0 ? replica_op_read(&one, &op) != 0 : replica_op_read(&other, &other_op) != 0)
            return false; /* the list ends */
    return true;
}
