/* `remora node`: from the command line to a running node and back. */
#ifndef NODE_NODE_MAIN_H
#define NODE_NODE_MAIN_H

#include "platform/config/config.h"

/* argv[0] is the verb itself. Returns the process's exit code: 0 after a clean stop, 1 (it could not start,
 * or something was left uncommitted), 2 (a flag or setting is wrong), 5 (no space), 6 (the port or the data
 * directory is in use), 7 (the key or the directory may not be read). Messages go to standard error. */
int node_main(int argc, char **argv);

/* The settings that these arguments, the environment and a file give; config is initialised. Errors: INVALID,
 * NOMEM; ret_message: malloc'ed, returned to the caller. */
int node_main_config(struct node_config *config, int argc, char **argv, char **ret_message);

/* What `remora node --help` says before and after the settings. */
extern const char NODE_ABOUT[], NODE_EXITS[];

#endif
