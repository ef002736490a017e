/* The request of a GET or FETCH. Its sink gets plaintext, whether or not the object is encrypted. */
#include "backends/bucket/task.h"

#include "replica/error.h"
#include "replica/number.h"

static int pass_on(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct node_bucket_task *task = context;
    return task->decryptor != NULL ? node_bucket_decryptor_add(task->decryptor, bytes, n)
                                   : task->receiver->sink(task, task->request.offset + at, bytes, n);
}

static uint64_t count_awaited(void *context)
{
    struct node_bucket_task *task = context;

    if (task->receiver->count_awaited == NULL)
        return 0;

    /* The decryptor may already have up to a segment of these bytes. */
    const uint64_t awaited = task->receiver->count_awaited(task);
    return task->decryptor != NULL ? replica_excess(awaited, NODE_BUCKET_SEGMENT_SIZE) : awaited;
}

static void choose_range(struct s3_request *request)
{
    struct node_bucket_task *task = request->context;
    struct node_bucket_range range = task->receiver->begin(task);
    if (task->decryptor != NULL)
        range = node_bucket_decryptor_begin(task->decryptor, range);
    request->is_ranged = range.size > 0;
    request->offset = range.offset;
    request->data.size = request->is_ranged ? range.size : UINT64_MAX;
}

static void finish_decrypting(struct node_job *job)
{
    struct node_bucket_task *task = (struct node_bucket_task *)job;
    struct s3_error *error = &task->request.error;
    const int failure = node_bucket_decryptor_finish(task->decryptor);
    if (failure == 0)
        return;
    s3_error_set(error, S3_E_LOCAL, "cannot store the download: %s", http_data_error_text(failure));
    error->local_errno = failure;
}

static void response_ended(struct node_bucket_task *task)
{
    if (task->decryptor != NULL && task->request.error.cause == S3_OK)
        node_bucket_task_run(task, task->orders->host.movers, finish_decrypting, task->receiver->end);
    else
        task->receiver->end(task);
}

void node_bucket_receive(struct node_bucket_task *task, const struct node_bucket_receiver *receiver)
{
    struct s3_request *request = node_bucket_task_request(task, S3_GET);
    task->receiver = receiver;
    if (node_bucket_keys_covers(task->order, task->order->key) && task->decryptor == NULL &&
        node_bucket_decryptor_new(&task->secret, receiver->sink, task, &task->decryptor) != 0) {
        node_bucket_task_fail_locally(task, REPLICA_E_NOMEM);
        receiver->end(task);
        return;
    }
    request->data = (struct http_data){
        .kind = HTTP_DATA_STREAM, .write = pass_on, .count_awaited = count_awaited, .context = task};
    request->before_attempt = choose_range;
    choose_range(request);
    node_bucket_task_send(task, response_ended);
}

const char *node_bucket_receive_fault(const struct node_bucket_task *task)
{
    static const char *const FAULTS[] = {
        [NODE_BUCKET_CHANGED] =
            "the object fails authentication, because it was changed, replaced or damaged",
        [NODE_BUCKET_TRUNCATED] = "the object is shorter than when it was written",
        [NODE_BUCKET_NOT_ENCRYPTED] = "the object is not encrypted, so it was replaced or damaged",
        [NODE_BUCKET_FOREIGN] = "the object is encrypted for another volume, so it was replaced or damaged",
    };
    return task->decryptor == NULL ? NULL : FAULTS[node_bucket_decryptor_verdict(task->decryptor)];
}
