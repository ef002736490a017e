#include "platform/download/holder.h"

#include "platform/process/thread.h"

#include <assert.h>
#include <sodium.h>
#include <stdio.h>

#define RENEW_S 1

static void read_text(const struct client_result *result, const char *key, char *ret_text, size_t capacity)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;
    if (client_result_find(result, key, &value) && replica_pack_read_str(&value, result->n, &text, &n) == 0)
        snprintf(ret_text, capacity, "%.*s", (int)n, text);
}

static void read_lease(const struct client_result *result, struct holder_answer *answer)
{
    struct replica_pack_reader value;
    const uint8_t *note;
    char state[sizeof "granted"] = "";
    read_text(result, "state", state, sizeof state);
    read_text(result, "node", answer->node, sizeof answer->node);
    answer->state = strcmp(state, "granted") == 0 ? HOLDER_GRANTED
                    : strcmp(state, "free") == 0  ? HOLDER_FREE
                                                  : HOLDER_HELD;
    if (client_result_find(result, "note", &value) &&
        replica_pack_read_bin(&value, sizeof answer->note, &note, &answer->note_n) == 0 && answer->note_n > 0)
        memcpy(answer->note, note, answer->note_n);
}

/* note is taken. */
static int call_lease(const struct holder *holder, struct remora *remora, const char *method,
                      struct replica_buffer *note, struct holder_answer *ret_answer)
{
    const struct field *params =
        FIELDS(field_text("name", holder->volume), field_text("lease", holder->name),
               field_text("owner", holder->owner), field_uint("ttl_ms", holder->ttl_ms),
               field_bool("lock", holder->locks && remora != holder->connection),
               field_bytes("note", note->data, note->failed ? 0 : note->size));
    struct client_result result;
    const int rv = client_result_of_call(remora, method, params, &result);
    replica_buffer_close(note);
    *ret_answer = (struct holder_answer){0};
    if (rv == 0)
        read_lease(&result, ret_answer);
    client_result_close(&result);
    return rv;
}

int holder_ask(struct holder *holder, struct remora *remora, bool acquires, struct holder_answer *ret_answer)
{
    assert(holder->connection == NULL);
    if (holder->owner[0] == '\0') {
        struct replica_id owner;
        randombytes_buf(&owner, sizeof owner);
        replica_id_format(&owner, holder->owner);
    }
    return call_lease(holder, remora, acquires ? "lease.acquire" : "lease.query", &(struct replica_buffer){0},
                      ret_answer);
}

/* False: the thread should stop. */
static bool sleep_until_renewal(struct holder *holder)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += RENEW_S;
    return sem_clockwait(&holder->stop, CLOCK_MONOTONIC, &until) != 0;
}

static void *renew_lease(void *context)
{
    struct holder *holder = context;
    while (sleep_until_renewal(holder)) {
        struct replica_buffer note = {0};
        struct holder_answer answer;
        int rv;
        if (holder->describe != NULL)
            holder->describe(holder->context, &note);
        rv = call_lease(holder, holder->connection, "lease.acquire", &note, &answer);
        if (rv == 0 ? answer.state == HOLDER_HELD : remora_is_lost(holder->connection))
            holder->is_lost = true;
    }
    return NULL;
}

int holder_keep(struct holder *holder, struct remora *connection)
{
    assert(holder->connection == NULL);
    holder->connection = connection;
    sem_init(&holder->stop, 0, 0);
    if (node_thread_start("lease", renew_lease, holder, &holder->renewer) != 0)
        holder->connection = NULL;
    return holder->connection != NULL ? 0 : REPLICA_E_NOMEM;
}

void holder_release(struct holder *holder, struct replica_buffer *note)
{
    if (holder->connection == NULL) {
        replica_buffer_close(note);
        return;
    }
    sem_post(&holder->stop);
    pthread_join(holder->renewer, NULL);
    sem_destroy(&holder->stop);
    if (note->size == 0) /* The voter need not remember this release. */
        holder->ttl_ms = 0;
    (void)call_lease(holder, holder->connection, "lease.release", note,
                     &(struct holder_answer){0}); /* Or it expires. */
    holder->connection = NULL;
}
