/* Terms, and the invalidations that follow changes. A mount runs one invalidation at a time; changes that come meanwhile
 * share the next one. */
#include "fs/mount/kernel/cache.h"
#include "fs/mount/inodes/inodes_missing.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/shared/shared_dentries.h"

#include "replica/array.h"
#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define VALID_S    86400.0
#define LINKED_MAX 32768 /* hard-linked files per term whose attributes are cached */

/* The counter is odd while the view is changing. */
uint64_t mount_cache_term(const struct node_mount *mount)
{
    const uint64_t counter = atomic_load(&mount->cache.term);
    return counter % 2 == 0 ? counter + 1 : 0;
}

static bool is_current(const struct node_mount *mount, uint64_t term)
{
    return (!mount->options.shared || mount->shared.dentries != NULL) && term != 0 &&
           term == mount_cache_term(mount);
}

static bool may_be_alias(const char *name)
{
    return strstr(name, ".remora-") != NULL;
}

double mount_cache_name_s(struct node_mount *mount, uint64_t term, const struct mount_inode *inode,
                          const char *name)
{
    const bool is_timed = mount->shared.dentries != NULL;
    const double valid_s = is_timed ? mount_shared_dentries_grant_name(mount, inode, name) : VALID_S;
    bool is_cached;
    pthread_mutex_lock(&mount->inodes.lock);
    is_cached = is_current(mount, term) && (is_timed || inode->uncached_replies == 0) &&
                !mount_found_is_twin(&inode->found);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_cached && !may_be_alias(name) ? valid_s : 0;
}

double mount_cache_missing_s(struct node_mount *mount, uint64_t term, const struct mount_inode *parent,
                             const char *name)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (mount->options.shared || may_be_alias(name) || !mount_session_can_drop_missing_names())
        return 0;

    /* A change finds the record by its path. The versions of a tag come and go without a change (versions.h). */
    if (mount_inodes_path(&mount->inodes, parent, name, text, &path) != 0 ||
        (mount->options.version.kind == REPLICA_VIEW_TAG && path.text[0] == '@'))
        return 0;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_cached = is_current(mount, term) && mount_inodes_missing_add(&mount->inodes, parent, name);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_cached ? MOUNT_MISSING_VALID_S : 0;
}

/* Adds an inode number to a sorted set. False: there is no space for it. */
static bool add_linked(struct replica_buffer *linked, uint64_t number)
{
    const size_t n = linked->size / sizeof number;
    size_t index;
    uint8_t *at;
    if (replica_array_find(linked->data, n, sizeof number, &number, replica_array_by_u64, &index))
        return true;
    if (n == LINKED_MAX || replica_buffer_append(linked, &number, sizeof number) != 0)
        return false;
    at = linked->data + index * sizeof number;
    memmove(at + sizeof number, at, (n - index) * sizeof number);
    memcpy(at, &number, sizeof number);
    return true;
}

double mount_cache_attributes_s(struct node_mount *mount, uint64_t term, struct mount_inode *inode)
{
    bool is_cached;
    if (mount->shared.dentries != NULL)
        return is_current(mount, term) ? mount_shared_dentries_grant_attributes(mount, inode) : 0;
    pthread_mutex_lock(&mount->inodes.lock);
    is_cached = is_current(mount, term);
    if (is_cached && inode->uncached_replies > 0) {
        inode->uncached_replies--;
        is_cached = false;
    }
    if (is_cached && inode->found.object != 0 && !mount_found_is_twin(&inode->found))
        is_cached = inode->found.draft && add_linked(&mount->cache.linked, inode->number);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_cached ? VALID_S : 0;
}

void mount_cache_take_linked(struct node_mount *mount, struct replica_buffer *numbers)
{
    struct replica_buffer *linked = &mount->cache.linked;
    assert(mount->cache.changing > 0);
    pthread_mutex_lock(&mount->inodes.lock);
    if (linked->size > 0 && replica_buffer_append(numbers, linked->data, linked->size) == 0)
        replica_buffer_clear(linked);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Waiters */

static bool has_pending(const struct mount_cache *cache)
{
    return cache->is_everything || cache->pending.size > 0;
}

bool node_mounts_wait(struct node_mounts *mounts, const struct replica_id *view,
                      struct node_mounts_waiter *waiter)
{
    struct node_mount *mount = mounts == NULL ? NULL : mounts_find_view(mounts, view);
    if (mount == NULL || !mount->cache.is_running)
        return false;
    waiter->list = has_pending(&mount->cache) ? &mount->cache.pending_waiters : &mount->cache.running_waiters;
    replica_list_prepend(waiter->list, &waiter->link);
    return true;
}

void node_mounts_wait_cancel(struct node_mounts_waiter *waiter)
{
    if (replica_list_is_linked(&waiter->link))
        replica_list_remove(waiter->list, &waiter->link);
}

static void wake_waiters(struct replica_list *list)
{
    struct node_mounts_waiter *waiter;
    while ((waiter = REPLICA_ITEM(replica_list_pop(list), struct node_mounts_waiter, link)) != NULL)
        waiter->done(waiter->context);
}

/* Invalidations */

static void run_pending(struct node_mount *mount);

static void on_invalidated(void *context)
{
    struct node_mount *mount = context;
    wake_waiters(&mount->cache.running_waiters);
    mount->cache.is_running = false;
    run_pending(mount);
}

static void run_pending(struct node_mount *mount)
{
    struct mount_cache *cache = &mount->cache;
    int rv = REPLICA_E_CANCELLED;
    assert(cache->running_waiters.n == 0);
    if (has_pending(cache))
        rv = mount_invalidate(mount, cache->is_everything ? NULL : &cache->pending, false, on_invalidated,
                              mount);
    replica_buffer_clear(&cache->pending);
    cache->is_everything = rv == REPLICA_E_NOMEM; /* The next change makes up for it. */
    cache->is_running = rv == 0;
    if (!cache->is_running) {
        mount_inodes_cached_record(&mount->inodes, cache->changing > 0);
        wake_waiters(&cache->pending_waiters);
        return;
    }
    cache->running_waiters = cache->pending_waiters;
    cache->pending_waiters = (struct replica_list){0};
    REPLICA_LIST_EACH (struct node_mounts_waiter, waiter, &cache->running_waiters, link)
        waiter->list = &cache->running_waiters;
}

void mount_cache_begin_change(struct node_mount *mount)
{
    assert(mounts_is_on_loop(mount));
    if (mount->cache.changing++ > 0)
        return;
    atomic_fetch_add(&mount->cache.term, 1);
    mount_inodes_cached_record(&mount->inodes, true);
}

void mount_cache_end_change(struct node_mount *mount, const struct replica_buffer *numbers)
{
    struct mount_cache *cache = &mount->cache;
    assert(cache->changing > 0);
    mount_cache_take_linked(mount, &cache->pending);
    if (numbers == NULL || numbers->failed || cache->pending.failed ||
        (numbers->size > 0 && replica_buffer_append(&cache->pending, numbers->data, numbers->size) != 0))
        cache->is_everything = true;
    if (--cache->changing == 0)
        atomic_fetch_add(&cache->term, 1);
    if (!cache->is_running)
        run_pending(mount);
}
