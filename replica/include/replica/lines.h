/* lines: recognizing text that was appended to a file, and adding it to another version of that file. Pure. */
#ifndef REPLICA_LINES_H
#define REPLICA_LINES_H

#include "replica/contents.h"
#include "replica/entry.h"
#include "replica/merkle.h"

/* Whether the bytes have no control characters but those of text, progress bars and colors. */
bool replica_lines_is_text(const uint8_t *bytes, size_t n);

enum replica_lines_kind { REPLICA_LINES_NONE, REPLICA_LINES_BINARY, REPLICA_LINES_TEXT };
/* Whether the file is `before`, followed by text, by nothing (which counts as text), or by other bytes. Only its last chunk is examined
 * for text. The result is NONE for a draft, and if the store lacks what is needed. *reads grows. */
enum replica_lines_kind replica_lines_classify(struct replica_contents *contents,
                                               const struct replica_entry *file,
                                               const struct replica_content_id *before, size_t *reads);

/* A join has all its chunk ids in one page. */
#define REPLICA_LINES_JOIN_SIZE_MAX REPLICA_PAGE_SIZE

/* All of `head`, followed by `tail` from that offset on. Neither is a draft. */
struct replica_lines_parts {
    struct replica_blob head, tail;
    uint64_t tail_offset;
};

/* It starts zeroed. */
struct replica_lines_join {
    struct replica_blob blob; /* the result; a content has its id before it is stored */
    uint64_t size;
    uint8_t bytes[REPLICA_INLINE_MAX];
    struct replica_hash *ids;
    uint32_t hashed;
};

/* Makes one text of the parts, which must be the same in each call: AGAIN until 0. Errors: ABSENT (fetch the head, and call again),
 * REFUSED (the result is too large or no text, or the tail is missing), NOSPACE, IO, NOMEM. */
int replica_lines_join(struct replica_lines_join *join, struct replica_contents *contents,
                       const struct replica_lines_parts *parts);
/* Frees its memory, and makes it ready for other parts. */
void replica_lines_join_close(struct replica_lines_join *join);

#endif
