/* The real store of contents on a disk and a log of its own, both in memory. */
#ifndef TESTS_MEMORY_CONTENTS_H
#define TESTS_MEMORY_CONTENTS_H

#include "contents/store.h"
#include "replica/disk_memory.h"
#include "replica/kv_memory.h"

#include <stdlib.h>

static inline struct replica_disk *memory_contents_disk(struct replica_contents *contents)
{
    return store_of(contents)->disk;
}

/* As a node does, it also syncs the log. */
static inline int memory_contents_sync(struct replica_contents *contents)
{
    const int rv = store_ops.sync(contents);
    return rv != 0 ? rv : replica_kv_sync(store_of(contents)->options.log);
}

static inline void memory_contents_destroy(struct replica_contents *contents)
{
    struct replica_disk *disk = memory_contents_disk(contents);
    struct replica_kv *log = store_of(contents)->options.log;
    store_ops.destroy(contents);
    disk->ops->destroy(disk);
    replica_kv_destroy(&log);
}

static inline int memory_contents_open(struct replica_disk *disk,
                                       const struct replica_contents_options *options,
                                       struct replica_contents **ret_contents)
{
    static struct replica_contents_ops ops;
    const int rv = replica_contents_open(disk, options, ret_contents);
    ops = store_ops;
    ops.sync = memory_contents_sync;
    ops.destroy = memory_contents_destroy;
    if (rv == 0)
        (*ret_contents)->ops = &ops;
    return rv;
}

static inline int memory_contents_new(struct replica_contents **ret_contents)
{
    struct replica_contents_options options = {0};
    struct replica_disk *disk;
    if (replica_disk_memory_new(&disk) != 0 || replica_kv_memory_new(&options.log) != 0)
        abort();
    return memory_contents_open(disk, &options, ret_contents);
}

/* Other programs fill the disk, or free it again. */
static inline void memory_contents_fill(struct replica_contents *contents, bool is_full)
{
    replica_disk_memory_set_limit(memory_contents_disk(contents), is_full ? 0 : UINT64_MAX / 2);
}

/* The log loses all that was not synced, and the disk what the seed says. *contents is the recovered store. */
static inline int memory_contents_lose_power(struct replica_contents **contents,
                                             enum replica_disk_memory_loss loss, uint64_t seed)
{
    struct replica_disk *disk = memory_contents_disk(*contents);
    const struct replica_contents_options options = store_of(*contents)->options;
    store_ops.destroy(*contents);
    replica_kv_memory_crash(options.log, 0);
    replica_disk_memory_crash(disk, loss, seed);
    return memory_contents_open(disk, &options, contents);
}

#endif
