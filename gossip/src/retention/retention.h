/* The module retention decides which contents and volumes this store keeps, and deletes the others. */
#ifndef GOSSIP_SRC_RETENTION_H
#define GOSSIP_SRC_RETENTION_H

#include "gossip/request.h"
#include "gossip/retention.h"
#include "gossip/swarm.h"
#include "replica/list.h"
#include "replica/need.h"
#include "retention/cache/cache.h"
#include "retention/leased.h"
#include "retention/mounted.h"
#include "retention/orders.h"
#include "retention/reclaim.h"
#include "runtime/running.h"
#include "volume/quorum/quorum.h"

/* How far somebody has come who looks at all contents, a few in each step. */
struct retention_pass {
    struct replica_content_id after; /* the last one looked at */
    bool begun;
};

#define COLLECT_UNNAMED_MAX 4096 /* remembered from pass to pass; what is beyond waits for a later one */

/* Collection of contents that nothing names. */
struct retention_collect {
    struct retention_pass pass;
    uint64_t at_ms, ended_ms;                /* of the next look, of the last pass */
    uint64_t batch_ms;                       /* when the last batch began; 0 once its duration is known */
    unsigned hurried;                        /* passes that are still to come soon */
    struct replica_content_id *before, *now; /* found unnamed in the last pass, in this one */
    size_t before_n, before_capacity, now_n, now_capacity;
};

/* The sweep of need records. */
struct retention_needs {
    struct replica_buffer position; /* empty between passes */
    uint64_t at_ms;
};

/* The stages of a search for last resorts: evict.c. */
enum retention_evict_stage {
    EVICT_STAGE_NONE,
    EVICT_STAGE_KEPT,
    EVICT_STAGE_PINNED,
    EVICT_STAGE_BUSY,
    EVICT_STAGE_POOL,
    EVICT_STAGE_FORCED
};

/* What space is needed for. Each may take whatever the later ones may. */
enum retention_evict_purpose {
    EVICT_FOR_DEMAND, /* a write or a read */
    EVICT_FOR_LIMIT,
    EVICT_FOR_POOL,
    EVICT_FOR_PREFETCH,
    EVICT_PURPOSES
};

/* How much could be evicted at most. */
struct retention_survey {
    uint32_t next; /* the index of an entry of the policy; 0: no survey has begun */
    uint64_t bytes, used_ms;
};

/* What callers have asked to be evicted after the running step, and how the last such order has failed. */
struct retention_evict_order {
    uint64_t bytes; /* 0: none */
    int refusal;    /* 0: none */
    bool is_exhausted;
    uint64_t until_ms;
    bool is_told; /* A caller has got the refusal, which therefore ends with this step. */
};

/* Eviction of cached data. */
struct retention_evict {
    uint64_t limit; /* bytes of contents; 0: never evict */
    uint64_t size;  /* the limit without uncommitted data; 0: unknown */
    uint64_t at_ms; /* of the next batch in the background */
    uint64_t evictions, evicted_bytes;
    enum retention_evict_stage stage;
    uint32_t left;        /* entries that this stage has yet to try */
    bool is_exhausted;    /* The last call of retention_evict_for found nothing that it could evict now. */
    bool has_garbage;     /* The last search met a content that nothing references. */
    uint64_t searched_ms; /* when the stage PINNED last ended; 0: it is due */
    uint64_t unfinished;  /* bytes that a caller needs, and that timer steps go on looking for */
    uint64_t progress, pool_yields; /* as in struct gossip_cache_status */
    struct retention_survey survey;
    struct retention_evict_order orders[EVICT_PURPOSES];
};

/* quota.c */
struct retention_quota {
    uint64_t bytes;     /* 0: none */
    uint64_t at_ms;     /* of the next batch */
    uint64_t review_ms; /* of the next scan */
};

/* The eviction policy, and what keeps it up to date. */
struct retention_usage {
    struct cache cache;
    size_t volumes_n, seats_n; /* attached volumes, and how many of them this node votes for */
    size_t buckets_n;          /* of those seats, the ones whose volume has a bucket */
    bool are_seats_stale;
    bool is_scanning;
    struct retention_pass scan;
    uint64_t scan_ms, scanned_ms;        /* of its next step in the background, and of its last end */
    uint64_t untracked_bytes, overflows; /* as they were after the last scan */
    uint64_t save_ms, saved_promotions;
};

/* Letting go of all that this store need not hold, for an operator. */
struct retention_release {
    uint64_t token; /* 0: not asked for */
    bool dry_run, has_seen_buffer;
    struct replica_id volume; /* only what it names; zero: all */
    struct retention_pass pass;
    struct gossip_released released;
    uint64_t applied;             /* commits and parts of images, while it waits for them */
    struct gossip_released named; /* of a request that names its contents, which takes one step */
};

enum retention_pin_kind {
    PIN_OWN = 1 << 0,  /* It was made on this node, which stores it. */
    PIN_POOL = 1 << 1, /* The registry has it. */
    PIN_HELD = 1 << 2, /* It ends with a request. */
    PIN_ANY = PIN_OWN | PIN_POOL | PIN_HELD,
};

/* What an operator wants kept, though it is only cached. */
struct retention_pin {
    enum retention_pin_kind kind;
    struct replica_id volume;
    uint64_t token;                  /* of who holds it for a while; 0: it lasts */
    struct replica_path_set targets; /* where the symbolic links in path and below it lead */
    size_t size;
    char path[];
};
struct retention_pins {
    struct retention_pin **items; /* those that last come first */
    size_t n, lasting_n, capacity;
    size_t pool_n; /* of those that last */
};

/* Erasing what a deleted volume has left. */
struct retention_forget {
    enum { FORGET_MAP, FORGET_SYNCING, FORGET_LOG } stage;
    struct replica_buffer position; /* in the map, then in the log */
    bool asked;                     /* SYNCING: the map is being synced */
    uint64_t at_ms;
};

/* purge.h */
struct retention_purges {
    struct replica_list jobs; /* at most one for each attached volume */
    uint64_t copies_ms;       /* when the copies that had to stay are checked next */
    bool has_discarded;       /* gossip_purge_take_discarded */
    bool had_turn;            /* The last TIMER step was a job's. */
};

struct gossip_retention {
    /* The owner sets these before retention_open. All pointers are borrowed. */
    struct replica_id self;
    bool is_standalone; /* It began alone and without a key (GOSSIP_BEGIN_ALONE). */
    const struct gossip_running *running;
    struct replica_kv *log, *map;
    struct replica_contents *contents;
    struct gossip_member *member;
    struct gossip_control *control;
    struct gossip_rpc *rpc;
    struct gossip_swarm *swarm;
    struct attached_volume_table *table;
    struct gossip_replication *replication;
    struct gossip_quorum *quorum;
    struct replica_views *views;
    struct gossip_random *random;
    struct gossip_bucket *bucket;
    /* The store is full. Returns whether uploads to a bucket are expected to make data evictable. */
    bool (*hurry_uploads)(struct gossip_bucket *bucket);

    struct retention_orders orders;
    struct retention_needs needs;
    struct retention_collect collect;
    struct retention_release release;
    struct retention_reclaim reclaim;
    struct retention_shown shown;
    struct retention_history history;
    struct gossip_open_files opened;
    struct retention_mounted mounted;
    struct retention_leased leased;
    struct retention_evict evict;
    struct retention_quota quota;
    struct retention_usage usage;
    struct retention_pins pins;
    struct retention_forget forget;
    struct retention_purges purges;
};

/* retention.c */

/* Loads the pins and the state of the eviction policy. limit: bytes of contents; 0: none. Errors: CORRUPT, IO, NOMEM. */
int retention_open(struct gossip_retention *retention, uint64_t limit, uint64_t seed);
void retention_close(struct gossip_retention *retention);
/* The work of a TIMER step, except for purges. */
int retention_tick(struct gossip_retention *retention, struct gossip_time time, struct gossip_update *update);
/* Forgets what is left of the previous step. */
void retention_begin_step(struct gossip_retention *retention, uint64_t now_ms);
void retention_check_invariants(const struct gossip_retention *retention);

/* kept.c */

/* NULL unless the volume is attached and has a bucket. */
const struct attached_volume *retention_kept_with_bucket(const struct gossip_retention *retention,
                                                         const struct replica_id *volume);
/* Whether this node votes for the volume and keeps all its data, because it has no bucket. */
bool retention_kept_is_all_of(const struct gossip_retention *retention, const struct replica_id *volume);
/* Whether this node keeps the content as a voter of that volume, provided that the volume references it. */
int retention_kept_is_by_seat(const struct gossip_retention *retention, const struct replica_id *volume,
                              const struct replica_content_id *content, bool *ret_is);
/* Whether this voter knows that the volume's bucket has the content. */
int retention_kept_is_in_bucket(const struct gossip_retention *retention, const struct replica_id *volume,
                                const struct replica_content_id *content, bool *ret_is);
/* Whether all that names contents here can be asked; or all that does so for volumes that this store votes
 * for. */
bool retention_kept_is_known(const struct gossip_retention *retention);
bool retention_kept_is_known_of_seats(const struct gossip_retention *retention);
/* The next content of a pass. Errors: NOTFOUND: that was all. */
int retention_kept_next(const struct gossip_retention *retention, struct retention_pass *pass,
                        struct replica_content_id *ret_content);
/* As gossip_peer_is_held_elsewhere. */
bool retention_kept_is_held_elsewhere(const struct gossip_retention *retention,
                                      const struct replica_id *volume);
/* As gossip_peer_is_diverged. */
bool retention_kept_is_diverged(const struct gossip_retention *retention, const struct replica_id *volume);

/* needs.c */

/* Finds a need record of that volume (NULL: of any) that counts. Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
int retention_needs_find(const struct gossip_retention *retention, const struct replica_id *volume,
                         const struct replica_content_id *content, struct replica_need *ret_need,
                         struct replica_need_owner *ret_owner);
/* Removes a bounded number of the records that do not count, if that is due. */
int retention_needs_sweep(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update);

/* collect.c */

/* Removes contents that nothing names any more, a few per step. */
int retention_collect(struct gossip_retention *retention, struct gossip_time time,
                      struct gossip_update *update);
/* A writer was refused for want of space. What he had put before is named by nothing yet, and is collected
 * sooner than usual. */
void retention_collect_soon(struct gossip_retention *retention, struct gossip_update *update);
/* Whether nothing referenced the content in the last pass. */
bool retention_collect_was_unnamed(const struct retention_collect *collect,
                                   const struct replica_content_id *content);

/* evict.c */

/* Lets go of cached contents while there are too many bytes, a few per step. */
void retention_evict(struct gossip_retention *retention, struct gossip_time time,
                     struct gossip_update *update);
/* Within an order, evicts about so many bytes and returns 0 if anything was freed. Within a step, orders that and returns
 * AGAIN: a TIMER step follows at once, in which the caller finds the space, or gets the error by calling again. Errors: BUSY
 * (a later call may succeed, for example after garbage was collected), NOSPACE, IO, NOMEM. */
int retention_evict_for(struct gossip_retention *retention, uint64_t bytes,
                        enum retention_evict_purpose purpose, struct gossip_update *update);
/* The same as make_space of gossip_swarm_directory. It evicts nothing if pins and seats leave too little for a large fetch. */
int retention_evict_for_fetch(struct gossip_retention *retention, uint64_t bytes,
                              enum retention_evict_purpose purpose, struct gossip_update *update);
/* Sets the size of the cache, which shrinks as others take space on the disk. */
void retention_evict_within(struct gossip_retention *retention, uint64_t limit_bytes);
/* For an order: continues the policy's scan, and evicts about that many bytes in its order. bytes may be 0. */
int retention_evict_excess(struct gossip_retention *retention, uint64_t bytes, struct gossip_update *update);
/* Whether so many bytes cannot stay even in an otherwise empty cache. */
bool retention_evict_is_oversize(const struct gossip_retention *retention, uint64_t bytes);
/* A pin has ended, so data that was kept may be evictable now. */
void retention_evict_reconsider(struct gossip_retention *retention);

/* quota.c */
void retention_quota_continue(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update);
/* Data has arrived. */
void retention_quota_note_growth(const struct gossip_retention *retention, struct gossip_update *update);

/* usage.c */

/* Errors: IO, NOMEM. */
int retention_usage_init(struct gossip_retention *retention, uint64_t limit, uint64_t seed);
/* As gossip_cache_counts_toward_quota. */
bool retention_usage_counts_toward_quota(const struct gossip_retention *retention,
                                         const struct replica_content_id *content);
/* Chunks have arrived from a peer. */
void retention_usage_arrive(struct gossip_retention *retention, const struct replica_content_id *content,
                            struct replica_range range);
/* event: of kind UPLOADED. */
void retention_usage_upload(struct gossip_retention *retention, const struct gossip_swarm_event *event);
/* This node has written the content. */
void retention_usage_write(struct gossip_retention *retention, const struct replica_id *volume,
                           const struct replica_content_id *content);
/* The range is to be kept like reused data, whether it is stored yet or not. */
void retention_usage_warm(struct gossip_retention *retention, const struct replica_id *volume,
                          const struct replica_content_id *content, struct replica_range range);
/* The content is kept like reused data if the next difference will need it as a base, and otherwise evicted first. */
void retention_usage_rank_base(struct gossip_retention *retention, const struct replica_content_id *content,
                               bool is_needed);
/* Drops the consumed chunks for which the write-behind buffer has no memory. */
void retention_usage_trim_buffer(struct gossip_retention *retention);
/* Chunks of the range were evicted or removed. */
void retention_usage_forget(struct gossip_retention *retention, const struct replica_content_id *content,
                            struct replica_range range);
/* Whether untracked data has grown since the last scan. */
bool retention_usage_has_untracked(const struct gossip_retention *retention);
/* Starts the scan for untracked data from the beginning. */
void retention_usage_rescan(struct gossip_retention *retention);
/* Whether any attached volume is only cached here, or has a bucket. A node that keeps all its data
 * needs no policy. */
bool retention_usage_is_caching(struct gossip_retention *retention);
/* A volume was just attached. This saves counting the seats of all volumes again. */
void retention_usage_add_volume(struct gossip_retention *retention, const struct replica_id *volume);
/* Continues the scan by a few contents, if it is running or due. Errors: IO, NOMEM. */
int retention_usage_scan(struct gossip_retention *retention, struct gossip_update *update);
/* Saves which data is reused, if that has changed: now, or when it is due. The errors are those of the scan. */
void retention_usage_save(struct gossip_retention *retention, struct gossip_update *update);
int retention_usage_continue(struct gossip_retention *retention, uint64_t now_ms,
                             struct gossip_update *update);
/* As gossip_cache_note_read. */
void retention_usage_read(struct gossip_retention *retention, const struct gossip_cache_read *read,
                          uint64_t now_ms);

/* reclaim.c: answers GOSSIP_PEER_MAKE_SPACE. */
void retention_reclaim_for_request(struct gossip_retention *retention,
                                   const struct gossip_peer_request *request, struct gossip_update *update);

/* release.c */
int retention_release_begin(struct gossip_retention *retention, const struct gossip_peer_request *request,
                            struct gossip_update *update);
int retention_release_some(struct gossip_retention *retention, struct gossip_update *update);
void retention_release_cancel(struct gossip_retention *retention, uint64_t token);

/* heal.c: a content was found damaged and removed. It is fetched again at once if a volume that this store
 * votes for names it. */
int retention_heal(struct gossip_retention *retention, const struct replica_content_id *content,
                   struct gossip_update *update);
/* As gossip_cache_is_left_to_bucket. */
bool retention_heal_is_left_to_bucket(const struct gossip_retention *retention,
                                      const struct replica_content_id *content);

/* pins.c */
int retention_pins_load(struct gossip_retention *retention);
void retention_pins_close(struct gossip_retention *retention);
int retention_pins_add(struct gossip_retention *retention, const struct gossip_peer_request *request,
                       struct gossip_update *update);
int retention_pins_end(struct gossip_retention *retention, const struct gossip_peer_request *request,
                       struct gossip_update *update);
void retention_pins_cancel(struct gossip_retention *retention, uint64_t token);
/* The volume is gone for good. */
void retention_pins_forget(struct gossip_retention *retention, const struct replica_id *volume,
                           struct gossip_update *update);
/* The volume's record has changed: makes the pins of this node's pools those of the record. Errors: NOMEM. */
int retention_pins_follow(struct gossip_retention *retention, const struct replica_id *volume);
/* Whether a pinned path leads to content now. kinds: bits of enum retention_pin_kind. */
int retention_pins_keep(const struct gossip_retention *retention, unsigned kinds,
                        const struct replica_content_id *content, bool *ret_pinned);
/* As gossip_peer_pin_at. */
struct gossip_pin retention_pins_at(const struct gossip_retention *retention, size_t i);

/* forget.c: erases volumes that were deleted for good, a few records per step. */
int retention_forget(struct gossip_retention *retention, struct gossip_time time,
                     struct gossip_update *update);
/* Looks for such volumes at once. Returns whether a freed volume is being erased, or is about to be. An order may call it. */
bool retention_forget_hurry(struct gossip_retention *retention, struct gossip_update *update);
void retention_forget_map_synced(struct gossip_retention *retention);

#endif
