/* Contents first: what a writer has taken in is offered to the volume's voters at once, before commit is
 * called, so that the bytes are on their way while it goes on. An offer promises nothing and keeps nothing:
 * prepare asks again for what is missing.
 *
 * A put may be given up, and its session end. So the writer looks now and then whether its views still name
 * what it has offered, and takes back what none does, unless it was committed. If the writer itself has died,
 * or begun another life, its voters forget what it offered; and they forget an offer of which no data has arrived
 * for OFFER_MS.
 *
 * An offer lets the volume's readers get the content, so it is ignored if the writer needs an admission (quorum_admission.h). */
#include "volume/quorum/admission/quorum_admission.h"

#include "gossip/scope.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/origin.h"
#include "volume/quorum/early/quorum_early.h"
#include "volume/quorum/quorum_purge.h"

#include <assert.h>
#include <string.h>

/* A put that takes longer than this before its commit loses only the head start. */
#define OFFER_MS (10ull * 60 * 1000)
/* Between looks at what was offered. A content is offered just before a view names it: it is looked at after
 * that time, too. */
#define LOOK_MS       5000
#define LOOK_CONTENTS 100 /* of our own, in one step of a look; each costs some reads … */
#define LOOK_STEP_MS  20  /* … and between such steps */
_Static_assert(LOOK_CONTENTS <= OFFER_CONTENTS_MAX, "what one step takes back of a volume is one message");

void quorum_offer_broadcast(const struct gossip_quorum *quorum, const struct replica_id *volume,
                            struct quorum_offer *message, struct gossip_update *update)
{
    const struct gossip_volume *entry = gossip_control_volume(quorum->control, volume);
    struct gossip_seats seats;
    assert(message->offered_n <= OFFER_CONTENTS_MAX); /* more are malformed to those who read them */
    assert(message->back_n <= OFFER_CONTENTS_MAX);
    if (entry == NULL || entry->deleted)
        return;
    gossip_configuration_seats(&entry->configuration, &seats);
    message->epoch = entry->configuration.epoch;
    message->phase = entry->configuration.phase;
    message->purges_n = quorum_purge_count(quorum, volume);
    message->has_purges = true;
    QUORUM_SEND_EACH(update, seats.stores, quorum_wire_other_seats(quorum, &seats), QUORUM_OFFER, volume,
                     quorum_wire_offer, message, false);
}

/* The writer */

/* Without a place here, an offer is not taken back: its voters forget it after OFFER_MS. */
static void remember_offered(struct gossip_quorum *quorum, const struct replica_id *volume,
                             const struct replica_content_id *content, uint64_t now_ms)
{
    for (size_t i = 0; i < quorum->offered_n; i++)
        if (replica_content_id_equal(&quorum->offered[i].content, content) &&
            replica_id_equal(&quorum->offered[i].volume, volume)) {
            quorum->offered[i].at_ms = now_ms;
            return;
        }
    if (quorum->offered_n < OFFERS_MAX &&
        replica_grow(&quorum->offered, quorum->offered_n, &quorum->offered_capacity,
                     sizeof *quorum->offered) == 0)
        quorum->offered[quorum->offered_n++] = (struct offered){*content, *volume, now_ms};
}

void quorum_offer_send(struct gossip_quorum *quorum, const struct replica_id *volume,
                       const struct replica_content_id *contents, size_t n, struct gossip_time time,
                       struct gossip_update *update)
{
    quorum_early_announce(quorum, time.now_ms, update);
    for (size_t at = 0; at < n; at += OFFER_CONTENTS_MAX) {
        struct quorum_offer message = {.offered = (struct replica_content_id *)&contents[at],
                                       .offered_n =
                                           n - at < OFFER_CONTENTS_MAX ? n - at : OFFER_CONTENTS_MAX};
        quorum_offer_broadcast(quorum, volume, &message, update);
    }
    for (size_t i = 0; i < n; i++)
        remember_offered(quorum, volume, &contents[i], time.now_ms);
    gossip_update_wake(update, time.now_ms + LOOK_MS);
}

/* One message for each volume. The list is used up. */
static void send_back(const struct gossip_quorum *quorum, struct offered *back, size_t n,
                      struct gossip_update *update)
{
    struct replica_content_id contents[LOOK_CONTENTS];
    while (n > 0) {
        const struct replica_id volume = back[0].volume;
        size_t others_n = 0, contents_n = 0;
        for (size_t i = 0; i < n; i++)
            if (replica_id_equal(&back[i].volume, &volume))
                contents[contents_n++] = back[i].content;
            else
                back[others_n++] = back[i];
        quorum_offer_broadcast(quorum, &volume,
                               &(struct quorum_offer){.back = contents, .back_n = contents_n}, update);
        n = others_n;
    }
}

/* What the volume names was committed: its voters keep it. */
int quorum_offer_find_use(const struct gossip_quorum *quorum, const struct replica_id *volume,
                          const struct replica_content_id *content, bool *ret_committed, bool *ret_refers)
{
    int rv = replica_map_refers(quorum->table->map, volume, content, ret_committed);
    return rv != 0 || *ret_committed ? rv
                                     : replica_view_table_refers(quorum->views, volume, content, ret_refers);
}

/* Looks at some of what this node has offered, and takes back what nothing names any more. */
static int take_back(struct gossip_quorum *quorum, uint64_t now_ms, struct gossip_update *update,
                     bool *ret_more)
{
    struct offered back[LOOK_CONTENTS];
    size_t back_n = 0;
    assert(quorum->offered_at <= quorum->offered_n);
    for (size_t looked = 0; looked < LOOK_CONTENTS && quorum->offered_at < quorum->offered_n; looked++) {
        struct offered *offered = &quorum->offered[quorum->offered_at];
        bool committed = false, refers = true;
        int rv =
            now_ms < offered->at_ms + LOOK_MS
                ? 0
                : quorum_offer_find_use(quorum, &offered->volume, &offered->content, &committed, &refers);
        update->reads += 3;
        if (rv != 0)
            return rv;
        if (!refers)
            back[back_n++] = *offered;
        if (committed || !refers || now_ms >= offered->at_ms + OFFER_MS)
            *offered = quorum->offered[--quorum->offered_n];
        else
            quorum->offered_at++;
    }
    send_back(quorum, back, back_n, update);
    *ret_more = quorum->offered_at < quorum->offered_n;
    if (!*ret_more)
        quorum->offered_at = 0;
    return 0;
}

/* The voter */

static struct offer *find_offer(const struct gossip_quorum *quorum, const struct replica_id *volume,
                                const struct replica_content_id *content)
{
    for (size_t i = 0; i < quorum->offers_n; i++)
        if (replica_id_equal(&quorum->offers[i].volume, volume) &&
            replica_content_id_equal(&quorum->offers[i].content, content))
            return &quorum->offers[i];
    return NULL;
}

bool quorum_offer_refers(const struct gossip_quorum *quorum, const struct replica_id *volume,
                         const struct replica_content_id *content)
{
    for (size_t i = 0; i < quorum->offers_n; i++)
        if (replica_content_id_equal(&quorum->offers[i].content, content) &&
            (volume == NULL || replica_id_equal(&quorum->offers[i].volume, volume)))
            return true;
    return false;
}

/* The last one takes its place. */
static void forget_offer(struct gossip_quorum *quorum, struct offer *offer, struct gossip_update *update)
{
    assert(offer >= quorum->offers);
    assert(offer < quorum->offers + quorum->offers_n);
    if (offer->wanted)
        gossip_update_note(update, GOSSIP_NOTE_UNWANT, &offer->volume, NULL, &offer->content);
    *offer = quorum->offers[--quorum->offers_n];
}

void quorum_offer_forget(struct gossip_quorum *quorum, const struct replica_id *volume,
                         struct gossip_update *update)
{
    for (size_t i = quorum->offers_n; i > 0; i--)
        if (replica_id_equal(&quorum->offers[i - 1].volume, volume))
            forget_offer(quorum, &quorum->offers[i - 1], update);
}

static int add_offer(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                     const struct replica_id *volume, const struct replica_content_id *content,
                     struct gossip_update *update)
{
    const struct replica_id *writer = &event->message.from->store;
    struct offer *offer = find_offer(quorum, volume, content);
    if (offer != NULL) {
        offer->writer = *writer; /* the one before does not take it back any more */
        offer->generation = 0;
        return 0;
    }
    if (content->length == 0 || replica_span_is(content) || replica_contents_origin_is(content) ||
        quorum->offers_n == OFFERS_MAX || /* prepare will ask for the rest */
        replica_contents_state(quorum->table->contents, content) >= REPLICA_CONTENTS_FILLED)
        return 0;
    if (replica_grow(&quorum->offers, quorum->offers_n, &quorum->offers_capacity, sizeof *quorum->offers) !=
        0)
        return REPLICA_E_NOMEM;
    quorum->offers[quorum->offers_n++] = (struct offer){.content = *content,
                                                        .volume = *volume,
                                                        .wanted = true,
                                                        .until_ms = event->time.now_ms + OFFER_MS,
                                                        .writer = *writer};
    gossip_update_note(update, GOSSIP_NOTE_WANT, volume, writer, content);
    return 0;
}

int quorum_offer_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct replica_pack_reader *reader, const struct gossip_volume *volume,
                         struct gossip_update *update)
{
    struct replica_content_id offered[OFFER_CONTENTS_MAX], back[OFFER_CONTENTS_MAX];
    struct quorum_offer message = {.offered = offered, .back = back};
    int rv = 0;
    if (REPLICA_READ(reader, quorum_wire_offer, &message) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_scope_allows(event->message.from, volume, true))
        return REPLICA_E_DENIED;
    if (quorum_admission_applies(quorum, &volume->id, event->message.from))
        return 0;
    if (!replica_id_is_zero(&message.stream.salt))
        rv = quorum_early_voter_receive(quorum, volume, &event->message.from->store, &message.stream, update);
    /* An offer that has missed a purge may name its data. PREPARE asks for whatever the commit still needs. */
    if (message.purges_n < quorum_purge_count(quorum, &volume->id) && !REPLICA_MUTANT(OFFER_PASSES_PURGE))
        message.offered_n = 0;
    for (size_t i = 0; rv == 0 && i < message.offered_n; i++)
        rv = add_offer(quorum, event, &volume->id, &offered[i], update);
    for (size_t i = 0; rv == 0 && i < message.back_n; i++) { /* Only its writer may take an offer back. */
        struct offer *offer = find_offer(quorum, &volume->id, &back[i]);
        if (offer != NULL && replica_id_equal(&offer->writer, &event->message.from->store))
            forget_offer(quorum, offer, update);
    }
    return rv;
}

size_t quorum_offer_count_unchecked(const struct gossip_quorum *quorum,
                                    const struct replica_content_id *content)
{
    size_t n = 0;

    for (size_t i = 0; i < quorum->offers_n && !REPLICA_MUTANT(QUOTA_OFFER_FREES_HISTORY); i++) {
        const struct offer *offer = &quorum->offers[i];
        if (!offer->wanted || !replica_content_id_equal(&offer->content, content))
            continue;

        const struct gossip_volume *volume = gossip_control_volume(quorum->control, &offer->volume);
        if (volume != NULL && volume->quota != 0)
            n++;
    }
    return n;
}

/* Whether the life in which the writer offered it is over. */
static bool is_orphaned(const struct gossip_quorum *quorum, struct offer *offer)
{
    struct gossip_member_record writer;
    if (!gossip_member_find(quorum->member, &offer->writer, &writer))
        return false; /* not heard of yet */
    if (offer->generation == 0)
        offer->generation = writer.generation;
    return offer->generation != writer.generation || !gossip_member_is_alive(quorum->member, &offer->writer);
}

int quorum_offer_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update)
{
    uint64_t now_ms = event->time.now_ms;
    bool looks = event->kind == GOSSIP_QUORUM_EVENT_TIMER && now_ms >= quorum->offers_look_ms;
    bool more = false;
    int rv = 0;
    for (size_t i = quorum->offers_n; i > 0; i--) {
        struct offer *offer = &quorum->offers[i - 1];
        if (event->kind == GOSSIP_QUORUM_EVENT_HAVE &&
            replica_content_id_equal(&offer->content, &event->content))
            offer->wanted = false; /* kept: nothing else may name it yet */
        if (event->kind == GOSSIP_QUORUM_EVENT_PIECE &&
            replica_content_id_equal(&offer->content, &event->content))
            offer->until_ms = now_ms + OFFER_MS;
        if (looks && (now_ms >= offer->until_ms || is_orphaned(quorum, offer))) {
            quorum->note_lapsed(quorum->make_space_context, &offer->volume, &offer->content, update);
            forget_offer(quorum, offer, update);
        }
    }
    if (looks) {
        rv = take_back(quorum, now_ms, update, &more);
        quorum->offers_look_ms = now_ms + (more ? LOOK_STEP_MS : LOOK_MS);
    }
    if (quorum->offers_n + quorum->offered_n > 0)
        gossip_update_wake(update, quorum->offers_look_ms);
    return rv;
}
