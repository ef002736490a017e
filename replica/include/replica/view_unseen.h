/* view_unseen: finds split directories, which one writer has renamed or removed without seeing another writer's files in them.
 *
 * A commit removes only the names that its view showed, so such files stay at their old paths. The two commits can come in
 * either order, and each can reach the other's node late. A view therefore notes the directories that its commits remove,
 * and those that they write in. The node checks each note when the commit has been applied, and again at doubling intervals.
 *
 * A directory is split if it has entries although it is removed, or although the view wrote it without seeing a removal. A
 * directory that a view has created and removed between two commits leaves no removal in the volume. It is split if another
 * writer's directory of that name is older than the commit.
 *
 * The notes are in memory, and a node keeps a copy of them in its log kv. Pure. */
#ifndef REPLICA_VIEW_UNSEEN_H
#define REPLICA_VIEW_UNSEEN_H

#include "replica/table.h"
#include "replica/view.h"
#include "replica/volume.h"

#define REPLICA_VIEW_UNSEEN_MAX   256   /* split directories of one view that wait to be reported */
#define REPLICA_VIEW_UNSEEN_NOTES 65536 /* of one view, and of one node; the node then drops its oldest */
#define REPLICA_VIEW_UNSEEN_WATCH_MS                                                                         \
    (24ull * 3600 * 1000) /* A note ends with its first check after this time. */

/* The notes of a node. A zeroed struct has none. */
struct replica_unseen {
    struct replica_table table;
    struct replica_list list;    /* newest first */
    uint64_t last_number;        /* of the notes in the kv */
    struct replica_list unsaved; /* new and changed notes, also of views */
    struct replica_buffer ended; /* the numbers of notes that are to be deleted */
};

/* Loads the saved notes, and tracks the notes of these views from now on. `unseen` is empty, and outlives the views.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_view_unseen_load(struct replica_unseen *unseen, struct replica_views *views);
/* Adds the changes of all notes to a batch. Each batch that changes a view needs this call. */
void replica_view_unseen_save(struct replica_unseen *unseen, struct replica_kv_batch *log);

struct replica_unseen_check {
    struct replica_views *views;
    uint64_t now_ms;
    size_t reads; /* that the call may make; it continues with the next one */
    /* Returns NULL if the node does not have the volume any more. */
    const struct replica_volume *(*find_volume)(void *context, const struct replica_id *volume);
    /* Gets the whole path of each split directory. */
    void (*visit)(void *context, const struct replica_id *volume, struct replica_path directory);
    void *context;
};

/* Takes the notes of the view's finished commits, and checks them. Errors: CORRUPT, IO, NOMEM. */
int replica_view_unseen_take(struct replica_unseen *unseen, struct replica_view *view,
                             struct replica_unseen_check *check);
/* Checks the notes that are due. Errors: the same. */
int replica_view_unseen_check(struct replica_unseen *unseen, struct replica_unseen_check *check);
void replica_view_unseen_close(struct replica_unseen *unseen);

/* Appends to out, as an array, the split directories that were found for the view since the last call, and forgets them. */
void replica_view_unseen_report(struct replica_view *view, struct replica_buffer *out);

/* Counts the commits that the volume has applied and the view does not show. A view shows its own commits at once,
 * but only the newest REPLICA_VIEW_OWN_MAX are in memory, so older ones count until it reloads. */
uint64_t replica_view_unseen_commits(const struct replica_view *view, const struct replica_volume *volume);

#endif
