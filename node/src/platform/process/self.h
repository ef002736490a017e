/* Starts another process of the running program, even if an upgrade has replaced its files. */
#ifndef NODE_PLATFORM_PROCESS_SELF_H
#define NODE_PLATFORM_PROCESS_SELF_H

#include <spawn.h>

/* `name` is the child's argv[0], which selects its role. `attributes` may be NULL. Returns 0 or an errno. */
int node_self_spawn(char *name, const posix_spawn_file_actions_t *actions,
                    const posix_spawnattr_t *attributes, pid_t *ret_pid);

#endif
