/* Connecting, and what went wrong last. */
#include "client/client.h"

#include "client/clock.h"
#include "client/socket_path.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define ALLOW_CAVEAT                                                                                         \
    "A rule opens all files whatever their modes, so name the volumes instead of *, and repeat any earlier " \
    "rules"

#define RETRY_MS 20 /* between tries: a node starts within a few of these */

static int say(char **ret_message, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

static int say(char **ret_message, int code, const char *format, ...)
{
    va_list arguments;
    if (ret_message == NULL)
        return code;
    va_start(arguments, format);
    if (vasprintf(ret_message, format, arguments) < 0)
        *ret_message = NULL;
    va_end(arguments);
    return code;
}

/* Returns an errno; 0 is a connection. */
static int try_connect(const struct sockaddr_un *address, int *ret_fd)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), error;
    struct stat info;
    if (fd < 0)
        return errno;
    /* With the default buffer, the client and the node take turns several times for each large message. */
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){2 * CLIENT_DATA_MAX}, sizeof(int));
    if (connect(fd, (const struct sockaddr *)address, sizeof *address) == 0) {
        *ret_fd = fd;
        return 0;
    }
    error = errno;
    close(fd);
    if (error == ECONNREFUSED && stat(address->sun_path, &info) == 0 && !S_ISSOCK(info.st_mode))
        error = ENOTSOCK;
    return error;
}

/* No socket yet, one left by a node that died, or one whose backlog is full: what a starting node looks like.
 */
static bool may_come(int error)
{
    return error == ENOENT || error == ECONNREFUSED || error == EAGAIN || error == EINTR;
}

/* "", or how long was waited in vain. */
static void describe_wait(int wait_ms, char *ret_text, size_t size)
{
    ret_text[0] = '\0';
    if (wait_ms > 0)
        snprintf(ret_text, size, " (waited %.3g s)", (double)wait_ms / 1000);
}

/* Whether the machine's node is the package's service, which `remora up` manages only after --system. */
static bool is_configured_by_hand(const char *path)
{
    struct stat status;

    /* sd_booted(3) makes the same test. */
    if (access("/run/systemd/system", F_OK) != 0)
        return false;
    return !socket_path_has_service() && stat(path, &status) == 0 && status.st_uid != 0;
}

static int explain(int error, const char *path, int wait_ms, char **ret_message)
{
    char waited[32];
    describe_wait(wait_ms, waited, sizeof waited);

    /* Only root can start the machine's node, or admit users to it. */
    if (socket_path_is_shared(path) && (error == ENOENT || error == ECONNREFUSED))
        return say(ret_message, REPLICA_E_UNAVAILABLE,
                   "no node answers at %s%s; root starts this machine's node with `sudo remora up`", path,
                   waited);
    if (socket_path_is_shared(path) && (error == EACCES || error == EPERM))
        return say(ret_message, REPLICA_E_DENIED,
                   "this user may not use the socket %s of this machine's node; root admits the user with "
                   "`sudo remora up %s--allow 'uid:%u=*'`. " ALLOW_CAVEAT,
                   path, is_configured_by_hand(path) ? "--system " : "", (unsigned)geteuid());

    switch (error) {
    case ENOENT:
        return say(ret_message, REPLICA_E_UNAVAILABLE,
                   "no node answers at %s: there is no such socket%s; start one with `remora up`, or "
                   "specify its socket with --socket or REMORA_SOCKET",
                   path, waited);
    case ECONNREFUSED:
        return say(ret_message, REPLICA_E_UNAVAILABLE,
                   "no node answers at %s: no process listens on that socket%s; start one with `remora up`",
                   path, waited);
    case ENOTSOCK:
        return say(ret_message, REPLICA_E_INVALID,
                   "%s is not a socket; specify the node's socket with --socket or REMORA_SOCKET", path);
    case EAGAIN:
        return say(ret_message, REPLICA_E_UNAVAILABLE, "the node at %s does not accept connections%s", path,
                   waited);
    case EACCES:
    case EPERM:
        return say(ret_message, REPLICA_E_DENIED,
                   "this user may not use the socket %s: run as the node's user, or ask that user to "
                   "add `--allow 'uid:%u=*'` to `remora up`; the service also admits the group "
                   "remora. " ALLOW_CAVEAT,
                   path, (unsigned)geteuid());
    default:
        return say(ret_message, REPLICA_E_UNAVAILABLE, "cannot connect to the node at %s: %s", path,
                   strerror(error));
    }
}

/* If `found` is not NULL, it is the buffer of `path`. Each try then searches the default paths again, because
 * a starting node may listen at only one of them. */
static int connect_within(const char *path, char *found, int wait_ms, int *ret_fd, char **ret_message)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int64_t until_ms = client_clock_now_ms() + wait_ms;

    for (;;) {
        if (found != NULL)
            socket_path_find(found, PATH_MAX);
        if (strlen(path) >= sizeof address.sun_path)
            return say(ret_message, REPLICA_E_INVALID,
                       "%s is too long for the path of a socket (at most %zu bytes)", path,
                       sizeof address.sun_path - 1);
        strcpy(address.sun_path, path);

        const int error = try_connect(&address, ret_fd);
        if (error == 0)
            return 0;

        const int64_t left_ms = until_ms - client_clock_now_ms();
        if (!may_come(error) || left_ms <= 0)
            return explain(error, path, wait_ms, ret_message);
        poll(NULL, 0, left_ms < RETRY_MS ? (int)left_ms : RETRY_MS);
    }
}

/* The default socket may lie in /tmp, where anybody can make it before our node does, and would be handed our files. So its
 * owner has to be this user or root. Errors: DENIED. */
static int check_owner(const char *path, int fd, char **ret_message)
{
    struct ucred owner;
    socklen_t n = sizeof owner;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &owner, &n) == 0 &&
        (owner.uid == geteuid() || owner.uid == 0))
        return 0;
    return say(ret_message, REPLICA_E_DENIED,
               "the process at %s belongs to another user; specify your node's socket with --socket or "
               "REMORA_SOCKET",
               path);
}

static void set_timeout(struct remora *remora, uint32_t timeout_ms)
{
    uint32_t grace_ms = timeout_ms / 10;
    remora->timeout_ms = timeout_ms;
    remora->grace_ms = grace_ms < CLIENT_GRACE_MS_MIN   ? CLIENT_GRACE_MS_MIN
                       : grace_ms > CLIENT_GRACE_MS_MAX ? CLIENT_GRACE_MS_MAX
                                                        : grace_ms;
}

int remora_connect(const char *path, int wait_ms, struct remora **ret_remora, char **ret_message)
{
    char standard[PATH_MAX] = "";
    int fd = -1;

    if (ret_message != NULL)
        *ret_message = NULL;
    if (path == NULL)
        path = getenv("REMORA_SOCKET");
    const bool is_default = path == NULL || path[0] == '\0';
    if (is_default)
        path = standard;

    int code = connect_within(path, is_default ? standard : NULL, wait_ms, &fd, ret_message);
    if (code != 0)
        return code;
    if (is_default && strncmp(path, "/tmp/", 5) == 0 && (code = check_owner(path, fd, ret_message)) != 0) {
        close(fd);
        return code;
    }

    struct remora *remora = calloc(1, sizeof *remora);
    if (remora == NULL || (remora->path = strdup(path)) == NULL) {
        free(remora);
        close(fd);
        return say(ret_message, REPLICA_E_NOMEM, "out of memory");
    }

    remora->fd = fd;
    set_timeout(remora, CLIENT_TIMEOUT_MS);
    incoming_init(&remora->input);
    *ret_remora = remora;
    return 0;
}

void client_lose(struct remora *remora)
{
    if (remora->fd >= 0)
        close(remora->fd);
    remora->fd = -1;
    incoming_close(&remora->input);
    client_ahead_drop(remora);
}

bool remora_is_lost(const struct remora *remora)
{
    struct pollfd connection = {.fd = remora->fd, .events = POLLRDHUP};
    return remora->fd < 0 || (poll(&connection, 1, 0) > 0 && connection.revents != 0);
}

void remora_close(struct remora **remora)
{
    if (*remora == NULL)
        return;
    client_lose(*remora);
    free((*remora)->path);
    free((*remora)->message);
    free((*remora)->error);
    free(*remora);
    *remora = NULL;
}

/* Errors */

static void set_symbol(struct remora *remora, const char *symbol)
{
    snprintf(remora->symbol, sizeof remora->symbol, "%s", symbol);
}

int client_fail(struct remora *remora, int code, const char *format, ...)
{
    va_list arguments;
    free(remora->error);
    va_start(arguments, format);
    if (vasprintf(&remora->error, format, arguments) < 0)
        remora->error = NULL;
    va_end(arguments);
    set_symbol(remora, replica_error_symbol(code));
    return code;
}

/* What apps compile in is what the node means. */
#define SAME(name)                                                                                           \
    _Static_assert(REMORA_E_##name == REPLICA_E_##name, "remora.h says another value of " #name)
SAME(NOMEM);
SAME(IO);
SAME(CORRUPT);
SAME(MALFORMED);
SAME(NOTFOUND);
SAME(EXISTS);
SAME(NOSPACE);
SAME(TOOBIG);
SAME(ABSENT);
SAME(INVALID);
SAME(NOTDIR);
SAME(ISDIR);
SAME(NOTEMPTY);
SAME(READONLY);
SAME(UNAVAILABLE);
SAME(INDETERMINATE);
SAME(REFUSED);
SAME(BUSY);
SAME(STALE);
SAME(EXPIRED);
SAME(DENIED);
SAME(VERSION);
SAME(DELETED);
SAME(PERM);
SAME(CANCELLED);
SAME(CONFLICT);
SAME(CHANGED);
SAME(ORIGIN);
SAME(UNLISTED);
#undef SAME

static int code_of(const char *symbol)
{
#define X(name, value, text)                                                                                 \
    if (strcmp(symbol, #name) == 0)                                                                          \
        return value;
    REPLICA_ERROR_TABLE(X)
#undef X
    return REPLICA_E_IO; /* an error that only newer nodes know: some failure */
}

int client_fail_symbol(struct remora *remora, const char *symbol, const char *text, size_t n)
{
    free(remora->error);
    remora->error = strndup(text, n);
    set_symbol(remora, symbol);
    return code_of(symbol);
}

const char *remora_error(const struct remora *remora)
{
    return remora->error != NULL ? remora->error : "out of memory";
}

const char *remora_error_symbol(const struct remora *remora)
{
    return remora->symbol;
}

void remora_set_timeout(struct remora *remora, uint32_t timeout_ms)
{
    set_timeout(remora, timeout_ms);
    remora->timeout_chosen = true;
}

void remora_on_progress(struct remora *remora, int (*progress)(void *context, uint64_t bytes, uint64_t total),
                        void *context)
{
    remora->progress = progress;
    remora->context = context;
}
