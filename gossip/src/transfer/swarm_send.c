/* Fills in and sends the messages of swarm_wire.h. */
#include "transfer/swarm_import.h"

#include "replica/error.h"
#include "transfer/swarm_bases.h"
#include "transfer/swarm_origin.h"

#include <assert.h>
#include <string.h>

/* Bits are kept as words of 64; what is on the wire does not depend on the machine. */
static void set_bitmap(struct gossip_swarm *swarm, struct swarm_holdings *holdings, const uint64_t *bits,
                       uint32_t n)
{
    size_t size = ((size_t)n + 7) / 8;
    uint8_t *bytes;
    replica_buffer_clear(&swarm->bitmap);
    bytes = replica_buffer_reserve(&swarm->bitmap, size);
    if (bytes == NULL)
        size = 0;
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(bits[i / 8] >> (i % 8 * 8));
    while (size > 0 && bytes[size - 1] == 0)
        size--;
    holdings->bitmap = bytes;
    holdings->bitmap_n = size;
}

static struct swarm_others others_of(const struct replica_id *stores, size_t n)
{
    struct swarm_others others = {.n = n};
    assert(n <= SWARM_OTHERS_MAX);
    for (size_t i = 0; i < n; i++)
        others.stores[i] = stores[i];
    return others;
}

static struct replica_buffer *new_payload(struct gossip_swarm *swarm)
{
    replica_buffer_clear(&swarm->payload);
    return &swarm->payload;
}

static void send(struct gossip_swarm *swarm, const struct replica_id *to, enum swarm_message type,
                 struct gossip_update *update)
{
    assert(update == swarm->update);
    swarm_batch_send(swarm, to, type, true);
}

/* The receiver, if it is a holder, hears of it again should it change: swarm_zone_tell. */
static uint64_t announce_features(struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                                  struct swarm_holder *receiver)
{
    bool fetches = fetch != NULL && swarm_fetch_takes_part(swarm, fetch);
    if (receiver != NULL)
        receiver->told = fetches;
    return SWARM_FEATURE_TURNS | (fetches ? SWARM_FEATURE_FETCHES : 0) |
           (swarm_import_is_active(fetch) ? SWARM_FEATURE_IMPORTS : 0);
}

void swarm_send_connect(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update)
{
    const struct swarm_fetch *fetch = holder->fetch;
    struct swarm_holdings connect = {
        .volume = swarm->volumes[holder->volume], .content = fetch->content, .ids = fetch->large->ids_low};
    set_bitmap(swarm, &connect, fetch->large->have, fetch->large->chunks);
    connect.features = announce_features(swarm, fetch, holder) |
                       (fetch->large->has_inherited ? SWARM_FEATURE_INHERITED : 0) |
                       (swarm->differences.recent != NULL ? SWARM_FEATURE_SKETCHES : 0) |
                       (swarm_bases_seek(swarm, holder->fetch) ? SWARM_FEATURE_SEEKS : 0);
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_connect, &connect);
    assert(update == swarm->update);
    /* A search for bases may take a whole step of its receiver. */
    swarm_batch_send(swarm, &holder->peer->store, SWARM_CONNECT,
                     (connect.features & SWARM_FEATURE_SEEKS) == 0);
}

/* What lies here though nobody fetches it now; only the first chunks, as each is looked up. */
static void set_stored(struct gossip_swarm *swarm, struct swarm_holdings *map)
{
    const struct replica_content_id *content = &map->content;
    uint64_t bits[SWARM_SCAN_MAX / 64] = {0};
    uint32_t chunks = replica_merkle_chunks(content->length);
    if (chunks > SWARM_SCAN_MAX)
        chunks = SWARM_SCAN_MAX;
    for (uint32_t i = 0; i < chunks; i++)
        if (replica_contents_has(swarm->contents, content, (struct replica_piece){REPLICA_PIECE_CHUNK, i}))
            swarm_bit_set(bits, i, true);
    set_bitmap(swarm, map, bits, chunks);
}

void swarm_send_map(struct gossip_swarm *swarm, const struct replica_id *to, struct swarm_holdings *map,
                    struct gossip_update *update)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &map->content);
    const struct swarm_large *large = fetch == NULL ? NULL : fetch->large;
    if (map->state == SWARM_PARTIAL && large != NULL)
        set_bitmap(swarm, map, large->have, large->chunks);
    else if (map->state == SWARM_PARTIAL)
        set_stored(swarm, map);
    map->features |= announce_features(swarm, fetch, fetch == NULL ? NULL : swarm_holder_find(fetch, to));
    if (map->state == SWARM_WHOLE && swarm_serve_is_express(swarm, &map->content))
        map->features &= ~(uint64_t)SWARM_FEATURE_TURNS;
    map->ids = large == NULL ? 0 : large->ids_low;
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_map, map);
    send(swarm, to, SWARM_MAP, update);
}

void swarm_send_relay_map(struct gossip_swarm *swarm, const struct replica_id *to, struct swarm_holdings *map,
                          struct gossip_update *update)
{
    map->state = SWARM_WHOLE;
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_map, map);
    send(swarm, to, SWARM_MAP, update);
}

void swarm_send_have(struct gossip_swarm *swarm, const struct swarm_holder *holder, const uint32_t *chunks,
                     uint32_t n, struct gossip_update *update)
{
    struct swarm_have have = {holder->fetch->content, false, {.n = n}, holder->fetch->large->ids_low};
    assert(n <= SWARM_HAVE_MAX);
    for (uint32_t i = 0; i < n; i++)
        have.news.chunks[i] = chunks[i];
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_have, &have);
    send(swarm, &holder->peer->store, SWARM_HAVE, update);
}

void swarm_send_completed(struct gossip_swarm *swarm, const struct replica_id *to,
                          const struct replica_content_id *content)
{
    const struct swarm_have have = {
        .content = *content, .is_whole = true, .ids = replica_merkle_pages(content->length)};
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_have, &have);
    send(swarm, to, SWARM_HAVE, swarm->update);
}

/* The fields that WISH and ASK end with: the run length, the news, and whether a reader waits. */
static void set_wish(struct gossip_swarm *swarm, struct swarm_holder *holder, struct swarm_ask *wish)
{
    const bool is_wished = holder->answers_for_any ? holder->peer->pool.is_wished : holder->wished;
    wish->common.is_urgent = holder->told_urgent = swarm_wish_is_urgent(swarm, holder);
    wish->common.run = is_wished ? swarm_pace_run_to_take(swarm, holder) : 0;
    swarm_news_take(swarm, &holder->peer->store, &holder->fetch->content, &wish->news);
}

void swarm_send_wish(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update)
{
    struct swarm_ask wish = {
        .common = {.volume = swarm->volumes[holder->volume], .content = holder->fetch->content}};
    wish.common.position = swarm_fetch_position(holder->fetch);
    set_wish(swarm, holder, &wish);
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_wish, &wish);
    send(swarm, &holder->peer->store, SWARM_WISH, update);
}

void swarm_send_wish_for_any(struct gossip_swarm *swarm, const struct swarm_holder *offer)
{
    const struct swarm_ask wish = {.common = {.volume = swarm->volumes[offer->volume],
                                              .content = SWARM_ANY_CONTENT,
                                              .run = swarm_pace_run_to_take(swarm, offer)}};
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_wish, &wish);
    send(swarm, &offer->peer->store, SWARM_WISH, swarm->update);
}

/* The holder does not look at the volume of a withdrawn wish. */
void swarm_send_decline(struct gossip_swarm *swarm, const struct replica_id *to,
                        const struct replica_content_id *content, struct gossip_update *update)
{
    struct swarm_ask wish = {.common = {.volume = swarm->self, .content = *content}};
    swarm_news_take(swarm, to, content, &wish.news);
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_wish, &wish);
    send(swarm, to, SWARM_WISH, update);
}

void swarm_send_turn(struct gossip_swarm *swarm, const struct swarm_wish *wish, uint32_t run,
                     struct gossip_update *update)
{
    const struct swarm_pace *pace = &swarm->giving[wish->far];
    struct swarm_given given = {
        .turn = {.content = wish->content, .runs = wish->given, .first = wish->first, .run = run}};
    assert(wish->given > 0);
    /* The first chunks found the link empty, so their time is not the usual one. */
    given.turn.usual_ms = pace->delivered < SWARM_PACE_MIN ? 0 : pace->chunk_ms;
    if (wish->content.length == 0)
        swarm_news_tell_peer(swarm, wish->peer);
    swarm_news_take(swarm, &wish->peer->store, &wish->content, &given.news);
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_turn, &given);
    send(swarm, &wish->peer->store, SWARM_TURN, update);
}

void swarm_send_wait(struct gossip_swarm *swarm, const struct replica_id *to, struct gossip_update *update)
{
    swarm_wire_wait(&(struct replica_codec){.out = new_payload(swarm)});
    send(swarm, to, SWARM_WAIT, update);
}

/* Moves a request from the peer's outgoing ones to those that await an answer. */
static void mark_sent(struct swarm_peer *peer, struct swarm_request *request)
{
    request->sent = true;
    replica_list_remove(&peer->outgoing, &request->in_peer);
    replica_list_append(&peer->requests, &request->in_peer);
}

/* CONNECTs left at once, in messages of their own. */
static void move_connects(struct swarm_peer *peer)
{
    REPLICA_LIST_EACH (struct swarm_request, request, &peer->outgoing, in_peer)
        if (request->kind == SWARM_PIECE_CONNECT)
            mark_sent(peer, request);
}

static bool share_group(const struct swarm_request *a, const struct swarm_request *b)
{
    return a->holder == b->holder && a->is_plain == b->is_plain;
}

/* Consecutive requests of one holder form a group, which shares its volume and content. Returns their number. */
static size_t pack_group(struct gossip_swarm *swarm, struct swarm_peer *peer, size_t max)
{
    const struct swarm_request *first = REPLICA_ITEM(peer->outgoing.first, struct swarm_request, in_peer);
    struct swarm_holder *holder = first->holder;
    struct swarm_ask ask; /* It is large, and a message may have hundreds of groups, so it is not zeroed. */
    ask.common = (struct swarm_item){.volume = swarm->volumes[holder->volume],
                                     .content = holder->fetch->content,
                                     .answers = holder->answers,
                                     .reads_through = holder->reads_through};
    ask.runs_n = 0;
    REPLICA_LIST_EACH (struct swarm_request, request, &peer->outgoing, in_peer) {
        if (!share_group(request, first) || ask.runs_n == max)
            break;
        ask.runs[ask.runs_n++] = (struct swarm_run){request->kind, request->index, request->following};
    }
    swarm_origin_permit(swarm, holder);
    if (!first->is_plain)
        swarm_bases_name(swarm, holder, &ask);
    ask.has_runs = holder->turns || holder->reads_through || ask.common.bases.n > 0;
    for (size_t i = 0; i < ask.runs_n; i++) {
        struct swarm_request *request = REPLICA_ITEM(peer->outgoing.first, struct swarm_request, in_peer);
        request->has_bases = ask.common.bases.n > 0;
        mark_sent(peer, request);
    }
    if (ask.has_runs) {
        set_wish(swarm, holder, &ask);
        holder->answers = holder->answers_for_any = false;
    }
    REPLICA_ENCODE(&swarm->payload, swarm_wire_ask, &ask);
    return ask.runs_n;
}

/* One message of at most SWARM_ASK_MAX pieces: first how many groups it has, then the groups. */
static void send_ask(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update)
{
    const struct swarm_request *previous = NULL;
    size_t groups = 0, pieces = 0;
    REPLICA_LIST_EACH (const struct swarm_request, request, &peer->outgoing, in_peer) {
        groups += previous == NULL || !share_group(request, previous);
        previous = request;
        if (++pieces == SWARM_ASK_MAX)
            break;
    }
    replica_pack_array(new_payload(swarm), groups);
    while (pieces > 0)
        pieces -= pack_group(swarm, peer, pieces);
    send(swarm, &peer->store, SWARM_ASK, update);
}

void swarm_send_asks(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update)
{
    move_connects(peer);
    while (peer->outgoing.n > 0)
        send_ask(swarm, peer, update);
}

void swarm_send_cancel_later(struct swarm_peer *peer, const struct swarm_request *request)
{
    const struct swarm_item item = {
        .content = request->holder->fetch->content, .kind = request->kind, .index = request->index};
    if (peer->cancels_n == SWARM_CANCELS_MAX)
        return; /* it sends the rest in vain */
    REPLICA_ENCODE(&peer->cancels, swarm_wire_cancel, &item);
    peer->cancels_n++;
}

void swarm_send_cancels(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update)
{
    if (peer->cancels_n == 0)
        return;
    replica_pack_array(new_payload(swarm), peer->cancels_n);
    replica_buffer_append(&swarm->payload, peer->cancels.data, peer->cancels.size);
    send(swarm, &peer->store, SWARM_CANCEL, update);
    replica_buffer_clear(&peer->cancels);
    peer->cancels_n = 0;
}

void swarm_send_refuse(struct gossip_swarm *swarm, const struct replica_id *to,
                       const struct swarm_item *items, size_t n, const struct replica_id *others,
                       size_t others_n, struct gossip_update *update)
{
    const struct swarm_refusal refusal = {(struct swarm_item *)items, n, others_of(others, others_n)};
    REPLICA_ENCODE(new_payload(swarm), swarm_wire_refuse, &refusal);
    send(swarm, to, SWARM_REFUSE, update);
}
