/* A commit whose outcome the voters have forgotten is thawed, although it may have been published. The view remembers
 * which generations that commit had, and its stamp, because a purge has to treat their files as versions.
 *
 * Later changes of these files are in other generations, and so is a file that a later commit has left out. A purge finds
 * those by their base or their origin (view_origin.c). A new file has neither, so it gets its own path as its origin. */
#include "view/view.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

struct forgotten_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

static struct forgotten_key forgotten_key_of(const struct replica_view *view)
{
    struct forgotten_key key = {.kind = 'j', .suffix = 'd'};

    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_forgotten(struct replica_codec *c, struct replica_view *view)
{
    replica_codec_begin(c);
    view_generation_code_last(c, view, VIEW_FORGOTTEN);
    replica_codec_uint(c, &view->forgotten_hlc, UINT64_MAX);
    replica_codec_end(c);
}

static void save_forgotten(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct forgotten_key key = forgotten_key_of(view);

    if (view->generations.last[VIEW_FORGOTTEN] != 0)
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_forgotten, view);
}

struct origin_walk {
    const struct replica_view *view;
    uint64_t hlc;
    struct view_record record;
    struct replica_kv_batch *log;
};

/* Whether the record is a new file of the commit in flight, or has changed a file of that commit. */
static bool needs_origin(const struct replica_view *view, const struct view_record *record)
{
    if (record->tombstone || record->entry.kind != REPLICA_KIND_FILE)
        return false;
    if (record->origin.path.size > 0 || !replica_stamp_is_zero(&record->base))
        return false;
    if (view_record_is_frozen(view, record->generation))
        return true;

    /* This file has taken the place of the commit's, and has nothing of it. */
    if (record->origin.hlc == VIEW_ORIGIN_NEW)
        return false;
    return view_record_is_frozen(view, record->base_generation);
}

static int give_origin(const struct replica_target_name *name, uint64_t generation, void *context)
{
    struct origin_walk *walk = context;
    struct view_record *record = &walk->record;
    struct map_key key;

    if (name->target != REPLICA_TARGET_PATH || REPLICA_MUTANT(PURGE_SPARES_FORGOTTEN))
        return 0;

    view_record_key(walk->view, name, &key);
    const int rv = view_record_indexed(walk->view, &key, generation, record);
    if (rv != 0 || !needs_origin(walk->view, record))
        return rv;

    /* The entry stays, and with it the record's index. */
    record->origin = (struct view_origin){name->path, walk->hlc};
    map_key_append_inverted(&key, generation);
    REPLICA_RECORD_PUT(walk->log, key.bytes, key.size, view_record_code, record);
    return 0;
}

int replica_view_commit_note_forgotten(struct replica_view *view, uint64_t hlc, struct replica_kv_batch *log)
{
    struct origin_walk walk = {.view = view, .hlc = hlc, .log = log};
    assert(view->info.commit == (hlc == 0 ? REPLICA_COMMIT_JOINED : REPLICA_COMMIT_STAMPED));

    /* Without a stamp, the generations would also match the purges from before the commit. */
    if (hlc != 0) {
        /* This commit may have only a part of what an earlier forgotten one had. */
        view_generation_set_last(view, VIEW_FORGOTTEN,
                                 replica_max(view->generations.last[VIEW_FORGOTTEN], view->frozen.high));
        view->forgotten_hlc = hlc;
        save_forgotten(view, log);
    }

    const int rv = view_index_each(view, view->frozen.low, view->generations.newest, give_origin, &walk);
    view_record_close(&walk.record);
    return rv;
}

int view_forgotten_load(struct replica_view *view)
{
    const struct forgotten_key key = forgotten_key_of(view);
    struct replica_buffer value = {0};

    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_forgotten, view);

    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void view_forgotten_clear(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct forgotten_key key = forgotten_key_of(view);

    if (view->generations.last[VIEW_FORGOTTEN] != 0)
        replica_kv_batch_delete(log, &key, sizeof key);
}
