/* One invalidation: a worker checks the known names of some inodes against a picture, and tells the kernel. */
#include "fs/mount/inodes/inodes_missing.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/listings.h"
#include "fs/mount/kernel/notifier.h"
#include "fs/mount/kernel/passthrough.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/kernel/size.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct invalidation {
    struct node_job job;
    struct node_mount *mount; /* kept */
    bool is_everything, is_ahead;
    struct replica_buffer numbers, names, notices;
    struct replica_buffer arrivals; /* of struct mount_missing_entry: those for which there is a notice */
    void (*done)(void *context);
    void *context;
};

static const struct mount_cached_name *names_of(const struct invalidation *invalidation, size_t *ret_n)
{
    *ret_n = invalidation->names.size / sizeof(struct mount_cached_name);
    return (const void *)invalidation->names.data;
}

static void send_if_full(struct invalidation *invalidation)
{
    if (invalidation->notices.size >= MOUNT_NOTIFIER_BATCH)
        mount_session_notify(invalidation->mount, &invalidation->notices);
}

static bool is_outdated(const struct invalidation *invalidation, const struct mount_cached_name *name)
{
    struct node_mount *mount = invalidation->mount;
    struct mount_inode *parent = mount_inodes_use(&mount->inodes, name->parent);
    bool outdated;
    if (parent == NULL)
        return false;
    outdated = mount_lookup_is_outdated(mount, parent, name->text, invalidation->is_ahead);
    mount_inodes_leave(&mount->inodes, parent);
    return outdated;
}

/* After a change in place (cache.h). */
static void expire_names(struct invalidation *invalidation, struct mount_inode *inode)
{
    struct node_mount *mount = invalidation->mount;
    size_t n;
    const struct mount_cached_name *names = names_of(invalidation, &n);
    if (!mount_inodes_cached_take_expiry(&mount->inodes, inode) || !mount_session_can_expire_names(mount))
        return;
    for (size_t i = 0; i < n; i++) {
        mount_notifier_add_expiry(&invalidation->notices, names[i].parent, names[i].text);
        send_if_full(invalidation);
    }
}

static void check_inode(struct invalidation *invalidation, struct mount_inode *inode)
{
    struct node_mount *mount = invalidation->mount;
    const struct mount_cached_name *names;
    bool is_looked_up, has_writers, may_have_changed = !invalidation->is_everything;
    struct mount_inode_growth growth;
    size_t n;
    pthread_mutex_lock(&mount->inodes.lock);
    is_looked_up = inode->lookups > 0;
    has_writers = inode->writers > 0;
    growth = inode->growth;
    const bool has_lister = mount_listings_are_in_use(inode);
    const bool has_alias = passthrough_has_alias(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
    replica_buffer_clear(&invalidation->names);
    mount_inodes_cached_names(&mount->inodes, inode, &invalidation->names);
    names = names_of(invalidation, &n);
    if (!invalidation->is_ahead)
        mount_size_extend(mount, inode);
    if (has_alias)
        (void)mount_session_expire(mount, mount_inodes_alias(inode->number));
    /* If the kernel does not have the inode yet, the reply that creates it is still under way. */
    if (!mount_session_expire(mount, inode->number) && is_looked_up && n > 0) {
        mount_notifier_add_barrier(&invalidation->notices, names[0].parent);
        mount_notifier_add_inode(&invalidation->notices, inode->number, false);
    }
    if (has_lister)
        mount_notifier_add_inode(&invalidation->notices, inode->number, true);
    if (invalidation->is_ahead && growth.bytes != 0)
        mount_notifier_add_range(&invalidation->notices, inode->number, growth.old_size, 0);
    for (size_t i = 0; i < n; i++) {
        if (!is_outdated(invalidation, &names[i]))
            continue;
        may_have_changed = true;
        /* Stores into a mapping must reach the draft while the file still has its name. */
        if (has_writers && invalidation->is_ahead)
            mount_notifier_add_inode(&invalidation->notices, inode->number, true);
        mount_notifier_add_name(&invalidation->notices, names[i].parent, names[i].text);
        send_if_full(invalidation);
    }
    send_if_full(invalidation);
    /* A descriptor shows what the inode was when it last had a name. stale.c decides about files with writers. */
    if (!invalidation->is_ahead && may_have_changed && mount_lookup_at(mount, inode, NULL) == REPLICA_E_STALE)
        mount_inodes_names_make_stale(&mount->inodes, inode, true);
    expire_names(invalidation, inode);
}

/* If the number belongs to a missing name that has come, the kernel must look the name up again. The notice locks the
 * directory, so it waits for a reply that is still under way. */
static void check_missing(struct invalidation *invalidation, uint64_t number)
{
    struct node_mount *mount = invalidation->mount;
    struct mount_missing_entry missing;
    if (!mount_inodes_missing_find(&mount->inodes, number, &missing))
        return;

    struct mount_inode *parent = mount_inodes_use(&mount->inodes, missing.name.parent);
    if (parent == NULL)
        return;
    const bool has_come = mount_lookup_has_come(mount, parent, missing.name.text, invalidation->is_ahead);
    mount_inodes_leave(&mount->inodes, parent);

    /* If the record has ended meanwhile, a program has created the name through the kernel. */
    if (!has_come || !mount_inodes_missing_find(&mount->inodes, number, &missing))
        return;

    /* A program may find the name before the notice arrives, and work in it. An expiry does not disturb that program. */
    if (mount_session_can_expire_names(mount))
        mount_notifier_add_expiry(&invalidation->notices, missing.name.parent, missing.name.text);
    else
        mount_notifier_add_name(&invalidation->notices, missing.name.parent, missing.name.text);
    (void)replica_buffer_append(&invalidation->arrivals, &missing, sizeof missing);
    send_if_full(invalidation);
}

/* A session that has been closed may not have sent the notices, so the next node needs the records. */
static void end_missing(struct invalidation *invalidation)
{
    const struct mount_missing_entry *arrivals = (const void *)invalidation->arrivals.data;
    struct node_mount *mount = invalidation->mount;

    if (atomic_load(&mount->is_closed))
        return;
    for (size_t i = 0; i < invalidation->arrivals.size / sizeof *arrivals; i++)
        mount_inodes_missing_note_drop(&mount->inodes, &arrivals[i]);
}

/* The table has replaced these names since the change, so check_inode has not met them. */
static void add_replaced(struct invalidation *invalidation)
{
    const struct mount_cached_name *names;
    size_t n;
    replica_buffer_clear(&invalidation->names);
    mount_inodes_cached_take(&invalidation->mount->inodes, &invalidation->names);
    names = names_of(invalidation, &n);
    for (size_t i = 0; i < n; i++) {
        mount_notifier_add_name(&invalidation->notices, names[i].parent, names[i].text);
        send_if_full(invalidation);
    }
}

static int compare_numbers(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static void run_invalidation(struct node_job *job)
{
    struct invalidation *invalidation = (struct invalidation *)job;
    struct node_mount *mount = invalidation->mount;
    uint64_t *numbers;
    size_t n;
    if (invalidation->is_everything)
        mount_inodes_cached_all(&mount->inodes, &invalidation->numbers);
    numbers = (void *)invalidation->numbers.data;
    n = invalidation->numbers.size / sizeof *numbers;
    if (n > 1 && !invalidation->is_everything) /* The sort only serves to skip duplicates. */
        qsort(numbers, n, sizeof *numbers, compare_numbers);
    for (size_t i = 0; i < n && !atomic_load(&mount->is_closed); i++) {
        if (i > 0 && numbers[i] == numbers[i - 1])
            continue;
        check_missing(invalidation, numbers[i]);

        struct mount_inode *inode = mount_inodes_use(&mount->inodes, numbers[i]);
        if (inode == NULL)
            continue;
        check_inode(invalidation, inode);
        mount_inodes_leave(&mount->inodes, inode);
    }
    if (!invalidation->is_ahead)
        add_replaced(invalidation);
    mount_session_notify(mount, &invalidation->notices);
    end_missing(invalidation);
}

static void end_invalidation(struct node_job *job)
{
    struct invalidation *invalidation = (struct invalidation *)job;
    invalidation->done(invalidation->context);
    mounts_let_go(invalidation->mount);
    replica_buffer_close(&invalidation->numbers);
    replica_buffer_close(&invalidation->names);
    replica_buffer_close(&invalidation->notices);
    replica_buffer_close(&invalidation->arrivals);
    free(invalidation);
}

int mount_invalidate(struct node_mount *mount, const struct replica_buffer *numbers, bool is_ahead,
                     void (*done)(void *context), void *context)
{
    struct invalidation *invalidation;
    assert(mounts_is_on_loop(mount));
    if (mount->mounts->is_stopped)
        return REPLICA_E_CANCELLED;
    invalidation = malloc(sizeof *invalidation);
    if (invalidation == NULL)
        return REPLICA_E_NOMEM;
    *invalidation = (struct invalidation){.job = {.run = run_invalidation, .done = end_invalidation},
                                          .mount = mount,
                                          .is_ahead = is_ahead,
                                          .done = done,
                                          .context = context};
    replica_buffer_init(&invalidation->numbers);
    replica_buffer_init(&invalidation->names);
    replica_buffer_init(&invalidation->notices);
    invalidation->is_everything =
        numbers == NULL || numbers->failed ||
        (numbers->size > 0 &&
         replica_buffer_append(&invalidation->numbers, numbers->data, numbers->size) != 0);
    mounts_keep(mount);
    node_workers_submit(node_get_invalidators(mount->node), &invalidation->job);
    return 0;
}
