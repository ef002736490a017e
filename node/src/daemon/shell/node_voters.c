/* What an operator reads about changes of voters, of volumes and of the control log: that one has begun, with
 * whom and why, and what came of it. The configurations are compared with those of the last look whenever the
 * control log has advanced. So a node that was away, and hears of several changes at once, logs only what
 * came of them; and what was so when it started is not logged. */
#include "daemon/shell/node_internal.h"

#include <stdio.h>
#include <stdlib.h>

#define NAMES_MAX (GOSSIP_VOTERS_MAX * (GOSSIP_NAME_MAX + 1))

struct node_voters_seen {
    struct replica_id id; /* of the volume; zero: the control log */
    uint64_t epoch;
    uint64_t admitted; /* the epoch in which the present voters took over */
};

static int compare_seen(const void *a, const void *b)
{
    const struct node_voters_seen *x = a, *y = b;
    return replica_id_compare(&x->id, &y->id);
}

static const char *join_names(const struct node *node, const struct replica_id *stores, size_t n,
                              char ret_text[NAMES_MAX])
{
    size_t at = 0;
    ret_text[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        char name[GOSSIP_NAME_MAX + 1];
        gossip_member_name(gossip_peer_member(node->peer), &stores[i], name);
        at += (size_t)snprintf(ret_text + at, NAMES_MAX - at, "%s%s", i > 0 ? "," : "", name);
    }
    return ret_text;
}

/* As far as this node can see: the log does not say who asked for a change. */
static const char *find_reason(const struct node *node, const struct gossip_configuration *now)
{
    const char *reason = "more";
    for (size_t i = 0; i < now->voters_n; i++) {
        bool stays = false;
        for (size_t j = 0; j < now->next_n; j++)
            stays = stays || replica_id_equal(&now->next[j], &now->voters[i]);
        if (stays)
            continue;
        if (!gossip_member_is_alive(gossip_peer_member(node->peer), &now->voters[i]))
            return "dead";
        reason = "asked";
    }
    return reason;
}

static void tell(const struct node *node, const char *whose, const struct gossip_configuration *now,
                 const struct node_voters_seen *before, const struct node_voters_seen *seen)
{
    char voters[NAMES_MAX], next[NAMES_MAX];
    unsigned long long epoch = now->epoch;
    join_names(node, now->voters, now->voters_n, voters);
    if (seen->admitted != before->admitted)
        node_log(NODE_LOG_INFO, "voters_changed", "%s epoch=%llu voters=%s", whose,
                 (unsigned long long)seen->admitted, voters);
    if (seen->epoch == before->epoch || seen->epoch == seen->admitted)
        return;
    if (now->phase == GOSSIP_PHASE_FINAL)
        node_log(NODE_LOG_WARNING, "voters_given_up", "%s epoch=%llu voters=%s", whose, epoch, voters);
    else
        node_log(NODE_LOG_INFO, "voters_change", "%s epoch=%llu why=%s next=%s voters=%s", whose, epoch,
                 find_reason(node, now), join_names(node, now->next, now->next_n, next), voters);
}

static void tell_change(const struct node *node, const char *whose, const struct gossip_configuration *now,
                        const struct node_voters_seen *seen)
{
    const struct node_voters *voters = &node->voters;
    const struct node_voters_seen *before =
        voters->n == 0 ? NULL : bsearch(seen, voters->seen, voters->n, sizeof *seen, compare_seen);
    if (before != NULL && (before->epoch != seen->epoch || before->admitted != seen->admitted))
        tell(node, whose, now, before, seen);
}

void node_voters_look(struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    const struct gossip_configuration *members = gossip_control_members(control);
    struct node_voters now = {.n = 1 + gossip_control_volumes(control)};
    struct gossip_control_status status;
    gossip_control_status(control, &status);
    if (status.applied_index == node->voters.index || (now.seen = calloc(now.n, sizeof *now.seen)) == NULL)
        return;
    now.index = status.applied_index;
    /* A change of the control log's members takes one epoch and always succeeds. */
    now.seen[0].epoch = members->epoch;
    now.seen[0].admitted = members->epoch - (members->phase != GOSSIP_PHASE_FINAL);
    tell_change(node, "log=control", members, &now.seen[0]);
    for (size_t i = 1; i < now.n; i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i - 1);
        char whose[sizeof "volume=" + GOSSIP_VOLUME_NAME_MAX];
        snprintf(whose, sizeof whose, "volume=%s", volume->name);
        now.seen[i] =
            (struct node_voters_seen){volume->id, volume->configuration.epoch, volume->configuration.minting};
        tell_change(node, whose, &volume->configuration, &now.seen[i]);
    }
    qsort(now.seen, now.n, sizeof *now.seen, compare_seen);
    node_voters_close(node);
    node->voters = now;
}

void node_voters_close(struct node *node)
{
    free(node->voters.seen);
    node->voters = (struct node_voters){0};
}
