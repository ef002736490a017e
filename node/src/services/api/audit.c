#include "services/api/audit.h"

#include "daemon/audit/audit.h"
#include "daemon/audit/life.h"

#include <stdio.h>
#include <stdlib.h>

#define POLL_MS 20
#define WAIT_MS 5000 /* for the voters */

static struct node_audit *audit_of(const struct api_call *call)
{
    return node_get_audit(api_node(call->api));
}

static uint32_t wait_ms(const struct api_call *call)
{
    return call->timeout_ms > 0 && call->timeout_ms < WAIT_MS ? call->timeout_ms : WAIT_MS;
}

static struct replica_id own_store(const struct api_call *call)
{
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    return self.store;
}

/* audit.info */

struct flushing {
    uint64_t seq, until_ms;
};

static void pack_voters(const struct api_call *call, struct api_pack *out)
{
    const struct gossip_configuration *members = gossip_control_members(gossip_peer_control(api_peer(call)));
    api_pack_list(out, "voters");
    for (size_t i = 0; i < members->voters_n; i++) {
        api_pack_map(out, NULL);
        api_pack_id(out, "store", &members->voters[i]);
        api_pack_store_name(out, "name", gossip_peer_member(api_peer(call)), &members->voters[i]);
        api_pack_end(out);
    }
    api_pack_end(out);
}

void api_audit_info(struct api_call *call)
{
    struct flushing *flushing = api_call_state(call, sizeof *flushing, free);
    const uint64_t anchored = audit_anchor_confirmed(audit_life_anchor(audit_of(call)));
    const struct replica_id store = own_store(call);
    bool flush = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("flush", &flush)) != 0)
            return;
        flushing->seq = audit_life_status(audit_of(call)).written.seq;
        flushing->until_ms = flush ? node_now_ms() + wait_ms(call) : 0;
        while (anchored < flushing->seq && node_now_ms() < flushing->until_ms) {
            audit_life_flush(audit_of(call));
            API_AWAIT(call, api_task_sleep(call, POLL_MS));
        }
        api_pack_cstr(&call->result, "directory", audit_life_directory(audit_of(call)));
        api_pack_id(&call->result, "store", &store);
        api_pack_uint(&call->result, "seq", flushing->seq);
        api_pack_uint(&call->result, "anchored", anchored);
        pack_voters(call, &call->result);
        api_call_reply(call);
    }
}

/* audit.heads, audit.nodes */

static void free_question(void *state)
{
    audit_anchor_cancel(state);
    free(state);
}

static void forward_answer(void *context, const uint8_t *map, size_t n)
{
    struct api_call *call = context;
    struct replica_pack_reader reader = {.data = map, .size = n};
    size_t pairs;
    if (!api_call_goes_on(call))
        return;
    replica_pack_read_map(&reader, SIZE_MAX, &pairs);
    replica_buffer_append(api_pack_values(&call->result, pairs), map + reader.offset, n - reader.offset);
    api_call_reply(call);
}

static void fail_silent_voter(struct api_call *call)
{
    const struct audit_question *question = call->state;
    char name[GOSSIP_NAME_MAX + 1];
    gossip_member_name(gossip_peer_member(api_peer(call)), &question->voter, name);
    api_call_fail(call, REPLICA_E_UNAVAILABLE, "storage node %s does not answer", name);
}

/* Returns false, and answers the call, if the id is missing. */
static bool get_store(struct api_call *call, const char *key, struct replica_id *ret_id)
{
    struct replica_pack_reader reader;
    if (api_params_find(call, key, &reader) && replica_pack_read_id(&reader, ret_id) == 0)
        return true;
    api_call_fail(call, REPLICA_E_INVALID, "%s: `%s` must be a store's ID, 16 bytes of binary data",
                  call->method->name, key);
    return false;
}

static void ask_voter(struct api_call *call, enum audit_message_type type)
{
    struct audit_question *question = api_call_state(call, sizeof *question, free_question);
    struct gossip_principal own;
    if (question == NULL || !get_store(call, "voter", &question->voter) ||
        !get_store(call, "store", &question->message.store) ||
        API_PARAMS(call, API_UINT("after", &question->message.seq, AUDIT_SEQ_MAX)) != 0)
        return;
    question->message.type = type;
    question->on_answer = forward_answer;
    question->context = call;
    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    own.store = own_store(call);
    if (!audit_anchor_may_ask(&own, &question->message)) {
        api_call_fail(call, REPLICA_E_DENIED,
                      "a node with a scoped credential can only check its own audit log; use a storage node");
    } else if (!gossip_member_is_alive(gossip_peer_member(api_peer(call)), &question->voter)) {
        fail_silent_voter(call);
    } else if (audit_anchor_ask(audit_life_anchor(audit_of(call)), question) != 0) {
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
    } else {
        api_call_later(call, wait_ms(call), fail_silent_voter);
    }
}

void api_audit_heads(struct api_call *call)
{
    ask_voter(call, AUDIT_MESSAGE_ASK_HEADS);
}

void api_audit_nodes(struct api_call *call)
{
    ask_voter(call, AUDIT_MESSAGE_ASK_NODES);
}

bool api_audit_is_blocking(const struct api_call *call, char *ret_text, size_t n)
{
    const int error = audit_life_status(audit_of(call)).error;
    if (error == 0 || !audit_volumes_any(audit_of(call)))
        return false;

    snprintf(ret_text, n, "the audit log cannot be written (%s), so audited volumes refuse access; %s",
             audit_writer_error_text(error), audit_writer_remedy(error));
    return true;
}

/* node.doctor */

void api_audit_name_directory(struct api_call *call, struct doctor_report *report)
{
    if (audit_volumes_any(audit_of(call)))
        doctor_say(report, "audit", DOCTOR_WELL, "", "the audit log is in %s",
                   audit_life_directory(audit_of(call)));
}
