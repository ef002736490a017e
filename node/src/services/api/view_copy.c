/* view.copy: commits copies of trees of another view, which may show another version or another volume. */
#include "gossip/scope.h"
#include "services/api/fs.h"
#include "services/api/message.h"
#include "services/api/tree.h"
#include "services/api/volume_origin.h"

#include <stdlib.h>

#define PARENT_MODE 0755

struct copying {
    struct api_tree tree;
    struct replica_buffer paths; /* canonical, packed: from, to, from, to … */
    bool merges;
    struct replica_entry parent;
    struct replica_path from, to; /* the pair in progress; they point into paths */
};

static void free_copying(void *state)
{
    struct copying *copying = state;
    api_tree_close(&copying->tree);
    replica_buffer_close(&copying->paths);
    free(copying);
}

static int copy_pair(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    const struct copying *copying = call->state;
    struct replica_tree_copy_options options = {.source = {.view = source, .path = copying->from},
                                                .target = {.view = target, .path = copying->to},
                                                .merges = copying->merges};
    int rv = api_tree_find(source, copying->from);
    if (rv == 0)
        options.parent = &copying->parent;
    else if (rv == REPLICA_E_NOTFOUND && !copying->merges) /* The target is removed. */
        rv = api_tree_find(target, copying->to);
    return rv != 0 ? rv : api_tree_add_copy(call, options);
}

static int read_copies(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    struct copying *copying = call->state;
    struct replica_pack_reader reader;
    int rv = 0;
    replica_pack_reader_init(&reader, copying->paths.data, copying->paths.size);
    while (rv == 0 && reader.offset < reader.size) {
        replica_pack_read_str(&reader, REPLICA_PATH_MAX, &copying->from.text, &copying->from.size);
        replica_pack_read_str(&reader, REPLICA_PATH_MAX, &copying->to.text, &copying->to.size);
        rv = copy_pair(call, source, target);
    }
    return rv;
}

static void fail_copy(struct api_call *call, int code)
{
    const struct copying *copying = call->state;
    if (code == REPLICA_E_NOTFOUND)
        api_fs_fail_path(call, copying->from, code, NULL, 0);
    else if (code == REPLICA_E_EXISTS)
        api_call_fail(
            call, REPLICA_E_INVALID,
            "two sources would be copied to the same path, so nothing was committed; copy them separately");
    else
        api_tree_fail(call, copying->to, code);
}

static int refuse_paths(struct api_call *call)
{
    return api_call_fail(call, REPLICA_E_INVALID,
                         "view.copy: `paths` must be an array of at most %d pairs [from, to]",
                         API_ENTRIES_MAX);
}

/* Returns 0, or answers the call. */
static int get_pair(struct api_call *call, struct replica_pack_reader *reader, struct replica_buffer *paths)
{
    size_t n;
    if (replica_pack_read_array(reader, 2, &n) != 0 || n != 2)
        return refuse_paths(call);
    for (size_t i = 0; i < 2; i++) {
        struct api_path path;
        const char *text;
        const int rv = replica_pack_read_str(reader, SIZE_MAX, &text, &n) != 0
                           ? refuse_paths(call)
                           : api_params_parse_path(call, text, n, &path);
        if (rv != 0)
            return rv;
        replica_pack_str(paths, path.text, path.path.size);
    }
    if (paths->failed)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
    return paths->failed ? REPLICA_E_NOMEM : 0;
}

static int get_paths(struct api_call *call, struct copying *copying)
{
    struct replica_pack_reader reader;
    size_t n;
    int rv = 0;
    if (!api_params_find(call, "paths", &reader) ||
        replica_pack_read_array(&reader, API_ENTRIES_MAX, &n) != 0)
        return refuse_paths(call);
    for (size_t i = 0; i < n && rv == 0; i++)
        rv = get_pair(call, &reader, &copying->paths);
    return rv;
}

/* The voters of the target would fetch the data. Returns 0, or answers the call. */
static int check_encryption(struct api_call *call, const struct replica_id *from, const struct replica_id *to)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_volume *source = gossip_control_volume(control, from),
                               *target = gossip_control_volume(control, to);
    if (source == NULL || target == NULL || !gossip_scope_requires_encryption(source) ||
        gossip_scope_requires_encryption(target))
        return 0;
    return api_call_fail(
        call, REPLICA_E_REFUSED,
        "volume %s requires encrypted storage and volume %s does not; run `remora volume set %s "
        "--require-encryption` first",
        source->name, target->name, target->name);
}

void api_view_copy(struct api_call *call)
{
    struct copying *copying = api_call_state(call, sizeof *copying, free_copying);
    const struct replica_view_options *from, *to;
    struct replica_view *source, *target;
    API_TASK (call) {
        if (api_params_get_source(call, &source) != 0 || api_fs_get_writable_view(call, &target) != 0 ||
            api_volume_origin_refuse_copy(call, source) != 0 || get_paths(call, copying) != 0 ||
            API_PARAMS(call, API_BOOL("merge", &copying->merges)) != 0 ||
            api_message_read(call, &copying->tree.message) != 0)
            return;
        from = &replica_view_info(source)->options;
        to = &replica_view_info(target)->options;
        if (check_encryption(call, &from->volume, &to->volume) != 0)
            return;
        copying->tree.source = from->id;
        copying->tree.target = to->id;
        if (!replica_id_equal(&from->volume, &to->volume))
            copying->tree.ops.origin = from->volume;
        copying->parent = (struct replica_entry){.kind = REPLICA_KIND_DIRECTORY,
                                                 .mode = PARENT_MODE,
                                                 .uid = call->uid,
                                                 .gid = call->gid,
                                                 .mtime_ns = api_fs_now_ns()};
        for (;;) {
            API_AWAIT(call, api_tree_read(call, read_copies));
            if (call->code != 0) {
                fail_copy(call, call->code);
                return;
            }
            API_AWAIT(call, api_message_require(call));
            API_AWAIT(call, api_task_call(call, api_tree_commit));
            if (!api_tree_is_overtaken(call))
                break;
            API_AWAIT(call, api_tree_reset(call));
        }
        api_view_commit_reply(call, call->code, call->answer, call->answer_n);
    }
}
