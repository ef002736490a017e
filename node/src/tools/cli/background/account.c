#include "tools/cli/background/account.h"

#include "tools/cli/cli.h"

#include <assert.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int background_account_find(const char *text, struct background_account *ret_account)
{
    const struct passwd *entry = getpwnam(text);

    if (entry == NULL && text[0] != '\0' && text[strspn(text, "0123456789")] == '\0')
        entry = getpwuid((uid_t)strtoul(text, NULL, 10));
    if (entry == NULL)
        return cli_fail(CLI_REFUSED, "this machine has no user %s", text);
    if (entry->pw_uid == 0)
        return cli_fail(CLI_REFUSED, "%s is root; name an ordinary user, or leave out the option", text);

    snprintf(ret_account->name, sizeof ret_account->name, "%s", entry->pw_name);
    snprintf(ret_account->home, sizeof ret_account->home, "%s", entry->pw_dir);
    ret_account->uid = entry->pw_uid;
    ret_account->gid = entry->pw_gid;
    return 0;
}

/* access(2) judges by the real ids, so those change too. The saved user id stays root's. It is the way back, and it
 * keeps the user from tracing this process. execve(2) overwrites it with the effective one. */
static bool become_user(const struct background_account *account)
{
    return setenv("HOME", account->home, 1) == 0 && initgroups(account->name, account->gid) == 0 &&
           setresgid(account->gid, account->gid, 0) == 0 && setresuid(account->uid, account->uid, 0) == 0;
}

/* Root needs no supplementary group. */
static bool become_root(const char *home)
{
    if (setresuid(0, 0, 0) != 0 || setresgid(0, 0, 0) != 0 || setgroups(0, NULL) != 0)
        return false;
    return (home != NULL ? setenv("HOME", home, 1) : unsetenv("HOME")) == 0;
}

int background_account_act(const struct background_account *account, int (*step)(void *context),
                           void *context)
{
    const char *home = getenv("HOME"); /* glibc never frees the value of a variable. */
    int code;

    assert(geteuid() == 0);
    assert(account->uid != 0);

    if (become_user(account))
        code = step(context);
    else
        code = cli_fail(CLI_DENIED, "cannot act as %s: %s", account->name, strerror(errno));

    if (!become_root(home))
        return cli_fail(CLI_FAILED, "cannot act as root again: %s", strerror(errno));
    return code;
}
