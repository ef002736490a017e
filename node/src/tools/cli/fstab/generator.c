/* remora-generator: orders the mounts of /etc/fstab after the node's service (systemd.generator(7)).
 *
 * A mount then begins when the node answers, and ends before the node stops. `Requires=` is not added, because
 * each restart of the node would then unmount the volume, and stop the services that need it. */
#include "tools/cli/cli.h"
#include "tools/cli/fstab/lines.h"
#include "tools/cli/fstab/programs.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#define DROP_IN                                                                                              \
    "# Written by " FSTAB_GENERATOR_NAME " for a line of " FSTAB_FILE ".\n[Unit]\nAfter=remora.service\n"

#define ESCAPED_SIZE (4 * PATH_MAX) /* A byte becomes at most four. */

/* As `systemd-escape --path` does (systemd.unit(5)). */
static void escape_path(const char *path, char ret_name[ESCAPED_SIZE])
{
    size_t n = 0;

    for (const char *at = path + strspn(path, "/"); *at != '\0'; at++) {
        const unsigned char c = (unsigned char)*at;

        if (c == '/' && (at[1] == '/' || at[1] == '\0'))
            continue;

        if (c == '/')
            ret_name[n++] = '-';
        else if (isalnum(c) || c == ':' || c == '_' || (c == '.' && n > 0))
            ret_name[n++] = *at;
        else
            n += (size_t)sprintf(ret_name + n, "\\x%02x", c);
    }
    ret_name[n] = '\0';
}

/* Returns 0 or an errno. */
static int write_drop_in(const char *units, const char *mount_point)
{
    char name[ESCAPED_SIZE], path[PATH_MAX + ESCAPED_SIZE + 32];

    escape_path(mount_point, name);
    const int n = snprintf(path, sizeof path, "%.*s/%s.mount.d", PATH_MAX, units, name);
    if (mkdir(path, 0755) != 0 && errno != EEXIST)
        return errno;

    snprintf(path + n, sizeof path - (size_t)n, "/remora.conf");
    FILE *file = fopen(path, "we");
    if (file == NULL)
        return errno;

    fputs(DROP_IN, file);
    return fclose(file) == 0 ? 0 : errno;
}

int fstab_generator_main(int argc, char **argv)
{
    struct fstab_line line = {0};
    int code = CLI_DONE;

    if (argc < 2)
        return cli_fail(CLI_REFUSED, "systemd runs " FSTAB_GENERATOR_NAME " with a directory for its units");

    while (fstab_lines_next(&line)) {
        /* The service starts after the local file systems, so ordering one of those after it would make a
         * cycle. Such a mount is made early, and its calls wait. */
        if (!line.may_be_late)
            continue;

        const int error = write_drop_in(argv[1], line.path);
        if (error != 0)
            code = cli_fail(CLI_FAILED, "cannot order %s after the node: %s", line.path, strerror(error));
    }
    return code;
}
