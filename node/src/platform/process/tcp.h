/* tcp: what the kernel knows about the path of a TCP connection. Any thread. */
#ifndef NODE_PROCESS_TCP_H
#define NODE_PROCESS_TCP_H

#include <stdbool.h>
#include <stdint.h>

/* The kernel probes a connection after this idle time, and then at the interval. So firewalls keep the
 * connection, and a broken path is found before the next request would wait on it. */
#define NODE_TCP_IDLE_S     2
#define NODE_TCP_INTERVAL_S 1
#define NODE_TCP_PROBES     10

void node_tcp_keep_alive(int fd);

/* poll then reports the socket only once it has n bytes to read (SO_RCVLOWAT), or fewer while its buffer is
 * small. */
void node_tcp_set_low_water(int fd, int n);

/* Whether the other machine has acknowledged nothing for that long, although several packets have asked it
 * to. Unlike with TCP_USER_TIMEOUT, a slow link or a receiver that does not read is no reason. */
bool node_tcp_is_broken(int fd, uint32_t silence_ms);

/* The following return 0 if the value is unknown. */

/* The lowest round-trip time that the kernel has recently seen, which excludes queueing. */
uint64_t node_tcp_round_trip_us(int fd);
/* Bytes since the connection was opened. */
uint64_t node_tcp_received(int fd);
uint64_t node_tcp_acknowledged(int fd);

#endif
