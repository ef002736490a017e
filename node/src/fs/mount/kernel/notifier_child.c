/* The notifier's child process. Each batch has a thread that writes its notices, and one that waits for the node to go
 * away. The process ends when the node has gone and the last batch is done. */
#include "fs/mount/kernel/notifier.h"
#include "fs/mountd/wire.h"
#include "platform/process/syscalls.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define REQUEST_MAX (2u << 20)          /* The kernel wants room for the largest write, which has 1 MiB. */
#define ID_STEP     2                   /* between the ids of requests */
#define SWEEP_MIN   ((uint64_t)1 << 10) /* ids in each direction in the first pass */
#define SWEEP_MAX   ((uint64_t)1 << 26) /* and in the last pass, which takes a minute or two */
#define IDLE_MS     10

struct batch {
    int fuse, node; /* descriptors */
    atomic_bool is_written;
    sem_t *ended;
    size_t size;
    union {
        struct mount_notifier_header header;
        uint8_t message[NOTIFIER_MESSAGE_MAX];
    };
};

/* After the node has gone */

static void refuse_id(const struct batch *batch, uint64_t id)
{
    const struct fuse_out_header reply = {.len = sizeof reply, .error = -ENOTCONN, .unique = id};
    if (id != 0 && write(batch->fuse, &reply, sizeof reply) < 0)
        return; /* No such request is waiting. */
}

/* This is a thread of its own, because its read can block for good: a node that is ending may take the request first. */
static void *refuse_unread(void *context)
{
    const struct batch *batch = context;
    struct pollfd unread = {.fd = batch->fuse, .events = POLLIN};
    struct fuse_in_header *request = malloc(REQUEST_MAX);
    pthread_cleanup_push(free, request);
    while (request != NULL && poll(&unread, 1, -1) == 1) {
        const ssize_t n = read(batch->fuse, request, REQUEST_MAX);
        if (n >= (ssize_t)sizeof *request)
            refuse_id(batch, request->unique);
        else if (n >= 0 || (errno != EAGAIN && errno != EINTR))
            break;
    }
    pthread_cleanup_pop(1);
    return NULL;
}

/* Requests that the node had read are not delivered again, but the kernel numbers requests consecutively. Refusing every
 * id around a recent one reaches them, on any kernel. A node that is ending can still read a request and drop it after
 * its id was tried, so each pass starts from the middle again, and goes twice as far as the previous one. */
static void refuse_read(const struct batch *batch)
{
    uint64_t recent = batch->header.last_request;
    recent -= recent % ID_STEP; /* An interrupt has the id of its request, plus one. */
    for (uint64_t radius = SWEEP_MIN; radius <= SWEEP_MAX; radius *= 2)
        for (uint64_t distance = 0; distance < radius; distance += ID_STEP) {
            if (atomic_load(&batch->is_written))
                return;
            refuse_id(batch, recent + distance);
            if (distance < recent)
                refuse_id(batch, recent - distance);
        }
}

static void *watch_node(void *context)
{
    struct batch *batch = context;
    pthread_t reader;
    bool has_reader;
    char nothing;
    uint64_t grace_ms = read(batch->node, &nothing, 1) > 0 ? 0 : 1000 * batch->header.grace_s;
    for (; grace_ms >= IDLE_MS && !atomic_load(&batch->is_written); grace_ms -= IDLE_MS)
        (void)poll(NULL, 0, IDLE_MS);
    if (atomic_load(&batch->is_written))
        return NULL;
    has_reader = pthread_create(&reader, NULL, refuse_unread, batch) == 0;
    refuse_read(batch);
    while (!atomic_load(&batch->is_written))
        (void)poll(NULL, 0, IDLE_MS);
    if (has_reader) {
        pthread_cancel(reader);
        pthread_join(reader, NULL);
    }
    return NULL;
}

/* Batches */

static void *write_batch(void *context)
{
    struct batch *batch = context;
    sem_t *ended = batch->ended;
    pthread_t watcher;
    const bool is_watched = pthread_create(&watcher, NULL, watch_node, batch) == 0;
    notifier_write_all(batch->fuse, batch->message + sizeof batch->header,
                       batch->size - sizeof batch->header);
    atomic_store(&batch->is_written, true);
    if (is_watched) {
        shutdown(batch->node, SHUT_RD);
        pthread_join(watcher, NULL);
    }
    close(batch->fuse); /* First: once the node has its answer, it alone keeps the connection open. */
    (void)send(batch->node, "", 1, MSG_NOSIGNAL);
    close(batch->node);
    free(batch);
    sem_post(ended);
    return NULL;
}

/* NULL: the node has gone. If the message is not a whole batch, the node finds its socket closed when this process ends. */
static struct batch *receive_batch(void)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(2 * sizeof(int))];
    } control = {.bytes = {0}};
    struct batch *batch = malloc(sizeof *batch);
    struct iovec part = {batch == NULL ? NULL : batch->message, NOTIFIER_MESSAGE_MAX};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control.bytes};
    const ssize_t n = batch == NULL ? -1 : recvmsg(STDIN_FILENO, &message, 0);
    int fds[2];
    if (n < (ssize_t)sizeof batch->header || control.header.cmsg_len != CMSG_LEN(sizeof fds)) {
        free(batch);
        return NULL;
    }
    memcpy(fds, control.bytes + CMSG_LEN(0), sizeof fds);
    batch->fuse = fds[0];
    batch->node = fds[1];
    batch->size = (size_t)n;
    atomic_init(&batch->is_written, false);
    return batch;
}

/* Signals stay blocked, as in the node's thread that has started the process. */
int notifier_child_main(void)
{
    struct batch *batch;
    size_t running = 0;
    sem_t ended;
    prctl(PR_SET_NAME, "remora-notifier");
    syscalls_close_from(STDERR_FILENO + 1);
    sem_init(&ended, 0, 0);
    while ((batch = receive_batch()) != NULL) {
        pthread_t thread;
        batch->ended = &ended;
        running++;
        if (pthread_create(&thread, NULL, write_batch, batch) == 0)
            pthread_detach(thread);
        else
            write_batch(batch);
        while (sem_trywait(&ended) == 0)
            running--;
    }
    close(STDIN_FILENO);
    while (running > 0)
        running -= sem_wait(&ended) == 0;
    return 0;
}
