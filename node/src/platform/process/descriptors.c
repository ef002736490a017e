#include "platform/process/descriptors.h"

#include "replica/error.h"

#include <fcntl.h>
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

static rlim_t limit(void)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < NODE_DESCRIPTORS_MAX
               ? files.rlim_cur
               : NODE_DESCRIPTORS_MAX;
}

static bool is_below(int fd, unsigned sixteenths)
{
    return fd >= 0 && (rlim_t)fd < limit() / 16 * sixteenths;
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

bool node_descriptors_are_left(void)
{
    return next_free() >= 0;
}
