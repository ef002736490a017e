/* The threads that hash drafts and start their writeback while they are being written (replica/contents_backlog.h). */
#include "fs/files/files_internal.h"

#include "platform/process/resources.h"
#include "platform/process/thread.h"
#include "replica/contents_backlog.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <stdlib.h>

/* This holds the hashes of at least 270 GiB of uncommitted data in large files. */
#define HASHES_MEMORY_MAX ((size_t)16 << 20)

static void *run_hasher(void *contents)
{
    uint8_t *buffer = malloc(REPLICA_CHUNK_SIZE);
    while (buffer != NULL && replica_backlog_hash_next(contents, true, buffer))
        ;
    free(buffer);
    return NULL;
}

static void *run_writeback(void *contents)
{
    while (replica_backlog_write_next(contents, true))
        ;
    return NULL;
}

/* Half of the CPUs are left to the programs that write, and to the mount. */
static unsigned count_hashers(void)
{
    return (unsigned)node_resources_clamp(node_resources_cpus() / 2, 1, FILE_HASHERS_MAX);
}

static int start_thread(struct node_files *files, const char *name, void *(*run)(void *contents))
{
    const int rv =
        node_thread_start(name, run, files->contents, &files->backlog_threads[files->backlog_threads_n]);
    if (rv == 0)
        files->backlog_threads_n++;
    return rv;
}

int file_backlog_start(struct node_files *files)
{
    int rv = replica_backlog_start(files->contents, HASHES_MEMORY_MAX);
    if (rv == 0)
        rv = start_thread(files, "writeback", run_writeback);
    for (unsigned n = count_hashers(); rv == 0 && n > 0; n--)
        rv = start_thread(files, "hasher", run_hasher);
    return rv;
}

void file_backlog_stop(struct node_files *files)
{
    if (files->backlog_threads_n > 0)
        replica_backlog_stop(files->contents);
    while (files->backlog_threads_n > 0)
        pthread_join(files->backlog_threads[--files->backlog_threads_n], NULL);
}
