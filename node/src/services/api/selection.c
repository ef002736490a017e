/* The paths are walked one after the other, each from where its last page ended (position). */
#include "services/api/selection.h"

#include "gossip/partial.h"
#include "replica/origin.h"
#include "replica/pin_path.h"
#include "replica/view_files.h"
#include "replica/view_partial.h"
#include "services/api/fs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static const struct replica_map *map_of(const struct api_call *call, const struct replica_id *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(api_peer(call), volume);
    return replica == NULL ? NULL : replica_volume_map(replica);
}

static bool lies_in(struct replica_path path, struct replica_path other)
{
    return replica_path_is_below(path, other) ||
           replica_bytes_compare(path.text, path.size, other.text, other.size) == 0;
}

/* So that no file is visited twice, a path is left out if it lies in one that was added before, and takes the
 * place of those that lie in it. */
static void add(struct api_selection *selection, const char *text, size_t n)
{
    const struct replica_path path = {text, n};
    size_t left = 0;
    for (size_t i = 0; i < selection->n; i++)
        if (lies_in(path, selection->paths[i].path))
            return;
    for (size_t i = 0; i < selection->n; i++)
        if (!lies_in(selection->paths[i].path, path)) {
            const struct replica_path kept = selection->paths[i].path;
            if (i != left)
                api_fs_path_set(&selection->paths[left], kept.text, kept.size);
            left++;
        }
    api_fs_path_set(&selection->paths[left], text, n);
    selection->n = left + 1;
}

static int begin_selection(struct api_selection *selection, const struct replica_id *volume, size_t paths)
{
    assert(paths > 0);
    *selection = (struct api_selection){.volume = *volume};
    replica_buffer_init(&selection->position);
    selection->paths = calloc(paths, sizeof *selection->paths);
    selection->targets = calloc(paths, sizeof *selection->targets);
    return selection->paths == NULL || selection->targets == NULL ? REPLICA_E_NOMEM : 0;
}

/* Where the files of one path are read. */
struct origin {
    const struct replica_map *map; /* NULL: the volume, or the view, has gone */
    struct replica_view *view;     /* of a commit or a time; otherwise NULL */
    struct replica_path root;      /* the path in that view, or else in the map */
};

static bool has_tree(const struct replica_map *map, const char *tag)
{
    struct replica_id tree;
    return map != NULL && replica_tag_find(map, UINT64_MAX, tag, &tree) == 0;
}

/* The layer goes once the map has its tree. */
static struct origin find_in_layer(const struct api_call *call, struct api_selection *selection,
                                   const struct replica_pin_path *pin, struct replica_id tree)
{
    const struct replica_tag_path root = replica_tag_tree_path(&tree);
    const struct replica_map *map = map_of(call, &selection->volume);
    struct origin origin = {0};
    selection->layer = gossip_partial_map_of_tag(api_peer(call), &selection->volume, pin->version, &tree);
    if (replica_path_join(replica_tag_path_of(&root), pin->path, selection->layer_root, &origin.root) == 0)
        origin.map = selection->layer.kv != NULL   ? &selection->layer
                     : has_tree(map, pin->version) ? map
                                                   : NULL;
    return origin;
}

static struct origin find_origin(const struct api_call *call, struct api_selection *selection,
                                 struct replica_path path)
{
    const struct replica_id *volume = &selection->volume;
    const struct replica_pin_path pin = replica_pin_path_split(path);
    if (!replica_id_is_zero(&selection->layer_tree))
        return find_in_layer(call, selection, &pin, selection->layer_tree);
    struct replica_view *view =
        pin.is_cut ? replica_pin_path_view(gossip_peer_views(api_peer(call)), volume, &pin) : NULL;
    struct replica_id tree;
    if (view != NULL && replica_view_is_release(&replica_view_info(view)->options) &&
        replica_id_parse(pin.version, &tree) == 0)
        return find_in_layer(call, selection, &pin, tree);
    return (struct origin){.map = pin.is_cut && view == NULL ? NULL : map_of(call, volume),
                           .view = view,
                           .root = pin.is_cut ? pin.path : path};
}

static int resolve_now(const struct origin *origin, struct replica_path path,
                       struct replica_resolved *ret_resolved)
{
    struct replica_version version;
    int code;
    replica_version_init(&version);
    code = origin->view != NULL
               ? replica_resolve_in_view(origin->view, path, ret_resolved, &version)
               : replica_resolve_in_map(origin->map, UINT64_MAX, path, ret_resolved, &version);
    replica_version_close(&version);
    return code;
}

static int check_exists(struct api_call *call, struct api_selection *selection, struct replica_path path)
{
    const struct origin origin = find_origin(call, selection, path);
    struct replica_resolved resolved = {.links = 0};
    struct replica_path below;
    struct replica_id tree;
    int code;
    if (path.size == 0)
        return 0;
    code = origin.map == NULL ? REPLICA_E_NOTFOUND : resolve_now(&origin, origin.root, &resolved);
    if (code == 0)
        return 0;
    if (replica_tag_of_tree(resolved.path, &tree, &below)) { /* The tag's pointer is no link of the user's. */
        resolved.path = below;
        resolved.links -= replica_id_is_zero(&selection->layer_tree) && !replica_pin_path_split(path).is_cut;
    }
    api_fs_fail_resolve(call, replica_pin_path_split(path).path, &resolved, code);
    return code;
}

/* 0, or the call is answered. */
static int move_into_version(struct api_call *call, const struct replica_view_version *version,
                             struct api_path *path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path whole;
    const int code = replica_pin_path_join(version, path->path, text, &whole);
    if (code == 0)
        api_fs_path_set(path, whole.text, whole.size);
    else
        api_fs_fail_path(call, path->path, code, NULL, 0);
    return code;
}

int api_selection_get_paths(struct api_call *call, const struct replica_view_version *version,
                            struct api_path **ret_paths, size_t *ret_n)
{
    struct replica_pack_reader reader;
    struct api_path *paths;
    size_t n = 0;
    int code = 0;
    if (api_params_find(call, "paths", &reader) &&
        replica_pack_read_array(&reader, API_SELECTION_PATHS, &n) != 0)
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "%s: `paths` must be an array of at most %d paths; for more, specify their directory",
            call->method->name, API_SELECTION_PATHS);
    paths = calloc(n > 0 ? n : 1, sizeof *paths); /* the root at first */
    if (paths == NULL)
        return api_call_fail(call, REPLICA_E_NOMEM, NULL);
    for (size_t i = 0; i < n && code == 0; i++) {
        const char *text;
        size_t size;
        if (replica_pack_read_str(&reader, FRAME_SIZE_MAX, &text, &size) == 0) {
            code = api_params_parse_path(call, text, size, &paths[i]);
        } else {
            code = REPLICA_E_INVALID;
            api_call_fail(call, code, "%s: `paths` must be an array of strings", call->method->name);
        }
    }
    for (size_t i = 0; (i < n || i == 0) && code == 0; i++)
        code = move_into_version(call, version, &paths[i]);
    if (code != 0) {
        free(paths);
        return code;
    }
    *ret_paths = paths;
    *ret_n = n > 0 ? n : 1;
    return 0;
}

int api_selection_read(struct api_call *call, const struct replica_id *volume,
                       const struct replica_view_version *version, struct api_selection *ret_selection)
{
    struct api_path *paths;
    size_t n;
    int code;
    *ret_selection = (struct api_selection){.n = 0};
    code = api_selection_get_paths(call, version, &paths, &n);
    if (code != 0)
        return code;
    code = begin_selection(ret_selection, volume, n);
    if (code != 0)
        api_call_fail(call, code, NULL);
    if (version->kind == REPLICA_VIEW_TAG && !has_tree(map_of(call, volume), version->text))
        (void)gossip_partial_map_of_tag(api_peer(call), volume, version->text, &ret_selection->layer_tree);
    for (size_t i = 0; i < n && code == 0; i++) {
        code = check_exists(call, ret_selection, paths[i].path);
        if (code == 0)
            add(ret_selection, paths[i].text, paths[i].path.size);
    }
    free(paths);
    return code;
}

int api_selection_of(const struct replica_id *volume, struct replica_path path,
                     struct api_selection *ret_selection)
{
    int code = begin_selection(ret_selection, volume, 1);
    if (code == 0)
        add(ret_selection, path.text, path.size);
    return code;
}

int api_selection_check(struct api_call *call, struct api_selection *selection)
{
    int code = 0;

    for (size_t i = 0; i < selection->n && code == 0; i++)
        code = check_exists(call, selection, selection->paths[i].path);
    return code;
}

int api_selection_of_pins(const struct api_call *call, const struct replica_id *volume,
                          struct api_selection *ret_selection)
{
    const struct gossip_peer *peer = api_peer(call);
    const size_t n = gossip_peer_pins(peer);
    size_t ours = 0;
    *ret_selection = (struct api_selection){.n = 0};
    for (size_t i = 0; i < n; i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        ours += !pin.is_of_pool && replica_id_equal(&pin.volume, volume);
    }
    if (ours == 0)
        return 0;
    if (begin_selection(ret_selection, volume, ours) != 0)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < n; i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        if (!pin.is_of_pool && replica_id_equal(&pin.volume, volume))
            api_fs_path_set(&ret_selection->paths[ret_selection->n++], pin.path.text, pin.path.size);
    }
    return 0;
}

void api_selection_close(struct api_selection *selection)
{
    for (size_t i = 0; i < selection->n; i++)
        replica_path_set_close(&selection->targets[i]);
    free(selection->targets);
    free(selection->paths);
    replica_buffer_close(&selection->position);
    *selection = (struct api_selection){.n = 0};
}

/* Walking */

struct visiting {
    struct api_selection *selection;
    struct origin origin; /* of the path in hand */
    replica_map_file_fn visit;
    void *context;
};

/* Adds what path leads to to the targets of the path in hand. */
static int add_target(const struct visiting *visiting, struct replica_path path)
{
    struct api_selection *selection = visiting->selection;
    struct replica_path_set *targets = &selection->targets[selection->at];
    const size_t bytes_before = targets->bytes;
    struct replica_resolved resolved;
    int rv = resolve_now(&visiting->origin, path, &resolved);
    if (resolved.reason[0] != '\0') {
        if (selection->broken_links++ == 0)
            memcpy(selection->first_broken, resolved.reason, sizeof resolved.reason);
        return 0;
    }
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR || rv == REPLICA_E_TOOBIG)
        return 0; /* A pinned path need not exist. */
    if (rv != 0 || lies_in(resolved.path, visiting->origin.root))
        return rv;
    rv = replica_path_set_add(targets, resolved.path);
    selection->targets_bytes += targets->bytes - bytes_before;
    return selection->targets_bytes > REPLICA_PATH_SET_BYTES_MAX ? REPLICA_E_LIMIT : rv;
}

static int visit_entry(void *context, struct replica_path path, const struct replica_entry *entry)
{
    const struct visiting *visiting = context;
    const struct api_selection *selection = visiting->selection;
    const struct replica_path root = visiting->origin.root;
    if (selection->tree > 0 &&
        (lies_in(path, root) ||
         replica_path_set_covers(&selection->targets[selection->at], selection->tree - 1, path)))
        return 0; /* An earlier tree included it. */
    if (replica_origin_is_marker(path))
        return 0;
    if (entry->kind != REPLICA_KIND_SYMLINK)
        return visiting->visit(visiting->context, path, entry);
    return path.size == root.size && selection->tree == 0 ? 0 /* walk_tree has followed it. */
                                                          : add_target(visiting, path);
}

/* Visits up to max entries of the tree in hand. AGAIN until that tree is done. */
static int walk_tree(struct visiting *visiting, size_t max, size_t *reads)
{
    struct api_selection *selection = visiting->selection;
    const struct replica_path root =
        selection->tree == 0 ? visiting->origin.root
                             : replica_path_set_at(&selection->targets[selection->at], selection->tree - 1);
    int rv = selection->tree == 0 && selection->position.size == 0 ? add_target(visiting, root) : 0;
    if (rv != 0)
        return rv;
    if (visiting->origin.view != NULL)
        return replica_view_files(visiting->origin.view, root, &selection->position, max, reads, visit_entry,
                                  visiting);
    return replica_map_files(visiting->origin.map, root, &selection->position, max, reads, visit_entry,
                             visiting);
}

void api_selection_rewind(struct api_selection *selection)
{
    assert(selection->at == selection->n);
    selection->at = 0;
    selection->broken_links = 0;
}

int api_selection_step(const struct api_call *call, struct api_selection *selection,
                       replica_map_file_fn visit, void *context)
{
    struct visiting visiting = {.selection = selection, .visit = visit, .context = context};
    size_t entries = 0;
    assert(selection->at <= selection->n);
    while (selection->at < selection->n && entries < API_SELECTION_PAGE) {
        size_t reads = 0;
        int rv;
        visiting.origin = find_origin(call, selection, selection->paths[selection->at].path);
        rv = visiting.origin.map == NULL ? REPLICA_E_NOTFOUND
                                         : walk_tree(&visiting, API_SELECTION_PAGE - entries, &reads);
        if (rv != 0)
            return rv;
        entries += 1 + reads / 2; /* An entry takes two reads. */
        replica_buffer_clear(&selection->position);
        if (selection->tree++ == selection->targets[selection->at].n) {
            selection->tree = 0;
            selection->at++;
        }
    }
    return selection->at == selection->n ? 0 : REPLICA_E_AGAIN;
}

void api_selection_fail(struct api_call *call, int code)
{
    if (code == REPLICA_E_LIMIT)
        api_call_fail(
            call, REPLICA_E_TOOBIG,
            "the symbolic links below these paths have too many different targets (more than %zu MiB of "
            "paths); name a directory that contains both the links and their targets",
            REPLICA_PATH_SET_BYTES_MAX >> 20);
    else
        api_call_fail(call, code, NULL);
}
