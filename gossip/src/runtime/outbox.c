/* What waits is a queue in the order of its batches. A sync makes a prefix of them durable, and that prefix
 * leaves.
 *
 * Invariant: what waits is of batches that are not durable, and after a failure nothing waits. */
#include "gossip/outbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct gossip_outbox_item {
    struct replica_link link;
    uint64_t batch;
    bool is_answer;
    struct gossip_send send;
    struct gossip_answer answer;
    size_t size;
    uint8_t payload[];
};

void gossip_outbox_init(struct gossip_outbox *outbox, const struct gossip_outbox_handler *handler)
{
    *outbox = (struct gossip_outbox){.handler = *handler};
}

/* The item that waits longest, out of the queue and the caller's to free. */
static struct gossip_outbox_item *take_first(struct gossip_outbox *outbox)
{
    struct gossip_outbox_item *item =
        REPLICA_ITEM(replica_list_pop(&outbox->waiting), struct gossip_outbox_item, link);
    assert(item != NULL);
    assert(outbox->bytes >= sizeof *item + item->size);
    outbox->bytes -= sizeof *item + item->size;
    return item;
}

void gossip_outbox_close(struct gossip_outbox *outbox)
{
    while (outbox->waiting.n > 0)
        free(take_first(outbox));
    outbox->failed = false;
}

/* NULL: no memory. */
static struct gossip_outbox_item *add_item(struct gossip_outbox *outbox, uint64_t batch,
                                           const uint8_t *payload, size_t size)
{
    struct gossip_outbox_item *item = malloc(sizeof *item + size);
    assert(!outbox->failed); /* no sync would let it go */
    if (item == NULL)
        return NULL;
    memset(item, 0, sizeof *item);
    item->batch = batch;
    item->size = size;
    if (size > 0)
        memcpy(item->payload, payload, size);
    replica_list_append(&outbox->waiting, &item->link);
    outbox->bytes += sizeof *item + size;
    return item;
}

static void keep_send(struct gossip_outbox *outbox, const struct gossip_send *send, const uint8_t *payload,
                      uint64_t batch)
{
    struct gossip_outbox_item *item = outbox->bytes + send->size > GOSSIP_OUTBOX_BYTES_MAX
                                          ? NULL
                                          : add_item(outbox, batch, payload, send->size);
    if (item != NULL)
        item->send = *send;
    else
        outbox->dropped++;
}

static void keep_answer(struct gossip_outbox *outbox, const struct gossip_answer *answer,
                        const uint8_t *payload, uint64_t batch)
{
    struct gossip_outbox_item *item = add_item(outbox, batch, payload, answer->size);
    if (item == NULL) {
        outbox->handler.lost(outbox->handler.context, answer);
        return;
    }
    item->is_answer = true;
    item->answer = *answer;
}

bool gossip_outbox_take(struct gossip_outbox *outbox, const struct gossip_update *update, uint64_t batch,
                        uint64_t synced)
{
    const struct gossip_outbox_handler *handler = &outbox->handler;
    bool waits = false;
    for (size_t i = 0; i < update->sends_n; i++) {
        const struct gossip_send *send = &update->sends[i];
        const uint8_t *payload = update->bytes.data + (send->size > 0 ? send->offset : 0);
        if (!send->durable || (batch <= synced && !outbox->failed)) {
            handler->send(handler->context, send, payload);
        } else if (!outbox->failed) {
            keep_send(outbox, send, payload, batch);
            waits = true;
        }
    }
    for (size_t i = 0; i < update->answers_n; i++) {
        const struct gossip_answer *answer = &update->answers[i];
        const uint8_t *payload = update->bytes.data + (answer->size > 0 ? answer->offset : 0);
        if (!answer->durable || (batch <= synced && !outbox->failed)) {
            handler->answer(handler->context, answer, payload);
        } else if (outbox->failed) {
            handler->lost(handler->context, answer);
        } else {
            keep_answer(outbox, answer, payload, batch);
            waits = true;
        }
    }
    return waits;
}

void gossip_outbox_synced(struct gossip_outbox *outbox, uint64_t synced)
{
    const struct gossip_outbox_handler *handler = &outbox->handler;
    while (outbox->waiting.n > 0 &&
           REPLICA_ITEM(outbox->waiting.first, struct gossip_outbox_item, link)->batch <= synced) {
        struct gossip_outbox_item *item = take_first(outbox); /* whoever is answered may cause another step */
        if (item->is_answer)
            handler->answer(handler->context, &item->answer, item->payload);
        else
            handler->send(handler->context, &item->send, item->payload);
        free(item);
    }
}

void gossip_outbox_fail(struct gossip_outbox *outbox)
{
    outbox->failed = true;
    while (outbox->waiting.n > 0) {
        struct gossip_outbox_item *item = take_first(outbox);
        if (item->is_answer)
            outbox->handler.lost(outbox->handler.context, &item->answer);
        free(item);
    }
}

void gossip_outbox_check_invariants(const struct gossip_outbox *outbox, uint64_t synced)
{
    size_t bytes = 0;
    REPLICA_LIST_EACH (struct gossip_outbox_item, item, &outbox->waiting, link) {
        assert(item->batch > synced);
        synced = item->batch - 1; /* the next one's is the same, or later */
        bytes += sizeof *item + item->size;
    }
    assert(bytes == outbox->bytes);
    assert(!outbox->failed || outbox->waiting.n == 0);
}
