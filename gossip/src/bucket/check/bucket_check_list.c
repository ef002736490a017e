/* The stage LISTING. The bucket and the catalog both yield objects in the order of their ids, so one page of the listing at
 * a time is compared with the catalog. Objects that the catalog does not have are the collector's business. */
#include "bucket/check/bucket_check.h"

#include "replica/volume.h"

#include <stdio.h>
#include <stdlib.h>

#define SCAN_RECORDS 100
#define PAGE_ENDED   1 /* a visitor's result */

struct check_listing {
    struct replica_object listed[GOSSIP_BUCKET_BATCH_MAX];
    size_t n, at;
    bool has_page, has_more;
    char after[GOSSIP_BUCKET_KEY_MAX + 1]; /* the last key of the page */
    uint64_t seq; /* An object that was registered later may be missing from the page. */
};

struct comparing {
    struct gossip_bucket *bucket;
    struct check *check;
};

static bool parse_key(const char *key, struct replica_id *ret_id)
{
    const size_t prefix = sizeof REPLICA_CATALOG_DATA - 1;
    char canonical[REPLICA_CATALOG_KEY_SIZE];
    if (strlen(key) != REPLICA_CATALOG_KEY_SIZE - 1 || replica_id_parse(key + prefix, ret_id) != 0)
        return false;
    replica_catalog_object_key(ret_id, canonical);
    return strcmp(key, canonical) == 0;
}

static int read_listing(struct check_listing *listing, const struct bucket_answer *answer)
{
    struct replica_pack_reader reader;
    size_t items, n = 0;
    replica_pack_reader_init(&reader, answer->data, answer->size);
    replica_pack_read_array(&reader, SIZE_MAX, &items);
    replica_pack_read_bool(&reader, &listing->has_more);
    replica_pack_read_array(&reader, GOSSIP_BUCKET_BATCH_MAX, &n);
    listing->n = listing->at = 0;
    for (size_t i = 0; i < n && !reader.failed; i++) {
        struct replica_object *object = &listing->listed[listing->n];
        const char *key;
        size_t key_size;
        replica_pack_read_array(&reader, SIZE_MAX, &items);
        replica_pack_read_str(&reader, INT32_MAX, &key, &key_size);
        replica_pack_read_uint(&reader, UINT64_MAX, &object->size);
        replica_pack_skip(&reader);
        if (reader.failed)
            break;
        snprintf(listing->after, sizeof listing->after, "%.*s", (int)key_size, key);
        listing->n += parse_key(listing->after, &object->id);
    }
    return reader.failed ? REPLICA_E_MALFORMED : 0;
}

static int on_listed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct check *check = context;
    check->listing->has_page = true;
    if (answer->code == 0 && read_listing(check->listing, answer) != 0)
        bucket_check_fail(bucket, check, REPLICA_E_MALFORMED,
                          "the listing of the bucket could not be decoded");
    return bucket_check_on_done(bucket, check, answer);
}

static int request_listing(struct gossip_bucket *bucket, struct check *check)
{
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_LIST, bucket_entry(bucket, check->volume), REPLICA_CATALOG_DATA);
    if (order != NULL)
        memcpy(order->other_key, check->listing->after, sizeof order->other_key);
    check->listing->seq = replica_volume_state(bucket_replica(bucket, check->volume))->applied_seq;
    check->calls_n++;
    return bucket_call_shell(bucket, order, on_listed, check);
}

static int compare_object(void *context, const struct replica_object *object)
{
    struct gossip_bucket *bucket = ((struct comparing *)context)->bucket;
    struct check *check = ((struct comparing *)context)->check;
    const struct replica_volume *replica = bucket_replica(bucket, check->volume);
    struct check_listing *listing = check->listing;
    struct replica_stamp retirement;
    int rv;
    while (listing->at < listing->n && replica_id_compare(&listing->listed[listing->at].id, &object->id) < 0)
        listing->at++;
    if (listing->at == listing->n && listing->has_more)
        return PAGE_ENDED;
    bucket->update->reads++;
    rv = replica_catalog_retirement(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                    &object->id, &retirement);
    if (rv != 0 || !replica_stamp_is_zero(&retirement))
        return rv;
    check->totals.objects++;
    check->totals.object_bytes += object->size;
    if (listing->at < listing->n && replica_id_equal(&listing->listed[listing->at].id, &object->id) &&
        listing->listed[listing->at].size == object->size)
        return 0;
    check->totals.bad_objects++;
    return bucket_check_note(bucket, check, &check->bad_objects, &object->id);
}

int bucket_check_list(struct gossip_bucket *bucket, struct check *check)
{
    int rv;
    if (check->listing == NULL && (check->listing = calloc(1, sizeof *check->listing)) == NULL)
        return REPLICA_E_NOMEM;
    if (!check->listing->has_page) {
        rv = request_listing(bucket, check);
        return rv != 0 ? rv : REPLICA_E_AGAIN;
    }
    rv = replica_catalog_scan_objects(
        replica_volume_map(bucket_replica(bucket, check->volume)), check->listing->seq, &check->position,
        SCAN_RECORDS, &bucket->update->reads, compare_object, &(struct comparing){bucket, check});
    check->listing->has_page = rv != PAGE_ENDED;
    return rv == PAGE_ENDED ? REPLICA_E_AGAIN : rv;
}

void bucket_check_list_close(struct check *check)
{
    free(check->listing);
    check->listing = NULL;
}
