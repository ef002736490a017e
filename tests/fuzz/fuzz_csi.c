/* The CSI driver's socket. The first byte chooses what the rest is: the bytes of a connection; HTTP/2 frames after a correct preface;
 * the body of a correct request, whose gRPC framing is thus reached at once; or the protobuf message of a method. The driver has no
 * node, so no call gets as far as the file system. */
#include "platform/process/log.h"
#include "tools/csi/methods.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

#define FRAME_MAX 16384

enum { DATA = 0, HEADERS = 1, SETTINGS = 4, END_STREAM = 1, END_HEADERS = 4 };

static const char PREFACE[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/* In HPACK: POST, http, the path "/" and the authority "x". */
static const uint8_t REQUEST[] = {0x83, 0x86, 0x84, 0x01, 0x01, 'x'};
static const char *const PATHS[] = {"/csi.v1.Node/NodePublishVolume",
                                    "/csi.v1.Node/NodeGetVolumeStats",
                                    "/csi.v1.Controller/CreateVolume",
                                    "/csi.v1.Controller/DeleteVolume",
                                    "/csi.v1.Controller/ValidateVolumeCapabilities",
                                    "/csi.v1.Controller/ControllerExpandVolume",
                                    "/pluginregistration.Registration/NotifyRegistrationStatus"};

struct client {
    struct csi_grpc *grpc;
    size_t calls, size; /* of the last message */
    int32_t late;       /* a stream that is answered after the input, when it may be gone */
};

static void answer_call(void *context, int32_t stream, const char *path, const uint8_t *message, size_t n)
{
    struct client *client = context;
    char text[8192] = "";
    assert(n <= CSI_GRPC_MESSAGE_MAX && strlen(path) < sizeof text);
    client->calls++;
    client->size = n;
    memcpy(text, message, n < sizeof text ? n : sizeof text - 1);
    if (n % 3 == 0)
        csi_grpc_reply(client->grpc, stream, message, n);
    else if (n % 3 == 1)
        csi_grpc_fail(client->grpc, stream, CSI_INTERNAL, text);
    else
        client->late = stream;
}

static void append_frame(struct replica_buffer *out, uint8_t type, uint8_t flags, const uint8_t *payload,
                         size_t n)
{
    const uint8_t head[] = {0, (uint8_t)(n >> 8), (uint8_t)n, type, flags, 0, 0, 0, type != SETTINGS};
    replica_buffer_append(out, head, sizeof head);
    replica_buffer_append(out, payload, n);
}

static struct client play_connection(const struct replica_buffer *input, size_t step)
{
    struct client client = {.grpc = csi_grpc_new(answer_call, &client)};
    struct replica_buffer output = {0};
    bool is_open = true;
    assert(client.grpc != NULL);
    for (size_t at = 0; is_open && at < input->size; at += step) {
        is_open = csi_grpc_receive(client.grpc, input->data + at,
                                   input->size - at < step ? input->size - at : step) &&
                  csi_grpc_send(client.grpc, &output);
        replica_buffer_clear(&output);
    }
    if (is_open && client.late != 0) {
        csi_grpc_reply(client.grpc, client.late, REQUEST, sizeof REQUEST);
        (void)csi_grpc_send(client.grpc, &output);
    }
    replica_buffer_close(&output);
    csi_grpc_destroy(&client.grpc);
    return client;
}

static void play_message(const char *path, const uint8_t *message, size_t n)
{
    static const struct csi_options OPTIONS = {.name = "n",
                                               .machine = "m",
                                               .socket = "/dev/null/none",
                                               .mountd = "/dev/null/none",
                                               .timeout_ms = 1,
                                               .grants = {"a=v:ro,w", "*=x"},
                                               .grants_n = 2};
    struct csi_call call = {.options = &OPTIONS};
    const enum csi_status status = csi_methods_run(&call, path, message, n);
    assert(status == CSI_OK || call.text[0] != '\0');
    csi_call_close(&call);
}

static bool is_framed(const uint8_t *body, size_t n)
{
    return n >= 5 && replica_is_zero(body, 3) && (size_t)(body[3] << 8 | body[4]) == n - 5;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_buffer input = {0};
    struct client client;
    unsigned mode, detail;
    if (n < 1 || n > FRAME_MAX)
        return 0;
    node_log_configure(NODE_LOG_ERROR + 1, false);
    mode = data[0] % 4;
    detail = data[0] / 4;
    data++;
    n--;
    if (mode == 3) {
        play_message(PATHS[detail % (sizeof PATHS / sizeof PATHS[0])], data, n);
        return 0;
    }
    if (mode > 0) {
        replica_buffer_append(&input, PREFACE, strlen(PREFACE));
        append_frame(&input, SETTINGS, 0, data, 0);
    }
    if (mode == 2) {
        append_frame(&input, HEADERS, END_HEADERS, REQUEST, sizeof REQUEST);
        append_frame(&input, DATA, 0, data, n / 2);
        append_frame(&input, DATA, END_STREAM, data + n / 2, n - n / 2);
    } else {
        replica_buffer_append(&input, data, n);
    }
    client = play_connection(&input, 1 + (size_t)detail * detail);
    if (mode == 2)
        assert(is_framed(data, n) ? client.calls == 1 && client.size == n - 5 : client.calls == 0);
    replica_buffer_close(&input);
    return 0;
}
