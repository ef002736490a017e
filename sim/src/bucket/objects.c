/* The objects of the simulated bucket. */
#include "bucket/inside.h"

#include "replica/array.h"
#include "world/inside.h"

#include <stdlib.h>

/* Bodies */

struct body *objects_body_new(struct replica_buffer *bytes, const struct replica_extent *extents, size_t n)
{
    struct body *body = calloc(1, sizeof *body);
    if (body == NULL || bytes->failed)
        abort();
    *body = (struct body){.references = 1, .size = bytes->size, .bytes = *bytes, .extents_n = n};
    replica_buffer_init(bytes);
    replica_merkle_hash_bytes(body->bytes.data, body->bytes.size, &body->hash);
    if (n == 0)
        return body;
    body->extents = calloc(n, sizeof *extents);
    if (body->extents == NULL)
        abort();
    memcpy(body->extents, extents, n * sizeof *extents);
    return body;
}

struct body *objects_body_share(struct body *body)
{
    if (body != NULL)
        body->references++;
    return body;
}

void objects_body_release(struct body **body)
{
    if (*body != NULL && --(*body)->references == 0) {
        replica_buffer_close(&(*body)->bytes);
        free((*body)->extents);
        free(*body);
    }
    *body = NULL;
}

int objects_append_pieces(struct replica_contents *contents, const struct replica_extent *extents, size_t n,
                          struct replica_buffer *out)
{
    struct replica_buffer bytes;
    int rv = 0;
    replica_buffer_init(&bytes);
    for (const struct replica_extent *extent = extents; extent < extents + n; extent++)
        for (uint32_t i = 0; i < extent->count && !extent->is_hole && rv == 0; i++) {
            const struct replica_piece piece =
                replica_extent_piece(extent->content.length, extent->first + i);
            rv = replica_contents_read_piece(contents, &extent->content, piece, &bytes);
            const size_t skipped = replica_extent_prefix_size(&extent->prefix);
            if (rv == 0)
                rv = replica_buffer_append(out, bytes.data + skipped, bytes.size - skipped);
        }
    replica_buffer_close(&bytes);
    return rv;
}

/* The read is the bucket's, so it is exempt from the faults injected into the node's disk. */
static int peek_extent(const struct disk *disk, const struct replica_extent *extent,
                       struct replica_buffer *out)
{
    replica_disk_memory_suspend_fault(disk->files, true);
    int rv = objects_append_pieces(disk->contents, extent, 1, out);
    replica_disk_memory_suspend_fault(disk->files, false);
    return rv;
}

static bool borrow_extent(const struct world_bucket *bucket, const struct replica_extent *extent,
                          struct replica_buffer *out)
{
    const size_t size = out->size;
    for (size_t i = 0; i < bucket->worlds_n; i++)
        for (size_t at = 0; at < bucket->worlds[i]->options.nodes; at++) {
            const struct disk *disk = &bucket->worlds[i]->nodes[at].disk;
            if (disk->contents != NULL && peek_extent(disk, extent, out) == 0)
                return true;
            out->size = size;
        }
    return false;
}

void objects_read(struct world_bucket *bucket, const struct body *body, uint64_t offset, uint64_t size,
                  struct replica_buffer *out)
{
    struct replica_buffer whole;
    assert(offset + size <= body->size);
    if (size == 0)
        return;
    if (offset + size <= body->bytes.size) {
        replica_buffer_append(out, body->bytes.data + offset, size);
        return;
    }
    replica_buffer_init(&whole);
    replica_buffer_append(&whole, body->bytes.data, body->bytes.size);
    for (size_t i = 0; i < body->extents_n && borrow_extent(bucket, &body->extents[i], &whole); i++)
        ;
    assert(bucket->worlds_n > 0);
    if (whole.size == body->size)
        replica_buffer_append(out, whole.data + offset, size);
    else
        world_fail(bucket->worlds[0], "the bucket keeps no data, and no node has the data of an object");
    replica_buffer_close(&whole);
}

/* The table */

static int compare_object(const void *path, const void *object)
{
    return strcmp(path, ((const struct object *)object)->public.path);
}

size_t objects_seek(const struct world_bucket *bucket, const char *path)
{
    return replica_array_lower_bound(bucket->objects, bucket->objects_n, sizeof *bucket->objects, path,
                                     compare_object);
}

bool objects_has_prefix(const struct world_bucket *bucket, size_t index, const char *prefix)
{
    return index < bucket->objects_n &&
           strncmp(bucket->objects[index].public.path, prefix, strlen(prefix)) == 0;
}

struct object *objects_find(const struct world_bucket *bucket, const char *path)
{
    const size_t at = objects_seek(bucket, path);
    return at < bucket->objects_n && strcmp(bucket->objects[at].public.path, path) == 0 ? &bucket->objects[at]
                                                                                        : NULL;
}

static struct object *insert(struct world_bucket *bucket, const char *path)
{
    const size_t at = objects_seek(bucket, path);
    const struct object object = {.public.path = strdup(path)};
    if (object.public.path == NULL ||
        replica_array_insert(&bucket->objects, &bucket->objects_n, &bucket->objects_capacity, sizeof object,
                             at, &object) != 0)
        abort();
    return &bucket->objects[at];
}

void objects_put(struct world_bucket *bucket, const char *path, struct body *body)
{
    struct body *shared = objects_body_share(body);
    struct object *object = objects_find(bucket, path);
    if (object == NULL)
        object = insert(bucket, path);
    objects_body_release(&object->body);
    object->body = shared;
    object->is_late = false;
    object->left_ms = 0;
    object->public.size = shared->size;
    object->public.modified_ms = clock_wall(&(struct clock){0}, bucket->now_ms);
}

bool objects_remove(struct world_bucket *bucket, const char *path)
{
    struct object *object = objects_find(bucket, path);
    if (object == NULL)
        return false;
    free(object->public.path);
    objects_body_release(&object->body);
    replica_array_remove(bucket->objects, &bucket->objects_n, sizeof *object,
                         (size_t)(object - bucket->objects));
    return true;
}
