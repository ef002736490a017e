#include "services/mirror/listing.h"

#include "services/mirror/session.h"
#include "services/mirror/upstream.h"

#define PARTS_MAX 32 /* Loading a model or a data set asks for about half as many names. */

static bool is_cached(struct mirror *mirror, const struct mirror_query *query)
{
    struct mirror_document *document = mirror_document_find(mirror, query);
    const bool is_found = document != NULL;
    mirror_cache_release(&document);
    return is_found;
}

static int count_part(void *context, const struct remora_entry *entry)
{
    size_t *n = context;
    (void)entry;
    return ++*n == PARTS_MAX;
}

static size_t count_parts(struct mirror *mirror, const struct mirror_query *query)
{
    struct mirror_session session = {.mirror = mirror, .timeout_ms = MIRROR_SESSION_SHORT_MS};
    size_t n = 0;
    if (mirror_session_reload(&session, REMORA_RELOAD_LOCAL) == 0)
        mirror_session_list(&session, mirror_layout_parts(query->repo, query->revision).text, "", count_part,
                            &n);
    mirror_session_close(&session);
    return n;
}

struct mirror_document *mirror_listing_get(struct mirror *mirror, const struct mirror_query *part,
                                           struct mirror_failure *ret_failure)
{
    struct mirror_query whole = {.kind = MIRROR_DOCUMENT_TREE,
                                 .repo = part->repo,
                                 .revision = part->revision,
                                 .authorization = part->authorization,
                                 .public_commit = part->public_commit};
    struct mirror_document *document;
    size_t parts_n;
    if ((part->form == NULL && part->directory[0] == '\0' && part->is_recursive) || is_cached(mirror, &whole))
        return mirror_document_get(mirror, &whole, ret_failure);
    parts_n = count_parts(mirror, part);
    if (parts_n == 0) {
        whole.must_be_small = true;
        document = mirror_document_get(mirror, &whole, ret_failure);
        if (document != NULL || ret_failure->status != MIRROR_NOT_SMALL)
            return document;
        whole.must_be_small = false;
    }
    if (parts_n < PARTS_MAX || is_cached(mirror, part)) {
        document = mirror_document_get(mirror, part, ret_failure);
        if (document != NULL || ret_failure->status == 429 || ret_failure->refusal == HUB_REFUSAL_ENTRY)
            return document;
    }
    return mirror_document_get(mirror, &whole, ret_failure); /* also for a mirror without paths-info */
}

struct mirror_document *mirror_listing_find(struct mirror *mirror, const struct hub_repo *repo,
                                            const char *commit)
{
    return mirror_document_find(
        mirror, &(struct mirror_query){.kind = MIRROR_DOCUMENT_TREE, .repo = repo, .revision = commit});
}
