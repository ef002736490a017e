/* volume.recover: makes a new volume from the newest recovery point in a bucket. */
#include "gossip/answer.h"
#include "gossip/bucket.h"
#include "gossip/bucket_recover.h"
#include "services/api/audit.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"

#include <stdlib.h>
#include <string.h>

struct recovering {
    struct gossip_bucket_recovery recovery;
    struct gossip_bucket_request request;
};

/* The parameter `at` is a time as in VOL@TIME. */
static int read_time(struct api_call *call, struct gossip_bucket_recovery *recovery)
{
    char text[VERSION_WORD_MAX + 1] = "v@", message[VERSION_WORD_MESSAGE_MAX];
    struct replica_pack_reader reader;
    struct version_word word;
    if (!api_params_find(call, "at", &reader))
        return 0;
    if (API_PARAMS(call, API_NAME("at", text + 2, sizeof text - 2, API_REQUIRED)) != 0)
        return REPLICA_E_INVALID;
    if (version_word_parse(text, strlen(text), &word, message) != 0 || word.version.kind != REPLICA_VIEW_TIME)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "\"%s\" is not a time; write it in UTC, such as 20270131T120000Z", text + 2);
    recovery->has_time = true;
    recovery->time_ms = word.version.time_ms;
    return 0;
}

static void pack_tagged(struct api_call *call, struct replica_pack_reader *files)
{
    struct replica_path tag, path;
    size_t n;
    api_pack_list(&call->result, "unreadable_tagged");
    while (replica_pack_read_array(files, 2, &n) == 0 &&
           replica_pack_read_str(files, REPLICA_TAG_NAME_MAX, &tag.text, &tag.size) == 0 &&
           replica_pack_read_str(files, REPLICA_PATH_MAX, &path.text, &path.size) == 0) {
        api_pack_map(&call->result, NULL);
        api_pack_str(&call->result, "tag", tag.text, tag.size);
        api_pack_str(&call->result, "path", path.text, path.size);
        api_pack_end(&call->result);
    }
    api_pack_end(&call->result);
}

static void pack_unreadable(struct api_call *call, const struct gossip_bucket_recovered *result)
{
    struct replica_pack_reader paths =
        GOSSIP_ANSWER_TAIL(struct gossip_bucket_recovered, call->answer, call->answer_n);
    const char *path;
    size_t n;
    api_pack_uint(&call->result, "unreadable_files", result->unreadable_files);
    api_pack_uint(&call->result, "unreadable_bytes", result->unreadable_bytes);
    api_pack_list(&call->result, "unreadable");
    while (replica_pack_peek(&paths) == REPLICA_PACK_STR &&
           replica_pack_read_str(&paths, REPLICA_PATH_MAX, &path, &n) == 0)
        api_pack_str(&call->result, NULL, path, n);
    api_pack_end(&call->result);
    pack_tagged(call, &paths);
    api_pack_bool(&call->result, "more_tagged", result->has_more_tagged);
}

static void reply_recovered(struct api_call *call)
{
    const struct recovering *recovering = call->state;
    const struct gossip_bucket_recovered result =
        GOSSIP_ANSWER(struct gossip_bucket_recovered, call->answer, call->answer_n);
    api_audit_call_ended(call, 0);
    api_pack_cstr(&call->result, "name", recovering->recovery.name);
    api_pack_cstr(&call->result, "bucket", recovering->recovery.address);
    if (!recovering->recovery.is_drill) {
        api_pack_id(&call->result, "id", &result.id);
        api_pack_uint(&call->result, "bucket_epoch", result.epoch);
        api_pack_bool(&call->result, "forked", result.is_fork);
    }
    api_pack_uint(&call->result, "point_ms", result.point_ms);
    api_pack_uint(&call->result, "voters_wanted", result.voters_wanted);
    api_pack_uint(&call->result, "files", result.files);
    api_pack_uint(&call->result, "bytes", result.bytes);
    api_pack_uint(&call->result, "missing_objects", result.missing_objects);
    api_pack_uint(&call->result, "missing_versions", result.missing_versions);
    api_pack_uint(&call->result, "lost_files", result.lost_files);
    api_pack_bool(&call->result, "data_listed", result.is_listed);
    if (recovering->recovery.is_drill)
        pack_unreadable(call, &result);
    api_call_reply(call);
}

static void request_recovery(struct api_call *call, bool is_drill)
{
    struct recovering *recovering = api_call_state(call, sizeof *recovering, free);
    struct gossip_bucket_recovery *recovery;
    bool allows_unencrypted = false;
    if (recovering == NULL)
        return;
    recovery = &recovering->recovery;
    recovery->is_drill = is_drill;
    if (API_PARAMS(call, API_NAME("name", recovery->name, sizeof recovery->name, API_REQUIRED)) != 0 ||
        api_volume_bucket_read_address(call, "from", true, recovery->address) != 0 ||
        read_time(call, recovery) != 0 ||
        API_PARAMS(call, API_BOOL("force", &recovery->force),
                   API_BOOL("allow_unencrypted", &allows_unencrypted)) != 0)
        return;
    recovery->needs_encryption =
        node_get_config(api_node(call->api))->bucket_key != NULL && !allows_unencrypted;
    if (!gossip_volume_name_valid(recovery->name, strlen(recovery->name))) {
        api_volume_fail_name(call, recovery->name);
        return;
    }
    recovering->request = (struct gossip_bucket_request){.kind = GOSSIP_BUCKET_RECOVER, .recovery = recovery};
    api_request_need(
        call, &(struct gossip_peer_request){.kind = GOSSIP_PEER_BUCKET, .bucket = &recovering->request},
        NULL);
}

void api_volume_recover(struct api_call *call)
{
    API_TASK (call) {
        API_AWAIT(call, request_recovery(call, false));
        reply_recovered(call);
    }
}

/* A drill is no parameter of volume.recover, because an older node would ignore that and take the prefix over. */
void api_volume_recover_drill(struct api_call *call)
{
    API_TASK (call) {
        API_AWAIT(call, request_recovery(call, true));
        reply_recovered(call);
    }
}
