#include "services/api/doctor_origin.h"

#include "backends/bucket/counters.h"
#include "daemon/shell/node.h"
#include "gossip/origin.h"
#include "gossip/origin_name.h"
#include "gossip/origin_pause.h"
#include "replica/plural.h"
#include "services/api/origin_top.h"

#include <assert.h>
#include <stdio.h>

/* Mounts repeat their reads, so an older failure holds up none of them. */
#define RECENT_MS 60000
#define WIDE_MAX  16 /* findings of each severity. The next check names further volumes once these are gone. */

/* A cache is meant to work without credentials. */
static bool is_relayed(struct api_call *call, const struct gossip_volume *volume)
{
    const struct node_bucket_counters *counters = node_orders_counters(api_node(call->api), &volume->id);
    const bool is_denied =
        counters->last_cause == S3_E_NO_PERMISSION || counters->last_cause == S3_E_NO_CREDENTIALS;

    return counters->is_failing && is_denied && !node_votes(api_node(call->api));
}

void api_doctor_origin_note_relays(struct api_call *call, struct doctor_report *report)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_volume *example = NULL;
    size_t n = 0;

    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (gossip_origin_is(volume) && !volume->deleted && is_relayed(call, volume)) {
            example = volume;
            n++;
        }
    }
    if (example == NULL)
        return;

    doctor_say(report, "origins", DOCTOR_WELL,
               "this is supported, but adds latency, and the storage nodes' links and disks carry the data; "
               "to read directly, give this node credentials for the origin",
               "this node reads %zu %s through the storage nodes, because it has no access to the origin. "
               "Volume %s: %s",
               n, replica_plural(n, "volume", "volumes"), example->name,
               node_orders_counters(api_node(call->api), &example->id)->last_error);
}

void api_doctor_origin_examine(struct api_call *call, const struct gossip_volume *volume,
                               struct doctor_report *report)
{
    const struct node_bucket_counters *counters = node_orders_counters(api_node(call->api), &volume->id);
    const uint64_t pause_ms = gossip_origin_pause_left_ms(api_peer(call), &volume->id, node_now_ms());

    assert(gossip_origin_is(volume));

    if (pause_ms > 0) {
        doctor_say(report, "origins", DOCTOR_WARNING,
                   "reads continue by themselves; for a larger quota, give the storage nodes a token",
                   "%s has reached its rate limit, so reads of volume %s wait for %llu s", volume->origin.url,
                   volume->name, (unsigned long long)(pause_ms + 999) / 1000);
        return;
    }

    if (is_relayed(call, volume))
        return;

    if (counters->is_failing && node_wall_ms() < counters->last_error_ms + RECENT_MS)
        doctor_say(
            report, "origins", DOCTOR_WARNING,
            "fix the cause; until then, this node reads through other nodes where it can, and its mounts "
            "wait unless the refusal is final",
            "this node's last request to the origin of volume %s failed: %s", volume->name,
            counters->last_error);
}

/* When 0.7 read an object, it created the volume of the object's directory. Nothing tells that volume from one
 * that was mounted, so only a whole bucket is worth a warning. */
void api_doctor_origin_note_wide(struct api_call *call, struct doctor_report *report)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    size_t buckets_n = 0, directories_n = 0;
    char advice[512];

    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);

        if (volume->deleted || !gossip_origin_name_is_implicit(volume) || volume->origin.is_anonymous ||
            (volume->features & GOSSIP_ORIGIN_NAME_EXACT) != 0)
            continue;

        const bool is_bucket = api_origin_top_is_bucket(volume->origin.url);
        size_t *n = is_bucket ? &buckets_n : &directories_n;
        if (++*n > WIDE_MAX)
            continue;

        snprintf(
            advice, sizeof advice,
            "run `remora volume delete %s` while nothing mounts it; the next use of a URL then shares only "
            "what it names",
            volume->name);
        doctor_say(
            report, "origins", is_bucket ? DOCTOR_WARNING : DOCTOR_WELL, advice,
            "volume %s lets the cluster read all of %s, but an earlier release may have created it for a "
            "single object or a listing",
            volume->name, volume->origin.url);
    }
}
