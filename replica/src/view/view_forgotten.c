/* A commit whose outcome the voters have forgotten is thawed, although it may have been published. The view remembers
 * which generations that commit had, and its stamp, because a purge has to treat their files as versions. */
#include "view/view.h"

#include "replica/error.h"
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

void replica_view_commit_note_forgotten(struct replica_view *view, uint64_t hlc, struct replica_kv_batch *log)
{
    assert(view->info.commit == REPLICA_COMMIT_STAMPED);

    /* This commit may have only a part of what an earlier forgotten one had. */
    view_generation_set_last(view, VIEW_FORGOTTEN,
                             replica_max(view->generations.last[VIEW_FORGOTTEN], view->frozen.high));
    view->forgotten_hlc = hlc;
    save_forgotten(view, log);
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
