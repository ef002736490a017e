/* Making, running and unmaking a node: in which order its parts come to life, and in which they end. */
#include "daemon/shell/node_internal.h"

#include "backends/store/departure.h"
#include "backends/store/encryption.h"
#include "backends/store/identity.h"
#include "daemon/shell/node_orders.h"
#include "daemon/shell/node_wipe.h"
#include "gossip/cache.h"
#include "gossip/purge.h"
#include "platform/http/client.h"
#include "platform/process/supervisor.h"
#include "replica/contents_deferred.h"
#include "replica/contents_files.h"
#include "replica/contents_files_write.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"

#include <assert.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define WORKERS 4 /* long jobs: most wait for the disk or for a name server */
/* Hashing a piece that comes in takes a core at 1.9 GB/s, so as many as there are cores … */
#define MOVERS_MIN 2
#define MOVERS_MAX 8 /* … up to what any disk takes */
/* They wait for locks in the kernel, and one busy mount should not delay the reloads of the others. */
#define INVALIDATORS 3
/* How long a start brings the map up to the log before the loop runs. If that takes longer, the node serves
 * meanwhile, and only who needs a view has to wait. */
#define CATCH_UP_MS 5000

/* Parts */

bool node_votes(const struct node *node)
{
    const struct node_config *config = node->config;
    /* Without --join this node can only become the first of its cluster; with --expect it is one of the
     * founders. */
    return node->principal.role == GOSSIP_ROLE_VOTER &&
           (config->vote || config->expect > 0 || config->join_n == 0);
}

static int open_store(struct node *node, char **ret_message)
{
    struct node_store_options options = {.path = node->config->data,
                                         .capacity = node_space_limit(node->config, node_votes(node)),
                                         .kept_free = node_config_free_space(node->config),
                                         .is_cache = !node_votes(node),
                                         .on_damage = node_damage_found,
                                         .context = node};
    int rv;
    replica_file_set_cpus(node_resources_cpus());
    rv = node_store_open(&options, &node->store, ret_message);
    if (rv != 0)
        return rv;
    node->principal.store = node->store->id;
    node->principal.is_encrypted = node_encryption_detect(options.path) != NODE_ENCRYPTION_NONE;
    return 0;
}

static int start_services(struct node *node, enum node_start_stage stage, char **ret_message)
{
    return node->assembly->start(node, node->parts, stage, ret_message);
}

static int start_threads(struct node *node)
{
    const unsigned movers = (unsigned)node_resources_clamp(node_resources_cpus(), MOVERS_MIN, MOVERS_MAX);
    int rv = node_workers_new(node->loop, "worker", WORKERS, &node->workers);
    if (rv == 0)
        rv = node_workers_new(node->loop, "app-files", WORKERS, &node->app_workers);
    if (rv == 0)
        rv = node_workers_new(node->loop, "notifier", 1, &node->notifier);
    if (rv == 0)
        rv = node_workers_new(node->loop, "invalidator", INVALIDATORS, &node->invalidators);
    if (rv == 0)
        rv = node_workers_new(node->loop, "page-dropper", INVALIDATORS, &node->page_droppers);
    if (rv == 0)
        rv = node_workers_new(node->loop, "mover", movers, &node->movers);
    if (rv == 0)
        rv = node_syncer_new(node->loop, node->store, node_step_on_synced, node, &node->syncer);
    return rv == 0 ? node_behind_start(node) : rv;
}

static enum gossip_begin how_to_begin(const struct node_config *config)
{
    if (config->expect > 0)
        return GOSSIP_BEGIN_EXPECT;
    if (config->join_n > 0)
        return GOSSIP_BEGIN_JOIN;
    return config->key != NULL ? GOSSIP_BEGIN_WAIT : GOSSIP_BEGIN_ALONE;
}

static void set_peer_hooks(struct node *node)
{
    gossip_peer_rpc(node->peer)->wake = node_step_soon;
    gossip_peer_rpc(node->peer)->wake_context = node;
    gossip_purge_set_examiner(node->peer, node_purge_examine_store, node);
    NODE_SERVICES_EACH (node, admit)
        gossip_peer_set_auditor(node->peer, service->hooks->admit, self);
}

static int make_peer(struct node *node, char **ret_message)
{
    struct gossip_peer_options options;
    struct gossip_member_record *self = &options.self;
    struct node_capacity capacity = node_space_measure(node);
    int rv;
    assert(node->syncer != NULL && node->transport != NULL); /* its first step syncs and sends */
    gossip_peer_options_default(&options);
    options.control.begin = how_to_begin(node->config);
    options.control.expect = node->config->expect;
    options.control.replace_ms = node->config->replace_after_s * 1000;
    options.control.give_up_ms = options.control.replace_ms / 2; /* so that others can be tried before long */
    options.replication.history_ms = (uint64_t)node->config->history_days * 24 * 3600 * 1000;
    options.replication.history_percent = node->config->history_percent;
    if (node->config->history_given)
        options.replication.history_safe_ms = 0;
    if (options.replication.log_bytes > node_store_log_size(node->store))
        options.replication.log_bytes = node_store_log_size(node->store);
    options.bucket = node->config->bucket;
    options.bucket.requests = node_orders_requests_max(node);
    options.bucket.count_traffic = http_transfer_count_traffic;
    options.principal = node->principal;
    options.secret = node_identity_secret(node->store->curve_secret);
    randombytes_buf(&options.seed, sizeof options.seed);
    self->store = node->store->id;
    self->generation = node->store->generation;
    self->state = GOSSIP_MEMBER_ALIVE;
    self->roles = node_votes(node) ? GOSSIP_MEMBER_VOTE : 0;
    self->capacity_free = capacity.free;
    options.contents_limit = capacity.target > 0 ? capacity.target : 1;
    self->name = node->config->name;
    self->zone = node->config->zone;
    self->group = node->config->cache_group;
    self->pools = node->config->pools;
    self->weight = node_config_group_weight(node->config);
    self->endpoint = node->endpoint;
    self->version = REMORA_VERSION;
    self->features = GOSSIP_FEATURES | (node->principal.is_encrypted ? GOSSIP_MEMBER_ENCRYPTED : 0) |
                     (node->config->ephemeral ? GOSSIP_MEMBER_EPHEMERAL : 0);
    rv = gossip_directory_new(&node->directory);
    options.directory = node->directory;
    if (rv == 0)
        rv =
            gossip_peer_new(&options, node->store->log, node->store->map, node->store->contents, &node->peer);
    if (rv == 0)
        rv = replica_view_unseen_load(&node->unseen, gossip_peer_views(node->peer));
    switch (rv) {
    case 0:
        set_peer_hooks(node);
        if (node_votes(node)) /* The limit of a cache's store is its cache size already. */
            gossip_cache_set_quota(node->peer, node->config->cache_size);
        return 0;
    case REPLICA_E_STALE:
        return node_complain_once(ret_message, REPLICA_E_CORRUPT,
                                  "data: %s/log lacks commits that %s/map shows: restore it, or start with "
                                  "an empty --data; " NODE_STORE_MESSAGE_HINT,
                                  node->config->data, node->config->data);
    case REPLICA_E_VERSION:
        return node_complain_once(
            ret_message, rv,
            "data: %s was written by a newer version (it has records that version " REMORA_VERSION
            " does not know); run that version or a later one, or give "
            "another directory with --data",
            node->config->data);
    default:
        return node_complain_once(
            ret_message, rv, "data: the state in %s%s cannot be loaded: %s; " NODE_STORE_MESSAGE_HINT,
            node->config->data, replica_kv_leveldb_is_damaged(node->store->log) ? "/log" : "",
            replica_error_text(rv));
    }
}

/* The cluster that an earlier life was in. */
static void take_up_cluster(struct node *node)
{
    struct replica_id cluster = gossip_control_cluster(gossip_peer_control(node->peer));
    char text[33];
    if (replica_id_is_zero(&cluster))
        return;
    node->cluster_known = true;
    node_transport_set_cluster(node->transport, &cluster);
    replica_id_format(&cluster, text);
    node_log(NODE_LOG_INFO, "cluster", "cluster=%s", text);
}

static void log_start(const struct node *node)
{
    const struct node_config *config = node->config;
    static const char *const BEGINS[] = {"alone", "wait", "expect", "join"};
    char store[33];
    replica_id_format(&node->store->id, store);
    node_log(NODE_LOG_INFO, "start",
             "version=%s store=%s generation=%llu data=\"%s\" endpoint=%s begin=%s vote=%s", REMORA_VERSION,
             store, (unsigned long long)node->store->generation, config->data, node->endpoint,
             BEGINS[how_to_begin(config)], node_votes(node) ? "yes" : "no");
}

/* A loss of power or a kill can leave a record half written at the end of a database's own log. */
static void log_dropped(const struct node *node, const char *name, const struct replica_kv *kv)
{
    const struct replica_kv_leveldb_dropped *dropped = replica_kv_leveldb_dropped(kv);
    if (dropped->bytes > 0)
        node_log(NODE_LOG_WARNING, "log_torn",
                 "file=\"%s/%s/%06llu.log\" at=%llu dropped_bytes=%llu text=\"dropped log records that were "
                 "not synced when the node last stopped; they include no confirmed commit, but may include "
                 "uncommitted changes\"",
                 node->config->data, name, (unsigned long long)dropped->log, (unsigned long long)dropped->at,
                 (unsigned long long)dropped->bytes);
}

/* The map is not synced with each commit, so after a crash it may lack some that it had shown. They are
 * applied again before anybody can read it, which usually takes moments. A map that is rebuilt takes longer;
 * then whoever needs a view waits for it. */
static void catch_up(struct node *node)
{
    uint64_t deadline_ms = node_now_ms() + CATCH_UP_MS, behind = gossip_peer_behind(node->peer, NULL),
             before = 0;
    if (node->store->aside[0] != '\0')
        node_log(NODE_LOG_ERROR, "map_damaged",
                 "aside=\"%s/%s\" text=\"the metadata is rebuilt from the log or from peers; delete the "
                 "damaged copy\"",
                 node->config->data, node->store->aside);
    if (behind > 0)
        node_log(NODE_LOG_INFO, "map_behind", "commits=%llu", (unsigned long long)behind);
    while (behind > 0 && (behind != before || node->update.again) && node->fatal == 0 && !node->reopens &&
           node_now_ms() < deadline_ms) {
        before = behind;
        node_step_timer(node);
        behind = gossip_peer_behind(node->peer, NULL);
    }
}

static int build(struct node *node, char **ret_message)
{
    struct gossip_peer_event start = {.kind = GOSSIP_PEER_EVENT_START};
    int rv = node_loop_new(&node->loop);
    if (rv == 0)
        rv = node_shutdown_init(node);
    if (rv == 0)
        rv = node_step_init(node);
    if (rv == 0)
        rv = node_limit_start(node);
    if (rv == 0)
        rv = node_uploads_init(node);
    if (rv == 0)
        rv = node_differences_new(node_resources_cpus(), node_resources_memory(), &node->differences);
    if (rv == 0)
        rv = node_keys_load(node, ret_message);
    if (rv == 0)
        rv = start_services(node, NODE_START_KEYS, ret_message);
    /* What may be taken by others comes before the store: a start that fails makes none. */
    if (rv == 0)
        rv = node_keys_listen(node, ret_message);
    if (rv == 0)
        rv = node_metrics_start(node, ret_message);
    if (rv == 0)
        rv = start_services(node, NODE_START_PORTS, ret_message);
    if (rv == 0)
        rv = open_store(node, ret_message);
    if (rv == 0)
        rv = start_services(node, NODE_START_STORE, ret_message);
    if (rv == 0)
        rv = node_space_init(node);
    if (rv == 0)
        rv = node_make_space_init(node);
    if (rv == 0)
        rv = start_threads(node);
    if (rv == 0)
        rv = node_orders_load_keys(node, ret_message);
    if (rv == 0)
        rv = node_keys_speak(node, ret_message);
    if (rv == 0)
        rv = make_peer(node, ret_message);
    if (rv == 0)
        rv = node_join_init(node);
    if (rv == 0)
        rv = node_notice_init(node);
    if (rv == 0)
        rv = node_tick_start(node);
    if (rv == 0)
        rv = start_services(node, NODE_START_PEER, ret_message);
    if (rv != 0)
        return rv;
    rv = node_drafts_start(node);
    if (rv != 0)
        return node_complain_once(
            ret_message, rv,
            "data: %s/log cannot be read for the uncommitted changes: %s; " NODE_STORE_MESSAGE_HINT,
            node->config->data, replica_error_text(rv));
    log_start(node);
    log_dropped(node, "log", node->store->log);
    log_dropped(node, "map", node->store->map);
    take_up_cluster(node);
    node_step(node, &start);
    if (node->fatal == 0)
        catch_up(node);
    if (node->fatal != 0)
        return node_complain_once(ret_message, node->fatal, "data: %s: %s; " NODE_STORE_MESSAGE_HINT,
                                  node->config->data, replica_error_text(node->fatal));
    rv = node_damage_start(node);
    if (rv == 0)
        rv = node_scrub_start(node);
    if (rv == 0)
        rv = node_gather_start(node);
    if (rv == 0)
        rv = node_checksums_start(node);
    if (rv == 0)
        rv = node_fold_start(node);
    return rv != 0 ? rv : start_services(node, NODE_START_MAP, ret_message);
}

static int make_node(const struct node_assembly *assembly, const struct node_config *config,
                     struct node **ret_node, bool *ret_map_damaged, char **ret_message)
{
    struct node *node = calloc(1, sizeof *node);
    int rv;
    *ret_message = NULL;
    if (node == NULL || (node->parts = calloc(1, assembly->size)) == NULL) {
        free(node);
        return REPLICA_E_NOMEM;
    }
    node->assembly = assembly;
    node->config = config;
    node->signal_fd = -1;
    node->budget = node_resources_budget(node_resources_cpus(), node_resources_memory());
    node_request_init(node);
    node_wire_init(node);
    node_arrivals_init(node);
    node_damage_init(node);
    rv = build(node, ret_message);
    if (rv != 0) {
        *ret_map_damaged = node->store != NULL && node_store_map_is_damaged(node->store);
        node_destroy(&node);
        return node_complain_once(ret_message, rv, "%s", replica_error_text(rv));
    }
    node->has_started = true;
    *ret_node = node;
    return 0;
}

int node_new(const struct node_assembly *assembly, const struct node_config *config, struct node **ret_node,
             char **ret_message)
{
    bool map_damaged = false;
    int rv = make_node(assembly, config, ret_node, &map_damaged, ret_message);
    if (rv != REPLICA_E_CORRUPT || !map_damaged)
        return rv;
    node_log(NODE_LOG_ERROR, "map_damaged",
             "data=\"%s\" text=\"the metadata is moved away, and rebuilt from the log or from peers\"",
             config->data);
    free(*ret_message);
    return make_node(assembly, config, ret_node, &map_damaged, ret_message);
}

int node_run(struct node *node, bool again, size_t *ret_unfinished)
{
    int rv;
    store_departure_clear(node->config->data);
    node_standing_announce(node, !again);
    supervisor_notify("READY=1\nSTATUS=socket %s endpoint %s", node->config->socket, node->endpoint);
    rv = node_loop_run(node->loop);
    if (node_is_to_reopen(node))
        NODE_SERVICES_EACH (node, reopening)
            service->hooks->reopening(self, node->failed);
    *ret_unfinished = node->unfinished;
    if (node->fatal != 0)
        return node->fatal;
    if (node->reopens && !node->stopping)
        return rv;
    if (node->reopens) /* … and ends all the same */
        *ret_unfinished += node->last_commits;
    node_log(NODE_LOG_INFO, "stopped", "unfinished=%zu", node->unfinished);
    return rv;
}

bool node_is_to_reopen(const struct node *node)
{
    return node->reopens && node->fatal == 0 && !node->stopping;
}

/* Whether the store is about to be destroyed, and has no changes that only this node has. */
static bool is_disposable(const struct node *node)
{
    struct replica_views *views = gossip_peer_views(node->peer);
    if (!node->config->ephemeral || !node->stopping)
        return false;

    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        if (info->dirty > 0 || info->commit != REPLICA_COMMIT_NONE)
            return false;
    }
    return true;
}

/* So that the next start finds nothing to repair. The end of a pod does not wait for its cached copies. */
static void sync_last(struct node *node)
{
    int rv;
    if (node->peer == NULL || node->failed != 0)
        return;
    const bool keeps_data = !is_disposable(node);
    rv = keeps_data ? replica_contents_deferred_sync(node->store->contents, NULL)
                    : replica_contents_sync(node->store->contents);
    if (rv == 0)
        rv = replica_kv_sync(node->store->log);
    if (rv == 0)
        rv = replica_kv_sync(node->store->map);
    if (rv == 0 && node->first_draft > 0 && keeps_data)
        rv = node_drafts_end(node);
    if (rv != 0)
        node_log(NODE_LOG_ERROR, "store_failed", "what=last_sync error=%s", replica_error_symbol(rv));
}

/* Ended in this order: the parts that call the node from other threads, then what their last calls have
 * posted to the loop, then the threads that those posts use. */
static void end_threads(struct node *node)
{
    assert(node->ending); /* so that what they still post steps the peer no more */
    node_behind_stop(node);
    node_orders_close(node);
    node_wipe_stop(node);
    if (node->transport != NULL)
        node_transport_destroy(&node->transport);
    if (node->movers != NULL)
        node_workers_destroy(&node->movers);
    if (node->notifier != NULL)
        node_workers_destroy(&node->notifier);
    if (node->invalidators != NULL)
        node_workers_destroy(&node->invalidators);
    node_workers_destroy(&node->page_droppers);
    if (node->app_workers != NULL)
        node_workers_destroy(&node->app_workers);
    if (node->workers != NULL)
        node_workers_destroy(&node->workers);
    if (node->syncer != NULL)
        node_syncer_stop(node->syncer);
    for (int i = 0; i < 2; i++) { /* a post that runs may post once more */
        node_loop_stop(node->loop);
        node_loop_run(node->loop);
    }
}

void node_destroy(struct node **node)
{
    struct node *gone = *node;
    if (gone == NULL)
        return;
    assert(!gone->stepping);
    gone->ending = true;
    node_gather_stop(gone);
    node_checksums_stop(gone);
    node_fold_stop(gone);
    node_http_destroy(&gone->metrics); /* the loop runs once more, and it shows what is about to go */
    gone->assembly->end(gone->parts, NODE_END_STEPS);
    if (gone->loop != NULL) {
        end_threads(gone);
        node_limit_close(gone);
        node_uploads_close(gone);
    }
    gone->assembly->end(gone->parts, NODE_END_THREADS);
    node_make_space_end(gone);
    node_request_end(gone);
    gone->assembly->end(gone->parts, NODE_END_REQUESTS);
    if (gone->syncer != NULL)
        node_syncer_destroy(&gone->syncer);
    sync_last(gone);
    if (gone->peer != NULL)
        gossip_peer_destroy(&gone->peer);
    gossip_directory_destroy(&gone->directory);
    node_request_close(gone);
    node_wire_close(gone);
    if (gone->loop != NULL) {
        node_scrub_close(gone);
        node_gather_close(gone);
        node_checksums_close(gone);
        node_fold_close(gone);
        node_notice_close(gone);
        node_tick_close(gone);
        node_make_space_close(gone);
        node_loop_timer_destroy(&gone->resolve);
        node_shutdown_close(gone);
        node_step_close(gone);
        node_drafts_close(gone);
        node_derived_close(gone);
    }
    node_differences_destroy(&gone->differences);
    node_uncommitted_close(gone);
    node_damage_close(gone);
    node_lost_close(gone);
    replica_view_unseen_close(&gone->unseen);
    node_history_close(gone);
    if (gone->loop != NULL)
        node_loop_destroy(&gone->loop);
    if (gone->store != NULL)
        node_store_close(&gone->store);
    if (gone->keyring != NULL)
        node_keyring_destroy(&gone->keyring);
    free(gone->parts);
    free(gone);
    *node = NULL;
}

/* Accessors */

const struct node_store *node_get_store(struct node *node)
{
    return node->store;
}

const struct node_keyring *node_get_keyring(struct node *node)
{
    return node->keyring;
}

struct node_transport *node_get_transport(struct node *node)
{
    return node->transport;
}

struct node_loop *node_get_loop(struct node *node)
{
    return node->loop;
}

struct node_workers *node_get_workers(struct node *node)
{
    return node->workers;
}

struct node_workers *node_get_app_workers(struct node *node)
{
    return node->app_workers;
}

struct node_workers *node_get_invalidators(struct node *node)
{
    return node->invalidators;
}

struct node_workers *node_get_page_droppers(struct node *node)
{
    return node->page_droppers;
}

struct node_workers *node_get_notifier(struct node *node)
{
    return node->notifier;
}

struct node_workers *node_get_movers(struct node *node)
{
    return node->movers;
}

struct replica_contents *node_get_contents(struct node *node)
{
    return node->store->contents;
}

const struct gossip_peer *node_get_peer(struct node *node)
{
    assert(node_loop_is_here(node->loop)); /* nobody else may look at the peer: it changes with each step */
    return node->peer;
}

const struct node_config *node_get_config(struct node *node)
{
    return node->config;
}

uint64_t node_damaged_count(const struct node *node)
{
    return node->damages.count;
}

void node_get_transport_stats(struct node *node, struct node_transport_stats *ret_stats)
{
    node_transport_stats(node->transport, ret_stats);
}
