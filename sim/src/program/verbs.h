/* verbs: all that remora-sim can do. To add one: write its function in a file of its own, declare it here,
 * and name it in the table of verbs.c. It is called with argv[0] = its name, reads its command line with
 * arguments_read, and returns the program's exit code. */
#ifndef SIM_PROGRAM_VERBS_H
#define SIM_PROGRAM_VERBS_H

#include <stddef.h>

struct verb {
    const char *name, *summary;
    int (*run)(int argc, char **argv);
};
extern const struct verb VERBS[]; /* ends with one without name */

int verb_age(int argc, char **argv);
int verb_check(int argc, char **argv);
int verb_mutants(int argc, char **argv);
int verb_run(int argc, char **argv);
int verb_shrink(int argc, char **argv);
int verb_replay(int argc, char **argv);
int verb_fanout(int argc, char **argv);
int verb_writers(int argc, char **argv);
int verb_speed(int argc, char **argv);
int verb_table(int argc, char **argv);

#endif
