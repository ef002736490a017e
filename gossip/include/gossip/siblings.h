/* Where a content that a program reads lies in its volume, for prefetching. */
#ifndef GOSSIP_SIBLINGS_H
#define GOSSIP_SIBLINGS_H

#include "replica/map.h"

/* Writes the content's current path to `text`, and returns it. It is empty if there is none, or if there are several and
 * is_unique is set. A copy in a tag is used only if the content has no other name. */
struct replica_path gossip_siblings_name(const struct replica_map *map,
                                         const struct replica_content_id *content, bool is_unique,
                                         char text[REPLICA_PATH_MAX + 1]);

/* A hash that is equal for names that differ only in their digits. */
uint64_t gossip_siblings_pattern(struct replica_path name);

#endif
