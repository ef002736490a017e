/* server: serves the driver's socket. One loop has all connections, and each call runs on a thread of its own. */
#ifndef CSI_SERVER_H
#define CSI_SERVER_H

#include "tools/csi/call.h"

/* listener: a non-blocking socket. Returns only if it cannot serve, with an error of replica/error.h. */
int csi_server_run(const struct csi_options *options, int listener);

#endif
