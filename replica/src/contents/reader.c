/* Contents that are open for reading: held, and read without being hashed again. */
#include "contents/files.h"
#include "replica/contents_reader.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct replica_contents_reader {
    struct files *files;
    struct replica_content_id id;
    pthread_rwlock_t lock; /* everything below; held for reading while bytes are read */
    int fd;                /* of the whole file; -1: not known to be complete */
    uint64_t asides;       /* the store's count of damaged contents when fd was opened */
    uint8_t *packed;       /* all bytes of a small content; NULL: not read yet */
    /* Of a content whose chunks lie in several files. They are verified once, each when it is first read:
     * whoever took them over from another content did not read them. */
    struct files_bytes scattered; /* fd -1: none is open */
    atomic_uchar *seen;           /* a bit for each chunk that was verified */
};

/* Holds. A small table: it has as many items as contents are open. */

struct files_hold {
    struct files_hold *next;
    struct replica_content_id id;
    size_t count;
};

static struct files_hold **find_hold(struct files *files, const struct replica_content_id *id)
{
    struct files_hold **at = &files->holds[id->root[0] % FILES_HOLDS];
    assert(files_is_locked(files));
    while (*at != NULL && !replica_content_id_equal(&(*at)->id, id))
        at = &(*at)->next;
    return at;
}

bool reader_holds(struct files *files, const struct replica_content_id *id)
{
    return *find_hold(files, id) != NULL;
}

static int hold(struct files *files, const struct replica_content_id *id)
{
    struct files_hold **at, *item = malloc(sizeof *item);
    if (item == NULL)
        return REPLICA_E_NOMEM;
    pthread_mutex_lock(&files->lock);
    at = find_hold(files, id);
    if (*at == NULL) {
        *item = (struct files_hold){.id = *id};
        *at = item;
        item = NULL;
    }
    (*at)->count++;
    pthread_mutex_unlock(&files->lock);
    free(item);
    return 0;
}

static void let_go(struct files *files, const struct replica_content_id *id)
{
    struct files_hold **at, *gone = NULL;
    pthread_mutex_lock(&files->lock);
    at = find_hold(files, id);
    assert(*at != NULL);
    if (--(*at)->count == 0) {
        gone = *at;
        *at = gone->next;
    }
    pthread_mutex_unlock(&files->lock);
    free(gone);
}

/* Readers */

int replica_contents_reader_open(struct replica_contents *contents, const struct replica_content_id *id,
                                 struct replica_contents_reader **ret_reader)
{
    struct replica_contents_reader *reader = calloc(1, sizeof *reader);
    int rv = reader == NULL ? REPLICA_E_NOMEM : hold(files_of(contents), id);
    if (rv != 0) {
        free(reader);
        return rv;
    }
    reader->files = files_of(contents);
    reader->id = *id;
    reader->fd = reader->scattered.fd = -1;
    pthread_rwlock_init(&reader->lock, NULL);
    *ret_reader = reader;
    return 0;
}

/* Nobody else uses the reader, or its lock is held for writing. */
static void close_files(struct replica_contents_reader *reader)
{
    if (reader->fd >= 0)
        close(reader->fd);
    reader->fd = -1;
    files_read_close(&reader->scattered);
    free(reader->seen);
    reader->seen = NULL;
}

void replica_contents_reader_close(struct replica_contents_reader **reader)
{
    struct replica_contents_reader *gone = *reader;
    if (gone == NULL)
        return;
    let_go(gone->files, &gone->id);
    close_files(gone);
    free(gone->packed);
    pthread_rwlock_destroy(&gone->lock);
    free(gone);
    *reader = NULL;
}

void replica_contents_reader_rest(struct replica_contents_reader *reader)
{
    pthread_rwlock_wrlock(&reader->lock);
    close_files(reader);
    pthread_rwlock_unlock(&reader->lock);
}

const struct replica_content_id *replica_contents_reader_id(const struct replica_contents_reader *reader)
{
    return &reader->id;
}

/* Whether the descriptor is of the bytes that are the content now: damage sets a file aside, and then another
 * one takes its place. */
static bool is_current(const struct replica_contents_reader *reader)
{
    return reader->fd >= 0 && reader->asides == atomic_load(&reader->files->asides);
}

/* Lock held for reading; returns with it held so, and with a current descriptor if 0. */
static int open_whole(struct replica_contents_reader *reader)
{
    uint64_t asides;
    int fd, rv;
    if (is_current(reader))
        return 0;
    asides = atomic_load(&reader->files->asides);
    rv = replica_contents_files_fd(&reader->files->base, &reader->id, &fd);
    if (rv != 0)
        return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
    pthread_rwlock_unlock(&reader->lock);
    pthread_rwlock_wrlock(&reader->lock);
    close_files(reader);
    reader->fd = fd;
    reader->asides = asides;
    pthread_rwlock_unlock(&reader->lock);
    pthread_rwlock_rdlock(&reader->lock);
    return reader->fd >= 0 ? 0 : REPLICA_E_ABSENT;
}

static bool is_scattered(const struct replica_contents_reader *reader)
{
    return reader->scattered.fd >= 0 && reader->asides == atomic_load(&reader->files->asides);
}

/* The same for one whose chunks lie in several files. */
static int open_scattered(struct replica_contents_reader *reader)
{
    const uint32_t chunks = replica_merkle_chunks(reader->id.length);
    int rv = 0;
    if (is_scattered(reader))
        return 0;
    pthread_rwlock_unlock(&reader->lock);
    pthread_rwlock_wrlock(&reader->lock);
    if (!is_scattered(reader)) {
        close_files(reader);
        reader->asides = atomic_load(&reader->files->asides);
        reader->seen = calloc(chunks / 8 + 1, sizeof *reader->seen);
        rv = reader->seen == NULL
                 ? REPLICA_E_NOMEM
                 : files_read_open(reader->files, &reader->id, 0, chunks - 1, &reader->scattered);
        if (rv != 0)
            close_files(reader);
    }
    pthread_rwlock_unlock(&reader->lock);
    pthread_rwlock_rdlock(&reader->lock);
    return rv != 0 || reader->scattered.fd >= 0 ? rv : REPLICA_E_ABSENT;
}

/* Lock held for reading. */
static int read_scattered(struct replica_contents_reader *reader, uint8_t *data, size_t n, uint64_t offset)
{
    uint8_t *whole = NULL;
    int rv = 0;
    assert(reader->scattered.fd >= 0); /* open_scattered has seen to it */
    while (n > 0 && rv == 0) {
        uint32_t chunk = (uint32_t)(offset / REPLICA_CHUNK_SIZE);
        size_t skip = (size_t)(offset % REPLICA_CHUNK_SIZE),
               size = replica_merkle_chunk_size(reader->id.length, chunk),
               part = size - skip < n ? size - skip : n;
        unsigned char bit = (unsigned char)(1u << chunk % 8);
        if (atomic_load(&reader->seen[chunk / 8]) & bit)
            rv = files_read_all(files_read_fd(&reader->scattered, chunk), data, part, offset);
        else if (whole == NULL && (whole = malloc(REPLICA_CHUNK_SIZE)) == NULL)
            rv = REPLICA_E_NOMEM;
        else if ((rv = files_read_chunk(reader->files, &reader->id, &reader->scattered, chunk, whole)) == 0) {
            memcpy(data, whole + skip, part);
            atomic_fetch_or(&reader->seen[chunk / 8], bit);
        }
        data += part;
        offset += part;
        n -= part;
    }
    free(whole);
    return rv;
}

/* What the disk cannot read, or has no more, is damaged: a reading that verifies finds that, and sets it
 * aside, for another holder's bytes to take its place. */
static int read_damaged(struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset)
{
    size_t got;
    int rv = replica_contents_read(&reader->files->base, &reader->id, offset, data, n, &got);
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

static bool is_borrowed(const struct files_bytes *bytes, uint32_t first, uint32_t last)
{
    for (uint32_t chunk = first; chunk <= last; chunk++)
        if (files_read_fd(bytes, chunk) != bytes->fd)
            return true;
    return false;
}

/* Of a content that is still arriving: what has arrived was verified then. It may go again while it is
 * read. */
static int read_arrived(const struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset)
{
    const uint32_t first = (uint32_t)(offset / REPLICA_CHUNK_SIZE),
                   last = (uint32_t)((offset + n - 1) / REPLICA_CHUNK_SIZE);
    struct files_bytes bytes;
    size_t got;
    int rv = files_read_open(reader->files, &reader->id, first, last, &bytes);
    if (rv == 0 && is_borrowed(&bytes, first, last)) /* … but not what is borrowed */
        rv = replica_contents_read(&reader->files->base, &reader->id, offset, data, n, &got);
    else if (rv == 0)
        rv = files_read_all(bytes.fd, data, n, offset);
    files_read_close(&bytes);
    if (rv == 0 && !bytes.complete && !files_narrow_kept(reader->files, &reader->id, &bytes))
        rv = replica_contents_read(&reader->files->base, &reader->id, offset, data, n, &got);
    return rv;
}

static int read_large(struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset)
{
    int rv;
    pthread_rwlock_rdlock(&reader->lock);
    rv = open_whole(reader);
    if (rv == 0)
        rv = files_read_all(reader->fd, data, n, offset);
    else if (rv == REPLICA_E_AGAIN && (rv = open_scattered(reader)) == 0)
        rv = read_scattered(reader, data, n, offset);
    pthread_rwlock_unlock(&reader->lock);
    if (rv == REPLICA_E_ABSENT)
        rv = read_arrived(reader, data, n, offset);
    return rv == REPLICA_E_CORRUPT || rv == REPLICA_E_IO ? read_damaged(reader, data, n, offset) : rv;
}

/* Lock held for writing. */
static int load_packed(struct replica_contents_reader *reader)
{
    size_t n;
    int rv;
    uint8_t *bytes;
    assert(reader->id.length <= REPLICA_CONTENTS_PACKED_MAX);
    if (reader->packed != NULL)
        return 0;
    bytes = malloc((size_t)reader->id.length);
    if (bytes == NULL)
        return REPLICA_E_NOMEM;
    rv = replica_contents_read(&reader->files->base, &reader->id, 0, bytes, (size_t)reader->id.length, &n);
    if (rv == 0)
        reader->packed = bytes;
    else
        free(bytes);
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

static int read_small(struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset)
{
    int rv = 0;
    assert(offset + n <= reader->id.length);
    pthread_rwlock_rdlock(&reader->lock);
    if (reader->packed == NULL) {
        pthread_rwlock_unlock(&reader->lock);
        pthread_rwlock_wrlock(&reader->lock);
        rv = load_packed(reader);
    }
    if (rv == 0)
        memcpy(data, reader->packed + offset, n);
    pthread_rwlock_unlock(&reader->lock);
    return rv;
}

int replica_contents_reader_read(struct replica_contents_reader *reader, void *data, size_t n,
                                 uint64_t offset, size_t *ret_n)
{
    uint64_t length = reader->id.length;
    int rv = 0;
    if (offset >= length)
        n = 0;
    else if (n > length - offset)
        n = (size_t)(length - offset);
    if (n > 0)
        rv = length <= REPLICA_CONTENTS_PACKED_MAX ? read_small(reader, data, n, offset)
                                                   : read_large(reader, data, n, offset);
    if (rv == 0)
        *ret_n = n;
    return rv;
}

/* A new one each time: whoever gets it may move its offset. */
int replica_contents_reader_fd(struct replica_contents_reader *reader, int *ret_fd)
{
    int rv = reader->id.length <= REPLICA_CONTENTS_PACKED_MAX
                 ? REPLICA_E_ABSENT
                 : replica_contents_files_fd(&reader->files->base, &reader->id, ret_fd);
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

void replica_contents_reader_seek(struct replica_contents_reader *reader, uint64_t offset, bool data,
                                  uint64_t *ret_offset)
{
    off_t at = -1;
    *ret_offset = data ? offset : reader->id.length;
    if (reader->id.length <= REPLICA_CONTENTS_PACKED_MAX)
        return;
    pthread_rwlock_rdlock(&reader->lock);
    if (open_whole(reader) == 0) {
        at = lseek(reader->fd, (off_t)offset, data ? SEEK_DATA : SEEK_HOLE);
        if (at < 0 && errno == ENXIO)
            at = (off_t)reader->id.length;
    }
    pthread_rwlock_unlock(&reader->lock);
    if (at >= 0)
        *ret_offset = (uint64_t)at;
}
