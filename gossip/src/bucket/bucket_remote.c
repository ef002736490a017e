/* Calls between nodes. The asker repeats a request until it is answered. A voter remembers only the requests that it is
 * working on, and answers their repetitions with AGAIN, so a call can take any time while a dead voter is noticed soon.
 *
 *   ASK      volume, call id, method, payload
 *   ANSWER   volume, call id, code, payload (with a code: the reason) */
#include "bucket/bucket.h"

#include "bucket/backlog/bucket_delegate.h"
#include "bucket/bucket_data_key.h"
#include "bucket/check/bucket_check.h"
#include "bucket/gc/bucket_audit.h"
#include "bucket/gc/bucket_collect.h"
#include "bucket/gc/bucket_wipe.h"
#include "bucket/owner/bucket_deputy.h"
#include "bucket/owner/bucket_probe.h"
#include "bucket/point/bucket_point.h"
#include "bucket/read/bucket_lease.h"
#include "bucket/read/bucket_read.h"
#include "bucket/write/bucket_confirm.h"
#include "bucket/write/bucket_conflicts.h"
#include "bucket/write/bucket_register.h"
#include "gossip/access.h"
#include "gossip/bucket_address.h"
#include "gossip/scope.h"
#include "transfer/swarm_table.h"
#include "volume/quorum/quorum.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

enum { MESSAGE_ASK = 1, MESSAGE_ANSWER };
#define MESSAGE_ITEMS 4

#define REPEAT_MS       1000
#define FIRST_REPEAT_MS 250  /* A voter ignores requests until it knows of a new volume or bucket. */
#define SWITCH_MS       3000 /* of silence, after which another voter is asked */
#define SILENCE_MS      10000
#define WORKING_MAX     16384 /* requests in progress at a voter; further ones are told AGAIN */

/* A method that needs IS_OPERATOR concerns no volume. */
enum permission { MAY_READ, MAY_WRITE, HAS_SEAT, IS_OPERATOR };

static const struct method {
    enum permission permission;
    bucket_method_fn *run;
} METHODS[BUCKET_METHODS_N] = {
    [0] = {HAS_SEAT, NULL},
    [BUCKET_METHOD_READ_URLS] = {MAY_READ, bucket_read_urls_serve},
    [BUCKET_METHOD_DATA_KEY] = {MAY_READ, bucket_data_key_serve},
    [BUCKET_METHOD_LEASE] = {MAY_READ, bucket_lease_serve},
    [BUCKET_METHOD_WRITE_URL] = {MAY_WRITE, bucket_register_write_url},
    [BUCKET_METHOD_REGISTER] = {MAY_WRITE, bucket_register_receive},
    [BUCKET_METHOD_COPY] = {MAY_WRITE, bucket_register_copy},
    [BUCKET_METHOD_CONFIRM] = {MAY_WRITE, bucket_confirm_method},
    [BUCKET_METHOD_CONFLICTS] = {MAY_WRITE, bucket_conflicts_method},
    [BUCKET_METHOD_STATUS] = {MAY_READ, bucket_point_status},
    [BUCKET_METHOD_FLUSH] = {MAY_WRITE, bucket_point_flush},
    [BUCKET_METHOD_STOP_STATE] = {HAS_SEAT, bucket_point_stop_state},
    [BUCKET_METHOD_PROBE] = {IS_OPERATOR, bucket_probe_serve},
    [BUCKET_METHOD_CHECK] = {MAY_READ, bucket_check_method},
    [BUCKET_METHOD_COLLECT] = {MAY_WRITE, bucket_collect_method},
    [BUCKET_METHOD_KEEP] = {MAY_WRITE, bucket_collect_keep_method},
    [BUCKET_METHOD_PURGED] = {HAS_SEAT, bucket_wipe_purged},
    [BUCKET_METHOD_WIPED] = {HAS_SEAT, bucket_wipe_wiped},
    [BUCKET_METHOD_EVACUATE] = {HAS_SEAT, bucket_collect_evacuate_method},
    [BUCKET_METHOD_DUTY] = {HAS_SEAT, bucket_deputy_method},
    [BUCKET_METHOD_DRAIN] = {HAS_SEAT, bucket_delegate_method},
    [BUCKET_METHOD_AUDIT] = {HAS_SEAT, bucket_audit_method},
};

struct asking {
    struct replica_id volume, call, to;
    bool may_switch, to_archiver;
    struct replica_buffer message;
    uint32_t silence_ms;
    uint64_t repeat_at_ms, heard_ms, switched_ms;
    bucket_done_fn *done;
    void *context;
    uint64_t token; /* of a forwarded request, which has no callback */
};

struct working {
    struct swarm_node node;
    struct bucket_caller caller;
};

struct bucket_remote {
    struct asking *asking;
    size_t asking_n, asking_capacity;
    struct swarm_table working;
};

static struct bucket_remote *open_remote(struct gossip_bucket *bucket)
{
    if (bucket->remote == NULL)
        bucket->remote = calloc(1, sizeof *bucket->remote);
    return bucket->remote;
}

static void pack_message(struct replica_buffer *out, const struct replica_id *volume,
                         const struct replica_id *call, int64_t number, const void *payload, size_t n)
{
    assert(n <= BUCKET_PAYLOAD_MAX);
    replica_pack_array(out, MESSAGE_ITEMS);
    replica_pack_id(out, volume);
    replica_pack_id(out, call);
    replica_pack_int(out, number);
    replica_pack_bin(out, n == 0 ? "" : payload, n);
}

/* Asking */

/* Prefers a live voter, then one other than `avoided`, then this node. Equal ones share the load. */
static struct replica_id choose_voter(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                                      const struct replica_id *avoided)
{
    const struct gossip_configuration *configuration = &entry->configuration;
    const size_t start = (size_t)gossip_random_below(&bucket->random, configuration->voters_n);
    const struct replica_id *best = &configuration->voters[start];
    int best_score = -1;
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct replica_id *voter = &configuration->voters[(start + i) % configuration->voters_n];
        const int score = 4 * gossip_member_is_alive(bucket->member, voter) +
                          2 * !replica_id_equal(voter, avoided) + replica_id_equal(voter, &bucket->self);
        if (score > best_score) {
            best_score = score;
            best = voter;
        }
    }
    return *best;
}

static void send_ask(struct gossip_bucket *bucket, struct asking *asking, uint32_t repeat_ms)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, &asking->volume);
    const uint64_t now_ms = bucket->time.now_ms;
    const bool is_silent =
        now_ms >= asking->heard_ms + SWITCH_MS && now_ms >= asking->switched_ms + SWITCH_MS;
    if (is_silent) /* A cache does not know whom the voters pass over, so it tries the others too. */
        asking->to_archiver = false;
    if (entry != NULL && asking->to_archiver) {
        asking->to = bucket_choose_archiver(bucket, entry);
    } else if (entry != NULL && asking->may_switch && (is_silent || replica_id_is_zero(&asking->to))) {
        asking->to = choose_voter(bucket, entry, &asking->to);
        asking->switched_ms = now_ms;
    }
    if (!replica_id_is_zero(&asking->to))
        gossip_update_send(bucket->update, &asking->to, GOSSIP_MODULE_BUCKET, MESSAGE_ASK, &asking->message,
                           false);
    asking->repeat_at_ms = now_ms + repeat_ms;
    gossip_update_wake(bucket->update, asking->repeat_at_ms);
}

static int start_asking(struct gossip_bucket *bucket, const struct bucket_question *question,
                        struct asking asking)
{
    const struct replica_buffer none = {.size = 0},
                                *payload = question->payload != NULL ? question->payload : &none;
    struct bucket_remote *remote = open_remote(bucket);
    if (remote == NULL || payload->failed ||
        replica_grow(&remote->asking, remote->asking_n, &remote->asking_capacity, sizeof asking) != 0)
        return REPLICA_E_NOMEM;
    asking.volume = question->volume;
    asking.to = question->to;
    asking.may_switch = replica_id_is_zero(&question->to);
    asking.to_archiver = question->to_archiver;
    asking.silence_ms = question->silence_ms > 0 ? question->silence_ms : SILENCE_MS;
    asking.heard_ms = bucket->time.now_ms;
    gossip_random_id(&bucket->random, &asking.call);
    pack_message(&asking.message, &asking.volume, &asking.call, question->method, payload->data,
                 payload->size);
    remote->asking[remote->asking_n] = asking;
    send_ask(bucket, &remote->asking[remote->asking_n++], FIRST_REPEAT_MS);
    return 0;
}

int bucket_remote_ask(struct gossip_bucket *bucket, const struct bucket_question *question,
                      bucket_done_fn *done, void *context)
{
    return start_asking(bucket, question, (struct asking){.done = done, .context = context});
}

int bucket_remote_forward(struct gossip_bucket *bucket, const struct bucket_question *question,
                          uint64_t token)
{
    return start_asking(bucket, question, (struct asking){.token = token});
}

static void remove_asking(struct bucket_remote *remote, size_t index)
{
    replica_buffer_close(&remote->asking[index].message);
    remote->asking[index] = remote->asking[--remote->asking_n];
}

static int finish_asking(struct gossip_bucket *bucket, size_t index, struct bucket_answer answer)
{
    const struct asking asking = bucket->remote->asking[index];
    const struct replica_buffer payload = {.data = (uint8_t *)(uintptr_t)answer.data, .size = answer.size};
    remove_asking(bucket->remote, index);
    answer.from = asking.to;
    if (asking.token != 0 && answer.code != 0)
        quorum_answer_code(bucket->update, asking.token, answer.code, answer.reason, false);
    else if (asking.token != 0)
        gossip_update_answer(bucket->update, asking.token, 0, &payload, false);
    return asking.done == NULL ? 0 : asking.done(bucket, asking.context, &answer);
}

int bucket_remote_tick(struct gossip_bucket *bucket)
{
    struct bucket_remote *remote = bucket->remote;
    for (size_t i = 0; remote != NULL && i < remote->asking_n; i++) {
        struct asking *asking = &remote->asking[i];
        if (bucket->time.now_ms < asking->repeat_at_ms) {
            gossip_update_wake(bucket->update, asking->repeat_at_ms);
        } else if (bucket->time.now_ms < asking->heard_ms + asking->silence_ms) {
            send_ask(bucket, asking, REPEAT_MS);
        } else {
            bucket->update->again = true; /* The callback may change the table. */
            return finish_asking(bucket, i,
                                 (struct bucket_answer){.code = REPLICA_E_UNAVAILABLE,
                                                        .reason = "the volume's voter did not answer"});
        }
    }
    return 0;
}

/* The asker may have switched voters, and takes the answer of any seat. */
static bool may_answer(const struct gossip_bucket *bucket, const struct asking *asking,
                       const struct gossip_principal *from)
{
    if (!asking->may_switch && !replica_id_equal(&from->store, &asking->to))
        return false;
    return replica_id_is_zero(&asking->volume)
               ? from->role == GOSSIP_ROLE_VOTER
               : gossip_control_from_seat(bucket->control, &asking->volume, from);
}

static int receive_answer(struct gossip_bucket *bucket, const struct gossip_principal *from,
                          const struct bucket_caller *caller, int64_t code, const uint8_t *payload, size_t n)
{
    struct bucket_remote *remote = bucket->remote;
    char reason[BUCKET_REASON_MAX];
    size_t at = 0;
    if (code > 0 || code < INT32_MIN)
        return REPLICA_E_MALFORMED;
    while (remote != NULL && at < remote->asking_n &&
           !replica_id_equal(&remote->asking[at].call, &caller->call))
        at++;
    if (remote == NULL || at == remote->asking_n)
        return 0;
    if (!may_answer(bucket, &remote->asking[at], from))
        return REPLICA_E_DENIED;
    remote->asking[at].to = from->store;
    remote->asking[at].heard_ms = bucket->time.now_ms;
    if (code == REPLICA_E_AGAIN &&
        remote->asking[at].token != 0) /* The caller's own timeout is about silence. */
        gossip_update_progress(bucket->update, remote->asking[at].token, NULL);
    if (code == REPLICA_E_AGAIN)
        return 0;
    if (code == 0)
        return finish_asking(bucket, at, (struct bucket_answer){.reason = "", .data = payload, .size = n});
    snprintf(reason, sizeof reason, "%.*s", (int)n, (const char *)payload);
    return finish_asking(bucket, at, (struct bucket_answer){.code = (int)code, .reason = reason});
}

void bucket_remote_forget(struct gossip_bucket *bucket, const void *context)
{
    for (size_t i = bucket->remote == NULL ? 0 : bucket->remote->asking_n; i > 0; i--)
        if (bucket->remote->asking[i - 1].done != NULL && bucket->remote->asking[i - 1].context == context)
            remove_asking(bucket->remote, i - 1);
}

void bucket_remote_cancel(struct gossip_bucket *bucket, uint64_t token)
{
    for (size_t i = bucket->remote == NULL ? 0 : bucket->remote->asking_n; i > 0; i--)
        if (bucket->remote->asking[i - 1].token == token)
            remove_asking(bucket->remote, i - 1);
}

/* Answering */

static void send_answer(struct gossip_bucket *bucket, const struct bucket_caller *caller, int code,
                        const void *payload, size_t n)
{
    struct replica_buffer message;
    if (bucket->update == NULL)
        return;
    replica_buffer_init(&message);
    pack_message(&message, &caller->volume, &caller->call, code, payload, n);
    gossip_update_send(bucket->update, &caller->store, GOSSIP_MODULE_BUCKET, MESSAGE_ANSWER, &message, false);
    replica_buffer_close(&message);
}

static uint64_t hash_caller(const struct bucket_caller *caller)
{
    return gossip_mix(replica_u64_decode(caller->call.bytes) ^ replica_u64_decode(caller->store.bytes));
}

static struct working *find_working(const struct bucket_remote *remote, const struct bucket_caller *caller)
{
    for (struct swarm_node *node = swarm_table_chain(&remote->working, hash_caller(caller)); node != NULL;
         node = node->next) {
        struct working *working = SWARM_ITEM(node, struct working, node);
        if (replica_id_equal(&working->caller.call, &caller->call) &&
            replica_id_equal(&working->caller.store, &caller->store))
            return working;
    }
    return NULL;
}

static int begin_working(struct bucket_remote *remote, const struct bucket_caller *caller)
{
    struct working *working = malloc(sizeof *working);
    if (working == NULL || swarm_table_add(&remote->working, &working->node, hash_caller(caller)) != 0) {
        free(working);
        return REPLICA_E_NOMEM;
    }
    working->caller = *caller;
    return 0;
}

static void end_working(struct bucket_remote *remote, const struct bucket_caller *caller)
{
    struct working *working = find_working(remote, caller);
    assert(working != NULL);
    swarm_table_remove(&remote->working, &working->node);
    free(working);
}

void bucket_remote_answer(struct gossip_bucket *bucket, const struct bucket_caller *caller,
                          const struct replica_buffer *payload)
{
    if (payload != NULL && payload->failed) {
        bucket_remote_fail(bucket, caller, REPLICA_E_NOMEM, "the voter is out of memory");
        return;
    }
    send_answer(bucket, caller, 0, payload == NULL ? NULL : payload->data,
                payload == NULL ? 0 : payload->size);
    end_working(bucket->remote, caller);
}

void bucket_remote_fail(struct gossip_bucket *bucket, const struct bucket_caller *caller, int code,
                        const char *reason)
{
    assert(code < 0);
    send_answer(bucket, caller, code, reason, strlen(reason));
    end_working(bucket->remote, caller);
}

/* Errors: those of gossip_access_check. */
static int admit_ask(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                     const struct gossip_principal *from, enum permission permission)
{
    const struct gossip_volume *entry;
    bool is_permitted;
    if (permission == IS_OPERATOR)
        return gossip_bucket_address_may_choose(from) ? 0 : REPLICA_E_DENIED;
    entry = bucket_entry(bucket, volume);
    is_permitted = permission == HAS_SEAT ? gossip_control_from_seat(bucket->control, &entry->id, from)
                                          : gossip_scope_allows(from, entry, permission == MAY_WRITE);
    return gossip_access_check_request(bucket->control, &entry->id, &from->store, "bucket", is_permitted);
}

static int receive_ask(struct gossip_bucket *bucket, const struct gossip_principal *from,
                       const struct bucket_caller *caller, int64_t number, const uint8_t *payload, size_t n)
{
    const struct method *method = number > 0 && number < BUCKET_METHODS_N ? &METHODS[number] : &METHODS[0];
    struct bucket_volume *volume = bucket_find(bucket, &caller->volume);
    struct bucket_remote *remote = open_remote(bucket);
    struct replica_pack_reader reader;
    int rv = 0, refusal;
    if (method->permission != IS_OPERATOR &&
        (volume == NULL || !gossip_control_has_seat(bucket->control, &volume->id, &bucket->self)))
        return 0;
    if (remote == NULL)
        return REPLICA_E_NOMEM;
    if (remote->working.n == WORKING_MAX || find_working(remote, caller) != NULL) {
        send_answer(bucket, caller, REPLICA_E_AGAIN, NULL, 0);
        return 0;
    }
    refusal = admit_ask(bucket, volume, from, method->permission);
    if (refusal == REPLICA_E_IO && number == BUCKET_METHOD_READ_URLS)
        return 0; /* The URLs cannot be audited here. Silence makes the reader ask another voter. */
    if (begin_working(remote, caller) != 0)
        return REPLICA_E_NOMEM;
    replica_pack_reader_init(&reader, payload, n);
    if (method->run == NULL)
        bucket_remote_fail(bucket, caller, REPLICA_E_VERSION,
                           "the voter does not know this request; upgrade it");
    else if (refusal == REPLICA_E_DENIED)
        bucket_remote_fail(bucket, caller, REPLICA_E_DENIED,
                           "this node's credential does not allow that for the volume");
    else
        rv = method->run(bucket, volume, caller, from, &reader);
    if (rv == REPLICA_E_MALFORMED)
        bucket_remote_fail(bucket, caller, rv, "the voter could not decode the request");
    return rv;
}

int bucket_remote_receive(struct gossip_bucket *bucket, const struct gossip_message *message)
{
    struct bucket_caller caller = {.store = message->from->store};
    struct replica_pack_reader reader;
    const uint8_t *payload;
    size_t items, n;
    int64_t number;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, SIZE_MAX, &items);
    replica_pack_read_id(&reader, &caller.volume);
    replica_pack_read_id(&reader, &caller.call);
    replica_pack_read_int(&reader, &number);
    replica_pack_read_bin(&reader, BUCKET_PAYLOAD_MAX, &payload, &n);
    if (reader.failed || items < MESSAGE_ITEMS)
        return REPLICA_E_MALFORMED;
    if (message->type == MESSAGE_ASK)
        return receive_ask(bucket, message->from, &caller, number, payload, n);
    if (message->type == MESSAGE_ANSWER)
        return receive_answer(bucket, message->from, &caller, number, payload, n);
    return REPLICA_E_MALFORMED;
}

void bucket_remote_close(struct gossip_bucket *bucket)
{
    struct bucket_remote *remote = bucket->remote;
    if (remote == NULL)
        return;
    while (remote->asking_n > 0)
        remove_asking(remote, 0);
    free(remote->asking);
    for (size_t i = 0; i < remote->working.buckets_n; i++)
        while (remote->working.buckets[i] != NULL)
            end_working(remote, &SWARM_ITEM(remote->working.buckets[i], struct working, node)->caller);
    swarm_table_close(&remote->working);
    free(remote);
    bucket->remote = NULL;
}
