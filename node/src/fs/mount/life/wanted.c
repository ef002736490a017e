/* Mounts that the node makes by itself: those of its settings, tried until they succeed; and those that it had when it
 * ended, as they were. */
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/life.h"
#include "fs/mount/life/seal.h"
#include "fs/mount/life/served.h"
#include "fs/mount/life/temporary.h"
#include "fs/mount/life/urls.h"
#include "fs/mount/life/waiting.h"

#include "platform/config/config.h"
#include "platform/config/mount_words.h"
#include "platform/process/log.h"
#include "platform/process/mount_table.h"
#include "replica/error.h"
#include "replica/list.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define AGAIN_MS     1000  /* after a first failure, then … */
#define AGAIN_MAX_MS 10000 /* … twice as long each time, up to this */
#define MODE         0755  /* of a directory that is missing */

/* Each attempt to mount a URL goes through these (urls.h). */
enum url_state { URL_CLOSED, URL_WANTED, URL_OPENING, URL_OPEN };

struct wanted {
    struct replica_link link;
    struct mount_wanted *of;
    struct mount_words *words; /* of a setting. NULL: an earlier life's, of which there is only … */
    struct replica_id view;    /* … this */
    uint64_t setting;          /* a hash of the setting's text, or 0 */
    char path[PATH_MAX];
    char sub[REPLICA_PATH_MAX + 1]; /* of a setting, including the path in its URL */
    enum url_state url_state;
    bool has_volume;     /* of a setting: when the job began */
    bool is_to_wait;     /* likewise: its mount is made before it can be served (waiting.h) */
    bool is_waiting;     /* The loop's copy of whether there is … */
    int fuse;            /* … such a mount, or -1. */
    struct node_job job; /* looks at the path, on a worker */
    int error;           /* what that said; an errno */
    bool is_dead;
    bool was_mounted; /* of an earlier life: when this node began, or when the last one ended in order */
    bool is_of_other_user;
    bool is_under_way, is_done;
    bool is_delayed; /* It has failed although its volume exists, or a restored mount is at its path. */
    uint64_t again_ms, wait_ms;
    char said[MOUNT_MESSAGE_MAX]; /* in the log, last */
};

struct mount_wanted {
    struct node_mounts *mounts;
    struct replica_list list;
};

/* As it may be written in settings, with slashes at its end. */
static bool is_within(const char *path, const char *outer)
{
    size_t n = strlen(outer);
    while (n > 0 && outer[n - 1] == '/')
        n--;
    return strncmp(outer, path, n) == 0 && path[n] == '/' && path[n + strspn(path + n, "/")] != '\0';
}

/* One that another one lies in comes first: it would hide the other, and takes it away where it replaces a dead mount. */
static const struct wanted *find_outer(const struct wanted *wanted)
{
    REPLICA_LIST_EACH (struct wanted, outer, &wanted->of->list, link)
        if (!outer->is_done && is_within(wanted->path, outer->path))
            return outer;
    return NULL;
}

/* It is said once, until there is something else to say. */
static void say(struct wanted *wanted, const char *message)
{
    if (strcmp(wanted->said, message) == 0)
        return;
    snprintf(wanted->said, sizeof wanted->said, "%s", message);
    node_log(NODE_LOG_WARNING, "mount", "path=\"%s\" text=\"%s\"", wanted->path, message);
}

static bool waits_for_another(struct wanted *wanted)
{
    const struct wanted *outer = find_outer(wanted);
    char text[PATH_MAX + 64];
    if (outer != NULL && outer->wait_ms > 0) { /* it has failed, and may do so for long */
        snprintf(text, sizeof text, "waiting for the enclosing mount at %s", outer->path);
        say(wanted, text);
    }
    return outer != NULL;
}

static bool has_url(const struct wanted *wanted)
{
    return wanted->words != NULL && wanted->words->url[0] != '\0';
}

/* What has failed is tried again. */
static void put_off(struct wanted *wanted, const char *message)
{
    char text[MOUNT_MESSAGE_MAX];
    wanted->is_under_way = false;
    wanted->is_delayed = wanted->words == NULL || wanted->has_volume || has_url(wanted);
    wanted->url_state = URL_CLOSED;
    wanted->wait_ms = wanted->wait_ms == 0                 ? AGAIN_MS
                      : 2 * wanted->wait_ms < AGAIN_MAX_MS ? 2 * wanted->wait_ms
                                                           : AGAIN_MAX_MS;
    wanted->again_ms = node_now_ms() + wanted->wait_ms;
    snprintf(text, sizeof text, "%.*s; the node keeps retrying", (int)(sizeof text - 32), message);
    say(wanted, text);
}

static void end_waiting(struct wanted *wanted)
{
    if (wanted->fuse >= 0)
        close(wanted->fuse);
    wanted->fuse = -1;
    wanted->is_waiting = false;
}

static void on_mounted(void *context, int code, const char *message)
{
    struct wanted *wanted = context;
    assert(wanted->is_under_way && !wanted->is_done);
    wanted->is_under_way = false;
    if (code == REPLICA_E_CANCELLED) /* the node ends */
        return;
    if (code == 0 || code == REPLICA_E_EXISTS) /* somebody else mounted it there meanwhile */
        wanted->is_done = true;
    else
        put_off(wanted, message);
    if (wanted->is_done)
        end_waiting(wanted);
    if (code == 0 && message[0] != '\0')
        node_log(NODE_LOG_WARNING, "mount", "path=\"%s\" text=\"%s\"", wanted->path, message);
}

/* Of settings */

static struct wanted *of_job(struct node_job *job)
{
    return (struct wanted *)((char *)job - offsetof(struct wanted, job));
}

static const struct gossip_volume *find_volume(const struct wanted *wanted)
{
    const struct gossip_peer *peer = node_get_peer(wanted->of->mounts->node);
    if (has_url(wanted) && wanted->url_state != URL_OPEN)
        return NULL;
    return gossip_control_volume_by_name(gossip_peer_control(peer), wanted->words->name);
}

/* A node that is in its cluster knows the volumes, and must not hold calls for a mistyped name. */
static bool should_wait(const struct wanted *wanted)
{
    const struct node_mounts *mounts = wanted->of->mounts;

    if (wanted->words == NULL || !wanted->words->options.all_users)
        return false;
    if (mounts_find(mounts, wanted->path, false) != NULL)
        return false;
    return has_url(wanted) || find_volume(wanted) != NULL ||
           gossip_control_waiting(gossip_peer_control(node_get_peer(mounts->node)))[0] != '\0';
}

/* The directory is made for a volume that is there: its name may be mistyped. */
static void find_directory(struct node_job *job)
{
    struct wanted *wanted = of_job(job);
    const char *written = wanted->words->directory;
    wanted->error = 0;

    mount_waiting_check(&wanted->fuse);
    if (wanted->fuse >= 0)
        return;

    mount_point_clear_dead(written);
    if (!wanted->has_volume && !wanted->is_to_wait)
        return;
    if ((mkdir(written, MODE) != 0 && errno != EEXIST) || realpath(written, wanted->path) == NULL)
        wanted->error = errno;
    else if (strlen(wanted->path) > NODE_MOUNT_PATH_MAX)
        wanted->error = ENAMETOOLONG;
    else if (wanted->is_to_wait)
        wanted->fuse =
            mount_waiting_begin(node_get_config(wanted->of->mounts->node)->data, wanted->path, wanted->words);
}

static void directory_found(struct node_job *job)
{
    struct wanted *wanted = of_job(job);
    struct node_mounts *mounts = wanted->of->mounts;
    const struct mount_words *words = wanted->words;
    const struct gossip_volume *volume = wanted->has_volume ? find_volume(wanted) : NULL;
    struct node_mount_request request = {
        .path = wanted->path, .options = words->options, .setting = wanted->setting};
    char text[NODE_STANDING_TEXT];
    assert(wanted->is_under_way);
    wanted->is_waiting = wanted->fuse >= 0;
    if (wanted->error != 0) {
        put_off(wanted, strerror(wanted->error));
        return;
    }
    if (has_url(wanted) && wanted->url_state == URL_CLOSED) {
        wanted->url_state = URL_WANTED;
        return;
    }
    if (mount_options_publishes(&words->options) && node_standing_check_writes(mounts->node, text) != 0) {
        put_off(wanted, text);
        return;
    }
    if (volume == NULL) {
        const struct node_lineage *own = node_keyring_lineage(node_get_keyring(mounts->node), 0);
        snprintf(text, sizeof text, "there is no volume %s yet%s", words->name,
                 own->keys[own->n - 1].is_scoped ? ", or this node's credential may not read it" : "");
        put_off(wanted, text);
        return;
    }
    request.volume = volume->id;
    request.options.sub = (struct replica_path){wanted->sub, strlen(wanted->sub)};
    request.options.no_links = volume->version == 1;
    request.options.user = geteuid();
    request.waiting = wanted->is_waiting ? &wanted->fuse : NULL;
    node_mounts_add(mounts, &request, NULL, on_mounted, wanted);
}

/* Of settings with a URL */

bool node_mounts_take_url(struct node_mounts *mounts, uint64_t *ret_setting, const char **ret_url)
{
    REPLICA_LIST_EACH (struct wanted, wanted, &mounts->wanted->list, link) {
        if (wanted->url_state != URL_WANTED)
            continue;

        wanted->url_state = URL_OPENING;
        *ret_setting = wanted->setting;
        *ret_url = wanted->words->url;
        return true;
    }
    return false;
}

/* NULL: the node is ending, and has no mounts any more. */
static struct wanted *find_opening(struct node_mounts *mounts, uint64_t setting)
{
    if (mounts == NULL || mounts->wanted == NULL)
        return NULL;

    REPLICA_LIST_EACH (struct wanted, wanted, &mounts->wanted->list, link)
        if (wanted->setting == setting && wanted->url_state == URL_OPENING)
            return wanted;
    return NULL;
}

const char *node_mounts_place_url(struct node_mounts *mounts, uint64_t setting, const char *volume,
                                  const char *path)
{
    struct wanted *wanted = find_opening(mounts, setting);
    struct replica_path joined;

    if (wanted == NULL)
        return NULL;

    struct mount_words *words = wanted->words;
    if (replica_path_join((struct replica_path){path, strlen(path)},
                          (struct replica_path){words->sub, strlen(words->sub)}, wanted->sub, &joined) != 0) {
        put_off(wanted, "the path in sub= is too long");
        return NULL;
    }

    wanted->sub[joined.size] = '\0';
    snprintf(words->name, sizeof words->name, "%s", volume);
    return wanted->sub;
}

void node_mounts_end_url(struct node_mounts *mounts, uint64_t setting, int code, const char *text)
{
    struct wanted *wanted = find_opening(mounts, setting);

    if (wanted == NULL)
        return;
    if (code != 0) {
        put_off(wanted, text);
        return;
    }

    if (text[0] != '\0')
        say(wanted, text);
    wanted->url_state = URL_OPEN;
    wanted->is_under_way = false;
}

/* Of an earlier life */

/* Whether a setting is of that path: it may be written with slashes at its end, or lead there through links. */
static bool is_of(const struct mount_words *words, const char *path)
{
    char real[PATH_MAX];

    return mount_point_resolve(words->directory, real) == 0 && strcmp(real, path) == 0;
}

/* The settings say anew what is mounted at their paths. */
static bool is_set(const struct mount_wanted *all, const char *path)
{
    REPLICA_LIST_EACH (const struct wanted, wanted, &all->list, link)
        if (wanted->words != NULL && is_of(wanted->words, path))
            return true;
    return false;
}

static void look_whether_dead(struct node_job *job)
{
    struct wanted *wanted = of_job(job);
    const char *path = wanted->path;

    wanted->is_dead = false;
    if (is_set(wanted->of, path))
        return;

    if (mount_point_is_dead(path)) {
        wanted->is_dead = true;
        return;
    }

    /* Meanwhile a temporary directory may have gone, or a user may have run `remora umount`. */
    wanted->is_dead = wanted->was_mounted && !mount_point_is_listed(path) && access(path, F_OK) == 0 &&
                      mount_seal_read_at(path) != MOUNT_SEAL_RELEASED;

    /* Another user may have made the mount with fusermount3. Its seal then waits for that user's next one. */
    if (!wanted->is_dead && !wanted->is_of_other_user) {
        mount_hidden_record_sealed(node_get_config(wanted->of->mounts->node)->data, path);
        mount_seal_lift_at(path);
    }
}

/* Where nothing was mounted any more, somebody had unmounted it: the view is closed if it holds nothing, and else
 * waits for the next mount there. */
static void has_looked(struct node_job *job)
{
    struct wanted *wanted = of_job(job);
    struct node_mounts *mounts = wanted->of->mounts;
    const struct replica_view *view = replica_view_find(mounts_views(mounts), &wanted->view);
    assert(wanted->is_under_way && wanted->words == NULL);
    if (!wanted->is_dead || view == NULL || mounts_find(mounts, wanted->path, false) != NULL)
        wanted->is_done = true;
    else
        mount_begin_again(mounts, view, wanted->path, on_mounted, wanted);
}

/* Of resumed mounts, whose paths the node must not touch (carry.c) */

static bool is_at(const struct wanted *wanted, const char *path)
{
    const size_t n = strlen(path);
    return strncmp(wanted->path, path, n) == 0 && wanted->path[n + strspn(wanted->path + n, "/")] == '\0';
}

static const struct node_mount *find_restored(struct wanted *wanted)
{
    REPLICA_LIST_EACH (const struct node_mount, mount, &wanted->of->mounts->all, link) {
        const bool is_its_own = wanted->setting != 0 && mount->setting == wanted->setting;
        if (!mount->is_restored || mount->is_lent || !(is_its_own || is_at(wanted, mount->path)))
            continue;
        if (mount->outlives_path || (wanted->setting != 0 && mount->is_displaced))
            continue;
        if (wanted->setting != 0 && !is_its_own)
            say(wanted, "an earlier mount was resumed at this path; --mount takes effect after a stop that "
                        "unmounts it");
        return mount;
    }
    return NULL;
}

/* Its view still has the path in its label, but must not be mounted there again. */
static bool has_outlived_path(const struct wanted *wanted)
{
    if (wanted->words != NULL)
        return false;

    const struct node_mount *mount = mounts_find_view(wanted->of->mounts, &wanted->view);
    return mount != NULL && mount->outlives_path;
}

bool mount_wanted_has_setting(const struct mount_wanted *all, uint64_t setting)
{
    REPLICA_LIST_EACH (struct wanted, wanted, &all->list, link)
        if (wanted->setting == setting)
            return true;
    return false;
}

/* All */

void mount_wanted_look(struct mount_wanted *all)
{
    uint64_t now_ms = node_now_ms();
    const struct node_mount *restored;
    REPLICA_LIST_EACH (struct wanted, wanted, &all->list, link) {
        if (wanted->is_done || wanted->is_under_way || now_ms < wanted->again_ms || waits_for_another(wanted))
            continue;
        if (has_outlived_path(wanted)) {
            wanted->is_done = true;
            continue;
        }
        restored = find_restored(wanted);
        wanted->is_done = restored != NULL && restored->resumed_ms != 0;
        wanted->is_delayed |= restored != NULL;
        if (restored != NULL)
            continue;
        wanted->is_under_way = true;
        wanted->has_volume = wanted->words != NULL && find_volume(wanted) != NULL;
        wanted->is_to_wait = should_wait(wanted);
        wanted->job.run = wanted->words != NULL ? find_directory : look_whether_dead;
        wanted->job.done = wanted->words != NULL ? directory_found : has_looked;
        node_workers_submit(node_get_app_workers(all->mounts->node), &wanted->job);
    }
}

const char *mount_wanted_left_at(const struct mount_wanted *all, size_t index)
{
    REPLICA_LIST_EACH (const struct wanted, wanted, &all->list, link)
        if (wanted->words == NULL && wanted->was_mounted && !wanted->is_done && index-- == 0)
            return wanted->path;
    return NULL;
}

bool mount_wanted_waits_at(const struct mount_wanted *all, const char *path)
{
    REPLICA_LIST_EACH (const struct wanted, wanted, &all->list, link)
        if (wanted->is_waiting && strcmp(wanted->path, path) == 0)
            return true;
    return false;
}

bool mount_wanted_is_looking(const struct mount_wanted *all)
{
    REPLICA_LIST_EACH (const struct wanted, wanted, &all->list, link)
        if (!wanted->is_done)
            return true;
    return false;
}

bool node_mounts_are_pending(const struct node_mounts *mounts)
{
    REPLICA_LIST_EACH (const struct wanted, wanted, &mounts->wanted->list, link)
        if (!wanted->is_done && !wanted->is_delayed && find_outer(wanted) == NULL &&
            (has_url(wanted) || (wanted->words != NULL ? find_volume(wanted) != NULL : wanted->was_mounted)))
            return true;
    return false;
}

/* A resumed mount already serves, although only the next tick marks its setting as done. */
static bool is_resumed(const struct wanted *wanted)
{
    REPLICA_LIST_EACH (const struct node_mount, mount, &wanted->of->mounts->all, link)
        if (mount->setting == wanted->setting && mount->resumed_ms != 0 && !mount->is_displaced)
            return true;
    return false;
}

void node_mounts_each_missing(const struct node_mounts *mounts, node_mount_missing_fn found, void *context)
{
    if (mounts == NULL || mounts->wanted == NULL)
        return;

    REPLICA_LIST_EACH (const struct wanted, wanted, &mounts->wanted->list, link)
        if (wanted->words != NULL && !wanted->is_done && !is_resumed(wanted))
            found(context, has_url(wanted) ? wanted->words->url : wanted->words->name, wanted->path,
                  wanted->said);
}

static struct wanted *add_wanted(struct mount_wanted *all, const char *path)
{
    struct wanted *wanted = calloc(1, sizeof *wanted);
    if (wanted == NULL)
        return NULL;
    snprintf(wanted->path, sizeof wanted->path, "%s", path);
    wanted->of = all;
    wanted->fuse = -1;
    replica_list_prepend(&all->list, &wanted->link);
    return wanted;
}

static int add_setting(struct mount_wanted *all, const char *text)
{
    struct mount_words *words = malloc(sizeof *words);
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct wanted *wanted;
    int rv = words == NULL ? REPLICA_E_NOMEM : mount_words_parse(text, words, message);
    wanted = rv != 0 ? NULL : add_wanted(all, words->directory);
    if (wanted != NULL) {
        wanted->words = words;
        memcpy(wanted->sub, words->sub, sizeof wanted->sub);
        crypto_shorthash((uint8_t *)&wanted->setting, (const uint8_t *)text, strlen(text),
                         (uint8_t[crypto_shorthash_KEYBYTES]){0});
        return 0;
    }
    free(words);
    return rv != 0 ? rv : REPLICA_E_NOMEM;
}

static int add_left(struct mount_wanted *all)
{
    struct replica_views *views = mounts_views(all->mounts);
    const char *data = node_get_config(all->mounts->node)->data;
    size_t n;
    char *remembered = mount_remembered_read(all->mounts, &n);
    struct mount_table table;
    int rv = 0;

    (void)mount_table_read(0, &table);
    for (size_t i = 0; i < replica_view_table_count(views) && rv == 0; i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        const char *path = mount_stored_path(info->options.label);
        struct wanted *wanted;
        if (path == NULL || mount_temporary_is_superseded(all->mounts, replica_view_table_at(views, i)))
            continue;

        /* A new mount may be waiting there for this node, and a check of the path would wait with it. */
        if (mount_stored_options(replica_view_table_at(views, i)).supervised)
            continue;

        wanted = add_wanted(all, path);
        if (wanted == NULL) {
            rv = REPLICA_E_NOMEM;
            continue;
        }
        wanted->view = info->options.id;
        wanted->is_of_other_user = info->options.uid != 0 && info->options.uid != geteuid();
        wanted->was_mounted =
            mount_table_find_path(&table, path) != NULL ||
            (mount_remembered_has(remembered, n, path) && !mount_served_was_left(data, path));
    }

    mount_table_close(&table);
    free(remembered);
    return rv;
}

int mount_wanted_new(struct node_mounts *mounts, struct mount_wanted **ret_wanted)
{
    const struct node_config *config = node_get_config(mounts->node);
    struct mount_wanted *all = calloc(1, sizeof *all);
    int rv = all == NULL ? REPLICA_E_NOMEM : 0;
    if (rv == 0)
        all->mounts = mounts;
    for (size_t i = 0; rv == 0 && i < config->mounts_n; i++)
        rv = add_setting(all, config->mounts[i]);
    if (rv == 0)
        rv = add_left(all);
    if (rv == 0)
        *ret_wanted = all;
    else
        mount_wanted_destroy(&all);
    return rv;
}

void mount_wanted_destroy(struct mount_wanted **all)
{
    if (*all == NULL)
        return;
    REPLICA_LIST_EACH (struct wanted, gone, &(*all)->list, link) {
        replica_list_remove(&(*all)->list, &gone->link);

        /* For a restart it stays, so that programs get errors, and not the plain directory. */
        const bool must_unmount = gone->fuse >= 0 && !(*all)->mounts->keeps;
        end_waiting(gone);
        if (must_unmount)
            mount_point_clear_dead(gone->path);

        free(gone->words);
        free(gone);
    }
    free(*all);
    *all = NULL;
}
