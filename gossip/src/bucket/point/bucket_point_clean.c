/* Deletes superseded points, parts, signs of life and announcements, a batch at a time. An object is *old* once it has been
 * in the bucket for grace_ms.
 *
 *   LIST points, parts, signs, announcements ──▶ [make a point] ──▶ announce, check ──▶ DELETE ──▶ the next batch
 *
 * Of the old points, two stay: the newest, and the one with the latest base. Parts go if their base is earlier than that of
 * the newest old point. A stale archiver may still be about to write a point on such a base, so a new point is made first.
 * The stale one then has a lower stamp, and a round that gets a higher stamp lists the later base.
 *
 * The listings also show whether the objects of the last point are still there.
 *
 * A wipe instead deletes everything that precedes a new base, whatever its age. */
#include "bucket/point/bucket_point_state.h"

#include "bucket/owner/bucket_owner.h"
#include "replica/array.h"
#include "replica/mutant.h"

#include <stdlib.h>

#define BATCHES_MAX 100 /* of one cleaning, in case the server keeps what it says that it has deleted */

struct cleaning {
    struct bucket_job job;
    struct bucket_points *points;
    unsigned batches;
    struct bucket_key new_base;            /* of a wipe; epoch 0: this is a usual cleaning */
    struct bucket_key newest, latest_base; /* among the old points; epoch 0: there is none */
    struct bucket_key last_sign;           /* likewise, of the old signs */
    struct replica_buffer keys;            /* the batch */
    size_t keys_n;
    bool needs_point;
    /* The last point when the job began, with its parts sorted by id. */
    struct bucket_point point;
    uint64_t found_n, found_bytes, abandoned_bytes;
};

static void close_cleaning(struct gossip_bucket *bucket, void *job)
{
    struct cleaning *cleaning = job;
    (void)bucket;
    replica_buffer_close(&cleaning->keys);
    bucket_record_close_point(&cleaning->point);
}

static bool is_old(const struct gossip_bucket *bucket, const struct bucket_listed *listed)
{
    return bucket->time.wall_ms >= listed->modified_ms &&
           bucket->time.wall_ms - listed->modified_ms >= bucket->options.grace_ms;
}

static bool is_same_key(const struct bucket_key *a, const struct bucket_key *b)
{
    return a->epoch == b->epoch && a->time == b->time && a->value == b->value &&
           replica_id_equal(&a->id, &b->id);
}

static void add_to_batch(struct cleaning *cleaning, const struct bucket_key *key)
{
    if (key->epoch == 0 || cleaning->keys_n == GOSSIP_BUCKET_BATCH_MAX)
        return;
    replica_pack_cstr(&cleaning->keys, bucket_key_format(key).text);
    cleaning->keys_n++;
    cleaning->needs_point |= key->kind == BUCKET_KEY_PART || cleaning->new_base.epoch != 0;
}

/* Visitors */

/* Points are listed by base, and then by stamp, so each has the latest base so far. */
static void visit_point(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct cleaning *cleaning = job;
    const struct bucket_key own = bucket_record_point_key(&cleaning->point);
    cleaning->found_n += is_same_key(&listed->key, &own);
    if (bucket_key_has_newer_base(&cleaning->new_base, &listed->key))
        add_to_batch(cleaning, &listed->key);
    if (cleaning->new_base.epoch != 0 || !is_old(bucket, listed))
        return;
    if (!is_same_key(&cleaning->latest_base, &cleaning->newest))
        add_to_batch(cleaning, &cleaning->latest_base);
    cleaning->latest_base = listed->key;
    if (bucket_key_is_newer_point(&listed->key, &cleaning->newest)) {
        add_to_batch(cleaning, &cleaning->newest);
        cleaning->newest = listed->key;
    }
}

static void visit_part(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct cleaning *cleaning = job;
    const struct bucket_point *point = &cleaning->point;
    const struct bucket_point_part wanted = {.id = listed->key.id};
    const struct bucket_point_part *part =
        point->parts == NULL ? NULL
                             : bsearch(&wanted, point->parts, (size_t)point->archive.parts_n, sizeof wanted,
                                       replica_array_by_id);
    if (bucket_key_has_newer_base(&cleaning->newest, &listed->key)) {
        add_to_batch(cleaning, &listed->key);
    } else if (part != NULL && part->size == listed->size) {
        cleaning->found_n++;
        cleaning->found_bytes += listed->size;
    } else if (is_old(bucket, listed) && listed->key.epoch == point->epoch &&
               listed->key.time >= point->base_hlc) {
        cleaning->abandoned_bytes += listed->size;
    }
}

/* The last old sign stays, because it may be a withdrawal that overrides a sign which arrives late. */
static void visit_sign(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct cleaning *cleaning = job;
    if (!is_old(bucket, listed))
        return;
    add_to_batch(cleaning, &cleaning->last_sign);
    cleaning->last_sign = listed->key;
}

static void visit_announcement(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    if (is_old(bucket, listed))
        add_to_batch(job, &listed->key);
}

/* Steps, from the last to the first */

static int list_points(struct gossip_bucket *bucket, struct cleaning *cleaning);

static int on_deleted(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct cleaning *cleaning = job;
    if (cleaning->new_base.epoch != 0) /* Only a listing shows that the objects have gone. */
        return cleaning->batches < BATCHES_MAX
                   ? list_points(bucket, cleaning)
                   : bucket_job_fail(bucket, job, REPLICA_E_BUSY, "the bucket still lists old metadata");
    return cleaning->keys_n == GOSSIP_BUCKET_BATCH_MAX && cleaning->batches < BATCHES_MAX
               ? list_points(bucket, cleaning)
               : bucket_job_succeed(bucket, job, answer);
}

static void pack_batch(const struct cleaning *cleaning, struct replica_buffer *out)
{
    replica_pack_array(out, cleaning->keys_n);
    replica_buffer_append(out, cleaning->keys.data, cleaning->keys.size);
    out->failed |= cleaning->keys.failed;
}

static int delete_batch(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct cleaning *cleaning = job;
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_DELETE, &cleaning->job.entry, NULL);
    (void)answer;
    if (order != NULL)
        pack_batch(cleaning, &order->bytes);
    return bucket_call_shell(bucket, order, bucket_job_then(job, on_deleted), job);
}

static int announce_batch(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct cleaning *cleaning = job;
    struct replica_buffer batch = {.size = 0};
    int rv;
    (void)answer;
    pack_batch(cleaning, &batch);
    rv = bucket_owner_announce(bucket, cleaning->points->volume, &batch, bucket_job_then(job, delete_batch),
                               job);
    replica_buffer_close(&batch);
    return rv;
}

static int on_listed(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct cleaning *cleaning = job;
    struct bucket_points *points = cleaning->points;
    const struct bucket_point *point = &cleaning->point;
    if (point->epoch != 0 && point->base_hlc == points->last.base_hlc &&
        (cleaning->found_n != point->archive.parts_n + 1 ||
         cleaning->abandoned_bytes > cleaning->found_bytes))
        points->needs_base = true;
    if (cleaning->keys_n == 0)
        return bucket_job_succeed(bucket, job, answer);
    if (!cleaning->needs_point || REPLICA_MUTANT(CLEAN_WITHOUT_POINT))
        return announce_batch(bucket, job, answer);
    return bucket_point_make(bucket, points->volume, bucket_job_then(job, announce_batch), job);
}

static int list_announcements(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    (void)answer;
    return bucket_job_list(bucket, job, BUCKET_KEY_DELETION, NULL, visit_announcement, on_listed);
}

static int list_signs(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    (void)answer;
    return bucket_job_list(bucket, job, BUCKET_KEY_SIGN, NULL, visit_sign, list_announcements);
}

static int list_parts(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    const struct cleaning *cleaning = job;
    (void)answer;
    return bucket_job_list(bucket, job, BUCKET_KEY_PART, NULL, visit_part,
                           cleaning->new_base.epoch != 0 ? on_listed : list_signs);
}

static int list_points(struct gossip_bucket *bucket, struct cleaning *cleaning)
{
    struct bucket_point *point = &cleaning->point;
    close_cleaning(bucket, cleaning);
    *cleaning = (struct cleaning){.job = cleaning->job,
                                  .points = cleaning->points,
                                  .batches = cleaning->batches + 1,
                                  .new_base = cleaning->new_base,
                                  .newest = cleaning->new_base};
    if (bucket_record_copy_point(&cleaning->points->last, point) != 0)
        return REPLICA_E_NOMEM;
    if (point->parts != NULL)
        qsort(point->parts, (size_t)point->archive.parts_n, sizeof *point->parts, replica_array_by_id);
    return bucket_job_list(bucket, &cleaning->job, BUCKET_KEY_POINT, NULL, visit_point, list_parts);
}

/* NULL: there is no memory. */
static struct cleaning *new_cleaning(struct gossip_bucket *bucket, struct bucket_volume *volume,
                                     bucket_done_fn *done, void *context)
{
    struct cleaning *cleaning =
        bucket_point_open(volume) == NULL
            ? NULL
            : bucket_job_new(bucket, sizeof *cleaning, bucket_entry(bucket, volume), done, context);
    if (cleaning != NULL) {
        cleaning->job.close = close_cleaning;
        cleaning->points = volume->points;
    }
    return cleaning;
}

int bucket_point_clean_start(struct gossip_bucket *bucket, struct bucket_points *points, bucket_done_fn *done)
{
    struct cleaning *cleaning = new_cleaning(bucket, points->volume, done, points);
    return cleaning == NULL ? REPLICA_E_NOMEM : list_points(bucket, cleaning);
}

/* A wipe */

static int on_rebased(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct cleaning *cleaning = job;
    (void)answer;
    cleaning->new_base = bucket_record_point_key(&cleaning->points->last);
    return list_points(bucket, cleaning);
}

/* A round that is running may have exported its base already, so it has to end first. */
static int make_base(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct bucket_points *points = ((struct cleaning *)job)->points;
    (void)answer;
    if (points->round != NULL)
        return bucket_point_make(bucket, points->volume, bucket_job_then(job, make_base), job);
    points->needs_base = true;
    return bucket_point_make(bucket, points->volume, bucket_job_then(job, on_rebased), job);
}

int bucket_point_clean_all(struct gossip_bucket *bucket, struct bucket_volume *volume, bucket_done_fn *done,
                           void *context)
{
    struct cleaning *cleaning = new_cleaning(bucket, volume, done, context);
    return cleaning == NULL ? REPLICA_E_NOMEM : make_base(bucket, cleaning, NULL);
}
