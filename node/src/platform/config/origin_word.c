#include "platform/config/origin_word.h"

#include "gossip/origin.h"
#include "platform/http/format.h"
#include "platform/http/url.h"
#include "platform/hub/repo.h"

#include <stdio.h>
#include <string.h>

#define BUCKET_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

bool origin_word_is(const char *text)
{
    return gossip_origin_kind_of(text) != GOSSIP_ORIGIN_NONE;
}

/* These append the canonical form, and return the rest of the text, or NULL if the text is invalid. */

static const char *read_bucket(const char *text, struct replica_buffer *out)
{
    const size_t n = strcspn(text, "/");
    http_format(out, "s3://%.*s", (int)n, text);
    return n > 0 && strspn(text, BUCKET_CHARACTERS) == n ? text + n : NULL;
}

/* As in the Hub's own URLs, a slash ends the revision, except in refs/pr/N and refs/convert/NAME. */
static const char *read_revision(const char *text, struct replica_buffer *out)
{
    static const char *const REFS[] = {"refs/pr/", "refs/convert/"};
    char revision[ORIGIN_WORD_MAX + 1];
    size_t n = 0;
    for (size_t i = 0; i < sizeof REFS / sizeof REFS[0]; i++)
        if (strncmp(text, REFS[i], strlen(REFS[i])) == 0)
            n = strlen(REFS[i]);
    n += strcspn(text + n, "/");
    snprintf(revision, sizeof revision, "%.*s", (int)n, text);
    if (http_url_decode_path(revision) != 0 || !hub_repo_is_revision(revision))
        return NULL;
    http_url_encode(out, revision);
    return text + n;
}

static const char *read_repository(const char *text, struct replica_buffer *out)
{
    enum hub_type type = HUB_MODEL;
    struct hub_repo repo;
    (void)hub_repo_skip_type(&text, &type);
    size_t n = strcspn(text, "/@");
    if (text[n] == '/' && text[n + 1] != '\0')
        n += 1 + strcspn(text + n + 1, "/@");
    /* No owner is named like a type. The canonical form of such a model would be another repository. */
    if (hub_repo_init(&repo, type, text, n) != 0 || hub_repo_skip_type(&text, &type))
        return NULL;
    http_format(out, "hf://%s%s@%s", hub_repo_prefix(&repo), repo.name, text[n] == '@' ? "" : "main");
    return text[n] == '@' ? read_revision(text + n + 1, out) : text + n;
}

static const char *read_url(const char *text, struct replica_buffer *out, size_t *ret_origin_n)
{
    const bool is_hub = text[0] == 'h';
    const char *path = origin_word_is(text)
                           ? (is_hub ? read_repository : read_bucket)(text + ORIGIN_WORD_SCHEME_N, out)
                           : NULL;
    if (path == NULL)
        return "the URL is not valid; write s3://BUCKET/PREFIX or hf://[datasets/]OWNER/NAME[@REVISION]. The "
               "endpoint and the "
               "credentials come from the node's environment";
    size_t n = strlen(path);
    n -= n > 0 && path[n - 1] == '/';
    *ret_origin_n = out->size + (is_hub ? 0 : n);
    http_format_bytes(out, path, n);
    if (out->failed || out->size > ORIGIN_WORD_MAX)
        return "the URL is too long";
    if (!replica_path_is_canonical(http_format_text(out) + ORIGIN_WORD_SCHEME_N,
                                   out->size - ORIGIN_WORD_SCHEME_N))
        return "the URL is not valid: no component may be empty, \".\", \"..\" or longer than 255 bytes";
    return NULL;
}

const char *origin_word_parse(const char *text, struct origin_word *ret_word)
{
    struct replica_buffer url = {0};
    size_t origin_n = 0;
    const char *problem = read_url(text, &url, &origin_n);
    if (problem == NULL) {
        strcpy(ret_word->url, http_format_text(&url));
        ret_word->origin_n = origin_n;
    }
    replica_buffer_close(&url);
    return problem;
}
