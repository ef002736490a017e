/* methods: the calls that the driver serves. Each runs on its own thread, and may block. */
#ifndef CSI_METHODS_H
#define CSI_METHODS_H

#include "tools/csi/call.h"

/* Decodes the request (borrowed) of the method at that gRPC path, and runs it. */
enum csi_status csi_methods_run(struct csi_call *call, const char *path, const uint8_t *message, size_t n);

/* The table in methods.c gives the type of each request. */
enum csi_status csi_controller_create(struct csi_call *call, const void *message);
enum csi_status csi_controller_delete(struct csi_call *call, const void *message);
enum csi_status csi_controller_expand(struct csi_call *call, const void *message);
enum csi_status csi_controller_validate(struct csi_call *call, const void *message);
enum csi_status csi_publish_volume(struct csi_call *call, const void *message);
enum csi_status csi_unpublish_volume(struct csi_call *call, const void *message);
enum csi_status csi_usage_report(struct csi_call *call, const void *message);

/* Publishes the changes of the ended mount that the node knew by that path. Errors: UNAVAILABLE. */
enum csi_status csi_unpublish_settle(struct csi_call *call, const char *origin);

#endif
