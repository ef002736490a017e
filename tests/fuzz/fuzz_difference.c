/* The input is used as a difference, as its decompressed changes, and as edits of a base that have to survive a round trip. */
#include "data/difference/difference.h"

#include <assert.h>

#define SIZE 4099

static uint8_t files[2][SIZE]; /* the content and its base */
static size_t read_bytes;

static int read_file(void *context, const struct replica_content_id *id, uint64_t offset, void *data,
                     size_t n)
{
    (void)context;
    assert(offset + n <= id->length);
    if (id->length > SIZE)
        return REPLICA_E_ABSENT;
    memcpy(data, files[id->root[0] % 2] + offset, n);
    read_bytes += n;
    return 0;
}

static const struct replica_difference_chunk CHUNK = {.content.length = SIZE, .read = read_file};

/* Few mutations survive zstd, so the streams are also given directly. */
static void apply_changes(struct replica_difference_coder *coder, const uint8_t *data, size_t n)
{
    const size_t gaps_n = n == 0 ? 0 : n * data[0] / 256;
    memcpy(coder->streams[DIFFERENCE_GAPS], data, coder->streams_n[DIFFERENCE_GAPS] = gaps_n);
    memcpy(coder->streams[DIFFERENCE_VALUES], data + gaps_n,
           coder->streams_n[DIFFERENCE_VALUES] = n - gaps_n);
    memset(coder->predicted + SIZE, 0, SIZE);
    (void)difference_changes_apply(coder, SIZE);
    assert(replica_is_zero(coder->predicted + SIZE + 1, SIZE - 1));
}

static void round_trip(struct replica_difference_coder *coder, const uint8_t *data, size_t n)
{
    const struct replica_bases bases = {
        .n = 1, .matched = n % 2, .ids = {{.root = {1}, .length = SIZE - n % 1000}}};
    struct replica_difference_match match = {0};
    const uint8_t *encoded, *rebuilt;
    memcpy(files[0], files[1], SIZE);
    for (size_t i = 0; i + 3 <= n; i += 3) {
        const size_t at = (size_t)(data[i] << 8 | data[i + 1]) % SIZE,
                     shift = replica_min(data[i + 2], SIZE - at);
        if (data[i] >= 240)
            memmove(files[0] + at + shift, files[0] + at, SIZE - at - shift);
        files[0][at] = data[i + 2];
    }
    if (replica_difference_encode(coder, &CHUNK, &bases, &match, &encoded, &n) != 0)
        return;
    assert(replica_difference_decode(coder, &CHUNK, encoded, n, &rebuilt) == 0);
    assert(memcmp(rebuilt, files[0], SIZE) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct replica_difference_coder *coder;
    const uint8_t *rebuilt;
    for (size_t i = 0; coder == NULL && i < SIZE; i++)
        files[1][i] = (uint8_t)(i * i * 2654435761u >> 24);
    if (n > REPLICA_CHUNK_SIZE || (coder == NULL && replica_difference_coder_new(&coder) != 0))
        return 0;
    read_bytes = 0;
    (void)replica_difference_decode(coder, &CHUNK, data, n, &rebuilt);
    assert(read_bytes <= SIZE);
    apply_changes(coder, data, n);
    round_trip(coder, data, n);
    return 0;
}
