/* The erasure of a deleted volume ends, and leaves none of the objects that its prefix had when it began, and no metadata. bucket_request.c checks
 * that it deletes nothing else. */
#include "oracle/bucket.h"

#include "replica/number.h"

#include <stdio.h>
#include <string.h>

#define PATIENCE_MS 300000

static struct replica_hash key_of(const char *path)
{
    struct replica_hash key;
    replica_merkle_hash_bytes(path, strlen(path), &key);
    return key;
}

static void write_prefix(const struct data_watched *data, char ret_prefix[WORLD_BUCKET_PATH_SIZE])
{
    snprintf(ret_prefix, WORLD_BUCKET_PATH_SIZE, "%s/", data->bucket.address);
}

/* A volume that has not won its prefix yet has written nothing but its claim, and may not erase it. */
static bool has_owner(const struct world_bucket *bucket, const char *prefix)
{
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const char *text = bucket->objects[at].public.path + strlen(prefix);
        struct bucket_key key;
        if (bucket_key_parse(text, strlen(text), &key) && key.kind == BUCKET_KEY_OWNER)
            return true;
    }
    return false;
}

static void doom_objects(struct world_bucket *bucket, struct data_watched *data)
{
    char prefix[WORLD_BUCKET_PATH_SIZE];

    write_prefix(data, prefix);
    data->lacks_owner = !has_owner(bucket, prefix);
    if (data->lacks_owner)
        return;

    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const struct world_object *object = &bucket->objects[at].public;
        const struct replica_hash key = key_of(object->path);
        *(uint64_t *)hash_table_put(&bucket->oracle->doomed, &key) = object->modified_ms;
    }
}

void oracle_bucket_erase_look(struct place place, const struct gossip_volume *entry)
{
    struct data_watched *data = &place_watched(place)->data;

    if (entry->bucket.erasure != GOSSIP_ERASURE_NONE)
        data->was_scheduled = true;
    if (entry->bucket.erasure != GOSSIP_ERASURE_RUNNING || data->is_erasing)
        return;

    data->is_erasing = true;
    doom_objects(place.world->options.bucket, data);
}

/* Late points */

static bool has_mark(const struct world_bucket *bucket, const char *address, uint64_t epoch)
{
    char prefix[WORLD_BUCKET_PATH_SIZE];
    snprintf(prefix, sizeof prefix, "%s/%s", address, bucket_key_directory(BUCKET_KEY_ERASED));

    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const char *text = bucket->objects[at].public.path + strlen(address) + 1;
        struct bucket_key mark;

        if (bucket_key_parse(text, strlen(text), &mark) && mark.kind == BUCKET_KEY_ERASED &&
            mark.epoch >= epoch)
            return true;
    }
    return false;
}

/* Returns the world of a volume in that prefix whose erasure has begun, or NULL. */
static const struct world *find_erasure(const struct world_bucket *bucket, const char *prefix)
{
    char erased[WORLD_BUCKET_PATH_SIZE];

    for (size_t i = 0; i < bucket->worlds_n; i++) {
        const struct world *world = bucket->worlds[i];

        for (size_t at = 0; at < world->oracle->volumes_n; at++) {
            const struct data_watched *data = &world->oracle->volumes[at].data;

            write_prefix(data, erased);
            if (data->is_erasing && strcmp(erased, prefix) == 0)
                return world;
        }
    }
    return NULL;
}

/* An erasure ends by deleting its mark and the owner. A later scan could delete nothing, so it does not count. */
void oracle_bucket_erase_found_empty(struct world_bucket *bucket, const struct request *request)
{
    char prefix[WORLD_BUCKET_PATH_SIZE];

    snprintf(prefix, sizeof prefix, "%.*s", (int)request->address_size, request->path);
    if (find_erasure(bucket, prefix) == NULL || !has_owner(bucket, prefix))
        return;

    const struct replica_hash key = key_of(request->path);
    *(uint64_t *)hash_table_put(&bucket->oracle->scans, &key) = bucket->now_ms;
}

/* Whether the network was holding the request for that path when the erasure last scanned its directory. No erasure can prevent such
 * an object. But a node that sends a request after the scan has failed to stop writing, even if that request is delayed too. */
static bool has_passed_scan(const struct world_bucket *bucket, const char *path, size_t prefix_size,
                            uint64_t left_ms)
{
    char directory[WORLD_BUCKET_PATH_SIZE];
    const size_t size = prefix_size + strcspn(path + prefix_size, "/") + 1;

    snprintf(directory, sizeof directory, "%.*s", (int)size, path);
    const struct replica_hash key = key_of(directory);
    const uint64_t *scanned_ms = hash_table_get(&bucket->oracle->scans, &key);
    return left_ms != 0 && scanned_ms != NULL && left_ms <= *scanned_ms;
}

static bool comes_after_erasure(const struct world_bucket *bucket, const struct request *request)
{
    char prefix[WORLD_BUCKET_PATH_SIZE];

    snprintf(prefix, sizeof prefix, "%.*s", (int)request->address_size, request->path);
    const struct world *world = find_erasure(bucket, prefix);
    if (world == NULL || has_owner(bucket, prefix))
        return false;

    return oracle_excuse(world, WORLD_EXCUSE_BUCKET_ERASURE_OVERTAKEN,
                         has_passed_scan(bucket, request->path, request->address_size, request->left_ms));
}

bool oracle_bucket_erase_voids(struct world_bucket *bucket, const char *address,
                               const struct request *request, const struct bucket_key *point)
{
    if (!has_mark(bucket, address, point->epoch) && !comes_after_erasure(bucket, request))
        return false;

    const struct replica_hash key = key_of(request->path);
    (void)hash_table_put(&bucket->oracle->void_points, &key);
    return true;
}

bool oracle_bucket_erase_is_void(const struct world_bucket *bucket, const char *path)
{
    if (bucket->oracle->void_points.set.n == 0)
        return false;

    const struct replica_hash key = key_of(path);
    return hash_table_get(&bucket->oracle->void_points, &key) != NULL;
}

/* The end */

static const struct gossip_volume *find_entry(struct place place, size_t node)
{
    const struct gossip_peer *peer = world_peer(place.world, node);
    if (peer == NULL)
        return NULL;
    return gossip_control_volume(gossip_peer_control(peer), &place_watched(place)->id);
}

/* A volume whose erasure has begun cannot be undeleted, so it has to leave every registry. */
static bool has_ended(void *context)
{
    const struct place *place = context;

    for (size_t node = 0; node < place->world->options.nodes; node++) {
        const struct gossip_volume *entry = find_entry(*place, node);
        if (entry != NULL &&
            (entry->bucket.erasure != GOSSIP_ERASURE_NONE || place_watched(*place)->data.is_erasing))
            return false;
    }
    return true;
}

/* The oracles do not watch a volume whose creation was never answered, but it can take over an erased prefix. */
static bool has_other_owner(struct place place)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    char prefix[WORLD_BUCKET_PATH_SIZE];

    write_prefix(&place_watched(place)->data, prefix);
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const char *text = bucket->objects[at].public.path + strlen(prefix);
        struct bucket_key key;

        if (bucket_key_parse(text, strlen(text), &key) && key.kind == BUCKET_KEY_OWNER &&
            !replica_id_equal(&key.id, &place_watched(place)->id))
            return true;
    }
    return false;
}

/* Plans attach buckets by name, so two volumes can get the same prefix. An erasure then stops. */
static bool is_contested(struct place place)
{
    const struct oracle *oracle = place.world->oracle;
    const struct data_watched *data = &place_watched(place)->data;

    for (size_t i = 0; i < oracle->volumes_n; i++)
        if (i != place.volume && strcmp(oracle->volumes[i].data.bucket.address, data->bucket.address) == 0)
            return true;
    return data->is_taken_over || has_other_owner(place);
}

/* Points and their parts have file names. */
static bool is_metadata(const char *text)
{
    struct bucket_key key;
    return bucket_key_parse(text, strlen(text), &key) &&
           (key.kind == BUCKET_KEY_POINT || key.kind == BUCKET_KEY_PART);
}

/* Another upload that arrives after the erasure stays, even if it has the name of an erased object. */
static void check_erased(struct place place, bool keeps_claims)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    char prefix[WORLD_BUCKET_PATH_SIZE];

    write_prefix(&place_watched(place)->data, prefix);
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const struct world_object *object = &bucket->objects[at].public;
        const char *claims = bucket_key_directory(BUCKET_KEY_CLAIM);
        if (keeps_claims && strncmp(object->path + strlen(prefix), claims, strlen(claims)) == 0)
            continue;

        const struct replica_hash key = key_of(object->path);
        const uint64_t *modified_ms = hash_table_get(&bucket->oracle->doomed, &key);
        const bool is_doomed = modified_ms != NULL && *modified_ms == object->modified_ms;
        if (!is_doomed && !is_metadata(object->path + strlen(prefix)))
            continue;

        /* An erasure that keeps its claims scans again and again, so no request can overtake it. */
        if (is_doomed || keeps_claims ||
            !oracle_excuse(
                place.world, WORLD_EXCUSE_BUCKET_ERASURE_OVERTAKEN,
                has_passed_scan(bucket, object->path, strlen(prefix), bucket->objects[at].left_ms)))
            world_fail(place.world, "an erasure has ended, and left %s", object->path);
    }
    oracle_mark(place.world, WORLD_MARK_BUCKET_ERASED);
}

/* A leader with a fast clock dates a deletion in the future, and the time for undeleting begins only then. */
static uint64_t ms_until_deletion(struct place place)
{
    uint64_t ms = 0;

    for (size_t node = 0; node < place.world->options.nodes; node++) {
        const struct gossip_volume *entry = find_entry(place, node);
        if (entry != NULL && entry->deleted)
            ms = replica_max(ms, replica_excess(entry->deleted_ms, world_time(place.world, node).wall_ms));
    }
    return ms;
}

/* The voters cannot tell a prefix that they never won from one on another server, so they keep reporting it. That needs a commit,
 * because a volume without any has nothing to erase on any server. */
static bool may_be_on_other_server(struct place place)
{
    const struct data_watched *data = &place_watched(place)->data;
    if (!data->lacks_owner || data->has_won)
        return false;

    for (size_t node = 0; node < place.world->options.nodes; node++) {
        const struct replica_volume *replica = oracle_replica(place.world, node, place.volume);
        if (replica == NULL || !oracle_is_voter(place.world, node, place.volume))
            continue;

        const struct replica_vector *stored = &replica_volume_state(replica)->stored;
        if (stored->n > 0 || stored->since > 0)
            return true;
    }
    return false;
}

static bool await_end(struct place place)
{
    return world_run_until(place.world, has_ended, &place, ms_until_deletion(place) + PATIENCE_MS);
}

void oracle_bucket_erase_end(struct place place)
{
    const struct data_watched *data = &place_watched(place)->data;
    if (!data->was_scheduled)
        return;

    bool is_pending = !await_end(place);
    if (is_pending &&
        oracle_excuse(place.world, WORLD_EXCUSE_BUCKET_NEVER_OWNED, may_be_on_other_server(place)))
        return;

    /* The voters cannot tell a lost voter from one that will return and write a point. Until it is replaced, they keep the claims. */
    if (is_pending && data->is_erasing && repeat_has_lost_voter(place.world, place.volume)) {
        if (!is_contested(place))
            check_erased(place, true);
        (void)repeat_replace_lost_voters(place.world, place.volume);
        is_pending = !await_end(place);
    }

    if (is_pending)
        world_fail(place.world, "the erasure of a deleted volume does not end");
    else if (!data->is_erasing)
        oracle_mark(place.world, WORLD_MARK_BUCKET_ERASURE_CANCELLED);
    else if (!is_contested(place))
        check_erased(place, false);
}
