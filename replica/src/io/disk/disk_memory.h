/* The structures of the memory disk. Blocks, sizes and names each have a cached state, which operations see, and a
 * durable state, which a sync updates. */
#ifndef REPLICA_SRC_DISK_MEMORY_H
#define REPLICA_SRC_DISK_MEMORY_H

#include "replica/array.h"
#include "replica/disk_memory.h"
#include "replica/list.h"
#include "replica/path.h"

#define BLOCK  REPLICA_DISK_MEMORY_BLOCK
#define SECTOR REPLICA_DISK_MEMORY_SECTOR

/* A block is immutable while it has several references. NULL stands for a hole. */
struct disk_block {
    uint32_t references;
    uint32_t used; /* The bytes from here on are zero. */
    uint8_t bytes[BLOCK];
};

struct disk_slot {
    uint64_t index;
    struct disk_block *cached, *durable;
    struct disk_block *previous; /* If has_previous, an unsynced version that writeback may have reached. */
    bool has_previous;
    bool is_dirty; /* A failed sync clears this although cached and durable differ. */
};

struct disk_name {
    char *text;
    struct disk_inode *cached, *durable; /* Either may be NULL. */
};

struct disk_inode {
    struct replica_link link; /* In the disk's list. */
    struct disk_inode *copy;  /* Only replica_disk_memory_copy uses this. */
    uint64_t number, mtime_ns;
    uint32_t links, durable_links, handles;
    bool is_directory, is_protected, has_dirty_slots;
    uint64_t size, durable_size;
    uint64_t blocks;         /* Cached ones. */
    struct disk_slot *slots; /* Sorted by index. */
    size_t slot_count, slot_capacity;
    struct disk_name *names; /* Sorted by text. */
    size_t name_count, name_capacity;
};

struct disk_handle {
    struct disk_inode *inode; /* NULL if the handle is free. */
    enum replica_disk_mode mode;
};

struct disk_memory {
    struct replica_disk base;
    struct disk_inode *root;
    struct replica_list inodes;
    struct disk_handle *handles;
    size_t handle_capacity;
    uint64_t clock; /* The source of inode numbers and mtimes. */
    uint64_t limit_bytes;
    bool can_punch;
    struct {
        uint64_t countdown, count;
        int code;
        bool has_begun, is_suspended;
    } fault;
    struct replica_disk_memory_stats stats;
};

/* disk_memory.c */
struct disk_memory *disk_memory_of(const struct replica_disk *disk);
void *disk_memory_allocate(void *old, size_t count, size_t size);
uint64_t disk_memory_draw(uint64_t *state);

/* disk_memory_data.c */
struct disk_block *disk_memory_data_retain(struct disk_block *block);
/* Replaces the reference in *place by a new one to `block`. */
void disk_memory_data_assign(struct disk_block **place, struct disk_block *block);
/* Makes *place a block with no other reference, and returns it. */
struct disk_block *disk_memory_data_own(struct disk_block **place);
/* The position of the first slot whose index is at least `index`. */
size_t disk_memory_data_find(const struct disk_inode *file, uint64_t index);
/* Replaces the cached block, and keeps the counts of allocated blocks. */
void disk_memory_data_cache(struct disk_memory *m, struct disk_inode *file, struct disk_slot *slot,
                            struct disk_block *block);
void disk_memory_data_read(const struct disk_inode *file, uint8_t *data, size_t n, uint64_t offset);
int disk_memory_data_write(struct disk_memory *m, struct disk_inode *file, const uint8_t *data, size_t n,
                           uint64_t offset);
void disk_memory_data_punch(struct disk_memory *m, struct disk_inode *file, uint64_t offset, uint64_t end);
void disk_memory_data_sync(struct disk_inode *file);
void disk_memory_data_fail_sync(struct disk_inode *file, uint64_t seed);
void disk_memory_data_drop_cache(struct disk_memory *m, struct disk_inode *file);

/* disk_memory_inode.c */
struct disk_inode *disk_memory_inode_new(struct disk_memory *m, bool is_directory);
void disk_memory_inode_free(struct disk_memory *m, struct disk_inode *inode);
/* Call this after a name or a handle went away. `was_live` tells whether that was a cached name or a handle. */
void disk_memory_inode_release(struct disk_memory *m, struct disk_inode *inode, bool was_live);
/* NULL if the path does not exist. */
struct disk_inode *disk_memory_inode_lookup(const struct disk_memory *m, const char *path);
/* Errors: NOTFOUND (the parent), EXISTS. */
int disk_memory_inode_check_free_name(const struct disk_memory *m, const char *path);
void disk_memory_inode_add_name(struct disk_memory *m, const char *path, struct disk_inode *inode);
int disk_memory_inode_remove_name(struct disk_memory *m, const char *path);
int disk_memory_inode_list_names(struct disk_inode *directory, int (*visit)(void *, const char *),
                                 void *context);
/* Undoes an unsynced change of the name. */
void disk_memory_inode_revert_name(struct disk_memory *m, struct disk_name *name);
void disk_memory_inode_sync_names(struct disk_memory *m, struct disk_inode *directory);

#endif
