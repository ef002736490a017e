/* Makes a new op list of the view's, op by op. All ops are compared with one state of the volume, which the view's snapshot keeps
 * readable. */
#include "view/view_reconcile.h"

#include "replica/array.h"
#include "replica/condition.h"
#include "replica/error.h"
#include "replica/map_time.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "view/view_intent.h"
#include "view/view_select.h"

#include <assert.h>
#include <stdlib.h>

struct replica_reconciliation *replica_view_reconcile_new(const struct replica_volume *volume,
                                                          enum replica_reconcile_policy policy,
                                                          bool trusts_clock)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    struct replica_reconciliation *reconciliation = calloc(1, sizeof *reconciliation);
    if (reconciliation == NULL)
        return NULL;

    reconciliation->policy = policy;
    reconciliation->trusts_clock = trusts_clock;
    reconciliation->apply_seq = state->applied_seq;
    reconciliation->result.applied = state->applied;

    /* The sequencer may still have the removals that this replica has forgotten. */
    reconciliation->removed_hlc = replica_max(state->floor, state->swept_floor);
    reconciliation->result.oldest_write_ms = UINT64_MAX;
    return reconciliation;
}

void replica_view_reconcile_destroy(struct replica_reconciliation **reconciliation)
{
    struct replica_reconciliation *gone = *reconciliation;
    if (gone == NULL)
        return;

    view_stranded_forget(gone);
    view_renamed_forget(gone);
    replica_lines_join_close(&gone->join);
    replica_buffer_close(&gone->ops);
    replica_buffer_close(&gone->copies);
    replica_buffer_close(&gone->versions);
    free(gone->result.joined);
    free(gone->result.sources);
    free(gone);
    *reconciliation = NULL;
}

/* Appends */

static int keep_content(struct replica_content_id **items, size_t *n, size_t *capacity,
                        const struct replica_content_id *content)
{
    if (content->length == 0 || (*n > 0 && replica_content_id_equal(&(*items)[*n - 1], content)))
        return 0;
    if (replica_grow(items, *n, capacity, sizeof **items) != 0)
        return REPLICA_E_NOMEM;

    (*items)[(*n)++] = *content;
    return 0;
}

/* Gives the entry their data, followed by our text. Errors: AGAIN, ABSENT, NOSPACE, and REFUSED (that is not possible). */
static int join_appends(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                        struct replica_entry *entry)
{
    struct replica_reconcile_result *result = &reconciliation->result;
    struct replica_lines_join *join = &reconciliation->join;
    const struct replica_entry *seen = view_sides_entry(&sides->seen),
                               *theirs = view_sides_entry(&sides->theirs);
    const struct replica_lines_parts parts = {
        .head = theirs != NULL ? theirs->blob : (struct replica_blob){.kind = REPLICA_BLOB_INLINE},
        .tail = sides->op.entry.blob,
        .tail_offset = seen != NULL ? seen->size : 0};

    if (parts.head.kind == REPLICA_BLOB_CONTENT) {
        result->missing = parts.head.content;
        if (keep_content(&result->sources, &result->sources_n, &reconciliation->sources_capacity,
                         &parts.head.content) != 0)
            return REPLICA_E_NOMEM;
    }

    const int rv = replica_lines_join(join, reconciliation->step->contents, &parts);
    if (keep_content(&result->joined, &result->joined_n, &reconciliation->joined_capacity,
                     &join->blob.content) != 0)
        return REPLICA_E_NOMEM;
    if (rv == REPLICA_E_ABSENT && reconciliation->has_given_up)
        return REPLICA_E_REFUSED;
    if (rv != 0)
        return rv;

    entry->blob = join->blob;
    entry->size = join->size;
    if (theirs != NULL && theirs->mtime_ns > entry->mtime_ns)
        entry->mtime_ns = theirs->mtime_ns;
    return 0;
}

void replica_view_reconcile_give_up(struct replica_reconciliation *reconciliation)
{
    reconciliation->has_given_up = true;
}

/* The times of directories */

static int read_parent_time(struct replica_reconciliation *reconciliation, struct replica_path path)
{
    struct replica_path parent, name;

    /* The ops of one directory follow each other. */
    replica_path_split(path, &parent, &name);
    const struct replica_path last = reconciliation->parent;
    if (reconciliation->has_parent &&
        replica_bytes_compare(parent.text, parent.size, last.text, last.size) == 0)
        return 0;

    const int rv = replica_map_time_get(replica_volume_map(reconciliation->step->volume), parent,
                                        reconciliation->apply_seq, &reconciliation->parent_time);
    ++*reconciliation->step->reads;
    reconciliation->parent = parent;
    reconciliation->has_parent = rv == 0;
    return rv;
}

/* An op that adds a name to the volume may bring a removed directory back. Some replicas have forgotten that directory's time by
 * then, so the op must not report an earlier one. */
static int date_parent(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       struct replica_op *op)
{
    const bool is_overwrite = !replica_stamp_is_zero(&sides->op.base);

    if (!op->times.are_given || op->tombstone || op->path.size == 0)
        return 0;

    if (is_overwrite) {
        /* A node that is behind its view may lack the name although nobody has removed it. */
        if (!sides->theirs.tombstone || view_sides_is_behind(reconciliation))
            return 0;

        /* The view has not noticed that its write creates the name again. */
        const struct replica_op creation = {.path = op->path};
        const struct replica_op_times times = replica_map_time_estimate(&creation, sides->intent.written_ms);
        op->times.parent = replica_op_later_time(op->times.parent, times.parent);
    }

    const int rv = read_parent_time(reconciliation, op->path);
    if (rv == 0)
        op->times.parent = replica_op_later_time(op->times.parent, reconciliation->parent_time);
    return rv;
}

/* A directory that is renamed reports the mtime that our view has shown. If it has only gone away and back, that must not undo
 * another writer's later change of its names. */
static int date_returned_directory(struct replica_reconciliation *reconciliation,
                                   const struct view_sides *sides, struct replica_op *op)
{
    const bool has_returned =
        sides->intent.is_moved && sides->intent.kind == ENTRY_EDIT && !sides->theirs.tombstone;
    struct replica_directory_time theirs;

    if (op->times.own.order == 0 || !has_returned)
        return 0;

    /* A program has set the mtime. */
    if (sides->op.entry.mtime_ns != sides->seen.entry.mtime_ns)
        return 0;

    const int rv = replica_map_time_get(replica_volume_map(reconciliation->step->volume), op->path,
                                        reconciliation->apply_seq, &theirs);
    ++*reconciliation->step->reads;
    if (rv == 0 && theirs.order != 0 && theirs.mtime_ns > op->times.own.mtime_ns)
        op->times.own.mtime_ns = theirs.mtime_ns;
    return rv;
}

/* Verdicts */

/* Each attribute comes from the side that has changed it. If both have created the file, theirs was first. */
static void merge_attributes(const struct view_sides *sides, struct replica_entry *entry)
{
    const struct replica_entry *seen = view_sides_entry(&sides->seen),
                               *theirs = view_sides_entry(&sides->theirs);

    if (theirs != NULL && theirs->kind == entry->kind)
        view_merge_attributes(entry, seen != NULL ? seen : &sides->op.entry, theirs);
}

static struct replica_entry apply_attributes(const struct view_sides *sides)
{
    struct replica_entry ours = sides->op.entry, applied = sides->theirs.entry;

    merge_attributes(sides, &ours);
    applied.mode = ours.mode;
    applied.uid = ours.uid;
    applied.gid = ours.gid;
    applied.xattrs = ours.xattrs;
    applied.xattrs_size = ours.xattrs_size;
    if (ours.mtime_ns != sides->seen.entry.mtime_ns)
        applied.mtime_ns = ours.mtime_ns;
    return applied;
}

static int make_copy(struct replica_reconciliation *reconciliation, const struct replica_op *op,
                     bool is_in_place)
{
    struct view_copy_place place;

    if (REPLICA_MUTANT(CONFLICT_WITHOUT_COPY))
        return 0;

    const int rv = view_copies_choose(reconciliation, op, is_in_place, &place);
    return rv != 0 ? rv : view_copies_add(reconciliation, &place, op);
}

/* A base has two uses. The condition UNCHANGED holds if it is the live version. And the map marks a version as lost, which is the only
 * way in which it is reported, if the op that replaces it has another base. */
static int set_base(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                    enum view_verdict verdict, struct replica_op *op)
{
    const struct replica_version *theirs = &sides->theirs;
    const struct replica_stamp live = theirs->tombstone ? (struct replica_stamp){0} : theirs->stamp;
    const struct replica_target_name name = view_name_of_op(op);
    const bool replaces = verdict == VIEW_STANDS || verdict == VIEW_WINS;

    /* The view's own commit has published another writer's data there, which this op has not seen. */
    if (replaces && sides->is_diverged && !theirs->tombstone)
        op->base = (struct replica_stamp){0};

    /* Its own conditions refuse the commit if the base is outdated, and a base that this node lacks is as good as the live one. */
    if ((replaces && replica_reconcile_is_guarded(reconciliation->policy)) || sides->is_ahead)
        return 0;

    /* Directories never conflict, and the search for split ones needs their bases. */
    const bool are_directories = !op->tombstone && op->entry.kind == REPLICA_KIND_DIRECTORY &&
                                 !theirs->tombstone && theirs->entry.kind == REPLICA_KIND_DIRECTORY;
    if (replica_stamp_compare(&op->base, &live) == 0 || (are_directories && verdict != VIEW_APPLIES))
        return 0;

    /* A condition on their version lets the op keep its outdated base. Beyond the limit of conditions, that version is not reported. */
    if (replaces && !theirs->tombstone) {
        const int rv = view_sides_require(reconciliation, &name, theirs);
        if (rv != REPLICA_E_TOOBIG)
            return rv;
    }

    op->base = live;
    return 0;
}

static void add_op(struct replica_reconciliation *reconciliation, struct replica_op *op, uint64_t written_ms)
{
    const uint64_t commit_ms = reconciliation->step->view->frozen.time_ms;

    op->age_ms = commit_ms - replica_min(written_ms, commit_ms);

    /* The members of a group may make equal changes, and their ops have to be equal too. */
    if (reconciliation->policy == REPLICA_RECONCILE_STRICT || REPLICA_MUTANT(CONFLICT_BY_TIME_OF_COMMIT))
        op->age_ms = 0;
    replica_op_pack(&reconciliation->ops, op);

    reconciliation->op_count++;
    if (!op->tombstone && op->entry.kind == REPLICA_KIND_FILE)
        reconciliation->byte_count += op->entry.size;
}

void view_reconcile_change_theirs(struct replica_reconciliation *reconciliation, struct replica_op op,
                                  uint64_t written_ms)
{
    const uint64_t commit_ms = reconciliation->step->view->frozen.time_ms;

    op.age_ms = commit_ms - replica_min(written_ms, commit_ms);
    replica_op_pack(&reconciliation->copies, &op);
    reconciliation->result.has_merged = reconciliation->result.needs_conditions = true;
}

/* They have linked our file. An op for its name would make that a file of its own, so the entry goes to their object. */
static void change_their_object(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                                const struct replica_entry *entry)
{
    const struct replica_op op = {.target = REPLICA_TARGET_OBJECT,
                                  .object = sides->theirs.object,
                                  .base = sides->object_stamp,
                                  .entry = *entry};

    view_reconcile_change_theirs(reconciliation, op, sides->theirs.written_ms);
}

/* Changes the op's entry as the verdict says. A verdict that turns out to be impossible or needless is replaced. */
static int merge_entry(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       enum view_verdict *verdict, struct replica_op *op)
{
    if (*verdict == VIEW_FOLLOWS && sides->intent.kind != ENTRY_SAVE && !op->tombstone)
        merge_attributes(sides, &op->entry);

    if (*verdict == VIEW_APPLIES) {
        op->entry = apply_attributes(sides);

        /* A commit of this view that is yet to be applied may have changed the attributes. */
        if (replica_entry_equal(&op->entry, &sides->theirs.entry) && !view_sides_is_behind(reconciliation))
            *verdict = VIEW_YIELDS;
    }

    if (*verdict == VIEW_APPLIES && !replica_id_is_zero(&sides->theirs.object)) {
        change_their_object(reconciliation, sides, &op->entry);
        *verdict = VIEW_YIELDS;
    }

    if (*verdict != VIEW_JOINS)
        return 0;

    merge_attributes(sides, &op->entry);
    const int rv = join_appends(reconciliation, sides, &op->entry);
    if (rv != REPLICA_E_REFUSED)
        return rv;

    *verdict = VIEW_CONFLICTS;
    return 0;
}

static int settle_attributes(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                             struct view_sides *source, enum view_verdict verdict, struct replica_op *op)
{
    /* Such a commit is published as it is, or not at all. */
    if (reconciliation->policy == REPLICA_RECONCILE_STRICT)
        return 0;

    if (!op->tombstone && entry_intent_continues(&sides->intent)) {
        const int rv = view_attributes_follow_rename(reconciliation, sides, &sides->op.entry);
        if (rv != 0)
            return rv;
    }

    if (!view_verdict_keeps_op(verdict))
        view_attributes_close_removed(reconciliation, sides);
    else if (op->tombstone)
        view_attributes_keep_in_removal(sides, op);
    else
        return view_attributes_inherit(reconciliation, sides, source, &op->entry);
    return 0;
}

/* source: as for view_attributes_inherit. Errors: also those of join_appends, after which it can be repeated. */
static int carry_out(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                     struct view_sides *source, struct view_ruling ruling)
{
    struct replica_op op = sides->op;

    int rv = merge_entry(reconciliation, sides, &ruling.verdict, &op);
    if (rv == 0)
        rv = settle_attributes(reconciliation, sides, source, ruling.verdict, &op);
    if (rv == 0)
        rv = view_stranded_note(reconciliation, sides, ruling);
    if (rv != 0)
        return rv;

    const bool is_published = view_verdict_keeps_op(ruling.verdict);
    if (!op.tombstone &&
        (!is_published || sides->is_detached || !replica_entry_equal(&op.entry, &sides->op.entry)))
        rv = view_diverged_note(reconciliation->step->view, &sides->op, reconciliation->step->log);
    if (rv != 0 || ruling.verdict == VIEW_YIELDS)
        return rv;
    if (!is_published)
        return make_copy(reconciliation, &sides->op, ruling.verdict == VIEW_CONFLICTS);

    /* A change that writes no data must not make the earlier save of a third writer lose. */
    uint64_t written_ms = sides->intent.written_ms;
    if (!ruling.writes_data && !replica_stamp_is_zero(&sides->theirs.stamp))
        written_ms = sides->theirs.written_ms;
    else if (ruling.verdict == VIEW_FOLLOWS || ruling.verdict == VIEW_JOINS)
        written_ms = replica_max(written_ms, sides->theirs.written_ms);

    reconciliation->result.has_merged |= ruling.verdict == VIEW_APPLIES || ruling.verdict == VIEW_JOINS;
    rv = set_base(reconciliation, sides, ruling.verdict, &op);
    if (rv == 0)
        rv = date_parent(reconciliation, sides, &op);
    if (rv == 0)
        rv = date_returned_directory(reconciliation, sides, &op);
    if (rv == 0)
        add_op(reconciliation, &op, written_ms);
    return rv;
}

/* The list */

/* Most commits are explicit, and only create files. Their ops stand whatever the volume has. */
static bool needs_comparison(const struct replica_reconciliation *reconciliation,
                             const struct view_sides *sides)
{
    const struct replica_view *view = reconciliation->step->view;

    if (reconciliation->policy != REPLICA_RECONCILE_OVERRIDE || reconciliation->result.needs_conditions)
        return true;
    if (view->has_diverged && sides->intent.follows_commit)
        return true;

    /* Another writer may have changed its attributes. */
    if (!replica_stamp_is_zero(&sides->op.base) || sides->op.entry.kind == REPLICA_KIND_DIRECTORY)
        return true;
    return sides->intent.kind != ENTRY_SAVE || view_database_may_have(view, &sides->op);
}

static int compare_op(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    int rv = view_sides_find(reconciliation, sides);
    if (rv != 0)
        return rv;

    struct view_ruling ruling = view_verdict_find(reconciliation, sides);
    rv = view_database_rule(reconciliation, sides, &ruling);
    if (rv != 0)
        return rv;

    if (ruling.needs_conditions && !REPLICA_MUTANT(CONFLICT_WITHOUT_CONDITIONS))
        reconciliation->result.needs_conditions = true;

    struct view_sides source = {0};
    rv = carry_out(reconciliation, sides, &source, ruling);
    view_sides_close(&source);
    return rv;
}

static int keep_op(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    struct replica_op op = sides->op;
    assert(replica_stamp_is_zero(&op.base));

    int rv = view_stranded_note(reconciliation, sides,
                                (struct view_ruling){.verdict = VIEW_STANDS, .writes_data = true});
    if (rv == 0)
        rv = date_parent(reconciliation, sides, &op);
    if (rv == 0)
        add_op(reconciliation, &op, sides->intent.written_ms);
    return rv;
}

static int reconcile_op(struct replica_reconciliation *reconciliation, const struct replica_op *op)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of_op(op);
    struct view_sides sides = {.op = *op};

    int rv = view_intent_of_commit(view, &name, &sides.intent);
    ++*reconciliation->step->reads;
    if (rv != 0)
        return rv;

    /* A graft has no time, and neither has a record of an earlier release. */
    if (sides.intent.written_ms == 0)
        sides.intent.written_ms = view->frozen.time_ms;
    reconciliation->result.oldest_write_ms =
        replica_min(reconciliation->result.oldest_write_ms, sides.intent.written_ms);

    if (needs_comparison(reconciliation, &sides)) {
        rv = compare_op(reconciliation, &sides);
    } else {
        reconciliation->has_skipped = true;
        rv = keep_op(reconciliation, &sides);
    }

    view_sides_close(&sides);
    return rv;
}

/* The conditions cover all ops, so those that were skipped have to be compared after all. */
static void begin_again(struct replica_reconciliation *reconciliation)
{
    replica_buffer_clear(&reconciliation->ops);
    replica_buffer_clear(&reconciliation->copies);
    replica_buffer_clear(&reconciliation->versions);
    view_stranded_forget(reconciliation);
    reconciliation->offset = 0;
    reconciliation->op_count = reconciliation->byte_count = 0;
    reconciliation->has_skipped = false;
}

static int replace_list(struct replica_reconciliation *reconciliation)
{
    const struct replica_reconcile_step *step = reconciliation->step;

    if (reconciliation->ops.failed || reconciliation->copies.failed)
        return REPLICA_E_NOMEM;

    const int rv =
        replica_ops_insert(&reconciliation->copies, &reconciliation->ops, &reconciliation->op_count);
    if (rv != 0)
        return rv;

    replica_buffer_close(step->ops);
    replica_buffer_close(&reconciliation->copies);
    *step->ops = reconciliation->ops;
    *step->op_count = reconciliation->op_count;
    *step->byte_count = reconciliation->byte_count;
    reconciliation->ops = (struct replica_buffer){0};
    return 0;
}

static int reconcile_some(struct replica_reconciliation *reconciliation)
{
    const struct replica_reconcile_step *step = reconciliation->step;

    while (reconciliation->offset < step->ops->size) {
        struct replica_pack_reader reader = {
            .data = step->ops->data, .size = step->ops->size, .offset = reconciliation->offset};
        struct replica_op op;

        /* The voters refuse such a list, and the caller gets their reason. */
        if (replica_op_read(&reader, &op) != 0)
            return 0;

        const int rv = reconcile_op(reconciliation, &op);
        if (rv != 0)
            return rv;

        reconciliation->offset = reader.offset;
        replica_lines_join_close(&reconciliation->join);
        if (reconciliation->has_skipped && reconciliation->result.needs_conditions)
            begin_again(reconciliation);

        if (*step->reads >= step->reads_max && reconciliation->offset < step->ops->size)
            return REPLICA_E_AGAIN;
    }

    /* These commits are published as they are, or not at all. */
    const int rv =
        reconciliation->policy == REPLICA_RECONCILE_STRICT ? 0 : view_stranded_keep(reconciliation);
    return rv != 0 ? rv : replace_list(reconciliation);
}

int replica_view_reconcile(struct replica_reconciliation *reconciliation,
                           const struct replica_reconcile_step *step)
{
    assert(step->view->info.commit == REPLICA_COMMIT_FROZEN);

    reconciliation->step = step;
    const int rv = reconcile_some(reconciliation);
    reconciliation->step = NULL;
    reconciliation->has_parent = false;
    return rv;
}

const struct replica_reconcile_result *
replica_view_reconcile_result(const struct replica_reconciliation *reconciliation)
{
    return &reconciliation->result;
}

int replica_view_reconcile_add_conditions(const struct replica_reconciliation *reconciliation,
                                          struct replica_buffer *conditions)
{
    const struct replica_condition unchanged = {.kind = REPLICA_CONDITION_UNCHANGED};
    const struct replica_condition unremoved = {.kind = REPLICA_CONDITION_UNREMOVED,
                                                .stamp.hlc = reconciliation->removed_hlc};
    const struct replica_buffer *versions = &reconciliation->versions;
    assert(!reconciliation->has_skipped);

    if (conditions->size + versions->size > REPLICA_CONDITIONS_SIZE_MAX)
        return REPLICA_E_TOOBIG;

    int rv = versions->size > 0 ? replica_buffer_append(conditions, versions->data, versions->size) : 0;
    if (rv == 0)
        rv = replica_condition_add(conditions, &unchanged);

    /* An explicit commit creates its new files in any case. */
    if (rv == 0 && reconciliation->policy == REPLICA_RECONCILE_BY_TIME)
        rv = replica_condition_add(conditions, &unremoved);
    return rv;
}
