/* Each volume with pins has a keeper. Whenever the volume has changed, the keeper makes a call to itself,
 * volume.warm of all that is pinned, which fetches what is missing:
 *
 *   resting ──the volume has changed, or long after──▶ looking (a call with `kept`) ──its end──▶ resting
 *
 * How long it rests follows from how long the last look searched the volume, and from how often looks failed:
 * neither a large volume nor one that cannot be fetched now may keep the loop busy. */
#include "services/api/pin_keeper.h"

#include "replica/list.h"
#include "replica/pin_path.h"
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* After so long a look is due though nothing has changed: the disk may have lost something. */
#define LOOK_AGAIN_MS 600000
/* A keeper rests REST_MS and REST_SHARE times what its last search took, so that searches take at most a
 * tenth of the loop's time. Waiting for bytes costs the loop nothing, and does not count. */
#define REST_MS    1000
#define REST_SHARE 10
/* After a look that failed it rests FAILED_MS longer, and twice as long after each further one, up to
 * FAILED_TIMES in a row. */
#define FAILED_MS    10000
#define FAILED_TIMES 3
#define ANY_SEQ      UINT64_MAX

/* Of each volume that has pins. */
struct api_pin_keeper {
    struct replica_id volume;
    uint64_t kept_seq; /* all was here as of that place in the volume's order; ANY_SEQ: it is not known */
    uint64_t index;    /* of the control log, at which the volume was as it was at the last look */
    uint64_t began_ms, again_ms;
    uint64_t searched_ms; /* when this look knew what is missing; 0: not yet */
    bool looks;
    bool is_behind;  /* more was pinned since this look began */
    unsigned failed; /* times in a row */
    char problem[API_PIN_PROBLEM_TEXT];
    struct replica_link link;
};

static struct api_pin_keeper *find_keeper(const struct node_api *api, const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link)
        if (replica_id_equal(&keeper->volume, volume))
            return keeper;
    return NULL;
}

static void begin_keeping(struct node_api *api, struct api_pin_keeper *keeper, uint64_t now_ms)
{
    const struct gossip_control *control = gossip_peer_control(node_get_peer(api->node));
    const struct gossip_volume *volume = gossip_control_volume(control, &keeper->volume);
    struct api_pack params = {0};
    assert(!keeper->looks);
    if (volume == NULL)
        return;
    api_pack_map(&params, NULL);
    api_pack_cstr(&params, "name", volume->name);
    api_pack_bool(&params, "local", true);
    api_pack_end(&params);
    keeper->looks = true;
    keeper->began_ms = now_ms;
    keeper->searched_ms = 0;
    keeper->kept_seq = ANY_SEQ;
    (void)api_call_make(api, "volume.warm", &keeper->volume, &params.bytes);
}

static bool is_looking(const struct node_api *api, const struct api_pin_keeper *keeper)
{
    REPLICA_LIST_EACH (const struct api_call, call, &api->calls, link)
        if (replica_id_equal(&call->kept, &keeper->volume))
            return true;
    return false;
}

static void end_keeping(struct api_pin_keeper *keeper, uint64_t now_ms)
{
    uint64_t rest_ms =
        REST_SHARE * ((keeper->searched_ms > 0 ? keeper->searched_ms : now_ms) - keeper->began_ms);
    assert(keeper->looks);
    keeper->looks = false;
    if (keeper->is_behind) {
        keeper->is_behind = false;
        return;
    }
    if (keeper->kept_seq != ANY_SEQ)
        keeper->failed = 0;
    else if (keeper->failed < FAILED_TIMES)
        keeper->failed++;
    if (keeper->failed > 0)
        rest_ms += (uint64_t)FAILED_MS << (keeper->failed - 1);
    keeper->again_ms = now_ms + REST_MS + (rest_ms < LOOK_AGAIN_MS ? rest_ms : LOOK_AGAIN_MS);
}

static void look_after(struct node_api *api, struct api_pin_keeper *keeper, uint64_t now_ms)
{
    const struct gossip_peer *peer = node_get_peer(api->node);
    const struct replica_volume *volume = gossip_peer_volume(peer, &keeper->volume);
    const struct gossip_volume *known = gossip_control_volume(gossip_peer_control(peer), &keeper->volume);
    if (keeper->looks && !is_looking(api, keeper))
        end_keeping(keeper, now_ms);
    if (known == NULL || keeper->looks)
        return;
    if (known->index != keeper->index) { /* perhaps deleted for a moment, in which its contents could go */
        keeper->index = known->index;
        keeper->kept_seq = ANY_SEQ;
    }
    if (!known->deleted && volume != NULL && now_ms >= keeper->again_ms &&
        (replica_volume_state(volume)->applied_seq != keeper->kept_seq ||
         now_ms >= keeper->again_ms + LOOK_AGAIN_MS))
        begin_keeping(api, keeper, now_ms);
}

/* Without memory the next look makes it. */
static void add_keepers(struct node_api *api)
{
    const struct gossip_peer *peer = node_get_peer(api->node);
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct replica_id volume = gossip_peer_pin_at(peer, i).volume;
        struct api_pin_keeper *keeper = find_keeper(api, &volume) != NULL ? NULL : calloc(1, sizeof *keeper);
        if (keeper == NULL)
            continue;
        *keeper = (struct api_pin_keeper){.volume = volume, .kept_seq = ANY_SEQ};
        replica_list_prepend(&api->keepers, &keeper->link);
    }
}

static bool has_pins(const struct node_api *api, const struct replica_id *volume)
{
    const struct gossip_peer *peer = node_get_peer(api->node);
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        if (replica_id_equal(&pin.volume, volume))
            return true;
    }
    return false;
}

void api_pin_keeper_look(struct node_api *api)
{
    uint64_t now_ms = node_now_ms();
    add_keepers(api);
    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link) {
        if (has_pins(api, &keeper->volume)) {
            look_after(api, keeper, now_ms);
        } else {
            replica_list_remove(&api->keepers, &keeper->link);
            free(keeper);
        }
    }
}

void api_pin_keeper_pinned(struct node_api *api, const struct replica_id *volume)
{
    struct api_pin_keeper *keeper;
    add_keepers(api);
    keeper = find_keeper(api, volume);
    if (keeper == NULL)
        return;
    if (keeper->looks && !is_looking(api, keeper))
        end_keeping(keeper, node_now_ms());
    keeper->is_behind = keeper->looks;
    keeper->kept_seq = ANY_SEQ;
    keeper->failed = 0;
    keeper->again_ms = 0;
    keeper->problem[0] = '\0';
    look_after(api, keeper, node_now_ms());
}

void api_pin_keeper_unpinned(struct node_api *api, const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link)
        if (replica_id_equal(&call->kept, volume) && !call->answered)
            api_call_end(call); /* it is freed later */
    if (has_pins(api, volume))
        api_pin_keeper_pinned(api, volume);
}

void api_pin_keeper_searched(struct node_api *api, const struct replica_id *volume)
{
    struct api_pin_keeper *keeper = find_keeper(api, volume);
    if (keeper != NULL)
        keeper->searched_ms = node_now_ms();
}

void api_pin_keeper_found_all(struct node_api *api, const struct replica_id *volume, uint64_t seq)
{
    struct api_pin_keeper *keeper = find_keeper(api, volume);
    if (keeper == NULL || keeper->is_behind)
        return;
    keeper->kept_seq = seq;
    keeper->problem[0] = '\0';
}

void api_pin_keeper_set_problem(struct node_api *api, const struct replica_id *volume, const char *text)
{
    struct api_pin_keeper *keeper = find_keeper(api, volume);
    if (keeper != NULL && !keeper->is_behind)
        snprintf(keeper->problem, sizeof keeper->problem, "%s", text);
}

const char *api_pin_keeper_problem(const struct node_api *api, const struct replica_id *volume)
{
    const struct api_pin_keeper *keeper = find_keeper(api, volume);
    return keeper == NULL ? "" : keeper->problem;
}

bool api_pin_keeper_is_unused(const struct node_api *api, const struct replica_view_options *view)
{
    const struct gossip_peer *peer = node_get_peer(api->node);
    if (!replica_pin_path_owns(view))
        return false;
    REPLICA_LIST_EACH (const struct api_call, call, &api->calls, link)
        if (call->method != NULL &&
            (call->method->run == api_volume_warm || call->method->run == api_volume_nodes) &&
            replica_id_is_zero(&call->kept))
            return false; /* It may be reading the view, or be about to pin it. */
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        if (replica_id_equal(&pin.volume, &view->volume) &&
            strcmp(replica_pin_path_split(pin.path).version, view->version.text) == 0)
            return false;
    }
    return true;
}

void api_pin_keeper_close(struct node_api *api)
{
    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link)
        free(keeper);
}
