/* The large contents that this node has recently written or fetched, by volume and by the values of their sketches
 * (replica/sketch.h). An entry may outlive its content, so that a missing base can be reported. It lasts for
 * `recent_ms`, and is renewed as long as the content is here. A restart drops the entries of absent contents too. */
#ifndef GOSSIP_SRC_SWARM_RECENT_H
#define GOSSIP_SRC_SWARM_RECENT_H

#include "replica/sketch.h"
#include "transfer/swarm.h"

/* Beyond this number, the volume with the most entries loses its oldest. An entry takes up to 4 KiB. */
#define SWARM_RECENT_MAX 4096

struct recent_volume {
    struct replica_link link;
    struct replica_id id;
    struct replica_list files; /* the newest first; never empty */
};

struct recent_file {
    struct replica_slot slot;
    struct replica_link link, uncommitted, expiry;
    struct recent_volume *volume;
    struct replica_content_id content;
    uint64_t seq;
    uint64_t renewed_ms;
    struct recent_value *values;
    size_t values_n;
    uint64_t common[REPLICA_SKETCH_MAX / 64]; /* the sought values that it has; zero between searches */
    bool is_saved, is_superseded;
    struct replica_content_id base; /* the likely one, here or not; length 0: none */
    struct replica_id referral;     /* a store that has the base, if this node has none */
    /* While it is uncommitted: */
    struct replica_id view; /* zero: not known yet */
    bool is_for_bucket;     /* This node uploads it. */
    uint64_t saved_bytes, whole_bytes[REPLICA_WHOLE_REASONS];
};

struct swarm_recent {
    const struct gossip_running *running;
    struct replica_list volumes, uncommitted;
    struct replica_list expiries; /* all entries, ordered by renewed_ms */
    struct replica_table files, values;
    uint64_t seq, seed;
};

struct recent_match {
    struct replica_bases bases;       /* They are here, at least in part, and belong to the volume. */
    struct replica_content_id likely; /* the first of these, or else one that is gone; length 0: none */
    size_t covered;                   /* values of the sketch that complete bases have */
};

/* Loads the entries. Errors: NOMEM, those of the kv. */
int swarm_recent_open(struct gossip_swarm *swarm, struct replica_kv *log,
                      const struct gossip_running *running, uint64_t seed);
void swarm_recent_close(struct gossip_swarm *swarm);

/* Both return NULL if the content has no entry. An entry is valid until another is added, or until the next timer event.
 * volume: NULL finds any. */
struct recent_file *swarm_recent_find(const struct gossip_swarm *swarm, const struct replica_id *volume,
                                      const struct replica_content_id *content);
struct recent_file *swarm_recent_add(struct gossip_swarm *swarm, const struct replica_id *volume,
                                     const struct replica_content_id *content);
/* Renews or drops some of the entries that are due. This is never urgent, so it requests no timer of its own. */
void swarm_recent_expire(struct gossip_swarm *swarm);
/* The first sketch of an entry stays. */
void swarm_recent_set_sketch(struct gossip_swarm *swarm, struct recent_file *file,
                             const struct replica_sketch *sketch);
void swarm_recent_get_sketch(const struct recent_file *file, struct replica_sketch *ret_sketch);
/* Writes the entry to the log if it has changed, once the store has a record of the content. file may be NULL. */
void swarm_recent_save(struct gossip_swarm *swarm, struct recent_file *file);

struct recent_query {
    const struct replica_id *volume;
    const struct replica_sketch *sketch;
    const struct recent_file *file; /* whose sketch it is; may be NULL */
    bool wants_older;               /* Only entries before `file` count. */
    bool supersedes;                /* The directory is told of the versions before the base. */
};
struct recent_match swarm_recent_match(const struct gossip_swarm *swarm, struct recent_query query);

#endif
