#include "fs/files/file_name.h"

#include "gossip/partial.h"

#include <stdio.h>
#include <string.h>

void node_file_name_of_path(const struct gossip_peer *peer, const struct replica_id *volume,
                            struct replica_path path, char ret_text[NODE_FILE_NAME_TEXT])
{
    const struct gossip_volume *record = gossip_control_volume(gossip_peer_control(peer), volume);
    const struct replica_volume *replica = gossip_peer_volume(peer, volume);
    char tag[REPLICA_TAG_NAME_MAX + 1];
    struct replica_path below;
    struct replica_id tree;
    if (!replica_tag_of_tree(path, &tree, &below))
        below = path;
    else if (record != NULL && replica != NULL &&
             replica_tag_find_name(replica_volume_map(replica), &tree, tag) == 0) {
        snprintf(ret_text, NODE_FILE_NAME_TEXT, "%s@%s:/%.*s", record->name, tag, (int)below.size,
                 below.text);
        return;
    }
    snprintf(ret_text, NODE_FILE_NAME_TEXT, "/%.*s", (int)below.size, below.size > 0 ? below.text : "");
}

bool node_file_name_of_content(const struct gossip_peer *peer, const struct replica_id *volume,
                               const struct replica_content_id *content, char ret_text[NODE_FILE_NAME_TEXT])
{
    char path[REPLICA_PATH_MAX + 1];
    const bool is_found = gossip_partial_find_name(peer, volume, content, path);
    node_file_name_of_path(peer, volume, (struct replica_path){path, is_found ? strlen(path) : 0}, ret_text);
    return is_found;
}
