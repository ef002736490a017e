/* What must hold between steps, for tests and the simulator. */
#include "transfer/planner.h"
#include "transfer/swarm.h"
#include "transfer/swarm_import_job.h"

#include <assert.h>

/* What was evicted is not offered to others. */
static void check_evicted(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    for (uint32_t chunk = 0; chunk < large->chunks; chunk++) {
        const struct replica_piece piece = {REPLICA_PIECE_CHUNK, chunk};
        assert(!swarm_bit(large->have, chunk) ||
               replica_contents_has(swarm->contents, &fetch->content, piece));
    }
    for (uint32_t i = 0; i < large->news_n; i++)
        assert(swarm_bit(large->have, large->news[i]));
}

static void check_large(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    assert(swarm_bit_count(large->have, large->chunks) == large->present);
    assert(large->page_low <= large->ids_low); /* a page is complete only if its ids are known */
    assert(fetch->scanning || large->ids_low == large->pages ||
           !swarm_bit(large->pages_have, large->ids_low));
    REPLICA_LIST_EACH (const struct swarm_request, request, &fetch->requests, in_fetch) {
        assert(request->missing != 0);
        for (uint32_t i = 0; i <= request->following && request->kind == REPLICA_PIECE_CHUNK; i++)
            assert((request->missing >> i & 1) == 0 || swarm_bit(large->asked, request->index + i));
    }
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        assert(holder->news_told <= large->news_n);
        assert(holder->wished || !swarm_pool_has(holder));
        assert(holder->present == (holder->bits == NULL ? 0 : swarm_bit_count(holder->bits, large->chunks)));
    }
    assert(large->news_n == 0 || replica_list_is_linked(&large->telling));
    assert(large->prefetch == NULL || large->prefetch->fetch == fetch);
    if (large->has_lost)
        check_evicted(swarm, fetch);
}

/* Returns the bytes asked for. */
static uint64_t check_fetch(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint64_t bytes = 0;
    REPLICA_LIST_EACH (const struct swarm_request, request, &fetch->requests, in_fetch) {
        assert(request->sent);
        assert(request->holder->fetch == fetch);
        assert(request->holder->state != SWARM_BAD || request->kind == SWARM_PIECE_CONNECT);
        bytes += request->bytes;
    }
    assert(fetch->holders.n <= GOSSIP_SWARM_SOURCES_MAX);
    assert(fetch->wants > 0 || fetch->waiters.n > 0 || fetch->large->reads_until_ms > 0);
    /* Somebody will come back to it: an answer, a turn, or time. */
    if (fetch->requests.n == 0 && !replica_list_is_linked(&fetch->timer)) {
        bool queued = swarm_route_is_queued(fetch);
        REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
            queued = queued || replica_list_is_linked(&holder->ready);
        assert(queued);
    }
    if (fetch->large != NULL)
        check_large(swarm, fetch);
    return bytes;
}

/* Chunks that are on their way in turns, counted one by one. */
struct passing {
    uint32_t taking[2], giving[2]; /* of and to this zone, others */
    size_t giving_far;             /* with the slow ones */
};

static void count_uploads(const struct replica_list *list, struct passing *passing)
{
    REPLICA_LIST_EACH (const struct swarm_upload, upload, list, link) {
        passing->giving[upload->far] += upload->turn && !upload->slow;
        passing->giving_far += upload->far;
    }
}

static void count_of_peer(const struct swarm_peer *peer, struct passing *passing)
{
    REPLICA_LIST_EACH (const struct swarm_request, request, &peer->requests, in_peer)
        passing->taking[request->far] += request->turn && !request->slow;
    REPLICA_LIST_EACH (const struct swarm_wish, wish, &peer->wishes, in_peer) {
        passing->giving[wish->far] += wish->given;
        passing->giving_far += wish->far ? wish->given : 0;
    }
    count_uploads(&peer->queue, passing);
}

static void check_passing(const struct gossip_swarm *swarm, struct passing passing)
{
    count_uploads(&swarm->uploading, &passing);
    count_uploads(&swarm->unheard, &passing);
    for (size_t far = 0; far < 2; far++) {
        assert(passing.taking[far] == swarm->taking[far].n);
        assert(passing.giving[far] == swarm->giving[far].n);
    }
    assert(passing.giving_far == swarm->giving_far_n);
}

static void check_peer(const struct gossip_swarm *swarm, const struct swarm_peer *peer)
{
    uint64_t bytes = 0;
    uint32_t through = 0;
    assert(peer->outgoing.n == 0);
    assert(peer->batch.n == 0);
    assert((peer->untold.n > 0) == replica_list_is_linked(&peer->untold.link));
    assert((peer->pool.offers.n > 0) == replica_list_is_linked(&peer->pool.link));
    assert(peer->pool.offers.n <= peer->wished_n);
    REPLICA_LIST_EACH (const struct swarm_request, request, &peer->requests, in_peer) {
        bytes += request->bytes;
        through += request->holder->reads_through;
    }
    assert(bytes == peer->asked_bytes);
    assert(peer->requests.n == peer->asked);
    assert(through == peer->group.asked);
    assert(peer->group.relays.n <= SWARM_PEER_RELAYS_MAX);
    assert(peer->queue.n <= SWARM_QUEUE_MAX);
    assert((peer->requests.n > 0) == replica_list_is_linked(&peer->active));
    assert((peer->queue.n > 0) == replica_list_is_linked(&peer->turn));
    assert((peer->refs == 0) == replica_list_is_linked(&peer->unused));
    assert(peer->window >= 1 && peer->window <= swarm->options.outstanding);
}

static void check_places(const struct swarm_imports *imports)
{
    uint32_t places = 0, large_places = 0;

    REPLICA_LIST_EACH (const struct swarm_job, job, &imports->jobs, link) {
        if (job->request == NULL)
            assert(job->places == (job->is_abandoned ? 0 : 1));
        places += job->places;
        if (!job->is_small)
            large_places += job->places;
    }
    assert(places == imports->places);
    assert(large_places == imports->large_places);
}

void swarm_check_invariants(const struct gossip_swarm *swarm)
{
    struct passing passing = {.giving_far = 0};
    uint64_t bytes = 0;
    REPLICA_TABLE_EACH (const struct swarm_fetch, fetch, &swarm->fetches, node)
        bytes += check_fetch(swarm, fetch);
    REPLICA_TABLE_EACH (const struct swarm_peer, peer, &swarm->peers, node) {
        check_peer(swarm, peer);
        count_of_peer(peer, &passing);
    }
    check_passing(swarm, passing);
    if (swarm->imports != NULL)
        check_places(swarm->imports);
    planner_check_invariants(swarm->planner);
    assert(bytes == swarm->credit_used);
    assert(bytes <= swarm->options.credit_bytes || swarm->credit_used <= REPLICA_CHUNK_SIZE);
    assert(swarm->uploading_n <= swarm->slot_parts);
    assert(swarm->slot_parts / GOSSIP_SWARM_SLOT_PARTS <= swarm->options.upload_slots);
    assert(swarm->slot_parts / GOSSIP_SWARM_SLOT_PARTS + swarm->runs_n <= GOSSIP_UPLOADS_MAX);
    assert(swarm->queued_n <= SWARM_QUEUES_MAX);
    assert(swarm->peers.n <= SWARM_PEERS_MAX);
    assert(swarm->ledgers.n <= SWARM_LEDGERS_MAX);
}
