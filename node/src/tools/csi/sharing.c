#include "tools/csi/sharing.h"

#include "replica/merkle.h"
#include "tools/cli/mount/options.h"
#include "tools/csi/methods.h"

#include <pthread.h>
#include <stdio.h>
#include <time.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t released = PTHREAD_COND_INITIALIZER;
static struct replica_list locks;

/* A read-only snapshot is never joined: the new pod needs the current state, and the running pods must keep theirs.
 * Nor is a scratch mount, whose files belong to one pod. */
static uint64_t hash_mount(const char *volume, const char *sub, struct node_mount_options options)
{
    char text[MOUNT_OPTIONS_RECORD_MAX + VERSION_WORD_MAX + REPLICA_PATH_MAX + 2];
    struct replica_hash hash;
    uint64_t key;

    if (!mount_options_publishes(&options) && !options.shared)
        return CSI_SHARING_NONE;

    options.read_timeout_ms = mount_options_timeout_ms(&options);
    options.gid = NODE_MOUNT_OWNER_ANY;
    options.group_writes = false;

    const size_t n = mount_options_encode(&options, (uint8_t *)text);
    snprintf(text + n, sizeof text - n, "%s %s", volume, sub);
    replica_merkle_hash_bytes(text, n + strlen(text + n), &hash);
    memcpy(&key, hash.bytes, sizeof key);
    return key | 1;
}

uint64_t csi_sharing_key(const struct csi_attributes *attributes)
{
    return hash_mount(attributes->volume, attributes->sub, attributes->options);
}

uint64_t csi_sharing_key_of_mount(const struct cli_value *mount)
{
    /* A new volume may have the name of a deleted one. */
    if (mount == NULL || cli_value_bool(mount, "deleted"))
        return CSI_SHARING_NONE;
    return hash_mount(cli_value_text(mount, "volume"), cli_value_text(mount, "requested_sub"),
                      cli_options_of_mount(mount));
}

bool csi_sharing_suits(const struct csi_attributes *attributes, const struct node_mount_options *mounted)
{
    struct node_mount_options wanted = attributes->options;

    wanted.group_writes = mounted->group_writes;
    if (!attributes->says_gid && (mounted->group_writes || mounted->gid == NODE_MOUNT_OWNER_ANY))
        wanted.gid = mounted->gid;
    return mount_options_agree(&wanted, mounted, 0);
}

static bool is_contended(const struct csi_sharing_lock *lock)
{
    REPLICA_LIST_EACH (const struct csi_sharing_lock, other, &locks, link)
        if ((lock->key != CSI_SHARING_NONE && other->key == lock->key) ||
            strcmp(other->origin, lock->origin) == 0)
            return true;
    return false;
}

enum csi_status csi_sharing_lock(struct csi_call *call, struct csi_sharing_lock *lock)
{
    const struct timespec deadline = {.tv_sec = time(NULL) + call->options->timeout_ms / 1000 + 1};
    int error = 0;
    pthread_mutex_lock(&mutex);
    while (error == 0 && is_contended(lock))
        error = pthread_cond_timedwait(&released, &mutex, &deadline);
    if (error == 0)
        replica_list_append(&locks, &lock->link);
    pthread_mutex_unlock(&mutex);
    return error == 0 ? CSI_OK
                      : csi_call_fail(call, CSI_ABORTED,
                                      "a call for another pod with this volume is still in progress");
}

void csi_sharing_unlock(struct csi_sharing_lock *lock)
{
    pthread_mutex_lock(&mutex);
    replica_list_remove(&locks, &lock->link);
    pthread_cond_broadcast(&released);
    pthread_mutex_unlock(&mutex);
}

/* If the target belonged to a mount that has died, nothing leads to that mount's changes after the bind. */
static enum csi_status join_mount(struct csi_call *call, const struct csi_target *target,
                                  const struct csi_target *source, struct replica_id view)
{
    enum csi_status status =
        strcmp(target->origin, source->origin) == 0 ? CSI_OK : csi_unpublish_settle(call, target->origin);
    if (status == CSI_OK)
        status = csi_call_node(call, "view.reload", FIELDS(field_id("view", view.bytes)));
    return status == CSI_OK ? csi_target_bind(call, target, source) : status;
}

enum match { MATCH_NONE, MATCH_JOINS, MATCH_EXCLUDES };

/* A mount shows one group. A pod with another fsGroup needs its own mount, but two private views of a claim
 * would overwrite each other's files. */
static enum match match_mount(const struct csi_attributes *attributes, bool is_claim,
                              const struct cli_value *mount)
{
    const struct node_mount_options *wanted = &attributes->options;
    const struct node_mount_options mounted = cli_options_of_mount(mount);

    /* The grant covers one volume, so the hash alone must not decide. */
    if (csi_sharing_key_of_mount(mount) != csi_sharing_key(attributes) ||
        strcmp(cli_value_text(mount, "volume"), attributes->volume) != 0 ||
        strcmp(cli_value_text(mount, "requested_sub"), attributes->sub) != 0 ||
        !csi_sharing_suits(attributes, &mounted))
        return MATCH_NONE;

    if (wanted->gid == mounted.gid)
        return MATCH_JOINS;
    if (!is_claim || wanted->shared)
        return MATCH_NONE;

    /* A pod without an fsGroup sees the group of an earlier pod, as on a disk. */
    return wanted->gid == NODE_MOUNT_OWNER_ANY ? MATCH_JOINS : MATCH_EXCLUDES;
}

enum csi_status csi_sharing_join(struct csi_call *call, const struct csi_target *target,
                                 const struct csi_attributes *attributes, bool is_claim, bool *ret_joined)
{
    struct csi_target source;
    bool is_excluded = false;

    *ret_joined = false;
    if (csi_sharing_key(attributes) == CSI_SHARING_NONE)
        return CSI_OK;

    enum csi_status status = csi_call_node(call, "mount.list", NULL);
    CLI_EACH (mount, call->answer, "mounts") {
        const enum match match = match_mount(attributes, is_claim, mount);
        if (match == MATCH_NONE)
            continue;

        status = csi_target_find_other(call, target, cli_value_text(mount, "path"), &source);
        if (status != CSI_OK)
            return status;
        if (source.path[0] == '\0') /* No pod uses it any more. */
            continue;

        if (match == MATCH_JOINS) {
            *ret_joined = true;
            return join_mount(call, target, &source, cli_value_id(mount, "view"));
        }
        is_excluded = true;
    }
    if (!is_excluded)
        return status;

    return csi_call_fail(
        call, CSI_FAILED_PRECONDITION,
        "a pod without the fsGroup %u uses the volume %s on %s, and the two could overwrite each "
        "other's files; this pod starts when that one has ended. To run both, give them the same "
        "fsGroup, or use a shared claim",
        (unsigned)attributes->options.gid, attributes->volume, call->options->machine);
}

static bool is_view_mounted(const struct cli_value *list, const struct cli_value *view)
{
    CLI_EACH (mount, list, "mounts")
        if (strcmp(cli_value_label(mount, "view"), cli_value_label(view, "view")) == 0)
            return true;
    return false;
}

void csi_sharing_settle_ended(struct csi_call *call, const struct csi_target *target, const char *volume)
{
    struct csi_call views = {.options = call->options};
    (void)csi_call_node(&views, "view.list", FIELDS(field_text("volume", volume)));
    CLI_EACH (view, views.answer, "views") {
        const char *path = strchr(cli_value_text(view, "label"), '/');
        if (path == NULL || (!cli_value_bool(view, "auto") && strcmp(path, target->origin) != 0) ||
            (cli_value_number(view, "dirty") == 0 && !cli_value_bool(view, "pending")))
            continue;
        if (csi_call_node(call, "mount.list", NULL) != CSI_OK ||
            (!is_view_mounted(call->answer, view) && csi_unpublish_settle(call, path) != CSI_OK))
            break;
    }
    csi_call_close(&views);
}
