/* A cache that returns may have been forgotten, so purges may have been confirmed without it. After a start, and after the cluster has
 * taken it for dead, it asks the voters for their purges. It defers reads of a volume while it has missed one:
 *
 *   asking ──a voter has other purges──▶ behind ──a voter has the same purges, and the views have lost the files──▶ done
 *
 * After a start it also defers them while it is asking, but only briefly, because cached reads must work without the voters. */
#ifndef GOSSIP_SRC_RETENTION_PURGE_RETURN_H
#define GOSSIP_SRC_RETENTION_PURGE_RETURN_H

#include "retention/retention.h"

#define PURGE_RETURN_WAIT_MS 2000 /* for the first answer after a start: a join and a handshake */

struct purge_returns {
    struct gossip_retention *retention; /* The peer sets it, and zeroes the rest. */
    struct replica_list checks;         /* at most one for each attached volume */
    uint32_t incarnation;
    uint64_t rounds;
};

/* These run within a step, which a lack of memory fails. */
void purge_return_start(struct purge_returns *returns);
void purge_return_tick(struct purge_returns *returns);
/* The volume's entry in the registry has changed. A former voter learns only then that it has become a cache. */
void purge_return_follow(struct purge_returns *returns, const struct replica_id *volume);

bool purge_return_defers(const struct purge_returns *returns, const struct replica_id *volume);
void purge_return_close(struct purge_returns *returns);

#endif
