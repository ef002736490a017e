/* negotiation: learns from a server's responses which checksums a presigned PUT should carry. No I/O; any thread.
 *
 *   the server...                          example             uploads carry
 *   confirms the SHA-256                   MinIO               the SHA-256, which saves most of the hashing time
 *   ignores the SHA-256                    SeaweedFS           both
 *   refuses two checksums in one request   Cloudflare R2       the SHA-256
 *   refuses the SHA-256                    Google Cloud        the MD5
 *
 * The first upload carries both. An upload without an MD5 counts only if the response confirms its SHA-256. */
#ifndef S3_NEGOTIATION_H
#define S3_NEGOTIATION_H

#include "platform/s3/client.h"

/* Starts zeroed. It records facts, so the responses to concurrent uploads may arrive in any order. */
struct s3_negotiation {
    atomic_bool confirms_sha256, refuses_both, needs_md5;
};

enum s3_checksums s3_negotiation_choose(const struct s3_negotiation *negotiation);

/* Takes note of a presigned PUT that is done, and sets its error if the server has verified no checksum. Returns whether
 * the caller should repeat the upload with a new choice, which one server causes at most twice in a row. */
bool s3_negotiation_review(struct s3_negotiation *negotiation, struct s3_request *put);

#endif
