/* The node, its cluster, and how both are doing. */
#include "fs/files/files.h"
#include "fs/mount/mount.h"
#include "gossip/cache.h"
#include "gossip/scope.h"
#include "replica/bookkeeping.h"
#include "services/api/api_internal.h"
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"

#include "gossip/group.h"

#include <sys/stat.h>
#include <unistd.h>

static void pack_cluster(struct api_call *call, struct replica_buffer *out)
{
    struct replica_id cluster = gossip_control_cluster(gossip_peer_control(api_peer(call)));
    api_pack_key(out, "cluster");
    if (replica_id_is_zero(&cluster))
        replica_pack_nil(out);
    else
        replica_pack_id(out, &cluster);
}

void api_cluster_node_info(struct api_call *call)
{
    const struct node_config *config = node_get_config(api_node(call->api));
    struct gossip_member_record self;
    struct replica_buffer reply;
    struct stat data = {0}; /* who sees it by another path knows it by its numbers */
    struct stat mount_namespace = {0};
    (void)stat(config->data, &data);
    (void)stat("/proc/self/ns/mnt", &mount_namespace);
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 14);
    api_pack_id(&reply, "store", &self.store);
    api_pack_cstr(&reply, "name", self.name);
    api_pack_cstr(&reply, "version", REMORA_VERSION);
    pack_cluster(call, &reply);
    api_pack_cstr(&reply, "waiting", gossip_control_waiting(gossip_peer_control(api_peer(call))));
    api_pack_cstr(&reply, "endpoint", self.endpoint);
    api_pack_cstr(&reply, "data", config->data);
    api_pack_uint(&reply, "data_device", data.st_dev);
    api_pack_uint(&reply, "data_inode", data.st_ino);
    api_pack_uint(&reply, "mount_namespace", mount_namespace.st_ino);
    api_pack_bool(&reply, "mounting", node_mounts_are_pending(node_get_mounts(api_node(call->api))));
    api_pack_int(&reply, "pid", getpid());
    api_pack_uint(&reply, "generation", self.generation);
    api_feature_pack(&reply, self.features);
    api_call_reply(call, &reply);
}

static void on_init(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct replica_buffer reply;
    (void)context;
    if (code != 0) {
        api_call_fail_answer(call, NULL, code, result, n);
        return;
    }
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 1);
    pack_cluster(call, &reply);
    api_call_reply(call, &reply);
}

void api_cluster_init(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_INIT}};
    api_request(call, &request, on_init, NULL);
}

static void on_readiness(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code == 0)
        api_call_reply_nil(call);
    else
        api_call_fail_answer(call, NULL, code, result, n);
}

void api_cluster_ready(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_READINESS};
    api_request(call, &request, on_readiness, NULL);
}

const char *api_cluster_member_state_name(enum gossip_member_state state)
{
    static const char *const NAMES[] = {"alive", "suspect", "dead", "left"};
    return state <= GOSSIP_MEMBER_LEFT ? NAMES[state] : "dead";
}

static void pack_member(struct replica_buffer *out, const struct gossip_member_record *record, bool self)
{
    replica_pack_map(out, 12);
    api_pack_id(out, "store", &record->store);
    api_pack_cstr(out, "name", record->name);
    api_pack_cstr(out, "state", api_cluster_member_state_name(record->state));
    api_pack_cstr(out, "zone", record->zone);
    api_pack_cstr(out, "cache_group", record->group);
    api_pack_key(out, "roles");
    replica_pack_array(out, record->roles & GOSSIP_MEMBER_VOTE ? 1 : 0);
    if (record->roles & GOSSIP_MEMBER_VOTE)
        replica_pack_cstr(out, "vote");
    api_pack_cstr(out, "version", record->version);
    api_pack_cstr(out, "endpoint", record->endpoint);
    api_pack_uint(out, "generation", record->generation);
    api_pack_bool(out, "self", self);
    api_pack_bool(out, "encrypted", (record->features & GOSSIP_MEMBER_ENCRYPTED) != 0);
    api_feature_pack(out, record->features);
}

/* At most GOSSIP_MEMBERS_MAX records of some 300 bytes would be more than a message: the reply is cut there,
 * and says so. */
void api_cluster_members(struct api_call *call)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self, record;
    struct replica_buffer reply, items;
    size_t n = 0, cursor = 0;
    gossip_member_self(member, &self);
    replica_buffer_init(&items);
    for (; items.size < API_REPLY_MAX && gossip_member_next(member, &cursor, &record); n++)
        pack_member(&items, &record, replica_id_equal(&record.store, &self.store));
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_key(&reply, "members");
    replica_pack_array(&reply, n);
    replica_buffer_append(&reply, items.data, items.size);
    api_pack_bool(&reply, "more", n < gossip_member_count(member));
    replica_buffer_close(&items);
    api_call_reply(call, &reply);
}

static void pack_voters(struct replica_buffer *out, const struct gossip_member *member,
                        const struct gossip_volume *volume)
{
    replica_pack_array(out, volume->configuration.voters_n);
    for (size_t i = 0; i < volume->configuration.voters_n; i++) {
        struct gossip_member_record record;
        bool known = gossip_member_find(member, &volume->configuration.voters[i], &record);
        replica_pack_map(out, 2);
        api_pack_key(out, "name");
        api_pack_store_name(out, member, &volume->configuration.voters[i]);
        api_pack_cstr(out, "state", known ? api_cluster_member_state_name(record.state) : "dead");
    }
}

static void pack_known(struct replica_buffer *out, const char *key, bool known, uint64_t value)
{
    api_pack_key(out, key);
    if (known)
        replica_pack_uint(out, value);
    else
        replica_pack_nil(out);
}

static void pack_volume_status(struct replica_buffer *out, const struct gossip_peer *peer,
                               const struct gossip_volume *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(peer, &volume->id);
    const struct replica_volume_state *state = replica == NULL ? NULL : replica_volume_state(replica);
    uint64_t stored = state == NULL ? 0 : replica_vector_count(&state->stored),
             committed = state == NULL ? 0 : replica_vector_count(&state->committed),
             applied = state == NULL ? 0 : replica_vector_count(&state->applied),
             all = state == NULL ? 0 : state->applied_seq; /* vectors let go of voters that have ended */
    replica_pack_map(out, 14);
    api_pack_cstr(out, "name", volume->name);
    api_pack_id(out, "id", &volume->id);
    api_pack_key(out, "voters");
    pack_voters(out, gossip_peer_member(peer), volume);
    api_pack_cstr(out, "phase", api_volume_phase_name(volume->configuration.phase));
    api_pack_uint(out, "applied", all);
    api_pack_uint(out, "committed", all + (committed > applied ? committed - applied : 0));
    api_pack_uint(out, "pending", stored > committed ? stored - committed : 0);
    api_pack_uint(out, "log_size", state == NULL ? 0 : state->log_bytes);
    api_pack_uint(out, "history_size", state == NULL ? 0 : state->totals.history_bytes);
    pack_known(out, "files", state != NULL, state == NULL ? 0 : state->totals.files);
    pack_known(out, "size", state != NULL, state == NULL ? 0 : state->totals.bytes);
    pack_known(out, "last_commit_ms", state != NULL && state->last_commit_ms != 0,
               state == NULL ? 0 : state->last_commit_ms);
    api_pack_uint(out, "last_commit_seq", replica == NULL ? 0 : replica_bookkeeping_last_commit_seq(replica));
    api_volume_bucket_pack(out, volume);
}

static void pack_volumes(const struct api_call *call, struct replica_buffer *out)
{
    const struct gossip_peer *peer = api_peer(call);
    const struct gossip_control *control = gossip_peer_control(peer);
    struct replica_buffer items;
    size_t n = 0, at;
    replica_buffer_init(&items);
    for (at = 0; at < gossip_control_volumes(control) && items.size < API_REPLY_MAX; at++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, at);
        if (volume->deleted || gossip_scope_is_masked(volume) ||
            !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        pack_volume_status(&items, peer, volume);
        n++;
    }
    api_pack_key(out, "volumes");
    replica_pack_array(out, n);
    replica_buffer_append(out, items.data, items.size);
    replica_buffer_close(&items);
    api_pack_bool(out, "more", at < gossip_control_volumes(control));
}

static void pack_contents(struct api_call *call, struct replica_buffer *out)
{
    struct replica_contents_totals totals;
    struct gossip_swarm_status swarm;
    replica_contents_totals(api_contents(call), &totals);
    gossip_swarm_status(gossip_peer_swarm(api_peer(call)), &swarm);
    api_pack_key(out, "contents");
    replica_pack_map(out, 2);
    api_pack_uint(out, "count", totals.count);
    api_pack_uint(out, "bytes", totals.bytes);
    api_pack_key(out, "fetches");
    replica_pack_map(out, 3);
    api_pack_uint(out, "active", swarm.fetches);
    api_pack_uint(out, "waiting", swarm.waiting);
    api_pack_uint(out, "stalled", swarm.stalled);
}

static void pack_cache_group(struct api_call *call, struct replica_buffer *out)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self;
    struct gossip_swarm_status swarm;
    api_pack_key(out, "cache_group");
    if (gossip_group_size(member) == 0) {
        replica_pack_nil(out);
        return;
    }
    gossip_member_self(member, &self);
    gossip_swarm_status(gossip_peer_swarm(api_peer(call)), &swarm);
    replica_pack_map(out, 6);
    api_pack_cstr(out, "name", self.group);
    api_pack_uint(out, "members", gossip_group_size(member));
    api_pack_uint(out, "capacity", gossip_group_capacity(member));
    api_pack_uint(out, "received_bytes", swarm.group.received_bytes);
    api_pack_uint(out, "fallbacks", swarm.group.fallbacks);
    api_pack_uint(out, "timeouts", swarm.group.timeouts);
}

static void pack_cache(struct api_call *call, struct replica_buffer *out)
{
    const struct node_files_reads reads = node_files_count_reads(node_get_files(api_node(call->api)));
    const struct gossip_cache_status status = gossip_cache_status(api_peer(call));
    api_pack_key(out, "cache");
    replica_pack_map(out, 6);
    api_pack_uint(out, "hits", reads.hits);
    api_pack_uint(out, "hit_bytes", reads.hit_bytes);
    api_pack_uint(out, "misses", reads.misses);
    api_pack_uint(out, "miss_bytes", reads.miss_bytes);
    api_pack_uint(out, "evictions", status.evictions);
    api_pack_uint(out, "evicted_bytes", status.evicted_bytes);
}

static void pack_refusals(struct api_call *call, struct replica_buffer *out)
{
    struct node_refusal refusals[NODE_REFUSALS_TOLD];
    size_t n = node_join_refusals(api_node(call->api), refusals, NODE_REFUSALS_TOLD);
    api_pack_key(out, "refused_by");
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++) {
        replica_pack_map(out, 2);
        api_pack_cstr(out, "endpoint", refusals[i].endpoint);
        api_pack_cstr(out, "reason", refusals[i].reason);
    }
}

static void pack_unpublished(struct api_call *call, struct replica_buffer *out)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct replica_views *views = gossip_peer_views(api_peer(call));
    struct replica_buffer items;
    size_t n = 0;
    replica_buffer_init(&items);
    for (size_t i = 0; views != NULL && i < replica_view_table_count(views) && items.size < API_REPLY_MAX;
         i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const struct gossip_volume *volume = gossip_control_volume(control, &info->options.volume);
        const char *problem = background_problem(call->api, info),
                   *path = node_mounts_path(node_get_mounts(api_node(call->api)), &info->options.id);
        if (problem == NULL || volume == NULL || !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        replica_pack_map(&items, 3);
        api_pack_cstr(&items, "volume", volume->name);
        api_pack_cstr(&items, "path", path != NULL ? path : info->options.label);
        api_pack_cstr(&items, "reason", problem);
        n++;
    }
    api_pack_key(out, "unpublished");
    replica_pack_array(out, n);
    replica_buffer_append(out, items.data, items.size);
    replica_buffer_close(&items);
}

void api_cluster_status(struct api_call *call)
{
    const struct gossip_peer *peer = api_peer(call);
    const struct gossip_member *member = gossip_peer_member(peer);
    struct gossip_control_status control;
    struct node_transport_stats transport;
    struct replica_buffer reply;
    gossip_control_status(gossip_peer_control(peer), &control);
    node_get_transport_stats(api_node(call->api), &transport);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 15);
    pack_cluster(call, &reply);
    api_pack_cstr(&reply, "waiting", gossip_control_waiting(gossip_peer_control(peer)));
    api_pack_key(&reply, "leader");
    if (replica_id_is_zero(&control.leader))
        replica_pack_nil(&reply);
    else
        api_pack_store_name(&reply, member, &control.leader);
    api_pack_key(&reply, "control");
    replica_pack_array(&reply, control.members_n);
    for (size_t i = 0; i < control.members_n; i++)
        api_pack_store_name(&reply, member, &control.members[i]);
    api_pack_uint(&reply, "members", gossip_member_alive(member));
    pack_volumes(call, &reply);
    pack_refusals(call, &reply);
    pack_unpublished(call, &reply);
    pack_contents(call, &reply);
    pack_cache(call, &reply);
    pack_cache_group(call, &reply);
    api_pack_uint(&reply, "sent_bytes", transport.sent_bytes);
    api_pack_uint(&reply, "received_bytes", transport.received_bytes);
    api_call_reply(call, &reply);
}
