/* Whom this node sends pieces over the bulk channel, and what waits for each of them. */
#include "backends/transport/bulk.h"

#include "platform/process/lock.h"
#include "platform/process/loop.h"

#include <assert.h>
#include <sodium.h>

#define PEERS_MAX 1024 /* that are remembered; one without a stream gives its place up */

static struct node_bulk_peer *find(const struct node_bulk *bulk, const char *endpoint)
{
    struct node_bulk_peer *peer = bulk->peers;
    while (peer != NULL && strcmp(peer->endpoint, endpoint) != 0)
        peer = peer->next;
    return peer;
}

static void free_peer(struct node_bulk_peer *peer)
{
    assert(peer->streams_n == 0 && peer->queue == NULL);
    sodium_memzero(peer->ticket, sizeof peer->ticket);
    pthread_cond_destroy(&peer->changed);
    free(peer);
}

/* The one unused longest, if there are too many. */
static void drop_oldest(struct node_bulk *bulk)
{
    struct node_bulk_peer **oldest = NULL, *gone;
    size_t n = 0;
    for (struct node_bulk_peer **at = &bulk->peers; *at != NULL; at = &(*at)->next, n++)
        if ((*at)->streams_n == 0 && (oldest == NULL || (*at)->used_ms < (*oldest)->used_ms))
            oldest = at;
    if (n < PEERS_MAX || oldest == NULL)
        return;
    gone = *oldest;
    *oldest = gone->next;
    free_peer(gone);
}

struct node_bulk_peer *node_bulk_peer_obtain(struct node_bulk *bulk, const char *endpoint)
{
    struct node_bulk_peer *peer = find(bulk, endpoint);
    pthread_condattr_t attributes;
    assert(node_lock_is_held(&bulk->lock));
    if (peer != NULL)
        return peer;
    drop_oldest(bulk);
    peer = calloc(1, sizeof *peer);
    if (peer == NULL)
        return NULL;
    snprintf(peer->endpoint, sizeof peer->endpoint, "%s", endpoint);
    peer->queue_end = &peer->queue;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&peer->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    peer->next = bulk->peers;
    bulk->peers = peer;
    return peer;
}

bool node_bulk_peer_wait(struct node_bulk *bulk, struct node_bulk_peer *peer, uint64_t ms)
{
    uint64_t until_ms = node_now_ms() + ms;
    struct timespec until = {.tv_sec = (time_t)(until_ms / 1000),
                             .tv_nsec = (long)(until_ms % 1000) * 1000000};
    return pthread_cond_timedwait(&peer->changed, &bulk->lock, &until) == 0;
}

void node_bulk_peer_append(struct node_bulk_peer *peer, struct node_parcel *parcel)
{
    parcel->next = NULL;
    *peer->queue_end = parcel;
    peer->queue_end = &parcel->next;
    peer->queue_n++;
    if (parcel->run.following == 0)
        atomic_fetch_add(&peer->singles_n, 1);
}

struct node_parcel *node_bulk_peer_take(struct node_bulk_peer *peer, struct node_parcel **at)
{
    struct node_parcel *parcel = *at;
    assert(peer->queue_n > 0);
    *at = parcel->next;
    if (*at == NULL)
        peer->queue_end = at;
    peer->queue_n--;
    if (parcel->run.following == 0)
        atomic_fetch_sub(&peer->singles_n, 1);
    return parcel;
}

struct node_parcel *node_bulk_peer_take_all(struct node_bulk_peer *peer)
{
    struct node_parcel *parcels = peer->queue;
    peer->queue = NULL;
    peer->queue_end = &peer->queue;
    peer->queue_n = 0;
    atomic_store(&peer->singles_n, 0);
    return parcels;
}

void node_bulk_peer_give_back(struct node_parcel *parcels)
{
    while (parcels != NULL) {
        struct node_parcel *parcel = parcels;
        parcels = parcel->next;
        parcel->sent(parcel, REPLICA_E_UNAVAILABLE);
    }
}

/* Returns whether the parcel was queued. The lock is held. */
static bool unqueue(struct node_bulk *bulk, const struct node_parcel *parcel)
{
    for (struct node_bulk_peer *peer = bulk->peers; peer != NULL; peer = peer->next)
        for (struct node_parcel **at = &peer->queue; *at != NULL; at = &(*at)->next)
            if (*at == parcel) {
                node_bulk_peer_take(peer, at);
                return true;
            }
    return false;
}

void node_transport_recall(struct node_transport *transport, struct node_parcel *parcel)
{
    struct node_bulk *bulk = transport == NULL ? NULL : transport->bulk;
    bool was_queued;
    atomic_store(&parcel->is_recalled, true);
    if (bulk == NULL)
        return;
    pthread_mutex_lock(&bulk->lock);
    was_queued = unqueue(bulk, parcel);
    pthread_mutex_unlock(&bulk->lock);
    if (was_queued)
        parcel->sent(parcel, REPLICA_E_BUSY);
}

void node_bulk_peer_disconnect(struct node_bulk *bulk, const uint8_t key[NODE_CURVE_KEY_SIZE])
{
    pthread_mutex_lock(&bulk->lock);
    for (const struct node_bulk_stream *stream = bulk->streams; stream != NULL; stream = stream->next)
        if (stream->fd >= 0 && memcmp(stream->key, key, NODE_CURVE_KEY_SIZE) == 0)
            shutdown(stream->fd, SHUT_RDWR);
    pthread_mutex_unlock(&bulk->lock);
}

void node_bulk_peer_stop_all(struct node_bulk *bulk)
{
    pthread_mutex_lock(&bulk->lock);
    for (struct node_bulk_peer *peer = bulk->peers; peer != NULL; peer = peer->next)
        pthread_cond_broadcast(&peer->changed);
    pthread_mutex_unlock(&bulk->lock);
}

void node_bulk_peer_close_all(struct node_bulk *bulk)
{
    while (bulk->peers != NULL) {
        struct node_bulk_peer *peer = bulk->peers;
        bulk->peers = peer->next;
        free_peer(peer);
    }
}

void node_bulk_peer_on_ticket(struct node_bulk *bulk, const char *endpoint, uint16_t port,
                              const uint8_t ticket[NODE_BULK_TICKET_SIZE])
{
    struct node_bulk_peer *peer;
    pthread_mutex_lock(&bulk->lock);
    peer = find(bulk, endpoint);
    if (peer != NULL && peer->opening && !peer->has_ticket) {
        memcpy(peer->ticket, ticket, sizeof peer->ticket);
        peer->listener.port = port;
        peer->has_ticket = true;
        pthread_cond_broadcast(&peer->changed);
    }
    pthread_mutex_unlock(&bulk->lock);
}
