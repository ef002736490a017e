/* The inside of the module control. One struct, one file per concern:
 *
 *   control.c            making, routing of events, reading
 *   control_begin.c      how a cluster begins: the promises of --expect, adopting a cluster that was found
 *   control_init.c       how it begins by `cluster init`: with the consent of those who are known
 *   control_told.c       why it does not begin: somebody is in one whose members are away
 *   control_raft.c       terms, votes, elections, check-quorum
 *   control_replicate.c  the log from leader to followers, commit, application
 *   control_snapshot.c   the registry for a follower that the log cannot serve any more
 *   control_fetch.c      what is committed, for a member that hears no leader
 *   control_amnesia.c     what a member that starts may have forgotten
 *   control_members.c    the log's own members, and how they change
 *   control_log.c        the log and Raft's hard state, in memory and on disk
 *   control_registry.c   the state machine: volumes by id and by name, and what became of recent proposals
 *   control_apply.c      what each kind of proposal does to it
 *   control_expiry.c     how deleted volumes leave it
 *   control_record.c     records: volumes, proposals, outcomes
 *   control_place.c      the voters of a new volume
 *   control_copy.c       copies of the registry for everybody who is not a member, …
 *   control_serve.c      … and what members give them
 *   control_audit.c      whether a copy has the same history as the members
 *   control_change.c     changes of volumes' voters: what each step does, what seats report
 *   control_drive.c      the leader takes them from phase to phase, and begins them
 *   control_feature.c    the upgrade rule: which nodes must support a feature
 *   control_verdict.c    verdicts, and the outcomes that copies receive
 *   control_watch.c      who has been here, or gone, for how long
 *   control_leave.c      a node that leaves for good
 *   control_takeover.c   one surviving voter takes the cluster over
 *   control_request.c    proposals on their way to the leader, and their outcomes on the way back
 *   control_forward.c    requests that followers pass on to the leader
 *   control_check.c      what must hold between any two steps
 *
 * The registry on disk is always the state at registry.index, so a snapshot is what is there, and compaction
 * only cuts the log. Batches become durable in order, so after a crash the registry never runs ahead of what
 * was synced before it. */
#ifndef GOSSIP_SRC_CONTROL_H
#define GOSSIP_SRC_CONTROL_H

#include "cluster/control/control_registry.h"
#include "cluster/dissent.h"
#include "gossip/access.h"
#include "replica/error.h"

#define CONTROL_PENDING_MAX     1024         /* local requests under way; more are BUSY */
#define CONTROL_WAITERS_MAX     1024         /* proposers to be told; one that is forgotten asks again */
#define CONTROL_UNCOMMITTED_MAX 1024         /* entries; a proposal beyond waits at its proposer */
#define CONTROL_PIECE_MAX       (128 * 1024) /* bytes of entries, volumes or snapshot in one message */
#define CONTROL_ENTRIES_MAX     1024         /* in one message */
#define CONTROL_SNAPSHOT_MAX    (16u << 20) /* 4096 volumes of 3,500 bytes and 1024 outcomes of 70, and more */
#define CONTROL_MARKS_MAX       64          /* unsynced batches with entries; beyond, the newest two merge */
#define CONTROL_FRESH_MAX       16          /* nodes remembered that wait for the same beginning */
#define CONTROL_INIT_ASKED_MAX  64  /* nodes whose consent an init asks for, as many as --join names */
#define CONTROL_APPLY_MAX       256 /* entries applied in one step */
#define CONTROL_WAITING_MAX     256
#define CONTROL_PEERS_MAX       (3 * GOSSIP_CONTROL_MEMBERS_MAX) /* members, next ones, and as many guests */
#define CONTROL_REASON_MAX      (256 + GOSSIP_NAME_MAX)          /* bytes of why not, for people */
#define CONTROL_COURSES_MAX     64 /* volumes whose voters change at once, by hand included; 25 KB each */

enum control_message {
    CONTROL_PULL = 1,
    CONTROL_STATE,
    CONTROL_FRESH,
    CONTROL_ASK,
    CONTROL_PROMISE,
    CONTROL_PREVOTE,
    CONTROL_PREVOTED,
    CONTROL_VOTE,
    CONTROL_VOTED,
    CONTROL_APPEND,
    CONTROL_APPENDED,
    CONTROL_SNAPSHOT,
    CONTROL_SNAPSHOTTED,
    CONTROL_WHO,
    CONTROL_LEADER,
    CONTROL_PROPOSE,
    CONTROL_OUTCOME,
    CONTROL_NEWS,
    CONTROL_REPORT,
    CONTROL_LEAVE,
    CONTROL_FETCH,
    CONTROL_ENTRIES,
    CONTROL_REGISTRY,
    CONTROL_RETURN,
    CONTROL_RETURNED,
    CONTROL_ERA,
};

/* The log */

struct control_entry {
    uint64_t term;
    enum control_kind kind;
    struct replica_id id; /* of the proposal */
    uint32_t features;    /* that the proposal enables */
    const uint8_t *bytes;
    size_t size;
};

struct control_mark {
    uint64_t batch, index;
};

struct control_log {
    struct control_entry *entries; /* base_index + 1, … */
    size_t n, capacity;
    uint64_t base_index, base_term; /* of the last entry that was cut away */
    uint64_t durable;               /* entries up to this are on this disk */
    /* since the start nothing up to this index was cut from the end. An ack above it may be for an entry that
     * was replaced */
    uint64_t kept;
    uint64_t expiry_index, expiry_ms; /* The entries up to that index are old from that time on. */
    struct control_mark marks[CONTROL_MARKS_MAX];
    size_t marks_n;
};

/* Raft */

enum control_role { CONTROL_FOLLOWER, CONTROL_PRECANDIDATE, CONTROL_CANDIDATE, CONTROL_LEADING };

/* A member's statement that its log has this entry, and with it every earlier one of the leader's. It is
 * marked, so that the member knows it again (replica/proof.h) */
struct control_ack {
    uint64_t index, term; /* of the entry */
    struct replica_proof proof;
};

/* What a member of the log knows of another one. Fields marked "leader" mean something only while this node
 * leads */
struct control_peer {
    struct replica_id store;
    uint64_t guest_until_ms; /* leader: it is a guest until then; 0: it is a member */
    bool granted;
    bool answered;     /* since we came back */
    uint64_t heard_ms; /* leader: last answer */
    /* leader: the newest entry that it said to have, by its own mark: if it lacks that later, it has
     * amnesia */
    struct control_ack acked;
    uint64_t match, next; /* next 0: a snapshot */
    bool waiting;         /* entries or a piece of a snapshot are under way */
    uint64_t sent_ms;
    uint64_t snapshot_index; /* 0: none under way */
    size_t snapshot_offset;
};

struct control_waiter {
    struct replica_id proposal, store;
};

/* A snapshot on its way out (leader) or in (follower). */
struct control_snapshot {
    uint64_t index, term;
    struct replica_buffer bytes;
    struct replica_id from; /* in: who sends it */
};

/* Beginning */

struct control_fresh {
    struct replica_id store;
    uint64_t heard_ms;
    uint32_t expect;
    struct replica_id promised;
    bool promised_us;
};

/* An init that was asked for here, and what was granted to that of another node. */
struct control_init {
    uint64_t began_ms, next_ms; /* next_ms: when to ask again */
    uint64_t rival_ms;          /* another one was heard of last; 0: never */
    struct replica_id granted[CONTROL_INIT_ASKED_MAX];
    size_t granted_n;
    struct replica_id grant; /* to whom; zero: nobody */
    uint64_t grant_heard_ms;
};

/* Copying */

struct control_copy {
    uint64_t next_ms;         /* the next pull, or the end of patience with the present one */
    uint64_t began_ms;        /* the last one */
    uint64_t answered_ms;     /* by a member of the log */
    uint64_t asked_wall_ms;   /* When this node last began a pull while none was under way. */
    bool news;                /* heard of since then */
    struct replica_id source; /* asked; zero: nobody */
    uint64_t cursor;          /* volumes changed up to this are staged or held */
    /* the highest index that the source has named. If it names a lower one it was set up anew, and the copy
     * begins anew */
    uint64_t high;
    /* the pull began at 0: volumes that it does not bring were removed */
    bool whole;
    bool replaces; /* the members have another history: what the pull brings counts, whatever its index */
    bool skips;    /* The pull began above registry.complete, so it cannot complete the copy. */
    struct replica_id next_source; /* is asked as soon as this pull has ended; zero: nobody */
    struct gossip_volume *staged;
    size_t staged_n, staged_capacity;
};

/* control_audit.c */
struct control_lost {
    struct replica_id id;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
};
struct control_audit {
    struct dissent dissent;
    uint64_t term;         /* in which dissent.lacks was collected */
    uint64_t confirmed_ms; /* a wall time at which the copy was level with the leader; renewed about hourly */
    struct control_lost *lost; /* the volumes that the last pull removed although they were not deleted */
    size_t lost_n, lost_capacity;
};

/* A local request */
struct control_pending {
    uint64_t token;
    struct control_proposal proposal;
    uint64_t deadline_ms, try_ms;
    uint64_t appended_term; /* in this term it was put into this node's own log */
    bool sent;              /* it may be in some log */
    bool decided;
    int code;
    uint64_t index; /* of the entry that decided; the caller is answered once this node has it */
    struct replica_id volume;
    struct replica_id decider;
    struct replica_id older; /* the node because of which the upgrade rule refused it; zero: none */
};

/* Changing voters, on the leader */

struct control_watched; /* control_drive.h */
struct control_course;

struct control_watch {
    struct control_watched *items; /* in the order of their stores */
    size_t n, capacity;
    uint64_t next_ms;
};

struct gossip_control {
    struct gossip_control_options options;
    struct replica_kv *kv;
    const struct gossip_member *member;
    struct replica_id self;
    gossip_auditor_fn auditor; /* may be NULL */
    void *auditor_context;
    struct gossip_random random;
    /* of the step under way */
    uint64_t now_ms, wall_ms, batch;
    uint64_t synced;

    /* identity */
    struct replica_id cluster;
    bool visible; /* the identity is durable somewhere, and may be shown */
    uint64_t founding_batch;
    struct gossip_configuration members; /* of the log: the newest in it, committed or not */
    struct gossip_seats seats;           /* theirs, … */
    int self_index;                      /* … and ours among them; −1: none */
    /* The registry is what the log here comes to: of a member, or a guest. Else it is a copy */
    bool keeps_log;

    /* beginning */
    struct replica_id promised; /* to whom this store promised to be founded by; zero: nobody */
    uint64_t promised_batch;    /* that wrote it; 0: it is durable */
    struct control_fresh fresh[CONTROL_FRESH_MAX];
    size_t fresh_n;
    size_t ask_turn;
    struct replica_id hints[GOSSIP_SEATS_MAX]; /* said to be members of a log: to be asked themselves */
    size_t hints_n;
    struct replica_id told_by;      /* who told of that log; zero: nobody */
    uint64_t told_from_ms, told_ms; /* since when, and last */
    uint64_t begin_ms;              /* next try */
    uint64_t init_token;            /* of the local caller; 0: none */
    struct control_init init;
    char waiting[CONTROL_WAITING_MAX];

    /* Raft */
    enum control_role role;
    uint64_t term;
    struct replica_id vote;
    uint64_t state_batch; /* that wrote term and vote last */
    struct replica_id leader;
    uint64_t leader_heard_ms;
    uint64_t election_ms; /* when patience ends */
    uint64_t heartbeat_ms;
    uint64_t quorum_ms; /* leader: next check that a majority, and its own disk, still answer */
    /* leader: the oldest batch with entries that was not synced at the last check … */
    uint64_t stalled_batch;
    /* leader: … and for how many checks it has been that one: its disk stands still */
    uint32_t stalled;
    uint64_t commit;
    bool is_checking; /* neither votes nor acks yet: control_amnesia.c */
    uint64_t check_round, check_ms, check_until_ms;
    uint64_t others_term, others_last, others_last_term; /* the newest term and log that others then had */
    struct control_peer peers[CONTROL_PEERS_MAX];        /* the seats in their order; then guests */
    size_t peers_n;
    struct control_log log;
    struct control_registry registry;
    struct control_snapshot out, in;
    struct control_waiter *waiters;
    size_t waiters_n, waiters_capacity;

    struct control_copy copy;
    struct control_audit audit;
    uint64_t leave_until_ms, leave_say_ms; /* this node says that it leaves; when next */
    struct replica_id hint;                /* who a copy believes to lead; zero: unknown */
    uint64_t hint_term;
    uint64_t led_until_ms; /* of a member that hears no leader: another member has one until then */
    /* pending requests were sent at once when this leader, of that term, became known */
    struct replica_id hurried;
    uint64_t hurried_term;
    struct control_pending *pending;
    size_t pending_n, pending_capacity;

    /* leader */
    struct control_watch watch;
    struct control_course *courses[CONTROL_COURSES_MAX];
    size_t courses_n;
    uint32_t quick_changes; /* that have ended since the last slow one; each lets one more run at a time */
    uint64_t drive_ms;      /* when to look at them next */
    uint64_t era_ms;        /* when to tell of a takeover next */
};

/* Messages: a record of the cluster's id and of the fields that `code` describes. */

#define CONTROL_SEND(control, to, type, code, value, durable, update)                                        \
    do {                                                                                                     \
        struct replica_codec message_ = {.out = &(struct replica_buffer){0}};                                \
        control_begin_message(control, &message_);                                                           \
        code(&message_, (__typeof__((void)0, *(value)) *)(value));                                           \
        control_send(to, type, &message_, durable, update);                                                  \
    } while (0)

/* Errors: MALFORMED. */
#define CONTROL_READ(message, code, value)                                                                   \
    __extension__({                                                                                          \
        struct replica_pack_reader input_ = {.data = (message)->payload, .size = (message)->size};           \
        struct replica_codec message_ = {.reader = &input_};                                                 \
        control_code_head(&message_, &(struct replica_id){{0}});                                             \
        code(&message_, value);                                                                              \
        replica_codec_end(&message_);                                                                        \
        replica_pack_reader_finish(&input_);                                                                 \
    })

/* The parts of these macros. control_send closes the codec's buffer. */
void control_code_head(struct replica_codec *c, struct replica_id *cluster);
void control_begin_message(const struct gossip_control *control, struct replica_codec *c);
void control_send(const struct replica_id *to, enum control_message type, struct replica_codec *c,
                  bool durable, struct gossip_update *update);

/* For messages without fields. Errors: MALFORMED. */
void control_send_empty(const struct gossip_control *control, const struct replica_id *to,
                        enum control_message type, bool durable, struct gossip_update *update);
int control_read_empty(const struct gossip_message *message);
/* The cluster that a message names, which is zero if its sender has none. Errors: MALFORMED. */
int control_read_cluster(const struct gossip_message *message, struct replica_id *ret_cluster);

int control_member_index(const struct gossip_control *control, const struct replica_id *store);
/* Whether a message comes from another member of this cluster's log, under a credential that may vote. */
bool control_from_member(const struct gossip_control *control, const struct gossip_message *message);
/* The same; on the leader also from a guest. */
bool control_from_peer(const struct gossip_control *control, const struct gossip_message *message);
bool control_is_member(const struct gossip_control *control); /* of a log that has begun */

/* control_check.c: aborts if something does not hold that always must. For tests: after each step. */
void control_check_invariants(const struct gossip_control *control);

/* control_log.c */
#define CONTROL_LOG_ENTRY_PREFIX "Re" /* of the key of an entry, which goes on with its index */
/* Only the term and the bytes, which a decoded entry borrows. */
void control_log_code_entry(struct replica_codec *c, struct control_entry *entry);
uint64_t control_log_last(const struct control_log *log);
bool control_log_term(const struct control_log *log, uint64_t index,
                      uint64_t *ret_term); /* false: not there */
const struct control_entry *control_log_at(const struct control_log *log, uint64_t index);
int control_log_load(struct gossip_control *control);
void control_log_close(struct control_log *log);
/* bytes: a proposal, of which kind and id are told apart. */
void control_log_append(struct gossip_control *control, uint64_t term,
                        const struct control_proposal *proposal, const uint8_t *bytes, size_t size,
                        struct gossip_update *update);
void control_log_cut_from(struct gossip_control *control, uint64_t index, struct gossip_update *update);
void control_log_cut_to(struct gossip_control *control, uint64_t index, struct gossip_update *update);
void control_log_reset(struct gossip_control *control, uint64_t index, uint64_t term,
                       struct gossip_update *update);
void control_log_synced(struct control_log *log, uint64_t synced);
void control_log_write_state(struct gossip_control *control, struct gossip_update *update);

/* control_members.c */
/* The members after a step of their change. False: the step does not follow on the present ones. */
bool control_members_next(const struct gossip_configuration *now, const struct control_proposal *proposal,
                          struct gossip_configuration *ret_next);
/* The registry or the end of the log has changed. */
void control_members_refresh(struct gossip_control *control);
int control_peer_index(const struct gossip_control *control, const struct replica_id *store); /* −1: none */
void control_members_timer(struct gossip_control *control, struct gossip_update *update);
void control_members_change(struct gossip_control *control, struct gossip_update *update);
bool control_members_is_lost(const struct gossip_control *control); /* it has not heard a leader for long */
void control_members_learn(struct gossip_control *control, const struct gossip_configuration *members,
                           struct gossip_update *update);
/* Takes on committed members, and drops the log if this node has one. */
void control_members_adopt(struct gossip_control *control, const struct gossip_configuration *members,
                           struct gossip_update *update);

/* control_takeover.c */
bool control_takeover_has_majority(const struct gossip_control *control,
                                   const struct gossip_configuration *configuration);
/* Whether the store has a seat in any volume. */
bool control_takeover_is_seated(const struct gossip_control *control, const struct replica_id *store);
/* A takeover calls these three in this order, in one step. kept: the commits that survive. promised: an hlc at or
 * below which this store mints nothing. */
void control_takeover_apply_log(struct gossip_control *control, struct gossip_update *update);
void control_takeover_volume(struct gossip_control *control, const struct replica_id *id,
                             const struct replica_vector *kept, uint64_t promised);
void control_takeover_log(struct gossip_control *control, struct gossip_update *update);
void control_takeover_timer(struct gossip_control *control, struct gossip_update *update);
int control_takeover_message(struct gossip_control *control, const struct gossip_message *message,
                             struct gossip_update *update);

/* control_begin.c */
void control_begin_code_ask(struct replica_codec *c, uint32_t *expect);
void control_begin_code_fresh(struct replica_codec *c, struct control_fresh *fresh);
int control_begin_load(struct gossip_control *control);
void control_begin_start(struct gossip_control *control, struct gossip_update *update);
void control_begin_timer(struct gossip_control *control, struct gossip_update *update);
void control_begin_synced(struct gossip_control *control, struct gossip_update *update);
/* Not shown before it is durable: a founder that forgot would found another. */
void control_begin_found(struct gossip_control *control, const struct replica_id *members, size_t n,
                         struct gossip_update *update);
uint64_t
control_begin_period(const struct gossip_control *control); /* between questions of a node that waits */
int control_begin_message_in(struct gossip_control *control, const struct gossip_message *message,
                             struct gossip_update *update);
/* A node that has no cluster either asks for one. */
void control_begin_heard(struct gossip_control *control, const struct gossip_message *message,
                         uint32_t expect, const struct replica_id *promised, bool answer,
                         struct gossip_update *update);
/* Takes on the identity of the cluster that from answered with; false: not allowed to. */
bool control_begin_adopt(struct gossip_control *control, const struct replica_id *from,
                         const struct replica_id *cluster, const struct gossip_configuration *members,
                         struct gossip_update *update);
void control_begin_describe(struct gossip_control *control);

/* control_told.c */
/* Somebody who is no member of a log named those who are. */
void control_told(struct gossip_control *control, const struct replica_id *from,
                  const struct gossip_configuration *members);
/* Whether somebody told lately of a cluster whose members do not answer. Then this node does not begin
 * another one. */
bool control_told_is_known(const struct gossip_control *control);
/* True: for so long that people should know, in these words. */
bool control_told_describe(const struct gossip_control *control, char ret_text[CONTROL_WAITING_MAX]);

/* control_init.c */
void control_init_request(struct gossip_control *control, uint64_t token, struct gossip_update *update);
void control_init_timer(struct gossip_control *control, struct gossip_update *update);
/* The local caller of an init is told why not; nothing if there is none. */
void control_init_refuse(struct gossip_control *control, const char *reason, struct gossip_update *update);
/* Whether this node leaves the founding to somebody for the time being. */
bool control_init_has_granted(const struct gossip_control *control);
void control_init_asked(struct gossip_control *control, const struct replica_id *from,
                        struct gossip_update *update);
void control_init_granted(struct gossip_control *control, const struct replica_id *store);
/* rival is about to found a cluster; expect: with so many others, or 0. */
void control_init_rival(struct gossip_control *control, uint32_t expect, const struct replica_id *rival,
                        struct gossip_update *update);

/* control_raft.c */
void control_raft_start(struct gossip_control *control, struct gossip_update *update);
void control_raft_timer(struct gossip_control *control, struct gossip_update *update);
void control_raft_synced(struct gossip_control *control, struct gossip_update *update);
int control_raft_message(struct gossip_control *control, const struct gossip_message *message,
                         struct gossip_update *update);
void control_raft_follow(struct gossip_control *control, uint64_t term, const struct replica_id *leader,
                         struct gossip_update *update);
void control_raft_heard(struct gossip_control *control);
/* A follower has answered in that term. False: the answer is not for this node as the leader that it is now;
 * if the term is newer than its own, it leads no more. */
bool control_raft_leads_in(struct gossip_control *control, uint64_t term, struct gossip_update *update);
/* Gives this term's vote to itself, unless it has voted: so it can vote for nobody else any more. */
void control_raft_spend_vote(struct gossip_control *control, struct gossip_update *update);

/* control_replicate.c */
void control_replicate_all(struct gossip_control *control, bool heartbeat, struct gossip_update *update);
void control_replicate_commit(struct gossip_control *control, struct gossip_update *update);
void control_replicate_append(struct gossip_control *control, struct control_proposal *proposal,
                              struct gossip_update *update);
void control_replicate_apply(struct gossip_control *control, struct gossip_update *update);
int control_replicate_message(struct gossip_control *control, const struct gossip_message *message,
                              struct gossip_update *update);
void control_replicate_to(struct gossip_control *control, size_t peer, struct gossip_update *update);
/* Entries that are committed, from behind after on. */
void control_replicate_tell(struct gossip_control *control, const struct replica_id *to, uint64_t after,
                            struct gossip_update *update);
/* Takes such entries. *ret_behind: there are more. Errors: MALFORMED. */
int control_replicate_told(struct gossip_control *control, const struct gossip_message *message,
                           struct gossip_update *update, bool *ret_behind);
/* Acknowledges what is durable here, up to the last entry that is known to agree with the leader's. */
void control_replicate_reply(struct gossip_control *control, const struct replica_id *to, uint64_t index,
                             uint64_t known, struct gossip_update *update);

/* control_snapshot.c */
void control_snapshot_send(struct gossip_control *control, size_t peer, struct gossip_update *update);
int control_snapshot_message(struct gossip_control *control, const struct gossip_message *message,
                             struct gossip_update *update);
/* The piece at offset of the registry as of index, or the first one of a newer one. */
void control_snapshot_tell(struct gossip_control *control, const struct replica_id *to, uint64_t index,
                           size_t offset, struct gossip_update *update);
/* Takes such a piece. *ret_behind: there are more. Errors: MALFORMED. */
int control_snapshot_told(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update, bool *ret_behind);
void control_snapshot_drop(struct control_snapshot *snapshot);

/* control_fetch.c */
/* Whether this node learns what is committed from a leader: others ask for it. */
bool control_fetch_is_fed(const struct gossip_control *control);
void control_fetch_from(struct gossip_control *control, const struct replica_id *member,
                        struct gossip_update *update);
int control_fetch_message(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update);

/* control_amnesia.c */
struct control_returned {
    uint64_t round, term, last, last_term;
};
void control_amnesia_encode_return(const struct gossip_control *control, uint64_t round,
                                   struct replica_buffer *out);
void control_amnesia_code_returned(struct replica_codec *c, struct control_returned *returned);
void control_amnesia_check(struct gossip_control *control);
void control_amnesia_timer(struct gossip_control *control, struct gossip_update *update);
int control_amnesia_message(struct gossip_control *control, const struct gossip_message *message,
                            struct gossip_update *update);

/* control_apply.c: an entry; sets update->failed without memory. */
void control_apply(struct gossip_control *control, uint64_t index, uint64_t term,
                   const struct control_proposal *proposal, struct gossip_update *update);

/* control_expiry.c */
/* Removes the volumes that an EXPIRE ends. Returns one whose erasure has to begin instead, or NULL. */
const struct gossip_volume *control_expiry_apply(struct gossip_control *control,
                                                 const struct control_proposal *proposal,
                                                 struct gossip_update *update);
void control_expiry_remove(struct gossip_control *control, struct replica_id id,
                           struct gossip_update *update);
/* The leader calls the first periodically, and the second before it appends the creation of a volume. */
void control_expiry_propose(struct gossip_control *control, struct gossip_update *update);
/* Whether the proposal deletes a volume on condition that its record is unchanged, and that may not hold. */
bool control_expiry_is_outdated(const struct gossip_control *control,
                                const struct control_proposal *proposal);
void control_expiry_make_room(struct gossip_control *control, struct gossip_update *update);

/* control_place.c: an odd number of voters for a new volume. */
void control_place(const struct gossip_control *control, struct control_proposal *proposal);
/* Who is to follow on these n members of subject: those that are not gone, candidates until there are as many
 * as wanted, and those that are gone until there are as many as before, but for whoever leaves. An odd
 * number, perhaps of fewer. */
size_t control_place_next(const struct gossip_control *control, const struct replica_id *subject,
                          uint32_t features, const struct replica_id *members, size_t n, size_t wanted,
                          struct replica_id ret_next[GOSSIP_VOTERS_MAX]);

/* control_feature.c */
/* Whether the store is known to support all of these features. */
bool control_feature_is_supported(const struct gossip_control *control, const struct replica_id *store,
                                  uint32_t features);
/* Whether the store is known to lack one of them. Neither holds for a store of unknown version. */
bool control_feature_is_lacking(const struct gossip_control *control, const struct replica_id *store,
                                uint32_t features);
/* The bits that a voter must announce for a volume with these features and safeguards. */
uint32_t control_feature_of_voters(uint32_t features, uint32_t safeguards);
uint32_t control_feature_of_volumes(const struct control_registry *registry);
/* The features that members of the log need: those of all volumes, and of entries that are not applied yet. */
uint32_t control_feature_of_log(const struct gossip_control *control);
/* Whether an entry that is not applied yet enables a feature. */
bool control_feature_is_pending(const struct gossip_control *control);
/* Checks a proposal against the upgrade rule. Only the leader's check is final.
 * Errors: REFUSED, because of *ret_older; BUSY: the leader must apply more of its log first. */
int control_feature_check(const struct gossip_control *control, const struct control_proposal *proposal,
                          struct replica_id *ret_older);
void control_feature_explain(const struct gossip_control *control, const struct control_proposal *proposal,
                             const struct replica_id *older, char ret_reason[CONTROL_REASON_MAX]);

/* control_bucket.c */

#define CONTROL_BUCKET_REASON_MAX (256 + GOSSIP_VOLUME_NAME_MAX + GOSSIP_BUCKET_ADDRESS_MAX)

/* Operators choose addresses, and voters fence. */
bool control_bucket_may_propose(const struct gossip_principal *from,
                                const struct gossip_volume_bucket *bucket);
/* For a proposal that was REFUSED with an outcome that names `obstacle`. False: the reason is not a bucket. */
bool control_bucket_explain(const struct control_proposal *proposal, const struct gossip_volume *obstacle,
                            char ret_reason[CONTROL_BUCKET_REASON_MAX]);

/* control_verdict.c */
#define CONTROL_SINCE_NONE CONTROL_NUMBER_MAX /* No outcomes were asked for, or sent. */
/* The outcomes in a STATE message: all that the sender remembers after index `since`. */
struct control_outcomes {
    uint64_t since, forgotten;
    struct record_items items;
};
void control_verdict_announce(struct gossip_update *update); /* leaves the note VERDICT */
/* The result borrows from `encoded`. */
struct control_outcomes control_verdict_list(const struct control_registry *registry, uint64_t since,
                                             struct replica_buffer *encoded);
/* Whether a registry at `index` can have these outcomes. */
bool control_verdict_are_valid(struct control_outcomes outcomes, uint64_t index);
/* Adds the outcomes to a copy. Returns how many of the new ones are verdicts. */
size_t control_verdict_copy(struct gossip_control *control, const struct control_outcomes *outcomes,
                            struct gossip_update *update);

/* control_serve.c */
struct control_pull {
    uint64_t cursor;
    uint32_t expect;
    struct replica_id promised;
    uint64_t since; /* of the outcomes that are wanted */
};
struct control_state {
    struct gossip_configuration members;
    struct replica_id leader;
    uint64_t term, index, count, cursor, next;
    struct record_items volumes;
    uint64_t fingerprint; /* of the registry, if index equals cursor; 0: none */
    struct control_outcomes outcomes;
};
void control_serve_code_pull(struct replica_codec *c, struct control_pull *pull);
void control_serve_code_state(struct replica_codec *c, struct control_state *state);
/* Answers a voter as to a pull from the beginning. */
void control_serve_all(struct gossip_control *control, const struct replica_id *to,
                       struct gossip_update *update);
int control_serve_message(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update);

/* control_audit.c */
/* What a member says about its registry. */
struct control_claim {
    uint64_t index, count;
    uint64_t fingerprint; /* 0: it has sent none */
    uint64_t term;
    struct replica_id leader; /* of that term; zero: it knows none */
};
/* Of the registry as that principal (NULL: this node) sees it. It is never 0. */
uint64_t control_audit_fingerprint(const struct control_registry *registry,
                                   const struct gossip_principal *viewer);
int control_audit_load(struct gossip_control *control);
/* A member has answered a pull from the copy's index. True: the copy must be replaced by this member's
 * registry. */
bool control_audit_hear(struct gossip_control *control, const struct replica_id *from,
                        const struct control_claim *claim, struct gossip_update *update);
/* A pull removes the volume from the copy. Leaves a note VOLUME_LOST unless the volume may have been
 * deleted. */
void control_audit_removing(struct gossip_control *control, const struct gossip_volume *volume,
                            struct gossip_update *update);
/* leader: of the log, according to the source of the pull. */
void control_audit_taken_over(struct gossip_control *control, const struct replica_id *leader,
                              struct gossip_update *update);
/* The name that a lost volume had; borrowed until the next step. */
const char *control_audit_lost_name(const struct gossip_control *control, const struct replica_id *volume);

/* control_copy.c */
void control_copy_timer(struct gossip_control *control, struct gossip_update *update);
void control_copy_from(struct gossip_control *control, const struct replica_id *source,
                       struct gossip_update *update);
/* Like control_copy_from, but a pull that is under way is followed by this one without a delay. */
void control_copy_urgently(struct gossip_control *control, const struct replica_id *source,
                           struct gossip_update *update);
int control_copy_message(struct gossip_control *control, const struct gossip_message *message,
                         struct gossip_update *update);
void control_copy_news(struct gossip_control *control, struct gossip_update *update);
/* The leader tells those who have a seat in it at once. */
void control_copy_tell(struct gossip_control *control, const struct gossip_configuration *configuration,
                       struct gossip_update *update);
/* store knows more than this copy. */
void control_copy_behind(struct gossip_control *control, const struct replica_id *store,
                         struct gossip_update *update);
void control_copy_drop(struct control_copy *copy);
/* This node's credential may have changed. If any volume is masked, the next pull brings all volumes again. */
void control_copy_unmask(struct gossip_control *control);

/* control_change.c */
/* What a step of a change makes of a configuration; false: it does not follow on it. */
bool control_change_next(const struct gossip_configuration *now, const struct control_proposal *proposal,
                         struct gossip_configuration *ret_next);
/* Whether these would be the voters that it has. */
bool control_change_is_none(const struct gossip_configuration *now, const struct control_proposal *proposal);
/* Completes what a caller here asks for. Errors: NOTFOUND, INVALID, REFUSED with the reason. */
int control_change_request(const struct gossip_control *control, const struct gossip_control_request *request,
                           struct control_proposal *proposal, char ret_reason[CONTROL_REASON_MAX]);
int control_change_message(struct gossip_control *control, const struct gossip_message *message,
                           struct gossip_update *update);

/* control_leave.c */
void control_leave_request(struct gossip_control *control, uint64_t token, struct gossip_update *update);
void control_leave_timer(struct gossip_control *control, struct gossip_update *update);
int control_leave_message(struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update);

/* control_forward.c */
/* Passes a request on, if this node is a follower that has a leader. */
void control_forward_send(const struct gossip_control *control, const struct gossip_message *message,
                          struct gossip_update *update);
/* Errors: MALFORMED, DENIED. */
int control_forward_receive(struct gossip_control *control, const struct gossip_principal *forwarder,
                            const struct gossip_message *message, struct gossip_update *update);

/* control_request.c */
void control_request_new(struct gossip_control *control, const struct gossip_control_request *request,
                         struct gossip_update *update);
void control_request_timer(struct gossip_control *control, struct gossip_update *update);
/* leader, of that term, was found (NULL: a cluster was): what is pending is tried at once. */
void control_request_hurry(struct gossip_control *control, const struct replica_id *leader, uint64_t term);
void control_request_outcome(struct gossip_control *control, const struct control_outcome *outcome,
                             struct gossip_update *update);
int control_request_message(struct gossip_control *control, const struct gossip_message *message,
                            struct gossip_update *update);
/* Takes a PROPOSE, whose answers go to `reply_to`. Errors: MALFORMED, DENIED. */
int control_request_propose(struct gossip_control *control, const struct gossip_message *message,
                            const struct replica_id *reply_to, struct gossip_update *update);
void control_request_reason(struct gossip_update *update, uint64_t token, int code, const char *reason);

#endif
