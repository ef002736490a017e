#include "tools/csi/server.h"

#include "platform/process/log.h"
#include "platform/process/loop.h"
#include "platform/process/thread.h"
#include "tools/cli/output/format.h"
#include "tools/csi/methods.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

/* The kubelet opens a connection for each call, and has at most one call and one request for statistics per mount. Further
 * connections are closed, and further calls are UNAVAILABLE; the kubelet retries both. */
#define CONNECTIONS_MAX 1024
#define JOBS_MAX        1024
#define READ_SIZE       16384

struct server {
    const struct csi_options *options;
    struct node_loop *loop;
    int listener;
    size_t connections_n;
    struct replica_list jobs;
};

struct connection {
    struct server *server;
    int socket;
    struct node_watch *watch;
    struct csi_grpc *grpc;
    struct replica_buffer output;
};

/* A call that runs. It continues if its client goes, because a half-finished mount would be left behind. */
struct job {
    struct replica_link link;
    struct server *server;
    struct connection *connection; /* loop only; NULL: it was closed */
    int32_t stream;
    pthread_t thread;
    struct node_post post;
    struct csi_call call;
    enum csi_status status;
    size_t message_n;
    char request[]; /* the message, then the path */
};

static void close_connection(struct connection *connection)
{
    REPLICA_LIST_EACH (struct job, job, &connection->server->jobs, link)
        if (job->connection == connection)
            job->connection = NULL;
    connection->server->connections_n--;
    if (connection->watch != NULL)
        node_loop_watch_destroy(&connection->watch);
    csi_grpc_destroy(&connection->grpc);
    replica_buffer_close(&connection->output);
    close(connection->socket);
    free(connection);
}

/* A client that does not read is not read from either, which bounds the output. Returns false if the connection has ended. */
static bool write_output(struct connection *connection)
{
    struct replica_buffer *output = &connection->output;
    while (csi_grpc_send(connection->grpc, output)) {
        ssize_t n;
        if (output->size == 0)
            return node_loop_watch_change(connection->watch, EPOLLIN) == 0;
        n = send(connection->socket, output->data, output->size, MSG_NOSIGNAL);
        if (n < 0)
            return errno == EAGAIN && node_loop_watch_change(connection->watch, EPOLLOUT) == 0;
        output->size -= (size_t)n;
        memmove(output->data, output->data + n, output->size);
    }
    return false;
}

static bool read_input(struct connection *connection)
{
    uint8_t data[READ_SIZE];
    const ssize_t n = recv(connection->socket, data, sizeof data, 0);
    return n > 0 ? csi_grpc_receive(connection->grpc, data, (size_t)n) : n < 0 && errno == EAGAIN;
}

static void on_connection_ready(void *context, uint32_t events)
{
    struct connection *connection = context;
    if ((events & EPOLLIN && !read_input(connection)) || events & (EPOLLHUP | EPOLLERR) ||
        !write_output(connection))
        close_connection(connection);
}

/* Calls */

static void answer_job(void *context)
{
    struct job *job = context;
    struct connection *connection = job->connection;
    pthread_join(job->thread, NULL);
    if (connection != NULL && job->status == CSI_OK)
        csi_grpc_reply(connection->grpc, job->stream, job->call.response.data, job->call.response.size);
    else if (connection != NULL)
        csi_grpc_fail(connection->grpc, job->stream, job->status, job->call.text);
    if (connection != NULL && !write_output(connection))
        close_connection(connection);
    replica_list_remove(&job->server->jobs, &job->link);
    csi_call_close(&job->call);
    free(job);
}

static void *run_job(void *context)
{
    struct job *job = context;
    const char *path = job->request + job->message_n;
    job->status = csi_methods_run(&job->call, path, (const uint8_t *)job->request, job->message_n);
    if (job->status != CSI_OK) {
        cli_format_tame(job->call.text); /* It may quote a pod's attributes. */
        node_log(NODE_LOG_WARNING, "csi_failed", "method=%s status=%d text=\"%s\"", path, (int)job->status,
                 job->call.text);
    }
    node_loop_post(job->server->loop, &job->post);
    return NULL;
}

static void start_job(void *context, int32_t stream, const char *path, const uint8_t *message, size_t n)
{
    struct connection *connection = context;
    struct server *server = connection->server;
    struct job *job = server->jobs.n < JOBS_MAX ? malloc(sizeof *job + n + strlen(path) + 1) : NULL;
    if (job != NULL) {
        *job = (struct job){.server = server,
                            .connection = connection,
                            .stream = stream,
                            .post = {answer_job, job},
                            .call.options = server->options,
                            .message_n = n};
        memcpy(job->request, message, n);
        strcpy(job->request + n, path);
    }
    if (job != NULL && node_thread_start("call", run_job, job, &job->thread) == 0) {
        replica_list_append(&server->jobs, &job->link);
        return;
    }
    free(job);
    csi_grpc_fail(connection->grpc, stream, CSI_UNAVAILABLE, "the driver has too many calls in progress");
}

/* Listening */

static void on_listener_ready(void *context, uint32_t events)
{
    struct server *server = context;
    const int socket = accept4(server->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    struct connection *connection;
    (void)events;
    if (socket < 0)
        return;
    connection = server->connections_n < CONNECTIONS_MAX ? malloc(sizeof *connection) : NULL;
    if (connection == NULL) {
        close(socket);
        return;
    }
    *connection =
        (struct connection){.server = server, .socket = socket, .grpc = csi_grpc_new(start_job, connection)};
    server->connections_n++;
    if (connection->grpc == NULL ||
        node_loop_watch(server->loop, socket, EPOLLIN, on_connection_ready, connection, &connection->watch) !=
            0 ||
        !write_output(connection))
        close_connection(connection);
}

int csi_server_run(const struct csi_options *options, int listener)
{
    struct server server = {.options = options, .listener = listener};
    struct node_watch *watch;
    int rv = node_loop_new(&server.loop);
    if (rv == 0)
        rv = node_loop_watch(server.loop, listener, EPOLLIN, on_listener_ready, &server, &watch);
    return rv == 0 ? node_loop_run(server.loop) : rv;
}
