/* slice: a range of the records of one snapshot, for a node that does not have the map (replica/partial.h).
 *
 * A snapshot is named by a committed vector, or by the tree of a tag, so any replica with that history gives the same
 * slices, and keeps no state for them. A *key* is the letter of a section, and then the map's key without its volume and place:
 *
 *   c   the catalog of the bucket, as it is now
 *   d   the numbers of names in directories
 *   e   the versions of paths. A hard link comes with its object and the number of its names
 *
 * Encoding: docs/internals/protocol-partial.md. Pure. */
#ifndef REPLICA_SLICE_H
#define REPLICA_SLICE_H

#include "replica/tag.h"
#include "replica/volume.h"

#define REPLICA_SLICE_KEY_MAX (REPLICA_PATH_MAX + 8)
/* A slice ends once it has reached the requested size, which is at most this. One more record still fits into a message. */
#define REPLICA_SLICE_SIZE_MAX (128 * 1024)

enum { REPLICA_SLICE_CATALOG = 'c', REPLICA_SLICE_COUNTS = 'd', REPLICA_SLICE_NAMES = 'e' };

struct replica_slice_key {
    size_t size;
    uint8_t bytes[REPLICA_SLICE_KEY_MAX];
};
int replica_slice_key_compare(const struct replica_slice_key *a, const struct replica_slice_key *b);
void replica_slice_code_key(struct replica_codec *c, struct replica_slice_key *key);

struct replica_slice_snapshot {
    struct replica_vector vector;
    struct replica_id origin; /* This store had the snapshot … */
    uint64_t origin_seq;      /* … at this place. */
    /* One of its newest commits, or zero. Voters that were restored from a backup may reuse the vector's dots, but lack this commit. */
    struct replica_stamp witness;
    uint64_t floor;                     /* The vector covers all commits up to this hlc. */
    uint64_t purges_n;                  /* the purge records that it has */
    char tag[REPLICA_TAG_NAME_MAX + 1]; /* "": the volume's own tree */
    struct replica_id tree;             /* that the tag names; zero without a tag */
    uint64_t bytes, inodes;             /* of the whole volume */
    bool is_release;                    /* `tag` is the name of a release (replica/release.h). */
    struct {
        char tag[REPLICA_TAG_NAME_MAX + 1];    /* that has named the tree; "" in a question: any tag */
        char source[REPLICA_TAG_NAME_MAX + 1]; /* as in replica/tag_note.h */
        struct replica_stamp stamp;            /* of that tag's commit */
    } release;
};
void replica_slice_code_snapshot(struct replica_codec *c, struct replica_slice_snapshot *snapshot);

/* Describes the newest state of a replica, or of one of its tags. Errors: NOTFOUND (there is no such tag), CORRUPT, IO, NOMEM. */
int replica_slice_describe(const struct replica_volume *volume, const char *tag,
                           struct replica_slice_snapshot *ret_snapshot);
/* Finds the tree that a tag's pointer names, whether or not this map has the tree. Errors: the same. */
int replica_slice_find_tree(const struct replica_map *map, uint64_t apply_seq, const char *tag,
                            struct replica_id *ret_tree);
/* Counts the purge records that a replica has applied. Errors: CORRUPT, IO, NOMEM. */
int replica_slice_count_purges(const struct replica_volume *volume, uint64_t *ret_n);
/* Finds a recent place at which a replica had exactly the snapshot's vector. Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
int replica_slice_find_place(const struct replica_volume *volume,
                             const struct replica_slice_snapshot *snapshot, size_t *reads, uint64_t *ret_seq);

/* It has all records from `from` on and before `to`. After the last slice of a section, `to` is the next letter. */
struct replica_slice {
    struct replica_slice_key from, to;
    uint64_t purges_n;      /* It has nothing that so many purge records cover. */
    const uint8_t *records; /* borrowed */
    size_t records_size;
};
void replica_slice_code(struct replica_codec *c, struct replica_slice *slice);

/* Reads the slice that begins at slice->from, and sets the other fields; they borrow from `records`, which is empty at first. The
 * snapshot and the key are untrusted. *reads grows. Errors:
 *   BUSY      This replica has not reached the snapshot.
 *   EXPIRED   It lacks the history of the first record.
 *   CORRUPT, IO, NOMEM. */
int replica_slice_give(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot,
                       size_t size, struct replica_slice *slice, struct replica_buffer *records,
                       size_t *reads);

#endif
