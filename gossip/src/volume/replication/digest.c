/* Digests: what each has of the volumes that both are told of. */
#include "volume/replication/replication.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/replication/floor.h"
#include "volume/replication/replication_wire.h"
#include "volume/replication/trim.h"

#include <assert.h>

static void pack_digest_volume(const struct attached_volume *attached, struct replica_buffer *volumes,
                               struct replica_buffer *fingerprints, struct replica_buffer *trees)
{
    struct digest_volume own = {.volume = attached->id,
                                .committed = replica_volume_state(attached->volume)->committed,
                                .fingerprint = audit_own_fingerprint(attached)};
    replica_volume_stored(attached->volume, &own.stored);
    REPLICA_ENCODE(volumes, replication_wire_digest_volume, &own);
    REPLICA_ENCODE(fingerprints, replication_wire_fingerprint, &own.fingerprint);
    replica_pack_uint(trees, own.fingerprint.trees);
}

/* Of up to `max` volumes, from the first one on. */
static void send_digest(struct gossip_replication *replication, const struct replica_id *to, size_t first,
                        size_t max, bool answer, struct gossip_update *update)
{
    struct replica_buffer payload = {0}, volumes = {0}, promise = {0}, fingerprints = {0}, trees = {0};
    struct digest digest = {.is_answer = answer};
    size_t n = 0;
    assert(first < replication->table->n);
    for (size_t i = 0; i < replication->table->n && n < max; i++) {
        const struct attached_volume *attached =
            replication->table->items[(first + i) % replication->table->n];
        if (replication_is_told(replication, attached, to) && !attached->audit.unchecked) {
            pack_digest_volume(attached, &volumes, &fingerprints, &trees);
            n++;
        }
    }
    floor_pack_promise(replication, replication->table->items[first], to, &promise);
    digest.volumes = record_items_of(&volumes, n * DIGEST_VOLUME_ITEMS);
    digest.promise = record_items_of(&promise, promise.size > 0 ? DIGEST_PROMISE_ITEMS : 0);
    digest.fingerprints = record_items_of(&fingerprints, n * DIGEST_FINGERPRINT_ITEMS);
    if (n > 0 && !replica_is_zero(trees.data, trees.size))
        digest.trees = record_items_of(&trees, n);
    REPLICA_ENCODE(&payload, replication_wire_digest, &digest);
    if (n > 0)
        gossip_update_send(update, to, GOSSIP_MODULE_REPLICATION, MESSAGE_DIGEST, &payload, true);
    replica_buffer_close(&fingerprints);
    replica_buffer_close(&trees);
    replica_buffer_close(&promise);
    replica_buffer_close(&volumes);
    replica_buffer_close(&payload);
}

void digest_send(struct gossip_replication *replication, struct gossip_update *update)
{
    struct replica_id to;
    size_t first;
    if (replication->table->n == 0)
        return;
    /* Any volume may be the first, whatever was said last: who is told of one only must have a turn, too. */
    first = gossip_random_below(&replication->random, replication->table->n);
    if (!subscription_spares_digest(replication, &replication->table->items[first]->id) &&
        replication_pick_told(replication, replication->table->items[first], &to))
        send_digest(replication, &to, first, DIGEST_VOLUMES_MAX, false, update);
}

void digest_send_to(struct gossip_replication *replication, const struct replica_id *to,
                    struct gossip_update *update)
{
    if (replication->table->n > 0)
        send_digest(replication, to, gossip_random_below(&replication->random, replication->table->n),
                    DIGEST_VOLUMES_MAX, false, update);
}

void digest_send_of(struct gossip_replication *replication, const struct attached_volume *attached,
                    struct gossip_update *update)
{
    struct replica_id to;
    if (!attached->audit.unchecked && replication_pick_told(replication, attached, &to))
        send_digest(replication, &to, attached_volume_position(replication->table, &attached->id), 1, false,
                    update);
}

/* Whether a cache may have another history than this seat. The seat's digest lets the cache find out. */
static bool seems_diverged(const struct attached_volume *attached, const struct replica_vector *stored,
                           const struct digest_volume *theirs)
{
    return !audit_applies(attached) &&
           (!replica_vector_covers(stored, &theirs->committed) ||
            (theirs->has_fingerprint && audit_contradicts(attached, &theirs->fingerprint)));
}

static int take_digest_volume(struct gossip_replication *replication,
                              const struct gossip_replication_event *event, struct digest_volume *theirs,
                              bool *behind, struct gossip_update *update)
{
    const struct gossip_principal *from = event->message.from;
    const struct replica_volume_state *state;
    const struct replica_vector *wanted;
    struct replica_vector stored;
    struct attached_volume *attached = attached_volume_find(replication->table, &theirs->volume);
    bool rose, them, readable = replication_may_read(replication, &theirs->volume, from);
    int rv;
    if (attached == NULL)
        return 0;
    attached_volume_note_reader(attached, &from->store, readable);
    if (readable)
        readers_note(replication->readers, &theirs->volume, &from->store);
    if (!replication_take_vectors(replication, &theirs->volume, &from->store, &theirs->committed,
                                  &theirs->stored, update))
        return 0;
    replica_volume_stored(attached->volume, &stored);
    them = gossip_control_from_seat(replication->control, &theirs->volume, from);
    state = replica_volume_state(attached->volume);
    if (readable && (!replica_vector_covers(&theirs->stored, them ? &stored : &state->committed) ||
                     !replica_vector_covers(&theirs->committed, &state->committed) ||
                     (!them && seems_diverged(attached, &stored, theirs))))
        *behind = true;
    if (!them && !REPLICA_MUTANT(BELIEVE_CACHES))
        return 0; /* what only a cache says is news to nobody: voters will tell */
    /* A learner may not know of its seat yet, so its history may be unchecked (audit.h). */
    if (them &&
        !gossip_configuration_counts(
            &gossip_control_volume(replication->control, &theirs->volume)->configuration, &from->store))
        return 0;
    if (theirs->has_fingerprint)
        audit_hear_fingerprint(replication, attached, &from->store, &theirs->fingerprint, update);
    audit_hear_stored(replication, attached, &from->store, &theirs->stored, update);
    if (audit_blocks_deltas(attached))
        return 0;
    rv = replica_volume_commit(attached->volume, &theirs->committed, &update->log, &rose);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? 0 : rv; /* of actors that never were */
    if (rose)
        gossip_update_note(update, GOSSIP_NOTE_COMMITTED, &theirs->volume, NULL, NULL);
    wanted = gossip_control_has_seat(replication->control, &theirs->volume, &replication->self)
                 ? &theirs->stored
                 : &theirs->committed;
    if (pull_is_needed(attached, wanted)) {
        replica_vector_join(&attached->target, wanted);
        pull_begin(replication, attached, &from->store, event->time, update);
    }
    return 0;
}

int digest_receive(struct gossip_replication *replication, const struct gossip_replication_event *event,
                   struct gossip_update *update)
{
    struct digest digest = {0};
    int rv = REPLICA_DECODE(event->message.payload, event->message.size, replication_wire_digest, &digest);
    const size_t n = digest.volumes.n / DIGEST_VOLUME_ITEMS;
    struct replica_pack_reader ahead = digest.volumes.reader;
    struct digest_volume theirs;
    struct replica_id lagging = {{0}}; /* the first volume in which the sender is behind */
    for (size_t i = 0; rv == 0 && i < n; i++)
        rv = REPLICA_READ(&ahead, replication_wire_digest_volume, &theirs);
    if (rv == 0 && digest.promise.n > 0)
        rv = floor_receive_promise(replication, event->message.from, &digest.promise.reader, update);
    for (size_t i = 0; rv == 0 && i < n; i++) {
        (void)REPLICA_READ(&digest.volumes.reader, replication_wire_digest_volume, &theirs);
        theirs.has_fingerprint =
            digest.fingerprints.n == n * DIGEST_FINGERPRINT_ITEMS &&
            REPLICA_READ(&digest.fingerprints.reader, replication_wire_fingerprint, &theirs.fingerprint) == 0;
        if (digest.trees.n != n ||
            replica_pack_read_uint(&digest.trees.reader, UINT64_MAX, &theirs.fingerprint.trees) != 0)
            theirs.fingerprint.trees = 0;
        bool behind = false;
        rv = take_digest_volume(replication, event, &theirs, &behind, update);
        if (behind && replica_id_is_zero(&lagging))
            lagging = theirs.volume;
    }
    if (rv == 0 && !digest.is_answer && !replica_id_is_zero(&lagging))
        send_digest(replication, &event->message.from->store,
                    attached_volume_position(replication->table, &lagging), DIGEST_VOLUMES_MAX, true, update);
    return rv;
}
