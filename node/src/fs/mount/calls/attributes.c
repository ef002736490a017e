/* What the kernel is told of an inode, and the errors that programs see. */
#include "fs/mount/calls/direct.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/size.h"
#include "fs/mount/snapshot/changes.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/twins.h"
#include "fs/mount/snapshot/versions.h"

#include "platform/process/descriptors.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/timespec.h"

#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <string.h>
#include <sys/sysmacros.h>

#define BLOCK_SIZE 512        /* of st_blocks */
#define HOLE_MIN   (64 << 10) /* contents have no smaller ones */

int mount_attributes_errno(int code)
{
    switch (code) {
    case 0:
        return 0;
    case EINTR: /* interrupt.h and open_drafts.h; the library has no codes for these */
    case EMFILE:
        return code;
    case REPLICA_E_NOMEM:
        return ENOMEM;
    case REPLICA_E_NOTFOUND:
        return ENOENT;
    case REPLICA_E_EXISTS:
        return EEXIST;
    case REPLICA_E_NOSPACE:
        return node_descriptors_are_left() ? ENOSPC : ENFILE;
    case REPLICA_E_LIMIT:
        return ENOSPC;
    case REPLICA_E_QUOTA:
        return EDQUOT;
    case REPLICA_E_TOOBIG:
        return EFBIG;
    case REPLICA_E_INVALID:
        return EINVAL;
    case REPLICA_E_NOTDIR:
        return ENOTDIR;
    case REPLICA_E_ISDIR:
        return EISDIR;
    case REPLICA_E_NOTEMPTY:
        return ENOTEMPTY;
    case REPLICA_E_READONLY:
        return EROFS;
    case REPLICA_E_PERM:
        return EPERM;
    case REPLICA_E_DENIED:
        return EACCES;
    case REPLICA_E_BUSY:
        return EBUSY;
    case REPLICA_E_STALE:
    case REPLICA_E_CHANGED:
    case REPLICA_E_DELETED:
        return ESTALE;
    case REPLICA_E_UNAVAILABLE:
        return ETIMEDOUT; /* its bytes are on nodes that do not answer: trying again may help */
    default:
        return EIO;
    }
}

_Static_assert(crypto_shorthash_KEYBYTES == REPLICA_ID_SIZE, "a volume's id salts its hashes");
_Static_assert(crypto_shorthash_BYTES == sizeof(uint64_t), "a hash is a number");

static const mode_t TYPES[] = {
    [REPLICA_KIND_FILE] = S_IFREG,         [REPLICA_KIND_DIRECTORY] = S_IFDIR,
    [REPLICA_KIND_SYMLINK] = S_IFLNK,      [REPLICA_KIND_FIFO] = S_IFIFO,
    [REPLICA_KIND_SOCKET] = S_IFSOCK,      [REPLICA_KIND_CHARACTER_DEVICE] = S_IFCHR,
    [REPLICA_KIND_BLOCK_DEVICE] = S_IFBLK,
};

uint64_t mount_attributes_hash_blob(const struct replica_id *volume, const struct replica_blob *blob)
{
    uint8_t bytes[1 + REPLICA_INLINE_MAX] = {(uint8_t)blob->kind};
    size_t n = 1;
    uint64_t hash;
    if (blob->kind == REPLICA_BLOB_INLINE) {
        assert(blob->size <=
               REPLICA_INLINE_MAX); /* entries that say otherwise are refused when they come in */
        memcpy(bytes + n, blob->data, blob->size);
        n += blob->size;
    } else if (blob->kind == REPLICA_BLOB_CONTENT) {
        replica_content_id_encode(&blob->content, bytes + n);
        n += REPLICA_CONTENT_ID_SIZE;
    } else {
        memcpy(bytes + n, &blob->draft, sizeof blob->draft);
        n += sizeof blob->draft;
    }
    crypto_shorthash((uint8_t *)&hash, bytes, n, volume->bytes);
    return hash | 1; /* 0: there are none */
}

/* What tells one version of a thing from another: 0 where there is one only. */
static uint64_t hash_bytes(const struct replica_id *volume, const struct replica_entry *entry)
{
    struct replica_blob target = {.kind = REPLICA_BLOB_INLINE};
    uint8_t digest[crypto_generichash_BYTES];
    if (entry->kind == REPLICA_KIND_FILE)
        return mount_attributes_hash_blob(volume, &entry->blob);
    if (entry->kind != REPLICA_KIND_SYMLINK)
        return 0;
    crypto_generichash(digest, sizeof digest, (const uint8_t *)entry->target, entry->target_size, NULL, 0);
    target.data = digest;
    target.size = sizeof digest;
    return mount_attributes_hash_blob(volume, &target);
}

/* Of the volume, the file (by its object, or its path in the volume) and its bytes. */
static uint64_t number_of(const struct node_mount *mount, struct replica_path path,
                          const struct replica_version *version, uint64_t bytes)
{
    const struct replica_id *volume = &mount->origin.volume;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path whole = path;
    uint64_t hashes[3] = {(uint64_t)version->entry.kind, bytes, 0}, number;
    const void *file = version->object.bytes;
    size_t n = REPLICA_ID_SIZE;
    if (replica_id_is_zero(&version->object)) {
        (void)replica_path_join(mount->options.sub, path, text, &whole);
        file = whole.text;
        n = whole.size;
    }
    crypto_shorthash((uint8_t *)&hashes[2], file, n, volume->bytes);
    crypto_shorthash((uint8_t *)&number, (const uint8_t *)hashes, sizeof hashes, volume->bytes);
    return number;
}

uint64_t mount_attributes_new_identity(const struct node_mount *mount, uint64_t request)
{
    const uint64_t words[] = {request, (uint64_t)mount_inodes_now_ns()};
    uint64_t hash;
    crypto_shorthash((uint8_t *)&hash, (const uint8_t *)words, sizeof words, mount->origin.view.bytes);
    return hash | 2; /* neither 0 nor MOUNT_ROOT */
}

uint64_t mount_attributes_hash_object(const struct replica_id *volume, const struct replica_id *object)
{
    uint64_t hash;
    if (replica_id_is_zero(object))
        return 0;
    crypto_shorthash((uint8_t *)&hash, object->bytes, REPLICA_ID_SIZE, volume->bytes);
    return hash | 1;
}

static uint64_t hash_xattrs(const struct replica_id *volume, const struct replica_entry *entry)
{
    uint64_t hash;
    if (!mount_xattr_has_any(entry))
        return 0;
    crypto_shorthash((uint8_t *)&hash, entry->xattrs, entry->xattrs_size, volume->bytes);
    return hash | 1;
}

static void adapt_to_tag(struct node_mount *mount, struct replica_path path,
                         const struct replica_version *version, struct mount_found *found)
{
    const struct replica_path within = mount_versions_strip(mount, path);
    mount_changes_set_ctime(mount, path, version->time_ms, found);
    if (within.size < path.size && mount_twins_accepts(&version->entry))
        mount_twins_make(mount, number_of(mount, within, version, found->bytes), found);
}

void mount_attributes_of_version(struct node_mount *mount, struct replica_path path,
                                 const struct replica_version *version, struct mount_found *ret_found)
{
    struct replica_entry entry = version->entry;
    uint64_t bytes = hash_bytes(&mount->origin.volume, &entry);
    bool is_draft = entry.kind == REPLICA_KIND_FILE && entry.blob.kind == REPLICA_BLOB_DRAFT;
    const uint64_t identity = mount->options.shared ? mount_xattr_identity(&entry) : 0;
    entry.mtime_ns = replica_version_mtime_ns(version);
    if (is_draft)
        node_files_refresh(node_get_files(mount->node), &entry);
    *ret_found = (struct mount_found){
        .kind = entry.kind,
        .mode = entry.mode,
        .uid = entry.uid,
        .gid = entry.gid,
        .links = version->links > 0 ? version->links : 1,
        .major = entry.major,
        .minor = entry.minor,
        .mtime_ns = entry.mtime_ns,
        .size = entry.kind == REPLICA_KIND_SYMLINK ? entry.target_size : entry.size,
        .data_bytes = entry.kind == REPLICA_KIND_FILE
                          ? node_files_entry_data_bytes(node_get_files(mount->node), &entry)
                          : 0,
        .bytes = bytes,
        .number = identity != 0 ? identity : number_of(mount, path, version, bytes),
        .identity = identity,
        .xattrs = hash_xattrs(&mount->origin.volume, &entry),
        .object_id = version->object,
        .apply_seq = version->apply_seq,
        .name_seq = version->name_seq,
        .commit_ms = version->time_ms,
        .has_acl = mount_xattr_has_acl(&entry),
        .gives_acl = entry.kind == REPLICA_KIND_DIRECTORY && mount_xattr_gives_acl(&entry),
        .object = mount_attributes_hash_object(&mount->origin.volume, &version->object),
        .draft = is_draft,
    };
    if (mount->options.version.kind == REPLICA_VIEW_TAG)
        adapt_to_tag(mount, path, version, ret_found);
}

/* Not every hole is known here, and cp and tar look for holes only in a file that has fewer blocks than its size needs.
 * A file that may have any therefore lacks at least one block; lseek tells where they are.
 *
 * But the cp of coreutils 9.1 does not use copy_file_range(2) for such a file. Where that call can share a file (copy.c), only
 * the known holes count. */
static blkcnt_t count_blocks(const struct node_mount *mount, const struct mount_found *found)
{
    const uint64_t all = (found->size + BLOCK_SIZE - 1) / BLOCK_SIZE;
    const uint64_t data = (found->data_bytes + BLOCK_SIZE - 1) / BLOCK_SIZE;
    if (found->kind != REPLICA_KIND_FILE || found->size < HOLE_MIN)
        return (blkcnt_t)all;
    if (data < all)
        return (blkcnt_t)data;

    const bool may_be_shared =
        !mount->options.read_only && !mount->options.shared && found->size > REPLICA_CHUNK_SIZE;
    return (blkcnt_t)(may_be_shared ? all : all - 1);
}

/* A mode that excludes other readers stays as it is, because ssh, Jupyter and PostgreSQL refuse to run with a wider one. */
static mode_t shown_mode(const struct node_mount *mount, mode_t mode)
{
    return mount->options.group_writes && mode & S_IROTH ? mode | (mode & S_IRWXU) >> 3 : mode;
}

void mount_attributes_stat(struct node_mount *mount, struct mount_inode *inode, struct stat *ret_status)
{
    const struct node_mount_options *options = &mount->options;
    struct node_file *file = NULL;
    struct mount_found found;
    int64_t atime_ns, ctime_ns;
    struct node_file_times times;
    bool is_mtime_moving;
    pthread_mutex_lock(&mount->inodes.lock);
    mount_inodes_saved_update(&mount->inodes, inode); /* Writes change the ctime without saving it. */
    found = inode->found;
    is_mtime_moving = inode->is_mtime_moving;
    atime_ns = inode->atime_ns;
    ctime_ns = inode->ctime_ns;
    found.mtime_ns = mount_inodes_names_mtime(inode);
    if (inode->standing == MOUNT_UNLINKED || (inode->names == NULL && inode != &mount->inodes.root))
        found.links = 0;
    if (inode->file != NULL) {
        file = inode->file;
        node_files_keep(file);
        node_files_look(file,
                        &times); /* under the lock, or a growing file could report its new size too early */
        if (inode->growth.bytes != 0 && !found.draft)
            times.size = inode->growth.old_size;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    if (file != NULL) {
        found.size = times.size; /* the inode may be as it was before a commit or a reload */
        if (found.size >= HOLE_MIN)
            found.data_bytes = node_files_data_bytes(file);
        if (is_mtime_moving || times.is_unnamed)
            found.mtime_ns = times.mtime_ns;
        node_files_release(&file);
    }
    *ret_status = (struct stat){
        .st_ino = inode->number,
        .st_mode = TYPES[found.kind] | shown_mode(mount, found.mode),
        .st_nlink = found.links, /* of a directory 1: as on btrfs, nothing is to be concluded from it */
        .st_uid = options->uid != NODE_MOUNT_OWNER_ANY ? options->uid : found.uid,
        .st_gid = options->gid != NODE_MOUNT_OWNER_ANY ? options->gid : found.gid,
        .st_rdev = makedev(found.major, found.minor),
        .st_size = (off_t)found.size,
        .st_blocks = count_blocks(mount, &found),
        .st_mtim = replica_timespec_from_ns(found.mtime_ns),
        .st_atim = replica_timespec_from_ns(atime_ns != 0 ? atime_ns : found.mtime_ns),
        .st_ctim = replica_timespec_from_ns(ctime_ns),
    };

    /* Every mount has default_permissions, so the kernel then lets nobody but the owner and root past the mount point. */
    if (options->is_private && inode == &mount->inodes.root)
        ret_status->st_mode &= ~(mode_t)(S_IRWXG | S_IRWXO);
    mount_direct_guard_size(mount, inode, ret_status);
    mount_size_guard_reply(mount, inode);
}

void mount_attributes_entry(struct node_mount *mount, struct mount_inode *inode, const char *name,
                            uint64_t term, struct fuse_entry_param *ret_entry)
{
    *ret_entry = (struct fuse_entry_param){.ino = inode->number};
    mount_attributes_stat(mount, inode, &ret_entry->attr);
    ret_entry->entry_timeout = mount_cache_name_s(mount, term, inode, name);
    ret_entry->attr_timeout = mount_cache_attributes_s(mount, term, inode);
}

void mount_attributes_brief(const struct mount_inode *inode, struct fuse_entry_param *ret_entry)
{
    *ret_entry =
        (struct fuse_entry_param){.attr = {.st_ino = inode->number, .st_mode = TYPES[inode->found.kind]}};
}
