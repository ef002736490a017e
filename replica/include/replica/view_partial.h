/* Views that read a partial layer (replica/partial.h).
 *
 * A view of the volume's own tree has the snapshot 0 while it does so, and leaves the layer with its first reload. A view of a tag
 * keeps the layer until the tag moves. A read that needs a missing range fails with UNAVAILABLE. A write must not begin
 * before the layer is complete, because it could fail half way. Pure. */
#ifndef REPLICA_VIEW_PARTIAL_H
#define REPLICA_VIEW_PARTIAL_H

#include "replica/partial.h"
#include "replica/view.h"

static inline bool replica_view_is_partial(const struct replica_view_options *options)
{
    return !replica_id_is_zero(&options->partial) &&
           (options->snapshot == 0 || options->version.kind == REPLICA_VIEW_TAG);
}
/* Whether a view was opened by a release's name (replica/release.h). It is then the cut at the tag's commit, and reads a partial layer. */
static inline bool replica_view_is_release(const struct replica_view_options *options)
{
    return replica_view_is_cut(options) && replica_view_is_partial(options);
}
/* The version with which a view is opened on a release, if that tag has named it. tree is not zero. */
static inline struct replica_view_version replica_view_release_version(struct replica_view_version tag,
                                                                       const struct replica_id *tree)
{
    tag.stamp.commit = *tree;
    return tag;
}
static inline bool replica_view_asks_for_release(const struct replica_view_version *version)
{
    return version->kind == REPLICA_VIEW_TAG && !replica_id_is_zero(&version->stamp.commit);
}

/* Whether the view, or a directory that it has moved, reads that layer. */
bool replica_view_partial_uses(const struct replica_view *view, const struct replica_id *layer);

/* A lookup, and perhaps one page of a listing. The paths are borrowed. */
struct replica_view_read {
    struct replica_path path, after;
    size_t names_max;      /* of the page; 0: there is no listing */
    bool follows;          /* the symbolic links in the path */
    bool follows_children; /* those in the page */
};
/* Whether that read would fail for lack of a range, which then begins at *ret_key. *reads grows. */
bool replica_view_partial_lacks(struct replica_view *view, const struct replica_view_read *read,
                                size_t *reads, struct replica_slice_key *ret_key);

/* The view's tree is also the one at that place and vector. */
void replica_view_partial_move(struct replica_view *view, uint64_t snapshot,
                               const struct replica_vector *vector, struct replica_kv_batch *log);

#endif
