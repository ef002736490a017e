/* The part of handover.c that the fetches of leased data use. leased.h declares the rest. */
#ifndef GOSSIP_SRC_HANDOVER_H
#define GOSSIP_SRC_HANDOVER_H

#include "retention/retention.h"

/* Whether a voter is alive, and its store has not failed. */
bool retention_handover_can_answer(const struct gossip_retention *retention, const struct replica_id *voter);

#endif
