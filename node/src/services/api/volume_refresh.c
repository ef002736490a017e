/* Bringing this node's copy of a volume up to what a majority holds. For that a private view that nobody owns
 * is opened at the newest state; if the call ends first, the next sweep (background.c) closes it. */
#include "gossip/scope.h"
#include "replica/pin_path.h"
#include "services/api/methods.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The state of a call until the copy is as new as it can be. */
struct refresh {
    void (*done)(struct api_call *call, int code);
    struct replica_id volume;
    struct replica_view_version version;
};

/* Neither a failure to close the view nor a missing horizon fails the call. */
static void go_on(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct refresh *refresh = call->state;
    (void)context;
    (void)code;
    (void)result;
    (void)n;
    refresh->done(call, 0);
}

void api_volume_refresh_then_horizon(struct api_call *call, int code,
                                     void (*done)(struct api_call *call, int code))
{
    struct refresh *refresh = call->state;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_HORIZON, .volume = refresh->volume};
    refresh->done = done;
    if (code != 0)
        done(call, code);
    else
        api_request(call, &request, go_on, NULL);
}

/* A view of the latest state is closed at once, because voters keep the history that it shows. */
static void on_refreshed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct refresh *refresh = call->state;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    struct replica_pack_reader reader;
    size_t items;
    (void)context;
    if (code == REPLICA_E_EXISTS) /* Another call has opened the view of this version meanwhile. */
        code = 0;
    if (code != 0 && refresh->version.kind != REPLICA_VIEW_LATEST) {
        api_call_fail_answer(call, NULL, code, result, n);
        return;
    }
    if (code != 0 || refresh->version.kind != REPLICA_VIEW_LATEST) {
        refresh->done(call, code);
        return;
    }
    replica_pack_reader_init(&reader, result, n);
    replica_pack_read_array(&reader, SIZE_MAX, &items);
    replica_pack_read_id(&reader, &request.view);
    api_request(call, &request, go_on, NULL);
}

static void label_cut(struct replica_view_options *options)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path root;
    (void)replica_pin_path_join(&options->version, (struct replica_path){"", 0}, text, &root);
    memcpy(options->label, root.text, root.size);
    options->flags &= ~(uint32_t)REPLICA_VIEW_PRIVATE;
}

static void begin_refresh(struct api_call *call, const struct gossip_volume *volume,
                          const struct replica_view_version *version, enum gossip_reload_mode mode,
                          void (*done)(struct api_call *call, int code))
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN, .mode = mode};
    struct refresh *refresh;
    assert(call->state == NULL); /* it would be freed for this one */
    refresh = api_call_new_state(call, sizeof *refresh, free);
    if (refresh == NULL)
        return;
    refresh->done = done;
    refresh->volume = volume->id;
    request.volume = volume->id;
    request.view_options.volume = volume->id;
    request.view_options.flags = REPLICA_VIEW_PRIVATE | REPLICA_VIEW_READ_ONLY;
    request.view_options.uid = call->uid;
    request.view_options.sub = (struct replica_path){"", 0};
    request.view_options.version = refresh->version = *version;
    if (version->kind == REPLICA_VIEW_COMMIT || version->kind == REPLICA_VIEW_TIME)
        label_cut(&request.view_options);
    api_request(call, &request, on_refreshed, NULL);
}

void api_volume_refresh(struct api_call *call, const struct gossip_volume *volume,
                        enum gossip_reload_mode mode, void (*done)(struct api_call *call, int code))
{
    begin_refresh(call, volume, &(struct replica_view_version){.kind = REPLICA_VIEW_LATEST}, mode, done);
}

void api_volume_refresh_version(struct api_call *call, void (*done)(struct api_call *call, int code))
{
    struct replica_view_version version;
    const struct gossip_volume *volume;
    bool local = false;
    if (api_params_get_version(call, "name", &volume, &version) == 0 &&
        api_params_get_bool(call, "local", &local) == 0)
        begin_refresh(call, volume, &version, local ? GOSSIP_RELOAD_LOCAL : GOSSIP_RELOAD_QUORUM, done);
}

const struct replica_view_version *api_volume_refresh_version_of(const struct api_call *call)
{
    return &((const struct refresh *)call->state)->version;
}

const struct replica_id *api_volume_refresh_of(const struct api_call *call)
{
    return &((const struct refresh *)call->state)->volume;
}

void api_volume_refresh_fail(struct api_call *call, int code)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), api_volume_refresh_of(call));
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self;
    gossip_member_self(member, &self);
    if (code == REPLICA_E_UNAVAILABLE)
        api_call_fail(call, code,
                      "no majority of the volume's voters answered in time; `local` (--local) reads this "
                      "node's state, which may be stale");
    else if (code == REPLICA_E_DENIED && volume != NULL &&
             !gossip_scope_may_store(member, &self.store, volume))
        api_call_fail(call, code, "volume %s " GOSSIP_SCOPE_NOT_ENCRYPTED, volume->name);
    else if (code == REPLICA_E_DENIED && volume != NULL)
        api_call_fail(call, code, "this node's credential may not read the volume \"%s\"", volume->name);
    else
        api_call_fail(call, code != 0 ? code : REPLICA_E_UNAVAILABLE, NULL);
}

void api_volume_refresh_newest(struct api_call *call, void (*done)(struct api_call *call, int code))
{
    const struct gossip_volume *volume;
    bool local = false;
    if (api_params_get_volume(call, "name", &volume) == 0 && api_params_get_bool(call, "local", &local) == 0)
        api_volume_refresh(call, volume, local ? GOSSIP_RELOAD_LOCAL : GOSSIP_RELOAD_QUORUM, done);
}
