/* digest: the checksums that accompany an upload. Every server verifies the MD5, and most verify the SHA-256.
 * Any thread that may block. */
#ifndef S3_DIGEST_H
#define S3_DIGEST_H

#include "platform/http/data.h"
#include "platform/s3/error.h"

#include <stdatomic.h>
#include <stdbool.h>

struct s3_digest {
    uint8_t sha256[32];
    uint8_t md5[16]; /* zeros if it was omitted */
};
bool s3_digest_has_md5(const struct s3_digest *digest);

/* For a body that comes in parts. Cause of each: LOCAL. */
struct s3_digest_state;
int s3_digest_new(struct s3_digest_state **ret_state, struct s3_error *ret_error);
/* MD5 costs more than twice as much CPU time as SHA-256. Only a presigned PUT may omit it, and its sender must then check
 * has_sha256 in the result. */
void s3_digest_omit_md5(struct s3_digest_state *state);
int s3_digest_add(struct s3_digest_state *state, const void *bytes, size_t n, struct s3_error *ret_error);
int s3_digest_finish(struct s3_digest_state *state, struct s3_digest *ret_digest, struct s3_error *ret_error);
void s3_digest_destroy(struct s3_digest_state **state); /* *state may be NULL */

/* Reads all of data once. Another thread ends it early by setting *stop. Causes: LOCAL, CANCELLED. */
int s3_digest_compute(const struct http_data *data, const atomic_bool *stop, struct s3_digest *ret_digest,
                      struct s3_error *ret_error);

#endif
