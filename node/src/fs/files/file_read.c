/* Reading what is here. */
#include "fs/files/files_internal.h"

#include "replica/contents_draft_verified.h"
#include "replica/contents_loan.h"
#include "replica/contents_store.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAPPED_MIN (512 << 10) /* bytes; a smaller copy costs less than a mapping */

static void read_inline(const struct file_version *version, void *data, size_t n, uint64_t offset,
                        size_t *ret_n)
{
    if (offset >= version->size)
        n = 0;
    else if (n > version->size - offset)
        n = (size_t)(version->size - offset);
    memcpy(data, version->bytes + (n > 0 ? offset : 0), n);
    *ret_n = n;
}

static int read_content(const struct file_version *version, bool verified, void *data, size_t n,
                        uint64_t offset, size_t *ret_n)
{
    int rv = verified
                 ? replica_contents_read(version->files->contents,
                                         replica_contents_reader_id(version->reader), offset, data, n, ret_n)
                 : replica_contents_reader_read(version->reader, data, n, offset, ret_n);
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_STALE || rv == REPLICA_E_CORRUPT ? REPLICA_E_AGAIN : rv;
}

/* Errors: ABSENT (the store lacks the range, but has found no damage), IO, NOMEM. */
static int read_committed(struct replica_contents *contents, const struct replica_content_id *content,
                          void *data, size_t n, uint64_t offset, size_t *ret_n)
{
    struct replica_contents_reader *reader;

    int rv = replica_contents_reader_open(contents, content, &reader);
    if (rv != 0)
        return rv;
    rv = replica_contents_reader_read(reader, data, n, offset, ret_n);
    replica_contents_reader_close(&reader);

    /* Somebody has touched the file, or has made a hard link to it. */
    if (rv == REPLICA_E_STALE)
        rv = replica_contents_read(contents, content, offset, data, n, ret_n);
    if (rv == REPLICA_E_CORRUPT || (rv == REPLICA_E_ABSENT && replica_contents_is_damaged(contents, content)))
        return REPLICA_E_IO;
    return rv;
}

/* A file that stays open after its commit keeps reading its draft, which has no checks. That is as good as a trusted content only for
 * as long as such trust lasts. */
static int read_draft(const struct file_version *version, bool verified, void *data, size_t n,
                      uint64_t offset, size_t *ret_n)
{
    struct replica_content_id content;

    if (node_wall_ms() >= version->opened_ms + REPLICA_CONTENTS_TRUST_MS &&
        replica_draft_became(version->draft, &content)) {
        const int rv = read_committed(version->files->contents, &content, data, n, offset, ret_n);
        if (rv != REPLICA_E_ABSENT) /* After an eviction, only the draft has the bytes. */
            return rv;
    }

    if (verified)
        return replica_draft_verified_read(version->draft, data, n, offset, ret_n);
    return replica_draft_read(version->draft, data, n, offset, ret_n);
}

/* The swarm hears of each chunk that was read, though it was here: so it knows how far a reader in order has
 * come, and brings what follows before he waits for it. */
static void tell_read(struct node_file *file, struct file_version *version, uint64_t offset, size_t n)
{
    const struct replica_content_id *content = replica_contents_reader_id(version->reader);
    const uint32_t first = (uint32_t)(offset / REPLICA_CHUNK_SIZE),
                   end = (uint32_t)((offset + n) / REPLICA_CHUNK_SIZE);
    if (end > first && replica_contents_state(version->files->contents, content) == REPLICA_CONTENTS_PARTIAL)
        file_ahead_follow(file, content, (struct file_chunks){first, end - first});
    file_check_ahead(file, version, offset, n);
}

static void count_read(struct node_file *file, const struct file_version *version, int code, uint64_t offset,
                       uint64_t n)
{
    if (version->source == FILE_CONTENT && code == 0)
        file_use_read(file, replica_contents_reader_id(version->reader), offset, n);
    else if (version->source == FILE_CONTENT)
        file_use_miss(file, offset);
}

static int read_file(struct node_file *file, bool verified, void *data, size_t n, uint64_t offset,
                     size_t *ret_n)
{
    struct file_version *version = files_version(file);
    int rv = 0;
    if (version->source == FILE_INLINE)
        read_inline(version, data, n, offset, ret_n);
    else if (version->source == FILE_DRAFT)
        rv = read_draft(version, verified, data, n, offset, ret_n);
    else
        rv = read_content(version, verified, data, n, offset, ret_n);
    if (rv == 0 && version->source == FILE_CONTENT)
        tell_read(file, version, offset, *ret_n);
    count_read(file, version, rv, offset, rv == 0 ? *ret_n : 0);
    files_version_release(version);
    if (rv == REPLICA_E_ABSENT)
        rv = REPLICA_E_AGAIN;
    return rv;
}

int node_file_read(struct node_file *file, void *data, size_t n, uint64_t offset, size_t *ret_n)
{
    return read_file(file, false, data, n, offset, ret_n);
}

int node_file_read_verified(struct node_file *file, void *data, size_t n, uint64_t offset, size_t *ret_n)
{
    return read_file(file, true, data, n, offset, ret_n);
}

struct mapped_read {
    struct replica_contents_loan loan;
    char *pages;
    size_t skipped; /* bytes of the first page */
    node_file_send_fn *send;
    void *context;
};

/* The last page of a truncated file would end with zeros. */
static bool map_range(struct replica_contents_loan *loan, int fd)
{
    struct mapped_read *read = (struct mapped_read *)loan;
    struct stat status;
    if (fstat(fd, &status) != 0 || (uint64_t)status.st_size < loan->offset + loan->n)
        return false;
    read->pages =
        mmap(NULL, read->skipped + loan->n, PROT_READ, MAP_SHARED, fd, (off_t)(loan->offset - read->skipped));
    return read->pages != MAP_FAILED &&
           madvise(read->pages, read->skipped + loan->n, FILE_POPULATE_READ) == 0;
}

static void send_range(struct replica_contents_loan *loan)
{
    const struct mapped_read *read = (struct mapped_read *)loan;
    read->send(read->context, read->pages + read->skipped, loan->n);
}

bool node_file_read_mapped(struct node_file *file, size_t n, uint64_t offset, node_file_send_fn *send,
                           void *context)
{
    struct mapped_read read = {.loan = {offset, n, map_range, send_range},
                               .pages = MAP_FAILED,
                               .skipped = offset % (size_t)getpagesize(),
                               .send = send,
                               .context = context};
    struct file_version *version = files_version(file);
    node_files_keep(file); /* The program may close it as soon as it has the bytes. */
    const bool is_sent = n >= MAPPED_MIN && version->source == FILE_CONTENT && offset + n <= version->size &&
                         replica_contents_loan_run(file->files->contents,
                                                   replica_contents_reader_id(version->reader), &read.loan);
    if (read.pages != MAP_FAILED)
        munmap(read.pages, read.skipped + n);
    if (is_sent) {
        tell_read(file, version, offset, n);
        count_read(file, version, 0, offset, n);
    }
    files_version_release(version);
    node_files_release(&file);
    return is_sent;
}

int node_file_read_fd(struct node_file *file, int *ret_fd)
{
    struct file_version *version = files_version(file);
    int rv = REPLICA_E_AGAIN;
    if (version->source == FILE_CONTENT)
        rv = replica_contents_reader_fd(version->reader, ret_fd);
    else if (version->source == FILE_DRAFT)
        rv = replica_draft_fd(version->draft, ret_fd);
    /* A small or shared content that is present has no descriptor either, but that is no miss. */
    if (rv == 0 ||
        (version->source == FILE_CONTENT &&
         replica_contents_state(version->files->contents, replica_contents_reader_id(version->reader)) <
             REPLICA_CONTENTS_FILLED))
        count_read(file, version, rv, FILE_USE_WHOLE, version->size);
    files_version_release(version);
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_STALE ? REPLICA_E_AGAIN : rv;
}

int node_file_seek(struct node_file *file, uint64_t offset, int whence, uint64_t *ret_offset)
{
    struct file_version *version = files_version(file);
    uint64_t size = version->size;
    int64_t mtime_ns;
    int rv = 0;
    if (version->source == FILE_DRAFT)
        replica_draft_look(version->draft, &size, &mtime_ns);
    *ret_offset = whence == SEEK_DATA ? offset : size;
    if (offset >= size)
        rv = REPLICA_E_NOTFOUND;
    else if (version->source == FILE_CONTENT)
        replica_contents_reader_seek(version->reader, offset, whence == SEEK_DATA, ret_offset);
    else if (version->source == FILE_DRAFT)
        rv = replica_draft_seek(version->draft, offset, whence, ret_offset);
    files_version_release(version);
    return rv == 0 && whence == SEEK_DATA && *ret_offset >= size ? REPLICA_E_NOTFOUND : rv;
}
