#include "view/view_seen.h"

#include "replica/error.h"
#include "view/view_reconcile.h"

#include <assert.h>

struct replica_entry view_seen_without_data(const struct replica_entry *file)
{
    struct replica_entry entry = *file;
    assert(file->kind == REPLICA_KIND_FILE);

    if (file->blob.kind == REPLICA_BLOB_INLINE)
        entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_CONTENT, .content = view_sides_data_id(file)};
    return entry;
}

void view_seen_set(const struct replica_view *view, const struct view_record *beneath,
                   const struct replica_entry *in_snapshot, struct view_record *record)
{
    const struct replica_entry *shown = in_snapshot;
    struct replica_id commit = record->base.commit;

    if (beneath != NULL) {
        /* The change continues an uncommitted one, and has taken over its base. A record that a graft derives has no such file. */
        if (beneath->generation >= view->generations.dirty_low) {
            record->trace.seen = beneath->trace.seen;
            return;
        }
        if (beneath->tombstone)
            return;

        /* A commit in flight has no stamp yet. Its file may still be a draft; see settle_later_records. */
        if (view_record_is_frozen(view, beneath->generation))
            commit = view->frozen.commit;
        shown = &beneath->entry;
    }

    if (shown->kind == REPLICA_KIND_FILE && !replica_id_is_zero(&commit))
        record->trace.seen = (struct entry_seen){.commit = commit, .file = view_seen_without_data(shown)};
}

int view_seen_find(const struct replica_view *view, const struct replica_target_name *name,
                   struct replica_version *ret_seen)
{
    struct view_record record = {.generation = view->frozen.high + 1}, oldest = {0};
    struct map_key overlay;
    int rv;
    assert(view->info.commit == REPLICA_COMMIT_FROZEN);

    /* A commit includes the generations of those that have failed, and the change began with the oldest record. */
    view_record_key(view, name, &overlay);
    const uint64_t floor = view->frozen.low - 1;
    while ((rv = view_record_newest(view, &overlay, floor, record.generation - 1, &record)) == 0) {
        view_record_close(&oldest);
        oldest = record;
        replica_buffer_init(&record.bytes);
    }
    view_record_close(&record);

    /* Without a content id, the record has no such file, or only a draft that was never settled. */
    const struct entry_seen *seen = &oldest.trace.seen;
    const bool is_known =
        seen->file.blob.kind == REPLICA_BLOB_CONTENT || seen->file.kind == REPLICA_KIND_DIRECTORY;
    if (rv != REPLICA_E_NOTFOUND || !is_known) {
        view_record_close(&oldest);
        return rv;
    }

    replica_version_close(ret_seen);
    *ret_seen =
        (struct replica_version){.bytes = oldest.bytes, .entry = seen->file, .stamp.commit = seen->commit};
    return 0;
}
