#include "tools/cli/get/restore.h"

#include "backends/store/fscrypt.h"
#include "replica/contents_files.h"
#include "replica/contents_origin.h"
#include "tools/cli/get/copy.h"
#include "tools/cli/get/metadata.h"
#include "tools/cli/paths/held.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define PROC_TEXT  64
#define PIECE_SIZE ((size_t)1 << 20) /* bytes a call, as the API gives at most */
/* Instead of an exit code: the bytes from the node are not those that the entry names. */
#define DAMAGED (-1)

/* What the node holds of a file. */
struct source {
    int fd;            /* −1: it comes in messages */
    uint64_t checksum; /* 0: not known */
    bool doubted;      /* the checksum was wrong once: now the bytes are hashed */
};

void cli_restore_init(struct cli_restore *restore, struct cli *cli)
{
    *restore = (struct cli_restore){.cli = cli, .as_root = geteuid() == 0};
}

static int failed(const char *shown)
{
    int error = errno;
    return cli_fail(cli_exit_of_errno(error), "%s: %s", shown, strerror(error));
}

static mode_t file_type(enum remora_kind kind)
{
    switch (kind) {
    case REMORA_FIFO:
        return S_IFIFO;
    case REMORA_SOCKET:
        return S_IFSOCK;
    case REMORA_CHAR:
        return S_IFCHR;
    case REMORA_BLOCK:
        return S_IFBLK;
    default:
        return S_IFREG;
    }
}

/* Hard links to the node's files */

/* Whether the node's file may stand for the entry: it is as the entry says, or no other name shares it yet,
 * so that it can be made so. Never with rights that let others write into it, nor unreadable to its node. */
static bool may_share(const struct cli_restore *restore, int fd, const struct remora_entry *entry)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, cli_metadata_time(entry)};
    struct stat info;
    if (fstat(fd, &info) != 0 || !S_ISREG(info.st_mode) || info.st_nlink == 0 || entry->xattrs_n > 0 ||
        (uint64_t)info.st_size != entry->size || (entry->mode & 07022) != 0 || !(entry->mode & 0400) ||
        cli_metadata_has_acl(fd))
        return false;
    if (restore->as_root && (info.st_uid != entry->uid || info.st_gid != entry->gid))
        return false;
    if ((info.st_mode & 07777) == entry->mode && info.st_mtim.tv_sec == times[1].tv_sec &&
        info.st_mtim.tv_nsec == times[1].tv_nsec)
        return true;
    return info.st_nlink == 1 && fchmod(fd, entry->mode) == 0 && futimens(fd, times) == 0;
}

/* True: name is the node's file. Another file system, or rights that the kernel wants for it, mean a copy. */
static bool share(struct cli_restore *restore, int fd, int dir, const char *name,
                  const struct remora_entry *entry)
{
    char path[PROC_TEXT];
    /* Such a link would become unreadable whenever the node's data directory is locked. */
    if (store_fscrypt_covers(fd) && !store_fscrypt_covers(dir))
        return false;
    if (!may_share(restore, fd, entry) || cli_durable_add(&restore->durable, fd) != 0)
        return false;
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return linkat(AT_FDCWD, path, dir, name, AT_SYMLINK_FOLLOW) == 0;
}

/* Files */

static int on_copied(void *context, uint64_t done)
{
    struct cli *cli = context;
    cli_progress_at(&cli->progress, done);
    return cli_interrupted();
}

static bool is_from_origin(const struct remora_entry *entry)
{
    static const uint8_t MARKER[] = REPLICA_CONTENTS_ORIGIN_MARKER;
    char marker[2 * sizeof MARKER + 1];
    replica_hex_format(MARKER, sizeof MARKER, marker);
    return entry->content[0] != '\0' &&
           strcmp(entry->content + 2 * REPLICA_CONTENTS_ORIGIN_MARKER_AT, marker) == 0;
}

static int fill_file(struct cli_restore *restore, const struct source *from, int to,
                     const struct remora_entry *entry, const char *shown)
{
    /* A checksum costs next to nothing. Drafts and the files of an origin are not named by their bytes. */
    const bool has_hash = entry->content[0] != '\0' && !is_from_origin(entry);
    bool sums = from->checksum != 0 && (!from->doubted || !has_hash);
    bool hashes = !sums && (restore->verify || from->doubted) && has_hash;
    char content[CLI_CONTENT_TEXT];
    uint64_t checksum;
    struct stat info;
    bool cloned;
    if (fstat(from->fd, &info) != 0)
        return failed(shown);
    if ((uint64_t)info.st_size != entry->size)
        return cli_fail(CLI_FAILED, "%s: the node returned %lld bytes, not %llu", shown,
                        (long long)info.st_size, (unsigned long long)entry->size);
    if (restore->verify && !sums && !from->doubted && is_from_origin(entry))
        return DAMAGED; /* Only the node has the hashes to check it. */
    cloned = cli_copy_clone(from->fd, to);
    if (cloned && !(restore->verify && (sums || hashes)))
        return 0;
    switch (cli_copy(from->fd, cloned ? -1 : to, entry->size, on_copied, restore->cli,
                     hashes ? content : NULL, sums ? &checksum : NULL)) {
    case 0:
        return (sums && checksum != from->checksum) || (hashes && strcmp(content, entry->content) != 0)
                   ? DAMAGED
                   : 0;
    case 1:
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    default:
        return failed(shown);
    }
}

/* What the node keeps in packs comes in messages, verified. */
static bool is_small(const struct remora_entry *entry)
{
    return entry->size <= REPLICA_CONTENTS_PACKED_MAX;
}

void cli_restore_ahead(const struct cli_restore *restore, const char *path, const struct remora_entry *entry)
{
    struct cli *cli = restore->cli;
    if (entry->kind != REMORA_FILE || entry->size == 0)
        return;
    if (is_small(entry))
        remora_read_ahead(cli->remora, &cli->view, path, (size_t)entry->size);
    else
        remora_open_ahead(cli->remora, &cli->view, path);
}

/* Piece by piece, as the API gives them: all of a small file comes in one. */
static int write_pieces(struct cli_restore *restore, int to, const char *path,
                        const struct remora_entry *entry, const char *shown)
{
    const size_t most = entry->size < PIECE_SIZE ? (size_t)entry->size : PIECE_SIZE;
    uint8_t *bytes = malloc(most + 1);
    int code = 0;
    if (bytes == NULL)
        return cli_no_memory();
    if (ftruncate(to, (off_t)entry->size) != 0)
        code = failed(shown);
    const uint64_t handle = entry->size > most ? cli_held_open(restore->cli, path) : 0;
    for (uint64_t at = 0; at < entry->size && code == 0; at += most) {
        const size_t wanted = entry->size - at < most ? (size_t)(entry->size - at) : most;
        size_t n = 0;
        int error = remora_read(restore->cli->remora, &restore->cli->view, path, at, bytes, wanted, &n);
        if (error != 0)
            code = cli_call_fail(restore->cli, error, path);
        else if (n != wanted)
            code = cli_fail(CLI_FAILED, "%s: the node returned %llu of its %llu bytes", shown,
                            (unsigned long long)(at + n), (unsigned long long)entry->size);
        else if (!replica_is_zero(bytes, n) && cli_copy_write(to, bytes, n, at) != 0)
            code = failed(shown);
        else if (on_copied(restore->cli, at + n) != 0)
            code = cli_fail(CLI_INTERRUPTED, "interrupted");
    }
    if (code == 0)
        cli_held_close(restore->cli, handle);
    free(bytes);
    return code;
}

/* A file that is larger than the node's cache is never there whole: like a small one, it comes in
 * messages. */
static int open_source(struct cli_restore *restore, const char *path, const struct remora_entry *entry,
                       struct source *ret_source)
{
    uint64_t size;
    int error;
    *ret_source = (struct source){.fd = -1};
    if (is_small(entry))
        return 0;
    error = remora_open(restore->cli->remora, &restore->cli->view, path, &ret_source->fd, &size,
                        &ret_source->checksum);
    return error == 0 || error == REMORA_E_NOSPACE ? 0 : cli_call_fail(restore->cli, error, path);
}

/* The bytes were not what the entry names. The node is told to check its copy, and fetches another one from elsewhere if that is
 * damaged. Then the file is filled once more, and this time all of it is hashed. */
static int fill_again(struct cli_restore *restore, struct source *from, int to, const char *path,
                      const struct remora_entry *entry, const char *shown)
{
    int error = remora_verify(restore->cli->remora, &restore->cli->view, path, NULL), code;
    if (error != 0)
        return cli_call_fail(restore->cli, error, path);
    close(from->fd);
    code = open_source(restore, path, entry, from);
    if (code != 0)
        return code;
    from->doubted = true;
    code = ftruncate(to, 0) != 0 ? failed(shown) : fill_file(restore, from, to, entry, shown);
    return code != DAMAGED ? code
                           : cli_fail(CLI_FAILED,
                                      "%s: the downloaded data does not match its hash, although the node's "
                                      "copy is intact; check this machine's memory and disk",
                                      shown);
}

/* *from may be opened anew. */
static int make_file(struct cli_restore *restore, struct source *from, int to, int dir, const char *name,
                     const char *path, const struct remora_entry *entry, const char *shown)
{
    int code = from->fd >= 0 ? fill_file(restore, from, to, entry, shown)
                             : write_pieces(restore, to, path, entry, shown);
    if (code == DAMAGED)
        code = fill_again(restore, from, to, path, entry, shown);
    if (code == 0)
        code = cli_metadata_set(restore, dir, name, entry, shown);
    if (code == 0 && cli_durable_add(&restore->durable, to) != 0)
        code = failed(shown);
    if (code != 0)
        unlinkat(dir, name, 0);
    return code;
}

int cli_restore_into(struct cli_restore *restore, int to, int dir, const char *name, const char *path,
                     const struct remora_entry *entry, const char *shown)
{
    struct source from;
    int code = open_source(restore, path, entry, &from);
    if (code != 0) {
        unlinkat(dir, name, 0);
        return code;
    }
    code = make_file(restore, &from, to, dir, name, path, entry, shown);
    if (from.fd >= 0)
        close(from.fd);
    return code;
}

static int create_file(struct cli_restore *restore, struct source *from, int dir, const char *name,
                       const char *path, const struct remora_entry *entry, const char *shown)
{
    int to = openat(dir, name, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600), code;
    if (to < 0)
        return failed(shown);
    code = make_file(restore, from, to, dir, name, path, entry, shown);
    if (close(to) != 0 && code == 0) { /* some file systems write, and fail, only at the close */
        code = failed(shown);
        unlinkat(dir, name, 0);
    }
    return code;
}

static int restore_file(struct cli_restore *restore, int dir, const char *name, const char *path,
                        const struct remora_entry *entry, const char *shown)
{
    struct source from;
    int code = open_source(restore, path, entry, &from);
    if (code != 0)
        return code;
    if (from.fd < 0 || !restore->hardlink || !share(restore, from.fd, dir, name, entry))
        code = create_file(restore, &from, dir, name, path, entry, shown);
    if (from.fd >= 0)
        close(from.fd);
    return code;
}

/* Some file systems have no links or special files, and not everybody may make them. What only root may have
 * is no fault of the file system, and not counted. */
static int skip(struct cli_restore *restore, const struct remora_entry *entry, const char *shown)
{
    bool device = entry->kind == REMORA_CHAR || entry->kind == REMORA_BLOCK;
    restore->skipped = true;
    if (device && errno == EPERM)
        cli_warn("%s: skipped: only root may create a device", shown);
    else
        cli_metadata_leave_out(restore, shown,
                               entry->kind == REMORA_SYMLINK ? "a symbolic link" : "a special file",
                               strerror(errno));
    return 0;
}

int cli_restore(struct cli_restore *restore, int dir, const char *name, const char *path,
                const struct remora_entry *entry, const char *shown)
{
    int made, code;
    restore->skipped = false;
    if (entry->kind == REMORA_FILE)
        return restore_file(restore, dir, name, path, entry, shown);
    if (entry->kind == REMORA_SYMLINK)
        made = symlinkat(entry->target != NULL ? entry->target : "", dir, name);
    else
        made = mknodat(dir, name, file_type(entry->kind) | 0600, makedev(entry->major, entry->minor));
    if (made != 0 && (errno == EPERM || errno == ENOTSUP || errno == ENOSYS))
        return skip(restore, entry, shown);
    if (made != 0)
        return failed(shown);
    code = cli_metadata_set(restore, dir, name, entry, shown);
    if (code != 0)
        unlinkat(dir, name, 0);
    return code;
}
