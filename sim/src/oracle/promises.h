/* What the oracles share. A file per family of promises:
 *   oracle.c     routing, and what is watched
 *   ledger.c     every delta that was ever stored: no dot and no commit id means two things
 *   replica.c    what one store holds, orders and applies: never without its causes, its bytes, or another's name for it
 *   snapshot.c   equal vectors mean equal states; a commit is whole or absent
 *   commit.c     answers to commits: ordered after what had returned, never lost, never both refused and done
 *   group.c      group commits: all or nothing, with the changes of all members, and nothing left behind
 *   leftover.c   the changes of a writer that is gone replace no newer work
 *   reload.c     answers to reloads: nothing that had returned is missing, nothing is shown and then gone
 *   partial.c    views on partial layers: a read shows exactly the snapshot, or fails
 *   shared.c     answers on shared views: the same promises, and a failed change never happens
 *   contents.c   what a node says that it has of a content
 *   bucket*.c    volumes that have a bucket: bucket.h
 *   purge.c      purged data is gone from every node
 *   tags.c       a shared tag shows what was tagged
 *   bounds.c     steps, queues and messages: all within limits, none gone without a reason
 *   control.c    Raft's safety, one configuration per epoch, one cluster
 *   rest.c       once all faults are over, everybody comes to rest, and stays so
 *   end.c        what must hold then: everybody agrees, and nothing that was acknowledged is lost
 *   repeat.c     checks that a fault has prevented, and that are repeated after it
 *   marks.c      interesting states that were reached
 *   excuses.c    what was accepted because of a fault */
#ifndef SIM_SRC_ORACLE_PROMISES_H
#define SIM_SRC_ORACLE_PROMISES_H

#include "oracle/hash_table.h"
#include "sim/excuses.h"
#include "sim/marks.h"
#include "world/inside.h"

#include "replica/catalog.h"
#include "replica/error.h"
#include "replica/merkle.h"

#define VOLUMES_WATCHED 8
#define OPS_LOOKED_AT   16 /* of one delta in one snapshot: a torn one lacks the last, or the first */

struct dot_key {
    uint64_t volume;
    struct replica_dot dot;
};

/* One delta, as it was first seen. */
struct delta_seen {
    size_t volume;
    struct replica_dot dot;
    struct replica_stamp stamp;
    struct replica_vector deps;
    struct replica_hash proposal; /* of all that its writer proposed, carried bytes aside */
    uint8_t *ops;                 /* owned; NULL: its op list is a content that nobody had yet */
    size_t ops_size;
    bool revealed; /* another store than its coordinator has it: its dot is taken for good */
    /* Its coordinator lost it before that, and its dot means something else now; or it lay beyond a cut */
    bool lost;
    struct replica_id writer;
    bool is_catalog;
    uint8_t *conditions; /* owned; NULL: it has none */
    size_t conditions_size;
    bool is_applied;         /* on any node; only in a world with a bucket */
    struct delta_seen *twin; /* another dot of the same commit id */
};

/* The contents that a voter had to have as bytes when it held their deltas, until it drops them. */
struct backlog_seen {
    struct backlog_content {
        struct replica_content_id id;
        bool was_referenced; /* by the node's map, which has a commit only after the node has held it */
    } * contents;
    size_t n, capacity;
    uint64_t reviewed_ms;
    uint64_t life, bytes; /* of its store, at the last check */
};

/* What the oracles of buckets keep of a volume. */
struct data_watched {
    struct gossip_volume_bucket bucket; /* epoch 0: it has none */
    bool is_taken_over;                 /* The bucket has a claim of a later epoch. */
    bool lacks_owner;                   /* When the erasure began, no volume had won the prefix. */
    bool has_won;                       /* Its `owner` object has been written, at any time. */
    bool is_erasing;                    /* Some node has seen that in the registry. */
    bool was_scheduled;                 /* likewise, even if the volume was undeleted since */
    size_t voters_min;                  /* the fewest that it has had */
    struct hash_table winners;          /* target → its newest committed version */
    struct hash_table files;            /* content id → how many of those reference it */
    struct replica_location *locations; /* all that were committed */
    size_t locations_n, locations_capacity;
    struct replica_vector flushed; /* what FLUSH has confirmed */
};

/* What one node was last seen to have of a volume. */
struct replica_seen {
    uint64_t whole_seq; /* The states before this place may omit the trees of tags. */
    uint32_t identity;  /* of the node: another store has its own past */
    uint64_t life;
    struct replica_vector stored, held, applied;
    struct replica_vector promised; /* told to others as held */
    uint64_t base_seq, swept_floor;
    struct backlog_seen backlog;
    const struct delta_seen **unlocated; /* It holds them for locations that it has yet to replay. */
    size_t unlocated_n, unlocated_capacity;
};

struct volume_watched {
    struct replica_id id;
    struct replica_vector floor; /* join of what reloads showed and commits returned */
    uint64_t hlc_high;           /* acknowledged */
    uint64_t minting;            /* of the newest configuration that was seen */
    struct replica_seen *nodes;
    struct delta_seen **deltas; /* owned, in the order in which they were first seen */
    size_t deltas_n, deltas_capacity;
    enum gossip_phase phase;            /* the newest that any node has heard of */
    struct gossip_configuration newest; /* the same, in full; epoch 0: none yet */
    struct data_watched data;
    bool was_deleted;    /* in the registry of some node */
    uint64_t purged_hlc; /* of the first commit of the newest purge that has run to its end */
};

/* A commit that returned success. */
struct acknowledged {
    size_t volume;
    struct replica_dot dot;
};

struct control_seen {
    uint64_t life, term, commit, durable;
    int role;
    uint64_t members_epoch;
    int members_phase;
    uint64_t index; /* of the registry */
    size_t volumes_n;
};

struct purge_watched {
    bool is_watched;
    size_t node;
    struct replica_id volume;
    struct gossip_survey *survey; /* NULL: the next one begins at next_ms */
    uint64_t life, next_ms;
    struct replica_id digest; /* of the survey */
};

/* A comparison that damage or a failed store has prevented. */
struct postponed_read {
    size_t node;
    const struct delta_seen *delta; /* to look for in the node's map; NULL: the view is compared instead */
    struct replica_id view;
};

struct oracle {
    struct purge_watched purge;
    struct hash_table absentees; /* store → 1: it counted as offline at the barrier of a purge */
    bool history_lost;           /* world_expect_lost_history */
    size_t nodes_n;
    struct volume_watched volumes[VOLUMES_WATCHED];
    size_t volumes_n;
    struct hash_table dots;      /* struct dot_key → struct delta_seen * */
    struct hash_table commits;   /* commit id → struct delta_seen *, the first of its dots */
    struct hash_table refused;   /* commit id → 1: given up, nothing happened */
    struct hash_table states;    /* hash of a volume and a vector → state hash */
    struct hash_table views;     /* view → struct replica_vector that it has shown */
    struct hash_table causes;    /* commit id → struct replica_vector that its view showed when it began */
    struct hash_table floors;    /* commit id → struct replica_vector that had returned when it began */
    struct hash_table abandoned; /* view → what leftover.c knows of its writer */
    struct acknowledged *acknowledged;
    size_t acknowledged_n, acknowledged_capacity;
    /* Commit id → that of the view's commit before it, for whose callers it goes on */
    struct hash_table parts;
    struct world_call **committing; /* commits that are not answered yet */
    size_t committing_n, committing_capacity;
    const struct world_call **due; /* puts that an acknowledged commit had to publish */
    size_t due_n, due_capacity;
    struct replica_id cluster;        /* zero: none was founded yet */
    struct control_seen *controls;    /* by node */
    struct hash_table leaders;        /* term → store */
    struct hash_table entries;        /* (index, term) → struct entry_seen */
    struct hash_table decided;        /* index → term */
    uint64_t decided_index;           /* the highest */
    struct hash_table configurations; /* (volume, epoch, phase) → hash of the voters */
    struct oracle_groups *groups;
    struct postponed_read *reads;
    size_t reads_n, reads_capacity;
    bool is_repeating; /* those reads, so none can be postponed again */
    uint64_t marks[WORLD_MARKS];
    uint64_t excuses[WORLD_EXCUSES];
};

/* oracle.c */
/* The bytes that got this id when they were written; NULL: no put of this world wrote them. */
const uint8_t *oracle_written_as(const struct world *world, const struct replica_content_id *content);
bool oracle_is_voter(const struct world *world, size_t node, size_t volume);
/* As that node, which is up, knows it. What is under way in a deleted volume stays so: it may be undeleted. */
bool oracle_is_deleted(const struct world *world, size_t node, const struct replica_id *volume);
/* The node's replica; NULL if it is down, is not attached, or has read only tags and keeps its replica empty. */
const struct replica_volume *oracle_replica(const struct world *world, size_t node, size_t volume);

/* ledger.c */
void ledger_close(struct oracle *oracle);
/* A node has stored that dot. */
void ledger_stored(struct world *world, size_t node, size_t volume, const struct replica_dot *dot);
struct delta_seen *ledger_find(const struct oracle *oracle, size_t volume, const struct replica_dot *dot);
/* The first of its dots, the others being its twins; NULL: it has none. */
struct delta_seen *ledger_commit(const struct oracle *oracle, const struct replica_id *commit);
/* That commit was given up: neither before nor later may it have a dot, but for those that a cut took back. */
void ledger_refuse(struct world *world, size_t node, const struct replica_id *commit);
bool ledger_is_refused(const struct oracle *oracle, const struct replica_id *commit);
/* An older copy of its writer's disk has the commit in flight. Only the lost state knew whether it was given up. */
void ledger_resume(struct oracle *oracle, const struct replica_id *commit);
void ledger_minter_stopped(struct world *world, size_t node);
/* Voters have changed: what their actors had beyond the cut never was, so it must not have been acknowledged. */
void ledger_end(struct world *world, size_t volume, const struct gossip_configuration *configuration);
/* Its op list, from a store that has it. */
void ledger_read_ops(struct world *world, size_t node, struct delta_seen *delta);
/* A key for the path or the object that an op writes. */
struct replica_hash ledger_target_of(const struct replica_op *op);
/* Each op of a delta until visit returns other than 0; of one whose op list nobody had: none. */
void ledger_each_op(const struct delta_seen *delta, int (*visit)(void *context, const struct replica_op *op),
                    void *context);

/* times.c: compares a node's replica with an equal one of a lower node. */
void oracle_times_end(struct world *world, size_t node, size_t volume);
/* usage.c. The first says why a replica is not at rest yet, or returns NULL. */
const char *oracle_usage_at_rest(const struct world *world, size_t node, size_t volume);
void oracle_usage_end(struct world *world, size_t node, size_t volume);

/* replica.c */
void oracle_replica_look(struct world *world, size_t node, size_t volume);
void oracle_replica_sent(struct world *world, size_t node, const struct gossip_send *send,
                         const uint8_t *bytes);

/* snapshot.c: a node has applied more; before: what it had. */
void snapshot_applied(struct world *world, size_t node, size_t volume, const struct replica_vector *before);
/* Looks for a delta in the node's newest state. */
void snapshot_check_delta(struct world *world, size_t node, const struct delta_seen *delta);
/* A view shows that place, which stands for that vector. */
void snapshot_shown(struct world *world, size_t node, size_t volume, uint64_t apply_seq,
                    const struct replica_vector *vector);

/* commit.c: a delta was minted for a commit that a view here began */
void commit_minted(struct world *world, size_t node, const struct delta_seen *delta);
void commit_follow(struct world *world, size_t node);
void commit_started(struct world *world, struct world_call *call);
void commit_answered(struct world *world, struct world_call *call);

/* condition.c */
void condition_minted(struct world *world, size_t node, struct delta_seen *commit);
void condition_failed(struct world *world, const struct world_call *call);
void commit_note_acknowledged(struct world *world, const struct world_call *call,
                              const struct replica_dot *dot);

/* leftover.c */
void oracle_leftover_init(struct oracle *oracle);
/* The view is about to be marked. */
void oracle_leftover_abandoned(struct world *world, size_t node, const struct replica_view *view,
                               bool has_last_commit);
void oracle_leftover_inherited(struct world *world, const struct replica_id *view,
                               const struct world_call *edit);
/* Whether an edit that begins now may become a part of its view's leftovers. */
bool oracle_leftover_is_mixed(const struct world *world, const struct world_call *edit);
/* Whether an automatic commit may have found a later write of another view at the put's path. */
bool oracle_leftover_may_lose(const struct world *world, const struct world_call *put);
/* The call is for an automatic commit. */
void oracle_leftover_requested(struct world *world, struct world_call *call);
void oracle_leftover_committed(struct world *world, const struct world_call *call,
                               const struct replica_dot *dot);
/* Whether the path lies in lost+found. */
bool oracle_leftover_is_aside(struct replica_path path);

/* shared.c */
void oracle_shared_answered(struct world *world, struct world_call *call);
void oracle_shared_end(struct world *world);

/* group.c */
void oracle_group_init(struct oracle *oracle);
void oracle_group_close(struct oracle *oracle);
void oracle_group_look(struct world *world, size_t node);
void oracle_group_node_loaded(struct world *world, size_t node);
void oracle_group_minted(struct world *world, size_t node, struct delta_seen *delta);
/* The ledger has the delta's op list. If it is a group commit, it must have exactly the changes of its members. */
void oracle_group_compare(struct world *world, size_t node, const struct delta_seen *delta);
/* The call of a rank that still waits for the others on that view, or NULL. */
const struct world_call *oracle_group_find_waiting(const struct world *world, const struct replica_id *view);
void oracle_group_succeeded(struct world *world, const struct world_call *call,
                            const struct replica_dot *dot);
/* Runs until the nodes have released everything that belonged to group commits. */
void oracle_group_end(struct world *world);

/* reload.c */
/* A node starts with this view, whose disk is as it was some time ago: what it shows now is where it begins
 * again. */
void reload_view_went_back(struct world *world, const struct replica_view_info *info);
/* A node starts with this view: it must not show less than in an earlier life. */
void reload_look_at_view(struct world *world, size_t node, const struct replica_view_info *info);
void reload_answered(struct world *world, struct world_call *call);

/* control.c */
void oracle_control_init(struct oracle *oracle);
void oracle_control_close(struct oracle *oracle);
void oracle_control_look(struct world *world, size_t node);

/* contents.c */
void contents_announced(struct world *world, size_t node, const struct gossip_send *send,
                        const uint8_t *bytes);

/* bucket.c, bucket_point.c */
void oracle_bucket_watch(struct data_watched *data);
void oracle_bucket_unwatch(struct volume_watched *watched, size_t nodes);
void oracle_bucket_look(struct world *world, size_t node, size_t volume);
void oracle_bucket_applied(struct world *world, size_t node, struct delta_seen *delta);
/* The node holds a delta that references the content. */
void oracle_bucket_held(struct world *world, size_t node, size_t volume,
                        const struct replica_content_id *content);
void oracle_bucket_point_flushed(struct world *world, const struct world_call *call);
/* Whether any locations cover the content. */
bool oracle_bucket_covers(const struct replica_volume *replica, const struct replica_content_id *content);

/* purge.c */
bool oracle_purge_is_secret(struct replica_path path);
void oracle_purge_look(struct world *world, size_t node);
/* All nodes are at rest. ms: for coming to rest again, after a purge that had to be repeated. */
void oracle_purge_end(struct world *world, uint64_t ms);

/* tags.c */
/* The digest of what a map shows below root. Errors: those of replica_map_list. */
int oracle_tags_digest(const struct replica_map *map, uint64_t seq, struct replica_path root,
                       char ret_text[2 * REPLICA_ID_SIZE + 1]);
void oracle_tags_look(struct world *world, size_t node, const struct replica_volume *replica);

/* bounds.c */
void bounds_look(struct world *world, size_t node);
/* What is longer than it may be when nothing is under way; NULL: nothing. */
const char *bounds_at_rest(struct world *world, size_t node);
void bounds_end(struct world *world);

/* rest.c */
/* Whether this node has to come to rest: all do, or, if there is a core (world_link_set_core), those in it;
 * the others stay as they are. */
bool rest_counts(const struct world *world, size_t node);
bool rest_counts_all(const struct world *world);
/* Whether a stored delta has to stay uncommitted until its coordinator is replaced. That voter has lost its disk after minting, and
 * the only other one with the data has ended the proposal's lease before it heard of the dot. */
bool rest_has_orphan(const struct world *world, size_t volume);
/* Ends all faults of those who count, and runs until nothing is under way among them. ms: for each wait. What
 * does not come to rest is the world's failure. */
void rest_reach(struct world *world, uint64_t ms);

/* repeat.c */
void repeat_postpone_read(struct world *world, struct postponed_read read);
/* The same after REPLICA_E_CORRUPT. It fails the world unless the node's store is really damaged. */
void repeat_postpone_damaged_read(struct world *world, struct postponed_read read);
/* Rebuilds the damaged maps of nodes with postponed reads. Returns whether there were any. */
bool repeat_rebuild_maps(struct world *world);
/* Call it when all nodes are at rest, and those maps are rebuilt. */
void repeat_reads(struct world *world);
/* Ends the references of open files and outdated views to data that a liar has uploaded. */
void repeat_release_false_files(struct world *world);
/* Whether no node has that store any more. */
bool repeat_is_store_lost(const struct world *world, const struct replica_id *store);
/* Whether the registry of any node names such a store as a voter. */
bool repeat_has_lost_voter(const struct world *world, size_t volume);
/* Once all faults are over: runs until those voters are replaced and all nodes are at rest. Returns whether there were any. */
bool repeat_replace_lost_voters(struct world *world, size_t volume);

/* marks.c */
void oracle_mark(struct world *world, enum world_mark mark);

/* excuses.c. Call it only when the oracle would otherwise fail or skip a check. Returns `applies`, and counts it. */
bool oracle_excuse(const struct world *world, enum world_excuse excuse, bool applies);

#endif
