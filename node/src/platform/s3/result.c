#include "platform/s3/result.h"

#include "platform/s3/diagnose.h"
#include "platform/s3/dialect.h"
#include "platform/s3/request.h"
#include "replica/error.h"

#include <sodium.h>
#include <stdio.h>

static void copy_etag(struct s3_result *result, const char *etag)
{
    if (etag != NULL && strlen(etag) <= S3_ETAG_MAX)
        strcpy(result->etag, etag);
}

static bool has_opaque_etag(const struct http_response *response)
{
    const char *encryption = http_response_header(response, "x-amz-server-side-encryption");
    const char *storage = http_response_header(response, "x-amz-storage-class");
    return (encryption != NULL && strcmp(encryption, "AES256") != 0) ||
           (storage != NULL && strcmp(storage, "EXPRESS_ONEZONE") == 0);
}

const char *s3_result_version(const struct s3_request *request)
{
    const struct s3_internal *internal = &request->internal;

    return http_response_header(&internal->http.response, s3_dialect_of(internal->settings)->version_header);
}

static void read_object_headers(struct s3_request *request)
{
    const struct http_response *response = &request->internal.http.response;
    struct s3_result *result = &request->result;
    const char *content =
        http_response_header(response, s3_dialect_of(request->internal.settings)->content_header);
    const char *encoding = http_response_encoding(response);
    struct http_range range;
    snprintf(result->encoding, sizeof result->encoding, "%s", encoding != NULL ? encoding : "");
    if (content != NULL && strlen(content) <= S3_CONTENT_MAX)
        strcpy(result->content, content);
    copy_etag(result, s3_result_version(request));
    (void)http_response_time(response, "Last-Modified", &result->modified_ms);
    result->size = request->operation == S3_GET ? response->size : 0;
    if (request->part > 0)
        (void)http_response_number(response, "Content-Length", &result->size);
    result->has_opaque_etag = has_opaque_etag(response);
    result->object_size = UINT64_MAX;
    if (response->status == 206 && http_response_range(response, &range))
        result->object_size = range.total;
    else if (request->internal.http.sink.kind != HTTP_DATA_NONE)
        result->object_size = response->size;
    else
        (void)http_response_number(response, "Content-Length", &result->object_size);
}

static bool confirms_checksum(const struct s3_request *request, const char *header, const uint8_t *bytes,
                              size_t n)
{
    const char *confirmed = http_response_header(&request->internal.http.response, header);
    char sent[sodium_base64_ENCODED_LEN(crypto_hash_sha256_BYTES, sodium_base64_VARIANT_ORIGINAL)];

    sodium_bin2base64(sent, sizeof sent, bytes, n, sodium_base64_VARIANT_ORIGINAL);
    return confirmed != NULL && strcmp(confirmed, sent) == 0;
}

static void read_confirmations(struct s3_request *request)
{
    const struct s3_digest *digest = &request->internal.digest;

    request->result.has_sha256 = confirms_checksum(request, "x-amz-checksum-sha256", digest->hashes.sha256,
                                                   sizeof digest->hashes.sha256);
    request->result.has_crc32c =
        confirms_checksum(request, "x-amz-checksum-crc32c", digest->crc32c, sizeof digest->crc32c);
}

static enum s3_cause read_page(struct s3_request *request)
{
    const struct replica_buffer *body = &request->internal.http.response.body;
    const struct s3_page *page = &request->result.page;
    const int rv =
        s3_dialect_of(request->internal.settings)->parse_page(body->data, body->size, &request->result.page);
    if (rv != 0)
        return rv == REPLICA_E_NOMEM ? S3_E_LOCAL : S3_E_PROTOCOL;
    if (page->has_versions && !request->lists_versions)
        return S3_E_PROTOCOL;
    /* A server that ignores the token would keep the caller listing for ever. */
    return page->next_token != NULL && request->token != NULL && strcmp(page->next_token, request->token) == 0
               ? S3_E_PROTOCOL
               : S3_OK;
}

static enum s3_cause read_success(struct s3_request *request)
{
    const struct s3_answer *answer = &request->internal.answer;
    switch (request->operation) {
    case S3_GET:
    case S3_HEAD:
        read_object_headers(request);
        return request->operation == S3_HEAD || http_response_has_known_end(&request->internal.http.response)
                   ? S3_OK
                   : S3_E_PROTOCOL;
    case S3_UPLOAD_PART:
    case S3_PUT: /* without an ETag, the 200 came from something that stores no objects */
        copy_etag(&request->result, http_response_header(&request->internal.http.response, "ETag"));
        read_confirmations(request);
        return request->result.etag[0] != '\0' ? S3_OK : S3_E_PROTOCOL;
    case S3_COPY:
        copy_etag(&request->result, answer->etag);
        return answer->kind == S3_ANSWER_COPY ? S3_OK : S3_E_PROTOCOL;
    case S3_DELETE_BATCH:
        return answer->kind == S3_ANSWER_DELETE ? S3_OK : S3_E_PROTOCOL;
    case S3_UPLOAD_CREATE:
        strcpy(request->result.upload_id, answer->upload_id);
        return answer->upload_id[0] != '\0' ? S3_OK : S3_E_PROTOCOL;
    case S3_UPLOAD_COMPLETE:
        return answer->kind == S3_ANSWER_COMPLETE ? S3_OK : S3_E_PROTOCOL;
    case S3_LIST:
        return read_page(request);
    default:
        return S3_OK;
    }
}

static enum s3_cause read_failure(struct s3_request *request)
{
    const struct http_response *response = &request->internal.http.response;
    const char *region = http_response_header(response, "x-amz-bucket-region");
    struct s3_answer *answer = &request->internal.answer;
    enum s3_cause cause;
    if (region != NULL && s3_settings_is_region(region))
        strcpy(answer->region, region);
    if (response->status == 416) { /* the range starts at or beyond the end */
        request->result.object_size = request->internal.http.range_offset == 0 ? 0 : UINT64_MAX;
        copy_etag(&request->result, s3_result_version(request));
        return request->internal.http.is_ranged ? S3_OK : S3_E_PROTOCOL;
    }
    cause = s3_diagnose_cause(request);
    if (cause == S3_E_NO_OBJECT && request->operation == S3_DELETE && answer->code[0] != '\0')
        return S3_OK;
    /* Only reading an object can fail for lack of that object. */
    if (cause == S3_E_NO_OBJECT && request->operation != S3_GET && request->operation != S3_HEAD &&
        request->operation != S3_COPY)
        return S3_E_NO_BUCKET;
    return cause;
}

/* The target of a redirect, such as a CDN, knows neither the credentials nor the bucket. Its refusal thus says
 * nothing about them, and it has not seen the request's condition. */
static enum s3_cause read_redirected(struct s3_request *request)
{
    const struct http_response *response = &request->internal.http.response;
    const char *etag = request->result.etag;
    const char *expected = request->if_match;

    if (response->status == 416)
        return read_failure(request);
    if (!http_response_is_success(response))
        return S3_E_UNAVAILABLE;

    const enum s3_cause cause = read_success(request);
    if (etag[0] == '\0') /* A login page, for example, is no object. */
        return S3_E_PROTOCOL;
    if (cause != S3_OK || expected == NULL)
        return cause;

    const size_t n = s3_page_unquote_etag(&etag);
    if (s3_page_unquote_etag(&expected) != n || memcmp(etag, expected, n) != 0)
        return S3_E_CHANGED;
    return S3_OK;
}

void s3_result_read_rejected(struct s3_request *request)
{
    s3_page_close(&request->result.page);
    request->result = (struct s3_result){0};

    if (request->internal.http.response.status == 206)
        copy_etag(&request->result, s3_result_version(request));
}

bool s3_result_read(struct s3_request *request)
{
    const struct http_response *response = &request->internal.http.response;
    struct s3_answer *answer = &request->internal.answer;
    enum s3_cause cause;
    const struct s3_dialect *dialect = s3_dialect_of(request->internal.settings);
    s3_page_close(&request->result.page);
    request->result = (struct s3_result){0};
    dialect->read_answer(response, answer);
    /* A server that has already sent its 200 reports a failure in the body. */
    if (s3_request_is_redirected(request))
        cause = read_redirected(request);
    else if (http_response_is_success(response) && answer->kind != S3_ANSWER_ERROR && answer->errors_n == 0)
        cause = read_success(request);
    else
        cause = read_failure(request);
    if (dialect->review != NULL)
        cause = dialect->review(request, cause);
    request->error.cause = cause;
    return cause == S3_E_UNAVAILABLE || (cause == S3_E_CORRUPT && !request->has_wrong_digest) ||
           (cause == S3_E_PROTOCOL &&
            (request->operation == S3_COPY || request->operation == S3_UPLOAD_COMPLETE) &&
            response->status == 200);
}
