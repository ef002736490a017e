/* target: the directory at which the kubelet wants a pod's volume. Nothing here makes a call into a mount, which would block while
 * its node is down and fail once it is dead. Any thread. */
#ifndef CSI_TARGET_H
#define CSI_TARGET_H

#include "replica/list.h"
#include "tools/csi/call.h"

enum csi_target_state { CSI_TARGET_UNMOUNTED, CSI_TARGET_READ_ONLY, CSI_TARGET_WRITABLE };

struct csi_target {
    const char *path; /* borrowed */
    struct replica_link link;
};

/* Excludes other calls from the path until csi_target_unlock. Errors: INVALID_ARGUMENT, ABORTED (another call has it). */
enum csi_status csi_target_lock(struct csi_call *call, struct csi_target *target, const char *path);
void csi_target_unlock(struct csi_target *target);

/* Reads the kernel's mount table. Errors: INTERNAL. */
enum csi_status csi_target_inspect(struct csi_call *call, const struct csi_target *target,
                                   enum csi_target_state *ret_state);

/* These ask remora-mountd. Errors: UNAVAILABLE, FAILED_PRECONDITION (it refuses). */

/* *ret_fuse is returned to the caller. */
enum csi_status csi_target_mount(struct csi_call *call, const struct csi_target *target, const char *volume,
                                 bool read_only, int *ret_fuse);
/* Raises the read-ahead of a mount that its node serves. */
enum csi_status csi_target_tune(struct csi_call *call, const struct csi_target *target);
/* Unmounts the target if it is mounted, and aborts its FUSE connection. */
enum csi_status csi_target_unmount(struct csi_call *call, const struct csi_target *target);

#endif
