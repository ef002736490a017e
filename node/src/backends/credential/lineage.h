/* The scope of a credential, for operators. A certificate has only hashes of volume names, because every peer sees it. */
#ifndef NODE_CREDENTIAL_LINEAGE_H
#define NODE_CREDENTIAL_LINEAGE_H

#include "backends/credential/credential.h"

/* Returns the name (borrowed) of the volume with that hash, or "". */
typedef const char *node_lineage_name_fn(const void *context, const struct replica_id *hash);
/* Appends the pair "volumes" (docs/reference/api.md, key.list). name_of may be NULL. */
void node_lineage_pack_volumes(const struct node_key_info *key, node_lineage_name_fn *name_of,
                               const void *context, struct replica_buffer *out);

#endif
