/* file_grow: lets an open file continue as a later version that only appends to it. */
#ifndef NODE_FILE_GROW_H
#define NODE_FILE_GROW_H

#include "fs/files/files.h"

/* Returns 0 if `longer` is a committed file that starts with the bytes of `prefix` (inline or a content), and has more.
 * It may hash a chunk, so it is for a worker. Errors: MISMATCH (it is not), AGAIN (fetch the byte of `longer` that is the
 * last one of the prefix), IO, NOMEM. */
int node_file_grow_prove(struct node_file *longer, const struct replica_blob *prefix);

/* Loop only. From now on `file` reads the version of `longer`. False: it is being written, and stays as it is. */
bool node_file_grow(struct node_file *file, struct node_file *longer);

#endif
