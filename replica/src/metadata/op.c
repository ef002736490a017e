/* One change of a commit, and lists of them.
 *
 * Op: array [target, path or object, base, entry or nil, last directory entry or nil, extends?, writes?,
 * brings data?, has uploaded it?, times?, age?]. */
#include "replica/delta.h"

#include "replica/array.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define OP_FIELDS_MAX 32 /* All releases must refuse the same ops. */

/* Any other item is skipped, as older releases skip these. */
static bool has_item(const struct replica_codec *c, bool is_written, enum replica_pack_type type)
{
    return replica_codec_has_more(c, is_written) &&
           (!replica_codec_is_decoding(c) || replica_pack_peek(c->reader) == type);
}

/* A supply consists of flags because no flag can be malformed: an older release accepts any item here. */
static void code_supply(struct replica_codec *c, enum replica_supply *supply)
{
    bool brings = *supply >= REPLICA_SUPPLY_UPLOADED;
    bool has_uploaded = *supply == REPLICA_SUPPLY_UPLOADED;

    if (!has_item(c, *supply != REPLICA_SUPPLY_UNSAID, REPLICA_PACK_BOOL))
        return;
    replica_codec_bool(c, &brings);
    if (has_item(c, has_uploaded, REPLICA_PACK_BOOL))
        replica_codec_bool(c, &has_uploaded);
    if (!replica_codec_is_decoding(c))
        return;

    if (!brings)
        *supply = REPLICA_SUPPLY_NONE;
    else if (has_uploaded)
        *supply = REPLICA_SUPPLY_UPLOADED;
    else
        *supply = REPLICA_SUPPLY_SENT;
}

/* A negative age counts as none, because an older release accepts any item here. */
static void code_age(struct replica_codec *c, uint64_t *age_ms)
{
    if (!has_item(c, *age_ms > 0, REPLICA_PACK_INT))
        return;

    if (replica_codec_count(c, 1)) {
        struct replica_pack_reader item = *c->reader;
        replica_pack_skip(c->reader);
        (void)replica_pack_read_uint(&item, UINT64_MAX, age_ms);
    } else {
        replica_pack_uint(c->out, *age_ms);
    }
}

static void code_optional_items(struct replica_codec *c, struct replica_op *op)
{
    const bool needs_writes = op->writes_size > 0 || op->supply != REPLICA_SUPPLY_UNSAID;

    if (!has_item(c, op->extends || needs_writes, REPLICA_PACK_BOOL))
        return;
    replica_codec_bool(c, &op->extends);

    if (!has_item(c, needs_writes, REPLICA_PACK_BIN))
        return;
    replica_codec_bin(c, &op->writes, &op->writes_size, REPLICA_OPS_SIZE_MAX);
    code_supply(c, &op->supply);
}

/* The mtime is left out if it equals the order, as it does unless a program has set it. */
void replica_op_code_time(struct replica_codec *c, struct replica_directory_time *time)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &time->order, UINT64_MAX);
    if (replica_codec_has_more(c, time->mtime_ns != (int64_t)time->order))
        replica_codec_int(c, &time->mtime_ns);
    else if (replica_codec_is_decoding(c))
        time->mtime_ns = (int64_t)time->order;
    replica_codec_end(c);
}

bool replica_op_is_later_time(struct replica_directory_time one, struct replica_directory_time other)
{
    if (one.order != other.order)
        return one.order > other.order;
    return one.mtime_ns > other.mtime_ns;
}

struct replica_directory_time replica_op_later_time(struct replica_directory_time one,
                                                    struct replica_directory_time other)
{
    return replica_op_is_later_time(other, one) ? other : one;
}

static void code_times(struct replica_codec *c, struct replica_op_times *times)
{
    replica_codec_begin(c);
    replica_op_code_time(c, &times->parent);
    if (replica_codec_has_more(c, times->own.order != 0))
        replica_op_code_time(c, &times->own);
    replica_codec_end(c);
}

/* Older releases accept any array here, so malformed times only count as missing. */
static void code_optional_times(struct replica_codec *c, struct replica_op_times *times)
{
    struct replica_op_times decoded = {.are_given = true};
    const uint8_t *bytes;
    size_t n;

    if (!has_item(c, times->are_given, REPLICA_PACK_ARRAY))
        return;
    if (!replica_codec_is_decoding(c)) {
        code_times(c, times);
        return;
    }

    replica_codec_raw(c, &bytes, &n);
    if (REPLICA_DECODE(bytes, n, code_times, &decoded) == 0)
        *times = decoded;
}

void replica_op_code(struct replica_codec *c, struct replica_op *op)
{
    if (replica_codec_is_decoding(c))
        *op = (struct replica_op){0};
    replica_codec_begin_up_to(c, OP_FIELDS_MAX);
    replica_codec_uint(c, &op->target, REPLICA_TARGET_OBJECT);
    if (op->target == REPLICA_TARGET_OBJECT)
        replica_codec_id(c, &op->object);
    else
        replica_codec_str(c, &op->path.text, &op->path.size, REPLICA_PATH_MAX);
    replica_codec_stamp(c, &op->base);
    if (replica_codec_has_value(c, !op->tombstone))
        replica_entry_code(c, &op->entry);
    else if (replica_codec_is_decoding(c))
        op->tombstone = true;
    if (replica_codec_has_value(c, op->tombstone && op->entry.kind == REPLICA_KIND_DIRECTORY) &&
        replica_codec_require(c, op->tombstone))
        replica_entry_code(c, &op->entry);
    code_optional_items(c, op);
    code_optional_times(c, &op->times);
    code_age(c, &op->age_ms);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c))
        replica_codec_require(c, replica_op_is_sound(op));
}

void replica_op_pack(struct replica_buffer *out, const struct replica_op *op)
{
    REPLICA_ENCODE(out, replica_op_code, op);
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
    const int rv = REPLICA_READ(reader, replica_op_code, &op);
    if (rv == 0)
        *ret_op = op;
    return rv;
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

/* Insertion */

struct merging {
    struct replica_op *added; /* sorted */
    size_t added_n, at;
    struct replica_buffer out;
    uint64_t out_n;
};

static int compare_ops(const void *a, const void *b)
{
    return replica_op_compare(a, b);
}

/* Writes the added ops that sort before op, then op, which overrides an added op of its target. NULL: the
 * rest. */
static int merge_op(void *context, const struct replica_op *op)
{
    struct merging *merging = context;
    for (; merging->at < merging->added_n; merging->at++) {
        const struct replica_op *added = &merging->added[merging->at];
        const int order = op == NULL ? -1 : replica_op_compare(added, op);
        if (order > 0)
            break;
        if (order < 0 && (merging->at == 0 || replica_op_compare(added - 1, added) != 0)) {
            replica_op_pack(&merging->out, added);
            merging->out_n++;
        }
    }
    if (op != NULL) {
        replica_op_pack(&merging->out, op);
        merging->out_n++;
    }
    return merging->out.failed ? REPLICA_E_NOMEM : 0;
}

int replica_ops_insert(const struct replica_buffer *added, struct replica_buffer *ops, uint64_t *op_count)
{
    struct merging merging = {.added = NULL};
    struct replica_pack_reader reader;
    size_t capacity = 0;
    int rv = 0;
    if (added->size == 0)
        return 0;
    replica_buffer_init(&merging.out);
    replica_pack_reader_init(&reader, added->data, added->size);
    do {
        if (replica_grow(&merging.added, merging.added_n, &capacity, sizeof *merging.added) != 0)
            rv = REPLICA_E_NOMEM;
        else if (replica_op_read(&reader, &merging.added[merging.added_n++]) != 0)
            rv = REPLICA_E_CORRUPT;
    } while (rv == 0 && reader.offset < reader.size);
    if (rv == 0) {
        qsort(merging.added, merging.added_n, sizeof *merging.added, compare_ops);
        rv = replica_ops_each(ops->data, ops->size, merge_op, &merging);
    }
    if (rv == 0)
        rv = merge_op(&merging, NULL);
    free(merging.added);
    replica_buffer_close(rv == 0 ? ops : &merging.out);
    if (rv == 0) {
        *ops = merging.out;
        *op_count = merging.out_n;
    }
    return rv;
}
