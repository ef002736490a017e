/* lines: the lines of /etc/fstab that have the type remora. Reading them never waits for their mounts. */
#ifndef CLI_FSTAB_LINES_H
#define CLI_FSTAB_LINES_H

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>

#define FSTAB_FILE "/etc/fstab"

/*     struct fstab_line line = {0};
 *     while (fstab_lines_next(&line))
 *         puts(line.path);
 *
 * The strings are valid until the next call. */
struct fstab_line {
    const char *table;  /* The caller may name another file here … */
    const char *prefix; /* … and a directory that precedes all paths, as `mount --target-prefix` does. */

    const char *source;
    char path[PATH_MAX]; /* as mount_point_resolve makes it, or as it is written if it does not exist */
    const char *socket;  /* of its node */
    bool is_at_boot;     /* It lacks noauto. */
    bool says_shared;    /* It has that option. */
    bool may_be_late;    /* The machine's local file systems do not wait for it. */

    FILE *file; /* These two are private. */
    char text[3 * PATH_MAX];
};

/* Returns false after the last line, and has then closed the file. */
bool fstab_lines_next(struct fstab_line *line);
/* Finds the line of a resolved path. The file is closed afterwards. */
bool fstab_lines_find(const char *path, struct fstab_line *ret_line);

#endif
