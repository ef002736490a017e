/* Jobs: chains of calls that serve one caller, and that the caller can cancel as a whole.
 *
 * A job is a struct that begins with struct bucket_job. It is the context of its own calls and of the jobs that it starts,
 * so they end with it. The error of all functions is NOMEM, or that of a callback.
 *
 * A job that waits for one call at a time is a *task*, a function that reads from top to bottom:
 *
 *     static int run_example(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
 *     {
 *         struct example *example = job;
 *         BUCKET_TASK (job) {
 *             BUCKET_AWAIT(job, bucket_job_reload(bucket, job, bucket_job_resume));
 *             BUCKET_TRY(job, bucket_owner_check(bucket, example->volume, bucket_job_resume, job));
 *             example->is_owner = answer->code == 0;
 *         }
 *         return bucket_job_succeed(bucket, job, NULL);
 *     }
 *
 * A task has no stack. An await starts a call and returns; bucket_job_resume calls the function again with the answer, and
 * BUCKET_TASK jumps behind that await. Values that must survive belong in the job, and an await cannot be inside a switch.
 * A job with several calls in flight names a callback for each of them instead. */
#ifndef GOSSIP_SRC_BUCKET_JOB_H
#define GOSSIP_SRC_BUCKET_JOB_H

#include "bucket/bucket.h"
#include "bucket/format/bucket_key.h"

/* An object that a LIST has returned. */
struct bucket_listed {
    struct bucket_key key;
    uint64_t size, modified_ms;
};
typedef void bucket_job_visit_fn(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed);

struct bucket_job {
    struct gossip_volume entry; /* as it was when the job began */
    bucket_done_fn *done;       /* may be NULL */
    void *context;
    void (*close)(struct gossip_bucket *bucket, void *job); /* frees what the job owns; may be NULL */
    /* Private: */
    struct replica_link link;
    bucket_done_fn *task, *step, *on_timer;
    int line; /* of the task's last await; 0 at first */
    enum bucket_job_wait { BUCKET_JOB_RUNNING, BUCKET_JOB_AWAITING, BUCKET_JOB_TRYING } wait;
    uint64_t timer_ms;
    bool has_caller;
    struct bucket_caller caller;
    bucket_job_visit_fn *visit;
    enum bucket_key_kind listed_kind;
    struct bucket_key_text listed_after;
};

/* A zeroed job of `size` bytes, which the module owns until it ends. NULL: there is no memory. */
void *bucket_job_new(struct gossip_bucket *bucket, size_t size, const struct gossip_volume *entry,
                     bucket_done_fn *done, void *context);
/* The same for a method (bucket_method_fn). The job's answer goes to the caller, and its context is the volume, with which
 * it is cancelled. */
void *bucket_job_serve(struct gossip_bucket *bucket, size_t size, struct bucket_volume *volume,
                       const struct bucket_caller *caller);
/* Cancels all jobs that have this context. Their callbacks are not invoked. It may be called while the peer is being
 * destroyed. */
void bucket_job_cancel(struct gossip_bucket *bucket, const void *context);
bool bucket_job_is_running(const struct gossip_bucket *bucket, const void *context);
extern const struct bucket_part bucket_job_part;

/* These invoke the job's callback, and free the job. The first two also serve as steps. */
int bucket_job_finish(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer);
int bucket_job_succeed(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused);
__attribute__((format(printf, 4, 5))) int bucket_job_fail(struct gossip_bucket *bucket, void *job, int code,
                                                          const char *format, ...);

/* Runs the task until its first await, with a NULL answer. If job is NULL, the result is NOMEM. */
int bucket_job_run(struct gossip_bucket *bucket, void *job, bucket_done_fn *task);
/* The callback of an awaited call, whose context is the job. */
bucket_done_fn bucket_job_resume;

#define BUCKET_TASK(job)                                                                                     \
    switch (((struct bucket_job *)(job))->line)                                                              \
    case 0:
/* If the call fails, the job ends with its answer. */
#define BUCKET_AWAIT(job, ...) BUCKET_WAIT(job, BUCKET_JOB_AWAITING, __VA_ARGS__)
/* The task continues whatever the answer is. */
#define BUCKET_TRY(job, ...) BUCKET_WAIT(job, BUCKET_JOB_TRYING, __VA_ARGS__)
#define BUCKET_WAIT(job, wait, ...)                                                                          \
    do {                                                                                                     \
        bucket_job_suspend(job, __LINE__, wait);                                                             \
        return __VA_ARGS__;                                                                                  \
    case __LINE__:;                                                                                          \
    } while (0)
void bucket_job_suspend(struct bucket_job *job, int line, enum bucket_job_wait wait);
/* A call for a task. It ends after delay_ms, and replaces the job's timer. */
int bucket_job_sleep(struct gossip_bucket *bucket, struct bucket_job *job, uint32_t delay_ms);

/* The callback for any call that has the job as its context, after whose success `step` follows. */
bucket_done_fn *bucket_job_then(struct bucket_job *job, bucket_done_fn *step);
/* Invokes `step` once after delay_ms, without an answer, whatever calls are running. It replaces the job's earlier timer,
 * and a NULL step only stops that. */
void bucket_job_set_timer(struct gossip_bucket *bucket, struct bucket_job *job, uint32_t delay_ms,
                          bucket_done_fn *step);
/* Applies all commits of the volume that have returned so far. */
int bucket_job_reload(struct gossip_bucket *bucket, struct bucket_job *job, bucket_done_fn *done);
/* Takes the bytes, and leaves the buffer empty. */
int bucket_job_put(struct gossip_bucket *bucket, struct bucket_job *job, const struct bucket_key *key,
                   struct replica_buffer *bytes, bucket_done_fn *step);
int bucket_job_get(struct gossip_bucket *bucket, struct bucket_job *job, const struct bucket_key *key,
                   bucket_done_fn *done);
/* Visits the directory of a kind of keys in order, page by page, and skips foreign keys. after may be NULL. */
int bucket_job_list(struct gossip_bucket *bucket, struct bucket_job *job, enum bucket_key_kind kind,
                    const struct bucket_key *after, bucket_job_visit_fn *visit, bucket_done_fn *step);

#endif
