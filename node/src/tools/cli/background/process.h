/* process: starts and examines the process of a node. */
#ifndef CLI_BACKGROUND_PROCESS_H
#define CLI_BACKGROUND_PROCESS_H

#include "tools/cli/background/session.h"
#include "tools/cli/background/state.h"

#define BACKGROUND_POLL_MS 10 /* A start takes a few of these. */
/* By default a node has 25 s for its last commits, and 30 s for the dirty pages of its mounts. */
#define BACKGROUND_STOP_MS 60000

/* Everything that is needed to start a node. */
struct background_launch {
    const struct background_options *options;
    const struct replica_buffer *environment; /* as in /proc/PID/environ; NULL: the caller's */
    const struct background_place *place;
    pid_t previous;   /* the node to replace, or 0 */
    uint64_t stop_ms; /* how long that node may take to exit */
};

/* Tells the node to stop without a grace period, and to leave its mounts to the next node. */
void background_process_hand_over(pid_t pid);

/* Starts a child that ends the previous node with SIGTERM, waits for its exit, and becomes the node. The
 * restart therefore completes even if this command is killed. */
int background_process_spawn(const struct background_state *state, const struct background_launch *launch,
                             pid_t *ret_pid);

/* Lets the node's program validate the options. *ret_settings is returned to the caller: a map with the
 * effective "data", "socket" (unless it is the default), "default_data", "has_key", "joins",
 * "hides_private" (files beneath its origin roots), and the addresses "s3" and "hub" if those endpoints are on. */
int background_process_check(const struct background_options *options, struct cli_value **ret_settings);

/* Connects `cli` if a node accepts within wait_ms, and prints nothing. NULL is the default socket. Returns
 * the node's process id, or 0 if there is no connection or the node runs in another container. */
pid_t background_process_connect(struct cli *cli, const char *socket, int wait_ms);
/* The same without waiting. A node that is dying still accepts connections, and does not count. */
pid_t background_process_probe(struct cli *cli, const char *socket);
/* Returns whether the process has exited within that time. */
bool background_process_await_exit(pid_t pid, uint64_t timeout_ms);

/* Appends /proc/PID/NAME, and returns whether it could be read. A NUL follows the data. */
bool background_process_read(pid_t pid, const char *name, struct replica_buffer *out);
/* Whether the node runs with these options. */
bool background_process_has_options(pid_t pid, const struct background_options *options);
/* Whether the node runs the installed program with these options. */
bool background_process_is_current(pid_t pid, const struct background_options *options);
/* Whether this command descends from a `remora run`, and so is in its private namespace. */
bool background_process_is_under_run(void);

#endif
