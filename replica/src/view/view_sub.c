#include "replica/view_sub.h"

#include "view/view.h"

#include <assert.h>
#include <string.h>

static bool is_same(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size) == 0;
}

void replica_view_sub_set_requested(struct replica_view *view, struct replica_path sub,
                                    struct replica_kv_batch *log)
{
    assert(sub.size <= REPLICA_PATH_MAX);
    if (is_same(sub, view->info.options.sub))
        return;
    memcpy(view->requested_sub, sub.text, sub.size);
    view->requested_sub_n = sub.size;
    view_save(view, log);
}

bool replica_view_sub_matches(const struct replica_view *view, struct replica_path sub)
{
    const struct replica_path requested = {view->requested_sub, view->requested_sub_n};
    return is_same(sub, view->info.options.sub) || (requested.size > 0 && is_same(sub, requested));
}
