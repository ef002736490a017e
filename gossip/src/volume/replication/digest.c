/* Digests: what each has of the volumes that both are told of. */
#include "volume/replication/replication.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/replication/floor.h"
#include "volume/replication/trim.h"

#include <assert.h>

#define DIGEST_VOLUMES_MAX 128 /* in one message: with two vectors each, 290 KiB at most */

static void pack_digest_volume(const struct attached_volume *attached, struct replica_buffer *out)
{
    struct replica_vector stored;
    replica_volume_stored(attached->volume, &stored);
    replica_pack_id(out, &attached->id);
    replica_vector_pack(out, &replica_volume_state(attached->volume)->committed);
    replica_vector_pack(out, &stored);
}

/* Of as many volumes as find place, from the first one on. */
static void send_digest(struct gossip_replication *replication, const struct replica_id *to, size_t first,
                        bool answer, struct gossip_update *update)
{
    struct replica_buffer payload, volumes, fingerprints;
    size_t n = 0;
    assert(first < replication->table->n);
    replica_buffer_init(&volumes);
    replica_buffer_init(&fingerprints);
    for (size_t i = 0; i < replication->table->n && n < DIGEST_VOLUMES_MAX; i++) {
        const struct attached_volume *attached =
            replication->table->items[(first + i) % replication->table->n];
        if (replication_is_told(replication, attached, to) && !attached->audit.unchecked) {
            audit_pack_fingerprint(attached, &fingerprints);
            pack_digest_volume(attached, &volumes);
            n++;
        }
    }
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4);
    replica_pack_bool(&payload, answer);
    replica_pack_array(&payload, n * 3);
    replica_buffer_append(&payload, volumes.data, volumes.size);
    floor_pack_promise(replication, replication->table->items[first], to, &payload);
    replica_pack_array(&payload, n * 2);
    replica_buffer_append(&payload, fingerprints.data, fingerprints.size);
    if (volumes.failed || fingerprints.failed)
        update->failed = true;
    else if (n > 0)
        gossip_update_send(update, to, GOSSIP_MODULE_REPLICATION, MESSAGE_DIGEST, &payload, true);
    replica_buffer_close(&fingerprints);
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
        send_digest(replication, &to, first, false, update);
}

void digest_send_to(struct gossip_replication *replication, const struct replica_id *to,
                    struct gossip_update *update)
{
    if (replication->table->n > 0)
        send_digest(replication, to, gossip_random_below(&replication->random, replication->table->n), false,
                    update);
}

struct digest_volume {
    struct replica_id volume;
    struct replica_vector committed, stored;
    struct audit_fingerprint fingerprint;
    bool has_fingerprint; /* an earlier version sends none */
};

static int read_digest_volume(struct replica_pack_reader *reader, struct digest_volume *ret_volume)
{
    replica_pack_read_id(reader, &ret_volume->volume);
    replica_vector_read(reader, &ret_volume->committed);
    replica_vector_read(reader, &ret_volume->stored);
    return reader->failed ? REPLICA_E_MALFORMED : 0;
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
        trim_note_reader(replication, attached, &from->store, event->time.now_ms);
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
    audit_hear_fingerprint(replication, attached, &from->store,
                           theirs->has_fingerprint ? &theirs->fingerprint : NULL, event->time.now_ms, update);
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
    struct replica_pack_reader reader, volumes, promise, fingerprints;
    struct digest_volume theirs;
    bool answer, behind = false;
    size_t n, count, fingerprints_n = 0;
    replica_pack_reader_init(&reader, event->message.payload, event->message.size);
    replica_pack_read_array(&reader, REPLICATION_FIELDS_MAX, &n);
    replica_pack_read_bool(&reader, &answer);
    replica_pack_read_array(&reader, DIGEST_VOLUMES_MAX * 3, &count);
    volumes = reader;
    for (size_t i = 0; i < count && !reader.failed; i += 3)
        (void)read_digest_volume(&reader, &theirs);
    promise = reader;
    if (replication_finish_fields(&reader, n, 2) != 0 || count % 3 != 0)
        return REPLICA_E_MALFORMED;
    fingerprints = promise;
    if (n > 3 && replica_pack_skip(&fingerprints) == 0)
        (void)replica_pack_read_array(&fingerprints, DIGEST_VOLUMES_MAX * 2, &fingerprints_n);
    if (n > 2) {
        int rv = floor_receive_promise(replication, event->message.from, &promise, update);
        if (rv != 0)
            return rv;
    }
    for (size_t i = 0; i < count; i += 3) {
        int rv = read_digest_volume(&volumes, &theirs);
        theirs.has_fingerprint = fingerprints_n == count / 3 * 2 &&
                                 audit_read_fingerprint(&fingerprints, &theirs.fingerprint) == 0;
        if (rv == 0)
            rv = take_digest_volume(replication, event, &theirs, &behind, update);
        if (rv != 0)
            return rv;
    }
    if (!answer && behind)
        send_digest(replication, &event->message.from->store,
                    gossip_random_below(&replication->random, replication->table->n), true, update);
    return 0;
}
