/* producer: a command whose output is put. What it wrote counts only once it has ended well, which a pipe of
 * the shell cannot tell. */
#ifndef CLI_PRODUCER_H
#define CLI_PRODUCER_H

#include <sys/types.h>

struct cli_producer {
    const char *name; /* borrowed */
    pid_t pid;        /* 0: none, or it has ended */
    int output;       /* to read from */
};

/* command: as for execvp; borrowed. It has our standard input and error. 0 or an exit code. */
int cli_producer_start(const char *const command[], struct cli_producer *ret_producer);
/* Waits for its end. 0 if it succeeded, else an exit code after saying how it ended. */
int cli_producer_wait(struct cli_producer *producer);
/* Nobody wants its output any more: ends it if it runs, and lets go of its output. */
void cli_producer_close(struct cli_producer *producer);

#endif
