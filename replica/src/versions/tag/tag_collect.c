/* A record is garbage if no kept generation shows it. The index finds such records without a scan of the store:
 *
 *   - If a later generation is kept, a record up to that generation has replaced them.
 *   - If only an earlier one is kept, they are newer than that. This is a *rollback*: older records become the tip again.
 *   - If none is kept, all records go.
 *
 * So records up to the oldest kept generation need no entry in the index. The roots go first, so that no pointer is set to
 * a generation that has lost records. The summaries go last, so that the next edit resumes an interrupted collection. */
#include "versions/tag/tag.h"

#include "replica/array.h"
#include "replica/mutant.h"

#include <stdlib.h>
#include <string.h>

void tag_collect_close(struct tag_collect *collect)
{
    free(collect->known);
    free(collect->kept);
    replica_set_close(&collect->paths);
    replica_set_close(&collect->objects);
}

int tag_collect_add(struct tag_collect *collect, const struct replica_id *tree, bool is_kept)
{
    if (replica_grow(&collect->known, collect->known_n, &collect->known_capacity, sizeof *collect->known) !=
            0 ||
        replica_grow(&collect->kept, collect->kept_n, &collect->kept_capacity, sizeof *collect->kept) != 0)
        return REPLICA_E_NOMEM;
    collect->known[collect->known_n++] = (struct tag_known){*tree, is_kept};
    if (is_kept)
        collect->kept[collect->kept_n++] = replica_tag_store_generation(tree);
    return 0;
}

bool tag_collect_is_done(const struct tag_collect *collect)
{
    return collect->kept_n == collect->known_n || collect->phase == COLLECT_DONE;
}

static int compare_generations(const void *a, const void *b)
{
    const uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;
    return (left > right) - (left < right);
}

/* The first kept generation at or after this one, or REPLICA_TAG_STORE_NEVER. */
static uint32_t next_kept(const struct tag_collect *collect, uint32_t generation)
{
    size_t at;
    (void)replica_array_find(collect->kept, collect->kept_n, sizeof generation, &generation,
                             compare_generations, &at);
    return at < collect->kept_n ? collect->kept[at] : REPLICA_TAG_STORE_NEVER;
}

/* One path */

struct pruning {
    struct tag_collect *collect;
    struct replica_path path;
    uint32_t newer;    /* the generation of the record that was visited last */
    uint32_t whiteout; /* that a kept generation shows, and that hides no kept record so far; 0: none */
};

/* live: NULL if the entry has yet to be looked up. */
static int remove_entry(const struct pruning *pruning, uint32_t generation, bool is_index,
                        const struct replica_version *live)
{
    const struct replica_tag_record record = {pruning->path, generation, is_index};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    const int rv = replica_tag_store_record_path(&record, text, &path);
    if (rv != 0)
        return rv;
    return live != NULL ? tag_state_remove(pruning->collect->state, tag_path_name(path), live)
                        : tag_state_remove_if_live(pruning->collect->state, tag_path_name(path));
}

static int drop_record(const struct pruning *pruning, uint32_t generation, const struct replica_version *live)
{
    int rv = remove_entry(pruning, generation, false, live);
    if (rv == 0)
        rv = remove_entry(pruning, generation, true, NULL);
    if (rv != 0 || live == NULL || live->entry.kind != REPLICA_KIND_LINK ||
        !replica_tag_is_object(&live->entry.object))
        return rv;
    rv = tag_state_add_once(&pruning->collect->objects, &live->entry.object, sizeof live->entry.object);
    if (rv != 0)
        return rv == REPLICA_E_EXISTS ? 0 : rv;
    return tag_state_remove_if_live(pruning->collect->state, tag_object_name(live->entry.object));
}

static int prune_record(void *context, uint32_t generation, const struct replica_version *version)
{
    struct pruning *pruning = context;
    const uint32_t shown_by = next_kept(pruning->collect, generation), above = pruning->whiteout;
    const bool is_shown =
        REPLICA_MUTANT(TAG_COLLECT_SHOWN) ? shown_by == generation : shown_by < pruning->newer;
    pruning->newer = generation;
    if (!is_shown)
        return drop_record(pruning, generation, version);
    pruning->whiteout = replica_tag_store_is_whiteout(&version->entry) ? generation : 0;
    if (pruning->whiteout != 0)
        return above != 0 ? drop_record(pruning, above, NULL) : 0;
    return shown_by == pruning->collect->kept[0] ? remove_entry(pruning, generation, true, NULL) : 0;
}

static int prune_path(struct tag_collect *collect, struct replica_path path)
{
    struct pruning pruning = {.collect = collect, .path = path, .newer = REPLICA_TAG_STORE_NEVER};
    /* The index can have a path several times. */
    int rv = collect->kept_n > 0 ? tag_state_add_once(&collect->paths, path.text, path.size) : 0;
    if (rv != 0)
        return rv == REPLICA_E_EXISTS ? 0 : rv;
    rv = replica_tag_store_each_record(&collect->state->map, collect->state->seq, path, prune_record,
                                       &pruning);
    return rv == 0 && pruning.whiteout != 0 ? drop_record(&pruning, pruning.whiteout, NULL) : rv;
}

/* Prunes the next path that may have garbage of a generation. The position only rises, also from one generation to the
 * next. AGAIN until no path is left. */
static int prune_next(struct tag_collect *collect, uint32_t generation)
{
    const uint32_t last = next_kept(collect, generation);
    struct map_newest newest = {.found = {.size = 0}};
    struct replica_version version = {0};
    struct replica_tag_record record;
    char text[REPLICA_PATH_MAX + 1];
    struct map_key from;
    tag_store_key_start(&from, &collect->state->map.volume,
                        collect->kept_n > 0 ? TAG_STORE_PATH(REPLICA_TAG_STORE_INDEX)
                                            : TAG_STORE_PATH(REPLICA_TAG_STORE_RECORDS));
    const size_t prefix_n = from.size;
    if (collect->kept_n > 0)
        tag_store_key_append_number(
            &from, 1 + (last == REPLICA_TAG_STORE_NEVER ? collect->kept[collect->kept_n - 1] : generation));
    if (replica_bytes_compare(collect->position.bytes, collect->position.size, from.bytes, from.size) > 0)
        map_key_set(&from, collect->position.bytes, collect->position.size);
    struct replica_scan scan = MAP_SCAN_FROM(collect->state->map.kv, from, prefix_n, TAG_STORE_KEY_TAIL);
    while (map_newest_next(&newest, &scan, collect->state->seq)) {
        if (!tag_store_key_parse(scan.key, scan.key_n, text, &record))
            continue;
        if (record.generation > last)
            break;
        map_key_set(&collect->position, scan.key, scan.key_n - TAG_STORE_KEY_TAIL);
        collect->position.bytes[collect->position.size - 1] = 1; /* after this group */
        scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv == 0 && !version.tombstone && (scan.rv = prune_path(collect, record.path)) == 0)
            scan.rv = REPLICA_E_AGAIN;
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

static int collect_generation(struct tag_collect *collect, const struct replica_id *tree)
{
    if (collect->phase == COLLECT_RECORDS)
        return prune_next(collect, replica_tag_store_generation(tree));
    const struct replica_tag_path path = replica_tag_store_path_in(
        collect->phase == COLLECT_ROOTS ? REPLICA_TAG_STORE_ROOTS : REPLICA_TAG_STORE_GENERATIONS, tree);
    return tag_state_remove_if_live(collect->state, tag_path_name(replica_tag_path_of(&path)));
}

int tag_collect_step(struct tag_collect *collect)
{
    const struct tag_known *known = &collect->known[collect->at];
    const int rv = known->is_kept ? 0 : collect_generation(collect, &known->tree);
    collect->has_stepped = true;
    if (rv == 0 && ++collect->at == collect->known_n) {
        collect->at = 0;
        collect->phase++;
    }
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* A purge that has not seen a rollback would put its whiteouts over the new tip, so it has a condition on this entry. */
int tag_collect_pause(struct tag_collect *collect)
{
    const struct replica_target_name name = tag_path_name(TAG_STORE_PATH(REPLICA_TAG_STORE_ROLLBACK));
    struct replica_version version = {.stamp = collect->state->stamp};
    int rv = 0;
    if (!collect->has_stepped || collect->known[collect->known_n - 1].is_kept)
        return 0;
    if (!collect->has_marked_rollback &&
        (rv = tag_state_get(collect->state, name, &version)) == REPLICA_E_NOTFOUND)
        replica_version_close(&version);
    collect->has_marked_rollback = true;
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = tag_state_put(collect->state, name, version.stamp,
                           &(struct replica_entry){.kind = REPLICA_KIND_DIRECTORY});
    replica_version_close(&version);
    return rv;
}
