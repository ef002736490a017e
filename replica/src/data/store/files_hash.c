/* A run is one file. Its threads take chunk after chunk: one reads at a time, while the others hash what they
 * have. */
#include "replica/contents_files_hash.h"

#include "replica/contents_files_write.h"
#include "replica/error.h"
#include "replica/leaf_memo.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>

#define THREADS_MAX 16                  /* Hashing and writing keep up with the one thread that reads. */
#define THREAD_SIZE ((uint64_t)4 << 20) /* for each thread at least: below, it costs as much as its hashing */

static atomic_int helping; /* threads of all runs: no more than there are processors to spare */

struct run {
    const struct replica_file_reading *reading;
    struct replica_hash *ids; /* or NULL */
    bool sums;
    uint32_t chunks;
    /* One thread reads at a time, in order. From memory that takes a small part of the work; a disk gives a
     * file half as fast, or worse, to two who ask for its pieces at the same time. */
    pthread_mutex_t reads;
    uint32_t next; /* chunk to be taken */
    _Atomic uint64_t checksum;
    _Atomic uint64_t done; /* bytes */
    atomic_int code;       /* of the first failure */
};

struct part {
    struct run *run;
    uint32_t index;      /* chunk in hand */
    bool zero;           /* it is a hole, and was not read */
    uint64_t data, hole; /* the next run of data that is known: [data, hole) */
    uint8_t *chunk;
};

/* As the disk's seek. */
static int seek(const struct replica_file_reading *reading, uint64_t offset, bool finds_hole,
                uint64_t *ret_offset)
{
    return reading->disk != NULL
               ? reading->disk->ops->seek(reading->disk, reading->fd, offset, finds_hole, ret_offset)
               : replica_file_seek(reading->fd, offset, finds_hole, ret_offset);
}

/* Whether [at, at + n) is a hole. Runs are looked up as the reading comes past them. */
static bool is_hole(struct part *part, uint64_t at, uint64_t n)
{
    const struct replica_file_reading *reading = part->run->reading;
    if (reading->shared)
        return false;
    while (part->hole <= at && part->data < reading->length) {
        uint64_t data, hole;
        const int rv = seek(reading, at, false, &data);
        const bool is_found = rv == 0 && seek(reading, data, true, &hole) == 0;
        part->data = is_found ? data : rv == REPLICA_E_NOTFOUND ? reading->length : at;
        part->hole = is_found ? hole : reading->length;
    }
    return part->data >= at + n;
}

static bool is_known(const struct replica_file_reading *reading, uint32_t chunk)
{
    return reading->known != NULL && reading->known[chunk / 8] & 1u << chunk % 8;
}

/* The next chunk; its index is the number of chunks if all are taken. */
static int read_next(struct part *part)
{
    struct run *run = part->run;
    const struct replica_file_reading *reading = run->reading;
    int rv = 0;
    pthread_mutex_lock(&run->reads);
    while (run->next < run->chunks && is_known(reading, run->next))
        run->next++;
    part->index = run->next;
    if (run->next < run->chunks) {
        uint64_t offset = run->next * REPLICA_CHUNK_SIZE;
        size_t n = replica_merkle_chunk_size(reading->length, run->next++);
        part->zero = is_hole(part, offset, n);
        if (!part->zero)
            rv = reading->disk != NULL
                     ? reading->disk->ops->read(reading->disk, reading->fd, part->chunk, n, offset)
                     : replica_file_read_all(reading->fd, part->chunk, n, offset);
        if (rv == REPLICA_E_CORRUPT)
            rv = REPLICA_E_BUSY; /* it became shorter */
    }
    pthread_mutex_unlock(&run->reads);
    return rv;
}

static int hash_chunk(const struct part *part)
{
    struct run *run = part->run;
    const struct replica_file_reading *reading = run->reading;
    size_t n = replica_merkle_chunk_size(reading->length, part->index);
    struct replica_hash *id = run->ids == NULL ? NULL : &run->ids[part->index];
    const uint64_t checksum =
        run->sums && !part->zero ? replica_chunk_checksum(part->index, part->chunk, n) : 0;
    int rv = 0;
    assert(part->index < run->chunks);
    if (id != NULL && part->zero)
        replica_merkle_zero_chunk(n, id);
    else if (id != NULL && reading->leaf_memo != NULL && reading->length > REPLICA_LEAF_IDS_SMALL_MAX)
        replica_leaf_memo_hash(reading->leaf_memo, part->chunk, n, id, NULL);
    else if (id != NULL)
        replica_merkle_chunk(part->chunk, n, id);
    atomic_fetch_add(&run->checksum, checksum);
    if (reading->checksums != NULL)
        reading->checksums[part->index] = checksum;
    if (reading->sketcher != NULL && !part->zero && reading->length >= REPLICA_CHUNK_SIZE) {
        struct replica_anchors anchors;
        replica_sketch_find_anchors(part->chunk, n, &anchors);
        pthread_mutex_lock(reading->sketcher_lock);
        replica_sketch_add(reading->sketcher, part->index, &anchors);
        pthread_mutex_unlock(reading->sketcher_lock);
    }
    if (reading->take != NULL && !part->zero && !replica_is_zero(part->chunk, n))
        rv = reading->take(reading->context, part->index * REPLICA_CHUNK_SIZE, part->chunk, n);
    if (rv == 0 && reading->observe != NULL) {
        const bool is_whole = !part->zero && n == REPLICA_CHUNK_SIZE;
        reading->observe(reading->observer, part->index, id, checksum, is_whole ? part->chunk : NULL);
    }
    return rv;
}

/* Takes chunk after chunk until all are taken, or somebody failed. */
static void hash_some(struct run *run, int (*progress)(void *context, uint64_t bytes))
{
    const struct replica_file_reading *reading = run->reading;
    struct part part = {
        .run = run,
        .chunk = malloc(reading->length < REPLICA_CHUNK_SIZE ? reading->length + 1 : REPLICA_CHUNK_SIZE)};
    int rv = part.chunk == NULL ? REPLICA_E_NOMEM : 0, none = 0;
    while (rv == 0 && atomic_load(&run->code) == 0 && (rv = read_next(&part)) == 0 &&
           part.index < run->chunks) {
        size_t n = replica_merkle_chunk_size(reading->length, part.index);
        uint64_t done;
        rv = hash_chunk(&part);
        done = atomic_fetch_add(&run->done, n) + n;
        if (rv == 0 && progress != NULL && progress(reading->context, done) != 0)
            rv = REPLICA_E_CANCELLED;
    }
    if (rv != 0)
        atomic_compare_exchange_strong(&run->code, &none, rv);
    free(part.chunk);
}

static void *help(void *run)
{
    hash_some(run, NULL);
    return NULL;
}

static bool start_helper(struct run *run, pthread_t *ret_thread)
{
    if (run->reading->disk != NULL && run->reading->disk->is_single_threaded)
        return false;
    if (atomic_fetch_add(&helping, 1) + 1 < (int)replica_file_cpus() &&
        pthread_create(ret_thread, NULL, help, run) == 0)
        return true;
    atomic_fetch_sub(&helping, 1);
    return false;
}

int replica_contents_files_hash(const struct replica_file_reading *reading, struct replica_hash *ids,
                                uint64_t *ret_checksum)
{
    struct run run = {.reading = reading,
                      .ids = ids,
                      .sums = ret_checksum != NULL,
                      .reads = PTHREAD_MUTEX_INITIALIZER,
                      .chunks = replica_merkle_chunks(reading->length)};
    pthread_t threads[THREADS_MAX];
    unsigned threads_n = 0;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* signals are for the program's own threads */
    while (threads_n + 1 < THREADS_MAX && reading->length >= (threads_n + 2) * THREAD_SIZE &&
           start_helper(&run, &threads[threads_n]))
        threads_n++;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    hash_some(&run, reading->progress);
    for (unsigned i = 0; i < threads_n; i++)
        pthread_join(threads[i], NULL);
    atomic_fetch_sub(&helping, (int)threads_n);
    if (ret_checksum != NULL && atomic_load(&run.code) == 0)
        *ret_checksum = atomic_load(&run.checksum);
    return atomic_load(&run.code);
}
