/* What a replacing image does beyond a merging one (image.c), and what follows from it for later commits. */
#include "replica/rewind.h"

#include "replica/error.h"
#include "versions/image/image.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define RECORDS_MAX 300 /* visited in one step */

const struct replica_stamp REWIND_STAMP = {.hlc = 1};

bool replica_rewind_can_begin(const struct replica_volume *volume)
{
    return volume->image_seq == 0 && !volume->job.active && !volume->state.map_lost;
}

/* The records `k` and `m` lie next to each other. progress->last is free until the first part, and holds the
 * position. */
int replica_rewind_forget_ids(struct replica_volume *volume, struct replica_image_progress *progress,
                              size_t *reads, struct replica_kv_batch *log)
{
    static const struct replica_id none;
    struct replica_log_key first = replica_log_key_commit(&volume->state.id, &none);
    size_t left = RECORDS_MAX;
    assert(volume->image_seq != 0);
    if (progress->last_n > 0)
        memcpy(first.bytes, progress->last, first.size);
    struct replica_scan scan = MAP_SCAN_FROM(volume->log, first, first.size - REPLICA_ID_SIZE - 1, 1);
    for (; left > 0 && replica_scan_next(&scan) && scan.key_n == first.size &&
           (scan.rest[0] == 'k' || scan.rest[0] == 'm');
         left--) {
        replica_kv_batch_delete(log, scan.key, scan.key_n);
        memcpy(progress->last, scan.key, scan.key_n);
    }
    progress->last_n = left == 0 ? first.size : 0;
    *reads += RECORDS_MAX - left;
    return replica_scan_end(&scan) == 0 && left == 0 ? REPLICA_E_AGAIN : scan.rv;
}

int rewind_keep_content(struct replica_volume *volume, const struct replica_id *rescue,
                        const struct replica_op *op, uint64_t seq, struct replica_kv_batch *log)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct replica_version here;
    int rv;
    replica_version_init(&here);
    rv = replica_map_get(&volume->map, &name, seq - 1, &here);
    if (rv == 0 && here.entry.kind == REPLICA_KIND_FILE && here.entry.blob.kind == REPLICA_BLOB_CONTENT &&
        (op->tombstone || !map_apply_keeps_bytes(&here.entry, &op->entry)))
        replica_volume_need(volume, rescue, &here.entry.blob.content, log);
    replica_version_close(&here);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

struct going_back {
    struct replica_volume *volume;
    const struct replica_id *rescue;
    uint64_t seq;
    size_t *reads;
    struct replica_kv_batch *log;
};

static int keep_replaced(void *context, const struct replica_op *op)
{
    const struct going_back *back = context;
    ++*back->reads;
    return rewind_keep_content(back->volume, back->rescue, op, back->seq, back->log);
}

/* Errors: NOTFOUND, the image does not know the commit at that place. */
static int go_back_over(struct going_back *back)
{
    struct replica_buffer record, ops;
    struct volume_known known;
    struct replica_delta delta;
    struct replica_dot dot;
    const uint8_t *list;
    size_t n;
    int rv = replica_volume_at(back->volume, back->seq, &dot);
    replica_buffer_init(&record);
    replica_buffer_init(&ops);
    if (rv == 0)
        rv = replica_volume_read(back->volume, &dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta) == 0 ? 0 : REPLICA_E_CORRUPT;
    if (rv == 0)
        rv = volume_ids_read(back->volume, &delta.commit, &known);
    if (rv == 0 && replica_delta_ops(&delta, back->volume->contents, &ops, &list, &n) == 0)
        rv = replica_ops_each(list, n, keep_replaced, back);
    *back->reads += 3;
    replica_buffer_close(&record);
    replica_buffer_close(&ops);
    return rv == REPLICA_E_MALFORMED ? 0 : rv; /* an unsound list was applied only up to its fault */
}

int replica_rewind_find_last_own(struct replica_volume *volume, const struct replica_id *rescue,
                                 uint64_t *seq, size_t *reads, struct replica_kv_batch *log)
{
    const struct replica_volume_state *state = &volume->state;
    const size_t reads_max = *reads + RECORDS_MAX;
    for (; *seq > state->base_seq && *seq >= state->swept_seq; --*seq) {
        struct going_back back = {
            .volume = volume, .rescue = rescue, .seq = *seq, .reads = reads, .log = log};
        const int rv = *reads >= reads_max ? REPLICA_E_AGAIN : go_back_over(&back);
        if (rv != 0)
            return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }
    *seq = state->applied_seq;
    return 0;
}

void rewind_adopt(struct replica_volume *volume, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    const struct replica_log_key key = replica_log_key_rewound(&state->id);
    replica_vector_clear(&state->stored);
    replica_vector_clear(&state->held);
    replica_vector_clear(&state->committed);
    replica_vector_clear(&state->applied);
    replica_vector_clear(&state->floor_vector);
    replica_vector_clear(&volume->durable);
    memset(&volume->ended, 0, sizeof volume->ended);
    state->floor = state->swept_floor = state->last_commit_ms = 0;
    state->rewound = true;
    replica_kv_batch_put(log, key.bytes, key.size, "", 0);
}

/* Commits of views with an older snapshot */

struct missing {
    const struct replica_map *map;
    struct replica_buffer *ops; /* unsorted, with repetitions */
    struct replica_path parent; /* of the previous op */
};

/* Errors: NOTFOUND, the rewind has not removed this target. */
static int add_if_removed(struct missing *missing, const struct replica_target_name *name)
{
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(missing->map, name, MAP_NOW, &version);
    if (rv == 0 && (version.entry.kind == 0 || replica_stamp_compare(&version.stamp, &REWIND_STAMP) != 0))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        replica_op_pack(missing->ops, &(struct replica_op){.target = name->target,
                                                           .path = name->path,
                                                           .object = name->object,
                                                           .entry = version.entry});
    replica_version_close(&version);
    return rv;
}

static int find_missing(void *context, const struct replica_op *op)
{
    struct missing *missing = context;
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    struct replica_path last;
    int rv = 0;
    if (op->tombstone || op->target != REPLICA_TARGET_PATH || op->path.size == 0)
        return 0;
    if (op->entry.kind == REPLICA_KIND_LINK)
        rv = add_if_removed(missing, &(struct replica_target_name){.target = REPLICA_TARGET_OBJECT,
                                                                   .object = op->entry.object});
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    replica_path_split(op->path, &name.path, &last);
    if (replica_bytes_compare(name.path.text, name.path.size, missing->parent.text, missing->parent.size) ==
        0)
        return 0;
    missing->parent = name.path;
    for (rv = 0; name.path.size > 0 && (rv = add_if_removed(missing, &name)) == 0;)
        replica_path_split(name.path, &name.path, &last);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_rewind_complete_ops(const struct replica_volume *volume,
                                struct replica_rewind_completion *completion, struct replica_buffer *ops,
                                uint64_t *op_count)
{
    struct missing missing = {.map = &volume->map, .ops = &completion->missing, .parent = {"", 0}};
    struct replica_pack_reader reader;
    struct replica_op op;
    int rv = 0;
    if (!volume->state.rewound)
        return 0;
    replica_pack_reader_init(&reader, ops->data + completion->offset, ops->size - completion->offset);
    for (size_t i = 0; rv == 0 && i < RECORDS_MAX && reader.offset < reader.size; i++)
        rv = replica_op_read(&reader, &op) == 0 ? find_missing(&missing, &op) : REPLICA_E_CORRUPT;
    if (rv != 0 || completion->missing.failed)
        return rv != 0 ? rv : REPLICA_E_NOMEM;
    completion->offset += reader.offset;
    return completion->offset < ops->size ? REPLICA_E_AGAIN
                                          : replica_ops_insert(&completion->missing, ops, op_count);
}

void replica_rewind_completion_close(struct replica_rewind_completion *completion)
{
    replica_buffer_close(&completion->missing);
    completion->offset = 0;
}
