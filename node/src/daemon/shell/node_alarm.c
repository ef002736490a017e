/* What an operator is to know before callers complain: volumes or a control log without a majority, a clock
 * that is wrong, a credential that ends. Each is said when it begins, and when it is over. */
#include "daemon/shell/node_internal.h"
#include "gossip/scope.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define CLOCK_RIGHT_MS 1000
#define NAMES_TEXT     300
#define DAY_MS         (24ull * 3600 * 1000)

static void add_name(char *names, size_t size, const char *name)
{
    size_t n = strlen(names);
    if (n + strlen(name) + sizeof ", …" < size)
        snprintf(names + n, size - n, "%s%s", n > 0 ? ", " : "", name);
    else if (n > 0 && strcmp(names + n - strlen("…"), "…") != 0)
        strcpy(names + n, " …");
}

size_t node_alarm_alive_voters(const struct node *node, const struct gossip_configuration *configuration)
{
    size_t alive = 0;
    for (size_t i = 0; i < configuration->voters_n; i++)
        alive += gossip_member_is_alive(gossip_peer_member(node->peer), &configuration->voters[i]);
    return alive;
}

/* Returns how many volumes have lost their majority. ret_names: as many as fit into n bytes. */
static size_t name_stopped_volumes(const struct node *node, char *ret_names, size_t n)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    size_t found = 0;
    assert(node_loop_is_here(node->loop));
    ret_names[0] = '\0';
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        const struct gossip_configuration *configuration = &volume->configuration;
        size_t alive = node_alarm_alive_voters(node, configuration);
        if (volume->deleted || gossip_scope_is_masked(volume) || alive == configuration->voters_n ||
            2 * alive > configuration->voters_n)
            continue;
        found++;
        add_name(ret_names, n, volume->name);
    }
    return found;
}

bool node_alarm_log_is_stopped(const struct node *node)
{
    const struct gossip_configuration *members = gossip_control_members(gossip_peer_control(node->peer));
    return members->voters_n > 0 && 2 * node_alarm_alive_voters(node, members) <= members->voters_n;
}

static void look_at_log(struct node *node)
{
    struct node_alarms *alarms = &node->alarms;
    const bool stopped = node_alarm_log_is_stopped(node);
    if (stopped && !alarms->log_stopped)
        node_log(NODE_LOG_ERROR, "control_stopped",
                 "text=\"a majority of the members of the control log is offline: no volume can be created, "
                 "deleted or moved\"");
    else if (!stopped && alarms->log_stopped)
        node_log(NODE_LOG_INFO, "control_goes_on", "text=\"the control log has a majority again\"");
    alarms->log_stopped = stopped;
}

/* Said again when there are more or fewer of them. */
static void look_at_volumes(struct node *node)
{
    struct node_alarms *alarms = &node->alarms;
    char names[NAMES_TEXT];
    size_t stopped = name_stopped_volumes(node, names, sizeof names);
    if (stopped > 0 && stopped != alarms->stopped)
        node_log(NODE_LOG_ERROR, "volumes_stopped",
                 "count=%zu volumes=\"%s\" text=\"a majority of the storage nodes of these volumes is "
                 "offline: commits and consistent reads fail\"",
                 stopped, names);
    else if (stopped == 0 && alarms->stopped > 0)
        node_log(NODE_LOG_INFO, "volumes_go_on",
                 "text=\"all volumes have a majority of their storage nodes again\"");
    alarms->stopped = stopped;
}

static void look_at_clock(struct node *node)
{
    struct node_alarms *alarms = &node->alarms;
    int64_t ahead_ms, off_ms;
    struct gossip_clocks_report clocks;
    gossip_peer_compare_clocks(
        node->peer, (struct gossip_time){.now_ms = node_now_ms(), .wall_ms = node_wall_ms()}, &clocks);
    if (clocks.n == 0)
        return;
    ahead_ms = clocks.own_ahead_ms;
    off_ms = ahead_ms < 0 ? -ahead_ms : ahead_ms;
    if (!alarms->clock && off_ms >= GOSSIP_CLOCKS_WRONG_MS)
        node_log(NODE_LOG_WARNING, "clock",
                 "ahead_ms=%lld text=\"this node's clock differs from those of the storage nodes\"",
                 (long long)ahead_ms);
    else if (alarms->clock && off_ms <= CLOCK_RIGHT_MS)
        node_log(NODE_LOG_INFO, "clock",
                 "ahead_ms=%lld text=\"this node's clock agrees with those of the storage nodes again\"",
                 (long long)ahead_ms);
    alarms->clock = alarms->clock ? off_ms > CLOCK_RIGHT_MS : off_ms >= GOSSIP_CLOCKS_WRONG_MS;
}

/* Once a day, as long as there is time to make another. */
static void look_at_key(struct node *node, uint64_t now_ms)
{
    struct node_alarms *alarms = &node->alarms;
    uint64_t expires_ms = node_keyring_expires(node->keyring), wall_ms = node_wall_ms();
    if (expires_ms == 0 || expires_ms > wall_ms + NODE_KEY_SOON_MS || now_ms < alarms->key_at_ms)
        return;
    alarms->key_at_ms = now_ms + DAY_MS;
    node_log(NODE_LOG_WARNING, "key_expires",
             "hours=%llu file=\"%s\" text=\"the credential expires soon or has expired; replace it, and send "
             "SIGHUP\"",
             (unsigned long long)(expires_ms > wall_ms ? (expires_ms - wall_ms) / 3600000 : 0),
             node->config->key);
}

static void look_at_majorities(struct node *node)
{
    uint64_t changes = gossip_member_changes(gossip_peer_member(node->peer));
    struct gossip_control_status status;
    gossip_control_status(gossip_peer_control(node->peer), &status);
    changes += status.applied_index; /* A takeover changes the voters, but no member. */
    if (!node->cluster_known || changes == node->alarms.changes)
        return;
    node->alarms.changes = changes;
    look_at_log(node);
    look_at_volumes(node);
}

void node_alarm_look(struct node *node)
{
    if (!node->stopping) /* It counts itself as offline once it leaves, and its peers may be stopping too. */
        look_at_majorities(node);
    look_at_clock(node);
    look_at_key(node, node_now_ms());
}
