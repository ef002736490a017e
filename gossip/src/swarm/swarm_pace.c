/* How many chunks a node gives, and takes, at once in turns.
 *
 * Chunks that are on their way at the same time share the link, so that one that is held up at its other end
 * leaves none of it idle. But each of them takes longer, and is passed on later: that delays the beginning,
 * and whoever reads while it arrives. The number is the link's and not a content's, so that a short content
 * competes for the same places as a long one beside it. docs/decisions.md, "A long transfer has more chunks on
 * their way", has the measurements. */
#include "swarm/swarm.h"

/* On fast links as many chunks are on their way as pass within this time, which bridges the messages of a
 * turn. */
#define PACE_MS 150
/* Six keep a real link some 5 % fuller than four, but the beginning takes about ten chunks' time longer,
 * and a seed repeats more chunks before it has given each once. That pays for contents from this size on. */
#define LONG_AT_ONCE 6
#define LONG_SIZE    (512 * REPLICA_CHUNK_SIZE)
/* Places that a receiver has in addition while it has fewer chunks than the others. Without them it would go
 * on at their speed, and end as much later as it has fallen behind. */
#define BEHIND_PLACES 2
/* Holders that know of a wish, beyond the places that are free. Their turns mostly find no place, and each such
 * turn costs three messages; with fewer, places stay free while the holders serve others. */
#define WISHES_SPARE 4

void swarm_pace_note(struct swarm_pace *pace, const struct replica_content_id *content, uint64_t now_ms)
{
    uint64_t took_ms = now_ms - pace->since_ms;
    if (content->length >= LONG_SIZE)
        pace->long_left = SWARM_PACE_MAX;
    else if (pace->long_left > 0)
        pace->long_left--;
    pace->n++;
    if (took_ms < PACE_MS)
        return;
    pace->at_once = (uint32_t)(pace->n * (uint64_t)PACE_MS / took_ms);
    pace->n = 0;
    pace->since_ms = now_ms;
}

uint32_t swarm_pace_at_once(const struct swarm_pace *pace)
{
    uint32_t least = pace->long_left > 0 ? LONG_AT_ONCE : SWARM_PACE_MIN;
    if (pace->at_once < least)
        return least;
    return pace->at_once < SWARM_PACE_MAX ? pace->at_once : SWARM_PACE_MAX;
}

/* The other receivers of this zone have more chunks on average, and not because this node's link is slow, or
 * because it wants only a part. */
static bool is_behind(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint64_t neighbours = 0, chunks = 0;
    for (const struct swarm_holder *holder = fetch->holders; holder != NULL; holder = holder->next)
        if (swarm_holder_is_neighbour(holder)) {
            neighbours++;
            chunks += holder->present;
        }
    return chunks > neighbours * fetch->large->present && swarm_fetch_takes_part(swarm, fetch);
}

/* Each holder gives its share, counted among those that have something: one that always answers first would have all
 * places otherwise, while the links of the others are idle. */
static bool has_its_share(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    uint32_t holders = 0, given = 0;
    for (const struct swarm_holder *other = fetch->holders; other != NULL; other = other->next)
        holders += other == holder ||
                   (other->wished && other->far == holder->far && swarm_holder_usable(swarm, other));
    for (const struct swarm_link *link = fetch->requests.next; link != &fetch->requests; link = link->next) {
        const struct swarm_request *request = SWARM_ITEM(link, struct swarm_request, in_fetch);
        given += request->holder == holder && request->turn && !request->slow;
    }
    return given * holders >= swarm_pace_at_once(&swarm->taking_pace);
}

uint32_t swarm_pace_share(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, bool far)
{
    uint32_t holders = 0, share;
    for (const struct swarm_holder *holder = fetch->holders; holder != NULL; holder = holder->next)
        holders += holder->turns && holder->far == far && swarm_holder_usable(swarm, holder);
    share = swarm_pace_at_once(&swarm->taking_pace) / (holders > 0 ? holders : 1);
    return share > 0 ? share : 1;
}

/* A content of which nothing is on its way takes a chunk in any case: no other one, however large, keeps it waiting. */
bool swarm_pace_may_take(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    uint32_t max = swarm_pace_at_once(&swarm->taking_pace);
    if (holder->fetch->requests_n == 0)
        return true;
    if (holder->far && !swarm_zone_has_place(swarm, holder, max))
        return false;
    if (!holder->far && max + BEHIND_PLACES <= SWARM_PACE_MAX && is_behind(swarm, holder->fetch))
        max += BEHIND_PLACES;
    return swarm->taking[holder->far].n < max && !has_its_share(swarm, holder);
}

/* A wish that has brought no turn for as long as a chunk takes does not count: its holder is busy, slow or gone. */
static bool has_wished_enough(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint32_t expected = swarm->taking[0].n;
    for (const struct swarm_holder *holder = fetch->holders; holder != NULL; holder = holder->next)
        expected += holder->wished && swarm_holder_is_neighbour(holder) &&
                    swarm->now_ms < holder->wished_ms + swarm->taking[0].ms;
    return expected >= swarm_pace_at_once(&swarm->taking_pace) + WISHES_SPARE;
}

/* Messages are saved only where any chunk is as good as another, and nobody is in a hurry. */
bool swarm_pace_may_wish(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    if (!swarm_pace_may_take(swarm, holder))
        return false;
    return !swarm_holder_is_neighbour(holder) || fetch->requests_n == 0 ||
           swarm_fetch_is_read(swarm, fetch) || is_behind(swarm, fetch) || !has_wished_enough(swarm, fetch);
}
