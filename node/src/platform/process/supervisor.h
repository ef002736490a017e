/* supervisor: tells systemd the state of the node, by the protocol of sd_notify(3). That protocol is one datagram, and
 * systemd documents it as stable, so Remora does not link libsystemd and its dependencies. Any thread. */
#ifndef NODE_SUPERVISOR_H
#define NODE_SUPERVISOR_H

/* Sends lines such as "READY=1" to the socket that NOTIFY_SOCKET names. Without that variable, and on errors, it does nothing. */
void supervisor_notify(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
