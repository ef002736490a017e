/* Entry: array [kind, mode, uid, gid, mtime_ns, xattrs (bin), body …]; the body depends on the kind. Later
 * fields go behind. In a view, the body may be followed by the mark of an unfinished file, and by a trace. */
#include "metadata/entry.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <string.h>

/* The type of the item tells the kind of the blob. */
static void code_blob(struct replica_codec *c, struct replica_blob *blob)
{
    if (replica_codec_is_decoding(c)) {
        const enum replica_pack_type type = replica_pack_peek(c->reader);
        blob->kind = type == REPLICA_PACK_BIN     ? REPLICA_BLOB_INLINE
                     : type == REPLICA_PACK_ARRAY ? REPLICA_BLOB_CONTENT
                                                  : REPLICA_BLOB_DRAFT;
    }
    if (blob->kind == REPLICA_BLOB_INLINE) {
        replica_codec_bin(c, &blob->data, &blob->size, REPLICA_INLINE_MAX);
    } else if (blob->kind == REPLICA_BLOB_CONTENT) {
        replica_codec_begin(c);
        replica_codec_content_id(c, &blob->content);
        replica_codec_end_exact(c);
    } else {
        replica_codec_uint(c, &blob->draft, UINT64_MAX);
    }
}

static void code_body(struct replica_codec *c, struct replica_entry *entry)
{
    if (entry->kind == REPLICA_KIND_FILE) {
        replica_codec_uint(c, &entry->size, REPLICA_CONTENT_SIZE_MAX);
        code_blob(c, &entry->blob);
    } else if (entry->kind == REPLICA_KIND_SYMLINK) {
        replica_codec_str(c, &entry->target, &entry->target_size, REPLICA_SYMLINK_MAX);
    } else if (entry->kind == REPLICA_KIND_LINK) {
        replica_codec_id(c, &entry->object);
    } else if (entry->kind == REPLICA_KIND_CHARACTER_DEVICE || entry->kind == REPLICA_KIND_BLOCK_DEVICE) {
        replica_codec_uint(c, &entry->major, UINT32_MAX);
        replica_codec_uint(c, &entry->minor, UINT32_MAX);
    }
}

/* Each item narrows the one before it, so that a release which knows fewer of them still protects the file. */
static void code_mark(struct replica_codec *c, const struct replica_entry *entry, struct entry_mark *mark)
{
    const bool is_draft = entry->blob.kind == REPLICA_BLOB_DRAFT;
    const bool has_trace = entry_trace_is_set(&mark->trace);

    mark->is_unfinished = mark->is_abandoned || (mark->is_unfinished && is_draft);
    mark->is_torn_or_passed = mark->is_torn_or_passed && mark->is_unfinished;
    if (replica_codec_has_more(c, mark->is_unfinished || has_trace))
        replica_codec_bool(c, &mark->is_unfinished);
    if (replica_codec_has_more(c, mark->is_abandoned || mark->is_torn_or_passed || has_trace))
        replica_codec_bool(c, &mark->is_abandoned);
    if (replica_codec_has_more(c, mark->is_torn_or_passed || has_trace))
        replica_codec_bool(c, &mark->is_torn_or_passed);
}

static void code_intent(struct replica_codec *c, struct entry_intent *intent)
{
    replica_codec_uint(c, &intent->kind, ENTRY_MOVE);
    replica_codec_uint(c, &intent->written_ms, UINT64_MAX);
    replica_codec_bool(c, &intent->is_own);
    replica_codec_bool(c, &intent->follows_commit);
}

static void code_trace(struct replica_codec *c, struct entry_trace *trace)
{
    if (!replica_codec_has_more(c, entry_trace_is_set(trace)))
        return;

    replica_codec_bool(c, &trace->is_appended);
    replica_codec_uint(c, &trace->since, UINT64_MAX);
    replica_codec_uint(c, &trace->order, UINT64_MAX);
    if (!replica_codec_has_more(c, trace->from.size > 0 || entry_intent_is_set(&trace->intent)))
        return;

    replica_codec_str(c, &trace->from.text, &trace->from.size, REPLICA_PATH_MAX);
    replica_codec_bool(c, &trace->is_carried);
    replica_codec_bool(c, &trace->is_copy);
    if (replica_codec_is_decoding(c))
        replica_codec_require(c, replica_path_is_canonical(trace->from.text, trace->from.size));
    if (!replica_codec_has_more(c, entry_intent_is_set(&trace->intent)))
        return;

    code_intent(c, &trace->intent);
    if (!replica_codec_has_more(c, entry_intent_continues(&trace->intent) && trace->seen.file.kind != 0))
        return;

    replica_codec_id(c, &trace->seen.commit);
    replica_entry_code(c, &trace->seen.file);
}

/* mark: NULL outside of a view. */
static void code_entry(struct replica_codec *c, struct replica_entry *entry, struct entry_mark *mark)
{
    if (replica_codec_is_decoding(c))
        *entry = (struct replica_entry){0};
    else
        assert(entry->kind != 0);
    replica_codec_begin(c);
    replica_codec_uint(c, &entry->kind, REPLICA_KIND_LINK);
    replica_codec_uint(c, &entry->mode, 07777);
    replica_codec_uint(c, &entry->uid, UINT32_MAX);
    replica_codec_uint(c, &entry->gid, UINT32_MAX);
    replica_codec_int(c, &entry->mtime_ns);
    replica_codec_bin(c, &entry->xattrs, &entry->xattrs_size, REPLICA_XATTRS_SIZE_MAX);
    code_body(c, entry);
    if (mark != NULL && entry->kind == REPLICA_KIND_FILE)
        code_mark(c, entry, mark);
    if (mark != NULL)
        code_trace(c, &mark->trace);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c) && replica_codec_require(c, replica_entry_check(entry) == 0) &&
        entry->xattrs_size == 0)
        entry->xattrs = NULL;
}

void replica_entry_code(struct replica_codec *c, struct replica_entry *entry)
{
    code_entry(c, entry, NULL);
}

void entry_code_with_mark(struct replica_codec *c, struct replica_entry *entry, struct entry_mark *mark)
{
    if (replica_codec_has_value(c, !replica_codec_is_decoding(c) && entry->kind != 0))
        code_entry(c, entry, mark);
    else if (replica_codec_is_decoding(c))
        *entry = (struct replica_entry){0};
}

void replica_entry_code_optional(struct replica_codec *c, struct replica_entry *entry)
{
    entry_code_with_mark(c, entry, NULL);
}

void replica_entry_pack(struct replica_buffer *out, const struct replica_entry *entry)
{
    REPLICA_ENCODE(out, replica_entry_code, entry);
}

int replica_entry_read(struct replica_pack_reader *reader, struct replica_entry *ret_entry)
{
    struct replica_entry entry;
    const int rv = REPLICA_READ(reader, replica_entry_code, &entry);
    if (rv == 0)
        *ret_entry = entry;
    return rv;
}

static int count_xattr(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    size_t *count = context;
    (void)value;
    (*count)++;
    if (name_n == 0 || name_n > REPLICA_XATTR_NAME_MAX || memchr(name, '\0', name_n) != NULL)
        return REPLICA_E_INVALID;
    return n > REPLICA_XATTR_VALUE_MAX || *count > REPLICA_XATTRS_MAX ? REPLICA_E_TOOBIG : 0;
}

static int check_blob(const struct replica_entry *entry)
{
    if (entry->size > REPLICA_CONTENT_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    if (entry->blob.kind == REPLICA_BLOB_INLINE &&
        (entry->blob.size != entry->size || entry->size > REPLICA_INLINE_MAX))
        return REPLICA_E_INVALID;
    if (entry->blob.kind == REPLICA_BLOB_CONTENT && entry->blob.content.length != entry->size)
        return REPLICA_E_INVALID;
    return 0;
}

int replica_entry_check(const struct replica_entry *entry)
{
    size_t xattrs = 0;
    int rv;
    if (entry->kind < REPLICA_KIND_FILE || entry->kind > REPLICA_KIND_LINK || entry->mode > 07777)
        return REPLICA_E_INVALID;
    if (entry->xattrs_size > REPLICA_XATTRS_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    rv = replica_entry_each_xattr(entry, count_xattr, &xattrs);
    if (rv != 0)
        return rv == REPLICA_E_MALFORMED ? REPLICA_E_INVALID : rv;
    if (entry->kind == REPLICA_KIND_SYMLINK &&
        (entry->target == NULL || entry->target_size == 0 || entry->target_size > REPLICA_SYMLINK_MAX ||
         memchr(entry->target, '\0', entry->target_size)))
        return REPLICA_E_INVALID;
    return entry->kind == REPLICA_KIND_FILE ? check_blob(entry) : 0;
}

int replica_entry_each_xattr(const struct replica_entry *entry,
                             int (*visit)(void *context, const char *name, size_t name_n,
                                          const uint8_t *value, size_t n),
                             void *context)
{
    struct replica_pack_reader reader;
    size_t n;
    if (entry->xattrs_size == 0)
        return 0;
    replica_pack_reader_init(&reader, entry->xattrs, entry->xattrs_size);
    replica_pack_read_array(&reader, 2 * REPLICA_XATTRS_MAX, &n);
    if (n % 2 != 0)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < n / 2; i++) {
        const char *name;
        const uint8_t *value;
        size_t name_n, value_n;
        int rv;
        replica_pack_read_str(&reader, REPLICA_XATTR_NAME_MAX, &name, &name_n);
        if (replica_pack_read_bin(&reader, REPLICA_XATTR_VALUE_MAX, &value, &value_n) != 0)
            return REPLICA_E_MALFORMED;
        rv = visit(context, name, name_n, value, value_n);
        if (rv != 0)
            return rv;
    }
    return replica_pack_reader_finish(&reader);
}

bool replica_entry_equal(const struct replica_entry *a, const struct replica_entry *b)
{
    struct replica_buffer left, right;
    bool equal;
    replica_buffer_init(&left);
    replica_buffer_init(&right);
    replica_entry_pack(&left, a);
    replica_entry_pack(&right, b);
    equal = !left.failed && !right.failed && left.size == right.size &&
            memcmp(left.data, right.data, left.size) == 0;
    replica_buffer_close(&left);
    replica_buffer_close(&right);
    return equal;
}
