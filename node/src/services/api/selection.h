/* selection: the files of a volume that a method is about: those at some paths and below them, as this node
 * knows them now. It is walked in bounded pages, on the loop, and without a view: what is kept here does not
 * depend on who looks.
 *
 * Symbolic links are followed: those in a path itself, and those below it. Each path has a set of targets, which are
 * walked after it, and whose links add further targets. A file is visited once per path, so cycles end by themselves.
 *
 * The paths of a version are those of replica/pin_path.h. Only a commit or a time is read through a view. */
#ifndef NODE_API_SELECTION_H
#define NODE_API_SELECTION_H

#include "replica/resolve.h"
#include "services/api/call.h"

#define API_SELECTION_PATHS 100 /* of one call; for more, name the directory that they are in */
#define API_SELECTION_PAGE  50  /* files in one step: a few reads each */
#define API_SELECTION_TURN  4   /* steps before others have the loop … */
#define API_SELECTION_MS    1   /* … for so long */

struct api_selection {
    struct replica_id volume;
    struct api_path *paths;           /* as they were given. None lies in another, unless they are the pins */
    struct replica_path_set *targets; /* of each path: where its links lead, as far as it has been walked */
    size_t n;
    size_t targets_bytes;  /* memory of all targets */
    uint64_t broken_links; /* links that were skipped: they dangle, loop, or lead out of the volume */
    char first_broken[REPLICA_RESOLVE_REASON_MAX]; /* the reason for the first of them */

    /* private */
    struct replica_id layer_tree; /* of a tag that is read in a partial layer; otherwise zero */
    struct replica_map layer;
    char layer_root[REPLICA_PATH_MAX + 1];
    size_t at;   /* the path in hand */
    size_t tree; /* 0: that path itself is being walked; otherwise its target at position tree - 1 */
    struct replica_buffer position;
};

/* The param `paths` within a version, malloc'ed and returned to the caller; without it one, the root. 0, or the call is
 * answered. */
int api_selection_get_paths(struct api_call *call, const struct replica_view_version *version,
                            struct api_path **ret_paths, size_t *ret_n);

/* These paths in that volume; each has to lead to something. 0, or the call is answered. api_selection_close is called
 * in both cases. */
int api_selection_read(struct api_call *call, const struct replica_id *volume,
                       const struct replica_view_version *version, struct api_selection *ret_selection);
/* One path, whether it is there or not. Errors: NOMEM. */
int api_selection_of(const struct replica_id *volume, struct replica_path path,
                     struct api_selection *ret_selection);
/* Whether each path leads to something. 0, or the call is answered. */
int api_selection_check(struct api_call *call, struct api_selection *selection);
/* This node's own pins of it. Errors: NOMEM. */
int api_selection_of_pins(const struct api_call *call, const struct replica_id *volume,
                          struct api_selection *ret_selection);
void api_selection_close(struct api_selection *selection);

/* Starts the walk again, with the targets that were found. */
void api_selection_rewind(struct api_selection *selection);

/* Visits up to API_SELECTION_PAGE files. AGAIN until all is done; what visit returns else. Errors: NOTFOUND: the volume
 * has gone; LIMIT: the targets take more than REPLICA_PATH_SET_BYTES_MAX. */
int api_selection_step(const struct api_call *call, struct api_selection *selection,
                       replica_map_file_fn visit, void *context);
/* Answers the call with an error of api_selection_step. */
void api_selection_fail(struct api_call *call, int code);

#endif
