/* What was looked up becomes an inode, or is one that the kernel knows already. */
#include "fs/mount/inodes/inodes_internal.h"

#include "platform/process/loop.h"
#include "replica/error.h"

#include <assert.h>

bool mount_inodes_bind_has_bytes(const struct mount_inode *inode, uint64_t bytes)
{
    return inode->found.bytes == bytes || inode->bytes_before == bytes;
}

/* Only shared mounts have identities. A file gets its first one from the number that it had without. The commit of a file may
 * merge it with another node's file of the same name, whose identity it then takes. */
static bool is_same_file(const struct mount_inode *inode, const struct mount_found *found)
{
    if (inode->may_merge)
        return true;
    if (found->identity != 0 && inode->found.identity != 0)
        return found->identity == inode->found.identity;
    return mount_inodes_bind_has_bytes(inode, found->bytes) ||
           (found->identity != 0 &&
            (found->identity == inode->found.number || found->identity == inode->number));
}

/* The root and anchors stand for their paths. */
static bool is_same_directory(const struct mount_inode *inode, const struct mount_found *found)
{
    return inode->found.identity == 0 || found->identity == 0 || inode->found.identity == found->identity ||
           inode->number == MOUNT_ROOT || inode->is_anchor;
}

bool inodes_bind_is_same(const struct mount_inode *inode, const struct mount_found *found)
{
    return inode->standing == MOUNT_LINKED && inode->found.kind == found->kind &&
           (inode->found.object == 0 || inode->found.object == found->object) &&
           (found->kind == REPLICA_KIND_DIRECTORY ? is_same_directory(inode, found)
                                                  : is_same_file(inode, found));
}

/* Another node has written to the file, and the inode stays. */
static void outdate(struct mount_inode *inode)
{
    inode->bytes_before = 0;
    inode->pages = PAGES_OLD;
    inode->is_behind = inode->file != NULL;
}

static void refresh(struct mount_inodes *inodes, struct mount_inode *inode, const struct mount_found *shown)
{
    const struct mount_found *before = &inode->found;
    struct mount_found found = *shown;
    assert(found.seen >= before->seen); /* what is known from a later picture stays */

    /* A picture from before a commit still names the draft, and may lack the draft's last writes. */
    if (before->bytes != 0 && inode->bytes_before == found.bytes) {
        found.bytes = before->bytes;
        found.draft = before->draft;
        found.size = before->size;
        found.mtime_ns = before->mtime_ns;
    }

    inodes_tables_remove_draft(inodes, inode);
    inodes_tables_remove_object(inodes, inode);
    if (inodes->records_outdated || found.apply_seq != 0) /* Any other change came through the kernel. */
        inodes_cached_compare(inode, &found);
    inodes_ctime_refresh(inodes, inode, &found);
    if (found.kind == REPLICA_KIND_FILE && !mount_inodes_bind_has_bytes(inode, found.bytes))
        outdate(inode);
    inode->found = found;
    inodes_tables_add_draft(inodes, inode);
    inodes_tables_add_object(inodes, inode);
    mount_inodes_saved_update(inodes, inode);
}

int mount_inodes_bind_anew(struct mount_inodes *inodes, struct mount_inode *inode,
                           const struct mount_found *found)
{
    int rv = 0;
    pthread_mutex_lock(&inodes->lock);
    if (found->seen < inode->found.seen || found->seen < inodes->followed)
        rv = REPLICA_E_AGAIN;
    else if (!inodes_bind_is_same(inode, found))
        rv = REPLICA_E_STALE;
    else
        refresh(inodes, inode, found);
    pthread_mutex_unlock(&inodes->lock);
    return rv;
}

void mount_inodes_published(struct mount_inodes *inodes, uint64_t picture)
{
    pthread_mutex_lock(&inodes->lock);
    assert(picture > inodes->newest);
    inodes->newest = picture;
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_bind_draft(struct mount_inodes *inodes, struct mount_inode *inode, uint64_t bytes)
{
    pthread_mutex_lock(&inodes->lock);
    inodes_tables_remove_draft(inodes, inode);
    inode->bytes_before = 0;
    inode->found.bytes = bytes;
    inode->found.draft = inode->is_mtime_moving = true;
    inode->may_merge = inode->unpublished != NULL;
    inode->found.seen = inodes->newest;
    inodes_tables_add_draft(inodes, inode);
    mount_inodes_saved_update(inodes, inode);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_settled(struct mount_inodes *inodes, uint64_t before, uint64_t bytes, uint64_t size,
                          const int64_t *mtime_ns)
{
    struct mount_inode *inode, *next;
    pthread_mutex_lock(&inodes->lock);
    for (inode = *inodes_tables_draft_bucket(inodes, before); inode != NULL; inode = next) {
        next = inode->next_draft;
        if (inode->found.bytes != before)
            continue;
        inodes_tables_remove_draft(inodes, inode);
        inode->bytes_before = before;
        inode->found.bytes = bytes;
        inode->found.draft = inode->is_mtime_moving = false;
        inode->found.size = size;
        if (mtime_ns != NULL)
            inode->found.mtime_ns = *mtime_ns;
        mount_inodes_saved_update(inodes, inode);
    }
    pthread_mutex_unlock(&inodes->lock);
}

/* The inode of a linked file: what is written under one name is seen under all of them, so there is one only. Its
 * number may be that of an earlier version, or of the time when it had one name. */
static struct mount_inode *find_object(struct mount_inodes *inodes, const struct mount_found *found)
{
    struct mount_inode *inode =
        found->object == 0 ? NULL : *inodes_tables_object_bucket(inodes, found->object);
    while (inode != NULL && (inode->found.object != found->object || !inodes_bind_is_same(inode, found)))
        inode = inode->next_object;
    return inode;
}

/* The inode of a linked file, or one that has that number and stands for the same: its name was away for a while. A
 * file that was renamed through the mount keeps its number, and what comes to its old name takes the next. So does a
 * directory that is made where one was removed: while somebody stands in the old one, the kernel refuses all in it. */
static struct mount_inode *find_same(struct mount_inodes *inodes, const struct mount_found *found,
                                     uint64_t *ret_number)
{
    struct mount_inode *inode = find_object(inodes, found);
    uint64_t number = found->number;
    if (inode != NULL)
        return inode;
    while (number <= MOUNT_ROOT || (inode = inodes_tables_find_number(inodes, number)) != NULL) {
        if (number > MOUNT_ROOT && inodes_bind_is_same(inode, found) && inode->names == NULL &&
            !inode->is_followed)
            return inode;
        number++;
    }
    *ret_number = number;
    return NULL;
}

static struct mount_inode *make(struct mount_inodes *inodes, const struct mount_found *found, uint64_t number)
{
    struct mount_inode *inode = inodes_memory_take(&inodes->memory, sizeof *inode);
    if (inode == NULL)
        return NULL;
    *inode = (struct mount_inode){.number = number,
                                  .found = *found,
                                  .saved_parity = inodes->saved_parity,
                                  .lock_key = ++inodes->lock_keys,
                                  .is_mtime_moving = found->draft,
                                  .mtime_move = found->seen > inodes->move ? inodes->move : 0,
                                  .ctime_ns = inodes_ctime_first(inodes, found)};
    inodes_tables_place(inodes, inode);
    inodes_tables_add_draft(inodes, inode);
    inodes_tables_add_object(inodes, inode);
    inodes->n++;
    mount_inodes_saved_update(inodes, inode);
    return inode;
}

/* The inode of a name that is asked for again, if it stays. Elsewhere the file got a second name, under which it has
 * been looked up first: then it is that inode under both, unless somebody writes to the one of this name. In a shared
 * mount both inodes would outlast all further writes, so they become one when the file is idle. */
static bool stays(struct mount_inodes *inodes, const struct mount_inode *inode,
                  const struct mount_found *found)
{
    if (found->identity != 0 && inode->opens == 0 && inode->unpublished == NULL) {
        const struct mount_inode *first = find_object(inodes, found);
        if (first != NULL)
            return first == inode;
    }
    return inodes_bind_is_same(inode, found) &&
           (inode->found.object == found->object || inode->writers > 0 || find_object(inodes, found) == NULL);
}

static void put_first(struct mount_name *name)
{
    struct mount_name **at = &name->inode->names;
    while (*at != name)
        at = &(*at)->next_of_inode;
    *at = name->next_of_inode;
    name->next_of_inode = name->inode->names;
    name->inode->names = name;
}

static int bind(struct mount_inodes *inodes, struct mount_inode *parent, const char *text, size_t n,
                const struct mount_found *found, struct mount_inode **ret_inode)
{
    struct mount_name *name = inodes_tables_find_name(inodes, parent, text, n);
    struct mount_inode *old = name == NULL ? NULL : name->inode, *inode;
    uint64_t number = 0;
    int rv;
    if (found->seen < parent->changed || found->seen < inodes->followed)
        return REPLICA_E_AGAIN;
    if (name != NULL && (found->seen < name->inode->found.seen ||
                         (old->is_anchor && found->kind != REPLICA_KIND_DIRECTORY))) {
        *ret_inode = name->inode;
        return 0;
    }
    if (name != NULL && stays(inodes, name->inode, found)) {
        put_first(name);
        *ret_inode = name->inode;
        return 0;
    }
    parent->users++; /* its last name may be the one that goes */
    if (old != NULL) {
        old->users++; /* Its lineage may be all that holds it. */
        inodes_cached_drop(inodes, name);
    }
    inode = find_same(inodes, found, &number);
    if (inode == NULL)
        inode = make(inodes, found, number);
    rv = inode == NULL ? REPLICA_E_NOMEM : inodes_add_name(inodes, parent, text, n, inode);
    parent->users--;
    if (rv == 0)
        inodes_ctime_find_link(inodes, inode, found);
    if (rv == 0 && old != NULL)
        inodes_lineage_replace(inodes, old, inode);
    else if (rv == 0)
        inodes_lineage_follow_link(inodes, inode);
    if (old != NULL && --old->users == 0 && old != inode)
        inodes_free_if_unused(inodes, old);
    if (rv != 0 && inode != NULL)
        inodes_free_if_unused(inodes, inode);
    *ret_inode = inode;
    return rv;
}

/* A twin may outlive any number of trees, so it gives up its names in those that have expired. */
static void note_twin_lookup(struct mount_inodes *inodes, struct mount_name *used)
{
    used->looked_up_s = (uint32_t)(node_now_ms() / 1000);
    for (struct mount_name *name = used->inode->names, *next; name != NULL; name = next) {
        const struct mount_inode *top = name->parent;
        next = name->next_of_inode;
        while (top->names != NULL)
            top = top->names->parent;
        if (name != used && top != &inodes->root)
            inodes_drop_name(inodes, name);
    }
}

int mount_inodes_bind(struct mount_inodes *inodes, struct mount_inode *parent, const char *name,
                      size_t name_n, const struct mount_found *found, struct mount_inode **ret_inode)
{
    struct mount_inode *inode = NULL;
    int rv;
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(parent));
    inodes_tables_grow(inodes);
    rv = bind(inodes, parent, name, name_n, found, &inode);
    if (rv == 0) {
        if (found->seen >= inode->found.seen && found->kind == inode->found.kind)
            refresh(inodes, inode, found);
        if (mount_found_is_twin(found))
            note_twin_lookup(inodes, inodes_tables_find_name(inodes, parent, name, name_n));
        inode->lookups++;
        mount_inodes_saved_counts(inodes, inode);
        *ret_inode = inode;
    }
    pthread_mutex_unlock(&inodes->lock);
    return rv;
}
