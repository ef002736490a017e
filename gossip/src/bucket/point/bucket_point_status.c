/* The figures of gossip/bucket_status.h. The lag is counted by walking the order of application from the last point on, and
 * the objects by a *census*, which scans the catalog. Both take bounded steps, so STATUS is answered in a later one. */
#include "bucket/point/bucket_point_state.h"

#include "bucket/backlog/bucket_backlog.h"
#include "bucket/owner/bucket_access.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/owner/bucket_witness.h"
#include "gossip/bucket_status.h"
#include "replica/hlc.h"

#include <stdio.h>
#include <stdlib.h>

#define PLACES_MAX  100 /* walked in one step */
#define OBJECTS_MAX 200 /* scanned in one step */
/* Each census is followed by a pause of archive_ms, and one more ms for so many objects. */
#define OBJECTS_PER_PAUSE_MS 10
/* With more objects, STATUS reports the last census instead of waiting for a new one. */
#define FRESH_OBJECTS_MAX 10000
#define CALLERS_MAX       256 /* Further ones are answered at once, with the figures as they are. */

struct status_caller {
    struct bucket_caller caller;
    uint64_t seq; /* what was applied when it asked */
};

struct bucket_census {
    struct bucket_size size, partial;
    uint64_t lost_files;
    uint64_t counted_seq; /* of `size` */
    uint64_t scan_seq;    /* of `partial`; 0: no scan is running */
    struct replica_buffer position;
    uint64_t scan_at_ms;
    struct status_caller *callers;
    size_t callers_n, callers_capacity;
    struct bucket_access_roll roll;
};

static void describe(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                     struct gossip_bucket_status *status)
{
    const struct bucket_backlog_status backlog = bucket_backlog_status(bucket, volume);
    const struct bucket_points *points = volume->points;
    const char *error = bucket_owner_error(bucket, volume);
    *status = (struct gossip_bucket_status){.archiver = bucket->self,
                                            .backlog_bytes = backlog.bytes,
                                            .is_fenced = bucket_owner_is_fenced(bucket, volume)};

    /* Earlier errors no longer matter once the objects are being erased. */
    if (bucket_entry(bucket, volume)->bucket.erasure == GOSSIP_ERASURE_RUNNING) {
        if (volume->erase_error != NULL)
            snprintf(status->error, sizeof status->error, "%s", volume->erase_error);
        return;
    }

    if (error[0] == '\0' && points != NULL)
        error = points->error[0] != '\0' ? points->error : points->clean_error;
    if (error[0] == '\0')
        error = bucket_witness_error(bucket, volume);
    if (error[0] == '\0' && volume->has_failed_repair)
        error = "file data is missing or damaged, and its repair has failed; run `remora volume verify`";
    snprintf(status->error, sizeof status->error, "%s",
             error[0] == '\0' && backlog.code != 0 ? backlog.reason : error);
    if (points == NULL)
        return;
    status->point_ms = replica_hlc_to_ms(points->last.archive.stamp.hlc);
    status->lag_commits = points->lag.commits;
    if (points->lag.commits > 0)
        status->lag_ms =
            bucket->time.wall_ms > points->lag.oldest_ms ? bucket->time.wall_ms - points->lag.oldest_ms : 1;
    if (points->census != NULL) {
        status->objects = points->census->size.objects;
        status->bytes = points->census->size.bytes;
        status->lost_files = points->census->lost_files;
    }
}

bool bucket_point_status_find(const struct gossip_bucket *bucket, const struct replica_id *volume,
                              struct gossip_bucket_status *ret_status)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, volume);
    const struct replica_id archiver =
        entry == NULL ? (struct replica_id){{0}} : bucket_choose_archiver(bucket, entry);
    for (size_t i = 0; replica_id_equal(&archiver, &bucket->self) && i < bucket->volumes_n; i++)
        if (replica_id_equal(&bucket->volumes[i]->id, volume)) {
            describe(bucket, bucket->volumes[i], ret_status);
            return true;
        }
    return false;
}

static void answer_status(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                          const struct bucket_caller *caller)
{
    const struct bucket_access_roll *roll = &volume->points->census->roll;
    struct gossip_bucket_status status;
    struct replica_buffer payload = {.size = 0};

    describe(bucket, volume, &status);
    gossip_bucket_status_pack(&payload, &status);
    if (roll->pending_n == 0)
        REPLICA_ENCODE(&payload, gossip_bucket_access_code, &roll->access);
    bucket_remote_answer(bucket, caller, &payload);
    replica_buffer_close(&payload);
}

/* The lag */

/* For a commit at the place walked_seq that the last point's vector does not cover. */
static bool is_in_last_point(const struct gossip_bucket *bucket, const struct bucket_points *points,
                             const struct replica_stamp *stamp)
{
    const struct replica_archive *archive = &points->last.archive;
    if (replica_stamp_compare(stamp, &archive->stamp) > 0)
        return false;
    if (!replica_id_equal(&archive->volume, &points->volume->id))
        return true; /* This volume was recovered from that point. */
    return replica_id_equal(&archive->store, &bucket->self) && points->lag.walked_seq <= archive->end_seq;
}

static int count_place(struct gossip_bucket *bucket, struct bucket_points *points)
{
    const struct replica_volume *replica = bucket_replica(bucket, points->volume);
    struct bucket_lag *lag = &points->lag;
    struct bucket_commit commit;
    struct replica_dot dot;
    int rv = replica_volume_at(replica, ++lag->walked_seq, &dot);
    bucket->update->reads++;
    if (rv != 0 || replica_vector_covers_dot(&points->last.vector, &dot))
        return rv;
    rv = bucket_point_read_commit(bucket, replica, &dot, &commit);
    if (rv != 0 || commit.is_catalog || is_in_last_point(bucket, points, &commit.stamp))
        return rv;
    if (lag->commits++ == 0 || replica_hlc_to_ms(commit.stamp.hlc) < lag->oldest_ms)
        lag->oldest_ms = replica_hlc_to_ms(commit.stamp.hlc);
    return 0;
}

/* Commits that have left the log before they were counted are missing from the figures. */
static int count_lag(struct gossip_bucket *bucket, struct bucket_points *points,
                     const struct replica_volume_state *state)
{
    int rv = 0;
    if (points->lag.walked_seq < state->base_seq)
        points->lag.walked_seq = state->base_seq;
    for (size_t n = 0; rv == 0 && n < PLACES_MAX && points->lag.walked_seq < state->applied_seq; n++)
        rv = count_place(bucket, points);
    bucket->update->again |= points->lag.walked_seq < state->applied_seq;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The census */

static int count_object(void *context, const struct replica_object *object)
{
    struct bucket_size *size = context;
    size->objects++;
    size->bytes += object->size;
    return 0;
}

static bool wants_fresh_census(const struct bucket_census *census, uint64_t seq)
{
    return census->counted_seq < seq && census->size.objects <= FRESH_OBJECTS_MAX;
}

static int take_census(struct gossip_bucket *bucket, const struct bucket_points *points, uint64_t applied_seq)
{
    struct bucket_census *census = points->census;
    int rv;
    if (census->scan_seq == 0 && census->counted_seq >= applied_seq)
        return 0;
    if (census->scan_seq == 0 && bucket->time.now_ms < census->scan_at_ms &&
        (census->callers_n == 0 || !wants_fresh_census(census, applied_seq))) {
        gossip_update_wake(bucket->update, census->scan_at_ms);
        return 0;
    }
    if (census->scan_seq == 0)
        census->scan_seq = applied_seq;
    rv = replica_catalog_scan_objects(replica_volume_map(bucket_replica(bucket, points->volume)),
                                      census->scan_seq, &census->position, OBJECTS_MAX,
                                      &bucket->update->reads, count_object, &census->partial);
    bucket->update->again = true;
    if (rv != 0)
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    census->size = census->partial;
    census->counted_seq = census->scan_seq;
    census->scan_at_ms =
        bucket->time.now_ms + bucket->options.archive_ms + census->size.objects / OBJECTS_PER_PAUSE_MS;
    census->partial = (struct bucket_size){.objects = 0};
    census->scan_seq = 0;
    replica_buffer_clear(&census->position);
    return replica_catalog_count_lost(replica_volume_map(bucket_replica(bucket, points->volume)), applied_seq,
                                      &census->lost_files);
}

static struct bucket_census *open_census(struct bucket_points *points)
{
    if (points != NULL && points->census == NULL)
        points->census = calloc(1, sizeof *points->census);
    return points == NULL ? NULL : points->census;
}

/* STATUS */

int bucket_point_status(struct gossip_bucket *bucket, struct bucket_volume *volume,
                        const struct bucket_caller *caller, const struct gossip_principal *from,
                        struct replica_pack_reader *payload)
{
    struct bucket_census *census = open_census(bucket_point_open(volume));
    (void)from;
    (void)payload;
    if (census == NULL || replica_grow(&census->callers, census->callers_n, &census->callers_capacity,
                                       sizeof *census->callers) != 0)
        return REPLICA_E_NOMEM;
    if (census->callers_n == CALLERS_MAX)
        answer_status(bucket, volume, caller);
    else
        census->callers[census->callers_n++] = (struct status_caller){
            .caller = *caller, .seq = replica_volume_state(bucket_replica(bucket, volume))->applied_seq};
    bucket->update->again = true;
    return bucket_access_call_roll(bucket, volume, &census->roll);
}

int bucket_point_status_tick(struct gossip_bucket *bucket, struct bucket_points *points)
{
    const struct replica_volume_state *state = replica_volume_state(bucket_replica(bucket, points->volume));
    struct bucket_census *census = open_census(points);
    int rv;
    if (census == NULL)
        return REPLICA_E_NOMEM;
    if (census->callers_n == 0 && !bucket_is_archiver(bucket, points->volume))
        return 0;
    if (bucket->update->reads > GOSSIP_STEP_READS_MAX / 2) {
        bucket->update->again = true;
        return 0;
    }
    rv = count_lag(bucket, points, state);
    if (rv == 0)
        rv = take_census(bucket, points, state->applied_seq);
    if (census->roll.pending_n > 0)
        return rv;

    for (size_t i = census->callers_n; rv == 0 && i > 0; i--) {
        struct status_caller *waiting = &census->callers[i - 1];
        if (waiting->seq <= state->applied_seq &&
            (points->lag.walked_seq < waiting->seq || wants_fresh_census(census, waiting->seq)))
            continue;
        answer_status(bucket, points->volume, &waiting->caller);
        *waiting = census->callers[--census->callers_n];
    }
    return rv;
}

void bucket_point_status_close(struct gossip_bucket *bucket, struct bucket_points *points)
{
    struct bucket_census *census = points->census;
    if (census == NULL)
        return;
    for (size_t i = 0; i < census->callers_n; i++)
        bucket_remote_fail(bucket, &census->callers[i].caller, REPLICA_E_DELETED,
                           "the volume has left this storage node");
    bucket_call_forget(bucket, &census->roll);
    replica_buffer_close(&census->position);
    free(census->callers);
    free(census);
}
