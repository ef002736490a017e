/* A test may crash or never end, so it has a process of its own, and its output goes to a file without a
 * name. */
#include "mutant/schedule.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define CPU_S_MAX 120
#define SAID_MAX  (64 * 1024) /* of what the test printed, from its begin */

static const struct schedule_file *find_file(const char *test)
{
    size_t n = strcspn(test, "/");
    for (const struct schedule_file *file = SCHEDULES; file->name != NULL; file++)
        if (strlen(file->name) == n && memcmp(file->name, test, n) == 0)
            return file;
    return NULL;
}

bool schedule_is_known(const char *test)
{
    return find_file(test) != NULL && strchr(test, '/') != NULL;
}

static void run_in_child(const char *test, int output)
{
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);

    /* Some mutants make a test loop for ever. The limit counts CPU time, so that a busy machine cannot change
     * the verdict. */
    if (setrlimit(RLIMIT_CPU, &(struct rlimit){.rlim_cur = CPU_S_MAX, .rlim_max = CPU_S_MAX}) != 0)
        abort();

    if (!schedule_is_known(test)) {
        printf("there is no test %s\n", test);
        fflush(stdout);
        abort();
    }
    cmocka_set_test_filter(strchr(test, '/') + 1);
    exit(find_file(test)->run() > 0);
}

/* cmocka says "ERROR: " and the test's own words, or "[  ERROR   ] --- " and what was not so; else it is an
 * assertion, or nothing. */
static void find_words(int output, char ret_words[SCHEDULE_WORDS_MAX])
{
    static const char *const signs[] = {"\nERROR: ", "ERROR   ] --- ", "Assertion "};
    char *said = calloc(1, SAID_MAX + 1), *at = NULL;
    if (said == NULL || pread(output, said, SAID_MAX, 0) < 0)
        abort();
    for (size_t i = 0; i < sizeof signs / sizeof signs[0] && at == NULL; i++) {
        at = strstr(said, signs[i]);
        at = at == NULL ? NULL : at + strlen(signs[i]);
    }
    snprintf(ret_words, SCHEDULE_WORDS_MAX, "%.*s", at == NULL ? 0 : (int)strcspn(at, "\n"),
             at == NULL ? "" : at);
    free(said);
}

bool schedule_fails(const char *test, char ret_words[SCHEDULE_WORDS_MAX])
{
    int output = memfd_create("output", MFD_CLOEXEC), status;
    pid_t pid;
    fflush(NULL); /* else the process says it again */
    pid = fork();
    if (output < 0 || pid < 0)
        abort();
    if (pid == 0)
        run_in_child(test, output);
    if (waitpid(pid, &status, 0) < 0)
        abort();
    find_words(output, ret_words);
    close(output);
    return status != 0;
}
