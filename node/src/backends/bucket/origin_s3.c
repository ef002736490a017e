/* A file has the bytes that its object stores. GCS and R2 decompress an object with Content-Encoding gzip, and ignore the range, unless the
 * request accepts gzip. A proxy may compress other objects for such a request, so only the second attempt accepts it. */
#include "backends/bucket/origin.h"

#include "platform/http/format.h"

#include <errno.h>
#include <stdio.h>

/* The HTTP client has checked the range. */
static enum node_bucket_version judge_headers(const struct gossip_origin_order *order,
                                              const struct http_response *response)
{
    const char *etag = http_response_header(response, "ETag");
    const uint64_t size = node_bucket_origin_size(response);
    if (gossip_origin_order_accepts(order, etag, size))
        return NODE_BUCKET_LISTED;
    if (etag == NULL || strncmp(etag, "W/", 2) == 0 || size == UINT64_MAX ||
        (response->status == 200 && gossip_origin_order_accepts(order, etag, order->object.size)))
        return NODE_BUCKET_UNPROVEN;
    return NODE_BUCKET_OTHER_VERSION;
}

static int pass_on(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct node_bucket_task *task = context;
    if (at == 0)
        task->origin->verdict = judge_headers(task->order->origin, &task->request.internal.http.response);
    return task->origin->verdict == NODE_BUCKET_LISTED
               ? task->receiver->sink(task, task->request.offset + at, bytes, n)
               : ESTALE;
}

static void choose_range(struct s3_request *request)
{
    struct node_bucket_task *task = request->context;
    const struct node_bucket_range range = task->receiver->begin(task);
    task->origin->verdict = NODE_BUCKET_NO_BODY;
    request->offset = range.offset;
    request->data.size = range.size;
}

static void response_ended(struct node_bucket_task *task)
{
    struct s3_request *request = &task->request;
    if (!request->accepts_gzip &&
        (task->origin->verdict == NODE_BUCKET_UNPROVEN || request->error.cause == S3_E_PROTOCOL)) {
        request->accepts_gzip = true;
        node_bucket_task_send(task, response_ended);
    } else if (request->if_match != NULL && request->error.cause == S3_E_CHANGED) {
        /* SeaweedFS 3.97 refuses a correct ETag, and a transcoded object's weak one never matches. judge_headers decides. */
        request->if_match = NULL;
        node_bucket_task_send(task, response_ended);
    } else {
        node_bucket_origin_end(task, &request->error);
    }
}

void node_bucket_origin_s3_get(struct node_bucket_task *task)
{
    const struct replica_origin_object *object = &task->order->origin->object;
    struct node_bucket_origin_read *read = task->origin;
    struct s3_request *request = node_bucket_task_request(task, S3_GET);
    http_format(&read->name, "%s%s", read->origin->settings.prefix, object->key);
    snprintf(read->if_match, sizeof read->if_match, "\"%s\"", object->version);
    if (read->name.failed) {
        s3_error_no_memory(&request->error);
        node_bucket_origin_end(task, &request->error);
        return;
    }
    request->key = http_format_text(&read->name);
    request->if_match = read->if_match;
    request->is_ranged = true;
    request->data = (struct http_data){.kind = HTTP_DATA_STREAM, .write = pass_on, .context = task};
    request->before_attempt = choose_range;
    choose_range(request);
    node_bucket_task_send(task, response_ended);
}
