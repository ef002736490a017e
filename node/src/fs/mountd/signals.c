#include "fs/mountd/signals.h"

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SIGNAL_BIT(number) ((uint64_t)1 << ((number)-1))
/* Signals whose default action does not end the process: signal(7). */
#define HARMLESS_BY_DEFAULT                                                                                  \
    (SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGSTOP) | SIGNAL_BIT(SIGTSTP) |                 \
     SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU) | SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH))

struct thread_status {
    bool waits;
    uint64_t pending, masked, caught;
};

/* Returns the value of a line of /proc/PID/status, or NULL if the line has another key. */
static const char *value_of(const char *line, const char *key)
{
    const size_t n = strlen(key);
    return strncmp(line, key, n) == 0 ? line + n + strspn(line + n, " \t") : NULL;
}

/* The result is zeroed if there is no such thread. */
static struct thread_status read_status(pid_t thread)
{
    struct thread_status status = {.waits = false};
    char path[32], line[256];

    snprintf(path, sizeof path, "/proc/%d/status", (int)thread);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return status;

    while (fgets(line, sizeof line, file) != NULL) {
        const char *value;
        if ((value = value_of(line, "State:")) != NULL)
            status.waits = *value == 'D' || *value == 'R';
        else if ((value = value_of(line, "SigPnd:")) != NULL || (value = value_of(line, "ShdPnd:")) != NULL)
            status.pending |= strtoull(value, NULL, 16);
        else if ((value = value_of(line, "SigBlk:")) != NULL || (value = value_of(line, "SigIgn:")) != NULL)
            status.masked |= strtoull(value, NULL, 16);
        else if ((value = value_of(line, "SigCgt:")) != NULL)
            status.caught = strtoull(value, NULL, 16);
    }

    fclose(file);
    return status;
}

enum mountd_signals mountd_signals_examine(pid_t thread)
{
    const struct thread_status status = read_status(thread);
    const uint64_t pending = status.pending & ~status.masked;

    /* The thread of an interrupted request is in state D, or briefly in state R. Any other one has the same id by chance,
     * in another PID namespace. */
    if (!status.waits)
        return MOUNTD_SIGNALS_HIDDEN;

    if (pending & ~status.caught & ~HARMLESS_BY_DEFAULT)
        return MOUNTD_SIGNALS_FATAL;
    if (pending & SIGNAL_BIT(SIGINT))
        return MOUNTD_SIGNALS_HANDLED_SIGINT;
    return MOUNTD_SIGNALS_HARMLESS;
}
