#include "services/mirror/serve.h"

#include "platform/http/format.h"
#include "platform/http/url.h"
#include "platform/process/http.h"
#include "services/mirror/access.h"
#include "services/mirror/listing.h"
#include "services/mirror/route.h"
#include "services/mirror/upstream.h"
#include "services/mirror/usage.h"

#include <inttypes.h>
#include <stdio.h>

struct call {
    struct mirror *mirror;
    struct mirror_exchange *exchange;
    struct mirror_route route;
    struct mirror_access access;
};

static struct mirror_document *get_document(struct call *call, enum mirror_document_kind kind,
                                            const char *revision)
{
    const struct mirror_query query = {.kind = kind,
                                       .repo = &call->route.repo,
                                       .revision = revision,
                                       .authorization = call->exchange->authorization,
                                       .public_commit = call->access.public_commit};
    return mirror_document_get(call->mirror, &query, &call->exchange->failure);
}

/* Requests the listing of a commit, which the client is about to need, and returns whether that fails for an outage. */
static bool lacks_listing(struct call *call, const char *commit)
{
    const struct mirror_query tree = {.kind = MIRROR_DOCUMENT_TREE,
                                      .repo = &call->route.repo,
                                      .revision = commit,
                                      .authorization = call->exchange->authorization,
                                      .public_commit = call->access.public_commit,
                                      .must_be_small = true};
    struct mirror_failure failure = {0};
    struct mirror_document *listing = mirror_document_get(call->mirror, &tree, &failure);
    mirror_cache_release(&listing);
    return mirror_failure_is_outage(&failure);
}

/* Takes the information about a branch. The cluster may have learned of a push without serving the new commit, and then
 * cannot serve it during an outage. The branch keeps its previous commit meanwhile. */
static struct mirror_document *choose_available(struct call *call, struct mirror_document *head)
{
    const struct mirror_route *route = &call->route;
    const char *commit = head->revision.commit;
    struct mirror_document *listing = mirror_listing_find(call->mirror, &route->repo, commit);
    const bool is_listed = listing != NULL; /* This is the common case, and needs only memory. */
    char served[HUB_SHA1_HEX + 1];
    mirror_cache_release(&listing);
    if (is_listed ||
        !mirror_document_find_served(call->mirror, &route->repo, route->revision, commit, served) ||
        !lacks_listing(call, commit))
        return head;
    mirror_cache_release(&head);
    call->mirror->counters.stale_answers++;
    return get_document(call, MIRROR_DOCUMENT_REVISION, served);
}

static struct mirror_document *get_revision(struct call *call)
{
    struct mirror_document *known = call->access.main, *info;
    const char *revision = call->route.revision;
    if (known != NULL && (strcmp(revision, "main") == 0 || strcmp(revision, known->revision.commit) == 0))
        info = mirror_cache_retain(known);
    else
        info = get_document(call, MIRROR_DOCUMENT_REVISION, revision);
    return info == NULL || hub_repo_is_hex(revision, HUB_SHA1_HEX) ? info : choose_available(call, info);
}

/* Takes the document, which is NULL after a failure. */
static bool serve_document(struct call *call, struct mirror_document *document)
{
    if (document == NULL)
        return false;
    replica_buffer_append(&call->exchange->json, document->body.data, document->body.size);
    mirror_cache_release(&document);
    return true;
}

static bool resolve_commit(struct call *call)
{
    struct mirror_document *info = NULL;
    if (!hub_repo_is_hex(call->route.revision, HUB_SHA1_HEX) && (info = get_revision(call)) == NULL)
        return false;
    memcpy(call->exchange->commit, info ? info->revision.commit : call->route.revision, HUB_SHA1_HEX);
    mirror_cache_release(&info);
    return true;
}

static bool select_range(struct mirror_exchange *exchange, uint64_t total, uint64_t *ret_first)
{
    exchange->size = total;
    if (exchange->range[0] == '\0' ||
        (exchange->if_range[0] != '\0' && strcmp(exchange->if_range, exchange->etag) != 0))
        return true;
    if (!node_http_range_parse(exchange->range, total, ret_first, &exchange->size)) {
        snprintf(exchange->content_range, sizeof exchange->content_range, "bytes */%" PRIu64, total);
        return mirror_failure_set(&exchange->failure, 416, "the range lies outside the file");
    }
    if (total > 0)
        snprintf(exchange->content_range, sizeof exchange->content_range,
                 "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, *ret_first, *ret_first + exchange->size - 1,
                 total);
    return true;
}

static bool serve_file(struct call *call, const struct hub_entry *entry)
{
    struct mirror_exchange *exchange = call->exchange;
    struct mirror_file file = {.repo = call->route.repo, .size = entry->size};
    const char *dash = strchr(exchange->range, '-');
    struct mirror_range range = {.is_open_ended = dash != NULL && dash[1] == '\0'};
    strcpy(file.commit, exchange->commit);
    strcpy(file.path, call->route.path);
    strcpy(file.checksum, entry->checksum);
    snprintf(exchange->etag, sizeof exchange->etag, "\"%s\"", file.checksum);
    if (!select_range(exchange, file.size, &range.first))
        return false;
    range.end = range.first + exchange->size;
    if (strcmp(exchange->method, "HEAD") == 0 && file.size > 0) /* Clients send no GET for an empty file. */
        return true;
    exchange->body =
        mirror_body_open(call->mirror, &file, exchange->authorization, range, &exchange->failure);
    if (exchange->body == NULL)
        exchange->content_range[0] = '\0';
    return exchange->body != NULL;
}

static bool serve_from_tree(struct call *call, const struct mirror_tree *tree)
{
    struct mirror_exchange *exchange = call->exchange;
    const struct mirror_route *route = &call->route;
    const struct hub_entry *entry = mirror_tree_find(tree, route->path);
    if (route->kind == MIRROR_ROUTE_FILE && entry != NULL && !entry->is_directory)
        return serve_file(call, entry);
    if (route->kind == MIRROR_ROUTE_PATHS_INFO)
        mirror_tree_write_selection(tree, (char *)exchange->form.data, &exchange->json);
    else if (route->kind == MIRROR_ROUTE_TREE &&
             (entry ? entry->is_directory : mirror_tree_has_directory(tree, route->path)))
        mirror_tree_write_listing(tree, route->path, exchange->is_recursive, &exchange->json);
    else
        return mirror_failure_refuse(&exchange->failure, 404, HUB_REFUSAL_ENTRY);
    return true;
}

static struct mirror_document *get_listing(struct call *call)
{
    struct mirror_exchange *exchange = call->exchange;
    struct mirror_query part = {.kind = MIRROR_DOCUMENT_PART,
                                .repo = &call->route.repo,
                                .revision = exchange->commit,
                                .authorization = exchange->authorization,
                                .public_commit = call->access.public_commit,
                                .directory = call->route.path,
                                .is_recursive = exchange->is_recursive};
    if (call->route.kind == MIRROR_ROUTE_FILE) {
        replica_buffer_clear(&exchange->form);
        http_format(&exchange->form, "paths=");
        http_url_encode(&exchange->form, call->route.path);
    }
    if (exchange->form.failed) {
        mirror_failure_no_memory(&exchange->failure);
        return NULL;
    }
    if (call->route.kind != MIRROR_ROUTE_TREE)
        part.form = http_format_text(&exchange->form);
    return mirror_listing_get(call->mirror, &part, &exchange->failure);
}

static bool serve_route(struct call *call)
{
    struct mirror_document *listing;
    bool ok;
    switch (call->route.kind) {
    case MIRROR_ROUTE_AUTH_CHECK:
        http_format(&call->exchange->json, "\"OK\"");
        return true;
    case MIRROR_ROUTE_REVISION:
        return serve_document(call, get_revision(call));
    case MIRROR_ROUTE_REFS:
        return serve_document(call, get_document(call, MIRROR_DOCUMENT_REFS, "all"));
    default:
        listing = resolve_commit(call) ? get_listing(call) : NULL;
        ok = listing != NULL && serve_from_tree(call, &listing->tree);
        mirror_cache_release(&listing);
        return ok;
    }
}

/* Replaces the body by the form that the Hub is asked with. */
static bool read_selection(struct mirror_exchange *exchange)
{
    struct replica_buffer form = {0};
    const bool ok = exchange->form.size > 0 && mirror_tree_read_selection((char *)exchange->form.data, &form);
    replica_buffer_close(&exchange->form);
    exchange->form = form;
    return ok || mirror_failure_set(&exchange->failure, 400,
                                    "the body must have `paths`, as a URL-encoded form or as JSON");
}

static bool parse_request(struct mirror_exchange *exchange, struct mirror_route *ret_route)
{
    const bool is_known = mirror_route_parse(exchange->target, ret_route);
    const bool is_form = is_known && ret_route->kind == MIRROR_ROUTE_PATHS_INFO;
    if (is_form ? strcmp(exchange->method, "POST") != 0
                : strcmp(exchange->method, "GET") != 0 && strcmp(exchange->method, "HEAD") != 0)
        return mirror_failure_set(
            &exchange->failure, 405,
            "Remora's Hub endpoint is read-only; unset HF_ENDPOINT to write to the Hub");
    if (!is_known)
        return mirror_failure_set(&exchange->failure, 404,
                                  "Remora's Hub endpoint serves only the files and listings of repositories");
    if (exchange->form.failed || strlen(exchange->authorization) > MIRROR_AUTHORIZATION_MAX)
        return mirror_failure_set(&exchange->failure, 413, "the request's body or token is too long");
    return !is_form || read_selection(exchange);
}

bool mirror_serve(struct mirror *mirror, struct mirror_exchange *exchange)
{
    struct call call = {.mirror = mirror, .exchange = exchange};
    bool ok = parse_request(exchange, &call.route) &&
              mirror_access_check(mirror, &call.route.repo, exchange->authorization, &call.access,
                                  &exchange->failure);
    if (ok && (exchange->usage = mirror_usage_begin(mirror, &call.route.repo)) == NULL)
        ok = mirror_failure_set(&exchange->failure, 429,
                                "too many repositories are in use on this node; try again");
    ok = ok && serve_route(&call);
    mirror_cache_release(&call.access.main);
    return ok;
}

void mirror_serve_close(struct mirror *mirror, struct mirror_exchange *exchange)
{
    mirror_body_destroy(&exchange->body);
    mirror_usage_end(mirror, &exchange->usage);
    replica_buffer_close(&exchange->form);
    replica_buffer_close(&exchange->json);
}
