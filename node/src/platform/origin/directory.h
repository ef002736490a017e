/* directory: file:///PATH, a directory on a share or a local disk, as a type of origin. platform/directory
 * does the work. */
#ifndef ORIGIN_DIRECTORY_H
#define ORIGIN_DIRECTORY_H

#include "platform/directory/access.h"
#include "platform/origin/type.h"

extern const struct origin_type ORIGIN_TYPE_DIRECTORY;

/* Sets what this process's node may read; by default, nothing. Like the credentials of other types, it is
 * fixed when the process starts. Call it once, before threads start. `prefixes` is the setting origin_prefixes, or NULL. */
void origin_directory_configure(const struct directory_access *access, const char *prefixes);

#endif
