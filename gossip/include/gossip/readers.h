/* readers: the voters' durable records of the nodes that may have a volume's data. A purge waits for these nodes
 * (gossip/survey.h). The records are not leases: only an operator, or a node's own setting, ends them.
 * The messages are in docs/internals/protocol-purge.md. The functions are called between steps. */
#ifndef GOSSIP_READERS_H
#define GOSSIP_READERS_H

#include "gossip/rpc.h"

/* A node that announces GOSSIP_MEMBER_EPHEMERAL is forgotten when it leaves, or has been offline for this long. */
#define GOSSIP_READERS_EPHEMERAL_MS 60000
/* The name of the *gap*, a record with the store id zero. It stands for all readers that the voters could not record. */
#define GOSSIP_READERS_GAP       "unrecorded-readers"
#define GOSSIP_READERS_NAMES_MAX 256  /* in one request to forget */
#define GOSSIP_READERS_PAGE_MAX  2048 /* readers in one message, of at most 100 bytes each */
/* This key of the log exists once the store keeps records. Its value is the store's generation, as a u64, which a rollback to
 * 0.7 needs. Whoever raises the generation renews it. */
#define GOSSIP_READERS_RECORDING_KEY "Wm"

/* Messages of GOSSIP_MODULE_SURVEY. Each question is followed by its answer. */
enum gossip_readers_message {
    GOSSIP_READERS_RECORD = 3,
    GOSSIP_READERS_RECORDED,
    GOSSIP_READERS_LIST,
    GOSSIP_READERS_PAGE,
    GOSSIP_READERS_FORGET,
    GOSSIP_READERS_FORGOTTEN,
};

struct gossip_reader {
    struct replica_id store;
    char name[GOSSIP_NAME_MAX + 1];
    uint64_t
        offline_ms; /* for how long a running voter has seen the node offline, at least 1; 0: it is online */
    bool is_ephemeral, is_forgotten;
};

/* Asks all voters to forget the offline nodes that match either criterion. The caller sets the first four fields, and zeroes the rest. */
struct gossip_readers_forget {
    bool has_dead_for;
    uint64_t dead_for_ms;
    size_t names_n;
    char names[GOSSIP_READERS_NAMES_MAX][GOSSIP_NAME_MAX + 1]; /* or store ids in hex */

    /* Its targets are the voters. One that has not answered, and is not OLDER, still has its records. */
    struct gossip_rpc_call call;
    /* Sorted by store. A match that is not forgotten is online. Each voter lists its first GOSSIP_READERS_PAGE_MAX. */
    struct gossip_reader *matches;
    size_t matches_n, matches_capacity;
};
/* The node's credential must be a voter's. id is random. The results are complete when forget->call has ended. Errors: NOMEM. */
int gossip_readers_forget_start(struct gossip_rpc *rpc, const struct replica_id *id,
                                struct gossip_readers_forget *forget);
void gossip_readers_forget_close(struct gossip_readers_forget *forget);
bool gossip_readers_forget_is_named(const struct gossip_reader *reader, const char *name);
/* Whether a target of the call may still remember the nodes, and has not been forgotten itself. */
bool gossip_readers_forget_has_missed(const struct gossip_readers_forget *forget,
                                      const struct gossip_rpc_target *voter);

#endif
