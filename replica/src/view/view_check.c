/* What must hold between any two changes of a view: its generations lie in the order of view_generation.h, and none is in two
 * of those ranges. A record whose generation fell between them would be shown for ever and never be committed, or be forgotten
 * while it still is to be. */
#include "view/view.h"

#include <assert.h>

/* The view's own commits, oldest first, each above the one before. */
static void check_own(const struct replica_view *view)
{
    uint64_t below = view->generations.floor;
    assert(view->own_n <= VIEW_OWN_MAX);
    for (size_t i = 0; i < view->own_n; i++) {
        assert(view->own[i].low > below);
        assert(view->own[i].low <= view->own[i].high);
        below = view->own[i].high;
    }
    assert(below < view->generations.dirty_low);
    if (view->info.commit != REPLICA_COMMIT_NONE)
        assert(below < view->frozen.low);
}

static void check_commit(const struct replica_view *view)
{
    if (view->info.commit == REPLICA_COMMIT_NONE) {
        assert(view->frozen.high == 0);
        return;
    }
    assert(!view->closing);
    assert(!replica_id_is_zero(&view->frozen.commit));
    assert(view->frozen.low <= view->frozen.high);
    assert(view->frozen.high < view->generations.dirty_low);
    /* From the stamp on a request to mint may be on its way: whoever has one can never thaw */
    assert((view->info.commit == REPLICA_COMMIT_STAMPED) == !replica_stamp_is_zero(&view->frozen.stamp));
}

static void check_grafts(const struct replica_view *view)
{
    assert(view->grafts_n <= VIEW_GRAFTS_MAX);
    for (size_t i = 0; i < view->grafts_n; i++) {
        assert(view->grafts[i]->before < view->grafts[i]->generation);
        assert(view->grafts[i]->generation <= view->generations.newest);
        assert(i == 0 || view->grafts[i - 1]->generation < view->grafts[i]->generation);
    }
}

void replica_view_check_invariants(const struct replica_views *views)
{
    for (size_t i = 0; i < views->n; i++) {
        const struct replica_view *view = views->items[i];
        assert(i == 0 ||
               replica_id_compare(&views->items[i - 1]->info.options.id, &view->info.options.id) < 0);
        assert(view->info.generation == view->generations.newest);
        assert(view->generations.dirty_low <= view->generations.newest);
        assert(view->generations.stage <=
               view->generations.newest + 1); /* what is staged is seen by nobody yet */
        assert(view->move == NULL || view->generations.stage != 0);
        assert(view->tentative.low <= view->tentative.high);
        assert(view->tentative.low <= view->generations.newest);
        assert(view->generations.selected < view->generations.newest);
        check_own(view);
        check_commit(view);
        check_grafts(view);
    }
}
