/* The notices that a node of another user sends to the helper's notifier. Whatever they are, the notifier writes only whole
 * messages. A memory file stands in for /dev/fuse. */
#include "fs/mount/kernel/notifier.h"
#include "fs/mountd/wire.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* The helper never runs the notifier as root, which would open the paths in the notices. */
uid_t __wrap_geteuid(void)
{
    return 65533;
}

static void check_messages(int fd)
{
    struct fuse_out_header header;
    off_t at = 0;
    for (; pread(fd, &header, sizeof header, at) == sizeof header; at += header.len) {
        assert(header.len >= sizeof header);
        assert(header.error != NOTIFIER_SYNC);
    }
    assert(at == lseek(fd, 0, SEEK_END));
}

/* A sync notice is longer than most inputs, so the input also overwrites the start of a valid one's body. */
static void write_sync(int fd, const uint8_t *data, size_t size)
{
    const size_t head = sizeof(struct fuse_out_header);
    struct replica_buffer notice;
    replica_buffer_init(&notice);
    mount_notifier_add_sync(&notice, "", &(uint64_t){1}, 1);
    memcpy(notice.data + head, data, size < notice.size - head ? size : notice.size - head);
    notifier_write_all(fd, notice.data, notice.size);
    replica_buffer_close(&notice);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const int fd = memfd_create("fuse", 0);
    if (fd < 0)
        abort();
    notifier_write_all(fd, data, size);
    write_sync(fd, data, size);
    check_messages(fd);
    close(fd);
    return 0;
}
