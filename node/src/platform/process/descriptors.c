#include "platform/process/descriptors.h"

#include "replica/disk_posix.h"
#include "replica/error.h"
#include "replica/number.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

/* Who may come in depends on how many descriptors are taken, in sixteenths of the limit. From NO_PEERS on no new
 * peer may, until no more than FREE_AGAIN are taken: without a gap between the two, the ports would open and close
 * all the time. */
#define FREE_AGAIN 6
#define NO_PEERS   8
/* Peers that wait in the queue of a port when it closes are let in all the same. There are three ports, and so
 * many may wait at each. */
#define WAITING 1
/* From here on no new app may come in, either. The rest is for the store, and for what connected apps send: up to
 * 64 at once before their connection is looked at. */
#define NO_APPS 14
/* Drafts get none from here on (replica/disk_posix.h). */
#define NO_DRAFTS 15

/* Mounts and their files do not count against these thresholds. They raise the ones for peers by at most this much of the
 * process's limit. */
#define RAISED 3

#define MOUNT_DESCRIPTORS 6 /* its session and journal, and the copies for its holder */
#define MOUNTS_SHARE      16
#define PLACES_SHARE      4
#define HUB_SHARE         16
#define BUCKET_SHARE      32
#define UNREAD_SHARE      16

static atomic_size_t places, mounts; /* that are taken */

static rlim_t process_limit(void)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : NODE_DESCRIPTORS_MAX;
}

static rlim_t limit(void)
{
    return replica_min(process_limit(), NODE_DESCRIPTORS_MAX);
}

/* The file of a place opens its descriptors only at some write, and that write must not fail. So each place keeps one free. */
static rlim_t before_promised(unsigned sixteenths)
{
    return replica_excess(process_limit() / 16 * sixteenths, places);
}

static rlim_t threshold(unsigned sixteenths)
{
    const rlim_t ceiling = replica_min(process_limit() / 16 * replica_min(sixteenths + RAISED, NO_APPS),
                                       before_promised(NO_DRAFTS));
    return replica_min(limit() / 16 * sixteenths + 2 * places + MOUNT_DESCRIPTORS * mounts, ceiling);
}

static bool is_below(int fd, unsigned sixteenths)
{
    return fd >= 0 && (rlim_t)fd < threshold(sixteenths);
}

int node_descriptors_init(char **ret_message)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0)
        return 0;
    files.rlim_cur = files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
    if (limit() >= NODE_DESCRIPTORS_MIN)
        return 0;
    if (asprintf(
            ret_message,
            "the open file limit is %llu, and a node needs %d; raise the limit (`ulimit -n`, LimitNOFILE=)",
            (unsigned long long)limit(), NODE_DESCRIPTORS_MIN) < 0)
        *ret_message = NULL;
    return REPLICA_E_NOSPACE;
}

int node_descriptors_backlog(void)
{
    return (int)(limit() / 16 * WAITING);
}

bool node_descriptors_for_peers(int fd)
{
    return is_below(fd, NO_PEERS);
}

bool node_descriptors_for_apps(int fd)
{
    return is_below(fd, NO_APPS);
}

size_t node_descriptors_left_for_apps(int fd)
{
    return replica_excess(threshold(NO_APPS), (uint64_t)fd);
}

/* -1: there is none. */
static int next_free(void)
{
    int fd = open("/", O_PATH | O_CLOEXEC);
    if (fd >= 0)
        close(fd);
    return fd;
}

bool node_descriptors_are_free(void)
{
    return is_below(next_free(), FREE_AGAIN);
}

/* This ends a sixteenth before apps are refused, so that `remora commit` and `remora umount` can still make room. */
bool node_descriptors_admit_work(void)
{
    const int fd = next_free();
    return fd >= 0 && (rlim_t)fd + MOUNT_DESCRIPTORS < before_promised(NO_APPS);
}

bool node_descriptors_are_left(void)
{
    const int fd = next_free();
    return fd >= 0 && !replica_disk_posix_is_reserved(fd);
}

size_t node_descriptors_mounts_max(void)
{
    return replica_min(limit() / MOUNTS_SHARE, NODE_MOUNTS_MAX);
}

void node_descriptors_set_mounts(size_t n)
{
    mounts = n;
}

size_t node_descriptors_hub_max(void)
{
    return limit() / HUB_SHARE;
}

size_t node_descriptors_bucket_max(void)
{
    return limit() / BUCKET_SHARE;
}

size_t node_descriptors_unread_max(void)
{
    return limit() / UNREAD_SHARE;
}

size_t node_descriptors_places_left(void)
{
    const size_t all = replica_min(process_limit() / PLACES_SHARE, NODE_PLACES_MAX), taken = places;
    return all > taken ? all - taken : 0;
}

void node_descriptors_take_place(void)
{
    places++;
}

void node_descriptors_free_places(size_t n)
{
    places -= n;
}
