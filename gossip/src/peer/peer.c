/* Making a peer out of its modules, and what the shell reads of it between steps. */
#include "peer/peer.h"

#include "bucket/backlog/bucket_backlog.h"
#include "bucket/bucket.h"
#include "bucket/check/bucket_check.h"
#include "bucket/gc/bucket_wipe.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/point/bucket_point.h"
#include "bucket/write/bucket_batch.h"
#include "cluster/control/control.h"
#include "cluster/control/control_newer.h"
#include "gossip/access.h"
#include "gossip/bucket_wipe.h"
#include "gossip/lease.h"
#include "gossip/metadata.h"
#include "gossip/peer_bucket_access.h"
#include "gossip/peer_locks.h"
#include "gossip/peer_window.h"
#include "gossip/scope.h"
#include "gossip/space.h"
#include "peer/written.h"
#include "replica/error.h"
#include "replica/purge.h"
#include "retention/holdings.h"
#include "retention/purge.h"
#include "transfer/leaves.h"
#include "transfer/swarm_import.h"
#include "transfer/swarm_recent.h"
#include "transfer/traces.h"
#include "volume/quorum/early/quorum_early.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/quorum/quorum_limits.h"
#include "volume/replication/bundle.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void gossip_peer_options_default(struct gossip_peer_options *options)
{
    memset(options, 0, sizeof *options);
    gossip_member_options_default(&options->member);
    options->member.required_features = GOSSIP_REQUIRED_FEATURES;
    gossip_control_options_default(&options->control);
    gossip_replication_options_default(&options->replication);
    gossip_quorum_options_default(&options->quorum);
    gossip_swarm_options_default(&options->swarm);
    gossip_bucket_options_default(&options->bucket);
}

/* What swarm asks about volumes */

static int make_space(void *context, uint64_t bytes, bool is_prefetch, struct gossip_update *update)
{
    struct gossip_peer *peer = context;
    return retention_evict_for_fetch(&peer->retention, bytes,
                                     is_prefetch ? EVICT_FOR_PREFETCH : EVICT_FOR_DEMAND, update);
}

static int make_space_for_pool(void *context, uint64_t bytes, struct gossip_update *update)
{
    struct gossip_peer *peer = context;
    return retention_evict_for_fetch(&peer->retention, bytes, EVICT_FOR_POOL, update);
}

static void note_lapsed(void *context, const struct replica_id *volume,
                        const struct replica_content_id *content, struct gossip_update *update)
{
    struct gossip_peer *peer = context;
    retention_reclaim_note_lapsed(&peer->retention, volume, content, update);
}

static int make_space_for_commit(void *context, uint64_t bytes, struct gossip_update *update)
{
    struct gossip_peer *peer = context;
    return retention_reclaim_for_commit(&peer->retention, bytes, true, update);
}

static size_t count_doubtful_wants(void *context, const struct replica_content_id *content)
{
    const struct gossip_peer *peer = context;
    return quorum_offer_count_unchecked(&peer->quorum, content);
}

/* The module quorum asks again by its own timers. */
static int make_space_for_quorum(void *context, uint64_t bytes, struct gossip_update *update)
{
    const int rv = make_space_for_commit(context, bytes, update);
    return rv == REPLICA_E_AGAIN ? REPLICA_E_BUSY : rv;
}

static size_t holders(void *context, const struct replica_id *volume, struct replica_id *ret, size_t max)
{
    struct gossip_peer *peer = context;
    const struct gossip_volume *entry = gossip_control_volume(peer->control, volume);
    struct gossip_seats seats = {.n = 0};
    size_t n = 0;
    if (entry != NULL)
        gossip_configuration_seats(&entry->configuration, &seats);
    for (int alive = 1; alive >= 0; alive--)
        for (size_t i = 0; i < seats.n && n < max; i++)
            if (!replica_id_equal(&seats.stores[i], &peer->self) &&
                gossip_member_is_alive(peer->member, &seats.stores[i]) == (alive == 1))
                ret[n++] = seats.stores[i];
    return n;
}

static size_t bundle_sources(void *context, const struct replica_content_id *content, struct replica_id *ret,
                             size_t max)
{
    const struct gossip_peer *peer = context;
    const struct bundle *bundle = bundle_find(&peer->replication, NULL, content);
    size_t n = 0;
    for (; bundle != NULL && n < bundle->manifest.sources_n && n < max; n++)
        ret[n] = bundle->manifest.sources[n];
    return n;
}

/* Former voters, as holders to ask when no present one has a content: whoever minted a delta had all that it
 * names, while the next voters copied only what was newest. A view may still name what was replaced. The repair of a
 * bucket asks caches too. */
static size_t former_voters(void *context, const struct replica_id *volume, struct replica_id *ret,
                            size_t max)
{
    const struct gossip_peer *peer = context;
    const struct gossip_volume *entry = gossip_control_volume(peer->control, volume);
    size_t n = bucket_check_sources(peer->bucket, volume, ret, max);
    for (size_t i = entry == NULL ? 0 : entry->configuration.cut.n; i > 0 && n < max; i--) {
        const struct replica_id *store = &entry->configuration.cut.entries[i - 1].actor.store;
        if (!replica_id_equal(store, &peer->self) && gossip_member_is_alive(peer->member, store))
            ret[n++] = *store;
    }
    return n;
}

static bool may_read(void *context, const struct replica_id *volume, const struct gossip_principal *principal)
{
    const struct gossip_peer *peer = context;
    const struct gossip_volume *entry = gossip_control_volume(peer->control, volume);
    return entry != NULL && gossip_scope_allows(principal, entry, false);
}

static bool caches(void *context, const struct replica_id *volume)
{
    const struct gossip_peer *peer = context;
    return may_read(context, volume, &peer->principal) &&
           !gossip_control_has_seat(peer->control, volume, &peer->self);
}

static bool may_prefetch(void *context, const struct replica_id *volume,
                         const struct replica_content_id *content)
{
    const struct gossip_peer *peer = context;
    return retention_purge_contents_admits(&peer->retention, volume, content);
}

/* Unlike may_prefetch, it makes no exception for open files, because no purge waits for leaves. */
static bool may_hold_leaves(void *context, const struct replica_id *volume,
                            const struct replica_content_id *content)
{
    const struct gossip_peer *peer = context;
    const struct replica_volume *replica = attached_volume_replica(&peer->table, volume);
    bool refers = false;

    if (replica == NULL || attached_volume_table_derives(&peer->table, volume, content))
        return false;
    if (replica_purge_state(replica)->records_n == 0)
        return true;
    return retention_reasons_refer(&peer->retention, volume, content, &refers) == 0 && refers;
}

static bool is_small_append(void *context, const struct replica_content_id *content)
{
    const struct gossip_peer *peer = context;
    return shared_upload_is_small_append(&peer->shared, content);
}

/* The voters are served in any case, because a purge waits for the commits that they prepare. */
static bool defers(void *context, const struct replica_id *volume, const struct replica_id *store)
{
    const struct gossip_peer *peer = context;
    return purge_return_defers(&peer->returns, volume) &&
           !gossip_control_has_seat(peer->control, volume, store);
}

static bool belongs(void *context, const struct replica_id *volume, const struct replica_content_id *content)
{
    struct gossip_peer *peer = context;
    bool refers = false;
    if (replica_span_is(content))
        return quorum_early_serves(&peer->quorum, volume, content);

    /* A new cache may have no name yet for a file that it has downloaded for the nodes that start with it. */
    if (quorum_partial_data_lacks_catalog(&peer->quorum, volume) &&
        traces_replay_expects(peer->swarm->traces, volume, content))
        return true;
    return attached_volume_find(&peer->table, volume) != NULL &&
           (quorum_writer_given_origin(&peer->quorum, volume, content) != NULL ||
            bundle_serves(&peer->replication, volume, content) ||
            (retention_reasons_refer(&peer->retention, volume, content, &refers) == 0 && refers));
}

/* Relays data that this node copies into the volume. The voter gets it when it asks again. */
static void missed(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                   struct gossip_update *update)
{
    const struct gossip_peer *peer = context;
    const struct replica_id *origin = quorum_writer_given_origin(&peer->quorum, volume, content);
    if (origin != NULL)
        gossip_update_note(update, GOSSIP_NOTE_WANT, origin, NULL, content);
}

static bool derives(void *context, const struct replica_id *volume, const struct replica_content_id *content)
{
    const struct gossip_peer *peer = context;
    return attached_volume_table_derives(&peer->table, volume, content);
}

static bool needed(void *context, const struct replica_content_id *content)
{
    struct gossip_peer *peer = context;
    bool refers = false;
    for (size_t i = 0; i < peer->table.n; i++)
        if (replica_content_id_equal(&peer->table.items[i]->wanted, content))
            return true;
    return bundle_find(&peer->replication, NULL, content) != NULL ||
           retention_reasons_refer(&peer->retention, NULL, content, &refers) != 0 || refers;
}

/* Whoever membership does not know yet counts as one of this zone. */
static uint64_t zone_of(void *context, const struct replica_id *store)
{
    const struct gossip_peer *peer = context;
    struct gossip_member_record record;
    if (!gossip_member_find(peer->member, store, &record) &&
        !gossip_member_find(peer->member, &peer->self, &record))
        return 0;
    return gossip_member_zone(&record);
}

/* Making and unmaking */

static int prefetch_content(void *context, const struct replica_id *volume,
                            const struct replica_content_id *content, uint64_t token)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                .token = token,
                                                .volume = *volume,
                                                .content = *content,
                                                .is_prefetch = true};

    return peer_request_for_module(context, &request);
}

static int cancel_prefetch(void *context, uint64_t token)
{
    return peer_request_for_module(context,
                                   &(struct gossip_peer_request){.kind = GOSSIP_PEER_CANCEL, .token = token});
}

static int make_bucket(struct gossip_peer *peer, const struct gossip_peer_options *options)
{
    const struct gossip_bucket wiring = {.options = options->bucket,
                                         .self = peer->self,
                                         .running = &peer->running,
                                         .rpc = &peer->rpc,
                                         .log = peer->log,
                                         .map = peer->map,
                                         .contents = peer->contents,
                                         .member = peer->member,
                                         .control = peer->control,
                                         .swarm = peer->swarm,
                                         .table = &peer->table,
                                         .replication = &peer->replication,
                                         .quorum = &peer->quorum,
                                         .retention = &peer->retention,
                                         .revocation = &peer->revocation,
                                         .principal = &peer->principal,
                                         .request = peer_request_for_module,
                                         .request_context = peer};
    return bucket_new(&wiring, options->seed, &peer->bucket);
}

static int set_fence(void *context, const struct replica_id *view, const struct replica_condition *fence)
{
    struct gossip_peer *peer = context;
    return shared_set_fence(&peer->shared, view, fence);
}

static void make_locks(struct gossip_peer *peer, const struct gossip_peer_options *options)
{
    peer->locks = (struct gossip_locks){.quorum = &peer->quorum,
                                        .self = peer->self,
                                        .running = &peer->running,
                                        .rpc = &peer->rpc,
                                        .table = &peer->table,
                                        .views = peer->views,
                                        .request = peer_request_for_module,
                                        .set_fence = set_fence,
                                        .context = peer};
    lock_init(&peer->locks, options->seed);
}

static int make_retention(struct gossip_peer *peer, const struct gossip_peer_options *options)
{
    peer->retention = (struct gossip_retention){.self = peer->self,
                                                .is_standalone = options->control.begin == GOSSIP_BEGIN_ALONE,
                                                .running = &peer->running,
                                                .rpc = &peer->rpc,
                                                .log = peer->log,
                                                .map = peer->map,
                                                .contents = peer->contents,
                                                .member = peer->member,
                                                .control = peer->control,
                                                .swarm = peer->swarm,
                                                .table = &peer->table,
                                                .replication = &peer->replication,
                                                .quorum = &peer->quorum,
                                                .views = peer->views,
                                                .random = &peer->random,
                                                .bucket = peer->bucket,
                                                .hurry_uploads = bucket_backlog_hurry};
    return retention_open(&peer->retention, options->contents_limit, options->seed);
}

static bool is_bucket_clean(void *peer, const struct replica_id *volume, const char **ret_reason)
{
    return gossip_peer_bucket_is_wiped(peer, volume, ret_reason);
}

static int make_readers(struct gossip_peer *peer)
{
    peer->readers = (struct gossip_readers){.self = peer->self, .running = &peer->running, .rpc = &peer->rpc};
    peer->survey = (struct survey_responder){.retention = &peer->retention,
                                             .readers = &peer->readers,
                                             .is_bucket_clean = is_bucket_clean,
                                             .bucket_context = peer};
    gossip_rpc_serve(&peer->rpc, survey_handlers, &peer->survey);
    return readers_open(&peer->readers, peer->log);
}

static int make_modules(struct gossip_peer *peer, const struct gossip_peer_options *options)
{
    struct gossip_swarm_directory directory = {.context = peer,
                                               .holders = holders,
                                               .sources = bundle_sources,
                                               .make_space = make_space,
                                               .make_space_for_commit = make_space_for_commit,
                                               .make_space_for_pool = make_space_for_pool,
                                               .count_doubtful_wants = count_doubtful_wants,
                                               .former = former_voters,
                                               .may_read = may_read,
                                               .belongs = belongs,
                                               .derives = derives,
                                               .missed = missed,
                                               .needed = needed,
                                               .zone = zone_of,
                                               .defers = defers,
                                               .is_small_append = is_small_append,
                                               .bases = peer_bases_of,
                                               .superseded = peer_bases_supersede,
                                               .walk = peer_places_walk,
                                               .view_bytes = peer_places_view_bytes,
                                               .prefetch = prefetch_content,
                                               .cancel = cancel_prefetch,
                                               .may_prefetch = may_prefetch,
                                               .caches = caches};
    struct gossip_control_options control = options->control;
    int rv = gossip_member_new(&options->member, options->directory, &options->self, options->join,
                               options->join_n, options->seed, &peer->member);
    control.secret = options->secret;
    control.default_history_ms = options->replication.history_ms;
    if (rv == 0)
        rv = peer_addresses_recall(peer);
    if (rv == 0)
        rv =
            gossip_control_new(&control, peer->log, peer->member, &peer->self, options->seed, &peer->control);
    peer->rpc = (struct gossip_rpc){.member = peer->member, .control = peer->control};
    if (rv == 0)
        rv = make_readers(peer);
    if (rv == 0)
        rv = gossip_lease_new(&peer->rpc, &peer->self, options->seed, &peer->leases);
    if (rv == 0)
        rv = replica_view_table_new(peer->log, peer->map, &peer->views);
    if (rv == 0)
        rv = gossip_swarm_new(&options->swarm, peer->contents, peer->member, &directory, &peer->self,
                              options->seed, &peer->swarm);
    if (rv == 0)
        rv = swarm_recent_open(peer->swarm, peer->log, &peer->running, options->seed);
    if (rv == 0)
        rv = make_bucket(peer, options);
    if (rv == 0)
        gossip_swarm_set_cache_size(peer->swarm, options->contents_limit);
    if (rv != 0)
        return rv;
    gossip_replication_init(&peer->replication, &options->replication, &peer->table, peer->member,
                            peer->control, peer->views, &peer->self, options->seed);
    gossip_quorum_init(&peer->quorum, &options->quorum, &peer->table, &peer->replication, peer->member,
                       peer->control, peer->views, &options->principal, options->seed);
    quorum_limits_attach(&peer->quorum);
    peer->edits.quorum = &peer->quorum;
    shared_init(&peer->shared, &peer->quorum, &peer->edits, &peer->running);
    make_locks(peer, options);
    peer->replication.readers = &peer->readers;
    peer->quorum.rpc = peer->replication.rpc = &peer->rpc;
    peer->readiness.quorum = &peer->quorum;
    peer->returns.retention = &peer->retention;
    gossip_revocation_init(&peer->revocation, &peer->rpc, options->seed);
    peer->quorum.bucket = peer->swarm->bucket = peer->bucket;
    peer->quorum.bucket_ops = &bucket_interfaces_quorum;
    peer->swarm->bucket_ops = &bucket_interfaces_swarm;
    peer->swarm->control = peer->control;
    peer->swarm->rpc = &peer->rpc;
    peer->quorum.make_space = make_space_for_quorum;
    peer->quorum.note_lapsed = note_lapsed;
    peer->quorum.early.swarm = peer->swarm;
    peer->quorum.early.evict = make_space;
    peer->quorum.partials.fetch = peer_request_fetch;
    peer->quorum.saved.explain = peer_written_explain;
    peer->quorum.make_space_context = peer->quorum.saved.context = peer;
    rv = leaves_attach(
        &(struct gossip_leaves){.swarm = peer->swarm, .may_hold = may_hold_leaves, .seed = options->seed});
    if (rv == 0)
        rv = peer_traces_attach(peer, options->seed);
    if (rv == 0)
        rv = attached_volume_load(&peer->table);
    return rv != 0 ? rv : make_retention(peer, options);
}

int gossip_peer_new(const struct gossip_peer_options *options, struct replica_kv *log, struct replica_kv *map,
                    struct replica_contents *contents, struct gossip_peer **ret_peer)
{
    struct gossip_peer *peer = calloc(1, sizeof *peer);
    int rv;
    if (peer == NULL)
        return REPLICA_E_NOMEM;
    peer->principal = options->principal;
    peer->self = options->self.store;
    replica_transaction_init(&peer->log_transaction, log);
    replica_transaction_init(&peer->map_transaction, map);
    peer->log = &peer->log_transaction.kv;
    peer->map = &peer->map_transaction.kv;
    peer->contents = contents;
    gossip_random_init(&peer->random, options->seed, GOSSIP_STREAM_PEER);
    attached_volume_table_init(&peer->table, peer->log, peer->map, contents, &peer->self, &options->secret);
    rv = make_modules(peer, options);
    if (rv == REPLICA_E_CORRUPT && control_newer_has_written(log))
        rv = REPLICA_E_VERSION;
    if (rv != 0) {
        gossip_peer_destroy(&peer);
        return rv;
    }
    *ret_peer = peer;
    return 0;
}

void gossip_peer_set_auditor(struct gossip_peer *peer, gossip_auditor_fn auditor, void *context)
{
    gossip_access_set_auditor(peer->control, auditor, context);
}

void gossip_peer_note_disk_progress(struct gossip_peer *peer, const struct replica_id *store, uint64_t at_ms)
{
    quorum_progress_note_disk(&peer->quorum, store, at_ms);
}

void gossip_peer_set_principal(struct gossip_peer *peer, const struct gossip_principal *principal)
{
    assert(replica_id_equal(&principal->store, &peer->self));
    peer->principal = *principal;
    peer->quorum.self = *principal;
    control_copy_unmask(peer->control);
}

void gossip_peer_destroy(struct gossip_peer **peer)
{
    if (*peer == NULL)
        return;
    gossip_rpc_stop_all(&(*peer)->rpc);
    readers_close(&(*peer)->readers);
    gossip_lease_destroy(&(*peer)->leases);
    bucket_destroy(&(*peer)->bucket);
    gossip_quorum_close(&(*peer)->quorum);
    gossip_swarm_destroy(&(*peer)->swarm);
    replica_view_table_destroy(&(*peer)->views);
    attached_volume_table_close(&(*peer)->table, quorum_voter_close);
    gossip_replication_close(&(*peer)->replication);
    gossip_control_destroy(&(*peer)->control);
    gossip_member_destroy(&(*peer)->member);
    lock_close(&(*peer)->locks);
    shared_close(&(*peer)->shared);
    view_edits_close(&(*peer)->edits);
    quorum_readiness_close(&(*peer)->readiness);
    gossip_revocation_close(&(*peer)->revocation);
    purge_return_close(&(*peer)->returns);
    retention_close(&(*peer)->retention);
    free(*peer);
    *peer = NULL;
}

/* What the shell reads between steps */

struct gossip_rpc *gossip_peer_rpc(const struct gossip_peer *peer)
{
    return (struct gossip_rpc *)&peer->rpc;
}

struct gossip_leases *gossip_peer_leases(const struct gossip_peer *peer)
{
    return peer->leases;
}

struct gossip_locks *gossip_peer_locks(const struct gossip_peer *peer)
{
    return (struct gossip_locks *)&peer->locks;
}

struct gossip_revocation *gossip_peer_revocation(const struct gossip_peer *peer)
{
    return (struct gossip_revocation *)&peer->revocation;
}

const struct gossip_member *gossip_peer_member(const struct gossip_peer *peer)
{
    return peer->member;
}

const struct gossip_control *gossip_peer_control(const struct gossip_peer *peer)
{
    return peer->control;
}

const struct gossip_swarm *gossip_peer_swarm(const struct gossip_peer *peer)
{
    return peer->swarm;
}

struct replica_views *gossip_peer_views(const struct gossip_peer *peer)
{
    return peer->views;
}

struct gossip_proposals gossip_peer_proposals(const struct gossip_peer *peer, const struct replica_id *volume)
{
    return quorum_proposals_count(&peer->quorum, volume);
}

struct replica_volume *gossip_peer_volume(const struct gossip_peer *peer, const struct replica_id *id)
{
    return attached_volume_replica(&peer->table, id);
}

bool gossip_peer_names(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    bool refers = true;
    return retention_reasons_refer(&peer->retention, NULL, content, &refers) != 0 || refers;
}

uint64_t gossip_peer_foldable_seq(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(peer, volume);
    const struct replica_volume_state *state = replica == NULL ? NULL : replica_volume_state(replica);
    if (state == NULL || state->map_lost ||
        (gossip_control_has_seat(gossip_peer_control(peer), volume, &peer->table.self) &&
         !replica_vector_covers(&state->held, &state->applied)))
        return 0;
    return state->applied_seq;
}

static uint64_t count_behind(const struct attached_volume *attached)
{
    const uint64_t applied_seq = replica_volume_state(attached->volume)->applied_seq;
    return applied_seq < attached->loaded_seq ? attached->loaded_seq - applied_seq : 0;
}

uint64_t gossip_peer_behind(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct attached_volume *attached =
        volume == NULL ? NULL : attached_volume_find(&peer->table, volume);
    uint64_t behind = attached == NULL ? 0 : count_behind(attached);
    for (size_t i = 0; volume == NULL && i < peer->table.n; i++)
        behind += count_behind(peer->table.items[i]);
    return behind;
}

bool gossip_metadata_is_known(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(&peer->table, volume);
    return readers_seated(&peer->readers, volume) != NULL ||
           (attached != NULL && (attached->has_reloaded || attached->loaded_seq > 0 ||
                                 replica_volume_state(attached->volume)->applied_seq > 0));
}

uint64_t gossip_peer_malformed(const struct gossip_peer *peer)
{
    return peer->malformed;
}

void gossip_peer_compare_clocks(const struct gossip_peer *peer, struct gossip_time time,
                                struct gossip_clocks_report *ret_report)
{
    gossip_clocks_compare(&peer->quorum.clocks, gossip_peer_member(peer), time, ret_report);
}

bool gossip_peer_is_held_elsewhere(const struct gossip_peer *peer, const struct replica_id *volume)
{
    return retention_kept_is_held_elsewhere(&peer->retention, volume);
}

bool gossip_peer_is_diverged(const struct gossip_peer *peer, const struct replica_id *volume)
{
    return retention_kept_is_diverged(&peer->retention, volume);
}

struct gossip_pin gossip_peer_pin_at(const struct gossip_peer *peer, size_t i)
{
    return retention_pins_at(&peer->retention, i);
}

size_t gossip_peer_pins(const struct gossip_peer *peer)
{
    return peer->retention.pins.lasting_n;
}

int gossip_peer_holdings_new(const struct gossip_peer *peer, const struct replica_id *volume,
                             struct gossip_holdings **ret_holdings)
{
    return retention_holdings_new(&peer->retention, volume, ret_holdings);
}

struct gossip_space_status gossip_space_status(const struct gossip_peer *peer)
{
    return retention_reclaim_status(&peer->retention);
}

bool gossip_space_take_freed(struct gossip_peer *peer, struct gossip_space_freed *ret_freed)
{
    return retention_reclaim_take_freed(&peer->retention, ret_freed);
}

void gossip_peer_bucket_begin_stop(struct gossip_peer *peer)
{
    peer->bucket->is_stopping = true;
}

bool gossip_peer_bucket_status(const struct gossip_peer *peer, const struct replica_id *volume,
                               struct gossip_bucket_status *ret_status)
{
    return bucket_point_status_find(peer->bucket, volume, ret_status);
}

const char *gossip_peer_bucket_access_error(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct bucket_volume *attached = bucket_find(peer->bucket, volume);

    if (attached == NULL || !gossip_configuration_is_voter(
                                &bucket_entry(peer->bucket, attached)->configuration, &peer->bucket->self))
        return "";
    return bucket_owner_error(peer->bucket, attached);
}

struct gossip_bucket_window gossip_peer_bucket_window(const struct gossip_peer *peer, bool is_upload,
                                                      uint64_t now_ms)
{
    if (!is_upload)
        return swarm_import_pace_report(peer->bucket->swarm, now_ms);

    struct gossip_bucket_window window = request_window_get(&peer->bucket->upload_window, now_ms);
    if (window.state != GOSSIP_WINDOW_THROTTLED && bucket_batch_waits_for_voters(peer->bucket))
        window.state = GOSSIP_WINDOW_VOTERS_BUSY;
    return window;
}

bool gossip_peer_bucket_is_wiped(const struct gossip_peer *peer, const struct replica_id *volume,
                                 const char **ret_reason)
{
    return bucket_wipe_is_complete(peer->bucket, volume, ret_reason);
}
