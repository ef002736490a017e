/* volume.bucket: gives a volume a bucket, waits until the bucket has all commits, and reports its status.
 *
 *   [probe ─▶ set] ─▶ [flush] ─▶ ask for the status ─▶ answer
 *
 * During a flush the status is polled, and the shrinking backlog is reported as progress. */
#include "backends/bucket/counters.h"
#include "daemon/shell/node.h"
#include "gossip/bucket_access.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"

#include <stdlib.h>
#include <string.h>

#define POLL_MS  500
#define BRIEF_MS 2000 /* for a status that is only part of another answer */

static const struct gossip_bucket_request STATUS = {.kind = GOSSIP_BUCKET_STATUS};
static const struct gossip_bucket_request FLUSH = {.kind = GOSSIP_BUCKET_FLUSH};

struct reporting {
    struct api_bucket_choice choice;
    bool waits;
    uint64_t backlog_bytes, backlog_bytes_max;
};

static void ask_archiver(struct api_call *call, const struct gossip_bucket_request *request)
{
    api_request_need(call,
                     &(struct gossip_peer_request){
                         .kind = GOSSIP_PEER_BUCKET, .volume = call->volume_id, .bucket = request},
                     call->volume_name);
}

void api_volume_bucket_ask_status(struct api_call *call, const struct replica_id *volume, api_done_fn done,
                                  void *context)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_BUCKET, .volume = *volume, .bucket = &STATUS};
    const uint32_t timeout_ms = call->timeout_ms;
    call->timeout_ms = BRIEF_MS;
    api_request(call, &request, done, context);
    call->timeout_ms = timeout_ms;
}

bool api_volume_bucket_read_status(const uint8_t *result, size_t n, struct gossip_bucket_status *ret_status)
{
    struct replica_pack_reader reader;
    replica_pack_reader_init(&reader, result, n);
    return gossip_bucket_status_read(&reader, ret_status) == 0;
}

static void pack_text_or_nil(struct api_pack *out, const char *key, const char *text)
{
    if (api_pack_has(out, key, text[0] != '\0'))
        api_pack_cstr(out, key, text);
}

static void pack_counters(struct api_pack *out, const struct node_bucket_counters *counters)
{
    api_pack_map(out, "this_node");
    api_pack_uint(out, "requests", node_bucket_counters_requests(counters));
    api_pack_uint(out, "errors", node_bucket_counters_errors(counters));
    api_pack_uint(out, "bytes_sent", counters->bytes_sent);
    api_pack_uint(out, "bytes_received", counters->bytes_received);
    pack_text_or_nil(out, "error", counters->is_failing ? counters->last_error : "");
    api_pack_end(out);
}

void api_volume_bucket_pack_status(struct api_call *call, const struct gossip_volume *volume,
                                   const struct gossip_bucket_status *status, struct api_pack *out)
{
    api_volume_bucket_pack_keys(out, &volume->bucket);
    api_pack_bool(out, "fenced", volume->bucket.is_fenced || status->is_fenced);
    api_pack_store_name(out, "archiver", gossip_peer_member(api_peer(call)), &status->archiver);
    api_pack_uint(out, "objects", status->objects);
    api_pack_uint(out, "size", status->bytes);
    api_pack_uint(out, "backlog", status->backlog_bytes);
    api_pack_uint(out, "lag_commits", status->lag_commits);
    api_pack_uint(out, "lag_ms", status->lag_ms);
    api_pack_uint_or_nil(out, "recovery_point_ms", status->point_ms != 0, status->point_ms);
    api_pack_uint(out, "lost_files", status->lost_files);
    pack_text_or_nil(out, "error", status->error);
    pack_counters(out, node_orders_counters(api_node(call->api), &volume->id));
}

static void poll_status(struct api_call *call);

static void on_polled(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct reporting *reporting = call->state;
    struct gossip_bucket_status status;
    (void)context;
    if (code == 0 && api_volume_bucket_read_status(result, n, &status))
        reporting->backlog_bytes = status.backlog_bytes;
    if (reporting->backlog_bytes > reporting->backlog_bytes_max)
        reporting->backlog_bytes_max = reporting->backlog_bytes;
    api_call_progress_now(call, reporting->backlog_bytes_max - reporting->backlog_bytes,
                          reporting->backlog_bytes_max);
    api_call_later(call, POLL_MS, poll_status);
}

static void poll_status(struct api_call *call)
{
    api_volume_bucket_ask_status(call, &call->volume_id, on_polled, NULL);
}

/* The result of the probe is empty if the volume already has a bucket. */
static void set_bucket(struct api_call *call, const uint8_t *result, size_t n)
{
    const struct reporting *reporting = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(gossip_peer_control(api_peer(call)), call->volume_name);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_SET, .name = call->volume_name}};
    request.control.settings.bucket = api_volume_bucket_probed(&reporting->choice, result, n);
    if (volume == NULL || !replica_id_equal(&volume->id, &call->volume_id))
        api_call_fail(call, REPLICA_E_DELETED, "the volume \"%s\" was deleted or renamed meanwhile",
                      call->volume_name);
    else
        api_request_need(call, &request, call->volume_name);
}

/* The probe also fails if the same call, made elsewhere, has come first. */
static void attach_bucket(struct api_call *call)
{
    struct reporting *reporting = call->state;
    const struct gossip_volume *volume = api_call_volume(call);
    const bool has_bucket = volume != NULL && volume->bucket.address[0] != '\0';
    API_TASK (call) {
        if (api_volume_bucket_need_operator(call) != 0)
            return;
        if (!has_bucket) /* Otherwise the registry refuses the change, and says why. */
            API_AWAIT(call, api_volume_bucket_probe(call, &call->volume_id, &reporting->choice));
        if (call->code == 0 || has_bucket)
            API_AWAIT(call, set_bucket(call, call->answer, call->code == 0 ? call->answer_n : 0));
        else
            api_call_fail_answer(call, call->volume_name, call->code, call->answer, call->answer_n);
    }
}

/* An archiver of release 0.7 does not ask the other voters, and no voter tests the bucket of a fenced volume. */
static void pack_ready_voters(struct api_call *call)
{
    struct gossip_bucket_access access = {.ready_n = 0};
    struct gossip_bucket_status status;
    struct replica_pack_reader reader;

    replica_pack_reader_init(&reader, call->answer, call->answer_n);
    const bool is_known = gossip_bucket_status_read(&reader, &status) == 0 && !status.is_fenced &&
                          REPLICA_READ(&reader, gossip_bucket_access_code, &access) == 0;
    api_pack_uint_or_nil(&call->result, "ready_voters", is_known, access.ready_n);
}

void api_volume_bucket(struct api_call *call)
{
    struct reporting *reporting = api_call_state(call, sizeof *reporting, free);
    const struct gossip_volume *volume = api_call_volume(call);
    struct gossip_bucket_status status;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("wait", &reporting->waits),
                       API_BOOL("encrypt", &reporting->choice.encrypts)) != 0 ||
            api_volume_bucket_read_address(call, "url", false, reporting->choice.address) != 0)
            return;
        if (reporting->waits && api_need(call, volume->name, NODE_RIGHT_WRITE) != 0)
            return;
        if (reporting->choice.address[0] != '\0' &&
            strcmp(reporting->choice.address, volume->bucket.address) != 0)
            API_AWAIT(call, api_task_call(call, attach_bucket));
        if (volume != NULL && api_volume_bucket_need_encryption(call, &reporting->choice, volume) != 0)
            return;
        if (reporting->waits) {
            api_call_later(call, POLL_MS, poll_status);
            API_AWAIT(call, ask_archiver(call, &FLUSH));
        }
        API_AWAIT(call, ask_archiver(call, &STATUS));
        if (volume == NULL || !api_volume_bucket_read_status(call->answer, call->answer_n, &status)) {
            api_call_fail(call, volume == NULL ? REPLICA_E_DELETED : REPLICA_E_MALFORMED, NULL);
            return;
        }
        api_volume_bucket_pack_status(call, volume, &status, &call->result);
        pack_ready_voters(call);
        api_call_reply(call);
    }
}
