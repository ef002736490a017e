/* In place of all else here, where libfuse3 was missing when Remora was built. */
#include "fs/mount/edits/writers.h"
#include "fs/mount/life/temporary.h"
#include "fs/mount/life/urls.h"
#include "fs/mount/mount.h"

#include "daemon/shell/node.h"
#include "daemon/shell/node_service.h"
#include "platform/process/log.h"
#include "replica/error.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define MESSAGE                                                                                              \
    "this node was built without mounts (libfuse3 was missing); `remora checkout` creates a read-only copy " \
    "without a mount"

int node_mounts_new(struct node *node, struct replica_kv *log, struct node_mounts **ret_mounts)
{
    (void)log;
    if (node_get_config(node)->mounts_n > 0)
        node_log(NODE_LOG_ERROR, "mount", "text=\"%s\"", MESSAGE);
    *ret_mounts = NULL;
    return 0;
}

bool node_mounts_are_pending(const struct node_mounts *mounts)
{
    (void)mounts;
    return false;
}

void node_mounts_each_missing(const struct node_mounts *mounts, node_mount_missing_fn found, void *context)
{
    (void)mounts;
    (void)found;
    (void)context;
}

bool node_mounts_take_url(struct node_mounts *mounts, uint64_t *ret_setting, const char **ret_url)
{
    (void)mounts;
    (void)ret_setting;
    (void)ret_url;
    return false;
}

const char *node_mounts_place_url(struct node_mounts *mounts, uint64_t setting, const char *volume,
                                  const char *path)
{
    (void)mounts;
    (void)setting;
    (void)volume;
    (void)path;
    return NULL;
}

void node_mounts_end_url(struct node_mounts *mounts, uint64_t setting, int code, const char *text)
{
    (void)mounts;
    (void)setting;
    (void)code;
    (void)text;
}

void node_mounts_stop(struct node_mounts *mounts)
{
    (void)mounts;
}

void node_mounts_destroy(struct node_mounts **mounts)
{
    (void)mounts;
}

void node_mounts_add(struct node_mounts *mounts, const struct node_mount_request *request,
                     struct replica_id *ret_view, node_mount_done_fn done, void *context)
{
    (void)mounts;
    (void)ret_view;
    if (request->options.fd >= 0)
        close(request->options.fd);
    done(context, REPLICA_E_REFUSED, MESSAGE);
}

bool node_mounts_give_up(struct node_mounts *mounts, const void *context)
{
    (void)mounts;
    (void)context;
    return false;
}

void node_mounts_remove(struct node_mounts *mounts, const char *path, uint64_t device,
                        const struct replica_id *view, uint32_t timeout_ms, node_mount_progress_fn progress,
                        node_mount_done_fn done, void *context)
{
    (void)mounts;
    (void)timeout_ms;
    (void)progress;
    (void)path;
    (void)device;
    (void)view;
    done(context, REPLICA_E_REFUSED, MESSAGE);
}

bool node_mounts_next(const struct node_mounts *mounts, size_t *cursor, struct node_mount_info *ret_info)
{
    (void)mounts;
    (void)cursor;
    (void)ret_info;
    return false;
}

const char *node_mounts_path(const struct node_mounts *mounts, const struct replica_id *view)
{
    (void)mounts;
    (void)view;
    return NULL;
}

int mount_temporary_open_reference(const struct node_mounts *mounts, const struct replica_id *view)
{
    (void)mounts;
    (void)view;
    errno = ENOSYS;
    return -1;
}

bool mount_temporary_is_referenced(const struct node_mounts *mounts, const struct replica_id *view)
{
    (void)mounts;
    (void)view;
    return false;
}

bool mount_temporary_is_needed(const struct node_mounts *mounts, const char *path)
{
    (void)mounts;
    (void)path;
    return false;
}

void node_mounts_reloaded(struct node_mounts *mounts, const struct replica_id *view, const uint8_t *answer,
                          size_t n)
{
    (void)mounts;
    (void)view;
    (void)answer;
    (void)n;
}

bool node_mounts_defer(struct node_mounts *mounts, const struct replica_id *view)
{
    (void)mounts;
    (void)view;
    return false;
}

uint64_t node_mounts_find_hold(struct node_mounts *mounts, const struct replica_id *view,
                               char ret_path[REPLICA_PATH_MAX + 1])
{
    (void)mounts;
    (void)view;
    ret_path[0] = '\0';
    return 0;
}

void node_mounts_note_writer(struct node_mounts *mounts, const struct replica_id *view, uint32_t uid)
{
    (void)mounts, (void)view, (void)uid;
}

bool node_mounts_wait(struct node_mounts *mounts, const struct replica_id *view,
                      struct node_mounts_waiter *waiter)
{
    (void)mounts;
    (void)view;
    (void)waiter;
    return false;
}

void node_mounts_wait_cancel(struct node_mounts_waiter *waiter)
{
    (void)waiter;
}

void node_mounts_edited(struct node_mounts *mounts, const struct replica_id *view)
{
    (void)mounts;
    (void)view;
}

void node_mounts_renamed(struct node_mounts *mounts, const struct replica_id *view, struct replica_path from,
                         struct replica_path to)
{
    (void)mounts;
    (void)view;
    (void)from;
    (void)to;
}

void node_mounts_written(struct node_mounts *mounts, const struct replica_id *view, struct replica_path path,
                         uint64_t number)
{
    (void)mounts;
    (void)view;
    (void)path;
    (void)number;
}

uint64_t node_mounts_share_inode(const struct node_mounts_share *share)
{
    (void)share;
    return 0;
}

int node_mounts_refused(struct node_mounts *mounts, const struct replica_id *view, char *ret_message,
                        size_t size)
{
    (void)mounts;
    (void)view;
    snprintf(ret_message, size, "%s", "");
    return 0;
}

int node_mounts_share_open(const struct node_mounts *mounts, const struct replica_id *view,
                           struct replica_path path, struct node_mounts_share **ret_share,
                           struct node_file **ret_file)
{
    (void)mounts;
    (void)view;
    (void)path;
    (void)ret_share;
    (void)ret_file;
    return 0;
}

struct node_file_tracker *node_mounts_share_tracker(struct node_mounts_share *share)
{
    (void)share;
    return NULL;
}

void node_mounts_share_close(struct node_mounts_share **share)
{
    (void)share;
}

const struct node_service NODE_MOUNTS_SERVICE = {0};

struct node_mounts *node_get_mounts(struct node *node)
{
    (void)node;
    return NULL;
}
