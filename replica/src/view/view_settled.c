#include "replica/view_settled.h"

#include "replica/error.h"
#include "view/view.h"

#define HEAD (1 + REPLICA_ID_SIZE) /* of a `y` key: prefix and view. Generation and target follow. */

/* Reads the record that a `y` key leads to. Errors: NOTFOUND: it is not the newest one of its target, or is staged. */
static int read_newest(const struct replica_view *view, const uint8_t *key, size_t n,
                       struct view_record *ret_record)
{
    const uint64_t generation = replica_u64_decode(key + HEAD);
    struct map_key overlay;
    int rv;
    map_key_start(&overlay, 'x', &view->info.options.id);
    map_key_append(&overlay, key + HEAD + 8, n - HEAD - 8);
    rv = view_record_newest(view, &overlay, generation - 1, view->generations.newest, ret_record);
    return rv == 0 && ret_record->generation != generation ? REPLICA_E_NOTFOUND : rv;
}

static bool is_settled(const struct view_record *record)
{
    return !record->tombstone && !record->kept && record->entry.kind == REPLICA_KIND_FILE &&
           record->entry.blob.kind != REPLICA_BLOB_DRAFT;
}

int replica_view_settled_each(const struct replica_view *view, size_t changes_max,
                              int (*visit)(void *context, const struct replica_entry *entry), void *context)
{
    struct view_record record;
    struct map_key first;
    view_record_init(&record);
    view_index_generation_key(
        view, view->info.commit != REPLICA_COMMIT_NONE ? view->frozen.low : view->generations.dirty_low,
        &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, HEAD, 8);
    while (changes_max-- > 0 && replica_scan_next(&scan)) {
        const int rv = read_newest(view, scan.key, scan.key_n, &record);
        if (rv != REPLICA_E_NOTFOUND)
            scan.rv = rv == 0 && is_settled(&record) ? visit(context, &record.entry) : rv;
    }
    view_record_close(&record);
    return replica_scan_end(&scan);
}
