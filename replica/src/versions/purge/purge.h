/* The inside of purges, shared by the purge_*.c files. */
#ifndef REPLICA_SRC_PURGE_H
#define REPLICA_SRC_PURGE_H

#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/op_list.h"
#include "replica/purge_pass.h"
#include "replica/set.h"
#include "replica/tag_store.h"

#define PURGE_KEY_HEAD     (1 + REPLICA_ID_SIZE) /* a prefix, and the id of a volume or view */
#define PURGE_STEP_RECORDS 500 /* Each costs a few hashes, so a step takes about a millisecond. */

/* purge_digest.c */

struct purge_digest {
    struct replica_id id;
    uint64_t hlc, seq; /* the stamp and the place of the newest record that lists it */
};
/* A zeroed struct is empty; the owner closes the set. */
struct purge_digests {
    struct replica_set set; /* of struct purge_digest */
};
/* Errors: NOMEM. */
int purge_digest_add(struct purge_digests *digests, struct purge_digest digest);
/* NULL: it is not in the set. */
const struct purge_digest *purge_digest_find(const struct purge_digests *digests, struct replica_id id);

struct replica_id purge_digest_of_path(struct replica_path path);
struct replica_id purge_digest_of_object(const struct replica_id *object);
struct replica_id purge_digest_of_content(const struct replica_content_id *content);
/* Of a file's bytes; zero if the entry has none. It is never stored, because short data could be guessed from it. */
struct replica_id purge_digest_of_bytes(const struct replica_entry *entry);
/* Of those bytes together with the mtime, which renames, tags and clones preserve. It is not stored either. */
struct replica_id purge_digest_of_origin(const struct replica_entry *entry);
/* Of a file's data, for a record: inline data is hashed with its mtime, which is erased with it. */
struct replica_id purge_digest_of_data(const struct replica_entry *entry);

/* The newest stamp and place of the digests that a target matches; zeros: none. A path in a tag matches like its original. */
struct purge_digest purge_digest_match_name(const struct purge_digests *digests,
                                            const struct replica_target_name *name);
/* Whether the entry of a target, written at that hlc, is purged. Directories and the names of link objects never are. */
bool purge_digest_matches(const struct purge_digests *digests, const struct replica_target_name *name,
                          const struct replica_entry *entry, uint64_t hlc);

/* Adds the records with these digests to an op list. Errors: as replica_op_list_add. */
int purge_digest_write(const struct purge_digests *digests, const struct replica_id *id,
                       struct replica_op_list *ops);
/* Adds the digests of a record that this store has applied at seq. A malformed record has none. Errors: NOMEM. */
int purge_digest_read(struct purge_digests *digests, const struct replica_version *record, uint64_t seq);

/* purge_scan.c */

/* A record whose key ends with a target-key and an inverted number. Everything is borrowed. */
struct purge_item {
    const uint8_t *key, *value;
    size_t key_n, value_n;
    struct replica_target_name name;
    uint64_t number;                 /* a place, or a generation */
    struct replica_version *version; /* NULL in an overlay */
};
struct purge_scan {
    struct replica_kv *kv;
    struct map_key prefix;
    int (*visit)(void *context, const struct purge_item *item);
    void *context;
};
/* Visits up to max records of a map, a layer or an overlay from *position on, or from the first one if that has another prefix.
 * Returns AGAIN, the first non-zero result of visit (that record comes again), or 0 with an empty position. */
int purge_scan_some(const struct purge_scan *scan, struct map_key *position, size_t max);

/* The delta or proposal whose ops are being examined. */
struct purge_ops {
    struct replica_buffer record, list; /* An empty record: there is none. */
    struct replica_delta delta;
    size_t offset;
};

struct replica_purge_pass {
    struct replica_volume *volume;
    uint64_t seq;
    struct purge_digests digests;
    struct replica_purge_state next; /* what the pass has found out for the volume's state */
    struct map_key position;         /* of the running scan */
    struct map_newest newest;        /* tells the targets of a scan apart */
    struct purge_ops ops;
    uint64_t log_seq;              /* the next place to examine, going backwards */
    bool is_among_late;            /* log_seq has started again, and now ends at seq. */
    bool is_among_losers;          /* The scan of the map has finished the versions that won. */
    bool has_unrecorded;           /* That scan has found data that no record lists, and erases no more. */
    struct replica_id last_erased; /* the digest of the bytes that the scan of the map erased last */
    struct replica_id layer;       /* Layers up to this one are done. */
    struct replica_id proposal;    /* Proposals up to this one are done. */
};
/* Whether the entry has the data of the newest purges. */
bool purge_pass_has_data(const struct replica_purge_pass *pass, const struct replica_entry *entry);
/* Whether the entry is a tag's file at a path of the newest purges, and cannot be a later file. Errors: CORRUPT, IO, NOMEM. */
int purge_pass_check_late_tag(const struct replica_purge_pass *pass, const struct replica_target_name *name,
                              const struct replica_entry *entry, bool *ret_is);
/* The entry is being erased. Its content goes too, even if the purge's writer did not know it. Errors: NOMEM. */
int purge_pass_note_entry(struct replica_purge_pass *pass, const struct replica_entry *entry,
                          struct replica_kv_batch *log);
int purge_pass_add_content(struct replica_purge_pass *pass, const struct replica_content_id *content);

#endif
