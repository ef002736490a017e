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
    struct replica_id volume;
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
static bool pack_bucket_state(const struct purge_status *status, bool lacks_voter, struct replica_buffer *out)
{
    const char *reason = "";
    size_t voters = 0, clean = 0;
    bool is_clean;
    api_pack_key(out, "bucket");
    if (!status->has_bucket) {
        replica_pack_nil(out);
        return true;
    }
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
    replica_pack_map(out, 2);
    api_pack_bool(out, "clean", is_clean);
    api_pack_cstr(out, "reason", is_clean ? "" : reason);
    return is_clean;
}

static void reply_purge_status(struct api_call *call)
{
    const struct purge_status *status = call->state;
    size_t counts[STATE_N] = {0};
    bool is_bucket_clean, lacks_voter = false;
    struct replica_buffer reply;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 5);
    api_pack_uint(&reply, "time_ms", replica_hlc_to_ms(status->expected.hlc));
    api_pack_key(&reply, "nodes");
    replica_pack_array(&reply, status->survey.n);
    for (size_t i = 0; i < status->survey.n; i++) {
        const struct gossip_rpc_target *member = &status->survey.targets[i];
        const struct standing standing = judge_member(status, member);
        counts[standing.state]++;
        lacks_voter = lacks_voter || (member->has_seat && standing.state == STATE_OFFLINE);
        replica_pack_map(&reply, 4);
        api_pack_key(&reply, "node");
        api_pack_store_name(&reply, gossip_peer_member(api_peer(call)), &member->store);
        api_pack_bool(&reply, "voter", member->has_seat);
        api_pack_cstr(&reply, "state", STATE_NAMES[standing.state]);
        api_pack_cstr(&reply, "reason", standing.reason);
    }
    is_bucket_clean = pack_bucket_state(status, lacks_voter, &reply);
    api_pack_bool(&reply, "complete",
                  is_bucket_clean && counts[STATE_CONFIRMED] + counts[STATE_UNUSED] == status->survey.n);
    api_pack_bool(&reply, "running", counts[STATE_ERASING] > 0 || (!is_bucket_clean && !lacks_voter));
    api_call_reply(call, &reply);
}

static void await_reports(struct api_call *call)
{
    const struct purge_status *status = call->state;
    if (gossip_rpc_is_running(&status->survey))
        api_call_later(call, STATUS_POLL_MS, await_reports);
    else
        reply_purge_status(call);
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
    else
        await_reports(call);
}

static void await_own_start(struct api_call *call)
{
    const struct purge_status *status = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &status->volume);
    const enum gossip_purge_progress progress = gossip_purge_progress(api_peer(call), &status->volume);
    if (volume == NULL || progress == GOSSIP_PURGE_NO_REPLICA)
        api_call_fail(call, REPLICA_E_DELETED, NULL);
    else if (progress != GOSSIP_PURGE_STARTING)
        start_survey(call, volume);
    else if (node_now_ms() < status->until_ms)
        api_call_later(call, STATUS_POLL_MS, await_own_start);
    else
        api_call_fail(call, REPLICA_E_UNAVAILABLE, "this node is still catching up with volume %s; try again",
                      volume->name);
}

static void free_purge_status(void *state)
{
    gossip_rpc_close(&((struct purge_status *)state)->survey);
    free(state);
}

static void begin_purge_status(struct api_call *call, int code)
{
    const struct replica_id volume = *api_volume_refresh_of(call);
    struct purge_status *status;
    if (code == REPLICA_E_UNAVAILABLE) {
        api_call_fail(call, code,
                      "no majority of the volume's voters answered in time, so its purges are not known");
    } else if (code != 0) {
        api_volume_refresh_fail(call, code);
    } else if ((status = api_call_new_state(call, sizeof *status, free_purge_status)) != NULL) {
        status->volume = volume;
        status->until_ms = node_now_ms() + STATUS_START_MS;
        await_own_start(call);
    }
}

void api_volume_purge_status(struct api_call *call)
{
    const struct gossip_volume *volume;
    if (api_params_get_volume(call, "name", &volume) == 0)
        api_volume_refresh(call, volume, GOSSIP_RELOAD_QUORUM, begin_purge_status);
}
