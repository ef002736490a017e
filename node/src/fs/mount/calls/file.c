/* Open files: reading them. One node_file for each inode that anybody has open; it keeps its version whatever
 * is reloaded, removed or renamed. */
#include "fs/files/file_lease.h"
#include "fs/files/file_scattered.h"
#include "fs/files/file_source.h"
#include "fs/mount/calls/audited.h"
#include "fs/mount/calls/direct.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/calls/read_around.h"
#include "fs/mount/calls/weights.h"
#include "fs/mount/edits/draft.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/edits/open_drafts.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/kernel/passthrough.h"
#include "fs/mount/kernel/repair.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/snapshot/grow.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"

#include "platform/process/lock.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* A draft that became a content while its name was looked up is to be looked up again; the picture that tells
 * it is at most a step of the loop away. */
#define ATTEMPTS_MAX 100
#define ATTEMPT_US   1000

/* A read-only view does not change within a term, so a file needs only one lookup in each. The first open in
 * each picture still makes one, to notice a failure of the whole view, such as a lost snapshot. */
static bool recall_entry(struct mount_inodes *inodes, const struct mount_inode *inode, uint64_t term,
                         struct replica_entry *ret_entry)
{
    pthread_mutex_lock(&inodes->lock);
    const bool is_known = inode->opened != NULL && inode->opened->term == term &&
                          inode->standing == MOUNT_LINKED && inodes->opened_in == inodes->newest;
    if (is_known)
        *ret_entry =
            (struct replica_entry){.kind = REPLICA_KIND_FILE,
                                   .size = inode->found.size,
                                   .mtime_ns = inode->found.mtime_ns,
                                   .blob = {.kind = REPLICA_BLOB_CONTENT, .content = inode->opened->content}};
    pthread_mutex_unlock(&inodes->lock);
    return is_known;
}

/* Only the kind, size, mtime and blob of the entry may be used. */
static int find_entry(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version)
{
    const uint64_t term = mount->options.read_only && !mount->options.shared ? mount_cache_term(mount) : 0;
    if (term != 0 && recall_entry(&mount->inodes, inode, term, &version->entry))
        return 0;
    const int rv = mount_lookup_at(mount, inode, version);
    if (rv != 0 || term == 0 || version->entry.blob.kind != REPLICA_BLOB_CONTENT)
        return rv;
    pthread_mutex_lock(&mount->inodes.lock);
    if (inode->opened == NULL)
        inode->opened = inodes_memory_take(&mount->inodes.memory, sizeof *inode->opened);
    if (inode->opened != NULL)
        *inode->opened = (struct mount_opened){term, version->entry.blob.content};
    mount->inodes.opened_in = inode->found.seen;
    pthread_mutex_unlock(&mount->inodes.lock);
    return 0;
}

static int open_version(struct node_mount *mount, struct mount_inode *inode, bool writer,
                        struct replica_version *version, struct node_file **ret_file)
{
    int rv = REPLICA_E_NOTFOUND;
    for (int i = 0; i < ATTEMPTS_MAX && rv == REPLICA_E_NOTFOUND; i++) {
        if (i > 0)
            usleep(ATTEMPT_US);
        rv = find_entry(mount, inode, version);
        if (rv == REPLICA_E_STALE && mount->options.shared && !writer &&
            mount_shared_recent_find_file(mount, inode, version))
            rv = 0;
        if (rv == 0)
            rv = node_files_open(node_get_files(mount->node), &mount->origin, &version->entry, ret_file);
    }
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_STALE : rv;
}

void mount_file_count_open(struct mount_inodes *inodes, struct mount_inode *inode, bool writer)
{
    assert(node_lock_is_held(&inodes->lock));
    inode->opens++;
    inode->users++;
    inode->writers += writer;
    if (writer && inode->writers == 1)
        replica_list_prepend(&inodes->writable, &inode->among_writable);
}

static void uncount_writer(struct mount_inodes *inodes, struct mount_inode *inode)
{
    assert(node_lock_is_held(&inodes->lock));
    if (--inode->writers > 0)
        return;
    replica_list_remove(&inodes->writable, &inode->among_writable);
    replica_save_end(&inode->save.rules);
    mount_direct_reset(inode);
}

/* file: taken; it has that blob. Errors: AGAIN (the file of a shared mount has changed since it was looked
 * up). */
static int open_first(struct node_mount *mount, struct mount_inode *inode, struct node_file *file,
                      const struct replica_blob *blob, bool writer)
{
    bool is_outdated;
    pthread_mutex_lock(&mount->inodes.lock);
    is_outdated =
        mount->options.shared && inode->file == NULL &&
        !mount_inodes_bind_has_bytes(inode, mount_attributes_hash_blob(&mount->origin.volume, blob));
    if (inode->file == NULL && !is_outdated) {
        inode->file = file;
        file = NULL;
    }
    if (!is_outdated)
        mount_file_count_open(&mount->inodes, inode, writer);
    pthread_mutex_unlock(&mount->inodes.lock);
    if (file != NULL) /* somebody else was faster */
        node_files_release(&file);
    return is_outdated ? REPLICA_E_AGAIN : 0;
}

int mount_file_open(struct node_mount *mount, struct mount_inode *inode, bool writer)
{
    const uint64_t snapshot = mount->snapshot;
    struct replica_version version;
    struct node_file *file = NULL;
    int rv;
    pthread_mutex_lock(&mount->inodes.lock);
    if (inode->file != NULL) {
        rv = mount_repair_has_damaged_backing(inode) ? REPLICA_E_STALE : 0;
        if (rv == 0)
            mount_file_count_open(&mount->inodes, inode, writer);
        pthread_mutex_unlock(&mount->inodes.lock);
        return rv;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    replica_version_init(&version);
    do {
        rv = open_version(mount, inode, writer, &version, &file);
        if (rv == 0)
            rv = open_first(mount, inode, file, &version.entry.blob, writer);
    } while (rv == REPLICA_E_AGAIN);
    if (rv == 0)
        mount_grow_track(mount, inode, &version.entry, snapshot);
    replica_version_close(&version);
    return rv;
}

void mount_file_adopt(struct node_mount *mount, struct mount_inode *inode, struct node_file **file,
                      bool writer)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (inode->file == NULL) { /* else somebody has looked it up and opened it already: it is the same */
        inode->file = *file;
        *file = NULL;
    }
    mount_file_count_open(&mount->inodes, inode, writer);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_grow_track(mount, inode, NULL, mount->snapshot);
}

/* Lock held. An O_PATH descriptor can still ask for the size after the file has been closed and unlinked. */
static void keep_size(struct mount_inode *inode)
{
    struct node_file_times times;
    if (inode->file == NULL || (!inode->is_mtime_moving && inode->standing != MOUNT_UNLINKED))
        return;
    node_files_look(inode->file, &times);
    inode->found.size = times.size;
    if (inode->is_mtime_moving || times.is_unnamed)
        inode->found.mtime_ns = times.mtime_ns;
}

void mount_file_close(struct node_mount *mount, struct mount_inode *inode, bool writer)
{
    const struct replica_contents_copy stored =
        inode->file != NULL ? node_file_source_copy(inode->file) : (struct replica_contents_copy){0};
    struct node_file *file = NULL;
    int32_t copy = 0;
    pthread_mutex_lock(&mount->inodes.lock);
    mount_repair_check_copy(inode, &stored);
    if (writer)
        uncount_writer(&mount->inodes, inode);
    if (--inode->opens == 0) {
        if (inode->pages == PAGES_DROPPED)
            inode->pages = PAGES_CURRENT;
        if (atomic_exchange(&inode->is_behind, false))
            inode->pages = PAGES_OLD;
        if (inode->copy != 0 && passthrough_has_alias(mount, inode)) /* repair.c has not tracked its pages. */
            inode->pages = PAGES_OLD;
        mount_inodes_lineage_leave(&mount->inodes, inode);
        keep_size(inode);
        mount_inodes_saved_update(&mount->inodes, inode);
        mount_grow_untrack(inode);
        mount_open_drafts_remove(mount, inode);
        file = inode->file;
        copy = inode->copy;
        inode->file = NULL;
        inode->copy = 0;
        inode->cached_ids = 0;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    passthrough_close(mount, copy);
    if (file != NULL)
        node_files_release(&file);
    mount_inodes_leave(&mount->inodes, inode);
}

struct mount_inode *mount_file_inode(fuse_req_t req, fuse_ino_t number)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    assert(inode != NULL);
    mount_inodes_leave(&mount->inodes, inode);
    return inode;
}

bool mount_file_is_open(struct node_mount *mount, const struct mount_inode *inode)
{
    bool is_open;
    pthread_mutex_lock(&mount->inodes.lock);
    is_open = inode->opens > 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_open;
}

void mount_file_outdate(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->pages = PAGES_OLD;
    mount_direct_reset(inode);
    mount_inodes_saved_update(&mount->inodes, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Of one that the kernel opens: else it drops them, once it has the answer. */
static bool has_current_pages(struct node_mount *mount, struct mount_inode *inode, uint64_t handle)
{
    const struct replica_contents_copy stored = node_file_source_copy(inode->file);
    bool is_current;
    pthread_mutex_lock(&mount->inodes.lock);
    assert(inode->opens > 0);
    mount_repair_check_copy(inode, &stored);
    if (inode->pages == PAGES_OLD && !mount_repair_has_damaged_backing(inode))
        inode->pages = PAGES_DROPPED;
    inode->dropper = handle;
    is_current = inode->pages == PAGES_CURRENT;
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_current;
}

bool mount_file_may_write(const struct fuse_file_info *info)
{
    return (info->flags & O_ACCMODE) != O_RDONLY || info->flags & O_TRUNC;
}

static int open_removed_lock_file(struct node_mount *mount, struct mount_inode *inode)
{
    const struct replica_entry empty = {.kind = REPLICA_KIND_FILE, .blob.kind = REPLICA_BLOB_INLINE};
    struct node_file *file = NULL;
    const int rv = node_files_open(node_get_files(mount->node), &mount->origin, &empty, &file);
    if (rv == 0)
        mount_file_adopt(mount, inode, &file, true);
    if (file != NULL)
        node_files_release(&file);
    return rv;
}

static int open_for_writing(fuse_req_t req, struct mount_inode *inode)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const int rv = inode->standing == MOUNT_STALE ? REPLICA_E_STALE : mount_file_open(mount, inode, true);
    return rv == REPLICA_E_STALE && mount_shared_recent_tolerates_race(req, inode)
               ? open_removed_lock_file(mount, inode)
               : rv;
}

/* No release follows an open that has failed or was interrupted. */
static void reply_open(fuse_req_t req, struct mount_inode *inode, struct fuse_file_info *info, int32_t copy,
                       int code)
{
    struct node_mount *mount = fuse_req_userdata(req);
    if (code == 0 && passthrough_reply(req, info, copy) == 0)
        return;
    if (!info->keep_cache)
        mount_file_outdate(mount, inode);
    mount_handles_close(mount, info->fh);
    if (code != 0)
        fuse_reply_err(req, mount_attributes_errno(code));
}

static void on_truncated(struct mount_change *change, int code)
{
    if (code == REPLICA_E_STALE && mount_shared_recent_tolerates_race(change->req, change->inode))
        code = 0;
    reply_open(change->req, change->inode, &change->info, 0, code);
}

/* Only a shared mount gets O_TRUNC here. It could not tell a SETATTR of open(2) from one of truncate(2),
 * which it must commit. */
static void truncate_opened(fuse_req_t req, struct mount_inode *inode, const struct fuse_file_info *info)
{
    struct mount_change change = {.mount = fuse_req_userdata(req),
                                  .req = req,
                                  .inode = inode,
                                  .done = on_truncated,
                                  .info = *info,
                                  .old_size = mount_is_resent ? UINT64_MAX : 0};
    change.takes_privileges = fuse_req_ctx(req)->uid != 0 && mount_change_has_privileges(change.mount, inode);
    mount_change_truncate(&change, 0);
}

/* Only the pages of the first id are tracked, so an alias never keeps any. */
void mount_file_finish_open(fuse_req_t req, struct mount_inode *inode, uint64_t id,
                            struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    const int32_t copy = passthrough_open(mount, inode, id);
    if (copy < 0) {
        info->keep_cache = 1; /* This open has not promised to drop any pages. */
        reply_open(req, inode, info, 0, copy);
        return;
    }
    info->keep_cache = id == inode->number && has_current_pages(mount, inode, info->fh);

    /* In writable and shared mounts the node keeps POSIX locks, so a reader needs its flush too: that close ends the process's locks on the file, also those that
     * it takes later through another descriptor. */
    info->noflush = mount->options.read_only && !mount->options.shared;
    info->direct_io = mount_direct_suits(mount, inode, info);
    if (copy == 0 && mount_weights_bypass_cache(req, inode))
        info->direct_io = 1;
    if (info->flags & O_TRUNC)
        truncate_opened(req, inode, info);
    else
        reply_open(req, inode, info, copy, 0);
}

/* A model's weights have prefetchers of their own. The size is tested first, because that needs no path. */
static bool is_traced(struct node_mount *mount, struct mount_inode *inode)
{
    struct node_file_times times;

    node_files_look(inode->file, &times);
    return times.size <= REPLICA_CHUNK_SIZE || !mount_weights_is_model(mount, inode);
}

void mount_file_on_open(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    int rv = inode == NULL ? REPLICA_E_STALE : 0;
    /* Whoever mounted it may have made it writable since, and what the kernel reads itself it would write,
     * too. */
    if (mount->options.read_only && mount_file_may_write(info))
        rv = REPLICA_E_READONLY;
    if (rv == 0)
        rv = mount_open_drafts_admit(mount, inode, mount_file_may_write(info), fuse_req_ctx(req)->pid);
    if (rv == 0)
        rv = mount_audited_inode(req, inode, "open", mount_audited_access(info));
    if (rv == 0)
        rv = mount_file_may_write(info) ? open_for_writing(req, inode) : mount_file_open(mount, inode, false);
    if (rv == 0)
        rv = mount_handles_open(mount, mount_request, inode, mount_file_may_write(info),
                                mount_opening_of(req, info));
    if (rv == 0) {
        mount_open_drafts_add(mount, inode, mount_file_may_write(info), fuse_req_ctx(req)->pid);
        node_file_lease_charge(inode->file, (uint64_t)fuse_req_ctx(req)->pid);
        if (!mount_file_may_write(info))
            node_file_use_open(inode->file, is_traced(mount, inode));
        if (!mount->options.read_only && !mount_file_may_write(info) && !(info->flags & O_DIRECT))
            mount_pages_fill(mount, inode);
        info->fh = mount_request;
        mount_saves_note_open(mount, inode, info);
        if (!mount_weights_preload(req, inode, number, info))
            mount_file_finish_open(req, inode, number, info);
    } else {
        fuse_reply_err(req, mount_attributes_errno(
                                rv)); /* of ESTALE the kernel looks the name up again, and comes back */
    }
    if (inode != NULL)
        mount_inodes_leave(&mount->inodes, inode);
}

void mount_file_on_release(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info)
{
    passthrough_note_release(fuse_req_userdata(req), number);
    mount_saves_release(fuse_req_userdata(req), number, info);
    fuse_reply_err(req, 0);
}

/* Reading. An answer that is shorter than what was asked for ends the file for the kernel, and whoever has
 * mapped it is killed: so it is all, up to the end, or an error. */

struct reading {
    struct node_file_scattered_reading later; /* first */
    struct node_mount *mount;
    fuse_ino_t number;
    fuse_req_t req;
    struct mount_interrupt interrupt;
    char data[];
};

/* The journal notes a request that cannot be resent, or that has been (requests.h), so its reply needs
 * locks. */
static bool may_reply_mapped(const struct node_mount *mount)
{
    return mount->can_resend && !mount_is_resent && !mount->options.verifies;
}

/* context: a pointer to the request, which is NULL afterwards. */
static void reply_mapped(void *context, const void *data, size_t n)
{
    fuse_req_t *req = context;
    mount_session_reply_unlocked(*req, data, n);
    *req = NULL;
}

static void drop_declined_pages(struct node_mount *mount, fuse_ino_t number)
{
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);

    if (inode == NULL)
        return;
    mount_pages_drop(mount, inode);
    mount_inodes_leave(&mount->inodes, inode);
}

static void on_read(struct node_file_reading *done, int code, size_t n)
{
    struct reading *reading = (struct reading *)done;
    if (code == REPLICA_E_AGAIN && reading->req != NULL)
        mount_read_around_note_declined(mount_file_inode(reading->req, reading->number));
    if (code == 0 && reading->later.scattered.ends_declining)
        drop_declined_pages(reading->mount, reading->number);
    if (code == 0 && reading->req != NULL)
        fuse_reply_buf(reading->req, reading->data, n);
    else if (code != 0)
        fuse_reply_err(reading->req, reading->interrupt.is_due ? EINTR : mount_attributes_errno(code));
    mounts_let_go(reading->mount);
    free(reading);
}

static bool is_interrupted(struct node_file_reading *waiting)
{
    struct reading *reading = (struct reading *)waiting;
    return mount_interrupt_poll(&reading->interrupt, reading->req);
}

/* The kernel names only the inode, so of a file's several names any one stands for all. */
static void locate_read(struct node_file_reading *waiting, struct node_file_place *ret_place)
{
    const struct reading *reading = (struct reading *)waiting;
    struct node_mount *mount = reading->mount;
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, reading->number);

    if (inode == NULL ||
        mount_inodes_path(&mount->inodes, inode, NULL, ret_place->text, &ret_place->path) != 0)
        ret_place->path = (struct replica_path){"", 0};
    ret_place->view = mount_versions_find_view(mount, &ret_place->path);

    if (inode != NULL)
        mount_inodes_leave(&mount->inodes, inode);
}

/* What has to come from other nodes is answered when it is here; this thread goes on. */
static void read_later(fuse_req_t req, fuse_ino_t number, size_t size, uint64_t offset,
                       const struct fuse_file_info *info)
{
    struct mount_inode *inode = mount_file_inode(req, number);
    struct reading *reading = malloc(sizeof *reading + size);
    if (reading == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    reading->req = req;
    reading->number = number;
    reading->mount = fuse_req_userdata(req);
    reading->interrupt = (struct mount_interrupt){
        .is_unannounced = info->flags & O_DIRECT && mount_session_has_parallel_direct_reads(reading->mount)};
    mounts_keep(reading->mount);
    reading->later.reading =
        (struct node_file_reading){.file = inode->file,
                                   .data = reading->data,
                                   .n = size,
                                   .offset = offset,
                                   .timeout_ms = mounts_read_timeout_ms(reading->mount),
                                   .verifies = reading->mount->options.verifies,
                                   .send = may_reply_mapped(reading->mount) ? reply_mapped : NULL,
                                   .context = &reading->req,
                                   .done = on_read,
                                   .is_abandoned = is_interrupted,
                                   .locate = locate_read};
    reading->later.scattered = (struct node_file_scattered){
        .may_decline = mount_read_around_may_decline(reading->mount, inode, size, offset, info)};

    if (mount_weights_is_model(reading->mount, inode))
        node_file_read_later(&reading->later.reading);
    else
        node_file_read_later_scattered(&reading->later);
}

void mount_file_on_read(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                        struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_file_inode(req, number);
    struct node_file *file = inode->file;
    size_t n = 0;
    int rv;
    if (size > MOUNT_DATA_MAX)
        size = MOUNT_DATA_MAX;
    if (mount_direct_read(req, inode, size, (uint64_t)offset))
        return;
    mount_read_around_note_read(mount, inode, size);
    mount_shared_pages_renew(mount, number, (uint64_t)offset, size);
    if (file != NULL && may_reply_mapped(mount) &&
        node_file_read_mapped(file, size, (uint64_t)offset, reply_mapped, &req))
        return;
    if (file == NULL)
        rv = REPLICA_E_STALE;
    else if (mount->options.verifies)
        rv = node_file_read_verified(file, mount_buffer, size, (uint64_t)offset, &n);
    else
        rv = node_file_read(file, mount_buffer, size, (uint64_t)offset, &n);
    if (rv == 0)
        fuse_reply_buf(req, mount_buffer, n);
    else if (rv == REPLICA_E_AGAIN)
        read_later(req, number, size, (uint64_t)offset, info);
    else
        fuse_reply_err(req, mount_attributes_errno(rv));
}

void mount_file_on_lseek(fuse_req_t req, fuse_ino_t number, off_t offset, int whence,
                         struct fuse_file_info *info)
{
    struct node_file *file = mount_file_inode(req, number)->file;
    uint64_t found;
    int rv = file == NULL ? REPLICA_E_STALE : node_file_seek(file, (uint64_t)offset, whence, &found);
    (void)info;
    if (rv == 0)
        fuse_reply_lseek(req, (off_t)found);
    else
        fuse_reply_err(req, rv == REPLICA_E_NOTFOUND ? ENXIO : mount_attributes_errno(rv));
}
