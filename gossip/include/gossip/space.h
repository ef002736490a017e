/* space: what a voter reports when it has no space for a commit. The shell reads it between steps. */
#ifndef GOSSIP_SPACE_H
#define GOSSIP_SPACE_H

#include <stdint.h>

#define GOSSIP_SPACE_ADVICE_SIZE 256

struct gossip_peer;

struct gossip_space_status {
    /* Times since the start that file data of a commit did not fit on this node. A retry counts again. */
    uint64_t refusals;
    /* The size of the history of the volumes that this node votes for, which it cannot evict. */
    uint64_t history_bytes;
};
struct gossip_space_status gossip_space_status(const struct gossip_peer *peer);

/* A clause to append to an error about a full node: the size of its history, and how to free it. It begins
 * with "; ", and is empty if history_bytes is 0. where: "this node" or "a voter". */
void gossip_space_advise(uint64_t history_bytes, const char *where, char ret_text[GOSSIP_SPACE_ADVICE_SIZE]);

#endif
