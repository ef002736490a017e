/* manual: prints remora(1) and what the shell's completion knows, from the same tables as `--help` does. A
 * program of the build, not installed. */
#ifndef MANUAL_MANUAL_H
#define MANUAL_MANUAL_H

void manual_page(void);       /* in troff's man macros */
void manual_completion(void); /* a bash function, see completion.bash */

#endif
