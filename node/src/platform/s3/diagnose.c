#include "platform/s3/diagnose.h"

#include "platform/http/format.h"
#include "platform/s3/dialect.h"
#include "platform/s3/request.h"

#include <stdlib.h>

#define SKEW_S_MAX (15 * 60) /* what servers tolerate */
#define KEY_SHOWN  200       /* bytes, so that the cause still fits into the message */

static const char *const ACTIONS[S3_OPERATIONS_N] = {
    [S3_GET] = "read",
    [S3_PUT] = "write",
    [S3_HEAD] = "look up",
    [S3_DELETE] = "delete",
    [S3_DELETE_BATCH] = "delete objects in",
    [S3_COPY] = "copy to",
    [S3_LIST] = "list",
    [S3_PRESIGN_GET] = "presign",
    [S3_PRESIGN_PUT] = "presign",
    [S3_UPLOAD_CREATE] = "start the upload of",
    [S3_UPLOAD_PART] = "write a part of",
    [S3_UPLOAD_COMPLETE] = "complete the upload of",
    [S3_UPLOAD_ABORT] = "abort the upload of",
};

static const struct s3_dialect *dialect_of(const struct s3_request *request)
{
    return s3_dialect_of(request->internal.settings);
}

/* S3 calls KMS in the requester's name, and only the text of its refusal tells the two services apart. */
static const char *missing_permission(const struct s3_request *request)
{
    static const char *const KMS_ACTIONS[] = {"kms:GenerateDataKey", "kms:Decrypt"};
    for (size_t i = 0; i < sizeof KMS_ACTIONS / sizeof KMS_ACTIONS[0]; i++)
        if (strstr(request->internal.answer.text, KMS_ACTIONS[i]) != NULL)
            return KMS_ACTIONS[i];
    return dialect_of(request)->permissions[request->operation];
}

/* How far this machine's clock is ahead of the server's; 0 if the server does not say. */
static int64_t clock_offset_s(const struct http_response *response)
{
    uint64_t server_ms;
    return http_response_time(response, "Date", &server_ms)
               ? ((int64_t)node_wall_ms() - (int64_t)server_ms) / 1000
               : 0;
}

static enum s3_cause cause_of_status(unsigned status)
{
    switch (status) {
    case 301:
        return S3_E_WRONG_REGION;
    case 401:
        return S3_E_WRONG_CREDENTIALS;
    case 403:
        return S3_E_NO_PERMISSION;
    case 404:
        return S3_E_NO_OBJECT;
    case 412:
        return S3_E_CHANGED;
    case 507:
        return S3_E_FULL;
    default:
        return status < 300 || http_client_is_transient(status) ? S3_E_UNAVAILABLE : S3_E_OTHER;
    }
}

/* NULL if the dialect does not know the answer. */
static const struct s3_refusal *find_refusal(const struct s3_request *request)
{
    const struct s3_answer *answer = &request->internal.answer;

    for (const struct s3_refusal *refusal = dialect_of(request)->refusals; refusal->code != NULL; refusal++)
        if (strcmp(answer->code, refusal->code) == 0 &&
            (refusal->text == NULL || strstr(answer->text, refusal->text) != NULL))
            return refusal;
    return NULL;
}

static enum s3_cause cause_of_answer(const struct s3_request *request)
{
    const struct s3_refusal *refusal = find_refusal(request);
    const enum s3_cause cause = cause_of_status(request->internal.http.response.status);

    if (refusal != NULL && refusal->cause != S3_OK)
        return refusal->cause;

    /* In a store without regions, a 301 is a redirect like any other. */
    if (cause == S3_E_WRONG_REGION && !dialect_of(request)->has_regions)
        return S3_E_OTHER;
    return cause;
}

enum s3_cause s3_diagnose_cause(const struct s3_request *request)
{
    const struct http_response *response = &request->internal.http.response;
    const struct s3_answer *answer = &request->internal.answer;
    const char *region = request->internal.region;
    const unsigned status = response->status;
    const enum s3_cause cause = cause_of_answer(request);
    const bool is_vague = cause == S3_E_OTHER || cause == S3_E_NO_PERMISSION;
    if ((status == 301 || status == 307 || (status == 400 && cause == S3_E_OTHER)) && region[0] != '\0' &&
        answer->region[0] != '\0' && strcmp(answer->region, region) != 0)
        return S3_E_WRONG_REGION;
    /* Not every server has a code for a skewed clock. A presigned URL was dated by another machine's. */
    if ((status == 400 || status == 403) && (is_vague || cause == S3_E_EXPIRED) && region[0] != '\0' &&
        llabs(clock_offset_s(response)) > SKEW_S_MAX)
        return S3_E_CLOCK_SKEW;
    return cause;
}

static void explain_clock(const struct s3_request *request, struct replica_buffer *out)
{
    const int64_t offset_s = clock_offset_s(&request->internal.http.response);
    if (request->url != NULL || offset_s == 0)
        http_format(out, "the clock of the machine that signed the request differs from the server's");
    else
        http_format(out, "this machine's clock is %lld min %s the server's", (llabs(offset_s) + 30) / 60,
                    offset_s > 0 ? "ahead of" : "behind");
    http_format(out, "; synchronise it with NTP");
}

static const char *advice_on_anonymity(const struct s3_request *request)
{
    const char *advice = request->internal.settings->anonymous_advice;

    return advice != NULL ? advice : dialect_of(request)->advice.anonymous;
}

/* For the causes that concern who is asking. */
static void explain_identity(const struct s3_request *request, const struct s3_origin *origin,
                             struct replica_buffer *out)
{
    const enum s3_cause cause = request->error.cause;
    if (request->url != NULL && cause == S3_E_EXPIRED)
        http_format(out, "the presigned URL has expired");
    else if (request->url != NULL && cause == S3_E_WRONG_CREDENTIALS)
        http_format(out,
                    "the presigned URL does not match the request, or was signed with wrong credentials");
    else if (request->url != NULL)
        http_format(out, "the signer lacks the permission %s, or the bucket's policy forbids presigned URLs",
                    missing_permission(request));
    else if (origin == NULL)
        http_format(out, "the bucket does not allow anonymous access; %s", advice_on_anonymity(request));
    else if (cause == S3_E_EXPIRED)
        http_format(out, "the credentials from %s have expired; renew them", origin->text);
    else if (cause == S3_E_WRONG_CREDENTIALS)
        http_format(out, "the server rejects the credentials from %s; %s", origin->text,
                    dialect_of(request)->advice.rejected);
    else
        http_format(out, "the credentials from %s lack the permission %s", origin->text,
                    missing_permission(request));
}

static void explain_region(const struct s3_internal *internal, struct replica_buffer *out)
{
    if (internal->answer.region[0] != '\0' && strcmp(internal->answer.region, internal->region) != 0)
        http_format(out, "the bucket is in region %s; set AWS_REGION and the endpoint to match",
                    internal->answer.region);
    else
        http_format(out, "the bucket is in another region than the request or its endpoint; check AWS_REGION "
                         "and AWS_ENDPOINT_URL");
}

static const char *plain_explanation(const struct s3_request *request)
{
    switch (request->error.cause) {
    case S3_E_NO_BUCKET:
        return dialect_of(request)->advice.no_bucket;
    case S3_E_NO_OBJECT:
        if (request->internal.answer.code[0] == '\0')
            return "the object or its bucket does not exist";
        return request->operation == S3_COPY ? "the source object does not exist"
                                             : "the object does not exist";
    case S3_E_FULL:
        return "the bucket is full; raise its quota, or free space on the server";
    case S3_E_CHANGED:
        return "the object has been replaced since it was listed or first read";
    case S3_E_CORRUPT:
        return "the data that arrived does not match its checksum; it changed during the upload or was "
               "damaged in transit";
    case S3_E_UNAVAILABLE:
        return "the server is overloaded or failing; try again later";
    case S3_E_PROTOCOL:
        return dialect_of(request)->advice.not_the_service;
    case S3_E_LOCAL:
        return "out of memory";
    default:
        return "the server refused the request";
    }
}

/* NULL if the error code says no more than the cause. */
static const char *specific_explanation(const struct s3_request *request)
{
    const struct s3_answer *answer = &request->internal.answer;
    const struct s3_refusal *refusal = find_refusal(request);
    if (s3_request_is_redirected(request) && request->error.cause != S3_E_CHANGED)
        return "the server redirects to an address that does not deliver the object";
    if (refusal != NULL && refusal->explanation != NULL)
        return refusal->explanation;
    if (request->internal.http.response.status == 413)
        return "the server or a proxy before it limits the size of uploads; raise that limit (in nginx, "
               "client_max_body_size)";
    if (request->error.cause == S3_E_OTHER && s3_answer_is_from_kms(answer))
        return "the server cannot use the KMS key; check that it is enabled and in the bucket's region";
    return NULL;
}

/* A missing header is refused like a missing permission. */
static const char *advice_on_denial(const struct s3_request *request)
{
    if (strncmp(missing_permission(request), "kms:", 4) == 0)
        return "; grant it on the bucket's KMS key";
    if (s3_request_creates_object(request) && strstr(request->internal.answer.text, "explicit deny") != NULL)
        return "; if a policy requires encryption headers, set AWS_SERVER_SIDE_ENCRYPTION";
    if (request->operation == S3_LIST)
        return dialect_of(request)->advice.listing;

    const bool is_read = request->operation == S3_GET || request->operation == S3_HEAD;
    const char *writing = dialect_of(request)->advice.writing;
    return !is_read && request->url == NULL && writing != NULL ? writing : "";
}

static void explain_response(const struct s3_request *request, const struct s3_origin *origin,
                             struct replica_buffer *out)
{
    const struct s3_internal *internal = &request->internal;
    const enum s3_cause cause = request->error.cause;
    const char *specific = specific_explanation(request);

    /* A store names its reason, except in the response to a HEAD. */
    if (cause == S3_E_NO_PERMISSION && internal->answer.code[0] == '\0' &&
        internal->http.response.may_be_from_proxy)
        http_format(out, "the proxy may have refused, so check http_proxy and no_proxy; otherwise ");

    if (specific != NULL)
        http_format(out, "%s", specific);
    else if (cause == S3_E_WRONG_CREDENTIALS || cause == S3_E_EXPIRED || cause == S3_E_NO_PERMISSION)
        explain_identity(request, origin, out);
    else if (cause == S3_E_CLOCK_SKEW)
        explain_clock(request, out);
    else if (cause == S3_E_WRONG_REGION)
        explain_region(internal, out);
    else
        http_format(out, "%s", plain_explanation(request));
    if (specific != NULL && cause == S3_E_NO_PERMISSION && origin != NULL)
        http_format(out, "; the credentials are from %s", origin->text);
    http_format(out, " (HTTP %u%s%s)", internal->http.response.status,
                internal->answer.code[0] != '\0' ? " " : "", internal->answer.code);
    if (cause == S3_E_NO_PERMISSION)
        http_format(out, "%s", advice_on_denial(request));
}

void s3_diagnose_explain(struct s3_request *request, const struct s3_origin *origin)
{
    static const enum s3_cause CAUSES[] = {[HTTP_CANCELLED] = S3_E_CANCELLED, [HTTP_INVALID] = S3_E_INVALID,
                                           [HTTP_NETWORK] = S3_E_UNAVAILABLE, [HTTP_TLS] = S3_E_TLS,
                                           [HTTP_PROTOCOL] = S3_E_PROTOCOL,   [HTTP_LOCAL] = S3_E_LOCAL};
    const struct http_request *http = &request->internal.http;
    const char *action = ACTIONS[request->operation];
    struct replica_buffer text = {0};
    if (request->url != NULL)
        http_format(&text, "cannot %s through a presigned URL: ", action);
    else
        http_format(&text, "cannot %s %s%s/%.*s: ", action, dialect_of(request)->scheme,
                    request->bucket->name, KEY_SHOWN, request->key != NULL ? request->key : "");
    if (http->failure == HTTP_OK)
        explain_response(request, origin, &text);
    else
        http_format(&text, "%s", http->message);
    if (http->failure == HTTP_TLS)
        http_format(&text, "; %s", dialect_of(request)->advice.certificates);
    if (http->attempts > 1)
        http_format(&text, "; gave up after %u attempts", http->attempts);
    if (request->operation == S3_LIST && dialect_of(request)->advice.address != NULL)
        http_format(&text, "; %s", dialect_of(request)->advice.address);
    s3_error_set(&request->error, http->failure == HTTP_OK ? request->error.cause : CAUSES[http->failure],
                 "%s", http_format_text(&text));
    request->error.local_errno = http->local_errno;
    if (request->error.cause == S3_E_NO_PERMISSION)
        request->error.permission = missing_permission(request);
    replica_buffer_close(&text);
}
