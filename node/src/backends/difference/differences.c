#include "backends/difference/differences.h"

#include "backends/difference/cache.h"
#include "backends/difference/readers.h"
#include "gossip/permits.h"
#include "platform/process/loop.h"
#include "replica/contents_derived.h"
#include "replica/contents_origin.h"
#include "replica/difference.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>

#define MIB          ((uint64_t)1 << 20)
#define MEMORY_SHARE 64 /* for the cached differences, and again for the indexes and for the coders */
#define CHUNKS_MIN   (8 * MIB)
#define CHUNKS_MAX   (1024 * MIB)
#define NOTES_MAX    MIB /* for the attempts, and for the links */
#define CODER_SIZE   (6 * MIB)
#define CODERS_MAX   128
#define CHUNK_MS     30000   /* This also bounds how long the memory has remains of purged data. */
#define LINK_MS      3600000 /* It outlasts the time between two checkpoints. */
/* Neither the link nor the coder is judged by fewer chunks. Small files and appended tails thus always travel as differences. */
#define MEASURED_MIN 64
#define RETRY_EVERY  128 /* While the link is faster, one of so many chunks measures the coder again. */

#define DERIVED_MISSES_MAX 8  /* Each miss of a derived content reads and hashes a chunk in vain. */
#define INDEX_LOCKS        16 /* So many bases can be indexed at once. */

/* Keys have no padding. */
struct chunk_key {
    struct replica_content_id content;
    uint64_t index;
};

struct attempt_key {
    struct replica_content_id content;
    struct replica_bases bases;
};

/* A moving average of the time for one chunk. */
struct timing {
    uint64_t chunks, us;
};

/* Concurrent threads may overwrite each other's updates, which only delays a decision. */
struct attempt {
    struct replica_difference_match match;
    struct timing encoding;
};

struct node_differences {
    struct replica_difference_indexes keeper; /* It is the first field. */
    pthread_mutex_t index_locks[INDEX_LOCKS];
    struct difference_cache chunks, indexes, attempts, links;
    _Atomic uint64_t encoded;
    sem_t coders;         /* that may still be taken */
    pthread_mutex_t lock; /* of what follows */
    struct gossip_permits permits;
    struct replica_difference_coder *idle[CODERS_MAX];
    size_t idle_n;
};

static size_t take_index(struct replica_difference_indexes *keeper, const struct replica_content_id *base,
                         uint8_t *ret_index)
{
    struct node_differences *differences = (struct node_differences *)keeper;
    pthread_mutex_lock(&differences->index_locks[base->root[0] % INDEX_LOCKS]);
    return difference_cache_get(&differences->indexes, base, ret_index, REPLICA_CHUNK_SIZE);
}

static void give_index(struct replica_difference_indexes *keeper, const struct replica_content_id *base,
                       const uint8_t *index, size_t n)
{
    struct node_differences *differences = (struct node_differences *)keeper;
    if (n > 0)
        difference_cache_put(&differences->indexes, base, index, n);
    pthread_mutex_unlock(&differences->index_locks[base->root[0] % INDEX_LOCKS]);
}

int node_differences_new(unsigned cpus, uint64_t memory, struct node_differences **ret_differences)
{
    struct node_differences *differences = calloc(1, sizeof *differences);
    const uint64_t share = memory / MEMORY_SHARE;
    if (differences == NULL)
        return REPLICA_E_NOMEM;
    difference_cache_init(&differences->chunks, sizeof(struct chunk_key),
                          replica_clamp(share, CHUNKS_MIN, CHUNKS_MAX));
    differences->keeper = (struct replica_difference_indexes){take_index, give_index};
    for (size_t i = 0; i < INDEX_LOCKS; i++)
        pthread_mutex_init(&differences->index_locks[i], NULL);
    difference_cache_init(&differences->indexes, sizeof(struct replica_content_id),
                          differences->chunks.bytes_max);
    difference_cache_init(&differences->attempts, sizeof(struct attempt_key), NOTES_MAX);
    difference_cache_init(&differences->links, sizeof(struct replica_id), NOTES_MAX);
    sem_init(&differences->coders, 0,
             (unsigned)replica_clamp(replica_min(2 * (uint64_t)cpus, share / CODER_SIZE), 2, CODERS_MAX));
    pthread_mutex_init(&differences->lock, NULL);
    *ret_differences = differences;
    return 0;
}

void node_differences_destroy(struct node_differences **differences)
{
    struct node_differences *gone = *differences;
    if (gone == NULL)
        return;
    node_differences_expire(gone, UINT64_MAX);
    difference_cache_close(&gone->chunks);
    difference_cache_close(&gone->indexes);
    for (size_t i = 0; i < INDEX_LOCKS; i++)
        pthread_mutex_destroy(&gone->index_locks[i]);
    difference_cache_close(&gone->attempts);
    difference_cache_close(&gone->links);
    sem_destroy(&gone->coders);
    pthread_mutex_destroy(&gone->lock);
    free(gone);
    *differences = NULL;
}

void node_differences_expire(struct node_differences *differences, uint64_t now_ms)
{
    difference_cache_expire(&differences->chunks, replica_excess(now_ms, CHUNK_MS));
    difference_cache_expire(&differences->indexes, replica_excess(now_ms, CHUNK_MS));
    difference_cache_expire(&differences->attempts, replica_excess(now_ms, CHUNK_MS));
    difference_cache_expire(&differences->links, replica_excess(now_ms, LINK_MS));
    pthread_mutex_lock(&differences->lock);
    gossip_permits_expire(&differences->permits, now_ms);
    while (differences->idle_n > 0)
        replica_difference_coder_destroy(&differences->idle[--differences->idle_n]);
    pthread_mutex_unlock(&differences->lock);
}

/* Coders. A thread that has one waits only for the disk, so no peer can keep it. */

/* Returns NULL if memory is short. return_coder has to follow in any case. */
static struct replica_difference_coder *take_coder(struct node_differences *differences)
{
    struct replica_difference_coder *coder = NULL;
    while (sem_wait(&differences->coders) != 0)
        ;
    pthread_mutex_lock(&differences->lock);
    if (differences->idle_n > 0)
        coder = differences->idle[--differences->idle_n];
    pthread_mutex_unlock(&differences->lock);
    if (coder == NULL)
        (void)replica_difference_coder_new(&coder);
    return coder;
}

static void return_coder(struct node_differences *differences, struct replica_difference_coder *coder)
{
    pthread_mutex_lock(&differences->lock);
    assert(differences->idle_n < CODERS_MAX);
    if (coder != NULL)
        differences->idle[differences->idle_n++] = coder;
    pthread_mutex_unlock(&differences->lock);
    sem_post(&differences->coders);
}

/* Sending */

static void add_time(struct timing *timing, uint64_t chunks, uint64_t us)
{
    const uint64_t weight = replica_min(timing->chunks, MEASURED_MIN);
    timing->us = (timing->us * weight + us) / (weight + chunks);
    timing->chunks += chunks;
}

void node_differences_note_link(struct node_differences *differences, const struct replica_id *peer,
                                uint32_t chunks, uint64_t us)
{
    struct timing link = {0};
    assert(chunks > 0);
    (void)difference_cache_get(&differences->links, peer, &link, sizeof link);
    add_time(&link, chunks, us);
    difference_cache_put(&differences->links, peer, &link, sizeof link);
}

/* Both times include the disk. Traffic between zones may cost money, so it is saved at any speed. */
static bool is_link_faster(struct node_differences *differences, const struct gossip_upload *order,
                           struct timing encoding)
{
    struct timing link = {0};
    (void)difference_cache_get(&differences->links, &order->to, &link, sizeof link);
    return !order->is_far && replica_min(link.chunks, encoding.chunks) >= MEASURED_MIN &&
           link.us < encoding.us;
}

static struct attempt find_attempt(struct node_differences *differences, const struct gossip_upload *order,
                                   struct attempt_key *ret_key)
{
    struct attempt attempt = {0};
    *ret_key = (struct attempt_key){order->content, {.n = order->bases.n, .matched = order->bases.matched}};
    memcpy(ret_key->bases.ids, order->bases.ids, order->bases.n * sizeof *order->bases.ids);
    (void)difference_cache_get(&differences->attempts, ret_key, &attempt, sizeof attempt);
    return attempt;
}

bool node_differences_is_link_faster(struct node_differences *differences, const struct gossip_upload *order)
{
    struct attempt_key key;
    return order->bases.n > 0 &&
           is_link_faster(differences, order, find_attempt(differences, order, &key).encoding);
}

/* A derived content is not in the store, so its chunk is first read into `bytes`. */
static size_t run_coder(struct node_differences *differences, struct replica_difference_coder *coder,
                        struct replica_contents *contents, const struct gossip_upload *order, uint32_t index,
                        struct replica_difference_match *match, uint8_t *bytes)
{
    struct difference_readers readers = {.contents = contents};
    const struct replica_difference_chunk chunk = {order->content, index, difference_readers_read, &readers,
                                                   &differences->keeper};
    const uint8_t *encoded;
    size_t n = 0;
    int rv;
    readers.chunk_of = &chunk.content;
    if (match->misses < DERIVED_MISSES_MAX && replica_contents_is_derived(contents, &order->content) &&
        replica_derived_read(contents, &order->content, (struct replica_piece){REPLICA_PIECE_CHUNK, index},
                             bytes, &n) == 0)
        readers.chunk = bytes;
    rv = replica_difference_encode(coder, &chunk, &order->bases, match, &encoded, &n);
    difference_readers_close(&readers);
    if (rv != 0)
        return 0;
    memcpy(bytes, encoded, n);
    return n;
}

static size_t try_encoding(struct node_differences *differences, struct replica_contents *contents,
                           const struct gossip_upload *order, uint32_t index, uint8_t *bytes)
{
    struct attempt_key key;
    struct attempt attempt = find_attempt(differences, order, &key);
    if (index % RETRY_EVERY != 0 && is_link_faster(differences, order, attempt.encoding))
        return 0;
    const uint64_t began_us = node_now_us();
    struct replica_difference_coder *coder = take_coder(differences);
    const size_t n =
        coder == NULL ? 0 : run_coder(differences, coder, contents, order, index, &attempt.match, bytes);
    return_coder(differences, coder);
    if (n > 0)
        add_time(&attempt.encoding, 1, node_now_us() - began_us);
    difference_cache_put(&differences->attempts, &key, &attempt, sizeof attempt);
    return n;
}

/* A receiver that names no matched base may be too old for a difference with several bases. */
static bool can_rebuild(const struct replica_bases *named, const uint8_t *difference, size_t n)
{
    struct replica_bases used;
    bool can = replica_difference_bases(difference, n, &used) == 0 && (used.n == 1 || named->matched > 0);
    for (size_t i = 0; can && i < used.n; i++)
        can = replica_bases_have(named, &used.ids[i]);
    return can;
}

size_t node_differences_encode(struct node_differences *differences, struct replica_contents *contents,
                               const struct gossip_upload *order, uint32_t index, uint8_t *bytes)
{
    const struct chunk_key key = {order->content, index};
    const size_t cached = difference_cache_get(&differences->chunks, &key, bytes, REPLICA_CHUNK_SIZE);
    size_t n;
    assert(index < replica_merkle_chunks(order->content.length));
    if (cached > 0 && can_rebuild(&order->bases, bytes, cached))
        return cached;
    n = try_encoding(differences, contents, order, index, bytes);
    atomic_fetch_add(&differences->encoded, n > 0);
    if (n > 0 && cached == 0) /* A receiver with an unusual base does not displace what the others need. */
        difference_cache_put(&differences->chunks, &key, bytes, n);
    return n;
}

void node_differences_forget(struct node_differences *differences, const struct replica_content_id *content,
                             uint32_t index)
{
    difference_cache_put(&differences->chunks, &(struct chunk_key){*content, index}, NULL, 0);
}

uint64_t node_differences_encoded(const struct node_differences *differences)
{
    return differences->encoded;
}

/* Receiving */

void node_differences_permit(struct node_differences *differences, const struct gossip_update *update)
{
    if (update->permits_n == 0)
        return;
    pthread_mutex_lock(&differences->lock);
    gossip_permits_take(&differences->permits, update, node_now_ms());
    pthread_mutex_unlock(&differences->lock);
}

static bool is_permitted(struct node_differences *differences, const struct node_differences_piece *piece,
                         const struct replica_bases *bases)
{
    bool allows = true;
    pthread_mutex_lock(&differences->lock);
    for (size_t i = 0; i < bases->n; i++)
        allows &=
            gossip_permits_allow(&differences->permits, &piece->source, &piece->content, &bases->ids[i]);
    pthread_mutex_unlock(&differences->lock);
    return allows;
}

static int rebuild(struct node_differences *differences, struct replica_contents *contents,
                   const struct node_differences_piece *piece)
{
    struct difference_readers readers = {.contents = contents};
    const struct replica_difference_chunk chunk = {piece->content, piece->piece.index,
                                                   difference_readers_read, &readers, NULL};
    struct replica_difference_coder *coder = take_coder(differences);
    const uint8_t *rebuilt;
    int rv = REPLICA_E_STALE;
    if (coder != NULL && replica_difference_decode(coder, &chunk, piece->bytes, piece->n, &rebuilt) == 0)
        rv = replica_contents_write(contents, &piece->content, piece->piece, rebuilt,
                                    replica_merkle_chunk_size(piece->content.length, chunk.index));
    return_coder(differences, coder);
    difference_readers_close(&readers);
    return rv == REPLICA_E_MISMATCH ? REPLICA_E_STALE : rv;
}

int node_differences_write_origin(struct node_differences *differences, struct replica_contents *contents,
                                  const struct gossip_principal *from,
                                  const struct node_differences_piece *piece)
{
    pthread_mutex_lock(&differences->lock);
    const bool is_trusted = gossip_permits_supply(&differences->permits, from, &piece->content, piece->piece);
    pthread_mutex_unlock(&differences->lock);
    return is_trusted ? replica_contents_origin_write(contents, &piece->content, piece->piece.index,
                                                      piece->bytes, piece->n)
                      : REPLICA_E_DENIED;
}

int node_differences_write(struct node_differences *differences, struct replica_contents *contents,
                           const struct node_differences_piece *piece)
{
    struct replica_bases bases;
    bool is_new;
    int rv;
    if (!replica_difference_is_short(&piece->content, piece->piece, piece->n) ||
        replica_difference_bases(piece->bytes, piece->n, &bases) != 0)
        return replica_contents_write(contents, &piece->content, piece->piece, piece->bytes, piece->n);
    if (!is_permitted(differences, piece, &bases))
        return REPLICA_E_STALE;
    is_new = !replica_contents_has(contents, &piece->content,
                                   piece->piece); /* The store need not verify a duplicate. */
    rv = rebuild(differences, contents, piece);
    if (rv == 0 && is_new)
        difference_cache_put(&differences->chunks, &(struct chunk_key){piece->content, piece->piece.index},
                             piece->bytes, piece->n);
    return rv;
}
