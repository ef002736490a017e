#include "fs/mount/edits/closer.h"

#include "fs/mountd/client.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define DESCRIPTORS_MAX 1024 /* that are examined, so that a close takes a few milliseconds at most */
#define OPENERS_MAX     1024 /* threads, for the same reason */

#define GET_PID_FROM_PIDNS _IOR(0xb7, 0x6, int) /* NS_GET_PID_FROM_PIDNS of Linux 6.11 */

/* The kernel names a thread as the process that has made the mount sees it. In Kubernetes, that process is the
 * helper, and the node's own /proc has none of the programs. */
static bool are_ids_of_helper(const struct node_mount *mount)
{
    return mount->options.fd < 0 && mountd_client_has_other_pids();
}

/* Likewise, a `remora run` in a container has its own ids, which belong to other processes in the node's /proc. */
void mount_closer_init(struct node_mount *mount, pid_t creator)
{
    struct stat own, other;
    char path[32];

    mount->pid_namespace = -1;
    if (creator == 0 || stat("/proc/self/ns/pid", &own) != 0)
        return;

    snprintf(path, sizeof path, "/proc/%d/ns/pid", (int)creator);
    if (stat(path, &other) == 0 && other.st_ino != own.st_ino)
        mount->pid_namespace = open(path, O_RDONLY | O_CLOEXEC);
}

void mount_closer_close(struct node_mount *mount)
{
    mount_closer_forget(mount);
    if (mount->pid_namespace >= 0)
        close(mount->pid_namespace);
    mount->pid_namespace = -1;
}

/* Returns the node's id of the thread. It is 0 if the thread has ended, or if the kernel is too old to translate. */
static pid_t find_own_id(const struct node_mount *mount, pid_t thread)
{
    if (mount->pid_namespace < 0 || thread == 0)
        return thread;

    const int id = ioctl(mount->pid_namespace, GET_PID_FROM_PIDNS, (unsigned long)thread);
    return id < 0 ? 0 : id;
}

/* A program that closes one file usually closes many. `last_closer` has that thread in its high half, and its
 * open file in /proc in the low half. It is 0 while there is none, or while a thread uses it. */
static void set_last_closer(struct node_mount *mount, uint64_t last)
{
    const uint64_t replaced = atomic_exchange(&mount->last_closer, last);
    if (replaced != 0)
        close((int)(uint32_t)replaced);
}

void mount_closer_forget(struct node_mount *mount)
{
    set_last_closer(mount, 0);
}

static struct mountd_closer examine_here(struct node_mount *mount, pid_t closer, pid_t opener)
{
    uint64_t last = atomic_load(&mount->last_closer);
    int kept = -1;

    if (last != 0 && (pid_t)(last >> 32) == closer &&
        atomic_compare_exchange_strong(&mount->last_closer, &last, 0))
        kept = (int)(uint32_t)last;

    const struct mountd_closer result = mountd_closer_examine_again(closer, opener, &kept);
    if (kept >= 0)
        set_last_closer(mount, (uint64_t)closer << 32 | (uint32_t)kept);
    return result;
}

struct mountd_closer mount_closer_examine(struct node_mount *mount, pid_t closer, pid_t opener)
{
    struct mountd_closer result = {MOUNTD_CLOSER_UNKNOWN, MOUNTD_CLOSER_HIDDEN};

    closer = find_own_id(mount, closer);
    opener = find_own_id(mount, opener);
    if (closer == 0 || !are_ids_of_helper(mount))
        result = examine_here(mount, closer, opener);

    /* An unprivileged node may not read the exit code of another user's program either. */
    if (result.fate == MOUNTD_CLOSER_HIDDEN && mountd_client_has_helper()) {
        struct mountd_message request = mountd_closer_request(closer, opener);
        const int32_t reply = mountd_client_ask(&request);
        if (reply >= 0)
            result = mountd_closer_read_reply(reply);
    }

    if (result.fate == MOUNTD_CLOSER_HIDDEN)
        result.fate = MOUNTD_CLOSER_LIVES;
    return result;
}

enum mountd_signals mount_closer_find_signals(const struct node_mount *mount, pid_t thread)
{
    enum mountd_signals signals = MOUNTD_SIGNALS_HIDDEN;

    thread = find_own_id(mount, thread);
    if (thread == 0)
        return signals;

    if (!are_ids_of_helper(mount))
        signals = mountd_signals_examine(thread);

    /* systemd's ProtectProc hides the programs of other users from the service. */
    if (signals == MOUNTD_SIGNALS_HIDDEN && mountd_client_has_helper())
        signals = mountd_client_find_signals(thread);
    return signals;
}

bool mount_closer_is_opener(struct node_mount *mount, pid_t caller, pid_t opener)
{
    if (caller == 0 || opener == 0)
        return false;
    return caller == opener || mount_closer_examine(mount, caller, opener).identity == MOUNTD_CLOSER_OPENER;
}

/* An inherited descriptor does not count, or `sync DIR` would have files open in each job that logs to the mount. */
bool mount_closer_has_files(struct node_mount *mount, pid_t caller)
{
    pid_t openers[OPENERS_MAX];
    if (caller == 0)
        return false;

    /* A database syncs in each transaction, and each question below may be one to the helper. */
    if (mount_handles_has_opener(mount, caller))
        return true;

    const size_t n = mount_handles_list_openers(mount, openers, OPENERS_MAX);
    for (size_t i = 0; i < n; i++)
        if (mount_closer_is_opener(mount, caller, openers[i]))
            return true;

    /* In doubt, other programs' saves must stay unpublished. */
    return n == OPENERS_MAX;
}

/* Copies of a descriptor */

/* A child closes only its own descriptor, and the opener keeps the first one. */
void mount_closer_note_flush(struct node_mount *mount, uint64_t open, pid_t thread)
{
    const struct mount_handle *handle = mount_handles_find(mount, open);
    if (handle == NULL || !handle->is_writer)
        return;

    const pid_t opener = handle->opening.thread;
    if (thread == opener || mount_closer_examine(mount, thread, opener).identity != MOUNTD_CLOSER_OTHER)
        mount_handles_note_flush(mount, open);
}

struct closed_file {
    uint64_t device;    /* of its mount; 0: unknown */
    uint64_t number;    /* of its inode */
    const char *suffix; /* a slash and its name; borrowed */
    enum mount_access access;
    size_t siblings_n; /* opens by the same process, each of which explains one descriptor (handles.h) */
};

/* Neither call follows the link, so unrelated file systems, which may be slow, are left alone. The link's mode is that of
 * the descriptor. */
static bool is_writing_namesake(int directory, const char *name, const struct closed_file *file)
{
    char target[PATH_MAX];
    struct stat link;
    const size_t suffix_n = strlen(file->suffix);

    const ssize_t n = readlinkat(directory, name, target, sizeof target);
    if (n < (ssize_t)suffix_n || memcmp(target + n - suffix_n, file->suffix, suffix_n) != 0)
        return false;
    if (fstatat(directory, name, &link, AT_SYMLINK_NOFOLLOW) != 0 || !(link.st_mode & S_IWUSR))
        return false;

    const enum mount_access access = link.st_mode & S_IRUSR ? MOUNT_ACCESS_READS : MOUNT_ACCESS_WRITES_ONLY;
    return file->access == MOUNT_ACCESS_UNKNOWN || file->access == access;
}

/* The handle of a file in a FUSE mount begins with its node id. Anyone may ask for it, and that sends no request. */
static bool find_node_id(int directory, const char *name, uint64_t *ret_id)
{
    uint32_t words[3]; /* the high and the low half of the id, and a generation */
    union {
        struct file_handle head;
        char bytes[sizeof(struct file_handle) + sizeof words];
    } handle = {.head.handle_bytes = sizeof words};
    int mount_id;

    if (name_to_handle_at(directory, name, &handle.head, &mount_id, AT_SYMLINK_FOLLOW) != 0)
        return false;

    memcpy(words, handle.bytes + offsetof(struct file_handle, f_handle), sizeof words);
    *ret_id = (uint64_t)words[0] << 32 | words[1];
    return true;
}

/* With these flags, FUSE answers from its cache. It tells only the device to a caller that is not allowed into the
 * mount, such as root in that of a user's `remora run`. */
static enum mount_copy compare_file(int directory, const char *name, const struct closed_file *file)
{
    struct statx status;
    if (statx(directory, name, AT_STATX_DONT_SYNC, 0, &status) != 0)
        return MOUNT_COPY_NONE;
    if (file->device != 0 && makedev(status.stx_dev_major, status.stx_dev_minor) != file->device)
        return MOUNT_COPY_NONE;

    uint64_t number = status.stx_ino;
    if (!(status.stx_mask & STATX_INO) && !find_node_id(directory, name, &number))
        return MOUNT_COPY_POSSIBLE;
    if (number != file->number)
        return MOUNT_COPY_NONE;

    /* A file has the same number in all mounts of its volume. */
    if (file->device == 0)
        return MOUNT_COPY_POSSIBLE;
    return MOUNT_COPY_CERTAIN;
}

static enum mount_copy search_descriptors(pid_t thread, const struct closed_file *file)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/fd", (int)thread);

    /* Under systemd's ProtectProc, a living thread is missing from /proc too. */
    DIR *descriptors = opendir(path);
    if (descriptors == NULL)
        return kill(thread, 0) != 0 && errno == ESRCH ? MOUNT_COPY_NONE : MOUNT_COPY_POSSIBLE;

    enum mount_copy best = MOUNT_COPY_NONE;
    size_t found_n = 0;
    for (int i = 0; i < DESCRIPTORS_MAX && best != MOUNT_COPY_CERTAIN; i++) {
        const struct dirent *entry = readdir(descriptors);
        if (entry == NULL)
            break;
        if (!is_writing_namesake(dirfd(descriptors), entry->d_name, file))
            continue;

        const enum mount_copy copy = compare_file(dirfd(descriptors), entry->d_name, file);
        if (copy != MOUNT_COPY_NONE)
            found_n++;
        if (found_n > file->siblings_n && copy > best)
            best = copy;
    }

    closedir(descriptors);
    return best;
}

static size_t count_own_siblings(struct node_mount *mount, uint64_t open, pid_t thread)
{
    pid_t openers[OPENERS_MAX];
    const size_t n = mount_handles_list_siblings(mount, open, openers, OPENERS_MAX);

    size_t own_n = 0;
    for (size_t i = 0; i < n; i++)
        if (mount_closer_is_opener(mount, thread, openers[i]))
            own_n++;
    return own_n;
}

enum mount_copy mount_closer_find_copy(struct node_mount *mount, const struct mount_inode *inode,
                                       uint64_t open, pid_t thread)
{
    char text[REPLICA_PATH_MAX + 1];
    char whole[REPLICA_PATH_MAX + 2];
    struct replica_path path;

    if (mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return MOUNT_COPY_NONE;

    const pid_t own_id = find_own_id(mount, thread);
    if (are_ids_of_helper(mount) || (own_id == 0 && thread != 0))
        return MOUNT_COPY_POSSIBLE;

    /* The new program may write. The search would also wait for the execve(2), which waits for this node. */
    if (mountd_closer_find_fate(own_id) == MOUNTD_CLOSER_EXECUTES)
        return MOUNT_COPY_CERTAIN;

    /* A program may see the mount, or one of its directories, under any path. */
    snprintf(whole, sizeof whole, "/%.*s", (int)path.size, path.text);
    const struct closed_file file = {.device = mount->saved.device,
                                     .number = inode->number,
                                     .suffix = strrchr(whole, '/'),
                                     .access = mount_handles_opening(mount, open).access,
                                     .siblings_n = count_own_siblings(mount, open, thread)};
    return search_descriptors(own_id, &file);
}
