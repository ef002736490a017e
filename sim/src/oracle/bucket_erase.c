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

/* An erasure ends by deleting its mark and the owner. Returns the world of the erased volume, or NULL. */
static const struct world *find_ended_erasure(const struct world_bucket *bucket,
                                              const struct request *request)
{
    char prefix[WORLD_BUCKET_PATH_SIZE], erased[WORLD_BUCKET_PATH_SIZE];

    snprintf(prefix, sizeof prefix, "%.*s", (int)request->address_size, request->path);
    if (has_owner(bucket, prefix))
        return NULL;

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

bool oracle_bucket_erase_has_ended(const struct world_bucket *bucket, const struct request *request)
{
    return find_ended_erasure(bucket, request) != NULL;
}

/* A request that the network has held until the end of an erasure still arrives. But a node that sends one
 * afterwards has failed to stop writing, even if that request is delayed too. */
static bool comes_after_erasure(const struct world_bucket *bucket, const struct request *request)
{
    if (!request->was_in_flight)
        return false;

    const struct world *world = find_ended_erasure(bucket, request);
    return world != NULL && oracle_excuse(world, WORLD_EXCUSE_BUCKET_ERASURE_OVERTAKEN, true);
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

/* Whether a registry names a voter whose store no longer exists. Some plans never replace voters. */
static bool has_lost_voter(struct place place)
{
    for (size_t node = 0; node < place.world->options.nodes; node++) {
        const struct gossip_volume *entry = find_entry(place, node);
        if (entry == NULL)
            continue;

        size_t found_n = 0;
        for (size_t at = 0; at < place.world->options.nodes; at++) {
            const struct replica_id store = world_store(place.world, at);
            found_n += gossip_configuration_is_voter(&entry->configuration, &store);
        }
        return found_n < entry->configuration.voters_n;
    }
    return false;
}

/* A voter that has stopped writing cannot take back a request that the network still holds. */
static bool came_too_late(struct place place, size_t at)
{
    return oracle_excuse(place.world, WORLD_EXCUSE_BUCKET_ERASURE_OVERTAKEN,
                         place.world->options.bucket->objects[at].was_in_flight);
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
        if (is_doomed || (is_metadata(object->path + strlen(prefix)) && !came_too_late(place, at)))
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

void oracle_bucket_erase_end(struct place place)
{
    const struct data_watched *data = &place_watched(place)->data;
    if (!data->was_scheduled)
        return;

    const uint64_t patience_ms = ms_until_deletion(place) + PATIENCE_MS;
    const bool is_pending = !world_run_until(place.world, has_ended, &place, patience_ms);

    /* The voters cannot tell a prefix that they never won from one on another server, so they keep reporting it. */
    if (is_pending && oracle_excuse(place.world, WORLD_EXCUSE_BUCKET_NEVER_OWNED, data->lacks_owner))
        return;

    /* Nor can they tell a lost voter from one that will return and write a point. All but the claims must be gone. */
    if (is_pending && !oracle_excuse(place.world, WORLD_EXCUSE_BUCKET_ERASURE_WAITS,
                                     data->is_erasing && has_lost_voter(place))) {
        world_fail(place.world, "the erasure of a deleted volume does not end");
        return;
    }

    if (!data->is_erasing)
        oracle_mark(place.world, WORLD_MARK_BUCKET_ERASURE_CANCELLED);
    else if (!is_contested(place))
        check_erased(place, is_pending);
}
