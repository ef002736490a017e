#include "tools/cli/background/state.h"

#include "tools/cli/background/boot.h"
#include "tools/cli/background/service.h"

#include <assert.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define COMMAND_LOCK "command.lock"
#define NODE_LOCK    "node.lock"
#define LAST_START   "last-start"

#define FNV_BASIS 2166136261u
#define FNV_PRIME 16777619u

/* The last start */

/* The file has these fields, one on each line. Both are empty if it is missing. */
struct last_start {
    char release[BACKGROUND_RELEASE_SIZE];
    char boot[BACKGROUND_BOOT_SIZE];
};

static void read_field(FILE *file, char *ret_field, int size)
{
    if (fgets(ret_field, size, file) == NULL)
        ret_field[0] = '\0';
    ret_field[strcspn(ret_field, "\n")] = '\0';
}

static struct last_start read_last_start(const struct background_state *state)
{
    struct last_start last = {.release = "", .boot = ""};

    FILE *file = fopen(background_state_path(state, LAST_START).text, "re");
    if (file == NULL)
        return last;

    read_field(file, last.release, sizeof last.release);
    read_field(file, last.boot, sizeof last.boot);
    fclose(file);
    return last;
}

/* A failure is only a warning, because a node must also start on a full disk. */
static void write_last_start(const struct background_state *state)
{
    const struct background_path path = background_state_path(state, LAST_START);
    const struct background_path temporary = background_state_path(state, LAST_START ".new");
    const struct last_start last = read_last_start(state);
    char boot[BACKGROUND_BOOT_SIZE] = "";

    (void)background_boot_name(boot);
    if (strcmp(last.release, REMORA_VERSION) == 0 && strcmp(last.boot, boot) == 0)
        return;

    const int fd = open(temporary.text, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 || dprintf(fd, REMORA_VERSION "\n%s\n", boot) < 0 || fsync(fd) != 0 ||
        rename(temporary.text, path.text) != 0)
        cli_warn("cannot record the node's release in %s: %s", path.text, strerror(errno));
    if (fd >= 0)
        close(fd);
}

/* The directory */

/* machine-id(5) asks programs not to reveal the id itself. */
static uint32_t hash_machine_id(void)
{
    uint32_t hash = FNV_BASIS;
    FILE *file = fopen("/etc/machine-id", "re");
    if (file == NULL)
        return hash;

    for (int c = fgetc(file); isxdigit(c); c = fgetc(file))
        hash = (hash ^ (uint32_t)c) * FNV_PRIME;
    fclose(file);
    return hash;
}

bool background_state_has_machine_id(void)
{
    return hash_machine_id() != FNV_BASIS;
}

/* Clones of one image may share either their host name or their machine id, so the name has both. */
static void name_machine(char ret_name[BACKGROUND_MACHINE_SIZE])
{
    char host[HOST_NAME_MAX + 1] = "";

    (void)gethostname(host, sizeof host);
    for (char *c = host; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && *c != '.')
            *c = '-';
    snprintf(ret_name, BACKGROUND_MACHINE_SIZE, "%s-%08x", host, (unsigned)hash_machine_id());
}

static bool is_usable_home(const char *path)
{
    struct stat status;

    if (path == NULL || path[0] != '/')
        return false;
    if (stat(path, &status) != 0)
        return errno == ENOENT;

    /* `sudo -E` passes on the home directory of another user. */
    if (geteuid() == 0)
        return status.st_uid == 0;
    return access(path, W_OK) == 0;
}

/* Returns NULL if this user has no home directory to write to. */
static const char *find_home(void)
{
    const char *home = getenv("HOME");
    if (is_usable_home(home))
        return home;

    const struct passwd *user = getpwuid(geteuid());
    if (user != NULL && access(user->pw_dir, W_OK) == 0)
        return user->pw_dir;
    return NULL;
}

struct boot_search {
    char boot[BACKGROUND_BOOT_SIZE];
    struct background_state *state;
    char machine[BACKGROUND_MACHINE_SIZE]; /* that has started its node in this boot; "": none */
};

static void consider_boot(void *context, const struct background_state *other)
{
    struct boot_search *search = context;
    const char *id = strrchr(other->machine, '-');

    /* Only a machine that is being made a new one gets another machine id. */
    if (id == NULL || strcmp(id, strrchr(search->state->machine, '-')) != 0)
        return;
    if (strcmp(read_last_start(other).boot, search->boot) == 0)
        snprintf(search->machine, sizeof search->machine, "%s", other->machine);
}

/* All directories have the same path, but for the machine's name at its end. Returns whether the path fits. */
static bool name_sibling(const struct background_state *state, const char *machine,
                         struct background_state *other)
{
    const int common_n = (int)(strlen(state->directory) - strlen(state->machine));

    if (snprintf(other->machine, sizeof other->machine, "%s", machine) >= (int)sizeof other->machine)
        return false;
    return snprintf(other->directory, sizeof other->directory, "%.*s%s", common_n, state->directory,
                    machine) < (int)sizeof other->directory;
}

/* Mounts and uncommitted changes wait for the same store while the node restarts. */
static void keep_name_of_boot(struct background_state *state)
{
    struct boot_search search = {.state = state, .machine = ""};
    struct background_state earlier = *state;

    assert(state->remembered.n == 0);

    if (!background_boot_name(search.boot) || strcmp(read_last_start(state).boot, search.boot) == 0)
        return;

    background_state_visit_others(state, consider_boot, &search);
    if (search.machine[0] != '\0' && name_sibling(state, search.machine, &earlier))
        *state = earlier;
}

bool background_state_find_next_name(const struct background_state *state, struct background_state *ret_next)
{
    char machine[BACKGROUND_MACHINE_SIZE];

    name_machine(machine);
    if (strcmp(machine, state->machine) == 0)
        return false;

    *ret_next = (struct background_state){.is_service = state->is_service, .lock = -1};
    return name_sibling(state, machine, ret_next);
}

bool background_state_name_directory(uid_t user, const char *home, const char *machine, char *ret_path,
                                     size_t size)
{
    if (home == NULL)
        return snprintf(ret_path, size, "/var/tmp/remora-%u.%s", (unsigned)user, machine) < (int)size;
    return snprintf(ret_path, size, "%s/.local/state/remora/%s", home, machine) < (int)size;
}

static int locate_directory(struct background_state *state, enum background_owner owner)
{
    const char *home = find_home();
    const size_t size = sizeof state->directory;

    *state = (struct background_state){.is_service = owner == BACKGROUND_OF_SERVICE, .lock = -1};
    name_machine(state->machine);

    if (state->is_service)
        snprintf(state->directory, size, BACKGROUND_SERVICE_STATES "/%s", state->machine);
    else if (!background_state_name_directory(geteuid(), home, state->machine, state->directory, size))
        return cli_fail(CLI_REFUSED, "the path of the home directory is too long");

    keep_name_of_boot(state);
    return 0;
}

/* The options decide which cluster gets the user's data, and any user can take a name in /var/tmp. */
static int check_ownership(const struct background_state *state)
{
    struct stat status;

    if (lstat(state->directory, &status) != 0 || status.st_uid == geteuid())
        return 0;
    return cli_fail(CLI_DENIED, "%s belongs to another user; remove it, or set HOME to your own directory",
                    state->directory);
}

int background_state_make_parents(const char *path)
{
    char parent[PATH_MAX];

    assert(path[0] == '/');

    for (const char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
        if (access(parent, F_OK) != 0 && mkdir(parent, 0700) != 0 && errno != EEXIST)
            return errno;
    }
    return 0;
}

struct background_path background_state_path(const struct background_state *state, const char *name)
{
    struct background_path path;

    assert(strlen(name) < BACKGROUND_NAME_SIZE);

    snprintf(path.text, sizeof path.text, "%s/%s", state->directory, name);
    return path;
}

struct background_path background_state_log(const struct background_state *state)
{
    if (state->is_service)
        return (struct background_path){"`" BACKGROUND_SERVICE_LOG "`"};
    return background_state_path(state, BACKGROUND_LOG_FILE);
}

/* Commands */

/* `operation` is that of flock(2). */
static int lock_commands(struct background_state *state, int operation)
{
    const struct background_path path = background_state_path(state, COMMAND_LOCK);

    const int error = background_state_make_parents(path.text);
    if (error != 0)
        return cli_fail(cli_exit_of_errno(error), "cannot create %s: %s; set HOME to a writable directory",
                        state->directory, strerror(error));

    const int code = check_ownership(state);
    if (code != 0)
        return code;

    state->lock = open(path.text, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (state->lock >= 0 && flock(state->lock, operation) == 0)
        return 0;
    if (state->lock < 0 || errno != EWOULDBLOCK)
        return cli_fail(cli_exit_of_errno(errno), "cannot lock %s: %s", path.text, strerror(errno));

    close(state->lock);
    state->lock = -1;
    return 0;
}

static int read_remembered(struct background_state *state)
{
    const struct background_path path = background_state_path(state, BACKGROUND_OPTIONS_FILE);

    const int code = background_options_read(&state->remembered, path.text);
    if (code != 0 || state->remembered.n == 0)
        return code;

    memcpy(state->release, read_last_start(state).release, sizeof state->release);
    return 0;
}

static int open_state(struct background_state *state, enum background_owner owner, int operation)
{
    int code = locate_directory(state, owner);
    if (code != 0)
        return code;

    code = lock_commands(state, operation);
    if (code != 0)
        return code;
    return read_remembered(state);
}

int background_state_lock(struct background_state *state, enum background_owner owner)
{
    return open_state(state, owner, LOCK_EX);
}

int background_state_try_lock(struct background_state *state, enum background_owner owner)
{
    return open_state(state, owner, LOCK_EX | LOCK_NB);
}

int background_state_read(struct background_state *state, enum background_owner owner)
{
    int code = locate_directory(state, owner);
    if (code != 0)
        return code;

    code = check_ownership(state);
    if (code != 0)
        return code;
    return read_remembered(state);
}

void background_state_close(struct background_state *state)
{
    background_options_close(&state->remembered);
    if (state->lock >= 0)
        close(state->lock);
    state->lock = -1;
}

bool background_state_find_any(const struct background_state *state, const char *suffix, const char *name,
                               struct background_path *ret_path)
{
    const int common_n = (int)(strlen(state->directory) - strlen(state->machine));
    char pattern[2 * PATH_MAX];
    struct stat status;
    glob_t found;

    snprintf(pattern, sizeof pattern, "%.*s*%s/%s", common_n, state->directory, suffix, name);
    if (glob(pattern, 0, NULL, &found) != 0)
        return false;

    /* Any user can take a name in /var/tmp. */
    const bool is_ours = lstat(found.gl_pathv[0], &status) == 0 && status.st_uid == geteuid();
    if (is_ours)
        snprintf(ret_path->text, sizeof ret_path->text, "%s", found.gl_pathv[0]);
    globfree(&found);
    return is_ours;
}

bool background_state_find_newest(const struct background_state *state, const char *pattern,
                                  struct background_path *ret_path)
{
    bool is_found = false;
    time_t newest = 0;
    struct stat status;

    DIR *listing = opendir(state->directory);
    if (listing == NULL)
        return false;

    for (const struct dirent *entry = readdir(listing); entry != NULL; entry = readdir(listing)) {
        if (fnmatch(pattern, entry->d_name, 0) != 0 || strlen(entry->d_name) >= BACKGROUND_NAME_SIZE)
            continue;
        if (fstatat(dirfd(listing), entry->d_name, &status, 0) != 0 || status.st_mtime < newest)
            continue;

        *ret_path = background_state_path(state, entry->d_name);
        newest = status.st_mtime;
        is_found = true;
    }
    closedir(listing);
    return is_found;
}

static bool read_other_state(const struct background_state *state, const char *machine,
                             struct background_state *other)
{
    struct stat status;

    if (machine[0] == '.' || strcmp(machine, state->machine) == 0 || !name_sibling(state, machine, other))
        return false;

    /* Any user can take a name in /var/tmp. */
    if (lstat(other->directory, &status) != 0 || !S_ISDIR(status.st_mode) || status.st_uid != geteuid())
        return false;
    return read_remembered(other) == 0 && other->remembered.n > 0;
}

void background_state_visit_others(const struct background_state *state,
                                   void (*visit)(void *context, const struct background_state *other),
                                   void *context)
{
    const char *name = strrchr(state->directory, '/') + 1;
    const size_t prefix_n = strlen(name) - strlen(state->machine);
    char parent[PATH_MAX];

    snprintf(parent, sizeof parent, "%.*s", (int)(name - state->directory), state->directory);
    DIR *listing = opendir(parent);
    if (listing == NULL)
        return;

    for (const struct dirent *entry = readdir(listing); entry != NULL; entry = readdir(listing)) {
        struct background_state other = {.lock = -1};

        if (strncmp(entry->d_name, name, prefix_n) == 0 &&
            read_other_state(state, entry->d_name + prefix_n, &other))
            visit(context, &other);
        background_state_close(&other);
    }
    closedir(listing);
}

const char *background_state_socket(const struct background_state *state, const struct cli *cli)
{
    const char *variable = getenv("REMORA_SOCKET");

    if (cli_flag(cli, "socket"))
        return cli_text(cli, "socket");
    if (variable != NULL && variable[0] != '\0')
        return variable;
    return background_options_get(&state->remembered, "socket");
}

bool background_state_is_meant(const struct background_state *state, const char *socket)
{
    const char *own = background_options_get(&state->remembered, "socket");

    return socket == NULL || (own != NULL && strcmp(socket, own) == 0);
}

int background_state_remember(struct background_state *state, const struct background_options *options)
{
    assert(state->lock >= 0);

    if (background_options_equal(&state->remembered, options))
        return 0;

    const struct background_path path = background_state_path(state, BACKGROUND_OPTIONS_FILE);
    const int code = background_options_write(options, path.text);
    if (code != 0)
        return code;

    background_options_close(&state->remembered);
    return background_options_merge(&state->remembered, options);
}

int background_state_remember_start(struct background_state *state, const struct background_options *options)
{
    const int code = background_state_remember(state, options);
    if (code == 0)
        write_last_start(state);
    return code;
}

/* The node */

static bool find_holder(const struct background_state *state, pid_t *ret_pid)
{
    struct flock holder = {.l_type = F_WRLCK};

    const int fd = open(background_state_path(state, NODE_LOCK).text, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return false;
    const bool is_held = fcntl(fd, F_GETLK, &holder) == 0 && holder.l_type != F_UNLCK;
    close(fd);

    if (is_held)
        *ret_pid = holder.l_pid;
    return is_held;
}

pid_t background_state_find_node(const struct background_state *state)
{
    pid_t pid;

    if (state->is_service)
        return background_service_find_node();

    /* A holder on another machine or in another container has no positive id. */
    return find_holder(state, &pid) && pid > 0 ? pid : 0;
}

bool background_state_has_node(const struct background_state *state)
{
    pid_t pid;

    return find_holder(state, &pid);
}

/* Unlike a flock, this kind of lock does not pass to the node's children, some of which outlive it. */
int background_state_become_node(const struct background_state *state)
{
    const struct background_path path = background_state_path(state, NODE_LOCK);
    const struct flock whole = {.l_type = F_WRLCK};

    const int fd = open(path.text, O_RDWR | O_CREAT, 0600);
    if (fd < 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot create %s: %s", path.text, strerror(errno));

    if (fcntl(fd, F_SETLK, &whole) != 0) {
        close(fd);
        return cli_fail(CLI_BUSY,
                        "%s is locked by a node in another container or on a machine of the same "
                        "name; give each its own host name",
                        path.text);
    }
    return 0;
}
