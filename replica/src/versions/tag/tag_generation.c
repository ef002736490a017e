/* A new generation at first shows the newest record of each path: the *tip*. It gets a record wherever its source differs.
 *
 * If the tip is a whole generation with a known vector, only the paths that the log names are compared, together with
 * those whose appearance depends on them (replica/map.h): parents, aliases and other hard links. Otherwise a *scan* merges
 * the keys of both sides. It does not descend through directories, because an interrupted edit leaves a tip that is no tree.
 *
 * The names of a link object are either all kept, or all written again with a new object. So they are shown by the same
 * generations, and the object's number of links is right in each. */
#include "versions/tag/tag.h"

#include "replica/map_time.h"
#include "replica/purge.h"
#include "view/view.h"

#include <stdlib.h>
#include <string.h>

#define QUEUE_SIZE_MAX ((size_t)32 << 20) /* of the paths from the log; a scan needs no such memory */

/* What becomes of a link object of the source. */
struct link_fate {
    struct replica_id object;
    bool is_kept;
};

struct tag_generation {
    struct tag_state *state;
    const struct replica_tag_edit_options *options;
    struct tag_side source, tip;
    struct replica_tag_path tip_root;
    struct tag_summary summary;
    bool
        is_first; /* The store has no other generation, so no collection will look for these records in the index. */
    bool scans, has_scanned, has_paused;
    struct map_key scanned;      /* the "PARENT 00 NAME" that the scan has compared last */
    struct map_key entered;      /* the directory of the source that it is in */
    struct view_known absent;    /* The source shows nothing at this path. */
    struct replica_buffer queue; /* paths to compare, each with a NUL */
    size_t queue_at;
    struct replica_set queued, expanded, fates; /* paths; objects whose names are queued; struct link_fate */
};

/* Reading either side. A version of kind 0 stands for a path that does not exist. */

static int or_nothing(int rv, struct replica_version *version)
{
    if (rv != REPLICA_E_NOTFOUND && rv != REPLICA_E_TOOBIG && (rv != 0 || !version->tombstone))
        return rv;
    replica_version_close(version);
    return 0;
}

static int find_shown(const struct tag_side *side, struct replica_path path,
                      struct replica_version *ret_version)
{
    char text[REPLICA_PATH_MAX + 1];
    const int rv = replica_path_join(side->root, path, text, &path);
    return or_nothing(rv != 0 ? rv : map_show_find(&side->map, path, side->seq, ret_version), ret_version);
}

/* To find that a directory is missing, the map searches all subdirectories that it has had. Those of a removed tree come next,
 * and need no search of their own. */
static int find_in_source(struct tag_generation *generation, struct replica_path path,
                          struct replica_version *ret_version)
{
    struct view_known *absent = &generation->absent;

    if (absent->any && view_lookup_known_prefix(absent, path) == absent->size)
        return or_nothing(REPLICA_E_NOTFOUND, ret_version);

    const int rv = find_shown(&generation->source, path, ret_version);
    if (rv == 0 && ret_version->entry.kind == 0 && path.size > 0)
        view_lookup_remember(absent, path);
    return rv;
}

/* Errors: NOTFOUND (not even a tombstone), TOOBIG. */
static int find_stored(const struct tag_side *side, struct replica_path path,
                       struct replica_version *ret_version)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    const int rv = replica_path_join(side->root, path, text, &name.path);
    return rv != 0 ? rv : replica_map_get(&side->map, &name, side->seq, ret_version);
}

/* The path within a side, for a path of the map or a record. Empty: it is not in that side. */
static struct replica_path path_within(const struct tag_side *side, struct replica_path path, char *ret_text)
{
    const size_t skipped = side->root.size + (side->root.size > 0);
    replica_tag_store_name_in(&side->tree, path, ret_text, &path);
    return replica_path_is_below(path, side->root)
               ? (struct replica_path){path.text + skipped, path.size - skipped}
               : (struct replica_path){"", 0};
}

/* The queue */

static int enqueue_path(struct tag_generation *generation, struct replica_path path)
{
    if (path.size == 0 || replica_tag_has_reserved_name(path))
        return 0;
    const int rv = tag_state_add_once(&generation->queued, path.text, path.size);
    if (rv != 0)
        return rv == REPLICA_E_EXISTS ? 0 : rv;
    replica_buffer_append(&generation->queue, path.text, path.size);
    replica_buffer_append(&generation->queue, "", 1);
    return generation->queue.failed ? REPLICA_E_NOMEM : 0;
}

struct side_visit {
    struct tag_generation *generation;
    const struct tag_side *side;
};

static int enqueue_name(void *context, const struct replica_target_name *name)
{
    const struct side_visit *visit = context;
    char text[REPLICA_PATH_MAX + 1];
    return enqueue_path(visit->generation, path_within(visit->side, name->path, text));
}

static int enqueue_links(struct tag_generation *generation, const struct tag_side *side,
                         const struct replica_id *object)
{
    if (replica_id_is_zero(object))
        return 0;
    const int rv = tag_state_add_once(&generation->expanded, object, sizeof *object);
    if (rv != 0)
        return rv == REPLICA_E_EXISTS ? 0 : rv;
    return map_show_each_link(&side->map, object, side->seq, enqueue_name,
                              &(struct side_visit){generation, side});
}

static int enqueue_aliases(struct tag_generation *generation, const struct tag_side *side,
                           struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    const int rv = replica_path_join(side->root, path, text, &path);
    return rv != 0 ? rv
                   : map_show_each_alias(&side->map, path, side->seq, enqueue_name,
                                         &(struct side_visit){generation, side});
}

static int enqueue_op(void *context, const struct replica_op *op)
{
    struct tag_generation *generation = context;
    if (generation->queue.size > QUEUE_SIZE_MAX)
        return REPLICA_E_ABSENT;
    if (op->target == REPLICA_TARGET_PATH)
        return enqueue_path(generation, op->path);
    return replica_tag_is_object(&op->object) ? 0
                                              : enqueue_links(generation, &generation->source, &op->object);
}

/* Hard links */

struct link_count {
    const struct tag_generation *generation;
    struct replica_id copy; /* the tip's object */
    uint64_t n;
};

/* Returns 1 for a name of the source's object that is no link of the copy. */
static int count_source_link(void *context, const struct replica_target_name *name)
{
    struct link_count *count = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version = {0};
    const struct tag_side *source = &count->generation->source;
    const struct replica_path path = path_within(source, name->path, text);
    bool is_displaced = false; /* by a directory, so that an alias is the link */
    int rv = or_nothing(find_stored(&count->generation->tip, path, &version), &version);
    if (rv == 0)
        rv = !replica_id_equal(&version.entry.object, &count->copy);
    if (rv == 0)
        rv = map_below_search(&source->map, name->path, source->seq, &(struct replica_buffer){0},
                              &(size_t){SIZE_MAX}, &is_displaced);
    count->n++;
    replica_version_close(&version);
    return rv != 0 ? rv : is_displaced;
}

static int discount_tip_link(void *context, const struct replica_target_name *name)
{
    (void)name;
    return ((struct link_count *)context)->n-- == 0;
}

/* Whether the tip's object has the same entry and the same names as the source's. */
static int is_same_object(const struct tag_generation *generation, const struct replica_version *wanted,
                          const struct replica_id *copy, bool *ret_is)
{
    const struct tag_side *source = &generation->source, *tip = &generation->tip;
    struct link_count count = {.generation = generation, .copy = *copy};
    struct replica_version object = {0};
    int rv = tag_state_get(generation->state, tag_object_name(*copy), &object);
    if (rv == 0)
        rv = !replica_entry_equal(&object.entry, &wanted->entry);
    if (rv == 0)
        rv = map_show_each_link(&source->map, &wanted->object, source->seq, count_source_link, &count);
    if (rv == 0)
        rv = map_show_each_link(&tip->map, copy, tip->seq, discount_tip_link, &count);
    replica_version_close(&object);
    *ret_is = rv == 0;
    return rv > 0 || rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The entry that a hard link of the source needs. The first name of an object decides for all. */
static int choose_link(struct tag_generation *generation, const struct replica_version *wanted,
                       const struct replica_entry *present, struct replica_entry *ret_entry)
{
    const struct replica_id copy = replica_tag_object(&generation->tip.tree, &wanted->object);
    const size_t known_n = generation->fates.n;
    struct link_fate *fate = REPLICA_SET_ADD(&generation->fates, struct link_fate, &wanted->object);
    const bool is_first = generation->fates.n > known_n;
    int rv = 0;
    if (fate == NULL)
        return REPLICA_E_NOMEM;
    if (is_first && present->kind == REPLICA_KIND_LINK)
        rv = is_same_object(generation, wanted, &present->object, &fate->is_kept);
    if (rv == 0 && is_first && !fate->is_kept)
        rv = tag_state_put(generation->state, tag_object_name(copy), (struct replica_stamp){0},
                           &wanted->entry);
    *ret_entry = fate->is_kept ? *present : (struct replica_entry){.kind = REPLICA_KIND_LINK, .object = copy};
    return rv;
}

/* One path */

static int put_record(struct tag_generation *generation, struct replica_path path, bool is_index,
                      struct replica_entry entry)
{
    const struct replica_tag_record record = {path, generation->state->last, is_index};
    char text[REPLICA_PATH_MAX + 1];
    const int rv = replica_tag_store_record_path(&record, text, &path);
    return rv != 0 ? rv
                   : tag_state_put(generation->state, tag_path_name(path), (struct replica_stamp){0}, &entry);
}

/* sign is 1, or UINT64_MAX to subtract. */
static void count_entry(struct replica_tag_totals *totals, const struct replica_entry *entry, uint64_t sign)
{
    totals->files += sign * (entry->kind != 0 && entry->kind != REPLICA_KIND_DIRECTORY);
    totals->bytes += sign * (entry->kind == REPLICA_KIND_FILE ? entry->size : 0);
}

/* A tag has no times beside its entries, so these get the mtime that the source shows. */
static int show_mtime(const struct tag_side *source, struct replica_path path, struct replica_entry *entry)
{
    struct replica_directory_time time = {0};
    char text[REPLICA_PATH_MAX + 1];

    int rv = replica_path_join(source->root, path, text, &path);
    if (rv == 0 && !replica_tag_is_reserved(path))
        rv = replica_map_time_get(&source->map, path, source->seq, &time);
    if (time.order != 0)
        entry->mtime_ns = time.mtime_ns;
    return rv;
}

/* wanted is what the source shows, and present what the tip stores. */
static int settle_path(struct tag_generation *generation, struct replica_path path,
                       const struct replica_version *wanted, const struct replica_entry *present)
{
    struct replica_entry entry = wanted->entry;
    int rv = 0;
    count_entry(&generation->summary.totals, &entry, 1);
    if (!replica_id_is_zero(&wanted->object))
        rv = choose_link(generation, wanted, present, &entry);
    else if (entry.kind == REPLICA_KIND_DIRECTORY && replica_stamp_is_zero(&wanted->stamp))
        rv = enqueue_aliases(generation, &generation->source, path);
    if (rv == 0 && entry.kind == REPLICA_KIND_DIRECTORY)
        rv = show_mtime(&generation->source, path, &entry);
    if (rv != 0 || (entry.kind == present->kind && (entry.kind == 0 || replica_entry_equal(&entry, present))))
        return rv;
    rv = put_record(generation, path, false, entry.kind == 0 ? replica_tag_store_whiteout() : entry);
    return rv != 0 || generation->is_first
               ? rv
               : put_record(generation, path, true, (struct replica_entry){.kind = REPLICA_KIND_DIRECTORY});
}

/* Without a scan: takes the tip's entry out of the totals, and queues the paths that may have changed with this one. */
static int follow_change(struct tag_generation *generation, struct replica_path path,
                         const struct replica_version *wanted)
{
    struct replica_version before = {0};
    int rv = find_shown(&generation->tip, path, &before);
    count_entry(&generation->summary.totals, &before.entry, UINT64_MAX);
    if (rv == 0)
        rv = before.entry.kind == REPLICA_KIND_DIRECTORY
                 ? enqueue_aliases(generation, &generation->tip, path)
                 : enqueue_links(generation, &generation->tip, &before.object);
    replica_version_close(&before);
    return rv != 0 ? rv : enqueue_links(generation, &generation->source, &wanted->object);
}

static int compare_queued(struct tag_generation *generation, struct replica_path path)
{
    struct replica_version wanted = {0}, present = {0};
    int rv = find_in_source(generation, path, &wanted);
    if (rv == 0)
        rv = or_nothing(find_stored(&generation->tip, path, &present), &present);
    if (rv == 0 && !generation->scans)
        rv = follow_change(generation, path, &wanted);
    if (rv == 0 && (!generation->scans || wanted.entry.kind != 0)) /* The scan has written the whiteouts. */
        rv = settle_path(generation, path, &wanted, &present.entry);
    replica_version_close(&wanted);
    replica_version_close(&present);
    return rv;
}

/* A scan compares every path that the source stores, and leaves the others to the queue. Errors: EXISTS. */
static int check_unstored(const struct tag_generation *generation, struct replica_path path)
{
    struct replica_version version = {0};
    const int rv = find_stored(&generation->source, path, &version);
    replica_version_close(&version);
    return rv == 0 ? REPLICA_E_EXISTS : rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_TOOBIG ? 0 : rv;
}

static int take_queued(struct tag_generation *generation)
{
    const char *next = (const char *)generation->queue.data + generation->queue_at;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = {text, strlen(next)}, parent, name;
    memcpy(text, next, path.size); /* The queue may move. */
    generation->queue_at += path.size + 1;
    replica_path_split(path, &parent, &name);
    int rv = generation->scans ? check_unstored(generation, path) : 0;
    if (rv != 0)
        return rv == REPLICA_E_EXISTS ? 0 : rv;
    rv = enqueue_path(generation, parent);
    return rv != 0 ? rv : compare_queued(generation, path);
}

/* The scan */

static bool is_list_full(const struct tag_generation *generation)
{
    return generation->state->list->bytes.size >= generation->options->list_size;
}

/* A directory may be shown although it has no version. */
static int enter_directory(struct tag_generation *generation, const struct tag_names *source)
{
    struct replica_path parent, name;
    replica_path_split(source->path, &parent, &name);
    if (generation->entered.size == parent.size &&
        memcmp(generation->entered.bytes, parent.text, parent.size) == 0)
        return 0;
    map_key_set(&generation->entered, parent.text, parent.size);
    const int rv = check_unstored(generation, parent);
    return rv == 0 ? enqueue_path(generation, parent) : rv == REPLICA_E_EXISTS ? 0 : rv;
}

static int compare_scanned(struct tag_generation *generation, struct tag_names *source,
                           const struct replica_entry *present)
{
    bool is_plain;
    if (replica_tag_has_reserved_name(source->path))
        return 0;
    int rv = enter_directory(generation, source);
    if (rv == 0)
        rv = tag_names_is_plain(source, &is_plain);
    if (rv == 0 && !is_plain)
        rv = find_in_source(generation, source->path, &source->version);
    return rv != 0 ? rv : settle_path(generation, source->path, &source->version, present);
}

static int compare_unstored(struct tag_generation *generation, const struct tag_names *tip)
{
    struct replica_version wanted = {0};
    int rv = find_in_source(generation, tip->path, &wanted);
    if (rv == 0)
        rv = wanted.entry.kind == 0 ? settle_path(generation, tip->path, &wanted, &tip->version.entry)
                                    : enqueue_path(generation, tip->path);
    replica_version_close(&wanted);
    return rv;
}

static int merge_next(struct tag_generation *generation, struct tag_names *source, struct tag_names *tip)
{
    static const struct replica_entry NOTHING;
    const int order = tag_names_compare(source, tip);
    const struct map_key *key = order <= 0 ? &source->key : &tip->key;
    int rv = 0;
    generation->has_scanned = key->size == 0;
    if (generation->has_scanned)
        return 0;
    map_key_set(&generation->scanned, key->bytes, key->size);
    if (order <= 0)
        rv = compare_scanned(generation, source, order == 0 ? &tip->version.entry : &NOTHING);
    else if (!tip->version.tombstone)
        rv = compare_unstored(generation, tip);
    if (rv == 0 && order <= 0)
        rv = tag_names_next(source);
    return rv == 0 && order >= 0 ? tag_names_next(tip) : rv;
}

static int scan_sides(struct tag_generation *generation, size_t max)
{
    struct tag_names source = {.side = &generation->source}, tip = {.side = &generation->tip};
    int rv = tag_names_open(&source, &generation->scanned);
    if (rv == 0)
        rv = tag_names_open(&tip, &generation->scanned);
    for (; rv == 0 && max > 0 && !generation->has_scanned && !is_list_full(generation); max--)
        rv = merge_next(generation, &source, &tip);
    return tag_names_close(&source, tag_names_close(&tip, rv));
}

/* The generation */

/* Errors: ABSENT, NOTFOUND (it takes a scan). */
static int enqueue_changes(struct tag_generation *generation, const struct replica_id *newest)
{
    const struct tag_state *state = generation->state;
    struct tag_summary *summary = &generation->summary, before;
    int rv = replica_map_children(&state->map, TAG_STORE_PATH(REPLICA_PURGE_RECORDS), state->seq,
                                  &summary->purges_n);
    if (rv == 0)
        rv = tag_changes_find_vector(generation->options, &summary->vector);
    if (rv != 0)
        return rv;
    summary->volume = state->map.volume;
    rv = tag_state_find_whole(state, newest, &before);
    if (rv == 0 &&
        (!replica_id_equal(&before.volume, &summary->volume) || before.purges_n != summary->purges_n))
        rv = REPLICA_E_ABSENT;
    if (rv == 0)
        rv = tag_changes_each(generation->options, &before.vector, &summary->vector, enqueue_op, generation);
    if (rv == 0)
        summary->totals = before.totals;
    return rv;
}

int tag_generation_new(struct tag_state *state, const struct replica_tag_edit_options *options,
                       const struct replica_id *newest, struct tag_generation **ret_generation)
{
    const struct replica_view_options *source = &options->source->info.options;
    struct tag_generation *generation = calloc(1, sizeof *generation);
    struct replica_path below;
    if (generation == NULL)
        return REPLICA_E_NOMEM;
    generation->state = state;
    generation->options = options;
    generation->is_first = replica_id_is_zero(newest);
    generation->source =
        (struct tag_side){.map = view_map(options->source), .seq = source->snapshot, .root = source->sub};
    (void)replica_tag_of_tree(source->sub, &generation->source.tree, &below);
    generation->tip_root = replica_tag_tree_path(&options->tree);
    generation->tip =
        (struct tag_side){state->map, state->seq, replica_tag_path_of(&generation->tip_root), options->tree};
    const int rv = enqueue_changes(generation, newest);
    generation->scans = rv == REPLICA_E_ABSENT || rv == REPLICA_E_NOTFOUND;
    if (rv != 0 && !generation->scans) {
        tag_generation_destroy(&generation);
        return rv;
    }
    if (generation->scans) {
        replica_buffer_close(&generation->queue);
        replica_set_close(&generation->queued);
    }
    *ret_generation = generation;
    return 0;
}

void tag_generation_destroy(struct tag_generation **generation)
{
    if (*generation == NULL)
        return;
    replica_buffer_close(&(*generation)->queue);
    replica_set_close(&(*generation)->queued);
    replica_set_close(&(*generation)->expanded);
    replica_set_close(&(*generation)->fates);
    free(*generation);
    *generation = NULL;
}

static int make_whole(struct tag_generation *generation)
{
    const struct replica_id *tree = &generation->tip.tree;
    const struct replica_tag_path path = replica_tag_store_path_in(REPLICA_TAG_STORE_ROOTS, tree);
    struct replica_version root = {0};
    int rv = find_shown(&generation->source, (struct replica_path){"", 0}, &root);
    if (rv == 0)
        rv = show_mtime(&generation->source, (struct replica_path){"", 0}, &root.entry);
    if (rv == 0)
        rv = tag_state_put(generation->state, tag_path_name(replica_tag_path_of(&path)),
                           (struct replica_stamp){0}, &root.entry);
    replica_version_close(&root);
    return rv != 0 ? rv
                   : tag_state_put_summary(generation->state, tree, &generation->summary,
                                           !generation->has_paused);
}

int tag_generation_step(struct tag_generation *generation, size_t max, struct replica_tag_totals *ret_totals)
{
    int rv = generation->scans && !generation->has_scanned ? scan_sides(generation, max) : 0;
    if (rv == 0 && generation->scans && !generation->has_scanned)
        return REPLICA_E_AGAIN;
    while (rv == 0 && generation->queue_at < generation->queue.size)
        rv = max-- > 0 && !is_list_full(generation) ? take_queued(generation) : REPLICA_E_AGAIN;
    if (rv != 0)
        return rv;
    *ret_totals = generation->summary.totals;
    return make_whole(generation);
}

int tag_generation_pause(struct tag_generation *generation)
{
    const bool is_new = !generation->has_paused;
    generation->has_paused = true;
    return tag_state_put_summary(generation->state, &generation->tip.tree,
                                 &(struct tag_summary){.is_partial = true}, is_new);
}

/* The parts of a large generation push each other out of the log. They do not change the volume's own tree, so the vector
 * may cover them, and the next edit then need not read them. */
void tag_generation_resume(struct tag_generation *generation, const struct replica_dot *dot)
{
    if (replica_vector_get(&generation->summary.vector, &dot->actor) + 1 == dot->seq)
        (void)replica_vector_set(&generation->summary.vector, &dot->actor, dot->seq);
}
