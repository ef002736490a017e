#include "volume/replication/bundle.h"

#include "replica/mutant.h"
#include "replica/purge.h"

#include <stdlib.h>

#define ENTRY_BYTES 128 /* about the least that an entry takes in a part */
/* Each deploy makes a patch. So in a table of more than CROWDED_N bundles, patches get a shorter lease. */
#define CROWDED_N        4
#define CROWDED_LEASE_MS 2000

bool bundle_is_worthwhile(const struct gossip_replication *replication, uint64_t entries)
{
    return entries > replication->options.bundle_bytes / ENTRY_BYTES;
}

struct bundle *bundle_add(struct gossip_replication *replication, const struct replica_id *volume,
                          const struct bundle_subject *subject, const struct replica_id *voter)
{
    struct bundle *bundle = replication->bundles.n < BUNDLES_MAX ? calloc(1, sizeof *bundle) : NULL;
    if (bundle == NULL)
        return NULL;
    bundle->volume = *volume;
    bundle->subject = *subject;
    bundle->voter = *voter;
    bundle->used_ms = bundle->progress_ms = replication->rpc->now_ms;
    replica_list_prepend(&replication->bundles, &bundle->link);
    return bundle;
}

void bundle_drop(struct bundle *bundle, struct gossip_update *update)
{
    update->again = update->again || bundle->phase != BUNDLE_DROPPED;
    bundle->phase = BUNDLE_DROPPED;
}

void bundle_free(struct gossip_replication *replication, struct bundle *bundle)
{
    replica_list_remove(&replication->bundles, &bundle->link);
    gossip_rpc_close(&bundle->fetch.call);
    replica_buffer_close(&bundle->give.position);
    replica_buffer_close(&bundle->give.pending);
    replica_buffer_close(&bundle->fetch.chunk);
    replica_patch_close(&bundle->patch);
    free(bundle->manifest.segments);
    free(bundle);
}

void bundle_release(struct bundle **bundle)
{
    if (*bundle == NULL)
        return;
    if ((*bundle)->phase != BUNDLE_READY)
        (*bundle)->phase = BUNDLE_DROPPED;
    replica_buffer_close(&(*bundle)->fetch.chunk);
    replica_patch_close(&(*bundle)->patch);
    (*bundle)->is_held = false;
    *bundle = NULL;
}

static bool has_segment(const struct bundle *bundle, const struct replica_content_id *content)
{
    for (size_t i = 0; i < bundle->manifest.segments_n; i++)
        if (replica_content_id_equal(&bundle->manifest.segments[i], content))
            return true;
    return false;
}

struct bundle *bundle_find(const struct gossip_replication *replication, const struct replica_id *volume,
                           const struct replica_content_id *content)
{
    REPLICA_LIST_EACH (struct bundle, bundle, &replication->bundles, link)
        if (bundle->phase != BUNDLE_DROPPED &&
            (volume == NULL || replica_id_equal(volume, &bundle->volume)) && has_segment(bundle, content))
            return bundle;
    return NULL;
}

bool bundle_serves(struct gossip_replication *replication, const struct replica_id *volume,
                   const struct replica_content_id *content)
{
    struct bundle *bundle =
        bundle_find(replication, REPLICA_MUTANT(BUNDLE_OF_ANY_VOLUME) ? NULL : volume, content);
    if (bundle != NULL)
        bundle->used_ms = replication->rpc->now_ms;
    return bundle != NULL;
}

/* A node with fewer records will get those of the voter, and confirms no purge before that. */
bool bundle_predates_purge(const struct bundle *bundle, const struct attached_volume *attached)
{
    const struct replica_purge_state *purges = replica_purge_state(attached->volume);
    return bundle->phase != BUNDLE_ASKING && purges->records_n >= bundle->manifest.purges_n &&
           !replica_id_equal(&purges->digest, &bundle->manifest.purges_digest) &&
           !REPLICA_MUTANT(BUNDLE_SURVIVES_PURGE);
}

int bundle_tick(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update)
{
    int rv = 0;
    REPLICA_LIST_EACH (struct bundle, bundle, &replication->bundles, link) {
        struct attached_volume *attached = attached_volume_find(replication->table, &bundle->volume);
        const bool is_crowded = bundle_is_patch(&bundle->subject) && replication->bundles.n > CROWDED_N;
        if (bundle->is_held)
            bundle->used_ms = now_ms;
        if (attached == NULL ||
            now_ms >= bundle->used_ms + (is_crowded ? CROWDED_LEASE_MS : BUNDLE_LEASE_MS) ||
            bundle_predates_purge(bundle, attached))
            bundle_drop(bundle, update);
        else if (now_ms < bundle->due_ms)
            gossip_update_wake(update, bundle->due_ms);
        else if (bundle->phase == BUNDLE_BUILDING && rv == 0)
            rv = bundle_give_build(replication, attached, bundle, now_ms, update);
        else if (bundle->phase == BUNDLE_ASKING || bundle->phase == BUNDLE_FETCHING)
            bundle_fetch_continue(replication, attached, bundle, now_ms, update);
    }
    return rv;
}
