#include "services/mirror/access.h"

#include "services/mirror/layout.h"
#include "services/mirror/upstream.h"
#include "services/mirror/usage.h"

#define GRACE_PERIODS 60 /* During an outage, an acceptance lasts for this many times --hub-refresh. */

_Static_assert(HUB_FOLDER_MAX + 1 + MIRROR_AUTHORIZATION_MAX < REPLICA_PATH_MAX,
               "a verdict's key covers the whole token");

static struct mirror_document *request_verdict(struct mirror *mirror, const struct hub_repo *repo,
                                               const char *authorization, bool has_fallback)
{
    struct mirror_document *verdict = mirror_cache_new_document(node_wall_ms());
    struct mirror_request request = {
        .authorization = authorization, .tests_token = true, .has_fallback = has_fallback};
    struct replica_buffer body = {0};
    if (verdict == NULL)
        return NULL;
    hub_repo_api_url(&request.url, mirror->config->upstream, repo, "auth-check", NULL);
    /* A proxy's login or maintenance page can have the status 200. */
    if (mirror_upstream_get(mirror, request, &body, &verdict->failure) && memchr(body.data, '<', body.size))
        mirror_failure_set(&verdict->failure, 502,
                           "the upstream answered with a web page; check --hub-upstream");
    replica_buffer_close(&body);
    return verdict;
}

/* Takes `old`, which may be NULL, and returns the verdict that counts now. */
static struct mirror_document *renew_verdict(struct mirror *mirror, const struct hub_repo *repo,
                                             const char *authorization, struct replica_id key,
                                             struct mirror_document *old)
{
    const uint64_t refresh_ms = mirror->config->refresh_ms;
    const bool has_fallback = old != NULL && node_wall_ms() - old->fetched_ms < GRACE_PERIODS * refresh_ms;
    struct mirror_document *verdict = request_verdict(mirror, repo, authorization, has_fallback);
    if (verdict != NULL && !mirror_failure_is_outage(&verdict->failure)) {
        mirror_cache_put(mirror->cache, key, verdict, refresh_ms);
    } else if (has_fallback) {
        mirror_cache_put(mirror->cache, key, old, mirror_usage_period_ms(mirror));
        mirror_cache_release(&verdict);
        return old;
    }
    mirror_cache_release(&old);
    return verdict;
}

static bool check_token(struct mirror *mirror, const struct hub_repo *repo, const char *authorization,
                        struct mirror_failure *ret_failure)
{
    const struct replica_id key =
        mirror_cache_key(mirror->cache, mirror_layout_path("%s %s", repo->folder, authorization).text);
    bool is_valid;
    struct mirror_document *verdict = mirror_cache_get(mirror->cache, key, &is_valid);
    if (!is_valid)
        verdict = renew_verdict(mirror, repo, authorization, key, verdict);
    if (verdict == NULL)
        return mirror_failure_no_memory(ret_failure);
    *ret_failure = verdict->failure;
    mirror_cache_release(&verdict);
    return ret_failure->status == 0;
}

bool mirror_access_check(struct mirror *mirror, const struct hub_repo *repo, const char *authorization,
                         struct mirror_access *ret_access, struct mirror_failure *ret_failure)
{
    const struct mirror_query query = {
        .kind = MIRROR_DOCUMENT_PUBLIC, .repo = repo, .revision = "main", .authorization = authorization};
    struct mirror_document *info = mirror_document_get(mirror, &query, ret_failure);
    const bool is_public = info != NULL && info->revision.is_public;
    *ret_access = (struct mirror_access){is_public ? info->revision.commit : NULL, info};
    if (info != NULL && info->is_restricted && authorization[0] == '\0')
        mirror_cache_release(&ret_access->main);
    if (info == NULL && authorization[0] == '\0' && ret_failure->refusal != HUB_REFUSAL_REVISION)
        return false;
    return is_public || check_token(mirror, repo, authorization, ret_failure);
}
