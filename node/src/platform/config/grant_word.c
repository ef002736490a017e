#include "platform/config/grant_word.h"

#include "gossip/control.h"
#include "platform/config/origin_word.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define READ_ONLY   ":ro"
#define READ_ONLY_N (sizeof READ_ONLY - 1)
#define TOO_LONG    "it is too long for a volume's name or URL"

static const char *canonicalize_url(struct grant_word *grant)
{
    struct origin_word word;

    const char *problem = origin_word_parse(grant->subject, &word);
    if (problem != NULL)
        return problem;

    const size_t n = strlen(word.url);
    if (n >= sizeof grant->subject)
        return TOO_LONG;
    memcpy(grant->subject, word.url, n + 1);
    return NULL;
}

const char *grant_word_parse(const char *text, size_t n, struct grant_word *ret_grant)
{
    struct grant_word grant = {.kind = GRANT_NAME};
    const char *problem = NULL;

    if (n >= READ_ONLY_N && memcmp(text + n - READ_ONLY_N, READ_ONLY, READ_ONLY_N) == 0) {
        grant.read_only = true;
        n -= READ_ONLY_N;
    }
    if (n >= sizeof grant.subject)
        return TOO_LONG;
    memcpy(grant.subject, text, n);

    if (strcmp(grant.subject, "*") == 0) {
        grant.kind = GRANT_ALL;
    } else if (origin_word_is(grant.subject)) {
        grant.kind = GRANT_URL;
        grant.read_only = true;
        problem = canonicalize_url(&grant);
    } else if (!gossip_volume_name_valid(grant.subject, n)) {
        problem = "it is neither NAME, NAME:ro nor a URL such as s3://BUCKET/PREFIX; a name has 1 to 64 "
                  "letters, digits, "
                  "\"-\", \"_\" and \".\", and is not \".\" or \"..\"";
    }

    if (problem == NULL)
        *ret_grant = grant;
    return problem;
}

bool grant_word_covers(const struct grant_word *grant, const char *name, const char *origin)
{
    if (grant->kind == GRANT_ALL)
        return true;
    if (grant->kind == GRANT_NAME)
        return strcmp(grant->subject, name) == 0;

    /* Only whole components count, so s3://models/llama does not cover s3://models/llama-private. */
    const size_t n = strlen(grant->subject);
    assert(n > 0);
    return strncmp(origin, grant->subject, n) == 0 && (origin[n] == '\0' || origin[n] == '/');
}
