/* An op has a whole entry, with the attributes that its view saw. On a local disk, a file keeps its mode and owner when it is
 * overwritten, renamed or linked. So if another writer has run `chmod 600` on the file, our op must not make it readable again.
 * Likewise, our own `chmod 600` must reach a file that another writer has renamed. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "view/view_select.h"

#include <assert.h>

#define PERMISSIONS   06777u /* with setuid and setgid */
#define NS_PER_SECOND 1000000000

/* Finds the sides that an op for the old path has, or would have in a later part of a large commit. Errors: NOTFOUND. */
static int find_source(struct replica_reconciliation *reconciliation, struct replica_path path,
                       struct view_sides *source)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of(path);
    struct view_record record = {0};

    source->op = (struct replica_op){.target = REPLICA_TARGET_PATH, .path = path, .tombstone = true};

    /* That flag only lets view_sides_find check whether a commit of this view has diverged there. */
    source->intent = (struct entry_intent){.kind = ENTRY_EDIT, .follows_commit = true};

    /* The removal of the old name is in this commit, or else still dirty. Its base is the version that has moved. */
    int rv = view_record_find_at(view, &name, view->frozen.high, &record);
    if (rv == REPLICA_E_NOTFOUND || (rv == 0 && !view_record_is_frozen(view, record.generation)))
        rv = view_record_find(view, &name, &record);
    if (rv == 0 && record.derived)
        rv = view_graft_derived_base(view, &name, record.generation, &record);
    if (rv == 0)
        rv = view_commit_base(view, &name, &record, &source->op.base);
    if (rv == 0)
        rv = view_sides_find(reconciliation, source);

    view_record_close(&record);
    return rv;
}

static bool has_rival(const struct view_sides *sides, const struct replica_entry *entry)
{
    return sides->is_unseen && !sides->theirs.tombstone && sides->theirs.entry.kind == entry->kind &&
           !sides->seen.tombstone && sides->seen.entry.kind == entry->kind;
}

static bool is_more_open(const struct replica_entry *a, const struct replica_entry *b)
{
    return (a->mode & ~b->mode & PERMISSIONS) != 0;
}

static void withdraw_permissions(struct replica_entry *entry, const struct replica_entry *before,
                                 const struct replica_entry *theirs)
{
    entry->mode &= ~(before->mode & ~theirs->mode & PERMISSIONS);
}

/* Entries have no ids, so equal data has to show that two versions are the same file. For a directory or an empty file, an equal mtime
 * does, unless it has whole seconds, as in an archive. */
static bool is_same_file(const struct replica_entry *a, const struct replica_entry *b)
{
    if (!view_sides_have_same_data(a, b))
        return false;
    if (a->kind == REPLICA_KIND_FILE && a->size > 0)
        return true;
    return a->mtime_ns == b->mtime_ns && a->mtime_ns % NS_PER_SECOND != 0;
}

static void inherit_from_old_path(const struct view_sides *source, struct replica_entry *entry)
{
    const struct replica_entry *seen = &source->seen.entry, *theirs = &source->theirs.entry;

    /* Another file may have taken the path. It must neither open ours nor give it an owner. */
    if (!is_same_file(seen, theirs)) {
        withdraw_permissions(entry, seen, theirs);
        return;
    }

    if (entry->mtime_ns == seen->mtime_ns)
        entry->mtime_ns = theirs->mtime_ns;
    view_merge_attributes(entry, seen, theirs);
}

/* Both have created the directory. `mkdir -p` would have left theirs alone, but we may have closed ours on purpose, or have moved
 * it here. */
static void share_directory(const struct replica_entry *theirs, bool has_stayed, struct replica_entry *entry)
{
    const struct replica_entry created = *entry;

    if (has_stayed && is_more_open(&created, theirs) && !is_more_open(theirs, &created))
        view_merge_attributes(entry, &created, theirs);
    else
        withdraw_permissions(entry, &created, theirs);
}

static void inherit_in_place(const struct view_sides *sides, bool has_stayed, struct replica_entry *entry)
{
    const struct replica_entry *seen = view_sides_entry(&sides->seen),
                               *theirs = view_sides_entry(&sides->theirs);

    if (!sides->is_unseen || theirs == NULL || theirs->kind != entry->kind)
        return;

    if (seen == NULL && entry->kind == REPLICA_KIND_DIRECTORY)
        share_directory(theirs, has_stayed, entry);
    if (!has_rival(sides, entry))
        return;

    if (has_stayed)
        view_merge_attributes(entry, seen, theirs);

    /* Even a mode of our own comes from the version that we saw, if `chmod u+x`, `sed -i` or an editor has set it. */
    withdraw_permissions(entry, seen, theirs);
}

/* Gives `moved`, the volume's version at that place, what we have changed between `seen` and `ours`. */
static int change_moved(struct replica_reconciliation *reconciliation, const struct view_renamed_place *place,
                        const struct replica_version *moved, const struct replica_entry *seen,
                        const struct replica_entry *ours)
{
    const struct replica_target_name name = view_renamed_name(place);

    /* The op reports no time, so a directory keeps its mtime. */
    struct replica_op op = {.target = name.target,
                            .path = name.path,
                            .object = name.object,
                            .base = moved->stamp,
                            .entry = moved->entry,
                            .times.are_given = name.target == REPLICA_TARGET_PATH};

    /* If either side has other data, we may have meant another file. It then only loses permissions. */
    const bool is_certain = is_same_file(seen, &moved->entry) && view_sides_have_same_data(seen, ours);
    if (is_certain || REPLICA_MUTANT(CONFLICT_MODE_OPENS_OTHER_FILE))
        view_merge_attributes(&op.entry, seen, ours);
    withdraw_permissions(&op.entry, seen, ours);

    /* A commit of this view that is yet to be applied may have changed the attributes. */
    if (replica_entry_equal(&op.entry, &moved->entry) && !view_sides_is_behind(reconciliation))
        return 0;
    view_reconcile_change_theirs(reconciliation, op, moved->written_ms);

    /* The condition UNCHANGED lets any directory replace another one. */
    const int rv =
        op.entry.kind == REPLICA_KIND_DIRECTORY ? view_sides_require(reconciliation, &name, moved) : 0;
    return rv == REPLICA_E_TOOBIG ? 0 : rv;
}

/* If the path has another file, our change goes there, as it would on a local disk. */
static bool may_be_renamed(const struct view_sides *sides)
{
    return sides->is_unseen && sides->theirs.tombstone && !sides->seen.tombstone &&
           sides->op.target == REPLICA_TARGET_PATH && !REPLICA_MUTANT(CONFLICT_MODE_MISSES_RENAME);
}

int view_attributes_follow_rename(struct replica_reconciliation *reconciliation,
                                  const struct view_sides *sides, const struct replica_entry *ours)
{
    const struct replica_entry *seen = &sides->seen.entry;

    if (!may_be_renamed(sides) || seen->kind != ours->kind)
        return 0;
    if (ours->mode == seen->mode && ours->uid == seen->uid && ours->gid == seen->gid)
        return 0;

    struct view_renamed_place place;
    struct replica_version moved = {0};

    int rv = view_renamed_find(reconciliation, sides->op.path, &place, &moved);
    if (rv == 0 && moved.entry.kind == seen->kind)
        rv = change_moved(reconciliation, &place, &moved, seen, ours);

    replica_version_close(&moved);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Both writers may have renamed the file. Their name then gets our changes, and source->theirs becomes the version that it has, so
 * that our name inherits theirs. */
static int meet_their_rename(struct replica_reconciliation *reconciliation, struct view_sides *source,
                             const struct replica_entry *ours)
{
    struct view_renamed_place place;
    struct replica_version moved = {0};

    if (!may_be_renamed(source))
        return 0;

    int rv = view_attributes_follow_rename(reconciliation, source, ours);
    if (rv == 0)
        rv = view_renamed_find(reconciliation, source->op.path, &place, &moved);

    /* Their version is unseen, so `seen` does not borrow from it. */
    if (rv == 0 && is_same_file(&source->seen.entry, &moved.entry)) {
        replica_version_close(&source->theirs);
        source->theirs = moved;
    } else {
        replica_version_close(&moved);
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_attributes_inherit(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                            struct view_sides *source, struct replica_entry *entry)
{
    struct view_origin_copy copy;
    assert(!sides->op.tombstone);

    /* A hard link's attributes are those of its object, which has its own op. */
    if (entry->kind != REPLICA_KIND_FILE && entry->kind != REPLICA_KIND_DIRECTORY)
        return 0;
    if ((!sides->is_unseen && !sides->intent.is_moved) || REPLICA_MUTANT(CONFLICT_FORGET_THEIR_MODE))
        return 0;

    const struct replica_target_name name = view_name_of_op(&sides->op);
    int rv = view_origin_of_commit(reconciliation->step->view, &name, &copy);
    ++*reconciliation->step->reads;
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;

    if (copy.origin.path.size > 0)
        rv = find_source(reconciliation, copy.origin.path, source);
    if (rv == 0)
        rv = meet_their_rename(reconciliation, source, &sides->op.entry);
    source->op.path = (struct replica_path){"", 0}; /* It points into the copy. */
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    if (has_rival(source, entry))
        inherit_from_old_path(source, entry);
    inherit_in_place(sides, !view_origin_is_set(&copy.origin), entry);
    return 0;
}

/* Removed directories. One that still has another writer's files is shown with the entry of its removal. */

static bool are_directories(const struct view_sides *sides)
{
    return sides->is_unseen && sides->op.entry.kind == REPLICA_KIND_DIRECTORY &&
           sides->theirs.entry.kind == REPLICA_KIND_DIRECTORY;
}

void view_attributes_keep_in_removal(const struct view_sides *sides, struct replica_op *removal)
{
    assert(removal->tombstone);

    if (are_directories(sides))
        removal->entry = sides->theirs.entry;
}

void view_attributes_close_removed(struct replica_reconciliation *reconciliation,
                                   const struct view_sides *sides)
{
    if (sides->op.tombstone || !sides->theirs.tombstone || !are_directories(sides))
        return;

    const struct replica_entry *theirs = &sides->theirs.entry;
    const bool has_seen = !sides->seen.tombstone && sides->seen.entry.kind == REPLICA_KIND_DIRECTORY;
    struct replica_op removal = {
        .target = REPLICA_TARGET_PATH, .path = sides->op.path, .tombstone = true, .entry = *theirs};

    withdraw_permissions(&removal.entry, has_seen ? &sides->seen.entry : theirs, &sides->op.entry);
    if (removal.entry.mode != theirs->mode)
        replica_op_pack(&reconciliation->copies, &removal);
}
