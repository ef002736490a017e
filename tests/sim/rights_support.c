#include "rights_support.h"

#include "cluster/control/control.h"
#include "peer/peer.h"
#include "replica/delta.h"
#include "replica/merkle.h"
#include "transfer/swarm.h"
#include "volume/quorum/group/quorum_group.h"

#define SIZE 100000 /* lies in a content of its own, and does not travel in the delta */

struct gossip_principal test_rights_principal(enum gossip_role role, const char *volume, bool read_only)
{
    struct gossip_principal principal = {.role = role, .every_volume = volume == NULL};
    struct replica_hash hash;
    memset(principal.store.bytes, 0xee, sizeof principal.store.bytes);
    if (volume == NULL)
        return principal;
    replica_merkle_hash_bytes(volume, strlen(volume), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    principal.volumes[0].read_only = read_only;
    principal.volumes_n = 1;
    return principal;
}

struct replica_content_id test_rights_put(struct world *world, const struct replica_id *view, uint64_t seed)
{
    static uint8_t bytes[SIZE];
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, seed);
    assert_int_equal(world_edit_put(world, 0, view, "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(world, 0, view), 0);
    replica_merkle_content(bytes, sizeof bytes, &content);
    return content;
}

static size_t leader_of(const struct world *world)
{
    struct gossip_control_status status;
    gossip_control_status(gossip_peer_control(world_peer(world, 0)), &status);
    for (size_t i = 0; i < 3; i++) {
        struct replica_id store = world_store(world, i);
        if (replica_id_equal(&store, &status.leader))
            return i;
    }
    fail_msg("nobody leads");
    return 0;
}

/* Only to read: it may be no more than that. */
static void open_cache(const struct rights *rights)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN};
    request.view_options.volume = rights->three.volume;
    request.view_options.flags = REPLICA_VIEW_READ_ONLY;
    assert_int_equal(world_call_wait(rights->world, world_call_request(rights->world, CACHE, &request)), 0);
}

/* Three voters, two volumes with a content each, and one cache with that credential. */
void test_rights_begin(struct rights *rights, const struct gossip_principal *cache)
{
    struct world_options options;
    memset(rights, 0, sizeof *rights);
    world_options_default(&options);
    options.nodes = 4;
    rights->world = rights->three.world = test_world(&options);
    if (cache != NULL)
        world_set_principal(rights->world, CACHE, cache);
    assert_true(world_cluster_begin(rights->world, 30000));
    assert_int_equal(world_cluster_create(rights->world, 0, VOLUME, &rights->three.volume), 0);
    assert_int_equal(world_cluster_create(rights->world, 0, ANOTHER, &rights->another), 0);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(world_view_open(rights->world, i, &rights->three.volume, &rights->three.views[i]),
                         0);
    open_cache(rights);
    assert_int_equal(world_view_open(rights->world, 0, &rights->another, &rights->view), 0);
    rights->content = test_rights_put(rights->world, &rights->three.views[0], 1);
    rights->hidden = test_rights_put(rights->world, &rights->view, 2);
    rights->leader = leader_of(rights->world);
    test_sound(rights->world);
}

const struct gossip_volume *test_rights_entry(const struct rights *rights)
{
    return gossip_control_volume(gossip_peer_control(world_peer(rights->world, 0)), &rights->three.volume);
}

void test_rights_pack_head(struct replica_buffer *out, const struct rights *rights, size_t fields)
{
    const struct gossip_volume *entry = test_rights_entry(rights);
    replica_pack_array(out, fields);
    replica_pack_id(out, &entry->id);
    replica_pack_uint(out, entry->configuration.epoch);
    replica_pack_uint(out, entry->configuration.phase);
}

void test_rights_pack_record(const struct rights *rights, const struct gossip_principal *from, bool minted,
                             struct replica_buffer *out)
{
    struct replica_op op = {.target = REPLICA_TARGET_PATH, .path = {"planted", 7}};
    struct replica_delta delta = {.volume = rights->three.volume, .node = from->store, .op_count = 1};
    struct replica_buffer ops, record;
    struct replica_id voter = world_store(rights->world, 0);
    replica_buffer_init(&ops);
    replica_buffer_init(&record);
    op.entry.kind = REPLICA_KIND_DIRECTORY;
    op.entry.mode = 0755;
    replica_op_pack(&ops, &op);
    memset(delta.commit.bytes, (int)from->role + 0x77, sizeof delta.commit.bytes);
    delta.ops = ops.data;
    delta.ops_size = ops.size;
    if (minted) {
        delta.stamp_hlc = 1;
        delta.dot.actor.store = voter;
        delta.dot.actor.epoch = 1;
        delta.dot.seq = 2;
    }
    replica_delta_pack(&record, &delta);
    replica_pack_bin(out, record.data, record.size);
    replica_buffer_close(&ops);
    replica_buffer_close(&record);
}

/* Whether an answer is a refusal. */
static bool says_no(enum gossip_module module, const struct world_heard *heard)
{
    struct replica_pack_reader reader;
    struct replica_id id;
    uint64_t verdict;
    size_t n;
    if (module == GOSSIP_MODULE_SWARM)
        return heard->type == SWARM_REFUSE;
    if (module == GOSSIP_MODULE_CONTROL && heard->type == CONTROL_OUTCOME)
        return true; /* no other outcome comes at once */
    if (module == GOSSIP_MODULE_QUORUM && heard->type == QUORUM_REFUSED)
        return true;
    if (module != GOSSIP_MODULE_QUORUM || heard->type != QUORUM_PREPARED)
        return false;
    replica_pack_reader_init(&reader, heard->payload.data, heard->payload.size);
    replica_pack_read_array(&reader, 32, &n);
    replica_pack_read_id(&reader, &id);
    replica_pack_read_id(&reader, &id);
    replica_pack_read_uint(&reader, UINT64_MAX, &verdict);
    replica_pack_read_uint(&reader, UINT64_MAX, &verdict);
    replica_pack_read_uint(&reader, UINT64_MAX, &verdict);
    assert_false(reader.failed);
    return verdict == QUORUM_VERDICT_REFUSED;
}

char test_rights_ask(const struct rights *rights, const struct row *row, const struct gossip_principal *from)
{
    struct gossip_peer *peer = world_peer(rights->world, rights->leader);
    uint64_t refused = gossip_peer_malformed(peer);
    struct world_heard heard = {.type = 0};
    struct replica_buffer payload;
    char verdict;
    size_t n;
    replica_buffer_init(&payload);
    replica_buffer_init(&heard.payload);
    row->make(rights, from, &payload);
    n = world_say(rights->world, rights->leader, from, row->module, row->type, &payload, &heard);
    if (n > 0)
        verdict = says_no(row->module, &heard) ? 'd' : 'a';
    else
        verdict = gossip_peer_malformed(peer) > refused ? 'x' : 't';
    replica_buffer_close(&payload);
    replica_buffer_close(&heard.payload);
    return verdict;
}

void test_rights_check(const struct row *rows, size_t n)
{
    const struct gossip_principal columns[] = {test_rights_principal(GOSSIP_ROLE_CLIENT, NULL, false),
                                               test_rights_principal(GOSSIP_ROLE_CACHE, NULL, false),
                                               test_rights_principal(GOSSIP_ROLE_CACHE, VOLUME, false),
                                               test_rights_principal(GOSSIP_ROLE_CACHE, VOLUME, true),
                                               test_rights_principal(GOSSIP_ROLE_CACHE, "other", false),
                                               test_rights_principal(GOSSIP_ROLE_VOTER, NULL, false)};
    const size_t columns_n = sizeof columns / sizeof columns[0];
    bool wrong = false;
    struct rights rights;
    test_rights_begin(&rights, NULL);
    test_introduce(rights.world, rights.leader, &columns[1], &rights.three.volume);
    for (size_t i = 0; i < n; i++) {
        char got[8] = "";
        for (size_t j = 0; j < columns_n; j++) {
            got[j] = test_rights_ask(&rights, &rows[i], &columns[j]);
            world_run_for(rights.world, 20); /* what it set off ends */
        }
        if (strcmp(got, rows[i].expected) != 0) {
            print_error("%s: %s instead of %s\n", rows[i].what, got, rows[i].expected);
            wrong = true;
        }
    }
    assert_false(wrong);
    test_converge(rights.world, 60000);
    test_three_end(&rights.three);
}
