/* Requests that wait for slices. A waiter tries its read, asks for the slice that it has missed, and tries again once the layer has
 * grown. A fetch only becomes faster by waiting, so it starts anyway after a while. */
#include "volume/quorum/partial/quorum_partial.h"

#include "replica/number.h"

#include <stdlib.h>

#define FETCH_WAIT_MS 3000
#define REPORT_MS     250 /* between two reports of progress */
#define NAME_SIZE     200 /* bytes of a typical record */

struct partial_waiter {
    struct replica_link link;
    struct gossip_peer_request request; /* Its paths point into `text`. */
    uint64_t tried_slices, try_at_ms;   /* The next try comes with another slice, or at that time. */
    uint64_t began_ms, reported_ms;
    struct replica_id layer; /* of a fetch */
    char text[];
};

static void remove_waiter(struct gossip_quorum *quorum, struct partial_waiter *waiter)
{
    replica_list_remove(&quorum->partials.waiters, &waiter->link);
    free(waiter);
}

void quorum_partial_wait_cancel(struct gossip_quorum *quorum, uint64_t token)
{
    REPLICA_LIST_EACH (struct partial_waiter, waiter, &quorum->partials.waiters, link)
        if (token == 0 || waiter->request.token == token)
            remove_waiter(quorum, waiter);
}

void quorum_partial_wait_fail(struct gossip_quorum *quorum, int code, const char *reason,
                              struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct partial_waiter, waiter, &quorum->partials.waiters, link)
        quorum_answer_code(update, waiter->request.token, code, reason, false);
    quorum_partial_wait_cancel(quorum, 0);
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link) {
        struct replica_slice_key gap; /* The write that has failed may be that of its last slice. */
        layer->is_complete =
            replica_partial_find_gap(quorum->table->log, &layer->stored.id, &gap) == REPLICA_E_NOTFOUND;
        quorum_partial_ask_cancel(quorum, layer);
    }
}

/* Errors: UNAVAILABLE (the request has to wait), and those of the store. */
static int try_request(struct gossip_quorum *quorum, const struct gossip_peer_request *request,
                       struct partial_layer *layer, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &request->view);
    struct replica_slice_key missed;
    if (request->kind == GOSSIP_PEER_FETCH)
        return quorum_partial_data_prepare(quorum, layer, request, update);
    if (request->needs_whole) {
        quorum_partial_hurry(quorum, layer, update);
        return quorum_partial_is_whole(quorum, view) ? 0 : REPLICA_E_UNAVAILABLE;
    }
    size_t reads = 0; /* A listing has its own limit, and is the only one in its step. */
    const bool lacks = replica_view_partial_lacks(view, &request->read, &reads, &missed);
    const uint64_t size = PARTIAL_LOOKUP_SIZE + NAME_SIZE * replica_min(reads, request->read.names_max);
    update->reads += replica_min(reads, GOSSIP_STEP_READS_MAX / 2);
    if (!lacks)
        return 0;
    const int rv = quorum_partial_ask_slice(quorum, layer, &missed,
                                            (uint32_t)replica_min(size, REPLICA_SLICE_SIZE_MAX), update);
    return rv != 0 ? rv : REPLICA_E_UNAVAILABLE;
}

static const char *explain_failure(int code)
{
    if (code == REPLICA_E_DELETED)
        return "the volume was deleted, and this node had received only a part of the view's snapshot";
    if (code == REPLICA_E_STALE)
        return "this node has received only a part of the view's snapshot, and the storage nodes no longer "
               "have the rest; reload the view";
    return "this node has not received all names of the volume yet, and no storage node sent them in time; "
           "`remora cluster status` shows which are offline";
}

static int end_waiter(struct gossip_quorum *quorum, struct partial_waiter *waiter, int code,
                      struct gossip_update *update)
{
    int rv = 0;
    if (waiter->request.kind == GOSSIP_PEER_FETCH)
        rv = quorum->partials.fetch(quorum->make_space_context, &waiter->request);
    else if (code == 0)
        gossip_update_answer(update, waiter->request.token, 0, NULL, false);
    else
        quorum_answer_code(update, waiter->request.token, code, explain_failure(code), false);
    remove_waiter(quorum, waiter);
    return rv;
}

static int continue_waiter(struct gossip_quorum *quorum, struct partial_waiter *waiter,
                           struct gossip_update *update)
{
    const struct gossip_peer_request *request = &waiter->request;
    const bool is_fetch = request->kind == GOSSIP_PEER_FETCH;
    struct partial_layer *layer =
        is_fetch ? quorum_partial_find(quorum, &waiter->layer)
                 : quorum_partial_of_view(quorum, replica_view_find(quorum->views, &request->view));
    const uint64_t now_ms = quorum->time.now_ms;
    if (layer == NULL)
        return end_waiter(quorum, waiter, 0, update);
    if (waiter->tried_slices != layer->slices || now_ms >= waiter->try_at_ms) {
        waiter->tried_slices = layer->slices;
        waiter->try_at_ms = now_ms + REPORT_MS;
        const int rv = try_request(quorum, request, layer, update);
        if (rv != REPLICA_E_UNAVAILABLE)
            return rv != 0 ? rv : end_waiter(quorum, waiter, 0, update);
    }
    if (now_ms < layer->expired_ms && waiter->tried_slices == layer->slices)
        return end_waiter(quorum, waiter,
                          quorum_partial_is_stranded(quorum, layer) ? REPLICA_E_DELETED : REPLICA_E_STALE,
                          update);
    if (now_ms >= (is_fetch ? waiter->began_ms + FETCH_WAIT_MS
                            : replica_max(waiter->began_ms, layer->progress_ms) + request->timeout_ms))
        return end_waiter(quorum, waiter, REPLICA_E_UNAVAILABLE, update);
    if (!is_fetch && layer->progress_ms > waiter->reported_ms && now_ms >= waiter->reported_ms + REPORT_MS) {
        waiter->reported_ms = now_ms;
        gossip_update_progress(update, request->token, NULL);
    }
    gossip_update_wake(update, waiter->try_at_ms);
    return 0;
}

/* The waiters have a budget of their own, because a replica that catches up uses all of each step's. */
int quorum_partial_wait_tick(struct gossip_quorum *quorum, struct gossip_update *update)
{
    const size_t reads_max = update->reads + GOSSIP_STEP_READS_MAX / 2;
    int rv = 0;
    REPLICA_LIST_EACH (struct partial_waiter, waiter, &quorum->partials.waiters, link) {
        if (rv != 0 || update->reads >= reads_max) {
            update->again = true;
            break;
        }
        rv = continue_waiter(quorum, waiter, update);
    }
    return rv;
}

static char *keep_path(struct replica_path *path, char *text)
{
    if (path->size > 0)
        memcpy(text, path->text, path->size);
    path->text = text;
    return text + path->size;
}

/* Several layers may have the content, but the planner lists the one that the program reads. */
static const struct partial_layer *find_layer_of_fetch(const struct gossip_quorum *quorum,
                                                       const struct gossip_peer_request *fetch)
{
    const struct partial_layer *layer = NULL;

    if (!replica_id_is_zero(&fetch->view))
        layer = quorum_partial_of_view(quorum, replica_view_find(quorum->views, &fetch->view));
    return layer != NULL ? layer : quorum_partial_data_layer(quorum, &fetch->volume, &fetch->content);
}

int quorum_partial_wait_add(struct gossip_quorum *quorum, const struct gossip_peer_request *request,
                            struct gossip_time time, struct gossip_update *update)
{
    const bool is_full = quorum->partials.waiters.n == PARTIAL_WAITERS_MAX;
    const struct partial_layer *layer = NULL;
    if (request->kind == GOSSIP_PEER_FETCH &&
        (is_full || quorum->failed != 0 || (layer = find_layer_of_fetch(quorum, request)) == NULL))
        return 0;
    if (is_full) {
        quorum_answer_code(update, request->token, REPLICA_E_BUSY, "too many reads wait for metadata", false);
        return 1;
    }
    struct partial_waiter *waiter =
        malloc(sizeof *waiter + request->read.path.size + request->read.after.size);
    if (waiter == NULL)
        return REPLICA_E_NOMEM;
    *waiter =
        (struct partial_waiter){.request = *request, .began_ms = time.now_ms, .reported_ms = time.now_ms};
    (void)keep_path(&waiter->request.read.after, keep_path(&waiter->request.read.path, waiter->text));
    if (layer != NULL)
        waiter->layer = layer->stored.id;
    if (request->timeout_ms == 0)
        waiter->request.timeout_ms = quorum->options.deadline_ms;
    replica_list_append(&quorum->partials.waiters, &waiter->link);
    quorum->time = time;
    const int rv = continue_waiter(quorum, waiter, update);
    return rv != 0 ? rv : 1;
}
