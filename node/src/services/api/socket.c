#include "services/api/socket.h"

#include "client/socket_path.h"
#include "platform/process/log.h"
#include "platform/process/unmapped.h"
#include "services/api/api_internal.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define BACKLOG 1024 /* a host that starts its containers at once */

struct listener {
    struct api_sockets *sockets;
    char path[PATH_MAX];
    mode_t mode;
    int fd;           /* -1: not listening */
    struct stat file; /* as it was bound */
    int file_fd;      /* O_PATH, to see the mode after a logout has removed the file; or -1 */
    struct node_watch *watch;
    bool is_paused; /* until the next tick, because descriptors are short */
};

enum { CONFIGURED, ALTERNATIVE, LISTENERS_MAX };

struct api_sockets {
    struct node_api *api;
    void (*welcome)(struct node_api *api, int fd);
    struct listener listeners[LISTENERS_MAX];
    size_t n;
};

/* Paths */

static int say(char **ret_message, int code, const char *format, const char *path, const char *reason)
{
    if (asprintf(ret_message, format, path, reason) < 0)
        *ret_message = NULL;
    return code;
}

/* Only who owns a directory may set its mode: here to what it is. */
static bool owns(const char *directory)
{
    struct stat status;
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    bool does = fd >= 0 && fstat(fd, &status) == 0 && fchmod(fd, status.st_mode & 07777) == 0;
    if (fd >= 0)
        close(fd);
    return does;
}

static bool is_ours(const char *directory)
{
    struct stat status;
    return lstat(directory, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           (node_user_is_certain(status.st_uid) || owns(directory));
}

static bool is_default_path(const char *path)
{
    char other[PATH_MAX];

    socket_path_default(other, sizeof other);
    return strcmp(path, other) == 0 || socket_path_alternative(path, other, sizeof other);
}

/* The default in /tmp is a name that anybody could have taken before us. */
static int make_directory(const char *socket_path, char **ret_message)
{
    char directory[PATH_MAX];
    char *slash;
    snprintf(directory, sizeof directory, "%s", socket_path);
    slash = strrchr(directory, '/');
    if (slash == NULL || slash == directory)
        return 0;
    *slash = '\0';
    const bool is_new = mkdir(directory, 0755) == 0;
    if (!is_new && errno != EEXIST)
        return say(
            ret_message, REPLICA_E_IO,
            "socket: cannot create the directory %s: %s; create it, or choose another path with --socket",
            directory, strerror(errno));
    if (is_default_path(socket_path) && !is_ours(directory))
        return say(ret_message, REPLICA_E_DENIED,
                   "socket: %s is not a directory of this user (%s); remove it, or choose another path with "
                   "--socket",
                   directory, "another user owns it");

    /* The machine's users must reach its socket, whatever root's umask is. The socket's mode decides who may connect. */
    if (is_new && strcmp(socket_path, SOCKET_PATH_SYSTEM) == 0)
        (void)chmod(directory, 0755);
    return 0;
}

/* Removes the socket of a node that died. */
static int clear_path(const struct sockaddr_un *address, char **ret_message)
{
    const char *path = address->sun_path;
    struct stat status;
    int fd, connected, error;
    if (lstat(path, &status) != 0)
        return 0;
    if (!S_ISSOCK(status.st_mode))
        return say(ret_message, REPLICA_E_IO,
                   "socket: %s exists and is %s; choose another path with --socket", path, "not a socket");
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return say(ret_message, REPLICA_E_IO, "socket: %s: %s", path, strerror(errno));
    connected = connect(fd, (const struct sockaddr *)address, sizeof *address);
    error = errno;
    close(fd);
    if (connected == 0 || error != ECONNREFUSED)
        return say(ret_message, REPLICA_E_BUSY,
                   "socket: another node answers at %s%s; stop it, or choose another path with --socket",
                   path, "");
    unlink(path);
    return 0;
}

/* The mode decides who can connect. The policy then decides what each caller may do. */
static mode_t choose_mode(const struct node_api *api)
{
    const struct node_config *config = node_get_config(api->node);
    const struct directory_access access = node_config_directories(config);

    if (node_policy_has_rules(api->policy))
        return 0666;

    /* The node offers its user's private files without having been told to, so even the service's group stays out. */
    if (access.roots[0] != '\0' && access.offers_private && !config->directories.offers_private)
        return 0600;

    /* The CSI driver, whose node has a mount helper, is root without capabilities. It can connect only through the group.
     * The group's other members can then connect too, but node_policy_match admits none of them unless the group is trusted. */
    if (node_policy_trusts_group(api->policy) || config->mountd != NULL)
        return 0660;
    return 0600;
}

static int prepare_socket(const char *path, struct sockaddr_un *ret_address, char **ret_message)
{
    int code;
    if (strlen(path) >= sizeof ret_address->sun_path)
        return say(ret_message, REPLICA_E_INVALID,
                   "socket: %s is too long for %s; choose a shorter path with --socket", path,
                   "a unix socket");
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    strcpy(ret_address->sun_path, path);
    code = make_directory(path, ret_message);
    return code == 0 ? clear_path(ret_address, ret_message) : code;
}

/* A node that reopens its store or restarts after a logout finds no runtime directory. */
static bool is_logged_out(const char *path)
{
    char copy[PATH_MAX];

    if (!socket_path_alternative(path, copy, sizeof copy))
        return false;

    snprintf(copy, sizeof copy, "%s", path);
    return access(dirname(dirname(copy)), X_OK) != 0;
}

int node_api_socket_check(const char *path, char **ret_message)
{
    struct sockaddr_un address;
    return is_logged_out(path) ? 0 : prepare_socket(path, &address, ret_message);
}

/* One listener */

static void on_connect(void *context, uint32_t events)
{
    struct listener *listener = context;
    (void)events;

    for (int i = 0; i < API_SOCKET_ACCEPTS_PER_TURN; i++) {
        const int fd = accept4(listener->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        const int error = errno;
        if (fd >= 0) {
            listener->sockets->welcome(listener->sockets->api, fd);
            continue;
        }

        if (error == EMFILE || error == ENFILE || error == ENOMEM || error == ENOBUFS) {
            node_log(NODE_LOG_WARNING, "api_accept", "error=\"%s\"", strerror(error));
            listener->is_paused = node_loop_watch_change(listener->watch, 0) == 0;
        }
        if (error != ECONNABORTED && error != EINTR)
            return;
    }
}

/* Returns false if the path no longer leads to this listener. */
static bool stat_own_file(const struct listener *listener, struct stat *ret_status)
{
    return listener->fd >= 0 && lstat(listener->path, ret_status) == 0 &&
           ret_status->st_dev == listener->file.st_dev && ret_status->st_ino == listener->file.st_ino;
}

static void close_listener(struct listener *listener)
{
    struct stat status;

    if (stat_own_file(listener, &status))
        unlink(listener->path);

    node_loop_watch_destroy(&listener->watch);
    if (listener->fd >= 0)
        close(listener->fd);
    listener->fd = -1;
    listener->is_paused = false;

    if (listener->file_fd >= 0)
        close(listener->file_fd);
    listener->file_fd = -1;
}

/* Nobody can connect between bind and listen, so the mode is right from the first connection on. */
static int bind_and_listen(struct listener *listener, const struct sockaddr_un *address, char **ret_message)
{
    const char *path = listener->path;

    assert(listener->fd < 0);

    listener->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    listener->file = (struct stat){0};
    if (listener->fd < 0 || bind(listener->fd, (const struct sockaddr *)address, sizeof *address) != 0)
        return say(ret_message, REPLICA_E_IO,
                   "socket: cannot listen at %s: %s; choose another path with --socket", path,
                   strerror(errno));
    if (lstat(path, &listener->file) != 0 || chmod(path, listener->mode) != 0 ||
        listen(listener->fd, BACKLOG) != 0)
        return say(ret_message, REPLICA_E_IO, "socket: cannot listen at %s: %s", path, strerror(errno));

    if (listener->sockets->n > ALTERNATIVE)
        listener->file_fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);

    struct node_loop *loop = node_get_loop(listener->sockets->api->node);
    return node_loop_watch(loop, listener->fd, EPOLLIN, on_connect, listener, &listener->watch);
}

/* An earlier socket stays open until its path is free: a container may still reach it through a bind mount. */
static int open_listener(struct listener *listener, char **ret_message)
{
    struct sockaddr_un address;

    int code = prepare_socket(listener->path, &address, ret_message);
    if (code != 0)
        return code;

    close_listener(listener);
    code = bind_and_listen(listener, &address, ret_message);
    if (code != 0)
        close_listener(listener);
    return code;
}

/* A failure is normal here: the user is logged out, or another node has the path. */
static void restore_listener(struct listener *listener)
{
    struct stat status;
    char *message = NULL;

    if (!stat_own_file(listener, &status))
        (void)open_listener(listener, &message);
    free(message);
}

/* All listeners */

static void add_listener(struct api_sockets *sockets, const char *path, mode_t mode)
{
    assert(sockets->n < LISTENERS_MAX);

    struct listener *listener = &sockets->listeners[sockets->n++];
    *listener = (struct listener){.sockets = sockets, .mode = mode, .fd = -1, .file_fd = -1};
    snprintf(listener->path, sizeof listener->path, "%s", path);
}

int api_socket_new(struct node_api *api, const char *path, void (*welcome)(struct node_api *api, int fd),
                   struct api_sockets **ret_sockets, char **ret_message)
{
    char alternative[PATH_MAX];

    struct api_sockets *sockets = calloc(1, sizeof *sockets);
    if (sockets == NULL)
        return REPLICA_E_NOMEM;
    sockets->api = api;
    sockets->welcome = welcome;

    /* A runtime directory keeps all other users out, so the alternative in /tmp must do the same. */
    add_listener(sockets, path, choose_mode(api));
    if (socket_path_alternative(path, alternative, sizeof alternative))
        add_listener(sockets, alternative, 0600);

    const size_t required = is_logged_out(path) ? ALTERNATIVE : CONFIGURED;
    assert(required < sockets->n);
    const int code = open_listener(&sockets->listeners[required], ret_message);
    if (code != 0) {
        free(sockets);
        return code;
    }

    api_socket_tick(sockets);
    *ret_sockets = sockets;
    return 0;
}

void api_socket_destroy(struct api_sockets **sockets)
{
    if (*sockets == NULL)
        return;

    for (size_t i = 0; i < (*sockets)->n; i++)
        close_listener(&(*sockets)->listeners[i]);
    free(*sockets);
    *sockets = NULL;
}

void api_socket_tick(struct api_sockets *sockets)
{
    const bool has_user_defaults = sockets->n > ALTERNATIVE;

    for (size_t i = 0; i < sockets->n; i++) {
        struct listener *listener = &sockets->listeners[i];

        if (listener->is_paused)
            listener->is_paused = node_loop_watch_change(listener->watch, EPOLLIN) != 0;
        if (has_user_defaults)
            restore_listener(listener);
    }
}

void api_socket_accept(struct api_sockets *sockets)
{
    for (size_t i = 0; i < sockets->n; i++)
        if (sockets->listeners[i].fd >= 0)
            on_connect(&sockets->listeners[i], EPOLLIN);
}

bool api_socket_is_private(const struct api_sockets *sockets)
{
    const mode_t strangers = node_policy_trusts_group(sockets->api->policy) ? S_IRWXO : S_IRWXG | S_IRWXO;

    for (size_t i = 0; i < sockets->n; i++) {
        const struct listener *listener = &sockets->listeners[i];
        struct stat status;

        if (listener->fd < 0)
            continue;

        const bool is_known = stat_own_file(listener, &status) ||
                              (listener->file_fd >= 0 && fstat(listener->file_fd, &status) == 0);
        if (!is_known || (status.st_mode & strangers) != 0)
            return false;
    }
    return true;
}
