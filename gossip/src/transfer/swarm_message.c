/* The wire. All are MessagePack; a piece is the number index · 4 + kind.
 *
 *   CONNECT  [volume, content, bitmap, features, ids]
 *                                                   "I fetch this and have these chunks; and you?"
 *   MAP      [content, holding, bitmap, [store…], features, ids]
 *                                                   the answer; stores: others that fetch or have it. Unasked: so
 *                                                   much is left, as others needed the space
 *   HAVE     [content, whole, [chunk…], ids]        what arrived since, to those connected
 *   ASK      [[volume, content, [piece…], following, answers, run, news, urgent, through]…]
 *                                                   bytes, please: over the bulk or the data channel. following: a
 *                                                   byte for each piece, the further chunks of its run. answers: it
 *                                                   answers a TURN. run: as in WISH. through: the owner in a cache
 *                                                   group is to fetch what it lacks
 *   REFUSE   [[[content, piece, code]…], [store…]]  ABSENT, or BUSY and who else may have it. Without pieces: the
 *                                                   sender is still fetching what it relays from a bucket
 *   CANCEL   [[content, piece]…]                    no longer needed
 *   WISH     [volume, content, run, news, urgent]   "I would take runs of this length"; 0: "give me no turns"
 *   TURN     [content, runs, first, usual, run, news]
 *                                                   "ASK now for so many runs of at most this length; best from the
 *                                                   first on": answered by ASK or WISH; usual: ms for each chunk
 *   WAIT     []                                     the sender is still fetching what it was asked to read through
 *
 * Features and ids are left out by older nodes. WISH and TURN go only to who has said SWARM_FEATURE_TURNS.
 * Urgent: a reader waits for the content. News are the chunks of a HAVE. Older nodes leave out the last fields of an ASK.
 * Ids: of so many pages, from the first on, the sender has the ids of all chunks, and gives them to others.
 * A bitmap has chunk i in byte i / 8, bit i % 8, and ends where only zeros follow. */
#include "transfer/swarm.h"

#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define PIECE_MAX  ((uint64_t)((REPLICA_CONTENT_SIZE_MAX / REPLICA_CHUNK_SIZE) * 4 + 3))
#define BITMAP_MAX ((size_t)(REPLICA_CONTENT_SIZE_MAX / REPLICA_CHUNK_SIZE / 8))

_Static_assert(BITMAP_MAX + 4096 < GOSSIP_MESSAGE_SIZE_MAX, "the largest content's bitmap fits in a message");

/* Reading. Nothing changes before the whole message was read. */

/* A tuple of at least n fields; a newer version may append more. */
static size_t begin_fields(struct replica_pack_reader *reader, size_t n)
{
    size_t fields;
    replica_pack_read_array(reader, n + REPLICA_PACK_DEPTH_MAX, &fields);
    if (fields < n)
        reader->failed = true;
    return fields;
}

/* The next of the fields beyond the first n, which older nodes leave out: 0 then. */
static uint64_t read_later_field(struct replica_pack_reader *reader, size_t fields, size_t n, uint64_t max)
{
    uint64_t value = 0;
    if (fields > n)
        replica_pack_read_uint(reader, max, &value);
    return value;
}

static void skip_fields(struct replica_pack_reader *reader, size_t fields, size_t known)
{
    for (size_t i = known; i < fields && !reader->failed; i++)
        replica_pack_skip(reader);
}

static void read_piece(struct replica_pack_reader *reader, struct swarm_item *item)
{
    uint64_t number;
    replica_pack_read_uint(reader, PIECE_MAX, &number);
    item->kind = (uint8_t)(number % 4);
    item->index = (uint32_t)(number / 4);
    if (item->kind > REPLICA_PIECE_CHUNK)
        reader->failed = true;
}

static void read_others(struct replica_pack_reader *reader, struct replica_id *ret, size_t *ret_n)
{
    replica_pack_read_array(reader, SWARM_OTHERS_MAX, ret_n);
    for (size_t i = 0; i < *ret_n; i++)
        replica_pack_read_id(reader, &ret[i]);
}

/* Stores that a peer named: only such as membership knows. */
static void add_others(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint16_t volume,
                       const struct replica_id *others, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (!replica_id_equal(&others[i], &swarm->self) && !replica_id_is_zero(&others[i]) &&
            swarm_holder_is_alive(swarm, &others[i])) {
            swarm_holder_add(swarm, fetch, &others[i], volume, SWARM_UNKNOWN);
            swarm_zone_note(swarm, fetch, &others[i]);
            if (fetch->large != NULL)
                fetch->large->others_named = true;
        }
}

static int on_connect(struct gossip_swarm *swarm, const struct gossip_principal *from,
                      struct replica_pack_reader *reader, struct gossip_update *update)
{
    struct replica_id volume;
    struct replica_content_id content;
    const uint8_t *bitmap;
    uint64_t features, ids;
    size_t fields = begin_fields(reader, 3), n;
    int rv;
    replica_pack_read_id(reader, &volume);
    replica_pack_read_content_id(reader, &content);
    replica_pack_read_bin(reader, BITMAP_MAX, &bitmap, &n);
    features = read_later_field(reader, fields, 3, UINT64_MAX);
    ids = read_later_field(reader, fields, 4, UINT32_MAX);
    skip_fields(reader, fields, 5);
    rv = replica_pack_reader_finish(reader);
    if (rv != 0 || n > ((size_t)replica_merkle_chunks(content.length) + 7) / 8)
        return REPLICA_E_MALFORMED;
    swarm_serve_connect(swarm, from, &volume, &content, bitmap, n, features, (uint32_t)ids, update);
    return 0;
}

static void take_map(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_holder *holder,
                     enum swarm_holding state, const uint8_t *bitmap, size_t n, uint32_t ids,
                     struct gossip_update *update)
{
    struct swarm_request *request =
        swarm_peer_request_find(fetch, &holder->peer->store, SWARM_PIECE_CONNECT, 0);
    if (request != NULL) {
        swarm_source_measure(swarm, holder->peer, request->asked_ms);
        swarm_peer_request_release(swarm, request, false);
    }
    holder->connected = true;
    swarm_holder_learn(swarm, holder, state, bitmap, n, ids);
    if (state == SWARM_LACKS)
        swarm_holder_try_next(swarm, fetch, update);
    else
        swarm_holder_ready(swarm, holder);
}

static int on_map(struct gossip_swarm *swarm, const struct gossip_principal *from,
                  struct replica_pack_reader *reader, struct gossip_update *update)
{
    struct replica_id others[SWARM_OTHERS_MAX];
    struct replica_content_id content;
    struct swarm_fetch *fetch;
    struct swarm_holder *holder;
    const uint8_t *bitmap;
    uint64_t state, features, ids;
    size_t fields = begin_fields(reader, 4), n, others_n;
    replica_pack_read_content_id(reader, &content);
    replica_pack_read_uint(reader, SWARM_WHOLE, &state);
    replica_pack_read_bin(reader, BITMAP_MAX, &bitmap, &n);
    read_others(reader, others, &others_n);
    features = read_later_field(reader, fields, 4, UINT64_MAX);
    ids = read_later_field(reader, fields, 5, UINT32_MAX);
    skip_fields(reader, fields, 6);
    if (replica_pack_reader_finish(reader) != 0 || state < SWARM_LACKS ||
        n > ((size_t)replica_merkle_chunks(content.length) + 7) / 8)
        return REPLICA_E_MALFORMED;
    swarm_peer_heard(swarm, &from->store);
    fetch = swarm_fetch_find(swarm, &content);
    holder = fetch == NULL || fetch->large == NULL ? NULL : swarm_holder_find(fetch, &from->store);
    if (holder == NULL)
        return 0;
    add_others(swarm, fetch, holder->volume, others, others_n);
    swarm_holder_ready_all(swarm, fetch);
    holder = swarm_holder_find(fetch, &from->store); /* its place may have gone to another */
    if (holder != NULL) {
        holder->turns = swarm->options.turns && (features & SWARM_FEATURE_TURNS) != 0;
        holder->imports = (features & SWARM_FEATURE_IMPORTS) != 0;
        swarm_zone_heard(swarm, fetch, &from->store, (features & SWARM_FEATURE_FETCHES) != 0);
        swarm_holder_set_wished(swarm, holder, false); /* it may have begun anew, and know of none */
        take_map(swarm, fetch, holder, (enum swarm_holding)state, bitmap, n, (uint32_t)ids, update);
    }
    return 0;
}

/* The chunks that have arrived at a message's sender. */
struct news {
    size_t n;
    uint32_t chunks[SWARM_HAVE_MAX];
};

/* is_there: the message has this field. */
static void read_news(struct replica_pack_reader *reader, bool is_there,
                      const struct replica_content_id *content, struct news *ret_news)
{
    ret_news->n = 0;
    if (is_there)
        replica_pack_read_array(reader, SWARM_HAVE_MAX, &ret_news->n);
    for (size_t i = 0; i < ret_news->n && !reader->failed; i++) {
        uint64_t chunk = 0;
        replica_pack_read_uint(reader, PIECE_MAX / 4, &chunk);
        ret_news->chunks[i] = (uint32_t)chunk;
        if (chunk >= replica_merkle_chunks(content->length))
            reader->failed = true;
    }
}

/* Adds the chunks to what the sender is known to have. Returns the sender as a holder, or NULL if nothing more can be
 * learnt about it. */
static struct swarm_holder *take_news(struct gossip_swarm *swarm, const struct replica_id *from,
                                      const struct replica_content_id *content, const struct news *news)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    struct swarm_holder *holder =
        fetch == NULL || fetch->large == NULL ? NULL : swarm_holder_find(fetch, from);
    if (holder == NULL || holder->state == SWARM_BAD || holder->state == SWARM_WHOLE)
        return NULL;
    swarm_peer_revive(swarm, holder->peer);
    if (!holder->connected && holder->state != SWARM_PARTIAL) {
        holder->state =
            SWARM_UNKNOWN; /* it has not said yet whether it gives turns, and what it had before */
        swarm_holder_ready(swarm, holder);
        return NULL;
    }
    if (holder->state != SWARM_PARTIAL || holder->bits == NULL)
        swarm_holder_learn(swarm, holder, SWARM_PARTIAL, NULL, 0, holder->ids);
    holder->heard_ms = swarm->now_ms;
    if (news->n > 0)
        holder->gained_ms = swarm->now_ms;
    for (size_t i = 0; i < news->n && holder->bits != NULL; i++)
        swarm_holder_set_chunk(holder, news->chunks[i], true);
    swarm_holder_ready(swarm, holder); /* a search goes on beside it until something comes */
    return holder;
}

static int on_have(struct gossip_swarm *swarm, const struct gossip_principal *from,
                   struct replica_pack_reader *reader)
{
    struct replica_content_id content;
    struct swarm_holder *holder;
    struct news news;
    uint64_t ids;
    bool whole;
    size_t fields = begin_fields(reader, 3);
    replica_pack_read_content_id(reader, &content);
    replica_pack_read_bool(reader, &whole);
    read_news(reader, true, &content, &news);
    ids = read_later_field(reader, fields, 3, UINT32_MAX);
    skip_fields(reader, fields, 4);
    if (replica_pack_reader_finish(reader) != 0)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < news.n && (swarm->uploading_n > 0 || !swarm_link_alone(&swarm->unheard)); i++)
        swarm_turn_heard_of(swarm, &from->store, &content, news.chunks[i]);
    holder = take_news(swarm, &from->store, &content, &news);
    if (holder != NULL && whole)
        swarm_holder_learn(swarm, holder, SWARM_WHOLE, NULL, 0, (uint32_t)ids);
    else if (holder != NULL)
        holder->ids = (uint32_t)ids;
    return 0;
}

/* The lengths of the runs of n items. A run consists of chunks of its content. */
static void read_following(struct replica_pack_reader *reader, struct swarm_item *items, size_t n)
{
    const uint8_t *following;
    size_t size;
    uint64_t run = 0;
    bool answers = false;
    replica_pack_read_bin(reader, n, &following, &size);
    replica_pack_read_bool(reader, &answers);
    replica_pack_read_uint(reader, GOSSIP_RUN_MAX, &run);
    reader->failed = reader->failed || size != n;
    for (size_t i = 0; i < n && !reader->failed; i++) {
        items[i].following = following[i];
        items[i].run = (uint32_t)run;
        items[i].answers = answers;
        reader->failed = following[i] > 0 &&
                         (following[i] >= GOSSIP_RUN_MAX || items[i].kind != REPLICA_PIECE_CHUNK ||
                          items[i].index + following[i] >= replica_merkle_chunks(items[i].content.length));
    }
}

/* Reads the items into swarm->items and returns their number. The news are taken only if `from` is not NULL. */
static size_t read_asks(struct gossip_swarm *swarm, struct replica_pack_reader *reader,
                        const struct replica_id *from)
{
    size_t groups, items = 0;
    replica_pack_read_array(reader, SWARM_ASK_MAX, &groups);
    for (size_t i = 0; i < groups && !reader->failed; i++) {
        struct swarm_item item = {.code = 0};
        struct news news;
        size_t fields = begin_fields(reader, 3), n;
        replica_pack_read_id(reader, &item.volume);
        replica_pack_read_content_id(reader, &item.content);
        replica_pack_read_array(reader, SWARM_ASK_MAX - items, &n);
        for (size_t j = 0; j < n; j++) {
            read_piece(reader, &item);
            swarm->items[items++] = item;
        }
        if (fields >= 8) {
            read_following(reader, &swarm->items[items - n], n);
            read_news(reader, true, &item.content, &news);
            replica_pack_read_bool(reader, &item.is_urgent);
            if (fields > 8)
                replica_pack_read_bool(reader, &item.reads_through);
            for (size_t j = items - n; j < items; j++) {
                swarm->items[j].is_urgent = item.is_urgent;
                swarm->items[j].reads_through = item.reads_through;
            }
            if (from != NULL && news.n > 0)
                take_news(swarm, from, &item.content, &news);
        }
        skip_fields(reader, fields, fields >= 8 ? 9 : 3);
    }
    return items;
}

/* The message is read twice, because its news are too large to keep until all of it has been checked. */
static int on_ask(struct gossip_swarm *swarm, const struct gossip_principal *from,
                  struct replica_pack_reader *reader, struct gossip_update *update)
{
    struct replica_pack_reader again = *reader;
    read_asks(swarm, reader, NULL);
    if (replica_pack_reader_finish(reader) != 0)
        return REPLICA_E_MALFORMED;
    swarm_serve_asks(swarm, from, swarm->items, read_asks(swarm, &again, &from->store), update);
    return 0;
}

static int on_refuse(struct gossip_swarm *swarm, const struct gossip_principal *from,
                     struct replica_pack_reader *reader, struct gossip_update *update)
{
    struct replica_id others[SWARM_OTHERS_MAX];
    size_t fields = begin_fields(reader, 2), n, others_n;
    replica_pack_read_array(reader, SWARM_ASK_MAX, &n);
    for (size_t i = 0; i < n && !reader->failed; i++) {
        struct swarm_item *item = &swarm->items[i];
        size_t item_fields = begin_fields(reader, 3);
        int64_t code;
        replica_pack_read_content_id(reader, &item->content);
        read_piece(reader, item);
        replica_pack_read_int(reader, &code);
        skip_fields(reader, item_fields, 3);
        item->code = code == REPLICA_E_BUSY ? REPLICA_E_BUSY : REPLICA_E_ABSENT;
    }
    read_others(reader, others, &others_n);
    skip_fields(reader, fields, 2);
    if (replica_pack_reader_finish(reader) != 0)
        return REPLICA_E_MALFORMED;
    swarm_peer_heard(swarm, &from->store);
    for (size_t i = 0; i < n; i++) {
        const struct swarm_item item = swarm->items[i];
        struct swarm_fetch *fetch = others_n == 0 ? NULL : swarm_fetch_find(swarm, &item.content);
        if (fetch != NULL && item.code == REPLICA_E_BUSY &&
            swarm_peer_request_find(fetch, &from->store, item.kind, item.index) != NULL)
            add_others(swarm, fetch, fetch->volume, others, others_n);
        swarm_source_on_refused(swarm, &from->store, &item, update);
    }
    return 0;
}

static int on_cancel(struct gossip_swarm *swarm, const struct gossip_principal *from,
                     struct replica_pack_reader *reader)
{
    size_t n;
    replica_pack_read_array(reader, SWARM_CANCELS_MAX, &n);
    for (size_t i = 0; i < n && !reader->failed; i++) {
        struct swarm_item *item = &swarm->items[i];
        size_t fields = begin_fields(reader, 2);
        replica_pack_read_content_id(reader, &item->content);
        read_piece(reader, item);
        skip_fields(reader, fields, 2);
    }
    if (replica_pack_reader_finish(reader) != 0)
        return REPLICA_E_MALFORMED;
    swarm_serve_cancels(swarm, &from->store, swarm->items, n);
    return 0;
}

static int on_wish(struct gossip_swarm *swarm, const struct gossip_principal *from,
                   struct replica_pack_reader *reader, struct gossip_update *update)
{
    struct swarm_item wanted = {.is_urgent = false};
    struct news news;
    size_t fields = begin_fields(reader, 3);
    replica_pack_read_id(reader, &wanted.volume);
    replica_pack_read_content_id(reader, &wanted.content);
    wanted.run = (uint32_t)read_later_field(reader, fields, 2, GOSSIP_RUN_MAX);
    read_news(reader, fields > 3, &wanted.content, &news);
    if (fields > 4)
        replica_pack_read_bool(reader, &wanted.is_urgent);
    skip_fields(reader, fields, 5);
    if (replica_pack_reader_finish(reader) != 0)
        return REPLICA_E_MALFORMED;
    if (news.n > 0)
        take_news(swarm, &from->store, &wanted.content, &news);
    swarm_turn_on_wish(swarm, from, &wanted, update);
    return 0;
}

static int on_turn(struct gossip_swarm *swarm, const struct gossip_principal *from,
                   struct replica_pack_reader *reader, struct gossip_update *update)
{
    struct swarm_turn turn;
    struct news news;
    size_t fields = begin_fields(reader, 3);
    replica_pack_read_content_id(reader, &turn.content);
    turn.runs = (uint32_t)read_later_field(reader, fields, 1, UINT32_MAX);
    turn.first = (uint32_t)read_later_field(reader, fields, 2, UINT32_MAX);
    turn.usual_ms = (uint32_t)read_later_field(reader, fields, 3, UINT32_MAX);
    turn.run = fields > 4 ? (uint32_t)read_later_field(reader, fields, 4, GOSSIP_RUN_MAX) : 1;
    read_news(reader, fields > 5, &turn.content, &news);
    skip_fields(reader, fields, 6);
    if (replica_pack_reader_finish(reader) != 0 || turn.run == 0 || (turn.run & (turn.run - 1)) != 0)
        return REPLICA_E_MALFORMED;
    swarm_peer_heard(swarm, &from->store);
    if (news.n > 0)
        take_news(swarm, &from->store, &turn.content, &news);
    swarm_wish_on_turn(swarm, &from->store, &turn, update);
    return 0;
}

static int on_wait(struct gossip_swarm *swarm, const struct gossip_principal *from,
                   struct replica_pack_reader *reader)
{
    skip_fields(reader, begin_fields(reader, 0), 0);
    if (replica_pack_reader_finish(reader) != 0)
        return REPLICA_E_MALFORMED;
    swarm_route_on_wait(swarm, &from->store);
    return 0;
}

int swarm_message(struct gossip_swarm *swarm, const struct gossip_message *message,
                  struct gossip_update *update)
{
    struct replica_pack_reader reader;
    if (swarm->items == NULL)
        swarm->items = calloc(SWARM_ITEMS_MAX, sizeof *swarm->items);
    if (swarm->items == NULL)
        return REPLICA_E_NOMEM;
    replica_pack_reader_init(&reader, message->payload, message->size);
    switch ((enum swarm_message)message->type) {
    case SWARM_CONNECT:
        return on_connect(swarm, message->from, &reader, update);
    case SWARM_MAP:
        return on_map(swarm, message->from, &reader, update);
    case SWARM_HAVE:
        return on_have(swarm, message->from, &reader);
    case SWARM_ASK:
        return on_ask(swarm, message->from, &reader, update);
    case SWARM_REFUSE:
        return on_refuse(swarm, message->from, &reader, update);
    case SWARM_CANCEL:
        return on_cancel(swarm, message->from, &reader);
    case SWARM_WAIT:
        return on_wait(swarm, message->from, &reader);
    case SWARM_WISH:
        return swarm->options.turns ? on_wish(swarm, message->from, &reader, update) : REPLICA_E_MALFORMED;
    case SWARM_TURN:
        return swarm->options.turns ? on_turn(swarm, message->from, &reader, update) : REPLICA_E_MALFORMED;
    }
    return REPLICA_E_MALFORMED;
}
