/* The node, its cluster, and how both are doing. */
#include "backends/bucket/counters.h"
#include "daemon/revocation/exclusion.h"
#include "daemon/shell/node_grace.h"
#include "fs/files/files.h"
#include "fs/mount/mount.h"
#include "gossip/budget.h"
#include "gossip/cache.h"
#include "gossip/scope.h"
#include "replica/bookkeeping.h"
#include "replica/quota.h"
#include "services/api/api_internal.h"
#include "services/api/audit.h"
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/volume_bucket.h"

#include "gossip/group.h"
#include "gossip/partial.h"

#include <sys/stat.h>
#include <unistd.h>

static void pack_cluster(struct api_call *call, struct api_pack *out)
{
    struct replica_id cluster = gossip_control_cluster(gossip_peer_control(api_peer(call)));
    if (api_pack_has(out, "cluster", !replica_id_is_zero(&cluster)))
        api_pack_id(out, "cluster", &cluster);
}

static void pack_waiting(struct api_call *call, struct api_pack *out)
{
    char text[NODE_STANDING_TEXT];
    api_pack_cstr(out, "waiting", node_standing_describe(api_node(call->api), text));
}

void api_cluster_node_info(struct api_call *call)
{
    const struct node_config *config = node_get_config(api_node(call->api));
    struct gossip_member_record self;
    struct stat data = {0}; /* who sees it by another path knows it by its numbers */
    struct stat mount_namespace = {0};
    (void)stat(config->data, &data);
    (void)stat("/proc/self/ns/mnt", &mount_namespace);
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    api_pack_id(&call->result, "store", &self.store);
    api_pack_cstr(&call->result, "name", self.name);
    api_pack_cstr(&call->result, "version", REMORA_VERSION);
    pack_cluster(call, &call->result);
    pack_waiting(call, &call->result);
    api_pack_cstr(&call->result, "endpoint", self.endpoint);
    api_pack_cstr(&call->result, "data", config->data);
    if (api_pack_has(&call->result, "key_file", config->key != NULL))
        api_pack_cstr(&call->result, "key_file", config->key);
    const char *exclusion = node_exclusion_reason(api_node(call->api));
    api_pack_bool(&call->result, "revoked", exclusion != NULL);
    if (api_pack_has(&call->result, "exclusion", exclusion != NULL))
        api_pack_cstr(&call->result, "exclusion", exclusion);
    api_pack_bool(&call->result, "grace_period", node_grace_has_begun());
    api_pack_uint(&call->result, "data_device", data.st_dev);
    api_pack_uint(&call->result, "data_inode", data.st_ino);
    api_pack_uint(&call->result, "mount_namespace", mount_namespace.st_ino);
    api_pack_bool(&call->result, "mounting", node_mounts_are_pending(node_get_mounts(api_node(call->api))));
    api_pack_int(&call->result, "pid", getpid());
    api_pack_uint(&call->result, "generation", self.generation);
    api_feature_pack(&call->result, self.features);
    api_call_reply(call);
}

void api_cluster_init(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                                .control = {.kind = GOSSIP_CONTROL_INIT}};
    API_TASK (call) {
        API_AWAIT(call, api_request_need(call, &request, NULL));
        pack_cluster(call, &call->result);
        api_call_reply(call);
    }
}

void api_cluster_ready(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_READINESS};
    API_TASK (call) {
        API_AWAIT(call, api_request_need(call, &request, NULL));
        api_call_reply_nil(call);
    }
}

const char *api_cluster_member_state_name(enum gossip_member_state state)
{
    static const char *const NAMES[] = {"alive", "suspect", "dead", "left"};
    return state <= GOSSIP_MEMBER_LEFT ? NAMES[state] : "dead";
}

static void pack_member(struct api_pack *out, const struct gossip_member_record *record, bool self)
{
    api_pack_map(out, NULL);
    api_pack_id(out, "store", &record->store);
    api_pack_cstr(out, "name", record->name);
    api_pack_cstr(out, "state", api_cluster_member_state_name(record->state));
    api_pack_cstr(out, "zone", record->zone);
    api_pack_cstr(out, "cache_group", record->group);
    api_pack_cstr(out, "pools", record->pools);
    api_pack_list(out, "roles");
    if (record->roles & GOSSIP_MEMBER_VOTE)
        api_pack_cstr(out, NULL, "vote");
    api_pack_end(out);
    api_pack_cstr(out, "version", record->version);
    api_pack_cstr(out, "endpoint", record->endpoint);
    api_pack_uint(out, "generation", record->generation);
    api_pack_bool(out, "self", self);
    api_pack_bool(out, "dials_only", record->site != 0);
    api_pack_bool(out, "encrypted", (record->features & GOSSIP_MEMBER_ENCRYPTED) != 0);
    api_feature_pack(out, record->features);
    api_pack_end(out);
}

/* At most GOSSIP_MEMBERS_MAX records of some 300 bytes would be more than a message: the reply is cut there,
 * and says so. */
void api_cluster_members(struct api_call *call)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self, record;
    size_t cursor = 0;
    gossip_member_self(member, &self);
    while (!api_pack_is_full(&call->page, UINT64_MAX) && gossip_member_next(member, &cursor, &record))
        pack_member(&call->page, &record, replica_id_equal(&record.store, &self.store));
    api_call_reply_page(call, "members", api_pack_count(&call->page) < gossip_member_count(member));
}

static void pack_voters(struct api_pack *out, const struct gossip_member *member,
                        const struct gossip_volume *volume)
{
    api_pack_list(out, "voters");
    for (size_t i = 0; i < volume->configuration.voters_n; i++) {
        struct gossip_member_record record;
        bool known = gossip_member_find(member, &volume->configuration.voters[i], &record);
        api_pack_map(out, NULL);
        api_pack_store_name(out, "name", member, &volume->configuration.voters[i]);
        api_pack_id(out, "store", &volume->configuration.voters[i]);
        api_pack_cstr(out, "state", known ? api_cluster_member_state_name(record.state) : "dead");
        api_pack_end(out);
    }
    api_pack_end(out);
}

static void pack_volume_status(struct api_pack *out, const struct gossip_peer *peer,
                               const struct gossip_volume *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(peer, &volume->id);
    const struct replica_volume_state *state = replica == NULL || gossip_partial_is_dormant(peer, &volume->id)
                                                   ? NULL
                                                   : replica_volume_state(replica);
    const struct gossip_proposals proposals = gossip_peer_proposals(peer, &volume->id);
    uint64_t stored = state == NULL ? 0 : replica_vector_count(&state->stored),
             committed = state == NULL ? 0 : replica_vector_count(&state->committed),
             applied = state == NULL ? 0 : replica_vector_count(&state->applied),
             all = state == NULL ? 0 : state->applied_seq; /* vectors let go of voters that have ended */
    api_pack_map(out, NULL);
    api_pack_cstr(out, "name", volume->name);
    api_pack_id(out, "id", &volume->id);
    pack_voters(out, gossip_peer_member(peer), volume);
    api_pack_cstr(out, "phase", api_volume_phase_name(volume->configuration.phase));
    api_pack_uint(out, "applied", all);
    api_pack_uint(out, "committed", all + (committed > applied ? committed - applied : 0));
    api_pack_uint(out, "pending", stored > committed ? stored - committed : 0);
    api_pack_uint(out, "proposals", proposals.n);
    api_pack_uint(out, "orphaned_proposals", proposals.orphans_n);
    api_pack_uint(out, "log_size", state == NULL ? 0 : state->log_bytes);
    api_pack_uint(out, "history_size", state == NULL ? 0 : state->totals.history_bytes);
    api_pack_uint_or_nil(out, "files", state != NULL, state == NULL ? 0 : state->totals.files);
    api_pack_uint_or_nil(out, "size", state != NULL, state == NULL ? 0 : state->totals.bytes);
    api_pack_uint_or_nil(out, "quota", volume->quota != 0, volume->quota);
    api_pack_uint_or_nil(out, "quota_used", volume->quota != 0 && state != NULL,
                         state == NULL ? 0 : replica_quota_usage(replica));
    api_pack_uint_or_nil(out, "last_commit_ms", state != NULL && state->last_commit_ms != 0,
                         state == NULL ? 0 : state->last_commit_ms);
    api_pack_uint(out, "last_commit_seq", replica == NULL ? 0 : replica_bookkeeping_last_commit_seq(replica));
    api_volume_bucket_pack(out, volume);
    api_pack_end(out);
}

static void pack_volumes(struct api_call *call, struct api_pack *out)
{
    const struct gossip_peer *peer = api_peer(call);
    const struct gossip_control *control = gossip_peer_control(peer);
    size_t at;
    for (at = 0; at < gossip_control_volumes(control) && !api_pack_is_full(&call->page, UINT64_MAX); at++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, at);
        if (volume->deleted || gossip_scope_is_masked(volume) ||
            !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        pack_volume_status(&call->page, peer, volume);
    }
    api_pack_page(out, "volumes", &call->page);
    api_pack_bool(out, "more", at < gossip_control_volumes(control));
}

static void pack_contents(struct api_call *call, struct api_pack *out)
{
    struct replica_contents_totals totals;
    struct gossip_swarm_status swarm;
    replica_contents_totals(api_contents(call), &totals);
    gossip_swarm_status(gossip_peer_swarm(api_peer(call)), &swarm);
    api_pack_map(out, "contents");
    api_pack_uint(out, "count", totals.count);
    api_pack_uint(out, "bytes", totals.bytes);
    api_pack_end(out);
    api_pack_map(out, "fetches");
    api_pack_uint(out, "active", swarm.fetches);
    api_pack_uint(out, "waiting", swarm.waiting);
    api_pack_uint(out, "stalled", swarm.stalled);
    api_pack_end(out);
}

static void pack_cache_group(struct api_call *call, struct api_pack *out)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self;
    struct gossip_swarm_status swarm;
    if (!api_pack_has(out, "cache_group", gossip_group_size(member) != 0))
        return;
    gossip_member_self(member, &self);
    gossip_swarm_status(gossip_peer_swarm(api_peer(call)), &swarm);
    api_pack_map(out, "cache_group");
    api_pack_cstr(out, "name", self.group);
    api_pack_uint(out, "members", gossip_group_size(member));
    api_pack_uint(out, "capacity", gossip_group_capacity(member));
    api_pack_uint(out, "received_bytes", swarm.group.received_bytes);
    api_pack_uint(out, "fallbacks", swarm.group.fallbacks);
    api_pack_uint(out, "timeouts", swarm.group.timeouts);
    api_pack_end(out);
}

static void pack_cache(struct api_call *call, struct api_pack *out)
{
    const struct node_files_reads reads = node_files_count_reads(node_get_files(api_node(call->api)));
    const struct gossip_cache_status status = gossip_cache_status(api_peer(call));
    api_pack_map(out, "cache");
    api_pack_uint(out, "hits", reads.hits);
    api_pack_uint(out, "hit_bytes", reads.hit_bytes);
    api_pack_uint(out, "misses", reads.misses);
    api_pack_uint(out, "miss_bytes", reads.miss_bytes);
    api_pack_uint(out, "evictions", status.evictions);
    api_pack_uint(out, "evicted_bytes", status.evicted_bytes);
    api_pack_end(out);
}

static void pack_prefetch(struct api_call *call, struct api_pack *out)
{
    const struct gossip_budget *budget = gossip_budget_of(gossip_peer_swarm(api_peer(call)));
    const struct gossip_budget_status status = gossip_budget_status(budget);

    api_pack_map(out, "prefetch");
    api_pack_uint(out, "bytes", status.fetched_bytes);
    api_pack_uint(out, "unread_bytes", status.unread_bytes);
    api_pack_uint(out, "evicted_bytes", status.evicted_bytes);
    api_pack_end(out);
}

static void pack_bucket_traffic(struct api_call *call, struct api_pack *out)
{
    const struct node_bucket_counters *counters = node_orders_counters(api_node(call->api), NULL);

    api_pack_uint(out, "bucket_sent_bytes", counters->bytes_sent);
    api_pack_uint(out, "bucket_received_bytes", counters->bytes_received);
}

static void pack_refusals(struct api_call *call, struct api_pack *out)
{
    struct node_refusal refusals[NODE_REFUSALS_TOLD];
    size_t n = node_join_refusals(api_node(call->api), refusals, NODE_REFUSALS_TOLD);
    api_pack_list(out, "refused_by");
    for (size_t i = 0; i < n; i++) {
        api_pack_map(out, NULL);
        api_pack_cstr(out, "endpoint", refusals[i].endpoint);
        api_pack_cstr(out, "reason", refusals[i].reason);
        api_pack_end(out);
    }
    api_pack_end(out);
}

static void pack_unpublished(struct api_call *call, struct api_pack *out)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct replica_views *views = gossip_peer_views(api_peer(call));
    for (size_t i = 0;
         views != NULL && i < replica_view_table_count(views) && !api_pack_is_full(&call->page, UINT64_MAX);
         i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const struct gossip_volume *volume = gossip_control_volume(control, &info->options.volume);
        const char *problem = background_problem(call->api, info),
                   *path = node_mounts_path(node_get_mounts(api_node(call->api)), &info->options.id);
        if (problem == NULL || volume == NULL || !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        api_pack_map(&call->page, NULL);
        api_pack_cstr(&call->page, "volume", volume->name);
        api_pack_cstr(&call->page, "path", path != NULL ? path : info->options.label);
        api_pack_cstr(&call->page, "reason", problem);
        api_pack_end(&call->page);
    }
    api_pack_page(out, "unpublished", &call->page);
}

static void pack_unhealthy_stores(struct api_call *call, struct api_pack *out)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record record;
    for (size_t cursor = 0; !api_pack_is_full(&call->page, UINT64_MAX) &&
                            gossip_member_next_unhealthy(member, &cursor, &record);) {
        api_pack_map(&call->page, NULL);
        api_pack_cstr(&call->page, "name", record.name);
        api_pack_cstr(&call->page, "state", gossip_member_store_state_name(record.store_state));
        api_pack_end(&call->page);
    }
    api_pack_page(out, "unhealthy_stores", &call->page);
}

static void pack_write_problem(struct api_call *call, struct api_pack *out)
{
    char text[NODE_SPACE_TEXT];
    const bool has_problem =
        node_full_fails_writes(api_node(call->api), text) || api_audit_is_blocking(call, text, sizeof text);

    if (api_pack_has(out, "write_problem", has_problem))
        api_pack_cstr(out, "write_problem", text);
}

static void pack_dials_only(struct api_call *call, struct api_pack *out)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record record;

    for (size_t cursor = 0;
         !api_pack_is_full(&call->page, UINT64_MAX) && gossip_member_next(member, &cursor, &record);) {
        if (record.site == 0 || !gossip_member_is_alive(member, &record.store))
            continue;
        api_pack_map(&call->page, NULL);
        api_pack_cstr(&call->page, "name", record.name);
        api_pack_bool(&call->page, "storage", (record.roles & GOSSIP_MEMBER_VOTE) != 0);
        api_pack_end(&call->page);
    }
    api_pack_page(out, "dials_only", &call->page);

    (void)api_pack_has(out, "upgrade_needed", false); /* Every member serves a node that only dials out. */
}

void api_cluster_status(struct api_call *call)
{
    const struct gossip_peer *peer = api_peer(call);
    const struct gossip_member *member = gossip_peer_member(peer);
    struct gossip_control_status control;
    struct node_transport_stats transport;
    gossip_control_status(gossip_peer_control(peer), &control);
    node_get_transport_stats(api_node(call->api), &transport);
    pack_cluster(call, &call->result);
    pack_waiting(call, &call->result);
    if (api_pack_has(&call->result, "leader", !replica_id_is_zero(&control.leader)))
        api_pack_store_name(&call->result, "leader", member, &control.leader);
    api_pack_list(&call->result, "control");
    for (size_t i = 0; i < control.members_n; i++)
        api_pack_store_name(&call->result, NULL, member, &control.members[i]);
    api_pack_end(&call->result);
    api_pack_list(&call->result, "control_stores");
    for (size_t i = 0; i < control.members_n; i++)
        api_pack_id(&call->result, NULL, &control.members[i]);
    api_pack_end(&call->result);
    api_pack_uint(&call->result, "members", gossip_member_alive(member));
    pack_volumes(call, &call->result);
    pack_unhealthy_stores(call, &call->result);
    pack_write_problem(call, &call->result);
    pack_dials_only(call, &call->result);
    pack_refusals(call, &call->result);
    pack_unpublished(call, &call->result);
    pack_contents(call, &call->result);
    pack_cache(call, &call->result);
    pack_prefetch(call, &call->result);
    pack_cache_group(call, &call->result);
    api_pack_uint(&call->result, "sent_bytes", transport.sent_bytes);
    api_pack_uint(&call->result, "received_bytes", transport.received_bytes);
    pack_bucket_traffic(call, &call->result);
    api_call_reply(call);
}
