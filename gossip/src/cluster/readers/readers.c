/* A seat sends a new record to all seats, itself included. The others answer to all seats. Both messages state that the sender has the record on
 * disk. So the first request of a node for a volume waits for one round, and no later one waits. */
#include "cluster/readers/readers.h"

#include "cluster/control/control.h"
#include "cluster/readers/readers_forget.h"
#include "replica/mutant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPEAT_MS     500
#define REVIEW_MS     2000
#define HELD_MS       2000 /* The sender of a request has repeated it by then. */
#define HELD_SIZE_MAX 8192 /* A request has at most two vectors. */

struct record_message {
    struct replica_id volume;
    uint64_t epoch;
    enum gossip_phase phase;
    struct record_items entries;
};

void readers_code_entry(struct replica_codec *c, struct readers_entry *entry)
{
    replica_codec_begin(c);
    replica_codec_id(c, &entry->reader.store);
    replica_codec_text(c, entry->reader.name, sizeof entry->reader.name);
    replica_codec_uint(c, &entry->reader.offline_ms, INT64_MAX);
    replica_codec_bool(c, &entry->reader.is_ephemeral);
    replica_codec_bool(c, &entry->reader.is_forgotten);
    replica_codec_bool(c, &entry->is_safe);
    replica_codec_end(c);
}

bool readers_are_entries(struct record_items items)
{
    struct readers_entry entry;
    for (size_t i = 0; i < items.n; i++)
        if (REPLICA_READ(&items.reader, readers_code_entry, &entry) != 0)
            return false;
    return true;
}

static void code_record(struct replica_codec *c, struct record_message *message)
{
    replica_codec_begin(c);
    replica_codec_id(c, &message->volume);
    replica_codec_uint(c, &message->epoch, UINT64_MAX);
    replica_codec_uint(c, &message->phase, GOSSIP_PHASE_FINAL);
    record_code_items(c, &message->entries, GOSSIP_READERS_PAGE_MAX);
    replica_codec_end(c);
}

/* Seats */

const struct gossip_configuration *readers_seated(const struct gossip_readers *readers,
                                                  const struct replica_id *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(readers->rpc->control, volume);
    return entry != NULL && gossip_configuration_has_seat(&entry->configuration, &readers->self)
               ? &entry->configuration
               : NULL;
}

/* Recording */

static void send_records(const struct gossip_readers *readers, uint8_t type, const struct replica_id *volume,
                         struct record_items entries)
{
    const struct gossip_configuration *configuration = readers_seated(readers, volume);
    const struct record_message message = {*volume, configuration->epoch, configuration->phase, entries};
    struct gossip_seats seats;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        GOSSIP_RPC_SEND(readers->running->update, &seats.stores[i], GOSSIP_MODULE_SURVEY, type, code_record,
                        &message, true);
}

/* Sends those of the records that are pending to all seats. */
static void spread_records(struct gossip_readers *readers, const struct replica_id *volume,
                           const struct readers_record *records, size_t records_n)
{
    struct replica_buffer encoded = {0};
    size_t n = 0;
    for (size_t i = 0; i < records_n && n < GOSSIP_READERS_PAGE_MAX; i++) {
        if (records[i].is_safe)
            continue;
        const struct readers_entry entry = readers_table_entry(readers, &records[i]);
        REPLICA_ENCODE(&encoded, readers_code_entry, &entry);
        n++;
    }
    send_records(readers, GOSSIP_READERS_RECORD, volume, record_items_of(&encoded, n));
    replica_buffer_close(&encoded);
}

static struct readers_entry describe_store(const struct gossip_readers *readers,
                                           const struct replica_id *store, bool is_safe)
{
    struct readers_entry entry = {.reader = {.store = *store, .name = GOSSIP_READERS_GAP},
                                  .is_safe = is_safe};
    if (!replica_id_is_zero(store))
        gossip_member_name(readers->rpc->member, store, entry.reader.name);
    return entry;
}

/* The node is in contact with a voter, so its disk exists. */
static void remember_node(struct gossip_readers *readers, const struct replica_id *store)
{
    struct readers_node *node = readers_table_node(readers, store);
    if (node == NULL || !(node->reader.is_forgotten || replica_id_is_zero(store)))
        return;
    struct gossip_reader reader = node->reader;
    reader.is_forgotten = false;
    reader.offline_ms = 0;
    readers_table_update(readers, node, &reader);
}

static void add_store(struct gossip_readers *readers, const struct replica_id *volume,
                      const struct replica_id *store, bool is_safe)
{
    const size_t before = readers->records_n;
    if (readers_table_record(readers_table_volume(readers, volume), store) != NULL)
        return;
    const struct readers_entry entry = describe_store(readers, store, is_safe);
    const struct readers_record *record = readers_table_add(readers, volume, &entry);
    if (record == NULL || record->is_safe || readers->records_n == before)
        return;
    if (readers->pending_n == 1)
        readers->repeat_ms = readers->running->time.now_ms + REPEAT_MS;
    spread_records(readers, volume, record, 1);
    gossip_update_wake(readers->running->update, readers->repeat_ms);
}

void readers_note(struct gossip_readers *readers, const struct replica_id *volume,
                  const struct replica_id *store)
{
    if (readers->running->failed != 0 || readers_seated(readers, volume) == NULL)
        return;
    remember_node(readers, store);
    add_store(readers, volume, store, false);
}

/* Every voter records all voters, so these records are safe without a message. */
void readers_follow(struct gossip_readers *readers, const struct replica_id *id)
{
    const struct gossip_configuration *configuration = readers_seated(readers, id);
    struct readers_volume *volume = readers_table_volume(readers, id);
    struct gossip_seats seats;
    if (volume != NULL && (configuration == NULL || configuration->phase != GOSSIP_PHASE_JOINT))
        readers_list_end_handover(volume);
    if (configuration == NULL)
        return;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        add_store(readers, id, &seats.stores[i], i < configuration->voters_n);
}

/* Holding requests */

bool readers_may_serve(const struct gossip_readers *readers, const struct replica_id *id,
                       const struct replica_id *store)
{
    if (gossip_control_has_seat(readers->rpc->control, id, store) || REPLICA_MUTANT(SERVE_UNRECORDED))
        return true;
    const struct readers_volume *volume = readers_table_volume(readers, id);
    const struct readers_record *record = readers_table_record(volume, store);
    if (record == NULL && readers_table_is_full(readers))
        record = readers_table_record(volume, READERS_GAP);
    return record != NULL && record->is_safe && readers_seated(readers, id) != NULL;
}

bool readers_admit(struct gossip_readers *readers, const struct replica_id *volume,
                   const struct replica_id *store)
{
    readers_note(readers, volume, store);
    if (readers_may_serve(readers, volume, store))
        return true;
    if (readers_seated(readers, volume) != NULL)
        readers->awaited = *volume;
    return false;
}

void readers_hold(struct gossip_readers *readers, enum gossip_module module,
                  const struct gossip_message *message)
{
    const struct replica_id volume = readers->awaited;
    readers->awaited = (struct replica_id){{0}};
    if (replica_id_is_zero(&volume) || message->size > HELD_SIZE_MAX ||
        readers->held.n + readers->released.n == READERS_HELD_MAX)
        return;
    struct readers_held *held = malloc(sizeof *held + message->size);
    if (held == NULL)
        return;
    *held = (struct readers_held){.volume = volume,
                                  .until_ms = readers->running->time.now_ms + HELD_MS,
                                  .module = module,
                                  .from = *message->from,
                                  .message = {&held->from, message->type, held->payload, message->size}};
    memcpy(held->payload, message->payload, message->size);
    replica_list_append(&readers->held, &held->link);
}

static void review_held(struct gossip_readers *readers)
{
    REPLICA_LIST_EACH (struct readers_held, held, &readers->held, link) {
        if (readers_may_serve(readers, &held->volume, &held->from.store)) {
            replica_list_remove(&readers->held, &held->link);
            replica_list_append(&readers->released, &held->link);
            readers->running->update->again = true;
        } else if (readers->running->time.now_ms >= held->until_ms) {
            replica_list_remove(&readers->held, &held->link);
            free(held);
        }
    }
}

struct readers_held *readers_take_released(struct gossip_readers *readers)
{
    REPLICA_LIST_EACH (struct readers_held, held, &readers->released, link) {
        replica_list_remove(&readers->released, &held->link);
        return held;
    }
    return NULL;
}

/* Receiving */

/* Statements count only under one phase, as all votes do. So a record that becomes safe after the handover of the joint phase has
 * begun is on a majority of the next voters too.  */
static void count_statement(struct gossip_readers *readers, const struct record_message *message,
                            const struct replica_id *from, struct readers_record *record)
{
    const struct gossip_configuration *configuration = readers_seated(readers, &message->volume);
    struct readers_volume *volume = readers_table_volume(readers, &message->volume);
    struct gossip_seats seats;
    if (record->is_safe || message->epoch != configuration->epoch || message->phase != configuration->phase)
        return;
    if (volume->epoch != configuration->epoch || volume->phase != configuration->phase)
        for (size_t i = 0; i < volume->n; i++)
            volume->records[i].seats = 0;
    volume->epoch = configuration->epoch;
    volume->phase = configuration->phase;
    gossip_configuration_seats(configuration, &seats);
    record->seats |= (gossip_seat_set)1 << gossip_seats_index(&seats, from);
    if (gossip_configuration_decides(configuration, record->seats) || REPLICA_MUTANT(RECORD_WITHOUT_QUORUM))
        readers_table_add(readers, &message->volume, &(struct readers_entry){{.store = record->store}, true});
}

static void learn_ephemeral(struct gossip_readers *readers, const struct gossip_reader *told)
{
    struct readers_node *node = readers_table_node(readers, &told->store);
    if (node == NULL || !told->is_ephemeral || REPLICA_MUTANT(EPHEMERAL_ONLY_FIRSTHAND))
        return;
    struct gossip_reader reader = node->reader;
    reader.is_ephemeral = readers_forget_is_ephemeral(readers, told);
    readers_table_update(readers, node, &reader);
}

static void take_entry(struct gossip_readers *readers, const struct record_message *message,
                       const struct replica_id *from, const struct readers_entry *entry)
{
    struct readers_record *record = readers_table_add(readers, &message->volume, entry);
    if (record != NULL)
        count_statement(readers, message, from, record);
}

static int receive_records(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_readers *readers = context;
    const struct replica_id *from = &message->from->store;
    const size_t pending_n = readers->pending_n;
    struct record_message told;
    struct readers_entry entry;
    if (REPLICA_DECODE(message->payload, message->size, code_record, &told) != 0 ||
        !readers_are_entries(told.entries))
        return REPLICA_E_MALFORMED;
    if (readers_seated(readers, &told.volume) == NULL ||
        !gossip_control_from_seat(readers->rpc->control, &told.volume, message->from))
        return 0;
    if (message->type == GOSSIP_READERS_RECORD && !replica_id_equal(from, &readers->self))
        send_records(readers, GOSSIP_READERS_RECORDED, &told.volume, told.entries);
    for (size_t i = 0; i < told.entries.n; i++) {
        (void)REPLICA_READ(&told.entries.reader, readers_code_entry, &entry);
        if (message->type == GOSSIP_READERS_RECORD && entry.reader.offline_ms == 0 &&
            !entry.reader.is_forgotten)
            remember_node(readers, &entry.reader.store);
        learn_ephemeral(readers, &entry.reader);
        if (message->type == GOSSIP_READERS_RECORD || !entry.reader.is_forgotten ||
            readers_table_node(readers, &entry.reader.store) != NULL)
            take_entry(readers, &told, from, &entry);
    }
    readers_follow(readers, &told.volume);
    review_held(readers);
    if (pending_n == 0)
        readers->repeat_ms = readers->running->time.now_ms + REPEAT_MS;
    if (readers->pending_n > pending_n)
        gossip_update_wake(update, readers->repeat_ms);
    return 0;
}

static const struct gossip_rpc_handler HANDLERS[] = {
    {GOSSIP_MODULE_SURVEY, GOSSIP_READERS_RECORD, .receive = receive_records, .needs_voter = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_READERS_RECORDED, .receive = receive_records, .needs_voter = true},
    {0},
};

/* Life */

int readers_open(struct gossip_readers *readers, struct replica_kv *log)
{
    gossip_rpc_serve(readers->rpc, HANDLERS, readers);
    gossip_rpc_serve(readers->rpc, readers_list_handlers, readers);
    gossip_rpc_serve(readers->rpc, readers_forget_handlers, readers);
    return readers_table_load(readers, log);
}

void readers_close(struct gossip_readers *readers)
{
    for (size_t i = 0; i < readers->volumes_n; i++) {
        readers_list_end_handover(&readers->volumes[i]);
        free(readers->volumes[i].records);
    }
    REPLICA_LIST_EACH (struct readers_held, held, &readers->held, link)
        free(held);
    REPLICA_LIST_EACH (struct readers_held, held, &readers->released, link)
        free(held);
    free(readers->volumes);
    free(readers->nodes);
}

void readers_recall(struct gossip_readers *readers, const struct replica_id *volume)
{
    if (!readers->was_recording && !REPLICA_MUTANT(UPGRADE_WITHOUT_GAP))
        readers_note(readers, volume, READERS_GAP);
}

static void follow_all(struct gossip_readers *readers)
{
    for (size_t i = 0; i < gossip_control_volumes(readers->rpc->control); i++)
        readers_follow(readers, &gossip_control_volume_at(readers->rpc->control, i)->id);
}

void readers_start(struct gossip_readers *readers)
{
    readers_table_mark_recording(readers);
    follow_all(readers);
}

static void repeat_records(struct gossip_readers *readers)
{
    for (size_t i = 0; i < readers->volumes_n; i++) {
        const struct readers_volume *volume = &readers->volumes[i];
        if (volume->pending_n > 0 && readers_seated(readers, &volume->id) != NULL)
            spread_records(readers, &volume->id, volume->records, volume->n);
    }
}

static void announce_in_volume(struct gossip_readers *readers, const struct readers_volume *volume)
{
    for (size_t at = 0; at < volume->n;) {
        struct replica_buffer encoded = {0};
        size_t n = 0;
        for (; at < volume->n && n < GOSSIP_READERS_PAGE_MAX; at++) {
            if (!readers_table_node(readers, &volume->records[at].store)->is_news)
                continue;
            const struct readers_entry entry = readers_table_entry(readers, &volume->records[at]);
            REPLICA_ENCODE(&encoded, readers_code_entry, &entry);
            n++;
        }
        if (n > 0)
            send_records(readers, GOSSIP_READERS_RECORDED, &volume->id, record_items_of(&encoded, n));
        replica_buffer_close(&encoded);
    }
}

/* A node may die before it has told every seat that it is ephemeral. Those seats would keep its record for ever. */
static void announce_ephemeral(struct gossip_readers *readers)
{
    bool has_news = false;
    for (size_t i = 0; i < readers->nodes_n; i++)
        has_news |= readers->nodes[i].is_news;
    for (size_t i = 0; has_news && i < readers->volumes_n; i++)
        if (readers_seated(readers, &readers->volumes[i].id) != NULL)
            announce_in_volume(readers, &readers->volumes[i]);
    for (size_t i = 0; has_news && i < readers->nodes_n; i++)
        readers->nodes[i].is_news = false;
}

void readers_tick(struct gossip_readers *readers)
{
    const uint64_t now_ms = readers->running->time.now_ms;
    struct gossip_update *update = readers->running->update;
    if (readers->volumes_n > 0 && now_ms >= readers->review_ms) {
        readers_forget_review(readers);
        announce_ephemeral(readers);
        readers->review_ms = readers_table_sweep(readers) ? now_ms + REVIEW_MS : now_ms + 1;
        gossip_update_wake(update, readers->review_ms);
    }
    if (now_ms >= readers->repeat_ms && (readers->pending_n > 0 || readers->held.n > 0)) {
        readers->repeat_ms = now_ms + REPEAT_MS;
        repeat_records(readers);
        review_held(readers);
    }
    if (readers->pending_n > 0)
        gossip_update_wake(update, readers->repeat_ms);
}
