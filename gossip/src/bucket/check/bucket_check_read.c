/* The stage READING. The data does not enter the store, so its size does not matter, and nothing is evicted for it.
 *
 * The locations of a *batch* of contents are read in the order of their objects and offsets, so that small files share
 * requests. The ids of a content may therefore arrive after its chunks. So each location first gets its *proof*: the
 * bytes of its ids, and the hashes of its chunks. The proofs are judged when the whole batch has been read.
 *
 * Wrong leaf ids lose no data, but they make a scattered read download 16 times as much. So their object counts as
 * bad too, and is replaced.
 *
 *   COLLECTING ─▸ READING ─▸ HEADS ─▸ JUDGING ─▸ PROMOTING ─▸ the next batch */
#include "bucket/check/bucket_check.h"

#include "bucket/write/bucket_register.h"
#include "replica/merkle.h"
#include "replica/mutant.h"
#include "replica/object_head.h"

#include <stdlib.h>

#define BATCH_LOCATIONS 8192  /* A batch ends after the content that reaches one of these limits. */
#define BATCH_SLOTS     65536 /* 2 MiB of hashes */
#define RANGE_BYTES     ((uint64_t)8 << 20)
#define RANGE_GAP_BYTES ((uint64_t)256 << 10) /* Reading so much takes less time than another request. */
#define RANGES_MAX      8
#define BYTES_PER_READ  8192 /* Hashing so much takes as long as a read of the map. */
#define PROMOTED_MAX    256  /* claims in one commit, whose op list must fit into its record */
/* A claimant can replace its object until the URL has expired. The margin is for clocks, and for the time until it was signed. */
#define URL_LIFETIMES 2

struct reading {
    struct replica_location location;
    uint8_t *proof; /* owned */
    enum { READING_UNJUDGED, READING_GOOD, READING_BAD } verdict;
};

/* A slot of a reading, in the order in which they are read. */
struct place {
    size_t index;
    uint32_t slot; /* from the first one of its location */
};

/* One request. It has the slots from `next` up to `end`. A chunk with a prefix is alone in its range, and has one request
 * for each part in turn. A request for a head stands for all readings of that object. */
struct range {
    struct check *check;
    enum { RANGE_FREE, RANGE_REQUESTED, RANGE_ARRIVED } state;
    struct place next, end;
    uint64_t offset;
    uint32_t parts; /* that have been requested */
    struct replica_buffer bytes;
};

struct check_reading {
    enum { PHASE_COLLECTING, PHASE_READING, PHASE_HEADS, PHASE_JUDGING, PHASE_PROMOTING } phase;
    bool is_last;
    uint64_t wall_ms;         /* before its first request */
    struct reading *readings; /* by content, and then by slot */
    size_t n, capacity, slots, at;
    struct reading **sorted;
    struct place requested;
    struct range ranges[RANGES_MAX];
    bool is_waiting; /* for any range; this counts as one call */
};

/* Proofs */

static uint32_t id_slots_of(uint64_t length)
{
    return replica_extent_slots(length) - replica_merkle_chunks(length);
}

/* Where the proof of a location's slot begins. The slot may be the one after its last. */
static size_t proof_offset(const struct replica_extent *extent, uint32_t slot)
{
    const uint32_t id_slots = id_slots_of(extent->content.length),
                   own = extent->first < id_slots ? id_slots - extent->first : 0,
                   ids = slot < own ? slot : own;
    const struct replica_extent before = {.content = extent->content, .first = extent->first, .count = ids};
    return (ids == 0 ? 0 : (size_t)replica_extent_size(&before)) + (size_t)(slot - ids) * REPLICA_HASH_SIZE;
}

/* data: the slot's bytes; NULL in a hole. */
static void prove_slot(struct reading *reading, uint32_t slot, const uint8_t *data)
{
    const struct replica_extent *extent = &reading->location.extent;
    const struct replica_piece piece = replica_extent_piece(extent->content.length, extent->first + slot);
    const size_t at = proof_offset(extent, slot);
    struct replica_hash hash;
    if (piece.kind == REPLICA_PIECE_CHUNK && data == NULL)
        replica_merkle_zero_chunk(replica_merkle_chunk_size(extent->content.length, piece.index), &hash);
    else if (piece.kind == REPLICA_PIECE_CHUNK)
        replica_merkle_chunk(data, replica_merkle_chunk_size(extent->content.length, piece.index), &hash);
    if (piece.kind == REPLICA_PIECE_CHUNK)
        memcpy(reading->proof + at, hash.bytes, sizeof hash.bytes);
    else if (data != NULL)
        memcpy(reading->proof + at, data, proof_offset(extent, slot + 1) - at);
}

/* Collecting */

struct collecting {
    struct gossip_bucket *bucket;
    struct check *check;
};

static int add_reading(void *context, const struct replica_location *location)
{
    struct check *check = ((struct collecting *)context)->check;
    struct check_reading *batch = check->reading;
    struct reading reading = {.location = *location};
    if (location->is_retired || bucket_id_set_find_object(&check->bad_objects, location) != NULL)
        return 0;
    reading.proof = calloc(1, proof_offset(&location->extent, location->extent.count));
    if (reading.proof == NULL ||
        replica_grow(&batch->readings, batch->n, &batch->capacity, sizeof reading) != 0) {
        free(reading.proof);
        return REPLICA_E_NOMEM;
    }
    for (uint32_t slot = 0; location->extent.is_hole && slot < location->extent.count; slot++)
        prove_slot(&reading, slot, NULL);
    batch->readings[batch->n++] = reading;
    batch->slots += location->extent.count;
    return 0;
}

static int add_content(void *context, const struct replica_content_id *content)
{
    const struct collecting *collecting = context;
    const struct replica_volume *replica = bucket_replica(collecting->bucket, collecting->check->volume);
    return replica_catalog_locations(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                     content, &collecting->bucket->update->reads, add_reading, context);
}

static int compare_places(const void *a, const void *b)
{
    const struct replica_location *one = &(*(struct reading *const *)a)->location,
                                  *two = &(*(struct reading *const *)b)->location;
    const int order = replica_id_compare(&one->object, &two->object);
    return order != 0 ? order
                      : (one->extent.offset > two->extent.offset) - (one->extent.offset < two->extent.offset);
}

static int collect_readings(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;
    const int rv =
        bucket_check_walk(bucket, check, check->path, add_content, &(struct collecting){bucket, check});
    batch->is_last = rv == 0;
    if ((rv != 0 && rv != REPLICA_E_AGAIN) ||
        (rv != 0 && batch->n < BATCH_LOCATIONS && batch->slots < BATCH_SLOTS))
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    batch->sorted = calloc(batch->n + 1, sizeof(struct reading *));
    if (batch->sorted == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < batch->n; i++)
        batch->sorted[i] = &batch->readings[i];
    qsort(batch->sorted, batch->n, sizeof(struct reading *), compare_places);
    batch->wall_ms = bucket->time.wall_ms;
    batch->phase = PHASE_READING;
    return 0;
}

/* Reading */

static struct replica_extent extent_at(const struct check_reading *batch, struct place place)
{
    const struct replica_extent *extent = &batch->sorted[place.index]->location.extent;
    return replica_extent_part(extent, extent->first + place.slot, 1);
}

/* Holes are skipped. */
static struct place first_place_from(const struct check_reading *batch, struct place place)
{
    while (place.index < batch->n && (batch->sorted[place.index]->location.extent.is_hole ||
                                      place.slot == batch->sorted[place.index]->location.extent.count))
        place = (struct place){place.index + 1, 0};
    return place;
}

static struct place place_after(const struct check_reading *batch, struct place place)
{
    return first_place_from(batch, (struct place){place.index, place.slot + 1});
}

static bucket_done_fn on_range;

static int request_bytes(struct gossip_bucket *bucket, struct range *range, struct replica_object_range bytes)
{
    char key[REPLICA_CATALOG_KEY_SIZE];
    replica_catalog_object_key(&bytes.object, key);
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_GET, bucket_entry(bucket, range->check->volume), key);
    if (order != NULL) {
        order->offset = bytes.offset;
        order->size = bytes.size;
    }
    range->state = RANGE_REQUESTED;
    range->parts++;
    return bucket_call_shell(bucket, order, on_range, range);
}

/* An object that has gone since the listing yields no bytes, so all its slots are wrong. */
static int on_range(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct range *range = context;
    struct check *check = range->check;
    check->calls_n -= check->reading->is_waiting;
    check->reading->is_waiting = false;
    check->totals.read_bytes += answer->size;
    range->state = RANGE_ARRIVED;
    bucket->update->again = true;
    if (answer->code != 0 && answer->code != REPLICA_E_NOTFOUND)
        bucket_check_fail(bucket, check, answer->code, answer->reason);
    return answer->code != 0 ? 0 : replica_buffer_append(&range->bytes, answer->data, answer->size);
}

static int request_range(struct gossip_bucket *bucket, struct check *check, struct range *range)
{
    struct check_reading *batch = check->reading;
    const struct replica_location *first = &batch->sorted[batch->requested.index]->location;
    const struct replica_id *object = &first->object;
    const uint64_t offset = extent_at(batch, batch->requested).offset;
    uint64_t end = offset;
    *range = (struct range){.check = check, .next = batch->requested, .offset = offset};
    if (first->extent.prefix.n > 0) {
        range->end = batch->requested = place_after(batch, batch->requested);
        return request_bytes(bucket, range, replica_catalog_part(first, 0));
    }
    for (; batch->requested.index < batch->n; batch->requested = place_after(batch, batch->requested)) {
        const struct replica_extent slot = extent_at(batch, batch->requested);
        const uint64_t slot_end = slot.offset + replica_extent_size(&slot);
        if (!replica_id_equal(&batch->sorted[batch->requested.index]->location.object, object) ||
            slot.prefix.n > 0 || slot.offset < offset || slot.offset > end + RANGE_GAP_BYTES ||
            slot_end > offset + RANGE_BYTES)
            break;
        end = slot_end > end ? slot_end : end;
    }
    range->end = batch->requested;
    return request_bytes(bucket, range,
                         (struct replica_object_range){*object, (uint32_t)offset, (uint32_t)(end - offset)});
}

static void prove_next(struct gossip_bucket *bucket, struct check_reading *batch, struct range *range)
{
    struct reading *reading = batch->sorted[range->next.index];
    const struct replica_extent slot = extent_at(batch, range->next);
    const uint64_t at = slot.offset - range->offset,
                   size = replica_extent_prefix_size(&slot.prefix) + replica_extent_size(&slot);
    if (at + size <= range->bytes.size)
        prove_slot(reading, range->next.slot, range->bytes.data + at);
    else
        reading->verdict = READING_BAD;
    bucket->update->reads += 1 + (size_t)size / BYTES_PER_READ;
    range->next = place_after(batch, range->next);
    if (range->next.index == range->end.index && range->next.slot == range->end.slot) {
        replica_buffer_close(&range->bytes);
        range->state = RANGE_FREE;
    }
}

/* No range is free for a request, or has arrived. False: none is under way either, so the phase has ended. */
static bool wait_for_range(struct check *check)
{
    struct check_reading *batch = check->reading;

    for (size_t i = 0; i < RANGES_MAX; i++)
        batch->is_waiting = batch->is_waiting || batch->ranges[i].state == RANGE_REQUESTED;
    check->calls_n += batch->is_waiting;
    return batch->is_waiting;
}

static int read_ranges(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;
    batch->requested = first_place_from(batch, batch->requested);
    for (size_t i = 0; i < RANGES_MAX; i++)
        if (batch->ranges[i].state == RANGE_FREE && batch->requested.index < batch->n)
            return request_range(bucket, check, &batch->ranges[i]);
    for (size_t i = 0; i < RANGES_MAX; i++)
        if (batch->ranges[i].state == RANGE_ARRIVED) {
            struct range *range = &batch->ranges[i];
            const struct replica_location *location = &batch->sorted[range->next.index]->location;
            if (range->parts < replica_catalog_parts(location))
                return request_bytes(bucket, range, replica_catalog_part(location, range->parts));
            prove_next(bucket, batch, range);
            return 0;
        }
    if (!wait_for_range(check)) {
        batch->phase = PHASE_HEADS;
        batch->requested = (struct place){0};
    }
    return 0;
}

/* Heads */

/* Moves on by one object. The range stays free if that object has no leaf ids to check. */
static int request_head(struct gossip_bucket *bucket, struct check *check, struct range *range)
{
    struct check_reading *batch = check->reading;
    const struct place first = batch->requested;
    const struct replica_id *id = &batch->sorted[first.index]->location.object;
    struct replica_object object;
    bool is_covered = false;

    for (; batch->requested.index < batch->n; batch->requested.index++) {
        const struct replica_location *location = &batch->sorted[batch->requested.index]->location;
        if (!replica_id_equal(&location->object, id))
            break;
        is_covered = is_covered || replica_object_head_covers(&location->extent);
    }
    if (!is_covered)
        return 0;

    const int rv =
        bucket_register_batch_find_object(bucket, bucket_replica(bucket, check->volume), id, &object);
    if (rv == REPLICA_E_STALE || rv == REPLICA_E_NOTFOUND)
        return 0; /* The collector has replaced the object meanwhile. */
    if (rv != 0 || object.index_size <= sizeof(struct replica_leaf_ids))
        return rv;

    *range = (struct range){.check = check, .next = first, .end = batch->requested};
    return request_bytes(bucket, range, (struct replica_object_range){*id, 0, (uint32_t)object.index_size});
}

/* The proof has the hashes of the chunks as they were read. If one of them is wrong, so is the object. */
static bool has_right_leaf_ids(struct gossip_bucket *bucket, const struct reading *reading,
                               const struct replica_head_chunk *chunks, size_t n)
{
    const struct replica_extent *extent = &reading->location.extent;
    struct replica_head_cursor cursor = {0};
    const struct replica_leaf_ids *leaves;
    struct replica_extent chunk;

    while (replica_object_head_next(extent, 1, &cursor, &chunk)) {
        const uint8_t *hash = reading->proof + proof_offset(extent, chunk.first - extent->first);

        bucket->update->reads++;
        if (replica_object_head_prove(chunks, n, &chunk, (const struct replica_hash *)hash, &leaves) ==
            REPLICA_E_MISMATCH)
            return false;
    }
    return true;
}

/* Judges one reading, because thousands of a file's versions can share an object. */
static int judge_head(struct gossip_bucket *bucket, struct check_reading *batch, struct range *range)
{
    struct reading *reading = batch->sorted[range->next.index];
    struct replica_head_chunk *chunks = NULL;
    size_t n = 0;

    const int rv = replica_object_head_read(range->bytes.data, range->bytes.size, &chunks, &n);
    if (rv == REPLICA_E_NOMEM)
        return rv;
    bucket->update->reads += 1 + range->bytes.size / BYTES_PER_READ;

    /* The other codes are no damage: an older release writes no leaf ids, and a later one may use another format. */
    if (rv == REPLICA_E_MALFORMED || (rv == 0 && !has_right_leaf_ids(bucket, reading, chunks, n)))
        reading->verdict = READING_BAD;
    free(chunks);

    if (++range->next.index == range->end.index || rv != 0) {
        replica_buffer_close(&range->bytes);
        range->state = RANGE_FREE;
    }
    return 0;
}

static int read_heads(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;

    for (struct range *range = batch->ranges; range < batch->ranges + RANGES_MAX; range++) {
        if (range->state == RANGE_FREE && batch->requested.index < batch->n)
            return request_head(bucket, check, range);
        if (range->state == RANGE_ARRIVED)
            return judge_head(bucket, batch, range);
    }

    if (!wait_for_range(check))
        batch->phase = PHASE_JUDGING;
    return 0;
}

/* Judging */

/* The ids of one content, as far as a proof has matched them. They point into proofs. */
struct tree {
    const struct replica_content_id *content;
    const struct replica_hash *page_ids, *chunk_ids[REPLICA_PAGE_CHUNKS];
};

/* The id that a piece must have; NULL: it is not known. */
static const struct replica_hash *expected_id(const struct tree *tree, struct replica_piece piece)
{
    const struct replica_hash *root = (const struct replica_hash *)tree->content->root, *ids;
    const uint64_t length = tree->content->length;
    if (piece.kind == REPLICA_PIECE_ROOT || replica_merkle_chunks(length) == 1 ||
        (piece.kind == REPLICA_PIECE_PAGE && replica_merkle_pages(length) == 1))
        return root;
    ids = piece.kind == REPLICA_PIECE_PAGE ? tree->page_ids
                                           : tree->chunk_ids[piece.index / REPLICA_PAGE_CHUNKS];
    return ids == NULL ? NULL : &ids[piece.index % REPLICA_PAGE_CHUNKS];
}

/* Judges the slots of one kind. Returns whether all that they need for that is known. */
static bool judge_slots(struct tree *tree, struct reading *reading, enum replica_piece_kind kind)
{
    const struct replica_extent *extent = &reading->location.extent;
    bool is_known = true;
    for (uint32_t slot = 0; slot < extent->count; slot++) {
        const struct replica_piece piece = replica_extent_piece(extent->content.length, extent->first + slot);
        const struct replica_hash *expected = piece.kind == kind ? expected_id(tree, piece) : NULL, *proof;
        size_t at;
        is_known = is_known && (piece.kind != kind || expected != NULL);
        if (expected == NULL)
            continue;
        at = proof_offset(extent, slot);
        proof = (const struct replica_hash *)(reading->proof + at);
        if (kind == REPLICA_PIECE_CHUNK
                ? memcmp(proof, expected, sizeof *proof) != 0
                : !replica_merkle_verify_page(expected, proof,
                                              (proof_offset(extent, slot + 1) - at) / sizeof *proof))
            reading->verdict = READING_BAD;
        else if (kind == REPLICA_PIECE_ROOT)
            tree->page_ids = proof;
        else if (kind == REPLICA_PIECE_PAGE)
            tree->chunk_ids[piece.index] = proof;
    }
    return is_known;
}

/* Only a whole chunk can be verified, so all of its parts count as bad. */
static int note_bad(struct gossip_bucket *bucket, struct check *check,
                    const struct replica_location *location)
{
    const struct replica_id key = bucket_id_set_key(&location->extent.content);
    int rv = bucket_check_note(bucket, check, &check->damaged, &key);
    for (uint32_t i = 0; rv == 0 && i < replica_catalog_parts(location); i++) {
        const struct replica_id object = replica_catalog_part(location, i).object;
        check->totals.bad_objects += !bucket_id_set_has(&check->bad_objects, &object);
        rv = bucket_check_note(bucket, check, &check->damaged, &object);
        if (rv == 0)
            rv = bucket_check_note(bucket, check, &check->bad_objects, &object);
    }
    return rv;
}

/* A location whose ids lie only in bad objects stays unjudged. */
static int judge_content(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;
    struct reading *first = &batch->readings[batch->at], *end = first;
    struct tree tree = {.content = &first->location.extent.content};
    const struct replica_id key = bucket_id_set_key(tree.content);
    int rv = 0;
    while (end < batch->readings + batch->n &&
           replica_content_id_equal(&end->location.extent.content, tree.content))
        end++;
    for (struct reading *reading = first; reading < end; reading++)
        (void)judge_slots(&tree, reading, REPLICA_PIECE_ROOT);
    for (struct reading *reading = first; reading < end; reading++)
        (void)judge_slots(&tree, reading, REPLICA_PIECE_PAGE);
    for (struct reading *reading = first; rv == 0 && reading < end; reading++) {
        const bool has_pages = tree.page_ids != NULL || replica_merkle_pages(tree.content->length) == 1;
        if (judge_slots(&tree, reading, REPLICA_PIECE_CHUNK) && has_pages &&
            reading->verdict == READING_UNJUDGED)
            reading->verdict = READING_GOOD;
        if (reading->verdict == READING_BAD)
            rv = note_bad(bucket, check, &reading->location);
        else if (reading->verdict == READING_UNJUDGED)
            rv = bucket_check_note(bucket, check, &check->unjudged, &key);
        bucket->update->reads += 1 + reading->location.extent.count / 64;
    }
    batch->at = (size_t)(end - batch->readings);
    return rv;
}

/* Promoting */

/* Errors: STALE (the object is bad or retired, or its claimant may still have replaced it), NOTFOUND, CORRUPT, IO, NOMEM. */
static int check_settled(struct gossip_bucket *bucket, const struct check *check, struct replica_id id)
{
    const uint64_t expired_ms =
        replica_catalog_object_ms(&id) + (uint64_t)URL_LIFETIMES * bucket->options.url_ms;
    struct replica_object object;
    if (bucket_id_set_has(&check->bad_objects, &id) ||
        (check->reading->wall_ms < expired_ms && !REPLICA_MUTANT(BUCKET_VERIFY_YOUNG_CLAIM)))
        return REPLICA_E_STALE;
    return bucket_register_batch_find_object(bucket, bucket_replica(bucket, check->volume), &id, &object);
}

static int promote_claim(struct gossip_bucket *bucket, struct check *check, const struct reading *reading,
                         struct replica_op_list *list)
{
    struct replica_location verified = reading->location;
    int rv = 0;
    if (reading->verdict != READING_GOOD || replica_id_is_zero(&verified.claimant))
        return 0;
    for (uint32_t i = 0; rv == 0 && i < replica_catalog_parts(&verified); i++)
        rv = check_settled(bucket, check, replica_catalog_part(&verified, i).object);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_STALE ? 0 : rv;
    verified.claimant = (struct replica_id){{0}};
    rv = replica_catalog_edit_add_location(list, &verified);
    return rv != 0 ? rv : replica_catalog_edit_remove_location(list, &reading->location);
}

/* Two stores can claim the same bytes of an object, and both claims become the same location. So it is added once. */
static bool repeats_previous(const struct check_reading *batch, size_t first)
{
    const struct replica_location *one = &batch->readings[batch->at].location;
    for (size_t i = batch->at; i > first; i--) {
        const struct replica_location *two = &batch->readings[i - 1].location;
        if (replica_content_id_equal(&one->extent.content, &two->extent.content) &&
            one->extent.first == two->extent.first && one->extent.count == two->extent.count &&
            replica_id_equal(&one->object, &two->object))
            return true;
    }
    return false;
}

static int promote_claims(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;
    const size_t first = batch->at;
    struct replica_op_list list = {.op_count = 0};
    int rv = 0;
    for (; rv == 0 && batch->at < batch->n && batch->at < first + PROMOTED_MAX &&
           (batch->at == first || bucket->update->reads < GOSSIP_STEP_READS_MAX);
         batch->at++)
        if (!repeats_previous(batch, first))
            rv = promote_claim(bucket, check, &batch->readings[batch->at], &list);
    bucket->update->reads += PROMOTED_MAX / 8;
    if (rv == 0 && list.op_count > 0) {
        check->totals.verified_claims += list.op_count / 2;
        check->calls_n++;
        rv = bucket_call_commit(bucket, &check->volume->id, &list, bucket_check_on_done, check);
    }
    replica_op_list_close(&list);
    return rv;
}

/* The stage */

int bucket_check_read(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;
    int rv = 0;
    if (batch == NULL && (batch = check->reading = calloc(1, sizeof *batch)) == NULL)
        return REPLICA_E_NOMEM;
    if (batch->phase == PHASE_COLLECTING) {
        rv = collect_readings(bucket, check);
    } else if (batch->phase == PHASE_READING) {
        rv = read_ranges(bucket, check);
    } else if (batch->phase == PHASE_HEADS) {
        rv = read_heads(bucket, check);
    } else if (batch->at < batch->n) {
        rv = batch->phase == PHASE_JUDGING ? judge_content(bucket, check) : promote_claims(bucket, check);
    } else if (batch->phase == PHASE_JUDGING) {
        batch->phase = PHASE_PROMOTING;
        batch->at = 0;
    } else if (batch->is_last) {
        return 0;
    } else {
        bucket_check_read_close(bucket, check);
    }
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

void bucket_check_read_close(struct gossip_bucket *bucket, struct check *check)
{
    struct check_reading *batch = check->reading;
    if (batch == NULL)
        return;
    for (size_t i = 0; i < RANGES_MAX; i++) {
        bucket_call_forget(bucket, &batch->ranges[i]);
        replica_buffer_close(&batch->ranges[i].bytes);
    }
    for (size_t i = 0; i < batch->n; i++)
        free(batch->readings[i].proof);
    free(batch->readings);
    free(batch->sorted);
    free(batch);
    check->reading = NULL;
}
