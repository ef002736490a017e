#include "fs/mount/kernel/threads.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/resume/requests.h"

#include "platform/process/resources.h"
#include "platform/process/thread.h"
#include "replica/error.h"

#include <assert.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <unistd.h>

#define IDLE_MS  1000 /* Starting a thread again costs less than a millisecond. */
#define CHECK_MS 500  /* between checks for idle threads */
#define RETRY_US 100  /* A signal that arrives just before the read wakes nobody. */
/* If no retired thread ends in this time, they are blocked in their requests, and the budget is exceeded instead. */
#define ROOM_MS 20

#define MOUNT_THREADS_MIN 2 /* of a busy mount: one request may wait for another */
/* The kernel copies a WRITE page by page, which is fastest if the data after its headers starts on a page. */
#define REQUEST_AT   (4096 - sizeof(struct fuse_in_header) - sizeof(struct fuse_write_in))
#define REPLY_AT     ((size_t)MOUNT_REQUEST_MAX + 4096)
#define BUFFERS_SIZE (REPLY_AT + MOUNT_DATA_MAX)
#define MEMORY_SHARE 8 /* The buffers of all threads take at most this part of the memory. */
#define BUDGET_MIN   16
#define BUDGET_MAX   256

_Thread_local char *mount_buffer;

/* The watcher starts with the first mount, and lasts as long as the process. */
static struct {
    pthread_mutex_t lock; /* everything here, and each mount's `threads` */
    int epoll;
    unsigned budget, per_mount;
    struct replica_list slots; /* that have a thread */
} pool = {.lock = PTHREAD_MUTEX_INITIALIZER, .epoll = -1};

/* Lock held. Asks for one event. A mount gets more than two threads only if no other mount loses one for that. */
static void poll_mount(struct node_mount *mount)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLONESHOT, .data.ptr = mount};
    if (!mount->threads.stops &&
        mount->threads.n < (pool.slots.n < pool.budget ? pool.per_mount : MOUNT_THREADS_MIN))
        (void)epoll_ctl(pool.epoll, EPOLL_CTL_MOD, fuse_session_fd(mount->session), &event);
}

static void sleep_unlocked(unsigned us)
{
    pthread_mutex_unlock(&pool.lock);
    usleep(us);
    pthread_mutex_lock(&pool.lock);
}

/* A thread's life */

static void free_slot(struct mount_slot *slot, bool is_connected)
{
    struct node_mount *mount = slot->mount;
    pthread_mutex_lock(&pool.lock);
    replica_list_remove(&pool.slots, &slot->link);
    slot->buffers = NULL;
    mount->threads.n--;
    if (is_connected) {
        poll_mount(mount);
    } else if (mount->threads.n == 0 && !mount->threads.stops) {
        mount->threads.has_ended = true;
        node_loop_post(node_get_loop(mount->node), &mount->ended);
    }
    pthread_mutex_unlock(&pool.lock);
}

/* A process with SIGKILL pending cannot fault pages in. If that stops the copy of a request, the kernel fails the request
 * with EIO instead of keeping it (fuse_dev_do_read in fs/fuse/dev.c). Each thread therefore touches its buffer first. */
static void make_resident(volatile char *buffer)
{
    const size_t page = (size_t)getpagesize();
    for (size_t at = 0; at < REPLY_AT; at += page)
        buffer[at] = 0;
}

static void *run_thread(void *context)
{
    struct mount_slot *slot = context;
    struct node_mount *mount = slot->mount;
    struct fuse_buf request = {.mem = slot->buffers + REQUEST_AT};
    bool is_connected = true;
    make_resident(slot->buffers);
    mount_buffer = slot->buffers + REPLY_AT;
    mount_barrier_join(slot);
    mount_requests_join(mount, (size_t)(slot - mount->slots));
    while (is_connected && !mount->threads.stops) {
        is_connected = mount->threads.serve(slot, &request);
        atomic_store_explicit(&slot->used_ms, node_now_ms(), memory_order_relaxed);
        if (slot->is_retired)
            break;
    }
    munmap(slot->buffers, BUFFERS_SIZE);
    free_slot(slot, is_connected);
    return NULL;
}

/* Lock held. Errors: NOMEM. */
static int start_thread(struct node_mount *mount)
{
    struct mount_slot *slot = mount->slots;
    pthread_t thread;
    char *buffers = mmap(NULL, BUFFERS_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (buffers == MAP_FAILED)
        return REPLICA_E_NOMEM;
    assert(mount->threads.n < MOUNT_THREADS_MAX);
    while (slot->buffers != NULL)
        slot++;
    slot->mount = mount;
    slot->buffers = buffers;
    slot->thread = 0;
    slot->is_retired = false;
    slot->used_ms = node_now_ms();
    if (node_thread_start("mount", run_thread, slot, &thread) != 0) {
        munmap(buffers, BUFFERS_SIZE);
        slot->buffers = NULL;
        return REPLICA_E_NOMEM;
    }
    pthread_detach(thread);
    replica_list_append(&pool.slots, &slot->link);
    mount->threads.n++;
    return 0;
}

/* The watcher; it holds the lock */

/* Retires the threads that were last used before that time, and wakes all retired ones. */
static void retire_before(uint64_t ms)
{
    REPLICA_LIST_EACH (struct mount_slot, slot, &pool.slots, link) {
        if (slot->used_ms < ms)
            slot->is_retired = true;
        if (slot->is_retired && mount_barrier_may_be_reading(slot))
            mount_barrier_wake(slot);
    }
}

static void retire_oldest(void)
{
    struct mount_slot *oldest = NULL;
    REPLICA_LIST_EACH (struct mount_slot, slot, &pool.slots, link)
        if (!slot->is_retired && (oldest == NULL || slot->used_ms < oldest->used_ms))
            oldest = slot;
    if (oldest != NULL)
        oldest->is_retired = true;
    retire_before(0);
}

static void make_room(void)
{
    const uint64_t deadline_ms = node_now_ms() + ROOM_MS;
    while (pool.slots.n >= pool.budget && node_now_ms() < deadline_ms) {
        retire_oldest();
        sleep_unlocked(RETRY_US);
    }
}

/* The event is taken under the lock, so its mount has not been removed. */
static void answer_event(void)
{
    struct epoll_event event;
    if (epoll_wait(pool.epoll, &event, 1, 0) != 1)
        return;
    struct node_mount *mount = event.data.ptr;
    if (mount->threads.has_ended || mount->threads.n >= pool.per_mount)
        return;
    const int rv = start_thread(mount);
    poll_mount(mount);
    if (rv != 0) { /* The request waits until another thread has ended. */
        retire_oldest();
        sleep_unlocked(ROOM_MS * 1000);
    }
}

static void *run_watcher(void *context)
{
    uint64_t check_ms = 0;
    (void)context;
    pthread_mutex_lock(&pool.lock);
    for (;;) {
        struct pollfd events = {.fd = pool.epoll, .events = POLLIN};
        const int timeout_ms = pool.slots.n > 0 ? CHECK_MS : -1;
        pthread_mutex_unlock(&pool.lock);
        const bool has_event = poll(&events, 1, timeout_ms) == 1;
        const uint64_t now_ms = node_now_ms();
        pthread_mutex_lock(&pool.lock);
        if (now_ms >= check_ms && now_ms >= IDLE_MS) {
            retire_before(now_ms - IDLE_MS);
            REPLICA_LIST_EACH (struct mount_slot, slot, &pool.slots, link)
                poll_mount(slot->mount); /* The budget may have room again. */
            check_ms = now_ms + CHECK_MS;
        }
        if (has_event) {
            make_room();
            answer_event();
        }
    }
    return NULL;
}

/* Lock held. Errors: NOMEM. */
static int start_watcher(void)
{
    pthread_t thread;
    if (pool.epoll >= 0)
        return 0;
    pool.per_mount =
        (unsigned)node_resources_clamp(node_resources_cpus(), MOUNT_THREADS_MIN, MOUNT_THREADS_MAX);
    pool.budget = (unsigned)node_resources_clamp(
        node_resources_memory() / MEMORY_SHARE / (2 * MOUNT_DATA_MAX), BUDGET_MIN, BUDGET_MAX);
    pool.epoll = epoll_create1(EPOLL_CLOEXEC);
    if (pool.epoll >= 0 && node_thread_start("mount-watcher", run_watcher, NULL, &thread) == 0) {
        pthread_detach(thread);
        return 0;
    }
    if (pool.epoll >= 0)
        close(pool.epoll);
    pool.epoll = -1;
    return REPLICA_E_NOMEM;
}

/* Mounts */

int mount_threads_begin(struct node_mount *mount,
                        bool (*serve)(struct mount_slot *slot, struct fuse_buf *request))
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLONESHOT, .data.ptr = mount};
    pthread_mutex_lock(&pool.lock);
    mount->threads.serve = serve;
    int rv = start_watcher();
    if (rv == 0 && epoll_ctl(pool.epoll, EPOLL_CTL_ADD, fuse_session_fd(mount->session), &event) != 0)
        rv = REPLICA_E_NOMEM;
    pthread_mutex_unlock(&pool.lock);
    return rv;
}

bool mount_threads_end(struct node_mount *mount)
{
    pthread_mutex_lock(&pool.lock);
    mount->threads.stops = true;
    (void)epoll_ctl(pool.epoll, EPOLL_CTL_DEL, fuse_session_fd(mount->session), NULL);
    while (mount->threads.n > 0) {
        for (size_t i = 0; i < MOUNT_THREADS_MAX; i++)
            if (mount->slots[i].buffers != NULL)
                mount_barrier_wake(&mount->slots[i]);
        sleep_unlocked(RETRY_US);
    }
    pthread_mutex_unlock(&pool.lock);
    return mount->threads.has_ended;
}
