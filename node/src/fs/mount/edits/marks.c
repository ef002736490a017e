#include "fs/mount/edits/marks.h"

#include "platform/process/lock.h"
#include "platform/process/loop_borrow.h"
#include "replica/error.h"
#include "replica/view_refused.h"
#include "replica/view_removals.h"
#include "replica/view_shared.h"

#include <assert.h>
#include <stdlib.h>

/* The outcome matters only while the file stays open, so the journal keeps it, which costs no edit. */
void mount_marks_save_outcome(struct node_mount *mount, struct mount_inode *inode)
{
    const enum replica_save_outcome outcome = replica_save_outcome(&inode->save.rules);
    assert(node_lock_is_held(&mount->inodes.lock));

    if (outcome == inode->save.outcome)
        return;

    inode->save.outcome = (uint8_t)outcome;
    mount_inodes_saved_update(&mount->inodes, inode);
}

/* The queue */

static bool is_view_behind(const struct replica_save *save)
{
    return replica_save_mark(save) != save->recorded || replica_save_delays_removals(save);
}

/* Lock held. */
static void enqueue(struct node_mount *mount, struct mount_inode *inode)
{
    if (inode->save.is_queued)
        return;

    inode->save.is_queued = true;
    inode->users++;
    replica_list_append(&mount->unmarked, &inode->save.among_unmarked);
}

void mount_marks_pass(struct node_mount *mount, struct mount_inode *inode)
{
    if (!replica_save_pass(&inode->save.rules) || !is_view_behind(&inode->save.rules))
        return;

    enqueue(mount, inode);
    mount->saves.has_passed = true;
}

void mount_marks_pass_others(struct node_mount *mount, const struct mount_inode *changed)
{
    /* Each write of a database comes here. */
    if (mount->saves.passed == mount->inodes.saves_begun)
        return;

    REPLICA_LIST_EACH (struct mount_inode, inode, &mount->inodes.writable, among_writable)
        if (inode != changed)
            mount_marks_pass(mount, inode);

    /* The file's own save goes on if its writer has closed only a duplicate. */
    if (changed->save.rules.state != REPLICA_SAVE_HELD)
        mount->saves.passed = mount->inodes.saves_begun;
}

/* Lock held. The next removal or commit looks for finished changes anyway. But a crash would undo the removals that are
 * waiting, and abandon the saves that have been passed. So only these need an edit of their own. Returns whether they do. */
static bool collect_finished(struct node_mount *mount, struct mount_inode *inode)
{
    if (inode->save.rules.has_finished) {
        mount->saves.has_finished_change = true;
        mount_marks_pass_others(mount, inode);
    }
    inode->save.rules.has_finished = false;

    return mount->saves.has_passed || (mount->saves.has_finished_change && mount->saves.has_waiting_removals);
}

bool mount_marks_is_due(struct node_mount *mount, struct mount_inode *inode)
{
    mount_marks_save_outcome(mount, inode);

    const bool is_urgent = collect_finished(mount, inode);
    return is_urgent || (!inode->save.is_queued && is_view_behind(&inode->save.rules));
}

/* Lock held. Returns whether the view needs an edit. */
static bool queue_if_due(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_inode_save *save = &inode->save;
    mount_marks_save_outcome(mount, inode);

    const bool is_urgent = collect_finished(mount, inode);
    if (!is_view_behind(&save->rules))
        return is_urgent || save->is_queued;

    enqueue(mount, inode);
    return true;
}

static struct mount_inode *first_queued(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_inode *inode = REPLICA_ITEM(mount->unmarked.first, struct mount_inode, save.among_unmarked);
    if (inode == NULL)
        mount->saves.has_passed = false;
    pthread_mutex_unlock(&mount->inodes.lock);
    return inode;
}

/* Writing */

void mount_marks_release_removals(struct node_mount *mount, struct replica_view *view,
                                  struct replica_kv_batch *log)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const bool releases = mount->saves.has_finished_change;
    if (releases)
        mount->saves.has_finished_change = mount->saves.has_waiting_removals = false;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (releases)
        replica_view_removals_release(view, log);
}

/* A file without a path delays nothing. */
static void await_save(struct node_mount *mount, struct mount_inode *inode, struct replica_view *view,
                       struct replica_kv_batch *log)
{
    struct replica_save *save = &inode->save.rules;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_due = replica_save_delays_removals(save);
    if (is_due)
        save->has_asked = true;
    pthread_mutex_unlock(&mount->inodes.lock);

    if (!is_due || inode->standing != MOUNT_LINKED ||
        mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0 ||
        !replica_view_removals_await(view, path, log))
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    save->is_awaited = mount->saves.has_waiting_removals = true;
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Errors: NOTFOUND (the view has no uncommitted version of the file), CORRUPT, IO, NOMEM. */
static int mark_file(struct node_mount *mount, const struct mount_inode *inode, enum replica_view_mark mark,
                     bool is_refused, struct replica_view *view, struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    /* The path of a file that was removed or replaced belongs to another file. */
    if (inode->standing != MOUNT_LINKED || mount_inodes_path(&mount->inodes, inode, NULL, text, &path) != 0)
        return REPLICA_E_NOTFOUND;

    int rv = replica_view_unfinished_mark(view, path, mark, log);
    if (rv == 0 && is_refused)
        rv = replica_view_refused_note(view, path, log);
    if (rv == 0 || rv == REPLICA_E_CORRUPT || rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM)
        return rv;
    return REPLICA_E_NOTFOUND;
}

/* The file stays in the queue after an error, and if its state has changed again meanwhile. */
static int write_first(struct node_mount *mount, struct mount_inode *inode, struct replica_view *view,
                       struct replica_kv_batch *log, bool *concerns_readers)
{
    struct mount_inode_save *save = &inode->save;
    await_save(mount, inode, view, log);

    pthread_mutex_lock(&mount->inodes.lock);
    const enum replica_view_mark mark = replica_save_mark(&save->rules);
    const bool is_refused = save->rules.is_refused;

    /* The mount's threads read marks only to find out whether a file that is opened was abandoned. A new file that
     * its writer has closed cannot be, so they need no new picture for it. Nor do they tell a passed file from others. */
    const bool is_closed =
        mark == REPLICA_VIEW_MARK_NONE && save->rules.may_be_closed && !save->rules.replaces;
    const bool is_passed =
        mark == REPLICA_VIEW_MARK_PASSED && save->rules.recorded == REPLICA_VIEW_MARK_UNFINISHED;
    if (!is_closed && !is_passed)
        *concerns_readers = true;
    pthread_mutex_unlock(&mount->inodes.lock);

    const int rv = mark_file(mount, inode, mark, is_refused, view, log);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    pthread_mutex_lock(&mount->inodes.lock);
    if (rv == 0)
        save->rules.recorded = (uint8_t)mark;
    else if (save->rules.recorded != REPLICA_VIEW_MARK_NONE || save->rules.state == REPLICA_SAVE_ABANDONED)
        replica_save_publish(&save->rules);

    /* A held file without a draft gets its mark at a later write. */
    const bool is_done =
        (rv != 0 || replica_save_mark(&save->rules) == mark) && !replica_save_delays_removals(&save->rules);
    if (is_done) {
        replica_list_remove(&mount->unmarked, &save->among_unmarked);
        save->is_queued = false;
    }
    pthread_mutex_unlock(&mount->inodes.lock);

    if (is_done)
        mount_inodes_leave(&mount->inodes, inode);
    return 0;
}

static int write_queue(struct node_mount *mount, struct replica_view *view, struct replica_kv_batch *log,
                       bool *concerns_readers)
{
    struct mount_inode *inode;
    int rv = 0;
    assert(mounts_is_on_loop(mount));

    while (rv == 0 && (inode = first_queued(mount)) != NULL)
        rv = write_first(mount, inode, view, log, concerns_readers);

    mount_marks_release_removals(mount, view, log);
    return rv;
}

int mount_marks_write(struct node_mount *mount, struct replica_view *view, struct replica_kv_batch *log)
{
    bool concerns_readers = false;
    return write_queue(mount, view, log, &concerns_readers);
}

/* The edit */

struct marking {
    struct node_post post;
    struct node_mount *mount; /* kept */
    fuse_req_t req;           /* a FLUSH that waits; may be NULL */
};

static int run_marking(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct marking *marking = context;
    struct node_mount *mount = marking->mount;
    bool concerns_readers = log->count > 0;

    const int rv = write_queue(mount, view, log, &concerns_readers);
    if (rv == 0 && !concerns_readers)
        mount->unseen_records = log->count;
    return rv;
}

bool mount_marks_end_step(struct node_mount *mount, const struct replica_kv_batch *log)
{
    const size_t records = mount->unseen_records;
    assert(mounts_is_on_loop(mount));

    /* The step may have gone on to change other things. */
    mount->unseen_records = 0;
    return records > 0 && log != NULL && log->count == records;
}

/* After an error, the next commit writes the marks before it decides anything. So the close succeeds. */
static void on_marked(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct marking *marking = context;
    (void)code;
    (void)result;
    (void)n;
    if (!final)
        return;

    if (marking->req != NULL)
        fuse_reply_err(marking->req, 0);
    mounts_let_go(marking->mount);
    free(marking);
}

static struct gossip_peer_request request_of(struct marking *marking)
{
    return (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_EDIT,
                                        .view = marking->mount->origin.view,
                                        .edit = run_marking,
                                        .context = marking};
}

static void request_marking(void *context)
{
    struct marking *marking = context;
    const struct gossip_peer_request request = request_of(marking);

    if (marking->mount->mounts->is_stopped)
        on_marked(marking, REPLICA_E_CANCELLED, NULL, 0, true);
    else
        node_request(marking->mount->node, &request, on_marked, marking);
}

static struct marking *new_marking(struct node_mount *mount, fuse_req_t req)
{
    struct marking *marking = malloc(sizeof *marking);
    if (marking == NULL)
        return NULL;

    mounts_keep(mount);
    *marking =
        (struct marking){.post = {.call = request_marking, .context = marking}, .mount = mount, .req = req};
    return marking;
}

/* Each small file takes this path, and waking the loop would cost more than the edit. As in edit.c, only the
 * thread of a live mount may make a step. */
static bool mark_here(struct marking *marking, struct node_loop *loop)
{
    const struct gossip_peer_request request = request_of(marking);
    struct node_mount *mount = marking->mount;

    if (mounts_is_on_loop(mount) || !node_loop_borrow(loop))
        return false;

    const bool is_live = mount->state == MOUNT_LIVE && !mount->mounts->is_stopped;
    if (is_live)
        node_request_now(mount->node, &request, on_marked, marking);
    node_loop_return(loop);
    return is_live;
}

void mount_marks_update(struct node_mount *mount, struct mount_inode *inode, fuse_req_t req)
{
    struct node_loop *loop = node_get_loop(mount->node);

    pthread_mutex_lock(&mount->inodes.lock);
    const bool is_due = queue_if_due(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);

    struct marking *marking = is_due ? new_marking(mount, req) : NULL;
    if (marking == NULL && req != NULL)
        fuse_reply_err(req, 0);
    if (marking != NULL && !mark_here(marking, loop))
        node_loop_post(loop, &marking->post);
}

void mount_marks_request(struct node_mount *mount)
{
    assert(mounts_is_on_loop(mount));

    struct marking *marking = new_marking(mount, NULL);
    if (marking != NULL)
        request_marking(marking);
}

/* Commits and time */

int mount_marks_find_state(struct node_mount *mount, const struct mount_inode *inode, char *ret_text,
                           struct replica_path *ret_path, enum replica_view_file_state *ret_state)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (view == NULL)
        return REPLICA_E_NOTFOUND;

    const int rv = mount_inodes_path(&mount->inodes, inode, NULL, ret_text, ret_path);
    return rv != 0 ? rv : replica_view_unfinished_state(view, *ret_path, ret_state);
}

/* In a shared mount, the inodes get their new names only after the commit of a rename. */
static bool is_moving(const struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    return mount->shared.tentative.n > 0 || (view != NULL && replica_view_shared_is_tentative(view));
}

/* Many kinds of commit can take a held file, and each of them takes its mark along. Only the loop sets a mark,
 * so the view and `recorded` cannot be those of two different saves. */
void mount_marks_note_commit(struct node_mount *mount, struct mount_inode *inode)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    enum replica_view_file_state state;
    assert(mounts_is_on_loop(mount));

    pthread_mutex_lock(&mount->inodes.lock);
    const bool had_mark = inode->save.rules.recorded != REPLICA_VIEW_MARK_NONE;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (!had_mark || is_moving(mount) || mount_marks_find_state(mount, inode, text, &path, &state) != 0)
        return;

    const bool is_taken = state == REPLICA_VIEW_FILE_CLEAN || state == REPLICA_VIEW_FILE_NEW ||
                          state == REPLICA_VIEW_FILE_CHANGED;
    if (!is_taken)
        return;

    pthread_mutex_lock(&mount->inodes.lock);
    replica_save_publish(&inode->save.rules);
    pthread_mutex_unlock(&mount->inodes.lock);
}

bool mount_marks_review(struct node_mount *mount, uint64_t now_ms)
{
    struct mount_writable files = {0};
    assert(mounts_is_on_loop(mount));

    (void)mount_inodes_hold_writable(&mount->inodes, &files); /* Without memory, the holds go on. */
    for (size_t i = 0; i < files.n; i++) {
        struct mount_inode *inode = files.inodes[i];
        mount_marks_note_commit(mount, inode);

        pthread_mutex_lock(&mount->inodes.lock);
        replica_save_tick(&inode->save.rules, now_ms);
        (void)queue_if_due(mount, inode);
        pthread_mutex_unlock(&mount->inodes.lock);
    }
    mount_inodes_leave_writable(&mount->inodes, &files);

    return first_queued(mount) != NULL;
}
