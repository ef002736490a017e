/* Names: making, removing, moving, linking, copying. No bytes move. */
#include "services/api/fs.h"

#include "fs/files/files.h"
#include "fs/mount/mount.h"
#include "replica/identity.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define RESTARTS_MAX 100 /* of a directory to be removed that others keep filling */
/* A directory with more entries is removed by one record, and they are only counted; a smaller one, name by
 * name */
#define WHOLE_MIN   3000
#define COUNTED_MAX 400 /* entries counted in one step */

struct change {
    struct api_call *call;
    struct api_path path, to;
    struct api_at at; /* of a copy */
    bool parents, recursive;
    uint32_t mode;
    int64_t now_ns;
    struct replica_id object;
    struct api_walk walk;
    bool walking;
    bool whole;       /* a removal: by one record in the end … */
    uint64_t removed; /* … but for these, which went before */
    int restarts;
    uint64_t count;
    /* of a step */
    struct replica_view *in;
    struct replica_kv_batch *log;
};

/* second: the key of another path, or NULL. Returns 0, or answers the call. */
static int read_change(struct api_call *call, const char *first, const char *second)
{
    struct change *change = call->state;
    change->call = call;
    change->now_ns = api_fs_now_ns();
    return API_PARAMS(call, API_PATH(first, &change->path, API_REQUIRED),
                      API_PATH(second, &change->to, API_REQUIRED));
}

static void reply_done(struct api_call *call)
{
    const struct change *change = call->state;
    if (call->code != 0)
        api_fs_fail_path(call, change->path.path, call->code, call->answer, call->answer_n);
    else
        api_call_reply_nil(call);
}

static void reply_counted(struct api_call *call)
{
    const struct change *change = call->state;
    if (call->code != 0) {
        api_fs_fail_path(call, change->path.path, call->code, call->answer, call->answer_n);
        return;
    }
    api_pack_uint(&call->result, "count", change->count);
    api_call_reply(call);
}

/* Which of two paths a failure is about. */
static void reply_moved(struct api_call *call)
{
    const struct change *change = call->state;
    if (call->code == REPLICA_E_EXISTS || call->code == REPLICA_E_NOTEMPTY || call->code == REPLICA_E_ISDIR ||
        call->code == REPLICA_E_NOTDIR)
        api_call_fail(call, call->code, "/%s: %s", change->to.text, replica_error_text(call->code));
    else if (call->code == REPLICA_E_LIMIT || call->code == REPLICA_E_QUOTA)
        api_fs_fail_path(call, change->to.path, call->code, call->answer, call->answer_n);
    else if (call->code == REPLICA_E_INVALID)
        api_call_fail(call, call->code,
                      "cannot rename or link /%s to /%s: the root cannot be moved, and a directory cannot be "
                      "moved into itself",
                      change->path.text, change->to.text);
    else if (call->code == REPLICA_E_NOTFOUND && call->answer_n == 0)
        api_call_fail(call, call->code, "/%s, or the parent directory of /%s: %s", change->path.text,
                      change->to.text, replica_error_text(call->code));
    else
        reply_done(call);
}

/* fs.mkdir */

static int edit_mkdir(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct change *change = state;
    struct replica_entry entry = {.kind = REPLICA_KIND_DIRECTORY,
                                  .mode = change->mode,
                                  .uid = change->call->uid,
                                  .gid = change->call->gid,
                                  .mtime_ns = change->now_ns};
    struct replica_version version;
    int rv = change->parents ? replica_view_write_parents(view, change->path.path, change->call->uid,
                                                          change->call->gid, change->now_ns, log)
                             : 0;
    if (rv != 0)
        return rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, change->path.path, &version);
    if (rv == 0)
        rv = change->parents && version.entry.kind == REPLICA_KIND_DIRECTORY ? 0 : REPLICA_E_EXISTS;
    else if (rv == REPLICA_E_NOTFOUND)
        rv = replica_view_put(view, change->path.path, &entry, log);
    replica_version_close(&version);
    return rv;
}

void api_fs_edit_mkdir(struct api_call *call)
{
    struct change *change = api_call_state(call, sizeof *change, free);
    API_TASK (call) {
        change->mode = 0755;
        if (read_change(call, "path", NULL) != 0 || API_PARAMS(call, API_UINT("mode", &change->mode, 07777),
                                                               API_BOOL("parents", &change->parents)) != 0)
            return;
        API_AWAIT(call, api_fs_run_edit(call, edit_mkdir));
        reply_done(call);
    }
}

/* fs.remove */

/* A directory is removed when the walk leaves it. A step removes only one name of a file that has several:
 * how many are left, only the next step sees. */
static int remove_entered(void *context, struct replica_path path, const struct replica_version *version)
{
    struct change *change = context;
    int rv;
    if (api_call_is_gone(change->call))
        return REPLICA_E_CANCELLED;
    if (version->entry.kind == REPLICA_KIND_DIRECTORY)
        return 0;
    if (change->whole && replica_id_is_zero(&version->object)) {
        change->count++;
        return 0;
    }
    rv = replica_view_remove(change->in, path, change->log);
    if (rv == 0) {
        change->count++;
        change->removed++;
    }
    return rv != 0 ? rv : replica_id_is_zero(&version->object) ? 0 : WALK_STOP;
}

static void begin_removal(struct change *change)
{
    api_fs_walk_init(&change->walk, &change->path);
    change->walk.page = change->whole ? COUNTED_MAX : 0;
    change->count = change->removed;
}

/* All below has been counted, or is gone. */
static int remove_counted(struct change *change, struct replica_path path)
{
    int rv = 0;
    if (path.size == change->path.path.size)
        rv = replica_view_remove_whole(change->in, path, change->log);
    change->count++;
    if (rv != REPLICA_E_NOSPACE)
        return rv;
    change->whole = false; /* the view has noted too many: name by name, then */
    begin_removal(change);
    return REPLICA_E_AGAIN;
}

static int remove_left(void *context, struct replica_path path)
{
    struct change *change = context;
    int rv;
    if (change->whole)
        return remove_counted(change, path);
    rv = replica_view_remove(change->in, path, change->log);
    if (rv == 0)
        change->count++;
    if (rv != REPLICA_E_NOTEMPTY || ++change->restarts > RESTARTS_MAX)
        return rv;
    change->walk.after_n = 0; /* somebody put something there behind us */
    return REPLICA_E_AGAIN;
}

static int edit_remove(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct change *change = state;
    struct replica_version version;
    bool directory;
    int rv;
    change->in = view;
    change->log = log;
    if (change->walking)
        return api_fs_walk_step(&change->walk, view);
    if (change->path.path.size == 0)
        return REPLICA_E_INVALID;
    replica_version_init(&version);
    rv = replica_view_lookup(view, change->path.path, &version);
    directory = rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY;
    replica_version_close(&version);
    if (rv == 0 && directory && change->recursive)
        rv = replica_view_holds_more(view, change->path.path, WHOLE_MIN, &change->whole);
    if (rv == 0 && directory && change->recursive) {
        begin_removal(change);
        change->walk.context = change;
        change->walk.enter = remove_entered;
        change->walk.leave = remove_left;
        change->walking = true;
        return REPLICA_E_AGAIN;
    }
    if (rv == 0)
        rv = replica_view_remove(view, change->path.path, log);
    if (rv == 0)
        change->count = 1;
    return rv;
}

void api_fs_edit_remove(struct api_call *call)
{
    struct change *change = api_call_state(call, sizeof *change, free);
    API_TASK (call) {
        if (read_change(call, "path", NULL) != 0 ||
            API_PARAMS(call, API_BOOL("recursive", &change->recursive)) != 0)
            return;
        API_AWAIT(call, api_fs_run_edit(call, edit_remove));
        if (call->code == REPLICA_E_INVALID)
            api_call_fail(call, call->code, "/: the root cannot be removed; remove its entries instead");
        else
            reply_counted(call);
    }
}

/* fs.rename, fs.link */

static int edit_rename(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = state;
    int rv = replica_view_rename(view, change->path.path, change->to.path, EDIT_ENTRIES_MAX, log);
    if (rv == 0)
        node_mounts_renamed(node_get_mounts(api_node(change->call->api)), &change->call->view_id,
                            change->path.path, change->to.path);
    return rv;
}

void api_fs_edit_rename(struct api_call *call)
{
    api_call_state(call, sizeof(struct change), free);
    API_TASK (call) {
        if (read_change(call, "from", "to") != 0)
            return;
        API_AWAIT(call, api_fs_run_edit(call, edit_rename));
        reply_moved(call);
    }
}

static int edit_link(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = state;
    return replica_view_link(view, change->path.path, change->to.path, &change->object, log);
}

void api_fs_edit_link(struct api_call *call)
{
    struct change *change = api_call_state(call, sizeof *change, free);
    API_TASK (call) {
        if (read_change(call, "from", "to") != 0)
            return;
        api_random_id(&change->object);
        API_AWAIT(call, api_fs_run_edit(call, edit_link));
        reply_moved(call);
    }
}

/* fs.copy */

/* Shared mounts would take a file with the inode number of the original for that original. A version keeps the number only
 * if it replaces a file with that number, because the original may have been renamed. */
static int put_copy(const struct change *change, struct replica_path to,
                    const struct replica_version *version, uint64_t replaced_id)
{
    struct replica_version copy = *version; /* It borrows the bytes. */
    struct replica_buffer xattrs = {0};
    struct replica_id seed;
    api_random_id(&seed);
    int rv = replica_identity_of(&copy.entry) == replaced_id
                 ? 0
                 : replica_identity_renew(&copy.entry, &seed, to, &xattrs);
    if (rv == 0)
        rv = replica_view_copy(change->in, to, &copy, change->log);
    replica_buffer_close(&xattrs);
    return rv;
}

/* Puts the entry under another name. If that is a draft, it is sealed: neither name may
 * change the other's bytes. */
static int copy_entry(struct change *change, struct replica_path to, const struct replica_version *version)
{
    struct replica_version existing;
    int rv = node_file_seal(node_get_files(api_node(change->call->api)), &version->entry);
    if (rv != 0)
        return rv;
    replica_version_init(&existing);
    const bool exists = replica_view_lookup(change->in, to, &existing) == 0;
    const bool linked = exists && !replica_id_is_zero(&existing.object);
    const uint64_t replaced_id = exists && !linked ? replica_identity_of(&existing.entry) : 0;
    replica_version_close(&existing);
    rv = put_copy(change, to, version, replaced_id);
    if (rv != 0)
        return rv;
    change->count++;
    return linked || change->log->bytes.size > EDIT_BYTES_MAX ? WALK_STOP : 0;
}

/* Where the copy of a path goes. Errors: TOOBIG. */
static int find_copy(const struct change *change, struct replica_path path,
                     char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_to)
{
    const size_t skip = change->path.path.size;
    assert(path.size >= skip);

    *ret_to = (struct replica_path){ret_text, change->to.path.size + path.size - skip};
    if (ret_to->size > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    memcpy(ret_text, change->to.text, change->to.path.size);
    memcpy(ret_text + change->to.path.size, path.text + skip,
           path.size - skip); /* with its slash: the root is never copied */
    return 0;
}

static int copy_entered(void *context, struct replica_path path, const struct replica_version *version)
{
    struct change *change = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path to;
    assert(path.size > change->path.path.size); /* the root of the copy was made by begin_copy */

    if (api_call_is_gone(change->call))
        return REPLICA_E_CANCELLED;
    const int rv = find_copy(change, path, text, &to);
    return rv != 0 ? rv : copy_entry(change, to, version);
}

/* The copy of a directory gets its source's mtime after its last name, which would change it. */
static int copy_left(void *context, struct replica_path path)
{
    const struct change *change = context;
    struct replica_version source = {0}, copy = {0};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path to;

    int rv = find_copy(change, path, text, &to);
    if (rv == 0)
        rv = replica_view_lookup(change->in, path, &source);
    if (rv == 0)
        rv = replica_view_lookup(change->in, to, &copy);
    if (rv == 0 && copy.entry.kind == REPLICA_KIND_DIRECTORY) {
        copy.entry.mtime_ns = replica_version_mtime_ns(&source);
        rv = replica_view_put(change->in, to, &copy.entry, change->log);
    }
    replica_version_close(&source);
    replica_version_close(&copy);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv; /* Another caller has removed the copy. */
}

static int begin_copy(struct change *change)
{
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = api_fs_look_up(change->in, change->path.path, &change->at, &version);
    if (rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY) {
        if (!change->recursive || change->at.given)
            rv = REPLICA_E_ISDIR;
        else if (change->to.path.size == 0 || replica_path_is_below(change->to.path, change->path.path) ||
                 replica_path_is_below(change->path.path, change->to.path))
            rv = REPLICA_E_INVALID; /* it would copy what it has copied */
        if (rv == 0)
            rv = copy_entry(change, change->to.path, &version);
        if (rv >= 0) {
            api_fs_walk_init(&change->walk, &change->path);
            change->walk.context = change;
            change->walk.enter = copy_entered;
            change->walk.leave = copy_left;
            change->walking = true;
            rv = REPLICA_E_AGAIN;
        }
    } else if (rv == 0) {
        rv = copy_entry(change, change->to.path, &version);
    }
    replica_version_close(&version);
    return rv > 0 ? 0 : rv;
}

static int edit_copy(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct change *change = state;
    change->in = view;
    change->log = log;
    return change->walking ? api_fs_walk_step(&change->walk, view) : begin_copy(change);
}

static void reply_copied(struct api_call *call)
{
    const struct change *change = call->state;
    if (call->code == REPLICA_E_ISDIR && change->at.given)
        api_call_fail(call, call->code,
                      "/%s: is a directory, or was one at that commit; `at` applies only to files",
                      change->path.text);
    else if (call->code == REPLICA_E_NOTFOUND && change->at.given)
        api_fs_fail_look_up(call, change->path.path, &change->at, call->code);
    else if (call->code == REPLICA_E_ISDIR && !change->recursive)
        api_call_fail(call, call->code, "/%s: is a directory; `recursive` copies it with its entries",
                      change->path.text);
    else if (call->code != 0)
        reply_moved(call);
    else
        reply_counted(call);
}

void api_fs_edit_copy(struct api_call *call)
{
    struct change *change = api_call_state(call, sizeof *change, free);
    API_TASK (call) {
        if (read_change(call, "from", "to") != 0 ||
            API_PARAMS(call, API_BOOL("recursive", &change->recursive)) != 0 ||
            api_fs_get_at(call, &change->at) != 0)
            return;
        if (!change->at.given && change->path.path.size == change->to.path.size &&
            strcmp(change->path.text, change->to.text) == 0) {
            api_call_fail(call, REPLICA_E_INVALID, "/%s: cannot be copied to itself", change->path.text);
            return;
        }
        API_AWAIT(call, api_fs_run_edit(call, edit_copy));
        reply_copied(call);
    }
}
