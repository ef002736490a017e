/* The kernels hash the whole blocks that all messages have. libcrypto hashes the rest, and pads the messages. */

#define OPENSSL_API_COMPAT 10101 /* The EVP interface hides the state. */

#include "replica/lanes.h"

#include "base/cpu.h"
#include "data/merkle/lanes_kernel.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

struct kernel {
    lanes_kernel_fn *run; /* NULL: libcrypto is faster. */
    size_t width;
};

#ifdef __x86_64__
/* The number of messages from which AVX-512 is faster than the alternative. */
static size_t count_for_avx512(bool has_sha)
{
    if (!has_sha)
        return 3;

    /* Only AMD's CPUs have SSE4a, and their SHA extensions are faster than Intel's. */
    if (!cpu_has(CPU_SSE4A))
        return 8;

    /* Zen 5 added VP2INTERSECT, and executes 512 bits at once. Zen 4 takes two steps, and never gains. */
    return cpu_has(CPU_VP2INTERSECT) ? 12 : SIZE_MAX;
}
#endif

/* A kernel takes the same time however many of its lanes are used, so it pays off only from some number of messages on. */
static struct kernel choose_kernel(enum replica_lanes_algorithm algorithm, size_t n)
{
#ifdef __x86_64__
    const bool is_md5 = algorithm == REPLICA_LANES_MD5, has_sha = !is_md5 && cpu_has(CPU_SHA);
    if (cpu_has(CPU_AVX512) && n >= count_for_avx512(has_sha))
        return (struct kernel){is_md5 ? lanes_avx512_md5 : lanes_avx512_sha256, 16};
    if (has_sha && n >= 2)
        return (struct kernel){lanes_pair_sha256, 2};
    if (cpu_has(CPU_AVX2) && n >= (is_md5 ? 2 : 3))
        return (struct kernel){is_md5 ? lanes_avx2_md5 : lanes_avx2_sha256, 8};
#else
    (void)algorithm, (void)n;
#endif
    return (struct kernel){NULL, 1};
}

static void add_alone(struct replica_lane *lane, const uint8_t *data, size_t size)
{
    if (lane->algorithm == REPLICA_LANES_MD5)
        (void)MD5_Update(&lane->md5, data, size);
    else
        (void)SHA256_Update(&lane->sha256, data, size);
}

/* Returns how many bytes it took to fill the lane's incomplete block. */
static size_t complete_block(struct replica_lane *lane, const uint8_t *data)
{
    const size_t buffered = lane->algorithm == REPLICA_LANES_MD5 ? lane->md5.num : lane->sha256.num;
    const size_t size = (LANES_BLOCK_SIZE - buffered) % LANES_BLOCK_SIZE;
    add_alone(lane, data, size);
    return size;
}

/* Both contexts start with their state, and have the message's length in bits in two words. */
static void store_state(struct replica_lane *lane, const struct lanes_state *state, size_t added)
{
    const bool is_md5 = lane->algorithm == REPLICA_LANES_MD5;
    unsigned *low = is_md5 ? &lane->md5.Nl : &lane->sha256.Nl,
             *high = is_md5 ? &lane->md5.Nh : &lane->sha256.Nh;
    const uint64_t bits = ((uint64_t)*high << 32 | *low) + 8 * (uint64_t)added;
    memcpy(&lane->sha256, state, is_md5 ? MD5_DIGEST_LENGTH : SHA256_DIGEST_LENGTH);
    *low = (uint32_t)bits;
    *high = (uint32_t)(bits >> 32);
}

static void add_together(struct kernel kernel, struct replica_lane *const *lanes, const uint8_t *const *data,
                         size_t n, size_t size)
{
    struct lanes_state states[REPLICA_LANES_MAX] = {0};
    const uint8_t *blocks[REPLICA_LANES_MAX] = {0};
    size_t common = size;
    for (size_t i = 0; i < n; i++) {
        const size_t taken = complete_block(lanes[i], data[i]);
        blocks[i] = data[i] + taken;
        common = replica_min(common, (size - taken) / LANES_BLOCK_SIZE * LANES_BLOCK_SIZE);
        memcpy(&states[i], &lanes[i]->sha256, sizeof states[i]);
    }
    for (size_t unused = n; unused < kernel.width; unused++)
        blocks[unused] = blocks[0];
    kernel.run(states, blocks, common);
    for (size_t i = 0; i < n; i++) {
        store_state(lanes[i], &states[i], common);
        add_alone(lanes[i], blocks[i] + common, size - common - (size_t)(blocks[i] - data[i]));
    }
}

void replica_lanes_add(struct replica_lane *const *lanes, const uint8_t *const *data, size_t n, size_t size)
{
    assert(n <= REPLICA_LANES_MAX);
    for (size_t i = 0; i < n;) {
        const struct kernel kernel = choose_kernel(lanes[i]->algorithm, size < LANES_BLOCK_SIZE ? 1 : n - i);
        if (kernel.run != NULL)
            add_together(kernel, lanes + i, data + i, replica_min(n - i, kernel.width), size);
        else
            add_alone(lanes[i], data[i], size);
        i += kernel.width;
    }
}

void replica_lanes_init(struct replica_lane *lane, enum replica_lanes_algorithm algorithm)
{
    lane->algorithm = algorithm;
    (void)(algorithm == REPLICA_LANES_MD5 ? MD5_Init(&lane->md5) : SHA256_Init(&lane->sha256));
}

void replica_lanes_finish(struct replica_lane *lane, uint8_t *ret_digest)
{
    if (lane->algorithm == REPLICA_LANES_MD5)
        (void)MD5_Final(ret_digest, &lane->md5);
    else
        (void)SHA256_Final(ret_digest, &lane->sha256);
}

size_t replica_lanes_width(enum replica_lanes_algorithm algorithm)
{
    return choose_kernel(algorithm, REPLICA_LANES_MAX).width;
}

void replica_lanes_hide(const char *names)
{
    cpu_hide((strstr(names, "sha") != NULL ? CPU_SHA : 0u) | (strstr(names, "avx2") != NULL ? CPU_AVX2 : 0u) |
             (strstr(names, "avx512") != NULL ? CPU_AVX512 : 0u));
}
