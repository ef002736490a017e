/* How many downloads are in flight, and whether the bucket is used although peers have the data.
 *
 * A low rate from peers may be their fault or that of this node's link, and only an experiment tells which:
 *
 *   OFF ──peers deliver little──▸ TRIAL: two downloads beside them ──the total rate rises──▸ ON: the whole window
 *    ▴                                     │ it does not                                        │ it falls back
 *    └─────────────────────────────────────┴────────────────────────────────────────────────────┘ */
#include "replica/number.h"
#include "transfer/swarm_import_job.h"

/* Eight connections of 20 MB/s fill 1 Gbit/s. The window grows while downloads are quick. It stays small on a slow link,
 * where a node would otherwise hold leases that others wait for. */
#define WINDOW_START 8
#define WINDOW_MIN   2
#define QUICK_MS     1000
/* Downloads end out of order, and the others must go on while a reader waits for the slowest. */
#define AHEAD_WINDOWS     2
#define LEASES_PER_WINDOW 16 /* A wide window is then 3 % empty on average. */

#define SHARED_MS    2000
#define QUOTA_CHUNKS 2
#define QUOTA_PERCENT                                                                                        \
    75 /* of the others' shares that a node awaits, so that the bucket stays a little ahead */
#define QUOTA_RUNS_MIN                                                                                       \
    2 /* With fewer runs from peers in flight, the link has room for more than the quota. */

#define PERIOD_MS      1000
#define SLOW_RATE      ((uint64_t)48 << 20) /* bytes per second; faster peers are always worth waiting for */
#define TRIAL_WINDOW   2
#define GAIN_PERCENT   150
#define TRIAL_PAUSE_MS 8000 /* after a lost trial, doubling each time */
#define DOUBLINGS_MAX  6

void swarm_import_pace_init(struct gossip_swarm *swarm)
{
    request_window_init(&swarm->imports->pace.window, WINDOW_START,
                        swarm->bucket_ops->requests_max(swarm->bucket));
}

struct gossip_bucket_window swarm_import_pace_report(const struct gossip_swarm *swarm, uint64_t now_ms)
{
    return swarm->imports == NULL ? (struct gossip_bucket_window){.size = 0}
                                  : request_window_get(&swarm->imports->pace.window, now_ms);
}

uint32_t swarm_import_pace_download_ms(const struct gossip_swarm *swarm)
{
    return swarm->imports == NULL ? 0 : swarm->imports->pace.job_ms;
}

uint32_t swarm_import_pace_window(const struct gossip_swarm *swarm)
{
    return swarm_import_pace_report(swarm, swarm->now_ms).size;
}

uint32_t swarm_import_pace_small_window(const struct gossip_swarm *swarm)
{
    const struct gossip_bucket_window window = swarm_import_pace_report(swarm, swarm->now_ms);
    return (uint32_t)replica_max(window.size + 1,
                                 window.state == GOSSIP_WINDOW_THROTTLED ? 0 : GOSSIP_WINDOW_USUAL);
}

uint32_t swarm_import_pace_ahead(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    if (!swarm_import_is_active(fetch))
        return 0;
    return AHEAD_WINDOWS * SWARM_IMPORT_CHUNKS * swarm_import_pace_window(swarm) *
           (1 + swarm->imports->pace.importers);
}

uint32_t swarm_import_pace_free(const struct gossip_swarm *swarm, uint32_t window)
{
    const struct swarm_imports *imports = swarm->imports;
    return (uint32_t)replica_excess(replica_min(window, imports->pace.window.limit), imports->places);
}

/* Only a fast link widens the window so far. Thousands of chunks then arrive each second, and work for each
 * of them would take most of the event loop's time. */
static bool is_wide(const struct gossip_swarm *swarm)
{
    return swarm_import_pace_window(swarm) > GOSSIP_WINDOW_USUAL;
}

/* A lease and its URLs cost this node and a voter the same, whatever their size. The batch is a part of what
 * large contents have in flight, and not of the window: small contents take each place as soon as it is free,
 * so a fixed batch would never come together while they have a queue. */
uint32_t swarm_import_pace_batch(const struct gossip_swarm *swarm)
{
    if (!is_wide(swarm))
        return 1;
    return (uint32_t)replica_max(1, swarm->imports->large_places / LEASES_PER_WINDOW);
}

uint32_t swarm_import_pace_quiet_ms(const struct gossip_swarm *swarm)
{
    return is_wide(swarm) ? GOSSIP_RUN_REPORT_MS : 0;
}

/* Nodes that begin together share the first window, because the bucket's link may be no faster than one of theirs. */
void swarm_import_pace_share(struct gossip_swarm *swarm, uint32_t importers)
{
    struct swarm_import_pace *pace = &swarm->imports->pace;
    if (importers < pace->importers && swarm->now_ms < pace->shared_ms + SHARED_MS)
        return; /* The others may not have reached this file yet. */
    pace->importers = importers;
    pace->shared_ms = swarm->now_ms;
    if (pace->job_ms == 0)
        pace->window.size = (uint32_t)replica_clamp(WINDOW_START / (importers + 1), 1, pace->window.size);
}

bool swarm_import_pace_is_shared(const struct swarm_fetch *fetch)
{
    return swarm_import_is_active(fetch) && swarm_reader_has_company(fetch);
}

/* A node that imports more than its share must upload more than the others. And if the bucket has sent everything early,
 * the uplinks alone carry the rest. So a node imports in step with what its peers deliver. On a fast link, that would
 * leave too few requests in flight to cover the latency. */
static bool has_quota(const struct gossip_swarm *swarm)
{
    const struct swarm_import_pace *pace = &swarm->imports->pace;
    return pace->importers > 0 && pace->window.size <= WINDOW_START &&
           swarm_pace_streams(&swarm->taking[0]) == 0;
}

static bool is_fed_by_peers(const struct gossip_swarm *swarm)
{
    return swarm->taking[0].n >= QUOTA_RUNS_MIN;
}

/* The window has held the next share back, as it does if the bucket's latency is long. */
static bool is_behind_quota(const struct gossip_swarm *swarm)
{
    return swarm->taking[0].delivered > swarm->imports->pace.due_chunks + swarm->imports->pace.importers;
}

/* A full uplink delays the node's own requests, so it seems to lack data. More imports would fill it further. */
static bool is_uplink_full(const struct gossip_swarm *swarm)
{
    return swarm->giving[0].n >= swarm_pace_at_once(&swarm->giving[0]);
}

uint32_t swarm_import_pace_quota(const struct gossip_swarm *swarm, bool is_urgent)
{
    if (!has_quota(swarm))
        return UINT32_MAX;

    const bool is_due = swarm->taking[0].delivered >= swarm->imports->pace.due_chunks;
    const bool is_idle = !is_fed_by_peers(swarm) && !is_uplink_full(swarm);
    return is_urgent || is_due || is_idle ? QUOTA_CHUNKS : 0;
}

/* Neither credit nor debt outlasts one request. */
void swarm_import_pace_on_start(struct gossip_swarm *swarm, uint32_t chunks)
{
    struct swarm_import_pace *pace = &swarm->imports->pace;
    pace->due_chunks = swarm->taking[0].delivered + chunks * pace->importers * QUOTA_PERCENT / 100;
}

/* Ids and single chunks do not tell what a range takes. */
void swarm_import_pace_on_done(struct gossip_swarm *swarm, const struct swarm_job *job, int code)
{
    struct swarm_import_pace *pace = &swarm->imports->pace;
    struct request_sample sample = {.took_ms = swarm->now_ms - job->began_ms,
                                    .in_flight = (uint32_t)swarm->imports->jobs.n};
    if (job->download.throttles > 0)
        request_window_throttle(&pace->window, job->download.throttles, swarm->now_ms);
    for (size_t i = 0; i < job->extents_n; i++)
        sample.bytes += replica_extent_size(&job->extents[i]);
    const bool is_quota = !job->is_small && has_quota(swarm) && sample.bytes > REPLICA_CHUNK_SIZE;
    if (sample.bytes <= (SWARM_IMPORT_CHUNKS - 1) * REPLICA_CHUNK_SIZE)
        sample.bytes = 0;
    if (code != 0 || (!job->is_small && !is_quota && sample.took_ms < QUICK_MS && sample.bytes == 0))
        return;
    pace->job_ms = swarm_smooth(pace->job_ms, sample.took_ms);
    if (job->download.throttles > 0)
        return;
    if (is_quota && is_fed_by_peers(swarm) && !is_behind_quota(swarm))
        pace->window.size -= pace->window.size > 1;
    else if (sample.took_ms < QUICK_MS || pace->window.size > GOSSIP_WINDOW_USUAL)
        request_window_note(&pace->window, sample, swarm->now_ms);
    else if (sample.took_ms > 2 * (uint64_t)QUICK_MS &&
             pace->window.size > (pace->importers > 0 ? 1 : WINDOW_MIN))
        pace->window.size--;
}

/* If this node's own downloads are slow, the bucket is probably as slow for the others. */
uint32_t swarm_import_pace_patience_ms(const struct gossip_swarm *swarm)
{
    const struct replica_list *jobs = &swarm->imports->jobs;
    uint64_t usual_ms = swarm->imports->pace.job_ms;
    REPLICA_LIST_EACH (const struct swarm_job, job, jobs, link)
        if (job->state == SWARM_JOB_LOADING && !job->is_abandoned && swarm->now_ms - job->began_ms > usual_ms)
            usual_ms = swarm->now_ms - job->began_ms;
    usual_ms = usual_ms < swarm->options.stalled_ms ? usual_ms : swarm->options.stalled_ms;
    return SWARM_PATIENCE * usual_ms > swarm->options.request_ms_min ? (uint32_t)(SWARM_PATIENCE * usual_ms)
                                                                     : swarm->options.request_ms_min;
}

static void judge_period(struct swarm_import_pace *pace, uint64_t rate, uint64_t now_ms)
{
    if (pace->race == SWARM_RACE_OFF) {
        pace->peers_rate = rate;
        if (rate < SLOW_RATE && now_ms >= pace->next_trial_ms)
            pace->race = SWARM_RACE_TRIAL;
    } else if (rate * 100 >= pace->peers_rate * GAIN_PERCENT) {
        pace->race = SWARM_RACE_ON;
        pace->lost_trials = 0;
    } else {
        pace->race = SWARM_RACE_OFF;
        pace->next_trial_ms = now_ms + ((uint64_t)TRIAL_PAUSE_MS << pace->lost_trials);
        pace->lost_trials += pace->lost_trials < DOUBLINGS_MAX;
    }
}

uint32_t swarm_import_pace_race(struct gossip_swarm *swarm, uint64_t since_ms)
{
    struct swarm_import_pace *pace = &swarm->imports->pace;
    const uint64_t passed_ms = swarm->now_ms - pace->period_ms;
    if (passed_ms >= PERIOD_MS) {
        if (passed_ms >= 2 * (uint64_t)PERIOD_MS) /* No fetch has relied on peers for a while. */
            pace->race = SWARM_RACE_OFF;
        else if (pace->race != SWARM_RACE_OFF || since_ms <= pace->period_ms)
            judge_period(pace, (swarm->received_bytes - pace->period_bytes) * 1000 / passed_ms,
                         swarm->now_ms);
        pace->period_ms = swarm->now_ms;
        pace->period_bytes = swarm->received_bytes;
    }
    return pace->race == SWARM_RACE_ON      ? swarm_import_pace_window(swarm)
           : pace->race == SWARM_RACE_TRIAL ? TRIAL_WINDOW
                                            : 0;
}
