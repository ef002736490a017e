#include "fs/mount/resume/journal.h"

#include "fs/mountd/stuck.h"
#include "replica/error.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC           0x4a4d4d52u /* "RMMJ" */
#define FILE_SIZE_FIRST ((size_t)1 << 20)
#define FILE_SIZE_MAX   ((uint64_t)1 << 36) /* enough for 100 million inodes */

struct mount_journal_file {
    uint32_t magic, version;
    _Atomic uint64_t generation; /* The file with the higher one is current; 0: the rewrite is incomplete. */
    _Atomic uint64_t length;     /* of the committed records */
    uint8_t inbox[MOUNT_JOURNAL_INBOX_SIZE]; /* unused in the second file */
    uint8_t records[];
};
#define HEADER_SIZE offsetof(struct mount_journal_file, inbox)

struct frame {
    uint32_t kind, size;
};

_Static_assert(HEADER_SIZE == MOUNTD_RECEIPTS_OFFSET && sizeof(struct mount_journal_file) == 32792 &&
                   sizeof(struct frame) == 8,
               "the format is fixed");

static void unmap_file(struct mount_journal *journal)
{
    if (journal->file != NULL)
        munmap(journal->file, journal->mapped);
    journal->file = NULL;
    journal->mapped = journal->length = 0;
}

static int map_file(struct mount_journal *journal, size_t size)
{
    void *file = journal->file == NULL
                     ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, journal->fds[journal->current], 0)
                     : mremap(journal->file, journal->mapped, size, MREMAP_MAYMOVE);
    if (file == MAP_FAILED)
        return REPLICA_E_NOMEM;
    journal->file = file;
    journal->mapped = size;
    return 0;
}

static int map_inbox(struct mount_journal *journal)
{
    struct mount_journal_file *first =
        mmap(NULL, sizeof *first, PROT_READ | PROT_WRITE, MAP_SHARED, journal->fds[0], 0);
    if (first == MAP_FAILED)
        return REPLICA_E_NOMEM;
    journal->inbox = first->inbox;
    return 0;
}

/* The inbox stays. */
static bool empty_file(const struct mount_journal *journal, unsigned index)
{
    static const uint8_t ZEROS[HEADER_SIZE];
    return ftruncate(journal->fds[index], sizeof *journal->file) == 0 &&
           pwrite(journal->fds[index], ZEROS, sizeof ZEROS, 0) == sizeof ZEROS;
}

/* A journal that lacks a record must not be resumed, so a failure empties both files. */
static bool grow_file(struct mount_journal *journal, size_t size)
{
    if (size <= FILE_SIZE_MAX && ftruncate(journal->fds[journal->current], (off_t)size) == 0 &&
        map_file(journal, size) == 0)
        return true;
    unmap_file(journal);
    for (unsigned i = 0; i < MOUNT_JOURNAL_FILES; i++)
        (void)empty_file(journal, i);
    return false;
}

/* Returns room for n more bytes of records, or NULL if the journal is invalid. */
static uint8_t *extend_records(struct mount_journal *journal, size_t n)
{
    const size_t needed = sizeof *journal->file + journal->length + n;
    if (journal->file == NULL || (needed > journal->mapped && !grow_file(journal, 2 * needed)))
        return NULL;
    journal->length += n;
    return journal->file->records + journal->length - n;
}

int mount_journal_create(struct mount_journal *journal)
{
    int rv;
    *journal = (struct mount_journal){.is_open = true};
    for (unsigned i = 0; i < MOUNT_JOURNAL_FILES; i++)
        journal->fds[i] = memfd_create("remora-mount", MFD_CLOEXEC);
    rv = empty_file(journal, 0) && empty_file(journal, 1) ? map_inbox(journal) : REPLICA_E_IO;
    if (rv != 0)
        mount_journal_close(journal);
    return rv;
}

static int open_current(struct mount_journal *journal)
{
    struct mount_journal_file header;
    struct stat status;
    const size_t start = sizeof header; /* of the records */
    for (unsigned i = 0; i < MOUNT_JOURNAL_FILES; i++) {
        if (pread(journal->fds[i], &header, HEADER_SIZE, 0) != HEADER_SIZE || header.magic != MAGIC ||
            header.generation <= journal->generation)
            continue;
        if (header.version != MOUNT_JOURNAL_VERSION)
            return REPLICA_E_MISMATCH;
        journal->current = i;
        journal->generation = header.generation;
        journal->length = header.length;
    }
    if (journal->generation == 0 || journal->generation == UINT64_MAX ||
        fstat(journal->fds[journal->current], &status) != 0 || (uint64_t)status.st_size < start ||
        journal->length > (uint64_t)status.st_size - start || !empty_file(journal, 1 - journal->current))
        return REPLICA_E_CORRUPT;
    return map_file(journal, (size_t)status.st_size);
}

int mount_journal_open(struct mount_journal *journal, const int fds[MOUNT_JOURNAL_FILES])
{
    int rv;
    *journal = (struct mount_journal){.is_open = true, .fds = {fds[0], fds[1]}};
    rv = open_current(journal);
    if (rv == 0)
        rv = map_inbox(journal);
    if (rv != 0)
        mount_journal_close(journal);
    return rv;
}

void mount_journal_close(struct mount_journal *journal)
{
    unmap_file(journal);
    if (journal->inbox != NULL)
        munmap(journal->inbox - HEADER_SIZE, sizeof *journal->file);
    journal->inbox = NULL;
    for (unsigned i = 0; journal->is_open && i < MOUNT_JOURNAL_FILES; i++)
        if (journal->fds[i] >= 0)
            close(journal->fds[i]);
    journal->is_open = false;
}

void mount_journal_append(struct mount_journal *journal, uint32_t kind, const void *head, size_t head_n,
                          const void *tail, size_t tail_n)
{
    const struct frame frame = {.kind = kind, .size = (uint32_t)(head_n + tail_n)};
    uint8_t *at = extend_records(journal, sizeof frame + frame.size);
    if (at == NULL)
        return;
    at = mempcpy(at, &frame, sizeof frame);
    if (head_n > 0)
        memcpy(at, head, head_n);
    if (tail_n > 0)
        memcpy(at + head_n, tail, tail_n);
    atomic_store_explicit(&journal->is_dirty, true, memory_order_relaxed);
}

void mount_journal_commit(struct mount_journal *journal)
{
    if (journal->file != NULL)
        atomic_store_explicit(&journal->file->length, journal->length, memory_order_release);
    atomic_store_explicit(&journal->is_dirty, false, memory_order_release);
}

int mount_journal_rewrite(struct mount_journal *journal, void (*write)(void *context), void *context)
{
    unmap_file(journal);
    journal->current = 1 - journal->current;
    if (!journal->is_open || !grow_file(journal, FILE_SIZE_FIRST))
        return REPLICA_E_NOMEM;
    journal->file->magic = MAGIC;
    journal->file->version = MOUNT_JOURNAL_VERSION;
    write(context);
    if (journal->file == NULL)
        return REPLICA_E_NOMEM;
    atomic_store(&journal->file->length, journal->length);
    atomic_store(&journal->file->generation, ++journal->generation);
    atomic_store(&journal->is_dirty, false);
    (void)empty_file(journal, 1 - journal->current);
    return 0;
}

bool mount_journal_shift(struct mount_record *record, void *ret_head, size_t n)
{
    if (record->size < n)
        return false;
    memcpy(ret_head, record->body, n);
    record->body += n;
    record->size -= n;
    return true;
}

int mount_journal_each(const struct mount_journal *journal,
                       int (*visit)(void *context, struct mount_record *record), void *context)
{
    struct mount_record rest = {.body = journal->file->records, .size = journal->length};
    int rv = 0;
    while (rv == 0 && rest.size > 0) {
        struct frame frame;
        if (!mount_journal_shift(&rest, &frame, sizeof frame) || frame.size > rest.size)
            return REPLICA_E_CORRUPT;
        rv =
            visit(context, &(struct mount_record){.kind = frame.kind, .body = rest.body, .size = frame.size});
        rest.body += frame.size;
        rest.size -= frame.size;
    }
    return rv;
}
