/* More changes than one commit can hold. What is written fills one generation after the other, each far
 * smaller than an op list may be, and so is what a graft stands for, or it can be parted. So the first few
 * generations always fit into a commit, and are a state that the view had. */
#include "view/view.h"

#include "replica/error.h"

#include <assert.h>

#define GENERATION_BYTES_MAX (REPLICA_OPS_SIZE_MAX / 4)

void view_part_limit_generation(struct replica_view *view, struct replica_kv_batch *log)
{
    if (view->written < GENERATION_BYTES_MAX)
        return;
    view_generation_begin(view, 1);
    view_save(view, log);
}

/* The first generation from `from` on that has changes; UINT64_MAX: none. */
static int next_unit(const struct replica_view *view, uint64_t from, uint64_t *ret_generation)
{
    int rv = view_index_next_generation(view, from, ret_generation);
    for (size_t i = 0; i < view->grafts_n && rv == 0; i++)
        if (view->grafts[i]->generation >= from && view->grafts[i]->generation < *ret_generation)
            *ret_generation = view->grafts[i]->generation;
    return rv;
}

/* How many generations from low to high have changes, at most max; *ret_last: the last of these. */
static int count_units(const struct replica_view *view, uint64_t low, uint64_t high, size_t max,
                       size_t *ret_n, uint64_t *ret_last)
{
    uint64_t generation = 0;
    int rv = 0;
    for (*ret_n = 0; rv == 0 && *ret_n < max; ++*ret_n) {
        rv = next_unit(view, low, &generation);
        if (rv != 0 || generation > high)
            break;
        *ret_last = generation;
        low = generation + 1;
    }
    return rv;
}

int replica_view_part(struct replica_view *view, struct replica_kv_batch *log)
{
    struct view_graft *graft = view_graft_first(view, view->frozen.low, view->frozen.high, NULL);
    uint64_t last;
    size_t units;
    int rv = count_units(view, view->frozen.low, view->frozen.high, SIZE_MAX, &units, &last);
    assert(view->info.commit == REPLICA_COMMIT_FROZEN); /* who has been asked to mint it may have done so */
    if (rv == 0 && units <= 1)
        rv = graft == NULL || view_ops_at(view).size == 0
                 ? REPLICA_E_TOOBIG
                 : view_graft_record_part(view, graft, view_ops_at(view), log);
    if (rv != 0)
        return rv;
    view->units_max = units > 1 ? units / 2 : 1;
    return replica_view_commit_thaw(view, log);
}

/* The last generation that a commit takes now. */
int view_part_find_high(const struct replica_view *view, uint64_t *ret_high)
{
    uint64_t high = view->generations.newest, next;
    size_t units;
    int rv;
    *ret_high = view->generations.newest;
    if (view->units_max == 0)
        return 0;
    rv = count_units(view, view->generations.dirty_low, view->generations.newest, view->units_max, &units,
                     &high);
    if (rv == 0)
        rv = next_unit(view, high + 1, &next);
    if (rv == 0 && next <= view->generations.newest)
        *ret_high = high;
    return rv;
}
