/* releases: a tree that any live mount keeps (replica/release.h) can be opened by its name on every node.
 * docs/internals/protocol-partial.md, "Releases", is the specification. Call these functions between steps. */
#ifndef GOSSIP_RELEASES_H
#define GOSSIP_RELEASES_H

#include "replica/release.h"

struct gossip_peer;

/* Whether a mount keeps that view of a tag's tree. It runs within a step. */
typedef bool gossip_releases_keeps_fn(void *context, const struct replica_view *view);
/* A mount may have begun to keep a release. The peer tells the voters in its next step, and notices the end by itself. context
 * stays borrowed for as long as the peer steps. */
void gossip_releases_announce(const struct gossip_peer *peer, gossip_releases_keeps_fn *keeps, void *context);

/* With this version, GOSSIP_PEER_VIEW_OPEN opens a release of that tag only, and follows no link in `sub`. tree is not zero. */
static inline struct replica_view_version gossip_releases_version(struct replica_view_version tag,
                                                                  const struct replica_id *tree)
{
    tag.stamp.commit = *tree;
    return tag;
}
static inline bool gossip_releases_is_version(const struct replica_view_version *version)
{
    return version->kind == REPLICA_VIEW_TAG && !replica_id_is_zero(&version->stamp.commit);
}

#endif
