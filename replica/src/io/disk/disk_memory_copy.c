/* A copy of the memory disk, which shares its blocks. */
#include "io/disk/disk_memory.h"

#include <string.h>

static void *duplicate(const void *items, size_t count, size_t size)
{
    return count > 0 ? memcpy(disk_memory_allocate(NULL, count, size), items, count * size) : NULL;
}

static struct disk_inode *copy_inode(struct disk_memory *m, struct disk_inode *inode)
{
    if (inode == NULL || inode->copy != NULL)
        return inode != NULL ? inode->copy : NULL;
    struct disk_inode *copy = disk_memory_inode_new(m, inode->is_directory);
    const struct replica_link link = copy->link;
    *copy = *inode;
    copy->link = link;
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
    disk_memory_inode_free(m, m->root);
    m->root = copy_inode(m, original->root);
    m->clock = original->clock;
    m->limit_bytes = original->limit_bytes;
    m->can_punch = original->can_punch;
    REPLICA_LIST_EACH (struct disk_inode, inode, &original->inodes, link)
        inode->copy = NULL;
    return 0;
}
