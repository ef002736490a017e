/* The safeguard is missing from the beginning of a search to its end, also in all processes that are made for
 * it. */
#include "mutant/look.h"

#include "mutant/catchers.h"
#include "mutant/schedule.h"
#include "mutant/switch.h"
#include "program/clock.h"
#include "program/pool.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

static const struct {
    const char *symbol, *safeguard;
} texts[] = {{"NONE", ""},
#define X(symbol, safeguard) {#symbol, safeguard},
             REPLICA_MUTANT_TABLE(X)
#undef X
};

void mutant_look_name(enum replica_mutant mutant, char ret_name[MUTANT_NAME_MAX])
{
    size_t i = 0;
    for (const char *at = texts[mutant].symbol; *at != '\0' && i < MUTANT_NAME_MAX - 1; at++)
        ret_name[i++] = *at == '_' ? '-' : (char)tolower((unsigned char)*at);
    ret_name[i] = '\0';
}

const char *mutant_look_safeguard(enum replica_mutant mutant)
{
    return texts[mutant].safeguard;
}

/* Up to the lowest seed whose plan fails: all below it had begun before it failed, and are waited for. */
static void try_seeds(const struct mutant_search *search, struct mutant_catch *catch)
{
    struct pool *pool = pool_new(search->jobs);
    const struct plan_size size = {0};
    struct plan_result result;
    uint64_t next = 1, seed;
    for (;;) {
        while (next <= search->seeds && !catch->caught && !pool_is_full(pool)) {
            struct plan plan;
            plan_draw(next, &size, &plan);
            pool_start(pool, &plan, next++);
            plan_close(&plan);
        }
        if (!pool_next(pool, &seed, &result))
            break;
        if (result.failure[0] == '\0' || (catch->caught && catch->seeds < seed))
            continue;
        catch->caught = true;
        catch->seeds = seed;
        memcpy(catch->words, result.failure, sizeof catch->words);
    }
    if (!catch->caught)
        catch->seeds = search->seeds;
    pool_destroy(&pool);
}

/* Tests are deterministic, and many catch several mutants, so each runs only once without a mutant. */
static bool is_known_to_pass(const struct mutant_catch *catches, enum replica_mutant mutant)
{
    for (enum replica_mutant earlier = REPLICA_MUTANT_NONE; earlier < mutant; earlier++) {
        const struct mutant_catch *catch = &catches[earlier];
        if (catch->caught && catch->test != NULL && strcmp(catch->test, catches[mutant].test) == 0)
            return true;
    }
    return false;
}

/* It has to fail for want of the safeguard, and for nothing else. */
static void try_test(enum replica_mutant mutant, struct mutant_catch *catches)
{
    struct mutant_catch *catch = &catches[mutant];
    char words[SCHEDULE_WORDS_MAX];
    catch->caught = schedule_fails(catch->test, catch->words);
    mutant_switch(REPLICA_MUTANT_NONE);
    if (!catch->caught || mutant == REPLICA_MUTANT_CANARY || is_known_to_pass(catches, mutant))
        return;

    if (schedule_fails(catch->test, words)) {
        catch->caught = false;
        snprintf(catch->words, sizeof catch->words, "the test fails with it, too: %s", words);
    }
}

void mutant_look(enum replica_mutant mutant, const struct mutant_search *search,
                 struct mutant_catch catches[REPLICA_MUTANT_N])
{
    struct mutant_catch *catch = &catches[mutant];
    double began_s = clock_real_s();
    memset(catch, 0, sizeof *catch);
    mutant_switch(mutant);
    catch->test = search->test != NULL ? search->test : mutant_catchers_test(mutant);
    if (catch->test != NULL)
        try_test(mutant, catches);
    else
        try_seeds(search, catch);
    mutant_switch(REPLICA_MUTANT_NONE);
    catch->seconds = clock_real_s() - began_s;
}
