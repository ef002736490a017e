/* listing: gets as much of a commit's listing as a request needs, with few requests to the Hub's API.
 *
 * The whole listing answers every later question, but costs one request for each 1,000 files. So the first questions about a
 * large commit go to the Hub one by one, as parts, and the cluster gets the whole listing only if they keep coming. */
#ifndef MIRROR_LISTING_H
#define MIRROR_LISTING_H

#include "services/mirror/document.h"

/* As mirror_document_get for a PART, but the result may be the whole TREE. */
struct mirror_document *mirror_listing_get(struct mirror *mirror, const struct mirror_query *part,
                                           struct mirror_failure *ret_failure);
/* Returns a reference to the whole listing if the cluster has it, and otherwise NULL. */
struct mirror_document *mirror_listing_find(struct mirror *mirror, const struct hub_repo *repo,
                                            const char *commit);

#endif
