/* A scan visits the records under one prefix of a kv, in the order of their keys:
 *
 *     struct replica_scan scan = REPLICA_SCAN(kv, "K", 1, .rest_min = REPLICA_ID_SIZE);
 *     while (replica_scan_next(&scan))
 *         scan.rv = load_pin(scan.rest, scan.value, scan.value_n);
 *     return replica_scan_end(&scan);
 *
 * With `left` and `position`, the same loop does a bounded amount of work, returns AGAIN, and resumes in a
 * later step. Scans of ascending prefixes can share both. A scan sees the kv as it was at the first call of
 * `next`. It borrows all its pointers. */
#ifndef REPLICA_SCAN_H
#define REPLICA_SCAN_H

#include "replica/error.h"
#include "replica/kv.h"

struct replica_scan {
    struct replica_kv *kv;
    const void *prefix;
    size_t prefix_n;

    /* Options. The scan starts at the greatest of prefix, from and position. */
    size_t rest_min; /* A key with fewer bytes after the prefix ends the scan. */
    const void *from;
    size_t from_n;
    struct replica_buffer *position; /* Receives the key at which a non-zero rv stopped the scan. */
    size_t *left;  /* Each record takes 1. A record that finds 0 stops the scan with AGAIN. */
    size_t *reads; /* Each visited record adds 1. */

    /* The current record, or the one that stopped the scan. It is valid until the scan moves or ends. */
    const uint8_t *key, *rest, *value; /* rest: the key without the prefix */
    size_t key_n, rest_n, value_n;

    int rv; /* The caller sets a non-zero result to stop the scan. */

    struct replica_kv_cursor *cursor; /* private */
};

/* An initializer: the kv, the prefix, its size, and any options by name. */
#define REPLICA_SCAN(in, bytes, ...)                                                                         \
    {                                                                                                        \
        .kv = (in), .prefix = (bytes), .prefix_n = __VA_ARGS__                                               \
    }

/* Moves to the next record. Returns false after the last one, or if rv is not zero. */
bool replica_scan_next(struct replica_scan *scan);

/* Makes `next` continue at the first key at or after this one, which must not point into the current record.
 * It does nothing if rv is not zero. */
void replica_scan_seek(struct replica_scan *scan, const void *key, size_t n);

/* Every scan must be ended, also after a `break`. Returns rv, unless the kv has failed, in which case records
 * may have been skipped. Errors: AGAIN (no budget is left); CORRUPT, IO, NOMEM. */
int replica_scan_end(struct replica_scan *scan);

/* Adds the deletion of each record to the batch, and ends the scan. Errors: as replica_scan_end. */
int replica_scan_delete(struct replica_scan *scan, struct replica_kv_batch *batch);

/* Copies the rest_min bytes that follow the prefix in the first key, and ends the scan. Errors: NOTFOUND;
 * as replica_scan_end. */
int replica_scan_first(struct replica_scan *scan, void *ret_rest);

#endif
