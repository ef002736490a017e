/* The view's own commits that no snapshot covers yet: under which stamp each generation was published. What
 * is written next to a path that one of them wrote names that stamp as its base, however long ago it was. */
#include "view/view.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define KEY_SIZE (1 + REPLICA_ID_SIZE + 8)

void view_own_code(struct replica_codec *c, struct view_commit *commit)
{
    replica_codec_uint(c, &commit->low, UINT64_MAX);
    replica_codec_uint(c, &commit->high, UINT64_MAX);
    replica_codec_id(c, &commit->commit);
    replica_codec_stamp(c, &commit->stamp);
    replica_codec_dot(c, &commit->dot);
    replica_codec_uint(c, &commit->time_ms, UINT64_MAX);
}

static void code_own_record(struct replica_codec *c, struct view_commit *commit)
{
    replica_codec_begin(c);
    view_own_code(c, commit);
    replica_codec_end_exact(c);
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
    struct map_key key;
    own_key(view, commit->low, &key);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_own_record, commit);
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

static int read_newest(struct replica_view *view)
{
    struct map_key key;
    own_key(view, UINT64_MAX, &key);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, key, KEY_SIZE - 8, 8);
    while (view->own_n < VIEW_OWN_MAX && replica_scan_next(&scan)) {
        struct view_commit commit;
        scan.rv = REPLICA_RECORD_DECODE(scan.value, scan.value_n, code_own_record, &commit);
        if (scan.rv != 0 || commit.high <= view->generations.floor)
            break;
        memmove(view->own + 1, view->own, view->own_n++ * sizeof view->own[0]);
        view->own[0] = commit;
    }
    return replica_scan_end(&scan);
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
static int find_older(const struct replica_view *view, uint64_t generation, struct view_commit *ret_commit)
{
    struct view_commit commit;
    struct map_key key;
    own_key(view, generation, &key);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, key, KEY_SIZE - 8, 8);
    if (replica_scan_next(&scan)) {
        scan.rv = REPLICA_RECORD_DECODE(scan.value, scan.value_n, code_own_record, &commit);
        if (scan.rv == 0 && generation <= commit.high)
            *ret_commit = commit;
    }
    return replica_scan_end(&scan);
}

int view_own_find(const struct replica_view *view, uint64_t generation, struct view_commit *ret_commit)
{
    *ret_commit = (struct view_commit){0};
    for (size_t i = 0; i < view->own_n; i++)
        if (generation >= view->own[i].low && generation <= view->own[i].high) {
            *ret_commit = view->own[i];
            return 0;
        }
    return generation <= view->generations.floor ||
                   (view->own_n == VIEW_OWN_MAX && generation < view->own[0].low)
               ? find_older(view, generation, ret_commit)
               : 0;
}

int view_own_stamp(const struct replica_view *view, uint64_t generation, struct replica_stamp *ret_stamp)
{
    struct view_commit commit;

    const int rv = view_own_find(view, generation, &commit);
    *ret_stamp = commit.stamp;
    return rv;
}

int view_own_base(const struct replica_view *view, const struct view_record *record,
                  struct replica_stamp *ret_base)
{
    const uint64_t generation = record->base_generation;

    *ret_base = record->base;
    if (generation == 0)
        return 0;

    /* Once the removal is committed, the path is new. With the removed version as its base, a conditional
     * commit would conflict with the view's own removal. */
    if (view_record_follows_removal(record)) {
        if (generation < view->generations.dirty_low && !view_record_is_frozen(view, generation))
            *ret_base = (struct replica_stamp){0};
        return 0;
    }

    assert(generation < view->generations.dirty_low);
    if (generation < view->last.low || generation > view->last.high)
        return view_own_stamp(view, generation, ret_base);

    *ret_base = view->last.stamp;
    return 0;
}

int view_own_forget(const struct replica_view *view, size_t max, struct replica_kv_batch *log, bool *ret_left)
{
    struct map_key key;
    own_key(view, view_graft_record_floor(view), &key);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, key, KEY_SIZE - 8, 8, .left = &max);
    while (replica_scan_next(&scan)) {
        replica_kv_batch_delete(log, scan.key, scan.key_n);
        /* The first generation has the last key. A further step would pass the deleted records of all closed views. */
        if (~replica_u64_decode(scan.rest) == 1)
            break;
    }
    *ret_left = replica_scan_end(&scan) == REPLICA_E_AGAIN;
    return *ret_left ? 0 : scan.rv;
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
