/* disk_posix: what the disk on a local file system (replica/disk.h) leaves to the rest of its process. Any thread. */
#ifndef REPLICA_DISK_POSIX_H
#define REPLICA_DISK_POSIX_H

#include <stdbool.h>

/* Whether a descriptor is among the last sixteenth that the process may have. Those are left for the databases and for
 * brief uses, so the modes UPDATE and CREATE_UPDATE, whose files stay open with a draft, fail with NOSPACE instead. */
bool replica_disk_posix_is_reserved(int fd);

#endif
