/* What happens to the memory disk from outside: a loss of power, silent damage, and a copy. */
#include "disk/disk_memory.h"

#include "replica/error.h"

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

/* The disk must have an allocated block. */
static struct pick pick_block(const struct disk_memory *m, uint64_t *random)
{
    uint64_t rank = disk_memory_draw(random) % (m->stats.allocated_bytes / BLOCK);
    const struct disk_inode *file = m->inodes;
    for (;; file = file->next) {
        uint64_t blocks = file->links > 0 || file->handles > 0 ? file->blocks : 0;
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
    if (m->stats.allocated_bytes == 0)
        return false;
    struct pick pick = pick_block(m, &seed);
    size_t bytes = pick.slot->cached->used < pick.bytes ? pick.slot->cached->used : pick.bytes;
    size_t within = disk_memory_draw(&seed) % bytes;
    flip(pick.slot, within, (unsigned)disk_memory_draw(&seed));
    return true;
}

bool replica_disk_memory_misdirect(struct replica_disk *disk, uint64_t seed)
{
    const struct disk_memory *m = disk_memory_of(disk);
    if (m->stats.allocated_bytes / BLOCK < 2)
        return false;
    struct pick from = pick_block(m, &seed), to = from;
    while (to.slot == from.slot)
        to = pick_block(m, &seed);
    memcpy(disk_memory_data_own(&to.slot->cached)->bytes, from.slot->cached->bytes, to.bytes);
    to.slot->cached->used = (uint32_t)to.bytes;
    keep_damage(to.slot);
    return true;
}

static void *duplicate(const void *items, size_t count, size_t size)
{
    return count > 0 ? memcpy(disk_memory_allocate(NULL, count, size), items, count * size) : NULL;
}

static struct disk_inode *copy_inode(struct disk_memory *m, struct disk_inode *inode)
{
    if (inode == NULL || inode->copy != NULL)
        return inode != NULL ? inode->copy : NULL;
    struct disk_inode *copy = disk_memory_inode_new(m, inode->is_directory), *next = copy->next;
    *copy = *inode;
    copy->next = next;
    copy->link = &m->inodes;
    copy->handles = 0;
    inode->copy = copy;
    if (copy->links > 0 && !copy->is_directory) {
        m->stats.files++;
        m->stats.allocated_bytes += copy->blocks * BLOCK;
    }
    copy->slots = duplicate(inode->slots, inode->slot_count, sizeof *inode->slots);
    copy->slot_capacity = copy->slot_count;
    for (size_t i = 0; i < copy->slot_count; i++) {
        disk_memory_data_retain(copy->slots[i].cached);
        disk_memory_data_retain(copy->slots[i].durable);
        disk_memory_data_retain(copy->slots[i].previous);
    }
    copy->names = duplicate(inode->names, inode->name_count, sizeof *inode->names);
    copy->name_capacity = copy->name_count;
    for (size_t i = 0; i < copy->name_count; i++) {
        struct disk_name *name = &copy->names[i];
        name->text = duplicate(name->text, strlen(name->text) + 1, 1);
        name->cached = copy_inode(m, name->cached);
        name->durable = copy_inode(m, name->durable);
    }
    return copy;
}

int replica_disk_memory_copy(const struct replica_disk *disk, struct replica_disk **ret_copy)
{
    const struct disk_memory *original = disk_memory_of(disk);
    int rv = replica_disk_memory_new(ret_copy);
    if (rv != 0)
        return rv;
    struct disk_memory *m = disk_memory_of(*ret_copy);
    disk_memory_inode_free(m->root);
    m->root = copy_inode(m, original->root);
    m->clock = original->clock;
    m->limit_bytes = original->limit_bytes;
    m->can_punch = original->can_punch;
    for (struct disk_inode *inode = original->inodes; inode != NULL; inode = inode->next)
        inode->copy = NULL;
    return 0;
}
