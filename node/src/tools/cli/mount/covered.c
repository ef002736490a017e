#include "tools/cli/mount/covered.h"

#include "fs/mount/life/point.h"

#include <dirent.h>
#include <string.h>

bool cli_covered_has_entries(const char *path)
{
    /* The files of a volume are not local, and listing them would block while its node hangs. */
    if (mount_point_is_in_volume(path))
        return false;

    DIR *directory = opendir(path);
    if (directory == NULL)
        return false;

    const struct dirent *entry;
    do
        entry = readdir(directory);
    while (entry != NULL && (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0));

    const bool has_entry = entry != NULL;
    closedir(directory);
    return has_entry;
}
