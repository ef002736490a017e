/* Local requests of the API, the mounts and the node itself.
 *
 *   node_request ──▸ queued ──▸ stepped: the peer has it ──▸ answered, perhaps with progress first
 *        └─ a commit of a mounted view: queued once the kernel has sent what programs wrote ─┘
 *
 * A commit of a whole shared mount is answered only after the mount has merged and committed the files that it left out.
 * A reload of a mounted view is not queued at all: the mount makes requests of its own for it, and answers it.
 *
 * From node_request to its final answer a request is in `open`, under its token. It has exactly one final
 * answer: the peer's; that of node_request_fail_all if the store has failed; or that of node_request_end. Who
 * cancels takes it out of `open`; what the peer still says of it then finds nobody. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_conflicts.h"
#include "gossip/answer.h"
#include "platform/process/user.h"
#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REQUESTS_PER_TURN 32 /* steps for callers before messages and timers get their turn */

/* Returns NULL if the request is not open. */
static struct node_open_request *find_open(struct node *node, uint64_t token)
{
    return REPLICA_ITEM(replica_table_match(&node->open, NULL, token), struct node_open_request, slot);
}

/* Whether a request of that kind asks for a commit. */
static bool commits(enum gossip_peer_request_kind kind)
{
    return kind == GOSSIP_PEER_COMMIT || kind == GOSSIP_PEER_PUBLISH || kind == GOSSIP_PEER_CHANGE;
}

static void forget(struct node *node, struct node_open_request *gone)
{
    assert(gone->kind != GOSSIP_PEER_COMMIT || node->commits_open > 0);
    replica_table_remove(&node->open, &gone->slot);
    if (gone->kind == GOSSIP_PEER_COMMIT)
        node->commits_open--;
    free(gone);
}

static bool leaves_rest(struct node *node, const struct gossip_peer_request *request)
{
    if (request->kind != GOSSIP_PEER_COMMIT &&
        (request->kind != GOSSIP_PEER_PUBLISH || request->path.size > 0))
        return false;
    NODE_SERVICES_EACH (node, merges_files)
        return service->hooks->merges_files(self, &request->view);
    return false;
}

static void step_one(struct node *node)
{
    struct node_queued_request *queued =
        REPLICA_ITEM(replica_list_pop(&node->queue), struct node_queued_request, link);
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_REQUEST, .request = &queued->request};
    struct node_open_request *open = find_open(node, queued->request.token);
    if (open != NULL)
        open->stepped = true;
    if (open != NULL && leaves_rest(node, &queued->request))
        open->leaves_rest = queued->request.appends = true;
    node_step(node, &event);
    if (node->failed != 0)
        node_request_fail_all(node); /* one that would have to wait */
    free(queued);
}

static void post_queue(struct node *node)
{
    if (node->queue_posted)
        return;
    node->queue_posted = true;
    node_loop_post(node->loop, &node->queue_post);
}

static void run_queue(void *context)
{
    struct node *node = context;
    assert(node->queue_posted);
    node->queue_posted = false;
    if (node->ending || node->fatal != 0)
        return;
    for (int i = 0; i < REQUESTS_PER_TURN && node->queue.n > 0; i++)
        step_one(node);
    if (node->queue.n > 0)
        post_queue(node);
}

void node_request_init(struct node *node)
{
    node->queue_post = (struct node_post){.call = run_queue, .context = node};
}

/* Of those that were made before `last`. Fetches are ended by the files that they are for. NULL: there is
 * none. */
static struct node_open_request *find_unanswered(struct node *node, uint64_t last)
{
    REPLICA_TABLE_EACH (struct node_open_request, open, &node->open, slot)
        if (open->token <= last && open->kind != GOSSIP_PEER_FETCH && open->kind != GOSSIP_PEER_MAKE_SPACE)
            return open;
    return NULL;
}

/* Else a program's call into a mount that the next node takes over would keep that mount for ever. What is
 * asked for in return is dropped. */
void node_request_end(struct node *node)
{
    const uint64_t last = node->next_token;
    struct node_open_request *open;
    assert(node->ending);
    while ((open = find_unanswered(node, last)) != NULL) {
        const struct node_open_request request = *open;
        const bool may_have_happened =
            request.stepped && (request.kind == GOSSIP_PEER_COMMIT || request.kind == GOSSIP_PEER_CONTROL);
        forget(node, open);
        request.answer(request.context, may_have_happened ? REPLICA_E_INDETERMINATE : REPLICA_E_CANCELLED,
                       NULL, 0, true);
    }
}

void node_request_close(struct node *node)
{
    assert(node->ending); /* else callers would wait for ever */
    REPLICA_LIST_EACH (struct node_queued_request, gone, &node->queue, link) {
        replica_list_remove(&node->queue, &gone->link);
        free(gone);
    }
    REPLICA_TABLE_EACH (struct node_open_request, open, &node->open, slot)
        forget(node, open);
    replica_table_close(&node->open);
}

static void enqueue(struct node *node, struct node_queued_request *queued)
{
    replica_list_append(&node->queue, &queued->link);
    post_queue(node);
}

/* Called once the mounts have handed over all that programs wrote: now the commit can be queued. */
static void enqueue_flushed(void *context)
{
    struct node_queued_request *queued = context;
    assert(node_loop_is_here(queued->node->loop));
    if (find_open(queued->node, queued->request.token) != NULL)
        enqueue(queued->node, queued);
    else
        free(queued); /* its caller has gone */
}

/* A request that failed for want of memory is answered from the loop: never from within node_request. */
struct refusal {
    struct node_post post;
    node_answer_fn answer;
    void *context;
};

static void refuse(void *context)
{
    struct refusal *refusal = context;
    refusal->answer(refusal->context, REPLICA_E_NOMEM, NULL, 0, true);
    free(refusal);
}

static void refuse_later(struct node *node, node_answer_fn answer, void *context)
{
    struct refusal *refusal = malloc(sizeof *refusal);
    if (refusal == NULL)
        abort(); /* not even 40 bytes: nothing can go on */
    *refusal =
        (struct refusal){.post = {.call = refuse, .context = refusal}, .answer = answer, .context = context};
    node_loop_post(node->loop, &refusal->post);
}

/* A commit that no client has asked for belongs to the mount's only writer, or else to the user who opened the view. */
static void attribute_commit(struct node *node, struct gossip_peer_request *request)
{
    struct replica_views *views = node->peer == NULL ? NULL : gossip_peer_views(node->peer);
    const struct replica_view *view = views == NULL ? NULL : replica_view_find(views, &request->view);
    uint32_t uid;
    if (view == NULL)
        return;
    uid = replica_view_info(view)->options.uid;
    NODE_SERVICES_EACH (node, take_writer)
        uid = service->hooks->take_writer(self, &request->view, uid);
    if (!request->message.user.is_known)
        request->message.user = node_user_find(uid);
}

static bool is_reload_taken(struct node *node, const struct gossip_peer_request *request)
{
    NODE_SERVICES_EACH (node, take_reload)
        if (service->hooks->take_reload(self, request))
            return true;
    return false;
}

static bool waits_for_flush(struct node *node, struct node_queued_request *queued)
{
    NODE_SERVICES_EACH (node, flush)
        return service->hooks->flush(self, &queued->request.view, enqueue_flushed, queued);
    return false;
}

uint64_t node_request(struct node *node, const struct gossip_peer_request *request, node_answer_fn answer,
                      void *context)
{
    struct node_open_request *open = malloc(sizeof *open);
    const size_t conditions_n = request->conditions == NULL ? 0 : request->conditions->size;
    struct node_queued_request *queued = malloc(sizeof *queued + conditions_n + request->read.path.size);
    uint64_t token = ++node->next_token;
    assert(node_loop_is_here(node->loop));
    assert(answer != NULL);
    if (open == NULL || queued == NULL || replica_table_add(&node->open, &open->slot, token) != 0) {
        free(open);
        free(queued);
        refuse_later(node, answer, context);
        return token;
    }
    *open = (struct node_open_request){.slot = open->slot,
                                       .token = token,
                                       .kind = request->kind,
                                       .is_part = request->stays || request->up_to != NULL,
                                       .is_rank = request->group.name != NULL,
                                       .view = request->view,
                                       .began_us = node_now_us(),
                                       .answer = answer,
                                       .context = context};
    if (request->kind == GOSSIP_PEER_COMMIT)
        node->commits_open++;

    /* A commit is answered once this node has applied it. Its view is idle before that, and may be closed first. */
    if (request->kind == GOSSIP_PEER_VIEW_CLOSE && !node->ending)
        node_conflicts_note_copies(node, &request->view);

    queued->link = (struct replica_link){0};
    queued->node = node;
    queued->request = *request;
    queued->conditions = (struct replica_buffer){.data = queued->condition_bytes, .size = conditions_n};
    if (conditions_n > 0)
        memcpy(queued->condition_bytes, request->conditions->data, conditions_n);
    queued->request.conditions = conditions_n > 0 ? &queued->conditions : NULL;
    if (request->read.path.size > 0)
        queued->request.read.path.text =
            memcpy(queued->condition_bytes + conditions_n, request->read.path.text, request->read.path.size);
    queued->request.token = token;
    queued->request.control.token = token;
    if (commits(request->kind))
        attribute_commit(node, &queued->request);
    if (request->kind == GOSSIP_PEER_RELOAD && !open->is_part && is_reload_taken(node, &queued->request))
        free(queued);
    else if (request->kind != GOSSIP_PEER_COMMIT || !waits_for_flush(node, queued))
        enqueue(node, queued);
    return token;
}

void node_request_now(struct node *node, const struct gossip_peer_request *request, node_answer_fn answer,
                      void *context)
{
    const bool is_first = !node->queue_posted;
    assert(!node->stepping);
    node->queue_posted = true; /* The call below takes the place of the post. */
    node_request(node, request, answer, context);
    if (is_first)
        run_queue(node);
}

bool node_request_is_open(struct node *node, uint64_t token)
{
    return find_open(node, token) != NULL;
}

/* A request that is still in the queue can simply be taken out of it. */
static bool drop_queued(struct node *node, uint64_t token)
{
    REPLICA_LIST_EACH (struct node_queued_request, queued, &node->queue, link)
        if (queued->request.token == token && queued->request.kind != GOSSIP_PEER_CANCEL) {
            replica_list_remove(&node->queue, &queued->link);
            free(queued);
            return true;
        }
    return false;
}

void node_request_cancel(struct node *node, uint64_t token)
{
    struct node_open_request *open = find_open(node, token);
    struct node_queued_request *queued;
    assert(node_loop_is_here(node->loop));
    if (open == NULL)
        return;
    forget(node, open);
    if (drop_queued(node, token) || node->ending)
        return;
    queued = malloc(sizeof *queued);
    if (queued == NULL)
        return; /* the request goes on; its answer is thrown away */
    memset(queued, 0, sizeof *queued);
    queued->request.kind = GOSSIP_PEER_CANCEL;
    queued->request.token = token;
    enqueue(node, queued);
}

static void count(struct node *node, const struct node_open_request *open, int code)
{
    if (open->is_rank && code == 0) /* Its duration is mostly the wait for other ranks. */
        return;
    if ((open->kind == GOSSIP_PEER_PUBLISH && code == REPLICA_E_CONFLICT) ||
        (open->kind == GOSSIP_PEER_CHANGE && code != 0 && code != REPLICA_E_UNAVAILABLE &&
         code != REPLICA_E_INDETERMINATE))
        return; /* A merge follows, or a program gets an ordinary error such as EEXIST. */
    if (commits(open->kind))
        node_metrics_add_outcome(&node->commits, code, node_now_us() - open->began_us);
    else if (open->kind == GOSSIP_PEER_REFRESH || (open->kind == GOSSIP_PEER_RELOAD && !open->is_part))
        node_metrics_add_outcome(&node->reloads, code, node_now_us() - open->began_us);
}

/* A successful answer that waits for `commit_rest`. */
struct held_answer {
    struct node *node;
    struct replica_id view;
    struct gossip_answer answer;
    size_t n;
    uint8_t result[];
};

static void on_rest_committed(void *context, int code)
{
    static const char REASON[] =
        "a file that another node has written too could not be committed; its data is kept, "
        "and the node's log has the reason";
    struct held_answer *held = context;
    held->answer.code = code;
    if (code == 0) {
        node_request_answer(held->node, &held->answer, held->result, held->n);
    } else if (!held->node->ending) {
        node_lost_note(held->node, &held->view, held->result, held->n, false);
        node_request_answer(held->node, &held->answer, (const uint8_t *)REASON, sizeof REASON - 1);
    }
    free(held);
}

/* Returns false if there is no memory. */
static bool hold_answer(struct node *node, struct node_open_request *open, const struct gossip_answer *answer,
                        const uint8_t *result, size_t n)
{
    struct held_answer *held = malloc(sizeof *held + n);
    if (held == NULL)
        return false;
    *held = (struct held_answer){.node = node, .view = open->view, .answer = *answer, .n = n};
    if (n > 0)
        memcpy(held->result, result, n);
    open->leaves_rest = false;
    NODE_SERVICES_EACH (node, commit_rest) {
        service->hooks->commit_rest(self, &held->view, open->kind == GOSSIP_PEER_PUBLISH, on_rest_committed,
                                    held);
        return true;
    }
    free(held);
    return false;
}

void node_request_answer(struct node *node, const struct gossip_answer *answer, const uint8_t *result,
                         size_t n)
{
    struct node_open_request *open = find_open(node, answer->token);
    node_answer_fn call;
    void *context;
    int code = answer->code;
    if (open == NULL) /* its caller has gone */
        return;
    if (answer->final && code == 0 && open->leaves_rest) {
        if (hold_answer(node, open, answer, result, n))
            return;
        code = REPLICA_E_NOMEM;
        n = 0;
    }
    call = open->answer;
    context = open->context;
    if (open->kind == GOSSIP_PEER_VIEW_EDIT && code == 0 && !answer->durable)
        code = node->failed; /* The edit's own batch may be the one that could not be written. */
    if (!answer->final && commits(open->kind))
        node_slow_commits_note_progress(&open->wait, GOSSIP_ANSWER(struct gossip_progress, result, n),
                                        node_now_ms());
    if (answer->final) {
        const struct replica_id view = open->view;
        const bool has_committed = commits(open->kind) && code == 0,
                   is_whole = open->kind == GOSSIP_PEER_COMMIT;
        count(node, open, code);
        if (has_committed)
            node_slow_commits_note_end(node, &view, &open->wait);
        forget(node, open);
        if (has_committed) {
            NODE_SERVICES_EACH (node, committed)
                service->hooks->committed(self, &view, result, n);
            node_lost_note(node, &view, result, n, is_whole);
            if (is_whole)
                node_unseen_check(node, &view);
            node_uncommitted_check(node, &view);
        }
    }
    call(context, code, result, n, answer->final);
}

/* Answers that were to wait for a sync, and cannot: the store has failed, or there was no memory to keep
 * them. Their callers are told what is known for certain */

static const char *unknown_text(const struct node *node)
{
    return node->failed != 0 ? "the node's store failed before the outcome was known: the operation may have "
                               "taken effect, or may do so when the store is reopened"
                             : "the node ran out of memory before the outcome was known: the operation may "
                               "have taken effect";
}

static void say_lost(struct node *node, uint64_t token, int code, bool final)
{
    struct gossip_answer answer = {.token = token, .code = code, .final = final};
    char text[512] = "the node is out of memory; try again later";
    assert(code != 0); /* nothing is said to be done before it is durable */
    if (node->failed != 0)
        (void)node_space_refuses(node, false, text, sizeof text);
    const char *reason = code == REPLICA_E_INDETERMINATE ? unknown_text(node) : text;
    node_request_answer(node, &answer, (const uint8_t *)reason, strlen(reason));
}

void node_request_lost(struct node *node, uint64_t token, int code, bool final)
{
    const struct node_open_request *open = find_open(node, token);
    if (open == NULL)
        return;
    if ((open->kind == GOSSIP_PEER_COMMIT || open->kind == GOSSIP_PEER_CONTROL) &&
        (code == 0 || code == REPLICA_E_INDETERMINATE)) /* others may know of it */
        say_lost(node, token, REPLICA_E_INDETERMINATE, final);
    else
        say_lost(node, token, node->failed != 0 ? node->failed : REPLICA_E_NOMEM, final);
}

/* After the store has failed: how a commit ended whose answer was lost. Its view is frozen and has no stamp:
 * it was certainly not minted. Its view is not frozen: it was minted, and only has to appear in the view; or
 * the caller had joined the commit of another one. The frozen view of a rank may have been published by its
 * group without a stamp of its own. */
static int outcome_of(struct node *node, const struct node_open_request *open)
{
    struct replica_views *views = gossip_peer_views(node->peer);
    const struct replica_view *view = views == NULL ? NULL : replica_view_find(views, &open->view);
    switch (open->kind) {
    case GOSSIP_PEER_COMMIT:
        return !open->is_rank && view != NULL && replica_view_info(view)->commit == REPLICA_COMMIT_FROZEN
                   ? node->failed
                   : REPLICA_E_INDETERMINATE;
    case GOSSIP_PEER_CONTROL:
        return REPLICA_E_INDETERMINATE;
    case GOSSIP_PEER_RELOAD:
    case GOSSIP_PEER_VIEW_OPEN:
    case GOSSIP_PEER_SHOW:
        return node->failed;
    default:
        return 0; /* the peer answers */
    }
}

static bool fail_one(struct node *node)
{
    REPLICA_TABLE_EACH (struct node_open_request, open, &node->open, slot) {
        int code = open->stepped ? outcome_of(node, open) : 0;
        if (code == 0)
            continue;
        say_lost(node, open->token, code, true);
        return true;
    }
    return false;
}

void node_request_fail_all(struct node *node)
{
    assert(node->failed != 0);
    while (fail_one(node)) {
    }
}

void node_request_reason(int code, const uint8_t *result, size_t n, char *ret_text, size_t size)
{
    gossip_answer_reason(code, result, n, ret_text, size);
}
