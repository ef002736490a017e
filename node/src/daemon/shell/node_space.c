/* Free space on the disk. Three states beyond the usual:
 *
 *   low       less is free than --free-space keeps: what makes the store grow is refused, on this node; the
 *             log goes on
 *   critical  next to nothing is free: the reserve was let go, and only what readers need is written any more
 *   failed    a write or sync failed all the same: nothing is written, nothing voted; what is here can be
 *             read (gossip/peer.h). Once there is space the store is closed, opened and verified again, as at
 *             a start
 *
 * All of it ends by itself when there is space again. Cached data is evicted before any of these states refuses an
 * operation (node_make_space.c), and in the background as soon as the free space comes near the floor.
 * A shortage of inodes triggers eviction in the same two ways. */
#include "daemon/shell/node_internal.h"
#include "platform/process/descriptors.h"

#include "gossip/cache.h"
#include "replica/contents_files.h"
#include "replica/disk.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/pin_path.h"

#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MIB         ((uint64_t)1 << 20)
#define PINS_NAMED  5     /* of them, in a sentence */
#define OTHERS_TEXT 40    /* … and bytes for how many others there are */
#define CAPACITY_MS 60000 /* between hints to others about free capacity … */
#define CHANGED_MS  3000  /* … and when it has changed much */
/* After so many in a row it is believed that no space is to come. */
#define REFUSALS_MAX 3
/* That opening the databases takes besides their logs: descriptors, manifests. */
#define REOPEN_SPACE (2 * MIB)
/* The headroom is this part of the space that contents may take on the disk … */
#define HEADROOM_PART 16
#define HEADROOM_MAX  (1024 * MIB) /* … and at most what a fast writer writes in a second. */
#define WATCH_MS      10           /* between measurements while the node is busy */
/* Eviction keeps this many inodes free, but at most this part of all inodes. */
#define INODES_KEPT      64
#define INODES_KEPT_PART 4
/* A read that crosses the boundary of a chunk needs two chunks. */
#define CACHE_SIZE_MIN (2 * (uint64_t)REPLICA_CHUNK_SIZE)
#define DRAFTS_COUNTED 1024 /* for an error message; the loop waits meanwhile */

/* On a worker: some file systems can only reserve space by writing zeros. */
struct reserve_job {
    struct node_job job;
    struct node *node;
};

static void run_reserve(struct node_job *job)
{
    struct node *node = ((struct reserve_job *)job)->node;
    (void)node_store_reserve_make(node->store, node->space.reserve);
}

static void reserve_made(struct node_job *job)
{
    assert(((struct reserve_job *)job)->node->space.restoring);
    ((struct reserve_job *)job)->node->space.restoring = false;
    free(job);
}

static void restore_reserve(struct node *node)
{
    struct reserve_job *job = malloc(sizeof *job);
    assert(!node->space.restoring);
    if (job == NULL)
        return;
    *job = (struct reserve_job){.job = {.run = run_reserve, .done = reserve_made}, .node = node};
    node->space.restoring = true;
    node_workers_submit(node->workers, &job->job);
}

static void enter_critical(struct node *node, uint64_t free_bytes)
{
    assert(!node->space.restoring); /* that job would take the space back */
    node->space.critical = true;
    /* The program that is filling the disk may take the released space too, before anything was evicted. A cache keeps
     * half of its reserve for that case: with it, node_space_reopen gets a store that can evict again. */
    if (!node_votes(node) && node_store_reserve_is_made(node->store))
        (void)node_store_reserve_make(node->store, node->space.reserve / 2);
    else
        node_store_reserve_release(node->store);
    node_log(NODE_LOG_ERROR, "disk_full",
             "free=%llu data=\"%s\" text=\"this node accepts no data or commits until disk space is freed; "
             "reads continue\"",
             (unsigned long long)free_bytes, node->config->data);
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

static void update_states(struct node *node, uint64_t free_bytes, uint64_t releasing)
{
    struct node_space *space = &node->space;
    const bool was_low = space->low;
    space->looked_ms = node_now_ms();
    look_at_descriptors(space);
    if (!space->critical && !space->restoring && free_bytes < space->reserve / 2)
        enter_critical(node, free_bytes);
    else if (space->critical && free_bytes >= NODE_SPACE_ENOUGH * space->reserve &&
             free_bytes >= space->kept_free) {
        space->critical = false;
        restore_reserve(node);
        node_log(NODE_LOG_INFO, "disk_has_room", "free=%llu data=\"%s\"", (unsigned long long)free_bytes,
                 node->config->data);
    }
    space->low = space->critical || free_bytes + releasing < space->kept_free;
    if (space->low && !was_low && !space->critical)
        node_log(NODE_LOG_WARNING, "disk_low", "free=%llu floor=%llu data=\"%s\"",
                 (unsigned long long)free_bytes, (unsigned long long)space->kept_free, node->config->data);
}

static uint64_t releasing_bytes(const struct node *node)
{
    return replica_contents_status(node->store->contents).releasing;
}

void node_space_look(struct node *node)
{
    assert(node_loop_is_here(node->loop));
    if (node_now_ms() != node->space.looked_ms)
        update_states(node, node_store_space(node->store), releasing_bytes(node));
}

static bool is_cache_too_small(const struct node *node)
{
    return !node_votes(node) && node->config->cache_size > 0 && node->config->cache_size < CACHE_SIZE_MIN;
}

static void describe_small_cache(const struct node *node, char *ret_text, size_t n)
{
    snprintf(ret_text, n,
             "--cache-size is only %llu bytes, and a read needs up to %llu MiB; restart the node with a "
             "larger size and a unit, such as --cache-size 10G",
             (unsigned long long)node->config->cache_size, (unsigned long long)(CACHE_SIZE_MIN / MIB));
}

static void warn_of_small_cache(const struct node *node)
{
    char text[NODE_SPACE_TEXT];
    if (!is_cache_too_small(node))
        return;
    describe_small_cache(node, text, sizeof text);
    node_log(NODE_LOG_WARNING, "cache_too_small", "text=\"%s\"", text);
}

/* Makes the reserve if there is none: this is the first start, or an earlier one had to let go of it. */
int node_space_init(struct node *node)
{
    struct node_space *space = &node->space;
    uint64_t free_bytes = node_store_space(node->store);
    struct node_capacity capacity;
    warn_of_small_cache(node);
    space->kept_free = node_config_free_space(node->config);
    space->reserve = node_store_reserve_size(node->store);
    if (free_bytes >=
        NODE_SPACE_ENOUGH * space->reserve) /* Some file systems cannot; then the node runs without. */
        (void)node_store_reserve_make(node->store, space->reserve);
    else if (!node_store_reserve_is_made(node->store))
        enter_critical(node, free_bytes);
    node_space_look(node);
    node->capacity_told_ms = node_now_ms();
    capacity = node_space_measure(node);
    node->capacity_told = capacity.free;
    space->target = capacity.target;
    return 0;
}

int node_space_refuses(struct node *node, bool grows, char *ret_text, size_t n)
{
    const struct node_space *space = &node->space;
    node_space_look(node);
    if (node->failed == REPLICA_E_NOSPACE && space->no_files) {
        snprintf(ret_text, n,
                 "the store in %s could not be written: too many open files; raise the node's limit "
                 "(LimitNOFILE), and the node resumes automatically",
                 node->config->data);
        return node->failed;
    }
    if (node->failed != 0) {
        snprintf(ret_text, n, "the store in %s could not be written: %s; %s", node->config->data,
                 replica_error_text(node->failed),
                 node->failed == REPLICA_E_NOSPACE ? "free disk space, and the node resumes automatically"
                                                   : "repair the disk and restart the node");
        return node->failed;
    }
    if (space->critical)
        snprintf(ret_text, n,
                 "no space left on the disk of %s; free disk space, and the node resumes automatically",
                 node->config->data);
    else if (grows && space->no_files)
        snprintf(ret_text, n,
                 "the node has too many open files; try again, or raise its limit (LimitNOFILE)");
    else if (grows && space->low)
        snprintf(ret_text, n,
                 "no space: less than the %llu MiB that --free-space keeps is free on the disk of %s; free "
                 "disk space, or lower --free-space",
                 (unsigned long long)((space->kept_free + MIB - 1) / MIB), node->config->data);
    else
        return 0;
    return REPLICA_E_NOSPACE;
}

/* Opening */

/* The sum of `measure` over the first `files_max` entries of a directory of the store. */
static uint64_t sum_files(const struct node *node, const char *directory, size_t files_max,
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
    return sum_files(node, database, SIZE_MAX, measure_log);
}

void node_space_reopen(struct node *node)
{
    if (node->failed != REPLICA_E_NOSPACE || node->stopping || node->reopens)
        return;
    node_store_reserve_release(node->store);
    if (node_store_space(node->store) < log_bytes(node, "log") + log_bytes(node, "map") + REOPEN_SPACE)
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

/* The bytes that contents may take on the disk if `floor` bytes stay free. */
static uint64_t disk_limit(const struct node_usage *usage, uint64_t floor)
{
    return excess(usage->held - usage->reserved + usage->available + usage->releasing, floor);
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The estimate is one content of average size for each inode. Small contents share a file, so it may be too low; then the
 * next measurement evicts more. */
static void measure_inodes(const struct node *node, uint64_t contents, struct node_usage *usage)
{
    const struct node_store_inodes inodes = node_store_inodes(node->store);
    const uint64_t kept = min_u64(INODES_KEPT, REPLICA_DISK_INODES_MIN + inodes.total / INODES_KEPT_PART),
                   stored = usage->held - usage->reserved,
                   average = REPLICA_CHUNK_SIZE + excess(stored / (contents + 1), REPLICA_CHUNK_SIZE);
    usage->is_low_on_inodes = inodes.free < kept;
    usage->is_out_of_inodes = inodes.free < REPLICA_DISK_INODES_MIN;
    usage->for_inodes = min_u64(stored, excess(excess(kept, inodes.free) * average, usage->releasing));
}

static struct node_usage measure_usage(struct node *node, uint64_t free_bytes)
{
    const struct node_space *space = &node->space;
    struct node_usage usage = {.configured = node_space_limit(node->config, node_votes(node)),
                               .available = free_bytes,
                               .releasing = releasing_bytes(node),
                               .floor = space->kept_free};
    struct replica_contents_totals totals;
    assert(node_loop_is_here(node->loop));
    replica_contents_totals(node->store->contents, &totals);
    usage.held = totals.bytes;
    usage.reserved = totals.reserved;
    measure_inodes(node, totals.count, &usage);
    if (usage.configured > 0)
        usage.configured += node->uncommitted.allowance;
    if (space->critical && usage.floor < NODE_SPACE_ENOUGH * space->reserve)
        usage.floor = NODE_SPACE_ENOUGH * space->reserve; /* Only so much ends that state. */
    usage.headroom = disk_limit(&usage, usage.floor) / HEADROOM_PART;
    if (usage.headroom > HEADROOM_MAX)
        usage.headroom = HEADROOM_MAX;
    /* With a low --free-space, cached data alone would otherwise lead to the critical state. */
    usage.headroom += excess(space->reserve, usage.floor);
    return usage;
}

struct node_usage node_space_usage(struct node *node)
{
    const uint64_t free_bytes = node_store_space(node->store);
    update_states(node, free_bytes, releasing_bytes(node));
    return measure_usage(node, free_bytes);
}

static uint64_t within_configured(const struct node_usage *usage, uint64_t bytes)
{
    return usage->configured > 0 && usage->configured < bytes ? usage->configured : bytes;
}

static uint64_t eviction_target(const struct node_usage *usage)
{
    const uint64_t target = within_configured(usage, disk_limit(usage, usage->floor + usage->headroom));
    return usage->is_low_on_inodes ? min_u64(target, usage->held - usage->for_inodes) : target;
}

struct node_capacity node_space_measure(struct node *node)
{
    const struct node_usage usage = measure_usage(node, node_store_space(node->store));
    const uint64_t of_disk = disk_limit(&usage, usage.floor), limit = within_configured(&usage, of_disk);
    return (struct node_capacity){.held = usage.held,
                                  .limit = limit,
                                  .free = excess(limit, usage.held),
                                  .writable = node_votes(node) ? excess(limit, usage.held)
                                                               : excess(of_disk, node->uncommitted.stored),
                                  .uncommitted = node->uncommitted.stored,
                                  .is_disk_bound = limit != usage.configured || limit == 0,
                                  .target = eviction_target(&usage)};
}

static bool has_pins(const struct node *node)
{
    const size_t n = gossip_peer_pins(node->peer);
    size_t i = 0;
    while (i < n && gossip_peer_pin_at(node->peer, i).rests)
        i++;
    return i < n;
}

void node_space_name_pins(struct node *node, char *ret_text, size_t n)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    size_t named = 0, others = 0, at = 0;
    assert(node_loop_is_here(node->loop));
    assert(n > 0);
    ret_text[0] = '\0';
    for (size_t i = 0; i < gossip_peer_pins(node->peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(node->peer, i);
        const struct gossip_volume *volume = gossip_control_volume(control, &pin.volume);
        const struct replica_pin_path parts = replica_pin_path_split(pin.path);
        if (pin.rests || volume == NULL)
            continue;
        if (named == PINS_NAMED || strlen(volume->name) + pin.path.size + OTHERS_TEXT > n - at) {
            others++;
            continue;
        }
        at += (size_t)snprintf(ret_text + at, n - at, "%s%s%s%s /%.*s", named > 0 ? ", " : "", volume->name,
                               parts.root.size > 0 ? "@" : "", parts.version, (int)parts.path.size,
                               parts.path.text);
        named++;
    }
    if (others > 0)
        snprintf(ret_text + at, n - at, "%s%zu more", named > 0 ? " and " : "", others);
}

/* A draft with a second name has become a content, and is counted as one. */
static uint64_t measure_draft(const char *name, const struct stat *status)
{
    (void)name;
    return status->st_nlink == 1 ? (uint64_t)status->st_blocks * S_BLKSIZE : 0;
}

/* A lower bound of the disk space that uncommitted data takes. */
static uint64_t uncommitted_bytes(const struct node *node)
{
    return node->uncommitted.stored + sum_files(node, "contents/draft", DRAFTS_COUNTED, measure_draft);
}

void node_space_advise(struct node *node, bool is_write, char *ret_text, size_t n)
{
    const struct node_capacity capacity = node_space_measure(node);
    const bool votes = node_votes(node);
    const char *unpin =
        has_pins(node) ? "release pinned data (`remora pin` lists it, `remora unpin` releases it), or " : "";
    const bool is_size_bound = !capacity.is_disk_bound && (votes || !is_write);
    const uint64_t uncommitted = votes || is_size_bound ? 0 : uncommitted_bytes(node);
    if (node_store_inodes(node->store).free < REPLICA_DISK_INODES_MIN)
        snprintf(ret_text, n,
                 "the node's disk is out of inodes (see `df -i`), and eviction cannot free enough; %sdelete "
                 "other files on that disk",
                 unpin);
    else if (is_size_bound && is_cache_too_small(node))
        describe_small_cache(node, ret_text, n);
    else if (is_size_bound)
        snprintf(ret_text, n,
                 "the node may store %llu MiB, and eviction cannot free enough of that; %sraise its %s",
                 (unsigned long long)(capacity.limit / MIB), unpin, votes ? "--capacity" : "--cache-size");
    else if (uncommitted >= MIB)
        snprintf(
            ret_text, n,
            "the node's disk is full, and at least %llu MiB on it are not committed yet; a cache must hold a "
            "whole commit, so %sfree disk space, or commit the data in smaller parts",
            (unsigned long long)(uncommitted / MIB), unpin);
    else
        snprintf(ret_text, n,
                 "the node's disk has %llu MiB free, of which --free-space keeps %llu MiB, and eviction "
                 "cannot free enough; %sfree disk space",
                 (unsigned long long)(node_store_space(node->store) / MIB),
                 (unsigned long long)(node->space.kept_free / MIB), unpin);
}

void node_space_explain(struct node *node, uint64_t length, bool whole, char *ret_text, size_t n)
{
    const bool votes = node_votes(node);
    const uint64_t configured = node_space_limit(node->config, votes);
    const unsigned long long mib = (length + MIB - 1) / MIB;
    char advice[NODE_SPACE_TEXT];
    if (is_cache_too_small(node)) {
        describe_small_cache(node, ret_text, n);
        return;
    }
    if (whole && configured > 0 && length > configured) {
        snprintf(ret_text, n,
                 "it has %llu MiB, and this node keeps no more than %llu MiB: raise its %s, or read it in "
                 "parts, as `remora cat`, `get` and a mount do",
                 mib, (unsigned long long)(configured / MIB), votes ? "--capacity" : "--cache-size");
        return;
    }
    node_space_advise(node, false, advice, sizeof advice);
    snprintf(ret_text, n, "it has %llu MiB, and %.250s, or read it on another node", mib, advice);
}

bool node_space_is_returning(const struct node *node)
{
    return node->lost_names.size > 0 || node->unnamed != NULL || node->removing > 0 || node->retiring != NULL;
}

/* They would otherwise leave with the next tick, or the one after it. */
static void hasten_returns(struct node *node)
{
    node_drafts_look(node);
    if (node->retiring != NULL)
        node_derived_look(node);
    if (node->written > node->synced)
        node_step_contents_filled(node);
}

bool node_space_is_coming(struct node *node, struct node_space_wait *wait, int code, uint32_t patience_ms)
{
    const uint64_t now_ms = node_now_ms();
    struct gossip_swarm_status swarm;
    uint64_t done;
    bool gets_on; /* whoever has the space */
    assert(node_loop_is_here(node->loop));
    gossip_swarm_status(gossip_peer_swarm(node->peer), &swarm);
    /* Both counters only rise, so their sum changes with either. */
    done = swarm.received_bytes + gossip_cache_status(node->peer).progress;
    gets_on = wait->progress_ms == 0 || done != wait->received;
    if (gets_on)
        wait->progress_ms = now_ms;
    wait->received = done;
    if (code == REPLICA_E_NOSPACE && node_space_is_returning(node)) {
        hasten_returns(node);
        code = REPLICA_E_BUSY;
    }
    /* Of two that see the same space, one takes it, and the other is refused though there may be more. So he
     * asks again before he believes it. */
    if (code == REPLICA_E_NOSPACE)
        wait->refused++;
    else if (gets_on)
        wait->refused = 0;
    return (code == REPLICA_E_BUSY || code == REPLICA_E_NOSPACE) && wait->refused < REFUSALS_MAX &&
           now_ms < wait->progress_ms + patience_ms;
}

/* Whether it is worth telling others: they only plan by it, and an eighth more or less changes nothing. */
static bool changed_much(uint64_t before, uint64_t after)
{
    return (after > before ? after - before : before - after) > before / 8;
}

/* The peer passes capacity_told on to other nodes if it has changed. */
static void tell_peer(struct node *node, uint64_t target)
{
    struct gossip_peer_event event = {
        .kind = GOSSIP_PEER_EVENT_CAPACITY, .bytes = node->capacity_told, .size = target};
    node->space.target = target;
    node_step(node, &event);
}

static void tell_others(struct node *node)
{
    const struct node_capacity capacity = node_space_measure(node);
    node->capacity_told_ms = node_now_ms();
    node->capacity_told = capacity.free;
    tell_peer(node, capacity.target);
}

/* The target moves with every write to the disk. That matters only if the old or the new one makes the peer evict. */
static void update_target(void *context)
{
    struct node *node = context;
    struct node_usage usage;
    uint64_t target;
    node->space.is_watch_posted = false;
    if (node->ending)
        return;
    usage = measure_usage(node, node_store_space(node->store));
    target = eviction_target(&usage);
    if (target != node->space.target && (usage.held > target || usage.held > node->space.target))
        tell_peer(node, target);
    if (usage.is_low_on_inodes && releasing_bytes(node) > 0)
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
    node->space.target = node_space_measure(node).target;
    gossip_cache_set_limit(node->peer, node->space.target, node_space_limit(node->config, node_votes(node)));
}

void node_space_tell(struct node *node, uint64_t now_ms)
{
    node_space_watch(node);
    if (now_ms < node->capacity_told_ms + CHANGED_MS)
        return;
    if (now_ms >= node->capacity_told_ms + CAPACITY_MS || node->space.low ||
        changed_much(node->capacity_told, node_space_measure(node).free))
        tell_others(node);
}
