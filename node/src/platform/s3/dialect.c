/* The dialect of S3, and the functions for all dialects. */
#include "platform/s3/dialect.h"

#include "platform/s3/crc32c.h"
#include "platform/s3/fetch.h"
#include "platform/s3/request.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

static void find_region(struct s3_search *search, const struct s3_profile *profile)
{
    struct s3_source instance;
    struct s3_error ignored; /* The chain reports it, if it gets as far as the instance. */

    if (s3_chain_find_instance(profile, &instance, &ignored) == 0 && instance.origin.kind != S3_SOURCE_NONE)
        s3_fetch_region(&instance, search->stop, search->region);
}

static int fetch_from_profile(struct s3_search *search, const struct s3_profile *profile)
{
    struct s3_settings settings = *search->settings;
    struct s3_source source;

    if (settings.lacks_region) {
        find_region(search, profile);
        strcpy(settings.region, search->region); /* It also selects the endpoint of STS. */
    }

    if (settings.is_anonymous)
        return s3_error_set(search->error, S3_E_NO_CREDENTIALS, "an anonymous client has no credentials");

    int rv = s3_chain_choose(profile, &settings, &source, search->error);
    if (rv == 0)
        rv = s3_fetch_credentials(&source, &settings, search->stop, search->credentials, search->error);
    *search->origin = source.origin;
    return rv;
}

static int fetch_from_aws(struct s3_search *search)
{
    struct s3_profile profile;

    int rv = s3_profile_load(&profile, search->settings->profile, search->error);
    if (rv == 0)
        rv = fetch_from_profile(search, &profile);
    s3_profile_close(&profile);
    return rv;
}

static void read_s3_answer(const struct http_response *response, struct s3_answer *ret_answer)
{
    s3_answer_parse(response->body.data, response->body.size, ret_answer);
}

#define ARCHIVED "the object is archived, for example in Glacier; restore it first (aws s3api restore-object)"
#define LOCKED   "a lock rule of the bucket protects the object; exempt this prefix from the rule"

static const struct s3_refusal REFUSALS[] = {
    {"InvalidAccessKeyId", NULL, S3_E_WRONG_CREDENTIALS, NULL},
    {"SignatureDoesNotMatch", NULL, S3_E_WRONG_CREDENTIALS, NULL},
    {"InvalidToken", NULL, S3_E_WRONG_CREDENTIALS, NULL},
    {"InvalidTokenId", NULL, S3_E_WRONG_CREDENTIALS, NULL},
    {"InvalidSecurity", NULL, S3_E_WRONG_CREDENTIALS, NULL},
    {"AccessDenied", "Invalid signature", S3_E_WRONG_CREDENTIALS, NULL}, /* Garage */
    {"AccessDenied", "No such key", S3_E_WRONG_CREDENTIALS, NULL},       /* Garage */
    {"ExpiredToken", NULL, S3_E_EXPIRED, NULL},
    {"ExpiredRequest", NULL, S3_E_EXPIRED, NULL}, /* R2 */
    {"TokenRefreshRequired", NULL, S3_E_EXPIRED, NULL},
    {"AccessDenied", "has expired", S3_E_EXPIRED, NULL},
    {"InvalidRequest", "Date is too old", S3_E_EXPIRED, NULL}, /* Garage */
    {"RequestTimeTooSkewed", NULL, S3_E_CLOCK_SKEW, NULL},
    {"NoSuchBucket", NULL, S3_E_NO_BUCKET, NULL},
    {"InvalidBucketName", NULL, S3_E_NO_BUCKET, NULL},
    {"NoSuchKey", NULL, S3_E_NO_OBJECT, NULL},
    {"PermanentRedirect", NULL, S3_E_WRONG_REGION, NULL},
    {"IllegalLocationConstraintException", NULL, S3_E_WRONG_REGION, NULL},
    {"InvalidRegion", NULL, S3_E_WRONG_REGION, NULL},
    {"InvalidRegionName", NULL, S3_E_WRONG_REGION, NULL},
    {"AuthorizationHeaderMalformed", "region", S3_E_WRONG_REGION, NULL},
    {"AuthorizationQueryParametersError", "region", S3_E_WRONG_REGION, NULL},
    {"QuotaExceeded", NULL, S3_E_FULL, NULL},
    {"XMinioAdminBucketQuotaExceeded", NULL, S3_E_FULL, NULL},
    {"XMinioStorageFull", NULL, S3_E_FULL, NULL},
    {"AccessDenied", "quota is reached", S3_E_FULL, NULL}, /* Garage */
    {"BadDigest", NULL, S3_E_CORRUPT, NULL},
    {"InvalidDigest", NULL, S3_E_CORRUPT, NULL},
    {"XAmzContentSHA256Mismatch", NULL, S3_E_CORRUPT, NULL},
    {"XAmzContentChecksumMismatch", NULL, S3_E_CORRUPT, NULL},
    {"AccessDenied", NULL, S3_E_NO_PERMISSION, NULL},
    {"AllAccessDisabled", NULL, S3_E_NO_PERMISSION, NULL},
    {"ObjectLockedByBucketPolicy", NULL, S3_OK, LOCKED},
    {"InvalidObjectState", NULL, S3_E_OTHER, ARCHIVED}, /* its status is 403 */
    {"NoSuchUpload", NULL, S3_E_OTHER, NULL},           /* its status is 404 */
    {"InternalError", NULL, S3_E_UNAVAILABLE, NULL},
    {"SlowDown", NULL, S3_E_UNAVAILABLE, NULL},
    {"ServiceUnavailable", NULL, S3_E_UNAVAILABLE, NULL},
    {"RequestTimeout", NULL, S3_E_UNAVAILABLE, NULL},
    {"ClientDisconnect", NULL, S3_E_UNAVAILABLE, NULL}, /* R2 */
    {"KMS.ThrottlingException", NULL, S3_E_UNAVAILABLE, NULL},
    {"OperationAborted", NULL, S3_E_UNAVAILABLE, NULL},
    {0},
};

const struct s3_dialect S3_DIALECT = {
    .scheme = "s3://",
    .has_regions = true,
    .fetch = fetch_from_aws,
    .checksums = S3_CHECKSUMS_BOTH,
    .deletes_batches = true,
    .content_header = S3_CONTENT_HEADER,
    .settle = s3_request_settle,
    .locate = s3_request_locate,
    .add_headers = s3_request_add_s3_headers,
    .read_answer = read_s3_answer,
    .parse_page = s3_page_parse,
    .version_header = "ETag",
    .refusals = REFUSALS,
    .permissions = {[S3_GET] = "s3:GetObject",
                    [S3_PUT] = "s3:PutObject",
                    [S3_HEAD] = "s3:GetObject",
                    [S3_DELETE] = "s3:DeleteObject",
                    [S3_DELETE_BATCH] = "s3:DeleteObject",
                    [S3_COPY] = "s3:PutObject, or s3:GetObject for the source",
                    [S3_LIST] = "s3:ListBucket",
                    [S3_PRESIGN_GET] = "s3:GetObject",
                    [S3_PRESIGN_PUT] = "s3:PutObject",
                    [S3_UPLOAD_CREATE] = "s3:PutObject",
                    [S3_UPLOAD_PART] = "s3:PutObject",
                    [S3_UPLOAD_COMPLETE] = "s3:PutObject",
                    [S3_UPLOAD_ABORT] = "s3:AbortMultipartUpload"},
    .advice = {.anonymous = S3_CHAIN_ADVICE,
               .rejected = "check the access key, the secret and the endpoint",
               .no_bucket = "the bucket does not exist; create it, or check its name and the endpoint, "
                            "which must not include the bucket",
               .not_the_service =
                   "the response is not valid S3; check that the endpoint is the server's S3 port",
               .certificates = "for a private CA, set AWS_CA_BUNDLE to its PEM file",
               .listing = "; a requester-pays bucket needs AWS_REQUEST_PAYER=true"},
};

const struct s3_dialect *s3_dialect_of(const struct s3_settings *settings)
{
    assert(settings != NULL);

    return settings->dialect != NULL ? settings->dialect : &S3_DIALECT;
}

bool s3_dialect_negotiates(const struct s3_dialect *dialect)
{
    return dialect->checksums == S3_CHECKSUMS_BOTH;
}

enum s3_checksums s3_dialect_checksums(const struct s3_dialect *dialect)
{
    if (dialect->checksums == S3_CHECKSUMS_CRC32C && !s3_crc32c_is_supported())
        return S3_CHECKSUMS_MD5;
    return dialect->checksums;
}

void s3_dialect_name_source(struct s3_search *search, enum s3_source_kind kind, const char *format, ...)
{
    va_list arguments;

    assert(kind != S3_SOURCE_NONE);

    search->origin->kind = kind;
    va_start(arguments, format);
    vsnprintf(search->origin->text, sizeof search->origin->text, format, arguments);
    va_end(arguments);
}
