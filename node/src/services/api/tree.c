#include "services/api/tree.h"

#include "gossip/purge.h"
#include "replica/purge.h"
#include "replica/view_reader.h"
#include "services/api/api_internal.h"
#include "services/api/fs.h"

#include <assert.h>

#define STEP_NAMES                                                                                           \
    4096 /* names compared between two checks of whether the client has gone: a few milliseconds */

/* Of all calls together. The peer holds a copy of each list while it starts the commit. */
#define OP_LIST_BYTES_MAX (4 * REPLICA_OPS_SIZE_MAX)

#define REBUILDS_MAX     64
#define REBUILD_PAUSE_MS 32 /* It grows by that much with each attempt. */

enum { SOURCE, TARGET };

static void destroy_pictures(struct api_tree *tree)
{
    replica_view_picture_destroy(&tree->pictures[SOURCE]);
    replica_view_picture_destroy(&tree->pictures[TARGET]);
}

static void count_bytes(struct api_tree *tree)
{
    if (tree->api == NULL)
        return;
    tree->api->op_list_bytes += tree->ops.bytes.size - tree->counted_bytes;
    tree->counted_bytes = tree->ops.bytes.size;
}

void api_tree_close(struct api_tree *tree)
{
    replica_buffer_close(&tree->conditions);
    destroy_pictures(tree);
    replica_op_list_close(&tree->ops);
    count_bytes(tree);
}

static int run_read(struct api_call *call)
{
    struct api_tree *tree = call->state;
    struct replica_view *readers[2] = {NULL, NULL};
    int rv = replica_view_reader_new(tree->pictures[TARGET], &readers[TARGET]);
    if (rv == 0 && tree->pictures[SOURCE] != NULL)
        rv = replica_view_reader_new(tree->pictures[SOURCE], &readers[SOURCE]);
    if (rv == 0)
        rv = tree->read(call, readers[SOURCE], readers[TARGET]);
    if (rv == 0)
        rv = replica_op_list_finish(&tree->ops);
    replica_view_reader_destroy(&readers[SOURCE]);
    replica_view_reader_destroy(&readers[TARGET]);
    return rv;
}

static void end_read(struct api_call *call)
{
    struct api_tree *tree = call->state;
    destroy_pictures(tree);
    tree->api = call->api;
    count_bytes(tree);
    if (call->code == 0 && tree->counted_bytes > 0 && call->api->op_list_bytes > OP_LIST_BYTES_MAX)
        api_call_fail(
            call, REPLICA_E_BUSY,
            "too many large copies are in progress on this node, so nothing was committed; try again later");
}

/* Returns 0, or answers the call. */
static int take_picture(struct api_call *call, const struct replica_id *id,
                        struct replica_view_picture **ret_picture)
{
    const struct replica_view *view = api_view(call, id);
    const int rv = view == NULL ? REPLICA_E_NOTFOUND : replica_view_picture_new(view, ret_picture);
    if (view == NULL)
        api_call_fail(call, rv, "the view was closed meanwhile");
    else if (rv != 0)
        api_call_fail(call, rv, NULL);
    return rv;
}

void api_tree_read(struct api_call *call, api_tree_read_fn read)
{
    struct api_tree *tree = call->state;
    assert(tree->pictures[TARGET] == NULL);
    if (take_picture(call, &tree->target, &tree->pictures[TARGET]) != 0 ||
        (!replica_id_is_zero(&tree->source) &&
         take_picture(call, &tree->source, &tree->pictures[SOURCE]) != 0))
        return;
    if (tree->pictures[SOURCE] != NULL)
        tree->ops.purges_n = gossip_purge_count_in_view(api_peer(call), api_view(call, &tree->source));
    tree->read = read;
    api_job(call, run_read);
    api_task_call(call, end_read);
}

int api_tree_find(struct replica_view *view, struct replica_path path)
{
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, path, &version);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTDIR ? REPLICA_E_NOTFOUND : rv;
}

int api_tree_add_copy(struct api_call *call, struct replica_tree_copy_options options)
{
    struct api_tree *tree = call->state;
    struct replica_tree_copy *copy;
    struct replica_path path;
    int rv;
    api_random_id(&options.seed);
    rv = replica_tree_copy_new(&options, &tree->ops, &copy);
    if (rv != 0)
        return rv;
    do
        rv = api_call_continue_job(call) ? replica_tree_copy_step(copy, STEP_NAMES) : REPLICA_E_CANCELLED;
    while (rv == REPLICA_E_AGAIN);
    path = replica_tree_copy_path(copy);
    api_fs_path_set(&tree->failed, path.text, rv == 0 ? 0 : path.size);
    replica_tree_copy_destroy(&copy);
    return rv;
}

static const char *describe(int code)
{
    switch (code) {
    case REPLICA_E_LIMIT:
        return "the path would be too long in the target";
    case REPLICA_E_BUSY:
        return "the file has uncommitted changes; commit them first";
    case REPLICA_E_ISDIR:
        return "a file cannot replace this directory";
    case REPLICA_E_NOTDIR:
        return "a directory is needed where the target has a file";
    default:
        return replica_error_text(code);
    }
}

void api_tree_fail(struct api_call *call, struct replica_path root, int code)
{
    const struct api_tree *tree = call->state;
    if (code == REPLICA_E_TOOBIG)
        api_call_fail(call, code, GOSSIP_COMMIT_TOO_LARGE);
    else if (code == REPLICA_E_INVALID)
        api_call_fail(call, REPLICA_E_BUSY,
                      "the target view has changes that are not committed or not reloaded; use a new view");
    else
        api_call_fail(call, code == REPLICA_E_LIMIT ? REPLICA_E_TOOBIG : code,
                      "/%.*s%s%s: %s; nothing was committed", (int)root.size, root.size > 0 ? root.text : "",
                      root.size > 0 && tree->failed.path.size > 0 ? "/" : "", tree->failed.text,
                      describe(code));
}

/* Voters evict cached data in the background, so a commit that found no space is tried again. */
void api_tree_commit(struct api_call *call)
{
    struct api_tree *tree = call->state;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                                .view = tree->target,
                                                .ops = &tree->ops,
                                                .message = tree->message,
                                                .conditions = &tree->conditions};
    API_TASK (call) {
        call->view_id = tree->target;
        for (;;) {
            API_AWAIT(call, api_request_await(call, &request));
            if (call->code != REPLICA_E_NOSPACE ||
                !api_call_space_is_coming(call, &tree->space_wait, call->code))
                return;
            API_AWAIT(call, api_task_sleep(call, REPLICA_SPACE_AGAIN_MS));
        }
    }
}

bool api_tree_is_overtaken(const struct api_call *call)
{
    const struct api_tree *tree = call->state;
    const struct replica_volume *source = gossip_peer_volume(
        api_peer(call), replica_id_is_zero(&tree->ops.origin) ? &call->volume_id : &tree->ops.origin);
    const bool has_missed_purge =
        source != NULL && replica_purge_state(source)->records_n > tree->ops.purges_n;
    /* A sequencer can refuse the commit before this node knows of the purge. */
    return tree->rebuilds < REBUILDS_MAX &&
           (call->code == REPLICA_E_EXPIRED || (call->code == REPLICA_E_STALE && has_missed_purge));
}

void api_tree_reset(struct api_call *call)
{
    struct api_tree *tree = call->state;
    const struct replica_id origin = tree->ops.origin;
    replica_op_list_close(&tree->ops);
    count_bytes(tree);
    tree->ops.origin = origin;
    api_call_step(call);
    api_task_sleep(call, ++tree->rebuilds * REBUILD_PAUSE_MS);
}
