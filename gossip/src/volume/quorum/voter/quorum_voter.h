/* What a voter keeps for one volume, and what its parts share. quorum_voter.c routes to them:
 *   quorum_count.c     what a majority holds
 *   quorum_proposals.c what is kept for writers until it is minted or given up
 *   quorum_lease.c     how long it is kept
 *   quorum_prepare.c   proposals whose closures are being brought here
 *   quorum_mint.c      minting, replicating, outcomes
 *   quorum_expiry.c    aborting commits that can no longer be minted
 *   quorum_stall.c     giving up a dot that the other voters cannot hold
 *   quorum_sequencer.c deciding conditional commits
 *   quorum_learn.c     a new voter brings the contents of what there is
 *   quorum_amnesia.c   whether it still has what it had, after a start and when its seat begins to count
 *   quorum_report.c    what the control log's members are told
 *   quorum_hold.c      from stored to held; telling readers and coordinators
 *   quorum_cover.c     contents that lie in the volume's bucket
 *
 * What a writer proposes goes through these states at a voter:
 *
 *   PREPARE ─▶ kept ─▶ prepared ─▶ stored ─▶ held ─▶ committed
 *               │          │
 *               └──────────┴─▶ released: its writer gave the id up, its lease ended, or the voter lost its seat
 *
 *   kept       the proposal is in the log, and its closure is being fetched
 *   prepared   the closure is complete here: the writer is told "ready"
 *   stored     the id has a dot: this voter minted it as coordinator, or was sent it
 *   held       every earlier dot of that actor, the dependencies and the closure are here: the voter acks
 *   committed  a majority of equal (epoch, phase) holds it
 *
 * Invariant: a voter says of a delta that it holds it only if it could serve all of it after a loss of power.
 * So an ack (quorum_hold_send) leaves only once everything that was written before it is durable.
 *
 * Beside that a voter may be silent: is_checking says that it asks the others whether it has forgotten
 * something (quorum_amnesia.c), and until that is known it neither prepares, mints nor acks. */
#ifndef GOSSIP_SRC_QUORUM_VOTER_H
#define GOSSIP_SRC_QUORUM_VOTER_H

#include "replica/limit.h"
#include "volume/quorum/quorum_wire.h"
#include "volume/quorum/voter/quorum_cover.h"

/* A proposal whose closure is being brought here for a writer. */
struct prepare {
    struct replica_id commit, writer;
    struct replica_id origin; /* the volume from whose nodes missing file data is fetched */
    struct replica_closure closure;
    struct cover_pass pass;
    uint64_t report_at_ms;
    uint64_t arrived;  /* bytes of it that came in since this prepare began: the writer's progress */
    uint64_t reported; /* … of which the writer was told last */
    bool no_space;     /* something of it does not fit here; until a piece comes in again */
    struct replica_limit_check *limit; /* NULL: within the limits */
    struct quota_wait *quota;          /* quorum_quota.c; NULL: within the quota */
    enum commit_role role;
    bool has_stamp;
    bool may_list;  /* It is a plain commit, and its writer has a voter's credential. */
    bool may_purge; /* That credential is also for all volumes. */
    bool done;
};

/* A stored delta on its way to being held: its closure is being checked. Several of each actor are looked at
 * ahead of their turn, so that their contents are fetched at the same time. */
struct ahead {
    /* When to check next whether it only repeats a held commit; 0: it has not waited yet. */
    uint64_t retry_ms;
    struct replica_dot dot;
    struct replica_id commit;
    /* It says what was proposed here under its id: if that was prepared, the closure is known to be
     * complete */
    bool proposed;
    struct replica_closure closure;
    struct cover_pass pass;
};

/* A writer that asked this coordinator to mint, and is told the outcome once a majority holds the dot. */
struct waiter {
    struct replica_id commit, writer;
    struct replica_dot dot;
    bool tells_stamp; /* The commit is conditional. */
};

/* A reader, or another voter, that is told once this voter holds all of `target`. */
struct follower {
    struct replica_id reader;
    uint64_t round;
    struct replica_vector target;
};

struct kept;      /* quorum_proposals.h */
struct release;   /* quorum_proposals.c */
struct learning;  /* quorum_learn.c */
struct sequencer; /* quorum_sequencer.c */

/* The periodic scan of the leases: quorum_lease.c. */
struct voting_leases {
    uint64_t scan_at_ms;
    size_t left_n;             /* entries that the running scan has not reached */
    size_t orphans_n;          /* leases of dead writers that pressure would end, as of the last scan */
    bool is_pressed;           /* The running or next scan ends them. */
    uint64_t freeing_until_ms; /* Until then, a commit that needs space waits for the releases. */
};

/* Writers whose commits wait for the floor: quorum_expiry.c. */
struct voting_expiry {
    uint64_t minting;            /* of the configuration under which they wait */
    uint64_t since_ms, asked_ms; /* their first and their latest request */
};

/* What was held at some time, and may not be committed yet: quorum_stall.c. */
struct voting_stall {
    struct replica_vector dots;
    uint64_t minting; /* of the configuration at that time; 0: nothing was noted */
    uint64_t since_ms, next_ms;
    struct replica_closure *closure; /* that is being scanned; NULL: none */
    size_t scans_n;
    bool has_lost_data;
};

struct attached_voting {
    /* Proposals that nobody has minted yet; those that were given up, and are being taken out of the log */
    struct kept *kept;
    size_t kept_n, kept_capacity;
    struct replica_list releases;
    struct voting_leases leases;

    /* Closures that are being fetched; the commits that are not held yet, and whose closure was complete here in that epoch */
    struct prepare *prepares;
    size_t prepares_n, prepares_capacity;
    struct replica_id *prepared;
    size_t prepared_n, prepared_capacity;
    uint64_t prepared_epoch;

    struct ahead *aheads; /* at most AHEAD_MAX */
    size_t aheads_n, aheads_capacity;
    struct waiter *waiters;
    size_t waiters_n, waiters_capacity;
    struct follower *followers;
    size_t followers_n, followers_capacity;
    /* The configuration under which refreshes are answered, and the batch of the first such answer; 0: there was none */
    uint64_t refresh_epoch, refresh_batch;
    enum gossip_phase refresh_phase;
    bool busy; /* closures are left to scan: the next step goes on */

    /* Bringing contents here by the map. vain: the last time was given up, as nothing of what it lacked came.
     * If held is still stuck_at at stuck_ms, delta by delta leads nowhere, and it begins anew */
    struct learning *learning; /* NULL: nothing is to be learnt */
    bool vain;
    uint64_t stuck_ms;
    struct replica_vector stuck_at;

    /* Whether this store may have forgotten what it once said: quorum_amnesia.c.
     *
     * counts: the seat does (it is no next member that still copies), and the check for that has begun. sure:
     * in the last check a majority without this store answered; else it checks again before it mints as a new
     * actor, of the epoch `minting` */
    bool counts, sure;
    uint64_t minting;
    bool is_checking;                     /* and silent meanwhile */
    uint64_t check_epoch, check_round;    /* of the configuration whose seats are asked; which question */
    enum gossip_phase check_phase;        /* likewise */
    uint64_t check_at_ms, check_until_ms; /* when seats are asked again; until when they are waited for */
    uint32_t check_pause_ms;              /* between questions; it grows */
    gossip_seat_set check_answered;       /* in this round */
    gossip_seat_set doubted;              /* named dots of ours that are not here; each causes one check */
    struct replica_vector said;           /* what this store had said that it holds, by its own marks */
    struct replica_vector others;         /* what the other seats held when they answered */

    struct cover cover;
    struct voting_expiry expiry;
    struct voting_stall stall;

    struct sequencer *sequencer; /* NULL unless a conditional commit came under this configuration */
    uint64_t minting_since_ms;   /* when this voter learnt of the present sequencer; 0: before its start */

    struct gossip_report reported; /* last, to the control log's members */
    uint64_t report_at_ms;
    uint64_t announce_at_ms; /* tells other voters what is held but not known to be committed */
};

/* quorum_count.c: raises what is committed to what a majority is known to hold. */
int quorum_count(struct gossip_quorum *quorum, struct attached_volume *attached,
                 const struct gossip_volume *volume, struct gossip_update *update);
/* Pulls what this voter lacks of `wanted`, as far as some voter has said that it has it. Without that bound a
 * vector that somebody invented would make it pull for ever. */
void quorum_count_want(struct attached_volume *attached, const struct replica_vector *wanted,
                       const struct replica_id *holder, struct gossip_update *update);
/* quorum_proposals.c: keeps a proposal in the log, within its writer's bounds. Errors: BUSY (beyond them),
 * STALE (given up by its writer), MALFORMED, MISMATCH, IO, NOMEM. */
int quorum_proposals_keep(struct attached_volume *attached, const struct replica_delta *delta,
                          const uint8_t *record, size_t n, enum commit_role role,
                          struct gossip_update *update);
/* Gives up a proposal, if it is kept and no stored delta needs it. Errors: CORRUPT, IO, NOMEM. */
int quorum_proposals_release(struct attached_volume *attached, const struct replica_id *commit,
                             struct gossip_update *update);
/* The delta that was minted from this proposal was discarded by a change of voters: the proposal is kept
 * again, so that its writer can have it minted once more. */
int quorum_proposals_keep_again(struct attached_voting *voting, const uint8_t *proposal, size_t n);
/* The id has a dot here. The proposal is not kept any more, and what it needed stays for the delta. */
void quorum_proposals_minted(struct attached_voting *voting, const struct replica_id *commit);
bool quorum_proposals_is_kept(const struct attached_voting *voting, const struct replica_id *commit);
int quorum_proposals_load(struct attached_volume *attached);
void quorum_proposals_close(struct attached_voting *voting);
int quorum_proposals_receive_abandon(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                     struct replica_pack_reader *reader, struct attached_volume *attached,
                                     struct gossip_update *update);
int quorum_proposals_release_some(struct gossip_quorum *quorum, struct attached_volume *attached,
                                  struct gossip_update *update);
/* This store has no seat any more: what it keeps is let go of, in pieces. *ret_done: nothing is left. */
int quorum_proposals_resign(struct gossip_quorum *quorum, struct attached_volume *attached,
                            struct gossip_update *update, bool *ret_done);
/* quorum_lease.c: begins or renews the lease of a proposal, if it is kept for that writer. */
void quorum_lease_renew(const struct gossip_quorum *quorum, struct attached_voting *voting,
                        const struct replica_id *commit, const struct replica_id *writer,
                        struct gossip_update *update);
/* Ends the leases that are due, and asks silent writers. Errors: CORRUPT, IO, NOMEM. */
int quorum_lease_scan(struct gossip_quorum *quorum, struct attached_volume *attached,
                      const struct gossip_volume *volume, struct gossip_update *update);
/* quorum_prepare.c */
int quorum_prepare_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                           struct replica_pack_reader *reader, struct attached_volume *attached,
                           const struct gossip_volume *volume, struct gossip_update *update);
int quorum_prepare_continue(struct gossip_quorum *quorum, struct attached_volume *attached,
                            const struct gossip_volume *volume, struct gossip_time time,
                            struct gossip_update *update);
void quorum_prepare_close(struct prepare *prepare);
/* Ends the prepare of that commit, if there is one, and forgets that it was prepared; *ret_closure: zeroed by
 * the caller, its to close. */
void quorum_prepare_take(struct attached_voting *voting, const struct replica_id *commit,
                         struct replica_closure *ret_closure);
/* A content was found damaged. What needs it is neither minted nor acked before it is here again. */
int quorum_prepare_lose(struct attached_volume *attached, const struct replica_content_id *content,
                        struct gossip_update *update);
/* Tells a writer how its proposal stands, unless its closure is still being fetched: then it is told once a
 * second anyway. wants_renewal: the answer is STALE, so that the writer repeats its PREPARE. */
void quorum_prepare_tell_writer(struct attached_volume *attached, const struct gossip_volume *volume,
                                const struct replica_id *commit, const struct replica_id *writer,
                                bool wants_renewal, struct gossip_time time, struct gossip_update *update);
/* The commit must be prepared again before it is minted here. */
void quorum_prepare_forget(struct attached_voting *voting, const struct replica_id *commit);
/* Whether the closure of that commit is being fetched or checked. */
bool quorum_prepare_is_running(struct attached_voting *voting, const struct replica_id *commit);
/* The running prepare of that proposal; borrowed. NULL: a majority has accepted it, or all parts of it. */
const struct prepare *quorum_prepare_find_unaccepted(struct attached_voting *voting,
                                                     const struct replica_delta *delta);
/* Whether a prepare of that commit is in the middle of its op list, and goes on in the next step. */
bool quorum_prepare_is_scanning(struct attached_voting *voting, const struct replica_id *commit);
/* Whether the closure of that commit was complete here in that epoch. */
bool quorum_prepare_is_done(const struct attached_voting *voting, uint64_t epoch,
                            const struct replica_id *commit);
/* Scans a bounded piece of a closure: notes that the commit needs what it names, and asks for what is missing
 * (source surely has it). AGAIN: more is left. */
int quorum_prepare_scan(struct gossip_quorum *quorum, struct attached_volume *attached,
                        struct replica_closure *closure, const struct replica_id *source,
                        const struct replica_id *origin, struct gossip_update *update);
/* quorum_mint.c */
int quorum_mint_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                        struct replica_pack_reader *reader, struct attached_volume *attached,
                        const struct gossip_volume *volume, struct gossip_update *update);
int quorum_mint_receive_replicate(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                  struct replica_pack_reader *reader, struct attached_volume *attached,
                                  const struct gossip_volume *volume, struct gossip_update *update);
/* The steps of minting, which the sequencer shares. With tells_stamp, the OUTCOME has an hlc.
 * Drives a commit that has a dot here, and answers its writer. Errors: NOTFOUND (it has none), CORRUPT, IO, NOMEM. */
int quorum_mint_resume(struct gossip_quorum *quorum, struct attached_volume *attached,
                       const struct gossip_configuration *configuration, const struct replica_id *commit,
                       const struct replica_id *writer, bool tells_stamp, struct gossip_update *update);
/* Whether this voter may mint an unknown commit with that hlc: 0, EXPIRED or REFUSED. */
int quorum_mint_refusal(const struct attached_volume *attached,
                        const struct gossip_configuration *configuration, uint64_t hlc,
                        struct gossip_time time);
/* The highest stamp that this voter accepts from a writer. */
uint64_t quorum_mint_stamp_max(const struct replica_volume_state *state, struct gossip_time time);
/* Sends an OUTCOME with an error. */
void quorum_mint_refuse(const struct attached_volume *attached, const struct replica_id *commit,
                        const struct replica_id *writer, int code, uint64_t hlc, bool tells_stamp,
                        struct gossip_update *update);
/* Reads a proposal that this voter could ack at once. ret_proposal borrows from `record`. Errors: STALE (the writer must
 * prepare it again), AGAIN (its dependencies are being pulled), CORRUPT, IO, NOMEM. */
int quorum_mint_read(const struct gossip_quorum *quorum, struct attached_volume *attached,
                     const struct gossip_configuration *configuration, const struct replica_id *commit,
                     const struct replica_id *writer, struct replica_buffer *record,
                     struct replica_delta *ret_proposal, struct gossip_update *update);
/* Gives that proposal the next dot of this store, and replicates it. Errors: as replica_volume_mint. */
int quorum_mint_proposal(struct gossip_quorum *quorum, struct attached_volume *attached,
                         const struct gossip_configuration *configuration,
                         const struct replica_buffer *record, const struct replica_delta *proposal,
                         uint64_t hlc, bool tells_stamp, struct gossip_update *update);
/* Tells writers whose dots a change of voters has cut off. They prepare again under the same commit id. */
void quorum_mint_tell_ended(struct attached_volume *attached,
                            const struct gossip_configuration *configuration, struct gossip_update *update);
/* Tells the writers whose commits a majority holds by now. */
void quorum_mint_tell_waiters(struct attached_volume *attached, struct gossip_update *update);
/* quorum_learn.c */
int quorum_learn(struct gossip_quorum *quorum, struct attached_volume *attached, struct gossip_time time,
                 uint64_t batch, struct gossip_update *update);
/* Whether contents have to be brought here by walking over the map: the deltas that named them came by an
 * image, or have left the log. */
bool quorum_learn_is_needed(const struct attached_volume *attached);
void quorum_learn_stop(struct attached_voting *voting);
/* A content has arrived, and the result is whether it was missing; or some bytes of it have. */
bool quorum_learn_arrived(struct attached_voting *voting, const struct replica_content_id *content);
void quorum_learn_piece_arrived(struct attached_voting *voting, const struct replica_content_id *content,
                                uint64_t bytes);
/* About how many bytes this seat still lacks, for the control log's leader: it gives a change of voters up if
 * that number stops falling. */
uint64_t quorum_learn_lacking(const struct attached_volume *attached);
/* A number that changes while the voter learns, or pauses for its rate limit. */
uint64_t quorum_learn_progress(const struct attached_volume *attached, uint64_t now_ms);
/* quorum_amnesia.c: begins the check; the voter is silent until quorum_amnesia_continue ends it. */
void quorum_amnesia_check(struct attached_voting *voting);
void quorum_amnesia_continue(struct gossip_quorum *quorum, struct attached_volume *attached,
                             const struct gossip_volume *volume, struct gossip_time time,
                             struct gossip_update *update);
/* That seat says that it holds dots of this store that are not here: another check begins. False: that seat
 * has caused one already, and may be lying. */
bool quorum_amnesia_doubt(struct attached_volume *attached, int seat, struct gossip_update *update);
/* The mark by which this store will know again that it said so (replica/proof.h). */
void quorum_amnesia_prove(const struct attached_volume *attached, uint64_t epoch,
                          const struct replica_vector *held, struct replica_proof *ret_proof);
/* Whether that dot belongs to another commit here, which ret_minted then names. If so its actor has minted
 * the dot twice: it has lost the first, or two nodes run with its identity. */
bool quorum_amnesia_contradicts(const struct attached_volume *attached, const struct replica_dot *dot,
                                const struct replica_id *commit, struct gossip_update *update,
                                struct replica_minted *ret_minted);
/* Tells a store what it is known to have said. contradicted: one of its dots means this here, while the store
 * says something else; or NULL. */
void quorum_amnesia_send_heard(const struct attached_volume *attached,
                               const struct gossip_configuration *configuration, const struct replica_id *to,
                               const struct quorum_question *question,
                               const struct replica_minted *contradicted, struct gossip_update *update);
int quorum_amnesia_receive_question(const struct gossip_quorum_event *event,
                                    struct replica_pack_reader *reader,
                                    const struct attached_volume *attached,
                                    const struct gossip_volume *volume, struct gossip_update *update);
int quorum_amnesia_receive_heard(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                 struct replica_pack_reader *reader, struct attached_volume *attached,
                                 const struct gossip_volume *volume, struct gossip_update *update);
/* quorum_report.c */
void quorum_report(struct gossip_quorum *quorum, struct attached_volume *attached,
                   const struct gossip_volume *volume, struct gossip_time time, struct gossip_update *update);
/* quorum_hold.c */
int quorum_hold_more(struct gossip_quorum *quorum, struct attached_volume *attached,
                     const struct gossip_volume *volume, uint64_t batch, struct gossip_update *update);
int quorum_hold_receive_ask(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                            struct replica_pack_reader *reader, struct attached_volume *attached,
                            const struct gossip_volume *volume, struct gossip_update *update);
void quorum_hold_send(const struct attached_volume *attached,
                      const struct gossip_configuration *configuration, const struct replica_id *to,
                      uint64_t round, struct gossip_update *update);
void quorum_hold_send_to_seats(const struct attached_volume *attached,
                               const struct gossip_configuration *configuration,
                               const struct replica_id *self, struct gossip_update *update);
/* Tells the followers whose target is held here by now. */
void quorum_hold_tell_followers(struct attached_volume *attached,
                                const struct gossip_configuration *configuration,
                                struct gossip_update *update);
/* Another voter says that it holds more: pulls what followers wait for, as far as that has it. */
void quorum_hold_pull_for_followers(struct attached_volume *attached, struct gossip_update *update);
/* reader is told once target is held here. */
void quorum_hold_add_follower(struct gossip_quorum *quorum, struct attached_voting *voting,
                              const struct replica_id *reader, uint64_t round,
                              const struct replica_vector *target);

/* quorum_voter.c: such a volume must not miss the arrival of a content. */
bool quorum_voter_is_at_work(const struct attached_volume *attached);

#endif
