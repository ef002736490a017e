/* A tenant is one user's data directory, with the mounts of its node. One thread owns it, and other threads only pass it the
 * connection of the next node.
 *
 *   SERVED ──the node's process ends──▸ WAITING ──the timeout passes──▸ EXPIRED
 *
 * A new node leads back to SERVED from any state. While WAITING, nothing reads the kernel's requests, so programs block. Once
 * EXPIRED, requests fail, which outdates the saved state: the next node does not get these mounts back. A tenant without a node
 * ends when its last mount is unmounted, or its data directory is deleted. */
#include "fs/mountd/kernel.h"
#include "fs/mountd/server.h"
#include "fs/mountd/stuck.h"
#include "fs/mountd/wire.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define CHECK_MS 200 /* between checks of the timeout and the data directory */

struct held {
    uint8_t id[MOUNTD_ID_SIZE];
    int fds[MOUNTD_FDS_MAX]; /* FUSE, then the state */
    size_t fds_n;
};

/* A node's connection. Its descriptors are -1 if absent. */
struct link {
    int socket, store, tree, lifeline;
    int32_t timeout_s;
};
static const struct link NO_LINK = {-1, -1, -1, -1, 0};

struct tenant {
    struct tenant *next;   /* under the lock */
    struct link successor; /* under the lock */
    int wake;              /* an eventfd: there is a successor */
    uid_t user;
    dev_t device;
    ino_t inode; /* link.store keeps this number from being reused */

    enum { SERVED, WAITING, EXPIRED } state;
    struct link link;
    int64_t
        deadline_ms; /* 0: none. It stays until a node serves the mounts, so failing starts do not extend it. */
    struct held held[MOUNTD_HELD_MAX];
    size_t held_n;
    uint64_t request[MOUNTD_REQUEST_MAX / sizeof(uint64_t)]; /* untouched until EXPIRED */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct tenant *tenants;

static int64_t monotonic_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void close_fd(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

static void close_link(struct link *link)
{
    close_fd(&link->tree);
    close_fd(&link->store);
    close_fd(&link->lifeline);
    close_fd(&link->socket);
}

/* Held mounts */

/* The last mount takes the place of the dropped one. */
static void drop_at(struct tenant *tenant, size_t index)
{
    for (size_t i = 0; i < tenant->held[index].fds_n; i++)
        close(tenant->held[index].fds[i]);
    tenant->held[index] = tenant->held[--tenant->held_n];
}

/* id NULL: all mounts. */
static void drop_mounts(struct tenant *tenant, const uint8_t *id)
{
    for (size_t i = tenant->held_n; i-- > 0;)
        if (id == NULL || memcmp(tenant->held[i].id, id, MOUNTD_ID_SIZE) == 0)
            drop_at(tenant, i);
}

static void hold_mount(struct tenant *tenant, struct mountd_message *request)
{
    struct held held = {.fds_n = request->fds_n};
    if (!mountd_kernel_is_fuse(request->fds[0])) {
        mountd_message_refuse(tenant->link.socket, EBADF, "the descriptor does not refer to /dev/fuse");
        return;
    }
    drop_mounts(tenant, request->packet.id);
    if (tenant->held_n == MOUNTD_HELD_MAX) {
        mountd_message_refuse(tenant->link.socket, EMFILE, "the node has too many mounts");
        return;
    }
    memcpy(held.id, request->packet.id, sizeof held.id);
    memcpy(held.fds, request->fds, held.fds_n * sizeof(int));
    request->fds_n = 0;
    tenant->deadline_ms = 0;
    tenant->held[tenant->held_n++] = held;
    mountd_message_reply(tenant->link.socket, 0);
}

static void return_mount(const struct tenant *tenant, size_t index)
{
    struct mountd_message reply = {.packet = {.kind = MOUNTD_REPLY, .value = -ENOENT}};
    if (index < tenant->held_n) {
        reply.packet.value = 0;
        reply.fds_n = tenant->held[index].fds_n;
        memcpy(reply.packet.id, tenant->held[index].id, sizeof reply.packet.id);
        memcpy(reply.fds, tenant->held[index].fds, sizeof reply.fds);
    }
    (void)mountd_message_send(tenant->link.socket, &reply);
}

/* With a node */

static void serve_request(struct tenant *tenant)
{
    const int socket = tenant->link.socket;
    struct mountd_message request;
    switch (mountd_message_receive(socket, &request) ? request.packet.kind : 0) {
    case MOUNTD_HOLD:
        hold_mount(tenant, &request);
        break;
    case MOUNTD_GET:
        return_mount(tenant, (size_t)request.packet.value);
        break;
    case MOUNTD_DROP:
    case MOUNTD_CLEAR:
        drop_mounts(tenant, request.packet.kind == MOUNTD_DROP ? request.packet.id : NULL);
        mountd_message_reply(socket, 0);
        break;
    case MOUNTD_REGISTER:
    case MOUNTD_UNREGISTER:
        mountd_backing_serve(tenant->link.tree, socket, &request);
        break;
    default: /* also the end of the connection */
        mountd_message_refuse(socket, EPROTO, "the request is malformed or unknown");
        close_fd(&tenant->link.tree);
        close_fd(&tenant->link.socket);
    }
    mountd_message_close(&request);
}

/* Only one node can lock a data directory, so the latest connection wins. */
static void take_successor(struct tenant *tenant)
{
    struct link former = tenant->link;
    eventfd_t count;
    pthread_mutex_lock(&lock);
    (void)eventfd_read(tenant->wake, &count);
    tenant->link = tenant->successor;
    tenant->successor = NO_LINK;
    pthread_mutex_unlock(&lock);
    close_link(&former);
    if (tenant->state == EXPIRED)
        drop_mounts(tenant, NULL);
    tenant->state = SERVED;
    mountd_message_reply(tenant->link.socket, 0);
}

/* A closed connection is not enough, because a live node closes it after a timeout, and goes on serving its mounts. */
static void begin_waiting(struct tenant *tenant)
{
    tenant->state = WAITING;
    if (tenant->deadline_ms == 0)
        tenant->deadline_ms = monotonic_ms() + (int64_t)tenant->link.timeout_s * 1000;
}

/* The FUSE descriptors are not polled here, because each request of the kernel would wake this thread. */
static void watch_node(struct tenant *tenant)
{
    struct pollfd fds[] = {{.fd = tenant->link.socket, .events = POLLIN},
                           {.fd = tenant->wake, .events = POLLIN},
                           {.fd = tenant->link.lifeline}};
    (void)poll(fds, 3, -1);
    if (fds[0].revents != 0)
        serve_request(tenant);
    else if (fds[1].revents != 0)
        take_successor(tenant);
    else if (fds[2].revents != 0)
        begin_waiting(tenant);
}

/* Without a node */

/* The requests that the node had read must fail too. If the kernel cannot resend them, only closing the descriptor does that. */
static void expire_mounts(struct tenant *tenant)
{
    tenant->state = EXPIRED;
    for (size_t i = tenant->held_n; i-- > 0;) {
        struct held *held = &tenant->held[i];
        while (held->fds_n > 1)
            close(held->fds[--held->fds_n]);
        if (fcntl(held->fds[0], F_SETFL, O_NONBLOCK) != 0 || mountd_kernel_resend(held->fds[0]) != 0)
            drop_at(tenant, i);
    }
}

/* statfs(2) gets ENOTCONN, by which tools recognize a mount that has no server. Returns false if the mount has ended. */
static bool fail_request(struct tenant *tenant, int fuse)
{
    struct fuse_out_header reply = {.len = sizeof reply};
    struct fuse_in_header request;
    if (read(fuse, tenant->request, sizeof tenant->request) < 0)
        return errno == EAGAIN || errno == EINTR;
    memcpy(&request, tenant->request, sizeof request);
    if (request.opcode == FUSE_FORGET || request.opcode == FUSE_BATCH_FORGET ||
        request.opcode == FUSE_INTERRUPT)
        return true;
    reply.unique = request.unique;
    reply.error = request.opcode == FUSE_STATFS ? -ENOTCONN : -EIO;
    return write(fuse, &reply, sizeof reply) > 0 || errno == ENOENT;
}

/* The connection of a dead node stays open until its last thread has ended. */
static void await_exit(struct tenant *tenant)
{
    struct pollfd connection = {.fd = tenant->link.socket, .events = POLLIN};
    struct ucred node;
    socklen_t size = sizeof node;
    if (poll(&connection, 1, CHECK_MS) == 1)
        serve_request(tenant);
    else if (getsockopt(connection.fd, SOL_SOCKET, SO_PEERCRED, &node, &size) == 0)
        for (const struct held *held = tenant->held; held < tenant->held + tenant->held_n; held++)
            mountd_stuck_release(held->fds[0], held->fds_n > 1 ? held->fds[1] : -1, node.pid);
}

static void watch_mounts(struct tenant *tenant)
{
    struct pollfd fds[MOUNTD_HELD_MAX + 1];
    struct stat store;
    size_t n;
    if (tenant->state == WAITING && tenant->link.socket >= 0)
        await_exit(tenant);
    if (tenant->state == WAITING && monotonic_ms() >= tenant->deadline_ms)
        expire_mounts(tenant);
    n = tenant->held_n;
    for (size_t i = 0; i < n; i++)
        fds[i] =
            (struct pollfd){.fd = tenant->held[i].fds[0], .events = tenant->state == EXPIRED ? POLLIN : 0};
    fds[n] = (struct pollfd){.fd = tenant->wake, .events = POLLIN};
    (void)poll(fds, n + 1, CHECK_MS);
    for (size_t i = n; i-- > 0;)
        if (fds[i].revents != 0 && (fds[i].revents != POLLIN || !fail_request(tenant, fds[i].fd)))
            drop_at(tenant, i);
    if (fds[n].revents != 0)
        take_successor(tenant);
    else if (fstat(tenant->link.store, &store) == 0 && store.st_nlink == 0)
        drop_mounts(tenant, NULL);
}

/* The list of tenants */

/* Returns false if a successor has arrived. */
static bool unlist_tenant(struct tenant *tenant)
{
    struct tenant **at = &tenants;
    bool is_unused;
    pthread_mutex_lock(&lock);
    while (*at != tenant)
        at = &(*at)->next;
    is_unused = tenant->successor.socket < 0;
    if (is_unused)
        *at = tenant->next;
    pthread_mutex_unlock(&lock);
    return is_unused;
}

/* Passes *link to the tenant that equals `fresh`, and returns in it a connection that this one displaces. If there is no such
 * tenant, lists `fresh` and returns true. */
static bool list_tenant(struct tenant *fresh, struct link *link)
{
    const struct link given = *link;
    struct tenant *tenant;
    pthread_mutex_lock(&lock);
    for (tenant = tenants; tenant != NULL; tenant = tenant->next)
        if (tenant->user == fresh->user && tenant->device == fresh->device && tenant->inode == fresh->inode)
            break;
    if (tenant == NULL) {
        fresh->next = tenants;
        tenant = tenants = fresh;
    }
    *link = tenant->successor;
    tenant->successor = given;
    (void)eventfd_write(tenant->wake, 1);
    pthread_mutex_unlock(&lock);
    return tenant == fresh;
}

static void run_tenant(struct link *link, const struct stat *store)
{
    struct tenant *tenant = calloc(1, sizeof *tenant);
    if (tenant == NULL)
        return;
    tenant->user = mountd_message_peer(link->socket);
    tenant->device = store->st_dev;
    tenant->inode = store->st_ino;
    tenant->link = tenant->successor = NO_LINK;
    tenant->wake = eventfd(0, EFD_CLOEXEC);
    if (tenant->wake >= 0 && list_tenant(tenant, link))
        while (tenant->state == SERVED || tenant->held_n > 0 || !unlist_tenant(tenant)) {
            if (tenant->state == SERVED)
                watch_node(tenant);
            else
                watch_mounts(tenant);
        }
    close_link(&tenant->link);
    close_fd(&tenant->wake);
    free(tenant);
}

/* The directory itself may belong to root, as a Kubernetes volume does. Its lock file belongs to the node's user. */
static bool is_own_store(const struct link *link)
{
    struct stat file;
    return !(fcntl(link->store, F_GETFL) & O_PATH) &&
           fstatat(link->store, "LOCK", &file, AT_SYMLINK_NOFOLLOW) == 0 &&
           file.st_uid == mountd_message_peer(link->socket);
}

void mountd_tenant_serve(const struct mountd_options *options, int socket, struct mountd_message *hello)
{
    struct link link = {.socket = socket,
                        .store = hello->fds[0],
                        .tree = -1,
                        .lifeline = hello->fds[2],
                        .timeout_s = hello->packet.value};
    struct stat store;
    const bool is_valid = fstat(link.store, &store) == 0 && (options->is_keeper || is_own_store(&link));
    if (is_valid && !options->is_keeper)
        link.tree = mountd_backing_open_tree(link.store, hello->fds[1]);
    close(hello->fds[1]);
    if (is_valid)
        run_tenant(&link, &store);
    else
        mountd_message_refuse(socket, EACCES,
                              "the data directory's LOCK file does not belong to the node's user");
    close_link(&link);
}
