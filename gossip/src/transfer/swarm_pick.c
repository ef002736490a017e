/* Which piece to ask of a holder next.
 *
 * The pages' and chunks' ids come first, as bytes cannot be verified without them; then what a reader waits
 * for and what he reads next, in order; then the chunks that fewest of the other receivers have. Of equally rare
 * ones a complete holder says which it has given least. */
#include "transfer/swarm_import.h"

#include "replica/error.h"
#include "replica/span.h"

#include "transfer/planner.h"
#include "transfer/swarm_bases.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_origin.h"
#include "transfer/swarm_slow.h"

#include <assert.h>
#include <string.h>

/* Spans of readers that one pick looks at: as many as there can be runs in flight. */
#define SPANS_MAX SWARM_PACE_MAX
/* Chunks from a reader's place on that come in order, however many have them. With only the one that he waits
 * for, 200 readers stand still for 0.15 of the time; with 9, 13 and 33, for 0.10, 0.08 and 0.11: too many leave
 * receivers with nothing to give each other. */
#define DUE_CHUNKS 13
/* Chunks for each receiver that is abreast, over which they spread what they ask of a holder that is ahead. With 2, 4
 * and 8 the last of 31 readers who come one by one takes 1.54, 1.48 and 1.42 times his bound, in the mean of nine simulated runs
 * in which those within 64 chunks counted as abreast. */
#define SPREAD_CHUNKS 8

uint32_t swarm_piece_size(const struct replica_content_id *content, uint8_t kind, uint32_t index)
{
    switch (kind) {
    case REPLICA_PIECE_ROOT:
        return replica_merkle_pages(content->length) * REPLICA_HASH_SIZE;
    case REPLICA_PIECE_PAGE:
        return replica_merkle_page_chunks(content->length, index) * REPLICA_HASH_SIZE;
    case REPLICA_PIECE_CHUNK:
        return replica_merkle_chunk_size(content->length, index);
    default:
        return 0;
    }
}

/* Choosing among chunks: 64 at a time, a bit for each. */

#define COUNT_BITS 5 /* of a number of receivers: GOSSIP_SWARM_SOURCES_MAX at most */
_Static_assert(GOSSIP_SWARM_SOURCES_MAX < 1 << COUNT_BITS, "receivers can be counted");

/* Those of the word's chunks that fewest of the other receivers have, and how many that is. Copies in other zones do
 * not count for a source in this zone. */
static uint64_t rarest(const struct swarm_holder *source, size_t word, uint64_t chunks, uint32_t *ret_copies)
{
    uint64_t counts[COUNT_BITS] = {0}; /* bit i of each chunk's number */
    *ret_copies = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &source->fetch->holders, in_fetch) {
        uint64_t carry =
            holder->state == SWARM_PARTIAL && holder->bits != NULL && (source->far || !holder->far)
                ? holder->bits[word]
                : 0;
        for (size_t i = 0; i < COUNT_BITS && carry != 0; i++) {
            uint64_t both = counts[i] & carry;
            counts[i] ^= carry;
            carry = both;
        }
    }
    for (size_t i = COUNT_BITS; i-- > 0;) {
        uint64_t fewer = chunks & ~counts[i];
        if (fewer == 0)
            *ret_copies |= 1u << i;
        else
            chunks = fewer;
    }
    return chunks;
}

/* Chunks of the word that the holder has, and that are neither here nor asked for. */
static uint64_t offered(const struct gossip_swarm *swarm, const struct swarm_holder *holder, size_t word)
{
    const struct swarm_large *large = holder->fetch->large;
    uint64_t chunks = ~(large->have[word] | large->asked[word]) & swarm_route_allowed(holder, word);
    chunks &= swarm_slow_allowed(swarm, holder, word);
    if (holder->state == SWARM_PARTIAL)
        chunks &= holder->bits == NULL ? 0 : holder->bits[word];
    if (word == large->chunks / 64)
        chunks &= ((uint64_t)1 << large->chunks % 64) - 1;
    return swarm_bit(large->pages_have, (uint32_t)(word * 64 / REPLICA_PAGE_CHUNKS)) ? chunks : 0;
}

/* What other receivers have, and will soon give a turn for. */
static uint64_t coming(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, size_t word)
{
    uint64_t patience_ms = swarm_turn_patience_ms(swarm, swarm->taking, false), chunks = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->state == SWARM_PARTIAL && holder->bits != NULL && holder->turns && !holder->far &&
            swarm_holder_usable(swarm, holder) && !swarm_slow_is(swarm, holder->peer) &&
            !swarm_wish_is_older(swarm, holder, patience_ms))
            chunks |= holder->bits[word];
    return chunks;
}

/* The first holder of a span is its writer, whose link is needed for the next spans. */
static bool spares_writer(const struct gossip_swarm *swarm, const struct swarm_holder *writer)
{
    if (&writer->in_fetch != writer->fetch->holders.first || !replica_span_is(&writer->fetch->content))
        return false;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &writer->fetch->holders, in_fetch)
        if (holder != writer && holder->state == SWARM_WHOLE && !holder->far &&
            swarm_holder_usable(swarm, holder) && !swarm_slow_is(swarm, holder->peer))
            return true;
    return false;
}

/* Those of the chunks offered that had better come from this holder. Complete ones give what nobody else has. */
static uint64_t useful(const struct gossip_swarm *swarm, const struct swarm_holder *holder, size_t word)
{
    uint64_t chunks = offered(swarm, holder, word);
    if (chunks != 0 && holder->far) /* Each zone reads a bucket itself. */
        chunks &= swarm_import_is_active(holder->fetch) && !swarm_bases_are_promising(holder->fetch)
                      ? 0
                      : swarm_zone_imports(holder, word);
    if (chunks != 0 && (holder->turns || swarm_origin_is_relay(holder)) && holder->state == SWARM_WHOLE)
        chunks &= spares_writer(swarm, holder) ? 0 : ~coming(swarm, holder->fetch, word);
    return chunks;
}

/* The rarest useful chunk in [low, end); of equals the first from `from` on, round the end. */
static bool pick_rarest(const struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t low,
                        uint32_t end, uint32_t from, uint32_t *ret_chunk)
{
    size_t first = low / 64, words = ((size_t)end + 63) / 64 - first;
    uint32_t best = UINT32_MAX;
    assert(low < end);
    if (from < low || from >= end)
        from = low;
    /* The word of `from` comes twice: first its end, and last its beginning. */
    for (size_t i = 0; i <= words; i++) {
        size_t word = first + (from / 64 - first + i) % words;
        uint64_t chunks = useful(swarm, holder, word), before = ((uint64_t)1 << from % 64) - 1;
        uint32_t copies;
        if (i == 0)
            chunks &= ~before;
        else if (i == words)
            chunks &= before;
        chunks &= swarm_bit_range(word, low, end);
        if (chunks == 0)
            continue;
        chunks = rarest(holder, word, chunks, &copies);
        if (copies >= best)
            continue;
        best = copies;
        *ret_chunk = (uint32_t)(word * 64) + (uint32_t)__builtin_ctzll(chunks);
        if (best == 0)
            break;
    }
    return best != UINT32_MAX;
}

/* Whether the holder has the ids of the page's chunks: it said so, or has any of these. */
bool swarm_pick_has_page(const struct swarm_holder *holder, uint32_t page)
{
    size_t first = (size_t)page * (REPLICA_PAGE_CHUNKS / 64),
           end = swarm_bit_words(holder->fetch->large->chunks);
    if (holder->state == SWARM_WHOLE || page < holder->ids)
        return true;
    for (size_t word = first; holder->bits != NULL && word < end && word < first + REPLICA_PAGE_CHUNKS / 64;
         word++)
        if (holder->bits[word] != 0)
            return true;
    return false;
}

static bool has_any(const struct swarm_holder *holder)
{
    for (uint32_t page = 0; page < holder->fetch->large->pages; page++)
        if (swarm_pick_has_page(holder, page))
            return true;
    return false;
}

static bool pick_page(const struct swarm_holder *holder, uint32_t page, struct swarm_run *ret_run)
{
    if (swarm_bit(holder->fetch->large->pages_asked, page) || !swarm_pick_has_page(holder, page))
        return false;
    *ret_run = (struct swarm_run){REPLICA_PIECE_PAGE, page, 0};
    return true;
}

/* Consecutive chunks that are read, or will be. */
struct span {
    uint32_t low, end;
    bool starved; /* The reader has waited for the first one too long to leave it to others. */
};

static bool extend_span(struct span *span, uint32_t low, uint32_t end, bool spans_gaps)
{
    if ((low > span->end && !spans_gaps) || end <= span->end)
        return false;
    span->end = end;
    return true;
}

/* The first span at or after `from`. False: there is none. If the whole content is fetched anyway, a span includes the
 * gaps between readers, because a wider choice spreads chunks better. */
static bool find_span(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t from,
                      struct span *ret_span)
{
    const uint32_t read_at = fetch->large->read_at, ahead_to = planner_window_end(swarm, fetch);
    const uint64_t patience_ms = (uint64_t)SWARM_PATIENCE * swarm->taking[swarm->taking[0].ms == 0].ms;
    struct span span = {.low = UINT32_MAX};
    const bool is_whole = swarm_fetch_whole(fetch);
    bool has_grown = true;
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch) {
        if (waiter->range && waiter->cursor >= from && waiter->cursor < span.low)
            span =
                (struct span){waiter->cursor, waiter->end, swarm->now_ms >= waiter->started_ms + patience_ms};
    }
    if (span.low == UINT32_MAX && read_at >= from)
        span = (struct span){.low = read_at, .end = ahead_to};
    while (has_grown && span.low < span.end) {
        has_grown = extend_span(&span, read_at, ahead_to, is_whole);
        REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
            has_grown |= waiter->range && extend_span(&span, waiter->cursor, waiter->end, is_whole);
    }
    *ret_span = span;
    return span.low < span.end;
}

/* The first useful chunk in [low, end). */
static bool pick_first(const struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t low,
                       uint32_t end, uint32_t *ret_chunk)
{
    for (uint32_t word = low / 64; word * 64 < end; word++) {
        uint64_t chunks = useful(swarm, holder, word);
        if (word == low / 64)
            chunks &= ~(((uint64_t)1 << low % 64) - 1);
        if (chunks != 0) {
            *ret_chunk = word * 64 + (uint32_t)__builtin_ctzll(chunks);
            return *ret_chunk < end;
        }
    }
    return false;
}

/* An importer that has its own share helps with the other importer's. It begins at the end of [low, end), because the
 * other importer may have requested the beginning. */
static bool pick_for_other(const struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t low,
                           uint32_t end, uint32_t *ret_chunk)
{
    const struct swarm_large *large = holder->fetch->large;
    if (!holder->far || !large->share_done || large->hurried)
        return false;
    for (size_t word = swarm_bit_words(end); word-- > low / 64;) {
        const uint64_t chunks = useful(swarm, holder, word) & swarm_bit_range(word, low, end);
        if (chunks != 0) {
            *ret_chunk = (uint32_t)(word * 64 + 63) - (uint32_t)__builtin_clzll(chunks);
            return true;
        }
    }
    return false;
}

static uint32_t draw_bit(struct gossip_swarm *swarm, uint64_t bits)
{
    assert(bits != 0);

    for (uint64_t n = gossip_random_below(&swarm->random, swarm_bit_count(&bits, 64)); n > 0; n--)
        bits &= bits - 1;
    return (uint32_t)__builtin_ctzll(bits);
}

/* A complete holder does not name a chunk again that it has given to a slow peer, so readers would each
 * notice it only when they get there. They draw among such chunks, and then exchange them. */
static bool pick_stranded(struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t low,
                          uint32_t end, uint32_t *ret_chunk)
{
    if (holder->state != SWARM_WHOLE || holder->far)
        return false;

    for (uint32_t word = low / 64; word * 64 < end; word++) {
        uint64_t chunks = swarm_slow_held(swarm, holder->fetch, word) & swarm_bit_range(word, low, end);

        if (chunks != 0)
            chunks &= useful(swarm, holder, word);
        if (chunks != 0) {
            *ret_chunk = word * 64 + draw_bit(swarm, chunks);
            return true;
        }
    }
    return false;
}

/* The holder named a chunk that this node has or expects, as it does if other complete holders give the same content. All
 * receivers would go on to the same chunk, so each draws its own instead. */
static bool is_named_in_vain(const struct gossip_swarm *swarm, const struct swarm_holder *holder,
                             uint32_t named)
{
    return !holder->far && named < holder->fetch->large->chunks &&
           (useful(swarm, holder, named / 64) >> named % 64 & 1) == 0;
}

/* A complete holder names the chunks at the front, which are of no use to readers behind it; and a receiver that is far
 * ahead names none. Importers, who ask other zones, have shares of their own. */
static bool leaves_the_choice(const struct swarm_holder *holder, uint32_t low, uint32_t end, uint32_t named)
{
    if (holder->far)
        return false;
    if (holder->state == SWARM_WHOLE)
        return swarm_origin_is_relay(holder) || (named != SWARM_FROM_ANY && (named < low || named >= end));
    return holder->present >= holder->fetch->large->present + swarm_lead(holder->fetch->large);
}

/* Readers who came later than others catch up with each other, and go on together behind those. If each asked for the chunk
 * that he needs next, all would get the same, and have nothing to give each other. So each draws where he begins to look for the
 * rarest, among so many chunks. 0: he is alone, or waits for his very first. */
static uint32_t count_spread(const struct swarm_fetch *fetch, uint32_t most)
{
    const uint32_t present = fetch->large->present, lead = swarm_lead(fetch->large);
    uint32_t n = 0;
    if (present == 0)
        return 0;
    REPLICA_LIST_EACH (const struct swarm_holder, other, &fetch->holders, in_fetch)
        if (swarm_holder_is_neighbour(other) && other->present < present + lead &&
            present < other->present + lead)
            n += SPREAD_CHUNKS * fetch->large->scale;
    return n < most ? n : most;
}

/* The longest run around that chunk which consists of `chunks` of its word, and lies in its aligned block. */
static struct swarm_run run_around(uint32_t chunk, uint64_t chunks, uint32_t length)
{
    const uint32_t block = chunk - chunk % length;
    uint32_t first = chunk, last = chunk;
    while (first > block && (chunks >> (first - 1) % 64 & 1) != 0)
        first--;
    while (last + 1 < block + length && (chunks >> (last + 1) % 64 & 1) != 0)
        last++;
    return (struct swarm_run){REPLICA_PIECE_CHUNK, first, last - first};
}

/* A run must not begin before a named chunk, because the holder is giving the earlier ones to another receiver. */
static struct swarm_run useful_run(const struct gossip_swarm *swarm, const struct swarm_holder *holder,
                                   uint32_t chunk, uint32_t low, uint32_t end, uint32_t length)
{
    return run_around(chunk, useful(swarm, holder, chunk / 64) & swarm_bit_range(chunk / 64, low, end),
                      length);
}

/* Who reads alone gets his chunks in order. Many who read the same get each chunk once from a complete holder, and
 * what that one does not give them now from each other: so the front moves on as fast as a link, and not as
 * slowly as a star. */
static bool pick_in_span(struct gossip_swarm *swarm, const struct swarm_holder *holder, struct span span,
                         uint32_t from, uint32_t length, struct swarm_run *ret_run)
{
    const struct swarm_large *large = holder->fetch->large;
    const uint32_t named = from, due = DUE_CHUNKS * large->scale;
    const uint32_t low = span.low, end = span.end;
    uint32_t limit, among, chunk;
    uint64_t awaited;
    for (uint32_t page = low / REPLICA_PAGE_CHUNKS; page * REPLICA_PAGE_CHUNKS < end; page++)
        if (!swarm_bit(large->pages_have, page) && pick_page(holder, page, ret_run))
            return true;
    limit = swarm_fetch_whole(holder->fetch) ? large->chunks : end; /* of the run */
    awaited = !span.starved ? 0
              : holder->far ? useful(swarm, holder, low / 64)
                            : offered(swarm, holder, low / 64);
    if ((awaited >> low % 64 & 1) != 0) {
        *ret_run = run_around(low, awaited & swarm_bit_range(low / 64, low, limit), length);
        return true;
    }
    among = leaves_the_choice(holder, low, end, from) ? count_spread(holder->fetch, end - low) : 0;
    if (among > 0)
        from = low + (uint32_t)gossip_random_below(&swarm->random, among);
    if (!pick_for_other(swarm, holder, low, end, &chunk) && !pick_stranded(swarm, holder, low, end, &chunk) &&
        !(among == 0 && holder->state == SWARM_PARTIAL &&
          pick_first(swarm, holder, low, end - low > due ? low + due : end, &chunk)) &&
        !pick_rarest(swarm, holder, low, end, from == SWARM_FROM_ANY ? low : from, &chunk))
        return false;
    *ret_run = useful_run(swarm, holder, chunk, chunk == named ? chunk : low, limit, length);
    return true;
}

bool swarm_pick_count_copies(const struct swarm_fetch *fetch, uint32_t chunk, uint32_t *ret_copies)
{
    uint32_t neighbours = 0;
    *ret_copies = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (swarm_holder_is_neighbour(holder)) {
            neighbours++;
            *ret_copies += swarm_holder_has(holder, chunk);
        }
    return 2 * *ret_copies >= neighbours;
}

/* Any useful chunk of the word that is as rare. The first one after a random position is mostly the same, if they are few. */
static uint32_t draw_equal(struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t chunk,
                           uint32_t low, uint32_t end)
{
    const uint32_t word = chunk / 64;
    uint32_t copies;
    uint64_t chunks =
        rarest(holder, word, useful(swarm, holder, word) & swarm_bit_range(word, low, end), &copies);
    return word * 64 + draw_bit(swarm, chunks);
}

/* Whether the holder may be the only source of a chunk for long, although it names no chunks as a complete one does. */
static bool needs_drawing(const struct swarm_holder *holder)
{
    return swarm_pool_has(holder) ||
           (swarm_holder_is_neighbour(holder) && swarm_import_is_active(holder->fetch));
}

/* Readers that load a model together need the same chunk next. If few nodes have it, these would send it to everybody,
 * and nobody would have anything to pass on. */
static bool is_contended(const struct gossip_swarm *swarm, const struct swarm_holder *holder,
                         struct swarm_run run)
{
    uint32_t copies;
    return needs_drawing(holder) && run.kind == REPLICA_PIECE_CHUNK &&
           (swarm_reader_has_company(holder->fetch) || swarm_buffer_is_passing(swarm, holder->fetch)) &&
           !swarm_pick_count_copies(holder->fetch, run.index, &copies);
}

static bool pick_for_reader(struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t from,
                            uint32_t length, struct swarm_run *ret_run)
{
    struct span span = {.end = 0};
    uint32_t chunk;
    if (holder->state == SWARM_WHOLE && swarm_reader_defers(swarm, holder->fetch))
        return false;
    for (size_t i = 0; i < SPANS_MAX && find_span(swarm, holder->fetch, span.end, &span); i++) {
        if (!pick_in_span(swarm, holder, span, from, length, ret_run))
            continue;
        if (!is_contended(swarm, holder, *ret_run))
            return true;
        if (swarm_reader_defers(swarm, holder->fetch))
            return false;
        from = span.low + (uint32_t)gossip_random_below(&swarm->random, span.end - span.low);
        if (pick_rarest(swarm, holder, span.low, span.end, from, &chunk))
            *ret_run = useful_run(swarm, holder, draw_equal(swarm, holder, chunk, span.low, span.end),
                                  span.low, span.end, length);
        return true;
    }
    return false;
}

static bool pick_whole(struct gossip_swarm *swarm, struct swarm_holder *holder, uint32_t from,
                       uint32_t length, struct swarm_run *ret_run)
{
    const struct swarm_large *large = holder->fetch->large;
    const uint32_t named = from;
    uint32_t low = large->page_low * REPLICA_PAGE_CHUNKS, end = swarm_pages_end(large) * REPLICA_PAGE_CHUNKS,
             chunk;
    for (uint32_t page = large->page_low; page < large->pages && page < swarm_pages_end(large); page++)
        if (!swarm_bit(large->pages_have, page) && pick_page(holder, page, ret_run))
            return true;
    if (end > large->chunks)
        end = large->chunks;
    if (low >= end || large->is_heir)
        return false;
    if (from == SWARM_FROM_ANY || is_named_in_vain(swarm, holder, from)) {
        if (!pick_first(swarm, holder, low, end, &low))
            return false;
        from = low + (uint32_t)gossip_random_below(&swarm->random, end - low);
    }
    if (!pick_for_other(swarm, holder, low, end, &chunk) &&
        !pick_rarest(swarm, holder, low, end, from, &chunk))
        return false;
    if (needs_drawing(holder))
        chunk = draw_equal(swarm, holder, chunk, low, end);
    *ret_run = useful_run(swarm, holder, chunk, chunk == named ? chunk : low, end, length);
    return true;
}

bool swarm_pick_needs_ids(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    struct span span;
    return large != NULL && large->ids_low < large->pages &&
           (large->ids_low < swarm_pages_end(large) || find_span(swarm, fetch, 0, &span));
}

bool swarm_pick(struct gossip_swarm *swarm, struct swarm_holder *holder, uint32_t from, uint32_t length,
                struct swarm_run *ret_run)
{
    struct swarm_fetch *fetch = holder->fetch;
    struct swarm_large *large = fetch->large;
    if (large == NULL) {
        *ret_run = (struct swarm_run){REPLICA_PIECE_CHUNK, 0, 0};
        return fetch->current == holder && fetch->requests.n == 0;
    }
    if (holder->is_member)
        return swarm_route_pick(holder, ret_run) && swarm_space_admits(swarm, fetch, ret_run);
    if (!large->root) {
        *ret_run = (struct swarm_run){REPLICA_PIECE_ROOT, 0, 0};
        return !large->root_asked && has_any(holder);
    }
    if (holder->far)
        swarm_zone_share(swarm, fetch);
    return (pick_for_reader(swarm, holder, from, length, ret_run) ||
            (swarm_fetch_whole(fetch) && pick_whole(swarm, holder, from, length, ret_run))) &&
           (ret_run->kind != REPLICA_PIECE_CHUNK ||
            (!swarm_bases_have_better_source(swarm, holder) && swarm_space_admits(swarm, fetch, ret_run)));
}
