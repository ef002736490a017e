/* leveldb_log: reads one of LevelDB's log files, record by record. A MANIFEST is written in that format, too
 * (LevelDB's doc/log_format.md).
 *
 * LevelDB's own reader passes in silence over a page that a loss of power has left as zeros, and goes on with
 * what lies behind it. This one stops at the first record that is not whole, so that what lies before it is
 * exactly what was written first. */
#ifndef REPLICA_KV_LEVELDB_LOG_H
#define REPLICA_KV_LEVELDB_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LEVELDB_LOG_BLOCK  32768 /* no fragment of a record goes beyond its block */
#define LEVELDB_LOG_HEADER 7     /* of a fragment: checksum u32, length u16 little-endian, kind u8 */
#define LEVELDB_LOG_START  12    /* sequence u64, count u32, both little-endian: of a batch */
enum leveldb_log_kind { LEVELDB_LOG_FULL = 1, LEVELDB_LOG_FIRST, LEVELDB_LOG_MIDDLE, LEVELDB_LOG_LAST };

struct leveldb_log {
    int fd;        /* borrowed */
    uint64_t size; /* bytes of the file that are looked at */
    uint64_t at;   /* all records before this offset were whole */
    bool verify;   /* compare checksums, too */
    uint8_t block[LEVELDB_LOG_BLOCK];
    uint64_t block_at; /* the offset of what is in block; its size: */
    size_t block_n;
};

/* The beginning of a record: of a batch that is LevelDB's number of its first operation, and how many it
 * has. */
struct leveldb_log_record {
    uint8_t start[LEVELDB_LOG_START];
    size_t start_n; /* less if the record is shorter */
};

#define LEVELDB_LOG_NAME_MAX 32
/* The name of the log file of that number, in its database's directory. */
void leveldb_log_name(uint64_t number, char ret_name[LEVELDB_LOG_NAME_MAX]);

/* From offset `at`, where a record begins. */
void leveldb_log_init(struct leveldb_log *log, int fd, uint64_t at, uint64_t size, bool verify);

/* The next record. Errors: NOTFOUND (no other whole one follows); IO. */
int leveldb_log_next(struct leveldb_log *log, struct leveldb_log_record *ret_record);

/* Operations of a database are numbered from 1 on without gaps. False: the record is no batch. */
bool leveldb_log_batch(const struct leveldb_log_record *record, uint64_t *ret_sequence, uint32_t *ret_count);

/* CRC-32C, as LevelDB has it, without its mask. */
uint32_t leveldb_log_crc(const uint8_t *data, size_t n);

#endif
