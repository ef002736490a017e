/* What an operator reads about changes of voters, of volumes and of the control log: that one has begun, with
 * whom and why, and what came of it. The configurations are compared with those of the last look whenever the
 * control log has advanced. So a node that was away, and hears of several changes at once, logs only what
 * came of them; and what was so when it started is not logged. */
#include "daemon/shell/node_internal.h"

#include "replica/array.h"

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

/* Without memory, a volume's first change is not logged. */
static void tell_change(struct node *node, const char *whose, const struct gossip_configuration *now,
                        const struct node_voters_seen *seen)
{
    struct node_voters *voters = &node->voters;
    const size_t at = replica_array_lower_bound(voters->seen, voters->n, sizeof *seen, seen, compare_seen);
    if (at == voters->n || compare_seen(seen, &voters->seen[at]) != 0) {
        (void)replica_array_insert(&voters->seen, &voters->n, &voters->capacity, sizeof *seen, at, seen);
        return;
    }
    if (voters->seen[at].epoch != seen->epoch || voters->seen[at].admitted != seen->admitted)
        tell(node, whose, now, &voters->seen[at], seen);
    voters->seen[at] = *seen;
}

static void forget_removed(struct node_voters *voters, const struct gossip_control *control)
{
    size_t kept = 0;
    for (size_t i = 0; i < voters->n; i++)
        if (replica_id_is_zero(&voters->seen[i].id) ||
            gossip_control_volume(control, &voters->seen[i].id) != NULL)
            voters->seen[kept++] = voters->seen[i];
    voters->n = kept;
}

void node_voters_look(struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    const struct gossip_configuration *members = gossip_control_members(control);
    const struct gossip_volume *volume;
    struct gossip_control_status status;
    gossip_control_status(control, &status);
    if (status.applied_index == node->voters.index)
        return;
    node->voters.index = status.applied_index;
    /* A change of the control log's members takes one epoch and always succeeds. */
    tell_change(
        node, "log=control", members,
        &(struct node_voters_seen){.epoch = members->epoch,
                                   .admitted = members->epoch - (members->phase != GOSSIP_PHASE_FINAL)});
    while ((volume = gossip_changes_next(control, &node->voters.changes)) != NULL) {
        char whose[sizeof "volume=" + GOSSIP_VOLUME_NAME_MAX];
        snprintf(whose, sizeof whose, "volume=%s", volume->name);
        tell_change(node, whose, &volume->configuration,
                    &(struct node_voters_seen){volume->id, volume->configuration.epoch,
                                               volume->configuration.minting});
    }
    if (node->voters.n > 1 + gossip_control_volumes(control))
        forget_removed(&node->voters, control);
}

void node_voters_close(struct node *node)
{
    free(node->voters.seen);
    node->voters = (struct node_voters){0};
}
