/* The readiness check: whether another voter may be stopped now. */
#ifndef GOSSIP_SRC_QUORUM_READINESS_H
#define GOSSIP_SRC_QUORUM_READINESS_H

#include "volume/quorum/quorum.h"

struct quorum_readiness {
    struct gossip_quorum *quorum;  /* borrowed */
    struct readiness_check *check; /* NULL: no check is running */
};

/* The answer goes to `token`. Errors: NOMEM. */
int quorum_readiness_begin(struct quorum_readiness *readiness, uint64_t token, uint64_t now_ms,
                           struct gossip_update *update);
void quorum_readiness_continue(struct quorum_readiness *readiness, uint64_t now_ms,
                               struct gossip_update *update);
/* Looks at a message that its module has accepted. */
void quorum_readiness_receive(struct quorum_readiness *readiness, enum gossip_module module,
                              const struct gossip_message *message, struct gossip_update *update);
/* Ends the running check, if there is one, with that error. */
void quorum_readiness_fail(struct quorum_readiness *readiness, int code, const char *reason,
                           struct gossip_update *update);
void quorum_readiness_close(struct quorum_readiness *readiness);

#endif
