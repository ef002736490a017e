/* thread: starts the node's threads. They take no signals, which are the main thread's, except those of their own faults. */
#ifndef NODE_THREAD_H
#define NODE_THREAD_H

#include <pthread.h>

/* Runs run(context). name: for whoever looks at a running node (top -H); at most 15 bytes. The caller joins or detaches
 * the thread. Errors: NOMEM. */
int node_thread_start(const char *name, void *(*run)(void *context), void *context, pthread_t *ret_thread);

#endif
