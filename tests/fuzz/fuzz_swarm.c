/* Messages to the swarm room, as any member of the cluster may send them: the first byte is the type. The
 * room fetches one content, has another, and must stay sound. If the first byte has its top bit set, the node and the
 * sender are the members of a cache group. */
#include "cluster/member/member.h"
#include "gossip/swarm.h"
#include "memory_contents.h"
#include "replica/error.h"
#include "transfer/swarm.h"

#include <stdlib.h>
#include <string.h>

static size_t holders(void *context, const struct replica_id *volume, struct replica_id *ret, size_t max)
{
    (void)context;
    (void)volume;
    (void)max;
    memset(ret, 9, sizeof *ret);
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
    (void)context;
    (void)volume;
    (void)content;
    return true;
}

static bool caches(void *context, const struct replica_id *volume)
{
    (void)context;
    (void)volume;
    return true;
}

static struct gossip_member *new_group(struct gossip_directory *members, const struct replica_id *self,
                                       const struct replica_id *other, struct gossip_update *update)
{
    struct gossip_member_record record = {.store = *self, .endpoint = "tcp://10.0.0.1:7000", .group = "g"};
    struct member_claim claim = {.store = *other};
    struct gossip_member_options options;
    struct gossip_member *member;
    gossip_member_options_default(&options);
    if (gossip_member_new(&options, members, &record, NULL, 0, 1, &member) != 0)
        abort();
    claim.description = member->entries[member->self].about->bytes;
    claim.description_size = member->entries[member->self].about->size;
    if (member_merge(member, &claim, &(struct member_source){.store = *other, .own = true}, 1, update) != 0 ||
        gossip_group_size(member) != 2)
        abort();
    return member;
}

static void step(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                 struct gossip_update *update)
{
    int rv;
    gossip_update_clear(update);
    rv = gossip_swarm_step(swarm, event, update);
    if (rv != 0 && rv != REPLICA_E_MALFORMED)
        abort();
    swarm_check_invariants(swarm);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t bytes[3 << 20] = {1};
    struct gossip_swarm_directory directory = {
        .holders = holders, .may_read = may_read, .belongs = belongs, .caches = caches};
    struct gossip_principal from = {.every_volume = true};
    struct gossip_swarm_event event = {.kind = GOSSIP_SWARM_EVENT_WANT, .time = {.now_ms = 1}};
    struct replica_id self = {{1}};
    struct gossip_swarm_options options;
    struct replica_contents *contents;
    struct gossip_directory *members = NULL;
    struct gossip_member *member = NULL;
    struct gossip_swarm *swarm;
    struct gossip_update update;
    if (size == 0)
        return 0;
    gossip_swarm_options_default(&options);
    gossip_update_init(&update);
    memset(&from.store, 9, sizeof from.store);
    if (data[0] >= 0x80) {
        if (gossip_directory_new(&members) != 0)
            abort();
        member = new_group(members, &self, &from.store, &update);
        event.token = 1;
    }
    if (memory_contents_new(&contents) != 0 ||
        gossip_swarm_new(&options, contents, member, &directory, &self, 1, &swarm) != 0)
        abort();
    if (replica_contents_ingest(contents, bytes, 100000, &event.content) != 0)
        abort();
    event.content.length = 5 << 20; /* one that is not here, by an id that a corpus can name */
    memset(event.content.root, 7, sizeof event.content.root);
    step(swarm, &event, &update);
    if (data[0] == SWARM_BATCH) {
        event.content.length++; /* a second one, which makes the job shared */
        step(swarm, &event, &update);
    }
    event = (struct gossip_swarm_event){
        .kind = GOSSIP_SWARM_EVENT_MESSAGE,
        .time = {.now_ms = 2},
        .message = {.from = &from, .type = data[0] & 0x7f, .payload = data + 1, .size = size - 1}};
    step(swarm, &event, &update);
    event = (struct gossip_swarm_event){.kind = GOSSIP_SWARM_EVENT_TIMER, .time = {.now_ms = 5000}};
    step(swarm, &event, &update);
    gossip_update_close(&update);
    gossip_swarm_destroy(&swarm);
    gossip_member_destroy(&member);
    gossip_directory_destroy(&members);
    replica_contents_destroy(&contents);
    return 0;
}
