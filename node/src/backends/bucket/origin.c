#include "backends/bucket/origin.h"

#include "platform/http/format.h"
#include "replica/error.h"

#include <stdlib.h>

#define CLIENTS_KEPT 16 /* Each has threads and connections. Only busy ones exceed this number. */

/* Results */

uint64_t node_bucket_origin_size(const struct http_response *response)
{
    struct http_range range;
    uint64_t size;
    if (response->status == 206)
        return http_response_range(response, &range) ? range.total : UINT64_MAX;
    return response->status == 200 && http_response_number(response, "Content-Length", &size) ? size
                                                                                              : UINT64_MAX;
}

static int code_of_cause(enum s3_cause cause)
{
    switch (cause) {
    case S3_E_WRONG_CREDENTIALS:
    case S3_E_EXPIRED:
    case S3_E_NO_PERMISSION:
        return REPLICA_E_DENIED;
    case S3_E_NO_BUCKET:
    case S3_E_OTHER:
        return REPLICA_E_ORIGIN;
    case S3_E_UNAVAILABLE:
        return REPLICA_E_UNAVAILABLE;
    default:
        return REPLICA_E_IO;
    }
}

/* A success without a body means that the object now ends before the range. */
static void judge_result(struct node_bucket_task *task, enum node_bucket_version verdict,
                         const struct s3_error *error)
{
    const enum s3_cause cause = error->cause;
    if (verdict == NODE_BUCKET_OTHER_VERSION || cause == S3_E_CHANGED || cause == S3_E_NO_OBJECT ||
        (cause == S3_OK && verdict == NODE_BUCKET_NO_BODY)) {
        node_bucket_task_fail(task, REPLICA_E_CHANGED, S3_OK /* The origin works. */,
                              "the object was %s after it was listed; run `remora refresh`, and reload",
                              cause == S3_E_NO_OBJECT ? "deleted" : "changed");
    } else if (verdict == NODE_BUCKET_UNPROVEN || cause == S3_E_PROTOCOL) {
        node_bucket_task_fail(
            task, REPLICA_E_ORIGIN, S3_E_PROTOCOL,
            "the server does not send the requested range with the listed version and size, perhaps "
            "because of a Content-Encoding or a proxy; use `remora import` instead");
    } else if (cause != S3_OK) {
        task->code = code_of_cause(cause);
        task->error = *error;
    }
}

void node_bucket_origin_end(struct node_bucket_task *task, const struct s3_error *error)
{
    struct node_bucket_origin_read *read = task->origin;
    judge_result(task, read->verdict, error);
    read->origin->reads_n--;
    http_response_close(&read->http.response);
    http_format_wipe(&read->name);
    free(read);
    task->origin = NULL;
    task->site = NULL;
    task->interrupt = NULL;
    task->receiver->end(task);
}

/* Clients */

static void begin_read(struct node_bucket_task *task)
{
    const struct node_bucket_origin *origin = task->origin->origin;
    if (origin->error.cause != S3_OK)
        node_bucket_origin_end(task, &origin->error);
    else
        (origin->hub != NULL ? node_bucket_origin_hub_get : node_bucket_origin_s3_get)(task);
}

static void load_settings(struct node_job *job)
{
    struct node_bucket_origin *origin = (struct node_bucket_origin *)job;
    if (node_origin_client_init(&origin->settings, &origin->record, &origin->error) == 0)
        http_client_preload();
}

static void start_client(struct node_bucket_origin *origin)
{
    struct node_loop *loop = origin->orders->host.loop;
    struct http_options *options = &origin->settings.s3.http;
    node_bucket_orders_tune(origin->orders, options);
    origin->site.bucket = origin->settings.bucket;
    if (origin->record.kind == GOSSIP_ORIGIN_S3) {
        (void)s3_client_new(loop, &origin->settings.s3, &origin->site.client, &origin->error);
        return;
    }
    options->ca_file = hub_settings_ca_file();
    if (http_client_new(loop, options, &origin->hub, origin->error.message) != 0)
        origin->error.cause = S3_E_LOCAL;
}

static void settings_loaded(struct node_job *job)
{
    struct node_bucket_origin *origin = (struct node_bucket_origin *)job;
    if (origin->error.cause == S3_OK)
        start_client(origin);
    origin->is_loaded = true;
    origin->is_outdated = origin->error.cause != S3_OK;
    REPLICA_LIST_EACH (struct node_bucket_task, task, &origin->orders->tasks, link)
        if (task->site == &origin->site)
            begin_read(task);
}

void node_bucket_origin_trim(struct node_bucket_orders *orders, size_t kept)
{
    REPLICA_LIST_EACH (struct node_bucket_origin, origin, &orders->origins, site.link) {
        if (origin->reads_n > 0 || (orders->origins.n <= kept && !origin->is_outdated))
            continue;
        replica_list_remove(&orders->origins, &origin->site.link);
        s3_client_destroy(&origin->site.client);
        http_client_destroy(&origin->hub);
        node_origin_client_close(&origin->settings);
        for (size_t i = 0; i < NODE_BUCKET_SHORTCUTS; i++)
            http_format_wipe(&origin->shortcuts[i].url);
        free(origin);
    }
}

/* NULL without memory. */
static struct node_bucket_origin *open_origin(struct node_bucket_orders *orders,
                                              const struct gossip_bucket_order *order)
{
    REPLICA_LIST_EACH (struct node_bucket_origin, known, &orders->origins, site.link)
        if (replica_id_equal(&known->volume, &order->volume) && !known->is_outdated)
            return known;
    node_bucket_origin_trim(orders, CLIENTS_KEPT - 1);
    struct node_bucket_origin *origin = calloc(1, sizeof *origin);
    if (origin == NULL)
        return NULL;
    origin->load = (struct node_job){.run = load_settings, .done = settings_loaded};
    origin->orders = orders;
    origin->volume = order->volume;
    origin->record = order->origin->origin;
    node_workers_submit(orders->host.movers, &origin->load);
    return origin;
}

void node_bucket_origin_receive(struct node_bucket_task *task, const struct node_bucket_receiver *receiver)
{
    struct node_bucket_orders *orders = task->orders;
    struct node_bucket_origin_read *read = NULL;
    if (orders->host.is_data_plain)
        node_bucket_task_fail(
            task, REPLICA_E_ORIGIN, S3_OK,
            "a node with --data-plain cannot tell who has sent the data of an origin volume; "
            "restart the nodes without it, or use `remora import`");
    else if ((read = calloc(1, sizeof *read)) == NULL ||
             (read->origin = open_origin(orders, task->order)) == NULL)
        node_bucket_task_fail_locally(task, REPLICA_E_NOMEM);
    if (read == NULL || read->origin == NULL) {
        free(read);
        receiver->end(task);
        return;
    }
    task->receiver = receiver;
    task->origin = read;
    task->site = &read->origin->site;
    read->origin->reads_n++;
    replica_list_remove(&orders->origins, &task->site->link);
    replica_list_append(&orders->origins, &task->site->link);
    if (read->origin->is_loaded)
        begin_read(task);
}
