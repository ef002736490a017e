/* Carries out the purges of attached volumes. Each volume with a pass that is due (replica/purge.h) has a job, which takes the
 * stages below in order. A restart, a further purge, an image or a late commit replaces the job by a new one.
 *
 *   LOAD ─▶ … ─▶ FINISH ─▶ WANTS_WIPE ◀─▶ WIPING ─▶ WIPED
 *                   └─── nothing was found ─────────▶┘
 *
 * Invariant: a restart never applies a delta over an erased version, and never finds a reference to an erased content. */
#ifndef GOSSIP_SRC_PEER_PURGE_H
#define GOSSIP_SRC_PEER_PURGE_H

#include "replica/purge_pass.h"
#include "replica/spare.h"
#include "retention/retention.h"

enum purge_stage {
    PURGE_LOAD,
    PURGE_DISCARD, /* It comes early, because the voters hold back this node's commits until it is done. */
    PURGE_SEARCH_LOG,
    PURGE_CHECKPOINT,
    PURGE_TRUNCATE,
    PURGE_MAP,
    PURGE_SYNC_MAP,
    PURGE_OLD_SPARE,
    PURGE_NEW_SPARE,
    PURGE_LAYERS,
    PURGE_VIEWS,
    PURGE_OWN_COMMITS,
    PURGE_PROPOSALS,
    PURGE_LATE_COPIES, /* After it, no commit that has missed the purge is in flight here. */
    PURGE_OFFERS,
    PURGE_LEASES,
    PURGE_LIST_FETCHES,
    PURGE_FETCHES,
    PURGE_SYNC_CONTENTS,
    PURGE_CONTENTS,
    PURGE_GARBAGE,
    PURGE_FINISH,
    PURGE_WANTS_WIPE,
    PURGE_WIPING,
    PURGE_WIPED,
    PURGE_STAGES_N
};

#define PURGE_RETRY_MS 50 /* of a stage that waits */

struct purge_job {
    struct replica_link link;
    struct replica_id volume;
    struct replica_purge_pass *pass;
    enum purge_stage stage;
    uint64_t batch;                     /* The stage begins when this batch is durable. */
    uint64_t retry_ms;                  /* Not 0: the stage was BUSY, and continues then. */
    uint64_t truncate_seq;              /* the last place that must leave the log */
    struct replica_id view;             /* Views up to this one are done. */
    struct replica_id proposal, writer; /* Not zero: the job waits until this proposal has gone. */
    struct replica_spare_writer spare;
    struct lease_key lease;             /* Leases before this one are done. */
    struct replica_content_id *fetches; /* at most GOSSIP_SWARM_FETCHES_MAX */
    size_t fetches_n, fetches_capacity;
    struct retention_pass contents;
    struct replica_content_id *garbage; /* unreferenced contents */
    size_t garbage_n, garbage_capacity;
    uint64_t garbage_ms; /* when they may be removed */
};

/* One call of a stage. It returns 0 (the stage is done), AGAIN, BUSY (it waits), or an error of the store. */
struct purge_step {
    struct gossip_retention *retention;
    struct purge_job *job;
    struct attached_volume *attached;
    struct gossip_update *update;
    uint64_t now_ms;
};

/* The work of a TIMER step. */
int retention_purge_continue(struct gossip_retention *retention, uint64_t now_ms,
                             struct gossip_update *update);
/* The volume has applied commits. */
void retention_purge_notify(const struct gossip_retention *retention, const struct replica_id *volume,
                            struct gossip_update *update);
void retention_purge_close(struct gossip_retention *retention);

/* gossip/purge.h describes these. */
enum gossip_purge_progress retention_purge_progress(const struct gossip_retention *retention,
                                                    const struct replica_id *volume);
/* Whether no view shows a file that the applied purges cover. */
bool retention_purge_has_hidden(const struct gossip_retention *retention, const struct replica_id *volume);
bool retention_purge_take_discarded(struct gossip_retention *retention);
bool retention_purge_begin_wipe(struct gossip_retention *retention);
bool retention_purge_wipes_path(const struct gossip_retention *retention, const struct replica_id *volume,
                                struct replica_path path);
void retention_purge_end_wipe(struct gossip_retention *retention, bool has_succeeded);

/* purge_contents.c */
/* Whether a request may fetch this content. A job that was planned before a purge may still ask for an erased version, so a
 * volume with purges admits only what is referenced or open. */
bool retention_purge_contents_admits(const struct gossip_retention *retention,
                                     const struct replica_id *volume,
                                     const struct replica_content_id *content);
int retention_purge_contents_forget_offers(const struct purge_step *step);
int retention_purge_contents_list_fetches(const struct purge_step *step);
int retention_purge_contents_await_fetches(const struct purge_step *step);
int retention_purge_contents(const struct purge_step *step);
int retention_purge_contents_collect(const struct purge_step *step);
/* Whether the last pass had to leave a content that nothing references any more. */
int retention_purge_contents_is_released(const struct gossip_retention *retention,
                                         const struct replica_volume *volume, bool *ret_is);

#endif
