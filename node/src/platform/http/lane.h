/* lane: one thread that runs attempts on its own pool of connections. Private to this folder; for the loop's
 * thread. */
#ifndef HTTP_LANE_H
#define HTTP_LANE_H

#include "platform/http/client.h"

struct http_lane;

/* options is borrowed for the lane's life. Errors: NOMEM. */
int http_lane_new(struct node_loop *loop, const struct http_options *options, struct http_lane **ret_lane);
/* No attempt may be running. */
void http_lane_destroy(struct http_lane **lane);

/* Runs one attempt, and then posts request->internal.post to the loop. Until then the results are the lane's. */
void http_lane_add(struct http_lane *lane, struct http_request *request);
/* Makes the lane notice cancelled requests. */
void http_lane_wake(struct http_lane *lane);

#endif
