#include "io/kv/leveldb_gaps.h"

#include "replica/array.h"
#include "replica/number.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

struct key {
    const uint8_t *bytes;
    size_t n;
};

static struct key key_of(const struct replica_buffer *buffer)
{
    return (struct key){buffer->data, buffer->size};
}

static int compare(struct key key, const struct replica_buffer *other)
{
    return replica_bytes_compare(key.bytes, key.n, other->data, other->size);
}

static int compare_with_end(const void *key, const void *item)
{
    const struct leveldb_gap *gap = item;
    return compare(*(const struct key *)key, &gap->end);
}

/* The index of the first gap that ends at the key or above it. */
static size_t find_reaching(const struct leveldb_gaps *gaps, struct key key)
{
    return replica_array_lower_bound(gaps->items, gaps->n, sizeof *gaps->items, &key, compare_with_end);
}

static bool contains(const struct leveldb_gap *gap, struct key key)
{
    return compare(key, &gap->start) >= 0 && compare(key, &gap->end) < 0;
}

static void set_key(struct replica_buffer *buffer, struct key key)
{
    replica_buffer_clear(buffer);
    (void)replica_buffer_append(buffer, key.bytes, key.n);
}

static void close_gap(struct leveldb_gap *gap)
{
    replica_buffer_close(&gap->start);
    replica_buffer_close(&gap->end);
}

static void remove_gap(struct leveldb_gaps *gaps, size_t at)
{
    close_gap(&gaps->items[at]);
    replica_array_remove(gaps->items, &gaps->n, sizeof *gaps->items, at);
}

static void remove_all(struct leveldb_gaps *gaps)
{
    while (gaps->n > 0)
        remove_gap(gaps, gaps->n - 1);
}

static size_t find_least_used(const struct leveldb_gaps *gaps)
{
    size_t least = 0;

    for (size_t i = 1; i < gaps->n; i++)
        if (gaps->items[i].used < gaps->items[least].used)
            least = i;
    return least;
}

/* The gap is taken. */
static void insert_gap(struct leveldb_gaps *gaps, size_t at, struct leveldb_gap gap)
{
    if (gap.start.failed || gap.end.failed ||
        replica_array_insert(&gaps->items, &gaps->n, &gaps->capacity, sizeof gap, at, &gap) != 0)
        close_gap(&gap);

    if (gaps->n > LEVELDB_GAPS_MAX)
        remove_gap(gaps, find_least_used(gaps));
}

void leveldb_gaps_init(struct leveldb_gaps *gaps)
{
    *gaps = (struct leveldb_gaps){.n = 0};
    pthread_mutex_init(&gaps->lock, NULL);
}

void leveldb_gaps_close(struct leveldb_gaps *gaps)
{
    remove_all(gaps);
    free(gaps->items);
    pthread_mutex_destroy(&gaps->lock);
}

/* Writes */

/* A new key divides its gap in two. Either may be empty, and still lets the key's deletion join them again. */
static void split(struct leveldb_gaps *gaps, size_t at, struct key key)
{
    struct leveldb_gap *lower = &gaps->items[at];
    struct leveldb_gap upper = {.end = lower->end, .version = lower->version, .used = lower->used};

    set_key(&upper.start, key);
    (void)replica_buffer_append(&upper.start, "", 1); /* The lowest key above it has one more byte, a zero. */
    replica_buffer_init(&lower->end);
    set_key(&lower->end, key);

    if (lower->end.failed) {
        remove_gap(gaps, at);
        insert_gap(gaps, at, upper);
    } else {
        insert_gap(gaps, at + 1, upper);
    }
}

/* Whether that key is all that lies between a gap and the next one. */
static bool separates(const struct leveldb_gaps *gaps, size_t at, struct key key)
{
    if (at + 1 == gaps->n || compare(key, &gaps->items[at].end) != 0)
        return false;

    const struct replica_buffer *next = &gaps->items[at + 1].start;
    return next->size == key.n + 1 && next->data[key.n] == 0 &&
           replica_bytes_compare(key.bytes, key.n, next->data, key.n) == 0;
}

/* Otherwise each short-lived record in a large gap would cost another crossing. */
static void join(struct leveldb_gaps *gaps, size_t at)
{
    struct leveldb_gap *lower = &gaps->items[at], *upper = lower + 1;

    replica_buffer_close(&lower->end);
    lower->end = upper->end;
    replica_buffer_init(&upper->end);
    lower->version = gaps->version + 1; /* Cursors from before the end of this write may still see the key. */
    lower->used = replica_max(lower->used, upper->used);
    remove_gap(gaps, at + 1);
}

static int note_operation(void *context, const uint8_t *bytes, size_t n, const uint8_t *value, size_t value_n)
{
    struct leveldb_gaps *gaps = context;
    const struct key key = {bytes, n};
    const size_t at = find_reaching(gaps, key);
    (void)value_n;

    if (at == gaps->n)
        return 0;

    if (value != NULL && contains(&gaps->items[at], key))
        split(gaps, at, key);
    else if (value == NULL && separates(gaps, at, key))
        join(gaps, at);
    return 0;
}

void leveldb_gaps_begin_write(struct leveldb_gaps *gaps, const struct replica_kv_batch *batch)
{
    pthread_mutex_lock(&gaps->lock);
    assert(gaps->version % 2 == 0);

    gaps->version++;
    (void)replica_kv_batch_each(batch, note_operation, gaps);
    pthread_mutex_unlock(&gaps->lock);
}

void leveldb_gaps_end_write(struct leveldb_gaps *gaps, bool has_failed)
{
    pthread_mutex_lock(&gaps->lock);
    assert(gaps->version % 2 == 1);

    /* The keys whose deletions have joined gaps may still be there. */
    if (has_failed)
        remove_all(gaps);
    gaps->version++;
    pthread_mutex_unlock(&gaps->lock);
}

/* Cursors */

uint64_t leveldb_gaps_version(const struct leveldb_gaps *gaps)
{
    return atomic_load(&gaps->version);
}

bool leveldb_gaps_find(struct leveldb_gaps *gaps, uint64_t version, const struct replica_buffer *key,
                       struct replica_buffer *ret_end)
{
    pthread_mutex_lock(&gaps->lock);
    const size_t at = find_reaching(gaps, key_of(key));
    const bool is_inside =
        at < gaps->n && gaps->items[at].version <= version && contains(&gaps->items[at], key_of(key));
    if (is_inside) {
        set_key(ret_end, key_of(&gaps->items[at].end));
        gaps->items[at].used = ++gaps->uses;
    }
    pthread_mutex_unlock(&gaps->lock);

    return is_inside && !ret_end->failed;
}

static size_t count_common(struct key a, struct key b)
{
    size_t n = 0;

    while (n < a.n && n < b.n && a.bytes[n] == b.bytes[n])
        n++;
    return n;
}

/* Adds a gap in place of those that it overlaps or touches. */
static void merge(struct leveldb_gaps *gaps, struct key start, struct key end, size_t *common_n)
{
    struct leveldb_gap gap = {.version = gaps->version, .used = ++gaps->uses};
    const size_t first = find_reaching(gaps, start);
    size_t after = first;

    for (; after < gaps->n && compare(end, &gaps->items[after].start) >= 0; after++) {
        const struct leveldb_gap *known = &gaps->items[after];

        if (compare(start, &known->start) >= 0)
            start = key_of(&known->start);
        else if (after == first)
            *common_n = count_common(start, key_of(&known->start));
        if (compare(end, &known->end) < 0)
            end = key_of(&known->end);
    }

    set_key(&gap.start, start);
    set_key(&gap.end, end);
    while (after > first)
        remove_gap(gaps, --after);
    insert_gap(gaps, first, gap);
}

bool leveldb_gaps_add(struct leveldb_gaps *gaps, uint64_t version, const struct replica_buffer *start,
                      const struct replica_buffer *end, size_t *common_n)
{
    assert(compare(key_of(start), end) < 0);

    pthread_mutex_lock(&gaps->lock);
    const bool is_current = version == gaps->version && version % 2 == 0;
    if (is_current)
        merge(gaps, key_of(start), key_of(end), common_n);
    pthread_mutex_unlock(&gaps->lock);
    return is_current;
}
