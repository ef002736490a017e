/* sharing: the pods of a machine that ask for equal attributes use one mount, and thus one view, page cache and table of locks.
 * The first pod's target is mounted, and the later ones are bind mounts (target.h). The mount ends with its last target.
 * Any thread. */
#ifndef CSI_SHARING_H
#define CSI_SHARING_H

#include "tools/csi/attributes.h"
#include "tools/csi/target.h"

#define CSI_SHARING_NONE 0 /* the key of a mount that no other pod may join */

/* Equal attributes have equal keys, whatever the pod's fsGroup. mount: an item of mount.list, or NULL. */
uint64_t csi_sharing_key(const struct csi_attributes *attributes);
uint64_t csi_sharing_key_of_mount(const struct cli_value *mount);

/* Whether a pod with the same attributes could have made a mount with these options, whatever its fsGroup. */
bool csi_sharing_suits(const struct csi_attributes *attributes, const struct node_mount_options *mounted);

struct csi_sharing_lock {
    uint64_t key;
    const char *origin; /* borrowed */
    struct replica_link link;
};

/* Waits until no other call has the same key or origin. Errors: ABORTED (after the timeout). */
enum csi_status csi_sharing_lock(struct csi_call *call, struct csi_sharing_lock *lock);
void csi_sharing_unlock(struct csi_sharing_lock *lock);

/* Binds an unmounted target to the mount with these attributes, and reloads that mount. *ret_joined is false if there is none.
 * Errors: FAILED_PRECONDITION (the claim is not shared, and its mount cannot show the pod's fsGroup), those of
 * csi_target_bind, and of calls to the node. */
enum csi_status csi_sharing_join(struct csi_call *call, const struct csi_target *target,
                                 const struct csi_attributes *attributes, bool is_claim, bool *ret_joined);
/* Tries to publish what earlier pods have left of the volume on this machine, so that the target's new mount shows it. A failure
 * is reported when those pods are unpublished. */
void csi_sharing_settle_ended(struct csi_call *call, const struct csi_target *target, const char *volume);

#endif
