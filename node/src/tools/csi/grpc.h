/* grpc: the server's side of one gRPC connection, for unary calls without compression or TLS. Bytes go in and out; the caller has the
 * socket. nghttp2 provides HTTP/2. One thread at a time. */
#ifndef CSI_GRPC_H
#define CSI_GRPC_H

#include "replica/buffer.h"

#define CSI_GRPC_MESSAGE_MAX                                                                                 \
    (1 << 20)                    /* the size of a Kubernetes Secret; a larger request is RESOURCE_EXHAUSTED */
#define CSI_GRPC_STREAMS_MAX 128 /* concurrent calls of a connection; the client queues further ones */

enum csi_status {
    CSI_OK = 0,
    CSI_INVALID_ARGUMENT = 3,
    CSI_NOT_FOUND = 5,
    CSI_ALREADY_EXISTS = 6,
    CSI_PERMISSION_DENIED = 7,
    CSI_RESOURCE_EXHAUSTED = 8,
    CSI_FAILED_PRECONDITION = 9,
    CSI_ABORTED = 10,
    CSI_OUT_OF_RANGE = 11,
    CSI_UNIMPLEMENTED = 12,
    CSI_INTERNAL = 13,
    CSI_UNAVAILABLE = 14,
};

struct csi_grpc;

/* Gets a complete request, whose path and message are borrowed. It is answered once, by its stream, in this function or later. */
typedef void (*csi_grpc_handler)(void *context, int32_t stream, const char *path, const uint8_t *message,
                                 size_t n);

/* Returns NULL if there is no memory. */
struct csi_grpc *csi_grpc_new(csi_grpc_handler handle, void *context);
void csi_grpc_destroy(struct csi_grpc **grpc);

/* Takes the client's next bytes. Returns false if the connection must be closed. */
bool csi_grpc_receive(struct csi_grpc *grpc, const uint8_t *data, size_t n);
/* Appends the bytes that are due to the client. Returns false if the connection must be closed. */
bool csi_grpc_send(struct csi_grpc *grpc, struct replica_buffer *out);

/* These copy their arguments, and have no effect if the client has cancelled the call. */
void csi_grpc_reply(struct csi_grpc *grpc, int32_t stream, const uint8_t *message, size_t n);
void csi_grpc_fail(struct csi_grpc *grpc, int32_t stream, enum csi_status status, const char *text);

#endif
