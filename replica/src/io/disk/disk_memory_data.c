/* The blocks of the memory disk's files. */
#include "io/disk/disk_memory.h"

#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

struct disk_block *disk_memory_data_retain(struct disk_block *block)
{
    if (block != NULL)
        block->references++;
    return block;
}

void disk_memory_data_assign(struct disk_block **place, struct disk_block *block)
{
    struct disk_block *old = *place;
    *place = disk_memory_data_retain(block);
    if (old != NULL && --old->references == 0)
        free(old);
}

struct disk_block *disk_memory_data_own(struct disk_block **place)
{
    struct disk_block *old = *place;
    if (old != NULL && old->references == 1)
        return old;
    struct disk_block *block = disk_memory_allocate(NULL, 1, sizeof *block);
    if (old != NULL) {
        *block = *old;
        old->references--;
    } else {
        memset(block, 0, sizeof *block);
    }
    block->references = 1;
    *place = block;
    return block;
}

size_t disk_memory_data_find(const struct disk_inode *file, uint64_t index)
{
    return replica_array_lower_bound(file->slots, file->slot_count, sizeof *file->slots, &index,
                                     replica_array_by_u64);
}

static void count_block(struct disk_memory *m, struct disk_inode *file, bool had, bool has)
{
    uint64_t change = (uint64_t)has - (uint64_t)had;
    file->blocks += change;
    if (file->links > 0 || file->handles > 0)
        m->stats.allocated_bytes += change * BLOCK;
}

void disk_memory_data_cache(struct disk_memory *m, struct disk_inode *file, struct disk_slot *slot,
                            struct disk_block *block)
{
    count_block(m, file, slot->cached != NULL, block != NULL);
    disk_memory_data_assign(&slot->cached, block);
}

/* Gives every index in [first, end) a slot, and returns the position of the first. */
static size_t make_slots(struct disk_inode *file, uint64_t first, uint64_t end)
{
    size_t at = disk_memory_data_find(file, first), old_end = disk_memory_data_find(file, end);
    size_t count = (size_t)(end - first), missing = count - (old_end - at);
    if (missing == 0)
        return at;
    if (file->slot_count + missing > file->slot_capacity) {
        file->slot_capacity = 2 * file->slot_count + missing;
        file->slots = disk_memory_allocate(file->slots, file->slot_capacity, sizeof *file->slots);
    }
    memmove(file->slots + old_end + missing, file->slots + old_end,
            (file->slot_count - old_end) * sizeof *file->slots);
    file->slot_count += missing;
    for (size_t i = count; i-- > 0;) {
        bool exists = old_end > at && file->slots[old_end - 1].index == first + i;
        file->slots[at + i] = exists ? file->slots[--old_end] : (struct disk_slot){.index = first + i};
    }
    return at;
}

/* Call this before the cached block changes. */
static void make_dirty(struct disk_inode *file, struct disk_slot *slot)
{
    if (slot->is_dirty) {
        disk_memory_data_assign(&slot->previous, slot->cached);
        slot->has_previous = true;
    }
    slot->is_dirty = file->has_dirty_slots = true;
}

static void make_clean(struct disk_slot *slot)
{
    disk_memory_data_assign(&slot->previous, NULL);
    slot->is_dirty = slot->has_previous = false;
}

void disk_memory_data_read(const struct disk_inode *file, uint8_t *data, size_t n, uint64_t offset)
{
    size_t at = disk_memory_data_find(file, offset / BLOCK);
    while (n > 0) {
        size_t within = offset % BLOCK, part = n < BLOCK - within ? n : BLOCK - within;
        const struct disk_block *block = NULL;
        if (at < file->slot_count && file->slots[at].index == offset / BLOCK)
            block = file->slots[at++].cached;
        if (block != NULL)
            memcpy(data, block->bytes + within, part);
        else
            memset(data, 0, part);
        data += part;
        offset += part;
        n -= part;
    }
}

int disk_memory_data_write(struct disk_memory *m, struct disk_inode *file, const uint8_t *data, size_t n,
                           uint64_t offset)
{
    if (n == 0)
        return 0;
    file->mtime_ns = ++m->clock;
    for (size_t at = make_slots(file, offset / BLOCK, (offset + n - 1) / BLOCK + 1); n > 0; at++) {
        struct disk_slot *slot = &file->slots[at];
        if (slot->cached == NULL && m->stats.allocated_bytes + BLOCK > m->limit_bytes) {
            m->stats.over_limit++;
            return REPLICA_E_NOSPACE;
        }
        size_t within = offset % BLOCK, part = n < BLOCK - within ? n : BLOCK - within;
        make_dirty(file, slot);
        count_block(m, file, slot->cached != NULL, true);
        struct disk_block *block = disk_memory_data_own(&slot->cached);
        memcpy(block->bytes + within, data, part);
        if (block->used < within + part)
            block->used = (uint32_t)(within + part);
        m->stats.written_bytes += part;
        data += part;
        offset += part;
        n -= part;
        if (file->size < offset)
            file->size = offset;
    }
    return 0;
}

void disk_memory_data_punch(struct disk_memory *m, struct disk_inode *file, uint64_t offset, uint64_t end)
{
    file->mtime_ns = ++m->clock;
    for (size_t at = disk_memory_data_find(file, offset / BLOCK); at < file->slot_count; at++) {
        struct disk_slot *slot = &file->slots[at];
        uint64_t start = slot->index * BLOCK;
        if (start >= end)
            break;
        size_t from = offset > start ? (size_t)(offset - start) : 0;
        size_t to = end - start < BLOCK ? (size_t)(end - start) : BLOCK;
        if (to - from == BLOCK) {
            make_dirty(file, slot);
            disk_memory_data_cache(m, file, slot, NULL);
        } else if (slot->cached != NULL) {
            make_dirty(file, slot);
            memset(disk_memory_data_own(&slot->cached)->bytes + from, 0, to - from);
        }
    }
}

void disk_memory_data_sync(struct disk_inode *file)
{
    file->durable_size = file->size;
    if (!file->has_dirty_slots)
        return;
    size_t kept = 0;
    for (size_t at = 0; at < file->slot_count; at++) {
        struct disk_slot *slot = &file->slots[at];
        if (slot->is_dirty) {
            disk_memory_data_assign(&slot->durable, slot->cached);
            make_clean(slot);
        }
        if (slot->cached != NULL || slot->durable != NULL)
            file->slots[kept++] = *slot;
    }
    file->slot_count = kept;
    file->has_dirty_slots = false;
}

/* Linux marks a page clean even if its writeback failed. Punches are metadata and stay pending. */
void disk_memory_data_fail_sync(struct disk_inode *file, uint64_t seed)
{
    bool loses_all = disk_memory_draw(&seed) % 2 == 0;
    for (size_t at = 0; at < file->slot_count; at++) {
        struct disk_slot *slot = &file->slots[at];
        if (slot->is_dirty && slot->cached != NULL && (loses_all || disk_memory_draw(&seed) % 2 == 0))
            make_clean(slot);
    }
}

void disk_memory_data_drop_cache(struct disk_memory *m, struct disk_inode *file)
{
    for (size_t at = 0; at < file->slot_count; at++)
        if (!file->slots[at].is_dirty)
            disk_memory_data_cache(m, file, &file->slots[at], file->slots[at].durable);
}
