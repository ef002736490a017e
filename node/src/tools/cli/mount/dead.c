#include "tools/cli/mount/dead.h"

#include "platform/process/syscalls.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#define PROBE_MS 2000 /* A dead mount answers at once, so this only allows for a busy machine. */

static unsigned read_id(const struct mount_table_entry *mount, const char *key)
{
    const char *option = strstr(mount->options, key);

    return option != NULL ? (unsigned)strtoul(option + strlen(key), NULL, 10) : 0;
}

/* The child may be left behind, so it keeps only the pipe, whose end tells that it is exiting. */
static _Noreturn void probe_in_child(const struct mount_table_entry *mount, int pipe)
{
    (void)dup2(pipe, STDIN_FILENO);
    syscalls_close_from(STDOUT_FILENO);

    /* Without allow_other, the kernel answers statfs(2) itself for all but the mount's user, even for root
     * (fuse_statfs in fs/fuse/inode.c). */
    if (geteuid() == 0 && !mount_table_lists(mount->options, "allow_other")) {
        const gid_t group = read_id(mount, ",group_id=");
        const uid_t user = read_id(mount, ",user_id=");

        if (setresgid(group, group, group) != 0 || setresuid(user, user, user) != 0)
            _exit(MOUNT_POINT_ANSWERS);
    }
    _exit(mount_point_is_dead(mount->path) ? MOUNT_POINT_DEAD : MOUNT_POINT_ANSWERS);
}

enum mount_point_state cli_dead_probe(const struct mount_table_entry *mount)
{
    int ends[2], status = 0;

    assert(mount_table_is_volume(mount));

    if (pipe2(ends, O_CLOEXEC) != 0)
        return MOUNT_POINT_SILENT;
    const pid_t child = fork();
    if (child == 0)
        probe_in_child(mount, ends[1]);
    close(ends[1]);

    struct pollfd end = {.fd = ends[0], .events = POLLIN};
    const bool has_ended = child > 0 && TEMP_FAILURE_RETRY(poll(&end, 1, PROBE_MS)) == 1;
    close(ends[0]);

    /* A call that a stalled node has read cannot be interrupted, so nobody waits for that child. */
    if (!has_ended) {
        if (child > 0)
            kill(child, SIGKILL);
        return MOUNT_POINT_SILENT;
    }

    (void)TEMP_FAILURE_RETRY(waitpid(child, &status, 0));
    return WIFEXITED(status) && WEXITSTATUS(status) == MOUNT_POINT_DEAD ? MOUNT_POINT_DEAD
                                                                        : MOUNT_POINT_ANSWERS;
}

bool cli_dead_remove(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *mount = mount_table_find_volume(&table, path);
    const bool is_dead = mount != NULL && cli_dead_probe(mount) == MOUNT_POINT_DEAD;
    mount_table_close(&table);

    return is_dead && mount_point_detach(path, true) == 0;
}
