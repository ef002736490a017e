/* volume.clone: creates a volume that contains a copy of the tree of a view.
 *
 * The ops come first, so that a tree that exceeds one commit is refused before the volume exists. The view owns the
 * volume (REPLICA_VIEW_OWNS): if the client or this node dies before the view is closed, the node deletes the volume.
 * If the clone gets a bucket, that is probed just before the volume is created. */
#include "services/api/feature.h"
#include "services/api/fs.h"
#include "services/api/tree.h"
#include "services/api/volume_bucket.h"
#include "services/api/volume_origin.h"

#include <stdio.h>
#include <stdlib.h>

#define REASON_MAX 1024

struct creation;

struct cloning {
    struct api_tree tree;
    char name[GOSSIP_VOLUME_NAME_MAX + 2]; /* one longer than allowed, so that the error can quote it */
    struct creation *creation;             /* while the volume is being created */
    struct api_bucket_choice bucket;
    struct replica_buffer result; /* of the commit */
    int code;                     /* with reason: why the volume is being deleted */
    char reason[REASON_MAX];
};

/* The request to the control log. It outlives a call whose client has gone, and then deletes the new volume. */
struct creation {
    struct node *node;
    struct api_call *call; /* NULL: it has ended */
    char name[GOSSIP_VOLUME_NAME_MAX + 2];
};

static void free_cloning(void *state)
{
    struct cloning *cloning = state;
    if (cloning->creation != NULL)
        cloning->creation->call = NULL;
    api_tree_close(&cloning->tree);
    replica_buffer_close(&cloning->result);
    free(cloning);
}

static const struct gossip_control *control_of(const struct api_call *call)
{
    return gossip_peer_control(api_peer(call));
}

static struct gossip_peer_request deletion_of(const char *name)
{
    return (struct gossip_peer_request){.kind = GOSSIP_PEER_CONTROL,
                                        .control = {.kind = GOSSIP_CONTROL_DELETE, .name = name}};
}

static void undo(struct api_call *call)
{
    struct cloning *cloning = call->state;
    const struct gossip_volume *volume = api_call_volume(call);
    const struct gossip_peer_request deletion = deletion_of(cloning->name);
    API_TASK (call) {
        cloning->code = call->code;
        node_request_reason(call->code, call->answer, call->answer_n, cloning->reason,
                            sizeof cloning->reason);
        call->code = 0;
        if (volume != NULL && !volume->deleted) {
            snprintf(cloning->name, sizeof cloning->name, "%s", volume->name); /* It may have been renamed. */
            API_AWAIT(call, api_request_await(call, &deletion));
        }
        /* The node closes the view, and retries a failed deletion. */
        api_view_owner_drop(call, &cloning->tree.target);
        api_call_fail(call, cloning->code == REPLICA_E_INDETERMINATE ? REPLICA_E_UNAVAILABLE : cloning->code,
                      "the clone failed, and the volume \"%s\" %s: %s", cloning->name,
                      call->code == 0 ? "was deleted" : "will be deleted", cloning->reason);
    }
}

static int read_tree(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    (void)target;
    return api_tree_add_copy(call, (struct replica_tree_copy_options){.source.view = source});
}

/* A local view suffices, since the volume is empty. */
static void fill_volume(struct api_call *call)
{
    struct cloning *cloning = call->state;
    const struct replica_view_options view = {.volume = call->volume_id, .flags = REPLICA_VIEW_OWNS};
    const struct gossip_peer_request closing = {
        .kind = GOSSIP_PEER_VIEW_CLOSE, .view = cloning->tree.target, .durable = true};
    API_TASK (call) {
        API_AWAIT(call, api_view_owner_open(call, view, GOSSIP_RELOAD_LOCAL, &cloning->tree.target));
        if (call->code == 0)
            API_AWAIT(call, api_task_call(call, api_tree_commit));
        while (api_tree_is_overtaken(call)) {
            API_AWAIT(call, api_tree_reset(call));
            API_AWAIT(call, api_tree_read(call, read_tree));
            if (call->code != 0)
                return;
            API_AWAIT(call, api_task_call(call, api_tree_commit));
        }
        if (call->code == 0)
            call->code = replica_buffer_append(&cloning->result, call->answer, call->answer_n);
        /* The close is durable before the answer, or a crash could still delete the volume. */
        if (call->code == 0)
            API_AWAIT(call, api_request_await(call, &closing));
    }
}

/* Creating */

static void check_created(struct api_call *call)
{
    const struct cloning *cloning = call->state;
    const struct gossip_volume *volume = gossip_control_volume_by_name(control_of(call), cloning->name);
    if (call->code == REPLICA_E_EXISTS)
        api_call_fail(call, call->code, "a volume \"%s\" already exists", cloning->name);
    else if (call->code == REPLICA_E_DENIED && call->answer_n == 0)
        api_call_fail(call, call->code, "this node's credential may not create the volume \"%s\"",
                      cloning->name);
    else if (call->code == REPLICA_E_INDETERMINATE)
        api_call_fail(
            call, call->code,
            "the cluster did not confirm the creation of \"%s\" in time, so nothing was copied; if the empty "
            "volume appears, delete it and try again",
            cloning->name);
    else if (call->code != 0)
        api_call_fail_answer(call, cloning->name, call->code, call->answer, call->answer_n);
    else if (volume == NULL)
        api_call_fail(call, REPLICA_E_DELETED, "the volume \"%s\" was deleted or renamed meanwhile",
                      cloning->name);
    else
        call->volume_id = volume->id;
}

static void on_abandoned(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)code;
    (void)result;
    (void)n;
    if (final)
        free(context);
}

static void on_created(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct creation *creation = context;
    struct api_call *call = creation->call;
    const struct gossip_peer_request deletion = deletion_of(creation->name);
    if (!final)
        return;
    if (call != NULL)
        ((struct cloning *)call->state)->creation = NULL;
    if (call != NULL && api_call_goes_on(call)) {
        api_task_resume(call, code, result, n);
    } else if (code == 0) {
        node_request(creation->node, &deletion, on_abandoned, creation);
        return;
    }
    free(creation);
}

/* Voters of the source have all of its data. A rescued copy has none, and its clone is placed like any volume. */
static void place_like(const struct gossip_volume *source, struct gossip_control_request *request)
{
    request->version = source->version;
    request->settings.safeguards_on = source->safeguards;
    request->voters_wanted = source->voters_wanted;
    request->voters_n = source->configuration.voters_n;
    memcpy(request->voters, source->configuration.voters, sizeof request->voters);
}

/* Operation. The last outcome is that of the bucket's probe, if there was one. */
static void create(struct api_call *call)
{
    struct cloning *cloning = call->state;
    const struct gossip_volume *source = gossip_control_volume(control_of(call), &cloning->tree.ops.origin);
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .timeout_ms = call->timeout_ms,
        .control = {.kind = GOSSIP_CONTROL_CREATE,
                    .settings = {
                        .has_frees_history = true,
                        .frees_history = true,
                        .bucket = api_volume_bucket_probed(&cloning->bucket, call->answer, call->answer_n)}}};
    struct creation *creation = malloc(sizeof *creation);
    if (creation == NULL) {
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
        return;
    }
    *creation = (struct creation){.node = api_node(call->api), .call = call};
    memcpy(creation->name, cloning->name, sizeof creation->name);
    request.control.name = creation->name;
    request.control.features = API_FEATURE_DEFAULTS;
    if (source != NULL)
        place_like(source, &request.control);
    cloning->creation = creation;
    node_request(creation->node, &request, on_created, creation);
    api_task_wait(call);
    api_task_call(call, check_created);
}

static void choose_bucket(struct api_call *call)
{
    struct cloning *cloning = call->state;
    const struct gossip_volume *source = gossip_control_volume(control_of(call), &cloning->tree.ops.origin);
    API_TASK (call) {
        if (api_volume_bucket_choose(call, cloning->name, source, &cloning->bucket) != 0 ||
            cloning->bucket.address[0] == '\0')
            return;
        API_AWAIT(call, api_volume_bucket_probe(call, NULL, &cloning->bucket));
        if (call->code == 0)
            return;
        node_request_reason(call->code, call->answer, call->answer_n, cloning->reason,
                            sizeof cloning->reason);
        api_call_fail(call, call->code, "volume %s was not created: %s%s", cloning->name, cloning->reason,
                      cloning->bucket.is_explicit
                          ? ""
                          : " (--bucket and --no-bucket choose where a clone keeps its data)");
    }
}

/* Building the ops */

static void build_ops(struct api_call *call)
{
    struct cloning *cloning = call->state;
    struct replica_view *source;
    API_TASK (call) {
        if (api_params_get_source(call, &source) != 0 || api_volume_origin_refuse_copy(call, source) != 0 ||
            API_PARAMS(call, API_NAME("name", cloning->name, sizeof cloning->name, API_REQUIRED)) != 0 ||
            api_need(call, cloning->name, NODE_RIGHT_WRITE) != 0)
            return;
        cloning->tree.source = cloning->tree.target = replica_view_info(source)->options.id;
        cloning->tree.ops.origin = replica_view_info(source)->options.volume;
        if (!gossip_volume_name_valid(cloning->name, strlen(cloning->name))) {
            api_volume_fail_name(call, cloning->name);
            return;
        }
        API_AWAIT(call, api_tree_read(call, read_tree));
        if (call->code == REPLICA_E_TOOBIG)
            api_call_fail(
                call, call->code,
                "the source exceeds the limit of one commit (64 MiB of metadata, about 300,000 files), so no "
                "volume was created; create one, and copy a directory at a time with `remora cp -r`");
        else if (call->code != 0)
            api_tree_fail(call, (struct replica_path){"", 0}, call->code);
    }
}

void api_volume_clone(struct api_call *call)
{
    struct cloning *cloning = api_call_state(call, sizeof *cloning, free_cloning);
    API_TASK (call) {
        API_AWAIT(call, api_task_call(call, build_ops));
        API_AWAIT(call, api_task_call(call, choose_bucket));
        API_AWAIT(call, create(call));
        API_AWAIT(call, api_task_call(call, fill_volume));
        if (call->code != 0) {
            API_AWAIT(call, api_task_call(call, undo));
            return;
        }
        api_view_owner_drop(call, &cloning->tree.target);
        api_view_commit_reply(call, 0, cloning->result.data, cloning->result.size);
    }
}
