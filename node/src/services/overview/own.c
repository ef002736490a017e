/* This node's own sheet. */
#include "fs/files/file_name.h"
#include "services/overview/inside.h"

#include <stdlib.h>
#include <string.h>

/* A name for people. It lies in the map, or this node does not know it yet. */
static void find_path(const struct gossip_peer *peer, struct node_sheet_transfer *transfer)
{
    char name[NODE_FILE_NAME_TEXT];
    const char *path;
    node_file_name_of_content(peer, &transfer->swarm.volume, &transfer->swarm.content, name);
    path = name + (name[0] == '/');
    transfer->path[0] = '\0';
    if (strlen(path) <= NODE_SHEET_PATH_MAX)
        memcpy(transfer->path, path, strlen(path) + 1);
}

void overview_own_look(struct node_overview *overview, uint64_t now_ms)
{
    const struct gossip_peer *peer = node_get_peer(overview->node);
    const struct gossip_swarm *swarm = gossip_peer_swarm(peer);
    struct gossip_swarm_transfer *transfers;
    struct node_sheet *own = &overview->own;
    struct gossip_swarm_status status;
    if (overview->looked_ms != 0 && now_ms < overview->looked_ms + OVERVIEW_FRESH_MS)
        return;
    transfers = calloc(NODE_SHEET_TRANSFERS_MAX, sizeof *transfers);
    if (transfers == NULL)
        return;
    overview->looked_ms = now_ms;
    gossip_swarm_status(swarm, &status);
    own->rates = gossip_swarm_report_rates(swarm, now_ms);
    own->limit = overview->load.now;
    own->fetching = status.fetches;
    own->saved_bytes = status.saved_received_bytes;
    own->transfers_n =
        gossip_swarm_report_transfers(swarm, now_ms, transfers, NODE_SHEET_TRANSFERS_MAX, &own->more);
    for (size_t i = 0; i < own->transfers_n; i++) {
        own->transfers[i].swarm = transfers[i];
        find_path(peer, &own->transfers[i]);
    }
    free(transfers);
}
