#include "fs/mount/locks/lock_owner.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ASLEEP_WITHIN_MS 1000 /* The kernel shows a thread's call only once the thread sleeps. */

enum { STILL_RUNNING = -2 };

/* The command of the thread's fcntl(2), or -1 if the node may not see it. */
static long read_command(pid_t thread, bool may_sleep)
{
    char path[32], text[64] = "", *at;
    snprintf(path, sizeof path, "/proc/%d/syscall", (int)thread);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    for (int ms = 0;
         ms < ASLEEP_WITHIN_MS && pread(fd, text, sizeof text - 1, 0) > 0 && text[0] == 'r' && may_sleep;
         ms++)
        usleep(1000);
    close(fd);
    if (text[0] == 'r' && !may_sleep)
        return STILL_RUNNING;
    if (strtol(text, &at, 10) != SYS_fcntl || (at = strchr(at + 1, ' ')) == NULL)
        return -1;
    return strtol(at, NULL, 16);
}

bool mount_lock_owner_is_process(const struct mount_locks *locks, pid_t thread, uint64_t owner,
                                 bool may_sleep)
{
    const long command = read_command(thread, may_sleep);
    return command == F_SETLKW || (command != F_OFD_SETLKW && command != STILL_RUNNING &&
                                   locks->closers[owner % MOUNT_LOCKS_CLOSERS] == owner);
}
