/* attributes: how a volume is mounted for a pod (docs/reference/csi.md). The author of a pod chooses the attributes of an inline
 * volume, so each value is parsed on its own, and unknown keys are refused. */
#ifndef CSI_ATTRIBUTES_H
#define CSI_ATTRIBUTES_H

#include "csi.pb-c.h"
#include "platform/config/mount_words.h"
#include "tools/csi/call.h"

#define CSI_ATTRIBUTES_VOLUME "volume"
#define CSI_OWNER_ANY         UINT32_MAX

struct csi_attributes {
    struct version_word word; /* the volume, and its tag or other version */
    const char *url;          /* s3:// or hf://, in place of the volume; borrowed from the request, or NULL */
    char sub[REPLICA_PATH_MAX + 1];
    enum node_mount_follow follow;
    bool read_only, manual, verifies, shared, preloads;
    bool says_shared;
    bool group_writes;   /* gid is the fsGroup of the pod. */
    uint32_t uid, gid;   /* that all files show, or CSI_OWNER_ANY */
    uint32_t timeout_ms; /* of reads; 0: the default */
    uint32_t cache_time_ms;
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
