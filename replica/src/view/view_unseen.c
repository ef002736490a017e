#include "replica/view_unseen.h"

#include "replica/bookkeeping.h"
#include "replica/error.h"
#include "view/view.h"

/* The result is only a warning, so a directory that does not fit is left out. */
static void add_directory(struct replica_path_set *set, struct replica_path directory)
{
    if (set->n < REPLICA_VIEW_UNSEEN_MAX)
        (void)replica_path_set_add(set, directory);
}

/* Ops are sorted by parent, so a directory comes before its subdirectories, which the set then covers. */
void view_unseen_note(struct replica_view *view, const struct replica_target_name *name,
                      const struct view_record *record)
{
    if (name->target == REPLICA_TARGET_PATH && record->tombstone &&
        record->entry.kind == REPLICA_KIND_DIRECTORY)
        add_directory(&view->removed, name->path);
}

int replica_view_unseen_check(struct replica_view *view, const struct replica_volume *volume,
                              void (*visit)(void *context, struct replica_path directory), void *context)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    size_t subdirectories_left = REPLICA_VIEW_UNSEEN_SUBDIRECTORIES_MAX;
    /* Until the commit is applied, the map also has the files that it removes. */
    const size_t n = replica_vector_covers(&state->applied, &view->info.own) ? view->removed.n : 0;
    int rv = 0;
    for (size_t i = 0; i < n && rv == 0; i++) {
        const struct replica_path directory = replica_path_set_at(&view->removed, i);
        bool has_files;
        rv = map_below_has_bounded(replica_volume_map(volume), directory, state->applied_seq,
                                   &subdirectories_left, &has_files);
        if (rv == 0 && has_files) {
            add_directory(&view->unseen, directory);
            visit(context, directory);
        }
    }
    replica_path_set_close(&view->removed);
    return rv;
}

void replica_view_unseen_report(struct replica_view *view, struct replica_buffer *out)
{
    replica_pack_array(out, view->unseen.n);
    replica_path_set_pack(out, &view->unseen);
    replica_path_set_close(&view->unseen);
}

uint64_t replica_view_unseen_commits(const struct replica_view *view, const struct replica_volume *volume)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    const struct replica_view_options *options = &view->info.options;
    uint64_t n = replica_bookkeeping_commits_since(volume, options->snapshot);
    for (size_t i = 0; i < view->own_n && n > 0; i++)
        n -= replica_vector_covers_dot(&state->applied, &view->own[i].dot);
    return n;
}
