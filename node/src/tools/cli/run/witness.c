#include "tools/cli/run/witness.h"

#include "platform/process/syscalls.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define AWAIT_MS      100 /* enough to signal thousands of processes, and little of a job's time to save */
#define AWAIT_STEP_MS 5

/* `pkill remora` does not reach the program, so it must not reach the witness either. */
static void rename_witness(void)
{
    prctl(PR_SET_NAME, "signal-witness");
    memset(program_invocation_name, ' ', strlen(program_invocation_name));
}

pid_t witness_begin(void)
{
    sigset_t all;
    pid_t witness = fork();
    if (witness != 0)
        return witness;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    rename_witness();
    syscalls_close_from(0); /* who reads our output is not to wait for this one */
    while (getppid() != 1)
        pause();
    _exit(0);
}

void witness_end(pid_t *witness)
{
    if (*witness > 0) {
        kill(*witness, SIGKILL);
        waitpid(*witness, NULL, 0);
    }
    *witness = -1;
}

uint64_t witness_signals(pid_t witness)
{
    static const char KEY[] = "ShdPnd:";
    char path[32], line[256];
    uint64_t pending = 0;
    FILE *status;
    snprintf(path, sizeof path, "/proc/%d/status", (int)witness);
    status = witness > 0 ? fopen(path, "re") : NULL;
    if (status == NULL)
        return 0;
    while (pending == 0 && fgets(line, sizeof line, status) != NULL)
        if (strncmp(line, KEY, sizeof KEY - 1) == 0)
            pending = strtoull(line + sizeof KEY - 1, NULL, 16);
    fclose(status);
    return pending;
}

void witness_await(pid_t witness, int number)
{
    const uint64_t bit = UINT64_C(1) << (number - 1);

    for (int ms = 0; ms < AWAIT_MS && (witness_signals(witness) & bit) == 0; ms += AWAIT_STEP_MS)
        poll(NULL, 0, AWAIT_STEP_MS);
}
