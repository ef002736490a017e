/* The store's side of replica/sharing.h. */
#include "data/store/store.h"

#include "replica/sharing.h"

static int read_page(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    struct replica_sharing *sharing = context;
    struct store_file file = {.number = 0};
    for (uint32_t i = 0; i < page->n; i++) {
        const struct store_place *place = &page->places[i];
        const uint32_t chunk = store_chunk(page, i),
                       bytes = (uint32_t)replica_merkle_chunk_size(item->id.length, chunk);
        const bool is_packed = (place->flags & STORE_PACKED) != 0;
        if (place->file == 0)
            continue;
        const int rv =
            is_packed || place->file == file.number ? 0 : store_file_get(store, place->file, &file);
        if (rv != 0)
            return rv;
        if (is_packed || !file.is_shared)
            sharing->private_bytes += bytes;
        else
            sharing->chunks[sharing->n++] =
                (struct replica_shared_chunk){place->file, chunk, bytes, place->file == item->head.own};
    }
    return 0;
}

int store_sharing_read(struct replica_contents *contents, const struct replica_content_id *id, uint32_t page,
                       struct replica_sharing *ret_sharing)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    ret_sharing->private_bytes = ret_sharing->n = 0;
    rv = store_item_each_page(store, item, (struct replica_range){page * REPLICA_PAGE_CHUNKS, 1}, read_page,
                              ret_sharing);
    store_item_leave(store, item);
    return rv;
}
