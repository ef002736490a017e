/* append: recognizing a version of a file that begins with all bytes of an earlier one. Pure. */
#ifndef REPLICA_APPEND_H
#define REPLICA_APPEND_H

#include "replica/contents.h"

/* Fewer bytes are stored again, because sharing them would cost a file or a request. */
#define REPLICA_APPEND_SHARED_MIN 2048

/* Whether `longer` is `shorter` followed by at least one byte. The store need not have `shorter`. Of `longer`, which may be
 * derived, this reads the ids and at most one chunk, and the result is false if the store lacks them. *reads grows with the work. */
bool replica_append_extends(struct replica_contents *contents, const struct replica_content_id *longer,
                            const struct replica_content_id *shorter, size_t *reads);

/* Reads a chunk, also of a derived content. Returns false if the store lacks it. */
bool replica_append_read_chunk(struct replica_contents *contents, const struct replica_content_id *id,
                               uint32_t index, struct replica_buffer *ret_data);

#endif
