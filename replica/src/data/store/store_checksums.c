/* The checksum of each chunk, by which a read checks it several times faster than by its id.
 *
 * Checksums are only hints. A chunk whose checksum is unknown or does not match is compared with its id, and the read then learns the
 * right checksum. So their records may be missing or outdated, as after a release that does not know them has used the store. */
#include "data/store/store.h"

#include <assert.h>

#define CHECKSUM_SIZE 8

static struct store_key key_of(const struct store_item *item, uint32_t page)
{
    struct store_key key = store_key(STORE_TAG_CHECKSUMS, &item->id);
    store_key_number(&key, page, 4);
    return key;
}

/* A content of one chunk has no record, because the sum in its head is that chunk's checksum. */
uint64_t store_checksums_get(const struct store_item *item, const struct store_page *page, uint32_t i)
{
    assert(i < page->n);

    if (!store_is_small(item))
        return page->checksums[i];
    return item->head.has_checksum ? item->head.checksum : 0;
}

void store_checksums_set(const struct store_item *item, struct store_page *page, uint32_t i,
                         uint64_t checksum)
{
    assert(i < page->n);

    if (store_is_small(item) || checksum == 0 || checksum == page->checksums[i])
        return;
    page->checksums[i] = checksum;
    page->has_new_checksums = true;
}

void store_checksums_load(struct store *store, const struct store_item *item, struct store_page *page)
{
    const struct store_key key = key_of(item, page->index);

    if (store_is_small(item) || store_record_get(store, &key) != 0 ||
        store->value.size != (size_t)page->n * CHECKSUM_SIZE)
        return;

    for (size_t i = 0; i < page->n; i++)
        page->checksums[i] = replica_u64_decode(store->value.data + i * CHECKSUM_SIZE);
}

static void save_page(struct store *store, const struct store_item *item, struct store_page *page)
{
    const struct store_key key = key_of(item, page->index);
    uint8_t value[REPLICA_PAGE_CHUNKS * CHECKSUM_SIZE];

    for (size_t i = 0; i < page->n; i++)
        replica_u64_encode(page->checksums[i], value + i * CHECKSUM_SIZE);

    replica_kv_batch_put(&store->batch, key.bytes, key.n, value, (size_t)page->n * CHECKSUM_SIZE);
    page->has_new_checksums = false;
}

void store_checksums_save(struct store *store, struct store_item *item)
{
    for (uint32_t index = 0; index < replica_merkle_pages(item->id.length); index++)
        if (item->pages[index] != NULL && item->pages[index]->has_new_checksums)
            save_page(store, item, item->pages[index]);
}

void store_checksums_commit(struct store *store, struct store_item *item)
{
    /* Nothing would delete the record of a content that has no others. */
    if (!item->is_recorded)
        return;

    store_checksums_save(store, item);
    (void)store_record_commit(store, 0); /* The store remembers a failure, and its next sync reports it. */
}

void store_checksums_delete(struct store *store, const struct store_item *item)
{
    if (store_is_small(item))
        return;

    for (uint32_t index = 0; index < replica_merkle_pages(item->id.length); index++) {
        const struct store_key key = key_of(item, index);
        store_record_set(store, &key, false);
    }
}
