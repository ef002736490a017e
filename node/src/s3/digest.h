/* digest: the checksums that accompany an upload. Both are sent because servers differ in which one they verify.
 * Any thread that may block. */
#ifndef S3_DIGEST_H
#define S3_DIGEST_H

#include "http/data.h"
#include "s3/error.h"

#include <stdatomic.h>

struct s3_digest {
    uint8_t sha256[32];
    uint8_t md5[16];
};

/* Reads all of data once. Another thread ends it early by setting *stop. Causes: LOCAL, CANCELLED. */
int s3_digest_compute(const struct http_data *data, const atomic_bool *stop, struct s3_digest *ret_digest,
                      struct s3_error *ret_error);

#endif
