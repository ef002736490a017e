/* What giving and taking an image share. */
#ifndef REPLICA_SRC_IMAGE_H
#define REPLICA_SRC_IMAGE_H

#include "metadata/map/map.h"
#include "metadata/volume/volume.h"
#include "replica/image.h"

/* Of items, and of the positions behind them. */
enum position_kind { POSITION_MAP = 'e', POSITION_COMMITS = 'k', POSITION_TIMES = 't' };

/* rewind.c */
/* The stamp of a tombstone that a rewind writes. No commit has it, and every commit wins against it. */
extern const struct replica_stamp REWIND_STAMP;
/* Keeps for the rescue the content of the version that op replaces at place seq. Errors: CORRUPT, IO,
 * NOMEM. */
int rewind_keep_content(struct replica_volume *volume, const struct replica_id *rescue,
                        const struct replica_op *op, uint64_t seq, struct replica_kv_batch *log);
/* Clears the vectors of the former history, right before the image's vector is joined with them. */
void rewind_adopt(struct replica_volume *volume, struct replica_kv_batch *log);

/* An item of a part: a record of the map, a commit id, or the time of a directory. The bytes are borrowed. */
struct image_item {
    uint8_t kind; /* enum position_kind */
    const uint8_t *suffix, *value;
    size_t suffix_n, value_n;
};
void image_code_item(struct replica_codec *c, struct image_item *item);

/* A part that is being given. image_give.c */
struct image_part {
    bool is_lean;
    struct replica_buffer items;
    size_t count;
    /* Where the next part begins: a kind, then the end of a key; empty: there is no next part. */
    uint8_t next[REPLICA_IMAGE_POSITION_MAX];
    size_t next_n;
};
bool image_give_is_full(const struct image_part *part);
/* The next part will go on behind this key, whether this one got an item for it or not. Errors: CORRUPT. */
int image_give_go_on(struct image_part *part, enum position_kind kind, const uint8_t *suffix, size_t n);
void image_give_add(struct image_part *part, const struct image_item *item);

/* image_times.c */
bool image_times_exist(const struct replica_volume *volume);
/* Adds the times as of apply_seq, from a position without its kind on. Errors: AGAIN (more follow), CORRUPT, IO, NOMEM. */
int image_times_give(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *from,
                     size_t from_n, struct image_part *part, size_t *reads);
/* replaces: the image replaces the state. Errors: MALFORMED, CORRUPT, IO, NOMEM. */
int image_times_take(const struct replica_volume *volume, const struct image_item *item, bool replaces,
                     struct replica_kv_batch *map);

#endif
