/* Drives the S3 and HTTP clients for the tests and benchmarks; buckets.py is its other end.
 *
 * usage: s3_driver OPTIONS_JSON
 *        s3_driver --profile KEY...   prints one line with each value in AWS's files; "s3.KEY" is nested
 *
 * Each line of standard input is a JSON array of requests, which are submitted at once. When all are done, one line
 * of output has their results and the counters. An empty line in between cancels them. */
#include "platform/http/format.h"
#include "platform/s3/client.h"

#include <assert.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <unistd.h>

#define BUCKETS_MAX 16
#define HEADERS_MAX 4

struct call {
    bool is_http;
    struct s3_request s3;
    struct http_request http;
    struct http_header headers[HEADERS_MAX];
    struct s3_digest digest;
    struct http_data data;
    const char **keys;
    uint64_t piece_size, written, writes_n; /* of a sink that awaits whole pieces */
};

static struct {
    struct node_loop *loop;
    struct s3_client *s3;
    struct http_client *http;
    struct s3_bucket buckets[BUCKETS_MAX];
    struct call *calls;
    size_t calls_n, pending_n;
} driver;

static const char *text_of(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

static uint64_t number_of(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

static bool flag_of(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

static struct s3_bucket *bucket_named(const char *name)
{
    struct s3_bucket *bucket = driver.buckets;
    if (name == NULL)
        return NULL;
    while (bucket->name[0] != '\0' && strcmp(bucket->name, name) != 0)
        bucket++;
    assert(bucket < driver.buckets + BUCKETS_MAX - 1);
    snprintf(bucket->name, sizeof bucket->name, "%s", name);
    return bucket;
}

/* "size" bytes of "file" from "at" on; with "memory", as a mapping. */
static struct http_data open_data(const json_t *spec)
{
    struct http_data data = {
        .kind = HTTP_DATA_FILE, .fd = -1, .offset = number_of(spec, "at"), .size = number_of(spec, "size")};
    if (text_of(spec, "file") == NULL)
        return (struct http_data){0};
    data.fd = open(text_of(spec, "file"), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert(data.fd >= 0);
    if (flag_of(spec, "memory")) {
        data.kind = HTTP_DATA_MEMORY;
        data.memory = mmap(NULL, data.size, PROT_READ | PROT_WRITE, MAP_SHARED, data.fd, (off_t)data.offset);
        assert(data.memory != MAP_FAILED);
    }
    return data;
}

static void count_done(void)
{
    if (--driver.pending_n == 0)
        node_loop_stop(driver.loop);
}

static void s3_done(struct s3_request *request)
{
    (void)request;
    count_done();
}

static void http_done(struct http_request *request)
{
    (void)request;
    count_done();
}

static enum s3_operation operation_named(const char *name)
{
    static const char *const NAMES[S3_OPERATIONS_N] = {
        "get", "put", "head", "delete", "delete_batch", "copy", "list", "presign_get", "presign_put"};
    for (enum s3_operation operation = 0; operation < S3_OPERATIONS_N; operation++)
        if (NAMES[operation] != NULL && strcmp(NAMES[operation], name) == 0)
            return operation;
    abort();
}

static int write_to_piece(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct call *call = context;

    call->written = at + n;
    call->writes_n++;
    return http_data_write(&call->data, at, bytes, n);
}

static uint64_t count_awaited(void *context)
{
    const struct call *call = context;

    return call->piece_size - call->written % call->piece_size;
}

/* With "piece_size", the data passes through a sink like that of a node, which awaits whole pieces. */
static struct http_data choose_data(struct call *call, const json_t *spec)
{
    call->piece_size = number_of(spec, "piece_size");
    if (call->piece_size == 0)
        return call->data;

    return (struct http_data){.kind = HTTP_DATA_STREAM,
                              .size = call->data.size,
                              .write = write_to_piece,
                              .count_awaited = count_awaited,
                              .context = call};
}

static void submit_s3(struct call *call, const json_t *spec)
{
    const json_t *keys = json_object_get(spec, "keys");
    call->keys = calloc(json_array_size(keys) + 1, sizeof call->keys[0]);
    for (size_t i = 0; i < json_array_size(keys); i++)
        call->keys[i] = json_string_value(json_array_get(keys, i));
    call->s3 = (struct s3_request){.operation = operation_named(text_of(spec, "op")),
                                   .bucket = bucket_named(text_of(spec, "bucket")),
                                   .key = text_of(spec, "key"),
                                   .url = text_of(spec, "url"),
                                   .data = choose_data(call, spec),
                                   .is_ranged = json_object_get(spec, "offset") != NULL,
                                   .offset = number_of(spec, "offset"),
                                   .if_match = text_of(spec, "if_match"),
                                   .keys = call->keys,
                                   .keys_n = json_array_size(keys),
                                   .source_bucket = text_of(spec, "source_bucket"),
                                   .source_key = text_of(spec, "source_key"),
                                   .delimiter = text_of(spec, "delimiter"),
                                   .token = text_of(spec, "token"),
                                   .start_after = text_of(spec, "start_after"),
                                   .page_size = (unsigned)number_of(spec, "page_size"),
                                   .valid_s = (uint32_t)number_of(spec, "valid_s"),
                                   .done = s3_done};
    if (call->s3.operation == S3_PRESIGN_PUT) {
        const atomic_bool never = false;
        const int rv =
            s3_digest_compute(&call->data, S3_CHECKSUMS_BOTH, &never, &call->digest, &call->s3.error);
        assert(rv == 0);
        call->s3.digest = &call->digest;
    }
    s3_client_submit(driver.s3, &call->s3);
}

static void submit_http(struct call *call, const json_t *spec)
{
    const char *name;
    json_t *value;
    call->http = (struct http_request){.method = "GET",
                                       .url = text_of(spec, "url"),
                                       .headers = call->headers,
                                       .body_max = number_of(spec, "body_max"),
                                       .redirects_max = (unsigned)number_of(spec, "redirects_max"),
                                       .done = http_done};
    json_object_foreach(json_object_get(spec, "headers"), name, value)
    {
        assert(call->http.headers_n < HEADERS_MAX);
        call->headers[call->http.headers_n++] = (struct http_header){name, json_string_value(value)};
    }
    http_client_submit(driver.http, &call->http);
}

static void cancel_call(struct call *call)
{
    if (call->is_http)
        http_client_cancel(&call->http);
    else
        s3_client_cancel(&call->s3);
}

static void cancel_all(void *context, uint32_t events)
{
    (void)context;
    (void)events;
    (void)getchar();
    for (size_t i = 0; i < driver.calls_n; i++)
        cancel_call(&driver.calls[i]);
}

static json_t *s3_result_json(const struct s3_request *request)
{
    const struct s3_result *result = &request->result;
    json_t *entries = json_array();
    for (size_t i = 0; i < result->page.entries_n; i++) {
        const struct s3_entry *entry = &result->page.entries[i];
        json_array_append_new(entries,
                              json_pack("{ss sb sI sI ss}", "key", entry->key, "is_prefix", entry->is_prefix,
                                        "size", (json_int_t)entry->size, "modified_ms",
                                        (json_int_t)entry->modified_ms, "etag", entry->etag));
    }
    return json_pack("{ss ss sI sI sI ss ss sI so ss?}", "cause", s3_error_name(request->error.cause),
                     "message", request->error.message, "size", (json_int_t)result->size, "object_size",
                     (json_int_t)result->object_size, "modified_ms", (json_int_t)result->modified_ms, "etag",
                     result->etag, "url", http_format_text(&result->url), "expires_ms",
                     (json_int_t)result->expires_ms, "entries", entries, "next_token",
                     result->page.next_token);
}

static json_t *close_call(struct call *call)
{
    static const char *const FAILURES[] = {"ok",  "cancelled", "invalid", "network",
                                           "tls", "protocol",  "local"};
    const struct http_request *http = &call->http;
    json_t *result = !call->is_http ? s3_result_json(&call->s3)
                                    : json_pack("{ss ss si ss}", "cause", FAILURES[http->failure], "message",
                                                http->message, "status", (int)http->response.status, "body",
                                                http_format_text(&http->response.body));
    if (call->piece_size != 0)
        json_object_set_new(result, "writes", json_integer((json_int_t)call->writes_n));
    http_response_close(&call->http.response);
    s3_client_close_request(&call->s3);
    free(call->keys);
    if (call->data.kind == HTTP_DATA_MEMORY)
        munmap(call->data.memory, call->data.size);
    if (call->data.kind != HTTP_DATA_NONE)
        close(call->data.fd);
    return result;
}

static json_t *counters_json(void)
{
    struct s3_counters counters;
    json_t *causes = json_object();
    json_int_t operations = 0;
    s3_client_counters(driver.s3, &counters);
    for (enum s3_cause cause = 0; cause < S3_CAUSES_N; cause++)
        if (counters.errors[cause] != 0)
            json_object_set_new(causes, s3_error_name(cause),
                                json_integer((json_int_t)counters.errors[cause]));
    for (size_t i = 0; i < S3_OPERATIONS_N; i++)
        operations += (json_int_t)counters.operations[i];
    return json_pack("{sI so sI sI sI sI sI sI}", "operations", operations, "causes", causes, "requests",
                     (json_int_t)counters.http.requests, "retries", (json_int_t)counters.http.retries,
                     "errors", (json_int_t)counters.http.errors, "connections",
                     (json_int_t)counters.http.connections, "sent", (json_int_t)counters.http.bytes_sent,
                     "received", (json_int_t)counters.http.bytes_received);
}

static void run_batch(const json_t *specs)
{
    json_t *results = json_array(), *output;
    driver.calls_n = driver.pending_n = json_array_size(specs);
    assert(driver.calls_n > 0);
    driver.calls = calloc(driver.calls_n, sizeof driver.calls[0]);
    for (size_t i = 0; i < driver.calls_n; i++) {
        const json_t *spec = json_array_get(specs, i);
        struct call *call = &driver.calls[i];
        call->is_http = strcmp(text_of(spec, "op"), "http") == 0;
        call->data = open_data(spec);
        (call->is_http ? submit_http : submit_s3)(call, spec);
        if (flag_of(spec, "cancel"))
            cancel_call(call);
    }
    (void)node_loop_run(driver.loop);
    for (size_t i = 0; i < driver.calls_n; i++)
        json_array_append_new(results, close_call(&driver.calls[i]));
    free(driver.calls);
    driver.calls_n = 0;
    output = json_pack("{so so}", "results", results, "counters", counters_json());
    json_dumpf(output, stdout, 0);
    json_decref(output);
    putchar('\n');
    fflush(stdout);
}

static void start_driver(const char *options_json)
{
    json_t *options = json_loads(options_json, 0, NULL);
    struct s3_settings settings;
    struct s3_error error = {0};
    if (s3_settings_load(&settings, &error) == 0) {
        settings.is_anonymous = flag_of(options, "anonymous");
        settings.may_be_anonymous = flag_of(options, "may_be_anonymous");
        settings.http.connections = (unsigned)number_of(options, "connections");
        settings.http.threads = (unsigned)number_of(options, "threads");
        settings.http.stall_ms = (uint32_t)number_of(options, "stall_ms");
        settings.http.backoff_ms = (uint32_t)number_of(options, "backoff_ms");
        settings.http.ca_file = settings.ca_file[0] != '\0' ? settings.ca_file : NULL;
    }
    json_decref(options);
    if (error.cause != S3_OK || node_loop_new(&driver.loop) != 0 ||
        s3_client_new(driver.loop, &settings, &driver.s3, &error) != 0 ||
        http_client_new(driver.loop, &settings.http, &driver.http, error.message) != 0) {
        fprintf(stderr, "s3_driver: %s\n", error.message);
        exit(1);
    }
}

static int print_profile(char **keys)
{
    struct s3_profile profile;
    struct s3_error error;
    const int rv = s3_profile_load(&profile, "", &error);
    if (rv != 0)
        fprintf(stderr, "%s\n", error.message);
    for (; rv == 0 && *keys != NULL; keys++) {
        const char *value = strncmp(*keys, "s3.", 3) == 0 ? s3_profile_s3_setting(&profile, NULL, *keys + 3)
                                                          : s3_profile_setting(&profile, NULL, *keys);
        puts(value != NULL ? value : "");
    }
    s3_profile_close(&profile);
    return rv != 0;
}

int main(int argc, char **argv)
{
    struct node_watch *watch = NULL;
    char *line = NULL;
    size_t size = 0;
    if (argc > 2 && strcmp(argv[1], "--profile") == 0)
        return print_profile(argv + 2);
    assert(argc == 2);
    start_driver(argv[1]);
    if (node_loop_watch(driver.loop, STDIN_FILENO, EPOLLIN, cancel_all, NULL, &watch) != 0)
        return 1;
    while (getline(&line, &size, stdin) > 0) {
        json_t *specs = json_loads(line, 0, NULL);
        if (specs != NULL)
            run_batch(specs);
        json_decref(specs);
    }
    free(line);
    node_loop_watch_destroy(&watch);
    s3_client_destroy(&driver.s3);
    http_client_destroy(&driver.http);
    node_loop_stop(driver.loop);
    (void)node_loop_run(driver.loop);
    node_loop_destroy(&driver.loop);
    return 0;
}
