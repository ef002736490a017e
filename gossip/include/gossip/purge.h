/* purge: how far this node has carried out the purges of its volumes (replica/purge.h), and the part that is left to the shell.
 *
 * The peer deletes records and contents. Their bytes can outlive that in the store's files, so the shell then *wipes* the
 * store. All functions are called between steps. */
#ifndef GOSSIP_PURGE_H
#define GOSSIP_PURGE_H

#include "gossip/peer.h"
#include "gossip/survey.h"

enum gossip_purge_progress gossip_purge_progress(const struct gossip_peer *peer,
                                                 const struct replica_id *volume);

/* The purges of its volume whose data the view no longer shows. An op list that copies from the view has to state this
 * number. A view of an earlier state counts them only once this node has erased its old versions. */
uint64_t gossip_purge_count_in_view(const struct gossip_peer *peer, const struct replica_view *view);

/* The barrier: returns 0 once this node has erased the purged versions, and no online node has a commit in flight that may publish
 * them again. A reload that begins then shows every copy that a racing commit has made.
 *
 * This node must have applied the purge. *survey is NULL at first, and the caller destroys it. id is random.
 * Errors: AGAIN (poll again soon), BUSY (a node is not ready; poll again after a pause), DELETED, NOMEM. */
int gossip_purge_poll_barrier(const struct gossip_peer *peer, const struct replica_id *volume,
                              const struct replica_id *id, struct gossip_survey **survey);

void gossip_purge_set_examiner(struct gossip_peer *peer, gossip_survey_examine_fn *examine, void *context);

/* Whether reads of the volume have to wait, because this cache has been away and may have missed a purge. */
bool gossip_purge_defers_reads(const struct gossip_peer *peer, const struct replica_id *volume);

/* Whether a purge has discarded uncommitted changes since the last call. */
bool gossip_purge_take_discarded(struct gossip_peer *peer);

/* Returns true if the shell is to begin a wipe now. It calls gossip_purge_end_wipe before it asks again. */
bool gossip_purge_begin_wipe(struct gossip_peer *peer);
/* Whether that wipe is for a purge of the path. */
bool gossip_purge_wipes_path(const struct gossip_peer *peer, const struct replica_id *volume,
                             struct replica_path path);
/* The next TIMER event records a success. After a failure, gossip_purge_begin_wipe returns true again. */
void gossip_purge_end_wipe(struct gossip_peer *peer, bool has_succeeded);

#endif
