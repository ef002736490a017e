#include "bucket/read/bucket_origin.h"

#include "bucket/read/bucket_donor.h"
#include "bucket/read/bucket_link.h"
#include "gossip/origin.h"
#include "gossip/origin_order.h"
#include "replica/layer.h"
#include "replica/merkle.h"
#include "volume/replication/attached_volume.h"

#include <assert.h>
#include <stdlib.h>

#define READS_PER_SEARCH 3

_Static_assert(GOSSIP_ORIGIN_URL_MAX == GOSSIP_BUCKET_ADDRESS_MAX, "an order has the URL as its bucket");

const struct gossip_volume *bucket_origin_entry(const struct gossip_bucket *bucket,
                                                const struct replica_id *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, volume);
    return entry != NULL && entry->origin.kind != GOSSIP_ORIGIN_NONE ? entry : NULL;
}

bool bucket_origin_trusts(const struct gossip_bucket *bucket, const struct replica_id *volume,
                          const struct gossip_principal *supplier)
{
    return gossip_origin_trusts(gossip_control_volume(bucket->control, volume),
                                supplier != NULL ? supplier : bucket->principal);
}

int bucket_origin_find(const struct gossip_bucket *bucket, const struct replica_id *volume,
                       const struct replica_content_id *content, struct replica_origin_object *ret_object)
{
    const struct replica_volume *replica = attached_volume_replica(bucket->table, volume);
    if (replica == NULL)
        return REPLICA_E_NOTFOUND;
    bucket->update->reads += READS_PER_SEARCH;
    const int rv = replica_origin_find(replica_volume_map(replica), content, ret_object);
    if (rv == 0)
        return replica_origin_renew(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                    ret_object);
    return rv == REPLICA_E_NOTFOUND ? replica_layer_find_origin(bucket->log, volume, content, ret_object)
                                    : rv;
}

int bucket_origin_locate(const struct gossip_bucket *bucket, const struct replica_id *volume,
                         const struct replica_content_id *content, struct replica_location *ret_location)
{
    const struct replica_piece first = {REPLICA_PIECE_CHUNK, 0};
    if (bucket_origin_entry(bucket, volume) == NULL)
        return REPLICA_E_NOTFOUND;
    *ret_location = (struct replica_location){.extent = {.content = *content,
                                                         .first = replica_extent_slot(content->length, first),
                                                         .count = replica_merkle_chunks(content->length)}};
    memcpy(ret_location->object.bytes, content->root, REPLICA_ID_SIZE);
    return 0;
}

struct gossip_bucket_order *bucket_origin_new_order(enum gossip_bucket_operation operation,
                                                    const struct gossip_volume *entry,
                                                    const struct replica_origin_object *object)
{
    struct gossip_bucket_order *order = bucket_call_new_order(operation, entry, NULL);

    if (order == NULL || (order->origin = malloc(sizeof *order->origin)) == NULL) {
        gossip_bucket_order_destroy(&order);
        return NULL;
    }

    memcpy(order->bucket, entry->origin.url, sizeof order->bucket);
    *order->origin = (struct gossip_origin_order){.origin = entry->origin, .object = *object};
    return order;
}

struct gossip_bucket_order *bucket_origin_new_fetch(const struct gossip_volume *entry,
                                                    const struct replica_origin_object *object,
                                                    const struct bucket_download *download)
{
    struct gossip_bucket_order *order = bucket_origin_new_order(GOSSIP_BUCKET_FETCH, entry, object);

    assert(download->extents_n <= 1);

    if (order != NULL && download->extents_n == 0) {
        order->operation = GOSSIP_BUCKET_GET;
        order->offset = download->offset;
        order->size = download->size;
        return order;
    }

    if (order == NULL || (order->extents = malloc(sizeof *order->extents)) == NULL) {
        gossip_bucket_order_destroy(&order);
        return NULL;
    }

    order->extents[order->extents_n++] = *download->extents;
    order->quiet_ms = download->quiet_ms;
    return order;
}

/* With it, the shell tells a deleted file from a share that its machine lacks. 0: it is not known here. */
static uint64_t find_medium(const struct gossip_bucket *bucket, const struct gossip_volume *entry)
{
    const struct replica_volume *replica = attached_volume_replica(bucket->table, &entry->id);
    struct replica_origin_listing listing = {0};

    if (entry->origin.kind != GOSSIP_ORIGIN_DIRECTORY || replica == NULL)
        return 0;

    bucket->update->reads++;
    (void)replica_origin_listing(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                 &listing);
    return listing.medium;
}

int bucket_origin_read(struct gossip_bucket *bucket, const struct replica_origin_object *object,
                       struct bucket_download *download)
{
    const struct gossip_volume *entry = bucket_origin_entry(bucket, &download->volume);
    struct replica_content_id donor = {.length = 0};

    if (entry == NULL)
        return REPLICA_E_NOTFOUND;

    /* The shell copies a small object that another volume has, which needs no link. */
    if (object->size <= REPLICA_CHUNK_SIZE)
        (void)bucket_donor_find(bucket, &entry->id, object, &donor);
    if (donor.length == 0 && gossip_origin_traits(entry->origin.kind)->has_links)
        return bucket_link_read_start(bucket, object, download);

    struct gossip_bucket_order *order = bucket_origin_new_fetch(entry, object, download);
    if (order != NULL) {
        order->origin->donor = donor;
        order->origin->medium = find_medium(bucket, entry);
    }
    return bucket_call_shell(bucket, order, download->done, download->context);
}
