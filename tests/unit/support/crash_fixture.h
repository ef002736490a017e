/* The contents and the model of test_contents_crash.c.
 *
 * Every content is a sequence of chunks from one small pool, so that contents share chunks and nothing has to be hashed
 * twice. The model does not predict the store's state. It records what the store has promised: which chunks must be
 * present now, after a kill, and after a loss of power. */
#ifndef TESTS_UNIT_CRASH_FIXTURE_H
#define TESTS_UNIT_CRASH_FIXTURE_H

#include "replica/contents_reader.h"
#include "replica/contents_store.h"
#include "replica/disk_memory.h"
#include "replica/kv_memory.h"
#include "replica/merkle.h"
#include "replica_support.h"

#include <stdio.h>
#include <stdlib.h>

#define CHUNK       ((size_t)REPLICA_CHUNK_SIZE)
#define POOL_CHUNKS 6
#define SLOTS_MAX   6 /* The chunks of a sample that are spelled out. */
#define HOLE        '.'

struct shape {
    const char *chunks; /* A letter for a chunk of the pool, or HOLE. */
    size_t last_size;
    uint32_t gap; /* So many further holes follow the first chunk. */
};

static const struct shape SHAPES[] = {
    {"a", 300, 0},
    {"b", 4096, 0},
    {"c", 5000, 0},
    {"d", REPLICA_CONTENTS_PACKED_MAX, 0},
    {"e", REPLICA_CONTENTS_PACKED_MAX + 1, 0},
    {".", 9000, 0},
    {"f", 300000, 0},
    {"a", CHUNK, 0},
    {"ab", 1, 0},
    {"abc", 5000, 0},
    {"abcd", 70000, 0},
    {"abcde", 300, 0},
    {"abed", 70000, 0},
    {"fbcd", 70000, 0},
    {"aab", 4096, 0},
    {"a.c.", 100, 0},
    {"..", CHUNK, 0},
    {"abc", 5000, REPLICA_PAGE_CHUNKS - 2}, /* two pages */
    {"abcd", 300, REPLICA_PAGE_CHUNKS - 2},
};
#define SAMPLES (sizeof SHAPES / sizeof *SHAPES)

struct sample {
    const struct shape *shape;
    struct replica_content_id id;
    uint32_t chunks, slots;
    struct replica_hash chunk_ids[REPLICA_PAGE_CHUNKS + SLOTS_MAX], page_ids[2];
};

static uint8_t pool[POOL_CHUNKS + 1][CHUNK]; /* The last chunk is zeros. */
static struct sample samples[SAMPLES];

static uint32_t chunk_of(const struct sample *sample, uint32_t slot)
{
    return slot == 0 ? 0 : slot + sample->shape->gap;
}

static const uint8_t *chunk_bytes(const struct sample *sample, uint32_t chunk)
{
    uint32_t gap = sample->shape->gap;
    int letter = chunk > 0 && chunk <= gap ? HOLE : sample->shape->chunks[chunk == 0 ? 0 : chunk - gap];
    return pool[letter == HOLE ? POOL_CHUNKS : letter - 'a'];
}

static size_t chunk_size(const struct sample *sample, uint32_t chunk)
{
    return chunk + 1 == sample->chunks ? sample->shape->last_size : CHUNK;
}

static void make_sample(const struct shape *shape, struct sample *sample)
{
    sample->shape = shape;
    sample->slots = (uint32_t)strlen(shape->chunks);
    sample->chunks = sample->slots + shape->gap;
    sample->id.length = (sample->chunks - 1) * CHUNK + shape->last_size;
    for (uint32_t i = 0; i < sample->chunks; i++) {
        if (chunk_bytes(sample, i) == pool[POOL_CHUNKS])
            replica_merkle_zero_chunk(chunk_size(sample, i), &sample->chunk_ids[i]);
        else
            replica_merkle_chunk(chunk_bytes(sample, i), chunk_size(sample, i), &sample->chunk_ids[i]);
    }
    uint32_t pages = replica_merkle_pages(sample->id.length);
    for (uint32_t i = 0; i < pages; i++)
        replica_merkle_fold(sample->chunk_ids + (size_t)i * REPLICA_PAGE_CHUNKS,
                            replica_merkle_page_chunks(sample->id.length, i), &sample->page_ids[i]);
    struct replica_hash root;
    replica_merkle_fold(sample->page_ids, pages, &root);
    memcpy(sample->id.root, root.bytes, sizeof root.bytes);
}

static int make_samples(void **state)
{
    (void)state;
    struct support_random random = {1};
    support_random_fill(&random, pool, POOL_CHUNKS * CHUNK);
    for (size_t i = 0; i < SAMPLES; i++)
        make_sample(&SHAPES[i], &samples[i]);
    return 0;
}

/* The model */

/* A promise moves from one level to the next, and only the removal or eviction of its chunk ends it. */
enum promise { PROMISED_NOTHING, PROMISED_NOW, PROMISED_AFTER_KILL, PROMISED_AFTER_POWER };

struct item {
    const struct sample *sample;
    enum promise chunks[SLOTS_MAX], complete;
    struct replica_contents_reader *reader;
    struct replica_contents_hold *hold;
    struct replica_range held;
    int handed_out; /* A handle of the disk, or -1. It outlives a kill, like the descriptor of an application. */
};

#define ITEMS_MAX 6

struct model {
    uint64_t seed;
    struct support_random random;
    struct replica_disk *disk;
    struct replica_kv *log;
    struct replica_contents *contents;
    struct item items[ITEMS_MAX];
    size_t item_count;
    uint64_t capacity;
    bool has_small_disk, can_punch;
    bool has_faults; /* Otherwise there are only kills between calls. */
    bool has_lost_power;
    uint64_t injected_before; /* The disk's count at the start of this process. */
    bool is_dying;            /* The planned fault is a kill. */
    const char *operation;
    int step;
};

#define expect(model, condition)                                                                             \
    do {                                                                                                     \
        if (!(condition))                                                                                    \
            fail_msg("seed %llu, step %d (%s): %s", (unsigned long long)(model)->seed, (model)->step,        \
                     (model)->operation, #condition);                                                        \
    } while (0)

static uint64_t draw(struct model *model, uint64_t n)
{
    return support_random_below(&model->random, n);
}

static const struct replica_disk_memory_stats *disk_stats(const struct model *model)
{
    return replica_disk_memory_stats(model->disk);
}

static bool has_failed(const struct model *model)
{
    return disk_stats(model)->injected > model->injected_before;
}

/* Whether a call may return this because of a fault or a limit. */
static bool is_excused(const struct model *model, int code)
{
    if (code == REPLICA_E_NOSPACE && (model->capacity != 0 || model->has_small_disk))
        return true;
    return has_failed(model) && (model->is_dying || code == REPLICA_E_IO || code == REPLICA_E_NOSPACE);
}

/* Fails unless the code is 0, excused, or `allowed`. Returns whether it is 0. */
static bool succeeded(const struct model *model, int code, int allowed)
{
    if (code != 0 && code != allowed && !is_excused(model, code))
        fail_msg("seed %llu, step %d (%s): %s", (unsigned long long)model->seed, model->step,
                 model->operation, replica_error_symbol(code));
    return code == 0;
}

static bool has_chunk(const struct model *model, const struct item *item, uint32_t slot)
{
    struct replica_piece piece = {REPLICA_PIECE_CHUNK, chunk_of(item->sample, slot)};
    return replica_contents_has(model->contents, &item->sample->id, piece);
}

static enum replica_contents_state state_of(const struct model *model, const struct item *item)
{
    return replica_contents_state(model->contents, &item->sample->id);
}

static bool is_in_range(struct replica_range range, uint32_t chunk)
{
    return chunk >= range.first && chunk - range.first < range.count;
}

/* Checks the promises, and adds what has arrived since. A hole of a partial content is no promise, because a content
 * without stored chunks may be forgotten. */
static void compare(struct model *model)
{
    for (struct item *item = model->items; item < model->items + model->item_count; item++) {
        bool is_complete = state_of(model, item) == REPLICA_CONTENTS_COMPLETE;
        expect(model, is_complete || item->complete == PROMISED_NOTHING);
        if (is_complete && item->complete == PROMISED_NOTHING)
            item->complete = PROMISED_AFTER_KILL;
        for (uint32_t slot = 0; slot < item->sample->slots; slot++) {
            bool is_present = has_chunk(model, item, slot);
            expect(model, is_present || item->chunks[slot] == PROMISED_NOTHING);
            expect(model, is_present || state_of(model, item) < REPLICA_CONTENTS_FILLED);
            if (is_present && item->chunks[slot] == PROMISED_NOTHING &&
                item->sample->shape->chunks[slot] != HOLE)
                item->chunks[slot] = PROMISED_NOW;
            if (item->chunks[slot] != PROMISED_NOTHING && item->chunks[slot] < item->complete)
                item->chunks[slot] = item->complete;
        }
    }
}

/* Moves every promise of one level to another. */
static void move_promises(struct model *model, enum promise from, enum promise to)
{
    for (struct item *item = model->items; item < model->items + model->item_count; item++) {
        if (item->complete == from)
            item->complete = to;
        for (uint32_t slot = 0; slot < item->sample->slots; slot++)
            if (item->chunks[slot] == from)
                item->chunks[slot] = to;
    }
}

#endif
