/* The interface through which the swarm reads from buckets. bucket/bucket_interfaces.c implements it. */
#ifndef GOSSIP_SRC_SWARM_BUCKET_H
#define GOSSIP_SRC_SWARM_BUCKET_H

#include "gossip/control.h"
#include "replica/catalog.h"
#include "replica/list.h"
#include "replica/volume.h"
#include "runtime/bucket_answer.h"

/* Locations */

/* A large content has thousands of locations, so those of the most recently used ones stay in memory. */
#define BUCKET_LOCATE_CACHED 16
/* Objects that have failed, and that one fetch avoids. */
#define BUCKET_LOCATE_AVOIDED_MAX 8

struct bucket_located {
    struct replica_id volume;
    struct replica_content_id content;
    uint64_t seq, used;
    struct replica_location *locations;
    size_t n, capacity;
};

/* It starts as zeros. */
struct bucket_locator {
    struct bucket_located cached[BUCKET_LOCATE_CACHED], scratch;
    uint64_t uses;
};

struct bucket_avoided {
    struct replica_id objects[BUCKET_LOCATE_AVOIDED_MAX];
    size_t n;
};

/* Downloads */

struct bucket_reader;
struct replica_origin_object;

/* The caller owns it, and keeps it and its extents until `done` is invoked. A failure's reason names the bucket and the
 * object. */
struct bucket_download {
    struct replica_id volume, object;
    const struct replica_extent *extents; /* They are stored, and reported by PIECE events. */
    size_t extents_n;
    uint64_t offset, size; /* Without extents, these bytes are the answer's data. */
    uint32_t quiet_ms;     /* as in gossip/bucket_order.h */
    bucket_done_fn *done;
    void *context;
    struct replica_buffer
        prefix;         /* what has arrived of the prefix of the only extent; the caller closes it */
    uint32_t throttles; /* that its results have reported */
    /* Private: */
    uint32_t part;    /* of that prefix: the next one */
    bool has_guessed; /* The first parts were not downloaded. */
    struct bucket_reader *reader;
    struct replica_link waiting; /* for a URL */
    bool may_renew;              /* Its URL came from the cache, and may have been revoked. */
};

/* Leases */

#define BUCKET_LEASE_UNITS_MAX  256
#define BUCKET_LEASE_STORES_MAX 16
#define BUCKET_LEASE_NEVER      UINT32_MAX
#define BUCKET_LEASE_DEMANDED   UINT64_MAX

struct bucket_lease_request {
    /* A unit is a slot of the content or, if `object` is not zero, a block of that object. */
    struct replica_content_id content;
    struct replica_id object;
    uint32_t units[BUCKET_LEASE_UNITS_MAX];
    size_t units_n;
    uint32_t most; /* The tracker stops after so many grants. */
    /* A bit for the hash of each file that the asker wants of the block. A block is granted once several different files
     * were wanted within a short time. BUCKET_LEASE_DEMANDED grants it at once. */
    uint64_t interest;
    /* The asker takes over a lease of these stores, or of any other one, that is at least so old. */
    struct {
        struct replica_id store;
        uint32_t age_ms;
    } known[BUCKET_LEASE_STORES_MAX];
    size_t known_n;
    uint32_t age_ms;
};

enum bucket_lease_verdict {
    BUCKET_LEASE_GRANTED,
    BUCKET_LEASE_COLD,    /* There is too little interest in the block, or the lessee is not named. */
    BUCKET_LEASE_REFERRED /* Verdict BUCKET_LEASE_REFERRED + i refers to stores[i]. */
};

struct bucket_lease_answer {
    uint8_t verdicts[BUCKET_LEASE_UNITS_MAX]; /* for the first n units; at least one */
    size_t n;
    struct replica_id stores[BUCKET_LEASE_STORES_MAX];
    size_t stores_n;
    uint32_t pause_ms; /* A crowd is asking, so the asker should rely on its peers for so long. */
};

/* No function invokes a callback before it returns. */
struct swarm_bucket_ops {
    const struct gossip_running *(*running)(const struct gossip_bucket *bucket);
    /* Whether the volume has a bucket from which this node can read now. */
    bool (*is_readable)(struct gossip_bucket *bucket, const struct replica_id *volume);
    /* The volume's entry in the registry; NULL: there is none. */
    const struct gossip_volume *(*entry)(const struct gossip_bucket *bucket, const struct replica_id *volume);
    uint32_t (*requests_max)(const struct gossip_bucket *bucket);
    /* Looks an object up in the newest catalog. Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
    int (*find_object)(const struct gossip_bucket *bucket, const struct replica_id *volume,
                       const struct replica_id *id, struct replica_object *ret_object);
    /* Whether a version in the volume's map references the content. Errors: CORRUPT, IO, NOMEM. */
    int (*refers)(const struct gossip_bucket *bucket, const struct replica_id *volume,
                  const struct replica_content_id *content, bool *ret_refers);
    /* Brings the volume's catalog up to date. Errors: NOMEM. */
    int (*reload)(struct gossip_bucket *bucket, const struct replica_id *volume, uint32_t timeout_ms,
                  bucket_done_fn *done, void *context);
    /* The headers in bucket/read describe the others. */
    int (*locate)(struct gossip_bucket *bucket, struct bucket_locator *locator,
                  const struct replica_id *volume, const struct replica_content_id *content, uint32_t slot,
                  const struct bucket_avoided *avoided, struct replica_location *ret_location);
    void (*locate_forget)(struct bucket_locator *locator, const struct replica_content_id *content);
    void (*locate_close)(struct bucket_locator *locator);
    int (*read_new)(struct gossip_bucket *bucket, struct bucket_reader **ret_reader);
    void (*read_destroy)(struct bucket_reader **reader);
    int (*read_start)(struct bucket_reader *reader, struct bucket_download *download);
    int (*read_flush)(struct bucket_reader *reader);
    int (*read_report)(struct bucket_reader *reader, const struct replica_id *volume,
                       const struct replica_id *object, const struct replica_content_id *content, int code);
    int (*lease_ask)(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                     const struct bucket_lease_request *request, const struct replica_id *skipped,
                     uint32_t silence_ms, bucket_done_fn *done, void *context);
    void (*lease_read_answer)(const struct bucket_answer *answer, size_t n, uint32_t most,
                              struct bucket_lease_answer *ret_answer);
    bool (*origin_trusts)(const struct gossip_bucket *bucket, const struct replica_id *volume,
                          const struct gossip_principal *supplier);
    int (*origin_find)(const struct gossip_bucket *bucket, const struct replica_id *volume,
                       const struct replica_content_id *content, struct replica_origin_object *ret_object);
    bool (*donor_find)(const struct gossip_bucket *bucket, const struct replica_id *volume,
                       const struct replica_origin_object *object, struct replica_content_id *ret_donor);
    int (*origin_read)(struct gossip_bucket *bucket, const struct replica_origin_object *object,
                       struct bucket_download *download);
};

#endif
