/* lifeline: a pipe that tells the holder at once that the node has died (message.h).
 *
 * The descriptors of a process stay open until its last thread has ended, which may need the holder's help (stuck.h). The
 * writing end therefore belongs to an idle thread with a descriptor table of its own. Before Linux 5.9 it is an ordinary
 * descriptor. One lifeline per process; main thread only. */
#ifndef NODE_MOUNTD_LIFELINE_H
#define NODE_MOUNTD_LIFELINE_H

/* Returns the reading end, borrowed until mountd_lifeline_close, or -1. */
int mountd_lifeline_open(void);
void mountd_lifeline_close(void);

#endif
