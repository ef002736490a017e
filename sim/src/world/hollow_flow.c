/* An upload of hollow pieces to another node.
 *
 * The pieces of ordinary contents are tiny, and join the queue of a link all at once. A run of 64 MiB would
 * block that queue for everything else, where TCP lets connections share it. So a *flow* passes one segment
 * at a time through the sender's uplink and the receiver's downlink, and sends the next one when both are
 * done. The flows on a link thus take turns, and a full downlink slows its senders down.
 *
 * The world counts in milliseconds, so a flow carries at most a chunk in each. That is about what one
 * connection's thread can receive (fanout/costs.c). */
#include "world/hollow.h"

#include "replica/error.h"
#include "replica/extent.h"
#include "replica/number.h"

#include <string.h>

#define SEGMENT_BYTES_MIN ((uint64_t)64 * 1024)

/* It is the payload of the flow's one event. */
struct flow {
    struct gossip_upload upload;
    size_t to;
    uint64_t to_life;
    uint32_t arrived, reported; /* pieces */
    uint64_t offset;            /* Bytes of the next piece that have passed. */
    uint64_t reported_ms;
};

/* A message waits for one segment of each flow, so a segment takes about a millisecond. */
uint64_t hollow_flow_segment_bytes(const struct lane *lane)
{
    assert(lane->bytes_per_s > 0);
    return replica_clamp(lane->bytes_per_s / 1000, SEGMENT_BYTES_MIN, REPLICA_CHUNK_SIZE);
}

static struct replica_piece piece_at(const struct flow *flow, uint32_t i)
{
    return (struct replica_piece){flow->upload.piece.kind, flow->upload.piece.index + i};
}

static uint64_t size_of(const struct flow *flow, uint32_t first, uint32_t count)
{
    const struct replica_content_id *content = &flow->upload.content;
    const struct replica_extent extent = {.content = *content,
                                          .first =
                                              replica_extent_slot(content->length, piece_at(flow, first)),
                                          .count = count};

    return replica_extent_size(&extent);
}

static void plan(struct world *world, size_t from, const struct flow *flow, uint64_t at_ms)
{
    struct event *event = queue_event_new(EVENT_FLOW, at_ms, from, node_at(world, from)->life, sizeof *flow);

    memcpy(event->bytes, flow, sizeof *flow);
    queue_push(&world->queue, event);
}

static void tell_sender(struct world *world, size_t from, const struct flow *flow, int code)
{
    struct event *left = queue_event_new(EVENT_UPLOADED, world->now_ms, from, node_at(world, from)->life, 0);

    left->content = flow->upload.content;
    left->piece = flow->upload.piece;
    left->store = flow->upload.to;
    left->batch = left->count = size_of(flow, 0, flow->upload.following + 1);
    left->code = code;
    queue_push(&world->queue, left);
}

static void tell_receiver(struct world *world, size_t from, struct flow *flow)
{
    struct gossip_random random = draw_begin(world, DRAW_UPLOAD, from, flow->upload.piece.index);
    const uint64_t delay_ms = draw_delay(&random, &link_between(world, from, flow->to)->delay);
    struct event *arrived =
        queue_event_new(EVENT_FLOW_ARRIVED, world->now_ms + delay_ms, flow->to, flow->to_life, 0);

    arrived->from = (uint32_t)from;
    arrived->content = flow->upload.content;
    arrived->piece = piece_at(flow, flow->reported);
    arrived->count = flow->arrived - flow->reported;
    arrived->batch = size_of(flow, flow->reported, flow->arrived - flow->reported);
    queue_push(&world->queue, arrived);

    flow->reported = flow->arrived;
    flow->reported_ms = world->now_ms;
}

void hollow_flow_start(struct world *world, size_t from, size_t to, const struct gossip_upload *upload)
{
    assert(hollow_is(&upload->content));

    struct flow flow = {.upload = *upload, .to = to, .reported_ms = world->now_ms};
    if (to == WORLD_NODE_NONE) {
        tell_sender(world, from, &flow, REPLICA_E_UNAVAILABLE);
        return;
    }

    flow.to_life = node_at(world, to)->life;
    plan(world, from, &flow, world->now_ms);
}

/* The flow's previous segment has passed. */
void hollow_flow_send(struct world *world, const struct event *event)
{
    struct flow flow;
    assert(event->size == sizeof flow);
    memcpy(&flow, event->bytes, sizeof flow);

    const size_t from = event->node;
    struct node *sender = node_at(world, from), *receiver = node_at(world, flow.to);
    if (receiver->peer == NULL || receiver->life != flow.to_life || link_is_cut(world, from, flow.to)) {
        tell_sender(world, from, &flow, REPLICA_E_UNAVAILABLE);
        return;
    }

    /* As on the bulk channel, the receiver's loop hears of a run at its end, and meanwhile if it is slow. */
    const bool has_ended = flow.arrived > flow.upload.following;
    const bool is_slow = world->now_ms >= flow.reported_ms + GOSSIP_RUN_REPORT_MS;
    if (flow.arrived > flow.reported && (has_ended || is_slow))
        tell_receiver(world, from, &flow);
    if (has_ended) {
        tell_sender(world, from, &flow, 0);
        return;
    }

    const uint64_t rest = size_of(&flow, flow.arrived, 1) - flow.offset;
    const uint64_t size = replica_min(rest, hollow_flow_segment_bytes(&sender->up));
    flow.offset += size;
    if (size == rest) {
        flow.arrived++;
        flow.offset = 0;
    }

    const uint64_t up_ms = link_lane_pass(&sender->up, world->now_ms, size);
    const uint64_t down_ms = link_lane_pass(&receiver->down, world->now_ms, size);
    plan(world, from, &flow, replica_max(up_ms, down_ms));
}

void hollow_flow_report(struct world *world, const struct event *event)
{
    const struct node *sender = node_at(world, event->from);
    struct gossip_peer_event step = {.kind = GOSSIP_PEER_EVENT_PIECE,
                                     .message.from = &sender->principal,
                                     .source = sender->disk.store,
                                     .content = event->content,
                                     .piece = event->piece,
                                     .bytes = event->batch};
    assert(event->count > 0);

    for (uint32_t i = 0; i < event->count && step.code == 0; i++)
        step.code = hollow_store_write(node_at(world, event->node)->contents, &event->content,
                                       (struct replica_piece){event->piece.kind, event->piece.index + i});
    if (step.code == 0)
        step.following = (uint32_t)event->count - 1;

    /* The shipped node syncs as soon as a content is filled. */
    if (replica_contents_state(node_at(world, event->node)->contents, &event->content) ==
        REPLICA_CONTENTS_FILLED)
        node_at(world, event->node)->dirty = true;
    shell_step(world, event->node, &step);
}
