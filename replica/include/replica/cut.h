/* cut: the version of a volume that VOL@COMMIT and VOL@TIME name. Of each target it has the version with the highest
 * stamp at or below the cut's stamp, so it does not depend on the order in which a store applied the commits. A commit is
 * stamped above all commits that it depends on (replica/hlc.h), so a cut is causally closed.
 *
 * A store finds a cut in its history in bounded steps. All state is in struct replica_cut, which can travel in a message,
 * so that a node without that history can let a voter take the steps.
 *
 *   NAMING ──▶ PLACING ──▶ LISTING ──▶ DONE
 *
 *   NAMING    An abbreviated commit id is resolved to a stamp.
 *   PLACING   The store's order of application is walked, to find the places of the commits within the cut.
 *   LISTING   Each step yields a part: versions of the cut's tree, or those that its newest commit wrote.
 *
 * Encoding: docs/internals/protocol-volumes.md, "Cuts". Pure. */
#ifndef REPLICA_CUT_H
#define REPLICA_CUT_H

#include "replica/volume.h"

#define REPLICA_CUT_CANDIDATES_MAX 8 /* Ids that are reported for an ambiguous prefix. */
#define REPLICA_CUT_POSITION_MAX   (REPLICA_PATH_MAX + 64)
/* A part ends once it has reached this size. One more version still fits into a message. */
#define REPLICA_CUT_PART_SIZE (128 * 1024)

enum replica_cut_phase { REPLICA_CUT_NAMING, REPLICA_CUT_PLACING, REPLICA_CUT_LISTING, REPLICA_CUT_DONE };
enum replica_cut_goal { REPLICA_CUT_TREE, REPLICA_CUT_CHANGES };

/* What users are told about a commit. */
struct replica_cut_commit {
    struct replica_stamp stamp; /* Zero: the cut has no commit. */
    struct replica_id node;
    uint64_t time_ms, op_count, byte_count;
    struct replica_message message;
};

struct replica_cut {
    enum replica_cut_goal goal;
    enum replica_cut_phase phase;
    struct replica_stamp stamp; /* While NAMING, only the first `digits` hex digits of the id are known. */
    uint32_t digits;
    /* Places in the order of the store that takes the steps. */
    uint64_t walked_seq, end_seq; /* PLACING has come to the first, and ends at the second. */
    uint64_t prefix_seq;          /* All commits up to this place are within the cut. */
    uint64_t last_seq;            /* No later commit is. If it equals prefix_seq, the cut is that snapshot. */
    uint64_t newest_seq;          /* The place of `newest`; 0: only its stamp is known. */
    /* The commit with the highest stamp. Its details are set for CHANGES. */
    struct replica_cut_commit newest;
    uint8_t position[REPLICA_CUT_POSITION_MAX]; /* LISTING continues after this target. */
    size_t position_n;
    struct replica_id candidates[REPLICA_CUT_CANDIDATES_MAX]; /* Set by the error EXISTS. */
    size_t candidates_n;
    /* Of the commits beyond the cut: the lowest hlc, and the earliest time_ms of those whose stamps are displaced
     * (replica/hlc.h). 0: there is no such commit. */
    uint64_t next_hlc, displaced_ms;
};

/* The cut at a commit, by 1 to 32 lower-case hex digits of its id. Errors: INVALID. */
int replica_cut_init_commit(struct replica_cut *cut, enum replica_cut_goal goal, const char *digits);
/* The cut that ends with a millisecond since 1970. */
void replica_cut_init_time(struct replica_cut *cut, enum replica_cut_goal goal, uint64_t time_ms);

/* Whether a cut at a time, once it is placed, may lack commits that were made by that time, or have later ones, because
 * a wrong clock stamped them. wall_ms is the current time. */
bool replica_cut_is_misdated(const struct replica_cut *cut, uint64_t wall_ms);

/* Takes one step; cut is untrusted. A step of LISTING appends a part to `part`. pending is the log batch of the caller's
 * step. *reads grows. Errors:
 *   NOTFOUND   No commit that this store knows has that id.
 *   EXISTS     Several have.
 *   EXPIRED    This store's history does not reach back to the cut.
 *   UNLISTED   The tree is an incomplete listing of an origin.
 *   BUSY       This store is not ready, and the step can be repeated later.
 *   CORRUPT, IO, NOMEM. */
int replica_cut_step(const struct replica_volume *volume, struct replica_cut *cut,
                     struct replica_buffer *part, size_t *reads);

void replica_cut_code(struct replica_codec *c, struct replica_cut *cut);
void replica_cut_pack(struct replica_buffer *out, const struct replica_cut *cut);
/* Errors: MALFORMED. */
int replica_cut_read(struct replica_pack_reader *reader, struct replica_cut *ret_cut);

/* Visits the versions of untrusted parts, which may be concatenated. A non-zero result of visit ends the walk and is
 * returned. Errors: MALFORMED, NOMEM. */
int replica_cut_part_each(const uint8_t *part, size_t n,
                          int (*visit)(void *context, const struct replica_target_name *name,
                                       const struct replica_version *version),
                          void *context);

#endif
