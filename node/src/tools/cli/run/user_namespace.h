/* user_namespace: the user namespace in which a user who may not mount gets the permission to.
 *
 * The kernel forbids process_vm_readv(2), ptrace(2) and /proc/PID/fd between sibling user namespaces, and MPI's
 * ranks exchange data that way. So all runs of a user that overlap in time share one such namespace. Their mount
 * namespaces stay separate. */
#ifndef CLI_RUN_USER_NAMESPACE_H
#define CLI_RUN_USER_NAMESPACE_H

#include <stdbool.h>

/* Whether the calling process lacks the capability to mount. */
bool user_namespace_is_needed(void);

/* Returns a descriptor of the namespace of this user's other runs, or else of a new one; or -1. Later runs find it
 * until the calling process exits, which must therefore not close it. */
int user_namespace_share(void);

/* Moves the calling process into that namespace, or into a new one if that fails or `shared` is -1. Returns 0 or an
 * errno. */
int user_namespace_enter(int shared);

#endif
