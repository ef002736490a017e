/* What giving and taking an image share. */
#ifndef REPLICA_SRC_IMAGE_H
#define REPLICA_SRC_IMAGE_H

#include "metadata/map/map.h"
#include "metadata/volume/volume.h"
#include "replica/image.h"

/* Of items, and of the positions behind them. */
enum position_kind { POSITION_MAP = 'e', POSITION_COMMITS = 'k' };

/* rewind.c */
/* The stamp of a tombstone that a rewind writes. No commit has it, and every commit wins against it. */
extern const struct replica_stamp REWIND_STAMP;
/* Keeps for the rescue the content of the version that op replaces at place seq. Errors: CORRUPT, IO,
 * NOMEM. */
int rewind_keep_content(struct replica_volume *volume, const struct replica_id *rescue,
                        const struct replica_op *op, uint64_t seq, struct replica_kv_batch *log);
/* Clears the vectors of the former history, right before the image's vector is joined with them. */
void rewind_adopt(struct replica_volume *volume, struct replica_kv_batch *log);

/* An item of a part: a record of the map, or of a commit id. The bytes are borrowed. */
struct image_item {
    uint8_t kind; /* POSITION_MAP or POSITION_COMMITS */
    const uint8_t *suffix, *value;
    size_t suffix_n, value_n;
};
void image_code_item(struct replica_codec *c, struct image_item *item);

#endif
