/* How a mount begins. Meanwhile it is OPENING (end.c has all of its states), and `fail` ends it from any step:
 *
 *   node_mounts_add ──▸ begin_view ──▸ on_view ──▸ begin_session ──▸ run_begin, on a worker ──▸ begun: LIVE
 *
 * The view has the path in its label, so that the next mount there finds what was not committed. begin_view looks for such
 * a view: one that holds no changes is closed, and a new one opened in its place; one that does is shown again. Who brings a
 * view of his own begins with begin_session. */
#include "fs/mount/kernel/session.h"
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/leftover.h"
#include "fs/mount/life/life.h"
#include "fs/mount/life/scratch.h"
#include "fs/mount/life/seal.h"
#include "fs/mount/life/temporary.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/snapshot/follow.h"
#include "fs/mount/snapshot/shown.h"

#include "fs/mountd/client.h"
#include "fs/mountd/kernel.h"
#include "gossip/origin.h"
#include "platform/config/config.h"
#include "platform/config/version_word.h"
#include "platform/process/descriptors.h"
#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/fair_share.h"
#include "replica/view_aside.h"
#include "replica/view_sub.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

/* A mount that needs no quorum waits this long for its reload, or for the commit of leftovers, to make progress. */
#define QUORUM_WAIT_MS 5000

/* The session */

static void fail(struct node_mount *mount, int code)
{
    assert(mount->state == MOUNT_OPENING);
    mounts_answer(mount, code);
    mounts_unlist(mount);
}

/* Then the node would look for its files in the mount, and wait for itself. */
static bool covers_store(const struct node_mount *mount)
{
    return !mount->is_lent && mount_point_covers(mount->path, node_get_config(mount->node)->data);
}

/* Mounts at the path, and seals the directory beneath. beneath: from mount_hidden_open; borrowed. */
static int cover_directory(struct node_mount *mount, int beneath)
{
    /* fusermount3 refuses a directory that its user cannot write to. */
    const bool needs_writable = geteuid() != 0 && !mountd_client_has_helper();
    const bool was_sealed = mount_seal_read(beneath) == MOUNT_SEAL_SEALED;

    if (needs_writable || !was_sealed)
        mount_seal_lift(beneath);

    const int code = mount_session_begin(mount);
    bool is_empty = false;
    if (code == 0 && !mount->is_lent)
        is_empty = mount_hidden_record(node_get_config(mount->node)->data, mount->path, beneath, was_sealed);

    /* No seal bars writes here, and without root only this descriptor can show them later. */
    if (code == 0 && needs_writable && beneath >= 0 && mount->has_holder)
        mountd_client_hold_covered(&mount->origin.view, fuse_session_fd(mount->session), beneath);

    /* A directory that had entries before its first mount has another use, and `rm -r` must go on working. */
    if (is_empty || was_sealed)
        mount_seal_apply(beneath, !needs_writable);
    return code;
}

static void run_begin(struct node_job *job)
{
    struct node_mount *mount = mounts_of_job(job);
    int beneath = -1;
    if (mount->former != NULL)
        mount_session_end(mount->former);
    if (covers_store(mount)) {
        snprintf(mount->message, sizeof mount->message, "%s: a mount there would cover the node's own data",
                 mount->path);
        mount->code = REPLICA_E_REFUSED;
        return;
    }
    if (mount->waiting != NULL) { /* Its directory is covered and sealed already. */
        mount->code = mount_session_begin(mount);
        return;
    }
    if (mount->options.fd < 0) {
        mount_point_clear_dead(mount->path);
        beneath = mount_hidden_open(mount->path);
    }
    mount->code = cover_directory(mount, beneath);
    if (beneath >= 0)
        close(beneath);
}

/* Into mount->message, for whoever asked for the mount: the path may be mistyped. */
static void tell_missing_sub(struct node_mount *mount)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    char word[VERSION_WORD_MAX + 1];
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node_get_peer(mount->node)), &mount->origin.volume);
    mount->message[0] = '\0';
    if (view != NULL && replica_view_lookup_sub(view) == REPLICA_E_NOTFOUND)
        snprintf(mount->message, sizeof mount->message, "%s: volume %s has no \"%.*s\"%s", mount->path,
                 version_word_format(mount->volume_name, &mount->options.version, word),
                 (int)mount->options.sub.size, mount->options.sub.text,
                 gossip_origin_is(volume)
                     ? ", so the mount is empty; if the origin has it by now, run `remora refresh`"
                 : mount->options.version.kind == REPLICA_VIEW_LATEST
                     ? " yet, so the mount is empty until a file is written there"
                     : ", so the mount is empty; check the path with `remora ls`");
}

static void begun(struct node_job *job)
{
    struct node_mount *mount = mounts_of_job(job);
    assert(mount->state == MOUNT_OPENING && mount->request == 0);
    if (mount->former != NULL)
        mounts_unlist(mount->former);
    mount->former = NULL;
    mount->waiting = NULL;
    if (mount->code != 0) {
        if (mount->message[0] == '\0')
            mounts_take_reason(mount, mount->code, NULL, 0);
        fail(mount, mount->code);
        return;
    }
    if (mount->mounts->is_stopped) { /* The workers are gone, so node_mounts_destroy undoes the mount. */
        snprintf(mount->message, sizeof mount->message, "%s: the node is stopping", mount->path);
        mounts_answer(mount, REPLICA_E_CANCELLED);
        return;
    }
    mount->state = MOUNT_LIVE;
    mount_shared_locks_holder_open(mount);
    mount->is_opening = false;
    mount_remembered_note_served(mount->mounts);
    node_log(NODE_LOG_INFO, "mounted", "path=\"%s\" volume=%s", mount->path, mount->volume_name);
    mount_follow_wake(mount);
    tell_missing_sub(mount);
    mounts_answer(mount, 0);
    if (mount->has_ended)
        mount_end_noticed(mount);
    else if (mount->is_given_up)
        mount_end(mount);
}

/* Only now: until here the former one may have ended by itself, with its last file. From here on it does not. */
static void take_former(struct node_mount *mount)
{
    struct node_mount *former = mount->is_lent ? NULL : mounts_find(mount->mounts, mount->path, true);
    if (former == NULL || former->outlives_path)
        return;

    mount->former = former;
    former->state = MOUNT_LEAVING;
}

/* Only a directory can be mounted, or what is missing: the first write makes that. Errors: NOTDIR, those of reading. */
static int check_sub(struct node_mount *mount, struct replica_view *view)
{
    int rv = view == NULL ? REPLICA_E_NOTFOUND : replica_view_lookup_sub(view);
    char word[VERSION_WORD_MAX + 1];
    struct replica_path sub;
    if (view == NULL) {
        snprintf(mount->message, sizeof mount->message, "%s: the view was closed", mount->path);
        return rv;
    }
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        return 0;
    sub = replica_view_sub_shown(&replica_view_info(view)->options);

    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node_get_peer(mount->node)), &mount->origin.volume);
    if (rv == REPLICA_E_NOTDIR && gossip_origin_is(volume)) {
        snprintf(mount->message, sizeof mount->message,
                 "%.400s/%.*s: a mount shows a directory, and not a single object; mount its directory",
                 volume->origin.url, (int)sub.size, sub.text);
        return rv;
    }

    snprintf(mount->message, sizeof mount->message, "%s:%.*s: %s",
             version_word_format(mount->volume_name, &mount->options.version, word), (int)sub.size, sub.text,
             rv == REPLICA_E_NOTDIR ? strerror(ENOTDIR) : replica_error_text(rv));
    return rv;
}

/* The view's sub-path is the one that was asked for, with its symbolic links resolved. */
static void take_sub(struct node_mount *mount, struct replica_path sub)
{
    if (sub.size > 0)
        memcpy(mount->sub, sub.text, sub.size);
    mount->options.sub.size = sub.size;
}

static void show_view(struct node_mount *mount)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    int rv = check_sub(mount, view);
    assert(mounts_is_on_loop(mount));
    assert(mount->state == MOUNT_OPENING && mount->former == NULL);
    if (mount->mounts->leaving || mount->mounts->is_stopped) { /* The workers may be gone already. */
        snprintf(mount->message, sizeof mount->message, "%s: the node is stopping", mount->path);
        rv = REPLICA_E_CANCELLED;
    }
    if (rv != 0) {
        fail(mount, rv);
        return;
    }
    take_sub(mount, replica_view_sub_shown(&replica_view_info(view)->options));
    rv = mount_picture_publish(mount);
    if (rv == 0)
        rv = mount_state_create(mount);
    if (rv != 0) {
        mounts_take_reason(mount, rv, NULL, 0);
        fail(mount, rv);
        return;
    }
    mounts_count_space(mount);
    take_former(mount);
    mount->is_opening = true;
    mount->job = (struct node_job){.run = run_begin, .done = begun};
    node_workers_submit(node_get_app_workers(mount->node), &mount->job);
}

/* After an error the mount shows the leftovers, and their commit stays conditional. */
static void on_leftovers(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    (void)code;
    (void)result;
    (void)n;
    mounts_tell_progress(mount, NULL);
    if (!final)
        return;
    mount->request = 0;
    show_view(mount);
}

static void on_view(void *context, int code, const uint8_t *result, size_t n, bool final);

static void begin_session(struct node_mount *mount)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT,
        .view = mount->origin.view,
        .is_automatic = true,
        .cause = REPLICA_COMMIT_END,
        .timeout_ms = mount->is_again || mount->is_lent ? QUORUM_WAIT_MS : mount->timeout_ms};
    if (mount_scratch_has_changes(replica_view_find(mounts_views(mount->mounts), &mount->origin.view))) {
        mount->request = mount_scratch_discard(mount->node, &mount->origin.view, on_view, mount);
        return;
    }
    if (!mount_leftover_inherit(mount)) {
        show_view(mount);
        return;
    }
    mounts_tell_progress(mount, &request.view);
    mount->request = node_request(mount->node, &request, on_leftovers, mount);
}

/* The view */

static void on_view(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    mounts_tell_progress(mount, NULL);
    if (!final)
        return;
    assert(mount->state == MOUNT_OPENING); /* who gives up cancels the request */
    mount->request = 0;
    if (code == 0) {
        begin_session(mount);
        return;
    }
    mounts_take_reason(mount, code, result, n);
    fail(mount, code);
}

/* context: all mounts, because the edit may outlive a mount that is given up. */
static int save_options(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct node_mount *mount = mounts_find_view(context, &replica_view_info(view)->options.id);

    if (mount != NULL)
        mount_stored_save(view, &mount->options, log);
    return 0;
}

static uint64_t record_options(struct node_mount *mount, node_answer_fn answer)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = mount->origin.view,
                                                .edit = save_options,
                                                .context = mount->mounts};

    return node_request(mount->node, &request, answer, mount);
}

static void on_view_reloaded(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;

    if (final && code == 0)
        mount->request = record_options(mount, on_view);
    else
        on_view(mount, code, result, n, final);
}

static void open_view(struct node_mount *mount)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN, .mode = GOSSIP_RELOAD_QUORUM};
    struct replica_view_options *options = &request.view_options;
    if (getrandom(options->id.bytes, REPLICA_ID_SIZE, 0) != REPLICA_ID_SIZE)
        abort(); /* never short for so few bytes */
    request.volume = options->volume = mount->origin.volume;
    mounts_set_view(mount, &options->id);
    options->sub = mount->options.sub;
    options->version = mount->options.version;
    options->uid = mount->options.user;
    mount_stored_describe(&mount->options, options);
    options->is_lazy = true;
    (void)mount_stored_label(mount->path, &mount->options, options->label);

    /* A mount that outlives its path keeps its view, and no two views of a volume can have one label. */
    const bool is_taken =
        replica_view_find_label(mounts_views(mount->mounts), &options->volume, options->label) != NULL;
    if (is_taken && !mount_stored_distinguish(options->label, &options->id)) {
        snprintf(mount->message, sizeof mount->message,
                 "%s: files of an earlier mount there are still open, and the path is too long for a second "
                 "mount; close them",
                 mount->path);
        fail(mount, REPLICA_E_REFUSED);
        return;
    }

    request.timeout_ms = mount->timeout_ms;
    mount->request = node_request(mount->node, &request, on_view, mount);
}

/* A view of an earlier mount there. What it holds is shown again, over the newest commit. */
static void take_view(struct node_mount *mount, const struct replica_view_info *info)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD, .mode = GOSSIP_RELOAD_QUORUM};
    mounts_set_view(mount, &info->options.id);
    request.view = info->options.id;
    request.volume = info->options.volume;
    request.timeout_ms = mount->timeout_ms;
    if (info->options.flags &
        REPLICA_VIEW_LOCKED) /* A reload would wait for this mount to recover the locks. */
        on_view_reloaded(mount, 0, NULL, 0, true);
    else
        mount->request = node_request(mount->node, &request, on_view_reloaded, mount);
}

/* NOTFOUND: somebody else has begun to close it. */
static void on_closed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    if (final && (code == 0 || code == REPLICA_E_NOTFOUND))
        open_view(mount);
    else if (final)
        on_view(mount, code, result, n, true);
}

/* Whether the changes in that view can be shown by the mount. */
static bool fits(const struct node_mount *mount, const struct replica_view_info *info)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &info->options.id);
    const struct node_mount_options earlier = mount_stored_options(view);

    return mount_options_agree(&earlier, &mount->options, MOUNT_OPTION_BINDS) &&
           replica_view_sub_matches(view, mount->options.sub);
}

/* NULL: no earlier mount there has left one. */
static const struct replica_view_info *find_view(const struct node_mount *mount)
{
    struct replica_views *views = mounts_views(mount->mounts);
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const char *path = mount_stored_path(info->options.label);
        if (path == NULL || strcmp(path, mount->path) != 0 ||
            !replica_id_equal(&info->options.volume, &mount->origin.volume) ||
            replica_view_find(views, &info->options.id) == NULL)
            continue;

        /* An earlier mount of the path keeps its view for as long as programs have that mount. */
        const struct node_mount *user = mounts_find_view(mount->mounts, &info->options.id);
        if (user == NULL || (!user->outlives_path && user->state != MOUNT_LIVE))
            return info;
    }
    return NULL;
}

/* A mount of a commit or a time keeps its view across a restart. By then its id may be ambiguous, or its history gone. */
static bool is_same_cut(const struct node_mount *mount, const struct replica_view_info *info)
{
    char label[REPLICA_VIEW_LABEL_MAX + 1];
    (void)mount_stored_label(mount->path, &mount->options, label);
    return replica_view_is_cut(&info->options) && info->options.mount.is_scratch == mount->options.scratch &&
           strcmp(info->options.version.text, mount->options.version.text) == 0 &&
           strcmp(info->options.label, label) == 0 && info->options.uid == mount->options.user &&
           replica_view_sub_matches(replica_view_find(mounts_views(mount->mounts), &info->options.id),
                                    mount->options.sub);
}

static void begin_view(struct node_mount *mount)
{
    const struct replica_view_info *info = find_view(mount);
    struct gossip_peer_request close = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    char label[REPLICA_VIEW_LABEL_MAX + 1];
    assert(!mount->is_lent);
    if (!mount_stored_label(mount->path, &mount->options, label)) {
        snprintf(mount->message, sizeof mount->message,
                 "%s: the path is too long for a mount with both an owner and a cache time or preload",
                 mount->path);
        fail(mount, REPLICA_E_INVALID);
    } else if (info == NULL) {
        open_view(mount);
    } else if (mounts_view_is_idle(info) && !is_same_cut(mount, info)) {
        close.view = info->options.id;
        mount->request = node_request(mount->node, &close, on_closed, mount);
    } else if (is_same_cut(mount, info) || fits(mount, info)) {
        take_view(mount, info);
    } else {
        snprintf(mount->message, sizeof mount->message,
                 "%s: an earlier mount there, with other options, left changes that are not committed; "
                 "`remora commit %s --label \"%s\"` commits them",
                 mount->path, mount->volume_name, info->options.label);
        fail(mount, REPLICA_E_REFUSED);
    }
}

/* Beginning */

/* A mount can outlive its program, so the share is the user's. Root and the node's user mount for everybody. */
static bool has_share(const struct node_mount *mount)
{
    const uint32_t user = mount->options.user;
    size_t held = 0;
    REPLICA_LIST_EACH (const struct node_mount, other, &mount->mounts->all, link)
        held += other != mount && other->options.user == user;
    return user == 0 || user == geteuid() ||
           replica_fair_share_allows(REPLICA_PROGRAM_FACTOR, held,
                                     node_descriptors_mounts_max() + 1 - mount->mounts->all.n);
}

/* What is wrong with a mount that was just listed, with mount->message; 0: nothing. */
static int check(struct node_mount *mount, bool exists)
{
    if (exists) {
        snprintf(mount->message, sizeof mount->message,
                 mount->is_lent ? "%s: this view is already mounted"
                                : "%s: this node has a volume mounted there already",
                 mount->path);
        return REPLICA_E_EXISTS;
    }
    if (!mount->is_lent && mount->waiting == NULL &&
        mount_wanted_waits_at(mount->mounts->wanted, mount->path)) {
        snprintf(mount->message, sizeof mount->message, "%s: the mount of a --mount setting is waiting there",
                 mount->path);
        return REPLICA_E_EXISTS;
    }
    if (mount->mounts->all.n > node_descriptors_mounts_max()) {
        snprintf(mount->message, sizeof mount->message,
                 "%s: the node has %zu mounts, which is its limit; unmount some%s", mount->path,
                 node_descriptors_mounts_max(),
                 node_descriptors_mounts_max() < NODE_MOUNTS_MAX
                     ? ", or raise its limit of open files (LimitNOFILE)"
                     : "");
        return REPLICA_E_NOSPACE;
    }
    if (!node_descriptors_admit_work()) {
        snprintf(mount->message, sizeof mount->message,
                 "%s: the node has too many open files; close some, or raise its limit (LimitNOFILE)",
                 mount->path);
        return REPLICA_E_NOSPACE;
    }
    if (!has_share(mount)) {
        snprintf(mount->message, sizeof mount->message,
                 "%s: this user has its share of the node's %zu mounts; unmount some", mount->path,
                 node_descriptors_mounts_max());
        return REPLICA_E_NOSPACE;
    }
    const struct replica_view *lent =
        mount->is_lent ? replica_view_find(mounts_views(mount->mounts), &mount->origin.view) : NULL;
    if (mount->is_lent && lent == NULL) {
        snprintf(mount->message, sizeof mount->message, "%s: the view was closed", mount->path);
        return REPLICA_E_NOTFOUND;
    }
    if (lent != NULL && !mount->options.shared &&
        replica_view_info(lent)->options.flags & REPLICA_VIEW_LOCKED) {
        snprintf(mount->message, sizeof mount->message,
                 "%s: the view has lost its file locks, and its changes have not been moved to lost+found "
                 "yet; try again in a moment",
                 mount->path);
        return REPLICA_E_BUSY;
    }
    if (mount->options.all_users && mount->options.fd < 0 && geteuid() != 0 && !mountd_client_has_helper()) {
        snprintf(
            mount->message, sizeof mount->message,
            "%s: only root or remora-mountd can mount for all users; run `remora mount` as root, or give "
            "the node --mountd",
            mount->path);
        return REPLICA_E_DENIED;
    }
    if (mount->options.fd >= 0 && !mountd_kernel_is_fuse(mount->options.fd)) {
        snprintf(mount->message, sizeof mount->message, "%s: the descriptor does not refer to /dev/fuse",
                 mount->path);
        return REPLICA_E_INVALID;
    }
    return mount->options.shared ? mount_shared_check(mount) : 0;
}

static int record_shared(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    replica_view_follow(view, replica_view_info(view)->options.flags | REPLICA_VIEW_SHARED, log);
    return 0;
}

/* A lent view stays shared after its mount has ended. */
static void share_view(struct node_mount *mount)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = mount->origin.view, .edit = record_shared};
    mount->request = node_request(mount->node, &request, on_view, mount);
}

static void refuse(const struct node_mount_options *options, node_mount_done_fn done, void *context)
{
    if (options->fd >= 0)
        node_workers_close(NULL, &options->fd, 1);
    done(context, REPLICA_E_NOMEM, replica_error_text(REPLICA_E_NOMEM));
}

/* Finds an equal mount that the caller may share: a temporary one, or one that the node has made again, which
 * a script that mounts after each start of the node does not expect. */
static struct node_mount *find_same(const struct node_mounts *mounts,
                                    const struct node_mount_request *request)
{
    struct node_mount *mount = mounts_find(mounts, request->path, false);
    struct node_mount_options wanted = request->options;

    if (mount == NULL || !(mount->is_again || mount->options.temporary) || wanted.fd >= 0)
        return NULL;
    if (mount->state != MOUNT_OPENING && mount->state != MOUNT_LIVE)
        return NULL;

    const struct replica_view *view = replica_view_find(mounts_views(mounts), &mount->origin.view);
    if (view == NULL || !replica_id_equal(&mount->origin.volume, &request->volume) ||
        strcmp(mount->options.version.text, wanted.version.text) != 0 ||
        !replica_view_sub_matches(view, wanted.sub))
        return NULL;

    /* The node has chosen this option, from what it knew of the source at that time. */
    wanted.is_private = mount->options.is_private;
    mounts_show_as_own(&wanted);
    if (mount->options.user != wanted.user || !mount_options_agree(&mount->options, &wanted, 0))
        return NULL;
    return mount;
}

/* A supervisor mounts only where its kernel table has no volume. So an earlier mount of that path that is still
 * connected lives on in another namespace, as in a job or a container, and is served beside the new one. */
static bool may_stay_beside(const struct node_mount *mount, const struct node_mount_options *options)
{
    return options->supervised && mount->options.supervised && mount->options.user == options->user &&
           mount->state == MOUNT_LIVE && !mount_session_is_disconnected(mount);
}

/* Returns false if a mount at that path is in the way. */
static bool vacate_path(struct node_mounts *mounts, const struct node_mount_request *request)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (!mounts_is_at(mount, request->path) || may_stay_beside(mount, &request->options))
            continue;
        if (!mount->is_displaced || mount->state != MOUNT_LIVE)
            return false;
        mount_end_displaced(mount);
    }
    return true;
}

/* A temporary mount begins and ends at any time, so its next program must be told to wait. The mount of a
 * program that has just died ends first, because the next one may want other options, or no scratch files. */
static bool must_wait(struct node_mounts *mounts, const struct node_mount_request *request)
{
    if (!request->options.temporary)
        return false;

    mount_temporary_sweep(mounts);
    const struct node_mount *mount = mounts_find(mounts, request->path, false);
    return mount != NULL && (mount->state != MOUNT_LIVE || mount_session_is_disconnected(mount));
}

void node_mounts_add(struct node_mounts *mounts, const struct node_mount_request *request,
                     struct replica_id *ret_view, node_mount_done_fn done, void *context)
{
    if (must_wait(mounts, request)) {
        if (request->options.fd >= 0)
            node_workers_close(NULL, &request->options.fd, 1);
        done(context, REPLICA_E_BUSY, "the directory is being mounted or unmounted; try again in a moment");
        return;
    }

    /* Any other mount at the path makes the request fail below, unless it would give way. */
    const struct node_mount *present = mounts_find(mounts, request->path, false);
    if (request->only_joins && (present == NULL || present->is_displaced)) {
        done(context, REPLICA_E_DENIED,
             "this user has no mount to share at that path; mount it, and pass the `fd`");
        return;
    }

    const struct node_mount_options *options = &request->options;
    bool is_lent = !replica_id_is_zero(&request->view);
    bool exists = is_lent ? mounts_find_view(mounts, &request->view) != NULL : !vacate_path(mounts, request);
    const struct mount_asker asker = {
        .ret_view = ret_view, .done = done, .context = context, .progress = request->progress};
    struct node_mount *same = is_lent ? NULL : find_same(mounts, request);
    struct node_mount *mount;
    int rv;
    if (same != NULL && same->joined.done == NULL) {
        same->joined = asker;
        if (same->state == MOUNT_LIVE)
            mounts_answer(same, 0);
        return;
    }
    mount = mounts_add_new(mounts, request);
    if (mount == NULL) {
        refuse(options, done, context);
        return;
    }
    mount->asker = asker;
    mount->is_lent = is_lent;
    mount->waiting = request->waiting;
    mounts_set_view(mount, &request->view);
    rv = check(mount, exists);
    if (rv != 0)
        fail(mount, rv);
    else if (is_lent && options->shared)
        share_view(mount);
    else if (is_lent)
        begin_session(mount);
    else
        begin_view(mount);
}

static bool has_joined(const struct node_mount *mount, const void *context)
{
    return mount->joined.done != NULL && mount->joined.context == context;
}

bool node_mounts_give_up(struct node_mounts *mounts, const void *context)
{
    struct node_mount *mount = NULL;
    REPLICA_LIST_EACH (struct node_mount, other, &mounts->all, link) {
        if (has_joined(other, context)) {
            other->joined = (struct mount_asker){0};
            return true;
        }
        if (other->state == MOUNT_OPENING && other->asker.done != NULL && other->asker.context == context)
            mount = other;
    }
    if (mount == NULL)
        return false;
    mount->asker = (struct mount_asker){0};
    if (mount->request == 0) {
        mount->is_given_up = true;
        return true;
    }
    /* If its view is opened all the same, that is closed as one that an earlier life left. */
    node_request_cancel(mount->node, mount->request);
    mounts_unlist(mount);
    return true;
}

/* Making a mount again */

/* A tag keeps the version that it had. A shared or following mount catches up by itself, under its own rules. */
static bool starts_from_latest(const struct node_mount_options *options)
{
    return options->version.kind == REPLICA_VIEW_LATEST && !options->shared &&
           options->follow == NODE_MOUNT_FOLLOW_OFF;
}

/* A node that restarts without a quorum still serves the files that it has. */
static void on_reloaded_again(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;

    if (final && code != 0 && code != REPLICA_E_CANCELLED) {
        node_log(NODE_LOG_WARNING, "mount",
                 "path=\"%s\" error=%s text=\"the mount could not be reloaded, so it shows the commit from "
                 "before the restart; run `remora reload` once the storage nodes answer\"",
                 mount->path, replica_error_symbol(code));
        code = 0;
    }
    on_view(mount, code, result, n, final);
}

/* No program uses the mount yet, and a job that is retried here must find what it has committed elsewhere. */
static void reload_again(struct node_mount *mount)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD,
                                                .mode = GOSSIP_RELOAD_QUORUM,
                                                .view = mount->origin.view,
                                                .volume = mount->origin.volume,
                                                .timeout_ms = QUORUM_WAIT_MS};

    mount->request = node_request(mount->node, &request, on_reloaded_again, mount);
}

void mount_begin_again(struct node_mounts *mounts, const struct replica_view *view, const char *path,
                       node_mount_done_fn done, void *context)
{
    const struct replica_view_options *opened = &replica_view_info(view)->options;
    struct node_mount_request request = {
        .path = path, .volume = opened->volume, .options = mount_stored_options(view)};

    /* Only the process that has mounted a descriptor may choose this option, and now the node mounts. */
    request.options.group_writes = false;

    struct node_mount *mount = mounts_add_new(mounts, &request);
    if (mount == NULL) {
        refuse(&request.options, done, context);
        return;
    }
    mount->asker = (struct mount_asker){.done = done, .context = context};
    mounts_set_view(mount, &opened->id);
    mount->is_again = true;

    /* A view of release 0.4 gets its record. The mount does not depend on that, as on a full disk. */
    if (opened->mount.options_n == 0)
        (void)record_options(mount, mounts_ignore_answer);

    if (starts_from_latest(&mount->options))
        reload_again(mount);
    else
        begin_session(mount);
}
