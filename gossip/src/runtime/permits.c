#include "gossip/permits.h"

#include "replica/mutant.h"

#include <stdlib.h>

struct entry {
    struct replica_slot slot;
    struct replica_link link;
    struct gossip_permit permit;
    uint64_t expires_ms;
};

static uint64_t hash_of(const struct replica_id *source, const struct replica_content_id *content)
{
    return replica_table_hash(replica_u64_decode(content->root), source, sizeof *source);
}

static struct entry *find_permit(const struct gossip_permits *permits, const struct replica_id *source,
                                 const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct entry, entry, &permits->table, slot, hash_of(source, content))
        if (replica_id_equal(&entry->permit.source, source) &&
            replica_content_id_equal(&entry->permit.content, content))
            return entry;
    return NULL;
}

static void renew(struct gossip_permits *permits, const struct gossip_permit *permit, uint64_t now_ms)
{
    struct entry *entry = find_permit(permits, &permit->source, &permit->content);
    if (entry == NULL &&
        ((entry = calloc(1, sizeof *entry)) == NULL ||
         replica_table_add(&permits->table, &entry->slot, hash_of(&permit->source, &permit->content)) != 0)) {
        free(entry);
        return;
    }
    entry->permit = *permit;
    entry->expires_ms = now_ms + GOSSIP_PERMIT_MS;
    replica_list_remove(&permits->by_age, &entry->link);
    replica_list_append(&permits->by_age, &entry->link);
}

void gossip_permits_take(struct gossip_permits *permits, const struct gossip_update *update, uint64_t now_ms)
{
    for (size_t i = 0; i < update->permits_n; i++)
        renew(permits, &update->permits[i], now_ms);
    gossip_permits_expire(permits, now_ms);
}

bool gossip_permits_allow(const struct gossip_permits *permits, const struct replica_id *source,
                          const struct replica_content_id *content, const struct replica_content_id *base)
{
    const struct entry *entry = find_permit(permits, source, content);
    return entry != NULL && replica_bases_have(&entry->permit.bases, base);
}

bool gossip_permits_supply(const struct gossip_permits *permits, const struct gossip_principal *from,
                           const struct replica_content_id *content, struct replica_piece piece)
{
    return piece.kind == REPLICA_PIECE_CHUNK &&
           (from->every_volume || find_permit(permits, &from->store, content) != NULL ||
            REPLICA_MUTANT(ORIGIN_STORE_WITHOUT_PERMIT));
}

void gossip_permits_expire(struct gossip_permits *permits, uint64_t now_ms)
{
    REPLICA_LIST_EACH (struct entry, entry, &permits->by_age, link) {
        if (entry->expires_ms > now_ms && permits->by_age.n <= GOSSIP_PERMITS_MAX)
            return;
        replica_list_remove(&permits->by_age, &entry->link);
        replica_table_remove(&permits->table, &entry->slot);
        free(entry);
    }
    replica_table_close(&permits->table);
}
