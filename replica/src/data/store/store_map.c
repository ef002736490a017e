/* Changes to a content's map, and their effect on its head and on the files that it uses.
 *
 * A file has no reference count for each chunk. Once a page of it is shared, each content that uses that page has a
 * record, and a chunk is in use if one of their maps refers to it. */
#include "data/store/store.h"

#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static uint32_t chunk_size(const struct store_item *item, const struct store_page *page, uint32_t i)
{
    return replica_merkle_chunk_size(item->id.length, store_chunk(page, i));
}

/* Ids */

int store_map_begin(struct store *store, struct store_item *item)
{
    const uint64_t length = item->id.length;
    struct store_page *page;
    assert(item->head.state == REPLICA_CONTENTS_ABSENT);
    if (length <= REPLICA_CHUNK_SIZE &&
        store_item_add_page(store, item, 0, (const struct replica_hash *)item->id.root, &page) != 0)
        return REPLICA_E_NOMEM;
    item->head = (struct store_head){.state = REPLICA_CONTENTS_PARTIAL, .has_checksum = true};
    if (length <= REPLICA_CHUNK_SIZE)
        item->head.known = item->head.missing = length;
    else
        item->head.unknown = length;
    return 0;
}

int store_map_learn_root(struct store *store, struct store_item *item, const struct replica_hash *ids)
{
    store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, ids);
    item->head.unknown = contents_tree_data_pages(&item->id, ids);
    return store_item_load_root(store, item);
}

int store_map_learn_page(struct store *store, struct store_item *item, uint32_t index,
                         const struct replica_hash *ids, struct store_page **ret_page)
{
    const uint64_t size = contents_tree_page_size(&item->id, index);
    struct store_head *head = &item->head;
    struct store_page *page;
    uint64_t holes = 0;
    if (store_item_add_page(store, item, index, ids, &page) != 0)
        return REPLICA_E_NOMEM;
    store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_PAGE, index}, ids);
    for (uint32_t i = 0; i < page->n; i++)
        if (contents_tree_is_hole(&item->id, store_chunk(page, i), &ids[i])) {
            page->places[i].flags = STORE_HOLE;
            store_trust_grant(store, item, store_chunk(page, i));
            holes += chunk_size(item, page, i);
        }
    page->is_changed = true;
    head->known += size;
    head->missing += size - holes;
    if (head->known == item->id.length)
        head->unknown = 0;
    else if (holes < REPLICA_PAGE_SIZE) /* The root has excluded the other pages already. */
        head->unknown -= size;
    *ret_page = page;
    return 0;
}

/* Places */

bool store_map_is_false_hole(const struct store_item *item, const struct store_page *page, uint32_t i)
{
    assert(i < page->n);

    return page->places[i].flags & STORE_HOLE &&
           !contents_tree_is_hole(&item->id, store_chunk(page, i), &page->ids[i]);
}

void store_map_set(struct store_item *item, struct store_page *page, uint32_t i, struct store_place place)
{
    const uint32_t n = chunk_size(item, page, i);
    assert(!store_is_present(&page->places[i]));
    page->places[i] = place;
    page->is_changed = true;
    item->head.missing -= n;
    if (place.file != 0)
        item->head.stored += n;
    if (place.file != 0 && place.file != item->head.own)
        item->head.foreign += n;
}

void store_map_set_checked(struct store *store, struct store_item *item, struct store_page *page, uint32_t i,
                           struct store_place place, uint64_t checksum)
{
    store_map_set(item, page, i, place);
    store_checksums_set(item, page, i, checksum);
    store_trust_grant(store, item, store_chunk(page, i));
}

int store_map_finish(struct store *store, struct store_item *item, int code)
{
    struct store_head *head = &item->head;
    const bool fills =
        head->state == REPLICA_CONTENTS_PARTIAL && head->known == item->id.length && head->missing == 0;
    int rv;
    if (!fills)
        return store_record_finish(store, item, code);
    store_share_end_waiting(store, item);
    store_record_mark(store, item, true);
    head->state = REPLICA_CONTENTS_FILLED;
    rv = store_record_finish(store, item, 0);
    if (rv != 0) { /* Whoever sees a FILLED content may refer to it in the log, so it needs its record. */
        head->state = REPLICA_CONTENTS_PARTIAL;
        return rv;
    }
    store_space_set_reserved(store, item, 0);
    item->is_open = item->leads = false;
    replica_list_append(&store->filled, &item->filled_link);
    return code;
}

/* The users of a shared file */

static struct store_key user_key(uint64_t file, uint32_t page, const struct replica_content_id *id)
{
    struct store_key key = store_key(STORE_TAG_USER, NULL);
    store_key_number(&key, file, 8);
    store_key_number(&key, page, 4);
    if (id != NULL)
        store_key_content(&key, id);
    return key;
}

void store_map_set_user(struct store *store, uint64_t file, uint32_t page, const struct store_item *item,
                        bool exists)
{
    const struct store_key key = user_key(file, page, &item->id);
    store_record_set(store, &key, exists);
}

static int begin_sharing(struct store *store, uint64_t number, uint32_t page, const struct store_item *item,
                         const struct store_item *source)
{
    struct store_file file;
    const int rv = store_file_get(store, number, &file);
    if (rv != 0)
        return rv;
    if (!file.is_shared) {
        file.is_shared = true;
        store_file_put(store, &file);
    }
    store_map_set_user(store, number, page, source, true);
    store_map_set_user(store, number, page, item, true);
    return 0;
}

int store_map_share(struct store *store, struct store_item *item, struct store_page *page,
                    struct store_item *source, const struct store_page *from, const struct store_bits *chunks)
{
    uint64_t previous = 0;
    /* The file's record must count the chunks before a second map can give them up. */
    int rv = source->unsaved > 0 ? store_record_save(store, source) : 0;
    for (uint32_t i = 0; rv == 0 && i < page->n; i++) {
        const struct store_place *place = &from->places[i];
        if (!store_bit(chunks, i))
            continue;
        assert(place->file != 0 && !(place->flags & STORE_PACKED));
        if (place->file != previous &&
            (rv = begin_sharing(store, place->file, page->index, item, source)) != 0)
            break;
        previous = place->file;
        store_map_set(item, page, i, (struct store_place){place->file, 0, place->flags & STORE_UNSYNCED});
        store_checksums_set(item, page, i, store_checksums_get(source, from, i));
        item->head.has_checksum = false;
        if (place->flags & STORE_UNSYNCED)
            store_record_mark(store, item, true);
    }
    return rv;
}

struct use {
    struct store *store;
    const struct store_item *item;
    uint64_t file;
    uint32_t page;
    struct store_bits *unused; /* Bits are cleared as users are found. */
    struct store_place places[REPLICA_PAGE_CHUNKS];
};

enum { ALL_USED = 1 };

/* A map in memory may be ahead of its record. Of other contents only the places are read, because a file can have
 * thousands of users. */
static int visit_user(void *context, const uint8_t *key, const uint8_t *value, size_t n)
{
    struct use *use = context;
    const struct store_place *places = use->places;
    const struct store_item *other;
    struct replica_content_id id;
    (void)value;
    (void)n;
    replica_content_id_decode(key, &id);
    other = store_item_find(use->store, &id);
    if (other == use->item || id.length > REPLICA_CONTENT_SIZE_MAX ||
        use->page >= replica_merkle_pages(id.length))
        return 0;
    if (other != NULL && other->pages[use->page] != NULL) {
        places = other->pages[use->page]->places;
    } else {
        const int rv = store_record_read_places(use->store, &id, use->page, use->places);
        if (rv != 0)
            return rv == REPLICA_E_ABSENT ? 0 : rv;
    }
    for (uint32_t i = 0, end = replica_merkle_page_chunks(id.length, use->page); i < end; i++)
        if (places[i].file == use->file)
            store_set_bit(use->unused, i, false);
    return replica_is_zero((const uint8_t *)use->unused, sizeof *use->unused) ? ALL_USED : 0;
}

/* Clears the bits of the chunks that other contents have in the file. */
static int find_unused(struct store *store, const struct store_item *item, uint64_t file, uint32_t page,
                       struct store_bits *unused)
{
    const struct store_key prefix = user_key(file, page, NULL);
    struct use use = {.store = store, .item = item, .file = file, .page = page, .unused = unused};
    const int rv = store_record_each(store, &prefix, REPLICA_CONTENT_ID_SIZE, visit_user, &use);
    return rv == ALL_USED ? 0 : rv;
}

static int is_other_user(void *context, const uint8_t *key, const uint8_t *value, size_t n)
{
    struct replica_content_id id;
    (void)value;
    (void)n;
    replica_content_id_decode(key, &id);
    return !replica_content_id_equal(&id, context);
}

int store_map_has_other_user(struct store *store, const struct store_item *item, uint64_t file, uint32_t page,
                             bool *ret_has)
{
    const struct store_key prefix = user_key(file, page, NULL);
    struct replica_content_id id = item->id;
    const int rv = store_record_each(store, &prefix, REPLICA_CONTENT_ID_SIZE, is_other_user, &id);
    *ret_has = rv > 0;
    return rv > 0 ? 0 : rv;
}

/* Dropping */

/* Threads that are writing to the file notice that it is not the own one any more, and begin again. */
static void forget_own(struct store *store, struct store_item *item)
{
    assert(item->unsaved == 0);
    for (uint32_t index = 0; item->writing > 0 && index < replica_merkle_pages(item->id.length); index++)
        for (uint32_t i = 0; item->pages[index] != NULL && i < item->pages[index]->n; i++)
            item->pages[index]->places[i].flags &= (uint8_t)~STORE_WRITING;
    item->head.own = item->head.inode = item->head.mtime_ns = 0;
    item->head.foreign = item->head.stored;
    pthread_cond_broadcast(&store->changed);
}

int store_map_disown(struct store *store, struct store_item *item)
{
    int rv = item->head.own == 0 ? 0 : store_file_account(store, item);
    if (rv != 0 || item->head.own == 0)
        return rv;
    rv = store_file_delete_if_empty(store, item->head.own);
    if (rv == 0)
        forget_own(store, item);
    return rv;
}

static void clear_place(struct store_item *item, struct store_page *page, uint32_t i)
{
    const uint32_t n = chunk_size(item, page, i);
    item->head.missing += n;
    item->head.stored -= n;
    if (page->places[i].file != item->head.own)
        item->head.foreign -= n;
    item->head.has_checksum = false;
    page->places[i] = (struct store_place){0};
    page->is_changed = true;
    store_trust_revoke(item, store_chunk(page, i));
}

static void release_runs(struct store *store, const struct store_item *item, const struct store_page *page,
                         uint64_t file, const struct store_bits *chunks)
{
    for (uint32_t first = 0, end = 0; first < page->n; first = ++end) {
        uint64_t bytes = 0;
        for (; end < page->n && store_bit(chunks, end); end++)
            bytes += chunk_size(item, page, end);
        if (bytes > 0)
            store_file_release(store, file,
                               store_chunk(page, first) * REPLICA_CHUNK_SIZE + page->places[first].offset,
                               bytes);
    }
}

/* Frees the unused chunks in the way that the file allows. Returns whether its owner can still write their slots. */
static bool release_unused(struct store *store, const struct store_item *item, const struct store_page *page,
                           struct store_file *file, const struct store_bits *unused)
{
    const bool is_pack = page->places[0].flags & STORE_PACKED;
    uint64_t bytes = 0;
    bool punches;
    for (uint32_t i = 0; i < page->n; i++)
        bytes += store_bit(unused, i) ? chunk_size(item, page, i) : 0;
    if ((bytes >= file->bytes || (file->is_tail && bytes > 0)) && file->number != store->totals.pack) {
        store_file_delete(store, file);
        return false;
    }
    punches = is_pack || bytes == 0 || store_file_may_punch(store, file);
    if (punches)
        release_runs(store, item, page, file->number, unused);
    file->bytes -= bytes < file->bytes ? bytes : file->bytes;
    file->wasted += punches ? 0 : bytes;
    store_file_put(store, file);
    return punches;
}

/* Drops those of the chunks that are in one file. Nothing changes if it fails. */
static int drop_from_file(struct store *store, struct store_item *item, struct store_page *page,
                          const struct store_bits *chunks, uint64_t number)
{
    struct store_bits dropped = {0}, unused;
    struct store_file file;
    bool remains = false, is_writable;
    int rv = store_file_get(store, number, &file);
    for (uint32_t i = 0; i < page->n; i++)
        if (page->places[i].file == number) {
            store_set_bit(&dropped, i, store_bit(chunks, i));
            remains = remains || !store_bit(chunks, i);
        }
    unused = dropped;
    if (rv == 0 && file.is_shared && !REPLICA_MUTANT(FREE_SHARED_CHUNKS))
        rv = find_unused(store, item, number, page->index, &unused);
    if (rv != 0)
        return rv;
    if (file.is_shared && !remains)
        store_map_set_user(store, number, page->index, item, false);
    is_writable =
        release_unused(store, item, page, &file, &unused) && memcmp(&unused, &dropped, sizeof unused) == 0;
    for (uint32_t i = 0; i < page->n; i++)
        if (store_bit(&dropped, i))
            clear_place(item, page, i);
    contents_loan_recall(store, item);
    if (number == item->head.own && !is_writable)
        forget_own(store, item);
    return 0;
}

int store_map_drop(struct store *store, struct store_item *item, struct store_page *page,
                   const struct store_bits *chunks)
{
    int rv = store_file_account(store, item);
    for (uint32_t i = 0; rv == 0 && i < page->n; i++)
        if (store_bit(chunks, i) && page->places[i].file != 0)
            rv = drop_from_file(store, item, page, chunks, page->places[i].file);
    return rv;
}

static int drop_page(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    struct store_bits all;
    (void)context;
    memset(&all, 0xff, sizeof all);
    return store_map_drop(store, item, page, &all);
}

int store_map_drop_all(struct store *store, struct store_item *item)
{
    const int rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, drop_page, NULL);
    contents_loan_recall(store, item);
    return rv != 0 ? rv : store_map_disown(store, item);
}
