/* patience: whoever sits before a terminal learns what a verb waits for, once the node has been silent for two
 * seconds. Without a terminal, and with --quiet, all of this does nothing. */
#ifndef CLI_PATIENCE_H
#define CLI_PATIENCE_H

#include <stdint.h>

#define CLI_SILENCE_MS 2000 /* of a verb that waits */

struct cli;

/* Around a call that may wait for a majority. Between the two a timer interrupts the waiting, so that the progress
 * callback is called, which looks. */
void cli_patience_begin(struct cli *cli);
void cli_patience_end(struct cli *cli);
/* bytes: as the progress callback has them; while they grow, nobody needs to be told. */
void cli_patience_look(struct cli *cli, uint64_t bytes);
/* The same for a volume that the command's words do not name, such as that of a URL. */
void cli_patience_look_at(struct cli *cli, const char *volume, uint64_t bytes);

#endif
