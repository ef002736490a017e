/* Importing a content of several chunks. The *candidates* are the slots that the fetch wants next and that no peer of this
 * zone has: ids first, then what readers wait for, then their prefetch window, then the rest. The tracker grants some of
 * them, and refers to other nodes for those that are leased. The fetch connects to these nodes, and gets their chunks as in
 * any swarm. While referred slots remain missing, they become candidates again, and the tracker decides by the age of their
 * leases whether this node takes them over. */
#include "transfer/swarm_import_job.h"

#include "replica/number.h"
#include "transfer/planner.h"
#include "transfer/swarm_bases.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_slow.h"

#include <assert.h>
#include <stdlib.h>

#define REFERRED_MS     250 /* between questions about a slot that another node has leased */
#define URGENT_EXTRA    2   /* downloads beyond the window for a reader that waits */
#define RACED_PEERS_MAX 3   /* More peers than these are not slow all at once. */
#define PAGES_AHEAD     2
#define BUSY_FACTOR     8
#define LAGGING_FACTOR  4  /* This node has so many times as many chunks as a lessee that lags. */
#define SCANNED_WORDS   64 /* of one wanted range */

_Static_assert(GOSSIP_SWARM_SOURCES_MAX <= BUCKET_LEASE_STORES_MAX, "a request names all holders");

/* Whose chunks are left to the swarm. */
enum reliance { ON_ALL_PEERS, ON_IMPORTERS, ON_NOBODY };

struct plan {
    struct gossip_swarm *swarm;
    struct swarm_fetch *fetch;
    enum reliance reliance;
    struct bucket_lease_request request;
    uint32_t highest; /* No candidate is above this slot. */
    uint32_t quota;   /* the most units to lease */
    uint32_t relied; /* bit i: the i-th holder does not import, and has a wanted chunk that no importer has */
};

static uint32_t slot_of(const struct swarm_fetch *fetch, enum replica_piece_kind kind, uint32_t index)
{
    return replica_extent_slot(fetch->content.length, (struct replica_piece){kind, index});
}

/* Whether the piece is neither here nor requested. */
static bool is_open(const struct swarm_large *large, struct replica_piece piece)
{
    if (piece.kind == REPLICA_PIECE_ROOT)
        return !large->root && !large->root_asked;
    if (piece.kind == REPLICA_PIECE_PAGE)
        return large->root && !swarm_bit(large->pages_have, piece.index) &&
               !swarm_bit(large->pages_asked, piece.index);
    return swarm_bit(large->pages_have, piece.index / REPLICA_PAGE_CHUNKS) &&
           !swarm_bit(large->have, piece.index) && !swarm_bit(large->asked, piece.index);
}

static void set_asked(struct swarm_large *large, const struct replica_extent *extent, bool value)
{
    for (uint32_t slot = extent->first; slot < extent->first + extent->count; slot++) {
        const struct replica_piece piece = replica_extent_piece(extent->content.length, slot);
        if (piece.kind == REPLICA_PIECE_ROOT)
            large->root_asked = value;
        else
            swarm_bit_set(piece.kind == REPLICA_PIECE_PAGE ? large->pages_asked : large->asked, piece.index,
                          value);
    }
}

void swarm_import_large_detach(struct swarm_job *job)
{
    if (job->state == SWARM_JOB_LOADING)
        set_asked(job->import->fetch->large, &job->extents[0], false);
    else
        job->import->awaited = NULL;
    job->import = NULL;
}

uint64_t swarm_import_bytes_in_flight(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint64_t bytes = 0;
    if (fetch->import == NULL)
        return 0;
    const uint32_t first_slot = slot_of(fetch, REPLICA_PIECE_CHUNK, 0);
    REPLICA_LIST_EACH (const struct swarm_job, job, &swarm->imports->jobs, link) {
        if (job->import != fetch->import || job->extents_n == 0 || job->extents->first < first_slot)
            continue;
        for (uint32_t i = 0; i < job->extents->count; i++)
            bytes +=
                swarm_bit(fetch->large->have, job->extents->first - first_slot + i) ? 0 : REPLICA_CHUNK_SIZE;
    }
    return bytes;
}

static uint32_t position_at(const struct replica_link *due)
{
    return swarm_fetch_position(REPLICA_ITEM(due, struct swarm_import, due)->fetch);
}

/* Prefetched contents wait behind the others, in their order. */
void swarm_import_reconsider(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct replica_list *due;
    struct replica_link *before = NULL;
    if (!swarm_import_is_active(fetch) || replica_list_is_linked(&fetch->import->due))
        return;
    due = &swarm->imports->large;
    while (before != due->first) {
        struct replica_link *previous = (before == NULL ? due->first : before)->prev;
        if (position_at(previous) <= swarm_fetch_position(fetch))
            break;
        before = previous;
    }
    replica_list_insert(due, before, &fetch->import->due);
}

/* Candidates */

static bool is_before_bucket(const struct swarm_holder *holder)
{
    return !holder->far || swarm_bases_are_promising(holder->fetch);
}

/* A complete peer that gives no turn may just have a crowd to serve. race_peers deals with it. */
static bool is_too_slow(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    return swarm_slow_is(swarm, holder->peer) ||
           (holder->imports && swarm_slow_withholds_turn(swarm, holder));
}

static bool is_source(const struct plan *plan, const struct swarm_holder *holder)
{
    return plan->reliance != ON_NOBODY && is_before_bucket(holder) &&
           swarm_holder_usable(plan->swarm, holder) && !is_too_slow(plan->swarm, holder);
}

static bool is_importer(const struct swarm_holder *holder)
{
    return holder->imports && holder->state == SWARM_PARTIAL;
}

static uint64_t offered(const struct swarm_holder *holder, size_t word)
{
    return holder->state == SWARM_WHOLE ? UINT64_MAX : holder->bits == NULL ? 0 : holder->bits[word];
}

/* Removes the chunks that are left to peers. */
static uint64_t leave_to_peers(struct plan *plan, size_t word, uint64_t chunks)
{
    uint64_t left = 0;
    uint32_t i = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &plan->fetch->holders, in_fetch)
        if (is_source(plan, holder) && is_importer(holder))
            chunks &= ~offered(holder, word);
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &plan->fetch->holders, in_fetch) {
        if (is_source(plan, holder) && (chunks & offered(holder, word)) != 0) {
            plan->relied |= 1u << i;
            left |= offered(holder, word);
        }
        i++;
    }
    return plan->reliance == ON_ALL_PEERS ? chunks & ~left : chunks;
}

static void add_slot(struct plan *plan, uint32_t slot)
{
    struct bucket_lease_request *request = &plan->request;
    if (request->units_n == BUCKET_LEASE_UNITS_MAX || swarm_bit(plan->fetch->import->referred, slot))
        return;
    for (size_t i = request->units_n; slot <= plan->highest && i > 0; i--)
        if (request->units[i - 1] == slot)
            return;
    request->units[request->units_n++] = slot;
    plan->highest = (uint32_t)replica_max(plan->highest, slot);
}

/* The root, or the ids of that page's chunks. */
static void add_ids(struct plan *plan, uint32_t page)
{
    const struct swarm_large *large = plan->fetch->large;
    const struct replica_piece piece = large->root ? (struct replica_piece){REPLICA_PIECE_PAGE, page}
                                                   : (struct replica_piece){REPLICA_PIECE_ROOT, 0};
    if (!is_open(large, piece))
        return;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &plan->fetch->holders, in_fetch)
        if (is_source(plan, holder) && swarm_pick_has_page(holder, page))
            return;
    add_slot(plan, slot_of(plan->fetch, piece.kind, piece.index));
}

static void add_range(struct plan *plan, uint32_t low, uint32_t end)
{
    const struct swarm_large *large = plan->fetch->large;
    const uint32_t first_slot = slot_of(plan->fetch, REPLICA_PIECE_CHUNK, 0);
    for (uint32_t word = low / 64;
         word * 64 < end && word < low / 64 + SCANNED_WORDS && plan->request.units_n < BUCKET_LEASE_UNITS_MAX;
         word++) {
        const uint32_t page = word * 64 / REPLICA_PAGE_CHUNKS;
        uint64_t chunks = ~large->have[word] & swarm_bit_range(word, low, end);
        if (!swarm_bit(large->pages_have, page)) {
            add_ids(plan, page);
            continue;
        }
        chunks =
            leave_to_peers(plan, word, chunks & swarm_route_direct(plan->fetch, word)) & ~large->asked[word];
        for (; chunks != 0; chunks &= chunks - 1)
            add_slot(plan, first_slot + word * 64 + (uint32_t)__builtin_ctzll(chunks));
    }
}

static void add_candidates(struct plan *plan)
{
    const struct swarm_fetch *fetch = plan->fetch;
    const struct swarm_large *large = fetch->large;
    uint32_t ahead_to = planner_window_end(plan->swarm, fetch);
    const uint32_t pages_end = swarm_pages_end(large) * REPLICA_PAGE_CHUNKS;
    plan->request.units_n = 0;
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (waiter->range)
            add_range(plan, waiter->cursor, waiter->end);
    if (large->prefetch != NULL && large->is_read_all_over) /* The rest of a tensor is read next. */
        add_range(plan, large->last_read, large->chunks);
    /* The window moves by one chunk at a time, and each would become a request of its own. */
    if (ahead_to < large->chunks && ahead_to >= large->read_at + 2 * SWARM_IMPORT_CHUNKS)
        ahead_to -= ahead_to % SWARM_IMPORT_CHUNKS;
    /* A long window would stop for one latency at each page whose ids are missing. */
    for (uint32_t i = 1, page = ahead_to / REPLICA_PAGE_CHUNKS;
         ahead_to > large->read_at + SWARM_AHEAD_MAX && i <= PAGES_AHEAD && page + i < large->pages; i++)
        add_ids(plan, page + i);
    if (ahead_to > large->read_at)
        add_range(plan, large->read_at, ahead_to);
    if (swarm_fetch_whole(fetch))
        add_range(plan, large->page_low * REPLICA_PAGE_CHUNKS,
                  pages_end < large->chunks ? pages_end : large->chunks);
}

/* Downloads */

static bool has_any(const struct gossip_swarm *swarm, const struct replica_extent *extent)
{
    for (uint32_t slot = extent->first; slot < extent->first + extent->count; slot++)
        if (replica_contents_has(swarm->contents, &extent->content,
                                 replica_extent_piece(extent->content.length, slot)))
            return true;
    return false;
}

/* Whether the store has a piece that no event has reported. */
static bool has_unreported(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                           const struct replica_extent *extent)
{
    for (uint32_t slot = extent->first; slot < extent->first + extent->count; slot++) {
        const struct replica_piece piece = replica_extent_piece(extent->content.length, slot);
        if (is_open(fetch->large, piece) && replica_contents_has(swarm->contents, &extent->content, piece))
            return true;
    }
    return false;
}

static void finish_download(struct gossip_swarm *swarm, struct swarm_job *job,
                            const struct bucket_answer *answer)
{
    struct swarm_fetch *fetch = job->import->fetch;
    swarm_import_large_detach(job);
    if (answer->code != 0) {
        if (!swarm_import_fail(swarm, fetch, &job->download.object, answer))
            return;
    } else if (fetch->scanning || !fetch->begun) {
        return;
    } else if (has_unreported(swarm, fetch, job->extents)) {
        swarm_arrival_restart(swarm, fetch, swarm->update);
        return;
    } else if (fetch->progress_ms <= job->began_ms && !has_any(swarm, job->extents)) {
        swarm_import_futile(swarm, fetch);
        return;
    } else if (swarm->now_ms >= fetch->import->failed_ms + swarm->options.stalled_ms) {
        fetch->import->reloads = 0;
    }
    swarm_holder_ready_all(swarm, fetch);
}

static int on_downloaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct swarm_job *job = context;
    struct gossip_swarm *swarm = swarm_import_enter(bucket, job, answer);
    if (job->import != NULL)
        finish_download(swarm, job, answer);
    swarm_import_free_job(job);
    return swarm_import_leave(swarm);
}

static int on_reloaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct swarm_job *job = context;
    struct gossip_swarm *swarm = swarm_import_enter(bucket, job, answer);
    swarm->bucket_ops->locate_forget(&swarm->imports->locator, &job->content);
    if (job->import != NULL) {
        swarm_import_reconsider(swarm, job->import->fetch);
        swarm_import_large_detach(job);
    }
    swarm_import_free_job(job);
    return swarm_import_leave(swarm);
}

/* A wanted slot has no location that the fetch may use. The fetch may be gone afterwards. */
static void find_other_source(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_job *job = swarm_import_may_reload(fetch->import)
                                ? swarm_import_new_job(swarm, fetch, SWARM_JOB_RELOADING)
                                : NULL;
    if (job != NULL && swarm_import_reload(job, on_reloaded)) {
        job->import = fetch->import;
        fetch->import->awaited = job;
        return;
    }
    if (job != NULL)
        swarm_import_free_job(job);
    swarm_import_give_up(swarm, fetch);
}

/* Downloads the first of n consecutive slots that lie in one object and have space. Returns how many; 0: none can be
 * downloaded now. */
static uint32_t start_download(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                               const struct replica_location *location, uint32_t slot, uint32_t n)
{
    const struct replica_piece piece = replica_extent_piece(fetch->content.length, slot);
    const uint32_t rest = location->extent.first + location->extent.count - slot;
    struct swarm_run run = {(uint8_t)piece.kind, piece.index, (n < rest ? n : rest) - 1};
    struct replica_extent extent;
    struct swarm_job *job;
    if (piece.kind == REPLICA_PIECE_CHUNK && !swarm_space_admits_leased(swarm, fetch, &run))
        return 0;
    extent = replica_extent_part(&location->extent, slot, run.following + 1);
    job = swarm_import_new_job(swarm, fetch, SWARM_JOB_LOADING);
    if (job == NULL)
        return 0;
    job->download.object = location->object;
    if (!swarm_fetch_awaits(fetch, run))
        job->download.quiet_ms = swarm_import_pace_quiet_ms(swarm);
    if (!swarm_import_add_extent(job, &extent) || !swarm_import_download(job, on_downloaded)) {
        swarm_import_free_job(job);
        return 0;
    }
    job->import = fetch->import;
    set_asked(fetch->large, &extent, true);
    if (piece.kind == REPLICA_PIECE_CHUNK)
        swarm_import_pace_on_start(swarm, extent.count);
    return extent.count;
}

/* Leases */

/* How many units from that one on are granted, still open, and fit into one request. */
static uint32_t count_granted(const struct swarm_fetch *fetch, const uint32_t *units,
                              const struct bucket_lease_answer *answer, size_t at)
{
    const struct replica_piece first = replica_extent_piece(fetch->content.length, units[at]);
    uint32_t n = 0;
    while (n < SWARM_IMPORT_CHUNKS && at + n < answer->n &&
           answer->verdicts[at + n] == BUCKET_LEASE_GRANTED && units[at + n] == units[at] + n) {
        const struct replica_piece piece = replica_extent_piece(fetch->content.length, units[at + n]);
        if (piece.kind != first.kind || !is_open(fetch->large, piece))
            break;
        n++;
    }
    return n;
}

/* The fetch may be gone afterwards. */
static void start_granted(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                          const struct bucket_lease_request *request,
                          const struct bucket_lease_answer *answer)
{
    uint32_t jobs = 0;
    for (size_t at = 0; at < answer->n && jobs < request->most;) {
        const uint32_t n = count_granted(fetch, request->units, answer, at);
        struct replica_location location;
        uint32_t started;
        if (n == 0) {
            at++;
            continue;
        }
        if (!swarm_import_locate(swarm, fetch, request->units[at], &location)) {
            find_other_source(swarm, fetch);
            return;
        }
        started = start_download(swarm, fetch, &location, request->units[at], n);
        if (started == 0)
            return;
        at += started;
        jobs++;
    }
    swarm_import_reconsider(swarm, fetch);
}

/* A node sends news only during the fetch in which it was connected, so a quiet one is asked again what it has. */
static void connect_lessee(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                           const struct replica_id *store)
{
    struct swarm_holder *holder;
    if (replica_id_equal(store, &swarm->self))
        return;
    /* The tracker may reach a lessee that this node does not. A silent holder's leases are taken over. */
    if (!swarm_holder_is_alive(swarm, store)) {
        (void)swarm_holder_add(swarm, fetch, store, fetch->volume, SWARM_SILENT);
        return;
    }

    holder = swarm_holder_add(swarm, fetch, store, fetch->volume, SWARM_PARTIAL);
    if (holder == NULL || holder->state == SWARM_BAD || holder->state == SWARM_WHOLE)
        return;
    holder->is_lessee = true;
    if (holder->connected && !holder->wished && swarm->now_ms >= holder->heard_ms + REFERRED_MS) {
        holder->connected = false;
        if (holder->state == SWARM_LACKS)
            holder->state = SWARM_UNKNOWN;
    }
    swarm_holder_ready(swarm, holder);
}

static void follow_referrals(struct gossip_swarm *swarm, struct swarm_fetch *fetch, const uint32_t *units,
                             const struct bucket_lease_answer *answer)
{
    struct swarm_import *import = fetch->import;
    for (size_t i = 0; i < answer->n; i++)
        if (answer->verdicts[i] != BUCKET_LEASE_GRANTED) {
            swarm_bit_set(import->referred, units[i], true);
            import->referred_ms = import->referred_ms == 0 ? swarm->now_ms : import->referred_ms;
        }
    for (size_t i = 0; i < answer->stores_n; i++)
        connect_lessee(swarm, fetch, &answer->stores[i]);
}

static bool may_start(const struct swarm_fetch *fetch)
{
    return fetch->begun && !fetch->scanning && !fetch->searching;
}

static int on_leased(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct swarm_job *job = context;
    struct gossip_swarm *swarm = swarm_import_enter(bucket, job, answer);
    struct swarm_fetch *fetch = job->import == NULL ? NULL : job->import->fetch;
    struct bucket_lease_answer verdicts;
    swarm->bucket_ops->lease_read_answer(answer, job->request->units_n, job->request->most, &verdicts);
    if (fetch != NULL)
        swarm_import_large_detach(job);
    if (fetch != NULL && may_start(fetch)) {
        swarm_crowd_pause(swarm, fetch, verdicts.pause_ms);
        follow_referrals(swarm, fetch, job->request->units, &verdicts);
        start_granted(swarm, fetch, job->request, &verdicts);
    }
    swarm_import_free_job(job);
    return swarm_import_leave(swarm);
}

/* A lessee that keeps up may just have leased a long window, as the first node of a fleet does. */
static bool holds_reader_up(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;

    if (!swarm_fetch_is_urgent(fetch) || holder->present * LAGGING_FACTOR >= fetch->large->present)
        return false;

    const struct swarm_waiter *waiter = REPLICA_ITEM(fetch->waiters.first, struct swarm_waiter, in_fetch);
    return swarm->now_ms >= waiter->started_ms + REFERRED_MS;
}

/* The age at which a lease of that holder is taken over. A node that does not import will not get the chunks that it lacks.
 * One that does is given more time while it reports progress, unless a reader waits. */
static uint32_t tolerated_ms(const struct gossip_swarm *swarm, const struct swarm_holder *holder,
                             uint32_t patience_ms)
{
    /* The younger leases of a peer that was late once will probably still reach the others. */
    if (swarm_slow_may_be_cleared(swarm, holder->peer))
        return (uint32_t)swarm_slow_limit_ms(swarm, 1);
    if (holder->peer->dead || holder->state == SWARM_SILENT || holder->state == SWARM_BAD ||
        is_too_slow(swarm, holder))
        return REFERRED_MS;
    if (holder->heard_ms == 0 || (holder->state == SWARM_LACKS && holder->imports))
        return BUCKET_LEASE_NEVER;
    if (swarm_buffer_is_passing(swarm, holder->fetch)) /* The chunk of an older lease has been dropped. */
        return REFERRED_MS + 2 * swarm->imports->pace.job_ms;
    if (holder->state != SWARM_WHOLE && !holder->imports) /* The lease was granted before it said so. */
        return (uint32_t)(swarm->now_ms - holder->heard_ms) + REFERRED_MS;
    if (holder->state == SWARM_WHOLE &&
        holder->imports) /* It has just finished, and many may be waiting for it. */
        return SWARM_PATIENCE * patience_ms;
    if (swarm->imports->pace.job_ms > 0 && holds_reader_up(swarm, holder))
        return (uint32_t)replica_min(patience_ms, swarm_slow_limit_ms(swarm, SWARM_IMPORT_CHUNKS));
    return swarm->now_ms < holder->gained_ms + patience_ms ? SWARM_PATIENCE * patience_ms : patience_ms;
}

static void request_lease(struct plan *plan, uint32_t jobs, uint32_t patience_ms)
{
    struct gossip_swarm *swarm = plan->swarm;
    struct swarm_fetch *fetch = plan->fetch;
    struct bucket_lease_request *request = &plan->request;
    struct swarm_job *job = swarm_import_new_job(swarm, fetch, SWARM_JOB_LEASING);
    const uint32_t most = (uint32_t)replica_min((uint64_t)jobs * SWARM_IMPORT_CHUNKS, plan->quota);
    if (job == NULL)
        return;
    request->content = fetch->content;
    request->most = most < request->units_n ? most : (uint32_t)request->units_n;
    request->interest = BUCKET_LEASE_DEMANDED;
    request->age_ms = plan->reliance == ON_NOBODY ? patience_ms : BUCKET_LEASE_NEVER;
    if (plan->reliance != ON_NOBODY)
        REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
            request->known[request->known_n].store = holder->peer->store;
            request->known[request->known_n++].age_ms = tolerated_ms(swarm, holder, patience_ms);
        }
    job->request = malloc(sizeof *request);
    if (job->request == NULL || !swarm_import_lease(job, request, swarm->options.request_ms_min, on_leased)) {
        swarm->no_memory = swarm->no_memory || job->request == NULL;
        swarm_import_free_job(job);
        return;
    }
    *job->request = *request;
    /* The request counts with all that it may be granted. */
    swarm_import_set_places(job, (request->most + SWARM_IMPORT_CHUNKS - 1) / SWARM_IMPORT_CHUNKS);
    job->import = fetch->import;
    fetch->import->awaited = job;
}

/* Planning */

static bool owes_map(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    if (holder->is_lessee || holder->heard_ms != 0 || holder->peer->dead)
        return false;
    if (!is_before_bucket(holder) && !holder->fetch->large->may_match)
        return false;
    return (holder->connecting || replica_list_is_linked(&holder->ready)) &&
           swarm_holder_is_responsive(swarm, holder);
}

/* At first the fetch waits for the answers to its CONNECTs, because these peers may have everything. A short
 * fetch ends before the deadline of a CONNECT, so the silence of a voter has to be noted here. */
static bool awaits_maps(struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const uint64_t began_ms = fetch->import->began_ms;

    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        if (!owes_map(swarm, holder))
            continue;
        if (swarm->now_ms < began_ms + swarm->options.request_ms_min / 2)
            return true;
        if (holder->connecting && holder->peer->progress_ms < began_ms)
            swarm_holder_note_silence(swarm, holder, began_ms);
    }
    return false;
}

/* Whether nothing has come for so long that no peer and no lease is worth waiting for. */
static bool is_stalled(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                       uint32_t patience_ms)
{
    const uint64_t limit_ms = (uint64_t)SWARM_PATIENCE * patience_ms;
    if (swarm_fetch_is_urgent(fetch)) {
        const struct swarm_waiter *waiter = REPLICA_ITEM(fetch->waiters.first, struct swarm_waiter, in_fetch);
        if (swarm->now_ms < waiter->started_ms + limit_ms)
            return false;
        if (waiter->end - waiter->cursor == 1)
            return true;
    }
    /* While other contents arrive, this one may only be waiting for its turn. */
    return swarm->now_ms >=
           fetch->progress_ms +
               limit_ms * (swarm->now_ms < swarm->imports->pace.received_ms + patience_ms ? BUSY_FACTOR : 1);
}

/* Takes back the pieces that complete peers, or with is_any all peers, have held for long. */
static void cancel_slow_requests(struct gossip_swarm *swarm, struct swarm_fetch *fetch, bool is_any)
{
    REPLICA_LIST_EACH (struct swarm_request, request, &fetch->requests, in_fetch)
        if (request->kind != SWARM_PIECE_CONNECT && !request->holder->is_member &&
            (is_any || !is_importer(request->holder)) && swarm->now_ms >= request->asked_ms + REFERRED_MS)
            swarm_peer_request_release(swarm, request, true);
}

/* All that the fetch wants is at peers. Returns the window for importing it anyway, with new candidates, or 0. */
static uint32_t race_peers(struct plan *plan)
{
    struct swarm_import *import = plan->fetch->import;
    uint32_t window;
    if (plan->relied == 0 || plan->fetch->large->has_got_differences ||
        __builtin_popcount(plan->relied) > RACED_PEERS_MAX) {
        import->relies_ms = 0;
        return 0;
    }
    if (import->relies_ms == 0)
        import->relies_ms = plan->swarm->now_ms;
    window = swarm_import_pace_race(plan->swarm, import->relies_ms);
    if (window == 0)
        return 0;
    plan->reliance = ON_IMPORTERS;
    add_candidates(plan);
    if (plan->request.units_n == 0 && import->referred_ms == 0) {
        cancel_slow_requests(plan->swarm, plan->fetch, false);
        add_candidates(plan);
    }
    return window;
}

static bool has_space(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t slot)
{
    const struct replica_piece piece = replica_extent_piece(fetch->content.length, slot);
    struct swarm_run run = {REPLICA_PIECE_CHUNK, piece.index, 0};
    return piece.kind != REPLICA_PIECE_CHUNK || swarm_space_admits(swarm, fetch, &run);
}

/* Only ids and the chunks that a reader waits for may exceed the window. */
static uint32_t window_for(struct plan *plan)
{
    const struct swarm_fetch *fetch = plan->fetch;
    const struct replica_piece first = replica_extent_piece(fetch->content.length, plan->request.units[0]);
    uint32_t importers = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        importers += swarm_holder_is_neighbour(holder) && holder->imports;
    swarm_import_pace_share(plan->swarm, importers);
    const uint32_t window = swarm_import_pace_window(plan->swarm);
    const bool is_urgent = first.kind != REPLICA_PIECE_CHUNK ||
                           swarm_fetch_awaits(fetch, (struct swarm_run){.index = first.index});
    plan->quota = swarm_import_pace_quota(plan->swarm, is_urgent);
    if (!is_urgent)
        return plan->quota > 0 ? window : 0;
    return window + (swarm_import_pace_free(plan->swarm, window + 1) > 0 ? 1 : URGENT_EXTRA);
}

/* False: the fetch waits for its turn in a crowd, or has candidates and waits for a download to end. */
static bool plan_fetch(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_import *import = fetch->import;
    const uint32_t patience_ms = swarm_import_pace_patience_ms(swarm);
    uint32_t window, jobs;
    struct plan plan = {.swarm = swarm, .fetch = fetch, .quota = UINT32_MAX};
    if (import->awaited != NULL || !may_start(fetch) || awaits_maps(swarm, fetch))
        return true;
    if (swarm_crowd_waits(swarm, fetch))
        return false;
    if (import->referred_ms > 0 && swarm->now_ms >= import->referred_ms + REFERRED_MS) {
        memset(import->referred, 0,
               swarm_bit_words(replica_extent_slots(fetch->content.length)) * sizeof(uint64_t));
        import->referred_ms = 0;
    }
    plan.reliance = is_stalled(swarm, fetch, patience_ms) ? ON_NOBODY : ON_ALL_PEERS;
    if (plan.reliance == ON_NOBODY)
        cancel_slow_requests(swarm, fetch, true);
    add_candidates(&plan);
    window = plan.request.units_n == 0 ? race_peers(&plan) : window_for(&plan);
    if (plan.request.units_n == 0)
        return true;
    jobs = swarm_import_pace_free(swarm, window);
    if (jobs > 0 && has_space(swarm, fetch, plan.request.units[0]))
        request_lease(&plan, jobs, patience_ms);
    return jobs > 0 || plan.reliance == ON_IMPORTERS;
}

/* Fetches take turns, and those that a reader waits for go first. */
void swarm_import_large_pump(struct gossip_swarm *swarm)
{
    struct replica_list *due = &swarm->imports->large;
    const uint32_t window = swarm_import_pace_window(swarm);
    const uint32_t batch = swarm_import_pace_batch(swarm);

    for (uint32_t pass = 0; pass < 2; pass++) {
        const bool is_urgent = pass == 0;
        size_t n = 0;
        REPLICA_LIST_EACH (struct swarm_import, import, due, due) {
            struct swarm_fetch *fetch = import->fetch;
            if (n++ == SWARM_WORK_MAX)
                break;
            if (swarm_fetch_is_urgent(fetch) != is_urgent)
                continue;
            if (swarm_import_pace_free(swarm, window + (is_urgent ? URGENT_EXTRA : 0)) < batch)
                break;
            if (plan_fetch(swarm, fetch))
                replica_list_remove(due, &import->due);
        }
    }
}
