/* warm: what `remora warm`, `pin`, `unpin` and `evict` share: they are about what lies on this node, though others keep
 * it, and take VOL [PATH…]. */
#ifndef CLI_WARM_H
#define CLI_WARM_H

#include "tools/cli/cli.h"

/* Calls a method about VOL [PATH…], as cli_call_method does. */
int cli_warm_ask(struct cli *cli, const char *method, const struct field *options, struct cli_value **answer);
/* The same, and prints its answer with --json. `tell` gets the answer in either case. Returns 0 or an exit
 * code. */
int cli_warm_call(struct cli *cli, const char *method, const struct field *options,
                  void (*tell)(const struct cli *cli, const struct cli_value *answer));
/* volume.warm or volume.pin, from the connection to what is told in the end. 0 or an exit code. */
int cli_warm_run(struct cli *cli, const char *method);

#endif
