#include "volume/replication/replication_wire.h"

void replication_wire_pull(struct replica_codec *c, struct pull *pull)
{
    replica_codec_vector(c, &pull->have);
    replica_codec_bool(c, &pull->uncommitted);
    if (replica_codec_has_more(c, true))
        replica_codec_bool(c, &pull->lost);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, pull->is_lean || pull->takes_bundle)) {
        replica_codec_bool(c, &pull->is_lean);
        replica_codec_bool(c, &pull->takes_bundle);
    }
}

void replication_wire_deltas(struct replica_codec *c, struct deltas *deltas)
{
    replica_codec_vector(c, &deltas->committed);
    replica_codec_bool(c, &deltas->more);
    record_code_items(c, &deltas->records, DELTAS_MAX);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, deltas->is_stripped))
        replica_codec_bool(c, &deltas->is_stripped);
}

void replication_wire_image_offer(struct replica_codec *c, struct image_offer *offer)
{
    replica_image_code(c, &offer->image);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, offer->is_bundled))
        replica_codec_bool(c, &offer->is_bundled);
}

void replication_wire_image_part(struct replica_codec *c, struct image_place *part)
{
    replica_codec_uint(c, &part->apply_seq, UINT64_MAX);
    replica_codec_bin(c, &part->position, &part->position_n, REPLICA_IMAGE_POSITION_MAX);
}

void replication_wire_image_pull(struct replica_codec *c, struct image_place *pull)
{
    replication_wire_image_part(c, pull);
    replica_codec_uint(c, &pull->floor, UINT64_MAX);
    replica_codec_require(c, pull->apply_seq != 0);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, pull->is_lean))
        replica_codec_bool(c, &pull->is_lean);
}

void replication_wire_subscribe(struct replica_codec *c, const void *nothing)
{
    (void)c;
    (void)nothing;
}

void replication_wire_digest(struct replica_codec *c, struct digest *digest)
{
    replica_codec_begin_up_to(c, VOLUME_MESSAGE_FIELDS_MAX);
    replica_codec_bool(c, &digest->is_answer);
    record_code_items(c, &digest->volumes, DIGEST_VOLUMES_MAX * DIGEST_VOLUME_ITEMS);
    replica_codec_require(c, digest->volumes.n % DIGEST_VOLUME_ITEMS == 0);
    if (replica_codec_has_more(c, true))
        record_code_items(c, &digest->promise, VOLUME_MESSAGE_FIELDS_MAX);
    if (record_has_field_of(c, REPLICA_PACK_ARRAY, true))
        record_code_items(c, &digest->fingerprints, GOSSIP_MESSAGE_SIZE_MAX);
    if (record_has_field_of(c, REPLICA_PACK_ARRAY, digest->trees.n > 0))
        record_code_items(c, &digest->trees, GOSSIP_MESSAGE_SIZE_MAX);
    replica_codec_end(c);
}

void replication_wire_digest_volume(struct replica_codec *c, struct digest_volume *volume)
{
    replica_codec_id(c, &volume->volume);
    replica_codec_vector(c, &volume->committed);
    replica_codec_vector(c, &volume->stored);
}

void replication_wire_promise(struct replica_codec *c, struct digest_promise *promise)
{
    replica_codec_id(c, &promise->volume);
    replica_codec_uint(c, &promise->promise.minting, UINT64_MAX);
    replica_codec_uint(c, &promise->promise.hlc, UINT64_MAX - 1); /* the most would be no floor */
    replica_codec_uint(c, &promise->promise.seq, UINT64_MAX);
}

void replication_wire_fingerprint(struct replica_codec *c, struct audit_fingerprint *fingerprint)
{
    replica_codec_uint(c, &fingerprint->vector, UINT64_MAX);
    replica_codec_uint(c, &fingerprint->state, UINT64_MAX);
}
