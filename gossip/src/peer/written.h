/* What a peer does for differences when contents are written, fetched and committed. Each context is the peer. */
#ifndef GOSSIP_SRC_PEER_WRITTEN_H
#define GOSSIP_SRC_PEER_WRITTEN_H

#include "peer/peer.h"

/* This node has written the content. has_base: the shell has found a good base by its path. Errors: NOMEM. */
int peer_written_note(struct gossip_peer *peer, const struct replica_id *volume,
                      const struct replica_content_id *content, bool has_base);
/* The `explain` of struct quorum_saved. */
void peer_written_explain(void *context, const struct replica_id *view, struct gossip_committed *committed);

/* bases.c */

/* An earlier file with the content's name, stored here or not. Length 0: there is none. */
struct replica_content_id peer_bases_namesake(const struct gossip_peer *peer, const struct replica_id *volume,
                                              const struct replica_content_id *content,
                                              struct replica_path path);
/* A fetch has ended. A content with a base is probably the base of the next one. */
void peer_bases_note_fetched(struct gossip_peer *peer, const struct replica_id *volume,
                             const struct replica_content_id *content);
/* The `superseded` of struct gossip_swarm_directory. */
void peer_bases_supersede(void *context, const struct replica_content_id *content);

#endif
