/* The log's beginning. It moves in two turns:
 *
 *   cut     one small record raises the base: from then on nobody reads below it
 *   clean   (volume->cleaning) what lies below leaves the log in bounded pieces, after a restart too
 *
 * The next cut waits until all is clean, because log_bytes, which tells how much is to go, counts what has
 * not left yet. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/volume_ids.h"

#include <assert.h>
#include <string.h>

#define PLACES_MAX  64  /* cut in one step: each costs two reads */
#define RECORDS_MAX 200 /* removed in one step */
/* An eighth is made free at once, so that not every commit is followed by a cut and its checkpoint */
#define FREED_SHARE 8

/* Cutting */

/* Takes the oldest place out of the log. Errors: NOTFOUND, it has to stay, as somebody still needs it;
 * CORRUPT, IO, NOMEM. */
static int cut_one(struct replica_volume *volume, const struct replica_vector *kept, uint64_t *ret_bytes,
                   struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_buffer record;
    struct replica_delta delta;
    struct replica_dot dot;
    int rv;
    assert(state->base_seq < state->applied_seq);
    rv = replica_volume_at(volume, state->base_seq + 1, &dot);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
    if (kept != NULL && !replica_vector_covers_dot(kept, &dot))
        return REPLICA_E_NOTFOUND;
    replica_buffer_init(&record);
    rv = replica_volume_read(volume, &dot, &record);
    if (rv == 0 && replica_delta_decode(record.data, record.size, &delta) == 0) {
        *ret_bytes += replica_volume_bytes_of(&delta, record.size);
        volume_places_keep_summary(volume, state->base_seq + 1, &delta, log);
    } else if (rv == 0 || rv == REPLICA_E_NOTFOUND) {
        rv = REPLICA_E_CORRUPT;
    }
    replica_buffer_close(&record);
    if (rv == 0 && dot.actor.epoch > 1) { /* all of earlier epochs has its place before */
        const struct replica_vector before = {.since = dot.actor.epoch};
        rv = replica_vector_join(&state->base, &before);
    }
    if (rv == 0)
        rv = replica_vector_raise(&state->base, &dot.actor, dot.seq);
    if (rv == 0)
        state->base_seq++;
    return rv;
}

static uint64_t last_to_go(const struct replica_volume_state *state)
{
    return REPLICA_MUTANT(TRUNCATE_BEFORE_MAP_SYNCED) ? state->applied_seq : state->checkpoint_seq;
}

static bool is_too_long(const struct replica_volume *volume, uint64_t bytes_max, uint64_t upto_seq)
{
    const struct replica_volume_state *state = &volume->state;
    return state->base_seq < last_to_go(state) &&
           (state->log_bytes > bytes_max || state->base_seq < upto_seq);
}

static int cut(struct replica_volume *volume, uint64_t bytes_max, uint64_t upto_seq,
               const struct replica_vector *kept, size_t *reads, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    uint64_t last = last_to_go(state), before = state->base_seq, bytes = 0;
    uint64_t goal =
        state->log_bytes > bytes_max ? state->log_bytes - (bytes_max - bytes_max / FREED_SHARE) : 0;
    int rv = 0;
    assert(last <= state->applied_seq);
    assert(!volume->cleaning); /* what was cut before has left the log: it is counted in log_bytes */
    for (size_t i = 0; i < PLACES_MAX && rv == 0 && state->base_seq < last; i++) {
        if (bytes >= goal && state->base_seq >= upto_seq)
            break;
        rv = cut_one(volume, kept, &bytes, log);
        *reads += 2;
    }
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    if (state->base_seq == before)
        return 0;
    volume->cleaning = true;
    replica_volume_write_head(volume, log);
    return REPLICA_E_AGAIN;
}

/* Cleaning */

static int remove_delta(struct replica_volume *volume, const uint8_t *record, size_t n,
                        struct replica_kv_batch *log)
{
    struct replica_delta delta;
    bool twin = true;
    int rv = 0;
    if (replica_delta_decode(record, n, &delta) != 0)
        return REPLICA_E_CORRUPT;
    if (delta.ops == NULL) /* Another dot of the commit may share the op list. */
        rv = replica_volume_ids_is_in_log(volume, &delta.commit, &twin);
    if (!twin)
        replica_volume_need_remove(volume, &delta.commit, &delta.ops_content, log);
    volume_count_out(volume, replica_volume_bytes_of(&delta, n));
    return rv;
}

static void clean_delta(struct replica_volume *volume, struct replica_scan *scan,
                        struct replica_kv_batch *log)
{
    struct replica_dot dot;
    replica_log_key_dot_decode(scan->rest, &dot);
    /* The deltas between the base and what is stored stay. Any beyond were left by a rewind. */
    if (!replica_vector_covers_dot(&volume->state.base, &dot) &&
        replica_vector_covers_dot(&volume->state.stored, &dot)) {
        const uint64_t stored = replica_vector_get(&volume->state.stored, &dot.actor);
        dot.seq = stored == REPLICA_SEQ_ALL ? stored : stored + 1;
        const struct replica_log_key key = replica_log_key_delta(&volume->state.id, &dot);
        replica_scan_seek(scan, key.bytes, key.size);
        return;
    }
    scan->rv = remove_delta(volume, scan->value, scan->value_n, log);
    replica_kv_batch_delete(log, scan->key, scan->key_n);
}

static int clean_deltas(struct replica_volume *volume, size_t *n, struct replica_kv_batch *log)
{
    static const struct replica_dot first;
    const struct replica_log_key key = replica_log_key_delta(&volume->state.id, &first);
    struct replica_scan scan =
        MAP_SCAN_FROM(volume->log, key, key.size - REPLICA_LOG_DOT_SIZE, REPLICA_LOG_DOT_SIZE);
    for (; *n < RECORDS_MAX && replica_scan_next(&scan) && scan.key_n == key.size; ++*n)
        clean_delta(volume, &scan, log);
    return replica_scan_end(&scan);
}

static int clean_order(const struct replica_volume *volume, size_t *n, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_order(&volume->state.id, 0);
    struct replica_scan scan = MAP_SCAN_FROM(volume->log, key, key.size - 8, 8);
    for (; *n < RECORDS_MAX && replica_scan_next(&scan) && scan.rest_n == 8 &&
           map_key_number(&scan) <= volume->state.base_seq;
         ++*n)
        replica_kv_batch_delete(log, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

static int clean(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log)
{
    size_t n = 0;
    int rv = clean_deltas(volume, &n, log);
    if (rv == 0)
        rv = clean_order(volume, &n, log);
    *reads += n;
    if (rv != 0)
        return rv;
    replica_volume_write_head(volume, log);
    volume->cleaning = n == RECORDS_MAX;
    return REPLICA_E_AGAIN; /* there may be more to cut */
}

int replica_volume_truncate(struct replica_volume *volume, uint64_t bytes_max, uint64_t upto_seq,
                            const struct replica_vector *kept, size_t *reads, struct replica_kv_batch *log)
{
    int rv = volume_places_advance(volume, reads, log);
    if (rv != 0)
        return rv;
    if (volume->cleaning)
        return clean(volume, reads, log);
    if (is_too_long(volume, bytes_max, upto_seq))
        rv = cut(volume, bytes_max, upto_seq, kept, reads, log);
    return rv;
}
