/* users: finds a program that uses a mount, in any mount namespace. It sees only the processes that this user may
 * inspect. */
#ifndef CLI_MOUNT_USERS_H
#define CLI_MOUNT_USERS_H

#include "tools/cli/value.h"

#include <sys/types.h>

#define CLI_USER_SIZE 96

struct cli_users_mount {
    dev_t device; /* 0: unknown, so no user is found */
    bool is_lent;
    char user[CLI_USER_SIZE]; /* empty until one is found */
};

/* Returns whether another process has a file of the mount open or mapped, has its working directory there, or runs
 * in a namespace that would not get a later mount: a container that binds it, or a job with a private copy, as under
 * Slurm's job_container/tmpfs. ret_user then names it, as in "python (process 812)". mount: an item of
 * mount.list. The process `node` does not count; it may be 0. This only reads /proc, so it never waits for the mount. */
bool cli_users_find(const struct cli_value *mount, pid_t node, char ret_user[CLI_USER_SIZE]);
/* The same for many mounts, in one scan of the processes. It sets their `user`. */
void cli_users_find_all(struct cli_users_mount *mounts, size_t n, pid_t node);
/* mount: an item of mount.list. */
struct cli_users_mount cli_users_describe(const struct cli_value *mount);

/* Returns whether a process in another namespace has a dead mount of that source, and names it likewise. device: of
 * the caller's own mount of it, or 0. This asks those other mounts, as cli_dead_probe does. */
bool cli_users_find_stranded(const char *source, dev_t device, char ret_user[CLI_USER_SIZE]);

#endif
