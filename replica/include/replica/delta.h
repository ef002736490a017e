/* Deltas: one commit each, and the ops that it is made of.
 *
 * An op list is the concatenation of packed ops, sorted by (target, path) with no target twice. It lies in
 * the delta record itself when it fits, else it is a content of its own. Small contents may travel in the
 * record too. */
#ifndef REPLICA_DELTA_H
#define REPLICA_DELTA_H

#include "replica/contents.h"
#include "replica/entry.h"
#include "replica/path.h"
#include "replica/proof.h"
#include "replica/user.h"
#include "replica/vector.h"

#define REPLICA_DELTA_SIZE_MAX (256 * 1024) /* one bounded message: what a probe may have to wait behind */
/* op list and carried contents; less than a message, by the header */
#define REPLICA_DELTA_INLINE_MAX    (192 * 1024)
#define REPLICA_CONDITIONS_SIZE_MAX (48 * 1024) /* They fit into a record beside the largest inline list. */
#define REPLICA_CARRIED_MAX         64          /* contents carried in one record */
/* An op list: about 300,000 ops; held in memory while applied. */
#define REPLICA_OPS_SIZE_MAX ((size_t)64 << 20)
#define REPLICA_MESSAGE_MAX  1024 /* Bytes of a commit message, so that a page of the log stays small. */

/* Why a commit is made (replica/view_unfinished.h). */
enum replica_commit_cause {
    REPLICA_COMMIT_REQUESTED, /* by a user or a program: the commit is *explicit* */
    REPLICA_COMMIT_TIMER,
    REPLICA_COMMIT_END,      /* of a mount or its node */
    REPLICA_COMMIT_SYNC,     /* of a mount's root. It is explicit too, but does not take abandoned files. */
    REPLICA_COMMIT_OWN_SYNC, /* The same by a program that means only its own files, so it takes no held ones. */
    REPLICA_COMMIT_SUCCESS, /* A job has succeeded. It means the abandoned files that replace nothing, and no held ones. */
};

static inline bool replica_commit_is_background(enum replica_commit_cause cause)
{
    return cause == REPLICA_COMMIT_TIMER || cause == REPLICA_COMMIT_END;
}

/* A commit's message and user, by value. */
struct replica_message {
    char text[REPLICA_MESSAGE_MAX + 1]; /* NUL-terminated, and empty if there is none */
    struct replica_user user;
};

#define REPLICA_TAG_NAME_MAX 128

enum replica_tag_action {
    REPLICA_TAG_NONE,
    REPLICA_TAG_CREATE, /* writes the pointer; the commit fails if the name is taken */
    REPLICA_TAG_MOVE,   /* writes the pointer, whether the name is taken or not */
    REPLICA_TAG_DELETE,
    REPLICA_TAG_PART, /* only writes or removes a part of a tree; the name may be empty */
    REPLICA_TAG_CATALOG, /* changes no tag, but the catalog (replica/catalog.h); older releases read it as PART */
};

/* What a commit does to a tag (replica/tag.h). It is in the record, so that voters and the log need not read the ops. */
struct replica_tag_change {
    enum replica_tag_action action;
    char name[REPLICA_TAG_NAME_MAX + 1];
    struct replica_stamp
        base; /* the version of the pointer that the writer saw, perhaps a tombstone; zero: none */
};

enum replica_target { REPLICA_TARGET_PATH = 0, REPLICA_TARGET_OBJECT = 1 };

/* What the writer of an op says about the file's data, in a volume with a bucket. Each value asks more of the
 * voters than the one before it (gossip/src/volume/quorum/voter/quorum_cover.h). */
enum replica_supply {
    REPLICA_SUPPLY_UNSAID,   /* The volume has the data, or the writer is of release 0.4. */
    REPLICA_SUPPLY_NONE,     /* The writer does not have the data. It only renames or copies the file. */
    REPLICA_SUPPLY_UPLOADED, /* It brings the data, and has uploaded it or has had its objects confirmed. */
    REPLICA_SUPPLY_SENT,     /* It brings the data, and the voters have to take the bytes. */
};
#define REPLICA_SUPPLY_SIZE_MAX 5 /* bytes by which a supply makes its packed op longer */

/* A change of a directory's mtime (replica/map_time.h). Zero: there is none. */
struct replica_directory_time {
    /* When it was made, in ns since 1970, but above that of any change which its writer knew. The highest order wins. */
    uint64_t order;
    int64_t mtime_ns;
};
void replica_op_code_time(struct replica_codec *c, struct replica_directory_time *time);
bool replica_op_is_later_time(struct replica_directory_time one, struct replica_directory_time other);
struct replica_directory_time replica_op_later_time(struct replica_directory_time one,
                                                    struct replica_directory_time other);

/* What an op reports about the mtimes of directories. */
struct replica_op_times {
    bool
        are_given; /* Otherwise replicas estimate them. Views of release 0.7 give none, nor do copies of trees. */
    struct replica_directory_time parent; /* of the directory that has the op's name */
    struct replica_directory_time own;    /* of the op's entry, if that is a directory */
};

/* One change: target becomes entry, or (tombstone) ceases to be. */
struct replica_op {
    enum replica_target target;
    struct replica_path path;  /* PATH: canonical, borrowed */
    struct replica_id object;  /* OBJECT: the link object */
    struct replica_stamp base; /* the version that the writer saw there; zero: nothing */
    bool tombstone;
    bool
        extends; /* The writer says that the file begins with all bytes of its base. No data may depend on that. */
    enum replica_supply supply;
    const uint8_t *writes; /* borrowed: how a shared mount has changed the base; not checked here */
    size_t writes_size;    /* 0: that is unknown. */
    struct replica_op_times times;
    uint64_t age_ms; /* how long before the commit's time_ms its data was written, or its target removed */
    /* Pointers borrowed; of a tombstone: the last entry if it was a directory, else kind 0 */
    struct replica_entry entry;
};

void replica_op_code(struct replica_codec *c, struct replica_op *op);
void replica_op_pack(struct replica_buffer *out, const struct replica_op *op);
/* Whether a volume may have it: its path is canonical, its entry of a kind that can be there, and names no
 * draft, which would be a file of whoever reads it. */
bool replica_op_is_sound(const struct replica_op *op);
/* Errors: MALFORMED (also for one that is not sound). */
int replica_op_read(struct replica_pack_reader *reader, struct replica_op *ret_op);
/* The order of an op list: objects first, then paths by (parent, name). */
int replica_op_compare(const struct replica_op *a, const struct replica_op *b);

/* Bytes that travel in the record so that nobody has to fetch them. */
struct replica_carried {
    struct replica_content_id id;
    const uint8_t *data; /* borrowed; id.length bytes */
};

/* What the writer proposes; a delta is a proposal with a stamp and a dot. Pointers are borrowed from the
 * record or from the proposal's maker. */
struct replica_delta {
    struct replica_id volume;
    struct replica_id commit;   /* the commit id */
    struct replica_vector deps; /* what must be applied before */
    struct replica_id node;     /* the writer's store */
    uint64_t time_ms;           /* the writer's clock when the drafts were frozen; for people */
    uint64_t op_count;
    uint64_t byte_count; /* sum of the sizes of the files it writes; for people */
    const uint8_t *ops;  /* the op list, if it lies in the record; else NULL */
    size_t ops_size;
    struct replica_content_id ops_content; /* else the content that holds it */
    const char *message; /* The writer's message: untrusted text without a NUL, not terminated. */
    size_t message_size; /* 0: there is none. */
    struct replica_tag_change tag;
    struct replica_user user;
    const uint8_t *conditions; /* replica/condition.h; not validated by decoding */
    size_t conditions_size;    /* 0: the commit is unconditional. */
    bool is_background;        /* No user or program has requested it; for people. Release 0.4 drops this. */
    size_t carried_n;
    struct replica_carried carried[REPLICA_CARRIED_MAX];
    /* of a delta, zero in a proposal */
    uint64_t stamp_hlc; /* the stamp is (stamp_hlc, commit) */
    struct replica_dot dot;
    struct replica_proof proof; /* by which its actor knows that it gave this dot to this commit */
};

/* Appends the record. The caller keeps it within REPLICA_DELTA_SIZE_MAX. */
void replica_delta_pack(struct replica_buffer *out, const struct replica_delta *delta);

/* Decodes a record of n bytes, which delta then borrows. Does not walk the ops. Carried bytes are not hashed
 * here: replica_contents_ingest does that. Errors: MALFORMED, TOOBIG. */
int replica_delta_decode(const void *data, size_t n, struct replica_delta *ret_delta);

struct replica_stamp replica_delta_stamp(const struct replica_delta *delta);
struct replica_message replica_delta_message(const struct replica_delta *delta);
/* For callers that share a commit: keeps the first text with its user, or else the first user. added may be NULL. */
void replica_delta_merge_message(struct replica_message *message, const struct replica_message *added);

/* Walks an op list, checking each op and the order (no target twice). visit's non-zero result stops the walk
 * and is returned. Errors: MALFORMED. */
int replica_ops_each(const uint8_t *ops, size_t n, int (*visit)(void *context, const struct replica_op *op),
                     void *context);

/* Inserts packed ops, in any order, into an op list. Of several for one target, that of the list or any one of the others counts.
 * *op_count is set if any are given. Errors: CORRUPT, MALFORMED, NOMEM. */
int replica_ops_insert(const struct replica_buffer *added, struct replica_buffer *ops, uint64_t *op_count);

/* Whether two op lists have a target in common. */
bool replica_ops_meet(const uint8_t *a, size_t a_n, const uint8_t *b, size_t b_n);

/* Whether the op list of delta is here, and where: *ret_ops points into the record, or into `into` (filled
 * from contents). Errors: ABSENT, TOOBIG, IO. */
int replica_delta_ops(const struct replica_delta *delta, struct replica_contents *contents,
                      struct replica_buffer *into, const uint8_t **ret_ops, size_t *ret_n);
/* The same in pieces, as reading 64 MiB takes long: AGAIN until 0. `into` is empty at first, and the caller's
 * to keep. */
int replica_delta_ops_some(const struct replica_delta *delta, struct replica_contents *contents,
                           struct replica_buffer *into, const uint8_t **ret_ops, size_t *ret_n);

#endif
