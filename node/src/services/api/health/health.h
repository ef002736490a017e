/* health: the one judge of what is wrong with a node and its cluster. `status`, `doctor`, `top`, `wait`, the dashboard and
 * the metric `remora_problems` show its list, and have no rules of their own for these problems.
 *
 * The judge reads what the node already knows. It sends no message and keeps no state, so it costs nothing until somebody
 * asks, and a problem ends with its cause. The method node.health (method.h) adds what takes a request or may block.
 * Loop thread only. */
#ifndef NODE_HEALTH_HEALTH_H
#define NODE_HEALTH_HEALTH_H

#include "services/api/api.h"
#include "services/api/health/codes.h"

#define HEALTH_TEXT_SIZE   1024
#define HEALTH_REMEDY_SIZE 512
#define HEALTH_OF_CODE_MAX 8 /* Further problems with the same code are only counted. */

struct health_problem {
    enum health_code code;
    char text[HEALTH_TEXT_SIZE]; /* It may quote other nodes, so it is untrusted. */
    char remedy[HEALTH_REMEDY_SIZE];
    char redacted[HEALTH_TEXT_SIZE]; /* the text without names and paths */
};

/* Who asks. A problem that names a volume is left out unless the viewer may read that volume. */
struct health_viewer {
    bool (*may_read)(const void *context, const char *volume); /* The name "" stands for all volumes. */
    const void *context;
};

struct health {
    struct health_problem *problems; /* in the order of their codes; without memory, they are only counted */
    size_t n;
    size_t counts[HEALTH_CODES];

    /* For the rules */
    struct node_api *api;
    struct node *node;
    const struct gossip_peer *peer;
    struct health_viewer viewer;
};

/* viewer: copied; NULL if everything may be seen. */
void health_init(struct health *health, struct node_api *api, const struct health_viewer *viewer);
void health_close(struct health *health);

/* Adds all problems that the node knows of. */
void health_judge(struct health *health);
/* Whether there is no error. */
bool health_is_working(const struct health *health);
const char *health_severity_name(enum health_severity severity);

/* The gauge remora_problems, which has a series for every code. */
void health_write_metrics(struct node_api *api, struct replica_buffer *page);

#endif
