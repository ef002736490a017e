/* The view's own commits that no snapshot covers yet: under which stamp each generation was published. What
 * is written next to a path that one of them wrote names that stamp as its base, however long ago it was. */
#include "view/view.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define KEY_SIZE (1 + REPLICA_ID_SIZE + 8)

void view_own_pack(struct replica_buffer *out, const struct view_commit *commit)
{
    replica_pack_uint(out, commit->low);
    replica_pack_uint(out, commit->high);
    replica_pack_id(out, &commit->commit);
    replica_pack_stamp(out, &commit->stamp);
    replica_pack_dot(out, &commit->dot);
    replica_pack_uint(out, commit->time_ms);
}

void view_own_read(struct replica_pack_reader *reader, struct view_commit *ret_commit)
{
    replica_pack_read_uint(reader, UINT64_MAX, &ret_commit->low);
    replica_pack_read_uint(reader, UINT64_MAX, &ret_commit->high);
    replica_pack_read_id(reader, &ret_commit->commit);
    replica_pack_read_stamp(reader, &ret_commit->stamp);
    replica_pack_read_dot(reader, &ret_commit->dot);
    replica_pack_read_uint(reader, UINT64_MAX, &ret_commit->time_ms);
}

/* The commit that a generation is part of is the first at or behind that generation's key. */
static void own_key(const struct replica_view *view, uint64_t generation, struct map_key *ret_key)
{
    uint8_t number[8];
    map_key_start(ret_key, 'c', &view->info.options.id);
    replica_u64_encode(~generation, number);
    map_key_append(ret_key, number, sizeof number);
}

static void write_own(const struct replica_view *view, const struct view_commit *commit,
                      struct replica_kv_batch *log)
{
    struct replica_buffer value;
    struct map_key key;
    own_key(view, commit->low, &key);
    replica_buffer_init(&value);
    replica_pack_array(&value, VIEW_COMMIT_ITEMS);
    view_own_pack(&value, commit);
    replica_kv_batch_put(log, key.bytes, key.size, value.data, value.size);
    if (value.failed)
        log->failed = true;
    replica_buffer_close(&value);
}

void view_own_add(struct replica_view *view, const struct view_commit *commit, struct replica_kv_batch *log)
{
    assert(view->own_n <= VIEW_OWN_MAX);
    if (view->own_n == VIEW_OWN_MAX)
        memmove(view->own, view->own + 1, --view->own_n * sizeof view->own[0]);
    view->own[view->own_n++] = *commit;
    write_own(view, commit, log);
}

void view_own_extend(struct replica_view *view, uint64_t high, struct replica_kv_batch *log)
{
    struct view_commit *newest;
    assert(view->own_n > 0);
    newest = &view->own[view->own_n - 1];
    newest->high = high;
    write_own(view, newest, log);
}

static int decode(struct replica_kv_cursor *cursor, struct view_commit *ret_commit)
{
    struct replica_pack_reader reader;
    const uint8_t *value;
    size_t n, items;
    replica_kv_cursor_value(cursor, &value, &n);
    replica_pack_reader_init(&reader, value, n);
    replica_pack_read_array(&reader, 32, &items);
    view_own_read(&reader, ret_commit);
    return items != VIEW_COMMIT_ITEMS || replica_pack_reader_finish(&reader) != 0 ? REPLICA_E_CORRUPT : 0;
}

static int read_newest(struct replica_view *view)
{
    struct replica_kv_cursor *cursor;
    struct map_key key;
    const uint8_t *at;
    size_t n;
    int rv = replica_kv_cursor_open(view->views->log, &cursor);
    if (rv != 0)
        return rv;
    own_key(view, UINT64_MAX, &key);
    for (replica_kv_cursor_seek(cursor, key.bytes, key.size);
         rv == 0 && view->own_n < VIEW_OWN_MAX &&
         replica_kv_cursor_within(cursor, key.bytes, KEY_SIZE - 8, 8, &at, &n);
         replica_kv_cursor_next(cursor)) {
        struct view_commit commit;
        rv = decode(cursor, &commit);
        if (rv != 0 || commit.high <= view->floor)
            break;
        memmove(view->own + 1, view->own, view->own_n++ * sizeof view->own[0]);
        view->own[0] = commit;
    }
    return replica_kv_cursor_end(&cursor, rv);
}

/* A store of format 2 has them in the view's record. Views are loaded before there are steps whose batches
 * this could go into, so it is written at once. */
static int move_out_of_record(struct replica_view *view)
{
    const size_t n = view->own_n;
    struct replica_kv_batch log;
    int rv;
    replica_kv_batch_init(&log);
    view->own_n = 0;
    for (size_t i = 0; i < n; i++)
        view_own_add(view, &view->own[i], &log);
    view_save(view, &log);
    rv = replica_kv_write(view->views->log, &log);
    replica_kv_batch_close(&log);
    return rv;
}

int view_own_load(struct replica_view *view)
{
    return view->own_n > 0 ? move_out_of_record(view) : read_newest(view);
}

/* … of a commit that is not held in memory any more. */
static int find_older(const struct replica_view *view, uint64_t generation, struct replica_stamp *ret_stamp)
{
    struct replica_kv_cursor *cursor;
    struct view_commit commit;
    struct map_key key;
    const uint8_t *at;
    size_t n;
    int rv = replica_kv_cursor_open(view->views->log, &cursor);
    if (rv != 0)
        return rv;
    own_key(view, generation, &key);
    replica_kv_cursor_seek(cursor, key.bytes, key.size);
    if (replica_kv_cursor_within(cursor, key.bytes, KEY_SIZE - 8, 8, &at, &n)) {
        rv = decode(cursor, &commit);
        if (rv == 0 && generation <= commit.high)
            *ret_stamp = commit.stamp;
    }
    return replica_kv_cursor_end(&cursor, rv);
}

int view_own_stamp(const struct replica_view *view, uint64_t generation, struct replica_stamp *ret_stamp)
{
    memset(ret_stamp, 0, sizeof *ret_stamp);
    for (size_t i = 0; i < view->own_n; i++)
        if (generation >= view->own[i].low && generation <= view->own[i].high) {
            *ret_stamp = view->own[i].stamp;
            return 0;
        }
    return generation <= view->floor || (view->own_n == VIEW_OWN_MAX && generation < view->own[0].low)
               ? find_older(view, generation, ret_stamp)
               : 0;
}

int view_own_forget(const struct replica_view *view, size_t max, struct replica_kv_batch *log, bool *ret_left)
{
    struct replica_kv_cursor *cursor;
    struct map_key key;
    const uint8_t *at;
    size_t n;
    int rv = replica_kv_cursor_open(view->views->log, &cursor);
    if (rv != 0)
        return rv;
    *ret_left = false;
    own_key(view, view_graft_record_floor(view), &key);
    for (replica_kv_cursor_seek(cursor, key.bytes, key.size);
         !*ret_left && replica_kv_cursor_within(cursor, key.bytes, KEY_SIZE - 8, 8, &at, &n);
         replica_kv_cursor_next(cursor)) {
        if (max == 0)
            *ret_left = true;
        else
            replica_kv_batch_delete(log, at, n);
        max -= max > 0;
    }
    return replica_kv_cursor_close(&cursor);
}

bool view_own_cover(struct view_commit *own, size_t *n, uint64_t *floor,
                    bool (*covers)(void *context, const struct replica_id *commit,
                                   const struct replica_dot *dot),
                    void *context)
{
    size_t covered = 0;
    while (covered < *n && covers(context, &own[covered].commit, &own[covered].dot))
        covered++;
    if (covered == 0)
        return false;
    *floor = own[covered - 1].high;
    *n -= covered;
    memmove(own, own + covered, *n * sizeof own[0]);
    return true;
}
