/* What the files of staging share. bucket_stage.h lists them. */
#ifndef GOSSIP_SRC_BUCKET_STAGE_INSIDE_H
#define GOSSIP_SRC_BUCKET_STAGE_INSIDE_H

#include "bucket/write/bucket_confirm.h"
#include "bucket/write/bucket_stage.h"
#include "replica/closure.h"
#include "replica/table.h"

enum stage_phase {
    ADDING,
    CATCHING_UP,
    MATCHING,
    CONFIRMING,
    SCANNING,
    PLANNING,
    FETCHING_IDS,
    UPLOADING,
    WAITING,
    DONE
};

/* What is known about the objects that already have an item's data. */
enum item_check {
    CHECK_NONE,   /* It had no locations when it was matched. Any that it has now are unchecked. */
    CHECK_OPEN,   /* It has locations, and no voter has found their objects since it was written. */
    CHECK_PASSED, /* A voter has found them, or they need no check because the item brings no new data. */
};

/* Why an item stays in its stage. */
enum item_need {
    NEED_NONE,
    NEED_REWRITTEN, /* The volume has it, but only on the voters. */
    NEED_MISSING,   /* The bucket lacks it. */
    NEED_DOUBTFUL,  /* The catalog has it only by another node's claim, in unconfirmed objects, or as lost. */
};

struct item {
    struct replica_slot node; /* in `uploading`, if it has an owner */
    struct stage *owner;
    struct replica_content_id content, previous;
    enum item_check check;
    enum item_need need; /* according to the last scan */
    bool is_deferred;    /* Another stage of this node has been uploading it. */
    bool is_difference;  /* It is left to the voters. */
    bool is_planned;     /* It is no longer this stage's concern once the upload has succeeded. */
};

struct stage {
    struct replica_link link;
    struct bucket_volume *volume;
    struct replica_id commit; /* zero: offers */
    struct replica_id origin;
    enum stage_phase phase;
    struct item *items; /* They do not move while any of them has an owner. */
    size_t n, capacity;
    size_t at, kept;                    /* the next item; SCANNING: how many stay */
    uint64_t new_bytes;                 /* of the items that stay, or of the offers so far */
    bool has_doubtful, has_unconfirmed; /* among the items that stay */
    struct replica_set supplies;        /* of a commit's contents, as struct replica_closure_item */
    bool is_ahead;     /* The deps include an upload, and so perhaps claims that this node has not applied. */
    bool has_losses;   /* The catalog has lost contents. */
    bool has_deferred; /* Another stage is uploading one of them. */
    uint64_t releases; /* of the volume, when the scan began */
    uint64_t check_at_ms;
    uint64_t began_ms; /* wall time of its first upload, or of that of its offers; 0: none */
    struct bucket_confirm confirm;
    struct stage_planner planner;
    uint32_t fetched_chunks;            /* The ids of the source's chunks below this one have been fetched. */
    size_t spans_before, reused_before; /* the plan's lengths before the planner's content */
    struct bucket_plan plan;
    struct bucket_stage_status status;
    char *reason;
};

struct written {
    struct replica_slot node; /* Its hash stands for the content. */
    struct written *newer;
    uint64_t uploaded_in; /* the generation in which this node has uploaded it; 0: none */
    bool has_base;
    bool inherits_claims; /* Its last upload has inherited the claims of other nodes. */
    /* Since it was last written: */
    bool is_confirmed;         /* It was uploaded, or a voter has found its objects. */
    struct replica_id sent_by; /* the commit that has left it to the voters; zero: none */
};

struct bucket_stages {
    struct replica_list all;
    struct replica_table uploading; /* items */
    uint64_t releases;              /* how often items have left that table */
    struct replica_table written;
    struct written *oldest, *newest;
    /* The uploads of the current generation, whose locations this node may not have applied yet. */
    struct replica_vector unapplied;
    uint64_t generation;
    /* Wall time: when the oldest upload began whose offers no commit has taken; 0: none. */
    uint64_t offered_ms;
    uint64_t last_offered_ms; /* when the newest such upload began */
    uint64_t pause_ms, paused_until_ms, insist_until_ms, keep_at_ms, full_until_ms;
};

static inline uint64_t stage_hash_content(const struct replica_content_id *content)
{
    return replica_u64_decode(content->root);
}

static inline bool stage_is_offer(const struct stage *stage)
{
    return replica_id_is_zero(&stage->commit);
}

/* bucket_stage.c */
void bucket_stage_enter(struct stage *stage, enum stage_phase next);
/* NULL: there is no memory. */
struct bucket_stages *bucket_stage_open_all(struct bucket_volume *volume);
/* A zero id finds the stage that collects offers. */
struct stage *bucket_stage_find(const struct bucket_volume *volume, const struct replica_id *commit);
/* The replica from which the stage copies, or NULL unless that volume has a bucket. */
struct replica_volume *bucket_stage_find_origin(const struct gossip_bucket *bucket,
                                                const struct stage *stage);

/* Errors: NOMEM. */
int bucket_stage_set_supply(struct stage *stage, const struct replica_content_id *content,
                            enum replica_supply supply);

/* bucket_stage_written.c */
struct written *bucket_stage_written_find(const struct bucket_stages *stages,
                                          const struct replica_content_id *content);
void bucket_stage_written_close(struct bucket_stages *stages);

/* The functions below that return an int fail with CORRUPT, IO or NOMEM. */

/* bucket_stage_match.c */
void bucket_stage_match_begin(struct gossip_bucket *bucket, struct stage *stage);
int bucket_stage_match_continue(struct gossip_bucket *bucket, struct stage *stage);

/* bucket_stage_scan.c */
void bucket_stage_scan_begin(struct gossip_bucket *bucket, struct stage *stage);
int bucket_stage_scan_continue(struct gossip_bucket *bucket, struct stage *stage);

/* bucket_stage_upload.c */
/* The supply of a content that this node has uploaded. */
enum replica_supply bucket_stage_upload_supply(bool inherits_claims);
/* Continues PLANNING, and then starts the upload. */
int bucket_stage_upload_plan(struct gossip_bucket *bucket, struct stage *stage);
/* The stage that is uploading the content, or NULL. */
struct stage *bucket_stage_upload_find_owner(const struct bucket_stages *stages,
                                             const struct replica_content_id *content);
/* Lets other stages upload this one's items, and drops the planned ones if they are uploaded. */
void bucket_stage_upload_release(struct gossip_bucket *bucket, struct stage *stage, bool is_uploaded);

/* bucket_stage_offer.c: returns 1 if a stage of offers is of no further use. running: the earlier stages of offers. */
int bucket_stage_offer_tend(struct gossip_bucket *bucket, struct stage *stage, size_t running);

/* bucket_stage_keep.c */
int bucket_stage_keep_objects(struct gossip_bucket *bucket, struct bucket_volume *volume);

#endif
