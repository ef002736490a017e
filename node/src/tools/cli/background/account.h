/* account: lets root act for a while with the permissions of another user.
 *
 * That user decides what the paths in a home directory lead to. With the user's own permissions, no link can make
 * root read or move a file that the user could not. They also work on NFS, where root has none. */
#ifndef CLI_BACKGROUND_ACCOUNT_H
#define CLI_BACKGROUND_ACCOUNT_H

#include <limits.h>
#include <sys/types.h>

struct background_account {
    char name[LOGIN_NAME_MAX];
    char home[PATH_MAX];
    uid_t uid;
    gid_t gid;
};

/* `text` is the name or the number of an ordinary user. */
int background_account_find(const char *text, struct background_account *ret_account);

/* Calls `step` as that user, with the user's groups and HOME, and returns its code. Programs that it starts have
 * no way back to root. */
int background_account_act(const struct background_account *account, int (*step)(void *context),
                           void *context);

#endif
