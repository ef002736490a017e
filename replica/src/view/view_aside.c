#include "replica/view_aside.h"

#include "replica/list.h"
#include "replica/view_shared.h"
#include "view/view.h"

#include "replica/mutant.h"

#include <stdio.h>
#include <stdlib.h>

struct aside_file {
    struct replica_link link;
    struct replica_version version;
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
    const bool is_file = !version->tombstone && version->entry.kind == REPLICA_KIND_FILE;
    struct aside_file *file = is_file ? calloc(1, sizeof *file + path.size) : NULL;
    if (file == NULL) {
        replica_version_close(version);
        return is_file ? REPLICA_E_NOMEM : 0;
    }
    file->version = *version;
    file->version.entry.xattrs = NULL; /* They include the identity of the original. */
    file->version.entry.xattrs_size = 0;
    memcpy(file->text, path.text, path.size);
    file->size = path.size;
    replica_list_append(&files->list, &file->link);
    return 0;
}

static int collect_path(void *context, const struct replica_target_name *name)
{
    struct aside_files *files = context;
    struct replica_version version = {0};
    const int rv = replica_view_lookup(files->view, name->path, &version);
    if (rv == 0)
        return add_file(files, name->path, &version);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

/* A merge can leave a write with only the record of its link object. */
static int collect_object(void *context, const struct replica_target_name *name)
{
    struct aside_files *files = context;
    struct replica_version version = {0};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = {"", 0};
    REPLICA_LIST_EACH (struct aside_file, known, &files->list, link)
        if (replica_id_equal(&known->version.object, &name->object))
            return 0;
    int rv = replica_view_links_find(files->view, &name->object, text, &path);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = view_record_show(files->view, name, &version);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    version.object = name->object;
    return add_file(files, path, &version);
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
    replica_version_close(&known);
    if (rv != REPLICA_E_NOTFOUND) /* A path is collected once for each of its generations. */
        return rv;
    rv = replica_view_copy(view, path, &file->version, log);
    *n += rv == 0;
    return rv;
}

static int keep_file(struct replica_view *view, struct replica_path directory, const struct aside_file *file,
                     struct replica_kv_batch *log, size_t *n)
{
    char number[24];
    if (file->size > 0 &&
        put_file(view, directory, (struct replica_path){file->text, file->size}, file, log, n) == 0)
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

/* All dirty generations are undone as a tentative change is. */
static int undo_all(struct replica_view *view, struct replica_kv_batch *log)
{
    view->tentative = (struct view_tentative){.low = view->dirty_low, .high = UINT64_MAX};
    view->undone++;
    return replica_view_shared_undo(view, log);
}

int replica_view_aside_move(struct replica_view *view, struct replica_path directory,
                            struct replica_kv_batch *log, size_t *ret_n)
{
    struct aside_files files = {.view = view};
    size_t n = 0;
    if (!replica_view_aside_is_possible(view))
        return REPLICA_E_BUSY;
    int rv = replica_view_shared_each_dirty(view, REPLICA_TARGET_PATH, collect_path, &files);
    if (rv == 0 && !REPLICA_MUTANT(LOCK_DROP_LINKED_WRITE))
        rv = replica_view_shared_each_dirty(view, REPLICA_TARGET_OBJECT, collect_object, &files);
    if (rv == 0)
        rv = undo_all(view, log);
    view->limit.is_waived = true;
    if (rv == 0 && files.list.n > 0)
        rv = put_directory(&files, directory, log);
    const bool has_directory = rv == 0;
    REPLICA_LIST_EACH (struct aside_file, file, &files.list, link) {
        const int code = has_directory ? keep_file(view, directory, file, log, &n) : 0;
        rv = rv != 0 ? rv : code; /* The changes are undone, so one failure must not cost the other files. */
        free_aside_file(file);
    }
    view->limit.is_waived = false;
    if (rv == 0)
        *ret_n = n;
    return rv;
}
