/* volume.purge_status: which nodes have carried out all purges of a volume, and whether its bucket is clean. */
#include "services/api/methods.h"

#include "gossip/survey.h"
#include "replica/hlc.h"
#include "replica/purge.h"

#include <stdlib.h>

#define STATUS_POLL_MS 10
#define STATUS_START_MS                                                                                      \
    30000 /* for this node to read the purges, which it cannot do while it takes an image */

struct purge_status {
    struct replica_purge_state expected;
    bool has_bucket;
    struct gossip_rpc_call survey;
    uint64_t until_ms;
};

enum node_state {
    STATE_CONFIRMED,
    STATE_UNUSED,
    STATE_ERASING,
    STATE_COPIES,
    STATE_OFFLINE,
    STATE_OUTDATED,
    STATE_N
};

static const char *const STATE_NAMES[STATE_N] = {"confirmed", "unused",  "erasing",
                                                 "copies",    "offline", "outdated"};

struct standing {
    enum node_state state;
    const char *reason;
};

static const struct standing BY_REACH[] = {
    [GOSSIP_RPC_SILENT] = {STATE_ERASING, "it has not answered"},
    [GOSSIP_RPC_OFFLINE] = {STATE_OFFLINE,
                            "it erases the data when it returns; if it is revoked or retired, wipe its disk"},
    [GOSSIP_RPC_OLDER] = {STATE_OUTDATED, "it runs an older version, and erases the data after an upgrade"},
};

static const struct standing BY_PROGRESS[] = {
    [GOSSIP_PURGE_NO_REPLICA] = {STATE_UNUSED, ""},
    [GOSSIP_PURGE_DONE] = {STATE_CONFIRMED, ""},
    [GOSSIP_PURGE_STARTING] = {STATE_ERASING, "it is catching up with the volume"},
    [GOSSIP_PURGE_ERASING] = {STATE_ERASING, "it is deleting versions and unreferenced data"},
    [GOSSIP_PURGE_AWAITING_COMMIT] = {STATE_ERASING, "it waits for a commit in progress that has the data"},
    [GOSSIP_PURGE_AWAITING_USE] =
        {STATE_ERASING, "the data is being fetched, or has uncommitted edits; commit or discard them"},
    [GOSSIP_PURGE_WIPING] = {STATE_ERASING, "it is rewriting its databases and data files"},
};

static bool is_up_to_date(const struct purge_status *status, const struct gossip_rpc_target *member)
{
    const struct gossip_survey_report *report = member->answer;
    return report != NULL && replica_id_equal(&report->digest, &status->expected.digest);
}

static struct standing judge_member(const struct purge_status *status, const struct gossip_rpc_target *member)
{
    const struct gossip_survey_report *report = member->answer;
    if (member->state != GOSSIP_RPC_ANSWERED)
        return BY_REACH[member->state];
    if (report->progress != GOSSIP_PURGE_NO_REPLICA && !is_up_to_date(status, member))
        return BY_PROGRESS[GOSSIP_PURGE_STARTING];
    if (report->progress == GOSSIP_PURGE_DONE && report->copies_n > 0)
        return (struct standing){STATE_COPIES, "another volume, a newer commit or an uncommitted change has "
                                               "the data or the path; purge that too"};
    if (report->progress == GOSSIP_PURGE_DONE && report->store.has_quarantine)
        return (struct standing){STATE_CONFIRMED, "except for its contents/quarantine, which has files of "
                                                  "other or unknown paths; inspect and delete them"};
    if (report->progress == GOSSIP_PURGE_WIPING && report->store.has_failed)
        return (struct standing){
            STATE_ERASING, "it could not rewrite its files, and will try again; see wipe_failed in its log"};
    return BY_PROGRESS[report->progress];
}

/* Returns whether the bucket is clean, or there is none. */
static bool pack_bucket_state(const struct purge_status *status, bool lacks_voter, struct api_pack *out)
{
    const char *reason = "";
    size_t voters = 0, clean = 0;
    bool is_clean;
    if (!api_pack_has(out, "bucket", status->has_bucket))
        return true;
    for (size_t i = 0; i < status->survey.n; i++) {
        const struct gossip_rpc_target *member = &status->survey.targets[i];
        const struct gossip_survey_report *report = member->answer;
        if (!member->has_seat || !is_up_to_date(status, member))
            continue;
        voters++;
        clean += report->is_bucket_clean;
        if (report->bucket_reason[0] != '\0')
            reason = report->bucket_reason;
    }
    if (lacks_voter)
        reason = "a voter is offline; nothing can be deleted until it returns or is replaced";
    is_clean = status->expected.records_n == 0 || (voters > 0 && clean == voters);
    api_pack_map(out, "bucket");
    api_pack_bool(out, "clean", is_clean);
    api_pack_cstr(out, "reason", is_clean ? "" : reason);
    api_pack_end(out);
    return is_clean;
}

static void reply_purge_status(struct api_call *call)
{
    const struct purge_status *status = call->state;
    size_t counts[STATE_N] = {0};
    bool is_bucket_clean, lacks_voter = false;
    api_pack_uint(&call->result, "time_ms", replica_hlc_to_ms(status->expected.hlc));
    api_pack_list(&call->result, "nodes");
    for (size_t i = 0; i < status->survey.n; i++) {
        const struct gossip_rpc_target *member = &status->survey.targets[i];
        const struct standing standing = judge_member(status, member);
        counts[standing.state]++;
        lacks_voter = lacks_voter || (member->has_seat && standing.state == STATE_OFFLINE);
        api_pack_map(&call->result, NULL);
        api_pack_store_name(&call->result, "node", gossip_peer_member(api_peer(call)), &member->store);
        api_pack_bool(&call->result, "voter", member->has_seat);
        api_pack_cstr(&call->result, "state", STATE_NAMES[standing.state]);
        api_pack_cstr(&call->result, "reason", standing.reason);
        api_pack_end(&call->result);
    }
    api_pack_end(&call->result);
    is_bucket_clean = pack_bucket_state(status, lacks_voter, &call->result);
    api_pack_bool(&call->result, "complete",
                  is_bucket_clean && counts[STATE_CONFIRMED] + counts[STATE_UNUSED] == status->survey.n);
    api_pack_bool(&call->result, "running", counts[STATE_ERASING] > 0 || (!is_bucket_clean && !lacks_voter));
    api_call_reply(call);
}

static void start_survey(struct api_call *call, const struct gossip_volume *volume)
{
    struct purge_status *status = call->state;
    struct replica_id id;
    api_random_id(&id);
    status->expected = *replica_purge_state(gossip_peer_volume(api_peer(call), &volume->id));
    status->has_bucket = volume->bucket.address[0] != '\0';
    if (status->expected.records_n > 0 &&
        gossip_survey_start(gossip_peer_rpc(api_peer(call)), &volume->id, &id, &status->survey) != 0)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
}

static void free_purge_status(void *state)
{
    gossip_rpc_close(&((struct purge_status *)state)->survey);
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
            api_call_fail(call, call->code,
                          "no majority of the volume's voters answered in time, so its purges are not known");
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
            while (gossip_rpc_is_running(&status->survey))
                API_AWAIT(call, api_task_sleep(call, STATUS_POLL_MS));
            reply_purge_status(call);
        }
    }
}
