/* Why a node with --join is not in that cluster. All of it applies only until the first message of a peer arrives, so a node
 * that has met its cluster is never affected by a refusal, which is not signed, or by an outage. */
#include "daemon/shell/node_internal.h"

#include "platform/process/supervisor.h"

#include <stdio.h>
#include <string.h>

/* The names are resolved every second, and a peer needs milliseconds to answer. */
#define SILENT_ROUNDS 3
#define VERDICT_MS    2000 /* Scripts wait for the "ready" line before they start the next founder. */
#define ADVICE_PRIVATE                                                                                       \
    "to join, copy its files out and restart it with an empty --data directory; to stay alone, remove "      \
    "--join"

static bool is_unheard(const struct node *node)
{
    struct node_transport_stats stats;
    if (node->config->join_n == 0 || node->standing.has_heard)
        return false;
    node_transport_stats(node->transport, &stats);
    return stats.received_bytes == 0;
}

void node_standing_latch(struct node *node)
{
    node->standing.has_heard = !is_unheard(node);
}

/* Only a store that has never had other storage nodes has a quorum without its peers, and so would store data where nobody
 * looks for it. A `cluster init` after this start is the operator's choice, and does not count. */
void node_standing_init(struct node *node)
{
    const struct gossip_configuration *members = gossip_control_members(gossip_peer_control(node->peer));
    node->standing.is_private = members->epoch == 1 && members->voters_n == 1 &&
                                replica_id_equal(&members->voters[0], &node->store->id);
}

static bool describe_refusal(const struct node *node, char ret_text[NODE_STANDING_TEXT])
{
    struct node_refusal refusals[NODE_REFUSALS_TOLD];
    const size_t n = node_join_refusals(node, refusals, NODE_REFUSALS_TOLD);
    for (size_t i = 0; i < n; i++)
        if (refusals[i].reason[0] != '\0') {
            snprintf(ret_text, NODE_STANDING_TEXT, "%.255s refuses this node: %.255s%s", refusals[i].endpoint,
                     refusals[i].reason,
                     node->standing.is_private ? ". This node is a cluster of its own: " ADVICE_PRIVATE : "");
            return true;
        }
    return false;
}

/* A peer answers a hello on the same connection, but may send its messages to the advertised address. */
static bool describe_unreachable(const struct node *node, char ret_text[NODE_STANDING_TEXT])
{
    if (node->standing.admitted_rounds < SILENT_ROUNDS)
        return false;
    snprintf(ret_text, NODE_STANDING_TEXT,
             "%.255s accepts this node's key, but cannot connect back to %.255s; on this machine, set %s to "
             "an address that the other nodes can resolve and reach, and open its three ports",
             node->standing.admitter, node->endpoint,
             node->config->advertise != NULL ? "--advertise" : "--listen");
    return true;
}

int node_standing_check_writes(const struct node *node, char ret_text[NODE_STANDING_TEXT])
{
    if (!is_unheard(node) || !node->standing.is_private)
        return 0;
    if (describe_refusal(node, ret_text))
        return REPLICA_E_REFUSED;
    if (node->standing.lists_self || node->config->expect == 1)
        return 0; /* It is the founder, and the other nodes come later. */
    if (!describe_unreachable(node, ret_text))
        snprintf(ret_text, NODE_STANDING_TEXT,
                 "no node of --join has answered (nodes with another key do not). This node is a cluster of "
                 "its own: " ADVICE_PRIVATE);
    return REPLICA_E_UNAVAILABLE;
}

static bool describe_problem(const struct node *node, char ret_text[NODE_STANDING_TEXT])
{
    return is_unheard(node) && (node_standing_check_writes(node, ret_text) != 0 ||
                                describe_unreachable(node, ret_text) || describe_refusal(node, ret_text));
}

const char *node_standing_describe(const struct node *node, char ret_text[NODE_STANDING_TEXT])
{
    return describe_problem(node, ret_text) ? ret_text
                                            : gossip_control_waiting(gossip_peer_control(node->peer));
}

void node_standing_update(struct node *node, const char *const *endpoints, size_t n)
{
    char text[NODE_STANDING_TEXT];
    size_t at = 0;
    while (at < n && !node_transport_is_admitted(node->transport, endpoints[at]))
        at++;
    node->standing.admitted_rounds = at < n ? node->standing.admitted_rounds + 1 : 0;
    snprintf(node->standing.admitter, sizeof node->standing.admitter, "%s", at < n ? endpoints[at] : "");
    if (n == 0 && node->standing.lists_self) /* No other node can answer. */
        node->standing.verdict_by_ms = node_now_ms();
    node_standing_announce(node, false);
    /* Refusals come in varying order, so only the kind of problem, which follows the address, is compared. */
    if (++node->standing.rounds < SILENT_ROUNDS || !describe_problem(node, text) ||
        strcmp(strchr(text, ' '), node->standing.logged) == 0)
        return;
    snprintf(node->standing.logged, sizeof node->standing.logged, "%s", strchr(text, ' '));
    node_log(NODE_LOG_ERROR, "not_joined", "text=\"%s\"", text);
    supervisor_notify("STATUS=not joined: %.*s", (int)strcspn(text, "\n") /* A peer has written a part. */,
                      text);
}

static bool is_ready(const struct node *node)
{
    char text[NODE_STANDING_TEXT];
    return !is_unheard(node) || (node_now_ms() >= node->standing.verdict_by_ms &&
                                 node->standing.admitted_rounds == 0 && !describe_problem(node, text));
}

void node_standing_announce(struct node *node, bool is_start)
{
    static bool is_due; /* It outlives a node that reopens its store. */
    char store[2 * REPLICA_ID_SIZE + 1];
    is_due |= is_start;
    if (is_due && node->standing.verdict_by_ms == 0)
        node->standing.verdict_by_ms = node_now_ms() + VERDICT_MS;
    if ((!is_due && node->standing.logged[0] == '\0') || node->stopping || node->ending || !is_ready(node))
        return;
    if (node->standing.logged[0] != '\0')
        supervisor_notify("STATUS=socket %s endpoint %s", node->config->socket, node->endpoint);
    node->standing.logged[0] = '\0';
    replica_id_format(&node->store->id, store);
    if (is_due)
        printf("remora node ready: socket %s endpoint %s store %s\n", node->config->socket, node->endpoint,
               store);
    fflush(stdout);
    is_due = false;
}
