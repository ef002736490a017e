/* One run of gossip/refresh.h, as a call that a voter makes for itself: it lists the origin, and commits the
 * difference.
 *
 * The marker is read before the first key, and each commit requires that no other voter has changed it. So an
 * older listing never replaces a newer one, and two listings never mix. */
#include "backends/origin/lister.h"
#include "gossip/origin_name.h"
#include "gossip/purge.h"
#include "platform/directory/mount.h"
#include "platform/process/log.h"
#include "services/api/api_internal.h"
#include "services/api/origin_refresh.h"
#include "services/api/tree.h"

#include <inttypes.h>
#include <stdlib.h>

#define PART_SIZE                                                                                            \
    (REPLICA_OPS_SIZE_MAX - REPLICA_ENTRY_SIZE_MAX) /* leaves room for the last op and the marker */

/* Opens settle for the last listing after this much silence: before the origin's first answer, and later. */
#define SILENCE_FIRST_MS 4000
#define SILENCE_LATER_MS 15000

struct listing {
    struct api_tree tree; /* first */
    struct gossip_refresh *refresh;
    struct gossip_refresh_run *run;
    struct node_origin_lister lister;
    struct replica_origin_listing marker;
    struct replica_id commit; /* the last one */
    uint64_t commits;
    uint64_t purges_n; /* before the origin was listed */
    uint64_t heard_ms; /* when the origin last sent keys */
    bool is_optional;  /* The volume has a complete listing, and the run only looks for changes. */
    bool is_unchanged, is_given_up;
};

static void free_listing(void *state)
{
    struct listing *listing = state;
    node_origin_lister_close(&listing->lister);
    api_tree_close(&listing->tree);
    gossip_refresh_end(listing->refresh, listing->run);
    free(listing);
}

static int read_marker(struct api_call *call)
{
    struct listing *listing = call->state;
    if (api_call_view(call) == NULL || api_call_replica(call) == NULL || api_call_volume(call) == NULL)
        return REPLICA_E_DELETED;
    call->answer_n = 0;
    return replica_origin_listing(replica_volume_map(api_call_replica(call)),
                                  replica_view_info(api_call_view(call))->options.snapshot, &listing->marker);
}

static bool has_fingerprint(uint64_t medium)
{
    return directory_mount_strip_fingerprint(medium) != medium;
}

/* A new revision is committed even if its files are the same, because downloads name it. */
static int compare_plan(struct listing *listing, struct replica_view *view)
{
    struct replica_origin_plan *plan = &listing->lister.plan;

    int rv = replica_origin_plan_compare(plan, view);
    if (rv == 0 && listing->run->since_ms == GOSSIP_REFRESH_ANY && replica_origin_plan_has_changes(plan))
        rv = replica_origin_plan_omit_purged(plan, view);
    if (rv != 0)
        return rv;

    /* Otherwise a directory that never changes would never get one. Later fingerprints do not count, because
     * voters that name a share differently would replace each other's for ever. */
    const bool is_first_fingerprint =
        has_fingerprint(listing->lister.medium) && !has_fingerprint(listing->marker.medium);

    listing->is_unchanged = listing->is_optional && !is_first_fingerprint &&
                            !replica_origin_plan_has_changes(plan) &&
                            strcmp(plan->revision, listing->marker.revision) == 0;
    return 0;
}

/* On a worker, which also frees the plan, because that takes long. */
static int build_part(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    struct listing *listing = call->state;
    struct replica_origin_plan *plan = &listing->lister.plan;
    int rv = listing->commits == 0 ? compare_plan(listing, target) : 0;
    (void)source;
    if (rv == 0)
        rv = replica_origin_plan_take(plan, PART_SIZE, &listing->tree.ops);
    if (rv != REPLICA_E_AGAIN)
        replica_origin_plan_close(plan);
    if ((rv != 0 && rv != REPLICA_E_AGAIN) || listing->is_unchanged)
        return rv;
    listing->marker.is_complete = rv == 0;
    if (plan->scope[0] == '\0') { /* These describe the whole volume. */
        listing->marker.time_ms = plan->time_ms;
        listing->marker.skipped = plan->counts.skipped;
    }
    listing->marker.medium = listing->lister.medium;
    listing->marker.is_public = listing->lister.is_public;
    strcpy(listing->marker.revision, plan->revision);
    snprintf(listing->tree.message.text, sizeof listing->tree.message.text, "refresh%s%s%s",
             plan->revision[0] != '\0' ? " to " : "", plan->revision, rv == 0 ? "" : " (incomplete)");
    return replica_origin_mark(&listing->marker, &listing->tree.ops, &listing->tree.conditions);
}

static void commit_parts(struct api_call *call)
{
    struct listing *listing = call->state;
    const struct gossip_peer_request reload = {.kind = GOSSIP_PEER_RELOAD, .view = call->view_id};
    API_TASK (call) {
        do {
            API_AWAIT(call, api_tree_read(call, build_part));
            if (listing->is_unchanged)
                return;
            listing->tree.ops.purges_n = listing->purges_n;
            if (call->code == 0)
                API_AWAIT(call, api_task_call(call, api_tree_commit));
            listing->commits += call->code == 0;
            if (call->code != 0 || listing->marker.is_complete)
                return;
            listing->commit = API_ANSWER(call, struct gossip_committed).commit;
            api_tree_close(&listing->tree);
            API_AWAIT(call, api_request_await(call, &reload));
            if (call->code == 0)
                call->code = read_marker(call);
            if (call->code == 0 && !replica_id_equal(&listing->marker.stamp.commit, &listing->commit))
                call->code = REPLICA_E_CONFLICT;
        } while (call->code == 0);
    }
}

/* An empty volume would hide a mistake in its URL, and would capture that URL from a volume with a shorter
 * prefix. */
static int check_first_listing(struct listing *listing, const struct gossip_volume *volume)
{
    const struct gossip_origin *origin = &volume->origin;
    struct node_origin_lister *lister = &listing->lister;
    if (listing->marker.stamp.hlc != 0 || origin->refresh_ms != 0 ||
        lister->plan.counts.objects + lister->plan.counts.skipped > 0)
        return 0;

    const char *cause = "it contains no files; check its spelling";
    if (lister->keys > 0 && origin->include[0] != '\0')
        cause = "no file matches the --include patterns";

    /* Only `volume create` has that option, and the user of a URL has not run it. */
    const char *advice = ". To wait for an upload, create the volume with --refresh";
    if (gossip_origin_name_is_implicit(volume))
        advice = "";

    snprintf(lister->text, sizeof lister->text, "%s%s", cause, advice);
    lister->code = REPLICA_E_NOTFOUND;
    return lister->code;
}

/* Only a complete listing can be amended in a part. */
static void start_lister(struct listing *listing, const struct gossip_volume *volume)
{
    struct gossip_refresh_run *run = listing->run;
    const char *known_revision = "";

    listing->is_optional = run->is_open && listing->marker.is_complete;
    if (listing->is_optional)
        known_revision = listing->marker.revision;
    else
        run->scope[0] = '\0';

    listing->heard_ms = node_now_ms();
    listing->lister.medium = listing->marker.medium;
    listing->lister.is_first = listing->marker.stamp.hlc == 0;
    listing->lister.is_open = run->is_open;
    node_origin_lister_start(&listing->lister, &volume->id, &volume->origin, run->scope, known_revision);
}

/* A run that nobody needs and that has got nothing is given up, so that the next open makes a new attempt. */
static void watch_lister(struct listing *listing)
{
    struct gossip_refresh_run *run = listing->run;
    const uint64_t login_since_ms = listing->lister.login_since_ms;
    const uint64_t keys = listing->lister.keys, now_ms = node_now_ms();

    /* The origin is not silent during a login: it has not been asked yet. */
    if (keys != run->result.keys || login_since_ms != 0)
        listing->heard_ms = now_ms;
    run->result.keys = keys;

    const uint64_t silence_ms = now_ms - listing->heard_ms;
    if (listing->lister.is_done) {
        run->is_stalled = false;
    } else if (login_since_ms != 0) {
        /* A login that hangs must not keep cached files from being read. The run continues meanwhile. */
        run->is_stalled = now_ms - login_since_ms > SILENCE_LATER_MS;
    } else if (listing->lister.has_answered) {
        run->is_stalled = silence_ms > SILENCE_LATER_MS;
    } else if (!listing->is_optional) {
        run->is_stalled = silence_ms > SILENCE_FIRST_MS;
    } else if (silence_ms > SILENCE_FIRST_MS) {
        listing->is_given_up = true;
        node_origin_lister_cancel(&listing->lister);
    }
}

static int judge_lister(struct listing *listing)
{
    struct node_origin_lister *lister = &listing->lister;

    if (lister->code != 0 && listing->is_given_up) {
        lister->code = REPLICA_E_UNAVAILABLE;
        snprintf(lister->text, sizeof lister->text, "the origin has sent no listing within %d s",
                 SILENCE_FIRST_MS / 1000);
    }
    return lister->code == REPLICA_E_CANCELLED ? REPLICA_E_DELETED : lister->code;
}

static void list_and_commit(struct api_call *call)
{
    struct listing *listing = call->state;
    const struct gossip_volume *volume = api_call_volume(call);
    API_TASK (call) {
        API_AWAIT(call, api_view_owner_open(call, (struct replica_view_options){.volume = call->volume_id},
                                            GOSSIP_RELOAD_QUORUM, &call->view_id));
        if (call->code != 0 || (call->code = read_marker(call)) != 0)
            return;
        if (!listing->run->is_open && gossip_refresh_suffices(&listing->marker, listing->run->since_ms))
            return;

        listing->tree.target = call->view_id;
        listing->purges_n = gossip_purge_count_in_view(api_peer(call), api_call_view(call));
        start_lister(listing, volume);
        while (!listing->lister.is_done) {
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));
            watch_lister(listing);
            if (volume == NULL || volume->deleted)
                node_origin_lister_cancel(&listing->lister);
        }
        watch_lister(listing);

        call->code = judge_lister(listing);
        if (call->code == 0 && volume != NULL)
            call->code = check_first_listing(listing, volume);
        if (call->code == 0 && !listing->lister.is_unchanged)
            API_AWAIT(call, api_task_call(call, commit_parts));

        /* The client then asks for a volume with that object alone. */
        if (call->code == 0 && listing->lister.is_object)
            call->code = listing->lister.code = REPLICA_E_NOTDIR;
    }
}

/* A commit that a purge has overtaken is worth another run too. */
static void record_outcome(struct api_call *call)
{
    struct listing *listing = call->state;
    struct gossip_refresh_result *result = &listing->run->result;
    const struct replica_origin_counts *counts = &listing->lister.plan.counts;
    result->code =
        call->code == REPLICA_E_EXPIRED || call->code == REPLICA_E_STALE ? REPLICA_E_CONFLICT : call->code;
    result->commits = listing->commits;
    result->listing = listing->marker;
    result->counts = *counts;
    if (call->code == 0 && listing->lister.is_done) {
        result->freshness = GOSSIP_REFRESH_LISTED;
        result->checked_ms = listing->lister.plan.time_ms;
        memcpy(listing->run->scope, listing->lister.plan.scope, sizeof listing->run->scope);
    }
    snprintf(result->text, sizeof result->text, "%s", listing->lister.text);
    if (call->code != 0 && (call->code != listing->lister.code || result->text[0] == '\0'))
        node_request_reason(call->code, call->answer, call->answer_n, result->text, sizeof result->text);
    if (call->code != 0)
        node_log(NODE_LOG_WARNING, "refresh_failed", "volume=%s error=%s text=\"%s\"", call->volume_name,
                 replica_error_symbol(call->code), result->text);
    else if (result->commits > 0)
        node_log(NODE_LOG_INFO, "refreshed",
                 "volume=%s objects=%" PRIu64 " added=%" PRIu64 " changed=%" PRIu64 " removed=%" PRIu64
                 " skipped=%" PRIu64,
                 call->volume_name, counts->objects, counts->added, counts->changed, counts->removed,
                 counts->skipped);
}

/* The sweep of background.c closes the view. */
static void run_listing(struct api_call *call)
{
    API_TASK (call) {
        API_AWAIT(call, api_task_call(call, list_and_commit));
        record_outcome(call);
        api_call_end(call);
    }
}

int api_origin_listing_begin(void *context, struct gossip_refresh_run *run)
{
    static const struct api_method METHOD = {.name = "volume.refresh"};
    struct node_api *api = context;
    struct listing *listing = calloc(1, sizeof *listing);
    struct api_call *call = listing != NULL ? api_call_new_internal(api, &METHOD) : NULL;
    if (call == NULL) {
        free(listing);
        return REPLICA_E_NOMEM;
    }
    run->result = (struct gossip_refresh_result){.code = REPLICA_E_UNAVAILABLE,
                                                 .text = "the storage node is busy or stopping; try again"};
    listing->refresh = &api->refresh;
    listing->run = run;
    call->state = listing;
    call->free_state = free_listing;
    call->volume_id = run->volume;
    strcpy(call->volume_name, api_call_volume(call)->name);
    api_task_call(call, run_listing);
    return 0;
}
