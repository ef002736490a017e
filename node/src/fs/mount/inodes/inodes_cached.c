/* The table as a record of what the kernel may have cached. Every name that the kernel caches is in the table, so a change
 * to the view concerns the kernel only where it touches a known name (cache.h). */
#include "fs/mount/inodes/inodes_internal.h"

#include "replica/array.h"
#include "replica/error.h"

#include <assert.h>
#include <string.h>

/* The kernel does not acknowledge a reply, and discards one that overlaps an invalidation. It has stored one of this many
 * unless they were all under way at once. */
#define UNCACHED_REPLIES 8

static void add_number(const struct mount_inode *inode, struct replica_buffer *numbers)
{
    (void)replica_buffer_append(numbers, &inode->number, sizeof inode->number);
}

void mount_inodes_cached_path(struct mount_inodes *inodes, struct replica_path path,
                              struct replica_buffer *numbers)
{
    const struct mount_inode *inode = &inodes->root;
    pthread_mutex_lock(&inodes->lock);
    for (struct replica_path text; inode != NULL;) {
        const struct mount_name *name = NULL;
        add_number(inode, numbers);
        if (replica_path_shift(&path, &text)) {
            name = inodes_tables_find_name(inodes, inode, text.text, text.size);
            inodes_missing_list_one(inodes, inode, text, numbers);
        }
        inode = name == NULL ? NULL : name->inode;
    }
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_cached_object(struct mount_inodes *inodes, uint64_t object, struct replica_buffer *numbers)
{
    pthread_mutex_lock(&inodes->lock);
    for (const struct mount_inode *inode = *inodes_tables_object_bucket(inodes, object); inode != NULL;
         inode = inode->next_object)
        if (inode->found.object == object)
            add_number(inode, numbers);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_cached_bytes(struct mount_inodes *inodes, const uint64_t *hashes, size_t n,
                               struct replica_buffer *numbers)
{
    size_t index;
    pthread_mutex_lock(&inodes->lock);
    for (size_t i = 0; i < inodes->buckets; i++) {
        inodes_tables_prefetch(inodes, i);
        for (const struct mount_inode *inode = inodes->numbers[i]; inode != NULL; inode = inode->next)
            if (inode->found.draft || replica_array_find(hashes, n, sizeof *hashes, &inode->found.bytes,
                                                         replica_array_by_u64, &index))
                add_number(inode, numbers);
    }
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_cached_all(struct mount_inodes *inodes, struct replica_buffer *numbers)
{
    pthread_mutex_lock(&inodes->lock);
    add_number(&inodes->root, numbers);
    inodes_missing_list_all(inodes, numbers);
    for (size_t i = 0; i < inodes->buckets; i++) {
        inodes_tables_prefetch(inodes, i);
        for (const struct mount_inode *inode = inodes->numbers[i]; inode != NULL; inode = inode->next)
            add_number(inode, numbers);
    }
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_cached_suspend(struct mount_inode *inode)
{
    inode->uncached_replies = UNCACHED_REPLIES;
}

void inodes_cached_compare(struct mount_inode *inode, const struct mount_found *found)
{
    if (!inodes_ctime_is_changed(inode, found))
        return;
    mount_inodes_cached_suspend(inode);
    inode->must_expire_names = true;
}

bool mount_inodes_cached_take_expiry(struct mount_inodes *inodes, struct mount_inode *inode)
{
    bool must_expire;
    pthread_mutex_lock(&inodes->lock);
    must_expire = inode->must_expire_names;
    inode->must_expire_names = false;
    pthread_mutex_unlock(&inodes->lock);
    return must_expire;
}

static void mark_anchors(struct mount_inodes *inodes, const struct replica_buffer *numbers, bool is_anchor)
{
    for (size_t i = 0; i < numbers->size / sizeof(uint64_t); i++) {
        struct mount_inode *inode =
            inodes_tables_find_number(inodes, ((const uint64_t *)(const void *)numbers->data)[i]);
        if (inode != NULL)
            inode->is_anchor = is_anchor && inode->found.kind == REPLICA_KIND_DIRECTORY;
    }
}

void mount_inodes_cached_anchor(struct mount_inodes *inodes, const struct replica_buffer *before,
                                const struct replica_buffer *after)
{
    pthread_mutex_lock(&inodes->lock);
    mark_anchors(inodes, before, false);
    mark_anchors(inodes, after, true);
    pthread_mutex_unlock(&inodes->lock);
}

struct mount_inode *mount_inodes_cached_find_anchor(struct mount_inodes *inodes,
                                                    const struct mount_inode *parent, const char *text)
{
    const struct mount_name *name;
    struct mount_inode *anchor = NULL;
    pthread_mutex_lock(&inodes->lock);
    name = inodes_tables_find_name(inodes, parent, text, strlen(text));
    if (name != NULL && name->inode->is_anchor) {
        anchor = name->inode;
        anchor->lookups++;
        mount_inodes_saved_counts(inodes, anchor);
    }
    pthread_mutex_unlock(&inodes->lock);
    return anchor;
}

static void add_name(const struct mount_inode *parent, const char *text, size_t n,
                     struct replica_buffer *names)
{
    struct mount_cached_name name = {.parent = parent->number};
    assert(n <= REPLICA_NAME_MAX);
    memcpy(name.text, text, n);
    (void)replica_buffer_append(names, &name, sizeof name);
}

bool mount_inodes_cached_has_name(struct mount_inodes *inodes, const struct mount_cached_name *name)
{
    const struct mount_inode *parent = inodes_tables_find_number(inodes, name->parent);
    const struct mount_name *found =
        parent == NULL ? NULL : inodes_tables_find_name(inodes, parent, name->text, strlen(name->text));
    return found != NULL && found->inode->lookups > 0;
}

void mount_inodes_cached_names(struct mount_inodes *inodes, const struct mount_inode *inode,
                               struct replica_buffer *names)
{
    pthread_mutex_lock(&inodes->lock);
    for (const struct mount_name *name = inode->names; name != NULL; name = name->next_of_inode)
        add_name(name->parent, name->text, name->size, names);
    pthread_mutex_unlock(&inodes->lock);
}

static bool grows_into(const struct mount_inode *inode, const struct mount_found *found)
{
    return inode->growth.bytes != 0 && inode->growth.bytes == found->bytes &&
           inode->standing == MOUNT_LINKED && inode->found.object == found->object;
}

/* A file that gains or loses its link object may become another inode at its next lookup (inodes_bind.c). */
int mount_inodes_cached_check(struct mount_inodes *inodes, const struct mount_inode *parent, const char *text,
                              const struct mount_found *found, bool is_ahead)
{
    struct mount_name *name;
    int rv = 0;
    pthread_mutex_lock(&inodes->lock);
    name = inodes_tables_find_name(inodes, parent, text, strlen(text));
    if (name != NULL && (found->seen < parent->changed || found->seen < name->inode->found.seen))
        rv = REPLICA_E_AGAIN;
    else if (name != NULL && !name->inode->is_anchor && !(is_ahead && grows_into(name->inode, found)) &&
             (!inodes_bind_is_same(name->inode, found) || name->inode->found.object != found->object))
        rv = REPLICA_E_STALE;
    else if (name != NULL && found->kind == name->inode->found.kind)
        inodes_cached_compare(name->inode, found);

    if (name != NULL && !is_ahead && rv != REPLICA_E_AGAIN)
        inodes_ctime_check_link(inodes, name, rv == REPLICA_E_STALE);
    pthread_mutex_unlock(&inodes->lock);
    return rv;
}

void mount_inodes_cached_record(struct mount_inodes *inodes, bool on)
{
    pthread_mutex_lock(&inodes->lock);
    inodes->records_outdated = on;
    if (!on)
        replica_buffer_clear(&inodes->outdated);
    pthread_mutex_unlock(&inodes->lock);
}

void inodes_cached_drop(struct mount_inodes *inodes, struct mount_name *name)
{
    if (inodes->records_outdated)
        add_name(name->parent, name->text, name->size, &inodes->outdated);
    inodes_drop_name(inodes, name);
}

void mount_inodes_cached_outdate(struct mount_inodes *inodes, const struct mount_inode *parent,
                                 const char *name)
{
    pthread_mutex_lock(&inodes->lock);
    assert(inodes->records_outdated);
    add_name(parent, name, strlen(name), &inodes->outdated);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_cached_take(struct mount_inodes *inodes, struct replica_buffer *names)
{
    const struct replica_buffer empty = *names;
    assert(names->size == 0);
    pthread_mutex_lock(&inodes->lock);
    *names = inodes->outdated;
    inodes->outdated = empty;
    pthread_mutex_unlock(&inodes->lock);
}
