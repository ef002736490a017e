/* A store of format 4 in memory, with one content of each kind that the format had (docs/internals/storage-format.md, "Migration").
 * A content is described by a letter for each chunk: equal letters are equal bytes, and `0` is a hole. */
#ifndef TESTS_UNIT_OLD_STORE_H
#define TESTS_UNIT_OLD_STORE_H

#include "replica/contents_store.h"
#include "replica/disk_memory.h"
#include "replica/error.h"
#include "replica/kv_memory.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OLD_TAIL       5000 /* the size of each content's last chunk */
#define OLD_SIZE_MAX   (2 * REPLICA_CHUNK_SIZE + OLD_TAIL)
#define OLD_PATH_SIZE  128
#define OLD_LAST_DRAFT 42

enum {
    OLD_WHOLE,
    OLD_BORROWER,
    OLD_KEPT,
    OLD_ONLY_BORROWS,
    OLD_ORPHAN,
    OLD_ZEROS,
    OLD_PACKED,
    OLD_PACKED_REMOVED,
    OLD_PACKED_FILLED,
    OLD_FILLED,
    OLD_FILLED_BORROWER,
    OLD_TORN,
    OLD_REMOVED,
    OLD_ARRIVING,
    OLD_DAMAGED,
    OLD_CONTENTS
};

static const struct old_content {
    const char *chunks;
    char tag;            /* of its record; 0: none */
    bool survives;       /* the migration */
    const char *origins; /* a digit for each chunk, as in `Co`; NULL: it borrows nothing */
    int lenders[2];
} OLD[OLD_CONTENTS] = {
    [OLD_WHOLE] = {"a0b", 'i', true, NULL, {0}},
    [OLD_BORROWER] = {"a0c", 'i', true, "100", {OLD_WHOLE, OLD_ZEROS /* which it does not use */}},
    [OLD_KEPT] = {"k0l", 'h', false, NULL, {0}},
    [OLD_ONLY_BORROWS] = {"k0c", 'i', true, "102", {OLD_KEPT, OLD_BORROWER}},
    [OLD_ORPHAN] = {"k0d", 'i', true, "100", {OLD_KEPT, OLD_ZEROS}},
    [OLD_ZEROS] = {"00", 'i', true, NULL, {0}},
    [OLD_PACKED] = {"p", 'i', true, NULL, {0}},
    [OLD_PACKED_REMOVED] = {"q", 'g', false, NULL, {0}},
    [OLD_PACKED_FILLED] = {"r", 'f', true, NULL, {0}},
    [OLD_FILLED] = {"0g", 'f', true, NULL, {0}},
    [OLD_FILLED_BORROWER] = {"a0h", 'f', true, "100", {OLD_WHOLE, OLD_ZEROS}},
    [OLD_TORN] = {"0t", 'f', false, NULL, {0}},
    [OLD_REMOVED] = {"0u", 'g', false, NULL, {0}},
    [OLD_ARRIVING] = {"0v", 0, false, NULL, {0}},
    [OLD_DAMAGED] = {"0w", 'd', false, NULL, {0}},
};

struct old_store {
    struct replica_disk *disk;
    struct replica_kv *log;
    struct replica_content_id ids[OLD_CONTENTS];
    uint8_t *bytes[OLD_CONTENTS];
    struct replica_disk_status files[OLD_CONTENTS]; /* of the contents that are not packed */
    uint64_t checksums[OLD_CONTENTS];
};

/* Puts the record `C`, tag, content (NULL: none), suffix. value: NULL deletes it. */
static inline void old_put(struct replica_kv *log, char tag, const struct replica_content_id *id,
                           const void *suffix, size_t suffix_n, const void *value, size_t n)
{
    uint8_t key[2 + 2 * REPLICA_CONTENT_ID_SIZE] = {'C', (uint8_t)tag};
    const size_t head = 2 + (id != NULL ? REPLICA_CONTENT_ID_SIZE : 0u);
    struct replica_kv_batch batch;
    if (id != NULL)
        replica_content_id_encode(id, key + 2);
    memcpy(key + head, suffix, suffix_n);
    replica_kv_batch_init(&batch);
    if (value != NULL)
        replica_kv_batch_put(&batch, key, head + suffix_n, value, n);
    else
        replica_kv_batch_delete(&batch, key, head + suffix_n);
    assert(replica_kv_write(log, &batch) == 0);
    replica_kv_batch_close(&batch);
}

static inline void old_put_place(struct replica_kv *log, char tag, const struct replica_content_id *id,
                                 char kind, const uint64_t numbers[3])
{
    uint8_t value[25] = {(uint8_t)kind};
    for (size_t i = 0; i < 3; i++)
        replica_u64_encode(numbers[i], value + 1 + 8 * i);
    old_put(log, tag, id, "", 0, value, sizeof value);
}

static inline void old_path(const struct old_store *old, int which, char ret_path[OLD_PATH_SIZE])
{
    const unsigned long long length = old->ids[which].length;
    char root[2 * REPLICA_HASH_SIZE + 1];
    replica_hex_format(old->ids[which].root, REPLICA_HASH_SIZE, root);
    if (length <= REPLICA_CONTENTS_PACKED_MAX)
        snprintf(ret_path, OLD_PATH_SIZE, "packs/1001.pack");
    else if (OLD[which].tag == 'f' || OLD[which].tag == 0)
        snprintf(ret_path, OLD_PATH_SIZE, "partial/%s-%llu", root, length);
    else
        snprintf(ret_path, OLD_PATH_SIZE, "whole/%.2s/%s-%llu", root, root, length);
}

static inline int old_open_file(const struct old_store *old, int which)
{
    struct replica_disk *disk = old->disk;
    char path[OLD_PATH_SIZE], directory[OLD_PATH_SIZE];
    int handle;
    old_path(old, which, path);
    memcpy(directory, path, sizeof path);
    *strrchr(directory, '/') = '\0';
    (void)disk->ops->make_directory(disk, directory);
    assert(disk->ops->open(disk, path, REPLICA_DISK_CREATE, &handle) == 0 ||
           disk->ops->open(disk, path, REPLICA_DISK_WRITE, &handle) == 0);
    return handle;
}

static inline void old_write_packed(const struct old_store *old, int which)
{
    const uint64_t offset = (uint64_t)(which - OLD_PACKED) * OLD_TAIL;
    const int handle = old_open_file(old, which);
    assert(old->disk->ops->write(old->disk, handle, old->bytes[which], OLD_TAIL, offset) == 0);
    old->disk->ops->close(old->disk, handle);
    old_put_place(old->log, OLD[which].tag, &old->ids[which], 'p', (uint64_t[]){1001, offset, OLD_TAIL});
}

static inline void old_put_lenders(const struct old_store *old, int which)
{
    uint8_t value[1 + 2 * REPLICA_CONTENT_ID_SIZE + 3] = {2}, user[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(&old->ids[which], user);
    for (size_t i = 0; i < 2; i++) {
        replica_content_id_encode(&old->ids[OLD[which].lenders[i]], value + 1 + i * REPLICA_CONTENT_ID_SIZE);
        if (OLD[which].tag == 'i')
            old_put(old->log, 'u', &old->ids[OLD[which].lenders[i]], user, sizeof user, "", 0);
    }
    for (size_t i = 0; i < 3; i++)
        value[sizeof value - 3 + i] = (uint8_t)(OLD[which].origins[i] - '0');
    old_put(old->log, 'o', &old->ids[which], "", 0, value, sizeof value);
}

/* Returns the bytes that it stores. */
static inline uint64_t old_write_file(struct old_store *old, int which)
{
    const struct old_content *content = &OLD[which];
    struct replica_disk *disk = old->disk;
    const int handle = old_open_file(old, which);
    uint64_t stored = 0;
    assert(disk->ops->resize(disk, handle, old->ids[which].length) == 0);
    for (uint32_t i = 0; content->chunks[i] != '\0'; i++) {
        const uint32_t n = replica_merkle_chunk_size(old->ids[which].length, i);
        const uint64_t at = i * REPLICA_CHUNK_SIZE;
        if (content->chunks[i] == '0' || (content->origins != NULL && content->origins[i] != '0'))
            continue;
        assert(disk->ops->write(disk, handle, old->bytes[which] + at, which == OLD_TORN ? n / 2 : n, at) ==
               0);
        stored += n;
    }
    assert(content->tag == 'f' || disk->ops->protect(disk, handle) == 0);
    assert(disk->ops->status(disk, handle, &old->files[which]) == 0);
    disk->ops->close(disk, handle);
    return stored;
}

static inline void old_write_large(struct old_store *old, int which)
{
    const struct old_content *content = &OLD[which];
    const struct replica_content_id *id = &old->ids[which];
    const uint64_t stored = old_write_file(old, which);
    const uint32_t chunks = replica_merkle_chunks(id->length);
    struct replica_hash ids[3];
    uint8_t checksum[8];
    for (uint32_t i = 0; i < chunks; i++) {
        const uint8_t *data = old->bytes[which] + i * REPLICA_CHUNK_SIZE;
        replica_merkle_chunk(data, replica_merkle_chunk_size(id->length, i), &ids[i]);
        old->checksums[which] += replica_chunk_checksum(i, data, replica_merkle_chunk_size(id->length, i));
    }
    replica_u64_encode(old->checksums[which], checksum);
    if (content->tag != 0)
        old_put_place(old->log, content->tag, id, content->origins != NULL ? 'b' : 'w',
                      content->tag == 'f'
                          ? (uint64_t[]){0, 0, 0}
                          : (uint64_t[]){old->files[which].inode, old->files[which].mtime_ns, stored});
    if (content->origins != NULL)
        old_put_lenders(old, which);
    if (content->tag == 'i')
        old_put(old->log, 'p', id, "\0\0\0\0", 4, ids, chunks * sizeof ids[0]);
    if (content->tag == 'i' && content->origins == NULL && stored > 0)
        old_put(old->log, 's', id, "", 0, checksum, sizeof checksum);
}

static inline void old_make_bytes(struct old_store *old, int which)
{
    const char *chunks = OLD[which].chunks;
    const size_t length = (strlen(chunks) - 1) * REPLICA_CHUNK_SIZE + OLD_TAIL;
    old->bytes[which] = calloc(1, length);
    for (uint32_t i = 0; chunks[i] != '\0'; i++)
        if (chunks[i] != '0')
            memset(old->bytes[which] + i * REPLICA_CHUNK_SIZE, chunks[i],
                   replica_merkle_chunk_size(length, i));
    replica_merkle_content(old->bytes[which], length, &old->ids[which]);
}

/* Everything is durable. The store has no index of similar contents, like one of format 2. */
static inline void old_store_init(struct old_store *old)
{
    static const char *const directories[] = {"packs", "partial", "whole", "whole/ff"};
    uint8_t totals[32] = {[7] = 6 /* complete contents */, [31] = OLD_LAST_DRAFT};
    *old = (struct old_store){.disk = NULL};
    assert(replica_disk_memory_new(&old->disk) == 0 && replica_kv_memory_new(&old->log) == 0);
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++)
        assert(old->disk->ops->make_directory(old->disk, directories[i]) == 0);
    for (int which = 0; which < OLD_CONTENTS; which++)
        old_make_bytes(old, which);
    for (int which = 0; which < OLD_CONTENTS; which++)
        if (OLD[which].tag == 'd')
            old_put(old->log, 'd', &old->ids[which], "", 0, "", 0);
        else if (old->ids[which].length == OLD_TAIL)
            old_write_packed(old, which);
        else
            old_write_large(old, which);
    old_put(old->log, 'k', NULL, "\0\0\0\0\0\0\x03\xe9", 8, totals, 16);
    old_put(old->log, 't', NULL, "", 0, totals, sizeof totals);
    assert(replica_kv_sync(old->log) == 0);
    replica_disk_memory_crash(old->disk, REPLICA_DISK_MEMORY_LOSE_NOTHING, 0);
}

static inline void old_store_close(struct old_store *old)
{
    old->disk->ops->destroy(old->disk);
    replica_kv_destroy(&old->log);
    for (int which = 0; which < OLD_CONTENTS; which++)
        free(old->bytes[which]);
}

#endif
