#include "fs/mount/life/waiting.h"

#include "fs/mount/life/hidden.h"
#include "fs/mount/life/point.h"
#include "fs/mount/life/seal.h"
#include "fs/mountd/client.h"

#include <assert.h>
#include <poll.h>
#include <unistd.h>

static int attach_path(const char *path, const struct mount_words *words)
{
    const char *name = words->url[0] != '\0' ? "origin" : words->name;
    char reason[MOUNTD_REASON_MAX];
    int fuse = -1;

    const int rv = mountd_client_has_helper()
                       ? mountd_client_mount(path, name, words->options.read_only, &fuse, reason)
                       : mount_point_attach(path, name, words->options.read_only, &fuse);
    return rv == 0 ? fuse : -1;
}

int mount_waiting_begin(const char *data, const char *path, const struct mount_words *words)
{
    assert(words->options.all_users);

    if (mount_point_covers(path, data))
        return -1;

    const int beneath = mount_hidden_open(path);
    const bool was_sealed = mount_seal_read(beneath) == MOUNT_SEAL_SEALED;

    const int fuse = attach_path(path, words);
    if (fuse >= 0 && (mount_hidden_record(data, path, beneath, was_sealed) || was_sealed))
        mount_seal_apply(beneath, true);

    if (beneath >= 0)
        close(beneath);
    return fuse;
}

void mount_waiting_check(int *fuse)
{
    struct pollfd connection = {.fd = *fuse};

    if (poll(&connection, 1, 0) != 1)
        return;

    close(*fuse);
    *fuse = -1;
}
