#include "fs/mount/life/hidden.h"
#include "fs/mount/life/point.h"
#include "fs/mount/mount.h"

#include "platform/process/log.h"
#include "replica/plural.h"

#include <dirent.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <xxhash.h>

#define ENTRIES_MAX 10000 /* A scan stops here, because it delays the mount. */
#define NAMES_MAX   3     /* files that a finding names */
#define NAME_SHOWN  80    /* bytes of each */

/* As it is stored, in a file named after the hash of the path. */
struct finding {
    char path[NODE_MOUNT_PATH_MAX + 1];
    char text[NODE_MOUNT_PATH_MAX + 512];
};

struct scan {
    size_t entries, files;
    char names[NAMES_MAX * (NAME_SHOWN + sizeof ", ")];
};

/* Directories do not count: they may be the mount points of inner mounts. */
static void scan_directory(int directory, struct scan *scan)
{
    char root[32], *roots[] = {root, NULL};
    const int root_n = snprintf(root, sizeof root, "/proc/self/fd/%d/.", directory);
    FTS *walk = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    const FTSENT *entry;
    if (walk == NULL)
        return;
    for (; scan->entries < ENTRIES_MAX && (entry = fts_read(walk)) != NULL; scan->entries++) {
        const size_t end = strlen(scan->names);
        if ((entry->fts_info == FTS_F || entry->fts_info == FTS_SL) && scan->files++ < NAMES_MAX)
            snprintf(scan->names + end, sizeof scan->names - end, "%s%.*s", end > 0 ? ", " : "", NAME_SHOWN,
                     entry->fts_path + root_n + 1);
    }
    fts_close(walk);
}

/* directory: taken. Returns false if it has no files. */
static bool find_files(const char *path, int directory, struct finding *ret_finding)
{
    struct scan scan = {0};
    if (directory < 0)
        return false;
    scan_directory(directory, &scan);
    close(directory);
    memset(ret_finding, 0, sizeof *ret_finding);
    snprintf(ret_finding->path, sizeof ret_finding->path, "%s", path);
    snprintf(ret_finding->text, sizeof ret_finding->text,
             "%s%zu %s beneath the mount point %s, and not in the volume: %s%s",
             scan.entries == ENTRIES_MAX ? "at least " : "", scan.files,
             replica_plural(scan.files, "file is", "files are"), path, scan.names,
             scan.files > NAMES_MAX ? ", ..." : "");
    return scan.files > 0;
}

int mount_hidden_open(const char *path)
{
    return getxattr(path, NODE_MOUNT_VIEW_XATTR, NULL, 0) > 0
               ? -1
               : open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* If the record cannot be written, the log still has the finding. */
void mount_hidden_record(const char *data, const char *path, int beneath)
{
    char directory[PATH_MAX], name[PATH_MAX + 32];
    struct finding finding;
    FILE *file;
    snprintf(directory, sizeof directory, "%s/hidden", data);
    snprintf(name, sizeof name, "%s/%016" PRIx64, directory, XXH3_64bits(path, strlen(path)));
    if (!find_files(path, beneath, &finding)) {
        (void)unlink(name);
        return;
    }
    node_log(NODE_LOG_WARNING, "mount_hides", "path=\"%s\" text=\"%s; %s\"", path, finding.text,
             MOUNT_HIDDEN_ADVICE);
    (void)mkdir(directory, 0700);
    file = fopen(name, "we");
    if (file != NULL) {
        (void)fwrite(&finding, sizeof finding, 1, file);
        fclose(file);
    }
}

static bool read_finding(int directory, const char *name, struct finding *ret_finding)
{
    const int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    const bool is_whole =
        fd >= 0 && read(fd, ret_finding, sizeof *ret_finding) == (ssize_t)sizeof *ret_finding;
    if (fd >= 0)
        close(fd);
    ret_finding->path[sizeof ret_finding->path - 1] = ret_finding->text[sizeof ret_finding->text - 1] = '\0';
    return is_whole;
}

static void each_mounted(const char *data, void (*found)(void *context, const char *text), void *context)
{
    const struct dirent *entry;
    struct finding finding;
    char name[PATH_MAX];
    DIR *records;
    snprintf(name, sizeof name, "%s/hidden", data);
    records = opendir(name);
    if (records == NULL)
        return;
    while ((entry = readdir(records)) != NULL)
        if (read_finding(dirfd(records), entry->d_name, &finding) && mount_point_is_listed(finding.path))
            found(context, finding.text);
    closedir(records);
}

/* remembered.c writes this list. */
static void each_remembered(const char *data, void (*found)(void *context, const char *text), void *context)
{
    char name[PATH_MAX], *path = NULL;
    struct finding finding;
    size_t size = 0;
    FILE *paths;
    snprintf(name, sizeof name, "%s/MOUNTS", data);
    paths = fopen(name, "re");
    if (paths == NULL)
        return;
    while (getdelim(&path, &size, '\0', paths) > 0)
        if (!mount_point_is_listed(path) && find_files(path, mount_hidden_open(path), &finding))
            found(context, finding.text);
    free(path);
    fclose(paths);
}

void mount_hidden_each(const char *data, void (*found)(void *context, const char *text), void *context)
{
    each_mounted(data, found, context);
    each_remembered(data, found, context);
}
