#include "services/mirror/route.h"

#include "platform/http/url.h"

#include <stdlib.h>

static const struct {
    const char *word;
    bool has_revision, has_path;
} ROUTES[] = {
    [MIRROR_ROUTE_FILE] = {"/resolve/", true, true},
    [MIRROR_ROUTE_REVISION] = {"/revision/", true, false},
    [MIRROR_ROUTE_TREE] = {"/tree/", true, true},
    [MIRROR_ROUTE_PATHS_INFO] = {"/paths-info/", true, false},
    [MIRROR_ROUTE_REFS] = {"/refs", false, false},
    [MIRROR_ROUTE_AUTH_CHECK] = {"/auth-check", false, false},
};

static bool skip_prefix(const char **text, const char *prefix)
{
    const bool matches = strncmp(*text, prefix, strlen(prefix)) == 0;
    *text += matches ? strlen(prefix) : 0;
    return matches;
}

static bool decode_segment(const char *text, const char *end, char *ret_text, size_t max)
{
    char *decoded = strndup(text, (size_t)(end - text));
    const bool ok = decoded != NULL && http_url_decode_path(decoded) == 0 && strlen(decoded) <= max;
    if (ok)
        strcpy(ret_text, decoded);
    free(decoded);
    return ok;
}

static bool parse_operands(const char *text, struct mirror_route *route)
{
    const char *slash = strchrnul(text, '/'), *end = text + strlen(text);
    if (!ROUTES[route->kind].has_revision)
        return text == end;
    if (!decode_segment(text, slash, route->revision, HUB_REVISION_MAX) ||
        !hub_repo_is_revision(route->revision))
        return false;
    if (route->kind == MIRROR_ROUTE_TREE && end[-1] == '/')
        end--;
    if (slash == end)
        return route->kind != MIRROR_ROUTE_FILE;
    return ROUTES[route->kind].has_path && decode_segment(slash + 1, end, route->path, HUB_PATH_MAX) &&
           hub_repo_is_path(route->path);
}

static bool parse_after_name(const char *text, bool is_api, struct mirror_route *ret_route)
{
    for (size_t kind = 0; kind < sizeof ROUTES / sizeof *ROUTES; kind++)
        if (is_api == (kind != MIRROR_ROUTE_FILE) && skip_prefix(&text, ROUTES[kind].word)) {
            *ret_route = (struct mirror_route){.kind = (enum mirror_route_kind)kind, .revision = "main"};
            return parse_operands(text, ret_route);
        }
    return false;
}

bool mirror_route_parse(const char *target, struct mirror_route *ret_route)
{
    const bool is_api = skip_prefix(&target, "/api/");
    enum hub_type type = HUB_MODEL;
    const char *first, *second;
    if (!is_api && !skip_prefix(&target, "/"))
        return false;
    if (!hub_repo_skip_type(&target, &type) && is_api)
        return false;
    first = strchrnul(target, '/');
    second = *first == '\0' ? first : strchrnul(first + 1, '/');
    if (parse_after_name(second, is_api, ret_route))
        return hub_repo_init(&ret_route->repo, type, target, (size_t)(second - target)) == 0;
    if (parse_after_name(first, is_api, ret_route)) /* a repository without an owner */
        return hub_repo_init(&ret_route->repo, type, target, (size_t)(first - target)) == 0;
    *ret_route = (struct mirror_route){.kind = MIRROR_ROUTE_REVISION, .revision = "main"};
    return is_api && hub_repo_init(&ret_route->repo, type, target, strlen(target)) == 0;
}
