/* The inside of a peer: its modules, and what it routes. */
#ifndef GOSSIP_SRC_PEER_H
#define GOSSIP_SRC_PEER_H

#include "gossip/group.h"
#include "gossip/peer.h"
#include "replica/rewind.h"
#include "retention/cache/cache.h"
#include "retention/reclaim.h"
#include "volume/quorum/quorum.h"
#include "volume/replication/attached_volume.h"
#include "volume/replication/replication.h"

#define EDITS_MAX 1024 /* edits of views under way; more are refused as BUSY */

struct peer_edit {
    uint64_t token; /* 0: its caller has gone */
    struct replica_id view;
    int (*edit)(void *context, struct replica_view *view, struct replica_kv_batch *log);
    void *context;
    bool durable;                          /* the answer waits for the sync */
    bool closing;                          /* no edit: the view is being closed */
    struct replica_rewind_release release; /* of a rescue that is being closed */
};

/* How far somebody has come who looks at all contents, a few in each step. */
struct peer_pass {
    struct replica_content_id after; /* the last one looked at */
    bool begun;
};

#define COLLECT_UNNAMED_MAX 4096 /* remembered from pass to pass; what is beyond waits for a later one */

/* Collection of contents that nothing names. */
struct peer_collect {
    struct peer_pass pass;
    uint64_t at_ms, ended_ms;                /* of the next look, of the last pass */
    uint64_t batch_ms;                       /* when the last batch began; 0 once its duration is known */
    unsigned hurried;                        /* passes that are still to come soon */
    struct replica_content_id *before, *now; /* found unnamed in the last pass, in this one */
    size_t before_n, before_capacity, now_n, now_capacity;
};

/* The stages of a search for last resorts: evict.c. */
enum peer_evict_stage {
    EVICT_STAGE_NONE,
    EVICT_STAGE_KEPT,
    EVICT_STAGE_PINNED,
    EVICT_STAGE_BUSY,
    EVICT_STAGE_FORCED
};

/* How much could be evicted at most. */
struct peer_survey {
    uint32_t next; /* the index of an entry of the policy; 0: no survey has begun */
    uint64_t bytes, used_ms;
};

/* Eviction of cached data. */
struct peer_evict {
    uint64_t limit; /* bytes of contents; 0: never evict */
    uint64_t size;  /* the limit without uncommitted data; 0: unknown */
    uint64_t at_ms; /* of the next batch in the background */
    uint64_t evictions, evicted_bytes;
    enum peer_evict_stage stage;
    uint32_t left;        /* entries that this stage has yet to try */
    bool is_exhausted;    /* The last call of retention_evict_for found nothing that it could evict now. */
    bool has_garbage;     /* The last search met a content that nothing references. */
    uint64_t searched_ms; /* when the stage PINNED last ended; 0: it is due */
    uint64_t unfinished;  /* bytes that a caller needs, and that timer steps go on looking for */
    uint64_t progress;
    struct peer_survey survey;
};

/* The eviction policy, and what keeps it up to date. */
struct peer_usage {
    struct cache cache;
    size_t volumes_n, seats_n; /* attached volumes, and how many of them this node votes for */
    size_t buckets_n;          /* of those seats, the ones whose volume has a bucket */
    bool are_seats_stale;
    bool is_scanning;
    struct peer_pass scan;
    uint64_t scan_ms, scanned_ms;        /* of its next step in the background, and of its last end */
    uint64_t untracked_bytes, overflows; /* as they were after the last scan */
    uint64_t save_ms, saved_promotions;
};

/* Letting go of all that this store need not hold, for an operator. */
struct peer_release {
    uint64_t token; /* 0: not asked for */
    bool dry_run;
    struct replica_id volume; /* only what it names; zero: all */
    struct peer_pass pass;
    struct gossip_released released;
};

/* What an operator wants kept, though it is only cached. */
struct peer_pin {
    struct replica_id volume;
    uint64_t token;                  /* of who holds it for a while; 0: it lasts */
    struct replica_path_set targets; /* where the symbolic links in path and below it lead */
    size_t size;
    char path[];
};
struct peer_pins {
    struct peer_pin **items; /* those that last come first */
    size_t n, lasting_n, capacity;
};

/* Erasing what a deleted volume has left. */
struct peer_forget {
    enum { FORGET_MAP, FORGET_SYNCING, FORGET_LOG } stage;
    struct replica_buffer position; /* in the map, then in the log */
    bool asked;                     /* SYNCING: the map is being synced */
    uint64_t at_ms;
};

/* What was kept last of where the control log's members are. */
struct peer_addresses {
    uint64_t changes; /* of membership, when last looked at */
    size_t n;
    struct replica_id stores[GOSSIP_CONTROL_MEMBERS_MAX];
};

/* purge.h */
struct peer_purges {
    struct purge_job *jobs; /* a list, with at most one for each attached volume */
    uint64_t copies_ms;     /* when the copies that had to stay are checked next */
    bool has_discarded;     /* gossip_purge_take_discarded */
    bool had_turn;          /* The last TIMER step was a job's. */
};

struct gossip_peer {
    struct gossip_principal principal;
    struct replica_id self;
    struct replica_kv *log, *map;
    struct replica_contents *contents;
    struct gossip_member *member;
    struct gossip_control *control;
    struct gossip_swarm *swarm;
    struct gossip_bucket *bucket;
    uint64_t batch, synced; /* of the running step */
    struct replica_views *views;
    struct attached_volume_table table;
    struct gossip_replication replication;
    struct gossip_quorum quorum;
    struct gossip_random random;
    struct peer_edit *edits;
    size_t edits_n, edits_capacity, edits_turn;
    uint64_t malformed;
    bool ended; /* its store has lost what it had synced, and has said so */
    int failed; /* the code with which the store failed; 0: it did not */
    struct peer_collect collect;
    struct peer_release release;
    struct peer_reclaim reclaim;
    struct peer_shown shown;
    struct peer_history history;
    struct peer_evict evict;
    struct peer_usage usage;
    struct peer_pins pins;
    struct peer_forget forget;
    struct peer_purges purges;
    struct peer_addresses addresses;
    struct peer_readiness *readiness; /* NULL: no check is running */
};

int peer_request(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update);
/* One call of one edit. */
int peer_request_edit_some(struct gossip_peer *peer, struct gossip_time time, struct gossip_update *update);

/* The store failed: ends all edits. From then on only peer_failed_takes says what goes on. */
void peer_failed_begin(struct gossip_peer *peer, int code, struct gossip_update *update);
/* Whether an event still concerns a peer whose store has failed; requests that do not are answered. */
bool peer_failed_takes(struct gossip_peer *peer, const struct gossip_peer_event *event,
                       struct gossip_update *update);

/* kept.c */

/* Whether anything needs the content: a version in the map, a view, a pin, a commit in flight or an offer of
 * that volume (NULL: of any). Costs four seeks. */
int retention_kept_refers(const struct gossip_peer *peer, const struct replica_id *volume,
                          const struct replica_content_id *content, bool *ret_refers);
/* Why content stays: CACHED means that it need not, as nothing here names it but the map, for volumes that
 * others vote for. KEPT_ALONE: likewise, but so many of these voters are away that this may be the only copy
 * within reach. What nothing names at all counts as in use: collection finds out. */
enum peer_kept { PEER_CACHED, PEER_KEPT_IN_USE, PEER_KEPT_BY_SEAT, PEER_KEPT_BY_PIN, PEER_KEPT_ALONE };
int retention_kept_why(struct gossip_peer *peer, const struct replica_content_id *content,
                       enum peer_kept *ret_kept);
/* Whether this node votes for the volume and keeps all its data, because it has no bucket. */
bool retention_kept_is_all_of(const struct gossip_peer *peer, const struct replica_id *volume);
/* Whether this node keeps the content as a voter of that volume, provided that the volume references it. */
int retention_kept_is_by_seat(const struct gossip_peer *peer, const struct replica_id *volume,
                              const struct replica_content_id *content, bool *ret_is);
/* Whether this voter knows that the volume's bucket has the content. */
int retention_kept_is_in_bucket(const struct gossip_peer *peer, const struct replica_id *volume,
                                const struct replica_content_id *content, bool *ret_is);
/* Whether the running step has added a reference to the content, which the functions above cannot see yet. */
bool retention_kept_is_pending(const struct gossip_update *update, const struct replica_content_id *content);
/* Whether all that names contents here can be asked; or all that does so for volumes that this store votes
 * for. */
bool retention_kept_is_known(const struct gossip_peer *peer);
bool retention_kept_is_known_of_seats(const struct gossip_peer *peer);
/* The next content of a pass. Errors: NOTFOUND: that was all. */
int retention_kept_next(const struct gossip_peer *peer, struct peer_pass *pass,
                        struct replica_content_id *ret_content);

/* collect.c */

/* Removes contents that nothing names any more, a few per step. */
int retention_collect(struct gossip_peer *peer, struct gossip_time time, struct gossip_update *update);
/* A writer was refused for want of space. What he had put before is named by nothing yet, and is collected
 * sooner than usual. */
void retention_collect_soon(struct gossip_peer *peer, struct gossip_update *update);
/* *ret_left: nothing names content, and nothing did in the last pass. */
int retention_collect_is_left(const struct gossip_peer *peer, const struct replica_content_id *content,
                              bool *ret_left);

/* evict.c */

/* Lets go of cached contents while there are too many bytes, a few per step. */
int retention_evict(struct gossip_peer *peer, struct gossip_time time, struct gossip_update *update);
/* Evicts about so many bytes, and returns 0 if anything was freed. Errors: BUSY (a later call may succeed, for example
 * after garbage was collected), NOSPACE, IO, NOMEM. */
int retention_evict_for(struct gossip_peer *peer, uint64_t bytes, bool is_prefetch,
                        struct gossip_update *update);
/* The same as make_space of gossip_swarm_directory. It evicts nothing if pins and seats leave too little for a large fetch. */
int retention_evict_for_fetch(struct gossip_peer *peer, uint64_t bytes, bool is_prefetch,
                              struct gossip_update *update);
/* Sets the size of the cache, which shrinks as others take space on the disk. */
void retention_evict_within(struct gossip_peer *peer, uint64_t limit_bytes);
/* Whether so many bytes cannot stay even in an otherwise empty cache. */
bool retention_evict_is_oversize(const struct gossip_peer *peer, uint64_t bytes);
/* A pin has ended, so data that was kept may be evictable now. */
void retention_evict_reconsider(struct gossip_peer *peer);

/* usage.c */

/* Errors: IO, NOMEM. */
int retention_usage_init(struct gossip_peer *peer, uint64_t limit, uint64_t seed);
/* Chunks have arrived from a peer. */
void retention_usage_arrive(struct gossip_peer *peer, const struct replica_content_id *content,
                            struct replica_range range);
/* event: of kind UPLOADED. */
void retention_usage_upload(struct gossip_peer *peer, const struct gossip_peer_event *event);
/* This node has written the content. */
void retention_usage_write(struct gossip_peer *peer, const struct replica_id *volume,
                           const struct replica_content_id *content);
/* The range is to be kept like reused data, whether it is stored yet or not. */
void retention_usage_warm(struct gossip_peer *peer, const struct replica_id *volume,
                          const struct replica_content_id *content, struct replica_range range);
/* Chunks of the range were evicted or removed. */
void retention_usage_forget(struct gossip_peer *peer, const struct replica_content_id *content,
                            struct replica_range range);
/* Whether untracked data has grown since the last scan. */
bool retention_usage_has_untracked(const struct gossip_peer *peer);
/* Starts the scan for untracked data from the beginning. */
void retention_usage_rescan(struct gossip_peer *peer);
/* Continues the scan by a few contents, if it is running or due. Errors: IO, NOMEM. */
int retention_usage_scan(struct gossip_peer *peer, struct gossip_update *update);
/* Saves which data is reused, if that has changed: now, or when it is due. The errors are those of the scan. */
void retention_usage_save(struct gossip_peer *peer, struct gossip_update *update);
int retention_usage_continue(struct gossip_peer *peer, uint64_t now_ms, struct gossip_update *update);

/* Whether another member of this node's cache group keeps the chunk, so that the copy here is evicted first. */
static inline bool peer_group_is_foreign(const struct gossip_peer *peer,
                                         const struct replica_content_id *content, uint32_t chunk)
{
    return gossip_group_is_foreign(peer->member, content, chunk);
}

/* release.c */
int retention_release_begin(struct gossip_peer *peer, const struct gossip_peer_request *request,
                            struct gossip_update *update);
int retention_release_some(struct gossip_peer *peer, struct gossip_update *update);

/* readiness.c: checks whether another voter may be stopped. */
int peer_readiness_begin(struct gossip_peer *peer, uint64_t token, uint64_t now_ms,
                         struct gossip_update *update);
void peer_readiness_continue(struct gossip_peer *peer, uint64_t now_ms, struct gossip_update *update);
/* Looks at a message that its module has accepted. */
void peer_readiness_receive(struct gossip_peer *peer, const struct gossip_peer_event *event,
                            struct gossip_update *update);
/* Ends the running check, if there is one, with that error. */
void peer_readiness_fail(struct gossip_peer *peer, int code, const char *reason,
                         struct gossip_update *update);

/* heal.c: a content was found damaged and removed. It is fetched again at once if a volume that this store
 * votes for names it. */
int retention_heal(struct gossip_peer *peer, const struct replica_content_id *content,
                   struct gossip_update *update);

/* takeover.c */
int peer_takeover(struct gossip_peer *peer, const struct gossip_peer_event *event,
                  struct gossip_update *update);

/* pins.c */
int retention_pins_load(struct gossip_peer *peer);
void retention_pins_close(struct gossip_peer *peer);
int retention_pins_add(struct gossip_peer *peer, const struct gossip_peer_request *request,
                       struct gossip_update *update);
int retention_pins_end(struct gossip_peer *peer, const struct gossip_peer_request *request,
                       struct gossip_update *update);
void retention_pins_cancel(struct gossip_peer *peer, uint64_t token);
/* The volume is gone for good. */
void retention_pins_forget(struct gossip_peer *peer, const struct replica_id *volume,
                           struct gossip_update *update);
/* Whether a pinned path leads to content now. */
int retention_pins_keep(const struct gossip_peer *peer, const struct replica_content_id *content,
                        bool *ret_pinned);

/* forget.c: erases volumes that were deleted for good, a few records per step. */
int retention_forget(struct gossip_peer *peer, struct gossip_time time, struct gossip_update *update);
void retention_forget_map_synced(struct gossip_peer *peer);

/* addresses.c: membership hears where an earlier life found others; this life keeps that up to date. */
int peer_addresses_recall(struct gossip_peer *peer);
void peer_addresses_keep(struct gossip_peer *peer, struct gossip_update *update);

#endif
