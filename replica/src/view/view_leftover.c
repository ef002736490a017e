#include "replica/view_leftover.h"

#include "replica/mutant.h"
#include "replica/view_shared.h"
#include "view/view.h"

/* The mark is not in the view's own record, because release 0.3 refuses a record with further fields. */
struct leftover_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

static struct leftover_key leftover_key_of(const struct replica_view *view)
{
    struct leftover_key key = {.kind = 'j', .suffix = 1};
    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_leftover(struct replica_codec *c, struct replica_view_leftover *leftover)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &leftover->generation, UINT64_MAX);
    replica_codec_end(c);
}

int view_leftover_load(struct replica_view *view)
{
    const struct leftover_key key = leftover_key_of(view);
    struct replica_buffer value = {0};
    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_leftover, &view->leftover);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void replica_view_leftover_save(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct leftover_key key = leftover_key_of(view);
    if (replica_view_leftover_exists(view) && !REPLICA_MUTANT(LEFTOVER_FORGET_AT_RESTART))
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_leftover, &view->leftover);
}

void replica_view_leftover_clear(struct replica_view *view, struct replica_kv_batch *log)
{
    const struct leftover_key key = leftover_key_of(view);
    if (view->leftover.generation != 0)
        replica_kv_batch_delete(log, &key, sizeof key);
    view->leftover.generation = 0;
}

void replica_view_leftover_mark(struct replica_view *view, bool has_last_commit)
{
    if (view->info.dirty == 0 && view->info.commit == REPLICA_COMMIT_NONE)
        return;
    view->leftover.has_last_commit =
        has_last_commit && !replica_view_shared_is_enabled(view) && !replica_view_leftover_exists(view);
    if (replica_view_shared_is_enabled(view)) /* A selection moves writes into newer generations. */
        view->leftover.generation = UINT64_MAX;
    else
        view->leftover.generation = view->info.dirty > 0 ? view->generation : view->frozen.high;
}

bool replica_view_leftover_exists(const struct replica_view *view)
{
    if (view == NULL || view->leftover.generation == 0)
        return false;
    if (view->info.commit != REPLICA_COMMIT_NONE)
        return view->frozen.low <= view->leftover.generation;
    return view->info.dirty > 0 && view->dirty_low <= view->leftover.generation;
}

bool replica_view_leftover_note_request(struct replica_view *view)
{
    const bool is_last_commit = view->leftover.has_last_commit;
    view->leftover.has_last_commit = false;
    if (!replica_view_shared_is_enabled(view) && view->leftover.generation > view->generation)
        view->leftover.generation = view->generation; /* The view was shared when it was marked. */
    return !is_last_commit && replica_view_leftover_exists(view);
}

void replica_view_leftover_note_commit(struct replica_view *view)
{
    view->leftover.commit = view->frozen.commit;
}

int replica_view_leftover_set_aside(struct replica_view *view, uint64_t wall_ms, struct replica_kv_batch *log)
{
    const struct replica_view_aside_name name = replica_view_aside_name(&view->info.options.id, wall_ms);
    const int rv = replica_view_aside_move(view, (struct replica_path){name.text, strlen(name.text)}, log,
                                           &view->leftover.files_n);
    if (rv != 0)
        return rv;
    view->leftover.directory = name;
    view->leftover.is_unreported = view->views->has_leftover_report = true;
    return 0;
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
