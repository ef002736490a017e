/* The part of readers_forget.c that the table uses. readers.h declares the rest. */
#ifndef GOSSIP_SRC_READERS_FORGET_H
#define GOSSIP_SRC_READERS_FORGET_H

#include "cluster/readers/readers.h"

/* Whether the node has said that it is ephemeral. If only others have, it is asked. */
bool readers_forget_is_ephemeral(struct gossip_readers *readers, const struct gossip_reader *reader);

#endif
