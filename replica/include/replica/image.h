/* image: a volume's whole state at one applied vector, cut into parts, for a replica that the log cannot
 * serve.
 *
 * The giver reads parts from its versioned map as of one apply_seq, statelessly: any part can be asked for
 * again, also after a restart. The taker merges them with what it has, at the next place in its order: as one
 * commit whose ops carry stamps of their own. It adopts the whole once the map is durable: only then does it
 * show anything, and what it shows to open views stays. What an image carries is the winners, tombstones
 * included, the known commit ids and the times of directories; history stays behind. A mark in the log says that an image has begun;
 * while it stands nothing but parts may be written to the map. A taker that crashed or gave up on the way
 * takes out of the map what was written, whatever it does next.
 *
 * Encoding: docs/internals/protocol-volumes.md, "Images". Pure. */
#ifndef REPLICA_IMAGE_H
#define REPLICA_IMAGE_H

#include "replica/volume.h"

/* Of one part: keeps the step that gives or takes it near a millisecond or two. */
#define REPLICA_IMAGE_PART_ITEMS 400
/* Bytes after which a part ends; one record more still fits in a message. */
#define REPLICA_IMAGE_PART_SIZE    (192 * 1024)
#define REPLICA_IMAGE_POSITION_MAX (REPLICA_PATH_MAX + 64)

/* What the taker adopts in the end, as the giver's counters stood at apply_seq. */
struct replica_image {
    uint64_t apply_seq; /* the giver's */
    struct replica_vector applied;
    struct replica_totals totals;
    uint64_t hlc_high;
    uint64_t last_commit_ms;
    uint64_t floor; /* removals up to this hlc may have been forgotten */
    uint64_t
        ids_from; /* it has the ids of all commits with this hlc or a higher one; 0: of those above the floor */
    bool is_lean;   /* The parts and the totals omit the trees of tags: replica/lean.h. */
    bool has_times; /* Further parts carry the times of directories: replica/map_time.h. */
};
void replica_image_give_description(const struct replica_volume *volume, struct replica_image *ret_image);
/* The image is lean only if the volume has any trees. */
void replica_image_give_lean_description(const struct replica_volume *volume,
                                         struct replica_image *ret_image);
/* Turns a description of the present state into one of the last checkpoint, from which the log leads on.
 * False: the volume cannot give that state, and the description is unchanged. */
bool replica_image_give_checkpoint(const struct replica_volume *volume, struct replica_image *image);
void replica_image_code(struct replica_codec *c, struct replica_image *image);
void replica_image_pack(struct replica_buffer *out, const struct replica_image *image);
int replica_image_read(struct replica_pack_reader *reader,
                       struct replica_image *ret_image); /* Errors: MALFORMED */

/* Appends one part to out as one item: array [position of the next part (bin; empty: this was the last),
 * items, perhaps none]. position: from the part before, n 0 for the first; untrusted. *reads grows. Errors:
 * MALFORMED (a position that cannot be), CORRUPT, IO. */
int replica_image_give_part(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *position,
                            size_t n, struct replica_buffer *out, size_t *reads);
int replica_image_give_lean_part(const struct replica_volume *volume, uint64_t apply_seq,
                                 const uint8_t *position, size_t n, struct replica_buffer *out,
                                 size_t *reads);
/* For a giver that stores all parts in their order: replaces the position of `part` by that of the next one, and returns its size;
 * 0: there is none. */
size_t replica_image_give_advance(const struct replica_image *image, const struct replica_buffer *part,
                                  uint8_t position[REPLICA_IMAGE_POSITION_MAX], size_t n);
/* Whether the volume can still give the parts of the image with that place and floor. */
bool replica_image_give_is_possible(const struct replica_volume *volume, uint64_t apply_seq, uint64_t floor);

/* Taking. Whether it brings anything, and nothing is in the way. */
bool replica_image_can_begin(const struct replica_volume *volume, const struct replica_image *image);
/* What the parts taken so far add up to. */
struct replica_image_progress {
    struct replica_totals totals; /* of the image */
    struct replica_totals merged; /* of what is here with it */
    struct replica_map_run run;
    bool has_removed_trees;
    bool is_at_times; /* Only the times of directories are left. */
    /* Set after replica_image_begin if the image replaces the state (replica/rewind.h): the view for which
     * the contents of the replaced versions are kept. Zero: the image is merged */
    struct replica_id rescue;
    uint8_t last[REPLICA_IMAGE_POSITION_MAX]; /* target-key: all up to it is dealt with */
    size_t last_n;
    size_t offset,
        items; /* in the part in hand: where it goes on, and how many are left; 0: at its beginning */
};
/* Before the first part, which may be written once this is durable. AGAIN: more is to be prepared; call again
 * in a later step. */
int replica_image_begin(struct replica_volume *volume, const struct replica_image *image,
                        struct replica_image_progress *progress, size_t *reads, struct replica_kv_batch *log);
/* After a restart, the map can have records of places that have not been applied again, and an image would reuse those places.
 * This treats the records as an unfinished image, which the caller then clears. The log does not change. */
void replica_image_discard_unapplied(struct replica_volume *volume);
/* One has begun, and was neither adopted nor dropped. */
bool replica_image_is_unfinished(const struct replica_volume *volume);
/* Takes out of the map what an unfinished image left there, a bounded number of records per call: AGAIN until
 * 0. */
int replica_image_clear(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *map);
/* The cleared map is durable: as if no image had begun. */
void replica_image_drop(struct replica_volume *volume, struct replica_kv_batch *log);
/* Merges a bounded piece of one part (borrowed, untrusted); what earlier steps wrote must be applied. AGAIN:
 * with the same part once more. *ret_next: where the next part begins, in part; *ret_n 0: it was the last.
 * Errors: MALFORMED, IO, NOMEM. */
int replica_image_take(struct replica_volume *volume, const struct replica_image *image, const uint8_t *part,
                       size_t n, struct replica_image_progress *progress, struct replica_kv_batch *log,
                       struct replica_kv_batch *map, size_t *reads, const uint8_t **ret_next, size_t *ret_n);
/* All parts are durable in the map: the volume has all of image->applied from now on, and its log begins
 * behind what is applied. held stays as it was: that is for whoever checks the closures. Errors: MISMATCH
 * (totals are not what the image promised: a part was lost or wrong), TOOBIG. */
int replica_image_adopt(struct replica_volume *volume, const struct replica_image *image,
                        const struct replica_image_progress *progress, struct replica_kv_batch *log);

#endif
