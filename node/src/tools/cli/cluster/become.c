/* Becoming the program that is a node: it lies beside this one, or where it was installed to. */
#include "tools/cli/cli.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int cli_become_node(char **argv)
{
    static const char *const PLACES[] = {"remora-node", "../libexec/remora/remora-node"};
    char path[PATH_MAX + 64], *name;
    ssize_t n = readlink("/proc/self/exe", path, PATH_MAX - 1);
    int error = errno;
    path[n > 0 ? n : 0] = '\0';
    name = strrchr(path, '/');
    for (size_t i = 0; name != NULL && i < sizeof PLACES / sizeof PLACES[0]; i++) {
        strcpy(name + 1, PLACES[i]);
        execv(path, argv);
        error = errno;
    }
    return cli_fail(CLI_FAILED, "cannot run remora-node: %s; reinstall Remora", strerror(error));
}
