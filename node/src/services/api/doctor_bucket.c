#include "services/api/doctor_bucket.h"

#include "backends/bucket/counters.h"
#include "backends/bucket/keys.h"
#include "daemon/shell/node.h"
#include "services/api/volume_bucket.h"

#include <stdlib.h>
#include <string.h>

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

/* The check "voters" reports an archiver that does not answer. */
static void on_status(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct api_doctor_erasure *erasure = context;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &erasure->volume);
    struct gossip_bucket_status status;

    if (volume != NULL && volume->bucket.erasure == GOSSIP_ERASURE_RUNNING && code == 0 &&
        api_volume_bucket_read_status(result, n, &status))
        examine_erasure_status(call, erasure->report, volume, &status);
    api_task_resume(call, 0, NULL, 0);
}

void api_doctor_bucket_examine_erasure(struct api_call *call, struct api_doctor_erasure *erasure)
{
    const struct gossip_volume *volume = find_oldest_erasure(gossip_peer_control(api_peer(call)));

    if (volume == NULL)
        return;

    if (node_alarm_alive_voters(api_node(call->api), &volume->configuration) <
        volume->configuration.voters_n) {
        doctor_say(erasure->report, "buckets", DOCTOR_WARNING,
                   "start or replace its offline storage nodes, because the erasure ends only when none can "
                   "write any more",
                   "the erasure of the deleted volume %s from %s waits for a storage node", volume->name,
                   volume->bucket.address);
        return;
    }

    /* The first live voter begins the erasure, and knows whether an attempt has failed. */
    erasure->volume = volume->id;
    api_task_wait(call);
    api_volume_bucket_ask_status(call, &volume->id, on_status, erasure);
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

static bool has_bucket(const struct gossip_volume *volume)
{
    return !volume->deleted && volume->bucket.address[0] != '\0';
}

void api_doctor_bucket_examine_keys(struct api_call *call, struct doctor_report *report)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);

        if (has_bucket(volume) && !volume->bucket.is_fenced &&
            gossip_bucket_encryption_is_on(&volume->bucket.encryption) &&
            gossip_control_has_seat(control, &volume->id, &self.store))
            examine_key(call, report, volume);
    }
}

size_t api_doctor_bucket_count(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    size_t n = 0;

    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        n += has_bucket(gossip_control_volume_at(control, i));
    return n;
}
