/* volume.refresh: asks a voter to list the origin, or the path that a URL has named. The listing continues if
 * the client goes. */
#include "services/api/origin_refresh.h"

#include "gossip/origin.h"
#include "gossip/origin_name.h"
#include "platform/process/log.h"
#include "replica/number.h"
#include "replica/plural.h"
#include "services/api/api_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AGE_TEXT     32
#define WARNING_TEXT 2048

struct refreshing {
    struct gossip_refresh_call ask;
    uint64_t told_keys, progress_ms;
    struct api_path path;
    bool is_required; /* The path must exist. */
    struct replica_id view;
    char warning[WARNING_TEXT];

    /* of a refresh, while it covers the other volumes */
    struct gossip_refresh_result own;
    struct replica_id other; /* They are visited in the order of their ids. */
    uint64_t covered_n, missed_n;
};

static void free_refreshing(void *state)
{
    gossip_rpc_close(&((struct refreshing *)state)->ask.rpc);
    free(state);
}

static uint64_t listed_ms(const struct gossip_refresh_result *result)
{
    return replica_max(result->listing.time_ms, result->checked_ms);
}

static void reply_listed(struct api_call *call, struct refreshing *state)
{
    struct gossip_refresh_result *result = &state->ask.result;
    struct api_pack *out = &call->result;
    api_pack_uint(out, "listed_ms", listed_ms(result));
    if (api_pack_has(out, "warning", state->warning[0] != '\0'))
        api_pack_cstr(out, "warning", state->warning);
    if (api_pack_has(out, "revision", result->listing.revision[0] != '\0'))
        api_pack_cstr(out, "revision", result->listing.revision);
    api_pack_bool(out, "public", result->listing.is_public);
    api_pack_uint(out, "commits", result->commits);
    api_pack_uint(out, "objects", result->counts.objects);
    api_pack_uint(out, "added", result->counts.added);
    api_pack_uint(out, "changed", result->counts.changed);
    api_pack_uint(out, "removed", result->counts.removed);
    api_pack_uint(out, "skipped", result->counts.skipped);
    api_pack_uint(out, "covered", state->covered_n);
    api_pack_list(out, "examples");
    for (char *rest = result->text, *line; line = strsep(&rest, "\n"), rest != NULL;)
        api_pack_cstr(out, NULL, line);
    api_pack_end(out);
    api_call_reply(call);
}

static void fail_unlisted(struct api_call *call, const struct gossip_refresh_call *ask)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const char *url = volume != NULL ? volume->origin.url : call->volume_name;
    const int code = ask->result.code;
    struct gossip_member_record voter;
    if (gossip_member_find(gossip_peer_member(api_peer(call)), &ask->voter, &voter))
        api_call_fail(call, code == REPLICA_E_MALFORMED ? REPLICA_E_ORIGIN : code,
                      "node %s cannot list %s: %s", voter.name, url, ask->result.text);
    else
        api_call_fail(call, code, "no storage node of %s has answered in time; see `remora cluster status`",
                      url);
}

/* Without an explicit timeout, the call waits for the voter's result, which names the cause. */
static bool report_progress(struct api_call *call, struct refreshing *state)
{
    if (state->told_keys != state->ask.keys) {
        state->told_keys = state->ask.keys;
        state->progress_ms = node_now_ms();
        api_call_progress_now(call, state->ask.keys, 0);
    }
    api_call_step(call);
    return call->timeout_ms == 0 || node_now_ms() <= state->progress_ms + call->timeout_ms;
}

/* The question is still running afterwards if the call's timeout has passed. */
static void await_answer(struct api_call *call)
{
    struct refreshing *state = call->state;
    API_TASK (call) {
        state->progress_ms = node_now_ms();
        while (gossip_rpc_is_running(&state->ask.rpc) && report_progress(call, state))
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));
    }
}

static void fail_asking(struct api_call *call, const struct refreshing *state)
{
    if (!gossip_rpc_is_running(&state->ask.rpc)) {
        fail_unlisted(call, &state->ask);
        return;
    }

    api_call_fail(call, REPLICA_E_UNAVAILABLE,
                  "the listing of volume %s has made no progress in time, and may still finish; see the "
                  "storage nodes' logs, or raise the timeout",
                  call->volume_name);
}

/* Opening a URL */

/* The voter's clock may be ahead of this one. */
static void format_age(const struct gossip_refresh_result *result, char ret_text[AGE_TEXT])
{
    static const struct {
        unsigned long long seconds;
        char name;
    } UNITS[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
    const unsigned long long age_s = replica_max(replica_excess(node_wall_ms(), listed_ms(result)) / 1000, 1);
    size_t i = 0;

    while (age_s < UNITS[i].seconds)
        i++;
    snprintf(ret_text, AGE_TEXT, "%llu%c", age_s / UNITS[i].seconds, UNITS[i].name);
}

/* An origin that says that the prefix or the revision does not exist, or is an object, is not down. */
static bool can_use_last_listing(const struct gossip_refresh_result *result)
{
    return result->listing.is_complete && result->code != REPLICA_E_NOTFOUND &&
           result->code != REPLICA_E_NOTDIR && result->code != REPLICA_E_DELETED;
}

static void warn_of_age(const struct gossip_volume *volume, struct refreshing *state)
{
    const struct gossip_refresh_result *result = &state->ask.result;
    const char *url = volume->origin.url;
    char age[AGE_TEXT];

    if (!result->listing.is_complete || (result->code == 0 && result->freshness == GOSSIP_REFRESH_LISTED))
        return;

    format_age(result, age);
    if (result->code != 0) {
        const char *reason = result->text[0] != '\0' ? result->text : "no storage node has answered in time";

        snprintf(state->warning, sizeof state->warning,
                 "%s is shown as it was listed %s ago, because a new listing has failed: %s", url, age,
                 reason);
    } else if (result->freshness == GOSSIP_REFRESH_REUSED) {
        snprintf(
            state->warning, sizeof state->warning,
            "%s has more than %d keys, so it is shown as it was listed %s ago; `remora refresh %s` lists "
            "it now",
            url, GOSSIP_REFRESH_KEYS_FRESH, age, volume->name);
    } else {
        snprintf(state->warning, sizeof state->warning,
                 "volume %s shows %s as it was listed %s ago; `remora refresh %s` lists it now", volume->name,
                 url, age, volume->name);
    }
}

static void fail_missing(struct api_call *call, const struct refreshing *state)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const char *url = volume != NULL ? volume->origin.url : call->volume_name;
    const char *slash = state->path.path.size > 0 ? "/" : "";
    const char *advice = state->warning[0] != '\0' ? state->warning : "check its spelling";
    const char *skipped = state->ask.result.text;

    if (skipped[0] != '\0')
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "%s%s%s contains no files; %s. The listing has skipped a key: %.*s", url, slash,
                      state->path.text, advice, (int)strcspn(skipped, "\n"), skipped);
    else
        api_call_fail(call, REPLICA_E_NOTFOUND, "%s%s%s contains no files; %s", url, slash, state->path.text,
                      advice);
}

/* A repository can be empty, but a prefix exists only through its keys. */
static bool is_root_missing(const struct gossip_refresh_result *result)
{
    return result->freshness == GOSSIP_REFRESH_LISTED && result->listing.revision[0] == '\0' &&
           result->keys == 0;
}

/* Any other error of the view is left to the client, which opens its own. */
static void require_path(struct api_call *call)
{
    struct refreshing *state = call->state;
    const struct replica_view_options options = {
        .volume = call->volume_id, .sub = state->path.path, .flags = REPLICA_VIEW_READ_ONLY, .is_lazy = true};
    API_TASK (call) {
        if (state->path.path.size == 0) {
            if (is_root_missing(&state->ask.result) && gossip_origin_name_is_implicit(api_call_volume(call)))
                fail_missing(call, state);
            return;
        }

        API_AWAIT(call, api_view_owner_open(call, options, GOSSIP_RELOAD_QUORUM, &state->view));
        struct replica_view *view = api_view(call, &state->view);
        const bool is_missing =
            call->code == 0 && view != NULL && replica_view_lookup_sub(view) == REPLICA_E_NOTFOUND;
        api_view_owner_drop(call, &state->view);
        if (is_missing)
            fail_missing(call, state);
    }
}

static void open_path(struct api_call *call)
{
    struct refreshing *state = call->state;
    struct gossip_refresh_result *result = &state->ask.result;
    const struct gossip_volume *volume = api_call_volume(call);
    API_TASK (call) {
        if (state->path.path.size > REPLICA_ORIGIN_KEY_MAX) {
            fail_missing(call, state);
            return;
        }

        api_origin_mounts_report_reads(call->api);
        gossip_refresh_open(&call->api->refresh, &state->ask, &call->volume_id, state->path.text,
                            call->timeout_ms);
        API_AWAIT(call, api_task_call(call, await_answer));
        if (result->code != 0 && !can_use_last_listing(result)) {
            fail_asking(call, state);
            return;
        }
        if (volume != NULL)
            warn_of_age(volume, state);
        gossip_rpc_close(&state->ask.rpc);

        /* A named volume that has no listing gets its first one. */
        if (state->is_required && !result->listing.is_complete) {
            gossip_refresh_ask(&call->api->refresh, &state->ask, &call->volume_id, GOSSIP_REFRESH_ANY,
                               call->timeout_ms);
            API_AWAIT(call, api_task_call(call, await_answer));
            if (result->code != 0) {
                fail_asking(call, state);
                return;
            }
        }

        if (result->code != 0)
            result->text[0] = '\0'; /* It has no examples. */
        if (state->is_required)
            API_AWAIT(call, api_task_call(call, require_path));
        reply_listed(call, state);
    }
}

/* The other volumes that show a refreshed URL */

/* The path of the URL within the origin, or NULL. */
static const char *find_path(const struct gossip_origin *origin, const char *url)
{
    const size_t n = strlen(origin->url);

    if (strncmp(url, origin->url, n) != 0)
        return NULL;
    if (url[n] == '/')
        return url + n + 1;
    return url[n] == '\0' ? "" : NULL;
}

/* The part of `other` that the refresh of `volume` has to cover, or NULL. */
static const char *find_overlap(const struct api_call *call, const struct gossip_volume *volume,
                                const struct gossip_volume *other)
{
    if (other == volume || other->deleted || !gossip_origin_name_is_implicit(other))
        return NULL;
    if (strcmp(other->origin.endpoint, volume->origin.endpoint) != 0)
        return NULL;
    if (!api_may(call, other->name, NODE_RIGHT_READ))
        return NULL;

    if (find_path(&volume->origin, other->origin.url) != NULL)
        return "";
    return find_path(&other->origin, volume->origin.url);
}

/* Asks about the next such volume. False: there is none. */
static bool recheck_next(struct api_call *call, struct refreshing *state)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_volume *volume = api_call_volume(call), *next = NULL;

    for (size_t i = 0; volume != NULL && i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *other = gossip_control_volume_at(control, i);

        if (replica_id_compare(&other->id, &state->other) <= 0)
            continue;
        if (next != NULL && replica_id_compare(&other->id, &next->id) > 0)
            continue;
        if (find_overlap(call, volume, other) != NULL)
            next = other;
    }
    if (next == NULL)
        return false;

    state->other = next->id;
    gossip_rpc_close(&state->ask.rpc);
    gossip_refresh_recheck(&call->api->refresh, &state->ask, &next->id, find_overlap(call, volume, next),
                           call->timeout_ms);
    return true;
}

/* A volume without a listing shows nothing old, nor does a URL that has become an object. */
static void note_recheck(const struct api_call *call, struct refreshing *state)
{
    const struct gossip_volume *other =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &state->other);
    const struct gossip_refresh_result *result = &state->ask.result;
    const char *reason = result->text;

    if (result->code == 0 && result->freshness == GOSSIP_REFRESH_LISTED) {
        state->covered_n++;
        return;
    }
    if (other == NULL || other->deleted || result->code == REPLICA_E_NOTDIR)
        return;
    if (result->code == REPLICA_E_NOTFOUND && !result->listing.is_complete)
        return;

    if (result->code == 0)
        reason = "its storage nodes run an earlier release";
    else if (reason[0] == '\0')
        reason = "no storage node has answered in time";
    state->missed_n++;
    snprintf(state->warning, sizeof state->warning,
             "%llu other %s may still show an earlier listing of these files; `remora refresh %s` lists %s, "
             "which has failed now: %s",
             (unsigned long long)state->missed_n, replica_plural(state->missed_n, "volume", "volumes"),
             other->name, other->origin.url, reason);
}

/* They are listed as for an open, so only a volume's own refresh restores what was purged in it. */
static void cover_others(struct api_call *call)
{
    struct refreshing *state = call->state;

    API_TASK (call) {
        state->own = state->ask.result;
        while (recheck_next(call, state)) {
            API_AWAIT(call, api_task_call(call, await_answer));
            note_recheck(call, state);
        }

        gossip_rpc_close(&state->ask.rpc);
        state->ask.result = state->own;
    }
}

void api_origin_refresh(struct api_call *call)
{
    struct refreshing *state = api_call_state(call, sizeof *state, free_refreshing);
    bool if_missing = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("if_missing", &if_missing), API_PATH("path", &state->path),
                       API_BOOL("required", &state->is_required)) != 0 ||
            (!if_missing && api_need(call, call->volume_name, NODE_RIGHT_WRITE) != 0))
            return;
        if (!gossip_origin_is(api_call_volume(call))) {
            api_call_fail(
                call, REPLICA_E_REFUSED,
                "volume %s has no origin to list; `remora reload` shows its newest commits in a mount",
                call->volume_name);
            return;
        }

        if (if_missing && api_params_has(call, "path")) {
            API_AWAIT(call, api_task_call(call, open_path));
            return;
        }

        gossip_refresh_ask(&call->api->refresh, &state->ask, &call->volume_id,
                           if_missing ? GOSSIP_REFRESH_ANY : GOSSIP_REFRESH_NEW, call->timeout_ms);
        API_AWAIT(call, api_task_call(call, await_answer));
        if (state->ask.result.code != 0) {
            fail_asking(call, state);
            return;
        }

        if (!if_missing)
            API_AWAIT(call, api_task_call(call, cover_others));
        reply_listed(call, state);
    }
}
