/* A commit as its writer drives it, and what the writer's parts share. quorum_writer.c draws the phases, and
 * routes to:
 *   quorum_writer_build.c     drafts become contents, the overlay an op list, both a proposal
 *   quorum_writer_reconcile.c the op list is reconciled with other writers' commits
 *   quorum_writer_given.c     op lists that the caller supplies
 *   quorum_writer_store.c     a long op list becomes a content
 *   quorum_writer_upload.c    new data goes to the volume's bucket
 *   quorum_writer_prepare.c   voters are asked to hold the closure
 *   quorum_writer_detach.c    commits that only deliver their data
 *   quorum_writer_gone.c      files whose bytes nobody has any more
 *   quorum_writer_mint.c      the stamp, and who is asked to mint
 *   quorum_writer_sequence.c  conditional commits
 *   quorum_writer_leftover.c  the changes of a writer that is gone
 *   quorum_writer_end.c       thawed, or committed and shown
 *   quorum_writer_beside.c    others' commits that may have written the same names */
#ifndef GOSSIP_SRC_QUORUM_WRITER_H
#define GOSSIP_SRC_QUORUM_WRITER_H

#include "replica/rewind.h"
#include "replica/view_reconcile.h"
#include "volume/quorum/quorum_wire.h"

#define CALLERS_MAX 256 /* callers waiting for one view's commit */

#define QUORUM_DATA_LOST "no node has the data of some files; nothing was committed: try again"

/* A larger file that was appended to is fetched as a difference, which costs a round trip. Carrying it would put all of it
 * into the log of every node at each commit. */
#define CARRIED_EXTENDED_MAX 8192

enum commit_phase {
    COMMIT_SETTLING,  /* drafts become contents */
    COMMIT_BUILDING,  /* overlay becomes op list */
    COMMIT_UPLOADING, /* New data goes to the bucket, if the volume has one. */
    COMMIT_PREPARING, /* voters fetch the closure */
    COMMIT_AWAITING, /* It is prepared, and is detached, or waits for the outcome or the verdict of its group. */
    COMMIT_MINTING,  /* a request to mint may have been sent */
    COMMIT_APPLYING, /* committed; shown here soon */
    COMMIT_LOSING,   /* A condition has failed. The answer waits until this node has applied the rival. */
};

/* What a seat last said of the proposal. */
struct commit_answer {
    bool any, ready, refused;
    bool has_answered; /* in any round under this configuration */
    bool was_ready;    /* A voter that wants its lease renewed becomes ready again, which is no progress. */
    int code;
    uint64_t hlc,
        clock_ms;     /* the highest stamp that it knows, and its clock: the commit's stamp is made of them */
    uint64_t arrived; /* bytes of the closure, as it said last */
    /* By how much `arrived` rose in all: the commit's progress. It is bounded, since one voter that restarts
     * again and again must not keep a commit waiting for ever */
    uint64_t progress;
    uint64_t history_bytes; /* With a refusal for lack of space: the size of the voter's history, */
    struct gossip_space_holders holders; /* and what keeps it. */
};

/* Somebody who waits for a commit. */
struct commit_caller {
    uint64_t token; /* 0: it has gone */
    uint64_t came_ms;
    uint32_t timeout_ms; /* without progress */
    /* Not 0: the request is automatic, and has found leftovers up to this generation. */
    uint64_t leftover_generation;
    enum replica_commit_cause cause;
};

/* What earlier commits have published of changes that were too many for one: the answer adds it all up. */
struct parts {
    struct replica_id id; /* of the last one; zero: there was none */
    struct replica_dot dot;
    uint64_t op_count, byte_count;
    struct replica_buffer lost; /* paths, packed */
    size_t lost_n;
};

/* A content that these seats lack, and this node as well, while nothing of it comes in anywhere. */
struct lacking {
    struct replica_content_id content;
    gossip_seat_set seats;
};

/* What a commit remembers of its upload to the bucket. */
struct commit_upload {
    size_t offset;                     /* The ops before this byte have been added to the stage. */
    uint64_t bytes, total_bytes;       /* its progress */
    char *failure;                     /* why it failed, for users; NULL: it did not */
    bool is_complete;                  /* No new data has to go to the voters. */
    bool may_insist;                   /* If the voters have no space, another attempt may upload more. */
    const struct gossip_quorum *asker; /* Not NULL: it has asked a voter for conflicts. */
    bool is_quiet;                     /* The node pulled no deltas when the commit succeeded. */
    bool is_repeating;                 /* The commit has ended, and that attempt follows. */
    size_t supplied_offset;            /* The ops before this byte are in `supplied`, with their supplies. */
    struct replica_buffer supplied;
    bool is_done;
};

/* What a conditional commit remembers of the sequencer. */
struct commit_sequence {
    struct replica_vector seen;       /* the join of what the ready voters held */
    bool has_majority;                /* They decide, under the configuration that was asked. */
    struct replica_vector refused_at; /* LOSING: what the sequencer had applied */
    uint64_t depose_at_ms;
    uint64_t deposed_minting; /* of the sequencer that it last complained about; 0: none */
    unsigned doublings;       /* of its timeout for a sequencer */
    /* It waits for another writer's turn: the sequencer's first notice (0: none), and until when the latest
     * one holds. */
    uint64_t delayed_since_ms, delayed_until_ms;
};

/* What a commit remembers of its reconciliation. */
struct commit_reconcile {
    struct replica_reconciliation *work; /* NULL until it begins */
    enum replica_reconcile_policy policy;
    bool is_done;
    uint64_t began_ms;                /* by the wall clock */
    uint64_t seen_ms;                 /* the time of the last commit that the replica had applied then */
    uint64_t seen_hlc;                /* the highest stamp that it had applied; 0: unknown */
    uint64_t seen_seq;                /* its apply_seq */
    struct replica_content_id wanted; /* It is being fetched for an append; length 0: none. */
    uint64_t arrived;                 /* bytes of it */
    bool has_conditions;              /* It has added some … */
    size_t given_size;                /* … to so many bytes of the callers' conditions. */
    /* These three outlast a repetition. */
    bool is_wary; /* Saves need conditions too. */
    bool
        is_plain; /* The sequencer refuses what this node's replica allows, so conditions would never hold. */
    unsigned repeats;
};

/* One view's commit in flight. */
struct commit_marking {
    size_t offset;             /* of the next op in the commit's list */
    size_t copied;             /* the end of the last op that was marked */
    struct replica_buffer ops; /* what replaces the list up to there */
};

struct commit {
    struct replica_id view, volume, id;
    enum commit_role role; /* Unless it is plain, it has one caller without a token, for its timeout. */
    enum commit_phase phase;
    bool is_detached; /* `view` is then its own id. */
    struct replica_id former_view;
    struct commit_caller *callers, *later; /* of this commit, and of the next one; at most CALLERS_MAX each */
    size_t callers_n, later_n;
    bool has_no_view;                              /* quorum_writer_given_without_view */
    struct replica_message message, later_message; /* of this commit, and of the next one */
    /* replica/condition.h; of this commit, and of the next one. More may be added until the proposal is made. */
    struct replica_buffer conditions, later_conditions;
    bool is_background;           /* None of its callers has requested it. */
    bool is_requested;            /* One of them has asked for all changes, whatever they replace. */
    uint64_t leftover_generation; /* Not 0: it is the automatic commit of the leftovers up to this one. */
    bool has_leftovers;           /* They are the only reason for `conditions`. */
    bool has_abandoned;           /* Abandoned files are the only reason for `conditions`. */
    struct commit_sequence sequence;
    bool wants_turn;                  /* if it loses (quorum_turns.h) */
    struct replica_conflict conflict; /* when it fails with CONFLICT */
    struct replica_tag_change tag;    /* of a given op list */
    bool withdrawn;                   /* its callers do not want it any more */
    bool again; /* it has ended: the next step begins the commit that `later` waits for, or frees this */
    struct replica_dot dot; /* once committed */
    /* APPLYING: commits of others that went on beside this one, at most one of each actor. The answer waits
     * for them until beside_until_ms (quorum_writer_beside.c) */
    struct replica_dot beside[REPLICA_VECTOR_MAX];
    size_t beside_n;
    uint64_t beside_until_ms;
    uint64_t clock_until_ms; /* PREPARING: when the wait for a third clock ends; 0: none has begun */
    uint64_t time_ms;
    uint64_t draft, settled;        /* SETTLING: the one being settled, 0: none; the last one before */
    struct replica_buffer position; /* BUILDING */
    struct replica_buffer ops;
    bool has_view_ops;                           /* BUILDING: the view has listed all its ops */
    struct commit_reconcile reconcile;           /* BUILDING: follows that */
    struct replica_rewind_completion completion; /* BUILDING: follows the reconciliation */
    struct commit_marking marking;               /* BUILDING: follows the completion */
    bool listed;                                 /* ops has all */
    bool is_given;                               /* The caller supplied the ops. */
    struct replica_id origin;                    /* with origin_contents, as in struct replica_op_list */
    struct replica_buffer origin_contents;
    uint64_t list_purges_n;      /* purges_n of a supplied list */
    struct replica_hash *chunks; /* of a long list, while it becomes a content */
    uint32_t hashed, stored;     /* of its chunks */
    uint64_t op_count, byte_count;
    struct commit_upload upload;
    struct replica_vector deps; /* beyond its view: its locations, or the deps of its parts */
    uint64_t minting;           /* COMMIT_MERGED: only the voters that mint in this epoch may prepare it */
    struct replica_buffer proposal;        /* from PREPARING on */
    struct replica_content_id ops_content; /* kept from collection; length 0: none */
    uint64_t epoch;                        /* PREPARING and MINTING: of the configuration asked */
    enum gossip_phase config_phase;
    struct commit_answer answers[GOSSIP_SEATS_MAX];
    struct lacking lacking[QUORUM_LACKING_MAX];
    size_t lacking_n;
    bool parted;       /* only the first of what its callers wait for: the next commit goes on for them */
    struct parts done; /* … and what came before this part */
    struct replica_stamp stamp; /* MINTING */
    struct replica_id coordinator;
    uint64_t retry_at_ms, retry_ms, progress_at_ms;
};

/* quorum_writer.c */
struct commit *quorum_writer_find(const struct gossip_quorum *quorum, const struct replica_id *view);
/* Adds a commit in phase SETTLING, without an id. NULL: there are too many, or there is no memory. */
struct commit *quorum_writer_add(struct gossip_quorum *quorum, const struct replica_id *view,
                                 const struct replica_id *volume, enum commit_role role);
void quorum_writer_free(struct commit *commit);
/* Moves a commit that has not ended to a phase that may follow its present one. */
void quorum_writer_enter(struct commit *commit, enum commit_phase next);
/* Fails a commit without a stamp: at once, or when the shell has settled the draft in hand. */
int quorum_writer_withdraw(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update);
/* To all of its callers, who are answered with that. */
void quorum_writer_answer_code(struct commit *commit, int code, const char *reason, bool durable,
                               struct gossip_update *update);
/* The callers' own timeouts are about progress, too. */
void quorum_writer_tell_progress(const struct commit *commit, uint64_t bytes, uint64_t total,
                                 struct gossip_update *update);
/* It is one commit for all of its callers: it ends with the most patient. */
uint64_t quorum_writer_deadline(const struct commit *commit);
/* The next retry is due soon. */
void quorum_writer_set_retry(const struct gossip_quorum *quorum, struct commit *commit,
                             struct gossip_time time, struct gossip_update *update);

/* quorum_writer_build.c */
int quorum_writer_build_settle_next(struct commit *commit, struct replica_view *view,
                                    struct gossip_update *update);
int quorum_writer_build_settled(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                struct gossip_update *update);
int quorum_writer_build(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                        const struct gossip_quorum_event *event, struct gossip_update *update);

/* Continues the upload, and proposes the commit once that has ended. */
int quorum_writer_build_upload(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                               const struct gossip_quorum_event *event, struct gossip_update *update);

/* quorum_writer_reconcile.c. Returns AGAIN until the list is reconciled, and BUSY if the commit waits for data or has ended. */
int quorum_writer_reconcile(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                            struct gossip_update *update);
/* The commit is about to be proposed. Errors: TOOBIG, NOMEM. */
int quorum_writer_reconcile_add_conditions(const struct gossip_quorum *quorum, struct commit *commit);
/* A majority is ready. Whether the commit has to be repeated with conditions. */
bool quorum_writer_reconcile_is_late(const struct gossip_quorum *quorum, const struct commit *commit);
/* The sequencer has refused the commit, and this node has the rival. Whether a repetition can succeed. */
bool quorum_writer_reconcile_may_repeat(const struct gossip_quorum *quorum, const struct commit *commit);
int quorum_writer_reconcile_repeat(struct gossip_quorum *quorum, struct commit *commit,
                                   struct gossip_update *update);
/* Whether the commit needs that content for a merged file. */
bool quorum_writer_reconcile_refers(const struct commit *commit, const struct replica_content_id *content);
/* The commit has ended. */
void quorum_writer_reconcile_end(struct commit *commit, struct gossip_update *update);

/* quorum_writer_resume.c */
/* Drives a commit that has its proposal and was stamped earlier, or elsewhere. Errors: CORRUPT, NOMEM. */
int quorum_writer_resume(struct gossip_quorum *quorum, struct commit *commit,
                         const struct replica_stamp *stamp, struct gossip_update *update);
/* Resumes or ends the commits that the views had when the node stopped. Errors: CORRUPT, IO, NOMEM. */
int quorum_writer_resume_all(struct gossip_quorum *quorum, struct gossip_update *update);

/* quorum_writer_upload.c */
bool quorum_writer_upload_is_due(const struct gossip_quorum *quorum, const struct commit *commit);
/* A draft of the commit has become that content. Errors: NOMEM. */
int quorum_writer_upload_note_written(const struct gossip_quorum *quorum, const struct commit *commit,
                                      const struct replica_content_id *content);
/* The same for all uncommitted data of a view, after a restart. Errors: CORRUPT, IO, NOMEM. */
int quorum_writer_upload_recall_written(const struct gossip_quorum *quorum, struct replica_view *view);
/* AGAIN until the commit can be proposed, or has ended. */
int quorum_writer_upload(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update);
/* A commit has succeeded. If it has uploaded data, it waits for concurrent commits only until a voter has found no
 * conflict. In a crowd of writers, that also ends the wait for the commit itself. Errors: NOMEM. */
int quorum_writer_upload_ask_conflicts(const struct gossip_quorum *quorum, struct commit *commit,
                                       const struct attached_volume *attached);
/* The commit has ended. */
void quorum_writer_upload_end(const struct gossip_quorum *quorum, struct commit *commit);
/* DELETED or READONLY, with a constant reason, if the volume takes no commits; otherwise 0. */
int quorum_writer_upload_refusal(const struct gossip_volume *volume, const char **ret_reason);
/* Ends a commit whose upload has failed. cause: why the voters cannot take the data instead. */
int quorum_writer_upload_fail(struct gossip_quorum *quorum, struct commit *commit, int code,
                              const char *cause, struct gossip_update *update);
/* The voters have no space, for example because a location was retired: repeats the commit, and uploads all that is not
 * covered. REFUSED: that would not help, and nothing has changed. */
int quorum_writer_upload_insist(struct gossip_quorum *quorum, struct commit *commit,
                                struct gossip_update *update);

/* quorum_writer_given.c. Returns true if the request has an op list that cannot be committed, and was answered. */
bool quorum_writer_given_refuses(const struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                 const struct replica_view_info *view, struct gossip_update *update);
/* Copies the ops and freezes the view. Errors: NOTFOUND (the list is empty, and no confirmation is due), NOMEM. */
int quorum_writer_given_freeze(const struct gossip_quorum *quorum, struct commit *commit,
                               struct replica_view *view, const struct replica_id *id,
                               const struct replica_op_list *ops, struct gossip_update *update);
/* Begins a voter's own commit, as of the catalog (replica/catalog.h). It has no file data, no view and no journal, so a
 * restart forgets it. */
int quorum_writer_given_without_view(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                     struct gossip_update *update);
/* Moves the ops of a commit that has ended into an empty list, so that they can be committed again. */
void quorum_writer_given_take(struct commit *commit, struct replica_op_list *ret_list);
/* The commit has ended. A supplied list cannot be built again, so callers that still wait for it get an error. */
void quorum_writer_given_end(struct commit *commit, struct gossip_update *update);
/* The data that the ops reference exists on no node that can be reached. */
int quorum_writer_given_fail_gone(struct gossip_quorum *quorum, struct commit *commit,
                                  struct gossip_update *update);

/* quorum_writer_store.c: makes the list a content, ops_content; AGAIN until 0. Errors: as of
 * replica_contents_ingest. */
int quorum_writer_store_list(const struct gossip_quorum *quorum, struct commit *commit);
bool quorum_writer_store_has_begun(const struct commit *commit);
void quorum_writer_store_forget(struct commit *commit);

/* quorum_writer_prepare.c */
int quorum_writer_prepare_start(struct gossip_quorum *quorum, struct commit *commit,
                                const struct gossip_quorum_event *event, struct gossip_update *update);
/* Tells one voter, or all, that an id was given up. */
void quorum_writer_prepare_send_abandon(const struct replica_id *volume, const struct replica_id *commit,
                                        const struct replica_id *voters, size_t n,
                                        struct gossip_update *update);
/* Tells all seats that the commit's proposal, if it has one, will never be minted. */
void quorum_writer_prepare_abandon(const struct gossip_quorum *quorum, const struct commit *commit,
                                   struct gossip_update *update);
/* The bytes of the closure that voters have, and those that they will have in the end. */
void quorum_writer_prepare_progress(const struct commit *commit,
                                    const struct gossip_configuration *configuration, uint64_t *ret_bytes,
                                    uint64_t *ret_total);
/* What has become of the changes of a commit that fails, for its reason. */
const char *quorum_writer_prepare_describe_outcome(const struct gossip_quorum *quorum,
                                                   const struct commit *commit);
/* Whether its seats were asked under the configuration that is in force. */
bool quorum_writer_prepare_is_current(const struct commit *commit, const struct gossip_volume *volume);
/* To all voters that are not ready. */
void quorum_writer_prepare_send(const struct gossip_quorum *quorum, struct commit *commit,
                                const struct gossip_configuration *configuration,
                                struct gossip_update *update);
int quorum_writer_prepare_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                  struct replica_pack_reader *reader, struct commit *commit,
                                  const struct gossip_volume *volume, struct gossip_update *update);
/* Goes on without the third clock once the wait for it has ended. */
int quorum_writer_prepare_tick(struct gossip_quorum *quorum, struct commit *commit,
                               const struct gossip_quorum_event *event, struct gossip_update *update);

/* There was no progress for as long as the callers wait: ends the commit, and says what is known of the
 * reason. */
int quorum_writer_prepare_expire(struct gossip_quorum *quorum, struct commit *commit,
                                 struct gossip_update *update);

/* quorum_writer_detach.c */
bool quorum_writer_detach_is_possible(const struct gossip_quorum *quorum, const struct commit *commit);
/* Thaws the view, which can then begin another commit. Errors: NOMEM. */
int quorum_writer_detach(struct commit *commit, struct replica_view *view, struct gossip_update *update);
void quorum_writer_detach_prepared(struct commit *commit, struct gossip_update *update);
/* id: of the commit, of its former view, or of its volume. NULL: there is no such detached commit. */
struct commit *quorum_writer_detach_find(const struct gossip_quorum *quorum, const struct replica_id *id);
/* Abandons all such commits. A caller that still waits gets that error. */
void quorum_writer_detach_end(const struct gossip_quorum *quorum, const struct replica_id *id, int code,
                              const char *reason, struct gossip_update *update);

/* quorum_writer_gone.c: what a seat says that it lacks. */
void quorum_writer_gone_note(const struct gossip_quorum *quorum, struct commit *commit, int seat,
                             const struct quorum_prepared *prepared);
/* Whether the commit has purged data, or has long been waiting for data that no node supplies. */
bool quorum_writer_gone_is_stuck(const struct gossip_quorum *quorum, const struct commit *commit);
/* *ret_gone: nobody has the bytes of a file any more. The commit is thawed without it, and its callers
 * know. */
int quorum_writer_gone_end(struct gossip_quorum *quorum, struct commit *commit,
                           const struct gossip_volume *volume, struct gossip_update *update, bool *ret_gone);

/* quorum_writer_mint.c: a majority is ready. */
int quorum_writer_mint(struct gossip_quorum *quorum, struct commit *commit,
                       const struct gossip_configuration *configuration,
                       const struct gossip_quorum_event *event, struct gossip_update *update);
/* Whether the stamp should wait, briefly, because two clocks disagree and a live voter has yet to report a third. */
bool quorum_writer_mint_awaits_clock(const struct gossip_quorum *quorum, struct commit *commit,
                                     const struct gossip_configuration *configuration,
                                     struct gossip_time time, struct gossip_update *update);
/* The control log has decided to commit a merged commit with that stamp. */
int quorum_writer_mint_decided(struct gossip_quorum *quorum, struct commit *commit, uint64_t hlc,
                               const struct gossip_quorum_event *event, struct gossip_update *update);
/* False: no voter is prepared. */
bool quorum_writer_mint_choose(struct gossip_quorum *quorum, struct commit *commit,
                               const struct gossip_configuration *configuration);
void quorum_writer_mint_send(const struct gossip_quorum *quorum, struct commit *commit,
                             struct gossip_update *update);
/* A commit that has its stamp, but whose bytes are nowhere any more, can neither be prepared nor given up. It
 * ends when the floor has passed its stamp (quorum_expiry.h). This asks the voters whether that is so; none
 * mints by it. */
void quorum_writer_mint_ask_whether_expired(struct gossip_quorum *quorum, const struct commit *commit,
                                            const struct gossip_configuration *configuration,
                                            struct gossip_update *update);
int quorum_writer_mint_receive_outcome(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                       struct replica_pack_reader *reader, struct commit *commit,
                                       const struct gossip_volume *volume, struct gossip_update *update);
/* Ends the commit if this node's log shows that it was committed. patient: not if the coordinator is another
 * node, whose answer will also say which commits it met. */
int quorum_writer_mint_look_for_own(struct gossip_quorum *quorum, struct commit *commit, bool patient,
                                    struct gossip_time time, struct gossip_update *update);

/* quorum_writer_sequence.c: puts the conditions into a proposal, with the one that the creation of a tag implies. Errors: NOMEM. */
int quorum_writer_sequence_propose(struct commit *commit, struct replica_delta *proposal);
void quorum_writer_sequence_send(const struct gossip_quorum *quorum, const struct commit *commit,
                                 const struct replica_id *voter, bool is_probe, struct gossip_update *update);
/* A voter has answered AGAIN. From the sequencer, that means that the commit waits for a turn, which counts
 * as progress. */
void quorum_writer_sequence_hear_delay(const struct gossip_quorum *quorum, struct commit *commit,
                                       const struct gossip_configuration *configuration,
                                       const struct replica_id *from, struct gossip_update *update);
/* Has the sequencer replaced if only its silence holds the commit up. */
void quorum_writer_sequence_watch(struct gossip_quorum *quorum, struct commit *commit,
                                  struct gossip_update *update);
int quorum_writer_sequence_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                   struct replica_pack_reader *reader, struct commit *commit,
                                   const struct gossip_volume *volume, struct gossip_update *update);
/* Ends a commit in phase LOSING once the rival is applied here, or at the deadline. */
int quorum_writer_sequence_lose(struct gossip_quorum *quorum, struct commit *commit, uint64_t deadline_ms,
                                struct gossip_update *update);

/* quorum_writer_leftover.c. The view has just been frozen. Errors: NOMEM. */
int quorum_writer_leftover_begin(struct commit *commit, struct replica_view *view);
/* The draft that is being settled lacks a part that no node has. Returns 0 if it was a leftover, and has been dropped. Errors:
 * NOTFOUND (it stays), CORRUPT, IO, NOMEM. */
int quorum_writer_leftover_drop_draft(struct commit *commit, struct replica_view *view,
                                      struct gossip_update *update);
/* Whether the commit has to fail with CONFLICT without asking the voters. */
bool quorum_writer_leftover_is_incomplete(const struct commit *commit, const struct replica_view *view);
/* The op list has grown from that offset on. Errors: CORRUPT, IO, NOMEM. */
int quorum_writer_leftover_note_ops(const struct commit *commit, struct replica_view *view, size_t offset);
/* The op list and the other conditions are complete. Errors: TOOBIG, CORRUPT, IO, NOMEM. */
int quorum_writer_leftover_add_condition(struct commit *commit, struct replica_view *view);
/* Whether a commit that fails with that code has to set its changes aside. view may be NULL. */
bool quorum_writer_leftover_has_lost(const struct commit *commit, const struct replica_view *view, int code);
/* Does so, after the thaw. Errors: CORRUPT, IO, NOMEM. */
int quorum_writer_leftover_set_aside(const struct gossip_quorum *quorum, struct commit *commit,
                                     struct replica_view *view, struct gossip_update *update);

/* quorum_writer_abandoned.c. The view has just been frozen. Errors: NOMEM. */
int quorum_writer_abandoned_begin(struct commit *commit, const struct replica_view *view);
/* After the thaw of a commit that has failed with that code. Returns 0 if its abandoned files have been set aside, so that
 * it can be repeated. view may be NULL. Errors: NOTFOUND (the failure stands), CORRUPT, IO, NOMEM. */
int quorum_writer_abandoned_set_aside(const struct gossip_quorum *quorum, const struct commit *commit,
                                      struct replica_view *view, int code, struct gossip_update *update);

/* quorum_writer_end.c: it certainly did not happen. */
int quorum_writer_end_fail(struct gossip_quorum *quorum, struct commit *commit, int code, const char *reason,
                           struct gossip_update *update);
/* The same, if changes are reverted. Those who wait for the next commit fail too, because they have also asked for them. */
int quorum_writer_end_revert(struct gossip_quorum *quorum, struct commit *commit, int code,
                             const char *reason, struct gossip_update *update);
/* There was nothing to publish, and nothing is frozen. */
void quorum_writer_end_empty(struct gossip_quorum *quorum, struct commit *commit,
                             struct gossip_update *update);
/* held: what any seat held when it was committed, as far as that is known. */
int quorum_writer_end_succeed(struct gossip_quorum *quorum, struct commit *commit,
                              const struct replica_dot *dot, const struct replica_vector *held,
                              struct gossip_time time, struct gossip_update *update);
void quorum_writer_end_finish(struct gossip_quorum *quorum, struct commit *commit, struct gossip_time time,
                              struct gossip_update *update);
void quorum_writer_end_answer(struct gossip_quorum *quorum, struct commit *commit,
                              struct gossip_update *update);

/* quorum_writer_beside.c: notes which commits that voters held by then may have written the same names … */
void quorum_writer_beside_note(struct commit *commit, const struct attached_volume *attached,
                               const struct replica_vector *held, struct gossip_update *update);
/* … and whether one of them is not applied here yet. */
bool quorum_writer_beside_awaits(const struct commit *commit, const struct attached_volume *attached);

/* quorum_writer_extends.c. Returns AGAIN until all ops have been examined. */
int quorum_writer_extends_mark(const struct gossip_quorum *quorum, struct commit *commit,
                               const struct replica_volume *replica, struct gossip_update *update);

#endif
