/* model: what a node's answers to cluster.status, cluster.transfers and node.health hold, as `cluster transfers` and `top`
 * show it. */
#ifndef CLI_OVERVIEW_MODEL_H
#define CLI_OVERVIEW_MODEL_H

#include "tools/cli/cli.h"

#define MODEL_NAME  64 /* of nodes, volumes and zones, NUL included; longer ones are cut */
#define MODEL_FEEDS 16 /* nodes that one transfer comes from */

struct model_feed {
    char node[MODEL_NAME];
    uint64_t rate, bytes;
};

struct model_transfer {
    char content[2 * REPLICA_HASH_SIZE + 1];
    char volume[MODEL_NAME], to[MODEL_NAME], stall[MODEL_NAME];
    char *path; /* "": unknown */
    uint64_t size, present, rate, duplicate_bytes, saved_bytes;
    struct model_feed from[MODEL_FEEDS];
    size_t from_n;
    uint64_t copies; /* the fewest of any part of it, among nodes that answered … */
    bool copies_known;
    bool is_in_bucket; /* A bucket or an origin supplies the chunks that no node has. */
};

struct model_node {
    char name[MODEL_NAME], zone[MODEL_NAME], state[MODEL_NAME], version[MODEL_NAME], limit[MODEL_NAME];
    uint64_t receive_rate, send_rate, fetching, age_ms, saved_bytes;
    bool answered;
};

struct model_volume {
    char name[MODEL_NAME];
    uint64_t files, size, last_commit_ms, behind, pending;
    bool known; /* the node follows it: files, size and last_commit_ms mean something */
    size_t voters, missing;
    char missing_names[4 * MODEL_NAME]; /* with their states */
};

struct model {
    struct model_node *nodes;
    struct model_transfer *transfers;
    struct model_volume *volumes;
    size_t nodes_n, transfers_n, volumes_n;
    uint64_t sampled;
    uint64_t prefetched_bytes, unread_bytes; /* of the node that was asked */
    bool more_transfers, more_volumes;
    char problem[CLI_MESSAGE_MAX]; /* the node's worst, with its remedy; "": it has none */
};

/* Each adds to what is there; model is {0} at first. Errors: NOMEM. */
int model_read_transfers(struct model *model, const struct cli_value *result);
int model_read_status(struct model *model, const struct cli_value *result);
void model_read_health(struct model *model, const struct cli_value *result);
void model_close(struct model *model);

/* For people: why a transfer stands still, and what to do. "": what a newer node means is not known here. */
const char *model_stall_text(const char *stall);
const char *model_stall_remedy(const char *stall);

#endif
