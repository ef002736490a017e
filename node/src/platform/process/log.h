/* log: what the node says to the operator, a line for each event on standard error. Process-wide, because an
 * operator has one standard error. */
#ifndef NODE_LOG_H
#define NODE_LOG_H

#include <stdbool.h>

/* level, event, then key=value text; or JSON by configuration. Any thread. */
enum node_log_level { NODE_LOG_DEBUG, NODE_LOG_INFO, NODE_LOG_WARNING, NODE_LOG_ERROR };
void node_log(enum node_log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* level: lines below it are dropped (enum node_log_level). Once, before threads start. */
void node_log_configure(int level, bool json);

#endif
