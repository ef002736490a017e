/* A recovery point is a state that the volume really had: whole commits that were applied somewhere, with everything they
 * depend on, and with all their data in the bucket. It has every commit that had returned before a FLUSH began. */
#include "oracle/bucket.h"

#include <stdio.h>
#include <stdlib.h>

static bool is_later(const struct bucket_key *a, const struct bucket_key *b)
{
    if (a->epoch != b->epoch)
        return a->epoch > b->epoch;
    return a->value != b->value ? a->value > b->value : memcmp(&a->id, &b->id, sizeof a->id) >= 0;
}

const struct object *oracle_bucket_point_newest(const struct world_bucket *bucket, const char *address,
                                                struct bucket_key *ret_key)
{
    const struct object *newest = NULL;
    char prefix[WORLD_BUCKET_PATH_SIZE];
    snprintf(prefix, sizeof prefix, "%s/%s", address, bucket_key_directory(BUCKET_KEY_POINT));
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const char *text = bucket->objects[at].public.path + strlen(address) + 1;
        struct bucket_key key;
        if (oracle_bucket_erase_is_void(bucket, bucket->objects[at].public.path))
            continue;
        if (bucket_key_parse(text, strlen(text), &key) && (newest == NULL || is_later(&key, ret_key))) {
            newest = &bucket->objects[at];
            *ret_key = key;
        }
    }
    return newest;
}

static struct place find_volume(const struct world_bucket *bucket, const struct replica_id *volume)
{
    for (size_t i = 0; i < bucket->worlds_n; i++) {
        const struct place place = {bucket->worlds[i], oracle_index(bucket->worlds[i], volume)};
        if (place.volume != SIZE_MAX && !place.world->oracle->history_lost)
            return place;
    }
    return (struct place){.world = NULL};
}

/* NULL: there is no point, or the worlds have failed. */
static const struct imported *import_newest(struct world_bucket *bucket, const char *address,
                                            const char *when)
{
    struct bucket_key key;
    const struct object *object = oracle_bucket_point_newest(bucket, address, &key);
    if (object == NULL)
        return NULL;
    const char *failure = oracle_bucket_import(bucket, address, object, &bucket->oracle->newest);
    if (failure != NULL)
        oracle_bucket_request_fail(bucket, "the newest recovery point cannot be imported %s: %s", when,
                                   failure);
    return failure == NULL ? &bucket->oracle->newest : NULL;
}

/* Commits */

/* Compares a recovered volume with the ledger of its origin. */
struct comparison {
    struct place place;
    const struct replica_volume *recovered;
    const struct replica_stamp *cut;
    struct hash_table commits;  /* commit id → 1: the recovered volume has it */
    struct hash_table stamps;   /* target → the highest stamp among those commits */
    struct hash_table removals; /* target → the highest stamp of a removal within the cut, by any commit */
    const struct delta_seen *delta;
};

static int get_version(const struct comparison *comparison, const struct replica_op *op,
                       struct replica_version *ret_version)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    return replica_map_get(replica_volume_map(comparison->recovered), &name,
                           replica_volume_state(comparison->recovered)->applied_seq, ret_version);
}

static bool is_included(const struct comparison *comparison, const struct delta_seen *delta)
{
    return hash_table_get(&comparison->commits, &delta->stamp.commit) != NULL;
}

static void include_all(struct comparison *comparison, const struct replica_vector *vector)
{
    const struct volume_watched *watched = place_watched(comparison->place);
    for (size_t i = 0; i < watched->deltas_n; i++)
        if (!watched->deltas[i]->lost && replica_vector_covers_dot(vector, &watched->deltas[i]->dot))
            (void)hash_table_put(&comparison->commits, &watched->deltas[i]->stamp.commit);
}

/* A commit of which one op is visible has to be whole, and to have its dependencies. */
static int include_if_shown(void *context, const struct replica_op *op)
{
    struct comparison *comparison = context;
    const struct delta_seen *delta = comparison->delta;
    struct replica_version version;
    replica_version_init(&version);
    const bool is_shown = get_version(comparison, op, &version) == 0 &&
                          replica_stamp_compare(&version.stamp, &delta->stamp) == 0;
    replica_version_close(&version);
    if (!is_shown)
        return 0;
    /* A cut commits the dots of former voters, and a vector may then cover them without naming them. */
    bool is_committed = !delta->lost && delta->dot.actor.epoch < place_watched(comparison->place)->minting;
    for (const struct delta_seen *twin = ledger_commit(comparison->place.world->oracle, &delta->stamp.commit);
         twin != NULL; twin = twin->twin)
        is_committed = is_committed || twin->is_applied;
    if (!is_committed || replica_stamp_compare(&delta->stamp, comparison->cut) > 0)
        world_fail(comparison->place.world, "a recovered volume has a commit that is not within its cut");
    (void)hash_table_put(&comparison->commits, &delta->stamp.commit);
    include_all(comparison, &delta->deps);
    return 1;
}

static struct replica_stamp *highest_stamp(struct comparison *comparison, const struct replica_op *op)
{
    const struct replica_hash target = ledger_target_of(op);
    return hash_table_put(&comparison->stamps, &target);
}

static int raise_stamp(void *context, const struct replica_op *op)
{
    struct comparison *comparison = context;
    struct replica_stamp *stamp = highest_stamp(comparison, op);
    if (replica_stamp_compare(&comparison->delta->stamp, stamp) > 0)
        *stamp = comparison->delta->stamp;
    return 0;
}

static struct replica_stamp *last_removal(struct comparison *comparison, const struct replica_op *op)
{
    const struct replica_hash target = ledger_target_of(op);
    return hash_table_put(&comparison->removals, &target);
}

/* A commit that only removes cannot be seen any more once its tombstones are forgotten. */
static int note_removal(void *context, const struct replica_op *op)
{
    struct comparison *comparison = context;
    const struct replica_stamp *stamp = &comparison->delta->stamp;
    if (op->tombstone && comparison->delta->is_applied &&
        replica_stamp_compare(stamp, comparison->cut) <= 0 &&
        replica_stamp_compare(stamp, last_removal(comparison, op)) > 0)
        *last_removal(comparison, op) = *stamp;
    return 0;
}

struct ancestral_search {
    const struct replica_op *op;
    bool is_found;
};

static int look_for_tombstone(void *context, const struct replica_op *op)
{
    struct ancestral_search *search = context;
    search->is_found = op->tombstone && replica_op_compare(search->op, op) == 0;
    return search->is_found;
}

/* A recovered volume replays the last commits of its ancestor over an image. That image can have a newer
 * removal, which is only in the ancestor's ledger, and whose tombstone is forgotten later. */
static bool is_removed_by_ancestor(const struct comparison *comparison, const struct replica_op *op)
{
    const struct world_bucket *bucket = comparison->place.world->options.bucket;
    const struct replica_stamp *stamp = &comparison->delta->stamp;
    struct ancestral_search search = {.op = op};

    for (size_t i = 0; i < bucket->worlds_n; i++) {
        const struct oracle *oracle = bucket->worlds[i]->oracle;
        if (bucket->worlds[i] == comparison->place.world || ledger_commit(oracle, &stamp->commit) == NULL)
            continue;

        for (size_t at = 0; at < oracle->volumes_n; at++) {
            const struct volume_watched *volume = &oracle->volumes[at];
            if (strcmp(volume->data.bucket.address, place_watched(comparison->place)->data.bucket.address) !=
                    0 ||
                volume->data.bucket.epoch >= place_watched(comparison->place)->data.bucket.epoch)
                continue;

            for (size_t k = 0; k < volume->deltas_n && !search.is_found; k++)
                if (volume->deltas[k]->is_applied &&
                    replica_stamp_compare(&volume->deltas[k]->stamp, stamp) > 0)
                    ledger_each_op(volume->deltas[k], look_for_tombstone, &search);
        }
    }
    return search.is_found;
}

/* The recovered volume may already have removed a link object without names itself (replica/nameless.h). Such a
 * removal keeps the object's entry, which is compared instead. */
static bool has_entry_of_removed_object(const struct comparison *comparison, const struct replica_op *op,
                                        const struct replica_version *version)
{
    if (op->target != REPLICA_TARGET_OBJECT || op->tombstone || !version->tombstone ||
        version->entry.kind == 0)
        return false;

    /* Only the recovered volume can have made a later commit that its origin has never seen. */
    const bool is_own = replica_stamp_compare(&version->stamp, &comparison->delta->stamp) > 0 &&
                        ledger_commit(comparison->place.world->oracle, &version->stamp.commit) == NULL;
    return is_own && replica_entry_equal(&version->entry, &op->entry);
}

static int compare_op(void *context, const struct replica_op *op)
{
    struct comparison *comparison = context;
    const struct replica_stamp *stamp = &comparison->delta->stamp;
    struct replica_version version;
    if (replica_stamp_compare(highest_stamp(comparison, op), stamp) != 0)
        return 0;
    replica_version_init(&version);
    const bool exists = get_version(comparison, op, &version) == 0;
    /* A volume that was itself recovered has versions that were never in its log. */
    const bool is_inherited = exists && place_watched(comparison->place)->data.bucket.epoch > 1 &&
                              ledger_commit(comparison->place.world->oracle, &version.stamp.commit) == NULL &&
                              replica_stamp_compare(&version.stamp, stamp) > 0;
    const bool is_same = op->tombstone ? !exists || version.tombstone
                                       : exists && replica_stamp_compare(&version.stamp, stamp) == 0 &&
                                             replica_entry_equal(&version.entry, &op->entry);
    const bool is_removed = !exists && (replica_stamp_compare(last_removal(comparison, op), stamp) > 0 ||
                                        is_removed_by_ancestor(comparison, op));
    const bool is_kept = exists && has_entry_of_removed_object(comparison, op, &version);
    if (!is_same && !is_inherited && !is_removed && !is_kept)
        world_fail(comparison->place.world, "a recovered volume lacks a commit's change of %.*s",
                   (int)op->path.size, op->path.text);
    replica_version_close(&version);
    return 0;
}

/* A conditional commit whose first dot was lost can get another stamp with its second. */
static void each_users_op(struct comparison *comparison, bool of_included,
                          int (*visit)(void *context, const struct replica_op *op))
{
    const struct volume_watched *watched = place_watched(comparison->place);
    for (size_t i = watched->deltas_n; i > 0; i--) {
        comparison->delta = watched->deltas[i - 1];
        if (!comparison->delta->is_catalog && !(of_included && comparison->delta->lost) &&
            is_included(comparison, comparison->delta) == of_included)
            ledger_each_op(comparison->delta, visit, comparison);
    }
}

/* required: commits that the recovered volume must have, besides those that FLUSH has confirmed. */
static void compare_with_ledger(struct place place, const struct replica_volume *recovered,
                                const struct replica_stamp *cut, const struct replica_vector *required)
{
    struct comparison comparison = {
        .place = place,
        .recovered = recovered,
        .cut = cut,
        .commits = {.key_size = REPLICA_ID_SIZE, .value_size = sizeof(uint64_t)},
        .stamps = {.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(struct replica_stamp)}};
    comparison.removals = comparison.stamps;
    include_all(&comparison, required);
    include_all(&comparison, &place_watched(place)->data.flushed);
    each_users_op(&comparison, false, include_if_shown);
    each_users_op(&comparison, false, note_removal);
    each_users_op(&comparison, true, raise_stamp);
    each_users_op(&comparison, true, compare_op);
    hash_table_close(&comparison.commits);
    hash_table_close(&comparison.stamps);
    hash_table_close(&comparison.removals);
}

/* Data */

struct data_check {
    struct world_bucket *bucket;
    const char *address, *when;
    const struct imported *imported;
    struct place place;
    const struct delta_seen *delta; /* whose ops check_history gets */
};

/* A point may lack data that it records as lost, but only if the disks of all voters have damaged something. */
static bool is_excusably_lost(const struct data_check *check, const struct replica_content_id *content)
{
    const struct replica_volume *replica = check->imported->volume;
    const struct place place = check->place;
    bool is_lost = false;
    for (size_t at = 0; place.world != NULL && at < place.world->options.nodes; at++)
        if (oracle_is_voter(place.world, at, place.volume) && !place.world->nodes[at].disk.lies)
            return false;
    (void)replica_catalog_is_lost(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                  content, &is_lost);
    return place.world != NULL && oracle_excuse(place.world, WORLD_EXCUSE_BUCKET_DATA_LOST, is_lost);
}

static int check_content(void *context, const struct replica_content_id *content)
{
    const struct data_check *check = context;
    char path[REPLICA_PATH_MAX + 1] = "";
    if (oracle_bucket_is_located(check->bucket, check->address, check->imported->volume, content) ||
        oracle_bucket_is_exempt(check->bucket, content) || is_excusably_lost(check, content))
        return 0;
    (void)replica_map_reference_any_name(replica_volume_map(check->imported->volume), content, path);
    oracle_bucket_request_fail(check->bucket,
                               "the newest recovery point lacks the data of %s (%llu bytes) %s", path,
                               (unsigned long long)content->length, check->when);
    return 0;
}

static int has_target(void *context, const struct replica_op *op)
{
    return replica_op_compare(context, op) == 0;
}

/* A power failure can bring back a map's references to data that a full voter has freed. The point must then say that its
 * history begins after the commit that replaced the version. */
static bool is_declared_freed(const struct data_check *check, struct replica_op op)
{
    const struct volume_watched *watched = place_watched(check->place);
    const struct bucket_point *point = &check->imported->point;
    for (size_t i = 0; point->frees_history && i < watched->deltas_n; i++) {
        const struct delta_seen *later = watched->deltas[i];
        if (later->is_applied && later->ops != NULL &&
            replica_stamp_compare(&later->stamp, &check->delta->stamp) > 0 &&
            replica_stamp_compare(&later->stamp, &point->archive.oldest) <= 0 &&
            replica_ops_each(later->ops, later->ops_size, has_target, &op) == 1)
            return true;
    }
    return false;
}

static int check_history(void *context, const struct replica_op *op)
{
    const struct data_check *check = context;
    const struct replica_content_id *content = oracle_bucket_content_of(op);
    bool refers = false;
    if (content == NULL)
        return 0;
    (void)replica_map_refers(check->imported->map, NULL, content, &refers);
    /* A content that is a current file may have expired, and been written again since the point. */
    const uint64_t *files = hash_table_get(&place_watched(check->place)->data.files, content);
    const struct volume_watched *watched = place_watched(check->place);
    struct hash_table *gaps = &check->bucket->oracle->history_gaps;
    if (!refers ||
        oracle_bucket_is_located(check->bucket, check->address, check->imported->volume, content) ||
        oracle_bucket_is_exempt(check->bucket, content))
        return 0;
    /* A recovered volume cannot have the history that the former volume's point was allowed to lack. */
    if (files == NULL || watched->data.is_taken_over || !oracle_bucket_is_retained(check->place, content) ||
        oracle_excuse(check->place.world, WORLD_EXCUSE_BUCKET_HISTORY_GAP, *files > 0) ||
        oracle_excuse(check->place.world, WORLD_EXCUSE_BUCKET_HISTORY_FREED, is_declared_freed(check, *op)))
        (void)hash_table_put(gaps, content);
    else if (watched->data.bucket.epoch == 1 || hash_table_get(gaps, content) == NULL)
        oracle_bucket_request_fail(
            check->bucket,
            "the newest recovery point lacks data of the retained history %s: %.*s, %llu bytes", check->when,
            (int)op->path.size, op->path.text, (unsigned long long)content->length);
    return 0;
}

static bool has_all_parts(const struct world_bucket *bucket, const char *address,
                          const struct bucket_point *point)
{
    for (uint64_t i = 0; i < point->archive.parts_n; i++) {
        char path[WORLD_BUCKET_PATH_SIZE];
        snprintf(path, sizeof path, "%s/%s", address, bucket_record_part_key(point, &point->parts[i]).text);
        if (objects_find(bucket, path) == NULL)
            return false;
    }
    return true;
}

void oracle_bucket_point_check_data(struct world_bucket *bucket, const char *address, const char *when)
{
    struct data_check check = {bucket, address, when, import_newest(bucket, address, when), {NULL, 0}, NULL};
    struct replica_buffer position;
    size_t reads = 0;
    if (check.imported == NULL)
        return;
    if (!has_all_parts(bucket, address, &check.imported->point))
        oracle_bucket_request_fail(bucket, "the newest recovery point lacks a part %s", when);
    check.place = find_volume(bucket, &check.imported->point.archive.volume);
    replica_buffer_init(&position);
    while (replica_map_walk(replica_volume_map(check.imported->volume), &position, SIZE_MAX, &reads,
                            check_content, &check) == REPLICA_E_AGAIN)
        reads = 0;
    replica_buffer_close(&position);
    if (check.place.world == NULL)
        return;
    for (size_t i = 0; i < place_watched(check.place)->deltas_n; i++) {
        check.delta = place_watched(check.place)->deltas[i];
        if (!check.delta->is_catalog)
            ledger_each_op(check.delta, check_history, &check);
    }
}

/* Events */

static void check_commits(struct world_bucket *bucket, const char *address, const char *when)
{
    const struct imported *imported = import_newest(bucket, address, when);
    if (imported == NULL)
        return;
    const struct place place = find_volume(bucket, &imported->point.archive.volume);
    if (place.world == NULL)
        return;
    oracle_mark(place.world, WORLD_MARK_BUCKET_POINT);
    compare_with_ledger(place, imported->volume, &imported->point.archive.stamp, &imported->point.vector);
}

void oracle_bucket_point_written(struct world_bucket *bucket, const char *address, const char *path)
{
    struct bucket_key key;
    if (bucket->is_tampered ||
        strcmp(oracle_bucket_point_newest(bucket, address, &key)->public.path, path) != 0)
        return;

    check_commits(bucket, address, "when it is written");
    oracle_bucket_point_check_data(bucket, address, "when it is written");
}

void oracle_bucket_point_flushed(struct world *world, const struct world_call *call)
{
    struct data_watched *data = &world->oracle->volumes[call->volume].data;
    struct bucket_key key;
    (void)replica_vector_join(&data->flushed, &call->oracle.floor);
    if (world->options.bucket->is_tampered)
        return;
    if (oracle_bucket_point_newest(world->options.bucket, data->bucket.address, &key) != NULL)
        check_commits(world->options.bucket, data->bucket.address, "after a FLUSH");
    else if (data->flushed.n > 0)
        world_fail(world, "node %zu confirms a FLUSH, but there is no recovery point", call->node);
}

void oracle_bucket_point_compare(struct world *origin, const struct replica_id *volume,
                                 const struct replica_volume *recovered)
{
    const struct replica_stamp any = {.hlc = UINT64_MAX};
    compare_with_ledger((struct place){origin, oracle_index(origin, volume)}, recovered, &any,
                        &(struct replica_vector){.n = 0});
}
