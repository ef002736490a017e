/* The wheel's programs find their libraries relative to their own directory, which pip renames and deletes in an upgrade.
 * The child therefore gets the path from which this process has loaded them, where pip has put the new ones. */
#include "platform/process/self.h"

#include <errno.h>
#include <limits.h>
#include <link.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BUNDLED_LIBRARIES "/libexec/remora/lib/"
#define VARIABLE          "LD_LIBRARY_PATH="
#define SETTING_SIZE      (sizeof VARIABLE + PATH_MAX)

/* The dynamic linker would split a path with a separator into relative ones. */
static int find_bundle(struct dl_phdr_info *library, size_t size, void *ret_setting)
{
    const char *path = library->dlpi_name;
    (void)size;
    if (path[0] != '/' || strstr(path, BUNDLED_LIBRARIES) == NULL || strpbrk(path, ":;") != NULL)
        return 0;
    snprintf(ret_setting, SETTING_SIZE, VARIABLE "%.*s", (int)(strrchr(path, '/') - path), path);
    return 1;
}

int node_self_spawn(char *name, const posix_spawn_file_actions_t *actions,
                    const posix_spawnattr_t *attributes, pid_t *ret_pid)
{
    char setting[SETTING_SIZE], *arguments[] = {name, NULL};
    const bool is_bundled = dl_iterate_phdr(find_bundle, setting) != 0;
    size_t n = 0, kept = 0;
    while (environ[n] != NULL)
        n++;
    char **environment = calloc(n + 2, sizeof *environment);
    if (environment == NULL)
        return ENOMEM;
    for (size_t i = 0; i < n; i++)
        if (!is_bundled || strncmp(environ[i], VARIABLE, strlen(VARIABLE)) != 0)
            environment[kept++] = environ[i];
    environment[kept] = is_bundled ? setting : NULL;
    const int error = posix_spawn(ret_pid, "/proc/self/exe", actions, attributes, arguments, environment);
    free(environment);
    return error;
}
