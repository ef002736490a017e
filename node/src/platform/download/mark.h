/* mark: the extended attribute of an imported file. It holds an id of the file's version at the source, and the file's mtime.
 * A later edit changes the mtime, which invalidates the mark. Any thread. */
#ifndef DOWNLOAD_MARK_H
#define DOWNLOAD_MARK_H

#include "remora/remora.h"
#include "replica/ids.h"

#define DOWNLOAD_MARK_NAME "user.remora.import"
#define DOWNLOAD_MARK_SIZE 24

/* scope and name identify the file's origin. If the version is a hash of the data, scope is NULL and name is ignored.
 * The id covers is_verified, so that an unverified file is never taken for a verified one. */
struct replica_id download_mark_id(bool is_verified, uint64_t size, const char *version, const char *scope,
                                   const char *name);
void download_mark_encode(const struct replica_id *id, int64_t mtime_ns,
                          uint8_t ret_mark[DOWNLOAD_MARK_SIZE]);
/* False: the entry is not an unmodified file of an import. */
bool download_mark_read(const struct remora_entry *entry, struct replica_id *ret_id);

#endif
