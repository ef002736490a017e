/* A database is consistent only with its own journals, so these files conflict as one *unit*. SQLite may change nothing but its
 * write-ahead log for hours, and DuckDB likewise.
 *
 * A program that only reads a SQLite database also creates an empty log and an index in shared memory, and removes them when it closes
 * the database (https://www.sqlite.org/walformat.html). Those are no changes, and must not touch another writer's files. While
 * they are open they stay uncommitted, so that a reload keeps them. If a killed reader leaves them behind, their ops are dropped. */
#include "view/view_intent.h"
#include "view/view_reconcile.h"
#include "view/view_unfinished.h"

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
    bool has_op;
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
    if (op->target != REPLICA_TARGET_PATH)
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

    member->has_op = rv == 0 && view_record_is_frozen(view, record.generation);
    if (member->has_op) {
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

/* The database as the view has it, or had it before it removed or renamed it. NULL: there is none. */
static const struct replica_entry *find_database(const struct view_sides *sides)
{
    const struct replica_entry *file = view_sides_ours(sides);

    if (file == NULL)
        file = view_sides_entry(&sides->seen);
    return file != NULL && has_size_of_database(file) ? file : NULL;
}

/* Errors: NOTFOUND (there is no database). */
static int read_unit(struct replica_reconciliation *reconciliation, struct replica_path database,
                     struct unit *unit)
{
    int rv = add_member(reconciliation, unit, database, "");
    if (rv != 0)
        return rv;

    if (unit->n == 0 || find_database(&unit->members[0].sides) == NULL)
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

static bool has_changes(const struct unit *unit)
{
    for (size_t i = 0; i < unit->n; i++)
        if (is_changed(&unit->members[i].sides))
            return true;
    return false;
}

static bool is_changed_by_them(const struct view_sides *sides)
{
    return sides->is_unseen && differ(view_sides_entry(&sides->seen), view_sides_entry(&sides->theirs));
}

/* Both writers have changed the unit, with different results. */
static bool has_conflict(const struct unit *unit)
{
    bool has_rival = false, is_different = false;

    for (size_t i = 0; i < unit->n; i++) {
        const struct view_sides *sides = &unit->members[i].sides;

        has_rival |= is_changed_by_them(sides);
        is_different |= differ(view_sides_ours(sides), view_sides_entry(&sides->theirs));
    }
    return has_rival && is_different;
}

/* A removal takes all that the other writer has changed, or nothing. Half of a unit would be useless. */
static bool removal_wins(const struct replica_reconciliation *reconciliation, const struct unit *unit)
{
    for (size_t i = 0; i < unit->n; i++) {
        const struct member *member = &unit->members[i];
        struct view_sides sides = member->sides;

        if (!is_changed_by_them(&sides) || sides.theirs.tombstone)
            continue;
        if (sides.intent.written_ms == 0)
            sides.intent.written_ms = reconciliation->step->view->frozen.time_ms;
        if (!member->has_op || view_verdict_find(reconciliation, &sides).verdict != VIEW_WINS)
            return false;
    }
    return true;
}

/* One op stands for all members that the commit changes. */
static bool is_first_change(const struct unit *unit, const struct view_sides *sides)
{
    size_t i = 0;

    while (i + 1 < unit->n && !is_changed(&unit->members[i].sides))
        i++;

    const struct replica_path first = unit->members[i].sides.op.path;
    return replica_bytes_compare(first.text, first.size, sides->op.path.text, sides->op.path.size) == 0;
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
        const bool is_of_reader = !sides->op.tombstone && !has_changes(unit) && sides->theirs.tombstone;
        ruling->verdict = sides->is_unseen || is_of_reader ? VIEW_YIELDS : VIEW_STANDS;
        ruling->needs_conditions = true;
        return 0;
    }

    /* Attributes follow their own rule, and so does a commit that has conditions of its own. */
    if (!is_changed(sides) || reconciliation->policy == REPLICA_RECONCILE_MERGE)
        return 0;

    ruling->needs_conditions = true;
    if (!has_conflict(unit)) {
        ruling->verdict = sides->is_unseen ? VIEW_FOLLOWS : VIEW_STANDS;
        return require_unit(reconciliation, unit);
    }

    /* The view has removed the database or renamed it, so there is nothing to copy. */
    if (unit->members[0].sides.op.tombstone) {
        if (removal_wins(reconciliation, unit))
            return require_unit(reconciliation, unit);
        ruling->verdict = VIEW_YIELDS;
        return 0;
    }

    ruling->verdict = VIEW_YIELDS;
    return is_first_change(unit, sides) ? copy_unit(reconciliation, unit) : 0;
}

int view_database_rule(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       struct view_ruling *ruling)
{
    struct replica_path database = sides->op.path;
    struct unit unit = {.n = 0};

    if (sides->op.target != REPLICA_TARGET_PATH || reconciliation->policy == REPLICA_RECONCILE_STRICT ||
        REPLICA_MUTANT(CONFLICT_JOURNALS_APART))
        return 0;

    /* Reading a unit is expensive, so a file has to look like a database, and to get other data. */
    const bool is_journal = replica_journal_owner_size(database) > 0;
    if (is_journal)
        database.size = replica_journal_owner_size(database);
    else if (find_database(sides) == NULL || !is_changed(sides))
        return 0;
    else if (!sides->op.tombstone && !view_database_may_have(reconciliation->step->view, &sides->op))
        return 0;

    int rv = read_unit(reconciliation, database, &unit);
    if (rv == 0 && (is_journal || unit.has_journal))
        rv = rule_on_member(reconciliation, &unit, sides, ruling);

    close_unit(&unit);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Open journals */

/* A writer fills the journal before it changes the database. If that has a draft already, both may be written before they are frozen. */
static int is_needless(struct replica_view *view, struct replica_path journal, bool *ret_is)
{
    const struct replica_path database = {journal.text, replica_journal_owner_size(journal)};
    enum replica_view_file_state of_journal, of_database;
    struct replica_version version = {0};
    assert(database.size > 0);

    int rv = replica_view_lookup(view, database, &version);
    *ret_is = rv == 0 && version.entry.kind == REPLICA_KIND_FILE;
    replica_version_close(&version);
    if (!*ret_is || replica_journal_is_index(journal))
        return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;

    rv = replica_view_unfinished_state(view, journal, &of_journal);
    if (rv == 0)
        rv = replica_view_unfinished_state(view, database, &of_database);

    /* Emptying a journal that other nodes have is a change. */
    *ret_is = rv == 0 && of_journal == REPLICA_VIEW_FILE_NEW && of_database == REPLICA_VIEW_FILE_CLEAN;
    return rv;
}

int view_database_withhold(struct replica_view *view, const struct replica_path_set *journals,
                           struct replica_path_set *withheld)
{
    int rv = 0;

    for (size_t i = 0; i < journals->n && rv == 0; i++) {
        const struct replica_path journal = replica_path_set_at(journals, i);
        bool is_withheld = false;

        /* The path of a file with the name "-wal" would end in a slash. */
        if (replica_path_is_canonical(journal.text, replica_journal_owner_size(journal)))
            rv = is_needless(view, journal, &is_withheld);
        if (rv == 0 && is_withheld)
            rv = replica_path_set_add(withheld, journal);
    }
    return rv;
}
