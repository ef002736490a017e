#include "bucket/bucket_data_key.h"

#include "bucket/bucket_job.h"
#include "gossip/access.h"
#include "gossip/bucket_address.h"

#include <stdlib.h>

struct bucket_data_key {
    struct bucket_volume *volume;
    bool is_known;
    uint8_t bytes[GOSSIP_BUCKET_SECRET_SIZE];
    /* While there are any, a voter is being asked. Each part limits its own orders. */
    struct gossip_bucket_order **waiting;
    size_t waiting_n, waiting_capacity;
    size_t next_voter; /* to ask after a failure */
};

/* The voter */

int bucket_data_key_serve(struct gossip_bucket *bucket, struct bucket_volume *volume,
                          const struct bucket_caller *caller, const struct gossip_principal *from,
                          struct replica_pack_reader *payload)
{
    struct bucket_job *job = bucket_job_serve(bucket, sizeof *job, volume, caller);
    (void)payload;
    if (job == NULL)
        return REPLICA_E_NOMEM;
    if (!gossip_bucket_encryption_is_on(&job->entry.bucket.encryption))
        return bucket_job_fail(bucket, job, REPLICA_E_INVALID, "the volume's bucket is not encrypted");
    /* After DENIED, the caller asks the other voters. */
    if (gossip_access_check_request(bucket->control, &volume->id, &from->store, "data_key", true) != 0)
        return bucket_job_fail(bucket, job, REPLICA_E_DENIED, "the storage node cannot write its audit log");
    return bucket_call_shell(bucket, bucket_call_new_order(GOSSIP_BUCKET_DATA_KEY, &job->entry, NULL),
                             bucket_job_finish, job);
}

bool bucket_data_key_is_needed(const struct gossip_bucket *bucket, const struct replica_id *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, volume);
    return entry != NULL && gossip_bucket_encryption_is_on(&entry->bucket.encryption);
}

/* Other nodes */

static void send_with_key(struct gossip_bucket *bucket, const struct bucket_data_key *key,
                          struct gossip_bucket_order *order)
{
    order->has_data_key = key->is_known;
    memcpy(order->data_key, key->bytes, sizeof order->data_key);
    gossip_update_order(bucket->update, order);
}

/* Sends the waiting orders, or fails them if the answer has a code. Callbacks may add orders, which ask again. */
static int end_waiting(struct gossip_bucket *bucket, struct bucket_data_key *key,
                       const struct bucket_answer *answer)
{
    struct gossip_bucket_order **orders = key->waiting;
    const size_t n = key->waiting_n;
    int rv = 0;
    key->waiting = NULL;
    key->waiting_n = key->waiting_capacity = key->next_voter = 0;
    for (size_t i = 0; i < n; i++) {
        const struct gossip_bucket_result result = {
            .token = orders[i]->token, .code = answer->code, .reason = answer->reason};
        if (answer->code == 0 && bucket_call_is_awaited(bucket, result.token)) {
            send_with_key(bucket, key, orders[i]);
        } else {
            gossip_bucket_order_destroy(&orders[i]);
            rv = rv != 0 ? rv : bucket_call_result(bucket, &result);
        }
    }
    free(orders);
    return rv;
}

static bucket_done_fn on_key;

/* voter: zero stands for any. */
static int ask_for_key(struct gossip_bucket *bucket, struct bucket_data_key *key, struct replica_id voter)
{
    const struct bucket_question question = {
        .volume = key->volume->id, .to = voter, .method = BUCKET_METHOD_DATA_KEY};
    return bucket_remote_ask(bucket, &question, on_key, key);
}

/* One voter may have the wrong key file, so the others are asked after a refusal. */
static int on_key(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    static const struct bucket_answer MALFORMED = {.code = REPLICA_E_MALFORMED,
                                                   .reason = "a storage node's answer could not be decoded"};
    struct bucket_data_key *key = context;
    const struct gossip_configuration *configuration = &bucket_entry(bucket, key->volume)->configuration;
    while (answer->code == REPLICA_E_DENIED && key->next_voter < configuration->voters_n) {
        const struct replica_id *voter = &configuration->voters[key->next_voter++];
        if (!replica_id_equal(voter, &answer->from) && gossip_member_is_alive(bucket->member, voter))
            return ask_for_key(bucket, key, *voter);
    }
    key->is_known = answer->code == 0 && answer->size == sizeof key->bytes;
    if (key->is_known)
        memcpy(key->bytes, answer->data, sizeof key->bytes);
    return end_waiting(bucket, key, answer->code != 0 || key->is_known ? answer : &MALFORMED);
}

static bool needs_key(const struct gossip_bucket *bucket, const struct gossip_bucket_order *order)
{
    if (!gossip_bucket_encryption_is_on(&order->encryption))
        return false;
    if (order->url.size > 0 || order->operation == GOSSIP_BUCKET_DIGEST)
        return true;

    /* On Google Cloud and Azure, a cache may move file data with its own identity, and thus without a URL. */
    return gossip_bucket_address_features(order->bucket) != 0 &&
           strncmp(order->key, REPLICA_CATALOG_DATA, strlen(REPLICA_CATALOG_DATA)) == 0 &&
           !gossip_control_has_seat(bucket->control, &order->volume, &bucket->self);
}

/* NULL without memory. */
static struct bucket_data_key *open_key(struct bucket_volume *volume)
{
    if (volume->data_key == NULL && (volume->data_key = calloc(1, sizeof *volume->data_key)) != NULL)
        volume->data_key->volume = volume;
    return volume->data_key;
}

int bucket_data_key_send_order(struct gossip_bucket *bucket, struct gossip_bucket_order *order)
{
    struct bucket_volume *volume = needs_key(bucket, order) ? bucket_find(bucket, &order->volume) : NULL;
    struct bucket_data_key *key;
    if (volume == NULL) {
        gossip_update_order(bucket->update, order);
        return 0;
    }
    key = open_key(volume);
    if (key != NULL && key->is_known) {
        send_with_key(bucket, key, order);
        return 0;
    }
    if (key == NULL || replica_grow(&key->waiting, key->waiting_n, &key->waiting_capacity,
                                    sizeof(struct gossip_bucket_order *)) != 0) {
        gossip_bucket_order_destroy(&order);
        return REPLICA_E_NOMEM;
    }
    key->waiting[key->waiting_n++] = order;
    return key->waiting_n > 1 ? 0 : ask_for_key(bucket, key, (struct replica_id){{0}});
}

/* No callback may run here. So the shell gets the waiting orders, and fails them for lack of the key. */
static void close_key(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_data_key *key = volume->data_key;
    if (key == NULL)
        return;
    bucket_call_forget(bucket, key);
    if (bucket->update != NULL)
        (void)end_waiting(bucket, key, &(struct bucket_answer){.reason = ""});
    for (size_t i = 0; i < key->waiting_n; i++)
        gossip_bucket_order_destroy(&key->waiting[i]);
    free(key->waiting);
    free(key);
    volume->data_key = NULL;
}

const struct bucket_part bucket_data_key_part = {.close = close_key};
