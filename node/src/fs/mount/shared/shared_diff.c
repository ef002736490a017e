#include "fs/mount/shared/shared_diff.h"

#include "fs/files/file_source.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <stdlib.h>
#include <string.h>

#define SMALL_MAX (32u << 10) /* bytes that are cheaper to read than a page of chunk ids */

static int read_version(struct node_file *file, char *data, size_t n, uint64_t offset,
                        struct node_file_fetching *ret_missing)
{
    size_t got = 0;
    const int rv = node_file_read(file, data, n, offset, &got);
    if (rv == 0)
        memset(data + got, 0, n - got);
    else if (rv == REPLICA_E_AGAIN)
        *ret_missing = (struct node_file_fetching){.file = file, .offset = offset, .n = n, .is_exact = true};
    return rv;
}

static int read_before(const struct mount_shared_diff *diff, char *data, size_t n, uint64_t offset,
                       struct node_file_fetching *ret_missing)
{
    struct node_file_times times;
    node_files_look(diff->before, &times);
    const uint64_t end = times.size - diff->removed;
    const size_t kept = offset >= end ? 0 : end - offset < n ? (size_t)(end - offset) : n;
    memset(data + kept, 0, n - kept);
    return kept == 0 ? 0 : read_version(diff->before, data, kept, offset, ret_missing);
}

static void merge_bytes(struct mount_shared_bytes *bytes, char *ours, const char *before, const char *after,
                        size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (before[i] == after[i] || ours[i] == after[i])
            continue;
        if (bytes->is_mapped && ours[i] == before[i])
            ours[i] = after[i];
        else
            bytes->overlaps = true;
    }
}

/* The n bytes at `at` lie in one chunk. Equal chunk ids save its download. */
static int apply_in_chunk(const struct mount_shared_diff *diff, struct mount_shared_bytes *bytes, size_t at,
                          size_t n, struct node_file_fetching *ret_missing)
{
    const uint64_t offset = bytes->offset + at;
    struct node_file_fetching missing = {0};
    if (n > SMALL_MAX && node_file_source_shares_chunk(diff->before, diff->after, offset))
        return 0;
    char *before = malloc(2 * n);
    if (before == NULL)
        return REPLICA_E_NOMEM;
    char *after = before + n;
    int rv = read_version(diff->after, after, n, offset, &missing);
    if (rv == 0)
        rv = read_before(diff, before, n, offset, &missing);
    if (rv == 0 && memcmp(before, after, n) != 0)
        merge_bytes(bytes, bytes->data + at, before, after, n);
    free(before);
    if (rv == REPLICA_E_AGAIN && node_file_source_shares_chunk(diff->before, diff->after, offset))
        return 0;
    if (rv == REPLICA_E_AGAIN)
        *ret_missing = missing;
    return rv;
}

int mount_shared_diff_apply(const struct mount_shared_diff *diff, struct mount_shared_bytes *bytes,
                            struct node_file_fetching *ret_missing)
{
    int rv = 0;
    for (size_t at = 0, n; rv == 0 && at < bytes->n && (bytes->is_mapped || !bytes->overlaps); at += n) {
        n = REPLICA_CHUNK_SIZE - (bytes->offset + at) % REPLICA_CHUNK_SIZE;
        n = n < bytes->n - at ? n : bytes->n - at;
        rv = apply_in_chunk(diff, bytes, at, n, ret_missing);
    }
    return rv;
}

void mount_shared_diff_close(struct mount_shared_diff *diff)
{
    node_files_release(&diff->before);
    node_files_release(&diff->after);
}
