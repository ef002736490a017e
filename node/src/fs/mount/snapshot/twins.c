#include "fs/mount/snapshot/twins.h"

#include "fs/mount/snapshot/versions.h"

#include <sodium.h>

#define SMALL_MAX                                                                                            \
    (32 << 10)   /* The open of such a file fills its pages (pages.c), which costs less than the lookups. */
#define RACE_S 1 /* for which lookups in other trees may overtake an open */

bool mount_twins_accepts(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->size > SMALL_MAX;
}

void mount_twins_make(const struct node_mount *mount, uint64_t number, struct mount_found *found)
{
    const uint64_t words[] = {
        number, found->mode, found->uid, found->gid, found->links, found->xattrs, (uint64_t)found->mtime_ns};
    crypto_shorthash((uint8_t *)&found->number, (const uint8_t *)words, sizeof words,
                     mount->origin.volume.bytes);
    found->object = found->number | 1;
    found->object_id = (struct replica_id){{0}};
}

/* The first call fixes the handle's trees. Without memory for them, the next call tries again. */
void mount_twins_note_use(struct node_mount *mount, struct mount_handle *handle)
{
    struct replica_id tree;
    if (!mount_found_is_twin(&handle->inode->found)) {
        if (mount->versions.kept.size > 0 && mount_versions_find_tree(mount, handle->inode, &tree))
            mount_versions_note_use(mount, &tree);
        return;
    }
    if (handle->trees.size == 0 || handle->trees.failed) {
        replica_buffer_clear(&handle->trees);
        for (const struct mount_name *name = handle->inode->names; name != NULL; name = name->next_of_inode)
            if (name->looked_up_s + RACE_S >= handle->looked_up_s &&
                mount_versions_find_tree(mount, name->parent, &tree))
                (void)replica_buffer_append(&handle->trees, &tree, sizeof tree);
    }
    for (size_t at = 0; at < handle->trees.size; at += sizeof tree)
        mount_versions_note_use(mount, (const void *)(handle->trees.data + at));
}
