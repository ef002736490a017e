#include "tools/cli/import/download.h"

#include "platform/process/thread.h"
#include "tools/cli/import/plan.h"

#include <errno.h>
#include <stdlib.h>

#define WINDOW_RANGES 16

struct range {
    struct import_request request;
    struct download *download;
    uint8_t *data;
    uint64_t received;
};

struct download {
    struct import_source *source;
    struct import_listing *listing;
    struct import_stage *stage;
    struct import_result *result;
    /* The one file that an earlier run has left unfinished, or NULL. */
    const struct import_item *resumed;
    uint64_t resumed_size;

    /* The window is a ring with one slot for each connection. */
    struct range *ranges;
    size_t requested, consumed;
    uint64_t window_bytes;
    size_t next_item; /* where the next range begins */
    uint64_t next_offset;

    struct import_checksum checksum; /* of the file that is being consumed */
    int stream_error;                /* of remora.h */
};

static struct range *range_at(const struct download *download, size_t number)
{
    return &download->ranges[number % download->source->type->connections];
}

static uint64_t first_offset(const struct download *download, const struct import_item *item)
{
    return item == download->resumed ? download->resumed_size : 0;
}

/* A retry starts at 0 again, and the unsigned difference then takes its progress back. */
static void count_received(struct range *range, uint64_t received)
{
    range->download->source->turn->done += received - range->received;
    range->received = received;
}

/* Verifying */

/* Errors: NOMEM. */
static int restart_checksum(struct download *download, const struct import_item *item)
{
    const struct import_words *words = download->source->words;
    import_checksum_close(&download->checksum);
    return words->verifies ? import_checksum_init(&download->checksum, words->scheme, item) : 0;
}

/* Hashes what an earlier run has written, so that the checksum covers the whole file. */
static int hash_resumed_part(struct download *download)
{
    struct cli *cli = download->source->cli;
    const char *path = import_stage_partial(download->stage, download->resumed);
    uint8_t *data = malloc(IMPORT_RANGE_SIZE);
    int code = data == NULL ? cli_no_memory() : 0;
    for (uint64_t offset = 0; code == 0 && offset < download->resumed_size; offset += IMPORT_RANGE_SIZE) {
        size_t n = 0;
        const int error = remora_read(cli->remora, &cli->view, path, offset, data, IMPORT_RANGE_SIZE, &n);
        import_checksum_update(&download->checksum, data, n);
        code = error == 0 ? import_report_interrupt(cli) : cli_call_fail(cli, error, NULL);
    }
    free(data);
    return code;
}

static int begin_file(struct download *download, const struct import_item *item)
{
    if (restart_checksum(download, item) != 0)
        return import_report_fail(download->source->cli, CLI_FAILED,
                                  "OpenSSL cannot compute the checksum of %s; --no-checksum skips it",
                                  item->path);
    return item == download->resumed && download->checksum.item != NULL ? hash_resumed_part(download) : 0;
}

static int verify_file(struct download *download, const struct import_request *last)
{
    struct import_source *source = download->source;
    struct cli *cli = source->cli;
    enum import_verdict verdict = import_checksum_verdict(&download->checksum);
    const int code = verdict == IMPORT_MISMATCH && source->type->review != NULL
                         ? source->type->review(source, last, &verdict)
                         : 0;
    download->result->unverified += verdict == IMPORT_UNVERIFIED;
    if (code != 0 || verdict != IMPORT_MISMATCH)
        return code;
    snprintf(source->turn->mismatch, sizeof source->turn->mismatch, "%s", last->item->path);
    (void)remora_remove(cli->remora, &cli->view, import_stage_partial(download->stage, last->item), false);
    return import_report_fail(
        cli, CLI_FAILED, "%s: the data does not match its checksum %s, and was discarded%s", last->item->path,
        last->item->version,
        source->words->scheme == IMPORT_S3 ? "; if this server's ETags are not MD5 sums, use --no-checksum"
                                           : "");
}

/* Ranges */

/* On a thread of the HTTP client. */
static int receive_range(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct range *range = context;
    memcpy(range->data + at, bytes, n);
    count_received(range, at + n);
    return 0;
}

/* An empty file has one range, for which nothing is sent. */
static int request_range(struct download *download, const struct import_item *item)
{
    const uint64_t offset = download->next_offset;
    const uint64_t size = item->size - offset < IMPORT_RANGE_SIZE ? item->size - offset : IMPORT_RANGE_SIZE;
    struct range *range = range_at(download, download->requested++);
    memset(range, 0, sizeof *range);
    range->download = download;
    range->request.item = item;
    range->request.offset = offset;
    range->request.sink =
        (struct http_data){.kind = HTTP_DATA_STREAM, .size = size, .write = receive_range, .context = range};
    download->window_bytes += size;
    download->next_offset += size;
    if (download->next_offset == item->size) {
        download->next_item++;
        download->next_offset = 0;
    }
    if (size == 0)
        return 0;
    range->data = malloc((size_t)size);
    return range->data == NULL ? cli_no_memory()
                               : download->source->type->start(download->source, &range->request);
}

/* Ranges that start together also end together, and the link is idle while they are consumed. So the window starts at half
 * its size. */
static uint64_t window_limit(const struct download *download)
{
    const size_t ranges = WINDOW_RANGES / 2 + download->consumed;
    return (ranges < WINDOW_RANGES ? ranges : WINDOW_RANGES) * IMPORT_RANGE_SIZE;
}

static int fill_window(struct download *download)
{
    const struct import_source_type *type = download->source->type;
    int code = 0;
    while (code == 0 && download->next_item < download->listing->n &&
           download->window_bytes < window_limit(download) &&
           download->requested - download->consumed < type->connections) {
        struct import_item *item = &download->listing->items[download->next_item];
        if (!import_plan_downloads(item)) {
            download->next_item++;
            continue;
        }
        if (download->next_offset == 0) {
            download->next_offset = first_offset(download, item);
            code = type->open != NULL ? type->open(download->source, item) : 0;
        }
        if (code == 0)
            code = request_range(download, item);
    }
    return code;
}

static void *hash_range(void *context)
{
    struct range *range = context;
    import_checksum_update(&range->download->checksum, range->data, (size_t)range->request.sink.size);
    return NULL;
}

/* Hashing takes about as long as writing, so a thread does it meanwhile. Queued small files are written first, so that an
 * interruption of the large one does not lose them. */
static int hash_and_append(struct download *download, struct range *range)
{
    const struct import_request *request = &range->request;
    const int code = import_stage_flush(download->stage);
    pthread_t hasher;
    int error;
    if (code != 0)
        return code;
    if (node_thread_start("checksum", hash_range, range, &hasher) != 0)
        return cli_no_memory();
    error = import_stage_write(download->stage, request->item, request->offset, range->data,
                               (size_t)request->sink.size);
    pthread_join(hasher, NULL);
    return error == 0 ? 0 : cli_call_fail(download->source->cli, error, request->item->path);
}

static int consume_range(struct download *download, struct range *range)
{
    struct import_request *request = &range->request;
    const struct import_item *item = request->item;
    const bool is_small = item->size <= IMPORT_SMALL_MAX;
    int code = request->offset == first_offset(download, item) ? begin_file(download, item) : 0;
    if (code == 0 && request->sink.size > 0)
        code = download->source->type->finish(download->source, request);
    if (code == 0 && is_small)
        (void)hash_range(range);
    else if (code == 0)
        code = hash_and_append(download, range);
    if (code != 0)
        return code;
    download->result->downloaded += request->sink.size;
    if (request->offset + request->sink.size < item->size || (code = verify_file(download, request)) != 0)
        return code;
    return is_small ? import_stage_put(download->stage, item, range->data)
                    : import_stage_promote(download->stage, item);
}

static void release_oldest_range(struct download *download)
{
    struct range *range = range_at(download, download->consumed++);
    download->source->type->release(&range->request);
    download->window_bytes -= range->request.sink.size;
    free(range->data);
}

/* The last range that was written may be incomplete, so it is downloaded again. */
static int find_resumed_file(struct download *download)
{
    int code = 0;
    for (size_t i = 0; code == 0 && download->resumed == NULL && i < download->listing->n; i++) {
        const struct import_item *item = &download->listing->items[i];
        uint64_t size = 0;
        if (import_plan_downloads(item) && item->size > IMPORT_RANGE_SIZE)
            code = import_stage_resumable(download->stage, item, &size);
        if (size > 0) {
            download->resumed = item;
            download->resumed_size = (size - 1) / IMPORT_RANGE_SIZE * IMPORT_RANGE_SIZE;
            download->source->cli->progress.head_start = download->resumed_size;
            download->source->turn->done += download->resumed_size;
        }
    }
    return code;
}

static int download_ranges(struct download *download)
{
    int code = find_resumed_file(download);
    while (code == 0 && (code = fill_window(download)) == 0 && download->consumed < download->requested) {
        code = consume_range(download, range_at(download, download->consumed));
        release_oldest_range(download);
    }
    while (download->consumed < download->requested)
        release_oldest_range(download);
    return code;
}

/* A stream */

/* On a thread of the HTTP client, which has the connection to the node to itself while the main thread waits. */
static int receive_stream(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct range *range = context;
    struct download *download = range->download;
    if (at == 0 && restart_checksum(download, range->request.item) != 0)
        return ENOMEM;
    import_checksum_update(&download->checksum, bytes, n);
    count_received(range, at + n);
    download->stream_error = import_stage_write(download->stage, range->request.item, at, bytes, n);
    return download->stream_error == 0 ? 0 : EIO;
}

static int download_stream(struct download *download, const struct import_item *item)
{
    struct import_source *source = download->source;
    struct range *range = range_at(download, 0);
    int code;
    range->download = download;
    range->request.item = item;
    range->request.sink = (struct http_data){
        .kind = HTTP_DATA_STREAM, .size = item->size, .write = receive_stream, .context = range};
    code = source->type->start(source, &range->request);
    if (code == 0)
        code = source->type->finish(source, &range->request);
    /* The sink is not called for an empty body. */
    if (code == 0 && range->request.http.response.size == 0 && receive_stream(range, 0, "", 0) == ENOMEM)
        code = cli_no_memory();
    source->type->release(&range->request);
    if (download->stream_error != 0)
        return cli_call_fail(source->cli, download->stream_error, item->path);
    if (code != 0 || (code = verify_file(download, &range->request)) != 0)
        return code;
    download->result->downloaded += range->received;
    download->result->bytes = range->received;
    return import_stage_promote(download->stage, item);
}

static int poll_interrupt(void *context, uint64_t bytes, uint64_t total)
{
    (void)context;
    (void)bytes;
    (void)total;
    return cli_interrupted();
}

int import_download(struct import_source *source, struct import_listing *listing, struct import_stage *stage,
                    struct import_result *result)
{
    struct download download = {.source = source, .listing = listing, .stage = stage, .result = result};
    const struct import_item *first = &listing->items[0]; /* A stream is the only item of its listing. */
    struct cli *cli = source->cli;
    int code;
    download.ranges = calloc(source->type->connections, sizeof *download.ranges);
    if (download.ranges == NULL)
        return cli_no_memory();
    remora_on_progress(cli->remora, poll_interrupt,
                       NULL); /* The bar shows the download, and not the node's work. */
    cli_progress_begin(&cli->progress, "import", source->turn->total, cli->errors_on_terminal && !cli->quiet);
    code = first->kind == IMPORT_STREAM && import_plan_downloads(first) ? download_stream(&download, first)
                                                                        : download_ranges(&download);
    cli_progress_hide(&cli->progress);
    cli_connect_prepare(cli);
    import_checksum_close(&download.checksum);
    free(download.ranges);
    return code;
}
