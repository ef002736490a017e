/* file_name: how messages name a file of a volume. Loop thread only. */
#ifndef NODE_FILE_NAME_H
#define NODE_FILE_NAME_H

#include "gossip/peer.h"
#include "platform/config/version_word.h"

#define NODE_FILE_NAME_TEXT (VERSION_WORD_MAX + REPLICA_PATH_MAX + 3)

/* Writes "/PATH", or "VOL@TAG:/PATH" for a path in the tree of a tag. */
void node_file_name_of_path(const struct gossip_peer *peer, const struct replica_id *volume,
                            struct replica_path path, char ret_text[NODE_FILE_NAME_TEXT]);
/* The same for any file that has or had this content. If this node knows none, it writes "/" and returns false. */
bool node_file_name_of_content(const struct gossip_peer *peer, const struct replica_id *volume,
                               const struct replica_content_id *content, char ret_text[NODE_FILE_NAME_TEXT]);

#endif
