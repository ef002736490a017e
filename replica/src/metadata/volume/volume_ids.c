/* Known commit ids: which dots each has, and the hlc of its stamp. They outlive their deltas.
 *
 * A retry elsewhere gives an id a second dot, under which nothing new happens. But an id is only what its
 * writer says: one that asks two voters to mint different ops under it has made two deltas, and whoever
 * dropped the second to come would differ for good from who dropped the first. */
#include "replica/volume_ids.h"

#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

#define RETRY_DISTANCE_MAX 4096 /* places that are searched for the first delta of a retried commit */

int volume_ids_decode(const uint8_t *value, size_t n, struct volume_known *ret_known)
{
    size_t dots = n < 8 ? 0 : (n - 8) / REPLICA_LOG_DOT_SIZE;
    if (n != 8 + dots * REPLICA_LOG_DOT_SIZE || dots == 0 || dots > REPLICA_DOTS_PER_ID)
        return REPLICA_E_CORRUPT;
    ret_known->hlc = replica_u64_decode(value);
    ret_known->n = dots;
    for (size_t i = 0; i < dots; i++)
        replica_log_key_dot_decode(value + 8 + i * REPLICA_LOG_DOT_SIZE, &ret_known->dots[i]);
    return 0;
}

int volume_ids_read(const struct replica_volume *volume, const struct replica_id *commit,
                    struct volume_known *ret_known)
{
    struct replica_log_key key = replica_log_key_commit(&volume->state.id, commit);
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = volume_ids_decode(value.data, value.size, ret_known);
    replica_buffer_close(&value);
    return rv;
}

static void write_known(const struct replica_volume *volume, const struct replica_id *commit,
                        const struct volume_known *known, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_commit(&volume->state.id, commit);
    uint8_t value[8 + REPLICA_DOTS_PER_ID * REPLICA_LOG_DOT_SIZE];
    assert(known->n <= REPLICA_DOTS_PER_ID);
    if (known->n == 0) {
        replica_kv_batch_delete(log, key.bytes, key.size);
        return;
    }
    replica_u64_encode(known->hlc, value);
    for (size_t i = 0; i < known->n; i++)
        replica_log_key_dot_encode(&known->dots[i], value + 8 + i * REPLICA_LOG_DOT_SIZE);
    replica_kv_batch_put(log, key.bytes, key.size, value, 8 + known->n * REPLICA_LOG_DOT_SIZE);
}

static bool is_dot(const struct replica_dot *a, const struct replica_dot *b)
{
    return a->seq == b->seq && replica_actor_compare(&a->actor, &b->actor) == 0;
}

int volume_ids_add(const struct replica_volume *volume, const struct replica_id *commit, uint64_t hlc,
                   const struct replica_dot *dot, struct replica_kv_batch *log)
{
    struct volume_known known;
    int rv = volume_ids_read(volume, commit, &known);
    if (rv == REPLICA_E_NOTFOUND)
        known.n = 0;
    else if (rv != 0)
        return rv;
    for (size_t i = 0; i < known.n; i++)
        if (is_dot(&known.dots[i], dot))
            return 0;
    if (known.n == REPLICA_DOTS_PER_ID)
        return 0;
    known.hlc = hlc;
    known.dots[known.n++] = *dot;
    write_known(volume, commit, &known, log);
    return 0;
}

int volume_ids_remove(const struct replica_volume *volume, const struct replica_id *commit,
                      const struct replica_dot *dot, struct replica_kv_batch *log)
{
    struct volume_known known;
    int rv = volume_ids_read(volume, commit, &known);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    for (size_t i = 0; i < known.n; i++)
        if (is_dot(&known.dots[i], dot))
            known.dots[i] = known.dots[--known.n];
    write_known(volume, commit, &known, log);
    return 0;
}

int replica_volume_find(const struct replica_volume *volume, const struct replica_id *commit,
                        const struct replica_vector *within, struct replica_dot *ret_dot)
{
    struct volume_known known;
    int rv = volume_ids_read(volume, commit, &known);
    for (size_t i = 0; rv == 0 && i < known.n; i++)
        if (replica_vector_covers_dot(within, &known.dots[i])) {
            *ret_dot = known.dots[i];
            return 0;
        }
    return rv != 0 ? rv : REPLICA_E_NOTFOUND;
}

int replica_volume_find_hlc(const struct replica_volume *volume, const struct replica_id *commit,
                            uint64_t *ret_hlc)
{
    struct volume_known known;
    const int rv = volume_ids_read(volume, commit, &known);
    if (rv == 0)
        *ret_hlc = known.hlc;
    return rv;
}

bool volume_ids_is_covered(const struct volume_known *known, const struct replica_vector *vector)
{
    for (size_t i = 0; i < known->n; i++)
        if (replica_vector_covers_dot(vector, &known->dots[i]))
            return true;
    return false;
}

void volume_ids_scan_open(const struct replica_volume *volume, const struct replica_id *first,
                          struct volume_ids_scan *ret_scan)
{
    ret_scan->first = replica_log_key_commit(&volume->state.id, first);
    ret_scan->records = (struct replica_scan)MAP_SCAN_FROM(
        volume->log, ret_scan->first, ret_scan->first.size - REPLICA_ID_SIZE, REPLICA_ID_SIZE);
}

bool volume_ids_scan_next(struct volume_ids_scan *scan)
{
    struct replica_scan *records = &scan->records;
    if (!replica_scan_next(records) ||
        (records->rv = volume_ids_decode(records->value, records->value_n, &scan->known)) != 0)
        return false;
    memcpy(scan->stamp.commit.bytes, records->rest, REPLICA_ID_SIZE);
    scan->stamp.hlc = scan->known.hlc;
    return true;
}

static bool do_the_same(const struct replica_delta *a, const struct replica_delta *b)
{
    if (a->stamp_hlc != b->stamp_hlc || (a->ops == NULL) != (b->ops == NULL))
        return false;
    return a->ops == NULL ? replica_content_id_equal(&a->ops_content, &b->ops_content)
                          : a->ops_size == b->ops_size && memcmp(a->ops, b->ops, a->ops_size) == 0;
}

static int compare_with(const struct replica_volume *volume, const struct replica_dot *dot,
                        const struct replica_delta *delta, enum volume_done *ret_done)
{
    struct replica_buffer record;
    struct replica_delta other;
    int rv;
    replica_buffer_init(&record);
    rv = replica_volume_read(volume, dot, &record);
    *ret_done = VOLUME_MAYBE_DONE;
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &other) != 0 ? REPLICA_E_CORRUPT : 0;
    if (rv == 0)
        *ret_done = do_the_same(delta, &other) || REPLICA_MUTANT(TRUST_IDS) ? VOLUME_DONE : VOLUME_NEW;
    replica_buffer_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int volume_ids_look_up(const struct replica_volume *volume, const struct replica_delta *delta,
                       enum volume_done *ret_done)
{
    struct volume_known known;
    int rv = volume_ids_read(volume, &delta->commit, &known);
    *ret_done = VOLUME_NEW;
    for (size_t i = 0; rv == 0 && i < known.n; i++) {
        enum volume_done done = VOLUME_NEW;
        if (replica_vector_covers_dot(&volume->state.applied, &known.dots[i]))
            rv = compare_with(volume, &known.dots[i], delta, &done);
        *ret_done = done > *ret_done ? done : *ret_done;
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_volume_ids_is_in_log(const struct replica_volume *volume, const struct replica_id *commit,
                                 bool *ret_is)
{
    struct volume_known known;
    int rv = volume_ids_read(volume, commit, &known);
    *ret_is = false;
    for (size_t i = 0; rv == 0 && i < known.n; i++)
        *ret_is = *ret_is || (replica_vector_covers_dot(&volume->state.stored, &known.dots[i]) &&
                              !replica_vector_covers_dot(&volume->state.base, &known.dots[i]));
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

bool replica_volume_ids_is_held(const struct replica_volume *volume, const struct replica_delta *delta)
{
    struct volume_known known;
    if (volume_ids_read(volume, &delta->commit, &known) != 0)
        return false;
    for (const struct replica_dot *other = known.dots; other < known.dots + known.n; other++) {
        enum volume_done done;
        if (replica_vector_covers_dot(&volume->state.held, other) &&
            replica_vector_covers_dot(&volume->state.applied, other) &&
            compare_with(volume, other, delta, &done) == 0 && done != VOLUME_NEW)
            return true;
    }
    return false;
}

/* The deltas of an actor are ordered by their dots, so its nearest one decides. */
static bool is_placed_before(const struct replica_volume *volume, const struct replica_dot *dot,
                             uint64_t apply_seq)
{
    struct replica_dot found;
    for (uint64_t seq = apply_seq - 1; seq > volume->state.base_seq && apply_seq - seq <= RETRY_DISTANCE_MAX;
         seq--)
        if (replica_volume_at(volume, seq, &found) == 0 &&
            replica_actor_compare(&found.actor, &dot->actor) == 0)
            return found.seq >= dot->seq;
    return false;
}

bool replica_volume_ids_is_retry(const struct replica_volume *volume, const struct replica_delta *delta,
                                 uint64_t apply_seq)
{
    struct volume_known known;
    if (volume_ids_read(volume, &delta->commit, &known) != 0)
        return false;
    for (const struct replica_dot *other = known.dots; other < known.dots + known.n; other++) {
        enum volume_done done;
        if (is_dot(other, &delta->dot) || compare_with(volume, other, delta, &done) != 0 ||
            done != VOLUME_DONE)
            continue;
        if (apply_seq > 0 ? is_placed_before(volume, other, apply_seq)
                          : replica_vector_covers_dot(&volume->state.ordered, other) ||
                                replica_actor_compare(&other->actor, &delta->dot.actor) < 0)
            return true;
    }
    return false;
}
