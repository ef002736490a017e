/* A connection to remora-mountd: any sequence of messages, with any descriptors. The helper must answer in well-formed messages
 * and leak no descriptor. It is confined to a directory without pods, so nothing is ever mounted. */
#include "fs/mountd/server.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define MESSAGES_MAX 12 /* These and their replies fit into the socket's buffers. */
#define FDS_MAX      (MOUNTD_FDS_MAX + 2)
#define CHOICES      5
#define FDS_CHECKED  128

/* The input is a series of these. */
struct step {
    uint8_t kind, id, fds_n, fds[FDS_MAX];
    int8_t value;
    uint8_t damage; /* 1: too short; 2: too long; 3: one byte is flipped */
    uint16_t position;
    char text[10];
};

static int choices[CHOICES], lifeline[2];

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    (void)argc;
    (void)argv;
    (void)mkdir("store", 0700);
    choices[0] = open("store", O_RDONLY);
    choices[1] = open("/proc/self/ns/mnt", O_RDONLY);
    choices[2] = open("store/LOCK", O_RDONLY | O_CREAT, 0600);
    choices[3] = open("/dev/null", O_RDWR);
    choices[4] = open(access("/dev/fuse", R_OK | W_OK) == 0 ? "/dev/fuse" : "/dev/null", O_RDWR);
    if (pipe(lifeline) != 0)
        abort();
    close(lifeline[1]);
    return 0;
}

static void send_step(int socket, const struct step *step)
{
    struct mountd_packet packet = {
        .magic = MOUNTD_MAGIC, .kind = step->kind, .value = step->value, .id = {step->id}};
    const size_t fds_n = step->fds_n % (FDS_MAX + 1), position = step->position % sizeof packet;
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(FDS_MAX * sizeof(int))];
    } control = {.header = {CMSG_LEN(fds_n * sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
    struct iovec parts[] = {{&packet, step->damage == 1 ? position : sizeof packet},
                            {&packet, step->damage == 2}};
    const struct msghdr message = {.msg_iov = parts,
                                   .msg_iovlen = 2,
                                   .msg_control = &control,
                                   .msg_controllen = control.header.cmsg_len};
    memcpy(packet.text, step->text, sizeof step->text);
    if (step->damage == 3)
        ((uint8_t *)&packet)[position] ^= 0xff;
    for (size_t i = 0; i < fds_n; i++)
        memcpy(control.bytes + CMSG_LEN(i * sizeof(int)), &choices[step->fds[i] % CHOICES], sizeof(int));
    if (packet.kind == MOUNTD_HELLO) /* Otherwise the helper would wait for the end of this process. */
        memcpy(control.bytes + CMSG_LEN(2 * sizeof(int)), &lifeline[0], sizeof(int));
    if (sendmsg(socket, &message, MSG_DONTWAIT) < 0)
        abort();
}

static int count_descriptors(void)
{
    int n = 0;
    for (int fd = 0; fd < FDS_CHECKED; fd++)
        n += fcntl(fd, F_GETFD) >= 0;
    return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct mountd_options OPTIONS = {.pods = "store"};
    const int before = count_descriptors();
    struct mountd_message reply;
    size_t sent = 0, replies = 0;
    struct step step;
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) != 0)
        abort();
    for (; sent < MESSAGES_MAX && sent < size / sizeof step; sent++) {
        memcpy(&step, data + sent * sizeof step, sizeof step);
        send_step(ends[0], &step);
    }
    shutdown(ends[0], SHUT_WR);
    mountd_server_serve(&OPTIONS, ends[1]);
    for (; mountd_message_receive(ends[0], &reply); replies++) {
        assert(reply.packet.kind == MOUNTD_REPLY);
        assert(reply.packet.value >= 0 || reply.fds_n == 0);
        mountd_message_close(&reply);
    }
    close(ends[0]);
    assert(replies >= 1 && replies <= sent + 1);
    assert(count_descriptors() <= before);
    return 0;
}
