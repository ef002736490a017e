/* origin_prefixes: the setting that lists the URLs which a storage node opens for caches, with its own credentials. Commas
 * separate them. Any thread. */
#ifndef NODE_ORIGIN_PREFIXES_H
#define NODE_ORIGIN_PREFIXES_H

#include <stdbool.h>

/* Whether one item of the list begins as the canonical URLs of a kind do. */
bool origin_prefixes_is_valid(const char *prefix);
/* Whether the canonical URL lies at or below a prefix, in whole components. The list may be NULL. */
bool origin_prefixes_cover(const char *list, const char *url);

#endif
