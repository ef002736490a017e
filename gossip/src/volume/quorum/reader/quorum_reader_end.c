/* How a reload ends: the snapshot moves, or a view is opened on it, and the caller hears what changed; or it
 * fails. */
#include "volume/quorum/reader/quorum_cut.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/resolve.h"
#include "replica/view_snapshot.h"
#include "replica/view_sub.h"
#include "replica/volume_mark.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/quorum/quorum_purge.h"
#include "volume/quorum/reader/quorum_listing.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHANGED_MAX 1000 /* paths named in an answer */
/* Of op lists, looked through for them: any one commit's, but not hundreds. */
#define CHANGED_BYTES_MAX REPLICA_OPS_SIZE_MAX

void quorum_reader_end_remove(struct gossip_quorum *quorum, struct reload *reload)
{
    size_t at = 0;
    while (at < quorum->reloads_n && quorum->reloads[at] != reload)
        at++;
    assert(at < quorum->reloads_n);
    quorum->reloads[at] = quorum->reloads[--quorum->reloads_n];
    quorum_cut_free(quorum, reload);
    quorum_partial_reload_free(quorum, reload);
    replica_buffer_close(&reload->own);
    free(reload);
}

void quorum_reader_end_fail(struct gossip_quorum *quorum, struct reload *reload, int code, const char *reason,
                            struct gossip_update *update)
{
    quorum_answer_code(update, reload->token, code, reason, false);
    quorum_reader_end_remove(quorum, reload);
}

struct changed_context {
    struct replica_buffer *paths;
    struct replica_path sub;
    size_t n;
    bool more;
};

static int collect_changed(void *context, const struct replica_op *op)
{
    struct changed_context *c = context;
    struct replica_path path = op->path;
    if (op->target != REPLICA_TARGET_PATH || replica_tag_is_reserved(path))
        return 0;
    if (c->sub.size > 0) {
        if (!replica_path_is_below(path, c->sub))
            return 0;
        path.text += c->sub.size + 1;
        path.size -= c->sub.size + 1;
    }
    if (c->n == CHANGED_MAX) {
        c->more = true;
        return 1;
    }
    replica_pack_str(c->paths, path.text, path.size);
    c->n++;
    return 0;
}

static bool is_own(const struct reload *reload, const struct replica_id *commit)
{
    for (size_t at = 0; at < reload->own.size; at += sizeof *commit)
        if (memcmp(reload->own.data + at, commit, sizeof *commit) == 0)
            return true;
    return false;
}

/* Answers with the paths that the deltas of others have changed since `before`; best effort: an op list that is
 * gone here names none. */
static void answer_reload(struct gossip_quorum *quorum, const struct attached_volume *attached,
                          const struct replica_view_options *view, const struct reload *reload,
                          uint64_t after, struct gossip_update *update)
{
    const uint64_t before = reload->before;
    struct gossip_reloaded reloaded = {.before = before, .after = after};
    struct replica_buffer paths, record, ops;
    struct changed_context context = {.paths = &paths, .sub = view->sub, .more = reload->root_moved};
    uint64_t bytes = 0;
    replica_buffer_init(&paths);
    replica_buffer_init(&record);
    replica_buffer_init(&ops);
    for (uint64_t seq = before + 1;
         seq <= view->snapshot && !context.more && view->version.kind != REPLICA_VIEW_TAG; seq++) {
        struct replica_delta delta;
        struct replica_dot dot;
        const uint8_t *list;
        size_t n;
        if (seq - before > CHANGED_MAX) {
            context.more = true;
            break;
        }
        if (seq <= replica_volume_state(attached->volume)->base_seq) {
            context.more = true; /* an image, or cut from the log */
            break;
        }
        if (replica_volume_at(attached->volume, seq, &dot) != 0 ||
            replica_volume_read(attached->volume, &dot, &record) != 0 ||
            replica_delta_decode(record.data, record.size, &delta) != 0 || is_own(reload, &delta.commit))
            continue;
        bytes += delta.ops == NULL ? delta.ops_content.length : record.size;
        if (bytes > CHANGED_BYTES_MAX) {
            context.more = true;
            break;
        }
        if (replica_delta_ops(&delta, quorum->table->contents, &ops, &list, &n) == 0)
            (void)replica_ops_each(list, n, collect_changed, &context);
    }
    reloaded.changed_n = context.n;
    reloaded.is_complete = !context.more;
    gossip_answer_give(update, reload->token, &reloaded, sizeof reloaded, &paths, true);
    replica_buffer_close(&paths);
    replica_buffer_close(&record);
    replica_buffer_close(&ops);
}

struct covers_context {
    const struct replica_volume *volume;
    const struct replica_vector *applied;
    struct replica_buffer *own;
};

static bool covers(void *context, const struct replica_id *commit, const struct replica_dot *dot)
{
    const struct covers_context *c = context;
    struct replica_dot found;
    if (!replica_vector_covers_dot(c->applied, dot) &&
        replica_volume_find(c->volume, commit, c->applied, &found) != 0)
        return false;
    (void)replica_buffer_append(c->own, commit, sizeof *commit); /* without memory it is told as changed */
    return true;
}

void quorum_reader_end_describe_no_tag(const struct gossip_quorum *quorum,
                                       const struct replica_view_options *options, char *ret_text,
                                       size_t size)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &options->volume);
    const char *name = volume != NULL ? volume->name : "";
    snprintf(ret_text, size, "volume %s has no tag \"%s\"; `remora tag %s --list` lists its tags", name,
             options->version.text, name);
}

/* Finds the root of a new view of a tag: its sub-path within the tag's tree. */
static int resolve_tag(const struct gossip_quorum *quorum, const struct replica_view_options *options,
                       const struct replica_map *map, struct replica_resolved *ret_root)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_tag_path root;
    struct replica_path sub;
    struct replica_id tree;
    int rv = replica_tag_find(map, options->snapshot, options->version.text, &tree);
    if (rv == REPLICA_E_NOTFOUND)
        quorum_reader_end_describe_no_tag(quorum, options, ret_root->reason, sizeof ret_root->reason);
    if (rv != 0)
        return rv;
    root = replica_tag_tree_path(&tree);
    rv = replica_path_join(replica_tag_path_of(&root), options->sub, text, &sub);
    return rv != 0 ? rv : replica_resolve_sub(map, options->snapshot, sub, ret_root);
}

/* Finds the root of the new view: the path that the symbolic links in the sub-path lead to. The view keeps that root if a
 * link moves later. Errors: those of replica_resolve_sub and replica_tag_find, perhaps with ret_root->reason. */
static int resolve_version(const struct gossip_quorum *quorum, const struct replica_view_options *options,
                           const struct replica_map *map, struct replica_resolved *ret_root)
{
    switch (options->version.kind) {
    case REPLICA_VIEW_LATEST:
    case REPLICA_VIEW_COMMIT:
    case REPLICA_VIEW_TIME:
        if (replica_tag_is_reserved(options->sub))
            return REPLICA_E_NOTFOUND;
        return options->sub.size > 0 ? replica_resolve_sub(map, options->snapshot, options->sub, ret_root)
                                     : 0;
    case REPLICA_VIEW_TAG:
        return resolve_tag(quorum, options, map, ret_root);
    }
    return REPLICA_E_INVALID;
}

static int open_snapshot(struct gossip_quorum *quorum, struct reload *reload,
                         const struct attached_volume *attached, struct gossip_snapshot snapshot,
                         struct gossip_update *update)
{
    if (!quorum_listing_admit(quorum, reload, &reload->options, &snapshot, update))
        return 0;
    reload->options.snapshot = snapshot.apply_seq;
    reload->options.vector = snapshot.vector;
    return quorum_reader_end_open_view(quorum, reload, replica_volume_map(attached->volume), update);
}

/* The batch that would have completed the newest commit was lost, so the view shows the state before that batch. */
static int open_before_failure(struct gossip_quorum *quorum, struct reload *reload,
                               const struct attached_volume *attached, struct gossip_update *update)
{
    if (reload->cut != NULL || attached->before.batch == 0 ||
        !replica_volume_mark_covers(attached->volume, attached->before.seq)) {
        quorum_reader_end_fail(quorum, reload, quorum->failed,
                               "this node's store failed while it applied a commit; free disk space, or "
                               "repair the disk and restart the node",
                               update);
        return 0;
    }
    return open_snapshot(
        quorum, reload, attached,
        (struct gossip_snapshot){.apply_seq = attached->before.seq, .vector = attached->before.vector},
        update);
}

int quorum_reader_end_open(struct gossip_quorum *quorum, struct reload *reload,
                           const struct attached_volume *attached, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    assert(reload->phase == RELOAD_APPLYING);
    assert(reload->open);
    if (quorum->failed != 0 && !replica_volume_mark_covers(attached->volume, state->applied_seq))
        return open_before_failure(quorum, reload, attached, update);
    if (reload->cut != NULL) {
        quorum_cut_begin(reload, attached, update);
        return 0;
    }
    return open_snapshot(quorum, reload, attached,
                         (struct gossip_snapshot){.apply_seq = state->applied_seq, .vector = state->applied},
                         update);
}

int quorum_reader_end_open_view(struct gossip_quorum *quorum, struct reload *reload,
                                const struct replica_map *map, struct gossip_update *update)
{
    struct replica_resolved root = {.path = reload->options.sub};
    const int rv = resolve_version(quorum, &reload->options, map, &root);
    return quorum_reader_end_open_at(quorum, reload, rv, &root, update);
}

int quorum_reader_end_open_at(struct gossip_quorum *quorum, struct reload *reload, int code,
                              const struct replica_resolved *root, struct gossip_update *update)
{
    struct replica_view_options options;
    struct replica_view *view;
    int rv = code;
    if (rv != 0) {
        quorum_reader_end_fail(quorum, reload, rv,
                               root->reason[0] != '\0' ? root->reason : replica_error_text(rv), update);
        return rv == REPLICA_E_NOMEM ? rv : 0;
    }
    options = reload->options;
    options.sub = root->path;
    rv = replica_view_open(quorum->views, &options, &update->log, &view);
    if (rv != 0) {
        quorum_reader_end_fail(quorum, reload, rv,
                               rv == REPLICA_E_NOSPACE ? "too many views are open on this node"
                                                       : replica_error_text(rv),
                               update);
        return rv == REPLICA_E_NOMEM ? rv : 0;
    }
    replica_view_sub_set_requested(view, reload->options.sub, &update->log);
    gossip_answer_give(update, reload->token, &(struct gossip_opened){reload->options.id, options.snapshot},
                       sizeof(struct gossip_opened), NULL, true);
    quorum_reader_end_remove(quorum, reload);
    return 0;
}

/* The caller's target counts only while it lies between the view's snapshot and the volume's newest state. */
void quorum_reader_end_choose_target(const struct reload *reload, const struct replica_volume_state *state,
                                     const struct replica_view_options *view,
                                     struct gossip_snapshot *ret_target)
{
    if (replica_view_is_cut(view))
        *ret_target = (struct gossip_snapshot){.apply_seq = view->snapshot, .vector = view->vector};
    else if (reload->has_target && reload->target.apply_seq >= view->snapshot &&
             reload->target.apply_seq <= state->applied_seq &&
             replica_vector_covers(&state->applied, &reload->target.vector))
        *ret_target = reload->target;
    else
        *ret_target = (struct gossip_snapshot){.apply_seq = state->applied_seq, .vector = state->applied};
}

/* Errors: those of replica_view_sub_follow_tag; the reload has then failed. */
static int follow_tag(struct gossip_quorum *quorum, struct reload *reload, struct replica_view *view,
                      uint64_t snapshot, struct gossip_update *update)
{
    char reason[REPLICA_TAG_NAME_MAX + 96];
    bool moved;
    const int rv = replica_view_sub_follow_tag(view, snapshot, &moved);
    reload->root_moved = reload->root_moved || moved || replica_view_snapshot_is_lost(view);
    if (rv == 0)
        return 0;
    snprintf(reason, sizeof reason, "the tag \"%s\" was deleted; the view still shows the files that it had",
             replica_view_info(view)->options.version.text);
    quorum_reader_end_fail(
        quorum, reload, rv,
        rv == REPLICA_E_NOTFOUND ? reason
        : rv == REPLICA_E_CONFLICT
            ? "a symbolic link in the sub-path has changed; mount its parent directory to follow the tag"
            : replica_error_text(rv),
        update);
    return rv;
}

int quorum_reader_end_reload(struct gossip_quorum *quorum, struct reload *reload,
                             const struct attached_volume *attached, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &reload->view);
    struct gossip_snapshot target;
    struct covers_context context = {
        .volume = attached->volume, .applied = &target.vector, .own = &reload->own};
    const struct replica_view_info *info = view == NULL ? NULL : replica_view_info(view);
    int rv;
    assert(reload->phase == RELOAD_APPLYING);
    assert(!reload->open);
    if (view == NULL && !replica_id_is_zero(&reload->view)) { /* The module bucket reloads without a view. */
        quorum_reader_end_fail(quorum, reload, REPLICA_E_NOTFOUND, "the view was closed", update);
        return 0;
    }
    if (info != NULL) {
        quorum_reader_end_choose_target(reload, replica_volume_state(attached->volume), &info->options,
                                        &target);
        if (!quorum_listing_admit(quorum, reload, &info->options, &target, update))
            return 0;
    }
    if (reload->stays || info == NULL) {
        gossip_update_answer(update, reload->token, 0, NULL, false);
        quorum_reader_end_remove(quorum, reload);
        return 0;
    }
    rv = quorum_purge_delays_reload(attached, view, &reload->awaits_purge);
    if (rv != 0 || reload->awaits_purge)
        return rv;
    rv = follow_tag(quorum, reload, view, target.apply_seq, update);
    if (rv != 0)
        return rv == REPLICA_E_NOMEM ? rv : 0;
    if (!reload->moved) {
        reload->before = info->options.snapshot;
        reload->moved = true;
    }
    rv = replica_view_reload(view, target.apply_seq, &target.vector, BUILD_OPS_MAX, covers, &context,
                             &update->log);
    if (rv == REPLICA_E_AGAIN) {
        update->again = true;
        return 0;
    }
    if (rv != 0)
        return rv;
    answer_reload(quorum, attached, &info->options, reload, target.apply_seq, update);
    quorum_reader_end_remove(quorum, reload);
    return 0;
}
