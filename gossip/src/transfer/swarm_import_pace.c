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

#define PERIOD_MS      1000
#define SLOW_RATE      ((uint64_t)48 << 20) /* bytes per second; faster peers are always worth waiting for */
#define TRIAL_WINDOW   2
#define GAIN_PERCENT   150
#define TRIAL_PAUSE_MS 8000 /* after a lost trial, doubling each time */
#define DOUBLINGS_MAX  6

static uint32_t window_max(const struct gossip_swarm *swarm)
{
    return swarm->bucket_ops->requests_max(swarm->bucket);
}

void swarm_import_pace_init(struct gossip_swarm *swarm)
{
    swarm->imports->pace.window = WINDOW_START < window_max(swarm) ? WINDOW_START : window_max(swarm);
}

/* A request for a lease counts with all that it may be granted. */
uint32_t swarm_import_pace_free(const struct gossip_swarm *swarm, uint32_t window)
{
    const struct replica_list *jobs = &swarm->imports->jobs;
    uint32_t used = 0;
    REPLICA_LIST_EACH (const struct swarm_job, job, jobs, link)
        if (job->request != NULL)
            used += (job->request->most + SWARM_IMPORT_CHUNKS - 1) / SWARM_IMPORT_CHUNKS;
        else
            used += !job->is_abandoned;
    if (window > window_max(swarm))
        window = window_max(swarm);
    return used < window ? window - used : 0;
}

/* Nodes that begin together share the first window, because the bucket's link may be no faster than one of theirs. */
void swarm_import_pace_share(struct gossip_swarm *swarm, uint32_t importers)
{
    struct swarm_import_pace *pace = &swarm->imports->pace;
    pace->importers = importers;
    if (pace->job_ms == 0)
        pace->window = (uint32_t)replica_clamp(WINDOW_START / (importers + 1), 1, pace->window);
}

/* Ids and single chunks do not tell what a range takes. */
void swarm_import_pace_on_done(struct gossip_swarm *swarm, const struct swarm_job *job)
{
    struct swarm_import_pace *pace = &swarm->imports->pace;
    const uint64_t took_ms = swarm->now_ms - job->began_ms;
    if (!job->is_small && took_ms < QUICK_MS &&
        (job->extents_n == 0 || job->extents->count < SWARM_IMPORT_CHUNKS))
        return;
    pace->job_ms = swarm_smooth(pace->job_ms, took_ms);
    if (took_ms < QUICK_MS && pace->window < window_max(swarm))
        pace->window++;
    else if (took_ms > 2 * (uint64_t)QUICK_MS && pace->window > (pace->importers > 0 ? 1 : WINDOW_MIN))
        pace->window--;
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
    return pace->race == SWARM_RACE_ON ? pace->window : pace->race == SWARM_RACE_TRIAL ? TRIAL_WINDOW : 0;
}
