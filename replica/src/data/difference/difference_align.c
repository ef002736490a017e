/* Finds where the bytes of a chunk lie in its base.
 *
 * Hashes of blocks would not work, because hardly any block survives a training step. A search instead looks for a few short needles
 * near the expected place, and accepts a place at which most bytes of the surrounding sample are equal. If that fails, anchors
 * suggest other places (difference_locate.c). */
#include "data/difference/difference.h"

#define SAMPLES 4 /* of a chunk, to choose its base */
/* Differing bytes of a sample that still promise a small difference: a third of the weights. */
#define SAMPLE_DIFFERING_MAX (DIFFERENCE_SAMPLE / 6)
/* With more differing bytes, a lane is misaligned. Densely changed weights still have equal exponents. */
#define LANE_DIFFERING_MAX 40
#define NEEDLES            4
#define NEEDLE_SIZE        8
#define HITS_MAX           16 /* of one needle, which bounds the work on repetitive data */
/* Within a chunk, shifts mostly come from the padding of tensors. Only a few searches have the full reach. */
#define NEAR_REACH   ((size_t)2 << 10)
#define FAR_SEARCHES 12
#define SLAB                                                                                                 \
    ((size_t)128 << 10)    /* The base is read in such parts, because a new shift makes the rest useless. */
#define EAGER_MISSES   8   /* After so many chunks without a difference, … */
#define SAMPLED_EVERY  16  /* … only some are sampled at the last shift, … */
#define SEARCHED_EVERY 256 /* … and all bases are searched at doubling distances, up to this one. */
/* Indexing reads the bases once more, so it begins only after so many unmatched blocks, which a small dense tensor does not have. */
#define LOCATED_EVERY 64
#define PLACES_TRIED  3

struct aligner {
    struct replica_difference_coder *coder;
    const struct replica_difference_chunk *chunk;
    struct replica_content_id base;
    int64_t shift;
    size_t loaded; /* `predicted` has the base at this shift up to here. */
    unsigned far_searches;
};

static size_t count_differing(const uint8_t *a, const uint8_t *b, size_t n)
{
    uint64_t masks[DIFFERENCE_SAMPLE / DIFFERENCE_LANE];
    size_t count = 0;
    difference_masks(a, b, DIFFERENCE_LANE, n / DIFFERENCE_LANE, masks);
    for (size_t i = 0; i < n / DIFFERENCE_LANE; i++)
        count += (size_t)__builtin_popcountll(masks[i]);
    return count;
}

/* The place in the base for a place in the chunk. It may lie outside the base. */
static int64_t base_offset(const struct aligner *aligner, size_t at)
{
    return (int64_t)(aligner->chunk->index * REPLICA_CHUNK_SIZE + at) + aligner->shift;
}

static bool read_base(const struct aligner *aligner, uint64_t offset, uint8_t *data, size_t n)
{
    return aligner->chunk->read(aligner->chunk->context, &aligner->base, offset, data, n) == 0;
}

/* Searching */

/* Returns the best of the window's first `places` places for the sample, or SIZE_MAX. `needle` is an offset in the sample. */
static size_t find_needle(const uint8_t *window, size_t places, const uint8_t *sample, size_t needle)
{
    const size_t lanes = (places + DIFFERENCE_LANE - 1) / DIFFERENCE_LANE;
    uint64_t masks[2][DIFFERENCE_WINDOW / DIFFERENCE_LANE];
    size_t best = SIZE_MAX, least = SAMPLE_DIFFERING_MAX + 1, hits = 0;
    for (size_t i = 0; i < 2; i++) {
        uint8_t repeated[DIFFERENCE_LANE];
        memset(repeated, sample[needle + i], sizeof repeated);
        difference_masks(window + needle + i, repeated, 0, lanes, masks[i]);
    }
    for (size_t lane = 0; lane < lanes && hits < HITS_MAX; lane++)
        for (uint64_t equal = ~(masks[0][lane] | masks[1][lane]); equal != 0; equal &= equal - 1) {
            const size_t place = lane * DIFFERENCE_LANE + (size_t)__builtin_ctzll(equal);
            size_t differing;
            if (place >= places || memcmp(window + place + needle, sample + needle, NEEDLE_SIZE) != 0)
                continue;
            hits++;
            differing = count_differing(window + place, sample, DIFFERENCE_SAMPLE);
            best = differing < least ? place : best;
            least = replica_min(least, differing);
        }
    return best;
}

/* Looks for the sample from `at` within `reach` of its expected place, and corrects the shift. */
static bool search(struct aligner *aligner, const uint8_t *sample, size_t at, size_t reach)
{
    const int64_t expected = base_offset(aligner, at), end = expected + (int64_t)(reach + DIFFERENCE_SAMPLE);
    const uint64_t low = expected > (int64_t)reach ? (uint64_t)expected - reach : 0;
    const size_t n = end < 0 ? 0 : replica_excess(replica_min((uint64_t)end, aligner->base.length), low);
    uint8_t *window = aligner->coder->window;
    if (n < DIFFERENCE_SAMPLE || !read_base(aligner, low, window, n))
        return false;
    if (reach == 0)
        return count_differing(window, sample, n) <= SAMPLE_DIFFERING_MAX;
    for (size_t i = 0; i < NEEDLES; i++) {
        const size_t place = find_needle(window, n - DIFFERENCE_SAMPLE + 1, sample,
                                         i * (DIFFERENCE_SAMPLE - DIFFERENCE_LANE) / NEEDLES);
        if (place != SIZE_MAX) {
            aligner->shift += (int64_t)(low + place) - expected;
            return true;
        }
    }
    return false;
}

/* Tries the places of the next anchors for the block at `at`. */
static bool follow_anchors(struct aligner *aligner, size_t at)
{
    const struct difference_places *places = &aligner->coder->places;
    struct aligner other = *aligner;
    if (at + DIFFERENCE_SAMPLE > difference_size(aligner->chunk))
        return false;
    for (size_t i = 0, tried = 0; i < places->anchors.n && tried < PLACES_TRIED; i++) {
        if (places->bases[i] == NULL || places->anchors.offsets[i] < at)
            continue;
        other.base = *places->bases[i];
        other.shift = places->shifts[i];
        other.loaded = 0;
        tried++;
        if (search(&other, aligner->coder->actual + at, at, 0)) {
            *aligner = other;
            return true;
        }
    }
    return false;
}

/* Choosing the base */

struct samples {
    size_t at[SAMPLES];
    uint8_t bytes[SAMPLES][DIFFERENCE_SAMPLE];
};

static bool read_samples(const struct replica_difference_chunk *chunk, struct samples *ret_samples)
{
    const size_t step = difference_size(chunk) / SAMPLES;
    if (step < DIFFERENCE_SAMPLE)
        return false;
    for (size_t i = 0; i < SAMPLES; i++) {
        ret_samples->at[i] = i * step + (step - DIFFERENCE_SAMPLE) / 2;
        if (chunk->read(chunk->context, &chunk->content,
                        chunk->index * REPLICA_CHUNK_SIZE + ret_samples->at[i], ret_samples->bytes[i],
                        DIFFERENCE_SAMPLE) != 0)
            return false;
    }
    return true;
}

/* A search is expensive, so it uses every second sample. */
static bool has_sample(struct aligner *aligner, const struct samples *samples, bool searches)
{
    for (size_t i = 0; i < SAMPLES; i++)
        if (search(aligner, samples->bytes[i], samples->at[i], 0))
            return true;
    for (size_t i = 0; searches && i < SAMPLES; i += 2)
        if (search(aligner, samples->bytes[i], samples->at[i], DIFFERENCE_REACH))
            return true;
    return false;
}

/* Data that follows a large insertion or removal keeps its distance from the end of the file. */
static bool try_base(struct aligner *aligner, const struct samples *samples,
                     const struct replica_content_id *base)
{
    aligner->base = *base;
    aligner->shift = 0;
    if (has_sample(aligner, samples, true))
        return true;
    aligner->shift = (int64_t)base->length - (int64_t)aligner->chunk->content.length;
    return (aligner->shift > (int64_t)DIFFERENCE_REACH || aligner->shift < -(int64_t)DIFFERENCE_REACH) &&
           has_sample(aligner, samples, true);
}

bool difference_align_choose(struct replica_difference_coder *coder,
                             const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                             struct replica_difference_match *match)
{
    const uint32_t misses = match->misses;
    const bool searches = (misses & (misses - 1)) == 0 || misses % SEARCHED_EVERY == 0;
    const bool is_known = replica_bases_have(bases, &match->base);
    struct aligner aligner = {coder, chunk, .base = is_known ? match->base : bases->ids[0],
                              .shift = match->shift};
    struct samples samples;
    bool is_found;
    if (bases->n == 0 || (misses >= EAGER_MISSES && misses % SAMPLED_EVERY != 0) ||
        !read_samples(chunk, &samples))
        return false;
    is_found = has_sample(&aligner, &samples, searches && is_known);
    for (size_t i = 0; searches && !is_found && i < bases->n; i++)
        is_found = try_base(&aligner, &samples, &bases->ids[i]);
    if ((!is_found && bases->matched == 0) ||
        chunk->read(chunk->context, &chunk->content, chunk->index * REPLICA_CHUNK_SIZE, coder->actual,
                    difference_size(chunk)) != 0)
        return false;
    if (!is_found)
        difference_locate(coder, chunk, bases);
    for (size_t i = 0; !is_found && i < SAMPLES; i++)
        is_found = match->is_reordered = follow_anchors(&aligner, samples.at[i]);
    if (is_found) {
        match->base = aligner.base;
        match->shift = aligner.shift;
    }
    return is_found;
}

/* Predicting */

/* Returns how many of the n bytes from `at` the base predicts at the current shift. Only their last lane is compared. */
static size_t predict_block(struct aligner *aligner, size_t at, size_t n)
{
    struct replica_difference_coder *coder = aligner->coder;
    const int64_t offset = base_offset(aligner, at);
    const size_t left = offset < 0 ? 0 : replica_excess(aligner->base.length, (uint64_t)offset);
    n = replica_min(n, left);
    if (n > 0 && at + n > aligner->loaded) {
        const size_t slab = replica_min(replica_min(SLAB, left), difference_size(aligner->chunk) - at);
        if (!read_base(aligner, (uint64_t)offset, coder->predicted + at, slab)) {
            aligner->base.length = 0; /* The rest is literal. */
            return 0;
        }
        aligner->loaded = at + slab;
    }
    if (n < DIFFERENCE_LANE)
        return n;
    at += n - DIFFERENCE_LANE;
    return count_differing(coder->actual + at, coder->predicted + at, DIFFERENCE_LANE) <= LANE_DIFFERING_MAX
               ? n
               : 0;
}

/* The block at `at` may contain the place where the shift changes, so the sample is the next block. */
static bool realign(struct aligner *aligner, size_t at)
{
    const uint8_t *actual = aligner->coder->actual;
    const int64_t before = aligner->shift;
    at += DIFFERENCE_SAMPLE;
    if (at + DIFFERENCE_SAMPLE > difference_size(aligner->chunk))
        return false;
    if (!search(aligner, actual + at, at, NEAR_REACH) && aligner->far_searches++ < FAR_SEARCHES)
        (void)search(aligner, actual + at, at, DIFFERENCE_REACH);
    if (aligner->shift != before)
        aligner->loaded = 0;
    return aligner->shift != before;
}

/* Looks for a new place after so many unmatched blocks in a row. Searches are repeated at doubling distances. */
static bool relocate(struct aligner *aligner, const struct replica_bases *bases,
                     struct replica_difference_match *match, size_t at, size_t unmatched)
{
    const bool is_due = (unmatched & (unmatched - 1)) == 0;
    if (bases->matched > 0 &&
        (unmatched < LOCATED_EVERY ? is_due && match->is_reordered : unmatched % LOCATED_EVERY == 0)) {
        difference_locate(aligner->coder, aligner->chunk, bases);
        if (follow_anchors(aligner, at + DIFFERENCE_SAMPLE)) {
            match->is_reordered = true;
            return true;
        }
    }
    return is_due && realign(aligner, at);
}

static bool add_segment(struct difference_record *record, struct difference_segment segment)
{
    struct difference_segment *last =
        record->segments_n == 0 ? NULL : &record->segments[record->segments_n - 1];
    if (last != NULL && last->is_literal == segment.is_literal &&
        (segment.is_literal || (last->base == segment.base && last->offset + last->size == segment.offset)))
        last->size += segment.size;
    else if (record->segments_n < DIFFERENCE_SEGMENTS_MAX)
        record->segments[record->segments_n++] = segment;
    else
        return false;
    return true;
}

static bool add_copy(const struct aligner *aligner, size_t at, size_t n)
{
    struct difference_record *record = &aligner->coder->record;
    struct difference_segment segment = {.size = (uint32_t)n, .offset = (uint64_t)base_offset(aligner, at)};
    while (segment.base < record->bases.n &&
           !replica_content_id_equal(&record->bases.ids[segment.base], &aligner->base))
        segment.base++;
    if (segment.base == record->bases.n)
        replica_bases_add(&record->bases, &aligner->base);
    return add_segment(record, segment);
}

static bool add_literal(struct replica_difference_coder *coder, size_t at, size_t n)
{
    memcpy(coder->predicted + at, coder->actual + at, n);
    memcpy(coder->streams[DIFFERENCE_LITERALS] + coder->streams_n[DIFFERENCE_LITERALS], coder->actual + at,
           n);
    coder->streams_n[DIFFERENCE_LITERALS] += n;
    return add_segment(&coder->record, (struct difference_segment){.size = (uint32_t)n, .is_literal = true});
}

bool difference_align_predict(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                              struct replica_difference_match *match)
{
    const size_t size = difference_size(chunk);
    struct aligner aligner = {coder, chunk, .base = match->base, .shift = match->shift};
    size_t unmatched = 0; /* blocks in a row */
    coder->record.bases.n = coder->record.segments_n = coder->streams_n[DIFFERENCE_LITERALS] = 0;
    for (size_t at = 0; at < size;) {
        const size_t block = replica_min(DIFFERENCE_SAMPLE, size - at);
        size_t n = predict_block(&aligner, at, block);
        bool fits;
        if (n == 0 && relocate(&aligner, bases, match, at, unmatched))
            n = predict_block(&aligner, at, block);
        fits = n > 0 ? add_copy(&aligner, at, n) : add_literal(coder, at, block);
        if (!fits || coder->streams_n[DIFFERENCE_LITERALS] > difference_size_max(size))
            return false;
        unmatched = n > 0 ? 0 : unmatched + 1;
        at += n > 0 ? n : block;
    }
    match->base = aligner.base;
    match->shift = aligner.shift;
    return true;
}
