/* Two that are one store: a disk was copied, and both copies run. Each is sent what is for the other, and
 * would vote in its name.
 *
 * A node that hears one of them, and knew the other, tells the one where the other is. Who hears that its own
 * store is somewhere else asks there: nobody but a copy can answer under this store's name, so that a rumour,
 * or what is left of a former life, does no harm. Then both know, and agree on who goes on: the one that
 * began earlier, by its generation, which a copy has raised once more.
 *
 * In the same way a member hears of an address that somebody has invented for it, where it would not be
 * reached: it raises itself above that. */
#include "cluster/member/member.h"

#include "replica/mutant.h"

#include <string.h>

#define ASK_MS 200 /* between questions */
/* That an answer may take. Until then nothing is said in this store's name, as it may be another node's by
 * now */
#define ANSWER_MS 1000
#define CALM_MS   9000 /* between doubts: who goes on inventing addresses cannot keep a node silent */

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
    /* One that is gone may be the copy, which is another store by now: the older one would not be reached for
     * ever. */
    if (strcmp(about->endpoint, known->about->endpoint) != 0 &&
        (member_is_up(known) || about->generation <= known->about->generation))
        member_wire_send(member, &send, update);
    directory_release(member->directory, about);
    return 0;
}
