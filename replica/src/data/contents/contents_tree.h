/* The shape of a content's Merkle tree, and what its ids say about its bytes. Pure. */
#ifndef REPLICA_SRC_CONTENTS_TREE_H
#define REPLICA_SRC_CONTENTS_TREE_H

#include "replica/contents.h"
#include "replica/merkle.h"

/* Whether the shape of this content has that piece, and how many bytes it is. */
bool contents_tree_shape(const struct replica_content_id *id, struct replica_piece piece, size_t *ret_n);
uint64_t contents_tree_page_size(const struct replica_content_id *id, uint32_t page); /* in bytes */

/* Whether a chunk with that id is all zeros. */
bool contents_tree_is_hole(const struct replica_content_id *id, uint32_t chunk,
                           const struct replica_hash *hash);
/* The bytes of the pages that are not all zeros, by their ids. A short last page always counts. */
uint64_t contents_tree_data_pages(const struct replica_content_id *id, const struct replica_hash *page_ids);

/* The content id that these chunk ids make. */
void contents_tree_root(const struct replica_hash *ids, uint32_t n, uint64_t length,
                        struct replica_content_id *ret_id);

#endif
