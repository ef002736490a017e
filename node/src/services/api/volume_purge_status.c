/* volume.purge_status: which nodes have carried out all purges of a volume, and whether its bucket is
 * clean. */
#include "services/api/methods.h"

#include "gossip/purge.h"
#include "replica/hlc.h"
#include "replica/purge.h"

#include <stdlib.h>

#define STATUS_POLL_MS 10
#define STATUS_START_MS                                                                                      \
    30000 /* for this node to read the purges, which it cannot do while it takes an image */

struct purge_status {
    struct replica_purge_state expected;
    bool has_bucket;
    struct gossip_survey *survey;
    uint64_t until_ms;
};

static const char *const STATE_NAMES[GOSSIP_SURVEY_STATES_N] = {[GOSSIP_SURVEY_CONFIRMED] = "confirmed",
                                                                [GOSSIP_SURVEY_UNUSED] = "unused",
                                                                [GOSSIP_SURVEY_ERASING] = "erasing",
                                                                [GOSSIP_SURVEY_COPIES] = "copies",
                                                                [GOSSIP_SURVEY_OFFLINE] = "offline"};

static const char *const REASONS_BY_PROGRESS[] = {
    [GOSSIP_PURGE_NO_REPLICA] = "",
    [GOSSIP_PURGE_DONE] = "",
    [GOSSIP_PURGE_STARTING] = "it is catching up with the volume",
    [GOSSIP_PURGE_ERASING] = "it is deleting versions and unreferenced data",
    [GOSSIP_PURGE_AWAITING_COMMIT] = "it waits for a commit in progress that has the data",
    [GOSSIP_PURGE_AWAITING_USE] =
        "the data is being fetched, or has uncommitted edits; commit or discard them",
    [GOSSIP_PURGE_COLLECTING] = "it is deleting versions and unreferenced data",
    [GOSSIP_PURGE_WIPING] = "it is rewriting its databases and data files",
};

/* The voters forget such a node soon, so the command waits for it. */
static bool is_expiring(const struct gossip_survey_node *node)
{
    return node->state == GOSSIP_SURVEY_OFFLINE && node->reader.is_ephemeral && !node->has_seat;
}

static const char *explain_offline(const struct gossip_survey_node *node)
{
    if (replica_id_is_zero(&node->reader.store))
        return "nodes may have read the volume while the storage nodes kept no records (an older version, or "
               "a recovery); when all nodes have been online since or are wiped, run `remora cluster "
               "forget " GOSSIP_READERS_GAP "`";
    if (node->has_seat && node->reader.is_forgotten)
        return "it is forgotten, but still stores the volume; replace it with `remora volume voters NAME "
               "--set`";
    if (is_expiring(node))
        return "its disk is ephemeral, so it is forgotten a minute after it went offline";
    return node->has_seat ? "it erases the data when it returns; if its disk is gone, replace this storage "
                            "node and run `remora cluster forget NODE`"
                          : "it erases the data when it returns; if its disk is gone or wiped, run `remora "
                            "cluster forget NODE`, which forgets all offline nodes of that name";
}

static const char *explain_state(const struct gossip_survey_node *node)
{
    const struct gossip_survey_report *report = node->report;
    if (node->state == GOSSIP_SURVEY_OFFLINE)
        return explain_offline(node);
    if (report == NULL)
        return "it has not answered";
    if (node->state == GOSSIP_SURVEY_COPIES)
        return "another volume, a newer commit or an uncommitted change has the data or the path; purge that "
               "too";
    if (node->state == GOSSIP_SURVEY_CONFIRMED && report->store.has_quarantine)
        return "except for its contents/quarantine, which has files of other or unknown paths; inspect and "
               "delete them";
    if (report->progress == GOSSIP_PURGE_WIPING && report->store.has_failed)
        return "it could not rewrite its files, and will try again; see wipe_failed in its log";
    return REASONS_BY_PROGRESS[report->progress];
}

/* Returns whether the bucket is clean, or there is none. */
static bool pack_bucket_state(const struct purge_status *status, const struct gossip_survey_result *result,
                              bool lacks_voter, struct api_pack *out)
{
    const char *reason = "";
    size_t voters = 0, clean = 0;
    bool is_clean;
    if (!api_pack_has(out, "bucket", status->has_bucket))
        return true;
    for (size_t i = 0; i < result->n; i++) {
        const struct gossip_survey_report *report = result->nodes[i].report;
        if (!result->nodes[i].has_seat || report == NULL ||
            !replica_id_equal(&report->digest, &status->expected.digest))
            continue;
        voters++;
        clean += report->is_bucket_clean;
        if (report->bucket_reason[0] != '\0')
            reason = report->bucket_reason;
    }
    if (lacks_voter)
        reason = "a storage node is offline; nothing can be deleted until it returns or is replaced";
    is_clean = status->expected.records_n == 0 || (voters > 0 && clean == voters);
    api_pack_map(out, "bucket");
    api_pack_bool(out, "clean", is_clean);
    api_pack_cstr(out, "reason", is_clean ? "" : reason);
    api_pack_end(out);
    return is_clean;
}

static void pack_node(struct api_pack *out, const struct gossip_survey_node *node)
{
    api_pack_map(out, NULL);
    api_pack_cstr(out, "node", node->reader.name);
    api_pack_bool(out, "voter", node->has_seat);
    api_pack_cstr(out, "state", STATE_NAMES[node->state]);
    api_pack_cstr(out, "reason", explain_state(node));
    api_pack_end(out);
}

static void reply_purge_status(struct api_call *call, const struct gossip_survey_result *result)
{
    const struct purge_status *status = call->state;
    bool is_bucket_clean, lacks_voter = false, is_running = result->counts[GOSSIP_SURVEY_ERASING] > 0;
    api_pack_uint(&call->result, "time_ms", replica_hlc_to_ms(status->expected.hlc));
    api_pack_list(&call->result, "nodes");
    for (size_t i = 0; i < result->n; i++) {
        const struct gossip_survey_node *node = &result->nodes[i];
        lacks_voter = lacks_voter || (node->has_seat && node->state == GOSSIP_SURVEY_OFFLINE);
        is_running = is_running || is_expiring(node);
        if (call->result.bytes.size < API_REPLY_MAX)
            pack_node(&call->result, node);
    }
    api_pack_end(&call->result);
    is_bucket_clean = pack_bucket_state(status, result, lacks_voter, &call->result);
    api_pack_bool(&call->result, "complete", is_bucket_clean && result->is_confirmed);
    api_pack_bool(&call->result, "running", is_running || (!is_bucket_clean && !lacks_voter));
    api_call_reply(call);
}

/* Answers the call once the survey has ended. */
static void poll_survey(struct api_call *call)
{
    const struct purge_status *status = call->state;
    const struct gossip_survey_result *result = &(struct gossip_survey_result){.is_confirmed = true};
    const int rv = status->survey == NULL ? 0 : gossip_survey_poll(status->survey, &result);
    if (rv == REPLICA_E_AGAIN)
        api_task_sleep(call, STATUS_POLL_MS);
    else if (rv != 0)
        api_call_fail(call, rv, NULL);
    else
        reply_purge_status(call, result);
}

static void start_survey(struct api_call *call, const struct gossip_volume *volume)
{
    struct purge_status *status = call->state;
    struct replica_id id;
    api_random_id(&id);
    status->expected = *replica_purge_state(gossip_peer_volume(api_peer(call), &volume->id));
    status->has_bucket = volume->bucket.address[0] != '\0';
    if (status->expected.records_n > 0 &&
        gossip_survey_new(gossip_peer_rpc(api_peer(call)), &volume->id, &status->expected.digest, &id,
                          &status->survey) != 0)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
}

static void free_purge_status(void *state)
{
    gossip_survey_destroy(&((struct purge_status *)state)->survey);
    free(state);
}

void api_volume_purge_status(struct api_call *call)
{
    struct purge_status *status = api_call_state(call, sizeof *status, free_purge_status);
    const struct gossip_volume *volume = api_call_volume(call);
    const enum gossip_purge_progress progress = gossip_purge_progress(api_peer(call), &call->volume_id);
    API_TASK (call) {
        API_AWAIT(call, api_volume_refresh(call, GOSSIP_RELOAD_QUORUM));
        if (call->code == REPLICA_E_UNAVAILABLE)
            api_call_fail(
                call, call->code,
                "no majority of the volume's storage nodes answered in time, so its purges are not known");
        else if (call->code != 0)
            api_volume_refresh_fail(call);
        if (call->code != 0)
            return;
        status->until_ms = node_now_ms() + STATUS_START_MS;
        while (volume != NULL && progress == GOSSIP_PURGE_STARTING && node_now_ms() < status->until_ms)
            API_AWAIT(call, api_task_sleep(call, STATUS_POLL_MS));
        if (volume == NULL || progress == GOSSIP_PURGE_NO_REPLICA) {
            api_call_fail(call, REPLICA_E_DELETED, NULL);
        } else if (progress == GOSSIP_PURGE_STARTING) {
            api_call_fail(call, REPLICA_E_UNAVAILABLE,
                          "this node is still catching up with volume %s; try again", volume->name);
        } else {
            API_AWAIT(call, start_survey(call, volume));
            for (;;)
                API_AWAIT(call, poll_survey(call));
        }
    }
}
