#include "view/view_times.h"

#include "replica/error.h"
#include "replica/map_time.h"
#include "replica/table.h"
#include "replica/tag.h"
#include "view/view_intent.h"
#include "view/view_seen.h"

#include <assert.h>

/* Notes are deleted after so many writes. A scan passes over all that was deleted before it, so it must not follow each commit. */
#define WRITES_BEFORE_SWEEP 1024

struct note {
    struct replica_directory_time time;
    uint64_t generation; /* in which it was written; 0: there is no note */
    /* The time came with a directory's entry, which has entry_mtime_ns. If that entry is taken back, the note ends with it. */
    bool is_of_entry;
    int64_t entry_mtime_ns;
    /* The time of the directory that a staged entry will replace. A move can be given up, or begin again, before it is shown. */
    struct replica_directory_time covered;
};

static void code_note(struct replica_codec *c, struct note *note)
{
    replica_codec_begin(c);
    replica_op_code_time(c, &note->time);
    replica_codec_uint(c, &note->generation, UINT64_MAX);
    replica_codec_bool(c, &note->is_of_entry);
    replica_codec_int(c, &note->entry_mtime_ns);
    if (replica_codec_has_more(c, note->covered.order != 0))
        replica_op_code_time(c, &note->covered);
    replica_codec_end(c);
}

/* The 00 keeps every path before the view's fence. */
static void note_key(const struct replica_view *view, struct replica_path dir, struct map_key *ret_key)
{
    map_key_start(ret_key, 'T', &view->info.options.id);
    map_key_append(ret_key, "", 1);
    map_key_append(ret_key, dir.text, dir.size);
}

/* A missing note reads as zero. */
static int read_note(const struct replica_view *view, struct replica_path dir, struct note *ret_note)
{
    struct replica_buffer value = {0};
    struct map_key key;

    *ret_note = (struct note){0};
    note_key(view, dir, &key);
    int rv = replica_kv_get(view->views->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_note, ret_note);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Reading */

/* The graft that has brought the directory along with one above it, or NULL. */
static struct view_graft *find_carrier(struct replica_view *view, struct replica_path dir)
{
    struct replica_path parent, name;

    if (dir.size == 0)
        return NULL;
    replica_path_split(dir, &parent, &name);
    return view_graft_over(view, parent);
}

/* As read_note, but it skips the note of another directory that had or will have this path. While a staged move is not
 * shown yet, its note has the time of the directory that is still there. */
static int find_note(struct replica_view *view, struct replica_path dir, struct note *ret_note)
{
    const struct view_graft *carrier = find_carrier(view, dir);

    const int rv = read_note(view, dir, ret_note);
    const bool is_too_old = carrier != NULL && ret_note->generation < carrier->generation;
    const bool is_too_new = view->now != NULL && ret_note->generation > view->generations.newest;
    if (is_too_old || is_too_new)
        *ret_note = (struct note){0};
    else if (ret_note->generation == view->generations.stage)
        ret_note->time = ret_note->covered;
    return rv;
}

/* The time that the note gives to a directory with this entry, or zero. Another entry means that the note's own was taken back. */
static struct replica_directory_time time_of(const struct note *note, const struct replica_entry *entry)
{
    if (note->is_of_entry && note->entry_mtime_ns != entry->mtime_ns)
        return note->covered;
    return note->time;
}

/* Returns zero if the mtime of the entry applies. */
static int find_time(struct replica_view *view, struct replica_path dir, const struct replica_entry *entry,
                     struct replica_directory_time *ret_time)
{
    struct view_graft *carrier = find_carrier(view, dir);
    struct note note;

    int rv = find_note(view, dir, &note);
    if (rv != 0)
        return rv;
    *ret_time = time_of(&note, entry);

    if (carrier == NULL) {
        const struct replica_map map = view_map(view);
        struct replica_directory_time committed = {0};
        rv = replica_map_time_get(&map, dir, view->info.options.snapshot, &committed);
        *ret_time = replica_op_later_time(*ret_time, committed);
        return rv;
    }

    /* Below a graft, the snapshot's times are those of other directories. One that has moved keeps the time of its origin. */
    if (ret_time->order != 0 || !view_graft_moves(carrier))
        return 0;

    char text[REPLICA_PATH_MAX + 1];
    struct replica_path origin;
    struct replica_view *past;
    if (view_graft_origin(carrier, dir, text, &origin) != 0)
        return 0; /* No directory can have had so long a path. */
    rv = view_graft_past(view, carrier, &past);
    return rv != 0 ? rv : find_time(past, origin, entry, ret_time);
}

int view_times_show(struct replica_view *view, struct replica_path full, struct replica_version *version)
{
    version->time = (struct replica_directory_time){0};

    /* The tree of a tag never changes, and has its times in its entries. */
    if (version->entry.kind != REPLICA_KIND_DIRECTORY || replica_tag_is_reserved(full))
        return 0;
    return find_time(view, full, &version->entry, &version->time);
}

/* Writing */

/* The note is ordered after all that this node knows of the directory, even if the clock of another writer was ahead. */
static int write_note(struct replica_view *view, struct replica_path dir, struct note note,
                      struct replica_kv_batch *log)
{
    const struct replica_map map = view_volume_map(view);
    struct replica_directory_time committed;
    struct note before;
    struct map_key key;
    assert(note.generation > 0);

    int rv = read_note(view, dir, &before);
    if (rv == 0)
        rv = replica_map_time_get(&map, dir, MAP_NOW, &committed);
    if (rv != 0)
        return rv;

    /* A move that begins again finds the note of its first attempt. */
    if (note.is_of_entry && note.generation == view->generations.stage) {
        const bool is_repeated = before.is_of_entry && before.entry_mtime_ns == note.entry_mtime_ns;
        note.covered = is_repeated ? before.covered : before.time;
    }

    const uint64_t known = replica_op_later_time(before.time, committed).order;
    note.time.order = view->views->wall_ns;
    if (note.time.order <= known)
        note.time.order = known < UINT64_MAX ? known + 1 : known;

    note_key(view, dir, &key);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_note, &note);
    view->times.writes++;
    view->times.last_touch = 0;
    return 0;
}

static int touch_parent(struct replica_view *view, const struct view_times_change *change,
                        struct replica_kv_batch *log)
{
    const struct note note = {.time.mtime_ns = (int64_t)view->views->wall_ns,
                              .generation = change->record->generation};
    struct replica_path parent, name;

    /* One step can change hundreds of names in a directory, all at the same time. */
    replica_path_split(change->name->path, &parent, &name);
    const uint64_t touch =
        replica_table_hash(view->views->wall_ns + note.generation, parent.text, parent.size);
    if (touch == view->times.last_touch)
        return 0;

    const int rv = write_note(view, parent, note, log);
    if (rv == 0)
        view->times.last_touch = touch;
    return rv;
}

/* A directory that is created or replaced gets the mtime of its entry. One that is renamed keeps what it has shown. */
static int date_directory(struct replica_view *view, const struct view_times_change *change,
                          struct replica_kv_batch *log)
{
    const struct replica_entry *entry = &change->record->entry;
    struct note note = {.time.mtime_ns = entry->mtime_ns,
                        .generation = change->record->generation,
                        .is_of_entry = true,
                        .entry_mtime_ns = entry->mtime_ns};

    if (change->source != NULL) {
        struct replica_version source = *change->source;
        /* A staged move lists the subdirectories without their times. */
        const int rv = source.time.order != 0 ? 0 : view_times_show(view, change->from, &source);
        if (rv != 0)
            return rv;
        note.time.mtime_ns = replica_version_mtime_ns(&source);
    }
    return write_note(view, change->name->path, note, log);
}

/* Whether a name comes, goes or gets another file. The names inside a directory that moves stay as they are. */
static bool changes_name(const struct replica_view *view, const struct view_times_change *change)
{
    const struct replica_path path = change->name->path;
    const struct view_move *move = view->move;

    if (path.size == 0)
        return false;
    if (change->record->generation == view->generations.stage) {
        assert(move != NULL);
        return !replica_path_is_below(path, (struct replica_path){move->from, move->from_n}) &&
               !replica_path_is_below(path, (struct replica_path){move->to, move->to_n});
    }
    return change->record->tombstone || !change->existed || change->source != NULL;
}

int view_times_note(struct replica_view *view, const struct view_times_change *change,
                    struct replica_kv_batch *log)
{
    const struct view_record *record = change->record;

    if (change->name->target != REPLICA_TARGET_PATH)
        return 0;

    if (!record->tombstone && record->entry.kind == REPLICA_KIND_DIRECTORY && !change->continues) {
        const int rv = date_directory(view, change, log);
        if (rv != 0)
            return rv;
    }
    return changes_name(view, change) ? touch_parent(view, change, log) : 0;
}

/* Committing */

static int add_own_time(struct replica_view *view, const struct replica_op_times *estimate,
                        struct replica_op *op)
{
    struct note note;

    int rv = find_note(view, op->path, &note);
    op->times.own = time_of(&note, &op->entry);
    if (rv != 0 || op->times.own.order != 0 || find_carrier(view, op->path) == NULL)
        return rv;

    /* A graft has moved the directory without a note. The time of its origin has to win against those at its new path. */
    struct replica_directory_time moved;
    rv = find_time(view, op->path, &op->entry, &moved);
    op->times.own = estimate->own;
    if (rv == 0 && moved.order != 0)
        op->times.own.mtime_ns = moved.mtime_ns;
    return rv;
}

static int add_parent_time(struct replica_view *view, const struct replica_op_times *estimate,
                           struct replica_op *op)
{
    struct replica_path parent, name;
    struct note note;

    replica_path_split(op->path, &parent, &name);
    int rv = find_note(view, parent, &note);

    /* The time of an entry is published together with that entry. */
    if (rv != 0 || note.is_of_entry)
        return rv;

    if (note.generation != 0) {
        op->times.parent = note.time;
        return 0;
    }

    /* An overwrite changes no name, and neither does a graft that has moved the parent with its names. */
    if (estimate->parent.order == 0 || view_graft_over(view, parent) != NULL)
        return 0;

    /* Nor does a revival. Any other op without a note belongs to a moved directory, or its record is of release 0.7. */
    const struct replica_target_name target = view_name_of(op->path);
    struct entry_intent intent;

    rv = view_intent_of_commit(view, &target, &intent);
    if (rv == 0 && (op->tombstone || !view_seen_is_revival(&op->entry, &intent)))
        op->times.parent = estimate->parent;
    return rv;
}

int view_times_add_to_op(struct replica_view *view, struct replica_op *op)
{
    assert(view->info.commit != REPLICA_COMMIT_NONE);

    if (!map_time_is_kept(op))
        return 0;

    const struct replica_op_times estimate = replica_map_time_estimate(op, view->frozen.time_ms);
    op->times = (struct replica_op_times){.are_given = true};
    if (!op->tombstone && op->entry.kind == REPLICA_KIND_DIRECTORY) {
        const int rv = add_own_time(view, &estimate, op);
        if (rv != 0)
            return rv;
    }
    return op->path.size > 0 ? add_parent_time(view, &estimate, op) : 0;
}

int view_times_forget(struct replica_view *view, size_t max, struct replica_kv_batch *log, bool *ret_has_more)
{
    const bool is_discarded = view->closing || view->info.options.mount.is_scratch;
    const bool is_published = !view_has_overlay(view) && view->grafts_n == 0 && view->generations.stage == 0;
    struct map_key prefix;

    *ret_has_more = false;
    if (!is_published || (!is_discarded && view->times.writes < WRITES_BEFORE_SWEEP))
        return 0;

    note_key(view, (struct replica_path){"", 0}, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, 0, .left = &max);
    const int rv = replica_scan_delete(&scan, log);
    view->times.last_touch = 0;
    if (rv == 0)
        view->times.writes = 0;

    *ret_has_more = rv == REPLICA_E_AGAIN;
    return *ret_has_more ? 0 : rv;
}
