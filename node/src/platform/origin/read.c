#include "platform/origin/read.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* Classifying
 *
 * A program that has mapped a file dies of a failed read. So a failure is final only if the service has said
 * that the version is gone, archived or forbidden. Credentials are renewed, and settings are corrected. */

static int classify_cause(enum s3_cause cause)
{
    switch (cause) {
    case S3_OK:
        return 0;
    case S3_E_CANCELLED:
        return REPLICA_E_CANCELLED;
    case S3_E_CHANGED:
    case S3_E_NO_OBJECT:
        return REPLICA_E_CHANGED;
    case S3_E_NO_PERMISSION:
        return REPLICA_E_DENIED;
    case S3_E_NO_BUCKET:
    case S3_E_OTHER:
        return REPLICA_E_ORIGIN;
    case S3_E_WRONG_CREDENTIALS:
    case S3_E_EXPIRED:
    case S3_E_UNAVAILABLE:
    case S3_E_PROTOCOL: /* A proxy or a CDN may have answered in the service's place. */
        return REPLICA_E_UNAVAILABLE;
    default:
        return REPLICA_E_IO;
    }
}

/* A type aborts a response that has the wrong verdict, so its own error then says little. */
static void explain_verdict(struct origin_read *read)
{
    const enum s3_cause cause = read->error.cause;
    const enum origin_verdict verdict = read->verdict;
    const bool is_shorter = cause == S3_OK && verdict == ORIGIN_NO_BODY;

    if (cause == S3_E_CANCELLED)
        return;

    if (cause == S3_E_NO_OBJECT)
        origin_read_fail(
            read, cause,
            "the object was replaced or deleted after it was listed; run `remora refresh`, and reload");
    else if (cause == S3_E_CHANGED || verdict == ORIGIN_OTHER_VERSION || is_shorter)
        origin_read_fail(read, S3_E_CHANGED,
                         "the object was changed after it was listed; run `remora refresh`, and reload");
    else if (cause == S3_E_PROTOCOL || verdict == ORIGIN_UNPROVEN)
        origin_read_fail(read, S3_E_PROTOCOL,
                         "the server does not send the requested range with the listed version and size, "
                         "perhaps because of a proxy, a CDN or a Content-Encoding; if that lasts, use "
                         "`remora import` instead");
}

static void report_read(void *context)
{
    struct origin_read *read = context;

    explain_verdict(read);
    read->code = classify_cause(read->error.cause);
    if (read->lacks_credentials)
        read->code = REPLICA_E_IO;
    if (read->is_link_refused && read->code != REPLICA_E_CANCELLED)
        read->code = REPLICA_E_EXPIRED;

    free(read->state);
    read->state = NULL;
    read->done(read);
}

void origin_read_end(struct origin_read *read)
{
    read->post = (struct node_post){.call = report_read, .context = read};
    node_loop_post(read->client->loop, &read->post);
}

void origin_read_fail(struct origin_read *read, enum s3_cause cause, const char *format, ...)
{
    char text[S3_MESSAGE_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);

    s3_error_set(&read->error, cause, "cannot read %.300s/%.300s: %s", read->client->options.url,
                 read->object->key, text);
}

/* Running */

static void run_read(struct origin_read *read, void (*run)(struct origin_read *read))
{
    assert(node_loop_is_here(read->client->loop));
    assert(read->state == NULL);
    assert(run != NULL);

    read->state = calloc(1, read->client->type->read_size);
    if (read->state == NULL) {
        s3_error_no_memory(&read->error);
        origin_read_end(read);
        return;
    }
    run(read);
}

void origin_read_start(struct origin_read *read)
{
    assert(read->object->size > 0);

    run_read(read, read->client->type->read);
}

void origin_read_resolve(struct origin_read *read)
{
    assert(read->begin == NULL);

    run_read(read, read->client->type->resolve);
}

void origin_read_cancel(struct origin_read *read)
{
    if (read->state != NULL)
        read->client->type->cancel(read);
}

struct origin_range origin_read_begin_attempt(struct origin_read *read)
{
    read->verdict = ORIGIN_NO_BODY;
    if (read->begin == NULL)
        return (struct origin_range){.size = 1};
    return read->begin(read->context);
}

int origin_read_write(struct origin_read *read, uint64_t offset, const void *bytes, size_t n)
{
    if (read->verdict != ORIGIN_LISTED)
        return ESTALE;
    if (read->begin == NULL)
        return 0;
    return read->write(read->context, offset, bytes, n);
}

uint64_t origin_read_count_awaited(void *context)
{
    const struct origin_read *read = context;

    return read->count_awaited != NULL ? read->count_awaited(read->context) : 0;
}

uint64_t origin_read_stated_size(const struct http_response *response)
{
    struct http_range range;
    uint64_t size;

    if (response->status == 206 && http_response_range(response, &range))
        return range.total;
    if (response->status == 200 && http_response_number(response, "Content-Length", &size))
        return size;
    return UINT64_MAX;
}
