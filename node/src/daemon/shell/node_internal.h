/* The inside of the shell, shared by node*.c. Loop thread only, but for what says otherwise.
 *
 *   node.c           making, running and unmaking; accessors
 *   node_step.c      steps of the peer, their batches, what waits for a sync, timers
 *   node_request.c   local requests and their answers
 *   node_wire.c      control messages: in, out, and to ourselves
 *   node_alarm.c     what an operator is to know before callers complain
 *   node_arrivals.c  pieces of contents that arrive
 *   node_uploads.c   pieces of contents that leave
 *   node_orders.c    orders to buckets
 *   node_settle.c    drafts become contents
 *   node_derived.c   … and those whose unchanged chunks are on other nodes only
 *   node_map.c       syncs of the map
 *   node_damage.c    contents that were found damaged
 *   node_drafts.c    drafts from one life to the next, and their end
 *   node_fold.c      old versions of growing files share their bytes
 *   node_gather.c    contents whose chunks lie in the files of others are put together
 *   node_join.c      resolving --join names
 *   node_standing.c  why a node with --join is not in that cluster
 *   node_keys.c      the key file and the transport, exchanged while the node runs
 *   node_limit.c     limits on the rate of contents
 *   node_metrics.c   figures for Prometheus
 *   node_notice.c    what an operator reads about members and the cluster …
 *   node_voters.c    … and about changes of voters
 *   node_blame.c     who did what no sound node does
 *   node_service.c   the registered services
 *   node_wipe.c      the remains of purged data are destroyed
 *   node_scrub.c     contents are read through, slowly, for damage that nobody has met
 *   node_space.c     free space on the disk: what is refused when there is little, and the way back
 *   node_space_text.c  the explanations of a refusal
 *   node_make_space.c  operations that wait while cached data is evicted for them
 *   node_uncommitted.c  locally written data, which a cache keeps beside its size
 *   node_full.c      reports that this voter refuses commits for lack of space
 *   node_tick.c      what is looked after every second
 *   node_bucket_wait.c  the wait for buckets at shutdown
 *   node_shutdown.c  signals, the last commits */
#ifndef NODE_NODE_INTERNAL_H
#define NODE_NODE_INTERNAL_H

#include "backends/difference/differences.h"
#include "backends/store/store.h"
#include "daemon/shell/node_reach.h"
#include "daemon/shell/node_service.h"
#include "daemon/shell/node_slow_commits.h"
#include "gossip/changes.h"
#include "gossip/outbox.h"
#include "gossip/survey.h"
#include "platform/process/complain.h"
#include "platform/process/http.h"
#include "platform/process/log.h"
#include "platform/process/resources.h"
#include "replica/list.h"
#include "replica/table.h"
#include "replica/view_unseen.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

/* A message of a peer, or of ourselves, on its way to a step. One allocation, payload behind it. */
struct node_message {
    struct node_message *next; /* of the same sender */
    /* Of a sender's first one: the next sender's first, its own last, and bytes of all of them */
    struct node_message *next_sender, *last;
    size_t bytes;
    struct gossip_principal from;
    uint8_t module; /* enum gossip_module, or one of the node's own */
    uint8_t type;
    size_t size;
    uint8_t payload[];
};

/* Filled by any thread, emptied by the loop: one message of each sender in turn, so that one who floods waits
 * for itself. */
struct node_inbox {
    pthread_mutex_t mutex;              /* everything below */
    struct node_message *first, **last; /* senders */
    size_t bytes;
    uint64_t dropped, told_ms; /* messages since the log last had a line about it, and when */
    bool posted;
    struct node_post post;
};

/* A local request: first in the queue, then open until its final answer. */
struct node_open_request {
    struct replica_slot slot; /* Tokens are consecutive, so each is its own hash. */
    uint64_t token;
    enum gossip_peer_request_kind kind;
    struct replica_id view; /* of a commit */
    uint64_t began_us;
    struct node_commit_wait wait;
    bool stepped;
    node_answer_fn answer;
    void *context;
    bool is_part; /* of a mount's reload, which is counted as a whole */
    bool is_rank; /* of a group commit */
    bool
        leaves_rest; /* It commits a whole shared view, except for files that other nodes have changed too. */
};
struct node_queued_request {
    struct replica_link link;
    struct node *node;
    struct gossip_peer_request request;
    /* The conditions of a commit are copied, because it can outlive its caller while it waits for a flush. */
    struct replica_buffer conditions;
    uint8_t condition_bytes[]; /* The path of `read` follows them, because its caller may not keep it. */
};

/* Contents found damaged, not handled yet. Filled by any thread, emptied by the loop. */
struct node_damages {
    pthread_mutex_t mutex; /* everything below */
    struct replica_list found;
    uint64_t count; /* handled since the start; loop only */
    bool posted;
    struct node_post post;
};

#define NODE_TIMES_N    12
#define NODE_FAILURES_N 4

/* How calls of one kind ended since the start. */
struct node_outcomes {
    uint64_t times[NODE_TIMES_N]; /* of those that succeeded, by how long they took */
    uint64_t sum_us;
    uint64_t failures[NODE_FAILURES_N];
};

/* Alarms that the log has a line about, and none yet that they are over. */
struct node_alarms {
    uint64_t changes; /* of the members, when last looked at */
    size_t stopped;   /* volumes */
    bool log_stopped; /* the control log */
    bool clock;
    uint64_t key_at_ms; /* when its end may be said again */
};

struct node_gather;
struct node_scrub;
struct node_notice; /* what was last seen of each member */

/* Remembered, so that each is named once a minute; the one named longest ago is forgotten */
#define NODE_BLAMED_MAX 64
struct node_blamed {
    struct replica_id store;
    const char *text;
    uint64_t told_ms, times;    /* times: since then */
    uint64_t began_ms, last_ms; /* without a pause */
};

/* Which configurations were last seen, and have been told of. */
struct node_voters {
    struct node_voters_seen *seen; /* by id */
    size_t n, capacity;
    uint64_t index; /* of the control log, when last looked at */
    struct gossip_changes changes;
};

/* What waits for a limit's leave, in order. */
struct node_limited {
    struct replica_link link;
    uint64_t due_ms;
    void (*call)(void *context); /* on the loop */
    void *context;
};
struct node_limit {
    struct node_bucket *bucket; /* NULL: no limit */
    struct node_timer *timer;
    struct replica_list waiting;
};

struct node_uploads {
    size_t n, resends_n;
    struct replica_list admitted; /* Uploads and resends that hold a place, oldest first. */
    struct replica_list waiting;  /* Uploads whose frame waits for room in a send queue, oldest first. */
    struct node_timer *timer, *expiry_timer;
    uint64_t expiry_ms;   /* When expiry_timer fires; 0: it is not set. */
    uint64_t lifetime_ms; /* After this time, an upload begins no further piece. */
};

struct node_full {
    uint64_t puts;       /* Puts on this node whose file did not fit; the peer counts commits. */
    uint64_t seen;       /* node_full_refusals at the last check. */
    uint64_t refused_ms; /* When that number last rose; 0: never. */
    uint64_t free_then;  /* The free capacity at that time. */
    uint64_t free_last;  /* The free capacity at the last check. */
    bool is_refusing;    /* Not noticeably more has been free since the last refusal. */
    bool is_told;        /* Other nodes know that the store is full. */
    uint64_t log_at_ms;  /* No further line is logged before this time. */

    /* Writes on this node, also on a cache, that have found no space. */
    uint64_t writes_seen;      /* their number at the last check */
    uint64_t write_refused_ms; /* when it last rose; 0: never */
    uint64_t writable_then;    /* the space for writes at that time */
    size_t pins_then;
};
/* Notes the refusals of the queue for space. Called at once, before the refused writer can release what it has written. */
void node_full_check_writes(struct node *node);
/* Logs new refusals, at most once a minute. Called every second. */
void node_full_check(struct node *node);

struct node_shed {
    struct replica_shed *files;                 /* NULL: no survey has begun */
    uint64_t at_ms;                             /* of the next survey */
    struct replica_kv_batch lost_log, lost_map; /* of the step in which the store failed */
};

struct node_space {
    enum replica_space_level level;
    uint64_t updated_ms;  /* When node_space_update last ran. */
    uint64_t watched_ms;  /* When node_space_watch last measured. */
    uint64_t target;      /* The size that the peer was last told to evict down to. */
    uint64_t wanted_free; /* A cache evicts for this much free disk space, but refuses nothing for it. */
    bool is_watch_posted;
    struct node_post watch;
    bool restoring; /* a job makes the reserve anew */
    bool no_files;  /* none can be opened: the process has as many open as it may */
    struct node_full full;
    struct node_shed shed;
};

struct node_make_space {
    struct replica_space_queue queue;
    struct node_timer *timer; /* of the next round */
    bool is_busy;             /* A round is due or under way. */
};

struct node_uncommitted {
    struct replica_list parts;
    uint64_t stored;    /* the bytes of all parts */
    uint64_t expected;  /* bytes that are being stored */
    uint64_t allowance; /* The limit is higher by so many bytes. */
};

/* node_history.c, as of its last check */
struct node_history {
    size_t diverged, rescued;     /* volumes; rescued copies */
    struct replica_buffer logged; /* their ids */
};

/* node_behind.c */
#define NODE_BEHIND_THREADS_MAX 8
struct node_behind {
    pthread_t threads[NODE_BEHIND_THREADS_MAX];
    size_t n;
};
int node_behind_start(struct node *node); /* Errors: NOMEM. */
void node_behind_stop(struct node *node);
void node_behind_write_metrics(struct replica_buffer *page, const struct node *node);

/* node_flush.c */
struct node_flush {
    struct node_job job;
    struct node *node;
    uint64_t at_ms; /* the earliest time of the next flush */
    atomic_bool is_running;
    int code;
};
void node_flush_look(struct node *node); /* each second */

struct node_registration {
    const struct node_service *hooks;
    const void *self_at;
};

#define NODE_WRITE_TIMES 16384 /* drafts; more than a program creates between two background commits */

struct node {
    const struct node_assembly *assembly;
    void *parts; /* the assembly's */
    struct node_registration services[NODE_SERVICES_MAX];
    size_t services_n;
    bool has_started;

    const struct node_config *config; /* borrowed, outlives the node */
    struct node_loop *loop;
    struct node_workers *workers;       /* long jobs: hashing files, names, the map's sync */
    struct node_workers *invalidators;  /* tell the kernel of changed names */
    struct node_workers *page_droppers; /* drop pages before direct writes */
    struct node_workers *notifier;      /* tells the kernel of changed files */
    struct node_workers *app_workers;   /* what apps gave us: a file system of theirs may never answer */
    struct node_workers *movers;        /* pieces in and out: never behind a long job */
    struct node_flush flush;
    struct node_behind behind;
    struct node_store *store;
    struct node_syncer *syncer;
    struct node_keyring *keyring;
    struct node_revoked *revoked;       /* borrowed */
    struct node_transport *transport;   /* another one when keys are exchanged */
    struct gossip_principal principal;  /* our own */
    struct gossip_directory *directory; /* for peer */
    struct gossip_peer *peer;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1]; /* where others reach us */
    char bound[GOSSIP_ENDPOINT_MAX + 1];    /* where we listen */

    /* steps */
    struct gossip_update update;
    bool stepping;
    uint64_t batch, requested, synced; /* last number given, sent to the syncer, durable */
    uint64_t written;                  /* the last one with something for the log */
    uint64_t syncs;                    /* since the start */
    uint64_t quiet_at_ms;              /* when that timer expires; UINT64_MAX: it is not armed */
    uint64_t written_by_peer; /* the last batch that wrote to the log and was not an edit of a view */
    bool contents_dirty;      /* something was filled since the last request to the syncer */
    int failed;               /* the code of a write or sync that failed: nothing is acknowledged any more */
    int fatal;                /* the peer cannot go on */
    bool again_posted;
    struct node_post again;
    struct node_timer *wake, *quiet;
    uint64_t wake_at_ms;
    struct gossip_outbox outbox;                    /* what leaves once its batch is durable */
    struct replica_list settling;                   /* drafts that are becoming contents */
    _Atomic uint64_t write_times[NODE_WRITE_TIMES]; /* node_settle.c */

    /* requests */
    uint64_t next_token;
    struct replica_table open;
    size_t commits_open;
    struct replica_list queue;
    bool queue_posted;
    struct node_post queue_post;

    struct node_inbox inbox;

    /* bytes */
    struct node_budget budget;
    atomic_size_t arriving_bytes; /* any thread */
    atomic_uint_fast64_t arrivals_dropped;
    sem_t mover_slots; /* any thread */
    struct node_uploads uploads;
    struct node_differences *differences; /* any thread */
    struct node_bucket_orders *orders;    /* NULL until the first order to a bucket */
    struct node_limit upload_limit, download_limit;
    bool map_syncing, map_sync_again; /* again: asked for while one was under way */
    bool compacting;
    uint64_t tidied_ms;

    /* drafts */
    uint64_t first_draft; /* of this life */
    struct replica_buffer
        lost_names; /* that drafts have lost since node_drafts_look last asked which have none left */
    struct retiring *retiring;          /* derived contents that are about to be retired; NULL: none */
    struct replica_buffer open_unnamed; /* numbers of drafts that nothing names, but programs have open */
    struct unnamed *unnamed;            /* drafts whose files go once that is durable; NULL: none */
    unsigned removing;                  /* jobs that are removing such files */

    /* damage */
    struct node_damages damages;
    struct node_timer *heal;
    bool heal_waits;                  /* it is set */
    struct replica_content_id healed; /* the last one looked at in this pass */
    bool healing;

    struct node_checksums *checksums;
    uint64_t origin_mismatches;
    struct node_gather *gather;
    struct node_fold *fold;
    struct node_wipe *wipe;          /* NULL: none is running */
    struct node_scrub *scrub;        /* NULL: not wanted */
    uint64_t scrubbed_bytes, scrubs; /* since the start */
    uint64_t control_messages_sent;

    /* join */
    struct node_timer *resolve;
    bool resolving;
    struct {
        bool is_private; /* The store began as the only member of a cluster of its own. */
        bool has_heard;  /* An earlier transport has received a message. */
        bool lists_self; /* --join has this node's own address. */
        unsigned rounds; /* that have resolved the names */
        char admitter[GOSSIP_ENDPOINT_MAX + 1]; /* a node of --join that has accepted the hello; "": none */
        unsigned admitted_rounds;               /* in a row */
        char logged[NODE_STANDING_TEXT];
        uint64_t verdict_by_ms; /* A node that has no answer by then is only waiting for its peers. */
    } standing;
    struct node_reach reach;

    struct node_http *metrics; /* NULL: not asked for */
    struct node_outcomes commits, reloads;
    struct node_slow_commits slow_commits;
    struct replica_list lost;      /* node_lost.c */
    struct replica_list conflicts; /* node_conflicts.c */
    struct replica_list losses;    /* node_losses.c */
    struct replica_unseen unseen;
    uint64_t lost_total; /* paths with a lost version, since the start */

    struct node_timer *every_second; /* node_purge.c */
    struct {
        uint64_t wipe_ms;    /* No wipe begins before this time. */
        unsigned failures;   /* of wipes, in a row */
        bool is_wipe_due;    /* The wipe waits for the removal of drafts. */
        uint64_t draft_mark; /* from node_drafts_mark */
    } purge;
    uint64_t draft_searches;            /* for drafts without a name, since the start */
    struct replica_list draft_removals; /* their results, oldest first, until the files are gone */

    /* node_tick.c */
    struct node_space space;
    struct node_make_space make_space;
    struct node_uncommitted uncommitted;
    bool reopens; /* the loop was stopped for the store to be opened anew */

    /* notice */
    struct node_notice *notice;
    struct node_blamed blamed[NODE_BLAMED_MAX];
    size_t blamed_n;
    struct node_voters voters;
    struct node_alarms alarms;
    struct node_history history;
    bool cluster_known;
    char waiting_text[256];
    uint64_t capacity_told_ms, capacity_told;

    /* shutdown */
    int signal_fd;
    struct node_watch *signal_watch;
    struct node_timer *deadline, *tick, *left;
    unsigned signals;
    bool leaving;           /* said so to the others */
    bool stopping, ending;  /* ending: no step any more, only collecting what threads still post */
    size_t last_commits;    /* asked at shutdown, not answered yet */
    unsigned commit_rounds; /* of last commits that may still begin */
    bool has_failed_commit; /* among the last commits */
    bool keeps_mounts;      /* The stop leaves the mounts to the next node. */
    size_t unfinished;
    struct node_bucket_wait *bucket_wait; /* NULL until the last commits have ended */
};

/* node_service.c */
void *node_service_self(const struct node_registration *service);
/* Any thread. Returns NULL if no service receives that module. */
const struct node_registration *node_service_of_module(const struct node *node, uint8_t module);

/* Declares `service` and `self`, and runs the body for each existing service that has the hook. */
#define NODE_SERVICES_EACH(node, hook)                                                                       \
    for (const struct node_registration *service = (node)->services;                                         \
         service < (node)->services + (node)->services_n; service++)                                         \
        for (void *self = service->hooks->hook != NULL ? node_service_self(service) : NULL; self != NULL;    \
             self = NULL)

/* node_step.c */
int node_step_init(struct node *node);
void node_step_close(struct node *node);
/* One step of the peer and all that follows from it. event's time and batches are filled in here. Never from
 * within a step. */
void node_step(struct node *node, struct gossip_peer_event *event);
void node_step_timer(struct node *node);
/* Posts a TIMER step. context is the node. */
void node_step_soon(void *context);
void node_step_on_synced(void *context, uint64_t batch, int code);
/* A write or a sync failed: said once, to the peer and the operator. */
void node_step_fail(struct node *node, const char *what, int code);
/* The peer cannot go on (no memory, damaged state): node_run returns code. */
void node_step_stop(struct node *node, int code);

/* node_request.c */
void node_request_init(struct node *node);
/* The node has ended, but for what its requests are for: tells whoever still waits that no answer will
 * come. */
void node_request_end(struct node *node);
void node_request_close(struct node *node);
/* This answer will not be known to be durable: the store failed, or there was no memory to keep it until
 * then. */
void node_request_lost(struct node *node, uint64_t token, int code, bool final);
/* Answers what a peer whose store has failed will not answer any more. */
void node_request_fail_all(struct node *node);

/* node_wire.c */
void node_wire_init(struct node *node);
void node_wire_close(struct node *node);
void node_wire_send(struct node *node, const struct gossip_send *send, const uint8_t *payload);
void node_wire_on_message(void *context, enum node_channel channel, const struct gossip_principal *from,
                          const uint8_t *bytes, size_t n);                    /* any thread */
void node_wire_on_contact(void *context, const struct node_contact *contact); /* any thread */
/* The address of a store; NULL if it is not known. */
const char *node_wire_endpoint(const struct node *node, const struct replica_id *store);

/* node_arrivals.c */
void node_arrivals_init(struct node *node);
/* An untrusted frame of the data channel. Blocks while the movers are behind, so the loop must not call it. */
void node_arrivals_on_frame(struct node *node, const struct gossip_principal *from, const uint8_t *frame,
                            size_t n);
/* The transport's on_piece, on_received and on_trickle. Any thread; turn may be NULL. */
int node_arrivals_write(void *context, const struct gossip_principal *from,
                        const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n);
void node_arrivals_report(void *context, const struct gossip_principal *from, struct node_turn *turn,
                          const struct node_run *run, uint64_t bytes, int code);
void node_arrivals_report_trickle(void *context, const struct replica_id *from);
/* node_uploads.c */
int node_uploads_init(struct node *node); /* Errors: NOMEM. */
void node_uploads_close(struct node *node);
void node_uploads_begin(struct node *node, const struct gossip_upload *order);
/* The transport's on_complaint and on_undelivered. Any thread. */
void node_uploads_recheck(void *context, const uint8_t head[NODE_PIECE_HEAD_SIZE]);
void node_uploads_resend(void *context, const struct replica_id *to, const struct node_run *run);
/* node_settle.c */
void node_settle(struct node *node, const struct gossip_settle *order);
/* node_derived.c */
/* Fetches the chunk of the base that a piece of a derived content needs, then calls `done` outside any step, with 0
 * or the error of the fetch. Returns false, and calls nothing, for any other piece. */
bool node_derived_fetch(struct node *node, const struct gossip_upload *order,
                        void (*done)(void *context, int code), void *context);
void node_derived_look(struct node *node); /* every second */
void node_derived_close(struct node *node);
/* node_map.c */
void node_map_sync(struct node *node);
/* Every few minutes, it frees what the databases and the allocator keep unused. */
void node_map_tidy(struct node *node, uint64_t now_ms);

/* node_damage.c */
void node_damage_init(struct node *node);
int node_damage_start(struct node *node); /* the peer has started */
void node_damage_look(struct node *node); /* opens the store anew if directories in it are gone */
/* The content had wrong bytes, and has been removed: tells its readers and the peer. */
void node_damage_announce(struct node *node, const struct replica_content_id *content);
void node_damage_close(struct node *node);
void node_damage_found(void *context, const struct replica_content_id *content,
                       const char *where); /* any thread */

/* node_fold.c */
int node_fold_start(struct node *node);
void node_fold_stop(struct node *node); /* before its worker is waited for */
void node_fold_close(struct node *node);

/* node_checksums.c */
int node_checksums_start(struct node *node);
void node_checksums_poll(struct node *node); /* after each step */
void node_checksums_stop(struct node *node); /* before its worker is waited for */
void node_checksums_close(struct node *node);

/* node_gather.c */
int node_gather_start(struct node *node);
void node_gather_stop(struct node *node); /* before its worker is waited for */
void node_gather_close(struct node *node);

/* node_scrub.c */
int node_scrub_start(struct node *node);
void node_scrub_close(struct node *node);

/* node_drafts.c */
int node_drafts_start(struct node *node); /* the peer is made, and has not started */
int node_drafts_end(struct node *node);   /* nothing is written any more */
void node_drafts_look(struct node *node); /* now and then: removes those that nothing names any more */
/* A mark stands for the drafts that have lost their names by now, except those that are still open. */
uint64_t node_drafts_mark(const struct node *node);
bool node_drafts_are_removed(const struct node *node, uint64_t mark);
void node_drafts_close(struct node *node);

/* node_join.c */
int node_join_init(struct node *node);
void node_standing_init(struct node *node);
/* Call it before the transport is replaced, which restarts its counters. */
void node_standing_latch(struct node *node);
/* Prints the "ready" line once, as soon as that is true. is_start: the process has just begun to serve. */
void node_standing_announce(struct node *node, bool is_start);
/* The names of --join have been resolved to these addresses of other nodes. Logs a new problem. */
void node_standing_update(struct node *node, const char *const *endpoints, size_t n);

/* node_limit.c */
int node_limit_start(struct node *node);
void node_limit_close(struct node *node); /* what waits is called at once */
/* Calls item (lent until then) when n more bytes may pass: perhaps at once. */
void node_limit_pass(struct node_limit *limit, size_t n, struct node_limited *item);

/* node_metrics.c */
int node_metrics_start(struct node *node, char **ret_message);
void node_metrics_add_outcome(struct node_outcomes *outcomes, int code, uint64_t took_us);

/* node_alarm.c */
void node_alarm_look(struct node *node); /* each second */

/* node_blame.c: after each step. */
void node_blame(struct node *node);

/* node_notice.c */
int node_notice_init(struct node *node);
void node_notice_close(struct node *node);
void node_notice_members(struct node *node); /* each second */
void node_notice_cluster(struct node *node); /* after each step */

/* node_voters.c */
void node_voters_look(struct node *node); /* after each step, once the cluster is known */
void node_voters_close(struct node *node);

/* node_keys.c */
int node_keys_load(struct node *node, char **ret_message);
int node_keys_listen(struct node *node, char **ret_message); /* takes the ports; there may be no store yet */
int node_keys_speak(struct node *node, char **ret_message);  /* with the store's identity, from now on */
void node_keys_exchange(struct node *node);                  /* the file has changed */

/* node_space.c */
int node_space_init(struct node *node);
struct replica_space node_space_read(struct node *node);   /* the ledger, with a fresh sample of the disk */
struct replica_space node_space_update(struct node *node); /* the same, after it has updated the level */
void node_space_tell(struct node *node, uint64_t now_ms);  /* others, if what can be taken in has changed */
void node_space_tell_target(struct node *node);            /* the peer, at once, even during a step */
/* Starts eviction soon if the disk has filled. It is cheap enough for every step. */
void node_space_watch(struct node *node);
/* Removes the files of deleted or committed drafts now, instead of with one of the next ticks. */
void node_space_hasten_returns(struct node *node);
/* The limit on contents that the configuration means; 0: what the disk has. */
uint64_t node_space_limit(const struct node_config *config, bool votes);
/* After a failure: whether there is space to open the store again; then the loop ends. */
void node_space_reopen(struct node *node);
/* node_shed.c: one turn of evicting from a failed store, until `needed` bytes are free. */
void node_shed(struct node *node, uint64_t needed);
void node_shed_note_lost(struct node *node, const struct gossip_update *update);
bool node_shed_may_succeed(const struct node *node);
void node_shed_close(struct node *node);

/* node_space_text.c */
void node_space_text_warn_of_small_cache(const struct node *node);
/* The sum of `measure` over the first `files_max` entries of a directory of the store. */
struct stat;
uint64_t node_space_sum_files(const struct node *node, const char *directory, size_t files_max,
                              uint64_t (*measure)(const char *name, const struct stat *status));

/* node_make_space.c */
int node_make_space_init(struct node *node);
void node_make_space_end(struct node *node); /* ends all waiters with CANCELLED */
void node_make_space_close(struct node *node);

/* node_uncommitted.c */
/* Ends the count for views without changes, and for what `committed` (may be NULL) has just committed. Each second. */
void node_uncommitted_check(struct node *node, const struct replica_id *committed);
void node_uncommitted_close(struct node *node);

/* node_history.c */
void node_history_look(struct node *node); /* each second */
void node_history_close(struct node *node);

/* node_unseen.c: to be called when a commit of the view has succeeded, and with NULL each second. */
void node_unseen_check(struct node *node, const struct replica_id *view);

/* node_lost.c */
/* Takes note of the answer of a successful commit of the view (gossip/quorum.h). result is borrowed. */
/* is_whole: the result lists the losses of the whole commit, and other requests may get the same one. */
void node_lost_note(struct node *node, const struct replica_id *view, const uint8_t *result, size_t n,
                    bool is_whole);
void node_lost_close(struct node *node);

/* node_purge.c */
void node_purge_check(struct node *node);
gossip_survey_examine_fn node_purge_examine_store;

/* node_tick.c */
int node_tick_start(struct node *node);
void node_tick_close(struct node *node);

/* node_bucket_wait.c */
/* The first call begins the wait. Returns whether it is over. */
bool node_bucket_wait_continue(struct node *node);
/* Gives up waiting. Returns the number of volumes whose bucket may lack commits, each of which has been logged. */
size_t node_bucket_wait_end(struct node *node);

/* node_shutdown.c */
int node_shutdown_init(struct node *node);
void node_shutdown_close(struct node *node);

#endif
