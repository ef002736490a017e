/* What was mounted when a node ended in order. The next start mounts it again, as it does after a death: else a program would go on
 * writing there, to the plain directory below. MOUNTS in the node's data directory has the paths, each with a zero byte behind it.
 * Without that file, or with a part of it, as much is not mounted again.
 *
 * The node of `remora up` keeps the file current, so that its mounts also return after a power loss. The
 * file is not synced, because each mount would then stall the event loop. */
#include "fs/mount/life/life.h"
#include "fs/mount/life/served.h"

#include "platform/config/config.h"
#include "platform/process/log.h"
#include "platform/process/log_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REMEMBERED_MAX (1 << 20) /* bytes: some hundred paths of the longest, thousands of usual ones */

#define LIST_FILE "MOUNTS"
#define NEXT_FILE "MOUNTS.new"

static FILE *open_file(const struct node_mounts *mounts, const char *name, const char *mode)
{
    char path[PATH_MAX];
    const int n = snprintf(path, sizeof path, "%s/%s", node_get_config(mounts->node)->data, name);
    return n < (int)sizeof path ? fopen(path, mode) : NULL;
}

static bool replace_list(const struct node_mounts *mounts)
{
    const char *data = node_get_config(mounts->node)->data;
    char next[PATH_MAX], list[PATH_MAX];

    snprintf(next, sizeof next, "%s/" NEXT_FILE, data);
    snprintf(list, sizeof list, "%s/" LIST_FILE, data);
    return rename(next, list) == 0;
}

/* Whoever handed over a descriptor has mounted it, and does so again. */
static bool is_remembered(const struct node_mount *mount)
{
    return mount->state == MOUNT_LIVE && !mount->is_lent && mount->options.fd < 0;
}

void mount_remembered_write(const struct node_mounts *mounts)
{
    FILE *file = open_file(mounts, NEXT_FILE, "we");
    bool failed = file == NULL;
    const char *path;
    REPLICA_LIST_EACH (const struct node_mount, mount, &mounts->all, link)
        if (!failed && is_remembered(mount))
            failed = fwrite(mount->path, strlen(mount->path) + 1, 1, file) != 1;
    for (size_t i = 0; !failed && (path = mount_wanted_left_at(mounts->wanted, i)) != NULL; i++)
        failed = fwrite(path, strlen(path) + 1, 1, file) != 1;
    if (file != NULL && fclose(file) != 0)
        failed = true;
    if (failed || !replace_list(mounts))
        node_log(NODE_LOG_WARNING, "mount",
                 "text=\"the list of mounts cannot be saved for the next start: %s\"", strerror(errno));
}

char *mount_remembered_read(const struct node_mounts *mounts, size_t *ret_n)
{
    FILE *file = open_file(mounts, LIST_FILE, "re");
    char *paths = file == NULL ? NULL : malloc(REMEMBERED_MAX + 1);
    *ret_n = 0;
    if (paths != NULL) {
        *ret_n = fread(paths, 1, REMEMBERED_MAX, file);
        paths[*ret_n] = '\0';
    }
    if (file != NULL)
        fclose(file);
    return paths;
}

bool mount_remembered_has(const char *paths, size_t n, const char *path)
{
    for (size_t at = 0; at < n; at += strlen(paths + at) + 1)
        if (strcmp(paths + at, path) == 0)
            return true;
    return false;
}

void mount_remembered_forget(const struct node_mounts *mounts)
{
    if (node_log_file_is_from_up()) {
        mount_remembered_write(mounts);
        return;
    }

    FILE *file = open_file(mounts, LIST_FILE, "r+e");
    if (file == NULL)
        return;
    if (ftruncate(fileno(file), 0) != 0)
        node_log(NODE_LOG_WARNING, "mount", "text=\"MOUNTS cannot be emptied: %s\"", strerror(errno));
    fclose(file);
}

void mount_remembered_note_served(const struct node_mounts *mounts)
{
    const bool unmounts_all = mounts->leaving && !mounts->keeps; /* including one that has only just begun */
    struct replica_buffer paths;
    replica_buffer_init(&paths);
    if (!unmounts_all) {
        REPLICA_LIST_EACH (const struct node_mount, mount, &mounts->all, link)
            if (is_remembered(mount))
                (void)replica_buffer_append(&paths, mount->path, strlen(mount->path) + 1);
    }
    mount_served_write(node_get_config(mounts->node)->data, &paths);
    replica_buffer_close(&paths);

    if (node_log_file_is_from_up() && !mounts->leaving)
        mount_remembered_write(mounts);
}
