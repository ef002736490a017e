/* What programs do with names: they remove them, give a file one more, or another; and what others did. */
#include "fs/mount/inodes/inodes_internal.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define MTIME_STEP_NS 1000 /* A time in a double, as in Python, does not resolve much less. */

bool mount_inodes_names_next(struct mount_inodes *inodes, struct mount_inode *inode, size_t tried)
{
    struct mount_name *first, **end;
    size_t n = 0;
    pthread_mutex_lock(&inodes->lock);
    first = inode->names;
    for (end = &inode->names; *end != NULL; end = &(*end)->next_of_inode)
        n++;
    if (n > 1) {
        *end = first;
        inode->names = first->next_of_inode;
        first->next_of_inode = NULL;
    }
    pthread_mutex_unlock(&inodes->lock);
    return tried < n;
}

bool mount_inodes_names_denotes(struct mount_inodes *inodes, const struct mount_inode *parent,
                                const char *text, const struct mount_found *found)
{
    const struct mount_name *name;
    bool denotes;
    pthread_mutex_lock(&inodes->lock);
    name = inodes_tables_find_name(inodes, parent, text, strlen(text));
    denotes = name != NULL && inodes_bind_is_same(name->inode, found);
    pthread_mutex_unlock(&inodes->lock);
    return denotes;
}

/* Lock held. A stale inode stays stale: the name that goes was no longer its own. */
static void lose_name(struct mount_inodes *inodes, struct mount_inode *inode, bool was_last)
{
    mount_inodes_ctime_touch(inodes, inode);
    if (was_last && inode->standing == MOUNT_LINKED)
        inode->standing = MOUNT_UNLINKED;
    mount_inodes_saved_update(inodes, inode);
}

void mount_inodes_names_remove(struct mount_inodes *inodes, struct mount_inode *parent, const char *text,
                               bool was_last)
{
    struct mount_name *name;
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(parent));
    name = inodes_tables_find_name(inodes, parent, text, strlen(text));
    parent->changed = inodes->newest;
    if (name != NULL) {
        lose_name(inodes, name->inode, was_last);
        inodes_drop_name(inodes, name);
    }
    pthread_mutex_unlock(&inodes->lock);
}

static void drop_names(struct mount_inodes *inodes, struct mount_inode *inode)
{
    while (inode->names != NULL) {
        inode->names->parent->changed = inodes->newest;
        inodes_cached_drop(inodes, inode->names);
    }
}

void mount_inodes_names_unlink(struct mount_inodes *inodes, struct mount_inode *inode)
{
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(inode));
    lose_name(inodes, inode, true);
    drop_names(inodes, inode);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_names_drop(struct mount_inodes *inodes, struct mount_inode *inode)
{
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(inode));
    while (inode->names != NULL)
        inodes_drop_name(inodes, inode->names);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_names_lift(struct mount_inodes *inodes, struct mount_inode *inode)
{
    pthread_mutex_lock(&inodes->lock);
    drop_names(inodes, inode);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_names_make_stale(struct mount_inodes *inodes, struct mount_inode *inode,
                                   bool unless_written)
{
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(inode));
    if (inode != &inodes->root && !inode->is_anchor && inode->standing == MOUNT_LINKED &&
        !(unless_written && inode->writers > 0)) {
        inode->standing = MOUNT_STALE;
        mount_inodes_saved_update(inodes, inode);
        if (inode->found.kind == REPLICA_KIND_DIRECTORY)
            drop_names(inodes, inode);
    }
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_names_link(struct mount_inodes *inodes, struct mount_inode *inode,
                             struct mount_inode *parent, const char *text)
{
    struct mount_name *name;
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(parent) && inodes_is_held(inode));
    name = inodes_tables_find_name(inodes, parent, text, strlen(text));
    parent->changed = inodes->newest;
    if (name != NULL)
        inodes_drop_name(inodes, name);
    (void)inodes_add_name(inodes, parent, text, strlen(text), inode);
    mount_inodes_ctime_touch(inodes, inode);
    mount_inodes_saved_update(inodes, inode);
    pthread_mutex_unlock(&inodes->lock);
}

static int rebind(struct mount_inodes *inodes, struct mount_inode *parent, const char *text,
                  struct mount_inode *inode)
{
    return inode == NULL ? 0 : inodes_add_name(inodes, parent, text, strlen(text), inode);
}

int mount_inodes_names_move(struct mount_inodes *inodes, struct mount_inode *from, const char *text,
                            struct mount_inode *to, const char *new_text, enum mount_target target)
{
    struct mount_name *name, *other;
    struct mount_inode *inode, *replaced;
    int rv;
    pthread_mutex_lock(&inodes->lock);
    assert(inodes_is_held(from) && inodes_is_held(to));
    name = inodes_tables_find_name(inodes, from, text, strlen(text));
    other = inodes_tables_find_name(inodes, to, new_text, strlen(new_text));
    inode = name == NULL ? NULL : name->inode;
    replaced = other == NULL ? NULL : other->inode;
    from->changed = to->changed = inodes->newest;
    if (name != NULL && name == other) { /* onto itself */
        pthread_mutex_unlock(&inodes->lock);
        return 0;
    }
    if (target == MOUNT_TARGET_EXCHANGED || (inode != NULL && inode->found.kind == REPLICA_KIND_DIRECTORY))
        inodes->moved_directories++;
    if (inode != NULL) {
        inode->users++; /* kept while they have no name */
        mount_inodes_ctime_touch(inodes, inode);
        mount_inodes_saved_update(inodes, inode);
    }
    if (replaced != NULL) {
        replaced->users++;
        lose_name(inodes, replaced, target == MOUNT_TARGET_UNLINKED);
    }
    if (name != NULL)
        inodes_drop_name(inodes, name);
    if (other != NULL)
        inodes_drop_name(inodes, other);
    rv = rebind(inodes, to, new_text, inode);
    if (rv == 0 && target == MOUNT_TARGET_EXCHANGED)
        rv = rebind(inodes, from, text, replaced);
    if (inode != NULL) {
        inode->users--;
        inodes_free_if_unused(inodes, inode);
    }
    if (replaced != NULL) {
        replaced->users--;
        inodes_free_if_unused(inodes, replaced);
    }
    pthread_mutex_unlock(&inodes->lock);
    return rv;
}

/* NULL: the kernel does not know it. */
static struct mount_inode *find_inode(struct mount_inodes *inodes, struct replica_path path)
{
    struct mount_inode *inode = &inodes->root;
    for (struct replica_path text; inode != NULL && replica_path_shift(&path, &text);) {
        const struct mount_name *name = inodes_tables_find_name(inodes, inode, text.text, text.size);
        inode = name == NULL ? NULL : name->inode;
    }
    return inode;
}

struct mount_inode *mount_inodes_find(struct mount_inodes *inodes, struct replica_path path)
{
    struct mount_inode *inode;
    pthread_mutex_lock(&inodes->lock);
    inode = find_inode(inodes, path);
    if (inode != NULL)
        inode->users++;
    pthread_mutex_unlock(&inodes->lock);
    return inode;
}

void mount_inodes_names_reloading(struct mount_inodes *inodes, bool is_moving)
{
    pthread_mutex_lock(&inodes->lock);
    inodes->move = is_moving ? inodes->newest : 0;
    pthread_mutex_unlock(&inodes->lock);
}

int64_t mount_inodes_names_mtime(const struct mount_inode *inode)
{
    if (inode->reloaded_ns != 0 && inode->found.mtime_ns == inode->reloaded_from_ns)
        return inode->reloaded_ns;
    return inode->found.mtime_ns;
}

/* A name can arrive without changing the view's mtime: it was made before the directory's latest change and committed after it, or
 * its writer has restored the mtime. Programs such as Python cache listings by the mtime, so it then advances by a step. */
static void advance_mtime(const struct mount_inodes *inodes, struct mount_inode *directory)
{
    const int64_t shown_ns = mount_inodes_names_mtime(directory);

    directory->reloaded_from_ns = directory->found.mtime_ns;
    if (inodes->move != 0 && directory->mtime_move == inodes->move)
        directory->reloaded_ns = 0; /* A thread has already found the mtime that this reload has brought. */
    else if (shown_ns < INT64_MAX - MTIME_STEP_NS)
        directory->reloaded_ns = shown_ns + MTIME_STEP_NS;
}

static void reload(struct mount_inodes *inodes, struct mount_inode *directory, bool needs_new_mtime,
                   int64_t now_ns)
{
    if (directory->found.kind != REPLICA_KIND_DIRECTORY)
        return;

    mount_inodes_cached_suspend(directory);
    directory->ctime_ns = now_ns;
    if (needs_new_mtime)
        advance_mtime(inodes, directory);
    mount_inodes_saved_update(inodes, directory);
}

void mount_inodes_names_reloaded(struct mount_inodes *inodes, const struct replica_path *path,
                                 bool needs_new_mtime)
{
    const int64_t now_ns = mount_inodes_now_ns();
    struct mount_inode *directory = &inodes->root;
    struct replica_path parent, name;
    pthread_mutex_lock(&inodes->lock);
    if (path != NULL) {
        replica_path_split(*path, &parent, &name);
        directory = find_inode(inodes, parent);
    }
    for (size_t i = 0; path == NULL && i < inodes->buckets; i++)
        for (struct mount_inode *inode = inodes->numbers[i]; inode != NULL; inode = inode->next)
            reload(inodes, inode, needs_new_mtime, now_ns);
    if (directory != NULL) {
        reload(inodes, directory, needs_new_mtime, now_ns);
        mount_inodes_ctime_retain(inodes, directory);
    }
    pthread_mutex_unlock(&inodes->lock);
}
