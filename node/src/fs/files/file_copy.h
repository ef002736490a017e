/* Private copies that fs.open hands out instead of the node's own file.
 *
 * A content in a pack has no file of its own. A copy in memory saves creating and syncing one.
 *
 * A file whose descriptor was handed out can only be evicted as a whole. A member of a cache group would thus lose its own
 * stripes of each large file that it has read, and the voters would send them again in every epoch. So it hands out a temporary
 * copy on the disk. */
#ifndef NODE_FILES_FILE_COPY_H
#define NODE_FILES_FILE_COPY_H

#include "fs/files/files.h"

/* Whether a copy of a content that was just fetched is worth its time and space. Loop only. */
bool node_file_copy_is_worthwhile(struct node *node, const struct replica_id *volume,
                                  const struct replica_content_id *content);

/* Copies the first `size` bytes to an unnamed file in `directory`, and returns its read-only descriptor to the caller. It blocks
 * on the disk. Errors: those of node_file_read_verified; NOSPACE, IO, NOMEM. */
int node_file_copy(struct node_file *file, uint64_t size, const char *directory, int *ret_fd);

/* The same for a sealed file in memory. size is at most one chunk. Errors: those of node_file_read. */
int node_file_copy_to_memory(struct node_file *file, size_t size, int *ret_fd);

#endif
