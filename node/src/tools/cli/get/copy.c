#include "tools/cli/get/copy.h"

#include "platform/process/resources.h"
#include "replica/contents_files_hash.h"
#include "replica/contents_files_write.h"
#include "replica/error.h"

#include <errno.h>
#include <linux/fs.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

struct copy {
    int to;
    struct replica_file_writer writer;
    atomic_int error; /* errno of a write */
    int (*progress)(void *context, uint64_t done);
    void *context;
};

int cli_copy_write(int fd, const uint8_t *bytes, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        ssize_t wrote = pwrite(fd, bytes + done, n - done, (off_t)(offset + done));
        if (wrote < 0 && errno != EINTR)
            return -1;
        done += wrote > 0 ? (size_t)wrote : 0;
    }
    return 0;
}

static int write_chunk(void *context, uint64_t offset, const uint8_t *bytes, size_t n)
{
    struct copy *copy = context;
    if (replica_file_write(&copy->writer, copy->to, bytes, n, offset) == 0)
        return 0;
    atomic_store(&copy->error, errno);
    return REPLICA_E_IO;
}

static int on_progress(void *context, uint64_t done)
{
    const struct copy *copy = context;
    return copy->progress == NULL ? 0 : copy->progress(copy->context, done);
}

bool cli_copy_clone(int from, int to)
{
    return ioctl(to, FICLONE, from) == 0;
}

static int hash_and_copy(const struct replica_file_reading *reading, char ret_content[CLI_CONTENT_TEXT],
                         uint64_t *ret_checksum)
{
    uint32_t chunks = replica_merkle_chunks(reading->length);
    struct replica_hash *ids = malloc((chunks + 1u) * sizeof *ids), root;
    int rv = ids == NULL ? REPLICA_E_NOMEM : replica_contents_files_hash(reading, ids, ret_checksum);
    if (rv == 0 && reading->length > 0)
        replica_merkle_fold(ids, chunks, &root);
    else if (rv == 0)
        replica_merkle_hash_bytes("", 0, &root);
    free(ids);
    if (rv == 0)
        replica_hex_format(root.bytes, REPLICA_HASH_SIZE, ret_content);
    return rv;
}

static void plan_cpus(void)
{
    replica_file_set_cpus(node_resources_cpus());
}

int cli_copy(int from, int to, uint64_t size, int (*progress)(void *context, uint64_t done), void *context,
             char ret_content[CLI_CONTENT_TEXT], uint64_t *ret_checksum)
{
    struct copy copy = {
        .to = to, .writer = REPLICA_FILE_WRITER_INIT, .progress = progress, .context = context};
    const struct replica_file_reading reading = {.fd = from,
                                                 .length = size,
                                                 .take = to >= 0 ? write_chunk : NULL,
                                                 .progress = on_progress,
                                                 .context = &copy};
    static pthread_once_t planned = PTHREAD_ONCE_INIT;
    int code;
    pthread_once(&planned, plan_cpus);
    if (to >= 0 && ftruncate(to, (off_t)size) != 0)
        return -1;
    /* Other threads may have copied all of it before this one asks for the first time. */
    if (on_progress(&copy, 0) != 0)
        return 1;
    code = ret_content == NULL ? replica_contents_files_hash(&reading, NULL, ret_checksum)
                               : hash_and_copy(&reading, ret_content, ret_checksum);
    if (code == REPLICA_E_CANCELLED)
        return 1;
    if (code != 0) {
        errno = code == REPLICA_E_NOMEM ? ENOMEM : copy.error != 0 ? copy.error : EIO;
        return -1;
    }
    return 0;
}
