/* A tag's layer is completed from a bundle if a voter gives one. There is one attempt, and slices from the voters fill what it leaves. */
#include "volume/quorum/partial/quorum_partial.h"

#include "gossip/scope.h"
#include "volume/replication/bundle.h"
#include "volume/replication/lean.h"

static void ask_for_bundle(struct gossip_quorum *quorum, struct partial_layer *layer)
{
    const struct replica_slice_snapshot *snapshot = &layer->stored.snapshot;
    struct bundle_subject subject = {.kind = BUNDLE_TREE, .tree = snapshot->tree};
    memcpy(subject.tag, snapshot->tag, sizeof subject.tag);
    layer->has_tried_bundle = true;
    const struct replica_id voter =
        bundle_fetch_choose_voter(quorum->replication, &layer->stored.volume, &layer->voter);
    if (gossip_member_is_alive(quorum->member, &voter) && !replica_id_equal(&voter, &quorum->table->self))
        layer->bundle = bundle_fetch(quorum->replication, &layer->stored.volume, &subject, &voter,
                                     &(struct replica_vector){.n = 0});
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

static int take_next_slice(struct gossip_quorum *quorum, struct partial_layer *layer,
                           const struct attached_volume *attached, struct gossip_update *update)
{
    struct replica_buffer part = {0};
    struct replica_slice slice;
    int rv = bundle_fetch_read(quorum->replication, layer->bundle, &part) != 0
                 ? REPLICA_E_BUSY
                 : REPLICA_DECODE(part.data, part.size, replica_slice_code, &slice);
    if (rv == 0)
        rv = quorum_partial_ask_take_slice(quorum, layer, attached, &slice, update);
    replica_buffer_close(&part);
    if (rv != REPLICA_E_BUSY && rv != REPLICA_E_MALFORMED)
        return rv;
    bundle_drop(layer->bundle, update);
    return 0;
}

int quorum_partial_bundle_continue(struct gossip_quorum *quorum, struct partial_layer *layer,
                                   struct gossip_update *update)
{
    if (partial_is_of_tag(layer) && !layer->is_complete && !layer->has_tried_bundle)
        ask_for_bundle(quorum, layer);
    struct bundle *bundle = layer->bundle;
    const struct attached_volume *attached =
        bundle == NULL ? NULL : attached_volume_find(quorum->table, &layer->stored.volume);
    if (attached == NULL || !is_of_use(quorum, layer)) {
        bundle_release(&layer->bundle);
        return 0;
    }
    const bool is_early = quorum->time.now_ms < layer->fill_at_ms;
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
