/* The archiver's side of a check (gossip/bucket_check.h). A check goes through these stages:
 *
 *   WAITING    until this voter holds the commits that the caller has seen                    bucket_check.c
 *   LISTING    compares the objects in the bucket with those in the catalog                   bucket_inventory.c
 *   READING    reads the locations back, and turns good claims into verified locations        bucket_check_read.c
 *   RELOADING  makes sure that this node is still a voter, before it uploads anything         bucket_check.c
 *   FILES      finds the contents that sound objects do not cover, and uploads them again     bucket_check_files.c
 *   RETIRING   retires the bad objects, so that no later commit relies on them                bucket_check.c
 *   RECORDING  records the contents that could not be repaired as lost                        bucket_check.c
 *   METADATA   reads the newest recovery point back                                           bucket_point_verify.c
 *
 * Chunks cannot be judged while the ids of their content are bad. So READING, FILES and RETIRING run a second time for the contents
 * whose ids have been repaired. A check without repairs has only LISTING, FILES and METADATA.
 *
 * The archiver runs an *automatic* check after the collector has missed an object, a read has failed, or the backlog has lacked
 * data. That check reads only the *suspects*: the contents for which a reader has got wrong bytes. */
#ifndef GOSSIP_SRC_BUCKET_CHECK_H
#define GOSSIP_SRC_BUCKET_CHECK_H

#include "bucket/bucket.h"
#include "bucket/bucket_id_set.h"
#include "gossip/bucket_check.h"

/* GOSSIP_BUCKET_CHECK: packs the payload of the method. */
void bucket_check_pack_request(const struct gossip_bucket *bucket, const struct gossip_peer_request *request,
                               struct replica_buffer *out);
/* BUCKET_METHOD_CHECK: id, page, repairs, path, the caller's applied vector → a page. */
bucket_method_fn bucket_check_method;
/* BUCKET_METHOD_SUSPECT. The report is only a hint, which an automatic check examines. */
bucket_method_fn bucket_check_suspect_method;
extern const struct bucket_part bucket_check_part, bucket_losses_part;

/* Nodes whose caches may have what a running repair of the volume needs: first its caller, and then a random choice of the
 * nodes that have read the volume lately. Returns how many were written to ret_stores. */
size_t bucket_check_sources(struct gossip_bucket *bucket, const struct replica_id *volume,
                            struct replica_id *ret_stores, size_t max);

/* Between the files of a check */

#define CHECK_STEP_READS (GOSSIP_STEP_READS_MAX / 2)
#define CHECK_FINDINGS_BYTES                                                                                 \
    (BUCKET_PAYLOAD_MAX / 4) /* With more, a check pauses until they have been collected. */

enum check_stage {
    CHECK_WAITING,
    CHECK_LISTING,
    CHECK_READING,
    CHECK_RELOADING,
    CHECK_FILES,
    CHECK_RETIRING,
    CHECK_RECORDING,
    CHECK_METADATA,
    CHECK_ENDED
};

struct check {
    struct bucket_volume *volume;
    struct replica_id id;
    enum check_stage stage;
    size_t calls_n; /* The stage goes on when this is 0. The check is the context of its calls. */
    int code;       /* with which it has ended */
    char reason[BUCKET_REASON_MAX];
    char path[REPLICA_PATH_MAX + 1];
    struct replica_vector target;
    uint64_t began_ms;

    struct bucket_id_set bad_objects;
    struct bucket_id_set damaged;  /* the contents and the objects of the locations that had wrong bytes */
    struct bucket_id_set unjudged; /* contents of which some chunks could not be judged */
    struct bucket_id_set reread; /* those of them that have been repaired; the second run visits no others */
    bool is_second_run;
    struct bucket_id_set seen;      /* contents that the walk of this stage has visited */
    struct replica_buffer position; /* of that walk */
    size_t retired_slot;            /* in bad_objects */
    bool is_automatic;
    size_t suspects_n; /* It reads so many of the volume's first suspects. */
    bool has_called;   /* The stage has started its only call. */
    bool has_uploaded;
    struct replica_buffer lost; /* content ids, for RECORDING */
    struct check_reading *reading;
    struct check_repair *repair;

    struct gossip_bucket_check_page totals;
    struct replica_buffer findings; /* for the next page */
    uint64_t pages_n;
    struct replica_buffer last_page;
    bool has_caller; /* It waits for the next page. */
    struct bucket_caller caller;
    uint64_t asked_ms;
};

/* The functions of the stages do a bounded piece of work, and return AGAIN until the stage has ended. */
int bucket_check_read(struct gossip_bucket *bucket, struct check *check);
void bucket_check_read_close(struct gossip_bucket *bucket, struct check *check);
int bucket_check_files(struct gossip_bucket *bucket, struct check *check);
void bucket_check_files_close(struct gossip_bucket *bucket, struct check *check);

/* Continues the stage's walk by a few records. It visits each content once, as far as `seen` has space: those of all kept
 * versions, or those at and below a path that is not empty. Returns AGAIN until it has ended. */
int bucket_check_walk(struct gossip_bucket *bucket, struct check *check, const char *path,
                      replica_map_walk_fn visit, void *context);
/* Adds an id to one of the check's sets. A set that is full ends the check. Errors: NOMEM. */
int bucket_check_note(struct gossip_bucket *bucket, struct check *check, struct bucket_id_set *set,
                      const struct replica_id *id);
/* Ends the check in the next step. */
void bucket_check_fail(struct gossip_bucket *bucket, struct check *check, int code, const char *reason);
/* A callback for calls that have no result, and whose failure ends the check. */
bucket_done_fn bucket_check_on_done;

#endif
