#include "tools/cli/fstab/lines.h"

#include "client/socket_path.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <string.h>
#include <unistd.h>

/* O_PATH only looks the name up, whereas realpath(3) may ask for the attributes of the mount's root. */
int fstab_lines_resolve(const char *directory, char ret_path[PATH_MAX])
{
    char link[32];

    const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const ssize_t n = readlink(link, ret_path, PATH_MAX - 1);
    const int error = n < 0 ? errno : 0;
    close(fd);

    if (error == 0)
        ret_path[n] = '\0';
    return error;
}

static void describe_line(const struct mntent *entry, struct fstab_line *line)
{
    line->source = entry->mnt_fsname;
    if (fstab_lines_resolve(entry->mnt_dir, line->path) != 0)
        snprintf(line->path, sizeof line->path, "%s", entry->mnt_dir);

    line->is_at_boot = hasmntopt(entry, "noauto") == NULL;
    line->says_shared = hasmntopt(entry, "shared") != NULL;
    line->may_be_late = hasmntopt(entry, "_netdev") != NULL || hasmntopt(entry, "nofail") != NULL;

    /* This option comes last, because its end is cut off in place. */
    char *socket = hasmntopt(entry, "socket");
    line->socket = SOCKET_PATH_SYSTEM;
    if (socket != NULL && socket[strlen("socket")] == '=') {
        socket[strcspn(socket, ",")] = '\0';
        line->socket = socket + strlen("socket=");
    }
}

bool fstab_lines_next(struct fstab_line *line)
{
    struct mntent entry;

    if (line->file == NULL)
        line->file = setmntent(FSTAB_FILE, "re");
    if (line->file == NULL)
        return false;

    while (getmntent_r(line->file, &entry, line->text, sizeof line->text) != NULL) {
        if (strcmp(entry.mnt_type, "remora") == 0) {
            describe_line(&entry, line);
            return true;
        }
    }

    endmntent(line->file);
    line->file = NULL;
    return false;
}

bool fstab_lines_find(const char *path, struct fstab_line *ret_line)
{
    ret_line->file = NULL;

    while (fstab_lines_next(ret_line)) {
        if (strcmp(ret_line->path, path) == 0) {
            endmntent(ret_line->file);
            ret_line->file = NULL;
            return true;
        }
    }
    return false;
}
