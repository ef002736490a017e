#include "replica/view_snapshot.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "view/view.h"

struct loss {
    const struct replica_volume *volume;
    uint64_t low, high; /* the places that are lost */
    uint64_t image_seq;
    const struct replica_vector *image;
};

static bool includes(const struct loss *loss, uint64_t seq)
{
    return seq >= loss->low && seq <= loss->high;
}

/* The tree of a tag never changes, and its removal starts with its root. */
static bool has_tree(const struct replica_view *view)
{
    const struct replica_map map = view_volume_map(view);
    struct replica_version version = {0};
    struct replica_path below;
    struct replica_id tree;
    if (!replica_tag_of_tree(view->info.options.sub, &tree, &below))
        return false;
    const struct replica_tag_path root = replica_tag_tree_path(&tree);
    const struct replica_target_name name = view_name_of(replica_tag_path_of(&root));
    const bool is_live =
        replica_map_get(&map, &name, view->info.options.snapshot, &version) == 0 && !version.tombstone;
    replica_version_close(&version);
    return is_live;
}

/* The vector of a view with a layer, or in a rewound volume, does not describe its snapshot. */
static bool keeps_snapshot(const struct replica_view *view, const struct loss *loss)
{
    const struct replica_view_options *options = &view->info.options;
    if (!includes(loss, options->snapshot) || replica_view_is_partial(options))
        return true;
    if (options->snapshot >= loss->image_seq || (options->flags & REPLICA_VIEW_LAYERED) != 0)
        return false;
    if (options->version.kind == REPLICA_VIEW_TAG)
        return has_tree(view);
    return !replica_volume_state(loss->volume)->rewound &&
           replica_vector_covers(&options->vector, loss->image) &&
           replica_vector_covers(loss->image, &options->vector);
}

/* A graft outlives reloads, so it moves to the image, which may have some of the view's own commits. */
static void move_graft(struct replica_view *view, struct view_graft *graft, const struct loss *loss,
                       struct replica_kv_batch *log)
{
    uint64_t floor = view->generations.floor;
    for (size_t i = 0; i < view->own_n && replica_vector_covers_dot(loss->image, &view->own[i].dot); i++)
        floor = view->own[i].high;
    view_graft_record_rebase(view, graft, loss->image_seq, replica_min(floor, graft->before), log);
    view->blind_generation = replica_max(view->blind_generation, graft->before + 1);
}

static void apply_loss(struct replica_views *views, const struct loss *loss, struct replica_kv_batch *log)
{
    for (size_t i = 0; i < views->n; i++) {
        struct replica_view *view = views->items[i];
        if (view->closing ||
            !replica_id_equal(&view->info.options.volume, &replica_volume_state(loss->volume)->id))
            continue;
        const bool keeps = keeps_snapshot(view, loss);
        bool is_lost = !keeps;
        for (size_t k = 0; k < view->grafts_n; k++) {
            struct view_graft *graft = view->grafts[k];
            if (includes(loss, graft->snapshot) &&
                (!keeps || graft->snapshot != view->info.options.snapshot)) {
                move_graft(view, graft, loss, log);
                is_lost = true;
            }
        }
        if (is_lost) {
            view->is_snapshot_lost = true;
            view_save(view, log);
            view->leftover.snapshot = 0; /* That place has another meaning now. */
            replica_view_leftover_save(view, log);
        }
    }
}

void replica_view_snapshot_lose_later(struct replica_views *views, const struct replica_volume *volume,
                                      const struct replica_vector *image, struct replica_kv_batch *log)
{
    const uint64_t seq = replica_volume_state(volume)->applied_seq;
    if (!REPLICA_MUTANT(VIEW_OF_REUSED_PLACE))
        apply_loss(views, &(struct loss){volume, seq, UINT64_MAX, seq, image}, log);
}

void replica_view_snapshot_lose_unapplied(struct replica_views *views, const struct replica_volume *volume,
                                          struct replica_kv_batch *log)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    const struct loss loss = {volume, state->applied_seq + 1, UINT64_MAX, state->applied_seq,
                              &state->applied};

    apply_loss(views, &loss, log);
}

void replica_view_snapshot_lose_earlier(struct replica_views *views, const struct replica_volume *volume,
                                        struct replica_kv_batch *log)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    if (!REPLICA_MUTANT(VIEW_OF_LOST_MAP))
        apply_loss(views,
                   &(struct loss){volume, 1, state->applied_seq - 1, state->applied_seq, &state->applied},
                   log);
}

bool replica_view_snapshot_is_lost(const struct replica_view *view)
{
    return view != NULL && view->is_snapshot_lost;
}

int replica_view_snapshot_check(const struct replica_view *view)
{
    return view->is_snapshot_lost && (view->info.options.flags & REPLICA_VIEW_SHARED) == 0 ? REPLICA_E_EXPIRED
                                                                                           : 0;
}

bool view_snapshot_is_blind(const struct replica_view *view, const struct view_graft *graft)
{
    return graft->before < view->blind_generation;
}

/* A reload does not move a cut. And if the image has the commit of a graft, the graft's source is gone. */
void view_snapshot_reloaded(struct replica_view *view)
{
    const struct view_graft *undecided =
        view->info.commit == REPLICA_COMMIT_NONE
            ? NULL
            : view_graft_first(view, view->frozen.low, view->frozen.high, NULL);
    if (!replica_view_is_cut(&view->info.options) &&
        (undecided == NULL || !view_snapshot_is_blind(view, undecided)))
        view->is_snapshot_lost = false;
    if (view->grafts_n == 0)
        view->blind_generation = 0;
}
