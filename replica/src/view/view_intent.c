#include "view/view_intent.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "view/view_reconcile.h"
#include "view/view_trace.h"
#include "view/view_unfinished.h"

#include <assert.h>

/* A rename puts a tombstone with the entry that has moved, or stages it. A directory's tombstone always has an entry, but
 * no data that could be lost. */
static bool is_moved_away(const struct replica_view *view, const struct view_intent_change *change,
                          const struct view_record *record)
{
    if (record->generation == view->generations.stage)
        return true;
    return change->entry != NULL && change->entry->kind != REPLICA_KIND_DIRECTORY;
}

/* Whether the record changes what is at its target, rather than replacing it. */
static bool is_edit(const struct replica_view *view, const struct view_intent_change *change,
                    const struct view_record *record)
{
    if (!change->has_existed || change->from.size > 0)
        return false;
    if (record->tombstone)
        return is_moved_away(view, change, record);

    /* A link is only put over a name of the same file. */
    return change->continues || record->entry.kind == REPLICA_KIND_DIRECTORY ||
           record->entry.kind == REPLICA_KIND_LINK;
}

/* Whether uncommitted renames have brought the entry back to where it was. The commit finds returns across
 * commits (view_return.c). After an error, the file is not known to have returned. */
static bool has_returned(struct replica_view *view, const struct replica_target_name *name,
                         const struct replica_entry *entry)
{
    struct replica_version before = {0};
    struct replica_view past;
    bool is_overlaid;

    view_lookup_past(view, view->generations.dirty_low - 1, &past);
    const bool is_same = view_record_merged(&past, name, &before, &is_overlaid) == 0 &&
                         view_sides_have_same_data(entry, view_sides_entry(&before));
    replica_version_close(&before);
    return is_same;
}

static bool undoes_uncommitted_rename(struct replica_view *view, const struct view_intent_change *change)
{
    const struct view_record *beneath = change->beneath;

    if (beneath == NULL || beneath->generation < view->generations.dirty_low || !beneath->tombstone)
        return false;

    /* A graft does not say whether it has moved the file or removed it. Only a move lets the file come back. */
    if (!beneath->derived && beneath->trace.intent.kind != ENTRY_EDIT)
        return false;
    return has_returned(view, change->name, change->entry);
}

/* A rename saves its target, unless it brings back what was there. */
static void set_intent_of_rename(struct replica_view *view, const struct view_intent_change *change,
                                 struct view_record *record)
{
    const struct view_record *beneath = change->beneath;
    struct entry_intent *intent = &record->trace.intent;
    struct view_record left = {0};

    /* After an error, the file is not known to have returned. */
    const bool has_left =
        beneath != NULL && beneath->tombstone &&
        view_return_find_left(view, change->name, beneath->generation, &record->entry, &left) == 0;

    if (has_left && left.generation >= view->generations.dirty_low) {
        /* The file comes back with the uncommitted change that it had. */
        *intent = left.trace.intent;
    } else if (!view_record_is_draft(record) && undoes_uncommitted_rename(view, change)) {
        if (!beneath->derived)
            *intent = beneath->trace.intent;
        intent->kind = ENTRY_EDIT;
    } else if (has_left || !view_record_is_draft(record)) {
        /* The commit finds out whether it had left in an earlier one. Any other draft is this view's own write, wherever it goes. */
        intent->kind = ENTRY_MOVE;
    }

    view_record_close(&left);
}

/* Whether a new file is created where an uncommitted rename has taken the old one away. Unlike a removal, that has replaced nothing. */
static bool follows_rotation(const struct replica_view *view, const struct view_intent_change *change,
                             const struct view_record *record)
{
    const struct view_record *beneath = change->beneath;

    if (record->tombstone || record->entry.kind != REPLICA_KIND_FILE || change->from.size > 0)
        return false;
    return beneath != NULL && beneath->tombstone && beneath->generation >= view->generations.dirty_low &&
           entry_intent_continues(&beneath->trace.intent);
}

/* The intent of the uncommitted change that an edit continues. A derived record has none, but stands for a rename. */
static struct entry_intent intent_beneath(struct replica_view *view, const struct view_intent_change *change)
{
    const struct view_record *beneath = change->beneath;
    struct entry_intent intent = {.kind = ENTRY_MOVE, .follows_commit = true};

    if (!beneath->derived)
        return beneath->trace.intent;

    /* A directory on its way would read the past for each of its tombstones, which need no such difference. */
    if (!change->continues)
        return intent;

    struct view_record left = {0};
    if (view_return_find_left(view, change->name, beneath->generation, &beneath->entry, &left) == 0 &&
        left.generation >= view->generations.dirty_low)
        intent = left.trace.intent;
    else if (!view_record_is_draft(beneath) && has_returned(view, change->name, &beneath->entry))
        intent.kind = ENTRY_EDIT;

    view_record_close(&left);
    return intent;
}

void view_intent_set(struct replica_view *view, const struct view_intent_change *change,
                     struct view_record *record)
{
    const struct view_record *beneath = change->beneath;
    const bool is_over_dirty = beneath != NULL && beneath->generation >= view->generations.dirty_low;
    struct entry_intent *intent = &record->trace.intent;

    if (change->name->target == REPLICA_TARGET_PATH && replica_journal_owner_size(change->name->path) > 0)
        view->may_have_journals = true;

    *intent = (struct entry_intent){.kind = ENTRY_SAVE, .written_ms = view->views->wall_ms, .is_own = true};

    /* A graft does not say what it has covered, so that may be a commit. */
    intent->follows_commit = beneath != NULL;
    if (is_over_dirty && !beneath->derived)
        intent->follows_commit = beneath->trace.intent.follows_commit;

    /* The first hard link moves a file's data into a new object, and writes none. */
    if (change->from.size > 0 && change->name->target == REPLICA_TARGET_OBJECT) {
        intent->written_ms = VIEW_LONG_AGO_MS;
        intent->is_own = beneath != NULL && beneath->trace.intent.is_own;
    }
    if (change->from.size > 0 && change->name->target == REPLICA_TARGET_PATH && !record->tombstone)
        set_intent_of_rename(view, change, record);
    if (follows_rotation(view, change, record))
        intent->kind = ENTRY_CREATE;
    if (!is_edit(view, change, record))
        return;

    /* An edit of an uncommitted change is part of that change. */
    if (is_over_dirty) {
        *intent = intent_beneath(view, change);
        return;
    }

    intent->kind = ENTRY_EDIT;
    intent->is_own = beneath != NULL && beneath->trace.intent.is_own;
}

/* Notes */

typedef void (*note_fn)(const struct replica_view *view, struct view_record *record);

static int note_target(struct replica_view *view, const struct replica_target_name *name, note_fn note,
                       struct replica_kv_batch *log)
{
    struct view_record record = {0};

    int rv = view_record_find(view, name, &record);
    if (rv == 0 && !record.derived && record.generation >= view->generations.dirty_low) {
        note(view, &record);
        rv = view_record_write(view, name, &record, log);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A file with hard links has a record for its data, and one for the name through which it was written. */
static int note_file(struct replica_view *view, struct replica_path path, note_fn note,
                     struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;

    int rv = view_unfinished_find_target(view, path, text, &name);
    if (rv == 0)
        rv = note_target(view, &name, note, log);
    if (rv != 0 || name.target == REPLICA_TARGET_PATH)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;

    name = (struct replica_target_name){.target = REPLICA_TARGET_PATH};
    rv = view_full_path(view, path, text, &name.path);
    return rv != 0 ? rv : note_target(view, &name, note, log);
}

static void note_save(const struct replica_view *view, struct view_record *record)
{
    record->trace.intent.kind = ENTRY_SAVE;
    record->trace.intent.written_ms = view->views->wall_ms;
    record->trace.intent.is_own = true;
}

/* A file that takes the place of a removed one replaces that, however it is written. */
static bool is_new(const struct view_record *record)
{
    return record->base_generation == 0 && replica_stamp_is_zero(&record->base);
}

/* A save changes the file under all its names, and `remora restore` repairs one name at a time. This is only advice, so errors are ignored. */
static void note_overwritten(struct replica_view *view, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record = {0};
    struct replica_path_set names = {0};
    uint32_t names_n;

    const bool has_version = view_unfinished_find_target(view, path, text, &name) == 0 &&
                             view_record_find(view, &name, &record) == 0 && !is_new(&record);
    view_record_close(&record);
    if (!has_version)
        return;

    if (name.target == REPLICA_TARGET_OBJECT && view_links_count(view, &name.object, &names_n) == 0 &&
        names_n <= REPLICA_VIEW_OVERWRITTEN_MAX)
        (void)view_links_list(view, &name.object, &names);
    for (size_t i = 0; i < names.n; i++)
        replica_view_overwritten_add(view, replica_path_set_at(&names, i));
    replica_view_overwritten_add(view, path);

    replica_path_set_close(&names);
}

int replica_view_intent_note_save(struct replica_view *view, struct replica_path path,
                                  struct replica_kv_batch *log)
{
    note_overwritten(view, path);
    return note_file(view, path, note_save, log);
}

int replica_view_intent_note_other_name(struct replica_view *view, struct replica_path path,
                                        struct replica_path other, bool is_save, struct replica_kv_batch *log)
{
    struct replica_entry link = {.kind = REPLICA_KIND_LINK};
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    struct replica_id object_of_other = {{0}};
    char text[REPLICA_PATH_MAX + 1];

    int rv = view_shared_find_object(view, path, &link.object);
    if (rv == 0)
        rv = view_shared_find_object(view, other, &object_of_other);

    /* A reload may have given that name to another file. */
    if (rv != 0 || replica_id_is_zero(&link.object) || !replica_id_equal(&link.object, &object_of_other))
        return rv;

    rv = view_full_path(view, other, text, &name.path);
    if (rv == 0)
        rv = view_write_refuse_alias(view, name.path);
    if (rv == 0)
        rv = view_write_check_parent(view, name.path, log);
    if (rv == 0)
        rv = view_record_put(view, &name, false, &link, log);
    if (rv == 0 && is_save)
        rv = note_target(view, &name, note_save, log);

    /* Nothing is written through an alias. */
    return rv == REPLICA_E_READONLY ? 0 : rv;
}

static void note_create(const struct replica_view *view, struct view_record *record)
{
    (void)view;
    if (is_new(record))
        record->trace.intent.kind = ENTRY_CREATE;
}

int replica_view_intent_note_create(struct replica_view *view, struct replica_path path,
                                    struct replica_kv_batch *log)
{
    return note_file(view, path, note_create, log);
}

static bool replaces_nothing(const struct view_record *record)
{
    return is_new(record) || record->trace.intent.kind == ENTRY_CREATE;
}

/* A program may create its log before it opens it. */
static void note_append(const struct replica_view *view, struct view_record *record)
{
    const bool is_empty = record->entry.kind == REPLICA_KIND_FILE && record->entry.size == 0;

    (void)view;
    if (record->trace.intent.kind == ENTRY_EDIT || (replaces_nothing(record) && is_empty))
        record->trace.intent.kind = ENTRY_APPEND;
}

static void note_new_log(const struct replica_view *view, struct view_record *record)
{
    (void)view;
    record->trace.is_appended = true;
    if (replaces_nothing(record))
        record->trace.intent.kind = ENTRY_APPEND;
}

int replica_view_intent_note_append(struct replica_view *view, struct replica_path path, bool is_created,
                                    struct replica_kv_batch *log)
{
    return note_file(view, path, is_created ? note_new_log : note_append, log);
}

/* Commits */

/* A graft has no time, so its changes count as made when they are committed. */
static struct entry_intent intent_of_graft(const struct replica_view *view, struct replica_path path,
                                           bool is_removed)
{
    struct entry_intent intent = {.kind = is_removed ? ENTRY_SAVE : ENTRY_MOVE, .follows_commit = true};

    for (size_t i = 0; i < view->grafts_n && is_removed; i++) {
        const struct view_graft *graft = view->grafts[i];
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path moved = path;

        /* A blind graft does not know which versions it has moved. */
        if (view_record_is_frozen(view, graft->generation) && !view_snapshot_is_blind(view, graft) &&
            view_graft_follow(graft, text, &moved) == 0)
            intent.kind = ENTRY_EDIT;
    }
    return intent;
}

/* The record was written while the commit of an older one was in flight. That commit was thawed, and is part of this one. */
static bool follows_thawed(const struct replica_view *view, const struct view_record *record)
{
    return record->base_generation >= view->frozen.low && record->base_generation < record->generation;
}

static void add_older(struct entry_intent *intent, const struct view_record *record, bool is_written)
{
    const struct entry_intent *older = &record->trace.intent;

    intent->follows_commit = older->follows_commit;
    if (!entry_intent_continues(intent) || older->kind == ENTRY_EDIT)
        return;
    if (intent->kind == ENTRY_APPEND && older->kind == ENTRY_CREATE && record->entry.size == 0)
        return;

    intent->kind = older->kind;
    if (!is_written)
        intent->written_ms = older->written_ms;
}

/* The writes to a file with hard links go to its object, also those that followed the save of this name. */
static int add_writes_of_object(struct replica_view *view, const struct replica_id *id,
                                struct entry_intent *intent)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = *id};
    struct view_record object = {0};

    const int rv = view_record_find_at(view, &name, view->frozen.high, &object);
    if (rv == 0 && view_record_is_frozen(view, object.generation))
        intent->written_ms = replica_max(intent->written_ms, object.trace.intent.written_ms);

    view_record_close(&object);
    return rv;
}

int view_intent_of_commit(struct replica_view *view, const struct replica_target_name *name,
                          struct entry_intent *ret_intent)
{
    struct view_record record = {0}, older = {0};
    assert(view->info.commit != REPLICA_COMMIT_NONE);

    int rv = view_record_find_at(view, name, view->frozen.high, &record);
    *ret_intent = record.trace.intent;
    if (rv == REPLICA_E_NOTFOUND || (rv == 0 && record.derived))
        *ret_intent = intent_of_graft(view, name->path, rv != 0 || record.tombstone);

    ret_intent->is_moved = rv == 0 && (record.derived || record.origin.path.size > 0);

    /* A record above a commit in flight inherits the origin, although it continues that commit's file. */
    ret_intent->is_new_file = rv == 0 && record.origin.hlc == VIEW_ORIGIN_NEW && record.base_generation == 0;

    older.generation = record.generation;
    older.base_generation = record.base_generation;
    while (rv == 0 && !older.derived && follows_thawed(view, &older)) {
        rv = view_record_find_at(view, name, older.base_generation, &older);

        /* A first hard link replaces the file's entry, but writes nothing. Writes through it are added below. */
        const bool is_written = !record.tombstone && record.entry.kind == REPLICA_KIND_FILE &&
                                !map_apply_keeps_bytes(&record.entry, &older.entry);
        if (rv == 0)
            add_older(ret_intent, &older, is_written);
    }

    if (rv == 0 && !record.derived && !record.tombstone && record.entry.kind == REPLICA_KIND_LINK)
        rv = add_writes_of_object(view, &record.entry.object, ret_intent);
    if ((ret_intent->kind == ENTRY_CREATE && record.entry.size > 0) || REPLICA_MUTANT(CONFLICT_ALL_ARE_SAVES))
        ret_intent->kind = ENTRY_SAVE;

    view_record_close(&older);
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}
