/* The links by store and endpoint. Senders on any thread leave their messages here, under the channel's lock,
 * and put the link into the list of dirty ones. The channel's actor takes them from there, since only it may
 * touch sockets.
 *
 * At most links_max links may dial. Passive links need no descriptors, and have a limit of their own. At
 * either limit, the least recently used link of that kind is taken out. It is then dirty and no longer
 * listed, by which the actor knows that it is to close and free it. */
#include "backends/transport/link.h"

#include "platform/process/lock.h"
#include "platform/process/loop.h"

#include <assert.h>

#define PASSIVE_LINKS_MAX NODE_SESSIONS_MAX

/* All links to one store have the same hash. */
static uint64_t hash_of(const struct node_channel_actor *channel, const struct replica_id *to,
                        const char *endpoint)
{
    if (replica_id_is_zero(to))
        return replica_table_hash(channel->transport->hash_seed, endpoint, strlen(endpoint));
    return replica_table_hash(channel->transport->hash_seed, to, sizeof *to);
}

struct node_link *node_link_table_find_locked(const struct node_channel_actor *channel,
                                              const struct replica_id *to, const char *endpoint)
{
    REPLICA_TABLE_MATCHES (struct node_link, link, &channel->links, slot, hash_of(channel, to, endpoint))
        if (replica_id_equal(&link->to, to) && strcmp(link->endpoint, endpoint) == 0)
            return link;
    return NULL;
}

static void unlist(struct node_channel_actor *channel, struct node_link *link)
{
    replica_table_remove(&channel->links, &link->slot);
    replica_list_remove(&channel->by_use, &link->in_use);
    if (atomic_load(&link->is_passive))
        channel->passive_n--;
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

static struct node_link *new_link(struct node_channel_actor *channel, const struct replica_id *to,
                                  const char *endpoint)
{
    struct node_link *link = calloc(1, sizeof *link);
    assert(strlen(endpoint) < sizeof link->endpoint); /* check_endpoint has parsed it */
    if (link == NULL)
        return NULL;

    link->source.kind = NODE_SOURCE_LINK;
    link->gate = atomic_load(&channel->transport->gate);
    link->to = *to;
    memcpy(link->endpoint, endpoint, strlen(endpoint) + 1);
    link->account = node_queue_account_new(channel->transport->total);
    if (link->account == NULL ||
        replica_table_add(&channel->links, &link->slot, hash_of(channel, to, endpoint)) != 0) {
        node_queue_account_release(link->account);
        free(link);
        return NULL;
    }

    atomic_fetch_add(&channel->transport->links, 1);
    mark_dirty(channel, link);
    return link;
}

static void touch(struct node_channel_actor *channel, struct node_link *link)
{
    link->used_ms = node_now_ms();
    replica_list_remove(&channel->by_use, &link->in_use);
    replica_list_prepend(&channel->by_use, &link->in_use);
}

static void set_passive(struct node_channel_actor *channel, struct node_link *link, bool is_passive)
{
    if (atomic_exchange(&link->is_passive, is_passive) == is_passive)
        return;

    if (is_passive)
        channel->passive_n++;
    else
        channel->passive_n--;
}

static void evict_oldest(struct node_channel_actor *channel, bool is_passive)
{
    struct node_link *victim = REPLICA_ITEM(replica_list_last(&channel->by_use), struct node_link, in_use);

    while (atomic_load(&victim->is_passive) != is_passive)
        victim = REPLICA_ITEM(victim->in_use.prev, struct node_link, in_use);
    unlist(channel, victim);
    mark_dirty(channel, victim);
}

/* The link to that peer, made if need be, as the most recently used. Errors: INVALID, NOMEM. */
static int obtain(struct node_channel_actor *channel, const struct replica_id *to, const char *endpoint,
                  enum node_link_dialling dialling, struct node_link **ret_link)
{
    struct node_link *link = node_link_table_find_locked(channel, to, endpoint);
    assert(node_lock_is_held(&channel->lock));

    if (link == NULL) {
        const int code = check_endpoint(channel, endpoint);
        if (code != 0)
            return code;
        link = new_link(channel, to, endpoint);
        if (link == NULL)
            return REPLICA_E_NOMEM;
    }

    touch(channel, link);
    if (dialling != NODE_LINK_DIAL_AS_BEFORE)
        set_passive(channel, link, dialling == NODE_LINK_MUST_NOT_DIAL);

    if (channel->passive_n > PASSIVE_LINKS_MAX)
        evict_oldest(channel, true);
    if (channel->links.n - channel->passive_n > channel->transport->links_max)
        evict_oldest(channel, false);

    *ret_link = link;
    return 0;
}

/* Errors: NOSPACE. */
static int enqueue(struct node_channel_actor *channel, struct node_link *link, struct node_outgoing *outgoing)
{
    struct node_account *total = channel->transport->total;
    assert(outgoing->account == NULL); /* it is in no other queue */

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

int node_link_table_push(struct node_channel_actor *channel, const struct replica_id *to,
                         const char *endpoint, struct node_outgoing *outgoing,
                         enum node_link_dialling dialling)
{
    struct node_link *link;

    pthread_mutex_lock(&channel->lock);
    int code = obtain(channel, to, endpoint, dialling, &link);
    if (code == 0)
        code = enqueue(channel, link, outgoing);
    pthread_mutex_unlock(&channel->lock);
    return code;
}

struct node_link *node_link_table_find(struct node_channel_actor *channel, const struct replica_id *to,
                                       const char *endpoint)
{
    assert(node_channel_is_here(channel));

    pthread_mutex_lock(&channel->lock);
    struct node_link *link = node_link_table_find_locked(channel, to, endpoint);
    pthread_mutex_unlock(&channel->lock);
    return link;
}

void node_link_table_touch(struct node_channel_actor *channel, struct node_link *link)
{
    pthread_mutex_lock(&channel->lock);
    if (replica_list_is_linked(&link->in_use))
        touch(channel, link);
    pthread_mutex_unlock(&channel->lock);
}

void node_link_table_wake(struct node_channel_actor *channel, const struct replica_id *to,
                          const char *endpoint)
{
    pthread_mutex_lock(&channel->lock);
    struct node_link *link = node_link_table_find_locked(channel, to, endpoint);
    if (link != NULL)
        mark_dirty(channel, link);
    pthread_mutex_unlock(&channel->lock);
}

size_t node_link_table_queued(struct node_channel_actor *channel, const struct replica_id *to,
                              const char *endpoint)
{
    pthread_mutex_lock(&channel->lock);
    const struct node_link *link = node_link_table_find_locked(channel, to, endpoint);
    const size_t bytes = link == NULL ? 0 : atomic_load(&link->account->bytes);
    pthread_mutex_unlock(&channel->lock);
    return bytes;
}

static void want(struct node_channel_actor *channel, struct node_link *link)
{
    if (link->is_wanted)
        return;

    link->is_wanted = true;
    mark_dirty(channel, link);
}

void node_link_table_want(struct node_channel_actor *channel, const struct replica_id *to,
                          const char *endpoint)
{
    struct node_link *link;

    pthread_mutex_lock(&channel->lock);
    if (obtain(channel, to, endpoint, NODE_LINK_DIAL_AS_BEFORE, &link) == 0)
        want(channel, link);
    pthread_mutex_unlock(&channel->lock);
}

/* Errors: UNAVAILABLE. */
static int read_access(const struct node_channel_actor *control, const struct node_link *link,
                       struct node_access *ret_access)
{
    if (link->access.host[0] != '\0') {
        *ret_access = link->access;
        return 0;
    }

    const struct node_route *route = node_routes_find(&control->routes, &link->to, link->endpoint);
    if (route == NULL)
        return REPLICA_E_UNAVAILABLE;

    *ret_access = (struct node_access){.store = route->store,
                                       .generation = route->generation,
                                       .round_trip_us = route->round_trip_us,
                                       .since_ms = route->added_ms};
    memcpy(ret_access->key, route->key, sizeof ret_access->key);
    return 0;
}

int node_link_table_access(struct node_channel_actor *control, const struct replica_id *to,
                           const char *endpoint, struct node_access *ret_access)
{
    struct node_link *link;
    int code = REPLICA_E_UNAVAILABLE;
    assert(control->which == NODE_CHANNEL_CONTROL);

    pthread_mutex_lock(&control->lock);
    if (obtain(control, to, endpoint, NODE_LINK_DIAL_AS_BEFORE, &link) == 0) {
        code = read_access(control, link, ret_access);
        if (link->access.host[0] == '\0')
            want(control, link);
    }
    pthread_mutex_unlock(&control->lock);
    return code;
}

uint64_t node_transport_round_trip_us(struct node_transport *transport, const struct replica_id *store,
                                      const char *endpoint)
{
    struct node_access access = {.round_trip_us = 0};
    if (transport == NULL)
        return 0;

    struct node_channel_actor *control = &transport->channels[NODE_CHANNEL_CONTROL];
    pthread_mutex_lock(&control->lock);
    const struct node_link *link = node_link_table_find_locked(control, store, endpoint);
    if (link != NULL)
        (void)read_access(control, link, &access);
    pthread_mutex_unlock(&control->lock);
    return access.round_trip_us;
}

static const struct node_link *find_connected(const struct node_channel_actor *control,
                                              const struct replica_id *store)
{
    assert(control->which == NODE_CHANNEL_CONTROL);

    REPLICA_TABLE_MATCHES (struct node_link, link, &control->links, slot, hash_of(control, store, ""))
        if (replica_id_equal(&link->to, store) && link->access.host[0] != '\0')
            return link;
    return NULL;
}

int node_link_table_find_store(struct node_channel_actor *control, const struct replica_id *store,
                               char ret_endpoint[GOSSIP_ENDPOINT_MAX + 1], struct node_access *ret_access)
{
    int code = REPLICA_E_UNAVAILABLE;

    pthread_mutex_lock(&control->lock);
    const struct node_link *link = find_connected(control, store);
    const struct node_route *route = node_routes_find(&control->routes, store, "");
    if (link == NULL && route != NULL)
        link = node_link_table_find_locked(control, store, route->endpoint);
    if (link != NULL) {
        memcpy(ret_endpoint, link->endpoint, sizeof link->endpoint);
        code = read_access(control, link, ret_access);
    }
    pthread_mutex_unlock(&control->lock);
    return code;
}

bool node_link_table_is_connected(struct node_channel_actor *control, const struct replica_id *store)
{
    pthread_mutex_lock(&control->lock);
    const bool is_connected =
        find_connected(control, store) != NULL || node_routes_find(&control->routes, store, "") != NULL;
    pthread_mutex_unlock(&control->lock);
    return is_connected;
}

void node_link_table_ask_ticket(struct node_channel_actor *control, const struct replica_id *to,
                                const char *endpoint)
{
    struct node_link *link;
    assert(control->which == NODE_CHANNEL_CONTROL);

    pthread_mutex_lock(&control->lock);
    if (obtain(control, to, endpoint, NODE_LINK_DIAL_AS_BEFORE, &link) == 0) {
        link->is_ticket_due = true;
        mark_dirty(control, link);
    }
    pthread_mutex_unlock(&control->lock);
}

void node_link_table_token_lost(struct node_channel_actor *control, const struct replica_id *to,
                                const char *endpoint)
{
    pthread_mutex_lock(&control->lock);
    struct node_link *link = node_link_table_find_locked(control, to, endpoint);
    if (link != NULL && link->access.has_token) {
        link->access.has_token = false;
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
