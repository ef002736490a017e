#include "gossip/origin.h"

#include "gossip/scope.h"
#include "replica/mutant.h"
#include "replica/path.h"

#include <string.h>

#define SCHEME_N 5

enum gossip_origin_kind gossip_origin_kind_of(const char *url)
{
    if (strncmp(url, "s3://", SCHEME_N) == 0)
        return GOSSIP_ORIGIN_S3;
    return strncmp(url, "hf://", SCHEME_N) == 0 ? GOSSIP_ORIGIN_HUB : GOSSIP_ORIGIN_NONE;
}

static bool is_printable(const char *text, char exception)
{
    for (; *text != '\0'; text++)
        if (((uint8_t)*text < ' ' || *text == 0x7f) && *text != exception)
            return false;
    return true;
}

bool gossip_origin_is_valid(const struct gossip_origin *origin)
{
    const char *path = origin->url + SCHEME_N;
    return origin->kind != GOSSIP_ORIGIN_NONE && origin->kind == gossip_origin_kind_of(origin->url) &&
           path[0] != '\0' && replica_path_is_canonical(path, strlen(path)) && is_printable(path, 0) &&
           is_printable(origin->endpoint, 0) && is_printable(origin->region, 0) &&
           is_printable(origin->profile, 0) && is_printable(origin->include, '\n') &&
           !(origin->is_anonymous && origin->profile[0] != '\0') &&
           origin->refresh_ms <= GOSSIP_ORIGIN_REFRESH_MS_MAX &&
           origin->trusted_n <= GOSSIP_ORIGIN_TRUSTED_MAX;
}

const struct gossip_volume *gossip_origin_resolve(const struct gossip_control *control, const char *url,
                                                  gossip_origin_filter_fn *filter, const void *context)
{
    const struct gossip_volume *best = NULL;
    size_t best_rank = 0;
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        const size_t n = strlen(volume->origin.url), rank = 2 * n + (volume->origin.include[0] == '\0');
        if (n == 0 || volume->deleted || strncmp(url, volume->origin.url, n) != 0 ||
            (url[n] != '\0' && url[n] != '/') || !filter(context, volume))
            continue;
        if (best == NULL || rank > best_rank ||
            (rank == best_rank && volume->created_ms < best->created_ms)) {
            best = volume;
            best_rank = rank;
        }
    }
    return best;
}

bool gossip_origin_trusts(const struct gossip_volume *volume, const struct gossip_principal *supplier)
{
    if (!gossip_origin_is(volume) || !gossip_scope_allows(supplier, volume, false))
        return false;
    for (size_t i = 0; i < volume->origin.trusted_n && !replica_id_is_zero(&supplier->tenant); i++)
        if (replica_id_equal(&volume->origin.trusted[i], &supplier->tenant))
            return true;
    return supplier->every_volume || REPLICA_MUTANT(ORIGIN_TRUST_ANY_READER) ||
           (supplier->role == GOSSIP_ROLE_VOTER &&
            gossip_configuration_has_seat(&volume->configuration, &supplier->store));
}
