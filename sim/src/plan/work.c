/* Steps that are work, and the last use of everything. */
#include "plan/atlas.h"
#include "plan/inside.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/view_snapshot.h"
#include "sim/condition.h"
#include "sim/leftover.h"
#include "sim/partial.h"
#include "sim/purge.h"
#include "sim/tag.h"

#include <assert.h>
#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define USE_MS       30000 /* after which a node that is well in a cluster that is well has no excuse */
#define MISSED_MS    15000 /* after which membership doubts whoever does not answer */
#define HEARD_MS     5000  /* after which all nodes know a change of the registry */
#define BULK_FILES   1000  /* their op list is too long for a delta record */
#define BULK_AT_ONCE 200
#define OPEN_ATTEMPTS                                                                                        \
    4 /* An image is given up after 6 s if its source begins a sweep just after the offer. */
#define TAG_VIEW  PLAN_VOLUMES_MAX
#define LAST_NAME "last" /* of the volume that is created at the end */

static const char *const names[PLAN_VOLUMES_MAX] = {"v0", "v1", "v2", "v3"};

/* NULL: not open there, or not yet, or lost with its disk. */
static const struct replica_id *find_view(struct run *run, size_t node, size_t volume)
{
    struct view *view = &run->views[node][volume];
    if (replica_id_is_zero(&view->id) && view->opened != NULL && world_call_code(view->opened) == 0)
        view->id = world_view_opened(view->opened);
    if (world_node_is_up(run->world, node) && world_view_find(run->world, node, &view->id) == NULL)
        view->id = (struct replica_id){{0}};
    return replica_id_is_zero(&view->id) ? NULL : &view->id;
}

static void open_view(struct run *run, size_t node, size_t at, bool is_lazy)
{
    const struct gossip_volume *volume = gossip_control_volume_by_name(
        gossip_peer_control(world_peer(run->world, node)), names[at == TAG_VIEW ? 0 : at]);
    struct view *view = &run->views[node][at];
    if (volume == NULL || find_view(run, node, at) != NULL ||
        (view->opened != NULL && world_call_code(view->opened) == WORLD_PENDING))
        return;
    view->opened = is_lazy ? world_partial_open_start(run->world, node, &volume->id,
                                                      at == TAG_VIEW ? names[PLAN_NEWCOMER_TAG] : NULL)
                           : world_view_open_start(run->world, node, &volume->id);
}

static bool needs_features(const struct plan *plan)
{
    return plan_has_step(plan, STEP_JOIN) || plan_has_step(plan, STEP_TAG) || plan_has_step(plan, STEP_PURGE);
}

void work_scope_caches(struct run *run)
{
    const int64_t *settings = run->plan->settings;
    struct gossip_principal principal = {.role = GOSSIP_ROLE_CACHE, .volumes_n = PLAN_VOLUMES_MAX + 2};
    for (size_t i = 0; i < principal.volumes_n; i++) {
        const char *name = i < PLAN_VOLUMES_MAX    ? names[i]
                           : i == PLAN_VOLUMES_MAX ? LAST_NAME
                                                   : RUN_ORIGIN_NAME;
        struct replica_hash hash;
        replica_merkle_hash_bytes(name, strlen(name), &hash);
        memcpy(principal.volumes[i].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    }
    for (size_t node = (size_t)settings[SETTING_FOUNDERS]; node < run->nodes; node++)
        if (node >= (size_t)settings[SETTING_CANDIDATES])
            world_set_principal(run->world, node, &principal);
}

bool work_add_volume(struct run *run, size_t at)
{
    const struct gossip_control_request freeing = {
        .kind = GOSSIP_CONTROL_CREATE,
        .name = names[at],
        .if_missing = true,
        .version = 2,
        .settings = {.has_frees_history = true, .frees_history = true}};
    char address[GOSSIP_BUCKET_ADDRESS_MAX + 1];
    struct replica_id volume;
    if (run->plan->settings[SETTING_FREES] != 0 &&
        world_call_wait(run->world, world_cluster_control(run->world, 0, &freeing)) != 0)
        return false;
    if (world_cluster_create(run->world, 0, names[at], &volume) != 0 ||
        (needs_features(run->plan) && world_cluster_enable_features(run->world, 0, names[at]) != 0))
        return false;
    if (run->plan->settings[SETTING_SHARED_TAGS] != 0 &&
        world_tag_enable_shared(run->world, 0, names[at]) != 0)
        return false;
    plan_bucket_address(at, address);
    if (run->bucket != NULL && run->plan->settings[SETTING_ATTACHED] != 0 &&
        world_cluster_set_bucket(run->world, 0, names[at], address) != 0)
        return false;
    for (size_t node = 0; node + (size_t)run->plan->settings[SETTING_NEWCOMERS] < run->nodes; node++) {
        int code = REPLICA_E_UNAVAILABLE;
        for (int i = 0; i < OPEN_ATTEMPTS && code == REPLICA_E_UNAVAILABLE; i++)
            code = world_view_open(run->world, node, &volume, &run->views[node][at].id);
        if (code != 0)
            return false;
    }
    return true;
}

/* Only a full credential may end the chance of recovery, so a founder acts for a cache. */
static size_t choose_operator(const struct run *run, size_t node)
{
    return node % (size_t)run->plan->settings[SETTING_FOUNDERS];
}

static void free_history(struct run *run, size_t node, const struct replica_id *id)
{
    const struct replica_view *view = world_view_find(run->world, node, id);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FREE_HISTORY};
    if (view == NULL || !world_node_is_up(run->world, choose_operator(run, node)))
        return;
    request.volume = replica_view_info(view)->options.volume;
    (void)world_call_request(run->world, choose_operator(run, node), &request);
}

/* The registry */

static void ask_registry(struct run *run, const struct plan_step *step)
{
    static const enum gossip_control_request_kind kinds[STEPS_N] = {[STEP_CREATE] = GOSSIP_CONTROL_CREATE,
                                                                    [STEP_RETITLE] = GOSSIP_CONTROL_RENAME,
                                                                    [STEP_DELETE] = GOSSIP_CONTROL_DELETE,
                                                                    [STEP_UNDELETE] =
                                                                        GOSSIP_CONTROL_UNDELETE};
    const struct gossip_control_request request = {.kind = kinds[step->kind],
                                                   .name = names[step->values[FIELD_VOLUME]],
                                                   .new_name = names[step->values[FIELD_NAME]],
                                                   .if_missing = true,
                                                   .version = 2};
    (void)world_cluster_control(run->world, (size_t)step->values[FIELD_NODE], &request);
}

static struct world_call *set_quota(struct run *run, size_t node, const char *name, uint64_t quota)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = name, .settings = {.has_quota = true, .quota = quota}};
    return world_cluster_control(run->world, choose_operator(run, node), &request);
}

/* An even number of nodes is one too many: the last of them is left out. */
static void set_voters(struct run *run, const struct plan_step *step, struct voters_asked *asked)
{
    struct gossip_control_request request = {.kind = GOSSIP_CONTROL_VOTERS,
                                             .name = names[step->values[FIELD_VOLUME]]};
    for (size_t node = 0; node < run->nodes && request.voters_n < GOSSIP_VOTERS_MAX; node++)
        if ((step->values[FIELD_NODES] >> node & 1) != 0)
            request.voters[request.voters_n++] = world_store(run->world, node);
    request.voters_n -= request.voters_n % 2 == 0;
    if (!atlas_may_vote(run, request.voters, request.voters_n))
        return;
    asked->call = world_cluster_control(run->world, (size_t)step->values[FIELD_NODE], &request);
    asked->n = request.voters_n;
    memcpy(asked->stores, request.voters, sizeof asked->stores);
}

/* Buckets */

static void attach(struct run *run, size_t node, size_t volume)
{
    struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = names[volume], .settings.bucket.epoch = 1};
    plan_bucket_address(volume, request.settings.bucket.address);
    if (run->bucket != NULL)
        (void)world_cluster_control(run->world, node, &request);
}

/* An erasure names the volume by its id too, as the node knows it. It needs a voter's credential. */
static void erase(struct run *run, size_t node, size_t at)
{
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(gossip_peer_control(world_peer(run->world, node)), names[at]);
    if (volume == NULL || !atlas_may_get_seat(run, node))
        return;

    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_DELETE, .name = names[at], .erases = true, .erased = volume->id};
    (void)world_cluster_control(run->world, node, &request);
}

static void free_deleted(struct run *run, size_t node, size_t at)
{
    if (!world_node_is_up(run->world, node))
        return;

    const struct gossip_control *control = gossip_peer_control(world_peer(run->world, node));
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (!volume->deleted || strcmp(volume->name, names[at]) != 0)
            continue;

        const struct gossip_control_request request = {
            .kind = GOSSIP_CONTROL_FREE, .name = names[at], .erased = volume->id};
        (void)world_cluster_control(run->world, node, &request);
        return;
    }
}

static void ask_bucket(struct run *run, size_t node, const struct replica_id *id,
                       enum gossip_bucket_request_kind kind)
{
    const struct replica_view *view = world_view_find(run->world, node, id);
    if (view != NULL)
        (void)world_bucket_ask(run->world, node, &replica_view_info(view)->options.volume, kind);
}

/* Files */

#define SIMILAR_STRIDE 200 /* bytes between the words in which similar fills differ */

/* Equal fills give equal bytes, also of unequal lengths up to the shorter. */
static uint8_t *fill(int64_t seed, size_t n)
{
    uint8_t *bytes = malloc(n + sizeof(uint64_t));
    struct gossip_random random;
    if (bytes == NULL)
        abort();
    gossip_random_init(&random, (uint64_t)(seed > PLAN_FILL_SIMILAR ? PLAN_FILL_SIMILAR : seed), 0);
    for (size_t i = 0; i < n; i += sizeof(uint64_t)) {
        const uint64_t word = htole64(gossip_random_next(&random));
        memcpy(bytes + i, &word, sizeof word);
    }
    for (size_t i = 0; seed > PLAN_FILL_SIMILAR && i < n; i += SIMILAR_STRIDE)
        memcpy(bytes + i, &(uint32_t){htole32((uint32_t)seed)}, sizeof(uint32_t));
    return bytes;
}

/* No other step has the fill of a secret. The size decides which puts end with an fsync. */
static void put(struct run *run, const struct plan_step *step, size_t node, const struct replica_id *view)
{
    const bool is_secret = step->kind == STEP_SECRET;
    size_t n = (size_t)step->values[FIELD_BYTES];
    uint8_t *bytes = fill(is_secret ? -1 - (step - run->plan->steps) : step->values[FIELD_FILL], n);
    run->written[node] = world_edit_write_start(
        run->world, node, view, is_secret ? WORLD_SECRET : PLAN_PATHS[step->values[FIELD_PATH]], bytes, n,
        n % 3 == 1 ? WORLD_FSYNCED : WORLD_UNSYNCED);
    free(bytes);
}

static int put_some(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct bulk *bulk = context;
    uint8_t bytes[REPLICA_INLINE_MAX];
    for (unsigned i = 0; i < BULK_AT_ONCE && bulk->done < BULK_FILES; i++) {
        struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0600, .size = sizeof bytes};
        char text[32];
        struct replica_path path = {text, (size_t)snprintf(text, sizeof text, "bulk/%u", bulk->done)};
        int code = replica_view_write_parents(view, path, 0, 0, 0, log);
        if (code != 0)
            return code;
        memset(bytes, (int)(bulk->fill + bulk->done), sizeof bytes);
        entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE, .data = bytes, .size = sizeof bytes};
        code = replica_view_put(view, path, &entry, log);
        if (code != 0)
            return code;
        bulk->done++;
    }
    return bulk->done < BULK_FILES ? REPLICA_E_AGAIN : 0;
}

static struct replica_range range_of(const struct plan_step *step, const struct replica_content_id *content)
{
    uint32_t chunks = replica_merkle_chunks(content->length), count = (uint32_t)step->values[FIELD_CHUNKS];
    uint32_t first = (uint32_t)step->values[FIELD_CHUNK] % chunks;
    return (struct replica_range){first, count < chunks - first ? count : chunks - first};
}

/* Asks for the bytes of what the view shows. */
static void read_file(struct run *run, const struct plan_step *step, size_t node,
                      const struct replica_id *view_id)
{
    const char *path = PLAN_PATHS[step->values[FIELD_PATH]];
    struct replica_view *view = world_view_find(run->world, node, view_id);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH};
    struct replica_version version;
    replica_version_init(&version);
    if (view != NULL && replica_view_lookup(view, (struct replica_path){path, strlen(path)}, &version) == 0 &&
        version.entry.kind == REPLICA_KIND_FILE && version.entry.blob.kind == REPLICA_BLOB_CONTENT) {
        request.volume = replica_view_info(view)->options.volume;
        request.content = version.entry.blob.content;
        if (step->kind == STEP_RANGE && request.content.length > 0)
            (void)world_range_read_start(run->world, node, &request.volume, &request.content,
                                         range_of(step, &request.content));
        else
            (void)world_call_request(run->world, node, &request);
    }
    replica_version_close(&version);
}

static void peek(struct run *run, const struct plan_step *step, size_t node)
{
    const size_t at = step->values[FIELD_HOW] == PLAN_PEEK_HEAD ? 0 : TAG_VIEW;
    const struct replica_id *view = find_view(run, node, at);
    if (view == NULL) {
        open_view(run, node, at, true);
        return;
    }
    world_partial_check(run->world, node, view);
    read_file(run, step, node, view);
    (void)world_partial_await_start(run->world, node, view, PLAN_PATHS[step->values[FIELD_PATH]]);
    if (step->values[FIELD_HOW] == PLAN_PEEK_RELOADED_TAG)
        (void)world_view_reload_start(run->world, node, view);
}

static struct world_call *join(struct run *run, const struct plan_step *step, size_t node,
                               const struct replica_id *view)
{
    const struct gossip_group_call group = {.name = names[step->values[FIELD_NAME]],
                                            .size = (uint32_t)step->values[FIELD_RANKS],
                                            .rank = (uint32_t)step->values[FIELD_RANK]};
    return world_view_group_commit_start(run->world, node, view, &group, 0);
}

/* With a short lease, the first name is created exclusively, so that such proposals expire too. */
static enum replica_tag_action action_of(const struct run *run, const struct plan_step *step)
{
    if (step->kind == STEP_UNTAG)
        return REPLICA_TAG_DELETE;
    return run->plan->settings[SETTING_LEASE] != 0 && step->values[FIELD_NAME] == 0 ? REPLICA_TAG_CREATE
                                                                                    : REPLICA_TAG_MOVE;
}

static void use_view(struct run *run, size_t at, size_t node, const struct replica_id *view)
{
    const struct plan_step *step = &run->plan->steps[at];
    const char *path = PLAN_PATHS[step->values[FIELD_PATH]];
    const struct gossip_peer_request withdraw = {.kind = GOSSIP_PEER_WITHDRAW, .view = *view};
    struct world_call **joined = &run->views[node][step->values[FIELD_VOLUME]].joined;
    switch (step->kind) {
    case STEP_PUT:
    case STEP_SECRET:
        if (atlas_may_write(run, node))
            put(run, step, node, view);
        break;
    case STEP_BULK:
        run->bulks[at].fill = (unsigned)step->values[FIELD_FILL];
        (void)world_edit_start(run->world, node, view, put_some, &run->bulks[at]);
        break;
    case STEP_REMOVE:
        (void)world_edit_remove_start(run->world, node, view, path);
        break;
    case STEP_RENAME:
        (void)world_edit_rename_start(run->world, node, view, path, PLAN_PATHS[step->values[FIELD_TARGET]]);
        break;
    case STEP_COMMIT:
        (void)world_view_commit_start(run->world, node, view);
        break;
    case STEP_COMMIT_IF:
        (void)world_condition_commit_start(run->world, node, view,
                                           (enum replica_condition_kind)step->values[FIELD_HOW]);
        break;
    case STEP_ABANDON:
        world_leftover_abandon(run->world, node, view, (enum world_leftover_end)step->values[FIELD_HOW]);
        break;
    case STEP_COMMIT_AUTO:
        (void)world_leftover_commit_start(run->world, node, view);
        break;
    case STEP_CLAIM:
        (void)world_condition_claim_start(run->world, node, view, names[step->values[FIELD_NAME]],
                                          (enum world_claim)step->values[FIELD_HOW]);
        break;
    case STEP_JOIN:
        *joined = join(run, step, node, view);
        break;
    case STEP_CANCEL:
        if (*joined != NULL)
            world_call_cancel(run->world, *joined);
        break;
    case STEP_RIVAL:
        plan_rivals_step(run, step,
                         &replica_view_info(world_view_find(run->world, node, view))->options.volume);
        break;
    case STEP_LINKED:
        plan_links_step(run, step,
                        &replica_view_info(world_view_find(run->world, node, view))->options.volume);
        break;
    case STEP_RACE:
        plan_race_begin(run, at, &replica_view_info(world_view_find(run->world, node, view))->options.volume);
        break;
    case STEP_LOCK:
        plan_locks_start(run, step, view);
        break;
    case STEP_SCATTER:
        plan_scattered_start(run, step, view);
        break;
    case STEP_KEEP:
        plan_kept_open(run, node, view, path);
        break;
    case STEP_WITHDRAW:
        (void)world_call_request(run->world, node, &withdraw);
        break;
    case STEP_TAG:
    case STEP_UNTAG:
        if (action_of(run, step) == REPLICA_TAG_MOVE && run->plan->settings[SETTING_TAG_TIMES] != 0)
            (void)world_tag_start_timed_move(run->world, node, view, names[step->values[FIELD_NAME]], at + 1);
        else
            (void)world_tag_start(run->world, node, view, names[step->values[FIELD_NAME]],
                                  action_of(run, step), at + 1);
        break;
    case STEP_PURGE:
        if (run->plan->settings[SETTING_PURGE_ROUNDS] != 0)
            (void)world_purge_command_start(run->world, node, view, WORLD_SECRET);
        else
            (void)world_purge_start(run->world, node, view, WORLD_SECRET);
        break;
    case STEP_FLUSH:
    case STEP_COLLECT:
        ask_bucket(run, node, view, step->kind == STEP_FLUSH ? GOSSIP_BUCKET_FLUSH : GOSSIP_BUCKET_COLLECT);
        break;
    case STEP_RELOAD:
        (void)world_view_reload_start(run->world, node, view);
        if (run->plan->settings[SETTING_FREES] != 0)
            free_history(run, node, view);
        break;
    default:
        read_file(run, step, node, view);
        break;
    }
}

void work_begin(struct run *run, size_t at)
{
    const struct plan_step *step = &run->plan->steps[at];
    size_t node = (size_t)step->values[FIELD_NODE], volume = (size_t)step->values[FIELD_VOLUME];
    const struct replica_id *view = find_view(run, node, volume);
    assert(!plan_is_fault(step->kind));
    plan_kept_watch(run);
    if (!world_node_is_up(run->world, node))
        return;
    switch (step->kind) {
    case STEP_CREATE:
    case STEP_RETITLE:
    case STEP_DELETE:
    case STEP_UNDELETE:
        ask_registry(run, step);
        break;
    case STEP_VOTERS:
        set_voters(run, step, &run->asked[at]);
        break;
    case STEP_LIMIT:
        if (world_node_is_up(run->world, choose_operator(run, node)))
            (void)set_quota(run, node, names[0], (uint64_t)step->values[FIELD_SIZE]);
        break;
    case STEP_ATTACH:
        attach(run, node, volume);
        break;
    case STEP_FREE_DELETED:
        free_deleted(run, choose_operator(run, node), volume);
        break;
    case STEP_ERASE:
        erase(run, node, volume);
        break;
    case STEP_OPEN:
        open_view(run, node, volume, false);
        break;
    case STEP_PEEK:
        peek(run, step, node);
        break;
    default:
        if (view != NULL)
            use_view(run, at, node, view);
        break;
    }
}

/* Nobody was reached, or the node died of damage that was found only now, and is back; or its view had moved
 * what is past: that is undone. */
static bool may_try_again(int code)
{
    return code == REPLICA_E_UNAVAILABLE || code == REPLICA_E_INDETERMINATE || code == REPLICA_E_STALE ||
           code == WORLD_GONE;
}

/* Puts, commits and reloads once; the first code that is not 0. */
static int use(struct run *run, size_t node, const struct replica_id *view)
{
    char path[32];
    int code;
    snprintf(path, sizeof path, "last/%zu", node);
    code = world_edit_put(run->world, node, view, path, path, strlen(path));
    if (code == REPLICA_E_EXPIRED && replica_view_snapshot_is_lost(world_view_find(run->world, node, view))) {
        world_partial_check(run->world, node, view);
        code = world_view_reload(run->world, node, view);
        return code != 0 ? code : REPLICA_E_STALE;
    }
    if (code == 0)
        code = world_view_commit(run->world, node, view);
    return code != 0 ? code : world_view_reload(run->world, node, view);
}

/* In the view that it has, or, after a loss, in one of `other`. */
static int open_and_use(struct run *run, size_t node, const struct replica_id *other)
{
    struct replica_id *view = &run->views[node][0].id;
    int code = find_view(run, node, 0) == NULL ? world_view_open(run->world, node, other, view) : 0;
    return code != 0 ? code : use(run, node, view);
}

/* Whether the node can write, publish and see. The first answer may be that nobody is reached: who was away
 * is not yet known to all. */
static bool is_of_use(struct run *run, size_t node, const struct replica_id *other)
{
    uint64_t until_ms = world_now(run->world) + USE_MS;
    int code;
    do
        code = open_and_use(run, node, other);
    while (may_try_again(code) && world_now(run->world) < until_ms);
    if (code != 0 && code != REPLICA_E_DELETED)
        world_fail(run->world, "node %zu is of no use any more: %s", node, replica_error_text(code));
    return world_failure(run->world) == NULL;
}

/* A newcomer's view becomes whole, or needs a reload because its snapshot has expired. Its tag may be gone by
 * then. */
static void complete_view(struct run *run, size_t node, size_t at)
{
    const uint64_t until_ms = world_now(run->world) + USE_MS;
    const struct replica_id *view;
    int code = REPLICA_E_UNAVAILABLE;
    while (may_try_again(code) && world_failure(run->world) == NULL && world_now(run->world) < until_ms) {
        if ((view = find_view(run, node, at)) == NULL)
            return;
        code = world_call_wait(run->world, world_partial_await_start(run->world, node, view, NULL));
        world_partial_check(run->world, node, view);
        if (code != 0 &&
            (code == REPLICA_E_STALE || world_view_reload(run->world, node, view) == REPLICA_E_DELETED))
            code = world_view_reload(run->world, node, view);
    }
    if (code != 0 && code != REPLICA_E_DELETED && (code != REPLICA_E_NOTFOUND || at != TAG_VIEW))
        world_fail(run->world, "node %zu never gets the rest of a snapshot (code %d)", node, code);
}

/* A volume may have been renamed since it got its quota. */
static void raise_quotas(struct run *run)
{
    for (size_t at = 0; at < PLAN_VOLUMES_MAX; at++) {
        const uint64_t until_ms = world_now(run->world) + USE_MS;
        const struct gossip_volume *volume =
            gossip_control_volume_by_name(gossip_peer_control(world_peer(run->world, 0)), names[at]);
        if (volume == NULL || volume->quota == 0 || volume->quota == PLAN_QUOTA_AMPLE)
            continue;

        int code;
        do
            code = world_call_wait(run->world, set_quota(run, 0, names[at], PLAN_QUOTA_AMPLE));
        while (may_try_again(code) && world_failure(run->world) == NULL && world_now(run->world) < until_ms);

        /* Voters enforce the old quota until they have heard of the new one. */
        world_run_for(run->world, HEARD_MS);
    }
}

bool work_once_more(struct run *run)
{
    struct replica_id volume;
    uint64_t until_ms = run->wiped ? run->healed_ms + MISSED_MS : 0;
    int code;
    if (until_ms > world_now(run->world)) /* or its voters may be stores that have just been lost */
        world_run_for(run->world, until_ms - world_now(run->world));
    until_ms = world_now(run->world) + USE_MS;
    do
        code = world_cluster_create(run->world, run->nodes - 1, LAST_NAME, &volume);
    while (may_try_again(code) && world_failure(run->world) == NULL && world_now(run->world) < until_ms);
    if (code != 0) {
        world_fail(run->world, "no volume can be created any more");
        return false;
    }
    raise_quotas(run);
    for (size_t node = run->nodes - (size_t)run->plan->settings[SETTING_NEWCOMERS]; node < run->nodes;
         node++) {
        complete_view(run, node, TAG_VIEW);
        complete_view(run, node, 0);
    }
    for (size_t node = 0; node < run->nodes; node++)
        if (!is_of_use(run, node, &volume))
            return false;
    return true;
}
