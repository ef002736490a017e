#include "replica/view_confirm.h"

#include "replica/delta.h"
#include "replica/error.h"
#include "view/view.h"

#include <assert.h>

static bool is_known_explicit(const struct replica_volume *volume, const struct view_commit *commit)
{
    struct replica_buffer record = {.size = 0};
    struct replica_delta delta;

    int rv = replica_volume_read(volume, &commit->dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);

    /* After a rewind, the dot may belong to another commit. */
    const bool is_explicit =
        rv == 0 && replica_id_equal(&delta.commit, &commit->stamp.commit) && !delta.is_background;

    replica_buffer_close(&record);
    return is_explicit;
}

bool replica_view_confirm_is_due(const struct replica_view *view, const struct replica_volume *volume)
{
    assert(view != NULL);

    /* No timer commits other views. A shared view commits each closed file, and does not mark those commits. */
    const uint32_t flags = view->info.options.flags;
    if (!(flags & REPLICA_VIEW_AUTO) || (flags & REPLICA_VIEW_SHARED))
        return false;

    if (volume == NULL || view->last.dot.seq == 0)
        return false;
    return !is_known_explicit(volume, &view->last);
}

void replica_view_confirm_note_explicit(struct replica_view *view)
{
    view->last_explicit = view->last;
}

int replica_view_confirm_find_restore_point(const struct replica_view *view, struct replica_id *ret_commit,
                                            uint64_t *ret_time_ms)
{
    const struct replica_id *commit = &view->last_explicit.stamp.commit;

    if (replica_id_is_zero(commit) || replica_id_equal(commit, &view->last.stamp.commit))
        return REPLICA_E_NOTFOUND;

    *ret_commit = *commit;
    *ret_time_ms = view->last_explicit.time_ms;
    return 0;
}
