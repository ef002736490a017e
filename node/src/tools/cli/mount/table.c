#include "tools/cli/mount/table.h"

#include "fs/mountd/kernel.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

/* The kernel writes a space, a tab, a newline and a backslash as a backslash and three octal digits. */
static const char *unescape(char *field)
{
    char *to = field;

    for (const char *from = field; *from != '\0'; to++) {
        if (from[0] == '\\' && strspn(from + 1, "01234567") >= 3) {
            *to = (char)((from[1] - '0') << 6 | (from[2] - '0') << 3 | (from[3] - '0'));
            from += 4;
        } else {
            *to = *from++;
        }
    }

    *to = '\0';
    return field;
}

/* Returns false if the text has fewer than n fields. */
static bool split(char *text, char **ret_fields, size_t n)
{
    for (size_t i = 0; i < n; i++)
        ret_fields[i] = strsep(&text, " ");
    return ret_fields[n - 1] != NULL;
}

/* A line is "ID PARENT MAJOR:MINOR ROOT PATH OPTIONS [TAG...] - TYPE SOURCE OPTIONS" (proc(5)). */
static bool parse_line(char *line, struct cli_table_mount *ret_mount)
{
    enum { ID, PARENT, DEVICE, ROOT, PATH, BEFORE_N };
    enum { TYPE, SOURCE, OPTIONS, AFTER_N };
    char *before[BEFORE_N], *after[AFTER_N], *colon;

    char *separator = strstr(line, " - ");
    if (separator == NULL || !split(separator + strlen(" - "), after, AFTER_N))
        return false;
    if (!split(line, before, BEFORE_N))
        return false;

    const unsigned major_number = (unsigned)strtoul(before[DEVICE], &colon, 10);
    if (*colon != ':')
        return false;

    *ret_mount =
        (struct cli_table_mount){.id = strtoul(before[ID], NULL, 10),
                                 .parent = strtoul(before[PARENT], NULL, 10),
                                 .device = makedev(major_number, (unsigned)strtoul(colon + 1, NULL, 10)),
                                 .root = unescape(before[ROOT]),
                                 .path = unescape(before[PATH]),
                                 .type = after[TYPE],
                                 .source = unescape(after[SOURCE]),
                                 .options = after[OPTIONS]};
    return true;
}

/* A NUL follows the text. */
static bool read_text(pid_t process, struct replica_buffer *text)
{
    char path[64] = "/proc/self/mountinfo", block[4096];
    ssize_t n;

    if (process != 0)
        snprintf(path, sizeof path, "/proc/%d/mountinfo", (int)process);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;

    while ((n = read(fd, block, sizeof block)) > 0)
        (void)replica_buffer_append(text, block, (size_t)n);
    close(fd);

    (void)replica_buffer_append(text, "", 1);
    return n == 0 && !text->failed;
}

void cli_table_read(pid_t process, struct cli_table *ret_table)
{
    size_t lines = 1;

    *ret_table = (struct cli_table){.n = 0};
    if (!read_text(process, &ret_table->text))
        return;

    char *rest = (char *)ret_table->text.data;
    for (const char *end = strchr(rest, '\n'); end != NULL; end = strchr(end + 1, '\n'))
        lines++;
    ret_table->mounts = calloc(lines, sizeof *ret_table->mounts);

    while (ret_table->mounts != NULL && rest != NULL)
        if (parse_line(strsep(&rest, "\n"), &ret_table->mounts[ret_table->n]))
            ret_table->n++;
}

void cli_table_close(struct cli_table *table)
{
    free(table->mounts);
    replica_buffer_close(&table->text);
}

bool cli_table_is_volume(const struct cli_table_mount *mount)
{
    return strcmp(mount->type, MOUNTD_KERNEL_TYPE) == 0;
}

const struct cli_table_mount *cli_table_find_volume(const struct cli_table *table, const char *path)
{
    const struct cli_table_mount *found = NULL;

    CLI_TABLE_EACH (mount, table)
        if (cli_table_is_volume(mount) && strcmp(mount->path, path) == 0)
            found = mount;
    return found;
}

dev_t cli_table_find_device(const char *path)
{
    struct cli_table table;

    cli_table_read(0, &table);
    const struct cli_table_mount *mount = cli_table_find_volume(&table, path);
    const dev_t device = mount != NULL ? mount->device : 0;

    cli_table_close(&table);
    return device;
}
