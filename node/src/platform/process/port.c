#include "platform/process/port.h"

#include "replica/error.h"

#include <errno.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* How long a borrower has to answer: a thread of his that has little else to do does so. Any program may listen
 * under these names and never answer, and costs whoever asks no more than this. */
#define ANSWER_MS 2000
#define BACKLOG   16

/* The first byte of an abstract name is zero. */
static int open_at(uint16_t port, unsigned place, struct sockaddr_un *ret_address, socklen_t *ret_n)
{
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    *ret_n = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1) +
             (socklen_t)snprintf(ret_address->sun_path + 1, sizeof ret_address->sun_path - 1,
                                 "remora-port-%u-%u", port, place);
    return socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
}

int node_port_borrow(uint16_t port, int *ret_fd)
{
    for (unsigned place = 0; place < NODE_PORT_BORROWERS_MAX; place++) {
        struct sockaddr_un address;
        socklen_t n;
        bool is_taken;
        int fd = open_at(port, place, &address, &n);
        if (fd < 0)
            return REPLICA_E_IO;
        if (bind(fd, (const struct sockaddr *)&address, n) == 0 && listen(fd, BACKLOG) == 0) {
            *ret_fd = fd;
            return 0;
        }
        is_taken = errno == EADDRINUSE;
        close(fd);
        if (!is_taken)
            return REPLICA_E_IO;
    }
    return REPLICA_E_BUSY;
}

int node_port_hear(int fd, int *ret_asker)
{
    struct ucred asker;
    socklen_t n = sizeof asker;
    int connection = accept4(fd, NULL, NULL, SOCK_CLOEXEC);
    if (connection < 0)
        return REPLICA_E_IO;
    if (getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &asker, &n) != 0 ||
        (asker.uid != 0 && asker.uid != geteuid())) {
        node_port_refuse(connection);
        return REPLICA_E_DENIED;
    }
    *ret_asker = connection;
    return 0;
}

/* A byte says no: an end without one says that the port is free. */
void node_port_refuse(int asker)
{
    (void)!send(asker, "", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    close(asker);
}

bool node_port_claim(uint16_t port)
{
    bool let_go = false;
    for (unsigned place = 0; place < NODE_PORT_BORROWERS_MAX && !let_go; place++) {
        struct sockaddr_un address;
        socklen_t n;
        int fd = open_at(port, place, &address, &n);
        if (fd < 0)
            return false;
        if (connect(fd, (const struct sockaddr *)&address, n) == 0) {
            struct pollfd answered = {.fd = fd, .events = POLLIN};
            char no;
            let_go = poll(&answered, 1, ANSWER_MS) > 0 && recv(fd, &no, 1, MSG_DONTWAIT) != 1;
        }
        close(fd);
    }
    return let_go;
}
