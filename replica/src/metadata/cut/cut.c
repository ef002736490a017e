/* Finds a cut in a store's order of application: the phases NAMING and PLACING. */
#include "metadata/cut/cut.h"

#include "replica/error.h"
#include "replica/hlc.h"
#include "replica/origin.h"

#include <string.h>

#define PLACES_MAX 250 /* Places walked in one step; each costs two reads. */
#define IDS_MAX    250 /* Ids with the prefix that are examined; those that are not applied yet do not count. */

int replica_cut_init_commit(struct replica_cut *cut, enum replica_cut_goal goal, const char *digits)
{
    char text[2 * REPLICA_ID_SIZE + 1] = "";
    const size_t n = strlen(digits);
    if (n == 0 || n >= sizeof text)
        return REPLICA_E_INVALID;
    for (size_t i = 0; i < sizeof text - 1; i++)
        text[i] = (char)(i < n ? digits[i] : '0');
    *cut = (struct replica_cut){.goal = goal, .digits = (uint32_t)n};
    return replica_id_parse(text, &cut->stamp.commit);
}

void replica_cut_init_time(struct replica_cut *cut, enum replica_cut_goal goal, uint64_t time_ms)
{
    *cut = (struct replica_cut){.goal = goal,
                                .stamp = volume_places_last_stamp(replica_hlc_from_ms(time_ms + 1) - 1)};
}

/* A correct stamp is not in the future. Neither is it later than the time at which a commit with a higher stamp was made. If
 * the first stamp beyond the cut is correct, all commits beyond the cut came after it. */
bool replica_cut_is_misdated(const struct replica_cut *cut, uint64_t wall_ms)
{
    const uint64_t made_by_ms =
        cut->displaced_ms != 0 && cut->displaced_ms < wall_ms ? cut->displaced_ms : wall_ms;
    return replica_hlc_to_ms(cut->next_hlc) > made_by_ms + REPLICA_HLC_SKEW_MS ||
           replica_hlc_latest_ms(cut->newest.stamp.hlc) > replica_hlc_to_ms(cut->stamp.hlc);
}

static bool has_prefix(const struct replica_cut *cut, const struct replica_id *id)
{
    const uint8_t *prefix = cut->stamp.commit.bytes;
    const size_t n = cut->digits / 2;
    return memcmp(id->bytes, prefix, n) == 0 && (cut->digits % 2 == 0 || id->bytes[n] >> 4 == prefix[n] >> 4);
}

static void add_candidate(struct replica_cut *cut, const struct replica_stamp *stamp)
{
    for (size_t i = 0; i < cut->candidates_n; i++)
        if (replica_id_equal(&cut->candidates[i], &stamp->commit))
            return;
    if (cut->candidates_n < REPLICA_CUT_CANDIDATES_MAX)
        cut->candidates[cut->candidates_n++] = stamp->commit;
    cut->stamp.hlc = stamp->hlc;
}

static int find_candidates(const struct replica_volume *volume, struct replica_cut *cut, size_t *reads)
{
    struct volume_ids_scan scan;
    volume_ids_scan_open(volume, &cut->stamp.commit, &scan);
    for (size_t i = 0; i < IDS_MAX && volume_ids_scan_next(&scan) && has_prefix(cut, &scan.stamp.commit);
         i++, ++*reads)
        if (volume_ids_is_covered(&scan.known, &volume->state.applied))
            add_candidate(cut, &scan.stamp);
    return replica_scan_end(&scan.records);
}

/* The newest commit up to places.start_seq can be much older than the retention, and its id forgotten, while its tree is still kept. */
static int resolve_id(const struct replica_volume *volume, struct replica_cut *cut, size_t *reads)
{
    const struct replica_stamp *start = &volume->places.start_stamp;
    const struct replica_stamp bound = volume_places_last_stamp(start->hlc);
    int rv;
    cut->candidates_n = 0;
    if (start->hlc != 0 && replica_stamp_compare(start, &bound) != 0 && has_prefix(cut, &start->commit))
        add_candidate(cut, start);
    rv = find_candidates(volume, cut, reads);
    if (rv != 0 || cut->candidates_n != 1)
        return rv != 0 ? rv : cut->candidates_n == 0 ? REPLICA_E_NOTFOUND : REPLICA_E_EXISTS;
    cut->stamp.commit = cut->candidates[0];
    cut->candidates_n = 0;
    return 0;
}

static int begin_placing(const struct replica_volume *volume, struct replica_cut *cut, size_t *reads)
{
    const int rv = cut->digits > 0 ? resolve_id(volume, cut, reads) : 0;
    if (rv != 0)
        return rv;
    cut->phase = REPLICA_CUT_PLACING;
    cut->end_seq = volume->state.applied_seq;
    cut->walked_seq = cut->prefix_seq = cut->last_seq = cut->newest_seq = 0;
    return 0;
}

/* The places up to start_seq are known only by their highest stamp. A sweep can also move start_seq past a walk. */
static int pass_start(const struct volume_places *places, struct replica_cut *cut)
{
    if (cut->walked_seq >= places->start_seq)
        return 0;
    if (replica_stamp_compare(&places->start_stamp, &cut->stamp) > 0)
        return REPLICA_E_EXPIRED;
    cut->walked_seq = cut->prefix_seq = cut->last_seq = places->start_seq;
    cut->end_seq = cut->end_seq > places->start_seq ? cut->end_seq : places->start_seq;
    cut->newest = (struct replica_cut_commit){.stamp = places->start_stamp};
    cut->newest_seq = 0;
    return 0;
}

static void note_beyond(struct replica_cut *cut, const struct replica_delta *delta)
{
    if (cut->next_hlc == 0 || delta->stamp_hlc < cut->next_hlc)
        cut->next_hlc = delta->stamp_hlc;
    if (replica_hlc_is_displaced(delta->stamp_hlc) &&
        (cut->displaced_ms == 0 || delta->time_ms < cut->displaced_ms))
        cut->displaced_ms = delta->time_ms;
}

static void add_place(struct replica_cut *cut, const struct replica_delta *delta)
{
    const struct replica_stamp stamp = replica_delta_stamp(delta);
    const uint64_t seq = ++cut->walked_seq;
    if (replica_stamp_compare(&stamp, &cut->stamp) > 0) {
        note_beyond(cut, delta);
        return;
    }
    cut->prefix_seq += cut->prefix_seq == seq - 1;
    cut->last_seq = seq;
    if (replica_stamp_compare(&stamp, &cut->newest.stamp) <= 0 ||
        (cut->goal == REPLICA_CUT_CHANGES && delta->tag.action == REPLICA_TAG_CATALOG))
        return;
    cut->newest_seq = seq;
    cut->newest.stamp = stamp;
    if (cut->goal != REPLICA_CUT_CHANGES)
        return;
    cut->newest = (struct replica_cut_commit){.stamp = stamp,
                                              .node = delta->node,
                                              .time_ms = delta->time_ms,
                                              .op_count = delta->op_count,
                                              .byte_count = delta->byte_count,
                                              .message = replica_delta_message(delta)};
}

static int walk_places(const struct replica_volume *volume, struct replica_cut *cut, size_t *reads)
{
    struct replica_buffer record;
    struct replica_delta delta;
    int rv = pass_start(&volume->places, cut);
    replica_buffer_init(&record);
    for (size_t i = 0; rv == 0 && i < PLACES_MAX && cut->walked_seq < cut->end_seq; i++, *reads += 2) {
        rv = volume_places_read(volume, cut->walked_seq + 1, &record, &delta);
        if (rv == 0)
            add_place(cut, &delta);
    }
    replica_buffer_close(&record);
    if (rv == 0 && cut->walked_seq >= cut->end_seq)
        cut->phase = REPLICA_CUT_LISTING;
    return rv;
}

static int check_listed(const struct replica_volume *volume, const struct replica_cut *cut)
{
    struct replica_origin_listing listing;
    const int rv = replica_origin_listing(&volume->map, cut->last_seq, &listing);
    return rv == 0 && listing.stamp.hlc != 0 && !listing.is_complete ? REPLICA_E_UNLISTED : rv;
}

/* A sweep may begin between two steps, so each step checks that all versions it needs are still in the map. */
static int check_retained(const struct replica_volume *volume, const struct replica_cut *cut)
{
    /* A list of changes needs no file data. */
    const uint64_t swept =
        cut->goal == REPLICA_CUT_TREE ? replica_volume_whole_from(volume) : volume_sweep_reach(volume);
    const uint64_t oldest = swept > volume->places.start_seq ? swept : volume->places.start_seq;
    if (cut->goal == REPLICA_CUT_TREE)
        return cut->prefix_seq >= oldest ? check_listed(volume, cut) : REPLICA_E_EXPIRED;
    if (replica_stamp_is_zero(&cut->newest.stamp))
        return REPLICA_E_NOTFOUND;
    return cut->newest_seq > oldest ? 0 : REPLICA_E_EXPIRED;
}

int replica_cut_step(const struct replica_volume *volume, struct replica_cut *cut,
                     struct replica_buffer *part, size_t *reads)
{
    int rv = 0;
    if (!volume_places_are_known(volume) || volume->image_seq != 0 || volume->state.map_lost ||
        volume->state.applied_seq < cut->end_seq)
        return REPLICA_E_BUSY;
    if (cut->phase >= REPLICA_CUT_LISTING) {
        rv = check_retained(volume, cut);
        return rv != 0 ? rv : cut_list_step(volume, cut, part, reads);
    }
    if (cut->phase == REPLICA_CUT_NAMING)
        rv = begin_placing(volume, cut, reads);
    if (rv == 0)
        rv = walk_places(volume, cut, reads);
    return rv == 0 && cut->phase == REPLICA_CUT_LISTING ? check_retained(volume, cut) : rv;
}
