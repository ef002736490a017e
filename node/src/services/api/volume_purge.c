/* volume.purge
 *
 *   plan in the volume ──▶ search each other volume, and with `force` purge it ──▶ plan again, and purge the volume
 *
 * The volume itself comes last, because its versions say which data to search for. An interrupted call can thus be repeated.
 * It is planned twice, because the search can take minutes. */
#include "backends/credential/credential.h"
#include "daemon/audit/audit.h"
#include "platform/process/log.h"
#include "replica/purge.h"
#include "replica/purge_plan.h"
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/tree.h"

#include <inttypes.h>
#include <stdlib.h>

/* Packed items of an array in the answer. */
struct listing {
    struct replica_buffer items;
    size_t n;
};

struct purging {
    struct api_tree tree; /* with the view and the op list of the current volume */
    struct api_call *call;
    struct api_path path;
    bool is_recursive, is_forced, is_dry_run, includes_equal, allows_missing;
    bool is_last; /* No other volume is left to search. */
    struct replica_purge_plan *plan;
    struct replica_id home;                /* the volume that the call names */
    struct replica_id current, searched;   /* Other volumes are searched in the order of their ids. */
    char name[GOSSIP_VOLUME_NAME_MAX + 1]; /* of the current volume */
    uint64_t shared_n, staying_n;
    int audit_error;
    struct listing shared, unsearched, volumes;
};

static void free_purging(void *state)
{
    struct purging *purging = state;
    api_view_owner_drop(purging->call, &purging->tree.target); /* The next sweep closes the view. */
    api_tree_close(&purging->tree);
    replica_purge_plan_destroy(&purging->plan);
    replica_buffer_close(&purging->shared.items);
    replica_buffer_close(&purging->unsearched.items);
    replica_buffer_close(&purging->volumes.items);
    free(purging);
}

static bool is_at_home(const struct purging *purging)
{
    return replica_id_equal(&purging->current, &purging->home);
}

/* Makes a volume the current one. NULL: it is gone, and the call has been answered. */
static const struct gossip_volume *enter_volume(struct api_call *call, const struct replica_id *id)
{
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(api_peer(call)), id);
    struct purging *purging = call->state;
    if (volume == NULL) {
        api_call_fail(call, REPLICA_E_DELETED, NULL);
        return NULL;
    }
    purging->current = volume->id;
    memcpy(purging->name, volume->name, sizeof purging->name);
    return volume;
}

/* The answer */

/* The call's own record names only its volume and its path. */
static int audit_sharer(const struct purging *purging, const struct replica_purge_sharer *sharer)
{
    struct node_audit *audit = node_get_audit(api_node(purging->call->api));
    struct audit_record record = {.route = AUDIT_ROUTE_API,
                                  .event = "volume.purge",
                                  .volume = &purging->current,
                                  .has_user = true,
                                  .uid = purging->call->uid};
    if (!audit_volumes_any(audit) || !audit_volumes_has(audit, &purging->current))
        return 0;
    audit_record_begin(audit, &record);
    if (sharer->tag[0] != '\0')
        audit_line_string(&record.fields, "version", sharer->tag);
    audit_record_path(&record, "path", (struct replica_path){"", 0}, sharer->path);
    audit_line_bool(&record.fields, "dry_run", purging->is_dry_run || !purging->is_forced || sharer->stays);
    return audit_record_end(audit, &record);
}

static void list_sharer(void *context, const struct replica_purge_sharer *sharer)
{
    struct purging *purging = context;
    struct replica_buffer *out = &purging->shared.items;
    purging->shared_n++;
    purging->staying_n += sharer->stays;
    if (purging->audit_error == 0)
        purging->audit_error = audit_sharer(purging, sharer);
    if (purging->shared.n == API_ENTRIES_MAX || out->size > API_REPLY_MAX / 2)
        return;
    purging->shared.n++;
    replica_pack_map(out, 5);
    api_pack_cstr(out, "volume", purging->name);
    api_pack_cstr(out, "tag", sharer->tag);
    api_pack_key(out, "path");
    replica_pack_str(out, sharer->path.text, sharer->path.size);
    api_pack_bool(out, "current", sharer->is_current);
    api_pack_bool(out, "stays", sharer->stays);
}

static void list_unsearched(struct purging *purging, const char *reason)
{
    purging->unsearched.n++;
    replica_pack_map(&purging->unsearched.items, 2);
    api_pack_cstr(&purging->unsearched.items, "volume", purging->name);
    api_pack_cstr(&purging->unsearched.items, "reason", reason);
}

static void pack_listing(struct replica_buffer *out, const char *key, const struct listing *listing)
{
    api_pack_key(out, key);
    replica_pack_array(out, listing->n);
    replica_buffer_append(out, listing->items.data, listing->items.size);
    out->failed = out->failed || listing->items.failed;
}

static void reply_purged(struct api_call *call)
{
    const struct purging *purging = call->state;
    const struct replica_purge_totals totals = replica_purge_plan_totals(purging->plan);
    struct replica_buffer reply;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 7);
    api_pack_uint(&reply, "versions", totals.versions);
    api_pack_uint(&reply, "bytes", totals.bytes);
    pack_listing(&reply, "shared", &purging->shared);
    api_pack_uint(&reply, "shared_total", purging->shared_n);
    api_pack_uint(&reply, "staying", purging->staying_n);
    pack_listing(&reply, "unsearched", &purging->unsearched);
    pack_listing(&reply, "volumes", &purging->volumes);
    api_call_reply(call, &reply);
}

/* Committing */

static void search_next(struct api_call *call);

static void on_purge_committed(struct api_call *call, void *context, int code, const uint8_t *result,
                               size_t n)
{
    struct purging *purging = call->state;
    (void)context;
    if (code != 0) {
        api_call_fail_answer(call, purging->name, code, result, n);
        return;
    }
    node_log(NODE_LOG_INFO, "purge_committed", "volume=%s uid=%u", purging->name, (unsigned)call->uid);
    purging->volumes.n++;
    replica_pack_cstr(&purging->volumes.items, purging->name);
    if (is_at_home(purging))
        reply_purged(call);
    else
        search_next(call);
}

static void commit_purge(struct api_call *call)
{
    api_tree_commit(call, on_purge_committed);
}

static void purge_volume(struct api_call *call, const struct replica_id *id)
{
    const struct gossip_volume *volume = enter_volume(call, id);
    if (volume != NULL)
        api_feature_require(call, volume, GOSSIP_FEATURE_SAFEGUARDS, commit_purge);
}

static void purge_home(struct api_call *call)
{
    struct purging *purging = call->state;
    if (purging->is_dry_run)
        reply_purged(call);
    else if (purging->shared_n > 0 && !purging->is_forced)
        api_call_fail(call, REPLICA_E_EXISTS,
                      "/%s shares its data with %" PRIu64
                      " other %s, so nothing was purged; a dry run lists them, and the "
                      "force option purges them too",
                      purging->path.text, purging->shared_n, purging->shared_n == 1 ? "path" : "paths");
    else
        purge_volume(call, &purging->home);
}

/* Searching */

static int build_purge(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    struct purging *purging = call->state;
    struct replica_id id;
    (void)source;
    if (is_at_home(purging)) {
        const int rv =
            replica_purge_plan_new(target, purging->path.path, purging->includes_equal, &purging->plan);
        if (rv != 0 || !purging->is_last)
            return rv;
    }
    api_random_id(&id);
    return replica_purge_plan_build(purging->plan, target, &id, list_sharer, purging, &purging->tree.ops);
}

static void on_planned(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct replica_purge_totals totals = replica_purge_plan_totals(purging->plan);
    if (!totals.is_known && !purging->allows_missing)
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "/%s is neither in volume %s nor in its history; commit it first if it is new, or use "
                      "`missing` (--missing) if its history has expired",
                      purging->path.text, purging->name);
    else if (totals.is_directory && !purging->is_recursive)
        api_call_fail(call, REPLICA_E_ISDIR,
                      "/%s is or was a directory; use `recursive` (-r) to purge everything in it",
                      purging->path.text);
    else if (purging->is_last)
        purge_home(call);
    else
        search_next(call);
}

static void fail_unaudited(struct api_call *call, int code)
{
    char text[AUDIT_PROBLEM_MAX];
    audit_record_explain(node_get_audit(api_node(call->api)), text);
    api_call_fail(call, code, "%s", text);
}

static void on_searched(struct api_call *call, int code)
{
    struct purging *purging = call->state;
    api_call_step(call);
    if (purging->audit_error != 0)
        fail_unaudited(call, purging->audit_error);
    else if (code == REPLICA_E_LIMIT)
        api_call_fail(
            call, REPLICA_E_NOSPACE,
            "volume %s has reached the limit of %d purged versions; clone it, and delete the original",
            purging->name, REPLICA_PURGE_DIGESTS_MAX);
    else if (code != 0)
        api_tree_fail(call, purging->path.path, code);
    else if (is_at_home(purging))
        on_planned(call);
    else if (purging->tree.ops.op_count > 0 && !purging->is_dry_run && purging->is_forced)
        purge_volume(call, &purging->current);
    else
        search_next(call);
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

static void on_purge_view(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct purging *purging = call->state;
    (void)context;
    if (code != 0 && is_at_home(purging)) {
        api_call_fail_answer(call, purging->name, code, result, n);
    } else if (code != 0) {
        list_unsearched(purging, replica_error_text(code));
        search_next(call);
    } else if (knows_history(call, &purging->current)) {
        api_tree_read(call, build_purge, on_searched);
    } else if (is_at_home(purging)) {
        api_call_fail(call, REPLICA_E_REFUSED,
                      "this node has only a part of the history of volume %s; purge on one of its voters, "
                      "which `remora volume voters %s` lists",
                      purging->name, purging->name);
    } else {
        list_unsearched(purging, "this node has only a part of its history");
        api_tree_read(call, build_purge, on_searched);
    }
}

static void open_purge_view(struct api_call *call)
{
    struct purging *purging = call->state;
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_OPEN,
        .volume = purging->current,
        .mode = GOSSIP_RELOAD_QUORUM,
        .view_options = {
            .volume = purging->current, .sub = {"", 0}, .flags = REPLICA_VIEW_PRIVATE, .uid = call->uid}};
    api_random_id(&purging->tree.target);
    api_view_owner_set(call, &purging->tree.target);
    request.view_options.id = purging->tree.target;
    api_request(call, &request, on_purge_view, NULL);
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
            (next == NULL || replica_id_compare(&volume->id, &next->id) < 0))
            next = volume;
    }
    return next;
}

static void search_next(struct api_call *call)
{
    struct purging *purging = call->state;
    const struct gossip_volume *volume = find_unsearched(call);
    api_view_owner_drop(call, &purging->tree.target);
    replica_op_list_close(&purging->tree.ops);
    purging->is_last = volume == NULL || replica_purge_plan_totals(purging->plan).bytes == 0;
    if (purging->is_last) {
        replica_purge_plan_destroy(&purging->plan);
        if (enter_volume(call, &purging->home) != NULL)
            open_purge_view(call);
        return;
    }
    purging->searched = volume->id;
    (void)enter_volume(call, &volume->id);
    if (!volume->deleted && gossip_peer_is_held_elsewhere(api_peer(call), &volume->id)) {
        open_purge_view(call);
        return;
    }
    list_unsearched(purging, volume->deleted ? "it is deleted, and is erased about a day later"
                                             : "most of its voters are offline");
    api_call_later(call, 0, search_next);
}

/* The voters check this too. */
static bool may_purge(const struct api_call *call, const struct gossip_volume *volume)
{
    struct gossip_principal principal;
    node_keyring_principal(node_get_keyring(api_node(call->api)), &principal);
    return principal.role == GOSSIP_ROLE_VOTER && gossip_principal_may(&principal, volume->name, true);
}

void api_volume_purge(struct api_call *call)
{
    const struct gossip_volume *volume;
    struct purging *purging;
    if (api_params_get_volume(call, "name", &volume) != 0 || api_need_map(call, &volume->id) != 0 ||
        (purging = api_call_new_state(call, sizeof *purging, free_purging)) == NULL)
        return;
    purging->call = call;
    purging->home = volume->id;
    purging->is_last = find_unsearched(call) == NULL;
    strcpy(purging->tree.message.text, "purge");
    if (api_params_get_path(call, "path", true, &purging->path) != 0 ||
        api_params_get_bool(call, "recursive", &purging->is_recursive) != 0 ||
        api_params_get_bool(call, "force", &purging->is_forced) != 0 ||
        api_params_get_bool(call, "equal", &purging->includes_equal) != 0 ||
        api_params_get_bool(call, "missing", &purging->allows_missing) != 0 ||
        api_params_get_bool(call, "dry_run", &purging->is_dry_run) != 0)
        return;
    if (purging->path.path.size == 0 || replica_tag_has_reserved_name(purging->path.path))
        api_call_fail(call, REPLICA_E_INVALID,
                      "/%s cannot be purged; name a file or a directory in the volume", purging->path.text);
    else if (!may_purge(call, volume))
        api_call_fail(call, REPLICA_E_DENIED,
                      "this node's credential may not purge in volume %s; purge on one of its voters",
                      volume->name);
    else if (enter_volume(call, &volume->id) != NULL)
        open_purge_view(call);
}
