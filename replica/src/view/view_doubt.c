/* A commit whose outcome the voters have forgotten is thawed, although it may have been published. The view remembers
 * which generations that commit had, and its stamp, because a purge has to treat their files as versions. */
#include "view/view.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

struct doubt_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

static struct doubt_key doubt_key_of(const struct replica_view *view)
{
    struct doubt_key key = {.kind = 'j', .suffix = 'd'};

    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_doubt(struct replica_codec *c, struct view_doubt *doubt)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &doubt->high, UINT64_MAX);
    replica_codec_uint(c, &doubt->hlc, UINT64_MAX);
    replica_codec_end(c);
}

void replica_view_commit_note_forgotten(struct replica_view *view, uint64_t hlc, struct replica_kv_batch *log)
{
    const struct doubt_key key = doubt_key_of(view);
    assert(view->info.commit == REPLICA_COMMIT_STAMPED);

    /* The changes of an earlier forgotten commit were thawed, and are therefore part of this one. */
    view->doubt = (struct view_doubt){.high = view->frozen.high, .hlc = hlc};
    REPLICA_RECORD_PUT(log, &key, sizeof key, code_doubt, &view->doubt);
}

int view_doubt_load(struct replica_view *view)
{
    const struct doubt_key key = doubt_key_of(view);
    struct replica_buffer value = {0};

    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_doubt, &view->doubt);

    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void view_doubt_forget(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct doubt_key key = doubt_key_of(view);

    if (view->doubt.high != 0)
        replica_kv_batch_delete(log, &key, sizeof key);
}
