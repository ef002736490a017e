#include "tools/csi/call.h"

#include "client/client.h"
#include "remora/remora.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void csi_call_close(struct csi_call *call)
{
    remora_close(&call->remora);
    cli_value_destroy(&call->answer);
    replica_buffer_close(&call->response);
}

enum csi_status csi_call_fail(struct csi_call *call, enum csi_status status, const char *format, ...)
{
    char text[CSI_TEXT_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    strcpy(call->text, text);
    return status;
}

enum csi_status csi_call_respond(struct csi_call *call, const ProtobufCMessage *response)
{
    uint8_t *bytes =
        replica_buffer_reserve(&call->response, protobuf_c_message_get_packed_size(response) + 1);
    if (bytes == NULL)
        return csi_call_fail(call, CSI_RESOURCE_EXHAUSTED, "the driver is out of memory");
    call->response.size = protobuf_c_message_pack(response, bytes);
    return CSI_OK;
}

static enum csi_status status_of(int error)
{
    switch (error) {
    case REMORA_E_INVALID:
    case REMORA_E_NOTDIR:
        return CSI_INVALID_ARGUMENT;
    case REMORA_E_NOTFOUND:
    case REMORA_E_DELETED:
        return CSI_NOT_FOUND;
    case REMORA_E_DENIED:
        return CSI_PERMISSION_DENIED;
    case REMORA_E_NOSPACE:
    case REMORA_E_NOMEM:
        return CSI_RESOURCE_EXHAUSTED;
    case REMORA_E_REFUSED:
        return CSI_FAILED_PRECONDITION;
    case REMORA_E_BUSY:
        return CSI_ABORTED;
    case REMORA_E_UNAVAILABLE:
    case REMORA_E_INDETERMINATE:
        return CSI_UNAVAILABLE;
    default:
        return CSI_INTERNAL;
    }
}

static enum csi_status connect_node(struct csi_call *call)
{
    char *message = NULL;
    if (remora_connect(call->options->socket, 0, &call->remora, &message) == 0) {
        remora_set_timeout(call->remora, call->options->timeout_ms);
        return CSI_OK;
    }
    call->error = REMORA_E_UNAVAILABLE;
    csi_call_fail(call, CSI_UNAVAILABLE, "the cache node of %s is not reachable: %s", call->options->machine,
                  message != NULL ? message : "out of memory");
    free(message);
    return CSI_UNAVAILABLE;
}

enum csi_status csi_call_node_with(struct csi_call *call, const char *method, const struct field *params,
                                   int fd)
{
    struct client_result result;
    if (call->remora == NULL && connect_node(call) != CSI_OK)
        return CSI_UNAVAILABLE;
    call->error = client_result_of_call_with(
        call->remora, method,
        FIELDS(field_uint("timeout_ms", call->options->timeout_ms), field_group(params)), fd, &result, NULL);
    cli_value_destroy(&call->answer); /* The parameters may have pointed into it. */
    if (call->error == 0 && (call->answer = cli_value_new(result.bytes, result.n)) == NULL)
        call->error = client_fail(call->remora, REMORA_E_NOMEM, "the driver is out of memory");
    client_result_close(&result);
    return call->error == 0 ? CSI_OK
                            : csi_call_fail(call, status_of(call->error), "%s", remora_error(call->remora));
}

enum csi_status csi_call_node(struct csi_call *call, const char *method, const struct field *params)
{
    return csi_call_node_with(call, method, params, -1);
}

enum csi_status csi_call_find_mount(struct csi_call *call, const char *path,
                                    const struct cli_value **ret_mount)
{
    const enum csi_status status = csi_call_node(call, "mount.list", NULL);
    *ret_mount = NULL;
    CLI_EACH (mount, call->answer, "mounts")
        if (strcmp(cli_value_text(mount, "path"), path) == 0)
            *ret_mount = mount;
    return status;
}
