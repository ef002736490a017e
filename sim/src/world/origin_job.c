/* A job is a chain of calls. An event continues it after each answer, and the first error ends it.
 *
 *   refresh   open ──▸ list ──▸ commit ──▸ (reload ──▸ commit)… ──▸ close
 *   read      open or reload ──▸ await the name ──▸ fetch ──▸ check the bytes ──▸ await all names ──▸ check the view */
#include "world/origin.h"

#include "gossip/answer.h"
#include "gossip/purge.h"
#include "oracle/promises.h"
#include "replica/origin_plan.h"
#include "replica/origin_scope.h"

#include <stdio.h>
#include <stdlib.h>

#define JOB_MS_MAX 600000

/* Returns WORLD_PENDING after it has made the next call, or else the job's result. */
typedef int stage_fn(struct world_origin_job *job, struct replica_view *view);

struct world_origin_job {
    struct world_origin *origin;
    size_t node;
    struct world_call *call;
    stage_fn *stage;
    int code;
    struct replica_id view;
    size_t state; /* the one that a refresh lists, or the oldest that a read may show */
    /* of a refresh */
    size_t part_size;
    bool is_open;
    struct replica_origin_plan plan;
    struct replica_origin_listing listing;
    /* of a read */
    size_t key;
    uint32_t chunk;
    struct origin_version version;
    struct replica_content_id content;
    int read_code;
};

static int ask(struct world_origin_job *job, struct gossip_peer_request request, stage_fn *next)
{
    struct world *world = job->origin->world;
    request.view = job->view;
    request.volume = request.view_options.volume = job->origin->volume;
    request.timeout_ms = world->options.commit_timeout_ms;
    job->stage = next;
    job->call = call_add(world, CALL_OTHER, job->node);
    job->call->origin_job = job;
    call_ask(world, job->call, &request);
    return WORLD_PENDING;
}

static struct world_origin_job *new_job(struct world_origin *origin, size_t node)
{
    struct world_origin_job *job = malloc(sizeof *job);
    if (job == NULL)
        abort();
    *job = (struct world_origin_job){
        .origin = origin, .node = node, .code = WORLD_PENDING, .state = origin->acknowledged};
    return job;
}

/* Refreshing */

static stage_fn commit_part;

static int end_part(struct world_origin_job *job, struct replica_view *view)
{
    const struct replica_buffer *answer = &job->call->answer;
    (void)view;
    job->listing.stamp.commit = GOSSIP_ANSWER(struct gossip_committed, answer->data, answer->size).commit;
    if (!job->listing.is_complete)
        return ask(job, (struct gossip_peer_request){.kind = GOSSIP_PEER_RELOAD}, commit_part);
    if (job->state > job->origin->acknowledged)
        job->origin->acknowledged = job->state;
    return 0;
}

static int commit_part(struct world_origin_job *job, struct replica_view *view)
{
    struct world *world = job->origin->world;
    struct replica_stamp *previous = &job->listing.stamp;
    struct replica_op_list ops = {.purges_n = gossip_purge_count_in_view(world_peer(world, job->node), view)};
    struct replica_buffer conditions = {0};
    if (job->stage == commit_part &&
        replica_volume_find_hlc(world_volume(world, job->node, &job->origin->volume), &previous->commit,
                                &previous->hlc) != 0)
        return REPLICA_E_EXPIRED;
    job->listing.is_complete = replica_origin_plan_take(&job->plan, job->part_size, &ops) == 0;
    job->origin->states[job->state].is_listed |= job->listing.is_complete;
    if (replica_origin_mark(&job->listing, &ops, &conditions) != 0 || replica_op_list_finish(&ops) != 0)
        abort();
    (void)ask(
        job, (struct gossip_peer_request){.kind = GOSSIP_PEER_COMMIT, .ops = &ops, .conditions = &conditions},
        end_part);
    replica_op_list_close(&ops);
    replica_buffer_close(&conditions);
    return WORLD_PENDING;
}

static int list_objects(struct world_origin_job *job, struct replica_view *view)
{
    const struct world_origin *origin = job->origin;
    const struct replica_map *map =
        replica_volume_map(world_volume(origin->world, job->node, &origin->volume));
    int rv = replica_origin_listing(map, replica_view_info(view)->options.snapshot, &job->listing);
    job->state = origin->states_n - 1;
    job->plan.volume = origin->volume;
    for (size_t key = 0; key < WORLD_ORIGIN_KEYS && rv == 0; key++) {
        const struct origin_version *version = &origin->states[job->state].objects[key];
        char etag[32];
        snprintf(etag, sizeof etag, "%zu", version->etag);
        if (version->etag != 0 && replica_origin_scope_covers(job->plan.scope, WORLD_ORIGIN_KEY[key]))
            rv = replica_origin_plan_add(
                &job->plan, &(struct replica_origin_key){WORLD_ORIGIN_KEY[key], etag, .size = version->size});
    }
    if (rv == 0)
        rv = replica_origin_plan_compare(&job->plan, view);
    if (rv == 0 && job->is_open)
        rv = replica_origin_plan_omit_purged(&job->plan, view);
    return rv != 0 ? rv : commit_part(job, view);
}

struct world_origin_job *world_origin_refresh(struct world_origin *origin, size_t node, bool is_split)
{
    struct world_origin_job *job = new_job(origin, node);
    job->part_size = is_split ? 1 : REPLICA_OPS_SIZE_MAX;
    (void)ask(job, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_OPEN}, list_objects);
    return job;
}

struct world_origin_job *world_origin_open(struct world_origin *origin, size_t node, const char *scope)
{
    struct world_origin_job *job = world_origin_refresh(origin, node, false);

    job->is_open = true;
    snprintf(job->plan.scope, sizeof job->plan.scope, "%s", scope);
    return job;
}

/* Reading */

static int check_view(struct world_origin_job *job, struct replica_view *view)
{
    origin_check_view(job->origin, job->node, view, job->state);
    return job->read_code;
}

static int end_read(struct world_origin_job *job, int code)
{
    job->read_code = code;
    return ask(job, (struct gossip_peer_request){.kind = GOSSIP_PEER_NAMES, .needs_whole = true}, check_view);
}

static int check_bytes(struct world_origin_job *job, struct replica_view *view)
{
    const struct world_origin *origin = job->origin;
    int rv = job->call->code;
    (void)view;
    if (rv == REPLICA_E_CHANGED &&
        origin->states[origin->states_n - 1].objects[job->key].etag == job->version.etag)
        world_fail(origin->world, "node %zu reports a change of an object that has not changed", job->node);
    if (rv == 0)
        rv = origin_check_bytes(origin, job->node, &job->content, job->version.etag, job->chunk);
    if (rv == 0 || rv == REPLICA_E_CHANGED)
        oracle_mark(origin->world, rv == 0 ? WORLD_MARK_ORIGIN_READ : WORLD_MARK_ORIGIN_CHANGED);
    return end_read(job, rv);
}

static int fetch(struct world_origin_job *job, struct replica_view *view)
{
    const int rv = origin_look_up(job->origin, view, job->key, &job->version, &job->content);
    const uint32_t chunks = replica_merkle_chunks(job->version.size);
    const char *path = WORLD_ORIGIN_KEY[job->key];
    if (chunks == 0)
        return end_read(job, rv == 0 && job->version.etag == 0 ? REPLICA_E_NOTFOUND : rv);
    job->chunk %= chunks;
    origin_push_forgeries(job->origin->world, job->node, &job->content, job->chunk);
    return ask(job,
               (struct gossip_peer_request){.kind = GOSSIP_PEER_FETCH,
                                            .content = job->content,
                                            .first = job->chunk,
                                            .count = job->chunk == 0 ? 0 : chunks - job->chunk,
                                            .read.path = {path, strlen(path)}},
               check_bytes);
}

static int await_name(struct world_origin_job *job, struct replica_view *view)
{
    const char *path = WORLD_ORIGIN_KEY[job->key];
    origin_check_view(job->origin, job->node, view, job->state);
    job->origin->views[job->node] = job->view;
    return ask(job,
               (struct gossip_peer_request){.kind = GOSSIP_PEER_NAMES, .read.path = {path, strlen(path)}},
               fetch);
}

struct world_origin_job *world_origin_read(struct world_origin *origin, size_t node, size_t key,
                                           uint32_t chunk)
{
    struct world_origin_job *job = new_job(origin, node);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .view_options = {.flags = REPLICA_VIEW_READ_ONLY, .is_lazy = true}};
    job->key = key;
    job->chunk = chunk;
    if (world_view_find(origin->world, node, &origin->views[node]) != NULL) {
        request.kind = GOSSIP_PEER_RELOAD;
        job->view = origin->views[node];
    }
    (void)ask(job, request, await_name);
    return job;
}

/* Both */

void origin_job_event(struct world *world, const struct event *event)
{
    const struct world_call *call = world->calls[event->batch - 1];
    struct world_origin_job *job = call->origin_job;
    if (call->code == 0 && replica_id_is_zero(&job->view))
        job->view = GOSSIP_ANSWER(struct gossip_opened, call->answer.data, call->answer.size).view;
    struct replica_view *view = world_view_find(world, job->node, &job->view);
    if (call->code != 0 && !call->fetches)
        job->code = call->code;
    else
        job->code = view == NULL || node_at(world, job->node)->failed ? WORLD_GONE : job->stage(job, view);
    if (job->code != WORLD_PENDING && job->part_size > 0 && view != NULL)
        (void)world_call_request(
            world, job->node,
            &(struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_CLOSE, .view = job->view});
}

static bool has_ended(void *context)
{
    const struct world_origin_job *job = context;
    const struct node *node = node_at(job->origin->world, job->node);
    return job->code != WORLD_PENDING || job->call->code == WORLD_GONE || node->peer == NULL ||
           node->life != job->call->life;
}

int world_origin_wait(struct world_origin_job *job)
{
    if (!world_run_until(job->origin->world, has_ended, job, JOB_MS_MAX))
        world_fail(job->origin->world, "node %zu never answers a call about an origin (%llu)", job->node,
                   (unsigned long long)job->call->token);
    return job->code == WORLD_PENDING ? WORLD_GONE : job->code;
}

/* A job belongs to its last call. */
void origin_job_close(struct world *world)
{
    for (size_t i = 0; i < world->calls_n; i++) {
        struct world_origin_job *job = world->calls[i]->origin_job;
        if (job != NULL && job->call == world->calls[i]) {
            replica_origin_plan_close(&job->plan);
            free(job);
        }
    }
}
