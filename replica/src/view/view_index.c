/* The keys that lead to overlay records, and the deletion of many. */
#include "view/view.h"

#include <assert.h>

#define HEAD (1 + REPLICA_ID_SIZE) /* prefix and view */

void view_index_content_key(const struct replica_view *view, const struct replica_content_id *content,
                            struct map_key *ret_key)
{
    uint8_t id[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(content, id);
    *ret_key = (struct map_key){.size = 0};
    map_key_append(ret_key, "X", 1);
    map_key_append(ret_key, id, sizeof id);
    map_key_append(ret_key, view->info.options.id.bytes, REPLICA_ID_SIZE);
}

void view_index_draft_key(const struct replica_view *view, uint64_t draft, struct map_key *ret_key)
{
    uint8_t number[8];
    replica_u64_encode(draft, number);
    map_key_start(ret_key, 'D', &view->info.options.id);
    map_key_append(ret_key, number, sizeof number);
}

void view_index_generation_key(const struct replica_view *view, uint64_t generation, struct map_key *ret_key)
{
    uint8_t number[8];
    map_key_start(ret_key, 'y', &view->info.options.id);
    replica_u64_encode(generation, number);
    map_key_append(ret_key, number, sizeof number);
}

/* What records are found by that name the same as the entry. False: it names nothing. */
static bool key_named(const struct replica_view *view, const struct replica_entry *entry,
                      struct map_key *ret_key)
{
    uint8_t number[8];
    if (entry->kind == REPLICA_KIND_LINK) {
        map_key_start(ret_key, 'N', &view->info.options.id);
        map_key_append(ret_key, entry->object.bytes, REPLICA_ID_SIZE);
    } else if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind == REPLICA_BLOB_INLINE) {
        return false;
    } else if (entry->blob.kind == REPLICA_BLOB_CONTENT) {
        view_index_content_key(view, &entry->blob.content, ret_key);
    } else {
        map_key_start(ret_key, 'D', &view->info.options.id);
        replica_u64_encode(entry->blob.draft, number);
        map_key_append(ret_key, number, sizeof number);
    }
    return true;
}

static void mark(const struct map_key *key, bool add, struct replica_kv_batch *log)
{
    if (add)
        replica_kv_batch_put(log, key->bytes, key->size, "", 0);
    else
        replica_kv_batch_delete(log, key->bytes, key->size);
}

void view_index(const struct replica_view *view, const struct map_key *overlay_key, uint64_t generation,
                const struct replica_entry *entry, bool add, struct replica_kv_batch *log)
{
    view_links_forget(view);
    view_index_counted(view, overlay_key, generation, entry, add, log);
}

void view_index_counted(const struct replica_view *view, const struct map_key *overlay_key,
                        uint64_t generation, const struct replica_entry *entry, bool add,
                        struct replica_kv_batch *log)
{
    const uint8_t *target = overlay_key->bytes + HEAD;
    size_t target_n = overlay_key->size - HEAD;
    uint8_t tail[MAP_VERSION_SIZE] = {0};
    struct map_key key;
    assert(overlay_key->size > HEAD);
    view_index_generation_key(view, generation, &key);
    map_key_append(&key, target, target_n);
    mark(&key, add, log);
    if (!key_named(view, entry, &key))
        return;
    map_key_append(&key, target, target_n);
    replica_u64_encode(generation, tail + 1);
    map_key_append(&key, tail, sizeof tail);
    mark(&key, add, log);
}

void view_index_fence(const struct replica_view *view, bool add, struct replica_kv_batch *log)
{
    for (const char *prefix = "xyDT"; *prefix != '\0'; prefix++) {
        struct map_key key;
        map_key_start(&key, *prefix, &view->info.options.id);
        map_key_append(&key, "\xff", 1);
        mark(&key, add, log);
    }
}

int view_index_next_generation(const struct replica_view *view, uint64_t from, uint64_t *ret_generation)
{
    struct map_key first;
    view_index_generation_key(view, from, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, HEAD, 8);
    *ret_generation = replica_scan_next(&scan) ? replica_u64_decode(scan.rest) : UINT64_MAX;
    return replica_scan_end(&scan);
}

int view_index_count(const struct replica_view *view, uint64_t from, uint64_t *ret_n)
{
    struct map_key first;
    view_index_generation_key(view, from, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, HEAD, 8);
    for (*ret_n = 0; replica_scan_next(&scan);)
        *ret_n += replica_u64_decode(scan.rest) != view->generations.stage;
    return replica_scan_end(&scan);
}

int view_index_each(const struct replica_view *view, uint64_t low, uint64_t high, view_index_visit_fn visit,
                    void *context)
{
    struct map_key first;
    view_index_generation_key(view, low, &first);

    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, HEAD, 8);
    while (replica_scan_next(&scan) && replica_u64_decode(scan.rest) <= high) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;

        scan.rv = map_key_parse_target(scan.rest + 8, scan.rest_n - 8, text, &name);
        if (scan.rv == 0)
            scan.rv = visit(&name, replica_u64_decode(scan.rest), context);
    }
    return replica_scan_end(&scan);
}

static int forget_record(const struct replica_view *view, const uint8_t *target, size_t n,
                         uint64_t generation, struct view_record *record, struct replica_kv_batch *log)
{
    struct map_key overlay;
    int rv;
    map_key_start(&overlay, 'x', &view->info.options.id);
    map_key_append(&overlay, target, n);
    rv = view_record_indexed(view, &overlay, generation, record);
    if (rv != 0)
        return rv;
    view_index(view, &overlay, generation, &record->entry, false, log);
    map_key_append_inverted(&overlay, generation);
    replica_kv_batch_delete(log, overlay.bytes, overlay.size);
    return 0;
}

int view_index_forget_records(struct replica_view *view, struct map_key *at, uint64_t high, size_t max,
                              struct replica_kv_batch *log, bool *ret_left)
{
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, *at, HEAD, 8);
    struct view_record record;
    assert(at->size >= HEAD + 8); /* a generation's place, or a record's */
    *ret_left = false;
    view_record_init(&record);
    while (!*ret_left && replica_scan_next(&scan) && replica_u64_decode(scan.rest) <= high) {
        map_key_set(at, scan.key, scan.key_n);
        *ret_left = max-- == 0;
        if (!*ret_left)
            scan.rv = forget_record(view, scan.rest + 8, scan.rest_n - 8, replica_u64_decode(scan.rest),
                                    &record, log);
    }
    view_record_close(&record);
    return replica_scan_end(&scan);
}
