/* A file of a volume, or a part of it, as bytes to be saved. They are read piece by piece as the browser takes them, in
 * a view of their own, so that they are of one version; what this node does not have comes from others meanwhile.
 *
 * A browser saves the body of any successful response. So errors have a status of HTTP here, and the response begins only
 * when its first piece has been read. */
#include "services/dashboard/guard.h"
#include "services/dashboard/inside.h"

#include "replica/path.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PIECE_SIZE ((uint64_t)1 << 20) /* as much as the API gives at once */

struct download {
    struct dashboard_visitor *visitor; /* apart: bytes that nobody has now are waited for */
    struct node_http_request *request;
    const char *path, *at; /* at: NULL: the newest version */
    size_t path_n, at_n;
    struct dashboard_opening *opening; /* NULL: none is under way */
    uint64_t call;                     /* 0: likewise */
    struct replica_id view;            /* zero: none is open */
    uint64_t file_size;
    char etag[64];
    uint64_t from, size; /* what is asked for of it */
    struct replica_buffer piece;
    uint64_t piece_at; /* where that begins, counted from `from` */
    bool failed;
};

static void ask(struct download *download, const char *method, uint64_t offset, uint64_t length,
                dashboard_answer_fn answer)
{
    /* With `follow`, fs.stat describes the file that fs.read reads. */
    const struct field *params =
        FIELDS(field_id("view", download->view.bytes), field_bool("follow", true),
               field_chars("path", download->path, download->path_n),
               field_chars("at", download->at, download->at_n),
               field_if(length > 0,
                        field_group(FIELDS(field_uint("offset", offset), field_uint("length", length)))));
    download->call = dashboard_visitor_ask(download->visitor, method, params, answer, download);
}

static void refuse_download(const struct download *download, const struct dashboard_answer *error)
{
    unsigned status = 503;

    if (dashboard_calls_failed_with(error, "NOTFOUND"))
        status = 404;
    else if (dashboard_calls_failed_with(error, "DENIED"))
        status = 403;
    else if (dashboard_calls_failed_with(error, "INVALID"))
        status = 400;
    dashboard_serve_json(download->request, status, error);
}

static void refuse_unavailable(const struct download *download)
{
    dashboard_serve_refusal(download->request, 503, "UNAVAILABLE", "the node is not available; try again");
}

/* Bytes */

static void ask_piece(struct download *download, uint64_t at, dashboard_answer_fn answer)
{
    assert(at < download->size);
    const uint64_t left = download->size - at;

    download->piece_at = at;
    replica_buffer_clear(&download->piece);
    ask(download, "fs.read", download->from + at, left < PIECE_SIZE ? left : PIECE_SIZE, answer);
}

static void take_piece(struct download *download, const struct dashboard_answer *answer)
{
    struct replica_pack_reader value;
    const uint8_t *data = NULL;
    size_t n = 0;
    download->call = 0;
    if (answer->symbol == NULL && replica_pack_find(&answer->result, "data", &value))
        replica_pack_read_bin(&value, PIECE_SIZE, &data, &n);
    replica_buffer_clear(&download->piece);
    download->failed = n == 0 || replica_buffer_append(&download->piece, data, n) != 0;
}

static void on_piece(void *context, const struct dashboard_answer *answer)
{
    struct download *download = context;

    take_piece(download, answer);
    node_http_request_wake(download->request);
}

static ssize_t read_file(void *context, uint64_t at, char *buffer, size_t n)
{
    struct download *download = context;
    if (download->failed) /* the connection ends early, so that nobody takes a part for the whole */
        return -1;
    if (at >= download->piece_at && at - download->piece_at < download->piece.size) {
        size_t skip = (size_t)(at - download->piece_at);
        n = n < download->piece.size - skip ? n : download->piece.size - skip;
        memcpy(buffer, download->piece.data + skip, n);
        return (ssize_t)n;
    }
    if (download->call != 0)
        return 0;
    ask_piece(download, at, on_piece);
    return download->call != 0 ? 0 : -1;
}

/* What is asked for */

static void set_headers(struct download *download)
{
    struct replica_buffer disposition;
    size_t name = download->path_n;
    while (name > 0 && download->path[name - 1] != '/')
        name--;
    replica_buffer_init(&disposition);
    guard_attachment(download->path + name, download->path_n - name, &disposition);
    node_http_request_set(download->request, "Content-Type", "application/octet-stream");
    node_http_request_set(download->request, "Content-Disposition",
                          disposition.failed ? "attachment" : (const char *)disposition.data);
    node_http_request_set(download->request, "Accept-Ranges", "bytes");
    node_http_request_set(download->request, "ETag", download->etag);
    replica_buffer_close(&disposition);
}

static void on_first_piece(void *context, const struct dashboard_answer *answer)
{
    struct download *download = context;
    unsigned status = 200;
    char range[80];

    take_piece(download, answer);
    if (answer->symbol != NULL) {
        refuse_download(download, answer);
        return;
    }

    set_headers(download);
    if (download->size < download->file_size) {
        snprintf(range, sizeof range, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, download->from,
                 download->from + download->size - 1, download->file_size);
        node_http_request_set(download->request, "Content-Range", range);
        status = 206;
    }
    node_http_request_stream(download->request, status, download->size, read_file, download);
}

static void send_file(struct download *download)
{
    struct node_http_request *request = download->request;
    const char *range = node_http_request_header(request, "Range"),
               *fits = node_http_request_header(request, "If-Range");
    char text[80];

    download->size = download->file_size;
    if (download->size == 0) {
        set_headers(download);
        node_http_request_reply_static(request, 200, "", 0);
        return;
    }

    if (range != NULL && (fits == NULL || strcmp(fits, download->etag) == 0) &&
        !node_http_range_parse(range, download->file_size, &download->from, &download->size)) {
        snprintf(text, sizeof text, "bytes */%" PRIu64, download->file_size);
        node_http_request_set(request, "Content-Range", text);
        node_http_request_reply_static(request, 416, "", 0);
        return;
    }

    ask_piece(download, 0, on_first_piece);
    if (download->call == 0)
        refuse_unavailable(download);
}

/* The dashboard passes the stamp of the entry that it shows, because a path or a tag may lead to another file by now. */
static bool is_expected(const struct download *download, const char *stamp, size_t stamp_n)
{
    const char *expected;
    size_t n;

    if (!node_http_request_argument(download->request, "stamp", &expected, &n))
        return true;
    return replica_bytes_compare(expected, n, stamp, stamp_n) == 0;
}

static void on_entry(void *context, const struct dashboard_answer *answer)
{
    struct download *download = context;
    struct replica_pack_reader value;
    const char *kind = "", *stamp = "";
    size_t kind_n = 0, stamp_n = 0;
    download->call = 0;
    if (answer->symbol != NULL) {
        refuse_download(download, answer);
        return;
    }
    if (replica_pack_find(&answer->result, "kind", &value))
        replica_pack_read_str(&value, 16, &kind, &kind_n);
    if (replica_pack_find(&answer->result, "size", &value))
        replica_pack_read_uint(&value, UINT64_MAX, &download->file_size);
    if (replica_pack_find(&answer->result, "stamp", &value))
        replica_pack_read_str(&value, 48, &stamp, &stamp_n);
    if (kind_n != 4 || memcmp(kind, "file", 4) != 0) {
        dashboard_serve_refusal(download->request, 400, "INVALID", "only a regular file can be read");
        return;
    }
    if (!is_expected(download, stamp, stamp_n)) {
        dashboard_serve_refusal(download->request, 409, "STALE",
                                "the file has changed; reload the dashboard");
        return;
    }
    snprintf(download->etag, sizeof download->etag, "\"%.*s\"", (int)stamp_n, stamp);
    send_file(download);
}

static void on_opened(void *context, const struct dashboard_answer *error, const struct replica_id *view)
{
    struct download *download = context;
    download->opening = NULL;
    if (error != NULL) {
        refuse_download(download, error);
        return;
    }
    download->view = *view;
    ask(download, "fs.stat", 0, 0, on_entry);
    if (download->call == 0)
        refuse_unavailable(download);
}

static void on_over(void *context)
{
    struct download *download = context;
    if (download->opening != NULL)
        dashboard_views_cancel(download->opening);
    dashboard_visitor_release(download->visitor); /* with the view, and whatever it waits for */
    replica_buffer_close(&download->piece);
    free(download);
}

void dashboard_file_serve(struct dashboard_visitor *visitor, struct node_http_request *request)
{
    char volume[VERSION_WORD_MAX + 1];
    struct download *download;
    if (!dashboard_serve_volume_of(request, "volume", volume))
        return;
    download = calloc(1, sizeof *download);
    if (download != NULL)
        download->visitor = dashboard_visitor_apart(visitor);
    if (download == NULL || download->visitor == NULL) {
        free(download);
        dashboard_serve_refusal(request, 503, "NOMEM", "the node is out of memory; try again later");
        return;
    }
    download->request = request;
    replica_buffer_init(&download->piece);
    node_http_request_on_over(request, on_over, download);
    if (!node_http_request_argument(request, "path", &download->path, &download->path_n)) {
        dashboard_serve_refusal(request, 400, "INVALID", "`path` is missing");
        return;
    }
    (void)node_http_request_argument(request, "at", &download->at, &download->at_n);
    download->opening =
        dashboard_views_open(download->visitor, volume, DASHBOARD_VIEW_NEWEST, on_opened, download);
    if (download->opening == NULL)
        refuse_unavailable(download);
}
