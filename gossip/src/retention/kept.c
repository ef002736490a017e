/* Why a content stays in this store. Whoever lets contents go, or fetches what was damaged, asks here; when
 * something goes is theirs to decide:
 *
 *   collect.c   what nothing names: once two passes have found it so
 *   evict.c     what is only cached: while the store holds too much
 *   release.c   either: at once, as an operator asks
 *   heal.c      what was damaged comes back if it has to stay
 *
 * The map, the views and the log say what a content is named by. After a start the map may be behind the log,
 * and the log does not say any more what was needed for that: until it has caught up, contents that are named
 * seem not to be. */
#include "retention/retention.h"

#include "replica/backlog.h"
#include "replica/catalog.h"
#include "replica/layer.h"
#include "replica/mutant.h"
#include "volume/quorum/quorum_cover.h"
#include "volume/replication/image.h"
#include "volume/replication/rescue.h"

#include <assert.h>

/* Committed versions are in the map, and in the layers of views that show a commit or a time. */
static int is_in_version(const struct gossip_retention *retention, const struct replica_id *volume,
                         const struct replica_content_id *content, bool *ret_is)
{
    const int rv = replica_map_refers(retention->map, volume, content, ret_is);
    return rv != 0 || *ret_is ? rv : replica_layer_refers(retention->log, volume, content, ret_is);
}

int retention_kept_refers(const struct gossip_retention *retention, const struct replica_id *volume,
                          const struct replica_content_id *content, bool *ret_refers)
{
    int rv = is_in_version(retention, volume, content, ret_refers);
    if (rv == 0 && !*ret_refers)
        rv = replica_view_table_refers(retention->views, volume, content, ret_refers);
    if (rv == 0 && !*ret_refers)
        rv = replica_volume_need_exists(retention->log, volume, content, ret_refers);
    if (rv == 0 && !*ret_refers)
        *ret_refers = gossip_quorum_refers(retention->quorum, volume, content);
    return rv;
}

/* Whatever was committed is held by voters that decide. So while others that decide are alive, one of them
 * has it. */
bool retention_kept_is_held_elsewhere(const struct gossip_retention *retention,
                                      const struct replica_id *volume)
{
    const struct gossip_volume *found = gossip_control_volume(retention->control, volume);
    struct gossip_seats seats;
    gossip_seat_set alive = 0;
    if (found == NULL) /* its last voters have let go of it, or this copy of the registry is behind */
        return false;
    gossip_configuration_seats(&found->configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        if (gossip_member_is_alive(retention->member, &seats.stores[i]))
            alive |= (gossip_seat_set)1 << i;
    return gossip_configuration_decides(&found->configuration, alive);
}

bool retention_kept_is_diverged(const struct gossip_retention *retention, const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    const struct gossip_volume *entry = gossip_control_volume(retention->control, volume);
    return attached != NULL && entry != NULL && audit_is_disputed(attached, &entry->configuration);
}

/* NULL unless the volume is attached and has a bucket. */
static const struct attached_volume *find_with_bucket(const struct gossip_retention *retention,
                                                      const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    return attached != NULL && quorum_cover_applies(retention->quorum, attached) ? attached : NULL;
}

bool retention_kept_is_all_of(const struct gossip_retention *retention, const struct replica_id *volume)
{
    return gossip_control_has_seat(retention->control, volume, &retention->self) &&
           find_with_bucket(retention, volume) == NULL;
}

int retention_kept_is_by_seat(const struct gossip_retention *retention, const struct replica_id *volume,
                              const struct replica_content_id *content, bool *ret_is)
{
    const struct attached_volume *attached = find_with_bucket(retention, volume);
    bool is_seeded;
    int rv;
    *ret_is = gossip_control_has_seat(retention->control, volume, &retention->self);
    if (!*ret_is || attached == NULL)
        return 0;
    if (REPLICA_MUTANT(BUCKET_EVICT_BACKLOG)) {
        *ret_is = false;
        return 0;
    }
    rv = replica_backlog_is_seeded(attached->volume, &is_seeded);
    return rv != 0 || !is_seeded ? rv : replica_backlog_has(attached->volume, content, ret_is);
}

int retention_kept_is_in_bucket(const struct gossip_retention *retention, const struct replica_id *volume,
                                const struct replica_content_id *content, bool *ret_is)
{
    const struct attached_volume *attached = find_with_bucket(retention, volume);
    size_t reads = 0;
    *ret_is = false;
    if (attached == NULL || !quorum_cover_is_trusted(retention->quorum, attached))
        return 0;
    return replica_catalog_covers(replica_volume_map(attached->volume),
                                  replica_volume_state(attached->volume)->applied_seq, content, &reads,
                                  replica_catalog_is_usable, NULL, ret_is);
}

/* What the volumes that name a content say about it. */
struct naming {
    const struct gossip_retention *retention;
    const struct replica_content_id *content;
    bool is_elsewhere;
    bool is_uncovered; /* It is in no backlog, but the voter does not know of locations either. */
    bool is_rescued;   /* the cluster has lost one of these volumes, or some of its commits */
};

static int is_kept_for(void *context, const struct replica_id *volume)
{
    struct naming *naming = context;
    const struct gossip_retention *retention = naming->retention;
    bool is_by_seat, is_in_bucket = false;
    int rv = retention_kept_is_by_seat(retention, volume, naming->content, &is_by_seat);
    if (rv != 0 || is_by_seat)
        return rv != 0 ? rv : 1;
    if (gossip_control_has_seat(retention->control, volume, &retention->self)) {
        rv = retention_kept_is_in_bucket(retention, volume, naming->content, &is_in_bucket);
        naming->is_uncovered = naming->is_uncovered || !is_in_bucket;
    }
    naming->is_elsewhere =
        naming->is_elsewhere || is_in_bucket || retention_kept_is_held_elsewhere(retention, volume);
    if (gossip_control_volume(retention->control, volume) == NULL
            ? rescue_find(retention->views, volume) != NULL
            : retention_kept_is_diverged(retention, volume))
        naming->is_rescued = true;
    return rv;
}

/* Offers outlast their commits. If a volume with a bucket references the content, its backlog decides instead. */
static bool is_in_flight(const struct gossip_retention *retention, const struct replica_content_id *content)
{
    if (!gossip_quorum_refers(retention->quorum, NULL, content))
        return false;
    if (retention->usage.buckets_n == 0)
        return true;
    for (size_t i = 0; i < retention->table->n; i++) {
        const struct replica_id *volume = &retention->table->items[i]->id;
        if (gossip_quorum_refers(retention->quorum, volume, content) &&
            (find_with_bucket(retention, volume) == NULL ||
             !quorum_offer_refers(retention->quorum, volume, content)))
            return true;
    }
    return false;
}

int retention_kept_why(struct gossip_retention *retention, const struct replica_content_id *content,
                       enum retention_kept *ret_kept)
{
    struct naming naming = {.retention = retention, .content = content};
    bool refers = false, pinned = false;
    int rv;
    *ret_kept = PEER_KEPT_IN_USE;
    if (is_in_flight(retention, content))
        return 0;
    rv = is_in_version(retention, NULL, content, &refers);
    if (rv != 0 || !refers) /* what nothing names is collection's */
        return rv;
    rv = replica_view_table_needs(retention->views, content, &refers);
    if (rv == 0 && !refers)
        rv = replica_volume_need_exists(retention->log, NULL, content, &refers);
    if (rv != 0 || refers)
        return rv;
    rv = replica_map_reference_volumes(retention->map, content, is_kept_for, &naming);
    if (rv == 0)
        rv = replica_layer_each_volume(retention->log, content, is_kept_for, &naming);
    if (rv == 0)
        rv = retention_pins_keep(retention, content, &pinned);
    else if (rv > 0)
        *ret_kept = PEER_KEPT_BY_SEAT;
    if (rv == 0 && !naming.is_rescued && !naming.is_uncovered)
        *ret_kept = pinned ? PEER_KEPT_BY_PIN : naming.is_elsewhere ? PEER_CACHED : PEER_KEPT_ALONE;
    return rv > 0 ? 0 : rv;
}

/* The keys of all references begin with a letter and the content id, and those of a backlog end with it
 * (docs/storage-format.md). */
static int is_reference(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    (void)n;
    return value != NULL && key_n > REPLICA_CONTENT_ID_SIZE &&
           memcmp(key + (key[0] == 'v' ? key_n - REPLICA_CONTENT_ID_SIZE : 1), context,
                  REPLICA_CONTENT_ID_SIZE) == 0;
}

bool retention_kept_is_pending(const struct gossip_update *update, const struct replica_content_id *content)
{
    uint8_t encoded[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(content, encoded);
    return replica_kv_batch_each(&update->log, is_reference, encoded) != 0 ||
           replica_kv_batch_each(&update->map, is_reference, encoded) != 0;
}

static bool is_behind(const struct attached_volume *attached)
{
    return replica_volume_state(attached->volume)->applied_seq < attached->loaded_seq;
}

bool retention_kept_is_known(const struct gossip_retention *retention)
{
    if (REPLICA_MUTANT(COLLECT_WHILE_BEHIND))
        return true;
    for (size_t i = 0; i < retention->table->n; i++)
        if (is_behind(retention->table->items[i]) || image_is_coming(retention->table->items[i]))
            return false;
    return true;
}

bool retention_kept_is_known_of_seats(const struct gossip_retention *retention)
{
    for (size_t i = 0; i < retention->table->n; i++)
        if (is_behind(retention->table->items[i]) &&
            gossip_control_has_seat(retention->control, &retention->table->items[i]->id, &retention->self))
            return false;
    return true;
}

int retention_kept_next(const struct gossip_retention *retention, struct retention_pass *pass,
                        struct replica_content_id *ret_content)
{
    enum replica_contents_state state; /* what readers of ranges left partial is looked at like the rest */
    int rv =
        replica_contents_next(retention->contents, pass->begun ? &pass->after : NULL, ret_content, &state);
    if (rv != 0)
        return rv;
    assert(!pass->begun || replica_content_id_compare(&pass->after, ret_content) < 0);
    pass->begun = true;
    pass->after = *ret_content;
    return 0;
}
