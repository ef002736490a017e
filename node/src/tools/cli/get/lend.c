#include "tools/cli/get/lend.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROC_TEXT 64

static bool may_write(int fd)
{
    return faccessat(fd, ".", R_OK | W_OK | X_OK, AT_EACCESS) == 0;
}

/* By way of /proc: fchmod refuses a descriptor that was opened without the right to read. */
static void lend(int fd, struct cli_lent *lent)
{
    char path[PROC_TEXT];
    struct stat info;
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    if (fstat(fd, &info) != 0 || info.st_uid != geteuid())
        return;
    lent->before = info.st_mode & 07777;
    lent->lent = chmod(path, lent->before | 0700) == 0;
}

int cli_lend_open(int dir, const char *name, struct cli_lent *ret_lent)
{
    int fd = openat(dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), error;
    *ret_lent = (struct cli_lent){.fd = -1};
    if (fd < 0)
        return -1;
    if (!may_write(fd))
        lend(fd, ret_lent);
    ret_lent->fd = openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    error = errno;
    close(fd);
    errno = error;
    return ret_lent->fd >= 0 ? 0 : -1;
}

void cli_lend_close(struct cli_lent *lent)
{
    if (lent->fd < 0)
        return;
    if (lent->lent)
        (void)fchmod(lent->fd, lent->before);
    close(lent->fd);
    *lent = (struct cli_lent){.fd = -1};
}
