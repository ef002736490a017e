/* lanes: hashes several messages at once. The rounds of SHA-256 and MD5 are sequential, so one message cannot keep a core
 * busy. Pure; any thread. */
#ifndef REPLICA_LANES_H
#define REPLICA_LANES_H

#include <openssl/md5.h>
#include <openssl/sha.h>
#include <stdint.h>

#define REPLICA_LANES_MAX 16

enum replica_lanes_algorithm { REPLICA_LANES_SHA256, REPLICA_LANES_MD5 };

/* One message's hash so far. It owns no memory. */
struct replica_lane {
    enum replica_lanes_algorithm algorithm;
    union {
        SHA256_CTX sha256;
        MD5_CTX md5;
    };
};

void replica_lanes_init(struct replica_lane *lane, enum replica_lanes_algorithm algorithm);
/* Appends `size` bytes at data[i] to lanes[i], for n ≤ REPLICA_LANES_MAX lanes of one algorithm. Their lengths may differ. */
void replica_lanes_add(struct replica_lane *const *lanes, const uint8_t *const *data, size_t n, size_t size);
/* ret_digest gets 32 or 16 bytes. */
void replica_lanes_finish(struct replica_lane *lane, uint8_t *ret_digest);

/* The number of lanes at which this CPU reaches its highest throughput. */
size_t replica_lanes_width(enum replica_lanes_algorithm algorithm);
/* For tests: this library ignores the instructions that the text names ("sha", "avx2", "avx512"), and uses all others.
 * That changes only its speed. */
void replica_lanes_hide(const char *names);

#endif
