/* oracle: what must hold, whatever happens (docs/internals/simulation.md, "Oracles"). The world calls these functions;
 * they look at nodes, messages and answers from outside and never change anything that a node can see. The
 * first violation becomes the world's failure (world_fail). */
#ifndef SIM_SRC_ORACLE_ORACLE_H
#define SIM_SRC_ORACLE_ORACLE_H

#include "gossip/step.h"
#include "gossip/survey.h"
#include "replica/contents.h"
#include "replica/vector.h"

struct body;
struct oracle;
struct replica_volume;
struct request;
struct world_bucket;
struct world;
struct world_call;

/* What the oracles keep with a call: mostly, how things stood when it began. */
struct oracle_call {
    size_t acknowledged_before;
    uint64_t hlc_before;         /* the highest of an acknowledged commit */
    struct replica_vector floor; /* what a reload that begins now must show */
    struct replica_id in_flight; /* the view's commit when this call came, which is not its own; zero: none */
    bool is_queued;              /* It has waited behind another commit, and its own has not begun. */
    struct replica_id commit;    /* its own, once seen; of one in several parts the first … */
    struct replica_id part;      /* … and the newest */
    size_t calls_at_answer;      /* how many calls had begun when it was answered */
    uint64_t answered_ms;
    const struct world_call *waiting; /* of a plain commit: a rank that waited on its view when it began */
    struct replica_stamp claimed;     /* of a claim: the version or removal that it saw */
    bool superseded;                  /* of an edit: no later commit has to publish it */
    /* leftover.c */
    bool may_be_aside;   /* of an edit: it may be among leftovers */
    size_t calls_at_end; /* of an edit: how many calls had begun when its writer ended; 0: it has not */
    bool is_guarded;     /* of a commit: it is automatic, and its view is marked */
    uint64_t seen_hlc;   /* of such a commit: at least the newest stamp that the view's writer has seen */
};

struct oracle *oracle_new(size_t nodes);
void oracle_destroy(struct oracle **oracle);

/* A volume is watched from its creation on. Its index is for world_call.volume; SIZE_MAX: it is not watched. */
size_t oracle_watch(struct world *world, const struct replica_id *volume);
size_t oracle_index(const struct world *world, const struct replica_id *volume);

/* From now on the node surveys the volume's purges again and again, and each result is checked. */
void oracle_purge_watch(struct world *world, size_t node, const struct replica_id *volume);
void oracle_purge_surveyed(struct world *world, size_t node, const struct replica_id *volume,
                           const struct gossip_survey_result *result);
void oracle_purge_passed_barrier(struct world *world, size_t node);
/* A purge has found nothing more. first: the commit of its first round. */
void oracle_purge_completed(struct world *world, size_t node, const struct replica_id *volume,
                            const struct world_call *first);
void oracle_after_step(struct world *world, size_t node);
/* A message leaves its node: what was marked durable is. */
void oracle_sent(struct world *world, size_t node, const struct gossip_send *send, const uint8_t *bytes);
/* Somebody there reads all bytes of a content. */
void oracle_read(struct world *world, size_t node, const struct replica_content_id *content,
                 const uint8_t *bytes, size_t n);
void oracle_read_range(struct world *world, size_t node, const struct replica_content_id *content,
                       uint64_t offset, const uint8_t *bytes, size_t n);
void oracle_call_started(struct world *world, struct world_call *call);
void oracle_call_answered(struct world *world, struct world_call *call);
void oracle_node_loaded(struct world *world, size_t node); /* before its first step */
enum oracle_loss {
    ORACLE_LOST_NOTHING,
    ORACLE_LOST_UNSYNCED, /* a power loss */
    ORACLE_LOST_ANYTHING, /* The disk has failed, or was replaced. */
};
void oracle_node_stopped(struct world *world, size_t node, enum oracle_loss loss);

/* Drafts */

struct replica_blob;
struct replica_lost_write;
void oracle_drafts_settled(struct world *world, size_t node, uint64_t draft, const struct replica_blob *blob);
void oracle_drafts_reported(struct world *world, size_t node, const struct replica_lost_write *lost);
void oracle_drafts_recovered(struct world *world, size_t node);

/* Buckets */

struct oracle_bucket *oracle_bucket_new(void);
void oracle_bucket_destroy(struct oracle_bucket **oracle);
/* After a PUT or COPY has stored an object, and after a DELETE has removed one. */
void oracle_bucket_request_written(struct world_bucket *bucket, const struct request *request,
                                   const struct body *body);
void oracle_bucket_request_deleted(struct world_bucket *bucket, const char *path, size_t address_size);
/* A LIST has found no object in its directory. */
void oracle_bucket_erase_found_empty(struct world_bucket *bucket, const struct request *request);
/* Whether a content is exempt from the promises, because a liar has uploaded it or a test has changed the bucket.
 * That counts as an excuse, so ask last. */
bool oracle_bucket_is_exempt(const struct world_bucket *bucket, const struct replica_content_id *content);
/* `recovered` has a state that the volume had in the world `origin`, with all that a FLUSH has confirmed there. */
void oracle_bucket_point_compare(struct world *origin, const struct replica_id *volume,
                                 const struct replica_volume *recovered);
/* All faults are over: runs until each volume's bucket has caught up, and, if it `shrinks`, has little garbage. False: see
 * world_failure. */
bool oracle_bucket_end(struct world *world, bool shrinks);

#endif
