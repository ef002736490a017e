#include "services/api/doctor_bucket.h"

#include "backends/bucket/counters.h"
#include "backends/bucket/keys.h"
#include "daemon/shell/node.h"
#include "replica/plural.h"
#include "services/api/bucket_health.h"
#include "services/api/volume_bucket.h"

#include <stdlib.h>
#include <string.h>

/* A lag is reported if it exceeds the interval between recovery points by this much, as in the example alert. */
#define LAG_MS (5 * 60 * 1000)

static void conclude_buckets(struct api_call *call, struct api_doctor_buckets *buckets)
{
    if (buckets->volumes_n > 0 && buckets->report->n == buckets->findings_before)
        doctor_say(buckets->report, "buckets", DOCTOR_WELL, "", "%zu %s a bucket, and there are no errors",
                   buckets->volumes_n, replica_plural(buckets->volumes_n, "volume has", "volumes have"));
    api_task_resume(call, 0, NULL, 0);
}

static void examine_health(struct api_call *call, struct doctor_report *report,
                           const struct gossip_volume *volume, const uint8_t *answer, size_t n)
{
    struct api_bucket_health health;

    api_bucket_health_judge(call, volume, answer, n, &health);
    for (size_t i = 0; i < health.problems_n; i++)
        doctor_say(report, "buckets", DOCTOR_WRONG, health.problems[i].remedy, "%s", health.problems[i].text);
}

static void examine_status(struct api_call *call, struct doctor_report *report,
                           const struct gossip_volume *volume, const struct gossip_bucket_status *status)
{
    char archiver[GOSSIP_NAME_MAX + 1];
    gossip_member_name(gossip_peer_member(api_peer(call)), &status->archiver, archiver);
    if (status->lost_files > 0)
        doctor_say(
            report, "buckets", DOCTOR_WRONG,
            "`remora volume fsck NAME` lists the files; write them again, or purge them",
            "the bucket of volume %s is missing the data of %llu %s", volume->name,
            (unsigned long long)status->lost_files,
            replica_plural(status->lost_files, "file or earlier version", "files or earlier versions"));
    if (status->error[0] == '\0' &&
        status->lag_ms > LAG_MS + node_get_config(api_node(call->api))->bucket.archive_ms)
        doctor_say(report, "buckets", DOCTOR_WARNING,
                   "check the bandwidth between that storage node and the bucket; `remora volume bucket "
                   "NAME` shows the backlog",
                   "the bucket of volume %s, which storage node %s archives, lags by %llu minutes",
                   volume->name, archiver, (unsigned long long)(status->lag_ms / 60000));
}

static void examine_erasure_status(struct api_call *call, struct doctor_report *report,
                                   const struct gossip_volume *volume,
                                   const struct gossip_bucket_status *status)
{
    const struct node_bucket_counters *counters = node_orders_counters(api_node(call->api), &volume->id);
    char eraser[GOSSIP_NAME_MAX + 1];

    if (status->error[0] == '\0') {
        doctor_say(report, "buckets", DOCTOR_WELL, "", "the deleted volume %s is being erased from %s",
                   volume->name, volume->bucket.address);
        return;
    }

    /* Only the failed request names an object that cannot be deleted. */
    const bool adds_request = counters->is_failing && strcmp(counters->last_error, status->error) != 0;
    gossip_member_name(gossip_peer_member(api_peer(call)), &status->archiver, eraser);
    doctor_say(report, "buckets", DOCTOR_WARNING,
               "run `remora doctor` on that node, and fix the cause. If its endpoint has changed, or a "
               "failed recovery "
               "has claimed the prefix, delete the prefix yourself. The erasure is retried until 30 days "
               "after the deletion",
               "storage node %s cannot erase the deleted volume %s from %s: %s%s%s", eraser, volume->name,
               volume->bucket.address, status->error, adds_request ? "; " : "",
               adds_request ? counters->last_error : "");
}

/* The check "voters" reports an archiver that does not answer. */
static void on_status(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct api_doctor_bucket *asked = context;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &asked->volume);
    struct gossip_bucket_status status;
    if (volume != NULL && code == 0 && api_volume_bucket_read_status(result, n, &status)) {
        if (volume->bucket.erasure == GOSSIP_ERASURE_RUNNING) {
            examine_erasure_status(call, asked->all->report, volume, &status);
        } else {
            examine_health(call, asked->all->report, volume, result, n);
            examine_status(call, asked->all->report, volume, &status);
        }
    }
    if (--asked->all->waiting_n == 0)
        conclude_buckets(call, asked->all);
}

static void ask_status(struct api_call *call, struct api_doctor_buckets *buckets,
                       const struct gossip_volume *volume)
{
    if (buckets->waiting_n == API_DOCTOR_BUCKETS_MAX)
        return;

    struct api_doctor_bucket *asked = &buckets->asked[buckets->waiting_n++];
    *asked = (struct api_doctor_bucket){.all = buckets, .volume = volume->id};
    api_volume_bucket_ask_status(call, &volume->id, on_status, asked);
}

/* The file is read again, because a key that was removed from it is lost at the next restart. */
static void examine_key(struct api_call *call, struct doctor_report *report,
                        const struct gossip_volume *volume)
{
    const char *path = node_get_config(api_node(call->api))->bucket_key;
    char *message = NULL, id[2 * REPLICA_ID_SIZE + 1];
    struct node_key_file file;
    replica_id_format(&volume->bucket.encryption.key, id);
    if (path == NULL || node_key_file_read(path, &file, &message) != 0 ||
        node_bucket_keys_by_id(&file, &volume->bucket.encryption.key) == NULL)
        doctor_say(report, "buckets", DOCTOR_WRONG,
                   "give this node a --bucket-key file that contains that key",
                   "this storage node lacks the bucket key %s of volume %s%s%s", id, volume->name,
                   message != NULL ? ": " : "", message != NULL ? message : "");
    node_key_file_close(&file);
    free(message);
}

static void examine_volume(struct api_call *call, struct api_doctor_buckets *buckets,
                           const struct gossip_volume *volume)
{
    const struct node_bucket_counters *counters = node_orders_counters(api_node(call->api), &volume->id);
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    if (volume->bucket.is_fenced) {
        doctor_say(
            buckets->report, "buckets", DOCTOR_WARNING,
            "use the volume that owns the bucket now; copy what you still need from this one, and delete it",
            "volume %s is read-only, because another volume has taken over %s", volume->name,
            volume->bucket.address);
        return;
    }
    const bool is_voter =
        gossip_control_has_seat(gossip_peer_control(api_peer(call)), &volume->id, &self.store);
    if (gossip_bucket_encryption_is_on(&volume->bucket.encryption) && is_voter)
        examine_key(call, buckets->report, volume);
    /* A cache looks for credentials only if a voter could not give it a URL. */
    if (counters->is_failing && counters->last_cause == S3_E_NO_CREDENTIALS && !is_voter)
        doctor_say(buckets->report, "buckets", DOCTOR_WARNING,
                   "give this node an identity for the bucket (docs/guides/cloud-buckets.md)",
                   "this node's data of volume %s passes through other nodes, because the storage nodes "
                   "cannot sign URLs for it: %s",
                   volume->name, counters->last_error);
    else if (counters->is_failing)
        doctor_say(buckets->report, "buckets", DOCTOR_WARNING,
                   "fix the cause; until then, this node reads and writes through other nodes where it can",
                   "this node's last request to the bucket of volume %s failed: %s", volume->name,
                   counters->last_error);
    ask_status(call, buckets, volume);
}

/* The first live voter begins the erasure, and knows whether an attempt has failed. */
static void examine_erasure(struct api_call *call, struct api_doctor_buckets *buckets,
                            const struct gossip_volume *volume)
{
    if (node_alarm_alive_voters(api_node(call->api), &volume->configuration) ==
        volume->configuration.voters_n) {
        ask_status(call, buckets, volume);
        return;
    }
    doctor_say(buckets->report, "buckets", DOCTOR_WARNING,
               "start or replace its offline storage nodes, because the erasure ends only when none can "
               "write any more",
               "the erasure of the deleted volume %s from %s waits for a storage node", volume->name,
               volume->bucket.address);
}

/* An erasure that is stuck soon becomes the oldest, because the others end. */
static const struct gossip_volume *find_oldest_erasure(const struct gossip_control *control)
{
    const struct gossip_volume *oldest = NULL;

    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (volume->bucket.erasure == GOSSIP_ERASURE_RUNNING &&
            (oldest == NULL || volume->deleted_ms < oldest->deleted_ms))
            oldest = volume;
    }
    return oldest;
}

void api_doctor_bucket_examine(struct api_call *call, struct api_doctor_buckets *buckets)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_volume *erased = find_oldest_erasure(control);
    api_task_wait(call);
    buckets->findings_before = buckets->report->n;
    if (erased != NULL)
        examine_erasure(call, buckets, erased);
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (volume->deleted || volume->bucket.address[0] == '\0')
            continue;
        buckets->volumes_n++;
        examine_volume(call, buckets, volume);
    }
    if (buckets->waiting_n == 0)
        conclude_buckets(call, buckets);
}
