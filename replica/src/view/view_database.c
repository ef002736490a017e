/* A database is consistent only with its own journals, so these files conflict as one *unit*. SQLite may change nothing but its
 * write-ahead log for hours, and DuckDB likewise.
 *
 * A program that only reads a SQLite database also creates an empty log and an index in shared memory, and removes them when it closes
 * the database (https://www.sqlite.org/walformat.html). Those are no changes, and must not touch another writer's files. */
#include "view/view_intent.h"
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

#define PAGE_SIZE_MIN 512 /* of SQLite. A file whose size is no multiple of it is no database. */
#define MEMBERS       (1 + REPLICA_JOURNAL_KINDS)

struct member {
    struct view_sides sides; /* If the commit has no op for the member, `op` is what the view shows. */
    struct replica_version shown;
    char text[REPLICA_PATH_MAX + REPLICA_JOURNAL_SUFFIX_MAX];
};

/* The database comes first. */
struct unit {
    struct member members[MEMBERS];
    size_t n;
    bool has_journal; /* on either side, or one that this view has removed again */
};

static bool has_size_of_database(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->size % PAGE_SIZE_MIN == 0;
}

bool view_database_may_have(const struct replica_view *view, const struct replica_op *op)
{
    if (op->target != REPLICA_TARGET_PATH || REPLICA_MUTANT(CONFLICT_JOURNALS_APART))
        return false;
    if (replica_journal_owner_size(op->path) > 0)
        return true;

    /* The journal that only the other writer has cannot concern a new file. */
    return !op->tombstone && has_size_of_database(&op->entry) &&
           (view->may_have_journals || !replica_stamp_is_zero(&op->base));
}

/* Reading a unit */

/* Makes the member's op say what the view shows at the end of the commit, and on which version that is based. */
static int read_ours(struct replica_view *view, struct member *member, bool *ret_has_record)
{
    struct replica_op *op = &member->sides.op;
    const struct replica_target_name name = view_name_of_op(op);
    const struct replica_map map = view_map(view);
    struct view_record record = {0};

    int rv = view_record_find_at(view, &name, view->frozen.high, &record);
    *ret_has_record = rv == 0;

    if (rv == REPLICA_E_NOTFOUND) {
        rv = replica_map_get(&map, &name, view->info.options.snapshot, &member->shown);
        op->tombstone = rv != 0 || member->shown.tombstone;
        op->entry = member->shown.entry;
        if (!op->tombstone)
            op->base = member->shown.stamp;
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }

    if (rv == 0 && view_record_is_frozen(view, record.generation)) {
        if (record.derived)
            rv = view_graft_derived_base(view, &name, record.generation, &record);
        if (rv == 0)
            rv = view_commit_base(view, &name, &record, &op->base);
        if (rv == 0)
            rv = view_intent_of_commit(view, &name, &member->sides.intent);
    } else if (rv == 0 && !record.tombstone) {
        rv = view_own_stamp(view, record.generation, &op->base);
        member->sides.intent.follows_commit = true;
    }

    op->tombstone = record.tombstone;
    op->entry = record.entry;
    member->shown.bytes = record.bytes; /* The entry points into it. */
    return rv;
}

static int add_member(struct replica_reconciliation *reconciliation, struct unit *unit,
                      struct replica_path database, const char *suffix)
{
    struct member *member = &unit->members[unit->n];
    const size_t size = database.size + strlen(suffix);
    bool has_record;

    memcpy(member->text, database.text, database.size);
    memcpy(member->text + database.size, suffix, strlen(suffix));
    if (!replica_path_is_canonical(member->text, size))
        return 0; /* The name is too long. */

    unit->n++;
    member->sides.op.path = (struct replica_path){member->text, size};
    int rv = read_ours(reconciliation->step->view, member, &has_record);
    if (rv == 0)
        rv = view_sides_find(reconciliation, &member->sides);

    if (unit->n > 1 && (has_record || !member->sides.op.tombstone || !member->sides.theirs.tombstone))
        unit->has_journal = true;
    return rv;
}

/* Errors: NOTFOUND (the view shows no database there). */
static int read_unit(struct replica_reconciliation *reconciliation, struct replica_path database,
                     struct unit *unit)
{
    int rv = add_member(reconciliation, unit, database, "");
    if (rv != 0)
        return rv;

    const struct replica_entry *file = view_sides_ours(&unit->members[0].sides);
    if (unit->n == 0 || file == NULL || !has_size_of_database(file))
        return REPLICA_E_NOTFOUND;

    for (size_t i = 0; i < REPLICA_JOURNAL_KINDS && rv == 0; i++)
        rv = add_member(reconciliation, unit, database, replica_journal_suffix(i));
    return rv;
}

static void close_unit(struct unit *unit)
{
    for (size_t i = 0; i < unit->n; i++) {
        view_sides_close(&unit->members[i].sides);
        replica_version_close(&unit->members[i].shown);
    }
}

/* Judging it */

/* An empty file says as little as none. */
static const struct replica_entry *unless_empty(const struct replica_entry *entry)
{
    return entry != NULL && entry->kind == REPLICA_KIND_FILE && entry->size == 0 ? NULL : entry;
}

static bool differ(const struct replica_entry *a, const struct replica_entry *b)
{
    return !view_sides_have_same_data(unless_empty(a), unless_empty(b));
}

static bool is_changed(const struct view_sides *sides)
{
    return differ(view_sides_ours(sides), view_sides_entry(&sides->seen));
}

/* Both writers have changed the unit, with different results. */
static bool has_conflict(const struct unit *unit)
{
    bool is_changed_by_them = false, is_different = false;

    for (size_t i = 0; i < unit->n; i++) {
        const struct view_sides *sides = &unit->members[i].sides;
        const struct replica_entry *theirs = view_sides_entry(&sides->theirs);

        is_changed_by_them |= sides->is_unseen && differ(view_sides_entry(&sides->seen), theirs);
        is_different |= differ(view_sides_ours(sides), theirs);
    }
    return is_changed_by_them && is_different;
}

/* The copy needs the unchanged members too. */
static int copy_unit(struct replica_reconciliation *reconciliation, const struct unit *unit)
{
    struct view_copy_place place;

    int rv = view_copies_choose(reconciliation, &unit->members[0].sides.op, true /* in place */, &place);
    for (size_t i = 0; i < unit->n && rv == 0; i++) {
        struct replica_op op = unit->members[i].sides.op;

        if (i > 0 && unless_empty(view_sides_ours(&unit->members[i].sides)) == NULL)
            op = (struct replica_op){.path = op.path, .tombstone = true};
        rv = view_copies_add(reconciliation, &place, &op);
    }
    return rv;
}

/* Beyond the limit of conditions, a unit is only as safe as this node's replica is current. */
static int require_unit(struct replica_reconciliation *reconciliation, const struct unit *unit)
{
    int rv = 0;

    for (size_t i = 0; i < unit->n && rv == 0; i++) {
        const struct view_sides *sides = &unit->members[i].sides;
        const struct replica_target_name name = view_name_of_op(&sides->op);
        struct replica_version expected = {.tombstone = sides->theirs.tombstone,
                                           .stamp = sides->theirs.stamp};

        if (sides->is_ahead)
            expected = (struct replica_version){.stamp = sides->op.base};
        rv = view_sides_require(reconciliation, &name, &expected);
    }
    return rv == REPLICA_E_TOOBIG ? 0 : rv;
}

static int rule_on_member(struct replica_reconciliation *reconciliation, const struct unit *unit,
                          const struct view_sides *sides, struct view_ruling *ruling)
{
    const bool is_database = sides->op.path.size == unit->members[0].sides.op.path.size;
    const bool is_index = replica_journal_is_index(sides->op.path);
    const bool is_empty = unless_empty(view_sides_ours(sides)) == NULL;

    if (is_index || (!is_database && is_empty && !is_changed(sides))) {
        ruling->verdict = sides->is_unseen ? VIEW_YIELDS : VIEW_STANDS;
        ruling->needs_conditions = true;
        return 0;
    }

    /* Attributes follow their own rule, and so does a commit that has conditions of its own. */
    if (!is_changed(sides) || reconciliation->policy == REPLICA_RECONCILE_MERGE)
        return 0;

    ruling->needs_conditions = true;
    if (has_conflict(unit)) {
        ruling->verdict = VIEW_YIELDS;
        return copy_unit(reconciliation, unit);
    }

    ruling->verdict = sides->is_unseen ? VIEW_FOLLOWS : VIEW_STANDS;
    return require_unit(reconciliation, unit);
}

int view_database_rule(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       struct view_ruling *ruling)
{
    struct replica_path database = sides->op.path;
    struct unit unit = {.n = 0};

    if (!view_database_may_have(reconciliation->step->view, &sides->op) ||
        reconciliation->policy == REPLICA_RECONCILE_STRICT)
        return 0;

    const bool is_journal = replica_journal_owner_size(database) > 0;
    if (is_journal)
        database.size = replica_journal_owner_size(database);
    else if (!ruling->writes_data)
        return 0;

    int rv = read_unit(reconciliation, database, &unit);
    if (rv == 0 && (is_journal || unit.has_journal))
        rv = rule_on_member(reconciliation, &unit, sides, ruling);

    close_unit(&unit);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}
