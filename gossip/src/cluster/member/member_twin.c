/* Two that are one store: a disk was copied, and both copies run. Each is sent what is for the other, and
 * would vote in its name.
 *
 * A node that hears one of them, and knew the other, tells the one where the other is. Who hears that its own
 * store is somewhere else asks there: nobody but a copy can answer under this store's name, so that a rumour,
 * or what is left of a former life, does no harm. Then both know, and agree on who goes on: the one that
 * began earlier, by its generation, which a copy has raised once more.
 *
 * In the same way a member hears of an address that somebody has invented for it, where it would not be
 * reached: it raises itself above that.
 *
 * Twins that only dial out cannot ask each other, and may even have the same private address. But both talk
 * to the same anchors, and each of their messages names its sender's life. A restart replaces one life by
 * another once, whereas twins keep taking turns. */
#include "cluster/member/member.h"

#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

#define ASK_MS 200 /* between questions */
/* That an answer may take. Until then nothing is said in this store's name, as it may be another node's by
 * now */
#define ANSWER_MS 1000
#define CALM_MS   9000 /* between doubts: who goes on inventing addresses cannot keep a node silent */
/* Turns of two lives that prove twins, and the time between two that count. Late messages of a former life do
 * not keep arriving for so long. */
#define TURNS_MIN 6
#define TURN_MS   1000
#define DEAF_MS   20000 /* of notices that name the other twin, which would have given way if it got them */

static const char *own_endpoint(const struct gossip_member *member)
{
    return member->entries[member->self].about->endpoint;
}

bool gossip_member_is_sole(const struct gossip_member *member, uint64_t now_ms)
{
    return now_ms >= member->doubt_ms;
}

void member_twin_ask(struct gossip_member *member, const char *endpoint, uint64_t now_ms,
                     struct gossip_update *update)
{
    struct member_wire_send send = {.type = MEMBER_TWIN, .endpoint = endpoint, .number = member->born};
    if (strcmp(endpoint, own_endpoint(member)) == 0 || now_ms < member->twin_ms ||
        REPLICA_MUTANT(BEAR_A_TWIN))
        return;
    member->twin_ms = now_ms + ASK_MS;
    if (member->doubt_ms == 0 || now_ms >= member->doubt_ms + CALM_MS)
        member->doubt_ms = now_ms + ANSWER_MS;
    member_wire_send(member, &send, update);
}

int member_twin_meet(struct gossip_member *member, const struct member_payload *read, uint8_t type,
                     uint64_t now_ms, struct gossip_update *update)
{
    const struct description *about;
    int rv = directory_take(member->directory, &read->self.store, read->self.description,
                            read->self.description_size, &about);
    int order;
    if (rv != 0)
        return rv;
    order = strcmp(own_endpoint(member), about->endpoint);
    if (order != 0 && type == MEMBER_TWIN) {
        bool later = member->born > read->number || (member->born == read->number && order > 0);
        gossip_update_note(update, later ? GOSSIP_NOTE_GIVE_WAY : GOSSIP_NOTE_TWIN, NULL, NULL, NULL);
    }
    member_twin_ask(member, about->endpoint, now_ms, update);
    directory_release(member->directory, about);
    return 0;
}

int member_twin_compare_address(struct gossip_member *member, const struct member_entry *known,
                                const struct member_claim *claim, struct gossip_update *update)
{
    struct member_wire_send send = {.type = MEMBER_TWIN, .subject = claim->store};
    const struct description *about;
    int rv;
    if (known == NULL || claim->state != GOSSIP_MEMBER_ALIVE || REPLICA_MUTANT(BELIEVE_ADDRESSES) ||
        (known->about->size == claim->description_size &&
         memcmp(known->about->bytes, claim->description, claim->description_size) == 0))
        return 0;
    rv =
        directory_take(member->directory, &claim->store, claim->description, claim->description_size, &about);
    if (rv != 0)
        return rv;
    send.endpoint = about->endpoint;

    /* Neither of two tied records replaces the other, and their sums are equal. The sender raises its
     * incarnation when it sees the other one. It may only dial out, so the message names its store. */
    const bool is_tie =
        about->generation == known->about->generation && claim->incarnation == known->incarnation;
    if (is_tie)
        send.to = claim->store;

    /* One that is gone may be the copy, which is another store by now: the older one would not be reached for
     * ever. */
    const bool is_elsewhere = strcmp(about->endpoint, known->about->endpoint) != 0 &&
                              (member_is_up(known) || about->generation <= known->about->generation);
    if (is_tie || is_elsewhere)
        member_wire_send(member, &send, update);

    directory_release(member->directory, about);
    return 0;
}

/* Twins that cannot be dialled */

static bool is_same_life(struct member_life a, struct member_life b)
{
    return a.number == b.number && a.endpoint_hash == b.endpoint_hash;
}

static void count_turn(struct member_contact *contact, struct member_life life, uint64_t now_ms)
{
    assert(!is_same_life(life, contact->lives[0]));

    if (!is_same_life(life, contact->lives[1])) {
        contact->turns = 0;
        contact->turn_ms = now_ms;
    } else if (now_ms >= contact->turn_ms + TURN_MS) {
        contact->turns++;
        contact->turn_ms = now_ms;
    }
    contact->lives[1] = contact->lives[0];
    contact->lives[0] = life;
}

/* The sender of the latest message is told. */
static void tell_twin(struct gossip_member *member, const struct member_contact *contact,
                      const struct description *about, struct gossip_update *update)
{
    const struct member_life sender = contact->lives[0], other = contact->lives[1];
    const struct member_wire_send send = {.type = MEMBER_COPIED,
                                          .to = about->store,
                                          .endpoint = about->endpoint,
                                          .number = replica_max(sender.number, other.number)};
    assert(contact->turns >= TURNS_MIN);

    if (send.number != 0)
        member_wire_send(member, &send, update);
}

int member_twin_compare_life(struct gossip_member *member, const struct member_payload *read, uint64_t now_ms,
                             struct gossip_update *update)
{
    struct member_contact *contact = member_contact_find(member, &read->self.store);
    const struct description *about;
    if (contact == NULL)
        return 0;

    const int rv = directory_take(member->directory, &read->self.store, read->self.description,
                                  read->self.description_size, &about);
    if (rv != 0)
        return rv;

    const struct member_life life = {read->life, member_contact_hash(about->endpoint)};
    if (!is_same_life(life, contact->lives[0])) {
        count_turn(contact, life, now_ms);
        if (contact->turns >= TURNS_MIN && !REPLICA_MUTANT(BEAR_A_HIDDEN_TWIN))
            tell_twin(member, contact, about, update);
    }
    directory_release(member->directory, about);
    return 0;
}

/* A notice proves only that the other twin has spoken since this node's previous message. That twin may have
 * given way meanwhile, so the same watcher has to repeat it. */
static bool is_repeated(struct gossip_member *member, const struct member_payload *read, uint64_t now_ms)
{
    struct member_contact *watcher = member_contact_find(member, &read->self.store);
    if (watcher == NULL)
        return false;

    if (watcher->named_ms < member->copied_since_ms)
        watcher->named_ms = now_ms;
    return now_ms >= watcher->named_ms + TURN_MS;
}

/* If the notices go on, this node gives way although the other twin is named. That twin may get no messages,
 * because both have the same endpoint. Or it can be dialled, and then never gives way: it may be a voter. */
void member_twin_receive_copied(struct gossip_member *member, const struct member_payload *read,
                                uint64_t now_ms, struct gossip_update *update)
{
    if (!member_site_is_watcher(member, &read->self.store))
        return;

    if (member->copied_ms == 0 || now_ms >= member->copied_ms + DEAF_MS)
        member->copied_since_ms = now_ms;
    member->copied_ms = now_ms;

    const bool is_hidden = member_only_dials(member) || !member->was_dialled;
    const bool does_other_stay = now_ms >= member->copied_since_ms + DEAF_MS;
    const bool is_due = read->number == member->life || does_other_stay;
    if (is_hidden && is_due && is_repeated(member, read, now_ms))
        gossip_update_note(update, GOSSIP_NOTE_GIVE_WAY, NULL, NULL, NULL);
    else if (now_ms == member->copied_since_ms)
        gossip_update_note(update, GOSSIP_NOTE_TWIN, NULL, NULL, NULL);
}
