#include "data/draft/draft.h"

#include <assert.h>

#define KEY_SIZE (1 + 8)

static void make_key(enum replica_draft_note note, uint64_t draft, uint8_t ret_key[KEY_SIZE])
{
    assert(draft != 0);
    ret_key[0] = (uint8_t)note;
    replica_u64_encode(draft, ret_key + 1);
}

void replica_draft_note_put(enum replica_draft_note note, uint64_t draft, struct replica_kv_batch *log)
{
    uint8_t key[KEY_SIZE];
    make_key(note, draft, key);
    replica_kv_batch_put(log, key, sizeof key, "", 0);
}

int replica_draft_note_get(struct replica_contents *contents, enum replica_draft_note note, uint64_t draft,
                           bool *ret_exists)
{
    struct replica_buffer value = {0};
    uint8_t key[KEY_SIZE];
    int rv;
    make_key(note, draft, key);
    rv = replica_kv_get(store_of(contents)->options.log, key, sizeof key, &value);
    replica_buffer_close(&value);
    *ret_exists = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void draft_note_set(struct files *files, enum replica_draft_note note, uint64_t draft, bool exists)
{
    struct replica_kv_batch batch = {0};
    uint8_t key[KEY_SIZE];
    bool existed;
    if (replica_draft_note_get(&files->store.base, note, draft, &existed) == 0 && existed == exists)
        return;
    make_key(note, draft, key);
    if (exists)
        replica_draft_note_put(note, draft, &batch);
    else
        replica_kv_batch_delete(&batch, key, sizeof key);
    (void)replica_kv_write(files->store.options.log, &batch);
    replica_kv_batch_close(&batch);
}
