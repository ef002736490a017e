/* closer: who has closed a descriptor, and why. FUSE sends the same request for close(2), for an exit and for a
 * kill, and names only the calling thread. /proc has the rest, while that thread waits for the reply.
 *
 * The node asks remora-mountd where it cannot see the thread itself, so this code depends on libc only.
 * Any thread: nothing here waits for that process. */
#ifndef NODE_MOUNTD_CLOSER_H
#define NODE_MOUNTD_CLOSER_H

#include "fs/mountd/message.h"

/* The helper's reply has the values of both enums. */
enum mountd_closer_identity {
    MOUNTD_CLOSER_UNKNOWN,
    MOUNTD_CLOSER_OPENER, /* a thread of the process that has opened the file */
    MOUNTD_CLOSER_OTHER,  /* such as a forked child */
};

enum mountd_closer_fate {
    MOUNTD_CLOSER_LIVES,    /* or exits by itself, with any code */
    MOUNTD_CLOSER_EXECUTES, /* The new program may write to a copy of the descriptor. */
    MOUNTD_CLOSER_KILLED,   /* It is dying of a signal. */
    MOUNTD_CLOSER_HIDDEN,   /* It may be, but the caller lacks the permission to see that. */
};

struct mountd_closer {
    enum mountd_closer_identity identity;
    enum mountd_closer_fate fate; /* LIVES if the identity is OTHER */
};

/* A thread's id is 0 if it is in a PID namespace that the mount does not see. */
struct mountd_closer mountd_closer_examine(pid_t closer, pid_t opener);
/* The same for a caller that expects the same closer again. Opening a file in /proc costs twice as much as
 * reading it, so *kept stays open until the caller closes it. It is -1, or from a call for that closer. */
struct mountd_closer mountd_closer_examine_again(pid_t closer, pid_t opener, int *kept);
enum mountd_closer_fate mountd_closer_find_fate(pid_t thread);

/* The helper's side of MOUNTD_CLOSER, and the node's. The result is UNKNOWN and LIVES if the reply is an error. */
void mountd_closer_serve(int socket, const struct mountd_message *request);
struct mountd_message mountd_closer_request(pid_t closer, pid_t opener);
struct mountd_closer mountd_closer_read_reply(int32_t value);

#endif
