/* traces: the fleet learns a program's start once. A node records what the start reads (trace.h), the voters
 * keep that trace in memory, and later nodes *replay* it: they fetch its chunks ahead of their program.
 * docs/internals/protocol-traces.md has the rules.
 *
 *   traces.c          the module, and the table of starts
 *   traces_record.c   recording a start, and sending its trace to the voters
 *   traces_replay.c   asking for traces, and following them
 *   traces_voter.c    checking, keeping and serving traces
 *
 * A *start* is the reads through a node's mounts of one volume, from a miss until a pause:
 *
 *   none ──a miss──▸ recording ──a voter sends a trace with that miss──▸ recording and replaying
 *     ▴                  │                                                        │
 *     └──────────────────┴──────────────── TRACES_PAUSE_MS without a new read ────┘
 *
 * The module is pure. A trace is only a hint, so no message is repeated, and no error is reported.
 *
 * Invariants: a voter serves only chunks of contents that it has found to belong to the volume. The orders of
 * a replay are within the credit that the budget (gossip/budget.h) had when they were made. */
#ifndef GOSSIP_SRC_TRACES_H
#define GOSSIP_SRC_TRACES_H

#include "cluster/readers/readers.h"
#include "gossip/retention.h"
#include "transfer/swarm.h"
#include "transfer/trace.h"

#define TRACES_STARTS_MAX 8     /* The start that has paused for the longest time makes way. */
#define TRACES_PAUSE_MS   30000 /* After it, the next reader is probably another program. */
/* A read that hits the cache causes no step, so a replay that waits for credit looks for reads this often. */
#define TRACES_POLL_MS 10
/* The cost of all orders in flight. It fills a bucket's window, and bounds what a miss waits behind. */
#define TRACES_ORDERED_MAX ((uint64_t)64 << 20)

/* A voter's limits. The trace that was unused for the longest time makes way. */
#define TRACES_PER_VOLUME_MAX 16
#define TRACES_KEPT_MAX       128 /* They take at most 64 MiB. */
#define TRACES_UNCHECKED_MAX  8   /* Further traces are dropped. */

struct traces_start {
    struct replica_link link;
    struct replica_id volume, view; /* the view of the latest read */
    uint64_t read_ms;               /* of the latest new read */

    struct trace *recording;
    size_t parts_n;    /* earlier recordings, which were full */
    size_t unforeseen; /* reads that no trace has foreseen, since the recording was last sent */

    /* Asking. A *surprise* is a miss that no held trace has. */
    struct trace_chunk surprises[TRACE_MISSES_MAX]; /* a ring */
    size_t surprises_n, ask_at, ask_gap, asks_n;

    /* Replaying */
    struct traces_held {
        struct trace *trace;
        size_t next; /* the first read that may have to be ordered */
        size_t foreseen_n;
    } held[TRACE_HELD_MAX];
    size_t held_n;
    struct traces_held *followed; /* NULL: none is held */
};

struct traces {
    /* The peer sets these, and zeroes the rest. Pointers are borrowed. */
    struct gossip_swarm *swarm;
    const struct gossip_readers *readers;
    /* The two functions get the context of the swarm's directory.
     * The number of purges that this voter has completed in the volume. False: one is under way, or the node
     * has no replica. */
    bool (*count_purges)(void *context, const struct replica_id *volume, uint64_t *ret_n);
    /* Requests a chunk as a prefetch. This steps the swarm, and has the errors of a step. */
    int (*prefetch)(void *context, const struct traces_start *start, const struct trace_chunk *chunk,
                    uint64_t token);
    uint64_t seed;

    /* As a reader */
    struct replica_list starts; /* by their latest new read */
    struct replica_list orders; /* that have no final answer yet, the oldest first */
    uint64_t orders_n;
    uint64_t small_cost, large_cost; /* of those orders, for the budget's two classes of files */

    /* As a voter */
    struct replica_list unchecked; /* the oldest first */
    struct replica_list kept;      /* by their latest use */
};

/* traces.c */

/* Copies the first group of fields, and becomes a part of that swarm. Errors: NOMEM. */
int traces_attach(const struct traces *wiring);
void traces_destroy(struct traces **traces);
void traces_check_invariants(const struct traces *traces);

/* Between steps: a program has read that range. */
void traces_note_read(struct traces *traces, const struct gossip_cache_read *read, uint64_t now_ms);
/* The peer calls it in its timer steps, outside of a step of the swarm. Errors: those of `prefetch`. */
int traces_tick(struct traces *traces, uint64_t now_ms, struct gossip_update *update);

struct traces_start *traces_find_start(const struct traces *traces, const struct replica_id *volume);
/* Whether the volume exists and is not audited. A replay would put reads that no program has made into an
 * audit log. */
bool traces_are_allowed(const struct traces *traces, const struct replica_id *volume);
/* The volume's live voters that know traces. */
struct gossip_seats traces_list_voters(const struct traces *traces, const struct replica_id *volume);

/* traces_record.c */

void traces_record_tick(const struct traces *traces, struct traces_start *start, uint64_t now_ms,
                        struct gossip_update *update);
/* Sends what is worth keeping at once, because the node may be about to go. */
void traces_record_flush(const struct traces *traces, struct gossip_update *update);

/* traces_replay.c */

/* Follows the first read of a chunk. Returns whether a trace has foreseen it. */
bool traces_replay_follow(const struct traces *traces, struct traces_start *start,
                          const struct trace_chunk *chunk, bool is_miss);
/* Whether a replay has ordered the chunk or is about to, so that a read of it needs no guesses. */
bool traces_replay_foresees(const struct traces *traces, const struct replica_id *volume,
                            const struct trace_chunk *chunk);
/* `traces` may be NULL. */
bool traces_replay_has_ordered(const struct traces *traces, const struct replica_id *volume,
                               const struct trace_chunk *chunk);
/* Whether the followed trace has a small content so soon that it is worth taking along from a bucket's block.
 * `traces` may be NULL. */
bool traces_replay_expects(const struct traces *traces, const struct replica_id *volume,
                           const struct replica_content_id *content);
int traces_replay_tick(struct traces *traces, struct traces_start *start, uint64_t now_ms,
                       struct gossip_update *update);
int traces_replay_receive(void *context, const struct gossip_message *message, struct gossip_update *update);
/* Takes the answers to the orders out of an update, before the shell sees it. */
void traces_replay_take_answers(struct traces *traces, struct gossip_update *update);
void traces_replay_close(struct traces *traces);
void traces_replay_check_invariants(const struct traces *traces);

/* traces_voter.c */

int traces_voter_receive_trace(void *context, const struct gossip_message *message,
                               struct gossip_update *update);
int traces_voter_receive_question(void *context, const struct gossip_message *message,
                                  struct gossip_update *update);
void traces_voter_tick(struct traces *traces, struct gossip_update *update);
void traces_voter_close(struct traces *traces);

#endif
