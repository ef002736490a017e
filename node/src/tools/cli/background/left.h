/* left: the mounts that stay in place when a node stops (cli/mount/dead.h), and those of /etc/fstab, which return
 * with the next node. A command considers all mounts that its user may enter. */
#ifndef CLI_BACKGROUND_LEFT_H
#define CLI_BACKGROUND_LEFT_H

#include "tools/cli/background/summary.h"

/* After a stop: names each dead mount, and its remedy. */
void background_left_name_dead(void);
/* After a kill: the same for the mounts that wait for the next node. */
void background_left_name_waiting(void);
/* After the service was removed: unmounts what no node will serve again, and names the lines of /etc/fstab. */
void background_left_remove(void);

/* After a start: gives the supervisors of the node's lines a moment to replace their dead mounts. */
void background_left_await_lines(const struct cli *cli);
/* Adds a problem for each of the node's lines that the node does not serve, or that a job has lost. */
void background_left_add_lines(const struct cli *cli, struct background_summary *summary);

#endif
