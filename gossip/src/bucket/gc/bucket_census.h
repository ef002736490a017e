/* The collector's census: which objects a volume has, how much of each is in use, and which of them should go. */
#ifndef GOSSIP_SRC_BUCKET_CENSUS_H
#define GOSSIP_SRC_BUCKET_CENSUS_H

#include "bucket/gc/bucket_usage.h"
#include "replica/set.h"

#define BUCKET_CENSUS_MAX        (1u << 19) /* objects; 80 MiB of memory. More are counted in several shards. */
#define BUCKET_CENSUS_DIGITS_MAX 4          /* of a shard's prefix */

enum bucket_fate {
    BUCKET_FATE_STAYS,
    BUCKET_FATE_REPACK, /* It is retired once its data in use has been uploaded again. */
    BUCKET_FATE_RETIRE,
    BUCKET_FATE_WAITS, /* It is retired, and its grace period has not passed. */
    BUCKET_FATE_AUDIT, /* It is deleted if all voters agree. */
    BUCKET_FATE_DELETED,
    BUCKET_FATE_FORGET, /* Nothing is left of it but its retirement, which may go too. */
};

/* Of an object, or of a content that is retired or should be (replica_catalog_content_id). */
struct bucket_tally {
    struct replica_id id;
    uint64_t size, index_size, used_bytes;
    uint64_t covered_sum;  /* bucket_ranges.h */
    uint64_t retired_hlc;  /* 0: it is not retired */
    uint64_t replaced_hlc; /* the latest retirement of an object that this one may replace; 0: none */
    uint32_t used_n;       /* locations */
    enum bucket_fate fate;
    bool is_registered, is_listed, has_locations;
};

/* Caller-owned; a zeroed struct is empty. It covers the objects whose ids start with `digits` hex digits equal to `shard`. */
struct bucket_census {
    struct replica_set tallies;
    uint32_t digits, shard;
};
/* Frees the table, and keeps the shard. */
void bucket_census_clear(struct bucket_census *census);

/* Finds or adds an object; *ret_tally is NULL if it belongs to another shard. Errors: TOOBIG, NOMEM. */
int bucket_census_add(struct bucket_census *census, const struct replica_id *id,
                      struct bucket_tally **ret_tally);
/* NULL: there is none. */
struct bucket_tally *bucket_census_find(const struct bucket_census *census, const struct replica_id *id);

/* The same for the object of a location's part. */
struct bucket_tally *bucket_census_find_part(const struct bucket_census *census,
                                             const struct replica_location *location, uint32_t part);

/* Whether somebody has deleted an object of the location. */
bool bucket_census_is_missing(const struct bucket_census *census, const struct replica_location *location);

/* The tally of the group's content; NULL: there is none. */
struct bucket_tally *bucket_census_find_content(const struct bucket_census *census,
                                                const struct bucket_group *group);

/* Counts the locations of a content. Of duplicates, only one is in use. young_ms: as below. Errors: TOOBIG, NOMEM. */
int bucket_census_count(struct bucket_census *census, struct bucket_group *group, bool is_referenced,
                        uint64_t young_ms);

/* Whether the object is worth repacking if only so much of it is in use. */
bool bucket_census_is_sparse(const struct bucket_tally *tally, uint64_t used_bytes);

struct bucket_census_times {
    uint64_t young_ms;  /* Objects that were issued at this time or later stay. */
    uint64_t grace_hlc; /* Retirements up to this stamp have had their grace period. */
    uint64_t final_hlc; /* No commit can name an object any more that was retired up to this stamp. */
};
/* Sets the fates. An object that is mostly unused, or very small, is repacked only if there are enough of its kind. */
void bucket_census_decide(struct bucket_census *census, uint64_t object_bytes,
                          struct bucket_census_times times);

#endif
