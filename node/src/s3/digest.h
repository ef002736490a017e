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

/* For a body that comes in parts. Cause of each: LOCAL. */
struct s3_digest_state;
int s3_digest_new(struct s3_digest_state **ret_state, struct s3_error *ret_error);
int s3_digest_add(struct s3_digest_state *state, const void *bytes, size_t n, struct s3_error *ret_error);
int s3_digest_finish(struct s3_digest_state *state, struct s3_digest *ret_digest, struct s3_error *ret_error);
void s3_digest_destroy(struct s3_digest_state **state); /* *state may be NULL */

/* Reads all of data once. Another thread ends it early by setting *stop. Causes: LOCAL, CANCELLED. */
int s3_digest_compute(const struct http_data *data, const atomic_bool *stop, struct s3_digest *ret_digest,
                      struct s3_error *ret_error);

#endif
