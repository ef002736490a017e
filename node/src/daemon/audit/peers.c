/* Records of what other nodes request. The core decides what a failure means for the request (gossip/access.h). */
#include "daemon/audit/inside.h"
#include "gossip/partial.h"

static const char *const EVENTS[] = {[GOSSIP_ACCESS_METADATA] = "sync",  [GOSSIP_ACCESS_DATA] = "fetch",
                                     [GOSSIP_ACCESS_OBJECT] = "presign", [GOSSIP_ACCESS_COPY] = "copy",
                                     [GOSSIP_ACCESS_COMMIT] = "propose", [GOSSIP_ACCESS_REQUEST] = "request"};
static const char *const TAG_ACTIONS[] = {
    [REPLICA_TAG_CREATE] = "create", [REPLICA_TAG_MOVE] = "move", [REPLICA_TAG_DELETE] = "delete"};

static void add_credential(struct replica_buffer *fields, const struct node_lineage *lineage)
{
    if (lineage->n == 0)
        return;
    audit_line_id(fields, "peer_credential", &lineage->keys[lineage->n - 1].id);
    if (lineage->n > 2) /* The holder of a credential can derive any number of new ones. */
        audit_line_id(fields, "peer_issuer", &lineage->keys[1].id);
}

static void add_peer(struct node_audit *audit, struct replica_buffer *fields, const struct replica_id *store)
{
    struct gossip_member_record member = {.name = "", .endpoint = ""};
    struct node_transport_peer proved;
    proved.lineage.n = 0;
    (void)gossip_member_find(gossip_peer_member(node_get_peer(audit->node)), store, &member);
    if (replica_id_equal(store, &audit->store))
        proved.lineage = *node_keyring_lineage(node_get_keyring(audit->node), 0);
    else
        node_transport_find_peer(node_get_transport(audit->node), store, member.endpoint, &proved);
    audit_line_string(fields, "peer", member.name);
    audit_line_id(fields, "peer_store", store);
    add_credential(fields, &proved.lineage);
}

static void add_proposal(struct replica_buffer *fields, const struct replica_delta *delta)
{
    if (delta->user.is_known) {
        audit_line_number(fields, "uid", delta->user.uid);
        audit_line_string(fields, "user", delta->user.name);
    }
    audit_line_id(fields, "commit", &delta->commit);
    audit_line_number(fields, "paths", delta->op_count);
    if (delta->message_size > 0)
        audit_line_text(fields, "message", delta->message, delta->message_size);
    audit_line_string(fields, "tag", delta->tag.name);
    if (delta->tag.action <= REPLICA_TAG_DELETE)
        audit_line_string(fields, "action", TAG_ACTIONS[delta->tag.action]);
}

/* Writes a copy of `common`, which it frees, for each content. A voter fetches the data of commits that are not applied yet, so a
 * search for their paths would be wasted. */
static int record_contents(struct node_audit *audit, struct audit_record *common,
                           const struct gossip_volume *volume, const struct gossip_access *access)
{
    const bool finds_paths = !gossip_configuration_has_seat(&volume->configuration, access->peer);
    struct audit_record batch = {
        .route = common->route, .is_repetitive = true, .fields.failed = common->fields.failed};
    char path[REPLICA_PATH_MAX + 1];
    for (size_t i = 0; i < access->contents_n; i++) {
        audit_record_next(&batch, common);
        audit_line_hex(&batch.fields, "content", access->contents[i].root, REPLICA_HASH_SIZE);
        if (finds_paths &&
            gossip_partial_find_name(node_get_peer(audit->node), &volume->id, &access->contents[i], path))
            audit_record_path(&batch, "path", (struct replica_path){0},
                              (struct replica_path){path, strlen(path)});
    }
    replica_buffer_close(&common->fields);
    return audit_record_end(audit, &batch);
}

int audit_peers_admit(void *context, const struct gossip_volume *volume, const struct gossip_access *access)
{
    struct node_audit *audit = context;
    struct audit_record record = {.route = AUDIT_ROUTE_PEER,
                                  .event = EVENTS[access->kind],
                                  .source = access->peer->bytes[0],
                                  .error = access->is_denied ? REPLICA_E_DENIED : 0,
                                  .is_repetitive = true};
    audit_record_begin(audit, &record);
    audit_line_string(&record.fields, "volume", volume->name);
    add_peer(audit, &record.fields, access->peer);
    audit_line_string(&record.fields, "action", access->action);
    if (access->id != NULL)
        audit_line_id(&record.fields, "id", access->id);
    if (access->contents_n > 0 && !access->is_denied)
        return record_contents(audit, &record, volume, access);
    if (access->proposal != NULL)
        add_proposal(&record.fields, access->proposal);
    return audit_record_end(audit, &record);
}

void audit_peers_refused(struct node_audit *audit, const struct node_hello *hello, const char *address,
                         const char *reason)
{
    struct audit_record record = {
        .route = AUDIT_ROUTE_PEER, .event = "connect", .error = REPLICA_E_DENIED, .is_repetitive = true};
    if (!audit_volumes_any(audit))
        return;
    audit_record_begin(audit, &record);
    audit_line_string(&record.fields, "address", address);
    add_credential(&record.fields, &hello->lineage);
    audit_line_string(&record.fields, "reason", reason);
    (void)audit_record_end(audit, &record);
}
