/* The node's side of the ledger of disk space (replica/space.h): it samples the disk, follows the level, and tells the peer
 * how much to evict.
 *
 *   low       Whatever makes the store grow is refused on this node; the log goes on.
 *   critical  The reserve was released, and only what readers need is written.
 *   failed    A write or sync failed all the same. Nothing is written or voted on, but local data can be read
 *             (gossip/peer.h). Once there is space, the store is reopened and verified, as at a start. node_shed.c makes that space.
 *
 * Each state ends by itself when there is space again. */
#include "daemon/shell/node_internal.h"
#include "platform/process/descriptors.h"
#include "platform/process/disk_space.h"

#include "gossip/cache.h"
#include "replica/contents_buffer.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/number.h"

#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MIB         ((uint64_t)1 << 20)
#define CAPACITY_MS 60000 /* between hints to others about free capacity … */
#define CHANGED_MS  3000  /* … and when it has changed much */
/* That opening the databases takes besides their logs: descriptors, manifests. */
#define REOPEN_SPACE (2 * MIB)
#define WATCH_MS     10 /* between measurements while the node is busy */
/* By default, a cache evicts until this part of its disk is free. Other programs can write in bursts faster than it evicts. */
#define WANTED_FREE_PART 5

/* On a worker: some file systems can only reserve space by writing zeros. */
struct reserve_job {
    struct node_job job;
    struct node *node;
};

static void run_reserve(struct node_job *job)
{
    struct node *node = ((struct reserve_job *)job)->node;
    (void)node_store_reserve_make(node->store, node->store->reserve.size);
}

static void reserve_made(struct node_job *job)
{
    assert(((struct reserve_job *)job)->node->space.restoring);
    ((struct reserve_job *)job)->node->space.restoring = false;
    free(job);
}

static void restore_reserve(struct node *node)
{
    assert(!node->space.restoring);

    /* Space can also return while the node starts or ends, when it has no workers. */
    if (node->workers == NULL) {
        (void)node_store_reserve_make(node->store, node->store->reserve.size);
        return;
    }

    struct reserve_job *job = malloc(sizeof *job);
    if (job == NULL)
        return;
    *job = (struct reserve_job){.job = {.run = run_reserve, .done = reserve_made}, .node = node};
    node->space.restoring = true;
    node_workers_submit(node->workers, &job->job);
}

/* A node without free descriptors is treated like one with a full disk: whatever needs one is refused. */
static void look_at_descriptors(struct node_space *space)
{
    const bool none = !node_descriptors_are_left();
    if (none && !space->no_files)
        node_log(NODE_LOG_ERROR, "descriptors_out",
                 "text=\"no file can be opened: the process has too many open files; raise the limit "
                 "(LimitNOFILE)\"");
    else if (!none && space->no_files)
        node_log(NODE_LOG_INFO, "descriptors_left", "text=\"files can be opened again\"");
    space->no_files = none;
}

static bool is_returning(const struct node *node)
{
    return node->lost_names.size > 0 || node->unnamed != NULL || node->removing > 0 || node->retiring != NULL;
}

/* The counters only rise, so their sum changes with each. */
static uint64_t count_progress(const struct node *node)
{
    struct gossip_swarm_status swarm;
    gossip_swarm_status(gossip_peer_swarm(node->peer), &swarm);
    return swarm.received_bytes + gossip_cache_status(node->peer).progress +
           replica_contents_buffer_status(node->store->contents).flushed;
}

static struct replica_space read_ledger(const struct node *node)
{
    struct replica_space space = replica_contents_space(node->store->contents);
    assert(node_loop_is_here(node->loop));
    node_store_sample(node->store, &space);
    space.level = node->space.level;
    space.has_failed = node->failed != 0;
    space.is_returning = is_returning(node);
    return space;
}

struct replica_space node_space_read(struct node *node)
{
    struct replica_space space = read_ledger(node);
    space.progress = count_progress(node);
    space.freeing_steps = gossip_space_status(node->peer).freeing_steps;
    return space;
}

static void change_level(struct node *node, const struct replica_space *space, enum replica_space_level level)
{
    const unsigned long long available = space->available;
    node->space.level = level;
    if (level == REPLICA_SPACE_CRITICAL) {
        node_log(
            NODE_LOG_ERROR, "disk_full",
            "free=%llu data=\"%s\" text=\"this node accepts no data or commits until disk space is freed; "
            "reads continue\"",
            available, node->config->data);
    } else if (space->level == REPLICA_SPACE_CRITICAL) {
        restore_reserve(node);
        node_log(NODE_LOG_INFO, "disk_has_room", "free=%llu data=\"%s\"", available, node->config->data);
    } else if (level == REPLICA_SPACE_LOW) {
        node_log(NODE_LOG_WARNING, "disk_low", "free=%llu floor=%llu data=\"%s\"", available,
                 (unsigned long long)space->floor, node->config->data);
    }
}

/* While a job makes the reserve, it would take released space back, so the critical level waits for its end. */
struct replica_space node_space_update(struct node *node)
{
    struct replica_space space = read_ledger(node);
    const bool was_released =
        !node->space.restoring && atomic_exchange(&node->store->was_reserve_released, false);
    enum replica_space_level level = replica_space_next_level(&space, was_released);
    node->space.updated_ms = node_now_ms();
    look_at_descriptors(&node->space);
    if (level == REPLICA_SPACE_CRITICAL && node->space.restoring)
        level = REPLICA_SPACE_LOW;
    if (level == REPLICA_SPACE_CRITICAL)
        replica_space_reserve_claim(&node->store->reserve, 0);
    if (level != space.level)
        change_level(node, &space, level);
    space.level = level;
    return space;
}

/* --free-space says exactly what the user wants free. Where the memory limit bounds a tmpfs, its size means nothing. */
static uint64_t choose_wanted_free(const struct node *node)
{
    const struct node_config *config = node->config;
    struct disk_space disk;

    if (config->free_space != NODE_FREE_SPACE_DEFAULT || !disk_space_of_file(node->store->directory, &disk) ||
        disk.is_memory_bound)
        return 0;
    return disk.size / WANTED_FREE_PART;
}

/* Makes the reserve if there is none: this is the first start, or an earlier one had to let go of it. */
int node_space_init(struct node *node)
{
    const struct replica_space space = read_ledger(node);
    struct node_capacity capacity;
    node_space_text_warn_of_small_cache(node);
    if (replica_space_can_make_reserve(&space)) /* Some file systems cannot; then the node runs without. */
        (void)node_store_reserve_make(node->store, space.reserve);
    else if (!node_store_reserve_is_made(node->store))
        change_level(node, &space, REPLICA_SPACE_CRITICAL);
    (void)node_space_update(node);
    node->capacity_told_ms = node_now_ms();
    capacity = node_space_measure(node);
    node->capacity_told = capacity.free;
    node->space.target = capacity.target;
    node->space.wanted_free = choose_wanted_free(node);
    return 0;
}

/* Opening */

uint64_t node_space_sum_files(const struct node *node, const char *directory, size_t files_max,
                              uint64_t (*measure)(const char *name, const struct stat *status))
{
    int fd = openat(node->store->directory, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry;
    uint64_t bytes = 0;
    if (stream == NULL) {
        if (fd >= 0)
            close(fd);
        return 0;
    }
    for (size_t i = 0; i < files_max && (entry = readdir(stream)) != NULL; i++) {
        struct stat status;
        if (fstatat(dirfd(stream), entry->d_name, &status, 0) == 0 && S_ISREG(status.st_mode))
            bytes += measure(entry->d_name, &status);
    }
    closedir(stream);
    return bytes;
}

static uint64_t measure_log(const char *name, const struct stat *status)
{
    const char *end = strrchr(name, '.');
    return end != NULL && strcmp(end, ".log") == 0 ? (uint64_t)status->st_size : 0;
}

/* Bytes of the database's log files: opening it may write them out as tables, which takes as much again. */
static uint64_t log_bytes(const struct node *node, const char *database)
{
    return node_space_sum_files(node, database, SIZE_MAX, measure_log);
}

static uint64_t space_to_reopen(const struct node *node)
{
    return log_bytes(node, "log") + log_bytes(node, "map") + REOPEN_SPACE;
}

bool node_space_expects_reopening(struct node *node)
{
    if (node->failed == 0 && replica_contents_status(node->store->contents).failed == REPLICA_E_NOSPACE) {
        node_step_contents_filled(node); /* The sync tells the node of the failure. */
        return true;
    }
    if (node->failed != REPLICA_E_NOSPACE || node->stopping || node->space.no_files)
        return false;

    return node_shed_may_succeed(node) || node_store_reserve_is_made(node->store) ||
           node_store_space(node->store) >= space_to_reopen(node);
}

/* Space that is freed here counts only at the next check: another program may still be filling the disk, and a closed store
 * cannot evict. */
void node_space_reopen(struct node *node)
{
    if (node->failed != REPLICA_E_NOSPACE || node->stopping || node->reopens)
        return;
    const uint64_t needed = space_to_reopen(node);
    const bool has_space = node_store_space(node->store) >= needed;
    node_store_reserve_release(node->store);
    if (node_store_space(node->store) < needed)
        node_shed(node, needed);
    if (!has_space)
        return;
    node->reopens = true;
    node_log(NODE_LOG_WARNING, "store_reopens", "data=\"%s\" text=\"disk space is available again\"",
             node->config->data);
    node_loop_stop(node->loop);
}

/* What there is space for */

uint64_t node_space_limit(const struct node_config *config, bool votes)
{
    if (!votes)
        return config->cache_size;
    return config->capacity == 0 || config->cache_size == 0 ? config->capacity
                                                            : config->capacity + config->cache_size;
}

static uint64_t excess(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

struct node_capacity node_space_measure(struct node *node)
{
    const struct replica_space space = read_ledger(node);
    const uint64_t held = replica_space_held(&space), limit = replica_space_limit(&space);
    return (struct node_capacity){
        .held = held,
        .limit = limit,
        .free = excess(limit, held),
        .writable = node_votes(node) ? excess(limit, held)
                                     : excess(replica_space_disk_limit(&space), node->uncommitted.stored),
        .uncommitted = node->uncommitted.stored,
        .is_disk_bound = limit != space.capacity || limit == 0,
        .target = replica_space_target(&space)};
}

void node_space_hasten_returns(struct node *node)
{
    node_drafts_look(node);
    if (node->retiring != NULL)
        node_derived_look(node);
    if (node->written > node->synced)
        node_step_contents_filled(node);
}

/* Whether it is worth telling others: they only plan by it, and an eighth more or less changes nothing. */
static bool changed_much(uint64_t before, uint64_t after)
{
    return (after > before ? after - before : before - after) > before / 8;
}

/* The size to which the peer evicts in the background. Claims and warms still get all the space above the floor. */
static uint64_t choose_target(struct node *node, const struct replica_space *space)
{
    const uint64_t target = replica_space_target(space), wanted_free = node->space.wanted_free;
    if (wanted_free == 0 || node_votes(node))
        return target;

    const uint64_t usable = replica_space_disk_limit(space);
    const uint64_t leaving_free = excess(usable + space->floor, wanted_free);

    /* If other programs or pins fill the disk anyway, an empty cache would only fetch each chunk again and again. So it keeps
     * a tenth of the disk, or half of what is left. */
    const uint64_t staying = node->uncommitted.stored + gossip_cache_pinned_bytes(node->peer);
    const uint64_t working = staying + replica_min(wanted_free, excess(usable, staying)) / 2;

    return replica_min(target, replica_max(leaving_free, working));
}

/* The peer passes capacity_told on to other nodes if it has changed. */
static void tell_peer(struct node *node, uint64_t target)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_CAPACITY,
                                      .bytes = node->capacity_told,
                                      .size = target,
                                      .code = node->space.full.is_told ? REPLICA_E_NOSPACE : 0};
    node->space.target = target;
    node_step(node, &event);
}

static void tell_others(struct node *node)
{
    const struct node_capacity capacity = node_space_measure(node);
    const struct replica_space space = read_ledger(node);
    node->capacity_told_ms = node_now_ms();
    node->capacity_told = capacity.free;
    node->space.full.is_told = node_full_is_full(node, &capacity);
    tell_peer(node, choose_target(node, &space));
}

/* The target moves with every write to the disk. That matters only if the old or the new one makes the peer evict. */
static void update_target(void *context)
{
    struct node *node = context;
    node->space.is_watch_posted = false;
    if (node->ending)
        return;
    const struct replica_space space = node_space_update(node);
    const uint64_t target = choose_target(node, &space), held = replica_space_held(&space);
    if (target != node->space.target && (held > target || held > node->space.target))
        tell_peer(node, target);
    if (replica_space_is_low_on_inodes(&space) && space.releasing > 0)
        node_step_contents_filled(node); /* The sync deletes the evicted files. */
}

void node_space_watch(struct node *node)
{
    struct node_space *space = &node->space;
    if (space->is_watch_posted || node_now_ms() < space->watched_ms + WATCH_MS)
        return;
    space->watched_ms = node_now_ms();
    space->is_watch_posted = true;
    space->watch = (struct node_post){.call = update_target, .context = node};
    node_loop_post(node->loop, &space->watch);
}

void node_space_tell_target(struct node *node)
{
    const struct replica_space space = read_ledger(node);

    node->space.target = choose_target(node, &space);
    gossip_cache_set_limit(node->peer, node->space.target, node_space_limit(node->config, node_votes(node)));
}

void node_space_tell(struct node *node, uint64_t now_ms)
{
    node_space_watch(node);
    if (now_ms < node->capacity_told_ms + CHANGED_MS)
        return;
    const struct node_capacity capacity = node_space_measure(node);
    if (now_ms >= node->capacity_told_ms + CAPACITY_MS || node->space.level != REPLICA_SPACE_NORMAL ||
        changed_much(node->capacity_told, capacity.free) ||
        node_full_is_full(node, &capacity) != node->space.full.is_told)
        tell_others(node);
}
