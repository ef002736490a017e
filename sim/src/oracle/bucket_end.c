/* Once all faults are over, a volume's bucket catches up: a FLUSH succeeds, the lag is zero, the voters' catalog locates all
 * files, and collections leave little more than what is referenced. */
#include "oracle/bucket.h"

#include "gossip/bucket_status.h"
#include "gossip/quorum.h"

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
    return !oracle_bucket_is_located(bucket, place_watched(*place)->data.bucket.address,
                                     oracle_replica(place->world, find_voter(*place), place->volume),
                                     content) &&
           !oracle_bucket_is_exempt(bucket, content);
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

/* Need records do not count, because no commit is in flight. */
static bool is_referenced(struct place place, const struct replica_content_id *content)
{
    const struct replica_id *id = &place_watched(place)->id;
    bool refers = false;
    for (size_t at = 0; at < place.world->options.nodes && !refers; at++) {
        const struct node *node = &place.world->nodes[at];
        if (node->peer == NULL || !oracle_is_voter(place.world, at, place.volume))
            continue;
        (void)replica_map_refers(node->disk.map, id, content, &refers);
        if (!refers)
            (void)replica_view_table_refers(gossip_peer_views(node->peer), id, content, &refers);
    }
    return refers || open_has_file(place.world, id, content);
}

static bool is_needed(struct place place, const struct replica_content_id *content)
{
    bool needs = false;
    for (size_t at = 0; at < place.world->options.nodes && !needs; at++)
        if (world_node_is_up(place.world, at) && oracle_is_voter(place.world, at, place.volume))
            (void)replica_volume_need_exists(place.world->nodes[at].disk.log, &place_watched(place)->id,
                                             content, &needs);
    return needs;
}

struct sum {
    struct place place;
    struct replica_content_id last;
    uint64_t bytes;
    bool has_need; /* A voter has a need record for an unreferenced content. */
};

static int add_referenced(void *context, const struct replica_location *location)
{
    struct sum *sum = context;
    const struct replica_content_id *content = &location->extent.content;
    if (!is_referenced(sum->place, content)) {
        sum->has_need = sum->has_need || is_needed(sum->place, content);
        return 0;
    }
    if (!replica_content_id_equal(content, &sum->last))
        sum->bytes += content->length;
    sum->last = *content;
    /* The collector keeps an object with an earlier part of a chunk if moving that chunk would upload about as much as it frees. */
    sum->bytes += location->extent.prefix.n *
                  (content->length < REPLICA_CHUNK_SIZE ? content->length : REPLICA_CHUNK_SIZE);
    return 0;
}

static struct sum sum_referenced(struct place place)
{
    const struct replica_volume *replica = oracle_replica(place.world, find_voter(place), place.volume);
    struct replica_buffer position = {.size = 0};
    struct sum sum = {.place = place};
    if (replica != NULL)
        (void)replica_catalog_scan_locations(replica_volume_map(replica),
                                             replica_volume_state(replica)->applied_seq, &position, SIZE_MAX,
                                             &(size_t){0}, add_referenced, &sum);
    replica_buffer_close(&position);
    return sum;
}

/* Returns a referenced content in a liar's object of which the bucket has no correct copy, or NULL. The collector can neither
 * repack such an object, because the data fails its verification, nor delete it. */
static const struct replica_content_id *find_spoiled(struct place place, const char *prefix)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    const struct replica_volume *replica = oracle_replica(place.world, find_voter(place), place.volume);

    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const struct body *body = bucket->objects[at].body;

        for (size_t i = 0; body->is_false && replica != NULL && i < body->extents_n; i++)
            if (is_referenced(place, &body->extents[i].content) &&
                !oracle_bucket_is_located(bucket, place_watched(place)->data.bucket.address, replica,
                                          &body->extents[i].content))
                return &body->extents[i].content;
    }
    return NULL;
}

/* Repairs a lost file as a user would, by writing its bytes again on a node that does not lie. The caller tries again after a failure. */
static void write_again(struct place place, struct replica_content_id content)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    const size_t node = find_voter(place);
    struct gossip_peer_request closing = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    const uint8_t *bytes = NULL;
    char path[32];

    for (size_t i = 0; i < bucket->worlds_n && bytes == NULL; i++)
        bytes = oracle_written_as(bucket->worlds[i], &content);
    if (bytes == NULL || world_view_open(place.world, node, &place_watched(place)->id, &closing.view) != 0)
        return;

    snprintf(path, sizeof path, "again-%zu", place.world->calls_n);
    if (world_edit_put(place.world, node, &closing.view, path, bytes, (size_t)content.length) == 0)
        (void)world_view_commit(place.world, node, &closing.view);
    if (world_node_is_up(place.world, node))
        (void)world_call_wait(place.world, world_call_request(place.world, node, &closing));
    (void)ask_voter(place, GOSSIP_BUCKET_FLUSH);
}

/* Indexes count on neither side, because the files of a simulation are tiny. */
static const char *why_too_large(struct place place)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    char prefix[WORLD_BUCKET_PATH_SIZE];
    uint64_t stored = 0;
    (void)ask_voter(place, GOSSIP_BUCKET_COLLECT);
    snprintf(prefix, sizeof prefix, "%s/" REPLICA_CATALOG_DATA, place_watched(place)->data.bucket.address);
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++) {
        const struct body *body = bucket->objects[at].body;
        for (size_t i = 0; i < body->extents_n; i++)
            stored += replica_extent_size(&body->extents[i]);
    }
    const struct sum referenced = sum_referenced(place);
    world_trace(place.world, "the bucket has %llu bytes of data, and %llu are referenced",
                (unsigned long long)stored, (unsigned long long)referenced.bytes);
    if (stored * 100 <= referenced.bytes * (100 + GARBAGE_PERCENT))
        return NULL;

    const struct replica_content_id *spoiled = find_spoiled(place, prefix);
    if (spoiled != NULL) {
        write_again(place, *spoiled);
        return "a false upload cannot be collected";
    }
    return referenced.has_need ? "need records keep its garbage" : "it has too much garbage";
}

/* The proposal of a writer that never returns keeps its data until its lease ends. */
static void outwait_proposals(struct place place)
{
    const uint64_t until_ms = world_now(place.world) + GOSSIP_LEASE_MS;
    while (!place.world->failed && world_now(place.world) < until_ms && why_too_large(place) != NULL &&
           sum_referenced(place).has_need)
        world_run_for(place.world, PAUSE_MS);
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
        oracle_bucket_erase_end(place);
        if (watched->data.bucket.epoch == 0 || watched->data.is_taken_over ||
            oracle_is_deleted(world, find_voter(place), &watched->id))
            continue;
        await(place, "take a FLUSH", why_not_flushed);
        await(place, "catch up", why_lagging);
        if (shrinks) {
            (void)repeat_replace_lost_voters(world, place.volume); /* A deletion needs every voter. */
            outwait_proposals(place);
            await(place, "shrink", why_too_large);
        }
        await(place, "get all data", why_unlocated);
    }
    return !world->failed;
}
