/* fs.fetch: makes a file, or all files below a directory, complete on this node.
 *
 *   walking, while the queue has room ──a content is missing──▸ in the queue
 *      ▴                                                           │ it is here
 *      └───────────────────────────────────────────────────────────┘
 *   all was walked, and the queue is empty ──▸ synced ──▸ answered
 *
 * So a tree of any size has one window of contents on their way, and its walk never runs far ahead of
 * them. With `follow`, the targets of the symbolic links in the tree are collected, and walked after it. */
#include "services/api/fs.h"

#include "fs/files/fetch_queue.h"
#include "replica/contents_files.h"
#include "replica/path_set.h"
#include "services/api/partial.h"

#include <assert.h>
#include <stdlib.h>

#define PAGES_A_TURN 4 /* of the walk, before others have the loop */
#define YIELD_MS     1
#define REPORT_MS    100 /* between words of progress: there may be many small files */

struct fetching {
    struct api_call *call;
    struct api_path path;
    struct api_walk walk;
    struct replica_path_set trees; /* with `follow`: path, then the targets of links */
    size_t tree;                   /* the position in `trees` that is being walked */
    bool recursive, follow, is_in_tree, walked, awaits_names;
    /* All that contents may take on this node, and what has been asked for. If a tree needs more, its last
     * files would push out the first ones before anybody has read them: so it is refused. */
    uint64_t limit_bytes, asked_bytes;
    struct replica_space_wait space; /* that others have */
    uint64_t report_at_ms;
    struct node_fetch_queue *queue;
    struct replica_content_id refused; /* for lack of space, while the call waits for some */
    uint64_t files, bytes, done_bytes;
    struct replica_content_id
        last;      /* that was seen filled, and not synced: a sync that covers it covers all before it */
    bool unsynced; /* there is one */
};

static void free_fetching(void *state)
{
    struct fetching *fetching = state;
    node_fetch_queue_destroy(&fetching->queue);
    replica_path_set_close(&fetching->trees);
    free(fetching);
}

static void report(void *context)
{
    struct fetching *fetching = context;
    const uint64_t now_ms = node_now_ms();
    if (now_ms < fetching->report_at_ms)
        return;
    fetching->report_at_ms = now_ms + REPORT_MS;
    api_call_progress_now(fetching->call,
                          fetching->done_bytes + node_fetch_queue_status(fetching->queue).present_bytes,
                          fetching->walked ? fetching->bytes : 0);
}

static void note_filled(struct fetching *fetching, const struct replica_content_id *content)
{
    fetching->done_bytes += content->length;
    if (replica_contents_state(api_contents(fetching->call), content) == REPLICA_CONTENTS_COMPLETE)
        return;
    fetching->last = *content;
    fetching->unsynced = true;
}

/* Of a single file. */
static void ask_again(struct api_call *call)
{
    struct fetching *fetching = call->state;
    assert(!fetching->recursive);
    if (node_fetch_queue_add(fetching->queue, &fetching->refused, fetching->path.path) != 0)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
}

static void on_fetched(void *context, const struct node_fetch_result *result)
{
    struct fetching *fetching = context;
    struct api_call *call = fetching->call;
    const int code = result->code;
    if (!api_call_goes_on(call))
        return;
    if (code == 0) {
        note_filled(fetching, &result->content);
        report(fetching);
        if (!fetching->awaits_names)
            api_task_wake(call);
    } else if (!fetching->recursive && api_call_space_is_coming(call, &fetching->space, code)) {
        api_call_later(call, REPLICA_SPACE_AGAIN_MS, ask_again);
        fetching->refused = result->content;
    } else {
        api_fs_fail_content(call, result->path, &result->content,
                            code == REPLICA_E_BUSY ? REPLICA_E_NOSPACE : code, result->reason,
                            result->reason_n);
    }
}

/* A link that cannot be followed has nothing to fetch. Reading it reports the reason. */
static int add_target(struct fetching *fetching, struct replica_path link)
{
    struct replica_resolved resolved;
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_resolve_in_view(api_call_view(fetching->call), link, &resolved, &version);
    replica_version_close(&version);
    if (rv == 0)
        return replica_path_set_add(&fetching->trees, resolved.path);
    return resolved.reason[0] != '\0' ? 0 : rv;
}

static int fetch_file(void *context, struct replica_path path, const struct replica_version *version)
{
    struct fetching *fetching = context;
    const struct replica_entry *entry = &version->entry;
    bool missing;
    if (replica_path_set_covers(&fetching->trees, fetching->tree, path))
        return 0; /* An earlier tree included it. */
    if (entry->kind == REPLICA_KIND_SYMLINK && fetching->follow)
        return add_target(fetching, path);
    if (entry->kind != REPLICA_KIND_FILE)
        return 0;
    if (entry->blob.kind ==
        REPLICA_BLOB_CONTENT) /* if somebody has removed its file, it counts as missing from now on */
        (void)replica_contents_glance(api_contents(fetching->call), &entry->blob.content);
    missing =
        entry->blob.kind == REPLICA_BLOB_CONTENT &&
        replica_contents_state(api_contents(fetching->call), &entry->blob.content) < REPLICA_CONTENTS_FILLED;
    if (missing && !node_fetch_queue_has_room(fetching->queue))
        return WALK_HOLD;
    if (missing)
        fetching->asked_bytes += entry->blob.content.length;
    if (fetching->recursive && fetching->asked_bytes > fetching->limit_bytes)
        return REPLICA_E_NOSPACE;
    fetching->files++;
    fetching->bytes += entry->size;
    if (!missing) {
        if (entry->blob.kind == REPLICA_BLOB_CONTENT)
            note_filled(fetching, &entry->blob.content);
        else
            fetching->done_bytes += entry->size;
        return 0;
    }
    return node_fetch_queue_add(fetching->queue, &entry->blob.content, path);
}

/* Starts on the next target of a link. AGAIN, or 0 if there is none. */
static int next_tree(struct fetching *fetching, struct replica_view *view)
{
    struct replica_version version;
    struct api_path root;
    int rv = 0;
    replica_version_init(&version);
    for (size_t i = 0; rv == 0 && fetching->tree + 1 < fetching->trees.n; i++) {
        const struct replica_path path = replica_path_set_at(&fetching->trees, fetching->tree + 1);
        if (i == EDIT_ENTRIES_MAX || !node_fetch_queue_has_room(fetching->queue)) {
            rv = REPLICA_E_AGAIN;
            break;
        }
        fetching->tree++;
        rv = replica_view_lookup(view, path, &version);
        if (rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY) {
            api_fs_path_set(&root, path.text, path.size);
            api_fs_walk_init(&fetching->walk, &root);
            fetching->is_in_tree = true;
            rv = REPLICA_E_AGAIN;
        } else if (rv == 0) {
            rv = fetch_file(fetching, path, &version);
        }
    }
    replica_version_close(&version);
    return rv;
}

/* One page. AGAIN until all trees are done. */
static int walk_some(struct fetching *fetching, struct replica_view *view)
{
    int rv = fetching->is_in_tree ? api_fs_walk_step(&fetching->walk, view) : 0;
    if (rv != 0)
        return rv;
    fetching->is_in_tree = false;
    return next_tree(fetching, view);
}

/* Returns true if it has become an operation that waits for the names of the walk's next page. */
static bool await_page(struct api_call *call, struct fetching *fetching)
{
    const struct api_walk *walk = &fetching->walk;
    const struct replica_view_read page = {.path = walk->at.path,
                                           .after = {walk->after, walk->after_n},
                                           .names_max = EDIT_ENTRIES_MAX,
                                           .follows_children = fetching->follow};
    fetching->awaits_names = fetching->is_in_tree && api_partial_await_read(call, &page);
    return fetching->awaits_names;
}

/* Operation: walks a few pages if the queue has room, and waits for the next turn or content. */
static void walk_turn(struct api_call *call)
{
    struct fetching *fetching = call->state;
    struct replica_view *view = api_call_view(call);
    int rv = REPLICA_E_AGAIN;
    fetching->awaits_names = false;
    if (view == NULL) {
        api_call_fail(call, REPLICA_E_NOTFOUND, "fs.fetch: the view was closed meanwhile");
        return;
    }
    for (int i = 0; i < PAGES_A_TURN && !fetching->walked && rv == REPLICA_E_AGAIN &&
                    node_fetch_queue_has_room(fetching->queue);
         i++) {
        if (await_page(call, fetching))
            return;
        rv = walk_some(fetching, view);
    }
    if (rv == 0)
        fetching->walked = true;
    if (rv == REPLICA_E_LIMIT) {
        api_call_fail(
            call, REPLICA_E_TOOBIG,
            "/%s: its symbolic links have too many different targets; fetch its subdirectories one by one",
            fetching->path.text);
    } else if (!fetching->walked && rv != REPLICA_E_AGAIN) {
        api_fs_fail_path(call, fetching->walk.at.path, rv, NULL, 0);
    } else if (!fetching->walked && node_fetch_queue_has_room(fetching->queue)) {
        api_task_sleep(call, YIELD_MS);
    } else if (node_fetch_queue_status(fetching->queue).in_flight > 0) {
        api_task_wait(call);
    }
}

static void begin_fetching(struct api_call *call, struct fetching *fetching, struct replica_view *view)
{
    struct replica_version version;
    struct api_at at;
    bool directory;
    int code = api_fs_get_at(call, &at);
    if (code != 0)
        return;
    replica_version_init(&version);
    if (api_fs_follow(call, view, &fetching->path, &at, &version) != 0) {
        replica_version_close(&version);
        return;
    }
    api_fs_walk_init(&fetching->walk, &fetching->path);
    fetching->is_in_tree = true;
    directory = version.entry.kind == REPLICA_KIND_DIRECTORY;
    fetching->recursive = fetching->recursive && directory;
    if (fetching->follow)
        code = replica_path_set_add(&fetching->trees, fetching->path.path);
    if (code == 0 && directory && (!fetching->recursive || at.given))
        code = REPLICA_E_ISDIR;
    if (code == 0 && !directory) {
        code = fetch_file(fetching, fetching->path.path, &version);
        fetching->walked = true;
    }
    replica_version_close(&version);
    if (code == REPLICA_E_ISDIR)
        api_call_fail(call, code,
                      at.given ? "/%s: is a directory; `at` applies only to files"
                               : "/%s: is a directory; `recursive` fetches its entries",
                      fetching->path.text);
    else if (code != 0)
        api_fs_fail_look_up(call, fetching->path.path, &at, code);
}

void api_fs_fetch(struct api_call *call)
{
    struct fetching *fetching = api_call_state(call, sizeof *fetching, free_fetching);
    const struct node_fetch_queue_options options = {.volume = call->volume_id,
                                                     .timeout_ms = call->timeout_ms,
                                                     .is_timeout_strict = true,
                                                     .done = on_fetched,
                                                     .progress = report,
                                                     .context = fetching};
    API_TASK (call) {
        fetching->call = call;
        fetching->limit_bytes = node_space_measure(api_node(call->api)).limit;
        if (API_PARAMS(call, API_PATH("path", &fetching->path, API_REQUIRED),
                       API_BOOL("recursive", &fetching->recursive),
                       API_BOOL("follow", &fetching->follow)) != 0)
            return;
        fetching->walk.context = fetching;
        fetching->walk.enter = fetch_file;
        if (node_fetch_queue_new(api_node(call->api), &options, &fetching->queue) != 0) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }
        API_AWAIT(call, begin_fetching(call, fetching, api_call_view(call)));
        while (!fetching->walked || node_fetch_queue_status(fetching->queue).in_flight > 0)
            API_AWAIT(call, walk_turn(call));
        if (fetching->unsynced)
            API_AWAIT(call, api_call_wait_for_complete(call, &fetching->last));
        if (call->code != 0 && call->code != REPLICA_E_ABSENT) {
            api_fs_fail_path(call, fetching->path.path, call->code, NULL, 0);
            return;
        }
        api_pack_uint(&call->result, "files", fetching->files);
        api_pack_uint(&call->result, "bytes", fetching->bytes);
        api_call_reply(call);
    }
}
