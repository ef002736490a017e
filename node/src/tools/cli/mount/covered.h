/* covered: the local files that a new mount would hide. */
#ifndef CLI_MOUNT_COVERED_H
#define CLI_MOUNT_COVERED_H

#include <stdbool.h>

/* path: absolute and resolved. A directory that is missing or unreadable counts as empty. */
bool cli_covered_has_entries(const char *path);

#endif
