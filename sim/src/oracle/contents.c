/* What a node says that it has of a content, it has verified. */
#include "oracle/promises.h"

#include "replica/catalog.h"
#include "replica/origin.h"
#include "replica/span.h"
#include "transfer/swarm_wire.h"

static bool has_chunk(struct replica_contents *contents, const struct replica_content_id *content,
                      uint64_t index)
{
    return replica_contents_has(contents, content,
                                (struct replica_piece){REPLICA_PIECE_CHUNK, (uint32_t)index});
}

/* MAP: content, holding, bits of its chunks … */
static bool has_mapped(struct replica_contents *contents, const struct replica_content_id *content,
                       struct replica_pack_reader *reader)
{
    uint64_t holding;
    const uint8_t *bits;
    size_t n;
    replica_pack_read_uint(reader, SWARM_BAD, &holding);
    replica_pack_read_bin(reader, GOSSIP_MESSAGE_SIZE_MAX, &bits, &n);
    if (holding == SWARM_WHOLE)
        return replica_contents_transfer_state(contents, content) >= REPLICA_CONTENTS_FILLED;
    for (size_t i = 0; i < 8 * n; i++)
        if ((bits[i / 8] >> i % 8 & 1) != 0 && !has_chunk(contents, content, i))
            return false;
    return true;
}

/* HAVE: content, flag: all of it, new chunks */
static bool has_news(struct replica_contents *contents, const struct replica_content_id *content,
                     struct replica_pack_reader *reader)
{
    bool whole, has = true;
    size_t n;
    replica_pack_read_bool(reader, &whole);
    replica_pack_read_array(reader, SWARM_HAVE_MAX, &n);
    for (size_t i = 0; i < n; i++) {
        uint64_t index;
        replica_pack_read_uint(reader, UINT32_MAX, &index);
        has = has && has_chunk(contents, content, index);
    }
    return has && (!whole || replica_contents_transfer_state(contents, content) >= REPLICA_CONTENTS_FILLED);
}

static int is_location(void *context, const struct replica_location *location)
{
    (void)context, (void)location;
    return 1;
}

/* A voter offers all of a content that it would read from the volume's bucket. */
static bool may_relay(const struct gossip_peer *peer, const struct replica_content_id *content,
                      struct replica_pack_reader reader)
{
    const struct gossip_control *control = gossip_peer_control(peer);
    uint64_t holding = 0;
    size_t reads = 0;
    replica_pack_read_uint(&reader, SWARM_BAD, &holding);
    for (size_t i = 0; holding == SWARM_WHOLE && i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *entry = gossip_control_volume_at(control, i);
        const struct replica_volume *volume = gossip_peer_volume(peer, &entry->id);
        struct replica_origin_object object;
        if (volume != NULL && replica_contents_origin_is(content) &&
            (gossip_swarm_is_fetching(gossip_peer_swarm(peer), content) ||
             replica_origin_find(replica_volume_map(volume), content, &object) == 0))
            return true;
        if (volume != NULL && entry->bucket.address[0] != '\0' &&
            replica_catalog_locations(replica_volume_map(volume), replica_volume_state(volume)->applied_seq,
                                      content, &reads, is_location, NULL) == 1)
            return true;
    }
    return false;
}

/* An heir discards the verified chunks of a span that it does not need. */
static bool is_inherited_span(struct replica_contents *contents, const struct replica_content_id *content)
{
    const struct replica_stream_ops *streams = contents->ops->streams;
    return streams != NULL && replica_span_is(content) &&
           streams->status(contents, streams->of_span(contents, content)).state == REPLICA_STREAM_INHERITED;
}

static void check_batch(struct world *world, size_t node, const uint8_t *bytes, size_t size)
{
    struct replica_pack_reader reader = {.data = bytes, .size = size};
    struct swarm_part part;
    while (REPLICA_READ(&reader, swarm_wire_part, &part) == 0)
        contents_announced(world, node, &(struct gossip_send){.type = (uint8_t)part.type, .size = part.size},
                           part.payload);
}

void contents_announced(struct world *world, size_t node, const struct gossip_send *send,
                        const uint8_t *bytes)
{
    const struct node *at = &world->nodes[node];
    struct replica_contents *contents = at->contents;
    struct replica_content_id content;
    struct replica_pack_reader reader;
    size_t fields;
    if (send->type == SWARM_BATCH)
        check_batch(world, node, bytes, send->size);
    if (send->type != SWARM_MAP && send->type != SWARM_HAVE)
        return;
    replica_pack_reader_init(&reader, bytes, send->size);
    replica_pack_read_array(&reader, SWARM_ITEMS_MAX, &fields);
    replica_pack_read_content_id(&reader, &content);
    if ((send->type == SWARM_MAP && may_relay(at->peer, &content, reader)) ||
        ((send->type == SWARM_MAP ? has_mapped : has_news)(contents, &content, &reader) && !reader.failed))
        return;
    /* Messages leave at the end of their step, which may have evicted a chunk, or found it damaged, after it was announced. */
    if (!oracle_excuse(world, WORLD_EXCUSE_ANNOUNCED_THEN_DROPPED,
                       at->has_step_found_damage || behind_lost_bytes(at) != at->evicted_before_step) &&
        !oracle_excuse(world, WORLD_EXCUSE_ANNOUNCED_SPAN, is_inherited_span(contents, &content)))
        world_fail(world, "node %zu says that it has what it has not verified", node);
}
