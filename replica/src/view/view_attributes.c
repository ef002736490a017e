/* An op has a whole entry, with the attributes that its view saw. On a local disk, a file keeps its mode and owner when it is
 * overwritten, renamed or linked. So if another writer has run `chmod 600` on the file, our op must not make it readable again. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "view/view_select.h"

#include <assert.h>

#define PERMISSIONS 0777u

/* Finds the sides that an op for the old path has, or would have in a later part of a large commit. Errors: NOTFOUND. */
static int find_source(struct replica_reconciliation *reconciliation, struct replica_path path,
                       struct view_sides *source)
{
    struct replica_view *view = reconciliation->step->view;
    const struct replica_target_name name = view_name_of(path);
    struct view_record record = {0};

    source->op = (struct replica_op){.target = REPLICA_TARGET_PATH, .path = path, .tombstone = true};
    source->intent = (struct entry_intent){.kind = ENTRY_EDIT, .follows_commit = true};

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
    source->op.path = (struct replica_path){"", 0}; /* It is the caller's. */
    return rv;
}

static bool has_rival(const struct view_sides *sides, const struct replica_entry *entry)
{
    return sides->is_unseen && !sides->theirs.tombstone && sides->theirs.entry.kind == entry->kind &&
           !sides->seen.tombstone && sides->seen.entry.kind == entry->kind;
}

static void inherit_from_old_path(const struct view_sides *source, struct replica_entry *entry)
{
    const struct replica_entry *seen = &source->seen.entry, *theirs = &source->theirs.entry;

    /* Their version may be another file, whose attributes say nothing about ours. But if they have closed the log that we rotate, its
     * older lines must not stay open. */
    if (!view_sides_have_same_data(seen, theirs)) {
        entry->mode &= ~(seen->mode & ~theirs->mode);
        return;
    }

    /* A directory's mtime is kept beside its entry. */
    if (entry->kind == REPLICA_KIND_FILE && entry->mtime_ns == seen->mtime_ns)
        entry->mtime_ns = theirs->mtime_ns;
    view_merge_attributes(entry, seen, theirs);
}

/* If both have created the directory, `mkdir -p` would have left theirs alone. But we may have closed ours on purpose. */
static void share_directory(const struct view_sides *sides, struct replica_entry *entry)
{
    const struct replica_entry *theirs = view_sides_entry(&sides->theirs);

    if (theirs == NULL || theirs->kind != REPLICA_KIND_DIRECTORY)
        return;

    const bool is_ours_more_open = entry->mode & ~theirs->mode & PERMISSIONS;
    if (is_ours_more_open)
        view_merge_attributes(entry, &sides->op.entry, theirs);
}

int view_attributes_inherit(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                            struct view_sides *source, struct replica_entry *entry)
{
    struct view_origin_copy copy;
    assert(!sides->op.tombstone);

    /* A hard link's attributes are those of its object, which has its own op. */
    if (entry->kind != REPLICA_KIND_FILE && entry->kind != REPLICA_KIND_DIRECTORY)
        return 0;
    if (!sides->is_unseen && !sides->intent.is_moved)
        return 0;

    /* Such a commit is published as it is, or not at all. */
    if (reconciliation->policy == REPLICA_RECONCILE_STRICT)
        return 0;

    const struct replica_target_name name = view_name_of_op(&sides->op);
    int rv = view_origin_of_commit(reconciliation->step->view, &name, &copy);
    ++*reconciliation->step->reads;
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;

    if (copy.origin.path.size > 0) {
        rv = find_source(reconciliation, copy.origin.path, source);
        if (rv == 0 && has_rival(source, entry))
            inherit_from_old_path(source, entry);
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }

    /* A new file that replaces theirs has its own attributes, as on a local disk. */
    if (copy.origin.hlc != VIEW_ORIGIN_NEW && has_rival(sides, entry))
        view_merge_attributes(entry, &sides->seen.entry, &sides->theirs.entry);
    else if (entry->kind == REPLICA_KIND_DIRECTORY && sides->is_unseen && sides->seen.tombstone)
        share_directory(sides, entry);
    return 0;
}
