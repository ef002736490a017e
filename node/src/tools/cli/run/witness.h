/* witness: whether a signal that came to this process was sent to its whole group. A process of the group that only
 * sleeps, with all signals blocked, has it pending then. It is made after all others in the group that matter: Linux
 * gives a group's signal to its newest process first. */
#ifndef CLI_WITNESS_H
#define CLI_WITNESS_H

#include <stdint.h>
#include <sys/types.h>

/* With the signals blocked that are asked about. -1: there is none, and nothing is known of any signal. */
pid_t witness_begin(void);
void witness_end(pid_t *witness);
/* The signals that its group was sent since it began: bit n - 1 is signal n. */
uint64_t witness_signals(pid_t witness);
/* Gives the signal a moment to reach the witness. A shutdown signals all processes, but one by one. */
void witness_await(pid_t witness, int number);

#endif
