/* The rules about the cluster as this node sees it: its own membership, the quorums, and the other storage nodes. */
#include "backends/credential/credential.h"
#include "daemon/revocation/exclusion.h"
#include "platform/process/advice.h"
#include "replica/plural.h"
#include "services/api/health/replacement.h"
#include "services/api/health/rules.h"

#include <stdio.h>
#include <string.h>

#define NAMED_MAX 3 /* volumes or nodes in one sentence */
#define MINUTE_MS 60000

/* Names for a sentence, such as "a, b, c and others". */
struct names {
    char text[NAMED_MAX * (GOSSIP_VOLUME_NAME_MAX + sizeof ", ") + sizeof " and others"];
    size_t n;
};

static void add_name(struct names *names, const char *name)
{
    const size_t used = strlen(names->text), room = sizeof names->text - used;

    if (names->n < NAMED_MAX)
        snprintf(names->text + used, room, "%s%s", names->n > 0 ? ", " : "", name);
    else if (names->n == NAMED_MAX)
        snprintf(names->text + used, room, " and others");
    names->n++;
}

/* This node */

static void judge_credential(struct health *health)
{
    const struct node_keyring *keyring = node_get_keyring(health->node);
    const uint64_t expires_ms = keyring != NULL ? node_keyring_expires(keyring) : 0, now_ms = node_wall_ms();

    if (expires_ms <= now_ms || expires_ms - now_ms >= NODE_KEY_SOON_MS)
        return;

    const unsigned long long minutes = (expires_ms - now_ms + MINUTE_MS - 1) / MINUTE_MS;
    health_report(
        health, HEALTH_CREDENTIAL_EXPIRES, NODE_EXCLUSION_ADVICE,
        "this node's credential expires in %llu h %llu min, and the other nodes will then refuse it",
        minutes / 60, minutes % 60);
}

/* Returns whether the node is in a cluster. */
static bool judge_membership(struct health *health)
{
    char text[NODE_STANDING_TEXT];
    const char *waiting = node_standing_describe(health->node, text);
    const char *remedy = "see docs/guides/operations.md, \"Bootstrapping a cluster\"";

    if (waiting[0] == '\0')
        return true;

    /* The shell writes the text itself only if a node of --join refuses this one, or cannot reach it. */
    if (waiting == text)
        remedy = "see docs/guides/operations.md, \"Joining\"";
    else if (node_advice_is_managed() && !node_votes(health->node))
        remedy = NODE_ADVICE_UNJOINED_CACHE;

    health_report(health, HEALTH_NOT_JOINED, remedy, "this node is not in a cluster yet: %s", waiting);
    return false;
}

/* Quorums */

/* The volumes that one rule applies to, and their voters that are offline. */
struct outage {
    struct names volumes, nodes;
    struct replica_id stores[NAMED_MAX + 1]; /* of the first nodes */
    const struct gossip_volume *first;
};

static void add_offline_voters(const struct health *health, const struct gossip_configuration *configuration,
                               struct outage *outage)
{
    const struct gossip_member *member = gossip_peer_member(health->peer);
    char name[GOSSIP_NAME_MAX + 1];

    for (size_t i = 0; i < configuration->voters_n && outage->nodes.n <= NAMED_MAX; i++) {
        const struct replica_id *store = &configuration->voters[i];
        size_t at = 0;

        while (at < outage->nodes.n && !replica_id_equal(&outage->stores[at], store))
            at++;
        if (at < outage->nodes.n || gossip_member_is_alive(member, store))
            continue;

        outage->stores[at] = *store;
        gossip_member_name(member, store, name);
        add_name(&outage->nodes, name);
    }
}

static void add_volume(const struct health *health, const struct gossip_volume *volume, struct outage *outage)
{
    if (outage->first == NULL)
        outage->first = volume;
    add_name(&outage->volumes, volume->name);
    add_offline_voters(health, &volume->configuration, outage);
}

static bool knows_live_storage_node(const struct health *health)
{
    const struct gossip_member *member = gossip_peer_member(health->peer);
    struct gossip_member_record record;

    for (size_t cursor = 0; gossip_member_next(member, &cursor, &record);)
        if (gossip_member_is_candidate(&record) && gossip_member_is_alive(member, &record.store))
            return true;
    return false;
}

static void advise_on_lost_quorum(const struct health *health, const struct outage *outage,
                                  char ret_remedy[HEALTH_REMEDY_SIZE])
{
    /* Any storage node that is online would pass a new address on. */
    if (node_advice_is_managed() && !knows_live_storage_node(health))
        snprintf(ret_remedy, HEALTH_REMEDY_SIZE,
                 "no storage node answers. Start one; " NODE_ADVICE_NEW_ADDRESS);
    else
        snprintf(ret_remedy, HEALTH_REMEDY_SIZE,
                 "start %s. If the nodes are running, `remora doctor` tests the network; if their disks are "
                 "lost, see docs/guides/recovery.md",
                 outage->nodes.text);
}

/* Returns whether the control log has a quorum. */
static bool judge_control(struct health *health)
{
    const struct gossip_control *control = gossip_peer_control(health->peer);
    const struct gossip_configuration *members = gossip_control_members(control);
    struct gossip_control_status status;
    struct outage outage = {0};
    char remedy[HEALTH_REMEDY_SIZE];

    if (node_alarm_log_is_stopped(health->node)) {
        add_offline_voters(health, members, &outage);
        advise_on_lost_quorum(health, &outage, remedy);
        health_report(health, HEALTH_CONTROL_NO_QUORUM, remedy,
                      "the cluster has no quorum (%zu of %zu %s online), so volumes cannot be created, "
                      "deleted or moved",
                      node_alarm_alive_voters(health->node, members), members->voters_n,
                      replica_plural(members->voters_n, "storage node", "storage nodes"));
        return false;
    }

    gossip_control_status(control, &status);
    if (replica_id_is_zero(&status.leader))
        health_report(health, HEALTH_NO_LEADER,
                      "an election takes a few seconds; if this lasts, see docs/guides/troubleshooting.md, "
                      "\"When the control log is stalled\"",
                      "the control log has no leader, so volumes cannot be created, deleted or moved");
    return true;
}

static void report_degraded(struct health *health, const struct outage *outage, bool has_control,
                            const char *risk)
{
    char remedy[HEALTH_REMEDY_SIZE];

    if (outage->first == NULL)
        return;

    /* Only the control log can hand the work of a voter over to another node. */
    if (has_control)
        health_replacement_advise(gossip_peer_member(health->peer), outage->first, outage->nodes.text,
                                  remedy);
    else
        advise_on_lost_quorum(health, outage, remedy);

    health_report(health, HEALTH_STORAGE_OFFLINE, remedy, "%s %s %s offline, so %s %s %s",
                  replica_plural(outage->nodes.n, "storage node", "storage nodes"), outage->nodes.text,
                  replica_plural(outage->nodes.n, "is", "are"), risk,
                  replica_plural(outage->volumes.n, "volume", "volumes"), outage->volumes.text);
}

static void judge_volumes(struct health *health, bool has_control)
{
    struct outage stopped = {0}, at_risk = {0}, reduced = {0};
    const struct gossip_volume *volume;
    char remedy[HEALTH_REMEDY_SIZE];

    for (size_t cursor = 0; (volume = health_next_volume(health, &cursor)) != NULL;) {
        const size_t voters = volume->configuration.voters_n, majority = voters / 2 + 1;
        const size_t alive = node_alarm_alive_voters(health->node, &volume->configuration);

        if (alive == voters)
            continue;
        if (alive < majority)
            add_volume(health, volume, &stopped);
        else if (alive == majority)
            add_volume(health, volume, &at_risk);
        else
            add_volume(health, volume, &reduced);
    }

    if (stopped.first != NULL) {
        advise_on_lost_quorum(health, &stopped, remedy);
        health_report(health, HEALTH_NO_QUORUM, remedy,
                      "a majority of the storage nodes is offline for %s, so commits, reloads and calls in "
                      "shared mounts fail, and new changes stay on the machines that made them",
                      stopped.volumes.text);
    }
    report_degraded(health, &at_risk, has_control, "one more failure stops all commits and reloads of");
    report_degraded(health, &reduced, has_control, "there are fewer copies of");
}

/* The other storage nodes */

static void judge_storage_nodes(struct health *health)
{
    const struct gossip_member *member = gossip_peer_member(health->peer);
    struct gossip_member_record self, record;

    gossip_member_self(member, &self);
    for (size_t cursor = 0; gossip_member_next(member, &cursor, &record);) {
        if ((record.roles & GOSSIP_MEMBER_VOTE) == 0 || !gossip_member_is_alive(member, &record.store))
            continue;

        if (!gossip_member_is_candidate(&record))
            health_report(health, HEALTH_STORAGE_UNREACHABLE, "open its ports, and check its --advertise",
                          "storage node %s gets no volumes, because the other nodes cannot connect to it",
                          record.name);

        /* store.c says more about this node's own store. */
        if (replica_id_equal(&record.store, &self.store))
            continue;
        if (record.store_state == GOSSIP_STORE_FAILED)
            health_report(health, HEALTH_STORAGE_FAILED,
                          "free space on its disk, or repair the disk and restart the node; `remora status` "
                          "on that node gives the cause",
                          "the store of storage node %s has failed, so it acknowledges no commits",
                          record.name);
        else if (record.store_state == GOSSIP_STORE_FULL)
            health_report(health, HEALTH_STORAGE_FULL,
                          "on that node, `remora volume info --space` shows what holds its disk; free that, "
                          "or raise its --capacity",
                          "the store of storage node %s is full, so it refuses commits with new data",
                          record.name);
    }
}

void health_cluster_judge(struct health *health)
{
    judge_credential(health);
    if (!judge_membership(health))
        return;

    const bool has_control = judge_control(health);
    judge_volumes(health, has_control);
    judge_storage_nodes(health);
}
