/* A write is *stranded* if its file ends up without a name, although no writer has knowingly removed the written data. For example:
 *
 *   1. Another writer removes "log", which has the hard link "copy".
 *   2. Our view still shows both names, and appends to the file. The volume has those lines under "copy".
 *   3. Our view removes "copy", and relies on "log".
 *
 * The removal in step 1 came before the write, so it must not discard it. The commit therefore links the file into lost+found-….
 * Had they replaced "log" instead, or removed both names, the write would have gone to that name at once (view_detach.c). */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/number.h"
#include "view/view_intent.h"

#include <assert.h>
#include <stdlib.h>

/* What the commit does to one link object. */
struct object {
    struct replica_slot slot;
    struct replica_id id;
    uint64_t written_ms; /* of the commit's write to it; 0: none */
    uint32_t removed_n;  /* names of the volume that the commit takes away */
    bool has_outlived;   /* Our view has ended the object, but another writer has written to it later. */
    bool needs_no_copy;  /* The commit ends the object, gives it a name, or has its data in another file. */
};

/* NULL: out of memory. */
static struct object *find_or_add(struct replica_reconciliation *reconciliation, const struct replica_id *id)
{
    const uint64_t hash = replica_table_hash(0, id, sizeof *id);

    REPLICA_TABLE_MATCHES (struct object, object, &reconciliation->objects, slot, hash)
        if (replica_id_equal(&object->id, id))
            return object;

    struct object *object = calloc(1, sizeof *object);
    if (object == NULL || replica_table_add(&reconciliation->objects, &object->slot, hash) != 0) {
        free(object);
        return NULL;
    }
    object->id = *id;
    return object;
}

/* The ops */

/* The object that the op writes or names. Zero: none. */
static struct replica_id object_of_ours(const struct view_sides *sides)
{
    if (sides->op.target == REPLICA_TARGET_OBJECT)
        return sides->op.object;
    if (!sides->op.tombstone && sides->op.entry.kind == REPLICA_KIND_LINK)
        return sides->op.entry.object;
    return sides->detached_from;
}

/* The op removes or replaces a link of the volume. */
static int note_unlink(struct replica_reconciliation *reconciliation, const struct view_sides *sides)
{
    const struct replica_id ours = object_of_ours(sides), *theirs = &sides->theirs.entry.object;
    assert(sides->theirs.entry.kind == REPLICA_KIND_LINK);

    if (replica_id_equal(theirs, &ours))
        return 0;

    struct object *object = find_or_add(reconciliation, theirs);
    if (object == NULL)
        return REPLICA_E_NOMEM;
    object->removed_n++;
    return 0;
}

/* The same where our view has seen a plain file. The op was compared with the object's data, so it includes that, or reports it as lost. */
static int note_compared_object(struct replica_reconciliation *reconciliation, const struct view_sides *sides)
{
    struct object *object = find_or_add(reconciliation, &sides->theirs.object);
    if (object == NULL)
        return REPLICA_E_NOMEM;
    object->needs_no_copy = true;
    return 0;
}

static int note_ours(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                     struct view_ruling ruling)
{
    const struct replica_id id = object_of_ours(sides);
    const bool is_dropped = ruling.verdict == VIEW_YIELDS;
    const bool ends_object = sides->op.target == REPLICA_TARGET_OBJECT && sides->op.tombstone;

    if (replica_id_is_zero(&id) || (is_dropped && !ends_object))
        return 0;

    struct object *object = find_or_add(reconciliation, &id);
    if (object == NULL)
        return REPLICA_E_NOMEM;

    /* A published link keeps the data, and so does a detached op or a copy. A write to the object alone
     * depends on the volume's names. */
    if (is_dropped)
        object->has_outlived = true;
    else if (ends_object || sides->op.target == REPLICA_TARGET_PATH || !view_verdict_keeps_op(ruling.verdict))
        object->needs_no_copy = true;
    else if (ruling.writes_data)
        object->written_ms = sides->intent.written_ms;
    return 0;
}

int view_stranded_note(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       struct view_ruling ruling)
{
    const int rv = note_ours(reconciliation, sides, ruling);
    if (rv != 0 || !view_verdict_keeps_op(ruling.verdict) || sides->theirs.tombstone)
        return rv;

    if (sides->theirs.entry.kind == REPLICA_KIND_LINK)
        return note_unlink(reconciliation, sides);
    if (!replica_id_is_zero(&sides->theirs.object))
        return note_compared_object(reconciliation, sides);
    return 0;
}

/* The objects */

struct search {
    struct replica_reconciliation *reconciliation;
    const struct object *object;
    uint64_t written_ms; /* of its last write */
};

/* Whether our view knew of that version when it made the changes of this commit. */
static bool was_seen(const struct replica_view *view, const struct replica_version *version)
{
    const uint64_t snapshot = view->dirty_snapshot != 0 ? view->dirty_snapshot : view->info.options.snapshot;
    return version->apply_seq <= snapshot || view_sides_is_own_commit(view, &version->stamp);
}

/* Returns 1 once the file has its copy, which ends the search. */
static int copy_if_removed_before_write(void *context, const struct replica_target_name *name,
                                        uint64_t lost_seq)
{
    const struct search *search = context;
    struct replica_reconciliation *reconciliation = search->reconciliation;
    const struct replica_view *view = reconciliation->step->view;
    struct replica_version removal = {0};

    /* Our view cannot rely on a name that it does not show. */
    if (!search->object->has_outlived && !replica_path_is_below(name->path, view->info.options.sub))
        return 0;

    int rv = view_sides_read_earlier(reconciliation, name, lost_seq, &removal);

    /* If the clocks are in doubt, a needless copy is better than a lost write. */
    const bool is_earlier =
        removal.tombstone && (removal.written_ms < search->written_ms || !reconciliation->trusts_clock);

    /* Either we have relied on that name, or the writer of the later data has. */
    const bool is_relied_on = !was_seen(view, &removal) || search->object->has_outlived;
    replica_version_close(&removal);
    if (rv != 0 || !is_earlier || !is_relied_on)
        return rv;

    rv = view_copies_link(reconciliation, name->path, &search->object->id);
    return rv != 0 ? rv : 1;
}

/* The write may be in an earlier commit. *ret_ms is 0 if there is no write that our view could strand. */
static int find_last_write(struct replica_reconciliation *reconciliation, const struct object *object,
                           uint64_t *ret_ms)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = object->id};
    struct replica_version version = {0};
    uint64_t written_ms = object->written_ms;
    bool is_overlaid;

    /* If our view has not seen the object, it has removed a plain file. The commit reports their version as lost. */
    int rv = view_record_merged(reconciliation->step->view, &name, &version, &is_overlaid);
    const bool is_known = rv == 0 || version.tombstone;
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = view_sides_read_theirs(reconciliation, &name, &version);
    if (rv == 0 && !version.tombstone)
        written_ms = replica_max(written_ms, version.written_ms);
    replica_version_close(&version);

    /* A file's first link creates its object, and writes no data. */
    *ret_ms = is_known && written_ms > VIEW_LONG_AGO_MS ? written_ms : 0;
    return rv;
}

static int keep_if_stranded(struct replica_reconciliation *reconciliation, const struct object *object)
{
    const struct replica_map *map = replica_volume_map(reconciliation->step->volume);
    struct search search = {.reconciliation = reconciliation, .object = object};
    uint32_t names_n = 0;
    assert(!object->needs_no_copy);

    int rv = map_show_count_links(map, &object->id, reconciliation->apply_seq, &names_n);
    *reconciliation->step->reads += 1 + names_n;
    if (rv != 0 || names_n > object->removed_n)
        return rv;

    rv = find_last_write(reconciliation, object, &search.written_ms);
    if (rv != 0 || search.written_ms == 0)
        return rv;

    rv = map_show_each_former_link(map, &object->id, reconciliation->apply_seq, copy_if_removed_before_write,
                                   &search);
    return rv < 0 ? rv : 0;
}

int view_stranded_keep(struct replica_reconciliation *reconciliation)
{
    const struct replica_reconcile_step *step = reconciliation->step;

    REPLICA_TABLE_EACH (struct object, object, &reconciliation->objects, slot) {
        const bool is_at_risk = !object->needs_no_copy && (object->written_ms != 0 || object->removed_n > 0);
        const int rv = is_at_risk ? keep_if_stranded(reconciliation, object) : 0;
        if (rv != 0)
            return rv;

        replica_table_remove(&reconciliation->objects, &object->slot);
        free(object);
        if (is_at_risk && *step->reads >= step->reads_max)
            return REPLICA_E_AGAIN;
    }
    return 0;
}

void view_stranded_forget(struct replica_reconciliation *reconciliation)
{
    REPLICA_TABLE_EACH (struct object, object, &reconciliation->objects, slot) {
        replica_table_remove(&reconciliation->objects, &object->slot);
        free(object);
    }
    replica_table_close(&reconciliation->objects);
}
