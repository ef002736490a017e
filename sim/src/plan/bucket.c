/* The steps and faults of plans that concern the bucket. */
#include "oracle/bucket.h"
#include "oracle/oracle.h"
#include "plan/atlas.h"
#include "plan/inside.h"

#include <stdio.h>

void plan_bucket_configure(const struct plan *plan, struct gossip_bucket_options *options)
{
    const int64_t *settings = plan->settings;
    if (settings[SETTING_BUCKET] == 0)
        return;
    options->direct_bytes = (uint64_t)settings[SETTING_DIRECT];
    options->object_bytes = (uint64_t)settings[SETTING_OBJECT];
    options->archive_ms = (uint32_t)settings[SETTING_ARCHIVE];
    options->owner_ms = 2 * options->archive_ms;
    options->grace_ms = (uint32_t)settings[SETTING_GRACE];
    options->collect_ms = options->grace_ms;
    options->url_ms = options->grace_ms / 4;
}

void plan_bucket_address(size_t volume, char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1])
{
    snprintf(ret_address, GOSSIP_BUCKET_ADDRESS_MAX + 1, "s3://plan/v%zu", volume);
}

/* Without faults, data is uploaded again only after the collector has retired it. Only a purge does that within the grace period. */
struct world_bucket *plan_bucket_new(const struct plan *plan, const struct world_bucket_options *options)
{
    struct world_bucket *bucket = world_bucket_new(options);
    for (size_t i = 0; i < plan->n; i++)
        if (plan_is_fault(plan->steps[i].kind) || plan->steps[i].kind == STEP_PURGE)
            return bucket;
    bucket->oracle->unique_ms = (uint64_t)plan->settings[SETTING_GRACE];
    return bucket;
}

/* Faults */

static uint32_t highest(const struct run *run, enum plan_kind kind, enum plan_field field)
{
    int64_t value = 0;
    for (size_t i = 0; i < run->plan->n; i++)
        if (run->active[i] && run->plan->steps[i].kind == kind && run->plan->steps[i].values[field] > value)
            value = run->plan->steps[i].values[field];
    return (uint32_t)value;
}

static bool is_struck(const struct run *run, enum plan_kind kind, size_t node)
{
    for (size_t i = 0; i < run->plan->n; i++)
        if (run->active[i] && run->plan->steps[i].kind == kind && plan_strikes(&run->plan->steps[i], node))
            return true;
    return false;
}

void plan_bucket_set_faults(struct run *run)
{
    if (run->bucket == NULL)
        return;
    *world_bucket_faults(run->bucket) = (struct world_bucket_faults){
        .is_full = highest(run, STEP_QUOTA, FIELD_FOR) > 0,
        .error_percent = highest(run, STEP_FLAKY, FIELD_LOSS) / 2,
        .mute_percent = highest(run, STEP_FLAKY, FIELD_LOSS) / 2,
        .double_percent = highest(run, STEP_FLAKY, FIELD_DOUBLE),
        .late_percent = highest(run, STEP_FLAKY, FIELD_LATE),
        .late_ms = highest(run, STEP_FLAKY, FIELD_MORE),
        .cut_percent = highest(run, STEP_GARBLE, FIELD_LOSS) / 2,
        .wrong_percent = highest(run, STEP_GARBLE, FIELD_LOSS) / 2,
    };
    for (size_t node = 0; node < run->nodes; node++) {
        world_bucket_set_reachable(run->world, node, !is_struck(run, STEP_OUTAGE, node));
        /* Voters are trusted. */
        world_bucket_set_liar(run->world, node,
                              is_struck(run, STEP_LIE, node) && !atlas_may_get_seat(run, node));
    }
}

/* The end */

bool plan_bucket_end(struct run *run)
{
    /* The age of an object is judged by wall clocks, and one that was ahead delays its collection by as much. */
    return run->bucket == NULL || oracle_bucket_end(run->world, !plan_has_step(run->plan, STEP_CLOCK));
}
