/* events: what changes, told to all browsers of a visitor that watch (server-sent events). The node is asked once a
 * second for all of them, and not at all while nobody watches. An answer that is what it was before is told to nobody.
 *
 * A browser that reads slowly gets the newest of each kind when it reads again: nothing queues up for it. */
#ifndef NODE_DASHBOARD_EVENTS_H
#define NODE_DASHBOARD_EVENTS_H

#include "platform/process/http.h"
#include "replica/list.h"

#define DASHBOARD_STREAMS_MAX 32

enum dashboard_event {
    DASHBOARD_STATUS,
    DASHBOARD_MEMBERS,
    DASHBOARD_TRANSFERS,
    DASHBOARD_BEAT,
    DASHBOARD_EVENTS_N
};

/* The text of an event, shared by all that are sending it. */
struct dashboard_text {
    unsigned holds;
    struct replica_buffer bytes;
};

struct dashboard_section {
    struct replica_buffer answer; /* of the API, as it was last time */
    struct dashboard_text *text;  /* held; NULL: nothing yet */
    uint64_t version;             /* counts its changes */
    bool asked;                   /* the answer is under way */
};

struct dashboard_stream;
struct dashboard_visitor;

struct dashboard_events {
    struct dashboard_section sections[DASHBOARD_EVENTS_N];
    struct replica_list streams;
    uint64_t beaten_ms;
};

/* GET /events. link: its number; the stream ends with it. */
void dashboard_events_serve(struct dashboard_visitor *visitor, struct node_http_request *request,
                            uint64_t link);
/* Each second. */
void dashboard_events_tick(struct dashboard_visitor *visitor);
/* The connection to the node has ended; answers are not coming any more. */
void dashboard_events_reset(struct dashboard_events *events);

#endif
