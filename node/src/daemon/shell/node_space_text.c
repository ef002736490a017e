/* Explains to users why an operation found no space, and what helps. */
#include "daemon/shell/node_internal.h"

#include "gossip/cache.h"
#include "platform/process/disk_space.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/pin_path.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define MIB         ((uint64_t)1 << 20)
#define PINS_NAMED  5  /* in a sentence */
#define OTHERS_TEXT 40 /* bytes for the number of the other pins */
/* A read that crosses the boundary of a chunk needs two chunks. */
#define CACHE_SIZE_MIN (2 * (uint64_t)REPLICA_CHUNK_SIZE)
#define DRAFTS_COUNTED 1024 /* for an error message; the loop waits meanwhile */

#define MEMORY_BOUND  "the node's data directory is on a tmpfs, which the container's memory limit bounds"
#define MEMORY_ADVICE "raise that limit, or set --data to a directory on a disk"

static bool is_memory_bound(const struct node *node)
{
    struct disk_space disk;
    return disk_space_of_file(node->store->directory, &disk) && disk.is_memory_bound;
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

void node_space_text_warn_of_small_cache(const struct node *node)
{
    char text[NODE_SPACE_TEXT];
    if (!is_cache_too_small(node))
        return;
    describe_small_cache(node, text, sizeof text);
    node_log(NODE_LOG_WARNING, "cache_too_small", "text=\"%s\"", text);
}

int node_space_refuses(struct node *node, bool grows, char *ret_text, size_t n)
{
    const struct node_space *space = &node->space;
    if (node_now_ms() != space->updated_ms) /* Each operation of a mount comes here. */
        (void)node_space_update(node);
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
    const bool lacks_space =
        space->level == REPLICA_SPACE_CRITICAL || (grows && space->level == REPLICA_SPACE_LOW);
    if (lacks_space && is_memory_bound(node))
        snprintf(ret_text, n, "no space: " MEMORY_BOUND "; " MEMORY_ADVICE);
    else if (space->level == REPLICA_SPACE_CRITICAL)
        snprintf(ret_text, n,
                 "no space left on the disk of %s; free disk space, and the node resumes automatically",
                 node->config->data);
    else if (grows && space->no_files)
        snprintf(ret_text, n,
                 "the node has too many open files; try again, or raise its limit (LimitNOFILE)");
    else if (grows && space->level == REPLICA_SPACE_LOW)
        snprintf(ret_text, n,
                 "no space: less than the %llu MiB that --free-space keeps is free on the disk of %s; free "
                 "disk space, or lower --free-space",
                 (unsigned long long)((node_config_free_space(node->config) + MIB - 1) / MIB),
                 node->config->data);
    else
        return 0;
    return REPLICA_E_NOSPACE;
}

static bool has_pins(const struct node *node)
{
    const size_t n = gossip_peer_pins(node->peer);
    size_t i = 0;
    while (i < n && (gossip_peer_pin_at(node->peer, i).rests || gossip_peer_pin_at(node->peer, i).is_of_pool))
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
        if (pin.rests || pin.is_of_pool || volume == NULL)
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
    return node->uncommitted.stored +
           node_space_sum_files(node, "contents/draft", DRAFTS_COUNTED, measure_draft);
}

void node_space_advise(struct node *node, bool is_write, char *ret_text, size_t n)
{
    const struct node_capacity capacity = node_space_measure(node);
    const struct replica_space space = node_space_read(node);
    const bool votes = node_votes(node);
    const char *unpin =
        has_pins(node) ? "release pinned data (`remora pin` lists it, `remora unpin` releases it), or " : "";
    const bool is_size_bound = !capacity.is_disk_bound && (votes || !is_write);
    const uint64_t uncommitted = votes || is_size_bound ? 0 : uncommitted_bytes(node);
    if (replica_space_is_out_of_inodes(&space))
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
    else if (is_memory_bound(node))
        snprintf(ret_text, n, MEMORY_BOUND ", and eviction cannot free enough; %s" MEMORY_ADVICE, unpin);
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
                 (unsigned long long)(space.available / MIB), (unsigned long long)(space.floor / MIB), unpin);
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
