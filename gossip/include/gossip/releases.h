/* releases: a tree that any live mount keeps (replica/release.h) can be opened by its name on every node.
 * docs/internals/protocol-partial.md, "Releases", is the specification. Call these functions between steps. */
#ifndef GOSSIP_RELEASES_H
#define GOSSIP_RELEASES_H

#include "replica/view_partial.h"

struct gossip_peer;

/* Whether a mount keeps that view of a tag's tree. It runs within a step. */
typedef bool gossip_releases_keeps_fn(void *context, const struct replica_view *view);
/* A mount may have begun to keep a release. The peer tells the voters in its next step, and notices the end by itself. context
 * stays borrowed for as long as the peer steps. */
void gossip_releases_announce(const struct gossip_peer *peer, gossip_releases_keeps_fn *keeps, void *context);

#endif
