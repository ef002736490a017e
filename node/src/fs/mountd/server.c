#include "fs/mountd/server.h"

#include "fs/mountd/closer.h"
#include "fs/mountd/signals.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define THREADS_MAX 1024 /* Several for each pod of a machine. Further connections are refused. */
#define IDLE_MS     200  /* how soon a keeper notices that it is not needed any more */

struct connection {
    const struct mountd_options *options;
    int socket;
};

static atomic_uint threads;

void mountd_server_serve(const struct mountd_options *options, int socket)
{
    struct mountd_message request;
    uint32_t kind;
    mountd_message_limit_wait(socket);
    kind = mountd_message_receive(socket, &request) ? request.packet.kind : 0;
    if (kind == MOUNTD_HELLO) {
        mountd_tenant_serve(options, socket, &request);
        return;
    }
    if (!options->is_keeper &&
        (kind == MOUNTD_MOUNT || kind == MOUNTD_BIND || kind == MOUNTD_UNMOUNT || kind == MOUNTD_TUNE))
        mountd_target_serve(options, socket, &request);
    else if (!options->is_keeper && kind == MOUNTD_NOTIFIER)
        mountd_spawn_notifier(socket);
    else if (!options->is_keeper && kind == MOUNTD_LOOKUP)
        mountd_lookup_serve(socket, &request);
    else if (!options->is_keeper && kind == MOUNTD_CLOSER)
        mountd_closer_serve(socket, &request);
    else if (!options->is_keeper && kind == MOUNTD_SIGNALS)
        mountd_message_reply(socket, (int32_t)mountd_signals_examine(request.packet.value));
    else
        mountd_message_refuse(socket, EPROTO, "the request is malformed or unknown");
    mountd_message_close(&request);
    close(socket);
}

static void *run_connection(void *context)
{
    struct connection *connection = context;
    mountd_server_serve(connection->options, connection->socket);
    free(connection);
    atomic_fetch_sub(&threads, 1);
    return NULL;
}

static bool start_connection(const struct mountd_options *options, int socket)
{
    struct connection *connection = malloc(sizeof *connection);
    pthread_t thread;
    if (connection == NULL)
        return false;
    *connection = (struct connection){options, socket};
    if (atomic_fetch_add(&threads, 1) < THREADS_MAX &&
        pthread_create(&thread, NULL, run_connection, connection) == 0) {
        pthread_detach(thread);
        return true;
    }
    atomic_fetch_sub(&threads, 1);
    free(connection);
    return false;
}

static bool is_permitted(const struct mountd_options *options, uid_t user)
{
    for (size_t i = 0; i < options->users_n; i++)
        if (options->users[i] == user)
            return true;
    return false;
}

static void admit(const struct mountd_options *options, int socket)
{
    if (!is_permitted(options, mountd_message_peer(socket)))
        mountd_message_refuse(socket, EACCES, "it does not serve the node's user; start it with --user");
    else if (start_connection(options, socket))
        return;
    else
        mountd_message_refuse(socket, EAGAIN, "it has too many connections");
    close(socket);
}

void mountd_server_run(const struct mountd_options *options, int listener)
{
    struct pollfd waiting = {.fd = listener, .events = POLLIN};
    do {
        if (poll(&waiting, 1, options->is_keeper ? IDLE_MS : -1) == 1) {
            const int socket = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
            if (socket >= 0)
                admit(options, socket);
            else
                (void)poll(NULL, 0, IDLE_MS); /* No descriptor is free. */
        }
    } while (!options->is_keeper || atomic_load(&threads) > 0);
}
