#include "tools/cli/files/make.h"

#include "tools/cli/paths/entry.h"

#include <string.h>
#include <sys/stat.h>

#define PASSABLE 0300 /* its maker must be able to put something into it, whatever the umask: as `mkdir -p` */

uint32_t cli_make_mode(uint32_t most)
{
    mode_t mask = umask(0); /* it can only be read by setting it */
    umask(mask);
    return most & ~(uint32_t)mask;
}

/* Bytes of path up to the end of the directory above its first `size` ones; 0: that is the root. */
static size_t above(const char *path, size_t size)
{
    while (size > 0 && path[size - 1] != '/')
        size--;
    return size > 0 ? size - 1 : 0;
}

/* Upwards to the first directory that is there, and down again. */
int cli_make_parents(struct cli *cli, const char *path)
{
    char parent[REPLICA_PATH_MAX + 1];
    size_t end = above(path, strlen(path)), there = end;
    bool exists = false;
    while (there > 0 && !exists) {
        struct remora_entry entry;
        int code;
        snprintf(parent, sizeof parent, "%.*s", (int)there, path);
        code = cli_entry_exists(cli, parent, &exists, &entry);
        if (code != 0)
            return code;
        if (exists)
            remora_entry_free(&entry);
        else
            there = above(path, there);
    }
    while (there < end) {
        int error;
        there += there > 0; /* the slash */
        there += strcspn(path + there, "/");
        snprintf(parent, sizeof parent, "%.*s", (int)there, path);
        error = remora_mkdir(cli->remora, &cli->view, parent, cli_make_mode(0777) | PASSABLE, false);
        if (error == REPLICA_E_NOTDIR)
            return 0;
        if (error != 0)
            return cli_call_fail(cli, error, parent);
    }
    return 0;
}
