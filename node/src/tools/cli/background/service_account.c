#include "tools/cli/background/service_account.h"

#include "platform/config/settings.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_host.h"
#include "tools/cli/background/store.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <grp.h>
#include <libgen.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define HOME "/var/lib/remora" /* as in the package's postinst */

/* Checking */

static bool is_beneath(const char *path, const char *directory)
{
    const size_t n = strlen(directory);

    return strncmp(path, directory, n) == 0 && (path[n] == '/' || path[n] == '\0');
}

static int check_visible(const char *name, const char *path)
{
    /* by ProtectHome and PrivateTmp in remora.service */
    static const char *const HIDDEN[] = {"/home", "/root", "/run/user", "/tmp", "/var/tmp"};

    for (size_t i = 0; i < sizeof HIDDEN / sizeof HIDDEN[0]; i++)
        if (is_beneath(path, HIDDEN[i]))
            return cli_fail(CLI_REFUSED,
                            "--%s: the service cannot see %s, because it is in %s; move it, as to /srv or "
                            "/etc/remora, and pass its new path",
                            name, path, HIDDEN[i]);
    return 0;
}

int background_service_account_check(const struct background_options *options)
{
    for (size_t i = 0; i < node_settings_count(); i++) {
        const struct node_setting setting = node_settings_at(i);
        const char *path = background_options_get(options, setting.name);

        const int code = setting.is_path && path != NULL ? check_visible(setting.name, path) : 0;
        if (code != 0)
            return code;
    }
    return 0;
}

/* Preparing */

static int create_user(void)
{
    /* An operator may have created the group first, to put users into it. */
    const char *group = "--user-group";
    if (getgrnam(BACKGROUND_SERVICE_USER) != NULL)
        group = "--gid=" BACKGROUND_SERVICE_USER;

    return background_service_host_run(COMMAND("useradd", "--system", group, "--no-create-home", "--home-dir",
                                               HOME, "--shell", "/usr/sbin/nologin",
                                               BACKGROUND_SERVICE_USER));
}

static bool is_unused_directory(const char *path)
{
    DIR *listing = opendir(path);
    if (listing == NULL)
        return false;

    bool is_unused = true;
    for (const struct dirent *entry; is_unused && (entry = readdir(listing)) != NULL;)
        is_unused = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                    strcmp(entry->d_name, "lost+found") == 0;

    closedir(listing);
    return is_unused;
}

/* Within a directory that it owns, the node could replace the path with a link to any other directory, which
 * root would then give to it. So the path ends at the first such directory. The node creates the rest. */
static void cut_at_own_directory(char *path, uid_t user)
{
    struct stat status;

    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (stat(path, &status) == 0 && status.st_uid == user)
            return;
        *slash = '/';
    }
}

static int give_directory(const char *given, uid_t user, bool root_may_have_written)
{
    const char *owner = BACKGROUND_SERVICE_USER ":" BACKGROUND_SERVICE_USER;
    char path[PATH_MAX], tree[PATH_MAX + 1], from[sizeof "--from=+4294967295"];
    struct stat status = {0};
    assert(given[0] != '\0');

    snprintf(path, sizeof path, "%s", given);
    cut_at_own_directory(path, user);

    const int code = background_service_host_make_directory(path);
    if (code != 0)
        return code;

    const bool is_users = stat(path, &status) == 0 && status.st_uid == user;
    if (is_users && !root_may_have_written)
        return 0;

    /* A mistaken path must not give other programs' files away. */
    if (!is_users && !background_store_exists(path) && !is_unused_directory(path))
        return cli_fail(
            CLI_REFUSED,
            "%s has other files, and the service needs a directory of its own; name a new one, as "
            "%s/remora",
            path, path);

    if (chmod(path, 0700) != 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot change the mode of %s: %s", path, strerror(errno));

    /* chown follows no link beneath the path, and the slash makes it follow the path itself. It changes the
     * directory after its contents, so an interrupted change is repeated. */
    snprintf(tree, sizeof tree, "%s/", path);
    if (is_users || status.st_uid == 0)
        return background_service_host_run(COMMAND("chown", "-R", owner, tree));

    /* Another user's store may have hard links to files that are not theirs to give away. */
    snprintf(from, sizeof from, "--from=+%u", status.st_uid);
    return background_service_host_run(COMMAND("chown", "-R", from, owner, tree));
}

/* Returns 0 or an errno. */
static int open_to_search(const char *directory)
{
    struct stat status;

    if (stat(directory, &status) != 0 ||
        chmod(directory, (status.st_mode & ALLPERMS) | S_IXGRP | S_IXOTH) != 0)
        return errno;
    return 0;
}

/* The other files of the state stay root's, because root acts on them at each boot. */
static int give_key(const char *key, uid_t user)
{
    char copy[PATH_MAX];
    int error = 0;

    if (key == NULL || !is_beneath(key, BACKGROUND_SERVICE_STATES))
        return 0;

    snprintf(copy, sizeof copy, "%s", key);
    for (char *directory = dirname(copy);
         error == 0 && is_beneath(directory, BACKGROUND_SERVICE_CONFIG_DIRECTORY);
         directory = dirname(directory))
        error = open_to_search(directory);

    if (error == 0 && lchown(key, user, (gid_t)-1) != 0)
        error = errno;
    if (error != 0)
        return cli_fail(cli_exit_of_errno(error), "cannot give %s to the service: %s", key, strerror(error));
    return 0;
}

int background_service_account_prepare(const struct background_options *options, bool root_may_have_written)
{
    const char *data = background_options_get(options, "data");
    const char *audit = background_options_get(options, "audit-dir");
    assert(data != NULL);

    int code = getpwnam(BACKGROUND_SERVICE_USER) == NULL ? create_user() : 0;
    if (code != 0)
        return code;

    const struct passwd *account = getpwnam(BACKGROUND_SERVICE_USER);
    if (account == NULL)
        return cli_fail(CLI_FAILED, "the user " BACKGROUND_SERVICE_USER " was created, but cannot be found");
    const uid_t user = account->pw_uid;

    code = give_directory(data, user, root_may_have_written);
    if (code != 0)
        return code;

    code = audit != NULL ? give_directory(audit, user, root_may_have_written) : 0;
    if (code != 0)
        return code;
    return give_key(background_options_get(options, "key"), user);
}
