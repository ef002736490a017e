/* A loss of power on the memory disk. */
#include "io/disk/disk_memory.h"

#include <string.h>

/* The chance that an unsynced change survives is counted in eighths. */
#define EIGHTHS 8

struct crash {
    struct disk_memory *m;
    uint64_t random;
    enum replica_disk_memory_loss loss;
    uint64_t survival_eighths;
};

static bool survives(struct crash *c)
{
    return disk_memory_draw(&c->random) % EIGHTHS < c->survival_eighths;
}

/* Each file and directory has its own chance, so that some lose everything and others nothing. */
static void draw_survival(struct crash *c)
{
    if (c->loss == REPLICA_DISK_MEMORY_LOSE_SOME)
        c->survival_eighths = disk_memory_draw(&c->random) % (EIGHTHS + 1);
    else
        c->survival_eighths = c->loss == REPLICA_DISK_MEMORY_LOSE_NOTHING ? EIGHTHS : 0;
}

static void tear_block(struct crash *c, struct disk_slot *slot)
{
    struct disk_block *block = disk_memory_data_own(&slot->durable);
    for (size_t at = 0; at < BLOCK; at += SECTOR)
        if (disk_memory_draw(&c->random) % 2 == 0)
            memcpy(block->bytes + at, slot->cached->bytes + at, SECTOR);
    if (block->used < slot->cached->used)
        block->used = slot->cached->used;
    c->m->stats.torn_blocks++;
}

static void crash_slot(struct crash *c, struct disk_slot *slot)
{
    if (survives(c)) {
        disk_memory_data_assign(&slot->durable, slot->cached);
        return;
    }
    c->m->stats.lost_blocks++;
    if (slot->has_previous && survives(c))
        disk_memory_data_assign(&slot->durable, slot->previous);
    if (slot->cached != NULL && survives(c))
        tear_block(c, slot);
}

static uint64_t crash_size(struct crash *c, const struct disk_inode *file)
{
    if (survives(c))
        return file->size;
    if (file->size <= file->durable_size || !survives(c))
        return file->durable_size;
    uint64_t size = file->durable_size + disk_memory_draw(&c->random) % (file->size - file->durable_size);
    return size / SECTOR * SECTOR > file->durable_size ? size / SECTOR * SECTOR : file->durable_size;
}

static void crash_file(struct crash *c, struct disk_inode *file)
{
    uint64_t mtime_ns = file->mtime_ns;
    for (size_t i = 0; i < file->slot_count; i++) {
        struct disk_slot *slot = &file->slots[i];
        if (slot->is_dirty)
            crash_slot(c, slot);
        disk_memory_data_cache(c->m, file, slot, slot->durable);
    }
    file->size = crash_size(c, file);
    disk_memory_data_punch(c->m, file, file->size, UINT64_MAX);
    disk_memory_data_sync(file);
    file->mtime_ns = mtime_ns;
}

static void crash_inode(struct crash *c, struct disk_inode *inode)
{
    draw_survival(c);
    if (!inode->is_directory) {
        crash_file(c, inode);
        return;
    }
    for (size_t i = 0; i < inode->name_count; i++) {
        struct disk_name *name = &inode->names[i];
        if (name->cached != name->durable && !survives(c)) {
            disk_memory_inode_revert_name(c->m, name);
            c->m->stats.lost_names++;
        }
    }
    disk_memory_inode_sync_names(c->m, inode);
    for (size_t i = 0; i < inode->name_count; i++)
        crash_inode(c, inode->names[i].cached);
}

void replica_disk_memory_crash(struct replica_disk *disk, enum replica_disk_memory_loss loss, uint64_t seed)
{
    struct crash c = {.m = disk_memory_of(disk), .random = seed, .loss = loss};
    replica_disk_memory_fail(disk, 0, 0, 0);
    crash_inode(&c, c.m->root);
}
