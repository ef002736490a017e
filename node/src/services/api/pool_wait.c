/* node.await_pins: waits until this node has all data of its own pins, and of those of its pools. */
#include "gossip/scope.h"
#include "services/api/pin_keeper.h"
#include "services/api/pool.h"

#include <stdlib.h>
#include <string.h>

#define POLL_MS    100
#define TIMEOUT_MS 30000 /* for a stalled pin, unless the call has its own */

struct waiting {
    char name[GOSSIP_VOLUME_NAME_MAX + 1]; /* that is looked up */
    bool is_ready;
    uint64_t hope_ms; /* when no pin was stalled */
};

/* Operation: a node that was offline may not know the pins yet. A look-up brings its whole copy of the registry up to date.
 * If its credential does not cover the name, the copy only reaches that of the voter that denies the look-up. */
static void update_registry(struct api_call *call, struct waiting *waiting)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL, .control = {.kind = GOSSIP_CONTROL_LOOKUP, .name = waiting->name}};
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    if (self.pools[0] == '\0')
        return;

    strcpy(waiting->name, "pins"); /* A credential for all volumes covers any name. */
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);

        if (!volume->deleted && !gossip_scope_is_masked(volume)) {
            strcpy(waiting->name, volume->name);
            break;
        }
    }
    api_request_await(call, &request);
}

/* Whether a look-up that ended with this code has updated the registry. */
static bool is_answer(int code)
{
    return code == 0 || code == REPLICA_E_NOTFOUND || code == REPLICA_E_DELETED || code == REPLICA_E_DENIED;
}

/* A storage node of a release without pools hands out the registry without their pins. Returns 0, or answers the call. */
static int check_storage_nodes(struct api_call *call)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record record;

    gossip_member_self(member, &record);
    if (record.pools[0] == '\0')
        return 0;

    for (size_t cursor = 0; gossip_member_next(member, &cursor, &record);) {
        const bool is_live_storage =
            (record.roles & GOSSIP_MEMBER_VOTE) != 0 && record.state <= GOSSIP_MEMBER_SUSPECT;

        if (is_live_storage && (record.features & GOSSIP_FEATURE_POOL_PINS) == 0)
            return api_call_fail(call, REPLICA_E_UNAVAILABLE,
                                 "storage node %s runs a release that has no pools, so this node may not "
                                 "know all pins of its pools; "
                                 "upgrade that node",
                                 record.name);
    }
    return 0;
}

/* Returns the volume whose pins have the worst state, or NULL if all are ready. */
static const struct gossip_volume *count_pins(const struct api_call *call, struct gossip_pool_progress *total)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_volume *worst = NULL;

    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        const enum gossip_pool_state before = total->state;

        if (!volume->deleted)
            api_pin_keeper_count_volume(call->api, volume, total);
        if (total->state > before)
            worst = volume;
    }
    return worst;
}

/* Operation: answers the call, or sleeps. */
static void check_pins(struct api_call *call, struct waiting *waiting)
{
    const uint64_t now_ms = node_now_ms(), timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : TIMEOUT_MS;
    struct gossip_pool_progress total = {0};
    const struct gossip_volume *worst = count_pins(call, &total);

    if (total.state != GOSSIP_POOL_STALLED)
        waiting->hope_ms = now_ms;

    if (worst == NULL) {
        waiting->is_ready = true;
        api_pack_uint(&call->result, "bytes", total.bytes);
    } else if (total.state == GOSSIP_POOL_FULL) {
        api_call_fail(call, REPLICA_E_NOSPACE, "the pinned files of %s do not fit: %s", worst->name,
                      total.problem);
    } else if (total.state == GOSSIP_POOL_REFUSED) {
        api_call_fail(call, REPLICA_E_DENIED, "this node refuses a pin of %s: %s", worst->name,
                      total.problem);
    } else if (now_ms >= waiting->hope_ms + timeout_ms) {
        api_call_fail(call, REPLICA_E_UNAVAILABLE, "a pin of %s is stalled: %s", worst->name, total.problem);
    } else {
        /* A keeper that makes no progress becomes stalled by itself, so until then the client must not give up. */
        api_call_step(call);
        api_call_progress_now(call, total.present, total.bytes);
        api_task_sleep(call, POLL_MS);
    }
}

void api_pool_wait_for_node(struct api_call *call)
{
    if (call->state == NULL && api_params_await_cluster(call) != 0)
        return;

    struct waiting *waiting = api_call_state(call, sizeof *waiting, free);

    API_TASK (call) {
        API_AWAIT(call, update_registry(call, waiting));
        /* That voter may lag behind the leader, but the copy now has the names that this node may use. */
        if (call->code == REPLICA_E_DENIED)
            API_AWAIT(call, update_registry(call, waiting));
        if (!is_answer(call->code)) {
            api_call_fail(call, REPLICA_E_UNAVAILABLE,
                          "the control log did not answer, so this node may not know all pins of its pools");
            return;
        }
        if (check_storage_nodes(call) != 0)
            return;

        api_pin_keeper_renew(call->api);
        waiting->hope_ms = node_now_ms();
        while (!waiting->is_ready)
            API_AWAIT(call, check_pins(call, waiting));
        api_call_reply(call);
    }
}
