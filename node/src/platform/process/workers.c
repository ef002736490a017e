#include "platform/process/workers.h"

#include "platform/process/thread.h"
#include "replica/error.h"

#include <assert.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct node_workers {
    struct node_loop *loop;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct replica_list jobs;
    bool stop; /* no more will come: end when the queue is empty */
    unsigned threads_n;
    pthread_t threads[];
};

static void job_done(void *context)
{
    struct node_job *job = context;
    job->done(job);
}

static struct node_job *take(struct node_workers *workers)
{
    struct node_job *job;
    pthread_mutex_lock(&workers->mutex);
    while (workers->jobs.n == 0 && !workers->stop)
        pthread_cond_wait(&workers->changed, &workers->mutex);
    job = REPLICA_ITEM(replica_list_pop(&workers->jobs), struct node_job, link);
    pthread_mutex_unlock(&workers->mutex);
    return job;
}

static void *work(void *context)
{
    struct node_workers *workers = context;
    struct node_job *job;
    while ((job = take(workers)) != NULL) {
        job->run(job);
        job->post.call = job_done;
        job->post.context = job;
        node_loop_post(workers->loop, &job->post);
    }
    return NULL;
}

int node_workers_new(struct node_loop *loop, const char *name, unsigned threads,
                     struct node_workers **ret_workers)
{
    struct node_workers *workers = calloc(1, sizeof *workers + threads * sizeof workers->threads[0]);
    assert(threads > 0);
    if (workers == NULL)
        return REPLICA_E_NOMEM;
    workers->loop = loop;
    pthread_mutex_init(&workers->mutex, NULL);
    pthread_cond_init(&workers->changed, NULL);
    while (workers->threads_n < threads &&
           node_thread_start(name, work, workers, &workers->threads[workers->threads_n]) == 0)
        workers->threads_n++;
    if (workers->threads_n == 0) {
        node_workers_destroy(&workers);
        return REPLICA_E_NOMEM;
    }
    *ret_workers = workers;
    return 0;
}

void node_workers_submit(struct node_workers *workers, struct node_job *job)
{
    assert(job->run != NULL && job->done != NULL);
    job->link = (struct replica_link){0};
    pthread_mutex_lock(&workers->mutex);
    replica_list_append(&workers->jobs, &job->link);
    pthread_cond_signal(&workers->changed);
    pthread_mutex_unlock(&workers->mutex);
}

struct closing {
    struct node_job job;
    size_t n;
    int fds[];
};

static void close_all(const int *fds, size_t n)
{
    for (size_t i = 0; i < n; i++)
        close(fds[i]);
}

static void run_closing(struct node_job *job)
{
    const struct closing *closing = (struct closing *)job;
    close_all(closing->fds, closing->n);
}

static void closing_done(struct node_job *job)
{
    free(job);
}

void node_workers_close(struct node_workers *workers, const int *fds, size_t n)
{
    struct closing *closing =
        workers == NULL || n == 0 ? NULL : malloc(sizeof *closing + n * sizeof closing->fds[0]);
    if (closing == NULL) {
        close_all(fds, n);
        return;
    }
    closing->job = (struct node_job){.run = run_closing, .done = closing_done};
    closing->n = n;
    memcpy(closing->fds, fds, n * sizeof closing->fds[0]);
    node_workers_submit(workers, &closing->job);
}

void node_workers_destroy(struct node_workers **workers)
{
    if (*workers == NULL)
        return;
    pthread_mutex_lock(&(*workers)->mutex);
    (*workers)->stop = true;
    pthread_cond_broadcast(&(*workers)->changed);
    pthread_mutex_unlock(&(*workers)->mutex);
    for (unsigned i = 0; i < (*workers)->threads_n; i++)
        pthread_join((*workers)->threads[i], NULL);
    pthread_cond_destroy(&(*workers)->changed);
    pthread_mutex_destroy(&(*workers)->mutex);
    free(*workers);
    *workers = NULL;
}
