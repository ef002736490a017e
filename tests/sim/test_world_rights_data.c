/* A node learns nothing of a volume, and is believed nothing about it, beyond its credential. */
#include "rights_support.h"

#include "peer/peer.h"
#include "replica/error.h"

#include <stdio.h>

/* "This is committed" of a cache moves nobody. */
static void a_cache_makes_nothing_committed(void **state)
{
    struct gossip_principal from = test_rights_principal(GOSSIP_ROLE_CACHE, NULL, false);
    const struct replica_volume_state *volume;
    struct world_heard heard = {.type = 0};
    struct replica_vector vector, before;
    struct replica_buffer payload;
    struct rights rights;
    (void)state;
    test_rights_begin(&rights, NULL);
    world_run_for(rights.world, 3000);
    volume = replica_volume_state(world_volume(rights.world, CACHE, &rights.three.volume));
    before = vector = volume->committed;
    assert_int_equal(vector.n, 1);
    vector.entries[0].seq += 5;
    for (int as_voter = 0; as_voter < 2; as_voter++) { /* by its own name, and by a voter's */
        if (as_voter)
            from.store = world_store(rights.world, 1);
        replica_buffer_init(&payload);
        replica_pack_array(&payload, 2);
        replica_pack_bool(&payload, true);
        replica_pack_array(&payload, 3);
        replica_pack_id(&payload, &rights.three.volume);
        replica_vector_pack(&payload, &vector);
        replica_vector_pack(&payload, &vector);
        replica_buffer_init(&heard.payload);
        (void)world_say(rights.world, CACHE, &from, GOSSIP_MODULE_REPLICATION, SYNC_DIGEST, &payload, &heard);
        assert_true(replica_vector_equal(&volume->committed, &before));
        replica_buffer_close(&payload);
        replica_buffer_close(&heard.payload);
    }
    test_three_end(&rights.three);
}

static int fetch(const struct rights *rights, const struct replica_content_id *content)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_FETCH, .volume = rights->three.volume, .content = *content};
    return world_call_wait(rights->world, world_call_request(rights->world, CACHE, &request));
}

/* Who knows the id of a content of a volume that it may not read does not get it in another's name; once the
 * other volume names it too, it does. */
static void bytes_come_in_their_volumes_name_only(void **state)
{
    struct gossip_principal cache = test_rights_principal(GOSSIP_ROLE_CACHE, VOLUME, true);
    struct rights rights;
    (void)state;
    test_rights_begin(&rights, &cache);
    assert_int_equal(fetch(&rights, &rights.hidden), REPLICA_E_ABSENT);
    assert_int_equal(fetch(&rights, &rights.content), 0);
    (void)test_rights_put(rights.world, &rights.three.views[0], 2); /* the same bytes */
    assert_int_equal(fetch(&rights, &rights.hidden), 0);
    test_three_end(&rights.three);
}

struct overheard {
    const struct world *world;
    size_t told; /* messages of sync to the cache */
};

static int count_told(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct overheard *overheard = context;
    (void)from;
    (void)type;
    overheard->told += to == CACHE && module == GOSSIP_MODULE_REPLICATION;
    return 0;
}

/* Neither deltas nor vectors of a volume go to a node that may not read it, however long it is there. */
static void nothing_is_said_of_a_volume_to_who_may_not_read_it(void **state)
{
    struct gossip_principal cache = test_rights_principal(GOSSIP_ROLE_CACHE, "none", false);
    struct overheard overheard = {.told = 0};
    struct world_options options;
    struct replica_id volume, view;
    struct world *world;
    (void)state;
    world_options_default(&options);
    options.nodes = 4;
    world = test_world(&options);
    world_set_principal(world, CACHE, &cache);
    overheard.world = world;
    world_network_set_filter(world, count_told, &overheard);
    assert_true(world_cluster_begin(world, 30000));
    assert_int_equal(world_cluster_create(world, 0, VOLUME, &volume), 0);
    assert_int_equal(world_view_open(world, 0, &volume, &view), 0);
    for (int i = 0; i < 20; i++) {
        char name[16];
        snprintf(name, sizeof name, "f%d", i);
        test_put_text(world, 0, &view, name, "hidden");
        assert_int_equal(world_view_commit(world, 0, &view), 0);
        world_run_for(world, 1000);
    }
    assert_int_equal(overheard.told, 0);
    test_sound(world);
    world_destroy(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cache_makes_nothing_committed),
        cmocka_unit_test(bytes_come_in_their_volumes_name_only),
        cmocka_unit_test(nothing_is_said_of_a_volume_to_who_may_not_read_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
