/* Whose turn it is. A receiver tells a holder once that it would take chunks of its (WISH). Whenever the
 * holder's link is about to be idle, it gives the receiver that has waited longest a turn (TURN); that one then
 * asks for what it needs most at that moment, and gets it at once. So a chunk is asked of somebody only while
 * its bytes are about to leave: nothing lies in long queues, where it could be neither taken back nor told from
 * what is lost, and nothing is asked of two.
 *
 *   wished --TURN--> given --ASK--> wished      (it stays in the ring, behind all others)
 *                    given --WISH 0--> gone     (nothing to take: it will say WISH again)
 *                    given --no answer--> wished, but silent
 *
 * Who is silent may have died, or never have meant it: until he takes a turn, he is given one only now and then while
 * others wait. */
#include "transfer/swarm.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define TURN_MS 1000 /* an answer that takes longer keeps nobody from his turn */
#define SILENT_MS                                                                                            \
    5000 /* between turns of those who took none, while others wait: a fifth of one chunk at a time */
#define UNKNOWN_FAR  10 /* times as long as usual before anything came from another zone */
#define FAR_AT_ONCE  1  /* chunks for other zones while anybody of this one waits: their links are slow */
#define CIRCLE       64 /* receivers that take turns in a crowd; a node has connections for so many */
#define TRIES_MAX    8  /* contents looked at in a step, of which all is on its way */
#define WISHES_MAX   (4 * SWARM_WISHES_MAX) /* of one receiver; beyond, it says it again later */
#define WISHES_N_MAX 65536                  /* of all, likewise: some 7 MB */

/* Slow transfers */

uint64_t swarm_turn_patience_ms(const struct gossip_swarm *swarm, const struct swarm_pace passing[2],
                                bool far)
{
    if (passing[far].ms > 0)
        return (uint64_t)SWARM_PATIENCE * passing[far].ms;
    return (uint64_t)swarm->options.request_ms_min * (far ? UNKNOWN_FAR : 1) / 2;
}

static void pass_if_slow(struct gossip_swarm *swarm, struct swarm_upload *upload,
                         const uint64_t patience_ms[2])
{
    if (!upload->turn || upload->slow || swarm->now_ms < upload->began_ms + patience_ms[upload->far])
        return;
    assert(swarm->giving[upload->far].n > 0);
    swarm->giving[upload->far].n--;
    upload->slow = true;
}

/* What takes much longer than usual has a slow link at its other end, and does not fill this one. Or its receiver will never
 * tell of it, and then it says nothing of how long a chunk takes: that is learnt once he has told of something again. */
static void pass_slow_uploads(struct gossip_swarm *swarm)
{
    uint64_t patience_ms[2] = {swarm_turn_patience_ms(swarm, swarm->giving, false),
                               swarm_turn_patience_ms(swarm, swarm->giving, true)};
    REPLICA_LIST_EACH (struct swarm_upload, upload, &swarm->unheard, link) {
        if (swarm->now_ms < upload->began_ms + patience_ms[upload->far])
            continue;
        upload->peer->passed_by_ms = (uint32_t)(swarm->now_ms - upload->began_ms);
        swarm_serve_upload_end(swarm, upload);
    }
    REPLICA_LIST_EACH (struct swarm_upload, upload, &swarm->uploading, link)
        pass_if_slow(swarm, upload, patience_ms);
    if (swarm->slot_parts >= (size_t)swarm->options.upload_slots * GOSSIP_SWARM_SLOT_PARTS)
        return;
    /* Slots are free, so these uploads wait only because their receiver has its share of them. */
    REPLICA_LIST_EACH (struct swarm_peer, peer, &swarm->turns, turn) {
        if (peer->queued_turns == 0)
            continue;
        REPLICA_LIST_EACH (struct swarm_upload, upload, &peer->queue, link)
            pass_if_slow(swarm, upload, patience_ms);
    }
}

static void pass_slow_requests(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    REPLICA_LIST_EACH (struct swarm_request, request, &peer->requests, in_peer) {
        if (!request->turn || request->slow ||
            swarm->now_ms < request->asked_ms + swarm_turn_patience_ms(swarm, swarm->taking, request->far))
            continue;
        assert(swarm->taking[request->far].n > 0);
        request->slow = true;
        swarm->taking[request->far].n--;
        swarm_holder_look_later(swarm, request->holder->fetch); /* looks again who could be asked */
    }
}

void swarm_turn_pass_slow(struct gossip_swarm *swarm)
{
    pass_slow_uploads(swarm);
    REPLICA_LIST_EACH (struct swarm_peer, peer, &swarm->active, active)
        pass_slow_requests(swarm, peer);
}

/* Giving */

static struct swarm_wish *find_wish(const struct swarm_peer *peer, const struct replica_content_id *content)
{
    REPLICA_LIST_EACH (struct swarm_wish, wish, &peer->wishes, in_peer)
        if (replica_content_id_equal(&wish->content, content))
            return wish;
    return NULL;
}

/* Whatever was asked for meanwhile is noted again. */
static void take_back(struct gossip_swarm *swarm, struct swarm_wish *wish)
{
    assert(swarm->giving[wish->far].n >= wish->given);
    assert(!wish->far || swarm->giving_far_n >= wish->given);
    swarm_ledger_note(swarm, &wish->content, wish->far, wish->first, wish->named, false);
    swarm->giving[wish->far].n -= wish->given;
    if (wish->far)
        swarm->giving_far_n -= wish->given;
    wish->given = wish->named = 0;
}

static size_t *count_of(struct gossip_swarm *swarm, const struct swarm_wish *wish)
{
    return wish->silent ? &swarm->silent_n : &swarm->wishes_n[wish->far];
}

/* Behind all others of its kind. */
static void line_up_as(struct gossip_swarm *swarm, struct swarm_wish *wish, bool silent)
{
    assert(wish->given == 0);
    assert(*count_of(swarm, wish) > 0);
    --*count_of(swarm, wish);
    wish->silent = silent;
    ++*count_of(swarm, wish);
    SWARM_MOVE(wish, in_turns, wish->silent ? &swarm->silent : &swarm->wishes[wish->far]);
}

static void line_up(struct gossip_swarm *swarm, struct swarm_wish *wish)
{
    line_up_as(swarm, wish, wish->peer->silent);
}

/* On a fast link, a holder gives a content that a crowd wants to a few receivers, which pass it on. Each further receiver would need a
 * connection of its own, which starts slowly. So the rest of the crowd waits like the silent receivers. */
static bool is_outside_circle(const struct gossip_swarm *swarm, const struct swarm_wish *wish)
{
    return swarm_pace_streams(&swarm->giving[wish->far]) > 0 && swarm->wishes_n[wish->far] > CIRCLE &&
           swarm->now_ms >= wish->peer->in_circle_until_ms &&
           swarm_ledger_count(swarm, &wish->content) > CIRCLE;
}

static void hear_of(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    if (!peer->silent)
        return;
    peer->silent = false;
    REPLICA_LIST_EACH (struct swarm_wish, wish, &peer->wishes, in_peer)
        if (wish->silent && wish->given == 0)
            line_up(swarm, wish);
}

static void free_wish(struct gossip_swarm *swarm, struct swarm_wish *wish)
{
    assert(wish->peer->wishes.n > 0);
    take_back(swarm, wish);
    replica_list_remove(&wish->peer->wishes, &wish->in_peer);
    SWARM_MOVE(wish, in_turns, NULL);
    --*count_of(swarm, wish);
    swarm_peer_drop(swarm, wish->peer);
    free(wish);
}

void swarm_turn_forget_wishes(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    swarm_peer_hold(swarm, peer);
    while (peer->wishes.n > 0)
        free_wish(swarm, REPLICA_ITEM(peer->wishes.first, struct swarm_wish, in_peer));
    swarm_peer_drop(swarm, peer);
}

/* Returns NULL at a limit. */
static struct swarm_wish *add_wish(struct gossip_swarm *swarm, struct swarm_peer *peer,
                                   const struct replica_content_id *content)
{
    struct swarm_wish *wish;
    if (peer->wishes.n >= WISHES_MAX ||
        swarm->wishes_n[0] + swarm->wishes_n[1] + swarm->silent_n >= WISHES_N_MAX)
        return NULL;
    wish = calloc(1, sizeof *wish);
    if (wish == NULL) {
        swarm->no_memory = true;
        return NULL;
    }
    wish->peer = peer;
    wish->content = *content;
    wish->run = GOSSIP_RUN_MAX;
    wish->far = swarm_zone_is_far(swarm, &peer->store);
    swarm_peer_hold(swarm, peer);
    replica_list_append(&peer->wishes, &wish->in_peer);
    ++*count_of(swarm, wish);
    line_up_as(swarm, wish, peer->silent || is_outside_circle(swarm, wish));
    return wish;
}

/* A reader that waits does not queue behind prefetching. */
static void overtake_prefetches(struct gossip_swarm *swarm, struct swarm_wish *wish)
{
    struct replica_list *ring = &swarm->wishes[wish->far];
    size_t n = 0;
    if (wish->in_turns_list != ring)
        return;
    REPLICA_LIST_EACH (struct swarm_wish, other, ring, in_turns) {
        if (other == wish || n++ == WISHES_MAX)
            return;
        if (other->position > 0 && !other->is_urgent) {
            replica_list_remove(ring, &wish->in_turns);
            replica_list_insert(ring, &other->in_turns, &wish->in_turns);
            return;
        }
    }
}

static void update_wish(struct gossip_swarm *swarm, struct swarm_wish *wish, const struct swarm_item *wanted)
{
    wish->is_urgent = wanted->is_urgent;
    if (wanted->run == 0) {
        free_wish(swarm, wish);
        return;
    }
    /* Its other wishes may date from before it knew its rate. */
    REPLICA_LIST_EACH (struct swarm_wish, other, &wish->peer->wishes, in_peer)
        other->run = wanted->run;
    if (wish->is_urgent && wish->position == 0)
        overtake_prefetches(swarm, wish);
}

/* A turn reveals nothing, and each request in it is authorized on its own. */
static bool may_wish(const struct gossip_swarm *swarm, const struct gossip_principal *from,
                     const struct swarm_item *wanted, struct gossip_update *update)
{
    if (replica_content_id_equal(&wanted->content, &SWARM_ANY_CONTENT))
        return swarm->directory.may_read(swarm->directory.context, &wanted->volume, from);
    return wanted->content.length > REPLICA_CHUNK_SIZE &&
           swarm_serve_is_allowed(swarm, from, &wanted->volume, &wanted->content, update);
}

void swarm_turn_on_wish(struct gossip_swarm *swarm, const struct gossip_principal *from,
                        const struct swarm_item *wanted, struct gossip_update *update)
{
    struct swarm_peer *peer = swarm_peer_take(swarm, &from->store);
    struct swarm_wish *wish = peer == NULL ? NULL : find_wish(peer, &wanted->content);
    if (peer == NULL)
        return;
    swarm_first_on_wish(swarm, &from->store);
    if (wanted->run == 0)
        hear_of(swarm, peer);
    if (wish == NULL && wanted->run > 0 && may_wish(swarm, from, wanted, update))
        wish = add_wish(swarm, peer, &wanted->content);
    if (wish != NULL) {
        wish->position = wanted->position;
        update_wish(swarm, wish, wanted);
    }
    swarm_peer_drop(swarm, peer);
}

bool swarm_turn_is_wished(const struct swarm_peer *peer, const struct replica_content_id *content)
{
    return find_wish(peer, content) != NULL || find_wish(peer, &SWARM_ANY_CONTENT) != NULL;
}

/* This saves a HAVE and a WISH on the first hop. Later hops offer nothing, because their neighbours have mostly
 * requested the chunk already. */
void swarm_turn_offer(struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t chunk)
{
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (swarm_holder_is_neighbour(holder) && swarm_holder_has(holder, chunk))
            return;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (swarm->giving[0].n + swarm->wishes_n[0] < swarm_pace_at_once(&swarm->giving[0]) &&
            swarm_holder_is_neighbour(holder) && holder->turns && holder->fetches && !holder->peer->silent &&
            !swarm_holder_has(holder, chunk) && !swarm_turn_is_wished(holder->peer, &fetch->content))
            add_wish(swarm, holder->peer,
                     swarm_pool_accepts(swarm, holder) ? &SWARM_ANY_CONTENT : &fetch->content);
}

static void end_turn(struct gossip_swarm *swarm, struct swarm_wish *wish)
{
    take_back(swarm, wish);
    line_up(swarm, wish);
}

uint32_t swarm_turn_taken(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_item *item)
{
    struct swarm_wish *wish = find_wish(peer, &item->content), *any = find_wish(peer, &SWARM_ANY_CONTENT);
    uint32_t given;
    if (wish == NULL || (wish->given == 0 && any != NULL && any->given > 0))
        wish = any;
    if (wish == NULL || !item->answers)
        return 0;
    given = wish->given;
    hear_of(swarm, peer);
    if (given > 0) {
        swarm_pace_answered(peer, swarm->now_ms - wish->given_ms);
        end_turn(swarm, wish);
    }
    update_wish(swarm, wish, item);
    return given;
}

static struct swarm_upload *find_given(const struct replica_list *list, const struct replica_id *store,
                                       const struct replica_content_id *content, uint32_t chunk)
{
    REPLICA_LIST_EACH (struct swarm_upload, upload, list, link)
        if (upload->piece.kind == REPLICA_PIECE_CHUNK && upload->piece.index == chunk &&
            replica_id_equal(&upload->peer->store, store) &&
            replica_content_id_equal(&upload->content, content))
            return upload;
    return NULL;
}

static void learn_late(struct gossip_swarm *swarm, const struct replica_id *store)
{
    struct swarm_peer *peer = swarm_peer_find(swarm, store);
    struct swarm_pace *giving = &swarm->giving[swarm_zone_is_far(swarm, store)];
    if (peer == NULL || peer->passed_by_ms == 0)
        return;
    giving->ms = swarm_smooth(giving->ms, peer->passed_by_ms);
    peer->passed_by_ms = 0;
}

void swarm_turn_heard_of(struct gossip_swarm *swarm, const struct replica_id *store,
                         const struct replica_content_id *content, uint32_t chunk)
{
    struct swarm_upload *upload = find_given(&swarm->unheard, store, content, chunk);
    if (upload == NULL) {
        upload = find_given(&swarm->uploading, store, content, chunk);
        if (upload != NULL)
            upload->heard = true; /* its slot is free once the shell has let go of it */
        else
            learn_late(swarm, store);
        return;
    }
    swarm_pace_given(swarm, upload);
    swarm_serve_upload_end(swarm, upload);
}

/* How many uploads of that length the receiver may be given now. None while its last turn still waits for a slot. */
static size_t count_room(const struct gossip_swarm *swarm, const struct swarm_peer *peer, uint32_t run)
{
    if (run > 1)
        return swarm_serve_free_runs(swarm, peer);
    return peer->queued_turns > 0 ? 0 : SWARM_PACE_MAX;
}

/* A few receivers share what may be given at once, so that they need not be asked for each chunk. False: all of that
 * content is on its way to somebody, who will pass it on. */
static bool give_turn(struct gossip_swarm *swarm, struct swarm_wish *wish, size_t places,
                      struct gossip_update *update)
{
    size_t waiting = swarm->wishes_n[wish->far], n = waiting > 0 ? places / waiting : 1;
    const uint32_t run = swarm_pace_run_to_give(&swarm->giving[wish->far], wish->run);
    const size_t room = count_room(swarm, wish->peer, run);
    assert(wish->given == 0);
    n = n == 0 ? 1 : n < room ? n : room;
    SWARM_MOVE(wish, in_turns, NULL);
    if (room > 0)
        wish->named = swarm_ledger_next(swarm, &wish->content, wish->far, (uint32_t)n, run, &wish->first);
    /* The named chunks end before one that was given already. Importers take alternate blocks and so leave many such
     * gaps, which must not shorten their turns. */
    wish->given = wish->named > 0 && wish->far ? (uint32_t)n : (wish->named + run - 1) / run;
    if (wish->given == 0) {
        line_up(swarm, wish);
        return false;
    }
    wish->given_ms = swarm->now_ms;
    wish->peer->in_circle_until_ms = swarm->now_ms + SWARM_WISH_MS;
    if (wish->silent)
        swarm->silent_ms = swarm->now_ms + SILENT_MS;
    swarm->giving[wish->far].n += wish->given;
    if (wish->far)
        swarm->giving_far_n += wish->given;
    SWARM_MOVE(wish, in_turns, &swarm->turns_given);
    swarm_send_turn(swarm, wish, run, update);
    return true;
}

/* Messages to other zones may wait behind the chunks that are on their way there. */
static uint64_t answer_due_ms(const struct gossip_swarm *swarm, const struct swarm_wish *wish)
{
    return wish->given_ms + (wish->far ? swarm_turn_patience_ms(swarm, swarm->giving, true) : TURN_MS);
}

static void end_unanswered(struct gossip_swarm *swarm)
{
    REPLICA_LIST_EACH (struct swarm_wish, wish, &swarm->turns_given, in_turns) {
        if (swarm->now_ms < answer_due_ms(swarm, wish))
            continue;
        wish->peer->silent = true;
        end_turn(swarm, wish);
    }
}

/* Before others, or they would never have one; so not often. */
static void give_silent(struct gossip_swarm *swarm, struct gossip_update *update)
{
    bool alone = swarm->wishes[0].n == 0 && swarm->wishes[1].n == 0;
    for (size_t tries = 0;
         tries < TRIES_MAX && swarm->silent.n > 0 && (alone || swarm->now_ms >= swarm->silent_ms); tries++) {
        struct swarm_wish *wish = REPLICA_ITEM(swarm->silent.first, struct swarm_wish, in_turns);
        size_t under_way = wish->far ? swarm->giving_far_n : swarm->giving[0].n;
        if (under_way >= swarm_pace_at_once(&swarm->giving[wish->far]))
            return;
        give_turn(swarm, wish, 1, update);
    }
    if (swarm->silent.n > 0 && swarm->now_ms < swarm->silent_ms)
        gossip_update_wake(update, swarm->silent_ms);
}

static uint64_t rank_of(const struct gossip_swarm *swarm, const struct swarm_wish *wish)
{
    return wish->is_urgent ? 0 : swarm_ledger_rank(swarm, wish);
}

static bool is_for_complete(const struct gossip_swarm *swarm, const struct swarm_wish *wish)
{
    return wish->content.length > 0 && swarm_fetch_find(swarm, &wish->content) == NULL;
}

/* It is the turn of this wish's receiver. Of the complete contents that the receiver wishes for, one after the other is
 * given, so that many files spread like one. */
static struct swarm_wish *choose_content(struct gossip_swarm *swarm, struct swarm_wish *due)
{
    struct swarm_wish *best = due;
    uint64_t best_rank;
    if (due->peer->wishes.n == 1 || !is_for_complete(swarm, due))
        return due;
    best_rank = rank_of(swarm, due);
    REPLICA_LIST_EACH (struct swarm_wish, wish, &due->peer->wishes, in_peer) {
        uint64_t rank;
        if (wish->given > 0 || !is_for_complete(swarm, wish))
            continue;
        /* Many wishes bring no more turns than one, except to a node that imports them for its zone. */
        if (wish == due || !wish->far)
            line_up_as(swarm, wish, wish->silent);
        rank = rank_of(swarm, wish);
        if (rank < best_rank) {
            best = wish;
            best_rank = rank;
        }
    }
    return best;
}

static void give_some(struct gossip_swarm *swarm, bool far, size_t max, struct gossip_update *update)
{
    const struct replica_list *ring = &swarm->wishes[far];
    for (size_t tries = 0; tries < TRIES_MAX && ring->n > 0;) {
        struct swarm_wish *wish = REPLICA_ITEM(ring->first, struct swarm_wish, in_turns);
        size_t under_way = far ? swarm->giving_far_n : swarm->giving[0].n;
        if (under_way >= max)
            return;
        if (wish->peer->silent)
            line_up(swarm, wish);
        else
            tries += !give_turn(swarm, choose_content(swarm, wish), max - under_way, update);
    }
}

/* Links to other zones may be slow: what is on its way there takes no places of those in this one. And they pass on among
 * themselves what they get: one chunk at a time is enough for them while anybody of this zone waits. */
void swarm_turn_give(struct gossip_swarm *swarm, struct gossip_update *update)
{
    end_unanswered(swarm);
    if (swarm->now_ms < swarm->welcome.until_ms) {
        gossip_update_wake(update, swarm->welcome.until_ms);
    } else {
        give_silent(swarm, update);
        give_some(swarm, false, swarm_pace_at_once(&swarm->giving[0]), update);
        give_some(swarm, true,
                  swarm->wishes_n[0] > 0 ? FAR_AT_ONCE + swarm_pace_streams(&swarm->giving[1])
                                         : swarm_pace_at_once(&swarm->giving[1]),
                  update);
    }
    REPLICA_LIST_EACH (const struct swarm_wish, wish, &swarm->turns_given, in_turns)
        gossip_update_wake(update, answer_due_ms(swarm, wish));
}
