/* Collection lets go of what nothing names, and of nothing else; offers send contents ahead of their commit. */
#include "world_support.h"

#include "metadata/volume/log_key.h"
#include "peer/peer.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "volume/quorum/writer/quorum_writer.h"

#include <stdio.h>

#define SIZE      100000 /* lies in a content of its own, and does not travel in the delta */
#define PASS_MS   61000  /* from one pass of collection to the end of the next */
#define HASTE_MS  25000  /* at the start there are two in so long */
#define OFFER_MS  600000 /* how long an offer keeps a content */
#define WRITER    0
#define BYSTANDER 3 /* a cache */

static struct replica_contents *contents(const struct world *world, size_t node)
{
    return world_peer(world, node)->contents;
}

static struct replica_content_id ingest(const struct world *world, size_t node, uint64_t seed)
{
    static uint8_t bytes[SIZE];
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, seed);
    assert_int_equal(replica_contents_ingest(contents(world, node), bytes, sizeof bytes, &content), 0);
    assert_int_equal(replica_contents_sync(contents(world, node)), 0);
    return content;
}

static bool has(const struct world *world, size_t node, const struct replica_content_id *content)
{
    return replica_contents_state(contents(world, node), content) >= REPLICA_CONTENTS_FILLED;
}

static int name_content(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_content_id *content = context;
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0644, .size = content->length};
    struct replica_path path = {.text = "draft", .size = 5};
    entry.blob.kind = REPLICA_BLOB_CONTENT;
    entry.blob.content = *content;
    return replica_view_put(view, path, &entry, log);
}

static void begin_as(struct test_three *three, size_t nodes, uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = nodes;
    if (nodes == 1)
        options.founders = 1;
    test_three_begin(three, &options);
    world_run_for(three->world, HASTE_MS);
}

static void begin(struct test_three *three, size_t nodes)
{
    begin_as(three, nodes, 1);
}

/* What nothing names goes in the second pass that finds it so, not in the first; what came between the passes
 * waits for a third. */
static void the_unnamed_go_after_two_passes(void **state)
{
    struct test_three three;
    struct replica_content_id first, later;
    (void)state;
    begin(&three, 1);
    first = ingest(three.world, 0, 1);
    world_run_for(three.world, PASS_MS);
    assert_true(has(three.world, 0, &first));
    later = ingest(three.world, 0, 2);
    world_run_for(three.world, PASS_MS);
    assert_false(has(three.world, 0, &first));
    assert_true(has(three.world, 0, &later));
    world_run_for(three.world, PASS_MS);
    assert_false(has(three.world, 0, &later));
    test_three_end(&three);
}

/* A node that is killed every minute lets go of what its former lives have left, too. */
static void a_short_life_is_enough(void **state)
{
    struct test_three three;
    struct replica_content_id left;
    (void)state;
    begin(&three, 1);
    left = ingest(three.world, 0, 1);
    world_node_crash(three.world, 0, true);
    world_node_boot(three.world, 0);
    world_run_for(three.world, HASTE_MS);
    assert_false(has(three.world, 0, &left));
    test_three_end(&three);
}

static void keep_no_history(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->replication.history_ms = 0;
}

/* Who wants no history has the bytes of an overwritten file for some minutes only. */
static void without_history_old_bytes_go_soon(void **state)
{
    struct test_three three;
    struct world_options options;
    struct replica_content_id old;
    static uint8_t bytes[SIZE];
    (void)state;
    world_options_default(&options);
    options.configure = keep_no_history;
    test_three_begin(&three, &options);
    test_fill(bytes, sizeof bytes, 1);
    replica_merkle_content(bytes, sizeof bytes, &old);
    assert_int_equal(world_edit_put(three.world, 0, &three.views[0], "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
    assert_true(has(three.world, 0, &old));
    test_fill(bytes, sizeof bytes, 2);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(world_view_reload(three.world, i, &three.views[i]), 0);
        assert_int_equal(world_edit_put(three.world, i, &three.views[i], "file", bytes, sizeof bytes), 0);
        assert_int_equal(world_view_commit(three.world, i, &three.views[i]), 0);
    }
    world_run_for(three.world, 5 * PASS_MS);
    for (size_t i = 0; i < 3; i++)
        assert_false(has(three.world, i, &old));
    test_converge(three.world, 60000);
    test_three_end(&three);
}

/* A draft's content, a committed one and one that only history names are kept, however many passes go by. */
static void the_named_are_kept(void **state)
{
    struct test_three three;
    static uint8_t bytes[SIZE];
    struct replica_content_id draft, committed;
    struct world *world;
    (void)state;
    begin(&three, 1);
    world = three.world;
    draft = ingest(world, 0, 1);
    test_fill(bytes, sizeof bytes, 2);
    assert_int_equal(world_edit_put(world, 0, &three.views[0], "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(world, 0, &three.views[0]), 0);
    committed = ingest(world, 0, 2);
    assert_int_equal(world_edit(world, 0, &three.views[0], name_content, &draft), 0);
    world_run_for(world, 5 * PASS_MS);
    assert_true(has(world, 0, &draft) && has(world, 0, &committed));
    test_publish(&three, 0, "file", "over it");
    world_run_for(world, 5 * PASS_MS);
    assert_true(has(world, 0, &draft) && has(world, 0, &committed));
    test_converge(world, 60000);
    test_three_end(&three);
}

struct late_edit {
    struct gossip_retention *retention;
    struct replica_content_id content;
    bool has_waited;
};

/* The first call makes collection due. The second follows it in the same step. */
static int name_after_collection(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct late_edit *edit = context;
    if (!edit->has_waited) {
        edit->has_waited = true;
        edit->retention->collect.at_ms = 1;
        return REPLICA_E_AGAIN;
    }
    assert_int_equal(edit->retention->orders.n, 2);
    return name_content(&edit->content, view, log);
}

static void a_reference_later_in_the_step_cancels_a_deletion(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 1);
    struct late_edit edit = {.retention = &world_peer(three.world, 0)->retention,
                             .content = ingest(three.world, 0, 1)};
    const struct replica_content_id garbage = ingest(three.world, 0, 2);
    world_run_for(three.world, PASS_MS);
    assert_int_equal(world_edit(three.world, 0, &three.views[0], name_after_collection, &edit), 0);
    assert_false(has(three.world, 0, &garbage));
    assert_true(has(three.world, 0, &edit.content));
    test_three_end(&three);
}

static int count_need(void *context, const struct replica_need *need)
{
    (void)need;
    ++*(size_t *)context;
    return 0;
}

static size_t count_needs(struct replica_kv *log)
{
    size_t n = 0;
    assert_int_equal(replica_need_scan(log, &(struct replica_need_range){0}, count_need, &n), 0);
    return n;
}

/* Earlier releases left such records behind, for commits that are unknown and for volumes that are gone. */
static void need_records_without_an_owner_do_not_count_and_are_swept(void **state)
{
    const size_t n = 2000;
    struct replica_kv_batch batch = {0};
    struct test_three three;
    (void)state;
    begin(&three, 1);
    struct gossip_peer *peer = world_peer(three.world, 0);
    const struct replica_content_id left = ingest(three.world, 0, 1);
    for (size_t i = 0; i < n; i++) {
        const struct replica_id owner = {{(uint8_t)i, (uint8_t)(i >> 8), 1}};
        const struct replica_log_key key =
            replica_log_key_need(i < 2 ? &left : &(struct replica_content_id){.length = i},
                                 i % 2 == 0 ? &three.volume : &owner, &owner);
        replica_kv_batch_put(&batch, key.bytes, key.size, "", 0);
    }
    assert_int_equal(replica_kv_write(peer->log, &batch), 0);
    replica_kv_batch_close(&batch);
    assert_false(gossip_peer_names(peer, &left));

    for (size_t ms = 0, before = n; before > 0; ms += 10) {
        world_run_for(three.world, 10);
        if (peer->retention.needs.position.size == 0 && before == n && ms < PASS_MS)
            continue;
        const size_t after = count_needs(peer->log);
        assert_true(before - after <= GOSSIP_STEP_READS_MAX / 4);
        assert_true(ms < PASS_MS);
        before = after;
    }
    world_run_for(three.world, 2 * PASS_MS);
    assert_false(has(three.world, 0, &left));
    test_three_end(&three);
}

static int no_prepared(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    return module == GOSSIP_MODULE_QUORUM && (type == QUORUM_PREPARED || type == QUORUM_ABANDON) &&
           from != to;
}

/* A voter keeps what it has said that it holds, though the writer never heard it and gave the commit up,
 * until it hears of that. */
static void the_pinned_are_kept(void **state)
{
    struct test_three three;
    static uint8_t bytes[SIZE];
    struct replica_content_id content;
    struct world *world;
    bool named;
    (void)state;
    begin(&three, 3);
    world = three.world;
    test_fill(bytes, sizeof bytes, 3);
    world_network_set_filter(world, no_prepared, NULL);
    assert_int_equal(world_edit_put(world, WRITER, &three.views[WRITER], "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(world, WRITER, &three.views[WRITER]), REPLICA_E_UNAVAILABLE);
    content = ingest(world, WRITER, 3);
    world_run_for(world, 5 * PASS_MS);
    for (size_t voter = 1; voter < 3; voter++) {
        assert_true(has(world, voter, &content));
        assert_int_equal(replica_map_refers(world_peer(world, voter)->map, NULL, &content, &named), 0);
        assert_false(named); /* by nothing but the pin */
    }
    world_network_set_filter(world, NULL, NULL);
    world_run_for(world, 4 * PASS_MS);
    assert_false(has(world, 1, &content) || has(world, 2, &content));
    assert_int_equal(world_view_commit(world, WRITER, &three.views[WRITER]), 0);
    test_converge(world, 60000);
    test_three_end(&three);
}

static bool is_settling(void *context)
{
    struct world *world = context;
    const struct gossip_quorum *quorum = &world_peer(world, 0)->quorum;
    return quorum->commits_n > 0 && quorum->commits[0]->phase == COMMIT_SETTLING;
}

/* An edit that asks for a second step: that one comes with all that is due. */
static int take_two_steps(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    unsigned *steps = context;
    (void)view;
    (void)log;
    return ++*steps == 1 ? REPLICA_E_AGAIN : 0;
}

static void collect_now(struct test_three *three)
{
    unsigned steps = 0;
    world_peer(three->world, 0)->retention.collect.at_ms = 1; /* long due */
    assert_int_equal(world_edit(three->world, 0, &three->views[0], take_two_steps, &steps), 0);
}

/* While a commit turns a draft into a content whose bytes were here already, named by nothing, these may go.
 * The draft gives them again. */
static void what_goes_while_a_commit_settles_comes_back(void **state)
{
    unsigned gone = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        static uint8_t bytes[SIZE];
        struct replica_content_id stray;
        struct world_call *commit;
        struct test_three three;
        struct world *world;
        struct replica_buffer read;
        bool went = false;
        begin_as(&three, 1, seed);
        world = three.world;
        stray = ingest(world, 0, seed);
        world_run_for(world, PASS_MS); /* found unnamed once */
        assert_int_equal(world_peer(world, 0)->retention.collect.before_n, 1);
        test_fill(bytes, sizeof bytes, seed);
        assert_int_equal(world_edit_put(world, 0, &three.views[0], "file", bytes, sizeof bytes), 0);
        commit = world_view_commit_start(world, 0, &three.views[0]);
        assert_true(world_run_until(world, is_settling, world, 1000));
        while (is_settling(world)) {
            world_run_for(world, 1);
            if (gossip_random_below(&world_peer(world, 0)->random, 10) == 0)
                collect_now(&three);
            went |= !has(world, 0, &stray);
        }
        gone += went;
        assert_int_equal(world_call_wait(world, commit), 0);
        replica_buffer_init(&read);
        assert_int_equal(world_view_read(world, 0, &three.views[0], "file", &read), 0);
        assert_int_equal(read.size, sizeof bytes);
        assert_memory_equal(read.data, bytes, sizeof bytes);
        replica_buffer_close(&read);
        test_converge(world, 60000);
        test_three_end(&three);
    }
    assert_true(gone > 3); /* else this shows nothing */
}

static int drop_bytes(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)type;
    return (from == BYSTANDER || to == BYSTANDER) && module == GOSSIP_MODULE_SWARM ? 1 : 0;
}

static int put_much(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    unsigned *done = context;
    for (unsigned end = *done + 500; *done < end; (*done)++) {
        struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0600, .size = 1};
        char text[128];
        struct replica_path path = {.text = text};
        int rv;
        path.size =
            (size_t)snprintf(text, sizeof text, "a-file-whose-name-makes-the-list-of-changes-long-%u", *done);
        entry.blob.data = (const uint8_t *)"x";
        entry.blob.size = 1;
        rv = replica_view_put(view, path, &entry, log);
        if (rv != 0)
            return rv;
    }
    return *done < 4000 ? REPLICA_E_AGAIN : 0;
}

/* A volume that never shows all it has in order, because a list of changes does not come, holds no pass up. */
static void a_busy_volume_starves_nobody(void **state)
{
    const struct replica_volume_state *at;
    struct replica_content_id stray;
    struct test_three three;
    unsigned done = 0;
    (void)state;
    begin(&three, 4);
    world_network_set_filter(three.world, drop_bytes, NULL);
    assert_int_equal(world_edit(three.world, 0, &three.views[0], put_much, &done), 0);
    assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
    world_run_for(three.world, 5000);
    at = replica_volume_state(world_volume(three.world, BYSTANDER, &three.volume));
    assert_true(at->ordered_seq > at->applied_seq);
    stray = ingest(three.world, BYSTANDER, 1);
    world_run_for(three.world, 3 * PASS_MS);
    assert_true(at->ordered_seq > at->applied_seq);
    assert_false(has(three.world, BYSTANDER, &stray));
    world_network_set_filter(three.world, NULL, NULL);
    test_converge(three.world, 120000);
    test_three_end(&three);
}

/* Offers */

static int offer(struct world *world, size_t node, const struct replica_id *volume,
                 const struct replica_content_id *offered, size_t n)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_OFFER, .volume = *volume, .offered = offered, .offered_n = n};
    return world_call_wait(world, world_call_request(world, node, &request));
}

static void wait_for(struct world *world, size_t node, const struct replica_content_id *content)
{
    for (unsigned ms = 0; ms < 30000 && !has(world, node, content); ms += 100)
        world_run_for(world, 100);
    assert_true(has(world, node, content));
}

/* What is offered is with every voter before commit is called, and with nobody else; the commit then finds it
 * there. */
static void offers_go_to_the_voters(void **state)
{
    struct test_three three;
    struct replica_content_id content;
    struct world *world;
    (void)state;
    begin(&three, 4);
    world = three.world;
    content = ingest(world, WRITER, 1);
    assert_int_equal(world_edit(world, WRITER, &three.views[WRITER], name_content, &content), 0);
    assert_int_equal(offer(world, WRITER, &three.volume, &content, 1), 0);
    wait_for(world, 1, &content);
    wait_for(world, 2, &content);
    assert_false(has(world, BYSTANDER, &content));
    assert_int_equal(world_view_commit(world, WRITER, &three.views[WRITER]), 0);
    test_converge(world, 60000);
    test_three_end(&three);
}

static int receive(struct gossip_peer *peer, const struct gossip_principal *from,
                   const struct replica_id *volume, const struct replica_content_id *offered, size_t n)
{
    struct gossip_quorum_event event = {.kind = GOSSIP_QUORUM_EVENT_MESSAGE};
    struct replica_pack_reader reader;
    struct gossip_update update;
    struct replica_buffer payload;
    int rv;
    replica_buffer_init(&payload);
    replica_pack_uint(&payload, 1);
    replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
    replica_pack_array(&payload, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_content_id(&payload, &offered[i]);
    replica_pack_reader_init(&reader, payload.data, payload.size);
    event.message.from = from;
    gossip_update_init(&update);
    rv = quorum_offer_receive(&peer->quorum, &event, &reader, gossip_control_volume(peer->control, volume),
                              &update);
    gossip_update_close(&update);
    replica_buffer_close(&payload);
    return rv;
}

/* An offered content is kept for a while though nothing names it, then forgotten and collected. A lost one is
 * not wanted for ever either. */
static void offers_are_forgotten_in_time(void **state)
{
    struct gossip_principal writer = {.every_volume = true};
    struct test_three three;
    struct replica_content_id content, never = {.length = SIZE};
    struct world *world;
    (void)state;
    begin(&three, 3);
    world = three.world;
    memset(never.root, 5, sizeof never.root);
    content = ingest(world, WRITER, 1);
    assert_int_equal(world_edit(world, WRITER, &three.views[WRITER], name_content, &content), 0);
    assert_int_equal(offer(world, WRITER, &three.volume, &content, 1), 0);
    wait_for(world, 1, &content);
    assert_int_equal(receive(world_peer(world, 1), &writer, &three.volume, &never, 1), 0);
    world_run_for(world, OFFER_MS - 40000);
    assert_true(has(world, 1, &content));
    world_run_for(world, 60000);
    assert_int_equal(world_peer(world, 1)->quorum.offers_n, 0);
    world_run_for(world, 3 * PASS_MS);
    assert_false(has(world, 1, &content));
    assert_int_equal(replica_contents_state(contents(world, 1), &never), REPLICA_CONTENTS_ABSENT);
    assert_int_equal(world_view_commit(world, WRITER, &three.views[WRITER]),
                     0); /* prepare asks for it again */
    test_converge(world, 60000);
    test_three_end(&three);
}

static int drop_contents(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from, (void)to, (void)type;
    return module == GOSSIP_MODULE_SWARM;
}

static int unname(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_remove(view, (struct replica_path){.text = "draft", .size = 5}, log);
}

static void wait_forgotten(struct world *world, size_t node, const struct replica_content_id *content)
{
    for (unsigned s = 0; s < 60 && world_peer(world, node)->quorum.offers_n > 0; s++)
        world_run_for(world, 1000);
    assert_int_equal(world_peer(world, node)->quorum.offers_n, 0);
    assert_false(gossip_swarm_is_fetching(world_peer(world, node)->swarm, content));
}

/* Bytes that do not come are not waited for once their put was given up, or its node has died. */
static void what_nobody_will_commit_is_not_fetched(void **state)
{
    (void)state;
    for (int dies = 0; dies < 2; dies++) {
        struct replica_content_id content;
        struct test_three three;
        struct world *world;
        begin(&three, 3);
        world = three.world;
        world_network_set_filter(world, drop_contents, NULL);
        content = ingest(world, WRITER, 1);
        assert_int_equal(world_edit(world, WRITER, &three.views[WRITER], name_content, &content), 0);
        assert_int_equal(offer(world, WRITER, &three.volume, &content, 1), 0);
        world_run_for(world, 60000);
        for (size_t voter = 1; voter < 3; voter++) /* as long as it may still be committed */
            assert_true(gossip_swarm_is_fetching(world_peer(world, voter)->swarm, &content));
        if (dies)
            world_node_crash(world, WRITER, true);
        else
            assert_int_equal(world_edit(world, WRITER, &three.views[WRITER], unname, NULL), 0);
        wait_forgotten(world, 1, &content);
        wait_forgotten(world, 2, &content);
        world_network_set_filter(world, NULL, NULL);
        if (dies)
            world_node_boot(world, WRITER);
        test_converge(world, 60000);
        test_three_end(&three);
    }
}

/* From the writer to one of the voters. */
static int count_offers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    unsigned *offers = context;
    *offers += from == WRITER && to == 1 && module == GOSSIP_MODULE_QUORUM && type == QUORUM_OFFER;
    return 0;
}

static void what_is_taken_back_shares_a_message(void **state)
{
    enum { MANY = 150 }; /* more than are looked at in one step, and fewer than in two */
    struct replica_content_id given_up[MANY];
    struct test_three three;
    unsigned offers = 0;
    (void)state;
    begin(&three, 3);
    world_network_set_filter(three.world, count_offers, &offers);
    for (uint64_t i = 0; i < MANY; i++)
        given_up[i] = ingest(three.world, WRITER, 1 + i);
    assert_int_equal(offer(three.world, WRITER, &three.volume, given_up, MANY), 0);
    world_run_for(three.world, 15000);
    assert_int_equal(offers, 1 + 2);
    assert_int_equal(world_peer(three.world, 1)->quorum.offers_n, 0);
    test_three_end(&three);
}

/* Though its view ends with the commit, as that of a put does. */
static void what_was_committed_is_not_taken_back(void **state)
{
    struct gossip_peer_request close = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    struct replica_content_id content;
    struct test_three three;
    unsigned offers = 0;
    (void)state;
    begin(&three, 3);
    world_network_set_filter(three.world, count_offers, &offers);
    content = ingest(three.world, WRITER, 1);
    assert_int_equal(world_edit(three.world, WRITER, &three.views[WRITER], name_content, &content), 0);
    assert_int_equal(offer(three.world, WRITER, &three.volume, &content, 1), 0);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    close.view = three.views[WRITER];
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, WRITER, &close)), 0);
    world_run_for(three.world, 15000);
    assert_int_equal(offers, 1);
    assert_int_equal(world_peer(three.world, WRITER)->quorum.offered_n, 0);
    test_three_end(&three);
}

/* Who may not write offers nothing; a message holds so many and not one more; so does the list. */
static void offers_are_bounded(void **state)
{
    static struct replica_content_id offered[OFFER_CONTENTS_MAX + 1];
    struct gossip_principal reader = {.role = GOSSIP_ROLE_CACHE}, writer = {.every_volume = true};
    struct test_three three;
    struct gossip_peer *peer;
    (void)state;
    begin(&three, 3);
    peer = world_peer(three.world, 1);
    for (size_t i = 0; i <= OFFER_CONTENTS_MAX; i++) {
        offered[i].length = 1000;
        offered[i].root[0] = (uint8_t)i;
        offered[i].root[1] = (uint8_t)(i >> 8);
    }
    assert_int_equal(receive(peer, &reader, &three.volume, offered, 1), REPLICA_E_DENIED);
    assert_int_equal(receive(peer, &writer, &three.volume, offered, OFFER_CONTENTS_MAX + 1),
                     REPLICA_E_MALFORMED);
    assert_int_equal(peer->quorum.offers_n, 0);
    assert_int_equal(receive(peer, &writer, &three.volume, offered, OFFER_CONTENTS_MAX), 0);
    assert_int_equal(receive(peer, &writer, &three.volume, offered, OFFER_CONTENTS_MAX), 0);
    assert_int_equal(peer->quorum.offers_n, OFFER_CONTENTS_MAX); /* each once */
    for (unsigned round = 1; round <= OFFERS_MAX / OFFER_CONTENTS_MAX; round++) {
        for (size_t i = 0; i < OFFER_CONTENTS_MAX; i++)
            offered[i].root[2] = (uint8_t)round;
        assert_int_equal(receive(peer, &writer, &three.volume, offered, OFFER_CONTENTS_MAX), 0);
    }
    assert_int_equal(peer->quorum.offers_n, OFFERS_MAX);
    peer->quorum.offers_n = 0;
    test_three_end(&three);
}

/* The op list of the newest delta there. */
static struct replica_content_id newest_list(const struct test_three *three, size_t node)
{
    const struct replica_volume *volume = world_volume(three->world, node, &three->volume);
    struct replica_buffer record;
    struct replica_delta delta;
    struct replica_dot dot;
    replica_buffer_init(&record);
    assert_int_equal(replica_volume_at(volume, replica_volume_state(volume)->applied_seq, &dot), 0);
    assert_int_equal(replica_volume_read(volume, &dot, &record), 0);
    assert_int_equal(replica_delta_decode(record.data, record.size, &delta), 0);
    assert_null(delta.ops);
    replica_buffer_close(&record);
    return delta.ops_content;
}

/* A voter has lost its map with the power, and cannot apply the log again yet, for want of an op list that
 * only others have. What it had applied is pinned no more, and named by nothing until then: it stays. */
static void nothing_goes_while_the_map_is_behind(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct test_many many = {.n = 4000, .round = 1};
        struct replica_content_id list, content;
        struct test_three three;
        uint8_t bytes[SIZE];
        begin_as(&three, 3, seed);
        assert_int_equal(world_edit(three.world, WRITER, &three.views[WRITER], test_put_many, &many), 0);
        assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
        world_run_for(three.world, 3000);
        list = newest_list(&three, 2);
        test_fill(bytes, sizeof bytes, seed);
        replica_merkle_content(bytes, sizeof bytes, &content);
        assert_int_equal(
            world_edit_put(three.world, WRITER, &three.views[WRITER], "file", bytes, sizeof bytes), 0);
        assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
        world_run_for(three.world, 3000);
        world_link_isolate(three.world, 2);
        world_disk_damage_content(three.world, 2, &list);
        world_run_for(three.world, 1000);
        world_node_crash(three.world, 2, false);
        world_node_boot(three.world, 2);
        world_run_for(three.world, 3 * PASS_MS);
        assert_true(has(three.world, 2, &content));
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

/* Steps take no time in the simulator, so this test calls the collector with its own clock. */
static void slow_batches_leave_half_of_the_time_to_other_work(void **state)
{
    const uint64_t slow_ms = 500;
    struct test_three three;
    struct gossip_update update;
    struct gossip_peer *peer;
    uint64_t began_ms, now_ms, batches = 0;
    (void)state;
    begin(&three, 1);
    peer = world_peer(three.world, 0);
    for (uint64_t seed = 1; seed <= 220; seed++)
        ingest(three.world, 0, seed);
    gossip_update_init(&update);
    began_ms = now_ms = peer->retention.collect.at_ms;
    do {
        gossip_update_clear(&update);
        assert_int_equal(retention_collect(&peer->retention, (struct gossip_time){.now_ms = now_ms}, &update),
                         0);
        batches += update.reads > 0;
        now_ms += update.reads > 0 ? slow_ms : 1;
    } while (peer->retention.collect.pass.begun);
    assert_int_equal(peer->retention.collect.before_n, 220);
    assert_in_range(now_ms - began_ms, (2 * batches - 1) * slow_ms, 2 * batches * slow_ms);
    gossip_update_close(&update);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_goes_while_the_map_is_behind),
        cmocka_unit_test(the_unnamed_go_after_two_passes),
        cmocka_unit_test(a_short_life_is_enough),
        cmocka_unit_test(without_history_old_bytes_go_soon),
        cmocka_unit_test(the_named_are_kept),
        cmocka_unit_test(a_reference_later_in_the_step_cancels_a_deletion),
        cmocka_unit_test(need_records_without_an_owner_do_not_count_and_are_swept),
        cmocka_unit_test(the_pinned_are_kept),
        cmocka_unit_test(what_goes_while_a_commit_settles_comes_back),
        cmocka_unit_test(a_busy_volume_starves_nobody),
        cmocka_unit_test(slow_batches_leave_half_of_the_time_to_other_work),
        cmocka_unit_test(offers_go_to_the_voters),
        cmocka_unit_test(offers_are_forgotten_in_time),
        cmocka_unit_test(what_nobody_will_commit_is_not_fetched),
        cmocka_unit_test(what_is_taken_back_shares_a_message),
        cmocka_unit_test(what_was_committed_is_not_taken_back),
        cmocka_unit_test(offers_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
