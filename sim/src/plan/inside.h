/* The inside of a run: run.c goes through the steps; work.c, fault.c, network.c, bucket.c and recovery.c carry them out, within
 * what atlas.h allows. */
#ifndef SIM_PLAN_INSIDE_H
#define SIM_PLAN_INSIDE_H

#include "plan/run.h"
#include "sim/bucket.h"

/* The cache size outside of a `cache` fault. It is never reached. */
#define RUN_CACHE_BYTES ((uint64_t)1 << 30)
#define RUN_ORIGIN_NAME "mirror"

/* Many files, some in each step of the node. */
struct bulk {
    unsigned done, fill;
};

/* A change of a volume's voters by hand. */
struct voters_asked {
    struct world_call *call; /* NULL: none */
    struct replica_id stores[GOSSIP_VOTERS_MAX];
    size_t n;
};

#define PLAN_KEPT_MAX 32 /* Further steps that keep a file do nothing. */
struct kept_file {
    size_t node;
    struct replica_id volume;
    struct replica_content_id content;
    bool is_leased; /* All voters have had its lease at once. */
};

struct run {
    const struct plan *plan;
    const struct plan_watch *watch;
    struct world *world;
    struct world_bucket *bucket; /* NULL: the plan has none */
    struct world_origin *origin; /* likewise */
    struct recovery *recovery;   /* NULL: no step of the plan recovers a volume */
    bool is_lost;                /* All nodes are, so no further step takes place. */
    struct world_link link;      /* as all are while nothing is wrong */
    struct world_disk disk;
    size_t nodes;
    uint64_t began_ms; /* the steps */
    /* A store that lost what it had synced, and may not know yet */
    struct replica_id forgetful[PLAN_NODES_MAX];
    uint64_t asking_until_ms;                   /* the last of them asks others what it has forgotten */
    struct world_call *written[PLAN_NODES_MAX]; /* the last put there; NULL: none */
    bool wiped;                                 /* some store was lost */
    bool emptied[PLAN_NODES_MAX];               /* the disk there was */
    uint64_t healed_ms;                         /* when all faults were over */
    bool rotten[PLAN_NODES_MAX];                /* the log there is damaged */
    bool alone[PLAN_NODES_MAX];                 /* it was so when its disk was kept, to go back to */
    bool damaged[PLAN_NODES_MAX];               /* some contents there are not what they were */
    struct voters_asked *asked;                 /* of each step that is one */
    struct kept_file kept[PLAN_KEPT_MAX];
    size_t kept_n;
    struct scattered_read *scattered; /* the latest first */
    struct races *races;              /* NULL: none has begun */
    struct rivals *rivals;            /* likewise */
    struct links *links;              /* likewise */
    struct bulk *bulks;               /* likewise */
    bool *active;                     /* of each step that is a fault: it has begun and is not over */
    struct replica_id locked;         /* the volume whose locks programs have taken; zero: none */
    struct view {
        struct replica_id id;                      /* zero: not open */
        struct world_call *opened;                 /* the answer may still come; NULL: was not asked for */
        struct world_call *joined;                 /* the last rank's call of a group commit; NULL: none */
    } views[PLAN_NODES_MAX][PLAN_VOLUMES_MAX + 1]; /* The last is of a tag in the first volume. */
};

/* Creates it and opens a view on each node; false if the undisturbed cluster cannot. */
bool work_add_volume(struct run *run, size_t volume);
/* Gives each cache a credential that lists all names that a plan can use. */
void work_scope_caches(struct run *run);
/* Asks for it, and does not wait. Does nothing where the node is down or has no view of the volume. */
void work_begin(struct run *run, size_t step);
/* Everything that is held, once all faults are over. False: see world_failure. */
bool work_once_more(struct run *run);
/* Reads all files of each volume, where they are not kept if there is such a place. */
void read_back(struct run *run);

void plan_locks_start(struct run *run, const struct plan_step *step, const struct replica_id *view);
/* Once all faults are over: a lock can be taken. False: see world_failure. */
bool plan_locks_end(struct run *run);

void plan_scattered_start(struct run *run, const struct plan_step *step, const struct replica_id *view);
/* Fails the world unless every read ends, or its node has died. */
void plan_scattered_await(struct run *run);
/* After the world's end: counts the reads that were served, and frees all. */
void plan_scattered_close(struct run *run, struct plan_result *result);

/* Creates the origin, if a step lists it. False: the cluster cannot. */
bool plan_origin_begin(struct run *run);
void plan_origin_step(struct run *run, const struct plan_step *step);
/* Once all faults are over: all jobs end, and all objects can be listed and read. False: see world_failure. */
bool plan_origin_end(struct run *run);

void plan_kept_open(struct run *run, size_t node, const struct replica_id *view, const char *path);
/* Notes which of these files are leased now. */
void plan_kept_watch(struct run *run);
/* Reads the leased ones, once all faults are over. */
void plan_kept_read(struct run *run);

/* race.c. The ranks make their next calls only while plan_race_run_until runs the world, which returns once all have ended. */
void plan_race_begin(struct run *run, size_t step, const struct replica_id *volume);
void plan_race_run_until(struct run *run, uint64_t at_ms);
/* Fails the world unless all ranks end within so many ms. */
void plan_race_finish(struct run *run, uint64_t ms);
/* Judges the races, once the cluster is at rest. */
void plan_race_end(struct run *run);
void plan_race_close(struct run *run);

void plan_rivals_step(struct run *run, const struct plan_step *step, const struct replica_id *volume);
/* Judges what the rivals have published, once the cluster is at rest. */
void plan_rivals_end(struct run *run);

void plan_links_step(struct run *run, const struct plan_step *step, const struct replica_id *volume);
void plan_links_close(struct run *run);

/* They overlap as they like: what is wrong follows from all that go on. False: the atlas leaves it out. */
bool fault_begin(struct run *run, size_t step);
bool fault_end(struct run *run, size_t step); /* false: it had been left out */
/* What such a fault, and those that go on, do to the network. */
void fault_set_network(struct run *run, const struct plan_step *step, bool begins);

struct world_bucket *plan_bucket_new(const struct plan *plan, const struct world_bucket_options *options);
void plan_bucket_configure(const struct plan *plan, struct gossip_bucket_options *options);
void plan_bucket_address(size_t volume, char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1]);
/* Sets what all faults of the bucket that go on do. */
void plan_bucket_set_faults(struct run *run);
/* The volumes' buckets catch up and shrink. False: see world_failure. */
bool plan_bucket_end(struct run *run);

/* For world_options.configure; the context is a run. */
void plan_run_configure(void *context, size_t node, struct gossip_peer_options *options);

/* Starts a second cluster, if a step needs one. False: it does not begin. */
bool plan_recovery_prepare(struct run *run);
void plan_recovery_close(struct run *run);
/* Only the first such step of a plan takes place. */
bool plan_recovery_begin(struct run *run, const struct plan_step *step);
bool plan_recovery_has_begun(const struct run *run);
/* Takes the place of the liveness phase. */
void plan_recovery_end(struct run *run);

#endif
