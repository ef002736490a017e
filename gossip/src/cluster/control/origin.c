#include "gossip/origin.h"

#include "gossip/origin_name.h"
#include "gossip/scope.h"
#include "replica/mutant.h"
#include "replica/path.h"

#include <assert.h>
#include <string.h>

static const struct gossip_origin_traits KINDS[GOSSIP_ORIGIN_KINDS_N] = {
    [GOSSIP_ORIGIN_NONE] = {.prefix = ""},
    [GOSSIP_ORIGIN_S3] = {.prefix = "s3://"},
    [GOSSIP_ORIGIN_HUB] = {.prefix = "hf://", .has_revisions = true, .has_links = true},
    [GOSSIP_ORIGIN_GOOGLE] = {.prefix = "gs://", .features = GOSSIP_FEATURE_ORIGIN_TYPES},
    [GOSSIP_ORIGIN_AZURE] = {.prefix = "az://", .features = GOSSIP_FEATURE_ORIGIN_TYPES},
    [GOSSIP_ORIGIN_DIRECTORY] = {.prefix = "file:///", .features = GOSSIP_FEATURE_ORIGIN_TYPES},
    [GOSSIP_ORIGIN_HUB_BUCKET] = {.prefix = "hf://buckets/",
                                  .features = GOSSIP_FEATURE_ORIGIN_TYPES,
                                  .has_links = true},
};

const struct gossip_origin_traits *gossip_origin_traits(enum gossip_origin_kind kind)
{
    assert(kind < GOSSIP_ORIGIN_KINDS_N);

    return &KINDS[kind];
}

static bool has_prefix(enum gossip_origin_kind kind, const char *url)
{
    return strncmp(url, KINDS[kind].prefix, strlen(KINDS[kind].prefix)) == 0;
}

enum gossip_origin_kind gossip_origin_kind_of(const char *url)
{
    enum gossip_origin_kind best = GOSSIP_ORIGIN_NONE;

    for (enum gossip_origin_kind kind = best; kind < GOSSIP_ORIGIN_KINDS_N; kind++)
        if (has_prefix(kind, url) && strlen(KINDS[kind].prefix) > strlen(KINDS[best].prefix))
            best = kind;
    return best;
}

/* The prefix need not be the longest one, because 0.4 has recorded hf://buckets/NAME as a repository. */
bool gossip_origin_has_path(enum gossip_origin_kind kind, const char *url)
{
    if (kind == GOSSIP_ORIGIN_NONE || kind >= GOSSIP_ORIGIN_KINDS_N || !has_prefix(kind, url))
        return false;

    const char *path = url + strlen(KINDS[kind].prefix);
    return path[0] != '\0' && replica_path_is_canonical(path, strlen(path));
}

uint32_t gossip_origin_features(const struct gossip_origin *origin)
{
    const struct gossip_origin_traits *traits = gossip_origin_traits(origin->kind);
    const char *revision = strchr(origin->url, '@');

    /* A node of 0.4 would look for the files of a subdirectory in the repository's root. */
    if (traits->has_revisions && revision != NULL && strchr(revision, '/') != NULL)
        return traits->features | GOSSIP_FEATURE_ORIGIN_TYPES;
    return traits->features;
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
    return gossip_origin_has_path(origin->kind, origin->url) && is_printable(origin->url, 0) &&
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
        char subject[GOSSIP_ORIGIN_SUBJECT_MAX + 1];

        gossip_origin_name_subject(volume, subject);
        const size_t n = strlen(subject), rank = 2 * n + (volume->origin.include[0] == '\0');
        if (n == 0 || volume->deleted || strncmp(url, subject, n) != 0 || (url[n] != '\0' && url[n] != '/') ||
            !filter(context, volume))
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
