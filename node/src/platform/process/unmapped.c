#include "platform/process/unmapped.h"

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>

#define USUAL_OVERFLOW 65534      /* the kernel's default for users that are not mapped */
#define IDS            UINT32_MAX /* how many numbers there are; the last one means "no id" */

static uint32_t read_overflow(const char *path)
{
    FILE *file = fopen(path, "re");
    uint32_t id = USUAL_OVERFLOW;
    if (file != NULL && fscanf(file, "%" SCNu32, &id) != 1)
        id = USUAL_OVERFLOW;
    if (file != NULL)
        fclose(file);
    return id;
}

/* A map is lines of: first number inside, first outside, how many. One that cannot be read counts as partial. */
static bool maps_all(const char *path)
{
    FILE *file = fopen(path, "re");
    uint64_t mapped = 0;
    uint32_t n;
    if (file == NULL)
        return false;
    while (fscanf(file, "%*u %*u %" SCNu32, &n) == 1)
        mapped += n;
    fclose(file);
    return mapped >= IDS;
}

bool node_user_is_certain(uid_t uid)
{
    return uid != read_overflow("/proc/sys/kernel/overflowuid") || maps_all("/proc/self/uid_map");
}

bool node_group_is_certain(gid_t gid)
{
    return gid != read_overflow("/proc/sys/kernel/overflowgid") || maps_all("/proc/self/gid_map");
}
