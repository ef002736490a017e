/* The scrub: all contents of this node are read through again and again, slowly, so that silent damage is
 * found while others still have the bytes. What is found is handled like what any reader finds
 * (node_damage.c).
 *
 * Contents are visited in the order of their ids, which are hashes, from a random one on. So a node that is
 * restarted more often than a pass takes reaches all of them, too, without remembering where it was. */
#include "daemon/shell/node_internal.h"

#include "replica/error.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>

#define PASS_MS    (24ull * 3600 * 1000) /* from the beginning of one pass to that of the next, at least */
#define TURN_BYTES ((size_t)1 << 20)     /* read in one turn, about: a chunk is what can be verified */
#define TURN_READS 64                    /* and of small ones, or of holes, so many */

struct node_scrub {
    struct node_job job;
    struct node *node;
    struct node_timer *timer;
    uint8_t *data;
    /* Below: of the job while it runs, else of the loop */
    struct replica_content_id content; /* the one that is being read, or was read last */
    bool begun;                        /* false: content is not set yet */
    uint64_t offset;                   /* how much of it was read; its length if all */
    size_t read;                       /* in this turn */
    bool ended;                        /* the pass came to the end of all contents */
    /* This pass has covered everything: it began with the first content. */
    bool whole;
    uint64_t pass_ms; /* and when */
};

/* The next one that is complete. Errors: NOTFOUND at the end. */
static int next_content(struct node_scrub *scrub)
{
    struct replica_contents *contents = scrub->node->store->contents;
    enum replica_contents_state state;
    int rv = replica_contents_next(contents, scrub->begun ? &scrub->content : NULL, &scrub->content, &state);
    scrub->begun = true;
    scrub->offset = rv == 0 && state == REPLICA_CONTENTS_COMPLETE ? 0 : scrub->content.length;
    return rv;
}

/* Errors are not handled here: who finds a content damaged sets it aside and tells the node; others were
 * removed meanwhile. */
static void run_turn(struct node_job *job)
{
    struct node_scrub *scrub = (struct node_scrub *)job;
    for (int i = 0; i < TURN_READS && scrub->read < TURN_BYTES && !scrub->ended; i++) {
        size_t n = 0;
        if (!scrub->begun || scrub->offset >= scrub->content.length) {
            scrub->ended = next_content(scrub) != 0;
            continue;
        }
        if (replica_contents_read(scrub->node->store->contents, &scrub->content, scrub->offset, scrub->data,
                                  TURN_BYTES, &n) != 0 ||
            n == 0)
            scrub->offset = scrub->content.length;
        else
            scrub->offset += n;
        if (!replica_is_zero(scrub->data, n)) /* holes cost the disk nothing */
            scrub->read += n;
    }
}

static void end_pass(struct node_scrub *scrub, uint64_t now_ms)
{
    uint64_t at_ms = scrub->whole && now_ms < scrub->pass_ms + PASS_MS ? scrub->pass_ms + PASS_MS : now_ms;
    scrub->node->scrubs += scrub->whole;
    scrub->ended = scrub->begun = false;
    scrub->whole = true;
    scrub->pass_ms = at_ms;
    node_loop_timer_set(scrub->timer, at_ms);
}

static void turn_done(struct node_job *job)
{
    struct node_scrub *scrub = (struct node_scrub *)job;
    struct node *node = scrub->node;
    uint64_t now_ms = node_now_ms();
    if (node->ending)
        return;
    node->scrubbed_bytes += scrub->read;
    if (scrub->ended)
        end_pass(scrub, now_ms);
    else
        node_loop_timer_set(scrub->timer, now_ms + scrub->read * 1000 / node->config->scrub);
}

static void on_timer(void *context)
{
    struct node_scrub *scrub = context;
    scrub->read = 0;
    node_workers_submit(scrub->node->workers, &scrub->job);
}

int node_scrub_start(struct node *node)
{
    struct node_scrub *scrub;
    int rv;
    assert(node->scrub == NULL);
    if (node->config->scrub == 0)
        return 0;
    scrub = calloc(1, sizeof *scrub);
    if (scrub == NULL)
        return REPLICA_E_NOMEM;
    node->scrub = scrub;
    scrub->node = node;
    scrub->job = (struct node_job){.run = run_turn, .done = turn_done};
    scrub->data = malloc(TURN_BYTES);
    randombytes_buf(scrub->content.root, sizeof scrub->content.root);
    scrub->begun = true;
    rv = scrub->data == NULL ? REPLICA_E_NOMEM
                             : node_loop_timer_new(node->loop, on_timer, scrub, &scrub->timer);
    if (rv == 0)
        node_loop_timer_set(scrub->timer, node_now_ms());
    return rv;
}

void node_scrub_close(struct node *node)
{
    if (node->scrub == NULL)
        return;
    node_loop_timer_destroy(&node->scrub->timer);
    free(node->scrub->data);
    free(node->scrub);
    node->scrub = NULL;
}
