/* control: the cluster's small Raft log (Ongaro's dissertation: pre-vote, check-quorum, snapshots), how a
 * cluster begins, and the registry of volumes that the log holds. Plain commits and reloads never touch it.
 *
 * Up to five stores vote: first the founders, then, as candidates join, die and leave, whoever the leader has
 * taken in. Every other node keeps a copy of what was committed, pulled from them.
 *
 * The upgrade rule: a feature (GOSSIP_FEATURE_*) is enabled for a volume only if all of its seats and all
 * members of the log support it. From then on, a node without that feature gets neither a seat in the volume
 * nor a place in the log. No feature but GOSSIP_FEATURE_POOL_PINS is ever disabled.
 *
 * The log is also a register of verdicts, which decide whether an attempt at a group commit takes effect. */
#ifndef GOSSIP_CONTROL_H
#define GOSSIP_CONTROL_H

#include "gossip/bucket_order.h"
#include "gossip/configuration.h"
#include "gossip/member.h"
#include "gossip/origin_record.h"
#include "gossip/pool.h"
#include "replica/proof.h"

#define GOSSIP_CONTROL_MEMBERS_MAX   5    /* more only slow the log down */
#define GOSSIP_VOTERS_WANTED         3    /* by default */
#define GOSSIP_VOLUMES_MAX           4096 /* each costs memory on every node */
#define GOSSIP_VOLUME_NAME_MAX       64
#define GOSSIP_VERSION1_INODES_MAX   500000 /* of a version 1 volume */
#define GOSSIP_VERSION2_CHILDREN_MAX 262144 /* entries in one directory of a version 2 volume */
#define GOSSIP_DELETED_KEPT_MS       (24ull * 3600 * 1000) /* a deleted volume can be undeleted for a day */
#define GOSSIP_HISTORY_DEFAULT       UINT64_MAX /* as history_ms: each node's own setting applies */
#define GOSSIP_HISTORY_MS_MAX        (36500ull * 24 * 3600 * 1000) /* 100 years, well within the range of an hlc */

/* Kubernetes names the volume of a PersistentVolumeClaim so. Such volumes come in thousands, so they make fewer bucket
 * requests while they are idle, and deleted ones expire early in a full registry. */
#define GOSSIP_PVC_PREFIX "pvc-"

/* What happens to the objects of a deleted volume. The numbers are stored. */
enum gossip_erasure {
    GOSSIP_ERASURE_NONE,
    GOSSIP_ERASURE_SCHEDULED, /* They are erased when the volume expires. */
    GOSSIP_ERASURE_RUNNING, /* The volume has expired, and stays in the registry only until they are erased. */
};

/* Where a volume's data lives. The address, the epoch and the encryption are set once. */
struct gossip_volume_bucket {
    char address[GOSSIP_BUCKET_ADDRESS_MAX + 1]; /* without a trailing slash; "": the volume has no bucket */
    uint64_t epoch; /* of this volume's ownership of the prefix: 1, or one more with each recovery */
    bool is_fenced; /* Another volume has taken the prefix over, so this one is read-only for good. */
    struct gossip_bucket_encryption encryption; /* A key enables GOSSIP_FEATURE_SAFEGUARDS. */
    enum gossip_erasure erasure;                /* A proposal does not carry it. */
};

/* Switches of a volume. Each of them enables GOSSIP_FEATURE_SAFEGUARDS. */
#define GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE                                                                   \
    (1u << 0)                            /* Only nodes with encrypted storage may use the volume. */
#define GOSSIP_SAFEGUARD_AUDIT (1u << 1) /* Nodes record accesses in their audit logs. */

struct gossip_volume {
    struct replica_id id;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    uint32_t version; /* 1 or 2 */
    uint64_t created_ms;
    struct replica_id creator; /* the store it was created through */
    bool deleted;
    uint64_t deleted_ms;
    uint32_t voters_wanted;
    struct gossip_configuration configuration;
    uint64_t index;      /* of the log entry that last changed it */
    uint32_t features;   /* GOSSIP_FEATURE_* that are enabled */
    uint64_t history_ms; /* retention of superseded versions, or GOSSIP_HISTORY_DEFAULT */
    bool frees_history;  /* A full voter frees the oldest history before it refuses a commit. */
    uint32_t safeguards; /* GOSSIP_SAFEGUARD_* that are on */
    uint64_t quota;      /* in bytes (replica/quota.h); 0: none */
    struct gossip_volume_bucket bucket;
    struct gossip_origin origin;
    struct gossip_pool_pins pool_pins;
};

/* A change of a volume's settings. A value counts only if its `has_` flag is set. */
struct gossip_settings {
    bool has_history, has_frees_history;
    uint64_t history_ms; /* at most GOSSIP_HISTORY_MS_MAX, or GOSSIP_HISTORY_DEFAULT */
    bool frees_history;
    uint32_t safeguards_on,
        safeguards_off; /* disjoint sets of GOSSIP_SAFEGUARD_*; the others do not change */
    bool has_quota;     /* It enables GOSSIP_FEATURE_QUOTAS. */
    uint64_t quota;     /* at most REPLICA_QUOTA_MAX; 0: none */
    /* With an address, the volume gets that bucket, which enables GOSSIP_FEATURE_BUCKETS. REFUSED if it has another one, or
     * if another volume has this one. is_fenced fences the volume. */
    struct gossip_volume_bucket bucket;
    /* CREATE: enables GOSSIP_FEATURE_ORIGINS. if_missing then accepts only a volume with the same URL and patterns, whatever its
     * name. */
    struct gossip_origin origin;
    struct gossip_origin_change origin_change; /* SET */
    /* SET, with a full credential. A change that cannot be applied has no effect, and is no error of the request. */
    struct gossip_pool_change pool_change;
};

/* Whether text, of n bytes, can name a volume: 1–64 of [A-Za-z0-9-_.], but neither "." nor "..", because
 * names become those of local directories. */
bool gossip_volume_name_valid(const char *text, size_t n);
bool gossip_volume_is_pvc(const struct gossip_volume *volume);

/* How this node begins. */
enum gossip_begin {
    GOSSIP_BEGIN_ALONE,  /* no key, no join: a cluster of its own at once */
    GOSSIP_BEGIN_WAIT,   /* a key, nothing else: wait for `cluster init` */
    GOSSIP_BEGIN_EXPECT, /* --expect N with exactly N addresses in --join */
    GOSSIP_BEGIN_JOIN,   /* --join: copy the identity of the cluster found there */
};

struct gossip_control_options {
    enum gossip_begin begin;
    uint32_t expect;           /* N of EXPECT: 1, 3 or 5 */
    uint32_t heartbeat_ms;     /* 300: three to the least election time */
    uint32_t election_ms;      /* 1000: the least; each timeout is drawn from [1, 2) times it */
    uint32_t copy_ms;          /* between pulls of the log's copy; 1000 */
    uint32_t snapshot_entries; /* entries kept before a snapshot replaces them; 1024 */
    uint32_t settle_ms;  /* a node that may vote is given a seat once it has been here for so long; 10000 */
    uint32_t replace_ms; /* … and its seat is given to another once it has been gone for so long; 600000 */
    uint32_t give_up_ms; /* a change without progress for so long is given up; 300000 */
    uint32_t changes; /* that begin by themselves: of so many volumes at once, 4; 0: none, nor of the log */
    /* A member of the log that starts waits so long for others who may know what it has forgotten, if they
     * stay away; 3000 */
    uint32_t away_ms;
    /* A proposal without an answer fails with UNAVAILABLE or INDETERMINATE after this; 10000 */
    uint32_t request_ms;
    /* A deleted volume expires after this; GOSSIP_DELETED_KEPT_MS. All members must agree, so only simulations change it. */
    uint64_t deleted_kept_ms;
    uint64_t default_history_ms;  /* the longest that this node keeps by default; from gossip_peer_options */
    struct replica_secret secret; /* the store's; from gossip_peer_options */
};
void gossip_control_options_default(struct gossip_control_options *options);

struct gossip_control;

/* log: read only here, writes go through updates (prefix `R` for Raft and the begin state, `V` for the
 * registry belong to this module). member is borrowed and read only. Loads what an earlier life stored. self:
 * this store. Errors: CORRUPT, IO, NOMEM. */
int gossip_control_new(const struct gossip_control_options *options, struct replica_kv *log,
                       const struct gossip_member *member, const struct replica_id *self, uint64_t seed,
                       struct gossip_control **ret_control);
void gossip_control_destroy(struct gossip_control **control);

/* Requests of local callers; the answer is the volume's id, or a code: EXISTS,
 * NOTFOUND, INVALID, REFUSED (another version), UNAVAILABLE (no leader in time; nothing was proposed),
 * INDETERMINATE. A caller that was answered finds the change in this node's own copy. Repeating a proposal
 * that may have gone through is safe: each has a random id, which the log remembers. */
enum gossip_control_request_kind {
    GOSSIP_CONTROL_INIT, /* begin a cluster here, once; REFUSED if it already has one */
    GOSSIP_CONTROL_CREATE,
    GOSSIP_CONTROL_RENAME,
    GOSSIP_CONTROL_DELETE,
    GOSSIP_CONTROL_UNDELETE,
    /* of a name that this node's copy does not have, or no more: goes through the log, so that whatever was
     * answered before it, anywhere, is in the copy afterwards. The volume's id, or NOTFOUND */
    GOSSIP_CONTROL_LOOKUP,
    /* of a volume, by hand: the change has begun when this is answered; REFUSED with the reason if it
     * cannot */
    GOSSIP_CONTROL_VOTERS,
    /* this node's seats are given to others for as long as this is asked every few seconds. Answer: a bool that says
     * whether it waits for a node that is offline, and as text what it waits for. Without a text it has no seat any more, and
     * is to be stopped */
    GOSSIP_CONTROL_LEAVE,
    /* Enables `features` for a volume and changes its `settings`. Any setting enables GOSSIP_FEATURE_VERSIONS.
     * REFUSED with a reason that names the node, if the upgrade rule forbids it. */
    GOSSIP_CONTROL_SET,
    /* Proposes `verdict` for `attempt`. The first verdict in the log wins. The answer is empty, and
     * gossip_control_verdict then returns the winner. INDETERMINATE also if `base` has expired. With token 0
     * there is no answer. */
    GOSSIP_CONTROL_DECIDE,
    GOSSIP_CONTROL_DROP, /* Removes the volume `erased` from the registry. NOTFOUND unless its erasure is running. */
    /* Makes the deletion of the volume `erased` final, so that the nodes free its data. NOTFOUND unless it can be undeleted. */
    GOSSIP_CONTROL_FREE,
};
struct gossip_control_request {
    enum gossip_control_request_kind kind;
    uint64_t token;
    const char *name;       /* borrowed; checked here, as is … */
    const char *new_name;   /* … of RENAME */
    uint32_t version;       /* CREATE: 1, 2, or 0 for "2, or whatever exists" */
    bool if_missing;        /* CREATE: an existing volume is success, unless of another version than asked */
    uint32_t voters_wanted; /* CREATE: 1, 3, 5, 7, 9; 0: the default */
    size_t
        voters_n; /* VOTERS: an odd number of different stores, as many as are wanted from now on. CREATE: preferred voters */
    struct replica_id voters[GOSSIP_VOTERS_MAX];
    uint32_t timeout_ms; /* without an answer from the log; 0: options.request_ms */
    /* SET, and CREATE if it makes a new volume. There, frees_history needs no feature and is off unless set. */
    uint32_t features;
    struct gossip_settings settings;
    /* CREATE with a bucket: the id of a replica that this store has recovered, and of which it becomes the only voter for
     * now. Zero: the volume is empty. */
    struct replica_id recovered;
    bool erases; /* DELETE: schedules the erasure of its objects, which enables GOSSIP_FEATURE_DISPOSAL */
    struct replica_id erased; /* With `erases`, DROP and FREE: the id of the named volume */
    /* DECIDE. With `erases`, a `base` other than 0 is the index that the volume's record must still have. */
    struct replica_id attempt; /* random, not zero */
    uint64_t base;             /* a gossip_control_index at which the attempt was known to be undecided */
    uint64_t verdict;          /* 0: abort; otherwise the hlc of the commit */
};

enum gossip_control_event_kind {
    GOSSIP_CONTROL_EVENT_START,
    GOSSIP_CONTROL_EVENT_TIMER,
    GOSSIP_CONTROL_EVENT_MESSAGE,
    GOSSIP_CONTROL_EVENT_REQUEST,
    /* batches up to `synced` are durable; the shell numbers batches from 1 at its start */
    GOSSIP_CONTROL_EVENT_SYNCED,
    /* another node spoke in this store's name: what it said is asked for before more is */
    GOSSIP_CONTROL_EVENT_DOUBT,
    GOSSIP_CONTROL_EVENT_BEHIND, /* `store` knows a newer configuration of a volume than this node */
};
struct gossip_control_event {
    enum gossip_control_event_kind kind;
    struct gossip_time time;
    struct gossip_message message;
    const struct gossip_principal *forwarder; /* the voter that has passed `message` on; NULL: none has */
    const struct gossip_control_request *request;
    uint64_t batch;  /* number that this step's update will get */
    uint64_t synced; /* batches up to this are durable */
    struct replica_id store;
};
/* Errors: MALFORMED for a bad message (nothing changed). */
int gossip_control_step(struct gossip_control *control, const struct gossip_control_event *event,
                        struct gossip_update *update);

/* The cluster's identity; zero while it has not begun. */
struct replica_id gossip_control_cluster(const struct gossip_control *control);
/* One line for people about what is being waited for ("waiting for `remora cluster init` …"); "" once
 * begun. */
const char *gossip_control_waiting(const struct gossip_control *control);

/* Borrowed until the next step; NULL if there is none. by_name finds only volumes that are not deleted. */
const struct gossip_volume *gossip_control_volume(const struct gossip_control *control,
                                                  const struct replica_id *id);
const struct gossip_volume *gossip_control_volume_by_name(const struct gossip_control *control,
                                                          const char *name);
size_t gossip_control_volumes(const struct gossip_control *control);
const struct gossip_volume *gossip_control_volume_at(const struct gossip_control *control, size_t index);
/* Whether an operator has freed this deleted volume. The functions above then treat it as one that has expired. */
bool gossip_control_is_freed(const struct gossip_control *control, const struct replica_id *id);
/* Whether the volume is deleted, and can be undeleted. */
bool gossip_volume_is_restorable(const struct gossip_volume *volume);

/* The log index up to which this node's copy holds all verdicts that the log remembers. */
uint64_t gossip_control_index(const struct gossip_control *control);
/* Looks up the verdict for an attempt in this node's copy. The attempt was undecided at index `base`.
 * Members of the log and the proposers of a verdict learn it at once, and other nodes with their next periodic
 * pull. A node that must not wait proposes a verdict itself.
 * Errors: NOTFOUND: the attempt is undecided as of gossip_control_index, which may serve as its next base.
 * EXPIRED: the log remembers only its last 1024 outcomes, and may have forgotten this one. */
int gossip_control_verdict(const struct gossip_control *control, const struct replica_id *attempt,
                           uint64_t base, uint64_t *ret_verdict);

/* Whether store has a part in the volume now: it votes, or will. */
bool gossip_control_has_seat(const struct gossip_control *control, const struct replica_id *volume,
                             const struct replica_id *store);
/* Whether what principal says about the volume counts: its store has a seat, and its credential may vote. */
bool gossip_control_from_seat(const struct gossip_control *control, const struct replica_id *volume,
                              const struct gossip_principal *principal);

/* How a seat of a volume stands in the configuration that it goes by. The leader of the log decides by these
 * alone when a change goes on. */
struct gossip_report {
    struct replica_id volume;
    uint64_t epoch;
    enum gossip_phase phase;
    bool current;               /* this seat holds all that it knows to be committed */
    struct replica_vector held; /* all that it would ack */
    uint64_t promised;          /* it mints nothing at or below this hlc */
    /* About how many bytes it still lacks: as long as there are fewer and fewer, the leader is patient */
    uint64_t lacking;
    /* This voter asks to replace the sequencer. Such a report says nothing else about the seat. */
    bool claims_sequencer;
};
/* Tells the members of the log, this store too if it is one, once everything in it is durable. */
void gossip_control_report(const struct gossip_control *control, const struct gossip_report *report,
                           struct gossip_update *update);

/* This store's identity ends: it tells the members of the log that its seats are free, at once and for
 * good. */
void gossip_control_end(const struct gossip_control *control, struct gossip_update *update);

struct gossip_control_status {
    bool voting;              /* this store is a member of the log */
    struct replica_id leader; /* zero: unknown */
    uint64_t term, commit_index, applied_index;
    size_t members_n;
    struct replica_id members[GOSSIP_CONTROL_MEMBERS_MAX];
    bool changing; /* others are about to be the members */
};
void gossip_control_status(const struct gossip_control *control, struct gossip_control_status *ret_status);
/* The members as of applied_index, and the next ones while they change: final or joint, never given up.
 * Borrowed until the next step. */
const struct gossip_configuration *gossip_control_members(const struct gossip_control *control);

#endif
