/* own_endpoints: keeps the node from taking itself for its bucket or for the Hub.
 *
 * A shell exports AWS_ENDPOINT_URL or HF_ENDPOINT so that its programs read through the node. The node finds
 * the real servers by the same variables, and `up` passes on the caller's environment. */
#ifndef CLI_BACKGROUND_OWN_ENDPOINTS_H
#define CLI_BACKGROUND_OWN_ENDPOINTS_H

#include "tools/cli/cli.h"

#include <sys/types.h>

/* Each of this process's variables that leads to an endpoint of the node gets the value that the `running` node
 * has, or is removed. `settings` are those of background_process_check, and `running` may be 0. */
int background_own_endpoints_hide(const struct cli_value *settings, pid_t running, bool warns);

#endif
