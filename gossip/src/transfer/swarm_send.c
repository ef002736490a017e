/* Writing messages; what they look like is told in swarm_message.c. */
#include "transfer/swarm_import.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

static uint64_t piece_number(uint8_t kind, uint32_t index)
{
    return (uint64_t)index * 4 + kind;
}

/* Bits are kept as words of 64; what is on the wire does not depend on the machine. */
static void pack_bits(struct gossip_swarm *swarm, const uint64_t *bits, uint32_t n)
{
    size_t size = bits == NULL ? 0 : ((size_t)n + 7) / 8;
    uint8_t *bytes;
    replica_buffer_clear(&swarm->bitmap);
    bytes = replica_buffer_reserve(&swarm->bitmap, size);
    if (bytes == NULL)
        size = 0;
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(bits[i / 8] >> (i % 8 * 8));
    while (size > 0 && bytes[size - 1] == 0)
        size--;
    replica_pack_bin(&swarm->payload, size == 0 ? (const uint8_t *)"" : bytes, size);
}

static void pack_others(struct gossip_swarm *swarm, const struct replica_id *others, size_t n)
{
    replica_pack_array(&swarm->payload, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_id(&swarm->payload, &others[i]);
}

static void send(struct gossip_swarm *swarm, const struct replica_id *to, enum swarm_message type,
                 struct gossip_update *update)
{
    gossip_update_send(update, to, GOSSIP_MODULE_SWARM, (uint8_t)type, &swarm->payload, false);
}

/* The receiver, if it is a holder, hears of it again should it change: swarm_zone_tell. */
static void pack_features(struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                          struct swarm_holder *receiver)
{
    bool fetches = fetch != NULL && swarm_fetch_takes_part(swarm, fetch);
    if (receiver != NULL)
        receiver->told = fetches;
    replica_pack_uint(&swarm->payload, (swarm->options.turns ? SWARM_FEATURE_TURNS : 0) |
                                           (fetches ? SWARM_FEATURE_FETCHES : 0) |
                                           (swarm_import_is_active(fetch) ? SWARM_FEATURE_IMPORTS : 0));
}

void swarm_send_connect(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update)
{
    const struct swarm_fetch *fetch = holder->fetch;
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 5);
    replica_pack_id(&swarm->payload, &swarm->volumes[holder->volume]);
    replica_pack_content_id(&swarm->payload, &fetch->content);
    pack_bits(swarm, fetch->large->have, fetch->large->chunks);
    pack_features(swarm, fetch, holder);
    replica_pack_uint(&swarm->payload, fetch->large->ids_low);
    send(swarm, &holder->peer->store, SWARM_CONNECT, update);
}

/* What lies here though nobody fetches it now; only the first chunks, as each is looked up. */
static void pack_stored(struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    uint64_t bits[SWARM_SCAN_MAX / 64] = {0};
    uint32_t chunks = replica_merkle_chunks(content->length);
    if (chunks > SWARM_SCAN_MAX)
        chunks = SWARM_SCAN_MAX;
    for (uint32_t i = 0; i < chunks; i++)
        if (replica_contents_has(swarm->contents, content, (struct replica_piece){REPLICA_PIECE_CHUNK, i}))
            swarm_bit_set(bits, i, true);
    pack_bits(swarm, bits, chunks);
}

void swarm_send_map(struct gossip_swarm *swarm, const struct replica_id *to,
                    const struct replica_content_id *content, enum swarm_holding state,
                    const struct replica_id *others, size_t others_n, struct gossip_update *update)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 6);
    replica_pack_content_id(&swarm->payload, content);
    replica_pack_uint(&swarm->payload, state);
    if (state != SWARM_PARTIAL)
        pack_bits(swarm, NULL, 0);
    else if (fetch != NULL && fetch->large != NULL)
        pack_bits(swarm, fetch->large->have, fetch->large->chunks);
    else
        pack_stored(swarm, content);
    pack_others(swarm, others, others_n);
    pack_features(swarm, fetch, fetch == NULL ? NULL : swarm_holder_find(fetch, to));
    replica_pack_uint(&swarm->payload, fetch != NULL && fetch->large != NULL ? fetch->large->ids_low : 0);
    send(swarm, to, SWARM_MAP, update);
}

void swarm_send_relay_map(struct gossip_swarm *swarm, const struct replica_id *to,
                          const struct replica_content_id *content, struct gossip_update *update)
{
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 6);
    replica_pack_content_id(&swarm->payload, content);
    replica_pack_uint(&swarm->payload, SWARM_WHOLE);
    pack_bits(swarm, NULL, 0);
    pack_others(swarm, NULL, 0);
    replica_pack_uint(&swarm->payload, 0); /* features */
    replica_pack_uint(&swarm->payload, 0); /* ids */
    send(swarm, to, SWARM_MAP, update);
}

void swarm_send_have(struct gossip_swarm *swarm, const struct swarm_holder *holder, bool whole,
                     const uint32_t *chunks, uint32_t n, struct gossip_update *update)
{
    assert(n <= SWARM_HAVE_MAX);
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 4);
    replica_pack_content_id(&swarm->payload, &holder->fetch->content);
    replica_pack_bool(&swarm->payload, whole);
    replica_pack_array(&swarm->payload, n);
    for (uint32_t i = 0; i < n; i++)
        replica_pack_uint(&swarm->payload, chunks[i]);
    replica_pack_uint(&swarm->payload, holder->fetch->large->ids_low);
    send(swarm, &holder->peer->store, SWARM_HAVE, update);
}

/* The fields that WISH and ASK end with: the run length, the news, and whether a reader waits. */
static void pack_wish(struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    holder->told_urgent = swarm_wish_is_urgent(swarm, holder);
    replica_pack_uint(&swarm->payload, holder->wished ? swarm_pace_run_to_take(swarm, holder) : 0);
    swarm_news_pack(swarm, &holder->peer->store, &holder->fetch->content);
    replica_pack_bool(&swarm->payload, holder->told_urgent);
}

void swarm_send_wish(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update)
{
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 5);
    replica_pack_id(&swarm->payload, &swarm->volumes[holder->volume]);
    replica_pack_content_id(&swarm->payload, &holder->fetch->content);
    pack_wish(swarm, holder);
    send(swarm, &holder->peer->store, SWARM_WISH, update);
}

/* The holder does not look at the volume of a withdrawn wish. */
void swarm_send_decline(struct gossip_swarm *swarm, const struct replica_id *to,
                        const struct replica_content_id *content, struct gossip_update *update)
{
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 5);
    replica_pack_id(&swarm->payload, &swarm->self);
    replica_pack_content_id(&swarm->payload, content);
    replica_pack_uint(&swarm->payload, 0);
    swarm_news_pack(swarm, to, content);
    replica_pack_bool(&swarm->payload, false);
    send(swarm, to, SWARM_WISH, update);
}

void swarm_send_turn(struct gossip_swarm *swarm, const struct swarm_wish *wish, uint32_t run,
                     struct gossip_update *update)
{
    const struct swarm_pace *pace = &swarm->giving[wish->far];
    assert(wish->given > 0);
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 6);
    replica_pack_content_id(&swarm->payload, &wish->content);
    replica_pack_uint(&swarm->payload, wish->given);
    replica_pack_uint(&swarm->payload, wish->first);
    /* The first chunks found the link empty, so their time is not the usual one. */
    replica_pack_uint(&swarm->payload, pace->delivered < SWARM_PACE_MIN ? 0 : pace->chunk_ms);
    replica_pack_uint(&swarm->payload, run);
    swarm_news_pack(swarm, &wish->peer->store, &wish->content);
    send(swarm, &wish->peer->store, SWARM_TURN, update);
}

void swarm_send_wait(struct gossip_swarm *swarm, const struct replica_id *to, struct gossip_update *update)
{
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 0);
    send(swarm, to, SWARM_WAIT, update);
}

/* The requests of one holder form a group, which shares its volume and content. */
static size_t group_of(const struct swarm_peer *peer, const struct swarm_link *link, size_t max)
{
    const struct swarm_holder *holder = SWARM_ITEM(link, struct swarm_request, in_peer)->holder;
    size_t n = 0;
    for (; link != &peer->outgoing && n < max; link = link->next, n++) {
        const struct swarm_request *request = SWARM_ITEM(link, struct swarm_request, in_peer);
        if (request->holder != holder || request->kind == SWARM_PIECE_CONNECT)
            break;
    }
    return n;
}

/* CONNECTs left at once, in messages of their own. */
static void move_connects(struct swarm_peer *peer)
{
    for (struct swarm_link *link = peer->outgoing.next, *next; link != &peer->outgoing; link = next) {
        struct swarm_request *request = SWARM_ITEM(link, struct swarm_request, in_peer);
        next = link->next;
        if (request->kind != SWARM_PIECE_CONNECT)
            continue;
        request->sent = true;
        swarm_link_remove(link);
        swarm_link_append(&peer->requests, link);
    }
}

static void pack_group(struct gossip_swarm *swarm, struct swarm_peer *peer, size_t n)
{
    struct swarm_holder *holder = SWARM_ITEM(peer->outgoing.next, struct swarm_request, in_peer)->holder;
    uint8_t following[SWARM_ASK_MAX];
    assert(n > 0); /* or send_ask would never end */
    replica_pack_array(&swarm->payload, holder->turns || holder->reads_through ? 9 : 3);
    replica_pack_id(&swarm->payload, &swarm->volumes[holder->volume]);
    replica_pack_content_id(&swarm->payload, &holder->fetch->content);
    replica_pack_array(&swarm->payload, n);
    for (size_t i = 0; i < n; i++) {
        struct swarm_request *request = SWARM_ITEM(peer->outgoing.next, struct swarm_request, in_peer);
        replica_pack_uint(&swarm->payload, piece_number(request->kind, request->index));
        following[i] = (uint8_t)request->following;
        request->sent = true;
        swarm_link_remove(&request->in_peer);
        swarm_link_append(&peer->requests, &request->in_peer);
    }
    if (!holder->turns && !holder->reads_through)
        return;
    replica_pack_bin(&swarm->payload, following, n);
    replica_pack_bool(&swarm->payload, holder->answers);
    holder->answers = false;
    pack_wish(swarm, holder);
    replica_pack_bool(&swarm->payload, holder->reads_through);
}

/* One message of at most SWARM_ASK_MAX pieces: first how many groups it has, then the groups. */
static void send_ask(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update)
{
    size_t groups = 0, pieces = 0;
    for (struct swarm_link *link = peer->outgoing.next; link != &peer->outgoing && pieces < SWARM_ASK_MAX;
         groups++) {
        size_t n = group_of(peer, link, SWARM_ASK_MAX - pieces);
        pieces += n;
        while (n-- > 0)
            link = link->next;
    }
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, groups);
    for (size_t left = pieces; left > 0;) {
        size_t n = group_of(peer, peer->outgoing.next, left);
        pack_group(swarm, peer, n);
        left -= n;
    }
    send(swarm, &peer->store, SWARM_ASK, update);
}

void swarm_send_asks(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update)
{
    move_connects(peer);
    while (!swarm_link_alone(&peer->outgoing))
        send_ask(swarm, peer, update);
}

void swarm_send_cancel_later(struct swarm_peer *peer, const struct swarm_request *request)
{
    if (peer->cancels_n == SWARM_CANCELS_MAX)
        return; /* it sends the rest in vain */
    replica_pack_array(&peer->cancels, 2);
    replica_pack_content_id(&peer->cancels, &request->holder->fetch->content);
    replica_pack_uint(&peer->cancels, piece_number(request->kind, request->index));
    peer->cancels_n++;
}

void swarm_send_cancels(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update)
{
    if (peer->cancels_n == 0)
        return;
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, peer->cancels_n);
    replica_buffer_append(&swarm->payload, peer->cancels.data, peer->cancels.size);
    send(swarm, &peer->store, SWARM_CANCEL, update);
    replica_buffer_clear(&peer->cancels);
    peer->cancels_n = 0;
}

void swarm_send_refuse(struct gossip_swarm *swarm, const struct replica_id *to,
                       const struct swarm_item *items, size_t n, const struct replica_id *others,
                       size_t others_n, struct gossip_update *update)
{
    replica_buffer_clear(&swarm->payload);
    replica_pack_array(&swarm->payload, 2);
    replica_pack_array(&swarm->payload, n);
    for (size_t i = 0; i < n; i++) {
        replica_pack_array(&swarm->payload, 3);
        replica_pack_content_id(&swarm->payload, &items[i].content);
        replica_pack_uint(&swarm->payload, piece_number(items[i].kind, items[i].index));
        replica_pack_int(&swarm->payload, items[i].code);
    }
    pack_others(swarm, others, others_n);
    send(swarm, to, SWARM_REFUSE, update);
}
