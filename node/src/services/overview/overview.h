/* overview: what the cluster is doing, as far as this node can tell without being a burden to anybody. Loop thread
 * only.
 *
 * Each node can say what it fetches, and from whom: its sheet. While somebody looks, this node asks a few others for
 * theirs, once a second, and remembers what they said: a small cluster is seen whole at once, a large one within
 * some seconds, those first where something moves. While nobody looks, nobody is asked. Nodes of an older version do
 * not answer, and nothing depends on any of it. */
#ifndef NODE_OVERVIEW_OVERVIEW_H
#define NODE_OVERVIEW_OVERVIEW_H

#include "daemon/shell/node.h"
#include "gossip/swarm_report.h"
#include "services/overview/bottleneck.h"

#define NODE_SHEET_TRANSFERS_MAX 64   /* that a node tells of: those that stand still, and the largest */
#define NODE_SHEET_PATH_MAX      1023 /* bytes; longer names are not told */
#define NODE_SUBJECTS_MAX        32   /* contents whose copies are counted: the largest */

struct node_sheet_transfer {
    struct gossip_swarm_transfer swarm;
    char path[NODE_SHEET_PATH_MAX + 1]; /* one that names the content; "": none is known there */
};

/* What a node says of itself. */
struct node_sheet {
    struct gossip_swarm_rates rates;
    uint64_t saved_bytes; /* by the differences that the node has received since its start */
    uint64_t fetching;    /* contents */
    bool more;            /* there are transfers that it does not tell of */
    enum node_bottleneck limit;
    size_t transfers_n;
    struct node_sheet_transfer transfers[NODE_SHEET_TRANSFERS_MAX];
};

struct node_overview;

/* Errors: NOMEM. */
int node_overview_new(struct node *node, struct node_overview **ret_overview);
void node_overview_destroy(struct node_overview **overview);
/* A message of another node. */
void node_overview_heard(struct node_overview *overview, const struct gossip_principal *from, uint8_t type,
                         const uint8_t *payload, size_t n);

/* Looks at this node anew; others: asks them, too. Neither if that was done within the last second. False: not all
 * have answered yet, call again in a moment. Who did not answer last time is not waited for, and nobody for long. */
bool node_overview_refresh(struct node_overview *overview, bool others);
/* How many other nodes were asked last. */
size_t node_overview_asked(const struct node_overview *overview);

/* This node's sheet, or the last one of another. Borrowed until the next call. NULL: it has not answered lately. */
const struct node_sheet *node_overview_of(struct node_overview *overview, const struct replica_id *store,
                                          uint64_t *ret_age_ms);

/* A content that is under way to some node. */
struct node_overview_content {
    struct replica_id volume;
    struct replica_content_id content;
    uint64_t copies; /* the fewest of any chunk, among this node and those that have answered */
};
size_t node_overview_copies_count(struct node_overview *overview,
                                  struct node_overview_content ret_contents[NODE_SUBJECTS_MAX]);

struct doctor_report;
/* Says what has limited this node's last load, if there was one recently. */
void node_overview_load_diagnose(const struct node_overview *overview, struct doctor_report *report);

#define NODE_MODULE_OVERVIEW 64

extern const struct node_service NODE_OVERVIEW_SERVICE;
struct node_overview *node_get_overview(struct node *node);

#endif
