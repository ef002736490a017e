/* A copy of the registry's audited volumes, for threads other than the loop. Each change of it is a record. */
#include "daemon/audit/inside.h"

#include "gossip/scope.h"

#include <stdlib.h>

static int compare_ids(const void *a, const void *b)
{
    return replica_id_compare(a, b); /* An audit_volume starts with its id. */
}

struct audit_volume *audit_volumes_peek(const struct node_audit *audit, const struct replica_id *id)
{
    return audit->volumes_n == 0
               ? NULL
               : bsearch(id, audit->volumes, audit->volumes_n, sizeof *audit->volumes, compare_ids);
}

bool audit_volumes_any(const struct node_audit *audit)
{
    return audit != NULL && audit->volumes_n > 0;
}

bool audit_volumes_has(struct node_audit *audit, const struct replica_id *volume)
{
    bool has;
    if (!audit_volumes_any(audit))
        return false;
    pthread_mutex_lock(&audit->lock);
    has = audit_volumes_peek(audit, volume) != NULL;
    pthread_mutex_unlock(&audit->lock);
    return has;
}

bool audit_volumes_find(struct node_audit *audit, const char *name, size_t n, bool is_deleted,
                        struct replica_id *ret_volume)
{
    bool found = false;
    pthread_mutex_lock(&audit->lock);
    for (size_t i = 0; i < audit->volumes_n && !found; i++) {
        const struct audit_volume *volume = &audit->volumes[i];
        found = volume->is_deleted == is_deleted && strlen(volume->name) == n &&
                memcmp(volume->name, name, n) == 0;
        if (found)
            *ret_volume = volume->id;
    }
    pthread_mutex_unlock(&audit->lock);
    return found;
}

static bool is_audited(const struct gossip_volume *entry)
{
    return entry != NULL && (entry->safeguards & GOSSIP_SAFEGUARD_AUDIT) != 0;
}

static void record_settings(struct node_audit *audit, const struct gossip_volume *entry,
                            const char *former_name)
{
    struct audit_record record = {.route = AUDIT_ROUTE_NODE, .event = "settings", .volume = &entry->id};
    audit_record_begin(audit, &record);
    audit_line_id(&record.fields, "volume_id", &entry->id);
    if (strcmp(former_name, entry->name) != 0)
        audit_line_string(&record.fields, "former_name", former_name);
    audit_line_bool(&record.fields, "audit", is_audited(entry));
    audit_line_bool(&record.fields, "deleted", entry->deleted);
    audit_line_bool(&record.fields, "require_encryption",
                    (entry->safeguards & GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE) != 0);
    audit_line_bool(&record.fields, "free_history", entry->frees_history);
    if (entry->history_ms != GOSSIP_HISTORY_DEFAULT)
        audit_line_number(&record.fields, "history_ms", entry->history_ms);
    if (entry->quota != 0)
        audit_line_number(&record.fields, "quota", entry->quota);
    audit_line_string(&record.fields, "bucket", entry->bucket.address);
    audit_line_number(&record.fields, "epoch", entry->configuration.epoch);
    (void)audit_record_end(audit, &record);
}

/* known is NULL for a volume that was not audited before. */
static int store_volume(struct node_audit *audit, struct audit_volume *known,
                        const struct gossip_volume *entry)
{
    struct audit_volume volume = {.id = entry->id, .is_deleted = entry->deleted, .index = entry->index};
    int rv = 0;
    memcpy(volume.name, entry->name, sizeof volume.name);
    pthread_mutex_lock(&audit->lock);
    if (known != NULL) {
        *known = volume;
    } else if ((rv = replica_grow(&audit->volumes, audit->volumes_n, &audit->volumes_capacity,
                                  sizeof volume)) == 0) {
        size_t at = audit->volumes_n++;
        for (; at > 0 && compare_ids(&audit->volumes[at - 1], &volume) > 0; at--)
            audit->volumes[at] = audit->volumes[at - 1];
        audit->volumes[at] = volume;
    }
    pthread_mutex_unlock(&audit->lock);
    return rv;
}

static void drop_unaudited(struct node_audit *audit, const struct gossip_control *control)
{
    size_t kept = 0;
    pthread_mutex_lock(&audit->lock);
    for (size_t i = 0; i < audit->volumes_n; i++)
        if (is_audited(gossip_control_volume(control, &audit->volumes[i].id)))
            audit->volumes[kept++] = audit->volumes[i];
    audit->volumes_n = kept;
    pthread_mutex_unlock(&audit->lock);
}

int audit_volumes_refresh(struct node_audit *audit)
{
    const struct gossip_control *control = gossip_peer_control(node_get_peer(audit->node));
    struct gossip_control_status status;
    gossip_control_status(control, &status);
    if (status.applied_index == audit->registry_index)
        return 0;
    audit->registry_index = status.applied_index;
    for (const struct gossip_volume *entry;
         (entry = gossip_changes_next(control, &audit->changes)) != NULL;) {
        struct audit_volume *known = audit_volumes_peek(audit, &entry->id);
        const struct audit_volume former = known != NULL ? *known : (struct audit_volume){0};
        if (known == NULL ? !is_audited(entry)
                          : known->index == entry->index && strcmp(known->name, entry->name) == 0)
            continue;
        if (store_volume(audit, known, entry) != 0)
            return REPLICA_E_NOMEM;
        if (!gossip_scope_is_masked(entry))
            record_settings(audit, entry, former.name);
    }
    drop_unaudited(audit, control);
    return 0;
}
