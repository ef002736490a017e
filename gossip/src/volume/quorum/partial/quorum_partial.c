/* The life of partial layers.
 *
 *   of the volume's own tree:   on demand ──the replica had its vector at some place──▶ its views move there ──▶ dropped
 *                                   └──the replica has skipped that vector──▶ filling ──▶ complete ──no view──▶ dropped
 *   of a tag:                   on demand ──▶ filling ──▶ complete ──no view, and displaced or in the map──▶ dropped
 *
 * A layer without views stays, because it references the file data that was cached through it, and the next command reads it
 * again. The list is ordered by the last opening, newest first. */
#include "volume/quorum/partial/quorum_partial.h"

#include "replica/mutant.h"
#include "volume/replication/activity.h"
#include "volume/replication/bundle.h"

#include <assert.h>
#include <stdlib.h>

#define DELAY_MS    1000         /* The first reads have the link and the CPU to themselves for so long … */
#define EARLY_BYTES (128 * 1024) /* … except for so much of a tag. */
#define REVIEW_MS   250
#define UNUSED_MAX  16 /* layers of one volume that no view has */
/* of those, for one tag. The previous tree serves a rollback, and has the bases of differences. */
#define TREES_MAX 2
#define DORMANT   UINT64_MAX

/* Finding layers */

struct partial_layer *quorum_partial_find(const struct gossip_quorum *quorum, const struct replica_id *id)
{
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link)
        if (replica_id_equal(&layer->stored.id, id))
            return layer;
    return NULL;
}

struct partial_layer *quorum_partial_of_view(const struct gossip_quorum *quorum,
                                             const struct replica_view *view)
{
    return view == NULL || !replica_view_is_partial(&replica_view_info(view)->options)
               ? NULL
               : quorum_partial_find(quorum, &replica_view_info(view)->options.partial);
}

struct partial_layer *quorum_partial_newest(const struct gossip_quorum *quorum,
                                            const struct replica_id *volume, const char *tag)
{
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link)
        if (replica_id_equal(&layer->stored.volume, volume) && strcmp(layer->stored.snapshot.tag, tag) == 0)
            return layer;
    return NULL;
}

bool quorum_partial_is_same(const struct replica_slice_snapshot *a, const struct replica_slice_snapshot *b)
{
    if (a->tag[0] != '\0' || b->tag[0] != '\0')
        return strcmp(a->tag, b->tag) == 0 && replica_id_equal(&a->tree, &b->tree) &&
               a->purges_n == b->purges_n && strcmp(a->release.tag, b->release.tag) == 0;
    return replica_vector_equal(&a->vector, &b->vector) &&
           replica_stamp_compare(&a->witness, &b->witness) == 0;
}

/* The replica */

static bool has_applied(const struct attached_volume *attached, const struct replica_vector *vector)
{
    return attached != NULL &&
           replica_vector_covers(&replica_volume_state(attached->volume)->applied, vector);
}

bool quorum_partial_is_new(const struct gossip_quorum *quorum, const struct attached_volume *attached)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    if (attached->has_reloaded || state->map_lost ||
        gossip_control_has_seat(quorum->control, &attached->id, &quorum->table->self))
        return false;
    REPLICA_LIST_EACH (const struct partial_layer, layer, &quorum->partials.layers, link)
        if (replica_id_equal(&layer->stored.volume, &attached->id))
            return !has_applied(attached, &layer->stored.snapshot.vector);
    return state->ordered_seq == 0;
}

bool quorum_partial_is_dormant(const struct attached_volume *attached)
{
    return attached != NULL && attached->quiet_until_ms == DORMANT;
}

void quorum_partial_wake(struct attached_volume *attached, struct gossip_update *update)
{
    if (attached == NULL || attached->quiet_until_ms == 0)
        return;
    attached->quiet_until_ms = 0;
    gossip_update_note(update, GOSSIP_NOTE_PULL, &attached->id, &(struct replica_id){{0}}, NULL);
}

void quorum_partial_wake_soon(const struct gossip_quorum *quorum, struct attached_volume *attached)
{
    if (attached == NULL || attached->quiet_until_ms <= quorum->time.now_ms + DELAY_MS)
        return;
    attached->quiet_until_ms = quorum->time.now_ms + DELAY_MS;
    activity_mark(attached);
}

/* A writer also needs the replica, which applies its commits and obeys purges. */
bool quorum_partial_is_whole(const struct gossip_quorum *quorum, const struct replica_view *view)
{
    const struct partial_layer *layer = quorum_partial_of_view(quorum, view);
    return layer == NULL ||
           (layer->is_complete && (partial_is_of_tag(layer) ||
                                   has_applied(attached_volume_find(quorum->table, &layer->stored.volume),
                                               &replica_view_info(view)->options.vector)));
}

bool quorum_partial_is_stranded(const struct gossip_quorum *quorum, const struct partial_layer *layer)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &layer->stored.volume);
    return quorum->time.now_ms < layer->expired_ms && volume != NULL && volume->deleted;
}

void quorum_partial_hurry(struct gossip_quorum *quorum, struct partial_layer *layer,
                          struct gossip_update *update)
{
    update->again |= layer->fill_at_ms != 0;
    layer->fill_at_ms = 0;
    if (!partial_is_of_tag(layer))
        quorum_partial_wake(attached_volume_find(quorum->table, &layer->stored.volume), update);
}

/* Beginning and end */

static struct partial_layer *add_layer(struct gossip_quorum *quorum, const struct replica_partial *stored)
{
    struct partial_layer *layer = calloc(1, sizeof *layer);
    struct replica_link *before = quorum->partials.layers.first;
    if (layer == NULL)
        return NULL;
    layer->stored = *stored;
    layer->voter = stored->snapshot.origin;
    layer->checked = stored->snapshot.vector;
    layer->is_filling = partial_is_of_tag(layer);
    layer->progress_ms = quorum->time.now_ms;
    layer->fill_at_ms = quorum->time.now_ms + DELAY_MS;
    while (before != NULL && REPLICA_ITEM(before, struct partial_layer, link)->stored.used > stored->used)
        before = before->next;
    replica_list_insert(&quorum->partials.layers, before, &layer->link);
    return layer;
}

static void remove_layer(struct gossip_quorum *quorum, struct partial_layer *layer)
{
    quorum_partial_ask_cancel(quorum, layer);
    bundle_release(&layer->bundle);
    replica_list_remove(&quorum->partials.layers, &layer->link);
    free(layer);
}

static struct partial_layer *find_or_add_layer(struct gossip_quorum *quorum, struct replica_partial *stored)
{
    struct replica_list *layers = &quorum->partials.layers;
    stored->used =
        1 + (layers->n == 0 ? 0 : REPLICA_ITEM(layers->first, struct partial_layer, link)->stored.used);
    REPLICA_LIST_EACH (struct partial_layer, layer, layers, link)
        if (replica_id_equal(&layer->stored.volume, &stored->volume) &&
            quorum_partial_is_same(&layer->stored.snapshot, &stored->snapshot)) {
            stored->id = layer->stored.id;
            layer->stored = *stored;
            layer->expired_ms = 0;
            layer->is_outdated = false;
            replica_list_remove(layers, &layer->link);
            replica_list_prepend(layers, &layer->link);
            return layer;
        }
    gossip_random_id(&quorum->random, &stored->id);
    return layers->n < PARTIAL_LAYERS_MAX ? add_layer(quorum, stored) : NULL;
}

/* Whether nothing but tags has needed the volume. */
static bool may_be_dormant(const struct gossip_quorum *quorum, const struct attached_volume *attached)
{
    return replica_volume_state(attached->volume)->ordered_seq == 0 &&
           quorum_partial_newest(quorum, &attached->id, "") == NULL;
}

struct partial_layer *quorum_partial_open(struct gossip_quorum *quorum, struct attached_volume *attached,
                                          const struct replica_slice_snapshot *snapshot,
                                          struct gossip_update *update)
{
    struct partial_layer *layer =
        find_or_add_layer(quorum, &(struct replica_partial){.volume = attached->id, .snapshot = *snapshot});
    if (layer == NULL)
        return NULL;
    replica_partial_save(&layer->stored, &update->log);
    (void)replica_vector_join(&attached->target, &snapshot->vector);
    if (attached->quiet_until_ms > quorum->time.now_ms + DELAY_MS && may_be_dormant(quorum, attached))
        attached->quiet_until_ms = DORMANT;
    else
        quorum_partial_wake_soon(quorum, attached);
    update->again = true;
    return layer;
}

static int load_layers(struct gossip_quorum *quorum)
{
    struct replica_partial stored = {0};
    struct replica_slice_key gap;
    int rv;
    while ((rv = replica_partial_next(quorum->table->log, &stored)) == 0) {
        struct attached_volume *attached = attached_volume_find(quorum->table, &stored.volume);
        struct partial_layer *layer = add_layer(quorum, &stored);
        rv = layer == NULL ? REPLICA_E_NOMEM : replica_partial_find_gap(quorum->table->log, &stored.id, &gap);
        if (rv != 0 && rv != REPLICA_E_NOTFOUND)
            return rv;
        layer->is_complete = rv == REPLICA_E_NOTFOUND;
        if (attached != NULL)
            attached->quiet_until_ms = may_be_dormant(quorum, attached) ? DORMANT : 0;
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void quorum_partial_close(struct gossip_quorum *quorum)
{
    quorum_partial_wait_cancel(quorum, 0);
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link)
        remove_layer(quorum, layer);
}

static bool is_layer_used(const struct gossip_quorum *quorum, const struct partial_layer *layer)
{
    for (size_t i = 0; i < quorum->reloads_n; i++)
        if (quorum->reloads[i]->partial != NULL && quorum->reloads[i]->partial->layer == layer)
            return true;
    for (size_t i = 0; i < replica_view_table_count(quorum->views); i++)
        if (replica_view_partial_uses(replica_view_table_at(quorum->views, i), &layer->stored.id))
            return true;
    return false;
}

static bool is_displaced(const struct gossip_quorum *quorum, const struct partial_layer *layer)
{
    size_t newer = 0, of_volume = 0, of_tag = 0;
    for (const struct replica_link *link = quorum->partials.layers.first; link != &layer->link;
         link = link->next) {
        const struct replica_partial *other = &REPLICA_ITEM(link, struct partial_layer, link)->stored;
        const bool is_of_volume = replica_id_equal(&other->volume, &layer->stored.volume);
        newer++;
        of_volume += is_of_volume;
        of_tag += is_of_volume && partial_is_of_tag(layer) &&
                  strcmp(other->snapshot.tag, layer->stored.snapshot.tag) == 0;
    }
    return newer >= PARTIAL_LAYERS_MAX / 2 || of_volume >= UNUSED_MAX || of_tag >= TREES_MAX;
}

/* Whether a new view would no longer open on the layer. */
static bool is_superseded(const struct gossip_quorum *quorum, const struct partial_layer *layer,
                          const struct attached_volume *attached)
{
    const struct replica_slice_snapshot *snapshot = &layer->stored.snapshot;
    struct replica_id tree;
    if (attached == NULL || is_displaced(quorum, layer) || quorum->time.now_ms < layer->expired_ms)
        return true;
    if (!partial_is_of_tag(layer))
        return attached->has_reloaded || has_applied(attached, &snapshot->vector);
    return gossip_control_has_seat(quorum->control, &attached->id, &quorum->table->self) ||
           (replica_tag_find(replica_volume_map(attached->volume),
                             replica_volume_state(attached->volume)->applied_seq, snapshot->tag,
                             &tree) == 0 &&
            replica_id_equal(&tree, &snapshot->tree));
}

static void drop_layer(struct gossip_quorum *quorum, struct partial_layer *layer,
                       struct gossip_update *update)
{
    const struct replica_id volume = layer->stored.volume;
    replica_partial_drop(&layer->stored, &update->log);
    remove_layer(quorum, layer);
    quorum->layers.is_due = update->again = true;
    REPLICA_LIST_EACH (const struct partial_layer, other, &quorum->partials.layers, link)
        if (replica_id_equal(&other->stored.volume, &volume))
            return;
    quorum_partial_wake(attached_volume_find(quorum->table, &volume),
                        update); /* No layer watches for purges any more. */
}

/* Completion */

/* Writes begin once the layer is complete, and their records belong to the snapshot 0. */
static int settle_views(struct gossip_quorum *quorum, struct partial_layer *layer,
                        const struct attached_volume *attached, struct gossip_update *update)
{
    const struct gossip_configuration *configuration =
        replication_configuration(quorum->replication, attached);
    struct replica_slice_snapshot snapshot = layer->stored.snapshot;
    uint64_t seq;
    if (configuration != NULL)
        (void)gossip_configuration_take(configuration, &snapshot.vector);
    const int rv = replica_slice_find_place(attached->volume, &snapshot, &update->reads, &seq);
    layer->is_filling = rv == REPLICA_E_NOTFOUND;
    update->again |= layer->is_filling;
    for (size_t i = 0; rv == 0 && i < replica_view_table_count(quorum->views); i++) {
        struct replica_view *view = replica_view_table_at(quorum->views, i);
        const struct replica_view_info *info = replica_view_info(view);
        if (quorum_partial_of_view(quorum, view) == layer && info->dirty == 0 && info->generation == 1) {
            replica_view_partial_move(view, seq, &info->options.vector, &update->log);
            update->again = true;
        }
    }
    layer->is_filling |= rv == 0 && is_layer_used(quorum, layer);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The write of the step in which the replica has reached the snapshot may still fail, and a failed node goes on serving its views. */
static bool is_written(struct gossip_quorum *quorum, struct partial_layer *layer,
                       struct gossip_update *update)
{
    if (layer->settle_at_ms == 0)
        layer->settle_at_ms = quorum->time.now_ms + 1;
    if (quorum->time.now_ms >= layer->settle_at_ms || REPLICA_MUTANT(SETTLE_BEFORE_WRITE))
        return true;
    quorum->partials.review_at_ms = layer->settle_at_ms;
    gossip_update_wake(update, layer->settle_at_ms);
    return false;
}

static int follow_replica(struct gossip_quorum *quorum, struct partial_layer *layer,
                          const struct attached_volume *attached, struct gossip_update *update)
{
    if (attached == NULL || partial_is_of_tag(layer))
        return 0;
    if (has_applied(attached, &layer->stored.snapshot.vector))
        return layer->is_filling || !is_written(quorum, layer, update)
                   ? 0
                   : settle_views(quorum, layer, attached, update);
    layer->settle_at_ms = 0;
    const uint64_t steps = replica_volume_state(attached->volume)->applied_seq + attached->partial_steps;
    if (steps != layer->steps)
        layer->progress_ms = quorum->time.now_ms;
    layer->steps = steps;
    return 0;
}

/* A dormant replica sees no purge records and no pointers of tags, but digests still tell it of new commits. */
static int watch_dormant(struct gossip_quorum *quorum, struct partial_layer *layer,
                         struct attached_volume *attached, struct gossip_update *update)
{
    const struct partial_layer *newest =
        quorum_partial_newest(quorum, &attached->id, layer->stored.snapshot.tag);
    if (gossip_control_has_seat(quorum->control, &attached->id, &quorum->table->self) ||
        layer->stored.snapshot.purges_n < newest->stored.snapshot.purges_n)
        quorum_partial_wake(attached, update);
    else if (layer == newest && layer->asks_n == 0 && !REPLICA_MUTANT(DORMANT_THROUGH_PURGE) &&
             !replica_vector_covers(&layer->checked, &replica_volume_state(attached->volume)->committed))
        return quorum_partial_ask_news(quorum, layer);
    return 0;
}

static int review_layer(struct gossip_quorum *quorum, struct partial_layer *layer,
                        struct gossip_update *update)
{
    struct attached_volume *attached = attached_volume_find(quorum->table, &layer->stored.volume);
    const int rv = quorum_partial_is_dormant(attached) ? watch_dormant(quorum, layer, attached, update)
                                                       : follow_replica(quorum, layer, attached, update);
    if (rv == 0 && !is_layer_used(quorum, layer) && is_superseded(quorum, layer, attached))
        drop_layer(quorum, layer, update);
    return rv;
}

/* Every lookup of a file reads counts, so the first slice of them is not left to a miss. */
static int fill_layer(struct gossip_quorum *quorum, struct partial_layer *layer, struct gossip_update *update)
{
    const bool is_early = quorum->time.now_ms < layer->fill_at_ms;
    struct replica_slice_key key;
    if (layer->missed.size > 0) {
        key = layer->missed;
        layer->missed.size = 0;
        return quorum_partial_ask_slice(quorum, layer, &key, 4 * PARTIAL_LOOKUP_SIZE, update);
    }
    if (layer->is_complete)
        return 0;
    gossip_update_wake(update, quorum->partials.review_at_ms);
    if (layer->slices > 0 && (!layer->is_filling || layer->bundle != NULL || layer->asks_n > 0 ||
                              (is_early && layer->bytes >= EARLY_BYTES)))
        return 0;
    if (update->reads >= GOSSIP_STEP_READS_MAX) {
        update->again = true;
        return 0;
    }
    const int rv = replica_partial_find_gap(quorum->table->log, &layer->stored.id, &key);
    return rv != 0
               ? rv
               : quorum_partial_ask_slice(
                     quorum, layer, &key,
                     is_early || !layer->is_filling ? PARTIAL_LOOKUP_SIZE : REPLICA_SLICE_SIZE_MAX, update);
}

static int tick_layers(struct gossip_quorum *quorum, struct gossip_update *update)
{
    int rv = quorum_partial_ask_tick(quorum, update);
    if (quorum->time.now_ms >= quorum->partials.review_at_ms) {
        quorum->partials.review_at_ms = quorum->time.now_ms + REVIEW_MS;
        REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link)
            rv = rv != 0 ? rv : review_layer(quorum, layer, update);
    }
    if (rv == 0)
        rv = quorum_partial_wait_tick(quorum, update);
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link) {
        rv = rv != 0 ? rv : quorum_partial_bundle_continue(quorum, layer, update);
        rv = rv != 0 ? rv : fill_layer(quorum, layer, update);
    }
    return rv;
}

int quorum_partial_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct gossip_update *update)
{
    int rv = 0;
    if (event->kind == GOSSIP_QUORUM_EVENT_START)
        return load_layers(quorum);
    if (event->kind == GOSSIP_QUORUM_EVENT_TIMER)
        return tick_layers(quorum, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_CANCEL && event->token != 0)
        quorum_partial_wait_cancel(quorum, event->token);
    if (event->kind != GOSSIP_QUORUM_EVENT_APPLIED && event->kind != GOSSIP_QUORUM_EVENT_PIECE)
        return 0;
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link) {
        const struct attached_volume *attached = attached_volume_find(quorum->table, &layer->stored.volume);
        if (event->kind == GOSSIP_QUORUM_EVENT_APPLIED)
            rv = rv != 0 ? rv : follow_replica(quorum, layer, attached, update);
        else if (attached != NULL && replica_content_id_equal(&attached->wanted, &event->content))
            layer->progress_ms = quorum->time.now_ms;
    }
    return rv;
}

void quorum_partial_check_invariants(const struct gossip_quorum *quorum)
{
    uint64_t used = UINT64_MAX;
    assert(quorum->partials.layers.n <= PARTIAL_LAYERS_MAX);
    assert(quorum->partials.waiters.n <= PARTIAL_WAITERS_MAX);
    REPLICA_LIST_EACH (const struct partial_layer, layer, &quorum->partials.layers, link) {
        assert(layer->asks_n <= PARTIAL_ASKS_MAX);
        assert(layer->stored.used < used);
        used = layer->stored.used;
    }
    for (size_t i = 0; quorum->failed == 0 && i < replica_view_table_count(quorum->views); i++) {
        const struct replica_view *view = replica_view_table_at(quorum->views, i);
        const struct partial_layer *layer = quorum_partial_of_view(quorum, view);
        assert((layer != NULL) == replica_view_is_partial(&replica_view_info(view)->options));
        assert(layer == NULL || layer->is_complete || replica_view_info(view)->dirty == 0);
    }
}
