/* The step that is running. The peer keeps it up to date, and its modules borrow it. */
#ifndef GOSSIP_SRC_RUNNING_H
#define GOSSIP_SRC_RUNNING_H

#include "gossip/step.h"

struct gossip_running {
    struct gossip_time time;
    struct gossip_update *update;
    uint64_t batch;  /* the number that the update will get */
    uint64_t synced; /* Every batch up to this one is durable. */
    int failed;      /* the code with which the store has failed; 0: it has not */
};

#endif
