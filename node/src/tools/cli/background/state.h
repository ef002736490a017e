/* state: the private directory of this user's background node on this machine,
 * ~/.local/state/remora/MACHINE. Its path depends on no variable that a cron job lacks. A machine that is renamed
 * keeps the MACHINE of its node until its next boot.
 *
 *   options        the options of the last successful start
 *   last-start     the release and the boot (boot.h) of that start
 *   token-ID.key   a token with which this machine has joined, or has tried to
 *   tokens         copies of the tokens that it has issued or joined with (tokens.h)
 *   node.log       the node's output; node.log.1 has the older part
 *   command.lock   held by the command that starts or stops the node
 *   node.lock      held by the node. The kernel names the holder, so there is no stale process id
 */
#ifndef CLI_BACKGROUND_STATE_H
#define CLI_BACKGROUND_STATE_H

#include "tools/cli/background/options.h"
#include "tools/cli/cli.h"

#include <limits.h>
#include <sys/types.h>

#define BACKGROUND_MACHINE_SIZE 80 /* a host name, and a hash of the machine id */
#define BACKGROUND_NAME_SIZE    64 /* of a file in the directory */
#define BACKGROUND_RELEASE_SIZE 32

#define BACKGROUND_OPTIONS_FILE "options"
#define BACKGROUND_LOG_FILE     "node.log"
#define BACKGROUND_TOKEN_FILES  "token-*.key"

/* Whose node a state describes: the calling user's, or the machine's (service.h). */
enum background_owner { BACKGROUND_OF_USER, BACKGROUND_OF_SERVICE };

struct background_state {
    bool is_service;
    char machine[BACKGROUND_MACHINE_SIZE];
    char directory[PATH_MAX - BACKGROUND_NAME_SIZE];
    struct background_options remembered;
    char release[BACKGROUND_RELEASE_SIZE]; /* of the last start; "": unknown */
    int lock;                              /* of command.lock, or -1 */
};

struct background_path {
    char text[PATH_MAX];
};

/* Creates the directory, waits until no other command holds the lock, and reads the options. The state must
 * be closed after a failure too. */
int background_state_lock(struct background_state *state, enum background_owner owner);
/* The same without waiting. If another command holds the lock, it succeeds, and state->lock is -1. */
int background_state_try_lock(struct background_state *state, enum background_owner owner);
/* The same for a command that changes nothing: it neither creates nor locks. */
int background_state_read(struct background_state *state, enum background_owner owner);
void background_state_close(struct background_state *state);

/* The images of containers usually have no /etc/machine-id, or an empty one. */
bool background_state_has_machine_id(void);

/* Formats the directory of any user. `home` is NULL for a user without one. Returns whether the path fits. */
bool background_state_name_directory(uid_t user, const char *home, const char *machine, char *ret_path,
                                     size_t size);
/* Returns whether the host name has changed since the node's start in this boot. *ret_next then has the name and
 * the directory that the machine will have after its next boot, and needs no closing. */
bool background_state_find_next_name(const struct background_state *state, struct background_state *ret_next);

struct background_path background_state_path(const struct background_state *state, const char *name);
/* Where a message sends its reader for the node's log. For the service, that is a command. */
struct background_path background_state_log(const struct background_state *state);
/* Finds a file in the directory of any machine with this home directory whose name ends with `suffix`. */
bool background_state_find_any(const struct background_state *state, const char *suffix, const char *name,
                               struct background_path *ret_path);
/* Finds the file in this machine's directory that matches the glob and was written last. */
bool background_state_find_newest(const struct background_state *state, const char *pattern,
                                  struct background_path *ret_path);
/* Calls `visit` with the state of each other machine that has options in this home directory. */
void background_state_visit_others(const struct background_state *state,
                                   void (*visit)(void *context, const struct background_state *other),
                                   void *context);
/* The socket that the caller has named, or else the remembered one. NULL means the default. */
const char *background_state_socket(const struct background_state *state, const struct cli *cli);
/* Whether that socket, which may be NULL, is the background node's and not another node's. */
bool background_state_is_meant(const struct background_state *state, const char *socket);
/* Saves the options for later commands. The state must be locked. */
int background_state_remember(struct background_state *state, const struct background_options *options);
/* The same for a start of the node, which also records this command's release and this boot. */
int background_state_remember_start(struct background_state *state, const struct background_options *options);

/* Returns the process id of the background node, or 0 if it is not running. */
pid_t background_state_find_node(const struct background_state *state);
/* Whether the node is running, also on another machine or in another container. */
bool background_state_has_node(const struct background_state *state);
/* Makes the calling process the background node until it exits, also across an exec. */
int background_state_become_node(const struct background_state *state);

/* Creates the missing directories above an absolute path. Returns 0 or an errno. */
int background_state_make_parents(const char *path);

#endif
