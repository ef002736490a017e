/* What operators see of a credential and its issuers. */
#include "backends/credential/lineage.h"

#include <assert.h>

const char *node_lineage_role_name(enum gossip_role role)
{
    return role == GOSSIP_ROLE_VOTER ? "voter" : role == GOSSIP_ROLE_CACHE ? "cache" : "client";
}

const struct node_key_info *node_lineage_find(const struct node_lineage *lineage, const struct replica_id *id)
{
    for (size_t i = 0; i < lineage->n; i++)
        if (replica_id_equal(&lineage->keys[i].id, id))
            return &lineage->keys[i];
    return NULL;
}

void node_lineage_pack(const struct node_lineage *lineage, size_t index, struct replica_buffer *out)
{
    const struct node_key_info *key = &lineage->keys[index];
    assert(index < lineage->n);
    replica_pack_cstr(out, "id");
    replica_pack_id(out, &key->id);
    replica_pack_cstr(out, "name");
    replica_pack_cstr(out, key->name);
    replica_pack_cstr(out, "role");
    replica_pack_cstr(out, index == 0 ? "cluster" : node_lineage_role_name(key->role));
    replica_pack_cstr(out, "scoped");
    replica_pack_bool(out, key->is_scoped);
    replica_pack_cstr(out, "expires_ms");
    replica_pack_uint(out, key->expires_ms);
    replica_pack_cstr(out, "issuer");
    if (index == 0)
        replica_pack_nil(out);
    else
        replica_pack_id(out, &lineage->keys[index - 1].id);
}

void node_lineage_pack_volumes(const struct node_key_info *key, node_lineage_name_fn *name_of,
                               const void *context, struct replica_buffer *out)
{
    replica_pack_cstr(out, "volumes");
    replica_pack_array(out, key->volumes_n);
    for (const struct gossip_grant *grant = key->volumes; grant < key->volumes + key->volumes_n; grant++) {
        replica_pack_map(out, 3);
        replica_pack_cstr(out, "name");
        replica_pack_cstr(out, name_of == NULL ? "" : name_of(context, &grant->volume_name_hash));
        replica_pack_cstr(out, "name_hash");
        replica_pack_id(out, &grant->volume_name_hash);
        replica_pack_cstr(out, "read_only");
        replica_pack_bool(out, grant->read_only);
    }
}
