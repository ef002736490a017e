/* The formats are described in cgroups(7) and the kernel's admin-guide/cgroup-v2.rst. */
#include "platform/process/resources.h"

#include "gossip/bucket_window.h"
#include "platform/process/descriptors.h"
#include "platform/process/mount_table.h"
#include "replica/number.h"

#include <inttypes.h>
#include <limits.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CPUS_MAX         8192 /* the largest NR_CPUS that Linux can be built with */
#define UNLIMITED        UINT64_MAX
#define MIB              (UINT64_C(1) << 20)
#define MEMORY_LIMIT_MAX (UINT64_C(1) << 62) /* Version 1 shows no limit as a larger number. */

static FILE *open_in(const char *directory, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", directory, name) < (int)sizeof path ? fopen(path, "re")
                                                                                    : NULL;
}

/* Reads the first or second number of a file. "max", -1 and a missing file all mean that there is no limit. */
static uint64_t read_limit(const char *directory, const char *name, unsigned field)
{
    FILE *file = open_in(directory, name);
    int64_t values[2] = {0, 0};
    if (file == NULL)
        return UNLIMITED;
    if (fscanf(file, "%" SCNd64 " %" SCNd64, &values[0], &values[1]) <= (int)field)
        values[field] = 0;
    fclose(file);
    return values[field] > 0 ? (uint64_t)values[field] : UNLIMITED;
}

static void lower(uint64_t *limit, uint64_t value)
{
    if (value < *limit)
        *limit = value;
}

static uint64_t quota_cpus(uint64_t quota_us, uint64_t period_us)
{
    return quota_us == UNLIMITED || period_us == UNLIMITED ? UNLIMITED
                                                           : (quota_us + period_us - 1) / period_us;
}

struct memory_stat {
    uint64_t unreclaimable;
    uint64_t inherited_limit; /* Version 1 also shows the limit of ancestors that are not visible. */
};

/* Version 1 repeats some names for the cgroup alone, and has the sums with its descendants under "total_". */
static struct memory_stat read_memory_stat(const char *directory)
{
    static const char *const UNRECLAIMABLE[] = {"anon", "shmem", "sock", "pagetables", "slab_unreclaimable"};
    struct memory_stat stat = {.inherited_limit = UNLIMITED};
    uint64_t version_1 = 0, version_2 = 0, value;
    char name[64];

    FILE *file = open_in(directory, "memory.stat");
    if (file == NULL)
        return stat;
    while (fscanf(file, "%63s %" SCNu64, name, &value) == 2) {
        if (strcmp(name, "hierarchical_memory_limit") == 0)
            stat.inherited_limit = value;
        if (strcmp(name, "total_rss") == 0 || strcmp(name, "total_shmem") == 0)
            version_1 += value;
        for (size_t i = 0; i < sizeof UNRECLAIMABLE / sizeof UNRECLAIMABLE[0]; i++)
            if (strcmp(name, UNRECLAIMABLE[i]) == 0)
                version_2 += value;
    }
    fclose(file);

    stat.unreclaimable = version_1 > 0 ? version_1 : version_2;
    return stat;
}

/* Above memory.high, a process that has nothing to reclaim is throttled until it stalls. */
static void read_memory(const char *directory, struct node_cgroup_limits *limits)
{
    const struct memory_stat stat = read_memory_stat(directory);
    uint64_t limit = stat.inherited_limit;

    lower(&limit, read_limit(directory, "memory.max", 0));
    lower(&limit, read_limit(directory, "memory.high", 0));
    lower(&limit, read_limit(directory, "memory.limit_in_bytes", 0));
    if (limit >= MEMORY_LIMIT_MAX)
        return;

    lower(&limits->memory, limit);
    lower(&limits->memory_free, limit > stat.unreclaimable ? limit - stat.unreclaimable : 0);
}

/* A cgroup has only the files of its own version and controllers. */
static void read_cgroup(const char *directory, struct node_cgroup_limits *limits)
{
    lower(&limits->cpus,
          quota_cpus(read_limit(directory, "cpu.max", 0), read_limit(directory, "cpu.max", 1)));
    lower(&limits->cpus, quota_cpus(read_limit(directory, "cpu.cfs_quota_us", 0),
                                    read_limit(directory, "cpu.cfs_period_us", 0)));
    read_memory(directory, limits);
}

/* Reads the cgroup `path` and its ancestors, as far as a mount of the hierarchy's `root` at `point` shows them. */
static void read_ancestors(const char *point, const char *root, const char *path,
                           struct node_cgroup_limits *limits)
{
    const size_t root_n = strcmp(root, "/") == 0 ? 0 : strlen(root);
    char directory[PATH_MAX], *slash;
    if (strncmp(path, root, root_n) != 0 || (path[root_n] != '/' && path[root_n] != '\0') ||
        snprintf(directory, sizeof directory, "%s%s", point, path + root_n) >= (int)sizeof directory)
        return;
    do {
        read_cgroup(directory, limits);
        slash = strrchr(directory + strlen(point), '/');
        if (slash != NULL)
            *slash = '\0';
    } while (slash != NULL);
}

/* The hierarchy of version 2 lists no controllers. */
static bool is_hierarchy(const struct mount_table_entry *mount, const char *controllers)
{
    if (controllers[0] == '\0')
        return strcmp(mount->type, "cgroup2") == 0;
    return strcmp(mount->type, "cgroup") == 0 && mount_table_lists(mount->options, controllers);
}

static void read_mounts(const struct mount_table *table, const char *controllers, const char *path,
                        struct node_cgroup_limits *limits)
{
    MOUNT_TABLE_EACH (mount, table)
        if (is_hierarchy(mount, controllers))
            read_ancestors(mount->path, mount->root, path, limits);
}

struct node_cgroup_limits node_resources_cgroup(const char *proc)
{
    struct node_cgroup_limits limits = {.cpus = UNLIMITED, .memory = UNLIMITED, .memory_free = UNLIMITED};
    FILE *file = open_in(proc, "cgroup");
    char *line = NULL;
    size_t size = 0;
    struct mount_table table;
    if (file == NULL)
        return limits;

    (void)mount_table_read_in(proc, &table);
    while (getline(&line, &size, file) > 0) { /* id:controllers:path */
        char *rest = line, *controllers;
        strsep(&rest, ":");
        controllers = strsep(&rest, ":");
        if (rest != NULL && (*controllers == '\0' || strstr(controllers, "cpu") != NULL ||
                             strstr(controllers, "memory") != NULL))
            read_mounts(&table, controllers, strsep(&rest, "\n"), &limits);
    }

    mount_table_close(&table);
    free(line);
    fclose(file);
    return limits;
}

unsigned node_resources_cpus(void)
{
    cpu_set_t sets[CPUS_MAX / CPU_SETSIZE];
    const long n = sched_getaffinity(0, sizeof sets, sets) == 0 ? CPU_COUNT_S(sizeof sets, sets)
                                                                : sysconf(_SC_NPROCESSORS_ONLN);
    return (unsigned)node_resources_clamp(n > 0 ? (uint64_t)n : 1, 1,
                                          node_resources_cgroup("/proc/self").cpus);
}

uint64_t node_resources_memory(void)
{
    const long pages = sysconf(_SC_PHYS_PAGES);
    uint64_t bytes = node_resources_cgroup("/proc/self").memory;
    if (pages > 0)
        lower(&bytes, (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE));
    return bytes;
}

uint32_t node_resources_bucket_requests(void)
{
    /* A request has buffers of 1.5 MiB, and each direction gets a sixteenth of the memory. */
    const uint64_t memory_per_request = (uint64_t)24 << 20;
    const uint64_t affordable =
        replica_min(node_resources_memory() / memory_per_request, node_descriptors_bucket_max());

    return (uint32_t)replica_clamp(affordable, GOSSIP_WINDOW_USUAL, GOSSIP_WINDOW_MAX);
}

/* The write-behind buffer gets a quarter of the memory, and each other part a sixteenth;
 * a connection in each direction takes 2.5 MiB. The upper bounds serve 16
 * peers with 16 connections each, and are beyond what the data channel can use. The lower bounds keep one transfer at
 * full speed. */
struct node_budget node_resources_budget(unsigned cpus, uint64_t memory)
{
    const uint64_t share = memory / 16, for_cpus = node_resources_clamp(4 * (uint64_t)cpus, 64, 256);
    return (struct node_budget){.connections = node_resources_clamp(share / (2 * MIB), 16, for_cpus),
                                .queued_bytes = node_resources_clamp(share, 16 * MIB, 256 * MIB),
                                .buffer_bytes =
                                    node_resources_clamp(memory / 4, 32 * MIB, 4096 * (uint64_t)MIB),
                                .arriving_bytes = node_resources_clamp(share, 32 * MIB, 96 * MIB)};
}
