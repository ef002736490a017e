/* remove: a local tree, with all in it. */
#ifndef CLI_REMOVE_H
#define CLI_REMOVE_H

/* Removes name in dir with all below it, as far as that can be done; follows no links. 0 or -1 (errno). */
int cli_remove(int dir, const char *name);

#endif
