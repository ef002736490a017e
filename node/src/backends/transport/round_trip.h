/* The round-trip time of a TCP connection. This is a module of its own because it needs <linux/tcp.h>, which conflicts
 * with the <netinet/tcp.h> that czmq includes. Any thread. */
#ifndef NODE_TRANSPORT_ROUND_TRIP_H
#define NODE_TRANSPORT_ROUND_TRIP_H

#include <stdint.h>

/* The lowest round-trip time that the kernel has recently seen, which excludes queueing; 0 if it is unknown. */
uint64_t node_round_trip_us(int fd);

#endif
