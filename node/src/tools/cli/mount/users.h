/* users: finds a program that uses a mount, in any mount namespace. It only reads /proc, so it never waits for the
 * mount, and it sees only the processes that this user may inspect. */
#ifndef CLI_MOUNT_USERS_H
#define CLI_MOUNT_USERS_H

#include "tools/cli/value.h"

#include <sys/types.h>

#define CLI_USER_SIZE 96

/* Returns whether another process has a file of the mount open or mapped, has its working directory there, or runs
 * in a namespace that would not get a later mount: a container that binds it, or a job with a private copy, as under
 * Slurm's job_container/tmpfs. ret_user then names it, as in "python (process 812)". mount: an item of
 * mount.list. The process `node` does not count; it may be 0. */
bool cli_users_find(const struct cli_value *mount, pid_t node, char ret_user[CLI_USER_SIZE]);

#endif
