/* Leases on open files (gossip/open_files.h).
 *
 *   opened.c        the holder: which files are open, and which lease lists each of them
 *   mounted.c       the holder: which replaced files its mounts show
 *   leased.c        the voter: grants, stores and ends leases
 *   leased_files.c  the voter: the contents under lease, their former paths, and their data
 *   handover.c      a new voter copies the leases of the present voters
 *   leased_wire.c   messages and records
 *
 * A *lease* lists up to LEASE_FILES_MAX contents of one volume. Its holder sends the whole list when it changes, and to renew
 * it. An empty list releases the lease. Each life of a node draws new ids, so the leases of an earlier life protect its files
 * until their mounts are resumed.
 *
 * A lease on the files of a mount *yields*: a voter that would otherwise refuse a commit takes files out of it. A lease on open
 * files is *firm*. A content that is both shown and open is in one lease of each kind.
 *
 * Invariant: a voter serves leased data to the volume's readers, so it leases only what the sender could read anyway, or what
 * another voter of the volume has leased. */
#ifndef GOSSIP_SRC_LEASED_H
#define GOSSIP_SRC_LEASED_H

#include "gossip/open_file.h"
#include "gossip/rpc.h"
#include "gossip/space.h"
#include "replica/purge_pass.h"
#include "replica/table.h"
#include "runtime/record.h"

struct gossip_retention;

enum { MESSAGE_LEASE = 24, MESSAGE_LEASED = 25, MESSAGE_HANDOVER_ASK = 26, MESSAGE_HANDOVER = 27 };

#define LEASE_FILES_MAX 128 /* A voter verifies a whole list within the reads of one step. */
#define LEASE_PATH_MAX  255 /* Of a longer path, the end is kept. */

#define LEASE_RENEW_MS       60000
#define LEASE_MARGIN_MS      (2 * LEASE_RENEW_MS) /* The holder may fall silent just before a renewal. */
#define LEASE_PATIENCE_S_MAX 86400
#define LEASE_TERM_MS_MAX    (1000ull * LEASE_PATIENCE_S_MAX + LEASE_MARGIN_MS)

#define OPENED_LEASES_MAX 1024 /* of one node: twice the kernel's default limit on mappings */
#define HOLDER_LEASES_MAX (2 * OPENED_LEASES_MAX) /* at a voter, including those of earlier lives */
#define TENANT_LEASES_MAX 16384      /* at a voter, of all nodes that share a scoped credential */
#define LEASES_MAX        65536      /* at a voter */
#define LEASED_FILES_MAX  (1u << 19) /* different contents at a voter: about 64 MB */

/* leased_wire.c */

struct lease_key {
    struct replica_id volume, holder;
    uint64_t id;
};

/* LEASE. The holder is its sender. */
struct lease_list {
    struct replica_id volume;
    uint64_t id, version, term_ms;
    size_t n;
    struct replica_content_id contents[LEASE_FILES_MAX];
    bool yields;
};

/* LEASED */
struct lease_answer {
    uint64_t id, version;
    uint8_t granted[LEASE_FILES_MAX / 8]; /* a bit for each content of the list */
    bool is_broken;
    uint8_t pending[LEASE_FILES_MAX / 8]; /* likewise: the voter is still looking for the data */
};

struct lease_owner {
    struct replica_id store, tenant;
    char name[GOSSIP_NAME_MAX + 1];
};

struct lease_record {
    struct lease_owner owner;
    struct lease_list list;
    bool is_broken;
};

/* Where a content was until its versions expired. The text is borrowed. */
struct lease_path {
    const char *text;
    size_t n;
    bool is_ambiguous; /* It had further names, or a longer one. */
};

struct handover_question {
    uint64_t round;
    struct lease_key after;
};

struct handover_answer {
    uint64_t round, purges_n;
    struct replica_vector applied;
    bool has_lease;
    struct lease_record lease; /* Its term is the time that it has left. */
    struct lease_path paths[LEASE_FILES_MAX];
};

/* In VIEWS: a list that the holder has sent just before. */
struct lease_mention {
    struct replica_id volume;
    uint64_t id, version;
};

void leased_wire_list(struct replica_codec *c, struct lease_list *list);
void leased_wire_answer(struct replica_codec *c, struct lease_answer *answer);
void leased_wire_record(struct replica_codec *c, struct lease_record *record);
void leased_wire_path(struct replica_codec *c, struct lease_path *path);
void leased_wire_handover_question(struct replica_codec *c, struct handover_question *question);
void leased_wire_handover_answer(struct replica_codec *c, struct handover_answer *answer);
void leased_wire_mention(struct replica_codec *c, struct lease_mention *mention);

typedef int retention_receive_fn(void *retention, const struct gossip_message *message,
                                 struct gossip_update *update);

/* opened.c */

struct gossip_open_files {
    gossip_open_files_fn *list;
    void *list_context;
    struct replica_table files;
    struct replica_list leases;
    struct opened_owner *owners; /* sorted */
    size_t owners_n, owners_capacity;
    uint64_t scans, scan_ms; /* their number so far, and the time of the next */
    size_t excess;
};

/* Lists the open files if that is due, and renews the leases. */
int retention_opened_continue(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update);
/* A voter is about to free history. Leases every open file, sends the lists that the voter has not granted in full, and
 * appends a lease_mention for each of these. Errors: NOMEM. */
int retention_opened_flush(struct gossip_retention *retention, const struct replica_id *voter,
                           struct replica_buffer *mentions, size_t *mentions_n);
/* The node stops: releases the leases of closed files now. Errors: NOMEM. */
int retention_opened_leave(struct gossip_retention *retention);
retention_receive_fn retention_opened_receive;
/* Whether a file with this content is open here, and its lease has been neither refused nor broken. */
bool retention_opened_may_read(const struct gossip_retention *retention, const struct replica_id *volume,
                               const struct replica_content_id *content);
/* Whether a file with this content is open here, and a voter keeps the data for it. */
bool retention_opened_is_copy(const struct gossip_retention *retention,
                              const struct replica_content_id *content);
/* Whether a program had the content open at the last scan. */
bool retention_opened_has(const struct gossip_retention *retention, const struct replica_content_id *content);
enum gossip_open_state retention_opened_state(const struct gossip_retention *retention,
                                              const struct replica_id *volume,
                                              const struct replica_content_id *content);
bool retention_opened_take_broken(struct gossip_open_files *opened, struct replica_id *ret_volume);
void retention_opened_close(struct gossip_open_files *opened);

/* leased.c */

enum leased_state { LEASED_SETTLED, LEASED_UNEXAMINED, LEASED_MISSING, LEASED_FETCHING, LEASED_STATES };

struct leased_file {
    struct replica_slot slot;
    struct replica_link link; /* in the queue of its state */
    struct replica_id volume;
    struct replica_content_id content;
    uint32_t leases_n, firm_n; /* all that list it, and those that do not yield */
    enum leased_state state;
    bool is_expired; /* No version referenced it when it was last examined. */
    bool is_lacking; /* Its last fetch has failed. That stays true while the next one runs. */
    bool is_purged;  /* It is about to leave its leases. */
    bool is_yielded; /* Likewise, for lack of space. */
    bool is_ambiguous;
    /* When it was last examined, this store lacked the data, and a version referenced it or the catalog covered it. */
    bool is_left_to_bucket;
    char *path;                    /* as in lease_path; NULL: no version with a path has expired yet */
    uint64_t examined_ms;          /* by retention_leased.clock_ms */
    uint64_t present, progress_ms; /* FETCHING: the bytes that are here, and when that last changed */
};

struct lease {
    struct lease_key key;
    struct lease_owner owner;
    uint64_t version, term_ms;
    uint64_t end_ms; /* by retention_leased.clock_ms */
    bool yields;
    bool is_broken;  /* It has no files, and gets none. */
    uint8_t notices; /* how often its holder may still be told that it is broken, without asking */
    size_t n;
    struct leased_file **files;
};

struct retention_leased {
    struct lease **leases; /* sorted by key */
    size_t n, capacity;
    struct replica_table files;
    struct replica_list queues[LEASED_STATES];
    uint64_t seed;
    uint64_t clock_ms, ticked_ms; /* the time for which this node has been running, and its last reading */
    uint64_t tend_ms;             /* when the queues are served next */
    struct replica_list handovers;
    uint64_t rounds; /* of handovers */
};

int retention_leased_compare(const struct lease_key *one, const struct lease_key *two);
/* Every stored lease gets its full term again. Errors: CORRUPT, IO, NOMEM. */
int retention_leased_load(struct gossip_retention *retention, uint64_t seed);
void retention_leased_close(struct retention_leased *leased);
/* Ends the leases that have run out. Errors: CORRUPT, IO, NOMEM. */
int retention_leased_continue(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update);
retention_receive_fn retention_leased_receive;
/* Whether the voter has the mentioned list, or could not accept it from that sender. */
bool retention_leased_has_list(const struct gossip_retention *retention, const struct gossip_principal *from,
                               const struct lease_mention *mention);
/* Describes the first lease of the volume whose key is above `after`. */
void retention_leased_export(const struct gossip_retention *retention, const struct lease_key *after,
                             struct handover_answer *answer);
/* Adds the files of another voter's lease to this voter's copy of it. Errors: NOMEM. */
int retention_leased_import(struct gossip_retention *retention, const struct handover_answer *answer,
                            struct gossip_update *update);
/* Breaks the leases of the nodes with that name or id. Returns how many of their leases are broken now. */
uint64_t retention_leased_break(struct gossip_retention *retention, const struct replica_id *volume,
                                const char *holder, struct gossip_update *update);
/* Takes expired files that no program has open out of their leases, until `bytes` can be deleted. It takes none unless they
 * suffice together with `other_bytes`. Returns whether it has taken any. */
bool retention_leased_yield(struct gossip_retention *retention, uint64_t bytes, uint64_t other_bytes,
                            struct gossip_update *update);
/* Takes a content out of the volume's leases, unless one of them is firm. */
void retention_leased_yield_content(struct gossip_retention *retention, const struct replica_id *volume,
                                    const struct replica_content_id *content, struct gossip_update *update);
/* Takes the files that a purge may concern out of all leases, once its pass has erased the map. `position` starts zeroed.
 * Errors: AGAIN, CORRUPT, IO, NOMEM. */
int retention_leased_purge(struct gossip_retention *retention, const struct replica_id *volume,
                           const struct replica_purge_pass *pass, struct lease_key *position,
                           struct gossip_update *update);
/* Adds the expired files of a volume (NULL: of all) to holders->leased, and names the largest of them. `versioned` competes with them: a leased
 * content that a version still references, or NULL. */
void retention_leased_blame(const struct gossip_retention *retention, const struct replica_id *only,
                            const struct replica_content_id *versioned, struct gossip_space_holders *holders);

/* leased_files.c */

/* volume NULL: in any volume. Returns NULL if no lease lists the content. */
struct leased_file *retention_leased_files_find(const struct gossip_retention *retention,
                                                const struct replica_id *volume,
                                                const struct replica_content_id *content);
/* Whether a firm lease of any volume lists the content. */
bool retention_leased_files_is_firm(const struct gossip_retention *retention,
                                    const struct replica_content_id *content);
/* Counts one more lease for the content. Errors: NOSPACE (the table is full), NOMEM. */
int retention_leased_files_take(struct gossip_retention *retention, const struct replica_id *volume,
                                const struct replica_content_id *content, struct leased_file **ret_file);
void retention_leased_files_release(struct gossip_retention *retention, struct leased_file *file,
                                    struct gossip_update *update);
/* Whether this voter has the file's data or leaves it to the bucket, so that a holder may evict its copy. The data of a live
 * version is left to the bucket without a check of the catalog. Errors: CORRUPT, IO, NOMEM. */
int retention_leased_files_may_confirm(const struct gossip_retention *retention,
                                       const struct leased_file *file, struct gossip_update *update,
                                       bool *ret_may);
/* Errors: CORRUPT, IO, NOMEM. */
int retention_leased_files_load_paths(struct gossip_retention *retention);
/* A version that had the content at that path has expired. */
void retention_leased_files_note_path(struct gossip_retention *retention, struct leased_file *file,
                                      struct lease_path path, struct gossip_update *update);
/* Examines new files, and fetches the data that this voter lacks. Errors: CORRUPT, IO, NOMEM. */
int retention_leased_files_tend(struct gossip_retention *retention, uint64_t now_ms,
                                struct gossip_update *update);
/* The bytes of a volume's leased files that may still have to be fetched. A file whose fetch has failed does not count
 * again, nor does one that is left to the bucket, because renewals keep such files in the queues. */
uint64_t retention_leased_files_lacking(const struct gossip_retention *retention,
                                        const struct replica_id *volume);
/* Sets file->is_purged. Errors: CORRUPT, IO, NOMEM. */
int retention_leased_files_judge(const struct gossip_retention *retention, const struct replica_id *volume,
                                 const struct replica_purge_pass *pass, struct leased_file *file,
                                 struct gossip_update *update);
void retention_leased_files_close(struct retention_leased *leased);

/* handover.c */

/* The registry's entry of the volume has changed, or the node has started. Errors: NOMEM. */
int retention_handover_notify(struct gossip_retention *retention, const struct replica_id *volume);
int retention_handover_continue(struct gossip_retention *retention, uint64_t now_ms,
                                struct gossip_update *update);
/* Whether this node is joining the volume's voters, and still lacks the commits that they had. */
bool retention_handover_is_behind(const struct gossip_retention *retention, const struct replica_id *volume);
retention_receive_fn retention_handover_receive_question, retention_handover_receive_answer;
void retention_handover_close(struct retention_leased *leased);

#endif
