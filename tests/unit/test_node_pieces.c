/* What a node does with pieces that come over the bulk channel, up to the step that tells its peer. Steps are noted here. */
#include "contents_fixture.h"

#include "shell/node_internal.h"

#include "replica/error.h"

#define CHUNKS 40 /* too many to be read while others wait */

static struct gossip_peer_event steps[8];
static size_t steps_n;

void __wrap_node_step(struct node *node, struct gossip_peer_event *event);

void __wrap_node_step(struct node *node, struct gossip_peer_event *event)
{
    (void)node;
    assert_in_range(steps_n, 0, 7);
    steps[steps_n++] = *event;
}

static void stop(void *context)
{
    node_loop_stop(context);
}

/* What was posted until now. */
static void run_posts(struct node *node)
{
    struct node_post last = {.call = stop, .context = node->loop};
    node_loop_post(node->loop, &last);
    assert_int_equal(node_loop_run(node->loop), 0);
}

/* A job that keeps the only worker until it is let go. */
struct blocker {
    struct node_job job;
    sem_t ends;
};

static void block(struct node_job *job)
{
    while (sem_wait(&((struct blocker *)job)->ends) != 0)
        ;
}

static void unblocked(struct node_job *job)
{
    (void)job;
}

/* As a thread of the connection does. */
static void bring(struct node *node, struct fixture *fixture, const struct replica_content_id *id,
                  struct replica_piece what)
{
    const struct gossip_principal from = {.store = support_id(1, 1)};
    uint8_t header[NODE_PIECE_HEAD_SIZE] = {0};
    struct replica_buffer bytes;
    struct node_run run = {.following = 0};
    int code;
    replica_buffer_init(&bytes);
    assert_int_equal(replica_contents_read_piece(fixture->source, id, what, &bytes), 0);
    replica_content_id_encode(id, header);
    header[REPLICA_CONTENT_ID_SIZE] = (uint8_t)what.kind;
    header[NODE_PIECE_HEAD_SIZE - 1] = (uint8_t)what.index;
    code = node_arrivals_write(node, &from, header, bytes.data, bytes.size);
    assert_int_equal(code, what.kind == REPLICA_PIECE_PAGE ? REPLICA_E_AGAIN : 0);
    memcpy(run.head, header, sizeof header);
    if (code == 0)
        node_arrivals_report(node, &from, NULL, &run, bytes.size, code);
    replica_buffer_close(&bytes);
    run_posts(node);
}

static struct replica_content_id begin_in_an_earlier_life(struct fixture *fixture)
{
    uint8_t *bytes = calloc(CHUNKS, MIB); /* holes, but for the first and the last chunks */
    struct replica_content_id id;
    memcpy(bytes, fixture->bytes, 2 * MIB);
    memcpy(bytes + (CHUNKS - 2) * MIB, fixture->bytes + 2 * MIB, 2 * MIB);
    id = ingest(fixture->source, bytes, CHUNKS * MIB);
    free(bytes);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_PAGE, 0)), 0);
    assert_int_equal(transfer(fixture->source, fixture->contents, &id, piece(REPLICA_PIECE_CHUNK, 0)), 0);
    reopen(fixture);
    assert_int_equal(replica_contents_begin(fixture->contents, &id), 0);
    return id;
}

/* One thread, which is kept until the blocker is let go. */
static struct node_workers *start_blocked(struct node *node, const char *name, struct blocker *blocker)
{
    struct node_workers *workers;
    blocker->job = (struct node_job){.run = block, .done = unblocked};
    sem_init(&blocker->ends, 0, 0);
    assert_int_equal(node_workers_new(node->loop, name, 1, &workers), 0);
    node_workers_submit(workers, &blocker->job);
    return workers;
}

/* The disk is searched for what an earlier life left of a large file: small ones behind it on the same connection come in. Nor do the search and
 * the node's other long jobs wait for each other. */
static void a_search_of_the_disk_holds_up_nobody(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id large = begin_in_an_earlier_life(fixture),
                              small = ingest(fixture->source, "small", 5);
    struct blocker search, others;
    struct node_store store = {.contents = fixture->contents};
    struct node *node = calloc(1, sizeof *node);
    node->store = &store;
    node->budget.arriving_bytes = MIB;
    assert_int_equal(node_loop_new(&node->loop), 0);
    node->searcher = start_blocked(node, "searcher", &search);
    node->workers = start_blocked(node, "worker", &others);
    bring(node, fixture, &large, piece(REPLICA_PIECE_PAGE, 0));
    assert_int_equal(steps_n, 1);
    assert_int_equal(steps[0].code, REPLICA_E_AGAIN);
    assert_int_equal(replica_contents_begin(fixture->contents, &small), 0);
    bring(node, fixture, &small, piece(REPLICA_PIECE_CHUNK, 0));
    assert_int_equal(replica_contents_state(fixture->contents, &small), REPLICA_CONTENTS_FILLED);
    assert_int_equal(steps_n, 2);
    sem_post(&search.ends);
    node_workers_destroy(&node->searcher);
    run_posts(node);
    assert_int_equal(steps_n, 3);
    assert_int_equal(steps[2].code, 0);
    assert_true(replica_content_id_equal(&steps[2].content, &large));
    assert_true(replica_contents_has(fixture->contents, &large, piece(REPLICA_PIECE_CHUNK, 0)));
    sem_post(&others.ends);
    node_workers_destroy(&node->workers);
    run_posts(node);
    node_loop_destroy(&node->loop);
    free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {FILES(a_search_of_the_disk_holds_up_nobody)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
