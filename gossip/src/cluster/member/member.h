/* The module member: the inside. Its parts:
 *   directory.c         what does not change about members, shared
 *   member_table.c      who is known here, in which order they are probed
 *   member_neighbours.c the few members with which this node keeps in touch
 *   member_suspicion.c  how long a suspect has to object
 *   member_news.c       what is told on, and how often
 *   member_merge.c      what supersedes what
 *   member.c            making, unmaking, steps; what the other modules see
 *   member_wire.c       messages; docs/internals/protocol-cluster.md, "Membership"
 *   member_probe.c      probes: direct, through others, of those that are gone
 *   member_join.c       asking the addresses of --join who is there
 *   member_exchange.c   comparing everything with one other
 *   member_twin.c       another one that has this store's identity
 *   member_contact.c    connections: whom this node dials or reaches, and calls back
 *   member_site.c       whether this node only dials out, and how it then stays in touch
 *   member_watch.c      the liveness of others that only dial out
 *   member_check.c      what must hold between any two steps
 *
 * A member, as another one sees it:
 *
 *   ALIVE ──▶ SUSPECT ──▶ DEAD
 *     ▲          │          │
 *     └──────────┴──────────┘ it objects, by a higher incarnation
 *
 *   ALIVE     it answers probes, or others say so
 *   SUSPECT   it has answered neither this node nor the helpers that were asked to try
 *   DEAD      it did not object for long enough, which is shorter the more others suspect it, too
 *   LEFT      it said itself that it goes
 *
 * All messages have one shape: [the sender's own record, number, subject, flag, records of others, sums].
 * What a message says of its sender must be said under the store that the transport authenticated; what it
 * says of others is hearsay. */
#ifndef GOSSIP_SRC_MEMBER_H
#define GOSSIP_SRC_MEMBER_H

#include "cluster/member/directory.h"
#include "replica/set.h"
#include "runtime/record.h"

/* records that ride on a message: about 8 KB when much happens, and mostly none */
#define MEMBER_NEWS_MAX    64
#define MEMBER_NEWS_KEPT   256 /* of a kind, told on at once; beyond that, comparing everything is cheaper */
#define MEMBER_PAGE_MAX    256 /* records of one page: at most 160 KB, below the message limit */
#define MEMBER_HELPERS_MAX 8   /* indirect probes at once; more would be a flood at each lost packet */
#define MEMBER_FANOUT_MAX  8   /* members told in one round */
#define MEMBER_PROBES_MAX  16  /* members probed in one period during a mass failure */
#define MEMBER_RELAYS_MAX  64  /* probes under way for others; a further one replaces the oldest */
/* Who suspects: the first and three that confirm, after which more change nothing */
#define MEMBER_SUSPECTORS_MAX 4
#define MEMBER_SUMS           64 /* parts of the table that are compared; 5,000 members: 78 in each */
/* Starts of a member that others may have missed: so much higher a generation is believed from hearsay.
 * Without that bound somebody could name the highest generation there is, and the member could not object any
 * more; with it that takes 2^42 lies */
#define MEMBER_GENERATIONS_MISSED (1u << 20)
/* Members that were heard lately: of those nobody else needs to tell where they are. In a small cluster that
 * is everybody; in a large one the next ping comes later anyway than the news that somebody has moved. */
#define MEMBER_HEARD_KEPT 16
#define MEMBER_HEARD_MS   5000
#define MEMBER_GROWTH     5 /* a table grows by a fifth: doubling would cost each member twice its size */
/* With more departed caches than this, the cluster has turnover: its caches are sidecars that never return. A departed cache is
 * then forgotten after a short lease, and is probed only at first. One that does return knows the storage nodes. */
#define MEMBER_GONE_CACHES_KEPT 16
#define MEMBER_CACHE_LEASE_S    900
#define MEMBER_CACHE_PROBED_S   30
/* The latest changes that a node remembers for the members that only dial out. One that has missed more
 * learns them when it compares tables. */
#define MEMBER_RECENT_KEPT 256
/* A node's neighbours are the MEMBER_REACH nearest members on either side, on each ring. With a reach of three,
 * two neighbours have at least two others in common. Each neighbour costs two connections. */
#define MEMBER_RINGS          4
#define MEMBER_REACH          3
#define MEMBER_NEIGHBOURS_MAX (MEMBER_RINGS * 2 * MEMBER_REACH)

enum member_message {
    MEMBER_PING = 1, /* number: to be repeated by the answer */
    MEMBER_ACK,      /* number; subject: who is alive */
    MEMBER_ASK,      /* probe subject for me; number comes back with its ACK; flag: or with a NACK */
    MEMBER_NACK,     /* number; subject has not answered me so far */
    MEMBER_NEWS,     /* nothing but news */
    MEMBER_JOIN,     /* to an address: number */
    MEMBER_WELCOME,  /* number of the JOIN */
    MEMBER_PULL,     /* records from number on where sums differ, please; flag: and ask me for mine */
    MEMBER_PAGE,     /* records; number: where the next page begins; flag: there is none */
    /* to an address: subject is elsewhere, too; zero: the sender is the same store, and began with generation
     * number */
    MEMBER_TWIN,
    /* Without the flag: please ask subject to call me. With it: please call subject. */
    MEMBER_CALL,
    /* Two lives of the receiver's store run at once. Number: the one that must give way; flag: both have the
     * same endpoint. */
    MEMBER_COPIED,
};

/* How a node's latest dial of another one has ended. */
enum member_dial { MEMBER_DIAL_UNKNOWN, MEMBER_DIAL_ANSWERED, MEMBER_DIAL_FAILED };

/* What a node tells another one about its dial. */
struct member_finding {
    enum member_dial dial;
    uint16_t site; /* from which the other's connection comes */
};

/* What somebody says of a member. */
struct member_claim {
    struct replica_id store;
    const uint8_t *description; /* borrowed from the payload */
    size_t description_size;
    uint32_t incarnation;
    enum gossip_member_state state;
    uint64_t capacity_free;
    struct replica_id suspectors[MEMBER_SUSPECTORS_MAX]; /* of a suspect */
    size_t suspectors_n;
};

struct member_payload {
    struct member_claim self;
    uint64_t number;
    struct replica_id subject;
    bool flag;
    struct record_items records; /* of claims */
    bool has_sums;
    uint64_t sums[MEMBER_SUMS];
    uint64_t life;                 /* of the sender: gossip_member.life */
    struct member_finding finding; /* about the receiver */
};

/* Kinds of news: each has a queue of its own. */
enum member_topic {
    MEMBER_MOVES,  /* somebody came, or went */
    MEMBER_DOUBTS, /* somebody seems not to answer, or says that it is here still */
    MEMBER_TOPICS
};
struct member_queue {
    uint32_t slots[MEMBER_NEWS_KEPT]; /* whose entries have messages left; from turn on they are told next */
    uint32_t n, turn;
};

/* What a node keeps of one member: there are thousands, and in the simulator thousands of nodes. */
struct member_entry {
    const struct description *about; /* NULL: not known here */
    uint64_t capacity_free;
    uint32_t incarnation;
    uint32_t place; /* in the order; self has none */
    union {
        uint32_t suspicion; /* of a suspect: the index of its suspicion */
        uint32_t gone_s;    /* of one that is gone: since when */
    };
    uint8_t state;
    uint8_t left;          /* messages that its news is still to ride on */
    uint8_t topic;         /* of that news */
    bool vouched : 1;      /* a voter said so, too: then its roles count */
    bool is_confirmed : 1; /* The member itself has sent this description. */
};
/* An entry and its place in the order, both grown ahead by a fifth. */
_Static_assert((sizeof(struct member_entry) + sizeof(uint32_t)) * (MEMBER_GROWTH + 1) / MEMBER_GROWTH <= 48,
               "a member costs 48 bytes");

struct member_suspicion {
    uint32_t slot;
    uint32_t min_ms;
    uint32_t needed; /* confirmations with which min_ms is enough */
    uint32_t suspectors_n;
    struct replica_id suspectors[MEMBER_SUSPECTORS_MAX];
    uint64_t since_ms;
    bool is_reported_dead;
};

struct member_probe {
    bool acked;
    struct replica_id target;
    uint64_t number;
    struct replica_id helpers[MEMBER_HELPERS_MAX];
    size_t helpers_n, nacks;
};

/* The probes of the current period: one, except during a mass failure. */
struct member_batch {
    struct member_probe probes[MEMBER_PROBES_MAX];
    size_t n;
    uint64_t due_ms, sent_ms, asked_ms;
    bool asked;
    bool prompt_nack; /* A NACK arrived within the unscaled timeout, so this node is not slow. */
};

struct member_relay {
    struct replica_id origin, target; /* origin zero: free */
    uint64_t origin_number, number;
    uint64_t nack_ms; /* 0: none is wanted, or it is sent */
};

struct member_heard {
    uint64_t hash; /* of the description that it gave itself */
    uint64_t at_ms;
};

struct member_join {
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    uint64_t number;
    uint64_t next_ms, wait_ms;
    bool recalled; /* known from before a restart, and not from --join */
    bool answered;
    struct replica_id host; /* who did */
};

struct member_pull {
    struct replica_id store; /* zero: none is in course */
    uint64_t from;
    uint64_t deadline_ms;
    uint32_t tries;
    bool mutual; /* the other is asked to pull from here too */
};

/* One of the nodes that have been heard under a store's identity. */
struct member_life {
    uint64_t number; /* gossip_member.life */
    uint64_t endpoint_hash;
};

/* What this node knows of its connections with a store, which need not be a member yet. */
struct member_contact {
    struct replica_id store;
    uint64_t used_ms, heard_ms; /* of the latest event of any kind; of the latest message */
    bool is_connected;

    /* This node's dials of the store */
    struct member_finding own;
    bool is_failure_proven; /* The store was heard while the dial failed, so it was not just down. */
    uint64_t endpoint_hash, dialled_ms;
    struct member_finding theirs; /* The store's dials of this node */
    uint64_t named_ms; /* since when the store's notices have required this node to give way; 0: never */

    /* Calls back */
    uint64_t calling_since_ms, called_ms; /* 0: none is awaited */
    uint64_t unreached_until_ms;

    /* Of a member that only dials out */
    uint64_t told;           /* how many of gossip_member.recent it has been sent */
    uint32_t silent_periods; /* counted by a watcher */
    uint32_t probes_n;       /* since the silence has become too long */
    uint64_t probe;          /* the number with which other watchers were asked */

    /* The last two lives that were heard, the latest first, and how often they have taken turns */
    struct member_life lives[2];
    uint64_t turn_ms;
    uint32_t turns;
};

/* The nearest members in one direction on a ring, the nearest first. */
struct member_side {
    uint64_t distances[MEMBER_REACH];
    uint32_t slots[MEMBER_REACH];
    uint32_t n;
};

struct member_neighbours {
    struct member_side rings[MEMBER_RINGS][2];
    uint32_t slots[MEMBER_NEIGHBOURS_MAX]; /* those of all rings, each once */
    uint32_t n;
};

/* A live member of this node's cache group. */
struct group_member {
    uint64_t key; /* a hash of its store */
    uint32_t weight_mib, slot;
};

struct gossip_member {
    struct gossip_member_options options;
    struct gossip_directory *directory;
    struct gossip_random random;
    struct member_entry *entries; /* by the directory's slots */
    uint32_t entries_n, self;     /* self: its slot */
    uint32_t *order;              /* slots of the others: member_table.c */
    uint32_t order_capacity, others_n, up_n, dialable_n, turn;
    struct member_neighbours neighbours;
    uint64_t sums[MEMBER_SUMS]; /* of what is said of those that are up, by parts */
    struct member_queue news[MEMBER_TOPICS];
    struct member_suspicion *suspicions;
    uint32_t suspicions_capacity, suspicions_n;
    uint32_t health; /* 0: well; else how much longer this node waits, since it seems to be slow itself */
    struct member_batch batch;
    uint32_t failed_batches;       /* Consecutive periods in which most probes failed. */
    struct replica_id last_sender; /* The member that this node heard from most recently. */
    uint32_t silent_periods;       /* Periods that have begun since then. */
    bool is_mass_failure;          /* This node is healthy, and most of its probes fail. */
    struct member_relay relays[MEMBER_RELAYS_MAX];
    size_t relays_next;
    struct member_join *joins;
    size_t joins_n;
    struct member_pull pull;
    uint64_t number;                                               /* of the last probe */
    uint64_t period_ms, gossip_ms, suspicion_ms, nack_ms, full_ms; /* when the next of each is due */
    uint64_t changes;                                              /* of who is up */
    uint64_t exchange_ms; /* between comparisons: short at first, when many have just come */
    bool started;
    bool has_turnover; /* as of the last member_table_reap */
    /* since the start, the whole table of some member was taken in once */
    bool settled;
    uint64_t born;                                /* the generation that this life began with */
    uint64_t twin_ms;                             /* when this store may be asked for elsewhere again … */
    uint64_t doubt_ms;                            /* … and until when an answer may come */
    struct member_heard heard[MEMBER_HEARD_KEPT]; /* a ring */
    size_t heard_next;
    struct group_member *group; /* in no order, including this node */
    size_t group_n, group_capacity;
    struct gossip_outdated *outdated; /* in no order */
    size_t outdated_n, outdated_capacity;
    struct replica_set contacts; /* struct member_contact */
    struct replica_id anchors[GOSSIP_ANCHORS_MAX];
    size_t anchors_n, watchers_n;
    uint32_t recent[MEMBER_RECENT_KEPT]; /* a ring of the slots that have changed */
    uint64_t recent_n;                   /* ever */
    /* Tells this process from a twin that has the same description. It is 0 until there is a doubt that
     * this node can be dialled, and higher for a life that began with a higher generation. */
    uint64_t life;
    uint64_t copied_since_ms, copied_ms; /* of the first and the latest COPIED in a row */
    bool was_dialled;                    /* by a watcher, in this life */
    uint64_t period_began_ms;
    uint64_t periods;    /* since the start */
    uint32_t greet_turn; /* the place in the order that member_site_tick considers next */
};

static inline const struct description *member_about_self(const struct gossip_member *member)
{
    return member->entries[member->self].about;
}

static inline bool member_only_dials(const struct gossip_member *member)
{
    return member_about_self(member)->site != 0;
}

static inline bool member_is_up(const struct member_entry *entry)
{
    return entry->state == GOSSIP_MEMBER_ALIVE || entry->state == GOSSIP_MEMBER_SUSPECT;
}

static inline bool member_is_dialable(const struct member_entry *entry)
{
    return member_is_up(entry) && entry->about->site == 0;
}

static inline bool member_has_left(const struct gossip_member *member)
{
    return member->entries[member->self].state == GOSSIP_MEMBER_LEFT;
}

/* Table. Pointers to entries are good until the next insertion. */
struct member_entry *member_table_find(const struct gossip_member *member, const struct replica_id *store);
/* A reference to about is taken over, also on failure. Errors: NOMEM. */
int member_table_insert(struct gossip_member *member, const struct description *about, uint32_t *ret_slot);
/* Puts one that was just inserted, or whose state changed, where it belongs. */
void member_table_place(struct gossip_member *member, uint32_t slot, bool is_new);
bool member_table_make_place(struct gossip_member *member); /* false: all are up */
/* Whether the cluster has turnover, and this is a cache that has been gone for so many seconds. */
bool member_table_is_turned_over(const struct gossip_member *member, const struct member_entry *entry,
                                 uint32_t gone_s, uint64_t now_ms);
void member_table_reap(struct gossip_member *member, uint64_t now_ms);
/* The next to be probed; NULL: nobody can be dialled. */
const struct member_entry *member_table_next_target(struct gossip_member *member);
/* At most n different ones that can be dialled, not `but`. They are this node's anchors or neighbours, if it
 * keeps to those. Returns how many. */
size_t member_table_pick(struct gossip_member *member, const struct replica_id *but, size_t n,
                         struct replica_id *ret_stores);
/* Takes an entry out of the sums before it changes, and puts it in again afterwards. Members that are gone
 * are in no sum: each node forgets them at another time */
void member_table_sum_out(struct gossip_member *member, const struct member_entry *entry);
void member_table_sum_in(struct gossip_member *member, const struct member_entry *entry);
uint64_t member_table_summand(const struct member_entry *entry);

/* Neighbours. The table reports each member that has become dialable, or has ceased to be. */
void member_neighbours_add(struct gossip_member *member, uint32_t slot);
void member_neighbours_remove(struct gossip_member *member, uint32_t slot);
/* Whether the cluster is so small that all members that can be dialled are neighbours. */
bool member_neighbours_are_everybody(const struct gossip_member *member);
bool member_neighbours_include(const struct gossip_member *member, const struct member_entry *entry);
/* A random one. There must be a member that can be dialled. */
const struct member_entry *member_neighbours_draw(const struct gossip_member *member,
                                                  struct gossip_random *random);
/* At most n neighbours that are also the target's, in a cluster that is not small. Returns how many: 0 if the
 * target is no neighbour. */
size_t member_neighbours_common(const struct gossip_member *member, const struct member_entry *target,
                                size_t n, struct replica_id *ret_stores);

/* member_outdated.c */
bool member_outdated_is(const struct gossip_member *member, const struct description *about);
/* Refuses the sender of a message if its own description is outdated. Errors: VERSION (it is), MALFORMED, NOMEM. */
int member_outdated_check(struct gossip_member *member, const struct member_claim *own, uint64_t now_ms,
                          struct gossip_update *update);
/* The store has been upgraded. */
void member_outdated_forget(struct gossip_member *member, const struct replica_id *store);
void member_outdated_expire(struct gossip_member *member, uint64_t now_ms);

/* group.c: an entry is removed before it changes, and added afterwards. Both do nothing unless it is a live member of this
 * node's cache group. Errors: NOMEM. */
void group_remove(struct gossip_member *member, const struct member_entry *entry);
int group_add(struct gossip_member *member, const struct member_entry *entry);

/* This node's site has changed. Errors: NOMEM. */
int group_rebuild(struct gossip_member *member);

/* Suspicion. Errors: NOMEM. */
int member_suspicion_begin(struct gossip_member *member, uint32_t slot, const struct replica_id *suspectors,
                           size_t n, uint64_t now_ms);
void member_suspicion_end(struct gossip_member *member, uint32_t slot);
/* Adds who else suspects it. True: that shortens the time, and is news. */
bool member_suspicion_confirm(struct gossip_member *member, uint32_t slot,
                              const struct replica_id *suspectors, size_t n);
/* Another node has declared the suspect dead, so half of the shortest timeout is enough. */
void member_suspicion_shorten(struct gossip_member *member, uint32_t slot);
/* The slot of a suspect whose time is over; DIRECTORY_NONE: there is none. */
uint32_t member_suspicion_over(struct gossip_member *member, uint64_t now_ms);
void member_suspicion_extend(struct gossip_member *member, uint64_t by_ms, uint64_t now_ms);

/* News */
bool member_news_is_waiting(const struct gossip_member *member);
void member_news_add(struct gossip_member *member, uint32_t slot, enum member_topic topic, uint64_t now_ms);
void member_news_drop(struct gossip_member *member, uint32_t slot);
/* At most n that are to ride on a message, which counts; not `but`. Returns how many. */
size_t member_news_next(struct gossip_member *member, const struct member_entry *but, size_t n,
                        uint32_t ret_slots[]);
/* The same for a receiver that only dials out: what has changed since it was told last. */
size_t member_news_next_recent(const struct gossip_member *member, struct member_contact *to, size_t n,
                               uint32_t ret_slots[]);
void member_news_tell(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);

/* Somebody says that this store is at another address: asks there whether a twin answers. */
void member_twin_ask(struct gossip_member *member, const char *endpoint, uint64_t now_ms,
                     struct gossip_update *update);
/* A message came from this very store's identity, so it has a twin. Errors: NOMEM. */
int member_twin_meet(struct gossip_member *member, const struct member_payload *read, uint8_t type,
                     uint64_t now_ms, struct gossip_update *update);
/* A member has said where it is: if it is known at another address, too, both may be twins, and it is told.
 * It is also told if another description has its generation and incarnation. Errors: NOMEM. */
int member_twin_compare_address(struct gossip_member *member, const struct member_entry *known,
                                const struct member_claim *claim, struct gossip_update *update);
/* Notices two lives that take turns under the sender's identity, and tells them. Errors: NOMEM. */
int member_twin_compare_life(struct gossip_member *member, const struct member_payload *read, uint64_t now_ms,
                             struct gossip_update *update);
void member_twin_receive_copied(struct gossip_member *member, const struct member_payload *read,
                                uint64_t now_ms, struct gossip_update *update);

/* Contacts. A pointer to one is good until the next is taken. */
struct member_contact *member_contact_find(const struct gossip_member *member,
                                           const struct replica_id *store);
/* Adds it if need be. NULL: there are too many, or there is no memory. */
struct member_contact *member_contact_take(struct gossip_member *member, const struct replica_id *store,
                                           uint64_t now_ms);
uint64_t member_contact_hash(const char *text);
void member_contact_report(struct gossip_member *member, const struct gossip_contact *report, uint64_t now_ms,
                           struct gossip_update *update);
/* With how many stores this node has a connection. */
size_t member_contact_count_connected(const struct gossip_member *member);
/* Whether the two descriptions let this node dial the member. */
bool member_contact_is_direct(const struct gossip_member *member, const struct description *about);
/* Whether it is time to try again what the latest dial has found. */
bool member_contact_is_dial_due(const struct gossip_member *member, const struct member_contact *contact);
/* What a message to that member says about this node's dial of it. */
struct member_finding member_contact_finding(const struct gossip_member *member,
                                             const struct member_entry *to);
void member_contact_receive_call(struct gossip_member *member, const struct member_payload *read,
                                 struct gossip_update *update);
void member_contact_tick(struct gossip_member *member, uint64_t now_ms); /* each period */

/* This node's site, and its anchors */
bool member_site_is_watcher(const struct gossip_member *member, const struct replica_id *store);
bool member_site_is_anchor(const struct gossip_member *member, const struct replica_id *store);
/* Whether this node probes, tells and asks only its anchors. */
bool member_site_keeps_to_anchors(const struct gossip_member *member);
/* Whether this node is one of so many that only dial out that they would flood a cache which they all dial. */
bool member_site_is_in_crowd(const struct gossip_member *member);
/* Periods between the probes that a node which only dials out sends to one anchor. */
uint32_t member_site_keepalive_periods(const struct gossip_member *member);
/* At most n of the first among_n anchors that can be dialled, neither this node nor `but`. Returns how
 * many. */
size_t member_site_pick(struct gossip_member *member, size_t among_n, const struct replica_id *but, size_t n,
                        struct replica_id *ret_stores);
/* A random one that can be dialled. False: there is none. */
bool member_site_draw_anchor(const struct gossip_member *member, struct gossip_random *random,
                             struct replica_id *ret_store);
/* The anchors that are to be probed in this period. Those that are gone are only pinged. Returns how many. */
size_t member_site_due_anchors(struct gossip_member *member, struct replica_id ret_stores[MEMBER_PROBES_MAX],
                               struct gossip_update *update);
void member_site_hear(struct gossip_member *member, const struct member_payload *read, uint64_t now_ms,
                      struct gossip_update *update);
void member_site_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);

/* Watching */
void member_watch_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);
void member_watch_receive_ack(struct gossip_member *member, const struct member_payload *read);

/* What supersedes what */
struct member_source {
    struct replica_id store;
    bool own;     /* said by the member itself */
    bool vouches; /* a voter, whose word on roles counts */
    bool page;    /* from a comparison of everything: old news, perhaps */
};
int member_merge(struct gossip_member *member, struct member_claim *claim, const struct member_source *source,
                 uint64_t now_ms, struct gossip_update *update);
/* A member has described itself: if it is known here so, nobody else need say for a while where it is. */
void member_merge_note_heard(struct gossip_member *member, const struct member_claim *own, uint64_t now_ms);
/* This node's own finding. */
void member_merge_suspect(struct gossip_member *member, struct member_entry *entry, uint64_t now_ms,
                          struct gossip_update *update);
void member_merge_set_state(struct gossip_member *member, uint32_t slot, enum gossip_member_state state,
                            uint64_t now_ms, struct gossip_update *update);
/* This node's own record changed, or must supersede (generation, incarnation). */
void member_merge_raise_self(struct gossip_member *member, uint64_t generation, uint32_t incarnation,
                             uint64_t now_ms, struct gossip_update *update);
void member_merge_set_site(struct gossip_member *member, uint16_t site, uint64_t now_ms,
                           struct gossip_update *update);
void member_merge_change_health(struct gossip_member *member, int by);

/* member_check.c: aborts if something does not hold that always must. For tests: after each step. */
void member_check_invariants(const struct gossip_member *member);

/* Messages. Errors: MALFORMED, DENIED: then nothing is to change. */
int member_wire_read(const struct gossip_member *member, const struct gossip_message *message,
                     struct member_payload *ret_read);
int member_wire_each(const struct member_payload *read,
                     int (*visit)(void *context, struct member_claim *claim), void *context);
/* News rides along, but on a PAGE, which has records of its own. */
struct member_wire_send {
    enum member_message type;
    struct replica_id to;
    const char *endpoint; /* to zero: whoever answers there; else the twin that has it; NULL: as recorded */
    uint64_t number;
    struct replica_id subject;
    bool flag;
    const uint64_t *sums; /* MEMBER_SUMS; of a PULL, and of the PULL that a PAGE answers */
};
void member_wire_send(struct gossip_member *member, const struct member_wire_send *send,
                      struct gossip_update *update);
/* A ping without news that belongs to no probe. The answer confirms the member's description. */
void member_wire_send_bare_ping(const struct gossip_member *member, const struct replica_id *to,
                                struct gossip_update *update);

/* Probes */
/* Whether this node probes, tells and asks only its neighbours. It does not while most of them seem dead. */
bool member_probe_keeps_to_neighbours(const struct gossip_member *member);
/* A message has come from a member, which was suspect until then or not. */
void member_probe_note_heard(struct gossip_member *member, const struct replica_id *from, bool was_suspect);
/* A ping whose answer nobody awaits. */
void member_probe_greet(struct gossip_member *member, const struct replica_id *to,
                        struct gossip_update *update);
void member_probe_start(struct gossip_member *member, uint64_t now_ms);
void member_probe_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);
void member_probe_wake(const struct gossip_member *member, struct gossip_update *update);
void member_probe_answer_ping(struct gossip_member *member, const struct member_payload *read,
                              struct gossip_update *update);
void member_probe_relay(struct gossip_member *member, const struct member_payload *read, uint64_t now_ms,
                        struct gossip_update *update);
void member_probe_receive_ack(struct gossip_member *member, const struct member_payload *read,
                              uint64_t now_ms, struct gossip_update *update);
void member_probe_receive_nack(struct gossip_member *member, const struct member_payload *read,
                               uint64_t now_ms);
/* One of those that are gone, if there is any. */
void member_probe_try_gone(struct gossip_member *member, struct gossip_update *update);
void member_probe_leave(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);

/* Joining. Errors: NOMEM, TOOBIG. */
int member_join_set(struct gossip_member *member, const char *const *endpoints, size_t n);
/* Everybody is gone: perhaps it is this node that is cut off, so all addresses are asked again. */
void member_join_ask_for_company(struct gossip_member *member, uint64_t now_ms);
void member_join_start(struct gossip_member *member, uint64_t now_ms);
void member_join_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);
void member_join_wake(const struct gossip_member *member, struct gossip_update *update);
void member_join_answer(struct gossip_member *member, const struct member_payload *read,
                        struct gossip_update *update);
void member_join_receive_welcome(struct gossip_member *member, const struct member_payload *read,
                                 uint64_t now_ms, struct gossip_update *update);
/* A JOIN that came back to its sender: the address is its own. */
void member_join_receive_own(struct gossip_member *member, const struct member_payload *read, uint8_t type);

/* About so long: members that began together would otherwise go on all at once. */
static inline uint64_t member_jitter(struct gossip_member *member, uint64_t ms)
{
    return ms / 2 + gossip_random_below(&member->random, ms + 1);
}

/* Exchange */
static inline size_t member_sum_of(const struct replica_id *store)
{
    return store->bytes[0] % MEMBER_SUMS;
}
/* There was more news than can be told: the next comparison comes soon. */
void member_exchange_hurry(struct gossip_member *member, uint64_t now_ms);
void member_exchange_start(struct gossip_member *member, uint64_t now_ms);
void member_exchange_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update);
void member_exchange_wake(const struct gossip_member *member, struct gossip_update *update);
void member_exchange_answer_pull(struct gossip_member *member, const struct member_payload *read,
                                 uint64_t now_ms, struct gossip_update *update);
/* Compares everything with that member, and has it do the same, unless another comparison is under way. A
 * node that has just started does so with the first member that it hears: it may know no other address, and
 * others count on its answers. */
void member_exchange_learn(struct gossip_member *member, const struct replica_id *from, uint64_t now_ms,
                           struct gossip_update *update);
void member_exchange_receive_page(struct gossip_member *member, const struct member_payload *read,
                                  uint64_t now_ms, struct gossip_update *update);

#endif
