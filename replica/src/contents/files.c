/* Names, bytes on disk, and the table of what is not complete:
 *
 *          files_add               all chunks are here,           sync (files_sync.c):
 *                                  and the log says so            the index has it
 *   absent ─────────► PARTIAL ────────────────────────► FILLED ─────────────────────► complete
 *      ▲                 │ removed, or damaged                      and out of the table
 *      └─────────────────┘
 *
 * The table has each content once, under the store's lock; `open` is always the sum of what its items claim.
 * An item that a thread writes to outside the lock (users) outlives its place in the table, until that thread
 * leaves. */
#include "contents/files.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Names */

void files_temporary_name(struct files *files, const char *what, char ret_name[FILES_NAME_MAX])
{
    assert(files_is_locked(files));
    snprintf(ret_name, FILES_NAME_MAX, "%s.%llu", what, (unsigned long long)files->next_temporary++);
}

void files_name(const struct replica_content_id *id, char ret_name[FILES_NAME_MAX])
{
    replica_hex_format(id->root, REPLICA_HASH_SIZE, ret_name);
    snprintf(ret_name + 64, FILES_NAME_MAX - 64, "-%llu", (unsigned long long)id->length);
}

bool files_parse_name(const char *name, struct replica_content_id *ret_id)
{
    char again[FILES_NAME_MAX];
    if (strlen(name) < 2 * REPLICA_HASH_SIZE + 2)
        return false;
    for (size_t i = 0; i < REPLICA_HASH_SIZE; i++) {
        unsigned byte;
        if (sscanf(name + 2 * i, "%2x", &byte) != 1)
            return false;
        ret_id->root[i] = (uint8_t)byte;
    }
    ret_id->length = strtoull(name + 2 * REPLICA_HASH_SIZE + 1, NULL, 10);
    files_name(ret_id, again);
    return strcmp(name, again) == 0;
}

void files_whole_name(const struct replica_content_id *id, char ret_name[FILES_NAME_MAX])
{
    snprintf(ret_name, 4, "%02x/", id->root[0]);
    char name[FILES_NAME_MAX];
    files_name(id, name);
    memcpy(ret_name + 3, name, strlen(name) + 1);
}

void files_name_of_pack(uint64_t pack, char ret_name[FILES_NAME_MAX])
{
    snprintf(ret_name, FILES_NAME_MAX, "%llu.pack", (unsigned long long)pack);
}

/* Bytes */

int files_errno(void)
{
    return replica_error_of_errno(errno);
}

int files_write_all(int fd, const void *data, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        ssize_t wrote = pwrite(fd, (const uint8_t *)data + done, n - done, (off_t)(offset + done));
        if (wrote < 0 && errno == EINTR)
            continue;
        if (wrote < 0)
            return files_errno();
        done += (size_t)wrote;
    }
    return 0;
}

void files_write_behind(int fd, uint64_t offset, size_t n)
{
    (void)sync_file_range(fd, (off_t)offset, (off_t)n, SYNC_FILE_RANGE_WRITE);
}

int files_read_all(int fd, void *data, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        ssize_t got = pread(fd, (uint8_t *)data + done, n - done, (off_t)(offset + done));
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return files_errno();
        if (got == 0)
            return REPLICA_E_CORRUPT; /* shorter than it must be */
        done += (size_t)got;
    }
    return 0;
}

/* The table of what is not complete */

/* In the order of ids, so that the next one need not be looked for everywhere. */
static size_t bucket(const struct replica_content_id *id)
{
    _Static_assert(FILES_TABLE_SIZE == 1 << 12, "a bucket is twelve bits of the root");
    return (size_t)id->root[0] << 4 | id->root[1] >> 4;
}

struct files_item *files_find(struct files *files, const struct replica_content_id *id)
{
    struct files_item *item = files->table[bucket(id)];
    assert(files_is_locked(files));
    while (item != NULL && !replica_content_id_equal(&item->tree.id, id))
        item = item->next;
    return item;
}

int files_add(struct files *files, const struct replica_content_id *id, uint64_t claims,
              struct files_item **ret_item)
{
    struct files_item *item = calloc(1, sizeof *item);
    int rv = item == NULL ? REPLICA_E_NOMEM : contents_tree_init(&item->tree, id);
    assert(files_find(files, id) == NULL); /* once, or one of the two is waited for for ever */
    if (rv != 0) {
        free(item);
        return rv;
    }
    item->state = REPLICA_CONTENTS_PARTIAL;
    item->writer = (struct replica_file_writer)REPLICA_FILE_WRITER_INIT;
    item->packed = id->length <= REPLICA_CONTENTS_PACKED_MAX;
    item->next = files->table[bucket(id)];
    files->table[bucket(id)] = item;
    files->open.count++;
    files->open_chunks += replica_merkle_chunks(id->length);
    files_claim(files, item, claims);
    *ret_item = item;
    return 0;
}

void files_claim(struct files *files, struct files_item *item, uint64_t claims)
{
    assert(files->open.bytes >= item->claims);
    assert(files_is_locked(files));
    files->open.bytes += claims - item->claims;
    item->claims = claims;
}

static void free_item(struct files_item *item)
{
    free(item->lent);
    free(item->gone);
    free(item->held);
    contents_tree_close(&item->tree);
    free(item);
}

void files_drop(struct files *files, struct files_item *item)
{
    struct files_item **at = &files->table[bucket(&item->tree.id)];
    assert(!item->dropped);
    assert(files_is_locked(files));
    while (*at != item)
        at = &(*at)->next;
    *at = item->next;
    files->open.count--;
    files->open_chunks -= replica_merkle_chunks(item->tree.id.length);
    files_claim(files, item, 0);
    files_lent_set(files, item, NULL);
    item->dropped = true;
    if (item->users == 0)
        free_item(item);
}

void files_leave(struct files *files, struct files_item *item)
{
    assert(item->users > 0);
    assert(files_is_locked(files));
    item->users--;
    if (item->users == 0 && item->state == REPLICA_CONTENTS_FILLED)
        pthread_cond_broadcast(&files->left);
    if (item->dropped && item->users == 0)
        free_item(item);
}

static bool is_between(const struct files_item *item, const struct replica_content_id *after,
                       const struct replica_content_id *before)
{
    return (after == NULL || replica_content_id_compare(&item->tree.id, after) > 0) &&
           (before == NULL || replica_content_id_compare(&item->tree.id, before) < 0);
}

struct files_item *files_partial_next(struct files *files, const struct replica_content_id *after,
                                      const struct replica_content_id *before)
{
    struct files_item *best = NULL;
    size_t last = before == NULL ? FILES_TABLE_SIZE - 1 : bucket(before);
    assert(files_is_locked(files));
    for (size_t i = after == NULL ? 0 : bucket(after); i <= last && best == NULL; i++)
        for (struct files_item *item = files->table[i]; item != NULL; item = item->next)
            if (item->state == REPLICA_CONTENTS_PARTIAL && is_between(item, after, before) &&
                (best == NULL || replica_content_id_compare(&item->tree.id, &best->tree.id) < 0))
                best = item;
    return best;
}

/* The record comes before the state: whoever sees the content filled may name it in the log, and a killed
 * node must then find it again. Without a record a chunk counts as missing: whoever wants the content asks
 * for it again, and so tries again to write the record. */
int files_set_filled(struct files *files, struct files_item *item)
{
    struct replica_kv_batch batch;
    int rv;
    assert(files_is_locked(files));
    assert(contents_tree_is_filled(&item->tree));
    replica_kv_batch_init(&batch);
    files_index_filled_put(&batch, item);
    rv = replica_kv_write(files->log, &batch);
    replica_kv_batch_close(&batch);
    if (rv == 0)
        files_add_filled(files, item);
    else {
        contents_tree_unmark(&item->tree, 0);
        item->repeats = true;
    }
    return rv;
}

void files_add_filled(struct files *files, struct files_item *item)
{
    assert(item->state ==
           REPLICA_CONTENTS_PARTIAL); /* else it would be in the list twice, which then has no end */
    item->state = REPLICA_CONTENTS_FILLED;
    item->filled_next = NULL;
    *files->filled_end = item;
    files->filled_end = &item->filled_next;
}
