#include "fs/mountd/client.h"
#include "fs/mountd/keeper.h"
#include "fs/mountd/lifeline.h"

#include "platform/process/descriptors.h"
#include "platform/process/log.h"
#include "platform/process/loop.h"
#include "platform/process/thread.h"
#include "replica/error.h"
#include "replica/list.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define CHECK_MS      200 /* between checks whether the holder is still there */
#define INHERIT_TRIES 6   /* for a helper that listens and does not answer; each can take ten seconds */
#define RESTART_S     3   /* how long a node that starts or exits waits for a helper that is restarting too */

/* The loop asks about signals, again and again for each interrupted request. A helper that is stalled, or too old for the
 * question, may thus take only a twentieth of its time. */
#define SIGNALS_WAIT_MS  50
#define SIGNALS_PAUSE_MS 1000

/* Covered directories get the places that the holder has beyond NODE_MOUNTS_MAX. */
#define COVERED_MAX ((size_t)MOUNTD_HELD_MAX - NODE_MOUNTS_MAX)

_Static_assert(sizeof(struct replica_id) == MOUNTD_ID_SIZE, "the wire format");

struct deposit {
    struct replica_link link;
    struct mountd_message hold; /* the request, with descriptors of its own */
    bool is_inherited;          /* from the previous process, and not taken yet */
};

static struct {
    /* Constant while the client is open. */
    int store; /* -1: it is closed */
    int lifeline;
    char data[PATH_MAX];
    struct sockaddr_un helper;
    uint32_t timeout_s;

    pthread_mutex_t
        connecting;       /* Taken before `lock`. A slow holder thus blocks nobody who only needs that. */
    int32_t logged_error; /* of the last attempt to connect, or 0 */

    pthread_mutex_t lock; /* for the rest */
    int socket;           /* -1: disconnected */
    struct replica_list deposits;
    bool is_watched;
    pthread_t watcher;
    sem_t stop;
} client = {
    .store = -1, .socket = -1, .connecting = PTHREAD_MUTEX_INITIALIZER, .lock = PTHREAD_MUTEX_INITIALIZER};

bool mountd_client_has_helper(void)
{
    return client.helper.sun_path[0] != '\0';
}

/* Requests */

static int fail_with(int error, struct mountd_message *ret_reply)
{
    *ret_reply = (struct mountd_message){.packet.value = -error};
    snprintf(ret_reply->packet.text, sizeof ret_reply->packet.text, "%s", strerror(error));
    return REPLICA_E_UNAVAILABLE;
}

/* Returns the result, DENIED or UNAVAILABLE. A socket of -1 fails with the current errno. */
static int exchange(int socket, struct mountd_message *request, struct mountd_message *ret_reply)
{
    /* After EPIPE there may be a refusal to read. */
    if (socket < 0 || (!mountd_message_send(socket, request) && errno != EPIPE))
        return fail_with(errno, ret_reply);
    errno = 0;
    if (!mountd_message_receive(socket, ret_reply))
        return fail_with(errno == EAGAIN ? ETIMEDOUT : ECONNRESET, ret_reply);
    return ret_reply->packet.value < 0 ? REPLICA_E_DENIED : ret_reply->packet.value;
}

static void disconnect(void)
{
    if (client.socket >= 0)
        close(client.socket);
    client.socket = -1;
}

/* On the lasting connection, under the lock. */
static int ask_holder(struct mountd_message *request, struct mountd_message *ret_reply)
{
    const int rv = exchange(client.socket, request, ret_reply);
    if (rv == REPLICA_E_UNAVAILABLE)
        disconnect();
    return rv;
}

/* Connecting */

static atomic_bool has_other_pids;

/* The kernel reports the id 0 for a process that the caller cannot see. */
static void note_pid_namespace(int socket)
{
    struct ucred helper;
    socklen_t size = sizeof helper;

    if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &helper, &size) == 0)
        atomic_store(&has_other_pids, helper.pid == 0);
}

bool mountd_client_has_other_pids(void)
{
    return atomic_load(&has_other_pids);
}

static int connect_helper(void)
{
    const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    int error;
    if (fd < 0)
        return -1;
    mountd_message_limit_wait(fd);
    if (connect(fd, (struct sockaddr *)&client.helper, sizeof client.helper) == 0) {
        note_pid_namespace(fd);
        return fd;
    }
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

/* Returns whether it listens. */
static bool await_helper(void)
{
    const time_t deadline = time(NULL) + RESTART_S;
    int fd;
    while ((fd = connect_helper()) < 0 && time(NULL) < deadline)
        (void)poll(NULL, 0, CHECK_MS);
    if (fd >= 0)
        close(fd);
    return fd >= 0;
}

/* Returns the socket (taken), or -1. */
static int greet(int socket, struct mountd_message *ret_reply)
{
    struct mountd_message hello = {
        .packet = {.kind = MOUNTD_HELLO, .value = (int32_t)client.timeout_s},
        .fds = {client.store, open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC), client.lifeline},
        .fds_n = 3};
    const int rv = exchange(socket, &hello, ret_reply);
    if (hello.fds[1] >= 0)
        close(hello.fds[1]);
    if (rv != 0 && socket >= 0)
        close(socket);
    return rv == 0 ? socket : -1;
}

static struct deposit *find_deposit(const uint8_t *id)
{
    REPLICA_LIST_EACH (struct deposit, deposit, &client.deposits, link)
        if (memcmp(deposit->hold.packet.id, id, MOUNTD_ID_SIZE) == 0)
            return deposit;
    return NULL;
}

/* The holder may have missed a DROP. Another mount takes the index of a dropped one. */
static void drop_unknown(void)
{
    struct mountd_message request = {.packet.kind = MOUNTD_GET}, held, reply;
    for (size_t i = 0; i < MOUNTD_HELD_MAX && ask_holder(&request, &held) == 0; i++) {
        mountd_message_close(&held);
        held.packet.kind = MOUNTD_DROP;
        if (find_deposit(held.packet.id) == NULL)
            (void)ask_holder(&held, &reply);
        else
            request.packet.value++;
    }
}

static void deposit_all(void)
{
    struct mountd_message reply;
    REPLICA_LIST_EACH (struct deposit, deposit, &client.deposits, link)
        (void)ask_holder(&deposit->hold, &reply);
}

bool mountd_client_needs_connection(void)
{
    struct pollfd ended = {.events = POLLRDHUP};
    bool is_needed;
    pthread_mutex_lock(&client.lock);
    ended.fd = client.socket;
    if (poll(&ended, 1, 0) == 1)
        disconnect();
    is_needed = client.socket < 0 && (client.deposits.n > 0 || mountd_client_has_helper());
    pthread_mutex_unlock(&client.lock);
    return is_needed;
}

static void reconnect(void)
{
    const bool has_helper = mountd_client_has_helper();
    const char *holder = has_helper ? client.helper.sun_path : "remora-keeper";
    struct mountd_message reply;
    const int socket =
        greet(has_helper ? connect_helper() : mountd_keeper_connect(client.store, true), &reply);
    pthread_mutex_lock(&client.lock);
    client.socket = socket;
    deposit_all();
    drop_unknown();
    pthread_mutex_unlock(&client.lock);
    if (socket < 0 && reply.packet.value != client.logged_error)
        node_log(NODE_LOG_WARNING, "mountd",
                 "text=\"%s: %s; until it serves user %u, mounts do not survive a restart of the node\"",
                 holder, reply.packet.text, (unsigned)geteuid());
    else if (socket >= 0 && (has_helper || client.logged_error != 0))
        node_log(NODE_LOG_INFO, "mountd", "text=\"%s holds the mounts again\"", holder);
    client.logged_error = socket < 0 ? reply.packet.value : 0;
}

static void check_holder(void)
{
    pthread_mutex_lock(&client.connecting);
    if (mountd_client_needs_connection())
        reconnect();
    pthread_mutex_unlock(&client.connecting);
}

static void *watch_holder(void *context)
{
    struct timespec until;
    do {
        check_holder();
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_nsec += CHECK_MS * 1000000L;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
    } while (sem_clockwait(&client.stop, CLOCK_MONOTONIC, &until) != 0);
    return context;
}

static void start_watching(void)
{
    if (!client.is_watched)
        client.is_watched = node_thread_start("mountd", watch_holder, NULL, &client.watcher) == 0;
}

/* Deposits */

static bool remove_deposit(const uint8_t *id)
{
    struct deposit *deposit = find_deposit(id);
    if (deposit == NULL)
        return false;
    replica_list_remove(&client.deposits, &deposit->link);
    mountd_message_close(&deposit->hold);
    free(deposit);
    return true;
}

/* The descriptors are taken. Errors: LIMIT. */
static int add_deposit(struct mountd_message *hold, bool is_inherited)
{
    struct deposit *deposit;
    (void)remove_deposit(hold->packet.id);
    deposit = client.deposits.n < MOUNTD_HELD_MAX ? malloc(sizeof *deposit) : NULL;
    if (deposit == NULL) {
        mountd_message_close(hold);
        return REPLICA_E_LIMIT;
    }
    hold->packet.kind = MOUNTD_HOLD;
    *deposit = (struct deposit){.hold = *hold, .is_inherited = is_inherited};
    replica_list_prepend(&client.deposits, &deposit->link);
    return 0;
}

/* Replaces the borrowed descriptors of a message with copies. */
static bool copy_descriptors(struct mountd_message *message)
{
    for (size_t i = 0; i < message->fds_n; i++) {
        message->fds[i] = fcntl(message->fds[i], F_DUPFD_CLOEXEC, 0);
        if (message->fds[i] < 0) {
            message->fds_n = i;
            mountd_message_close(message);
            return false;
        }
    }
    return true;
}

int mountd_client_hold(const struct mountd_held *held)
{
    struct mountd_message hold = {.fds = {held->fuse}, .fds_n = 1 + held->state_n}, reply;
    int rv;
    assert(held->state_n <= MOUNTD_STATE_MAX);
    if (client.store < 0)
        return REPLICA_E_UNAVAILABLE;
    memcpy(hold.packet.id, held->id.bytes, MOUNTD_ID_SIZE);
    memcpy(hold.fds + 1, held->state, held->state_n * sizeof(int));
    if (!copy_descriptors(&hold))
        return REPLICA_E_IO;
    pthread_mutex_lock(&client.lock);
    rv = add_deposit(&hold, false);
    if (rv == 0)
        (void)ask_holder(&hold, &reply);
    start_watching();
    pthread_mutex_unlock(&client.lock);
    check_holder();
    return rv;
}

/* A covered directory is a deposit of its own, under the inverted id of its mount. Release 0.6 drops such a
 * deposit, whereas it would refuse to resume a mount that had a further descriptor. */
static struct replica_id id_of_covered(const struct replica_id *mount)
{
    struct replica_id id;

    for (size_t i = 0; i < sizeof id.bytes; i++)
        id.bytes[i] = (uint8_t)~mount->bytes[i];
    return id;
}

static bool is_covered_directory(const struct deposit *deposit)
{
    struct stat status;

    return deposit->hold.fds_n == 2 && fstat(deposit->hold.fds[1], &status) == 0 && S_ISDIR(status.st_mode);
}

void mountd_client_hold_covered(const struct replica_id *id, int fuse, int directory)
{
    const struct mountd_held held = {
        .id = id_of_covered(id), .fuse = fuse, .state = {directory}, .state_n = 1};

    pthread_mutex_lock(&client.lock);
    const bool has_room = client.deposits.n < 2 * COVERED_MAX;
    pthread_mutex_unlock(&client.lock);

    if (has_room)
        (void)mountd_client_hold(&held);
}

int mountd_client_open_covered(const struct replica_id *id)
{
    const struct replica_id covered = id_of_covered(id);
    int directory = -1;

    pthread_mutex_lock(&client.lock);
    const struct deposit *deposit = find_deposit(covered.bytes);
    if (deposit != NULL && is_covered_directory(deposit))
        directory = fcntl(deposit->hold.fds[1], F_DUPFD_CLOEXEC, 0);
    pthread_mutex_unlock(&client.lock);
    return directory;
}

bool mountd_client_take(struct mountd_held *ret_held)
{
    struct mountd_message hold;
    bool is_found = false;
    pthread_mutex_lock(&client.lock);
    REPLICA_LIST_EACH (struct deposit, deposit, &client.deposits, link) {
        if (is_found || !deposit->is_inherited || is_covered_directory(deposit))
            continue;
        deposit->is_inherited = false;
        hold = deposit->hold;
        is_found = copy_descriptors(&hold);
    }
    pthread_mutex_unlock(&client.lock);
    if (!is_found)
        return false;
    *ret_held = (struct mountd_held){.fuse = hold.fds[0], .state_n = hold.fds_n - 1};
    memcpy(ret_held->id.bytes, hold.packet.id, MOUNTD_ID_SIZE);
    memcpy(ret_held->state, hold.fds + 1, ret_held->state_n * sizeof(int));
    return true;
}

static void drop_deposit(const struct replica_id *id)
{
    struct mountd_message request = {.packet.kind = MOUNTD_DROP}, reply;
    memcpy(request.packet.id, id->bytes, MOUNTD_ID_SIZE);
    pthread_mutex_lock(&client.lock);
    if (remove_deposit(id->bytes))
        (void)ask_holder(&request, &reply);
    pthread_mutex_unlock(&client.lock);
}

void mountd_client_drop(const struct replica_id *id)
{
    const struct replica_id covered = id_of_covered(id);

    /* In this order, a crash leaves no directory whose descriptor would keep a forgotten mount waiting. */
    drop_deposit(&covered);
    drop_deposit(id);
}

static void inherit_from(int socket, const char *holder)
{
    struct mountd_message request = {.packet.kind = MOUNTD_GET}, reply;
    client.socket = greet(socket, &reply);
    /* A keeper that holds nothing may be exiting, which resets the connection. */
    if (socket >= 0 && client.socket < 0 && reply.packet.value != -ECONNRESET)
        node_log(
            NODE_LOG_WARNING, "mountd",
            "text=\"%s did not accept this node: %s; programs in any mounts that it holds keep waiting\"",
            holder, reply.packet.text);
    for (; request.packet.value < MOUNTD_HELD_MAX && ask_holder(&request, &reply) == 0 && reply.fds_n > 0;
         request.packet.value++)
        (void)add_deposit(&reply, true);
}

/* The helper also takes over from the keeper of a node that had no helper. */
static void inherit_from_helper(void)
{
    struct mountd_message clear = {.packet.kind = MOUNTD_CLEAR}, reply;
    const int keeper = client.socket;
    client.socket = -1;
    for (int i = 0; i < INHERIT_TRIES && client.socket < 0 && await_helper(); i++)
        inherit_from(connect_helper(), client.helper.sun_path);
    if (keeper < 0)
        return;
    deposit_all();
    (void)exchange(keeper, &clear, &reply);
    close(keeper);
}

void mountd_client_open(const char *data, const char *helper, uint32_t timeout_s)
{
    if (client.store >= 0 || realpath(data, client.data) == NULL ||
        (client.lifeline = mountd_lifeline_open()) < 0)
        return;
    pthread_mutex_lock(&client.lock);
    client.store = open(data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    client.timeout_s = timeout_s;
    client.helper.sun_family = AF_UNIX;
    snprintf(client.helper.sun_path, sizeof client.helper.sun_path, "%s", helper == NULL ? "" : helper);
    sem_init(&client.stop, 0, 0);
    inherit_from(mountd_keeper_connect(client.store, false), "remora-keeper");
    if (mountd_client_has_helper())
        inherit_from_helper();
    if (mountd_client_has_helper() || client.deposits.n > 0)
        start_watching();
    pthread_mutex_unlock(&client.lock);
}

void mountd_client_confirm(void)
{
    pthread_mutex_lock(&client.lock);
    deposit_all();
    pthread_mutex_unlock(&client.lock);
}

bool mountd_client_close(void)
{
    if (client.store < 0)
        return false;
    sem_post(&client.stop);
    if (client.is_watched)
        pthread_join(client.watcher, NULL);
    if (client.deposits.n > 0 && mountd_client_needs_connection()) {
        if (mountd_client_has_helper())
            (void)await_helper();
        reconnect();
    }
    const bool has_mounts = client.deposits.n > 0;
    if (client.deposits.n > 0 && client.socket < 0)
        node_log(
            NODE_LOG_ERROR, "mountd",
            "text=\"no process holds the node's mounts, so they are disconnected; the next node mounts them "
            "again, and programs must reopen their files\"");
    while (client.deposits.n > 0)
        (void)remove_deposit(REPLICA_ITEM(client.deposits.first, struct deposit, link)->hold.packet.id);
    disconnect();
    close(client.store);
    mountd_lifeline_close();
    client.store = -1;
    client.is_watched = false;
    return has_mounts;
}

int mountd_client_start_notifier(int version)
{
    struct mountd_message request = {.packet.kind = MOUNTD_NOTIFIER}, reply;
    const int socket = mountd_client_has_helper() ? connect_helper() : -1;
    if (socket < 0 || exchange(socket, &request, &reply) == version)
        return socket;
    close(socket);
    return -1;
}

/* Mount points */

/* Resolves the symbolic links above `path` without touching the directory itself, which may be a dead mount. */
static int open_parent(const char *path, struct mountd_packet *request)
{
    char text[PATH_MAX], parent[PATH_MAX], *name;
    size_t n = strlen(path);
    while (n > 1 && path[n - 1] == '/')
        n--;
    snprintf(text, sizeof text, "/%.*s", (int)n, path);
    name = strrchr(text, '/');
    *name++ = '\0';
    if (realpath(text, parent) == NULL)
        return -1;
    errno = ENAMETOOLONG;
    if (snprintf(request->text, sizeof request->text, "%s/%s", parent, name) >= (int)sizeof request->text)
        return -1;
    return open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

/* On a connection of its own: the path may lead through another mount of this node, whose threads need the lasting one. */
static int ask_about_path(const char *path, struct mountd_message *request, struct mountd_message *ret_reply)
{
    int socket, rv;
    if (!mountd_client_has_helper())
        return fail_with(ENOTCONN, ret_reply);
    request->fds[0] = open_parent(path, &request->packet);
    if (request->fds[0] < 0) {
        (void)fail_with(errno, ret_reply);
        return REPLICA_E_DENIED;
    }
    request->fds_n = 1;
    socket = connect_helper();
    rv = exchange(socket, request, ret_reply);
    if (socket >= 0)
        close(socket);
    mountd_message_close(request);
    return rv;
}

int mountd_client_mount(const char *path, const char *volume, bool read_only, int *ret_fuse,
                        char ret_reason[MOUNTD_REASON_MAX])
{
    struct mountd_message request = {.packet = {.kind = MOUNTD_MOUNT, .value = read_only}}, reply;
    int rv;
    snprintf(request.packet.volume, sizeof request.packet.volume, "%s", volume);
    rv = ask_about_path(path, &request, &reply);
    if (rv == 0 && reply.fds_n == 1) {
        *ret_fuse = reply.fds[0];
        return 0;
    }
    mountd_message_close(&reply);
    if (rv == REPLICA_E_DENIED) {
        snprintf(ret_reason, MOUNTD_REASON_MAX, "remora-mountd refused to mount: %.200s", reply.packet.text);
        return rv;
    }
    snprintf(ret_reason, MOUNTD_REASON_MAX,
             MOUNTD_ABSENT " at %s (%.40s); check that it runs, with --user for the node's user",
             client.helper.sun_path, reply.packet.text);
    return reply.packet.value == -EACCES ? REPLICA_E_DENIED : REPLICA_E_UNAVAILABLE;
}

int mountd_client_unmount(const char *path)
{
    struct mountd_message request = {.packet.kind = MOUNTD_UNMOUNT}, reply;
    return ask_about_path(path, &request, &reply);
}

int mountd_client_begin_lookup(int fuse, const char *path)
{
    struct mountd_message request = {.packet.kind = MOUNTD_LOOKUP, .fds = {fuse}, .fds_n = 1};
    if (!mountd_client_has_helper() || strlen(path) >= sizeof request.packet.text)
        return -1;
    strcpy(request.packet.text, path);

    const int socket = connect_helper();
    if (socket >= 0 && !mountd_message_send(socket, &request)) {
        close(socket);
        return -1;
    }
    return socket;
}

bool mountd_client_end_lookup(int socket)
{
    struct mountd_message reply;

    (void)shutdown(socket, SHUT_RD);
    const bool is_done = mountd_message_receive(socket, &reply) && reply.packet.value == 0;
    mountd_message_close(&reply);
    close(socket);
    return is_done;
}

int32_t mountd_client_ask(struct mountd_message *request)
{
    struct mountd_message reply;
    const int socket = connect_helper();

    const int rv = exchange(socket, request, &reply);
    if (socket >= 0)
        close(socket);
    mountd_message_close(&reply);
    return rv;
}

enum mountd_signals mountd_client_find_signals(pid_t thread)
{
    static _Atomic uint64_t paused_until_ms;
    struct mountd_message request = {.packet = {.kind = MOUNTD_SIGNALS, .value = thread}}, reply;
    int rv = REPLICA_E_UNAVAILABLE;

    if (node_now_ms() < paused_until_ms)
        return MOUNTD_SIGNALS_HIDDEN;

    struct pollfd helper = {.fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0),
                            .events = POLLIN};
    if (helper.fd < 0)
        return MOUNTD_SIGNALS_HIDDEN;

    if (connect(helper.fd, (struct sockaddr *)&client.helper, sizeof client.helper) == 0 &&
        mountd_message_send(helper.fd, &request) && poll(&helper, 1, SIGNALS_WAIT_MS) == 1 &&
        mountd_message_receive(helper.fd, &reply)) {
        rv = reply.packet.value;
        mountd_message_close(&reply);
    }
    close(helper.fd);

    if (rv < 0 || rv > MOUNTD_SIGNALS_FATAL) {
        paused_until_ms = node_now_ms() + SIGNALS_PAUSE_MS;
        return MOUNTD_SIGNALS_HIDDEN;
    }
    return (enum mountd_signals)rv;
}

int mountd_client_tune(const char *path)
{
    struct mountd_message request = {.packet.kind = MOUNTD_TUNE}, reply;
    return ask_about_path(path, &request, &reply);
}

/* Passthrough */

static int ask_helper(struct mountd_message *request)
{
    struct mountd_message reply;
    int rv;
    pthread_mutex_lock(&client.lock);
    rv = ask_holder(request, &reply);
    pthread_mutex_unlock(&client.lock);
    return rv == REPLICA_E_DENIED && reply.packet.value != -EACCES ? REPLICA_E_REFUSED : rv;
}

int32_t mountd_client_register(int fuse, int file)
{
    struct mountd_message request = {.packet.kind = MOUNTD_REGISTER, .fds = {fuse, file}, .fds_n = 2};
    const size_t prefix = strlen(client.data);
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0 || strncmp(path, client.data, prefix) != 0 ||
        path[prefix] != '/')
        return REPLICA_E_DENIED;
    snprintf(request.packet.text, sizeof request.packet.text, "%s", path + prefix + 1);
    return ask_helper(&request);
}

int mountd_client_unregister(int fuse, int32_t backing)
{
    struct mountd_message request = {
        .packet = {.kind = MOUNTD_UNREGISTER, .value = backing}, .fds = {fuse}, .fds_n = 1};
    return ask_helper(&request);
}
