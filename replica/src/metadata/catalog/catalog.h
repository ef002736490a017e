/* The entries of the catalog, as its readers and writers share them. docs/internals/bucket-format.md has the encoding. */
#ifndef REPLICA_SRC_CATALOG_H
#define REPLICA_SRC_CATALOG_H

#include "replica/catalog.h"

#define CATALOG_OBJECTS   REPLICA_CATALOG_HOME "/objects"
#define CATALOG_LOCATIONS REPLICA_CATALOG_HOME "/locations"
#define CATALOG_RETIRED   REPLICA_CATALOG_HOME "/retired"
#define CATALOG_LOST      REPLICA_CATALOG_HOME "/lost"
#define CATALOG_MARK      REPLICA_CATALOG_HOME "/mark"

#define CATALOG_ROOT_BYTES 12 /* of a content's root in the name of a location; the value has the whole id */

#define CATALOG_PATH_SIZE 128

/* The four fields that a location shares with an item of an object's index. */
void extent_code(struct replica_codec *c, struct replica_extent *extent);
/* The optional last field of both. */
void extent_code_prefix(struct replica_codec *c, struct replica_prefix *prefix);
/* As replica_extent_index_pack, for an object whose extents begin at head_size (replica/object_head.h). */
uint64_t extent_index_pack_with_head(struct replica_extent *extents, size_t n, uint64_t head_size,
                                     struct replica_buffer *out);

struct extent_index {
    struct replica_extent *extents;
    size_t n;
    uint64_t size, head_size; /* They are equal unless the object has leaf ids. */
};
/* As replica_extent_index_read. The caller frees ret_index->extents. */
int extent_index_read(const uint8_t *data, size_t size, struct extent_index *ret_index);

/* The value of an object's entry. The id is in its name. */
void catalog_code_object(struct replica_codec *c, struct replica_object *object);

/* Packs the location into the empty buffer `value`, and derives its path. Errors: NOMEM. */
int catalog_location_entry(const struct replica_location *location, struct replica_buffer *value,
                           char ret_path[CATALOG_PATH_SIZE]);

/* Visits the live entries of a directory whose names are ids. Errors: CORRUPT, IO, NOMEM, and the visitor's. */
typedef int catalog_entry_fn(void *context, const struct replica_id *id,
                             const struct replica_version *version);
int catalog_each_by_id(const struct replica_map *map, uint64_t seq, const char *directory, size_t *reads,
                       catalog_entry_fn *visit, void *context);

enum catalog_change {
    CATALOG_CHANGE_ADDITION, /* of an object or a location */
    CATALOG_CHANGE_MARK,
    CATALOG_CHANGE_OTHER /* a retirement, a removal, or an op outside the catalog */
};
enum catalog_change catalog_change_of(const struct replica_op *op);

#endif
