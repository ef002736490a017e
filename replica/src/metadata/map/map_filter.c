/* All bits of a target lie in one word, so that adding it costs one cache miss. */
#include "metadata/map/map_filter.h"

#include "replica/error.h"

#include <stdlib.h>

/* These two give about 0.5 % false positives. */
#define TARGETS_PER_WORD 4
#define BITS_PER_TARGET  5
#define WORDS_MAX        ((size_t)8 << 20) /* 64 MiB */

struct map_filter {
    size_t words_n;
    uint64_t words[];
};

int map_filter_new(uint64_t targets_n, struct map_filter **ret_filter)
{
    const uint64_t wanted = targets_n / TARGETS_PER_WORD + 1;
    const size_t words_n = wanted < WORDS_MAX ? (size_t)wanted : WORDS_MAX;
    struct map_filter *filter = calloc(1, sizeof *filter + words_n * sizeof *filter->words);
    if (filter == NULL)
        return REPLICA_E_NOMEM;
    filter->words_n = words_n;
    *ret_filter = filter;
    return 0;
}

void map_filter_destroy(struct map_filter **filter)
{
    free(*filter);
    *filter = NULL;
}

/* Multiplicative hashing, a word at a time. A deliberate collision costs only a lookup. */
static uint64_t hash_target_bytes(const void *bytes, size_t n)
{
    const uint64_t golden_ratio = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t hash = n;
    for (size_t at = 0; at < n; at += sizeof hash) {
        uint64_t word = 0;
        memcpy(&word, (const uint8_t *)bytes + at, n - at < sizeof word ? n - at : sizeof word);
        hash = (hash ^ word) * golden_ratio;
        hash ^= hash >> 32;
    }
    hash *= golden_ratio;
    return hash ^ (hash >> 32);
}

bool map_filter_add(struct map_filter *filter, const struct replica_target_name *name)
{
    uint64_t hash = name->target == REPLICA_TARGET_OBJECT
                        ? hash_target_bytes(name->object.bytes, sizeof name->object.bytes)
                        : hash_target_bytes(name->path.text, name->path.size);
    uint64_t *word = &filter->words[(hash >> 32) % filter->words_n];
    const uint64_t before = *word;
    for (int i = 0; i < BITS_PER_TARGET; i++, hash /= 64)
        *word |= (uint64_t)1 << (hash % 64);
    return *word != before;
}
