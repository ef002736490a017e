#include "volume/quorum/admission/quorum_possession.h"

#include "replica/mutant.h"
#include "volume/quorum/admission/quorum_admission.h"

#include <assert.h>

#define CHUNKS_REQUESTED_MAX 8
#define HALVES_REQUESTED_MAX (4 * QUORUM_HALVES_MAX)
/* For the ids of one page, which the writer may have evicted. The first may be for the ids of the pages. */
#define BASE_REQUESTS_MAX 4
#define READS_PER_PAGE    32 /* of the index, for comparing and for sharing */
#define READS_PER_MATCH   4

/* Sets of a page's chunks */

static bool has_chunk(const struct replica_chunk_set *set, uint32_t i)
{
    return (set->words[i / 64] >> i % 64 & 1) != 0;
}

static void add_chunk(struct replica_chunk_set *set, uint32_t i)
{
    set->words[i / 64] |= (uint64_t)1 << i % 64;
}

static void remove_chunk(struct replica_chunk_set *set, uint32_t i)
{
    set->words[i / 64] &= ~((uint64_t)1 << i % 64);
}

static size_t count_chunks(const struct replica_chunk_set *set)
{
    size_t n = 0;

    for (size_t word = 0; word < REPLICA_CHUNK_SET_WORDS; word++)
        n += (size_t)__builtin_popcountll(set->words[word]);
    return n;
}

static void acquit(struct possession_page *page, uint32_t i)
{
    remove_chunk(&page->by_halves, i);
    remove_chunk(&page->by_bytes, i);
    remove_chunk(&page->requested, i);
}

static void demand_bytes(struct possession_page *page, uint32_t i)
{
    acquit(page, i);
    add_chunk(&page->by_bytes, i);
}

static uint32_t chunk_number(const struct possession_page *page, uint32_t i)
{
    return page->number * REPLICA_PAGE_CHUNKS + i;
}

/* Ids */

static uint32_t count_ids(const struct replica_buffer *ids)
{
    return (uint32_t)(ids->size / REPLICA_HASH_SIZE);
}

static struct replica_hash id_at(const struct replica_buffer *ids, uint32_t i)
{
    struct replica_hash id;
    assert(i < count_ids(ids));

    memcpy(id.bytes, ids->data + (size_t)i * REPLICA_HASH_SIZE, REPLICA_HASH_SIZE);
    return id;
}

static bool is_same_id(struct replica_hash a, struct replica_hash b)
{
    return memcmp(a.bytes, b.bytes, REPLICA_HASH_SIZE) == 0;
}

/* content: the possession's own, or its base. */
static void request_ids(struct possession_page *page, const struct replica_content_id *content,
                        const struct possession_claim *claim, struct gossip_update *update)
{
    struct replica_piece piece = {REPLICA_PIECE_ROOT, 0};

    if (page->awaits_ids)
        return;
    page->awaits_ids = true;

    if (content->length <= REPLICA_PAGE_SIZE || replica_contents_has(claim->contents, content, piece))
        piece = (struct replica_piece){REPLICA_PIECE_PAGE, page->number};
    if (replica_contents_unproven_begin(claim->contents, content) == 0)
        quorum_challenge_pieces(&claim->writer, &claim->volume, content, &piece, 1, update);
}

/* What the writer owes */

static void demand_proofs(struct possession *possession, const struct replica_buffer *ids,
                          const struct replica_chunk_set *available)
{
    struct possession_page *page = &possession->page;
    struct replica_hash zeros;

    replica_merkle_zero_chunk(REPLICA_CHUNK_SIZE, &zeros);
    for (uint32_t i = 0; i < count_ids(ids); i++) {
        if (has_chunk(available, i))
            add_chunk(&page->by_bytes, i);
        else if (is_same_id(id_at(ids, i), zeros) || REPLICA_MUTANT(ADMIT_ABSENT_CHUNKS))
            continue;
        else if (quorum_halves_exist(&possession->content, chunk_number(page, i)))
            add_chunk(&page->by_halves, i);
        else
            add_chunk(&page->by_bytes, i);
    }
}

static int compare_with_store(struct possession *possession, const struct possession_claim *claim,
                              const struct replica_buffer *ids, struct gossip_update *update)
{
    struct possession_page *page = &possession->page;
    struct replica_matches matches;

    update->reads += READS_PER_PAGE;
    if (replica_contents_unproven_match(claim->contents, &possession->content, page->number, &matches) != 0)
        return REPLICA_E_AGAIN;
    demand_proofs(possession, ids, &matches.available);

    for (const struct replica_match *match = matches.similar; match < matches.similar + matches.n; match++) {
        const int may_read = claim->may_read(claim->context, &match->content, update);
        if (may_read < 0)
            return may_read;

        update->reads += READS_PER_MATCH;
        for (uint32_t i = 0; may_read > 0 && i < count_ids(ids); i++)
            if (has_chunk(&match->stored, i))
                acquit(page, i);
    }

    page->is_compared = true;
    return 0;
}

static int check_base(struct possession *possession, const struct possession_claim *claim,
                      struct gossip_update *update)
{
    const int may_read = claim->may_read(claim->context, &possession->base, update);
    if (may_read < 0)
        return may_read;

    possession->base_state = BASE_USELESS;
    if (may_read > 0 || REPLICA_MUTANT(ADMIT_BY_ANY_BASE))
        possession->base_state = BASE_READABLE;
    return 0;
}

static bool has_base_to_compare(const struct possession *possession)
{
    return possession->base_state == BASE_READABLE && !possession->page.is_compared_with_base &&
           possession->page.number < replica_merkle_pages(possession->base.length);
}

/* Returns AGAIN while the base's ids are on their way. */
static int compare_with_base(struct possession *possession, const struct possession_claim *claim,
                             const struct replica_buffer *ids, struct gossip_update *update)
{
    struct possession_page *page = &possession->page;
    struct replica_buffer base_ids = {.size = 0};

    update->reads += READS_PER_MATCH;
    const int rv = replica_contents_read_ids(claim->contents, &possession->base, page->number, &base_ids);
    for (uint32_t i = 0; rv == 0 && i < count_ids(ids) && i < count_ids(&base_ids); i++)
        if (is_same_id(id_at(ids, i), id_at(&base_ids, i)))
            acquit(page, i);
    replica_buffer_close(&base_ids);

    if (rv != 0 && (page->awaits_ids || page->base_requests++ < BASE_REQUESTS_MAX)) {
        request_ids(page, &possession->base, claim, update);
        return REPLICA_E_AGAIN;
    }
    page->is_compared_with_base = true;
    return 0;
}

static bool needs_comparing(const struct possession *possession)
{
    return !possession->page.is_compared || has_base_to_compare(possession);
}

/* Nothing references the content yet, so its ids can disappear from the store at any time. */
static int find_owed(struct possession *possession, const struct possession_claim *claim,
                     struct gossip_update *update)
{
    struct possession_page *page = &possession->page;
    const struct replica_piece piece = {REPLICA_PIECE_PAGE, page->number};
    struct replica_buffer ids = {.size = 0};

    if (!replica_contents_has(claim->contents, &possession->content, piece)) {
        request_ids(page, &possession->content, claim, update);
        return REPLICA_E_AGAIN;
    }
    if (!needs_comparing(possession))
        return 0;

    int rv = REPLICA_E_AGAIN;
    if (replica_contents_read_ids(claim->contents, &possession->content, page->number, &ids) == 0)
        rv = 0;
    if (rv == 0 && !page->is_compared)
        rv = compare_with_store(possession, claim, &ids, update);
    if (rv == 0 && has_base_to_compare(possession))
        rv = compare_with_base(possession, claim, &ids, update);
    replica_buffer_close(&ids);
    return rv;
}

/* Requests */

static void request_halves(struct possession *possession, const struct possession_claim *claim,
                           struct gossip_update *update)
{
    struct possession_page *page = &possession->page;
    uint32_t i = 0;

    while (count_chunks(&page->requested) + QUORUM_HALVES_MAX <= HALVES_REQUESTED_MAX) {
        struct quorum_halves asked = {.content = possession->content};
        for (; i < REPLICA_PAGE_CHUNKS && asked.n < QUORUM_HALVES_MAX; i++) {
            if (!has_chunk(&page->by_halves, i) || has_chunk(&page->requested, i))
                continue;
            add_chunk(&page->requested, i);
            asked.chunks[asked.n++].number = chunk_number(page, i);
        }
        if (asked.n == 0)
            return;
        quorum_halves_ask(&claim->writer, &claim->volume, &asked, update);
    }
}

static void request_chunks(struct possession *possession, const struct possession_claim *claim,
                           struct gossip_update *update)
{
    struct possession_page *page = &possession->page;
    const size_t requested_n = count_chunks(&page->requested);
    struct replica_piece pieces[CHUNKS_REQUESTED_MAX];
    size_t n = 0;

    for (uint32_t i = 0; i < REPLICA_PAGE_CHUNKS && requested_n + n < CHUNKS_REQUESTED_MAX; i++) {
        if (!has_chunk(&page->by_bytes, i) || has_chunk(&page->requested, i))
            continue;
        add_chunk(&page->requested, i);
        pieces[n++] = (struct replica_piece){REPLICA_PIECE_CHUNK, chunk_number(page, i)};
    }

    if (n > 0)
        quorum_challenge_pieces(&claim->writer, &claim->volume, &possession->content, pieces, n, update);
}

static int prove_page(struct possession *possession, const struct possession_claim *claim,
                      struct gossip_update *update)
{
    struct possession_page *page = &possession->page;
    int rv = 0;

    if (possession->base.length > 0 && possession->base_state == BASE_UNCHECKED)
        rv = check_base(possession, claim, update);
    if (rv == 0)
        rv = find_owed(possession, claim, update);
    if (rv != 0)
        return rv;

    /* The halves come first, because their answer may name a base that has the other chunks. */
    if (count_chunks(&page->by_halves) > 0) {
        request_halves(possession, claim, update);
        return REPLICA_E_AGAIN;
    }
    if (count_chunks(&page->by_bytes) > 0) {
        request_chunks(possession, claim, update);
        return REPLICA_E_AGAIN;
    }

    /* The prepare fetches whatever is not shared. */
    (void)replica_contents_unproven_accept(claim->contents, &possession->content, page->number);
    *page = (struct possession_page){.number = page->number + 1};
    return 0;
}

int quorum_possession_advance(struct possession *possession, const struct possession_claim *claim,
                              struct gossip_update *update)
{
    int rv = 0;
    while (rv == 0 && possession->page.number < replica_merkle_pages(possession->content.length)) {
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
            return REPLICA_E_AGAIN;
        }
        rv = prove_page(possession, claim, update);
    }
    return rv;
}

/* Answers */

bool quorum_possession_on_piece(struct possession *possession, const struct gossip_swarm_event *event)
{
    struct possession_page *page = &possession->page;
    const bool is_own = replica_content_id_equal(&event->content, &possession->content);
    const bool is_of_base = possession->base_state == BASE_READABLE &&
                            replica_content_id_equal(&event->content, &possession->base);

    if (event->piece.kind != REPLICA_PIECE_CHUNK) {
        if (event->code != 0 || (!is_own && !is_of_base))
            return false;
        page->awaits_ids = false;
        return true;
    }

    /* The store verifies a chunk before it finds that there is no space. */
    if (!is_own || (event->code != 0 && event->code != REPLICA_E_NOSPACE))
        return false;
    for (uint32_t chunk = event->piece.index; chunk <= event->piece.index + event->following; chunk++)
        if (chunk / REPLICA_PAGE_CHUNKS == page->number)
            acquit(page, chunk % REPLICA_PAGE_CHUNKS);
    return true;
}

/* Returns whether the chunk's halves were awaited. */
static bool take_halves(struct possession_page *page, const struct replica_buffer *ids,
                        const struct quorum_halves_chunk *chunk)
{
    const uint32_t i = chunk->number % REPLICA_PAGE_CHUNKS;

    if (chunk->number / REPLICA_PAGE_CHUNKS != page->number || !has_chunk(&page->by_halves, i))
        return false;

    const struct replica_hash id = id_at(ids, i);
    if (quorum_halves_match(chunk, &id) || REPLICA_MUTANT(ADMIT_ANY_HALVES))
        acquit(page, i);
    else
        demand_bytes(page, i);
    return true;
}

bool quorum_possession_on_halves(struct possession *possession, struct replica_contents *contents,
                                 const struct quorum_halves *halves)
{
    struct replica_buffer ids = {.size = 0};
    bool is_awaited = false;

    if (!possession->page.is_compared || !replica_content_id_equal(&halves->content, &possession->content))
        return false;

    const int rv = replica_contents_read_ids(contents, &possession->content, possession->page.number, &ids);
    for (size_t i = 0; rv == 0 && i < halves->n; i++)
        is_awaited |= take_halves(&possession->page, &ids, &halves->chunks[i]);
    replica_buffer_close(&ids);

    /* A base of one chunk would save no more than that chunk. */
    if (is_awaited && possession->base.length == 0 && halves->base.length > REPLICA_CHUNK_SIZE &&
        !replica_content_id_equal(&halves->base, &possession->content))
        possession->base = halves->base;
    return is_awaited;
}

void quorum_possession_repeat(struct possession *possession)
{
    possession->page.awaits_ids = false;
    possession->page.requested = (struct replica_chunk_set){{0}};
}

void quorum_possession_close(struct possession *possession, struct replica_contents *contents)
{
    if (possession->base_state == BASE_READABLE)
        replica_contents_unproven_end(contents, &possession->base);
    *possession = (struct possession){.base_state = BASE_UNCHECKED};
}
