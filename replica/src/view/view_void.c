/* A name that a view has created and removed again is *void*: no commit says anything about it (view_commit.c). Its tombstone would
 * still hide the file that another node has put there since, such as the write-ahead log of a database that this view has only read.
 * So a reload deletes the records of a void name if the new snapshot shows something at it.
 *
 * A revived directory (view_record_revive) is void in the same way, once another writer has revived it too. Its record would hide
 * that writer's `chmod`.
 *
 * The records of other void names stay, because view_salvage.c learns the order of changes from them. */
#include "view/view_reconcile.h"
#include "view/view_seen.h"
#include "view/view_undo.h"
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/number.h"

#include <assert.h>

static uint64_t first_uncommitted(const struct replica_view *view)
{
    if (view->info.commit != REPLICA_COMMIT_NONE)
        return view->frozen.low;
    return view->generations.dirty_low;
}

/* Whether the record is uncommitted, and changes no version that other nodes have. */
static bool is_private(const struct replica_view *view, const struct view_record *record)
{
    const uint64_t first = first_uncommitted(view);

    if (record->generation < first || !replica_stamp_is_zero(&record->base))
        return false;
    return record->base_generation == 0 || record->base_generation >= first;
}

static int check_void(struct replica_view *view, const struct map_key *overlay, bool *ret_is)
{
    const uint64_t floor = view->generations.floor;
    struct view_record record = {0};
    bool has_frozen = false;

    int rv = view_record_newest(view, overlay, floor, view->generations.newest, &record);

    /* While a removal waits, commits publish the file beneath it. */
    bool is_void = rv == 0 && record.tombstone && !view_removals_is_trailing(view, &record);
    while (is_void && rv == 0) {
        is_void = is_private(view, &record);

        /* The commit in flight publishes its newest record of the name. */
        if (!has_frozen && view_record_is_frozen(view, record.generation)) {
            has_frozen = true;
            is_void = is_void && record.tombstone;
        }
        rv = view_record_newest(view, overlay, floor, record.generation - 1, &record);
    }

    view_record_close(&record);
    *ret_is = is_void;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool is_failure(int code)
{
    return code != 0 && code != REPLICA_E_NOTFOUND && code != REPLICA_E_NOTDIR;
}

/* Whether the view shows other data at that path than its snapshot has. */
static int check_changed(struct replica_view *view, struct replica_path full, bool *ret_is)
{
    const struct replica_map map = view_map(view);
    struct replica_version ours = {0}, theirs = {0};

    const int found_ours = view_lookup_child(view, full, &ours);
    const int found_theirs = replica_map_lookup(&map, full, view->info.options.snapshot, &theirs);
    if (found_ours != 0 || found_theirs != 0)
        *ret_is = found_ours == 0 || found_theirs == 0;
    else
        *ret_is = ours.entry.blob.kind == REPLICA_BLOB_DRAFT ||
                  !view_sides_have_same_data(&ours.entry, &theirs.entry);

    replica_version_close(&ours);
    replica_version_close(&theirs);
    if (is_failure(found_ours))
        return found_ours;
    return is_failure(found_theirs) ? found_theirs : 0;
}

/* Whether the snapshot has something at that path which the view should show. */
static int check_hidden(struct replica_view *view, struct replica_path full, bool *ret_is)
{
    const struct replica_path database = {full.text, replica_journal_owner_size(full)};
    const struct replica_map map = view_map(view);
    struct replica_version version = {0};
    bool is_changed = false;

    int rv = replica_map_lookup(&map, full, view->info.options.snapshot, &version);

    /* A removed directory is shown only for the sake of its files, which the view may have taken away together with it. */
    if (rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY) {
        const struct replica_target_name name = view_name_of(full);
        rv = replica_map_get(&map, &name, view->info.options.snapshot, &version);
        if (rv == 0 && version.tombstone)
            rv = REPLICA_E_NOTFOUND;
    }

    replica_version_close(&version);
    if (rv != 0)
        return is_failure(rv) ? rv : 0;

    /* Their journal belongs to their version of the database, and would corrupt ours. */
    if (database.size > 0 && replica_path_is_canonical(database.text, database.size))
        rv = check_changed(view, database, &is_changed);

    *ret_is = !is_changed;
    return rv;
}

/* The number of frozen records stays as it is. It is an estimate that may be too high. */
static int delete_records(struct replica_view *view, const struct replica_target_name *name,
                          const struct map_key *overlay, struct replica_kv_batch *log)
{
    struct view_record record = {.generation = view->generations.dirty_low};

    int rv = view_record_forget_dirty(view, name, log);
    while (rv == 0) {
        rv = view_record_newest(view, overlay, view->generations.floor, record.generation - 1, &record);
        if (rv == 0)
            view_record_delete(view, name, &record, log);
    }

    view_record_close(&record);
    view_undo_end(view);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Whether the record is all that the view has there, and only repeats the remainder of a directory that is live in the snapshot. */
static int check_needless_revival(struct replica_view *view, const struct replica_target_name *name,
                                  const struct map_key *overlay, const struct view_record *record,
                                  bool *ret_is)
{
    const struct replica_map map = view_map(view);
    struct view_record older = {0};
    struct replica_version version = {0};

    int rv = view_record_newest(view, overlay, view->generations.floor, record->generation - 1, &older);
    view_record_close(&older);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    rv = replica_map_get(&map, name, view->info.options.snapshot, &version);
    if (rv == 0 && !version.tombstone && version.entry.kind == REPLICA_KIND_DIRECTORY)
        *ret_is = replica_entry_equal(&record->entry, &record->trace.seen.file);

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* record: the target's newest one. */
static int uncover_target(struct replica_view *view, const uint8_t *target, size_t n,
                          const struct view_record *record, struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct map_key overlay;
    bool is_void = false, is_hidden = false;

    int rv = map_key_parse_target(target, n, text, &name);
    if (rv != 0 || name.target != REPLICA_TARGET_PATH)
        return rv;

    /* What a graft shows comes from its own snapshot, which no reload changes. */
    if (view_graft_over(view, name.path) != NULL)
        return 0;

    view_record_key(view, &name, &overlay);
    if (record->tombstone)
        rv = check_void(view, &overlay, &is_void);
    else
        rv = check_needless_revival(view, &name, &overlay, record, &is_void);
    if (rv == 0 && is_void)
        rv = check_hidden(view, name.path, &is_hidden);
    if (rv == 0 && is_hidden)
        rv = delete_records(view, &name, &overlay, log);
    return rv;
}

/* The scan is at a record. All records of one target are handled at its newest. */
static int visit_record(struct replica_view *view, const struct replica_scan *scan, struct map_key *last,
                        struct replica_kv_batch *log)
{
    const size_t n = scan->rest_n - MAP_VERSION_SIZE;
    const uint64_t generation = ~map_key_number(scan);
    struct view_record record = {.generation = generation};

    if (generation < first_uncommitted(view) || generation == view->generations.stage ||
        replica_bytes_compare(scan->rest, n, last->bytes, last->size) == 0)
        return 0;
    map_key_set(last, scan->rest, n);

    int rv = view_record_decode(scan->value, scan->value_n, &record);

    /* The commit in flight needs its records. */
    const bool is_revival = generation >= view->generations.dirty_low &&
                            view_seen_is_revival(&record.entry, &record.trace.intent);
    if (rv == 0 && (record.tombstone || is_revival) && is_private(view, &record))
        rv = uncover_target(view, scan->rest, n, &record, log);

    view_record_close(&record);
    return rv;
}

void view_void_begin_search(struct replica_view *view)
{
    replica_buffer_close(&view->voids.position);

    /* A shared view commits each name at once. */
    view->voids.is_searching = view->generations.last[VIEW_VOIDED] >= first_uncommitted(view) &&
                               (view->info.options.flags & REPLICA_VIEW_SHARED) == 0;
}

/* An earlier reload may have brought a file beneath the name, so even one that keeps the snapshot has to search. */
void view_void_note(struct replica_view *view)
{
    view_generation_set_last(view, VIEW_VOIDED,
                             replica_max(view->generations.newest, view->generations.stage));
    view_void_begin_search(view);
}

int view_void_uncover(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    struct map_key prefix, last = {.size = 0};
    assert(view->now == NULL);

    /* If a large commit has published its first parts, the other records do not say that they build on those. */
    if (!view->voids.is_searching || view->parts_low != 0)
        return 0;

    map_key_start(&prefix, 'x', &view->info.options.id);
    struct replica_scan scan =
        MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE, .position = &view->voids.position, .left = &max);
    while (replica_scan_next(&scan))
        scan.rv = visit_record(view, &scan, &last, log);

    const int rv = replica_scan_end(&scan);
    view->voids.is_searching = rv != 0;
    return rv;
}
