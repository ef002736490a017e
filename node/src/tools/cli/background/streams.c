#include "tools/cli/background/streams.h"

#include <assert.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#define STREAMS_N    3
#define MESSAGES_MAX 65536 /* bytes; a failed start and a failed rollback print a few lines each */

static const int STREAMS[STREAMS_N] = {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO};

union control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof STREAMS)];
};

/* Returns the socket that has received them, or -1 with errno. */
static int send_streams(void)
{
    union control control = {.bytes = {0}};
    const struct msghdr message = {.msg_control = &control, .msg_controllen = sizeof control};
    int ends[2];

    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    control.header.cmsg_len = CMSG_LEN(sizeof STREAMS);
    memcpy(control.bytes + CMSG_LEN(0), STREAMS, sizeof STREAMS);

    if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;

    const bool is_sent = sendmsg(ends[1], &message, 0) >= 0;
    close(ends[1]);
    if (is_sent)
        return ends[0];

    close(ends[0]);
    return -1;
}

int background_streams_park(void)
{
    const int messages = memfd_create("messages", MFD_CLOEXEC);
    if (messages < 0)
        return -1;

    fflush(NULL);
    const int parked = send_streams();
    for (size_t i = 0; parked >= 0 && i < STREAMS_N; i++)
        dup2(messages, STREAMS[i]);

    close(messages);
    return parked;
}

/* The kernel installs received descriptors at the lowest free numbers. */
static void receive_streams(int parked)
{
    union control control;
    struct msghdr message = {.msg_control = &control, .msg_controllen = sizeof control};

    for (size_t i = 0; i < STREAMS_N; i++)
        close(STREAMS[i]);
    (void)recvmsg(parked, &message, MSG_DONTWAIT);
}

void background_streams_restore(int parked)
{
    char messages[MESSAGES_MAX];
    assert(parked > STDERR_FILENO);

    fflush(NULL);
    const ssize_t n = pread(STDERR_FILENO, messages, sizeof messages, 0);

    receive_streams(parked);
    close(parked);
    if (n > 0)
        fwrite(messages, 1, (size_t)n, stderr);
}
