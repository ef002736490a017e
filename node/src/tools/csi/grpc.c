#include "tools/csi/grpc.h"

#include "replica/list.h"

#include <assert.h>
#include <endian.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

#define PREFIX_SIZE 5    /* of a message: a compression flag, and the length as a big-endian u32 */
#define METHOD_MAX  128  /* No method has a longer path, so a truncated one is unknown too. */
#define ENCODED_MAX 4096 /* of an error's text; clients accept 8 KiB of headers */

struct stream {
    struct replica_link link;
    char path[METHOD_MAX];
    struct replica_buffer body; /* first the request, then the response */
    size_t sent;
    bool is_too_large;
};

struct csi_grpc {
    nghttp2_session *session;
    struct replica_list streams;
    csi_grpc_handler handle;
    void *context;
};

static struct stream *find_stream(const struct csi_grpc *grpc, int32_t id)
{
    return nghttp2_session_get_stream_user_data(grpc->session, id);
}

static void free_stream(struct csi_grpc *grpc, struct stream *stream)
{
    replica_list_remove(&grpc->streams, &stream->link);
    replica_buffer_close(&stream->body);
    free(stream);
}

/* Responses */

static nghttp2_nv make_header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NONE};
}

/* HTTP/2 also forbids a space at either end of a value. */
static void percent_encode(const char *text, char ret_encoded[ENCODED_MAX])
{
    size_t n = 0;
    for (size_t i = 0; text[i] != '\0' && n + sizeof "%00" <= ENCODED_MAX; i++) {
        const uint8_t byte = (uint8_t)text[i];
        const bool is_at_end = i == 0 || text[i + 1] == '\0' || n + sizeof "%00" == ENCODED_MAX;
        if (byte < ' ' || byte > '~' || byte == '%' || (byte == ' ' && is_at_end))
            n += (size_t)snprintf(ret_encoded + n, sizeof "%00", "%%%02X", byte);
        else
            ret_encoded[n++] = text[i];
    }
    ret_encoded[n] = '\0';
}

static void submit_response(struct csi_grpc *grpc, int32_t id, const nghttp2_nv *headers, size_t n,
                            const nghttp2_data_provider *body)
{
    if (nghttp2_submit_response(grpc->session, id, headers, n, body) != 0)
        (void)nghttp2_submit_rst_stream(grpc->session, NGHTTP2_FLAG_NONE, id, NGHTTP2_INTERNAL_ERROR);
}

void csi_grpc_fail(struct csi_grpc *grpc, int32_t id, enum csi_status status, const char *text)
{
    char number[16], encoded[ENCODED_MAX];
    assert(status != CSI_OK);
    snprintf(number, sizeof number, "%d", (int)status);
    percent_encode(text, encoded);
    const nghttp2_nv headers[] = {make_header(":status", "200"),
                                  make_header("content-type", "application/grpc"),
                                  make_header("grpc-status", number), make_header("grpc-message", encoded)};
    if (find_stream(grpc, id) != NULL)
        submit_response(grpc, id, headers, sizeof headers / sizeof headers[0], NULL);
}

static ssize_t read_response(nghttp2_session *session, int32_t id, uint8_t *out, size_t room, uint32_t *flags,
                             nghttp2_data_source *source, void *context)
{
    struct stream *stream = source->ptr;
    const nghttp2_nv trailer = make_header("grpc-status", "0");
    const size_t left = stream->body.size - stream->sent, n = left < room ? left : room;
    (void)context;
    memcpy(out, stream->body.data + stream->sent, n);
    stream->sent += n;
    if (n < left)
        return (ssize_t)n;
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return nghttp2_submit_trailer(session, id, &trailer, 1) == 0 ? (ssize_t)n
                                                                 : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

void csi_grpc_reply(struct csi_grpc *grpc, int32_t id, const uint8_t *message, size_t n)
{
    const nghttp2_nv headers[] = {make_header(":status", "200"),
                                  make_header("content-type", "application/grpc")};
    const uint32_t length = htobe32((uint32_t)n);
    struct stream *stream = find_stream(grpc, id);
    if (stream == NULL)
        return;
    assert(stream->body.size == 0);
    replica_buffer_append(&stream->body, "", 1);
    replica_buffer_append(&stream->body, &length, sizeof length);
    replica_buffer_append(&stream->body, message, n);
    if (stream->body.failed)
        csi_grpc_fail(grpc, id, CSI_RESOURCE_EXHAUSTED, "the driver is out of memory");
    else
        submit_response(grpc, id, headers, 2,
                        &(nghttp2_data_provider){.source.ptr = stream, .read_callback = read_response});
}

/* Requests */

static bool is_one_message(const struct replica_buffer *body)
{
    uint32_t length;
    if (body->size < PREFIX_SIZE)
        return false;
    memcpy(&length, body->data + 1, sizeof length);
    return be32toh(length) == body->size - PREFIX_SIZE;
}

static void finish_request(struct csi_grpc *grpc, int32_t id, struct stream *stream)
{
    struct replica_buffer body = stream->body;
    replica_buffer_init(&stream->body);
    if (stream->is_too_large || body.failed)
        csi_grpc_fail(grpc, id, CSI_RESOURCE_EXHAUSTED, "the request is too large");
    else if (!is_one_message(&body))
        csi_grpc_fail(grpc, id, CSI_INTERNAL, "the request is not exactly one gRPC message");
    else if (body.data[0] != 0)
        csi_grpc_fail(grpc, id, CSI_UNIMPLEMENTED, "compression is not supported");
    else
        grpc->handle(grpc->context, id, stream->path, body.data + PREFIX_SIZE, body.size - PREFIX_SIZE);
    replica_buffer_close(&body);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct csi_grpc *grpc = context;
    struct stream *stream;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    stream = calloc(1, sizeof *stream);
    if (stream == NULL)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    replica_list_append(&grpc->streams, &stream->link);
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, stream);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_n,
                     const uint8_t *value, size_t value_n, uint8_t flags, void *context)
{
    struct stream *stream = find_stream(context, frame->hd.stream_id);
    (void)session;
    (void)flags;
    if (stream != NULL && replica_bytes_compare(name, name_n, ":path", strlen(":path")) == 0)
        snprintf(stream->path, sizeof stream->path, "%.*s", (int)value_n, (const char *)value);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data, size_t n,
                   void *context)
{
    struct stream *stream = find_stream(context, id);
    (void)session;
    (void)flags;
    if (stream == NULL)
        return 0;
    stream->is_too_large |= stream->body.size + n > PREFIX_SIZE + CSI_GRPC_MESSAGE_MAX;
    if (!stream->is_too_large)
        replica_buffer_append(&stream->body, data, n);
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    const bool is_of_request = frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS;
    struct stream *stream = find_stream(context, frame->hd.stream_id);
    (void)session;
    if (stream != NULL && is_of_request && frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
        finish_request(context, frame->hd.stream_id, stream);
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t error, void *context)
{
    struct stream *stream = find_stream(context, id);
    (void)error;
    (void)nghttp2_session_set_stream_user_data(session, id, NULL);
    if (stream != NULL)
        free_stream(context, stream);
    return 0;
}

/* The connection */

static bool open_session(struct csi_grpc *grpc)
{
    const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, CSI_GRPC_STREAMS_MAX};
    nghttp2_session_callbacks *callbacks;
    int rv;
    if (nghttp2_session_callbacks_new(&callbacks) != 0)
        return false;
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    rv = nghttp2_session_server_new(&grpc->session, callbacks, grpc);
    nghttp2_session_callbacks_del(callbacks);
    if (rv != 0)
        grpc->session = NULL;
    return rv == 0 && nghttp2_submit_settings(grpc->session, NGHTTP2_FLAG_NONE, &limit, 1) == 0;
}

struct csi_grpc *csi_grpc_new(csi_grpc_handler handle, void *context)
{
    struct csi_grpc *grpc = malloc(sizeof *grpc);
    if (grpc == NULL)
        return NULL;
    *grpc = (struct csi_grpc){.handle = handle, .context = context};
    if (!open_session(grpc))
        csi_grpc_destroy(&grpc);
    return grpc;
}

void csi_grpc_destroy(struct csi_grpc **grpc)
{
    if (*grpc == NULL)
        return;
    nghttp2_session_del((*grpc)->session);
    REPLICA_LIST_EACH (struct stream, stream, &(*grpc)->streams, link)
        free_stream(*grpc, stream);
    free(*grpc);
    *grpc = NULL;
}

bool csi_grpc_receive(struct csi_grpc *grpc, const uint8_t *data, size_t n)
{
    return nghttp2_session_mem_recv(grpc->session, data, n) >= 0;
}

bool csi_grpc_send(struct csi_grpc *grpc, struct replica_buffer *out)
{
    const uint8_t *data;
    ssize_t n;
    while ((n = nghttp2_session_mem_send(grpc->session, &data)) > 0)
        replica_buffer_append(out, data, (size_t)n);
    return n == 0 && !out->failed && (out->size > 0 || nghttp2_session_want_read(grpc->session));
}
