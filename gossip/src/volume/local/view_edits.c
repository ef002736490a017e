#include "volume/local/view_edits.h"

#include "replica/array.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_shared.h"
#include "volume/quorum/partial/quorum_partial.h"

#include <assert.h>
#include <stdlib.h>

#define CLOSE_RECORDS_MAX 500 /* overlay records forgotten in one step */

struct view_edit {
    uint64_t token; /* 0: its caller has gone */
    struct replica_id view;
    int (*edit)(void *context, struct replica_view *view, struct replica_kv_batch *log);
    void *context;
    uint64_t came_ms;
    bool durable; /* the answer waits for the sync */
    bool closing; /* no edit: the view is being closed */
};

void view_edits_close(struct view_edits *edits)
{
    free(edits->items);
}

static bool is_paused(const struct view_edits *edits, const struct view_edit *edit)
{
    const struct replica_view *view = replica_view_find(edits->quorum->views, &edit->view);
    return view != NULL && !edit->closing && edit->token != 0 &&
           ((replica_view_shared_is_tentative(view) && !REPLICA_MUTANT(SHARED_EDIT_WHILE_TENTATIVE)) ||
            !quorum_partial_is_whole(edits->quorum, view));
}

static struct partial_layer *find_layer(const struct view_edits *edits, const struct view_edit *edit)
{
    return quorum_partial_of_view(edits->quorum, replica_view_find(edits->quorum->views, &edit->view));
}

static bool is_stranded(const struct view_edits *edits, const struct view_edit *edit)
{
    const struct partial_layer *layer = find_layer(edits, edit);
    return layer != NULL && quorum_partial_is_stranded(edits->quorum, layer);
}

/* A paused edit waits for the rest of a partial layer for as long as that makes progress. */
static uint64_t await_view(struct view_edits *edits, const struct view_edit *edit,
                           struct gossip_update *update)
{
    struct gossip_quorum *quorum = edits->quorum;
    struct partial_layer *layer = find_layer(edits, edit);
    if (is_stranded(edits, edit))
        return 0;
    if (layer != NULL)
        quorum_partial_hurry(quorum, layer, update);
    return replica_max(edit->came_ms, layer == NULL ? 0 : layer->progress_ms) + quorum->options.deadline_ms;
}

/* Views take turns, so that a long edit of one holds up no other; of the view whose turn it is, the edit that
 * was asked for first. NULL: all edits are paused. */
static struct view_edit *next_edit(struct view_edits *edits, struct gossip_time time,
                                   struct gossip_update *update)
{
    for (size_t turns = 0; turns < edits->n; turns++) {
        struct view_edit *edit = edits->items;
        edits->turn = (edits->turn + 1) % edits->n;
        while (!replica_id_equal(&edit->view, &edits->items[edits->turn].view))
            edit++;
        const uint64_t deadline_ms = is_paused(edits, edit) ? await_view(edits, edit, update) : 0;
        if (time.now_ms >= deadline_ms)
            return edit;
        gossip_update_wake(update, deadline_ms);
    }
    return NULL;
}

bool view_edits_has(const struct view_edits *edits, const struct replica_id *view)
{
    for (size_t i = 0; i < edits->n; i++)
        if (replica_id_equal(&edits->items[i].view, view))
            return true;
    return false;
}

static int close_some(struct view_edits *edits, struct replica_view *view, struct gossip_update *update)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    if (options->flags & REPLICA_VIEW_LAYERED)
        edits->quorum->layers.is_due = true;
    return replica_view_close(view, CLOSE_RECORDS_MAX, &update->log);
}

/* One call of one edit in a step, because an edit has no share in the step's budget of reads. */
void view_edits_step(struct view_edits *edits, struct gossip_time time, struct gossip_update *update)
{
    struct view_edit *edit = next_edit(edits, time, update);
    struct replica_view *view;
    int rv;
    if (edit == NULL)
        return;
    replica_view_table_set_time(edits->quorum->views, time.wall_ms, time.wall_fraction_ns);
    view = edit->closing ? replica_view_find_to_close(edits->quorum->views, &edit->view)
                         : replica_view_find(edits->quorum->views, &edit->view);
    if (view == NULL)
        rv = edit->closing ? 0 : REPLICA_E_NOTFOUND;
    else if (edit->closing && quorum_group_member_is_waiting(edits->quorum, &edit->view))
        rv = REPLICA_E_BUSY;
    else if (edit->closing)
        rv = close_some(edits, view, update);
    else if (edit->token == 0)
        rv = REPLICA_E_CANCELLED;
    else if (is_paused(edits, edit))
        rv = is_stranded(edits, edit) ? REPLICA_E_DELETED : REPLICA_E_UNAVAILABLE;
    else
        rv = edit->edit(edit->context, view, &update->log);
    if (rv != REPLICA_E_AGAIN) {
        if (edit->token != 0)
            gossip_update_answer(update, edit->token, rv, NULL, edit->durable && rv == 0);
        replica_array_remove(edits->items, &edits->n, sizeof *edit, (size_t)(edit - edits->items));
    }
    if (edits->n > 0)
        update->again = true;
}

int view_edits_add(struct view_edits *edits, const struct gossip_peer_request *request,
                   struct gossip_time time, struct gossip_update *update)
{
    if (replica_view_find(edits->quorum->views, &request->view) == NULL) {
        quorum_answer_code(update, request->token, REPLICA_E_NOTFOUND, "no such view", false);
        return 0;
    }
    if (edits->n == VIEW_EDITS_MAX) {
        quorum_answer_code(update, request->token, REPLICA_E_BUSY, "too many changes to views at once",
                           false);
        return 0;
    }
    if (replica_grow(&edits->items, edits->n, &edits->capacity, sizeof *edits->items) != 0)
        return REPLICA_E_NOMEM;
    edits->items[edits->n++] = (struct view_edit){
        .token = request->token,
        .view = request->view,
        .edit = request->edit,
        .context = request->context,
        .came_ms = time.now_ms,
        .durable = request->durable,
        .closing = request->kind == GOSSIP_PEER_VIEW_CLOSE,
    };
    if (edits->n == 1) /* nobody is before it */
        view_edits_step(edits, time, update);
    else
        update->again = true;
    return 0;
}

void view_edits_cancel(struct view_edits *edits, uint64_t token)
{
    for (size_t i = 0; i < edits->n; i++)
        if (edits->items[i].token == token)
            edits->items[i].token = 0;
}

void view_edits_fail(struct view_edits *edits, int code, const char *reason, struct gossip_update *update)
{
    for (size_t i = 0; i < edits->n; i++)
        quorum_answer_code(update, edits->items[i].token, code, reason, false);
    edits->n = 0;
}
