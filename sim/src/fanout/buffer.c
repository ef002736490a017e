/* The write-behind buffer in front of a slow disk (replica/contents_buffer.h). The shipped swarm decides what enters it. */
#include "fanout/inside.h"

/* As in replica/src/data/store. */
#define DIRTY_NS      ((uint64_t)250 * NS_PER_MS) /* The page cache takes so much of the disk's work. */
#define BOTTLENECK_NS ((uint64_t)500 * NS_PER_MS)

struct buffered {
    struct replica_link queued, consumed;
    struct store_file *file;
};

static struct replica_buffer_status get_status(struct replica_contents *contents)
{
    const struct store *store = (void *)contents;
    const struct fan *fan = store->fan;
    return (struct replica_buffer_status){
        .is_bottleneck = store->queued.n > 0 && fan->now_ns >= store->behind_since_ns + BOTTLENECK_NS,
        .limit = fan->options->buffer,
        .bytes = store->queued.n * REPLICA_CHUNK_SIZE,
        .consumed = store->consumed.n * REPLICA_CHUNK_SIZE,
        .awaited = fan->options->warm ? store->queued.n * REPLICA_CHUNK_SIZE : 0,
        .disk_rate = fan->options->disk_write};
}

static void set_mode(struct replica_contents *contents, const struct replica_content_id *id,
                     enum replica_write_mode mode)
{
    const struct store *store = (void *)contents;
    struct store_file *file = &store->files[store_file_number(id)];
    if (mode != REPLICA_WRITE_THROUGH && file->chunks > 1 && file->buffered == NULL)
        file->buffered = fanout_run_calloc(file->chunks, sizeof *file->buffered);
}

static uint64_t visit(struct replica_contents *contents, const struct replica_content_id *id,
                      struct replica_range range, bool consumes)
{
    struct store *store = (void *)contents;
    const struct store_file *file = &store->files[store_file_number(id)];
    uint64_t bytes = 0;
    for (uint32_t i = range.first; file->buffered_n > 0 && i < file->chunks && i - range.first < range.count;
         i++) {
        struct buffered *chunk = &file->buffered[i];
        if (!replica_list_is_linked(&chunk->queued))
            continue;
        bytes += REPLICA_CHUNK_SIZE;
        if (consumes && !store->fan->options->warm && !replica_list_is_linked(&chunk->consumed))
            replica_list_append(&store->consumed, &chunk->consumed);
    }
    return bytes;
}

const struct replica_buffer_ops buffer_ops = {.status = get_status, .set_mode = set_mode, .visit = visit};

bool buffer_has_room(const struct store *store, const struct segment *segment)
{
    return store->fan->options->disk_write > 0 && segment->piece.kind == REPLICA_PIECE_CHUNK &&
           store->files[segment->file].buffered != NULL &&
           store->queued.n * REPLICA_CHUNK_SIZE < store->fan->options->buffer;
}

static void remove_chunk(struct store *store, struct buffered *chunk)
{
    replica_list_remove(&store->queued, &chunk->queued);
    replica_list_remove(&store->consumed, &chunk->consumed);
    chunk->file->buffered_n--;
}

void buffer_add(struct fan *fan, uint32_t node, const struct segment *segment)
{
    struct store *store = &fan->nodes[node].store;
    struct buffered *chunk = &store->files[segment->file].buffered[segment->piece.index];
    chunk->file = &store->files[segment->file];
    chunk->file->buffered_n++;
    replica_list_append(&store->queued, &chunk->queued);
    if (store->queued.n == 1) {
        store->behind_since_ns = fan->now_ns;
        buffer_drain(fan, node);
    }
}

void buffer_drain(struct fan *fan, uint32_t node)
{
    struct store *store = &fan->nodes[node].store;
    struct lane *disk = &fan->nodes[node].machine->disk_write;
    while (store->queued.n > 0 && disk->free_ns <= fan->now_ns + DIRTY_NS) {
        struct buffered *chunk = REPLICA_ITEM(store->queued.first, struct buffered, queued);
        lane_pass(disk, fan->now_ns, REPLICA_CHUNK_SIZE);
        remove_chunk(store, chunk);
        if (store->behind_since_ns < fan->now_ns)
            happenings_push(&fan->queue, &(struct happening){.kind = HAPPENING_STORED,
                                                             .at_ns = fan->now_ns,
                                                             .node = node,
                                                             .file = store_file_number(&chunk->file->id)});
    }
    if (store->queued.n > 0)
        happenings_push(
            &fan->queue,
            &(struct happening){.kind = HAPPENING_DISK, .at_ns = disk->free_ns - DIRTY_NS, .node = node});
}

void buffer_drop_consumed(struct fan *fan, uint32_t node)
{
    struct store *store = &fan->nodes[node].store;
    while (store->consumed.n * REPLICA_CHUNK_SIZE > fan->options->buffer / 2) {
        struct buffered *chunk = REPLICA_ITEM(store->consumed.first, struct buffered, consumed);
        const uint32_t index = (uint32_t)(chunk - chunk->file->buffered);
        remove_chunk(store, chunk);
        store_drop(chunk->file, index);
        gossip_swarm_note_evicted(fan->nodes[node].swarm, &chunk->file->id, (struct replica_range){index, 1});
    }
}
