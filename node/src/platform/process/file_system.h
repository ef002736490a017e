/* file_system: whether a file system is fit for a data directory. Any thread; the functions block on the file system. */
#ifndef NODE_FILE_SYSTEM_H
#define NODE_FILE_SYSTEM_H

#include <limits.h>
#include <stdbool.h>

struct file_system_flaw {
    const char *name, *why; /* static: "NFS", and a clause that says what is wrong with it */
    bool is_remote;
    char advice[PATH_MAX +
                128]; /* It names a local directory that this user can write to, if one was found. */
};

/* Returns false if the existing path is on a local disk, or cannot be examined. */
bool file_system_find_flaw(const char *path, struct file_system_flaw *ret_flaw);

#endif
