/* What calls have workers do. What one reads, up to a message's worth, is held until the loop has taken it:
 * so there are only so many on their way to the workers and back, and the rest waits here, in order. */
#include "services/api/job.h"
#include "services/api/api_internal.h"

#include <assert.h>
#include <stddef.h>

#define JOBS_MAX 32 /* enough that none of the 4 workers has to wait until the loop has taken what it did */

static struct api_call *call_of(struct node_job *job)
{
    return (struct api_call *)((char *)job - offsetof(struct api_call, job));
}

static void job_run(struct node_job *job)
{
    struct api_call *call = call_of(job);
    call->job_code = call->run(call);
}

static struct api_jobs *jobs_of(const struct api_call *call)
{
    return call->fds_n > 0 ? &call->api->app_jobs : &call->api->jobs;
}

static void start_jobs(struct node_api *api, struct api_jobs *jobs)
{
    struct node_workers *workers =
        jobs == &api->app_jobs ? node_get_app_workers(api->node) : node_get_workers(api->node);
    while (jobs->waiting.n > 0 && jobs->n < JOBS_MAX &&
           workers != NULL) { /* NULL: the node ends, and its calls */
        struct api_call *call = REPLICA_ITEM(replica_list_pop(&jobs->waiting), struct api_call, among_jobs);
        jobs->n++;
        node_workers_submit(workers, &call->job);
    }
}

static void job_done(struct node_job *job)
{
    struct api_call *call = call_of(job);
    struct api_jobs *jobs = jobs_of(call);
    assert(call->job_running);
    assert(jobs->n > 0);
    jobs->n--;
    start_jobs(call->api, jobs);
    call->job_running = false;
    api_task_resume(call, call->job_code, NULL, 0);
}

void api_job(struct api_call *call, int (*run)(struct api_call *call))
{
    struct api_jobs *jobs = jobs_of(call);
    assert(node_loop_is_here(node_get_loop(api_node(call->api)))); /* never from within another job */
    assert(!call->job_running);
    call->job_running = true;
    call->run = run;
    api_task_wait(call);
    call->job = (struct node_job){.run = job_run, .done = job_done};
    replica_list_append(&jobs->waiting, &call->among_jobs);
    start_jobs(call->api, jobs);
}

bool api_job_cancel_reading(struct node_api *api)
{
    bool is_done = true;
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link) {
        if (call->fds_n > 0 && call->session != NULL)
            api_connection_hang_up(api_session_connection(call->session));
        is_done &= call->fds_n == 0;
    }
    return is_done;
}
