/* space: what a voter does and reports when it has no space for a commit. The shell reads it between steps. */
#ifndef GOSSIP_SPACE_H
#define GOSSIP_SPACE_H

#include "gossip/control.h"
#include "gossip/member.h"
#include "replica/codec.h"

#define GOSSIP_SPACE_ADVICE_SIZE 768
#define GOSSIP_SPACE_PATH_SIZE   128 /* Of a longer path, the end is shown. */

/* Why a voter could not find out which history is safe to free. The values are those of the protocol. */
enum gossip_space_obstacle {
    GOSSIP_SPACE_NO_OBSTACLE,
    GOSSIP_SPACE_SILENT_NODE = 2, /* A live node has not reported its views. */
    GOSSIP_SPACE_OBSTACLES
};

/* Old versions that nodes have open (gossip/open_files.h), and the largest such file. */
struct gossip_space_leased {
    uint64_t bytes;
    struct replica_id volume; /* It is not sent. */
    char node[GOSSIP_NAME_MAX + 1];
    /* They are empty if they are unknown, or the receiver may not read that volume. */
    char volume_name[GOSSIP_VOLUME_NAME_MAX + 1], path[GOSSIP_SPACE_PATH_SIZE];
};

/* What keeps a voter's history from being freed. The sizes are upper bounds, because versions can share data. */
struct gossip_space_holders {
    uint64_t retained_bytes;  /* of volumes that do not free their history */
    uint64_t shown_bytes;     /* of versions that open views show */
    uint64_t lost_bytes;      /* of lost versions */
    struct replica_id viewer; /* a node with such a view */
    enum gossip_space_obstacle obstacle;
    struct replica_id obstacle_node;
    struct gossip_space_leased leased;
    uint64_t deleted_bytes; /* the files and the history of volumes that can be undeleted */
};
/* Removes the names that belong to other volumes than this one. */
void gossip_space_hide_others(struct gossip_space_holders *holders, const struct replica_id *volume);
void gossip_space_code_holders(struct replica_codec *c, struct gossip_space_holders *holders);

/* How long a node keeps the old versions of a volume, unless it runs out of space. min_ms <= bounded_ms <= max_ms. */
struct gossip_space_retention {
    uint64_t min_ms;     /* whatever the size of the history */
    uint64_t bounded_ms; /* while the history is within bounded_bytes */
    uint64_t bounded_bytes;
    uint64_t max_ms; /* while the history is within this percentage of the volume's size */
    uint32_t percent;
};

#define GOSSIP_SPACE_DAMAGED_MAX 64

/* The contents of a volume without a bucket that a voter has found damaged, and has not repaired yet. */
struct gossip_space_damage {
    struct replica_content_id contents[GOSSIP_SPACE_DAMAGED_MAX];
    size_t n;
    bool has_more;
};

/* The answer to GOSSIP_PEER_FREE_HISTORY is an array of these structs, which may be unaligned. */
struct gossip_space_voter {
    struct replica_id store;
    bool has_answered;
    uint64_t bytes; /* that it has freed */
    struct gossip_space_holders holders;
    uint64_t progress; /* It changes for as long as the voter copies the volume; 0: unknown. */
    struct gossip_space_retention retention;
    struct gossip_space_damage damage;
};

struct gossip_space_status {
    /* Times since the start that file data of a commit did not fit on this node. A retry counts again. */
    uint64_t refusals;
    /* The size of the history of the volumes that this node votes for, which it cannot evict. */
    uint64_t history_bytes;
    struct gossip_space_holders holders; /* as of the last attempt to free history */
    uint64_t freed_bytes;                /* of history, since the start, before it had expired */
    uint64_t freeing_steps;              /* that have scanned or released history, since the start */
    bool is_freeing;
};

/* History of one volume that was freed early. */
struct gossip_space_freed {
    struct replica_id volume;
    uint64_t bytes;
    bool is_requested; /* by an operator, and not for lack of space */
};

/* A clause to append to an error about a full node: the size of its deleted volumes and its history, what holds that, and
 * how to free it. It begins with "; ". where: "this node" or "a voter". */
void gossip_space_advise(const struct gossip_member *member, uint64_t history_bytes,
                         const struct gossip_space_holders *holders, const char *where,
                         char ret_text[GOSSIP_SPACE_ADVICE_SIZE]);

#endif
