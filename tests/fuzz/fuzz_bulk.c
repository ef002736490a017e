/* What comes over a bulk connection: a plain one may bring anything, and never more than a chunk is made of it; of a
 * sealed one nothing comes out that was not put in, wherever it was changed or cut. */
#include "backends/transport/bulk_record.h"

#include "gossip/step.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

struct stream {
    uint8_t *bytes;
    size_t n, at;
};

static int read_stream(void *context, void *bytes, size_t n)
{
    struct stream *stream = context;
    if (n > stream->n - stream->at)
        return REPLICA_E_UNAVAILABLE;
    memcpy(bytes, stream->bytes + stream->at, n);
    stream->at += n;
    return 0;
}

static int write_stream(void *context, const void *bytes, size_t n, bool more)
{
    struct stream *stream = context;
    (void)more;
    stream->bytes = realloc(stream->bytes, stream->n + n);
    assert(stream->bytes != NULL);
    memcpy(stream->bytes + stream->n, bytes, n);
    stream->n += n;
    return 0;
}

/* A run stays within its limit, and always ends with the latest piece. */
static void add_to_run(struct node_run *run, const uint8_t head[NODE_PIECE_HEAD_SIZE])
{
    struct node_run last;
    if (!node_run_extend(run, head)) {
        run->following = 0;
        memcpy(run->head, head, sizeof run->head);
    }
    assert(run->following < GOSSIP_RUN_MAX);
    for (last = *run; node_run_advance(&last);)
        ;
    assert(memcmp(last.head, head, sizeof last.head) == 0);
}

static void read_plain(const uint8_t *data, size_t n, uint8_t *bytes)
{
    struct stream stream = {.bytes = (uint8_t *)data, .n = n};
    const struct node_bulk_wire wire = {.context = &stream, .read = read_stream};
    struct node_bulk_head head;
    struct node_run run = {.following = 0};
    size_t before = 0;
    while (node_bulk_record_read_piece(&wire, NULL, &head, bytes) == 0) {
        uint8_t packed[NODE_BULK_HEAD_SIZE];
        assert(head.size > 0 && head.size <= NODE_PIECE_SIZE_MAX);
        assert(stream.at == before + NODE_BULK_HEAD_SIZE + head.size);
        node_bulk_record_pack_head(&head, packed);
        assert(memcmp(packed, data + before, sizeof packed) == 0);
        add_to_run(&run, head.piece);
        before = stream.at;
    }
}

/* data: where the stream is cut (2), then places (2) and what is turned over there (1). */
static void read_sealed(const uint8_t *data, size_t n, uint8_t *bytes, uint8_t *scratch)
{
    static const uint8_t KEY[NODE_BULK_KEY_SIZE] = {1}, TEXT[300] = {3};
    const struct node_bulk_head sent = {.piece = {2}, .size = sizeof TEXT, .continues = n % 2 == 0};
    struct node_bulk_cipher *out = NULL, *in = NULL;
    struct stream stream = {0};
    const struct node_bulk_wire wire = {&stream, read_stream, write_stream};
    struct node_bulk_head head;
    uint8_t *before;
    size_t whole;
    bool same;
    assert(node_bulk_record_cipher_new(KEY, true, &out) == 0 &&
           node_bulk_record_cipher_new(KEY, false, &in) == 0);
    assert(node_bulk_record_write_piece(&wire, out, &sent, TEXT, scratch) == 0);
    whole = stream.n;
    before = malloc(whole);
    assert(before != NULL);
    memcpy(before, stream.bytes, whole);
    if (n >= 2)
        stream.n = ((size_t)data[0] << 8 | data[1]) % (whole + 1);
    for (size_t i = 2; i + 3 <= n; i += 3)
        stream.bytes[((size_t)data[i] << 8 | data[i + 1]) % whole] ^= data[i + 2];
    same = stream.n == whole && memcmp(before, stream.bytes, whole) == 0;
    assert((node_bulk_record_read_piece(&wire, in, &head, bytes) == 0) == same);
    assert(!same || (head.size == sizeof TEXT && head.continues == sent.continues &&
                     memcmp(bytes, TEXT, sizeof TEXT) == 0));
    free(before);
    free(stream.bytes);
    node_bulk_record_cipher_destroy(&out);
    node_bulk_record_cipher_destroy(&in);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static uint8_t bytes[NODE_BULK_PIECE_SPACE], scratch[NODE_BULK_SCRATCH_SIZE];
    if (n > 0 && data[0] % 2 == 0)
        read_plain(data + 1, n - 1, bytes);
    else if (n > 0)
        read_sealed(data + 1, n - 1, bytes, scratch);
    return 0;
}
