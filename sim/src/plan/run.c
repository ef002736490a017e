/* The steps of a plan at their times, between an undisturbed beginning and an end in which all must be
 * well. */
#include "plan/atlas.h"
#include "plan/inside.h"

#include "plan/text.h"
#include "sim/locks.h"
#include "sim/nat.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define BEGIN_MS    60000  /* an undisturbed cluster stands long before */
#define CONVERGE_MS 300000 /* after the last fault, all time-outs have passed several times */
#define SETTLE_MS   2000
#define REPLACE_MS  8000
#define GIVE_UP_MS  20000
#define PAGE_KEYS   7 /* so that listings take several requests */
#define CHANGES     4 /* at once */

/* A step, or the end of the fault that it is. */
struct moment {
    uint64_t at_ms;
    size_t order, step;
    bool ends;
};

static int compare_moments(const void *a, const void *b)
{
    const struct moment *x = a, *y = b;
    if (x->at_ms != y->at_ms)
        return x->at_ms < y->at_ms ? -1 : 1;
    return x->order < y->order ? -1 : 1;
}

/* Returned to the caller; twice as many as steps at most. */
static struct moment *line_up(const struct plan *plan, size_t *ret_n)
{
    struct moment *moments = calloc(2 * plan->n + 1, sizeof *moments);
    size_t n = 0;
    if (moments == NULL)
        abort();
    for (size_t i = 0; i < plan->n; i++) {
        const struct plan_step *step = &plan->steps[i];
        moments[n] = (struct moment){(uint64_t)step->at_ms, n, i, false};
        n++;
        if (plan_lasts(step->kind)) {
            moments[n] = (struct moment){(uint64_t)(step->at_ms + step->values[FIELD_FOR]), n, i, true};
            n++;
        }
    }
    assert(n <= 2 * plan->n);
    qsort(moments, n, sizeof *moments, compare_moments);
    *ret_n = n;
    return moments;
}

static void tell(const struct run *run, const struct plan_step *step, const char *what)
{
    char *line = NULL;
    size_t n;
    FILE *out;
    if (run->watch->trace == NULL)
        return;
    out = open_memstream(&line, &n);
    if (out == NULL)
        abort();
    fprintf(out, "%8" PRIu64 " FAULT %s: ", world_now(run->world), what);
    plan_step_write(step, out);
    fclose(out);
    run->watch->trace(run->watch->context, line);
    free(line);
}

static void run_moment(struct run *run, const struct moment *moment)
{
    const struct plan_step *step = &run->plan->steps[moment->step];
    uint64_t at_ms = run->began_ms + moment->at_ms;
    plan_race_run_until(run, at_ms);
    if (at_ms > world_now(run->world))
        world_run_for(run->world, at_ms - world_now(run->world));
    if (moment->ends) {
        if (fault_end(run, moment->step))
            tell(run, step, "is over");
    } else if (plan_is_fault(step->kind)) {
        tell(run, step, fault_begin(run, moment->step) ? "begins" : "is left out");
    } else if (step->kind >= STEP_OBJECT && step->kind <= STEP_LOAD) {
        plan_origin_step(run, step);
    } else {
        work_begin(run, moment->step);
    }
}

/* Nodes that a fault strikes, or keeps from being heard, which has outlasted all steps. */
static int64_t find_outsiders(const struct run *run)
{
    int64_t outsiders = 0;
    for (size_t i = 0; i < run->plan->n; i++) {
        const struct plan_step *step = &run->plan->steps[i];
        bool mutes = step->kind == STEP_CUT || step->kind == STEP_CLOG;
        for (size_t node = 0; node < run->nodes && run->active[i]; node++)
            if (plan_strikes(step, node) || (mutes && (step->values[FIELD_FROM] >> node & 1) != 0))
                outsiders |= (int64_t)1 << node;
    }
    return outsiders;
}

/* If the others can decide without them, they have to recover while the outsiders are as they are. */
static void recover_without(struct run *run, int64_t outsiders)
{
    if (outsiders == 0 || !atlas_decides_without(run, outsiders))
        return;
    for (size_t node = 0; node < run->nodes; node++)
        world_link_set_core(run->world, node, (outsiders >> node & 1) == 0);
    (void)world_converge(run->world, CONVERGE_MS);
    for (size_t node = 0; node < run->nodes; node++) {
        world_link_set_core(run->world, node, false);
        world_link_rejoin(run->world, node);
    }
}

static void run_steps(struct run *run)
{
    size_t n, begun = 0;
    struct moment *moments = line_up(run->plan, &n);
    run->began_ms = world_now(run->world);
    for (size_t i = 0; i < n && world_failure(run->world) == NULL && !run->is_lost; i++) {
        run_moment(run, &moments[i]);
        begun += !moments[i].ends;
        if (begun == run->plan->n && !moments[i].ends && !run->is_lost)
            recover_without(run, find_outsiders(run));
    }
    free(moments);
}

static void trace(void *context, const char *line)
{
    const struct run *run = context;
    run->watch->trace(run->watch->context, line);
}

static void after_step(void *context, size_t node)
{
    const struct run *run = context;
    plan_record_step(run->watch->record, run->world, node);
}

/* What takes minutes and more and more as shipped takes seconds, or no run would see it. */
void plan_run_configure(void *context, size_t node, struct gossip_peer_options *options)
{
    const int64_t *settings = ((const struct run *)context)->plan->settings;
    (void)node;
    options->control.settle_ms = SETTLE_MS;
    options->control.replace_ms = REPLACE_MS;
    options->control.give_up_ms = GIVE_UP_MS;
    if (settings[SETTING_UNDELETE] != 0)
        options->control.deleted_kept_ms = (uint64_t)settings[SETTING_UNDELETE];
    options->control.changes = settings[SETTING_CHANGES] != 0 ? CHANGES : 0;
    plan_bucket_configure(((const struct run *)context)->plan, &options->bucket);
    if (settings[SETTING_GROUP] != 0)
        options->self.group = "all";
    if (settings[SETTING_NEWCOMERS] != 0) {
        options->quorum.partial_inodes_min = 0;
        options->quorum.slice_size_max =
            plan_has_step(((const struct run *)context)->plan, STEP_BULK) ? 4096 : 1;
    }
    if (settings[SETTING_LOG] != 0)
        options->replication.log_bytes = (uint64_t)settings[SETTING_LOG];
    if (settings[SETTING_BUNDLE] != 0)
        options->replication.bundle_bytes = (uint32_t)settings[SETTING_BUNDLE];
    if (settings[SETTING_LEASE] != 0)
        options->quorum.lease_ms = (uint32_t)settings[SETTING_LEASE];
    if (settings[SETTING_FLOOR] != 0)
        options->replication.floor_ms = (uint32_t)settings[SETTING_FLOOR];
    if (settings[SETTING_HISTORY] != 0) {
        options->replication.history_ms = (uint64_t)settings[SETTING_HISTORY];
        options->replication.history_min_ms = options->replication.history_ms / 4;
        options->replication.history_safe_ms = options->replication.history_ms / 2;
    }
}

static struct world *make_world(struct run *run)
{
    const int64_t *settings = run->plan->settings;
    struct world_options options;
    world_options_default(&options);
    options.seed = (uint64_t)settings[SETTING_SEED];
    options.nodes = (size_t)settings[SETTING_NODES];
    options.founders = (size_t)settings[SETTING_FOUNDERS];
    options.link.delay.min_ms = (uint32_t)settings[SETTING_DELAY_MIN];
    options.link.delay.max_ms = (uint32_t)settings[SETTING_DELAY_MAX];
    options.disk.sync.min_ms = (uint32_t)settings[SETTING_SYNC_MIN];
    options.sends_early = settings[SETTING_EARLY] != 0;
    options.disk.sync.max_ms = (uint32_t)settings[SETTING_SYNC_MAX];
    options.commit_timeout_ms = (uint32_t)settings[SETTING_PATIENCE];
    options.snapshot_entries = (uint32_t)settings[SETTING_SNAPSHOT];
    options.candidates = (size_t)settings[SETTING_CANDIDATES];
    options.bucket = run->bucket;
    options.context = run;
    options.configure = plan_run_configure;
    options.trace = run->watch->trace == NULL ? NULL : trace;
    options.after_step = run->watch->record == NULL ? NULL : after_step;
    run->link = options.link;
    run->disk = options.disk;
    return world_new(&options);
}

static void hide_caches(struct run *run)
{
    const int64_t *settings = run->plan->settings;

    for (int64_t i = 0; i < settings[SETTING_HIDDEN]; i++) {
        const int64_t node = settings[SETTING_NODES] - 1 - i;
        if (node < settings[SETTING_FOUNDERS] || node < settings[SETTING_CANDIDATES])
            return;
        const struct world_nat nat = {.nat = (uint16_t)(1 + i % settings[SETTING_NATS]),
                                      .lan = (uint16_t)(i / settings[SETTING_NATS] % settings[SETTING_LANS])};
        world_nat_place(run->world, (size_t)node, nat);
    }
}

static bool begin_run(struct run *run)
{
    hide_caches(run);
    for (size_t node = 0; node < run->nodes; node++)
        world_disk_set_cache_size(run->world, node, RUN_CACHE_BYTES);
    for (size_t node = 0; node < run->nodes && run->plan->settings[SETTING_SLOW_DISK] != 0; node++) {
        world_behind_set(run->world, node, 3 /* chunks, fewer than the largest file has */,
                         (uint32_t)run->plan->settings[SETTING_SLOW_DISK]);
        world_behind_defer(run->world, node);
    }
    if (run->plan->settings[SETTING_SCOPED] != 0)
        work_scope_caches(run);
    if (!world_cluster_begin(run->world, BEGIN_MS))
        return false;
    for (size_t volume = 0; volume < (size_t)run->plan->settings[SETTING_VOLUMES]; volume++)
        if (!work_add_volume(run, volume))
            return false;
    return plan_origin_begin(run) && plan_recovery_prepare(run);
}

/* The safety phase, then the liveness phase. */
static void run_phases(struct run *run)
{
    struct plan_record none, *record = run->watch->record == NULL ? &none : run->watch->record;
    record->nodes = run->nodes;
    if (!begin_run(run)) {
        world_fail(run->world, "the cluster does not begin");
        return;
    }
    record->stood_s = (double)world_now(run->world) / 1000;
    run_steps(run);
    run->healed_ms = world_now(run->world);
    record->healed_s = (double)run->healed_ms / 1000;
    if (plan_recovery_has_begun(run)) {
        plan_recovery_end(run);
        return;
    }
    plan_race_finish(run, CONVERGE_MS);
    if (!world_converge(run->world, CONVERGE_MS))
        return;
    plan_race_end(run);
    plan_rivals_end(run);
    record->rested_s = record == &none ? 0 : plan_record_changed(record);
    if (work_once_more(run) && plan_locks_end(run) && plan_origin_end(run) &&
        world_converge(run->world, CONVERGE_MS) && plan_bucket_end(run))
        read_back(run);
    world_locks_check(run->world);
    plan_kept_read(run);
    plan_scattered_await(run);
    world_range_await_reads(run->world, CONVERGE_MS);
}

static void sum_up(const struct world *world, struct plan_result *ret_result)
{
    const char *failure = world_failure(world);
    *ret_result = (struct plan_result){.hash = world_trace_hash(world),
                                       .steps = world_steps(world),
                                       .ended_ms = world_now(world),
                                       .acknowledged = world_acknowledged(world)};
    for (int i = 0; i < WORLD_MARKS; i++)
        ret_result->marks[i] = world_marked(world, (enum world_mark)i);
    for (int i = 0; i < WORLD_EXCUSES; i++)
        ret_result->excuses[i] = world_excused(world, (enum world_excuse)i);
    if (failure != NULL)
        snprintf(ret_result->failure, sizeof ret_result->failure, "%s", failure);
}

void plan_run(const struct plan *plan, const struct plan_watch *watch, struct plan_result *ret_result)
{
    static const struct plan_watch nobody;
    struct run run = {.plan = plan,
                      .watch = watch == NULL ? &nobody : watch,
                      .nodes = (size_t)plan->settings[SETTING_NODES]};
    struct world_bucket_options bucket_options;
    world_bucket_options_default(&bucket_options);
    bucket_options.page_keys = PAGE_KEYS;
    if (plan->settings[SETTING_BUCKET] != 0)
        run.bucket = plan_bucket_new(plan, &bucket_options);
    run.world = make_world(&run);
    run.active = calloc(plan->n + 1, sizeof *run.active);
    run.bulks = calloc(plan->n + 1, sizeof *run.bulks);
    run.asked = calloc(plan->n + 1, sizeof *run.asked);
    if (run.active == NULL || run.bulks == NULL || run.asked == NULL)
        abort();
    run_phases(&run);
    sum_up(run.world, ret_result);
    if (run.watch->record != NULL)
        plan_record_end(run.watch->record);
    plan_recovery_close(&run);
    plan_race_close(&run);
    world_destroy(&run.world);
    plan_scattered_close(&run, ret_result);
    world_bucket_destroy(&run.bucket);
    plan_links_close(&run);
    free(run.rivals);
    free(run.active);
    free(run.bulks);
    free(run.asked);
}
