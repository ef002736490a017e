/* A voter presigns GET requests for nodes that may read the volume. It signs only for objects in the volume's catalog, so
 * that a reader gets neither an unregistered upload nor anything else that the voter's credentials can reach. */
#include "bucket/read/bucket_read.h"

#include "bucket/bucket_data_key.h"
#include "gossip/access.h"

#include <stdlib.h>

_Static_assert(BUCKET_READ_URLS_MAX *(GOSSIP_BUCKET_URL_MAX + 32) < BUCKET_PAYLOAD_MAX, "an answer fits");

struct signing;

struct item {
    struct signing *signing;
    struct replica_buffer packed; /* its part of the answer */
};

/* A request whose URLs the shell is signing. */
struct signing {
    struct replica_link link;
    struct bucket_reads *reads;
    struct bucket_caller caller;
    struct item items[BUCKET_READ_URLS_MAX];
    size_t n, pending;
};

struct bucket_reads *bucket_read_urls_state(struct bucket_volume *volume)
{
    if (volume->reads == NULL)
        volume->reads = calloc(1, sizeof *volume->reads);
    return volume->reads;
}

static void free_signing(struct signing *signing)
{
    replica_list_remove(&signing->reads->signings, &signing->link);
    for (size_t i = 0; i < signing->n; i++)
        replica_buffer_close(&signing->items[i].packed);
    free(signing);
}

static void answer_if_done(struct gossip_bucket *bucket, struct signing *signing)
{
    struct replica_buffer payload = {.size = 0};
    if (signing->pending > 0)
        return;
    replica_pack_array(&payload, signing->n);
    for (size_t i = 0; i < signing->n; i++) {
        const struct replica_buffer *packed = &signing->items[i].packed;
        payload.failed = payload.failed || packed->failed;
        (void)replica_buffer_append(&payload, packed->data, packed->size);
    }
    bucket_remote_answer(bucket, &signing->caller, &payload);
    replica_buffer_close(&payload);
    free_signing(signing);
}

static void pack_item(struct item *item, int code, const void *text, size_t size, uint32_t valid_ms)
{
    const struct bucket_signature signature = {code, text, size, valid_ms};
    REPLICA_ENCODE(&item->packed, bucket_wire_signature, &signature);
}

static int on_signed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct item *item = context;
    const struct gossip_bucket_url url = gossip_bucket_url_of(answer->data, answer->size);
    if (answer->code != 0)
        pack_item(item, answer->code, answer->reason, strlen(answer->reason), 0);
    else
        pack_item(item, 0, url.text, url.size, url.valid_ms);
    item->signing->pending--;
    answer_if_done(bucket, item->signing);
    return 0;
}

static int sign(struct gossip_bucket *bucket, const struct bucket_volume *volume, const struct replica_id *id,
                struct item *item)
{
    static const char UNKNOWN[] = "the object is not in the volume's catalog";
    static const char UNRECORDED[] = "the storage node cannot write its audit log";
    const struct gossip_access access = {
        .kind = GOSSIP_ACCESS_OBJECT, .volume = &volume->id, .peer = &item->signing->caller.store, .id = id};
    const struct replica_volume *replica = bucket_replica(bucket, volume);
    char key[REPLICA_CATALOG_KEY_SIZE];
    struct gossip_bucket_order *order;
    struct replica_object object;
    const int rv = replica_catalog_object(replica_volume_map(replica),
                                          replica_volume_state(replica)->applied_seq, id, &object);
    bucket->update->reads++;
    if (rv == REPLICA_E_NOTFOUND) {
        pack_item(item, rv, UNKNOWN, sizeof UNKNOWN - 1, 0);
        return 0;
    }
    if (rv != 0)
        return rv;
    if (gossip_access_check(bucket->control, &access) != 0) {
        pack_item(item, REPLICA_E_UNAVAILABLE, UNRECORDED, sizeof UNRECORDED - 1, 0);
        return 0;
    }
    replica_catalog_object_key(id, key);
    order = bucket_call_new_order(GOSSIP_BUCKET_PRESIGN_GET, bucket_entry(bucket, volume), key);
    if (order != NULL)
        order->valid_ms = bucket->options.url_ms;
    item->signing->pending++;
    return bucket_call_shell(bucket, order, on_signed, item);
}

int bucket_read_urls_serve(struct gossip_bucket *bucket, struct bucket_volume *volume,
                           const struct bucket_caller *caller, const struct gossip_principal *from,
                           struct replica_pack_reader *payload)
{
    struct replica_id objects[BUCKET_READ_URLS_MAX];
    struct bucket_reads *reads = bucket_read_urls_state(volume);
    struct signing *signing;
    struct bucket_objects request = {.ids = objects};
    int rv = 0;
    (void)from;
    if (REPLICA_READ(payload, bucket_wire_read_urls, &request) != 0)
        return REPLICA_E_MALFORMED;
    if (reads == NULL || (signing = calloc(1, sizeof *signing)) == NULL)
        return REPLICA_E_NOMEM;
    signing->caller = *caller;
    signing->n = request.n;
    signing->reads = reads;
    replica_list_append(&reads->signings, &signing->link);
    for (size_t i = 0; rv == 0 && i < request.n; i++) {
        signing->items[i].signing = signing;
        rv = sign(bucket, volume, &objects[i], &signing->items[i]);
    }
    if (rv == 0)
        answer_if_done(bucket, signing);
    return rv;
}

static void close_reads(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_reads *reads = volume->reads;
    if (reads == NULL)
        return;
    REPLICA_LIST_EACH (struct signing, signing, &reads->signings, link) {
        for (size_t i = 0; i < signing->n; i++)
            bucket_call_forget(bucket, &signing->items[i]);
        bucket_remote_fail(bucket, &signing->caller, REPLICA_E_UNAVAILABLE,
                           "the storage node has dropped the volume");
        free_signing(signing);
    }
    free(reads->leases);
    free(reads);
}

const struct bucket_part bucket_read_urls_part = {.close = close_reads};
