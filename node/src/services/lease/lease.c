/* Both sides of the lease protocol. A call goes through the volume's voters in their order, and ends at this node's own table:
 *
 *   choose an arbiter ──▸ send, up to SENDS_MAX times ──answer──▸ copy to the other voters ──▸ done
 *          ▴                       │
 *          └────────silence────────┘ */
#include "services/lease/lease.h"

#include "daemon/shell/node_service.h"
#include "gossip/scope.h"
#include "replica/error.h"
#include "services/lease/table.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>

#define RESEND_MS  500
#define SENDS_MAX  6
#define SILENT_MS  30000 /* A silent voter is skipped until it answers, or is not needed for this long. */
#define SILENT_MAX 32    /* Beyond this, the oldest entry is replaced. */

struct node_leases {
    struct node *node;
    const struct gossip_principal *self;
    struct node_lease_table table;
    struct node_timer *timer;
    struct node_lease_call *calls; /* Their owners bound their number. */
    uint64_t last_number;
    struct {
        struct replica_id store;
        uint64_t until_ms;
    } silent[SILENT_MAX];
    size_t silent_n; /* entries ever made */
};

static const struct gossip_volume *find_volume(const struct node_leases *leases,
                                               const struct node_lease_request *request)
{
    return gossip_control_volume(gossip_peer_control(node_get_peer(leases->node)), &request->volume);
}

static void send_and_close(struct node_leases *leases, const struct replica_id *to, uint8_t type,
                           struct replica_buffer *payload)
{
    if (!payload->failed)
        node_wire_tell(leases->node, to, NODE_MODULE_LEASE, type, payload);
    replica_buffer_close(payload);
}

/* The arbiter */

static void arbitrate(struct node_leases *leases, const struct gossip_principal *from,
                      const struct node_lease_request *request, struct node_lease_answer *ret_answer)
{
    const struct gossip_volume *volume = find_volume(leases, request);
    if (volume == NULL || volume->deleted ||
        !gossip_scope_allows(from, volume, request->action != NODE_LEASE_QUERY))
        *ret_answer = (struct node_lease_answer){.state = NODE_LEASE_DENIED};
    else
        node_lease_table_apply(&leases->table, node_now_ms(), &from->store, request, ret_answer);
}

static void receive_request(struct node_leases *leases, const struct gossip_principal *from,
                            const uint8_t *payload, size_t n)
{
    struct node_lease_request request;
    struct node_lease_answer answer;
    struct replica_buffer reply;
    uint64_t number;
    /* An unknown volume may be a new one, which this node will know when the request is repeated. */
    if (node_lease_message_read_request(payload, n, &number, &request) != 0 ||
        find_volume(leases, &request) == NULL)
        return;
    arbitrate(leases, from, &request, &answer);
    if (number == 0)
        return;
    replica_buffer_init(&reply);
    node_lease_message_pack_answer(&reply, number, &answer);
    send_and_close(leases, &from->store, NODE_LEASE_ANSWER, &reply);
}

/* The asking node */

static void send_request(struct node_leases *leases, const struct replica_id *to, uint64_t number,
                         const struct node_lease_request *request)
{
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    node_lease_message_pack_request(&payload, number, request);
    send_and_close(leases, to, NODE_LEASE_REQUEST, &payload);
}

static bool is_alive(const struct node_leases *leases, const struct replica_id *store)
{
    return gossip_member_is_alive(gossip_peer_member(node_get_peer(leases->node)), store);
}

/* The time until which that voter is skipped, or NULL if it is not. */
static uint64_t *find_silence(struct node_leases *leases, const struct replica_id *store, uint64_t now_ms)
{
    for (size_t i = 0; i < SILENT_MAX; i++)
        if (now_ms < leases->silent[i].until_ms && replica_id_equal(&leases->silent[i].store, store))
            return &leases->silent[i].until_ms;
    return NULL;
}

static void mark_silent(struct node_leases *leases, const struct replica_id *store, uint64_t now_ms)
{
    if (find_silence(leases, store, now_ms) == NULL) {
        size_t i = leases->silent_n++ % SILENT_MAX;
        leases->silent[i].store = *store;
        leases->silent[i].until_ms = now_ms + SILENT_MS;
    }
}

/* A silent voter gets a query for which nobody waits, so that renewals are not delayed by it again. */
static bool skip_if_silent(struct node_leases *leases, const struct node_lease_call *call, uint64_t now_ms)
{
    uint64_t *until_ms = find_silence(leases, &call->arbiter, now_ms);
    if (until_ms == NULL)
        return false;
    *until_ms = now_ms + SILENT_MS;
    send_request(leases, &call->arbiter, ++leases->last_number,
                 &(struct node_lease_request){.action = NODE_LEASE_QUERY, .volume = call->request.volume});
    return true;
}

static void choose_arbiter(struct node_leases *leases, struct node_lease_call *call, uint64_t now_ms)
{
    const struct gossip_volume *volume = find_volume(leases, &call->request);
    call->sends = 0;
    while (volume != NULL && call->next_voter < volume->configuration.voters_n) {
        call->arbiter = volume->configuration.voters[call->next_voter++];
        if (is_alive(leases, &call->arbiter) && !skip_if_silent(leases, call, now_ms))
            return;
    }
    call->arbiter = leases->self->store;
}

static void copy_to_voters(struct node_leases *leases, const struct node_lease_call *call)
{
    const struct gossip_volume *volume = find_volume(leases, &call->request);
    for (size_t i = 0; volume != NULL && i < volume->configuration.voters_n; i++) {
        const struct replica_id *voter = &volume->configuration.voters[i];
        if (!replica_id_equal(voter, &call->arbiter) && is_alive(leases, voter))
            send_request(leases, voter, 0, &call->request);
    }
}

static void finish_call(struct node_leases *leases, struct node_lease_call *call,
                        const struct node_lease_answer *answer)
{
    if (call->request.action == NODE_LEASE_RELEASE ||
        (call->request.action == NODE_LEASE_ACQUIRE && answer->state == NODE_LEASE_GRANTED))
        copy_to_voters(leases, call);
    node_lease_cancel(call);
    call->done(call, answer);
}

static void advance_call(struct node_leases *leases, struct node_lease_call *call, uint64_t now_ms)
{
    if (call->sends == SENDS_MAX) {
        mark_silent(leases, &call->arbiter, now_ms);
        choose_arbiter(leases, call, now_ms);
    }
    if (replica_id_equal(&call->arbiter, &leases->self->store)) {
        struct node_lease_answer answer;
        arbitrate(leases, leases->self, &call->request, &answer);
        finish_call(leases, call, &answer);
        return;
    }
    call->sends++;
    call->due_ms = now_ms + RESEND_MS;
    send_request(leases, &call->arbiter, call->number, &call->request);
}

/* Among equals, this is the call that was asked first. */
static struct node_lease_call *earliest_call(const struct node_leases *leases)
{
    struct node_lease_call *earliest = leases->calls;
    for (struct node_lease_call *call = leases->calls; call != NULL; call = call->next)
        if (call->due_ms <= earliest->due_ms)
            earliest = call;
    return earliest;
}

/* A callback may cancel or add any call, so the list is searched again after each one. */
static void advance_due_calls(void *context)
{
    struct node_leases *leases = context;
    const uint64_t now_ms = node_now_ms();
    struct node_lease_call *call;
    while ((call = earliest_call(leases)) != NULL && call->due_ms <= now_ms)
        advance_call(leases, call, now_ms);
    node_loop_timer_set(leases->timer, call == NULL ? UINT64_MAX : call->due_ms);
}

static void receive_answer(struct node_leases *leases, const struct gossip_principal *from,
                           const uint8_t *payload, size_t n)
{
    struct node_lease_call *call = leases->calls;
    uint64_t *silent_until_ms = find_silence(leases, &from->store, node_now_ms());
    struct node_lease_answer answer;
    uint64_t number;
    if (node_lease_message_read_answer(payload, n, &number, &answer) != 0)
        return;
    if (silent_until_ms != NULL)
        *silent_until_ms = 0;
    while (call != NULL && call->number != number)
        call = call->next;
    if (call != NULL && replica_id_equal(&call->arbiter, &from->store))
        finish_call(leases, call, &answer);
}

void node_lease_ask(struct node_leases *leases, struct node_lease_call *call)
{
    assert(call->at == NULL);
    assert(call->request.ttl_ms <= NODE_LEASE_TTL_MS_MAX);
    assert(call->request.note.size <= NODE_LEASE_NOTE_MAX);
    call->number = ++leases->last_number;
    call->due_ms = node_now_ms();
    call->next_voter = 0;
    choose_arbiter(leases, call, call->due_ms);
    call->next = leases->calls;
    if (call->next != NULL)
        call->next->at = &call->next;
    call->at = &leases->calls;
    leases->calls = call;
    node_loop_timer_set(leases->timer, call->due_ms);
}

void node_lease_cancel(struct node_lease_call *call)
{
    if (call->at == NULL)
        return;
    *call->at = call->next;
    if (call->next != NULL)
        call->next->at = call->at;
    call->at = NULL;
}

void node_lease_receive(struct node_leases *leases, const struct gossip_principal *from, uint8_t type,
                        const uint8_t *payload, size_t n)
{
    if (type == NODE_LEASE_REQUEST)
        receive_request(leases, from, payload, n);
    else if (type == NODE_LEASE_ANSWER)
        receive_answer(leases, from, payload, n);
}

struct replica_id node_lease_key(const void *name, size_t n)
{
    struct replica_id key;
    (void)crypto_generichash(key.bytes, sizeof key.bytes, name, n, NULL, 0);
    return key;
}

int node_lease_new(struct node *node, const struct gossip_principal *self, struct node_leases **ret_leases)
{
    struct node_leases *leases = calloc(1, sizeof *leases);
    if (leases == NULL ||
        node_loop_timer_new(node_get_loop(node), advance_due_calls, leases, &leases->timer) != 0) {
        free(leases);
        return REPLICA_E_NOMEM;
    }
    leases->node = node;
    leases->self = self;
    leases->last_number = node_now_us(); /* Answers from before a restart must not match. */
    *ret_leases = leases;
    return 0;
}

void node_lease_destroy(struct node_leases **leases)
{
    if (*leases == NULL)
        return;
    while ((*leases)->calls != NULL)
        node_lease_cancel((*leases)->calls);
    node_loop_timer_destroy(&(*leases)->timer);
    node_lease_table_close(&(*leases)->table);
    free(*leases);
    *leases = NULL;
}

static void on_receive(void *leases, const struct gossip_message *message)
{
    node_lease_receive(leases, message->from, message->type, message->payload, message->size);
}

const struct node_service NODE_LEASE_SERVICE = {.module = NODE_MODULE_LEASE, .receive = on_receive};

struct node_leases *node_get_leases(struct node *node)
{
    return node_service_find(node, &NODE_LEASE_SERVICE);
}
