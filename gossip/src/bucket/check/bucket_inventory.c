/* The bucket and the catalog both yield objects in the order of their ids, so one page at a time is compared. */
#include "bucket/check/bucket_inventory.h"

#include "bucket/format/bucket_page.h"
#include "replica/volume.h"
#include "volume/replication/attached_volume.h"

#define SCAN_RECORDS 200 /* in one step */
#define PAGE_ENDED   1   /* a visitor's result */

struct inventory {
    struct bucket_job job;
    struct gossip_bucket *bucket;
    bucket_inventory_fn *visit;
    struct replica_buffer position; /* in the catalog */
    struct replica_object listed[GOSSIP_BUCKET_BATCH_MAX];
    size_t n, at;
    bool has_more;
    char after[GOSSIP_BUCKET_KEY_MAX + 1]; /* the last key of the page */
    uint64_t seq; /* An object that was registered later may be missing from the page. */
};

static const struct replica_volume *replica_of(const struct inventory *inventory)
{
    return attached_volume_replica(inventory->bucket->table, &inventory->job.entry.id);
}

static int compare_object(void *context, const struct replica_object *object)
{
    struct inventory *inventory = context;
    const struct replica_volume *replica = replica_of(inventory);
    const struct replica_object *listed = inventory->listed;
    struct replica_stamp retirement;
    int rv;
    while (inventory->at < inventory->n && replica_id_compare(&listed[inventory->at].id, &object->id) < 0)
        inventory->at++;
    if (inventory->at == inventory->n && inventory->has_more)
        return PAGE_ENDED;
    inventory->bucket->update->reads++;
    rv = replica_catalog_retirement(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                    &object->id, &retirement);
    if (rv != 0)
        return rv;
    return inventory->visit(inventory->bucket, inventory->job.context, object,
                            inventory->at < inventory->n &&
                                replica_id_equal(&listed[inventory->at].id, &object->id) &&
                                listed[inventory->at].size == object->size,
                            !replica_stamp_is_zero(&retirement));
}

static int add_listed(void *context, const struct gossip_bucket_listed *entry)
{
    struct inventory *inventory = context;
    struct replica_object *object = &inventory->listed[inventory->n];
    object->size = entry->size;
    inventory->n += bucket_page_parse_object(entry->key, &object->id);
    return 0;
}

static int request_page(struct inventory *inventory)
{
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_LIST, &inventory->job.entry, REPLICA_CATALOG_DATA);
    if (order != NULL)
        memcpy(order->other_key, inventory->after, sizeof order->other_key);
    inventory->seq = replica_volume_state(replica_of(inventory))->applied_seq;
    return bucket_call_shell(inventory->bucket, order, bucket_job_resume, inventory);
}

/* Errors: AGAIN, PAGE_ENDED, and those of the catalog and the visitor. */
static int compare_some(struct inventory *inventory)
{
    return replica_catalog_scan_objects(replica_volume_map(replica_of(inventory)), inventory->seq,
                                        &inventory->position, SCAN_RECORDS, &inventory->bucket->update->reads,
                                        compare_object, inventory);
}

static int run_inventory(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct inventory *inventory = job;
    int rv = 0;
    BUCKET_TASK (job) {
        do {
            BUCKET_AWAIT(job, request_page(inventory));
            inventory->n = inventory->at = 0;
            if (bucket_page_read(answer, inventory->after, add_listed, inventory, &inventory->has_more) != 0)
                return bucket_job_fail(bucket, job, REPLICA_E_MALFORMED, BUCKET_PAGE_MALFORMED);
            while ((rv = compare_some(inventory)) == REPLICA_E_AGAIN)
                BUCKET_AWAIT(job, bucket_job_sleep(bucket, job, 1));
        } while (rv == PAGE_ENDED);
    }
    return rv != 0 ? rv : bucket_job_succeed(bucket, job, NULL);
}

static void close_inventory(struct gossip_bucket *bucket, void *job)
{
    (void)bucket;
    replica_buffer_close(&((struct inventory *)job)->position);
}

int bucket_inventory_start(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                           bucket_inventory_fn *visit, bucket_done_fn *done, void *context)
{
    struct inventory *inventory = bucket_job_new(bucket, sizeof *inventory, entry, done, context);
    if (inventory == NULL)
        return REPLICA_E_NOMEM;
    inventory->job.close = close_inventory;
    inventory->bucket = bucket;
    inventory->visit = visit;
    return bucket_job_run(bucket, inventory, run_inventory);
}
