/* Erases purged data in the overlays of views.
 *
 * A committed record is a version like any other. An uncommitted record is a user's write, and is discarded only if it has
 * the data of a purged file, or changes or moves one, and was made before this store knew of the purge.
 * The records of a stamped commit count as versions too, and so do those of a commit that the voters have forgotten. */
#include "versions/purge/purge.h"

#include "replica/mutant.h"
#include "view/view_undo.h"

struct overlay_scan {
    struct replica_purge_pass *pass;
    struct replica_view *view;
    struct replica_kv_batch *log;
    struct view_record record;
    bool has_changed_commit;
};

static void invalidate_readers(struct replica_view *view, struct replica_kv_batch *log)
{
    view_undo_end(view);
    view_save(view, log);
}

static void erase_record(struct overlay_scan *scan, const struct purge_item *item)
{
    const struct view_record tombstone = {
        .tombstone = true, .base_generation = scan->record.base_generation, .base = scan->record.base};
    struct map_key overlay;
    view_record_key(scan->view, &item->name, &overlay);
    view_index(scan->view, &overlay, item->number, &scan->record.entry, false, scan->log);
    view_index(scan->view, &overlay, item->number, &tombstone.entry, true, scan->log);
    REPLICA_RECORD_PUT(scan->log, item->key, item->key_n, view_record_code, &tombstone);
}

static int scan_overlay(struct overlay_scan *overlay,
                        int (*visit)(void *context, const struct purge_item *item))
{
    struct purge_scan scan = {.kv = overlay->view->views->log, .visit = visit, .context = overlay};
    int rv;
    map_key_start(&scan.prefix, 'x', &overlay->view->info.options.id);
    view_record_init(&overlay->record);
    rv = purge_scan_some(&scan, &overlay->pass->position, PURGE_STEP_RECORDS);
    view_record_close(&overlay->record);
    return rv;
}

/* In a view that has been reloaded past the purge, a change is deliberate, because the reload of a view with changes waits
 * for this scan. Following and shared mounts move on without their users. */
static bool was_unknown(const struct overlay_scan *scan, const struct purge_digest *digest)
{
    const struct replica_view_options *options = &scan->view->info.options;
    return digest != NULL && digest->seq > scan->pass->volume->purge.state.loaded_seq &&
           (options->snapshot < digest->seq ||
            (options->flags & (REPLICA_VIEW_FOLLOWS | REPLICA_VIEW_SHARED)) != 0);
}

static bool copies_purged_file(const struct overlay_scan *scan)
{
    const struct replica_entry *entry = &scan->record.entry;
    return (scan->record.kept || entry->blob.kind == REPLICA_BLOB_INLINE) &&
           was_unknown(scan, purge_digest_find(&scan->pass->digests, purge_digest_of_data(entry)));
}

static bool moves_purged_file(const struct overlay_scan *scan)
{
    const struct view_origin *origin = &scan->record.origin;
    const struct replica_target_name name = view_name_of(origin->path);
    if (origin->path.size == 0 || scan->record.entry.kind != REPLICA_KIND_FILE ||
        REPLICA_MUTANT(PURGE_SPARES_MOVED_EDIT))
        return false;
    const struct purge_digest digest = purge_digest_match_name(&scan->pass->digests, &name);
    return was_unknown(scan, &digest) && origin->hlc < digest.hlc;
}

/* A record without a base is a new file. */
static int replaces_purged_file(const struct overlay_scan *scan, const struct purge_item *item,
                                bool *ret_replaces)
{
    const struct view_record *record = &scan->record;
    const struct purge_digest digest = purge_digest_match_name(&scan->pass->digests, &item->name);
    struct replica_stamp base = record->base;
    int rv = 0;
    *ret_replaces = (base.hlc > 0 || record->base_generation > 0) && was_unknown(scan, &digest);
    if (*ret_replaces && base.hlc == 0) /* The record names its base only by a generation. */
        rv = view_own_stamp(scan->view, record->base_generation, &base);
    *ret_replaces = *ret_replaces && base.hlc < digest.hlc;
    return rv;
}

/* Whether the record may have been published, as a version that is purged now. Voters that have forgotten its commit would
 * fetch its data again while the commit is stamped, and publish it again after the thaw.
 *
 * The final stamp can be later than the one that is known here, for a conditional commit or a repeated one. The volume
 * then keeps the file, and the view shows it again after its next reload. */
static bool may_be_purged_version(const struct overlay_scan *scan, const struct purge_item *item)
{
    const struct replica_view *view = scan->view;
    uint64_t hlc;

    if (item->number <= view->generations.last[VIEW_FORGOTTEN] && !REPLICA_MUTANT(PURGE_SPARES_FORGOTTEN))
        hlc = view->forgotten_hlc;
    else if (view->info.commit == REPLICA_COMMIT_STAMPED && view_record_is_frozen(view, item->number) &&
             !REPLICA_MUTANT(PURGE_SPARES_STAMPED))
        hlc = view->info.stamp.hlc;
    else
        return false;

    return purge_digest_matches(&scan->pass->digests, &item->name, &scan->record.entry, hlc);
}

/* A group may have published the file before the purge. Its member learns the stamp only with the outcome, which the voters
 * may have forgotten. */
static bool is_purged_part(const struct overlay_scan *scan, const struct purge_item *item)
{
    if (scan->view->info.commit != REPLICA_COMMIT_JOINED || !view_record_is_frozen(scan->view, item->number))
        return false;
    if (scan->record.tombstone || scan->record.entry.kind != REPLICA_KIND_FILE)
        return false;

    const struct purge_digest digest = purge_digest_match_name(&scan->pass->digests, &item->name);
    return was_unknown(scan, &digest);
}

static int discard_record(void *context, const struct purge_item *item)
{
    struct overlay_scan *scan = context;
    const bool is_frozen = view_record_is_frozen(scan->view, item->number);
    const bool is_being_decided = is_frozen && scan->view->info.commit != REPLICA_COMMIT_FROZEN;
    bool replaces = false;
    int rv;
    if (is_frozen ? is_being_decided && REPLICA_MUTANT(PURGE_SPARES_UNDECIDED)
                  : item->number < scan->view->generations.dirty_low)
        return 0;
    rv = view_record_decode(item->value, item->value_n, &scan->record);
    if (rv == 0)
        rv = replaces_purged_file(scan, item, &replaces);
    if (rv != 0)
        return rv;
    const bool is_edit =
        replaces && scan->record.entry.kind == REPLICA_KIND_FILE; /* It still has most of its base. */
    const bool may_be_version = may_be_purged_version(scan, item);
    if (!is_edit && !may_be_version && !copies_purged_file(scan) && !moves_purged_file(scan) &&
        !is_purged_part(scan, item))
        return 0;
    erase_record(scan, item);
    /* Such a commit keeps its proposal. If it fails, the thaw finds the change discarded. */
    if (is_being_decided && !scan->view->info.has_purged_commit)
        replica_view_commit_note_purge(scan->view, scan->log);
    scan->has_changed_commit = scan->has_changed_commit || (is_frozen && !is_being_decided);
    return may_be_version ? purge_pass_note_entry(scan->pass, &scan->record.entry, scan->log) : 0;
}

int replica_purge_pass_discard(struct replica_purge_pass *pass, struct replica_view *view,
                               struct replica_kv_batch *log, bool *ret_changed)
{
    struct overlay_scan scan = {.pass = pass, .view = view, .log = log};
    const size_t count = log->count;
    const int rv = scan_overlay(&scan, discard_record);
    if (log->count > count)
        invalidate_readers(view, log);
    *ret_changed = scan.has_changed_commit;
    return rv;
}

static bool is_uncommitted_copy(const struct overlay_scan *scan, const struct purge_item *item)
{
    return purge_pass_has_data(scan->pass, &scan->record.entry) ||
           (scan->record.entry.kind == REPLICA_KIND_FILE &&
            replica_purge_pass_has_path(scan->pass, item->name.path));
}

static int erase_committed(void *context, const struct purge_item *item)
{
    struct overlay_scan *scan = context;
    const struct replica_view *view = scan->view;
    const struct replica_entry *entry = &scan->record.entry;
    const bool is_frozen = view_record_is_frozen(view, item->number);
    struct replica_stamp stamp =
        view->info.commit == REPLICA_COMMIT_STAMPED ? view->info.stamp : (struct replica_stamp){0};
    int rv = view_record_decode(item->value, item->value_n, &scan->record);
    if (rv != 0 || !purge_digest_matches(&scan->pass->digests, &item->name, entry, 0))
        return rv;
    if (is_frozen ? view->info.commit == REPLICA_COMMIT_FROZEN
                  : item->number >= view->generations.dirty_low) {
        scan->pass->next.copies_n += is_uncommitted_copy(scan, item);
        return 0;
    }
    if (!is_frozen)
        rv = view_own_stamp(view, item->number, &stamp);
    if (rv != 0 || !purge_digest_matches(&scan->pass->digests, &item->name, entry, stamp.hlc))
        return rv;
    if (is_frozen)
        return REPLICA_E_BUSY;
    erase_record(scan, item);
    return purge_pass_note_entry(scan->pass, entry, scan->log);
}

int replica_purge_pass_erase_view(struct replica_purge_pass *pass, struct replica_view *view,
                                  struct replica_kv_batch *log)
{
    struct overlay_scan scan = {.pass = pass, .view = view, .log = log};
    const int rv = scan_overlay(&scan, erase_committed);
    if (rv == 0 && pass->volume->purge.state.needs_wipe)
        invalidate_readers(view, log);
    return rv;
}
