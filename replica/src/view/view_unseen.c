#include "replica/view_unseen.h"

#include "replica/bookkeeping.h"
#include "replica/error.h"
#include "replica/number.h"
#include "view/view.h"

#include <stdlib.h>
#include <string.h>

#define INTERVAL_MS_MIN 1000 /* between two checks of a note */
#define NS_PER_MS       1000000

/* What a commit does with a directory. */
enum note_kind {
    NOTE_FILLED,  /* It writes an entry in it. */
    NOTE_WRITTEN, /* It creates the directory, or changes its attributes. */
    NOTE_REMOVED, /* It renames or removes it. */
    NOTE_PRIVATE, /* It has no op for it, because the view has both created and removed it. */
    NOTE_REVIVED, /* A reload has shown its removal while the view had uncommitted files in it. */
};

struct note {
    struct replica_link link; /* in the view, and then in the node's list */
    struct replica_slot slot;
    enum note_kind kind;
    struct replica_id volume, view;
    struct replica_stamp seen;  /* of the version or removal that the view had seen there */
    struct replica_stamp stamp; /* of the commit */
    uint64_t time_ms;           /* when the commit began, by the wall clock */
    struct replica_dot dot;     /* of the commit */
    uint64_t taken_seq, checked_seq;
    uint64_t taken_ms, due_ms;
    struct replica_buffer position; /* of a search that has run out of reads */
    size_t size;
    char text[];
};

static const struct replica_stamp NO_STAMP = {0};

static struct replica_path path_of(const struct note *note)
{
    return (struct replica_path){note->text, note->size};
}

static void free_note(struct note *note)
{
    replica_buffer_close(&note->position);
    free(note);
}

/* The notes of a view */

static struct note *last_note(const struct replica_view *view)
{
    return REPLICA_ITEM(replica_list_last(&view->unseen.notes), struct note, link);
}

/* The result is only a warning, so a note that does not fit is left out. The commits of a shared view are conditional, so they
 * cannot split a directory unnoticed. */
static void add_note(struct replica_view *view, struct replica_list *list, enum note_kind kind,
                     struct replica_path directory, const struct replica_stamp *seen)
{
    const struct view_unseen *unseen = &view->unseen;
    if (directory.size == 0 || (view->info.options.flags & REPLICA_VIEW_SHARED) != 0 ||
        unseen->notes.n + unseen->dirty.n == REPLICA_VIEW_UNSEEN_NOTES)
        return;
    struct note *note = calloc(1, sizeof *note + directory.size);
    if (note == NULL)
        return;
    note->kind = kind;
    note->volume = view->info.options.volume;
    note->view = view->info.options.id;
    note->seen = *seen;
    note->time_ms = view->frozen.time_ms;
    note->size = directory.size;
    memcpy(note->text, directory.text, directory.size);
    replica_list_append(list, &note->link);
}

static void note_parent(struct replica_view *view, struct replica_path path)
{
    const struct note *last = view->unseen.notes.n > view->unseen.finished_n ? last_note(view) : NULL;
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);
    if (last == NULL || replica_bytes_compare(last->text, last->size, parent.text, parent.size) != 0)
        add_note(view, &view->unseen.notes, NOTE_FILLED, parent, &NO_STAMP);
}

/* Ops are sorted by parent, so a directory comes before its contents. These need no notes if the directory is new or gone. */
void view_unseen_note(struct replica_view *view, const struct replica_target_name *name,
                      const struct view_record *record, const struct replica_stamp *base)
{
    struct view_unseen *unseen = &view->unseen;
    const bool is_new = replica_stamp_is_zero(base);
    if (name->target != REPLICA_TARGET_PATH ||
        replica_path_set_covers(&unseen->whole, unseen->whole.n, name->path))
        return;
    if (!record->tombstone)
        note_parent(view, name->path);
    if (record->entry.kind != REPLICA_KIND_DIRECTORY || name->path.size == 0)
        return;
    if (record->tombstone || is_new)
        (void)replica_path_set_add(&unseen->whole, name->path);
    if (record->tombstone)
        add_note(view, &unseen->notes, is_new ? NOTE_PRIVATE : NOTE_REMOVED, name->path, &NO_STAMP);
    else if (!is_new)
        add_note(view, &unseen->notes, NOTE_WRITTEN, name->path, base);
}

/* The op of a new directory has no base, so only now is it known which removal the view has seen. */
void view_unseen_create(struct replica_view *view, struct replica_path directory,
                        const struct replica_stamp *removal)
{
    add_note(view, &view->unseen.dirty, NOTE_WRITTEN, directory, removal);
}

/* If the volume has files there, the split has been reported when they were committed. */
void view_unseen_revive(struct replica_view *view, struct replica_path directory)
{
    const struct replica_map map = view_volume_map(view);
    bool has_files = true;
    struct replica_buffer position = {0};
    if (map_below_search(&map, directory, view->info.options.snapshot, &position, &(size_t){SIZE_MAX},
                         &has_files) == 0 &&
        !has_files)
        add_note(view, &view->unseen.dirty, NOTE_REVIVED, directory, &NO_STAMP);
}

void view_unseen_freeze(struct replica_view *view)
{
    struct view_unseen *unseen = &view->unseen;
    unseen->finished_n = unseen->notes.n;
    unseen->written_n = unseen->dirty.n;
    while (unseen->dirty.n > 0)
        replica_list_append(&unseen->notes, replica_list_pop(&unseen->dirty));
    replica_path_set_close(&unseen->whole);
}

/* The next commit notes its ops again. */
void view_unseen_thaw(struct replica_view *view)
{
    struct view_unseen *unseen = &view->unseen;
    while (unseen->notes.n > unseen->finished_n) {
        struct note *note = last_note(view);
        replica_list_remove(&unseen->notes, &note->link);
        if (unseen->notes.n < unseen->finished_n + unseen->written_n)
            replica_list_prepend(&unseen->dirty, &note->link);
        else
            free_note(note);
    }
}

void view_unseen_close(struct replica_view *view)
{
    struct view_unseen *unseen = &view->unseen;
    view_unseen_freeze(view);
    REPLICA_LIST_EACH (struct note, note, &unseen->notes, link)
        free_note(note);
    replica_path_set_close(&unseen->found);
    *unseen = (struct view_unseen){0};
}

/* Judging a note */

/* Finds a removal between the version that the view had seen and its own. */
static int find_removal(void *context, const struct replica_version *version)
{
    const struct note *note = context;
    return version->tombstone && version->entry.kind == REPLICA_KIND_DIRECTORY &&
           replica_stamp_compare(&version->stamp, &note->seen) > 0 &&
           replica_stamp_compare(&version->stamp, &note->stamp) < 0;
}

/* `live` is the winning version of the directory. Sets whether it contradicts a removal. */
static int judge_live(struct note *note, const struct replica_map *map, const struct replica_version *live,
                      bool *ret_is_suspect)
{
    const bool is_concurrent = live->apply_seq <= note->taken_seq;
    const int rv =
        note->kind == NOTE_WRITTEN ? replica_map_history(map, path_of(note), find_removal, note) : 0;
    *ret_is_suspect = rv > 0 || note->kind == NOTE_REVIVED || (note->kind == NOTE_REMOVED && is_concurrent) ||
                      (note->kind == NOTE_PRIVATE &&
                       (is_concurrent || live->entry.mtime_ns / NS_PER_MS < (int64_t)note->time_ms));
    return rv > 0 ? 0 : rv;
}

/* Errors: AGAIN (*reads is used up), CORRUPT, IO, NOMEM. */
static int judge(struct note *note, const struct replica_volume *volume, size_t *reads, bool *ret_is_split)
{
    const struct replica_target_name name = view_name_of(path_of(note));
    const struct replica_map *map = replica_volume_map(volume);
    const uint64_t seq = replica_volume_state(volume)->applied_seq;
    struct replica_version version;
    bool is_suspect = true;
    int rv;
    --*reads;
    replica_version_init(&version);
    rv = replica_map_get(map, &name, seq, &version);
    if (rv == 0 && !version.tombstone)
        rv = judge_live(note, map, &version, &is_suspect);
    replica_version_close(&version);
    *ret_is_split = false;
    if (rv == REPLICA_E_NOTFOUND) {
        is_suspect = note->kind == NOTE_PRIVATE;
        rv = 0;
    }
    if (rv == 0 && is_suspect)
        return map_below_search(map, path_of(note), seq, &note->position, reads, ret_is_split);
    replica_buffer_close(&note->position);
    return rv;
}

/* The notes of a node */

static void drop_note(struct replica_unseen *unseen, struct note *note)
{
    replica_table_remove(&unseen->table, &note->slot);
    replica_list_remove(&unseen->list, &note->link);
    free_note(note);
}

static void report_split(const struct note *note, struct replica_unseen_check *check)
{
    struct replica_view *view = replica_view_find(check->views, &note->view);
    struct replica_path_set *found = view == NULL ? NULL : &view->unseen.found;
    if (found != NULL && replica_path_set_covers(found, found->n, path_of(note)))
        return;
    if (found != NULL && found->n < REPLICA_VIEW_UNSEEN_MAX)
        (void)replica_path_set_add(found, path_of(note));
    check->visit(check->context, &note->volume, path_of(note));
}

/* Until the commit is applied, the map also has the files that it removes. */
static int check_note(struct replica_unseen *unseen, struct note *note, struct replica_unseen_check *check)
{
    const struct replica_volume *volume = check->find_volume(check->context, &note->volume);
    const struct replica_volume_state *state = volume == NULL ? NULL : replica_volume_state(volume);
    const uint64_t age_ms = check->now_ms - note->taken_ms;
    const bool is_applied =
        state != NULL && (note->dot.seq == 0 || replica_vector_covers_dot(&state->applied, &note->dot));
    bool is_split = false;
    int rv = 0;
    if (is_applied && note->checked_seq != state->applied_seq) {
        rv = judge(note, volume, &check->reads, &is_split);
        if (rv == REPLICA_E_AGAIN)
            return 0;
        note->checked_seq = state->applied_seq;
    }
    if (is_split)
        report_split(note, check);
    if (is_split || volume == NULL || age_ms >= REPLICA_VIEW_UNSEEN_WATCH_MS ||
        (is_applied && note->kind == NOTE_REVIVED))
        drop_note(unseen, note);
    else if (is_applied)
        note->due_ms = check->now_ms + (age_ms > INTERVAL_MS_MIN ? age_ms : INTERVAL_MS_MIN);
    return rv;
}

static int check_newest(struct replica_unseen *unseen, size_t n, struct replica_unseen_check *check)
{
    int rv = 0;
    REPLICA_LIST_EACH (struct note, note, &unseen->list, link) {
        if (n-- == 0 || check->reads == 0 || rv != 0)
            break;
        if (check->now_ms >= note->due_ms)
            rv = check_note(unseen, note, check);
    }
    return rv;
}

int replica_view_unseen_check(struct replica_unseen *unseen, struct replica_unseen_check *check)
{
    return check_newest(unseen, SIZE_MAX, check);
}

/* A note replaces the view's earlier one of the same directory and kind. Errors: NOMEM. */
static int adopt_note(struct replica_unseen *unseen, struct note *note)
{
    const uint64_t hash = replica_table_hash(replica_table_hash(note->kind, &note->view, sizeof note->view),
                                             note->text, note->size);
    REPLICA_TABLE_MATCHES (struct note, other, &unseen->table, slot, hash)
        if (other->kind == note->kind && replica_id_equal(&other->view, &note->view) &&
            replica_bytes_compare(other->text, other->size, note->text, note->size) == 0) {
            drop_note(unseen, other);
            break;
        }
    if (unseen->list.n == REPLICA_VIEW_UNSEEN_NOTES)
        drop_note(unseen, REPLICA_ITEM(replica_list_last(&unseen->list), struct note, link));
    if (replica_table_add(&unseen->table, &note->slot, hash) != 0) {
        free_note(note);
        return REPLICA_E_NOMEM;
    }
    replica_list_prepend(&unseen->list, &note->link);
    return 0;
}

int replica_view_unseen_take(struct replica_unseen *unseen, struct replica_view *view,
                             struct replica_unseen_check *check)
{
    const struct replica_volume *volume = check->find_volume(check->context, &view->info.options.volume);
    const bool is_committing = view->info.commit != REPLICA_COMMIT_NONE;
    const size_t n = is_committing ? view->unseen.finished_n : view->unseen.notes.n;
    int rv = 0;
    view->unseen.finished_n = 0;
    if (!is_committing)
        replica_path_set_close(&view->unseen.whole);
    for (size_t i = 0; i < n && rv == 0; i++) {
        struct note *note = REPLICA_ITEM(replica_list_pop(&view->unseen.notes), struct note, link);
        note->dot = view->last.dot;
        note->stamp = view->last.stamp;
        note->taken_seq = volume == NULL ? 0 : replica_volume_state(volume)->applied_seq;
        note->taken_ms = check->now_ms;
        rv = adopt_note(unseen, note);
    }
    return rv != 0 ? rv : check_newest(unseen, n, check);
}

void replica_view_unseen_close(struct replica_unseen *unseen)
{
    REPLICA_LIST_EACH (struct note, note, &unseen->list, link)
        drop_note(unseen, note);
    replica_table_close(&unseen->table);
}

void replica_view_unseen_report(struct replica_view *view, struct replica_buffer *out)
{
    replica_pack_array(out, view->unseen.found.n);
    replica_path_set_pack(out, &view->unseen.found);
    replica_path_set_close(&view->unseen.found);
}

uint64_t replica_view_unseen_commits(const struct replica_view *view, const struct replica_volume *volume)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    const struct replica_view_options *options = &view->info.options;
    uint64_t seq = options->snapshot;
    if (seq == 0 && replica_view_is_partial(options)) /* It has no place, so the vectors give an estimate. */
        seq = replica_excess(state->applied_seq, replica_excess(replica_vector_count(&state->applied),
                                                                replica_vector_count(&options->vector)));
    uint64_t n = replica_bookkeeping_commits_since(volume, seq);
    for (size_t i = 0; i < view->own_n && n > 0; i++)
        n -= replica_vector_covers_dot(&state->applied, &view->own[i].dot);
    return n;
}
