#include "cluster/readers/readers.h"

#include "cluster/control/control.h"
#include "cluster/rpc/lists.h"
#include "replica/array.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

#define FIRST_REPEAT_MS 20 /* The seats learn of a phase at about the same time, but not at once. */
#define REPEAT_MS       200

struct list_question {
    struct replica_id id, volume;
    uint64_t epoch;
    enum gossip_phase phase;
    struct replica_id from;
};

struct list_page {
    struct replica_id id, from;
    struct replica_id next; /* zero: this is the last page */
    struct record_items entries;
};

static void code_list_question(struct replica_codec *c, struct list_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_id(c, &question->volume);
    replica_codec_uint(c, &question->epoch, UINT64_MAX);
    replica_codec_uint(c, &question->phase, GOSSIP_PHASE_FINAL);
    replica_codec_id(c, &question->from);
    replica_codec_end(c);
}

static void code_list_page(struct replica_codec *c, struct list_page *page)
{
    replica_codec_begin(c);
    replica_codec_id(c, &page->id);
    replica_codec_id(c, &page->from);
    replica_codec_id(c, &page->next);
    record_code_items(c, &page->entries, GOSSIP_READERS_PAGE_MAX);
    replica_codec_end(c);
}

/* Answering */

static void send_page(const struct gossip_readers *readers, const struct replica_id *to,
                      const struct list_question *question, struct gossip_update *update)
{
    const struct readers_volume *volume = readers_table_volume(readers, &question->volume);
    struct list_page page = {.id = question->id, .from = question->from};
    struct replica_buffer encoded = {0};
    const size_t n = volume == NULL ? 0 : volume->n;
    const size_t first = n == 0 ? 0
                                : replica_array_lower_bound(volume->records, n, sizeof *volume->records,
                                                            &question->from, replica_array_by_id);
    size_t end = first;
    for (; end < n && end - first < GOSSIP_READERS_PAGE_MAX; end++) {
        const struct readers_entry entry = readers_table_entry(readers, &volume->records[end]);
        REPLICA_ENCODE(&encoded, readers_code_entry, &entry);
    }
    if (end < n)
        page.next = volume->records[end].store;
    page.entries = record_items_of(&encoded, end - first);
    GOSSIP_RPC_SEND(update, to, GOSSIP_MODULE_SURVEY, GOSSIP_READERS_PAGE, code_list_page, &page,
                    readers->running->failed == 0);
    replica_buffer_close(&encoded);
}

static int receive_list_question(void *context, const struct gossip_message *message,
                                 struct gossip_update *update)
{
    const struct gossip_readers *readers = context;
    struct list_question question;
    if (REPLICA_DECODE(message->payload, message->size, code_list_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    const struct gossip_configuration *configuration = readers_seated(readers, &question.volume);
    if (configuration != NULL && configuration->epoch == question.epoch &&
        configuration->phase >= question.phase &&
        gossip_rpc_permits(readers->rpc, message->from, &question.volume, GOSSIP_RPC_MAY_READ))
        send_page(readers, &message->from->store, &question, update);
    return 0;
}

/* Asking */

static bool encode_list_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                                 struct replica_buffer *out)
{
    const struct readers_list *list = REPLICA_ITEM(call, struct readers_list, call);
    const struct list_question question = {call->id, call->volume, list->epoch, list->phase,
                                           list->from[lists_index(call, to)]};
    REPLICA_ENCODE(out, code_list_question, &question);
    return true;
}

static const struct gossip_rpc_kind LIST = {.module = GOSSIP_MODULE_SURVEY,
                                            .type = GOSSIP_READERS_LIST,
                                            .repeat_ms = REPEAT_MS,
                                            .first_repeat_ms = FIRST_REPEAT_MS,
                                            .encode = encode_list_question};

int readers_list_start(struct gossip_rpc *rpc, struct readers_list *list)
{
    assert(list->call.n <= GOSSIP_SEATS_MAX);
    list->call.kind = &LIST;
    return gossip_rpc_start(rpc, &list->call);
}

static int receive_list_page(void *context, const struct gossip_message *message,
                             struct gossip_update *update)
{
    const struct gossip_readers *readers = context;
    const struct replica_id *from = &message->from->store;
    struct readers_entry entry;
    struct list_page page;
    if (REPLICA_DECODE(message->payload, message->size, code_list_page, &page) != 0 ||
        !readers_are_entries(page.entries))
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(readers->rpc, &LIST, page.id, from);
    if (call == NULL)
        return 0;
    struct readers_list *list = REPLICA_ITEM(call, struct readers_list, call);
    struct replica_id *position = &list->from[lists_index(call, from)];
    if (!replica_id_equal(&page.from, position))
        return 0;
    if (!replica_id_is_zero(&page.next) && replica_id_compare(&page.next, position) <= 0)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < page.entries.n; i++) {
        (void)REPLICA_READ(&page.entries.reader, readers_code_entry, &entry);
        if (list->take(list, &entry) != 0)
            return REPLICA_E_NOMEM;
    }
    if (replica_id_is_zero(&page.next)) {
        gossip_rpc_accept(call, from);
        update->again = true;
        return 0;
    }
    *position = page.next;
    lists_ask_next(call, from);
    return 0;
}

const struct gossip_rpc_handler readers_list_handlers[] = {
    {GOSSIP_MODULE_SURVEY, GOSSIP_READERS_LIST, .receive = receive_list_question, .survives_failure = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_READERS_PAGE, .receive = receive_list_page, .needs_voter = true,
     .survives_failure = true},
    {0},
};

/* The handover. A record that became safe before the joint phase is on a majority of the voters, so any majority has it. */

static int take_handed_over(struct readers_list *list, const struct readers_entry *entry)
{
    struct gossip_readers *readers = list->call.context;
    const struct replica_id *store = &entry->reader.store;
    if (readers->running->failed != 0 ||
        (entry->reader.is_forgotten &&
         !gossip_control_has_seat(readers->rpc->control, &list->call.volume, store)))
        return 0;
    if (readers_table_add(readers, &list->call.volume, entry) == NULL)
        return REPLICA_E_NOMEM;
    /* This store has recorded the seat that it replaces, and may not know that it was forgotten. */
    struct readers_node *node = readers_table_node(readers, store);
    if (node != NULL && entry->reader.is_forgotten && !gossip_member_is_alive(readers->rpc->member, store))
        readers_table_update(readers, node, &entry->reader);
    return 0;
}

static struct readers_list *start_handover(struct gossip_readers *readers, const struct gossip_volume *volume)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    struct readers_list *list = malloc(sizeof *list);
    if (list == NULL)
        return NULL;
    *list = (struct readers_list){.call = {.context = readers, .id = volume->id, .volume = volume->id},
                                  .epoch = configuration->epoch,
                                  .phase = GOSSIP_PHASE_JOINT,
                                  .take = take_handed_over};
    /* A late page of an earlier change must not count. */
    replica_u64_encode(replica_u64_decode(volume->id.bytes) ^ list->epoch, list->call.id.bytes);
    readers->running->update->failed |= lists_add_voters(&list->call, configuration, &readers->self) != 0 ||
                                        readers_list_start(readers->rpc, list) != 0;
    return list;
}

static bool is_next_voter(const struct gossip_configuration *configuration, const struct replica_id *store)
{
    for (size_t i = 0; i < configuration->next_n; i++)
        if (replica_id_equal(&configuration->next[i], store))
            return true;
    return false;
}

bool readers_list_is_handed_over(struct gossip_readers *readers, const struct gossip_volume *entry)
{
    if (entry->configuration.phase != GOSSIP_PHASE_JOINT ||
        !is_next_voter(&entry->configuration, &readers->self) || REPLICA_MUTANT(CHANGE_WITHOUT_READERS))
        return true;
    struct readers_volume *volume = readers_table_volume(readers, &entry->id);
    if (volume == NULL) /* The note of the change comes later in this step. */
        return false;
    if (volume->handover != NULL && volume->handover->epoch != entry->configuration.epoch)
        readers_list_end_handover(volume);
    if (volume->handover == NULL)
        volume->handover = start_handover(readers, entry);
    readers->running->update->failed |= volume->handover == NULL;
    return volume->handover != NULL && lists_are_majority(&volume->handover->call, &entry->configuration);
}

void readers_list_end_handover(struct readers_volume *volume)
{
    if (volume->handover != NULL)
        gossip_rpc_close(&volume->handover->call);
    free(volume->handover);
    volume->handover = NULL;
}
