#include "platform/process/mount_table.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

/* Reading */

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

/* name: such as " shared:". Returns 0 if the tags lack it. */
static unsigned long read_group(const char *tags, const char *name)
{
    const char *tag = strstr(tags, name);

    return tag != NULL ? strtoul(tag + strlen(name), NULL, 10) : 0;
}

/* A line is "ID PARENT MAJOR:MINOR ROOT PATH FLAGS [TAG...] - TYPE SOURCE OPTIONS". */
static bool parse_line(char *line, struct mount_table_entry *ret_entry)
{
    enum { ID, PARENT, DEVICE, ROOT, PATH, FLAGS, BEFORE_N };
    enum { TYPE, SOURCE, OPTIONS, AFTER_N };
    char *before[BEFORE_N], *after[AFTER_N], *colon;

    char *separator = strstr(line, " - ");
    if (separator == NULL || !split(separator + strlen(" - "), after, AFTER_N))
        return false;
    *separator = '\0';

    /* Spaces within fields are escaped, so only a tag can match. */
    const unsigned long peer_group = read_group(line, " shared:");
    const unsigned long master_group = read_group(line, " master:");
    if (!split(line, before, BEFORE_N))
        return false;

    const unsigned major_number = (unsigned)strtoul(before[DEVICE], &colon, 10);
    if (*colon != ':')
        return false;

    *ret_entry =
        (struct mount_table_entry){.id = strtoul(before[ID], NULL, 10),
                                   .parent = strtoul(before[PARENT], NULL, 10),
                                   .device = makedev(major_number, (unsigned)strtoul(colon + 1, NULL, 10)),
                                   .root = unescape(before[ROOT]),
                                   .path = unescape(before[PATH]),
                                   .type = after[TYPE],
                                   .source = unescape(after[SOURCE]),
                                   .flags = before[FLAGS],
                                   .options = after[OPTIONS],
                                   .peer_group = peer_group,
                                   .master_group = master_group};
    return true;
}

/* The text is returned to the caller; NULL with errno. */
static char *read_text(const char *directory)
{
    char path[PATH_MAX], *text = NULL;
    size_t capacity = 0;

    snprintf(path, sizeof path, "%s/mountinfo", directory);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return NULL;

    /* The file has no NUL, so this reads all of it. A part would pass for a table that lacks some mounts. */
    errno = ENODATA;
    const bool is_whole = getdelim(&text, &capacity, '\0', file) > 0 && !ferror(file);
    const int error = errno;
    fclose(file);
    if (is_whole)
        return text;

    free(text);
    errno = error;
    return NULL;
}

bool mount_table_read_in(const char *directory, struct mount_table *ret_table)
{
    size_t lines = 1;

    *ret_table = (struct mount_table){.text = read_text(directory)};
    char *rest = ret_table->text;
    if (rest == NULL)
        return false;

    for (const char *end = strchr(rest, '\n'); end != NULL; end = strchr(end + 1, '\n'))
        lines++;
    ret_table->entries = calloc(lines, sizeof *ret_table->entries);
    if (ret_table->entries == NULL)
        return false;

    while (rest != NULL)
        if (parse_line(strsep(&rest, "\n"), &ret_table->entries[ret_table->n]))
            ret_table->n++;
    return true;
}

bool mount_table_read(pid_t process, struct mount_table *ret_table)
{
    char directory[32] = "/proc/self";

    if (process != 0)
        snprintf(directory, sizeof directory, "/proc/%d", (int)process);
    return mount_table_read_in(directory, ret_table);
}

void mount_table_close(struct mount_table *table)
{
    free(table->entries);
    free(table->text);
}

/* Searching */

const struct mount_table_entry *mount_table_find_id(const struct mount_table *table, unsigned long id)
{
    MOUNT_TABLE_EACH (entry, table)
        if (entry->id == id)
            return entry;
    return NULL;
}

/* The kernel lists a mount after the one that it covers. */
const struct mount_table_entry *mount_table_find_path(const struct mount_table *table, const char *path)
{
    const struct mount_table_entry *found = NULL;

    MOUNT_TABLE_EACH (entry, table)
        if (strcmp(entry->path, path) == 0)
            found = entry;
    return found;
}

const struct mount_table_entry *mount_table_find_volume(const struct mount_table *table, const char *path)
{
    const struct mount_table_entry *found = NULL;

    MOUNT_TABLE_EACH (entry, table)
        if (mount_table_is_volume(entry) && strcmp(entry->path, path) == 0)
            found = entry;
    return found;
}

bool mount_table_has_device(const struct mount_table *table, dev_t device)
{
    MOUNT_TABLE_EACH (entry, table)
        if (entry->device == device)
            return true;
    return false;
}

bool mount_table_has_idle_automount(const struct mount_table *table, const char *path)
{
    const struct mount_table_entry *top = mount_table_find_path(table, path);

    return top != NULL && strcmp(top->type, "autofs") == 0;
}

bool mount_table_has_in_volume(const struct mount_table *table, const char *path)
{
    MOUNT_TABLE_EACH (mount, table) {
        const size_t n = strlen(mount->path);
        const bool is_within = strncmp(path, mount->path, n) == 0 && (path[n] == '\0' || path[n] == '/');

        /* gVisor lists every FUSE mount without its subtype. */
        const bool may_be_volume = strcmp(path, mount->path) == 0 && strcmp(mount->type, "fuse") == 0;
        if (may_be_volume || (is_within && mount_table_is_volume(mount)))
            return true;
    }
    return false;
}

dev_t mount_table_find_device(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *entry = mount_table_find_volume(&table, path);
    const dev_t device = entry != NULL ? entry->device : 0;

    mount_table_close(&table);
    return device;
}

/* One mount */

bool mount_table_is_volume(const struct mount_table_entry *entry)
{
    return strcmp(entry->type, MOUNT_TABLE_VOLUME_TYPE) == 0;
}

bool mount_table_is_volume_of(const struct mount_table_entry *entry, uid_t user)
{
    char owner[32];

    snprintf(owner, sizeof owner, "user_id=%u", (unsigned)user);
    return mount_table_is_volume(entry) && mount_table_lists(entry->options, owner);
}

bool mount_table_lists(const char *list, const char *items)
{
    const size_t n = strlen(items);

    for (const char *at = list;; at++) {
        if (strncmp(at, items, n) == 0 && (at[n] == ',' || at[n] == '\0'))
            return true;

        at = strchr(at, ',');
        if (at == NULL)
            return false;
    }
}
