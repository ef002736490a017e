/* How many runs a node gives and takes at once, and how long they are. Both follow from the measured rate and round trip.
 *
 * Runs that are in flight at the same time share the link, so one that is held up at its other end leaves none of the
 * link idle. A fast or long link needs more of them, because one connection is limited by a core and by its TCP window.
 * Their number belongs to the link and not to a content, so that all contents compete for the same places.
 *
 * Long runs save messages and steps. But a run is passed on only when it is complete, so each hop in the swarm delays
 * the last reader by the time that the link needs for all runs in flight. */
#include "transfer/swarm_import_job.h"

#include "replica/number.h"
#include "replica/span.h"

/* Six keep a real link some 5 % fuller than four, but the beginning takes about ten chunks' time longer,
 * and a seed repeats more chunks before it has given each once. That pays for contents from this size on. */
#define LONG_AT_ONCE 6
#define LONG_SIZE    (512 * REPLICA_CHUNK_SIZE)
/* In a shared job, ten keep real links 97 % full, and four 90 %. They also lengthen each hop, so a new node
 * adds them gradually, while the first chunks spread. */
#define JOB_AT_ONCE            10
#define JOB_CHUNKS_PER_PLACE   32
#define TAKEN_CHUNKS_PER_PLACE 8
/* Importers all have chunks to give from the start, so they need not add places gradually. But in a short job,
 * longer hops cost more time than fuller links save. */
#define IMPORT_AT_ONCE          8
#define IMPORT_CHUNKS_PER_PLACE 20
/* Twice the time that one connection needs for a chunk. While connections limit the rate, their number thus doubles. */
#define CHUNK_MS 4
/* Differences are limited by cores and not by the link, so this many times as many runs are in flight. */
#define DIFFERENCE_FACTOR 2
/* A node takes about this many runs per second at most, so that their messages leave its single threads mostly idle. */
#define RUNS_PER_S 700
/* Among several contents, a run costs more messages. Short runs are then avoided at a lower rate,
 * since a node that is busy with messages would measure a low rate and keep its runs short. */
#define SHARED_RUNS_PER_S 100
#define SHARED_RUN        16
/* A run takes at least this many round trips, because its place is idle for two of them. */
#define RUN_ROUND_TRIPS 16
/* A longer round trip is the sign of a full queue, not of a long link. */
#define ROUND_TRIP_MS_MAX 200
/* A run takes no longer than this, which is far from any deadline. */
#define RUN_MS_MAX 700
/* The number of sources indicates the number of hops only within this range. */
#define SOURCES_MIN 4
#define SOURCES_MAX 13
/* A peer's runs grow by at most this factor, because a short run may fit into buffers and hide a slow path. */
#define RUN_GROWTH 8
/* Places that a receiver has in addition while it has fewer chunks than the others. Without them it would go
 * on at their speed, and end as much later as it has fallen behind. */
#define BEHIND_PLACES 2
/* Holders that know of a wish, beyond the places that are free. Their turns mostly find no place, and each such
 * turn costs three messages; with fewer, places stay free while the holders serve others. */
#define WISHES_SPARE 4

/* Measuring */

void swarm_pace_answered(struct swarm_peer *peer, uint64_t took_ms)
{
    if (took_ms < peer->round_trip_ms)
        peer->round_trip_ms = (uint32_t)took_ms;
}

/* The rate is all that was delivered while this run was in flight, as in BBR. So idle periods do not lower it. */
void swarm_pace_note(struct swarm_pace *pace, const struct swarm_sample *sample)
{
    const uint32_t round_trip_ms = (uint32_t)replica_clamp(
        sample->peer->round_trip_ms, 0, replica_clamp(sample->took_ms, 0, ROUND_TRIP_MS_MAX));
    uint64_t rate;
    if (sample->content->length >= LONG_SIZE || replica_span_is(sample->content))
        pace->long_left = SWARM_PACE_MAX;
    else if (pace->long_left > 0)
        pace->long_left--;
    pace->has_differences = sample->has_differences;
    pace->delivered += sample->chunks;
    rate = (pace->delivered - sample->delivered) * 1000 / (sample->took_ms + 1);
    pace->rate =
        (uint32_t)(rate > pace->rate ? (pace->rate + rate) / 2 : (7 * (uint64_t)pace->rate + rate) / 8);
    pace->round_trip_ms = pace->ms == 0 ? round_trip_ms : (pace->round_trip_ms + round_trip_ms) / 2;
    pace->ms = swarm_smooth(pace->ms, sample->took_ms);
    pace->chunk_ms = swarm_smooth(pace->chunk_ms, sample->took_ms / sample->chunks);
}

void swarm_pace_given(struct gossip_swarm *swarm, const struct swarm_upload *upload)
{
    swarm_pace_note(&swarm->giving[upload->far],
                    &(struct swarm_sample){.content = &upload->content,
                                           .peer = upload->peer,
                                           .chunks = upload->following + 1,
                                           .took_ms = swarm->now_ms - upload->began_ms,
                                           .delivered = upload->delivered,
                                           .has_differences = upload->has_differences});
}

static uint64_t count_import_places(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    if (!swarm_import_pace_is_shared(fetch))
        return 0;

    /* A node that waited for more than two turns would take this one for slow, and download again. */
    const uint64_t for_peers = (swarm->imports->pace.importers + 1) / 2;
    const uint64_t for_job = swarm->job_chunks / IMPORT_CHUNKS_PER_PLACE;
    return replica_min(replica_max(for_peers, for_job), IMPORT_AT_ONCE);
}

static uint32_t count_job_places(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const uint64_t places = swarm->is_job_shared && swarm_fetch_whole(fetch)
                                ? replica_min(swarm->job_chunks / JOB_CHUNKS_PER_PLACE, JOB_AT_ONCE)
                                : 0;
    return (uint32_t)replica_max(replica_min(places, swarm->taking[0].delivered / TAKEN_CHUNKS_PER_PLACE),
                                 count_import_places(swarm, fetch));
}

/* The path to one peer may be much slower than the node's link, so each peer has a limit of its own. Runs that would
 * wait in memory are single chunks. */
void swarm_pace_taken(struct gossip_swarm *swarm, const struct swarm_request *request, bool is_buffered)
{
    struct swarm_peer *peer = request->holder->peer;
    const struct swarm_sample sample = {.content = &request->holder->fetch->content,
                                        .peer = peer,
                                        .chunks = request->following + 1,
                                        .took_ms = swarm->now_ms - request->asked_ms,
                                        .delivered = request->delivered,
                                        .has_differences = request->holder->fetch->large->gets_differences};
    const uint64_t in_time = sample.chunks * (uint64_t)GOSSIP_RUN_REPORT_MS / (sample.took_ms + 1);
    const uint64_t grown = replica_clamp((uint64_t)RUN_GROWTH * sample.chunks, peer->run, GOSSIP_RUN_MAX);
    swarm_pace_note(&swarm->taking[request->far], &sample);
    swarm->taking[0].job_places = swarm->giving[0].job_places =
        count_job_places(swarm, request->holder->fetch);
    peer->run = is_buffered ? 1 : (uint32_t)replica_clamp(in_time, 1, grown);
    swarm_pace_rescale(swarm, request->holder->fetch);
}

/* The number of runs */

static uint64_t factor_of(const struct swarm_pace *pace)
{
    return pace->has_differences ? DIFFERENCE_FACTOR : 1;
}

uint32_t swarm_pace_streams(const struct swarm_pace *pace)
{
    return (uint32_t)replica_clamp(pace->rate * (factor_of(pace) * CHUNK_MS + pace->round_trip_ms) / 1000, 0,
                                   factor_of(pace) * SWARM_PACE_MAX);
}

uint32_t swarm_pace_at_once(const struct swarm_pace *pace)
{
    return (uint32_t)replica_clamp(
        SWARM_PACE_MIN - 1 + swarm_pace_streams(pace),
        replica_max(pace->job_places, pace->long_left > 0 ? LONG_AT_ONCE : SWARM_PACE_MIN),
        factor_of(pace) * SWARM_PACE_MAX);
}

/* The length of runs */

/* Runs that are aligned powers of two fit together, whichever lengths the nodes choose. */
static uint32_t round_down(uint64_t chunks)
{
    return 1u << (63 - __builtin_clzll(replica_clamp(chunks, 1, GOSSIP_RUN_MAX)));
}

/* The chunks that each of the runs in flight delivers in that time. */
static uint64_t chunks_within(const struct swarm_pace *pace, uint64_t ms)
{
    return pace->rate * ms / 1000 / swarm_pace_at_once(pace);
}

static uint32_t count_sources(const struct swarm_fetch *fetch)
{
    uint32_t n = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        n += holder->state != SWARM_LACKS && holder->state != SWARM_SILENT;
    return n <= 1 ? 1 : (uint32_t)replica_clamp(n, SOURCES_MIN, SOURCES_MAX);
}

/* The data in flight is a smaller share of the job in a larger swarm, which has more hops. With one source nothing
 * is passed on, and runs are only shorter at the beginning, while the rate is being measured, and at the
 * end, so that the connections finish together. */
static uint32_t run_for(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, bool far)
{
    const struct swarm_pace *pace = &swarm->taking[far];
    const uint64_t sources = count_sources(fetch), waits_ms = (uint64_t)RUN_ROUND_TRIPS * pace->round_trip_ms;
    const uint64_t in_flight =
        sources == 1 ? replica_clamp((swarm->wanted_chunks - fetch->large->present) / 2, 0, pace->delivered)
                     : swarm->job_chunks / (sources * sources);
    uint64_t chunks = replica_clamp(in_flight / swarm_pace_at_once(pace),
                                    pace->rate / RUNS_PER_S + chunks_within(pace, waits_ms),
                                    chunks_within(pace, RUN_MS_MAX + waits_ms));
    if (swarm->wanted_chunks > fetch->large->chunks)
        chunks =
            replica_clamp(chunks, replica_clamp(pace->rate / SHARED_RUNS_PER_S, 0, SHARED_RUN), UINT64_MAX);
    if (fetch->large->gets_differences) /* Messages are a much larger part of their cost. */
        chunks = replica_max(chunks, pace->rate / SHARED_RUNS_PER_S);
    if (!swarm_fetch_is_wanted_whole(fetch))
        chunks = replica_clamp(chunks, 0,
                               gossip_swarm_window_chunks(swarm->cache_bytes) / swarm_pace_at_once(pace));
    if (!fetch->large->gets_differences &&
        swarm->differences.gain > 0) /* The rate is not that of whole chunks. */
        chunks =
            replica_min(chunks, chunks_within(pace, RUN_MS_MAX + waits_ms) / (1 + swarm->differences.gain));
    return round_down(chunks);
}

uint32_t swarm_pace_run_to_take(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    return round_down(replica_clamp(run_for(swarm, holder->fetch, holder->far), 1, holder->peer->run));
}

uint32_t swarm_pace_run_to_give(const struct swarm_pace *pace, uint32_t wanted)
{
    return round_down(replica_clamp(
        wanted, 0,
        chunks_within(pace, GOSSIP_RUN_REPORT_MS + (uint64_t)RUN_ROUND_TRIPS * pace->round_trip_ms)));
}

void swarm_pace_rescale(const struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    uint32_t in_flight = 0;
    for (size_t far = 0; far < 2; far++)
        if (swarm->taking[far].ms > 0)
            in_flight += run_for(swarm, fetch, far) * swarm_pace_at_once(&swarm->taking[far]);
    fetch->large->scale = in_flight < 2 * LONG_AT_ONCE + 1 ? 1 : in_flight / LONG_AT_ONCE;
}

/* Places */

/* The other receivers of this zone have more chunks on average, and not because this node's link is slow, or
 * because it wants only a part. */
static bool is_behind(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint64_t neighbours = 0, chunks = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (swarm_holder_is_neighbour(holder)) {
            neighbours++;
            chunks += holder->present;
        }
    return chunks > neighbours * fetch->large->present && swarm_fetch_takes_part(swarm, fetch);
}

/* Each holder gives its share, counted among those that have something: one that always answers first would have all
 * places otherwise, while the links of the others are idle. */
static bool has_its_share(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    uint32_t holders = 0, given = 0;

    REPLICA_LIST_EACH (const struct swarm_holder, other, &fetch->holders, in_fetch)
        holders += other == holder ||
                   (other->wished && other->far == holder->far && swarm_holder_usable(swarm, other));
    REPLICA_LIST_EACH (const struct swarm_request, request, &fetch->requests, in_fetch)
        given += request->holder == holder && request->turn && !request->slow;
    return given * holders >= swarm_pace_at_once(&swarm->taking[holder->far]);
}

uint32_t swarm_pace_share(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, bool far)
{
    uint32_t holders = 0, share;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        holders += holder->turns && holder->far == far && swarm_holder_usable(swarm, holder);
    share = swarm_pace_at_once(&swarm->taking[far]) / (holders > 0 ? holders : 1);
    return share > 0 ? share : 1;
}

bool swarm_pace_is_starved(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    if (fetch->requests.n > 0)
        return false;
    return swarm_fetch_is_urgent(fetch)
               ? !swarm_reader_defers(swarm, fetch)
               : swarm->now_ms >= fetch->progress_ms + swarm->options.request_ms_min &&
                     swarm_fetch_position(fetch) == 0;
}

/* A content of which nothing is on its way takes a chunk in any case: no other one, however large, keeps it waiting. */
bool swarm_pace_may_take(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    uint32_t max = swarm_pace_at_once(&swarm->taking[holder->far]);
    if (holder->fetch->requests.n == 0)
        return true;
    if (holder->far && !swarm_zone_has_place(swarm, holder, max))
        return false;
    if (!holder->far && is_behind(swarm, holder->fetch))
        max += BEHIND_PLACES;
    return swarm->taking[holder->far].n < max && !has_its_share(swarm, holder);
}

/* A wish that has brought no turn for as long as a chunk takes does not count: its holder is busy, slow or gone. */
static bool has_wished_enough(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint32_t expected = swarm->taking[0].n;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        expected += holder->wished && swarm_holder_is_neighbour(holder) &&
                    swarm->now_ms < holder->wished_ms + swarm->taking[0].ms;
    return expected >= swarm_pace_at_once(&swarm->taking[0]) + WISHES_SPARE;
}

/* Messages are saved only where any chunk is as good as another, and nobody is in a hurry. */
bool swarm_pace_may_wish(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    if (!swarm_pace_may_take(swarm, holder))
        return false;
    return !swarm_holder_is_neighbour(holder) || fetch->requests.n == 0 ||
           swarm_reader_is_particular(swarm, fetch) || is_behind(swarm, fetch) ||
           !has_wished_enough(swarm, fetch);
}

/* The same rules for pools */

bool swarm_pace_pool_may_take(const struct gossip_swarm *swarm, const struct swarm_peer *peer)
{
    const struct swarm_holder *oldest = REPLICA_ITEM(peer->pool.offers.first, struct swarm_holder, offer);
    const uint32_t n = swarm->taking[0].n, max = swarm_pace_at_once(&swarm->taking[0]);
    uint32_t peers = 0;
    if (oldest == NULL || n >= max + BEHIND_PLACES || (n >= max && !is_behind(swarm, oldest->fetch)))
        return false;
    REPLICA_LIST_EACH (const struct swarm_peer, other, &swarm->pools, pool.link)
        peers += other == peer || (other->pool.is_wished && !other->dead);
    return peer->asked * peers < max;
}

uint32_t swarm_pace_pool_free_wishes(const struct gossip_swarm *swarm)
{
    uint32_t expected = swarm->taking[0].n;
    REPLICA_LIST_EACH (const struct swarm_peer, peer, &swarm->pools, pool.link)
        expected += peer->pool.is_wished && swarm->now_ms < peer->pool.wished_ms + swarm->taking[0].ms;
    return (uint32_t)replica_excess(swarm_pace_at_once(&swarm->taking[0]) + WISHES_SPARE, expected);
}
