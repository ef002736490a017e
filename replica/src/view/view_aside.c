#include "replica/view_aside.h"

#include "replica/calendar.h"
#include "replica/identity.h"
#include "replica/list.h"
#include "replica/number.h"
#include "replica/table.h"
#include "replica/view_shared.h"
#include "view/view_aside.h"
#include "view/view_revert.h"
#include "view/view_undo.h"
#include "view/view_unfinished.h"

#include "replica/mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

struct aside_file {
    struct replica_link link;
    struct replica_version version;
    bool was_unfinished; /* Only chosen files have this. */
    size_t size;
    char text[];
};

struct aside_files {
    struct replica_view *view;
    struct replica_list list;
};

void replica_view_aside_mark(struct replica_view *view, bool is_locked, struct replica_kv_batch *log)
{
    const uint32_t flags = view->info.options.flags;
    view->info.options.flags =
        is_locked ? flags | REPLICA_VIEW_LOCKED : flags & ~(uint32_t)REPLICA_VIEW_LOCKED;
    if (view->info.options.flags != flags)
        view_save(view, log);
}

struct replica_view_aside_name replica_view_aside_name(const struct replica_id *view, uint64_t wall_ms)
{
    const struct replica_calendar at = replica_calendar_of(wall_ms);
    struct replica_view_aside_name name;
    snprintf(name.text, sizeof name.text, "lost+found-%04u%02u%02uT%02u%02u%02uZ-%08x", at.year, at.month,
             at.day, at.hour, at.minute, at.second,
             (uint32_t)replica_table_hash(wall_ms, view, sizeof *view));
    return name;
}

bool replica_view_aside_is_possible(const struct replica_view *view)
{
    return view->info.commit == REPLICA_COMMIT_NONE && !replica_view_shared_is_tentative(view);
}

static void free_aside_file(struct aside_file *file)
{
    replica_version_close(&file->version);
    free(file);
}

/* Takes the version. An empty path means that the file has none. */
static int add_file(struct aside_files *files, struct replica_path path, struct replica_version *version)
{
    const bool is_live = !version->tombstone;
    struct aside_file *file = is_live ? calloc(1, sizeof *file + path.size) : NULL;
    if (file == NULL) {
        replica_version_close(version);
        return is_live ? REPLICA_E_NOMEM : 0;
    }
    file->version = *version;
    if (replica_identity_of(&version->entry) != 0) { /* The id is that of the original. */
        file->version.entry.xattrs = NULL;
        file->version.entry.xattrs_size = 0;
    }
    memcpy(file->text, path.text, path.size);
    file->size = path.size;
    replica_list_append(&files->list, &file->link);
    return 0;
}

/* The record counts, because a newer snapshot may show a directory at its path. */
static int collect_path(struct aside_files *files, struct replica_view *view,
                        const struct replica_target_name *name)
{
    const struct replica_path sub = view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    struct replica_version version = {0};
    if (!replica_path_is_below(name->path, sub))
        return 0;
    const struct replica_path path = {name->path.text + skipped, name->path.size - skipped};
    int rv = view_record_show(view, name, &version);
    if (rv == 0 && !version.tombstone && version.entry.kind == REPLICA_KIND_LINK)
        rv = replica_view_lookup(view, path, &version);
    if (rv == 0)
        return add_file(files, path, &version);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

/* A merge can leave a write with only the record of its link object. */
static int collect_object(struct aside_files *files, struct replica_view *view,
                          const struct replica_target_name *name)
{
    struct replica_version version = {0};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = {"", 0};
    REPLICA_LIST_EACH (struct aside_file, known, &files->list, link)
        if (replica_id_equal(&known->version.object, &name->object))
            return 0;
    int rv = replica_view_links_find(view, &name->object, text, &path);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = view_record_show(view, name, &version);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    version.object = name->object;
    return add_file(files, path, &version);
}

/* A record stays at its path when its directory is moved whole. */
static int collect_moved_path(struct aside_files *files, struct replica_view *view, uint64_t generation,
                              struct replica_target_name name)
{
    char text[REPLICA_PATH_MAX + 1];

    for (size_t i = 0; i < view->grafts_n && !REPLICA_MUTANT(LEFTOVER_DROP_GRAFTED); i++)
        if (view->grafts[i]->before >= generation && view->grafts[i]->generation <= view->generations.newest)
            (void)view_graft_follow(view->grafts[i], text, &name.path);
    return collect_path(files, view, &name);
}

struct collecting {
    struct aside_files *files;
    struct replica_view *view;
    enum replica_target target;
};

static int collect_record(const struct replica_target_name *name, uint64_t generation, void *context)
{
    const struct collecting *collecting = context;

    if (generation == collecting->view->generations.stage || name->target != collecting->target)
        return 0;
    if (name->target == REPLICA_TARGET_OBJECT)
        return collect_object(collecting->files, collecting->view, name);
    return collect_moved_path(collecting->files, collecting->view, generation, *name);
}

static int collect_targets(struct aside_files *files, struct replica_view *view, enum replica_target target)
{
    struct collecting collecting = {.files = files, .view = view, .target = target};
    return view_index_each(view, view->generations.dirty_low, view->generations.newest, collect_record,
                           &collecting);
}

/* The view is read as it was at the end of that generation. */
static int collect_up_to(struct aside_files *files, uint64_t high)
{
    struct replica_view past;
    view_lookup_past(files->view, replica_min(high, files->view->generations.newest), &past);

    const int rv = collect_targets(files, &past, REPLICA_TARGET_PATH);
    if (rv != 0 || REPLICA_MUTANT(LOCK_DROP_LINKED_WRITE))
        return rv;
    return collect_targets(files, &past, REPLICA_TARGET_OBJECT);
}

static int put_file(struct replica_view *view, struct replica_path directory, struct replica_path below,
                    const struct aside_file *file, struct replica_kv_batch *log, size_t *n)
{
    const struct replica_entry *entry = &file->version.entry;
    struct replica_version known = {0};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    int rv = replica_path_join(directory, below, text, &path);
    if (rv == 0)
        do
            rv = replica_view_write_parents(view, path, entry->uid, entry->gid, entry->mtime_ns, log);
        while (rv == REPLICA_E_AGAIN);
    if (rv == 0)
        rv = replica_view_lookup(view, path, &known);
    const bool is_directory = known.entry.kind == REPLICA_KIND_DIRECTORY;
    replica_version_close(&known);
    if (rv == 0 && is_directory != (entry->kind == REPLICA_KIND_DIRECTORY))
        return REPLICA_E_EXISTS;
    if (rv != REPLICA_E_NOTFOUND) /* A path is collected once for each of its generations. */
        return rv;
    rv = replica_view_copy(view, path, &file->version, log);
    view_generation_set_last(view, VIEW_SET_ASIDE, view->generations.newest);
    *n += rv == 0 && entry->kind != REPLICA_KIND_DIRECTORY;
    return rv;
}

static int keep_file(struct replica_view *view, struct replica_path directory, const struct aside_file *file,
                     struct replica_kv_batch *log, size_t *n)
{
    char number[24];
    if (file->size > 0 &&
        put_file(view, directory, (struct replica_path){file->text, file->size}, file, log, n) == 0)
        return 0;
    if (file->version.entry.kind == REPLICA_KIND_DIRECTORY)
        return 0;
    const int size = snprintf(number, sizeof number, "~%zu", *n);
    return put_file(view, directory, (struct replica_path){number, (size_t)size}, file, log, n);
}

/* The files' own directories may have kept other users out. If the files have several owners, only root has access. */
static int put_directory(const struct aside_files *files, struct replica_path directory,
                         struct replica_kv_batch *log)
{
    const struct replica_entry *first =
        &REPLICA_ITEM(files->list.first, struct aside_file, link)->version.entry;
    struct replica_entry entry = {.kind = REPLICA_KIND_DIRECTORY,
                                  .mode = 0700,
                                  .uid = first->uid,
                                  .gid = first->gid,
                                  .mtime_ns = first->mtime_ns};
    REPLICA_LIST_EACH (struct aside_file, file, &files->list, link)
        if (file->version.entry.uid != first->uid)
            entry.uid = entry.gid = 0;
    return replica_view_put(files->view, directory, &entry, log);
}

static int keep_files(const struct aside_files *files, struct replica_path directory,
                      struct replica_kv_batch *log, size_t *n)
{
    int rv = put_directory(files, directory, log);
    if (rv != 0)
        return rv;

    /* The changes are undone, so one failure must not cost the other files. */
    REPLICA_LIST_EACH (struct aside_file, file, &files->list, link) {
        const int code = keep_file(files->view, directory, file, log, n);
        if (rv == 0)
            rv = code;
    }
    return rv;
}

/* The view writes as if its root were that directory. Its mount cannot reach such files, so they are no writes of a shared view,
 * which would wait for their `close`. */
static int keep_files_above(const struct aside_files *files, const struct view_aside_move *move,
                            struct replica_kv_batch *log, size_t *n)
{
    struct replica_view *view = files->view;
    const size_t sub_size = view->info.options.sub.size;
    const uint32_t flags = view->info.options.flags;
    assert(move->parent_size < sub_size);

    view->info.options.sub.size = move->parent_size;
    view->info.options.flags &= ~(uint32_t)REPLICA_VIEW_SHARED;
    view_lookup_forget_all(view);

    const int rv = keep_files(files, move->directory, log, n);

    view->info.options.sub.size = sub_size;
    view->info.options.flags = flags;
    view_lookup_forget_all(view);
    view_save(view, log); /* A new generation would have saved the other root. */
    return rv;
}

int view_aside_move(struct replica_view *view, const struct view_aside_move *move,
                    struct replica_kv_batch *log, size_t *ret_n)
{
    struct aside_files files = {.view = view};
    size_t n = 0;

    if (!replica_view_aside_is_possible(view))
        return REPLICA_E_BUSY;

    int rv = collect_up_to(&files, move->high);
    if (rv == 0)
        rv = view_undo_up_to(view, move->high, log);

    if (rv == 0 && files.list.n > 0) {
        view->limit.is_waived = true;
        if (move->parent_size < view->info.options.sub.size)
            rv = keep_files_above(&files, move, log, &n);
        else
            rv = keep_files(&files, move->directory, log, &n);
        view->limit.is_waived = false;
    }

    REPLICA_LIST_EACH (struct aside_file, file, &files.list, link)
        free_aside_file(file);
    if (rv == 0)
        *ret_n = n;
    return rv;
}

int replica_view_aside_move(struct replica_view *view, struct replica_path directory,
                            struct replica_kv_batch *log, size_t *ret_n)
{
    const struct view_aside_move move = {
        .high = UINT64_MAX, .parent_size = view->info.options.sub.size, .directory = directory};

    const int rv = view_aside_move(view, &move, log, ret_n);
    if (rv == 0)
        replica_view_leftover_clear(view, log);
    return rv;
}

/* Chosen files */

static int is_unfinished(struct replica_view *view, struct replica_path path, bool *ret_is)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;

    const int rv = view_unfinished_find_target(view, path, text, &name);
    return rv != 0 ? rv : view_unfinished_is_at(view, &name, ret_is);
}

static int collect_chosen(struct aside_files *files, struct replica_path path)
{
    struct replica_version version = {0};

    int rv = view_revert_check(files->view, path);
    if (rv == 0)
        rv = replica_view_lookup(files->view, path, &version);
    if (rv == 0)
        return add_file(files, path, &version);

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int check_unused(struct replica_view *view, struct replica_path directory)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view, directory, &version);
    replica_version_close(&version);

    if (rv == 0)
        return REPLICA_E_EXISTS;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Another name of the same file may have been reverted already. If that has undone an unfinished save, the file now shows the
 * finished one before it, which must stay. */
static int revert_once(struct replica_view *view, const struct aside_file *file, struct replica_kv_batch *log)
{
    const struct replica_path path = {file->text, file->size};
    bool is_unfinished_now = false;

    int rv = is_unfinished(view, path, &is_unfinished_now);
    if (rv == 0 && is_unfinished_now == file->was_unfinished)
        rv = view_revert_file(view, path, log);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Each copy is made first, so that a failure loses nothing. */
static int move_chosen(const struct aside_files *files, struct replica_path directory,
                       struct replica_kv_batch *log, size_t *n)
{
    int rv = check_unused(files->view, directory);
    REPLICA_LIST_EACH (struct aside_file, file, &files->list, link)
        if (rv == 0)
            rv = is_unfinished(files->view, (struct replica_path){file->text, file->size},
                               &file->was_unfinished);
    if (rv == 0)
        rv = put_directory(files, directory, log);
    if (rv != 0)
        return rv;

    REPLICA_LIST_EACH (struct aside_file, file, &files->list, link) {
        rv = keep_file(files->view, directory, file, log, n);
        if (rv == 0)
            rv = revert_once(files->view, file, log);
        if (rv != 0)
            return rv;
    }
    return 0;
}

int replica_view_aside_move_files(struct replica_view *view, const struct replica_path *paths, size_t paths_n,
                                  struct replica_path directory, struct replica_kv_batch *log, size_t *ret_n)
{
    struct aside_files files = {.view = view};
    size_t n = 0;
    int rv = 0;

    if (replica_view_shared_is_tentative(view))
        return REPLICA_E_BUSY;

    for (size_t i = 0; i < paths_n && rv == 0; i++)
        rv = collect_chosen(&files, paths[i]);

    view->limit.is_waived = true;
    if (rv == 0 && files.list.n > 0)
        rv = move_chosen(&files, directory, log, &n);
    view->limit.is_waived = false;

    REPLICA_LIST_EACH (struct aside_file, file, &files.list, link)
        free_aside_file(file);
    if (rv == 0)
        *ret_n = n;
    return rv;
}
