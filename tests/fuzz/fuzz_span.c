/* Offers of spans, one after the other, for a voter's copy of one stream. Whatever they say, no span counts as stored, and all space
 * returns. */
#include "replica/contents_files.h"
#include "replica/disk_memory.h"
#include "replica/kv_memory.h"
#include "volume/quorum/quorum_wire.h"

#include <assert.h>
#include <stdlib.h>

static bool take_offer(struct replica_contents *contents, struct replica_pack_reader *reader,
                       uint64_t *stream)
{
    static const struct replica_hash IDS[REPLICA_SPAN_CHUNKS_MAX];
    struct replica_content_id lists[OFFER_CONTENTS_MAX];
    struct quorum_offer offer = {.offered = lists, .back = lists};
    const struct replica_stream_ops *ops = contents->ops->streams;
    const struct replica_content_id *id = &offer.stream.span.id;
    uint64_t lacking;
    if (REPLICA_READ(reader, quorum_wire_offer, &offer) != 0 ||
        (*stream == 0 && ops->open(contents, &offer.stream.salt, stream) != 0))
        return false;
    if (offer.stream.content.length > 0)
        ops->bind(contents, *stream, &offer.stream.content);
    if (id->length > 0 && ops->expect(contents, *stream, &offer.stream.span, &lacking) == 0) {
        const struct replica_piece page = {REPLICA_PIECE_PAGE, 0};
        const int rv =
            replica_contents_write(contents, id, page, IDS, replica_merkle_chunks(id->length) * sizeof *IDS);
        assert(replica_contents_has(contents, id, page) == (rv == 0));
        assert(replica_contents_state(contents, id) == REPLICA_CONTENTS_ABSENT);
    }
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct replica_pack_reader reader = {.data = data, .size = size};
    struct replica_contents_options options = {.capacity = 256 * REPLICA_CHUNK_SIZE};
    struct replica_contents_totals totals;
    struct replica_contents *contents;
    struct replica_disk *disk;
    uint64_t stream = 0;
    if (replica_disk_memory_new(&disk) != 0 || replica_kv_memory_new(&options.log) != 0 ||
        replica_draft_store_open(disk, &options, &contents) != 0)
        abort();
    while (take_offer(contents, &reader, &stream))
        ;
    contents->ops->streams->close(contents, stream);
    replica_contents_check_invariants(contents);
    replica_contents_totals(contents, &totals);
    assert(totals.bytes == 0);
    replica_contents_destroy(&contents);
    disk->ops->destroy(disk);
    replica_kv_destroy(&options.log);
    return 0;
}
