/* The version that commits show in place of an unfinished file.
 *
 * It is whatever lies beneath the file's unfinished records: a finished version that is not committed yet, or the
 * committed one. A rename or a link would leave nothing beneath the new name, so it takes the previous version
 * along as a record of its own. A commit can thus always leave out the upper records alone. */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

/* Beneath a record */

static bool is_finished_version(const struct replica_view *view, const struct view_record *newest,
                                const struct view_record *older)
{
    const struct replica_blob *blob = &older->entry.blob;

    /* New text has no mark, so its own earlier records would pass for finished. */
    if (!newest->tombstone && !view_unfinished_is_marked(view, newest))
        return false;

    /* The removal of a link may have ended its object. */
    if (older->tombstone || older->entry.kind == REPLICA_KIND_LINK || view_unfinished_is_marked(view, older))
        return false;

    const bool is_draft = older->entry.kind == REPLICA_KIND_FILE && blob->kind == REPLICA_BLOB_DRAFT;
    return !is_draft || newest->tombstone || blob->draft != newest->entry.blob.draft;
}

/* The generation of the first record of the object's unfinished save. Errors: NOTFOUND (the object is clean). */
static int find_save_generation(struct replica_view *view, const struct replica_id *object,
                                uint64_t *ret_generation)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = *object};
    const uint64_t floor = view->generations.dirty_low - 1;
    struct view_record newest = {0}, older = {0};
    struct map_key overlay;

    view_record_key(view, &name, &overlay);
    const int found = view_record_newest(view, &overlay, floor, view->generations.newest, &newest);
    uint64_t first = newest.generation;

    int rv = found;
    while (rv == 0) {
        rv = view_record_newest(view, &overlay, floor, first - 1, &older);
        if (rv != 0 || is_finished_version(view, &newest, &older))
            break;
        first = older.generation;
    }

    view_record_close(&older);
    view_record_close(&newest);
    *ret_generation = first;
    return found == 0 && rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static struct view_graft *graft_over(struct replica_view *view, const struct replica_target_name *name)
{
    struct replica_path directory, last;
    if (name->target != REPLICA_TARGET_PATH || name->path.size == 0)
        return NULL;

    replica_path_split(name->path, &directory, &last);
    return view_graft_over(view, directory);
}

/* Finds the record that the view would show without `newest` and the unfinished records beneath it. With a log,
 * these are deleted. Errors: NOTFOUND (the snapshot decides). */
static int find_beneath(struct replica_view *view, const struct replica_target_name *name,
                        const struct view_record *newest, struct replica_kv_batch *log,
                        struct view_record *ret_record)
{
    struct view_graft *graft = graft_over(view, name);
    const uint64_t floor = graft != NULL ? graft->generation - 1 : view->generations.floor;
    uint64_t save_generation = 0;
    struct map_key overlay;
    int rv;
    assert(!newest->derived);
    assert(newest->generation >= view->generations.dirty_low);

    /* A link has no mark. Its records are unfinished from the generation in which the save of its object began. */
    if (!newest->tombstone && newest->entry.kind == REPLICA_KIND_LINK) {
        rv = find_save_generation(view, &newest->entry.object, &save_generation);
        assert(rv != REPLICA_E_NOTFOUND);
        if (rv != 0)
            return rv;
    }

    view_record_key(view, name, &overlay);
    for (uint64_t high = newest->generation;
         (rv = view_record_newest(view, &overlay, floor, high, ret_record)) == 0;
         high = ret_record->generation - 1) {
        const bool is_older = ret_record->generation < newest->generation;
        const bool is_finished_link = ret_record->generation < save_generation &&
                                      view_record_is_link_of(ret_record, &newest->entry.object);
        if (ret_record->generation < view->generations.dirty_low ||
            (is_older && (is_finished_link || is_finished_version(view, newest, ret_record))))
            return 0;

        if (log != NULL) {
            view_record_delete(view, name, ret_record, log);
            if (view->info.dirty > 0) /* The number may be an estimate. */
                view->info.dirty--;
        }
    }

    if (rv == REPLICA_E_NOTFOUND && graft != NULL)
        return view_graft_get(view, graft, name->path, ret_record);
    return rv;
}

static bool is_dirty_version(const struct replica_view *view, const struct view_record *record)
{
    return !record->tombstone && record->generation >= view->generations.dirty_low;
}

/* As find_beneath, but it returns only the generation, and only if that is a version which the next commit takes. */
static int find_uncommitted(struct replica_view *view, const struct replica_target_name *name,
                            const struct view_record *newest, struct replica_kv_batch *log,
                            uint64_t *ret_generation)
{
    struct view_record beneath = {0};

    const int rv = find_beneath(view, name, newest, log, &beneath);
    *ret_generation = rv == 0 && is_dirty_version(view, &beneath) ? beneath.generation : 0;
    view_record_close(&beneath);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_previous_is_uncommitted(const struct view_change *change, bool *ret_is)
{
    uint64_t generation;

    const int rv = find_uncommitted(change->view, &change->name, &change->newest, NULL, &generation);
    *ret_is = generation != 0;
    return rv;
}

int view_previous_uncover(struct replica_view *view, const struct replica_target_name *name,
                          struct replica_kv_batch *log)
{
    struct view_record newest = {0};
    uint64_t generation;

    int rv = view_record_find(view, name, &newest);
    if (rv == 0)
        rv = find_uncommitted(view, name, &newest, log, &generation);

    /* A view without dirty records would not commit the uncovered version. */
    if (rv == 0 && generation != 0 && view->info.dirty == 0)
        view->info.dirty = 1;

    view_record_close(&newest);
    return rv;
}

/* The previous version */

static void take_record(struct view_record *record, const struct replica_view *view,
                        struct replica_version *ret_version)
{
    ret_version->tombstone = record->tombstone;
    ret_version->is_kept = record->kept || !view_record_is_uncommitted(view, record->generation);
    ret_version->bytes = record->bytes; /* The entry points into it. */
    ret_version->entry = record->entry;
    replica_buffer_init(&record->bytes);
}

/* The file was renamed before its save began. Errors: NOTFOUND (that version has been committed elsewhere since). */
static int find_at_origin(struct replica_view *view, const struct replica_target_name *moved_to,
                          const struct view_record *record, struct replica_version *version)
{
    const struct view_origin *origin = &record->origin;
    const struct replica_target_name name = view_name_of(origin->path);
    struct view_origin_copy committed;
    struct replica_view past;
    bool is_overlaid, is_spent;

    int rv = view_origin_is_spent(view, moved_to, record, &is_spent);
    if (rv != 0)
        return rv;
    if (origin->path.size == 0 || origin->hlc == 0 || is_spent)
        return REPLICA_E_NOTFOUND;

    view_lookup_past(view, view->generations.dirty_low - 1, &past);
    rv = view_origin_of_move(&past, origin->path, &committed);
    if (rv == 0 && committed.origin.hlc != origin->hlc)
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = view_record_merged(&past, &name, version, &is_overlaid);
    return rv;
}

/* Errors: NOTFOUND (the file is new). The caller closes the version also after an error. */
static int find_previous(struct replica_view *view, const struct replica_target_name *name,
                         const struct view_record *newest, struct replica_version *version)
{
    const struct replica_map map = view_map(view);
    struct view_record beneath = {0};

    const int found = find_beneath(view, name, newest, NULL, &beneath);
    int rv = found;
    if (found == 0 && is_dirty_version(view, &beneath)) {
        take_record(&beneath, view, version);
    } else if (found == 0 || found == REPLICA_E_NOTFOUND) {
        rv = find_at_origin(view, name, newest, version);
        if (rv == REPLICA_E_NOTFOUND) {
            replica_version_close(version);
            rv = found == 0 ? 0 : replica_map_get(&map, name, view->info.options.snapshot, version);
            if (found == 0)
                take_record(&beneath, view, version);
        }
    }

    view_record_close(&beneath);
    if (rv == 0 && (version->tombstone || version->entry.kind != REPLICA_KIND_FILE))
        return REPLICA_E_NOTFOUND;
    return rv;
}

int view_previous_find_object(const struct view_change *change, struct replica_id *ret_object)
{
    struct replica_view *view = change->view;
    const struct replica_map map = view_map(view);
    struct replica_version version = {0};
    struct view_record beneath = {0};

    int rv = find_beneath(view, &change->name, &change->newest, NULL, &beneath);
    if (rv == 0)
        take_record(&beneath, view, &version);
    else if (rv == REPLICA_E_NOTFOUND)
        rv = replica_map_get(&map, &change->name, view->info.options.snapshot, &version);

    if (rv == 0 && (version.tombstone || version.entry.kind != REPLICA_KIND_LINK))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        *ret_object = version.entry.object;

    view_record_close(&beneath);
    replica_version_close(&version);
    return rv;
}

int view_previous_is_repeated(struct replica_view *view, const struct replica_target_name *name,
                              const struct replica_id *object, bool *ret_is)
{
    struct view_change change = {.view = view, .name = *name};
    struct replica_id previous;
    uint64_t save_generation;

    *ret_is = false;
    int rv = view_change_read(&change);
    if (rv == 0 && change.oldest == 0)
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = find_save_generation(view, object, &save_generation);
    if (rv == 0 && change.newest.generation >= save_generation) {
        rv = view_previous_find_object(&change, &previous);
        *ret_is = rv == 0 && replica_id_equal(&previous, object);
    }

    view_change_close(&change);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Replaces a dirty record by the same with another version. */
static int replace_version(struct replica_view *view, const struct replica_target_name *name,
                           const struct view_record *record, const struct replica_version *version,
                           struct replica_kv_batch *log)
{
    struct view_record previous = *record;

    previous.tombstone = version->tombstone;
    previous.entry = version->entry;
    previous.kept = view_rename_is_kept(version) && version->entry.blob.kind == REPLICA_BLOB_CONTENT;
    previous.wait = VIEW_WAIT_NONE;
    previous.is_torn = previous.is_passed = false;
    if (version->tombstone)
        previous.origin = (struct view_origin){0};

    view_record_delete(view, name, record, log);
    return view_record_write(view, name, &previous, log);
}

/* Writes the record into the newest generation, as a change of what the older one has. */
static int put_above(struct replica_view *view, const struct replica_target_name *name,
                     struct view_record *record, uint64_t older_generation, struct replica_kv_batch *log)
{
    assert(older_generation < view->generations.newest);

    record->generation = view->generations.newest;
    record->base = (struct replica_stamp){0};
    record->base_generation = older_generation;
    view->info.dirty++;
    return view_record_write(view, name, record, log);
}

/* Commits */

int view_previous_is_missing(const struct view_change *change, bool *ret_is)
{
    struct replica_version version = {0};

    const int rv = find_previous(change->view, &change->name, &change->newest, &version);
    replica_version_close(&version);

    *ret_is = rv == REPLICA_E_NOTFOUND;
    return *ret_is ? 0 : rv;
}

int view_previous_has_data(const struct view_change *change, bool *ret_has)
{
    struct replica_version version = {0};

    const int rv = find_previous(change->view, &change->name, &change->newest, &version);
    *ret_has = rv == 0 && version.entry.size > 0;
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_previous_is_empty(const struct view_change *change, bool *ret_is)
{
    struct replica_version version = {0};

    const int rv = find_previous(change->view, &change->name, &change->newest, &version);

    /* The record of a draft may lack its size. */
    *ret_is = rv == 0 && version.entry.size == 0 && version.entry.blob.kind != REPLICA_BLOB_DRAFT;
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_previous_leave_out(struct view_change *change)
{
    struct replica_view *view = change->view;
    struct view_record *record = &change->newest;
    struct replica_version moved = {0};
    uint64_t generation;
    bool is_spent;

    int rv = find_uncommitted(view, &change->name, record, change->log, &generation);
    if (rv != 0)
        return rv;
    if (generation != 0)
        return put_above(view, &change->name, record, generation, change->log);

    /* The record gets a stamp as its base below, so nothing could tell later that its origin is spent. */
    rv = view_origin_is_spent(view, &change->name, record, &is_spent);
    if (rv != 0)
        return rv;
    if (is_spent)
        record->origin = (struct view_origin){0};

    /* The rewrite has overwritten the record of a rename, whose old name this commit removes. */
    rv = find_at_origin(view, &change->name, record, &moved);
    if (rv == 0) {
        view->info.dirty++;
        record->base = change->base;
        record->base_generation = 0;
        rv = replace_version(view, &change->name, record, &moved, change->log);
        if (rv == 0)
            rv = put_above(view, &change->name, record, record->generation, change->log);
    } else if (rv == REPLICA_E_NOTFOUND) {
        rv = view_change_put(change, view->generations.newest);
    }

    replica_version_close(&moved);
    return rv;
}

/* Renames and links */

struct moved_file {
    struct replica_link link;
    uint64_t generation; /* of its record at the new name */
    struct replica_version previous;
    bool has_previous;
    struct replica_target_name name;

    /* Only for a file that moves into an object, at its first hard link */
    struct replica_path first_name;
    struct entry_intent previous_intent; /* what the first name would have without the unfinished save */

    char text[]; /* of `name` or `first_name` */
};

static void free_moved(struct moved_file *file)
{
    replica_version_close(&file->previous);
    free(file);
}

/* The intent of the finished version beneath `newest`. If that is committed, a link to it only edits the name. */
static int find_previous_intent(struct replica_view *view, const struct replica_target_name *name,
                                const struct view_record *newest, struct entry_intent *ret_intent)
{
    struct view_record beneath = {0};

    const int rv = find_beneath(view, name, newest, NULL, &beneath);
    if (rv == 0 && is_dirty_version(view, &beneath) && !beneath.derived) {
        *ret_intent = beneath.trace.intent;
    } else {
        *ret_intent = newest->trace.intent;
        ret_intent->kind = ENTRY_EDIT;
        ret_intent->is_own = rv == 0 && beneath.trace.intent.is_own;
    }

    view_record_close(&beneath);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_previous_note_move(struct replica_view *view, const struct replica_target_name *from,
                            const struct view_record *source, const struct replica_target_name *to,
                            uint64_t generation)
{
    assert(view_unfinished_is_marked(view, source));

    const bool is_first_link = to->target == REPLICA_TARGET_OBJECT;
    const struct replica_path path = is_first_link ? from->path : to->path;

    struct moved_file *file = calloc(1, sizeof *file + path.size + 1);
    if (file == NULL)
        return REPLICA_E_NOMEM;

    int rv = find_previous(view, from, source, &file->previous);
    file->has_previous = rv == 0 && !REPLICA_MUTANT(UNFINISHED_MOVES_ALONE);
    if (rv == 0 && is_first_link)
        rv = find_previous_intent(view, from, source, &file->previous_intent);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND) {
        free_moved(file);
        return rv;
    }

    file->generation = generation;
    file->name = *to;
    memcpy(file->text, path.text, path.size);
    if (is_first_link)
        file->first_name = (struct replica_path){file->text, path.size};
    else
        file->name.path.text = file->text;

    /* A move that has begun again repeats its files, and the latest note counts. */
    replica_list_prepend(&view->moved_files, &file->link);
    return 0;
}

void view_previous_forget_moves(struct replica_view *view)
{
    struct moved_file *file;

    while ((file = REPLICA_ITEM(replica_list_pop(&view->moved_files), struct moved_file, link)) != NULL)
        free_moved(file);
}

/* A shared view commits the whole change at once, so a new file needs a stand-in there. It is what the name had
 * before, or else nothing. A link must have an object, which is empty then. */
static int find_stand_in(struct replica_view *view, struct moved_file *file, const struct view_record *record)
{
    struct replica_version *version = &file->previous;

    replica_version_close(version);
    const int rv = find_previous(view, &file->name, record, version);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    replica_version_close(version);
    version->tombstone = file->name.target == REPLICA_TARGET_PATH;
    if (!version->tombstone) {
        version->entry = record->entry;
        version->entry.size = 0;
        version->entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE};
    }
    return 0;
}

static int split_moved(struct replica_view *view, struct moved_file *file, struct view_record *record,
                       struct replica_kv_batch *log)
{
    const bool is_tentative = view->tentative.low != 0;
    if (!file->has_previous && !is_tentative)
        return 0;

    int rv = file->has_previous ? 0 : find_stand_in(view, file, record);
    if (rv == 0)
        rv = replace_version(view, &file->name, record, &file->previous, log);
    if (rv != 0)
        return rv;

    if (view->generations.newest == file->generation) {
        view_generation_begin(view, 1);
        view_save(view, log);
    }

    /* As a write, the record stays out of the commit. Its generation is tentative, so an undo still removes it. */
    if (is_tentative) {
        view->tentative.has_unfinished = true;
        record->write_since = view->info.options.snapshot + 1;
    }

    if (!file->previous.tombstone)
        return put_above(view, &file->name, record, file->generation, log);

    record->generation = view->generations.newest;
    view->info.dirty++;
    return view_record_write(view, &file->name, record, log);
}

/* The file's first name has become a link, and still has the intent of the unfinished save. With that intent, a commit of the previous
 * version would replace another writer's later file. So the name gets two records too, as if the link had come before the save. */
static int split_first_name(struct replica_view *view, const struct moved_file *file,
                            struct replica_kv_batch *log)
{
    const struct replica_target_name name = view_name_of(file->first_name);
    struct view_record record = {0};

    int rv = view_record_find(view, &name, &record);
    if (rv == 0 && record.generation == file->generation) {
        struct view_record previous = record;

        previous.trace.intent = file->previous_intent;
        rv = view_record_write(view, &name, &previous, log);
        if (rv == 0)
            rv = put_above(view, &name, &record, file->generation, log);
    }

    view_record_close(&record);
    return rv;
}

static int split_if_arrived(struct replica_view *view, struct moved_file *file, struct replica_kv_batch *log)
{
    struct view_record record = {0};

    /* The note may be that of a move which was given up. */
    int rv = view_record_find(view, &file->name, &record);
    const bool has_arrived =
        rv == 0 && record.generation == file->generation && view_unfinished_is_marked(view, &record);
    if (has_arrived)
        rv = split_moved(view, file, &record, log);

    /* A shared view commits the link at once, and only onto the latest version. */
    const bool is_shared = (view->info.options.flags & REPLICA_VIEW_SHARED) != 0;
    if (rv == 0 && has_arrived && file->first_name.size > 0 && file->has_previous && !is_shared)
        rv = split_first_name(view, file, log);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_previous_end_move(struct replica_view *view, int code, struct replica_kv_batch *log)
{
    if (code == REPLICA_E_AGAIN && view->move != NULL)
        return code;

    REPLICA_LIST_EACH (struct moved_file, file, &view->moved_files, link)
        if (code == 0)
            code = split_if_arrived(view, file, log);

    view_previous_forget_moves(view);
    return code;
}
