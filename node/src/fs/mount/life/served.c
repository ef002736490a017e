#include "fs/mount/life/served.h"

#include "platform/process/mount_table.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TABLE_NAME_MAX   128
#define START_TIME_FIELD 22 /* of /proc/PID/stat; the second field ends with the last ")" */

static bool read_line(const char *path, char *ret_line, int size)
{
    FILE *file = fopen(path, "re");
    const bool is_read = file != NULL && fgets(ret_line, size, file) != NULL;
    if (file != NULL)
        fclose(file);
    return is_read;
}

/* The number of a namespace is reused, so the start time of the first process tells containers apart. The name is empty if
 * /proc hides any of this. */
static void name_mount_table(char ret_name[TABLE_NAME_MAX])
{
    char boot[sizeof "01234567-0123-0123-0123-0123456789ab"], first[1024];
    const char *field = read_line("/proc/1/stat", first, sizeof first) ? strrchr(first, ')') : NULL;
    struct stat namespace;
    for (int i = 2; field != NULL && i < START_TIME_FIELD; i++)
        field = strchr(field + 1, ' ');
    ret_name[0] = '\0';
    if (field != NULL && read_line("/proc/sys/kernel/random/boot_id", boot, sizeof boot) &&
        stat("/proc/self/ns/mnt", &namespace) == 0)
        snprintf(ret_name, TABLE_NAME_MAX, "%s %llu %llu", boot, strtoull(field, NULL, 10),
                 (unsigned long long)namespace.st_ino);
}

static const char *path_of_list(const char *data, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/SERVED", data);
    return ret_path;
}

void mount_served_write(const char *data, const struct replica_buffer *paths)
{
    char list[PATH_MAX], table[TABLE_NAME_MAX];
    FILE *file;
    (void)unlink(path_of_list(data, list));
    if (paths->size == 0 || (file = fopen(list, "we")) == NULL)
        return;
    name_mount_table(table);
    (void)fwrite(table, strlen(table) + 1, 1, file);
    (void)fwrite(paths->data, paths->size, 1, file);
    fclose(file);
}

static bool read_entry(FILE *file, char **entry, size_t *size)
{
    const ssize_t n = getdelim(entry, size, '\0', file);
    return n > 0 && (*entry)[n - 1] == '\0';
}

bool mount_served_was_left(const char *data, const char *path)
{
    char list[PATH_MAX], table[TABLE_NAME_MAX], *entry = NULL;
    FILE *file = fopen(path_of_list(data, list), "re");
    bool is_found = false;
    size_t size = 0;
    if (file == NULL)
        return false;
    name_mount_table(table);
    if (table[0] != '\0' && read_entry(file, &entry, &size) && strcmp(entry, table) == 0)
        while (!is_found && read_entry(file, &entry, &size))
            is_found = strcmp(entry, path) == 0;
    free(entry);
    fclose(file);
    return is_found;
}

void mount_served_each(const char *data, void (*found)(void *context, const char *path), void *context)
{
    char list[PATH_MAX], *entry = NULL;
    FILE *file = fopen(path_of_list(data, list), "re");
    struct mount_table table;
    size_t size = 0;
    if (file == NULL)
        return;

    (void)mount_table_read(0, &table);
    while (read_entry(file, &entry, &size))
        if (mount_table_find_path(&table, entry) != NULL)
            found(context, entry);

    mount_table_close(&table);
    free(entry);
    fclose(file);
}
