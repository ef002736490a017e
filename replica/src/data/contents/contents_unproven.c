#include "replica/contents_unproven.h"

int replica_contents_unproven_begin(struct replica_contents *contents, const struct replica_content_id *id)
{
    return contents->ops->unproven->begin(contents, id);
}

void replica_contents_unproven_end(struct replica_contents *contents, const struct replica_content_id *id)
{
    contents->ops->unproven->end(contents, id);
}

int replica_contents_unproven_match(struct replica_contents *contents, const struct replica_content_id *id,
                                    uint32_t page, struct replica_matches *ret_matches)
{
    return contents->ops->unproven->match(contents, id, page, ret_matches);
}

int replica_contents_unproven_accept(struct replica_contents *contents, const struct replica_content_id *id,
                                     uint32_t page)
{
    return contents->ops->unproven->accept(contents, id, page);
}
