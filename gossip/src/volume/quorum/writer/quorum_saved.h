/* The bytes that differences have saved while a view's uncommitted files were sent, for the result of its next commit. */
#ifndef GOSSIP_SRC_QUORUM_SAVED_H
#define GOSSIP_SRC_QUORUM_SAVED_H

#include "replica/view.h"

#define QUORUM_SAVED_VIEWS 16 /* The next view replaces the oldest, whose commit then reports too little. */

struct gossip_committed;

struct quorum_saved {
    struct replica_id views[QUORUM_SAVED_VIEWS];
    uint64_t bytes[QUORUM_SAVED_VIEWS];
    size_t next;
    /* Fills in which files of the view's commit were sent whole. It may be NULL. */
    void (*explain)(void *context, const struct replica_id *view, struct gossip_committed *committed);
    void *context;
};

void quorum_saved_add(struct quorum_saved *saved, struct replica_views *views,
                      const struct replica_content_id *content, uint64_t bytes);
/* Returns the view's count, and resets it. */
uint64_t quorum_saved_take(struct quorum_saved *saved, const struct replica_id *view);

#endif
