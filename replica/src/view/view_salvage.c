/* Each step is a pass over the dirty records, which carry their positions (view_trace.h):
 *
 * 1. Each destroyed record is *vacated*: it becomes a tombstone that is certain to be undone. Removals that have waited
 *    for its save are undone at once, as if its writer had been killed.
 * 2. The renames that stay are *confirmed*: their records lose their positions.
 * 3. The *cut* is found, which is the position from which changes are undone.
 * 4. The new names of committed files are vacated. Other entries move back onto the tombstones that they have left.
 * 5. The tombstones from the cut on are deleted, so that what lies beneath them shows again.
 *
 * An entry whose former name is taken stays where it is. No step discards surviving data. */
#include "replica/view_salvage.h"

#include "replica/array.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/transaction.h"
#include "view/view_trace.h"
#include "view/view_undo.h"
#include "view/view_unfinished.h"

#include <assert.h>
#include <stdlib.h>

#define VACATED UINT64_MAX /* as a position, it follows every cut */

/* A pass frees at least one name of a rotation such as `mv 2 3; mv 1 2; mv new 1`. The rest of a longer one stays renamed. */
#define MOVE_PASSES_MAX 64
#define CHAIN_MAX       8 /* names of such a rotation that one search follows */

/* A removal or a rename at `order` has discarded uncommitted data that was written at `since`. */
struct discard {
    uint64_t order, since;
};

struct salvage {
    struct replica_view *view;
    const struct replica_view_damage *damage;
    struct replica_kv_batch *log;
    uint64_t cut;            /* 0: nothing is destroyed */
    uint64_t cut_generation; /* the oldest one with a change from the cut on */
    bool has_later_names;    /* A removal or a rename follows the cut. */
    struct discard *discards;
    size_t discards_n, discards_capacity;
    struct replica_path_set destroyed;
    bool has_moved; /* in this pass */
    uint64_t undone_n;
};

/* Walking over the records */

/* The record may be changed. */
typedef int (*visit_fn)(struct salvage *salvage, const struct replica_target_name *name,
                        struct view_record *record, void *context);

struct walk {
    visit_fn visit;
    void *context;
    bool only_newest; /* of each target */
};

/* Errors: NOTFOUND. */
static int find_newest(const struct replica_view *view, const struct replica_target_name *name,
                       struct view_record *ret_record)
{
    struct map_key key;

    view_record_key(view, name, &key);
    return view_record_newest(view, &key, view->generations.dirty_low - 1, view->generations.newest,
                              ret_record);
}

/* The record is read again, because an earlier visit may have changed or deleted it. */
static int visit_target(struct salvage *salvage, const struct walk *walk, const uint8_t *target, size_t n,
                        uint64_t generation)
{
    const struct replica_view *view = salvage->view;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record = {0};
    struct map_key key;

    if (generation < view->generations.dirty_low || generation == view->generations.stage)
        return 0;

    int rv = map_key_parse_target(target, n, text, &name);
    if (rv != 0)
        return rv;

    view_record_key(view, &name, &key);
    if (walk->only_newest)
        rv = find_newest(view, &name, &record);
    else
        rv = view_record_get(view, &key, generation, &record);
    if (rv == 0 && record.generation == generation)
        rv = walk->visit(salvage, &name, &record, walk->context);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Older generations come first. */
static int each_record(struct salvage *salvage, struct walk walk)
{
    const struct replica_view *view = salvage->view;
    struct map_key first;

    view_index_generation_key(view, view->generations.dirty_low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (replica_scan_next(&scan))
        scan.rv = visit_target(salvage, &walk, scan.rest + 8, scan.rest_n - 8, replica_u64_decode(scan.rest));
    return replica_scan_end(&scan);
}

static int each_with_prefix(struct salvage *salvage, const struct map_key *prefix, const struct walk *walk)
{
    const size_t head = 1 + REPLICA_ID_SIZE; /* of a key, before its target */

    struct replica_scan scan = MAP_SCAN(salvage->view->views->log, *prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        scan.rv = visit_target(salvage, walk, scan.key + head, scan.key_n - head - MAP_VERSION_SIZE,
                               ~map_key_number(&scan));
    return replica_scan_end(&scan);
}

/* Visits the newest record of each path below the directory. A key has the parent's path, a NUL and the name. With a
 * slash in place of the NUL, the prefix covers all deeper paths. */
static int each_below(struct salvage *salvage, struct replica_path directory, visit_fn visit, void *context)
{
    const struct walk walk = {.visit = visit, .context = context, .only_newest = true};
    struct map_key prefix;

    map_key_start(&prefix, 'x', &salvage->view->info.options.id);
    map_key_append_path(&prefix, directory, (struct replica_path){"", 0});
    const int rv = each_with_prefix(salvage, &prefix, &walk);

    prefix.bytes[prefix.size - 1] = '/';
    return rv != 0 ? rv : each_with_prefix(salvage, &prefix, &walk);
}

/* Editing them */

/* Whether the record replaces a version that is committed, or in a commit. */
static bool has_base(const struct replica_view *view, const struct view_record *record)
{
    if (record->base_generation != 0)
        return record->base_generation < view->generations.dirty_low;
    return !replica_stamp_is_zero(&record->base);
}

/* Finds the dirty record beneath. Errors: NOTFOUND. */
static int find_older(const struct replica_view *view, const struct replica_target_name *name,
                      const struct view_record *record, struct view_record *ret_older)
{
    struct map_key key;

    view_record_key(view, name, &key);
    return view_record_newest(view, &key, view->generations.dirty_low - 1, record->generation - 1, ret_older);
}

/* A later record may have its base from the one that goes, and then inherits that base. Without one, its commit would
 * conflict with the version that it replaces. */
static int delete_tombstone(struct salvage *salvage, const struct replica_target_name *name,
                            const struct view_record *gone)
{
    const struct replica_view *view = salvage->view;
    struct view_record later = {.generation = view->generations.newest + 1};
    struct map_key key;
    int rv = 0;

    view_record_delete(view, name, gone, salvage->log);

    view_record_key(view, name, &key);
    while (rv == 0) {
        rv = view_record_newest(view, &key, gone->generation, later.generation - 1, &later);
        if (rv != 0 || later.base_generation != gone->generation)
            continue;

        later.base = gone->base;
        later.base_generation = gone->base_generation;
        rv = view_record_write(view, name, &later, salvage->log);
    }

    view_record_close(&later);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* 1. Destroyed records */

static bool is_destroyed(const struct salvage *salvage, const struct view_record *record)
{
    const struct replica_view_damage *damage = salvage->damage;
    const uint64_t draft = view_trace_draft(record);
    size_t at;

    if (draft == 0)
        return view_lost_has_no_content(salvage->view, record->generation, record, damage->contents);
    return replica_array_find(damage->drafts, damage->drafts_n, sizeof draft, &draft, replica_array_by_u64,
                              &at);
}

static int vacate(struct salvage *salvage, const struct replica_target_name *name,
                  const struct view_record *record)
{
    struct view_record tombstone = {.generation = record->generation,
                                    .tombstone = true,
                                    .base = record->base,
                                    .base_generation = record->base_generation,
                                    .trace.order = VACATED};

    if (record->entry.kind == REPLICA_KIND_DIRECTORY)
        tombstone.entry = record->entry;
    view_record_delete(salvage->view, name, record, salvage->log);
    return view_record_write(salvage->view, name, &tombstone, salvage->log);
}

static int vacate_name(struct salvage *salvage, const struct replica_target_name *name,
                       struct view_record *record, void *context)
{
    (void)context;
    return vacate(salvage, name, record);
}

/* The object was never committed, so its names would lead nowhere. */
static int vacate_links(struct salvage *salvage, const struct replica_id *object)
{
    const struct walk walk = {.visit = vacate_name};
    struct map_key prefix;

    map_key_start(&prefix, 'N', &salvage->view->info.options.id);
    map_key_append(&prefix, object->bytes, REPLICA_ID_SIZE);
    struct replica_scan scan = MAP_SCAN(salvage->view->views->log, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        scan.rv =
            visit_target(salvage, &walk, scan.rest, scan.rest_n - MAP_VERSION_SIZE, map_key_number(&scan));
    return replica_scan_end(&scan);
}

/* Whether a link object has a version that outlasts this record. Older records have been vacated by now if necessary. */
static int has_other_version(const struct replica_view *view, const struct replica_target_name *name,
                             const struct view_record *record, bool *ret_has)
{
    struct view_record other = {.generation = view->generations.newest + 1};
    struct map_key key;
    int rv = 0;

    *ret_has = has_base(view, record);
    view_record_key(view, name, &key);
    while (rv == 0 && !*ret_has) {
        rv = view_record_newest(view, &key, view->generations.dirty_low - 1, other.generation - 1, &other);
        *ret_has = rv == 0 && !other.tombstone;
    }

    view_record_close(&other);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int vacate_if_destroyed(struct salvage *salvage, const struct replica_target_name *name,
                               struct view_record *record, void *context)
{
    bool has_other = true;
    (void)context;

    if (!is_destroyed(salvage, record))
        return 0;

    /* A content that an earlier release has recorded has no position, so it may precede everything. */
    salvage->cut = view_trace_earlier(salvage->cut, replica_max(record->trace.since, 1));

    int rv = vacate(salvage, name, record);
    if (rv != 0)
        return rv;
    if (name->target == REPLICA_TARGET_PATH)
        return replica_path_set_add(&salvage->destroyed, name->path);

    rv = has_other_version(salvage->view, name, record, &has_other);
    return rv != 0 || has_other ? rv : vacate_links(salvage, &name->object);
}

/* 2. Renames that stay */

static bool is_arrival(const struct view_record *record)
{
    return !record->tombstone && record->trace.order != 0 && record->trace.from.size > 0;
}

/* Whether the record has moved a file that no commit has published in this form. */
static bool has_new_data(const struct view_record *record)
{
    return is_arrival(record) && record->entry.kind == REPLICA_KIND_FILE && !record->trace.is_copy;
}

static int clear_order(struct salvage *salvage, const struct replica_target_name *name,
                       struct view_record *record)
{
    record->trace.order = 0;
    return view_record_write(salvage->view, name, record, salvage->log);
}

/* Both ends of the rename stay. */
static int confirm(struct salvage *salvage, const struct replica_target_name *name,
                   struct view_record *arrival)
{
    const struct replica_target_name from = view_name_of(arrival->trace.from);
    struct view_record left = {0};
    assert(is_arrival(arrival));

    int rv = find_newest(salvage->view, &from, &left);
    if (rv == 0 && left.tombstone && left.trace.order == arrival->trace.order)
        rv = clear_order(salvage, &from, &left);
    view_record_close(&left);

    return rv != 0 && rv != REPLICA_E_NOTFOUND ? rv : clear_order(salvage, name, arrival);
}

/* What was removed at either of the directory's names must stay removed: it would come back among the new files, or
 * without its directory. */
static int confirm_below(struct salvage *salvage, const struct replica_target_name *name,
                         struct view_record *record, void *context)
{
    const struct view_record *directory = context;

    if (record->trace.order == 0 || record->trace.order > directory->trace.order)
        return 0;
    return is_arrival(record) ? confirm(salvage, name, record) : clear_order(salvage, name, record);
}

struct survey {
    bool has_new_data; /* that has come with the directory */
    bool has_destroyed, has_entry;
};

static int survey_record(struct salvage *salvage, const struct replica_target_name *name,
                         struct view_record *record, void *context)
{
    struct survey *survey = context;
    (void)salvage;
    (void)name;

    survey->has_new_data |= has_new_data(record) && record->trace.is_carried;
    survey->has_destroyed |= record->trace.order == VACATED;
    survey->has_entry |= !record->tombstone;
    return 0;
}

static int confirm_if_in_place(struct salvage *salvage, const struct replica_target_name *name,
                               struct view_record *record, void *context)
{
    struct survey survey = {0};
    (void)context;

    /* An entry that has moved with its directory shares the fate of that directory. */
    if (!is_arrival(record) || record->trace.is_carried || REPLICA_MUTANT(SALVAGE_UNDO_PLACED))
        return 0;
    if (record->entry.kind != REPLICA_KIND_DIRECTORY)
        return has_new_data(record) ? confirm(salvage, name, record) : 0;

    int rv = each_below(salvage, name->path, survey_record, &survey);
    if (rv != 0 || !survey.has_new_data || (survey.has_destroyed && !REPLICA_MUTANT(SALVAGE_PLACE_DAMAGED)))
        return rv;

    rv = each_below(salvage, name->path, confirm_below, record);
    if (rv == 0)
        rv = each_below(salvage, record->trace.from, confirm_below, record);
    return rv != 0 ? rv : confirm(salvage, name, record);
}

static int confirm_removal(struct salvage *salvage, const struct replica_target_name *name,
                           struct view_record *record, void *context)
{
    (void)context;

    if (!record->tombstone || record->trace.order == 0 || record->trace.order == VACATED)
        return 0;
    return clear_order(salvage, name, record);
}

/* Symbolic links count as files here. */
static bool is_staying_file(const struct view_record *record)
{
    return !record->tombstone && record->entry.kind != REPLICA_KIND_DIRECTORY && !is_arrival(record);
}

/* After `mv d d2; ln -s d2 d`, no path would reach an entry that came back below `d`. */
static int confirm_below_file(struct salvage *salvage, const struct replica_target_name *name,
                              struct view_record *record, void *context)
{
    (void)context;

    if (name->target != REPLICA_TARGET_PATH || !is_staying_file(record))
        return 0;
    return each_below(salvage, name->path, confirm_removal, NULL);
}

/* 3. The cut */

static int note_discard(struct salvage *salvage, const struct replica_target_name *name,
                        struct view_record *record, void *context)
{
    const struct discard discard = {.order = record->trace.order, .since = record->trace.since};
    (void)name;
    (void)context;

    /* The position of new data is in `since` too, but that data survives its way back. */
    if (discard.order == 0 || discard.since == 0 || has_new_data(record))
        return 0;
    return replica_array_insert(&salvage->discards, &salvage->discards_n, &salvage->discards_capacity,
                                sizeof discard, salvage->discards_n, &discard);
}

static int compare_latest_first(const void *a, const void *b)
{
    return replica_array_by_u64(&((const struct discard *)b)->order, &((const struct discard *)a)->order);
}

static int note_generation(struct salvage *salvage, const struct replica_target_name *name,
                           struct view_record *record, void *context)
{
    (void)name;
    (void)context;

    if (record->trace.order >= salvage->cut || record->trace.since >= salvage->cut)
        salvage->cut_generation = view_trace_earlier(salvage->cut_generation, record->generation);
    if (record->trace.order >= salvage->cut && record->trace.order != VACATED)
        salvage->has_later_names = true;
    return 0;
}

/* In `save 1; remove 0; save 2; remove 1`, undoing the last removal cannot bring 1 back unless it was committed. The
 * removal of 0 has relied on that file, so the cut moves before it. */
static int find_cut(struct salvage *salvage)
{
    const int rv = each_record(salvage, (struct walk){.visit = note_discard});
    if (rv != 0)
        return rv;

    if (salvage->discards_n > 0)
        qsort(salvage->discards, salvage->discards_n, sizeof *salvage->discards, compare_latest_first);
    for (size_t i = 0; i < salvage->discards_n && salvage->discards[i].order >= salvage->cut; i++)
        salvage->cut = replica_min(salvage->cut, salvage->discards[i].since);

    return each_record(salvage, (struct walk){.visit = note_generation});
}

static bool follows_cut(const struct salvage *salvage, const struct view_record *record)
{
    assert(salvage->cut > 0);

    if (REPLICA_MUTANT(SALVAGE_KEEP_REMOVALS))
        return record->trace.order == VACATED;
    return record->trace.order >= salvage->cut;
}

/* 4. Renames that are undone */

static bool is_same_path(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size) == 0;
}

static bool is_undone_copy(const struct salvage *salvage, const struct view_record *record)
{
    return is_arrival(record) && follows_cut(salvage, record) && record->trace.is_copy &&
           record->entry.kind == REPLICA_KIND_FILE && record->origin.path.size > 0;
}

/* The paths whose restoration is being examined, the latest first. */
struct chain {
    struct replica_path path;
    const struct chain *rest;
    unsigned depth;
};

/* Whether the committed version of a path will show again. Copies at that path go if their own origins are restored.
 * Files that have changed places form a cycle, and all of them go. */
static int is_restored(struct salvage *salvage, struct replica_path path, const struct chain *rest,
                       bool *ret_is)
{
    const struct chain chain = {.path = path, .rest = rest, .depth = rest == NULL ? 0 : rest->depth + 1};
    const struct replica_target_name name = view_name_of(path);
    struct view_record record = {0};

    *ret_is = chain.depth < CHAIN_MAX;
    for (const struct chain *link = rest; link != NULL; link = link->rest)
        if (is_same_path(link->path, path))
            return 0;

    /* Without a dirty record, a commit has taken the removal of that path. */
    int rv = find_newest(salvage->view, &name, &record);
    if (rv != 0)
        *ret_is = false;

    while (rv == 0 && *ret_is) {
        if (is_undone_copy(salvage, &record))
            rv = is_restored(salvage, record.origin.path, &chain, ret_is);
        else
            *ret_is = record.tombstone && follows_cut(salvage, &record);
        if (rv == 0)
            rv = find_older(salvage->view, &name, &record, &record);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A committed file need not retrace its renames, however many there were. */
static int vacate_copy(struct salvage *salvage, const struct replica_target_name *name,
                       struct view_record *record, void *context)
{
    bool is_needless = false;
    (void)context;

    if (!is_undone_copy(salvage, record))
        return 0;

    const int rv = is_restored(salvage, record->origin.path, NULL, &is_needless);
    if (rv != 0 || !is_needless)
        return rv;

    salvage->has_moved = true;
    return vacate(salvage, name, record);
}

/* The entry takes the place of `occupant` at its former name, and with it the base of that name. */
static int put_back(struct salvage *salvage, const struct view_record *arrival,
                    const struct view_record *occupant)
{
    const struct replica_target_name name = view_name_of(arrival->trace.from);
    struct view_record record = *arrival, older = {0};

    record.generation = occupant->generation;
    record.base = occupant->base;
    record.base_generation = occupant->base_generation;
    record.trace = (struct entry_trace){.since = arrival->trace.since};
    if (is_same_path(record.origin.path, name.path))
        record.origin = (struct view_origin){0};

    /* If the entry was renamed twice, its record of an older generation tells the rest of the way. */
    int rv = find_older(salvage->view, &name, occupant, &older);
    if (rv == 0 && is_arrival(&older) && follows_cut(salvage, &older)) {
        record.trace = older.trace;
        record.trace.is_copy = arrival->trace.is_copy;
        rv = vacate(salvage, &name, &older);
    }

    if (rv == 0 || rv == REPLICA_E_NOTFOUND) {
        view_record_delete(salvage->view, &name, occupant, salvage->log);
        rv = view_record_write(salvage->view, &name, &record, salvage->log);
    }

    salvage->has_moved = true;
    salvage->undone_n += !is_arrival(&record);
    view_record_close(&older);
    return rv;
}

static int return_entry(struct salvage *salvage, const struct replica_target_name *name,
                        const struct view_record *arrival, const struct view_record *occupant)
{
    /* An exchange has left each entry at the other's former name. */
    const bool is_exchanged = is_arrival(occupant) && is_same_path(occupant->trace.from, name->path);

    if (!follows_cut(salvage, occupant) || (!occupant->tombstone && !is_exchanged))
        return 0;

    const int rv = is_exchanged ? put_back(salvage, occupant, arrival) : vacate(salvage, name, arrival);
    return rv != 0 ? rv : put_back(salvage, arrival, occupant);
}

static int move_back(struct salvage *salvage, const struct replica_target_name *name,
                     struct view_record *record, void *context)
{
    const struct replica_target_name from = view_name_of(record->trace.from);
    struct view_record occupant = {0};
    (void)context;

    if (!is_arrival(record) || !follows_cut(salvage, record))
        return 0;

    int rv = find_newest(salvage->view, &from, &occupant);
    if (rv == 0)
        rv = return_entry(salvage, name, record, &occupant);

    view_record_close(&occupant);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A removal in a later generation hides an entry that has yet to move back, as in `mv old trash; rm -r trash`. */
static int uncover_arrival(struct salvage *salvage, const struct replica_target_name *name,
                           struct view_record *record, void *context)
{
    struct view_record older = {0};
    (void)context;

    if (!record->tombstone || !follows_cut(salvage, record))
        return 0;

    int rv = find_older(salvage->view, name, record, &older);
    if (rv == 0 && is_arrival(&older) && follows_cut(salvage, &older)) {
        salvage->has_moved = true;
        rv = delete_tombstone(salvage, name, record);
    }

    view_record_close(&older);
    return rv;
}

/* Whether a file that stays has taken the name of this directory, or of one above it. */
static int is_shadowed(const struct salvage *salvage, struct replica_path path, bool *ret_is)
{
    struct view_record record = {0};
    int rv = 0;

    *ret_is = false;
    while (path.size > 0 && !*ret_is && (rv == 0 || rv == REPLICA_E_NOTFOUND)) {
        const struct replica_target_name name = view_name_of(path);
        struct replica_path last;

        rv = find_newest(salvage->view, &name, &record);
        *ret_is = rv == 0 && is_staying_file(&record);
        replica_path_split(name.path, &path, &last);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A graft has no position, but it separates the generations before it from those after it. */
static int undo_grafts(struct salvage *salvage)
{
    struct replica_view *view = salvage->view;

    for (size_t i = view->grafts_n; i-- > 0;) {
        const uint64_t generation = view->grafts[i]->generation;
        bool must_stay;

        const int rv = is_shadowed(salvage, view->grafts[i]->from, &must_stay);
        if (rv != 0)
            return rv;
        if (!must_stay && generation > salvage->cut_generation)
            view_graft_record_forget_between(view, generation, generation, salvage->log);
    }
    return 0;
}

static int undo_renames(struct salvage *salvage)
{
    assert(salvage->cut_generation >= salvage->view->generations.dirty_low);

    /* The records of an earlier release have no positions, and a graft must not be undone without its records. */
    if (!salvage->has_later_names)
        return 0;

    int rv = undo_grafts(salvage);

    salvage->has_moved = true;
    for (unsigned pass = 0; rv == 0 && pass < MOVE_PASSES_MAX && salvage->has_moved; pass++) {
        salvage->has_moved = false;
        rv = each_record(salvage, (struct walk){.visit = vacate_copy});
        if (rv == 0 && !salvage->has_moved)
            rv = each_record(salvage, (struct walk){.visit = move_back, .only_newest = true});

        /* This comes last, because another entry may still need such a tombstone to move back onto. */
        if (rv == 0 && !salvage->has_moved)
            rv = each_record(salvage, (struct walk){.visit = uncover_arrival, .only_newest = true});
    }
    return rv;
}

/* 5. Removals that are undone */

/* The tombstone of a directory that has nothing beneath is left to keep_needed_directory. */
static int undo_removal(struct salvage *salvage, const struct replica_target_name *name,
                        struct view_record *record, void *context)
{
    struct view_record older = {0};
    (void)context;

    if (!record->tombstone || !follows_cut(salvage, record))
        return 0;

    const int rv = find_older(salvage->view, name, record, &older);
    view_record_close(&older);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    const bool has_beneath = rv == 0 ? !older.tombstone : has_base(salvage->view, record);
    if (!has_beneath && record->entry.kind == REPLICA_KIND_DIRECTORY)
        return 0;

    if (has_beneath && record->trace.order != VACATED)
        salvage->undone_n++;
    return delete_tombstone(salvage, name, record);
}

/* Surviving entries need their directory, although no commit has ever had it. */
static int keep_needed_directory(struct salvage *salvage, const struct replica_target_name *name,
                                 struct view_record *record, void *context)
{
    struct survey survey = {0};
    (void)context;

    if (!record->tombstone || !follows_cut(salvage, record))
        return 0;
    assert(record->entry.kind == REPLICA_KIND_DIRECTORY);

    const int rv = each_below(salvage, name->path, survey_record, &survey);
    if (rv != 0)
        return rv;
    if (!survey.has_entry)
        return delete_tombstone(salvage, name, record);

    record->tombstone = false;
    record->removal_round = 0;
    record->trace = (struct entry_trace){0};
    return view_record_write(salvage->view, name, record, salvage->log);
}

/* All steps */

static int run_steps(struct salvage *salvage)
{
    struct replica_view *view = salvage->view;

    /* The peer would thaw that commit anyway. One with a stamp is left alone, because the voters have its data. */
    int rv = view->info.commit == REPLICA_COMMIT_FROZEN ? replica_view_commit_thaw(view, salvage->log) : 0;
    if (rv == 0)
        rv = each_record(salvage, (struct walk){.visit = vacate_if_destroyed});
    if (rv != 0 || salvage->cut == 0)
        return rv;

    rv = view_removals_undo(view, &salvage->destroyed, salvage->log, &salvage->undone_n);
    if (rv == 0)
        rv = each_record(salvage, (struct walk){.visit = confirm_if_in_place, .only_newest = true});
    if (rv == 0)
        rv = each_record(salvage, (struct walk){.visit = confirm_below_file, .only_newest = true});
    if (rv == 0)
        rv = find_cut(salvage);
    if (rv == 0)
        rv = undo_renames(salvage);
    if (rv == 0)
        rv = each_record(salvage, (struct walk){.visit = undo_removal});
    if (rv == 0)
        rv = each_record(salvage, (struct walk){.visit = keep_needed_directory});
    if (rv != 0)
        return rv;

    view_undo_end(view);
    return view_index_count(view, view->generations.dirty_low, &view->info.dirty);
}

int replica_view_salvage(struct replica_view *view, const struct replica_view_damage *damage,
                         struct replica_kv_batch *log, uint64_t *ret_undone_n)
{
    struct salvage salvage = {.view = view, .damage = damage, .log = log};
    struct replica_kv *stored = view->views->log;
    struct replica_transaction transaction;
    assert(view->move == NULL); /* The restart has cut off any rename. */

    /* Each pass reads what the earlier ones have written, and one batch makes all of it atomic. */
    replica_transaction_init(&transaction, stored);
    replica_transaction_begin(&transaction, log);
    view->views->log = &transaction.kv;

    const int rv = run_steps(&salvage);

    view->views->log = stored;
    replica_transaction_end(&transaction);
    free(salvage.discards);
    replica_path_set_close(&salvage.destroyed);
    if (rv == 0)
        *ret_undone_n = salvage.undone_n;
    return rv;
}

void replica_view_salvage_resume(struct replica_views *views, uint64_t newest_draft)
{
    views->newest_draft = replica_max(views->newest_draft, newest_draft);
}
