#include "platform/s3/fetch.h"

#include "platform/http/blocking.h"
#include "platform/http/format.h"
#include "platform/http/url.h"
#include "platform/process/text.h"
#include "platform/s3/answer.h"
#include "platform/s3/file.h"
#include "platform/s3/subprocess.h"

#define ATTEMPTS       3
#define ATTEMPT_MS     20000
#define ROLES_PATH     "/latest/meta-data/iam/security-credentials/"
#define SESSION_LIFE_S "300" /* of a token of the metadata service, which is used for one fetch */

/* Errors here are phrases, which s3_fetch_credentials puts after the source's name. */
struct fetch {
    const struct s3_source *source;
    struct http_options options;
    const atomic_bool *stop;
    struct s3_credentials *credentials;
    struct s3_error error;
    struct replica_buffer token, text, body; /* scratch space; body is that of the last response */
};

static int check_parsed(struct fetch *fetch, int rv)
{
    return rv == 0 ? 0
                   : s3_error_set(&fetch->error, S3_E_NO_CREDENTIALS,
                                  "the access key is incomplete or malformed");
}

static bool should_retry_fetch(struct http_request *request)
{
    struct s3_answer answer;
    s3_answer_parse(request->response.body.data, request->response.body.size, &answer);
    return http_client_is_transient(request->response.status) ||
           strcmp(answer.code, "IDPCommunicationError") == 0 || strcmp(answer.code, "Throttling") == 0;
}

static int exchange(struct fetch *fetch, struct http_request *request)
{
    struct http_response *response = &request->response;
    struct s3_answer answer;
    int rv = 0;
    if (fetch->text.failed)
        return s3_error_no_memory(&fetch->error);
    request->inspect = should_retry_fetch;
    http_blocking_perform(&fetch->options, request, fetch->stop);
    if (request->failure != HTTP_OK) {
        rv = s3_error_set(&fetch->error,
                          request->failure == HTTP_NETWORK ? S3_E_UNAVAILABLE
                          : request->failure == HTTP_TLS   ? S3_E_TLS
                                                           : S3_E_NO_CREDENTIALS,
                          "%s", request->message);
    } else if (response->status != 200) {
        s3_answer_parse(response->body.data, response->body.size, &answer);
        rv = s3_error_set(&fetch->error, should_retry_fetch(request) ? S3_E_UNAVAILABLE : S3_E_NO_CREDENTIALS,
                          "the response was HTTP %u%s%s", response->status, answer.code[0] != '\0' ? " " : "",
                          answer.code);
    }
    http_format_wipe(&fetch->body);
    fetch->body = response->body;
    response->body = (struct replica_buffer){0};
    http_response_close(response);
    return rv;
}

static const char *trimmed(struct replica_buffer *buffer)
{
    return buffer->size == 0 ? "" : node_text_trim((char *)buffer->data);
}

static int read_token_file(struct fetch *fetch)
{
    const int error = s3_file_read(fetch->source->token_file, &fetch->token);
    if (error != 0)
        return s3_error_set(&fetch->error, S3_E_NO_CREDENTIALS, "cannot read the token file %s: %s",
                            fetch->source->token_file, strerror(error));
    return 0;
}

static int fetch_web_identity(struct fetch *fetch)
{
    static const struct http_header FORM = {"Content-Type", "application/x-www-form-urlencoded"};
    const struct s3_source *source = fetch->source;
    struct http_request request = {.method = "POST", .url = source->url, .headers = &FORM, .headers_n = 1};
    int rv = read_token_file(fetch);
    if (rv != 0)
        return rv;
    http_format(&fetch->text, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    http_url_encode(&fetch->text, source->role);
    http_format(&fetch->text, "&RoleSessionName=");
    http_url_encode(&fetch->text, source->session != NULL ? source->session : "remora");
    http_format(&fetch->text, "&WebIdentityToken=");
    http_url_encode(&fetch->text, trimmed(&fetch->token));
    request.source =
        (struct http_data){.kind = HTTP_DATA_MEMORY, .memory = fetch->text.data, .size = fetch->text.size};
    rv = exchange(fetch, &request);
    return rv != 0 ? rv
                   : check_parsed(fetch, s3_credentials_parse_xml(fetch->credentials, fetch->body.data,
                                                                  fetch->body.size));
}

static int parse_json_body(struct fetch *fetch)
{
    return check_parsed(fetch, s3_credentials_parse_json(fetch->credentials, http_format_text(&fetch->body),
                                                         fetch->body.size));
}

static int fetch_container(struct fetch *fetch)
{
    struct http_header header = {"Authorization", fetch->source->token};
    int rv = 0;
    if (fetch->source->token_file != NULL && (rv = read_token_file(fetch)) == 0)
        header.value = trimmed(&fetch->token);
    fetch->options.ignores_proxies = true;
    if (rv == 0)
        rv = exchange(fetch, &(struct http_request){.method = "GET",
                                                    .url = fetch->source->url,
                                                    .headers = &header,
                                                    .headers_n = header.value != NULL});
    return rv != 0 ? rv : parse_json_body(fetch);
}

/* Requests the URL in fetch->text. */
static int ask_instance(struct fetch *fetch, const char *method, struct http_header header)
{
    struct http_request request = {
        .method = method, .url = http_format_text(&fetch->text), .headers = &header, .headers_n = 1};
    request.source.kind = strcmp(method, "PUT") == 0 ? HTTP_DATA_MEMORY : HTTP_DATA_NONE;
    return exchange(fetch, &request);
}

/* IMDSv2: a session token, then the name of the role, then its credentials. */
static int fetch_instance(struct fetch *fetch)
{
    struct http_header session = {.name = "X-aws-ec2-metadata-token"};
    int rv;
    fetch->options.ignores_proxies = true;
    fetch->options.attempt_ms = fetch->source->timeout_s * 1000;
    http_format(&fetch->text, "%s/latest/api/token", fetch->source->url);
    rv = ask_instance(fetch, "PUT",
                      (struct http_header){"X-aws-ec2-metadata-token-ttl-seconds", SESSION_LIFE_S});
    if (rv != 0)
        return rv;
    http_format(&fetch->token, "%s", trimmed(&fetch->body));
    session.value = http_format_text(&fetch->token);
    replica_buffer_clear(&fetch->text);
    http_format(&fetch->text, "%s" ROLES_PATH, fetch->source->url);
    rv = ask_instance(fetch, "GET", session);
    if (rv != 0)
        return rv;
    for (const char *role = trimmed(&fetch->body); *role != '\0'; role++) {
        if (strchr("+=,@", *role) != NULL) /* allowed in role names, and expected unencoded */
            http_format_bytes(&fetch->text, role, 1);
        else
            http_url_encode(&fetch->text, (const char[]){*role, '\0'});
    }
    rv = ask_instance(fetch, "GET", session);
    return rv != 0 ? rv : parse_json_body(fetch);
}

static int fetch_by_kind(struct fetch *fetch)
{
    const struct s3_source *source = fetch->source;
    int rv;
    switch (source->origin.kind) {
    case S3_SOURCE_WEB_IDENTITY:
        return fetch_web_identity(fetch);
    case S3_SOURCE_CONTAINER:
        return fetch_container(fetch);
    case S3_SOURCE_INSTANCE:
        return fetch_instance(fetch);
    case S3_SOURCE_PROCESS:
        rv = s3_subprocess_run(source->command, fetch->stop, &fetch->body, &fetch->error);
        return rv != 0 ? rv : parse_json_body(fetch);
    default:
        return check_parsed(
            fetch, s3_credentials_set(fetch->credentials, source->key_id, source->secret, source->token));
    }
}

int s3_fetch_credentials(const struct s3_source *source, const struct s3_settings *settings,
                         const atomic_bool *stop, struct s3_credentials *credentials,
                         struct s3_error *ret_error)
{
    struct fetch fetch = {.source = source,
                          .options = {.ca_file = settings->ca_file[0] != '\0' ? settings->ca_file : NULL,
                                      .attempts = ATTEMPTS,
                                      .attempt_ms = ATTEMPT_MS},
                          .stop = stop,
                          .credentials = credentials};
    const int rv = fetch_by_kind(&fetch);
    http_format_wipe(&fetch.token);
    http_format_wipe(&fetch.text);
    http_format_wipe(&fetch.body);
    if (rv == 0)
        return 0;
    if (source->origin.kind == S3_SOURCE_INSTANCE) /* the last resort: most likely nothing was configured */
        return s3_error_set(ret_error, S3_E_NO_CREDENTIALS,
                            "no credentials were found; " S3_CHAIN_ADVICE " (%s: %s)", source->origin.text,
                            fetch.error.message);
    return s3_error_set(ret_error, fetch.error.cause, "cannot get credentials from %s: %s",
                        source->origin.text, fetch.error.message);
}
