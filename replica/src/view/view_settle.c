/* The drafts of a commit become contents. */
#include "view/view.h"

#include "replica/error.h"
#include "view/view_seen.h"

#include <assert.h>

bool view_settle_includes(const struct replica_view *view, uint64_t generation)
{
    return view_record_is_frozen(view, generation) && generation != view->generations.stage;
}

/* Whether what was there went elsewhere, too, with its directory, after that generation. */
static bool was_moved(const struct replica_view *view, const uint8_t *target, size_t n, uint64_t generation)
{
    char text[REPLICA_PATH_MAX + 1], moved[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    if (view->grafts_n == 0 || map_key_parse_target(target, n, text, &name) != 0 ||
        name.target != REPLICA_TARGET_PATH)
        return false;
    for (size_t i = 0; i < view->grafts_n; i++) {
        struct replica_path path = name.path;
        if (view->grafts[i]->generation > generation &&
            view_graft_follow(view->grafts[i], moved, &path) != REPLICA_E_NOTFOUND)
            return true;
    }
    return false;
}

/* What was written since, after a commit that did not happen, takes its place in this one: its bytes are
 * nobody's business any more. */
static int is_superseded(const struct replica_view *view, const uint8_t *target, size_t target_n,
                         uint64_t generation, bool *ret_superseded)
{
    struct map_key overlay;
    map_key_start(&overlay, 'x', &view->info.options.id);
    map_key_append(&overlay, target, target_n);
    struct replica_scan scan = MAP_SCAN(view->views->log, overlay, MAP_VERSION_SIZE);
    *ret_superseded = false;
    while (!*ret_superseded && replica_scan_next(&scan) && scan.rest_n == MAP_VERSION_SIZE &&
           ~map_key_number(&scan) > generation) /* the newest first */
        *ret_superseded = view_settle_includes(view, ~map_key_number(&scan));
    return replica_scan_end(&scan);
}

int replica_view_settle_next(struct replica_view *view, uint64_t after, uint64_t *ret_draft)
{
    struct map_key first;
    view_index_draft_key(view, after + 1, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8 + MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        const uint64_t generation = map_key_number(&scan);
        const size_t target_n = scan.rest_n - 8 - MAP_VERSION_SIZE;
        bool superseded;
        if (!view_settle_includes(view, generation))
            continue;
        scan.rv = is_superseded(view, scan.rest + 8, target_n, generation, &superseded);
        if (scan.rv == 0 && (!superseded || was_moved(view, scan.rest + 8, target_n, generation))) {
            *ret_draft = replica_u64_decode(scan.rest);
            return replica_scan_end(&scan);
        }
    }
    return replica_scan_end(&scan) != 0 ? scan.rv : REPLICA_E_NOTFOUND;
}

/* What a draft has become. */
struct settled {
    uint64_t draft;
    const struct replica_blob *blob;
    uint64_t size;
    const int64_t *mtime_ns;
    uint64_t written_ms;
};

static bool names_draft(const struct replica_entry *entry, uint64_t draft)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_DRAFT &&
           entry->blob.draft == draft;
}

static void settle_entry(const struct settled *settled, struct replica_entry *entry)
{
    entry->blob = *settled->blob;
    entry->size = settled->size;
    if (settled->mtime_ns != NULL)
        entry->mtime_ns = *settled->mtime_ns;
}

/* Replaces the draft wherever the record names it: as its own data, or as the file that it has changed. */
static void settle_record(struct replica_view *view, const struct map_key *overlay,
                          const struct settled *settled, struct view_record *record,
                          struct replica_kv_batch *log)
{
    struct replica_entry *seen = &record->trace.seen.file;
    struct map_key key = *overlay;

    if (names_draft(seen, settled->draft)) {
        settle_entry(settled, seen);
        *seen = view_seen_without_data(seen);
    }

    if (names_draft(&record->entry, settled->draft)) {
        view_index_counted(view, overlay, record->generation, &record->entry, false, log);
        settle_entry(settled, &record->entry);
        if (settled->written_ms > record->trace.intent.written_ms)
            record->trace.intent.written_ms = settled->written_ms;
        view_index_counted(view, overlay, record->generation, &record->entry, true, log);
    }

    map_key_append_inverted(&key, record->generation);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, view_record_code, record);
}

/* Changes that were made to the draft during its commit. Those that still have the draft as their data have their own `D` keys. */
static int settle_later_records(struct replica_view *view, const struct map_key *overlay, uint64_t generation,
                                const struct settled *settled, struct replica_kv_batch *log)
{
    struct view_record later = {.generation = view->generations.newest + 1};
    int rv;

    while ((rv = view_record_newest(view, overlay, generation, later.generation - 1, &later)) == 0)
        if (names_draft(&later.trace.seen.file, settled->draft) && !names_draft(&later.entry, settled->draft))
            settle_record(view, overlay, settled, &later, log);

    view_record_close(&later);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The scan is at a `D` key. */
static int settle_target(struct replica_view *view, const struct replica_scan *scan,
                         const struct settled *settled, struct replica_kv_batch *log)
{
    const uint64_t generation = map_key_number(scan);
    struct view_record record = {0};
    struct map_key overlay;

    map_key_start(&overlay, 'x', &view->info.options.id);
    map_key_append(&overlay, scan->rest, scan->rest_n - MAP_VERSION_SIZE);

    int rv = view_record_indexed(view, &overlay, generation, &record);
    if (rv == 0)
        settle_record(view, &overlay, settled, &record, log);

    /* Without dirty records, nothing has been changed during the commit. */
    if (rv == 0 && view->info.dirty > 0)
        rv = settle_later_records(view, &overlay, generation, settled, log);

    view_record_close(&record);
    return rv;
}

int replica_view_settle(struct replica_view *view, uint64_t draft, const struct replica_blob *blob,
                        uint64_t size, const int64_t *mtime_ns, uint64_t written_ms,
                        struct replica_kv_batch *log)
{
    const struct settled settled = {draft, blob, size, mtime_ns, written_ms};
    struct map_key prefix;
    assert(blob->kind != REPLICA_BLOB_DRAFT);
    view_index_draft_key(view, draft, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        scan.rv = settle_target(view, &scan, &settled, log);
    return replica_scan_end(&scan);
}
