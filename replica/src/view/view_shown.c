/* The earlier snapshots on which a view's uncommitted changes are based. A basis ends when its generation is committed. */
#include "replica/view_shown.h"

#include "view/view.h"

#include <stdlib.h>

_Static_assert(REPLICA_VIEW_OWN_MAX == VIEW_OWN_MAX, "all own commits in memory are reported");

static bool is_uncommitted(const struct replica_view *view, uint64_t generation)
{
    return view->info.commit != REPLICA_COMMIT_NONE
               ? generation >= view->frozen.low
               : generation >= view->generations.dirty_low && view->info.dirty > 0;
}

static void drop_committed(struct replica_view *view)
{
    struct view_bases *bases = &view->bases;
    size_t n = 0;
    for (size_t i = 0; i < bases->n; i++)
        if (is_uncommitted(view, bases->items[i].generation))
            bases->items[n++] = bases->items[i];
    bases->n = n;
}

void view_shown_leave_snapshot(struct replica_view *view)
{
    struct view_bases *bases = &view->bases;
    const uint64_t generation = view->generations.last[VIEW_EDITED];
    view_generation_set_last(view, VIEW_EDITED, 0);
    drop_committed(view);
    if (!is_uncommitted(view, generation))
        return;
    if (bases->items == NULL)
        bases->items = calloc(REPLICA_VIEW_BASES_MAX, sizeof *bases->items);
    if (bases->items == NULL) {
        view_generation_set_last(view, VIEW_UNKNOWN_BASIS, generation);
    } else if (bases->n == REPLICA_VIEW_BASES_MAX) {
        bases->items[bases->n - 1].generation = generation;
        bases->items[bases->n - 1].includes_later = true;
    } else {
        bases->items[bases->n++] = (struct replica_view_basis){generation, view->info.options.vector, false};
    }
}

bool replica_view_shown_has_unknown_basis(const struct replica_view *view)
{
    return is_uncommitted(view, view->generations.last[VIEW_UNKNOWN_BASIS]) ||
           replica_view_oldest_seq(view) < view->info.options.snapshot;
}

size_t replica_view_shown_bases(const struct replica_view *view,
                                const struct replica_view_basis *ret_bases[REPLICA_VIEW_BASES_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < view->bases.n; i++)
        if (is_uncommitted(view, view->bases.items[i].generation))
            ret_bases[n++] = &view->bases.items[i];
    return n;
}

size_t replica_view_shown_own(const struct replica_view *view,
                              struct replica_id ret_commits[REPLICA_VIEW_OWN_MAX])
{
    for (size_t i = 0; i < view->own_n; i++)
        ret_commits[i] = view->own[i].commit;
    return view->own_n;
}
