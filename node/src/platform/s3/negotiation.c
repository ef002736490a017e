#include "platform/s3/negotiation.h"

#include "replica/error.h"

#include <assert.h>

enum s3_checksums s3_negotiation_choose(const struct s3_negotiation *negotiation)
{
    if (negotiation->needs_md5)
        return negotiation->refuses_both ? S3_CHECKSUMS_MD5 : S3_CHECKSUMS_BOTH;
    return negotiation->refuses_both || negotiation->confirms_sha256 ? S3_CHECKSUMS_SHA256
                                                                     : S3_CHECKSUMS_BOTH;
}

bool s3_negotiation_review(struct s3_negotiation *negotiation, struct s3_request *put)
{
    const enum s3_cause cause = put->error.cause;
    const int code = s3_error_code(cause);
    /* Servers have no common error code for an unwanted header. */
    const bool is_refused = cause == S3_E_OTHER && !s3_answer_is_from_kms(&put->internal.answer);
    const bool is_unconfirmed = cause == S3_OK && !put->result.has_sha256;
    assert(put->operation == S3_PUT);
    assert(put->url != NULL);
    switch (s3_digest_checksums(put->digest)) {
    case S3_CHECKSUMS_BOTH:
        if (cause == S3_OK && put->result.has_sha256)
            negotiation->confirms_sha256 = true;
        if (is_refused)
            negotiation->refuses_both = true;
        return is_refused;
    case S3_CHECKSUMS_SHA256:
        if (is_unconfirmed)
            s3_error_set(&put->error, S3_E_PROTOCOL, "the server did not confirm the checksum of the upload");
        if (is_unconfirmed || is_refused || code == REPLICA_E_DENIED || code == REPLICA_E_MISMATCH)
            negotiation->needs_md5 = true;
        return is_unconfirmed || is_refused;
    default:
        /* The earlier refusals had another reason, or the signer insists on the SHA-256. */
        if (is_refused || code == REPLICA_E_DENIED)
            negotiation->refuses_both = false;
        return false;
    }
}
