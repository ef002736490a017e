/* The records of the store under prefix `C` of the log (docs/internals/storage-format.md). A change collects its records in one
 * batch, so the maps, the files and the totals always agree after a crash. */
#include "data/store/store.h"

#include "data/store/store_provenance.h"
#include "replica/contents_origin.h"
#include "replica/pack.h"
#include "replica/sketch.h"

#include <assert.h>
#include <string.h>

#define HEAD_NUMBERS   11
#define TOTALS_NUMBERS 5
#define RUN_NUMBERS    4
#define RECORDED_FLAGS (STORE_HOLE | STORE_UNSYNCED | STORE_PACKED)

/* Keys */

void store_key_bytes(struct store_key *key, const void *bytes, size_t n)
{
    assert(key->n + n <= sizeof key->bytes);
    memcpy(key->bytes + key->n, bytes, n);
    key->n += n;
}

void store_key_number(struct store_key *key, uint64_t number, size_t bytes)
{
    uint8_t encoded[8];
    replica_u64_encode(number, encoded);
    store_key_bytes(key, encoded + sizeof encoded - bytes, bytes);
}

void store_key_content(struct store_key *key, const struct replica_content_id *id)
{
    uint8_t encoded[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(id, encoded);
    store_key_bytes(key, encoded, sizeof encoded);
}

struct store_key store_key(enum store_tag tag, const struct replica_content_id *id)
{
    struct store_key key = {.n = 2, .bytes = {'C', (uint8_t)tag}};
    if (id != NULL)
        store_key_content(&key, id);
    return key;
}

/* The map of the first page follows the head, so that a small content has a single record. */
static struct store_key map_key(const struct replica_content_id *id, uint32_t page)
{
    struct store_key key = store_key(page == 0 ? STORE_TAG_HEAD : STORE_TAG_MAP, id);
    if (page > 0)
        store_key_number(&key, page, 4);
    return key;
}

struct store_key store_record_ids_key(const struct replica_content_id *id, struct replica_piece piece)
{
    const bool is_root = piece.kind == REPLICA_PIECE_ROOT;
    struct store_key key = store_key(is_root ? STORE_TAG_PAGE_IDS : STORE_TAG_CHUNK_IDS, id);
    if (!is_root)
        store_key_number(&key, piece.index, 4);
    return key;
}

/* Any record */

int store_record_get(struct store *store, const struct store_key *key)
{
    return replica_kv_get(&store->transaction.kv, key->bytes, key->n, &store->value);
}

int store_record_missing_error(const struct store *store)
{
    return store->has_lost_batch ? store->failed : REPLICA_E_CORRUPT;
}

void store_record_set(struct store *store, const struct store_key *key, bool exists)
{
    if (exists)
        replica_kv_batch_put(&store->batch, key->bytes, key->n, "", 0);
    else
        replica_kv_batch_delete(&store->batch, key->bytes, key->n);
}

static void put_value(struct store *store, const struct store_key *key)
{
    if (store->value.failed)
        store->batch.failed = true;
    else
        replica_kv_batch_put(&store->batch, key->bytes, key->n, store->value.data, store->value.size);
}

static void pack_numbers(struct replica_buffer *out, const uint64_t *numbers, size_t n)
{
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_uint(out, numbers[i]);
}

static bool unpack_numbers(struct replica_pack_reader *reader, uint64_t *ret_numbers, size_t n)
{
    size_t found = 0;
    replica_pack_read_array(reader, n, &found);
    for (size_t i = 0; i < n; i++)
        replica_pack_read_uint(reader, UINT64_MAX, &ret_numbers[i]);
    return !reader->failed && found == n;
}

void store_record_put_numbers(struct store *store, const struct store_key *key, const uint64_t *numbers,
                              size_t n)
{
    replica_buffer_clear(&store->value);
    pack_numbers(&store->value, numbers, n);
    put_value(store, key);
}

int store_record_read_numbers(const uint8_t *value, size_t size, uint64_t *ret_numbers, size_t n)
{
    struct replica_pack_reader reader;
    replica_pack_reader_init(&reader, value, size);
    return unpack_numbers(&reader, ret_numbers, n) && replica_pack_reader_finish(&reader) == 0
               ? 0
               : REPLICA_E_CORRUPT;
}

int store_record_each(struct store *store, const struct store_key *prefix, size_t more,
                      store_record_visit *visit, void *context)
{
    struct replica_scan scan = REPLICA_SCAN(store->options.log, prefix->bytes, prefix->n);
    while (replica_scan_next(&scan))
        if (scan.rest_n == more)
            scan.rv = visit(context, scan.rest, scan.value, scan.value_n);
    return replica_scan_end(&scan);
}

int store_record_next(struct store *store, enum store_tag tag, const struct replica_content_id *after,
                      struct replica_content_id *ret_id)
{
    struct store_key from = store_key(tag, after);
    store_key_number(&from, 0, 1);
    struct replica_scan scan =
        REPLICA_SCAN(store->options.log, from.bytes, 2, .from = from.bytes, .from_n = from.n);
    if (replica_scan_next(&scan) && scan.rest_n == REPLICA_CONTENT_ID_SIZE)
        replica_content_id_decode(scan.rest, ret_id);
    else if (scan.rv == 0)
        scan.rv = scan.key == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_CORRUPT;
    return replica_scan_end(&scan);
}

int store_record_commit(struct store *store, int code)
{
    const struct store_totals *totals = &store->totals;
    const struct store_key key = store_key(STORE_TAG_TOTALS, NULL);
    const uint64_t numbers[TOTALS_NUMBERS] = {totals->count, totals->bytes, totals->next_file, totals->pack,
                                              totals->last_draft};
    int rv = store->failed;
    if (store->batch.count == 0 && !store->batch.failed)
        return code;
    if (!store->has_lost_batch) {
        store_record_put_numbers(store, &key, numbers, TOTALS_NUMBERS);
        rv = replica_kv_write(store->options.log, &store->batch);
    }
    replica_kv_batch_clear(&store->batch);
    store->has_lost_batch = rv != 0;
    if (store->failed == 0)
        store->failed = rv;
    return code != 0 ? code : rv;
}

int store_record_load_totals(struct store *store)
{
    const struct store_key key = store_key(STORE_TAG_TOTALS, NULL);
    uint64_t numbers[TOTALS_NUMBERS];
    int rv = store_record_get(store, &key);
    if (rv == REPLICA_E_NOTFOUND) {
        store->totals = (struct store_totals){.next_file = 1};
        return 0;
    }
    if (rv == 0)
        rv = store_record_read_numbers(store->value.data, store->value.size, numbers, TOTALS_NUMBERS);
    if (rv != 0)
        return rv;
    store->totals = (struct store_totals){numbers[0], numbers[1], numbers[2], numbers[3], numbers[4]};
    return store->totals.next_file > store->totals.pack ? 0 : REPLICA_E_CORRUPT;
}

/* Heads and maps */

static void pack_head(struct replica_buffer *out, const struct store_head *head)
{
    const uint64_t numbers[HEAD_NUMBERS] = {head->state,        head->own,      head->inode,  head->mtime_ns,
                                            head->has_checksum, head->checksum, head->known,  head->unknown,
                                            head->missing,      head->stored,   head->foreign};
    pack_numbers(out, numbers, HEAD_NUMBERS);
}

static int unpack_head(struct replica_pack_reader *reader, uint64_t length, struct store_head *ret_head)
{
    uint64_t n[HEAD_NUMBERS];
    struct store_head head;
    if (!unpack_numbers(reader, n, HEAD_NUMBERS) || n[0] < REPLICA_CONTENTS_PARTIAL ||
        n[0] > REPLICA_CONTENTS_COMPLETE)
        return REPLICA_E_CORRUPT;
    head = (struct store_head){
        (enum replica_contents_state)n[0], n[1], n[2], n[3], n[4] != 0, n[5], n[6], n[7], n[8], n[9], n[10]};
    if (head.known > length || head.unknown > length - head.known || head.missing > head.known ||
        head.stored > head.known - head.missing || head.foreign > head.stored ||
        (head.state >= REPLICA_CONTENTS_FILLED && head.known - head.missing != length))
        return REPLICA_E_CORRUPT;
    *ret_head = head;
    return 0;
}

static bool is_same_run(const struct store_place *a, const struct store_place *b)
{
    return a->file == b->file && ((a->flags ^ b->flags) & RECORDED_FLAGS) == 0;
}

static void pack_runs(struct replica_buffer *out, const struct store_page *page)
{
    for (uint32_t first = 0, end = 1; first < page->n; first = end++) {
        const struct store_place *place = &page->places[first];
        while (end < page->n && is_same_run(place, &page->places[end]))
            end++;
        pack_numbers(out,
                     (uint64_t[]){end - first, place->flags & RECORDED_FLAGS, place->file, place->offset},
                     RUN_NUMBERS);
    }
}

static bool is_valid_place(uint64_t flags, uint64_t file, uint64_t offset, uint64_t length)
{
    if (file == 0)
        return (flags == 0 || flags == STORE_HOLE) && offset == 0;
    if ((flags & ~(uint64_t)STORE_UNSYNCED) == STORE_PACKED)
        return length <= REPLICA_CHUNK_SIZE && offset <= UINT32_MAX;
    return (flags & ~(uint64_t)STORE_UNSYNCED) == 0 && offset == 0;
}

static int unpack_runs(struct replica_pack_reader *reader, uint64_t length, uint32_t n,
                       struct store_place *ret_places)
{
    for (uint32_t i = 0; i < n;) {
        uint64_t run[RUN_NUMBERS];
        if (!unpack_numbers(reader, run, RUN_NUMBERS) || run[0] == 0 || run[0] > n - i ||
            !is_valid_place(run[1], run[2], run[3], length))
            return REPLICA_E_CORRUPT;
        while (run[0]-- > 0)
            ret_places[i++] = (struct store_place){run[2], (uint32_t)run[3], (uint8_t)run[1]};
    }
    return replica_pack_reader_finish(reader) == 0 ? 0 : REPLICA_E_CORRUPT;
}

/* A step costs a tenth of a seek, and a seek much less than a get, which verifies a whole block each time. */
#define HEAD_STEPS_MAX 12

static int compare_at(struct replica_kv_cursor *cursor, const struct store_key *key)
{
    const uint8_t *at;
    size_t n;
    if (!replica_kv_cursor_valid(cursor))
        return 1;
    replica_kv_cursor_key(cursor, &at, &n);
    return replica_bytes_compare(at, n, key->bytes, key->n);
}

enum replica_contents_state store_record_seek_state(struct replica_kv_cursor *cursor, bool is_first,
                                                    const struct replica_content_id *id)
{
    const struct store_key key = map_key(id, 0);
    struct store_head head = {.state = REPLICA_CONTENTS_ABSENT};
    struct replica_pack_reader reader;
    const uint8_t *value;
    size_t n;
    for (size_t steps = 0; !is_first && steps < HEAD_STEPS_MAX && compare_at(cursor, &key) < 0; steps++)
        replica_kv_cursor_next(cursor);
    if (is_first || compare_at(cursor, &key) < 0)
        replica_kv_cursor_seek(cursor, key.bytes, key.n);
    if (compare_at(cursor, &key) != 0)
        return REPLICA_CONTENTS_ABSENT;
    replica_kv_cursor_value(cursor, &value, &n);
    replica_pack_reader_init(&reader, value, n);
    return unpack_head(&reader, id->length, &head) == 0 ? head.state : REPLICA_CONTENTS_ABSENT;
}

int store_record_read_head(struct store *store, const struct replica_content_id *id,
                           struct replica_buffer *value, struct store_head *ret_head)
{
    const struct store_key key = map_key(id, 0);
    struct replica_pack_reader reader;
    const int rv = replica_kv_get(store->options.log, key.bytes, key.n, value);
    *ret_head = (struct store_head){.state = REPLICA_CONTENTS_ABSENT};
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    replica_pack_reader_init(&reader, value->data, value->size);
    return unpack_head(&reader, id->length, ret_head);
}

int store_record_read_places(struct store *store, const struct replica_content_id *id, uint32_t page,
                             struct store_place *ret_places)
{
    const struct store_key key = map_key(id, page);
    struct replica_pack_reader reader;
    struct store_head head;
    int rv = store_record_get(store, &key);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_ABSENT : rv;
    replica_pack_reader_init(&reader, store->value.data, store->value.size);
    if (page == 0 && (rv = unpack_head(&reader, id->length, &head)) != 0)
        return rv;
    if (replica_pack_peek(&reader) == REPLICA_PACK_END)
        return REPLICA_E_ABSENT;
    return unpack_runs(&reader, id->length, replica_merkle_page_chunks(id->length, page), ret_places);
}

/* key: a content, followed by the number of the page unless that is 0. */
static int visit_uses(const uint8_t *key, size_t key_n, struct replica_pack_reader *value,
                      store_record_use_visit *visit, void *context)
{
    struct store_place places[REPLICA_PAGE_CHUNKS];
    struct store_head head = {.own = 0};
    struct replica_content_id id;
    uint32_t page = 0, chunks;
    int rv;
    replica_content_id_decode(key, &id);
    for (size_t i = REPLICA_CONTENT_ID_SIZE; i < key_n; i++)
        page = page << 8 | key[i];
    if (id.length > REPLICA_CONTENT_SIZE_MAX || page >= replica_merkle_pages(id.length) ||
        (page == 0 && unpack_head(value, id.length, &head) != 0))
        return REPLICA_E_CORRUPT;
    chunks = replica_pack_peek(value) == REPLICA_PACK_END ? 0 : replica_merkle_page_chunks(id.length, page);
    rv = unpack_runs(value, id.length, chunks, places);
    if (rv == 0 && head.own != 0)
        rv = visit(context, head.own, 0, STORE_WHOLE_FILE);
    for (uint32_t i = 0, chunk = page * REPLICA_PAGE_CHUNKS; rv == 0 && i < chunks; i++, chunk++)
        if (places[i].file != 0)
            rv = visit(context, places[i].file, places[i].offset + chunk * REPLICA_CHUNK_SIZE,
                       replica_merkle_chunk_size(id.length, chunk));
    return rv;
}

int store_record_each_use(struct store *store, store_record_use_visit *visit, void *context)
{
    const struct store_key prefixes[] = {store_key(STORE_TAG_MAP, NULL), store_key(STORE_TAG_HEAD, NULL)};
    struct replica_scan scan =
        REPLICA_SCAN(store->options.log, NULL, prefixes[0].n, .rest_min = REPLICA_CONTENT_ID_SIZE);
    for (size_t i = 0; i < 2; i++) { /* One scan sees both kinds of records at the same moment. */
        scan.prefix = prefixes[i].bytes;
        replica_scan_seek(&scan, scan.prefix, scan.prefix_n);
        while (replica_scan_next(&scan)) {
            struct replica_pack_reader value = {.data = scan.value, .size = scan.value_n};
            scan.rv = visit_uses(scan.rest, scan.rest_n, &value, visit, context);
        }
    }
    return replica_scan_end(&scan);
}

/* An origin content of one chunk has a record of that chunk's id, because its root is not that id. */
static bool has_ids(const struct replica_content_id *id, struct replica_piece piece, size_t *ret_size)
{
    if (contents_tree_shape(id, piece, ret_size))
        return true;
    *ret_size = REPLICA_HASH_SIZE;
    return replica_contents_origin_is(id) && piece.kind == REPLICA_PIECE_PAGE && piece.index == 0;
}

int store_record_read_ids(struct store *store, const struct replica_content_id *id,
                          struct replica_piece piece)
{
    const struct store_key key = store_record_ids_key(id, piece);
    size_t size;
    const int rv = store_record_get(store, &key);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_ABSENT : rv;
    return has_ids(id, piece, &size) && store->value.size == size ? 0 : REPLICA_E_CORRUPT;
}

void store_record_put_ids(struct store *store, const struct replica_content_id *id,
                          struct replica_piece piece, const struct replica_hash *ids)
{
    const struct store_key key = store_record_ids_key(id, piece);
    size_t size;
    if (!has_ids(id, piece, &size))
        return;
    if (ids != NULL)
        replica_kv_batch_put(&store->batch, key.bytes, key.n, ids, size);
    else
        store_record_set(store, &key, false);
}

/* Items */

static void set_flag(struct store *store, const struct store_item *item, enum store_tag tag, bool *flag,
                     bool value)
{
    const struct store_key key = store_key(tag, &item->id);
    if (*flag != value)
        store_record_set(store, &key, value);
    *flag = value;
}

void store_record_mark(struct store *store, struct store_item *item, bool is_marked)
{
    set_flag(store, item, STORE_TAG_MARK, &item->is_marked, is_marked);
}

static void save_page(struct store *store, const struct store_item *item, uint32_t index)
{
    const struct store_key key = map_key(&item->id, index);
    struct store_page *page = item->pages[index];
    replica_buffer_clear(&store->value);
    if (index == 0)
        pack_head(&store->value, &item->head);
    if (page != NULL) {
        pack_runs(&store->value, page);
        if (replica_contents_origin_is(&item->id) && (page->is_changed || !item->is_recorded))
            store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_PAGE, index},
                                 page->ids);
        page->is_changed = false;
    }
    put_value(store, &key);
}

int store_record_save(struct store *store, struct store_item *item)
{
    struct store_page *first;
    int rv = store_item_page(store, item, 0, &first);
    assert(item->head.state != REPLICA_CONTENTS_ABSENT);
    if (rv == 0 || rv == REPLICA_E_ABSENT)
        rv = store_file_account(store, item);
    if (rv != 0) { /* The batch may release space that the recorded map still refers to. */
        store->batch.failed = true;
        return rv;
    }
    for (uint32_t i = 0; i < replica_merkle_pages(item->id.length); i++)
        if (i == 0 || (item->pages[i] != NULL && item->pages[i]->is_changed))
            save_page(store, item, i);
    store_checksums_save(store, item);
    store_provenance_save(store, item);
    set_flag(store, item, STORE_TAG_SCATTERED, &item->is_listed,
             item->head.foreign > 0 && item->id.length > REPLICA_CHUNK_SIZE);
    store->totals.count += !item->is_recorded;
    item->is_recorded = true;
    return 0;
}

int store_record_finish(struct store *store, struct store_item *item, int code)
{
    const int rv = store_record_save(store, item);
    return store_record_commit(store, code != 0 ? code : rv);
}

void store_record_delete(struct store *store, struct store_item *item)
{
    if (!item->is_recorded)
        return;
    for (uint32_t page = 0; page < replica_merkle_pages(item->id.length); page++) {
        const struct store_key key = map_key(&item->id, page);
        store_record_set(store, &key, false);
        store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_PAGE, page}, NULL);
    }
    store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, NULL);
    if (item->id.length > REPLICA_CHUNK_SIZE)
        replica_sketch_save(&store->batch, &item->id, NULL);
    store_checksums_delete(store, item);
    store_provenance_delete(store, item);
    set_flag(store, item, STORE_TAG_SCATTERED, &item->is_listed, false);
    store_record_mark(store, item, false);
    store->totals.count -= store->totals.count > 0;
    item->is_recorded = false;
}
