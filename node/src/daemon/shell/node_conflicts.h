/* node_conflicts: the conflicts in which a commit of this node has taken part, as the winner or as the loser.
 *
 * The answer of a commit tells only the later writer (node_lost.c). The earlier writer's commit had returned long before,
 * so its node learns of the loss only when it applies the other commit. Both nodes apply both commits, and so both find
 * the conflict here, without a message.
 *
 * A file that this node has committed to lost+found-… instead (replica/view_copies.h) is listed too, until that copy is removed.
 * So is a directory of leftovers that were set aside.
 *
 * Any other conflict is listed for as long as the history can restore its lost version. A restart forgets the list, but
 * `remora log --lost` still has the versions. After a crash, the commits that are applied again bring their conflicts back.
 * Loop only. */
#ifndef NODE_CONFLICTS_H
#define NODE_CONFLICTS_H

#include "replica/ids.h"
#include "replica/kv.h"
#include "replica/list.h"

#define NODE_CONFLICTS_MAX 1000 /* as many as one commit reports; a further one replaces the oldest */

struct node;
struct replica_view;

/* The latest conflict at a path. */
struct node_conflict {
    struct replica_link link;
    struct replica_id volume;
    uint64_t apply_seq;              /* of the commit that has revealed it */
    uint64_t time_ms;                /* of the later commit, by its writer's clock */
    struct replica_id lost_commit;   /* that wrote the lost version */
    struct replica_id loser, winner; /* stores */
    bool is_leftovers;               /* The path and the copy both name the directory that has them. */
    const char *copy;                /* in lost+found-…, or empty; it lies behind the path */
    char path[];
};

/* After a step's batch has been written to the map. */
void node_conflicts_note(struct node *node, const struct replica_kv_batch *map);
/* A commit of the view has returned, or the view is about to be closed. */
void node_conflicts_note_copies(struct node *node, const struct replica_id *view);
/* The view's leftovers have just been set aside (replica/view_leftover.h). The view is borrowed. */
void node_conflicts_note_leftovers(struct node *node, const struct replica_view *view);
/* Returns the list of struct node_conflict, the newest first. It is borrowed until the next step. */
const struct replica_list *node_conflicts_list(struct node *node);
void node_conflicts_close(struct node *node);

#endif
