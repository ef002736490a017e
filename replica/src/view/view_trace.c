#include "view/view_trace.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

uint64_t view_trace_earlier(uint64_t a, uint64_t b)
{
    if (a == 0 || b == 0)
        return a + b;
    return replica_min(a, b);
}

uint64_t view_trace_draft(const struct view_record *record)
{
    const struct replica_entry *entry = &record->entry;

    if (record->tombstone || entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_DRAFT)
        return 0;
    return entry->blob.draft;
}

/* A shared view commits each removal and rename at once, and the changes of the other two end with the node. */
static bool needs_order(const struct replica_view *view)
{
    const struct replica_view_options *options = &view->info.options;
    return !(options->flags & (REPLICA_VIEW_SHARED | REPLICA_VIEW_PRIVATE)) && !options->mount.is_scratch;
}

static bool is_dirty(const struct replica_view *view, const struct view_record *record)
{
    return record != NULL && !record->derived && record->generation >= view->generations.dirty_low;
}

static bool is_overwritten(const struct replica_view *view, const struct view_trace_change *change)
{
    return is_dirty(view, change->beneath) && change->beneath->generation == change->record->generation;
}

static void set_from(struct view_trace_copy *copy, struct replica_path from)
{
    if (from.size > 0)
        memcpy(copy->text, from.text, from.size);
    copy->trace.from = (struct replica_path){copy->text, from.size};
}

/* The position of the oldest change that the new record hides for good, or 0. */
static uint64_t find_displaced(const struct replica_view *view, const struct view_trace_change *change)
{
    const struct view_record *beneath = change->beneath;

    if (!is_dirty(view, beneath) || REPLICA_MUTANT(SALVAGE_FORGET_DISPLACED))
        return 0;

    /* Removing a name and creating it again is one replacement, which begins with the removal. */
    if (beneath->tombstone)
        return view_trace_earlier(beneath->trace.since, beneath->trace.order);

    /* A record of an older generation stays beneath, and has its own trace. */
    return is_overwritten(view, change) ? beneath->trace.since : 0;
}

/* Whether the entry moves as a part of its directory. A directory that is not staged moves together with a graft. */
static bool is_carried(const struct replica_view *view, const struct view_trace_change *change)
{
    if (change->record->generation != view->generations.stage)
        return change->record->entry.kind == REPLICA_KIND_DIRECTORY;

    assert(view->move != NULL);
    return replica_path_is_below(change->from, (struct replica_path){view->move->from, view->move->from_n});
}

static bool has_same_data(const struct replica_entry *a, const struct replica_entry *b)
{
    if (a->kind != b->kind || a->blob.kind != b->blob.kind)
        return false;
    if (a->blob.kind == REPLICA_BLOB_DRAFT)
        return a->blob.draft == b->blob.draft;
    if (a->blob.kind == REPLICA_BLOB_CONTENT)
        return replica_content_id_equal(&a->blob.content, &b->blob.content);
    return replica_bytes_compare(a->blob.data, a->blob.size, b->blob.data, b->blob.size) == 0;
}

static int trace_arrival(struct replica_view *view, const struct view_trace_change *change, uint64_t position,
                         struct view_trace_copy *copy)
{
    const struct replica_target_name from = view_name_of(change->from);
    struct view_record source = {0};

    const int rv = view_record_find(view, &from, &source);
    if (rv == 0 && is_dirty(view, &source))
        copy->trace.since = view_trace_earlier(copy->trace.since, source.trace.since);

    /* The second half of an exchange finds the first one's entry at its source. */
    const bool is_committed = rv != 0 || !view_record_is_uncommitted(view, source.generation);
    const bool is_copy =
        is_committed || (source.trace.is_copy && has_same_data(&source.entry, &change->record->entry));
    view_record_close(&source);

    /* The first hard link moves a file into an object, which is no rename. */
    if (change->name->target == REPLICA_TARGET_PATH) {
        copy->trace.order = position;
        copy->trace.is_carried = is_carried(view, change);
        copy->trace.is_copy = is_copy;
        set_from(copy, change->from);
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A staged rename is one change, although other views create drafts between its steps. */
static uint64_t find_position(const struct replica_view *view, const struct view_record *record)
{
    const bool is_staged = view->move != NULL && record->generation == view->generations.stage;
    const uint64_t draft = is_staged ? view->move->newest_draft : view->views->newest_draft;

    return replica_max(draft, 1); /* 0 stands for none. */
}

int view_trace_find(struct replica_view *view, const struct view_trace_change *change,
                    struct view_trace_copy *ret_copy)
{
    const struct view_record *record = change->record, *beneath = change->beneath;
    const uint64_t draft = view_trace_draft(record);
    struct entry_trace *trace = &ret_copy->trace;

    *trace = (struct entry_trace){0};
    if (change->continues && beneath != NULL && view_record_is_uncommitted(view, beneath->generation))
        trace->is_appended = beneath->trace.is_appended;
    if (!needs_order(view))
        return 0;

    view->views->newest_draft = replica_max(view->views->newest_draft, draft);
    const uint64_t position = find_position(view, record);

    if (record->tombstone) {
        trace->order = position;
        trace->since = find_displaced(view, change);
        return 0;
    }

    /* A directory has no data that could be destroyed. */
    if (record->entry.kind != REPLICA_KIND_DIRECTORY)
        trace->since = view_trace_earlier(draft != 0 ? draft : position, find_displaced(view, change));
    if (change->from.size > 0)
        return trace_arrival(view, change, position, ret_copy);

    /* A later write or chmod does not change where the entry has come from. */
    if (change->continues && is_overwritten(view, change)) {
        trace->order = beneath->trace.order;
        trace->is_carried = beneath->trace.is_carried;
        set_from(ret_copy, beneath->trace.from);
    }
    return 0;
}
