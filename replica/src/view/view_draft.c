/* Which drafts nothing names any more.
 *
 * Those that lost a name are looked up many at once, in the order of their keys: a seek passes over all that
 * was deleted behind its key, and would do so again for each draft. */
#include "view/view.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NAME_SIZE (1 + REPLICA_ID_SIZE + 8) /* D view draft; behind it in the key is the target */

static int add_if_deleted(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    (void)n;
    return value == NULL && key[0] == 'D' && key_n > NAME_SIZE
               ? replica_buffer_append(context, key, NAME_SIZE)
               : 0;
}

void replica_view_draft_lost_names(const struct replica_kv_batch *log, struct replica_buffer *names)
{
    (void)replica_kv_batch_each(log, add_if_deleted, names);
}

static int compare_names(const void *a, const void *b)
{
    return memcmp(a, b, NAME_SIZE);
}

/* A view's fence counts, too: it is shorter than a name. */
static bool is_before(const struct replica_kv_cursor *cursor, const uint8_t *name)
{
    const uint8_t *at;
    size_t n;
    return replica_kv_cursor_within(cursor, "D", 1, 0, &at, &n) &&
           replica_bytes_compare(at, n < NAME_SIZE ? n : NAME_SIZE, name, NAME_SIZE) < 0;
}

/* Leaves one name of each draft that has none in the log. */
static int drop_named(struct replica_kv *log, struct replica_buffer *names)
{
    struct replica_kv_cursor *cursor;
    const uint8_t *at, *last = NULL;
    size_t n, kept = 0;
    int rv = replica_kv_cursor_open(log, &cursor);
    assert(names->size % NAME_SIZE == 0);
    if (rv != 0)
        return rv;
    qsort(names->data, names->size / NAME_SIZE, NAME_SIZE, compare_names);
    for (uint8_t *name = names->data; name < names->data + names->size; name += NAME_SIZE) {
        if (last != NULL && memcmp(last, name, NAME_SIZE) == 0)
            continue;
        if (last == NULL || is_before(cursor, name))
            replica_kv_cursor_seek(cursor, name, NAME_SIZE);
        last = name;
        if (replica_kv_cursor_within(cursor, name, NAME_SIZE, 0, &at, &n))
            continue;
        memmove(names->data + kept, name, NAME_SIZE);
        kept += NAME_SIZE;
    }
    names->size = kept;
    return replica_kv_cursor_close(&cursor);
}

int replica_view_draft_each_unnamed(struct replica_views *views, struct replica_buffer *names,
                                    int (*visit)(void *context, uint64_t draft), void *context)
{
    int rv = names->size > 0 ? drop_named(views->log, names) : 0;
    for (size_t at = 0; rv == 0 && at < names->size; at += NAME_SIZE)
        rv = visit(context, replica_u64_decode(names->data + at + NAME_SIZE - 8));
    replica_buffer_clear(names);
    return rv;
}

bool replica_view_draft_is_fresh(struct replica_view *view, uint64_t draft)
{
    struct map_key prefix;
    view_index_draft_key(view, draft, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    const bool is_fresh = replica_scan_next(&scan) && map_key_number(&scan) == view->generations.newest &&
                          !replica_scan_next(&scan) /* It has no second name. */;
    return replica_scan_end(&scan) == 0 && is_fresh;
}
