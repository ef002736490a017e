/* Giving: whoever may read a volume gets the verified pieces of its contents that are here. A bounded number
 * is sent at once, receivers take turns, and what would wait too long is refused with the names of others
 * that may have it. */
#include "transfer/swarm_import.h"

#include "gossip/access.h"
#include "replica/error.h"
#include "transfer/swarm_bases.h"
#include "transfer/swarm_origin.h"

#include <assert.h>
#include <stdlib.h>

#define UPLOAD_MS_MAX   60000 /* a slot is free again after this, whatever became of its upload */
#define ADMITTED_MAX    64    /* contents that are audited together */
#define APPENDED_CHUNKS 2     /* that a small append can change */
#define READS_PER_CHECK 4     /* of the kv, to know whether a content belongs to a volume */

/* Connections */

bool swarm_serve_is_allowed(const struct gossip_swarm *swarm, const struct gossip_principal *from,
                            const struct replica_id *volume, const struct replica_content_id *content,
                            struct gossip_update *update)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    if (!swarm->directory.may_read(swarm->directory.context, volume, from) ||
        !swarm_origin_may_supply(swarm, volume, content, NULL))
        return false;
    if (fetch != NULL && swarm_fetch_wants(swarm, fetch, volume))
        return true;
    update->reads += READS_PER_CHECK;
    return swarm->directory.belongs(swarm->directory.context, volume, content);
}

bool swarm_serve_derives(const struct gossip_swarm *swarm, const struct replica_id *volume,
                         const struct replica_content_id *content)
{
    return swarm->directory.derives != NULL &&
           swarm->directory.derives(swarm->directory.context, volume, content);
}

bool swarm_serve_is_express(const struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    const struct swarm_upload *oldest = REPLICA_ITEM(
        swarm->unheard.n > 0 ? swarm->unheard.first : swarm->uploading.first, struct swarm_upload, link);
    return oldest != NULL && !replica_content_id_equal(&oldest->content, content) &&
           swarm->directory.is_small_append != NULL &&
           swarm->directory.is_small_append(swarm->directory.context, content);
}

static void report_miss(const struct gossip_swarm *swarm, const struct replica_id *volume,
                        const struct replica_content_id *content, struct gossip_update *update)
{
    if (swarm->directory.missed != NULL && swarm_fetch_find(swarm, content) == NULL)
        swarm->directory.missed(swarm->directory.context, volume, content, update);
}

/* The one who asks fetches it as well: it is asked back, and told what arrives here. False: there is no place. */
static bool connect_back(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                         const struct gossip_principal *from, const struct replica_id *volume,
                         const uint8_t *bitmap, size_t n, uint64_t features, uint32_t ids)
{
    const struct replica_id *store = &from->store;
    struct swarm_holder *holder;
    uint16_t number;
    bool fetches = (features & SWARM_FEATURE_FETCHES) != 0;
    swarm_zone_heard(swarm, fetch, store, fetches);
    if (swarm_fetch_volume_number(swarm, volume, &number) != 0)
        return false;
    holder = swarm_holder_add(swarm, fetch, store, number, SWARM_PARTIAL);
    if (holder == NULL)
        return false;
    swarm_peer_revive(swarm, holder->peer);
    swarm_origin_identify(swarm, holder, from);
    holder->connected = true;
    if (swarm_origin_is_relay(holder))
        return true;
    holder->may_read =
        swarm->directory.may_read(swarm->directory.context, &swarm->volumes[fetch->volume], from);
    holder->turns = (features & SWARM_FEATURE_TURNS) != 0;
    holder->fetches = fetches;
    holder->imports = (features & SWARM_FEATURE_IMPORTS) != 0;
    swarm_holder_learn(swarm, holder, SWARM_PARTIAL, bitmap, n, ids);
    swarm_holder_ready(swarm, holder);
    return true;
}

void swarm_serve_connect(struct gossip_swarm *swarm, const struct gossip_principal *from,
                         const struct replica_id *volume, const struct replica_content_id *content,
                         const uint8_t *bitmap, size_t bitmap_n, uint64_t features, uint32_t ids,
                         struct gossip_update *update)
{
    struct swarm_holdings map = {.content = *content};
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    enum swarm_holding state = SWARM_LACKS;
    const bool imports = (features & SWARM_FEATURE_IMPORTS) != 0;
    const bool may_supply = swarm_origin_may_supply(swarm, volume, content, from);
    if (content->length > REPLICA_CHUNK_SIZE && content->length <= REPLICA_CONTENT_SIZE_MAX &&
        swarm_serve_is_allowed(swarm, from, volume, content, update)) {
        enum replica_contents_state here = replica_contents_transfer_state(swarm->contents, content);
        if (here >= REPLICA_CONTENTS_FILLED || swarm_serve_derives(swarm, volume, content))
            state = SWARM_WHOLE;
        else if (here == REPLICA_CONTENTS_PARTIAL)
            state = SWARM_PARTIAL;
        if (state != SWARM_WHOLE && !imports && swarm_import_relays(swarm, volume, content, &from->store)) {
            if (replica_contents_origin_is(
                    content)) { /* A whole fleet may lack credentials, and must still form a swarm. */
                map.others.n = swarm_ledger_others(swarm, content, &from->store, map.others.stores);
                if (may_supply)
                    swarm_ledger_remember(swarm, content, &from->store,
                                          (features & SWARM_FEATURE_FETCHES) != 0);
            }
            swarm_send_relay_map(swarm, &from->store, &map, update);
            return;
        }
        if (state != SWARM_WHOLE)
            report_miss(swarm, volume, content, update);
        map.others.n = swarm_ledger_others(swarm, content, &from->store, map.others.stores);
        if ((features & SWARM_FEATURE_SKETCHES) != 0)
            swarm_bases_describe(swarm, volume, &map);
        if (state != SWARM_LACKS && (features & SWARM_FEATURE_SEEKS) != 0 && !swarm->answers_batch)
            swarm_bases_suggest(swarm, volume, content, &map.bases);
        /* Importers meet at the voters, which may have no bytes. */
        if (may_supply && (state != SWARM_LACKS || imports))
            swarm_ledger_remember(swarm, content, &from->store, (features & SWARM_FEATURE_FETCHES) != 0);
        if (state != SWARM_WHOLE && imports)
            map.pause_ms = swarm_ledger_give_turn(swarm, content);
        if (state == SWARM_WHOLE && features & SWARM_FEATURE_INHERITED)
            swarm_ledger_note_inherited(swarm, content, swarm_zone_is_far(swarm, &from->store), bitmap,
                                        bitmap_n);
    }
    /* Without a place for the asker it would never hear what arrives here: it had better ask the others. */
    if (state == SWARM_PARTIAL && fetch != NULL && may_supply &&
        !connect_back(swarm, fetch, from, volume, bitmap, bitmap_n, features, ids))
        state = SWARM_LACKS;
    map.state = state;
    swarm_send_map(swarm, &from->store, &map, update);
}

/* Uploads */

static void free_upload(struct gossip_swarm *swarm, struct swarm_upload *upload)
{
    assert(!upload->turn || upload->slow || swarm->giving[upload->far].n > 0);
    assert(!upload->far || swarm->giving_far_n > 0);
    swarm->giving[upload->far].n -= upload->turn && !upload->slow;
    swarm->giving_far_n -= upload->far;
    swarm_first_on_given(swarm, upload);
    replica_list_remove(upload->left ? &swarm->unheard : &swarm->uploading, &upload->link);
    swarm_peer_drop(swarm, upload->peer);
    free(upload);
}

static uint32_t upload_size(const struct swarm_upload *upload)
{
    return swarm_piece_size(&upload->content, (uint8_t)upload->piece.kind, upload->piece.index);
}

/* It leaves its receiver's queue, to be sent or freed. */
static void unqueue(struct gossip_swarm *swarm, struct swarm_upload *upload)
{
    assert(upload->peer->queue.n > 0);
    assert(swarm->queued_bytes >= upload_size(upload));
    replica_list_remove(&upload->peer->queue, &upload->link);
    swarm->queued_n--;
    upload->peer->queued_turns -= upload->turn;
    swarm->queued_bytes -= upload_size(upload);
    if (upload->peer->queue.n == 0)
        replica_list_remove(&swarm->turns, &upload->peer->turn);
}

/* Runs have slots of their own, so that a small file or a commit never waits for one. As with single pieces, no
 * receiver has more slots than are free. */
uint32_t swarm_serve_free_runs(const struct gossip_swarm *swarm, const struct swarm_peer *peer)
{
    const size_t wanted =
        2 * (size_t)(swarm_pace_at_once(&swarm->giving[0]) + swarm_pace_streams(&swarm->giving[1]) + 1);
    const size_t most = GOSSIP_UPLOADS_MAX - swarm->options.upload_slots,
                 slots = wanted < most ? wanted : most;
    const size_t taken = swarm->runs_n + peer->runs_n;
    return taken < slots ? (uint32_t)(slots - taken + 1) / 2 : 0;
}

static bool has_room(const struct gossip_swarm *swarm, const struct swarm_peer *peer,
                     const struct swarm_item *item)
{
    if (item->following > 0)
        return swarm_serve_free_runs(swarm, peer) > 0;
    return peer->queue.n < SWARM_QUEUE_MAX && swarm->queued_n < SWARM_QUEUES_MAX &&
           (peer->queue.n == 0 || swarm->queued_bytes < SWARM_QUEUES_BYTES_MAX);
}

static void enqueue(struct gossip_swarm *swarm, struct swarm_upload *upload)
{
    struct swarm_peer *peer = upload->peer;
    replica_list_insert(&peer->queue, upload->is_express ? peer->queue.first : NULL, &upload->link);
    if (peer->queue.n == 1)
        replica_list_append(&swarm->turns, &peer->turn);
    peer->queued_turns += upload->turn;
    swarm->queued_n++;
    swarm->queued_bytes += upload_size(upload);
}

uint32_t gossip_swarm_slot_parts(uint64_t length)
{
    return length >= REPLICA_CHUNK_SIZE
               ? GOSSIP_SWARM_SLOT_PARTS
               : (uint32_t)(length * GOSSIP_SWARM_SLOT_PARTS / REPLICA_CHUNK_SIZE) + 1;
}

static void start(struct gossip_swarm *swarm, struct swarm_upload *upload, struct gossip_update *update)
{
    upload->began_ms = swarm->now_ms;
    upload->delivered = swarm->giving[upload->far].delivered;
    replica_list_append(&swarm->uploading, &upload->link);
    if (upload->following > 0) {
        swarm->runs_n++;
        upload->peer->runs_n++;
    } else {
        swarm->uploading_n++;
        swarm->slot_parts += gossip_swarm_slot_parts(upload->content.length);
        upload->peer->slot_parts += gossip_swarm_slot_parts(upload->content.length);
    }
    swarm_bases_authorize(swarm, &upload->volume, &upload->bases);
    gossip_update_upload(update, &(struct gossip_upload){.to = upload->peer->store,
                                                         .content = upload->content,
                                                         .piece = upload->piece,
                                                         .following = upload->following,
                                                         .bases = upload->bases,
                                                         .is_far = upload->far,
                                                         .is_express = upload->is_express});
}

int swarm_serve_add_upload(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_item *item,
                           struct gossip_update *update)
{
    bool far = swarm_zone_is_far(swarm, &peer->store);
    struct swarm_upload *upload;
    if (!has_room(swarm, peer, item))
        return REPLICA_E_BUSY;
    upload = calloc(1, sizeof *upload);
    if (upload == NULL) {
        swarm->no_memory = true;
        return REPLICA_E_BUSY;
    }
    upload->peer = peer;
    upload->content = item->content;
    upload->piece = (struct replica_piece){(enum replica_piece_kind)item->kind, item->index};
    upload->turn = item->turn;
    upload->far = item->turn && far;
    upload->following = item->following;
    upload->volume = item->volume;
    upload->is_express = item->following == 0 && swarm_serve_is_express(swarm, &item->content) &&
                         (item->kind != REPLICA_PIECE_CHUNK ||
                          item->index + APPENDED_CHUNKS >= replica_merkle_chunks(item->content.length));
    if (item->kind == REPLICA_PIECE_CHUNK)
        upload->bases = item->bases;
    upload->began_ms = swarm->now_ms;
    swarm->giving[upload->far].n += upload->turn;
    swarm->giving_far_n += upload->far;
    if (item->kind == REPLICA_PIECE_CHUNK)
        swarm_ledger_note(swarm, &item->content, far, item->index, item->following + 1, true);
    swarm_first_on_asked(swarm, upload);
    swarm_peer_hold(swarm, peer);
    if (item->following > 0)
        start(swarm, upload, update);
    else
        enqueue(swarm, upload);
    return 0;
}

/* Each lookup in a complete content would read the index. Those in a partial content stay in memory. */
static bool has_run(const struct gossip_swarm *swarm, const struct swarm_item *item)
{
    struct replica_piece piece = {(enum replica_piece_kind)item->kind, item->index};
    if (item->following > 0 &&
        replica_contents_transfer_state(swarm->contents, &item->content) >= REPLICA_CONTENTS_FILLED)
        return true;
    for (; piece.index <= item->index + item->following; piece.index++)
        if (!replica_contents_has(swarm->contents, &item->content, piece))
            return false;
    return true;
}

static bool has_piece(const struct gossip_swarm *swarm, const struct swarm_item *item)
{
    const struct replica_piece piece = {(enum replica_piece_kind)item->kind, item->index};
    if (has_run(swarm, item))
        return true;
    if (!swarm_serve_derives(swarm, &item->volume, &item->content))
        return false;
    if (piece.kind == REPLICA_PIECE_ROOT)
        return piece.index == 0;
    return piece.index < (piece.kind == REPLICA_PIECE_PAGE ? replica_merkle_pages(item->content.length)
                                                           : replica_merkle_chunks(item->content.length));
}

static int serve_missing(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_item *item,
                         struct gossip_update *update)
{
    const int rv = peer == NULL ? REPLICA_E_ABSENT : swarm_relay_begin(swarm, peer, item, update);
    return rv == REPLICA_E_ABSENT && swarm_import_is_coming(swarm, &item->volume, &item->content)
               ? REPLICA_E_BUSY
               : rv;
}

/* Sets the code of the leading items that share a volume: 0 if an item may be served. They are audited together, which saves a
 * write for each small file. Returns their number. */
static size_t admit_items(const struct gossip_swarm *swarm, const struct gossip_principal *from,
                          struct swarm_item *items, size_t n, struct gossip_update *update)
{
    struct replica_content_id contents[ADMITTED_MAX];
    struct gossip_access access = {
        .kind = GOSSIP_ACCESS_DATA,
        .volume = &items->volume,
        .peer = &from->store,
        .contents = contents,
        .is_denied = !swarm->directory.may_read(swarm->directory.context, &items->volume, from)};
    size_t end = 0;
    int rv;
    for (; end < n && access.contents_n < ADMITTED_MAX && replica_id_equal(&items[end].volume, access.volume);
         end++) {
        if (end > 0 && replica_content_id_equal(&items[end].content, &items[end - 1].content)) {
            items[end].code = items[end - 1].code;
        } else if (swarm_serve_is_allowed(swarm, from, access.volume, &items[end].content, update)) {
            items[end].code = 0;
            contents[access.contents_n++] = items[end].content;
        } else {
            items[end].code = REPLICA_E_ABSENT;
        }
    }
    rv = access.contents_n > 0 || access.is_denied ? gossip_access_check(swarm->control, &access) : 0;
    for (size_t i = 0; i < end && rv != 0; i++)
        items[i].code = rv == REPLICA_E_IO ? REPLICA_E_BUSY : REPLICA_E_ABSENT;
    return end;
}

/* What became of each item: queued or being fetched, ABSENT (not here, or none of the asker's business) or BUSY. */
static void queue_items(struct gossip_swarm *swarm, const struct gossip_principal *from,
                        struct swarm_peer *peer, struct swarm_item *items, size_t n,
                        struct gossip_update *update)
{
    for (size_t i = 0; i < n;)
        i += admit_items(swarm, from, items + i, n - i, update);
    for (size_t i = 0; i < n; i++) {
        if (items[i].code != 0)
            continue;
        if (swarm->directory.defers != NULL &&
            swarm->directory.defers(swarm->directory.context, &items[i].volume, &from->store))
            items[i].code = REPLICA_E_BUSY;
        else if (!has_piece(swarm, &items[i]))
            items[i].code = serve_missing(swarm, peer, &items[i], update);
        else if (items[i].kind != REPLICA_PIECE_CHUNK &&
                 !swarm_ledger_gives_ids(swarm, &items[i].content, &from->store))
            items[i].code = REPLICA_E_BUSY;
        else
            items[i].code =
                peer == NULL ? REPLICA_E_BUSY : swarm_serve_add_upload(swarm, peer, &items[i], update);
        if (items[i].code == REPLICA_E_ABSENT)
            report_miss(swarm, &items[i].volume, &items[i].content, update);
    }
}

/* Moves the items that were refused as BUSY, or else for any other reason, to the front. */
static size_t gather(struct swarm_item *items, size_t from, size_t n, bool is_busy)
{
    size_t end = from;
    for (size_t i = from; i < n; i++)
        if (items[i].code != 0 && (items[i].code == REPLICA_E_BUSY) == is_busy) {
            struct swarm_item item = items[i];
            items[i] = items[end];
            items[end++] = item;
        }
    return end;
}

void swarm_serve_asks(struct gossip_swarm *swarm, const struct gossip_principal *from,
                      struct swarm_item *items, size_t n, struct gossip_update *update)
{
    struct swarm_peer *peer = swarm_peer_take(swarm, &from->store);
    uint32_t given = 0; /* runs that it may ask for in its turn; others wait like all else in its queue */
    size_t absent, busy;
    for (size_t i = 0; peer != NULL && i < n; i++) {
        if (i == 0 || !replica_content_id_equal(&items[i].content, &items[i - 1].content))
            given += swarm_turn_taken(swarm, peer, &items[i]);
        items[i].turn = items[i].kind == REPLICA_PIECE_CHUNK && given > 0;
        given -= items[i].turn;
    }
    queue_items(swarm, from, peer, items, n, update);
    absent = gather(items, 0, n, false);
    busy = gather(items, absent, n, true);
    if (absent > 0)
        swarm_send_refuse(swarm, &from->store, items, absent, NULL, 0, update);
    if (busy > absent) {
        struct replica_id others[SWARM_OTHERS_MAX];
        size_t others_n = swarm_ledger_others(swarm, &items[absent].content, &from->store, others);
        swarm_send_refuse(swarm, &from->store, items + absent, busy - absent, others, others_n, update);
    }
    if (peer != NULL)
        swarm_peer_drop(swarm, peer);
}

void swarm_serve_cancels(struct gossip_swarm *swarm, const struct replica_id *from,
                         const struct swarm_item *items, size_t n)
{
    struct swarm_peer *peer = swarm_peer_find(swarm, from);
    for (size_t i = 0; i < n && peer != NULL; i++)
        swarm_relay_cancel(peer, &items[i]);
    for (size_t i = 0; i < n && peer != NULL && peer->queue.n > 0; i++)
        REPLICA_LIST_EACH (struct swarm_upload, upload, &peer->queue, link) {
            if (upload->piece.kind != items[i].kind || upload->piece.index != items[i].index ||
                !replica_content_id_equal(&upload->content, &items[i].content))
                continue;
            unqueue(swarm, upload);
            free_upload(swarm, upload);
            break;
        }
}

void swarm_serve_forget(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    swarm_turn_forget_wishes(swarm, peer);
    swarm_relay_cancel(peer, NULL);
    while (peer->queue.n > 0) {
        struct swarm_upload *upload = REPLICA_ITEM(peer->queue.first, struct swarm_upload, link);
        unqueue(swarm, upload);
        free_upload(swarm, upload);
    }
}

static void leave_slot(struct gossip_swarm *swarm, struct swarm_upload *upload)
{
    const uint32_t parts = gossip_swarm_slot_parts(upload->content.length);
    if (upload->following > 0) {
        assert(upload->peer->runs_n > 0);
        swarm->runs_n--;
        upload->peer->runs_n--;
    } else {
        assert(upload->peer->slot_parts >= parts);
        swarm->uploading_n--;
        swarm->slot_parts -= parts;
        upload->peer->slot_parts -= parts;
    }
}

void swarm_serve_upload_end(struct gossip_swarm *swarm, struct swarm_upload *upload)
{
    if (!upload->left)
        leave_slot(swarm, upload);
    free_upload(swarm, upload);
}

/* The shell says what became of each upload; but a slot lost for ever would be one less for everybody. */
static void free_forgotten(struct gossip_swarm *swarm)
{
    while (swarm->uploading.n > 0) {
        struct swarm_upload *upload = REPLICA_ITEM(swarm->uploading.first, struct swarm_upload, link);
        if (swarm->now_ms < upload->began_ms + UPLOAD_MS_MAX)
            return;
        swarm_serve_upload_end(swarm, upload);
    }
}

/* A receiver gets one express piece at a time beyond its share of the slots. */
static bool may_exceed_share(const struct gossip_swarm *swarm, const struct swarm_peer *peer)
{
    if (!REPLICA_ITEM(peer->queue.first, struct swarm_upload, link)->is_express)
        return false;
    REPLICA_LIST_EACH (const struct swarm_upload, upload, &swarm->uploading, link)
        if (upload->is_express && upload->peer == peer)
            return false;
    return true;
}

/* Whose turn it is. Nobody has more slots than are free: whoever reads nothing of what he asks for would else have all of
 * them for UPLOAD_MS_MAX, and nobody else would get anything. NULL: nobody. */
static struct swarm_peer *next_receiver(const struct gossip_swarm *swarm)
{
    const size_t parts = (size_t)swarm->options.upload_slots * GOSSIP_SWARM_SLOT_PARTS;
    REPLICA_LIST_EACH (struct swarm_peer, peer, &swarm->turns, turn)
        if ((may_exceed_share(swarm, peer) ? 0 : peer->slot_parts) + swarm->slot_parts < parts)
            return peer;
    return NULL;
}

void swarm_serve_upload_some(struct gossip_swarm *swarm, struct gossip_update *update)
{
    struct swarm_peer *peer;
    free_forgotten(swarm);
    while ((peer = next_receiver(swarm)) != NULL) {
        struct swarm_upload *upload = REPLICA_ITEM(peer->queue.first, struct swarm_upload, link);
        unqueue(swarm, upload);
        if (peer->queue.n > 0) { /* the others first */
            replica_list_remove(&swarm->turns, &peer->turn);
            replica_list_append(&swarm->turns, &peer->turn);
        }
        start(swarm, upload, update);
    }
}

static struct swarm_upload *find_uploading(const struct gossip_swarm *swarm,
                                           const struct gossip_swarm_event *event)
{
    REPLICA_LIST_EACH (struct swarm_upload, upload, &swarm->uploading, link)
        if (upload->piece.kind == event->piece.kind && upload->piece.index == event->piece.index &&
            replica_content_id_equal(&upload->content, &event->content) &&
            replica_id_equal(&upload->peer->store, &event->source))
            return upload;
    return NULL;
}

/* Sequential readers wait for each other's chunks, so a receiver that wishes for no more gives up its place before the
 * chunk has arrived. The arrival is still measured, because slow receivers compare themselves with the holder's pace. */
static void pass_place_on(struct gossip_swarm *swarm, struct swarm_upload *upload)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &upload->content);
    if (upload->peer->wishes.n > 0 || fetch == NULL || !swarm_reader_is_in_order(swarm, fetch))
        return;
    swarm->giving[upload->far].n--;
    upload->slow = true;
}

void swarm_serve_uploaded(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                          struct gossip_update *update)
{
    struct swarm_upload *upload = find_uploading(swarm, event);
    if (upload == NULL)
        return;
    if (event->code == 0) {
        swarm->sent_bytes += event->bytes - event->saved_bytes;
        swarm->differences.saved_sent_bytes += event->saved_bytes;
        upload->has_differences = event->saved_bytes > event->bytes / 2;
        swarm_bases_on_uploaded(swarm, upload, event);
        /* A single chunk can hide in buffers, so only the receiver knows when it has arrived. */
        if (upload->turn && upload->following == 0 && !upload->slow && !upload->heard) {
            pass_place_on(swarm, upload);
            upload->left = true;
            leave_slot(swarm, upload);
            replica_list_remove(&swarm->uploading, &upload->link);
            replica_list_append(&swarm->unheard, &upload->link);
            return;
        }
        if (upload->turn && (upload->following > 0 || upload->heard))
            swarm_pace_given(swarm, upload);
    } else { /* unreadable is as good as absent; a full queue passes */
        /* A relayed chunk may be evicted before it leaves, and the next request fetches it again. */
        const bool passes = event->code == REPLICA_E_NOSPACE || event->code == REPLICA_E_BUSY ||
                            (event->code == REPLICA_E_ABSENT && !upload->turn && swarm->imports != NULL &&
                             !replica_contents_has(swarm->contents, &upload->content, upload->piece));
        struct swarm_item item = {.content = upload->content,
                                  .kind = (uint8_t)upload->piece.kind,
                                  .index = upload->piece.index,
                                  .code = passes ? REPLICA_E_BUSY : REPLICA_E_ABSENT};
        swarm_send_refuse(swarm, &event->source, &item, 1, NULL, 0, update);
    }
    swarm_serve_upload_end(swarm, upload);
}

void swarm_serve_close(struct gossip_swarm *swarm)
{
    while (swarm->turns_given.n > 0)
        swarm_turn_forget_wishes(swarm,
                                 REPLICA_ITEM(swarm->turns_given.first, struct swarm_wish, in_turns)->peer);
    for (size_t far = 0; far < 2; far++)
        while (swarm->wishes[far].n > 0)
            swarm_turn_forget_wishes(
                swarm, REPLICA_ITEM(swarm->wishes[far].first, struct swarm_wish, in_turns)->peer);
    while (swarm->silent.n > 0)
        swarm_turn_forget_wishes(swarm, REPLICA_ITEM(swarm->silent.first, struct swarm_wish, in_turns)->peer);
    while (swarm->turns.n > 0)
        swarm_serve_forget(swarm, REPLICA_ITEM(swarm->turns.first, struct swarm_peer, turn));
    while (swarm->uploading.n > 0)
        free_upload(swarm, REPLICA_ITEM(swarm->uploading.first, struct swarm_upload, link));
    while (swarm->unheard.n > 0)
        free_upload(swarm, REPLICA_ITEM(swarm->unheard.first, struct swarm_upload, link));
    swarm_ledger_close_all(swarm);
}
