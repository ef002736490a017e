/* dashboard: the page that a node serves to browsers (docs/guides/dashboard.md). Loop thread only.
 *
 * It knows nothing of volumes or members. It is a client of the node's API like any other program: who asks for a link
 * over the socket lends it his rights, and what a browser with that link wants to know goes over a connection that has
 * them. So whatever is allowed, checked or limited there is so here.
 *
 * Layers: links (who may) → visitor (his connection, calls over it) → serve (paths, guards) → methods, events, files. */
#ifndef NODE_DASHBOARD_DASHBOARD_H
#define NODE_DASHBOARD_DASHBOARD_H

#include "platform/config/policy.h"
#include "platform/process/loop.h"
#include "replica/buffer.h"

#define NODE_DASHBOARD_URL_MAX    256
#define NODE_DASHBOARD_LIFE_S     (12 * 3600)  /* of a link, unless it is said: a working day */
#define NODE_DASHBOARD_LIFE_MAX_S (30 * 86400) /* a screen on the wall gets another one each month */

struct node_dashboard;

/* What it needs of the node. */
struct node_dashboard_options {
    const char *address;    /* as process/http.h has it */
    const char *public_url; /* as config/public_url.h has it; NULL: there is no reverse proxy */
    /* As node_api_connect. */
    int (*connect)(void *context, const struct node_visitor *visitor, int *ret_fd);
    /* What --metrics serves, for who has no link. */
    void (*write_metrics)(void *context, struct replica_buffer *page);
    /* A request was refused before it reached the API. May be NULL. */
    void (*on_refused)(void *context, const char *reason);
    void *context;
};

/* Errors: those of node_http_new; ret_message: malloc'ed, returned to the caller. */
int node_dashboard_new(struct node_loop *loop, const struct node_dashboard_options *options,
                       struct node_dashboard **ret_dashboard, char **ret_message);
void node_dashboard_destroy(struct node_dashboard **dashboard);

struct node_dashboard_link {
    char url[NODE_DASHBOARD_URL_MAX];
    uint64_t ends_ms; /* since 1970 */
};
/* A link to the page with the rights of the visitor, for life_s seconds or until the process ends. Errors: BUSY (there
 * are too many), NOMEM. */
int node_dashboard_lend(struct node_dashboard *dashboard, const struct node_visitor *visitor, uint32_t life_s,
                        struct node_dashboard_link *ret_link);

/* The links, for the node that is made anew in place of this one, in the same process and with the same configuration.
 * Returned to the caller; NULL: there is no dashboard, or no memory, and then they end. */
struct node_dashboard_kept *node_dashboard_keep(const struct node_dashboard *dashboard);
/* Of a new dashboard, before its loop runs. kept is taken. Either may be NULL: without a dashboard the links end. */
void node_dashboard_take_up(struct node_dashboard *dashboard, struct node_dashboard_kept **kept);

struct node;
extern const struct node_service NODE_DASHBOARD_SERVICE;
struct node_dashboard *node_get_dashboard(struct node *node); /* NULL without --http */

#endif
