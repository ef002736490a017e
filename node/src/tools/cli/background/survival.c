#include "tools/cli/background/survival.h"

#include "replica/plural.h"

/* The node that leads the control log applies its own setting, which this one does not know. */
#define REPLACED_LATER "is replaced after --replace-after (ten minutes by default)"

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
    else if (summary->lacks_quorum ||
             !has_enough_nodes) /* Only a quorum can hand its work over to a new node. */
        background_summary_add(topic, "0 node failures: volume %s needs more storage nodes online",
                               summary->weakest);
    else if (summary->has_degraded_volume)
        background_summary_add(topic, "0 node failures for now: an offline storage node " REPLACED_LATER);
    else
        background_summary_add(topic,
                               "0 node failures for now: the control log's offline member " REPLACED_LATER);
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
