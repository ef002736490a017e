#include "volume/quorum/admission/quorum_possession.h"

#include "volume/quorum/admission/quorum_admission.h"

#define REQUESTED_MAX   8  /* chunks in flight */
#define READS_PER_PAGE  32 /* of the index, for comparing and for sharing */
#define READS_PER_MATCH 4

static bool is_owed(const struct possession *possession, uint32_t i)
{
    return possession->owed.words[i / 64] >> i % 64 & 1;
}

static void request_ids(struct possession *possession, const struct possession_claim *claim,
                        struct gossip_update *update)
{
    const struct replica_content_id *content = &possession->content;
    struct replica_piece piece = {REPLICA_PIECE_ROOT, 0};
    if (possession->awaits_ids)
        return;
    possession->awaits_ids = true;
    if (content->length <= REPLICA_PAGE_SIZE || replica_contents_has(claim->contents, content, piece))
        piece = (struct replica_piece){REPLICA_PIECE_PAGE, possession->page};
    if (replica_contents_unproven_begin(claim->contents, content) == 0)
        quorum_challenge_pieces(&claim->writer, &claim->volume, content, &piece, 1, update);
}

static void request_chunks(struct possession *possession, const struct possession_claim *claim,
                           struct gossip_update *update)
{
    struct replica_piece pieces[REQUESTED_MAX];
    size_t n = 0;
    for (; possession->next < REPLICA_PAGE_CHUNKS && possession->requested_n < REQUESTED_MAX;
         possession->next++)
        if (is_owed(possession, possession->next)) {
            pieces[n++] = (struct replica_piece){REPLICA_PIECE_CHUNK,
                                                 possession->page * REPLICA_PAGE_CHUNKS + possession->next};
            possession->requested_n++;
        }
    if (n > 0)
        quorum_challenge_pieces(&claim->writer, &claim->volume, &possession->content, pieces, n, update);
}

static int find_owed(struct possession *possession, const struct possession_claim *claim,
                     struct gossip_update *update)
{
    struct replica_matches matches;
    update->reads += READS_PER_PAGE;
    if (replica_contents_unproven_match(claim->contents, &possession->content, possession->page, &matches) !=
        0)
        return REPLICA_E_AGAIN;
    possession->owed = matches.available;
    for (size_t i = 0; i < matches.n; i++) {
        const int rv = claim->may_read(claim->context, &matches.similar[i].content, update);
        if (rv < 0)
            return rv;
        update->reads += READS_PER_MATCH;
        for (size_t word = 0; rv > 0 && word < REPLICA_CHUNK_SET_WORDS; word++)
            possession->owed.words[word] &= ~matches.similar[i].stored.words[word];
    }
    possession->is_compared = true;
    return 0;
}

/* Nothing references the content yet, so its ids can disappear from the store at any time. */
static int prove_page(struct possession *possession, const struct possession_claim *claim,
                      struct gossip_update *update)
{
    const struct replica_piece page = {REPLICA_PIECE_PAGE, possession->page};
    int rv;
    if (!replica_contents_has(claim->contents, &possession->content, page)) {
        request_ids(possession, claim, update);
        return REPLICA_E_AGAIN;
    }
    if (!possession->is_compared && (rv = find_owed(possession, claim, update)) != 0)
        return rv;
    request_chunks(possession, claim, update);
    if (possession->requested_n > 0)
        return REPLICA_E_AGAIN;
    /* The prepare fetches whatever is not shared. */
    (void)replica_contents_unproven_accept(claim->contents, &possession->content, possession->page);
    *possession = (struct possession){.content = possession->content, .page = possession->page + 1};
    return 0;
}

int quorum_possession_advance(struct possession *possession, const struct possession_claim *claim,
                              struct gossip_update *update)
{
    int rv = 0;
    while (rv == 0 && possession->page < replica_merkle_pages(possession->content.length)) {
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
            return REPLICA_E_AGAIN;
        }
        rv = prove_page(possession, claim, update);
    }
    return rv;
}

/* The store verifies a chunk before it finds that there is no space. */
bool quorum_possession_on_piece(struct possession *possession, const struct gossip_swarm_event *event)
{
    if (!replica_content_id_equal(&event->content, &possession->content))
        return false;
    if (event->piece.kind != REPLICA_PIECE_CHUNK) {
        possession->awaits_ids = possession->awaits_ids && event->code != 0;
        return event->code == 0;
    }
    if (event->code != 0 && event->code != REPLICA_E_NOSPACE)
        return false;
    for (uint32_t chunk = event->piece.index; chunk <= event->piece.index + event->following; chunk++) {
        const uint32_t i = chunk % REPLICA_PAGE_CHUNKS;
        if (chunk / REPLICA_PAGE_CHUNKS == possession->page && is_owed(possession, i)) {
            possession->owed.words[i / 64] &= ~((uint64_t)1 << i % 64);
            possession->requested_n -= i < possession->next;
        }
    }
    return true;
}

void quorum_possession_repeat(struct possession *possession)
{
    possession->awaits_ids = false;
    possession->next = possession->requested_n = 0;
}
