/* An application that reads the files while they arrive. It reads them one after the other, or
 * their tensors in a random order. The swarm gets the events that node/src/fs/files issues for such reads: WANT_RANGE for a
 * missing chunk, and WAS_READ for a batch of chunks that were present. */
#include "fanout/inside.h"
#include "gossip/budget.h"
#include "transfer/planner.h"

/* As in node/src/fs/files/file_ahead.c. */
#define REPORT_CHUNKS 16
#define REPORT_MS     10

enum { TOKEN_MISSING = 1, TOKEN_PRESENT };

struct reader_file {
    uint32_t read_to;    /* The chunk after the last one that was read. */
    uint32_t unreported; /* Chunks before read_to that the swarm has not been told of. */
    uint64_t reported_ms;
    bool is_cold; /* It was incomplete when the reader opened it, so it has no passthrough. */
};

static void shuffle_extents(struct fan *fan, struct extent *extents, uint32_t n)
{
    struct gossip_random common, *random = fan->options->same_order ? &common : &fan->random;
    gossip_random_init(&common, fan->options->seed, 0);
    for (; n > 1; n--) {
        struct extent *other = &extents[gossip_random_below(random, n)], last = extents[n - 1];
        extents[n - 1] = *other;
        *other = last;
    }
}

void reader_init(struct fan *fan, uint32_t node)
{
    const struct store *store = &fan->nodes[node].store;
    struct reader *reader = &fan->nodes[node].reader;
    uint32_t length = fan->options->mapped ? fan->options->tensor : store->chunks;
    const uint32_t headers = fan->options->headers ? store->files_n : 0;
    const uint32_t preamble = headers + fan->options->seeks_end;
    reader->files = fanout_run_calloc(store->files_n, sizeof *reader->files);
    reader->extents =
        fanout_run_calloc(store->chunks / length + store->files_n + preamble, sizeof *reader->extents);
    if (fan->options->seeks_end)
        reader->extents[reader->extents_n++] =
            (struct extent){.first = store->files[0].chunks - 1, .end = store->files[0].chunks};
    for (uint32_t file = 0; file < headers; file++)
        reader->extents[reader->extents_n++] = (struct extent){.file = (uint16_t)file, .end = 1};
    for (uint32_t file = 0; file < store->files_n; file++)
        for (uint32_t first = 0; first < store->files[file].chunks; first += length)
            reader->extents[reader->extents_n++] =
                (struct extent){.file = (uint16_t)file,
                                .first = first,
                                .end = (uint32_t)smaller(first + length, store->files[file].chunks)};
    if (fan->options->mapped)
        shuffle_extents(fan, reader->extents + preamble, reader->extents_n - preamble);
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
    const struct gossip_cache_read read = {
        .content = file->id, .offset = reader->cursor * REPLICA_CHUNK_SIZE, .n = REPLICA_CHUNK_SIZE};

    gossip_budget_note_read(gossip_budget_of(fan->nodes[node].swarm), &read);
    planner_series_note_read(fan->nodes[node].swarm->planner, &read, now_ms);
    if (file->present == file->chunks && file->buffered_n == 0)
        return;
    if (reader->cursor != state->read_to)
        report_reads(fan, node, number);
    state->read_to = reader->cursor + 1;
    if (++state->unreported >= REPORT_CHUNKS || now_ms >= state->reported_ms + REPORT_MS) {
        report_reads(fan, node, number);
        state->reported_ms = now_ms;
    }
}

/* Returns when the reader is ready for the next chunk. */
static uint64_t consume_chunk(struct fan *fan, uint32_t node, uint16_t number)
{
    const struct fanout_options *options = fan->options;
    const struct fan_node *self = &fan->nodes[node];
    const uint32_t size = replica_merkle_chunk_size(fan->contents[number].length, self->reader.cursor);
    const double ns_per_byte = options->read_rate > 0 ? NS_PER_S / (double)options->read_rate
                               : options->mounted     ? 0
                                                      : self->down.ns_per_unit;
    const uint64_t read_ns =
        options->mounted ? cpu_read(fan, node, size, !self->reader.files[number].is_cold) : 0;
    return larger(read_ns, fan->now_ns + (uint64_t)(size * ns_per_byte));
}

static void read_chunk(struct fan *fan, uint32_t node)
{
    struct fan_node *self = &fan->nodes[node];
    struct reader *reader = &self->reader;
    uint16_t number = reader->extents[reader->extent].file;
    const struct store_file *file = &self->store.files[number];
    reader->files[number].is_cold |= fan->options->mapped || file->present - file->buffered_n < file->chunks;
    if (!store_has_chunk(file, reader->cursor)) {
        reader->waiting = true;
        reader->waiting_ns = fan->now_ns;
        tell_swarm(fan, node, number, reader->cursor, 1, TOKEN_MISSING);
        return;
    }
    note_read(fan, node, number);
    reader->reading = reader->started = true;
    happenings_push(
        &fan->queue,
        &(struct happening){.kind = HAPPENING_READ, .at_ns = consume_chunk(fan, node, number), .node = node});
}

/* This runs within a step, so the reader continues in a happening of its own. */
void reader_answered(struct fan *fan, uint32_t node, const struct gossip_answer *answer)
{
    if (answer->final && answer->token == TOKEN_MISSING)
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
