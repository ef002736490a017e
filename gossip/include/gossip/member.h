/* member: who is here, and who seems alive. SWIM (Das, Gupta, Motivala 2002) with Lifeguard's additions
 * (Dadgar, Phillips, Currey 2017): each period one member is probed, directly and then through others; who
 * does not answer is suspected, told so, and declared dead only if it does not object in time; a node that
 * seems to be slow itself doubts itself first. What is learnt rides on the probes. For liveness hints and
 * discovery only: no quorum ever depends on it.
 *
 * A node probes and tells only its *neighbours*, a bounded and stable set, so that its connections do not grow
 * with the cluster.
 *
 * Records are ordered by (generation, incarnation): the generation is a counter in the store, raised at each
 * start, so a restarted or readdressed node replaces its former self, and a recycled address is never its
 * former owner.
 *
 * A member that the others cannot dial, such as a cache behind NAT, *only dials out*. It finds that out
 * itself, and then describes itself with a *site*, which stands for the address that its connections come
 * from. It stays connected to its *anchors*: the control log's members, who watch it in place of probes, and
 * the voters of its volumes. */
#ifndef GOSSIP_MEMBER_H
#define GOSSIP_MEMBER_H

#include "gossip/step.h"

#define GOSSIP_ZONE_MAX       63
#define GOSSIP_NAME_MAX       63
#define GOSSIP_VERSION_MAX    31
#define GOSSIP_GROUP_MAX      63
#define GOSSIP_WEIGHT_MIB_MAX (1u << 26) /* A larger cache than 64 TiB counts as one of this size. */
/* The design goal is 10,000 nodes, and this is beyond it. Whoever is gone longest gives his place to a new
 * one; if all are up, further members are refused. */
#define GOSSIP_MEMBERS_MAX 16384
#define GOSSIP_JOIN_MAX    64 /* addresses in --join */

enum gossip_member_state {
    GOSSIP_MEMBER_ALIVE,
    GOSSIP_MEMBER_SUSPECT,
    GOSSIP_MEMBER_DEAD,
    GOSSIP_MEMBER_LEFT
};

#define GOSSIP_MEMBER_VOTE (1u << 0) /* role bits: a candidate for voting */

/* Features that older nodes would mishandle. A member announces the features that it supports, and a volume
 * records the features that are enabled for it (gossip/control.h). A new feature takes the next bit, and a
 * name in node/src/services/api/feature.c. */
#define GOSSIP_FEATURE_VERSIONS   (1u << 0) /* tags, group commits, commit messages, retention per volume */
#define GOSSIP_FEATURE_BUCKETS    (1u << 1) /* data in an object store */
#define GOSSIP_FEATURE_SAFEGUARDS (1u << 2) /* encryption, the audit log, erasure */
/* Leases and conditional commits. A volume records it when its sequencer is replaced. */
#define GOSSIP_FEATURE_LIFETIMES   (1u << 3)
#define GOSSIP_FEATURE_BATCHES     (1u << 4) /* Transfers share messages and turns. No volume records it. */
#define GOSSIP_FEATURE_SLICES      (1u << 5) /* A voter gives slices: replica/slice.h. No volume records it. */
#define GOSSIP_FEATURE_APPENDS     (1u << 6)  /* locations with a prefix: replica/extent.h */
#define GOSSIP_FEATURE_BUNDLES     (1u << 7)  /* lean replicas, and images through the swarm */
#define GOSSIP_FEATURE_SHARED_TAGS (1u << 8)  /* replica/tag_store.h */
#define GOSSIP_FEATURE_DISPOSAL    (1u << 9)  /* Deleted volumes can expire early, and erase their objects. */
#define GOSSIP_FEATURE_ORIGINS     (1u << 10) /* gossip/origin.h */
/* A voter heeds the supplies of ops (replica/delta.h) and lists its backlog, and a writer sends the halves of
 * chunks. No volume records it. */
#define GOSSIP_FEATURE_SUPPLIES (1u << 11)
/* Origins other than S3 and whole repositories of the Hub: gossip_origin_features. */
#define GOSSIP_FEATURE_ORIGIN_TYPES (1u << 12)
#define GOSSIP_FEATURE_REMOVALS     (1u << 13) /* REPLICA_CONDITION_UNREMOVED. No volume records it. */
/* A connection carries both directions, so the node works with members that only dial out. */
#define GOSSIP_FEATURE_TWO_WAY (1u << 14)
#define GOSSIP_FEATURE_LINKS   (1u << 15) /* A voter shares links to an origin. No volume records it. */
/* A node reports its uses of implicit volumes: gossip/idle.h. On a volume: GOSSIP_ORIGIN_NAME_EXACT. */
#define GOSSIP_FEATURE_EXPIRY        (1u << 16)
#define GOSSIP_FEATURE_LEAVES        (1u << 17) /* gossip/leaves.h. No volume records it. */
#define GOSSIP_FEATURE_CLOUD_BUCKETS (1u << 18) /* a bucket on Google Cloud or Azure */
/* A voter registers objects that have leaf ids: replica/object_head.h. No volume records it. */
#define GOSSIP_FEATURE_LEAF_IDS (1u << 19)
/* A deleted volume records it when an operator ends its day early: GOSSIP_CONTROL_FREE. */
#define GOSSIP_FEATURE_FREE_DELETED (1u << 20)
#define GOSSIP_FEATURE_QUOTAS       (1u << 21) /* replica/quota.h */
/* A voter takes the calls of uploads in batches. No volume records it. */
#define GOSSIP_FEATURE_UPLOAD_BATCHES (1u << 22)
#define GOSSIP_FEATURE_TRACES         (1u << 23) /* A voter keeps traces of starts. No volume records it. */
#define GOSSIP_FEATURE_POOL_PINS      (1u << 24) /* gossip/pool.h. A volume records it while it has any. */
#define GOSSIP_FEATURE_FLEET          (1u << 25) /* gossip/fleet.h. No volume records it. */
/* The features that a volume can ask for. */
#define GOSSIP_VOLUME_FEATURES (GOSSIP_FEATURE_VERSIONS | GOSSIP_FEATURE_BUCKETS | GOSSIP_FEATURE_SAFEGUARDS)
/* The oldest release that this one works with, and its features. No peer lacks them, so no sender checks for them. */
#define GOSSIP_OLDEST_RELEASE    "0.7"
#define GOSSIP_REQUIRED_FEATURES ((GOSSIP_FEATURE_UPLOAD_BATCHES << 1) - 1) /* that bit and all below it */
/* All features that this version supports. */
#define GOSSIP_FEATURES                                                                                      \
    (GOSSIP_REQUIRED_FEATURES | GOSSIP_FEATURE_TRACES | GOSSIP_FEATURE_POOL_PINS | GOSSIP_FEATURE_FLEET)
/* Those that a node needs to recover a volume from its bucket. */
#define GOSSIP_POINT_FEATURES (GOSSIP_VOLUME_FEATURES | GOSSIP_FEATURE_APPENDS | GOSSIP_FEATURE_SHARED_TAGS)
/* A member announces this bit with its features if its data directory is encrypted. */
#define GOSSIP_MEMBER_ENCRYPTED (1u << 31)
/* It announces this bit if its data directory is destroyed with the node (gossip/readers.h). */
#define GOSSIP_MEMBER_EPHEMERAL (1u << 30)

enum gossip_store_state { GOSSIP_STORE_OK, GOSSIP_STORE_FULL, GOSSIP_STORE_FAILED };
const char *gossip_member_store_state_name(enum gossip_store_state state); /* "ok", "full" or "failed" */

/* What is known of a member. The texts are borrowed until the next step; NULL is taken for an empty one. */
struct gossip_member_record {
    struct replica_id store;
    uint64_t generation;
    uint32_t incarnation;
    enum gossip_member_state state;
    uint32_t roles;
    uint64_t capacity_free; /* bytes; a hint for placement */
    enum gossip_store_state store_state;
    const char *name; /* for people; the host name by default */
    const char *zone;
    const char *endpoint; /* control address: tcp://host:port; data is on port + 1 */
    const char *version;  /* of the software */
    const char *group;    /* its cache group (gossip/group.h); empty: none */
    const char *pools;    /* separated by commas (gossip/pool.h); empty: none */
    uint64_t weight;      /* in a group: the bytes of its cache, rounded down to MiB and at least one */
    uint32_t features;    /* GOSSIP_FEATURE_* that its software supports, and GOSSIP_MEMBER_ENCRYPTED */
    uint16_t site;        /* 0: it can be dialled. Members behind one NAT have the same number. */
};

/* Whether it may be given a seat: it is a storage node, and can be dialled. */
bool gossip_member_is_candidate(const struct gossip_member_record *record);
/* Equal for members that are close to each other. A site counts as a zone of its own. */
uint64_t gossip_member_zone(const struct gossip_member_record *record);

/* What the transport reports about its control connections with a store. */
enum gossip_contact_kind {
    GOSSIP_CONTACT_DIALLED,     /* The store has answered this node's dial of `endpoint`. */
    GOSSIP_CONTACT_DIAL_FAILED, /* It has not answered there in time, or another store has. */
    GOSSIP_CONTACT_ACCEPTED,    /* It has dialled this node, from `address`. */
    GOSSIP_CONTACT_CLOSED,
    GOSSIP_CONTACT_NEEDED, /* The shell itself has sent it a message. */
};
struct gossip_contact {
    enum gossip_contact_kind kind;
    struct replica_id store;
    const char *endpoint, *address; /* borrowed */
    bool is_connected;              /* A connection exists now, in either direction. */
};

/* Descriptions of members: what does not change while one lives (all of a record but incarnation, state and
 * capacity). They are kept once, however many members know them: a node has a directory of its own, the
 * simulator one for thousands. Used by one thread at a time; outlives the members made with it. */
struct gossip_directory;
int gossip_directory_new(struct gossip_directory **ret_directory); /* Errors: NOMEM */
void gossip_directory_destroy(struct gossip_directory **directory);
size_t gossip_directory_count(const struct gossip_directory *directory); /* descriptions in use */

struct gossip_member_options {
    uint32_t period_ms;  /* between probes; 1000 */
    uint32_t timeout_ms; /* of a direct probe; 500 */
    uint32_t indirect;   /* members asked to probe for us; 3 */
    uint32_t gossip_ms;  /* between rounds of news, while there is any; 200 */
    uint32_t fanout;     /* members told in a round; 3 */
    /* A suspect is dead after suspicion_min · log10(members) periods (4; at least suspicion_min) if
     * `confirmations` others (3, the most) suspect it too, and after suspicion_factor (6) times as long if
     * nobody does. */
    uint32_t suspicion_min, suspicion_factor, confirmations;
    /* How many times longer a node waits that seems to be slow itself; 8; 0: it never doubts itself */
    uint32_t health_max;
    bool buddy;                 /* a ping tells a suspect first of all that it is one; true */
    uint32_t join_ms;           /* between tries of an unanswered --join address; 1000, with jitter */
    uint32_t rejoin_ms;         /* … of an answered one where nobody is now: 60000 */
    uint32_t full_ms;           /* between comparisons of everything with one member; 30000 */
    uint32_t gone_s;            /* for which the dead are remembered, and tried now and then; 86400 */
    uint32_t required_features; /* A node that lacks one of them is refused; 0 */
};
void gossip_member_options_default(struct gossip_member_options *options);

struct gossip_member; /* opaque: members are many */

/* directory is borrowed; self is copied; join: n endpoints, copied. Errors: NOMEM, TOOBIG, MALFORMED
 * (self). */
int gossip_member_new(const struct gossip_member_options *options, struct gossip_directory *directory,
                      const struct gossip_member_record *self, const char *const *join, size_t join_n,
                      uint64_t seed, struct gossip_member **ret_member);
void gossip_member_destroy(struct gossip_member **member);
/* Whether no other node seems to have this store's identity: a copy of a disk may have been started. */
bool gossip_member_is_sole(const struct gossip_member *member, uint64_t now_ms);
/* Before the first step: addresses that an earlier life knew. They are asked as those in --join, whatever
 * these become. Errors: NOMEM, TOOBIG. */
int gossip_member_recall(struct gossip_member *member, const char *const *endpoints, size_t n);

enum gossip_member_event_kind {
    GOSSIP_MEMBER_EVENT_START,
    GOSSIP_MEMBER_EVENT_TIMER,
    GOSSIP_MEMBER_EVENT_MESSAGE,
    GOSSIP_MEMBER_EVENT_JOIN,     /* the join addresses as resolved anew: endpoints, endpoints_n */
    GOSSIP_MEMBER_EVENT_CAPACITY, /* capacity_free or store_state changed */
    GOSSIP_MEMBER_EVENT_LEAVE,    /* tell everybody that we are not here until our next generation */
    GOSSIP_MEMBER_EVENT_CONTACT,  /* contact */
};
struct gossip_member_event {
    enum gossip_member_event_kind kind;
    struct gossip_time time;
    struct gossip_message message;
    const char *const *endpoints;
    size_t endpoints_n;
    enum gossip_store_state store_state;
    uint64_t capacity_free;
    const struct gossip_contact *contact;
};
/* Errors: MALFORMED for a bad message (nothing changed). */
int gossip_member_step(struct gossip_member *member, const struct gossip_member_event *event,
                       struct gossip_update *update);

/* Names this node's anchors, of which the first watchers_n are the control log's members. They are copied. */
#define GOSSIP_ANCHORS_MAX 64
void gossip_member_set_anchors(struct gossip_member *member, const struct replica_id *stores, size_t n,
                               size_t watchers_n);
/* A message of any module has come from that store. */
void gossip_member_note_message(struct gossip_member *member, const struct replica_id *from, uint64_t now_ms);
/* At the end of a step: asks the receivers of the update that cannot be dialled, and are not connected, to
 * call back. */
void gossip_member_call_receivers(struct gossip_member *member, uint64_t now_ms,
                                  struct gossip_update *update);
/* Whether the transport may dial the store. Otherwise a message waits for the store's own connection. */
bool gossip_member_dials(const struct gossip_member *member, const struct replica_id *store);
/* Whether the store is alive, and nothing is known that keeps the two nodes from connecting. */
bool gossip_member_reaches(const struct gossip_member *member, const struct replica_id *store);

/* Self is included in all of these, but for pick. False: unknown, and ret_record is untouched. */
bool gossip_member_find(const struct gossip_member *member, const struct replica_id *store,
                        struct gossip_member_record *ret_record);
/* What people call it: its name, or its id in hex if none is known. */
void gossip_member_name(const struct gossip_member *member, const struct replica_id *store,
                        char ret_name[GOSSIP_NAME_MAX + 1]);
void gossip_member_self(const struct gossip_member *member, struct gossip_member_record *ret_record);
bool gossip_member_is_alive(const struct gossip_member *member,
                            const struct replica_id *store); /* alive or suspect */
/* Whether all addresses in --join have answered, and what they know was taken in. */
bool gossip_member_is_joined(const struct gossip_member *member);
size_t gossip_member_count(const struct gossip_member *member);
size_t gossip_member_alive(const struct gossip_member *member); /* how many are alive or suspect */
/* Grows whenever a member comes or goes: as long as it is the same, membership is. */
uint64_t gossip_member_changes(const struct gossip_member *member);
/* All of them one after the other, in an order that stays: *cursor is 0 at first, and then past the one
 * returned. */
bool gossip_member_next(const struct gossip_member *member, size_t *cursor,
                        struct gossip_member_record *ret_record);
/* The same for the live storage nodes whose store is full or has failed. */
bool gossip_member_next_unhealthy(const struct gossip_member *member, size_t *cursor,
                                  struct gossip_member_record *ret_record);
/* Whether it is one of the few live members that this node may address regularly. In a small cluster, all are. */
bool gossip_member_is_neighbour(const struct gossip_member *member, const struct replica_id *store);
/* A random live member with which this node keeps in touch anyway, so that a message normally needs neither a
 * handshake nor a call back. False: there is none. */
bool gossip_member_pick(const struct gossip_member *member, struct gossip_random *random,
                        struct replica_id *ret_store);

/* A node that is refused, because its own description lacks a required feature. It is no member. Each of its messages to
 * this module is reported as a fault with the code VERSION. */
struct gossip_outdated {
    struct replica_id store;
    uint64_t generation, heard_ms;
    char name[GOSSIP_NAME_MAX + 1], version[GOSSIP_VERSION_MAX + 1], endpoint[GOSSIP_ENDPOINT_MAX + 1];
};
/* These return pointers that are valid until the next step. NULL: the store is not known to be outdated; i is too high. */
const struct gossip_outdated *gossip_member_outdated_find(const struct gossip_member *member,
                                                          const struct replica_id *store);
const struct gossip_outdated *gossip_member_outdated_at(const struct gossip_member *member, size_t i);
uint32_t gossip_member_required_features(const struct gossip_member *member);

#endif
