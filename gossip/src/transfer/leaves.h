/* The inside of gossip/leaves.h.
 *
 *   leaves.c          the tables of files and parts, and their expiry
 *   leaves_read.c     local reads, for which the planner chooses leaves (planner_leaves.h)
 *   leaves_fetch.c    getting a part from a peer, a bucket or an origin
 *   leaves_bucket.c   downloading and proving the leaves of a volume's own bucket
 *   leaves_serve.c    the requests of peers
 *
 * A *part* is a range of leaves that one request fetches:
 *
 *   QUEUED ──▸ ASKING a voter, and the peers that it names ──▸ READY ──old, displaced or purged──▸ freed
 *                 └──none has it──▸ DOWNLOADING ──────────────────┘
 *
 * If the node cannot read an origin, the part is QUEUED once more, and then ASKING a voter to *relay* it: to
 * download the leaves and pass them on.
 *
 * A part that fails is freed. A waiting read ends when all of its leaves are READY, or one has no part.
 *
 * Invariant: a READY part was proven against the content id, or came from a source that its volume trusts.
 * It serves only reads in that volume, and never reaches the store or a peer. */
#ifndef GOSSIP_SRC_LEAVES_H
#define GOSSIP_SRC_LEAVES_H

#include "transfer/leaves_bucket.h"
#include "transfer/leaves_wire.h"
#include "transfer/planner_leaves.h"
#include "transfer/swarm.h"
#include "transfer/swarm_bucket.h"

#define LEAVES_HELD_MAX    512   /* leaves of all parts: 32 MiB. The oldest READY part is displaced. */
#define LEAVES_PENDING_MAX 48    /* parts that are not READY, beyond which none is prefetched */
#define LEAVES_FILES_MAX   16384 /* 11 MiB. The file that was unused for the longest time is displaced. */
#define LEAVES_READS_MAX   1024  /* Further reads fetch chunks. */
#define LEAVES_UPLOADS_MAX 256   /* Further requests are refused. */
#define LEAVES_PAUSES_MAX  32    /* A new pause replaces the oldest. */

/* How long a read waits for leaves before it fetches chunks. That outlasts one silent peer, and the swarm
 * copes better with slow sources. */
#define LEAVES_WAIT_MS 3000

/* A content in one volume, which this node or its peers read. */
struct leaves_file {
    struct replica_slot slot;
    struct replica_link by_use;
    struct replica_id volume;
    struct replica_content_id content;
    uint64_t used_ms;

    /* As a reader */
    struct planner_leaves pattern;
    struct replica_list parts; /* the latest first */
    bool is_shared;            /* Other nodes have or need its chunks, or it has no leaf ids. */
    bool was_served;           /* Its last accepted read got its leaves. */
    bool needs_relay;          /* This node's download from the origin has failed, and no relay has since. */

    /* As a voter */
    uint64_t asked; /* leaves, by nodes that could cache the file */
    struct replica_id last_asker;
    bool has_several_askers;
};

enum leaves_state { LEAVES_QUEUED, LEAVES_ASKING, LEAVES_DOWNLOADING, LEAVES_READY, LEAVES_STATES_N };

struct leaves_part {
    struct replica_link in_file, in_state;
    struct gossip_leaves *leaves;
    struct leaves_file *file;
    struct gossip_leaves_range range;
    bool is_unread;  /* It was prefetched, and no read has asked for it yet. */
    bool is_relayed; /* Its last source is a voter that downloads it. */
    enum leaves_state state;
    uint64_t since_ms; /* in that state */

    uint64_t number; /* of the question */
    struct replica_id sources[1 + LEAVES_OTHERS_MAX];
    size_t sources_n, asked_n;
    union {
        struct bucket_download download; /* from an origin */
        struct leaves_bucket_read bucket_read;
    };

    uint8_t bytes[];
};

struct gossip_leaves {
    /* The peer sets these, and zeroes the rest. Pointers are borrowed. */
    struct gossip_swarm *swarm;
    /* False if the content is purged, or not committed yet. It gets the context of the swarm's directory. */
    bool (*may_hold)(void *context, const struct replica_id *volume,
                     const struct replica_content_id *content);
    uint64_t seed;

    uint64_t now_ms, sweep_ms;
    struct replica_table files;
    struct replica_list files_by_use;
    uint64_t scattered_bytes; /* the length of all files of which this node has fetched leaves */

    struct replica_list parts[LEAVES_STATES_N]; /* the oldest first */
    uint32_t held;                              /* their leaves */
    uint64_t questions;
    struct leaves_bucket *bucket; /* NULL until a part needs it */
    struct leaves_pause {
        struct replica_id id; /* a volume or a peer */
        uint64_t until_ms;
    } pauses[LEAVES_PAUSES_MAX];
    size_t next_pause;

    struct replica_list reads; /* the oldest first */
    bool has_news;             /* for one of them */
    struct replica_buffer joined;

    struct replica_list relayed, admitted, taken, prepared; /* uploads */
    struct gossip_leaves_status status;
};

/* leaves.c */

/* Copies the first group of fields, and becomes a part of that swarm. Errors: NOMEM. */
int leaves_attach(const struct gossip_leaves *wiring);
/* For the swarm. Each does nothing if `leaves` is NULL. */
void leaves_destroy(struct gossip_leaves **leaves);
void leaves_tick(struct gossip_leaves *leaves, struct gossip_update *update);
void leaves_check_invariants(const struct gossip_leaves *leaves);
/* Whether a program has read the end of the content from leaves, as it does with a footer. */
bool leaves_has_read_end(const struct gossip_leaves *leaves, const struct replica_id *volume,
                         const struct replica_content_id *content);

/* Asks the shell for a step. */
void leaves_wake(const struct gossip_leaves *leaves);
struct leaves_file *leaves_find_file(const struct gossip_leaves *leaves, const struct replica_id *volume,
                                     const struct replica_content_id *content);
/* Finds or adds the file, and delays its expiry. NULL: there is no memory. */
struct leaves_file *leaves_use_file(struct gossip_leaves *leaves, const struct replica_id *volume,
                                    const struct replica_content_id *content);
/* Whether the store has the chunk with that byte. */
bool leaves_is_stored(const struct gossip_leaves *leaves, const struct leaves_file *file, uint64_t offset);
/* Whether the cache has space for this file, and for the others that are read by leaves. */
bool leaves_fits_cache(const struct gossip_leaves *leaves, const struct leaves_file *file);

struct leaves_part *leaves_find_part(const struct leaves_file *file, uint32_t leaf);
/* Adds a QUEUED part. False: there is no memory or no place. */
bool leaves_add_part(struct gossip_leaves *leaves, struct leaves_file *file,
                     struct gossip_leaves_range range);
void leaves_move_part(struct leaves_part *part, enum leaves_state state);
void leaves_free_part(struct leaves_part *part);

/* After a failure, a volume is read in chunks for a while, or a peer is not asked for leaves. */
void leaves_pause(struct gossip_leaves *leaves, const struct replica_id *id);
bool leaves_is_paused(const struct gossip_leaves *leaves, const struct replica_id *id);

/* The other files */

void leaves_read_tick(struct gossip_leaves *leaves, struct gossip_update *update);
void leaves_fetch_tick(struct gossip_leaves *leaves, struct gossip_update *update);
int leaves_fetch_receive(void *context, const struct gossip_message *message, struct gossip_update *update);
void leaves_serve_tick(struct gossip_leaves *leaves, struct gossip_update *update);
int leaves_serve_receive(void *context, const struct gossip_message *message, struct gossip_update *update);
size_t leaves_serve_count(const struct gossip_leaves *leaves); /* the uploads in all states */
void leaves_serve_close(struct gossip_leaves *leaves);

#endif
