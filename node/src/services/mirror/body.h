/* body: the bytes of one response, from a file in the volume or from its pieces while it is downloaded.
 *
 * Clients check only the length, so the last byte of a response is sent only if the client's file is right:
 *   - A whole file streams from the pieces, and is hashed on its way out.
 *   - A range up to the end may resume an earlier response, from any node and any time. It streams from the pieces, but ends
 *     only after the blob is committed, and only if the file is not marked as suspect (fetch.h).
 *   - Any other range waits for the blob.
 *
 * Clients give up after ten seconds of silence. So some bytes are held back, and are sent one by one during a stall. */
#ifndef MIRROR_BODY_H
#define MIRROR_BODY_H

#include "services/mirror/session.h"

#include <sys/types.h>

struct mirror_body;

struct mirror_range {
    uint64_t first, end;
    bool is_open_ended; /* "bytes=FIRST-", with which clients resume */
};

/* Opens a range of the file, and waits until some can be sent. authorization is borrowed. NULL: a failure. */
struct mirror_body *mirror_body_open(struct mirror *mirror, const struct mirror_file *file,
                                     const char *authorization, struct mirror_range range,
                                     struct mirror_failure *ret_failure);
/* Blocks, and returns the number of bytes, from 1 to n. 0: the response must be aborted. */
size_t mirror_body_read(struct mirror_body *body, void *data, size_t n);
/* *body may be NULL. */
void mirror_body_destroy(struct mirror_body **body);

#endif
