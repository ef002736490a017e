/* durable: what was written is on the disk before a name shows it, so that a loss of power leaves a name with what it
 * had, or with the new whole.
 *
 * An fsync costs a round to the disk for each file, a syncfs one for all, but it also writes whatever else is
 * waiting on that file system. So the first few files are synced one by one, and if there are more, the file system
 * once in the end: measured on ext4, 100,000 small files take a quarter longer than without, and with an fsync
 * each eight times as long. */
#ifndef CLI_DURABLE_H
#define CLI_DURABLE_H

#include <stdbool.h>

#define CLI_DURABLE_EACH 16 /* as many files and directories are synced one by one */

struct cli_durable {
    unsigned synced; /* one by one */
    bool many;       /* more than that: what came later waits for cli_durable_all */
};

/* What was just written to the open file or directory. 0 or -1 (errno). */
int cli_durable_add(struct cli_durable *durable, int fd);
/* All that was added is on the disk now; fd: anything on the same file system. 0 or -1 (errno). */
int cli_durable_all(struct cli_durable *durable, int fd);
/* The names in an open directory, after one was made, renamed or removed. 0 or -1 (errno). */
int cli_durable_names(int dir);

#endif
