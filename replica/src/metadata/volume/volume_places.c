/* The stamps of the places in the order of application, for as long as their states are whole. Cuts need them.
 *
 *   places   1 … start_seq               only their highest stamp is known
 *              … base_seq                a summary is kept: the delta's record without its ops
 *              … applied_seq             the delta is in the log
 *
 * The start follows the sweep. An image, or a truncation by an earlier release, leaves places without summaries. The
 * start then moves to base_seq, and its stamp is found among the known commit ids. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/number.h"

#include <string.h>

#define PLACES_MAX 100 /* Places that the start passes in one step; each costs up to two reads. */
#define IDS_MAX    500 /* Known ids that are examined in one step. */

struct replica_stamp volume_places_last_stamp(uint64_t hlc)
{
    struct replica_stamp stamp = {.hlc = hlc};
    memset(&stamp.commit, 0xff, sizeof stamp.commit);
    return stamp;
}

static void raise_stamp(struct replica_stamp *highest, const struct replica_stamp *stamp)
{
    if (replica_stamp_compare(stamp, highest) > 0)
        *highest = *stamp;
}

static int read_summary(const struct replica_volume *volume, uint64_t seq, struct replica_buffer *ret_record)
{
    const struct replica_log_key key = replica_log_key_summary(&volume->state.id, seq);
    return replica_kv_get(volume->log, key.bytes, key.size, ret_record);
}

int volume_places_load(struct replica_volume *volume)
{
    const struct replica_log_key key = replica_log_key_start(&volume->state.id);
    struct volume_places *places = &volume->places;
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0 && value.size != 8 + REPLICA_STAMP_SIZE)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0) {
        places->start_seq = places->known_seq = replica_u64_decode(value.data);
        replica_stamp_decode(value.data + 8, &places->start_stamp);
    }
    if ((rv == 0 || rv == REPLICA_E_NOTFOUND) && places->start_seq < volume->state.base_seq) {
        rv = read_summary(volume, volume->state.base_seq, &value);
        if (rv == 0)
            places->known_seq = volume->state.base_seq;
    }
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static void save_start(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_start(&volume->state.id);
    uint8_t value[8 + REPLICA_STAMP_SIZE];
    replica_u64_encode(volume->places.start_seq, value);
    replica_stamp_encode(&volume->places.start_stamp, value + 8);
    replica_kv_batch_put(log, key.bytes, key.size, value, sizeof value);
}

void volume_places_begin_with(struct replica_volume *volume, const struct replica_stamp *stamp,
                              struct replica_kv_batch *log)
{
    volume->places.start_seq = volume->places.known_seq = 1;
    volume->places.start_stamp = *stamp;
    save_start(volume, log);
}

bool volume_places_are_known(const struct replica_volume *volume)
{
    return volume->places.known_seq >= volume->state.base_seq ||
           volume->places.start_seq >= volume->state.base_seq;
}

void volume_places_keep_summary(struct replica_volume *volume, uint64_t seq, struct replica_delta *delta,
                                struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_summary(&volume->state.id, seq);
    struct replica_buffer record;
    volume->places.known_seq = seq;
    if (seq <= volume->places.start_seq)
        return;
    delta->ops = (const uint8_t *)"";
    delta->ops_size = delta->carried_n = delta->conditions_size = 0;
    replica_vector_clear(&delta->deps);
    replica_buffer_init(&record);
    replica_delta_pack(&record, delta);
    replica_kv_batch_put(log, key.bytes, key.size, record.data, record.size);
    log->failed = log->failed || record.failed;
    replica_buffer_close(&record);
}

/* Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
static int find_place(const struct replica_volume *volume, uint64_t seq, struct replica_buffer *record,
                      struct replica_delta *ret_delta)
{
    struct replica_dot dot;
    int rv;
    if (seq <= volume->state.base_seq)
        rv = read_summary(volume, seq, record);
    else if ((rv = replica_volume_at(volume, seq, &dot)) == 0)
        rv = replica_volume_read(volume, &dot, record);
    return rv == 0 && replica_delta_decode(record->data, record->size, ret_delta) != 0 ? REPLICA_E_CORRUPT
                                                                                       : rv;
}

int volume_places_read(const struct replica_volume *volume, uint64_t seq, struct replica_buffer *record,
                       struct replica_delta *ret_delta)
{
    const int rv = find_place(volume, seq, record, ret_delta);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_EXPIRED : rv;
}

/* Moves the start towards a place: AGAIN until 0. Errors: NOTFOUND (the next place has no summary). */
static int pass_places(struct replica_volume *volume, uint64_t upto_seq, size_t *reads,
                       struct replica_kv_batch *log)
{
    struct volume_places *places = &volume->places;
    const uint64_t before = places->start_seq;
    struct replica_buffer record;
    struct replica_delta delta;
    int rv = 0;
    replica_buffer_init(&record);
    while (places->start_seq < upto_seq && places->start_seq - before < PLACES_MAX &&
           (rv = find_place(volume, places->start_seq + 1, &record, &delta)) == 0) {
        const struct replica_log_key key = replica_log_key_summary(&volume->state.id, ++places->start_seq);
        const struct replica_stamp stamp = replica_delta_stamp(&delta);
        raise_stamp(&places->start_stamp, &stamp);
        if (places->start_seq <= volume->state.base_seq)
            replica_kv_batch_delete(log, key.bytes, key.size);
        *reads += 2;
    }
    replica_buffer_close(&record);
    if (places->start_seq > before)
        save_start(volume, log);
    return rv != 0 ? rv : places->start_seq < upto_seq ? REPLICA_E_AGAIN : 0;
}

/* Searches for the highest stamp that the base covers: AGAIN until 0. */
static int search_ids(const struct replica_volume *volume, struct volume_places_search *search, size_t *reads)
{
    struct volume_ids_scan scan;
    bool has_more;
    volume_ids_scan_open(volume, &search->next, &scan);
    for (size_t i = 0; (has_more = volume_ids_scan_next(&scan)) && i < IDS_MAX; i++, ++*reads) {
        search->knows_floor = search->knows_floor || scan.stamp.hlc == volume->state.swept_floor;
        if (volume_ids_is_covered(&scan.known, &volume->state.base))
            raise_stamp(&search->highest, &scan.stamp);
    }
    if (has_more)
        search->next = scan.stamp.commit;
    const int rv = replica_scan_end(&scan.records);
    return rv != 0 ? rv : has_more ? REPLICA_E_AGAIN : 0;
}

/* Ids are forgotten only up to the floor, which is the hlc of some commit. If even that id is gone, the floor is the only
 * bound that is certain. */
static int move_to_base(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log)
{
    struct volume_places *places = &volume->places;
    struct volume_places_search *search = &places->search;
    const struct replica_stamp floor = volume_places_last_stamp(volume->state.swept_floor);
    int rv;
    if (search->base_seq != volume->state.base_seq)
        *search = (struct volume_places_search){.base_seq = volume->state.base_seq};
    rv = search_ids(volume, search, reads);
    if (rv != 0)
        return rv;
    if (!search->knows_floor && floor.hlc > 0)
        raise_stamp(&search->highest, &floor);
    places->start_seq = places->known_seq = search->base_seq;
    places->start_stamp = search->highest;
    save_start(volume, log);
    return 0;
}

int volume_places_advance(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log)
{
    /* A voter gives its history to others, so that begins after a fill, as it does after any other image. */
    const uint64_t swept =
                       replica_max(volume->swept_contents_seq, volume->ended.holds ? volume->fill_seq : 0),
                   applied = volume->state.applied_seq;
    const uint64_t upto_seq = !volume_places_are_known(volume) ? volume->state.base_seq
                              : swept < applied                ? swept
                                                               : applied;
    const int rv = pass_places(volume, upto_seq, reads, log);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    return volume->places.start_seq < volume->state.base_seq ? move_to_base(volume, reads, log)
                                                             : REPLICA_E_CORRUPT;
}
