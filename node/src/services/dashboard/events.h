/* events: the state of the node, for all tabs of a visitor. The node is asked once a second for all of them, and not at
 * all while no tab polls. A poll is answered at once, with the sections that have changed since the tab's previous poll.
 *
 * Tabs poll because a browser opens at most six HTTP/1.1 connections to a host. If each tab kept one for a stream, the
 * seventh could not load. */
#ifndef NODE_DASHBOARD_EVENTS_H
#define NODE_DASHBOARD_EVENTS_H

#include "platform/process/http.h"

enum dashboard_event { DASHBOARD_STATUS, DASHBOARD_MEMBERS, DASHBOARD_TRANSFERS, DASHBOARD_EVENTS_N };

struct dashboard_section {
    struct replica_buffer json; /* the last answer of the API; empty: there is none yet */
    uint64_t changed_us;        /* monotonic */
    bool asked;                 /* The next answer is under way. */
};

struct dashboard_events {
    struct dashboard_section sections[DASHBOARD_EVENTS_N];
    uint64_t watched_until_ms; /* monotonic */
};

struct dashboard_visitor;

/* GET /events[?since=CURSOR] answers with
 *
 *     {"result": {"cursor": …, "now_ms": …, "writes": false, "events": [{"name": "status", "age_ms": …, "answer": {…}}]}} */
void dashboard_events_serve(struct dashboard_visitor *visitor, struct node_http_request *request);
/* Called each second. Returns whether a tab still polls. */
bool dashboard_events_tick(struct dashboard_visitor *visitor);
/* The connection to the node has ended, so the answers that are under way will not arrive. */
void dashboard_events_reset(struct dashboard_events *events);

#endif
