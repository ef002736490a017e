#include "replica/view_leftover.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/quota.h"
#include "replica/view_shared.h"
#include "view/view_aside.h"
#include "view/view_intent.h"
#include "view/view_leftover.h"
#include "view/view_reconcile.h"

#include <assert.h>
#include <stdio.h>

/* The mark */

struct leftover_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

static struct leftover_key leftover_key_of(const struct replica_view *view)
{
    struct leftover_key key = {.kind = 'j', .suffix = 1};
    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_leftover(struct replica_codec *c, struct replica_view *view)
{
    struct replica_view_leftover *leftover = &view->leftover;

    replica_codec_begin(c);
    view_generation_code_last(c, view, VIEW_LEFTOVER);
    if (replica_codec_has_more(c, true)) {
        replica_codec_uint(c, &leftover->snapshot, UINT64_MAX);
        replica_codec_uint(c, &leftover->lost_n, UINT64_MAX);
    }
    replica_codec_end(c);
}

int view_leftover_load(struct replica_view *view)
{
    const struct leftover_key key = leftover_key_of(view);
    struct replica_buffer value = {0};
    view->leftover.snapshot = view->info.options.snapshot; /* A record of release 0.4 has none. */
    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_leftover, view);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void replica_view_leftover_save(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct leftover_key key = leftover_key_of(view);
    if (replica_view_leftover_exists(view) && !REPLICA_MUTANT(LEFTOVER_FORGET_AT_RESTART))
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_leftover, view);
}

void replica_view_leftover_clear(struct replica_view *view, struct replica_kv_batch *log)
{
    const struct leftover_key key = leftover_key_of(view);
    if (view->generations.last[VIEW_LEFTOVER] != 0)
        replica_kv_batch_delete(log, &key, sizeof key);
    view_generation_set_last(view, VIEW_LEFTOVER, 0);
}

void replica_view_leftover_mark(struct replica_view *view, bool has_last_commit)
{
    struct replica_view_leftover *leftover = &view->leftover;

    if (view->info.dirty == 0 && view->info.commit == REPLICA_COMMIT_NONE)
        return;

    if (!replica_view_leftover_exists(view)) {
        view_generation_set_last(view, VIEW_LEFTOVER, 0);
        leftover->snapshot = view->is_snapshot_lost ? 0 : view->info.options.snapshot;
        leftover->lost_n = 0;
        leftover->has_last_commit = false;
    }

    if (replica_view_shared_is_enabled(view)) { /* A selection moves writes into newer generations. */
        view_generation_set_last(view, VIEW_LEFTOVER, UINT64_MAX);
        return;
    }

    if (has_last_commit && !leftover->has_last_commit) {
        leftover->has_last_commit = true;
        view_generation_set_last(view, VIEW_INHERITED, view->generations.last[VIEW_LEFTOVER]);
    }
    view_generation_set_last(view, VIEW_LEFTOVER,
                             view->info.dirty > 0 ? view->generations.newest : view->frozen.high);
}

void replica_view_leftover_publish(struct replica_view *view, struct replica_kv_batch *log)
{
    assert((view->info.options.flags & (REPLICA_VIEW_PRIVATE | REPLICA_VIEW_READ_ONLY)) == 0);

    view->info.options.flags |= REPLICA_VIEW_AUTO;
    view_save(view, log);
}

/* The mark covers all generations if the view was shared when it was marked. */
static void bound_mark(struct replica_view *view)
{
    if (!replica_view_shared_is_enabled(view) &&
        view->generations.last[VIEW_LEFTOVER] > view->generations.newest)
        view_generation_set_last(view, VIEW_LEFTOVER, view->generations.newest);
}

void replica_view_leftover_inherit(struct replica_view *view, struct replica_kv_batch *log)
{
    if (!replica_view_leftover_exists(view))
        return;

    bound_mark(view);
    if (view->generations.last[VIEW_LEFTOVER] == view->generations.newest &&
        !REPLICA_MUTANT(LEFTOVER_MIX_WITH_HEIR)) {
        view_generation_begin(view, 1);
        view_save(view, log);
    }

    view->leftover.has_last_commit = false;
    replica_view_leftover_save(view, log);
}

bool replica_view_leftover_exists(const struct replica_view *view)
{
    if (view == NULL || view->generations.last[VIEW_LEFTOVER] == 0)
        return false;
    if (view->info.commit != REPLICA_COMMIT_NONE)
        return view->frozen.low <= view->generations.last[VIEW_LEFTOVER];
    return view->info.dirty > 0 && view->generations.dirty_low <= view->generations.last[VIEW_LEFTOVER];
}

static bool is_fragment(const struct replica_view *view)
{
    return (view->info.options.flags & REPLICA_VIEW_FRAGMENT) != 0;
}

bool replica_view_leftover_is_incomplete(const struct replica_view *view)
{
    return replica_view_leftover_exists(view) && (view->leftover.lost_n > 0 || is_fragment(view)) &&
           !REPLICA_MUTANT(LEFTOVER_PUBLISH_INCOMPLETE);
}

/* Their commit */

uint64_t replica_view_leftover_note_request(struct replica_view *view)
{
    const bool is_last_commit = view->leftover.has_last_commit;

    view->leftover.has_last_commit = false;
    bound_mark(view);

    if (!replica_view_leftover_exists(view))
        return 0;
    if (is_last_commit && !is_fragment(view))
        return view->generations.last[VIEW_INHERITED];
    return view->generations.last[VIEW_LEFTOVER];
}

/* The writer has seen the removals of its own commits too, which its snapshot may lack. */
void replica_view_leftover_note_commit(struct replica_view *view)
{
    view->leftover.commit = view->frozen.commit;
    view->leftover.seen_hlc = view->last.stamp.hlc;
}

static int note_removal(void *context, const struct replica_op *op)
{
    struct replica_view *view = context;
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const struct replica_map map = view_map(view);
    struct replica_version version = {0};

    if (op->tombstone || !replica_stamp_is_zero(&op->base))
        return 0;

    const int rv = replica_map_get(&map, &name, view->info.options.snapshot, &version);
    if (rv == 0 && version.tombstone && version.apply_seq <= view->leftover.snapshot)
        view->leftover.seen_hlc = replica_max(view->leftover.seen_hlc, version.stamp.hlc);

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_view_leftover_note_ops(struct replica_view *view, const uint8_t *ops, size_t n)
{
    /* Such a view cannot tell what its writer had seen, so it assumes the least. */
    if (replica_view_is_partial(&view->info.options) || replica_view_snapshot_is_lost(view))
        return 0;
    return replica_ops_each(ops, n, note_removal, view);
}

struct replica_condition replica_view_leftover_condition(const struct replica_view *view)
{
    return (struct replica_condition){.kind = REPLICA_CONDITION_UNREMOVED,
                                      .stamp.hlc = view->leftover.seen_hlc};
}

bool view_leftover_is_same_directory(const struct view_record *ours, const struct replica_version *theirs)
{
    if (ours->tombstone || ours->entry.kind != REPLICA_KIND_DIRECTORY || theirs->tombstone)
        return false;

    /* A rename publishes a directory as a whole. On a local disk it would fail rather than mix two checkpoints. */
    if (ours->derived || ours->trace.from.size > 0)
        return false;

    /* Our entry replaces theirs, so it must not change their owner or permissions. */
    struct replica_entry entry = ours->entry;
    entry.mtime_ns = theirs->entry.mtime_ns;
    return replica_entry_equal(&entry, &theirs->entry);
}

struct sharing {
    struct replica_view *view;
    struct replica_buffer *conditions;
};

/* A condition on their version takes the place of the op's base. */
static int share_directory(void *context, const struct replica_op *op)
{
    const struct sharing *sharing = context;
    struct replica_view *view = sharing->view;

    if (op->tombstone || op->entry.kind != REPLICA_KIND_DIRECTORY || !replica_stamp_is_zero(&op->base))
        return 0;

    const struct replica_map map = view_volume_map(view);
    struct replica_condition condition = {.kind = REPLICA_CONDITION_VERSION, .name = view_name_of(op->path)};
    struct replica_version theirs = {0};
    struct view_record ours = {0};

    int rv = replica_map_get(&map, &condition.name, MAP_NOW, &theirs);
    if (rv == 0)
        rv = view_record_find_at(view, &condition.name, view->frozen.high, &ours);
    if (rv == 0 && view_leftover_is_same_directory(&ours, &theirs)) {
        condition.stamp = theirs.stamp;
        rv = replica_condition_add(sharing->conditions, &condition);
    }

    view_record_close(&ours);
    replica_version_close(&theirs);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Errors: EXISTS (the op creates a file that is no log). */
static int check_new_file(void *view, const struct replica_op *op)
{
    const struct replica_target_name name = view_name_of_op(op);
    struct entry_intent intent;

    if (op->tombstone || op->entry.kind == REPLICA_KIND_DIRECTORY || !replica_stamp_is_zero(&op->base))
        return 0;

    /* An earlier attempt has moved a log there. */
    if (replica_quota_is_set_aside(&name))
        return 0;

    const int rv = view_intent_of_commit(view, &name, &intent);
    if (rv != 0)
        return rv;
    return intent.kind == ENTRY_APPEND ? 0 : REPLICA_E_EXISTS;
}

int replica_view_leftover_share_directories(struct replica_view *view, const struct replica_buffer *ops,
                                            struct replica_buffer *conditions)
{
    struct sharing sharing = {.view = view, .conditions = conditions};
    assert(view->info.commit != REPLICA_COMMIT_NONE);

    /* The other writer may be this one's successor, whose checkpoint or data set must not gain a dead writer's parts. */
    const int rv = replica_ops_each(ops->data, ops->size, check_new_file, view);
    if (rv != 0)
        return rv == REPLICA_E_EXISTS ? 0 : rv;

    return replica_ops_each(ops->data, ops->size, share_directory, &sharing);
}

int replica_view_leftover_has_draft(const struct replica_view *view, uint64_t draft, uint64_t high,
                                    bool *ret_has)
{
    struct map_key prefix;
    uint64_t newest = 0;

    view_index_draft_key(view, draft, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        newest = replica_max(newest, map_key_number(&scan));

    *ret_has = newest > 0 && newest <= high;
    return replica_scan_end(&scan);
}

int replica_view_leftover_drop_draft(struct replica_view *view, uint64_t draft, struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path, parent, name;
    size_t records_n;
    assert(replica_view_leftover_exists(view));

    const int rv = replica_view_draft_path(view, draft, text, &path);
    if (rv != 0)
        return rv;

    replica_path_split(path, &parent, &name);
    snprintf(view->leftover.dropped_name, sizeof view->leftover.dropped_name, "%.*s", (int)name.size,
             name.text);
    view->leftover.lost_n++;
    replica_view_leftover_save(view, log);
    return replica_view_lost_forget_draft(view, draft, log, &records_n);
}

/* Setting them aside */

/* Whether the volume has something else than a directory at that path now, or has removed the path. A path that never existed
 * may be created. */
static int is_taken_away(const struct replica_view *view, struct replica_path path, bool *ret_is)
{
    const struct replica_target_name name = view_name_of(path);
    const struct replica_map map = view_volume_map(view);
    struct replica_version version = {0};

    int rv = replica_map_lookup(&map, path, MAP_NOW, &version);
    *ret_is = rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY;
    if (rv == REPLICA_E_NOTFOUND) {
        rv = replica_map_get(&map, &name, MAP_NOW, &version);
        *ret_is = rv == 0;
    }

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The longest part of the view's sub-path in which a new directory revives nothing. */
static int find_parent(const struct replica_view *view, size_t *ret_size)
{
    const struct replica_path sub = view->info.options.sub;
    size_t size = 0;

    for (size_t end = 1; end <= sub.size; end++) {
        bool is_gone;
        if (end < sub.size && sub.text[end] != '/')
            continue;

        const int rv = is_taken_away(view, (struct replica_path){sub.text, end}, &is_gone);
        if (rv != 0)
            return rv;
        if (is_gone && !REPLICA_MUTANT(LEFTOVER_REVIVE_ROOT))
            break;
        size = end;
    }

    *ret_size = size;
    return 0;
}

int replica_view_leftover_set_aside(struct replica_view *view, uint64_t high, uint64_t wall_ms,
                                    struct replica_kv_batch *log)
{
    struct replica_view_leftover *leftover = &view->leftover;
    const struct replica_view_aside_name name = replica_view_aside_name(&view->info.options.id, wall_ms);
    struct view_aside_move move = {.high = high, .directory = {name.text, strlen(name.text)}};

    int rv = find_parent(view, &move.parent_size);
    if (rv == 0)
        rv = view_aside_move(view, &move, log, &leftover->files_n);
    if (rv != 0)
        return rv;

    leftover->directory = name;
    leftover->parent_size = move.parent_size;
    leftover->dropped_n = leftover->lost_n;
    leftover->has_only_logs = false;
    leftover->is_unreported = view->views->has_leftover_report = true;

    /* What is left is whole. It is still marked if its own writer has ended too. */
    leftover->lost_n = 0;
    view->info.options.flags &= ~(uint32_t)REPLICA_VIEW_FRAGMENT;
    view_save(view, log);
    if (high >= view->generations.last[VIEW_LEFTOVER])
        replica_view_leftover_clear(view, log);
    else
        replica_view_leftover_save(view, log);
    return 0;
}

uint64_t replica_view_leftover_generation(const struct replica_view *view)
{
    return view->generations.last[VIEW_LEFTOVER];
}

const struct replica_view_leftover *replica_view_leftover_state(const struct replica_view *view)
{
    return &view->leftover;
}

const struct replica_view *replica_view_leftover_next_report(struct replica_views *views)
{
    for (size_t i = 0; views->has_leftover_report && i < views->n; i++)
        if (views->items[i]->leftover.is_unreported) {
            views->items[i]->leftover.is_unreported = false;
            return views->items[i];
        }
    views->has_leftover_report = false;
    return NULL;
}
