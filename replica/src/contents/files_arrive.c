/* Pieces that arrive: verified, and given the space that they take. */
#include "contents/files.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Of a content that would not fit if all of it were new so many pages are looked at before it is refused: as
 * many as a fetch asks for before it asks for bytes. */
#define PAGES_JUDGED 4

/* Chunks that are read so soon that whoever brings their ids may wait: a quarter of a second on a disk of 125
 * MB/s. */
#define CHUNKS_FEW 32

static int open_partial(const struct files *files, const struct files_item *item, int flags)
{
    char name[FILES_NAME_MAX];
    files_name(&item->tree.id, name);
    return openat(files->partial, name, flags | O_CLOEXEC);
}

/* The chunk is verified; its bytes go to the partial file outside the lock. A narrow content's file is opened so that it
 * cannot be mapped: a mapped write may allocate a folio's worth of the neighbouring chunk, beyond the content's room. */
static int write_chunk(struct files *files, struct files_item *item, bool is_narrow, uint32_t chunk,
                       const void *data, size_t n)
{
    bool hole = replica_is_zero(data, n);
    int fd, rv;
    if (hole && !item->has_old)
        return 0;
    rv = files_space_check_disk(files, n);
    if (rv != 0)
        return rv;
    fd = open_partial(files, item, is_narrow ? O_WRONLY : O_RDWR);
    if (fd < 0)
        return errno == ENOENT ? REPLICA_E_ABSENT : files_errno();
    rv = replica_file_write(&item->writer, fd, data, n, chunk * REPLICA_CHUNK_SIZE);
    files_write_behind(fd, chunk * REPLICA_CHUNK_SIZE, n);
    if (close(fd) != 0 && rv == 0)
        rv = files_errno();
    return rv;
}

void files_arrive_mark_chunk(struct files_item *item, uint32_t chunk, uint64_t checksum)
{
    assert(item->state == REPLICA_CONTENTS_PARTIAL);
    assert(!contents_tree_has(
        &item->tree, (struct replica_piece){REPLICA_PIECE_CHUNK, chunk})); /* its checksum counts once */
    contents_tree_mark(&item->tree, chunk);
    if (item->lent != NULL)
        item->lent->from[chunk] = 0; /* a borrowed one is marked without this */
    if (chunk != 0 || !item->repeats)
        item->checksum += checksum;
}

/* Called and returns with the lock held; the item has a user. */
static int take_chunk(struct files *files, struct files_item *item, struct replica_piece piece,
                      const void *data, size_t n)
{
    const struct replica_hash *known = contents_tree_chunk_id(&item->tree, piece.index);
    const uint32_t gone = files_narrow_gone(item, piece.index, piece.index);
    const bool is_narrow = item->room > 0;
    struct replica_hash expected, hash;
    uint64_t checksum = 0;
    int rv = 0;
    assert(item->users > 0); /* it stays while the lock is let go of */
    assert(files_is_locked(files));
    if (known == NULL)
        return REPLICA_E_ABSENT;
    expected = *known;
    pthread_mutex_unlock(&files->lock);
    replica_merkle_chunk(data, n, &hash);
    if (memcmp(hash.bytes, expected.bytes, REPLICA_HASH_SIZE) != 0)
        rv = REPLICA_E_MISMATCH;
    else if (!item->packed) {
        checksum = replica_chunk_checksum(piece.index, data, n);
        rv = write_chunk(files, item, is_narrow, piece.index, data, n);
    }
    pthread_mutex_lock(&files->lock);
    if (item->dropped || item->state != REPLICA_CONTENTS_PARTIAL)
        return rv;
    if (rv == REPLICA_E_ABSENT) /* somebody removed its file: the chunks before this one have gone, too */
        files_drop(files, item);
    if (rv != 0 || contents_tree_has(&item->tree, piece))
        return rv;
    if (gone != files_narrow_gone(item, piece.index,
                                  piece.index)) /* another copy of it went, and these bytes with it */
        return take_chunk(files, item, piece, data, n);
    if (item->packed)
        rv = files_pack_append(files, item, data, n);
    if (rv == 0) {
        files_arrive_mark_chunk(item, piece.index, checksum);
        files_narrow_took(files, item, piece.index);
    }
    return rv;
}

bool files_arrive_was_written(int fd, const struct replica_content_id *id, uint32_t chunk)
{
    off_t at = (off_t)(chunk * REPLICA_CHUNK_SIZE), data = lseek(fd, at, SEEK_DATA);
    return data >= 0 && data < at + (off_t)replica_merkle_chunk_size(id->length, chunk);
}

/* A chunk of the page is in the old file if its hash says so. Lock held; let go while reading. */
static void take_old_chunk(struct files *files, struct files_item *item, int fd, uint32_t chunk,
                           uint8_t *bytes)
{
    struct replica_hash expected = *contents_tree_chunk_id(&item->tree, chunk), hash;
    uint32_t n = replica_merkle_chunk_size(item->tree.id.length, chunk);
    int rv;
    assert(files_is_locked(files));
    assert(item->users > 0); /* it stays while the lock is let go of */
    pthread_mutex_unlock(&files->lock);
    rv = files_read_all(fd, bytes, n, chunk * REPLICA_CHUNK_SIZE);
    if (rv == 0)
        replica_merkle_chunk(bytes, n, &hash);
    pthread_mutex_lock(&files->lock);
    if (rv == 0 && memcmp(hash.bytes, expected.bytes, REPLICA_HASH_SIZE) == 0 &&
        item->state == REPLICA_CONTENTS_PARTIAL &&
        !contents_tree_has(&item->tree, (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}))
        files_arrive_mark_chunk(item, chunk, replica_chunk_checksum(chunk, bytes, n));
}

/* Resuming: of what an earlier life wrote, a page's chunks are taken in, none unverified. What cannot be read
 * comes again. Others may write chunks of the page meanwhile. */
static void take_old_chunks(struct files *files, struct files_item *item, uint32_t page)
{
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(item->tree.id.length, page);
    uint8_t *bytes = malloc(REPLICA_CHUNK_SIZE);
    int fd = open_partial(files, item, O_RDONLY);
    for (uint32_t chunk = first; chunk < first + n && fd >= 0 && bytes != NULL && !files->searches_end;
         chunk++)
        if (!contents_tree_has(&item->tree, (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}) &&
            files_arrive_was_written(fd, &item->tree.id, chunk))
            take_old_chunk(files, item, fd, chunk, bytes);
    if (fd >= 0)
        close(fd);
    free(bytes);
}

/* Not every file system can punch. */
static int clear_chunk(int fd, const struct replica_content_id *id, uint32_t chunk)
{
    uint64_t at = chunk * REPLICA_CHUNK_SIZE;
    uint32_t n = replica_merkle_chunk_size(id->length, chunk);
    uint8_t *zeros;
    int rv;
    if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)at, (off_t)n) == 0)
        return 0;
    zeros = calloc(1, n);
    rv = zeros == NULL ? REPLICA_E_NOMEM : files_write_all(fd, zeros, n, at);
    free(zeros);
    return rv;
}

int files_arrive_punch(const struct files *files, const struct files_item *item, uint64_t offset, uint64_t n)
{
    int fd = open_partial(files, item, O_WRONLY), rv = 0;
    if (fd < 0)
        return errno == ENOENT ? REPLICA_E_ABSENT : files_errno();
    if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)n) != 0)
        rv = errno == EOPNOTSUPP ? REPLICA_E_NOSPACE : files_errno();
    close(fd);
    return rv;
}

/* Holes are present as soon as their page is known: what an earlier life left there has to go before. Lock
 * held. */
static int clear_holes(struct files *files, const struct files_item *item, uint32_t page,
                       const struct replica_hash *ids)
{
    const struct replica_content_id *id = &item->tree.id;
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(id->length, page);
    int fd = open_partial(files, item, O_WRONLY), rv = fd >= 0           ? 0
                                                       : errno == ENOENT ? REPLICA_E_ABSENT
                                                                         : files_errno();
    for (uint32_t i = 0; i < n && rv == 0; i++)
        if (contents_tree_is_hole(id, first + i, &ids[i]) && files_arrive_was_written(fd, id, first + i))
            rv = clear_chunk(fd, id, first + i);
    if (fd >= 0)
        close(fd);
    return rv;
}

/* What a page counts for while its ids are not known: the root tells which are nothing but holes. bound: of
 * its ids. */
static uint64_t counted(const struct contents_tree *tree, uint32_t page, uint64_t bound)
{
    return bound == 0 && page + 1 < tree->pages ? 0 : contents_tree_page_size(&tree->id, page);
}

/* What a content claims once ids are known: booked only when nothing can fail any more. */
struct claim {
    uint64_t bytes;
    bool unsure;
};

/* Of a content that does not fit if all of it is new. It claims what is known to be new, and the rest as soon
 * as that would fit, too. Until then only a content that is like another is waited for. */
static int claim_new(struct files *files, const struct files_item *item, uint64_t is_new, uint64_t unknown,
                     struct claim *ret_claim)
{
    const struct contents_tree *tree = &item->tree;
    const uint32_t judged = tree->pages < PAGES_JUDGED ? tree->pages : PAGES_JUDGED;
    int rv = files_space_check(files, is_new + unknown);
    *ret_claim = (struct claim){.bytes = item->claims + is_new, .unsure = rv != 0};
    if (rv == 0) {
        ret_claim->bytes += unknown;
    } else if (rv == REPLICA_E_NOSPACE && (item->lent != NULL || tree->pages_n + 1 < judged))
        rv = files_space_check(files, is_new);
    return rv;
}

/* What the content claims once these ids are known. The first ones settle all of it, a later page its own
 * part of what the root said. Errors: NOSPACE, IO. */
static int claim(struct files *files, struct files_item *item, struct replica_piece piece,
                 const struct replica_hash *ids, struct claim *ret_claim)
{
    const struct contents_tree *tree = &item->tree;
    const uint64_t bound = contents_tree_bound(&tree->id, piece, ids);
    uint64_t borrowed = 0; /* of the page: stays in other contents' files */
    uint64_t before = 0;   /* what the page counted for until now … */
    uint64_t others = 0;   /* … and all other pages */
    int rv;
    assert(files_is_locked(files));
    *ret_claim = (struct claim){.bytes = item->claims, .unsure = item->unsure};
    if (item->room > 0)
        return 0;
    if (piece.kind == REPLICA_PIECE_PAGE)
        borrowed = files_alike_borrow(files, item, piece.index, ids);
    if (piece.kind == REPLICA_PIECE_PAGE && tree->pages > 1) {
        before = counted(tree, piece.index, bound);
        if (item->unsure)
            return claim_new(files, item, bound - borrowed, contents_tree_unknown(tree) - before, ret_claim);
        others = item->claims - before;
    }
    ret_claim->bytes = others + bound - borrowed;
    rv = ret_claim->bytes > item->claims ? files_space_check(files, ret_claim->bytes - item->claims) : 0;
    if (rv == REPLICA_E_NOSPACE && piece.kind == REPLICA_PIECE_ROOT) {
        *ret_claim = (struct claim){.unsure = true}; /* most of a changed file may be here already */
        rv = 0;
    }
    return rv;
}

/* They are known, and are no holes. */
static void mark_borrowed(struct files_item *item, uint32_t page)
{
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(item->tree.id.length, page);
    for (uint32_t chunk = first; item->lent != NULL && chunk < first + n; chunk++)
        if (item->lent->from[chunk] != 0)
            contents_tree_mark(&item->tree, chunk);
}

/* Of a page whose ids are known. Until this is over all its chunks seem to be missing. */
static void look_for_chunks(struct files *files, struct files_item *item, uint32_t page)
{
    item->looking++;
    if (item->has_old)
        take_old_chunks(files, item, page);
    if (item->room == 0)
        files_alike_take(files, item, page);
    if (--item->looking == 0)
        pthread_cond_broadcast(&files->looked);
}

static void wait_for_looks(struct files *files, struct files_item *item)
{
    assert(files_is_locked(files));
    item->users++;
    while (item->looking > 0)
        pthread_cond_wait(&files->looked, &files->lock);
    files_leave(files, item);
}

/* Ids were refused again, though somebody has made space by removing what the content borrows from. That file
 * takes its space for as long as it is borrowed from, so the content begins anew without it. */
static bool gives_up_borrowing(struct files *files, struct files_item *item)
{
    char name[FILES_NAME_MAX];
    if (item->lacks == 0 || !files_lent_keeps_a_file(files, item))
        return false;
    files_name(&item->tree.id, name);
    unlinkat(files->partial, name, 0);
    files_drop(files, item);
    return true;
}

/* A content that there is no space for is refused before a byte of what these ids name is asked for. */
static int take_ids(struct files *files, struct files_item *item, struct replica_piece piece,
                    const void *data, size_t n)
{
    bool is_page = piece.kind == REPLICA_PIECE_PAGE, is_resumed = is_page && item->has_old;
    struct claim claimed = {0};
    int rv = contents_tree_verify(&item->tree, piece, data, n);
    assert(item->users > 0);
    if (rv == 0)
        rv = claim(files, item, piece, data, &claimed);
    if (rv == REPLICA_E_NOSPACE && gives_up_borrowing(files, item))
        return REPLICA_E_ABSENT;
    item->lacks = rv == REPLICA_E_NOSPACE && claimed.bytes > item->claims ? claimed.bytes - item->claims : 0;
    if (rv == 0 && is_resumed) {
        rv = clear_holes(files, item, piece.index, data);
        if (rv == REPLICA_E_ABSENT) /* somebody has removed the file: it begins anew */
            files_drop(files, item);
    }
    if (rv == 0)
        rv = contents_tree_learn(&item->tree, piece, data);
    if (rv == 0) {
        item->unsure = claimed.unsure;
        files_claim(files, item, claimed.bytes);
    }
    if (rv == 0 && is_page)
        mark_borrowed(item, piece.index);
    if (rv == 0 && is_page)
        look_for_chunks(files, item, piece.index);
    return rv;
}

int files_arrive_write(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_piece piece, const void *data, size_t n)
{
    struct files *files = files_of(contents);
    struct files_place place;
    struct files_item *item;
    int rv = 0;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    if (item == NULL || item->leftover)
        rv = item != NULL || files_index_get(files, id, &place) != 0 ? REPLICA_E_ABSENT : 0;
    else if (item->state == REPLICA_CONTENTS_PARTIAL && !contents_tree_has(&item->tree, piece)) {
        item->users++;
        rv = piece.kind == REPLICA_PIECE_CHUNK ? take_chunk(files, item, piece, data, n)
                                               : take_ids(files, item, piece, data, n);
        if (rv == 0 && !item->dropped && item->state == REPLICA_CONTENTS_PARTIAL &&
            contents_tree_is_filled(&item->tree))
            rv = files_set_filled(files, item);
        files_leave(files, item);
    } else if (item->state == REPLICA_CONTENTS_PARTIAL && piece.kind == REPLICA_PIECE_PAGE) {
        wait_for_looks(files, item); /* it comes a second time */
    }
    pthread_mutex_unlock(&files->lock);
    return rv;
}

bool replica_contents_files_arrive_slowly(struct replica_contents *contents,
                                          const struct replica_content_id *id, struct replica_piece piece,
                                          const void *ids, size_t n)
{
    struct files *files = files_of(contents);
    const struct files_item *item;
    size_t expected;
    bool slowly;
    if (piece.kind != REPLICA_PIECE_PAGE || !contents_tree_shape(id, piece, &expected) || n != expected ||
        n <= CHUNKS_FEW * REPLICA_HASH_SIZE)
        return false;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    slowly = item != NULL && item->state == REPLICA_CONTENTS_PARTIAL &&
             (item->has_old || item->looking > 0 ||
              files_alike_has(files, ids, replica_merkle_page_chunks(id->length, piece.index)));
    pthread_mutex_unlock(&files->lock);
    return slowly;
}

void replica_contents_files_end_searches(struct replica_contents *contents)
{
    struct files *files = files_of(contents);
    pthread_mutex_lock(&files->lock);
    files->searches_end = true;
    pthread_mutex_unlock(&files->lock);
}
