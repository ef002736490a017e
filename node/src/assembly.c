/* The one place that knows all services of a node, and the order in which they start and end. */
#include "assembly.h"

#include "backends/store/store.h"
#include "daemon/audit/life.h"
#include "daemon/revocation/revoker.h"
#include "daemon/shell/node_disk_wait.h"
#include "daemon/shell/node_watchdog.h"
#include "fs/files/early.h"
#include "fs/files/files.h"
#include "fs/mount/mount.h"
#include "gossip/followers.h"
#include "platform/process/complain.h"
#include "services/api/api.h"
#include "services/api/fleet.h"
#include "services/bench/link.h"
#include "services/dashboard/dashboard.h"
#include "services/doctor/doctor_service.h"
#include "services/gateway/sidecar.h"
#include "services/mirror/mirror.h"
#include "services/overview/overview.h"

#include <stdlib.h>
#include <string.h>

struct parts {
    struct node_bench_link *bench_link; /* The first four outlive the transport, whose threads use them. */
    struct doctor_service *doctor;
    struct node_revoker *revoker;
    struct node_audit *audit;
    struct node_watchdog *watchdog;
    struct node_disk_wait *disk_wait;
    struct node_early *early;
    struct node_files *files;
    struct node_mounts *mounts;
    struct node_overview *overview;
    struct node_dashboard *dashboard; /* NULL without --http */
    struct mirror *mirror;            /* NULL without --hub */
    struct gateway_sidecar *gateway;  /* NULL without --s3 */
    struct node_api *api;
    struct gossip_followers followers;
    struct gossip_fleet fleet;
};

static void register_services(struct node *node, struct parts *parts)
{
    node_service_register(node, &NODE_BENCH_LINK_SERVICE, &parts->bench_link);
    node_service_register(node, &DOCTOR_SERVICE, &parts->doctor);
    node_service_register(node, &NODE_WATCHDOG_SERVICE, &parts->watchdog);
    node_service_register(node, &NODE_DISK_WAIT_SERVICE, &parts->disk_wait);
    node_service_register(node, &NODE_REVOKER_SERVICE, &parts->revoker);
    node_service_register(node, &NODE_AUDIT_SERVICE, &parts->audit);
    node_service_register(node, &NODE_EARLY_SERVICE, &parts->early);
    node_service_register(node, &NODE_FILES_SERVICE, &parts->files);
    node_service_register(node, &NODE_MOUNTS_SERVICE, &parts->mounts);
    node_service_register(node, &NODE_OVERVIEW_SERVICE, &parts->overview);
    node_service_register(node, &NODE_DASHBOARD_SERVICE, &parts->dashboard);
    node_service_register(node, &NODE_MIRROR_SERVICE, &parts->mirror);
    node_service_register(node, &NODE_API_SERVICE, &parts->api);
}

static int start_with_keys(struct node *node, struct parts *parts, char **ret_message)
{
    int rv = node_bench_link_new(node, &parts->bench_link);
    if (rv == 0)
        rv = doctor_service_new(node, &parts->doctor);
    if (rv == 0)
        rv = node_revoker_new(node, &parts->revoker);
    if (rv != 0)
        return rv;
    node_keys_enforce(node, node_revoker_set(parts->revoker));
    return node_api_socket_check(node_get_config(node)->socket, ret_message);
}

static int connect_visitor(void *node, const struct node_visitor *visitor, int *ret_fd)
{
    struct node_api *api = node_service_find(node, &NODE_API_SERVICE);
    return api == NULL ? REPLICA_E_UNAVAILABLE : node_api_connect(api, visitor, ret_fd);
}

static void record_refusal(void *node, const char *reason)
{
    audit_events_dashboard_refused(node_get_audit(node), reason);
}

static int take_ports(struct node *node, struct parts *parts, char **ret_message)
{
    const struct node_config *config = node_get_config(node);
    const struct node_dashboard_options options = {.address = config->http,
                                                   .public_url = config->http_url,
                                                   .connect = connect_visitor,
                                                   .write_metrics = node_metrics_write,
                                                   .on_refused = record_refusal,
                                                   .context = node};
    char *reason = NULL;
    int rv = 0;
    if (config->http != NULL)
        rv = node_dashboard_new(node_get_loop(node), &options, &parts->dashboard, &reason);
    if (rv != 0 && reason != NULL)
        rv = node_complain(rv, ret_message, "http: %s", reason);
    free(reason);
    if (rv == 0 && config->s3.address != NULL)
        rv = gateway_sidecar_new(config, &parts->gateway, ret_message);
    return rv == 0 && config->hub.address != NULL ? mirror_new(config, &parts->mirror, ret_message) : rv;
}

static int start_with_store(struct node *node, struct parts *parts, char **ret_message)
{
    const struct node_store *store = node_get_store(node);
    const struct audit_anchor_options options = {
        .node = node, .store = store->id, .log = store->log, .apply = node_step_apply};
    const int rv = node_revoker_load(parts->revoker, store->directory, ret_message);
    return rv != 0 ? rv : audit_life_new(&options, &parts->audit);
}

/* A writable mount that does not follow belongs to a writer, so it is left out. */
static bool next_serving_mount(void *node, size_t *cursor, struct followers_mount *ret_mount)
{
    struct node_mount_info mount;
    while (node_mounts_next(node_get_mounts(node), cursor, &mount)) {
        const struct replica_volume *volume = gossip_peer_volume(node_get_peer(node), &mount.volume);
        if (mount.options->follow == NODE_MOUNT_FOLLOW_OFF && mount_options_publishes(mount.options))
            continue;
        *ret_mount = (struct followers_mount){.view = mount.view,
                                              .path = mount.path,
                                              .problem = mount.follow_problem,
                                              .is_warming = mount.is_warming,
                                              .lacks_data = mount.lacks_data,
                                              .is_fixed = mount.options->follow == NODE_MOUNT_FOLLOW_OFF};
        if (volume != NULL && strcmp(mount.follow_state, "current") == 0)
            ret_mount->applied = &replica_volume_state(volume)->applied;
        return true;
    }
    return false;
}

static int start_serving(struct node *node, struct parts *parts, char **ret_message)
{
    int rv = node_early_new(node, &parts->early);
    if (rv == 0)
        rv = node_files_new(node, &parts->files);
    parts->followers = (struct gossip_followers){.rpc = gossip_peer_rpc(node_get_peer(node)),
                                                 .views = gossip_peer_views(node_get_peer(node)),
                                                 .next_mount = next_serving_mount,
                                                 .context = node};
    gossip_followers_serve(&parts->followers);
    parts->fleet =
        (struct gossip_fleet){.peer = node_get_peer(node), .describe = api_fleet_answer, .context = node};
    gossip_fleet_serve(&parts->fleet);
    if (rv == 0)
        rv = node_watchdog_new(node, &parts->watchdog);
    if (rv == 0)
        rv = node_disk_wait_new(node, &parts->disk_wait);
    if (rv == 0)
        rv = node_overview_new(node, &parts->overview);
    if (rv == 0)
        rv = node_api_new(node, node_get_config(node)->socket, &parts->api, ret_message);
    if (rv == 0 && parts->gateway != NULL)
        rv = gateway_sidecar_start(parts->gateway);
    return rv == 0 && parts->mirror != NULL ? mirror_start(parts->mirror, parts->audit) : rv;
}

static int start_stage(struct node *node, void *context, enum node_start_stage stage, char **ret_message)
{
    struct parts *parts = context;
    switch (stage) {
    case NODE_START_KEYS:
        register_services(node, parts);
        return start_with_keys(node, parts, ret_message);
    case NODE_START_PORTS:
        return take_ports(node, parts, ret_message);
    case NODE_START_STORE:
        return start_with_store(node, parts, ret_message);
    case NODE_START_PEER:
        gossip_revocation_attach(gossip_peer_revocation(node_get_peer(node)), &NODE_REVOKER_SET,
                                 parts->revoker);
        return node_mounts_new(node, node_get_store(node)->log, &parts->mounts);
    case NODE_START_MAP:
        return start_serving(node, parts, ret_message);
    }
    abort();
}

static void end_stage(void *context, enum node_end_stage stage)
{
    struct parts *parts = context;
    switch (stage) {
    case NODE_END_STEPS:
        node_watchdog_destroy(&parts->watchdog);
        node_disk_wait_destroy(&parts->disk_wait);
        node_early_stop(parts->early);
        node_dashboard_destroy(&parts->dashboard);
        mirror_destroy(&parts->mirror);
        gateway_sidecar_destroy(&parts->gateway);
        if (parts->api != NULL)
            node_api_give_up(parts->api);
        if (parts->mounts != NULL)
            node_mounts_stop(parts->mounts);
        audit_life_stop(parts->audit);
        break;
    case NODE_END_THREADS:
        if (parts->api != NULL)
            node_api_destroy(&parts->api);
        break;
    case NODE_END_REQUESTS:
        node_mounts_destroy(&parts->mounts);
        node_files_destroy(&parts->files);
        node_early_destroy(&parts->early);
        node_overview_destroy(&parts->overview);
        node_bench_link_destroy(&parts->bench_link);
        doctor_service_destroy(&parts->doctor);
        node_revoker_destroy(&parts->revoker);
        audit_life_destroy(&parts->audit);
        break;
    }
}

const struct node_assembly NODE_ASSEMBLY = {
    .size = sizeof(struct parts), .start = start_stage, .end = end_stage};
