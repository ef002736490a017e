/* Filling an update: what a step wants written, sent, answered and ordered. */
#include "gossip/step.h"

#include "gossip/bucket_order.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void gossip_update_init(struct gossip_update *update)
{
    memset(update, 0, sizeof *update);
    replica_kv_batch_init(&update->log);
    replica_kv_batch_init(&update->map);
    replica_buffer_init(&update->bytes);
    update->wake_ms = UINT64_MAX;
}

void gossip_bucket_order_destroy(struct gossip_bucket_order **order)
{
    if (*order == NULL)
        return;
    replica_buffer_close(&(*order)->url);
    replica_buffer_close(&(*order)->bytes);
    free((*order)->extents);
    free((*order)->origin);
    free(*order);
    *order = NULL;
}

static void drop_orders(struct gossip_update *update)
{
    while (update->orders_n > 0)
        gossip_bucket_order_destroy(&update->orders[--update->orders_n]);
}

void gossip_update_close(struct gossip_update *update)
{
    drop_orders(update);
    free(update->orders);
    replica_kv_batch_close(&update->log);
    replica_kv_batch_close(&update->map);
    replica_buffer_close(&update->bytes);
    free(update->sends);
    free(update->answers);
    free(update->uploads);
    free(update->permits);
    free(update->settles);
    free(update->notes);
    gossip_update_init(update);
}

void gossip_update_clear(struct gossip_update *update)
{
    replica_kv_batch_clear(&update->log);
    replica_kv_batch_clear(&update->map);
    replica_buffer_clear(&update->bytes);
    drop_orders(update);
    update->sends_n = 0;
    update->answers_n = 0;
    update->uploads_n = 0;
    update->permits_n = 0;
    update->settles_n = 0;
    update->notes_n = 0;
    update->faults_n = 0;
    update->reads = 0;
    update->wake_ms = UINT64_MAX;
    update->map_sync = false;
    update->sync = false;
    update->renew = false;
    update->again = false;
    update->failed = false;
}

/* Makes a place for one more item of a list; false without memory, and then the update is failed. */
static bool reserve(struct gossip_update *update, int rv)
{
    update->failed = update->failed || rv != 0;
    return rv == 0;
}

#define RESERVE(update, list)                                                                                \
    reserve((update), replica_grow(&(update)->list, (update)->list##_n, &(update)->list##_capacity,          \
                                   sizeof *(update)->list))

/* Copies a payload (NULL: none) behind the others. */
static void add_bytes(struct gossip_update *update, const struct replica_buffer *payload, size_t *ret_offset,
                      size_t *ret_size)
{
    *ret_offset = update->bytes.size;
    *ret_size = payload == NULL ? 0 : payload->size;
    if (payload == NULL)
        return;
    if (payload->failed || replica_buffer_append(&update->bytes, payload->data, payload->size) != 0)
        update->failed = true;
}

static void add_send(struct gossip_update *update, const struct replica_id *to, const char *endpoint,
                     enum gossip_module module, uint8_t type, const struct replica_buffer *payload,
                     bool durable)
{
    struct gossip_send *send;
    if (!RESERVE(update, sends))
        return;
    send = &update->sends[update->sends_n];
    memset(send, 0, sizeof *send);
    if (to != NULL)
        send->to = *to;
    if (endpoint != NULL) {
        size_t n = strlen(endpoint);
        assert(n <= GOSSIP_ENDPOINT_MAX);
        memcpy(send->endpoint, endpoint, n + 1);
    }
    send->module = module;
    send->type = type;
    send->durable = durable && !REPLICA_MUTANT(SEND_BEFORE_SYNC) &&
                    !(REPLICA_MUTANT(SEND_AFTER_OWN_WRITES) && update->log.count == 0);
    add_bytes(update, payload, &send->offset, &send->size);
    update->sends_n++;
}

void gossip_update_send(struct gossip_update *update, const struct replica_id *to, enum gossip_module module,
                        uint8_t type, const struct replica_buffer *payload, bool durable)
{
    assert(!replica_id_is_zero(to));
    add_send(update, to, NULL, module, type, payload, durable);
}

void gossip_update_send_endpoint(struct gossip_update *update, const char *endpoint,
                                 enum gossip_module module, uint8_t type,
                                 const struct replica_buffer *payload)
{
    add_send(update, NULL, endpoint, module, type, payload, false);
}

void gossip_update_send_twin(struct gossip_update *update, const struct replica_id *to, const char *endpoint,
                             uint8_t type, const struct replica_buffer *payload)
{
    assert(!replica_id_is_zero(to));
    add_send(update, to, endpoint, GOSSIP_MODULE_MEMBER, type, payload, false);
}

static void add_answer(struct gossip_update *update, const struct gossip_answer *answer,
                       const struct replica_buffer *payload)
{
    struct gossip_answer *added;
    if (answer->token == 0 || !RESERVE(update, answers))
        return;
    added = &update->answers[update->answers_n];
    *added = *answer;
    add_bytes(update, payload, &added->offset, &added->size);
    update->answers_n++;
}

void gossip_update_answer(struct gossip_update *update, uint64_t token, int code,
                          const struct replica_buffer *payload, bool durable)
{
    struct gossip_answer answer = {.token = token,
                                   .code = code,
                                   .durable = durable && !REPLICA_MUTANT(ANSWER_BEFORE_SYNC),
                                   .final = true};
    add_answer(update, &answer, payload);
}

void gossip_update_progress(struct gossip_update *update, uint64_t token,
                            const struct replica_buffer *payload)
{
    struct gossip_answer answer = {.token = token};
    add_answer(update, &answer, payload);
}

void gossip_update_upload(struct gossip_update *update, const struct gossip_upload *upload)
{
    if (RESERVE(update, uploads))
        update->uploads[update->uploads_n++] = *upload;
}

void gossip_update_permit(struct gossip_update *update, const struct gossip_permit *permit)
{
    if (RESERVE(update, permits))
        update->permits[update->permits_n++] = *permit;
}

void gossip_update_settle(struct gossip_update *update, const struct replica_id *view, uint64_t draft)
{
    if (RESERVE(update, settles))
        update->settles[update->settles_n++] = (struct gossip_settle){.view = *view, .draft = draft};
}

void gossip_update_order(struct gossip_update *update, struct gossip_bucket_order *order)
{
    if (reserve(update, replica_grow(&update->orders, update->orders_n, &update->orders_capacity,
                                     sizeof(struct gossip_bucket_order *))))
        update->orders[update->orders_n++] = order;
    else
        gossip_bucket_order_destroy(&order);
}

void gossip_update_note(struct gossip_update *update, enum gossip_note_kind kind,
                        const struct replica_id *volume, const struct replica_id *store,
                        const struct replica_content_id *content)
{
    struct gossip_note *note;
    if (!RESERVE(update, notes))
        return;
    note = &update->notes[update->notes_n++];
    memset(note, 0, sizeof *note);
    note->kind = kind;
    if (volume != NULL)
        note->volume = *volume;
    if (store != NULL)
        note->store = *store;
    if (content != NULL)
        note->content = *content;
}

void gossip_update_note_piece(struct gossip_update *update, const struct replica_content_id *content,
                              uint64_t bytes)
{
    gossip_update_note(update, GOSSIP_NOTE_PIECE, NULL, NULL, content);
    if (!update->failed)
        update->notes[update->notes_n - 1].bytes = bytes;
}

void gossip_update_decide(struct gossip_update *update, const struct replica_id *attempt, uint64_t base,
                          uint64_t verdict)
{
    if (RESERVE(update, notes))
        update->notes[update->notes_n++] = (struct gossip_note){
            .kind = GOSSIP_NOTE_DECIDE, .attempt = *attempt, .base = base, .verdict = verdict};
}

void gossip_update_blame(struct gossip_update *update, const struct replica_id *store, int code,
                         const char *text)
{
    if (update->faults_n < GOSSIP_FAULTS_MAX)
        update->faults[update->faults_n++] =
            (struct gossip_fault){.store = *store, .code = code, .text = text};
}

void gossip_update_wake(struct gossip_update *update, uint64_t at_ms)
{
    if (at_ms < update->wake_ms)
        update->wake_ms = at_ms;
}
