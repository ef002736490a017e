/* Checks that a recovery could read the newest point, and replaces the point otherwise.
 *
 *   find the point ──▶ LIST its parts ──▶ GET the parts ──▶ intact
 *         ▲                                     │ damaged
 *         └──────────── [write a base] ◀────────┘
 *
 * Damage counts only if the next attempt finds some too, because a newer point may have superseded this one. */
#include "bucket/point/bucket_point_state.h"

#include "replica/array.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define GETS_MAX         8  /* in flight: 24 MiB */
#define RECENT_PARTS_MAX 64 /* that a quick check reads; an overwritten part is among the latest */

struct part {
    struct bucket_point_part expected; /* It begins with the id, by which the parts are sorted at first. */
    struct verifying *verifying;
    uint64_t modified_ms;
    bool is_listed;
};

struct verifying {
    struct bucket_job job;
    struct bucket_points *points;
    unsigned flags, attempts;
    struct bucket_key known, found; /* this voter's last point, and the bucket's newest */
    struct part *parts;
    size_t n, requested_n, intact_n;
    char repaired[BUCKET_REASON_MAX];
};

static bucket_done_fn begin_attempt, on_part;

static void close_attempt(struct gossip_bucket *bucket, void *job)
{
    struct verifying *verifying = job;
    for (size_t i = 0; i < verifying->requested_n; i++)
        bucket_call_forget(bucket, &verifying->parts[i]);
    free(verifying->parts);
    verifying->parts = NULL;
    verifying->n = verifying->requested_n = verifying->intact_n = 0;
}

static int note_damage(struct gossip_bucket *bucket, struct verifying *verifying, const char *reason)
{
    close_attempt(bucket, verifying);
    if (verifying->attempts == 1)
        return begin_attempt(bucket, verifying, NULL);
    verifying->points->needs_base = bucket->update->again = true;
    if ((verifying->flags & BUCKET_POINT_REPAIR) == 0 || verifying->repaired[0] != '\0')
        return bucket_job_fail(bucket, verifying, REPLICA_E_MISMATCH, "%s", reason);
    snprintf(verifying->repaired, sizeof verifying->repaired, "%s", reason);
    return bucket_point_make(bucket, verifying->points->volume,
                             bucket_job_then(&verifying->job, begin_attempt), verifying);
}

static int note_bad_object(struct gossip_bucket *bucket, struct verifying *verifying, struct bucket_key key)
{
    char reason[BUCKET_REASON_MAX];
    snprintf(reason, sizeof reason, "the object %s is missing or damaged", bucket_key_format(&key).text);
    return note_damage(bucket, verifying, reason);
}

static struct bucket_key key_of(const struct part *part)
{
    const struct bucket_key *point = &part->verifying->found;
    return (struct bucket_key){
        .kind = BUCKET_KEY_PART, .epoch = point->epoch, .time = point->time, .id = part->expected.id};
}

static bool wants_next_part(const struct verifying *verifying)
{
    const size_t next = verifying->requested_n;
    return next < verifying->n && ((verifying->flags & BUCKET_POINT_READ_ALL) != 0 ||
                                   (next < RECENT_PARTS_MAX &&
                                    verifying->parts[next].modified_ms >= verifying->points->verified_ms));
}

static int read_parts(struct gossip_bucket *bucket, struct verifying *verifying)
{
    int rv = 0;
    assert(verifying->intact_n <= verifying->requested_n);
    while (rv == 0 && wants_next_part(verifying) && verifying->requested_n < verifying->intact_n + GETS_MAX) {
        struct part *part = &verifying->parts[verifying->requested_n++];
        const struct bucket_key key = key_of(part);
        rv = bucket_call_shell(
            bucket,
            bucket_call_new_order(GOSSIP_BUCKET_GET, &verifying->job.entry, bucket_key_format(&key).text),
            on_part, part);
    }
    if (rv != 0 || verifying->intact_n < verifying->requested_n)
        return rv;
    if (verifying->n > 0)
        verifying->points->verified_ms = verifying->parts[0].modified_ms;
    return bucket_job_finish(bucket, verifying, &(struct bucket_answer){.reason = verifying->repaired});
}

static int on_part(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    const struct part *part = context;
    if (answer->code != 0 && answer->code != REPLICA_E_NOTFOUND && answer->code != REPLICA_E_MISMATCH)
        return bucket_job_finish(bucket, part->verifying, answer);
    if (answer->code != 0 || !bucket_record_part_is_intact(&part->expected, answer->data, answer->size))
        return note_bad_object(bucket, part->verifying, key_of(part));
    part->verifying->intact_n++;
    return read_parts(bucket, part->verifying);
}

static int latest_first(const void *a, const void *b)
{
    const struct part *x = a, *y = b;
    const int order = replica_array_by_u64(&y->modified_ms, &x->modified_ms);
    return order != 0 ? order : replica_array_by_id(a, b);
}

static int on_listed(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    struct verifying *verifying = job;
    (void)unused;
    for (size_t i = 0; i < verifying->n; i++)
        if (!verifying->parts[i].is_listed)
            return note_bad_object(bucket, verifying, key_of(&verifying->parts[i]));
    qsort(verifying->parts, verifying->n, sizeof *verifying->parts, latest_first);
    return read_parts(bucket, verifying);
}

static void visit_part(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    const struct verifying *verifying = job;
    struct part *part =
        bsearch(&listed->key.id, verifying->parts, verifying->n, sizeof *part, replica_array_by_id);
    (void)bucket;
    if (part == NULL || listed->key.epoch != verifying->found.epoch ||
        listed->key.time != verifying->found.time)
        return;
    part->is_listed = listed->size == part->expected.size;
    part->modified_ms = listed->modified_ms;
}

static int on_found(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    const struct bucket_point *point = (const void *)answer->data;
    struct verifying *verifying = job;
    if (answer->code == REPLICA_E_MISMATCH || answer->code == REPLICA_E_MALFORMED)
        return note_damage(bucket, verifying, answer->reason);
    if (answer->code != 0 && answer->code != REPLICA_E_NOTFOUND)
        return bucket_job_finish(bucket, job, answer);
    verifying->found = answer->code == 0 ? bucket_record_point_key(point) : (struct bucket_key){.epoch = 0};
    if (bucket_key_is_newer_point(&verifying->known, &verifying->found))
        return note_bad_object(bucket, verifying, verifying->known);
    if (answer->code != 0) /* The first point is still to come. */
        return bucket_job_succeed(bucket, job, NULL);
    verifying->parts = calloc((size_t)point->archive.parts_n + 1, sizeof *verifying->parts);
    if (verifying->parts == NULL)
        return REPLICA_E_NOMEM;
    for (; verifying->n < point->archive.parts_n; verifying->n++)
        verifying->parts[verifying->n] =
            (struct part){.expected = point->parts[verifying->n], .verifying = verifying};
    qsort(verifying->parts, verifying->n, sizeof *verifying->parts, replica_array_by_id);
    return bucket_job_list(bucket, job, BUCKET_KEY_PART, NULL, visit_part, on_listed);
}

static int begin_attempt(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    struct verifying *verifying = job;
    (void)unused;
    assert(verifying->parts == NULL);
    verifying->attempts++;
    verifying->known = bucket_record_point_key(&verifying->points->last);
    return bucket_point_find(bucket, &verifying->job.entry, on_found, job);
}

int bucket_point_verify(struct gossip_bucket *bucket, struct bucket_volume *volume, unsigned flags,
                        bucket_done_fn *done, void *context)
{
    struct verifying *verifying =
        bucket_point_open(volume) == NULL
            ? NULL
            : bucket_job_new(bucket, sizeof *verifying, bucket_entry(bucket, volume), done, context);
    if (verifying == NULL)
        return REPLICA_E_NOMEM;
    verifying->job.close = close_attempt;
    verifying->points = volume->points;
    verifying->flags = flags;
    if ((flags & BUCKET_POINT_FLUSH) != 0)
        return bucket_point_make(bucket, volume, bucket_job_then(&verifying->job, begin_attempt), verifying);
    return begin_attempt(bucket, verifying, NULL);
}
