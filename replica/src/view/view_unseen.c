#include "replica/view_unseen.h"

#include "replica/bookkeeping.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "view/view.h"

#include <stdlib.h>
#include <string.h>

#define INTERVAL_MS_MIN 1000 /* between two checks of a note */
#define NS_PER_MS       1000000
#define UNSET           UINT64_MAX

/* What a commit does with a directory. */
enum note_kind {
    NOTE_FILLED,  /* It writes an entry in it. */
    NOTE_WRITTEN, /* It creates the directory, or changes its attributes. */
    NOTE_REMOVED, /* It renames or removes it. */
    NOTE_PRIVATE, /* It has no op for it, because the view has both created and removed it. */
    NOTE_REVIVED, /* A reload has shown its removal while the view had uncommitted files in it. */
};

enum note_stage {
    STAGE_EDIT,    /* An edit has made it, and it waits for that edit's commit. */
    STAGE_OP,      /* An op has made it, so it ends if that commit is thawed. */
    STAGE_WATCHED, /* The node has taken it. */
    STAGE_FOUND,   /* The view has yet to report its directory. */
};

struct note {
    struct replica_link link; /* in the view, and then in the node's list */
    struct replica_slot slot;
    struct replica_link unsaved;
    uint64_t number;     /* in the kv; 0: it is not saved */
    uint64_t generation; /* of the edit or the commit */
    enum note_stage stage;
    enum note_kind kind;
    struct replica_id volume, view;
    struct replica_stamp seen;       /* of the version or removal that the view had seen there */
    struct replica_stamp stamp;      /* of the commit */
    uint64_t time_ms;                /* when the commit began, by the wall clock */
    struct replica_dot dot;          /* of the commit */
    uint64_t taken_seq, checked_seq; /* taken_seq is UNSET until the volume is known */
    uint64_t taken_ms, due_ms;       /* taken_ms is UNSET until the first check since the start */
    struct replica_buffer position;  /* of a search that has run out of reads */
    size_t size;
    char text[];
};

static const struct replica_stamp NO_STAMP = {0};

static struct replica_path path_of(const struct note *note)
{
    return (struct replica_path){note->text, note->size};
}

/* In both functions, node is NULL if notes are not saved. */
static void set_stage(struct replica_unseen *node, struct note *note, enum note_stage stage)
{
    note->stage = stage;
    if (node != NULL && !replica_list_is_linked(&note->unsaved))
        replica_list_append(&node->unsaved, &note->unsaved);
}

static void free_note(struct replica_unseen *node, struct note *note)
{
    if (node != NULL) {
        uint8_t number[8];
        replica_u64_encode(note->number, number);
        replica_list_remove(&node->unsaved, &note->unsaved);
        if (note->number != 0)
            (void)replica_buffer_append(&node->ended, number, sizeof number);
    }
    replica_buffer_close(&note->position);
    free(note);
}

/* The notes of a view */

static void free_notes(const struct replica_view *view, struct replica_list *list)
{
    while (list->n > 0)
        free_note(view->views->unseen, REPLICA_ITEM(replica_list_pop(list), struct note, link));
}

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
    note->generation = list == &unseen->dirty ? view->generations.newest : view->frozen.low;
    set_stage(view->views->unseen, note, list == &unseen->dirty ? STAGE_EDIT : STAGE_OP);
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

static void drop_earlier(struct replica_unseen *unseen, const struct replica_id *view, enum note_kind kind,
                         struct replica_path directory);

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

    /* The directory is the view's own again. A rename keeps its old mtime, so it would pass for another writer's. */
    if (!record->tombstone && view->views->unseen != NULL)
        drop_earlier(view->views->unseen, &view->info.options.id, NOTE_PRIVATE, name->path);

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
        if (note->stage == STAGE_EDIT)
            replica_list_prepend(&unseen->dirty, &note->link);
        else
            free_note(view->views->unseen, note);
    }
}

void view_unseen_close(struct replica_view *view)
{
    struct view_unseen *unseen = &view->unseen;
    view_unseen_freeze(view);
    free_notes(view, &unseen->notes);
    free_notes(view, &unseen->reports);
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

static void unlist_note(struct replica_unseen *unseen, struct note *note)
{
    replica_table_remove(&unseen->table, &note->slot);
    replica_list_remove(&unseen->list, &note->link);
}

static void drop_note(struct replica_unseen *unseen, struct note *note)
{
    unlist_note(unseen, note);
    free_note(unseen, note);
}

/* Takes the note. view may be NULL. */
static void keep_report(struct replica_unseen *unseen, struct replica_view *view, struct note *note)
{
    if (view == NULL || view->unseen.reports.n == REPLICA_VIEW_UNSEEN_MAX) {
        free_note(unseen, note);
        return;
    }
    (void)replica_path_set_add(&view->unseen.found, path_of(note));
    replica_list_append(&view->unseen.reports, &note->link);
    set_stage(view->views->unseen, note, STAGE_FOUND);
}

static void report_split(struct replica_unseen *unseen, struct note *note, struct replica_unseen_check *check)
{
    struct replica_view *view = replica_view_find(check->views, &note->view);
    struct replica_path_set *found = view == NULL ? NULL : &view->unseen.found;
    if (found != NULL && replica_path_set_covers(found, found->n, path_of(note))) {
        drop_note(unseen, note);
        return;
    }
    check->visit(check->context, &note->volume, path_of(note));
    unlist_note(unseen, note);
    keep_report(unseen, view, note);
}

/* Until the commit is applied, the map also has the files that it removes. */
static int check_note(struct replica_unseen *unseen, struct note *note, struct replica_unseen_check *check)
{
    const struct replica_volume *volume = check->find_volume(check->context, &note->volume);
    const struct replica_volume_state *state = volume == NULL ? NULL : replica_volume_state(volume);
    if (note->taken_ms == UNSET)
        note->taken_ms = check->now_ms;
    if (note->taken_seq == UNSET && state != NULL) {
        note->taken_seq = state->ordered_seq;
        set_stage(check->views->unseen, note, STAGE_WATCHED);
    }
    const uint64_t age_ms = check->now_ms - note->taken_ms;
    const bool is_applied = state != NULL &&
                            state->applied_seq >= replica_min(note->taken_seq, state->ordered_seq) &&
                            (note->dot.seq == 0 || replica_vector_covers_dot(&state->applied, &note->dot));
    bool is_split = false;
    int rv = 0;
    if (is_applied && note->checked_seq != state->applied_seq) {
        rv = judge(note, volume, &check->reads, &is_split);
        if (rv == REPLICA_E_AGAIN)
            return 0;
        note->checked_seq = state->applied_seq;
    }
    if (is_split)
        report_split(unseen, note, check);
    else if (volume == NULL || age_ms >= REPLICA_VIEW_UNSEEN_WATCH_MS ||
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

static uint64_t hash_note(const struct replica_id *view, enum note_kind kind, struct replica_path directory)
{
    return replica_table_hash(replica_table_hash(kind, view, sizeof *view), directory.text, directory.size);
}

static void drop_earlier(struct replica_unseen *unseen, const struct replica_id *view, enum note_kind kind,
                         struct replica_path directory)
{
    const uint64_t hash = hash_note(view, kind, directory);

    REPLICA_TABLE_MATCHES (struct note, other, &unseen->table, slot, hash)
        if (other->kind == kind && replica_id_equal(&other->view, view) &&
            replica_bytes_compare(other->text, other->size, directory.text, directory.size) == 0) {
            drop_note(unseen, other);
            return;
        }
}

/* A note replaces the view's earlier one of the same directory and kind. Errors: NOMEM. */
static int adopt_note(struct replica_unseen *unseen, struct note *note)
{
    const uint64_t hash = hash_note(&note->view, note->kind, path_of(note));

    drop_earlier(unseen, &note->view, note->kind, path_of(note));
    if (unseen->list.n == REPLICA_VIEW_UNSEEN_NOTES)
        drop_note(unseen, REPLICA_ITEM(replica_list_last(&unseen->list), struct note, link));
    if (replica_table_add(&unseen->table, &note->slot, hash) != 0) {
        free_note(unseen, note);
        return REPLICA_E_NOMEM;
    }
    note->taken_ms = UNSET;
    replica_list_prepend(&unseen->list, &note->link);
    return 0;
}

static size_t count_finished(const struct replica_view *view)
{
    return view->info.commit != REPLICA_COMMIT_NONE ? view->unseen.finished_n : view->unseen.notes.n;
}

static int take_notes(struct replica_unseen *unseen, struct replica_view *view, uint64_t seq)
{
    const size_t n = count_finished(view);
    int rv = 0;
    view->unseen.finished_n = 0;
    if (view->info.commit == REPLICA_COMMIT_NONE)
        replica_path_set_close(&view->unseen.whole);
    for (size_t i = 0; i < n && rv == 0; i++) {
        struct note *note = REPLICA_ITEM(replica_list_pop(&view->unseen.notes), struct note, link);
        note->dot = view->last.dot;
        note->stamp = view->last.stamp;
        note->taken_seq = seq;
        set_stage(view->views->unseen, note, STAGE_WATCHED);
        rv = adopt_note(unseen, note);
    }
    view->unseen.is_resumed &= view->unseen.notes.n > 0;
    return rv;
}

int replica_view_unseen_take(struct replica_unseen *unseen, struct replica_view *view,
                             struct replica_unseen_check *check)
{
    const struct replica_volume *volume = check->find_volume(check->context, &view->info.options.volume);
    const size_t n = count_finished(view);
    const int rv = take_notes(unseen, view, volume == NULL ? 0 : replica_volume_state(volume)->applied_seq);
    return rv != 0 ? rv : check_newest(unseen, n, check);
}

void view_unseen_leave(struct replica_view *view)
{
    if (view->views->unseen != NULL)
        (void)take_notes(view->views->unseen, view, UNSET);
}

/* Between the parts of a large change, a removed directory can still have the view's own files. */
int replica_view_unseen_check(struct replica_unseen *unseen, struct replica_unseen_check *check)
{
    int rv = 0;
    for (size_t i = 0; i < check->views->n && rv == 0; i++)
        if (check->views->items[i]->unseen.is_resumed && check->views->items[i]->parts_low == 0)
            rv = take_notes(unseen, check->views->items[i], UNSET);
    return rv != 0 ? rv : check_newest(unseen, SIZE_MAX, check);
}

void replica_view_unseen_close(struct replica_unseen *unseen)
{
    REPLICA_LIST_EACH (struct note, note, &unseen->list, link)
        drop_note(unseen, note);
    replica_table_close(&unseen->table);
    replica_buffer_close(&unseen->ended);
}

void replica_view_unseen_report(struct replica_view *view, struct replica_buffer *out)
{
    replica_pack_array(out, view->unseen.found.n);
    replica_path_set_pack(out, &view->unseen.found);
    replica_path_set_close(&view->unseen.found);
    free_notes(view, &view->unseen.reports);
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

/* The copy in the kv */

struct saved_note {
    struct note *note;
    struct replica_path path;
};

static void code_note(struct replica_codec *c, struct saved_note *saved)
{
    struct note *note = saved->note;
    replica_codec_begin(c);
    replica_codec_uint(c, &note->stage, STAGE_FOUND);
    replica_codec_uint(c, &note->kind, NOTE_REVIVED);
    replica_codec_id(c, &note->volume);
    replica_codec_id(c, &note->view);
    replica_codec_uint(c, &note->generation, UINT64_MAX);
    replica_codec_str(c, &saved->path.text, &saved->path.size, REPLICA_PATH_MAX);
    replica_codec_stamp(c, &note->seen);
    replica_codec_stamp(c, &note->stamp);
    replica_codec_uint(c, &note->time_ms, UINT64_MAX);
    replica_codec_dot(c, &note->dot);
    replica_codec_uint(c, &note->taken_seq, UINT64_MAX);
    replica_codec_end(c);
}

/* The key "u" alone is a fence, at which other scans stop before they reach the deleted notes. */
void replica_view_unseen_save(struct replica_unseen *unseen, struct replica_kv_batch *log)
{
    uint8_t key[1 + 8] = {'u'};
    for (size_t at = 0; at < unseen->ended.size; at += 8) {
        memcpy(key + 1, unseen->ended.data + at, 8);
        replica_kv_batch_delete(log, key, sizeof key);
    }
    replica_buffer_close(&unseen->ended);
    while (unseen->unsaved.n > 0) {
        struct note *note = REPLICA_ITEM(replica_list_pop(&unseen->unsaved), struct note, unsaved);
        const struct saved_note saved = {note, path_of(note)};
        if (unseen->last_number == 0)
            replica_kv_batch_put(log, key, 1, "", 0);
        if (note->number == 0)
            note->number = ++unseen->last_number;
        replica_u64_encode(note->number, key + 1);
        REPLICA_RECORD_PUT(log, key, sizeof key, code_note, &saved);
    }
}

/* Takes the note. Its generation says what has become of its commit. */
static void return_note(struct replica_unseen *unseen, struct replica_view *view, struct note *note)
{
    if (view == NULL || (note->generation >= view->generations.dirty_low && note->stage == STAGE_OP)) {
        free_note(unseen, note);
    } else if (note->generation >= view->generations.dirty_low) {
        replica_list_append(&view->unseen.dirty, &note->link);
    } else {
        const bool is_finished = !view_record_is_frozen(view, note->generation);
        replica_list_insert(&view->unseen.notes, is_finished ? view->unseen.notes.first : NULL, &note->link);
        view->unseen.finished_n += is_finished;
        view->unseen.is_resumed = true;
    }
}

static int load_note(struct replica_views *views, const uint8_t *value, size_t n)
{
    struct note fields = {.number = views->unseen->last_number};
    struct saved_note saved = {.note = &fields};
    if (REPLICA_DECODE(value, n, code_note, &saved) != 0)
        return REPLICA_E_CORRUPT;
    struct note *note = malloc(sizeof *note + saved.path.size);
    if (note == NULL)
        return REPLICA_E_NOMEM;
    *note = fields;
    note->size = saved.path.size;
    memcpy(note->text, saved.path.text, note->size);
    if (note->stage == STAGE_WATCHED)
        return adopt_note(views->unseen, note);
    (note->stage == STAGE_FOUND ? keep_report : return_note)(views->unseen,
                                                             replica_view_find(views, &note->view), note);
    return 0;
}

int replica_view_unseen_load(struct replica_unseen *unseen, struct replica_views *views)
{
    static const uint8_t first[1 + 8] = {'u'};
    struct replica_scan scan =
        REPLICA_SCAN(views->log, first, 1, .rest_min = 8, .from = first, .from_n = sizeof first);
    views->unseen = unseen;
    while (!REPLICA_MUTANT(RESTART_FORGETS_SPLITS) && replica_scan_next(&scan)) {
        unseen->last_number = replica_u64_decode(scan.rest);
        scan.rv = load_note(views, scan.value, scan.value_n);
    }
    return replica_scan_end(&scan);
}
