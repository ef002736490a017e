/* Open files that grow: the proof that a new version only appends to an old one, and the switch to the new version.
 *
 * The proof computes the content id of the new version's first bytes, and compares it with the old id. The new version's
 * Merkle tree has the ids of all full pages and chunks before the old end, so only the chunk with the old end is hashed.
 * No data of the old version is needed. */
#include "fs/files/file_grow.h"
#include "fs/files/files_internal.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/origin.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Replaces the id of a subtree by the id of its parent. The piece lists the parent's children, of which the subtree is
 * the one at `index`, and counts as the last. */
static int fold_with_elders(struct replica_contents *contents, const struct replica_content_id *content,
                            struct replica_piece piece, uint32_t index, struct replica_hash *hash)
{
    struct replica_buffer ids;
    int rv;
    if (index == 0)
        return 0;
    replica_buffer_init(&ids);
    rv = replica_contents_read_piece(contents, content, piece, &ids);
    if (rv == 0) {
        assert(index < ids.size / sizeof *hash);
        memcpy(ids.data + index * sizeof *hash, hash, sizeof *hash);
        replica_merkle_fold((const struct replica_hash *)(const void *)ids.data, index + 1, hash);
    }
    replica_buffer_close(&ids);
    return rv;
}

/* last: the bytes of the prefix in its last chunk. */
static int hash_prefix(struct replica_contents *contents, const struct replica_content_id *content,
                       uint32_t chunk, const uint8_t *last, size_t n, struct replica_hash *ret_hash)
{
    const uint32_t page = chunk / REPLICA_PAGE_CHUNKS;
    int rv;
    replica_merkle_chunk(last, n, ret_hash);
    rv = fold_with_elders(contents, content, (struct replica_piece){REPLICA_PIECE_PAGE, page},
                          chunk % REPLICA_PAGE_CHUNKS, ret_hash);
    return rv != 0 ? rv
                   : fold_with_elders(contents, content, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, page,
                                      ret_hash);
}

static int read_exactly(const struct file_version *version, uint8_t *data, size_t n, uint64_t offset)
{
    size_t read = 0;
    if (version->source == FILE_CONTENT)
        return replica_contents_read(version->files->contents, replica_contents_reader_id(version->reader),
                                     offset, data, n, &read);
    memcpy(data, version->bytes + offset, n);
    return 0;
}

static int compare_prefix(const struct file_version *version, const struct replica_blob *prefix,
                          uint64_t size)
{
    const uint32_t chunk = (uint32_t)((size - 1) / REPLICA_CHUNK_SIZE);
    const size_t n = (size_t)(size - chunk * REPLICA_CHUNK_SIZE);
    uint8_t *last = malloc(n);
    struct replica_hash hash;
    int rv = last == NULL ? REPLICA_E_NOMEM : read_exactly(version, last, n, chunk * REPLICA_CHUNK_SIZE);
    if (rv == 0 && prefix->kind == REPLICA_BLOB_INLINE) {
        rv = memcmp(last, prefix->data, n) == 0 ? 0 : REPLICA_E_MISMATCH;
    } else if (rv == 0) {
        rv = hash_prefix(version->files->contents,
                         version->source == FILE_CONTENT ? replica_contents_reader_id(version->reader) : NULL,
                         chunk, last, n, &hash);
        if (rv == 0 && memcmp(hash.bytes, prefix->content.root, sizeof hash.bytes) != 0)
            rv = REPLICA_E_MISMATCH;
    }
    free(last);
    return rv;
}

int node_file_grow_prove(struct node_file *longer, const struct replica_blob *prefix)
{
    const uint64_t size = prefix->kind == REPLICA_BLOB_INLINE ? prefix->size : prefix->content.length;
    struct file_version *version = files_version(longer);
    int rv = 0;
    assert(prefix->kind != REPLICA_BLOB_DRAFT);
    if (version->source == FILE_DRAFT || version->size <= size ||
        (version->source == FILE_CONTENT &&
         replica_contents_origin_is(replica_contents_reader_id(version->reader))))
        rv = REPLICA_E_MISMATCH;
    else if (size > 0)
        rv = compare_prefix(version, prefix, size);
    files_version_release(version);
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_CORRUPT ? REPLICA_E_AGAIN : rv;
}

bool node_file_grow(struct node_file *file, struct node_file *longer)
{
    struct file_version *before, *version;
    assert(node_loop_is_here(file->files->loop));
    if (file->begins.n > 0 || atomic_load(&file->writing))
        return false;
    version = files_version(longer);
    pthread_mutex_lock(&file->lock);
    before = file->version;
    file->version = version;
    file->unreported = (struct file_chunks){0, 0};
    pthread_mutex_unlock(&file->lock);
    files_version_release(before);
    return true;
}
