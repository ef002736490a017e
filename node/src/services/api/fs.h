/* fs: what the methods under fs.* share. Loop thread only.
 *
 *   fs.c       changing a view in steps, looking up versions, sentences about paths
 *   fs_walk.c  walking a tree in bounded pages */
#ifndef NODE_API_FS_H
#define NODE_API_FS_H

#include "replica/resolve.h"
#include "services/api/methods.h"

#define EDIT_ENTRIES_MAX 50 /* entries looked at or changed in one step: a few milliseconds of the loop */
#define EDIT_BYTES_MAX   (1u << 20) /* of a step's batch */

/* Operation: calls edit(call's state, view, log) in steps of the peer until it does not return AGAIN. What it
 * wrote in one step is seen by the next one only. Edits of one view come one after the other. */
typedef int (*api_edit_fn)(void *state, struct replica_view *view, struct replica_kv_batch *log);
void api_fs_run_edit(struct api_call *call, api_edit_fn edit);

/* "PATH: what is wrong, and what to do". result: the answer's, may be NULL. */
void api_fs_fail_path(struct api_call *call, struct replica_path path, int code, const uint8_t *result,
                      size_t n);
/* The same of a path whose content could not be had: says if it is damage that keeps it away. */
void api_fs_fail_content(struct api_call *call, struct replica_path path,
                         const struct replica_content_id *content, int code, const uint8_t *result, size_t n);
/* There is no free space for it; or (whole: false) not even for what is read of it at a time. */
void api_fs_fail_space(struct api_call *call, struct replica_path path,
                       const struct replica_content_id *content, bool whole);
/* As api_params_get_view, for a change: READONLY is said before any work is done. */
int api_fs_get_writable_view(struct api_call *call, struct replica_view **ret_view);
int64_t api_fs_now_ns(void); /* since 1970 */
/* `at`: reading means the version of a path that one commit wrote, instead of what the view shows. */
struct api_at {
    bool given;
    struct replica_id commit;
};
/* 0, or the call is answered. */
int api_fs_get_at(struct api_call *call, struct api_at *ret_at);
int api_fs_look_up(struct replica_view *view, struct replica_path path, const struct api_at *at,
                   struct replica_version *ret_version);
void api_fs_fail_look_up(struct api_call *call, struct replica_path path, const struct api_at *at, int code);
/* Looks up what a reader of path gets: symbolic links are followed, and path is replaced by where they lead. An earlier
 * version (`at`) is taken as it is, and refused if it is a link. 0, or the call is answered. */
int api_fs_follow(struct api_call *call, struct replica_view *view, struct api_path *path,
                  const struct api_at *at, struct replica_version *ret_version);
/* Answers the call with the reason why path could not be resolved. */
void api_fs_fail_resolve(struct api_call *call, struct replica_path path,
                         const struct replica_resolved *resolved, int code);
/* Answers a call that does not follow links. If path leads through one, the message says so. */
void api_fs_fail_unfollowed(struct api_call *call, struct replica_view *view, struct replica_path path,
                            int code);
/* NUL-terminated copies. */
void api_fs_path_set(struct api_path *target, const char *text, size_t n);

/* A walk over all that is below a directory, in pages, so that a tree of any size never holds up the loop.
 * What changes behind it is not noticed. Every entry is entered once, a directory before what is in it; left
 * is called for a directory once all in it was entered. */
struct api_walk {
    struct api_path root, at;         /* at: the directory in hand */
    char after[REPLICA_NAME_MAX + 1]; /* the name dealt with last in it */
    size_t after_n;
    uint64_t apply_seq; /* not 0: through the volume as it was there, not as the view shows it */
    size_t page;        /* names in one step; 0: EDIT_ENTRIES_MAX */
    void *context;
    /* path is whole (below the view's root). 0: go on; WALK_STOP: go on in the next step; WALK_HOLD: come
     * back to it in the next step; anything negative ends the walk. */
    int (*enter)(void *context, struct replica_path path, const struct replica_version *version);
    int (*leave)(void *context, struct replica_path path); /* may be NULL */
};
enum { WALK_STOP = 1, WALK_HOLD = 2 };
void api_fs_walk_init(struct api_walk *walk, const struct api_path *root);
/* One page. AGAIN until all is done. */
int api_fs_walk_step(struct api_walk *walk, struct replica_view *view);

#endif
