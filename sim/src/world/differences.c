#include "world/differences.h"

#include "replica/contents_origin.h"
#include "replica/contents_reader.h"
#include "replica/difference.h"
#include "replica/merkle.h"
#include "replica/origin.h"

#include <stdlib.h>

static int read_stored(void *contents, const struct replica_content_id *id, uint64_t offset, void *data,
                       size_t n)
{
    struct replica_contents_reader *reader = NULL;
    int rv = replica_contents_reader_open(contents, id, &reader);
    if (rv == 0)
        rv = replica_contents_reader_read(reader, data, n, offset, &n);
    replica_contents_reader_close(&reader);
    return rv;
}

static struct replica_difference_coder *new_coder(void)
{
    struct replica_difference_coder *coder;
    if (replica_difference_coder_new(&coder) != 0)
        abort();
    return coder;
}

void differences_encode(struct node *node, const struct gossip_upload *upload, struct replica_piece piece,
                        struct replica_buffer *bytes)
{
    const struct replica_difference_chunk chunk = {upload->content, piece.index, read_stored,
                                                   node->disk.contents, NULL};
    struct replica_difference_coder *coder = upload->bases.n == 0 ? NULL : new_coder();
    struct replica_difference_match match = {0};
    const uint8_t *encoded;
    if (coder != NULL &&
        replica_difference_encode(coder, &chunk, &upload->bases, &match, &encoded, &bytes->size) == 0)
        memcpy(bytes->data, encoded, bytes->size);
    replica_difference_coder_destroy(&coder);
}

void differences_write(struct node *node, const struct event *event, struct gossip_peer_event *step)
{
    const struct replica_difference_chunk chunk = {event->content, event->piece.index, read_stored,
                                                   node->disk.contents, NULL};
    struct replica_difference_coder *coder;
    struct replica_bases bases;
    bool is_permitted = true;
    const uint8_t *rebuilt;
    step->bytes = event->size;
    if (replica_contents_origin_is(&event->content)) {
        step->code = gossip_permits_supply(&node->permits, step->message.from, &event->content, event->piece)
                         ? replica_contents_origin_write(node->disk.contents, &event->content, chunk.index,
                                                         event->bytes, event->size)
                         : REPLICA_E_DENIED;
        return;
    }
    if (!replica_difference_is_short(&event->content, event->piece, event->size) ||
        replica_difference_bases(event->bytes, event->size, &bases) != 0) {
        step->code = replica_contents_write(node->disk.contents, &event->content, event->piece, event->bytes,
                                            event->size);
        return;
    }
    step->bytes = replica_merkle_chunk_size(event->content.length, chunk.index);
    step->saved_bytes = step->bytes - event->size;
    step->code = REPLICA_E_STALE;
    coder = new_coder();
    for (size_t i = 0; i < bases.n; i++)
        is_permitted &= gossip_permits_allow(&node->permits, &step->source, &event->content, &bases.ids[i]);
    if (is_permitted && replica_difference_decode(coder, &chunk, event->bytes, event->size, &rebuilt) == 0)
        step->code =
            replica_contents_write(node->disk.contents, &event->content, event->piece, rebuilt, step->bytes);
    if (step->code == REPLICA_E_MISMATCH)
        step->code = REPLICA_E_STALE;
    replica_difference_coder_destroy(&coder);
}
