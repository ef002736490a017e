/* lease.acquire, lease.release and lease.query: the advisory leases of gossip/lease.h for programs. */
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include "gossip/lease.h"
#include "replica/error.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#define TTL_MS_DEFAULT 10000

struct asking {
    struct gossip_lease_call lease;
    bool locks;
};

static void free_asking(void *state)
{
    struct asking *asking = state;
    gossip_lease_cancel(&asking->lease);
    free(asking);
}

static bool is_locked_by_another(const struct api_call *call, const struct gossip_lease_request *request)
{
    REPLICA_LIST_EACH (const struct api_session, session, &call->api->sessions, link)
        if (session != call->session && replica_id_equal(&session->locked_key, &request->key) &&
            replica_id_equal(&session->locked_volume, &request->volume))
            return true;
    return false;
}

static void reply_state(struct api_call *call, const struct gossip_lease_answer *answer)
{
    static const char *const STATES[] = {
        [GOSSIP_LEASE_FREE] = "free", [GOSSIP_LEASE_GRANTED] = "granted", [GOSSIP_LEASE_HELD] = "held"};
    api_pack_cstr(&call->result, "state", STATES[answer->state]);
    if (api_pack_has(&call->result, "node", !replica_id_is_zero(&answer->store)))
        api_pack_store_name(&call->result, "node", gossip_peer_member(api_peer(call)), &answer->store);
    api_pack_bin(&call->result, "note", answer->note.bytes, answer->note.size);
    api_call_reply(call);
}

static void reply_locked(struct api_call *call)
{
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    reply_state(call, &(struct gossip_lease_answer){.state = GOSSIP_LEASE_HELD, .store = self.store});
}

/* Another connection may have got the lock while the request was in flight. */
static void lock_and_reply(struct api_call *call, const struct gossip_lease_request *request,
                           const struct gossip_lease_answer *answer)
{
    if (is_locked_by_another(call, request)) {
        reply_locked(call);
        return;
    }
    call->session->locked_volume = request->volume;
    call->session->locked_key = request->key;
    reply_state(call, answer);
}

static void on_lease_answer(struct gossip_lease_call *lease, const struct gossip_lease_answer *answer)
{
    struct api_call *call = lease->context;
    const struct asking *asking = call->state;
    if (!api_call_goes_on(call))
        return;
    if (answer->state == GOSSIP_LEASE_DENIED)
        api_call_fail(call, REPLICA_E_DENIED, "this node's credential does not allow it to %s the volume",
                      lease->request.action == GOSSIP_LEASE_QUERY ? "read" : "write to");
    else if (answer->state == GOSSIP_LEASE_FULL)
        api_call_fail(call, REPLICA_E_BUSY, "too many leases are held; try again when some have ended");
    else if (answer->state == GOSSIP_LEASE_GRANTED && asking->locks)
        lock_and_reply(call, &lease->request, answer);
    else
        reply_state(call, answer);
}

/* Returns 0, or answers the call. */
static int read_note(struct api_call *call, struct gossip_lease_note *ret_note)
{
    struct replica_pack_reader reader;
    const uint8_t *bytes;
    if (!api_params_find(call, "note", &reader))
        return 0;
    if (replica_pack_read_bin(&reader, GOSSIP_LEASE_NOTE_MAX, &bytes, &ret_note->size) != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "note must be binary data of at most %d bytes",
                             GOSSIP_LEASE_NOTE_MAX);
    if (ret_note->size > 0)
        memcpy(ret_note->bytes, bytes, ret_note->size);
    return 0;
}

static struct replica_id lease_key(const void *name, size_t n)
{
    struct replica_id key;
    (void)crypto_generichash(key.bytes, sizeof key.bytes, name, n, NULL, 0);
    return key;
}

static void ask_arbiter(struct api_call *call, enum gossip_lease_action action)
{
    struct gossip_lease_request request = {.action = action};
    struct asking *asking;
    bool locks = false;
    const char *name, *owner = "";
    size_t name_n, owner_n = 0;
    uint64_t ttl_ms = TTL_MS_DEFAULT;
    if (API_PARAMS(call, API_TEXT("lease", &name, &name_n, API_REQUIRED),
                   API_TEXT("owner", &owner, &owner_n, .is_required = action != GOSSIP_LEASE_QUERY),
                   API_UINT("ttl_ms", &ttl_ms, GOSSIP_LEASE_TTL_MS_MAX)) != 0 ||
        (action == GOSSIP_LEASE_ACQUIRE && API_PARAMS(call, API_BOOL("lock", &locks)) != 0) ||
        read_note(call, &request.note) != 0)
        return;
    request.volume = call->volume_id;
    request.key = lease_key(name, name_n);
    request.owner = lease_key(owner, owner_n);
    request.ttl_ms = (uint32_t)ttl_ms;
    if (locks && is_locked_by_another(call, &request)) {
        reply_locked(call);
        return;
    }
    asking = api_call_state(call, sizeof *asking, free_asking);
    if (asking == NULL)
        return;
    *asking = (struct asking){.lease = {.request = request, .done = on_lease_answer, .context = call},
                              .locks = locks};
    if (gossip_lease_ask(gossip_peer_leases(api_peer(call)), &asking->lease) != 0)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
}

void api_lease_acquire(struct api_call *call)
{
    ask_arbiter(call, GOSSIP_LEASE_ACQUIRE);
}

void api_lease_release(struct api_call *call)
{
    ask_arbiter(call, GOSSIP_LEASE_RELEASE);
}

void api_lease_query(struct api_call *call)
{
    ask_arbiter(call, GOSSIP_LEASE_QUERY);
}
