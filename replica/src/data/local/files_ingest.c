/* Bringing local files in: hashing while copying. */
#include "data/local/intake.h"

#include "replica/contents_files_source.h"
#include "replica/contents_files_write.h"
#include "replica/error.h"
#include "replica/number.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

/* copy: NULL if none is made. */
static int hash_file(struct replica_intake *copy, const struct replica_file_reading *reading,
                     struct replica_hash **ret_ids, uint64_t *ret_checksum)
{
    struct replica_hash *ids = malloc((replica_merkle_chunks(reading->length) + 1u) * sizeof *ids);
    int rv = ids == NULL    ? REPLICA_E_NOMEM
             : copy != NULL ? intake_hash(copy, reading, ids, ret_checksum)
                            : replica_contents_files_hash(reading, ids, ret_checksum);
    if (rv == 0)
        *ret_ids = ids;
    else
        free(ids);
    return rv;
}

/* What bringing a file in is about. */
struct intake {
    struct files *files;
    struct replica_intake *copy;
    int from, to;       /* to: of a copy, or -1 */
    bool shared;        /* from is in use elsewhere, and could not be reopened */
    bool cloned;        /* to is a reflink already */
    bool frozen;        /* ... and as the source was at one instant, whoever writes to that */
    bool twice;         /* only a second reading proves that nobody wrote meanwhile */
    unsigned readings;  /* done */
    uint64_t remaining; /* store_space_set_copying */
    struct stat before;
    struct replica_file_writer writer; /* of `to` */
    int (*progress)(void *context, uint64_t bytes);
    void *context;
};

/* The bytes of the source that are no holes. */
static uint64_t source_bytes(const struct intake *intake)
{
    return replica_min((uint64_t)intake->before.st_size, (uint64_t)intake->before.st_blocks * 512);
}

/* About as much as has yet to be stored. */
static uint64_t allocated(const struct intake *intake)
{
    return replica_excess(source_bytes(intake), intake->copy->advanced * REPLICA_CHUNK_SIZE);
}

/* The part that was copied earlier is on the disk, but does not count toward the capacity yet. Errors: NOSPACE, IO. */
static int check_space(const struct intake *intake)
{
    struct store *store = &intake->files->store;
    pthread_mutex_lock(&store->lock);
    const int rv = store_space_check_capacity(store, source_bytes(intake));
    pthread_mutex_unlock(&store->lock);
    return rv != 0 ? rv : store_space_check_disk(store, REPLICA_SPACE_COMMIT, allocated(intake));
}

/* Two readings count half each. */
static int on_progress(void *context, uint64_t bytes)
{
    const struct intake *intake = context;
    if (intake->twice)
        bytes = (intake->readings * (uint64_t)intake->before.st_size + bytes + 1) / 2;
    return intake->progress == NULL ? 0 : intake->progress(intake->context, bytes);
}

static int write_copy(void *context, uint64_t offset, const uint8_t *bytes, size_t n)
{
    struct intake *intake = context;
    int rv = store_space_check_disk(&intake->files->store, REPLICA_SPACE_COMMIT, n);
    if (rv == 0)
        rv = replica_file_write(&intake->writer, intake->to, bytes, n, offset);
    if (rv == 0 && store_pace_is_eager(&intake->files->store, n))
        replica_file_write_back(intake->to, offset, n);
    store_space_note_copied(&intake->files->store, &intake->remaining, n);
    return rv;
}

/* The checksum suffices to notice a concurrent writer, and costs a tenth of the hash. A deliberate collision gains nothing:
 * the stored bytes still match their id. Errors: BUSY (it is not what was read before), those of hashing. */
static int read_again(struct intake *intake, uint64_t checksum)
{
    const uint64_t length = (uint64_t)intake->before.st_size;
    const struct replica_file_reading reading = {.fd = intake->from,
                                                 .length = length,
                                                 .shared = intake->shared,
                                                 .progress = on_progress,
                                                 .context = intake};
    uint64_t now;
    int rv = replica_contents_files_hash(&reading, NULL, &now);
    assert(intake->twice);
    return rv == 0 && now != checksum ? REPLICA_E_BUSY : rv;
}

/* Whether what was read is a state that the file had. Errors: BUSY, those of hashing. */
static int check_still(struct intake *intake, uint64_t checksum)
{
    struct stat after;
    int rv = 0;
    if (intake->frozen)
        return 0;
    if (intake->twice)
        rv = read_again(intake, checksum);
    if (rv == 0 && (replica_files_source_look(intake->from, &after) != 0 ||
                    !replica_files_source_is_unchanged(&intake->before, &after)))
        rv = REPLICA_E_BUSY;
    return rv;
}

/* Hashes all of it, and copies it if that is still to be done. checksums: as in replica_file_reading. */
static int hash_source(struct intake *intake, uint64_t *checksums, struct replica_hash **ret_ids,
                       uint64_t *ret_checksum)
{
    const struct replica_file_reading reading = {.fd = intake->cloned ? intake->to : intake->from,
                                                 .length = (uint64_t)intake->before.st_size,
                                                 .checksums = checksums,
                                                 .shared = intake->shared && !intake->cloned,
                                                 .take =
                                                     intake->to >= 0 && !intake->cloned ? write_copy : NULL,
                                                 .progress = on_progress,
                                                 .context = intake};
    int rv;
    assert(intake->to >= 0 || !intake->cloned);
    intake->readings = 0;
    rv = intake_compare(intake->copy, &reading);
    if (rv == 0)
        rv = hash_file(intake->to >= 0 ? intake->copy : NULL, &reading, ret_ids, ret_checksum);
    intake->readings = 1;
    if (rv == 0 && (rv = check_still(intake, *ret_checksum)) != 0)
        free(*ret_ids);
    return rv;
}

/* XFS and Btrfs let nobody write while they clone. */
static bool clones_at_once(int fd)
{
    struct statfs disk;
    return fstatfs(fd, &disk) == 0 &&
           ((unsigned long)disk.f_type == XFS_SUPER_MAGIC || (unsigned long)disk.f_type == BTRFS_SUPER_MAGIC);
}

/* Before it is read. */
static void show_writes(struct intake *intake)
{
    intake->twice = !replica_files_source_show_writes(intake->from, !intake->shared);
}

/* By a reflink where that can be. Errors: BUSY (it is not as long as it was), IO, NOSPACE. */
static int begin_copy(struct intake *intake)
{
    const bool at_once = clones_at_once(intake->to);
    struct stat status;
    assert(intake->to >= 0);
    if (!at_once)
        show_writes(intake);
    intake->cloned = intake->copy->advanced == 0 && ioctl(intake->to, FICLONE, intake->from) == 0;
    intake->frozen = intake->cloned && at_once;
    if (at_once && !intake->frozen)
        show_writes(intake);
    if (!intake->cloned)
        return ftruncate(intake->to, intake->before.st_size) == 0 ? 0 : replica_error_of_errno(errno);
    return fstat(intake->to, &status) == 0 && status.st_size == intake->before.st_size ? 0 : REPLICA_E_BUSY;
}

/* NFS reports write errors on close. Without a spare descriptor, a sync reports them. */
static int check_written(int fd)
{
    const int other = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    return (other >= 0 ? close(other) : fdatasync(fd)) == 0 ? 0 : replica_error_of_errno(errno);
}

/* What the copy takes is known only then; before, that about so much is allocated. */
static int copy_whole(struct intake *intake, struct replica_content_id *ret_id)
{
    struct files *files = intake->files;
    uint64_t length = (uint64_t)intake->before.st_size;
    struct replica_hash *ids;
    uint64_t checksum;
    int rv = check_space(intake);
    if (rv == 0)
        rv = intake_prepare(intake->copy, length);
    if (rv != 0)
        return rv;
    uint64_t *checksums = calloc(replica_merkle_chunks(length) + 1u, sizeof *checksums);
    if (checksums == NULL)
        return REPLICA_E_NOMEM;
    intake->to = intake->copy->fd;
    rv = begin_copy(intake);
    store_space_set_copying(&files->store, &intake->remaining, intake->cloned ? 0 : allocated(intake));
    if (rv == 0)
        rv = hash_source(intake, checksums, &ids, &checksum);
    store_space_set_copying(&files->store, &intake->remaining, 0);
    if (rv == 0 && (rv = check_written(intake->to)) != 0)
        free(ids);
    if (rv == 0) {
        rv = store_add(&files->store,
                       &(struct store_incoming){.ids = ids,
                                                .checksum = checksum,
                                                .checksums = checksums,
                                                .length = length,
                                                .sketcher = &intake->copy->sketcher,
                                                .path = intake->copy->path,
                                                .may_defer = true,
                                                .progress = on_progress,
                                                .context = intake},
                       ret_id);
        free(ids);
    }
    free(checksums);
    return rv;
}

/* There is no space for a copy: but it may be here already. Errors: NOSPACE (it is not), those of hashing. */
static int find_held(struct intake *intake, struct replica_content_id *ret_id)
{
    struct replica_content_id id;
    struct replica_hash *ids;
    uint64_t checksum;
    int rv;
    intake_clear(intake->copy, NULL);
    intake->to = -1;
    intake->cloned = intake->frozen = false;
    show_writes(intake);
    rv = hash_source(intake, NULL, &ids, &checksum);
    if (rv != 0)
        return rv;
    contents_tree_root(ids, replica_merkle_chunks((uint64_t)intake->before.st_size),
                       (uint64_t)intake->before.st_size, &id);
    free(ids);
    rv = store_add_check(&intake->files->store, &id, on_progress, intake);
    if (rv == 0)
        *ret_id = id;
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_CORRUPT ? REPLICA_E_NOSPACE : rv;
}

static int ingest_whole(struct intake *intake, struct replica_content_id *ret_id)
{
    int rv = copy_whole(intake, ret_id);
    return rv == REPLICA_E_NOSPACE ? find_held(intake, ret_id) : rv;
}

/* One that goes into a pack. */
static int add_packed(struct intake *intake, const uint8_t *bytes, size_t n,
                      struct replica_content_id *ret_id)
{
    struct replica_hash hash;
    if (on_progress(intake, n) != 0)
        return REPLICA_E_CANCELLED;
    replica_merkle_chunk(bytes, n, &hash);
    return store_add(&intake->files->store,
                     &(struct store_incoming){.ids = &hash, .length = n, .data = bytes, .is_new = true},
                     ret_id);
}

static int ingest_packed(struct intake *intake, struct replica_content_id *ret_id)
{
    size_t n = (size_t)intake->before.st_size;
    uint8_t bytes[REPLICA_CONTENTS_PACKED_MAX];
    struct stat after;
    int rv = replica_files_source_read_small(intake->from, bytes, n);
    if (rv == 0 && (replica_files_source_look(intake->from, &after) != 0 ||
                    !replica_files_source_is_unchanged(&intake->before, &after)))
        rv = REPLICA_E_BUSY;
    return rv != 0 ? rv : add_packed(intake, bytes, n, ret_id);
}

/* Errors: INVALID (no regular file), TOOBIG, IO. */
static int look_at_source(struct intake *intake)
{
    if (replica_files_source_look(intake->from, &intake->before) != 0)
        return replica_error_of_errno(errno);
    if (!S_ISREG(intake->before.st_mode))
        return REPLICA_E_INVALID;
    return (uint64_t)intake->before.st_size > REPLICA_CONTENT_SIZE_MAX ? REPLICA_E_TOOBIG : 0;
}

static int ingest_source(struct intake *intake, struct replica_content_id *ret_id)
{
    int rv = look_at_source(intake);
    uint8_t byte;
    if (rv != 0)
        return rv;
    if (pread(intake->from, &byte, 1, 0) < 0 && errno == EBADF)
        return REPLICA_E_DENIED;
    if (intake->before.st_size == 0)
        return replica_contents_ingest(&intake->files->store.base, "", 0, ret_id);
    return intake->before.st_size <= REPLICA_CONTENTS_PACKED_MAX ? ingest_packed(intake, ret_id)
                                                                 : ingest_whole(intake, ret_id);
}

static int copy_growth(struct intake *intake, uint32_t chunks)
{
    const struct replica_file_reading reading = {.fd = intake->from,
                                                 .length = chunks * REPLICA_CHUNK_SIZE,
                                                 .shared = intake->shared,
                                                 .take = write_copy,
                                                 .progress = on_progress,
                                                 .context = intake};
    struct replica_hash *ids = NULL;
    uint64_t checksum;
    int rv = check_space(intake);
    if (rv == 0)
        rv = intake_prepare(intake->copy, reading.length);
    if (rv == 0)
        rv = files_resize(intake->files, intake->copy->fd, reading.length);
    if (rv != 0)
        return rv;
    intake->to = intake->copy->fd;
    intake->copy->advanced = chunks;
    rv = hash_file(intake->copy, &reading, &ids, &checksum);
    free(ids);
    return rv;
}

static struct intake open_source(struct replica_intake *copy, int fd, replica_progress *progress,
                                 void *context)
{
    const int own = replica_files_source_reopen(fd);
    assert(copy->files->is_local);
    return (struct intake){.files = copy->files,
                           .copy = copy,
                           .from = own >= 0 ? own : fd,
                           .shared = own < 0,
                           .to = -1,
                           .writer = REPLICA_FILE_WRITER_INIT,
                           .progress = progress,
                           .context = context};
}

int replica_intake_advance(struct replica_intake *copy, int fd, replica_progress *progress, void *context)
{
    struct intake intake = open_source(copy, fd, progress, context);
    int rv = look_at_source(&intake);
    const uint32_t chunks = (uint32_t)((uint64_t)intake.before.st_size / REPLICA_CHUNK_SIZE);
    if (rv == 0 && chunks > copy->advanced && copy->files->store.can_punch)
        rv = copy_growth(&intake, chunks);
    if (!intake.shared)
        close(intake.from);
    return rv;
}

int replica_intake_finish(struct replica_intake *copy, int fd, replica_progress *progress, void *context,
                          struct replica_content_id *ret_id)
{
    struct intake intake = open_source(copy, fd, progress, context);
    const int rv = ingest_source(&intake, ret_id);
    intake_clear(copy, rv == 0 ? ret_id : NULL);
    if (!intake.shared)
        close(intake.from);
    return rv;
}

int replica_contents_files_ingest_fd(struct replica_contents *contents, int fd,
                                     int (*progress)(void *context, uint64_t bytes), void *context,
                                     struct replica_content_id *ret_id)
{
    struct replica_intake *copy = replica_intake_new(contents, NULL, NULL);
    const int rv =
        copy == NULL ? REPLICA_E_NOMEM : replica_intake_finish(copy, fd, progress, context, ret_id);
    replica_intake_destroy(&copy);
    return rv;
}
