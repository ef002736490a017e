/* The conditions of a shared view's commit. Together they say that nothing which the commit relies on has changed since
 * its selection: the fence, the versions that it replaces, the directories into which it writes, and the contents of those
 * that it removes or replaces. */
#include "volume/shared/shared.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/mutant.h"
#include "replica/view_shared.h"

#include <string.h>

#define PARENTS_MAX 512 /* that are looked up for one commit, and more than a batch has files */

struct pinning {
    struct replica_view *view;
    uint64_t snapshot;
    struct replica_buffer *conditions;
    struct replica_path last_parent; /* Ops come sorted by parent. */
    struct replica_path new_parent;  /* The snapshot lacks it, as it lacks the target of a rename. */
    size_t parents_n;
};

/* TREE only requires some directory. The exact version also excludes one that was removed and made again.
 * Errors: TOOBIG (no more are pinned). */
static int pin_parent(void *context, const struct replica_op *op)
{
    struct pinning *pinning = context;
    struct replica_condition condition = {.kind = REPLICA_CONDITION_VERSION};
    struct replica_path *parent = &condition.name.path, name;
    if (op->target != REPLICA_TARGET_PATH || op->tombstone)
        return 0;
    replica_path_split(op->path, parent, &name);
    if (parent->size == 0 || (parent->size == pinning->last_parent.size &&
                              memcmp(parent->text, pinning->last_parent.text, parent->size) == 0))
        return 0;
    if (pinning->new_parent.size > 0 && replica_path_is_below(*parent, pinning->new_parent))
        return 0;
    if (pinning->parents_n++ == PARENTS_MAX)
        return REPLICA_E_TOOBIG;
    pinning->last_parent = *parent;
    int rv = replica_identity_stamp(pinning->view, *parent, pinning->snapshot, &condition.stamp);
    if (rv == 0)
        rv = replica_condition_add(pinning->conditions, &condition);
    else
        pinning->new_parent = *parent;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int pin_parents(const struct shared_view *state, struct replica_view *view,
                       const struct replica_buffer *ops, struct replica_buffer *conditions)
{
    struct pinning pinning = {.view = view, .snapshot = state->selected_snapshot, .conditions = conditions};
    const int rv = replica_ops_each(ops->data, ops->size, pin_parent, &pinning);
    return rv == REPLICA_E_TOOBIG ? 0 : rv;
}

static int append(struct replica_buffer *conditions, const struct replica_buffer *more)
{
    if (conditions->size + more->size > REPLICA_CONDITIONS_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    return more->size == 0 ? 0 : replica_buffer_append(conditions, more->data, more->size);
}

/* A file whose place has been taken by a directory, or whose directory by a file, can never satisfy TREE. Its clash has
 * been reported, and the map shows both. */
int shared_conditions_add(void *context, struct replica_view *view, const struct replica_buffer *ops,
                          struct replica_buffer *conditions)
{
    const struct shared_view *state = shared_find(context, &replica_view_info(view)->options.id);
    const struct replica_path_set *replaced = replica_view_shared_replaced(view);
    const bool is_publication = state != NULL && !replica_view_shared_is_tentative(view);
    const struct replica_condition of_ops = {
        .kind = REPLICA_MUTANT(SHARED_WITHOUT_CONDITIONS) ? REPLICA_CONDITION_ORDERED
                : is_publication && state->is_blocked     ? REPLICA_CONDITION_UNCHANGED
                                                          : REPLICA_CONDITION_TREE};
    int rv = state == NULL || REPLICA_MUTANT(SHARED_WITHOUT_FENCE) ? 0 : append(conditions, &state->fence);
    if (rv == 0 && state != NULL)
        rv = append(conditions, &state->overwrites);
    if (rv == 0)
        rv = replica_condition_add(conditions, &of_ops);
    for (size_t i = 0; i < replaced->n && rv == 0 && !REPLICA_MUTANT(SHARED_REPLACE_NONEMPTY); i++)
        rv = replica_condition_add(
            conditions, &(struct replica_condition){.kind = REPLICA_CONDITION_EMPTY,
                                                    .name.path = replica_path_set_at(replaced, i)});
    return rv != 0 || state == NULL ||
                   (is_publication ? REPLICA_MUTANT(SHARED_ANY_PARENT)
                                   : REPLICA_MUTANT(IDENTITY_CHANGE_ANY_PARENT))
               ? rv
               : pin_parents(state, view, ops, conditions);
}

bool shared_conditions_is_fenced(const struct shared_view *state)
{
    const struct attached_volume *attached =
        attached_volume_find(state->shared->quorum->table, &replica_view_info(state->view)->options.volume);
    struct replica_conflict conflict;
    size_t reads = 0;
    if (state->fence.size == 0 || attached == NULL)
        return false;
    struct replica_condition_position position = {0};
    const struct replica_condition_check check = {.map = replica_volume_map(attached->volume),
                                                  .apply_seq =
                                                      replica_volume_state(attached->volume)->applied_seq,
                                                  .list = state->fence.data,
                                                  .list_n = state->fence.size,
                                                  .position = &position};
    const int rv = replica_condition_check(&check, &reads, SIZE_MAX, &conflict);
    replica_condition_rewind(&position);
    return rv == REPLICA_E_CONFLICT;
}
