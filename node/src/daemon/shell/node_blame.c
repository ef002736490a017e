/* Who did what no sound node does, by name. One that goes on is named once a minute for each thing that it
 * does, with how often. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_outdated.h"
#include "replica/error.h"

#define AGAIN_MS 60000
/* A node whose copy of the registry is old says what is out of date by now. It has a new copy within seconds,
 * so only who goes on for longer is to blame. */
#define BEHIND_MS 10000

static struct node_blamed *find_blamed(struct node *node, const struct gossip_fault *fault)
{
    struct node_blamed *oldest = &node->blamed[0];
    for (size_t i = 0; i < node->blamed_n; i++) {
        struct node_blamed *blamed = &node->blamed[i];
        if (blamed->text == fault->text && replica_id_equal(&blamed->store, &fault->store))
            return blamed;
        oldest = blamed->told_ms < oldest->told_ms ? blamed : oldest;
    }
    if (node->blamed_n < NODE_BLAMED_MAX)
        oldest = &node->blamed[node->blamed_n++];
    *oldest = (struct node_blamed){.store = fault->store, .text = fault->text};
    return oldest;
}

/* Notes that he did it again. */
static bool may_be_behind(struct node_blamed *blamed, const struct gossip_fault *fault, uint64_t now_ms)
{
    if (now_ms >= blamed->last_ms + BEHIND_MS)
        blamed->began_ms = now_ms;
    blamed->last_ms = now_ms;
    return fault->code == REPLICA_E_STALE && now_ms < blamed->began_ms + BEHIND_MS;
}

static void log_outdated(const struct gossip_outdated *outdated)
{
    char store[33];
    replica_id_format(&outdated->store, store);
    node_log(NODE_LOG_WARNING, "peer_outdated",
             "name=%s store=%s endpoint=%s text=\"" NODE_OUTDATED_PROBLEM "; " NODE_OUTDATED_ADVICE "\"",
             outdated->name, store, outdated->endpoint, outdated->name, outdated->version);
}

static void blame(struct node *node, const struct gossip_fault *fault)
{
    struct node_blamed *blamed = find_blamed(node, fault);
    uint64_t now_ms = node_now_ms();
    const char *endpoint = node_wire_endpoint(node, &fault->store);
    char name[GOSSIP_NAME_MAX + 1], store[33];
    const struct gossip_outdated *outdated =
        gossip_member_outdated_find(gossip_peer_member(node->peer), &fault->store);
    if (outdated != NULL)
        node_transport_refuse_outdated(node->transport, &outdated->store, outdated->generation);
    blamed->times++;
    if (may_be_behind(blamed, fault, now_ms) || (blamed->told_ms != 0 && now_ms < blamed->told_ms + AGAIN_MS))
        return;
    blamed->told_ms = now_ms;
    if (outdated != NULL) {
        log_outdated(outdated);
        return;
    }
    gossip_member_name(gossip_peer_member(node->peer), &fault->store, name);
    replica_id_format(&fault->store, store);
    node_log(fault->code == REPLICA_E_DENIED || fault->code == REPLICA_E_STALE ? NODE_LOG_INFO
                                                                               : NODE_LOG_WARNING,
             "misbehaves", "name=%s store=%s endpoint=%s error=%s times=%llu text=\"%s\"", name, store,
             endpoint == NULL ? "-" : endpoint, replica_error_symbol(fault->code),
             (unsigned long long)blamed->times, fault->text);
    blamed->times = 0;
}

void node_blame(struct node *node)
{
    for (size_t i = 0; i < node->update.faults_n; i++)
        blame(node, &node->update.faults[i]);
}
