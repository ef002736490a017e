/* volume.bucket: gives a volume a bucket, waits until the bucket has all commits, and reports its status.
 *
 *   [probe ─▶ set] ─▶ [flush] ─▶ ask for the status ─▶ answer
 *
 * During a flush the status is polled, and the shrinking backlog is reported as progress. */
#include "backends/bucket/counters.h"
#include "daemon/shell/node.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"

#include <stdlib.h>
#include <string.h>

#define POLL_MS  500
#define BRIEF_MS 2000 /* for a status that is only part of another answer */

static const struct gossip_bucket_request STATUS = {.kind = GOSSIP_BUCKET_STATUS};
static const struct gossip_bucket_request FLUSH = {.kind = GOSSIP_BUCKET_FLUSH};

struct reporting {
    struct replica_id volume;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    struct api_bucket_choice choice;
    bool waits;
    uint64_t backlog_bytes, backlog_bytes_max;
};

static void request_from_archiver(struct api_call *call, const struct replica_id *volume,
                                  const struct gossip_bucket_request *request, api_done_fn done)
{
    api_request(
        call, &(struct gossip_peer_request){.kind = GOSSIP_PEER_BUCKET, .volume = *volume, .bucket = request},
        done, NULL);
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

static void pack_text_or_nil(struct replica_buffer *out, const char *key, const char *text)
{
    api_pack_key(out, key);
    if (text[0] == '\0')
        replica_pack_nil(out);
    else
        replica_pack_cstr(out, text);
}

static void pack_counters(struct replica_buffer *out, const struct node_bucket_counters *counters)
{
    api_pack_key(out, "this_node");
    replica_pack_map(out, 5);
    api_pack_uint(out, "requests", node_bucket_counters_requests(counters));
    api_pack_uint(out, "errors", node_bucket_counters_errors(counters));
    api_pack_uint(out, "bytes_sent", counters->bytes_sent);
    api_pack_uint(out, "bytes_received", counters->bytes_received);
    pack_text_or_nil(out, "error", counters->is_failing ? counters->last_error : "");
}

void api_volume_bucket_pack_status(struct api_call *call, const struct gossip_volume *volume,
                                   const uint8_t *result, size_t n, struct replica_buffer *out)
{
    struct gossip_bucket_status status;
    if (!api_volume_bucket_read_status(result, n, &status)) {
        replica_pack_nil(out);
        return;
    }
    replica_pack_map(out, API_VOLUME_BUCKET_KEYS + 10);
    api_volume_bucket_pack_keys(out, &volume->bucket);
    api_pack_bool(out, "fenced", volume->bucket.is_fenced || status.is_fenced);
    api_pack_key(out, "archiver");
    api_pack_store_name(out, gossip_peer_member(api_peer(call)), &status.archiver);
    api_pack_uint(out, "objects", status.objects);
    api_pack_uint(out, "size", status.bytes);
    api_pack_uint(out, "backlog", status.backlog_bytes);
    api_pack_uint(out, "lag_commits", status.lag_commits);
    api_pack_uint(out, "lag_ms", status.lag_ms);
    api_pack_key(out, "recovery_point_ms");
    if (status.point_ms == 0)
        replica_pack_nil(out);
    else
        replica_pack_uint(out, status.point_ms);
    pack_text_or_nil(out, "error", status.error);
    pack_counters(out, node_orders_counters(api_node(call->api), &volume->id));
}

static void on_status(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct reporting *reporting = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &reporting->volume);
    struct gossip_bucket_status status;
    struct replica_buffer reply;
    (void)context;
    if (code != 0) {
        api_call_fail_answer(call, reporting->name, code, result, n);
    } else if (volume == NULL || !api_volume_bucket_read_status(result, n, &status)) {
        api_call_fail(call, volume == NULL ? REPLICA_E_DELETED : REPLICA_E_MALFORMED, NULL);
    } else {
        api_call_reply_begin(call, &reply);
        api_volume_bucket_pack_status(call, volume, result, n, &reply);
        api_call_reply(call, &reply);
    }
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
    api_volume_bucket_ask_status(call, &((const struct reporting *)call->state)->volume, on_polled, NULL);
}

static void on_flushed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct reporting *reporting = call->state;
    (void)context;
    if (code != 0)
        api_call_fail_answer(call, reporting->name, code, result, n);
    else
        request_from_archiver(call, &reporting->volume, &STATUS, on_status);
}

static void flush_and_report(struct api_call *call)
{
    const struct reporting *reporting = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &reporting->volume);
    if (volume != NULL && api_volume_bucket_need_encryption(call, &reporting->choice, volume) != 0)
        return;
    if (reporting->waits) {
        api_call_later(call, POLL_MS, poll_status);
        request_from_archiver(call, &reporting->volume, &FLUSH, on_flushed);
    } else {
        request_from_archiver(call, &reporting->volume, &STATUS, on_status);
    }
}

static void on_set(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code != 0)
        api_call_fail_answer(call, ((const struct reporting *)call->state)->name, code, result, n);
    else
        flush_and_report(call);
}

/* The result of the probe is empty if the volume already has a bucket. */
static void set_bucket(struct api_call *call, const uint8_t *result, size_t n)
{
    const struct reporting *reporting = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(gossip_peer_control(api_peer(call)), reporting->name);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_SET, .name = reporting->name}};
    request.control.settings.bucket = api_volume_bucket_probed(&reporting->choice, result, n);
    if (volume == NULL || !replica_id_equal(&volume->id, &reporting->volume))
        api_call_fail(call, REPLICA_E_DELETED, "the volume \"%s\" was deleted or renamed meanwhile",
                      reporting->name);
    else
        api_request(call, &request, on_set, NULL);
}

/* The probe also fails if the same call, made elsewhere, has come first. */
static void on_probed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct reporting *reporting = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &reporting->volume);
    (void)context;
    if (code == 0 || (volume != NULL && volume->bucket.address[0] != '\0'))
        set_bucket(call, result, code == 0 ? n : 0);
    else
        api_call_fail_answer(call, reporting->name, code, result, n);
}

void api_volume_bucket(struct api_call *call)
{
    const struct gossip_volume *volume;
    struct reporting *reporting;
    if (api_params_get_volume(call, "name", &volume) != 0)
        return;
    reporting = api_call_new_state(call, sizeof *reporting, free);
    if (reporting == NULL || api_params_get_bool(call, "wait", &reporting->waits) != 0 ||
        api_params_get_bool(call, "encrypt", &reporting->choice.encrypts) != 0 ||
        api_volume_bucket_read_address(call, "url", false, reporting->choice.address) != 0)
        return;
    if (reporting->waits && api_need(call, volume->name, NODE_RIGHT_WRITE) != 0)
        return;
    reporting->volume = volume->id;
    memcpy(reporting->name, volume->name, sizeof reporting->name);
    if (reporting->choice.address[0] == '\0' ||
        strcmp(reporting->choice.address, volume->bucket.address) == 0)
        flush_and_report(call);
    else if (api_volume_bucket_need_operator(call) != 0)
        return;
    else if (volume->bucket.address[0] != '\0')
        set_bucket(call, NULL, 0); /* The registry refuses it, and says why. */
    else
        api_volume_bucket_probe(call, &volume->id, &reporting->choice, on_probed);
}
