#include "tools/cli/background/neighbours.h"

#include <assert.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

/* A user's node listens in one of these directories, or in both (client/socket_path.h). */
static const struct socket_place {
    const char *before_uid, *after_uid;
} SOCKET_PLACES[] = {
    {"/tmp/remora-", ""},
    {"/run/user/", "/remora"},
};

static bool is_other_user(uid_t user)
{
    return user != 0 && user != geteuid();
}

/* Running nodes */

/* A container may share the machine's network, and so its list of sockets, but has a /tmp of its own. */
static bool match_socket(const char *path, const struct socket_place *place, uid_t *ret_user)
{
    const size_t before_n = strlen(place->before_uid);
    char expected[PATH_MAX], directory[PATH_MAX];
    struct stat status;

    if (strncmp(path, place->before_uid, before_n) != 0)
        return false;

    const uid_t user = (uid_t)strtoul(path + before_n, NULL, 10);
    snprintf(expected, sizeof expected, "%s%u%s/remora.sock", place->before_uid, user, place->after_uid);
    if (strcmp(path, expected) != 0 || !is_other_user(user))
        return false;

    snprintf(directory, sizeof directory, "%s%u", place->before_uid, user);
    if (lstat(directory, &status) != 0 || status.st_uid != user)
        return false;

    *ret_user = user;
    return true;
}

/* The directories are closed to other users, but the kernel lists all bound sockets, each with its path at the
 * end of its line (proc_net(5)). */
static bool find_running(uid_t *ret_user)
{
    char line[PATH_MAX];
    bool is_found = false;

    FILE *sockets = fopen("/proc/net/unix", "re");
    if (sockets == NULL)
        return false;

    while (!is_found && fgets(line, sizeof line, sockets) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        const char *path = strchr(line, '/');

        for (size_t i = 0; path != NULL && !is_found && i < sizeof SOCKET_PLACES / sizeof SOCKET_PLACES[0];
             i++)
            is_found = match_socket(path, &SOCKET_PLACES[i], ret_user);
    }
    fclose(sockets);
    return is_found;
}

/* Stopped nodes */

static bool has_options(const struct passwd *account, const char *home, const char *machine)
{
    char directory[PATH_MAX], path[PATH_MAX + BACKGROUND_NAME_SIZE];
    struct stat status;

    if (!background_state_name_directory(account->pw_uid, home, machine, directory, sizeof directory))
        return false;
    snprintf(path, sizeof path, "%s/" BACKGROUND_OPTIONS_FILE, directory);

    /* An NFS server usually treats root as nobody. */
    (void)setfsuid(account->pw_uid);
    const bool is_found = lstat(path, &status) == 0 && status.st_uid == account->pw_uid;
    (void)setfsuid(0);
    return is_found;
}

static bool has_node(const struct passwd *account, const char *machine)
{
    assert(geteuid() == 0);

    if (account == NULL || !is_other_user(account->pw_uid))
        return false;
    return has_options(account, account->pw_dir, machine) || has_options(account, NULL, machine);
}

static bool find_remembered(const char *machine, uid_t *ret_user)
{
    /* A directory service often does not list its users, so the most likely one is asked for by name. */
    const char *caller = getenv("SUDO_USER");
    const struct passwd *account = caller != NULL ? getpwnam(caller) : NULL;
    if (has_node(account, machine)) {
        *ret_user = account->pw_uid;
        return true;
    }

    setpwent();
    do
        account = getpwent();
    while (account != NULL && !has_node(account, machine));

    const bool is_found = account != NULL;
    if (is_found)
        *ret_user = account->pw_uid;
    endpwent();
    return is_found;
}

bool background_neighbours_find(const struct background_state *state,
                                struct background_neighbour *ret_neighbour)
{
    uid_t user = 0;

    const bool is_remembered = geteuid() == 0 && find_remembered(state->machine, &user);
    if (!is_remembered && !find_running(&user))
        return false;

    const struct passwd *account = getpwuid(user);
    if (account != NULL)
        snprintf(ret_neighbour->user, sizeof ret_neighbour->user, "%s", account->pw_name);
    else
        snprintf(ret_neighbour->user, sizeof ret_neighbour->user, "%u", user);
    return true;
}
