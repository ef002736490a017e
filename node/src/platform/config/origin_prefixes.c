#include "platform/config/origin_prefixes.h"

#include "gossip/origin.h"

#include <string.h>

bool origin_prefixes_is_valid(const char *prefix)
{
    return gossip_origin_kind_of(prefix) != GOSSIP_ORIGIN_NONE;
}

static bool covers(const char *prefix, size_t n, const char *url)
{
    while (n > 0 && prefix[n - 1] == '/')
        n--;
    if (n == 0 || strncmp(url, prefix, n) != 0)
        return false;

    /* A repository without a revision stands for all its revisions. Elsewhere, "@" is a part of a name. */
    if (url + n == strchr(url, '@') && gossip_origin_traits(gossip_origin_kind_of(url))->has_revisions)
        return true;
    return url[n] == '\0' || url[n] == '/';
}

bool origin_prefixes_cover(const char *list, const char *url)
{
    for (const char *item = list; item != NULL && *item != '\0'; item += *item == ',') {
        const size_t n = strcspn(item, ",");

        if (covers(item, n, url))
            return true;
        item += n;
    }
    return false;
}
