#include "replica/op_list.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

void replica_op_list_close(struct replica_op_list *list)
{
    replica_buffer_close(&list->bytes);
    replica_buffer_close(&list->contents);
    *list = (struct replica_op_list){.op_count = 0};
}

static void add_file(struct replica_op_list *list, const struct replica_entry *file)
{
    uint8_t content[REPLICA_CONTENT_ID_SIZE];
    list->byte_count += file->size;
    if (file->blob.kind != REPLICA_BLOB_CONTENT || replica_id_is_zero(&list->origin))
        return;
    replica_content_id_encode(&file->blob.content, content);
    replica_buffer_append(&list->contents, content, sizeof content);
}

int replica_op_list_add(struct replica_op_list *list, const struct replica_op *op)
{
    if (!replica_op_is_sound(op))
        return REPLICA_E_INVALID;
    replica_op_pack(&list->bytes, op);
    list->op_count++;
    if (!op->tombstone && op->entry.kind == REPLICA_KIND_FILE)
        add_file(list, &op->entry);
    if (list->bytes.failed || list->contents.failed)
        return REPLICA_E_NOMEM;
    return list->bytes.size > REPLICA_OPS_SIZE_MAX ? REPLICA_E_TOOBIG : 0;
}

static int compare_contents(const void *a, const void *b)
{
    return memcmp(a, b, REPLICA_CONTENT_ID_SIZE);
}

bool replica_op_list_references(const struct replica_buffer *contents,
                                const struct replica_content_id *content)
{
    uint8_t key[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(content, key);
    return contents->size > 0 &&
           bsearch(key, contents->data, contents->size / sizeof key, sizeof key, compare_contents) != NULL;
}

/* A packed op and its sort key. An object has no parent, and its id is its name. */
struct span {
    const uint8_t *data;
    size_t size;
    struct replica_path parent, name;
};

/* The order of replica_op_compare, without splitting the paths for every comparison. */
static int compare_spans(const void *left, const void *right)
{
    const struct span *a = left, *b = right;
    int order = (a->parent.text != NULL) - (b->parent.text != NULL);
    if (order == 0)
        order = replica_bytes_compare(a->parent.text, a->parent.size, b->parent.text, b->parent.size);
    return order != 0 ? order : replica_bytes_compare(a->name.text, a->name.size, b->name.text, b->name.size);
}

static struct span read_span(struct replica_pack_reader *reader)
{
    struct span span = {.data = reader->data + reader->offset};
    struct replica_path path;
    const uint8_t *object;
    uint64_t target;
    size_t items;
    replica_pack_read_array(reader, SIZE_MAX, &items);
    replica_pack_read_uint(reader, REPLICA_TARGET_OBJECT, &target);
    if (target == REPLICA_TARGET_OBJECT) {
        replica_pack_read_bin(reader, REPLICA_ID_SIZE, &object, &span.name.size);
        span.name.text = (const char *)object;
    } else {
        replica_pack_read_str(reader, REPLICA_PATH_MAX, &path.text, &path.size);
        replica_path_split(path, &span.parent, &span.name);
        span.parent.text = path.text;
    }
    for (size_t i = 2; i < items; i++)
        replica_pack_skip(reader);
    assert(!reader->failed); /* replica_op_list_add packed it */
    span.size = (size_t)(reader->data + reader->offset - span.data);
    return span;
}

static bool is_same_directory(const struct span *a, const struct span *b)
{
    struct replica_pack_reader reader;
    struct replica_op op;
    replica_pack_reader_init(&reader, a->data, a->size);
    return replica_bytes_compare(a->data, a->size, b->data, b->size) == 0 &&
           replica_op_read(&reader, &op) == 0 && op.entry.kind == REPLICA_KIND_DIRECTORY;
}

static int sort_spans(struct replica_op_list *list, struct span *spans)
{
    struct replica_buffer sorted;
    size_t n = 1;
    qsort(spans, list->op_count, sizeof *spans, compare_spans);
    for (size_t i = 1; i < list->op_count; i++) {
        if (compare_spans(&spans[n - 1], &spans[i]) != 0)
            spans[n++] = spans[i];
        else if (!is_same_directory(&spans[n - 1], &spans[i]))
            return REPLICA_E_EXISTS;
    }
    replica_buffer_init(&sorted);
    if (replica_buffer_reserve(&sorted, list->bytes.size) == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < n; i++)
        replica_buffer_append(&sorted, spans[i].data, spans[i].size);
    replica_buffer_close(&list->bytes);
    list->bytes = sorted;
    list->op_count = n;
    return 0;
}

int replica_op_list_finish(struct replica_op_list *list)
{
    struct replica_pack_reader reader;
    struct span *spans;
    bool is_sorted = true;
    int rv;
    if (list->op_count == 0)
        return 0;
    if (list->contents.size > 0)
        qsort(list->contents.data, list->contents.size / REPLICA_CONTENT_ID_SIZE, REPLICA_CONTENT_ID_SIZE,
              compare_contents);
    spans = list->bytes.failed ? NULL : calloc(list->op_count, sizeof *spans);
    if (spans == NULL)
        return REPLICA_E_NOMEM;
    replica_pack_reader_init(&reader, list->bytes.data, list->bytes.size);
    for (size_t i = 0; i < list->op_count; i++) {
        spans[i] = read_span(&reader);
        is_sorted = is_sorted && (i == 0 || compare_spans(&spans[i - 1], &spans[i]) < 0);
    }
    rv = is_sorted ? 0 : sort_spans(list, spans);
    free(spans);
    return rv;
}
