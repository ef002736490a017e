/* download: reads one file from the Hub on a thread of its own, so that the transfer continues while its consumer commits.
 * It resumes after broken connections and expired URLs for as long as it makes progress. */
#ifndef MIRROR_DOWNLOAD_H
#define MIRROR_DOWNLOAD_H

#include "services/mirror/layout.h"
#include "services/mirror/upstream.h"

struct mirror_download;

/* Starts at offset, which is before the end. file and authorization are borrowed. NULL: there is no memory. */
struct mirror_download *mirror_download_start(struct mirror *mirror, const struct mirror_file *file,
                                              const char *authorization, uint64_t offset);
/* Waits for the next bytes, about a second's worth, and exchanges them with the buffer `piece`. */
bool mirror_download_next(struct mirror_download *download, struct replica_buffer *piece,
                          struct mirror_failure *ret_failure);
void mirror_download_destroy(struct mirror_download **download);

#endif
