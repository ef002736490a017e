/* The CPUs and memory that a process may use, read from made-up cgroup trees, and the budget that follows from them. */
/* Labels: threaded */
#include "platform/process/resources.h"

#include "scratch_support.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#define MIB (UINT64_C(1) << 20)

static char directory[SCRATCH_PATH_SIZE];

/* Creates the file and its parents. Each @ in the text stands for the scratch directory. */
static void put(const char *name, const char *text)
{
    char path[256];
    FILE *file;
    snprintf(path, sizeof path, "%s/%s", directory, name);
    for (char *slash = path + strlen(directory); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        mkdir(path, 0700);
        *slash = '/';
    }
    file = fopen(path, "w");
    assert_non_null(file);
    for (; *text != '\0'; text++)
        assert_true((*text == '@' ? fputs(directory, file) : fputc(*text, file)) >= 0);
    fclose(file);
}

static void expect_limits(uint64_t cpus, uint64_t memory)
{
    const struct node_cgroup_limits limits = node_resources_cgroup(directory);
    assert_int_equal(limits.cpus, cpus);
    assert_int_equal(limits.memory, memory);
}

static void version_2_takes_the_lowest_limit_of_all_ancestors(void **state)
{
    (void)state;
    put("cgroup", "0::/pod/app\n");
    put("mountinfo",
        "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 20 0:26 / @/fs rw shared:4 - cgroup2 cgroup2 rw\n");
    put("fs/pod/app/cpu.max", "max 100000\n");
    put("fs/pod/app/memory.max", "max\n");
    expect_limits(UINT64_MAX, UINT64_MAX);
    put("fs/pod/cpu.max", "250000 100000\n");
    put("fs/pod/memory.max", "2147483648\n");
    put("fs/pod/app/memory.max", "536870912\n");
    put("fs/other/cpu.max", "100000 100000\n");
    expect_limits(3 /* rounded up */, 512 * MIB);
}

/* A sidecar has no limit of its own, and the pod's other container uses most of the pod's. */
static void free_memory_is_the_least_that_any_ancestor_has_left(void **state)
{
    (void)state;
    put("cgroup", "0::/pod/sidecar\n");
    put("mountinfo", "30 20 0:26 / @/fs rw - cgroup2 cgroup2 rw\n");
    put("fs/pod/sidecar/memory.stat", "anon 1048576\nfile 9437184\nshmem 2097152\n");
    assert_int_equal(node_resources_cgroup(directory).memory_free, UINT64_MAX);

    put("fs/pod/sidecar/memory.high", "104857600\n");
    assert_int_equal(node_resources_cgroup(directory).memory_free, 97 * MIB);

    put("fs/pod/memory.max", "209715200\n");
    put("fs/pod/memory.stat", "anon 157286400\nfile 9437184\nshmem 2097152\nslab_reclaimable 4096\n");
    assert_int_equal(node_resources_cgroup(directory).memory_free, 48 * MIB);

    put("fs/pod/memory.stat", "anon 209715200\nshmem 2097152\n");
    assert_int_equal(node_resources_cgroup(directory).memory_free, 0);
}

static void version_1_shows_the_limit_of_a_hidden_ancestor(void **state)
{
    (void)state;
    put("cgroup", "3:memory:/pod/app\n");
    put("mountinfo", "31 20 0:27 /pod/app @/memory ro - cgroup cgroup rw,memory\n");
    put("memory/memory.limit_in_bytes", "9223372036854771712\n");
    expect_limits(UINT64_MAX, UINT64_MAX);

    put("memory/memory.stat", "rss 4096\nshmem 4096\nhierarchical_memory_limit 104857600\n"
                              "total_cache 9437184\ntotal_rss 1048576\ntotal_shmem 2097152\n");
    expect_limits(UINT64_MAX, 100 * MIB);
    assert_int_equal(node_resources_cgroup(directory).memory_free, 97 * MIB);
}

static void a_cgroup_namespace_shows_its_limits_at_the_mount_point(void **state)
{
    (void)state;
    put("cgroup", "0::/\n");
    put("mountinfo", "30 20 0:26 / @/fs ro - cgroup2 cgroup rw\n");
    put("fs/cpu.max", "10000 100000\n");
    expect_limits(1, UINT64_MAX);
}

/* Docker mounts the container's own cgroup of each hierarchy. */
static void version_1_has_a_hierarchy_for_each_controller(void **state)
{
    (void)state;
    put("cgroup", "5:cpuset:/docker/a\n4:cpu,cpuacct:/docker/a\n3:memory:/docker/a\n0::/\n");
    put("mountinfo", "31 20 0:27 /docker/a @/cpuset ro - cgroup cgroup rw,cpuset\n"
                     "32 20 0:28 /docker/a @/cpu ro - cgroup cgroup rw,cpu,cpuacct\n"
                     "33 20 0:29 /docker/a @/memory ro - cgroup cgroup rw,memory\n"
                     "34 20 0:29 /docker/ab @/other ro - cgroup cgroup rw,memory\n");
    put("cpu/cpu.cfs_quota_us", "-1\n");
    put("cpu/cpu.cfs_period_us", "50000\n");
    put("memory/memory.limit_in_bytes", "1073741824\n");
    put("other/memory.limit_in_bytes", "1\n");
    expect_limits(UINT64_MAX, 1024 * MIB);
    put("cpu/cpu.cfs_quota_us", "400000\n");
    expect_limits(8, 1024 * MIB);
}

static void missing_or_malformed_files_mean_no_limit(void **state)
{
    (void)state;
    expect_limits(UINT64_MAX, UINT64_MAX);
    put("cgroup", "nonsense\n:\n0::/\n");
    put("mountinfo", " - cgroup2 \n30 20 0:26 / @/fs ro - cgroup2 cgroup rw\n");
    put("fs/cpu.max", "100000 0\n");
    put("fs/memory.max", "");
    expect_limits(UINT64_MAX, UINT64_MAX);
}

static void the_affinity_mask_limits_the_cpus(void **state)
{
    cpu_set_t before, one;
    (void)state;
    assert_int_equal(sched_getaffinity(0, sizeof before, &before), 0);
    assert_in_range(node_resources_cpus(), 1, CPU_COUNT(&before));
    CPU_ZERO(&one);
    CPU_SET((size_t)sched_getcpu(), &one);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    assert_int_equal(node_resources_cpus(), 1);
    assert_int_equal(sched_setaffinity(0, sizeof before, &before), 0);
}

/* The two columns of the table in docs/internals/limits.md, and a small machine with much memory. */
static void the_budget_follows_cpus_and_memory(void **state)
{
    const struct node_budget small = node_resources_budget(64, 512 * MIB),
                             large = node_resources_budget(64, 8192 * MIB);
    (void)state;
    assert_int_equal(small.connections, 16);
    assert_int_equal(small.queued_bytes, 32 * MIB);
    assert_int_equal(small.arriving_bytes, 32 * MIB);
    assert_int_equal(large.connections, 256);
    assert_int_equal(large.queued_bytes, 256 * MIB);
    assert_int_equal(large.arriving_bytes, 96 * MIB);
    assert_int_equal(node_resources_budget(2, 8192 * MIB).connections, 64);
}

static int make_directory(void **state)
{
    (void)state;
    scratch_make(directory);
    return 0;
}

static int remove_directory(void **state)
{
    (void)state;
    scratch_remove(directory);
    return 0;
}

#define TREE(name) cmocka_unit_test_setup_teardown(name, make_directory, remove_directory)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TREE(version_2_takes_the_lowest_limit_of_all_ancestors),
        TREE(a_cgroup_namespace_shows_its_limits_at_the_mount_point),
        TREE(free_memory_is_the_least_that_any_ancestor_has_left),
        TREE(version_1_shows_the_limit_of_a_hidden_ancestor),
        TREE(version_1_has_a_hierarchy_for_each_controller),
        TREE(missing_or_malformed_files_mean_no_limit),
        cmocka_unit_test(the_affinity_mask_limits_the_cpus),
        cmocka_unit_test(the_budget_follows_cpus_and_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
