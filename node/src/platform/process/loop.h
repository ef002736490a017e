/* loop: the node's one core thread. Everything that touches the peer, the views or an API session runs here; other
 * threads post.
 *
 * epoll underneath. Callbacks run one at a time; none may block. All functions but node_loop_post, node_loop_stop
 * and those that tell the time are for the loop's own thread. */
#ifndef NODE_LOOP_H
#define NODE_LOOP_H

#include "replica/list.h"

#include <stdbool.h>
#include <stdint.h>

struct node_loop;
struct node_watch;

/* Errors: REPLICA_E_NOMEM, REPLICA_E_IO. */
int node_loop_new(struct node_loop **ret_loop);
void node_loop_destroy(struct node_loop **loop);
/* Runs until node_loop_stop; callbacks posted before the stop still run. */
int node_loop_run(struct node_loop *loop);
void node_loop_stop(struct node_loop *loop);
/* For assertions: whether this thread may touch what is the loop's. It may if it runs the loop, or if no thread
 * does, as while a node starts and ends. */
bool node_loop_is_here(const struct node_loop *loop);

/* Calls ready(context, events) when fd is readable/writable (EPOLLIN, EPOLLOUT, level-triggered). fd stays
 * the caller's. */
int node_loop_watch(struct node_loop *loop, int fd, uint32_t events,
                    void (*ready)(void *context, uint32_t events), void *context,
                    struct node_watch **ret_watch);
int node_loop_watch_change(struct node_watch *watch, uint32_t events);
void node_loop_watch_destroy(struct node_watch **watch); /* safe inside its own callback */

/* Any thread: call(context) will run on the loop, in order of posting. Never fails: callers embed the item. */
struct node_post {
    void (*call)(void *context);
    void *context;
    struct replica_link link; /* private */
};
void node_loop_post(struct node_loop *loop, struct node_post *post); /* post is borrowed until it is called */

/* Calls expired(context) once at about that monotonic time; setting again moves it, UINT64_MAX disarms. There are
 * few timers, so they are kept in a plain list. */
struct node_timer;
int node_loop_timer_new(struct node_loop *loop, void (*expired)(void *context), void *context,
                        struct node_timer **ret_timer);
void node_loop_timer_set(struct node_timer *timer, uint64_t at_ms);
void node_loop_timer_destroy(struct node_timer **timer);

uint64_t node_now_ms(void); /* monotonic */
uint64_t node_now_us(void);
uint64_t node_wall_ms(void); /* since 1970 */

#endif
