/* Where the data of a volume with a bucket is. The truth is what the bucket's objects really hold, whatever the catalog
 * says. */
#include "oracle/bucket.h"
#include "replica/origin.h"

#include <stdio.h>
#include <stdlib.h>

#define PATH(text) ((struct replica_path){(text), sizeof(text) - 1})

const struct replica_content_id *oracle_bucket_content_of(const struct replica_op *op)
{
    const struct replica_blob *blob = &op->entry.blob;
    return !op->tombstone && op->entry.kind == REPLICA_KIND_FILE && blob->kind == REPLICA_BLOB_CONTENT &&
                   blob->content.length > 0 && !replica_contents_origin_is(&blob->content)
               ? &blob->content
               : NULL;
}

bool oracle_bucket_is_exempt(const struct world_bucket *bucket, const struct replica_content_id *content)
{
    const bool is_exempt = bucket->is_tampered || hash_table_get(&bucket->oracle->lied, content) != NULL;
    for (size_t i = 0; i < bucket->worlds_n; i++)
        (void)oracle_excuse(bucket->worlds[i], WORLD_EXCUSE_BUCKET_LIE, is_exempt);
    return is_exempt;
}

/* In the bucket */

struct prefix {
    const struct world_bucket *bucket;
    const char *address;
};

static const struct body *find_body(const struct prefix *prefix, const struct replica_id *id)
{
    char key[REPLICA_CATALOG_KEY_SIZE], path[WORLD_BUCKET_PATH_SIZE];
    replica_catalog_object_key(id, key);
    snprintf(path, sizeof path, "%s/%s", prefix->address, key);
    const struct object *object = objects_find(prefix->bucket, path);
    return object == NULL ? NULL : object->body;
}

static bool is_backed(void *context, const struct replica_location *location)
{
    for (uint32_t i = 0; i < replica_catalog_parts(location); i++) {
        const struct replica_id object = replica_catalog_part(location, i).object;
        const struct body *body = find_body(context, &object);
        if (body == NULL || body->is_false)
            return false;
    }
    return true;
}

static bool is_any(void *context, const struct replica_location *location)
{
    (void)context;
    (void)location;
    return true;
}

/* A damaged map counts as covering: its node will come upon the damage too. */
static bool covers(const struct replica_volume *replica, const struct replica_content_id *content,
                   replica_catalog_filter_fn *counts, void *context)
{
    size_t reads = 0;
    bool result = true;
    (void)replica_catalog_covers(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                 content, &reads, counts, context, &result);
    return result;
}

bool oracle_bucket_covers(const struct replica_volume *replica, const struct replica_content_id *content)
{
    return covers(replica, content, is_any, NULL);
}

bool oracle_bucket_is_located(const struct world_bucket *bucket, const char *address,
                              const struct replica_volume *replica, const struct replica_content_id *content)
{
    return covers(replica, content, is_backed, &(struct prefix){bucket, address});
}

/* Searches all locations that were ever committed. */
static bool was_located(struct place place, const struct replica_content_id *content)
{
    const struct data_watched *data = &place_watched(place)->data;
    struct prefix prefix = {place.world->options.bucket, data->bucket.address};
    uint32_t end = 0, before;
    do {
        before = end;
        for (size_t i = 0; i < data->locations_n; i++) {
            const struct replica_extent *extent = &data->locations[i].extent;
            if (extent->first <= end && extent->first + extent->count > end &&
                replica_content_id_equal(&extent->content, content) &&
                is_backed(&prefix, &data->locations[i]))
                end = extent->first + extent->count;
        }
    } while (end > before);
    return end == replica_extent_slots(content->length);
}

/* On the voters */

static bool has_bytes(const struct node *node, const struct replica_content_id *content)
{
    return replica_contents_state(node->contents, content) >= REPLICA_CONTENTS_FILLED;
}

/* A node that is down cannot be asked, and one that has lost data to a fault is among the minority that may. */
static bool may_have(const struct node *node, const struct replica_content_id *content)
{
    return node->peer == NULL || node->has_lost_store || node->disk.lies || storage_has_failed(node) ||
           has_bytes(node, content);
}

static bool is_on_majority(struct place place, const struct replica_content_id *content)
{
    size_t n = 0;
    for (size_t at = 0; at < place.world->options.nodes && life_may_vote(place.world, at); at++)
        n += may_have(&place.world->nodes[at], content);
    return 2 * n > place_watched(place)->data.voters_min;
}

bool oracle_bucket_is_safe(struct place place, const struct replica_content_id *content)
{
    const struct world_bucket *bucket = place.world->options.bucket;
    const char *address = place_watched(place)->data.bucket.address;
    for (size_t at = 0; at < place.world->options.nodes && life_may_vote(place.world, at); at++) {
        const struct replica_volume *replica = oracle_replica(place.world, at, place.volume);
        if (replica != NULL && oracle_bucket_is_located(bucket, address, replica, content))
            return true;
    }
    return is_on_majority(place, content) || was_located(place, content);
}

bool oracle_bucket_is_retained(struct place place, const struct replica_content_id *content)
{
    const struct volume_watched *watched = place_watched(place);
    const uint64_t *files = hash_table_get(&watched->data.files, content);
    size_t keepers = 0;
    if (files != NULL && *files > 0)
        return true;
    if (watched->minting > 1) /* A new voter gets the versions of the history, but not their data. */
        return false;
    for (size_t at = 0; at < place.world->options.nodes; at++) {
        bool refers = false;
        if (!world_node_is_up(place.world, at) || !oracle_is_voter(place.world, at, place.volume))
            continue;
        (void)replica_map_refers(place.world->nodes[at].disk.map, &watched->id, content, &refers);
        if (!refers)
            return false;
        keepers++;
    }
    return keepers == watched->data.voters_min;
}

/* Commits */

struct winner {
    struct replica_stamp stamp;
    struct replica_content_id content; /* length 0: none */
};

struct committed {
    struct place place;
    const struct delta_seen *delta;
    size_t node; /* the first that has applied it */
};

static uint64_t *count_of(struct data_watched *data, const struct replica_content_id *content)
{
    return hash_table_put(&data->files, content);
}

/* Returns whether the op is the newest of its target. */
static bool note_winner(struct data_watched *data, const struct replica_stamp *stamp,
                        const struct replica_op *op, bool is_replaced)
{
    const struct replica_content_id *content = oracle_bucket_content_of(op);
    const struct replica_hash target = ledger_target_of(op);
    struct winner *winner = hash_table_put(&data->winners, &target);
    if (replica_stamp_compare(stamp, &winner->stamp) <= 0)
        return false;
    if (winner->content.length > 0)
        --*count_of(data, &winner->content);
    *winner = (struct winner){.stamp = *stamp};
    if (content != NULL)
        *count_of(data, content) += !is_replaced;
    if (content != NULL && !is_replaced)
        winner->content = *content;
    return true;
}

/* Whether the commit's writer never lies, and has written the op's file itself. */
static bool is_honest_put(const struct committed *committed, const struct replica_op *op)
{
    const struct world *world = committed->place.world;
    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *call = world->calls[i];
        const struct node *node = &world->nodes[call->node];
        if (call->bytes != NULL && replica_content_id_equal(&call->content, &op->entry.blob.content) &&
            replica_id_equal(&node->disk.store, &committed->delta->writer) && !node->bucket.has_lied &&
            replica_bytes_compare(call->path, strlen(call->path), op->path.text, op->path.size) == 0)
            return true;
    }
    return false;
}

static bool has_extent(const struct body *body, const struct replica_extent *wanted)
{
    for (size_t i = 0; i < body->extents_n; i++) {
        const struct replica_extent *extent = &body->extents[i];
        if (replica_content_id_equal(&extent->content, &wanted->content) && extent->first <= wanted->first &&
            extent->first + extent->count >= wanted->first + wanted->count &&
            extent->is_hole == wanted->is_hole &&
            replica_extent_part(extent, wanted->first, wanted->count).offset == wanted->offset)
            return true;
    }
    return false;
}

/* Whether the content reuses the location of an unchanged chunk, which a liar has uploaded for an earlier version. Its
 * writer does not upload that chunk again. */
static bool inherits_false_chunk(struct place place, const struct replica_content_id *content)
{
    const struct data_watched *data = &place_watched(place)->data;
    const struct prefix prefix = {place.world->options.bucket, data->bucket.address};

    for (size_t i = 0; i < data->locations_n; i++) {
        const struct replica_location *location = &data->locations[i];
        if (!replica_content_id_equal(&location->extent.content, content))
            continue;

        const struct body *body = find_body(&prefix, &location->object);
        if (body != NULL && body->is_false && !has_extent(body, &location->extent))
            return true;
    }
    return false;
}

/* A location may be inherited from another content that has the same chunks. */
static bool has_chunks(const struct world *world, const struct body *body,
                       const struct replica_extent *extent)
{
    const uint8_t *written = oracle_written_as(world, &extent->content);
    const struct replica_piece first = replica_extent_piece(extent->content.length, extent->first);
    const uint64_t size = replica_extent_size(extent);
    if (written == NULL || body->bytes.size < body->size)
        return true;
    return first.kind == REPLICA_PIECE_CHUNK && extent->offset + size <= body->size &&
           memcmp(body->bytes.data + extent->offset,
                  written + first.index * REPLICA_CHUNK_SIZE + replica_extent_prefix_size(&extent->prefix),
                  size) == 0;
}

static void check_prefix(struct world *world, const struct prefix *prefix,
                         const struct replica_location *location)
{
    const struct replica_extent *extent = &location->extent;
    const uint8_t *written = extent->prefix.n == 0 ? NULL : oracle_written_as(world, &extent->content);
    uint64_t at = extent->content.length - extent->content.length % REPLICA_CHUNK_SIZE;
    for (uint32_t i = 0; i < extent->prefix.n; at += extent->prefix.parts[i++].size) {
        const struct replica_object_range *part = &extent->prefix.parts[i];
        const struct body *body = find_body(prefix, &part->object);
        oracle_mark(world, WORLD_MARK_BUCKET_PREFIX);
        if (body != NULL && body->is_false && !replica_id_is_zero(&location->claimant))
            (void)hash_table_put(&prefix->bucket->oracle->lied, &extent->content);
        else if (body != NULL && written != NULL && body->bytes.size == body->size &&
                 !prefix->bucket->is_tampered &&
                 ((uint64_t)part->offset + part->size > body->size ||
                  memcmp(body->bytes.data + part->offset, written + at, part->size) != 0))
            world_fail(world, "the prefix of a location has other bytes than its chunk");
    }
}

static void check_location(const struct committed *committed, const struct replica_op *op)
{
    struct world *world = committed->place.world;
    const struct prefix prefix = {world->options.bucket,
                                  place_watched(committed->place)->data.bucket.address};
    struct replica_pack_reader reader;
    struct replica_location location;
    replica_pack_reader_init(&reader, op->entry.blob.data, op->entry.blob.size);
    if (replica_catalog_read_location(&reader, &location) != 0)
        return;
    const bool is_claim = !replica_id_is_zero(&location.claimant);
    const struct body *body = find_body(&prefix, &location.object);
    struct data_watched *data = &place_watched(committed->place)->data;
    data->locations =
        world_grow(data->locations, data->locations_n, &data->locations_capacity, sizeof location);
    data->locations[data->locations_n++] = location;
    if (body != NULL && body->is_false)
        (void)hash_table_put(&prefix.bucket->oracle->lied, &location.extent.content);
    check_prefix(world, &prefix, &location);
    oracle_mark(world, is_claim ? WORLD_MARK_BUCKET_CLAIMED : WORLD_MARK_BUCKET_VERIFIED);
    if (!is_claim && body != NULL && body->extents_n > 0 && !prefix.bucket->is_tampered &&
        !location.extent.is_hole &&
        (body->is_false ||
         !(has_extent(body, &location.extent) || has_chunks(world, body, &location.extent))))
        world_fail(world, "a location counts as verified, but its object has other bytes there");
}

/* A recovery replays old commits too, whose versions may have expired in the former volume. bucket_point.c checks those that
 * were retained. */
static bool is_recovered_history(const struct committed *committed, const struct replica_op *op)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const struct replica_volume *replica =
        oracle_replica(committed->place.world, committed->node, committed->place.volume);
    struct replica_version current;
    replica_version_init(&current);
    const bool is_history = place_watched(committed->place)->data.bucket.epoch > 1 &&
                            replica_map_get(replica_volume_map(replica), &name,
                                            replica_volume_state(replica)->applied_seq, &current) == 0 &&
                            replica_stamp_compare(&current.stamp, &committed->delta->stamp) > 0;
    replica_version_close(&current);
    return is_history;
}

static int look_at_committed_op(void *context, const struct replica_op *op)
{
    const struct committed *committed = context;
    struct world *world = committed->place.world;
    struct data_watched *data = &place_watched(committed->place)->data;
    const struct replica_content_id *content = oracle_bucket_content_of(op);
    if (op->target == REPLICA_TARGET_PATH && !op->tombstone &&
        replica_path_is_below(op->path, PATH(REPLICA_CATALOG_HOME "/locations")))
        check_location(committed, op);
    /* The ledger lacks the base of a recovered volume, against which a late commit may have lost. */
    const bool is_replaced = is_recovered_history(committed, op);
    if (!note_winner(data, &committed->delta->stamp, op, is_replaced) || content == NULL ||
        data->bucket.epoch == 0 || data->is_taken_over || world->options.bucket->is_tampered ||
        oracle_bucket_is_safe(committed->place, content) ||
        oracle_excuse(world, WORLD_EXCUSE_BUCKET_EXPIRED_HISTORY, is_replaced))
        return 0;

    const bool has_uploaded_all =
        is_honest_put(committed, op) && !inherits_false_chunk(committed->place, content);
    if (!oracle_bucket_is_exempt(world->options.bucket, content) || has_uploaded_all)
        world_fail(world, "%.*s is committed, but its data is neither in the bucket nor on a majority",
                   (int)op->path.size, op->path.text);
    return 0;
}

void oracle_bucket_applied(struct world *world, size_t node, struct delta_seen *delta)
{
    if (world->options.bucket == NULL || delta->is_applied)
        return;
    delta->is_applied = true;
    ledger_read_ops(world, node, delta);
    ledger_each_op(delta, look_at_committed_op, &(struct committed){{world, delta->volume}, delta, node});
}

/* Backlogs */

#define REVIEW_MS 1000 /* between searches for the references of a backlog */

void oracle_bucket_held(struct world *world, size_t node, size_t volume,
                        const struct replica_content_id *content)
{
    struct backlog_seen *backlog = &world->oracle->volumes[volume].nodes[node].backlog;
    bool is_kept = true;
    if (world->options.bucket == NULL)
        return;
    /* Bytes that have outlived their versions are only cached. */
    (void)replica_map_refers(world->nodes[node].disk.map, &world->oracle->volumes[volume].id, content,
                             &is_kept);
    for (size_t i = backlog->n; i > 0 && !is_kept; i--)
        if (replica_content_id_equal(&backlog->contents[i - 1].id, content))
            backlog->contents[i - 1] = backlog->contents[--backlog->n];
    if (!has_bytes(&world->nodes[node], content) ||
        oracle_bucket_covers(oracle_replica(world, node, volume), content))
        return;
    backlog->contents =
        world_grow(backlog->contents, backlog->n, &backlog->capacity, sizeof *backlog->contents);
    backlog->contents[backlog->n++] = (struct backlog_content){.id = *content};
}

static int stop_at_name(void *context, struct replica_path path)
{
    (void)context;
    (void)path;
    return 1;
}

static void check_dropped(struct world *world, size_t node, const struct replica_volume *replica,
                          const struct replica_content_id *content, bool had_fault)
{
    if (replica_map_reference_current_names(replica_volume_map(replica), content, stop_at_name, NULL) != 1)
        return;
    if (covers(replica, content, replica_catalog_is_verified, NULL))
        oracle_mark(world, WORLD_MARK_BUCKET_VOTER_DROPPED);
    else if (!oracle_excuse(world, WORLD_EXCUSE_BUCKET_DROPPED_BY_FAULT, had_fault))
        world_fail(world, "node %zu votes, and drops bytes that no verified location covers", node);
}

/* Bytes that have outlived their versions are only cached, even if a later commit uploads them again. */
static void forget_expired(const struct world *world, size_t at, size_t volume, struct backlog_seen *backlog)
{
    if (world->now_ms < backlog->reviewed_ms + REVIEW_MS)
        return;
    backlog->reviewed_ms = world->now_ms;

    for (size_t i = backlog->n; i > 0; i--) {
        struct backlog_content *content = &backlog->contents[i - 1];
        bool is_referenced;

        if (replica_map_refers(world->nodes[at].disk.map, &world->oracle->volumes[volume].id, &content->id,
                               &is_referenced) != 0)
            continue;

        if (is_referenced)
            content->was_referenced = true;
        else if (content->was_referenced)
            *content = backlog->contents[--backlog->n];
    }
}

static void look_at_backlog(struct world *world, size_t at, size_t volume)
{
    const struct node *node = &world->nodes[at];
    struct backlog_seen *backlog = &world->oracle->volumes[volume].nodes[at].backlog;
    struct replica_contents_totals totals;
    replica_contents_totals(node->disk.contents, &totals);
    const bool is_same_life = backlog->life == node->life;
    const bool has_changed = !is_same_life || totals.bytes != backlog->bytes;
    const bool had_fault = !is_same_life || node->disk.lies || storage_has_failed(node);
    const bool must_keep = oracle_is_voter(world, at, volume) &&
                           !oracle_is_deleted(world, at, &world->oracle->volumes[volume].id);
    backlog->life = node->life;
    backlog->bytes = totals.bytes;
    forget_expired(world, at, volume, backlog);
    for (size_t i = backlog->n; i > 0 && has_changed; i--) {
        if (has_bytes(node, &backlog->contents[i - 1].id))
            continue;
        if (must_keep)
            check_dropped(world, at, oracle_replica(world, at, volume), &backlog->contents[i - 1].id,
                          had_fault);
        backlog->contents[i - 1] = backlog->contents[--backlog->n];
    }
}

void oracle_bucket_look(struct world *world, size_t node, size_t volume)
{
    struct volume_watched *watched = &world->oracle->volumes[volume];
    if (world->options.bucket == NULL || oracle_replica(world, node, volume) == NULL)
        return;
    const struct gossip_volume *entry =
        gossip_control_volume(gossip_peer_control(world->nodes[node].peer), &watched->id);
    if (entry == NULL)
        return;
    if (entry->bucket.epoch > 0 && !watched->data.bucket.is_fenced)
        watched->data.bucket = entry->bucket;
    oracle_bucket_erase_look((struct place){world, volume}, entry);
    if (entry->configuration.voters_n < watched->data.voters_min)
        watched->data.voters_min = entry->configuration.voters_n;
    if (watched->nodes[node].backlog.n > 0)
        look_at_backlog(world, node, volume);
}

void oracle_bucket_watch(struct data_watched *data)
{
    data->voters_min = GOSSIP_VOTERS_MAX;
    data->winners = (struct hash_table){.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(struct winner)};
    data->files =
        (struct hash_table){.key_size = sizeof(struct replica_content_id), .value_size = sizeof(uint64_t)};
}

void oracle_bucket_unwatch(struct volume_watched *watched, size_t nodes)
{
    hash_table_close(&watched->data.winners);
    hash_table_close(&watched->data.files);
    free(watched->data.locations);
    for (size_t i = 0; i < nodes; i++)
        free(watched->nodes[i].backlog.contents);
}

/* The bucket's own */

struct oracle_bucket *oracle_bucket_new(void)
{
    struct oracle_bucket *oracle = calloc(1, sizeof *oracle);
    if (oracle == NULL)
        abort();
    oracle->bodies = (struct hash_table){.key_size = REPLICA_HASH_SIZE, .value_size = REPLICA_HASH_SIZE};
    oracle->uploads = (struct hash_table){.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(uint64_t)};
    oracle->doomed = oracle->uploads;
    oracle->scans = oracle->uploads;
    oracle->void_points = oracle->uploads;
    oracle->announced = (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(uint64_t)};
    oracle->history_gaps =
        (struct hash_table){.key_size = sizeof(struct replica_content_id), .value_size = sizeof(uint64_t)};
    oracle->lied =
        (struct hash_table){.key_size = sizeof(struct replica_content_id), .value_size = sizeof(uint64_t)};
    return oracle;
}

void oracle_bucket_destroy(struct oracle_bucket **oracle)
{
    hash_table_close(&(*oracle)->bodies);
    hash_table_close(&(*oracle)->uploads);
    hash_table_close(&(*oracle)->doomed);
    hash_table_close(&(*oracle)->scans);
    hash_table_close(&(*oracle)->void_points);
    hash_table_close(&(*oracle)->announced);
    hash_table_close(&(*oracle)->history_gaps);
    hash_table_close(&(*oracle)->lied);
    oracle_bucket_import_close(&(*oracle)->newest);
    free(*oracle);
    *oracle = NULL;
}
