/* What the shell needs to know about views that were opened before this node had the map (replica/view_partial.h). */
#ifndef GOSSIP_PARTIAL_H
#define GOSSIP_PARTIAL_H

#include "gossip/peer.h"

/* Whether the view's layer has all names, or there is no layer. Otherwise a read may need GOSSIP_PEER_NAMES first. */
bool gossip_partial_has_names(const struct gossip_peer *peer, const struct replica_view *view);
/* Whether any other operation can use the view too. */
bool gossip_partial_is_whole(const struct gossip_peer *peer, const struct replica_view *view);
/* Whether a view of that tag, or with "" of the volume's own tree, can open on a layer without the voters. */
bool gossip_partial_exists(const struct gossip_peer *peer, const struct replica_id *volume, const char *tag);
/* Whether a voter has said that the view's tag has moved, or was deleted. */
bool gossip_partial_is_outdated(const struct gossip_peer *peer, const struct replica_view *view);
/* The replica's totals. Until it has caught up, only the bytes and inodes, as a voter has last reported them. */
struct replica_totals gossip_partial_totals(const struct gossip_peer *peer, const struct replica_id *volume);
/* Whether this node does not follow the volume's commits, because it has read only tags. */
bool gossip_partial_is_dormant(const struct gossip_peer *peer, const struct replica_id *volume);

/* The map in which prefetching finds the names of a content, and their neighbors: a layer that references the content, or else the
 * replica's. Its reads may fail with UNAVAILABLE. It is borrowed until the next step, and its kv is NULL if there is no replica. */
struct replica_map gossip_partial_map_of(const struct gossip_peer *peer, const struct replica_id *volume,
                                         const struct replica_content_id *content);
/* The map of a tag's most recently opened layer, borrowed likewise. If *tree is zero, it is set; otherwise only that tree counts.
 * Its kv is NULL if there is no such layer. */
struct replica_map gossip_partial_map_of_tag(const struct gossip_peer *peer, const struct replica_id *volume,
                                             const char *tag, struct replica_id *tree);
/* Finds a path of a content in that map. ret_text: REPLICA_PATH_MAX + 1 bytes. */
bool gossip_partial_find_name(const struct gossip_peer *peer, const struct replica_id *volume,
                              const struct replica_content_id *content, char *ret_text);

#endif
