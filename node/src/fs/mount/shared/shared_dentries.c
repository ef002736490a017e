#include "fs/mount/shared/shared_dentries.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/notifier.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/volume.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define TRANSIT_US  100000   /* from the kernel's use of a dentry until it has sent the request */
#define PROBE_US    50000    /* from the reading of a request until it has been traced */
#define QUEUED_IDS  8192     /* A queue that is never empty has turned over after so many ids. */
#define WALKER_US   10000000 /* A request may wait for the notifier for half as long. */
#define VOLATILE_US 5000000  /* much longer than the kernel takes to repeat a call */

/* Hashes of attributes. Only the permissions of a directory matter to a walk. */
struct digest {
    uint64_t permissions, rest;
};

struct cached_inode {
    struct replica_slot slot; /* Its hash is the inode's number. */
    struct replica_list dentries;
    struct digest digest; /* of the attributes that the kernel has */
    uint64_t valid_until, volatile_until;
};

struct mount_dentry {
    struct replica_slot slot; /* in `names`, if is_hashed */
    struct replica_link of_inode, among_outdated;
    unsigned users; /* the two lists, and walks */
    uint64_t parent, inode;
    char *name;
    uint64_t live_until;
    struct replica_buffer walkers; /* of pid_t: threads for which it stays live until walked_until */
    uint64_t walked_until;
    uint64_t picture; /* the last one that is known to have it */
    uint64_t outdated_us;
    enum { EXPIRY_DUE, EXPIRY_SENT, EXPIRY_DONE } expiry;
    bool is_hashed, is_changing, is_prolonged;
};

/* An inode as it was when a request arrived. */
struct walked_inode {
    uint64_t number;
    struct digest digest;
    bool is_volatile;
};

/* The table; the lock is held */

static uint64_t hash_name(uint64_t parent, const char *name)
{
    return replica_table_hash(parent, name, strlen(name));
}

/* The parent does not count, because it may be replaced together with the name. */
static uint64_t *volatile_until(struct mount_dentries *all, const char *name)
{
    return &all->volatile_until[hash_name(0, name) % MOUNT_VOLATILE_NAMES_MAX];
}

static struct cached_inode *find_cached(const struct mount_dentries *all, uint64_t number)
{
    return REPLICA_ITEM(replica_table_match(&all->inodes, NULL, number), struct cached_inode, slot);
}

static struct mount_dentry *find_dentry(const struct mount_dentries *all, uint64_t parent, const char *name)
{
    REPLICA_TABLE_MATCHES (struct mount_dentry, dentry, &all->names, slot, hash_name(parent, name))
        if (dentry->parent == parent && strcmp(dentry->name, name) == 0)
            return dentry;
    return NULL;
}

static void release_dentry(struct mount_dentry *dentry)
{
    if (dentry == NULL || --dentry->users > 0)
        return;
    replica_buffer_close(&dentry->walkers);
    free(dentry->name);
    free(dentry);
}

static bool is_live(const struct mount_dentries *all, const struct mount_dentry *dentry)
{
    return dentry->live_until > all->drained_us;
}

static pid_t *find_walker(const struct mount_dentries *all, const struct mount_dentry *dentry, pid_t thread)
{
    pid_t *walkers = (void *)dentry->walkers.data;
    if (thread == 0 || dentry->walked_until <= all->drained_us)
        return NULL;
    for (size_t i = 0; i < dentry->walkers.size / sizeof *walkers; i++)
        if (walkers[i] == thread)
            return &walkers[i];
    return NULL;
}

/* Returns false if the thread has no id, or there is no memory. */
static bool add_walker(const struct mount_dentries *all, struct mount_dentry *dentry, pid_t thread)
{
    if (find_walker(all, dentry, thread) != NULL)
        return true;
    if (dentry->walked_until <= all->drained_us)
        replica_buffer_clear(&dentry->walkers);
    dentry->walked_until = node_now_us() + WALKER_US;
    return thread != 0 && replica_buffer_append(&dentry->walkers, &thread, sizeof thread) == 0;
}

static void shorten_life(struct mount_dentry *dentry, uint64_t left_us)
{
    const uint64_t end = left_us == 0 ? 0 : node_now_us() + left_us;
    if (end < dentry->live_until)
        dentry->live_until = end;
}

static void extend_life(struct mount_dentry *dentry, uint64_t valid_us)
{
    const uint64_t end = node_now_us() + valid_us + TRANSIT_US;
    if (end > dentry->live_until)
        dentry->live_until = end;
}

static void unhash_dentry(struct mount_dentries *all, struct mount_dentry *dentry, uint64_t left_us)
{
    if (dentry == NULL || !dentry->is_hashed)
        return;
    replica_table_remove(&all->names, &dentry->slot);
    dentry->is_hashed = false;
    shorten_life(dentry, left_us);
}

/* Without memory the dentry keeps its old name, and so counts as outdated. */
static void rehash_dentry(struct mount_dentries *all, struct mount_dentry *dentry, uint64_t parent,
                          const char *name)
{
    char *copy = dentry == NULL ? NULL : strdup(name);
    if (copy == NULL)
        return;
    if (dentry->is_hashed)
        replica_table_remove(&all->names, &dentry->slot);
    free(dentry->name);
    dentry->name = copy;
    dentry->parent = parent;
    dentry->is_changing = false;
    dentry->is_hashed = replica_table_add(&all->names, &dentry->slot, hash_name(parent, name)) == 0;
}

static void list_outdated(struct mount_dentries *all, struct mount_dentry *dentry)
{
    if (replica_list_is_linked(&dentry->among_outdated) || !replica_list_is_linked(&dentry->of_inode))
        return;
    replica_list_append(&all->outdated, &dentry->among_outdated);
    dentry->users++;
    dentry->outdated_us = node_now_us();
    dentry->expiry = EXPIRY_DUE;
}

/* The dentry is still in the list of its inode. */
static void unlist_outdated(struct mount_dentries *all, struct mount_dentry *dentry)
{
    dentry->users -= replica_list_is_linked(&dentry->among_outdated);
    replica_list_remove(&all->outdated, &dentry->among_outdated);
}

static void remove_dentry(struct mount_dentries *all, struct cached_inode *cached,
                          struct mount_dentry *dentry)
{
    unhash_dentry(all, dentry, 0);
    unlist_outdated(all, dentry);
    dentry->live_until = 0;
    replica_list_remove(&cached->dentries, &dentry->of_inode);
    release_dentry(dentry);
}

static void remove_cached(struct mount_dentries *all, struct cached_inode *cached)
{
    REPLICA_LIST_EACH (struct mount_dentry, dentry, &cached->dentries, of_inode)
        remove_dentry(all, cached, dentry);
    replica_table_remove(&all->inodes, &cached->slot);
    free(cached);
}

static struct digest digest_attributes(const struct mount_found *found)
{
    const uint64_t permissions[] = {found->mode, found->uid, found->gid, found->has_acl ? found->xattrs : 0};
    const uint64_t rest[] = {found->bytes, found->size, (uint64_t)found->mtime_ns, found->links};
    return (struct digest){replica_table_hash(0, permissions, sizeof permissions),
                           found->kind == REPLICA_KIND_DIRECTORY ? 0
                                                                 : replica_table_hash(0, rest, sizeof rest)};
}

/* The kernel discards a reply that crosses an expiry, and continues with its old mode and size (fuse_change_attributes). So
 * attributes are left alone if it must ask for them anyway, or is asking. */
static void expire_attributes(struct node_mount *mount, uint64_t number)
{
    struct cached_inode *cached = find_cached(mount->shared.dentries, number);
    if (cached == NULL || cached->valid_until + TRANSIT_US < node_now_us())
        return;
    cached->valid_until = 0;
    (void)mount_session_expire(mount, number);
}

/* These two return NULL if there is no memory. */
static struct cached_inode *add_cached(struct mount_dentries *all, const struct mount_inode *inode)
{
    struct cached_inode *cached = find_cached(all, inode->number);
    if (cached == NULL && ((cached = calloc(1, sizeof *cached)) == NULL ||
                           replica_table_add(&all->inodes, &cached->slot, inode->number) != 0)) {
        free(cached);
        return NULL;
    }
    cached->digest = digest_attributes(&inode->found);
    return cached;
}

static struct mount_dentry *add_dentry(struct mount_dentries *all, struct cached_inode *cached,
                                       const struct mount_name *name)
{
    char text[REPLICA_NAME_MAX + 1];
    memcpy(text, name->text, name->size);
    text[name->size] = '\0';
    struct mount_dentry *dentry = find_dentry(all, name->parent->number, text);
    if (dentry != NULL && dentry->inode == name->inode->number)
        return dentry;
    unhash_dentry(all, dentry, TRANSIT_US);
    REPLICA_LIST_EACH (struct mount_dentry, other, &cached->dentries, of_inode)
        if (!other->is_hashed && !is_live(all, other) && other->users == 1 &&
            other->walked_until <= all->drained_us)
            remove_dentry(all, cached, other);
        else if (name->inode->found.kind == REPLICA_KIND_DIRECTORY) /* The kernel moves its only dentry. */
            unhash_dentry(all, other, TRANSIT_US);
    if ((dentry = malloc(sizeof *dentry)) == NULL)
        return NULL;
    *dentry = (struct mount_dentry){.users = 1, .inode = name->inode->number};
    replica_list_append(&cached->dentries, &dentry->of_inode);
    rehash_dentry(all, dentry, name->parent->number, text);
    return dentry->is_hashed ? dentry : NULL;
}

static bool assume_cached(struct node_mount *mount, const struct mount_inode *inode)
{
    struct cached_inode *cached = add_cached(mount->shared.dentries, inode);
    const uint64_t valid_us = 1000ull * mount->options.cache_time_ms;
    if (cached == NULL)
        return false;
    cached->valid_until = node_now_us() + valid_us;
    for (const struct mount_name *name = inode->names; name != NULL; name = name->next_of_inode) {
        struct mount_dentry *dentry = add_dentry(mount->shared.dentries, cached, name);
        if (dentry == NULL)
            return false;
        extend_life(dentry, valid_us);
    }
    return true;
}

int mount_shared_dentries_open(struct node_mount *mount)
{
    struct mount_inodes *inodes = &mount->inodes;
    if ((mount->shared.dentries = calloc(1, sizeof(struct mount_dentries))) == NULL)
        return REPLICA_E_NOMEM;
    pthread_mutex_lock(&inodes->lock);
    bool is_complete =
        mount->saved.init.header.len == 0 /* The mount is new. */ || assume_cached(mount, &inodes->root);
    for (size_t i = 0; i < inodes->buckets; i++)
        for (const struct mount_inode *inode = inodes->numbers[i]; inode != NULL; inode = inode->next)
            is_complete = is_complete && (inode->lookups == 0 || assume_cached(mount, inode));
    pthread_mutex_unlock(&inodes->lock);
    return is_complete ? 0 : REPLICA_E_NOMEM;
}

void mount_shared_dentries_close(struct node_mount *mount)
{
    struct mount_dentries *all = mount->shared.dentries;
    if (all == NULL)
        return;
    REPLICA_TABLE_EACH (struct cached_inode, cached, &all->inodes, slot)
        remove_cached(all, cached);
    replica_table_close(&all->inodes);
    replica_table_close(&all->names);
    free(all);
}

/* Replies */

/* The picture's age counts, so the node's and the kernel's caching do not add up. */
static uint64_t fresh_us(const struct mount_dentries *all)
{
    const uint64_t now = node_now_us(), until = all->fresh_until;
    return all->has_news || until <= now ? 0 : until - now;
}

static bool is_being_written(const struct mount_inode *inode)
{
    return inode->found.draft || inode->unpublished != NULL || inode->is_behind;
}

double mount_shared_dentries_grant_name(struct node_mount *mount, const struct mount_inode *inode,
                                        const char *text)
{
    struct mount_dentries *all = mount->shared.dentries;
    const uint64_t now = node_now_us();
    uint64_t valid_us = 0;
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_name *name = inode->names;
    while (name != NULL && (name->size != strlen(text) || memcmp(name->text, text, name->size) != 0))
        name = name->next_of_inode;
    struct cached_inode *cached = name == NULL ? NULL : add_cached(all, inode);
    struct mount_dentry *dentry = cached == NULL ? NULL : add_dentry(all, cached, name);
    if (dentry != NULL) {
        unlist_outdated(all, dentry);
        dentry->picture = inode->found.seen;
        dentry->is_changing = dentry->is_prolonged = false;
        if (now < *volatile_until(all, text) || is_being_written(inode) ||
            inode->found.kind == REPLICA_KIND_SYMLINK)
            cached->volatile_until = now + VOLATILE_US;
        if (now < cached->volatile_until) {
            shorten_life(dentry, 0);
        } else {
            valid_us = fresh_us(all);
            extend_life(dentry, valid_us);
        }
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return (double)valid_us / 1e6;
}

double mount_shared_dentries_grant_attributes(struct node_mount *mount, const struct mount_inode *inode)
{
    const uint64_t now = node_now_us();
    uint64_t valid_us = 0;
    pthread_mutex_lock(&mount->inodes.lock);
    struct cached_inode *cached = add_cached(mount->shared.dentries, inode);
    if (cached != NULL) {
        if (now >= cached->volatile_until && !is_being_written(inode) && inode->standing == MOUNT_LINKED)
            valid_us = fresh_us(mount->shared.dentries);
        cached->valid_until = valid_us == 0 ? 0 : now + valid_us;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return (double)valid_us / 1e6;
}

void mount_shared_dentries_note_getattr(struct node_mount *mount, uint64_t number)
{
    pthread_mutex_lock(&mount->inodes.lock);
    struct cached_inode *cached = find_cached(mount->shared.dentries, number);
    if (cached != NULL)
        cached->valid_until = 0;
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_shared_dentries_forget(struct node_mount *mount, uint64_t number)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_inode *inode = mount_inodes_peek(&mount->inodes, number);
    struct cached_inode *cached = find_cached(mount->shared.dentries, number);
    if (cached != NULL && (inode == NULL || inode->lookups == 0))
        remove_cached(mount->shared.dentries, cached);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_shared_dentries_apply(struct node_mount *mount, const struct record_intent *intent,
                                 const char *name, const char *new_name)
{
    struct mount_dentries *all = mount->shared.dentries;
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_dentry *source = find_dentry(all, intent->parent, name);
    struct mount_dentry *target = find_dentry(all, intent->target, new_name);
    if (intent->kind == MOUNT_INTENT_REPLACE) {
        unhash_dentry(all, source, 0);
    } else if (intent->kind == MOUNT_INTENT_RENAME) {
        if (intent->argument == MOUNT_TARGET_EXCHANGED)
            rehash_dentry(all, target, intent->parent, name);
        else
            unhash_dentry(all, target, 0);
        rehash_dentry(all, source, intent->target, new_name);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

enum mount_caching mount_shared_dentries_caching(struct node_mount *mount, uint64_t number, const char *name)
{
    const struct mount_dentries *all = mount->shared.dentries;
    const uint64_t now = node_now_us();
    enum mount_caching caching = MOUNT_UNCACHED;
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_dentry *named = name == NULL ? NULL : find_dentry(all, number, name);
    const struct cached_inode *cached = name == NULL ? find_cached(all, number) : NULL;
    if (cached != NULL && now < cached->volatile_until) {
        caching = MOUNT_VOLATILE;
        REPLICA_LIST_EACH (const struct mount_dentry, dentry, &cached->dentries, of_inode)
            if (is_live(all, dentry))
                caching = MOUNT_EXPIRED;
    } else if (fresh_us(all) == 0 ||
               (name != NULL && all->outdated.n > 0) /* Its path may be among them. */) {
        caching = MOUNT_EXPIRED;
    } else if ((cached != NULL && now < cached->valid_until) ||
               (named != NULL && now + TRANSIT_US < named->live_until)) {
        caching = MOUNT_CACHED;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return caching;
}

/* Walks. These two return NULL after the last item. */

static const struct walked_inode *inode_at(const struct mount_walk *walk, size_t i)
{
    const struct walked_inode *items = (const void *)walk->inodes.data;
    return i < walk->inodes.size / sizeof *items ? &items[i] : NULL;
}

static struct mount_dentry *dentry_at(const struct mount_walk *walk, size_t i)
{
    struct mount_dentry **items = (void *)walk->dentries.data;
    return i < walk->dentries.size / sizeof(void *) ? items[i] : NULL;
}

static void trace_inode(const struct mount_dentries *all, struct mount_walk *walk, uint64_t number,
                        uint64_t now)
{
    const struct cached_inode *cached = find_cached(all, number);
    const struct walked_inode *earlier;
    for (size_t i = 0; (earlier = inode_at(walk, i)) != NULL; i++)
        if (earlier->number == number)
            return;
    if (cached == NULL)
        return;
    const struct walked_inode walked = {number, cached->digest, now < cached->volatile_until};
    if (replica_buffer_append(&walk->inodes, &walked, sizeof walked) != 0)
        return;
    REPLICA_LIST_EACH (struct mount_dentry, dentry, &cached->dentries, of_inode)
        if ((is_live(all, dentry) || find_walker(all, dentry, walk->thread) != NULL) &&
            replica_buffer_append(&walk->dentries, &dentry, sizeof(void *)) == 0)
            dentry->users++;
}

int mount_shared_dentries_trace(struct node_mount *mount, struct mount_walk *walk, uint64_t number,
                                const char *name, bool is_changing)
{
    const struct mount_dentries *all = mount->shared.dentries;
    const uint64_t now = node_now_us();
    struct mount_dentry *dentry;
    pthread_mutex_lock(&mount->inodes.lock);
    trace_inode(all, walk, number, now);
    for (size_t i = 0; (dentry = dentry_at(walk, i)) != NULL; i++)
        trace_inode(all, walk, dentry->parent, now);
    if (name != NULL && (dentry = find_dentry(all, number, name)) != NULL &&
        (!is_changing || is_live(all, dentry))) {
        dentry->users++;
        dentry->is_changing |= is_changing;
        walk->last[walk->last[0] != NULL] = dentry;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return walk->inodes.failed || walk->dentries.failed ? REPLICA_E_NOMEM : 0;
}

void mount_shared_dentries_release(struct node_mount *mount, struct mount_walk *walk)
{
    pthread_mutex_lock(&mount->inodes.lock);
    for (size_t i = 0; dentry_at(walk, i) != NULL; i++)
        release_dentry(dentry_at(walk, i));
    release_dentry(walk->last[0]);
    release_dentry(walk->last[1]);
    pthread_mutex_unlock(&mount->inodes.lock);
    replica_buffer_close(&walk->inodes);
    replica_buffer_close(&walk->dentries);
}

/* Returns the number of the inode that has the name in the picture, or 0. */
static uint64_t resolve_name(struct node_mount *mount, const struct mount_cached_name *name)
{
    struct mount_inode *parent = mount_inodes_use(&mount->inodes, name->parent), *inode;
    uint64_t number = 0;
    if (parent == NULL)
        return 0;
    if (mount_lookup_in(mount, parent, name->text, &inode) == 0) {
        number = inode->number;
        mount_inodes_forget(&mount->inodes, number, 1);
    }
    mount_inodes_leave(&mount->inodes, parent);
    return number;
}

/* Lock held, but released meanwhile. A local rename may then move the dentry. */
static bool is_name_outdated(struct node_mount *mount, struct mount_dentry *dentry)
{
    const uint64_t picture = mount->inodes.newest;
    while (dentry != NULL && dentry->picture < picture) {
        struct mount_cached_name name = {.parent = dentry->parent};
        strcpy(name.text, dentry->name);
        pthread_mutex_unlock(&mount->inodes.lock);
        const uint64_t number = resolve_name(mount, &name);
        pthread_mutex_lock(&mount->inodes.lock);
        if (number == dentry->inode) {
            dentry->picture = picture;
        } else if (name.parent == dentry->parent && strcmp(name.text, dentry->name) == 0) {
            *volatile_until(mount->shared.dentries, name.text) = node_now_us() + VOLATILE_US;
            return true;
        }
    }
    return false;
}

/* Lock held. */
static void make_volatile(struct mount_dentries *all, uint64_t number)
{
    struct cached_inode *cached = find_cached(all, number);
    if (cached == NULL)
        return;
    cached->volatile_until = node_now_us() + VOLATILE_US;
    REPLICA_LIST_EACH (const struct mount_dentry, dentry, &cached->dentries, of_inode)
        if (dentry->name != NULL)
            *volatile_until(all, dentry->name) = cached->volatile_until;
}

/* Uncommitted appends may hide another node's, which only a GETATTR brings in. */
static unsigned check_attributes(struct node_mount *mount, const struct walked_inode *walked)
{
    struct mount_inode *inode = walked->is_volatile ? NULL : mount_inodes_use(&mount->inodes, walked->number);
    if (inode == NULL)
        return 0;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_seen = inode->found.seen == mount->inodes.newest;
    pthread_mutex_unlock(&mount->inodes.lock);
    const bool is_gone = !is_seen && mount_lookup_at(mount, inode, NULL) != 0;
    pthread_mutex_lock(&mount->inodes.lock);
    const struct digest digest = digest_attributes(&inode->found);
    unsigned parts = digest.permissions != walked->digest.permissions ? MOUNT_WALK_PERMISSIONS : 0;
    if (is_gone || is_being_written(inode) || digest.rest != walked->digest.rest)
        parts |= MOUNT_WALK_DATA;
    if (parts != 0) {
        make_volatile(mount->shared.dentries, walked->number);
        expire_attributes(mount, walked->number);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_inodes_leave(&mount->inodes, inode);
    return parts;
}

unsigned mount_shared_dentries_check(struct node_mount *mount, const struct mount_walk *walk)
{
    const struct walked_inode *walked;
    struct mount_dentry *dentry;
    unsigned parts = 0;
    pthread_mutex_lock(&mount->inodes.lock);
    for (size_t i = 0; (dentry = dentry_at(walk, i)) != NULL; i++)
        if (is_name_outdated(mount, dentry)) {
            parts |= MOUNT_WALK_PATH | (dentry->is_hashed ? 0U : MOUNT_WALK_DROPPED);
            list_outdated(mount->shared.dentries, dentry);
        }
    for (size_t i = 0; i < 2; i++)
        if (is_name_outdated(mount, walk->last[i]))
            parts |= MOUNT_WALK_LAST;
    pthread_mutex_unlock(&mount->inodes.lock);
    for (size_t i = 0; (walked = inode_at(walk, i)) != NULL; i++)
        parts |= check_attributes(mount, walked);
    return parts;
}

/* A thread without an id prolongs a dentry for all threads. Its loop of fstat must not keep the dentry live forever, so a
 * request without a name does that only once. */
void mount_shared_dentries_prolong(struct node_mount *mount, const struct mount_walk *walk)
{
    struct mount_dentry *dentry;
    pthread_mutex_lock(&mount->inodes.lock);
    for (size_t i = 0; (dentry = dentry_at(walk, i)) != NULL; i++) {
        const uint64_t before = dentry->live_until;
        if (add_walker(mount->shared.dentries, dentry, walk->thread))
            continue;
        if (replica_list_is_linked(&dentry->of_inode) && (!dentry->is_prolonged || walk->last[0] != NULL))
            extend_life(dentry, 0);
        dentry->is_prolonged |= dentry->live_until != before;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_shared_dentries_end_walk(struct node_mount *mount, const struct mount_walk *walk)
{
    pthread_mutex_lock(&mount->inodes.lock);
    for (size_t i = 0; dentry_at(walk, i) != NULL; i++) {
        pid_t *walker = find_walker(mount->shared.dentries, dentry_at(walk, i), walk->thread);
        if (walker != NULL)
            *walker = 0;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_shared_dentries_drop_last(struct node_mount *mount, const struct mount_walk *walk)
{
    pthread_mutex_lock(&mount->inodes.lock);
    unhash_dentry(mount->shared.dentries, walk->last[0], TRANSIT_US);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Expiry */

static void add_notice(const struct node_mount *mount, const struct mount_dentry *dentry,
                       struct replica_buffer *notices)
{
    if (mount_session_can_expire_names(mount))
        mount_notifier_add_expiry(notices, dentry->parent, dentry->name);
    else
        mount_notifier_add_name(notices, dentry->parent, dentry->name);
}

void mount_shared_dentries_expire_paths(struct node_mount *mount, uint64_t number)
{
    struct replica_buffer notices = {0};
    struct mount_walk walk = {0};
    struct mount_dentry *dentry;
    (void)mount_shared_dentries_trace(mount, &walk, number, NULL, false);
    pthread_mutex_lock(&mount->inodes.lock);
    expire_attributes(mount, number);
    for (size_t i = 0; (dentry = dentry_at(&walk, i)) != NULL && notices.size < MOUNT_NOTIFIER_BATCH; i++)
        if (is_name_outdated(mount, dentry) && dentry->is_hashed)
            add_notice(mount, dentry, &notices);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_session_notify(mount, &notices);
    mount_shared_dentries_release(mount, &walk);
    replica_buffer_close(&notices);
}

struct expiry {
    struct node_job job;
    struct node_mount *mount; /* kept */
    struct replica_buffer notices;
};

static void run_expiry(struct node_job *job)
{
    struct expiry *expiry = (struct expiry *)job;
    mount_session_notify(expiry->mount, &expiry->notices);
}

static void end_expiry(struct node_job *job)
{
    struct expiry *expiry = (struct expiry *)job;
    struct node_mount *mount = expiry->mount;
    struct mount_dentries *all = mount->shared.dentries;
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_dentry, dentry, &all->outdated, among_outdated) {
        if (dentry->expiry != EXPIRY_SENT)
            continue;
        dentry->expiry = EXPIRY_DONE;
        shorten_life(dentry, TRANSIT_US);
        if (!mount_session_can_expire_names(mount))
            unhash_dentry(all, dentry, TRANSIT_US);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    all->is_expiring = false;
    (void)mount_shared_dentries_expire(mount, 0);
    replica_buffer_close(&expiry->notices);
    free(expiry);
    mounts_let_go(mount);
}

/* Lock held. */
static void begin_expiry(struct node_mount *mount)
{
    struct mount_dentries *all = mount->shared.dentries;
    struct expiry *expiry = malloc(sizeof *expiry);
    if (expiry == NULL)
        return;
    *expiry = (struct expiry){.job = {.run = run_expiry, .done = end_expiry}, .mount = mount};
    REPLICA_LIST_EACH (struct mount_dentry, dentry, &all->outdated, among_outdated) {
        if (dentry->expiry != EXPIRY_DUE || !dentry->is_hashed ||
            expiry->notices.size >= MOUNT_NOTIFIER_BATCH)
            continue;
        add_notice(mount, dentry, &expiry->notices);
        dentry->expiry = expiry->notices.failed ? EXPIRY_DUE : EXPIRY_SENT;
    }
    all->is_expiring = true;
    mounts_keep(mount);
    node_workers_submit(node_get_invalidators(mount->node), &expiry->job);
}

/* Requests wait in the kernel while the node is stalled or busy, so time alone does not end a dentry. Returns true if
 * drained_us has advanced. */
static bool probe_queue(struct node_mount *mount)
{
    struct mount_dentries *all = mount->shared.dentries;
    const uint64_t now = node_now_us();
    if (now < all->probed_us + PROBE_US || !mount->is_served || mount->is_closed)
        return false;
    struct pollfd queue = {.fd = fuse_session_fd(mount->session), .events = POLLIN};
    if (poll(&queue, 1, 0) != 0 && mount->last_request < all->probed_request + QUEUED_IDS)
        return false;
    all->drained_us = all->probed_us;
    all->probed_us = now;
    all->probed_request = mount->last_request;
    return true;
}

bool mount_shared_dentries_expire(struct node_mount *mount, uint64_t found_us)
{
    struct mount_dentries *all = mount->shared.dentries;
    bool is_due = false, is_over = true;
    (void)probe_queue(mount);
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_dentry, dentry, &all->outdated, among_outdated) {
        const struct mount_inode *inode = mount_inodes_peek(&mount->inodes, dentry->inode);
        if (!is_live(all, dentry)) {
            unlist_outdated(all, dentry);
            continue;
        }
        is_due |= dentry->expiry == EXPIRY_DUE && dentry->is_hashed;
        is_over &= dentry->outdated_us > found_us || inode == NULL || inode->standing != MOUNT_LINKED;
    }
    if (is_due && !all->is_expiring && !mount->mounts->is_stopped && !mount->is_closed)
        begin_expiry(mount);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_over;
}

static bool may_replace(const struct replica_op *op, const struct mount_inode *inode)
{
    if (op->tombstone)
        return true;
    const uint64_t identity = mount_xattr_identity(&op->entry);
    return op->entry.kind != inode->found.kind ||
           (identity != inode->found.identity && identity != inode->number);
}

/* Returns the inode that the op changes, with one user more, or NULL. */
static struct mount_inode *find_touched(struct node_mount *mount, const struct replica_op *op)
{
    const struct replica_path sub = mount->options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    if (op->target != REPLICA_TARGET_PATH)
        return op->tombstone ? NULL : mount_inodes_use(&mount->inodes, mount_xattr_identity(&op->entry));
    if (!replica_path_is_below(op->path, sub))
        return NULL;
    return mount_inodes_find(&mount->inodes,
                             (struct replica_path){op->path.text + skipped, op->path.size - skipped});
}

static int expire_touched(void *context, const struct replica_op *op)
{
    struct node_mount *mount = context;
    struct mount_inode *inode = find_touched(mount, op);
    if (inode == NULL)
        return 0;
    pthread_mutex_lock(&mount->inodes.lock);
    struct cached_inode *cached = find_cached(mount->shared.dentries, inode->number);
    if (cached != NULL) {
        expire_attributes(mount, inode->number);
        REPLICA_LIST_EACH (struct mount_dentry, dentry, &cached->dentries, of_inode)
            if (!dentry->is_changing && may_replace(op, inode))
                list_outdated(mount->shared.dentries, dentry);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_inodes_leave(&mount->inodes, inode);
    return 0;
}

/* Commits that cannot be read here are left to the cache time, and to the checks of walks. */
void mount_shared_dentries_stepped(struct node_mount *mount)
{
    if (mount->state == MOUNT_OPENING || mount->shared.dentries == NULL || mount->picture == NULL)
        return;
    struct mount_dentries *all = mount->shared.dentries;
    const struct replica_volume *volume =
        gossip_peer_volume(node_get_peer(mount->node), &mount->origin.volume);
    const uint64_t applied_seq = volume == NULL ? 0 : replica_volume_state(volume)->applied_seq;
    struct mount_reload_visitor visitor = {
        .visit = expire_touched, .context = mount, .visited = all->scanned_seq};
    all->has_news = applied_seq > mount->snapshot;
    all->scanned_seq = applied_seq;
    const bool is_idle = all->fresh_until != 0 && all->drained_us > all->fresh_until + TRANSIT_US;
    const bool is_due = applied_seq > visitor.visited && !is_idle;
    if (is_due)
        (void)mount_reload_each_op(mount, applied_seq, &visitor);
    if (is_due || probe_queue(mount))
        (void)mount_shared_dentries_expire(mount, 0);
}
