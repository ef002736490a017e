/* append: recognizing a version of a file that begins with all bytes of an earlier one. Pure. */
#ifndef REPLICA_APPEND_H
#define REPLICA_APPEND_H

#include "replica/contents.h"
#include "replica/entry.h"

/* Fewer bytes are stored again, because sharing them would cost a file or a request. */
#define REPLICA_APPEND_SHARED_MIN 2048

/* Whether `longer` is `shorter` followed by at least one byte. It needs the ids of both, and reads at most one chunk of
 * `longer`, which may be derived. The result is false if the store lacks any of these. *reads grows with the work. */
bool replica_append_extends(struct replica_contents *contents, const struct replica_content_id *longer,
                            const struct replica_content_id *shorter, size_t *reads);

/* Whether the file `longer` is the file `shorter`, followed by text or by nothing. Only its last chunk is examined for
 * text. The result is false for a draft, for any other kind of entry, and if the store lacks what is needed. */
bool replica_append_adds_text(struct replica_contents *contents, const struct replica_entry *longer,
                              const struct replica_entry *shorter);

#endif
