/* Each tick cuts the log and sweeps the map, each a bounded piece, after it has noted the time and promised
 * what is due.
 *
 * The log goes first and the map follows: history is swept only up to the log's beginning, so that others can
 * still follow by the log. A single voter has nobody who would. */
#include "volume/replication/trim.h"

#include "replica/error.h"
#include "replica/history.h"
#include "replica/hlc.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/quota.h"
#include "volume/replication/activity.h"
#include "volume/replication/floor.h"
#include "volume/replication/image.h"
#include "volume/replication/lean.h"

#include <assert.h>

/* Times as long as another's log is that of a volume's only voter: 1 GiB, some million commits */
#define ALONE_LONGER  16
#define SWEEP_STEP_MS 20 /* between pieces of a sweep, so that commits are applied in between */
#define BUCKET_TIMES  3  /* A bucket keeps a day's history up to so many times the volume's size. */

/* History */

struct gossip_space_retention trim_retention(const struct gossip_replication *replication,
                                             const struct attached_volume *attached)
{
    const struct gossip_volume *volume = gossip_control_volume(replication->control, &attached->id);
    const struct gossip_replication_options *options = &replication->options;
    struct gossip_space_retention retention = {.max_ms = options->history_ms,
                                               .percent = options->history_percent};
    if (volume != NULL && volume->history_ms != GOSSIP_HISTORY_DEFAULT)
        return (struct gossip_space_retention){
            .min_ms = volume->history_ms, .bounded_ms = volume->history_ms, .max_ms = volume->history_ms};
    retention.min_ms = retention.bounded_ms = replica_min(options->history_min_ms, retention.max_ms);
    if (options->history_safe_ms <= retention.min_ms || REPLICA_MUTANT(HISTORY_WITHOUT_SAFE_DAY))
        return retention;
    if (volume == NULL || (!volume->frees_history && !REPLICA_MUTANT(HISTORY_SAFE_WITHOUT_FREEING)))
        return retention;
    retention.bounded_ms = replica_min(options->history_safe_ms, retention.max_ms);
    if (volume->bucket.address[0] == '\0' || REPLICA_MUTANT(HISTORY_UNBOUNDED_IN_BUCKET))
        retention.min_ms = retention.bounded_ms;
    else
        retention.bounded_bytes =
            replica_max(options->bucket_history_bytes,
                        BUCKET_TIMES * replica_volume_state(attached->volume)->totals.bytes);
    return retention;
}

/* Between two times that are noted. Who wants no history is rid of it by the minute. */
static uint64_t times_apart(const struct gossip_replication_options *options, uint64_t history_ms)
{
    return history_ms < options->history_min_ms ? TRIM_NO_HISTORY_MS : options->history_min_ms / 4;
}

static uint64_t reached_before(const struct attached_volume *attached, struct gossip_time time,
                               uint64_t age_ms)
{
    return time.wall_ms > age_ms ? replica_volume_history_reached(attached->volume, time.wall_ms - age_ms)
                                 : 0;
}

/* Places before this one are past: nobody needs them whole, nor what only they name. One that is over its
 * share loses its oldest first, but nothing that a view here shows. */
static uint64_t find_past(const struct gossip_space_retention *retention,
                          const struct attached_volume *attached, uint64_t views_seq, struct gossip_time time)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const uint64_t bytes = state->totals.history_bytes,
                   by_age = reached_before(attached, time, retention->max_ms);
    uint64_t by_size;
    if (bytes <= state->totals.bytes / 100 * retention->percent)
        return by_age;
    by_size = reached_before(attached, time,
                             bytes <= retention->bounded_bytes ? retention->bounded_ms : retention->min_ms);
    by_size = replica_min(by_size, replica_volume_history_next_time(attached->volume, state->swept_seq));
    return replica_max(replica_min(by_size, views_seq), by_age);
}

static int sweep_some(struct gossip_replication *replication, struct attached_volume *attached,
                      uint64_t past_seq, uint64_t views_seq, const struct gossip_replication_event *event,
                      struct gossip_update *update)
{
    const uint64_t ids_span = replica_hlc_from_ms(trim_retention(replication, attached).max_ms);
    struct attached_trim *trim = &attached->trim;
    int rv;
    if (event->time.now_ms >= trim->giving_until_ms && !trim->is_archiving &&
        replica_volume_sweep_begin(attached->volume, past_seq < views_seq ? past_seq : views_seq, past_seq,
                                   ids_span, &update->log))
        trim->sweep_batch = event->batch;
    if (!replica_volume_is_sweeping(attached->volume) || attached->table->synced < trim->sweep_batch)
        return 0;
    gossip_update_wake(update, trim->sweep_at_ms);
    if (event->time.now_ms < trim->sweep_at_ms)
        return 0;
    rv = replica_volume_sweep(attached->volume, &update->reads, &update->log, &update->map);
    trim->sweep_at_ms = event->time.now_ms + SWEEP_STEP_MS;
    gossip_update_wake(update, trim->sweep_at_ms);
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* The log */

bool trim_is_alone(const struct gossip_replication *replication, const struct attached_volume *attached)
{
    const struct gossip_configuration *configuration = replication_configuration(replication, attached);
    return configuration != NULL && configuration->voters_n == 1 && configuration->next_n == 0 &&
           replica_id_equal(&configuration->voters[0], &replication->self);
}

const struct replica_vector *trim_may_leave_log(const struct gossip_replication *replication,
                                                const struct attached_volume *attached)
{
    return gossip_control_has_seat(replication->control, &attached->id, &replication->self) &&
                   !lean_is_filling(attached)
               ? &attached->durable
               : NULL;
}

static int truncate_some(struct gossip_replication *replication, struct attached_volume *attached,
                         uint64_t past_seq, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const bool alone = trim_is_alone(replication, attached);
    if (lean_is_filling(attached))
        past_seq = state->applied_seq;
    const uint64_t bytes_max =
        alone ? replication->options.log_bytes * ALONE_LONGER : replication->options.log_bytes;
    int rv = replica_volume_truncate(attached->volume, bytes_max, alone ? 0 : past_seq,
                                     trim_may_leave_log(replication, attached), &update->reads, &update->log);
    assert(state->base_seq <= state->applied_seq); /* what the map does not show is only in the log */
    if (rv == REPLICA_E_AGAIN)
        update->again = true;
    else if (rv == 0 && (state->checkpoint_seq < past_seq ||
                         (state->base_seq == state->checkpoint_seq && state->log_bytes > bytes_max)))
        rv =
            apply_checkpoint(replication, attached, update); /* then more can go, of the log and by a sweep */
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* Only a volume with a quota needs its usage. */
static int count_usage(const struct gossip_replication *replication, struct attached_volume *attached,
                       struct gossip_update *update)
{
    if (gossip_control_volume(replication->control, &attached->id)->quota == 0) {
        replica_quota_forget(attached->volume);
        return 0;
    }

    const int rv = replica_quota_count(attached->volume, &update->reads);
    if (rv != REPLICA_E_AGAIN && rv != REPLICA_E_BUSY)
        return rv;

    activity_mark(attached);
    update->again = true;
    return 0;
}

int trim_tick(struct gossip_replication *replication, struct attached_volume *attached,
              const struct gossip_replication_event *event, struct gossip_update *update)
{
    const struct gossip_space_retention retention = trim_retention(replication, attached);
    uint64_t views_seq, past_seq;
    int rv;
    if (replication_configuration(replication, attached) ==
            NULL /* It is being recovered, or will be erased. */
        || image_is_coming(attached) || replica_volume_state(attached->volume)->map_lost ||
        update->reads >= GOSSIP_STEP_READS_MAX)
        return 0;
    floor_promise(replication, attached, event->time, update);
    replica_volume_history_note_time(attached->volume, event->time.wall_ms,
                                     times_apart(&replication->options, retention.max_ms), &update->log);
    views_seq = replica_view_table_oldest_seq(replication->views, &attached->id);
    past_seq = attached->trim.is_archiving ? 0 : find_past(&retention, attached, views_seq, event->time);
    rv = truncate_some(replication, attached, past_seq, update);
    if (!trim_is_alone(replication, attached) && replica_volume_state(attached->volume)->base_seq < past_seq)
        past_seq = replica_volume_state(attached->volume)->base_seq; /* others may follow by the log */
    if (rv == 0 && update->reads < GOSSIP_STEP_READS_MAX / 2)
        rv = sweep_some(replication, attached, past_seq, views_seq, event, update);
    if (rv == 0 && update->reads < GOSSIP_STEP_READS_MAX / 2)
        rv = count_usage(replication, attached, update);
    return rv;
}
