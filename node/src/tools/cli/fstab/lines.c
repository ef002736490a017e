#include "tools/cli/fstab/lines.h"

#include "client/socket_path.h"
#include "fs/mount/life/point.h"

#include <mntent.h>
#include <string.h>

static void describe_line(const struct mntent *entry, struct fstab_line *line)
{
    char written[PATH_MAX];

    line->source = entry->mnt_fsname;
    if (line->prefix != NULL)
        snprintf(written, sizeof written, "%s/%s", line->prefix, entry->mnt_dir);
    else
        snprintf(written, sizeof written, "%s", entry->mnt_dir);

    /* A lookup of a path that ends with a slash would trigger an automount. */
    for (size_t n = strlen(written); n > 1 && written[n - 1] == '/'; n--)
        written[n - 1] = '\0';
    if (mount_point_resolve(written, line->path) != 0)
        strcpy(line->path, written);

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
        line->file = setmntent(line->table != NULL ? line->table : FSTAB_FILE, "re");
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
    *ret_line = (struct fstab_line){0};

    while (fstab_lines_next(ret_line)) {
        if (strcmp(ret_line->path, path) == 0) {
            endmntent(ret_line->file);
            ret_line->file = NULL;
            return true;
        }
    }
    return false;
}
