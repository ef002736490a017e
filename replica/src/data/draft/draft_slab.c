#include "data/draft/draft_slab.h"

#include "replica/contents_draft.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX "slab-"

struct draft_slab {
    struct files *files;
    char name[FILES_NAME_MAX];
    int fd;
    pthread_mutex_t error_lock; /* Linux reports a writeback error only once. */
    atomic_bool has_failed;
    /* Protected by files->slabs_lock */
    unsigned taken, users;
    bool stays; /* It has a draft for the next start. */
};

/* Slots */

static uint64_t offset_of(struct draft_slab_slot slot)
{
    return (uint64_t)slot.index * DRAFT_SLOT_SIZE;
}

static uint64_t check_word(const struct draft_slab_header *header)
{
    return ~(header->number ^ header->size ^ (uint64_t)header->mtime_ns);
}

void draft_slab_encode(const struct draft_slab_header *header, uint8_t ret_bytes[DRAFT_SLOT_HEADER])
{
    _Static_assert(DRAFT_SLOT_HEADER == 4 * sizeof(uint64_t), "number, size, mtime, check word");
    replica_u64_encode(header->number, ret_bytes);
    replica_u64_encode(header->size, ret_bytes + 8);
    replica_u64_encode((uint64_t)header->mtime_ns, ret_bytes + 16);
    replica_u64_encode(check_word(header), ret_bytes + 24);
}

bool draft_slab_decode(const uint8_t bytes[DRAFT_SLOT_HEADER], struct draft_slab_header *ret_header)
{
    const struct draft_slab_header header = {.number = replica_u64_decode(bytes),
                                             .size = replica_u64_decode(bytes + 8),
                                             .mtime_ns = (int64_t)replica_u64_decode(bytes + 16)};
    if (replica_u64_decode(bytes + 24) != check_word(&header) || header.size > DRAFT_SLOT_DATA ||
        header.number < REPLICA_DRAFT_DATED || header.number > INT64_MAX)
        return false;
    *ret_header = header;
    return true;
}

int draft_slab_write_header(struct draft_slab_slot slot, const struct draft_slab_header *header)
{
    uint8_t bytes[DRAFT_SLOT_HEADER];
    draft_slab_encode(header, bytes);
    return replica_file_write_all(slot.slab->fd, bytes, sizeof bytes, offset_of(slot));
}

int draft_slab_write(struct draft_slab_slot slot, const void *data, size_t n, uint64_t offset)
{
    assert(offset + n <= DRAFT_SLOT_DATA);
    return replica_file_write_all(slot.slab->fd, data, n, offset_of(slot) + DRAFT_SLOT_HEADER + offset);
}

int draft_slab_read(struct draft_slab_slot slot, void *data, size_t n, uint64_t offset)
{
    assert(offset + n <= DRAFT_SLOT_DATA);
    return replica_file_read_all(slot.slab->fd, data, n, offset_of(slot) + DRAFT_SLOT_HEADER + offset);
}

static bool punch_from(struct draft_slab_slot slot, uint64_t offset)
{
    return fallocate(slot.slab->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                     (off_t)(offset_of(slot) + offset), (off_t)(DRAFT_SLOT_SIZE - offset)) == 0;
}

void draft_slab_discard(struct draft_slab_slot slot, uint64_t offset)
{
    assert(offset < DRAFT_SLOT_DATA);
    (void)punch_from(slot, DRAFT_SLOT_HEADER + offset);
}

int64_t draft_slab_mtime_ns(struct draft_slab_slot slot)
{
    struct stat status = {0};
    (void)fstat(slot.slab->fd, &status); /* It cannot fail for an open file. */
    return status.st_mtim.tv_sec * 1000000000LL + status.st_mtim.tv_nsec;
}

bool draft_slab_has_failed(struct draft_slab_slot slot)
{
    struct draft_slab *slab = slot.slab;
    int rv;
    pthread_mutex_lock(&slab->error_lock);
    rv = sync_file_range(slab->fd, (off_t)offset_of(slot), DRAFT_SLOT_SIZE, SYNC_FILE_RANGE_WAIT_BEFORE);
    if (rv != 0 && (errno == ENOSYS || errno == EPERM || errno == EOPNOTSUPP)) /* in some sandboxes */
        rv = fdatasync(slab->fd);
    if (rv != 0)
        atomic_store(&slab->has_failed, true);
    pthread_mutex_unlock(&slab->error_lock);
    return atomic_load(&slab->has_failed);
}

/* Slabs */

static void format_name(unsigned long long number, char ret_name[FILES_NAME_MAX])
{
    snprintf(ret_name, FILES_NAME_MAX, PREFIX "%llu", number);
}

bool draft_slab_is_name(const char *name)
{
    char expected[FILES_NAME_MAX];
    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
        return false;
    format_name(strtoull(name + strlen(PREFIX), NULL, 10), expected);
    return strcmp(name, expected) == 0;
}

/* The caller holds the lock, or the store is being opened. */
static int open_slab(struct files *files, const char *name, int flags, struct draft_slab **ret_slab)
{
    const int fd = openat(files->draft, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW | flags, 0600);
    struct draft_slab *slab;
    if (fd < 0)
        return files_errno();
    slab = malloc(sizeof *slab);
    if (slab == NULL) {
        close(fd);
        return REPLICA_E_NOMEM;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM); /* Read-ahead would cache mostly holes. */
    *slab = (struct draft_slab){.files = files, .fd = fd};
    snprintf(slab->name, sizeof slab->name, "%s", name);
    pthread_mutex_init(&slab->error_lock, NULL);
    files->slabs_n++;
    *ret_slab = slab;
    return 0;
}

static void release_slab(struct draft_slab *slab, bool stays)
{
    struct files *files = slab->files;
    bool is_last;
    pthread_mutex_lock(&files->slabs_lock);
    slab->stays |= stays;
    is_last = --slab->users == 0;
    files->slabs_n -= is_last;
    if (is_last && files->slab == slab)
        files->slab = NULL;
    pthread_mutex_unlock(&files->slabs_lock);
    if (!is_last)
        return;
    if (!slab->stays)
        unlinkat(files->draft, slab->name, 0);
    close(slab->fd);
    pthread_mutex_destroy(&slab->error_lock);
    free(slab);
}

static size_t slabs_max(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / DRAFT_SLABS_SHARE > DRAFT_SLABS_MAX)
        return DRAFT_SLABS_MAX;
    return (size_t)(limit.rlim_cur / DRAFT_SLABS_SHARE);
}

int draft_slab_take(struct files *files, uint64_t number, struct draft_slab_slot *ret_slot)
{
    char name[FILES_NAME_MAX];
    int rv = 0;
    pthread_mutex_lock(&files->slabs_lock);
    if (files->slab == NULL || files->slab->taken == DRAFT_SLAB_SLOTS ||
        atomic_load(&files->slab->has_failed)) {
        format_name(number, name);
        rv = files->slabs_n < slabs_max() ? open_slab(files, name, O_CREAT | O_EXCL, &files->slab)
                                          : REPLICA_E_LIMIT;
    }
    if (rv == 0) {
        assert(files->slab != NULL);
        files->slab->users++;
        *ret_slot = (struct draft_slab_slot){.slab = files->slab, .index = files->slab->taken++};
    }
    pthread_mutex_unlock(&files->slabs_lock);
    return rv;
}

/* No data stays in a vacant slot, because its file may be purged later. After an error, the next start clears the slot: its
 * draft has its own file then, or is unreferenced. */
static void clear_slot(struct draft_slab_slot slot)
{
    uint8_t bytes[DRAFT_SLOT_SIZE];
    ssize_t n = punch_from(slot, 0) ? 0 : pread(slot.slab->fd, bytes, sizeof bytes, (off_t)offset_of(slot));
    while (n > 0 && bytes[n - 1] == 0)
        n--;
    if (n > 0)
        (void)replica_file_write_all(slot.slab->fd, memset(bytes, 0, (size_t)n), (size_t)n, offset_of(slot));
}

void draft_slab_release(struct draft_slab_slot slot, bool vacates)
{
    if (vacates)
        clear_slot(slot);
    release_slab(slot.slab, !vacates);
}

/* Errors: NOTFOUND (the slot is vacant, damaged, or truncated by a power loss), IO. */
static int read_header(struct draft_slab_slot slot, uint64_t slab_size, struct draft_slab_header *ret_header)
{
    const uint64_t data = offset_of(slot) + DRAFT_SLOT_HEADER;
    uint8_t bytes[DRAFT_SLOT_HEADER];
    const int rv = data > slab_size
                       ? REPLICA_E_NOTFOUND
                       : replica_file_read_all(slot.slab->fd, bytes, sizeof bytes, offset_of(slot));
    if (rv != 0)
        return rv;
    return draft_slab_decode(bytes, ret_header) && data + ret_header->size <= slab_size ? 0
                                                                                        : REPLICA_E_NOTFOUND;
}

int draft_slab_load(struct files *files, const char *name,
                    int (*take)(struct files *files, struct draft_slab_slot slot,
                                const struct draft_slab_header *header))
{
    struct draft_slab_slot slot = {.slab = NULL};
    struct stat status = {0};
    int rv = open_slab(files, name, 0, &slot.slab);
    if (slot.slab == NULL)
        return rv;
    slot.slab->users = 1;
    rv = fstat(slot.slab->fd, &status) == 0 ? 0 : files_errno();
    for (; rv == 0 && slot.index < DRAFT_SLAB_SLOTS; slot.index++) {
        struct draft_slab_header header;
        rv = read_header(slot, (uint64_t)status.st_size, &header);
        if (rv == 0) {
            slot.slab->users++;
            rv = take(files, slot, &header);
        } else if (rv == REPLICA_E_NOTFOUND) {
            clear_slot(slot);
            rv = 0;
        }
    }
    release_slab(slot.slab, rv != 0);
    return rv;
}
