/* Messages to the membership room. The first byte is the type; the second says whether the rest is the whole
 * payload, or follows a well-formed record of the sender, and whether the sender is a watcher. Whatever
 * comes, time goes on afterwards, and nothing is held that nobody knows. */
#include "cluster/member/member.h"
#include "gossip/member.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void step(struct gossip_member *member, const struct gossip_member_event *event)
{
    struct gossip_update update;
    gossip_update_init(&update);
    (void)gossip_member_step(member, event, &update);
    if (update.failed)
        abort();
    gossip_update_close(&update);
}

static void pack_sender(struct replica_buffer *out, const struct replica_id *store, bool is_two_way)
{
    struct replica_buffer about;
    replica_buffer_init(&about);
    replica_pack_array(&about, is_two_way ? 9 : 6);
    replica_pack_uint(&about, 1);
    replica_pack_uint(&about, GOSSIP_MEMBER_VOTE);
    replica_pack_cstr(&about, "two");
    replica_pack_cstr(&about, "");
    replica_pack_cstr(&about, "tcp://10.0.0.2:7000");
    replica_pack_cstr(&about, "1");
    if (is_two_way) {
        replica_pack_cstr(&about, "");
        replica_pack_uint(&about, 0);
        replica_pack_uint(&about, GOSSIP_FEATURES);
    }
    replica_pack_array(out, is_two_way ? 9 : 6);
    replica_pack_array(out, 6);
    replica_pack_id(out, store);
    replica_pack_bin(out, about.data, about.size);
    for (int i = 0; i < 3; i++) /* incarnation, alive, capacity */
        replica_pack_uint(out, 0);
    replica_pack_array(out, 0);
    replica_buffer_close(&about);
}

/* The sender has connected, and its word on this node's dials counts. */
static void make_watcher(struct gossip_member *member, const struct replica_id *store)
{
    const struct gossip_contact contact = {
        .kind = GOSSIP_CONTACT_ACCEPTED, .store = *store, .address = "10.0.0.2", .is_connected = true};

    gossip_member_set_anchors(member, store, 1, 1);
    step(member, &(struct gossip_member_event){.kind = GOSSIP_MEMBER_EVENT_CONTACT,
                                               .time = {.now_ms = 1, .wall_ms = 1},
                                               .contact = &contact});
}

/* Such a member judges only its anchors, and is judged only by the watchers, which this node is not among. */
static bool has_dial_only(const struct gossip_member *member)
{
    return member_site_keeps_to_anchors(member) || member->up_n > member->dialable_n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gossip_member_record self = {.store = {{1}}, .generation = 1, .endpoint = "tcp://10.0.0.1:7000"};
    struct gossip_principal from = {.store = {{2}}, .role = GOSSIP_ROLE_VOTER, .every_volume = true};
    struct gossip_member_event event = {.kind = GOSSIP_MEMBER_EVENT_START,
                                        .time = {.now_ms = 1, .wall_ms = 1}};
    struct gossip_member_options options;
    struct gossip_directory *directory;
    struct gossip_member *member;
    struct replica_buffer payload;
    if (size < 2)
        return 0;
    gossip_member_options_default(&options);
    options.gone_s = 1;
    if (gossip_directory_new(&directory) != 0 ||
        gossip_member_new(&options, directory, &self, NULL, 0, 1, &member) != 0)
        abort();
    step(member, &event);
    if ((data[1] & 2) != 0)
        make_watcher(member, &from.store);
    replica_buffer_init(&payload);
    if ((data[1] & 1) == 0)
        pack_sender(&payload, &from.store, (data[1] & 2) != 0);
    replica_buffer_append(&payload, data + 2, size - 2);
    event = (struct gossip_member_event){
        .kind = GOSSIP_MEMBER_EVENT_MESSAGE,
        .time = {.now_ms = 2, .wall_ms = 2},
        .message = {.from = &from, .type = data[0], .payload = payload.data, .size = payload.size}};
    step(member, &event);
    event.time.now_ms = 3;
    step(member, &event);
    for (uint64_t now_ms = 500; now_ms < 200000; now_ms += 500) { /* all are suspected, buried, forgotten */
        event = (struct gossip_member_event){.kind = GOSSIP_MEMBER_EVENT_TIMER,
                                             .time = {.now_ms = now_ms, .wall_ms = now_ms}};
        step(member, &event);
    }
    member_check_invariants(member);
    if (!has_dial_only(member) && gossip_member_count(member) != 1)
        abort();
    gossip_member_destroy(&member);
    gossip_directory_destroy(&directory);
    replica_buffer_close(&payload);
    return 0;
}
