/* Staging: the part of a commit that gets its new data into the bucket, before the voters are asked to prepare it.
 *
 * A *stage* is given the contents of a commit, or of offers. It uploads those that are new, unless they are so few that
 * the voters take them faster. Whatever it does not upload goes to the voters, as in a volume without a bucket. The result
 * is a supply for each content (replica/delta.h).
 *
 *   bucket_stage.c          the stages and their phases
 *   bucket_stage_written.c  which contents this node has written
 *   bucket_stage_match.c    which objects have that data already
 *   bucket_stage_scan.c     which contents are uploaded
 *   bucket_stage_plan.c     which slots of a content are uploaded, and which are in the bucket already
 *   bucket_stage_upload.c   the upload, and what happens after a failure
 *   bucket_stage_offer.c    uploads before the commit
 *   bucket_stage_keep.c     what protects the objects until the commit
 *
 * The module quorum polls its stages, which it identifies by the commit's id. */
#ifndef GOSSIP_SRC_BUCKET_STAGE_H
#define GOSSIP_SRC_BUCKET_STAGE_H

#include "bucket/write/bucket_upload.h"

/* Adds a content to a commit's stage, and creates the stage if necessary. previous: the content that it replaces, or
 * NULL. Errors: NOMEM. */
int bucket_stage_add(struct bucket_volume *volume, const struct replica_id *commit,
                     const struct replica_content_id *content, const struct replica_content_id *previous);
/* All contents, if any, have been added. origin: the volume that they are copied from, or zero.
 * Errors: NOMEM. */
int bucket_stage_start(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_id *commit, const struct replica_id *origin);

/* False: the commit has no stage. */
bool bucket_stage_status(const struct bucket_volume *volume, const struct replica_id *commit,
                         struct bucket_stage_status *ret_status);
/* Of a content of a stage that is done. */
enum replica_supply bucket_stage_supply(const struct bucket_volume *volume, const struct replica_id *commit,
                                        const struct replica_content_id *content);
/* Frees the commit's stage, if it has one, and cancels its upload. */
void bucket_stage_end(struct gossip_bucket *bucket, struct bucket_volume *volume,
                      const struct replica_id *commit);

/* The voters have no space. The stages that start in the next seconds first catch up with the catalog, and then upload all
 * that it does not cover, however small it is, and even if the bucket has just failed. */
void bucket_stage_insist(struct gossip_bucket *bucket, struct bucket_volume *volume);

/* A program on this node has written the content, as opposed to renaming or copying it. Errors: NOMEM. */
int bucket_stage_written_note(struct bucket_volume *volume, const struct replica_content_id *content);
/* The same, and the content travels to the voters as small differences, so they upload it after the commit. Errors: NOMEM. */
int bucket_stage_written_note_base(struct bucket_volume *volume, const struct replica_content_id *content);
/* The same, and a commit will reference these contents soon, so that their upload may begin. previous: the content that they replace; length 0: none. Errors: NOMEM. */
int bucket_stage_offer(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_content_id *contents, size_t n,
                       const struct replica_content_id *previous);
/* The voters may not have taken the contents that the commit has left to them, so those are new again. */
void bucket_stage_written_take_back(struct bucket_volume *volume, const struct replica_id *commit);

extern const struct bucket_part bucket_stage_part;

/* bucket_stage_plan.c */

struct location_list {
    struct replica_location *items;
    size_t n, capacity;
};

/* The planning of one content, which may take several steps. Zero it at first. */
struct stage_planner {
    /* The caller may set these three before it begins. */
    bool ignores_own;    /* The locations that the content has do not count. */
    bool ignores_claims; /* All locations that result are verified. */
    bool is_prefix;      /* The source is known to extend the content. */
    const struct bucket_volume *volume;
    struct replica_content_id content;
    struct replica_content_id source; /* whose locations may be reused; length 0: none */
    bool is_copy;                     /* The source is the same content in another volume. */
    struct location_list own, reusable;
    uint32_t slot;        /* the next one to be planned */
    bool lacks_unchanged; /* A chunk that the source shares has no location. */
    struct replica_buffer ids, source_ids;
};

/* Whether this node may rely on the location instead of uploading its own copy. context: the id of this store. */
replica_catalog_filter_fn bucket_stage_plan_is_trusted;
/* origin: NULL, or the replica from which the content is copied. Errors: CORRUPT, IO, NOMEM. */
int bucket_stage_plan_begin(struct gossip_bucket *bucket, struct stage_planner *planner,
                            const struct bucket_volume *volume, struct replica_volume *origin,
                            const struct replica_content_id *content,
                            const struct replica_content_id *previous);
/* Adds the content's slots to the plan. Errors: AGAIN, ABSENT (fetch chunk *ret_chunk of the source, or give the source up,
 * and call again), NOMEM. */
int bucket_stage_plan_continue(struct gossip_bucket *bucket, struct stage_planner *planner,
                               struct bucket_plan *plan, uint32_t *ret_chunk);
void bucket_stage_plan_close(struct stage_planner *planner);

#endif
