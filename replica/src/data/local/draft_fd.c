/* Descriptors for the drafts of a local store. */
#include "data/draft/draft.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

/* The same file again, by a descriptor that cannot write. */
int replica_draft_fd(struct replica_draft *draft, int *ret_fd)
{
    char name[FILES_NAME_MAX];
    int fd;
    assert(draft->files->is_local);
    pthread_mutex_lock(&draft->files->drafts_lock);
    fd = draft->base == NULL ? draft->fd : draft->whole;
    pthread_mutex_unlock(&draft->files->drafts_lock);
    if (fd < 0 || !atomic_load(&draft->sealed) || atomic_load(&draft->writers) > 0)
        return REPLICA_E_AGAIN;
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    *ret_fd = open(name, O_RDONLY | O_CLOEXEC);
    return *ret_fd >= 0 ? 0 : replica_error_of_errno(errno);
}
