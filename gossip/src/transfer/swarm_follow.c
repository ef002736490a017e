/* Versions of a file that are fetched at the same time, as a new voter does with a volume's history. If the store finds that
 * another fetch will bring most of what a content lacks, the content *follows* that fetch: it requests no chunks until the
 * other one has ended, and then shares what has arrived. A reader never waits for this. */
#include "transfer/swarm.h"

#include "replica/error.h"

static bool is_worth_following(const struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    const struct swarm_fetch *leader = swarm_fetch_find(swarm, content);
    return leader != NULL && swarm_fetch_is_wanted_whole(leader) && !leader->searching &&
           swarm->now_ms < leader->progress_ms + swarm->options.request_ms_min;
}

static bool may_follow(const struct swarm_fetch *fetch)
{
    return swarm_fetch_is_wanted_whole(fetch) && !swarm_fetch_is_urgent(fetch);
}

bool swarm_follow_decide(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_large *large = fetch->large;
    const int rv =
        replica_contents_share(swarm->contents, &fetch->content, may_follow(fetch) ? &large->leader : NULL);
    large->follows = rv == REPLICA_E_AGAIN && is_worth_following(swarm, &large->leader);
    if (rv == REPLICA_E_AGAIN && !large->follows)
        (void)replica_contents_share(swarm->contents, &fetch->content, NULL);
    return rv != 0;
}

bool swarm_follow_look(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    const struct swarm_fetch *leader = swarm_fetch_find(swarm, &fetch->large->leader);
    if (!fetch->large->follows)
        return false;
    if (may_follow(fetch) && is_worth_following(swarm, &fetch->large->leader)) {
        /* A commit that sees no bytes arrive times out, so one byte stands for the leader's progress. */
        if (fetch->wants > 0 && leader->progress_ms > fetch->progress_ms)
            gossip_update_note_piece(update, &fetch->content, 1);
        fetch->progress_ms = leader->progress_ms;
        return false;
    }
    if (swarm_follow_decide(swarm, fetch))
        swarm_arrival_find_shared(swarm, fetch);
    swarm_arrival_answer_ranges(swarm, fetch, update);
    return swarm_arrival_finish_if_filled(swarm, fetch, update);
}
