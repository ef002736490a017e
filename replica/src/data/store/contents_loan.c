#include "replica/contents_loan.h"
#include "data/store/store.h"

#include <assert.h>

/* Loans cannot starve this, because each new one needs the store's lock first. */
uint64_t contents_loan_recall(struct store *store, struct store_item *item)
{
    pthread_rwlock_wrlock(&store->loan_lock);
    const uint64_t epoch = atomic_fetch_add(&item->epoch, 1) + 1;
    pthread_rwlock_unlock(&store->loan_lock);
    return epoch;
}

static bool is_trusted_in_own_file(struct store *store, struct store_item *item,
                                   const struct replica_contents_loan *loan)
{
    for (uint32_t chunk = (uint32_t)(loan->offset / REPLICA_CHUNK_SIZE);
         chunk * REPLICA_CHUNK_SIZE < loan->offset + loan->n; chunk++) {
        struct store_page *page;

        if (!store_trust_has(store, item, chunk))
            return false;
        if (store_is_whole(&item->head))
            continue;

        if (store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page) != 0)
            return false;
        const struct store_place *place = &page->places[chunk % REPLICA_PAGE_CHUNKS];
        if (place->file == 0 || place->file != item->head.own)
            return false;
    }
    return true;
}

static bool lend(struct store *store, const struct store_item *item, uint64_t epoch,
                 struct replica_contents_loan *loan)
{
    pthread_rwlock_rdlock(&store->loan_lock);
    const bool is_valid = atomic_load(&item->epoch) == epoch;
    if (is_valid)
        loan->use(loan);
    pthread_rwlock_unlock(&store->loan_lock);
    return is_valid;
}

bool replica_contents_loan_run(struct replica_contents *contents, const struct replica_content_id *id,
                               struct replica_contents_loan *loan)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    bool is_used = false;
    int handle;
    assert(loan->n > 0 && loan->offset + loan->n <= id->length);
    if (store_item_enter(store, id, &item) != 0)
        return false;
    if (!is_trusted_in_own_file(store, item, loan)) {
        store_item_leave(store, item);
        return false;
    }
    const uint64_t epoch = atomic_load(&item->epoch), own = item->head.own;
    const bool is_whole = store_is_whole(&item->head);
    int rv = store_read_open_whole(store, item, false, &handle);
    pthread_mutex_unlock(&store->lock);
    if (!is_whole)
        rv = store_file_open(store, own, REPLICA_DISK_READ, &handle);
    if (rv == 0) {
        is_used = loan->prepare(loan, handle) && lend(store, item, epoch, loan);
        store->disk->ops->close(store->disk, handle);
    }
    pthread_mutex_lock(&store->lock);
    store_item_leave(store, item);
    return is_used;
}
