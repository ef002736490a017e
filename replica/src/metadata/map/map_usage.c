#include "metadata/map/map_usage.h"

#include "replica/error.h"
#include "replica/quota.h"
#include "replica/tag.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define REVIEW_READS_MAX 500 /* per call, about as many as a piece of a commit takes */

/* Single targets */

/* What is known of a target in one state. */
struct standing {
    uint64_t live_usage, shown_usage;
    bool is_live_directory;
    bool is_nameless;  /* a live object without a name */
    bool is_entryless; /* an object that has names, but nothing to show under them */
};

static bool is_live(const struct replica_version *version)
{
    return version != NULL && !version->tombstone;
}

static bool is_live_as(const struct replica_version *version, enum replica_kind kind)
{
    return is_live(version) && version->entry.kind == kind;
}

static bool is_exempt(const struct replica_target_name *name)
{
    const struct replica_entry directory = {.kind = REPLICA_KIND_DIRECTORY};

    if (name->target == REPLICA_TARGET_OBJECT)
        return replica_tag_is_target(name);
    return replica_quota_of_entry(name, &directory) == 0;
}

static int stop_at_counted_name(void *context, const struct replica_target_name *name)
{
    bool *has_name = context;

    *has_name = true;
    return !replica_quota_is_set_aside(name);
}

/* A removed object keeps its entry, and its names show that entry. */
static int examine_object(const struct replica_map *map, const struct replica_target_name *name,
                          const struct replica_version *version, uint64_t seq, struct standing *standing)
{
    const bool has_entry = version != NULL && version->entry.kind != 0;
    bool has_name = false;

    const int rv = map_show_each_link(map, &name->object, seq, stop_at_counted_name, &has_name);
    if (rv < 0)
        return rv;

    if (rv > 0 && has_entry)
        standing->shown_usage = replica_quota_of_entry(name, &version->entry);
    standing->is_nameless = is_live(version) && !has_name;
    standing->is_entryless = has_name && !has_entry;
    return 0;
}

/* Adds the usage of a name that is no directory. */
static int examine_file(const struct replica_map *map, const struct replica_version *version, uint64_t seq,
                        size_t *reads, struct standing *standing)
{
    if (!is_live_as(version, REPLICA_KIND_LINK)) {
        standing->shown_usage += standing->live_usage;
        return 0;
    }

    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT,
                                             .object = version->entry.object};
    struct replica_version object = {0};

    int rv = replica_map_get(map, &name, seq, &object);
    *reads += 1;
    if (rv == 0 && object.entry.kind != 0)
        standing->shown_usage += standing->live_usage;
    if (rv == REPLICA_E_NOTFOUND)
        rv = 0;

    replica_version_close(&object);
    return rv;
}

static bool is_bare(const struct map_usage_bare *bare, struct replica_path path, uint64_t seq)
{
    const struct replica_path known = {(const char *)bare->path.bytes, bare->path.size};
    return bare->seq == seq && known.size > 0 && replica_path_is_below(path, known);
}

/* Adds the usage of a directory that is shown although it is not live. A file of that name is shown beside it. bare may be NULL. */
static int examine_below(const struct replica_map *map, struct replica_path path, uint64_t seq,
                         struct map_usage_bare *bare, size_t *reads, struct standing *standing)
{
    struct replica_buffer position = {0};
    size_t left = SIZE_MAX;
    bool has_below = false;

    if (bare != NULL && is_bare(bare, path, seq))
        return 0;

    const int rv = map_below_search(map, path, seq, &position, &left, &has_below);
    *reads += 2 * (1 + (SIZE_MAX - left));
    if (rv == 0 && has_below)
        standing->shown_usage += REPLICA_QUOTA_ENTRY_MIN;

    /* The search of a path without subdirectories is cheap, so that path does not replace a useful one. */
    if (rv == 0 && !has_below && bare != NULL && left < SIZE_MAX) {
        bare->seq = seq;
        map_key_set(&bare->path, path.text, path.size);
    }

    replica_buffer_close(&position);
    return rv;
}

static struct standing begin_standing(const struct replica_target_name *name,
                                      const struct replica_version *version)
{
    struct standing standing = {.is_live_directory = is_live_as(version, REPLICA_KIND_DIRECTORY)};

    if (is_live(version))
        standing.live_usage = replica_quota_of_entry(name, &version->entry);
    return standing;
}

static int examine(const struct replica_map *map, const struct replica_target_name *name,
                   const struct replica_version *version, uint64_t seq, struct map_usage_bare *bare,
                   size_t *reads, struct standing *ret_standing)
{
    *ret_standing = begin_standing(name, version);

    if (is_exempt(name) || ret_standing->is_live_directory) {
        ret_standing->shown_usage = ret_standing->live_usage;
        return 0;
    }

    if (name->target == REPLICA_TARGET_OBJECT) {
        *reads += 1;
        return examine_object(map, name, version, seq, ret_standing);
    }

    const int rv = examine_file(map, version, seq, reads, ret_standing);
    if (rv != 0)
        return rv;
    return examine_below(map, name->path, seq, bare, reads, ret_standing);
}

static int examine_at(const struct replica_map *map, const struct replica_target_name *name, uint64_t seq,
                      struct map_usage_bare *bare, size_t *reads, struct standing *ret_standing)
{
    struct replica_version version = {0};

    int rv = replica_map_get(map, name, seq, &version);
    *reads += 1;
    if (rv == 0)
        rv = examine(map, name, &version, seq, bare, reads, ret_standing);
    else if (rv == REPLICA_E_NOTFOUND)
        rv = examine(map, name, NULL, seq, bare, reads, ret_standing);

    replica_version_close(&version);
    return rv;
}

int replica_quota_of_target(const struct replica_map *map, const struct replica_target_name *name,
                            uint64_t apply_seq, size_t *reads, uint64_t *ret_usage)
{
    struct standing standing;

    const int rv = examine_at(map, name, apply_seq, NULL, reads, &standing);
    if (rv == 0)
        *ret_usage = standing.shown_usage;
    return rv;
}

/* Sets of targets */

struct target {
    struct replica_slot slot;
    struct replica_link link;
    size_t size;
    uint8_t key[];
};

/* The new target waits. Errors: EXISTS, NOMEM. */
static int add_target(struct map_usage_targets *targets, const struct replica_target_name *name)
{
    struct map_key key;

    key.size = 0;
    map_key_append_target(&key, name);
    const uint64_t hash = replica_table_hash(targets->seed, key.bytes, key.size);

    REPLICA_TABLE_MATCHES (struct target, known, &targets->table, slot, hash)
        if (replica_bytes_compare(known->key, known->size, key.bytes, key.size) == 0)
            return REPLICA_E_EXISTS;

    struct target *target = calloc(1, sizeof *target + key.size);
    if (target == NULL || replica_table_add(&targets->table, &target->slot, hash) != 0) {
        free(target);
        return REPLICA_E_NOMEM;
    }

    target->size = key.size;
    memcpy(target->key, key.bytes, key.size);
    replica_list_append(&targets->waiting, &target->link);
    return 0;
}

void map_usage_targets_close(struct map_usage_targets *targets)
{
    REPLICA_TABLE_EACH (struct target, target, &targets->table, slot) {
        replica_table_remove(&targets->table, &target->slot);
        free(target);
    }
    replica_table_close(&targets->table);
    targets->waiting = (struct replica_list){0};
}

static struct replica_target_name parent_of(const struct replica_target_name *name)
{
    struct replica_target_name parent = {.target = REPLICA_TARGET_PATH};
    struct replica_path last;

    assert(name->target == REPLICA_TARGET_PATH);
    assert(name->path.size > 0);

    replica_path_split(name->path, &parent.path, &last);
    return parent;
}

/* Sums */

/* A directory may be shown without having any version, so it is found from the names below it. */
static int add_parents(struct map_usage_sum *sum, const struct replica_map *map,
                       struct replica_target_name parent, uint64_t seq, size_t *reads)
{
    struct replica_version version = {0};
    int rv = 0;

    for (; rv == 0 && parent.path.size > 0; parent = parent_of(&parent)) {
        struct standing standing = {0};

        rv = replica_map_get(map, &parent, seq, &version);
        *reads += 1;

        /* Its own version leads to the directories above it. */
        if (rv == 0 && is_live_as(&version, REPLICA_KIND_DIRECTORY))
            break;

        if (rv == 0 || rv == REPLICA_E_NOTFOUND)
            rv = add_target(&sum->parents, &parent);
        if (rv == 0 && !is_exempt(&parent))
            rv = examine_below(map, parent.path, seq, NULL, reads, &standing);
        sum->usage += standing.shown_usage;
    }

    replica_version_close(&version);
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

int map_usage_sum_add(struct map_usage_sum *sum, const struct replica_map *map,
                      const struct replica_target_name *name, const struct replica_version *version,
                      uint64_t seq, size_t *reads)
{
    struct standing standing = begin_standing(name, version);
    int rv;

    if (replica_tag_is_target(name))
        return 0;

    if (name->target == REPLICA_TARGET_OBJECT) {
        rv = examine(map, name, version, seq, NULL, reads, &standing);
        sum->usage += standing.shown_usage;
        return rv;
    }

    if (!is_live(version) || name->path.size == 0)
        return 0;

    rv = examine_file(map, version, seq, reads, &standing);
    sum->usage += standing.shown_usage;

    /* The names of a directory follow each other. */
    const struct replica_target_name parent = parent_of(name);
    const struct map_key *last = &sum->last_parent;
    if (rv != 0 || replica_bytes_compare(last->bytes, last->size, parent.path.text, parent.path.size) == 0)
        return rv;

    map_key_set(&sum->last_parent, parent.path.text, parent.path.size);
    return add_parents(sum, map, parent, seq, reads);
}

/* Reviews */

static int note_target(struct map_usage_review *review, const struct replica_target_name *name)
{
    const bool is_root = name->target == REPLICA_TARGET_PATH && name->path.size == 0;
    if (is_root || replica_tag_is_target(name))
        return 0;

    const int rv = add_target(&review->targets, name);
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

static int note_object(struct map_usage_review *review, const struct replica_id *object)
{
    return note_target(review,
                       &(struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = *object});
}

static int note_parent(struct map_usage_review *review, const struct replica_target_name *name)
{
    const struct replica_target_name parent = parent_of(name);
    return note_target(review, &parent);
}

/* An op that loses changes nothing here, but does no harm either. */
int map_usage_review_note(struct map_usage_review *review, const struct replica_op *op,
                          const struct replica_version *before)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const struct replica_version after = {.tombstone = op->tombstone, .entry = op->entry};
    int rv = 0;

    if (op->target == REPLICA_TARGET_OBJECT)
        return note_target(review, &name);
    if (op->path.size == 0)
        return 0;

    if (is_live_as(before, REPLICA_KIND_LINK))
        rv = note_object(review, &before->entry.object);
    if (rv == 0 && is_live_as(&after, REPLICA_KIND_LINK))
        rv = note_object(review, &op->entry.object);
    if (rv != 0 || review->skips_directories)
        return rv;

    if (is_live_as(before, REPLICA_KIND_DIRECTORY) != is_live_as(&after, REPLICA_KIND_DIRECTORY))
        rv = note_target(review, &name);
    if (rv == 0 && is_live(before) != is_live(&after))
        rv = note_parent(review, &name);
    return rv;
}

static int review_target(struct map_usage_review *review, const struct replica_map *map,
                         const struct replica_target_name *name, uint64_t seq, size_t *reads, uint64_t *usage)
{
    struct standing before, after;

    int rv = examine_at(map, name, seq - 1, &review->bare_before, reads, &before);
    if (rv == 0)
        rv = examine_at(map, name, seq, &review->bare_after, reads, &after);
    if (rv != 0)
        return rv;

    /* A correction can be negative. The sum is right modulo 2^64. */
    *usage += (after.shown_usage - after.live_usage) - (before.shown_usage - before.live_usage);
    review->has_nameless |= after.is_nameless;

    /* The object's names appear or disappear with its entry, although the commit has no op for them. Finding them all would
     * take as long as a new count. */
    review->needs_count |= before.is_entryless || after.is_entryless;

    /* A directory that stays live keeps all those above it shown, whatever happens below it. */
    if (name->target == REPLICA_TARGET_OBJECT || (before.is_live_directory && after.is_live_directory))
        return 0;
    return note_parent(review, name);
}

int map_usage_review_some(struct map_usage_review *review, const struct replica_map *map, uint64_t seq,
                          size_t *reads, uint64_t *usage)
{
    const size_t reads_max = *reads + REVIEW_READS_MAX;

    assert(seq > 0);

    while (review->targets.waiting.n > 0) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;

        if (*reads >= reads_max)
            return REPLICA_E_AGAIN;

        const struct target *target =
            REPLICA_ITEM(replica_list_pop(&review->targets.waiting), struct target, link);
        int rv = map_key_parse_target(target->key, target->size, text, &name);
        if (rv == 0)
            rv = review_target(review, map, &name, seq, reads, usage);
        if (rv != 0)
            return rv;
    }
    return 0;
}
