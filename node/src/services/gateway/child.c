#include "services/gateway/child.h"

#include "client/client.h"
#include "platform/process/descriptors.h"
#include "replica/error.h"
#include "replica/ids.h"
#include "services/gateway/gateway.h"
#include "services/gateway/session.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SOURCES_AT    4 /* in argv */
#define CHECK_NODE_MS 250

static bool read_arguments(int argc, char **argv, struct gateway_options *options)
{
    char message[S3_WORD_MESSAGE_MAX];
    struct replica_id view;

    if (argc < SOURCES_AT + 2 || argc > SOURCES_AT + 2 * S3_WORD_SOURCES_MAX || options->secret == NULL ||
        options->secret[0] == '\0')
        return false;

    options->socket = argv[1];
    options->timeout_ms = (uint32_t)strtoul(argv[2], NULL, 10);
    options->is_local = strcmp(argv[3], GATEWAY_CHILD_LOCAL) == 0;

    for (int i = SOURCES_AT; i + 1 < argc; i += 2) {
        struct gateway_source *source = &options->sources[options->sources_n++];

        if (s3_word_parse(argv[i], &source->word, message) != 0 || replica_id_parse(argv[i + 1], &view) != 0)
            return false;
        memcpy(source->view.id, view.bytes, sizeof source->view.id);
    }
    return true;
}

/* The process may outlive `remora run`, and whoever reads the output of that waits for all its writers. */
static bool report_ready(void)
{
    const int null = open("/dev/null", O_WRONLY | O_CLOEXEC);

    const bool is_told = write(STDOUT_FILENO, "", 1) == 1;
    if (null >= 0) {
        dup2(null, STDOUT_FILENO);
        dup2(null, STDERR_FILENO);
        close(null);
    }
    return is_told;
}

/* The node closes the views unless some connection is attached to them.
 * Returns the connection, or NULL. */
static struct remora *attach_views(const struct gateway_options *options)
{
    struct remora *remora = NULL;

    if (gateway_session_connect_to_node(options->socket, &remora) != 0)
        return NULL;

    for (size_t i = 0; i < options->sources_n; i++) {
        const int rv = client_result_of_call(remora, "view.attach",
                                             FIELDS(CLIENT_VIEW(&options->sources[i].view)), NULL);
        if (rv == REPLICA_E_UNAVAILABLE || rv == REPLICA_E_BUSY) {
            remora_close(&remora);
            return NULL;
        }
    }
    return remora;
}

/* Until the lifeline ends, this attaches the views again after each restart of the node. */
static void keep_views(const struct gateway_options *options, struct remora **remora)
{
    struct pollfd lifeline = {.fd = STDIN_FILENO}; /* It reports only the end. */

    while (poll(&lifeline, 1, CHECK_NODE_MS) <= 0) {
        if (*remora != NULL && remora_is_lost(*remora))
            remora_close(remora);
        if (*remora == NULL)
            *remora = attach_views(options);
    }
}

int gateway_child_main(int argc, char **argv)
{
    static struct gateway_source sources[S3_WORD_SOURCES_MAX];
    struct gateway_options options = {.fd = GATEWAY_CHILD_SOCKET_FD,
                                      .secret = getenv("AWS_SECRET_ACCESS_KEY"),
                                      .sources = sources,
                                      .connections_max = GATEWAY_CONNECTIONS_MAX};
    struct gateway *gateway = NULL;
    char *message = NULL;

    if (!read_arguments(argc, argv, &options)) {
        fprintf(stderr, "remora-node: `s3` is only for `remora run --s3` of the same release\n");
        return EXIT_FAILURE;
    }

    /* A shutdown or a scheduler signals all processes of a job, and the program may still read while it ends. */
    signal(SIGTERM, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);

    int rv = node_descriptors_init(&message);
    if (rv == 0)
        rv = gateway_new(&options, &gateway);
    if (rv != 0) {
        fprintf(stderr, "remora: the S3 endpoint: %s\n", message != NULL ? message : replica_error_text(rv));
        free(message);
        return EXIT_FAILURE;
    }

    struct remora *remora = attach_views(&options);
    if (report_ready()) {
        /* A cache may be unable to get the times of a tag once that has moved on, and the program may take long to start. */
        gateway_prepare(gateway);
        keep_views(&options, &remora);
    }

    gateway_destroy(&gateway);

    /* A node that has just started would keep them for a while. */
    for (size_t i = 0; i < options.sources_n && remora != NULL; i++)
        (void)remora_view_close(remora, &sources[i].view);
    remora_close(&remora);
    return EXIT_SUCCESS;
}
