/* lock: for assertions that a lock is held where a function relies on it. */
#ifndef NODE_LOCK_H
#define NODE_LOCK_H

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>

/* Whether any thread holds it. So a caller that forgot to take it is noticed unless another thread has it at that moment: a plain
 * mutex does not tell whose it is. */
static inline bool node_lock_is_held(pthread_mutex_t *lock)
{
    return pthread_mutex_trylock(lock) == EBUSY;
}

#endif
