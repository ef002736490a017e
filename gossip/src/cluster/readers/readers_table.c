#include "cluster/readers/readers.h"

#include "cluster/readers/readers_forget.h"
#include "replica/array.h"
#include "replica/scan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define KEY_PREFIX    "W"
#define KEY_RECORDING GOSSIP_READERS_RECORDING_KEY
#define KEY_NODE      "Wn"
#define KEY_RECORD    "Wv"
#define KEY_TAG_SIZE  2
/* A forgotten node stays for this long, so that a repeated request to forget it gets the same answer. */
#define FORGOTTEN_KEPT_MS 5000

struct readers_key {
    uint8_t bytes[KEY_TAG_SIZE + 2 * REPLICA_ID_SIZE];
    size_t n;
};

/* volume: NULL for the key of a node. */
static struct readers_key make_key(const struct replica_id *volume, const struct replica_id *store)
{
    struct readers_key key = {.n = KEY_TAG_SIZE + (volume == NULL ? 1u : 2u) * REPLICA_ID_SIZE};
    memcpy(key.bytes, volume == NULL ? KEY_NODE : KEY_RECORD, KEY_TAG_SIZE);
    if (volume != NULL)
        memcpy(key.bytes + KEY_TAG_SIZE, volume->bytes, REPLICA_ID_SIZE);
    memcpy(key.bytes + key.n - REPLICA_ID_SIZE, store->bytes, REPLICA_ID_SIZE);
    return key;
}

/* Finding */

static void *find_by_id(const void *items, size_t n, size_t size, const struct replica_id *id)
{
    return n == 0 ? NULL : bsearch(id, items, n, size, replica_array_by_id);
}

struct readers_node *readers_table_node(const struct gossip_readers *readers, const struct replica_id *store)
{
    return find_by_id(readers->nodes, readers->nodes_n, sizeof *readers->nodes, store);
}

struct readers_volume *readers_table_volume(const struct gossip_readers *readers, const struct replica_id *id)
{
    return find_by_id(readers->volumes, readers->volumes_n, sizeof *readers->volumes, id);
}

struct readers_record *readers_table_record(const struct readers_volume *volume,
                                            const struct replica_id *store)
{
    return volume == NULL ? NULL : find_by_id(volume->records, volume->n, sizeof *volume->records, store);
}

struct readers_entry readers_table_entry(const struct gossip_readers *readers,
                                         const struct readers_record *record)
{
    return (struct readers_entry){readers_table_node(readers, &record->store)->reader, record->is_safe};
}

bool readers_table_is_full(const struct gossip_readers *readers)
{
    return readers->nodes_n >= READERS_NODES_MAX || readers->records_n >= READERS_RECORDS_MAX;
}

/* Adding */

/* Returns the item with the id that `item` begins with, and inserts a copy if there is none. NULL: no memory. */
static void *ensure_item(void *items_at, size_t *n, size_t *capacity, size_t size, const void *item)
{
    char *items;
    size_t at;
    memcpy(&items, items_at, sizeof items);
    if (!replica_array_find(items, *n, size, item, replica_array_by_id, &at) &&
        replica_array_insert(items_at, n, capacity, size, at, item) != 0)
        return NULL;
    memcpy(&items, items_at, sizeof items);
    return items + at * size;
}

static struct readers_node *ensure_node(struct gossip_readers *readers, const struct gossip_reader *reader)
{
    return ensure_item(&readers->nodes, &readers->nodes_n, &readers->nodes_capacity, sizeof *readers->nodes,
                       &(struct readers_node){.reader = *reader});
}

static struct readers_record *insert_record(struct gossip_readers *readers, const struct replica_id *id,
                                            struct readers_node *node, bool is_safe)
{
    struct readers_volume *volume =
        ensure_item(&readers->volumes, &readers->volumes_n, &readers->volumes_capacity, sizeof *volume,
                    &(struct readers_volume){.id = *id});
    struct readers_record *record =
        volume == NULL ? NULL
                       : ensure_item(&volume->records, &volume->n, &volume->capacity, sizeof *record,
                                     &(struct readers_record){node->reader.store, is_safe, 0});
    if (record == NULL)
        return NULL;
    node->records_n++;
    readers->records_n++;
    volume->pending_n += !is_safe;
    readers->pending_n += !is_safe;
    return record;
}

static void write_node(const struct gossip_readers *readers, const struct readers_node *node)
{
    const struct readers_key key = make_key(NULL, &node->reader.store);
    const struct readers_entry entry = {.reader = node->reader};
    RECORD_PUT(readers->running->update, key.bytes, key.n, readers_code_entry, &entry);
}

static void write_record(const struct gossip_readers *readers, const struct replica_id *volume,
                         const struct readers_record *record)
{
    const struct readers_key key = make_key(volume, &record->store);
    replica_kv_batch_put(&readers->running->update->log, key.bytes, key.n, &(uint8_t){record->is_safe}, 1);
}

struct readers_record *readers_table_add(struct gossip_readers *readers, const struct replica_id *id,
                                         const struct readers_entry *entry)
{
    struct readers_volume *volume = readers_table_volume(readers, id);
    struct readers_record *record = readers_table_record(volume, &entry->reader.store);
    if (record != NULL && entry->is_safe && !record->is_safe) {
        record->is_safe = true;
        volume->pending_n--;
        readers->pending_n--;
        write_record(readers, id, record);
    }
    if (record != NULL)
        return record;
    if (readers_table_is_full(readers) && !replica_id_is_zero(&entry->reader.store))
        return readers_table_add(readers, id, &(struct readers_entry){.reader.name = GOSSIP_READERS_GAP});
    struct readers_node *node = ensure_node(readers, &entry->reader);
    record = node == NULL ? NULL : insert_record(readers, id, node, entry->is_safe);
    if (record == NULL) {
        readers->running->update->failed = true;
        return NULL;
    }
    if (node->records_n == 1) {
        node->reader.is_ephemeral = readers_forget_is_ephemeral(readers, &node->reader);
        write_node(readers, node);
    }
    write_record(readers, id, record);
    return record;
}

void readers_table_update(struct gossip_readers *readers, struct readers_node *node,
                          const struct gossip_reader *reader)
{
    const struct gossip_reader *old = &node->reader;
    assert(replica_id_equal(&old->store, &reader->store));
    if (old->offline_ms == reader->offline_ms && old->is_ephemeral == reader->is_ephemeral &&
        old->is_forgotten == reader->is_forgotten && strcmp(old->name, reader->name) == 0)
        return;
    if (!old->is_forgotten)
        node->forgotten_ms = readers->running->time.now_ms;
    node->reader = *reader;
    write_node(readers, node);
}

/* Removing */

/* A forgotten node that still has a seat keeps its record. Otherwise it would be recorded again, as a node that is not forgotten. */
static bool is_needed(const struct gossip_readers *readers, const struct gossip_configuration *configuration,
                      const struct readers_node *node)
{
    return configuration != NULL && (!node->reader.is_forgotten ||
                                     readers->running->time.now_ms < node->forgotten_ms + FORGOTTEN_KEPT_MS ||
                                     gossip_configuration_has_seat(configuration, &node->reader.store));
}

static void delete_record(struct gossip_readers *readers, struct readers_volume *volume,
                          const struct readers_record *record, struct readers_node *node)
{
    struct gossip_update *update = readers->running->update;
    struct readers_key key = make_key(&volume->id, &record->store);
    replica_kv_batch_delete(&update->log, key.bytes, key.n);
    volume->pending_n -= !record->is_safe;
    readers->pending_n -= !record->is_safe;
    readers->records_n--;
    if (--node->records_n > 0)
        return;
    key = make_key(NULL, &record->store);
    replica_kv_batch_delete(&update->log, key.bytes, key.n);
    replica_array_remove(readers->nodes, &readers->nodes_n, sizeof *node, (size_t)(node - readers->nodes));
}

static void sweep_volume(struct gossip_readers *readers, struct readers_volume *volume,
                         const struct gossip_configuration *configuration, size_t *left)
{
    size_t kept = 0;
    for (size_t i = 0; i < volume->n; i++) {
        struct readers_node *node = readers_table_node(readers, &volume->records[i].store);
        if (*left == 0 || is_needed(readers, configuration, node)) {
            volume->records[kept++] = volume->records[i];
            continue;
        }
        delete_record(readers, volume, &volume->records[i], node);
        --*left;
    }
    volume->n = kept;
}

bool readers_table_sweep(struct gossip_readers *readers)
{
    size_t left = GOSSIP_STEP_READS_MAX;
    bool has_forgotten = false;
    for (size_t i = 0; i < readers->nodes_n; i++)
        has_forgotten |= readers->nodes[i].reader.is_forgotten;
    for (size_t i = readers->volumes_n; i > 0 && left > 0; i--) {
        struct readers_volume *volume = &readers->volumes[i - 1];
        const struct gossip_configuration *configuration = readers_seated(readers, &volume->id);
        if (configuration == NULL || has_forgotten)
            sweep_volume(readers, volume, configuration, &left);
        if (volume->n > 0)
            continue;
        readers_list_end_handover(volume);
        free(volume->records);
        replica_array_remove(readers->volumes, &readers->volumes_n, sizeof *volume, i - 1);
    }
    return left > 0;
}

/* Loading */

static int load_node(struct gossip_readers *readers, const struct replica_scan *scan)
{
    struct readers_entry entry;
    if (REPLICA_DECODE(scan->value, scan->value_n, readers_code_entry, &entry) != 0)
        return REPLICA_E_CORRUPT;
    return ensure_node(readers, &entry.reader) == NULL ? REPLICA_E_NOMEM : 0;
}

static int load_record(struct gossip_readers *readers, const struct replica_scan *scan)
{
    struct replica_id ids[2]; /* the volume and the store */
    if (scan->key_n != KEY_TAG_SIZE + sizeof ids || scan->value_n == 0)
        return REPLICA_E_CORRUPT;
    memcpy(ids, scan->key + KEY_TAG_SIZE, sizeof ids);
    struct readers_node *node = readers_table_node(readers, &ids[1]);
    if (node == NULL)
        return REPLICA_E_CORRUPT;
    return insert_record(readers, &ids[0], node, scan->value[0] != 0) == NULL ? REPLICA_E_NOMEM : 0;
}

int readers_table_load(struct gossip_readers *readers, struct replica_kv *log)
{
    struct replica_scan scan = REPLICA_SCAN(log, KEY_PREFIX, 1);
    while (replica_scan_next(&scan)) {
        if (scan.key_n < KEY_TAG_SIZE)
            scan.rv = REPLICA_E_CORRUPT;
        else if (memcmp(scan.key, KEY_RECORDING, KEY_TAG_SIZE) == 0)
            readers->was_recording = true;
        else if (memcmp(scan.key, KEY_NODE, KEY_TAG_SIZE) == 0)
            scan.rv = load_node(readers, &scan);
        else if (memcmp(scan.key, KEY_RECORD, KEY_TAG_SIZE) == 0)
            scan.rv = load_record(readers, &scan);
    }
    return replica_scan_end(&scan);
}

void readers_table_mark_recording(struct gossip_readers *readers)
{
    struct gossip_member_record self;
    uint8_t generation[sizeof self.generation];
    gossip_member_self(readers->rpc->member, &self);
    replica_u64_encode(self.generation, generation);
    if (!readers->was_recording)
        replica_kv_batch_put(&readers->running->update->log, KEY_RECORDING, KEY_TAG_SIZE, generation,
                             sizeof generation);
    readers->was_recording = true;
}

void readers_table_check_invariants(const struct gossip_readers *readers)
{
    size_t by_volume = 0, by_node = 0, pending_n = 0;
    for (size_t i = 0; i < readers->volumes_n; i++) {
        assert(readers->volumes[i].pending_n <= readers->volumes[i].n);
        by_volume += readers->volumes[i].n;
        pending_n += readers->volumes[i].pending_n;
    }
    for (size_t i = 0; i < readers->nodes_n; i++)
        by_node += readers->nodes[i].records_n;
    assert(by_volume == readers->records_n);
    assert(by_node == readers->records_n);
    assert(pending_n == readers->pending_n);
    assert(readers->held.n + readers->released.n <= READERS_HELD_MAX);
    assert(replica_id_is_zero(&readers->awaited));
}
