/* Puts a file's writes into its op, and reads those of other nodes from the log. */
#include "view/view.h"
#include "view/writes/writes.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/mutant.h"
#include "replica/view_shared.h"
#include "view/view_times.h"

#define VERSIONS_MAX 1000   /* of a file since our truncation */
#define OPS_MAX      200000 /* in their commits, which are read in one step */
#define SOURCES_MAX                                                                                          \
    1024 /* ops among which a renamed file may have had any name; later ones move directories */

/* The op of a leftover (replica/view_leftover.h) lists only an empty hole, which no program can make. Its bytes were
 * written before any truncation that is still uncommitted, so that removes them. */
static const uint8_t LEFTOVER_WRITES[] = {REPLICA_WRITE_ZERO, 0, 0};

static struct replica_target_name name_of(const struct replica_op *op)
{
    return (struct replica_target_name){.target = op->target, .path = op->path, .object = op->object};
}

/* Our commits */

void replica_view_writes_set_hook(struct replica_views *views, struct replica_view_writes_hook *hook)
{
    views->writes_hook = hook;
}

int writes_view_pack_op(struct replica_view *view, struct replica_op op, struct replica_buffer *ops)
{
    struct replica_view_writes_hook *hook = view->views->writes_hook;
    struct replica_buffer writes = {0};
    if (op.entry.kind == REPLICA_KIND_FILE && !replica_id_is_zero(&view->leftover.commit) &&
        replica_id_equal(&view->leftover.commit, &view->frozen.commit))
        replica_buffer_append(&writes, LEFTOVER_WRITES, sizeof LEFTOVER_WRITES);
    else if (hook != NULL && op.entry.kind == REPLICA_KIND_FILE && replica_view_shared_is_enabled(view))
        hook->take(hook, view, &op, &writes);
    op.writes = writes.data;
    op.writes_size = writes.size;
    const int rv = view_times_add_to_op(view, &op);
    replica_op_pack(ops, &op);
    ops->failed |= writes.failed;
    replica_buffer_close(&writes);
    return rv;
}

/* The commit after an upload has the same version again, however many drafts have followed that one. */
static void recall_listed(struct replica_writes *writes, const struct replica_blob *blob, bool has_draft)
{
    const struct replica_content_id content =
        blob->kind == REPLICA_BLOB_CONTENT ? blob->content : (struct replica_content_id){.length = 0};
    if (has_draft && content.length > 0 && replica_content_id_equal(&content, &writes->listed) &&
        writes->listed_n < writes->taken && !REPLICA_MUTANT(SHARED_UPLOAD_TAKES_LATER_WRITES))
        writes->taken = writes->listed_n;
    writes->listed = content;
    writes->listed_n = writes->taken;
}

/* The drafts of the commit are settled, so a draft that the view still references has later writes. */
int replica_writes_view_find_draft(struct replica_view *view, const struct replica_op *op,
                                   uint64_t *ret_draft)
{
    const struct replica_target_name name = name_of(op);
    struct view_record newest = {0};
    const int rv = view_record_find(view, &name, &newest);
    const bool has_draft =
        rv == 0 && newest.entry.kind == REPLICA_KIND_FILE && newest.entry.blob.kind == REPLICA_BLOB_DRAFT;
    *ret_draft = has_draft ? newest.entry.blob.draft : 0;
    view_record_close(&newest);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void replica_view_writes_take(struct replica_view *view, const struct replica_op *op,
                              struct replica_writes *writes, struct replica_buffer *out)
{
    uint64_t draft;
    const int rv = replica_writes_view_find_draft(view, op, &draft);
    replica_writes_begin_commit(writes, &view->frozen.commit, draft);
    recall_listed(writes, &op->entry.blob, draft != 0);
    if (rv != 0 || (!replica_stamp_is_zero(&op->base) && replica_writes_pack(writes, out) != 0))
        out->failed = true;
}

bool replica_view_writes_settle(const struct replica_view *view, const struct replica_volume *volume,
                                struct replica_writes *writes)
{
    struct replica_dot dot;
    if (writes->taken == 0 ||
        (view->info.commit != REPLICA_COMMIT_NONE && replica_id_equal(&view->frozen.commit, &writes->commit)))
        return false;
    replica_writes_end_commit(
        writes,
        replica_id_equal(&view->last.stamp.commit, &writes->commit) ||
            replica_volume_find(volume, &writes->commit, &replica_volume_state(volume)->applied, &dot) == 0);
    return true;
}

/* Their commits */

/* A walk from the newest version back, which collects the writes in reverse. */
struct walk {
    struct replica_view_writes_history *history;
    struct replica_map map;
    struct replica_op target;
    struct replica_version version, before;
    uint64_t ops_n;
    size_t candidates_n, sources_n; /* of the last rename */
    char source[REPLICA_PATH_MAX + 1], path[REPLICA_PATH_MAX + 1];
};

static void reverse(struct replica_writes *writes, size_t first)
{
    for (size_t i = first, j = writes->n; i + 1 < j; i++, j--) {
        const struct replica_write write = writes->items[i];
        writes->items[i] = writes->items[j - 1];
        writes->items[j - 1] = write;
    }
}

static int read_op(void *context, const struct replica_op *op)
{
    struct walk *walk = context;
    if (++walk->ops_n > OPS_MAX)
        return REPLICA_E_LIMIT;
    return replica_op_compare(op, &walk->target) != 0
               ? 0
               : replica_writes_read(&walk->history->theirs, op->writes, op->writes_size,
                                     walk->version.apply_seq, walk->version.entry.size);
}

static int note_source(void *context, const struct replica_op *op)
{
    struct walk *walk = context;
    struct replica_path parent, name, own;
    struct replica_version before = {0};
    if (++walk->ops_n > OPS_MAX)
        return REPLICA_E_LIMIT;
    if (op->target != REPLICA_TARGET_PATH || op->path.size == 0)
        return 0;
    replica_path_split(op->path, &parent, &name);
    replica_path_split(walk->target.path, &parent, &own);
    if (walk->candidates_n++ >= SOURCES_MAX &&
        replica_bytes_compare(name.text, name.size, own.text, own.size) != 0)
        return 0;
    const struct replica_target_name source = name_of(op);
    const int rv = replica_map_get(&walk->map, &source, walk->version.apply_seq - 1, &before);
    if (rv == 0 && !before.tombstone && replica_entry_equal(&before.entry, &walk->version.entry)) {
        memcpy(walk->source, op->path.text, op->path.size);
        walk->source[op->path.size] = '\0';
        walk->sources_n++;
    }
    replica_version_close(&before);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int read_commit(struct walk *walk, int (*visit)(void *context, const struct replica_op *op))
{
    return replica_volume_each_op(walk->history->volume, walk->version.apply_seq, visit, walk);
}

/* Goes to the path from which a rename or a first link has taken walk->version. Errors: NOTFOUND (there is none). */
static int step_to_source(struct walk *walk)
{
    walk->candidates_n = walk->sources_n = 0;
    const int rv = read_commit(walk, note_source);
    if (rv != 0 || walk->sources_n != 1)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    memcpy(walk->path, walk->source, sizeof walk->path);
    walk->target =
        (struct replica_op){.target = REPLICA_TARGET_PATH, .path = {walk->path, strlen(walk->path)}};
    const struct replica_target_name name = name_of(&walk->target);
    return replica_map_get(&walk->map, &name, walk->version.apply_seq - 1, &walk->version);
}

/* Adds the writes of walk->version, and goes to its base. Errors: NOTFOUND and others (they are unknown). */
static int step_back(struct walk *walk)
{
    const struct replica_target_name name = name_of(&walk->target);
    const struct replica_version version = walk->version;
    struct replica_writes *theirs = &walk->history->theirs;
    const size_t first = theirs->n;
    int rv = replica_map_get(&walk->map, &name, version.apply_seq - 1, &walk->before);
    if (rv != 0 || walk->before.tombstone ||
        replica_identity_of(&walk->before.entry) != replica_identity_of(&version.entry)) {
        const int moved = step_to_source(walk);
        if (moved != REPLICA_E_NOTFOUND || walk->sources_n > 0)
            return moved;
    }
    if (rv == 0 && (walk->before.tombstone || replica_stamp_compare(&walk->before.stamp, &version.base) != 0))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = read_commit(walk, read_op);
    if (rv == 0 && theirs->n == first && !map_apply_keeps_bytes(&walk->before.entry, &version.entry))
        rv = walk->before.entry.size > 0
                 ? REPLICA_E_NOTFOUND
                 : writes_push(theirs, (struct replica_write){.kind = REPLICA_WRITE_DATA,
                                                              .end = version.entry.size,
                                                              .seq = version.apply_seq});
    reverse(theirs, first);
    walk->version = walk->before;
    walk->before = version;
    return rv;
}

/* The walk ends at a version that our truncations saw, that we have committed, or that has no bytes of an earlier one. */
static int walk_back(struct walk *walk, const struct replica_writes *ours, uint64_t seen)
{
    const struct replica_version *version = &walk->version;
    const bool is_new = replica_writes_has(ours, REPLICA_WRITE_CREATE);
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < VERSIONS_MAX; i++) {
        const bool is_seen =
            version->apply_seq <= seen || replica_id_equal(&version->stamp.commit, &ours->committed);
        const struct replica_write whole = {.kind = version->entry.size > 0 ? REPLICA_WRITE_DATA
                                                                            : REPLICA_WRITE_TRUNCATE,
                                            .end = version->entry.size,
                                            .seq = is_seen ? 0 : version->apply_seq};
        if (is_seen || whole.end == 0 || (is_new && replica_stamp_is_zero(&version->base)))
            return writes_push(&walk->history->theirs, whole);
        rv = step_back(walk);
    }
    return rv == REPLICA_E_NOMEM || rv == REPLICA_E_IO
               ? rv
               : writes_push(&walk->history->theirs, (struct replica_write){.kind = REPLICA_WRITE_UNKNOWN});
}

/* A rewrite of a new or empty file has no truncation. It gets one if a leftover has filled the file meanwhile. */
static int cut_leftover(struct walk *walk)
{
    const struct replica_target_name name = name_of(&walk->target);
    struct replica_writes *theirs = &walk->history->theirs;
    const bool was_empty =
        replica_stamp_is_zero(&walk->version.base) ||
        (replica_map_get(&walk->map, &name, walk->version.apply_seq - 1, &walk->before) == 0 &&
         walk->before.entry.size == 0);
    const int rv = was_empty ? read_commit(walk, read_op) : 0;
    if (theirs->n == 1 && theirs->items[0].kind == REPLICA_WRITE_ZERO && theirs->items[0].end == 0)
        theirs->items[0].kind = REPLICA_WRITE_TRUNCATE;
    else
        theirs->n = 0;
    return rv == REPLICA_E_NOMEM || rv == REPLICA_E_IO ? rv : 0;
}

int replica_view_writes_read(struct replica_view *view, const struct replica_writes *ours,
                             struct replica_view_writes_history *history)
{
    struct walk walk = {.history = history,
                        .map = view_map(view),
                        .target = {.target = REPLICA_TARGET_OBJECT, .path = history->path}};
    const struct replica_write *lowest = NULL;
    for (size_t i = 0; i < ours->n; i++)
        if (ours->items[i].kind == REPLICA_WRITE_TRUNCATE &&
            (lowest == NULL || ours->items[i].offset <= lowest->offset))
            lowest = &ours->items[i];
    if (lowest == NULL &&
        (replica_writes_has(ours, REPLICA_WRITE_APPEND) || !replica_writes_has(ours, REPLICA_WRITE_DATA)))
        return 0;
    int rv = view_shared_find_object(view, history->path, &walk.target.object);
    if (rv == 0 && replica_id_is_zero(&walk.target.object)) {
        walk.target.target = REPLICA_TARGET_PATH;
        rv = view_full_path(view, history->path, walk.path, &walk.target.path);
    }
    const struct replica_target_name name = name_of(&walk.target);
    if (rv == 0)
        rv = replica_map_get(&walk.map, &name, view->info.options.snapshot, &walk.version);
    if (rv == 0)
        rv = lowest != NULL ? walk_back(&walk, ours, lowest->seq) : cut_leftover(&walk);
    reverse(&history->theirs, 0);
    replica_version_close(&walk.version);
    replica_version_close(&walk.before);
    return lowest == NULL && rv == REPLICA_E_NOTFOUND ? 0 : rv;
}
