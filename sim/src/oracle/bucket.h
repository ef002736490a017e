/* The oracles of volumes that have a bucket (docs/internals/simulation.md, "Buckets").
 *
 *   bucket.c          committed data is in the bucket or on a majority, and voters drop bytes only under verified locations
 *   bucket_request.c  what PUT, COPY and DELETE may do
 *   bucket_point.c    a recovery point is a state that the volume had, with all its data
 *   bucket_import.c   recovers a point outside of any node
 *   bucket_erase.c    an erasure ends, and leaves nothing
 *   bucket_end.c      after the faults, the lag falls to zero and the garbage goes */
#ifndef SIM_SRC_ORACLE_BUCKET_H
#define SIM_SRC_ORACLE_BUCKET_H

#include "oracle/promises.h"
#include "replica/transaction.h"

#include "bucket/format/bucket_record.h"
#include "replica/catalog.h"

/* A recovery point, imported into a volume of its own. */
struct imported {
    char path[WORLD_BUCKET_PATH_SIZE]; /* "": none */
    struct bucket_point point;
    struct replica_kv *log, *map;
    struct replica_transaction transaction; /* of the log, during the import */
    struct replica_disk *files;
    struct replica_contents *contents;
    struct replica_volume *volume;
};

/* What the oracles keep with a bucket, across its worlds. */
struct oracle_bucket {
    struct hash_table bodies;       /* hash of a path → hash of its first body */
    struct hash_table announced;    /* object id → 1 */
    struct hash_table history_gaps; /* contents of old versions that a point was allowed to lack */
    struct hash_table lied;         /* content id → 1: a liar has uploaded it */
    struct hash_table uploads; /* hash of a node, an address and a body → the time of its last upload */
    struct hash_table doomed;  /* hash of a path → the time of its object, which an erasure has to delete */
    struct hash_table scans;   /* hash of a directory → when an erasure last found it empty */
    struct hash_table void_points; /* hashes of the paths of points that arrived after an erasure's mark */
    uint64_t unique_ms;     /* No node may repeat an upload within this time; 0 in a run with faults. */
    struct imported newest; /* the one that was imported last */
};

/* A watched volume in one of a bucket's worlds. */
struct place {
    struct world *world; /* NULL: there is none */
    size_t volume;
};

static inline struct volume_watched *place_watched(struct place place)
{
    return &place.world->oracle->volumes[place.volume];
}

/* bucket.c */

/* The file data that an op references, or NULL. */
const struct replica_content_id *oracle_bucket_content_of(const struct replica_op *op);
/* Whether the replica's locations in existing, truthful objects cover the content. */
bool oracle_bucket_is_located(const struct world_bucket *bucket, const char *address,
                              const struct replica_volume *replica, const struct replica_content_id *content);
/* Whether the content is in the bucket, or as many voters may have it as make a majority. */
bool oracle_bucket_is_safe(struct place place, const struct replica_content_id *content);
/* Whether it is a file of the newest state, or the running voters are a majority and all keep a version of it. */
bool oracle_bucket_is_retained(struct place place, const struct replica_content_id *content);

/* bucket_request.c */

/* Fails all worlds of the bucket. */
void oracle_bucket_request_fail(struct world_bucket *bucket, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* bucket_point.c */

/* The point with the highest epoch and stamp, or NULL. */
const struct object *oracle_bucket_point_newest(const struct world_bucket *bucket, const char *address,
                                                struct bucket_key *ret_key);
/* The newest point can be recovered with all its data. `when` ends the text of a failure. */
void oracle_bucket_point_check_data(struct world_bucket *bucket, const char *address, const char *when);
/* A point has been written. If it is the newest, it is a state that its volume had. */
void oracle_bucket_point_written(struct world_bucket *bucket, const char *address, const char *path);

/* bucket_erase.c */

/* entry: the volume in the registry of some node. */
void oracle_bucket_erase_look(struct place place, const struct gossip_volume *entry);
/* A point has just been written. Returns whether an erasure makes it void for good. */
bool oracle_bucket_erase_voids(struct world_bucket *bucket, const char *address,
                               const struct request *request, const struct bucket_key *point);
bool oracle_bucket_erase_is_void(const struct world_bucket *bucket, const char *path);
/* Once all faults are over. */
void oracle_bucket_erase_end(struct place place);

/* bucket_import.c */

/* Replaces `imported`, unless it is that point already. Returns NULL, or why it failed. */
const char *oracle_bucket_import(struct world_bucket *bucket, const char *address,
                                 const struct object *object, struct imported *imported);
void oracle_bucket_import_close(struct imported *imported);

#endif
