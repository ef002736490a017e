/* The real store of contents on a disk and a log of its own, both in memory. */
#ifndef TESTS_MEMORY_CONTENTS_H
#define TESTS_MEMORY_CONTENTS_H

#include "replica/contents_store.h"
#include "replica/disk_memory.h"
#include "replica/kv_memory.h"

#include <stdlib.h>

/* The store's operations point to the first member. */
struct memory_contents {
    struct replica_contents_ops ops;
    const struct replica_contents_ops *real;
    struct replica_disk *disk;
    struct replica_contents_options options;
};

static inline struct memory_contents *memory_contents_of(struct replica_contents *contents)
{
    return (struct memory_contents *)contents->ops;
}

static inline struct replica_disk *memory_contents_disk(struct replica_contents *contents)
{
    return memory_contents_of(contents)->disk;
}

/* As a node does, it also syncs the log. */
static inline int memory_contents_sync(struct replica_contents *contents)
{
    const struct memory_contents *memory = memory_contents_of(contents);
    const int rv = memory->real->sync(contents);
    return rv != 0 ? rv : replica_kv_sync(memory->options.log);
}

static inline void memory_contents_destroy(struct replica_contents *contents)
{
    struct memory_contents *memory = memory_contents_of(contents);
    memory->real->destroy(contents);
    memory->disk->ops->destroy(memory->disk);
    replica_kv_destroy(&memory->options.log);
    free(memory);
}

/* The contents take the disk and the log. */
static inline int memory_contents_open(struct replica_disk *disk,
                                       const struct replica_contents_options *options,
                                       struct replica_contents **ret_contents)
{
    const int rv = replica_contents_open(disk, options, ret_contents);
    struct memory_contents *memory;
    if (rv != 0)
        return rv;
    memory = malloc(sizeof *memory);
    if (memory == NULL)
        abort();
    *memory = (struct memory_contents){*(*ret_contents)->ops, (*ret_contents)->ops, disk, *options};
    memory->ops.sync = memory_contents_sync;
    memory->ops.destroy = memory_contents_destroy;
    (*ret_contents)->ops = &memory->ops;
    return 0;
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

/* The log loses all that was not synced, and the disk what `loss` says. *contents is the recovered store. */
static inline int memory_contents_lose_power(struct replica_contents **contents,
                                             enum replica_disk_memory_loss loss, uint64_t seed)
{
    const struct memory_contents before = *memory_contents_of(*contents);
    struct memory_contents *memory = memory_contents_of(*contents);
    before.real->destroy(*contents);
    free(memory);
    replica_kv_memory_crash(before.options.log, 0);
    replica_disk_memory_crash(before.disk, loss, seed);
    return memory_contents_open(before.disk, &before.options, contents);
}

#endif
