/* grant: which volumes a pod may mount. Only administrators create PersistentVolumes, and Kubernetes binds each to one claim, so those
 * need no check. But any pod can name any volume inline. It then needs a credential in its Secret, or a grant for its namespace:
 *
 *     team=weights:ro,runs    the namespace team reads weights and writes runs; "*" is every namespace, or every volume */
#ifndef CSI_GRANT_H
#define CSI_GRANT_H

#include "tools/csi/attributes.h"

bool csi_grant_is_valid(const char *grant);
bool csi_grant_is_inline(const Csi__PublishRequest *request);
/* Errors: PERMISSION_DENIED, and those of a call to the node. */
enum csi_status csi_grant_check(struct csi_call *call, const Csi__PublishRequest *request,
                                const struct csi_attributes *attributes);

#endif
