/* Drafts that a commit needs as contents: they are settled.
 *
 *   ordered by the peer ──▸ a worker freezes the draft, hashes it and makes it a content ──▸ the peer hears so
 *                              ▴       │ parts of the draft's base are missing or damaged
 *                              └───────┴─▸ they are fetched from others
 *
 * If there is no space for the content, cached data is evicted, and the worker tries again.
 *
 * If the base is not on this node, the content is only derived (replica/contents_derived.h), unless the node is a voter
 * of the volume and must store it anyway (may_derive). */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_route.h"
#include "replica/contents_derived.h"
#include "replica/contents_draft.h"
#include "replica/contents_draft_settle.h"
#include "replica/contents_files.h"
#include "replica/entry.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/merkle.h"
#include "replica/view_reconcile.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define DERIVED_SHARE                                                                                        \
    4 /* A voter does not assemble a changed file that takes more than this part of its store. */
#define FETCHES_MAX 4 /* of what a draft rests on: then the disk is to blame */

struct settle {
    struct node_job job;
    struct node *node;
    struct gossip_settle order;
    struct replica_link link; /* of the node: those under way */
    _Atomic uint64_t read;    /* bytes so far */
    struct replica_draft_settling draft;
    int code;
    struct node_route *route;
    bool has_good_base;
    uint64_t expected; /* node_uncommitted_expect */
    struct replica_space_waiter space_waiter;
    unsigned fetches; /* of parts of the draft's base, so far */
};

/* The times of writes. A program can set a draft's mtime, so the node keeps them itself. Drafts share the slots by their numbers, and the
 * time at which a draft began stands in for one that was displaced. A slot has the time in its low bits, and more of the number above. */

#define WRITE_TIME_BITS 43 /* milliseconds until the year 2248 */

static uint64_t tag_of(uint64_t draft)
{
    return draft / NODE_WRITE_TIMES << WRITE_TIME_BITS;
}

static void set_last_write(struct node *node, uint64_t draft, uint64_t written_ms)
{
    atomic_store_explicit(&node->write_times[draft % NODE_WRITE_TIMES], tag_of(draft) | written_ms,
                          memory_order_relaxed);
}

/* 0: it is not known. */
static uint64_t find_last_write(struct node *node, uint64_t draft)
{
    const uint64_t written_ms = atomic_load(&node->write_times[draft % NODE_WRITE_TIMES]) ^ tag_of(draft);
    return written_ms >> WRITE_TIME_BITS == 0 ? written_ms : 0;
}

void node_settle_note_write(struct node *node, uint64_t draft)
{
    set_last_write(node, draft, node_wall_ms());
}

void node_settle_note_successor(struct node *node, uint64_t base, uint64_t draft)
{
    set_last_write(node, draft, find_last_write(node, base));
}

/* Settling */

static void settled(struct node_job *job);

static int count_read(void *context, uint64_t bytes)
{
    struct settle *settle = context;
    atomic_store(&settle->read, bytes);
    return 0;
}

static void run_settle(struct node_job *job)
{
    struct settle *settle = (struct settle *)job;
    settle->code = replica_draft_settle(settle->node->store->contents, settle->order.draft, &settle->draft);
    if (settle->code == 0 && settle->draft.blob.kind == REPLICA_BLOB_CONTENT)
        settle->has_good_base = node_route_has_base(settle->route, &settle->draft.blob.content);
}

static void settle_again(void *context)
{
    struct settle *settle = context;
    if (settle->code != 0 || settle->node->workers == NULL)
        settled(&settle->job);
    else
        node_workers_submit(settle->node->workers, &settle->job);
}

/* Perhaps called from within a step: so it goes on in the loop's next turn. */
static void fetched_base(void *context, int code)
{
    struct settle *settle = context;
    settle->code = code;
    settle->job.post = (struct node_post){.call = settle_again, .context = settle};
    node_loop_post(settle->node->loop, &settle->job.post);
}

/* False: nobody can be asked for them any more. */
static bool fetch_base(struct settle *settle)
{
    struct node *node = settle->node;
    const struct replica_view *view = replica_view_find(gossip_peer_views(node->peer), &settle->order.view);
    struct node_draft_fetch fetch = {.view = settle->order.view,
                                     .draft = settle->order.draft,
                                     .n = REPLICA_CONTENT_SIZE_MAX,
                                     .done = fetched_base,
                                     .context = settle};
    /* A derivation needs one chunk for each page of ids, and the chunks whose length has changed. */
    const unsigned fetches_max =
        FETCHES_MAX + (settle->draft.may_derive ? 2 * replica_merkle_pages(settle->draft.size) + 2 : 0);
    if (view == NULL || node->ending || ++settle->fetches > fetches_max)
        return false;
    fetch.volume = replica_view_info(view)->options.volume;
    if (settle->draft.needs_one_chunk) {
        fetch.offset = settle->draft.derivation.missing * REPLICA_CHUNK_SIZE;
        fetch.n = REPLICA_CHUNK_SIZE;
        fetch.is_exact = true;
    }
    NODE_SERVICES_EACH (node, fetch_draft)
        if (service->hooks->fetch_draft(self, &fetch))
            return true;
    return false;
}

static void report(struct settle *settle);

static void on_space(struct replica_space_waiter *waiter, int code)
{
    struct settle *settle = waiter->context;
    if (code == 0)
        node_workers_submit(settle->node->workers, &settle->job);
    else
        report(settle);
}

/* A draft without a base becomes the content's file, and needs next to no space. Any other is copied, in part or in full. That
 * copy did not fit into the free space, so the next attempt gets twice as much, as far as eviction can provide it. */
static uint64_t estimate_disk_bytes(const struct settle *settle)
{
    const struct replica_space space = node_space_update(settle->node);
    const uint64_t spare = replica_space_spare(&space),
                   copied = settle->draft.has_base ? MIN(settle->draft.data_bytes,
                                                         spare + MIN(spare, replica_space_held(&space)))
                                                   : 0;
    return MAX(copied, MIN(settle->draft.size, REPLICA_CHUNK_SIZE));
}

static bool wait_for_space(struct settle *settle)
{
    struct replica_space_waiter *waiter = &settle->space_waiter;
    waiter->disk_bytes = estimate_disk_bytes(settle);
    waiter->capacity_bytes = node_votes(settle->node) ? settle->draft.data_bytes : 0;
    waiter->done = on_space;
    waiter->context = settle;
    return node_make_space(settle->node, waiter);
}

static void settled(struct node_job *job)
{
    struct settle *settle = (struct settle *)job;
    if (settle->code == REPLICA_E_ABSENT && fetch_base(settle))
        return;
    if (settle->code != REPLICA_E_NOSPACE || !wait_for_space(settle))
        report(settle);
}

static void report(struct settle *settle)
{
    struct node *node = settle->node;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_SETTLED,
                                      .view = settle->order.view,
                                      .draft = settle->order.draft,
                                      .blob = settle->draft.blob,
                                      .size = settle->draft.size,
                                      .written_ms = find_last_write(node, settle->order.draft),
                                      .has_base = settle->has_good_base,
                                      .code = settle->code};
    if (settle->code == 0 && settle->draft.blob.kind == REPLICA_BLOB_CONTENT)
        node_uncommitted_add(
            node, &event.view, true,
            replica_contents_stored(node->store->contents, &settle->draft.blob.content, REPLICA_RANGE_ALL));
    node_uncommitted_expect(node, &settle->expected, 0);
    if (settle->order.draft >= REPLICA_DRAFT_DATED)
        event.mtime_ns = &settle->draft.mtime_ns;
    if (settle->code == 0) {
        node->contents_dirty = true;
        NODE_SERVICES_EACH (node, settled)
            service->hooks->settled(self, &event.view, event.draft, &event.blob, event.mtime_ns);
    }
    node_step(node, &event);
    replica_list_remove(&node->settling, &settle->link);
    free(settle->route);
    free(settle);
}

/* A voter needs the whole content in case its upload fails. But a file in a bucket may be too large for that. */
static bool may_derive(struct node *node, const struct replica_id *volume, uint64_t size)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    const struct gossip_volume *entry = gossip_control_volume(control, volume);
    return !gossip_control_has_seat(control, volume, &node->store->id) ||
           (entry->bucket.address[0] != '\0' && size > node_space_measure(node).limit / DERIVED_SHARE);
}

void node_settle(struct node *node, const struct gossip_settle *order)
{
    struct replica_view *view = replica_view_find(gossip_peer_views(node->peer), &order->view);
    struct settle *settle = calloc(1, sizeof *settle);
    if (settle == NULL) { /* the commit would wait for it for ever */
        node_step_stop(node, REPLICA_E_NOMEM);
        return;
    }
    *settle = (struct settle){.job = {.run = run_settle, .done = settled}, .node = node, .order = *order};
    if (replica_draft_glance(node->store->contents, order->draft, &settle->draft.size,
                             &settle->draft.mtime_ns) == 0)
        node_uncommitted_expect(node, &settle->expected, settle->draft.size);
    if (view != NULL) {
        settle->draft.derivation = (struct replica_derived_request){
            .volume = replica_view_info(view)->options.volume, .progress = count_read, .context = settle};
        settle->draft.may_derive = may_derive(node, &settle->draft.derivation.volume, settle->draft.size) &&
                                   !replica_view_reconcile_has_diverged(view, order->draft);
    }
    settle->route = node_route_of_draft(node, view, order->draft, settle->draft.size);
    replica_list_append(&node->settling, &settle->link);
    node_workers_submit(node->workers, &settle->job);
}

uint64_t node_settle_bytes(const struct node *node, const struct replica_id *view)
{
    uint64_t bytes = 0;
    assert(node_loop_is_here(node->loop));
    REPLICA_LIST_EACH (const struct settle, settle, &node->settling, link)
        if (replica_id_equal(&settle->order.view, view))
            bytes += atomic_load(&settle->read);
    return bytes;
}
