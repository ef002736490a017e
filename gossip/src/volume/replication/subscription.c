/* The follower's side of a subscription: the local requests that follow a volume, and the voter that pushes to them.
 *
 * Each renewal chooses its voter again, by rendezvous hashing over the voters that are alive and have not been silent.
 * That spreads the followers evenly, moves them when the voters change, and brings them back when a voter returns. */
#include "volume/replication/subscription.h"

#include "replica/error.h"
#include "volume/replication/replication.h"
#include "volume/replication/replication_wire.h"

#include <stdlib.h>

/* A voter is silent if it does not answer within three round trips, but at least and at most this time. */
#define ANSWER_MS_MIN 250
#define ANSWER_MS_MAX 2000
#define SILENT_MS     10000 /* A silent voter is avoided for this time. */
/* During a stream of commits, each digest of a follower makes a voter sync before it answers. The remaining digests reveal a
 * voter that answers but is cut off from the others. */
#define DIGEST_ONE_IN 10

struct follow_request {
    uint64_t token;
    struct replica_id volume;
};

struct subscription {
    struct replica_id volume, voter;
    size_t followers;
    uint64_t wanted_until_ms; /* It ends then, unless it has followers. */
    uint64_t asked_ms;        /* when the last SUBSCRIBE was sent */
    uint64_t due_ms;          /* when the next one is */
    uint64_t answer_ms;
    bool is_unanswered;
    bool is_served; /* The voter has answered the last SUBSCRIBE. */
    gossip_seat_set silent;
    uint64_t silent_until_ms;
};

static struct subscription *find(const struct subscriptions *all, const struct replica_id *volume)
{
    for (size_t i = 0; i < all->n; i++)
        if (replica_id_equal(&all->items[i].volume, volume))
            return &all->items[i];
    return NULL;
}

/* Local requests */

int subscription_follow(struct gossip_replication *replication, const struct replica_id *volume,
                        uint64_t token, struct gossip_update *update)
{
    struct subscriptions *all = &replication->subscriptions;
    struct subscription *subscription = find(all, volume);
    if (attached_volume_find(replication->table, volume) == NULL || all->followers_n == FOLLOW_REQUESTS_MAX) {
        gossip_update_answer(update, token,
                             all->followers_n == FOLLOW_REQUESTS_MAX ? REPLICA_E_BUSY : REPLICA_E_NOTFOUND,
                             NULL, false);
        return 0;
    }
    if (replica_grow(&all->followers, all->followers_n, &all->followers_capacity, sizeof *all->followers) !=
            0 ||
        replica_grow(&all->items, all->n, &all->capacity, sizeof *all->items) != 0)
        return REPLICA_E_NOMEM;
    if (subscription == NULL) {
        subscription = &all->items[all->n++];
        *subscription = (struct subscription){.volume = *volume, .answer_ms = ANSWER_MS_MIN};
        update->again = true;
    }
    subscription->followers++;
    subscription->wanted_until_ms = 0;
    all->followers[all->followers_n++] = (struct follow_request){.token = token, .volume = *volume};
    gossip_update_progress(update, token, NULL);
    return 0;
}

void subscription_cancel(struct gossip_replication *replication, uint64_t token)
{
    struct subscriptions *all = &replication->subscriptions;
    for (size_t i = 0; i < all->followers_n; i++)
        if (all->followers[i].token == token) {
            find(all, &all->followers[i].volume)->followers--;
            all->followers[i] = all->followers[--all->followers_n];
            return;
        }
}

void subscription_notify(const struct gossip_replication *replication, const struct replica_id *volume,
                         struct gossip_update *update)
{
    const struct subscriptions *all = &replication->subscriptions;
    for (size_t i = 0; i < all->followers_n; i++)
        if (replica_id_equal(&all->followers[i].volume, volume))
            gossip_update_progress(update, all->followers[i].token, NULL);
}

/* The voter */

/* Returns the index of a voter that is not in `avoided`, or -1. */
static int choose_voter(const struct gossip_replication *replication,
                        const struct gossip_configuration *configuration, gossip_seat_set avoided)
{
    const uint64_t self = gossip_mix(replica_u64_decode(replication->self.bytes));
    uint64_t best_score = 0;
    int best = -1;
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const uint64_t score = gossip_mix(self ^ replica_u64_decode(configuration->voters[i].bytes));
        if ((avoided >> i & 1) == 0 && score >= best_score &&
            gossip_member_is_alive(replication->member, &configuration->voters[i])) {
            best = (int)i;
            best_score = score;
        }
    }
    return best;
}

/* The timeout doubles, because the cause may be a long link. */
static void note_silence(struct subscription *subscription, const struct gossip_configuration *configuration,
                         uint64_t now_ms)
{
    for (size_t i = 0; i < configuration->voters_n; i++)
        if (replica_id_equal(&configuration->voters[i], &subscription->voter))
            subscription->silent |= (gossip_seat_set)1 << i;
    subscription->silent_until_ms = now_ms + SILENT_MS;
    subscription->answer_ms =
        2 * subscription->answer_ms < ANSWER_MS_MAX ? 2 * subscription->answer_ms : ANSWER_MS_MAX;
}

static void send_subscribe(const struct subscription *subscription, struct gossip_update *update)
{
    REPLICATION_SEND(update, &subscription->voter, MESSAGE_SUBSCRIBE, &subscription->volume,
                     replication_wire_subscribe, subscription, false);
}

/* A voter needs no subscription, because it takes part in every commit. */
static void renew(struct gossip_replication *replication, struct subscription *subscription, uint64_t now_ms,
                  struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(replication->control, &subscription->volume);
    const bool was_unanswered = subscription->is_unanswered;
    int voter;
    subscription->is_unanswered = subscription->is_served = false;
    subscription->due_ms = now_ms + SUBSCRIPTION_RENEW_MS;
    if (volume == NULL || volume->deleted ||
        gossip_configuration_is_voter(&volume->configuration, &replication->self))
        return;
    if (was_unanswered)
        note_silence(subscription, &volume->configuration, now_ms);
    voter = choose_voter(replication, &volume->configuration, subscription->silent);
    if (voter < 0 || now_ms >= subscription->silent_until_ms) {
        subscription->silent = 0;
        voter = choose_voter(replication, &volume->configuration, 0);
    }
    if (voter < 0)
        return;
    subscription->voter = volume->configuration.voters[voter];
    subscription->is_unanswered = true;
    subscription->asked_ms = now_ms;
    subscription->due_ms = now_ms + subscription->answer_ms;
    send_subscribe(subscription, update);
}

void subscription_hear(struct gossip_replication *replication, const struct replica_id *volume,
                       const struct replica_id *from, uint64_t now_ms)
{
    struct subscription *subscription = find(&replication->subscriptions, volume);
    uint64_t answer_ms;
    if (subscription == NULL || !subscription->is_unanswered || !replica_id_equal(&subscription->voter, from))
        return;
    answer_ms = 3 * (now_ms - subscription->asked_ms);
    subscription->answer_ms = answer_ms < ANSWER_MS_MIN   ? ANSWER_MS_MIN
                              : answer_ms < ANSWER_MS_MAX ? answer_ms
                                                          : ANSWER_MS_MAX;
    subscription->is_unanswered = false;
    subscription->is_served = true;
    /* The jitter keeps nodes that have started together from renewing together. */
    subscription->due_ms =
        now_ms + SUBSCRIPTION_RENEW_MS - gossip_random_below(&replication->random, SUBSCRIPTION_RENEW_MS / 4);
}

bool subscription_spares_digest(struct gossip_replication *replication, const struct replica_id *volume)
{
    const struct subscription *subscription = find(&replication->subscriptions, volume);
    return subscription != NULL && subscription->is_served &&
           gossip_random_below(&replication->random, DIGEST_ONE_IN) != 0;
}

void subscription_tick(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update)
{
    struct subscriptions *all = &replication->subscriptions;
    for (size_t i = all->n; i > 0; i--) {
        struct subscription *subscription = &all->items[i - 1];
        if (subscription->followers == 0 && subscription->wanted_until_ms == 0)
            subscription->wanted_until_ms = now_ms + SUBSCRIPTION_LEASE_MS;
        if (subscription->followers == 0 && now_ms >= subscription->wanted_until_ms) {
            *subscription = all->items[--all->n];
            continue;
        }
        if (now_ms >= subscription->due_ms)
            renew(replication, subscription, now_ms, update);
        gossip_update_wake(update, subscription->due_ms);
    }
}

void subscription_close(struct gossip_replication *replication)
{
    free(replication->subscriptions.items);
    free(replication->subscriptions.followers);
    free(replication->subscribers.items);
}
