#include "services/mirror/claim.h"

#include "platform/process/loop.h"

#include <sodium.h>
#include <stdlib.h>

#define TTL_MS   5000 /* A successor starts before clients time out. */
#define RENEW_MS 1000

struct terms {
    struct mirror_path name;
    char owner[2 * sizeof(struct replica_id) + 1];
    uint32_t ttl_ms;
    struct mirror_failure failure; /* for the note */
};

struct mirror_claim {
    struct terms terms;
    struct mirror_session session;
    struct mirror_thread renewer;
    atomic_bool is_lost;
    pthread_mutex_t lock;
    pthread_cond_t released;
    bool is_released;
};

static struct terms new_terms(const char *path, uint32_t ttl_ms)
{
    struct terms terms = {.name = mirror_layout_path("hub %s", path), .ttl_ms = ttl_ms};
    struct replica_id owner;
    randombytes_buf(&owner, sizeof owner);
    replica_id_format(&owner, terms.owner);
    return terms;
}

/* A free lease without a failure reads as GRANTED. */
static enum mirror_claim_state read_state(const struct client_result *result,
                                          struct mirror_failure *ret_failure)
{
    struct replica_pack_reader value;
    const uint8_t *note;
    const char *state;
    size_t n;
    if (client_result_find(result, "state", &value) &&
        replica_pack_read_str(&value, result->n, &state, &n) == 0 &&
        replica_bytes_compare(state, n, "held", strlen("held")) == 0)
        return MIRROR_CLAIM_HELD;
    if (client_result_find(result, "note", &value) &&
        replica_pack_read_bin(&value, result->n, &note, &n) == 0 && mirror_failure_read(note, n, ret_failure))
        return MIRROR_CLAIM_FAILED;
    return MIRROR_CLAIM_GRANTED;
}

static enum mirror_claim_state call_lease(struct mirror_session *session, const char *method,
                                          const struct terms *terms, struct mirror_failure *ret_failure)
{
    struct replica_buffer note = {0};
    enum mirror_claim_state state = MIRROR_CLAIM_ERROR;
    struct client_result result;
    mirror_failure_pack(&terms->failure, &note);
    const struct field *params =
        FIELDS(field_text("lease", terms->name.text), field_text("owner", terms->owner),
               field_uint("ttl_ms", terms->ttl_ms), field_bytes("note", note.data, note.size));
    if (mirror_session_check(session, mirror_session_call(session, method, params, &result), ret_failure))
        state = read_state(&result, ret_failure);
    client_result_close(&result);
    replica_buffer_close(&note);
    return state;
}

static void *renew_lease(void *context)
{
    struct mirror_claim *claim = context;
    struct mirror_failure ignored;
    pthread_mutex_lock(&claim->lock);
    while (!claim->is_released && !claim->is_lost)
        if (!mirror_wait_until(&claim->released, &claim->lock, node_now_ms() + RENEW_MS))
            claim->is_lost =
                call_lease(&claim->session, "lease.acquire", &claim->terms, &ignored) == MIRROR_CLAIM_HELD;
    pthread_mutex_unlock(&claim->lock);
    return NULL;
}

static struct mirror_claim *keep_lease(struct mirror *mirror, const struct terms *terms)
{
    struct mirror_claim *claim = malloc(sizeof *claim);
    if (claim == NULL)
        return NULL;
    *claim = (struct mirror_claim){.terms = *terms,
                                   .session.mirror = mirror,
                                   .lock = PTHREAD_MUTEX_INITIALIZER,
                                   .released = PTHREAD_COND_INITIALIZER};
    if (mirror_spawn(&claim->renewer, "hub-lease", renew_lease, claim) != 0)
        mirror_claim_release(&claim, NULL);
    return claim;
}

enum mirror_claim_state mirror_claim_try(struct mirror_session *session, const char *path, bool has_waited,
                                         struct mirror_claim **ret_claim, struct mirror_failure *ret_failure)
{
    const struct terms terms = new_terms(path, TTL_MS);
    enum mirror_claim_state state = MIRROR_CLAIM_GRANTED;
    if (has_waited) /* Acquiring would erase the note. */
        state = call_lease(session, "lease.query", &terms, ret_failure);
    if (state != MIRROR_CLAIM_GRANTED || ret_claim == NULL)
        return state;
    state = call_lease(session, "lease.acquire", &terms, ret_failure);
    if (state == MIRROR_CLAIM_ERROR &&
        call_lease(session, "lease.query", &terms, &(struct mirror_failure){0}) == MIRROR_CLAIM_HELD)
        return MIRROR_CLAIM_HELD;
    if (state != MIRROR_CLAIM_GRANTED || (*ret_claim = keep_lease(session->mirror, &terms)) != NULL)
        return state;
    mirror_failure_no_memory(ret_failure);
    return MIRROR_CLAIM_ERROR;
}

bool mirror_claim_is_lost(const struct mirror_claim *claim)
{
    return claim->is_lost;
}

void mirror_claim_release(struct mirror_claim **claim, const struct mirror_failure *failure)
{
    struct mirror_claim *gone = *claim;
    struct mirror_failure ignored;
    if (gone == NULL)
        return;
    pthread_mutex_lock(&gone->lock);
    gone->is_released = true;
    pthread_cond_signal(&gone->released);
    pthread_mutex_unlock(&gone->lock);
    mirror_join(&gone->renewer);
    if (failure != NULL && failure->status != 0)
        gone->terms.failure = *failure;
    else
        gone->terms.ttl_ms = 0;
    call_lease(&gone->session, "lease.release", &gone->terms, &ignored);
    mirror_session_close(&gone->session);
    free(gone);
    *claim = NULL;
}

bool mirror_claim_once(struct mirror_session *session, const char *path, uint32_t period_ms)
{
    const struct terms terms = new_terms(path, period_ms);
    struct mirror_failure ignored;
    return call_lease(session, "lease.acquire", &terms, &ignored) == MIRROR_CLAIM_GRANTED;
}
