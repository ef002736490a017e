/* client: the node's side of the process that holds its mounts. That holder is the helper remora-mountd if one is configured, and
 * otherwise a private keeper (keeper.h), which starts with the first mount. If the holder is restarted, the client deposits
 * all mounts again.
 *
 * There is one client per process, and it outlasts a reopening of the store. Any thread may call it. A call waits for the
 * holder's reply, which normally takes microseconds. */
#ifndef NODE_MOUNTD_CLIENT_H
#define NODE_MOUNTD_CLIENT_H

#include "fs/mountd/message.h"
#include "fs/mountd/signals.h"
#include "replica/ids.h"

#define MOUNTD_REASON_MAX 256
#define MOUNTD_ABSENT     "remora-mountd does not answer" /* begins that reason; the CLI looks for it */

struct mountd_held {
    struct replica_id id;
    int fuse;
    int state[MOUNTD_STATE_MAX]; /* opaque to the holder */
    size_t state_n;
};

/* Fetches the mounts that the previous process left. The caller must have locked the data directory. helper: the helper's socket
 * or NULL. timeout_s: how long programs wait for the next node. Further calls have no effect. */
void mountd_client_open(const char *data, const char *helper, uint32_t timeout_s);
/* The node has started and serves its mounts, so the timeout that began with the last node's end is cancelled. */
void mountd_client_confirm(void);
/* Mounts that were not dropped stay with the holder. Returns whether there are any. */
bool mountd_client_close(void);
/* Whether a holder is needed and the client has no connection to it. */
bool mountd_client_needs_connection(void);

/* Deposits a mount, replacing one with the same id. The descriptors are borrowed. If the holder is unreachable, this is logged,
 * and the mount is deposited later. Errors: LIMIT, IO (no descriptor is free), UNAVAILABLE (the client is not open). */
int mountd_client_hold(const struct mountd_held *held);
/* Returns the next mount that the previous process left, or false. The descriptors are returned to the caller, and the mount
 * stays deposited. */
bool mountd_client_take(struct mountd_held *ret_held);
/* Deposits the directory that a deposited mount covers, until that mount is dropped. Only the first two dozen
 * mounts of a node get this. The descriptors are borrowed. */
void mountd_client_hold_covered(const struct replica_id *id, int fuse, int directory);
/* Returns a descriptor of that directory to the caller, or -1. */
int mountd_client_open_covered(const struct replica_id *id);
/* The holder closes its descriptors of that mount, if it has any. */
void mountd_client_drop(const struct replica_id *id);

/* Returns a connection to a new notifier that the helper runs, or -1, also if its protocol has another version. */
int mountd_client_start_notifier(int version);

/* Asks the helper to look up a path in the mount of a FUSE descriptor (borrowed). Returns a connection that
 * becomes readable when that has ended, or -1. */
int mountd_client_begin_lookup(int fuse, const char *path);
/* Closes that connection without waiting. Returns whether the helper has made the lookup. */
bool mountd_client_end_lookup(int socket);

/* The helper's privileged requests. Errors of all: UNAVAILABLE (there is no helper, or it does not answer), DENIED. */

bool mountd_client_has_helper(void);
/* Whether the helper is outside of the node's PID namespace, as of the last connection to it. */
bool mountd_client_has_other_pids(void);
/* Makes a request that has no descriptors on a connection of its own, and returns its result. */
int32_t mountd_client_ask(struct mountd_message *request);
/* Waits only briefly, so the loop may call it. The result is HIDDEN if the helper has not answered. */
enum mountd_signals mountd_client_find_signals(pid_t thread);
/* *ret_fuse is returned to the caller. ret_reason is set on failure. */
int mountd_client_mount(const char *path, const char *volume, bool read_only, int *ret_fuse,
                        char ret_reason[MOUNTD_REASON_MAX]);
/* Detaches the mount, even if files are open in it. */
int mountd_client_unmount(const char *path);
int mountd_client_tune(const char *path);
/* Returns the backing id of a file (borrowed) in the data directory. Errors: also REFUSED (no file will be accepted). */
int32_t mountd_client_register(int fuse, int file);
int mountd_client_unregister(int fuse, int32_t backing);

#endif
