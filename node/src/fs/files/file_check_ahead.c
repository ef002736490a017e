/* Checking ahead of a reader. The first load of a cached file would otherwise alternate between the disk, the check and the copy
 * to the program.
 *
 * A read that crosses the start of a stride has a worker check a later stride. That needs no record of each reader, serves several
 * readers of one file, and at most doubles what scattered reads take from the disk. */
#include "fs/files/files_internal.h"

#include "replica/contents_store.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define STRIDE_CHUNKS 8
#define STRIDES_AHEAD 2 /* The worker has a stride's time to start, and does not meet the reader. */
#define JOBS_MAX      3 /* One worker stays free. Without a job, the reader checks those chunks itself. */

struct check_ahead {
    struct node_job job;
    struct node_file *file;       /* kept, so that its node_files outlives the job */
    struct file_version *version; /* kept */
    struct replica_range range;
};

/* Jobs that share a descriptor spoil the kernel's read-ahead, which then fills the page cache with small folios. Those
 * double the cost of each later mapping and copy. A fault in a mapping with MADV_HUGEPAGE reads 2 MiB into one folio
 * (do_sync_mmap_readahead in mm/filemap.c). If anything fails here, the check reads the range by itself. */
static void load_range(const struct file_version *version, struct replica_range range)
{
    const uint64_t offset = range.first * REPLICA_CHUNK_SIZE;
    int fd;

    assert(offset < version->size);

    if (replica_contents_open_file(version->files->contents, replica_contents_reader_id(version->reader),
                                   false /* hands out */, &fd) != 0)
        return;

    const size_t n = (size_t)replica_min(range.count * REPLICA_CHUNK_SIZE, version->size - offset);
    void *pages = mmap(NULL, n, PROT_READ, MAP_SHARED, fd, (off_t)offset);
    close(fd);
    if (pages == MAP_FAILED)
        return;

    (void)madvise(pages, n, MADV_HUGEPAGE);
    (void)madvise(pages, n, FILE_POPULATE_READ);
    munmap(pages, n);
}

static void run_check(struct node_job *job)
{
    const struct check_ahead *check = (struct check_ahead *)job;

    load_range(check->version, check->range);

    /* The store sets damaged data aside, and the reader then fetches it again. */
    (void)replica_contents_reader_check_range(check->version->reader, check->range);
}

static void end_check(struct node_job *job)
{
    struct check_ahead *check = (struct check_ahead *)job;

    atomic_fetch_sub(&check->file->files->checks_ahead, 1);
    files_version_release(check->version);
    node_files_release(&check->file);
    free(check);
}

static void submit_check(void *context)
{
    struct check_ahead *check = context;
    struct node_workers *workers = node_get_workers(check->file->files->node);

    if (workers != NULL)
        node_workers_submit(workers, &check->job);
    else /* The node is stopping. */
        end_check(&check->job);
}

void file_check_ahead(struct node_file *file, struct file_version *version, uint64_t offset, size_t n)
{
    const uint64_t stride_bytes = STRIDE_CHUNKS * REPLICA_CHUNK_SIZE;
    const uint64_t stride = (offset + n) / stride_bytes;
    struct node_files *files = file->files;

    if (stride == offset / stride_bytes || (stride + STRIDES_AHEAD) * stride_bytes >= version->size ||
        replica_contents_reader_unchecked(version->reader) == 0)
        return;

    struct check_ahead *check = NULL;
    if (atomic_fetch_add(&files->checks_ahead, 1) < JOBS_MAX)
        check = malloc(sizeof *check);
    if (check == NULL) {
        atomic_fetch_sub(&files->checks_ahead, 1);
        return;
    }

    node_files_keep(file);
    atomic_fetch_add(&version->references, 1);
    *check = (struct check_ahead){
        .job = {.run = run_check, .done = end_check, .post = {.call = submit_check, .context = check}},
        .file = file,
        .version = version,
        .range = {(uint32_t)(stride + STRIDES_AHEAD) * STRIDE_CHUNKS, STRIDE_CHUNKS}};
    node_loop_post(files->loop, &check->job.post);
}
