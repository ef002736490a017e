/* The settings of an origin volume, and its keys in answers. */
#include "services/api/volume_origin.h"

#include "gossip/bucket_address.h"
#include "gossip/idle.h"
#include "gossip/origin_name.h"
#include "platform/process/quote.h"
#include "replica/origin.h"
#include "replica/origin_shown.h"

#include <stdio.h>
#include <string.h>

bool api_volume_origin_is_operator(const struct api_call *call)
{
    struct gossip_principal own;
    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    return api_is_own(call) && gossip_bucket_address_may_choose(&own);
}

int api_volume_origin_need_operator(struct api_call *call)
{
    if (!api_is_own(call))
        return api_call_fail(
            call, REPLICA_E_DENIED,
            "user %u may not add an origin; only the node's own user, root and the service's group may",
            (unsigned)call->uid);
    return api_volume_origin_is_operator(call) ? 0
                                               : api_call_fail(call, REPLICA_E_DENIED, GOSSIP_ORIGIN_DENIED);
}

int api_volume_origin_need_channel(struct api_call *call)
{
    if (!node_get_config(api_node(call->api))->data_plain)
        return 0;
    return api_call_fail(call, REPLICA_E_REFUSED,
                         "a volume with an origin needs authenticated transfers; start all nodes without "
                         "--data-plain, or use `remora import`");
}

int api_volume_origin_read_change(struct api_call *call, struct gossip_control_request *request)
{
    struct gossip_origin_change *change = &request->settings.origin_change;
    if (API_PARAMS(call,
                   API_UINT("refresh_ms", &change->refresh_ms, GOSSIP_ORIGIN_REFRESH_MS_MAX,
                            .is_given = &change->has_refresh),
                   API_ID("trust", &change->trust), API_ID("distrust", &change->distrust)) != 0)
        return REPLICA_E_INVALID;
    if (!change->has_refresh && replica_id_is_zero(&change->trust) && replica_id_is_zero(&change->distrust))
        return 0;
    request->features |= GOSSIP_FEATURE_ORIGINS;
    const int code = api_volume_origin_need_operator(call);
    return code != 0 ? code : api_origin_trust_check(call, &change->trust);
}

int api_volume_origin_refuse_write(struct api_call *call, const struct gossip_volume *volume)
{
    if (!gossip_origin_is(volume))
        return 0;
    return api_call_fail(call, REPLICA_E_READONLY,
                         "volume %s is read-only, because it shows %s in place; write to another volume, or "
                         "change the origin and run `remora refresh %s`",
                         volume->name, volume->origin.url, volume->name);
}

int api_volume_origin_refuse_copy(struct api_call *call, const struct replica_view *source)
{
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(api_peer(call)),
                                                               &replica_view_info(source)->options.volume);
    if (!gossip_origin_is(volume))
        return 0;
    return api_call_fail(
        call, REPLICA_E_REFUSED,
        "volume %s only caches its origin, so it cannot be copied or cloned; use `remora import VOL %s`",
        volume->name, node_quote_path(volume->origin.url).text);
}

bool api_volume_origin_overlaps(const struct gossip_volume *volume, const char *path,
                                const struct gossip_volume *other)
{
    char url[GOSSIP_ORIGIN_URL_MAX + 1 + REPLICA_PATH_MAX + 1];
    if (!gossip_origin_is(volume))
        return false;
    snprintf(url, sizeof url, "%s%s%s", volume->origin.url, path[0] != '\0' ? "/" : "", path);
    if (gossip_origin_traits(volume->origin.kind)->has_revisions) /* Revisions share their files. */
        return strncmp(url, other->origin.url, strcspn(url, "@") + 1) == 0;
    return gossip_bucket_address_overlaps(url, other->origin.url);
}

void api_volume_origin_pack(struct api_pack *out, const struct gossip_volume *volume)
{
    if (!api_pack_has(out, "origin", gossip_origin_is(volume)) || volume == NULL)
        return;
    const struct gossip_origin *origin = &volume->origin;
    char subject[GOSSIP_ORIGIN_SUBJECT_MAX + 1];

    gossip_origin_name_subject(volume, subject);
    api_pack_map(out, "origin");
    api_pack_cstr(out, "url", origin->url);
    if (api_pack_has(out, "object", strcmp(subject, origin->url) != 0))
        api_pack_cstr(out, "object", subject);
    api_pack_cstr(out, "endpoint", origin->endpoint);
    api_pack_cstr(out, "profile", origin->profile);
    api_pack_bool(out, "anonymous", origin->is_anonymous);
    api_pack_uint(out, "refresh_ms", origin->refresh_ms);
    api_pack_bool(out, "expires", gossip_idle_may_expire(volume));
    api_pack_list(out, "include");
    for (const char *pattern = origin->include; *pattern != '\0'; pattern += *pattern == '\n') {
        const size_t n = strcspn(pattern, "\n");
        api_pack_str(out, NULL, pattern, n);
        pattern += n;
    }
    api_pack_end(out);
    api_pack_list(out, "trusted");
    for (size_t i = 0; i < origin->trusted_n; i++)
        api_pack_hex(out, NULL, origin->trusted[i].bytes, REPLICA_ID_SIZE);
    api_pack_end(out);
    api_pack_end(out);
}

void api_volume_origin_pack_listing(struct api_pack *out, const struct replica_volume *replica,
                                    uint64_t apply_seq)
{
    struct replica_origin_listing listing = {.is_complete = false};
    if (replica != NULL)
        (void)replica_origin_listing(replica_volume_map(replica),
                                     replica_origin_shown_seq(replica, apply_seq), &listing);
    if (!api_pack_has(out, "listing", listing.is_complete))
        return;
    api_pack_map(out, "listing");
    api_pack_uint(out, "time_ms", listing.time_ms);
    api_pack_uint(out, "skipped", listing.skipped);
    api_pack_cstr(out, "revision", listing.revision);
    api_pack_bool(out, "public", listing.is_public);
    api_pack_end(out);
}
