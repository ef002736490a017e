/* Operations that wait for space. All waiters are served together, in rounds. A round measures the disk, ends the waiters
 * that fit now, and takes one of these steps for the others:
 *
 *   - The peer evicts what is lacking, and the headroom too. If the data is in use, the next round follows after a pause.
 *   - In the critical state or without free inodes, a sync returns evicted data to the disk. Otherwise the store does that
 *     when it is written.
 *
 * The measurement decides, not the peer's answer: an evicted file keeps its blocks while a program has it open, and other
 * programs use the disk too. */
#include "daemon/shell/node_internal.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>

/* Readers and other programs may take the space before the operation does. */
#define ATTEMPTS_MAX    16
#define SYNC_POLL_MS    2
#define FREEING_POLL_MS 5 /* while the peer frees history */

static uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t excess(uint64_t wanted, uint64_t available)
{
    return wanted > available ? wanted - available : 0;
}

/* The bytes that have to be evicted for a waiter, so that it also leaves `headroom` bytes of the disk free. */
static uint64_t lacking_bytes(const struct node_space_waiter *waiter, const struct node_usage *usage,
                              uint64_t headroom)
{
    const uint64_t of_disk = excess(usage->floor + waiter->disk_bytes, usage->available + usage->releasing),
                   of_capacity = waiter->capacity_bytes > 0 && usage->configured > 0
                                     ? excess(usage->held + waiter->capacity_bytes, usage->configured)
                                     : 0;
    const uint64_t of_inodes = usage->is_out_of_inodes ? usage->for_inodes : 0;
    return max_u64(max_u64(of_disk > 0 ? of_disk + headroom : 0, of_capacity),
                   max_u64(of_inodes, waiter->must_evict ? REPLICA_CHUNK_SIZE : 0));
}

/* Whether the operation would not fit even into an empty store. Then nothing is evicted for it. */
static bool is_hopeless(const struct node *node, const struct node_space_waiter *waiter,
                        const struct node_usage *usage)
{
    return lacking_bytes(waiter, usage, 0) > usage->held && !node_space_is_returning(node);
}

void node_make_space_cancel(struct node_space_waiter *waiter)
{
    if (replica_list_is_linked(&waiter->link))
        replica_list_remove(waiter->list, &waiter->link);
}

static void link_waiter(struct replica_list *list, struct node_space_waiter *waiter)
{
    waiter->list = list;
    replica_list_prepend(list, &waiter->link);
}

static void schedule_round(struct node *node, uint32_t delay_ms)
{
    node->make_space.is_busy = true;
    node_loop_timer_set(node->make_space.timer, node_now_ms() + delay_ms);
}

static void on_evicted(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node *node = context;
    (void)result;
    (void)n;
    if (!final)
        return;
    REPLICA_LIST_EACH (struct node_space_waiter, waiter, &node->make_space.waiters, link) {
        const uint32_t timeout_ms = waiter->timeout_ms > 0 ? waiter->timeout_ms : NODE_SPACE_TIMEOUT_MS;
        if (!waiter->is_asked)
            continue;
        waiter->must_evict = waiter->must_evict && code != 0;
        waiter->has_freed = waiter->has_freed || code == 0;
        waiter->is_stalled = code == 0 && node_now_ms() >= waiter->least_lacking_ms + timeout_ms;
        if (code == 0)
            waiter->wait = (struct node_space_wait){0};
        else
            waiter->is_refused = !node_space_is_coming(node, &waiter->wait, code, timeout_ms);
    }
    schedule_round(node, code == 0                                    ? 0
                         : gossip_space_status(node->peer).is_freeing ? FREEING_POLL_MS
                                                                      : NODE_SPACE_AGAIN_MS);
}

/* Whether evicted data has to leave the disk before an operation can succeed. */
static bool needs_sync(const struct node *node, const struct node_usage *usage)
{
    return (node->space.critical && usage->available < usage->floor) ||
           (usage->is_out_of_inodes && usage->releasing > 0);
}

/* An operation can fit although nothing is left to evict: another thread may have returned the evicted data to the disk
 * during the operation's last attempt, or during this round's measurement. */
static bool fits_by_now(struct node *node, const struct node_space_waiter *waiter)
{
    const struct node_usage usage = node_space_usage(node);
    const struct node_space_waiter bytes_only = {.disk_bytes = waiter->disk_bytes,
                                                 .capacity_bytes = waiter->capacity_bytes};
    return lacking_bytes(&bytes_only, &usage, 0) == 0;
}

/* 0, an error, or AGAIN if the waiter goes on waiting. */
static int outcome(struct node *node, struct node_space_waiter *waiter, const struct node_usage *usage)
{
    const uint64_t lacking = lacking_bytes(waiter, usage, 0);
    if (waiter->is_abandoned != NULL && waiter->is_abandoned(waiter))
        return REPLICA_E_CANCELLED;
    if (node->failed != 0)
        return REPLICA_E_NOSPACE;
    if (lacking == 0)
        return needs_sync(node, usage) ? REPLICA_E_AGAIN : 0;
    if (lacking < waiter->least_lacking) {
        waiter->least_lacking = lacking;
        waiter->least_lacking_ms = node_now_ms();
    } else if (waiter->is_stalled) {
        return REPLICA_E_NOSPACE;
    }
    if (!waiter->is_refused && !is_hopeless(node, waiter, usage))
        return REPLICA_E_AGAIN;
    if (lacking > usage->held && fits_by_now(node, waiter))
        return 0;
    return waiter->has_freed ? 0 : REPLICA_E_NOSPACE; /* The operation may need less than it has estimated. */
}

/* A callback may cancel other waiters and add new ones, so the waiters are moved to a list of their own first. That also
 * restores the order in which they came. */
static void end_waiters(struct node *node, const struct node_usage *usage)
{
    struct replica_list round = {0};
    struct node_space_waiter *waiter;
    while ((waiter = REPLICA_ITEM(node->make_space.waiters.first, struct node_space_waiter, link)) != NULL) {
        node_make_space_cancel(waiter);
        link_waiter(&round, waiter);
    }
    while ((waiter = REPLICA_ITEM(round.first, struct node_space_waiter, link)) != NULL) {
        const int code = outcome(node, waiter, usage);
        node_make_space_cancel(waiter);
        if (code == REPLICA_E_AGAIN)
            link_waiter(&node->make_space.waiters, waiter);
        else
            waiter->done(waiter, code);
    }
}

static void run_round(void *context)
{
    struct node *node = context;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_MAKE_SPACE};
    struct node_usage usage;
    if (node->ending)
        return;
    usage = node_space_usage(node);
    end_waiters(node, &usage);
    REPLICA_LIST_EACH (struct node_space_waiter, waiter, &node->make_space.waiters, link) {
        const uint64_t bytes = lacking_bytes(waiter, &usage, usage.headroom);
        waiter->is_asked = bytes > 0;
        request.bytes = max_u64(request.bytes, bytes);
        request.is_write = request.is_write || (bytes > 0 && !waiter->is_read);
    }
    if (node->make_space.waiters.n == 0) {
        node->make_space.is_busy = false;
    } else if (request.bytes > 0) {
        node_request(node, &request, on_evicted, node);
    } else {
        node_step_contents_filled(node);
        schedule_round(node, SYNC_POLL_MS);
    }
}

bool node_make_space(struct node *node, struct node_space_waiter *waiter)
{
    assert(node_loop_is_here(node->loop));
    assert(waiter->done != NULL);
    if (node->ending || node->failed != 0 || ++waiter->attempts > ATTEMPTS_MAX)
        return false;
    node_space_look(node);
    if (node->space.no_files) /* Eviction frees no descriptors. */
        return false;
    /* After a second failure something goes even if the bytes seem to fit: the estimate may be low, or a quota applies. */
    waiter->must_evict = waiter->attempts > 1;
    waiter->wait = (struct node_space_wait){0};
    waiter->least_lacking = UINT64_MAX;
    waiter->is_stalled = waiter->is_asked = waiter->has_freed = waiter->is_refused = false;
    link_waiter(&node->make_space.waiters, waiter);
    if (!node->make_space.is_busy)
        schedule_round(node, 0);
    return true;
}

int node_make_space_init(struct node *node)
{
    return node_loop_timer_new(node->loop, run_round, node, &node->make_space.timer);
}

void node_make_space_end(struct node *node)
{
    struct node_space_waiter *waiter;
    assert(node->ending);
    while ((waiter = REPLICA_ITEM(node->make_space.waiters.first, struct node_space_waiter, link)) != NULL) {
        node_make_space_cancel(waiter);
        waiter->done(waiter, REPLICA_E_CANCELLED);
    }
}

void node_make_space_close(struct node *node)
{
    assert(node->make_space.waiters.n == 0);
    node_loop_timer_destroy(&node->make_space.timer);
}
