/* remora-csi: the Container Storage Interface driver, which gives volumes to Kubernetes pods (docs/guides/kubernetes.md).
 *
 *   grpc, server        the socket; each call gets a thread, so a slow call delays no other
 *   methods             the table of calls, and those that describe the driver
 *   controller          creates and deletes the volumes of claims
 *   publish, unpublish  mount a volume for a pod, and commit it afterwards
 *   usage               volume statistics
 *   attributes          what a pod, a PersistentVolume or a StorageClass may ask for
 *   grant               which volumes a pod may name
 *   sharing             which pods use one mount
 *   target              the pod's mount point
 *
 * remora-mountd mounts, and the driver passes the FUSE descriptor to the node, which therefore needs no access to the kubelet's
 * directory. The driver keeps no state in memory, so it can be killed at any time.
 *
 * call: one request, and its connection to the node. A function that returns a status has described a failure in the call. */
#ifndef CSI_CALL_H
#define CSI_CALL_H

#include "tools/cli/value.h"
#include "tools/csi/grpc.h"

#include <protobuf-c/protobuf-c.h>

#define CSI_TEXT_MAX   2048
#define CSI_GRANTS_MAX 1024

struct csi_options {
    const char *name;    /* of the CSIDriver object */
    const char *machine; /* the name of the Kubernetes node */
    const char *socket;  /* of the Remora node; NULL: the default */
    const char *mountd;
    uint32_t timeout_ms;                /* of a call to the node that makes no progress */
    const char *grants[CSI_GRANTS_MAX]; /* as grant.h describes them */
    size_t grants_n;
};

struct csi_call {
    const struct csi_options *options;
    struct remora *remora;    /* connected at first use */
    struct cli_value *answer; /* to the node's last call; NULL after a failure */
    int error;                /* of the node's last call, as in remora.h */
    struct replica_buffer response;
    char text[CSI_TEXT_MAX]; /* of the failure */
};

void csi_call_close(struct csi_call *call);
/* Returns `status`. The arguments may include call->text. */
enum csi_status csi_call_fail(struct csi_call *call, enum csi_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Sets the response, which is otherwise empty. */
enum csi_status csi_call_respond(struct csi_call *call, const ProtobufCMessage *response);

/* Calls a method of the node, and replaces call->answer. fd is borrowed, or -1. */
enum csi_status csi_call_node_with(struct csi_call *call, const char *method, const struct field *params,
                                   int fd);
enum csi_status csi_call_node(struct csi_call *call, const char *method, const struct field *params);
/* Lists the node's mounts. *ret_mount is borrowed from call->answer, and NULL if the node serves none at that path. */
enum csi_status csi_call_find_mount(struct csi_call *call, const char *path,
                                    const struct cli_value **ret_mount);

#endif
