/* What an operator reads about the cluster and its members, seen by looking: the cores do not log. */
#include "daemon/shell/node_internal.h"

#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define EXPIRE_MS 60000 /* between scans for idle peers of the transport */

struct seen {
    struct replica_id store;
    uint64_t generation;
    bool alive;
};

struct node_notice {
    struct seen *seen;
    size_t n, capacity;
    uint64_t expire_at_ms;
    uint64_t changes; /* the member module's counter of changes at the last look */
};

static const char *short_id(const struct replica_id *id, char text[33])
{
    replica_id_format(id, text);
    return text;
}

static struct seen *find_seen(struct node_notice *notice, const struct replica_id *store, size_t guess)
{
    if (guess < notice->n &&
        replica_id_equal(&notice->seen[guess].store, store)) /* members keep their order, mostly */
        return &notice->seen[guess];
    for (size_t i = 0; i < notice->n; i++)
        if (replica_id_equal(&notice->seen[i].store, store))
            return &notice->seen[i];
    return NULL;
}

static struct seen *add_seen(struct node_notice *notice, const struct replica_id *store)
{
    if (replica_grow(&notice->seen, notice->n, &notice->capacity, sizeof *notice->seen) != 0)
        return NULL;
    notice->seen[notice->n] = (struct seen){.store = *store};
    return &notice->seen[notice->n++];
}

static void notice_member(struct node *node, const struct gossip_member_record *record, size_t index)
{
    bool alive = gossip_member_is_alive(gossip_peer_member(node->peer), &record->store);
    struct seen *seen = find_seen(node->notice, &record->store, index);
    bool was = seen != NULL && seen->alive && seen->generation == record->generation;
    char store[33];
    if (seen == NULL)
        seen = add_seen(node->notice, &record->store);
    if (seen == NULL)
        return;
    if (alive && !was)
        node_log(NODE_LOG_INFO, "member_alive", "name=%s store=%s endpoint=%s zone=%s version=%s",
                 record->name, short_id(&record->store, store), record->endpoint,
                 record->zone[0] == '\0' ? "-" : record->zone, record->version);
    else if (!alive && seen->alive)
        node_log(NODE_LOG_WARNING, "member_dead", "name=%s store=%s endpoint=%s state=%s", record->name,
                 short_id(&record->store, store), record->endpoint,
                 record->state == GOSSIP_MEMBER_LEFT ? "left" : "dead");
    seen->alive = alive;
    seen->generation = record->generation;
}

/* Drops members that gossip has forgotten. Its count includes this node. */
static void forget_gone(struct node_notice *notice, const struct gossip_member *member)
{
    struct gossip_member_record record;
    size_t kept = 0;
    if (notice->n < gossip_member_count(member))
        return;
    for (size_t i = 0; i < notice->n; i++)
        if (gossip_member_find(member, &notice->seen[i].store, &record))
            notice->seen[kept++] = notice->seen[i];
    notice->n = kept;
}

static bool is_member(const void *member, const struct replica_id *store)
{
    struct gossip_member_record record;
    return gossip_member_find(member, store, &record);
}

/* The credential of an offline member stays known, because revocation reports it. */
static void expire_peers(struct node *node, uint64_t now_ms)
{
    if (now_ms < node->notice->expire_at_ms)
        return;
    node->notice->expire_at_ms = now_ms + EXPIRE_MS;
    node_transport_expire(node->transport, now_ms, is_member, gossip_peer_member(node->peer));
}

void node_notice_members(struct node *node)
{
    const struct gossip_member *member = gossip_peer_member(node->peer);
    struct gossip_member_record record;
    size_t cursor = 0;
    expire_peers(node, node_now_ms());
    if (gossip_member_changes(member) == node->notice->changes)
        return;
    node->notice->changes = gossip_member_changes(member);
    while (gossip_member_next(member, &cursor, &record))
        if (!replica_id_equal(&record.store, &node->store->id))
            /* The cursor counts this node, which comes first and is skipped. */
            notice_member(node, &record, cursor - 2);
    forget_gone(node->notice, member);
}

void node_notice_cluster(struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    struct replica_id cluster = gossip_control_cluster(control);
    struct gossip_control_status status;
    const char *text;
    char id[33];
    if (node->cluster_known) {
        node_voters_look(node);
        return;
    }
    if (!replica_id_is_zero(&cluster)) {
        node->cluster_known = true;
        node_transport_set_cluster(node->transport, &cluster);
        gossip_control_status(control, &status);
        node_log(NODE_LOG_INFO, status.voting ? "cluster_begun" : "cluster_joined", "cluster=%s members=%zu",
                 short_id(&cluster, id), status.members_n);
        return;
    }
    text = gossip_control_waiting(control);
    if (text[0] != '\0' && strncmp(text, node->waiting_text, sizeof node->waiting_text - 1) != 0) {
        strncpy(node->waiting_text, text, sizeof node->waiting_text - 1);
        node_log(NODE_LOG_INFO, "waiting", "text=\"%s\"", text);
    }
}

int node_notice_init(struct node *node)
{
    node->notice = calloc(1, sizeof *node->notice);
    return node->notice == NULL ? REPLICA_E_NOMEM : 0;
}

void node_notice_close(struct node *node)
{
    if (node->notice != NULL)
        free(node->notice->seen);
    free(node->notice);
    node->notice = NULL;
    node_voters_close(node);
}
