#include "member_support.h"

#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

struct replica_id member_net_store(size_t i)
{
    struct replica_id id = {{0}};
    id.bytes[0] = (uint8_t)(i * 37 + 1); /* not in the order of the nodes */
    id.bytes[15] = (uint8_t)(i + 1);
    return id;
}

const char *member_net_address(size_t i)
{
    static char texts[MEMBER_NODES_MAX][32];
    snprintf(texts[i], sizeof texts[i], "tcp://10.0.0.%zu:7000", i);
    return texts[i];
}

struct gossip_member_record member_net_record(size_t i, uint64_t generation)
{
    struct gossip_member_record record;
    memset(&record, 0, sizeof record);
    record.store = member_net_store(i);
    record.generation = generation;
    record.roles = GOSSIP_MEMBER_VOTE;
    record.capacity_free = 1000;
    record.name = "node";
    record.endpoint = member_net_address(i);
    return record;
}

void member_net_init(struct member_net *net, uint64_t seed)
{
    memset(net, 0, sizeof *net);
    gossip_random_init(&net->random, seed, 99);
    gossip_member_options_default(&net->options);
    assert_int_equal(gossip_directory_new(&net->directory), 0);
}

/* Node i as `record` says it, knowing only the addresses given. */
void member_net_boot_as(struct member_net *net, size_t i, const struct gossip_member_record *record,
                        const char *const *join, size_t join_n)
{
    struct member_net_node *node = &net->nodes[i];
    memset(node, 0, sizeof *node);
    node->principal.store = record->store;
    node->principal.role = GOSSIP_ROLE_VOTER;
    node->principal.every_volume = true;
    node->up = true;
    node->wake_ms = net->now_ms;
    assert_int_equal(gossip_member_new(&net->options, net->directory, record, join, join_n,
                                       1000 + i + record->generation, &node->member),
                     0);
    if (i >= net->n)
        net->n = i + 1;
}

static void take(struct member_net *net, size_t i, struct gossip_update *update)
{
    struct member_net_node *node = &net->nodes[i];
    for (size_t s = 0; s < update->sends_n; s++) {
        const struct gossip_send *send = &update->sends[s];
        struct member_packet packet = {
            .at_ms = net->now_ms + MEMBER_DELAY_MS, .from = i, .to = MEMBER_NODES_MAX, .type = send->type};
        assert_int_equal(send->module, GOSSIP_MODULE_MEMBER);
        for (size_t j = 0; j < net->n; j++) {
            struct gossip_member_record known = {.endpoint = send->endpoint}, self;
            if (!net->nodes[j].up)
                continue;
            (void)gossip_member_find(node->member, &send->to, &known);
            gossip_member_self(net->nodes[j].member, &self);
            /* What is meant for a store reaches nobody else at its address. */
            if (strcmp(self.endpoint, known.endpoint) == 0 &&
                (replica_id_is_zero(&send->to) || replica_id_equal(&send->to, &self.store)))
                packet.to = j;
        }
        net->sent++;
        net->joins_sent += send->type == MEMBER_JOIN;
        if (packet.to == MEMBER_NODES_MAX || gossip_random_below(&net->random, 100) < net->loss_percent)
            continue;
        packet.payload = malloc(send->size);
        packet.size = send->size;
        memcpy(packet.payload, update->bytes.data + send->offset, send->size);
        if (net->packets_n == net->packets_capacity) {
            net->packets_capacity = net->packets_capacity * 2 + 64;
            net->packets = realloc(net->packets, net->packets_capacity * sizeof packet);
            assert_non_null(net->packets);
        }
        net->packets[net->packets_n++] = packet;
    }
    for (size_t k = 0; k < update->notes_n; k++)
        node->dead_notes += update->notes[k].kind == GOSSIP_NOTE_MEMBER_DEAD;
    if (update->wake_ms < node->wake_ms)
        node->wake_ms = update->wake_ms;
}

int member_net_step(struct member_net *net, size_t i, struct gossip_member_event *event)
{
    struct gossip_update update;
    int rv;
    gossip_update_init(&update);
    event->time.now_ms = net->now_ms;
    rv = gossip_member_step(net->nodes[i].member, event, &update);
    assert_false(update.failed);
    member_check_invariants(net->nodes[i].member);
    take(net, i, &update);
    gossip_update_close(&update);
    return rv;
}

void member_net_boot(struct member_net *net, size_t i, uint64_t generation, size_t join)
{
    struct gossip_member_record record = member_net_record(i, generation);
    struct gossip_member_event event = {.kind = GOSSIP_MEMBER_EVENT_START};
    const char *endpoint = member_net_address(join);
    member_net_boot_as(net, i, &record, &endpoint, 1);
    assert_int_equal(member_net_step(net, i, &event), 0);
}

void member_net_kill(struct member_net *net, size_t i)
{
    net->nodes[i].up = false;
    gossip_member_destroy(&net->nodes[i].member);
}

static void deliver(struct member_net *net, size_t at)
{
    struct member_packet packet = net->packets[at];
    struct gossip_member_event event = {
        .kind = GOSSIP_MEMBER_EVENT_MESSAGE,
        .message = {.type = packet.type, .payload = packet.payload, .size = packet.size}};
    net->packets[at] = net->packets[--net->packets_n];
    event.message.from = &net->nodes[packet.from].principal;
    if (net->nodes[packet.to].up && net->nodes[packet.from].group == net->nodes[packet.to].group)
        assert_int_equal(member_net_step(net, packet.to, &event), 0);
    free(packet.payload);
}

static void run_until(struct member_net *net, uint64_t until_ms)
{
    for (;;) {
        uint64_t next = UINT64_MAX;
        size_t packet = SIZE_MAX, timer = SIZE_MAX;
        for (size_t i = 0; i < net->packets_n; i++)
            if (net->packets[i].at_ms < next) {
                next = net->packets[i].at_ms;
                packet = i;
            }
        for (size_t i = 0; i < net->n; i++)
            if (net->nodes[i].up && net->nodes[i].wake_ms < next) {
                next = net->nodes[i].wake_ms;
                packet = SIZE_MAX;
                timer = i;
            }
        if (next > until_ms)
            break;
        if (next > net->now_ms)
            net->now_ms = next;
        if (packet != SIZE_MAX) {
            deliver(net, packet);
        } else {
            struct gossip_member_event event = {.kind = GOSSIP_MEMBER_EVENT_TIMER};
            net->nodes[timer].wake_ms = UINT64_MAX;
            assert_int_equal(member_net_step(net, timer, &event), 0);
        }
    }
    net->now_ms = until_ms;
}

void member_net_run(struct member_net *net, uint64_t ms)
{
    run_until(net, net->now_ms + ms);
}

void member_net_close(struct member_net *net)
{
    for (size_t i = 0; i < net->n; i++)
        gossip_member_destroy(&net->nodes[i].member);
    for (size_t i = 0; i < net->packets_n; i++)
        free(net->packets[i].payload);
    free(net->packets);
    assert_int_equal(gossip_directory_count(net->directory), 0); /* nothing is held that nobody knows */
    gossip_directory_destroy(&net->directory);
}

int member_net_state(const struct member_net *net, size_t viewer, size_t of)
{
    struct replica_id id = member_net_store(of);
    struct gossip_member_record record;
    return gossip_member_find(net->nodes[viewer].member, &id, &record) ? (int)record.state : -1;
}

void member_net_three(struct member_net *net, uint64_t seed)
{
    member_net_init(net, seed);
    member_net_boot(net, 0, 1, 1);
    member_net_boot(net, 1, 1, 0);
    member_net_boot(net, 2, 1, 0);
    member_net_run(net, 3000);
    for (size_t i = 0; i < 3; i++)
        for (size_t j = 0; j < 3; j++)
            assert_int_equal(member_net_state(net, i, j), GOSSIP_MEMBER_ALIVE);
}

void member_net_begin(struct member_net *net, size_t n)
{
    for (size_t i = 0; i < n; i++)
        member_net_boot(net, i, 1, i == 0 ? 1 : 0);
    member_net_run(net, 10000);
    for (size_t i = 0; i < n; i++)
        assert_int_equal(gossip_member_alive(net->nodes[i].member), n);
}

/* extra: a field of a newer version, in the record and in its description. */
static void pack_claim(struct replica_buffer *out, const struct gossip_member_record *record, bool extra)
{
    struct replica_buffer about;
    replica_buffer_init(&about);
    replica_pack_array(&about, extra ? 10 : 9);
    replica_pack_uint(&about, record->generation);
    replica_pack_uint(&about, record->roles);
    replica_pack_cstr(&about, record->name);
    replica_pack_cstr(&about, record->zone == NULL ? "" : record->zone);
    replica_pack_cstr(&about, record->endpoint);
    replica_pack_cstr(&about, record->version == NULL ? "" : record->version);
    replica_pack_cstr(&about, record->group == NULL ? "" : record->group);
    replica_pack_uint(&about, record->weight >> 20);
    replica_pack_uint(&about, record->features);
    if (extra)
        replica_pack_cstr(&about, "of a newer version");
    replica_pack_array(out, extra ? 7 : 6);
    replica_pack_id(out, &record->store);
    replica_pack_bin(out, about.data, about.size);
    replica_pack_uint(out, record->incarnation);
    replica_pack_uint(out, (uint64_t)record->state);
    replica_pack_uint(out, record->capacity_free);
    replica_pack_array(out, 0);
    if (extra)
        replica_pack_nil(out);
    replica_buffer_close(&about);
}

void member_net_pack(struct replica_buffer *out, const struct gossip_member_record *self,
                     const struct gossip_member_record *about)
{
    replica_buffer_clear(out);
    replica_pack_array(out, 6);
    pack_claim(out, self, false);
    replica_pack_uint(out, 1);
    replica_pack_id(out, &self->store);
    replica_pack_bool(out, false);
    replica_pack_bin(out, "", 0);
    replica_pack_array(out, about == NULL ? 0 : 1);
    if (about != NULL)
        pack_claim(out, about, true);
}

int member_net_receive(struct member_net *net, size_t to, const struct gossip_principal *from, uint8_t type,
                       const struct replica_buffer *payload, size_t size)
{
    struct gossip_member_event event = {
        .kind = GOSSIP_MEMBER_EVENT_MESSAGE,
        .message = {.from = from, .type = type, .payload = payload->data, .size = size}};
    return member_net_step(net, to, &event);
}
