/* A database's MANIFEST, which we read before LevelDB does. */
#include "io/kv/leveldb_manifest.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct leveldb_manifest manifest;
    int fd = memfd_create("manifest", MFD_CLOEXEC);
    if (fd < 0 || write(fd, data, n) != (ssize_t)n || leveldb_manifest_read(fd, &manifest) != 0 ||
        manifest.end > manifest.size)
        abort();
    close(fd);
    return 0;
}
