/* Freeing history before it expires: when a voter has no space for a commit, or when an operator asks.
 *
 *   reclaim.c   the voter's run: scan, release, delete
 *   shown.c     the poll by which the voter learns what the open views of all live nodes show
 *   history.c   requests to all voters of a volume: for their horizon, to free its history, or to break leases
 *
 * The messages belong to the module replication: docs/internals/protocol-volumes.md, "Freeing history". */
#ifndef GOSSIP_SRC_RECLAIM_H
#define GOSSIP_SRC_RECLAIM_H

#include "gossip/request.h"
#include "gossip/rpc.h"
#include "gossip/space.h"
#include "replica/horizon.h"
#include "replica/reclaim.h"
#include "volume/replication/attached_volume.h"

struct gossip_retention;

enum { MESSAGE_VIEWS_ASK = 16, MESSAGE_VIEWS = 17, MESSAGE_HISTORY_ASK = 18, MESSAGE_HISTORY = 19 };

/* shown.c */

/* The last answer of a live node. */
struct shown_report {
    struct replica_id store;
    struct replica_buffer entries; /* as it sent them; empty: it has never answered */
    bool is_silent;                /* The last poll ended without its answer. */
    bool is_behind;                /* It lacked commits when its entries were last read. */
    uint64_t excused_until_ms;     /* Until then, nothing is kept for the commits that it lacks. */
};

struct retention_shown {
    struct shown_report *reports; /* sorted by store */
    size_t reports_n;
    struct shown_report own;
    struct gossip_rpc_call poll; /* Its targets are in the order of the reports. */
    bool hurries;
    struct replica_id silent; /* a live node that has not answered; zero: none */
    /* The snapshots of one volume: first those of other nodes, then this node's own. They borrow from the reports. */
    struct replica_id volume;
    struct replica_shown *shown;
    size_t remote_n, shown_n, shown_capacity;
};

/* Asks all live nodes. hurries: nodes that lack commits should pull them now. Errors: NOMEM. */
int retention_shown_poll(struct gossip_retention *retention, bool hurries);
/* Whether the poll has a result. It then has one for every live node, if only from an earlier poll. */
bool retention_shown_is_known(struct gossip_retention *retention);
/* What must stay of a volume, as of the last poll. It is valid until the next call. Errors: NOMEM. */
int retention_shown_scope(struct gossip_retention *retention, const struct attached_volume *attached,
                          uint64_t now_ms, struct replica_reclaim_scope *ret_scope);
/* The nodes that lack commits have had time enough to catch up. */
void retention_shown_excuse(struct gossip_retention *retention, uint64_t now_ms);
extern const struct gossip_rpc_handler retention_shown_handlers[];
void retention_shown_close(struct retention_shown *shown);

/* reclaim.c */

/* A content that has lost a reference in the map. */
struct reclaim_leftover {
    struct replica_content_id content;
    struct replica_id volume;
    bool is_early; /* It was released, and had not expired. */
};

struct reclaim_run {
    enum {
        RECLAIM_IDLE,
        RECLAIM_DELETING,
        RECLAIM_PAUSED,
        RECLAIM_POLLING,
        RECLAIM_SCANNING,
        RECLAIM_RELEASING
    } phase;
    struct replica_id volume; /* whose history an operator wants freed; zero: space is needed */
    uint64_t needed, freed;   /* bytes */
    uint64_t waiting_since_ms, resume_ms, scan_ms, busy_ms;
    size_t deletions_left; /* leftovers to examine before the run goes on */
    struct replica_reclaim found;
    struct replica_id scanning; /* the volume in hand */
    bool is_scanned, has_released;
    size_t next; /* candidate */
    unsigned retries;
    uint64_t steps; /* of work so far, for those who wait */
    struct gossip_space_holders holders;
};

struct retention_reclaim {
    struct reclaim_run run;
    struct reclaim_leftover *leftovers; /* a ring; NULL until the first one */
    size_t leftovers_first, leftovers_n;
    /* The last run that has found too little: its answer holds for a while. */
    struct {
        uint64_t at_ms, until_ms, free_bytes, applied;
    } refusal;
    uint64_t started_ms, freed_bytes, freeing_steps;
};

/* Makes space for data of a commit: evicts cached data, and then frees history. is_fetch: as for retention_evict_for_fetch.
 * Returns 0 if something was freed. Errors: BUSY (ask again), NOSPACE, IO, NOMEM. */
int retention_reclaim_for_commit(struct gossip_retention *retention, uint64_t bytes, bool is_fetch,
                                 struct gossip_update *update);
/* Starts to free all history of a volume. False: another run is under way. retention_history_freed hears of the end. */
bool retention_reclaim_volume(struct gossip_retention *retention, const struct replica_id *volume,
                              struct gossip_update *update);
/* A bounded part of the run. */
int retention_reclaim_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update);
/* Remembers the contents whose references the step's sweeps have removed. */
void retention_reclaim_note_expired(struct gossip_retention *retention, struct gossip_update *update);
/* The same for a content that has lost its last lease. */
void retention_reclaim_note_leftover(struct gossip_retention *retention, const struct replica_id *volume,
                                     const struct replica_content_id *content);
/* A lease that kept the content has ended: it is deleted for the next commit that needs space, or by collection soon. */
void retention_reclaim_note_lapsed(struct gossip_retention *retention, const struct replica_id *volume,
                                   const struct replica_content_id *content, struct gossip_update *update);
void retention_reclaim_close(struct retention_reclaim *reclaim);
/* As gossip_space_status. */
struct gossip_space_status retention_reclaim_status(const struct gossip_retention *retention);
/* As gossip_space_take_freed. */
bool retention_reclaim_take_freed(struct gossip_retention *retention, struct gossip_space_freed *ret_freed);

/* history.c */

#define HISTORY_JOBS_MAX                                                                                     \
    16 /* requests to free history that a voter remembers; further ones are repeated until they fit */

/* A voter's side of a request to free history. */
struct history_job {
    enum { JOB_NONE, JOB_DONE, JOB_WAITING, JOB_RUNNING } state;
    struct replica_id asker, volume;
    uint64_t round, began_ms;
    struct replica_vector applied; /* The run waits until the voter has these commits. */
    uint64_t freed;
    struct gossip_space_holders holders;
};

struct retention_history {
    struct replica_list requests;
    struct history_job *jobs; /* HISTORY_JOBS_MAX; NULL until the first one */
};

/* GOSSIP_PEER_HORIZON, GOSSIP_PEER_FREE_HISTORY, GOSSIP_PEER_BREAK_LEASES, and the horizon for the GOSSIP_PEER_VIEW_OPEN of a cut. Errors: NOMEM. */
int retention_history_request(struct gossip_retention *retention, const struct gossip_peer_request *asked,
                              struct gossip_update *update);
int retention_history_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update);
void retention_history_freed(struct gossip_retention *retention, uint64_t bytes,
                             const struct gossip_space_holders *holders, struct gossip_update *update);
extern const struct gossip_rpc_handler retention_history_handlers[];
/* Ends all requests with that error. */
void retention_history_fail(struct gossip_retention *retention, int code, const char *reason,
                            struct gossip_update *update);
void retention_history_close(struct retention_history *history);

#endif
