#include "backends/bucket/origin.h"

#include "backends/origin/client.h"
#include "gossip/origin_order.h"
#include "platform/http/format.h"
#include "platform/origin/read.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define CLIENTS_KEPT 16 /* Each has threads and connections. Only busy ones exceed this number. */

struct node_bucket_origin {
    struct node_job load; /* first; it writes `client` and `error` */
    struct replica_link link;
    struct node_bucket_orders *orders;
    struct replica_id volume;
    struct gossip_origin record;
    struct origin_client *client;
    struct s3_error error;
    bool is_loaded;
    size_t reads_n;
};

struct node_bucket_origin_read {
    struct node_bucket_origin *origin;
    struct origin_read read;
};

/* Reads */

static bool is_resolution(const struct node_bucket_task *task)
{
    return task->order->operation == GOSSIP_BUCKET_PRESIGN_GET;
}

static void leave_origin(struct node_bucket_task *task)
{
    if (task->origin != NULL && task->origin->origin != NULL)
        task->origin->origin->reads_n--;
    free(task->origin);
    task->origin = NULL;
    task->interrupt = NULL;

    if (is_resolution(task))
        node_bucket_task_end(task);
    else
        task->receiver->end(task);
}

static void read_ended(struct origin_read *read)
{
    struct node_bucket_task *task = read->context;

    node_bucket_ledger_add_traffic(&task->orders->ledger, &task->order->volume,
                                   is_resolution(task) ? NODE_BUCKET_HEAD : NODE_BUCKET_GET, &read->traffic);
    task->code = read->code;
    task->error = read->error;
    task->pause_ms = read->pause_ms;
    if (is_resolution(task))
        task->data = read->new_link;

    /* After these, the origin itself works. */
    if (read->code == REPLICA_E_CHANGED || read->code == REPLICA_E_EXPIRED ||
        read->code == REPLICA_E_CANCELLED)
        task->error.cause = S3_OK;
    leave_origin(task);
}

static void report_hold(struct origin_read *read)
{
    const struct node_bucket_task *task = read->context;
    const struct node_bucket_orders_host *host = &task->orders->host;

    host->note_hold(host->context, &task->order->volume);
}

static struct origin_range choose_range(void *context)
{
    struct node_bucket_task *task = context;
    const struct node_bucket_range range = task->receiver->begin(task);

    return (struct origin_range){range.offset, range.size};
}

bool node_bucket_origin_relies_on_link(const struct node_bucket_task *task)
{
    assert(task->origin != NULL);

    return task->origin->read.relies_on_link;
}

static void cancel_read(struct node_bucket_task *task)
{
    origin_read_cancel(&task->origin->read);
}

static void begin_read(struct node_bucket_task *task)
{
    const struct node_bucket_origin *origin = task->origin->origin;
    struct origin_read *read = &task->origin->read;

    assert(origin->is_loaded);

    if (origin->error.cause != S3_OK) {
        task->code = REPLICA_E_IO;
        task->error = origin->error;
        leave_origin(task);
        return;
    }

    *read = (struct origin_read){.client = origin->client,
                                 .object = &task->order->origin->object,
                                 .done = read_ended,
                                 .note_hold = report_hold,
                                 .context = task,
                                 .medium = task->order->origin->medium,
                                 .throttles = node_bucket_task_throttles(task)};
    if (task->order->url.size > 0)
        read->link = http_format_text(&task->order->url);

    if (is_resolution(task)) {
        origin_read_resolve(read);
    } else {
        read->begin = choose_range;
        read->write = task->receiver->sink;
        read->count_awaited = task->receiver->count_awaited;
        origin_read_start(read);
    }

    task->interrupt = cancel_read;
    if (atomic_load(&task->is_cancelled))
        cancel_read(task);
}

/* Clients */

static void load_client(struct node_job *job)
{
    struct node_bucket_origin *origin = (struct node_bucket_origin *)job;

    if (node_origin_client_new(&origin->record, &origin->client, &origin->error) == 0)
        http_client_preload();
}

static void client_loaded(struct node_job *job)
{
    struct node_bucket_origin *origin = (struct node_bucket_origin *)job;
    struct node_bucket_orders *orders = origin->orders;
    struct http_options options = {0};

    node_bucket_orders_tune(orders, &options);
    if (origin->error.cause == S3_OK)
        (void)origin_client_start(origin->client, orders->host.loop, &options, &origin->error);
    origin->is_loaded = true;

    REPLICA_LIST_EACH (struct node_bucket_task, task, &orders->tasks, link)
        if (task->origin != NULL && task->origin->origin == origin)
            begin_read(task);
}

/* The next order then reads the settings again. */
static bool is_outdated(const struct node_bucket_origin *origin)
{
    return origin->is_loaded && (origin->error.cause != S3_OK || origin->client->is_outdated);
}

void node_bucket_origin_trim(struct node_bucket_orders *orders, size_t kept)
{
    REPLICA_LIST_EACH (struct node_bucket_origin, origin, &orders->origins, link) {
        if (origin->reads_n > 0 || (orders->origins.n <= kept && !is_outdated(origin)))
            continue;
        replica_list_remove(&orders->origins, &origin->link);
        origin_client_destroy(&origin->client);
        free(origin);
    }
}

/* The caller appends it to the list. NULL without memory. */
static struct node_bucket_origin *take_origin(struct node_bucket_orders *orders,
                                              const struct gossip_bucket_order *order)
{
    REPLICA_LIST_EACH (struct node_bucket_origin, known, &orders->origins, link) {
        if (replica_id_equal(&known->volume, &order->volume) && !is_outdated(known)) {
            replica_list_remove(&orders->origins, &known->link);
            return known;
        }
    }

    node_bucket_origin_trim(orders, CLIENTS_KEPT - 1);
    struct node_bucket_origin *origin = calloc(1, sizeof *origin);
    if (origin == NULL)
        return NULL;

    origin->load = (struct node_job){.run = load_client, .done = client_loaded};
    origin->orders = orders;
    origin->volume = order->volume;
    origin->record = order->origin->origin;
    node_workers_submit(orders->host.movers, &origin->load);
    return origin;
}

static void enter_origin(struct node_bucket_task *task)
{
    struct node_bucket_orders *orders = task->orders;
    struct replica_buffer *link = &task->order->url;

    assert(task->order->origin != NULL);

    if (orders->host.is_data_plain) {
        node_bucket_task_fail(task, REPLICA_E_ORIGIN, S3_OK,
                              "a node with --data-plain cannot tell who has sent the data of an origin "
                              "volume; restart the nodes without it, or use `remora import`");
        leave_origin(task);
        return;
    }

    if (link->size > 0)
        http_format_bytes(link, "", 0); /* adds the NUL */
    if (!link->failed)
        task->origin = calloc(1, sizeof *task->origin);
    if (task->origin != NULL)
        task->origin->origin = take_origin(orders, task->order);
    if (task->origin == NULL || task->origin->origin == NULL) {
        node_bucket_task_fail_locally(task, REPLICA_E_NOMEM);
        leave_origin(task);
        return;
    }

    struct node_bucket_origin *origin = task->origin->origin;
    origin->reads_n++;
    replica_list_append(&orders->origins, &origin->link);
    if (origin->is_loaded)
        begin_read(task);
}

void node_bucket_origin_receive(struct node_bucket_task *task, const struct node_bucket_receiver *receiver)
{
    task->receiver = receiver;
    enter_origin(task);
}

void node_bucket_origin_resolve(struct node_bucket_task *task)
{
    assert(is_resolution(task));

    enter_origin(task);
}
