#include "fs/mount/snapshot/versions.h"

#include "fs/mount/calls/handles.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/snapshot/idle.h"
#include "fs/mount/snapshot/twins.h"

#include "gossip/releases.h"
#include "platform/config/config.h"
#include "platform/process/lock.h"
#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/tag_store.h"
#include "replica/view_sub.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CURRENT   "@current"
#define HEX_SIZE  (2 * REPLICA_ID_SIZE)
#define NAME_SIZE (1 + HEX_SIZE) /* of "@TREE" */
#define UNUSED_MS 1000           /* The first lookup of the link may be under way during the switch. */
#define PROBE_MS  3000           /* for the kernel to forget an unused directory */

struct mount_trees {
    size_t n; /* at most REPLICA_VIEWS_MAX */
    struct {
        struct replica_id id;
        struct replica_view_picture *picture;
    } items[];
};

/* An item of mount->versions.kept. */
struct kept_tree {
    struct replica_id id;
    uint64_t used_ms;
    uint64_t probed_ms; /* when the kernel was asked to drop its directory; 0: not since used_ms */
    bool was_mapped;    /* at the last probe */
};

/* Names and labels */

static bool parse_hex(const char *digits, struct replica_id *ret_id)
{
    char text[HEX_SIZE + 1] = "";
    memcpy(text, digits, HEX_SIZE);
    return strspn(text, "0123456789abcdef") == HEX_SIZE && replica_id_parse(text, ret_id) == 0;
}

static bool has_versions(const struct node_mount *mount)
{
    return mount->options.version.kind == REPLICA_VIEW_TAG && !mount->options.scratch;
}

/* Splits "@TREE/REST". ret_rest is borrowed from path. */
static bool parse_path(struct replica_path path, struct replica_id *ret_tree, struct replica_path *ret_rest)
{
    struct replica_path name;
    if (!replica_path_shift(&path, &name) || name.size != NAME_SIZE || name.text[0] != '@' ||
        !parse_hex(name.text + 1, ret_tree))
        return false;
    *ret_rest = path;
    return true;
}

static struct replica_id tree_of(const struct replica_view *view)
{
    struct replica_id tree = {{0}};
    struct replica_path below;
    (void)replica_tag_of_tree(replica_view_info(view)->options.sub, &tree, &below);
    return tree;
}

/* Finds the id of the mount's view for which `view` keeps a tree. Users cannot open fixed views of tags. */
static bool find_owner(const struct replica_view *view, struct replica_id *ret_owner)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    return (options->flags & REPLICA_VIEW_FIXED) != 0 && options->version.kind != REPLICA_VIEW_LATEST &&
           strncmp(options->label, NODE_MOUNT_VERSION_LABEL, strlen(NODE_MOUNT_VERSION_LABEL)) == 0 &&
           parse_hex(options->label + strlen(NODE_MOUNT_VERSION_LABEL), ret_owner);
}

/* A symbolic link may lead elsewhere in another tree. A mount never shows anything outside its own root. */
static bool has_same_root(const struct node_mount *mount, const struct replica_view *view)
{
    const struct replica_path root = replica_view_sub_shown(&replica_view_info(view)->options);
    return replica_bytes_compare(root.text, root.size, mount->options.sub.text, mount->options.sub.size) == 0;
}

static bool is_shown_by(const struct node_mount *mount, const struct replica_view *view)
{
    const struct replica_id *id = &replica_view_info(view)->options.id;
    struct replica_id owner = *id;
    (void)find_owner(view, &owner);
    return replica_id_equal(&owner, &mount->origin.view) && has_same_root(mount, view) &&
           replica_view_find(mounts_views(mount->mounts), id) != NULL;
}

/* The labels also cover mounts that are waiting for a restart. */
static bool is_kept_by_mount(void *node, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct node_mounts *mounts = node_get_mounts(node);
    struct replica_id owner;
    return find_owner(view, &owner) ||
           strncmp(options->label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) == 0 || mounts == NULL ||
           mounts->is_stopped || mounts_find_view(mounts, &options->id) != NULL;
}

/* Pictures */

int mount_versions_take(struct node_mount *mount, const struct replica_view *view,
                        struct mount_trees **ret_trees)
{
    struct replica_views *views = mounts_views(mount->mounts);
    struct mount_trees *trees;
    size_t n = 0;
    int rv = 0;
    if (replica_tag_is_reserved(replica_view_info(view)->options.sub))
        gossip_releases_announce(node_get_peer(mount->node), is_kept_by_mount, mount->node);
    if (!has_versions(mount))
        return 0;
    for (size_t i = 0; i < replica_view_table_count(views); i++)
        n += is_shown_by(mount, replica_view_table_at(views, i));
    trees = calloc(1, sizeof *trees + n * sizeof *trees->items);
    if (trees == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; trees->n < n && rv == 0; i++) {
        const struct replica_view *other = replica_view_table_at(views, i);
        if (!is_shown_by(mount, other))
            continue;
        trees->items[trees->n].id = tree_of(other);
        rv = replica_view_picture_new(other, &trees->items[trees->n++].picture);
    }
    if (rv != 0)
        mount_versions_release(&trees);
    *ret_trees = trees;
    return rv;
}

void mount_versions_release(struct mount_trees **trees)
{
    for (size_t i = 0; *trees != NULL && i < (*trees)->n; i++)
        replica_view_picture_destroy(&(*trees)->items[i].picture);
    free(*trees);
    *trees = NULL;
}

/* Reading */

/* Returns the picture of the tree in which the reader's path lies, or NULL. */
static const struct replica_view_picture *find_picture(const struct mount_reader *reader,
                                                       struct replica_path *ret_rest)
{
    const struct mount_trees *trees = reader->picture->trees;
    struct replica_id tree;
    if (trees == NULL || !parse_path(reader->path, &tree, ret_rest))
        return NULL;
    for (size_t i = 0; i < trees->n; i++)
        if (replica_id_equal(&trees->items[i].id, &tree))
            return trees->items[i].picture;
    return NULL;
}

/* All names of a link object share one inode. The inode at the mount's root may grow into the next version (grow.h), so
 * the names below @TREE need another one. Shared tags have objects in common, and each tree expires on its own. */
static void separate_object(const struct replica_view *view, struct replica_version *version)
{
    if (replica_id_is_zero(&version->object))
        return;
    const struct replica_id tree = tree_of(view);
    if (replica_tag_store_generation(&tree) != 0 && !mount_twins_accepts(&version->entry))
        version->object = replica_tag_object(&tree, &version->object);
    version->object.bytes[0] ^= 1;
}

static int read_link(const struct mount_reader *reader, struct replica_version *version)
{
    const struct replica_id tree = tree_of(reader->view);
    char target[NAME_SIZE + 1] = "@";
    replica_id_format(&tree, target + 1);
    replica_version_close(version);
    replica_version_init(version);
    if (replica_buffer_append(&version->bytes, target, NAME_SIZE) != 0)
        return REPLICA_E_NOMEM;
    version->links = 1;
    version->entry = (struct replica_entry){.kind = REPLICA_KIND_SYMLINK,
                                            .mode = 0777,
                                            .target = (const char *)version->bytes.data,
                                            .target_size = NAME_SIZE};
    return 0;
}

static bool is_link(const struct mount_reader *reader)
{
    return reader->picture->trees != NULL &&
           replica_bytes_compare(reader->path.text, reader->path.size, CURRENT, strlen(CURRENT)) == 0;
}

int mount_versions_lookup(struct node_mount *mount, const struct mount_reader *reader,
                          struct replica_version *ret_version)
{
    struct replica_path rest;
    const struct replica_view_picture *picture = find_picture(reader, &rest);
    struct replica_view *view = NULL;
    int rv;
    if (picture != NULL || is_link(reader))
        atomic_store(&mount->versions.is_used, true);
    if (picture == NULL) {
        rv = replica_view_lookup(reader->view, reader->path, ret_version);
        return rv == REPLICA_E_NOTFOUND && is_link(reader) ? read_link(reader, ret_version) : rv;
    }
    rv = replica_view_reader_new(picture, &view);
    if (rv == 0)
        rv = replica_view_lookup(view, rest, ret_version);
    if (rv == 0)
        separate_object(view, ret_version);
    replica_view_reader_destroy(&view);
    return rv;
}

struct visitor {
    const struct replica_view *view;
    mount_versions_visit_fn *visit;
    void *context;
};

static int visit_separated(void *context, struct replica_path name, const struct replica_version *version)
{
    const struct visitor *visitor = context;
    struct replica_version borrowed = *version;
    separate_object(visitor->view, &borrowed);
    return visitor->visit(visitor->context, name, &borrowed);
}

int mount_versions_list(const struct mount_reader *reader, struct replica_path after, size_t max,
                        bool *ret_more, mount_versions_visit_fn *visit, void *context)
{
    struct replica_path rest;
    const struct replica_view_picture *picture = find_picture(reader, &rest);
    struct replica_view *view = NULL;
    size_t reads = 0;
    int rv;
    if (picture == NULL)
        return replica_view_list(reader->view, reader->path, after, max, &reads, ret_more, visit, context);
    rv = replica_view_reader_new(picture, &view);
    if (rv == 0)
        rv = replica_view_list(view, rest, after, max, &reads, ret_more, visit_separated,
                               &(struct visitor){view, visit, context});
    replica_view_reader_destroy(&view);
    return rv;
}

struct replica_path mount_versions_strip(const struct node_mount *mount, struct replica_path path)
{
    struct replica_id tree;
    if (has_versions(mount))
        (void)parse_path(path, &tree, &path);
    return path;
}

struct replica_id mount_versions_find_view(const struct node_mount *mount, struct replica_path *path)
{
    struct replica_views *views = mounts_views(mount->mounts);
    struct replica_path rest;
    struct replica_id wanted;
    if (!has_versions(mount) || !parse_path(*path, &wanted, &rest))
        return mount->origin.view;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view *view = replica_view_table_at(views, i);
        const struct replica_id tree = tree_of(view);
        if (is_shown_by(mount, view) && replica_id_equal(&tree, &wanted)) {
            *path = rest;
            return replica_view_info(view)->options.id;
        }
    }
    return mount->origin.view;
}

/* Use. The lock of inodes is held. */

static struct kept_tree *find_kept(struct node_mount *mount, const struct replica_id *tree)
{
    struct kept_tree *kept = (void *)mount->versions.kept.data;
    assert(node_lock_is_held(&mount->inodes.lock));
    for (size_t i = 0; i < mount->versions.kept.size / sizeof *kept; i++)
        if (replica_id_equal(&kept[i].id, tree))
            return &kept[i];
    return NULL;
}

/* Without memory the tree has no record, and so does not expire yet. */
static void set_used(struct node_mount *mount, const struct replica_id *tree, uint64_t used_ms)
{
    const struct kept_tree now = {.id = *tree, .used_ms = used_ms};
    struct kept_tree *kept = find_kept(mount, tree);
    if (kept != NULL)
        *kept = now;
    else
        (void)replica_buffer_append(&mount->versions.kept, &now, sizeof now);
}

static void renew(struct node_mount *mount, const struct replica_id *tree)
{
    set_used(mount, tree, node_now_ms());
}

static void forget(struct node_mount *mount, struct kept_tree *kept)
{
    mount->versions.kept.size -= sizeof *kept;
    memmove(kept, mount->versions.kept.data + mount->versions.kept.size, sizeof *kept);
}

bool mount_versions_find_tree(const struct node_mount *mount, const struct mount_inode *inode,
                              struct replica_id *ret_tree)
{
    const struct mount_name *name = inode->names;
    struct replica_path rest;
    while (name != NULL && name->parent != &mount->inodes.root)
        name = name->parent->names;
    return name != NULL && parse_path((struct replica_path){name->text, name->size}, ret_tree, &rest);
}

void mount_versions_note_use(struct node_mount *mount, const struct replica_id *tree)
{
    if (find_kept(mount, tree) != NULL)
        renew(mount, tree);
}

/* Keeping and expiry */

static void open_fixed(struct node_mount *mount, const struct replica_view_options *options,
                       const struct replica_id *tree, node_answer_fn answer, void *context)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .mode = GOSSIP_RELOAD_QUORUM,
                                          .volume = mount->origin.volume,
                                          .timeout_ms = mounts_read_timeout_ms(mount),
                                          .view_options = *options};
    char owner_text[HEX_SIZE + 1], tree_text[HEX_SIZE + 1];
    request.view_options.id = (struct replica_id){{0}};
    request.view_options.flags = REPLICA_VIEW_READ_ONLY | REPLICA_VIEW_FIXED;
    replica_id_format(&mount->origin.view, owner_text);
    replica_id_format(tree, tree_text);
    snprintf(request.view_options.label, sizeof options->label, NODE_MOUNT_VERSION_LABEL "%s:%s", owner_text,
             tree_text);
    node_request(mount->node, &request, answer, context);
}

void mount_versions_keep(struct node_mount *mount, node_answer_fn answer, void *context)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (view == NULL) { /* The reload reports that. */
        answer(context, 0, NULL, 0, true);
        return;
    }
    const struct replica_id tree = tree_of(view);
    pthread_mutex_lock(&mount->inodes.lock);
    renew(mount, &tree);
    pthread_mutex_unlock(&mount->inodes.lock);
    open_fixed(mount, &replica_view_info(view)->options, &tree, answer, context);
}

bool mount_versions_is_name(const struct node_mount *mount, const char *name)
{
    struct replica_path path = {name, strlen(name)};
    struct replica_id tree;
    return has_versions(mount) && parse_path(path, &tree, &path) && !replica_id_is_zero(&tree);
}

void mount_versions_open(struct node_mount *mount, const char *name, node_answer_fn answer, void *context)
{
    struct replica_path rest = {name, NAME_SIZE};
    const struct replica_id id = mount_versions_find_view(mount, &rest);
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &id);
    struct replica_id tree;
    if (view == NULL || rest.size == 0 || !parse_hex(name + 1, &tree)) {
        answer(context, view == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_EXISTS, NULL, 0, true);
        return;
    }
    const struct replica_view_options *shown = &replica_view_info(view)->options;
    const struct replica_view_options options = {.volume = shown->volume,
                                                 .sub = replica_view_sub_requested(view),
                                                 .uid = shown->uid,
                                                 .version =
                                                     replica_view_release_version(shown->version, &tree),
                                                 .is_lazy = true};
    open_fixed(mount, &options, &tree, answer, context);
}

/* A mount from before a restart does not know whether programs have resolved its link. */
static uint64_t grace_ms(const struct node_mount *mount)
{
    return atomic_load(&mount->versions.is_used) || mount->is_restored || mount->is_again
               ? UNUSED_MS + 1000ull * node_get_config(mount->node)->deploy_grace_s
               : UNUSED_MS;
}

/* Lock of inodes held. A mapping with passthrough has no handle, but it pins the directories above its file. So before a tree
 * expires, the kernel is asked to drop the tree's name, and the tree stays unless the kernel then forgets its directory. Returns
 * whether the tree expires now. `top` is that directory, or NULL. */
static bool probe(struct kept_tree *kept, struct mount_inode *top, bool *ret_drops_name)
{
    const uint64_t now_ms = node_now_ms();
    const bool is_pinned = top != NULL && top->lookups > 0 && (kept->probed_ms == 0 || top->is_probed);
    if (!is_pinned && !kept->was_mapped)
        return true;
    if (is_pinned && kept->probed_ms == 0) {
        kept->probed_ms = now_ms;
        top->is_probed = *ret_drops_name = true;
    } else if (!is_pinned || now_ms >= kept->probed_ms + PROBE_MS) {
        *kept = (struct kept_tree){.id = kept->id, .used_ms = now_ms, .was_mapped = is_pinned};
    }
    return false;
}

static void drop_name(struct node_mount *mount, const char *name)
{
    struct replica_buffer root = {0};
    mount_cache_begin_change(mount);
    mount_inodes_cached_outdate(&mount->inodes, &mount->inodes.root, name);
    mount_inodes_cached_path(&mount->inodes, (struct replica_path){"", 0}, &root);
    mount_cache_end_change(mount, &root);
    replica_buffer_close(&root);
}

/* The time of a tree starts again while the mount still shows the tree. */
static bool has_expired(struct node_mount *mount, const struct replica_view *shown,
                        const struct replica_view *view)
{
    const struct replica_id tree = tree_of(view), current = tree_of(shown);
    char name[NAME_SIZE + 1] = "@";
    bool expired = false, drops_name = false;
    if (!has_same_root(mount, view))
        return true;
    replica_id_format(&tree, name + 1);
    struct mount_inode *top = mount_inodes_find(&mount->inodes, (struct replica_path){name, NAME_SIZE});
    pthread_mutex_lock(&mount->inodes.lock);
    struct kept_tree *kept = find_kept(mount, &tree);
    if (kept == NULL)
        atomic_store(&mount->versions.is_used, true);
    if (replica_id_equal(&tree, &current))
        renew(mount, &tree);
    else if (
        kept ==
        NULL) /* After a restart. It expires in the next pass at the earliest, when open files have renewed it. */
        set_used(mount, &tree, mount_idle_load(view));
    else
        expired = node_now_ms() >= kept->used_ms + grace_ms(mount) &&
                  (!mount->passes || probe(kept, top, &drops_name));
    if (expired)
        forget(mount, kept);
    pthread_mutex_unlock(&mount->inodes.lock);
    if (top != NULL)
        mount_inodes_leave(&mount->inodes, top);
    if (drops_name)
        drop_name(mount, name);
    return expired;
}

/* context: the mount, which is kept, or NULL. */
static void on_closed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_mount *mount = context;
    (void)code;
    (void)result;
    (void)n;
    if (!final || mount == NULL)
        return;
    if (mount->picture != NULL && !mount->mounts->is_stopped && atomic_load(&mount->versions.is_used)) {
        mount_cache_begin_change(mount);
        (void)mount_picture_publish(mount);
        mount_cache_end_change(mount, NULL);
    }
    mounts_let_go(mount);
}

/* A tree that was used within the last pass counts as in use, so that an open file causes no write in each pass. */
static uint64_t find_idle_since(struct node_mount *mount, const struct replica_view *view)
{
    const struct replica_id tree = tree_of(view);
    uint64_t since_ms = MOUNT_IDLE_IN_USE;

    pthread_mutex_lock(&mount->inodes.lock);
    const struct kept_tree *kept = find_kept(mount, &tree);
    if (kept != NULL && !kept->was_mapped && node_now_ms() >= kept->used_ms + UNUSED_MS)
        since_ms = kept->used_ms;
    pthread_mutex_unlock(&mount->inodes.lock);
    return since_ms;
}

/* context: all mounts, because the edit may outlive its mount. */
static int edit_idle(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_id owner;
    struct node_mount *mount = find_owner(view, &owner) ? mounts_find_view(context, &owner) : NULL;

    if (mount != NULL)
        mount_idle_save(view, find_idle_since(mount, view), log);
    return 0;
}

/* The next pass repeats an edit that has failed. */
static void on_idle_saved(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)context;
    (void)code;
    (void)result;
    (void)n;
    (void) final;
}

static void save_idle(struct node_mount *mount, const struct replica_view *view)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = replica_view_info(view)->options.id,
                                                .edit = edit_idle,
                                                .context = mount->mounts};

    if (!mount_idle_is_saved(view, find_idle_since(mount, view)))
        node_request(mount->node, &request, on_idle_saved, NULL);
}

static void close_if_expired(struct node_mounts *mounts, const struct replica_view *view,
                             const struct replica_id *owner)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_CLOSE,
                                                .view = replica_view_info(view)->options.id};
    const struct replica_view *shown = replica_view_find(mounts_views(mounts), owner);
    struct node_mount *mount = mounts_find_view(mounts, owner);
    const struct replica_id tree = tree_of(view);
    char name[HEX_SIZE + 1];
    if (shown != NULL && (mount == NULL || mount->picture == NULL))
        return;
    if (shown != NULL && !has_expired(mount, shown, view)) {
        save_idle(mount, view);
        return;
    }

    replica_id_format(&tree, name);
    node_log(NODE_LOG_INFO, "version_released", "path=\"%s\" name=@%s", mount == NULL ? "" : mount->path,
             name);
    if (mount != NULL)
        mounts_keep(mount);
    node_request(mounts->node, &request, on_closed, mount);
}

static void note_open_handles(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (mount->versions.kept.size > 0)
        REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
            mount_twins_note_use(mount, handle);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_versions_expire(struct node_mounts *mounts)
{
    struct replica_views *views = mounts_views(mounts);
    struct replica_id owner;
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link)
        note_open_handles(mount);
    for (size_t i = 0; views != NULL && i < replica_view_table_count(views); i++)
        if (find_owner(replica_view_table_at(views, i), &owner))
            close_if_expired(mounts, replica_view_table_at(views, i), &owner);
}
