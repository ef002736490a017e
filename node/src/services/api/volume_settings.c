/* The settings of a volume: volume.set, and the same parameters in volume.create. */
#include "gossip/origin.h"
#include "gossip/scope.h"
#include "replica/quota.h"
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"
#include "services/api/volume_origin.h"

#include <stdlib.h>
#include <string.h>

#define NO_QUOTA_FOR_ORIGINS "a volume with an origin is read-only, so it cannot have a quota"

static const struct {
    const char *key;
    uint32_t bit;
} SAFEGUARDS[] = {{"require_encryption", GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE},
                  {"audit", GOSSIP_SAFEGUARD_AUDIT}};
#define SAFEGUARDS_N (sizeof SAFEGUARDS / sizeof SAFEGUARDS[0])

/* Returns 0, or answers the call. */
static int read_safeguards(struct api_call *call, struct gossip_settings *settings)
{
    for (size_t i = 0; i < SAFEGUARDS_N; i++) {
        struct replica_pack_reader reader;
        bool is_on = false;
        if (API_PARAMS(call, API_BOOL(SAFEGUARDS[i].key, &is_on)) != 0)
            return REPLICA_E_INVALID;
        if (is_on)
            settings->safeguards_on |= SAFEGUARDS[i].bit;
        else if (api_params_find(call, SAFEGUARDS[i].key, &reader))
            settings->safeguards_off |= SAFEGUARDS[i].bit;
    }
    return 0;
}

static int read_history(struct replica_pack_reader *reader, uint64_t *ret_history_ms)
{
    static const char DEFAULT[] = "default";
    const char *text;
    size_t n;
    if (replica_pack_peek(reader) != REPLICA_PACK_STR)
        return replica_pack_read_uint(reader, GOSSIP_HISTORY_MS_MAX, ret_history_ms);
    if (replica_pack_read_str(reader, strlen(DEFAULT), &text, &n) != 0 || n != strlen(DEFAULT) ||
        memcmp(text, DEFAULT, n) != 0)
        return REPLICA_E_INVALID;
    *ret_history_ms = GOSSIP_HISTORY_DEFAULT;
    return 0;
}

/* Returns 0, or answers the call. */
static int read_settings(struct api_call *call, struct gossip_settings *ret_settings)
{
    struct gossip_settings settings = {.has_history = false};
    struct replica_pack_reader reader;
    settings.has_history = api_params_find(call, "history_ms", &reader);
    if (settings.has_history && read_history(&reader, &settings.history_ms) != 0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%s: `history_ms` must be \"default\" or a number from 0 to %llu",
                             call->method->name, GOSSIP_HISTORY_MS_MAX);
    settings.has_quota = api_params_find(call, "quota", &reader);
    if (settings.has_quota && replica_pack_read_uint(&reader, REPLICA_QUOTA_MAX, &settings.quota) != 0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%s: `quota` must be a number of bytes up to 1 EiB, or 0 for none",
                             call->method->name);
    settings.has_frees_history = api_params_find(call, "free_history", &reader);
    if (API_PARAMS(call, API_BOOL("free_history", &settings.frees_history)) != 0 ||
        read_safeguards(call, &settings) != 0)
        return REPLICA_E_INVALID;
    *ret_settings = settings;
    return 0;
}

/* `enabled` are the features that the volume has. Returns 0, or answers the call. */
static int read_shared_tags(struct api_call *call, uint32_t enabled, struct gossip_control_request *request)
{
    struct replica_pack_reader reader;
    bool is_on = false;
    if (!api_params_find(call, "shared_tags", &reader))
        return 0;
    if (API_PARAMS(call, API_BOOL("shared_tags", &is_on)) != 0)
        return REPLICA_E_INVALID;
    if (!is_on && (enabled & GOSSIP_FEATURE_SHARED_TAGS) != 0)
        return api_call_fail(
            call, REPLICA_E_REFUSED,
            "shared tags cannot be turned off; copy volume %s to one that was created with --shared-tags=off",
            call->volume_name);
    request->features |= GOSSIP_FEATURE_VERSIONS | (is_on ? GOSSIP_FEATURE_SHARED_TAGS : 0);
    return 0;
}

int api_volume_settings_read_new(struct api_call *call, struct gossip_control_request *request)
{
    struct gossip_settings *settings = &request->settings;
    if (read_settings(call, settings) != 0)
        return REPLICA_E_INVALID;
    if (settings->history_ms == GOSSIP_HISTORY_DEFAULT)
        settings->has_history = false;
    settings->safeguards_off = 0; /* The default needs no feature. */
    settings->has_quota = settings->quota != 0;
    if (settings->has_quota && api_params_find(call, "origin", &(struct replica_pack_reader){0}))
        return api_call_fail(call, REPLICA_E_INVALID, NO_QUOTA_FOR_ORIGINS);
    /* Older nodes ignore the default. If the caller asks for it, they must be refused instead. */
    if (settings->frees_history)
        request->features = GOSSIP_FEATURE_VERSIONS;
    if (!settings->has_frees_history)
        settings->has_frees_history = settings->frees_history = true;
    if (!api_params_find(call, "shared_tags", &(struct replica_pack_reader){0}))
        request->features |= API_FEATURE_DEFAULTS;
    return read_shared_tags(call, 0, request);
}

void api_volume_settings_pack(struct api_pack *out, const struct gossip_volume *volume)
{
    api_feature_pack(out, volume->features);
    api_pack_uint_or_nil(out, "history_ms", volume->history_ms != GOSSIP_HISTORY_DEFAULT, volume->history_ms);
    api_pack_bool(out, "free_history", volume->frees_history);
    api_pack_uint_or_nil(out, "quota", volume->quota != 0, volume->quota);
    for (size_t i = 0; i < SAFEGUARDS_N; i++)
        api_pack_bool(out, SAFEGUARDS[i].key, (volume->safeguards & SAFEGUARDS[i].bit) != 0);
    api_pack_bool(out, "shared_tags", (volume->features & GOSSIP_FEATURE_SHARED_TAGS) != 0);
    api_volume_bucket_pack(out, volume);
    api_volume_origin_pack(out, volume);
}

void api_volume_set(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_SET, .name = call->volume_name}};
    struct gossip_settings *settings = &request.control.settings;
    API_TASK (call) {
        if (read_settings(call, settings) != 0 ||
            api_volume_origin_read_change(call, &request.control) != 0 ||
            read_shared_tags(call, api_call_volume(call)->features, &request.control) != 0)
            return;
        if (request.control.features == 0 && !settings->has_history && !settings->has_frees_history &&
            !settings->has_quota && (settings->safeguards_on | settings->safeguards_off) == 0) {
            api_call_fail(
                call, REPLICA_E_INVALID,
                "volume.set: no setting was given; pass `quota`, `history_ms`, `free_history`, "
                "`require_encryption`, `audit`, `shared_tags`, `refresh_ms`, `trust` or `distrust`");
            return;
        }
        if (settings->has_quota && gossip_origin_is(api_call_volume(call))) {
            api_call_fail(call, REPLICA_E_INVALID, NO_QUOTA_FOR_ORIGINS);
            return;
        }
        API_AWAIT(call, api_request_await(call, &request));
        if (call->code == REPLICA_E_DENIED &&
            api_params_find(call, "quota", &(struct replica_pack_reader){0}))
            api_call_fail(call, call->code,
                          "this node's credential may not change the quota of \"%s\"; run the command on a "
                          "storage node",
                          call->volume_name);
        else if (call->code == REPLICA_E_DENIED &&
                 (api_params_has(call, "history_ms") || api_params_has(call, "free_history")))
            api_call_fail(call, call->code, "a change that can shorten the history " GOSSIP_SCOPE_NOT_FULL);
        else if (call->code == REPLICA_E_DENIED)
            api_call_fail(call, call->code, "this node's credential may not change the volume \"%s\"",
                          call->volume_name);
        else if (call->code != 0)
            api_call_fail_answer(call, call->volume_name, call->code, call->answer, call->answer_n);
        else
            api_volume_reply(call, api_call_volume(call));
    }
}
