/* Each node's event loop: it steps the shipped swarm and carries out the updates, as gossip/step.h describes. */
#include "fanout/inside.h"
#include "gossip/bucket_order.h"
#include "transfer/swarm_wire.h"

#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define NAME_SIZE 32 /* for any number */

/* The swarm's directory: there is one volume, the seed is its voter, and every node may read it. */

static size_t holders(void *context, const struct replica_id *volume, struct replica_id *ret, size_t max)
{
    const struct fan *fan = context;
    (void)volume;
    (void)max;
    ret[0] = fan->nodes[0].id;
    return 1;
}

static bool may_read(void *context, const struct replica_id *volume, const struct gossip_principal *principal)
{
    (void)context;
    (void)volume;
    (void)principal;
    return true;
}

static bool belongs(void *context, const struct replica_id *volume, const struct replica_content_id *content)
{
    const struct fan *fan = context;
    uint16_t file = store_file_number(content);
    (void)volume;
    return file < fan->options->files && replica_content_id_equal(content, &fan->contents[file]);
}

/* Store IDs begin with the node's number, so that no table is needed. */
static uint32_t number_of(const struct replica_id *id)
{
    return (uint32_t)id->bytes[0] << 24 | (uint32_t)id->bytes[1] << 16 | (uint32_t)id->bytes[2] << 8 |
           id->bytes[3];
}

static uint64_t zone(void *context, const struct replica_id *store)
{
    const struct fan *fan = context;
    return fan->nodes[number_of(store)].zone;
}

/* All files are a model's shards in the root directory. Their names have one length, and so are in order. */
static struct replica_path name_file(size_t file, char text[NAME_SIZE])
{
    return (struct replica_path){text, (size_t)snprintf(text, NAME_SIZE, "%05zu.gguf", file)};
}

static int walk_shards(void *context, const struct gossip_planner_walk *walk, size_t *reads)
{
    const struct fan *fan = context;
    char text[NAME_SIZE];
    int rv = 0;
    (void)reads;

    for (size_t file = 0; file < fan->options->files && rv == 0; file++) {
        const struct replica_path path = name_file(file, text);
        const struct replica_entry entry = {
            .kind = REPLICA_KIND_FILE,
            .blob = {.kind = REPLICA_BLOB_CONTENT, .content = fan->contents[file]}};

        if (replica_bytes_compare(path.text, path.size, walk->first.text, walk->first.size) >= 0)
            rv = walk->visit(walk->context, path, &entry);
    }
    return rv;
}

void loop_init(struct fan *fan, uint32_t node)
{
    struct fan_node *self = &fan->nodes[node];
    struct gossip_swarm_directory directory = {.context = fan,
                                               .holders = holders,
                                               .may_read = may_read,
                                               .belongs = belongs,
                                               .zone = zone,
                                               .walk = walk_shards};
    for (int i = 0; i < 4; i++)
        self->id.bytes[i] = (uint8_t)(node >> (24 - 8 * i));
    self->principal =
        (struct gossip_principal){.store = self->id, .role = GOSSIP_ROLE_CACHE, .every_volume = true};
    self->wake_ns = UINT64_MAX;
    if (gossip_swarm_new(&fan->options->swarm, &self->store.contents, NULL, &directory, &self->id,
                         gossip_random_next(&fan->random), &self->swarm) != 0)
        abort();
}

/* Carrying out an update */

static void charge_parts(struct fan *fan, uint32_t node, const struct happening *message)
{
    struct replica_pack_reader reader = {.data = message->data, .size = message->size};
    struct swarm_part part;
    uint32_t n = 0;
    if (message->type != SWARM_BATCH)
        return;
    while (REPLICA_READ(&reader, swarm_wire_part, &part) == 0)
        n++;
    cpu_parts(fan, node, n - 1);
}

static void send_message(struct fan *fan, uint32_t node, const struct gossip_send *send)
{
    struct happening departure = {.kind = HAPPENING_DEPARTED,
                                  .node = number_of(&send->to),
                                  .from = node,
                                  .type = send->type,
                                  .size = (uint32_t)send->size,
                                  .data = malloc(send->size + 1)};
    if (departure.data == NULL)
        abort();
    memcpy(departure.data, fan->update.bytes.data + send->offset, send->size);
    cpu_loop(fan, node, fan->now_ns);
    charge_parts(fan, node, &departure);
    departure.at_ns = cpu_transport(fan, node);
    fan->result->messages++;
    happenings_push(&fan->queue, &departure);
}

static void set_timer(struct fan *fan, uint32_t node, uint64_t wake_ms)
{
    uint64_t wake_ns =
        wake_ms == UINT64_MAX ? UINT64_MAX : larger(wake_ms * NS_PER_MS, fan->now_ns + NS_PER_MS);
    if (wake_ns >= fan->nodes[node].wake_ns)
        return;
    fan->nodes[node].wake_ns = wake_ns;
    happenings_push(&fan->queue,
                    &(struct happening){.kind = HAPPENING_TIMER, .at_ns = wake_ns, .node = node});
}

static void carry_out(struct fan *fan, uint32_t node)
{
    const struct gossip_update *update = &fan->update;
    for (size_t i = 0; i < update->sends_n; i++)
        send_message(fan, node, &update->sends[i]);
    for (size_t i = 0; i < update->uploads_n; i++) {
        cpu_loop(fan, node, fan->now_ns);
        sender_upload(fan, node, number_of(&update->uploads[i].to), &update->uploads[i]);
    }
    for (size_t i = 0; i < update->answers_n; i++)
        reader_answered(fan, node, &update->answers[i]);
    set_timer(fan, node, update->wake_ms);
}

static void step_once(struct fan *fan, uint32_t node, struct gossip_swarm_event *event)
{
    event->time.now_ms = event->time.wall_ms = fan->now_ns / NS_PER_MS;
    gossip_update_clear(&fan->update);
    if (gossip_swarm_step(fan->nodes[node].swarm, event, &fan->update) == REPLICA_E_NOMEM)
        abort();
    carry_out(fan, node);
    buffer_drop_consumed(fan, node);
}

static void step_while_again(struct fan *fan, uint32_t node)
{
    while (fan->update.again) {
        cpu_loop(fan, node, fan->now_ns);
        step_once(fan, node, &(struct gossip_swarm_event){.kind = GOSSIP_SWARM_EVENT_TIMER});
    }
}

/* Events */

void loop_want_all(struct fan *fan, uint32_t node)
{
    for (uint32_t i = 0; i < fan->options->files; i++) {
        cpu_loop(fan, node, fan->now_ns);
        step_once(fan, node,
                  &(struct gossip_swarm_event){
                      .kind = GOSSIP_SWARM_EVENT_WANT, .volume = fan->volume, .content = fan->contents[i]});
    }
    step_while_again(fan, node);
}

void loop_tell_dead(struct fan *fan, uint32_t dead)
{
    for (uint32_t i = 0; i < fan->nodes_n; i++)
        if (!fan->nodes[i].dead && fan->nodes[i].joined) {
            cpu_loop(fan, i, fan->now_ns);
            step_once(fan, i,
                      &(struct gossip_swarm_event){.kind = GOSSIP_SWARM_EVENT_MEMBER_DEAD,
                                                   .source = fan->nodes[dead].id});
            step_while_again(fan, i);
        }
}

static void make_event(const struct fan *fan, const struct happening *happening,
                       struct gossip_swarm_event *event)
{
    switch (happening->kind) {
    case HAPPENING_MESSAGE:
        event->kind = GOSSIP_SWARM_EVENT_MESSAGE;
        event->message = (struct gossip_message){.from = &fan->nodes[happening->from].principal,
                                                 .type = happening->type,
                                                 .payload = happening->data,
                                                 .size = happening->size};
        break;
    case HAPPENING_PIECE:
    case HAPPENING_UPLOADED:
        event->kind =
            happening->kind == HAPPENING_PIECE ? GOSSIP_SWARM_EVENT_PIECE : GOSSIP_SWARM_EVENT_UPLOADED;
        event->source =
            is_bucket(fan, happening->from) ? GOSSIP_BUCKET_SOURCE : fan->nodes[happening->from].id;
        event->content = fan->contents[happening->file];
        event->piece = happening->piece;
        event->following = happening->following;
        event->bytes = happening->size;
        event->saved_bytes = happening->size - travelling(fan, happening->piece, happening->size);
        event->code = happening->code;
        break;
    case HAPPENING_WANT_RANGE:
    case HAPPENING_WAS_READ:
        event->kind = happening->kind == HAPPENING_WAS_READ ? GOSSIP_SWARM_EVENT_WAS_READ
                                                            : GOSSIP_SWARM_EVENT_WANT_RANGE;
        event->volume = fan->volume;
        event->content = fan->contents[happening->file];
        event->first = happening->piece.index;
        event->count = happening->following + 1;
        event->token = happening->token;
        break;
    case HAPPENING_STORED:
        event->kind = GOSSIP_SWARM_EVENT_WRITTEN;
        event->content = fan->contents[happening->file];
        break;
    default:
        event->kind = GOSSIP_SWARM_EVENT_TIMER;
    }
}

/* The event waits for the loop, and a message for the transport before that. */
static void queue_for_loop(struct fan *fan, const struct happening *happening)
{
    struct fan_node *self = &fan->nodes[happening->node];
    struct happening handled = *happening;
    if (happening->kind == HAPPENING_TIMER) {
        if (self->wake_ns != happening->at_ns)
            return; /* An earlier timer has replaced it. */
        self->wake_ns = UINT64_MAX;
    }
    if (happening->kind == HAPPENING_MESSAGE) {
        handled.at_ns = cpu_transport(fan, happening->node);
        charge_parts(fan, happening->node, happening);
    }
    handled.at_ns = cpu_loop(fan, happening->node, handled.at_ns);
    handled.charged = true;
    happenings_push(&fan->queue, &handled);
}

void loop_handle(struct fan *fan, const struct happening *happening)
{
    const struct fan_node *self = &fan->nodes[happening->node];
    if (!self->dead && !happening->charged) {
        queue_for_loop(fan, happening);
        return;
    }
    if (!self->dead && happening->kind >= HAPPENING_LEASED) {
        origin_answer(fan, happening);
        carry_out(fan, happening->node);
        step_while_again(fan, happening->node);
    } else if (!self->dead) {
        struct gossip_swarm_event event = {0};
        char text[NAME_SIZE];
        struct gossip_planner_place place = {.view = {{1}}};

        make_event(fan, happening, &event);
        if (happening->kind == HAPPENING_WANT_RANGE && event.content.length > GOSSIP_SWARM_SMALL_MAX) {
            place.path = name_file(happening->file, text);
            event.place = &place;
        }
        step_once(fan, happening->node, &event);
        step_while_again(fan, happening->node);
        if (happening->kind == HAPPENING_PIECE && self->reader.extents == NULL &&
            self->store.present == self->store.chunks)
            fanout_run_finished(fan, happening->node);
    }
    free(happening->data);
}
