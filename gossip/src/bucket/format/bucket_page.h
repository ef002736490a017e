/* The result of a LIST order. */
#ifndef GOSSIP_SRC_BUCKET_PAGE_H
#define GOSSIP_SRC_BUCKET_PAGE_H

#include "bucket/bucket.h"

#define BUCKET_PAGE_MALFORMED                                                                                \
    "the bucket's listing is malformed, unsorted or does not advance; check the server"

/* The entry is borrowed. A non-zero result ends the call and is returned. */
typedef int bucket_page_fn(void *context, const struct gossip_bucket_listed *entry);
/* Visits the entries of an untrusted page. last_key is the key after which the page begins, and becomes that of the last
 * entry visited. Errors: MALFORMED. */
int bucket_page_read(const struct bucket_answer *page, char last_key[GOSSIP_BUCKET_KEY_MAX + 1],
                     bucket_page_fn *visit, void *context, bool *ret_has_more);
/* Whether the key is that of a data object. */
bool bucket_page_parse_object(const char *key, struct replica_id *ret_id);

#endif
