/* The three versions that decide a conflict: ours, the one that the view had seen, and theirs. */
#include "view/view_reconcile.h"

#include "replica/condition.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "view/view_intent.h"
#include "view/view_seen.h"

#include <assert.h>

/* The other half of a commit's conditions is left to its callers. */
#define REQUIRED_SIZE_MAX (REPLICA_CONDITIONS_SIZE_MAX / 2)

const struct replica_entry *view_sides_entry(const struct replica_version *version)
{
    return version->tombstone ? NULL : &version->entry;
}

const struct replica_entry *view_sides_ours(const struct view_sides *sides)
{
    return sides->op.tombstone ? NULL : &sides->op.entry;
}

struct replica_content_id view_sides_data_id(const struct replica_entry *file)
{
    struct replica_content_id id = file->blob.content;
    assert(file->kind == REPLICA_KIND_FILE);

    if (file->blob.kind == REPLICA_BLOB_INLINE)
        replica_merkle_content(file->blob.data, file->blob.size, &id);
    return id;
}

static bool have_same_bytes(const struct replica_entry *a, const struct replica_entry *b)
{
    if (a->size != b->size)
        return false;
    if (a->blob.kind == b->blob.kind)
        return map_apply_keeps_bytes(a, b);

    const struct replica_content_id of_a = view_sides_data_id(a), of_b = view_sides_data_id(b);
    return replica_content_id_equal(&of_a, &of_b);
}

bool view_sides_have_same_data(const struct replica_entry *a, const struct replica_entry *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    if (a->kind != b->kind)
        return false;

    switch (a->kind) {
    case REPLICA_KIND_FILE:
        return have_same_bytes(a, b);
    case REPLICA_KIND_SYMLINK:
        return replica_bytes_compare(a->target, a->target_size, b->target, b->target_size) == 0;
    case REPLICA_KIND_LINK:
        return replica_id_equal(&a->object, &b->object);
    default:
        return a->major == b->major && a->minor == b->minor;
    }
}

/* Theirs */

static int read_at(const struct replica_reconciliation *reconciliation, const struct replica_map *map,
                   const struct replica_target_name *name, uint64_t seq, struct replica_version *ret_version)
{
    const int rv = replica_map_get(map, name, seq, ret_version);
    ++*reconciliation->step->reads;
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    replica_version_close(ret_version);
    *ret_version = (struct replica_version){.tombstone = true};
    return 0;
}

int view_sides_read_earlier(const struct replica_reconciliation *reconciliation,
                            const struct replica_target_name *name, uint64_t seq,
                            struct replica_version *ret_version)
{
    assert(seq <= reconciliation->apply_seq);
    return read_at(reconciliation, replica_volume_map(reconciliation->step->volume), name, seq, ret_version);
}

int view_sides_read_theirs(struct replica_reconciliation *reconciliation,
                           const struct replica_target_name *name, struct replica_version *ret_version)
{
    const struct replica_map *map = replica_volume_map(reconciliation->step->volume);

    const int rv = read_at(reconciliation, map, name, reconciliation->apply_seq, ret_version);
    if (rv == 0 && ret_version->tombstone)
        reconciliation->removed_hlc = replica_max(reconciliation->removed_hlc, ret_version->stamp.hlc);
    return rv;
}

/* Another writer has given the file a second name, or has written through one. Its data is in the object then. */
static int follow_link(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    struct replica_version *theirs = &sides->theirs, object = {0};
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = theirs->entry.object};

    const int rv = view_sides_read_theirs(reconciliation, &name, &object);
    if (rv == 0 && !object.tombstone)
        theirs->written_ms = replica_max(theirs->written_ms, object.written_ms);

    if (rv == 0 && !object.tombstone && sides->seen.entry.kind != REPLICA_KIND_LINK) {
        const struct replica_buffer bytes = theirs->bytes;
        theirs->object = name.object;
        sides->object_stamp = object.stamp;
        theirs->entry = object.entry;
        theirs->bytes = object.bytes;
        object.bytes = bytes;
    }

    replica_version_close(&object);
    return rv;
}

int view_sides_require(struct replica_reconciliation *reconciliation, const struct replica_target_name *name,
                       const struct replica_version *theirs)
{
    struct replica_condition condition = {.kind = REPLICA_CONDITION_ABSENT, .name = *name};

    if (reconciliation->versions.size > REQUIRED_SIZE_MAX - 2 * REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;

    if (!theirs->tombstone) {
        condition.kind = REPLICA_CONDITION_VERSION;
        condition.stamp = theirs->stamp;
    }
    return replica_condition_add(&reconciliation->versions, &condition);
}

/* What the view had seen */

/* Errors: NOTFOUND (the base is no commit of this view that is still in its overlay). */
static int find_in_overlay(struct replica_view *view, const struct replica_op *op,
                           struct replica_version *ret_seen)
{
    const struct replica_target_name name = view_name_of_op(op);
    struct replica_view past;

    view_lookup_past(view, view->frozen.low - 1, &past);
    return view_record_show(&past, &name, ret_seen);
}

/* A record that was moved to another generation may have another base than it had at first. Errors: NOTFOUND. */
static int find_in_record(const struct replica_view *view, const struct replica_op *op,
                          struct replica_version *ret_seen)
{
    const struct replica_target_name name = view_name_of_op(op);

    const int rv = view_seen_find(view, &name, ret_seen);
    if (rv == 0 && !replica_id_equal(&ret_seen->stamp.commit, &op->base.commit))
        return REPLICA_E_NOTFOUND;
    return rv;
}

/* The snapshot has moved on if the view was reloaded since the change. */
static int find_in_history(const struct replica_reconciliation *reconciliation, const struct replica_op *op,
                           struct replica_version *ret_seen)
{
    const struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of_op(op);
    const struct replica_map map = view_map(view);
    uint64_t seq = view->info.options.snapshot;

    for (size_t i = 0; i < VIEW_VERSIONS_MAX && seq > 0; i++) {
        const int rv = read_at(reconciliation, &map, &name, seq, ret_seen);
        if (rv != 0 || replica_stamp_compare(&ret_seen->stamp, &op->base) == 0)
            return rv;
        seq = ret_seen->apply_seq - (ret_seen->apply_seq > 0);
    }

    replica_version_close(ret_seen);
    *ret_seen = (struct replica_version){0};
    return 0;
}

static int find_seen(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_op *op = &sides->op;
    const struct replica_target_name name = view_name_of_op(op);
    int rv = REPLICA_E_NOTFOUND;

    if (replica_stamp_is_zero(&op->base)) {
        if (!op->tombstone && view_seen_is_revival(&op->entry, &sides->intent))
            rv = view_seen_find(view, &name, &sides->seen);
        if (rv != REPLICA_E_NOTFOUND)
            return rv;

        sides->seen.tombstone = true;
        return 0;
    }

    if (sides->intent.follows_commit && !REPLICA_MUTANT(CONFLICT_FORGET_DIVERGENCE))
        rv = view_diverged_find(view, op, &sides->seen);
    sides->is_diverged = rv == 0;
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    /* The usual case needs no further read. The entry borrows from theirs. */
    if (replica_stamp_compare(&op->base, &sides->theirs.stamp) == 0) {
        sides->seen.entry = sides->theirs.entry;
        return 0;
    }

    rv = find_in_overlay(view, op, &sides->seen);
    if (rv == REPLICA_E_NOTFOUND && !REPLICA_MUTANT(CONFLICT_FORGET_SEEN))
        rv = find_in_record(view, op, &sides->seen);
    if (rv == REPLICA_E_NOTFOUND)
        rv = find_in_history(reconciliation, op, &sides->seen);
    return rv;
}

/* An empty file is what the program would have opened, had it seen theirs. So its creation becomes an edit of that file. */
static void resolve_creation(struct view_sides *sides)
{
    sides->intent.kind = ENTRY_SAVE;
    if (sides->op.tombstone || !sides->seen.tombstone)
        return;

    if (!sides->theirs.tombstone) {
        sides->intent.kind = ENTRY_EDIT;
        sides->seen.tombstone = false;
        sides->seen.entry = sides->op.entry;
    } else if (replica_stamp_is_zero(&sides->theirs.stamp)) {
        /* Their file may be yet to be committed. */
        sides->intent.written_ms = VIEW_LONG_AGO_MS;
    }
}

/* Comparing them */

bool view_sides_is_own_commit(const struct replica_view *view, const struct replica_stamp *stamp)
{
    for (size_t i = 0; i < view->own_n; i++)
        if (replica_id_equal(&view->own[i].stamp.commit, &stamp->commit))
            return true;
    return false;
}

/* The `chmod` of a stale writer changes the entry that a directory's removal keeps. Our revival may be older, although a reload has
 * brought that change into the snapshot since. */
static bool has_remainder_changed(const struct view_sides *sides)
{
    const struct replica_entry *seen = &sides->seen.entry, *theirs = &sides->theirs.entry;
    assert(sides->theirs.tombstone);

    return seen->kind == REPLICA_KIND_DIRECTORY && theirs->kind == REPLICA_KIND_DIRECTORY &&
           seen->mode != theirs->mode;
}

static bool is_unseen(const struct replica_view *view, const struct view_sides *sides)
{
    const struct replica_version *theirs = &sides->theirs;

    if (sides->is_diverged)
        return true;

    /* A record takes over the base of an uncommitted removal beneath it, and a commit may then take only the removal. */
    if (theirs->tombstone && view_sides_is_own_commit(view, &theirs->stamp))
        return false;

    /* A new file has no base, whether or not the view knows of a removal there. */
    if (replica_stamp_is_zero(&sides->op.base) && theirs->tombstone)
        return theirs->apply_seq > view->info.options.snapshot || has_remainder_changed(sides);

    return replica_stamp_compare(&theirs->stamp, &sides->op.base) > 0;
}

/* The view has renamed a log away, and has begun a new one. If another writer has added to the old log, the result is the same as if
 * the rename had been committed alone: their lines stay at the path, and ours follow. */
static void resolve_rotation(const struct replica_view *view, struct view_sides *sides)
{
    const struct replica_entry *seen = view_sides_entry(&sides->seen),
                               *theirs = view_sides_entry(&sides->theirs);

    if (sides->intent.kind != ENTRY_CREATE && sides->intent.kind != ENTRY_APPEND)
        return;

    if (is_unseen(view, sides) && !view_sides_have_same_data(seen, theirs)) {
        replica_version_close(&sides->seen);
        sides->seen = (struct replica_version){.tombstone = true};
    } else {
        /* This node may lack their lines. An append's commit is conditional, so it finds out. */
        sides->intent.kind = ENTRY_APPEND;
    }
}

bool view_sides_is_behind(const struct replica_reconciliation *reconciliation)
{
    const struct replica_view_info *info = &reconciliation->step->view->info;
    const struct replica_vector *applied = &reconciliation->result.applied;

    return !replica_vector_covers(applied, &info->own) ||
           !replica_vector_covers(applied, &info->options.vector);
}

int view_sides_find(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of_op(&sides->op);

    int rv = view_sides_read_theirs(reconciliation, &name, &sides->theirs);
    if (rv == 0)
        rv = find_seen(reconciliation, sides);
    if (rv == 0 && sides->intent.is_new_file && !sides->seen.tombstone)
        resolve_rotation(view, sides);
    if (rv == 0 && sides->intent.kind == ENTRY_CREATE)
        resolve_creation(sides);
    if (rv == 0 && sides->intent.kind == ENTRY_MOVE)
        rv = view_return_resolve(reconciliation, sides);
    if (rv != 0)
        return rv;

    /* If this node has all that the view has, an older version means that a rewind has taken the base away. */
    sides->is_unseen = is_unseen(view, sides);
    sides->is_ahead = !sides->is_unseen && replica_stamp_compare(&sides->theirs.stamp, &sides->op.base) < 0 &&
                      view_sides_is_behind(reconciliation);

    if (!sides->is_unseen)
        return 0;

    rv = view_detach_resolve(reconciliation, sides);
    if (rv == 0 && !sides->theirs.tombstone && sides->theirs.entry.kind == REPLICA_KIND_LINK)
        rv = follow_link(reconciliation, sides);
    return rv;
}

void view_sides_close(struct view_sides *sides)
{
    replica_version_close(&sides->seen);
    replica_version_close(&sides->theirs);
    replica_buffer_close(&sides->object_bytes);
}
