/* The sync thread: group commit.
 *
 *   idle ──node_syncer_request──▸ wanted ──the thread begins──▸ syncing ──▸ told, on the loop
 *                                   ▴                              │
 *                                   └──────asked for meanwhile─────┘
 *
 * A sync covers what was written before it began. So `wanted` is taken back when one begins, and not when it
 * ends: whoever asks in between gets the next. The first error ends the thread. A second fsync might succeed
 * after the kernel has thrown away the very pages that the first one could not write, and commits would be
 * confirmed that are not on the disk. */
#include "backends/store/store.h"
#include "platform/process/thread.h"
#include "replica/error.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

struct node_syncer {
    struct node_loop *loop;
    struct node_store *store;
    void (*synced)(void *context, uint64_t batch, int code);
    void *context;
    pthread_t thread;
    bool joined;           /* the loop thread's */
    pthread_mutex_t mutex; /* everything below */
    pthread_cond_t changed;
    bool wanted, stop;
    uint64_t wanted_batch;
    uint64_t begun;
    _Atomic uint64_t current; /* It is read without the mutex. */
    /* Post is queued on the loop: results that come before it runs are told with it. */
    bool posted;
    uint64_t done_batch;
    int code;
    struct node_post post;
};

static void tell(void *context)
{
    struct node_syncer *syncer = context;
    uint64_t batch;
    int code;
    pthread_mutex_lock(&syncer->mutex);
    assert(syncer->posted);
    syncer->posted = false;
    batch = syncer->done_batch;
    code = syncer->code;
    pthread_mutex_unlock(&syncer->mutex);
    syncer->synced(syncer->context, batch, code);
}

static int sync_once(struct node_syncer *syncer)
{
    int code = replica_contents_sync(syncer->store->contents);
    return code != 0 ? code : replica_kv_sync(syncer->store->log);
}

/* Mutex held before and after. */
static void sync_what_waits(struct node_syncer *syncer)
{
    uint64_t batch = syncer->wanted_batch;
    int code;
    syncer->wanted = false;
    syncer->current = ++syncer->begun;
    pthread_mutex_unlock(&syncer->mutex);
    code = sync_once(syncer);
    syncer->current = 0;
    pthread_mutex_lock(&syncer->mutex);
    if (code == 0)
        syncer->done_batch = batch;
    else
        syncer->code = code;
    if (!syncer->posted) {
        syncer->posted = true;
        node_loop_post(syncer->loop, &syncer->post);
    }
}

static void *run(void *context)
{
    struct node_syncer *syncer = context;
    pthread_mutex_lock(&syncer->mutex);
    while (!syncer->stop &&
           syncer->code == 0) { /* after a failed fsync nobody knows what is on the disk: never try again */
        if (syncer->wanted)
            sync_what_waits(syncer);
        else
            pthread_cond_wait(&syncer->changed, &syncer->mutex);
    }
    pthread_mutex_unlock(&syncer->mutex);
    return NULL;
}

int node_syncer_new(struct node_loop *loop, struct node_store *store,
                    void (*synced)(void *context, uint64_t batch, int code), void *context,
                    struct node_syncer **ret_syncer)
{
    struct node_syncer *syncer = calloc(1, sizeof *syncer);
    if (syncer == NULL)
        return REPLICA_E_NOMEM;
    *syncer = (struct node_syncer){.loop = loop, .store = store, .synced = synced, .context = context};
    syncer->post = (struct node_post){.call = tell, .context = syncer};
    pthread_mutex_init(&syncer->mutex, NULL);
    pthread_cond_init(&syncer->changed, NULL);
    if (node_thread_start("sync", run, syncer, &syncer->thread) != 0) {
        pthread_cond_destroy(&syncer->changed);
        pthread_mutex_destroy(&syncer->mutex);
        free(syncer);
        return REPLICA_E_NOMEM;
    }
    *ret_syncer = syncer;
    return 0;
}

void node_syncer_request(struct node_syncer *syncer, uint64_t batch)
{
    assert(node_loop_is_here(syncer->loop));
    pthread_mutex_lock(&syncer->mutex);
    assert(batch >= syncer->wanted_batch);
    syncer->wanted = true;
    syncer->wanted_batch = batch;
    pthread_cond_signal(&syncer->changed);
    pthread_mutex_unlock(&syncer->mutex);
}

uint64_t node_syncer_current(const struct node_syncer *syncer)
{
    return syncer->current;
}

void node_syncer_stop(struct node_syncer *syncer)
{
    pthread_mutex_lock(&syncer->mutex);
    syncer->stop = true;
    pthread_cond_signal(&syncer->changed);
    pthread_mutex_unlock(&syncer->mutex);
    if (!syncer->joined)
        pthread_join(syncer->thread, NULL);
    syncer->joined = true;
}

void node_syncer_destroy(struct node_syncer **syncer)
{
    if (*syncer == NULL)
        return;
    node_syncer_stop(*syncer);
    pthread_cond_destroy(&(*syncer)->changed);
    pthread_mutex_destroy(&(*syncer)->mutex);
    free(*syncer);
    *syncer = NULL;
}
