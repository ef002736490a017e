/* The data of volumes that have a bucket. */
#include "oracle/promises.h"

#include "replica/catalog.h"

static bool is_any(void *context, const struct replica_location *location)
{
    (void)context;
    (void)location;
    return true;
}

bool oracle_bucket_covers(const struct replica_volume *replica, const struct replica_content_id *content)
{
    size_t reads = 0;
    bool covers = true;
    (void)replica_catalog_covers(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                 content, &reads, is_any, NULL, &covers);
    return covers;
}
