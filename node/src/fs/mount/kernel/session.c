/* The session with the kernel: how it begins, the threads that answer, and how it ends. */
#include "fs/mount/kernel/session.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/notifier.h"
#include "fs/mount/kernel/passthrough.h"
#include "fs/mount/kernel/size.h"
#include "fs/mount/life/life.h"
#include "fs/mount/resume/crash.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_dentries.h"
#include "fs/mount/shared/shared_follow.h"

#include "fs/mountd/client.h"
#include "fs/mountd/kernel.h"
#include "platform/config/config.h"
#include "platform/process/log.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <unistd.h>

/* Background requests (read-ahead, writeback, release) that the kernel may have outstanding. A read that
 * waits for another node occupies a slot, and while none is free, reads of cached files wait too. For a node
 * without CAP_SYS_ADMIN the kernel lowers both limits to fuse.max_user_bgreq and fuse.max_user_congthresh, by
 * default 334 per GiB of RAM (process_init_limits in fs/fuse/inode.c). */
#define BACKGROUND_MAX 2048
/* Above this number the kernel skips read-ahead that no program waits for yet. */
#define CONGESTION_THRESHOLD (BACKGROUND_MAX / 4 * 3)

/* How long the node's own calls into the kernel are waited for: before a mount is left to the next node,
 * while its programs are answered; and at its end, while they are refused. */
#define VISITS_MS 5000
/* The notifier outwaits the holder by this time, because the holder may be the one to unblock it. */
#define NOTIFIER_MARGIN_S 60
/* Between checks whether the session is ending, while the helper looks up a path. */
#define HELPER_POLL_MS 20

/* What libfuse says, and what this file knows better */

static _Thread_local char said[MOUNTD_REASON_MAX];

static void listen_to_libfuse(enum fuse_log_level level, const char *format, va_list arguments)
{
    char text[sizeof said];
    (void)vsnprintf(text, sizeof text, format, arguments);
    text[strcspn(text, "\n")] = '\0';
    memcpy(said, text, sizeof said);
    if (level <= FUSE_LOG_WARNING)
        node_log(NODE_LOG_DEBUG, "fuse", "text=\"%s\"", text);
}

static int complain(struct node_mount *mount, int code)
{
    const char *advice = "`remora checkout` creates a read-only copy without a mount";
    struct stat status = {0};
    if (stat(mount->path, &status) != 0 && errno == ENOENT) {
        snprintf(mount->message, sizeof mount->message, "%s: No such file or directory", mount->path);
        return REPLICA_E_NOTFOUND;
    }
    if (status.st_mode != 0 && !S_ISDIR(status.st_mode)) {
        snprintf(mount->message, sizeof mount->message, "%s: Not a directory", mount->path);
        return REPLICA_E_NOTDIR;
    }
    if (mountd_client_has_helper())
        snprintf(mount->message, sizeof mount->message, "%s: %s", mount->path, said);
    else if (access("/dev/fuse", F_OK) != 0)
        snprintf(mount->message, sizeof mount->message,
                 "%s: this machine or container has no /dev/fuse (docker run --device /dev/fuse); %s",
                 mount->path, advice);
    else if (access("/dev/fuse", R_OK | W_OK) != 0)
        snprintf(mount->message, sizeof mount->message, "%s: user %u may not open /dev/fuse; %s", mount->path,
                 (unsigned)geteuid(), advice);
    else if (geteuid() == 0)
        snprintf(mount->message, sizeof mount->message,
                 "%s: mounting is not permitted here (%s); a container needs --cap-add SYS_ADMIN for it; %s",
                 mount->path, said, advice);
    else
        snprintf(mount->message, sizeof mount->message, "%s: could not be mounted without root; %s; %s",
                 mount->path,
                 access("/usr/bin/fusermount3", X_OK) != 0 && access("/bin/fusermount3", X_OK) != 0
                     ? "install the package fuse3 for its fusermount3, or use `remora run`, which needs none"
                     : "fusermount3 has refused, and the node's standard error has its reason. The user "
                       "needs a name and write access to the directory, and AppArmor may allow only $HOME, "
                       "/mnt, /media and /tmp",
                 advice);
    return code;
}

/* What libfuse 3.14 does not know: parallel lookups in a directory; and FUSE_HANDLE_KILLPRIV_V2, by which the
 * file system takes away set-user-id and set-group-id bits when a file is written. Without it the kernel asks
 * for an extended attribute before each write. */

_Thread_local bool mount_takes_privileges;
_Thread_local uint64_t mount_request;
_Thread_local bool mount_is_resent;
static _Thread_local const void *request_body;

static bool takes_privileges(const struct fuse_in_header *header)
{
    const void *body = header + 1;
    if (header->opcode == FUSE_WRITE)
        return ((const struct fuse_write_in *)body)->write_flags & WIRE_WRITE_KILL_SUIDGID;
    return header->opcode == FUSE_SETATTR &&
           ((const struct fuse_setattr_in *)body)->valid & WIRE_SETATTR_KILL_SUIDGID;
}

/* libfuse assumes a buffer of its own size, which grows with the size of a page. */
static ssize_t read_request(int fd, void *data, size_t n, void *userdata)
{
    const struct node_mount *mount = userdata;
    if (n > MOUNT_REQUEST_MAX)
        n = MOUNT_REQUEST_MAX;
    return mount->is_initialized && mount->can_resend ? read(fd, data, n) : mount_requests_read(fd, data, n);
}

static bool needs_reply(const struct fuse_in_header *header)
{
    return header->opcode != FUSE_FORGET && header->opcode != FUSE_BATCH_FORGET &&
           header->opcode != FUSE_INTERRUPT;
}

static void note_init(struct node_mount *mount, const struct fuse_buf *request)
{
    mount_state_set_init(mount, request->mem, request->size);
    mount->init = mount->saved.init.header.unique;
    mount->can_resend = mount_requests_can_resend(&mount->saved.init.body);
    passthrough_offered(mount, &mount->saved.init.body);
}

/* Until a mount is LIVE, the loop neither invalidates its cache nor unmounts it, so programs must not use it
 * yet. The wait is limited in case the request comes from the worker that mounts it. */
static void wait_until_live(const struct node_mount *mount)
{
    for (unsigned i = 0; i < VISITS_MS && mount->is_opening && !mount->threads.stops; i++)
        usleep(1000);
}

static void dispatch_request(struct node_mount *mount, const struct fuse_buf *request)
{
    const struct fuse_in_header *header = request->mem;
    const bool is_tracked = !mount->can_resend && needs_reply(header) && header->opcode != FUSE_INIT;
    mount_request = mount_requests_id(header->unique);
    request_body = header + 1;
    mount_is_resent = mount_request != header->unique;
    mount_takes_privileges = takes_privileges(header);
    if (header->opcode == FUSE_INIT)
        note_init(mount, request);
    else
        atomic_store_explicit(&mount->last_request, mount_request, memory_order_relaxed);
    if (is_tracked)
        mount_requests_begin(mount, header);
    if (header->opcode != FUSE_INIT)
        wait_until_live(mount);
    fuse_session_process_buf(mount->session, request);
    if (is_tracked)
        mount_requests_keep(mount, header);
    if (header->opcode == FUSE_INIT)
        mount->is_initialized = true;
}

static void accept_flag(const struct node_mount *mount, struct wire_init_reply *answer, uint32_t flag2,
                        bool is_wanted)
{
    if (is_wanted && wire_offers(&mount->saved.init.body, flag2)) {
        answer->flags |= WIRE_INIT_EXT;
        answer->flags2 |= flag2;
    }
}

static void amend_init(struct node_mount *mount, const struct iovec *body)
{
    struct wire_init_reply *answer = body->iov_base;
    mount->init = 0;
    if (body->iov_len >= sizeof *answer) {
        passthrough_accept(mount, answer);
        accept_flag(mount, answer, WIRE_ALLOW_IDMAP, mount->options.allows_idmap);
        accept_flag(mount, answer, WIRE_DIRECT_IO_ALLOW_MMAP,
                    mount->options.read_only || mount->options.shared);
    }
    if (body->iov_len >= offsetof(struct wire_init_reply, max_background))
        answer->flags |= FUSE_PARALLEL_DIROPS | WIRE_HANDLE_KILLPRIV_V2;
}

static _Thread_local bool replies_unlocked;

void mount_session_reply_unlocked(fuse_req_t req, const void *data, size_t n)
{
    replies_unlocked = true;
    fuse_reply_buf(req, data, n);
    replies_unlocked = false;
}

static ssize_t write_answer(int fd, struct iovec *parts, int n, void *userdata)
{
    struct node_mount *mount = userdata;
    const uint64_t unique = ((const struct fuse_out_header *)parts[0].iov_base)->unique;
    ssize_t written;
    int error;
    if (unique == 0 /* a notification */ || replies_unlocked)
        return writev(fd, parts, n);
    if (unique == mount->init && n > 1)
        amend_init(mount, &parts[1]);
    mount_state_commit(mount);
    written = writev(fd, parts, n);
    error = errno;
    mount_requests_end(mount, mount_requests_id(unique));
    errno = error;
    return written;
}

static void want(struct fuse_conn_info *connection, unsigned capability, bool wanted)
{
    connection->want &= ~capability;
    if (wanted)
        connection->want |= connection->capable & capability;
}

/* One flag covers reads and writes. After an asynchronous direct write the kernel would leave pages that it read meanwhile, with
 * the old bytes. */
bool mount_session_has_parallel_direct_reads(const struct node_mount *mount)
{
    return mount->options.read_only && !mount->options.shared;
}

static void op_init(void *userdata, struct fuse_conn_info *connection)
{
    const struct node_mount *mount = userdata;
    connection->max_write = MOUNT_DATA_MAX;
    connection->max_readahead = MOUNT_DATA_MAX;
    connection->max_background = BACKGROUND_MAX;
    connection->congestion_threshold = CONGESTION_THRESHOLD;
    want(connection, FUSE_CAP_AUTO_INVAL_DATA, false); /* it drops a file's pages after each write */
    /* Without this, the kernel drops the pages of a file whose size another node has changed. With this, it
     * keeps the last page, whose rest it has zeroed (fuse_change_attributes), and a file that grows again
     * would show those zeros. */
    want(connection, FUSE_CAP_EXPLICIT_INVAL_DATA,
         !mount->options.shared && mount->options.follow == NODE_MOUNT_FOLLOW_OFF);
    want(connection, FUSE_CAP_CACHE_SYMLINKS, true);
    want(connection, FUSE_CAP_READDIRPLUS, !mount->options.shared);
    want(connection, FUSE_CAP_READDIRPLUS_AUTO, !mount->options.shared);
    want(connection, FUSE_CAP_ASYNC_READ, true);
    want(connection, FUSE_CAP_ASYNC_DIO, mount_session_has_parallel_direct_reads(mount));
    want(connection, FUSE_CAP_ATOMIC_O_TRUNC, mount->options.shared); /* Otherwise a SETATTR follows. */
    want(connection, FUSE_CAP_POSIX_LOCKS,
         !mount->options.read_only || mount->options.shared); /* lock_calls.c */
    want(connection, FUSE_CAP_FLOCK_LOCKS, true);
    want(connection, FUSE_CAP_HANDLE_KILLPRIV, false);
    want(connection, FUSE_CAP_POSIX_ACL, true);
    want(connection, FUSE_CAP_DONT_MASK, true); /* a directory's list stands in for the umask */
}

/* libfuse 3.14.0 skips the first eight bytes of the name, unless a distribution has patched it. So the name
 * and the value are taken from the request itself. */
static void op_setxattr(fuse_req_t req, fuse_ino_t number, const char *name, const char *value, size_t n,
                        int flags)
{
    const struct node_mount *mount = fuse_req_userdata(req);
    name = (const char *)request_body + WIRE_SETXATTR_SIZE;
    value = name + strlen(name) + 1;
    if (mount->shared.dentries != NULL)
        mount_shared_revalidate_setxattr(req, number, name, value, n, flags);
    else
        mount_xattr_on_setxattr(req, number, name, value, n, flags);
}

static void op_setattr(fuse_req_t req, fuse_ino_t number, struct stat *status, int what,
                       struct fuse_file_info *info)
{
    if (!mount_size_admit_setattr(fuse_req_userdata(req), number, what & FUSE_SET_ATTR_SIZE))
        fuse_reply_err(req, ESTALE);
    else
        mount_change_on_setattr(req, number, status, what, info);
}

static const struct fuse_lowlevel_ops OPERATIONS = {
    .init = op_init,
    .lookup = mount_lookup_on_lookup,
    .forget = mount_lookup_on_forget,
    .forget_multi = mount_lookup_on_forget_multi,
    .getattr = mount_lookup_on_getattr,
    .readlink = mount_lookup_on_readlink,
    .getxattr = mount_xattr_on_getxattr,
    .listxattr = mount_xattr_on_listxattr,
    .statfs = mount_lookup_on_statfs,
    .opendir = mount_directory_on_opendir,
    .readdir = mount_directory_on_readdir,
    .readdirplus = mount_directory_on_readdirplus,
    .releasedir = mount_file_on_release,
    .open = mount_file_on_open,
    .read = mount_file_on_read,
    .release = mount_file_on_release,
    .lseek = mount_file_on_lseek,
    .flush = mount_lock_calls_on_flush,
    .flock = mount_lock_calls_on_flock,
    .getlk = mount_lock_calls_on_getlk,
    .setlk = mount_lock_calls_on_setlk,
    .write = mount_write_on_write,
    .fallocate = mount_write_on_fallocate,
    .copy_file_range = mount_copy_on_copy_file_range,
    .fsync = mount_write_on_fsync,
    .fsyncdir = mount_write_on_fsyncdir,
    .mkdir = mount_names_on_mkdir,
    .symlink = mount_names_on_symlink,
    .mknod = mount_names_on_mknod,
    .create = mount_names_on_create,
    .unlink = mount_names_on_unlink,
    .rmdir = mount_names_on_rmdir,
    .rename = mount_names_on_rename,
    .link = mount_names_on_link,
    .setattr = op_setattr,
    .setxattr = op_setxattr,
    .removexattr = mount_xattr_on_removexattr,
};

/* Threads */

static void on_ended(void *context)
{
    struct node_mount *mount = context;
    if (mount->state != MOUNT_GONE)
        mount_end_noticed(mount);
    mounts_let_go(mount);
}

/* Returns false if no request has that id. */
static bool reply_error(struct node_mount *mount, uint64_t unique, int error)
{
    const struct fuse_out_header answer = {.len = sizeof answer, .error = -error, .unique = unique};
    return write(fuse_session_fd(mount->session), &answer, sizeof answer) >= 0;
}

static void admit_request(struct node_mount *mount, const struct fuse_buf *request)
{
    const struct fuse_in_header *header = request->mem;
    const bool is_resent = header->unique != mount_requests_id(header->unique) && needs_reply(header);
    if (!is_resent || !mount->mounts->follows_crash)
        dispatch_request(mount, request);
    else if (!mount_crash_retry(mount, request, dispatch_request))
        (void)reply_error(mount, header->unique, EIO);
}

/* Returns false if the connection has ended. */
static bool serve_request(struct mount_slot *slot, struct fuse_buf *request)
{
    struct node_mount *mount = slot->mount;
    const struct fuse_in_header *header;
    int size;
    mount_barrier_mark(slot, true);
    size = fuse_session_receive_buf(mount->session, request);
    header = request->mem;
    mount_barrier_mark(slot, size > 0 && header->opcode == FUSE_RELEASE);
    if (size > 0 && !atomic_load(&mount->refuses))
        admit_request(mount, request);
    else if (size > 0 && needs_reply(header))
        (void)reply_error(mount, header->unique, ENOTCONN);
    mount_barrier_mark(slot, false);
    return (size > 0 || size == -EINTR) && !fuse_session_exited(mount->session);
}

/* The mount is kept until the loop hears that the connection has ended, or until its threads are stopped. */
static int start_threads(struct node_mount *mount)
{
    assert(!mount->is_served);
    mount->ended = (struct node_post){.call = on_ended, .context = mount};
    mounts_keep(mount);
    mount->is_served = true;
    const int rv = mount_threads_begin(mount, serve_request);
    if (rv != 0) {
        mount->is_served = false;
        mounts_let_go(mount);
    }
    return rv;
}

/* Beginning and end */

static int make_session(struct node_mount *mount)
{
    char options[GOSSIP_VOLUME_NAME_MAX + 128], program[] = "remora", flag[] = "-o";
    char *arguments[] = {program, flag, options, NULL};
    struct fuse_args args = FUSE_ARGS_INIT(3, arguments);
    struct fuse_lowlevel_ops operations = OPERATIONS;
    if (mount->options.shared && ((mount->shared.recent = mount_shared_recent_new()) == NULL ||
                                  (mount->shared.walks = mount_shared_walk_new()) == NULL))
        return REPLICA_E_NOMEM;
    if (mount->options.shared)
        mount_shared_calls_install(&operations);
    if (mount->options.cache_time_ms != 0) {
        if (mount_shared_dentries_open(mount) != 0)
            return REPLICA_E_NOMEM;
        mount_shared_revalidate_install(mount, &operations);
    }
    snprintf(options, sizeof options, "fsname=remora:%s,subtype=remora,default_permissions%s%s",
             mount->volume_name, mount->options.read_only ? ",ro" : "", geteuid() == 0 ? ",allow_other" : "");
    fuse_set_log_func(listen_to_libfuse);
    mount->session = fuse_session_new(&args, &operations, sizeof operations, mount);
    fuse_opt_free_args(&args);
    return mount->session == NULL ? REPLICA_E_NOMEM : 0;
}

/* fd -1: libfuse mounts the path. */
static bool connect_session(struct node_mount *mount, int fd)
{
    static const struct fuse_custom_io IO = {.read = read_request, .writev = write_answer};
    char given[32];
    snprintf(given, sizeof given, "/dev/fd/%d", fd);
    return fuse_session_mount(mount->session, fd >= 0 ? given : mount->path) == 0 &&
           fuse_session_custom_io(mount->session, &IO, fuse_session_fd(mount->session)) == 0;
}

/* A descriptor that is mounted already is given to libfuse by its number. That is so for root, too: libfuse
 * would keep the path of each mount for ever, unless it unmounted it itself. */
static int attach(struct node_mount *mount)
{
    int fd = mount->options.fd, rv = 0;
    if (mount->waiting != NULL && (fd = fcntl(*mount->waiting, F_DUPFD_CLOEXEC, 0)) < 0)
        return REPLICA_E_IO;
    if (fd < 0 && mountd_client_has_helper())
        rv = mountd_client_mount(mount->path, mount->volume_name, mount->options.read_only, &fd, said);
    if (rv != 0)
        return complain(mount, rv);
    if (fd < 0 && geteuid() == 0 &&
        mount_point_attach(mount->path, mount->volume_name, mount->options.read_only, &fd) != 0) {
        snprintf(said, sizeof said, "%s", strerror(errno));
        return complain(mount, REPLICA_E_DENIED);
    }
    if (!connect_session(mount, fd))
        return complain(mount, REPLICA_E_DENIED);

    if (mount->options.fd < 0)
        mount->saved.device = mount_point_find_device(mount->path);
    return 0;
}

/* The answer to INIT lowers the read-ahead, so it comes first. */
static void tune(struct node_mount *mount)
{
    if (mount->options.fd >= 0)
        return;
    for (unsigned i = 0; i < VISITS_MS && !mount->is_initialized && !mount->threads.has_ended; i++)
        usleep(1000);
    /* Without root or a helper, the kernel's 128 KiB have to do. */
    if (mount->saved.device != 0 && mountd_kernel_tune(mount->saved.device) != 0)
        (void)mountd_client_tune(mount->path);
}

int mount_session_begin(struct node_mount *mount)
{
    int rv;
    assert(mount->session == NULL);
    said[0] = '\0';
    rv = make_session(mount);
    if (rv == 0)
        rv = attach(mount);
    if (rv == 0)
        mount_carry_hold(mount);
    if (rv == 0)
        rv = start_threads(mount);
    if (rv != 0) {
        if (mount->options.fd < 0 && mount->session != NULL && fuse_session_fd(mount->session) >= 0)
            (void)mount_point_detach(mount->path, true);
        mount_session_end(mount);
        return rv;
    }
    tune(mount);
    return 0;
}

/* The node may end while a worker ends the session: whoever comes first does it. Cancelling a thread instead
 * could lose the request that it has just read. */
static void stop_threads(struct node_mount *mount)
{
    if (!atomic_exchange(&mount->is_served, false))
        return;
    const bool has_ended = mount_threads_end(mount);
    mount_lock_calls_abandon(mount);
    if (!has_ended)
        mounts_let_go(mount);
}

/* The node's own calls into the kernel. Each keeps the session's descriptor in use, so that closing it would
 * not end them; and the node's end waits for the workers that make them. So they have to return while there
 * are threads that answer. */

bool mount_session_enter(struct node_mount *mount)
{
    atomic_fetch_add(&mount->visits, 1);
    if (!atomic_load(&mount->is_closed))
        return true;
    mount_session_leave(mount);
    return false;
}

void mount_session_leave(struct node_mount *mount)
{
    const unsigned visits = atomic_fetch_sub(&mount->visits, 1);
    assert(visits > 0);
}

/* True: none is left. */
static bool close_to_visits(struct node_mount *mount, unsigned patience_ms)
{
    atomic_store(&mount->is_closed, true);
    for (unsigned i = 0; i < patience_ms && atomic_load(&mount->visits) > 0; i++)
        usleep(1000);
    return atomic_load(&mount->visits) == 0;
}

/* What the loop was to answer comes again, and is refused with the rest. */
static void end_visits(struct node_mount *mount)
{
    if (close_to_visits(mount, 0) || !mount->is_served)
        return;
    atomic_store(&mount->refuses, true);
    (void)mountd_kernel_resend(fuse_session_fd(mount->session));
    if (!close_to_visits(mount, VISITS_MS))
        node_log(NODE_LOG_WARNING, "unmount", "path=\"%s\" text=\"the kernel still waits for an answer\"",
                 mount->path);
}

bool mount_session_is_disconnected(const struct node_mount *mount)
{
    assert(mount->state == MOUNT_LIVE);

    struct pollfd connection = {.fd = mount->session != NULL ? fuse_session_fd(mount->session) : -1};
    return poll(&connection, 1, 0) == 1 && (connection.revents & POLLERR) != 0;
}

int mount_session_pause(struct node_mount *mount)
{
    bool is_free;
    atomic_store(&mount->is_pausing,
                 true); /* A notification may wait for an edit that only the next node answers. */
    is_free = close_to_visits(mount, VISITS_MS);
    atomic_store(&mount->is_pausing, false);
    if (!is_free)
        return REPLICA_E_IO;
    stop_threads(mount);
    return 0;
}

int mount_session_adopt(struct node_mount *mount, int fd)
{
    atomic_store(&mount->is_closed, true);
    if (make_session(mount) != 0)
        return REPLICA_E_NOMEM;
    if (!connect_session(mount, fd))
        abort(); /* The descriptor is valid, so libfuse lacks a few bytes; the holder still has the mount. */
    return 0;
}

static void fail_request(struct node_mount *mount, uint64_t id)
{
    (void)reply_error(mount, id, EIO);
}

static int recover_requests(struct node_mount *mount)
{
    if (mount->can_resend)
        return mountd_kernel_resend(fuse_session_fd(mount->session)) == 0 ? 0 : REPLICA_E_IO;
    mount_buffer = malloc(MOUNT_DATA_MAX);
    if (mount_buffer == NULL)
        return REPLICA_E_NOMEM;
    mount_requests_recover(mount, fail_request, dispatch_request);
    free(mount_buffer);
    mount_buffer = NULL;
    return 0;
}

/* libfuse needs to see INIT. The kernel ignores the answer, unless the last node died before it could give
 * one. */
int mount_session_resume(struct node_mount *mount)
{
    int rv;
    dispatch_request(mount, &(struct fuse_buf){.mem = &mount->saved.init, .size = sizeof mount->saved.init});
    rv = recover_requests(mount);
    if (rv == 0)
        rv = start_threads(mount);
    atomic_store(&mount->is_closed, rv != 0);
    return rv;
}

/* The descriptor's number stays taken until the session is freed: late answers go to /dev/null. */
void mount_session_end(struct node_mount *mount)
{
    int nowhere;
    if (mount->session == NULL)
        return;
    end_visits(mount);
    stop_threads(mount);
    fuse_session_exit(mount->session);
    mount_carry_drop(mount);
    nowhere = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (nowhere >= 0 && fuse_session_fd(mount->session) >= 0)
        dup3(nowhere, fuse_session_fd(mount->session), O_CLOEXEC);
    if (nowhere >= 0)
        close(nowhere);
}

bool mount_session_expire(struct node_mount *mount, uint64_t number)
{
    return fuse_lowlevel_notify_inval_inode(mount->session, number, -1 /* no pages */, 0) != -ENOENT;
}

bool mount_session_can_expire_names(const struct node_mount *mount)
{
    return wire_offers(&mount->saved.init.body, WIRE_HAS_EXPIRE_ONLY);
}

bool mount_session_drops_wait_for_writeback(void)
{
    struct utsname kernel;
    return uname(&kernel) == 0 && strverscmp(kernel.release, "6.16") >= 0;
}

/* From Linux 6.19 on, fuse_reverse_inval_entry skipped negative dentries. Linux 7.2 has reverted that. */
bool mount_session_can_drop_missing_names(void)
{
    struct utsname kernel;

    if (uname(&kernel) != 0)
        return false;
    return strverscmp(kernel.release, "6.19") < 0 || strverscmp(kernel.release, "7.2") >= 0;
}

static enum mount_notifier_session state_of(void *context)
{
    struct node_mount *mount = context;
    if (atomic_load(&mount->is_pausing))
        return MOUNT_NOTIFIER_PAUSED;
    return atomic_load(&mount->refuses) || !mount->is_served ? MOUNT_NOTIFIER_ENDED : MOUNT_NOTIFIER_SERVED;
}

void mount_session_notify(struct node_mount *mount, struct replica_buffer *notices)
{
    if (notices->size > 0 && mount_session_enter(mount)) {
        const struct mount_notifier_header header = {
            .last_request = mount->last_request,
            .grace_s = (uint64_t)node_get_config(mount->node)->mount_timeout_s + NOTIFIER_MARGIN_S};
        mount_notifier_send(fuse_session_fd(mount->session), header, notices, state_of, mount);
        mount_session_leave(mount);
    }
    replica_buffer_clear(notices);
}

/* Returns false if the helper cannot do it. */
static bool look_up_by_helper(struct node_mount *mount, const char *path)
{
    if (!mount_session_enter(mount))
        return false;

    struct pollfd reply = {.fd = mountd_client_begin_lookup(fuse_session_fd(mount->session), path),
                           .events = POLLIN};
    while (reply.fd >= 0 && state_of(mount) == MOUNT_NOTIFIER_SERVED)
        if (poll(&reply, 1, HELPER_POLL_MS) > 0)
            break;
    const bool is_done = reply.fd >= 0 && mountd_client_end_lookup(reply.fd);

    mount_session_leave(mount);
    return is_done;
}

/* A view is lent to `remora run`, which mounts it in a user namespace unless its user is root. */
bool mount_session_can_look_up(const struct node_mount *mount)
{
    if (mount->options.fd < 0)
        return !mount->outlives_path;

    /* Another ordinary user has mounted it with fusermount3, which lets not even root in. */
    if (mount->options.user != 0 && mount->options.user != geteuid())
        return false;
    return !mount->is_lent && (mountd_client_has_helper() || geteuid() == 0);
}

void mount_session_look_up(struct node_mount *mount, const char *path, pid_t thread)
{
    struct replica_buffer notices = {0};
    char top[sizeof "/proc/2147483647/root" + sizeof mount->path];
    if (look_up_by_helper(mount, path))
        return;

    /* A mount that another process has made may exist only in the namespace of the program. */
    if (mount->options.fd >= 0 && thread > 0)
        snprintf(top, sizeof top, "/proc/%d/root%s", (int)thread, mount->path);
    else
        snprintf(top, sizeof top, "%s", mount->path);

    mount_notifier_add_lookup(&notices, top, path);
    mount_session_notify(mount, &notices);
    replica_buffer_close(&notices);
}
