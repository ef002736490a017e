/* Calls to the shell and to this peer's other modules. Their tokens come from a range that no local program uses.
 *
 * The peer may answer a request in the step that makes it, so answers are kept until the next timer step. A callback
 * therefore always sees what the request has written. */
#include "bucket/bucket.h"

#include "bucket/bucket_data_key.h"
#include "gossip/answer.h"
#include "replica/table.h"
#include "runtime/own_token.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

struct bucket_call {
    struct replica_slot by_token; /* Its hash is the token. */
    struct replica_slot by_context;
    struct replica_link due; /* linked once a request to the peer is answered, or has to be cancelled */
    bool is_order;
    bucket_done_fn *done; /* NULL: nobody waits */
    void *context;
    bool is_answered;
    int code;
    struct replica_buffer payload;
};

/* Each part limits its own calls. */
struct bucket_calls {
    struct replica_table by_token, by_context;
    struct replica_list due;
};

static uint64_t hash_context(const void *context)
{
    return gossip_mix((uintptr_t)context);
}

static struct bucket_call *add_call(struct gossip_bucket *bucket, bool is_order, bucket_done_fn *done,
                                    void *context)
{
    struct bucket_call *call;
    if (bucket->calls == NULL)
        bucket->calls = calloc(1, sizeof *bucket->calls);
    if (bucket->calls == NULL || (call = malloc(sizeof *call)) == NULL)
        return NULL;
    *call = (struct bucket_call){.is_order = is_order, .done = done, .context = context};
    if (replica_table_add(&bucket->calls->by_token, &call->by_token,
                          OWN_TOKEN(OWN_TOKEN_BUCKET, ++bucket->next_token)) == 0) {
        if (replica_table_add(&bucket->calls->by_context, &call->by_context, hash_context(context)) == 0)
            return call;
        replica_table_remove(&bucket->calls->by_token, &call->by_token);
    }
    free(call);
    return NULL;
}

static struct bucket_call *find_call(const struct gossip_bucket *bucket, uint64_t token)
{
    if (bucket->calls == NULL)
        return NULL;
    return REPLICA_ITEM(replica_table_match(&bucket->calls->by_token, NULL, token), struct bucket_call,
                        by_token);
}

/* The caller closes the payload. */
static struct bucket_call take_call(struct gossip_bucket *bucket, struct bucket_call *call)
{
    const struct bucket_call taken = *call;
    replica_list_remove(&bucket->calls->due, &call->due);
    replica_table_remove(&bucket->calls->by_token, &call->by_token);
    replica_table_remove(&bucket->calls->by_context, &call->by_context);
    free(call);
    return taken;
}

static void make_due(struct gossip_bucket *bucket, struct bucket_call *call)
{
    if (!replica_list_is_linked(&call->due))
        replica_list_append(&bucket->calls->due, &call->due);
    bucket->update->again = true;
}

/* Orders */

struct gossip_bucket_order *bucket_call_new_order(enum gossip_bucket_operation operation,
                                                  const struct gossip_volume *entry, const char *key)
{
    struct gossip_bucket_order *order = calloc(1, sizeof *order);
    assert(key == NULL || strlen(key) <= GOSSIP_BUCKET_KEY_MAX);
    if (order == NULL)
        return NULL;
    order->operation = operation;
    order->volume = entry->id;
    order->encryption = entry->bucket.encryption;
    memcpy(order->bucket, entry->bucket.address, sizeof order->bucket);
    snprintf(order->key, sizeof order->key, "%s", key == NULL ? "" : key);
    return order;
}

int bucket_call_shell(struct gossip_bucket *bucket, struct gossip_bucket_order *order, bucket_done_fn *done,
                      void *context)
{
    const bool is_whole = order != NULL && !order->url.failed && !order->bytes.failed;
    const struct bucket_call *call = is_whole ? add_call(bucket, true, done, context) : NULL;
    if (call == NULL) {
        gossip_bucket_order_destroy(&order);
        return REPLICA_E_NOMEM;
    }
    order->token = call->by_token.hash;
    return bucket_data_key_send_order(bucket, order);
}

bool bucket_call_is_awaited(const struct gossip_bucket *bucket, uint64_t token)
{
    const struct bucket_call *call = find_call(bucket, token);
    return call != NULL && call->done != NULL;
}

bool bucket_call_has_callback(const struct gossip_bucket *bucket, const void *context)
{
    if (bucket->calls != NULL)
        REPLICA_TABLE_MATCHES (const struct bucket_call, call, &bucket->calls->by_context, by_context,
                               hash_context(context))
            if (call->context == context && call->done != NULL)
                return true;
    return false;
}

int bucket_call_result(struct gossip_bucket *bucket, const struct gossip_bucket_result *result)
{
    const struct bucket_answer answer = {.code = result->code,
                                         .reason = result->reason,
                                         .data = result->data,
                                         .size = result->size,
                                         .throttles = result->throttles,
                                         .pause_ms = result->pause_ms};
    struct bucket_call *found = find_call(bucket, result->token), call;
    if (found == NULL)
        return 0;
    assert(found->is_order);
    bucket->advances += result->code == 0;
    call = take_call(bucket, found);
    return call.done == NULL ? 0 : call.done(bucket, call.context, &answer);
}

static void cancel_order(struct gossip_bucket *bucket, uint64_t token)
{
    struct gossip_bucket_order *order = calloc(1, sizeof *order);
    if (order == NULL)
        return; /* The order then runs to its end. */
    order->operation = GOSSIP_BUCKET_CANCEL;
    order->token = token;
    gossip_update_order(bucket->update, order);
}

/* Requests */

int bucket_call_peer(struct gossip_bucket *bucket, const struct gossip_peer_request *request,
                     bucket_done_fn *done, void *context)
{
    const struct bucket_call *call = add_call(bucket, false, done, context);
    struct gossip_peer_request own = *request;
    if (call == NULL)
        return REPLICA_E_NOMEM;
    own.token = call->by_token.hash;
    return bucket->request(bucket->request_context, &own);
}

int bucket_call_reload(struct gossip_bucket *bucket, const struct replica_id *volume, bucket_done_fn *done,
                       void *context)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_RELOAD, .volume = *volume, .mode = GOSSIP_RELOAD_QUORUM, .stays = true};
    return bucket_call_peer(bucket, &request, done, context);
}

int bucket_call_commit(struct gossip_bucket *bucket, const struct replica_id *volume,
                       struct replica_op_list *list, bucket_done_fn *done, void *context)
{
    int rv = replica_op_list_finish(list);
    assert(list->op_count > 0);
    assert(list->tag.action == REPLICA_TAG_CATALOG);
    if (rv == 0)
        rv = bucket_call_peer(
            bucket, &(struct gossip_peer_request){.kind = GOSSIP_PEER_COMMIT, .volume = *volume, .ops = list},
            done, context);
    replica_op_list_close(list);
    return rv;
}

static void take_answer(void *context, struct gossip_answer answer, struct gossip_update *update)
{
    struct gossip_bucket *bucket = context;
    struct bucket_call *call = answer.final ? find_call(bucket, answer.token) : NULL;
    if (call == NULL || call->is_answered)
        return;
    call->is_answered = true;
    make_due(bucket, call);
    call->code = answer.code;
    if (answer.size > 0 &&
        replica_buffer_append(&call->payload, update->bytes.data + answer.offset, answer.size) != 0)
        update->failed = true;
}

void bucket_call_take_answers(struct gossip_bucket *bucket)
{
    own_token_take_answers(bucket->update, 0, OWN_TOKEN_BUCKET, take_answer, bucket);
}

static int finish_request(struct gossip_bucket *bucket, const struct bucket_call *call)
{
    struct bucket_answer answer = {
        .code = call->code, .reason = "", .data = call->payload.data, .size = call->payload.size};
    char reason[BUCKET_REASON_MAX];
    if (call->code != 0) {
        gossip_answer_reason(call->code, answer.data, answer.size, reason, sizeof reason);
        answer.reason = reason;
    }
    return call->done(bucket, call->context, &answer);
}

int bucket_call_deliver(struct gossip_bucket *bucket)
{
    int rv = 0;
    while (rv == 0 && bucket->calls != NULL && bucket->calls->due.n > 0) {
        struct bucket_call call;
        if (bucket->update->reads >= GOSSIP_STEP_READS_MAX) {
            bucket->update->again = true;
            break;
        }
        call = take_call(bucket, REPLICA_ITEM(bucket->calls->due.first, struct bucket_call, due));
        if (!call.is_answered)
            rv = bucket->request(
                bucket->request_context,
                &(struct gossip_peer_request){.kind = GOSSIP_PEER_CANCEL, .token = call.by_token.hash});
        else if (call.done != NULL)
            rv = finish_request(bucket, &call);
        replica_buffer_close(&call.payload);
    }
    return rv;
}

/* A request is cancelled in the next timer step, because this may be called from within another module. */
void bucket_call_forget(struct gossip_bucket *bucket, const void *context)
{
    if (bucket->calls != NULL)
        REPLICA_TABLE_MATCHES (struct bucket_call, call, &bucket->calls->by_context, by_context,
                               hash_context(context)) {
            if (call->done == NULL || call->context != context)
                continue;
            call->done = NULL;
            if (bucket->update != NULL && call->is_order)
                cancel_order(bucket, call->by_token.hash);
            else if (bucket->update != NULL)
                make_due(bucket, call);
        }
    bucket_remote_forget(bucket, context);
}

void bucket_call_close(struct gossip_bucket *bucket)
{
    if (bucket->calls == NULL)
        return;
    REPLICA_TABLE_EACH (struct bucket_call, call, &bucket->calls->by_token, by_token) {
        replica_buffer_close(&call->payload);
        free(call);
    }
    replica_table_close(&bucket->calls->by_token);
    replica_table_close(&bucket->calls->by_context);
    free(bucket->calls);
}

void bucket_call_check_invariants(const struct gossip_bucket *bucket)
{
    if (bucket->calls == NULL)
        return;
    assert(bucket->calls->by_token.n == bucket->calls->by_context.n);
    REPLICA_LIST_EACH (const struct bucket_call, call, &bucket->calls->due, due) {
        assert(!call->is_order);
        assert(call->is_answered || call->done == NULL);
    }
}
