/* The kernel has one dentry for each directory, and no notification moves it. Only a lookup of the new name does. Until then, a
 * directory that another node has renamed is *misplaced*. The node therefore has the new path walked in two cases, while the
 * program waits in a permission check:
 *
 *   - The program uses the directory. The kernel resolves "..", getcwd(3) and the loop check of rename(2) from its dentries.
 *   - The program has looked the new name up, and does not go on into it. Under the locks of rename(2) the kernel cannot move
 *     the dentry (__d_unalias), so it repeats the call once, and then fails with ESTALE.
 *
 * The target of such a rename may be misplaced too, but the first attempt ends before it looks the target
 * up. The repeated call therefore also waits for the misplaced directories in its *destination*, the target's
 * parent. A check must not wait for these at any other time, because it may hold a lock that their walks
 * need, as in rmdir(2). The order of a thread's requests identifies the right moment (do_renameat2):
 *
 *   1. It checks the directories of both paths, and last of all the destination.
 *   2. It takes the locks, and looks the source up. Every other call looks a name up in the directory that it
 *      has just checked.
 *   3. If the kernel could move the dentry, a lookup in the destination follows. Otherwise the thread
 *      releases its locks, and begins again at 1.
 *
 * A walk fails if no process of the node can reach the mount. The directory then stays misplaced, and a call
 * that goes from it to its former parent fails with ESTALE. The kernel sends no request for "..", but it checks
 * the permissions of both directories in a row. If those checks belong to two calls, the second call passes when
 * the kernel repeats it.
 *
 * A mount has one walk at a time. The tables are direct-mapped. */
#include "fs/mount/kernel/notifier.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/shared/shared_files.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define WAIT_MS   5000 /* The waiting program may hold the lock of a directory on that path. */
#define SLOTS_MAX 1021

struct path_walk {
    struct node_job job;
    struct node_mount *mount;  /* kept */
    struct mount_inode *inode; /* held */
    pid_t thread;
    struct replica_buffer notices;
    struct node_timer *timer;
    bool is_overdue;
    struct replica_list waiters;
    struct replica_path path;
    char text[REPLICA_PATH_MAX + 1];
};

/* The tables are under the lock of inodes. */
struct mount_walks {
    struct path_walk *current; /* loop only */
    struct former_name {
        uint64_t inode;
        struct mount_cached_name name;
        bool is_unreachable; /* A walk has failed. */
    } formers[SLOTS_MAX];
    struct last_lookup {
        uint64_t inode; /* It was misplaced. */
        pid_t thread;
        _Atomic uint64_t destination; /* of the rename whose source it was, or 0 */
    } lookups[SLOTS_MAX];
    struct last_check {
        _Atomic uint64_t
            former_parent; /* of the unreachable directory that the thread has just checked, or 0 */
        _Atomic pid_t thread;
    } checks[SLOTS_MAX];
    struct last_directory {
        uint64_t inode; /* whose permissions the thread has checked last */
        pid_t thread;
    } directories[SLOTS_MAX];
    uint64_t moved[SLOTS_MAX]; /* a ring of the directories that were misplaced most recently */
    size_t moved_next;
    bool has_restored_moves; /* The ring also has those from before a restart. */
};

struct mount_walks *mount_shared_walk_new(void)
{
    return calloc(1, sizeof(struct mount_walks));
}

static struct last_lookup *last_lookup_of(const struct node_mount *mount, pid_t thread)
{
    return &mount->shared.walks->lookups[(uint32_t)thread % SLOTS_MAX];
}

static struct last_check *last_check_of(const struct node_mount *mount, pid_t thread)
{
    return &mount->shared.walks->checks[(uint32_t)thread % SLOTS_MAX];
}

static struct last_directory *last_directory_of(const struct node_mount *mount, pid_t thread)
{
    return &mount->shared.walks->directories[(uint32_t)thread % SLOTS_MAX];
}

static struct former_name *former_of(const struct node_mount *mount, const struct mount_inode *directory)
{
    return &mount->shared.walks->formers[directory->number % SLOTS_MAX];
}

/* Lock held. */
static bool is_unreachable(const struct node_mount *mount, const struct mount_inode *directory)
{
    const struct former_name *former = former_of(mount, directory);
    return directory->is_misplaced && former->inode == directory->number && former->is_unreachable;
}

/* Lock held. */
static void set_misplaced(struct node_mount *mount, struct mount_inode *inode, bool is_misplaced)
{
    inode->is_misplaced = is_misplaced;
    mount_inodes_saved_update(&mount->inodes, inode);
}

/* Lock held. */
static void note_move(struct mount_walks *walks, const struct mount_inode *directory)
{
    assert(directory->is_misplaced);

    walks->moved[walks->moved_next] = directory->number;
    walks->moved_next = (walks->moved_next + 1) % SLOTS_MAX;
}

void mount_shared_walk_misplace(struct node_mount *mount, struct mount_inode *directory)
{
    struct former_name *former = former_of(mount, directory);
    pthread_mutex_lock(&mount->inodes.lock);
    if (!directory->is_misplaced && directory->lookups > 0 && directory->names != NULL) {
        *former =
            (struct former_name){.inode = directory->number, .name.parent = directory->names->parent->number};
        memcpy(former->name.text, directory->names->text, directory->names->size);
        set_misplaced(mount, directory, true);
        note_move(mount->shared.walks, directory);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. The depth is limited, because a damaged journal could restore a cycle. */
static struct mount_inode *parent_of(const struct mount_inode *inode, size_t *depth)
{
    return inode->names == NULL || ++*depth > REPLICA_PATH_MAX ? NULL : inode->names->parent;
}

/* Lock held. The thread has looked the directory up. Returns the destination if that was the source of a
 * rename to another parent, or else 0. */
static uint64_t destination_of(const struct node_mount *mount, const struct mount_inode *directory,
                               pid_t thread)
{
    const struct last_directory *checked = last_directory_of(mount, thread);

    /* The order of requests is unknown if the kernel makes checks by itself, or if threads have no ids. */
    if (mount->options.cache_time_ms > 0 || thread == 0 || checked->thread != thread)
        return 0;
    if (directory->names == NULL || directory->names->parent->number == checked->inode)
        return 0;
    return checked->inode;
}

void mount_shared_walk_note_parent(fuse_req_t req, uint64_t parent)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const pid_t thread = fuse_req_ctx(req)->pid;
    struct last_lookup *last = last_lookup_of(mount, thread);

    if (last->destination != parent)
        return;

    /* The rename has come to its target, so its next checks hold locks. */
    pthread_mutex_lock(&mount->inodes.lock);
    if (last->thread == thread)
        last->destination = 0;
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* With cached attributes, a repeated call would make no permission check. */
void mount_shared_walk_note_lookup(fuse_req_t req, struct mount_inode *inode)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const pid_t thread = fuse_req_ctx(req)->pid;
    struct last_check *check = last_check_of(mount, thread);
    struct last_lookup *last = last_lookup_of(mount, thread);

    if (check->former_parent != 0 && check->thread == thread)
        check->former_parent = 0;
    if (!inode->is_misplaced)
        return;

    /* Other threads read the destination without the lock, and assigning the whole struct is not atomic. */
    pthread_mutex_lock(&mount->inodes.lock);
    last->inode = inode->number;
    last->thread = thread;
    last->destination = destination_of(mount, inode, thread);

    set_misplaced(mount, inode, false);
    for (size_t depth = 0; mount->options.cache_time_ms > 0 && inode != NULL;
         inode = parent_of(inode, &depth))
        (void)mount_session_expire(mount, inode->number);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Lock held. The journal records only the flag of each inode. The scan is long, so it waits until a rename
 * needs it. */
static void restore_moves(struct node_mount *mount)
{
    struct mount_walks *walks = mount->shared.walks;
    if (!mount->is_restored || walks->has_restored_moves)
        return;

    walks->has_restored_moves = true;
    for (size_t i = 0; i < mount->inodes.buckets; i++)
        for (const struct mount_inode *inode = mount->inodes.numbers[i]; inode != NULL; inode = inode->next)
            if (inode->is_misplaced)
                note_move(walks, inode);
}

/* Lock held. Returns a misplaced directory that could be the target of the thread's rename, or NULL. */
static struct mount_inode *find_target(struct node_mount *mount, struct last_lookup *last)
{
    assert(last->destination != 0);

    restore_moves(mount);
    for (size_t i = 0; i < SLOTS_MAX; i++) {
        struct mount_inode *inode = mount_inodes_peek(&mount->inodes, mount->shared.walks->moved[i]);
        if (inode == NULL || !inode->is_misplaced || is_unreachable(mount, inode))
            continue;
        if (inode->names != NULL && inode->names->parent->number == last->destination)
            return inode;
    }

    last->destination = 0;
    return NULL;
}

/* Returns the directory whose path must be walked before the thread uses this inode, with one user more, or NULL. */
static struct mount_inode *find_due(struct node_mount *mount, struct mount_inode *inode, pid_t thread)
{
    struct last_lookup *last = last_lookup_of(mount, thread);
    struct mount_inode *due = NULL;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_directory = inode->found.kind == REPLICA_KIND_DIRECTORY;
    if (is_directory)
        *last_directory_of(mount, thread) = (struct last_directory){inode->number, thread};
    for (size_t depth = 0; is_directory && inode != NULL && due == NULL; inode = parent_of(inode, &depth)) {
        if (last->inode == inode->number && last->thread == thread)
            last->inode = 0;
        if (inode->is_misplaced && !is_unreachable(mount, inode))
            due = inode;
    }
    if (is_directory && due == NULL && last->inode != 0 && last->thread == thread)
        due = mount_inodes_peek(&mount->inodes, last->inode);
    if (is_directory && due == NULL && last->destination != 0 && last->thread == thread)
        due = find_target(mount, last);
    if (due != NULL)
        due->users++;
    pthread_mutex_unlock(&mount->inodes.lock);
    return due;
}

bool mount_shared_walk_is_due(fuse_req_t req, struct mount_inode *inode)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *due = find_due(mount, inode, fuse_req_ctx(req)->pid);
    if (due != NULL)
        mount_inodes_leave(&mount->inodes, due);
    return due != NULL;
}

/* Notes a permission check, and returns whether the thread may have come to it by an outdated "..". With a cache
 * time, the kernel makes most checks by itself. */
static bool goes_astray(struct node_mount *mount, const struct mount_inode *inode, pid_t thread)
{
    struct last_check *last = last_check_of(mount, thread);
    if (mount->shared.dentries != NULL)
        return false;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_astray = last->thread == thread && last->former_parent == inode->number;
    const uint64_t former_parent = former_of(mount, inode)->name.parent;
    if (is_unreachable(mount, inode) && inode->names != NULL &&
        inode->names->parent->number != former_parent) {
        last->former_parent = former_parent;
        last->thread = thread;
    } else if (last->thread == thread) {
        last->former_parent = 0;
    }
    pthread_mutex_unlock(&mount->inodes.lock);

    return is_astray;
}

/* After a further rename, the walk itself may come to a misplaced directory, and must not wait there. */
static bool is_walk_current(const struct path_walk *walk)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    return mount_inodes_path(&walk->mount->inodes, walk->inode, NULL, text, &path) == 0 &&
           strcmp(path.text, walk->path.text) == 0;
}

static void run_walk(struct node_job *job)
{
    struct path_walk *walk = (struct path_walk *)job;
    mount_session_look_up(walk->mount, walk->path.text, walk->thread);
    mount_session_notify(walk->mount, &walk->notices);
}

static void on_overdue(void *context)
{
    struct path_walk *walk = context;
    walk->is_overdue = true;
    mount_shared_files_wake_all(&walk->waiters, 0);
}

/* If the directory is still misplaced, the walk has failed. It is not repeated. */
static void end_walk(struct node_job *job)
{
    struct path_walk *walk = (struct path_walk *)job;
    struct node_mount *mount = walk->mount;
    mount->shared.walks->current = NULL;
    if (!mount->mounts->is_stopped && is_walk_current(walk)) {
        struct former_name *former = former_of(mount, walk->inode);
        pthread_mutex_lock(&mount->inodes.lock);
        if (former->inode == walk->inode->number)
            former->is_unreachable = true;
        else
            set_misplaced(mount, walk->inode, false);
        pthread_mutex_unlock(&mount->inodes.lock);
    }
    mount_shared_files_wake_all(&walk->waiters, 0);
    mount_inodes_leave(&mount->inodes, walk->inode);
    node_loop_timer_destroy(&walk->timer);
    replica_buffer_close(&walk->notices);
    free(walk);
    mounts_let_go(mount);
}

/* The walk may fail. Dropping the former name then still frees a dentry that no program uses. */
static void take_lookup(struct node_mount *mount, const struct mount_inode *inode, pid_t thread,
                        struct replica_buffer *notices)
{
    const struct former_name *former = former_of(mount, inode);
    struct last_lookup *last = last_lookup_of(mount, thread);
    pthread_mutex_lock(&mount->inodes.lock);
    if (last->inode == inode->number) {
        last->inode = 0;
        if (former->inode == inode->number && inode->names != NULL &&
            inode->names->parent->number != former->name.parent &&
            !mount_inodes_cached_has_name(&mount->inodes, &former->name))
            mount_notifier_add_name(notices, former->name.parent, former->name.text);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

static void begin_walk(struct node_mount *mount, struct mount_inode *inode, pid_t thread)
{
    struct node_workers *workers = mount->mounts->is_stopped ? NULL : node_get_app_workers(mount->node);
    struct path_walk *walk = calloc(1, sizeof *walk);
    if (walk == NULL || workers == NULL ||
        mount_inodes_path(&mount->inodes, inode, NULL, walk->text, &walk->path) != 0 ||
        node_loop_timer_new(node_get_loop(mount->node), on_overdue, walk, &walk->timer) != 0) {
        free(walk);
        return;
    }
    take_lookup(mount, inode, thread, &walk->notices);
    walk->job = (struct node_job){.run = run_walk, .done = end_walk};
    walk->mount = mount;
    walk->thread = thread;
    walk->inode = mount_inodes_use(&mount->inodes, inode->number);
    mounts_keep(mount);
    mount->shared.walks->current = walk;
    node_loop_timer_set(walk->timer, node_now_ms() + WAIT_MS);
    node_workers_submit(workers, &walk->job);
}

bool mount_shared_walk_await(fuse_req_t req, struct mount_inode *inode, struct mount_shared_waiter *waiter)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *due = find_due(mount, inode, fuse_req_ctx(req)->pid);
    if (due == NULL && goes_astray(mount, inode, fuse_req_ctx(req)->pid)) {
        waiter->done(waiter, REPLICA_E_STALE);
        return true;
    }
    if (due == NULL)
        return false;

    if (mount->shared.walks->current == NULL)
        begin_walk(mount, due, fuse_req_ctx(req)->pid);
    mount_inodes_leave(&mount->inodes, due);
    struct path_walk *walk = mount->shared.walks->current;
    if (walk == NULL || walk->is_overdue || !is_walk_current(walk))
        return false;
    replica_list_append(&walk->waiters, &waiter->link);
    return true;
}
