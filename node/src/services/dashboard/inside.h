/* The inside of the dashboard, shared by its files. */
#ifndef NODE_DASHBOARD_INSIDE_H
#define NODE_DASHBOARD_INSIDE_H

#include "client/field.h"
#include "platform/config/public_url.h"
#include "platform/process/http.h"
#include "replica/list.h"
#include "services/dashboard/calls.h"
#include "services/dashboard/dashboard.h"
#include "services/dashboard/events.h"
#include "services/dashboard/links.h"
#include "services/dashboard/views.h"

#define DASHBOARD_COOKIE_NAME 16

struct node_dashboard {
    struct node_loop *loop;
    struct node_dashboard_options options;
    char *address;
    struct node_public_url public_url;  /* all parts are empty if there is none */
    char cookie[DASHBOARD_COOKIE_NAME]; /* what the names of its cookies begin with */
    struct node_http *http;
    struct dashboard_links links;
    struct replica_list visitors;
    struct node_timer *tick;
    bool ticking;
    bool ending;
};

/* All links that lend the same rights are one visitor: they share its connection, views and events. A connection takes on
 * only so many calls at once (api/connection.h), so what may wait for other nodes is asked by a visitor of its own. */
struct dashboard_visitor {
    struct node_dashboard *dashboard;
    struct node_visitor who;
    bool apart;                    /* made for one request */
    unsigned holds;                /* links and requests; the last one ends it */
    struct dashboard_calls *calls; /* NULL: not connected */
    struct dashboard_views views;
    struct dashboard_events events;
    struct replica_link link;
};

/* visitor.c */
/* The one with these rights; held. NULL: no memory. */
struct dashboard_visitor *dashboard_visitor_of(struct node_dashboard *dashboard,
                                               const struct node_visitor *who);
/* Another one with the same rights, for one request: what it asked for is given up, and its views are closed, when it is
 * released. Held. NULL: no memory. */
struct dashboard_visitor *dashboard_visitor_apart(const struct dashboard_visitor *visitor);
void dashboard_visitor_hold(struct dashboard_visitor *visitor);
void dashboard_visitor_release(struct dashboard_visitor *visitor);
/* Calls a method of docs/reference/api.md. answer is called later, once, unless the call is
 * forgotten. Returns its number, or 0: the node cannot be asked (it stops, or has no memory), and answer is not called. */
uint64_t dashboard_visitor_ask(struct dashboard_visitor *visitor, const char *method,
                               const struct field *params, dashboard_answer_fn answer, void *context);
void dashboard_visitor_forget(struct dashboard_visitor *visitor, uint64_t call);

/* dashboard.c */
/* now: also if the next one is not due yet. */
void dashboard_tick_soon(struct node_dashboard *dashboard, bool now);

/* serve.c */
void dashboard_serve(void *dashboard, struct node_http_request *request);
/* {"error": [symbol, text]} */
void dashboard_serve_refusal(struct node_http_request *request, unsigned status, const char *symbol,
                             const char *text);
/* An answer of the API as it is: {"result": …} or {"error": …}. The page tells people what it says, so both are
 * successes of HTTP. */
void dashboard_serve_answer(struct node_http_request *request, const struct dashboard_answer *answer);
/* The same with a status of HTTP. */
void dashboard_serve_json(struct node_http_request *request, unsigned status,
                          const struct dashboard_answer *answer);
void dashboard_serve_pack(struct replica_buffer *out, const struct dashboard_answer *answer);

/* Reads the argument `name`, which is a volume or a version. False: it is missing or invalid, and the request is answered. */
bool dashboard_serve_volume_of(struct node_http_request *request, const char *name,
                               char ret_volume[VERSION_WORD_MAX + 1]);
/* Leaves *ret_value as it is if the argument is missing. False: it is invalid, and the request is answered. */
bool dashboard_serve_number_of(struct node_http_request *request, const char *name, uint64_t *ret_value);

/* methods.c: GET /api/METHOD?… */
void dashboard_methods_serve(struct dashboard_visitor *visitor, struct node_http_request *request,
                             const char *method);
/* file.c: GET /file?volume=…&path=…[&at=…][&stamp=…] */
void dashboard_file_serve(struct dashboard_visitor *visitor, struct node_http_request *request);
/* restore.c: POST /restore?volume=…&path=…&at=… */
void dashboard_restore_serve(struct dashboard_visitor *visitor, struct node_http_request *request);

#endif
