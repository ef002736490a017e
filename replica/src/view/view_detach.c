/* What the op for a hard link means if another writer has changed that name.
 *
 * The data of a linked file is in its object. So a write has two ops: one for the object, and one that repeats a name. The object's op
 * reaches the names that are still links in the volume. Where the volume has another file at our name, or none, the name's op is
 * *detached*: it gets the object's data, and is judged as that of a plain file.
 *
 * The exception is a name that they have removed from a file which keeps others. The kernel does not say which name a program has opened, so
 * that name must not come back. view_stranded.c keeps the write if the file loses its other names too. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "view/view_intent.h"
#include "view/view_seen.h"

#include <assert.h>

static struct replica_target_name object_of(const struct view_sides *sides)
{
    assert(sides->op.entry.kind == REPLICA_KIND_LINK);
    return (struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = sides->op.entry.object};
}

static bool was_linked(const struct view_sides *sides)
{
    return !sides->seen.tombstone && sides->seen.entry.kind == REPLICA_KIND_LINK;
}

/* The caller closes the record in any case. Errors: NOTFOUND (the commit does not write the object). */
static int find_object(struct replica_view *view, const struct view_sides *sides,
                       struct view_record *ret_object)
{
    const struct replica_target_name name = object_of(sides);

    const int rv = view_record_find_at(view, &name, view->frozen.high, ret_object);
    if (rv == 0 && (ret_object->tombstone || !view_record_is_frozen(view, ret_object->generation)))
        return REPLICA_E_NOTFOUND;
    return rv;
}

/* A save through a link may have been abandoned. Its name alone writes nothing, and must not bring the old data back. */
static int resolve_save(struct replica_view *view, struct view_sides *sides)
{
    struct view_record object = {0};

    if (!view_sides_have_same_data(&sides->op.entry, view_sides_entry(&sides->seen)))
        return 0;

    const int rv = find_object(view, sides, &object);
    if (rv == REPLICA_E_NOTFOUND)
        sides->intent.kind = ENTRY_EDIT;

    view_record_close(&object);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int has_name(const struct replica_reconciliation *reconciliation, const struct replica_id *object,
                    bool *ret_has)
{
    ++*reconciliation->step->reads;
    return map_show_has_link(replica_volume_map(reconciliation->step->volume), object,
                             reconciliation->apply_seq, ret_has);
}

/* Makes the op that of a plain file. Errors: NOTFOUND (the commit has changed no data in the object). */
static int detach(struct replica_view *view, struct view_record *object, struct view_sides *sides)
{
    const struct replica_target_name name = object_of(sides);
    struct replica_version before = {0};
    const struct replica_entry *seen = view_sides_entry(&sides->seen);
    int rv = 0;

    /* The view had seen only the link at that name. The object's record has the file. */
    if (was_linked(sides)) {
        rv = view_seen_find(view, &name, &before);
        seen = &before.entry;
    }
    if (rv == 0 && view_sides_have_same_data(&object->entry, seen))
        rv = REPLICA_E_NOTFOUND;
    if (rv != 0) {
        replica_version_close(&before);
        return rv;
    }

    if (was_linked(sides)) {
        replica_version_close(&sides->seen);
        sides->seen = before;
    }
    sides->detached_from = name.object;
    sides->op.entry = object->entry;
    sides->object_bytes = object->bytes;
    sides->is_detached = true;
    replica_buffer_init(&object->bytes);
    return 0;
}

/* Errors: NOTFOUND (the commit has written nothing to the object). */
static int detach_or_mark_as_save(struct replica_view *view, struct view_sides *sides)
{
    const struct replica_target_name name = object_of(sides);
    struct view_record object = {0};
    struct entry_intent of_object;

    int rv = find_object(view, sides, &object);
    if (rv == 0)
        rv = view_intent_of_commit(view, &name, &of_object);

    /* A save depends on no earlier data, so the name can stay a link. A file's first link creates its object, which is no such save. */
    if (rv == 0 && of_object.kind == ENTRY_SAVE && was_linked(sides))
        sides->intent.kind = ENTRY_SAVE;
    else if (rv == 0)
        rv = detach(view, &object, sides);

    view_record_close(&object);
    return rv;
}

/* Whether they have removed our name from the linked file, and have left it other names. They may instead have removed a plain file
 * there, before our view linked it. */
static int is_name_gone_but_file_kept(const struct replica_reconciliation *reconciliation,
                                      const struct view_sides *sides, bool *ret_is)
{
    const struct replica_target_name name = view_name_of_op(&sides->op);
    struct replica_version removed = {0};

    *ret_is = false;
    if (!sides->theirs.tombstone || sides->theirs.apply_seq == 0)
        return 0;

    const int rv = view_sides_read_earlier(reconciliation, &name, sides->theirs.apply_seq - 1, &removed);
    const bool was_our_link =
        rv == 0 && view_sides_have_same_data(&sides->op.entry, view_sides_entry(&removed));
    replica_version_close(&removed);
    return was_our_link ? has_name(reconciliation, &sides->op.entry.object, ret_is) : rv;
}

static int resolve_link(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    struct replica_view *view = reconciliation->step->view;
    bool is_file_kept;

    if (sides->intent.kind == ENTRY_SAVE)
        return resolve_save(view, sides);

    /* They have only repeated the name too. */
    if (view_sides_have_same_data(&sides->op.entry, view_sides_entry(&sides->theirs)))
        return 0;

    /* The op then yields. Our write reaches the file's other names, as it would through an open descriptor. */
    int rv = is_name_gone_but_file_kept(reconciliation, sides, &is_file_kept);
    if (rv != 0 || is_file_kept)
        return rv;

    rv = detach_or_mark_as_save(view, sides);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_detach_resolve(struct replica_reconciliation *reconciliation, struct view_sides *sides)
{
    assert(sides->is_unseen);

    if (sides->op.tombstone)
        return 0;
    if (sides->op.entry.kind == REPLICA_KIND_LINK)
        return resolve_link(reconciliation, sides);

    if (sides->op.target != REPLICA_TARGET_OBJECT || !sides->theirs.tombstone)
        return 0;

    /* A removed object can still have a name that its remover had not seen. */
    bool is_named = true;
    const int rv = has_name(reconciliation, &sides->op.object, &is_named);
    sides->is_nameless = !is_named;
    return rv;
}
