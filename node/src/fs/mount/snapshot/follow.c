#include "fs/mount/snapshot/follow.h"
#include "fs/mount/snapshot/grow.h"

#include "fs/mount/snapshot/partial.h"
#include "platform/process/log.h"
#include "replica/bookkeeping.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/origin_shown.h"
#include "replica/volume.h"

#include <stdio.h>
#include <string.h>

#define RETRY_MS     1000  /* after a failure, or after a later one if there is a new commit */
#define RETRY_MS_MAX 30000 /* Otherwise the delay doubles up to this. */
/* The kernel caches nothing during a reload. So the mount rests for as long as a reload took, up to this time, before it
 * starts the next one. */
#define REST_MS_MAX 100

static const struct replica_volume *volume_of(const struct node_mount *mount)
{
    return gossip_peer_volume(node_get_peer(mount->node), &mount->origin.volume);
}

/* A mount would warm and invalidate for a state that it cannot show. */
static bool awaits_listing(const struct node_mount *mount, const struct replica_volume *volume)
{
    const uint64_t applied_seq = replica_volume_state(volume)->applied_seq;
    const uint64_t shown_seq = replica_origin_shown_seq(volume, applied_seq);
    return mount->options.version.kind == REPLICA_VIEW_LATEST && shown_seq != applied_seq &&
           shown_seq <= mount->snapshot;
}

/* Commits of the catalog change nothing that a mount shows. */
static bool is_behind(const struct node_mount *mount, const struct replica_volume *volume)
{
    return (replica_bookkeeping_last_commit_seq(volume) > mount->snapshot &&
            !awaits_listing(mount, volume)) ||
           mount_reload_is_needed(mount);
}

/* After a restart, the map is behind the view until the log has been applied again. */
static bool is_ahead_of_map(const struct node_mount *mount, const struct replica_volume *volume)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    const struct replica_volume_state *state = replica_volume_state(volume);
    return mount_reload_is_needed(mount)
               ? !replica_vector_covers(&state->applied, &replica_view_info(view)->options.vector)
               : state->applied_seq < mount->snapshot;
}

static bool is_held(const struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    return view != NULL && (replica_view_info(view)->options.flags & REPLICA_VIEW_HELD) != 0;
}

static void wake_at(struct node_mounts *mounts, uint64_t at_ms)
{
    if (at_ms >= mounts->follow_at_ms || mounts->is_stopped)
        return;
    mounts->follow_at_ms = at_ms;
    node_loop_timer_set(mounts->follow_timer, at_ms);
}

void mount_follow_wake(struct node_mount *mount)
{
    if (mount->options.follow != NODE_MOUNT_FOLLOW_OFF)
        wake_at(mount->mounts, 0);
}

/* Warming only fetches differences, so a mount with `warm` has to fill its first version, and any that it was moved to. */
static bool lacks_data(const struct node_mount *mount)
{
    return mount->options.follow == NODE_MOUNT_FOLLOW_WARM &&
           !(mount->follow.fill.has_ended && mount->follow.fill.seq == mount->snapshot);
}

static void note_filled(struct node_mount *mount)
{
    struct mount_follow *follow = &mount->follow;

    follow->fill.has_ended = true;
    follow->fill.seq = mount->snapshot;
    follow->fill.retry_ms = 0;
    follow->fill.problem[0] = '\0';
}

static uint64_t next_delay_ms(uint64_t last_ms)
{
    return last_ms == 0 ? RETRY_MS : replica_min(2 * last_ms, RETRY_MS_MAX);
}

/* The end of a round */

static void stall(struct node_mount *mount, const char *reason)
{
    struct mount_follow *follow = &mount->follow;
    follow->phase = FOLLOW_IDLE;
    follow->failed_ms = node_now_ms();
    follow->failed_tree = follow->tree;
    follow->retry_ms = next_delay_ms(follow->retry_ms);
    follow->next_ms = follow->failed_ms + follow->retry_ms;
    if (strncmp(follow->problem, reason, sizeof follow->problem - 1) != 0) {
        snprintf(follow->problem, sizeof follow->problem, "%s", reason);
        node_log(NODE_LOG_WARNING, "follow_stalled",
                 "path=\"%s\" volume=%s text=\"%s; the mount keeps its current version and tries again\"",
                 mount->path, mount->volume_name, follow->problem);
    }
    mount_follow_warm_end(mount);
}

static void recover(struct node_mount *mount)
{
    if (mount->follow.problem[0] != '\0')
        node_log(NODE_LOG_INFO, "follow_resumed", "path=\"%s\" volume=%s", mount->path, mount->volume_name);
    mount->follow.problem[0] = '\0';
    mount->follow.retry_ms = 0;
}

/* After a reload that did not move the snapshot, files that still wait for their proof are left to the next tick. */
static void on_reloaded(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    struct mount_follow *follow = &mount->follow;
    const uint64_t now_ms = node_now_ms(), took_ms = now_ms - follow->began_ms;
    char reason[sizeof follow->problem];
    (void) final;
    follow->phase = FOLLOW_IDLE;
    mount_follow_warm_end(mount);
    if (mount->mounts->is_stopped || mount->state == MOUNT_GONE)
        return;
    if (code != 0) {
        node_request_reason(code, result, n, reason, sizeof reason);
        stall(mount, reason);
        return;
    }
    node_mounts_reloaded(mount->mounts, &mount->origin.view, result, n);
    follow->fill.problem[0] = '\0'; /* It was that of the last version. */
    if (follow->fill.is_carried)
        note_filled(mount);
    recover(mount);
    follow->next_ms = now_ms + (took_ms < REST_MS_MAX ? took_ms : REST_MS_MAX);
    follow->grow_ms = mount->snapshot == follow->from_seq ? now_ms + RETRY_MS : 0;
    wake_at(mount->mounts, follow->next_ms);
}

/* A round */

static void reload(struct node_mount *mount, const struct gossip_snapshot *target)
{
    mount->follow.phase = FOLLOW_RELOADING;
    mount->follow.began_ms = node_now_ms();
    mount->follow.from_seq = mount->snapshot;
    mount->follow.fill.is_carried = mount->follow.warming != NULL && !lacks_data(mount);
    if (mount_reload_local(mount, target, on_reloaded) != 0)
        stall(mount, replica_error_text(REPLICA_E_NOMEM));
}

/* The round starts over if the view was held meanwhile, or if parts of the target have been swept. */
static void on_warmed(struct node_mount *mount, int code, const char *reason)
{
    const struct replica_volume *volume = volume_of(mount);
    if (code != 0) {
        stall(mount, reason);
    } else if (volume == NULL || is_held(mount) ||
               mount->follow.target.apply_seq < replica_volume_state(volume)->swept_seq) {
        mount->follow.phase = FOLLOW_IDLE;
        mount_follow_warm_end(mount);
        mount_follow_wake(mount);
    } else {
        reload(mount, &mount->follow.target);
    }
}

/* A reload would fail too, but only after the kernel has been made to check every name. */
static bool check_tag(struct node_mount *mount, const struct replica_volume *volume)
{
    const char *name = mount->options.version.text;
    char reason[REPLICA_TAG_NAME_MAX + 32];
    if (mount->options.version.kind != REPLICA_VIEW_TAG ||
        replica_slice_find_tree(replica_volume_map(volume), replica_volume_state(volume)->applied_seq, name,
                                &mount->follow.tree) != REPLICA_E_NOTFOUND)
        return true;
    snprintf(reason, sizeof reason, "the tag %s was deleted", name);
    stall(mount, reason);
    return false;
}

static void fix_target(struct node_mount *mount)
{
    const struct replica_volume_state *state = replica_volume_state(volume_of(mount));
    mount->follow.target =
        (struct gossip_snapshot){.apply_seq = state->applied_seq, .vector = state->applied};
}

/* A mount that has lost its snapshot cannot be read, so it does not wait. */
static void warm_and_reload(struct node_mount *mount)
{
    if (mount->options.follow != NODE_MOUNT_FOLLOW_WARM || mount_reload_is_needed(mount)) {
        if (mount_partial_view(mount) == NULL)
            reload(mount, NULL);
        else
            on_warmed(mount, 0, NULL);
        return;
    }
    mount->follow.phase = FOLLOW_WARMING;
    if (mount_follow_warm_begin(mount, mount->follow.target.apply_seq, on_warmed) != 0)
        stall(mount, replica_error_text(REPLICA_E_NOMEM));
}

/* Returns false if the round is over. The mount was kept for a request. */
static bool resume_round(struct node_mount *mount, int code, const uint8_t *result, size_t n)
{
    const bool is_live = !mount->mounts->is_stopped && mount->state == MOUNT_LIVE && volume_of(mount) != NULL;
    char reason[sizeof mount->follow.problem];
    mount->follow.phase = FOLLOW_IDLE;
    if (is_live && code != 0) {
        node_request_reason(code, result, n, reason, sizeof reason);
        stall(mount, reason);
    }
    mounts_let_go(mount);
    return is_live && code == 0;
}

static void await_layer(struct node_mount *mount, struct gossip_peer_request request, node_answer_fn answer)
{
    request.view = mount->origin.view;
    mount->follow.phase = FOLLOW_RELOADING;
    mounts_keep(mount);
    node_request(mount->node, &request, answer, mount);
}

static void on_next_layer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    if (final && resume_round(mount, code, result, n) && !is_held(mount))
        warm_and_reload(mount);
}

/* The tag may move again meanwhile, to a tree that this node cannot read yet. */
static void await_next_layer(struct node_mount *mount)
{
    fix_target(mount);
    await_layer(mount,
                (struct gossip_peer_request){.kind = GOSSIP_PEER_RELOAD,
                                             .mode = GOSSIP_RELOAD_LOCAL,
                                             .stays = true,
                                             .up_to = &mount->follow.target},
                on_next_layer);
}

/* A layer that has expired must not keep the mount from moving on. */
static void on_shown_layer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    if (final && resume_round(context, code == REPLICA_E_STALE ? 0 : code, result, n))
        await_next_layer(context);
}

/* Warming compares two trees, so partial layers are completed first: the one that is shown, and that of a tag's new tree. */
static void begin_round(struct node_mount *mount, const struct replica_volume *volume)
{
    if (!check_tag(mount, volume))
        return;
    fix_target(mount);
    if (mount_partial_view(mount) == NULL)
        warm_and_reload(mount);
    else if (mount->options.follow == NODE_MOUNT_FOLLOW_WARM)
        await_layer(mount, (struct gossip_peer_request){.kind = GOSSIP_PEER_NAMES, .needs_whole = true},
                    on_shown_layer);
    else
        await_next_layer(mount);
}

/* Filling */

/* A failure does not stop the rounds. The next version may be smaller, or may lack the file that cannot be fetched. */
static void on_filled(struct node_mount *mount, int code, const char *reason)
{
    struct mount_follow *follow = &mount->follow;

    if (code != 0) {
        follow->fill.retry_ms = next_delay_ms(follow->fill.retry_ms);
        follow->fill.next_ms = node_now_ms() + follow->fill.retry_ms;
        snprintf(follow->fill.problem, sizeof follow->fill.problem, "%s", reason);
    } else if (mount->snapshot == follow->from_seq) { /* Otherwise `remora reload` has moved the mount. */
        note_filled(mount);
    }

    follow->phase = FOLLOW_IDLE;
    mount_follow_warm_end(mount);
}

static void fetch_all(struct node_mount *mount)
{
    mount->follow.phase = FOLLOW_FILLING;
    mount->follow.from_seq = mount->snapshot;
    if (mount_follow_warm_fill(mount, on_filled) != 0)
        on_filled(mount, REPLICA_E_NOMEM, replica_error_text(REPLICA_E_NOMEM));
}

static void on_layer_to_fill(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    if (final && resume_round(context, code, result, n))
        fetch_all(context);
}

static void begin_filling(struct node_mount *mount)
{
    if (mount_partial_view(mount) == NULL)
        fetch_all(mount);
    else
        await_layer(mount, (struct gossip_peer_request){.kind = GOSSIP_PEER_NAMES, .needs_whole = true},
                    on_layer_to_fill);
}

/* What has arrived stays, so the next attempt continues there. */
static void interrupt_filling(struct node_mount *mount)
{
    mount->follow.phase = FOLLOW_IDLE;
    mount_follow_warm_end(mount);
}

/* The subscription */

/* After a final answer, the next tick subscribes again. Digests deliver the commits until then. */
static void on_news(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    struct mount_follow *follow = &mount->follow;
    (void)code;
    (void)result;
    (void)n;
    if (final) {
        follow->request = 0;
        return;
    }
    if (follow->retry_ms > RETRY_MS)
        follow->next_ms = follow->failed_ms + RETRY_MS;
    mount_follow_wake(mount);
}

/* Returns whether a round or the filling has begun. */
static bool advance(struct node_mount *mount, uint64_t now_ms)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FOLLOW, .volume = mount->origin.volume};
    const struct replica_volume *volume = volume_of(mount);
    struct mount_follow *follow = &mount->follow;
    if (follow->request == 0)
        follow->request = node_request(mount->node, &request, on_news, mount);
    follow->is_held = is_held(mount);

    /* A switch must not wait for the files that the new version may not have any more. */
    if (follow->phase == FOLLOW_FILLING && volume != NULL && !follow->is_held && is_behind(mount, volume))
        interrupt_filling(mount);
    if (follow->phase != FOLLOW_IDLE || volume == NULL || follow->is_held || mount_partial_is_ahead(mount) ||
        is_ahead_of_map(mount, volume))
        return false;

    const bool needs_round =
        is_behind(mount, volume) || (now_ms >= follow->grow_ms && mount_grow_is_due(mount));
    const bool needs_filling = lacks_data(mount) && now_ms >= follow->fill.next_ms;
    if (!needs_round)
        recover(mount);
    if (!needs_round && !needs_filling)
        return false;

    if (now_ms < follow->next_ms) {
        wake_at(mount->mounts, follow->next_ms);
        return false;
    }

    if (needs_round)
        begin_round(mount, volume);
    else
        begin_filling(mount);
    return true;
}

/* A round begins by reading its commits, which may take 10 ms. So only one mount begins in each step of the loop, and the
 * next step continues behind it, lest a steady stream of commits starve the last mounts. */
void mount_follow_run(void *context)
{
    struct node_mounts *mounts = context;
    const uint64_t now_ms = node_now_ms();
    const size_t first = mounts->follow_next;
    size_t position = 0;

    mounts->follow_at_ms = UINT64_MAX;
    mounts->follow_next = 0;
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (position++ < first || mounts->is_stopped || mount->options.follow == NODE_MOUNT_FOLLOW_OFF ||
            mount->state != MOUNT_LIVE)
            continue;

        if (advance(mount, now_ms)) {
            mounts->follow_next = position;
            break;
        }
    }

    /* The mounts that were left out may be due, or may need the timer for later. */
    if (first > 0 || mounts->follow_next > 0)
        wake_at(mounts, 0);
}

void mount_follow_stop(struct node_mount *mount)
{
    if (mount->follow.request != 0)
        node_request_cancel(mount->node, mount->follow.request);
    mount->follow.request = 0;
    if (mount->follow.phase == FOLLOW_WARMING || mount->follow.phase == FOLLOW_FILLING)
        mount->follow.phase = FOLLOW_IDLE;
    mount_follow_warm_end(mount);
}

static const char *name_state(const struct node_mount *mount, const char *problem)
{
    const struct replica_volume *volume = volume_of(mount);

    if (mount->options.follow == NODE_MOUNT_FOLLOW_OFF)
        return "";
    if (is_held(mount))
        return "held";
    if (problem[0] != '\0')
        return "stalled";
    if (mount->follow.phase == FOLLOW_WARMING || lacks_data(mount))
        return "warming";
    return volume != NULL && is_behind(mount, volume) ? "reloading" : "current";
}

void mount_follow_describe(const struct node_mount *mount, struct node_mount_info *info)
{
    const struct mount_follow *follow = &mount->follow;

    info->follow_problem = follow->problem[0] != '\0' ? follow->problem : follow->fill.problem;
    info->follow_state = name_state(mount, info->follow_problem);
    info->lacks_data = lacks_data(mount);

    /* The problem of another tree says nothing about this round. */
    if (follow->phase == FOLLOW_WARMING)
        info->is_warming =
            follow->problem[0] == '\0' || !replica_id_equal(&follow->tree, &follow->failed_tree);
    else
        info->is_warming = info->lacks_data && info->follow_problem[0] == '\0';
}
