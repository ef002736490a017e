/* A cache whose credential is scoped to one volume gets neither the data nor the name of another one, and still writes its own. */
#include "bucket_support.h"

#include "gossip/scope.h"
#include "peer/peer.h"
#include "replica/merkle.h"
#include "sim/purge.h"
#include "world/inside.h"

#include <stdio.h>

#define VOTERS 3
#define CACHE  3
#define SMALL  ((size_t)100000) /* one chunk, and too large for a commit's record */
#define LARGE  ((size_t)1200000)

struct scene {
    struct world *world;
    struct world_bucket *bucket; /* of the cache's own volume; NULL: it has none */
    struct gossip_principal scoped;
    struct replica_id own, other;
    struct replica_id cache_view, own_view, other_view; /* The last two are on node 0. */
};

enum { WITH_BUCKET = 1 };

static void begin_scene_with(struct scene *scene, uint64_t seed, unsigned flags)
{
    struct world_bucket_options bucket;
    struct world_options options;
    struct replica_hash hash;

    world_options_default(&options);
    options.seed = seed;
    options.nodes = VOTERS + 1;
    if ((flags & WITH_BUCKET) != 0) {
        world_bucket_options_default(&bucket);
        options.bucket = world_bucket_new(&bucket);
        options.configure = test_bucket_configure;
    }

    *scene = (struct scene){.world = test_world(&options),
                            .bucket = options.bucket,
                            .scoped = {.role = GOSSIP_ROLE_CACHE, .volumes_n = 1}};
    replica_merkle_hash_bytes("own", 3, &hash);
    memcpy(scene->scoped.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(scene->world, CACHE, &scene->scoped);
    assert_true(world_cluster_begin(scene->world, 30000));
    scene->scoped.store = world_store(scene->world, CACHE);
    assert_int_equal(world_cluster_create(scene->world, 0, "own", &scene->own), 0);
    assert_int_equal(world_cluster_create(scene->world, 0, "other", &scene->other), 0);
    if (scene->bucket != NULL)
        test_bucket_attach(scene->world, "own", TEST_BUCKET);
    assert_int_equal(world_view_open(scene->world, CACHE, &scene->own, &scene->cache_view), 0);
    assert_int_equal(world_view_open(scene->world, 0, &scene->own, &scene->own_view), 0);
    assert_int_equal(world_view_open(scene->world, 0, &scene->other, &scene->other_view), 0);
}

static void begin_scene(struct scene *scene, uint64_t seed)
{
    begin_scene_with(scene, seed, 0);
}

static void end_scene(struct scene *scene)
{
    test_sound(scene->world);
    world_destroy(&scene->world);
    if (scene->bucket != NULL)
        world_bucket_destroy(&scene->bucket);
}

/* A file's size determines its name and its bytes. */
static const uint8_t *bytes_of(size_t size)
{
    static uint8_t bytes[LARGE];
    test_fill(bytes, size, size);
    return bytes;
}

static void write_file(const struct scene *scene, size_t node, const struct replica_id *view, size_t size)
{
    char path[32];
    snprintf(path, sizeof path, "%zu", size);
    assert_int_equal(world_edit_put(scene->world, node, view, path, bytes_of(size), size), 0);
}

static void publish_file(const struct scene *scene, size_t node, const struct replica_id *view, size_t size)
{
    write_file(scene, node, view, size);
    assert_int_equal(world_view_commit(scene->world, node, view), 0);
}

/* Referencing another volume's data */

enum claim { AS_FILE, AS_OP_LIST, AS_OFFER };
static const struct replica_id CLAIMING_COMMIT = {{0xba}};

static void pack_proposal(const struct scene *scene, enum claim claim,
                          const struct replica_content_id *content, struct replica_buffer *out)
{
    const struct replica_op op = {.target = REPLICA_TARGET_PATH,
                                  .path = {"taken", 5},
                                  .entry = {.kind = REPLICA_KIND_FILE,
                                            .size = content->length,
                                            .blob = {.kind = REPLICA_BLOB_CONTENT, .content = *content}}};
    struct replica_delta delta = {
        .volume = scene->own, .commit = CLAIMING_COMMIT, .node = scene->scoped.store, .op_count = 1};
    struct replica_buffer ops = {0}, record = {0};
    if (claim == AS_OP_LIST)
        delta.ops_content = *content;
    else
        replica_op_pack(&ops, &op);
    delta.ops = ops.data;
    delta.ops_size = ops.size;
    replica_delta_pack(&record, &delta);
    replica_pack_bin(out, record.data, record.size);
    replica_buffer_close(&ops);
    replica_buffer_close(&record);
}

static void send_claim(const struct scene *scene, const struct gossip_principal *from, enum claim claim,
                       const struct replica_content_id *content)
{
    struct replica_buffer payload = {0};
    replica_pack_array(&payload, claim == AS_OFFER ? 4 : 7);
    replica_pack_id(&payload, &scene->own);
    replica_pack_uint(&payload, 1 /* epoch */);
    replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
    if (claim == AS_OFFER) {
        replica_pack_array(&payload, 1);
        replica_pack_content_id(&payload, content);
    } else {
        pack_proposal(scene, claim, content, &payload);
        replica_pack_uint(&payload, COMMIT_PLAIN);
        replica_pack_bool(&payload, false);
        replica_pack_id(&payload, &scene->other /* as the origin */);
    }
    for (size_t i = 0; i < VOTERS; i++)
        world_say(scene->world, i, from, GOSSIP_MODULE_QUORUM,
                  claim == AS_OFFER ? QUORUM_OFFER : QUORUM_PREPARE, &payload, NULL);
    replica_buffer_close(&payload);
}

/* The cache runs the shipped code, which would give up a commit that it does not know. */
static int drop_abandons(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)to;
    return from == CACHE && module == GOSSIP_MODULE_QUORUM && type == QUORUM_ABANDON;
}

/* Returns the result of fetching the content in the name of the cache's own volume. is_early: the claim precedes the data. */
static int claim_and_fetch(enum claim claim, size_t size, bool is_early, bool is_scoped)
{
    struct gossip_peer_request fetch = {.kind = GOSSIP_PEER_FETCH};
    struct replica_buffer record = {0};
    struct gossip_principal from;
    struct scene scene;
    int code;
    begin_scene(&scene, 1);
    world_network_set_filter(scene.world, drop_abandons, NULL);
    from = scene.scoped;
    from.every_volume = !is_scoped;
    fetch.volume = scene.own;
    replica_merkle_content(bytes_of(size), size, &fetch.content);
    if (is_early)
        send_claim(&scene, &from, claim, &fetch.content);
    publish_file(&scene, 0, &scene.other_view, size);
    send_claim(&scene, &from, claim, &fetch.content);
    world_run_for(scene.world, 3000);
    code = world_call_wait(scene.world, world_call_request(scene.world, CACHE, &fetch));
    if (is_scoped) /* A group commit would take the proposal from the log. */
        assert_int_equal(
            replica_volume_proposal_read(world_volume(scene.world, 0, &scene.own), &CLAIMING_COMMIT, &record),
            REPLICA_E_NOTFOUND);
    world_run_for(scene.world, 61000);
    assert_null(world_peer(scene.world, 0)->quorum.admissions.first);
    replica_buffer_close(&record);
    end_scene(&scene);
    return code;
}

/* The same claims succeed under a credential for every volume, which shows that they are well-formed. */
static void a_content_id_gives_no_access(void **state)
{
    (void)state;
    for (enum claim claim = AS_FILE; claim <= AS_OFFER; claim++) {
        assert_int_equal(claim_and_fetch(claim, LARGE, true /* early */, false /* scoped */), 0);
        for (int is_early = 0; is_early < 2; is_early++) {
            assert_int_equal(claim_and_fetch(claim, SMALL, is_early, true), REPLICA_E_ABSENT);
            assert_int_equal(claim_and_fetch(claim, LARGE, is_early, true), REPLICA_E_ABSENT);
        }
    }
}

static void a_repeated_offer_of_an_unconfined_writer_needs_no_proof(void **state)
{
    struct replica_content_id content;
    struct gossip_principal from;
    struct scene scene;
    (void)state;
    begin_scene(&scene, 6);
    from = scene.scoped;
    replica_merkle_content(bytes_of(LARGE), LARGE, &content);
    for (int i = 0; i < 3; i++) {
        from.every_volume = i == 2;
        send_claim(&scene, &from, AS_OFFER, &content);
        world_run_for(scene.world, 100);
        assert_int_equal(quorum_offer_refers(&world_peer(scene.world, 0)->quorum, &scene.own, &content),
                         from.every_volume);
    }
    end_scene(&scene);
}

static void a_purge_ends_the_admissions_of_its_volume(void **state)
{
    struct replica_content_id content;
    struct scene scene;
    (void)state;
    begin_scene(&scene, 1);
    world_network_set_filter(scene.world, drop_abandons, NULL);
    publish_file(&scene, 0, &scene.own_view, 100);
    replica_merkle_content(bytes_of(SMALL), SMALL, &content);
    send_claim(&scene, &scene.scoped, AS_FILE, &content);
    assert_int_equal(world_view_reload(scene.world, 0, &scene.own_view), 0);
    assert_non_null(world_peer(scene.world, 0)->quorum.admissions.first);
    assert_int_equal(world_call_wait(scene.world, world_purge_start(scene.world, 0, &scene.own_view, "100")),
                     0);
    world_run_for(scene.world, 5000);
    assert_null(world_peer(scene.world, 0)->quorum.admissions.first);
    end_scene(&scene);
}

static void a_scoped_voter_without_a_seat_is_checked_too(void **state)
{
    const struct replica_content_id content = {.length = SMALL};
    struct scene scene;
    (void)state;
    begin_scene(&scene, 8);
    scene.scoped.role = GOSSIP_ROLE_VOTER;
    send_claim(&scene, &scene.scoped, AS_FILE, &content);
    assert_non_null(world_peer(scene.world, 0)->quorum.admissions.first);
    end_scene(&scene);
}

/* Referencing another volume's chunks */

static struct replica_contents *contents_of(const struct scene *scene, size_t node)
{
    return scene->world->nodes[node].disk.contents;
}

static int put_at(const char *path, const struct replica_content_id *content, struct replica_view *view,
                  struct replica_kv_batch *log)
{
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0600,
                                        .size = content->length,
                                        .blob = {.kind = REPLICA_BLOB_CONTENT, .content = *content}};
    return replica_view_put(view, (struct replica_path){path, strlen(path)}, &entry, log);
}

static int put_content(void *content, struct replica_view *view, struct replica_kv_batch *log)
{
    return put_at("taken", content, view, log);
}

static int put_base(void *content, struct replica_view *view, struct replica_kv_batch *log)
{
    return put_at("base", content, view, log);
}

/* The cache gets the first `size` bytes of the LARGE file. It has all chunk ids, but not the first chunk. */
static void store_without_first_chunk(const struct scene *scene, size_t size,
                                      struct replica_content_id *ret_content)
{
    struct replica_contents *contents = contents_of(scene, CACHE);
    const uint8_t *bytes = bytes_of(LARGE), *tail = bytes + REPLICA_CHUNK_SIZE;
    struct replica_hash ids[2];
    replica_merkle_content(bytes, size, ret_content);
    replica_merkle_chunk(bytes, REPLICA_CHUNK_SIZE, &ids[0]);
    replica_merkle_chunk(tail, size - REPLICA_CHUNK_SIZE, &ids[1]);
    assert_int_equal(replica_contents_begin(contents, ret_content), 0);
    assert_int_equal(replica_contents_write(contents, ret_content,
                                            (struct replica_piece){REPLICA_PIECE_PAGE, 0}, ids, sizeof ids),
                     0);
    assert_int_equal(replica_contents_write(contents, ret_content,
                                            (struct replica_piece){REPLICA_PIECE_CHUNK, 1}, tail,
                                            size - REPLICA_CHUNK_SIZE),
                     0);
}

static void write_without_first_chunk(const struct scene *scene, size_t size,
                                      struct replica_content_id *ret_content)
{
    store_without_first_chunk(scene, size, ret_content);
    assert_int_equal(world_edit(scene->world, CACHE, &scene->cache_view, put_content, ret_content), 0);
}

static int commit_without_first_chunk(const struct scene *scene, size_t size,
                                      struct replica_content_id *ret_content)
{
    write_without_first_chunk(scene, size, ret_content);
    return world_view_commit(scene->world, CACHE, &scene->cache_view);
}

static void a_chunk_id_gives_no_access(void **state)
{
    static const uint8_t WRONG[REPLICA_CHUNK_SIZE] = {1};
    const struct replica_piece first = {REPLICA_PIECE_CHUNK, 0};
    (void)state;
    for (size_t size = LARGE - 1; size <= LARGE; size++) { /* a similar file, and the same one */
        struct gossip_peer_request fetch = {.kind = GOSSIP_PEER_FETCH};
        struct scene scene;
        begin_scene(&scene, 9);
        fetch.volume = scene.own;
        publish_file(&scene, 0, &scene.other_view, LARGE);
        test_converge(scene.world, 60000);
        assert_int_not_equal(commit_without_first_chunk(&scene, size, &fetch.content), 0);
        assert_int_not_equal(world_call_wait(scene.world, world_call_request(scene.world, CACHE, &fetch)), 0);
        assert_false(replica_contents_has(contents_of(&scene, CACHE), &fetch.content, first));
        assert_int_equal(replica_contents_has(contents_of(&scene, 0), &fetch.content, first), size == LARGE);
        assert_int_not_equal(
            replica_contents_write(contents_of(&scene, 0), &fetch.content, first, WRONG, sizeof WRONG), 0);
        end_scene(&scene);
    }
}

/* The same commit succeeds if the writer may read the chunk, as when it appends to a file that it has not downloaded. */
static void a_chunk_of_the_own_volume_needs_no_proof(void **state)
{
    struct replica_content_id content;
    struct scene scene;
    (void)state;
    begin_scene(&scene, 9);
    publish_file(&scene, 0, &scene.own_view, LARGE);
    test_converge(scene.world, 60000);
    assert_int_equal(commit_without_first_chunk(&scene, LARGE - 1, &content), 0);
    end_scene(&scene);
}

static void expect_no_first_chunk(const struct scene *scene, const struct replica_content_id *content)
{
    const struct gossip_peer_request fetch = {
        .kind = GOSSIP_PEER_FETCH, .volume = scene->own, .content = *content};
    const struct replica_piece first = {REPLICA_PIECE_CHUNK, 0};

    assert_int_not_equal(world_call_wait(scene->world, world_call_request(scene->world, CACHE, &fetch)), 0);
    assert_false(replica_contents_has(contents_of(scene, CACHE), content, first));
}

/* The voters lack the chunk when the commit begins, and get it for the other volume while the commit waits. */
static void a_chunk_that_arrives_during_the_commit_is_not_given_away(void **state)
{
    struct replica_content_id content;
    struct scene scene;
    (void)state;

    begin_scene(&scene, 9);
    write_without_first_chunk(&scene, LARGE, &content);
    struct world_call *commit = world_view_commit_start(scene.world, CACHE, &scene.cache_view);
    world_run_for(scene.world, 1000);

    publish_file(&scene, 0, &scene.other_view, LARGE);
    assert_int_not_equal(world_call_wait(scene.world, commit), 0);
    expect_no_first_chunk(&scene, &content);
    end_scene(&scene);
}

static void release_voters(const struct scene *scene)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};

    world_run_for(scene->world, 3 * TEST_BUCKET_ARCHIVE_MS);
    for (size_t node = 0; node < VOTERS; node++)
        assert_int_equal(world_call_wait(scene->world, world_call_request(scene->world, node, &request)), 0);
}

static int drop_prepares(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)to;
    return from == CACHE && module == GOSSIP_MODULE_QUORUM && type == QUORUM_PREPARE;
}

/* The cache claims a location with wrong bytes. The simulator needs the true data for that upload, so the cache
 * then drops it. The voters would count the claim without fetching anything. */
static void a_false_claim_in_a_bucket_gives_no_access(void **state)
{
    struct replica_content_id content;
    struct scene scene;
    (void)state;

    begin_scene_with(&scene, 9, WITH_BUCKET);
    world_bucket_set_liar(scene.world, CACHE, true);
    write_file(&scene, CACHE, &scene.cache_view, LARGE);
    replica_merkle_content(bytes_of(LARGE), LARGE, &content);
    world_network_set_filter(scene.world, drop_prepares, NULL);
    struct world_call *commit = world_view_commit_start(scene.world, CACHE, &scene.cache_view);
    world_run_for(scene.world, 2000);
    assert_true(world_bucket_bytes(scene.bucket, TEST_BUCKET_DATA) > LARGE);

    assert_int_equal(replica_contents_remove(contents_of(&scene, CACHE), &content), 0);
    store_without_first_chunk(&scene, LARGE, &content);
    world_network_set_filter(scene.world, NULL, NULL);
    const int code = world_call_wait(scene.world, commit);

    publish_file(&scene, 0, &scene.other_view, LARGE);
    expect_no_first_chunk(&scene, &content);
    assert_int_not_equal(code, 0);
    end_scene(&scene);
}

static int drop_halves(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)to;
    return from == CACHE && module == GOSSIP_MODULE_QUORUM &&
           (type == QUORUM_HALVES || type == QUORUM_ABANDON);
}

/* Says for the cache that it has no halves, but a base. The simulator has no derived contents. */
static void name_base(const struct scene *scene, const struct replica_content_id *content,
                      const struct replica_content_id *base)
{
    static const uint8_t NO_HALVES[2 * REPLICA_HASH_SIZE];
    struct replica_buffer payload = {0};

    replica_pack_array(&payload, 4);
    replica_pack_id(&payload, &scene->own);
    replica_pack_content_id(&payload, content);
    replica_pack_array(&payload, 2);
    for (unsigned chunk = 0; chunk < 2; chunk++) {
        replica_pack_array(&payload, 2);
        replica_pack_uint(&payload, chunk);
        replica_pack_bin(&payload, NO_HALVES, sizeof NO_HALVES);
    }
    replica_pack_content_id(&payload, base);

    for (size_t i = 0; i < VOTERS; i++)
        world_say(scene->world, i, &scene->scoped, GOSSIP_MODULE_QUORUM, QUORUM_HALVES, &payload, NULL);
    replica_buffer_close(&payload);
}

/* The cache has changed the end of the LARGE file, of which it has only the ids. No voter has that file. Returns
 * whether the voters admit the commit. */
static bool is_admitted_by_base(bool is_own_base)
{
    struct replica_content_id base, content;
    struct scene scene;

    begin_scene_with(&scene, 9, WITH_BUCKET);
    if (is_own_base) {
        publish_file(&scene, 0, &scene.own_view, LARGE);
        release_voters(&scene);
        assert_int_equal(world_view_reload(scene.world, CACHE, &scene.cache_view), 0);
    }
    store_without_first_chunk(&scene, LARGE, &base);
    assert_int_equal(replica_contents_state(contents_of(&scene, 0), &base), REPLICA_CONTENTS_ABSENT);
    if (!is_own_base) /* The cache serves only what its view references. */
        assert_int_equal(world_edit(scene.world, CACHE, &scene.cache_view, put_base, &base), 0);

    write_without_first_chunk(&scene, LARGE - 1, &content);
    world_network_set_filter(scene.world, drop_halves, NULL);
    send_claim(&scene, &scene.scoped, AS_FILE, &content);
    world_run_for(scene.world, 1000);
    name_base(&scene, &content, &base);
    world_run_for(scene.world, 1000);

    const bool is_admitted = world_peer(scene.world, 0)->quorum.admissions.first == NULL;
    end_scene(&scene);
    return is_admitted;
}

static void only_a_base_of_the_own_volume_replaces_a_proof(void **state)
{
    (void)state;
    assert_true(is_admitted_by_base(true /* is_own_base */));
    assert_false(is_admitted_by_base(false /* is_own_base */));
}

/* Limits */

static void flood_volume(const struct scene *scene, const char *name)
{
    const struct replica_content_id list = {.length = REPLICA_OPS_SIZE_MAX};
    struct scene flood = *scene;
    struct replica_hash hash;
    assert_int_equal(world_cluster_create(scene->world, 0, name, &flood.own), 0);
    world_run_for(scene->world, 1000);
    replica_merkle_hash_bytes(name, strlen(name), &hash);
    memcpy(flood.scoped.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    flood.scoped.tenant.bytes[0] = 1;
    flood.scoped.store = flood.own;
    for (size_t i = 0; i < 300; i++) {
        memcpy(flood.scoped.store.bytes, &i, sizeof i);
        send_claim(&flood, &flood.scoped, i < 10 ? AS_OP_LIST : AS_FILE, &list);
    }
}

static void invented_writers_do_not_stall_another_credential(void **state)
{
    struct scene scene;
    (void)state;
    begin_scene(&scene, 7);
    for (char name[] = "a"; name[0] <= 'e'; name[0]++)
        flood_volume(&scene, name);
    assert_non_null(world_peer(scene.world, 0)->quorum.admissions.first);
    publish_file(&scene, CACHE, &scene.cache_view, SMALL);
    assert_non_null(world_peer(scene.world, 0)
                        ->quorum.admissions.first); /* The commit did not wait for them to expire. */
    end_scene(&scene);
}

/* Honest writers */

static uint64_t received_by(const struct scene *scene, size_t node)
{
    struct gossip_swarm_status status;
    gossip_swarm_status(gossip_peer_swarm(world_peer(scene->world, node)), &status);
    return status.received_bytes;
}

static void a_writer_that_has_the_data_sends_it_at_most_once(void **state)
{
    struct scene scene;
    (void)state;
    begin_scene(&scene, 2);
    publish_file(&scene, 0, &scene.other_view, LARGE);
    publish_file(&scene, CACHE, &scene.cache_view, LARGE);
    publish_file(&scene, CACHE, &scene.cache_view, SMALL);
    test_converge(scene.world, 60000);
    assert_in_range(received_by(&scene, 0), LARGE + SMALL, LARGE + SMALL + 1000 /* chunk ids */);
    end_scene(&scene);
}

/* The proofs are a few bytes for each chunk. */
static void data_for_a_bucket_does_not_pass_the_voters(void **state)
{
    struct scene scene;
    (void)state;

    begin_scene_with(&scene, 2, WITH_BUCKET);
    publish_file(&scene, CACHE, &scene.cache_view, LARGE);
    world_run_for(scene.world, 1000);

    uint64_t received = 0;
    for (size_t node = 0; node < VOTERS; node++)
        received += received_by(&scene, node);
    assert_in_range(received, 0, 1000 /* chunk ids */);
    end_scene(&scene);
}

static void a_rename_needs_no_data(void **state)
{
    struct scene scene;
    (void)state;
    begin_scene(&scene, 3);
    world_link_isolate(scene.world, 2);
    publish_file(&scene, 0, &scene.own_view, SMALL);
    assert_int_equal(world_view_reload(scene.world, CACHE, &scene.cache_view), 0);
    assert_int_equal(
        world_call_wait(scene.world,
                        world_edit_rename_start(scene.world, CACHE, &scene.cache_view, "100000", "moved")),
        0);
    world_link_rejoin(scene.world, 2); /* The commit needs this voter, which does not know the file yet. */
    world_link_isolate(scene.world, 1);
    assert_int_equal(world_view_commit(scene.world, CACHE, &scene.cache_view), 0);
    assert_int_equal(received_by(&scene, CACHE), 0);
    end_scene(&scene);
}

/* The op list is a content of its own, and the files need several windows of challenges. */
static void a_large_commit_survives_lost_messages_and_a_crash(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct test_many many = {.n = 3000};
        struct world_call *commit;
        struct scene scene;
        begin_scene(&scene, seed);
        assert_int_equal(world_edit(scene.world, CACHE, &scene.cache_view, test_put_many, &many), 0);
        for (size_t size = 1000; size < 1600; size++)
            write_file(&scene, CACHE, &scene.cache_view, size);
        publish_file(&scene, 0, &scene.other_view, LARGE); /* The cache owes its chunks. */
        write_file(&scene, CACHE, &scene.cache_view, LARGE);
        world_link_set_faults(scene.world, 5 /* % lost */, 5 /* % doubled */, 0);
        commit = world_view_commit_start(scene.world, CACHE, &scene.cache_view);
        while (world_peer(scene.world, 1)->quorum.admissions.first == NULL &&
               world_call_code(commit) == WORLD_PENDING)
            world_run_for(scene.world, 1);
        world_node_crash(scene.world, 1, false);
        world_node_boot(scene.world, 1);
        assert_int_equal(world_call_wait(scene.world, commit), 0);
        world_link_heal(scene.world);
        test_converge(scene.world, 120000);
        end_scene(&scene);
    }
}

/* Names */

static bool is_masked(const struct scene *scene, const struct replica_id *volume)
{
    return gossip_scope_is_masked(
        gossip_control_volume(gossip_peer_control(world_peer(scene->world, CACHE)), volume));
}

static void use_credential(const struct scene *scene, bool every_volume)
{
    struct gossip_principal principal = scene->scoped;
    principal.every_volume = every_volume;
    world_set_principal(scene->world, CACHE, &principal);
    gossip_peer_set_principal(world_peer(scene->world, CACHE), &principal);
}

static void names_follow_the_credential(void **state)
{
    const struct gossip_control_request lookup = {.kind = GOSSIP_CONTROL_LOOKUP, .name = "other"};
    struct scene scene;
    (void)state;
    begin_scene(&scene, 4);
    world_run_for(scene.world, 3000);
    assert_true(is_masked(&scene, &scene.other));
    use_credential(&scene, true);
    assert_int_equal(world_call_wait(scene.world, world_cluster_control(scene.world, CACHE, &lookup)), 0);
    assert_false(is_masked(&scene, &scene.other));
    use_credential(&scene, false);
    world_run_for(scene.world, 10000);
    assert_true(is_masked(&scene, &scene.other));
    assert_false(is_masked(&scene, &scene.own));
    end_scene(&scene);
}

static void rename_volume(const struct scene *scene, const char *from, const char *to)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_RENAME, .name = from, .new_name = to};
    assert_int_equal(world_call_wait(scene->world, world_cluster_control(scene->world, 0, &request)), 0);
    world_run_for(scene->world, 10000);
}

static void a_volume_that_leaves_the_scope_sends_nothing_and_loses_no_draft(void **state)
{
    struct scene scene;
    (void)state;
    begin_scene(&scene, 5);
    write_file(&scene, CACHE, &scene.cache_view, SMALL);
    world_run_for(scene.world, 5000);
    rename_volume(&scene, "own", "private");
    publish_file(&scene, 0, &scene.own_view, 10);
    world_run_for(scene.world, 120000);
    assert_true(is_masked(&scene, &scene.own));
    assert_int_equal(replica_volume_state(world_volume(scene.world, CACHE, &scene.own))->stored.n, 0);
    rename_volume(&scene, "private", "own");
    assert_int_equal(world_view_commit(scene.world, CACHE, &scene.cache_view), 0);
    assert_int_equal(world_acknowledged(scene.world), 2);
    end_scene(&scene);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_content_id_gives_no_access),
        cmocka_unit_test(a_repeated_offer_of_an_unconfined_writer_needs_no_proof),
        cmocka_unit_test(a_purge_ends_the_admissions_of_its_volume),
        cmocka_unit_test(a_scoped_voter_without_a_seat_is_checked_too),
        cmocka_unit_test(a_chunk_id_gives_no_access),
        cmocka_unit_test(a_chunk_of_the_own_volume_needs_no_proof),
        cmocka_unit_test(a_chunk_that_arrives_during_the_commit_is_not_given_away),
        cmocka_unit_test(a_false_claim_in_a_bucket_gives_no_access),
        cmocka_unit_test(only_a_base_of_the_own_volume_replaces_a_proof),
        cmocka_unit_test(invented_writers_do_not_stall_another_credential),
        cmocka_unit_test(a_writer_that_has_the_data_sends_it_at_most_once),
        cmocka_unit_test(data_for_a_bucket_does_not_pass_the_voters),
        cmocka_unit_test(a_rename_needs_no_data),
        cmocka_unit_test(a_large_commit_survives_lost_messages_and_a_crash),
        cmocka_unit_test(names_follow_the_credential),
        cmocka_unit_test(a_volume_that_leaves_the_scope_sends_nothing_and_loses_no_draft),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
