/* Reading what a call was given. Each complaint names the method and the key. */
#include "services/api/audit.h"
#include "services/api/call.h"

#include "daemon/revocation/exclusion.h"
#include "gossip/peer_failed.h"
#include "gossip/scope.h"
#include "platform/config/config.h"
#include "platform/origin/type.h"
#include "platform/process/advice.h"
#include "replica/plural.h"
#include "replica/view_snapshot.h"
#include "services/api/fs.h"
#include "services/api/origin_idle.h"
#include "services/api/rescue.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

bool api_params_find(const struct api_call *call, const char *key, struct replica_pack_reader *ret_reader)
{
    return replica_pack_find(&call->params, key, ret_reader);
}

bool api_params_has(const struct api_call *call, const char *key)
{
    struct replica_pack_reader value;
    return api_params_find(call, key, &value);
}

int api_params_parse_path(struct api_call *call, const char *text, size_t n, struct api_path *ret_path)
{
    size_t size;
    int code = replica_path_canonicalize(text, n, ret_path->text, &size);
    if (code == REPLICA_E_TOOBIG)
        return api_call_fail(
            call, code, "%.*s%s: a path has at most %d bytes, and each of its components at most %d",
            n > 80 ? 80 : (int)n, text, n > 80 ? "…" : "", REPLICA_PATH_MAX, REPLICA_NAME_MAX);
    if (code != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "%.*s: a path must not contain \"..\" or a NUL",
                             n > 200 ? 200 : (int)n, text);
    ret_path->path = (struct replica_path){ret_path->text, size};
    if (!replica_tag_has_reserved_name(ret_path->path))
        return 0;
    code = call->method->effect == API_READS ? REPLICA_E_NOTFOUND : REPLICA_E_INVALID;
    return api_call_fail(call, code,
                         "%.200s: the name " REPLICA_TAG_HOME " is reserved, and no file can have it",
                         ret_path->text);
}

struct replica_view *api_view(const struct api_call *call, const struct replica_id *id)
{
    return replica_view_find(gossip_peer_views(api_peer(call)), id);
}

int api_need(struct api_call *call, const char *volume, enum node_right right)
{
    char grant[GOSSIP_VOLUME_NAME_MAX + sizeof ":ro"];

    if (api_may(call, volume, right))
        return 0;

    /* Root will paste the command, so it must not contain arbitrary text of the caller. */
    const char *name = gossip_volume_name_valid(volume, strlen(volume)) ? volume : "*";
    snprintf(grant, sizeof grant, "%s%s", name, right == NODE_RIGHT_READ ? ":ro" : "");

    const char *rules = node_get_config(api_node(call->api))->allow;
    return api_call_fail(call, REPLICA_E_DENIED,
                         "user %u may not %s volume \"%s\" through this node; its administrator can %s",
                         (unsigned)call->uid, right == NODE_RIGHT_READ ? "read" : "change", volume,
                         node_advice_allow(rules, call->uid, grant).text);
}

int api_need_map(struct api_call *call, const struct replica_id *volume)
{
    uint64_t behind = gossip_peer_behind(api_peer(call), volume);
    const struct replica_volume *replica = gossip_peer_volume(api_peer(call), volume);
    if (behind == 0)
        return 0;
    if (replica != NULL && replica_volume_state(replica)->map_lost)
        api_call_fail(call, REPLICA_E_UNAVAILABLE,
                      "the state of this volume was lost on this node, and its log does not reach back to "
                      "the beginning; the node is fetching the state from the volume's other storage nodes");
    else
        api_call_fail(call, REPLICA_E_UNAVAILABLE,
                      "the state of this volume is being rebuilt from the log after a crash or damage: %llu "
                      "%s; try again",
                      (unsigned long long)behind, replica_plural(behind, "commit remains", "commits remain"));
    return REPLICA_E_UNAVAILABLE;
}

int api_params_await_map(struct api_call *call, const struct replica_id *volume)
{
    enum { MAP_POLL_MS = 50 };
    const uint64_t behind = gossip_peer_behind(api_peer(call), volume);
    if (behind == 0 || call->timeout_ms == 0 || api_is_stopping(call->api) ||
        replica_volume_state(gossip_peer_volume(api_peer(call), volume))->map_lost)
        return 0;
    if (behind != call->behind) {
        call->behind = behind;
        call->behind_ms = node_now_ms();
        api_call_step(call);
    }
    if (node_now_ms() >= call->behind_ms + call->timeout_ms)
        return api_need_map(call, volume);
    api_call_later(call, MAP_POLL_MS, api_call_run);
    return REPLICA_E_UNAVAILABLE;
}

/* A commit is allowed, because it finds nothing to publish, as in any read-only view. */
static int refuse_write_to_version(struct api_call *call, const char *volume,
                                   const struct replica_view_version *version)
{
    char word[VERSION_WORD_MAX + 1];
    if (version->kind == REPLICA_VIEW_LATEST || strncmp(call->method->name, "view.", strlen("view.")) == 0)
        return 0;
    return api_call_fail(call, REPLICA_E_READONLY,
                         "%s is a version, and versions are read-only; write to %s instead",
                         version_word_format(volume, version, word), volume);
}

static int need_whole_snapshot(struct api_call *call, const struct replica_view *view)
{
    const int code = gossip_peer_failed_check_view(api_peer(call), view);
    if (code == 0 || strcmp(call->method->name, "view.close") == 0)
        return 0;
    return api_call_fail(call, code,
                         "this node's store failed (%s) before it had applied all of this view's newest "
                         "commit; a new `local` view shows the state before that commit",
                         replica_error_text(code));
}

/* The methods of the view itself, such as its reload and its commit, read no files. */
static int need_kept_snapshot(struct api_call *call, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    if (replica_view_snapshot_check(view) == 0 || strncmp(call->method->name, "view.", strlen("view.")) == 0)
        return 0;
    return api_call_fail(call, REPLICA_E_STALE,
                         "this view's snapshot was lost when the node replaced damaged metadata; %s",
                         replica_view_is_cut(options) || (options->flags & REPLICA_VIEW_FIXED) != 0
                             ? "close the view, and open it again"
                             : "reload the view, which keeps its changes");
}

/* Rules go by the volume's present name. One that is gone for good has none, so only the node's own users may
 * still use its views. */
static int need_of_view(struct api_call *call, struct replica_view *view, enum node_right right,
                        struct replica_view **ret_view)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &replica_view_info(view)->options.volume);
    int code = api_need(call, volume == NULL ? "" : volume->name, right);
    if (code == 0 && right == NODE_RIGHT_WRITE)
        code = refuse_write_to_version(call, volume == NULL ? "" : volume->name,
                                       &replica_view_info(view)->options.version);
    if (code == 0)
        code = api_need_map(call, &replica_view_info(view)->options.volume);
    if (code == 0)
        code = need_whole_snapshot(call, view);
    if (code == 0)
        code = need_kept_snapshot(call, view);
    if (code == 0)
        *ret_view = view;
    return code;
}

static int get_view(struct api_call *call, const char *key, enum node_right right,
                    struct replica_view **ret_view)
{
    struct replica_view *view;
    struct replica_id id;
    if (!api_params_has(call, key))
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%s: `%s` is missing; it is the id that view.open returned", call->method->name,
                             key);
    if (API_PARAMS(call, API_ID(key, &id,
                                .must_be = "the id that view.open returned, 16 bytes of binary data")) != 0)
        return REPLICA_E_INVALID;
    view = api_view(call, &id);
    if (view == NULL || !api_view_owner_allows(call, view))
        return api_call_fail(call, REPLICA_E_NOTFOUND,
                             "%s: there is no such view; it was closed, or belongs to another connection",
                             call->method->name);
    return need_of_view(call, view, right, ret_view);
}

int api_params_get_view(struct api_call *call, struct replica_view **ret_view)
{
    const int code = get_view(call, "view", call->method->needs, ret_view);
    if (code == 0) {
        call->view_id = replica_view_info(*ret_view)->options.id;
        call->volume_id = replica_view_info(*ret_view)->options.volume;
    }
    return code;
}

int api_params_get_source(struct api_call *call, struct replica_view **ret_view)
{
    return get_view(call, "source", NODE_RIGHT_READ, ret_view);
}

/* The call has made progress: the node knows more volumes now. */
static void run_again(struct api_call *call)
{
    api_call_step(call);
    api_call_run(call);
}

static void poll_join(struct api_call *call)
{
    if (api_params_await_cluster(call) == 0)
        run_again(call);
}

/* False: the call has waited long enough, and the caller has to answer it. */
static bool poll_later(struct api_call *call, uint64_t timeout_ms, void (*poll)(struct api_call *call))
{
    enum { JOIN_POLL_MS = 50 };
    if (call->join_until_ms == 0)
        call->join_until_ms = node_now_ms() + timeout_ms;
    if (node_now_ms() >= call->join_until_ms || api_is_stopping(call->api) ||
        node_exclusion_reason(api_node(call->api)) != NULL)
        return false;
    api_call_later(call, JOIN_POLL_MS, poll);
    return true;
}

int api_params_await_cluster(struct api_call *call)
{
    char text[NODE_STANDING_TEXT];
    if (gossip_control_waiting(gossip_peer_control(api_peer(call)))[0] == '\0')
        return 0;
    if (!poll_later(call, call->timeout_ms, poll_join))
        api_call_fail(call, REPLICA_E_UNAVAILABLE, "the node is not part of a cluster yet: %s",
                      node_standing_describe(api_node(call->api), text));
    return REPLICA_E_UNAVAILABLE;
}

/* For a call without a timeout. A node that has just started must not fail its first writes. */
#define PEERS_TIMEOUT_MS 5000

static void poll_peers(struct api_call *call)
{
    if (api_params_await_peers(call) == 0)
        run_again(call);
}

int api_params_await_peers(struct api_call *call)
{
    char text[NODE_STANDING_TEXT];
    const uint64_t timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : PEERS_TIMEOUT_MS;
    const int code = node_standing_check_writes(api_node(call->api), text);
    if (code == REPLICA_E_REFUSED || (code != 0 && !poll_later(call, timeout_ms, poll_peers)))
        api_call_fail(call, code, "the node stores no new data: %s", text);
    return code;
}

static void looked_up(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code != 0 && code != REPLICA_E_NOTFOUND && code != REPLICA_E_DENIED && code != REPLICA_E_INVALID)
        api_call_fail_answer(call, "the volume could not be looked up in the control log",
                             code == REPLICA_E_INDETERMINATE ? REPLICA_E_UNAVAILABLE : code,
                             code == REPLICA_E_INDETERMINATE ? NULL : result,
                             code == REPLICA_E_INDETERMINATE ? 0 : n);
    else
        run_again(call);
}

static void look_up(struct api_call *call, const char name[GOSSIP_VOLUME_NAME_MAX + 1])
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL,
                                          .control = {.kind = GOSSIP_CONTROL_LOOKUP}};
    call->looked_up = true;
    memcpy(call->volume_name, name, sizeof call->volume_name);
    request.control.name = call->volume_name;
    api_request(call, &request, looked_up, NULL);
}

bool api_params_is_restorable(const struct api_call *call, const char *name)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (gossip_volume_is_restorable(volume) && strcmp(volume->name, name) == 0)
            return true;
    }
    return false;
}

struct node_guess api_params_guess_volume(const struct api_call *call, const char *name)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct node_guess guess = node_guess_for(name);
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (!volume->deleted && !gossip_scope_is_masked(volume) &&
            api_may(call, volume->name, NODE_RIGHT_READ))
            node_guess_consider(&guess, volume->name, volume->name);
    }
    return guess;
}

/* A command takes a mistyped or unsupported URL for VOLUME:PATH, so its scheme arrives as a name. */
static bool begins_with_scheme(const char *name)
{
    static const char *const UNSUPPORTED[] = {"http://", "https://", "s3a://", "s3n://"};
    char prefix[GOSSIP_VOLUME_NAME_MAX + sizeof "://"];

    snprintf(prefix, sizeof prefix, "%.*s://", (int)strcspn(name, ":"), name);
    for (char *at = prefix; *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);

    for (size_t i = 0; i < sizeof UNSUPPORTED / sizeof *UNSUPPORTED; i++)
        if (strcmp(prefix, UNSUPPORTED[i]) == 0)
            return true;
    return origin_type_of(prefix) != NULL;
}

/* The rest of the URL is not quoted, because it may contain a secret. */
static void fail_scheme(struct api_call *call, const char *name)
{
    char forms[ORIGIN_TYPE_FORMS_TEXT];

    origin_type_forms(forms);
    api_call_fail(call, REPLICA_E_NOTFOUND, "there is no volume \"%.*s\"; if you mean a URL, write one of %s",
                  (int)strcspn(name, ":"), name, forms);
}

static void fail_no_volume(struct api_call *call, const char *name)
{
    const struct node_guess guess = api_params_guess_volume(call, name);
    if (api_rescue_named(call, name, strlen(name)) != NULL)
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "%s is the copy of a lost state, not a volume; `remora ls`, `cat` and `get` read it, "
                      "and `remora discard` drops it",
                      name);
    else if (api_params_is_restorable(call, name))
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "the volume \"%s\" was deleted; `remora volume undelete %s` restores it", name, name);
    else if (begins_with_scheme(name))
        fail_scheme(call, name);
    else if (guess.text[0] != '\0')
        api_call_fail(
            call, REPLICA_E_NOTFOUND,
            "there is no volume \"%s\"; did you mean \"%s\"? `remora volume list` lists all volumes", name,
            guess.text);
    else if (!gossip_volume_name_valid(name, strlen(name)))
        api_call_fail(
            call, REPLICA_E_NOTFOUND,
            "there is no volume \"%s\", and the name is not valid; `remora volume list` lists all volumes",
            name);
    else
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "there is no volume \"%s\"; `remora volume create %s` creates it, and `remora volume "
                      "list` lists all volumes",
                      name, name);
}

/* The node cannot tell whether such a volume exists. */
static bool is_out_of_scope(const struct api_call *call, const char *name)
{
    struct gossip_principal own;
    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    return gossip_scope_confines(&own) && !gossip_principal_may(&own, name, false);
}

static int find_volume(struct api_call *call, const char name[GOSSIP_VOLUME_NAME_MAX + 1],
                       const struct gossip_volume **ret_volume)
{
    const struct gossip_volume *volume;
    const int code = api_need(call, name, call->method->needs);
    if (code != 0)
        return code;
    volume = gossip_control_volume_by_name(gossip_peer_control(api_peer(call)), name);
    if (volume == NULL) {
        if (api_params_await_cluster(call) != 0)
            return REPLICA_E_UNAVAILABLE;

        /* Even a name that the credential lacks is looked up, because a URL in the credential may cover a new volume. */
        if (!call->looked_up)
            look_up(call, name);
        else if (is_out_of_scope(call, name))
            api_call_fail(call, REPLICA_E_DENIED,
                          "this node's credential may not access the volume \"%s\"; give the node one that "
                          "names it, with `remora invite --volume` or the chart's sidecar.volumes",
                          name);
        else
            fail_no_volume(call, name);
        return REPLICA_E_NOTFOUND;
    }
    if (!api_origin_idle_admit_name(call, volume)) {
        api_call_later(call, API_ORIGIN_IDLE_POLL_MS, run_again);
        return REPLICA_E_AGAIN;
    }
    call->volume_id = volume->id;
    memcpy(call->volume_name, volume->name, sizeof call->volume_name);
    *ret_volume = volume;
    return 0;
}

int api_params_get_volume(struct api_call *call, const char *key, const struct gossip_volume **ret_volume)
{
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    const char *text = "";
    size_t n = 0;
    int code = API_PARAMS(call, API_TEXT(key, &text, &n, API_REQUIRED));
    if (code == 0 && memchr(text, '@', n) != NULL && version_word_is_valid(text, n))
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%.*s is a version, but %s works on a whole volume; omit the \"@\" part", (int)n,
                             text, call->method->name);
    if (code == 0)
        code = API_PARAMS(call, API_NAME(key, name, sizeof name, API_REQUIRED));
    return code != 0 ? code : find_volume(call, name, ret_volume);
}

int api_params_get_version(struct api_call *call, const char *key, const struct gossip_volume **ret_volume,
                           struct replica_view_version *ret_version)
{
    char message[VERSION_WORD_MESSAGE_MAX];
    struct version_word word;
    const char *text = "";
    size_t n = 0;
    const int code = API_PARAMS(call, API_TEXT(key, &text, &n, API_REQUIRED));
    if (code != 0)
        return code;
    if (memchr(text, '@', n) == NULL) {
        *ret_version = (struct replica_view_version){.kind = REPLICA_VIEW_LATEST};
        return api_params_get_volume(call, key, ret_volume);
    }
    if (version_word_parse(text, n, &word, message) != 0)
        return api_call_fail(call, REPLICA_E_INVALID, "%s", message);
    *ret_version = word.version;
    return find_volume(call, word.volume, ret_volume);
}

int api_params_find_member(struct api_call *call, const char *text, size_t n, struct replica_id *ret_store)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record record;
    size_t cursor = 0, alive = 0, found = 0;
    while (gossip_member_next(member, &cursor, &record)) {
        bool here = gossip_member_is_alive(member, &record.store);
        char id[33];
        replica_id_format(&record.store, id);
        if (n == strlen(id) && memcmp(text, id, n) == 0) {
            *ret_store = record.store;
            return 0;
        }
        if (n != strlen(record.name) || memcmp(text, record.name, n) != 0)
            continue;
        if (here || alive == 0)
            *ret_store = record.store;
        alive += here;
        found++;
    }
    if (found == 0)
        api_call_fail(call, REPLICA_E_INVALID,
                      "there is no node \"%.*s\" (`remora cluster members` shows them)", (int)n, text);
    else if (alive > 1 || (alive == 0 && found > 1))
        api_call_fail(
            call, REPLICA_E_INVALID,
            "several nodes are called \"%.*s\": give the store's id (`remora cluster members --json` has it)",
            (int)n, text);
    else
        return 0;
    return REPLICA_E_INVALID;
}

int api_params_get_subject(struct api_call *call)
{
    const struct gossip_volume *volume;
    struct replica_view *view;
    switch (call->method->subject) {
    case API_ON_VOLUME:
        return api_params_get_volume(call, "name", &volume);
    case API_ON_VERSION:
        return api_params_get_version(call, "name", &volume, &call->version);
    case API_ON_VIEW:
        return api_params_get_view(call, &view);
    case API_ON_WRITABLE:
        return api_fs_get_writable_view(call, &view);
    default:
        return 0;
    }
}
