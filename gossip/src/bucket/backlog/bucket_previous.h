/* Finds the version of a file from which a content of the backlog can inherit locations. */
#ifndef GOSSIP_SRC_BUCKET_PREVIOUS_H
#define GOSSIP_SRC_BUCKET_PREVIOUS_H

#include "replica/volume.h"

/* The newest version at a path of the content that verified locations cover. Its length is 0 if there is none among the recent
 * ones. Errors: CORRUPT, IO, NOMEM. */
int bucket_previous_find(const struct replica_volume *replica, const struct replica_content_id *content,
                         size_t *reads, struct replica_content_id *ret_previous);

#endif
