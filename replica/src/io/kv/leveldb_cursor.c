#include "io/kv/leveldb_cursor.h"

#include "io/kv/leveldb_wipe.h"

#include <time.h>

/* LevelDB does not tell how many records it has passed, so the time stands in for that. This is a few hundred records, and
 * several times a seek. A move that was slow for another reason only adds a useless gap. */
#define SLOW_MOVE_NS 30000

#define RECORDS_BELOW 8 /* that a cursor passes when it learns the gaps below one that it has crossed again */

/* The end of a gap that no record follows. Any key would be correct, and this one is above all that Remora uses. */
#define LAST_KEY "\xff\xff"

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

void leveldb_cursor_init(struct leveldb_cursor *cursor, leveldb_t *db, const leveldb_readoptions_t *options,
                         struct leveldb_gaps *gaps)
{
    *cursor = (struct leveldb_cursor){.shared = gaps, .version = leveldb_gaps_version(gaps)};
    leveldb_gaps_init(&cursor->own);
    cursor->iterator = leveldb_create_iterator(db, options);
}

void leveldb_cursor_close(struct leveldb_cursor *cursor)
{
    leveldb_iter_destroy(cursor->iterator);
    leveldb_gaps_close(&cursor->own);
    replica_buffer_close(&cursor->start);
    replica_buffer_close(&cursor->end);
}

/* Moving to the first record from `start` on */

static void append_key(const struct leveldb_cursor *cursor, struct replica_buffer *buffer)
{
    size_t n;
    const char *key = leveldb_iter_key(cursor->iterator, &n);
    (void)replica_buffer_append(buffer, key, n);
}

/* Seeks the end of the gap in which the move starts, if there is one. */
static bool jump(struct leveldb_cursor *cursor)
{
    if (cursor->start.failed)
        return false;

    const bool is_own = cursor->own.n > 0 && leveldb_gaps_find(&cursor->own, 0, &cursor->start, &cursor->end);
    if (!is_own && !leveldb_gaps_find(cursor->shared, cursor->version, &cursor->start, &cursor->end))
        return false;

    leveldb_iter_seek(cursor->iterator, (const char *)cursor->end.data, cursor->end.size);
    return true;
}

static void move_to(struct leveldb_cursor *cursor, const void *key, size_t n)
{
    replica_buffer_clear(&cursor->start);
    (void)replica_buffer_append(&cursor->start, key, n);

    if (!jump(cursor))
        leveldb_iter_seek(cursor->iterator, key, n);
}

/* The lowest key above the current one has one more byte, a zero. */
static void move_on(struct leveldb_cursor *cursor)
{
    replica_buffer_clear(&cursor->start);
    append_key(cursor, &cursor->start);
    (void)replica_buffer_append(&cursor->start, "", 1);

    if (!jump(cursor))
        leveldb_iter_next(cursor->iterator);
}

/* Learning gaps */

static int compare(const struct replica_buffer *a, const struct replica_buffer *b)
{
    return replica_bytes_compare(a->data, a->size, b->data, b->size);
}

/* Adds the gap that the last move has crossed. Returns common_n of leveldb_gaps_add, or the size of the start. */
static size_t add_gap(struct leveldb_cursor *cursor)
{
    struct replica_buffer *start = &cursor->start, *end = &cursor->end;
    size_t common_n = start->size;
    char *message = NULL;

    replica_buffer_clear(end);
    if (leveldb_iter_valid(cursor->iterator))
        append_key(cursor, end);
    else
        (void)replica_buffer_append(end, LAST_KEY, sizeof LAST_KEY - 1);

    /* An iterator skips a damaged block, and with it records that exist. */
    leveldb_iter_get_error(cursor->iterator, &message);
    const bool is_gap = message == NULL && !start->failed && !end->failed && compare(start, end) < 0;
    leveldb_free(message);

    if (is_gap && !leveldb_gaps_add(cursor->shared, cursor->version, start, end, &common_n))
        (void)leveldb_gaps_add(&cursor->own, 0, start, end, &common_n);
    return common_n;
}

/* The move has crossed a known gap again, because it began just below that. So do all seeks in descending order, and those for
 * keys that end with an inverted number. The next ones are likely to begin with the same n bytes, so the cursor learns the gaps
 * from there on. It could step back instead, but LevelDB needs a search for each such step. */
static void learn_gaps_below(struct leveldb_cursor *cursor, size_t n)
{
    struct replica_buffer prefix = cursor->start, target = cursor->end;
    replica_buffer_init(&cursor->start);
    replica_buffer_init(&cursor->end);

    move_to(cursor, prefix.data, n);
    for (size_t left = RECORDS_BELOW;; left--) {
        (void)add_gap(cursor);
        if (left == 0 || !leveldb_iter_valid(cursor->iterator) || compare(&cursor->end, &target) >= 0)
            break;
        move_on(cursor);
    }

    leveldb_iter_seek(cursor->iterator, (const char *)target.data, target.size);
    replica_buffer_close(&prefix);
    replica_buffer_close(&target);
}

static void end_move(struct leveldb_cursor *cursor, uint64_t began_ns)
{
    for (size_t n; leveldb_iter_valid(cursor->iterator); leveldb_iter_next(cursor->iterator)) {
        leveldb_iter_key(cursor->iterator, &n);
        if (n != LEVELDB_BOUND_SIZE)
            break;
    }

    if (now_ns() - began_ns < SLOW_MOVE_NS)
        return;

    const size_t common_n = add_gap(cursor);
    if (common_n < cursor->start.size)
        learn_gaps_below(cursor, common_n);
}

void leveldb_cursor_seek(struct replica_kv_cursor *base, const void *key, size_t n)
{
    struct leveldb_cursor *cursor = (struct leveldb_cursor *)base;
    const uint64_t began_ns = now_ns();

    move_to(cursor, key, n);
    end_move(cursor, began_ns);
}

void leveldb_cursor_next(struct replica_kv_cursor *base)
{
    struct leveldb_cursor *cursor = (struct leveldb_cursor *)base;
    const uint64_t began_ns = now_ns();

    move_on(cursor);
    end_move(cursor, began_ns);
}

/* Reading */

static const leveldb_iterator_t *iterator_of(const struct replica_kv_cursor *base)
{
    return ((const struct leveldb_cursor *)base)->iterator;
}

bool leveldb_cursor_valid(const struct replica_kv_cursor *base)
{
    return leveldb_iter_valid(iterator_of(base));
}

void leveldb_cursor_key(const struct replica_kv_cursor *base, const uint8_t **ret_key, size_t *ret_n)
{
    *ret_key = (const uint8_t *)leveldb_iter_key(iterator_of(base), ret_n);
}

void leveldb_cursor_value(const struct replica_kv_cursor *base, const uint8_t **ret_value, size_t *ret_n)
{
    *ret_value = (const uint8_t *)leveldb_iter_value(iterator_of(base), ret_n);
}
