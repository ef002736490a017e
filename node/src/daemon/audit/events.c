/* Records of what has already happened, and so cannot be refused. */
#include "daemon/audit/inside.h"

#include "gossip/answer.h"

static void record_key(struct node_audit *audit, const char *event, const struct replica_id *id,
                       const char *name, const struct replica_id *cluster_key)
{
    struct audit_record record = {.route = AUDIT_ROUTE_NODE, .event = event};
    if (!audit_volumes_any(audit))
        return;
    audit_record_begin(audit, &record);
    audit_line_id(&record.fields, "id", id);
    audit_line_string(&record.fields, "name", name);
    audit_line_id(&record.fields, "cluster_key", cluster_key);
    (void)audit_record_end(audit, &record);
}

void audit_events_keys(struct node_audit *audit)
{
    const struct node_keyring *keyring = node_get_keyring(audit->node);
    const struct node_lineage *own = node_keyring_lineage(keyring, 0);
    pthread_mutex_lock(&audit->lock);
    replica_buffer_clear(&audit->identity);
    audit_line_string(&audit->identity, "node", node_get_config(audit->node)->name);
    audit_line_id(&audit->identity, "credential", &own->keys[own->n - 1].id);
    pthread_mutex_unlock(&audit->lock);
    for (size_t i = 0; i < node_keyring_count(keyring); i++) {
        const struct node_lineage *lineage = node_keyring_lineage(keyring, i);
        const struct node_key_info *key = &lineage->keys[lineage->n - 1];
        record_key(audit, "key", &key->id, key->name, &lineage->keys[0].id);
    }
}

void audit_events_revoked(struct node_audit *audit, const struct node_revocation *revocation)
{
    record_key(audit, "revoked", &revocation->id, revocation->name, &revocation->cluster_key);
}

void audit_events_dashboard_refused(struct node_audit *audit, const char *reason)
{
    struct audit_record record = {
        .route = AUDIT_ROUTE_DASHBOARD, .event = "connect", .error = REPLICA_E_DENIED, .is_repetitive = true};
    if (!audit_volumes_any(audit))
        return;
    audit_record_begin(audit, &record);
    audit_line_string(&record.fields, "reason", reason);
    (void)audit_record_end(audit, &record);
}

void audit_events_committed(struct node_audit *audit, const struct replica_id *view, const uint8_t *result,
                            size_t n)
{
    const struct replica_view *found =
        audit_volumes_any(audit) ? replica_view_find(gossip_peer_views(node_get_peer(audit->node)), view)
                                 : NULL;
    struct audit_record record = {
        .route = AUDIT_ROUTE_NODE, .event = "commit", .has_user = true, .is_repetitive = true};
    const struct gossip_committed committed = GOSSIP_ANSWER(struct gossip_committed, result, n);
    if (found == NULL)
        return;
    record.volume = &replica_view_info(found)->options.volume;
    record.uid = replica_view_info(found)->options.uid;
    if (committed.ops == 0 || !audit_volumes_has(audit, record.volume))
        return;
    audit_record_begin(audit, &record);
    audit_line_id(&record.fields, "commit", &committed.commit);
    audit_line_number(&record.fields, "paths", committed.ops);
    (void)audit_record_end(audit, &record);
}
