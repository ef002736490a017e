/* The settings of a volume: volume.set, and the same parameters in volume.create. */
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"

#include <stdlib.h>
#include <string.h>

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
        if (api_params_get_bool(call, SAFEGUARDS[i].key, &is_on) != 0)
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
    if (settings.has_history && read_history(&reader, &settings.history_ms) != 0) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "%s: `history_ms` must be \"default\" or a number from 0 to %llu", call->method->name,
                      GOSSIP_HISTORY_MS_MAX);
        return REPLICA_E_INVALID;
    }
    settings.has_frees_history = api_params_find(call, "free_history", &reader);
    if (api_params_get_bool(call, "free_history", &settings.frees_history) != 0 ||
        read_safeguards(call, &settings) != 0)
        return REPLICA_E_INVALID;
    *ret_settings = settings;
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
    /* Older nodes ignore the default. If the caller asks for it, they must be refused instead. */
    if (settings->frees_history)
        request->features = GOSSIP_FEATURE_VERSIONS;
    if (!settings->has_frees_history)
        settings->has_frees_history = settings->frees_history = true;
    return 0;
}

void api_volume_settings_pack(struct replica_buffer *out, const struct gossip_volume *volume)
{
    api_feature_pack(out, volume->features);
    api_pack_key(out, "history_ms");
    if (volume->history_ms == GOSSIP_HISTORY_DEFAULT)
        replica_pack_nil(out);
    else
        replica_pack_uint(out, volume->history_ms);
    api_pack_bool(out, "free_history", volume->frees_history);
    for (size_t i = 0; i < SAFEGUARDS_N; i++)
        api_pack_bool(out, SAFEGUARDS[i].key, (volume->safeguards & SAFEGUARDS[i].bit) != 0);
    api_volume_bucket_pack(out, volume);
}

struct target {
    struct replica_id id;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
};

static void on_set(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct target *target = call->state;
    (void)context;
    if (code == REPLICA_E_DENIED)
        api_call_fail(call, code, "this node's credential may not change the volume \"%s\"", target->name);
    else if (code != 0)
        api_call_fail_answer(call, target->name, code, result, n);
    else
        api_volume_reply(call, gossip_control_volume(gossip_peer_control(api_peer(call)), &target->id));
}

void api_volume_set(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_SET}};
    struct gossip_settings *settings = &request.control.settings;
    const struct gossip_volume *volume;
    struct target *target;
    if (api_params_get_volume(call, "name", &volume) != 0 || read_settings(call, settings) != 0)
        return;
    if (!settings->has_history && !settings->has_frees_history &&
        (settings->safeguards_on | settings->safeguards_off) == 0) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "volume.set: no setting was given; pass `history_ms`, `free_history`, "
                      "`require_encryption` or `audit`");
        return;
    }
    target = api_call_new_state(call, sizeof *target, free);
    if (target == NULL)
        return;
    target->id = volume->id;
    memcpy(target->name, volume->name, sizeof target->name);
    request.control.name = target->name;
    api_request(call, &request, on_set, NULL);
}
