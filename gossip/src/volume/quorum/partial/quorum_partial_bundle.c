/* A tag's layer is completed from a bundle if a voter gives one. There is one attempt at a patch for another layer of the tag,
 * and one at the whole tree. Slices from the voters fill what they leave. */
#include "volume/quorum/partial/quorum_partial.h"

#include "gossip/scope.h"
#include "volume/replication/bundle.h"
#include "volume/replication/lean.h"

/* Voters find the tree of a release by the tag that has named it. */
static const char *naming_tag(const struct replica_slice_snapshot *snapshot)
{
    return snapshot->is_release ? snapshot->release.tag : snapshot->tag;
}

/* A layer from before a purge may differ from its tree on the voter. */
static const struct partial_layer *find_base(const struct gossip_quorum *quorum,
                                             const struct replica_partial *wanted)
{
    REPLICA_LIST_EACH (const struct partial_layer, layer, &quorum->partials.layers, link)
        if (layer->is_complete && replica_id_equal(&layer->stored.volume, &wanted->volume) &&
            strcmp(layer->stored.snapshot.tag, naming_tag(&wanted->snapshot)) == 0 &&
            layer->stored.snapshot.purges_n == wanted->snapshot.purges_n)
            return layer;
    return NULL;
}

static void ask_for_bundle(struct gossip_quorum *quorum, struct partial_layer *layer)
{
    const struct replica_slice_snapshot *snapshot = &layer->stored.snapshot;
    struct bundle_subject subject = {.kind = BUNDLE_TREE, .tree = snapshot->tree};
    memcpy(subject.tag, naming_tag(snapshot), sizeof subject.tag);
    const struct partial_layer *base = layer->has_tried_patch ? NULL : find_base(quorum, &layer->stored);
    layer->has_tried_patch = true;
    layer->has_tried_bundle = base == NULL;
    if (base != NULL) {
        layer->base = base->stored.id;
        subject.base = base->stored.snapshot.tree;
    }
    const struct replica_id voter =
        bundle_fetch_choose_voter(quorum->replication, &layer->stored.volume, &layer->voter);
    if (gossip_member_is_alive(quorum->member, &voter) && !replica_id_equal(&voter, &quorum->table->self))
        layer->bundle = bundle_fetch(quorum->replication, &layer->stored.volume, &subject, &voter,
                                     base != NULL ? &snapshot->vector : &(struct replica_vector){.n = 0});
}

/* Only a purge changes a tree. */
static bool is_of_use(const struct gossip_quorum *quorum, const struct partial_layer *layer)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &layer->stored.volume);
    const struct bundle *bundle = layer->bundle;
    return !layer->is_complete && volume != NULL &&
           gossip_scope_may_store(quorum->member, &quorum->table->self, volume) &&
           bundle->phase != BUNDLE_DROPPED &&
           (bundle->phase == BUNDLE_ASKING || bundle->manifest.purges_n == layer->stored.snapshot.purges_n);
}

/* The slice borrows from `bytes`. Errors: AGAIN (a part of a patch was read), BUSY (the bundle is of no use), MALFORMED, and those of the store. */
static int read_next_slice(struct gossip_quorum *quorum, struct partial_layer *layer,
                           struct replica_buffer *bytes, size_t *reads, struct replica_slice *ret_slice)
{
    struct bundle *bundle = layer->bundle;
    const struct partial_layer *base = quorum_partial_find(quorum, &layer->base);
    if (!replica_patch_needs_part(&bundle->patch))
        return base == NULL ? REPLICA_E_BUSY
                            : replica_patch_rebuild(&bundle->patch, quorum->table->log, &base->stored,
                                                    &bundle->subject.tree, bytes, reads, ret_slice);
    if (bundle_fetch_read(quorum->replication, bundle, bytes) != 0)
        return REPLICA_E_BUSY;
    if (bundle_is_patch(&bundle->subject) &&
        replica_patch_take(&bundle->patch, &bundle->subject.base, bytes->data, bytes->size) == 0)
        return REPLICA_E_AGAIN;
    return REPLICA_DECODE(bytes->data, bytes->size, replica_slice_code, ret_slice);
}

static int take_next_slice(struct gossip_quorum *quorum, struct partial_layer *layer,
                           const struct attached_volume *attached, struct gossip_update *update)
{
    struct replica_buffer part = {0};
    struct replica_slice slice;
    int rv = read_next_slice(quorum, layer, &part, &update->reads, &slice);
    if (rv == 0)
        rv = quorum_partial_ask_take_slice(quorum, layer, attached, &slice, update);
    replica_buffer_close(&part);
    if (rv == 0 && slice.to.bytes[0] > REPLICA_SLICE_NAMES) { /* A patch leaves the counts to a slice. */
        layer->has_tried_bundle = true;
        bundle_release(&layer->bundle);
    }
    if (rv != REPLICA_E_BUSY && rv != REPLICA_E_MALFORMED)
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    bundle_drop(layer->bundle, update);
    return 0;
}

int quorum_partial_bundle_continue(struct gossip_quorum *quorum, struct partial_layer *layer,
                                   struct gossip_update *update)
{
    if (partial_is_of_tag(layer) && !layer->is_complete && !layer->has_tried_bundle && layer->bundle == NULL)
        ask_for_bundle(quorum, layer);
    struct bundle *bundle = layer->bundle;
    const struct attached_volume *attached =
        bundle == NULL ? NULL : attached_volume_find(quorum->table, &layer->stored.volume);
    if (attached == NULL || !is_of_use(quorum, layer)) {
        bundle_release(&layer->bundle);
        return 0;
    }
    const bool is_early = quorum->time.now_ms < layer->fill_at_ms && !bundle_is_patch(&bundle->subject);
    update->again |= bundle->phase == BUNDLE_READY || (bundle->fetch.is_paused && !is_early);
    bundle->fetch.is_paused = is_early;
    if (is_early)
        gossip_update_wake(update, layer->fill_at_ms);
    if (bundle->progress_ms > layer->progress_ms)
        layer->progress_ms = bundle->progress_ms;
    return bundle->phase == BUNDLE_READY && update->reads < GOSSIP_STEP_READS_MAX
               ? take_next_slice(quorum, layer, attached, update)
               : 0;
}
