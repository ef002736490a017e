#include "tools/cli/get/durable.h"

#include <errno.h>
#include <unistd.h>

/* Some file systems have no fsync, most often for directories. That is no failure, since nothing else could be done there. */
static int result_of(int result)
{
    return result == 0 || errno == EINVAL || errno == ENOTSUP || errno == ENOSYS ? 0 : -1;
}

int cli_durable_add(struct cli_durable *durable, int fd)
{
    if (durable->many || durable->synced == CLI_DURABLE_EACH) {
        durable->many = true;
        return 0;
    }
    durable->synced++;
    return result_of(fsync(fd));
}

int cli_durable_all(struct cli_durable *durable, int fd)
{
    return durable->many ? result_of(syncfs(fd)) : 0;
}

int cli_durable_names(int dir)
{
    return result_of(fsync(dir));
}
