/* The stages of a request; client.h draws them. */
#include "platform/s3/client.h"

#include "platform/http/format.h"
#include "platform/process/resources.h"
#include "platform/s3/diagnose.h"
#include "platform/s3/dialect.h"
#include "platform/s3/provider.h"
#include "platform/s3/request.h"
#include "platform/s3/result.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

#define THROTTLE_MS   (5 * 60 * 1000) /* S3 scales a busy prefix gradually. */
#define PUBLIC_MS     60000           /* Reads go unsigned for this long after only that has worked. */
#define REDIRECTS_MAX 5
#define HASHERS_MAX   8 /* MD5 limits each to some hundred MB/s */

struct s3_client {
    struct node_loop *loop;
    struct s3_settings settings;
    struct http_client *http;
    struct s3_provider *provider;
    struct node_workers *hashers;
    struct replica_list waiting;
    uint64_t public_until_ms;
    bool follows_redirects; /* The server has redirected a download, and not because of its region. */
    bool refuses_start;     /* A listing has worked only without its start. */
    size_t requests_n;      /* not done yet */
    struct s3_lent_key lent_key;
    struct s3_counters counters;
};

static void authorize_request(struct s3_request *request);
static void await_login(struct s3_request *request);

static bool is_presigning(const struct s3_request *request)
{
    return request->operation == S3_PRESIGN_GET || request->operation == S3_PRESIGN_PUT;
}

static bool needs_credentials(const struct s3_request *request)
{
    const struct s3_settings *settings = request->internal.settings;

    /* Only S3 has no way to presign without them. */
    if (is_presigning(request) && s3_dialect_of(settings) == &S3_DIALECT)
        return true;
    return request->url == NULL && !settings->is_anonymous && !request->internal.lacks_credentials &&
           !request->internal.omits_signature;
}

/* Public sources
 *
 * AWS denies a signed request to another account's public bucket unless the signer's own policy allows it, and
 * refuses stale credentials everywhere. A read may therefore try both ways, each of them once. */

static bool may_omit_signature(const struct s3_request *request)
{
    const struct s3_settings *settings = &request->internal.client->settings;
    const enum s3_operation operation = request->operation;

    if (!settings->may_be_anonymous || settings->is_anonymous || request->url != NULL)
        return false;
    return operation == S3_GET || operation == S3_HEAD || operation == S3_LIST;
}

static bool is_denial(enum s3_cause cause)
{
    return cause == S3_E_NO_CREDENTIALS || cause == S3_E_WRONG_CREDENTIALS || cause == S3_E_EXPIRED ||
           cause == S3_E_NO_PERMISSION;
}

/* Some servers hide private objects from strangers behind a 404, which must not count as a deletion. Only a
 * HEAD asks whether an object exists. */
static bool is_refused_unsigned(const struct s3_request *request)
{
    const enum s3_cause cause = request->error.cause;

    if (cause == S3_E_NO_OBJECT)
        return request->operation != S3_HEAD;
    return is_denial(cause) || cause == S3_E_NO_BUCKET || cause == S3_E_OTHER;
}

/* Returns whether the request, which has failed with its credentials, is to be sent without them. */
static bool drop_signature(struct s3_request *request)
{
    struct s3_internal *internal = &request->internal;

    if (!may_omit_signature(request) || !is_denial(request->error.cause) || internal->has_tried_unsigned)
        return false;

    internal->signed_error = request->error;
    internal->omits_signature = true;
    s3_error_set(&request->error, S3_OK, "%s", "");
    return true;
}

/* Returns whether the request, which has ended without its signature, is to be sent with it. */
static bool restore_signature(struct s3_request *request)
{
    struct s3_internal *internal = &request->internal;
    const bool has_tried_signed = internal->signed_error.cause != S3_OK;

    assert(internal->omits_signature);

    if (has_tried_signed && request->error.cause == S3_OK)
        internal->client->public_until_ms = node_now_ms() + PUBLIC_MS;
    if (!is_refused_unsigned(request))
        return false;

    if (has_tried_signed) {
        request->error = internal->signed_error;
        return false;
    }

    internal->client->public_until_ms = 0;
    internal->omits_signature = false;
    internal->has_tried_unsigned = true;
    s3_error_set(&request->error, S3_OK, "%s", "");
    return true;
}

/* Completing */

static void report_done(void *context)
{
    struct s3_request *request = context;
    struct s3_client *client = request->internal.client;
    if (atomic_load(&request->internal.is_cancelled))
        s3_error_set(&request->error, S3_E_CANCELLED, "the request was cancelled");
    s3_request_release(request);
    request->internal.stage = S3_IDLE;
    client->requests_n--;
    client->counters.operations[request->operation]++;
    if (request->error.cause != S3_OK) {
        client->counters.errors[request->error.cause]++;
        s3_client_close_request(request);
    }
    request->done(request);
}

static void complete_request(struct s3_request *request)
{
    request->internal.stage = S3_FINISHING;
    request->internal.post = (struct node_post){.call = report_done, .context = request};
    node_loop_post(request->internal.client->loop, &request->internal.post);
}

/* Sending */

static bool prepare_attempt(struct http_request *http)
{
    struct s3_request *request = http->context;
    struct s3_client *client = request->internal.client;
    const struct s3_credentials *credentials = NULL;
    if (request->before_attempt != NULL)
        request->before_attempt(request);
    http->throttles = request->throttles;
    http->throttle_ms = request->outlasts_throttling && client->settings.http.attempts == 0 ? THROTTLE_MS : 0;
    if (request->operation == S3_GET && client->follows_redirects)
        http->redirects_max = REDIRECTS_MAX;
    if (needs_credentials(request)) {
        (void)s3_provider_is_ready(client->provider); /* a long queue also keeps them renewed */
        credentials = s3_provider_credentials(client->provider);
        request->internal.generation = s3_provider_generation(client->provider);
    }
    return s3_request_build(request, credentials) == 0;
}

static bool inspect_response(struct http_request *http)
{
    return s3_result_read(http->context);
}

/* Changes what the server has objected to, if that is possible. Each remedy is tried once. */
static bool apply_remedy(struct s3_request *request)
{
    struct s3_internal *internal = &request->internal;
    const enum s3_cause cause = request->error.cause;
    const unsigned status = internal->http.response.status;
    /* A redirect to another region must be signed again, so the HTTP client follows none from the start. */
    if (request->operation == S3_GET && status / 100 == 3 && cause == S3_E_OTHER &&
        internal->http.redirects_max == 0)
        return internal->client->follows_redirects = true;
    if (request->url != NULL)
        return false;
    if (cause == S3_E_WRONG_REGION && internal->answer.region[0] != '\0' && !internal->changed_region) {
        strcpy(request->bucket->region, internal->answer.region);
        return internal->changed_region = true;
    }
    if (status == 400 && s3_request_has_start(request) && s3_dialect_of(internal->settings)->may_refuse_start)
        return internal->omits_start = true;
    if (request->operation == S3_HEAD && request->part == 0 &&
        (status == 400 || status == 403 || status == 404) && !internal->is_head_by_get)
        return internal->is_head_by_get = true;
    /* The source may have newer ones: a rotated file, or a session that ended before its stated time. */
    if ((cause == S3_E_EXPIRED || cause == S3_E_WRONG_CREDENTIALS) && needs_credentials(request) &&
        !internal->changed_credentials) {
        const char *challenge = NULL;
        if (!s3_request_is_redirected(request))
            challenge = http_response_header(&internal->http.response, "WWW-Authenticate");
        s3_provider_reject(internal->client->provider, internal->generation, challenge);
        return internal->changed_credentials = true;
    }
    return false;
}

/* A user who is denied logs in, perhaps as somebody else, and tries again. The shared login does not notice
 * that, so a denial counts only after a recent fetch. Returns whether the request is repeated. */
static bool repeat_with_recent_login(struct s3_request *request)
{
    struct s3_internal *internal = &request->internal;
    struct s3_client *client = internal->client;

    if (!is_denial(request->error.cause) || request->url != NULL || client->settings.is_anonymous)
        return false;

    if (internal->has_recent_login) {
        /* A metadata server may have been unreachable only briefly. No request waits for this new search. */
        if (internal->lacks_credentials)
            s3_provider_fetch(client->provider);
        return false;
    }

    internal->omits_signature = false;
    s3_error_set(&request->error, S3_OK, "%s", "");
    if (s3_provider_is_recent(client->provider)) {
        authorize_request(request);
    } else {
        s3_provider_fetch(client->provider);
        await_login(request);
    }
    return true;
}

static void sending_done(struct http_request *http)
{
    struct s3_request *request = http->context;
    http_client_add_counters(&request->traffic, &http->traffic);
    if (is_presigning(request) && http->failure == HTTP_OK && request->error.cause == S3_OK)
        request->internal.client->lent_key = request->internal.lent_key;
    if (request->internal.omits_start && http->failure == HTTP_OK && request->error.cause == S3_OK)
        request->internal.client->refuses_start = true;
    if (http->failure == HTTP_OK && request->error.cause != S3_OK && apply_remedy(request)) {
        authorize_request(request);
        return;
    }
    if (http->failure == HTTP_PROTOCOL)
        s3_result_read_rejected(request);
    if (http->failure != HTTP_OK || request->error.cause != S3_OK)
        s3_diagnose_explain(request,
                            needs_credentials(request) ? s3_client_origin(request->internal.client) : NULL);

    bool is_repeated = false;
    if (request->internal.omits_signature)
        is_repeated = restore_signature(request);
    else if (needs_credentials(request))
        is_repeated = drop_signature(request);

    if (is_repeated)
        authorize_request(request);
    else if (!repeat_with_recent_login(request))
        report_done(request);
}

static bool lacks_region(const struct s3_request *request)
{
    return request->url == NULL && request->internal.client->settings.lacks_region &&
           request->bucket->region[0] == '\0';
}

static void send_request(struct s3_request *request)
{
    struct s3_client *client = request->internal.client;
    struct http_request *http = &request->internal.http;
    if (lacks_region(request))
        strcpy(request->bucket->region, s3_provider_region(client->provider));
    if (is_presigning(request))
        request->internal.lent_key = client->lent_key;
    if (s3_client_dialect(client)->settle(
            request, needs_credentials(request) ? s3_provider_credentials(client->provider) : NULL)) {
        complete_request(request);
        return;
    }
    http_response_close(&http->response);
    *http = (struct http_request){
        .prepare = prepare_attempt, .inspect = inspect_response, .done = sending_done, .context = request};
    request->internal.stage = S3_SENDING;
    request->internal.has_recent_login = s3_provider_is_recent(client->provider);
    http_client_submit(client->http, http);
}

/* Waiting for credentials */

/* If not, a fetch is under way. */
static bool can_be_sent(struct s3_request *request)
{
    struct s3_provider *provider = request->internal.client->provider;

    if (lacks_region(request) && s3_provider_region(provider) == NULL)
        return false;
    return !needs_credentials(request) || s3_provider_is_ready(provider);
}

static bool goes_without_credentials(struct s3_client *client)
{
    return client->settings.may_be_anonymous && s3_provider_is_absent(client->provider);
}

static void await_login(struct s3_request *request)
{
    request->internal.stage = S3_WAITING;
    replica_list_append(&request->internal.client->waiting, &request->internal.link);
}

static void authorize_request(struct s3_request *request)
{
    request->internal.lacks_credentials = goes_without_credentials(request->internal.client);
    if (can_be_sent(request))
        send_request(request);
    else
        await_login(request);
}

static void credentials_fetched(void *context, const struct s3_error *error)
{
    struct s3_client *client = context;
    if (client->waiting.n == 0)
        return;

    /* The new credentials may have been rejected or retired already. A further fetch then follows. */
    if (error == NULL && !s3_provider_is_ready(client->provider))
        return;

    const bool is_anonymous = goes_without_credentials(client);
    while (client->waiting.n > 0) {
        struct s3_request *request =
            REPLICA_ITEM(replica_list_pop(&client->waiting), struct s3_request, internal.link);
        request->internal.lacks_credentials = is_anonymous;
        if (error == NULL || !needs_credentials(request)) {
            send_request(request);
            continue;
        }

        request->error = *error;
        if (drop_signature(request))
            send_request(request);
        else
            complete_request(request);
    }
}

/* Hashing */

static struct s3_request *request_of_job(struct node_job *job)
{
    return (struct s3_request *)((char *)job - offsetof(struct s3_request, internal.job));
}

static void run_hashing(struct node_job *job)
{
    struct s3_request *request = request_of_job(job);
    const struct http_data body = s3_request_body(request);
    /* Content-MD5 is valid in every request with a body, whereas a store's own checksum may not be. */
    const bool negotiates = s3_dialect_negotiates(s3_dialect_of(request->internal.settings));
    (void)s3_digest_compute(&body, negotiates ? S3_CHECKSUMS_BOTH : S3_CHECKSUMS_MD5,
                            &request->internal.is_cancelled, &request->internal.digest, &request->error);
}

static void hashing_done(struct node_job *job)
{
    struct s3_request *request = request_of_job(job);
    if (request->error.cause != S3_OK || atomic_load(&request->internal.is_cancelled))
        report_done(request);
    else
        authorize_request(request);
}

void s3_client_submit(struct s3_client *client, struct s3_request *request)
{
    assert(node_loop_is_here(client->loop));
    assert(request->internal.stage == S3_IDLE);
    request->internal = (struct s3_internal){
        .client = client, .settings = &client->settings, .job = {.run = run_hashing, .done = hashing_done}};
    /* Public data must not wait for a login that has already failed for another client. */
    request->internal.omits_signature =
        may_omit_signature(request) &&
        (node_now_ms() < client->public_until_ms || s3_provider_inherits_failure(client->provider));
    request->internal.omits_start = client->refuses_start;
    request->result = (struct s3_result){0};
    request->traffic = (struct http_counters){0};
    s3_error_set(&request->error, S3_OK, "%s", "");
    client->requests_n++;
    if (s3_request_init(request) != 0) {
        complete_request(request);
    } else if (s3_request_body(request).kind != HTTP_DATA_NONE && request->digest == NULL) {
        request->internal.stage = S3_HASHING;
        node_workers_submit(client->hashers, &request->internal.job);
    } else {
        authorize_request(request);
    }
}

void s3_client_cancel(struct s3_request *request)
{
    if (request->internal.stage == S3_IDLE)
        return;
    atomic_store(&request->internal.is_cancelled, true);
    if (request->internal.stage == S3_SENDING) {
        http_client_cancel(&request->internal.http);
    } else if (request->internal.stage == S3_WAITING) {
        replica_list_remove(&request->internal.client->waiting, &request->internal.link);
        complete_request(request);
    }
}

bool s3_client_awaits_login(const struct s3_request *request)
{
    return request->internal.stage == S3_WAITING;
}

bool s3_client_is_signed(const struct s3_request *request)
{
    const struct s3_internal *internal = &request->internal;

    return !internal->client->settings.is_anonymous && !internal->lacks_credentials &&
           !internal->omits_signature;
}

void s3_client_close_request(struct s3_request *request)
{
    assert(request->internal.stage == S3_IDLE);
    s3_page_close(&request->result.page);
    http_format_wipe(&request->result.url);
}

void s3_client_counters(const struct s3_client *client, struct s3_counters *ret_counters)
{
    *ret_counters = client->counters;
    ret_counters->http = *http_client_counters(client->http);
}

const struct s3_dialect *s3_client_dialect(const struct s3_client *client)
{
    return s3_dialect_of(&client->settings);
}

const char *s3_client_scheme(const struct s3_client *client)
{
    return s3_dialect_of(&client->settings)->scheme;
}

const struct s3_origin *s3_client_origin(const struct s3_client *client)
{
    return s3_provider_origin(client->provider);
}

int s3_client_new(struct node_loop *loop, const struct s3_settings *settings, struct s3_client **ret_client,
                  struct s3_error *ret_error)
{
    const unsigned cpus = node_resources_cpus();
    struct s3_client *client = calloc(1, sizeof *client);
    char message[HTTP_MESSAGE_MAX] = "cannot start the S3 client: out of memory or threads";
    if (client == NULL)
        return s3_error_no_memory(ret_error);
    client->loop = loop;
    client->settings = *settings;
    client->settings.http.ca_file = settings->ca_file[0] != '\0' ? client->settings.ca_file : NULL;
    if (http_client_new(loop, &client->settings.http, &client->http, message) != 0 ||
        s3_provider_new(loop, &client->settings, credentials_fetched, client, &client->provider) != 0 ||
        node_workers_new(loop, "s3-hasher", cpus < HASHERS_MAX ? cpus : HASHERS_MAX, &client->hashers) != 0) {
        s3_client_destroy(&client);
        return s3_error_set(ret_error, S3_E_LOCAL, "%s", message);
    }
    *ret_client = client;
    return 0;
}

void s3_client_destroy(struct s3_client **client)
{
    if (*client == NULL)
        return;
    assert((*client)->requests_n == 0);
    node_workers_destroy(&(*client)->hashers);
    s3_provider_destroy(&(*client)->provider);
    http_client_destroy(&(*client)->http);
    explicit_bzero(&(*client)->lent_key, sizeof(*client)->lent_key);
    free(*client);
    *client = NULL;
}
