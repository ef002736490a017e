/* All mounts of a node: their memory, and what is done for each of them as the node goes on. */
#include "fs/mount/calls/database.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/closer.h"
#include "fs/mount/edits/holds.h"
#include "fs/mount/edits/marks.h"
#include "fs/mount/edits/open_drafts.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/life/closed.h"
#include "fs/mount/life/leftover.h"
#include "fs/mount/life/life.h"
#include "fs/mount/life/scratch.h"
#include "fs/mount/life/temporary.h"
#include "fs/mount/locks/shared_locks.h"
#include "fs/mount/resume/crash.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared_dentries.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/snapshot/changes.h"
#include "fs/mount/snapshot/follow.h"
#include "fs/mount/snapshot/grow.h"
#include "fs/mount/snapshot/outdated.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"

#include "fs/files/file_quota.h"
#include "fs/files/files.h"
#include "fs/mountd/client.h"
#include "gossip/answer.h"
#include "gossip/control.h"
#include "gossip/partial.h"
#include "platform/config/config.h"
#include "platform/process/descriptors.h"
#include "platform/process/log.h"
#include "replica/bookkeeping.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/quota.h"
#include "replica/volume.h"

#include <assert.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A picture is renewed when it is so old: it keeps the databases from cleaning up */
#define PICTURE_MS  2000
#define TICK_MS     1000
#define RESUME_MS   50         /* between ticks while programs wait for a restored mount */
#define BLOCK       4096       /* of statfs */
#define INODES_MANY 5000       /* a megabyte or two */
#define INODES_MORE (1u << 30) /* that a volume of version 2 can take, at least: there is no limit */

/* A mount's memory */

void mounts_keep(struct node_mount *mount)
{
    const unsigned users = atomic_fetch_add(&mount->users, 1);
    assert(users > 0); /* else it is being freed */
}

void mounts_let_go(struct node_mount *mount)
{
    if (atomic_fetch_sub(&mount->users, 1) != 1)
        return;
    assert(!mount->is_served); /* Threads would go on to answer the kernel from freed memory. */
    assert(mount->picture == NULL);
    if (mount->options.fd >= 0 && (mount->session == NULL || fuse_session_fd(mount->session) < 0))
        node_workers_close(node_get_app_workers(mount->node), &mount->options.fd,
                           1); /* the session never had it */
    if (mount->session != NULL)
        fuse_session_destroy(mount->session);
    mount_handles_free_all(mount);
    mount_requests_free_all(mount);
    mount_open_drafts_close(mount);
    mount_closer_close(mount);
    mount_grow_close(mount);
    mount_changes_close(mount);
    mount_outdated_close(mount);
    mount_shared_files_close(mount);
    mount_shared_pages_close(mount);
    mount_shared_dentries_close(mount);
    replica_set_close(&mount->shared.own_commits);
    free(mount->shared.recent);
    free(mount->shared.walks);
    replica_buffer_close(&mount->cache.pending);
    replica_buffer_close(&mount->cache.linked);
    replica_buffer_close(&mount->anchors);
    replica_buffer_close(&mount->versions.kept);
    replica_buffer_close(&mount->unclosed);
    mount_inodes_close(&mount->inodes);
    mount_locks_close(&mount->locks);
    pthread_mutex_destroy(&mount->lock);
    free(mount);
}

/* fusermount3 lets nobody but the node's own user in, and he could neither write what is another's nor take it over:
 * the root of a new volume is root's. So all is shown as his. */
void mounts_show_as_own(struct node_mount_options *options)
{
    if (options->fd >= 0 || options->all_users || geteuid() == 0)
        return;
    if (options->uid == NODE_MOUNT_OWNER_ANY)
        options->uid = geteuid();
    if (options->gid == NODE_MOUNT_OWNER_ANY)
        options->gid = getegid();
}

static uint64_t hash_view(const struct replica_id *view)
{
    return replica_table_hash(0, view, sizeof *view);
}

struct node_mount *mounts_add_new(struct node_mounts *mounts, const struct node_mount_request *request)
{
    const struct node_mount_options *options = &request->options;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node_get_peer(mounts->node)), &request->volume);
    struct node_mount *mount = calloc(1, sizeof *mount);
    if (mount == NULL)
        return NULL;
    mount->mounts = mounts;
    mount->node = mounts->node;
    atomic_init(&mount->users, 1);
    pthread_mutex_init(&mount->lock, NULL);
    pthread_mutex_init(&mount->shared.pages_lock, NULL);
    mount_locks_init(&mount->locks);
    mount->options = *options;
    mounts_show_as_own(&mount->options);
    mount->client = request->client;
    mount_closer_init(mount, request->lender);
    mount->setting = request->setting;
    mount->saved.device = request->device;
    mount->timeout_ms = request->timeout_ms;
    mount->since_ns = mount_inodes_now_ns();
    snprintf(mount->path, sizeof mount->path, "%s", request->path);
    if (options->sub.size > 0)
        memcpy(mount->sub, options->sub.text, options->sub.size);
    mount->options.sub = (struct replica_path){mount->sub, options->sub.size};
    mount->origin.volume = request->volume;
    mount->origin.timeout_ms = mounts_read_timeout_ms(mount);
    if (volume != NULL)
        memcpy(mount->volume_name, volume->name, sizeof mount->volume_name);
    if (mount_inodes_init(&mount->inodes) == 0 &&
        replica_table_add(&mounts->by_view, &mount->slot, hash_view(&mount->origin.view)) == 0) {
        mount->serial = ++mounts->added;
        mount_holds_watch(mounts);
        replica_list_prepend(&mounts->all, &mount->link);
        node_descriptors_set_mounts(mounts->all.n);
        return mount;
    }
    mount->options.fd = -1; /* still the caller's, who closes it */
    mounts_let_go(mount);
    return NULL;
}

void mounts_set_view(struct node_mount *mount, const struct replica_id *view)
{
    struct replica_table *by_view = &mount->mounts->by_view;

    replica_table_remove(by_view, &mount->slot);
    mount->origin.view = *view;

    /* Adding fails only if the table has no chains, and a removal never frees them. */
    const int rv = replica_table_add(by_view, &mount->slot, hash_view(view));
    assert(rv == 0);
}

void mounts_unlist(struct node_mount *mount)
{
    assert(mounts_is_on_loop(mount));
    assert(mount->state != MOUNT_GONE);
    replica_list_remove(&mount->mounts->all, &mount->link);
    replica_table_remove(&mount->mounts->by_view, &mount->slot);
    node_descriptors_set_mounts(mount->mounts->all.n);
    mount_leftover_mark(mount);
    mount->state = MOUNT_GONE;
    mount_shared_locks_holder_close(mount);
    mount_follow_stop(mount);
    mount_picture_withdraw(mount);
    mounts_let_go(mount);
}

/* Finding */

struct node_mount *mounts_find(const struct node_mounts *mounts, const char *path, bool detached)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        if (!mount->is_lent && (mount->state == MOUNT_DETACHED) == detached && strcmp(mount->path, path) == 0)
            return mount;
    return NULL;
}

bool mounts_is_at(const struct node_mount *mount, const char *path)
{
    return !mount->is_lent && mount->state != MOUNT_DETACHED && strcmp(mount->path, path) == 0;
}

/* A view has two mounts while a new one takes it over from a detached one. The newer one counts. */
static struct node_mount *find_newest(const struct node_mounts *mounts, const struct replica_id *view,
                                      bool skips_detached)
{
    struct node_mount *newest = NULL;

    REPLICA_TABLE_MATCHES (struct node_mount, mount, &mounts->by_view, slot, hash_view(view)) {
        if (!replica_id_equal(&mount->origin.view, view) ||
            (skips_detached && mount->state == MOUNT_DETACHED))
            continue;
        if (newest == NULL || mount->serial > newest->serial)
            newest = mount;
    }
    return newest;
}

struct node_mount *mounts_find_view(const struct node_mounts *mounts, const struct replica_id *view)
{
    return find_newest(mounts, view, false);
}

struct replica_views *mounts_views(const struct node_mounts *mounts)
{
    return gossip_peer_views(node_get_peer(mounts->node));
}

bool mounts_view_is_idle(const struct replica_view_info *info)
{
    return info->options.mount.is_scratch || (info->dirty == 0 && info->commit == REPLICA_COMMIT_NONE);
}

bool node_mounts_next(const struct node_mounts *mounts, size_t *cursor, struct node_mount_info *ret_info)
{
    /* The cursor is the address of the link that was visited last. */
    const struct replica_link *last = (const struct replica_link *)(uintptr_t)*cursor;

    for (struct replica_link *link = last == NULL ? mounts->all.first : last->next; link != NULL;
         link = link->next) {
        struct node_mount *mount = REPLICA_ITEM(link, struct node_mount, link);
        if (mount->state != MOUNT_LIVE)
            continue;

        *cursor = (uintptr_t)link;
        *ret_info = (struct node_mount_info){.path = mount->path,
                                             .view = mount->origin.view,
                                             .volume = mount->origin.volume,
                                             .options = &mount->options,
                                             .database = mount_database_name(mount),
                                             .is_lent = mount->is_lent,
                                             .device = mount->saved.device,
                                             .since_ms = (uint64_t)mount->since_ns / 1000000,
                                             .closed_ms = mount_closed_waited_ms(mount)};
        mount_follow_describe(mount, ret_info);
        mount_outdated_describe(mount, ret_info);
        return true;
    }
    return false;
}

const char *node_mounts_path(const struct node_mounts *mounts, const struct replica_id *view)
{
    const struct node_mount *mount = find_newest(mounts, view, true);

    return mount == NULL ? NULL : mount->path;
}

/* Answers to whoever asked */

/* The asker is forgotten before he is called: nobody is answered twice, and he may ask for something new. */
static void answer_one(struct node_mount *mount, struct mount_asker *asker, int code)
{
    const struct mount_asker asked = *asker;
    *asker = (struct mount_asker){0};
    if (asked.done == NULL)
        return;
    if (code == 0 && asked.ret_view != NULL)
        *asked.ret_view = mount->origin.view;
    asked.done(asked.context, code, mount->message);
}

void mounts_answer(struct node_mount *mount, int code)
{
    const bool is_asked = mount->asker.done != NULL || mount->joined.done != NULL;
    assert(mounts_is_on_loop(mount));
    answer_one(mount, &mount->joined, code);
    answer_one(mount, &mount->asker, code);
    if (is_asked)
        mount->message[0] = '\0';
}

void mounts_tell_progress(const struct node_mount *mount, const struct replica_id *committing)
{
    if (mount->asker.progress != NULL)
        mount->asker.progress(mount->asker.context, committing);
    if (mount->joined.progress != NULL)
        mount->joined.progress(mount->joined.context, committing);
}

void mounts_take_reason(struct node_mount *mount, int code, const uint8_t *result, size_t n)
{
    size_t at = (size_t)snprintf(mount->message, sizeof mount->message, "%s: ", mount->path);
    assert(at < sizeof mount->message);
    node_request_reason(code, result, n, mount->message + at, sizeof mount->message - at);
}

/* Every second */

void mounts_ignore_answer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)context;
    (void)code;
    (void)result;
    (void)n;
    (void) final;
}

bool mounts_close_view_if_idle(const struct node_mounts *mounts, const struct replica_view *view)
{
    const struct replica_view_info *info = replica_view_info(view);
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_CLOSE, .view = info->options.id};
    if (mount_stored_path(info->options.label) == NULL || !mounts_view_is_idle(info) ||
        mounts_find_view(mounts, &info->options.id) != NULL)
        return false;
    node_request(mounts->node, &request, mounts_ignore_answer, NULL);
    return true;
}

/* What an earlier life left, or a mount that has ended before its last commit. One at a time: the rest at the next tick. */
static void close_idle_view(const struct node_mounts *mounts)
{
    struct replica_views *views = mounts_views(mounts);
    for (size_t i = 0; views != NULL && i < replica_view_table_count(views); i++)
        if (mounts_close_view_if_idle(mounts, replica_view_table_at(views, i)))
            return;
}

static bool has_bucket(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(gossip_peer_control(peer), volume);
    return entry != NULL && entry->bucket.address[0] != '\0';
}

/* A volume with a quota shows as a disk of that size. Less is available if the node's own disk has less. */
static void apply_quota(const struct node_mount *mount, struct statvfs *figures)
{
    const struct gossip_peer *peer = node_get_peer(mount->node);
    const struct gossip_volume *entry =
        gossip_control_volume(gossip_peer_control(peer), &mount->origin.volume);
    uint64_t usage;

    if (entry == NULL || entry->quota == 0)
        return;
    if (!file_quota_estimate(node_get_files(mount->node), &mount->origin.view, &usage)) {
        const struct replica_volume *volume = gossip_peer_volume(peer, &entry->id);
        usage = volume == NULL ? 0 : replica_quota_usage(volume);
    }

    figures->f_blocks = entry->quota / BLOCK;
    figures->f_bfree = (entry->quota - replica_min(usage, entry->quota)) / BLOCK;
    figures->f_bavail = replica_min(figures->f_bavail, figures->f_bfree);
}

void mounts_count_space(struct node_mount *mount)
{
    const struct gossip_peer *peer = node_get_peer(mount->node);
    const struct replica_volume *volume = gossip_peer_volume(peer, &mount->origin.volume);
    struct node_capacity capacity = node_space_measure(mount->node);
    struct replica_totals totals = gossip_partial_totals(peer, &mount->origin.volume);
    struct statvfs figures = {.f_bsize = BLOCK, .f_frsize = BLOCK, .f_namemax = REPLICA_NAME_MAX};
    if (volume != NULL && replica_volume_state(volume)->applied_seq > 0 &&
        has_bucket(peer, &mount->origin.volume))
        totals.inodes = replica_bookkeeping_inodes_without(volume);
    /* A voter evicts the data of a volume with a bucket as a cache does. */
    if (has_bucket(peer, &mount->origin.volume) && capacity.limit > capacity.uncommitted + capacity.writable)
        capacity.writable = capacity.limit - capacity.uncommitted;
    figures.f_bfree = figures.f_bavail = capacity.writable / BLOCK;
    figures.f_blocks = (totals.bytes + BLOCK - 1) / BLOCK + figures.f_bfree;
    figures.f_ffree = !mount->options.no_links ? INODES_MORE
                      : totals.inodes < GOSSIP_VERSION1_INODES_MAX
                          ? GOSSIP_VERSION1_INODES_MAX - totals.inodes
                          : 0;
    figures.f_favail = figures.f_ffree;
    figures.f_files = totals.inodes + figures.f_ffree;
    apply_quota(mount, &figures);
    pthread_mutex_lock(&mount->lock);
    mount->figures = figures;
    pthread_mutex_unlock(&mount->lock);
}

static void run_trim(struct node_job *job)
{
    (void)job;
    malloc_trim(0);
}

static void trimmed(struct node_job *job)
{
    struct node_mounts *mounts = (struct node_mounts *)((char *)job - offsetof(struct node_mounts, trim));
    mounts->is_trimming = false;
}

/* Who walks through a volume has a mount know each file, until the kernel forgets them. libc gives memory of so many
 * small things back only if told to: while they go, and once more when they are gone. */
static void give_memory_back(struct node_mounts *mounts)
{
    size_t n = 0; /* inodes of all mounts */
    bool many_went;
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        pthread_mutex_lock(&mount->inodes.lock);
        n += mount->inodes.n;
        pthread_mutex_unlock(&mount->inodes.lock);
    }
    many_went = mounts->inodes_most >= INODES_MANY && n < mounts->inodes_most / 2;
    if (mounts->is_trimming || (!many_went && !mounts->trims_again)) {
        mounts->inodes_most = n > mounts->inodes_most ? n : mounts->inodes_most;
        return;
    }
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        mount_inodes_tables_shrink(&mount->inodes);
    mounts->inodes_most = n;
    mounts->trims_again = many_went;
    mounts->is_trimming = true;
    mounts->trim = (struct node_job){.run = run_trim, .done = trimmed};
    node_workers_submit(node_get_workers(mounts->node), &mounts->trim);
}

/* One that shows somebody else's view ends with it: what is there could neither be written nor become newer. */
static void renew(struct node_mount *mount, uint64_t now_ms)
{
    int rv = 0;
    if (mount->picture == NULL)
        return;
    if (now_ms - mount->picture->taken_ms >= PICTURE_MS)
        rv = mount_picture_publish(mount);
    if (rv == REPLICA_E_NOTFOUND && mount->is_lent && mount->state == MOUNT_LIVE)
        mount_end_noticed(mount);
    else
        mounts_count_space(mount);
}

static void on_tick(void *context)
{
    struct node_mounts *mounts = context;
    uint64_t now_ms = node_now_ms();
    bool is_waiting = false;
    mounts->has_run = true;
    mount_carry_resume(mounts);
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        mount_follow_wake(mount);
        is_waiting |= mount_carry_is_due(mount) && mount->picture == NULL;
        mount_state_compact(mount);
        mount_saves_tick(mount, now_ms);
        mount_closer_forget(mount);
        if (mount->options.shared)
            mount_shared_files_tick(mount);
        mount_shared_pages_tick(mount);
        mount_closed_tick(mount, now_ms);
        renew(mount, now_ms);
    }
    if (!mounts->leaving) {
        mount_scratch_tick(mounts);
        mount_temporary_sweep(mounts);
        mount_wanted_look(mounts->wanted);
        if (!mount_wanted_is_looking(mounts->wanted)) {
            close_idle_view(mounts);
            mount_shared_locks_holder_tick(mounts);
            mount_versions_expire(mounts);
            if (!mounts->has_forgotten)
                mount_remembered_forget(mounts);
            mounts->has_forgotten = true;
        }
    }
    give_memory_back(mounts);
    node_loop_timer_set(mounts->tick, now_ms + (is_waiting ? RESUME_MS : TICK_MS));
}

/* What happens to a view */

/* The kernel is not prepared for a reload that began before the view was mounted, or for changes that a commit undoes. */
static void publish_step(struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    const bool is_prepared = mount_reload_is_prepared(mount);
    const bool is_unprepared =
        view != NULL && mount->state != MOUNT_OPENING &&
        ((!is_prepared && replica_view_info(view)->options.snapshot != mount->snapshot) ||
         replica_view_reader_undone(view) != mount->undone);
    if (is_unprepared)
        mount_cache_begin_change(mount);
    if (mount_picture_publish(mount) == 0 && !mount->is_edited && (is_prepared || is_unprepared))
        mount_stale_find(mount, false);
    if (is_unprepared)
        mount_cache_end_change(mount, NULL);
}

void node_mounts_stepped(struct node_mounts *mounts, const struct replica_kv_batch *log)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        const bool has_changed = mount->picture != NULL && log != NULL &&
                                 (mount->intent.record.kind != MOUNT_INTENT_NONE ||
                                  (log->count > 0 && replica_view_reader_is_stale(log, &mount->origin.view)));
        const bool is_unseen = mount_marks_end_step(mount, log);
        mount_shared_dentries_stepped(mount);
        if (mount->options.shared && (has_changed || (log != NULL && mount->shared.tentative.n > 0)))
            mount_shared_stepped(mount);
        else if (has_changed && !is_unseen)
            publish_step(mount);
        mount_shared_dentries_stepped(mount);
        if (has_changed && mount->follow.is_held)
            mount_follow_wake(mount);
        mount_intent_resolve(mount, false);
        if (mount->is_edited)
            mount_edited_tell(mount, has_changed ? log : NULL);
        if (has_changed)
            mount_state_commit(mount);
    }
}

void node_mounts_reloaded(struct node_mounts *mounts, const struct replica_id *view, const uint8_t *answer,
                          size_t n)
{
    struct node_mount *mount = mounts_find_view(mounts, view);
    const struct gossip_reloaded reloaded = GOSSIP_ANSWER(struct gossip_reloaded, answer, n);
    struct replica_pack_reader reader = GOSSIP_ANSWER_TAIL(struct gossip_reloaded, answer, n);
    struct replica_path path;
    if (mount == NULL || mount->picture == NULL || mount->state == MOUNT_OPENING || mount->options.shared ||
        mount->options.version.kind == REPLICA_VIEW_TAG /* changes.h */)
        return;
    struct replica_view *shown = replica_view_find(mounts_views(mounts), view);
    while (replica_pack_read_str(&reader, REPLICA_PATH_MAX, &path.text, &path.size) == 0) {
        const bool came_or_went =
            shown == NULL || replica_view_lookup_came_or_went(shown, path, reloaded.before);
        mount_inodes_names_reloaded(&mount->inodes, &path, came_or_went);
    }
    if (!reloaded.is_complete)
        mount_inodes_names_reloaded(&mount->inodes, NULL, true);
}

void node_mounts_settled(struct node_mounts *mounts, const struct replica_id *view, uint64_t draft,
                         const struct replica_blob *blob, const int64_t *mtime_ns)
{
    const struct replica_blob before = {.kind = REPLICA_BLOB_DRAFT, .draft = draft};
    const uint64_t size = blob->kind == REPLICA_BLOB_CONTENT ? blob->content.length : blob->size;

    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        if (!replica_id_equal(&mount->origin.view, view))
            continue;
        mount_inodes_settled(&mount->inodes, mount_attributes_hash_blob(&mount->origin.volume, &before),
                             mount_attributes_hash_blob(&mount->origin.volume, blob), size, mtime_ns);
        mount_handles_settled(mount, draft, blob);
        mount_state_commit(mount);
    }
}

/* All of them */

int node_mounts_new(struct node *node, struct replica_kv *log, struct node_mounts **ret_mounts)
{
    const struct node_config *config = node_get_config(node);
    struct node_mounts *mounts = calloc(1, sizeof *mounts);
    int rv;
    if (mounts == NULL)
        return REPLICA_E_NOMEM;
    mountd_client_open(config->data, config->mountd, config->mount_timeout_s);
    mounts->node = node;
    mounts->follows_crash = mount_crash_watch(config->data);
    mounts->follow_at_ms = UINT64_MAX;
    rv = mount_intent_read_ticket(log, &mounts->ticket);
    mounts->stamped = mounts->ticket;
    if (rv == 0)
        rv = mount_wanted_new(mounts, &mounts->wanted);
    if (rv == 0)
        rv = node_loop_timer_new(node_get_loop(node), on_tick, mounts, &mounts->tick);
    if (rv == 0)
        rv = node_loop_timer_new(node_get_loop(node), mount_follow_run, mounts, &mounts->follow_timer);
    if (rv != 0) {
        node_loop_timer_destroy(&mounts->tick);
        mount_wanted_destroy(&mounts->wanted);
        free(mounts);
        return rv;
    }
    node_loop_timer_set(mounts->tick, node_now_ms());
    mount_carry_restore(mounts);
    mount_leftover_mark_all(mounts);
    *ret_mounts = mounts;
    return 0;
}

void node_mounts_destroy(struct node_mounts **mounts)
{
    struct node_mounts *gone = *mounts;
    if (gone == NULL)
        return;
    mount_carry_guard_end();
    while (gone->all.n > 0) {
        struct node_mount *mount = REPLICA_ITEM(gone->all.first, struct node_mount, link);
        const bool is_served = mount->is_served; /* a worker mounted it while the node ended */
        mount_session_end(mount);
        if (is_served && mount->options.fd < 0)
            mount_point_clear_dead(mount->path);
        mounts_unlist(mount);
    }
    replica_table_close(&gone->by_view);
    mount_refused_close(gone);
    mount_wanted_destroy(&gone->wanted);
    node_loop_timer_destroy(&gone->tick);
    node_loop_timer_destroy(&gone->follow_timer);
    free(gone);
    *mounts = NULL;
}
