/* Silent damage on the memory disk: flipped bits and misdirected writes. */
#include "io/disk/disk_memory.h"

#include "replica/error.h"

#include <string.h>

/* The cached block was changed in place. A clean block is the durable one too. */
static void keep_damage(struct disk_slot *slot)
{
    if (!slot->is_dirty)
        disk_memory_data_assign(&slot->durable, slot->cached);
}

static void flip(struct disk_slot *slot, size_t within, unsigned bit)
{
    disk_memory_data_own(&slot->cached)->bytes[within] ^= (uint8_t)(1U << (bit % 8));
    keep_damage(slot);
}

int replica_disk_memory_flip(struct replica_disk *disk, const char *path, uint64_t offset, unsigned bit)
{
    struct disk_inode *file = disk_memory_inode_lookup(disk_memory_of(disk), path);
    if (file == NULL || offset >= file->size)
        return REPLICA_E_NOTFOUND;
    size_t at = disk_memory_data_find(file, offset / BLOCK);
    if (at == file->slot_count || file->slots[at].index != offset / BLOCK || file->slots[at].cached == NULL)
        return REPLICA_E_NOTFOUND;
    flip(&file->slots[at], offset % BLOCK, bit);
    return 0;
}

/* An allocated block of a file, and how many of its bytes lie within the file. */
struct pick {
    struct disk_slot *slot;
    size_t bytes;
};

static uint64_t exposed_blocks(const struct disk_memory *m, const struct disk_inode *file)
{
    const struct disk_inode *drafts = disk_memory_inode_lookup(m, "draft");
    for (size_t i = 0; drafts != NULL && i < drafts->name_count; i++)
        if (drafts->names[i].cached == file || drafts->names[i].durable == file)
            return 0;
    return file->links > 0 || file->handles > 0 ? file->blocks : 0;
}

static uint64_t count_exposed(const struct disk_memory *m)
{
    uint64_t blocks = 0;
    REPLICA_LIST_EACH (const struct disk_inode, file, &m->inodes, link)
        blocks += exposed_blocks(m, file);
    return blocks;
}

/* exposed: from count_exposed, and not 0. */
static struct pick pick_block(const struct disk_memory *m, uint64_t exposed, uint64_t *random)
{
    uint64_t rank = disk_memory_draw(random) % exposed;
    const struct disk_inode *file = REPLICA_ITEM(m->inodes.first, struct disk_inode, link);
    for (;; file = REPLICA_ITEM(file->link.next, struct disk_inode, link)) {
        uint64_t blocks = exposed_blocks(m, file);
        if (rank < blocks)
            break;
        rank -= blocks;
    }
    struct disk_slot *slot = file->slots;
    while (slot->cached == NULL || rank-- > 0)
        slot++;
    uint64_t rest = file->size - slot->index * BLOCK;
    return (struct pick){slot, rest < BLOCK ? (size_t)rest : BLOCK};
}

bool replica_disk_memory_flip_any(struct replica_disk *disk, uint64_t seed)
{
    const struct disk_memory *m = disk_memory_of(disk);
    const uint64_t exposed = count_exposed(m);
    if (exposed == 0)
        return false;
    struct pick pick = pick_block(m, exposed, &seed);
    size_t bytes = pick.slot->cached->used < pick.bytes ? pick.slot->cached->used : pick.bytes;
    size_t within = disk_memory_draw(&seed) % bytes;
    flip(pick.slot, within, (unsigned)disk_memory_draw(&seed));
    return true;
}

bool replica_disk_memory_misdirect(struct replica_disk *disk, uint64_t seed)
{
    const struct disk_memory *m = disk_memory_of(disk);
    const uint64_t exposed = count_exposed(m);
    if (exposed < 2)
        return false;
    struct pick from = pick_block(m, exposed, &seed), to = from;
    while (to.slot == from.slot)
        to = pick_block(m, exposed, &seed);
    memcpy(disk_memory_data_own(&to.slot->cached)->bytes, from.slot->cached->bytes, to.bytes);
    to.slot->cached->used = (uint32_t)to.bytes;
    keep_damage(to.slot);
    return true;
}
