/* holder: takes, renews and releases a lease (docs/reference/api.md), so that one thread in the cluster downloads while the others
 * wait. The lease's note tells them the progress and the outcome. The functions block. */
#ifndef DOWNLOAD_HOLDER_H
#define DOWNLOAD_HOLDER_H

#include "client/client.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#define HOLDER_NODE_TEXT 64
#define HOLDER_NOTE_MAX  1024

/* The caller sets the first group of fields, and zeroes the others. */
struct holder {
    const char *volume, *name; /* borrowed */
    uint32_t ttl_ms;
    bool locks; /* holder_ask also takes the lease's lock, which lasts as long as its connection. */
    /* Optional: writes the note of a renewal, on the renewing thread. */
    void (*describe)(void *context, struct replica_buffer *note);
    void *context;

    atomic_bool is_lost; /* Another owner has taken the lease, or it can no longer be renewed. */

    /* private */
    char owner[2 * sizeof(struct replica_id) + 1];
    struct remora *connection; /* of the renewing thread, or NULL */
    pthread_t renewer;
    sem_t stop;
};

struct holder_answer {
    enum { HOLDER_HELD, HOLDER_GRANTED, HOLDER_FREE } state;
    char node[HOLDER_NODE_TEXT]; /* untrusted, like the note */
    uint8_t note[HOLDER_NOTE_MAX];
    size_t note_n;
};

/* Acquires the lease, which erases the note of a release, or only queries it. Errors: those of the API, with a zeroed answer. */
int holder_ask(struct holder *holder, struct remora *remora, bool acquires, struct holder_answer *ret_answer);
/* Renews a granted lease on a thread, which borrows the holder and the connection until the release. Errors: NOMEM. */
int holder_keep(struct holder *holder, struct remora *connection);
/* Releases a lease that is being kept, and otherwise does nothing. note is taken, and may be empty. */
void holder_release(struct holder *holder, struct replica_buffer *note);

#endif
