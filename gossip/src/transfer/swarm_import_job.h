/* What the files swarm_import*.c share. */
#ifndef GOSSIP_SRC_SWARM_IMPORT_JOB_H
#define GOSSIP_SRC_SWARM_IMPORT_JOB_H

#include "runtime/request_window.h"
#include "transfer/swarm_bucket.h"
#include "transfer/swarm_crowd.h"
#include "transfer/swarm_import.h"

/* One request gets up to so many aligned chunks, or one block of an object. At 20 MB/s and 30 ms for each connection, the
 * latency then costs 13 % of a connection's time. */
#define SWARM_IMPORT_CHUNKS 4
/* With the margin, the index does not push an object's last files into a block of their own. */
#define SWARM_IMPORT_BYTES (SWARM_IMPORT_CHUNKS * REPLICA_CHUNK_SIZE + REPLICA_OBJECT_INDEX_MAX)
#define SWARM_INDEXES_MAX  32 /* cached indexes of objects; up to 256 KiB each */

/* What the bucket adds to a fetch. */
struct swarm_import {
    struct swarm_fetch *fetch;
    bool is_active;  /* Otherwise the fetch goes through the voters. */
    bool is_skipped; /* It is not active because the bucket has failed for another fetch. */
    uint8_t reloads; /* since the last successful download */
    uint8_t futile;  /* successful downloads in a row that stored nothing */
    struct bucket_avoided avoided;
    int code;
    char *reason; /* of the last failure; NULL: there was none */
    uint64_t failed_ms;
    /* Large contents */
    struct replica_link due;   /* in imports->large */
    struct swarm_job *awaited; /* a lease or a reload; NULL: none */
    uint64_t *referred;        /* a bit for each slot that another node has leased */
    uint64_t referred_ms;      /* when the first of these bits was set */
    uint64_t began_ms;
    uint64_t relies_ms; /* since when complete peers have all that the fetch could import; 0: they do not */
    /* Small contents */
    struct replica_location location;
    bool is_alone;        /* It is downloaded without its neighbours. */
    uint8_t referrals;    /* to peers that did not deliver */
    uint64_t told_ms;     /* when the tracker made the last referral */
    uint64_t followed_ms; /* when this fetch followed it */
};

enum swarm_job_state {
    SWARM_JOB_QUEUED, /* a block or a small content, until a request may start */
    SWARM_JOB_LEASING,
    SWARM_JOB_INDEXING, /* a block, until the index of its object is here */
    SWARM_JOB_CHOOSING, /* a block, while its files are looked up */
    SWARM_JOB_LOADING,
    SWARM_JOB_RELOADING,
};

/* A call to the module bucket, or a chain of calls. A job is never cancelled, because other nodes count on its lease. */
struct swarm_job {
    struct replica_link link; /* in imports->jobs, or in imports->queued */
    struct replica_list *link_list;
    struct replica_slot node; /* in imports->blocks, if is_listed */
    struct gossip_swarm *swarm;
    enum swarm_job_state state;
    bool is_small, is_listed;
    bool is_abandoned; /* No fetch waits for it: it is a probe, or the bucket was silent for too long. */
    uint32_t places;   /* that it takes in the window */
    uint64_t began_ms;
    struct bucket_download download;
    struct replica_extent *extents;
    size_t extents_n, extents_capacity;
    /* Large contents */
    struct swarm_import *import; /* NULL: the fetch has ended, or no longer waits */
    struct bucket_lease_request *request;
    /* Small contents */
    struct replica_list fetches; /* by their `timer` */
    struct replica_content_id content;
    size_t asked_n; /* the fetches that waited when the lease was requested */
    bool is_block;
    uint32_t block;
    struct replica_extent *listed; /* CHOOSING: the files of the block that the index lists */
    size_t listed_n, listed_at;
    /* Only the files that a trace names are downloaded. LOADING: `listed` has those that are still to come. */
    bool is_traced;
};

struct swarm_index {
    struct replica_id object;
    struct replica_extent *extents; /* NULL: the entry is free, or the index is unreadable */
    size_t n;
    uint64_t used_ms;
};

/* A block that another node has leased. */
struct swarm_referral {
    struct replica_id object, store;
    uint32_t block;
    uint64_t told_ms;
};
#define SWARM_REFERRALS_MAX 256

enum swarm_race { SWARM_RACE_OFF, SWARM_RACE_TRIAL, SWARM_RACE_ON };

struct swarm_import_pace {
    struct request_window window; /* ranges and blocks that may be in flight */
    uint32_t importers;           /* of this zone beside this node, in the fetches that were planned lately */
    uint32_t job_ms;              /* what a download takes, smoothed; 0: not known */
    uint64_t arrival_ms;          /* when the bucket last delivered anything */
    uint64_t received_ms;         /* when any source did */
    uint64_t shared_ms;           /* when `importers` was last confirmed */
    uint64_t due_chunks; /* This node's next share is due once peers have delivered so many chunks in all. */
    /* Whether the bucket is used beside peers that have the data */
    enum swarm_race race;
    uint64_t period_ms,
        period_bytes;    /* the start of the current measurement, and swarm->received_bytes then */
    uint64_t peers_rate; /* bytes per second before the trial */
    uint64_t next_trial_ms;
    uint32_t lost_trials; /* in a row */
};

/* What buckets add to the swarm. It is allocated with the first import. */
struct swarm_imports {
    struct bucket_reader *reader;
    struct bucket_locator locator;
    struct replica_list jobs, queued; /* jobs */
    uint32_t places, large_places;    /* of all jobs, and of those for large contents */
    struct replica_list large;        /* imports that may have something to start */
    struct replica_list small;        /* fetches, by their `timer`, that have not chosen a source yet */
    struct replica_table blocks;      /* the jobs of small contents that further fetches may join */
    struct swarm_index indexes[SWARM_INDEXES_MAX];
    struct swarm_referral referrals[SWARM_REFERRALS_MAX]; /* by the hash of their block */
    struct swarm_import_pace pace;
    uint64_t held_until_ms; /* swarm_hold.h */
    bool may_choose;        /* A job may be CHOOSING. */
    struct swarm_crowd crowd;
    struct replica_id silent_tracker;
    uint64_t silent_until_ms;
    struct replica_id
        failed_volume; /* the last one whose bucket was unreachable; zero: it has answered since */
    uint64_t probe_ms; /* when that bucket is tried again */
};

/* swarm_import.c */

static inline const struct replica_id *swarm_import_volume(const struct gossip_swarm *swarm,
                                                           const struct swarm_fetch *fetch)
{
    return &swarm->volumes[fetch->volume];
}

/* Notes an error of the module bucket, which stops the node. Returns whether rv is 0. */
bool swarm_import_check(struct gossip_swarm *swarm, int rv);
/* Whether this node can read the volume's bucket, as far as it knows. If so, swarm->imports exists. */
bool swarm_import_reaches(struct gossip_swarm *swarm, const struct replica_id *volume);
/* The best location of a slot that the fetch does not avoid. False: there is none. */
bool swarm_import_locate(struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t slot,
                         struct replica_location *ret_location);
/* Gives a fetch that has a location its `import`. False: there is no memory. */
bool swarm_import_open(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                       const struct replica_location *location);
/* Adds the writer of a claim as a holder. Returns whether it is new, and may be asked for a small content. */
bool swarm_import_add_writer(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                             const struct replica_location *location);
/* A job in imports->jobs, or in imports->queued. NULL: there is no memory. */
struct swarm_job *swarm_import_new_job(struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                                       enum swarm_job_state state);
void swarm_import_free_job(struct swarm_job *job);
/* A job takes one place in the window, unless it is queued or abandoned, or asks for a lease on several ranges. */
void swarm_import_set_places(struct swarm_job *job, uint32_t places);
/* These return false if the call could not be made. Callbacks get the job as their context. */
bool swarm_import_add_extent(struct swarm_job *job, const struct replica_extent *extent);
bool swarm_import_download(struct swarm_job *job, bucket_done_fn *done);
bool swarm_import_lease(struct swarm_job *job, const struct bucket_lease_request *request,
                        uint32_t silence_ms, bucket_done_fn *done);
bool swarm_import_reload(struct swarm_job *job, bucket_done_fn *done);
/* A callback begins and ends with these. The former notes what the answer says about the bucket or the tracker. */
struct gossip_swarm *swarm_import_enter(struct gossip_bucket *bucket, const struct swarm_job *job,
                                        const struct bucket_answer *answer);
int swarm_import_leave(struct gossip_swarm *swarm);
void swarm_import_note_failure(const struct gossip_swarm *swarm, struct swarm_import *import, int code,
                               const char *reason);
/* Whether reloading the replica may give the fetch a location that it lacks. This counts an attempt. */
bool swarm_import_may_reload(struct swarm_import *import);

/* The fetch may be gone after each of the following calls. */

/* A download of that object has failed. True: the fetch goes on with other locations. */
bool swarm_import_fail(struct gossip_swarm *swarm, struct swarm_fetch *fetch, const struct replica_id *object,
                       const struct bucket_answer *answer);
/* A download has succeeded, and stored nothing. */
void swarm_import_futile(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* The fetch turns to the voters. */
void swarm_import_give_up(struct gossip_swarm *swarm, struct swarm_fetch *fetch);

/* swarm_import_large.c */

void swarm_import_large_pump(struct gossip_swarm *swarm);
/* The fetch stops waiting for that job. */
void swarm_import_large_detach(struct swarm_job *job);

/* swarm_import_small.c */

/* The fetch chooses its source in the next timer step, together with those that are wanted until then. */
void swarm_import_small_queue(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
void swarm_import_small_pump(struct gossip_swarm *swarm, bool is_timer);
/* Fails all fetches that wait for the job, or lets them choose again. */
void swarm_import_small_release(struct swarm_job *job, const struct bucket_answer *answer);

/* swarm_import_pace.c */

void swarm_import_pace_init(struct gossip_swarm *swarm);
uint32_t swarm_import_pace_window(const struct gossip_swarm *swarm);
/* Single small files hardly load the link, so only throttling narrows their window. */
uint32_t swarm_import_pace_small_window(const struct gossip_swarm *swarm);
/* How many further ranges or blocks may be leased now. */
uint32_t swarm_import_pace_free(const struct gossip_swarm *swarm, uint32_t window);
/* How many places must be free before a large content asks for another lease. */
uint32_t swarm_import_pace_batch(const struct gossip_swarm *swarm);
/* The quiet_ms (gossip/bucket_order.h) of a download that no reader waits for. */
uint32_t swarm_import_pace_quiet_ms(const struct gossip_swarm *swarm);
/* So many other nodes import the content that is being planned. */
void swarm_import_pace_share(struct gossip_swarm *swarm, uint32_t importers);
/* How many further chunks are within this node's share of what the importers download. */
uint32_t swarm_import_pace_quota(const struct gossip_swarm *swarm, bool is_urgent);
void swarm_import_pace_on_start(struct gossip_swarm *swarm, uint32_t chunks);
void swarm_import_pace_on_done(struct gossip_swarm *swarm, const struct swarm_job *job, int code);
/* The time within which a healthy node downloads a range. */
uint32_t swarm_import_pace_patience_ms(const struct gossip_swarm *swarm);
/* A fetch has relied on a few complete peers since that time. Returns how many ranges may be in flight beside them. */
uint32_t swarm_import_pace_race(struct gossip_swarm *swarm, uint64_t since_ms);

#endif
