/* volume.purge
 *
 *   plan in the volume ──▶ search each other volume, and with `force` purge it ──▶ plan again, and purge the volume
 *     ──▶ wait at the barrier ──▶ search all volumes for what racing commits have left, and purge that
 *                  ▲────────────────────────────── if there was any ──────────────────────────────┘
 *
 * In the first round, the volume itself comes last, because its versions say which data to search for. An interrupted call can
 * thus be repeated. The volume is planned twice, because the search can take minutes. */
#include "backends/credential/credential.h"
#include "daemon/audit/audit.h"
#include "gossip/answer.h"
#include "gossip/purge.h"
#include "platform/process/log.h"
#include "replica/merkle.h"
#include "replica/purge.h"
#include "replica/purge_plan.h"
#include "replica/set.h"
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/tree.h"
#include "services/api/volume_origin.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define BARRIER_MS           30000 /* for the commits in flight … */
#define BARRIER_SEARCHES     20 /* … plus the time of so many searches, because a pass reads the whole map too */
#define BARRIER_POLL_MS      5
#define BARRIER_PAUSE_MS_MAX 1000 /* Each survey asks all nodes, so the pauses grow. */

struct purged_volume {
    struct replica_id id;
    struct replica_id commit; /* of the last round; zero if that has failed */
    bool awaits_barrier;
};

struct purging {
    struct api_tree tree; /* with the view and the op list of the current volume */
    struct api_call *call;
    struct api_path path;
    bool is_recursive, is_forced, is_dry_run, includes_equal, allows_missing;
    bool is_last; /* No other volume is left to search. */
    struct replica_purge_plan *plan;
    struct replica_id home;     /* The call names this volume, but its subject is the current one. */
    struct replica_id searched; /* Other volumes are searched in the order of their ids. */
    unsigned round;             /* from 0 */
    struct purged_volume *purged;
    size_t purged_n, purged_capacity, barrier_at;
    struct gossip_survey *survey;
    uint64_t since_ms, search_ms; /* when the current search or barrier began; the longest search */
    bool has_timed_out;           /* at a barrier */
    uint64_t first_bytes;         /* of the plan after the first round */
    struct replica_set missed;    /* the ids of the volumes that the first round has not searched */
    struct replica_set staying;   /* hashes of the sharers that have been listed as staying */
    bool lacks_consent;           /* The current op list has a sharer that may not be purged. */
    bool lacks_memory;            /* for one of these sets */
    uint64_t shared_n;
    int audit_error;
    struct api_pack shared, unsearched, volumes, lost;
};

static void free_purging(void *state)
{
    struct purging *purging = state;
    api_view_owner_drop(purging->call, &purging->tree.target); /* The next sweep closes the view. */
    api_tree_close(&purging->tree);
    replica_purge_plan_destroy(&purging->plan);
    gossip_survey_destroy(&purging->survey);
    free(purging->purged);
    replica_set_close(&purging->missed);
    replica_set_close(&purging->staying);
    replica_buffer_close(&purging->shared.bytes);
    replica_buffer_close(&purging->unsearched.bytes);
    replica_buffer_close(&purging->volumes.bytes);
    replica_buffer_close(&purging->lost.bytes);
    free(purging);
}

static bool is_at_home(const struct purging *purging)
{
    return replica_id_equal(&purging->call->volume_id, &purging->home);
}

/* A copy that arrives during the purge is treated like an uncommitted one, and needs no consent. But a sharer may be older if the
 * first round has missed its volume, or if other data has been written to the path since. */
static bool purges_sharers(const struct purging *purging)
{
    if (purging->is_dry_run || purging->is_forced || purging->round == 0)
        return purging->is_forced && !purging->is_dry_run;
    return replica_purge_plan_totals(purging->plan).bytes == purging->first_bytes &&
           replica_set_find(&purging->missed, &purging->call->volume_id) == NULL;
}

/* Makes a volume the call's subject, and releases the previous one. */
static void enter_volume(struct api_call *call, const struct gossip_volume *volume)
{
    struct purging *purging = call->state;
    api_view_owner_drop(call, &purging->tree.target);
    replica_op_list_close(&purging->tree.ops);
    purging->lacks_consent = false;
    call->volume_id = volume->id;
    memcpy(call->volume_name, volume->name, sizeof call->volume_name);
}

/* The answer */

/* The call's own record names only its volume and its path. */
static int audit_sharer(const struct purging *purging, const struct replica_purge_sharer *sharer)
{
    struct node_audit *audit = node_get_audit(api_node(purging->call->api));
    struct audit_record record = {.route = AUDIT_ROUTE_API,
                                  .event = "volume.purge",
                                  .volume = &purging->call->volume_id,
                                  .has_user = true,
                                  .uid = purging->call->uid};
    if (!audit_volumes_any(audit) || !audit_volumes_has(audit, &purging->call->volume_id))
        return 0;
    audit_record_begin(audit, &record);
    if (sharer->tag[0] != '\0')
        audit_line_string(&record.fields, "version", sharer->tag);
    audit_record_path(&record, "path", (struct replica_path){"", 0}, sharer->path);
    audit_line_bool(&record.fields, "dry_run", !purges_sharers(purging) || sharer->stays);
    return audit_record_end(audit, &record);
}

/* Each round finds the sharers that stay. Returns whether this one is new. */
static bool note_staying(struct purging *purging, const struct replica_purge_sharer *sharer)
{
    char name[sizeof purging->call->volume_name + REPLICA_TAG_NAME_MAX + REPLICA_PATH_MAX + 2];
    const size_t known_n = purging->staying.n;
    struct replica_hash hash;
    snprintf(name, sizeof name, "%s@%s:%.*s", purging->call->volume_name, sharer->tag, (int)sharer->path.size,
             sharer->path.text);
    replica_merkle_hash_bytes(name, strlen(name), &hash);
    purging->lacks_memory |= REPLICA_SET_ADD(&purging->staying, struct replica_hash, &hash) == NULL;
    return purging->staying.n > known_n;
}

static void list_sharer(void *context, const struct replica_purge_sharer *sharer)
{
    struct purging *purging = context;
    struct api_pack *out = &purging->shared;
    purging->lacks_consent |= !sharer->stays && !purges_sharers(purging);
    const bool stays = sharer->stays || (purging->round > 0 && purging->lacks_consent);
    if (stays && !note_staying(purging, sharer))
        return;
    purging->shared_n++;
    if (purging->audit_error == 0)
        purging->audit_error = audit_sharer(purging, sharer);
    if (api_pack_count(out) == API_ENTRIES_MAX || out->bytes.size > API_REPLY_MAX / 2)
        return;
    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", purging->call->volume_name);
    api_pack_cstr(out, "tag", sharer->tag);
    api_pack_str(out, "path", sharer->path.text, sharer->path.size);
    api_pack_bool(out, "current", sharer->is_current);
    api_pack_bool(out, "stays", stays);
    api_pack_end(out);
}

static void list_unsearched(struct purging *purging, const char *reason)
{
    if (purging->round == 0)
        purging->lacks_memory |=
            REPLICA_SET_ADD(&purging->missed, struct replica_id, &purging->call->volume_id) == NULL;
    api_pack_map(&purging->unsearched, NULL);
    api_pack_cstr(&purging->unsearched, "volume", purging->call->volume_name);
    api_pack_cstr(&purging->unsearched, "reason", reason);
    api_pack_end(&purging->unsearched);
}

static void list_unreachable(struct purging *purging, const struct gossip_volume *volume)
{
    char reason[GOSSIP_BUCKET_ADDRESS_MAX + 160] = "it is deleted, and is erased about a day later";
    if (volume->bucket.address[0] != '\0')
        snprintf(reason, sizeof reason,
                 "it is deleted, but its objects stay in %s; undelete and purge it, or delete that prefix "
                 "unless another volume uses it",
                 volume->bucket.address);
    list_unsearched(purging, volume->deleted            ? reason
                             : gossip_origin_is(volume) ? "its origin may have the same object"
                                                        : "most of its storage nodes are offline");
}

/* A write to the purged path is meant to be erased. */
static int list_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    struct purging *purging = context;
    const struct replica_path purged = purging->path.path;
    struct api_pack *out = &purging->lost;
    (void)version;
    if (is_at_home(purging) && (replica_path_is_below(path, purged) ||
                                replica_bytes_compare(path.text, path.size, purged.text, purged.size) == 0))
        return 0;
    if (api_pack_count(out) == API_ENTRIES_MAX || out->bytes.size > API_REPLY_MAX / 4)
        return 1;
    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", purging->call->volume_name);
    api_pack_str(out, "path", path.text, path.size);
    api_pack_end(out);
    return 0;
}

/* The commit's own answer does not wait for long, but after the barrier this node has all writes that it has replaced. */
static void list_lost_writes(struct purging *purging, const struct purged_volume *purged)
{
    const struct replica_volume *volume = gossip_peer_volume(api_peer(purging->call), &purged->id);
    const int rv = volume == NULL ? 0
                                  : replica_map_history_lost_by(replica_volume_map(volume), &purged->commit,
                                                                list_lost, purging);
    purging->has_timed_out |= rv < 0;
}

static void reply_purged(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct replica_purge_totals totals = replica_purge_plan_totals(purging->plan);
    api_volume_origin_pack(&call->result,
                           gossip_control_volume(gossip_peer_control(api_peer(call)), &purging->home));
    api_pack_uint(&call->result, "versions", totals.versions);
    api_pack_uint(&call->result, "bytes", totals.bytes);
    api_pack_page(&call->result, "shared", &purging->shared);
    api_pack_uint(&call->result, "shared_total", purging->shared_n);
    api_pack_uint(&call->result, "staying", purging->staying.n);
    api_pack_page(&call->result, "unsearched", &purging->unsearched);
    api_pack_page(&call->result, "volumes", &purging->volumes);
    api_pack_page(&call->result, "lost", &purging->lost);
    api_call_reply(call);
}

/* Committing */

static void note_purged(struct api_call *call)
{
    struct purging *purging = call->state;
    size_t at = 0;
    while (at < purging->purged_n && !replica_id_equal(&purging->purged[at].id, &call->volume_id))
        at++;
    if (at == purging->purged_n) {
        if (replica_grow(&purging->purged, at, &purging->purged_capacity, sizeof *purging->purged) != 0) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }
        purging->purged_n++;
        api_pack_cstr(&purging->volumes, NULL, call->volume_name);
    }
    purging->purged[at] = (struct purged_volume){.id = call->volume_id, .awaits_barrier = true};
    if (call->code == 0)
        purging->purged[at].commit =
            GOSSIP_ANSWER(struct gossip_committed, call->answer, call->answer_n).commit;
}

static void purge_volume(struct api_call *call)
{
    struct purging *purging = call->state;
    API_TASK (call) {
        assert(!purging->is_dry_run);
        assert(!purging->lacks_consent);
        API_AWAIT(call, api_feature_require(call, GOSSIP_FEATURE_SAFEGUARDS));
        API_AWAIT(call, api_task_call(call, api_tree_commit));
        if (purging->round > 0 && (call->code == REPLICA_E_CONFLICT || call->code == REPLICA_E_EXPIRED)) {
            note_purged(call); /* The next round tries again. */
            return;
        }
        if (call->code == REPLICA_E_CONFLICT) {
            api_call_fail(call, call->code,
                          "a tag of volume %s was removed during the purge, so that volume was not purged; "
                          "run the purge again",
                          call->volume_name);
            return;
        }
        if (call->code != 0) {
            api_call_fail_answer(call, call->volume_name, call->code, call->answer, call->answer_n);
            return;
        }
        node_log(NODE_LOG_INFO, "purge_committed", "volume=%s uid=%u", call->volume_name,
                 (unsigned)call->uid);
        note_purged(call);
    }
}

/* Searching */

static int build_purge(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    struct purging *purging = call->state;
    struct replica_id id;
    (void)source;
    if (is_at_home(purging)) {
        const int rv = purging->round > 0 ? replica_purge_plan_repeat(purging->plan, target)
                                          : replica_purge_plan_new(target, purging->path.path,
                                                                   purging->includes_equal, &purging->plan);
        if (rv != 0 || !purging->is_last)
            return rv;
    }
    api_random_id(&id);
    int rv = replica_purge_plan_build(purging->plan, target, &id, list_sharer, purging, &purging->tree.ops);
    if (rv == 0)
        rv = purging->lacks_memory ? REPLICA_E_NOMEM : replica_op_list_finish(&purging->tree.ops);
    replica_buffer_close(&purging->tree.conditions);
    return rv != 0 ? rv
                   : replica_purge_plan_add_conditions(target, &purging->tree.ops, &purging->tree.conditions);
}

static void check_plan(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct replica_purge_totals totals = replica_purge_plan_totals(purging->plan);
    if (!totals.is_known && !purging->allows_missing)
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "/%s is neither in volume %s nor in its history; commit it first if it is new, or use "
                      "`missing` (--missing) if its history has expired",
                      purging->path.text, call->volume_name);
    else if (totals.is_directory && !purging->is_recursive)
        api_call_fail(call, REPLICA_E_ISDIR,
                      "/%s is or was a directory; use `recursive` (-r) to purge everything in it",
                      purging->path.text);
}

static void fail_unaudited(struct api_call *call, int code)
{
    char text[AUDIT_PROBLEM_MAX];
    audit_record_explain(node_get_audit(api_node(call->api)), text);
    api_call_fail(call, code, "%s", text);
}

/* No node knows more than a voter does. */
static bool knows_history(const struct api_call *call, const struct replica_id *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(api_peer(call), volume);
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    return gossip_control_has_seat(gossip_peer_control(api_peer(call)), volume, &self.store) ||
           (replica != NULL && replica_purge_has_history(replica));
}

/* Builds the op list of the current volume. Only another volume may remain unsearched. */
static void search_volume(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct replica_view_options view = {.volume = call->volume_id};
    API_TASK (call) {
        API_AWAIT(call, api_view_owner_open(call, view, GOSSIP_RELOAD_QUORUM, &purging->tree.target));
        if (call->code != 0 && is_at_home(purging))
            api_call_fail_answer(call, call->volume_name, call->code, call->answer, call->answer_n);
        else if (call->code != 0)
            list_unsearched(purging, replica_error_text(call->code));
        else if (!knows_history(call, &call->volume_id) && is_at_home(purging))
            call->code = api_call_fail(call, REPLICA_E_REFUSED,
                                       "this node has only a part of the history of volume %s; purge on one "
                                       "of its storage nodes, which `remora volume voters %s` lists",
                                       call->volume_name, call->volume_name);
        else if (!knows_history(call, &call->volume_id))
            list_unsearched(purging, "this node has only a part of its history");
        if (call->code != 0)
            return;
        purging->since_ms = node_now_ms();
        API_AWAIT(call, api_tree_read(call, build_purge));
        if (node_now_ms() - purging->since_ms > purging->search_ms)
            purging->search_ms = node_now_ms() - purging->since_ms;
        api_call_step(call);
        if (purging->audit_error != 0)
            fail_unaudited(call, purging->audit_error);
        else if (call->code == REPLICA_E_LIMIT)
            api_call_fail(
                call, REPLICA_E_NOSPACE,
                "volume %s has reached the limit of %d purged versions; clone it, and delete the original",
                call->volume_name, REPLICA_PURGE_DIGESTS_MAX);
        else if (call->code != 0)
            api_tree_fail(call, purging->path.path, call->code);
        else if (is_at_home(purging))
            check_plan(call);
    }
}

/* Nothing is ever copied into a volume with an origin, and its files have no hashes that a search could compare. */
static bool may_have_data(const struct purging *purging, const struct gossip_volume *volume)
{
    const struct gossip_volume *home =
        gossip_control_volume(gossip_peer_control(api_peer(purging->call)), &purging->home);
    return !gossip_origin_is(volume) || purging->includes_equal ||
           api_volume_origin_overlaps(home, purging->path.text, volume);
}

static const struct gossip_volume *find_unsearched(const struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct purging *purging = call->state;
    const struct gossip_volume *next = NULL;
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (!replica_id_equal(&volume->id, &purging->home) &&
            replica_id_compare(&volume->id, &purging->searched) > 0 &&
            (next == NULL || replica_id_compare(&volume->id, &next->id) < 0) &&
            may_have_data(purging, volume))
            next = volume;
    }
    return next;
}

static void enter_home(struct api_call *call)
{
    const struct purging *purging = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &purging->home);
    if (volume == NULL)
        api_call_fail(call, REPLICA_E_DELETED, NULL);
    else
        enter_volume(call, volume);
}

/* Afterwards, the call's own volume is the current one again. */
static void search_others(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct gossip_volume *volume;
    API_TASK (call) {
        purging->searched = (struct replica_id){{0}};
        replica_buffer_close(&purging->unsearched.bytes);
        purging->unsearched = (struct api_pack){0};
        while (replica_purge_plan_totals(purging->plan).bytes > 0 &&
               (volume = find_unsearched(call)) != NULL) {
            purging->searched = volume->id;
            enter_volume(call, volume);
            if (volume->deleted || gossip_origin_is(volume) ||
                !gossip_peer_is_held_elsewhere(api_peer(call), &volume->id)) {
                list_unreachable(purging, volume);
                API_AWAIT(call, api_task_sleep(call, 0));
                continue;
            }
            API_AWAIT(call, api_task_call(call, search_volume));
            if (purging->tree.ops.op_count > 0 && purges_sharers(purging))
                API_AWAIT(call, api_task_call(call, purge_volume));
        }
        enter_home(call);
    }
}

/* Further rounds */

/* Returns the time until the next poll, or 0 if the wait is over. */
static uint32_t poll_barrier(struct api_call *call)
{
    struct purging *purging = call->state;
    const uint64_t waited_ms = node_now_ms() - purging->since_ms;
    struct replica_id id;
    api_random_id(&id);
    api_call_step(call);
    const int rv = gossip_purge_poll_barrier(api_peer(call), &call->volume_id, &id, &purging->survey);
    if (rv == REPLICA_E_AGAIN)
        return BARRIER_POLL_MS;
    if (rv == REPLICA_E_BUSY && waited_ms < BARRIER_MS + BARRIER_SEARCHES * purging->search_ms)
        return waited_ms / 4 < BARRIER_PAUSE_MS_MAX ? BARRIER_POLL_MS + (uint32_t)waited_ms / 4
                                                    : BARRIER_PAUSE_MS_MAX;
    gossip_survey_destroy(&purging->survey);
    purging->has_timed_out |= rv != 0 && rv != REPLICA_E_DELETED;
    return 0;
}

static void await_barriers(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct gossip_volume *volume;
    uint32_t pause_ms;
    API_TASK (call) {
        for (purging->barrier_at = 0; purging->barrier_at < purging->purged_n; purging->barrier_at++) {
            volume = gossip_control_volume(gossip_peer_control(api_peer(call)),
                                           &purging->purged[purging->barrier_at].id);
            if (volume == NULL || !purging->purged[purging->barrier_at].awaits_barrier)
                continue;
            purging->purged[purging->barrier_at].awaits_barrier = false;
            enter_volume(call, volume);
            API_AWAIT(call, api_volume_refresh(call, GOSSIP_RELOAD_QUORUM));
            purging->has_timed_out |= call->code != 0;
            purging->since_ms = node_now_ms();
            while (!purging->has_timed_out && (pause_ms = poll_barrier(call)) > 0)
                API_AWAIT(call, api_task_sleep(call, pause_ms));
            list_lost_writes(purging, &purging->purged[purging->barrier_at]);
        }
        const struct replica_volume *home = gossip_peer_volume(api_peer(call), &purging->home);
        const int rv = home == NULL ? 0 : replica_purge_plan_add_erased(purging->plan, home);
        if (rv != 0)
            api_call_fail(call, rv, NULL);
        else
            enter_home(call);
    }
}

static bool has_pending_barrier(const struct purging *purging)
{
    for (size_t i = 0; i < purging->purged_n; i++)
        if (purging->purged[i].awaits_barrier)
            return true;
    return false;
}

static void purge_leftovers(struct api_call *call)
{
    struct purging *purging = call->state;
    API_TASK (call) {
        purging->first_bytes = replica_purge_plan_totals(purging->plan).bytes;
        while (has_pending_barrier(purging) && !purging->has_timed_out &&
               ++purging->round < REPLICA_PURGE_ROUNDS_MAX) {
            API_AWAIT(call, api_task_call(call, await_barriers));
            API_AWAIT(call, api_task_call(call, search_volume));
            if (purging->tree.ops.op_count > 0 && !purging->lacks_consent)
                API_AWAIT(call, api_task_call(call, purge_volume));
            API_AWAIT(call, api_task_call(call, search_others));
        }
        if (purging->has_timed_out)
            list_unsearched(purging, "a node may still be committing a copy; `remora purge --status` names "
                                     "the nodes that are not ready");
        else if (has_pending_barrier(purging))
            list_unsearched(purging, "programs keep committing copies of the data");
    }
}

static int read_purging(struct api_call *call, struct purging *purging)
{
    const struct gossip_volume *volume = api_call_volume(call);
    if (api_need_map(call, &volume->id) != 0 ||
        API_PARAMS(call, API_PATH("path", &purging->path, API_REQUIRED),
                   API_BOOL("recursive", &purging->is_recursive), API_BOOL("force", &purging->is_forced),
                   API_BOOL("equal", &purging->includes_equal), API_BOOL("missing", &purging->allows_missing),
                   API_BOOL("dry_run", &purging->is_dry_run)) != 0)
        return REPLICA_E_INVALID;
    if (purging->path.path.size == 0 || replica_tag_has_reserved_name(purging->path.path))
        return api_call_fail(call, REPLICA_E_INVALID,
                             "/%s cannot be purged; name a file or a directory in the volume",
                             purging->path.text);
    if (api_need_full_credential(call, "a purge") != 0)
        return REPLICA_E_DENIED;
    purging->home = volume->id;
    strcpy(purging->tree.message.text, "purge");
    return 0;
}

void api_volume_purge(struct api_call *call)
{
    struct purging *purging = api_call_state(call, sizeof *purging, free_purging);
    API_TASK (call) {
        purging->call = call;
        if (api_params_await_map(call, &call->volume_id) != 0 || read_purging(call, purging) != 0)
            return;
        if (find_unsearched(call) != NULL) {
            API_AWAIT(call, api_task_call(call, search_volume));
            API_AWAIT(call, api_task_call(call, search_others));
            replica_purge_plan_destroy(&purging->plan);
        }
        assert(is_at_home(purging));
        purging->is_last = true;
        API_AWAIT(call, api_task_call(call, search_volume));
        if (!purging->is_dry_run && purging->shared_n > 0 && !purging->is_forced) {
            api_call_fail(call, REPLICA_E_EXISTS,
                          "/%s shares its data with %" PRIu64
                          " other %s, so nothing was purged; a dry run lists them, and the "
                          "force option purges them too",
                          purging->path.text, purging->shared_n, purging->shared_n == 1 ? "path" : "paths");
            return;
        }
        if (!purging->is_dry_run) {
            API_AWAIT(call, api_task_call(call, purge_volume));
            API_AWAIT(call, api_task_call(call, purge_leftovers));
        }
        reply_purged(call);
    }
}
