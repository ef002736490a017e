/* An application that reads the files while they arrive, at the rate of its link. It reads them one after the other, or
 * their tensors in a random order. The swarm gets the events that node/src/fs/files issues for such reads: WANT_RANGE for a
 * missing chunk, and WAS_READ for a batch of chunks that were present.
 * A mount also prefetches for a sequential reader, with a second WANT_RANGE. */
#include "fanout/inside.h"

/* As in node/src/fs/files/file_ahead.c. */
#define AHEAD_CHUNKS    16
#define IN_ORDER_CHUNKS 4
#define REPORT_CHUNKS   16
#define REPORT_MS       10

/* TOKEN_AHEAD is followed by one token per further file. */
enum { TOKEN_MISSING = 1, TOKEN_PRESENT, TOKEN_AHEAD };

struct reader_file {
    uint32_t read_to; /* The chunk after the last one that was read. */
    bool prefetching;
    bool has_jumped;     /* A read that missed was not in order. */
    uint32_t unreported; /* Chunks before read_to that the swarm has not been told of. */
    uint64_t reported_ms;
};

static void shuffle_extents(struct fan *fan, struct reader *reader)
{
    for (uint32_t n = reader->extents_n; n > 1; n--) {
        struct extent *other = &reader->extents[gossip_random_below(&fan->random, n)],
                      last = reader->extents[n - 1];
        reader->extents[n - 1] = *other;
        *other = last;
    }
}

void reader_init(struct fan *fan, uint32_t node)
{
    const struct store *store = &fan->nodes[node].store;
    struct reader *reader = &fan->nodes[node].reader;
    uint32_t length = fan->options->mapped ? FANOUT_TENSOR_CHUNKS : store->chunks;
    reader->files = fanout_run_calloc(store->files_n, sizeof *reader->files);
    reader->extents = fanout_run_calloc(store->chunks / length + store->files_n, sizeof *reader->extents);
    for (uint32_t file = 0; file < store->files_n; file++)
        for (uint32_t first = 0; first < store->files[file].chunks; first += length)
            reader->extents[reader->extents_n++] =
                (struct extent){.file = (uint16_t)file,
                                .first = first,
                                .end = (uint32_t)smaller(first + length, store->files[file].chunks)};
    if (fan->options->mapped)
        shuffle_extents(fan, reader);
    if (fan->result->nodes[node].left) {
        reader->extents_n = 1;
        reader->extents[0].end = reader->extents[0].first + 1;
    }
    reader->cursor = reader->extents[0].first;
}

void reader_close(struct reader *reader)
{
    free(reader->extents);
    free(reader->files);
}

static void tell_swarm(struct fan *fan, uint32_t node, uint16_t file, uint32_t first, uint32_t count,
                       uint64_t token)
{
    happenings_push(&fan->queue, &(struct happening){.kind = token == TOKEN_PRESENT ? HAPPENING_WAS_READ
                                                                                    : HAPPENING_WANT_RANGE,
                                                     .at_ns = fan->now_ns,
                                                     .node = node,
                                                     .file = file,
                                                     .piece.index = first,
                                                     .following = count - 1,
                                                     .token = token});
}

static void prefetch(struct fan *fan, uint32_t node, uint16_t number)
{
    const struct store_file *file = &fan->nodes[node].store.files[number];
    struct reader *reader = &fan->nodes[node].reader;
    struct reader_file *state = &reader->files[number];
    uint32_t first = reader->cursor + 1, end = (uint32_t)smaller(first + AHEAD_CHUNKS, file->chunks),
             missing = first;
    if (reader->cursor + IN_ORDER_CHUNKS < state->read_to ||
        reader->cursor > state->read_to + IN_ORDER_CHUNKS)
        state->has_jumped = true;
    if (state->prefetching || state->has_jumped || reader->cursor == 0)
        return;
    while (missing < end && store_has_chunk(file, missing))
        missing++;
    if (missing == end)
        return;
    state->prefetching = true;
    tell_swarm(fan, node, number, first, end - first, (uint64_t)TOKEN_AHEAD + number);
}

static void report_reads(struct fan *fan, uint32_t node, uint16_t number)
{
    struct reader_file *state = &fan->nodes[node].reader.files[number];
    if (state->unreported > 0)
        tell_swarm(fan, node, number, state->read_to - state->unreported, state->unreported, TOKEN_PRESENT);
    state->unreported = 0;
}

/* A batch is reported when it is full or old, or when the reader jumps. */
static void note_read(struct fan *fan, uint32_t node, uint16_t number)
{
    const struct store_file *file = &fan->nodes[node].store.files[number];
    struct reader *reader = &fan->nodes[node].reader;
    struct reader_file *state = &reader->files[number];
    uint64_t now_ms = fan->now_ns / NS_PER_MS;
    if (file->present == file->chunks)
        return;
    if (reader->cursor != state->read_to)
        report_reads(fan, node, number);
    state->read_to = reader->cursor + 1;
    if (++state->unreported >= REPORT_CHUNKS || now_ms >= state->reported_ms + REPORT_MS) {
        report_reads(fan, node, number);
        state->reported_ms = now_ms;
    }
}

static void read_chunk(struct fan *fan, uint32_t node)
{
    struct fan_node *self = &fan->nodes[node];
    struct reader *reader = &self->reader;
    uint16_t number = reader->extents[reader->extent].file;
    const struct store_file *file = &self->store.files[number];
    double ns = replica_merkle_chunk_size(file->id.length, reader->cursor) * self->down.ns_per_unit;
    if (!store_has_chunk(file, reader->cursor)) {
        reader->waiting = true;
        reader->waiting_ns = fan->now_ns;
        tell_swarm(fan, node, number, reader->cursor, 1, TOKEN_MISSING);
        if (fan->options->mounted || fan->options->mapped)
            prefetch(fan, node, number);
        return;
    }
    note_read(fan, node, number);
    reader->reading = reader->started = true;
    happenings_push(
        &fan->queue,
        &(struct happening){.kind = HAPPENING_READ, .at_ns = fan->now_ns + (uint64_t)ns, .node = node});
}

/* This runs within a step, so the reader continues in a happening of its own. */
void reader_answered(struct fan *fan, uint32_t node, const struct gossip_answer *answer)
{
    if (!answer->final)
        return;
    if (answer->token >= TOKEN_AHEAD)
        fan->nodes[node].reader.files[answer->token - TOKEN_AHEAD].prefetching = false;
    else if (answer->token == TOKEN_MISSING)
        happenings_push(&fan->queue,
                        &(struct happening){.kind = HAPPENING_READ, .at_ns = fan->now_ns, .node = node});
}

void reader_go_on(struct fan *fan, uint32_t node)
{
    struct reader *reader = &fan->nodes[node].reader;
    if (reader->waiting && reader->started)
        fan->result->nodes[node].stalled_s += (double)(fan->now_ns - reader->waiting_ns) / NS_PER_S;
    if (reader->reading && ++reader->cursor == reader->extents[reader->extent].end) {
        if (++reader->extent == reader->extents_n) {
            fanout_run_finished(fan, node);
            return;
        }
        reader->cursor = reader->extents[reader->extent].first;
    }
    reader->reading = reader->waiting = false;
    read_chunk(fan, node);
}
