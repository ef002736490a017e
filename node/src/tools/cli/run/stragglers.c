#include "tools/cli/run/stragglers.h"

#include "platform/process/mount_table.h"

#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define START_TIME_FIELD 22  /* of /proc/PID/stat, whose second field is the name in parentheses */
#define PIDFD_OPEN       434 /* the system call of Linux 5.3, which glibc 2.31 does not name */
#define RECHECK_MS       20  /* between checks where that call is missing or denied */

struct process {
    char name[32];
    uint64_t began_ticks;
};

/* Returns false if the process has gone. */
static bool read_process(pid_t pid, struct process *ret_process)
{
    char path[64], text[1024];

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);

    /* The name may contain spaces and parentheses itself. */
    const char *name = strchr(text, '('), *name_end = strrchr(text, ')');
    const char *field = name_end;
    for (int i = 2; field != NULL && i < START_TIME_FIELD; i++)
        field = strchr(field + 1, ' ');
    if (name == NULL || field == NULL)
        return false;

    snprintf(ret_process->name, sizeof ret_process->name, "%.*s", (int)(name_end - name - 1), name + 1);
    ret_process->began_ticks = strtoull(field, NULL, 10);
    return true;
}

/* A zombie has no mounts. */
static bool has_mount(pid_t pid, dev_t device)
{
    struct mount_table table;

    (void)mount_table_read(pid, &table);
    const bool is_found = mount_table_has_device(&table, device);

    mount_table_close(&table);
    return is_found;
}

void stragglers_open(struct stragglers *stragglers, pid_t program, dev_t device)
{
    struct process process;
    char path[64];

    *stragglers = (struct stragglers){.namespace = -1, .device = device};

    if (!read_process(program, &process) || !has_mount(program, device))
        return;

    snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)program);
    stragglers->namespace = open(path, O_RDONLY | O_CLOEXEC);
    stragglers->began_ticks = process.began_ticks;
}

void stragglers_close(struct stragglers *stragglers)
{
    if (stragglers->namespace >= 0)
        close(stragglers->namespace);
    stragglers->namespace = -1;
}

bool stragglers_are_possible(const struct stragglers *stragglers)
{
    /* When the first process of a container exits, the kernel kills all others. */
    return stragglers->namespace >= 0 && getpid() != 1;
}

/* /proc lists processes by rising id, so the scan also meets the child of one that forks and exits meanwhile. */
static struct stragglers_found find_all(const struct stragglers *stragglers)
{
    struct stragglers_found found = {0};
    const struct dirent *entry;

    DIR *processes = stragglers_are_possible(stragglers) ? opendir("/proc") : NULL;
    if (processes == NULL)
        return found;

    while ((entry = readdir(processes)) != NULL) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        struct process process;

        /* A mount table is expensive to read, and an older process cannot descend from the program. */
        if (pid <= 0 || !read_process(pid, &process) || process.began_ticks < stragglers->began_ticks)
            continue;
        if (!has_mount(pid, stragglers->device))
            continue;

        if (found.n++ == 0) {
            found.first = pid;
            snprintf(found.name, sizeof found.name, "%s", process.name);
        }
    }

    closedir(processes);
    return found;
}

void stragglers_follow(const struct stragglers *stragglers, uint32_t timeout_ms,
                       struct stragglers_found *found)
{
    assert(found->n > 0);

    /* The descriptor becomes readable when the process ends. poll(2) ignores a negative one. */
    struct pollfd end = {.fd = (int)syscall(PIDFD_OPEN, found->first, 0), .events = POLLIN};
    (void)poll(&end, 1, end.fd >= 0 ? (int)timeout_ms : RECHECK_MS);
    if (end.fd >= 0)
        close(end.fd);

    if (!has_mount(found->first, stragglers->device))
        *found = find_all(stragglers);
}

static uint64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

struct stragglers_found stragglers_await(const struct stragglers *stragglers, uint32_t timeout_ms)
{
    const uint64_t deadline_ms = now_ms() + timeout_ms;
    struct stragglers_found found = find_all(stragglers);

    for (uint64_t at_ms = now_ms(); found.n > 0 && at_ms < deadline_ms; at_ms = now_ms())
        stragglers_follow(stragglers, (uint32_t)(deadline_ms - at_ms), &found);

    return found.n > 0 ? find_all(stragglers) : found;
}
