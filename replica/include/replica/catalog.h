/* catalog: where a volume's data lies in its bucket.
 *
 * The catalog is a reserved part of the volume's own map, beside the tags (replica/tag.h), so deltas and images carry it
 * and older nodes ignore it. Only voters write it, in commits of their own (REPLICA_TAG_CATALOG).
 *
 *   REPLICA_CATALOG_HOME/objects/ID       the object exists in the bucket
 *   REPLICA_CATALOG_HOME/locations/NAME   an extent of a content lies in an object
 *   REPLICA_CATALOG_HOME/retired/ID       the object counts for no commit any more, and will be deleted
 *   REPLICA_CATALOG_HOME/lost/ID          the bucket has lost a content, and a repair has found no copy
 *
 * Entries are never replaced. The name of a location includes a hash of its value, so concurrent writers only add to
 * the set. Retirement is final. Pure. */
#ifndef REPLICA_CATALOG_H
#define REPLICA_CATALOG_H

#include "replica/extent.h"
#include "replica/op_list.h"
#include "replica/tag.h"

#define REPLICA_CATALOG_HOME REPLICA_TAG_HOME "/bucket"

/* Whether a path of the volume lies in the catalog. */
bool replica_catalog_has_path(struct replica_path path);

/* An object's id has 10 random bytes, and then the time at which a voter issued it, in ms since 1970. */
struct replica_id replica_catalog_object_id(const struct replica_id *random, uint64_t wall_ms);
uint64_t replica_catalog_object_ms(const struct replica_id *object);
/* The id under which a *content* of several slots is retired. That retires the locations which it has until then, in any
 * object. Each edit of a large file inherits locations in objects that stay in use, so they could not go otherwise. */
struct replica_id replica_catalog_content_id(const struct replica_content_id *content);
/* An object's key below the volume's prefix. */
#define REPLICA_CATALOG_DATA     "data/"
#define REPLICA_CATALOG_KEY_SIZE (sizeof REPLICA_CATALOG_DATA + 2 * (size_t)REPLICA_ID_SIZE)
void replica_catalog_object_key(const struct replica_id *object, char ret_key[REPLICA_CATALOG_KEY_SIZE]);

struct replica_object {
    struct replica_id id;
    uint64_t size, index_size; /* The latter is that of the whole head (replica/object_head.h). */
};

struct replica_location {
    struct replica_extent extent;
    struct replica_id object;
    /* Zero: the location is *verified*, because a voter has written or read these bytes. Otherwise it is a *claim* of
     * this store. */
    struct replica_id claimant;
    /* Set by reads: */
    struct replica_stamp stamp;
    bool is_retired; /* Its content or any of its objects is. */
};

/* A location has one *part* in each of its objects: those of its prefix, and then its own. */
static inline uint32_t replica_catalog_parts(const struct replica_location *location)
{
    return location->extent.prefix.n + 1;
}
struct replica_object_range replica_catalog_part(const struct replica_location *location, uint32_t i);

/* Reading. seq is an apply_seq, *reads grows, and malformed entries are skipped. A visitor borrows its argument; a
 * non-zero result ends the walk and is returned. Errors: CORRUPT, IO, NOMEM. */

typedef int replica_catalog_location_fn(void *context, const struct replica_location *location);
/* Visits the locations of a content, ordered by their first slot. */
int replica_catalog_locations(const struct replica_map *map, uint64_t seq,
                              const struct replica_content_id *content, size_t *reads,
                              replica_catalog_location_fn *visit, void *context);

/* Whether a location counts. */
typedef bool replica_catalog_filter_fn(void *context, const struct replica_location *location);
bool replica_catalog_is_usable(void *context, const struct replica_location *location);   /* not retired */
bool replica_catalog_is_verified(void *context, const struct replica_location *location); /* … and no claim */
/* Whether the locations that count cover all slots of a content. */
int replica_catalog_covers(const struct replica_map *map, uint64_t seq,
                           const struct replica_content_id *content, size_t *reads,
                           replica_catalog_filter_fn *counts, void *context, bool *ret_covers);

/* Whether the catalog has exactly that location, retired or not. One read. */
int replica_catalog_has_location(const struct replica_map *map, uint64_t seq,
                                 const struct replica_location *location, bool *ret_has);

/* Further error: NOTFOUND. */
int replica_catalog_object(const struct replica_map *map, uint64_t seq, const struct replica_id *id,
                           struct replica_object *ret_object);
/* *ret_stamp: of the retirement; zero if the object is not retired. */
int replica_catalog_retirement(const struct replica_map *map, uint64_t seq, const struct replica_id *id,
                               struct replica_stamp *ret_stamp);

/* Whether the catalog has an object or a mark. */
int replica_catalog_is_in_use(const struct replica_map *map, uint64_t seq, bool *ret_is);

/* Scans examine at most `max` records after *position (caller-owned, empty at first), and return AGAIN until they end. An
 * entry whose visitor has ended the call is visited again by the next one. The locations of a content are adjacent. */
int replica_catalog_scan_locations(const struct replica_map *map, uint64_t seq,
                                   struct replica_buffer *position, size_t max, size_t *reads,
                                   replica_catalog_location_fn *visit, void *context);
/* These two are ordered by id. */
typedef int replica_catalog_object_fn(void *context, const struct replica_object *object);
int replica_catalog_scan_objects(const struct replica_map *map, uint64_t seq, struct replica_buffer *position,
                                 size_t max, size_t *reads, replica_catalog_object_fn *visit, void *context);
typedef int replica_catalog_retired_fn(void *context, const struct replica_id *object,
                                       const struct replica_stamp *stamp);
int replica_catalog_scan_retired(const struct replica_map *map, uint64_t seq, struct replica_buffer *position,
                                 size_t max, size_t *reads, replica_catalog_retired_fn *visit, void *context);

/* Lost contents */
int replica_catalog_is_lost(const struct replica_map *map, uint64_t seq,
                            const struct replica_content_id *content, bool *ret_is);
/* *ret_stamp: of the record; zero if the content is not lost. */
int replica_catalog_loss(const struct replica_map *map, uint64_t seq,
                         const struct replica_content_id *content, struct replica_stamp *ret_stamp);
int replica_catalog_count_lost(const struct replica_map *map, uint64_t seq, uint64_t *ret_n);
typedef int replica_catalog_lost_fn(void *context, const struct replica_content_id *content);
int replica_catalog_scan_lost(const struct replica_map *map, uint64_t seq, struct replica_buffer *position,
                              size_t max, size_t *reads, replica_catalog_lost_fn *visit, void *context);

/* Writing. Each function adds one op to a list, and marks the list as a catalog commit. Errors: TOOBIG, NOMEM. */

int replica_catalog_edit_add_object(struct replica_op_list *list, const struct replica_object *object);
int replica_catalog_edit_remove_object(struct replica_op_list *list, const struct replica_id *id);
int replica_catalog_edit_add_location(struct replica_op_list *list, const struct replica_location *location);
int replica_catalog_edit_remove_location(struct replica_op_list *list,
                                         const struct replica_location *location);
int replica_catalog_edit_retire(struct replica_op_list *list, const struct replica_id *id);
int replica_catalog_edit_forget_retired(struct replica_op_list *list, const struct replica_id *id);
int replica_catalog_edit_set_lost(struct replica_op_list *list, const struct replica_content_id *content,
                                  bool is_lost);
/* An op without any meaning, for a commit that is made only to get a stamp. */
int replica_catalog_edit_mark(struct replica_op_list *list);

/* A location as one item of a message. Errors: MALFORMED, also for an extent that is not sound. */
void replica_catalog_code_location(struct replica_codec *c, struct replica_location *location);
void replica_catalog_edit_pack_location(struct replica_buffer *out, const struct replica_location *location);
int replica_catalog_read_location(struct replica_pack_reader *reader, struct replica_location *ret_location);

#endif
