/* Each seat of a volume keeps a record of every node that may have the volume's data: readers, writers, and present and former
 * seats.
 *
 *   readers_table.c   the records, in memory and in the log
 *   readers.c         recording a node on a quorum, and holding back its requests until then
 *   readers_list.c    listing the records of other seats, for a purge and for the next voters
 *   readers_forget.c  forgetting nodes
 *
 *   none ──contact──▶ pending ──durable on seats that decide──▶ safe ──the node is forgotten──▶ none
 *
 * Invariant: a majority of the voters has each safe record, also after the voters have changed. Only seats, and nodes with a safe
 * record, are given metadata. A node learns content ids only from metadata, so the same holds for chunks from any peer.
 * Wherever the invariant may not hold, the volume has a record of the gap (gossip/readers.h). */
#ifndef GOSSIP_SRC_READERS_H
#define GOSSIP_SRC_READERS_H

#include "gossip/readers.h"
#include "runtime/record.h"
#include "runtime/running.h"

/* At either limit, the gap is recorded instead of a node. The tables then take 7 MiB and 24 MiB. */
#define READERS_NODES_MAX   65536
#define READERS_RECORDS_MAX (1u << 20)
#define READERS_HELD_MAX                                                                                     \
    4096 /* requests that wait for a record; a further one is dropped, and its sender repeats it */

#define READERS_GAP (&(const struct replica_id){{0}})

struct readers_node {
    struct gossip_reader reader;
    size_t records_n;
    uint64_t counted_ms; /* the time up to which reader.offline_ms counts; 0: this life has not counted yet */
    uint64_t forgotten_ms; /* when this life forgot it */
    bool
        is_news; /* The running review has found that it is ephemeral, or has forgotten it for that reason. */
};

struct readers_record {
    struct replica_id store;
    bool is_safe;
    gossip_seat_set seats; /* that have it, under the volume's epoch and phase below */
};

/* A record in a message. */
struct readers_entry {
    struct gossip_reader reader;
    bool is_safe;
};

/* Collects the records of a volume's seats, which answer only if they have reached that phase of that epoch. */
struct readers_list {
    struct gossip_rpc_call
        call; /* The owner sets its id, context, volume, silence_ms and targets, and closes it. */
    uint64_t epoch;
    enum gossip_phase phase;
    /* Runs within a step. Errors: NOMEM. */
    int (*take)(struct readers_list *list, const struct readers_entry *entry);
    struct replica_id from[GOSSIP_SEATS_MAX]; /* by target: where its next page begins */
};

struct readers_volume {
    struct replica_id id;
    struct readers_record *records; /* sorted by store */
    size_t n, capacity, pending_n;
    uint64_t epoch;
    enum gossip_phase phase;
    struct readers_list *handover; /* NULL unless this store is a next voter in the joint phase */
};

struct readers_held {
    struct replica_link link;
    struct replica_id volume;
    uint64_t until_ms;
    enum gossip_module module;
    struct gossip_principal from;
    struct gossip_message message; /* It borrows `from` and `payload`. */
    uint8_t payload[];
};

struct gossip_readers {
    /* The peer sets these, and zeroes the rest. Pointers are borrowed. */
    struct replica_id self;
    const struct gossip_running *running;
    struct gossip_rpc *rpc;

    struct readers_node *nodes; /* sorted by store */
    size_t nodes_n, nodes_capacity;
    struct readers_volume *volumes; /* sorted by id */
    size_t volumes_n, volumes_capacity;
    size_t records_n, pending_n;
    bool was_recording; /* The store's earlier lives, if any, kept records. */
    struct replica_list held, released;
    struct replica_id
        awaited; /* the volume for which the running step's message has to be held; zero: none */
    uint64_t repeat_ms, review_ms;
};

/* readers.c. Except for the first two, the functions run within a step, which a lack of memory fails. */

/* Errors: CORRUPT, IO, NOMEM. */
int readers_open(struct gossip_readers *readers, struct replica_kv *log);
void readers_close(struct gossip_readers *readers);
/* The store has this volume from an earlier life. It is called for each one before readers_start. */
void readers_recall(struct gossip_readers *readers, const struct replica_id *volume);
void readers_start(struct gossip_readers *readers);
void readers_tick(struct gossip_readers *readers);
/* The volume's entry in the registry has changed. */
void readers_follow(struct gossip_readers *readers, const struct replica_id *volume);
/* Begins to record a node that may read the volume, or the gap. It does nothing without a seat. */
void readers_note(struct gossip_readers *readers, const struct replica_id *volume,
                  const struct replica_id *store);
/* Whether the node may be given metadata now. */
bool readers_may_serve(const struct gossip_readers *readers, const struct replica_id *volume,
                       const struct replica_id *store);
/* Both of the above, for a request. If it returns false, readers_hold keeps the request until the record is safe. */
bool readers_admit(struct gossip_readers *readers, const struct replica_id *volume,
                   const struct replica_id *store);
/* Follows each message. */
void readers_hold(struct gossip_readers *readers, enum gossip_module module,
                  const struct gossip_message *message);
/* A request that can be served now, which the caller frees, or NULL. */
struct readers_held *readers_take_released(struct gossip_readers *readers);
/* The volume's configuration, or NULL if this store has no seat in it. */
const struct gossip_configuration *readers_seated(const struct gossip_readers *readers,
                                                  const struct replica_id *volume);
void readers_code_entry(struct replica_codec *c, struct readers_entry *entry);
/* Whether all items are entries. */
bool readers_are_entries(struct record_items items);

/* readers_table.c. Pointers to items are valid until the table changes. */

int readers_table_load(struct gossip_readers *readers, struct replica_kv *log);
void readers_table_mark_recording(struct gossip_readers *readers);
struct readers_node *readers_table_node(const struct gossip_readers *readers, const struct replica_id *store);
struct readers_volume *readers_table_volume(const struct gossip_readers *readers,
                                            const struct replica_id *id);
/* volume may be NULL. */
struct readers_record *readers_table_record(const struct readers_volume *volume,
                                            const struct replica_id *store);
struct readers_entry readers_table_entry(const struct gossip_readers *readers,
                                         const struct readers_record *record);
bool readers_table_is_full(const struct gossip_readers *readers);
/* Adds the record unless it exists, and makes it safe if the entry is. A node that is known keeps its description.
 * Returns the record, which is that of the gap if the table is full; NULL: no memory. */
struct readers_record *readers_table_add(struct gossip_readers *readers, const struct replica_id *volume,
                                         const struct readers_entry *entry);
void readers_table_update(struct gossip_readers *readers, struct readers_node *node,
                          const struct gossip_reader *reader);
/* Removes the records that are no longer needed, as far as the step's budget allows. Returns false if it has stopped early. */
bool readers_table_sweep(struct gossip_readers *readers);
void readers_table_check_invariants(const struct gossip_readers *readers);

/* readers_list.c */

extern const struct gossip_rpc_handler readers_list_handlers[];
/* Errors: NOMEM. */
int readers_list_start(struct gossip_rpc *rpc, struct readers_list *list);
/* False while this store is a next voter in the joint phase, and lacks the records of a majority of the voters. */
bool readers_list_is_handed_over(struct gossip_readers *readers, const struct gossip_volume *volume);
void readers_list_end_handover(struct readers_volume *volume);

/* readers_forget.c */

extern const struct gossip_rpc_handler readers_forget_handlers[];
/* Brings the descriptions of the nodes up to date with the membership, and forgets ephemeral nodes that are gone. */
void readers_forget_review(struct gossip_readers *readers);

#endif
