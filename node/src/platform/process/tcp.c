#include "platform/process/tcp.h"

#include <assert.h>
#include <linux/tcp.h> /* The C library's tcp_info lacks the newer fields. */
#include <netinet/in.h>
#include <sys/socket.h>

/* The fourth retransmission leaves after 15 timeouts, so the limit grows with a congested link's delay. */
#define UNANSWERED_MIN 4
#define PROBES_MIN     3
#define WAITING_SHARE  4 /* Bytes below a low-water mark take at most this part of the receive buffer. */

static struct tcp_info read_info(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;

    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size);
    return info;
}

void node_tcp_keep_alive(int fd)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){NODE_TCP_IDLE_S}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){NODE_TCP_INTERVAL_S}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){NODE_TCP_PROBES}, sizeof(int));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
}

bool node_tcp_is_broken(int fd, uint32_t silence_ms)
{
    const struct tcp_info info = read_info(fd);
    const bool has_connected = info.tcpi_segs_in > 0;

    if (!has_connected || info.tcpi_last_ack_recv < silence_ms)
        return false;
    return info.tcpi_retransmits + info.tcpi_probes >= UNANSWERED_MIN || info.tcpi_probes >= PROBES_MIN;
}

void node_tcp_set_low_water(int fd, int n)
{
    int buffer_size = 0;
    socklen_t size = sizeof buffer_size;
    assert(n > 0);

    /* The kernel enlarges the buffer by what the reader takes in a round trip. If waiting bytes may fill it,
     * the sender pauses, and the buffer of a distant connection can stay as small as the mark for ever. */
    if (n > 1 && getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_size, &size) == 0 &&
        n > buffer_size / WAITING_SHARE)
        n = buffer_size / WAITING_SHARE;

    (void)setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &n, sizeof n);
}

uint64_t node_tcp_round_trip_us(int fd)
{
    const uint32_t us = read_info(fd).tcpi_min_rtt;

    return us == UINT32_MAX ? 0 : us;
}

uint64_t node_tcp_received(int fd)
{
    return read_info(fd).tcpi_bytes_received;
}

uint64_t node_tcp_acknowledged(int fd)
{
    return read_info(fd).tcpi_bytes_acked;
}
