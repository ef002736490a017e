#include "fs/mount/shared/shared_pages.h"

#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SWITCHES_MAX 64 /* of one file; further ones are joined with the last */

/* Times are values of mount->shared.pages_clock. */
struct mount_switch {
    struct replica_link link; /* among mount->shared.switches, oldest first */
    uint64_t inode;
    uint64_t made, dropped;        /* UINT64_MAX: the old pages may still exist. */
    struct mount_shared_diff diff; /* It has no files if the last node made the switch. */
};

static void forget_switch(struct node_mount *mount, struct mount_switch *gone)
{
    replica_list_remove(&mount->shared.switches, &gone->link);
    mount_shared_diff_close(&gone->diff);
    free(gone);
}

static void save_switched(struct node_mount *mount, struct mount_inode *inode, bool has_switched)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->has_switched = has_switched;
    mount_inodes_saved_update(&mount->inodes, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. Older kernels write back copies of pages, for which a drop does not wait. */
static void forget_dropped(struct node_mount *mount, struct mount_inode *inode)
{
    bool remains = false;
    REPLICA_LIST_EACH (struct mount_switch, old, &mount->shared.switches, link)
        if (old->inode == inode->number && old->dropped != UINT64_MAX && inode->writebacks == 0)
            forget_switch(mount, old);
        else
            remains |= old->inode == inode->number;
    if (inode->has_switched && !remains)
        save_switched(mount, inode, false);
}

/* Switches */

struct mount_switch *mount_shared_pages_begin_switch(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_switch *next = malloc(sizeof *next);
    assert(mounts_is_on_loop(mount));
    if (next == NULL)
        return NULL;
    pthread_mutex_lock(&mount->shared.pages_lock);
    save_switched(mount, inode, true);
    mount_state_commit(mount);
    return next;
}

static void add_switch(struct node_mount *mount, struct mount_switch *next)
{
    struct mount_switch *last = NULL;
    size_t n = 0;
    REPLICA_LIST_EACH (struct mount_switch, other, &mount->shared.switches, link)
        if (other->inode == next->inode && ++n == SWITCHES_MAX)
            last = other;
    if (last != NULL)
        next->diff.before = last->diff.before;
    node_files_keep(next->diff.before);
    node_files_keep(next->diff.after);
    if (last != NULL)
        forget_switch(mount, last);
    replica_list_append(&mount->shared.switches, &next->link);
}

void mount_shared_pages_end_switch(struct node_mount *mount, struct mount_inode *inode,
                                   struct mount_switch *next, const struct mount_shared_diff *diff)
{
    if (diff != NULL) {
        *next = (struct mount_switch){.inode = inode->number,
                                      .made = ++mount->shared.pages_clock,
                                      .dropped = UINT64_MAX,
                                      .diff = *diff};
        add_switch(mount, next);
    } else {
        free(next);
        forget_dropped(mount, inode);
    }
    pthread_mutex_unlock(&mount->shared.pages_lock);
}

int mount_shared_pages_switch(struct node_mount *mount, struct mount_inode *inode, struct node_file *file,
                              const struct replica_entry *entry)
{
    struct mount_shared_diff diff = {0};
    int rv = node_files_clone(file, &diff.before);
    if (rv == 0)
        rv = node_files_open(node_get_files(mount->node), &mount->origin, entry, &diff.after);
    if (rv == 0) {
        struct mount_switch *next = mount_shared_pages_begin_switch(mount, inode);
        rv = next == NULL ? REPLICA_E_NOMEM : node_file_switch(file, entry);
        if (next != NULL)
            mount_shared_pages_end_switch(mount, inode, next, rv == 0 ? &diff : NULL);
    }
    mount_shared_diff_close(&diff);
    return rv;
}

int mount_shared_pages_inherit(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_switch *next = mount_shared_pages_begin_switch(mount, inode);
    if (next == NULL)
        return REPLICA_E_NOMEM;
    *next = (struct mount_switch){.inode = inode->number, .dropped = UINT64_MAX};
    replica_list_prepend(&mount->shared.switches, &next->link);
    pthread_mutex_unlock(&mount->shared.pages_lock);
    return 0;
}

/* Drops */

uint64_t mount_shared_pages_begin_drop(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->shared.pages_lock);
    const uint64_t now = ++mount->shared.pages_clock;
    pthread_mutex_unlock(&mount->shared.pages_lock);
    return now;
}

void mount_shared_pages_end_drop(struct node_mount *mount, struct mount_inode *inode, uint64_t began)
{
    if (atomic_load(&mount->is_closed)) /* The kernel may not have been told. */
        return;
    pthread_mutex_lock(&mount->shared.pages_lock);
    REPLICA_LIST_EACH (struct mount_switch, old, &mount->shared.switches, link)
        if (old->inode == inode->number && old->made < began && old->dropped == UINT64_MAX)
            old->dropped = ++mount->shared.pages_clock;
    forget_dropped(mount, inode);
    pthread_mutex_unlock(&mount->shared.pages_lock);
}

/* Writebacks */

/* Lock held. bytes->data gets a copy of the pages, unless no switch concerns them. */
static int apply_switches(struct mount_change *change, struct mount_shared_bytes *bytes)
{
    REPLICA_LIST_EACH (struct mount_switch, old, &change->mount->shared.switches, link) {
        if (old->inode != change->inode->number || old->dropped < change->began)
            continue;
        if (old->diff.before == NULL)
            return REPLICA_E_IO;
        if (bytes->data == NULL && (bytes->data = malloc(bytes->n + 1)) != NULL)
            memcpy(bytes->data, change->data, bytes->n);
        const int rv = bytes->data == NULL ? REPLICA_E_NOMEM
                                           : mount_shared_diff_apply(&old->diff, bytes, &change->missing);
        if (rv == REPLICA_E_AGAIN)
            node_files_keep(change->missing.file);
        if (rv != 0)
            return rv;
    }
    return 0;
}

static int write_pages(struct mount_change *change)
{
    struct mount_shared_bytes bytes = {.n = (size_t)change->n, .offset = change->offset, .is_mapped = true};
    assert(change->missing.file == NULL);
    pthread_mutex_lock(&change->mount->shared.pages_lock);
    int rv = apply_switches(change, &bytes);
    if (rv == 0)
        rv = node_file_write(change->file, bytes.data != NULL ? bytes.data : change->data, bytes.n,
                             bytes.offset);
    pthread_mutex_unlock(&change->mount->shared.pages_lock);
    if (rv == 0 && bytes.overlaps)
        mount_shared_files_note_overlap(change->mount, change->inode);
    free(bytes.data);
    return rv;
}

void mount_shared_pages_begin_writeback(struct mount_change *change)
{
    change->act = write_pages;
    pthread_mutex_lock(&change->mount->shared.pages_lock);
    change->began = ++change->mount->shared.pages_clock;
    change->inode->writebacks++;
    pthread_mutex_unlock(&change->mount->shared.pages_lock);
}

void mount_shared_pages_end_writeback(const struct mount_change *change)
{
    pthread_mutex_lock(&change->mount->shared.pages_lock);
    assert(change->inode->writebacks > 0);
    change->inode->writebacks--;
    forget_dropped(change->mount, change->inode);
    pthread_mutex_unlock(&change->mount->shared.pages_lock);
}

void mount_shared_pages_close(struct node_mount *mount)
{
    REPLICA_LIST_EACH (struct mount_switch, old, &mount->shared.switches, link)
        forget_switch(mount, old);
    pthread_mutex_destroy(&mount->shared.pages_lock);
}
