/* Chunks of origin contents. A page is created with its first chunk, and has the content's root as a placeholder for each id that
 * is still unknown. No bytes have that hash, so recovery drops a chunk whose id was not recorded with its place. */
#include "data/store/store.h"

#include "replica/contents_origin.h"

#include <assert.h>
#include <string.h>

static int add_placeholders(struct store *store, struct store_item *item, uint32_t index,
                            struct store_page **ret_page)
{
    struct replica_hash ids[REPLICA_PAGE_CHUNKS];
    for (uint32_t i = 0; i < replica_merkle_page_chunks(item->id.length, index); i++)
        memcpy(&ids[i], item->id.root, sizeof ids[i]);
    return store_record_finish(store, item, store_map_learn_page(store, item, index, ids, ret_page));
}

/* The id of an evicted chunk is replaced, so that wrong bytes do not keep the right ones out. */
static int learn_id(struct store *store, struct store_item *item, uint32_t chunk,
                    const struct replica_hash *id)
{
    const uint32_t index = chunk / REPLICA_PAGE_CHUNKS, i = chunk % REPLICA_PAGE_CHUNKS;
    struct store_page *page;
    int rv = store_item_page(store, item, index, &page);
    if (rv == REPLICA_E_ABSENT && item->head.state == REPLICA_CONTENTS_PARTIAL)
        rv = add_placeholders(store, item, index, &page);
    if (rv != 0 || memcmp(&page->ids[i], id, sizeof *id) == 0)
        return rv;
    const bool is_taken = store_has_chunk(store, item, page, i) || page->places[i].flags & STORE_WRITING;
    if (is_taken && memcmp(&page->ids[i], item->id.root, sizeof *id) != 0)
        return REPLICA_E_MISMATCH;
    page->ids[i] = *id;
    page->is_changed = true;
    return store_is_present(&page->places[i]) ? store_record_finish(store, item, 0) : 0;
}

int replica_contents_origin_write(struct replica_contents *contents, const struct replica_content_id *id,
                                  uint32_t chunk, const void *data, size_t n)
{
    struct store *store = store_of(contents);
    struct replica_hash hash;
    struct store_item *item;
    size_t size;
    assert(replica_contents_origin_is(id));
    if (!contents_tree_shape(id, (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}, &size))
        return REPLICA_E_INVALID;
    if (n != size)
        return REPLICA_E_MISMATCH;
    replica_merkle_chunk(data, n, &hash);
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    rv = learn_id(store, item, chunk, &hash);
    if (rv == 0)
        rv = store_behind_receive(store, item, chunk, data);
    if (rv == 0) /* The write releases the lock, so the content may have begun again with placeholders. */
        rv = learn_id(store, item, chunk, &hash);
    store_item_leave(store, item);
    return rv;
}
