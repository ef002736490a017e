/* calls: a client of the node's own API (docs/reference/api.md) that never waits: requests go out, answers come back on the
 * loop. */
#ifndef NODE_DASHBOARD_CALLS_H
#define NODE_DASHBOARD_CALLS_H

#include "platform/process/loop.h"
#include "replica/buffer.h"
#include "replica/pack.h"

/* Borrowed for the call. */
struct dashboard_answer {
    const char *symbol, *text; /* of an error, not terminated; symbol NULL: a success */
    size_t symbol_n, text_n;
    struct replica_pack_reader result; /* at the one item; nothing after an error */
};
typedef void (*dashboard_answer_fn)(void *context, const struct dashboard_answer *answer);

bool dashboard_calls_failed_with(const struct dashboard_answer *answer, const char *symbol);

struct dashboard_calls;

/* fd: a connected socket that does not block, taken. Errors: NOMEM, IO; then fd is still the caller's. */
int dashboard_calls_new(struct node_loop *loop, int fd, struct dashboard_calls **ret_calls);
/* Those that are open are not answered any more. Safe inside of an answer. */
void dashboard_calls_destroy(struct dashboard_calls **calls);
/* What is open is answered now, with UNAVAILABLE, and nothing can be asked any more. So it is when the node hangs up. */
void dashboard_calls_end(struct dashboard_calls *calls);
bool dashboard_calls_are_over(const struct dashboard_calls *calls);

/* params: a packed map, emptied. Returns the call's number, or 0: it cannot be made. answer is never called from
 * within. */
uint64_t dashboard_calls_begin(struct dashboard_calls *calls, const char *method,
                               struct replica_buffer *params, dashboard_answer_fn answer, void *context);
/* Its answer is not told any more. */
void dashboard_calls_forget(struct dashboard_calls *calls, uint64_t call);

#endif
