#include "fs/mount/life/hidden.h"
#include "fs/mount/life/seal.h"
#include "fs/mount/mount.h"

#include "platform/process/log.h"
#include "platform/process/mount_table.h"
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

#define RECORD_NAME_SIZE (PATH_MAX + 32)

/* As it is stored, in a file named after the hash of the path. */
struct finding {
    char path[NODE_MOUNT_PATH_MAX + 1];
    char text[MOUNT_HIDDEN_TEXT];
    uint8_t is_misplaced; /* Release 0.5 ends its text in this byte, so it is 0 there. */
};

struct scan {
    int64_t since_ms; /* Files that were last changed before this wall time do not count. */
    size_t entries, files;
    bool has_children;
    int64_t first_birth_s; /* of the oldest file */
    char names[NAMES_MAX * (NAME_SHOWN + sizeof ", ")];
};

/* Returns 0 if the file system does not tell, so that the file counts as old. */
static int64_t find_birth_s(const char *path)
{
    struct statx status;

    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_BTIME, &status) != 0)
        return 0;
    return (status.stx_mask & STATX_BTIME) != 0 ? status.stx_btime.tv_sec : 0;
}

/* No program can set the change time back, as `cp -p` does with the modification time. */
static int64_t change_time_ms(const struct stat *status)
{
    return (int64_t)status->st_ctim.tv_sec * 1000 + status->st_ctim.tv_nsec / 1000000;
}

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
        scan->has_children |= entry->fts_level > FTS_ROOTLEVEL;
        if (entry->fts_info != FTS_F && entry->fts_info != FTS_SL)
            continue;
        if (change_time_ms(entry->fts_statp) < scan->since_ms)
            continue;

        const int64_t birth_s = find_birth_s(entry->fts_accpath);
        if (scan->files == 0 || birth_s < scan->first_birth_s)
            scan->first_birth_s = birth_s;
        if (scan->files++ < NAMES_MAX)
            snprintf(scan->names + end, sizeof scan->names - end, "%s%.*s", end > 0 ? ", " : "", NAME_SHOWN,
                     entry->fts_path + root_n + 1);
    }
    fts_close(walk);
}

/* directory: borrowed; it may be -1. */
static struct scan find_files_since(const char *path, int directory, int64_t since_ms,
                                    struct finding *ret_finding)
{
    struct scan scan = {.since_ms = since_ms};
    if (directory < 0)
        return scan;
    scan_directory(directory, &scan);
    memset(ret_finding, 0, sizeof *ret_finding);
    snprintf(ret_finding->path, sizeof ret_finding->path, "%s", path);
    snprintf(ret_finding->text, sizeof ret_finding->text,
             "%s%zu %s beneath the mount point %s, and not in the volume: %s%s",
             scan.entries == ENTRIES_MAX ? "at least " : "", scan.files,
             replica_plural(scan.files, "file is", "files are"), path, scan.names,
             scan.files > NAMES_MAX ? ", ..." : "");
    return scan;
}

static struct scan find_files(const char *path, int directory, struct finding *ret_finding)
{
    return find_files_since(path, directory, MOUNT_HIDDEN_ALL, ret_finding);
}

bool mount_hidden_find(const char *path, int beneath, int64_t since_ms, char ret_text[MOUNT_HIDDEN_TEXT])
{
    struct finding finding;

    if (find_files_since(path, beneath, since_ms, &finding).files == 0)
        return false;

    snprintf(ret_text, MOUNT_HIDDEN_TEXT, "%s", finding.text);
    return true;
}

int mount_hidden_open(const char *path)
{
    return getxattr(path, NODE_MOUNT_VIEW_XATTR, NULL, 0) > 0
               ? -1
               : open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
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

static void name_record(const char *data, const char *path, char ret_name[RECORD_NAME_SIZE])
{
    snprintf(ret_name, RECORD_NAME_SIZE, "%s/hidden/%016" PRIx64, data, XXH3_64bits(path, strlen(path)));
}

/* Whether the scan has found a file that an earlier one recorded as misplaced. Younger files do not count,
 * because the user may have recovered the others and given the directory another use. */
static bool is_still_misplaced(const char *data, const char *path, const struct scan *scan)
{
    char name[RECORD_NAME_SIZE];
    struct finding earlier;
    struct stat record;

    name_record(data, path, name);
    if (scan->files == 0 || !read_finding(AT_FDCWD, name, &earlier) || stat(name, &record) != 0)
        return false;
    return earlier.is_misplaced != 0 && scan->first_birth_s <= record.st_mtime;
}

bool mount_hidden_is_misplaced(const char *data, const char *path, int beneath)
{
    struct finding finding;

    if (mount_seal_read(beneath) == MOUNT_SEAL_SEALED)
        return true;

    const struct scan scan = find_files(path, beneath, &finding);
    return is_still_misplaced(data, path, &scan);
}

/* If the record cannot be written, the log still has the finding. */
bool mount_hidden_record(const char *data, const char *path, int beneath, bool was_sealed)
{
    char directory[PATH_MAX], name[RECORD_NAME_SIZE];
    struct finding finding;
    FILE *file;
    snprintf(directory, sizeof directory, "%s/hidden", data);
    name_record(data, path, name);

    const struct scan scan = find_files(path, beneath, &finding);
    if (scan.files == 0) {
        (void)unlink(name);
        return !scan.has_children;
    }

    finding.is_misplaced = was_sealed || is_still_misplaced(data, path, &scan);
    node_log(NODE_LOG_WARNING, "mount_hides", "path=\"%s\" text=\"%s; %s\"", path, finding.text,
             MOUNT_HIDDEN_ADVICE);
    (void)mkdir(directory, 0700);
    file = fopen(name, "we");
    if (file != NULL) {
        (void)fwrite(&finding, sizeof finding, 1, file);
        fclose(file);
    }
    return false;
}

void mount_hidden_record_sealed(const char *data, const char *path)
{
    if (mount_seal_read_at(path) != MOUNT_SEAL_SEALED)
        return;

    const int directory = mount_hidden_open(path);
    if (directory < 0)
        return;

    (void)mount_hidden_record(data, path, directory, true);
    close(directory);
}

/* Reports the misplaced files of a directory that is no longer mounted. */
static void report_left_behind(const char *data, const char *path, mount_hidden_fn found, void *context)
{
    struct finding finding;

    const int directory = mount_hidden_open(path);
    const struct scan scan = find_files(path, directory, &finding);
    if (directory >= 0)
        close(directory);

    if (is_still_misplaced(data, path, &scan))
        found(context, path, finding.text, true);
}

static void each_recorded(const char *data, const struct mount_table *table, mount_hidden_fn found,
                          void *context)
{
    const struct dirent *entry;
    struct finding finding;
    char name[PATH_MAX];
    DIR *records;
    snprintf(name, sizeof name, "%s/hidden", data);
    records = opendir(name);
    if (records == NULL)
        return;
    while ((entry = readdir(records)) != NULL) {
        if (!read_finding(dirfd(records), entry->d_name, &finding))
            continue;

        if (mount_table_find_path(table, finding.path) != NULL)
            found(context, finding.path, finding.text, finding.is_misplaced != 0);
        else if (finding.is_misplaced != 0 && !mount_table_has_in_volume(table, finding.path))
            report_left_behind(data, finding.path, found, context);
    }
    closedir(records);
}

/* remembered.c writes this list. */
static void each_remembered(const char *data, const struct mount_table *table, mount_hidden_fn found,
                            void *context)
{
    char name[PATH_MAX], *path = NULL;
    struct finding finding;
    size_t size = 0;
    FILE *paths;
    snprintf(name, sizeof name, "%s/MOUNTS", data);
    paths = fopen(name, "re");
    if (paths == NULL)
        return;
    while (getdelim(&path, &size, '\0', paths) > 0) {
        if (mount_table_find_path(table, path) != NULL || mount_table_has_in_volume(table, path))
            continue;

        const int directory = mount_hidden_open(path);
        const enum mount_seal seal = mount_seal_read(directory);
        const struct scan scan = find_files(path, directory, &finding);
        const bool is_reported = is_still_misplaced(data, path, &scan);
        if (seal != MOUNT_SEAL_RELEASED && scan.files > 0 && !is_reported)
            found(context, path, finding.text, seal == MOUNT_SEAL_SEALED);
        if (directory >= 0)
            close(directory);
    }
    free(path);
    fclose(paths);
}

void mount_hidden_each(const char *data, mount_hidden_fn found, void *context)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    each_recorded(data, &table, found, context);
    each_remembered(data, &table, found, context);
    mount_table_close(&table);
}
