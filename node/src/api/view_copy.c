/* view.copy: commits copies of trees of another view, which may show another version or another volume. */
#include "api/fs.h"
#include "api/message.h"
#include "api/tree.h"
#include "replica/tag.h"

#include <stdlib.h>

#define PARENT_MODE 0755

struct copying {
    struct api_tree tree;
    struct replica_id volume;         /* of the target */
    struct replica_pack_reader paths; /* at the first pair */
    size_t paths_n;
    bool merges;
    struct replica_entry parent;
    struct api_path from, to;  /* the pair in progress */
    struct api_path directory; /* the last one whose missing entries were added to the ops */
};

static void free_copying(void *state)
{
    api_tree_close(state);
    free(state);
}

static int read_path(struct replica_pack_reader *reader, struct api_path *ret_path)
{
    const char *text;
    size_t n;
    if (replica_pack_read_str(reader, SIZE_MAX, &text, &n) != 0 ||
        replica_path_canonicalize(text, n, ret_path->text, &ret_path->path.size) != 0)
        return REPLICA_E_INVALID;
    ret_path->path.text = ret_path->text;
    return replica_tag_has_reserved_name(ret_path->path) ? REPLICA_E_INVALID : 0;
}

/* Any thread. */
static int read_pair(struct replica_pack_reader *reader, struct copying *copying)
{
    size_t n;
    replica_pack_read_array(reader, 2, &n);
    return n == 2 && read_path(reader, &copying->from) == 0 ? read_path(reader, &copying->to)
                                                            : REPLICA_E_INVALID;
}

/* Several sources usually go into one directory, which must get only one op. */
static const struct replica_entry *take_parent(struct copying *copying)
{
    struct replica_path directory, name;
    replica_path_split(copying->to.path, &directory, &name);
    if (replica_bytes_compare(directory.text, directory.size, copying->directory.text,
                              copying->directory.path.size) == 0)
        return NULL;
    api_fs_path_set(&copying->directory, directory.text, directory.size);
    return &copying->parent;
}

static int copy_pair(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    struct copying *copying = call->state;
    struct replica_tree_copy_options options = {.source = {.view = source, .path = copying->from.path},
                                                .target = {.view = target, .path = copying->to.path},
                                                .merges = copying->merges};
    int rv = api_tree_find(source, copying->from.path);
    if (rv == 0)
        options.parent = take_parent(copying);
    else if (rv == REPLICA_E_NOTFOUND && !copying->merges) /* The target is removed. */
        rv = api_tree_find(target, copying->to.path);
    return rv != 0 ? rv : api_tree_add_copy(call, options);
}

static int read_copies(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    struct copying *copying = call->state;
    struct replica_pack_reader reader = copying->paths;
    int rv = 0;
    for (size_t i = 0; i < copying->paths_n && rv == 0; i++) {
        rv = read_pair(&reader, copying);
        if (rv == 0)
            rv = copy_pair(call, source, target);
    }
    return rv;
}

static void commit(struct api_call *call)
{
    api_tree_commit(call, api_view_commit_reply);
}

static void on_read(struct api_call *call, int code)
{
    const struct copying *copying = call->state;
    if (code == 0)
        api_message_require(call, &copying->volume, &copying->tree.message, commit);
    else if (code == REPLICA_E_NOTFOUND)
        api_fs_fail_path(call, copying->from.path, code, NULL, 0);
    else if (code == REPLICA_E_EXISTS)
        api_call_fail(
            call, REPLICA_E_INVALID,
            "two sources would be copied to the same path, so nothing was committed; copy them separately");
    else
        api_tree_fail(call, copying->to.path, code);
}

/* Returns 0, or answers the call. */
static int get_paths(struct api_call *call, struct copying *copying)
{
    struct replica_pack_reader reader;
    int rv = api_params_find(call, "paths", &reader)
                 ? replica_pack_read_array(&reader, API_ENTRIES_MAX, &copying->paths_n)
                 : REPLICA_E_INVALID;
    copying->paths = reader;
    for (size_t i = 0; i < copying->paths_n && rv == 0; i++)
        rv = read_pair(&reader, copying);
    if (rv != 0)
        api_call_fail(
            call, REPLICA_E_INVALID,
            "view.copy: `paths` must be an array of at most %d pairs [from, to] of valid paths, without "
            "\"..\" and reserved names",
            API_ENTRIES_MAX);
    return rv;
}

void api_view_copy(struct api_call *call)
{
    const struct replica_view_options *from, *to;
    struct replica_view *source, *target;
    struct copying *copying;
    if (api_params_get_source(call, &source) != 0 || api_fs_get_writable_view(call, &target) != 0)
        return;
    copying = api_call_new_state(call, sizeof *copying, free_copying);
    if (copying == NULL || get_paths(call, copying) != 0 ||
        api_params_get_bool(call, "merge", &copying->merges) != 0 ||
        api_message_read(call, &copying->tree.message) != 0)
        return;
    from = &replica_view_info(source)->options;
    to = &replica_view_info(target)->options;
    copying->tree.source = from->id;
    copying->tree.target = to->id;
    copying->volume = to->volume;
    if (!replica_id_equal(&from->volume, &to->volume))
        copying->tree.ops.origin = from->volume;
    copying->parent = (struct replica_entry){.kind = REPLICA_KIND_DIRECTORY,
                                             .mode = PARENT_MODE,
                                             .uid = call->uid,
                                             .gid = call->gid,
                                             .mtime_ns = api_fs_now_ns()};
    api_tree_read(call, read_copies, on_read);
}
