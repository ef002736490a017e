/* Chunks that lie in the files of other contents.
 *
 * Where a file was changed in part, the new content's own file has the chunks that are new, and is sparse.
 * The others lie in the files of *lenders*: contents that have the same chunk at the same place. Each is
 * named directly, whoever it was borrowed from, so there are no chains: a chunk is always one file away.
 *
 *   Co content             what it borrows: its lenders, and for each chunk whose file has it
 *   Cu lender, content     the same, to be found from the lender
 *   Ch lender              it is no content here any more, but its file stays for as long as it has chunks
 *                          of others
 *
 * Nobody ever changes such a file, and the one that takes its place, when a content is put together or comes
 * again, has the same bytes. So whoever borrows need not know which of them is there. */
#include "contents/files.h"

#include "replica/error.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Of a content as large as this, what is known of its chunks fits into a record (512 GiB) */
#define CHUNKS_MAX (512u << 10)

/* What the lenders' files take at most beside what is wanted of them: a quarter of the content. It stays on
 * the disk when their own contents go. */
#define SPARE_MAX(length) ((length) / 4)

/* So many are left when some have to go: the next changes find places. */
#define LENDERS_FEW (FILES_LENDERS_MAX / 2)

#define LENDER_KEY_SIZE (FILES_KEY_SIZE + REPLICA_CONTENT_ID_SIZE)

/* Records */

static void make_lender_key(uint8_t key[LENDER_KEY_SIZE], const struct replica_content_id *lender,
                            const struct replica_content_id *id)
{
    replica_content_id_encode(id, key + files_index_key(key, 'u', lender));
}

static struct files_lent *make_lent(uint32_t chunks)
{
    struct files_lent *lent = calloc(1, sizeof *lent + chunks);
    if (lent != NULL)
        lent->chunks = chunks;
    return lent;
}

/* u8: how many lenders; their ids; a byte for each chunk. */
void files_lent_put(struct replica_kv_batch *batch, const struct replica_content_id *id,
                    const struct files_lent *lent)
{
    uint8_t key[LENDER_KEY_SIZE], lenders[1 + FILES_LENDERS_MAX * REPLICA_CONTENT_ID_SIZE];
    size_t head = 1 + lent->lenders_n * (size_t)REPLICA_CONTENT_ID_SIZE;
    uint8_t *value = malloc(head + lent->chunks);
    assert(lent->lenders_n > 0); /* else it is read as damaged */
    assert(lent->lenders_n <= FILES_LENDERS_MAX);
    if (value == NULL) {
        batch->failed = true;
        return;
    }
    lenders[0] = (uint8_t)lent->lenders_n;
    for (uint32_t i = 0; i < lent->lenders_n; i++)
        replica_content_id_encode(&lent->lenders[i], lenders + 1 + i * REPLICA_CONTENT_ID_SIZE);
    memcpy(value, lenders, head);
    memcpy(value + head, lent->from, lent->chunks);
    replica_kv_batch_put(batch, key, files_index_key(key, 'o', id), value, head + lent->chunks);
    free(value);
}

static int decode(const struct replica_buffer *value, uint32_t chunks, struct files_lent **ret_lent)
{
    uint32_t n = value->size == 0 ? 0 : value->data[0];
    size_t head = 1 + n * (size_t)REPLICA_CONTENT_ID_SIZE;
    struct files_lent *lent;
    if (n == 0 || n > FILES_LENDERS_MAX || value->size != head + chunks)
        return REPLICA_E_CORRUPT;
    for (uint32_t i = 0; i < chunks; i++)
        if (value->data[head + i] > n)
            return REPLICA_E_CORRUPT;
    lent = make_lent(chunks);
    if (lent == NULL)
        return REPLICA_E_NOMEM;
    lent->lenders_n = n;
    for (uint32_t i = 0; i < n; i++)
        replica_content_id_decode(value->data + 1 + i * REPLICA_CONTENT_ID_SIZE, &lent->lenders[i]);
    memcpy(lent->from, value->data + head, chunks);
    *ret_lent = lent;
    return 0;
}

int files_lent_get(struct files *files, const struct replica_content_id *id, struct files_lent **ret_lent)
{
    uint8_t key[LENDER_KEY_SIZE];
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(files->log, key, files_index_key(key, 'o', id), &value);
    if (rv == 0)
        rv = decode(&value, replica_merkle_chunks(id->length), ret_lent);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
}

void files_lent_note(struct replica_kv_batch *batch, const struct replica_content_id *id,
                     const struct files_lent *lent)
{
    uint8_t key[LENDER_KEY_SIZE];
    assert(lent->lenders_n > 0);
    for (uint32_t i = 0; i < lent->lenders_n; i++) {
        make_lender_key(key, &lent->lenders[i], id);
        replica_kv_batch_put(batch, key, sizeof key, "", 0);
    }
}

struct files_lent *files_lent_copy(const struct files_lent *lent)
{
    struct files_lent *copy = malloc(sizeof *copy + lent->chunks);
    if (copy != NULL)
        memcpy(copy, lent, sizeof *copy + lent->chunks);
    return copy;
}

uint64_t files_lent_bytes(const struct files_lent *lent, const struct replica_content_id *id)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; lent != NULL && i < lent->chunks; i++)
        bytes += lent->from[i] == 0 ? 0 : replica_merkle_chunk_size(id->length, i);
    return bytes;
}

uint64_t files_lent_page_bytes(const struct files_lent *lent, const struct replica_content_id *id,
                               uint32_t page)
{
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(id->length, page);
    uint64_t bytes = 0;
    for (uint32_t i = first; lent != NULL && i < first + n; i++)
        bytes += lent->from[i] == 0 ? 0 : replica_merkle_chunk_size(id->length, i);
    return bytes;
}

/* The end of lending */

static bool names(const struct files_lent *lent, const struct replica_content_id *lender)
{
    for (uint32_t i = 0; lent != NULL && i < lent->lenders_n; i++)
        if (replica_content_id_equal(&lent->lenders[i], lender))
            return true;
    return false;
}

/* To a complete content other than except (NULL: to any). */
static int lends_to_complete(struct files *files, const struct replica_content_id *lender,
                             const struct replica_content_id *except, bool *ret_lends)
{
    uint8_t prefix[LENDER_KEY_SIZE], other[LENDER_KEY_SIZE];
    size_t n = files_index_key(prefix, 'u', lender), key_n;
    struct replica_kv_cursor *cursor;
    const uint8_t *key;
    int rv = replica_kv_cursor_open(files->log, &cursor);
    *ret_lends = false;
    if (rv != 0)
        return rv;
    if (except != NULL)
        make_lender_key(other, lender, except);
    for (replica_kv_cursor_seek(cursor, prefix, n);
         !*ret_lends && replica_kv_cursor_within(cursor, prefix, n, 1, &key, &key_n);
         replica_kv_cursor_next(cursor))
        *ret_lends = except == NULL || key_n != sizeof other || memcmp(key, other, key_n) != 0;
    return replica_kv_cursor_close(&cursor);
}

/* Except to one that is complete (NULL: to anybody). Those that are not complete have no record `Cu`. */
static int lends(struct files *files, const struct replica_content_id *lender,
                 const struct replica_content_id *except, bool *ret_lends)
{
    assert(files_is_locked(files)); /* whoever is not complete is found in the table only */
    *ret_lends = false;
    for (size_t i = 0; i < FILES_TABLE_SIZE && !*ret_lends; i++)
        for (const struct files_item *item = files->table[i]; item != NULL && !*ret_lends; item = item->next)
            *ret_lends = names(item->lent, lender);
    return *ret_lends ? 0 : lends_to_complete(files, lender, except, ret_lends);
}

bool files_lent_keeps_a_file(struct files *files, const struct files_item *item)
{
    for (uint32_t i = 0; item->lent != NULL && i < item->lent->lenders_n; i++) {
        struct files_place place;
        bool needed;
        if (files_index_kept_get(files, &item->lent->lenders[i], &place) == 0 &&
            lends_to_complete(files, &item->lent->lenders[i], NULL, &needed) == 0 && !needed)
            return true;
    }
    return false;
}

int files_lent_to_others(struct files *files, const struct replica_content_id *id, bool *ret_lends)
{
    return lends(files, id, NULL, ret_lends);
}

/* If it only stayed for who borrows nothing any more. */
static int let_lender_go(struct files *files, struct replica_kv_batch *batch,
                         const struct replica_content_id *lender, const struct replica_content_id *except)
{
    struct files_release release = {.id = *lender, .complete = true};
    bool needed = false;
    int rv = files_index_kept_get(files, lender, &release.place);
    if (rv == 0)
        rv = lends(files, lender, except, &needed);
    if (rv != 0 || needed)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    files_index_kept_delete(batch, lender);
    files_index_going_put(batch, lender, &release.place);
    files->totals.bytes -=
        release.place.stored < files->totals.bytes ? release.place.stored : files->totals.bytes;
    files_index_totals_put(files, batch);
    (void)files_sync_release(files, &release); /* without memory when the store is opened next */
    return 0;
}

int files_lent_delete(struct files *files, struct replica_kv_batch *batch,
                      const struct replica_content_id *id)
{
    uint8_t key[LENDER_KEY_SIZE];
    struct files_lent *lent;
    int rv = files_lent_get(files, id, &lent);
    if (rv != 0)
        return rv == REPLICA_E_CORRUPT ? 0 : rv; /* nobody can tell what it was */
    replica_kv_batch_delete(batch, key, files_index_key(key, 'o', id));
    for (uint32_t i = 0; i < lent->lenders_n && rv == 0; i++) {
        make_lender_key(key, &lent->lenders[i], id);
        replica_kv_batch_delete(batch, key, sizeof key);
        rv = let_lender_go(files, batch, &lent->lenders[i], id);
    }
    free(lent);
    return rv;
}

void files_lent_forget(struct replica_kv_batch *batch, const struct replica_content_id *id)
{
    uint8_t key[LENDER_KEY_SIZE];
    replica_kv_batch_delete(batch, key, files_index_key(key, 'o', id));
}

/* A lender that nobody could let go of here is found by the next open. */
void files_lent_set(struct files *files, struct files_item *item, struct files_lent *lent)
{
    struct files_lent *before = item->lent;
    struct replica_kv_batch batch;
    assert(files_is_locked(files));
    item->lent = lent;
    if (before == NULL)
        return;
    replica_kv_batch_init(&batch);
    for (uint32_t i = 0; i < before->lenders_n; i++)
        (void)let_lender_go(files, &batch, &before->lenders[i], NULL);
    if (batch.count > 0)
        (void)replica_kv_write(files->log, &batch);
    replica_kv_batch_close(&batch);
    free(before);
}

int files_lent_recover(struct files *files)
{
    struct replica_content_id id, *after = NULL;
    struct replica_kv_batch batch;
    struct files_place place;
    int rv;
    replica_kv_batch_init(&batch);
    while ((rv = files_index_kept_next(files, after, &id, &place)) == 0 &&
           (rv = let_lender_go(files, &batch, &id, NULL)) == 0)
        after = &id;
    if (rv == REPLICA_E_NOTFOUND)
        rv = replica_kv_write(files->log, &batch);
    replica_kv_batch_close(&batch);
    return rv;
}

/* Borrowing */

/* The file is there, and nobody touched it since its bytes were verified. *bytes grows by what it takes. */
static int check_lender(struct files *files, const struct replica_content_id *lender, uint64_t *bytes)
{
    struct files_place place, now = {.packed = false};
    char name[FILES_NAME_MAX];
    struct stat status;
    int rv = files_index_get(files, lender, &place);
    if (rv == REPLICA_E_NOTFOUND)
        rv = files_index_kept_get(files, lender, &place);
    if (rv != 0 || place.packed)
        return rv == 0 || rv == REPLICA_E_NOTFOUND ? REPLICA_E_REFUSED : rv;
    files_whole_name(lender, name);
    if (fstatat(files->whole, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return REPLICA_E_REFUSED;
    files_facts(&status, &now);
    *bytes += place.stored;
    return files_same_place(&now, &place) && (uint64_t)status.st_size == lender->length ? 0
                                                                                        : REPLICA_E_REFUSED;
}

/* The number of a lender, which may be a new one; 0: there are too many. */
static uint8_t number_of(struct files_lent *lent, const struct replica_content_id *lender)
{
    for (uint32_t i = 0; i < lent->lenders_n; i++)
        if (replica_content_id_equal(&lent->lenders[i], lender))
            return (uint8_t)(i + 1);
    if (lent->lenders_n == FILES_LENDERS_MAX)
        return 0;
    lent->lenders[lent->lenders_n++] = *lender;
    return (uint8_t)lent->lenders_n;
}

static bool is_wanted(const struct files_borrowing *borrowing, uint32_t i)
{
    return (borrowing->shared[i / 8] & 1u << i % 8) &&
           !contents_tree_is_hole(borrowing->id, borrowing->first + i, &borrowing->ids[i]);
}

/* Of the content that is borrowed from. */
struct lending {
    struct files_lent *lent;          /* what it borrows itself; NULL: nothing */
    bool kept[FILES_LENDERS_MAX + 1]; /* of its own file, and of its lenders: whether it goes on lending */
};

/* A file that is changed again and again would lie in ever more files. So now and then a new version takes
 * over what the small ones have, and borrows from the large ones only: smaller ones than what it takes over
 * go, too. So a chunk is copied a few times, however many changes there are, and never all of them at
 * once. */
static void choose(struct lending *lending, uint64_t stored)
{
    const struct files_lent *lent = lending->lent;
    uint64_t chunks[FILES_LENDERS_MAX + 1] = {(stored + REPLICA_CHUNK_SIZE - 1) / REPLICA_CHUNK_SIZE},
                                        taken = 1;
    size_t n = 0;
    for (uint32_t i = 0; lent != NULL && i < lent->chunks; i++)
        chunks[lent->from[i]] += lent->from[i] != 0;
    for (size_t i = 0; i <= FILES_LENDERS_MAX; i++) {
        lending->kept[i] = chunks[i] > 0;
        n += lending->kept[i];
    }
    if (n <= FILES_LENDERS_MAX)
        return;
    for (; n > 1; n--) {
        size_t least = SIZE_MAX;
        for (size_t i = 0; i <= FILES_LENDERS_MAX; i++)
            if (lending->kept[i] && (least == SIZE_MAX || chunks[i] < chunks[least]))
                least = i;
        if (n <= LENDERS_FEW && chunks[least] > taken)
            return;
        lending->kept[least] = false;
        taken += chunks[least];
    }
}

/* Errors: REFUSED (it is not complete), IO, NOMEM. */
static int find_lending(struct files *files, const struct replica_content_id *from,
                        struct lending *ret_lending)
{
    struct files_place place;
    int rv = files_index_get(files, from, &place);
    *ret_lending = (struct lending){.lent = NULL};
    if (rv == 0 && place.borrows)
        rv = files_lent_get(files, from, &ret_lending->lent);
    if (rv == 0)
        choose(ret_lending, place.stored);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CORRUPT ? REPLICA_E_REFUSED : rv;
}

int files_lent_borrow_less(struct files *files, const struct files_borrowing *borrowing, uint8_t *shared)
{
    struct lending lending;
    int rv = find_lending(files, borrowing->from, &lending);
    for (uint32_t i = 0; rv == 0 && lending.lent != NULL && i < borrowing->n && i < lending.lent->chunks; i++)
        if (!lending.kept[lending.lent->from[i]])
            shared[i / 8] &= (uint8_t) ~(1u << i % 8);
    free(lending.lent);
    return rv == REPLICA_E_REFUSED ? 0 : rv; /* who borrows hears that */
}

static int take(const struct files_borrowing *borrowing, const struct lending *lending,
                struct files_lent *lent)
{
    const struct files_lent *theirs = lending->lent;
    uint8_t numbers[FILES_LENDERS_MAX + 1] = {0};
    assert(borrowing->first + borrowing->n <= lent->chunks);
    for (uint32_t i = 0; i < borrowing->n; i++) {
        uint32_t chunk = borrowing->first + i;
        uint8_t from;
        lent->from[chunk] = 0;
        if (!is_wanted(borrowing, i)) /* theirs may be shorter */
            continue;
        from = theirs == NULL ? 0 : theirs->from[chunk];
        if (numbers[from] == 0 && lending->kept[from])
            numbers[from] = number_of(lent, from == 0 ? borrowing->from : &theirs->lenders[from - 1]);
        if (numbers[from] == 0 && borrowing->all)
            return REPLICA_E_REFUSED;
        lent->from[chunk] = numbers[from];
    }
    return 0;
}

/* What lends itself, or was damaged, has all its bytes: others rely on them, and what it was damaged by may
 * lie in the lender's file. */
static int may_borrow(struct files *files, const struct files_borrowing *borrowing)
{
    struct files_place place;
    int rv = files_index_kept_get(files, borrowing->id, &place);
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? REPLICA_E_REFUSED : rv;
    return replica_merkle_chunks(borrowing->id->length) > CHUNKS_MAX ||
                   files_index_damaged_get(files, borrowing->id)
               ? REPLICA_E_REFUSED
               : 0;
}

static int check_lenders(struct files *files, const struct files_borrowing *borrowing,
                         const struct lending *lending)
{
    uint64_t length = borrowing->id->length, bytes = 0;
    int rv = lending->kept[0] ? check_lender(files, borrowing->from, &bytes) : 0;
    for (uint32_t i = 0; lending->lent != NULL && i < lending->lent->lenders_n && rv == 0; i++)
        if (lending->kept[i + 1])
            rv = check_lender(files, &lending->lent->lenders[i], &bytes);
    return rv == 0 && bytes > length + SPARE_MAX(length) ? REPLICA_E_REFUSED : rv;
}

int files_lent_borrow(struct files *files, const struct files_borrowing *borrowing, struct files_lent **lent)
{
    struct lending lending = {.lent = NULL};
    struct files_lent *taken = NULL;
    int rv = may_borrow(files, borrowing);
    assert(files_is_locked(files));
    if (rv == 0)
        rv = find_lending(files, borrowing->from, &lending);
    if (rv == 0)
        rv = check_lenders(files, borrowing, &lending);
    if (rv == 0) {
        taken =
            *lent == NULL ? make_lent(replica_merkle_chunks(borrowing->id->length)) : files_lent_copy(*lent);
        rv = taken == NULL ? REPLICA_E_NOMEM : take(borrowing, &lending, taken);
    }
    free(lending.lent);
    if (rv == 0 && taken->lenders_n > 0) {
        free(*lent);
        *lent = taken;
        return 0;
    }
    free(taken);
    return rv == 0 ? REPLICA_E_REFUSED : rv;
}
