#include "services/mirror/document.h"

#include "platform/http/format.h"
#include "platform/http/url.h"
#include "platform/process/log.h"
#include "services/mirror/claim.h"
#include "services/mirror/refs.h"
#include "services/mirror/space.h"
#include "services/mirror/upstream.h"
#include "services/mirror/usage.h"

#include <jansson.h>
#include <sodium.h>

#define WAIT_MS      60000 /* for another node's request, before this node sends its own */
#define NO_QUORUM_MS 10000
#define OUTAGE_MS    500 /* An outage is cached for less than a client's pause before its retry. */

struct lookup {
    struct mirror *mirror;
    const struct mirror_query *query;
    struct mirror_path path;
    struct replica_id key;
    struct mirror_session session;
    struct mirror_document *stored;   /* the volume's copy, or NULL */
    struct mirror_document *document; /* the best so far, or NULL */
    bool is_unreadable;               /* The volume has a copy whose data this node cannot get. */
    bool has_committed;
};

static struct mirror_path part_path(const struct mirror_query *query)
{
    const char *text = query->form != NULL ? query->form : query->directory;
    const char *type = query->form != NULL ? "paths" : query->is_recursive ? "tree" : "directory";
    struct replica_id hash;
    char hex[2 * sizeof hash + 1];
    crypto_generichash(hash.bytes, sizeof hash.bytes, (const uint8_t *)text, strlen(text), NULL, 0);
    replica_id_format(&hash, hex);
    return mirror_layout_path("%s/%s.%s", mirror_layout_parts(query->repo, query->revision).text, hex, type);
}

static struct mirror_path document_path(const struct mirror_query *query)
{
    static const char *const NAMES[] = {[MIRROR_DOCUMENT_PUBLIC] = "public",
                                        [MIRROR_DOCUMENT_REVISION] = "revision",
                                        [MIRROR_DOCUMENT_TREE] = "tree",
                                        [MIRROR_DOCUMENT_REFS] = "refs"};
    struct mirror_path name;
    if (query->kind == MIRROR_DOCUMENT_PART)
        return part_path(query);
    name = mirror_layout_path("%s-%s.json", NAMES[query->kind], query->revision);
    for (char *slash = name.text; (slash = strchr(slash, '/')) != NULL;)
        *slash = ':'; /* No revision contains a colon. */
    return mirror_layout_path(MIRROR_REPOS "/%s/%s", query->repo->folder, name.text);
}

static bool is_about_commit(const struct mirror_query *query)
{
    return hub_repo_is_hex(query->revision, HUB_SHA1_HEX);
}

static bool has_token(const struct mirror_query *query)
{
    return query->authorization[0] != '\0';
}

/* Whether the caller may get a document that another request has fetched. */
static bool may_reuse(const struct lookup *lookup, const struct mirror_document *document)
{
    const struct mirror_query *query = lookup->query;
    if (query->kind == MIRROR_DOCUMENT_PUBLIC)
        return !document->revision.is_public ||
               !mirror_cache_is_revoked(lookup->mirror->cache, lookup->key, document->fetched_ms);
    return !document->is_restricted || (query->public_commit == NULL && has_token(query));
}

/* How long the best document stays fresh; 0 if it has expired, is missing, or is not for this caller. */
static uint64_t fresh_ms(const struct lookup *lookup)
{
    const struct mirror_document *document = lookup->document;
    const uint64_t now_ms = node_wall_ms(), life_ms = lookup->mirror->config->refresh_ms;
    uint64_t age_ms;
    if (document == NULL || mirror_failure_is_outage(&document->failure) || !may_reuse(lookup, document))
        return 0;
    if (document->failure.status == 0 && is_about_commit(lookup->query))
        return UINT64_MAX;
    age_ms = now_ms > document->fetched_ms ? now_ms - document->fetched_ms : document->fetched_ms - now_ms;
    return age_ms < life_ms ? life_ms - age_ms : 0;
}

static bool parse_document(const struct mirror_query *query, struct mirror_document *document)
{
    const struct replica_buffer *body = &document->body;
    bool ok;
    if (query->kind == MIRROR_DOCUMENT_TREE || query->kind == MIRROR_DOCUMENT_PART)
        return mirror_tree_parse(&document->tree, body->data, body->size, &document->failure);
    if (query->kind == MIRROR_DOCUMENT_REFS) {
        json_t *refs = json_loadb((const char *)body->data, body->size, 0, NULL);
        ok = json_is_array(json_object_get(refs, "branches"));
        json_decref(refs);
    } else {
        ok = hub_answer_revision(body->data, body->size, &document->revision) == 0;
    }
    return ok || mirror_failure_set(&document->failure, 502,
                                    "the upstream's response is not that of a Hub; check --hub-upstream");
}

/* Takes the reference. */
static void adopt_document(struct lookup *lookup, struct mirror_document *document)
{
    mirror_cache_release(&lookup->document);
    lookup->document = document;
}

/* The volume */

static struct mirror_document *read_document(struct lookup *lookup, const struct mirror_stat *stat)
{
    struct mirror_document *document = mirror_cache_new_document(stat->mtime_ms);
    uint8_t *data;
    if (document == NULL)
        return NULL;
    document->is_restricted = stat->is_restricted;
    if (stat->size == 0) {
        mirror_failure_refuse(&document->failure, 404,
                              lookup->query->kind == MIRROR_DOCUMENT_REVISION ? HUB_REFUSAL_REVISION
                                                                              : HUB_REFUSAL_REPO);
        return document;
    }
    data = stat->size <= MIRROR_DOCUMENT_MAX ? replica_buffer_reserve(&document->body, stat->size) : NULL;
    document->body.size = stat->size;
    if (data == NULL || mirror_session_read(&lookup->session, lookup->path.text, 0, data, stat->size) != 0 ||
        !parse_document(lookup->query, document))
        mirror_cache_release(&document);
    return document;
}

static bool has_quorum(const struct mirror *mirror)
{
    return node_now_ms() >= mirror->no_quorum_until_ms;
}

static int note_quorum(struct mirror *mirror, int code)
{
    if (code == REPLICA_E_UNAVAILABLE || code == REPLICA_E_INDETERMINATE)
        mirror->no_quorum_until_ms = node_now_ms() + NO_QUORUM_MS;
    return code;
}

static void load_stored(struct lookup *lookup, enum remora_reload_mode mode)
{
    struct mirror_document *known = lookup->document;
    struct mirror_stat stat;
    if (note_quorum(lookup->mirror, mirror_session_reload(&lookup->session, mode)) != 0)
        return;
    mirror_cache_release(&lookup->stored);
    if (mirror_session_stat(&lookup->session, lookup->path.text, &stat) != 0)
        return;
    lookup->stored = known && known->fetched_ms == stat.mtime_ms ? mirror_cache_retain(known)
                                                                 : read_document(lookup, &stat);
    lookup->is_unreadable = lookup->stored == NULL;
    if (lookup->stored &&
        (known == NULL || known->fetched_ms < stat.mtime_ms || mirror_failure_is_outage(&known->failure)))
        adopt_document(lookup, mirror_cache_retain(lookup->stored));
}

static void note_branch(const struct lookup *lookup, struct mirror_session *session)
{
    const char *commit = lookup->document->revision.commit;
    if (commit[0] != '\0' && !is_about_commit(lookup->query))
        mirror_refs_note(session, lookup->query->repo, lookup->query->revision, commit);
}

static bool has_listing(struct mirror_session *session, const struct hub_repo *repo, const char *commit)
{
    const struct mirror_query tree = {.kind = MIRROR_DOCUMENT_TREE, .repo = repo, .revision = commit};
    return mirror_session_has(session, document_path(&tree).text) ||
           mirror_session_has(session, mirror_layout_parts(repo, commit).text);
}

/* A branch is about to move. If its old commit has been served, its information stays available under the commit's name. A
 * failure is ignored, because the new document may be what closes the repository to the public. */
static void keep_served_commit(const struct lookup *lookup, struct mirror_session *session)
{
    const struct mirror_document *old = lookup->stored;
    const struct hub_repo *repo = lookup->query->repo;
    const char *commit = old != NULL ? old->revision.commit : "";
    const struct mirror_query pinned = {.kind = MIRROR_DOCUMENT_REVISION, .repo = repo, .revision = commit};
    int rv;
    if (commit[0] == '\0' || strcmp(commit, lookup->document->revision.commit) == 0 ||
        !has_listing(session, repo, commit))
        return;
    session->restricts = old->is_restricted;
    rv = mirror_session_put(session, document_path(&pinned).text, old->body.data, old->body.size,
                            old->fetched_ms);
    session->restricts = false;
    if (rv == 0)
        mirror_session_put(session, mirror_layout_served(repo, lookup->query->revision).text, commit,
                           HUB_SHA1_HEX, old->fetched_ms);
}

static bool commit_document(const struct lookup *lookup, struct mirror_session *session,
                            struct mirror_failure *ret_failure)
{
    const struct replica_buffer *body = &lookup->document->body;
    int rv = mirror_session_reload(session, REMORA_RELOAD_LOCAL);
    /* A replacement needs no further space, and may be what closes the repository to the public. */
    if (rv == 0 && lookup->stored == NULL &&
        !mirror_space_make(session, &(struct mirror_need){.repo = lookup->query->repo, .bytes = body->size},
                           ret_failure))
        return false;
    session->restricts = lookup->document->is_restricted;
    if (rv == 0)
        rv = mirror_session_put(session, lookup->path.text, body->data, body->size,
                                lookup->document->fetched_ms);
    session->restricts = false;
    if (rv == 0) {
        keep_served_commit(lookup, session);
        note_branch(lookup, session);
        rv = mirror_session_commit(session);
    }
    return mirror_session_check(session, note_quorum(lookup->mirror, rv), ret_failure);
}

/* After a failure the document is served from memory, and a later lookup tries again. */
static void store_document(struct lookup *lookup)
{
    struct mirror_session session = {
        .mirror = lookup->mirror, .writes = true, .timeout_ms = MIRROR_SESSION_SHORT_MS};
    struct mirror_failure failure;
    if (lookup->document == lookup->stored ||
        (lookup->document->failure.status != 0 && lookup->stored == NULL))
        return;
    lookup->has_committed = commit_document(lookup, &session, &failure);
    if (!lookup->has_committed)
        node_log(NODE_LOG_WARNING, "hub_not_stored", "repository=%s text=\"%s\"", lookup->query->repo->name,
                 failure.text);
    mirror_session_close(&session);
}

/* The Hub */

static bool has_fallback(const struct lookup *lookup)
{
    return lookup->stored && may_reuse(lookup, lookup->stored);
}

static struct replica_buffer document_url(const char *base, const struct mirror_query *query)
{
    struct replica_buffer url = {0};
    if (query->kind == MIRROR_DOCUMENT_TREE) {
        hub_repo_tree_url(&url, base, query->repo, query->revision);
    } else if (query->kind == MIRROR_DOCUMENT_REFS) {
        hub_repo_api_url(&url, base, query->repo, "refs", NULL);
    } else if (query->kind != MIRROR_DOCUMENT_PART) {
        hub_repo_api_url(&url, base, query->repo, "revision", query->revision);
    } else if (query->form != NULL) {
        hub_repo_api_url(&url, base, query->repo, "paths-info", query->revision);
    } else {
        hub_repo_api_url(&url, base, query->repo, "tree", query->revision);
        http_format(&url, "%s", query->directory[0] != '\0' ? "/" : "");
        http_url_encode_path(&url, query->directory);
        http_format(&url, "?recursive=%s", query->is_recursive ? "true" : "false");
    }
    return url;
}

/* Asks whether the repository is still public, and otherwise makes this node's next request refresh that information. */
static bool is_still_public(const struct lookup *lookup)
{
    struct mirror *mirror = lookup->mirror;
    const struct mirror_query query = {
        .kind = MIRROR_DOCUMENT_PUBLIC, .repo = lookup->query->repo, .revision = "main"};
    const struct mirror_request request = {.url = document_url(mirror->config->upstream, &query),
                                           .authorization = lookup->query->authorization,
                                           .has_fallback = true};
    struct replica_buffer body = {0};
    struct hub_revision revision;
    const bool is_known = mirror_upstream_get(mirror, request, &body, &(struct mirror_failure){0}) &&
                          hub_answer_revision(body.data, body.size, &revision) == 0;
    replica_buffer_close(&body);
    if (is_known && !revision.is_public)
        mirror_cache_revoke(mirror->cache, mirror_cache_key(mirror->cache, document_path(&query).text),
                            node_wall_ms());
    return is_known && revision.is_public;
}

/* For a document that has just been fetched. If the repository is public afterwards, so is all that it had before. */
static bool is_known_public(const struct lookup *lookup)
{
    const char *public_commit = lookup->query->public_commit;
    return lookup->document->revision.is_public ||
           (public_commit != NULL &&
            (strcmp(lookup->query->revision, public_commit) == 0 || is_still_public(lookup)));
}

static void ask_hub(const struct lookup *lookup, const char *authorization)
{
    const struct mirror_query *query = lookup->query;
    const struct mirror_request request = {.url = document_url(lookup->mirror->config->upstream, query),
                                           .form = query->form,
                                           .authorization = authorization,
                                           .has_fallback = has_fallback(lookup),
                                           .must_be_small = query->must_be_small};
    struct mirror_document *document = lookup->document;
    document->failure = (struct mirror_failure){0};
    if (mirror_upstream_get(lookup->mirror, request, &document->body, &document->failure) &&
        parse_document(query, document))
        document->is_restricted = authorization[0] != '\0' && !is_known_public(lookup);
}

/* failure: what another node has just been told, or NULL to ask the Hub. Each token has a rate limit of its own. */
static void request_document(struct lookup *lookup, const struct mirror_failure *failure)
{
    const struct mirror_query *query = lookup->query;
    const bool uses_token = failure == NULL && query->kind != MIRROR_DOCUMENT_PUBLIC;
    adopt_document(lookup, mirror_cache_new_document(node_wall_ms()));
    if (lookup->document == NULL)
        return;
    if (failure != NULL)
        lookup->document->failure = *failure;
    else
        ask_hub(lookup, uses_token ? query->authorization : "");
    if (lookup->document->failure.status == 429 && !uses_token && has_token(query))
        ask_hub(lookup, query->authorization);
}

/* A refusal of one caller's token says nothing about other callers. Nodes of release 0.2 ignore the restriction of a document, so
 * it is not stored while the repository seems public. */
static bool is_shareable(const struct lookup *lookup)
{
    const struct mirror_document *document = lookup->document;
    return document != NULL &&
           (lookup->query->kind == MIRROR_DOCUMENT_PUBLIC ||
            (may_reuse(lookup, document) && document->failure.refusal != HUB_REFUSAL_REPO &&
             document->failure.refusal != HUB_REFUSAL_GATED));
}

/* Waits until the volume has a fresh copy (HELD), or the caller has to get one. */
static enum mirror_claim_state await_turn(struct lookup *lookup, struct mirror_claim **ret_claim,
                                          struct mirror_failure *ret_failure)
{
    struct mirror *mirror = lookup->mirror;
    const uint64_t until_ms = node_now_ms() + (lookup->stored ? MIRROR_SESSION_SHORT_MS : WAIT_MS);
    /* Those who need the whole listing must not get MIRROR_NOT_SMALL from the lease. */
    const struct mirror_path name =
        mirror_layout_path("%s%s", lookup->path.text, lookup->query->must_be_small ? " if small" : "");
    for (bool has_waited = false; has_quorum(mirror) && node_now_ms() < until_ms; has_waited = true) {
        const uint64_t seen = mirror->changes;
        const enum mirror_claim_state state =
            mirror_claim_try(&lookup->session, name.text, has_waited, ret_claim, ret_failure);
        if (state == MIRROR_CLAIM_HELD && !mirror_await_change(mirror, seen, MIRROR_POLL_MS))
            break;
        load_stored(lookup, state == MIRROR_CLAIM_HELD ? REMORA_RELOAD_LOCAL : REMORA_RELOAD_QUORUM);
        if (state != MIRROR_CLAIM_HELD || fresh_ms(lookup) > 0)
            return state;
    }
    return MIRROR_CLAIM_ERROR;
}

static void refresh_document(struct lookup *lookup)
{
    struct mirror_claim *claim = NULL;
    struct mirror_failure failure;
    const enum mirror_claim_state state = await_turn(lookup, &claim, &failure);
    if (fresh_ms(lookup) == 0)
        request_document(lookup, state == MIRROR_CLAIM_FAILED ? &failure : NULL);
    if (is_shareable(lookup) && !mirror_failure_is_outage(&lookup->document->failure)) {
        /* The commit may fail, and the volume would then still call the repository public. */
        const bool may_be_public =
            lookup->stored ? lookup->stored->revision.is_public : lookup->is_unreadable;
        if (lookup->query->kind == MIRROR_DOCUMENT_PUBLIC && may_be_public &&
            !lookup->document->revision.is_public)
            mirror_cache_revoke(lookup->mirror->cache, lookup->key,
                                lookup->stored ? lookup->stored->fetched_ms + 1
                                               : lookup->document->fetched_ms);
        if (claim != NULL && has_quorum(lookup->mirror))
            store_document(lookup);
    }
    mirror_claim_release(&claim, is_shareable(lookup) ? &lookup->document->failure : NULL);
}

/* Even a fresh document is compared with the volume now and then, because its repository may have been evicted. */
static void revalidate(struct lookup *lookup)
{
    struct mirror *mirror = lookup->mirror;
    uint64_t valid_ms = mirror_usage_period_ms(mirror);
    bool needs_token;
    load_stored(lookup, REMORA_RELOAD_LOCAL);
    if (fresh_ms(lookup) == 0 || lookup->document != lookup->stored)
        refresh_document(lookup);
    if (!is_shareable(lookup) || lookup->document->failure.status == MIRROR_NOT_SMALL)
        return;
    needs_token = lookup->document->failure.status == 429 && !has_token(lookup->query);
    if (!mirror_failure_is_outage(&lookup->document->failure)) {
        const uint64_t left_ms = fresh_ms(lookup);
        valid_ms = left_ms < valid_ms ? left_ms : valid_ms;
    } else if (has_fallback(lookup)) {
        node_log(NODE_LOG_WARNING, "hub_stale", "repository=%s text=\"%s\"", lookup->query->repo->name,
                 lookup->document->failure.text);
        mirror->counters.stale_answers++;
        adopt_document(lookup, mirror_cache_retain(lookup->stored));
    } else {
        valid_ms = OUTAGE_MS < valid_ms ? OUTAGE_MS : valid_ms;
    }
    lookup->document->needs_token = needs_token;
    mirror_cache_put(mirror->cache, lookup->key, lookup->document, valid_ms);
}

/* Starts with the document in memory. */
static struct lookup begin_lookup(struct mirror *mirror, const struct mirror_query *query, bool *ret_is_valid)
{
    struct lookup lookup = {.mirror = mirror,
                            .query = query,
                            .path = document_path(query),
                            .session = {.mirror = mirror, .timeout_ms = MIRROR_SESSION_SHORT_MS}};
    lookup.key = mirror_cache_key(mirror->cache, lookup.path.text);
    lookup.document = mirror_cache_get(mirror->cache, lookup.key, ret_is_valid);
    return lookup;
}

static void end_lookup(struct lookup *lookup)
{
    mirror_cache_release(&lookup->stored);
    mirror_session_close(&lookup->session);
}

struct mirror_document *mirror_document_find(struct mirror *mirror, const struct mirror_query *query)
{
    struct lookup lookup = begin_lookup(mirror, query, &(bool){false});
    if (lookup.document == NULL || lookup.document->failure.status != 0)
        load_stored(&lookup, REMORA_RELOAD_LOCAL);
    if (lookup.stored != NULL)
        mirror_cache_put(mirror->cache, lookup.key, lookup.stored, 0);
    end_lookup(&lookup);
    if (lookup.document != NULL && lookup.document->failure.status != 0)
        mirror_cache_release(&lookup.document);
    return lookup.document;
}

struct mirror_document *mirror_document_get(struct mirror *mirror, const struct mirror_query *query,
                                            struct mirror_failure *ret_failure)
{
    bool is_valid;
    struct lookup lookup = begin_lookup(mirror, query, &is_valid);
    if (!is_valid || !may_reuse(&lookup, lookup.document) ||
        (lookup.document->needs_token && has_token(query)))
        revalidate(&lookup);
    end_lookup(&lookup);
    if (lookup.has_committed) /* The volume may have all files of the new commit, so that no fetch follows. */
        mirror_refs_update(mirror, query->repo, query->kind == MIRROR_DOCUMENT_TREE ? query->revision : NULL);
    if (lookup.document == NULL) {
        mirror_failure_no_memory(ret_failure);
    } else if (lookup.document->failure.status != 0) {
        *ret_failure = lookup.document->failure;
        mirror_cache_release(&lookup.document);
    }
    return lookup.document;
}

bool mirror_document_find_served(struct mirror *mirror, const struct hub_repo *repo, const char *revision,
                                 const char *head, char ret_commit[HUB_SHA1_HEX + 1])
{
    struct mirror_session session = {.mirror = mirror, .timeout_ms = MIRROR_SESSION_SHORT_MS};
    const bool is_found = mirror_session_reload(&session, REMORA_RELOAD_LOCAL) == 0 &&
                          !has_listing(&session, repo, head) &&
                          mirror_session_read(&session, mirror_layout_served(repo, revision).text, 0,
                                              ret_commit, HUB_SHA1_HEX) == 0;
    mirror_session_close(&session);
    ret_commit[HUB_SHA1_HEX] = '\0';
    return is_found && hub_repo_is_hex(ret_commit, HUB_SHA1_HEX);
}
