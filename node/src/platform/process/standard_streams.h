/* standard_streams: what both programs do about descriptors 0 to 2 before anything else.
 *
 * Whoever starts a program may have closed them. The kernel would then give their numbers to the next files
 * that are opened, and a warning meant for standard error would be written into one of these. So each number
 * that is free is taken by a descriptor that can neither be read nor written: whoever uses it is told EBADF, as if
 * it were closed still. */
#ifndef NODE_STANDARD_STREAMS_H
#define NODE_STANDARD_STREAMS_H

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static inline void standard_streams_take(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF && open("/", O_PATH) != fd) /* the lowest that is free */
            abort(); /* nobody could be told why */
}

#endif
