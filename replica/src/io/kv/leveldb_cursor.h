/* leveldb_cursor: an iterator of LevelDB that jumps over known gaps (leveldb_gaps.h), and hides the bounds of a wipe
 * (leveldb_wipe.h). One thread uses it at a time. */
#ifndef REPLICA_KV_LEVELDB_CURSOR_H
#define REPLICA_KV_LEVELDB_CURSOR_H

#include "io/kv/leveldb_gaps.h"

#include <leveldb/c.h>

struct leveldb_cursor {
    struct replica_kv_cursor base;
    leveldb_iterator_t *iterator;
    struct leveldb_gaps *shared; /* borrowed: those of the database */
    uint64_t version;
    /* The gaps that it has found after a later write. The pins of a snapshot serve many readers in that state. */
    struct leveldb_gaps own;
    struct replica_buffer start, end; /* of the last move */
};

void leveldb_cursor_init(struct leveldb_cursor *cursor, leveldb_t *db, const leveldb_readoptions_t *options,
                         struct leveldb_gaps *gaps);
void leveldb_cursor_close(struct leveldb_cursor *cursor);

/* As in struct replica_kv_ops. */
void leveldb_cursor_seek(struct replica_kv_cursor *base, const void *key, size_t n);
void leveldb_cursor_next(struct replica_kv_cursor *base);
bool leveldb_cursor_valid(const struct replica_kv_cursor *base);
void leveldb_cursor_key(const struct replica_kv_cursor *base, const uint8_t **ret_key, size_t *ret_n);
void leveldb_cursor_value(const struct replica_kv_cursor *base, const uint8_t **ret_value, size_t *ret_n);

#endif
