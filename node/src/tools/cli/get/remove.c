#include "tools/cli/get/remove.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int remove_children(int dir)
{
    DIR *listing = fdopendir(dir); /* takes dir */
    struct dirent *found;
    int result = 0;
    if (listing == NULL) {
        close(dir);
        return -1;
    }
    (void)fchmod(dirfd(listing), 0700); /* a directory may forbid even its owner to remove from it */
    while ((found = readdir(listing)) != NULL)
        if (strcmp(found->d_name, ".") != 0 && strcmp(found->d_name, "..") != 0 &&
            cli_remove(dirfd(listing), found->d_name) != 0)
            result = -1;
    closedir(listing);
    return result;
}

int cli_remove(int dir, const char *name)
{
    int child;
    if (unlinkat(dir, name, 0) == 0 || errno == ENOENT)
        return 0;
    if (errno != EISDIR && errno != EPERM) /* EPERM is POSIX's word for a directory */
        return -1;
    child = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (child < 0 && errno == EACCES && fchmodat(dir, name, 0700, 0) == 0)
        child = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (child < 0)
        return -1;
    (void)remove_children(child); /* what stays makes the next line fail */
    return unlinkat(dir, name, AT_REMOVEDIR);
}
