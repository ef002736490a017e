/* fs.diff: one page of the differences between the trees of two views. */
#include "replica/identity.h"
#include "services/api/fs.h"
#include "services/api/tree.h"

#include <stdlib.h>

#define STEP_NAMES 4096 /* compared between two checks of whether the client has gone */
#define PAGE_NAMES_MAX                                                                                       \
    2000000 /* compared for one page: about a second, after which the client gets an answer */

struct diff {
    struct api_tree tree; /* The source is the older side. */
    struct api_path path, position;
    uint64_t max;
    struct api_pack *changes;
    bool has_more;
};

static void free_diff(void *state)
{
    struct diff *diff = state;
    api_tree_close(&diff->tree);
    free(diff);
}

/* NULL: only the time of a directory differs, which says no more than the changes in it. */
static const char *classify(const struct replica_tree_change *change)
{
    const struct replica_entry *after;
    struct replica_entry before;
    if (change->before == NULL || change->after == NULL)
        return change->before == NULL ? "added" : "removed";
    before = change->before->entry;
    after = &change->after->entry;
    before.mtime_ns = after->mtime_ns;
    if (after->kind == REPLICA_KIND_DIRECTORY &&
        (replica_entry_equal(&before, after) || replica_identity_is_copy(&before, after)))
        return NULL;
    before.mode = after->mode;
    before.uid = after->uid;
    before.gid = after->gid;
    before.xattrs = after->xattrs;
    before.xattrs_size = after->xattrs_size;
    return replica_entry_equal(&before, after) ? "attributes" : "modified";
}

static void pack_side(struct api_pack *out, const char *key, const struct replica_version *version)
{
    const struct replica_entry *entry;
    if (!api_pack_has(out, key, version != NULL))
        return;
    entry = &version->entry;
    api_pack_map(out, key);
    api_pack_cstr(out, "kind", api_entry_kind_name(entry->kind));
    api_pack_uint(out, "size", entry->kind == REPLICA_KIND_FILE ? entry->size : entry->target_size);
    api_pack_uint(out, "mode", entry->mode);
    api_pack_uint(out, "uid", entry->uid);
    api_pack_uint(out, "gid", entry->gid);
    api_pack_int(out, "mtime_ns", entry->mtime_ns);
    api_pack_end(out);
}

static int add_change(void *context, const struct replica_tree_change *change)
{
    struct diff *diff = context;
    const char *kind = classify(change);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    const int rv = replica_path_join(diff->path.path, change->path, text, &path);
    if (rv != 0 || kind == NULL)
        return rv;
    api_pack_map(diff->changes, NULL);
    api_pack_str(diff->changes, "path", path.text, path.size);
    api_pack_cstr(diff->changes, "change", kind);
    pack_side(diff->changes, "before", change->before);
    pack_side(diff->changes, "after", change->after);
    api_pack_end(diff->changes);
    return diff->changes->bytes.failed ? REPLICA_E_NOMEM : 0;
}

/* How many more changes certainly fit into the page. */
static size_t room_left(const struct diff *diff)
{
    const size_t change_size_max = REPLICA_PATH_MAX + 256;
    const size_t fitting = diff->changes->bytes.size >= API_REPLY_MAX
                               ? 0
                               : (API_REPLY_MAX - diff->changes->bytes.size) / change_size_max;
    const size_t wanted =
        api_pack_count(diff->changes) >= diff->max ? 0 : diff->max - api_pack_count(diff->changes);
    return fitting < wanted ? fitting : wanted;
}

static int fill_page(struct api_call *call, struct replica_tree_compare *compare)
{
    struct diff *diff = call->state;
    struct replica_path position;
    for (size_t names = 0; !api_call_is_gone(call);) {
        const size_t room = room_left(diff), step = room == 0 ? 1 : room < STEP_NAMES ? room : STEP_NAMES;
        const int rv = replica_tree_compare_step(compare, step, add_change, diff);
        if (rv != REPLICA_E_AGAIN)
            return rv;
        names += step;
        if ((room_left(diff) == 0 || names >= PAGE_NAMES_MAX) &&
            replica_tree_compare_position(compare, &position) &&
            replica_bytes_compare(position.text, position.size, diff->position.text,
                                  diff->position.path.size) != 0) {
            api_fs_path_set(&diff->position, position.text, position.size);
            diff->has_more = true;
            return 0;
        }
    }
    return REPLICA_E_CANCELLED;
}

/* Errors: NOTFOUND if neither view has the path. */
static int find_path(struct replica_view *one, struct replica_view *other, struct replica_path path)
{
    const int rv = api_tree_find(one, path);
    return rv == REPLICA_E_NOTFOUND ? api_tree_find(other, path) : rv;
}

static int read_page(struct api_call *call, struct replica_view *source, struct replica_view *target)
{
    const struct diff *diff = call->state;
    const struct replica_tree before = {.view = source, .path = diff->path.path},
                              after = {.view = target, .path = diff->path.path};
    struct replica_tree_compare *compare = NULL;
    int rv = find_path(source, target, diff->path.path);
    if (rv == 0)
        rv = replica_tree_compare_new(&before, &after, diff->position.path, &compare);
    if (rv == 0)
        rv = fill_page(call, compare);
    replica_tree_compare_destroy(&compare);
    return rv;
}

void api_fs_diff(struct api_call *call)
{
    struct diff *diff = api_call_state(call, sizeof *diff, free_diff);
    struct replica_view *before, *after;
    API_TASK (call) {
        if (api_params_get_source(call, &before) != 0 || api_params_get_view(call, &after) != 0)
            return;
        diff->changes = &call->page;
        diff->tree.source = replica_view_info(before)->options.id;
        diff->tree.target = replica_view_info(after)->options.id;
        if (API_PARAMS(call, API_PATH("path", &diff->path), API_PATH("after", &diff->position),
                       API_UINT("limit", &diff->max, UINT64_MAX)) != 0)
            return;
        if (diff->max == 0 || diff->max > API_ENTRIES_MAX)
            diff->max = API_ENTRIES_MAX;
        API_AWAIT(call, api_tree_read(call, read_page));
        if (call->code != 0) {
            api_fs_fail_path(call, diff->path.path, call->code, NULL, 0);
            return;
        }
        api_pack_page(&call->result, "changes", &call->page);
        if (api_pack_has(&call->result, "next", diff->has_more))
            api_pack_str(&call->result, "next", diff->position.text, diff->position.path.size);
        api_call_reply(call);
    }
}
