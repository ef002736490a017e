/* warm: what `remora warm`, `pin`, `unpin` and `evict` share: they are about what lies on this node, though others keep
 * it, and take VOL [PATH…]. */
#ifndef CLI_WARM_H
#define CLI_WARM_H

#include "tools/cli/cli.h"

/* A method about VOL [PATH…], with an option of its own or NULL. The result is to be closed. 0 or an exit code. */
int cli_warm_call(struct cli *cli, const char *method, const char *option, bool value,
                  struct cli_result *ret_result);
/* The object of --json is the answer itself. */
void cli_warm_print_json(const struct cli_result *result);
/* volume.warm or volume.pin, from the connection to what is told in the end. 0 or an exit code. */
int cli_warm_run(struct cli *cli, const char *method, bool pins);

#endif
