/* A range of one version of an object in a bucket. Each remedy is tried once:
 *
 *   GET ──it proves no version──▸ GET that accepts gzip
 *    ├───it fails its If-Match──▸ GET without that condition
 *    └───the object has changed or is gone──▸ list its versions ──▸ GET of the listed one
 *
 * A file has the bytes that its object stores. GCS and R2 decompress an object with Content-Encoding gzip,
 * and ignore the range, unless the request accepts gzip. A proxy may compress other objects for such a
 * request, so only the second attempt accepts it. */
#include "platform/origin/bucket.h"

#include "gossip/origin_order.h"
#include "platform/s3/result.h"

#include <assert.h>
#include <stdio.h>

#define VERSION_PAGES_MAX 1000 /* A server could otherwise keep a read busy for ever. */

static void get_object(struct origin_read *read);

static struct origin_bucket *bucket_of(const struct origin_read *read)
{
    return (struct origin_bucket *)read->client;
}

static void count_traffic(struct origin_read *read, const struct s3_request *request)
{
    read->traffic.requests += request->traffic.requests;
    read->traffic.retries += request->traffic.retries;
    read->traffic.bytes_received += request->traffic.bytes_received;
}

/* Kept versions */

static struct replica_content_id identify_object(const struct origin_read *read)
{
    return replica_origin_id(&(struct replica_id){{0}}, read->object);
}

static void recall_version(struct origin_read *read)
{
    const struct origin_bucket *bucket = bucket_of(read);
    struct origin_bucket_read *state = read->state;

    if (bucket->kept_next == 0)
        return;

    const struct replica_content_id object = identify_object(read);
    for (size_t i = 0; i < ORIGIN_BUCKET_KEPT_MAX; i++)
        if (replica_content_id_equal(&bucket->kept[i].object, &object))
            strcpy(state->version_id, bucket->kept[i].id);
}

/* An empty id forgets the version. */
static void remember_version(struct origin_read *read, const char *id)
{
    struct origin_bucket *bucket = bucket_of(read);
    const struct replica_content_id object = identify_object(read);
    size_t at = 0;

    while (at < ORIGIN_BUCKET_KEPT_MAX && !replica_content_id_equal(&bucket->kept[at].object, &object))
        at++;
    if (at == ORIGIN_BUCKET_KEPT_MAX)
        at = bucket->kept_next++ % ORIGIN_BUCKET_KEPT_MAX;

    bucket->kept[at].object = object;
    strcpy(bucket->kept[at].id, id);
}

static void find_version(struct origin_read *read, const struct s3_page *page)
{
    struct origin_bucket_read *state = read->state;

    for (size_t i = 0; i < page->entries_n && state->version_id[0] == '\0'; i++) {
        const struct s3_entry *entry = &page->entries[i];

        if (strcmp(entry->key, state->key) == 0 &&
            gossip_origin_order_accepts(read->object, entry->etag, entry->size))
            strcpy(state->version_id, entry->version_id);
    }
}

/* The versions of a key precede those of longer keys. */
static bool may_have_more_versions(const struct origin_bucket_read *state)
{
    const struct s3_page *page = &state->versions;

    if (page->next_token == NULL || state->pages_n == VERSION_PAGES_MAX)
        return false;
    return page->entries_n == 0 || strcmp(page->entries[page->entries_n - 1].key, state->key) == 0;
}

static void list_versions(struct origin_read *read);

/* Unless the listing may succeed later, its failure leaves the result of the GET: many credentials may not
 * list versions, and many servers have none. */
static void versions_listed(struct s3_request *request)
{
    struct origin_read *read = request->context;
    struct origin_bucket_read *state = read->state;
    const enum s3_cause cause = request->error.cause;

    count_traffic(read, request);
    s3_page_close(&state->versions);
    state->versions = request->result.page;
    request->result.page = (struct s3_page){0};
    s3_client_close_request(request);

    state->pages_n++;
    find_version(read, &state->versions);
    if (state->version_id[0] == '\0' && may_have_more_versions(state)) {
        list_versions(read);
        return;
    }
    s3_page_close(&state->versions);

    if (state->version_id[0] != '\0') {
        remember_version(read, state->version_id);
        get_object(read);
        return;
    }

    if (cause == S3_E_CANCELLED || cause == S3_E_UNAVAILABLE) {
        read->verdict = ORIGIN_NO_BODY;
        read->error = request->error;
    }
    origin_read_end(read);
}

static void list_versions(struct origin_read *read)
{
    struct origin_bucket *bucket = bucket_of(read);
    struct origin_bucket_read *state = read->state;

    assert(bucket->keeps_versions);

    state->request = (struct s3_request){.operation = S3_LIST,
                                         .bucket = &bucket->bucket,
                                         .key = state->key,
                                         .lists_versions = true,
                                         .token = state->versions.next_token,
                                         .start_after = state->versions.next_key,
                                         .done = versions_listed,
                                         .context = read};
    s3_client_submit(bucket->client, &state->request);
}

/* The object */

/* The HTTP client has checked the range. */
static enum origin_verdict judge_object(const struct replica_origin_object *object,
                                        const struct s3_request *request)
{
    const struct http_response *response = &request->internal.http.response;
    const char *etag = s3_result_version(request);
    const uint64_t size = origin_read_stated_size(response);

    if (gossip_origin_order_accepts(object, etag, size))
        return ORIGIN_LISTED;
    if (etag == NULL || strncmp(etag, "W/", 2) == 0 || size == UINT64_MAX)
        return ORIGIN_UNPROVEN;

    /* A server that ignores both the range and the condition may be a proxy with a page of its own. */
    if (response->status == 200 && request->if_match != NULL)
        return ORIGIN_UNPROVEN;
    if (response->status == 200 && gossip_origin_order_accepts(object, etag, object->size))
        return ORIGIN_UNPROVEN;
    return ORIGIN_OTHER_VERSION;
}

static int receive_object(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct origin_read *read = context;
    const struct origin_bucket_read *state = read->state;

    if (at == 0)
        read->verdict = judge_object(read->object, &state->request);
    return origin_read_write(read, state->request.offset + at, bytes, n);
}

static void choose_range(struct s3_request *request)
{
    const struct origin_range range = origin_read_begin_attempt(request->context);

    request->offset = range.offset;
    request->data.size = range.size;
}

/* Changes the request, if it may then prove the version. */
static bool amend_request(const struct origin_read *read, struct s3_request *request)
{
    const enum s3_cause cause = request->error.cause;

    if (cause == S3_E_CANCELLED)
        return false;

    if (!request->accepts_gzip && (read->verdict == ORIGIN_UNPROVEN || cause == S3_E_PROTOCOL)) {
        request->accepts_gzip = true;
        return true;
    }

    /* SeaweedFS 3.97 refuses a correct ETag, and a transcoded object's weak one never matches. */
    if (request->if_match != NULL && cause == S3_E_CHANGED) {
        request->if_match = NULL;
        return true;
    }
    return false;
}

static bool is_version_gone(const struct origin_read *read)
{
    const enum s3_cause cause = read->error.cause;

    if (cause == S3_E_CANCELLED)
        return false;
    return cause == S3_E_CHANGED || cause == S3_E_NO_OBJECT || read->verdict == ORIGIN_OTHER_VERSION ||
           (cause == S3_OK && read->verdict == ORIGIN_NO_BODY);
}

/* For a range that begins exactly at the end of an object, Azurite sends an empty, malformed range instead of status 416.
 * Its ETag still shows that the object has changed. */
static bool names_other_version(const struct origin_read *read, const struct s3_request *request)
{
    const char *etag = request->result.etag;

    /* judge_object has seen a response that got as far as its body. */
    if (request->error.cause != S3_E_PROTOCOL || read->verdict != ORIGIN_NO_BODY)
        return false;
    return etag[0] != '\0' && strncmp(etag, "W/", 2) != 0 &&
           !gossip_origin_order_accepts(read->object, etag, read->object->size);
}

/* A refusal without the store's error document comes from a proxy or a gateway on the way. */
static bool is_refused_on_the_way(const struct s3_request *request)
{
    const enum s3_cause cause = request->error.cause;

    return request->internal.answer.code[0] == '\0' &&
           (cause == S3_E_NO_PERMISSION || cause == S3_E_NO_OBJECT || cause == S3_E_OTHER);
}

static void object_received(struct s3_request *request)
{
    struct origin_read *read = request->context;
    struct origin_bucket *bucket = bucket_of(read);

    count_traffic(read, request);
    if (amend_request(read, request)) {
        s3_client_submit(bucket->client, request);
        return;
    }

    read->error = request->error;
    if (is_refused_on_the_way(request))
        read->error.cause = S3_E_UNAVAILABLE;
    if (names_other_version(read, request))
        read->verdict = ORIGIN_OTHER_VERSION;

    if (request->version_id != NULL && (is_version_gone(read) || read->error.cause == S3_E_NO_PERMISSION)) {
        remember_version(read, "");
        read->error.cause = S3_E_CHANGED;
    } else if (bucket->keeps_versions && is_version_gone(read)) {
        list_versions(read);
        return;
    } else if (read->error.cause == S3_E_NO_PERMISSION && !bucket->settings.is_anonymous) {
        read->lacks_credentials = request->internal.lacks_credentials;
    }
    origin_read_end(read);
}

static void get_object(struct origin_read *read)
{
    struct origin_bucket *bucket = bucket_of(read);
    struct origin_bucket_read *state = read->state;

    state->request = (struct s3_request){.operation = S3_GET,
                                         .bucket = &bucket->bucket,
                                         .key = state->key,
                                         .data = {.kind = HTTP_DATA_STREAM,
                                                  .write = receive_object,
                                                  .count_awaited = origin_read_count_awaited,
                                                  .context = read},
                                         .is_ranged = true,
                                         .if_match = state->if_match,
                                         .throttles = read->throttles,
                                         .outlasts_throttling = bucket->base.options.is_command,
                                         .before_attempt = choose_range,
                                         .done = object_received,
                                         .context = read};
    if (state->version_id[0] != '\0')
        state->request.version_id = state->version_id;

    choose_range(&state->request);
    s3_client_submit(bucket->client, &state->request);
}

void origin_bucket_read(struct origin_read *read)
{
    struct origin_bucket_read *state = read->state;

    assert(read->client->type->read_size >= sizeof *state);

    snprintf(state->key, sizeof state->key, "%s%s", bucket_of(read)->prefix, read->object->key);
    snprintf(state->if_match, sizeof state->if_match, "\"%s\"", read->object->version);
    state->versions = (struct s3_page){0};
    state->pages_n = 0;
    recall_version(read);
    get_object(read);
}

void origin_bucket_read_cancel(struct origin_read *read)
{
    struct origin_bucket_read *state = read->state;

    s3_client_cancel(&state->request);
}
