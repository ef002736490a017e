#include "io/kv/leveldb_log.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CRC_MASK 0xa282ead8u

/* The polynomial's remainders, for four bits at a time. */
static const uint32_t CRC_OF_NIBBLE[16] = {
    0x00000000, 0x105ec76f, 0x20bd8ede, 0x30e349b1, 0x417b1dbc, 0x5125dad3, 0x61c69362, 0x7198540d,
    0x82f63b78, 0x92a8fc17, 0xa24bb5a6, 0xb21572c9, 0xc38d26c4, 0xd3d3e1ab, 0xe330a81a, 0xf36e6f75};

uint32_t leveldb_log_crc(const uint8_t *data, size_t n)
{
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < n; i++) {
        crc ^= data[i];
        crc = crc >> 4 ^ CRC_OF_NIBBLE[crc & 15];
        crc = crc >> 4 ^ CRC_OF_NIBBLE[crc & 15];
    }
    return ~crc;
}

static uint64_t little_endian(const uint8_t *bytes, size_t n)
{
    uint64_t value = 0;
    for (size_t i = n; i > 0; i--)
        value = value << 8 | bytes[i - 1];
    return value;
}

void leveldb_log_name(uint64_t number, char ret_name[LEVELDB_LOG_NAME_MAX])
{
    snprintf(ret_name, LEVELDB_LOG_NAME_MAX, "%06llu.log", (unsigned long long)number);
}

void leveldb_log_init(struct leveldb_log *log, int fd, uint64_t at, uint64_t size, bool verify)
{
    log->fd = fd;
    log->size = size;
    log->at = at;
    log->verify = verify;
    log->block_at = 0;
    log->block_n = 0;
}

/* What the file has of the block around `at`, from that offset on. */
static int load_block(struct leveldb_log *log, uint64_t at)
{
    const uint64_t end = at - at % LEVELDB_LOG_BLOCK + LEVELDB_LOG_BLOCK;
    const size_t wanted = (size_t)((end < log->size ? end : log->size) - at);
    size_t done = 0;
    assert(at < log->size);
    while (done < wanted) {
        ssize_t got = pread(log->fd, log->block + done, wanted - done, (off_t)(at + done));
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return replica_error_of_errno(errno);
        if (got == 0)
            break;
        done += (size_t)got;
    }
    log->block_at = at;
    log->block_n = done;
    return 0;
}

struct fragment {
    const uint8_t *data;
    size_t n;
    uint8_t kind;
};

static bool is_whole(const struct leveldb_log *log, const uint8_t *header, size_t n)
{
    uint32_t crc;
    if (!log->verify)
        return true;
    crc = leveldb_log_crc(header + 6, 1 + n); /* the kind counts, too */
    return little_endian(header, 4) == (uint32_t)((crc >> 15 | crc << 17) + CRC_MASK);
}

/* The fragment at *at, which moves behind it. Errors: as leveldb_log_next. */
static int next_fragment(struct leveldb_log *log, uint64_t *at, struct fragment *ret)
{
    const uint8_t *header;
    size_t left, n;
    if (LEVELDB_LOG_BLOCK - *at % LEVELDB_LOG_BLOCK < LEVELDB_LOG_HEADER) /* no header fits: filled up */
        *at += LEVELDB_LOG_BLOCK - *at % LEVELDB_LOG_BLOCK;
    if (*at >= log->size)
        return REPLICA_E_NOTFOUND;
    if (*at < log->block_at || *at >= log->block_at + log->block_n) {
        int rv = load_block(log, *at);
        if (rv != 0)
            return rv;
    }
    header = log->block + (*at - log->block_at);
    left = log->block_n - (size_t)(*at - log->block_at);
    if (left < LEVELDB_LOG_HEADER)
        return REPLICA_E_NOTFOUND;
    n = (size_t)little_endian(header + 4, 2);
    if (header[6] < LEVELDB_LOG_FULL || header[6] > LEVELDB_LOG_LAST || n > left - LEVELDB_LOG_HEADER ||
        !is_whole(log, header, n))
        return REPLICA_E_NOTFOUND;
    *ret = (struct fragment){.data = header + LEVELDB_LOG_HEADER, .n = n, .kind = header[6]};
    *at += LEVELDB_LOG_HEADER + n;
    return 0;
}

int leveldb_log_next(struct leveldb_log *log, struct leveldb_log_record *ret_record)
{
    struct leveldb_log_record record = {.start_n = 0};
    uint64_t at = log->at;
    struct fragment fragment;
    bool first = true;
    do {
        int rv = next_fragment(log, &at, &fragment);
        size_t more;
        if (rv != 0)
            return rv;
        if (first != (fragment.kind == LEVELDB_LOG_FULL || fragment.kind == LEVELDB_LOG_FIRST))
            return REPLICA_E_NOTFOUND;
        first = false;
        more = sizeof record.start - record.start_n;
        more = fragment.n < more ? fragment.n : more;
        memcpy(record.start + record.start_n, fragment.data, more);
        record.start_n += more;
    } while (fragment.kind != LEVELDB_LOG_FULL && fragment.kind != LEVELDB_LOG_LAST);
    log->at = at;
    *ret_record = record;
    return 0;
}

bool leveldb_log_batch(const struct leveldb_log_record *record, uint64_t *ret_sequence, uint32_t *ret_count)
{
    if (record->start_n < LEVELDB_LOG_START)
        return false;
    *ret_sequence = little_endian(record->start, 8);
    *ret_count = (uint32_t)little_endian(record->start + 8, 4);
    return true;
}
