/* Once all faults are over, a volume's bucket catches up: a FLUSH succeeds, the lag is zero, the voters' catalog locates all
 * files, and collections leave little more than what is referenced. */
#include "oracle/bucket.h"

#include "gossip/bucket_status.h"

#include <stdio.h>

#define PATIENCE_MS     300000 /* for each of these */
#define PAUSE_MS        2000   /* between attempts */
#define GARBAGE_PERCENT 30

static size_t find_voter(struct place place)
{
    for (size_t at = 0; at < place.world->options.nodes; at++)
        if (oracle_replica(place.world, at, place.volume) != NULL &&
            oracle_is_voter(place.world, at, place.volume))
            return at;
    return 0;
}

static struct world_call *ask_voter(struct place place, enum gossip_bucket_request_kind kind)
{
    struct world_call *call =
        world_bucket_ask(place.world, find_voter(place), &place_watched(place)->id, kind);
    (void)world_call_wait(place.world, call);
    return call;
}

static const char *why_not_flushed(struct place place)
{
    const int code = ask_voter(place, GOSSIP_BUCKET_FLUSH)->code;
    return code == 0 ? NULL : code == WORLD_GONE ? "its node is gone" : replica_error_text(code);
}

static const char *why_lagging(struct place place)
{
    const struct world_call *call = ask_voter(place, GOSSIP_BUCKET_STATUS);
    struct replica_pack_reader reader;
    struct gossip_bucket_status status;
    replica_pack_reader_init(&reader, call->answer.data, call->answer.size);
    if (call->code != 0 || gossip_bucket_status_read(&reader, &status) != 0)
        return "there is no status";
    return status.lag_commits > 0 ? "commits lag" : status.backlog_bytes > 0 ? "there is a backlog" : NULL;
}

static int check_located(void *context, const struct replica_content_id *content)
{
    const struct place *place = context;
    const struct world_bucket *bucket = place->world->options.bucket;
    return !oracle_bucket_is_exempt(bucket, content) &&
           !oracle_bucket_is_located(bucket, place_watched(*place)->data.bucket.address,
                                     oracle_replica(place->world, find_voter(*place), place->volume),
                                     content);
}

static const char *why_unlocated(struct place place)
{
    const struct replica_volume *replica = oracle_replica(place.world, find_voter(place), place.volume);
    struct replica_buffer position;
    int rv = REPLICA_E_AGAIN;
    replica_buffer_init(&position);
    while (replica != NULL && rv == REPLICA_E_AGAIN)
        rv = replica_map_walk(replica_volume_map(replica), &position, SIZE_MAX, &(size_t){0}, check_located,
                              &place);
    replica_buffer_close(&position);
    return rv == 0 ? NULL : "a file is not in the bucket";
}

static bool is_referenced(struct place place, const struct replica_content_id *content)
{
    bool refers = false;
    for (size_t at = 0; at < place.world->options.nodes && !refers; at++)
        if (world_node_is_up(place.world, at) && oracle_is_voter(place.world, at, place.volume))
            (void)replica_map_refers(place.world->nodes[at].disk.map, &place_watched(place)->id, content,
                                     &refers);
    return refers;
}

/* Indexes count on neither side, because the files of a simulation are tiny. */
static const char *why_too_large(struct place place)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    struct hash_table seen = {.key_size = sizeof(struct replica_content_id), .value_size = sizeof(uint64_t)};
    char prefix[WORLD_BUCKET_PATH_SIZE];
    uint64_t stored = 0, referenced = 0;
    (void)ask_voter(place, GOSSIP_BUCKET_COLLECT);
    snprintf(prefix, sizeof prefix, "%s/" REPLICA_CATALOG_DATA, place_watched(place)->data.bucket.address);
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++)
        for (size_t i = 0; i < bucket->objects[at].body->extents_n; i++) {
            const struct replica_extent *extent = &bucket->objects[at].body->extents[i];
            stored += replica_extent_size(extent);
            if (hash_table_get(&seen, &extent->content) == NULL && is_referenced(place, &extent->content))
                referenced += extent->content.length;
            (void)hash_table_put(&seen, &extent->content);
        }
    hash_table_close(&seen);
    world_trace(place.world, "the bucket has %llu bytes of data, and %llu are referenced",
                (unsigned long long)stored, (unsigned long long)referenced);
    return stored * 100 <= referenced * (100 + GARBAGE_PERCENT) ? NULL : "it has too much garbage";
}

static void await(struct place place, const char *what, const char *(*why_not)(struct place place))
{
    const uint64_t until_ms = world_now(place.world) + PATIENCE_MS;
    const char *why = NULL;
    while (!place.world->failed && (why = why_not(place)) != NULL && world_now(place.world) < until_ms)
        world_run_for(place.world, PAUSE_MS);
    if (why != NULL)
        world_fail(place.world, "the bucket does not %s: %s", what, why);
}

bool oracle_bucket_end(struct world *world, bool shrinks)
{
    for (struct place place = {world, 0}; place.volume < world->oracle->volumes_n && !world->failed;
         place.volume++) {
        const struct volume_watched *watched = place_watched(place);
        if (watched->data.bucket.epoch == 0 || watched->data.is_taken_over ||
            oracle_is_deleted(world, find_voter(place), &watched->id))
            continue;
        await(place, "take a FLUSH", why_not_flushed);
        await(place, "catch up", why_lagging);
        if (shrinks)
            await(place, "shrink", why_too_large);
        await(place, "get all data", why_unlocated);
    }
    return !world->failed;
}
