/* One round of `--follow=warm`. A worker compares the mount's snapshot with the target, and holds the contents of the files
 * that are new, or to which a new symbolic link leads. The loop then fetches those that are not local. */
#include "fs/mount/snapshot/follow.h"

#include "fs/files/fetch_queue.h"
#include "gossip/partial.h"
#include "replica/contents_store.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/resolve.h"
#include "replica/tree.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FILES_MAX      (1u << 20) /* new files of one round, as for `remora warm` */
#define NAMES_PER_STEP 1000       /* between checks whether the round has ended */
#define FETCH_MS       1000       /* for unreachable peers; the round is repeated anyway */

struct new_file {
    struct replica_content_id content;
    struct replica_contents_hold *hold;
    size_t path_at; /* in `paths` */
};

struct mount_warming {
    struct node_job job;
    struct node_mount *mount; /* NULL: the round has ended, and only its job is left. */
    mount_follow_warm_fn done;
    struct replica_contents *contents;
    struct replica_view_picture *before, *after;
    bool is_searching;
    bool uses_before;            /* Otherwise every file counts as new. */
    struct replica_path root;    /* of the comparison in progress */
    struct replica_buffer links; /* the paths of new symbolic links, NUL-terminated */
    size_t links_n;
    struct replica_set searched; /* the hashes of the paths of directories whose files all count as new */
    atomic_bool is_ended;
    int code; /* of the search */
    struct new_file *files;
    size_t n, capacity, next;
    struct replica_buffer paths; /* NUL-terminated */
    uint64_t missing_bytes;
    struct node_fetch_queue *queue;
};

static void free_warming(struct mount_warming *warming)
{
    node_fetch_queue_destroy(&warming->queue);
    for (size_t i = 0; i < warming->n; i++)
        replica_contents_unhold(&warming->files[i].hold);
    replica_view_picture_destroy(&warming->before);
    replica_view_picture_destroy(&warming->after);
    replica_buffer_close(&warming->paths);
    replica_buffer_close(&warming->links);
    replica_set_close(&warming->searched);
    free(warming->files);
    free(warming);
}

/* Searching, on a worker */

static const struct replica_content_id *content_of(const struct replica_version *version)
{
    return version != NULL && version->entry.kind == REPLICA_KIND_FILE &&
                   version->entry.blob.kind == REPLICA_BLOB_CONTENT
               ? &version->entry.blob.content
               : NULL;
}

static int append_path(struct replica_buffer *paths, struct replica_path path)
{
    const int rv = replica_buffer_append(paths, path.text, path.size);
    return rv != 0 ? rv : replica_buffer_append(paths, "", 1);
}

static int add_file(struct mount_warming *warming, const struct replica_tree_change *change,
                    struct replica_path path)
{
    const struct replica_content_id *before = content_of(change->before), *after = content_of(change->after);
    if (after == NULL || after->length == 0 || (before != NULL && replica_content_id_equal(before, after)))
        return 0;
    if (warming->n == FILES_MAX)
        return REPLICA_E_TOOBIG;
    if (replica_grow(&warming->files, warming->n, &warming->capacity, sizeof *warming->files) != 0)
        return REPLICA_E_NOMEM;
    warming->files[warming->n++] = (struct new_file){.content = *after, .path_at = warming->paths.size};
    return append_path(&warming->paths, path);
}

static int add_link(struct mount_warming *warming, const struct replica_tree_change *change,
                    struct replica_path path)
{
    const struct replica_entry *before = change->before == NULL ? NULL : &change->before->entry,
                               *after = &change->after->entry;
    if (before != NULL && before->kind == REPLICA_KIND_SYMLINK &&
        replica_bytes_compare(before->target, before->target_size, after->target, after->target_size) == 0)
        return 0;
    return ++warming->links_n > FILES_MAX ? REPLICA_E_TOOBIG : append_path(&warming->links, path);
}

/* Links may form cycles. */
static int enter_once(struct mount_warming *warming, struct replica_path path)
{
    struct replica_hash hash;
    replica_merkle_hash_bytes(path.text, path.size, &hash);
    if (replica_set_find(&warming->searched, &hash) != NULL)
        return REPLICA_TREE_SKIP;
    if (warming->searched.n == FILES_MAX)
        return REPLICA_E_TOOBIG;
    return REPLICA_SET_ADD(&warming->searched, struct replica_hash, &hash) == NULL ? REPLICA_E_NOMEM : 0;
}

static int visit_change(void *context, const struct replica_tree_change *change)
{
    struct mount_warming *warming = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (change->after == NULL || replica_path_join(warming->root, change->path, text, &path) != 0)
        return REPLICA_TREE_SKIP;
    if (change->after->entry.kind == REPLICA_KIND_DIRECTORY)
        return change->before == NULL ? enter_once(warming, path) : 0;
    return (change->after->entry.kind == REPLICA_KIND_SYMLINK ? add_link : add_file)(warming, change, path);
}

/* The view's own changes are the same in both pictures, so the trees are read from the volume alone. */
static struct replica_tree tree_of(struct replica_view *reader, struct replica_path root)
{
    return (struct replica_tree){.view = reader,
                                 .path = root,
                                 .apply_seq =
                                     reader == NULL ? 0 : replica_view_info(reader)->options.snapshot};
}

/* before may be NULL. */
static int compare_readers(struct mount_warming *warming, struct replica_view *before,
                           struct replica_view *after, struct replica_path root)
{
    const struct replica_tree trees[2] = {tree_of(before, root), tree_of(after, root)};
    struct replica_tree_compare *compare;
    int rv = replica_tree_compare_new(&trees[0], &trees[1], (struct replica_path){"", 0}, &compare);
    if (rv != 0)
        return rv;
    warming->root = root;
    do
        rv = replica_tree_compare_step(compare, NAMES_PER_STEP, visit_change, warming);
    while (rv == REPLICA_E_AGAIN && !atomic_load(&warming->is_ended));
    warming->root = (struct replica_path){0};
    replica_tree_compare_destroy(&compare);
    return rv;
}

/* Each search may add links. A link that dangles or leaves the mount shows none of its files. */
static int search_links(struct mount_warming *warming, struct replica_view *after)
{
    struct replica_version version = {0};
    struct replica_resolved target;
    int rv = 0;
    for (size_t at = 0; rv == 0 && at < warming->links.size && !atomic_load(&warming->is_ended);) {
        const char *link = (const char *)warming->links.data + at;
        at += strlen(link) + 1;
        rv = replica_resolve_in_view(after, (struct replica_path){link, strlen(link)}, &target, &version);
        if (rv == 0)
            rv = compare_readers(warming, NULL, after, target.path);
        else if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR || rv == REPLICA_E_INVALID ||
                 rv == REPLICA_E_TOOBIG)
            rv = 0;
    }
    replica_version_close(&version);
    return rv;
}

static int compare_files(const void *a, const void *b)
{
    return replica_content_id_compare(&((const struct new_file *)a)->content,
                                      &((const struct new_file *)b)->content);
}

static bool is_local(const struct mount_warming *warming, const struct new_file *file)
{
    return replica_contents_state(warming->contents, &file->content) >= REPLICA_CONTENTS_FILLED;
}

/* Keeps each content once. Local ones are held too, or the others could displace them. */
static int hold_files(struct mount_warming *warming)
{
    const size_t found = warming->n;
    int rv = 0;
    if (found > 1)
        qsort(warming->files, found, sizeof *warming->files, compare_files);
    warming->n = 0;
    for (size_t i = 0; i < found && rv == 0; i++) {
        struct new_file *file = &warming->files[warming->n];
        if (warming->n > 0 && compare_files(file - 1, &warming->files[i]) == 0)
            continue;
        *file = warming->files[i];
        warming->n++;
        rv = replica_contents_hold(warming->contents, &file->content, REPLICA_RANGE_ALL, &file->hold);
        if (!is_local(warming, file))
            warming->missing_bytes += file->content.length;
    }
    return rv;
}

static void run_search(struct node_job *job)
{
    struct mount_warming *warming = (struct mount_warming *)job;
    struct replica_view *before = NULL, *after = NULL;
    int rv = replica_view_reader_new(warming->before, &before);
    if (rv == 0)
        rv = replica_view_reader_new(warming->after, &after);
    if (rv == 0)
        rv = compare_readers(warming, warming->uses_before ? before : NULL, after,
                             (struct replica_path){"", 0});
    if (rv == 0)
        rv = search_links(warming, after);
    replica_view_reader_destroy(&before);
    replica_view_reader_destroy(&after);
    warming->code = rv != 0 ? rv : hold_files(warming);
}

/* Fetching. `done` may free the warming, so it is the last thing that each function does. */

static void fail_too_large(struct mount_warming *warming)
{
    char advice[NODE_SPACE_TEXT], reason[NODE_SPACE_TEXT + 128];
    node_space_advise(warming->mount->node, false, advice, sizeof advice);
    snprintf(reason, sizeof reason, "the files do not fit on this node: %s", advice);
    warming->done(warming->mount, REPLICA_E_NOSPACE, reason);
}

static void fetch_more(struct mount_warming *warming)
{
    int rv = 0;
    while (rv == 0 && warming->next < warming->n && node_fetch_queue_has_room(warming->queue)) {
        const struct new_file *file = &warming->files[warming->next++];
        const char *path = (const char *)warming->paths.data + file->path_at;
        if (!is_local(warming, file))
            rv = node_fetch_queue_add(warming->queue, &file->content,
                                      (struct replica_path){path, strlen(path)});
    }
    if (rv != 0 || node_fetch_queue_status(warming->queue).in_flight == 0)
        warming->done(warming->mount, rv, replica_error_text(rv));
}

static void on_fetched(void *context, const struct node_fetch_result *result)
{
    struct mount_warming *warming = context;
    char cause[256], reason[sizeof warming->mount->follow.problem];
    if (result->code == 0) {
        fetch_more(warming);
    } else if (result->code == REPLICA_E_NOSPACE || result->code == REPLICA_E_BUSY) {
        fail_too_large(warming);
    } else {
        node_request_reason(result->code, result->reason, result->reason_n, cause, sizeof cause);
        snprintf(reason, sizeof reason, "the file /%.*s cannot be fetched: %s",
                 result->path.size < 200 ? (int)result->path.size : 200, result->path.text, cause);
        warming->done(warming->mount, result->code, reason);
    }
}

static void begin_fetching(struct mount_warming *warming)
{
    const struct node_fetch_queue_options options = {.volume = warming->mount->origin.volume,
                                                     .is_warm = true,
                                                     .timeout_ms = FETCH_MS,
                                                     .done = on_fetched,
                                                     .context = warming};
    const int rv = node_fetch_queue_new(warming->mount->node, &options, &warming->queue);
    if (rv == 0)
        fetch_more(warming);
    else
        warming->done(warming->mount, rv, replica_error_text(rv));
}

static void on_searched(struct node_job *job)
{
    struct mount_warming *warming = (struct mount_warming *)job;
    warming->is_searching = false;
    replica_view_picture_destroy(&warming->before);
    replica_view_picture_destroy(&warming->after);
    if (warming->mount == NULL)
        free_warming(warming);
    else if (warming->code == REPLICA_E_TOOBIG)
        warming->done(warming->mount, warming->code, "there are more than a million files to fetch");
    else if (warming->code != 0)
        warming->done(warming->mount, warming->code, replica_error_text(warming->code));
    else if (warming->missing_bytes > node_space_measure(warming->mount->node).target)
        fail_too_large(warming); /* Fetching them would only empty the cache. */
    else
        begin_fetching(warming);
}

static bool covers_nothing(void *context, const struct replica_id *commit, const struct replica_dot *dot)
{
    (void)context;
    (void)commit;
    (void)dot;
    return false;
}

static int begin_warming(struct node_mount *mount, uint64_t target, bool is_filling,
                         mount_follow_warm_fn done)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    struct mount_warming *warming = view == NULL ? NULL : calloc(1, sizeof *warming);
    if (warming == NULL)
        return REPLICA_E_NOMEM;
    replica_buffer_init(&warming->paths);
    if (replica_view_picture_new(view, &warming->before) != 0 ||
        replica_view_picture_new(view, &warming->after) != 0) {
        free_warming(warming);
        return REPLICA_E_NOMEM;
    }
    if (!is_filling)
        replica_view_picture_advance(warming->after, target, covers_nothing, NULL);
    warming->job = (struct node_job){.run = run_search, .done = on_searched};
    warming->mount = mount;
    warming->done = done;
    warming->contents = node_get_contents(mount->node);
    warming->uses_before = !is_filling && gossip_partial_has_names(node_get_peer(mount->node), view);
    warming->is_searching = true;
    mount->follow.warming = warming;
    node_workers_submit(node_get_workers(mount->node), &warming->job);
    return 0;
}

int mount_follow_warm_begin(struct node_mount *mount, uint64_t target, mount_follow_warm_fn done)
{
    return begin_warming(mount, target, false, done);
}

int mount_follow_warm_fill(struct node_mount *mount, mount_follow_warm_fn done)
{
    return begin_warming(mount, mount->snapshot, true, done);
}

void mount_follow_warm_end(struct node_mount *mount)
{
    struct mount_warming *warming = mount->follow.warming;
    if (warming == NULL)
        return;
    mount->follow.warming = NULL;
    warming->mount = NULL;
    atomic_store(&warming->is_ended, true);
    if (!warming->is_searching)
        free_warming(warming);
}
