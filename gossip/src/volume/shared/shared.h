/* The module shared gives views with REPLICA_VIEW_SHARED close-to-open consistency. It serves GOSSIP_PEER_PUBLISH,
 * GOSSIP_PEER_CHANGE and GOSSIP_PEER_REFRESH with conditional commits and reloads of the module quorum, and sends no
 * messages of its own. docs/internals/protocol-shared.md is the specification.
 *
 *   shared.c             calls, their timeouts, and the answers of the module quorum
 *   shared_batch.c       publications and changes share commits, and are retried after conflicts
 *   shared_conditions.c  the conditions of such a commit
 *   shared_leftover.c    the changes of a mount that has ended
 *   shared_upload.h      large files send their data while other calls commit
 *   shared_turns.h       a file that has to be merged keeps its rivals waiting
 *   shared_refresh.c     refreshes share quorum rounds, and the snapshot moves
 *
 * A view has state here only while it has work to do, or a fence. */
#ifndef GOSSIP_SRC_SHARED_H
#define GOSSIP_SRC_SHARED_H

#include "gossip/request.h"
#include "replica/condition.h"
#include "replica/list.h"
#include "runtime/running.h"
#include "volume/local/view_edits.h"

#define SHARED_CALLS_MAX 4096 /* of one view; further calls are refused as BUSY */

#define SHARED_FENCED "this mount has lost its locks, so nothing was committed; written data is kept"

struct shared_call {
    struct replica_link link;
    uint64_t token; /* 0: the caller has gone. */
    enum gossip_peer_request_kind kind;
    uint64_t came_ms;
    uint32_t timeout_ms;
    uint64_t round;    /* the first quorum round that began after the call */
    bool awaits_round; /* A change has failed on a snapshot that may be older than the call. */
    uint64_t period;   /* the last tentative period in which the change has failed */
    bool is_alone;     /* It shares no commit, so that a failure is its own. */
    /* A commit of it was refused. A restart would repeat that until the thaw is durable, so the answer waits for a sync. */
    bool was_thawed;
    unsigned conflicts, stalls;
    int (*edit)(void *context, struct replica_view *view, struct replica_kv_batch *log);
    void *context;
    struct replica_message message;
    bool appends, is_stranded, has_diverged;
    struct replica_path_set lost; /* whole paths at which it has overridden another writer */
    struct shared_upload *upload; /* that has its data, or NULL */
    unsigned uploads;             /* so far */
    uint64_t new_bytes;           /* in its batch (shared_review.c) */
    bool is_heavy;
    bool spares_saves;        /* as in its pick */
    bool is_explicit;         /* A user commits a view without a mount. */
    bool awaits_leftovers;    /* It fails if their commit does. */
    struct replica_id object; /* as in its pick */
    size_t path_size;
    char *path; /* It follows the file. */
};

/* The final answer to a request of this module. */
struct shared_answer {
    uint64_t token; /* 0: no request is outstanding. */
    bool has_come, is_durable;
    int code;
    struct replica_buffer payload;
};

struct shared_view {
    struct replica_link link;
    struct gossip_shared *shared;
    struct replica_id id;
    struct replica_view *view; /* valid during shared_step */
    uint64_t progress_ms;
    /* shared_batch.c */
    struct replica_list queue, batch; /* publications and changes: those that wait, and those of the commit */
    struct shared_answer commit;
    bool is_running;             /* The changes of the batch are being made. */
    struct shared_call *running; /* in the queue: the change that has returned AGAIN */
    uint64_t period, period_round, period_generation;
    bool was_tentative;
    bool is_prepared;                 /* The snapshot has moved for the next period. */
    uint64_t ended_batch;             /* the step in which the last tentative period ended */
    uint64_t selected_snapshot;       /* against which the commit was merged */
    bool is_blocked;                  /* as in one of its clashes */
    struct replica_buffer overwrites; /* conditions: the versions that the commit knowingly replaces */
    struct replica_buffer fence;      /* one condition, or none */
    bool has_lost_locks;              /* The fence names no commit, so it can never hold. */
    /* shared_leftover.c */
    bool has_leftovers, commits_leftovers;
    /* shared_upload.h */
    struct replica_list uploads;
    struct replica_buffer
        new_contents; /* an array of the commit's new content ids; empty: it keeps the slot */
    struct replica_buffer small_appends; /* likewise, those that add only a few bytes */
    uint64_t reviewed_ms;
    struct replica_list turns; /* shared_turns.h */
    /* shared_refresh.c */
    struct replica_list refreshes;
    struct shared_answer reload;
    uint64_t rounds_begun, rounds_done;
    bool is_sweeping;
    bool is_move_held; /* A write has to follow its file, and cannot until the commit ends. */
};

struct gossip_shared {
    struct gossip_quorum *quorum;
    const struct view_edits *edits;
    const struct gossip_running *running;
    struct replica_list views;
    uint64_t tokens;
};

/* All pointers are borrowed. */
void shared_init(struct gossip_shared *shared, struct gossip_quorum *quorum, const struct view_edits *edits,
                 const struct gossip_running *running);
void shared_close(struct gossip_shared *shared);

/* Takes up what an earlier life has left in flight. Errors: NOMEM. */
int shared_start(struct gossip_shared *shared);
/* Whether a COMMIT or RELOAD is this module's, because its view is shared. */
bool shared_takes(const struct gossip_shared *shared, const struct gossip_peer_request *request);
/* Errors: NOMEM. */
int shared_request(struct gossip_shared *shared, const struct gossip_peer_request *request);
void shared_cancel(struct gossip_shared *shared, uint64_t token);
/* The store has failed: answers all calls with that error. */
void shared_fail(struct gossip_shared *shared, int code, const char *reason);
/* At the end of each step, and again while shared_has_answers: takes this module's answers out of the update, and does all
 * that can be done. Errors: those of the store. */
int shared_step(struct gossip_shared *shared);
bool shared_has_answers(const struct gossip_shared *shared);

/* Each commit of the view that is proposed from now on carries that VERSION condition (copied; NULL: none). If it does
 * not hold, the commit's calls fail with EXPIRED, and the fence stays. A restart forgets it. Errors: INVALID, NOMEM. */
int shared_set_fence(struct gossip_shared *shared, const struct replica_id *view,
                     const struct replica_condition *fence);
/* As is_small_append of struct gossip_swarm_directory. */
bool shared_upload_is_small_append(const struct gossip_shared *shared,
                                   const struct replica_content_id *content);
void shared_check_invariants(const struct gossip_shared *shared);

/* Between the parts */

struct shared_view *shared_find(const struct gossip_shared *shared, const struct replica_id *view);
/* Sends a request of the view to the module quorum. Its final answer goes into `answer`. */
int shared_ask(struct shared_view *state, struct gossip_quorum_event *event, struct shared_answer *answer);
void shared_forget_answer(struct shared_answer *answer);
/* Each removes the call from its list, and frees it. */
void shared_end_call(struct replica_list *list, struct shared_call *call);
void shared_fail_call(struct shared_view *state, struct replica_list *list, struct shared_call *call,
                      int code, const char *reason);
void shared_pass_failure(struct shared_view *state, struct replica_list *list, struct shared_call *call,
                         const struct shared_answer *answer);

int shared_batch_continue(struct shared_view *state);
/* Returns the calls of the batch to the front of the queue. */
void shared_batch_requeue(struct shared_view *state);
/* Whether a call waits only for the view's slot. */
bool shared_batch_has_ready(const struct shared_view *state);
/* Answers a publication at once if its file has no uncommitted change. */
int shared_batch_answer_if_clean(struct shared_view *state, struct shared_call *call);
/* Whether the error can be due to one file or one change, so that the other calls would succeed without it. */
bool shared_batch_may_be_of_one(int code);

/* Whether batches and the snapshot wait for the view's leftovers. It clears the mark of a view that has none left. */
bool shared_leftover_holds_calls(struct shared_view *state);
int shared_leftover_begin_commit(struct shared_view *state);
int shared_leftover_end_commit(struct shared_view *state);

/* As add_conditions of struct gossip_quorum; context is the module. */
int shared_conditions_add(void *context, struct replica_view *view, const struct replica_buffer *ops,
                          struct replica_buffer *conditions);
/* Whether the view has a fence that does not hold in the state that this node has applied. */
bool shared_conditions_is_fenced(const struct shared_view *state);

int shared_refresh_continue(struct shared_view *state);
/* Whether the node is still rebuilding its map up to the view's snapshot, which shows too little meanwhile. */
bool shared_refresh_is_ahead(const struct shared_view *state);
/* Moves the snapshot to what this node has applied, unless it is ahead or held. Writes and their publications follow
 * their files, and a publication whose file is gone fails. The view must not be tentative. */
int shared_refresh_move(struct shared_view *state);

#endif
