/* libfuse 3.14 has no functions for passthrough, so this file amends its replies. */
#include "fs/mount/kernel/passthrough.h"

#include "fs/files/file_source.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/kernel/repair.h"
#include "fs/mountd/client.h"
#include "fs/mountd/kernel.h"
#include "replica/contents_store.h"
#include "replica/error.h"

#include <string.h>
#include <unistd.h>

#define MINOR       40 /* of the protocol that has it */
#define STACK_DEPTH 1  /* the copies lie on a plain file system, not on overlayfs */

/* The kernel cannot exchange the backing file of an open inode, so only files that never grow can have one (grow.h). */
static bool is_eligible(const struct node_mount_options *options, bool is_large)
{
    return options->read_only && !options->verifies && !options->shared &&
           (options->follow == NODE_MOUNT_FOLLOW_OFF ||
            (is_large && options->version.kind == REPLICA_VIEW_TAG));
}

void passthrough_offered(struct node_mount *mount, const struct wire_init_request *request)
{
    atomic_store(&mount->passes,
                 wire_offers(request, WIRE_PASSTHROUGH) && is_eligible(&mount->options, true));
}

void passthrough_accept(struct node_mount *mount, struct wire_init_reply *answer)
{
    if (!atomic_load(&mount->passes))
        return;
    answer->minor = MINOR;
    answer->flags |= WIRE_INIT_EXT;
    answer->flags2 |= WIRE_PASSTHROUGH;
    answer->max_stack_depth = STACK_DEPTH;
}

/* Errors: those of mountd_client_register. What the kernel refuses once, because the node is not root or its data is on
 * overlayfs, it always will. */
static int32_t register_copy(int fuse, int fd)
{
    int32_t copy;
    if (mountd_client_has_helper())
        return mountd_client_register(fuse, fd);
    copy = mountd_kernel_register(fuse, fd);
    return copy > 0 ? copy : REPLICA_E_REFUSED;
}

static int32_t register_file(struct node_mount *mount, struct node_file *file)
{
    int32_t copy;
    int fd;
    node_file_source_check_briefly(file);
    if (node_file_read_fd(file, &fd) != 0)
        return 0;
    copy = register_copy(fuse_session_fd(mount->session), fd);
    close(fd);
    if (copy == REPLICA_E_REFUSED)
        atomic_store(&mount->passes, false);
    return copy > 0 ? copy : 0;
}

bool passthrough_has_alias(const struct node_mount *mount, const struct mount_inode *inode)
{
    return mount_found_is_large(&inode->found) && is_eligible(&mount->options, true);
}

static uint8_t bit_of(const struct mount_inode *inode, uint64_t id)
{
    return id == inode->number ? MOUNT_ID_FIRST : MOUNT_ID_ALIAS;
}

/* Lock held. The bit of the id that is open with passthrough, or 0. */
static uint8_t passing_id(const struct mount_inode *inode)
{
    if (inode->copy == 0)
        return 0;
    return inode->cached_ids & MOUNT_ID_FIRST ? MOUNT_ID_ALIAS : MOUNT_ID_FIRST;
}

static bool must_pass(struct node_mount *mount, const struct mount_inode *inode, uint64_t id)
{
    if (!mount->options.read_only)
        return false;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool passes = passing_id(inode) == bit_of(inode, id);
    pthread_mutex_unlock(&mount->inodes.lock);
    return passes;
}

bool passthrough_awaits_check(struct node_mount *mount, struct mount_inode *inode, uint64_t id)
{
    return must_pass(mount, inode, id) && node_file_source_unchecked(inode->file) > 0;
}

/* The repair of a damaged file gives the node a new copy, but the inode keeps the old one (repair.h). */
static bool has_unfit_backing(struct node_mount *mount, struct mount_inode *inode)
{
    if (node_file_source_unchecked(inode->file) > 0 || node_file_source_is_damaged(inode->file))
        return true;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_damaged = mount_repair_has_damaged_backing(inode);
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_damaged;
}

/* Lock held. */
static bool needs_copy(const struct node_mount *mount, const struct mount_inode *inode, uint8_t id_bit)
{
    return inode->copy == 0 && !(inode->cached_ids & id_bit) && atomic_load(&mount->passes) &&
           (inode->found.draft || inode->found.size > REPLICA_CONTENTS_PACKED_MAX) &&
           is_eligible(&mount->options, mount_found_is_large(&inode->found));
}

/* A copy is not used if damage was found during its registration, because repair.c would miss it. */
int32_t passthrough_open(struct node_mount *mount, struct mount_inode *inode, uint64_t id)
{
    const uint8_t id_bit = bit_of(inode, id);
    const uint64_t damages = atomic_load(&mount->inodes.damages);
    int32_t unused = 0;

    if (must_pass(mount, inode, id) && has_unfit_backing(mount, inode))
        return REPLICA_E_STALE;

    pthread_mutex_lock(&mount->inodes.lock);
    if (needs_copy(mount, inode, id_bit)) {
        pthread_mutex_unlock(&mount->inodes.lock);
        unused = register_file(mount, inode->file);
        pthread_mutex_lock(&mount->inodes.lock);
    }
    if (unused != 0 && needs_copy(mount, inode, id_bit) && damages == atomic_load(&mount->inodes.damages)) {
        inode->copy = unused;
        unused = 0;

        /* passing_id tells by this bit that the copy belongs to the alias. */
        if (id_bit == MOUNT_ID_ALIAS)
            inode->cached_ids |= MOUNT_ID_FIRST;
    }

    const int32_t copy = passing_id(inode) == id_bit ? inode->copy : 0;
    if (copy == 0)
        inode->cached_ids |= id_bit;
    if (copy != 0 || passthrough_has_alias(mount, inode))
        mount_handles_save_modes(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
    passthrough_close(mount, unused);
    return copy;
}

/* The pages of a load without passthrough are a second copy of the file. The next open with passthrough would have to drop them,
 * which takes a third as long as its load. */
void passthrough_note_release(struct node_mount *mount, uint64_t id)
{
    struct mount_inode *inode = atomic_load(&mount->passes) ? mount_inodes_use(&mount->inodes, id) : NULL;
    if (inode == NULL)
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool has_pages = passthrough_has_alias(mount, inode) && inode->opens == 1 && inode->copy == 0;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (has_pages && node_file_source_unchecked(inode->file) <= NODE_FILE_BRIEF_CHECK_MAX &&
        node_file_source_is_whole(inode->file))
        mount_pages_drop(mount, inode);
    mount_inodes_leave(&mount->inodes, inode);
}

/* 0: there is none. */
static int32_t take_unclosed(struct node_mount *mount)
{
    int32_t copy = 0;
    pthread_mutex_lock(&mount->lock);
    if (mount->unclosed.size > 0) {
        mount->unclosed.size -= sizeof copy;
        memcpy(&copy, mount->unclosed.data + mount->unclosed.size, sizeof copy);
    }
    pthread_mutex_unlock(&mount->lock);
    return copy;
}

/* A registered file keeps its disk space, so an id that cannot be closed while the helper restarts is closed with the next one.
 * Their number is bounded by the files that were open, because nothing is registered meanwhile. */
void passthrough_close(struct node_mount *mount, int32_t copy)
{
    if (copy > 0 && !mountd_client_has_helper()) {
        (void)mountd_kernel_unregister(fuse_session_fd(mount->session), copy);
        return;
    }
    while (copy > 0 &&
           mountd_client_unregister(fuse_session_fd(mount->session), copy) != REPLICA_E_UNAVAILABLE)
        copy = take_unclosed(mount);
    if (copy > 0) {
        pthread_mutex_lock(&mount->lock);
        (void)replica_buffer_append(&mount->unclosed, &copy, sizeof copy);
        pthread_mutex_unlock(&mount->lock);
    }
}

int passthrough_reply(fuse_req_t req, const struct fuse_file_info *info, int32_t copy)
{
    const struct wire_open_reply answer = {
        .fh = info->fh, .open_flags = WIRE_OPEN_PASSTHROUGH | WIRE_OPEN_NOFLUSH, .backing_id = copy};
    return copy == 0 ? fuse_reply_open(req, info) : fuse_reply_buf(req, (const char *)&answer, sizeof answer);
}
