#include "tools/cli/background/survival.h"

#include "replica/plural.h"

#include <string.h>

/* The node that leads the control log applies its own setting, which this one does not know. */
#define REPLACED_LATER "is replaced after --replace-after (ten minutes by default)"

struct voter_list {
    char text[BACKGROUND_SUMMARY_TEXT / 2];
    size_t n;
    bool is_cut;
};

static bool is_voter_of(const struct cli_value *volume, const struct cli_value *member)
{
    CLI_EACH (voter, volume, "voters")
        if (strcmp(cli_value_label(voter, "store"), cli_value_label(member, "store")) == 0)
            return true;
    return false;
}

/* Clones share a name, and the reader pastes the word into a shell. A store's id is always safe. */
static const char *choose_word(const struct background_summary *summary, const struct cli_value *member)
{
    static const char PLAIN[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    const char *name = cli_value_text(member, "name");

    if (name[0] == '\0' || name[0] == '-' || name[strspn(name, PLAIN)] != '\0')
        return cli_value_label(member, "store");

    CLI_EACH (other, summary->members, "members")
        if (other != member && strcmp(cli_value_text(other, "name"), name) == 0)
            return cli_value_label(member, "store");
    return name;
}

/* Adds the storage nodes that are online, and either are voters of the degraded volume or are not. */
static void add_voters(const struct background_summary *summary, bool are_voters, struct voter_list *list)
{
    CLI_EACH (member, summary->members, "members") {
        if (list->n == cli_value_count(summary->degraded, "voters"))
            return;
        if (!background_summary_is_storage_online(member) ||
            is_voter_of(summary->degraded, member) != are_voters)
            continue;

        const size_t used = strlen(list->text), room = sizeof list->text - used;
        const char *comma = list->n++ > 0 ? "," : "";
        list->is_cut |=
            snprintf(list->text + used, room, "%s%s", comma, choose_word(summary, member)) >= (int)room;
    }
}

static void describe_replacement(const struct background_summary *summary, struct background_topic *topic)
{
    const char *volume = cli_value_label(summary->degraded, "name");
    struct voter_list list = {.n = 0};

    if (summary->degraded == NULL) {
        background_summary_add(topic,
                               "0 node failures for now: the control log's offline member " REPLACED_LATER);
        return;
    }
    background_summary_add(topic, "0 node failures for now: an offline storage node " REPLACED_LATER);

    add_voters(summary, true, &list);
    add_voters(summary, false, &list);
    if (!list.is_cut && list.n == cli_value_count(summary->degraded, "voters"))
        background_summary_add(topic, "to replace it in %s now, run `remora volume voters %s --set %s`",
                               volume, volume, list.text);
}

static void describe_shortfall(const struct background_summary *summary, struct background_topic *topic)
{
    const bool has_enough_nodes = summary->storage_nodes >= BACKGROUND_SUMMARY_REDUNDANT;

    if (summary->single != NULL)
        background_summary_add(topic, "0 node failures: volume %s is set to fewer than three copies",
                               summary->single);
    else if (summary->unreached != NULL)
        background_summary_add(
            topic, "0 node failures: too few storage nodes are known to reach the bucket of volume %s",
            summary->unreached);
    else if (!summary->has_offline_voter && has_enough_nodes)
        background_summary_add(
            topic, "0 node failures for now: the cluster is copying data to its %zu storage nodes",
            summary->storage_nodes);
    else if (!summary->has_offline_voter)
        background_summary_add(
            topic,
            "0 node failures: volume %s needs three storage nodes; `remora invite --storage` adds them",
            summary->weakest);
    else if (summary->lacks_quorum) /* Only a quorum can hand its work over to a new node. */
        background_summary_add(topic, "0 node failures: volume %s needs more storage nodes online",
                               summary->weakest);
    else if (has_enough_nodes)
        describe_replacement(summary, topic);
    else
        background_summary_add(
            topic,
            "0 node failures: volume %s needs more storage nodes online; start the offline "
            "one, or replace it with `remora invite --storage`",
            summary->weakest);
}

void background_survival_describe(const struct background_summary *summary, struct background_topic *topic)
{
    const size_t in_buckets = summary->recoverable_volumes;

    if (summary->weakest == NULL)
        background_summary_add(topic, "no volume stores data yet");
    else if (summary->failures > 0)
        background_summary_add(topic, "%zu node %s", summary->failures,
                               replica_plural(summary->failures, "failure", "failures"));
    else
        describe_shortfall(summary, topic);

    if (in_buckets > 0)
        background_summary_add(topic, "%zu %s can be recovered from a bucket even if all nodes are lost",
                               in_buckets, replica_plural(in_buckets, "volume", "volumes"));
}
