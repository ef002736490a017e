#include "tools/cli/get/temporary.h"

#include "replica/merkle.h"
#include "tools/cli/get/remove.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define TRIES          100 /* each is lost to another process that finished just then */
#define OPEN_FILE      (O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
#define OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

void cli_temporary_name(const char *target, char ret_name[CLI_TEMPORARY_TEXT])
{
    struct replica_hash hash;
    int n = snprintf(ret_name, CLI_TEMPORARY_TEXT, ".remora-");
    replica_merkle_hash_bytes(target, strlen(target), &hash);
    replica_hex_format(hash.bytes, 8, ret_name + n);
}

/* Making one. Each try ends in a lock on what the name still names then, or goes round again. */

static int failed(const char *shown, const char *temporary)
{
    int error = errno;
    return cli_fail(cli_exit_of_errno(error), "%s: cannot create the temporary file %s: %s", shown, temporary,
                    strerror(error));
}

static int busy(const char *shown, const char *temporary)
{
    return cli_fail(CLI_BUSY, "%s: another process is downloading it (%s is locked)", shown, temporary);
}

/* 1: another one holds it. -1: it was renamed or removed before we had it. File systems without locks are
 * taken as they are. */
static int lock(int fd, int dir, const char *name)
{
    struct stat ours, there;
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return 1;
    if (fstat(fd, &ours) != 0 || fstatat(dir, name, &there, AT_SYMLINK_NOFOLLOW) != 0 ||
        ours.st_ino != there.st_ino || ours.st_dev != there.st_dev)
        return -1;
    return 0;
}

/* A regular file that nobody else owns or names: what a killed get leaves. */
static bool is_leftover(int fd)
{
    struct stat info;
    return fstat(fd, &info) == 0 && S_ISREG(info.st_mode) && info.st_uid == geteuid() && info.st_nlink == 1;
}

int cli_temporary_file(int dir, const char *target, const char *shown, struct cli_temporary *ret_temporary)
{
    struct cli_temporary temporary;
    cli_temporary_name(target, temporary.name);
    errno = EEXIST;
    for (int i = 0; i < TRIES; i++) {
        int locked;
        temporary.fd = openat(dir, temporary.name, OPEN_FILE, 0600);
        if (temporary.fd < 0 && errno != ELOOP && errno != EISDIR && errno != ENXIO)
            break;
        if (temporary.fd < 0 || !is_leftover(temporary.fd)) {
            if (temporary.fd >= 0)
                close(temporary.fd);
            if (cli_remove(dir, temporary.name) != 0)
                break;
            continue;
        }
        locked = lock(temporary.fd, dir, temporary.name);
        if (locked == 0 && ftruncate(temporary.fd, 0) == 0 && fchmod(temporary.fd, 0600) == 0) {
            *ret_temporary = temporary;
            return 0;
        }
        close(temporary.fd);
        if (locked == 1)
            return busy(shown, temporary.name);
    }
    return failed(shown, temporary.name);
}

int cli_temporary_directory(int dir, const char *target, const char *shown,
                            struct cli_temporary *ret_temporary)
{
    struct cli_temporary temporary;
    cli_temporary_name(target, temporary.name);
    errno = EEXIST;
    for (int i = 0; i < TRIES; i++) {
        bool made = mkdirat(dir, temporary.name, 0700) == 0;
        int locked;
        if (!made && errno != EEXIST)
            break;
        temporary.fd = openat(dir, temporary.name, OPEN_DIRECTORY);
        if (temporary.fd < 0 && errno == ENOENT)
            continue;
        locked = temporary.fd < 0 ? 0 : lock(temporary.fd, dir, temporary.name);
        if (locked == 1) {
            close(temporary.fd);
            return busy(shown, temporary.name);
        }
        if (made && temporary.fd >= 0 && locked == 0) {
            *ret_temporary = temporary;
            return 0;
        }
        if (locked == 0 &&
            cli_remove(dir, temporary.name) != 0) /* what a killed get left, locked meanwhile */
            i = TRIES;
        if (temporary.fd >= 0)
            close(temporary.fd);
    }
    return failed(shown, temporary.name);
}
