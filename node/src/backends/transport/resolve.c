/* Names of other nodes are looked up on threads of their own. libzmq would do it on the thread that serves
 * connections, where one name server that does not answer would hold up everybody. Nobody waits for the end
 * of a look-up: whoever started it may let go of it before, and the last of the two frees it. */
#include "backends/transport/transport_internal.h"

#include "platform/process/loop.h"
#include "platform/process/thread.h"
#include "platform/process/wildcard.h"

#include <arpa/inet.h>
#include <assert.h>
#include <fcntl.h>
#include <net/if.h>
#include <netdb.h>
#include <sys/eventfd.h>

#define LOOKUPS_MAX   16 /* at once, of the whole process; links ask again at their next tick */
#define ADDRESSES_MAX 64 /* of one name */

enum lookup_state { LOOKUP_RUNNING, LOOKUP_FOUND, LOOKUP_FAILED };

struct node_lookup {
    _Atomic unsigned references;
    _Atomic int state;
    int done_fd; /* The thread's own duplicate, because it may outlive the transport. */
    char name[GOSSIP_ENDPOINT_MAX + 1];
    struct node_hosts hosts;
    uint64_t ended_ms;
};

static _Atomic unsigned lookups;

bool node_resolve_is_numeric(const struct gossip_endpoint *endpoint)
{
    struct in_addr v4;
    return endpoint->host[0] == '[' || inet_pton(AF_INET, endpoint->host, &v4) == 1;
}

void node_resolve_release(struct node_lookup **lookup)
{
    if (*lookup != NULL && atomic_fetch_sub(&(*lookup)->references, 1) == 1)
        free(*lookup);
    *lookup = NULL;
}

static void format(const struct addrinfo *one, char ret_address[INET6_ADDRSTRLEN + 2])
{
    const struct sockaddr_in *v4 = (const void *)one->ai_addr;
    const struct sockaddr_in6 *v6 = (const void *)one->ai_addr;
    char text[INET6_ADDRSTRLEN] = "";
    if (one->ai_family == AF_INET)
        inet_ntop(AF_INET, &v4->sin_addr, text, sizeof text);
    else
        inet_ntop(AF_INET6, &v6->sin6_addr, text, sizeof text);
    snprintf(ret_address, INET6_ADDRSTRLEN + 2, one->ai_family == AF_INET ? "%s" : "[%s]", text);
}

/* IPv4 ones first. */
static unsigned sort(const struct addrinfo *found, const struct addrinfo *ret_sorted[ADDRESSES_MAX])
{
    unsigned n = 0;
    for (int family = 0; family < 2; family++)
        for (const struct addrinfo *one = found; one != NULL && n < ADDRESSES_MAX; one = one->ai_next)
            if (one->ai_family == (family == 0 ? AF_INET : AF_INET6))
                ret_sorted[n++] = one;
    return n;
}

static void *run(void *context)
{
    struct node_lookup *lookup = context;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    const struct addrinfo *sorted[ADDRESSES_MAX];
    struct addrinfo *found = NULL;

    if (getaddrinfo(lookup->name, NULL, &hints, &found) == 0) {
        const unsigned n = sort(found, sorted);
        for (unsigned i = 0; i < n && i < NODE_HOSTS_MAX; i++)
            format(sorted[i], lookup->hosts.numeric[lookup->hosts.n++]);
        freeaddrinfo(found);
    }

    lookup->ended_ms = node_now_ms();
    atomic_store(&lookup->state, lookup->hosts.n > 0 ? LOOKUP_FOUND : LOOKUP_FAILED);
    atomic_fetch_sub(&lookups, 1);

    eventfd_write(lookup->done_fd, 1);
    close(lookup->done_fd);
    node_resolve_release(&lookup);
    return NULL;
}

/* NULL: there is no memory, descriptor or thread. */
static struct node_lookup *start_thread(const char *name, int done_fd)
{
    pthread_t thread;
    struct node_lookup *lookup = calloc(1, sizeof *lookup);
    if (lookup == NULL)
        return NULL;

    atomic_init(&lookup->references, 2); /* the thread's and the caller's */
    snprintf(lookup->name, sizeof lookup->name, "%s", name);
    lookup->done_fd = fcntl(done_fd, F_DUPFD_CLOEXEC, 0);
    if (lookup->done_fd >= 0 && node_thread_start("lookup", run, lookup, &thread) == 0) {
        pthread_detach(thread);
        return lookup;
    }

    if (lookup->done_fd >= 0)
        close(lookup->done_fd);
    free(lookup);
    return NULL;
}

struct node_lookup *node_resolve_start(const char *name, int done_fd)
{
    struct node_lookup *lookup = NULL;

    if (atomic_fetch_add(&lookups, 1) < LOOKUPS_MAX)
        lookup = start_thread(name, done_fd);
    if (lookup == NULL)
        atomic_fetch_sub(&lookups, 1);
    return lookup;
}

int node_resolve_result(const struct node_lookup *lookup, struct node_hosts *ret_hosts)
{
    const int state = atomic_load(&lookup->state);

    if (state == LOOKUP_RUNNING)
        return REPLICA_E_AGAIN;
    if (state == LOOKUP_FAILED)
        return REPLICA_E_NOTFOUND;
    *ret_hosts = lookup->hosts;
    return 0;
}

uint64_t node_resolve_ended_ms(const struct node_lookup *lookup)
{
    assert(atomic_load(&lookup->state) != LOOKUP_RUNNING);

    return lookup->ended_ms;
}

/* Our own names */

static bool is_own(const struct addrinfo *address)
{
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool own = fd >= 0 && bind(fd, address->ai_addr, address->ai_addrlen) == 0; /* at any port */
    if (fd >= 0)
        close(fd);
    return own;
}

int node_resolve_own(struct gossip_endpoint *endpoint)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *sorted[ADDRESSES_MAX];
    struct addrinfo *found;
    unsigned n;
    int code = REPLICA_E_INVALID;
    if (strcmp(endpoint->host, "*") == 0)
        strcpy(endpoint->host, node_wildcard_is_ipv6() ? "[::]" : "0.0.0.0");
    if (node_resolve_is_numeric(endpoint) || if_nametoindex(endpoint->host) != 0)
        return 0;
    if (getaddrinfo(endpoint->host, NULL, &hints, &found) != 0)
        return REPLICA_E_NOTFOUND;
    n = sort(found, sorted);
    for (unsigned i = 0; i < n && code != 0; i++)
        if (is_own(sorted[i])) {
            format(sorted[i], endpoint->host);
            code = 0;
        }
    freeaddrinfo(found);
    return code;
}
