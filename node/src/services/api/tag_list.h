/* tag_list: figures about all tags of a volume. Loop thread only. */
#ifndef NODE_API_TAG_LIST_H
#define NODE_API_TAG_LIST_H

#include "replica/volume.h"

/* Returns how many of the volume's inodes belong to its tags. Incomplete trees are not counted. It reads all pointers. */
uint64_t api_tag_list_count_inodes(const struct replica_volume *volume);

#endif
