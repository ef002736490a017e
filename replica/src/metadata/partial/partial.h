/* What the files of slices and partial layers share. A partial layer has these records beside those of metadata/cut/layer.h:
 *   z layer a              struct replica_partial
 *   z layer c map-key      a record of the catalog
 *   z layer n volume object 00 inverted-0   the number of the object's names (8 bytes)
 *   z layer s end          the first key of a range that the layer has; ranges neither overlap nor touch */
#ifndef REPLICA_SRC_PARTIAL_H
#define REPLICA_SRC_PARTIAL_H

#include "metadata/cut/layer.h"
#include "replica/partial.h"

#define PARTIAL_HEAD (1 + REPLICA_ID_SIZE) /* a prefix, and the id of a layer or a volume */

/* One record of a slice. All bytes are borrowed. */
struct slice_record {
    const uint8_t *key, *value; /* The key lacks the letter of its section. */
    size_t key_n, value_n;
    const uint8_t *object; /* of a hard link: the version of its object, if that has one */
    size_t object_n;
    uint32_t links;
    /* replica/map_time.h; either may be zero. The root need not have a version, so the first name carries its time. */
    struct replica_directory_time time, root_time;
};
void slice_code_record(struct replica_codec *c, struct slice_record *record);

/* The key of what follows the volume in a map key. A place at its end is left out. */
void slice_key_set(struct replica_slice_key *key, uint8_t section, const void *rest, size_t n);
/* The reverse. */
void slice_key_to_map(const struct replica_slice_key *key, const struct replica_id *volume,
                      struct map_key *ret_key);
/* Errors: BUSY, EXPIRED (the replica has another history), CORRUPT, IO, NOMEM. */
int slice_check_reached(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot);

/* slice_source.c: how one replica reads a snapshot. */
struct slice_source {
    const struct replica_volume *volume;
    const struct replica_slice_snapshot *snapshot;
    struct replica_map map;
    uint64_t seq;             /* the place that is read */
    bool is_exact;            /* Otherwise that place also has commits that the snapshot lacks … */
    bool has_history;         /* … and the versions which they have replaced are kept. */
    struct replica_id member; /* the commit that was last found in the snapshot */
    size_t seeks;
};
/* Set the first two fields, and zero the rest. Errors: as replica_slice_give. */
int slice_source_open(struct slice_source *source, uint8_t section);
/* These take what the map has at `seq`, and correct it unless the source is exact. Errors: NOTFOUND (the snapshot has no
 * version), EXPIRED, CORRUPT, IO, NOMEM. */
int slice_source_correct_version(struct slice_source *source, const struct replica_target_name *name,
                                 struct replica_version *version);
int slice_source_correct_count(struct slice_source *source, struct replica_path directory, uint64_t *count);
/* Reads a link object, and counts its names. Errors: the same. */
int slice_source_read_object(struct slice_source *source, const struct replica_id *object,
                             struct replica_version *ret_version, uint32_t *ret_links);

/* slice_give.c: replica_slice_give for an open source, apart from the number of purges. */
int slice_give_from(const struct slice_source *source, size_t size, struct replica_slice *slice,
                    struct replica_buffer *records, size_t *reads);

/* partial.c */
struct partial_range {
    struct replica_slice_key from, to;
};
/* Finds the range that has the key, through a cursor of the log. Errors: UNAVAILABLE, CORRUPT. */
int partial_find_range(struct replica_kv_cursor *cursor, const struct replica_id *layer,
                       const struct replica_slice_key *key, struct partial_range *ret_range);
/* Errors: CORRUPT, IO, NOMEM. */
int partial_put_range(struct replica_kv *kv, const struct replica_id *layer, struct partial_range *range,
                      struct replica_kv_batch *log);

#endif
