/* The interface through which a writer uploads the data of its commits. bucket/bucket_interfaces.c implements it. */
#ifndef GOSSIP_SRC_QUORUM_BUCKET_H
#define GOSSIP_SRC_QUORUM_BUCKET_H

#include "gossip/control.h"
#include "replica/span.h"
#include "replica/volume.h"
#include "runtime/bucket_answer.h"

struct bucket_volume;

struct bucket_upload_progress {
    uint64_t bytes, total;
    bool is_moving; /* Data is being transferred, and a transfer that stalls ends with an error of its own. */
};

struct bucket_stage_status {
    bool is_done;
    struct bucket_upload_progress progress;
    /* When it is done: */
    struct replica_vector deps; /* covers the locations on which the commit relies */
    bool has_rest;              /* Some new data has to go to the voters. */
    bool has_insisted;          /* A repetition would upload nothing more. */
    int code;                   /* of the upload that failed */
    const char *reason;         /* with a code; borrowed until the stage ends */
    bool is_fatal; /* The voters would rely on a doubtful location instead of fetching the data. */
};

/* bucket/bucket.h, bucket/write/bucket_conflicts.h and bucket/write/bucket_stage.h describe the functions. */
struct quorum_bucket_ops {
    const struct gossip_running *(*running)(const struct gossip_bucket *bucket);
    struct bucket_volume *(*find)(struct gossip_bucket *bucket, const struct replica_id *id);
    void (*call_forget)(struct gossip_bucket *bucket, const void *context);
    int (*conflicts_ask)(struct gossip_bucket *bucket, const struct replica_id *volume,
                         const struct replica_id *voter, const struct replica_id *commit,
                         const struct replica_vector *concurrent, bucket_done_fn *done, void *context);
    int (*stage_add)(struct bucket_volume *volume, const struct replica_id *commit,
                     const struct replica_content_id *content, const struct replica_content_id *previous);
    int (*stage_start)(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_id *commit, const struct replica_id *origin);
    bool (*stage_status)(const struct bucket_volume *volume, const struct replica_id *commit,
                         struct bucket_stage_status *ret_status);
    enum replica_supply (*stage_supply)(const struct bucket_volume *volume, const struct replica_id *commit,
                                        const struct replica_content_id *content);
    void (*stage_end)(struct gossip_bucket *bucket, struct bucket_volume *volume,
                      const struct replica_id *commit);
    void (*stage_insist)(struct gossip_bucket *bucket, struct bucket_volume *volume);
    int (*stage_note_written)(struct bucket_volume *volume, const struct replica_content_id *content);
    void (*stage_take_back)(struct bucket_volume *volume, const struct replica_id *commit);
    int (*early_add)(struct gossip_bucket *bucket, const struct replica_id *id, uint64_t number,
                     const struct replica_span *span);                             /* bucket_early_add */
    int (*admit)(struct gossip_bucket *bucket, const struct gossip_volume *entry); /* bucket_idle_admit */
    void (*reseed)(struct gossip_bucket *bucket, struct bucket_volume *volume);    /* bucket_backlog_reseed */
    /* bucket/backlog/bucket_handover.h */
    int (*handover_start)(struct gossip_bucket *bucket, struct bucket_volume *volume);
    bool (*handover_is_running)(const struct bucket_volume *volume);
};

/* DELETED or READONLY, with a constant reason, if nothing may be added to the volume's bucket; otherwise 0. */
int quorum_bucket_refusal(const struct gossip_volume *entry, const char **ret_reason);

#endif
