#include "tools/cli/background/stranded.h"

#include "replica/plural.h"

#include <assert.h>
#include <string.h>

/* A suspected node is usually only slow. */
static bool is_node_online(const struct cli_value *node)
{
    const char *state = cli_value_text(node, "state");
    return strcmp(state, "alive") == 0 || strcmp(state, "suspect") == 0;
}

/* cluster.status has only the names of voters. A cache with the same name must not count. */
static bool is_voter_named(const struct cli_value *member, const char *name)
{
    return cli_value_count(member, "roles") > 0 && strcmp(cli_value_text(member, "name"), name) == 0;
}

static bool is_bare_majority(size_t online, size_t voters)
{
    return online == voters / 2 + 1;
}

static bool volume_depends_on(const struct cli_value *volume, const struct cli_value *self)
{
    bool is_voter = false;
    size_t online = 0;

    CLI_EACH (voter, volume, "voters") {
        is_voter |= is_voter_named(self, cli_value_text(voter, "name"));
        if (is_node_online(voter))
            online++;
    }
    return is_voter && is_bare_majority(online, cli_value_count(volume, "voters"));
}

static bool votes_on_control(const struct cli_value *cluster, const struct cli_value *member)
{
    CLI_EACH (name, cluster, "control")
        if (is_voter_named(member, cli_value_text(name, NULL)))
            return true;
    return false;
}

static struct background_stranded count_stranded(const struct cli_value *cluster,
                                                 const struct cli_value *members)
{
    struct background_stranded stranded = {0};
    const struct cli_value *self = NULL;
    size_t control_online = 0;

    CLI_EACH (member, members, "members") {
        if (cli_value_bool(member, "self"))
            self = member;
        else if (is_node_online(member))
            stranded.nodes++;
        if (is_node_online(member) && votes_on_control(cluster, member))
            control_online++;
    }
    if (self == NULL) /* The list is truncated. */
        return stranded;

    if (votes_on_control(cluster, self))
        stranded.loses_control = is_bare_majority(control_online, cli_value_count(cluster, "control"));
    CLI_EACH (volume, cluster, "volumes")
        if (volume_depends_on(volume, self))
            stranded.volumes++;
    return stranded;
}

struct background_stranded background_stranded_find(struct cli *cli)
{
    struct background_stranded stranded = {0};
    struct cli_value *cluster = NULL, *members = NULL;

    assert(cli->remora != NULL);

    if (cli_call_try(cli, "cluster.status", NULL, &cluster) == 0 && cli_value_has(cluster, "cluster") &&
        cli_call_try(cli, "cluster.members", NULL, &members) == 0)
        stranded = count_stranded(cluster, members);

    cli_value_destroy(&cluster);
    cli_value_destroy(&members);
    return stranded;
}

void background_stranded_warn(const struct background_stranded *stranded)
{
    const char *nodes = replica_plural(stranded->nodes, "node", "nodes");

    if (stranded->nodes == 0)
        return;

    if (stranded->volumes > 0)
        cli_warn("%zu %s no quorum until this storage node runs again, so %zu other %s cannot mount, commit "
                 "or reload %s",
                 stranded->volumes, replica_plural(stranded->volumes, "volume has", "volumes have"),
                 stranded->nodes, nodes, replica_plural(stranded->volumes, "it", "them"));
    else if (stranded->loses_control)
        cli_warn("the cluster has no quorum until this storage node runs again, so %zu other %s cannot "
                 "create volumes",
                 stranded->nodes, nodes);
}
