#include "services/mirror/claim.h"

#include "platform/download/holder.h"

#include <stdlib.h>

#define TTL_MS 5000 /* A successor starts before clients time out. */

struct mirror_claim {
    struct mirror_path name;
    struct holder holder;
    struct mirror_session session; /* for the renewals */
};

static void init_claim(struct mirror_claim *claim, struct mirror *mirror, const char *path, uint32_t ttl_ms)
{
    *claim = (struct mirror_claim){
        .name = mirror_layout_path("hub %s", path),
        .holder = {.volume = mirror->config->volume, .name = claim->name.text, .ttl_ms = ttl_ms},
        .session.mirror = mirror};
}

/* A free lease without a failure reads as GRANTED. */
static enum mirror_claim_state ask_for_lease(struct mirror_session *session, struct mirror_claim *claim,
                                             bool acquires, struct mirror_failure *ret_failure)
{
    struct holder_answer answer;
    if (!mirror_session_check(session, mirror_session_connect(session), ret_failure) ||
        !mirror_session_check(session, holder_ask(&claim->holder, session->remora, acquires, &answer),
                              ret_failure))
        return MIRROR_CLAIM_ERROR;
    if (answer.state == HOLDER_HELD)
        return MIRROR_CLAIM_HELD;
    return mirror_failure_read(answer.note, answer.note_n, ret_failure) ? MIRROR_CLAIM_FAILED
                                                                        : MIRROR_CLAIM_GRANTED;
}

static struct mirror_claim *keep_lease(const struct mirror_claim *granted)
{
    struct mirror_claim *claim = malloc(sizeof *claim);
    if (claim == NULL)
        return NULL;
    *claim = *granted;
    claim->holder.name = claim->name.text;
    if (mirror_session_connect(&claim->session) != 0 ||
        holder_keep(&claim->holder, claim->session.remora) != 0)
        mirror_claim_release(&claim, NULL);
    return claim;
}

enum mirror_claim_state mirror_claim_try(struct mirror_session *session, const char *path, bool has_waited,
                                         struct mirror_claim **ret_claim, struct mirror_failure *ret_failure)
{
    enum mirror_claim_state state = MIRROR_CLAIM_GRANTED;
    struct mirror_claim claim;
    init_claim(&claim, session->mirror, path, TTL_MS);
    if (has_waited) /* Acquiring would erase the note. */
        state = ask_for_lease(session, &claim, false, ret_failure);
    if (state != MIRROR_CLAIM_GRANTED || ret_claim == NULL)
        return state;
    state = ask_for_lease(session, &claim, true, ret_failure);
    if (state == MIRROR_CLAIM_ERROR &&
        ask_for_lease(session, &claim, false, &(struct mirror_failure){0}) == MIRROR_CLAIM_HELD)
        return MIRROR_CLAIM_HELD;
    if (state != MIRROR_CLAIM_GRANTED || (*ret_claim = keep_lease(&claim)) != NULL)
        return state;
    mirror_failure_no_memory(ret_failure);
    return MIRROR_CLAIM_ERROR;
}

bool mirror_claim_is_lost(const struct mirror_claim *claim)
{
    return claim->holder.is_lost;
}

void mirror_claim_release(struct mirror_claim **claim, const struct mirror_failure *failure)
{
    struct replica_buffer note = {0};
    if (*claim == NULL)
        return;
    if (failure != NULL && failure->status != 0)
        mirror_failure_pack(failure, &note);
    holder_release(&(*claim)->holder, &note);
    mirror_session_close(&(*claim)->session);
    free(*claim);
    *claim = NULL;
}

bool mirror_claim_once(struct mirror_session *session, const char *path, uint32_t period_ms)
{
    struct mirror_claim claim;
    init_claim(&claim, session->mirror, path, period_ms);
    return ask_for_lease(session, &claim, true, &(struct mirror_failure){0}) == MIRROR_CLAIM_GRANTED;
}
