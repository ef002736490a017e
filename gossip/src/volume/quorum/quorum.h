/* The module quorum decides commits and reloads, by asking a volume's voters. Its parts:
 *
 *   writer/      a view's commit, from freezing its drafts to its outcome
 *   voter/       a voter's answers (prepare, mint, replicate, ack), conditional commits, and changes of voters
 *   reader/      reloads, views of earlier versions, and the audit of a cache's history
 *   group/       commits of several views at once
 *   partial/     views that open before the map has arrived
 *   early/       file data that goes to the voters before its commit is called
 *   admission/   whether a writer with a scoped credential may reference a content
 *
 * The files beside this header have what the parts share: messages, limits, the fences of purges, and invariants.
 *
 * A node may be writer, voter and reader of one volume at the same time. It then sends itself the same
 * messages as others, and the shell loops them back once they are durable: so no part knows whether another
 * one is here. */
#ifndef GOSSIP_SRC_QUORUM_H
#define GOSSIP_SRC_QUORUM_H

#include "gossip/clocks.h"
#include "gossip/member.h"
#include "gossip/quorum.h"
#include "gossip/space.h"
#include "replica/list.h"
#include "volume/quorum/quorum_progress.h"
#include "volume/quorum/writer/quorum_saved.h"
#include "volume/replication/attached_volume.h"
#include "volume/replication/replication.h"

#define COMMITS_MAX 1024 /* views committing at once */
#define RELOADS_MAX 4096 /* reloads at once */
/* Closures being fetched for writers, per volume; more are told BUSY and ask again */
#define PREPARES_MAX 4096
#define PREPARED_MAX 8192 /* commit ids known to be prepared, per volume; a forgotten one is prepared again */
#define WAITERS_MAX  8192 /* writers waiting for an outcome, per volume; a forgotten one asks again */
/* Readers waiting for this voter to catch up, per volume; a forgotten one asks again */
#define FOLLOWERS_MAX      1024
#define AHEAD_MAX          64   /* closures of stored deltas fetched ahead of the held prefix, per volume */
#define OFFERS_MAX         1024 /* contents offered to this voter; what is beyond is asked for by prepare */
#define OFFER_CONTENTS_MAX 256  /* in one message */
#define QUORUM_LACKING_MAX 64   /* contents that a voter names as missing; the rest when these are settled */
#define ANNOUNCE_MS        1000 /* between repetitions of what is held but not known to be committed */
#define SCAN_OPS_MAX       500  /* ops of a closure scanned in one step */
#define BUILD_OPS_MAX      1000 /* overlay records turned into ops, or moved by a reload, in one step */

enum quorum_message {
    /* writer → voter: volume, epoch, phase, proposal, role, whether it has a stamp, origin */
    QUORUM_PREPARE = 1,
    /* voter → writer: volume, commit, epoch, phase, verdict, code, hlc, clock, dot, missing, arrived,
     * lacking */
    QUORUM_PREPARED,
    QUORUM_MINT,      /* writer → coordinator: volume, commit, epoch, phase, hlc */
    QUORUM_OUTCOME,   /* coordinator → writer: volume, commit, code, dot, what any seat held by then */
    QUORUM_REPLICATE, /* coordinator → voter: volume, epoch, phase, delta record */
    QUORUM_ASK,       /* reader → voter: volume, round, target vector */
    /* writer → voter: volume, epoch, phase, contents that a commit will name soon, contents that none will */
    QUORUM_OFFER,
    /* voter → reader or coordinator: volume, round (0: an ack), epoch, phase, held, committed, the sender's
     * mark; for a reader also the two items of its fingerprint */
    QUORUM_HELD,
    QUORUM_REFUSED, /* voter → reader: volume, round, code */
    QUORUM_ABANDON, /* writer → voter: volume, commit: given up, and nobody was asked to mint it */
    QUORUM_RETURN,  /* voter that has started → seat: volume, round, when, the sender's mark */
    /* … and back: volume, round, what it is known to have had, whether a dot of its own means something else
     * here, its own words */
    QUORUM_HEARD,
    QUORUM_CUT_ASK = 16, /* reader → voter: volume, round, applied vector, cut */
    QUORUM_CUT_PART,     /* voter → reader: volume, round, code, cut, part */
    QUORUM_GROUP_JOIN,   /* member → seats: struct group_join */
    QUORUM_GROUP_NEWS,   /* voter → member: struct group_news */
    QUORUM_VOUCH_ASK,    /* voter → voter of another volume: that volume, contents */
    QUORUM_VOUCH,        /* … and back: the volume, those of the contents that it references */
    QUORUM_SEQUENCE,     /* writer → sequencer: struct quorum_sequence */
    QUORUM_CONFLICT,     /* sequencer → writer: struct quorum_conflict */
    QUORUM_DEPOSE,       /* writer → voter: volume, epoch; the sequencer is silent */
    QUORUM_HALVES_ASK,   /* voter → writer: volume, struct quorum_halves */
    QUORUM_HALVES,       /* … and back */
};

enum quorum_verdict {
    QUORUM_VERDICT_READY = 0,
    QUORUM_VERDICT_PENDING = 1, /* contents are still missing: progress */
    QUORUM_VERDICT_KNOWN = 2,   /* the id has a dot here */
    QUORUM_VERDICT_STALE = 3,   /* another epoch or phase is in force here */
    QUORUM_VERDICT_REFUSED = 4, /* with a code */
};

/* The last two belong to group commits (quorum_group.h). */
enum commit_role {
    COMMIT_PLAIN,
    COMMIT_PART,   /* One member's changes. It is prepared, but never minted. */
    COMMIT_MERGED, /* The changes of all members, at a voter. It has no view. */
};

struct commit;     /* quorum_writer.h */
struct group;      /* quorum_group.h */
struct group_view; /* quorum_group.h */

struct cut_job; /* quorum_cut.h */
struct gossip_peer_request;
struct replica_resolved;

enum reload_phase { RELOAD_ASKING, RELOAD_APPLYING, RELOAD_CUTTING }; /* quorum_reader.c draws them */

/* One reload, or the opening of a view, which begins with one. */
struct reload {
    bool needs_trees; /* It waits until a lean replica is whole. */
    uint64_t token;
    struct replica_id view, volume;
    bool open;                           /* opens a view at the end instead of moving one */
    struct replica_view_options options; /* its sub-path lies in … */
    char sub[REPLICA_PATH_MAX + 1];      /* … this: whoever asked may give up before the end */
    enum gossip_reload_mode mode;
    uint32_t timeout_ms;
    enum reload_phase phase;
    uint64_t round;
    uint64_t epoch; /* of the configuration whose seats these are */
    enum gossip_phase config_phase;
    gossip_seat_set answered; /* in this round */
    gossip_seat_set refused;  /* in this round */
    gossip_seat_set heard;    /* in any round: held is what it said last */
    struct replica_vector held[GOSSIP_SEATS_MAX];
    struct replica_vector applied; /* on this node when the round began: the join must cover it */
    struct replica_vector join;    /* what this reload must show; valid once joined */
    bool joined, asked_again;      /* asked_again: the voters were told to bring the join to a majority */
    bool stays, has_target;        /* gossip_peer_request */
    bool is_refresh;               /* of a shared view */
    struct gossip_snapshot target;
    bool moved;          /* the snapshot has begun to move from `before` */
    bool root_moved;     /* The tag of the view has moved, so any path may have changed. */
    bool awaits_purge;   /* quorum_purge_delays_reload */
    bool awaits_listing; /* quorum_listing.h */
    uint64_t before;
    struct replica_buffer
        own; /* ids of the view's own commits that the new snapshot has: no news to its caller */
    uint64_t retry_at_ms, retry_ms, progress_at_ms, progress_seq;
    uint64_t reported_ms;           /* The caller knows of all progress up to this time. */
    struct cut_job *cut;            /* NULL: it is not for a commit or a time */
    struct partial_reload *partial; /* quorum_partial.h; NULL: it needs the map */
};

/* A content that a writer will probably commit soon: fetched ahead, and not collected until then. */
struct offer {
    struct replica_content_id content;
    struct replica_id volume;
    bool wanted; /* not here yet */
    uint64_t until_ms;
    struct replica_id writer; /* who offered it last */
    uint64_t generation;      /* of his life then; 0: not known yet */
};
/* One that this node has offered. */
struct offered {
    struct replica_content_id content;
    struct replica_id volume;
    uint64_t at_ms;
};

/* The pass that erases unused layers: quorum_cut_erase.c. */
struct quorum_layers {
    bool is_due, is_passing;
    struct replica_id view;
    struct replica_buffer position; /* Not empty: that view's layer is being erased. */
};

struct gossip_quorum {
    struct gossip_quorum_options options;
    struct attached_volume_table *table;
    struct gossip_replication *replication;
    const struct gossip_member *member;
    const struct gossip_control *control;
    struct gossip_rpc *rpc;
    struct replica_views *views;
    struct gossip_bucket *bucket; /* uploads the data of commits */
    const struct quorum_bucket_ops *bucket_ops;
    struct gossip_principal self; /* our own credential */
    int failed;                   /* the code with which a write or sync failed: this store votes no more */
    uint64_t
        twin_ms; /* by then a twin that was noticed must have changed its identity; 0: none was noticed */
    bool lost;   /* this store has forgotten what it had synced, and votes no more: quorum_amnesia.c */
    struct quorum_disk_progress disks[QUORUM_PROGRESS_DISKS_MAX];
    uint64_t disks_ms; /* the latest of them */
    struct gossip_random random;
    struct commit **commits;
    size_t commits_n, commits_capacity;
    struct group_view **group_members;
    size_t group_members_n, group_members_capacity;
    uint32_t group_rounds;
    struct group **groups;
    size_t groups_n, groups_capacity;
    struct reload **reloads;
    size_t reloads_n, reloads_capacity;
    uint64_t rounds, rounds_before; /* number of the last question; what it was at the start */
    uint64_t began_ms, began_wall_ms, ask_at_ms;
    size_t ask_turn;
    struct gossip_clocks clocks; /* of the voters that have answered this node's commits */
    uint64_t batch;              /* of the step in course */
    struct gossip_time time;     /* likewise */
    uint64_t space_refusals;     /* See gossip_space_status. */
    struct gossip_space_holders space_holders;
    /* As make_space_for_commit of gossip_swarm_directory. */
    int (*make_space)(void *context, uint64_t bytes, struct gossip_update *update);
    /* The lease that kept a content has ended. It has the same context. */
    void (*note_lapsed)(void *context, const struct replica_id *volume,
                        const struct replica_content_id *content, struct gossip_update *update);
    void *make_space_context;
    struct quorum_saved saved;
    /* Appends the conditions of a shared view's commit. Errors: TOOBIG, and those of the store. */
    int (*add_conditions)(void *context, struct replica_view *view, const struct replica_buffer *ops,
                          struct replica_buffer *conditions);
    /* Sees the ops of a shared view's commit before any data is sent, and may detach the commit. It has the same context. */
    int (*review)(void *context, struct replica_view *view, struct commit *commit);
    void *add_conditions_context;
    struct offer *offers;
    size_t offers_n, offers_capacity;
    struct offered *offered;
    size_t offered_n, offered_capacity, offered_at; /* at: who is looked at next */
    uint64_t offers_look_ms;
    struct replica_list admissions;     /* quorum_admission.c */
    struct quorum_halves_cache *halves; /* quorum_halves.c; NULL before its first use */
    struct quorum_layers layers;
    struct { /* quorum_partial.h */
        struct replica_list layers, asks, waiters;
        uint64_t review_at_ms;
        /* Starts a fetch that has waited, with make_space_context. */
        int (*fetch)(void *context, const struct gossip_peer_request *request);
    } partials;
    struct quorum_releases { /* quorum_release.h */
        struct replica_list kept, reports;
        uint64_t ticks, tick_at_ms;
        bool is_review_due, is_report_due;
        bool (*keeps)(void *context, const struct replica_view *view);
        void *context;
    } releases;
    struct { /* quorum_early.h */
        const struct gossip_swarm *swarm;
        /* As make_space of gossip_swarm_directory, with make_space_context. */
        int (*evict)(void *context, uint64_t bytes, bool is_prefetch, struct gossip_update *update);
        struct replica_list sources, writers;
        size_t copies_n, fetches_n;
    } early;
};

void gossip_quorum_init(struct gossip_quorum *quorum, const struct gossip_quorum_options *options,
                        struct attached_volume_table *table, struct gossip_replication *replication,
                        const struct gossip_member *member, const struct gossip_control *control,
                        struct replica_views *views, const struct gossip_principal *self, uint64_t seed);
void gossip_quorum_close(struct gossip_quorum *quorum);
void quorum_voter_close(struct attached_voting *voting);
/* A commit or an operator needs space, so the leases of dead writers and of early data end now. Returns whether data is about to be
 * released. */
bool quorum_lease_press(struct gossip_quorum *quorum, struct gossip_update *update);
/* As gossip_peer_proposals. */
struct gossip_proposals quorum_proposals_count(const struct gossip_quorum *quorum,
                                               const struct replica_id *volume);
/* quorum_space.c: the refusals, and the history of all volumes that this node votes for. */
struct gossip_space_status quorum_space_status(const struct gossip_quorum *quorum);

enum gossip_quorum_event_kind {
    GOSSIP_QUORUM_EVENT_START, /* takes up the commits that an earlier life left in flight */
    GOSSIP_QUORUM_EVENT_TIMER,
    GOSSIP_QUORUM_EVENT_MESSAGE,
    GOSSIP_QUORUM_EVENT_COMMIT,   /* view, token, timeout_ms */
    GOSSIP_QUORUM_EVENT_RELOAD,   /* view, token, mode, at_least, timeout_ms */
    GOSSIP_QUORUM_EVENT_OPEN,     /* options, token, mode, timeout_ms */
    GOSSIP_QUORUM_EVENT_CANCEL,   /* token */
    GOSSIP_QUORUM_EVENT_WITHDRAW, /* view, token */
    GOSSIP_QUORUM_EVENT_VOLUME,   /* volume: its registry entry changed, perhaps its configuration */
    GOSSIP_QUORUM_EVENT_SETTLED,
    GOSSIP_QUORUM_EVENT_STORED,
    GOSSIP_QUORUM_EVENT_HAVE,
    GOSSIP_QUORUM_EVENT_PIECE,    /* content, size: so many bytes of it have arrived */
    GOSSIP_QUORUM_EVENT_NO_SPACE, /* content: it does not fit here now */
    GOSSIP_QUORUM_EVENT_DAMAGED,  /* content: it was here, and is not any more */
    GOSSIP_QUORUM_EVENT_COMMITTED,
    GOSSIP_QUORUM_EVENT_APPLIED,
    GOSSIP_QUORUM_EVENT_REWOUND, /* volume: it has given up its history for that of the voters */
    GOSSIP_QUORUM_EVENT_VERDICT, /* gossip_control_verdict may have a new result for any attempt */
    GOSSIP_QUORUM_EVENT_SYNCED,  /* after replication's own */
    GOSSIP_QUORUM_EVENT_FAILED,
};
struct gossip_quorum_event {
    enum gossip_quorum_event_kind kind;
    struct gossip_time time;
    uint64_t batch, synced;
    struct gossip_message message;
    uint64_t token;
    uint32_t timeout_ms;
    struct replica_id view, volume;
    const struct replica_view_options *options;
    enum gossip_reload_mode mode;
    const struct gossip_token *at_least;
    bool stays, is_refresh, is_automatic;
    enum replica_commit_cause cause;
    const struct gossip_snapshot *up_to;
    uint64_t draft, size;
    const int64_t *mtime_ns;
    uint64_t written_ms;
    struct replica_blob blob;
    int code;
    struct replica_content_id content;
    const struct replica_path *show_after; /* OPEN; not NULL: it is a GOSSIP_PEER_SHOW, which opens no view */
    const struct replica_message *commit_message; /* COMMIT; may be NULL */
    const struct replica_op_list *ops;            /* COMMIT; may be NULL */
    const struct replica_buffer *conditions;      /* COMMIT; may be NULL */
    const struct gossip_group_call *group;        /* COMMIT; NULL unless it is a group commit */
};
int gossip_quorum_step(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update);

/* Whether a commit in flight of that volume (NULL: of any), or an offer, needs content that nothing else
 * names yet. */
bool gossip_quorum_refers(const struct gossip_quorum *quorum, const struct replica_id *volume,
                          const struct replica_content_id *content);

/* Whether ranks wait on that view for a group commit. */
bool quorum_group_member_is_waiting(const struct gossip_quorum *quorum, const struct replica_id *view);

/* If a commit in flight copies that content into the volume, returns the volume that it comes from (borrowed until the
 * next step). Otherwise NULL. */
const struct replica_id *quorum_writer_given_origin(const struct gossip_quorum *quorum,
                                                    const struct replica_id *volume,
                                                    const struct replica_content_id *content);

/* Between the parts. */
int quorum_seat(const struct gossip_configuration *configuration,
                const struct replica_id *store); /* -1: none */
/* Those who are asked now, the first so many seats: the voters; in the joint phase the next members, too;
 * nobody while it is sealed. */
size_t quorum_asked(const struct gossip_configuration *configuration, struct gossip_seats *ret_seats);
/* Whether these seats are enough for anything to count. */
bool quorum_decides(const struct gossip_quorum *quorum, const struct gossip_configuration *configuration,
                    gossip_seat_set seats);
/* The volume's replica here, attached if it is not yet. Errors: as attached_volume_open. */
int quorum_change_open(struct gossip_quorum *quorum, const struct gossip_volume *volume,
                       struct gossip_update *update, struct attached_volume **ret_attached);
/* The volume's configuration changed, or the volume was just loaded: deltas that a change of voters has cut
 * off go, and so does whatever waited for them. Must be called in the very step in which the configuration
 * changes, since from then on nothing of theirs may be acked. */
int quorum_change_follow(struct gossip_quorum *quorum, struct attached_volume *attached,
                         const struct gossip_volume *volume, struct gossip_update *update);
/* The node has started. */
void quorum_amnesia_begin_life(struct gossip_quorum *quorum, struct gossip_time time);
/* A twin may have said something as this store: all other voters are asked once more. */
void quorum_amnesia_check_all_again(struct gossip_quorum *quorum, struct gossip_time time);
/* This store once had more than it has now. */
void quorum_amnesia_found(struct gossip_quorum *quorum);
/* Now and then a voter asks what others have heard it say: whether another runs under its identity. */
void quorum_amnesia_look_for_twin(struct gossip_quorum *quorum, struct gossip_time time,
                                  struct gossip_update *update);
/* Somebody acts under that configuration. True: it is newer than the one known here, and the registry is
 * being asked. */
bool quorum_heard_of(const struct gossip_volume *volume, uint64_t epoch, uint64_t phase,
                     const struct replica_id *from, struct gossip_update *update);
void quorum_answer_code(struct gossip_update *update, uint64_t token, int code, const char *reason,
                        bool durable);

/* Whether this node's own credential allows it; else the caller is told so, by the volume's name. */
bool quorum_may(const struct gossip_quorum *quorum, const struct replica_id *volume, bool write,
                uint64_t token, struct gossip_update *update);

/* All that any seat is known here to hold, committed or not. quorum_count.c */
void quorum_count_all_held(const struct attached_volume *attached, struct replica_vector *ret_held);
/* Whether this store minted that commit, and waits for a majority to hold it. */
bool quorum_mint_awaits_majority(const struct attached_volume *attached, const struct replica_id *commit);

/* quorum_audit.c: begins and continues the audits that are due. */
void quorum_audit_tick(struct gossip_quorum *quorum, struct gossip_time time, struct gossip_update *update);
/* Appends an ASK that only requests a voter's HELD. */
void quorum_audit_encode_ask(const struct replica_id *volume, uint64_t round, struct replica_buffer *out);
/* A seat has answered a round under the current configuration. */
void quorum_audit_hear(struct attached_volume *attached, int seat, uint64_t round,
                       const struct replica_vector *held, const struct replica_vector *committed,
                       struct gossip_update *update);

/* quorum_check.c: aborts if something does not hold that always must. For tests: after each step. */
void quorum_check_invariants(const struct gossip_quorum *quorum);

int quorum_writer_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                        struct gossip_update *update);
int quorum_writer_message(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                          struct gossip_update *update);
int quorum_voter_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update);
int quorum_voter_message(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct gossip_update *update);
/* Makes the reload with that token, if it has not ended, wait for the trees of all tags. */
void quorum_reader_need_trees(struct gossip_quorum *quorum, uint64_t token);
int quorum_reader_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                        struct gossip_update *update);
/* A voter tells what it holds, or that it refuses this reader. */
int quorum_reader_receive_held(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                               struct gossip_update *update);
int quorum_reader_receive_refusal(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                  struct gossip_update *update);

/* Between the parts of a reader; quorum_reader_end.c. */
void quorum_reader_end_remove(struct gossip_quorum *quorum, struct reload *reload);
void quorum_reader_end_fail(struct gossip_quorum *quorum, struct reload *reload, int code, const char *reason,
                            struct gossip_update *update);
/* What the reload must show is applied here. */
int quorum_reader_end_open(struct gossip_quorum *quorum, struct reload *reload,
                           const struct attached_volume *attached, struct gossip_update *update);
/* The second half of that, once the snapshot is set. The sub-path is resolved in map. */
int quorum_reader_end_open_view(struct gossip_quorum *quorum, struct reload *reload,
                                const struct replica_map *map, struct gossip_update *update);
/* The last part of that. code: the result of resolving the root. */
int quorum_reader_end_open_at(struct gossip_quorum *quorum, struct reload *reload, int code,
                              const struct replica_resolved *root, struct gossip_update *update);
void quorum_reader_end_describe_no_tag(const struct gossip_quorum *quorum,
                                       const struct replica_view_options *options, char *ret_text,
                                       size_t size);
void quorum_reader_end_choose_target(const struct reload *reload, const struct replica_volume_state *state,
                                     const struct replica_view_options *view,
                                     struct gossip_snapshot *ret_target);
int quorum_reader_end_reload(struct gossip_quorum *quorum, struct reload *reload,
                             const struct attached_volume *attached, struct gossip_update *update);

void quorum_offer_send(struct gossip_quorum *quorum, const struct replica_id *volume,
                       const struct replica_content_id *contents, size_t n, struct gossip_time time,
                       struct gossip_update *update);
struct quorum_offer;
/* Completes the message, and sends it to the other seats. */
void quorum_offer_broadcast(const struct gossip_quorum *quorum, const struct replica_id *volume,
                            struct quorum_offer *message, struct gossip_update *update);
/* Finds out whether the volume references an offered content, and otherwise whether a view does. */
int quorum_offer_find_use(const struct gossip_quorum *quorum, const struct replica_id *volume,
                          const struct replica_content_id *content, bool *ret_committed, bool *ret_refers);
int quorum_offer_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct replica_pack_reader *reader, const struct gossip_volume *volume,
                         struct gossip_update *update);
int quorum_offer_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update);
/* The number of offers that want the content, although the quota of their volume may refuse its commit. */
size_t quorum_offer_count_unchecked(const struct gossip_quorum *quorum,
                                    const struct replica_content_id *content);
bool quorum_offer_refers(const struct gossip_quorum *quorum, const struct replica_id *volume,
                         const struct replica_content_id *content);
/* Forgets all offers for the volume. */
void quorum_offer_forget(struct gossip_quorum *quorum, const struct replica_id *volume,
                         struct gossip_update *update);

/* A voter said what it holds: notes it, and raises what is committed where a majority of equal (epoch, phase)
 * agrees. held: cut to what the configuration knows (gossip_configuration_take); word: as it was said. */
int quorum_count_note_held(struct gossip_quorum *quorum, struct attached_volume *attached,
                           const struct replica_id *store, const struct attached_word *word,
                           enum gossip_phase phase, const struct replica_vector *held,
                           struct gossip_update *update);

#endif
