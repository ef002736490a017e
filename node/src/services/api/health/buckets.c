/* The rules about buckets. One voter of each volume, its archiver, knows the state of the bucket. */
#include "backends/bucket/counters.h"
#include "gossip/bucket_access.h"
#include "gossip/bucket_status.h"
#include "gossip/peer_bucket_access.h"
#include "replica/plural.h"
#include "services/api/health/rules.h"

/* A lag is reported if it exceeds the interval between recovery points by this much. */
#define LAG_MS (5 * 60 * 1000)
/* An idle node makes no further request, whose success would end the warning. */
#define FAILURE_RECENT_MS (10 * 60 * 1000)

static void judge_status(struct health *health, const struct gossip_volume *volume,
                         const struct gossip_bucket_status *status)
{
    char archiver[GOSSIP_NAME_MAX + 1];

    gossip_member_name(gossip_peer_member(health->peer), &status->archiver, archiver);

    if (status->lost_files > 0)
        health_report(
            health, HEALTH_BUCKET_LOST_DATA,
            "`remora volume fsck NAME` lists the files; write them again, or purge them",
            "the bucket of volume %s is missing the data of %llu %s", volume->name,
            (unsigned long long)status->lost_files,
            replica_plural(status->lost_files, "file or earlier version", "files or earlier versions"));

    if (status->error[0] != '\0')
        health_report(health, HEALTH_BUCKET_FAILS,
                      "fix the cause on that node; until then, new commits are only on the storage nodes",
                      "storage node %s cannot archive volume %s to %s: %s", archiver, volume->name,
                      volume->bucket.address, status->error);
    else if (status->lag_ms > LAG_MS + node_get_config(health->node)->bucket.archive_ms)
        health_report(health, HEALTH_BUCKET_LAGS,
                      "check the bandwidth between that storage node and the bucket; `remora volume bucket "
                      "NAME` shows the backlog",
                      "the bucket of volume %s, which storage node %s archives, lags by %llu minutes",
                      volume->name, archiver, (unsigned long long)(status->lag_ms / 60000));
}

static void report_unreachable(struct health *health, const struct gossip_volume *volume,
                               const struct replica_id *voter, const char *reason)
{
    char name[GOSSIP_NAME_MAX + 1];

    gossip_member_name(gossip_peer_member(health->peer), voter, name);
    health_report(health, HEALTH_BUCKET_UNREACHABLE,
                  "restart that node with the bucket's credentials, endpoint and any --bucket-key, as the "
                  "other storage nodes have them (`remora up --restart`)",
                  "storage node %s cannot reach the bucket %s of volume %s: %s", name, volume->bucket.address,
                  volume->name, reason);
}

static void judge_own_requests(struct health *health, const struct gossip_volume *volume)
{
    const struct node_bucket_counters *counters = node_orders_counters(health->node, &volume->id);

    if (!counters->is_failing || node_wall_ms() >= counters->last_error_ms + FAILURE_RECENT_MS)
        return;

    /* A cache looks for credentials only if a voter could not give it a URL. */
    if (counters->last_cause == S3_E_NO_CREDENTIALS && !node_votes(health->node))
        health_report(health, HEALTH_BUCKET_REQUEST_FAILED,
                      "give this node an identity for the bucket (docs/guides/cloud-buckets.md)",
                      "this node's data of volume %s passes through other nodes, because the storage nodes "
                      "cannot sign URLs for it: %s",
                      volume->name, counters->last_error);
    else
        health_report(
            health, HEALTH_BUCKET_REQUEST_FAILED,
            "fix the cause; until then, this node reads and writes through other nodes where it can",
            "this node's last request to the bucket of volume %s failed: %s", volume->name,
            counters->last_error);
}

void health_buckets_judge(struct health *health)
{
    const struct gossip_volume *volume;
    struct gossip_bucket_status status;
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(health->peer), &self);
    for (size_t cursor = 0; (volume = health_next_volume(health, &cursor)) != NULL;) {
        if (volume->bucket.address[0] == '\0')
            continue;

        /* Its errors follow from the takeover, and no credential would help. */
        if (volume->bucket.is_fenced) {
            health_report(health, HEALTH_BUCKET_FENCED,
                          "use the volume that owns the bucket now; copy what you still need from this one, "
                          "and delete it",
                          "volume %s is read-only, because another volume has taken over %s", volume->name,
                          volume->bucket.address);
            continue;
        }

        const char *error = gossip_peer_bucket_access_error(health->peer, &volume->id);
        const bool is_archiver = gossip_peer_bucket_status(health->peer, &volume->id, &status);
        if (is_archiver)
            judge_status(health, volume, &status);

        /* An archiver's status has that error already. */
        if (error[0] != '\0' && !is_archiver)
            report_unreachable(health, volume, &self.store, error);
        else
            judge_own_requests(health, volume);
    }
}

void health_buckets_judge_answer(struct health *health, const struct gossip_volume *volume,
                                 const uint8_t *answer, size_t n)
{
    const struct gossip_member *member = gossip_peer_member(health->peer);
    struct gossip_bucket_access access = {.ready_n = 0};
    struct gossip_bucket_status status;
    struct gossip_member_record self;
    struct replica_pack_reader reader;

    replica_pack_reader_init(&reader, answer, n);
    if (gossip_bucket_status_read(&reader, &status) != 0)
        return;

    /* health_buckets_judge covers what the answer says about this node. */
    gossip_member_self(member, &self);
    if (!replica_id_equal(&status.archiver, &self.store))
        judge_status(health, volume, &status);

    /* An archiver of release 0.7 does not ask the other voters. */
    if (status.is_fenced || REPLICA_READ(&reader, gossip_bucket_access_code, &access) != 0)
        return;

    for (size_t i = 0; i < access.failures_n; i++)
        if (!replica_id_equal(&access.failures[i].store, &self.store))
            report_unreachable(health, volume, &access.failures[i].store, access.failures[i].reason);
}
