/* Serializes an image, or the tree of one tag, in the formats in which a voter also sends them directly. */
#include "volume/replication/bundle.h"

#include "replica/purge.h"
#include "replica/release.h"

#include <assert.h>
#include <string.h>

static int describe_tree(const struct gossip_replication *replication, const struct replica_volume *volume,
                         struct bundle *bundle)
{
    const struct bundle_subject *subject = &bundle->subject;
    if (!replica_tag_name_is_valid((struct replica_path){subject->tag, strlen(subject->tag)}))
        return REPLICA_E_NOTFOUND;
    const struct replica_tag_path path = replica_tag_pointer_path(subject->tag);
    const struct replica_target_name name = {.path = replica_tag_path_of(&path)};
    struct replica_version pointer = {0};
    struct replica_release release = {.tree = subject->tree};
    uint64_t seq = 0;
    memcpy(release.tag, subject->tag, sizeof release.tag);
    int rv = replica_slice_describe(volume, subject->tag, &bundle->give.snapshot);
    bundle->give.snapshot.tree = subject->tree; /* The tag may have moved since. */
    if (bundle_is_patch(subject))               /* It is worth more than slices at any size. */
        return rv != 0 ? rv : replica_patch_check(volume, &bundle->give.snapshot, &subject->base);
    if (rv == 0)
        rv = replica_release_find_place(volume, &release, false, &(size_t){0}, &seq);
    if (rv == 0)
        rv = replica_map_get(replica_volume_map(volume), &name, seq, &pointer);
    if (rv == 0 && !bundle_is_worthwhile(replication, replica_tag_pointer_totals(&pointer.entry).files))
        rv = REPLICA_E_REFUSED;
    replica_version_close(&pointer);
    return rv;
}

int bundle_parts_begin(const struct gossip_replication *replication, const struct replica_volume *volume,
                       struct bundle *bundle)
{
    if (bundle->subject.kind == BUNDLE_LEAN_IMAGE)
        replica_image_give_lean_description(volume, &bundle->manifest.image);
    else
        replica_image_give_description(volume, &bundle->manifest.image);
    bundle->manifest.purges_n = replica_purge_state(volume)->records_n;
    bundle->manifest.purges_digest = replica_purge_state(volume)->digest;
    return bundle->subject.kind == BUNDLE_TREE ? describe_tree(replication, volume, bundle) : 0;
}

static int give_image_part(const struct replica_volume *volume, struct bundle *bundle,
                           struct replica_buffer *part, size_t *reads)
{
    const struct replica_image *image = &bundle->manifest.image;
    struct replica_buffer *position = &bundle->give.position;
    const int rv = (image->is_lean ? replica_image_give_lean_part : replica_image_give_part)(
        volume, image->apply_seq, position->data, position->size, part, reads);
    uint8_t next[REPLICA_IMAGE_POSITION_MAX];
    if (rv != 0)
        return rv;

    assert(position->size <= sizeof next);
    if (position->size > 0)
        memcpy(next, position->data, position->size);
    const size_t n = replica_image_give_advance(image, part, next, position->size);
    replica_buffer_clear(position);
    return replica_buffer_append(position, next, n);
}

static int give_tree_part(const struct replica_volume *volume, struct bundle *bundle,
                          struct replica_buffer *part, size_t *reads)
{
    struct replica_buffer *position = &bundle->give.position, records = {0};
    const bool is_patch = bundle_is_patch(&bundle->subject);
    struct replica_slice slice = {.from = {1, {is_patch ? REPLICA_SLICE_NAMES : REPLICA_SLICE_COUNTS}}};
    if (position->size > 0) {
        slice.from.size = position->size;
        memcpy(slice.from.bytes, position->data, position->size);
    }
    slice.to = slice.from;
    const int rv = is_patch ? replica_patch_give(&bundle->patch, volume, &bundle->give.snapshot,
                                                 &bundle->subject.base, &slice.to, part, reads)
                            : replica_slice_give(volume, &bundle->give.snapshot, REPLICA_SLICE_SIZE_MAX,
                                                 &slice, &records, reads);
    if (rv == 0 && !is_patch)
        REPLICA_ENCODE(part, replica_slice_code, &slice);
    replica_buffer_close(&records);
    replica_buffer_clear(position);
    return rv != 0 || slice.to.bytes[0] > REPLICA_SLICE_NAMES
               ? rv
               : replica_buffer_append(position, slice.to.bytes, slice.to.size);
}

int bundle_parts_give(const struct replica_volume *volume, struct bundle *bundle, struct replica_buffer *part,
                      size_t *reads)
{
    if (!replica_image_give_is_possible(volume, bundle->manifest.image.apply_seq,
                                        bundle->manifest.image.floor))
        return REPLICA_E_EXPIRED;
    const int rv =
        (bundle->subject.kind == BUNDLE_TREE ? give_tree_part : give_image_part)(volume, bundle, part, reads);
    return part->failed ? REPLICA_E_NOMEM : rv;
}
