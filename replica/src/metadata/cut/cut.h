/* What the files of cuts and layers share. */
#ifndef REPLICA_SRC_CUT_H
#define REPLICA_SRC_CUT_H

#include "metadata/volume/volume.h"
#include "replica/cut.h"

/* cut_list.c: one step of LISTING. */
int cut_list_step(const struct replica_volume *volume, struct replica_cut *cut, struct replica_buffer *part,
                  size_t *reads);

/* cut_part.c: a part is a sequence of pairs, a target-key and a version record. */
void cut_part_add(struct replica_buffer *part, const struct replica_target_name *name,
                  const struct replica_version *version);

struct cut_item {
    struct map_key target;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name; /* Points into text. */
    struct replica_version version;  /* The caller initializes and closes it. */
};
/* Errors: MALFORMED, NOMEM. */
int cut_part_read(struct replica_pack_reader *reader, struct cut_item *ret_item);
int cut_part_parse(const uint8_t *target, size_t target_n, const uint8_t *record, size_t record_n,
                   struct cut_item *ret_item);

/* cut_scan.c: a scan over the targets of a map in the order of their keys, without the trees of tags. */
struct cut_scan {
    struct map_key prefix;
    struct replica_scan records; /* It is at the next target. Its key is NULL after the last one. */
    uint64_t seq;
    struct cut_item item; /* The current target, with the version that it had at seq. */
    bool has_version;
    size_t seeks;
};
/* after is a target-key, or empty for the beginning. cut_scan_close must follow a success. */
int cut_scan_open(struct cut_scan *scan, const struct replica_map *map, uint64_t seq, const uint8_t *after,
                  size_t n);
/* Errors: NOTFOUND (there are no more targets), CORRUPT, NOMEM. */
int cut_scan_next(struct cut_scan *scan);
/* Returns the error that ended the scan early, or else rv. */
int cut_scan_close(struct cut_scan *scan, int rv);

#endif
