/* Where a commit has published something else than its view shows, the next change of that target names the commit as its base, but
 * was made to what the view shows. A reload takes that out of the overlay even if the next change is already there, so a record keeps it:
 *
 *   j view v hash-of-the-target   two slots, each with a commit and an entry
 *
 * One slot is that of the op's base. The other one takes the frozen commit, which may yet fail. A record has the id of the data, and
 * neither its bytes nor a path, so a purge has nothing to erase here. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "view/view_seen.h"

#include <assert.h>
#include <string.h>

struct diverged_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix, target[REPLICA_ID_SIZE];
};
#define KEY_PREFIX_SIZE offsetof(struct diverged_key, target)

struct slots {
    struct slot {
        struct replica_id commit; /* zero: the slot is empty */
        struct replica_entry entry;
    } items[2];
    struct replica_buffer bytes;
};

static struct diverged_key key_of(const struct replica_view *view, const uint8_t *target, size_t n)
{
    struct diverged_key key = {.kind = 'j', .suffix = 'v'};
    struct replica_hash hash;

    replica_merkle_hash_bytes(target, n, &hash);
    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    memcpy(key.target, hash.bytes, sizeof key.target);
    return key;
}

static struct diverged_key key_of_name(const struct replica_view *view,
                                       const struct replica_target_name *name)
{
    struct map_key target = {.size = 0};

    map_key_append_target(&target, name);
    return key_of(view, target.bytes, target.size);
}

static void code_slots(struct replica_codec *c, struct slots *slots)
{
    replica_codec_begin(c);
    for (size_t i = 0; i < 2; i++) {
        replica_codec_id(c, &slots->items[i].commit);
        replica_entry_code_optional(c, &slots->items[i].entry);
    }
    replica_codec_end(c);
}

/* The caller closes slots->bytes. Errors: NOTFOUND. */
static int read_slots(const struct replica_view *view, const struct diverged_key *key, struct slots *slots)
{
    const int rv = replica_kv_get(view->views->log, key, sizeof *key, &slots->bytes);
    return rv != 0 ? rv : REPLICA_RECORD_DECODE(slots->bytes.data, slots->bytes.size, code_slots, slots);
}

/* NULL: the op is based on neither commit. */
static const struct slot *find_base(const struct slots *slots, const struct replica_op *op)
{
    for (size_t i = 0; i < 2 && !replica_stamp_is_zero(&op->base); i++)
        if (replica_id_equal(&slots->items[i].commit, &op->base.commit))
            return &slots->items[i];
    return NULL;
}

int view_diverged_note(struct replica_view *view, const struct replica_op *op, struct replica_kv_batch *log)
{
    const struct replica_target_name name = view_name_of_op(op);
    const struct diverged_key key = key_of_name(view, &name);
    struct slots before = {0}, after = {.items[0] = {view->frozen.commit, op->entry}};
    assert(!op->tombstone); /* The next change has no base then. */

    if (op->entry.kind == REPLICA_KIND_FILE)
        after.items[0].entry = view_seen_without_data(&op->entry);

    const int rv = read_slots(view, &key, &before);
    if (rv == 0 && find_base(&before, op) != NULL)
        after.items[1] = *find_base(&before, op);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_slots, &after);

    view->has_diverged = true;
    replica_buffer_close(&before.bytes);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

bool view_diverged_may_have(const struct replica_view *view, const struct replica_target_name *name)
{
    struct slots slots = {0};

    if (!view->has_diverged)
        return false;

    const struct diverged_key key = key_of_name(view, name);
    const int rv = read_slots(view, &key, &slots);
    replica_buffer_close(&slots.bytes);
    return rv != REPLICA_E_NOTFOUND;
}

int view_diverged_find(const struct replica_view *view, const struct replica_op *op,
                       struct replica_version *ret_seen)
{
    const struct replica_target_name name = view_name_of_op(op);
    struct slots slots = {0};

    if (!view->has_diverged)
        return REPLICA_E_NOTFOUND;

    const struct diverged_key key = key_of_name(view, &name);
    const int rv = read_slots(view, &key, &slots);
    const struct slot *slot = rv == 0 ? find_base(&slots, op) : NULL;
    if (slot == NULL) {
        replica_buffer_close(&slots.bytes);
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    }

    replica_version_close(ret_seen);
    *ret_seen = (struct replica_version){.bytes = slots.bytes, .entry = slot->entry};
    return 0;
}

/* Data that no other node has */

bool view_diverged_keeps(const struct replica_view *view, const uint8_t *target, size_t n,
                         const struct replica_content_id *content)
{
    struct slots slots = {0};
    bool is_shown = false, is_published = false;

    if (!view->has_diverged)
        return false;

    const struct diverged_key key = key_of(view, target, n);
    const int rv = read_slots(view, &key, &slots);
    for (size_t i = 0; i < 2 && rv == 0; i++)
        is_shown |= replica_content_id_equal(&slots.items[i].entry.blob.content, content);
    replica_buffer_close(&slots.bytes);

    if (is_shown)
        (void)replica_map_refers(view->views->map, &view->info.options.volume, content, &is_published);
    return is_shown && !is_published;
}

bool replica_view_reconcile_has_any_diverged(const struct replica_view *view)
{
    return view->has_diverged;
}

bool replica_view_reconcile_has_diverged(struct replica_view *view, uint64_t draft)
{
    struct map_key prefix;
    bool has = false;

    if (!view->has_diverged)
        return false;

    view_index_draft_key(view, draft, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    while (!has && replica_scan_next(&scan)) {
        const struct diverged_key key = key_of(view, scan.rest, scan.rest_n - MAP_VERSION_SIZE);
        struct slots slots = {0};

        has = read_slots(view, &key, &slots) == 0;
        replica_buffer_close(&slots.bytes);
    }
    return replica_scan_end(&scan) != 0 || has;
}

/* The life of the records */

int view_diverged_load(struct replica_view *view)
{
    const struct diverged_key key = key_of(view, (const uint8_t *)"", 0);

    view->may_have_journals = true;
    return replica_kv_has_prefix(view->views->log, &key, KEY_PREFIX_SIZE, &view->has_diverged);
}

int view_diverged_forget(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    if (!view->has_diverged)
        return 0;

    const struct diverged_key key = key_of(view, (const uint8_t *)"", 0);
    struct replica_scan scan = REPLICA_SCAN(view->views->log, &key, KEY_PREFIX_SIZE, .left = &max);

    const int rv = replica_scan_delete(&scan, log);
    view->has_diverged = rv != 0;
    return rv;
}
