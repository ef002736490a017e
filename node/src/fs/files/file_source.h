/* file_source: where an open file's bytes come from. The next node needs that to open a file that has no name any more. Any
 * thread. */
#ifndef NODE_FILES_FILE_SOURCE_H
#define NODE_FILES_FILE_SOURCE_H

#include "fs/files/files.h"
#include "replica/contents_reader.h"

/* Returns the blob that the file reads now. Inline data is copied to ret_bytes. */
void node_file_source_get(struct node_file *file, uint8_t ret_bytes[REPLICA_INLINE_MAX],
                          struct replica_blob *ret_blob);
/* The copy of the file's content, or of the base of its draft. */
struct replica_contents_copy node_file_source_copy(struct node_file *file);
/* Closing the file will not delete its draft, even if no view names the draft. */
void node_file_source_disown(struct node_file *file);
/* Whether the ids on this node show that two files have the same chunk at `offset`. */
bool node_file_source_shares_chunk(struct node_file *a, struct node_file *b, uint64_t offset);

/* Whether all of the file's committed data is on this node's disk, and whether it is also in a single data file. */
bool node_file_source_is_local(struct node_file *file);
bool node_file_source_is_whole(struct node_file *file);
/* Whether the store has set the file's data aside, and lacks it since. */
bool node_file_source_is_damaged(struct node_file *file);

/* Any open may wait for a check of this many bytes, which takes milliseconds. So small files always get a descriptor, and so does a model of
 * which the last load has skipped a little. */
#define NODE_FILE_BRIEF_CHECK_MAX ((uint64_t)8 << 20)

/* How many bytes of a whole file have to be checked before node_file_read_fd gives a descriptor. */
uint64_t node_file_source_unchecked(struct node_file *file);
/* Checks them now, if that is brief. The store sets damaged data aside, and the file then has no descriptor. */
void node_file_source_check_briefly(struct node_file *file);

#endif
