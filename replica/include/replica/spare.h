/* spare: an image (replica/image.h) that a volume's only voter keeps in its own log.
 *
 * That voter has no peer to get an image from, so it rebuilds a lost map from its log. Once a purge has truncated the log,
 * the spare stands for the missing deltas. It has a state, but no history. Pure. */
#ifndef REPLICA_SPARE_H
#define REPLICA_SPARE_H

#include "replica/image.h"

/* Deletes a bounded piece of the spare: AGAIN until 0. Errors: CORRUPT, IO, NOMEM. */
int replica_spare_erase(const struct replica_volume *volume, struct replica_kv_batch *log);

/* Caller-owned, and zeroed at first. */
struct replica_spare_writer {
    struct replica_image image;
    uint64_t parts_n;
    uint8_t position[REPLICA_IMAGE_POSITION_MAX];
    size_t position_n;
};
/* Writes one part of a new spare, after the old one was erased: AGAIN until 0. It starts over if a sweep begins meanwhile.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_spare_write(const struct replica_volume *volume, struct replica_spare_writer *writer,
                        size_t *reads, struct replica_kv_batch *log);

/* Describes the spare. Errors: NOTFOUND (there is none that the log continues), CORRUPT, IO, NOMEM. */
int replica_spare_find(const struct replica_volume *volume, struct replica_image *ret_image);
/* Reads a part for replica_image_take; the first has the number 1. Errors: CORRUPT, IO, NOMEM. */
int replica_spare_read(const struct replica_volume *volume, uint64_t number, struct replica_buffer *ret_part);
/* Follows the last replica_image_take, in the same batch. */
void replica_spare_end(const struct replica_volume *volume, const struct replica_image *image,
                       struct replica_kv_batch *map);
/* Replaces replica_image_adopt. The later deltas keep their places, and are applied again. Errors: CORRUPT, NOMEM. */
int replica_spare_adopt(struct replica_volume *volume, const struct replica_image *image,
                        const struct replica_image_progress *progress, struct replica_kv_batch *log);

#endif
