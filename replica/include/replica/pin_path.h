/* pin_path: the paths under which the files of a version are pinned or warmed.
 *
 *   PATH                              in the latest state of the volume
 *   REPLICA_TAG_POINTERS/NAME/PATH    in a tag. This path resolves in the map, so the pin follows the tag when it moves
 *   REPLICA_PIN_PATH_CUTS/X/PATH      in a commit or a time. The files are read through a view of VOL@X, whose label is the
 *                                     part before PATH. The map has nothing at this path
 * Pure. */
#ifndef REPLICA_PIN_PATH_H
#define REPLICA_PIN_PATH_H

#include "replica/view.h"

#define REPLICA_PIN_PATH_CUTS REPLICA_TAG_HOME "/cuts"

struct replica_pin_path {
    char version[REPLICA_TAG_NAME_MAX + 1]; /* the X of VOL@X; empty for the latest state */
    bool is_cut;                            /* X is a commit or a time */
    struct replica_path root, path;         /* the part that names the version, and the rest; borrowed */
};
struct replica_pin_path replica_pin_path_split(struct replica_path whole);

/* The reverse. ret_text: REPLICA_PATH_MAX + 1 bytes. Errors: TOOBIG. */
int replica_pin_path_join(const struct replica_view_version *version, struct replica_path path,
                          char *ret_text, struct replica_path *ret_whole);

/* The view of a path with is_cut. NULL: it is not open. */
struct replica_view *replica_pin_path_view(struct replica_views *views, const struct replica_id *volume,
                                           const struct replica_pin_path *pin);
/* Whether a view is one of those. Apps can neither list nor use it. */
bool replica_pin_path_owns(const struct replica_view_options *view);

#endif
