/* held: keeps a file of the command's view open while the command reads it in parts, so that the voters keep its data. */
#ifndef CLI_HELD_H
#define CLI_HELD_H

#include <stdint.h>

struct cli;

/* Returns a handle, or 0 if there is none: the node is older, or --at names a version of the history. */
uint64_t cli_held_open(struct cli *cli, const char *path);
/* The handle may be 0. */
void cli_held_close(struct cli *cli, uint64_t handle);

#endif
