#include "platform/process/thread.h"

#include "replica/error.h"

#include <signal.h>

int node_thread_start(const char *name, void *(*run)(void *context), void *context, pthread_t *ret_thread)
{
    sigset_t all, before;
    int failed;
    sigfillset(&all);
    /* If a fault's signal is blocked, the kernel ends the process without running the handler. Since glibc 2.41,
     * abort does the same. */
    sigdelset(&all, SIGABRT);
    sigdelset(&all, SIGBUS);
    sigdelset(&all, SIGFPE);
    sigdelset(&all, SIGILL);
    sigdelset(&all, SIGSEGV);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* a thread begins with the mask of its maker */
    failed = pthread_create(ret_thread, NULL, run, context);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (failed != 0)
        return REPLICA_E_NOMEM;
    pthread_setname_np(*ret_thread, name);
    return 0;
}
