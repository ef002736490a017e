/* volume.clone: creates a volume that contains a copy of the tree of a view.
 *
 *   build the ops ─▶ create the volume ─▶ open a view of it ─▶ commit ─▶ close the view ─▶ answer
 *                                                └───────────────┴─▶ delete the volume ─▶ answer with the error
 *
 * The ops come first, so that a tree that exceeds one commit is refused before the volume exists. The view owns the
 * volume (REPLICA_VIEW_OWNS): if the client or this node dies before the view is closed, the node deletes the volume.
 * If the clone gets a bucket, that is probed just before the volume is created. */
#include "services/api/fs.h"
#include "services/api/tree.h"
#include "services/api/volume_bucket.h"

#include <stdio.h>
#include <stdlib.h>

#define REASON_MAX 1024

struct creation;

struct cloning {
    struct api_tree tree;
    char name[GOSSIP_VOLUME_NAME_MAX + 2]; /* one longer than allowed, so that the error can quote it */
    struct creation *creation;             /* while the volume is being created */
    struct api_bucket_choice bucket;
    struct replica_id volume;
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

static void fail_exists(struct api_call *call, const char *name)
{
    api_call_fail(call, REPLICA_E_EXISTS, "a volume \"%s\" already exists", name);
}

/* Failing */

static void on_deleted(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct cloning *cloning = call->state;
    (void)context;
    (void)result;
    (void)n;
    api_view_owner_drop(call,
                        &cloning->tree.target); /* The node closes the view, and retries a failed deletion. */
    api_call_fail(call, cloning->code == REPLICA_E_INDETERMINATE ? REPLICA_E_UNAVAILABLE : cloning->code,
                  "the clone failed, and the volume \"%s\" %s: %s", cloning->name,
                  code == 0 ? "was deleted" : "will be deleted", cloning->reason);
}

static void undo(struct api_call *call, int code, const uint8_t *result, size_t n)
{
    struct cloning *cloning = call->state;
    const struct gossip_volume *volume = gossip_control_volume(control_of(call), &cloning->volume);
    const struct gossip_peer_request request = deletion_of(cloning->name);
    cloning->code = code;
    node_request_reason(code, result, n, cloning->reason, sizeof cloning->reason);
    if (volume == NULL || volume->deleted) {
        on_deleted(call, NULL, 0, NULL, 0);
        return;
    }
    snprintf(cloning->name, sizeof cloning->name, "%s", volume->name); /* It may have been renamed. */
    api_request(call, &request, on_deleted, NULL);
}

/* Filling the new volume */

static void on_closed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct cloning *cloning = call->state;
    if (code != 0) {
        undo(call, code, result, n);
        return;
    }
    api_view_owner_drop(call, &cloning->tree.target);
    api_view_commit_reply(call, context, 0, cloning->result.data, cloning->result.size);
}

/* The close is durable before the answer, or a crash could still delete the volume. */
static void on_committed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct cloning *cloning = call->state;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_CLOSE, .view = cloning->tree.target, .durable = true};
    (void)context;
    if (code != 0)
        undo(call, code, result, n);
    else if (replica_buffer_append(&cloning->result, result, n) != 0)
        undo(call, REPLICA_E_NOMEM, NULL, 0);
    else
        api_request(call, &request, on_closed, NULL);
}

static void on_opened(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code != 0)
        undo(call, code, result, n);
    else
        api_tree_commit(call, on_committed);
}

/* A local view suffices, since the volume is empty. */
static void open_view(struct api_call *call, const struct gossip_volume *volume)
{
    struct cloning *cloning = call->state;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .volume = volume->id,
                                          .mode = GOSSIP_RELOAD_LOCAL,
                                          .view_options = {.volume = volume->id,
                                                           .flags = REPLICA_VIEW_PRIVATE | REPLICA_VIEW_OWNS,
                                                           .uid = call->uid}};
    cloning->volume = volume->id;
    api_random_id(&cloning->tree.target);
    request.view_options.id = cloning->tree.target;
    api_view_owner_set(call, &cloning->tree.target);
    api_request(call, &request, on_opened, NULL);
}

/* Creating */

static void continue_created(struct api_call *call, int code, const uint8_t *result, size_t n)
{
    const struct cloning *cloning = call->state;
    const struct gossip_volume *volume = gossip_control_volume_by_name(control_of(call), cloning->name);
    if (code == REPLICA_E_EXISTS)
        fail_exists(call, cloning->name);
    else if (code == REPLICA_E_DENIED && n == 0)
        api_call_fail(call, code, "this node's credential may not create the volume \"%s\"", cloning->name);
    else if (code == REPLICA_E_INDETERMINATE)
        api_call_fail(
            call, code,
            "the cluster did not confirm the creation of \"%s\" in time, so nothing was copied; if the empty "
            "volume appears, delete it and try again",
            cloning->name);
    else if (code != 0)
        api_call_fail_answer(call, cloning->name, code, result, n);
    else if (volume == NULL)
        api_call_fail(call, REPLICA_E_DELETED, "the volume \"%s\" was deleted or renamed meanwhile",
                      cloning->name);
    else
        open_view(call, volume);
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
        continue_created(call, code, result, n);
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

static void create(struct api_call *call, struct gossip_volume_bucket bucket)
{
    struct cloning *cloning = call->state;
    const struct gossip_volume *source = gossip_control_volume(control_of(call), &cloning->tree.ops.origin);
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .timeout_ms = call->timeout_ms,
        .control = {.kind = GOSSIP_CONTROL_CREATE,
                    .settings = {.has_frees_history = true, .frees_history = true, .bucket = bucket}}};
    struct creation *creation = malloc(sizeof *creation);
    if (creation == NULL) {
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
        return;
    }
    *creation = (struct creation){.node = api_node(call->api), .call = call};
    memcpy(creation->name, cloning->name, sizeof creation->name);
    request.control.name = creation->name;
    if (source != NULL)
        place_like(source, &request.control);
    cloning->creation = creation;
    node_request(creation->node, &request, on_created, creation);
}

static void on_probed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct cloning *cloning = call->state;
    (void)context;
    if (code == 0) {
        create(call, api_volume_bucket_probed(&cloning->bucket, result, n));
        return;
    }
    node_request_reason(code, result, n, cloning->reason, sizeof cloning->reason);
    api_call_fail(
        call, code, "volume %s was not created: %s%s", cloning->name, cloning->reason,
        cloning->bucket.is_explicit ? "" : " (--bucket and --no-bucket choose where a clone keeps its data)");
}

static void choose_bucket(struct api_call *call)
{
    struct cloning *cloning = call->state;
    const struct gossip_volume *source = gossip_control_volume(control_of(call), &cloning->tree.ops.origin);
    if (api_volume_bucket_choose(call, cloning->name, source, &cloning->bucket) != 0)
        return;
    if (cloning->bucket.address[0] == '\0')
        create(call, (struct gossip_volume_bucket){.epoch = 0});
    else
        api_volume_bucket_probe(call, NULL, &cloning->bucket, on_probed);
}

/* Building the ops */

static int read_tree(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    (void)target;
    return api_tree_add_copy(call, (struct replica_tree_copy_options){.source.view = source});
}

static void on_read(struct api_call *call, int code)
{
    if (code == REPLICA_E_TOOBIG)
        api_call_fail(
            call, code,
            "the source exceeds the limit of one commit (64 MiB of metadata, about 300,000 files), so no "
            "volume was created; create one, and copy a directory at a time with `remora cp -r`");
    else if (code != 0)
        api_tree_fail(call, (struct replica_path){"", 0}, code);
    else
        choose_bucket(call);
}

void api_volume_clone(struct api_call *call)
{
    struct replica_view *source;
    struct cloning *cloning;
    if (api_params_get_source(call, &source) != 0)
        return;
    cloning = api_call_new_state(call, sizeof *cloning, free_cloning);
    if (cloning == NULL ||
        api_params_get_name(call, "name", true, cloning->name, sizeof cloning->name) != 0 ||
        api_need(call, cloning->name, NODE_RIGHT_WRITE) != 0)
        return;
    cloning->tree.source = cloning->tree.target = replica_view_info(source)->options.id;
    cloning->tree.ops.origin = replica_view_info(source)->options.volume;
    if (gossip_volume_name_valid(cloning->name, strlen(cloning->name)))
        api_tree_read(call, read_tree, on_read);
    else
        api_volume_fail_name(call, cloning->name);
}
