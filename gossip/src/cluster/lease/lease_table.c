#include "cluster/lease/lease_table.h"

#include <stdlib.h>

struct lease_record {
    struct replica_id key, volume, store, owner;
    uint64_t expires_ms;
    bool is_held; /* Otherwise the record only keeps the note of a release. */
    struct gossip_lease_note note;
};

void lease_table_close(struct lease_table *table)
{
    free(table->records);
    *table = (struct lease_table){0};
}

static void drop_expired(struct lease_table *table, uint64_t now_ms)
{
    for (size_t i = table->n; i-- > 0;)
        if (table->records[i].expires_ms <= now_ms)
            table->records[i] = table->records[--table->n];
}

static struct lease_record *find_record(struct lease_table *table, const struct gossip_lease_request *request)
{
    for (size_t i = 0; i < table->n; i++) {
        struct lease_record *record = &table->records[i];
        if (replica_id_equal(&record->key, &request->key) &&
            replica_id_equal(&record->volume, &request->volume))
            return record;
    }
    return NULL;
}

static bool is_within_quota(const struct lease_table *table, const struct replica_id *store,
                            const struct replica_id *volume)
{
    size_t of_store = 0, of_volume = 0;
    for (size_t i = 0; i < table->n; i++) {
        const struct lease_record *record = &table->records[i];
        of_store += record->is_held && replica_id_equal(&record->store, store);
        of_volume += record->is_held && replica_id_equal(&record->volume, volume);
    }
    return of_store < GOSSIP_LEASE_PER_STORE_MAX && of_volume < GOSSIP_LEASE_PER_VOLUME_MAX;
}

/* Returns a new record, else the released one that expires first, else NULL. */
static struct lease_record *allocate_record(struct lease_table *table)
{
    struct lease_record *oldest = NULL;
    if (table->n < GOSSIP_LEASE_TABLE_MAX &&
        replica_grow(&table->records, table->n, &table->capacity, sizeof *table->records) == 0)
        return &table->records[table->n++];
    for (size_t i = 0; i < table->n; i++) {
        struct lease_record *record = &table->records[i];
        if (!record->is_held && (oldest == NULL || record->expires_ms < oldest->expires_ms))
            oldest = record;
    }
    return oldest;
}

void lease_table_apply(struct lease_table *table, uint64_t now_ms, const struct replica_id *store,
                       const struct gossip_lease_request *request, struct gossip_lease_answer *ret_answer)
{
    struct lease_record *record;
    bool is_owner;
    drop_expired(table, now_ms);
    record = find_record(table, request);
    is_owner = record != NULL && replica_id_equal(&record->store, store) &&
               replica_id_equal(&record->owner, &request->owner);
    *ret_answer = (struct gossip_lease_answer){.state = GOSSIP_LEASE_FREE};
    if (request->action == GOSSIP_LEASE_ACQUIRE && (record == NULL || !record->is_held)) {
        if (!is_within_quota(table, store, &request->volume) ||
            (record == NULL && (record = allocate_record(table)) == NULL)) {
            ret_answer->state = GOSSIP_LEASE_FULL;
            return;
        }
        *record = (struct lease_record){
            .key = request->key, .volume = request->volume, .store = *store, .owner = request->owner};
        is_owner = true;
    }
    if (record == NULL)
        return;
    if (is_owner && request->action != GOSSIP_LEASE_QUERY) {
        record->is_held = request->action == GOSSIP_LEASE_ACQUIRE;
        record->expires_ms = now_ms + request->ttl_ms;
        record->note = request->note;
    }
    if (record->is_held)
        ret_answer->state = is_owner ? GOSSIP_LEASE_GRANTED : GOSSIP_LEASE_HELD;
    ret_answer->store = record->store;
    ret_answer->note = record->note;
}
