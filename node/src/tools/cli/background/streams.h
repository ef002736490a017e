/* streams: keeps the command's standard streams out of its descriptor table while it replaces a node.
 *
 * They may be files in a mount, such as a job's log. Between two nodes, a write to such a file would wait for
 * the node that this command has yet to start, and so would the close of a child's copy. A descriptor that is
 * *parked* in the queue of a socket stays open, but no child gets a copy. */
#ifndef CLI_BACKGROUND_STREAMS_H
#define CLI_BACKGROUND_STREAMS_H

/* Replaces the streams with a file in memory, and returns the socket that holds them. The previous node must
 * still be running. Returns -1 with errno, and changes nothing, if it fails. */
int background_streams_park(void);
/* Puts the streams back, writes the collected messages to stderr, and closes the socket. */
void background_streams_restore(int parked);

#endif
