#include "services/api/origin_petition.h"

#include "gossip/scope.h"
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define REPEAT_MS  100
#define SWITCH_MS  3000 /* of silence, after which the next storage node is asked */
#define SILENCE_MS 10000

bool api_origin_petition_may_ask(const struct api_call *call)
{
    struct gossip_principal own;

    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    return api_is_own(call) && own.every_volume && !gossip_scope_is_full(&own);
}

/* A node of 0.7 would take a petition for a malformed message. */
static bool takes_petitions(const struct gossip_member *member, const struct replica_id *store)
{
    struct gossip_member_record record;

    return gossip_member_find(member, store, &record) && record.state == GOSSIP_MEMBER_ALIVE &&
           strncmp(record.version, "0.7.", strlen("0.7.")) != 0;
}

/* The next member of the control log after `previous`, in a circle, or zero. All caches begin with the same one, which then
 * tests a URL only once for them. */
static struct replica_id find_next(const struct gossip_rpc *rpc, const struct replica_id *previous)
{
    const struct gossip_configuration *members = gossip_control_members(rpc->control);
    size_t start = 0;

    for (size_t i = 0; i < members->voters_n; i++)
        if (replica_id_equal(&members->voters[i], previous))
            start = i + 1;

    for (size_t i = 0; i < members->voters_n; i++) {
        const struct replica_id *store = &members->voters[(start + i) % members->voters_n];

        if (takes_petitions(rpc->member, store))
            return *store;
    }
    return (struct replica_id){{0}};
}

static void choose_voter(const struct gossip_rpc_call *rpc, bool is_silent, struct replica_id *store)
{
    if (is_silent || replica_id_is_zero(store))
        *store = find_next(rpc->rpc, store);
}

static bool encode_petition(const struct gossip_rpc_call *rpc, const struct replica_id *to,
                            struct replica_buffer *out)
{
    struct api_origin_petition *asking = rpc->context;

    (void)to;
    REPLICA_ENCODE(out, gossip_origin_petition_code, &asking->petition);
    return true;
}

static const struct gossip_rpc_kind PETITION = {.module = GOSSIP_MODULE_REPLICATION,
                                                .type = GOSSIP_ORIGIN_PETITION,
                                                .audience = GOSSIP_RPC_ONE,
                                                .repeat_ms = REPEAT_MS,
                                                .switch_ms = SWITCH_MS,
                                                .encode = encode_petition,
                                                .choose = choose_voter};

void api_origin_petition_ask(struct api_call *call, struct api_origin_petition *asking)
{
    struct gossip_rpc *rpc = gossip_peer_rpc(api_peer(call));
    const struct replica_id first = find_next(rpc, &(struct replica_id){{0}});

    assert(!gossip_rpc_is_running(&asking->rpc));

    if (replica_id_is_zero(&first)) {
        asking->ruling = (struct gossip_origin_ruling){
            .code = REPLICA_E_DENIED,
            .text =
                "no storage node that is online can add a URL for a cache; upgrade the storage nodes, or use "
                "the URL on one of them first"};
        return;
    }

    asking->ruling = (struct gossip_origin_ruling){
        .code = REPLICA_E_UNAVAILABLE,
        .text = "no storage node has answered the request for a new URL; see `remora cluster status`"};
    api_random_id(&asking->petition.id);
    asking->rpc = (struct gossip_rpc_call){
        .kind = &PETITION, .context = asking, .id = asking->petition.id, .silence_ms = SILENCE_MS};
    if (gossip_rpc_start(rpc, &asking->rpc) != 0)
        asking->ruling = (struct gossip_origin_ruling){.code = REPLICA_E_NOMEM, .text = "out of memory"};
}

static int receive_ruling(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct node_api *api = context;
    const struct replica_id *voter = &message->from->store;
    struct gossip_origin_ruling ruling;

    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, gossip_origin_petition_code_ruling, &ruling) != 0)
        return REPLICA_E_MALFORMED;

    struct gossip_rpc_call *rpc =
        gossip_rpc_match(gossip_peer_rpc(node_get_peer(api->node)), &PETITION, ruling.id, voter);
    if (rpc == NULL)
        return 0;
    if (ruling.code == REPLICA_E_AGAIN) {
        gossip_rpc_progress(rpc, voter);
        return 0;
    }

    struct api_origin_petition *asking = rpc->context;
    asking->ruling = ruling;
    gossip_rpc_close(rpc);
    return 0;
}

void api_origin_petition_serve(struct node_api *api)
{
    static const struct gossip_rpc_handler HANDLERS[] = {
        {GOSSIP_MODULE_REPLICATION, GOSSIP_ORIGIN_PETITION, .receive = api_origin_petition_receive},
        {GOSSIP_MODULE_REPLICATION, GOSSIP_ORIGIN_RULING, .receive = receive_ruling, .needs_voter = true},
        {0},
    };

    gossip_rpc_serve(gossip_peer_rpc(node_get_peer(api->node)), HANDLERS, api);
}
