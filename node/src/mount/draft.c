/* A change first acts at once, on the thread that took the request. If the file has no draft that takes writes, the change
 * is copied and goes on by itself:
 *
 *   ask ──the loop has a draft made──▸ on_begun ──▸ begin_act ──a worker acts──▸ acted ──▸ end
 *
 * Before the worker comes to it, a commit may freeze the new draft, or a rename move the file: then it goes back to ask.
 * If the mount is left to the next node meanwhile, the change ends: the kernel asks that node for it again (carry.c).
 * Whatever happens, `done` is called once. */
#include "mount/draft.h"
#include "mount/edit.h"
#include "mount/shown.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS_MAX 100 /* to get a draft that still takes writes when it is used */
/* Of these, those that find nothing under the file's name before that counts as removed by an app or a reload. Who renames it
 * in the mount tells the inode right after the step that does so, and each attempt takes a step of its own. */
#define MISSING_MAX 10

static void end(struct mount_change *change, int code)
{
    node_files_release(&change->file);
    change->done(change, code);
    mounts_let_go(change->mount);
    if (change->copied)
        free((char *)(uintptr_t)change->data);
    free(change);
}

/* Loop only. Whether the mount was left to the next node since the change took its file. */
static bool is_carried(const struct mount_change *change)
{
    assert(mounts_is_on_loop(change->mount));
    return change->inode->file != change->file;
}

static struct mount_change *change_of_job(struct node_job *job)
{
    return (struct mount_change *)((char *)job - offsetof(struct mount_change, job));
}

static void ask(struct mount_change *change);

static void run_act(struct node_job *job)
{
    struct mount_change *change = change_of_job(job);
    change->code = change->act(change);
}

static void acted(struct node_job *job)
{
    struct mount_change *change = change_of_job(job);
    if (is_carried(change))
        end(change, REPLICA_E_CANCELLED);
    else if (change->code == REPLICA_E_AGAIN)
        ask(change);
    else
        end(change, change->code);
}

/* By a worker. */
static void begin_act(struct mount_change *change)
{
    struct node_workers *workers = node_get_workers(change->mount->node);
    assert(mounts_is_on_loop(change->mount));
    if (workers == NULL) { /* the node ends */
        end(change, REPLICA_E_CANCELLED);
        return;
    }
    change->job = (struct node_job){.run = run_act, .done = acted};
    node_workers_submit(workers, &change->job);
}

static void on_begun(struct node_file_beginning *beginning, int code)
{
    struct mount_change *change = beginning->context;
    if (change->interrupt.is_due)
        code = EINTR;
    if (is_carried(change))
        code = REPLICA_E_CANCELLED;
    if (code == 0)
        (void)mount_lookup_at(change->mount, change->inode, NULL); /* its bytes have the draft's name now */
    pthread_mutex_lock(&change->mount->inodes.lock);
    assert(change->inode->beginning > 0);
    change->inode->beginning--;
    pthread_mutex_unlock(&change->mount->inodes.lock);
    if (code == REPLICA_E_STALE) /* its name is another file's: what is written goes with this one */
        change->is_nameless = true;
    if (code == REPLICA_E_NOTFOUND && ++change->missing >= MISSING_MAX)
        change->is_nameless = true;
    if (code == REPLICA_E_NOTFOUND || code == REPLICA_E_STALE) {
        ask(change);
    } else if (code != 0) {
        end(change, code);
    } else {
        begin_act(change);
    }
}

static bool is_interrupted(struct node_file_beginning *beginning)
{
    struct mount_change *change = beginning->context;
    return mount_interrupt_poll(&change->interrupt, change->req);
}

static void ask(struct mount_change *change)
{
    struct node_file_beginning *beginning = &change->beginning;
    *beginning = (struct node_file_beginning){.file = change->file,
                                              .keep = change->keep,
                                              .offset = change->offset,
                                              .n = change->n,
                                              .done = on_begun,
                                              .is_abandoned = is_interrupted,
                                              .context = change};
    assert(change->file != NULL);
    if (++change->attempts > ATTEMPTS_MAX) {
        end(change, REPLICA_E_BUSY);
        return;
    }
    if (change->is_nameless ||
        mount_inodes_path(&change->mount->inodes, change->inode, NULL, change->text, &beginning->path) != 0)
        beginning->path = (struct replica_path){"", 0}; /* removed or replaced while it is open */
    pthread_mutex_lock(&change->mount->inodes.lock);
    change->inode->beginning++;
    pthread_mutex_unlock(&change->mount->inodes.lock);
    node_file_begin(beginning);
}

/* Not before it is needed: a node that ends does not answer the edit that takes privileges, and its files are closed. */
static void take_file(struct mount_change *change)
{
    assert(change->file == NULL);
    assert(change->inode->file != NULL);
    change->file = change->inode->file;
    node_files_keep(change->file);
}

static void on_privileges_taken(void *context, int code)
{
    struct mount_change *change = context;
    if (code == 0 && change->inode->file == NULL)
        code = REPLICA_E_CANCELLED; /* carry.c */
    if (code != 0) {
        end(change, code);
        return;
    }
    take_file(change);
    begin_act(change);
}

void mount_draft_change(const struct mount_change *change)
{
    struct mount_change now = *change, *later;
    int code = REPLICA_E_AGAIN;
    assert(now.act != NULL && now.done != NULL);
    now.file = now.inode->file;
    if (now.file == NULL)
        code = REPLICA_E_STALE; /* carry.c */
    else if (!now.takes_privileges)
        code = now.act(&now);
    if (code != REPLICA_E_AGAIN) {
        now.done(&now, code);
        return;
    }
    later = malloc(sizeof *later);
    if (later == NULL) {
        now.done(&now, REPLICA_E_NOMEM);
        return;
    }
    *later = now;
    later->file = NULL;
    mounts_keep(later->mount);
    if (later->data != NULL) {
        char *copy = malloc(later->n > 0 ? later->n : 1);
        if (copy == NULL) {
            later->data = NULL;
            end(later, REPLICA_E_NOMEM);
            return;
        }
        memcpy(copy, later->data, later->n);
        later->data = copy;
        later->copied = true;
    }
    if (later->takes_privileges) {
        mount_change_drop_privileges(later->req, later->inode, on_privileges_taken, later);
        return;
    }
    take_file(later);
    ask(later);
}
