/* own_token: a module that makes requests of other modules marks their tokens, and takes the answers out of the update before
 * the shell sees it. The highest three bits of a token name its owner. */
#ifndef GOSSIP_OWN_TOKEN_H
#define GOSSIP_OWN_TOKEN_H

#include "gossip/step.h"

#define OWN_TOKEN_SHIFT 61

/* The shell's tokens are counters, so they have owner 0. */
enum own_token_owner {
    OWN_TOKEN_SHARED = 1,
    OWN_TOKEN_BUCKET = 2,
    OWN_TOKEN_PLANNER = 3,
    OWN_TOKEN_SWARM = 4,
    OWN_TOKEN_TRACES = 5,
    OWN_TOKEN_LOCKS = 6,
    OWN_TOKEN_NAMELESS = 7
};

#define OWN_TOKEN(owner, number) ((uint64_t)(owner) << OWN_TOKEN_SHIFT | (number))

static inline bool own_token_is_of(uint64_t token, enum own_token_owner owner)
{
    return token >> OWN_TOKEN_SHIFT == (uint64_t)owner;
}

/* Removes the owner's answers from index `first` on, and passes each to `take`, which may add further answers. */
static inline void
own_token_take_answers(struct gossip_update *update, size_t first, enum own_token_owner owner,
                       void (*take)(void *context, struct gossip_answer answer, struct gossip_update *update),
                       void *context)
{
    size_t kept = first;
    for (size_t i = first; i < update->answers_n; i++) {
        if (own_token_is_of(update->answers[i].token, owner))
            take(context, update->answers[i], update);
        else
            update->answers[kept++] = update->answers[i];
    }
    update->answers_n = kept;
}

#endif
