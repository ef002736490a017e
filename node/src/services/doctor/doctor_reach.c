/* Whether other nodes' ports can be reached from here: connections that are opened and closed again, all at
 * once. */
#include "gossip/endpoint.h"
#include "platform/process/loop.h"
#include "services/doctor/doctor.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Enough for a connection over any distance with one lost packet. */
#define REACH_MS 2000
#define PORTS    3 /* control, data, bulk */

struct trial {
    const char *endpoint;
    unsigned port;
    bool bulk;
    int fd;           /* -1: it is over */
    char problem[64]; /* "": it answered */
};

static void end(struct trial *trial, const char *problem)
{
    if (trial->fd >= 0)
        close(trial->fd);
    trial->fd = -1;
    snprintf(trial->problem, sizeof trial->problem, "%s", problem);
}

static void begin_trial(struct trial *trial, const char *endpoint, unsigned port)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    char name[GOSSIP_ENDPOINT_MAX + 1], service[8];
    struct gossip_endpoint parsed;
    struct addrinfo *address;
    *trial = (struct trial){.endpoint = endpoint, .port = port, .fd = -1};
    if (gossip_endpoint_parse(endpoint, &parsed) != 0) { /* a node can say of itself whatever it likes */
        end(trial, "the address is invalid");
        return;
    }
    gossip_endpoint_name(&parsed, name);
    snprintf(service, sizeof service, "%u", trial->port % 65536);
    if (getaddrinfo(name, service, &hints, &address) != 0) {
        end(trial, "the host name cannot be resolved");
        return;
    }
    trial->fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (trial->fd < 0 ||
        (connect(trial->fd, address->ai_addr, address->ai_addrlen) != 0 && errno != EINPROGRESS))
        end(trial, strerror(errno));
    freeaddrinfo(address);
}

/* Once it can be written to it is connected, or has failed. */
static void look(struct trial *trial)
{
    int error = 0;
    socklen_t n = sizeof error;
    if (getsockopt(trial->fd, SOL_SOCKET, SO_ERROR, &error, &n) != 0)
        error = errno;
    end(trial, error == 0 ? "" : strerror(error));
}

static void wait_for(struct trial *trials, size_t n)
{
    uint64_t until_ms = node_now_ms() + REACH_MS, now_ms;
    struct pollfd polled[DOCTOR_REACH_MAX * PORTS];
    assert(n <= DOCTOR_REACH_MAX * PORTS);
    for (size_t open = 1; open > 0 && (now_ms = node_now_ms()) < until_ms;) {
        open = 0;
        for (size_t i = 0; i < n; i++) {
            polled[i] = (struct pollfd){.fd = trials[i].fd, .events = POLLOUT};
            open += trials[i].fd >= 0;
        }
        if (open == 0 || poll(polled, n, (int)(until_ms - now_ms)) <= 0)
            continue;
        for (size_t i = 0; i < n; i++)
            if (trials[i].fd >= 0 && polled[i].revents != 0)
                look(&trials[i]);
    }
    for (size_t i = 0; i < n; i++)
        if (trials[i].fd >= 0)
            end(&trials[i], "no answer");
}

static size_t begin(struct trial trials[PORTS], const struct doctor_peer *peer)
{
    struct gossip_endpoint endpoint = {.port = 0};
    unsigned port = gossip_endpoint_parse(peer->endpoint, &endpoint) == 0 ? endpoint.port : 0;
    begin_trial(&trials[0], peer->endpoint, port);
    begin_trial(&trials[1], peer->endpoint, port + 1);
    if (peer->bulk_port == 0)
        return 2;
    begin_trial(&trials[2], peer->endpoint, peer->bulk_port);
    trials[2].bulk = true;
    return 3;
}

static void add_trial(struct doctor_report *report, const char *check, const struct trial *trial,
                      const char *advice)
{
    if (trial->bulk)
        doctor_say(report, check, DOCTOR_WARNING,
                   "open this port in all firewalls; until then, file data uses the data port, which costs "
                   "more CPU time",
                   "port %u of %s, for bulk transfers: %s", trial->port, trial->endpoint, trial->problem);
    else
        doctor_say(report, check, DOCTOR_WRONG, advice, "port %u of %s: %s", trial->port, trial->endpoint,
                   trial->problem);
}

void doctor_reach(struct doctor_report *report, const char *check, const struct doctor_peer *peers, size_t n,
                  const char *advice)
{
    struct trial trials[DOCTOR_REACH_MAX * PORTS];
    size_t trials_n = 0, failed = 0;
    for (size_t i = 0; i < n && i < DOCTOR_REACH_MAX; i++)
        trials_n += begin(&trials[trials_n], &peers[i]);
    wait_for(trials, trials_n);
    for (size_t i = 0; i < trials_n; i++)
        if (trials[i].problem[0] != '\0') {
            failed++;
            add_trial(report, check, &trials[i], advice);
        }
    if (failed == 0 && trials_n > 0)
        doctor_say(report, check, DOCTOR_WELL, "", "all ports answer at %s%s", peers[0].endpoint,
                   n > 1 ? " and the other peers that were tried" : "");
}
