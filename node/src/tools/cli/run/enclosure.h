/* enclosure: a mount namespace of its own for one program, in which volumes lie at the paths that it expects.
 *
 * Nobody else sees those mounts, and they go with the program. Where the user may not mount, the program gets a
 * user namespace too, in which only he himself has a name: his files stay his, those of others read as
 * "nobody". Root inside a user namespace could do the same, but a program that believes to be root tries chown.
 *
 * enclosure_place_* are for the process that waits; what else is here changes the calling process for good, so
 * it is for its child. What fails is said on standard error, with what is missing and what to do. */
#ifndef CLI_ENCLOSURE_H
#define CLI_ENCLOSURE_H

#include "tools/cli/run/obstacle.h"

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct enclosure_place {
    char path[PATH_MAX]; /* absolute, without symbolic links */
    size_t existing_n;   /* bytes of it that were there before */
    int lock;            /* while it is a program's place; 0: none */
};

/* Where a directory lies that may not exist yet. Nothing is made. Returns 0 or an exit code. */
int enclosure_place_find(const char *written, struct enclosure_place *ret_place);
/* Makes what is missing of it as far as the user may. The rest is made inside, where nobody else sees it. */
void enclosure_place_make(struct enclosure_place *place);
/* Removes what was made for this program or for others, as far as it is empty. Removing a directory takes away what is
 * mounted there in other namespaces, too: so one that is another program's place stays, until that one leaves. */
void enclosure_place_leave(struct enclosure_place *place);

/* Moves the process into its enclosure. *ret_is_alone: into a user namespace, too. users: from user_namespace_share,
 * or -1. Returns 0 or an exit code. */
int enclosure_enter(int users, bool *ret_is_alone);
/* Moves the process into the enclosure of another. *ret_is_alone as above. Returns 0 or an exit code. */
int enclosure_join(pid_t other, bool *ret_is_alone);
/* Moves the process on to a copy of the enclosure that nobody else sees, so that mounts can be made ready there.
 * Returns 0 or an exit code. */
struct enclosure_stage {
    int enclosure, copy;
};
int enclosure_stage_enter(struct enclosure_stage *ret_stage);
/* What is mounted at the path in the copy, with all that is mounted in it, covers in one step what lies there in the
 * enclosure. So a program never sees the bare directory below a dead mount. Returns 0 or an exit code. */
int enclosure_stage_show(const struct enclosure_stage *stage, const char *path);
/* Mounts FUSE at the path, under the name of what is there. The mount answers once somebody serves *ret_fd, which is
 * returned to the caller. Returns 0 or an exit code. */
int enclosure_mount(const char *path, const char *source, bool read_only, bool is_alone, int *ret_fd);

/* Tries an enclosure with a mount in a child, so the calling process does not change. It prints nothing. */
bool enclosure_is_possible(struct obstacle *ret_obstacle);

#endif
