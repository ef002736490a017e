#include "bucket/bucket_job.h"

#include "bucket/format/bucket_page.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void *bucket_job_new(struct gossip_bucket *bucket, size_t size, const struct gossip_volume *entry,
                     bucket_done_fn *done, void *context)
{
    struct bucket_job *job = calloc(1, size);
    assert(size >= sizeof *job);
    if (job == NULL)
        return NULL;
    job->entry = *entry;
    job->done = done;
    job->context = context;
    replica_list_prepend(&bucket->jobs, &job->link);
    return job;
}

void *bucket_job_serve(struct gossip_bucket *bucket, size_t size, struct bucket_volume *volume,
                       const struct bucket_caller *caller)
{
    struct bucket_job *job = bucket_job_new(bucket, size, bucket_entry(bucket, volume), NULL, volume);
    if (job != NULL) {
        job->has_caller = true;
        job->caller = *caller;
    }
    return job;
}

static struct bucket_job *find_job(const struct gossip_bucket *bucket, const void *context)
{
    REPLICA_LIST_EACH (struct bucket_job, job, &bucket->jobs, link)
        if (job->context == context)
            return job;
    return NULL;
}

bool bucket_job_is_running(const struct gossip_bucket *bucket, const void *context)
{
    return find_job(bucket, context) != NULL;
}

static void answer_caller(struct gossip_bucket *bucket, struct bucket_job *job,
                          const struct bucket_answer *answer)
{
    const struct replica_buffer payload = {.data = (uint8_t *)(uintptr_t)answer->data, .size = answer->size};
    if (job->has_caller && answer->code == 0)
        bucket_remote_answer(bucket, &job->caller, &payload);
    else if (job->has_caller)
        bucket_remote_fail(bucket, &job->caller, answer->code, answer->reason);
    job->has_caller = false;
}

static void free_job(struct gossip_bucket *bucket, struct bucket_job *job)
{
    answer_caller(bucket, job,
                  &(struct bucket_answer){.code = REPLICA_E_UNAVAILABLE,
                                          .reason = "the storage node no longer has the volume"});
    bucket_call_forget(bucket, job);
    if (job->close != NULL)
        job->close(bucket, job);
    free(job);
}

/* A job is freed after the jobs that it has started. */
void bucket_job_cancel(struct gossip_bucket *bucket, const void *context)
{
    for (struct bucket_job *job = find_job(bucket, context); job != NULL; job = find_job(bucket, context)) {
        for (struct bucket_job *child = find_job(bucket, job); child != NULL; child = find_job(bucket, job))
            job = child;
        replica_list_remove(&bucket->jobs, &job->link);
        free_job(bucket, job);
    }
}

static void close_jobs(struct gossip_bucket *bucket)
{
    while (bucket->jobs.n > 0)
        bucket_job_cancel(bucket, REPLICA_ITEM(bucket->jobs.first, struct bucket_job, link)->context);
}

void bucket_job_set_timer(struct gossip_bucket *bucket, struct bucket_job *job, uint32_t delay_ms,
                          bucket_done_fn *step)
{
    job->on_timer = step;
    job->timer_ms = bucket->time.now_ms + delay_ms;
    if (step != NULL && delay_ms == 0)
        bucket->update->again = true;
    else if (step != NULL)
        gossip_update_wake(bucket->update, job->timer_ms);
}

/* A step may end any job, so the search starts again after it. */
static int run_timers(struct gossip_bucket *bucket)
{
    int rv = 0;
    for (struct replica_link *at = bucket->jobs.first; at != NULL && rv == 0;) {
        struct bucket_job *job = REPLICA_ITEM(at, struct bucket_job, link);
        bucket_done_fn *step = job->on_timer;
        if (step == NULL || bucket->time.now_ms < job->timer_ms) {
            if (step != NULL)
                gossip_update_wake(bucket->update, job->timer_ms);
            at = at->next;
        } else if (bucket->update->reads >= GOSSIP_STEP_READS_MAX) {
            bucket->update->again = true;
            break;
        } else {
            job->on_timer = NULL;
            rv = step(bucket, job, NULL);
            at = bucket->jobs.first;
        }
    }
    return rv;
}

static void close_volume(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    bucket_job_cancel(bucket, volume);
}

const struct bucket_part bucket_job_part = {
    .close = close_volume, .tick_node = run_timers, .close_node = close_jobs};

int bucket_job_finish(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct bucket_job *self = job;
    int rv;
    replica_list_remove(&bucket->jobs, &self->link);
    bucket_job_cancel(bucket, self);
    answer_caller(bucket, self, answer);
    rv = self->done == NULL ? 0 : self->done(bucket, self->context, answer);
    free_job(bucket, self);
    return rv;
}

int bucket_job_succeed(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    (void)unused;
    return bucket_job_finish(bucket, job, &(struct bucket_answer){.reason = ""});
}

int bucket_job_fail(struct gossip_bucket *bucket, void *job, int code, const char *format, ...)
{
    char reason[BUCKET_REASON_MAX];
    va_list arguments;
    assert(code < 0);
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    return bucket_job_finish(bucket, job, &(struct bucket_answer){.code = code, .reason = reason});
}

/* Tasks */

int bucket_job_run(struct gossip_bucket *bucket, void *job, bucket_done_fn *task)
{
    struct bucket_job *self = job;
    if (self == NULL)
        return REPLICA_E_NOMEM;
    assert(self->task == NULL);
    self->task = task;
    return task(bucket, job, NULL);
}

void bucket_job_suspend(struct bucket_job *job, int line, enum bucket_job_wait wait)
{
    assert(job->task != NULL);
    assert(job->wait == BUCKET_JOB_RUNNING);
    job->line = line;
    job->wait = wait;
}

int bucket_job_resume(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_job *job = context;
    const enum bucket_job_wait wait = job->wait;
    assert(wait != BUCKET_JOB_RUNNING); /* Each await has exactly one answer. */
    job->wait = BUCKET_JOB_RUNNING;
    return wait == BUCKET_JOB_AWAITING && answer->code != 0 ? bucket_job_finish(bucket, job, answer)
                                                            : job->task(bucket, job, answer);
}

static int end_sleep(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    (void)unused;
    return bucket_job_resume(bucket, job, &(struct bucket_answer){.reason = ""});
}

int bucket_job_sleep(struct gossip_bucket *bucket, struct bucket_job *job, uint32_t delay_ms)
{
    bucket_job_set_timer(bucket, job, delay_ms, end_sleep);
    return 0;
}

/* Calls */

static int take_step(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    const struct bucket_job *job = context;
    return answer->code != 0 ? bucket_job_finish(bucket, context, answer)
                             : job->step(bucket, context, answer);
}

bucket_done_fn *bucket_job_then(struct bucket_job *job, bucket_done_fn *step)
{
    job->step = step;
    return take_step;
}

int bucket_job_reload(struct gossip_bucket *bucket, struct bucket_job *job, bucket_done_fn *done)
{
    return bucket_call_reload(bucket, &job->entry.id, done, job);
}

int bucket_job_put(struct gossip_bucket *bucket, struct bucket_job *job, const struct bucket_key *key,
                   struct replica_buffer *bytes, bucket_done_fn *step)
{
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_PUT, &job->entry, bucket_key_format(key).text);
    if (order == NULL) {
        replica_buffer_close(bytes);
        return REPLICA_E_NOMEM;
    }
    order->bytes = *bytes;
    replica_buffer_init(bytes);
    return bucket_call_shell(bucket, order, bucket_job_then(job, step), job);
}

int bucket_job_get(struct gossip_bucket *bucket, struct bucket_job *job, const struct bucket_key *key,
                   bucket_done_fn *done)
{
    return bucket_call_shell(
        bucket, bucket_call_new_order(GOSSIP_BUCKET_GET, &job->entry, bucket_key_format(key).text), done,
        job);
}

/* Listings */

static bucket_done_fn on_page;

static int list_page(struct gossip_bucket *bucket, struct bucket_job *job)
{
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_LIST, &job->entry, bucket_key_directory(job->listed_kind));
    if (order != NULL)
        memcpy(order->other_key, job->listed_after.text, sizeof order->other_key);
    return bucket_call_shell(bucket, order, on_page, job);
}

struct visiting {
    struct gossip_bucket *bucket;
    struct bucket_job *job;
};

static int visit_entry(void *context, const struct gossip_bucket_listed *entry)
{
    const struct visiting *visiting = context;
    struct bucket_job *job = visiting->job;
    struct bucket_listed listed = {.size = entry->size, .modified_ms = entry->modified_ms};
    if (bucket_key_parse(entry->key, strlen(entry->key), &listed.key) &&
        strcmp(bucket_key_directory(listed.key.kind), bucket_key_directory(job->listed_kind)) == 0)
        job->visit(visiting->bucket, job, &listed);
    return 0;
}

static int on_page(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_job *job = context;
    bool has_more;
    if (answer->code != 0)
        return bucket_job_finish(bucket, job, answer);
    if (bucket_page_read(answer, job->listed_after.text, visit_entry, &(struct visiting){bucket, job},
                         &has_more) != 0)
        return bucket_job_fail(bucket, job, REPLICA_E_IO, "%s: " BUCKET_PAGE_MALFORMED,
                               job->entry.bucket.address);
    return has_more ? list_page(bucket, job) : job->step(bucket, job, answer);
}

int bucket_job_list(struct gossip_bucket *bucket, struct bucket_job *job, enum bucket_key_kind kind,
                    const struct bucket_key *after, bucket_job_visit_fn *visit, bucket_done_fn *step)
{
    job->listed_kind = kind;
    job->listed_after = after == NULL ? (struct bucket_key_text){""} : bucket_key_format(after);
    job->visit = visit;
    job->step = step;
    return list_page(bucket, job);
}
