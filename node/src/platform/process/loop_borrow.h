/* loop_borrow: another thread acts as the loop while the loop is idle.
 *
 * Waking the loop for a short call costs more than the call. A borrower may use everything that is marked "loop only",
 * under the rules for a callback. Posts, timers and watches still run only on the loop's own thread. */
#ifndef NODE_LOOP_BORROW_H
#define NODE_LOOP_BORROW_H

#include "platform/process/loop.h"

/* Any thread; never waits. Returns false if the loop is busy, borrowed, stopped, or has pending posts, which a borrower
 * must not overtake. After true, the same thread must call node_loop_return. */
bool node_loop_borrow(struct node_loop *loop);
void node_loop_return(struct node_loop *loop);

#endif
