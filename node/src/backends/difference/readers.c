#include "backends/difference/readers.h"

#include "replica/contents_derived.h"
#include "replica/error.h"
#include "replica/merkle.h"

static bool reads(const struct replica_contents_reader *reader, const struct replica_content_id *id)
{
    return reader != NULL && replica_content_id_equal(replica_contents_reader_id(reader), id);
}

static int bring_to_front(struct difference_readers *readers, const struct replica_content_id *id)
{
    struct replica_contents_reader *other = readers->open[1];
    if (reads(readers->open[0], id))
        return 0;
    readers->open[1] = readers->open[0];
    readers->open[0] = other;
    if (reads(other, id))
        return 0;
    replica_contents_reader_close(&readers->open[0]);
    return replica_contents_reader_open(readers->contents, id, &readers->open[0]);
}

/* The previous version of a log stays derived for some seconds after its commit. */
static int read_derived_tail(struct difference_readers *readers, const struct replica_content_id *id,
                             uint64_t offset, void *data, size_t n)
{
    const struct replica_piece last = {REPLICA_PIECE_CHUNK, replica_merkle_chunks(id->length) - 1};
    struct replica_buffer *tail = &readers->tail;
    if (offset / REPLICA_CHUNK_SIZE != last.index || !replica_contents_is_derived(readers->contents, id))
        return REPLICA_E_ABSENT;
    if (!replica_content_id_equal(&readers->tail_of, id)) {
        readers->tail_of = *id;
        replica_buffer_clear(tail);
        if (replica_buffer_reserve(tail, REPLICA_CHUNK_SIZE) == NULL ||
            replica_derived_read(readers->contents, id, last, tail->data, &tail->size) != 0)
            tail->size = 0;
    }
    if (offset % REPLICA_CHUNK_SIZE + n > tail->size)
        return REPLICA_E_ABSENT;
    memcpy(data, tail->data + offset % REPLICA_CHUNK_SIZE, n);
    return 0;
}

int difference_readers_read(void *context, const struct replica_content_id *id, uint64_t offset, void *data,
                            size_t n)
{
    struct difference_readers *readers = context;
    size_t got = 0;
    int rv;
    if (readers->chunk != NULL && id == readers->chunk_of) {
        memcpy(data, readers->chunk + offset % REPLICA_CHUNK_SIZE, n);
        return 0;
    }
    rv = bring_to_front(readers, id);
    if (rv == 0)
        rv = replica_contents_reader_read(readers->open[0], data, n, offset, &got);
    if (rv == REPLICA_E_ABSENT)
        return read_derived_tail(readers, id, offset, data, n);
    return rv == 0 && got != n ? REPLICA_E_IO : rv;
}

void difference_readers_close(struct difference_readers *readers)
{
    replica_contents_reader_close(&readers->open[0]);
    replica_contents_reader_close(&readers->open[1]);
    replica_buffer_close(&readers->tail);
}
