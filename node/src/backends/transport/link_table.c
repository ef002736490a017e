/* The links by address. Senders on any thread leave their messages here, under the channel's lock, and put
 * the link into the list of dirty ones. The channel's actor takes them from there, since only it may touch
 * sockets.
 *
 * There are links_max at most: the one unused longest is taken out for a new one. It is then dirty and no
 * longer listed, by which the actor knows that it is to close and free it. */
#include "backends/transport/transport_internal.h"

#include "platform/process/lock.h"
#include "platform/process/loop.h"

#include <assert.h>

static uint64_t hash_endpoint(const struct node_channel_actor *channel, const char *endpoint)
{
    return replica_table_hash(channel->transport->hash_seed, endpoint, strlen(endpoint));
}

struct node_link *node_link_table_find_locked(const struct node_channel_actor *channel, const char *endpoint)
{
    REPLICA_TABLE_MATCHES (struct node_link, link, &channel->links, slot, hash_endpoint(channel, endpoint))
        if (strcmp(link->endpoint, endpoint) == 0)
            return link;
    return NULL;
}

static void unlist(struct node_channel_actor *channel, struct node_link *link)
{
    replica_table_remove(&channel->links, &link->slot);
    replica_list_remove(&channel->by_use, &link->in_use);
    atomic_fetch_sub(&channel->transport->links, 1);
}

static void mark_dirty(struct node_channel_actor *channel, struct node_link *link)
{
    assert(node_lock_is_held(&channel->lock));
    if (!replica_list_is_linked(&link->in_dirty))
        replica_list_append(&channel->dirty, &link->in_dirty);
    node_channel_wake_locked(channel);
}

static int check_endpoint(const struct node_channel_actor *channel, const char *endpoint)
{
    struct gossip_endpoint parsed;
    if (gossip_endpoint_parse(endpoint, &parsed) != 0 || parsed.port == 0 || parsed.host[0] == '*')
        return REPLICA_E_INVALID;
    if (node_keyring_is_loopback(channel->transport->keyring) && !gossip_endpoint_is_loopback(&parsed))
        return REPLICA_E_INVALID;
    return 0;
}

static struct node_link *new_link(struct node_channel_actor *channel, const char *endpoint)
{
    struct node_link *link = calloc(1, sizeof *link);
    assert(strlen(endpoint) < sizeof link->endpoint); /* check_endpoint has parsed it */
    if (link == NULL)
        return NULL;
    link->source.kind = NODE_SOURCE_LINK;
    link->gate = atomic_load(&channel->transport->gate);
    memcpy(link->endpoint, endpoint, strlen(endpoint) + 1);
    link->account = node_queue_account_new(channel->transport->total);
    if (link->account == NULL ||
        replica_table_add(&channel->links, &link->slot, hash_endpoint(channel, endpoint)) != 0) {
        node_queue_account_release(link->account);
        free(link);
        return NULL;
    }
    return link;
}

/* The link of that address, made if need be, as the most recently used. The lock is held. Errors: INVALID,
 * NOMEM. */
static int obtain(struct node_channel_actor *channel, const char *endpoint, struct node_link **ret_link)
{
    struct node_link *link = node_link_table_find_locked(channel, endpoint);
    assert(node_lock_is_held(&channel->lock));
    if (link == NULL) {
        int code = check_endpoint(channel, endpoint);
        if (code != 0)
            return code;
        link = new_link(channel, endpoint);
        if (link == NULL)
            return REPLICA_E_NOMEM;
        atomic_fetch_add(&channel->transport->links, 1);
        if (channel->links.n > channel->transport->links_max) {
            struct node_link *victim =
                REPLICA_ITEM(replica_list_last(&channel->by_use), struct node_link, in_use);
            unlist(channel, victim);
            mark_dirty(channel, victim);
        }
        mark_dirty(channel, link);
    }
    link->used_ms = node_now_ms();
    replica_list_remove(&channel->by_use, &link->in_use);
    replica_list_prepend(&channel->by_use, &link->in_use);
    *ret_link = link;
    return 0;
}

static int push_locked(struct node_channel_actor *channel, const char *endpoint,
                       struct node_outgoing *outgoing)
{
    struct node_account *total = channel->transport->total;
    struct node_link *link;
    int code = obtain(channel, endpoint, &link);
    assert(outgoing->account == NULL); /* it is in no other queue */
    if (code != 0)
        return code;
    if (atomic_load(&link->account->bytes) + outgoing->n > NODE_SEND_QUEUE_MAX ||
        atomic_load(&total->bytes) + outgoing->n > NODE_SEND_TOTAL_MAX)
        return REPLICA_E_NOSPACE;
    outgoing->queued_ms = link->used_ms;
    outgoing->account = link->account;
    atomic_fetch_add(&link->account->references, 1);
    atomic_fetch_add(&link->account->bytes, outgoing->n);
    atomic_fetch_add(&total->bytes, outgoing->n);
    replica_list_append(&link->arrived, &outgoing->in_queue);
    mark_dirty(channel, link);
    return 0;
}

int node_link_table_push(struct node_channel_actor *channel, const char *endpoint,
                         struct node_outgoing *outgoing)
{
    int code;
    pthread_mutex_lock(&channel->lock);
    code = push_locked(channel, endpoint, outgoing);
    pthread_mutex_unlock(&channel->lock);
    return code;
}

struct node_link *node_link_table_find(struct node_channel_actor *channel, const char *endpoint)
{
    struct node_link *link;
    pthread_mutex_lock(&channel->lock);
    link = node_link_table_find_locked(channel, endpoint);
    pthread_mutex_unlock(&channel->lock);
    return link;
}

size_t node_link_table_queued(struct node_channel_actor *channel, const char *endpoint)
{
    const struct node_link *link;
    size_t bytes;
    pthread_mutex_lock(&channel->lock);
    link = node_link_table_find_locked(channel, endpoint);
    bytes = link == NULL ? 0 : atomic_load(&link->account->bytes);
    pthread_mutex_unlock(&channel->lock);
    return bytes;
}

int node_link_table_token(struct node_channel_actor *control, const char *endpoint,
                          uint8_t ret_token[NODE_TOKEN_SIZE], struct replica_id *ret_store)
{
    struct node_link *link;
    int code;
    assert(control->which == NODE_CHANNEL_CONTROL); /* no other is given tokens */
    pthread_mutex_lock(&control->lock);
    code = obtain(control, endpoint, &link);
    if (code == 0 && !link->has_token)
        code = REPLICA_E_AGAIN;
    if (code == 0) {
        memcpy(ret_token, link->token, NODE_TOKEN_SIZE);
        *ret_store = link->token_store;
    }
    pthread_mutex_unlock(&control->lock);
    return code;
}

int node_link_table_bulk(struct node_channel_actor *control, const char *endpoint,
                         const struct replica_id *store, struct node_bulk_listener *ret_listener)
{
    struct node_link *link;
    int code = REPLICA_E_UNAVAILABLE;
    assert(control->which == NODE_CHANNEL_CONTROL);
    pthread_mutex_lock(&control->lock);
    if (obtain(control, endpoint, &link) == 0) {
        if (!link->has_token && !link->bulk_wanted) {
            link->bulk_wanted = true;
            mark_dirty(control, link);
        }
        if (link->has_token && link->bulk.port != 0 && replica_id_equal(&link->token_store, store)) {
            *ret_listener = link->bulk;
            code = 0;
        }
    }
    pthread_mutex_unlock(&control->lock);
    return code;
}

void node_link_table_ask_ticket(struct node_channel_actor *control, const char *endpoint)
{
    struct node_link *link;
    assert(control->which == NODE_CHANNEL_CONTROL);
    pthread_mutex_lock(&control->lock);
    if (obtain(control, endpoint, &link) == 0) {
        link->ticket_due = true;
        mark_dirty(control, link);
    }
    pthread_mutex_unlock(&control->lock);
}

void node_link_table_token_lost(struct node_channel_actor *control, const char *endpoint)
{
    struct node_link *link;
    pthread_mutex_lock(&control->lock);
    if (obtain(control, endpoint, &link) == 0 && link->has_token) {
        link->has_token = false;
        mark_dirty(control, link);
    }
    pthread_mutex_unlock(&control->lock);
}

void node_link_table_refused(struct node_channel_actor *channel, struct node_link *link, const char *reason)
{
    pthread_mutex_lock(&channel->lock);
    snprintf(link->refusal, sizeof link->refusal, "%s", reason);
    pthread_mutex_unlock(&channel->lock);
}

uint16_t node_transport_bulk_port(struct node_transport *transport, const char *endpoint)
{
    struct node_channel_actor *control;
    const struct node_link *link;
    uint16_t port = 0;
    if (transport == NULL)
        return 0;
    control = &transport->channels[NODE_CHANNEL_CONTROL];
    pthread_mutex_lock(&transport->lock);
    if (strcmp(transport->hello.endpoint, endpoint) == 0)
        port = transport->hello.bulk_port;
    pthread_mutex_unlock(&transport->lock);
    pthread_mutex_lock(&control->lock);
    link = node_link_table_find_locked(control, endpoint);
    if (port == 0 && link != NULL && link->has_token)
        port = link->bulk.port;
    pthread_mutex_unlock(&control->lock);
    return port;
}

bool node_transport_is_admitted(struct node_transport *transport, const char *endpoint)
{
    struct node_channel_actor *control;
    const struct node_link *link;
    bool is_admitted;
    if (transport == NULL)
        return false;
    control = &transport->channels[NODE_CHANNEL_CONTROL];
    pthread_mutex_lock(&control->lock);
    link = node_link_table_find_locked(control, endpoint);
    is_admitted = link != NULL && link->has_token && link->refusal[0] == '\0';
    pthread_mutex_unlock(&control->lock);
    return is_admitted;
}

size_t node_transport_refusals(struct node_transport *transport, struct node_refusal *ret_refusals,
                               size_t max)
{
    struct node_channel_actor *control;
    size_t n = 0;
    if (transport == NULL)
        return 0;
    control = &transport->channels[NODE_CHANNEL_CONTROL];
    pthread_mutex_lock(&control->lock);
    REPLICA_LIST_EACH (const struct node_link, link, &control->by_use, in_use) {
        if (n == max || (link->has_token && link->refusal[0] == '\0'))
            continue;
        memcpy(ret_refusals[n].endpoint, link->endpoint, sizeof link->endpoint);
        memcpy(ret_refusals[n++].reason, link->refusal, sizeof link->refusal);
    }
    pthread_mutex_unlock(&control->lock);
    return n;
}

bool node_link_table_remove_idle(struct node_channel_actor *channel, struct node_link *link,
                                 uint64_t before_ms)
{
    bool idle;
    assert(node_channel_is_here(channel)); /* the link is not marked dirty: the caller has to free it */
    pthread_mutex_lock(&channel->lock);
    idle = replica_list_is_linked(&link->in_use) && !replica_list_is_linked(&link->in_dirty) &&
           link->used_ms < before_ms && link->arrived.n == 0;
    if (idle)
        unlist(channel, link);
    pthread_mutex_unlock(&channel->lock);
    return idle;
}
