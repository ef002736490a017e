/* Changes of a view. The oracle knows what each should leave behind. */
#include "world/inside.h"

#include "replica/contents_draft_note.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define FILE_MODE     0644
#define INLINE_SHARE  50  /* per cent of the small puts that go inline at once, not through a draft */
#define MOVED_AT_ONCE 100 /* entries below a directory that is renamed, in one step */

static const char *const edit_names[] = {"puts", "removes", "renames", "changes"};

static char *copy_text(const char *text)
{
    char *copy = strdup(text);
    if (copy == NULL)
        abort();
    return copy;
}

static struct replica_path text_path(const char *text)
{
    return (struct replica_path){.text = text, .size = strlen(text)};
}

static int make_parents(struct replica_view *view, struct replica_path path, struct replica_kv_batch *log)
{
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);
    return parent.size == 0 ? 0 : replica_view_write_parents(view, path, 0, 0, 0, log);
}

/* In the node's step. The bytes live as long as the call. */
static int edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct world_call *call = context;
    struct replica_path path = text_path(call->path);
    struct replica_entry entry;
    int rv;
    assert(call->edit != EDIT_OTHER); /* that has a function of its own */
    if (call->edit == EDIT_REMOVE)
        return replica_view_remove(view, path, log);
    rv = make_parents(view, text_path(call->edit == EDIT_RENAME ? call->to : call->path), log);
    if (rv != 0)
        return rv;
    if (call->edit == EDIT_RENAME)
        return replica_view_rename(view, path, text_path(call->to), MOVED_AT_ONCE, log);
    memset(&entry, 0, sizeof entry);
    entry.kind = REPLICA_KIND_FILE;
    entry.mode = FILE_MODE;
    entry.mtime_ns = (int64_t)call->mtime_ms * 1000000;
    entry.size = call->size;
    if (call->draft > 0) {
        entry.blob.kind = REPLICA_BLOB_DRAFT;
        entry.blob.draft = call->draft;
    } else {
        entry.blob.kind = REPLICA_BLOB_INLINE;
        entry.blob.data = call->bytes;
        entry.blob.size = call->size;
    }
    rv = replica_view_put(view, path, &entry, log);
    if (rv == 0 && call->draft > 0 && call->durability != WORLD_UNSYNCED)
        replica_draft_note_put(REPLICA_DRAFT_SYNCED, call->draft, log);
    return rv;
}

static void ask_for_edit(struct world *world, struct world_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                          .view = call->view,
                                          .edit = edit,
                                          .context = call,
                                          .durable = call->durability == WORLD_FSYNCED};
    world_trace(world, "node %zu %s %s%s%s, %zu bytes (%llu)", call->node, edit_names[call->edit], call->path,
                call->to == NULL ? "" : " to ", call->to == NULL ? "" : call->to, call->size,
                (unsigned long long)call->token);
    call_ask(world, call, &request);
}

static struct world_call *start_edit(struct world *world, struct world_call *call,
                                     const struct replica_id *view, const char *path)
{
    call->view = *view;
    call->path = copy_text(path);
    ask_for_edit(world, call);
    return call;
}

static void on_space(struct replica_space_waiter *waiter, int code);

static void write_draft(struct world_call *call)
{
    struct world *world = call->world;
    struct node *node = node_at(world, call->node);
    const int rv = drafts_write(node, call);
    call->space_waiter.disk_bytes = call->size + REPLICA_DISK_MEMORY_BLOCK;
    call->space_waiter.done = on_space;
    call->space_waiter.context = call;
    if (rv == 0)
        ask_for_edit(world, call);
    else if (rv != REPLICA_E_NOSPACE || !space_wait(node, &call->space_waiter))
        call->code = storage_ends_life(world, call->node, 0) ? WORLD_GONE : rv;
    early_send(world, call->node, &call->view);
}

static void on_space(struct replica_space_waiter *waiter, int code)
{
    struct world_call *call = waiter->context;
    if (call->code != WORLD_PENDING || code == REPLICA_E_CANCELLED)
        return;
    if (code == 0)
        write_draft(call);
    else
        call->code = code;
}

struct world_call *world_edit_write_start(struct world *world, size_t node, const struct replica_id *view,
                                          const char *path, const void *bytes, size_t n,
                                          enum world_durability durability)
{
    struct world_call *call = call_add(world, CALL_EDIT, node);
    struct gossip_random random = draw_begin(world, DRAW_PUT, node, 0);
    call->bytes = malloc(n + 1);
    if (call->bytes == NULL)
        abort();
    memcpy(call->bytes, bytes, n);
    call->size = n;
    call->mtime_ms = clock_wall(&node_at(world, node)->clock, world->now_ms);
    replica_merkle_content(bytes, n, &call->content);
    call->durability = durability;
    call->world = world;
    if ((n <= REPLICA_INLINE_MAX && draw_chance(&random, INLINE_SHARE)) || node_at(world, node)->peer == NULL)
        return start_edit(world, call, view, path);
    call->view = *view;
    call->path = copy_text(path);
    write_draft(call);
    return call;
}

struct world_call *world_edit_put_start(struct world *world, size_t node, const struct replica_id *view,
                                        const char *path, const void *bytes, size_t n)
{
    return world_edit_write_start(world, node, view, path, bytes, n, WORLD_DRAFT_SYNCED);
}

int world_edit_put(struct world *world, size_t node, const struct replica_id *view, const char *path,
                   const void *bytes, size_t n)
{
    return world_call_wait(world, world_edit_put_start(world, node, view, path, bytes, n));
}

struct world_call *world_edit_remove_start(struct world *world, size_t node, const struct replica_id *view,
                                           const char *path)
{
    struct world_call *call = call_add(world, CALL_EDIT, node);
    call->edit = EDIT_REMOVE;
    return start_edit(world, call, view, path);
}

int world_edit_remove(struct world *world, size_t node, const struct replica_id *view, const char *path)
{
    return world_call_wait(world, world_edit_remove_start(world, node, view, path));
}

struct world_call *world_edit_rename_start(struct world *world, size_t node, const struct replica_id *view,
                                           const char *from, const char *to)
{
    struct world_call *call = call_add(world, CALL_EDIT, node);
    call->edit = EDIT_RENAME;
    call->to = copy_text(to);
    return start_edit(world, call, view, from);
}

struct world_call *world_edit_start(struct world *world, size_t node, const struct replica_id *view,
                                    int (*edit_fn)(void *context, struct replica_view *view,
                                                   struct replica_kv_batch *log),
                                    void *context)
{
    struct world_call *call = call_add(world, CALL_EDIT, node);
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = *view, .edit = edit_fn, .context = context};
    call->edit = EDIT_OTHER;
    call->view = *view;
    call->oracle.superseded = true; /* the oracle does not know what it writes */
    call->path = copy_text("");
    call_ask(world, call, &request);
    return call;
}

int world_edit(struct world *world, size_t node, const struct replica_id *view,
               int (*edit_fn)(void *context, struct replica_view *view, struct replica_kv_batch *log),
               void *context)
{
    return world_call_wait(world, world_edit_start(world, node, view, edit_fn, context));
}

/* Whether path is dir or below it. */
static bool is_within(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    return strncmp(path, dir, n) == 0 && (path[n] == '\0' || path[n] == '/');
}

const char *edit_target(const struct world_call *call)
{
    return call->to != NULL ? call->to : call->path;
}

bool edit_touches(const struct world_call *call, const char *path)
{
    return is_within(path, call->path) || (call->to != NULL && is_within(path, call->to));
}
