/* The queue of local requests that edit or close a view. Each is called once a step, until it has finished.
 * The edits of a view wait while it is tentative (replica/view_shared.h), at most for the deadline of a commit. */
#ifndef GOSSIP_SRC_VIEW_EDITS_H
#define GOSSIP_SRC_VIEW_EDITS_H

#include "gossip/request.h"
#include "volume/quorum/quorum.h"

#define VIEW_EDITS_MAX 1024 /* in the queue; further ones are refused as BUSY */

/* Caller-owned. It is zero at first, except for the quorum, whose views it edits. */
struct view_edits {
    struct gossip_quorum *quorum; /* borrowed */
    struct view_edit *items;
    size_t n, capacity, turn;
};
void view_edits_close(struct view_edits *edits);

/* GOSSIP_PEER_VIEW_EDIT and GOSSIP_PEER_VIEW_CLOSE. Errors: NOMEM. */
int view_edits_add(struct view_edits *edits, const struct gossip_peer_request *request,
                   struct gossip_time time, struct gossip_update *update);
/* Makes one call of one edit. */
void view_edits_step(struct view_edits *edits, struct gossip_time time, struct gossip_update *update);
bool view_edits_has(const struct view_edits *edits, const struct replica_id *view);
/* The caller with that token has gone. Its edit is not called again, but a view is still closed. */
void view_edits_cancel(struct view_edits *edits, uint64_t token);
/* Answers all callers with that error, and empties the queue. */
void view_edits_fail(struct view_edits *edits, int code, const char *reason, struct gossip_update *update);

#endif
