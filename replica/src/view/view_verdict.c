/* The rules of replica/view_reconcile.h, for one op. The aim of each is a result that a local disk would give for some order of the
 * two writers' calls. Where there is none, the volume keeps both versions. */
#include "view/view_reconcile.h"

#include "replica/hlc.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>

/* What this view has done to the target. */
enum deed {
    DEED_SAVE, /* or a removal */
    DEED_NAME, /* It has renamed the file away, or has repeated one of its hard links. */
    DEED_ATTRIBUTES,
    DEED_APPEND,
    DEED_IN_PLACE,
};

/* O_APPEND only describes the first write to a draft, so the data has to confirm it. */
static enum deed find_append(const struct replica_reconciliation *reconciliation,
                             const struct view_sides *sides)
{
    const struct replica_entry *seen = view_sides_entry(&sides->seen);
    struct replica_content_id before = {.length = 0};

    if (seen != NULL && seen->kind != REPLICA_KIND_FILE)
        return DEED_IN_PLACE;
    if (seen != NULL)
        before = view_sides_data_id(seen);

    /* logrotate has emptied it. */
    if (sides->op.entry.size < before.length)
        return DEED_SAVE;

    switch (replica_lines_classify(reconciliation->step->contents, &sides->op.entry, &before,
                                   reconciliation->step->reads)) {
    case REPLICA_LINES_TEXT:
        return DEED_APPEND;
    case REPLICA_LINES_BINARY: /* Merging two resumed downloads would corrupt them. */
        return DEED_SAVE;
    default:
        return seen == NULL ? DEED_SAVE : DEED_IN_PLACE;
    }
}

static enum deed find_deed(const struct replica_reconciliation *reconciliation,
                           const struct view_sides *sides)
{
    const struct replica_entry *ours = view_sides_ours(sides);

    if (sides->intent.kind == ENTRY_SAVE)
        return DEED_SAVE;
    if (ours == NULL || ours->kind == REPLICA_KIND_LINK)
        return DEED_NAME;
    if (ours->kind != REPLICA_KIND_FILE || view_sides_have_same_data(ours, view_sides_entry(&sides->seen)))
        return DEED_ATTRIBUTES;

    /* Reading the data can wait until there is a rival. */
    if (sides->intent.kind == ENTRY_APPEND)
        return sides->is_unseen ? find_append(reconciliation, sides) : DEED_APPEND;

    /* The write may have used another name, which then has its intent. So only the data can show an append. */
    if (sides->is_detached)
        return find_append(reconciliation, sides) == DEED_APPEND ? DEED_APPEND : DEED_IN_PLACE;

    /* A save can go on over many commits, as that of a log which was opened with "w". */
    return sides->intent.is_own ? DEED_SAVE : DEED_IN_PLACE;
}

/* No write is later than its commit, whose stamp a single fast clock cannot raise. */
static bool is_earlier(const struct replica_reconciliation *reconciliation, const struct view_sides *sides)
{
    const uint64_t theirs_ms =
        replica_min(sides->theirs.written_ms, replica_hlc_to_ms(sides->theirs.stamp.hlc));

    /* If the clocks are in doubt, the order of the commits decides. */
    if (!reconciliation->trusts_clock || theirs_ms > reconciliation->step->wall_ms)
        return false;
    return sides->intent.written_ms < theirs_ms && !REPLICA_MUTANT(CONFLICT_LAST_COMMIT_WINS);
}

/* They may also have saved the same data again, which is a write. The mtime shows that, except after a rename. Then the time of the
 * write does, if their commit has recorded one. */
static bool have_changed_only_attributes(const struct replica_reconciliation *reconciliation,
                                         const struct view_sides *sides)
{
    const struct replica_entry *seen = view_sides_entry(&sides->seen),
                               *theirs = view_sides_entry(&sides->theirs);

    if (seen == NULL || !view_sides_have_same_data(seen, theirs) || theirs->kind == REPLICA_KIND_LINK)
        return false;
    if (theirs->kind == REPLICA_KIND_DIRECTORY)
        return true;

    const bool has_time = sides->theirs.written_ms < sides->theirs.time_ms;
    return theirs->mtime_ns == seen->mtime_ns && !(has_time && is_earlier(reconciliation, sides));
}

static enum view_verdict judge_save(const struct replica_reconciliation *reconciliation,
                                    const struct view_sides *sides)
{
    const struct replica_entry *ours = view_sides_ours(sides), *theirs = view_sides_entry(&sides->theirs);

    /* A later removal is needed only for its time, which a third writer's save may precede. */
    if (ours == NULL && theirs == NULL)
        return is_earlier(reconciliation, sides) ? VIEW_YIELDS : VIEW_FOLLOWS;
    if (view_sides_have_same_data(ours, theirs) || have_changed_only_attributes(reconciliation, sides))
        return VIEW_FOLLOWS;
    if (reconciliation->policy == REPLICA_RECONCILE_OVERRIDE || !is_earlier(reconciliation, sides))
        return VIEW_WINS;

    /* A directory comes back by itself with any file that is committed below it. */
    return ours == NULL || ours->kind == REPLICA_KIND_DIRECTORY ? VIEW_YIELDS : VIEW_LOSES;
}

/* Our first hard link moves the version that we have seen into an object. That must undo neither their attributes nor their own links. */
static bool would_link_revert(const struct view_sides *sides)
{
    const struct replica_entry *seen = view_sides_entry(&sides->seen),
                               *theirs = view_sides_entry(&sides->theirs);

    if (seen == NULL || theirs == NULL || seen->kind == REPLICA_KIND_LINK)
        return false;
    if (!replica_id_is_zero(&sides->theirs.object))
        return true;

    /* The view may remember only the id of the data. */
    struct replica_entry attributes = *seen;
    attributes.blob = theirs->blob;
    return !replica_entry_equal(&attributes, theirs);
}

static enum view_verdict judge_unseen(const struct replica_reconciliation *reconciliation,
                                      const struct view_sides *sides, enum deed deed)
{
    const struct replica_view *view = reconciliation->step->view;
    const struct replica_entry *ours = view_sides_ours(sides), *theirs = view_sides_entry(&sides->theirs);
    const bool has_data_changed = !view_sides_have_same_data(view_sides_entry(&sides->seen), theirs);

    /* No file of the volume shows that object, so it may come back. The ops for our names decide what becomes of the write. */
    if (sides->is_nameless && deed != DEED_ATTRIBUTES)
        return VIEW_FOLLOWS;

    /* Their file does not continue ours, so ours may have the only copy of its data. */
    if (sides->is_displaced && !view_sides_have_same_data(ours, theirs))
        return theirs != NULL ? VIEW_LOSES : VIEW_FOLLOWS;

    switch (deed) {
    case DEED_SAVE:
        return judge_save(reconciliation, sides);
    case DEED_NAME:
        if (ours != NULL && ours->kind == REPLICA_KIND_LINK && would_link_revert(sides))
            return VIEW_YIELDS;
        return has_data_changed ? VIEW_YIELDS : VIEW_FOLLOWS;
    case DEED_ATTRIBUTES:
        return theirs != NULL && theirs->kind == ours->kind ? VIEW_APPLIES : VIEW_YIELDS;
    case DEED_APPEND:
        if (!has_data_changed)
            return VIEW_FOLLOWS;

        /* Their file may have our lines already, from a commit whose outcome the voters have forgotten. */
        if (view->frozen.low <= view->generations.last[VIEW_FORGOTTEN])
            return view_sides_have_same_data(ours, theirs) ? VIEW_FOLLOWS : VIEW_CONFLICTS;

        /* A removed path begins again with our text, but a removed object may have names that show its last data. */
        if (theirs == NULL)
            return sides->op.target == REPLICA_TARGET_PATH ? VIEW_JOINS : VIEW_CONFLICTS;
        return theirs->kind == REPLICA_KIND_FILE ? VIEW_JOINS : VIEW_CONFLICTS;
    case DEED_IN_PLACE:
        break;
    }
    return has_data_changed && !view_sides_have_same_data(ours, theirs) ? VIEW_CONFLICTS : VIEW_FOLLOWS;
}

/* The commit's own conditions refuse whatever is not merged. */
static bool is_left_to_conditions(enum replica_reconcile_policy policy, enum deed deed,
                                  enum view_verdict verdict)
{
    if (policy == REPLICA_RECONCILE_MERGE)
        return (deed != DEED_ATTRIBUTES && deed != DEED_APPEND) || verdict == VIEW_CONFLICTS;
    return policy == REPLICA_RECONCILE_STRICT;
}

struct view_ruling view_verdict_find(const struct replica_reconciliation *reconciliation,
                                     const struct view_sides *sides)
{
    const enum deed deed = find_deed(reconciliation, sides);
    struct view_ruling ruling = {.verdict = VIEW_STANDS,
                                 .writes_data = deed != DEED_NAME && deed != DEED_ATTRIBUTES,
                                 /* A directory has no data that its attributes could revert. */
                                 .needs_conditions =
                                     deed != DEED_SAVE && sides->op.entry.kind != REPLICA_KIND_DIRECTORY};

    if (!sides->is_unseen)
        return ruling;

    const enum view_verdict verdict = judge_unseen(reconciliation, sides, deed);
    if (!is_left_to_conditions(reconciliation->policy, deed, verdict))
        ruling.verdict = verdict;

    assert(ruling.verdict != VIEW_JOINS || ruling.needs_conditions);
    return ruling;
}
