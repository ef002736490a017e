/* attributes: how a volume is mounted for a pod (docs/reference/csi.md). The author of a pod chooses the attributes of an inline
 * volume, so each value is parsed on its own, and unknown keys are refused. */
#ifndef CSI_ATTRIBUTES_H
#define CSI_ATTRIBUTES_H

#include "csi.pb-c.h"
#include "platform/config/mount_words.h"
#include "tools/csi/call.h"

#define CSI_ATTRIBUTES_VOLUME "volume"
#define CSI_ATTRIBUTES_QUOTA  "quota" /* Only a StorageClass has it, because it does not concern mounts. */

struct csi_attributes {
    char volume[GOSSIP_VOLUME_NAME_MAX + 1];
    const char *url; /* s3:// or hf://, in place of the volume; borrowed from the request, or NULL */
    char sub[REPLICA_PATH_MAX + 1];
    struct node_mount_options options; /* group_writes: their gid is the fsGroup of the pod. */
    bool says_shared, says_gid;
    bool skips_preload; /* The volume has that attribute, but this pod's mount cannot preload. */
};

/* Returns the value (borrowed) of a key, or NULL. */
const char *csi_attributes_find(Csi__Pair *const *pairs, size_t n, const char *key);
/* Whether Kubernetes has added the key, and not a user. */
bool csi_attributes_is_reserved(const char *key);

/* Errors of these: INVALID_ARGUMENT. */
enum csi_status csi_attributes_check_access(struct csi_call *call, const Csi__Access *access);
enum csi_status csi_attributes_read(struct csi_call *call, const Csi__PublishRequest *request,
                                    struct csi_attributes *ret_attributes);
/* Checks the parameters of a StorageClass, which are the attributes that do not choose the data. */
enum csi_status csi_attributes_check_class(struct csi_call *call, Csi__Pair *const *pairs, size_t n);

#define CSI_ATTRIBUTES_DEFAULTS_MAX 2
/* Returns how many attributes a new claim gets besides the (valid) parameters of its class. The pairs are static. */
size_t csi_attributes_default(struct csi_call *call, const Csi__CreateRequest *request,
                              Csi__Pair **ret_pairs);

#endif
