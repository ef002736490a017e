/* The reload of a mounted view.
 *
 *   CATCHING_UP ──▸ QUEUED ──▸ PREPARING ──▸ MOVING ──▸ answered
 *
 *   CATCHING_UP  The peer applies what the voters have. The view stays as it is.
 *   QUEUED       One reload of a mount goes on at a time. The target is the volume's state when its turn comes.
 *   PREPARING    Programs still see the old snapshot, but nothing may be cached any more, and the kernel drops the names
 *                and attributes that differ in the target. Before that, the mount of a tag compares the trees (changes.h),
 *                and a following mount finds the open files that grow (grow.h).
 *   MOVING       The view moves to the target.
 *
 * Invariant: when the snapshot moves, the kernel has cached nothing that the move changes. Every program therefore sees
 * all of the reload at the same instant. A second invalidation follows the move, because local edits during PREPARING may
 * have changed what differs. */
#include "fs/mount/kernel/cache.h"
#include "fs/mount/snapshot/changes.h"
#include "fs/mount/snapshot/follow.h"
#include "fs/mount/snapshot/grow.h"
#include "fs/mount/snapshot/outdated.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"

#include "fs/mount/snapshot/partial.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/origin_shown.h"
#include "replica/view_shown.h"
#include "replica/view_snapshot.h"
#include "replica/volume.h"

#include <assert.h>
#include <stdlib.h>

/* The loop reads the commits of a reload up to these limits, which takes some 10 ms. Beyond them a worker checks every
 * known name instead. */
#define COMMITS_MAX 1000
#define OPS_MAX     20000

struct mount_reload {
    struct replica_link link;
    struct node_mount *mount; /* kept */
    uint64_t token;           /* of the caller's request … */
    node_answer_fn answer;    /* … or, for a reload of the mount's own, what is called with the mount */
    bool has_target;          /* It was given, and is not the newest state. */
    enum { RELOAD_CATCHING_UP, RELOAD_QUEUED, RELOAD_PREPARING, RELOAD_MOVING } state;
    struct gossip_snapshot target;
    struct replica_buffer numbers; /* of the inodes that the reload may change … */
    bool is_everything;            /* … or any */
    uint64_t moved_directories;    /* mount_inodes.moved_directories when `numbers` was made */
    struct replica_buffer linked;  /* the link objects to which other writers have given names */
};

static const struct replica_volume *volume_of(const struct node_mount *mount)
{
    return gossip_peer_volume(node_get_peer(mount->node), &mount->origin.volume);
}

bool mount_reload_is_needed(const struct node_mount *mount)
{
    return replica_view_snapshot_is_lost(replica_view_find(mounts_views(mount->mounts), &mount->origin.view));
}

/* What may change */

void mount_reload_note_link(const struct node_mount *mount, const struct replica_op *op,
                            struct replica_buffer *objects)
{
    if (op->tombstone || op->entry.kind != REPLICA_KIND_LINK || replica_tag_is_reserved(op->path))
        return;

    const uint64_t object = mount_attributes_hash_object(&mount->origin.volume, &op->entry.object);
    (void)replica_buffer_append(objects, &object, sizeof object);
}

struct finding {
    struct mount_reload_visitor visitor;
    struct mount_reload *reload;
    struct replica_id own[REPLICA_VIEW_OWN_MAX]; /* the commits that the view shows besides its snapshot */
    size_t own_n;
};

/* Whether the mount may already show the visited commit, which then must not move a ctime. */
static bool may_be_shown(const struct finding *finding)
{
    /* A full list may lack older commits, and the log does not say which commits a layer has. */
    if (finding->own_n == REPLICA_VIEW_OWN_MAX || mount_partial_view(finding->reload->mount) != NULL)
        return true;

    for (size_t i = 0; i < finding->own_n; i++)
        if (replica_id_equal(&finding->own[i], &finding->visitor.commit))
            return true;
    return false;
}

static int add_op(void *context, const struct replica_op *op)
{
    const struct finding *finding = context;
    struct mount_reload *reload = finding->reload;
    struct node_mount *mount = reload->mount;
    const struct replica_path sub = mount->options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    struct replica_path below = {"", 0}; /* A change outside the sub-path may be one of its root. */
    const struct replica_id *object = op->target == REPLICA_TARGET_OBJECT ? &op->object : &op->entry.object;
    if (op->target == REPLICA_TARGET_OBJECT || op->entry.kind == REPLICA_KIND_LINK)
        mount_inodes_cached_object(
            &mount->inodes, mount_attributes_hash_object(&mount->origin.volume, object), &reload->numbers);
    if (op->entry.kind == REPLICA_KIND_LINK && !may_be_shown(finding))
        mount_reload_note_link(mount, op, &reload->linked);
    if (op->target == REPLICA_TARGET_OBJECT || replica_tag_is_reserved(op->path))
        return 0;
    if (replica_path_is_below(op->path, sub))
        below = (struct replica_path){op->path.text + skipped, op->path.size - skipped};
    mount_inodes_cached_path(&mount->inodes, below, &reload->numbers);
    return 0;
}

/* Errors: TOOBIG (more than *ops_left), and those of a commit that is no longer in the log. */
static int visit_commit(const struct node_mount *mount, uint64_t apply_seq, uint64_t *ops_left,
                        struct mount_reload_visitor *visitor)
{
    struct replica_buffer record, ops;
    struct replica_delta delta;
    struct replica_dot dot;
    const uint8_t *list;
    size_t n;
    const struct replica_volume *volume = volume_of(mount);
    int rv = replica_volume_at(volume, apply_seq, &dot);
    replica_buffer_init(&record);
    replica_buffer_init(&ops);
    if (rv == 0)
        rv = replica_volume_read(volume, &dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);
    if (rv == 0 && delta.op_count > *ops_left)
        rv = REPLICA_E_TOOBIG;
    if (rv == 0) {
        *ops_left -= delta.op_count;
        visitor->commit = delta.commit;
        rv = replica_delta_ops(&delta, node_get_contents(mount->node), &ops, &list, &n);
    }
    if (rv == 0)
        rv = replica_ops_each(list, n, visitor->visit, visitor->context);
    replica_buffer_close(&record);
    replica_buffer_close(&ops);
    return rv;
}

bool mount_reload_each_op(const struct node_mount *mount, uint64_t after,
                          struct mount_reload_visitor *visitor)
{
    const struct replica_volume *volume = volume_of(mount);
    const uint64_t before = visitor->visited > mount->snapshot ? visitor->visited : mount->snapshot;
    uint64_t ops_left = OPS_MAX;
    if (volume == NULL || after < before || after - before > COMMITS_MAX ||
        (after > before && before < replica_volume_state(volume)->base_seq))
        return false;
    for (uint64_t seq = before + 1; seq <= after; seq++)
        if (visit_commit(mount, seq, &ops_left, visitor) != 0)
            return false;
    return true;
}

/* Commits do not change the tree of a tag. Once the tag has moved, any path may differ. */
static bool has_tag_moved(const struct mount_reload *reload, const struct replica_volume *volume)
{
    const struct replica_map *map = replica_volume_map(volume);
    const char *name = reload->mount->options.version.text;
    const struct replica_view *view =
        replica_view_find(mounts_views(reload->mount->mounts), &reload->mount->origin.view);
    struct replica_id before, after;
    struct replica_path below;
    return view == NULL || !replica_tag_of_tree(replica_view_info(view)->options.sub, &before, &below) ||
           replica_slice_find_tree(map, reload->target.apply_seq, name, &after) != 0 ||
           !replica_id_equal(&before, &after);
}

static void find_changes(struct mount_reload *reload, const struct replica_volume *volume)
{
    const struct replica_view *view =
        replica_view_find(mounts_views(reload->mount->mounts), &reload->mount->origin.view);
    struct finding finding = {.visitor = {.visit = add_op, .context = &finding}, .reload = reload};

    if (view != NULL) {
        finding.own_n = replica_view_shown_own(view, finding.own);

        /* The volume can have a commit before the view has learned its outcome. */
        const struct replica_view_info *info = replica_view_info(view);
        if (info->commit != REPLICA_COMMIT_NONE && finding.own_n < REPLICA_VIEW_OWN_MAX)
            finding.own[finding.own_n++] = info->commit_id;
    }

    if (mount_reload_is_needed(reload->mount))
        reload->is_everything = true;
    else if (reload->mount->options.version.kind == REPLICA_VIEW_TAG)
        reload->is_everything = has_tag_moved(reload, volume);
    else
        reload->is_everything |=
            !mount_reload_each_op(reload->mount, reload->target.apply_seq, &finding.visitor);
}

static bool has_commit(const struct replica_volume *volume, const struct replica_vector *vector,
                       const struct replica_id *commit, const struct replica_dot *dot)
{
    struct replica_dot found;
    return replica_vector_covers_dot(vector, dot) ||
           (volume != NULL && replica_volume_find(volume, commit, vector, &found) == 0);
}

/* An own commit that the old snapshot already has is not among the reload's commits. If it has lost to another one, its
 * paths change all the same when it leaves the overlay. */
static bool covers_own(void *context, const struct replica_id *commit, const struct replica_dot *dot)
{
    struct mount_reload *reload = context;
    const struct node_mount *mount = reload->mount;
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (has_commit(volume_of(mount), &replica_view_info(view)->options.vector, commit, dot))
        reload->is_everything = true;
    return has_commit(volume_of(mount), &reload->target.vector, commit, dot);
}

static struct mount_reload *first_reload(const struct node_mount *mount)
{
    return REPLICA_ITEM(mount->reloads.first, struct mount_reload, link);
}

bool mount_reload_is_prepared(const struct node_mount *mount)
{
    return mount->reloads.n > 0 && first_reload(mount)->state >= RELOAD_PREPARING;
}

void mount_reload_advance(struct node_mount *mount, struct replica_view_picture *picture)
{
    assert(mount_reload_is_prepared(mount));
    replica_view_picture_advance(picture, first_reload(mount)->target.apply_seq, covers_own,
                                 first_reload(mount));
}

/* States */

static const struct replica_buffer NO_INODES = {.size = 0};

static void prepare(struct mount_reload *reload);

static void answer_caller(const struct mount_reload *reload, int code, const uint8_t *result, size_t n,
                          bool final)
{
    const struct gossip_answer answer = {.token = reload->token, .code = code, .final = final};
    if (reload->answer == NULL)
        node_request_answer(reload->mount->node, &answer, result, n);
    else if (final)
        reload->answer(reload->mount, code, result, n, final);
}

static void free_reload(struct mount_reload *reload)
{
    mounts_let_go(reload->mount);
    replica_buffer_close(&reload->numbers);
    replica_buffer_close(&reload->linked);
    free(reload);
}

static bool is_wanted(const struct mount_reload *reload)
{
    return !reload->mount->mounts->is_stopped &&
           (reload->answer != NULL || node_request_is_open(reload->mount->node, reload->token));
}

static void prepare_next(struct node_mount *mount)
{
    struct mount_reload *reload;
    while ((reload = first_reload(mount)) != NULL && !is_wanted(reload)) {
        replica_list_remove(&mount->reloads, &reload->link);
        answer_caller(reload, REPLICA_E_CANCELLED, NULL, 0, true);
        free_reload(reload);
    }
    if (reload != NULL)
        prepare(reload);
}

/* The caller waits for the second invalidation, so that begins first. The caller also sets the times of directories from
 * the answer, so nothing may be cached until it has returned. */
static void end_reload(struct mount_reload *reload, int code, const uint8_t *result, size_t n)
{
    struct node_mount *mount = reload->mount;
    assert(mount->reloads.first == &reload->link);
    if (code == 0) /* The snapshot may have stayed where it was. */
        mount_grow_show(mount, mount->snapshot);
    mount_grow_end(mount);
    mount_outdated_review(mount);
    mount_inodes_ctime_linked(&mount->inodes, &reload->linked, reload->target.apply_seq);

    /* A renamed directory has taken its missing names to other paths, where the reload may have brought them. */
    if (reload->moved_directories != mount->inodes.moved_directories)
        reload->is_everything = true;
    mount_cache_begin_change(mount);
    mount_cache_end_change(mount, reload->is_everything ? NULL : &reload->numbers);
    answer_caller(reload, code, result, n, true);
    mount_inodes_names_reloading(&mount->inodes, false);
    mount_cache_end_change(mount, &NO_INODES);
    replica_list_remove(&mount->reloads, &reload->link);
    prepare_next(mount);
    free_reload(reload);
}

static void on_moved(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    if (final)
        end_reload(context, code, result, n);
    else
        answer_caller(context, code, result, n, final);
}

static void move_view(void *context)
{
    struct mount_reload *reload = context;
    struct node_mount *mount = reload->mount;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD,
                                                .view = mount->origin.view,
                                                .volume = mount->origin.volume,
                                                .mode = GOSSIP_RELOAD_LOCAL,
                                                .up_to = &reload->target};
    assert(reload->state == RELOAD_PREPARING);
    reload->state = RELOAD_MOVING;
    mount_inodes_names_reloading(&mount->inodes, true);
    if (is_wanted(reload))
        node_request(mount->node, &request, on_moved, reload);
    else
        end_reload(reload, REPLICA_E_CANCELLED, NULL, 0);
}

static void on_kept(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_reload *reload = context;
    if (final && code != 0 && atomic_load(&reload->mount->versions.is_used))
        end_reload(reload, code, result, n);
    else if (final)
        move_view(reload);
}

/* The tree that a tag has named so far stays readable (versions.h). */
static void keep_and_move(void *context)
{
    struct mount_reload *reload = context;
    if (reload->mount->options.version.kind == REPLICA_VIEW_TAG && reload->is_everything &&
        is_wanted(reload) && !mount_reload_is_needed(reload->mount))
        mount_versions_keep(reload->mount, on_kept, reload);
    else
        move_view(reload);
}

static bool is_cut(const struct node_mount *mount)
{
    const struct replica_view *view =
        replica_view_find(gossip_peer_views(node_get_peer(mount->node)), &mount->origin.view);
    return view != NULL && replica_view_is_cut(&replica_view_info(view)->options);
}

static void invalidate_ahead(void *context)
{
    struct mount_reload *reload = context;
    if ((!reload->is_everything && reload->numbers.size == 0) ||
        mount_invalidate(reload->mount, reload->is_everything ? NULL : &reload->numbers, true, keep_and_move,
                         reload) != 0)
        keep_and_move(reload);
}

static void grow_and_invalidate(void *context)
{
    struct mount_reload *reload = context;
    if (!mount_grow_prepare(reload->mount, reload->target.apply_seq, &reload->numbers, invalidate_ahead,
                            reload))
        invalidate_ahead(reload);
}

/* If another reload has passed the given target, the view stays where it is. */
static void choose_target(struct mount_reload *reload, const struct replica_volume *volume)
{
    const struct node_mount *mount = reload->mount;
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (!reload->has_target)
        reload->target = (struct gossip_snapshot){.apply_seq = replica_volume_state(volume)->applied_seq,
                                                  .vector = replica_volume_state(volume)->applied};
    else if (view != NULL && reload->target.apply_seq < mount->snapshot)
        reload->target = (struct gossip_snapshot){.apply_seq = mount->snapshot,
                                                  .vector = replica_view_info(view)->options.vector};
    /* A target in the middle of a refresh moves back, as in quorum_listing_admit. */
    const uint64_t shown_seq = replica_origin_shown_seq(volume, reload->target.apply_seq);
    if (view != NULL && mount->options.version.kind == REPLICA_VIEW_LATEST && shown_seq != 0 &&
        shown_seq != reload->target.apply_seq)
        reload->target = (struct gossip_snapshot){.apply_seq = shown_seq,
                                                  .vector = replica_view_info(view)->options.vector};
}

static void prepare(struct mount_reload *reload)
{
    struct node_mount *mount = reload->mount;
    const struct replica_volume *volume =
        is_cut(mount) || mount_partial_is_ahead(mount) ? NULL : volume_of(mount);
    assert(reload->state == RELOAD_QUEUED);
    reload->state = RELOAD_PREPARING;
    reload->moved_directories = mount->inodes.moved_directories;
    reload->is_everything =
        mount_partial_view(mount) != NULL; /* The log does not say what differs from a layer. */
    mount_cache_begin_change(mount);
    mount_cache_take_linked(mount, &reload->numbers);
    mount_anchor_update(mount, &reload->numbers);
    if (volume != NULL) {
        choose_target(reload, volume);
        find_changes(reload, volume);
    }
    mount_outdated_prepare(mount, reload->is_everything ? NULL : &reload->numbers);
    if (volume == NULL || mount->picture == NULL || mount_picture_publish(mount) != 0)
        move_view(reload);
    else if (mount->options.version.kind != REPLICA_VIEW_TAG || !reload->is_everything ||
             !mount_changes_find(mount, grow_and_invalidate, reload))
        grow_and_invalidate(reload);
}

static void enqueue(struct mount_reload *reload)
{
    replica_list_append(&reload->mount->reloads, &reload->link);
    reload->state = RELOAD_QUEUED;
    if (reload->mount->reloads.first == &reload->link)
        prepare(reload);
}

static void on_caught_up(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_reload *reload = context;
    if (!final || code != 0) {
        answer_caller(reload, code, result, n, final);
        if (final)
            free_reload(reload);
        return;
    }
    enqueue(reload);
}

/* NULL: no memory. */
static struct mount_reload *new_reload(struct node_mount *mount)
{
    struct mount_reload *reload = calloc(1, sizeof *reload);
    if (reload == NULL)
        return NULL;
    reload->mount = mount;
    replica_buffer_init(&reload->numbers);
    replica_buffer_init(&reload->linked);
    mounts_keep(mount);
    return reload;
}

int mount_reload_local(struct node_mount *mount, const struct gossip_snapshot *target, node_answer_fn answer)
{
    struct mount_reload *reload = new_reload(mount);
    if (reload == NULL)
        return REPLICA_E_NOMEM;
    reload->answer = answer;
    reload->has_target = target != NULL;
    if (target != NULL)
        reload->target = *target;
    enqueue(reload);
    return 0;
}

bool node_mounts_reload(struct node_mounts *mounts, const struct gossip_peer_request *request)
{
    struct node_mount *mount = mounts->is_stopped ? NULL : mounts_find_view(mounts, &request->view);
    struct mount_reload *reload =
        mount == NULL || mount->picture == NULL || mount->options.shared ? NULL : new_reload(mount);
    struct gossip_peer_request first = *request;
    if (reload == NULL)
        return false;
    reload->token = request->token;
    first.stays = true;
    node_request(mount->node, &first, on_caught_up, reload);
    return true;
}
